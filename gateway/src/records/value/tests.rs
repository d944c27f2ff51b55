//! Bytes there and back.
//!
//! Owns: the three types.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#records.

use super::*;

fn written(text: &str) -> Result<Option<Vec<u8>>, Problem> {
    bytes(&RawValue::from_string(text.to_owned()).unwrap())
}

#[test]
fn whatever_is_read_is_written_as_the_same_bytes() {
    let cases: [&[u8]; 12] = [
        b"",
        b"plain",
        br#"{"px":101.5}"#,
        br#"{ "px": 10.00, "id": 123456789012345678901 }"#,
        b"{\n\"px\": 1 }",
        br#"{"a":1,"a":2}"#,
        br#"[1,2,"three"]"#,
        br#"{"type":"string","data":"x"}"#,
        b"[1,",
        b"17",
        b"\xff\x00\x01",
        "h\u{e9}llo \u{1f600}\r\n".as_bytes(),
    ];
    for case in cases {
        for form in [Form::Data, Form::Text] {
            let shown = show(Some(case), form);
            assert!(!shown.contains(['\n', '\r']), "{shown}");
            assert_eq!(written(&shown).unwrap().unwrap(), case, "{shown}");
        }
    }
    assert_eq!(written(&show(None, Form::Data)).unwrap(), None);
}

#[test]
fn bare_text_is_text_and_bare_data_are_json_to_the_last_digit() {
    let text = |value: &str| String::from_utf8(written(value).unwrap().unwrap()).unwrap();
    assert_eq!(text(r#""k\n""#), "k\n");
    assert_eq!(
        text(r#"{"id":123456789012345678901,"px":10.00}"#),
        r#"{"id":123456789012345678901,"px":10.00}"#
    );
    assert_eq!(text("5"), "5");
    // An object with another field is one of the client's own.
    assert!(text(r#"{"type":"string","data":"x","more":1}"#).contains("more"));
}

#[test]
fn types_that_there_are_not_are_refused() {
    assert!(written(r#"{"type":"avro","data":"x"}"#).is_err());
    assert!(written(r#"{"type":"binary","data":"%"}"#).is_err());
}
