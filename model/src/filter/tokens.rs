//! Cuts the text of a filter into tokens.
//!
//! Owns: names, numbers, strings and signs, each with its place.
//! Never: knows what a name means.
//! Invariants: the last token is the end. A string has JSON's escapes, and `\'`.
//! Source: the CEL language definition, "Lexis".

use super::FilterError;
use super::program::{Constant, Number};
use super::text::escape;

/// The longer ones first: `>=` begins with `>`.
const SIGNS: [&str; 15] = [
    "&&", "||", "==", "!=", "<=", ">=", "<", ">", "!", "(", ")", "[", "]", ",", ".",
];

#[derive(Clone, Debug)]
pub(super) struct Token<'a> {
    /// The byte at which it begins.
    pub(super) at: usize,
    /// As it was written; empty at the end.
    pub(super) text: &'a str,
    /// Its value, if it is a number or a string.
    pub(super) constant: Option<Constant>,
}

impl Token<'_> {
    pub(super) fn is_name(&self) -> bool {
        self.text.starts_with(begins_name)
    }
}

/// A mistake at a byte of the rest of the text, with why and fix.
type Mistake = (usize, String, &'static str);

pub(super) fn cut(text: &str) -> Result<Vec<Token<'_>>, FilterError> {
    let (mut tokens, mut rest) = (Vec::new(), text);
    loop {
        rest = rest.trim_start();
        let at = text.len() - rest.len();
        let (length, constant) =
            first(rest).map_err(|(more, why, fix)| FilterError::new(text, at + more, why, fix))?;
        let (text, after) = rest.split_at(length);
        tokens.push(Token { at, text, constant });
        if length == 0 {
            return Ok(tokens);
        }
        rest = after;
    }
}

fn begins_name(letter: char) -> bool {
    letter.is_alphabetic() || letter == '_'
}

/// The length and the value of the first token.
fn first(rest: &str) -> Result<(usize, Option<Constant>), Mistake> {
    let Some(letter) = rest.chars().next() else {
        return Ok((0, None));
    };
    if let Some(sign) = SIGNS.iter().find(|sign| rest.starts_with(**sign)) {
        return Ok((sign.len(), None));
    }
    if begins_name(letter) {
        let end = rest.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
        return Ok((end.unwrap_or(rest.len()), None));
    }
    let is_digit = |letter: char| letter.is_ascii_digit();
    if rest.strip_prefix('-').unwrap_or(rest).starts_with(is_digit) {
        return number(rest);
    }
    let fix = match letter {
        '"' | '\'' => return string(rest, letter),
        '=' => "write == to compare",
        '&' => "write && for and",
        '|' => "write || for or",
        '-' => "write a name with a dash in brackets, as in header[\"trace-id\"]",
        '+' | '*' | '/' | '%' => "compare with the result: filters have no arithmetic",
        _ => "put text into quotes, as in header.region == \"eu\"",
    };
    Err((
        0,
        format!("`{}` means nothing here", letter.escape_debug()),
        fix,
    ))
}

fn number(rest: &str) -> Result<(usize, Option<Constant>), Mistake> {
    let mut before = 'e';
    let end = rest.find(|letter: char| {
        let is_sign = matches!((before, letter), ('e' | 'E', '+' | '-'));
        before = letter;
        !(is_sign || letter.is_ascii_alphanumeric() || letter == '.')
    });
    let (digits, _) = rest.split_at(end.unwrap_or(rest.len()));
    let fix = "write a number such as 42, -0.5 or 1e6, or put text into quotes";
    let number = Number::parse(digits.as_bytes())
        .ok_or_else(|| (0, format!("`{digits}` is no number"), fix))?;
    Ok((digits.len(), Some(Constant::Number(number))))
}

fn string(rest: &str, quote: char) -> Result<(usize, Option<Constant>), Mistake> {
    let (mut text, mut at) = (String::new(), 1);
    while let Some(letter) = rest.get(at..).and_then(|rest| rest.chars().next()) {
        at += letter.len_utf8();
        if letter == quote {
            return Ok((at, Some(Constant::Text(text.into_bytes().into()))));
        }
        let after = rest.as_bytes().get(at..).unwrap_or_default();
        let meant = match (letter, after) {
            ('\\', [b'\'', ..]) => Some(('\'', 1)),
            ('\\', _) => escape(after),
            _ => Some((letter, 0)),
        };
        let fix = r#"write \\ for a backslash; the others are \" \' \n \r \t and \u00e9"#;
        let (letter, length) =
            meant.ok_or_else(|| (at - 1, "this is no escape".to_owned(), fix))?;
        text.push(letter);
        at += length;
    }
    Err((0, "this text has no end".to_owned(), "close its quotes"))
}
