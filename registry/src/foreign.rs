//! One entry point to every parser of the registry, for fuzzing.
//!
//! Owns: [`schemas`] and [`conversation`].
//! Never: part of an answer.
//! Invariants: see the assertions.
//! Source: docs/design/testing.md#fuzzing.

use api::schema::{Payload, Program};

use crate::language::Comparison;
use crate::schema::{Format, Schema};
use crate::{Call, Registry, Request};

/// Reads two schemas and a payload, separated by the byte 0xff, in each language. The second schema may refer to the first.
///
/// # Panics
/// If a text of a schema does not parse to the same schema.
pub fn schemas(data: &[u8]) {
    let mut parts = data.splitn(3, |byte| *byte == 0xff);
    let [first, second] =
        [(); 2].map(|()| String::from_utf8_lossy(parts.next().unwrap_or_default()));
    let bytes = parts.next().unwrap_or_default();
    for format in Format::ALL {
        let Ok(schema) = Schema::parse(format, &first, &[]) else {
            continue;
        };
        for text in [&schema.text, &schema.normal] {
            let again = Schema::parse(format, text, &[]).map(|again| again.normal);
            assert_eq!(
                again.as_ref(),
                Ok(&schema.normal),
                "a stored text means the same"
            );
        }
        // Any result is fine as long as nothing panics.
        schema
            .check(Payload {
                header: None,
                bytes,
            })
            .ok();
        if let Ok(other) = Schema::parse(format, &second, &[("first", &first)]) {
            other.compare(&schema, &mut Comparison::new());
            other
                .check(Payload {
                    header: Some(&[0]),
                    bytes,
                })
                .ok();
        }
    }
    // Base64 would hide descriptors from the fuzzer.
    let descriptor = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, data);
    drop(Schema::parse(Format::Protobuf, &descriptor, &[]));
}

/// Reads lines of the form `METHOD PATH?QUERY BODY` as requests, and lines of the form `= KEY VALUE` as records.
///
/// # Panics
/// If the registry cannot read a record of its own.
pub fn conversation(data: &[u8]) {
    let mut registry = Registry::default();
    for line in String::from_utf8_lossy(data).lines() {
        let mut words = line.splitn(3, ' ');
        let [method, address, body] = [(); 3].map(|()| words.next().unwrap_or_default());
        if method == "=" {
            drop(registry.apply(
                address.as_bytes(),
                Some(body.as_bytes()).filter(|body| !body.is_empty()),
            ));
            continue;
        }
        let verdict = request(method, address, body)
            .and_then(|request| registry.judge(&request, &|_, _| true));
        for (key, value) in verdict.map(|verdict| verdict.entries).unwrap_or_default() {
            assert_eq!(
                registry.apply(&key, value.as_ref().map(String::as_bytes)),
                Ok(())
            );
        }
    }
}

/// A request from an address without escapes.
pub(crate) fn request(method: &str, address: &str, body: &str) -> Result<Request, crate::Fault> {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let path = Vec::from_iter(path.split('/').filter(|segment| !segment.is_empty()));
    let query = Vec::from_iter(
        query
            .split('&')
            .filter_map(|pair| pair.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned())),
    );
    Request::parse(Call {
        method,
        path: &path,
        query: &query,
    })?
    .with_body(body.as_bytes())
}
