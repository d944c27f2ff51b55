//! Keys and values as JSON: text, JSON, or bytes.
//!
//! Owns: both directions.
//! Never: changes a byte: JSON keeps its text, binary data becomes base64, and oversized values are
//! omitted.
//! Invariants: reading gives the bytes that were written; the output has no line breaks.
//! Source: docs/design/gateway.md#records; the forms are those of Confluent's REST API v3.

use api::Problem;
use api::problem::BAD_BODY;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use model::limits::http::{VALUE_BYTES_MAX, VALUE_DEPTH_MAX};
use serde::Deserialize;
use serde_json::Value;
use serde_json::value::RawValue;

/// A value with an explicit type.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Typed<'a> {
    #[serde(rename = "type")]
    kind: String,
    #[serde(borrow)]
    data: &'a RawValue,
}

/// JSON as text.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct InText {
    #[serde(rename = "type")]
    kind: String,
    text: String,
}

/// How JSON is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// As part of the answer.
    Data,
    /// As a string, so that parsers with floating-point numbers lose no digits.
    Text,
}

/// Bytes as data.
pub(super) fn show(bytes: Option<&[u8]>, form: Form) -> String {
    let Some(bytes) = bytes else {
        return "null".to_owned();
    };
    if bytes.len() > VALUE_BYTES_MAX {
        return format!(r#"{{"type":"cut","bytes":{}}}"#, bytes.len());
    }
    // Text contains no NUL bytes, and escaping each would take six characters.
    let text = std::str::from_utf8(bytes).ok();
    let Some(text) = text.filter(|text| !text.contains('\0')) else {
        let data = STANDARD.encode(bytes);
        return format!(r#"{{"type":"binary","data":"{data}"}}"#);
    };
    let is_structure =
        text.starts_with(['{', '[']) && !text.contains(['\n', '\r']) && is_shallow(text);
    if is_structure && serde_json::from_str::<&RawValue>(text).is_ok_and(|all| all.get() == text) {
        return match form {
            Form::Data => format!(r#"{{"type":"json","data":{text}}}"#),
            Form::Text => format!(r#"{{"type":"json","text":{}}}"#, Value::from(text)),
        };
    }
    format!(r#"{{"type":"string","data":{}}}"#, Value::from(text))
}

/// Data as bytes. A bare text is text, anything else that is bare is JSON.
///
/// # Errors
/// The type is unknown, or the base64 is invalid.
pub(crate) fn bytes(value: &RawValue) -> Result<Option<Vec<u8>>, Problem> {
    let text = value.get();
    if text == "null" {
        return Ok(None);
    }
    if text.starts_with('{')
        && let Ok(InText { kind, text }) = serde_json::from_str(text)
        && kind == "json"
    {
        return Ok(Some(text.into_bytes()));
    }
    let typed = serde_json::from_str::<Typed<'_>>(text).ok();
    let Some(Typed { kind, data }) = typed.filter(|_| text.starts_with('{')) else {
        return Ok(Some(bare(value)));
    };
    match kind.as_str() {
        "string" => Ok(Some(bare(data))),
        "json" => Ok(Some(data.get().as_bytes().to_vec())),
        "binary" => {
            let decoded = serde_json::from_str::<String>(data.get()).ok();
            let decoded = decoded.and_then(|data| STANDARD.decode(data).ok());
            let no_base64 = || Problem::new(BAD_BODY, "`data` of type binary is not valid base64");
            decoded.map(Some).ok_or_else(no_base64)
        }
        other => {
            let detail = format!("there is no type `{other}`; use string, json or binary");
            Err(Problem::new(BAD_BODY, detail))
        }
    }
}

/// One deeply nested value would make the reader's parser refuse the whole page.
fn is_shallow(json: &str) -> bool {
    let (mut depth, mut is_in_string) = (0_usize, false);
    let mut bytes = json.bytes();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => drop(bytes.next()),
            (b'{' | b'[', false) if depth == VALUE_DEPTH_MAX => return false,
            (b'{' | b'[', false) => depth += 1,
            (b'}' | b']', false) => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    true
}

fn bare(value: &RawValue) -> Vec<u8> {
    match serde_json::from_str::<String>(value.get()) {
        Ok(text) => text.into_bytes(),
        Err(_) => value.get().as_bytes().to_vec(),
    }
}

#[cfg(test)]
mod tests;
