//! Errands between brokers, and their answers.
//!
//! Owns: the body of the target `errand`.
//! Never: carries a command out.
//! Invariants: no input panics; a decoded value survives a round trip.
//! Source: docs/design/testing.md#fuzzing.

use broker::errand::{Answer, Errand};

/// Decodes the bytes both ways.
///
/// # Panics
/// If a value changes in a round trip.
pub fn run(data: &[u8]) {
    if let Ok((errand, command)) = Errand::decode(data) {
        let bytes = errand.encode(&command);
        let again = Errand::decode(&bytes).map(|(errand, command)| errand.encode(&command));
        assert_eq!(again, Ok(bytes));
    }
    if let Ok(answer) = Answer::decode(data) {
        let bytes = answer.encode();
        assert_eq!(Answer::decode(&bytes).map(|one| one.encode()), Ok(bytes));
    }
}
