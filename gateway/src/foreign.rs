//! One entry point to every parser of client text, for fuzzing.
//!
//! Owns: [`read`], for the fuzzer.
//! Never: part of an answer.
//! Invariants: see the assertions.
//! Source: docs/design/testing.md#fuzzing.

use std::str::from_utf8;

use crate::access::credential;
use crate::grpc::metered::Lengths;
use crate::query::{Query, decode_path, encode};
use crate::{deadletters, game, places, queues, records, replication, socket};

/// Reads the first line as the parameters of an address, the second as a filter, the third as a cursor, the rest as a
/// message of a socket, as a record, as a call of another broker, and as the headers with credentials.
///
/// # Panics
/// If a checked property does not hold.
pub fn read(data: &[u8]) {
    let mut parts = data.splitn(4, |byte| *byte == b'\n');
    let mut line = || from_utf8(parts.next().unwrap_or_default()).unwrap_or_default();
    let (query, filter, cursor) = (line(), line(), line());
    let body = parts.next().unwrap_or_default();
    let known = ["from", "to", "filter"];
    if let Ok(query) = Query::parse(query, &known) {
        for value in known.iter().filter_map(|name| query.get(name)) {
            // Any result is fine as long as nothing panics.
            drop(places::parse_place(value, None));
        }
    }
    let again = decode_path(&encode(query));
    assert_eq!(again.as_deref(), Some(query), "an address keeps a name");
    records::check(filter, cursor, body);
    queues::check(cursor);
    deadletters::check(body);
    socket::check(body);
    game::check(body);
    replication::bulletin::check(body);
    let mut lengths = Lengths::default();
    let in_pieces = body.chunks(3).fold(0, |_, piece| lengths.read(piece));
    assert_eq!(
        in_pieces,
        Lengths::default().read(body),
        "gRPC messages are found however a body is cut"
    );
    drop(credential::parse(body));
    drop(credential::parse(&[b"Basic ", body].concat()));
    let cookie = credential::cookie(body, cursor).unwrap_or_default();
    assert!(!cookie.contains(&b';'), "a cookie ends before the next");
}
