//! The key index across elections.
//!
//! Owns: the tests in which a record reaches some replicas only, or a leader is deposed unawares.
//! Never: runs a controller.
//! Invariants: node 0 leads first.
//! Source: docs/design/keys.md#proof.

use api::keys::Version;

use super::*;
use crate::keys::{ON, at, conflict, get, keyed, put_if, shown};

fn with_a_key() -> Trio {
    let mut trio = Trio::with(&[ALL], &[ON]);
    let ticket = trio.produce(0, Acks::All, keyed("a"));
    assert_eq!(trio.outcome(ticket), Some(Ok(0)));
    trio
}

fn value(trio: &mut Trio, ticket: Ticket) -> Option<Result<String, ReadError>> {
    match trio.answer(ticket)? {
        PartitionReply::Fetched(fetched) => Some(fetched.map(|one| shown(&one))),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_leader_that_returns_forgets_the_records_that_it_had_alone() {
    let mut trio = with_a_key();
    trio.nodes[0].is_cut = true;
    let lost = trio.send(0, put_if("a", "a", at(0)));
    let second = trio.send(0, put_if("a", "a", at(0)));
    assert_eq!(trio.outcome(second), Some(conflict(Some(1))));
    trio.lose(0);
    trio.elect(1, ElectionKind::Preferred);
    let other = trio.send(1, put_if("b", "b", Version::None));
    trio.pass(200);
    assert_eq!(trio.outcome(other), Some(Ok(1)));
    trio.regain(0);
    trio.pass(2_000);
    assert!(matches!(trio.outcome(lost), Some(Err(_))));
    trio.elect(0, ElectionKind::Preferred);
    let (stale, read) = (
        trio.send(0, put_if("a", "a", at(1))),
        trio.send(0, get("a")),
    );
    trio.pass(200);
    assert_eq!(trio.outcome(stale), Some(conflict(Some(0))));
    assert_eq!(value(&mut trio, read), Some(Ok("a@0".to_owned())));
}

#[test]
fn a_leader_that_no_follower_confirms_gives_no_value_although_it_has_a_lease() {
    let mut trio = with_a_key();
    trio.nodes[0].is_cut = true;
    trio.pass(100);
    assert_eq!(trio.read(0, 0), Ok(vec![(0, 0)]));
    let read = trio.send(0, get("a"));
    assert_eq!(value(&mut trio, read), None);
    trio.pass(5_000);
    assert!(matches!(value(&mut trio, read), Some(Err(_))));
}
