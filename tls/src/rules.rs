//! Principal rules: from a client certificate to a user name.
//!
//! Owns: [`Rules`] and their syntax.
//! Never: makes a pattern from anything that a client sent.
//! Invariants: a pattern matches the whole name; the first match decides; a separator in a pattern never matches a
//! character inside an attribute's value; matching takes linear time.
//! Source: KIP-371 (`ssl.principal.mapping.rules`); docs/design/security.md#threats, docs/design/security.md#tls.

#[cfg(test)]
mod tests;

use api::access::ANONYMOUS;
use regex_lite::{Regex, RegexBuilder};

use crate::Certificate;

/// Rules of one broker. Every handshake may try all of them.
const RULES_MAX: usize = 64;
/// Bytes of one compiled pattern.
const PATTERN_BYTES_MAX: usize = 256 * 1024;
/// Bytes of a name that is matched, and of the resulting user name.
const NAME_BYTES_MAX: usize = 1024;
/// The separators of a distinguished name, and their stand-ins inside values while a pattern is matched.
const MASKS: [(char, char); 3] = [(',', '\u{1}'), ('+', '\u{2}'), ('=', '\u{3}')];
/// The pattern and replacement of a rule that takes a name as it is.
const UNCHANGED: &str = "(.+)/$1/";

/// Why rules cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("rule {number}: {why}")]
pub struct RuleError {
    number: usize,
    why: String,
}

/// An ordered list of rules.
#[derive(Clone, Debug)]
pub struct Rules(Vec<Rule>);

#[derive(Clone, Copy, Debug)]
enum Field {
    Subject,
    Dns,
    Uri,
}

#[derive(Clone, Debug)]
struct Rule {
    field: Field,
    pattern: Regex,
    replacement: String,
    case: fn(&str) -> String,
}

impl Default for Rules {
    /// Kafka's default: the user is the whole subject.
    fn default() -> Self {
        Self::parse("DEFAULT").unwrap_or(Self(Vec::new()))
    }
}

impl Rules {
    /// Reads rules that are separated by commas.
    ///
    /// # Errors
    /// A rule is malformed, or there are too many.
    pub fn parse(mut text: &str) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        loop {
            let number = rules.len() + 1;
            let wrong = |why| RuleError { number, why };
            if number > RULES_MAX {
                return Err(wrong(format!("at most {RULES_MAX} rules are allowed")));
            }
            text = text.trim();
            rules.push(Rule::parse_next(&mut text).map_err(wrong)?);
            text = text.trim();
            if text.is_empty() {
                return Ok(Self(rules));
            }
            if !skip(&mut text, ",") {
                return Err(wrong(format!("a comma is expected before `{text}`")));
            }
        }
    }

    /// The user of a certificate; `None` if no rule matches or the first match gives no usable name.
    #[must_use]
    pub fn user(&self, certificate: &Certificate) -> Option<String> {
        let user = self.0.iter().find_map(|rule| rule.apply(certificate))?;
        (is_usable(&user) && user != ANONYMOUS).then_some(user)
    }
}

impl Rule {
    fn parse_next(text: &mut &str) -> Result<Self, String> {
        let kinds = [
            ("RULE:", "DEFAULT", Field::Subject),
            ("san:dns:", "san:dns", Field::Dns),
            ("san:uri:", "san:uri", Field::Uri),
        ];
        for (with_pattern, alone, field) in kinds {
            if skip(text, with_pattern) {
                return Self::take_body(field, text);
            }
            if skip(text, alone) {
                return Self::take_body(field, &mut { UNCHANGED });
            }
        }
        Err("a rule is DEFAULT, RULE:PATTERN/REPLACEMENT/, san:dns or san:uri".to_owned())
    }

    fn take_body(field: Field, text: &mut &str) -> Result<Self, String> {
        let pattern = masked_pattern(take_part(text)?);
        // Alone first: `a)|(b` would break out of the anchors.
        compile(&pattern)?;
        let pattern = compile(&format!(r"\A(?:{pattern})\z"))?;
        let replacement = replacement(take_part(text)?, &pattern)?;
        let case = if skip(text, "L") {
            str::to_lowercase
        } else if skip(text, "U") {
            str::to_uppercase
        } else {
            str::to_owned
        };
        Ok(Self {
            field,
            pattern,
            replacement,
            case,
        })
    }

    fn apply(&self, certificate: &Certificate) -> Option<String> {
        let names = match self.field {
            Field::Subject => std::slice::from_ref(&certificate.subject),
            Field::Dns => &certificate.dns_names,
            Field::Uri => &certificate.uris,
        };
        names
            .iter()
            .filter(|name| is_usable(name))
            .find_map(|name| {
                let mut user = String::new();
                self.pattern
                    .captures(&masked(name))?
                    .expand(&self.replacement, &mut user);
                Some((self.case)(&user).chars().map(unmask).collect())
            })
    }
}

/// Control characters would forge log lines, and they serve as [`MASKS`].
fn is_usable(name: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control)
}

fn skip(text: &mut &str, prefix: &str) -> bool {
    text.strip_prefix(prefix).map(|rest| *text = rest).is_some()
}

/// Takes the text up to the next slash that is not escaped.
fn take_part<'a>(text: &mut &'a str) -> Result<&'a str, String> {
    let mut is_escaped = false;
    let parts = text.split_once(|one| {
        let is_end = one == '/' && !is_escaped;
        is_escaped = one == '\\' && !is_escaped;
        is_end
    });
    let (part, rest) = parts.ok_or("the pattern and the replacement must each end with a slash")?;
    *text = rest;
    Ok(part)
}

fn compile(pattern: &str) -> Result<Regex, String> {
    let built = RegexBuilder::new(pattern)
        .size_limit(PATTERN_BYTES_MAX)
        .build();
    built.map_err(|error| format!("the pattern is invalid: {error}"))
}

/// Translates Java's replacement syntax, in which `$1x` is group 1 and a letter.
fn replacement(text: &str, pattern: &Regex) -> Result<String, String> {
    let mut out = String::new();
    let mut rest = text.chars().peekable();
    while let Some(one) = rest.next() {
        match one {
            '\\' if rest.next_if_eq(&'$').is_some() => out.push_str("$$"),
            '\\' => out.extend(rest.next()),
            '$' => {
                let digits: String =
                    std::iter::from_fn(|| rest.next_if(char::is_ascii_digit)).collect();
                if !digits
                    .parse()
                    .is_ok_and(|group: usize| group < pattern.captures_len())
                {
                    return Err(format!(
                        "`${digits}` is not the number of a group in the pattern"
                    ));
                }
                out.push_str(&format!("${{{digits}}}"));
            }
            _ => out.push(one),
        }
    }
    Ok(out)
}

fn mask(one: char) -> char {
    MASKS
        .iter()
        .find(|pair| pair.0 == one)
        .map_or(one, |pair| pair.1)
}

fn unmask(one: char) -> char {
    MASKS
        .iter()
        .find(|pair| pair.1 == one)
        .map_or(one, |pair| pair.0)
}

/// Hides the escaped separators of a name.
fn masked(name: &str) -> String {
    let mut is_escaped = false;
    let hidden = name.chars().map(|one| {
        let shown = if is_escaped { mask(one) } else { one };
        is_escaped = one == '\\' && !is_escaped;
        shown
    });
    hidden.collect()
}

/// Hides the separators that a pattern spells as escaped, such as the comma of `O=Acme\\, Inc`.
fn masked_pattern(mut rest: &str) -> String {
    let spellings = [(r"\\,", ','), (r"\\\+", '+'), (r"\\=", '=')];
    let (mut out, mut is_in_class) = (String::new(), false);
    loop {
        if !is_in_class
            && let Some((_, separator)) = spellings.iter().find(|(text, _)| skip(&mut rest, text))
        {
            out.extend(['\\', '\\', mask(*separator)]);
            continue;
        }
        let mut chars = rest.chars();
        let Some(one) = chars.next() else {
            return out;
        };
        out.push(one);
        match one {
            '\\' => out.extend(chars.next()),
            '[' | ']' => is_in_class = one == '[',
            _ => {}
        }
        rest = chars.as_str();
    }
}
