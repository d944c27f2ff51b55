//! The tokens of the product code in a Rust file.
//!
//! Owns: skipping comments, literals and items under `#[cfg(test)]`.
//! Never: parses expressions; expands macros.
//! Invariants: a token is a word, `::` or one punctuation character.
//! Source: The Rust Reference, "Tokens".

const TEST_ATTRIBUTE: [&str; 7] = ["#", "[", "cfg", "(", "test", ")", "]"];

/// The tokens of `text`, without test items.
pub(super) fn of_product(text: &str) -> Vec<&str> {
    let all = split(text);
    let mut kept = Vec::new();
    let mut rest = all.as_slice();
    while let [first, after @ ..] = rest {
        if let Some(item) = rest.strip_prefix(&TEST_ATTRIBUTE) {
            rest = &item[item_length(item)..];
        } else {
            kept.push(*first);
            rest = after;
        }
    }
    kept
}

/// The number of tokens up to and including the `;` or `}` that ends the first item.
pub(super) fn item_length(tokens: &[&str]) -> usize {
    let mut depth = 0;
    for (index, token) in tokens.iter().enumerate() {
        match *token {
            "{" | "(" | "[" => depth += 1,
            "}" | ")" | "]" if depth == 0 => return index,
            "}" | ")" | "]" => depth -= 1,
            _ => {}
        }
        if depth == 0 && matches!(*token, ";" | "}") {
            return index + 1;
        }
    }
    tokens.len()
}

pub(super) fn is_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn split(mut text: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    while let Some(first) = text.chars().next() {
        if let Some(rest) = skip_comment_or_literal(text) {
            text = rest;
            continue;
        }
        let length = if is_word(first) {
            text.find(|letter| !is_word(letter)).unwrap_or(text.len())
        } else if text.starts_with("::") {
            2
        } else {
            first.len_utf8()
        };
        if !first.is_whitespace() {
            tokens.push(&text[..length]);
        }
        text = text[length..].trim_start();
    }
    tokens
}

/// The text after the comment or literal that `text` begins with, if any.
fn skip_comment_or_literal(text: &str) -> Option<&str> {
    let after = |from: usize, end: &str| Some(text.get(from..)?.split_once(end)?.1);
    match text.as_bytes() {
        [b'/', b'/', ..] => after(2, "\n").or(Some("")),
        [b'/', b'*', ..] => after(2, "*/"),
        [b'\'', b'\\', ..] => after(3, "'"),
        [b'\'', _, b'\'', ..] => text.get(3..),
        [b'r', b'"' | b'#', ..] | [b'b', b'r', b'"' | b'#', ..] => {
            let (hashes, body) = text.trim_start_matches(['b', 'r']).split_once('"')?;
            let is_string = hashes.bytes().all(|byte| byte == b'#');
            after(text.len() - body.len(), &format!("\"{hashes}")).filter(|_| is_string)
        }
        [b'"', body @ ..] => {
            let mut at = 0;
            while *body.get(at)? != b'"' {
                at += if body[at] == b'\\' { 2 } else { 1 };
            }
            text.get(at + 2..)
        }
        _ => None,
    }
}
