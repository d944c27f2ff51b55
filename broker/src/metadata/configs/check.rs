//! Which values a config key accepts.
//!
//! Owns: [`Check`] and the parsing of config values.
//! Never: knows a key by name.
//! Invariants: a value that passed parses; parsing never panics.
//! Source: docs/design/kafka.md#configs.

use api::metadata::ConfigType;

use super::super::telemetry;

/// Bytes of one config value; long throttled-replica lists are the only large ones.
pub const VALUE_BYTES_MAX: usize = 32 * 1024;

/// A rule for the values of one key.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Check {
    /// Anything.
    Any,
    /// `true` or `false`, in any case.
    Boolean,
    /// A whole number in this range, ends included.
    Range(i64, i64),
    /// A number in this range, ends included.
    Fraction(f64, f64),
    /// One of these words.
    OneOf(&'static [&'static str]),
    /// A comma-separated list of these words. It may be empty; a word given twice counts once.
    Words(&'static [&'static str]),
    /// A comma-separated list.
    List,
    /// `*`, or a list of `partition:broker`.
    ThrottledReplicas,
    /// `earliest`, `latest`, or `by_duration:` with a duration of ISO 8601.
    OffsetReset,
    /// A list of `property=pattern`.
    ClientMatch,
    /// A filter over records, or nothing.
    Filter,
    /// Only `false`: the feature does not exist here.
    NeverTrue(&'static str),
}

impl Check {
    /// The rule that the type alone gives.
    #[must_use]
    pub const fn of(kind: ConfigType) -> Self {
        match kind {
            ConfigType::Boolean => Self::Boolean,
            ConfigType::Short => Self::Range(i16::MIN as i64, i16::MAX as i64),
            ConfigType::Int => Self::Range(i32::MIN as i64, i32::MAX as i64),
            ConfigType::Long => Self::Range(i64::MIN, i64::MAX),
            ConfigType::Double => Self::Fraction(f64::MIN, f64::MAX),
            ConfigType::List => Self::List,
            ConfigType::String | ConfigType::Class | ConfigType::Password => Self::Any,
        }
    }

    /// From `least` to the maximum of a Java `int`.
    #[must_use]
    pub const fn int_from(least: i64) -> Self {
        debug_assert!(least <= i32::MAX as i64, "the range has a value");
        Self::Range(least, i32::MAX as i64)
    }

    /// At least `least`.
    #[must_use]
    pub const fn long_from(least: i64) -> Self {
        Self::Range(least, i64::MAX)
    }

    /// The same rule for a key whose unit is `factor` times larger.
    #[must_use]
    pub const fn scaled(self, factor: i64) -> Self {
        debug_assert!(factor > 0, "a unit is a positive multiple of another");
        match self {
            Self::Range(least, most) if factor > 1 => {
                Self::Range(least.signum() * (least != 0) as i64, most / factor)
            }
            other => other,
        }
    }

    /// Checks a value.
    ///
    /// # Errors
    /// The rule that is broken, as the end of a sentence.
    pub fn check(&self, value: &str) -> Result<(), String> {
        let value = trimmed(value);
        let is_legal = match self {
            Self::Any | Self::List => true,
            Self::Boolean => boolean(value).is_some(),
            Self::Range(least, most) => value
                .parse()
                .is_ok_and(|number: i64| (*least..=*most).contains(&number)),
            Self::Fraction(least, most) => {
                double(value).is_some_and(|number| (*least..=*most).contains(&number))
            }
            Self::OneOf(words) => words.contains(&value),
            Self::Words(words) => are_words(value, words),
            Self::ThrottledReplicas => are_throttled_replicas(value),
            Self::OffsetReset => is_offset_reset(value),
            Self::ClientMatch => telemetry::conditions(value).is_some(),
            Self::Filter if value.is_empty() => true,
            Self::Filter => {
                return model::filter::Filter::parse(value)
                    .map(drop)
                    .map_err(|error| error.to_string());
            }
            Self::NeverTrue(_) => boolean(value) == Some(false),
        };
        if is_legal {
            Ok(())
        } else {
            Err(self.to_string())
        }
    }
}

impl std::fmt::Display for Check {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Any => f.write_str("any text"),
            Self::Boolean => f.write_str("must be true or false"),
            Self::Range(least, i64::MAX) => write!(f, "must be a number of at least {least}"),
            Self::Range(least, most) => write!(f, "must be a number in {least}..={most}"),
            Self::Fraction(least, most) => write!(f, "must be a number in {least}..={most}"),
            Self::OneOf(words) => write!(f, "must be one of {}", words.join(", ")),
            Self::Words(words) => write!(f, "must be a list of words out of {}", words.join(", ")),
            Self::List => f.write_str("a comma-separated list"),
            Self::ThrottledReplicas => f.write_str("must be * or a list of partition:broker"),
            Self::OffsetReset => f.write_str(
                "must be earliest, latest or by_duration: and a duration such as P1DT2H",
            ),
            Self::ClientMatch => f.write_str(
                "must be a list of property=pattern, such as client_software_name=librdkafka",
            ),
            Self::Filter => {
                f.write_str("must be a filter such as header.region == \"eu\", or empty")
            }
            Self::NeverTrue(why) => f.write_str(why),
        }
    }
}

/// Parses `true` or `false` as Kafka does.
#[must_use]
pub fn boolean(value: &str) -> Option<bool> {
    if value.eq_ignore_ascii_case("true") {
        Some(true)
    } else if value.eq_ignore_ascii_case("false") {
        Some(false)
    } else {
        None
    }
}

/// Trims like Java's `trim`.
#[must_use]
pub fn trimmed(value: &str) -> &str {
    value.trim_matches(|c| c <= ' ')
}

/// Parses a number in Java syntax, as Kafka does. A float or double suffix is allowed.
#[must_use]
pub fn double(value: &str) -> Option<f64> {
    let number = value.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(value);
    let is_number = number.ends_with(|last: char| last.is_ascii_digit() || last == '.');
    number.parse().ok().filter(|_| is_number)
}

/// The elements of a comma-separated list, trimmed, without empty ones.
pub fn elements(value: &str) -> impl Iterator<Item = &str> {
    value
        .split(',')
        .map(str::trim)
        .filter(|element| !element.is_empty())
}

fn are_words(value: &str, words: &[&str]) -> bool {
    value.is_empty()
        || value
            .split(',')
            .all(|element| words.contains(&element.trim()))
}

// `PnDTnHnMnS`, where only seconds have a fraction and at least one part is there.
fn is_offset_reset(value: &str) -> bool {
    let Some(duration) = value.strip_prefix("by_duration:") else {
        return matches!(value, "earliest" | "latest");
    };
    let duration = duration.to_ascii_uppercase();
    let Some(parts) = duration.strip_prefix('P') else {
        return false;
    };
    let (days, times) = match parts.split_once('T') {
        Some((_, "")) => return false,
        Some((days, times)) => (days, times),
        None => (parts, ""),
    };
    !parts.is_empty() && are_parts(days, &['D']) && are_parts(times, &['H', 'M', 'S'])
}

fn are_parts(mut text: &str, units: &[char]) -> bool {
    for unit in units {
        let Some((number, rest)) = text.split_once(*unit) else {
            continue;
        };
        let (whole, fraction) = match number.split_once('.') {
            Some((whole, fraction)) if *unit == 'S' => (whole, fraction),
            Some(_) => return false,
            None => (number, "0"),
        };
        let is_number = |digits: &str| {
            (1..=9).contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit())
        };
        if !is_number(whole) || !is_number(fraction) {
            return false;
        }
        text = rest;
    }
    text.is_empty()
}

fn are_throttled_replicas(value: &str) -> bool {
    let is_id = |id: &str| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_digit());
    let is_pair = |element: &str| {
        element
            .split_once(':')
            .is_some_and(|(partition, broker)| is_id(partition) && is_id(broker))
    };
    value == "*" || elements(value).all(is_pair)
}
