//! Texts inside the messages.
//!
//! Owns: attributes in their order, names with commas, bytes as letters.
//! Never: accepts another order than the standard's.
//! Invariants: escaped names round-trip.
//! Source: RFC 5802 section 5.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// `k=value` between commas.
pub(super) struct Attributes<'a>(std::str::Split<'a, char>);

impl<'a> Attributes<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self(text.split(','))
    }

    /// The next one, which must have this key.
    pub(super) fn expect(&mut self, key: char) -> Option<&'a str> {
        self.0.next()?.strip_prefix(key)?.strip_prefix('=')
    }
}

pub(super) fn encode(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

pub(super) fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

/// A name as it stands in a message.
pub(super) fn escaped(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// The unescaped name; `None` if another character is escaped, or it is empty.
pub(super) fn name(text: &str) -> Option<String> {
    let mut parts = text.split('=');
    let mut name = parts.next()?.to_owned();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        name.push(match code {
            "2C" => ',',
            "3D" => '=',
            _ => return None,
        });
        name.push_str(rest);
    }
    (!name.is_empty()).then_some(name)
}
