//! Tokens, frames and files of a join.
//!
//! Owns: the checksum that lets a mutated input reach the fields.
//! Never: opens a connection.
//! Invariants: no panic; an input that decodes is encoded to the same bytes.
//! Source: docs/design/testing.md#fuzzing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use cluster::joining::{JoinAnswer, JoinRequest, KeyFile, PendingJoin, Token};
use cluster::recovery::Offer;

/// The input is one of the six formats without its checksum.
///
/// # Panics
/// If an invariant is violated.
pub fn run(data: &[u8]) {
    drop(Token::decode(data));
    let sealed = [data, &crc32c::crc32c(data).to_le_bytes()].concat();
    let text = format!("rmq1.{}", URL_SAFE_NO_PAD.encode(&sealed));
    if let Ok(token) = Token::decode(text.as_bytes()) {
        assert_eq!(token.encode().expose(), text.as_bytes());
    }
    if let Ok(offer) = Offer::decode(&sealed) {
        drop(cluster::recovery::Plan::of(
            api::levels::Release::THIS,
            vec![offer],
        ));
    }
    let again = [
        JoinRequest::decode(&sealed).map(|request| request.encode().to_vec()),
        JoinAnswer::decode(&sealed).map(|answer| answer.encode().to_vec()),
        KeyFile::decode(&sealed).map(|keys| keys.encode().expose().to_vec()),
        PendingJoin::decode(&sealed).map(|pending| pending.encode()),
    ];
    for bytes in again.into_iter().flatten() {
        assert_eq!(bytes, sealed);
    }
}
