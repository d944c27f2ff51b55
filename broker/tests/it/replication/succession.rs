//! Changes of leader while the old one works.
//!
//! Owns: the tests of records with `acks=1`, and of appends that reach a successor early.
//! Never: tests when the controller changes a leader.
//! Invariants: node 1 succeeds node 0.
//! Source: docs/design/replication.md#succession.

use api::error::{AppendError, PartitionError};
use api::partition::Acks;
use broker::metadata::{ElectionKind, Standing};
use broker::peer::Role;
use broker::{CoreMessage, Input};

use super::{NOT_LEADER, TIGHT};
use crate::ask::{batch, large_batch};
use crate::disk::Hold;
use crate::trio::{Trio, WALL_MS};

/// A preferred leader returns, a broker stops, and a move ends.
const CHANGES: [fn(&mut Trio); 3] = [
    |trio| trio.appoint(1, ElectionKind::Preferred),
    |trio| trio.set_standing(0, Standing::Stopped),
    |trio| trio.aim(Some(&[1, 2]), None),
];

#[test]
fn successor_gets_every_record_that_a_late_predecessor_acknowledged() {
    for change in CHANGES {
        let mut trio = Trio::new();
        trio.muted = Some([1, 0]);
        assert_eq!(trio.write(0, Acks::Leader, 1), Some(Ok(0)));
        trio.nodes[0].is_behind = true;
        change(&mut trio);
        assert_eq!(trio.write(0, Acks::Leader, 1), Some(Ok(1)));
        let early = trio.produce(1, Acks::All, batch(WALL_MS, 1));
        assert_eq!(trio.outcome(early), None);
        (trio.nodes[0].is_behind, trio.muted) = (false, None);
        assert_eq!(trio.outcome(early), Some(Ok(2)));
        assert_eq!(trio.read(1, 0), Ok(vec![(0, 0), (1, 1), (2, 2)]));
    }
}

#[test]
fn append_waits_for_a_successor_whose_metadata_is_late() {
    let mut trio = Trio::new();
    trio.nodes[1].is_behind = true;
    trio.appoint(1, ElectionKind::Preferred);
    let refused = trio.produce(1, Acks::All, batch(WALL_MS, 1));
    assert_eq!(trio.outcome(refused), None);
    trio.pass(500);
    assert!(matches!(
        trio.outcome(refused),
        Some(Err(AppendError::Partition(PartitionError::LedBy(_))))
    ));

    let mut trio = Trio::new();
    trio.nodes[1].is_behind = true;
    trio.appoint(1, ElectionKind::Preferred);
    let tickets = [1, 2].map(|records| trio.produce(1, Acks::All, batch(WALL_MS, records)));
    trio.nodes[1].is_behind = false;
    assert_eq!(
        tickets.map(|one| trio.outcome(one)),
        [Some(Ok(0)), Some(Ok(1))]
    );
}

#[test]
fn predecessor_sends_what_a_slow_successor_had_no_credit_for() {
    for (batches, is_lost) in [(4, false), (8, true)] {
        let mut trio = Trio::with(&[&[0, 1]], &[]);
        trio.nodes[0].shard.limit_flow(TIGHT);
        trio.nodes[1].disk.hold = Hold::Writes;
        let tickets: Vec<_> = (0..batches)
            .map(|_| trio.produce(0, Acks::Leader, large_batch(WALL_MS, 10_000)))
            .collect();
        trio.pass(2_000);
        assert!(
            tickets
                .into_iter()
                .all(|one| matches!(trio.outcome(one), Some(Ok(_))))
        );
        assert!(trio.replica(1).bounds.log_end.get() < batches);
        trio.appoint(1, ElectionKind::Preferred);
        assert_eq!(trio.replica(1).bounds.log_end.get() < batches, is_lost);
        assert_eq!(
            trio.has_logged("acknowledged with acks=1 are lost"),
            is_lost
        );
    }
}

#[test]
fn successor_waits_half_a_second_at_most_and_not_for_a_fenced_broker() {
    let mut trio = Trio::new();
    trio.nodes[0].is_behind = true;
    trio.appoint(1, ElectionKind::Preferred);
    trio.pass(400);
    assert_eq!(trio.replica(1).role, Role::Follower);
    trio.pass(100);
    assert_eq!(trio.replica(1).role, Role::Leader);

    let mut trio = Trio::new();
    trio.nodes[0].is_behind = true;
    trio.set_standing(0, Standing::Fenced);
    assert_eq!(trio.replica(1).role, Role::Leader);
}

#[test]
fn stop_of_a_successor_refuses_the_appends_that_it_holds() {
    let mut trio = Trio::new();
    trio.nodes[0].is_behind = true;
    trio.appoint(1, ElectionKind::Preferred);
    let held = trio.produce(1, Acks::All, batch(WALL_MS, 1));
    trio.feed(1, Input::Control(CoreMessage::Shutdown));
    assert_eq!(trio.outcome(held), NOT_LEADER);
}
