//! Consumers that read from a follower in their rack.
//!
//! Owns: the tests of referrals, and of what a follower shows.
//! Never: tests Kafka's bytes.
//! Invariants: each node is in a rack of its own.
//! Source: docs/design/replication.md#near-reads.

use api::error::{PartitionError, ReadError};
use api::partition::{Acks, Fetch, Rack};
use api::{PartitionCommand, PartitionReply, Ticket};
use broker::metadata::{ElectionKind, PartitionChange, PartitionRequest, ReplicaCommand, Standing};
use broker::ports::Notice;
use broker::{CoreMessage, Input};
use model::offset::LeaderEpoch;
use model::time::Instant;

use crate::ask::{P0, fetch, named, offsets};
use crate::disk::Hold;
use crate::trio::{TP, Trio, id};

type Read = Option<Result<Vec<(u64, u64)>, ReadError>>;

/// A fetch of a consumer in the rack of node 1.
fn near(offset: u64) -> Fetch {
    let rack = Rack::named(b"rack 1");
    Fetch {
        rack,
        ..fetch("t", offset)
    }
}

fn waiting(offset: u64) -> Fetch {
    let wait_until = Some(Instant::from_nanos(u64::MAX));
    Fetch {
        wait_until,
        ..near(offset)
    }
}

fn in_epoch(epoch: u32) -> Fetch {
    let leader_epoch = Some(LeaderEpoch::new(epoch));
    Fetch {
        leader_epoch,
        ..near(0)
    }
}

fn to(node: usize) -> Read {
    Some(Err(ReadError::Referred(id(node))))
}

/// All three know that offsets 0 and 1 are committed.
fn with_records() -> Trio {
    let mut trio = Trio::new();
    assert_eq!(trio.write(0, Acks::All, 2), Some(Ok(0)));
    trio.pass(200);
    trio
}

impl Trio {
    fn poll(&mut self, node: usize, fetch: Fetch) -> Ticket {
        let ticket = self.send(node, PartitionCommand::Fetch(fetch));
        self.run();
        ticket
    }

    fn polled(&mut self, ticket: Ticket) -> Read {
        match self.answer(ticket)? {
            PartitionReply::Fetched(result) => Some(result.map(|fetched| offsets(&fetched))),
            other => panic!("{other:?}"),
        }
    }

    fn get(&mut self, node: usize, fetch: Fetch) -> Read {
        let ticket = self.poll(node, fetch);
        self.polled(ticket)
    }
}

#[test]
fn leader_refers_only_a_consumer_whose_rack_has_a_follower() {
    let mut trio = with_records();
    assert_eq!(trio.get(0, near(0)), to(1));
    assert_eq!(trio.get(0, waiting(2)), to(1));
    assert_eq!(trio.get(1, near(0)), Some(Ok(vec![(0, 1)])));
    assert_eq!(trio.get(2, near(0)), to(0));
    for rack in ["", "rack 0", "elsewhere"] {
        let rack = Rack::named(rack.as_bytes());
        assert_eq!(
            trio.get(0, Fetch { rack, ..near(0) }),
            Some(Ok(vec![(0, 1)]))
        );
    }
    assert!(matches!(
        trio.read(1, 0),
        Err(ReadError::Partition(PartitionError::LedBy(_)))
    ));
}

#[test]
fn follower_hides_uncommitted_records_and_shows_them_without_waiting_for_a_tick() {
    let mut trio = with_records();
    let ticket = trio.poll(1, waiting(2));
    trio.nodes[2].disk.hold = Hold::Writes;
    assert_eq!(trio.write(0, Acks::Leader, 1), Some(Ok(2)));
    assert_eq!(trio.replica(1).bounds.stored_upto.get(), 3);
    assert_eq!(trio.polled(ticket), None);
    assert_eq!(trio.get(1, near(2)), Some(Ok(vec![])));
    trio.release(2);
    assert_eq!(trio.polled(ticket), Some(Ok(vec![(2, 2)])));
}

#[test]
fn fetch_ahead_of_a_followers_watermark_waits_for_it() {
    let mut trio = with_records();
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(2)));
    assert_eq!(trio.replica(1).high_watermark.get(), 2);
    let ticket = trio.poll(1, waiting(3));
    assert_eq!(trio.polled(ticket), None);
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(3)));
    assert_eq!(trio.polled(ticket), Some(Ok(vec![(3, 3)])));
}

#[test]
fn parked_fetch_on_a_follower_expires_and_is_cancelled() {
    let mut trio = with_records();
    let wait_until = Some(
        trio.now
            .instant
            .after(std::time::Duration::from_millis(100)),
    );
    let (short, ticket) = (
        trio.poll(
            1,
            Fetch {
                wait_until,
                ..near(2)
            },
        ),
        trio.poll(1, waiting(2)),
    );
    trio.pass(100);
    assert_eq!(
        (trio.polled(short), trio.polled(ticket)),
        (Some(Ok(vec![])), None)
    );
    let (topic, partition) = (named("t"), P0);
    trio.send(
        1,
        PartitionCommand::CancelFetch {
            topic,
            partition,
            ticket,
        },
    );
    assert_eq!(trio.polled(ticket), Some(Ok(vec![])));
}

#[test]
fn only_the_leader_says_that_an_offset_is_out_of_range() {
    for offset in [0, 3] {
        let mut trio = with_records();
        let deletion = trio.delete_before(1);
        assert!(trio.answer(deletion).is_some());
        assert_eq!(trio.get(1, near(offset)), to(0));
        trio.pass(5_000);
        assert!(matches!(
            trio.get(0, near(offset)),
            Some(Err(ReadError::OutOfRange { .. }))
        ));
        assert_eq!(trio.get(0, near(1)), to(1));
    }
}

#[test]
fn follower_compares_the_leader_epoch() {
    let mut trio = with_records();
    let parked = trio.poll(
        1,
        Fetch {
            leader_epoch: Some(LeaderEpoch::ZERO),
            ..waiting(2)
        },
    );
    trio.elect(2, ElectionKind::Preferred);
    for read in [trio.polled(parked), trio.get(1, in_epoch(0))] {
        assert!(
            matches!(read, Some(Err(ReadError::Partition(PartitionError::LedBy(new)))) if new.endpoint.id == id(2))
        );
    }
    assert_eq!(trio.get(1, in_epoch(1)), Some(Ok(vec![(0, 1)])));
    let ahead = trio.get(1, in_epoch(2));
    assert!(matches!(
        ahead,
        Some(Err(ReadError::Partition(
            PartitionError::UnknownLeaderEpoch { .. }
        )))
    ));
}

#[test]
fn follower_that_is_cut_off_sends_its_consumers_back() {
    let mut trio = with_records();
    let ticket = trio.poll(1, waiting(2));
    (trio.nodes[1].is_cut, trio.nodes[1].is_behind) = (true, true);
    trio.pass(500);
    assert_eq!(trio.get(0, near(0)), Some(Ok(vec![(0, 1)])));
    trio.pass(1_500);
    assert_eq!(trio.get(1, near(0)), to(0));
    assert_eq!(
        trio.get(1, in_epoch(1)),
        Some(Err(ReadError::OffsetNotAvailable))
    );
    trio.pass(1_000);
    assert_eq!(trio.polled(ticket), to(0));
}

#[test]
fn follower_that_does_not_hear_the_controller_sends_its_consumers_back() {
    let mut trio = with_records();
    assert_eq!(trio.get(1, near(0)), Some(Ok(vec![(0, 1)])));
    trio.notify(1, Notice::Lease(Instant::ZERO));
    assert_eq!(trio.get(1, near(0)), to(0));
}

#[test]
fn follower_outside_the_isr_serves_nobody_even_if_it_has_not_heard_of_that() {
    for is_behind in [false, true] {
        let mut trio = with_records();
        let ticket = trio.poll(1, waiting(2));
        trio.nodes[1].is_behind = is_behind;
        trio.nodes[1].disk.hold = Hold::Writes;
        trio.set_standing(1, Standing::Fenced);
        if is_behind {
            assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(2)));
        }
        assert_eq!(trio.polled(ticket), to(0));
        trio.pass(6_000);
        assert!(matches!(trio.get(0, near(0)), Some(Ok(_))));
    }
}

#[test]
fn leader_serves_for_a_while_what_a_follower_has_sent_back() {
    let mut trio = with_records();
    trio.set_standing(1, Standing::Fenced);
    trio.nodes[1].is_behind = true;
    trio.regain(1);
    assert_eq!((trio.get(0, near(0)), trio.get(1, near(0))), (to(1), to(0)));
    assert_eq!(trio.get(0, near(0)), Some(Ok(vec![(0, 1)])));
    trio.nodes[1].is_behind = false;
    trio.pass(5_000);
    assert_eq!(trio.get(0, near(0)), to(1));
}

#[test]
fn replica_with_a_hole_serves_nobody() {
    let mut trio = with_records();
    let (partition_epoch, change) = (trio.record().partition_epoch, PartitionChange::Holed);
    trio.decide(ReplicaCommand::Alter {
        broker: id(1),
        epoch: trio.epoch(1),
        requests: vec![PartitionRequest {
            tp: TP,
            partition_epoch,
            change,
        }],
    });
    assert_eq!(trio.get(0, near(0)), Some(Ok(vec![(0, 1)])));
    assert_eq!(trio.get(1, near(0)), to(0));
}

#[test]
fn move_and_stop_send_the_consumers_of_a_follower_back() {
    let mut trio = with_records();
    let ticket = trio.poll(1, waiting(2));
    trio.aim(Some(&[0, 2]), None);
    assert_eq!(
        (trio.polled(ticket), trio.get(1, in_epoch(1))),
        (to(0), to(0))
    );

    let mut trio = with_records();
    let ticket = trio.poll(1, waiting(2));
    trio.feed(1, Input::Control(CoreMessage::Shutdown));
    assert_eq!(trio.polled(ticket), to(0));
}
