//! Canonical forms of config values.
//!
//! Owns: the one form of every value of a type: `true` for `True`, `5` for ` +05`, `0.5` for `.50`.
//! Never: changes stored values, so older values are displayed correctly too.
//! Invariants: a valid value has the same meaning in its canonical form.
//! Source: Apache Kafka's `ConfigDef.parseType` and `convertToString`; Java's `Double.toString`.

use api::metadata::ConfigType;

use super::KeyDef;
use super::check::{Check, boolean, double, trimmed};

/// The value as Kafka shows it; unchanged if it does not parse as its type.
#[must_use]
pub fn canonical(def: &KeyDef, value: &str) -> String {
    let plain = trimmed(value);
    let shown = match def.kind {
        ConfigType::Boolean => boolean(plain).map(|value| value.to_string()),
        ConfigType::Short | ConfigType::Int | ConfigType::Long => {
            plain.parse::<i64>().ok().map(|number| number.to_string())
        }
        ConfigType::Double => double(plain).map(java_double),
        ConfigType::List => Some(list(plain, def.check)),
        ConfigType::String => Some(plain.to_owned()),
        ConfigType::Class | ConfigType::Password => None,
    };
    shown.unwrap_or_else(|| value.to_owned())
}

// Words are a set; other lists may repeat elements and have empty ones.
fn list(value: &str, check: Check) -> String {
    let is_set = matches!(check, Check::Words(_));
    let mut elements: Vec<&str> = Vec::new();
    for element in value.split(',').map(str::trim) {
        if !is_set || !elements.contains(&element) {
            elements.push(element);
        }
    }
    elements.join(",")
}

// Between 0.001 and ten million Java writes all digits, beyond it an exponent; there is always a digit behind the point.
fn java_double(number: f64) -> String {
    let size = number.abs();
    if size == 0.0 || (1e-3..1e7).contains(&size) {
        return format!("{number:?}");
    }
    let scientific = format!("{number:e}");
    match scientific.split_once('e') {
        Some((digits, exponent)) if digits.contains('.') => format!("{digits}E{exponent}"),
        Some((digits, exponent)) => format!("{digits}.0E{exponent}"),
        None => scientific,
    }
}
