//! The query string of a URL.
//!
//! Owns: parsing it and refusing unknown parameters.
//! Never: guesses.
//! Invariants: the last of two equal parameters counts.
//! Source: RFC 3986, WHATWG URL section 5.

use api::Problem;
use api::problem::BAD_PARAMETER;

/// Parameters by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Query(Vec<(String, String)>);

impl Query {
    /// Parses `text`, which may contain only the parameters in `known`.
    ///
    /// # Errors
    /// A parameter is unknown.
    pub(crate) fn parse(text: &str, known: &[&str]) -> Result<Self, Problem> {
        let pairs = Self::pairs(text)?;
        match pairs
            .iter()
            .find(|(name, _)| !known.contains(&name.as_str()))
        {
            None => Ok(Self(pairs)),
            Some((name, _)) => {
                let known = match known {
                    [] => "this path takes none".to_owned(),
                    known => format!("this path takes {}", known.join(", ")),
                };
                let detail = format!("there is no parameter `{name}` here; {known}");
                Err(Problem::new(BAD_PARAMETER, detail))
            }
        }
    }

    /// The names and values in `text`.
    ///
    /// # Errors
    /// One of them is not UTF-8.
    pub(crate) fn pairs(text: &str) -> Result<Vec<(String, String)>, Problem> {
        let parts = text.split('&').filter(|part| !part.is_empty());
        let pairs = parts.map(|part| {
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let pair = decode(name).zip(decode(value));
            pair.ok_or_else(|| Problem::new(BAD_PARAMETER, format!("`{part}` is not valid UTF-8")))
        });
        pairs.collect()
    }

    /// Every value of a parameter that may be there several times.
    pub(crate) fn all<'q>(&'q self, name: &'q str) -> impl Iterator<Item = &'q str> {
        let found = self.0.iter().filter(move |(own, _)| own == name);
        found.map(|(_, value)| value.as_str())
    }

    /// The value of a parameter.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let mut newest_first = self.0.iter().rev();
        let found = newest_first.find(|(own, _)| own == name);
        found.map(|(_, value)| value.as_str())
    }
}

/// Undoes `%20` and `+`.
fn decode(text: &str) -> Option<String> {
    decode_path(&text.replace('+', " "))
}

/// Percent-decodes a path. Invalid escapes stay unchanged; `None` if the result is not UTF-8.
pub(crate) fn decode_path(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, behind)) = rest.split_first() {
        let code = match (first, behind) {
            (b'%', [high, low, ..]) => hex(*high).zip(hex(*low)),
            _ => None,
        };
        let (byte, behind) = match code {
            Some((high, low)) => (high << 4 | low, behind.get(2..).unwrap_or_default()),
            None => (*first, behind),
        };
        bytes.push(byte);
        rest = behind;
    }
    String::from_utf8(bytes).ok()
}

/// `text` as a part of an address.
pub(crate) fn encode(text: &str) -> String {
    let letters = text.bytes().map(|byte| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
            char::from(byte).to_string()
        }
        byte => format!("%{byte:02X}"),
    });
    letters.collect()
}

fn hex(digit: u8) -> Option<u8> {
    let digit = char::from(digit).to_digit(16)?;
    u8::try_from(digit).ok()
}

#[cfg(test)]
mod tests;
