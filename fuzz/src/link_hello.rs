//! The decrypted stream of a link between brokers.
//!
//! Owns: the promises of the framing, the hello, its answer and the name in a certificate.
//! Never: runs TLS.
//! Invariants: frames do not depend on how the stream is cut; a decoded value encodes to the bytes that it was read from.
//! Source: docs/design/links.md#hello-and-frames.

use bytes::Bytes;
use tls::peer::{Answer, Frames, Hello, JOIN_BYTES_MAX, Name};

/// The first byte chooses the size of the pieces in which the rest arrives.
///
/// # Panics
/// If a promise is broken.
pub fn run(data: &[u8]) {
    let Some((piece, stream)) = data.split_first() else {
        return;
    };
    let whole = cut(stream, usize::MAX);
    assert_eq!(whole, cut(stream, usize::from(*piece) + 1));
    for frame in whole.0 {
        assert!(frame.len() <= JOIN_BYTES_MAX);
        assert!(Hello::decode(&frame).is_none_or(|hello| frame.starts_with(&hello.encode())));
        assert!(Answer::decode(&frame).is_none_or(|answer| frame.starts_with(&answer.encode())));
        let name = str::from_utf8(&frame).ok().and_then(Name::parse);
        assert!(name.is_none_or(|name| name.to_string() == frame));
    }
}

/// The frames, and whether the stream is valid.
fn cut(stream: &[u8], piece: usize) -> (Vec<Bytes>, bool) {
    let mut frames = Frames::default();
    let is_valid = stream
        .chunks(piece)
        .all(|text| frames.push(text, JOIN_BYTES_MAX).is_ok());
    (std::iter::from_fn(|| frames.pop()).collect(), is_valid)
}
