//! Replicated partitions as clients and operators see them.
//!
//! Owns: the tests of acknowledgements, failover, the ISR, leases and flow control.
//! Never: runs a controller; each test decides when to fence.
//! Invariants: node 0 leads first.
//! Source: docs/design/replication.md#what-clients-see.

mod compaction;
mod delays;
mod duplicates;
mod healing;
mod keys;
mod moves;
mod near;
mod succession;
mod views;
mod watching;

use api::error::{AppendError, PartitionError, ReadError};
use api::metadata::TopicFilter;
use api::partition::{Acks, Append, DeleteRecords, Isolation, ListOffset, OffsetQuery};
use api::{PartitionCommand, PartitionReply, Reply, Ticket, TopicCommand, TopicReply};
use broker::metadata::{
    Election, ElectionKind, MetadataCommand, PartitionChange, PartitionRequest, ReplicaCommand,
    Standing,
};
use broker::peer::{FlowLimits, PeerInput, Role};
use broker::ports::{Notice, Report};
use broker::{CoreMessage, Input};
use bytes::{Bytes, BytesMut};
use model::batch::{BatchBuilder, BatchInfo, NewRecord};
use model::ids::{BrokerId, PartitionId};
use model::offset::Offset;
use model::time::Instant;

use crate::ask::{append, batch, fetch, large_batch, named, offsets, sequenced};
use crate::disk::{Hold, TestDisk};
use crate::trio::{TP, Trio, WALL_MS, id};

type Outcome = Option<Result<u64, AppendError>>;

const NOT_LEADER: Outcome = Some(Err(AppendError::Partition(PartitionError::NotLeader)));
const ALL: &[usize] = &[0, 1, 2];
const TIGHT: FlowLimits = FlowLimits {
    window_bytes: 20_000,
    shared_window_bytes: 10_000,
    read_bytes: 10_000,
    gain_bytes_per_s: u64::MAX,
};

impl Trio {
    fn produce(&mut self, node: usize, acks: Acks, batch: BytesMut) -> Ticket {
        self.send(
            node,
            PartitionCommand::Append(Append {
                acks,
                ..append("t", batch)
            }),
        )
    }

    fn produce_to(&mut self, partition: u32) -> Ticket {
        let partition = PartitionId::new(partition);
        self.send(
            0,
            PartitionCommand::Append(Append {
                partition,
                ..append("t", batch(WALL_MS, 1))
            }),
        )
    }

    fn outcome(&mut self, ticket: Ticket) -> Outcome {
        match self.answer(ticket)? {
            PartitionReply::Appended(result) => Some(result.map(|one| one.base_offset.get())),
            other => panic!("{other:?}"),
        }
    }

    fn write(&mut self, node: usize, acks: Acks, records: usize) -> Outcome {
        let ticket = self.produce(node, acks, batch(WALL_MS, records));
        self.outcome(ticket)
    }

    fn write_sequence(&mut self, node: usize, sequence: u32) -> Outcome {
        let ticket = self.produce(node, Acks::All, sequenced(WALL_MS, 1, (5, 0, sequence)));
        self.outcome(ticket)
    }

    fn read(&mut self, node: usize, offset: u64) -> Result<Vec<(u64, u64)>, ReadError> {
        let ticket = self.send(node, PartitionCommand::Fetch(fetch("t", offset)));
        match self.answer(ticket) {
            Some(PartitionReply::Fetched(result)) => result.map(|fetched| offsets(&fetched)),
            other => panic!("{other:?}"),
        }
    }

    fn latest(&mut self, node: usize) -> Result<u64, ReadError> {
        let query = ListOffset {
            query: OffsetQuery::Latest,
            topic: named("t"),
            partition: TP.partition,
            leader_epoch: None,
            isolation: Isolation::ReadUncommitted,
        };
        let ticket = self.send(node, PartitionCommand::ListOffset(query));
        match self.answer(ticket) {
            Some(PartitionReply::Offset(result)) => result.map(|found| found.offset.unwrap().get()),
            other => panic!("{other:?}"),
        }
    }

    fn delete_before(&mut self, before: u64) -> Ticket {
        let (topic, partition, before) = (named("t"), TP.partition, Some(Offset::new(before)));
        self.send(
            0,
            PartitionCommand::DeleteRecords(DeleteRecords {
                topic,
                partition,
                before,
            }),
        )
    }

    fn elect(&mut self, node: usize, kind: ElectionKind) {
        self.appoint(node, kind);
        if self.replica(node).role != Role::Leader {
            // It waits for a predecessor that the test holds back.
            self.pass(500);
        }
        assert_eq!(self.replica(node).role, Role::Leader);
    }

    fn appoint(&mut self, node: usize, kind: ElectionKind) {
        self.decide(ReplicaCommand::Elect(vec![Election {
            tp: TP,
            partition_epoch: self.record().partition_epoch,
            leader: id(node),
            epoch: self.epoch(node),
            kind,
        }]));
    }

    fn lose(&mut self, node: usize) {
        self.nodes[node].is_cut = true;
        self.set_standing(node, Standing::Fenced);
    }

    fn regain(&mut self, node: usize) {
        self.nodes[node].is_cut = false;
        self.set_standing(node, Standing::Active);
        self.pass(1_000);
    }

    /// The node returns with an empty disk, which claims to be the old one.
    fn forget(&mut self, node: usize) {
        self.nodes[node].disk = TestDisk::new();
        self.restart(node);
        self.register(node);
    }

    fn fill_beyond_the_cache(&mut self) {
        for _ in 0..40 {
            self.produce(0, Acks::Leader, large_batch(WALL_MS, 100_000));
            self.run();
        }
    }

    fn has_record(&mut self, node: usize, offset: u64) -> bool {
        let ticket = self.send(node, PartitionCommand::Fetch(fetch("t", offset)));
        let Some(PartitionReply::Fetched(Ok(fetched))) = self.answer(ticket) else {
            panic!("offset {offset} cannot be read");
        };
        let first = BatchInfo::parse_header(&fetched.records[0]).unwrap();
        first.base_offset.get() == offset && first.records > 0
    }

    fn bytes_to(&self, node: usize) -> usize {
        self.sent
            .iter()
            .filter(|sent| sent.0 == node)
            .map(|sent| sent.2.len())
            .sum()
    }
}

#[test]
fn acks_all_waits_for_every_disk_and_no_disk_delays_the_push() {
    for slow in 0..3 {
        let mut trio = Trio::new();
        trio.nodes[slow].disk.hold = Hold::Writes;
        let ticket = trio.produce_to(0);
        assert_eq!(trio.outcome(ticket), None);
        assert_eq!(trio.ends(), [1; 3]);
        assert_eq!(trio.write(0, Acks::Leader, 1), (slow != 0).then_some(Ok(1)));
        assert_eq!(trio.read(0, 0), Ok(vec![]));
        trio.release(slow);
        assert_eq!(trio.outcome(ticket), Some(Ok(0)));
        assert_eq!(trio.read(0, 0), Ok(vec![(0, 0), (1, 1)]));
    }
}

#[test]
fn memory_topic_counts_what_replicas_have_received() {
    let configs = [
        ("rapidmq.durability", "memory"),
        ("rapidmq.flush.interval.ms", "10000"),
    ];
    let mut trio = Trio::with(&[ALL], &configs);
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(0)));
    assert_eq!(trio.replica(1).bounds.flushed_upto, Offset::ZERO);
    trio.lose(0);
    assert_eq!(trio.write(1, Acks::All, 1), Some(Ok(1)));
    trio.nodes[2].is_cut = true;
    assert_eq!(trio.write(1, Acks::All, 1), None);
}

#[test]
fn round_sends_one_frame_per_link_and_idle_partitions_send_nothing() {
    let mut trio = Trio::with(&[ALL; 50], &[]);
    trio.sent.clear();
    for partition in 0..50 {
        trio.produce_to(partition);
    }
    trio.run();
    assert_eq!(
        trio.sent.iter().map(|sent| sent.0).collect::<Vec<_>>(),
        [1, 2, 0, 0]
    );
    trio.pass(2_000);
    assert_eq!(trio.replica(2).high_watermark, Offset::new(1));
    trio.sent.clear();
    trio.pass(1_000);
    assert_eq!(trio.bytes_to(1), 10 * 19, "ten beats");
}

#[test]
fn deposed_leader_names_its_successor_and_drops_its_tail() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 1);
    trio.nodes[0].is_cut = true;
    let ticket = trio.produce_to(0);
    trio.lose(0);
    let Some(Err(AppendError::Partition(PartitionError::LedBy(leader)))) = trio.outcome(ticket)
    else {
        panic!("no hint");
    };
    assert_eq!(leader.endpoint.id, id(1));
    assert_eq!(trio.write(1, Acks::All, 3), Some(Ok(1)));
    trio.regain(0);
    trio.elect(0, ElectionKind::Preferred);
    assert_eq!(trio.read(0, 1), Ok(vec![(1, 3)]));
}

#[test]
fn subscription_ahead_of_the_leaders_metadata_costs_no_time() {
    let mut trio = Trio::new();
    trio.nodes[1].is_behind = true;
    trio.lose(0);
    trio.nodes[1].is_behind = false;
    trio.run();
    assert_eq!(trio.write(1, Acks::All, 1), Some(Ok(0)));
}

#[test]
fn new_leader_hides_its_watermark_and_holds_duplicates_until_they_are_committed() {
    let mut trio = Trio::new();
    assert_eq!(trio.write_sequence(0, 0), Some(Ok(0)));
    trio.nodes[2].is_behind = true;
    trio.lose(0);
    assert_eq!(trio.latest(1), Err(ReadError::OffsetNotAvailable));
    assert_eq!(trio.read(1, 1), Ok(vec![]));
    let again = trio.produce(1, Acks::All, sequenced(WALL_MS, 1, (5, 0, 0)));
    assert_eq!(trio.outcome(again), None);
    trio.nodes[2].is_behind = false;
    assert_eq!(trio.outcome(again), Some(Ok(0)));
    assert_eq!(trio.latest(1), Ok(1));
}

#[test]
fn batch_does_not_overtake_the_refused_first_one_of_its_producer() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 1);
    assert!(matches!(trio.write_sequence(1, 0), Some(Err(_))));
    trio.lose(0);
    assert_eq!(
        trio.write_sequence(1, 1),
        Some(Err(AppendError::NotEnoughReplicas))
    );
    assert_eq!(trio.write_sequence(1, 0), Some(Ok(1)));
    assert_eq!(trio.write_sequence(1, 1), Some(Ok(2)));
}

#[test]
fn batch_behind_a_refused_one_gets_an_error_that_keeps_the_producer_epoch() {
    let mut trio = Trio::new();
    assert_eq!(trio.write_sequence(0, 0), Some(Ok(0)));
    assert!(matches!(trio.write_sequence(1, 1), Some(Err(_))));
    trio.lose(0);
    assert_eq!(
        trio.write_sequence(1, 2),
        Some(Err(AppendError::NotEnoughReplicas))
    );
    assert_eq!(trio.write_sequence(1, 0), Some(Ok(0)));
    assert_eq!(trio.write_sequence(1, 1), Some(Ok(1)));
    trio.pass(31_000);
    let gap = AppendError::OutOfOrder {
        expected: 2,
        got: 3,
    };
    assert_eq!(trio.write_sequence(1, 3), Some(Err(gap)));
}

#[test]
fn retry_that_newer_batches_overtook_at_the_new_leader_is_a_duplicate() {
    let mut trio = Trio::new();
    assert_eq!(trio.write_sequence(0, 0), Some(Ok(0)));
    trio.lose(0);
    for sequence in 1..8 {
        assert!(matches!(trio.write_sequence(1, sequence), Some(Ok(_))));
    }
    assert_eq!(trio.write_sequence(1, 0), Some(Ok(0)));
    assert_eq!(trio.latest(1), Ok(8));
    trio.pass(301_000);
    assert!(matches!(
        trio.write_sequence(1, 0),
        Some(Err(AppendError::OutOfOrder { .. }))
    ));
}

#[test]
fn inherited_batch_that_a_later_leader_replaced_is_no_duplicate() {
    let mut trio = Trio::new();
    assert_eq!(trio.write_sequence(0, 0), Some(Ok(0)));
    trio.nodes[2].is_cut = true;
    for sequence in 1..4 {
        assert_eq!(trio.write_sequence(0, sequence), None);
    }
    trio.lose(0);
    trio.nodes[1].is_cut = true;
    trio.elect(2, ElectionKind::Preferred);
    trio.nodes[2].is_cut = false;
    trio.regain(1);
    assert_eq!(trio.write(2, Acks::All, 3), Some(Ok(1)));
    assert_eq!(trio.write_sequence(2, 1), Some(Ok(4)));
    trio.elect(1, ElectionKind::Preferred);
    trio.pass(31_000);
    let gap = AppendError::OutOfOrder {
        expected: 2,
        got: 3,
    };
    assert_eq!(trio.write_sequence(1, 3), Some(Err(gap)));
}

#[test]
fn slow_follower_leaves_the_isr_and_returns_after_a_rest() {
    let mut trio = Trio::new();
    trio.nodes[2].disk.hold = Hold::Writes;
    let ticket = trio.produce_to(0);
    trio.pass(1_400);
    assert_eq!(trio.outcome(ticket), None);
    trio.pass(300);
    assert_eq!(trio.outcome(ticket), Some(Ok(0)));
    assert!(trio.has_logged("partition t/0: broker 2 does not acknowledge in time"));
    trio.release(2);
    trio.pass(4_000);
    assert_eq!(trio.isr(), [0, 1]);
    trio.pass(1_500);
    assert_eq!(trio.isr(), ALL);
}

#[test]
fn lag_never_shrinks_the_isr_below_its_minimum() {
    let mut trio = Trio::with(&[ALL], &[("min.insync.replicas", "3")]);
    trio.nodes[2].is_cut = true;
    let ticket = trio.produce_to(0);
    let hasty = Append {
        timeout_ms: 500,
        ..append("t", batch(WALL_MS, 1))
    };
    let hasty = trio.send(0, PartitionCommand::Append(hasty));
    trio.pass(500);
    assert_eq!(trio.outcome(hasty), Some(Err(AppendError::TimedOut)));
    trio.pass(10_000);
    assert_eq!(trio.isr(), ALL);
    assert_eq!(
        trio.outcome(ticket),
        Some(Err(AppendError::NotEnoughReplicasAfterAppend))
    );
    assert_eq!(
        trio.write(0, Acks::All, 1),
        Some(Err(AppendError::NotEnoughReplicas))
    );
    trio.regain(2);
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(2)));
}

#[test]
fn watermark_stands_still_below_the_minimum() {
    let mut trio = Trio::new();
    trio.lose(1);
    trio.lose(2);
    assert_eq!(
        trio.write(0, Acks::All, 1),
        Some(Err(AppendError::NotEnoughReplicas))
    );
    assert_eq!(trio.write(0, Acks::Leader, 1), Some(Ok(0)));
    assert_eq!(trio.latest(0), Ok(0));
    trio.regain(1);
    assert_eq!(trio.latest(0), Ok(1));
}

#[test]
fn leader_that_reaches_no_follower_resigns() {
    let mut trio = Trio::new();
    trio.nodes[0].is_cut = true;
    trio.produce_to(0);
    trio.pass(1_700);
    assert_eq!((trio.record().leader, trio.isr().len()), (Some(id(1)), 3));
}

#[test]
fn resigning_leader_acknowledges_no_batch_that_it_has_not_sent() {
    let mut trio = Trio::new();
    trio.nodes[0].shard.limit_flow(TIGHT);
    trio.nodes[0].is_cut = true;
    let [_, unsent] = [(); 2].map(|()| trio.produce(0, Acks::Leader, large_batch(WALL_MS, 30_000)));
    trio.pass(2_500);
    assert_eq!(trio.record().leader, Some(id(1)));
    assert!(matches!(trio.outcome(unsent), Some(Err(_))));
}

#[test]
fn backlog_on_saturated_links_changes_neither_leader_nor_isr() {
    let mut trio = Trio::new();
    trio.nodes[0].shard.limit_flow(TIGHT);
    let before = trio.record().clone();
    let [.., last] = [(); 40].map(|()| trio.produce(0, Acks::All, large_batch(WALL_MS, 20_000)));
    // Each follower completes one write per tick.
    for _ in 0..30 {
        for node in [1, 2] {
            for (id, outcome) in trio.nodes[node].disk.release() {
                trio.feed(node, Input::Io { id, outcome });
            }
            trio.nodes[node].disk.hold = Hold::Writes;
        }
        trio.pass(100);
    }
    assert_eq!((trio.outcome(last), trio.record()), (None, &before));
    trio.release(1);
    trio.release(2);
    assert_eq!(trio.outcome(last), Some(Ok(39)));
}

#[test]
fn huge_batch_gets_the_time_to_travel() {
    let mut trio = Trio::with(&[ALL], &[("max.message.bytes", "9000000")]);
    trio.nodes[0].shard.limit_flow(TIGHT);
    trio.nodes[0].is_cut = true;
    let ticket = trio.produce(0, Acks::All, large_batch(WALL_MS, 8_100_000));
    trio.pass(2_200);
    trio.nodes[0].is_cut = false;
    assert_eq!(trio.outcome(ticket), Some(Ok(0)));
}

#[test]
fn leader_does_not_resign_to_a_follower_with_a_full_disk() {
    let mut trio = Trio::new();
    trio.lose(2);
    trio.nodes[1].disk.free = 1 << 30;
    trio.pass(11_000);
    assert_eq!(trio.write(0, Acks::Leader, 1), Some(Ok(0)));
    trio.pass(12_000);
    assert_eq!(trio.record().leader, Some(id(0)));
    trio.regain(2);
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(1)));
}

#[test]
fn batch_does_not_overtake_a_first_one_that_met_a_full_disk() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 1);
    let overtaking = AppendError::NotEnoughReplicas;
    for (free, sequence, error) in [
        (1 << 30, 0, AppendError::DiskFull),
        (1 << 40, 1, overtaking),
    ] {
        trio.nodes[0].disk.free = free;
        trio.pass(11_000);
        assert_eq!(trio.write_sequence(0, sequence), Some(Err(error)));
    }
    assert_eq!(trio.write_sequence(0, 0), Some(Ok(1)));
}

#[test]
fn followers_keep_the_lease_of_an_idle_partition_without_a_quorum() {
    let mut trio = Trio::new();
    trio.has_quorum = false;
    trio.notify(0, Notice::Lease(Instant::ZERO));
    trio.pass(5_000);
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(0)));
    trio.nodes[2].is_cut = true;
    trio.pass(2_000);
    assert_eq!(trio.write(0, Acks::Leader, 1), NOT_LEADER);
    assert_eq!(trio.read(0, 0), Err(PartitionError::NotLeader.into()));
}

#[test]
fn followers_that_know_a_new_leader_confirm_the_old_one_no_longer() {
    let mut trio = Trio::new();
    trio.notify(0, Notice::Lease(Instant::ZERO));
    trio.pass(500);
    trio.nodes[0].is_behind = true;
    trio.set_standing(0, Standing::Fenced);
    assert_eq!(trio.write(0, Acks::Leader, 1), NOT_LEADER);
}

#[test]
fn restarted_core_takes_no_role_before_its_registration() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 2);
    trio.restart(0);
    assert_eq!(trio.write(0, Acks::Leader, 1), NOT_LEADER);
    trio.notify(
        0,
        Notice::Summarize {
            ticket: 1,
            partitions: vec![TP],
        },
    );
    assert!(
        matches!(&trio.reports[..], [Report::Summaries { logs, .. }] if logs[0].end.get() == 2)
    );
    trio.register(0);
    trio.pass(1_000);
    assert_eq!(
        (trio.replica(0).role, trio.isr().len()),
        (Role::Follower, 3)
    );
}

#[test]
fn deletion_is_answered_when_no_failover_can_undo_it() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 3);
    trio.nodes[1].disk.hold = Hold::Writes;
    let tickets = [(); 2].map(|()| {
        let ticket = trio.delete_before(2);
        assert!(trio.answer(ticket).is_none());
        ticket
    });
    trio.release(1);
    for ticket in tickets {
        assert!(matches!(
            trio.answer(ticket),
            Some(PartitionReply::RecordsDeleted(Ok(_)))
        ));
    }
    trio.lose(0);
    assert!(matches!(trio.read(1, 1), Err(ReadError::OutOfRange { .. })));
}

#[test]
fn sole_replica_with_a_trimmed_log_gains_followers() {
    let mut trio = Trio::with(&[&[0]], &[]);
    trio.write(0, Acks::All, 3);
    trio.write_sequence(0, 0);
    trio.delete_before(2);
    trio.run();
    trio.decide(ReplicaCommand::Grow(vec![(TP, id(1)), (TP, id(2))]));
    trio.pass(1_000);
    assert_eq!(trio.isr(), ALL);
    trio.elect(2, ElectionKind::Preferred);
    assert_eq!(trio.write_sequence(2, 0), Some(Ok(3)));
    assert_eq!(
        (trio.ends(), trio.replica(2).bounds.log_start.get()),
        ([4; 3], 2)
    );
}

#[test]
fn eligible_replica_with_a_lying_disk_is_reported() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 1);
    trio.lose(2);
    trio.forget(1);
    assert!(trio.has_logged("broker 1 has lost records"));
    assert_eq!(trio.record().elr, []);
    trio.pass(1_000);
    assert_eq!(trio.isr(), [0, 1]);
}

#[test]
fn committed_records_are_cut_only_after_an_unclean_election() {
    for (kind, role, end) in [
        (ElectionKind::Compared, Role::Diverged, 3),
        (ElectionKind::Unclean, Role::Follower, 0),
    ] {
        for deleted in [0, 3] {
            let mut trio = Trio::new();
            trio.write(0, Acks::All, 3);
            trio.delete_before(deleted);
            trio.pass(200);
            (0..3).rev().for_each(|node| trio.lose(node));
            trio.forget(0);
            trio.elect(0, kind);
            trio.regain(2);
            assert_eq!(
                (trio.replica(2).role, trio.ends()[2]),
                (role, end),
                "{:?}",
                trio.lines
            );
        }
    }
}

#[test]
fn follower_without_credit_slows_producers_down() {
    let mut trio = Trio::new();
    trio.nodes[0].shard.limit_flow(TIGHT);
    trio.nodes[2].disk.hold = Hold::Writes;
    let mut held = Vec::new();
    for acks in [Acks::Leader, Acks::None].repeat(4) {
        let ticket = trio.produce(0, acks, large_batch(WALL_MS, 10_000));
        held.extend(trio.outcome(ticket).is_none().then_some(ticket));
    }
    assert_eq!((trio.ends(), held.len()), ([8, 8, 2], 6));
    trio.release(2);
    assert!(
        held.into_iter()
            .all(|ticket| matches!(trio.outcome(ticket), Some(Ok(_))))
    );
}

#[test]
fn catch_up_from_disk_leaves_credit_for_live_records() {
    let mut trio = Trio::with(&[&[0], ALL], &[]);
    trio.nodes[0].shard.limit_flow(TIGHT);
    trio.fill_beyond_the_cache();
    trio.nodes[1].disk.hold = Hold::Writes;
    trio.decide(ReplicaCommand::Grow(vec![(TP, id(1))]));
    trio.pass(1_000);
    trio.notify(0, Notice::Probe);
    assert!(
        matches!(&trio.reports[..], [Report::Health(health)] if health.lag == [(id(1), 40), (id(2), 0)])
    );
    trio.produce_to(1);
    trio.run();
    let replicas = trio.nodes[1].shard.replicas();
    assert!(
        replicas
            .iter()
            .all(|(_, replica)| replica.bounds.log_end.get() == 1)
    );
    trio.release(1);
    assert_eq!(
        trio.replica(1).bounds.stored_upto.get(),
        40,
        "catch-up waits for no tick"
    );
}

/// Node 0 has a backlog of 40 batches of 100 kB for two new followers. Catch-up may gain ten batches a second.
fn with_backlog() -> Trio {
    let mut trio = Trio::with(&[&[0], ALL], &[]);
    trio.nodes[0].shard.limit_flow(FlowLimits {
        read_bytes: 10_000,
        gain_bytes_per_s: 1_000_000,
        ..FlowLimits::default()
    });
    trio.fill_beyond_the_cache();
    trio.decide(ReplicaCommand::Grow(vec![(TP, id(1))]));
    trio.decide(ReplicaCommand::Grow(vec![(TP, id(2))]));
    trio
}

#[test]
fn followers_share_a_ration_while_clients_write_and_copy_freely_afterwards() {
    let mut trio = with_backlog();
    for _ in 0..20 {
        trio.produce_to(1);
        trio.pass(100);
    }
    let [_, first, second] = trio.ends();
    assert!((18..=21).contains(&(first + second)), "{first} {second}");
    assert!(first.abs_diff(second) <= 1, "{first} {second}");
    trio.pass(300);
    assert_eq!(trio.ends(), [40; 3]);
}

#[test]
fn catch_up_gains_on_producers_that_write_more_than_its_ration() {
    let mut trio = with_backlog();
    for _ in 0..100 {
        for _ in 0..2 {
            trio.produce(0, Acks::Leader, large_batch(WALL_MS, 100_000));
        }
        trio.pass(100);
    }
    assert_eq!(trio.ends(), [240; 3]);
}

fn describe(trio: &mut Trio) -> Ticket {
    let (topics, auto_create) = (TopicFilter::All, false);
    trio.send(
        1,
        TopicCommand::Describe {
            topics,
            auto_create,
        },
    )
}

/// The leader of the partition, and the brokers that are leaving.
fn described(trio: &mut Trio, ticket: Ticket) -> Option<(Option<BrokerId>, Vec<BrokerId>)> {
    let Reply::Topic(TopicReply::Described(view)) = trio.reply(ticket)? else {
        panic!("the reply is no description");
    };
    let leader = view.topics[0].1.as_ref().unwrap().partitions[0].leader;
    Some((leader, view.leaving.iter().map(|one| one.id).collect()))
}

#[test]
fn metadata_waits_for_the_successor_of_a_dead_leader_and_lists_that_for_two_more_seconds() {
    let mut trio = Trio::new();
    trio.notify(1, Notice::Down(id(0), trio.epoch(0)));
    let ticket = describe(&mut trio);
    assert_eq!(described(&mut trio, ticket), None);
    trio.lose(0);
    assert_eq!(
        described(&mut trio, ticket),
        Some((Some(id(1)), vec![id(0)]))
    );
    for (millis, leaving) in [(1_900, vec![id(0)]), (100, vec![])] {
        trio.pass(millis);
        let ticket = describe(&mut trio);
        assert_eq!(described(&mut trio, ticket), Some((Some(id(1)), leaving)));
    }
}

#[test]
fn metadata_lists_a_broker_that_has_stopped_but_not_one_that_is_silent() {
    for (standing, leaving) in [(Standing::Stopped, vec![id(0)]), (Standing::Fenced, vec![])] {
        let mut trio = Trio::new();
        trio.set_standing(0, standing);
        let ticket = describe(&mut trio);
        assert_eq!(described(&mut trio, ticket), Some((Some(id(1)), leaving)));
    }
}

#[test]
fn false_suspicion_delays_metadata_once_and_for_half_a_second() {
    let mut trio = Trio::new();
    let unchanged = Some((Some(id(0)), vec![]));
    trio.notify(1, Notice::Down(id(0), trio.epoch(0)));
    let ticket = describe(&mut trio);
    trio.pass(400);
    assert_eq!(described(&mut trio, ticket), None);
    trio.pass(100);
    assert_eq!(described(&mut trio, ticket), unchanged);
    trio.notify(1, Notice::Down(id(0), trio.epoch(0)));
    let ticket = describe(&mut trio);
    assert_eq!(described(&mut trio, ticket), unchanged);
}

#[test]
fn stop_answers_metadata_that_waits_for_a_failover() {
    let mut trio = Trio::new();
    trio.notify(1, Notice::Down(id(0), trio.epoch(0)));
    let ticket = describe(&mut trio);
    trio.feed(1, Input::Control(CoreMessage::Shutdown));
    assert_eq!(described(&mut trio, ticket), Some((Some(id(0)), vec![])));
}

#[test]
fn malformed_frame_closes_its_link_and_replication_resumes() {
    let mut trio = Trio::new();
    let (node, link, _) = trio.sent[0];
    let frame = Bytes::from_static(&[9]);
    trio.feed(node, Input::Peer(PeerInput::Frame { link, frame }));
    trio.pass(300);
    assert!(trio.has_logged("illegal protocol version: 9"));
    assert_eq!(trio.write(0, Acks::All, 1), Some(Ok(0)));
}

#[test]
fn stop_and_deletion_of_the_topic_answer_waiting_producers() {
    let mut trio = Trio::new();
    trio.nodes[2].is_cut = true;
    let ticket = trio.produce_to(0);
    trio.feed(0, Input::Control(CoreMessage::Shutdown));
    assert_eq!(trio.outcome(ticket), Some(Err(AppendError::TimedOut)));
    trio.lose(0);
    let ticket = trio.produce(1, Acks::All, batch(WALL_MS, 1));
    trio.commit(&MetadataCommand::DeleteTopics(vec![TP.topic]));
    assert_eq!(
        trio.outcome(ticket),
        Some(Err(PartitionError::UnknownTopicOrPartition.into()))
    );
    assert_eq!(trio.nodes[2].shard.store().logs(), []);
}

#[test]
fn follower_stops_before_its_disk_is_full_and_resumes_with_space() {
    let mut trio = Trio::new();
    for (free, end, members) in [(3 << 30, 1, 3), (1 << 30, 1, 2), (1 << 40, 3, 3)] {
        trio.nodes[2].disk.free = free;
        trio.pass(11_000);
        let ticket = trio.produce_to(0);
        trio.pass(3_000);
        assert!(matches!(trio.outcome(ticket), Some(Ok(_))));
        assert_eq!((trio.ends()[2], trio.isr().len()), (end, members));
    }
}

#[test]
fn hole_is_copied_only_if_no_member_is_intact() {
    // An intact member takes the lead, and repairs the other one.
    for (replicas, leader, holed) in [(&[0, 1][..], 1, &[][..]), (&[0], 0, &[0, 2])] {
        let mut trio = Trio::with(&[replicas], &[]);
        trio.fill_beyond_the_cache();
        trio.nodes[0].disk.is_unreadable = true;
        trio.decide(ReplicaCommand::Grow(vec![(TP, id(2))]));
        trio.pass(3_000);
        assert_eq!(
            trio.record().holed,
            holed.iter().copied().map(id).collect::<Vec<_>>()
        );
        assert_eq!(trio.record().leader, Some(id(leader)));
        assert!(trio.isr().contains(&2), "{:?}", trio.lines);
    }
}

#[test]
fn sole_replica_without_a_hole_clears_its_flag() {
    let mut trio = Trio::with(&[&[0], ALL], &[]);
    let (tp, partition_epoch) = (TP, trio.record().partition_epoch);
    let change = PartitionChange::Holed;
    trio.decide(ReplicaCommand::Alter {
        broker: id(0),
        epoch: trio.epoch(0),
        requests: vec![PartitionRequest {
            tp,
            partition_epoch,
            change,
        }],
    });
    assert_eq!(trio.record().holed, [id(0)]);
    trio.pass(1_000);
    assert_eq!(trio.record().holed, []);
}

#[test]
fn uncommitted_hole_is_dropped_if_an_eligible_replica_is_intact() {
    let mut trio = Trio::new();
    trio.write(0, Acks::All, 1);
    trio.pass(6_000);
    trio.lose(2);
    trio.lose(1);
    trio.pass(3_000);
    trio.fill_beyond_the_cache();
    // The hole must lie below the start of the epoch, or a follower could join without it.
    trio.lose(0);
    trio.regain(0);
    trio.nodes[0].disk.is_unreadable = true;
    // The intact replica is still away when the other one reaches the hole.
    trio.regain(2);
    trio.nodes[0].disk.is_unreadable = false;
    trio.regain(1);
    trio.pass(2_000);
    assert_eq!((trio.record().leader, trio.isr().len()), (Some(id(1)), 3));
    assert!(trio.record().holed.iter().all(|holed| *holed == id(0)));
    assert_eq!(trio.ends(), [1; 3]);
    assert_eq!(trio.read(1, 0), Ok(vec![(0, 0)]));
}
