//! Tests of the bounds of sessions.
//!
//! Owns: their cases.
//! Never: part of the product.
//! Invariants: no socket is opened.
//! Source: ADR-0026.

use super::*;

fn key(number: usize) -> Fingerprint {
    crypto::signature::sha256(&number.to_be_bytes())
}

#[test]
fn a_user_with_too_many_sessions_loses_only_their_own_oldest() {
    let mut sessions = Sessions::default();
    sessions.open(key(0), "anna".into(), ()).unwrap();
    let last = USER_SESSIONS_MAX + 2;
    for number in 1..=last {
        sessions.open(key(number), "bert".into(), ()).unwrap();
    }
    let closed = (0..=last).filter(|number| sessions.find_login(&key(*number)).is_none());
    assert_eq!(closed.collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn a_full_table_takes_a_session_once_another_has_ended() {
    let mut sessions = Sessions::default();
    for number in 0..SESSIONS_MAX {
        sessions
            .open(key(number), number.to_string().into(), number)
            .unwrap();
    }
    assert!(sessions.open(key(SESSIONS_MAX), "late".into(), 0).is_err());
    sessions.retain(|number| *number != 7);
    assert!(sessions.open(key(SESSIONS_MAX), "late".into(), 0).is_ok());
}
