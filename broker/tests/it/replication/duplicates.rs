//! Deduplication across elections.
//!
//! Owns: the tests in which a first copy reaches some replicas only.
//! Never: runs a controller.
//! Invariants: node 0 leads first.
//! Source: docs/design/deduplication.md#proof.

use super::*;
use crate::duplicates::{WINDOW, ids};

fn put(trio: &mut Trio, node: usize, words: &str) -> Ticket {
    let ticket = trio.produce(node, Acks::All, ids(words));
    trio.pass(50);
    ticket
}

#[test]
fn a_duplicate_of_a_copy_that_an_election_cuts_off_is_not_confirmed_and_is_stored_later() {
    let mut trio = Trio::with(&[ALL], &[WINDOW]);
    put(&mut trio, 0, "a");
    trio.nodes[0].is_cut = true;
    let both = [(); 2].map(|()| put(&mut trio, 0, "b"));
    assert_eq!(both.map(|one| trio.outcome(one)), [None, None]);
    assert_eq!(trio.ends(), [2, 1, 1]);
    trio.lose(0);
    trio.elect(1, ElectionKind::Preferred);
    let later = ["a", "c"].map(|words| put(&mut trio, 1, words));
    assert_eq!(
        later.map(|one| trio.outcome(one)),
        [Some(Ok(0)), Some(Ok(1))]
    );
    trio.regain(0);
    assert!(
        both.into_iter()
            .all(|one| matches!(trio.outcome(one), Some(Err(AppendError::Partition(_)))))
    );
    trio.pass(2_000);
    trio.elect(0, ElectionKind::Preferred);
    let last = ["b", "c"].map(|words| put(&mut trio, 0, words));
    assert_eq!(
        last.map(|one| trio.outcome(one)),
        [Some(Ok(2)), Some(Ok(1))]
    );
}

#[test]
fn a_new_leader_knows_the_ids_above_its_watermark_and_waits_for_their_commit() {
    let mut trio = Trio::with(&[ALL], &[WINDOW]);
    trio.pass(200);
    trio.nodes[2].disk.hold = Hold::Writes;
    put(&mut trio, 0, "a");
    trio.lose(0);
    trio.elect(1, ElectionKind::Preferred);
    let again = put(&mut trio, 1, "a");
    assert_eq!(trio.outcome(again), None);
    trio.release(2);
    trio.pass(500);
    assert_eq!((trio.outcome(again), trio.ends()[1]), (Some(Ok(0)), 1));
}
