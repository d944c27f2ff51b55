//! Delayed records across elections, and on followers that serve consumers.
//!
//! Owns: the tests in which a copy or a cancellation reaches some replicas only.
//! Never: runs a controller.
//! Invariants: node 0 leads first.
//! Source: docs/design/delays.md#proof.

use api::delay::{DelayError, DelayWish};
use api::partition::{Fetch, Rack};

use super::*;
use crate::delays::{ON, delivered, records, wish};

/// Offsets 0 and 1 wait for one and for two seconds, and offset 2 is in place.
fn with_delays() -> Trio {
    let mut trio = Trio::with(&[ALL], &[ON]);
    let batch = records(&[("a", "rmq-delay=1s"), ("b", "rmq-delay=2s"), ("c", "")]);
    let ticket = trio.produce(0, Acks::All, batch);
    assert_eq!(trio.outcome(ticket), Some(Ok(0)));
    trio
}

fn seen(trio: &mut Trio, node: usize, fetch: Fetch) -> Vec<String> {
    let ticket = trio.send(node, PartitionCommand::Fetch(fetch));
    trio.run();
    match trio.answer(ticket) {
        Some(PartitionReply::Fetched(Ok(fetched))) => delivered(&fetched, 0),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_follower_hides_what_its_leader_hides() {
    let mut trio = with_delays();
    trio.pass(200);
    let near = Fetch {
        rack: Rack::named(b"rack 1"),
        ..fetch("t", 0)
    };
    assert_eq!(seen(&mut trio, 1, near), ["c@2"]);
}

#[test]
fn a_new_leader_makes_only_the_copies_that_it_lacks() {
    let mut trio = with_delays();
    trio.pass(1_900);
    trio.nodes[0].is_cut = true;
    trio.pass(200);
    assert_eq!(trio.ends(), [5, 4, 4]);
    trio.lose(0);
    trio.elect(1, ElectionKind::Preferred);
    trio.pass(1_000);
    trio.regain(0);
    assert_eq!(seen(&mut trio, 1, fetch("t", 0)), ["c@2", "a@3", "b@4"]);
    assert_eq!(trio.ends(), [5; 3]);
}

#[test]
fn a_cancellation_that_no_follower_has_is_not_confirmed() {
    let mut trio = with_delays();
    trio.nodes[0].is_cut = true;
    let ticket = trio.send(0, wish(DelayWish::Cancel(Offset::ZERO)));
    trio.pass(100);
    assert!(trio.answer(ticket).is_none());
    trio.lose(0);
    trio.elect(1, ElectionKind::Preferred);
    trio.pass(2_000);
    trio.regain(0);
    let answer = trio.answer(ticket);
    assert!(
        matches!(
            answer,
            Some(PartitionReply::Cancelled(Err(DelayError::Partition(_))))
        ),
        "{answer:?}"
    );
    assert_eq!(seen(&mut trio, 1, fetch("t", 0)), ["c@2", "a@3", "b@4"]);
}
