//! The reader against a stranger's bytes.

use super::*;

#[test]
fn a_length_beyond_the_address_space_is_malformed() {
    let der = [[0x30, 0x0a, 0x04, 0x88].as_slice(), &[0xff; 8]].concat();
    assert!(Certificate::parse(&der).is_none());
}

#[test]
fn a_time_is_digits_in_utc() {
    for (tag, text, seconds) in [
        (UTC_TIME, "700101000001Z", Some(1)),
        (UTC_TIME, "240229120000Z", Some(1_709_208_000)),
        (GENERALIZED_TIME, "99991231235959Z", Some(253_402_300_799)),
        (GENERALIZED_TIME, "00000101000000Z", Some(0)),
        (GENERALIZED_TIME, "99991231235959-0100", None),
        (UTC_TIME, "24+229120000Z", None),
    ] {
        let value = Value {
            tag,
            content: text.as_bytes(),
            whole: &[],
        };
        assert_eq!(time(value), seconds.map(Duration::from_secs), "{text}");
    }
}

#[test]
fn no_changed_byte_of_a_certificate_panics_and_no_cut_one_is_read() {
    let made = crate::dev::certificates(vec!["localhost".to_owned()], Duration::ZERO).unwrap();
    let der = Certificate::from_pem(made.server.as_bytes()).unwrap().der;
    for at in 0..der.len() {
        assert!(Certificate::parse(&der[..at]).is_none());
        for byte in [0, 1, b'0', b'9', 0x7f, 0x80, 0x84, 0x88, 0xff] {
            let mut changed = der.to_vec();
            changed[at] = byte;
            drop(Certificate::parse(&changed));
        }
    }
}
