//! Tests of transactions through a whole shard: coordinator, partitions, markers, offsets of groups.
//!
//! Owns: what readers of committed records see, and when.
//! Never: repeats the coordinator's tables.
//! Invariants: none.
//! Source: docs/design/kafka.md#producer-state, docs/design/kafka.md#transactions; KIP-98, KIP-890.

use std::sync::Arc;
use std::time::Duration;

use api::error::{AppendError, GroupError, TransactionError};
use api::group::{Commit, CommittedQuery, MemberKey};
use api::partition::{Append, Fetch, Fetched, Isolation, OffsetQuery, Uncommitted};
use api::transaction::{Begin, End, Enrolment, Identity, Membership, Wanted};
use api::{
    Command, CoordinatorCommand, CoordinatorReply, GroupCommand, GroupReply, Origin,
    PartitionCommand, PartitionReply, Reply, SurveyCommand, SurveyReply, TransactionCommand,
    TransactionReply,
};
use model::batch::{BatchBuilder, BatchProducer, Batches, NewRecord};
use model::ids::{BatchSequence, ShardId};

use crate::ask::{append, fetch, named};
use crate::disk::Hold;
use crate::groups::{at, stable};
use crate::rig::Rig;

pub(crate) const ID: &str = "payments";
const GROUP: &str = "g";

/// A broker with a topic `t`, on which a client looked for the coordinator of a transaction.
pub(crate) fn rig() -> Rig {
    let mut rig = Rig::new();
    rig.create("t", &[]);
    rig.create_offsets_topic();
    let found = rig.ask(Command::Coordinator(CoordinatorCommand::FindTransaction {
        id: ID.to_owned(),
    }));
    assert!(matches!(
        found,
        Reply::Coordinator(CoordinatorReply::Found(Ok(_)))
    ));
    rig
}

fn identity(reply: Reply) -> Result<Identity, TransactionError> {
    let Reply::Transaction(TransactionReply::Identity(result)) = reply else {
        panic!("{reply:?}")
    };
    result
}

pub(crate) fn begin(rig: &mut Rig) -> Identity {
    let begin = Begin {
        id: ID.to_owned(),
        timeout_ms: 60_000,
        known: None,
    };
    identity(rig.ask(TransactionCommand::Begin(begin).into())).unwrap()
}

pub(crate) fn end(
    rig: &mut Rig,
    producer: Identity,
    wanted: Wanted,
) -> Result<Identity, TransactionError> {
    let end = End {
        id: ID.to_owned(),
        producer,
        wanted,
        enrolment: Enrolment::Implicit,
    };
    identity(rig.ask(TransactionCommand::End(end).into()))
}

pub(crate) fn membership() -> Membership {
    Membership {
        id: ID.to_owned(),
        enrolment: Enrolment::Implicit,
    }
}

fn send(rig: &mut Rig, producer: Identity, sequence: u32) -> Origin {
    let time = rig.now.wall.as_millis();
    let writer = BatchProducer {
        id: producer.id,
        epoch: producer.epoch,
        base_sequence: Some(BatchSequence::new(sequence)),
    };
    let mut builder = BatchBuilder::new(time).producer(writer).transactional();
    builder.push(&NewRecord::value(time, b"v")).unwrap();
    let append = Append {
        transaction: Some(Arc::new(membership())),
        ..append("t", builder.build())
    };
    rig.send(Command::Partition(PartitionCommand::Append(append)))
}

fn write(rig: &mut Rig, producer: Identity, sequence: u32) -> Result<u64, AppendError> {
    let origin = send(rig, producer, sequence);
    let appended = rig.appended(origin).expect("answered");
    appended.map(|appended| appended.base_offset.get())
}

fn committed(offset: u64) -> Fetch {
    Fetch {
        isolation: Isolation::ReadCommitted,
        ..fetch("t", offset)
    }
}

/// Offsets that a reader of committed records is left with.
pub(crate) fn left(fetched: &Fetched) -> Vec<u64> {
    let mut uncommitted = Uncommitted::of(fetched);
    let batches = fetched.records.iter().flat_map(|chunk| Batches::new(chunk));
    let infos = batches.map(|batch| batch.unwrap().0);
    let left = infos.filter(|info| !uncommitted.has(info));
    left.map(|info| info.base_offset.get()).collect()
}

fn read(rig: &mut Rig) -> Vec<u64> {
    left(&rig.fetch(committed(0)).unwrap())
}

fn commit_offset(rig: &mut Rig, producer: Identity, offset: u64) -> Result<(), GroupError> {
    let command = GroupCommand::Commit(Commit {
        key: MemberKey {
            group: GROUP.to_owned(),
            generation: None,
            member: String::new(),
            instance: None,
        },
        offsets: vec![at("t", offset)],
        transaction: Some((membership(), producer)),
    });
    let reply = rig.ask(command.into());
    let Reply::Group(GroupReply::OffsetsCommitted(mut results)) = reply else {
        panic!("{reply:?}")
    };
    results.remove(0).2
}

/// The kind of consumer that fetches an offset.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reader {
    Careless,
    /// Wants no offset that a transaction may still replace.
    Careful,
}
use Reader::{Careful, Careless};

fn offset(rig: &mut Rig, reader: Reader) -> Result<Option<i64>, GroupError> {
    let query = CommittedQuery {
        group: GROUP.to_owned(),
        partitions: Some(vec![(named("t"), crate::ask::P0)]),
        requires_stable: reader == Careful,
        member: None,
    };
    let reply = rig.ask(GroupCommand::FetchCommitted(query).into());
    let Reply::Group(GroupReply::CommittedOffsets(Ok(mut found))) = reply else {
        panic!("{reply:?}")
    };
    let found = found.remove(0).2?;
    Ok(found.position.map(|position| position.offset))
}

#[test]
fn readers_of_committed_records_wait_for_the_end_and_skip_what_was_aborted() {
    let mut rig = rig();
    let first = begin(&mut rig);
    assert_eq!(write(&mut rig, first, 0), Ok(0));
    assert_eq!(rig.fill("t", 1), 1);
    // Records after an open transaction stay hidden, from any producer.
    assert_eq!(read(&mut rig), [0; 0]);
    assert_eq!(rig.read("t", 0).len(), 2);
    let until = rig.deadline(60_000);
    let waiting = rig.send_fetch(committed(0), until);
    assert!(rig.fetched(waiting).is_none());
    let second = end(&mut rig, first, Wanted::Commit).unwrap();
    let fetched = rig.fetched(waiting).expect("woken by the marker").unwrap();
    assert_eq!(left(&fetched), [0, 1]);

    assert_eq!(write(&mut rig, second, 0), Ok(3));
    assert_eq!(rig.fill("t", 1), 4);
    let third = end(&mut rig, second, Wanted::Abort).unwrap();
    assert_eq!(write(&mut rig, third, 0), Ok(6));
    end(&mut rig, third, Wanted::Commit).unwrap();
    assert_eq!(read(&mut rig), [0, 1, 4, 6]);
    // In the middle of an aborted transaction too.
    let fetched = rig.fetch(committed(3)).unwrap();
    assert_eq!(fetched.aborted.len(), 1);
    rig.restart();
    assert_eq!(read(&mut rig), [0, 1, 4, 6]);
}

#[test]
fn nothing_is_committed_before_it_is_durable() {
    let mut rig = rig();
    let me = begin(&mut rig);
    write(&mut rig, me, 0).unwrap();
    rig.disk.hold = Hold::Writes;
    let end = End {
        id: ID.to_owned(),
        producer: me,
        wanted: Wanted::Commit,
        enrolment: Enrolment::Implicit,
    };
    let ended = rig.send(TransactionCommand::End(end).into());
    assert!(rig.answer(ended).is_none());
    assert_eq!(read(&mut rig), [0; 0]);
    rig.disk.hold = Hold::Nothing;
    rig.release();
    assert!(rig.answer(ended).is_some());
    assert_eq!(read(&mut rig), [0]);
}

#[test]
fn an_open_transaction_outlives_a_crash_and_its_timeout_does_too() {
    let mut rig = rig();
    let me = begin(&mut rig);
    write(&mut rig, me, 0).unwrap();
    rig.restart();
    assert_eq!(read(&mut rig), [0; 0]);
    assert_eq!(write(&mut rig, me, 1), Ok(1));
    rig.pass(Duration::from_secs(61));
    rig.fill("t", 1);
    assert_eq!(read(&mut rig), [3]);
    assert_eq!(write(&mut rig, me, 2), Err(AppendError::ProducerFenced));
}

#[test]
fn a_record_that_comes_after_the_end_of_its_transaction_is_refused() {
    let mut rig = rig();
    let me = begin(&mut rig);
    write(&mut rig, me, 0).unwrap();
    end(&mut rig, me, Wanted::Abort).unwrap();
    assert_eq!(write(&mut rig, me, 1), Err(AppendError::ProducerFenced));
    // If the partition does not know the producer, the coordinator decides.
    rig.create("other", &[]);
    let time = rig.now.wall.as_millis();
    let writer = BatchProducer {
        id: me.id,
        epoch: me.epoch,
        base_sequence: Some(BatchSequence::new(0)),
    };
    let mut builder = BatchBuilder::new(time).producer(writer).transactional();
    builder.push(&NewRecord::value(time, b"v")).unwrap();
    let late = Append {
        transaction: Some(Arc::new(membership())),
        ..append("other", builder.build())
    };
    let reply = rig.ask(Command::Partition(PartitionCommand::Append(late)));
    let Reply::Partition(PartitionReply::Appended(result)) = reply else {
        panic!("{reply:?}")
    };
    assert_eq!(result, Err(TransactionError::Fenced.into()));
}

#[test]
fn batches_of_one_producer_enter_in_the_order_in_which_they_came() {
    let mut rig = rig();
    let me = begin(&mut rig);
    rig.disk.hold = Hold::Writes;
    let sent: Vec<_> = (0..5)
        .map(|sequence| send(&mut rig, me, sequence))
        .collect();
    rig.disk.hold = Hold::Nothing;
    rig.release();
    for (sequence, origin) in (0..).zip(sent) {
        let appended = rig.appended(origin).expect("answered").unwrap();
        assert_eq!(appended.base_offset.get(), sequence);
    }
}

#[test]
fn offsets_count_when_their_transaction_is_committed() {
    for crashes in [false, true] {
        let mut rig = rig();
        let first = begin(&mut rig);
        assert_eq!(commit_offset(&mut rig, first, 0), Ok(()));
        let second = end(&mut rig, first, Wanted::Commit).unwrap();
        assert_eq!(commit_offset(&mut rig, second, 5), Ok(()));
        if crashes {
            rig.restart();
        }
        assert_eq!(offset(&mut rig, Careless), Ok(Some(0)));
        assert_eq!(offset(&mut rig, Careful), Err(GroupError::Unstable));
        let third = end(&mut rig, second, Wanted::Abort).unwrap();
        assert_eq!(offset(&mut rig, Careful), Ok(Some(0)));
        assert_eq!(commit_offset(&mut rig, third, 7), Ok(()));
        end(&mut rig, third, Wanted::Commit).unwrap();
        if crashes {
            rig.restart();
        }
        assert_eq!(offset(&mut rig, Careful), Ok(Some(7)));
        let late = commit_offset(&mut rig, first, 9);
        assert_eq!(late, Err(GroupError::Transaction(TransactionError::Fenced)));
    }
}

#[test]
fn a_producer_may_commit_for_a_group_with_members_without_saying_who_reads() {
    let mut rig = rig();
    stable(&mut rig);
    let me = begin(&mut rig);
    assert_eq!(commit_offset(&mut rig, me, 3), Ok(()));
    end(&mut rig, me, Wanted::Commit).unwrap();
    assert_eq!(offset(&mut rig, Careful), Ok(Some(3)));
}

#[test]
fn what_is_deleted_in_the_middle_of_a_transaction_does_not_come_back_with_its_end() {
    let of_group = |command: GroupCommand| Command::from(command);
    let deletions = [
        of_group(GroupCommand::Delete {
            group: GROUP.to_owned(),
        }),
        of_group(GroupCommand::DeleteOffsets {
            group: GROUP.to_owned(),
            partitions: vec![(named("t"), crate::ask::P0)],
        }),
    ];
    for deletion in deletions {
        let mut rig = rig();
        let me = begin(&mut rig);
        assert_eq!(commit_offset(&mut rig, me, 3), Ok(()));
        rig.ask(deletion);
        end(&mut rig, me, Wanted::Commit).unwrap();
        assert_eq!(offset(&mut rig, Careful), Ok(None));
        rig.restart();
        assert_eq!(offset(&mut rig, Careful), Ok(None));
    }
}

#[test]
fn a_transaction_is_over_only_when_its_markers_are_on_the_device() {
    let mut rig = rig();
    rig.alter("t", "rapidmq.durability", "memory");
    let me = begin(&mut rig);
    write(&mut rig, me, 0).unwrap();
    rig.pass(Duration::from_millis(100));
    // Readers see the marker, the device does not have it.
    end(&mut rig, me, Wanted::Commit).unwrap();
    rig.restart();
    rig.pass(Duration::from_millis(100));
    rig.fill("t", 1);
    assert_eq!(read(&mut rig).len(), 2, "the last stable offset moves on");
}

#[test]
fn retention_keeps_the_records_of_an_open_transaction() {
    let mut rig = rig();
    rig.alter("t", "retention.ms", "1000");
    rig.alter("t", "segment.ms", "1000");
    let me = begin(&mut rig);
    write(&mut rig, me, 0).unwrap();
    rig.pass(Duration::from_secs(30));
    let earliest = rig.list("t", OffsetQuery::Earliest).unwrap();
    assert_eq!(earliest.offset.map(|at| at.get()), Some(0));
}

/// Holds markers back for so long, or releases them; tells whether no transaction is half marked.
fn hold_markers(rig: &mut Rig, millis: Option<u64>) -> bool {
    let hold = SurveyCommand::Hold {
        shard: ShardId::new(0),
        markers_until: millis.map(|millis| rig.deadline(millis)),
        compaction_until: None,
    };
    matches!(
        rig.ask(hold.into()),
        Reply::Survey(SurveyReply::Held { is_settled: true })
    )
}

fn rig_with_a_held_commit() -> Rig {
    let mut rig = rig();
    let producer = begin(&mut rig);
    write(&mut rig, producer, 0).unwrap();
    assert!(hold_markers(&mut rig, Some(5_000)));
    end(&mut rig, producer, Wanted::Commit).unwrap();
    assert!(hold_markers(&mut rig, Some(5_000)));
    assert_eq!(read(&mut rig), [0; 0]);
    rig
}

#[test]
fn a_commit_that_a_backup_holds_goes_on_after_the_release_the_deadline_or_a_crash() {
    let endings: [fn(&mut Rig); 3] = [
        |rig| {
            hold_markers(rig, None);
        },
        |rig| rig.pass(Duration::from_secs(6)),
        Rig::restart,
    ];
    for ending in endings {
        let mut rig = rig_with_a_held_commit();
        ending(&mut rig);
        assert_eq!(read(&mut rig), [0]);
    }
}

#[test]
fn a_backup_waits_for_markers_that_are_on_their_way() {
    let mut rig = rig_with_a_held_commit();
    rig.disk.hold = Hold::Writes;
    hold_markers(&mut rig, None);
    assert!(!hold_markers(&mut rig, Some(5_000)));
    rig.disk.hold = Hold::Nothing;
    rig.release();
    assert!(hold_markers(&mut rig, Some(5_000)));
    assert_eq!(read(&mut rig), [0]);
}

#[test]
fn a_queue_of_committed_records_waits_for_open_transactions_and_passes_aborted_ones() {
    let mut rig = rig();
    rig.configure("share.auto.offset.reset", "earliest");
    rig.configure("share.isolation.level", "read_committed");
    let producer = begin(&mut rig);
    write(&mut rig, producer, 0).unwrap();
    rig.fill("t", 1);
    assert_eq!(rig.take("a", 9), []);
    let producer = end(&mut rig, producer, Wanted::Abort).unwrap();
    write(&mut rig, producer, 0).unwrap();
    end(&mut rig, producer, Wanted::Commit).unwrap();
    assert_eq!(rig.take("a", 9), [(1, 1, 1), (3, 3, 1)]);
}

#[test]
fn an_urgent_record_waits_for_its_transaction_and_an_aborted_one_is_passed() {
    let mut rig = rig();
    rig.alter("t", "rapidmq.priority.levels", "2");
    rig.alter("t", "rapidmq.priority.rules", "1: offset != 1");
    rig.configure("share.auto.offset.reset", "earliest");
    rig.configure("share.isolation.level", "read_committed");
    let producer = begin(&mut rig);
    write(&mut rig, producer, 0).unwrap();
    rig.fill("t", 1);
    assert_eq!(rig.take("a", 9), []);
    let producer = end(&mut rig, producer, Wanted::Abort).unwrap();
    write(&mut rig, producer, 0).unwrap();
    end(&mut rig, producer, Wanted::Commit).unwrap();
    assert_eq!(
        [rig.take("a", 9), rig.take("a", 9)],
        [[(3, 3, 1)], [(1, 1, 1)]]
    );
    assert_eq!(rig.take("a", 9), []);
}

#[test]
fn a_delayed_record_is_published_only_if_its_transaction_commits() {
    let mut rig = rig();
    rig.alter("t", crate::delays::ON.0, "true");
    let mut producer = begin(&mut rig);
    for (key, wanted) in [("aborted", Wanted::Abort), ("kept", Wanted::Commit)] {
        let writer = BatchProducer {
            id: producer.id,
            epoch: producer.epoch,
            base_sequence: Some(BatchSequence::new(0)),
        };
        let builder = BatchBuilder::new(0).producer(writer).transactional();
        let batch = crate::delays::with_headers(builder, &[(key, "rmq-delay=1s")]);
        let append = Append {
            transaction: Some(Arc::new(membership())),
            ..append("t", batch)
        };
        rig.send(PartitionCommand::Append(append).into());
        rig.pass(Duration::from_secs(2));
        assert_eq!(rig.consume(), [""; 0]);
        producer = end(&mut rig, producer, wanted).unwrap();
    }
    assert_eq!(rig.consume(), ["kept@4"]);
}
