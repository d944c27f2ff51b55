//! Values as people write them.
//!
//! Owns: sizes, durations, numbers, switches; flattening of TOML tables.
//! Never: applies a default.
//! Invariants: a value that passes `check` parses.
//! Source: docs/design/interface.md#commands.

use super::endpoint::Endpoint;
use super::spelling::{
    BYTES, TIME, Unit, nearest_quantity, nearest_switch, nearest_word, with_unit,
};

/// Type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// Any text.
    Text,
    /// `host:port` to listen on.
    Address,
    /// `host:port` to listen on, or `off` or nothing for nowhere.
    AddressOrOff,
    /// `host:port`, or nothing for a default that depends on other keys.
    AddressOrEmpty,
    /// `host` or `host:port` that clients can connect to, or nothing.
    Advertised,
    /// Whole number in a range.
    Number(u64, u64),
    /// `64MiB`; bytes in a range.
    Size(u64, u64),
    /// A size, or `auto` for one that follows from the machine.
    SizeOrAuto(u64, u64),
    /// `5m`; milliseconds in a range.
    Duration(u64, u64),
    /// `true` or `false`.
    Switch,
    /// One of these words, or nothing.
    Word(&'static [&'static str]),
}

impl ValueKind {
    /// Whether `text` is a value of this type; the error is one sentence.
    pub(crate) fn check(self, text: &str) -> Result<(), String> {
        match self {
            Self::Text => Ok(()),
            Self::AddressOrEmpty if text.is_empty() => Ok(()),
            Self::Address | Self::AddressOrEmpty => check_address(text),
            Self::AddressOrOff if is_off(text) => Ok(()),
            Self::AddressOrOff => {
                check_address(text).map_err(|why| format!("{why}; `off` is possible, too"))
            }
            Self::Advertised if text.is_empty() => Ok(()),
            Self::Advertised => Endpoint::parse(text)?.check_reachable(),
            Self::Switch => match text {
                "true" | "false" => Ok(()),
                _ => Err("it is true or false".to_owned()),
            },
            Self::Word(words) if text.is_empty() || words.contains(&text) => Ok(()),
            Self::Word(words) => Err(format!("it is one of {}", words.join(", "))),
            Self::Number(low, high) => check_range(text, &[], (low, high), "a whole number"),
            Self::Size(low, high) => check_range(text, BYTES, (low, high), "a size"),
            Self::SizeOrAuto(..) if text == "auto" => Ok(()),
            Self::SizeOrAuto(low, high) => {
                check_range(text, BYTES, (low, high), "`auto`, or a size")
            }
            Self::Duration(low, high) => check_range(text, TIME, (low, high), "a duration"),
        }
    }

    /// The valid value that `text` most likely means. `example` lends a missing host or port.
    pub(crate) fn nearest(self, text: &str, example: &str) -> Option<String> {
        // An environment file of Docker passes quotes on.
        let text = text.trim().trim_matches(['"', '\'']);
        let meant = match self {
            _ if text.is_empty() => return None,
            _ if self.check(text).is_ok() => text.to_owned(),
            Self::Text => return None,
            Self::AddressOrOff if text == "of" || nearest_switch(text) == Some("false") => {
                "off".to_owned()
            }
            Self::Address | Self::AddressOrOff | Self::AddressOrEmpty | Self::Advertised => {
                nearest_address(text, example)?
            }
            Self::Switch => nearest_switch(text)?.to_owned(),
            Self::Word(words) => nearest_word(text.trim_start_matches("TLSv"), words)?.to_owned(),
            Self::Number(low, high) => nearest_quantity(text, &[], (low, high))?,
            Self::SizeOrAuto(..) if nearest_word(text, &["auto"]).is_some() => "auto".to_owned(),
            Self::Size(low, high) | Self::SizeOrAuto(low, high) => {
                nearest_quantity(text, BYTES, (low, high))?
            }
            Self::Duration(low, high) => nearest_quantity(text, TIME, (low, high))?,
        };
        self.check(&meant).is_ok().then_some(meant)
    }

    /// An example for a key without a default.
    pub(crate) fn example(self) -> &'static str {
        match self {
            Self::Advertised => "broker-1.example:9092",
            Self::Address => "0.0.0.0:9093",
            Self::AddressOrEmpty => "0.0.0.0:9393",
            Self::Switch => "true",
            Self::Word(words) => words.first().copied().unwrap_or_default(),
            Self::Text
            | Self::AddressOrOff
            | Self::Number(..)
            | Self::Size(..)
            | Self::SizeOrAuto(..)
            | Self::Duration(..) => "",
        }
    }

    /// For the generated page.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Address | Self::AddressOrEmpty | Self::Advertised => "host:port",
            Self::AddressOrOff => "host:port or off",
            Self::Number(..) => "number",
            Self::Size(..) => "size",
            Self::SizeOrAuto(..) => "size or auto",
            Self::Duration(..) => "duration",
            Self::Switch => "true or false",
            Self::Word(_) => "word",
        }
    }
}

/// Whether the value of an address says that there is to be none.
pub(crate) fn is_off(text: &str) -> bool {
    matches!(text, "" | "off")
}

/// A value as it may be shown: without the user and password of a URL (V6).
pub(crate) fn without_credentials(text: &str) -> String {
    let hidden = text.split_once("://").and_then(|(scheme, rest)| {
        let (_, place) = rest.rsplit_once('@')?;
        Some(format!("{scheme}://...@{place}"))
    });
    hidden.unwrap_or_else(|| text.to_owned())
}

fn check_address(text: &str) -> Result<(), String> {
    match Endpoint::parse(text)?.port {
        Some(_) => Ok(()),
        None => Err("it is HOST:PORT, and there is no port".to_owned()),
    }
}

fn nearest_address(text: &str, example: &str) -> Option<String> {
    let (host, port) = example.rsplit_once(':')?;
    // `SSL://` stays: without it the value would mean something else.
    let text = text.trim_start_matches("http://").trim_end_matches('/');
    Some(match text.parse::<u16>() {
        Ok(port) => format!("{host}:{port}"),
        Err(_) if check_address(text).is_ok() => text.to_owned(),
        Err(_) => format!("{text}:{port}"),
    })
}

fn check_range(
    text: &str,
    units: &[Unit],
    (low, high): (u64, u64),
    what: &str,
) -> Result<(), String> {
    if quantity(text, units).is_some_and(|value| (low..=high).contains(&value)) {
        return Ok(());
    }
    let range = format!(
        "it is {what} from {} to {}",
        with_unit(low, units),
        with_unit(high, units)
    );
    let names: Vec<_> = units.iter().map(|(name, ..)| *name).collect();
    Err(match names.is_empty() {
        true => range,
        false => format!("{range}; the units are {}", names.join(", ")),
    })
}

/// A number with an optional unit: bytes (`KiB MiB GiB`) or time (`ms s m h d`, in milliseconds).
pub(crate) fn number(text: &str) -> Option<u64> {
    quantity(text, BYTES).or_else(|| quantity(text, TIME))
}

/// A number of bytes, with an optional unit.
pub(crate) fn size(text: &str) -> Option<u64> {
    quantity(text, BYTES)
}

fn quantity(text: &str, units: &[Unit]) -> Option<u64> {
    let (digits, unit) = text.split_at(
        text.find(|c: char| !c.is_ascii_digit())
            .unwrap_or(text.len()),
    );
    let factor = match unit {
        "" => 1,
        unit => units.iter().find(|(name, ..)| *name == unit)?.1,
    };
    digits.parse::<u64>().ok()?.checked_mul(factor)
}

/// Keys of nested tables joined by dots.
pub(crate) fn flatten(table: &toml::Table) -> Vec<(String, &toml::Value)> {
    let mut out = Vec::new();
    for (name, value) in table {
        match value {
            toml::Value::Table(inner) => {
                out.extend(
                    flatten(inner)
                        .into_iter()
                        .map(|(key, value)| (format!("{name}.{key}"), value)),
                );
            }
            other => out.push((name.clone(), other)),
        }
    }
    out
}

/// A value as a flag would give it.
pub(crate) fn text_of(value: &toml::Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
