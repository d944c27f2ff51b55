//! Queues on three brokers.
//!
//! Owns: the tests of failover, of commands through another broker, and of dead letters that travel.
//! Never: looks inside; asks by command and reads replies.
//! Invariants: no clock, no thread, no sleep.
//! Source: docs/design/queues.md#in-the-shard.

use api::error::Class;
use api::metadata::{ConfigChange, ConfigOp};
use api::{Caller, ConfigCommand, Ticket};
use broker::metadata::{Standing, TopicSpec};
use broker::ports::Notice;
use model::ids::{ShardId, TopicId};
use model::time::Instant;

use super::letters::{CONSENT, GROUP};
use super::*;
use crate::ask::append;
use crate::trio::{Trio, id};

const GUEST: Caller = Caller::guest(ShardId::new(0), 1);

/// Node 0 leads a queue with four records.
fn trio() -> Trio {
    let mut trio = Trio::new();
    trio.pass(500);
    trio.queue(
        0,
        QueueCommand::SetStart {
            queue: key(),
            start: Offset::ZERO,
        },
    );
    trio.produce_for_queue(4);
    trio
}

impl Trio {
    fn produce_for_queue(&mut self, count: usize) {
        let batch = batch(self.now.wall.as_millis(), count);
        self.send(0, PartitionCommand::Append(append("t", batch)));
        self.run();
    }

    fn await_reply(&mut self, ticket: Ticket) -> QueueReply {
        let reply = (0..100).find_map(|_| {
            self.reply(ticket).or_else(|| {
                self.pass(100);
                None
            })
        });
        of_queue(reply.expect("an answer"))
    }

    /// Asks as the gateway of a node does.
    fn queue(&mut self, node: usize, command: QueueCommand) -> QueueReply {
        let ticket = self.send_as(node, GUEST, command);
        self.await_reply(ticket)
    }

    fn take(&mut self, node: usize, member: &str) -> Vec<(u64, u64, u16)> {
        match self.queue(node, QueueCommand::Acquire(acquire(member, 9))) {
            QueueReply::Acquired(Ok(acquired)) => ranges(&acquired),
            other => panic!("{other:?}"),
        }
    }
}

// RabbitMQ 15473: after an election, messages stayed with a channel that no longer existed.
#[test]
fn an_election_frees_all_locks_and_keeps_all_acceptances() {
    let mut trio = trio();
    assert_eq!(trio.take(2, "a"), [(0, 3, 1)]);
    assert_eq!(
        trio.queue(1, settle("a", (1, 2), Verdict::Accept)).error(),
        None
    );
    trio.set_standing(0, Standing::Fenced);
    let late = trio.queue(2, settle("a", (0, 0), Verdict::Accept));
    assert_eq!(late.error(), Some(&QueueError::NotHeld(Offset::ZERO)));
    assert_eq!(trio.take(2, "b"), [(0, 0, 1), (3, 3, 1)]);
}

#[test]
fn a_new_leader_knows_from_which_offset_on_the_rules_hold() {
    let mut trio = trio();
    let set = |key: &str, value: &str| (key.to_owned(), ConfigOp::Set, Some(value.to_owned()));
    let changes = vec![ConfigChange {
        resource: ConfigResource::Topic("t".to_owned()),
        is_replacement: false,
        changes: vec![
            set("rapidmq.priority.levels", "2"),
            set("rapidmq.priority.rules", "1: size >= 0"),
        ],
    }];
    let validate_only = false;
    trio.send(
        0,
        ConfigCommand::Alter {
            changes,
            validate_only,
        },
    );
    trio.pass(500);
    trio.produce_for_queue(2);
    trio.set_standing(0, Standing::Fenced);
    assert_eq!(trio.take(2, "a"), [(4, 5, 1)]);
    let listed = trio.queue(2, QueueCommand::Describe(key()));
    assert!(
        matches!(listed, QueueReply::Described(Ok(Some(view))) if view.ready_by_level == [4, 0])
    );
}

#[test]
fn an_acceptance_that_the_followers_lack_is_not_confirmed() {
    let mut trio = trio();
    trio.take(0, "a");
    trio.nodes[0].is_cut = true;
    let ticket = trio.send(0, settle("a", (0, 3), Verdict::Accept));
    assert!(trio.reply(ticket).is_none());
    trio.set_standing(0, Standing::Fenced);
    assert!(matches!(
        trio.await_reply(ticket).error(),
        Some(QueueError::Unconfirmed(_))
    ));
    assert_eq!(trio.take(1, "b"), [(0, 3, 1)]);
}

#[test]
fn a_client_reaches_another_broker_only_as_an_operator() {
    let mut trio = trio();
    let ticket = trio.send(1, QueueCommand::Describe(key()));
    assert!(
        matches!(trio.await_reply(ticket), QueueReply::Described(Ok(Some(view))) if view.lag == 4)
    );
    let ticket = trio.send(1, QueueCommand::Acquire(acquire("a", 1)));
    assert_eq!(
        trio.await_reply(ticket).error().map(QueueError::class),
        Some(Class::Refresh)
    );
}

#[test]
fn a_guest_waits_for_work_at_another_broker_and_may_cancel() {
    let mut trio = trio();
    trio.take(1, "a");
    let until = trio.now.instant.after(Duration::from_secs(25));
    let [woken, cancelled] = [(); 2].map(|()| {
        trio.send_as(
            1,
            GUEST,
            QueueCommand::AwaitWork {
                queue: key(),
                until,
            },
        )
    });
    trio.pass(8_000);
    trio.send_as(
        1,
        GUEST,
        QueueCommand::CancelWait {
            queue: key(),
            ticket: cancelled,
        },
    );
    assert_eq!(
        trio.reply(cancelled).map(of_queue),
        Some(QueueReply::Woken(Ok(false)))
    );
    trio.produce_for_queue(1);
    assert_eq!(
        trio.reply(woken).map(of_queue),
        Some(QueueReply::Woken(Ok(true)))
    );
}

#[test]
fn a_new_leader_writes_waiting_dead_letters_to_another_broker_without_a_worker() {
    let mut trio = trio();
    let changes = vec![ConfigChange {
        resource: ConfigResource::Group("g".to_owned()),
        is_replacement: false,
        changes: GROUP
            .map(|(key, value)| (key.to_owned(), ConfigOp::Set, Some(value.to_owned())))
            .into(),
    }];
    trio.send(
        0,
        ConfigCommand::Alter {
            changes,
            validate_only: false,
        },
    );
    trio.run();
    trio.take(0, "a");
    trio.queue(0, settle("a", (0, 3), REJECT));
    trio.set_standing(0, Standing::Fenced);
    let topic = TopicId::from_bytes([77; 16]);
    trio.commit(&MetadataCommand::CreateTopics(vec![TopicSpec {
        name: "dlq.t".to_owned(),
        id: topic,
        is_internal: false,
        assignment: vec![vec![id(2), id(1)]],
        configs: vec![(CONSENT.0.to_owned(), CONSENT.1.to_owned())],
    }]));
    trio.pass(8_000);
    let replica = trio.nodes[2].shard.replica(TopicPartition {
        topic,
        partition: P0,
    });
    assert_eq!(replica.unwrap().high_watermark.get(), 4);
}

#[test]
fn a_member_leaves_without_a_lease() {
    let mut trio = trio();
    trio.take(0, "a");
    trio.nodes[0].is_cut = true;
    trio.has_quorum = false;
    trio.notify(0, Notice::Lease(Instant::ZERO));
    trio.pass(2_100);
    let ticket = trio.send(0, QueueCommand::Acquire(acquire("b", 1)));
    assert!(trio.await_reply(ticket).error().is_some());
    let (queue, member) = (key(), "a".into());
    let ticket = trio.send(0, QueueCommand::Leave { queue, member });
    assert_eq!(trio.await_reply(ticket), QueueReply::Left(Ok(())));
}

#[test]
fn a_new_start_whose_outcome_is_unknown_is_not_repeated() {
    let mut trio = trio();
    trio.nodes[0].disk.hold = Hold::Writes;
    let (queue, start) = (key(), Offset::new(1));
    let reply = trio.queue(1, QueueCommand::SetStart { queue, start });
    assert!(
        matches!(reply.error(), Some(QueueError::Unconfirmed(_))),
        "{reply:?}"
    );
}

#[test]
fn an_added_partition_inherits_the_queues_of_other_brokers_and_waits_for_partition_0() {
    let on = |group: &str, partition| QueueKey {
        group: group.into(),
        partition: model::ids::PartitionId::new(partition),
        ..key()
    };
    let mut trio = Trio::with(&[&[0], &[1]], &[]);
    trio.pass(500);
    for (group, partition) in [("first", 0), ("second", 1)] {
        let (queue, start) = (on(group, partition), Offset::ZERO);
        let reply = trio.queue(2, QueueCommand::SetStart { queue, start });
        assert_eq!(reply.error(), None);
    }
    trio.nodes[0].is_cut = true;
    let added = vec![("t".to_owned(), vec![vec![id(2)]], 2)];
    trio.commit(&MetadataCommand::CreatePartitions(added));
    let mut records = append("t", batch(trio.now.wall.as_millis(), 3));
    records.partition = on("", 2).partition;
    trio.send(2, PartitionCommand::Append(records));
    let take = |trio: &mut Trio, group| {
        let queue = on(group, 2);
        let ticket = trio.send(
            2,
            QueueCommand::Acquire(Acquire {
                queue,
                ..acquire("a", 9)
            }),
        );
        match trio.await_reply(ticket) {
            QueueReply::Acquired(result) => result.map(|acquired| ranges(&acquired)),
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(take(&mut trio, "first"), Err(QueueError::Loading));
    trio.nodes[0].is_cut = false;
    trio.pass(7_000);
    let taken = ["first", "second", "new"].map(|group| take(&mut trio, group).unwrap());
    assert_eq!(taken, [vec![(0, 2, 1)], vec![(0, 2, 1)], vec![]]);
}
