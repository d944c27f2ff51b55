//! Groups, transactions and guests when leaders change.
//!
//! Owns: one test for each hazard of a failover.
//! Never: tests replication itself.
//! Invariants: node 0 leads the topic first, node 1 coordinates first, and node 2 succeeds both.
//! Source: docs/design/failover.md#transactions.

use std::sync::Arc;

use api::error::{AppendError, GroupError, TransactionError};
use api::group::CommittedQuery;
use api::partition::{Append, EndTransaction, Fetch, Isolation};
use api::transaction::{
    Add, Begin, End, Enrolment, Identity, Membership, TransactionState, Wanted,
};
use api::{
    Caller, Command, CoordinatorCommand, CoordinatorReply, GroupCommand, GroupReply,
    PartitionCommand, PartitionReply, Reply, Ticket, TransactionCommand, TransactionReply,
};
use broker::Input;
use broker::metadata::{MetadataCommand, OFFSETS_TOPIC, Standing, TRANSACTIONS_TOPIC, TopicSpec};
use broker::peer::PeerInput;
use broker::ports::Notice;
use model::batch::{BatchBuilder, BatchProducer, NewRecord, Outcome};
use model::ids::{BatchSequence, ShardId, TopicId};
use model::time::Instant;

use crate::ask::{P0, append, batch, fetch, named};
use crate::disk::Hold;
use crate::groups::{commit, join};
use crate::transactions::left;
use crate::trio::{Trio, WALL_MS, id};

const ID: &str = "payments";
const GUEST: Caller = Caller::guest(ShardId::new(0), 1);

fn cluster(topic: &[usize], coordinators: &[usize]) -> Trio {
    let mut trio = Trio::with(&[topic], &[]);
    let spec = |name: &str, byte| TopicSpec {
        name: name.to_owned(),
        id: TopicId::from_bytes([byte; 16]),
        is_internal: true,
        assignment: vec![coordinators.iter().copied().map(id).collect()],
        configs: Vec::new(),
    };
    trio.commit(&MetadataCommand::CreateTopics(vec![
        spec(OFFSETS_TOPIC, 1),
        spec(TRANSACTIONS_TOPIC, 2),
    ]));
    trio
}

fn replicated() -> Trio {
    cluster(&[0, 2, 1], &[1, 2, 0])
}

fn ask(trio: &mut Trio, node: usize, command: impl Into<Command>) -> Reply {
    let ticket = trio.send(node, command);
    trio.reply(ticket).unwrap()
}

fn depose(trio: &mut Trio, node: usize) {
    trio.nodes[node].is_cut = true;
    trio.set_standing(node, Standing::Fenced);
}

fn committed(trio: &mut Trio, ticket: Ticket) -> Option<Result<(), GroupError>> {
    match trio.reply(ticket)? {
        Reply::Group(GroupReply::OffsetsCommitted(each)) => Some(each[0].2),
        other => panic!("{other:?}"),
    }
}

fn offset(trio: &mut Trio, node: usize) -> Result<Option<i64>, GroupError> {
    let query = CommittedQuery {
        group: "g".into(),
        partitions: None,
        requires_stable: true,
        member: None,
    };
    match ask(trio, node, GroupCommand::FetchCommitted(query)) {
        Reply::Group(GroupReply::CommittedOffsets(all)) => Ok(all?
            .pop()
            .map(|one| one.2.unwrap().position.unwrap().offset)),
        other => panic!("{other:?}"),
    }
}

fn appended(trio: &mut Trio, ticket: Ticket) -> Option<Result<u64, AppendError>> {
    let PartitionReply::Appended(result) = trio.answer(ticket)? else {
        panic!("no append")
    };
    Some(result.map(|one| one.base_offset.get()))
}

/// A producer with an open transaction that has the partition. Its epoch stays the same over transactions.
fn producer(trio: &mut Trio) -> Identity {
    let begin = Begin {
        id: ID.into(),
        timeout_ms: 60_000,
        known: None,
    };
    let Reply::Transaction(TransactionReply::Identity(Ok(producer))) =
        ask(trio, 1, TransactionCommand::Begin(begin))
    else {
        panic!("no identity")
    };
    add(trio, 1, producer);
    producer
}

fn add(trio: &mut Trio, node: usize, producer: Identity) {
    let add = Add {
        id: ID.into(),
        producer,
        partitions: vec![("t".into(), P0)],
    };
    let reply = ask(trio, node, TransactionCommand::Add(add));
    assert!(
        matches!(reply, Reply::Transaction(TransactionReply::Done(Ok(())))),
        "{reply:?}"
    );
}

fn end(trio: &mut Trio, node: usize, producer: Identity, wanted: Wanted) {
    let end = End {
        id: ID.into(),
        producer,
        wanted,
        enrolment: Enrolment::Explicit,
    };
    let reply = ask(trio, node, TransactionCommand::End(end));
    assert!(
        matches!(reply, Reply::Transaction(TransactionReply::Identity(Ok(_)))),
        "{reply:?}"
    );
}

fn state(trio: &mut Trio, node: usize) -> TransactionState {
    match ask(trio, node, TransactionCommand::Describe { id: ID.into() }) {
        Reply::Transaction(TransactionReply::Described(Ok(view))) => view.listing.state,
        other => panic!("{other:?}"),
    }
}

fn record(Identity { id, epoch }: Identity, sequence: u32) -> PartitionCommand {
    let base_sequence = Some(BatchSequence::new(sequence));
    let mut builder = BatchBuilder::new(WALL_MS)
        .producer(BatchProducer {
            id,
            epoch,
            base_sequence,
        })
        .transactional();
    builder.push(&NewRecord::value(WALL_MS, b"v")).unwrap();
    let transaction = Some(Arc::new(Membership {
        id: ID.into(),
        enrolment: Enrolment::Explicit,
    }));
    PartitionCommand::Append(Append {
        transaction,
        ..append("t", builder.build())
    })
}

fn write(trio: &mut Trio, producer: Identity, sequence: u32) -> Result<u64, AppendError> {
    let ticket = trio.send(0, record(producer, sequence));
    appended(trio, ticket).unwrap()
}

fn read(trio: &mut Trio, node: usize) -> Vec<u64> {
    match ask(
        trio,
        node,
        PartitionCommand::Fetch(Fetch {
            isolation: Isolation::ReadCommitted,
            ..fetch("t", 0)
        }),
    ) {
        Reply::Partition(PartitionReply::Fetched(Ok(fetched))) => left(&fetched),
        other => panic!("{other:?}"),
    }
}

fn marker(producer: Identity) -> PartitionCommand {
    PartitionCommand::EndTransaction(EndTransaction {
        topic: named("t"),
        partition: P0,
        producer,
        outcome: Outcome::Committed,
        coordinator_epoch: 0,
    })
}

#[test]
fn a_deposed_coordinator_never_confirms_a_commit_that_is_cut_off() {
    let mut trio = replicated();
    trio.nodes[1].is_cut = true;
    let (lost, joining) = (trio.send(1, commit("g", 5)), trio.send(1, join("")));
    assert_eq!(committed(&mut trio, lost), None);
    depose(&mut trio, 1);
    assert_eq!(
        committed(&mut trio, lost),
        Some(Err(GroupError::NotCoordinator))
    );
    assert!(matches!(
        trio.reply(joining),
        Some(Reply::Group(GroupReply::Joined(Err(_))))
    ));
    assert_eq!(offset(&mut trio, 1), Err(GroupError::NotCoordinator));
    assert_eq!(offset(&mut trio, 2), Ok(None));
    let found = ask(&mut trio, 0, CoordinatorCommand::Find { group: "g".into() });
    assert!(
        matches!(found, Reply::Coordinator(CoordinatorReply::Found(Ok(broker))) if broker.id == id(2))
    );
}

#[test]
fn a_new_coordinator_serves_only_when_its_whole_log_is_committed() {
    let mut trio = replicated();
    trio.nodes[0].disk.hold = Hold::Writes;
    let ticket = trio.send(1, commit("g", 5));
    trio.run();
    // The successor has the commit, but does not hear that it was acknowledged.
    trio.muted = Some([2, 1]);
    trio.release(0);
    assert_eq!(committed(&mut trio, ticket), Some(Ok(())));
    trio.nodes[0].is_behind = true;
    depose(&mut trio, 1);
    assert_eq!(offset(&mut trio, 2), Err(GroupError::Loading));
    trio.nodes[0].is_behind = false;
    trio.pass(200);
    assert_eq!(offset(&mut trio, 2), Ok(Some(5)));
}

#[test]
fn a_coordinator_without_a_lease_serves_no_offsets() {
    let mut trio = replicated();
    assert_eq!(offset(&mut trio, 1), Ok(None));
    trio.nodes[1].is_cut = true;
    trio.notify(1, Notice::Lease(Instant::ZERO));
    trio.pass(2_100);
    assert_eq!(offset(&mut trio, 1), Err(GroupError::NotAvailable));
}

#[test]
fn a_coordinator_deposed_within_its_lease_fences_no_producer_and_gives_no_offsets() {
    let mut trio = replicated();
    let mut producer = producer(&mut trio);
    producer.epoch = model::ids::ProducerEpoch::new(producer.epoch.get() + 1);
    let add = || {
        TransactionCommand::Add(Add {
            id: ID.into(),
            producer,
            partitions: vec![("t".into(), P0)],
        })
    };
    let refusal = |reply| match reply {
        Some(Reply::Transaction(TransactionReply::Done(result))) => result.err(),
        other => panic!("{other:?}"),
    };
    trio.pass(100);
    assert_eq!(
        refusal(Some(ask(&mut trio, 1, add()))),
        Some(TransactionError::Fenced)
    );

    trio.nodes[1].is_behind = true;
    depose(&mut trio, 1);
    trio.pass(100);
    let query = CommittedQuery {
        group: "g".into(),
        partitions: None,
        requires_stable: false,
        member: None,
    };
    let tickets = [
        trio.send(1, add()),
        trio.send(1, GroupCommand::FetchCommitted(query)),
    ];
    assert!(tickets.iter().all(|ticket| trio.reply(*ticket).is_none()));
    trio.pass(4_200);
    assert_eq!(
        refusal(trio.reply(tickets[0])),
        Some(TransactionError::NotAvailable)
    );
    assert!(matches!(
        trio.reply(tickets[1]),
        Some(Reply::Group(GroupReply::CommittedOffsets(Err(
            GroupError::NotAvailable
        ))))
    ));
}

#[test]
fn a_marker_follows_the_leader_of_its_partition() {
    let mut trio = cluster(&[0, 2, 1], &[1]);
    let producer = producer(&mut trio);
    write(&mut trio, producer, 0).unwrap();
    trio.nodes[0].is_cut = true;
    end(&mut trio, 1, producer, Wanted::Commit);
    depose(&mut trio, 0);
    trio.pass(5_200);
    assert_eq!(read(&mut trio, 2), [0]);
    assert_eq!(state(&mut trio, 1), TransactionState::CompleteCommit);
}

#[test]
fn a_deposed_leader_that_lacks_the_transaction_does_not_complete_it() {
    let mut trio = cluster(&[0, 2], &[1]);
    let producer = producer(&mut trio);
    (trio.nodes[0].is_behind, trio.nodes[1].is_behind) = (true, true);
    trio.set_standing(0, Standing::Fenced);
    end(&mut trio, 1, producer, Wanted::Commit);
    trio.pass(1_000);
    assert_eq!(state(&mut trio, 1), TransactionState::PrepareCommit);
}

#[test]
fn a_repeated_errand_does_not_end_the_next_transaction() {
    let mut trio = cluster(&[0], &[1]);
    let producer = producer(&mut trio);
    write(&mut trio, producer, 0).unwrap();
    trio.sent.clear();
    end(&mut trio, 1, producer, Wanted::Commit);
    let frames = std::mem::take(&mut trio.sent);
    add(&mut trio, 1, producer);
    assert_eq!(write(&mut trio, producer, 1), Ok(2));
    for (to, link, frame) in frames {
        trio.feed(to, Input::Peer(PeerInput::Frame { link, frame }));
    }
    trio.run();
    assert_eq!(read(&mut trio, 0), [0]);
}

#[test]
fn a_new_coordinator_completes_a_transaction_and_fences_the_old_one() {
    let mut trio = cluster(&[0], &[1, 2, 0]);
    let producer = producer(&mut trio);
    write(&mut trio, producer, 0).unwrap();
    trio.muted = Some([1, 0]);
    end(&mut trio, 1, producer, Wanted::Commit);
    assert_eq!(state(&mut trio, 1), TransactionState::PrepareCommit);
    depose(&mut trio, 1);
    trio.pass(200);
    add(&mut trio, 2, producer);
    write(&mut trio, producer, 1).unwrap();
    let late = ask(&mut trio, 0, marker(producer));
    assert!(matches!(
        late,
        Reply::Partition(PartitionReply::TransactionEnded(Err(
            AppendError::CoordinatorFenced
        )))
    ));
    assert_eq!(read(&mut trio, 0), [0]);
}

#[test]
fn a_confirmation_that_a_marker_overtook_opens_no_transaction() {
    let mut trio = cluster(&[0], &[1]);
    let producer = producer(&mut trio);
    trio.muted = Some([0, 1]);
    let late = trio.send(0, record(producer, 0));
    assert_eq!(appended(&mut trio, late), None);
    end(&mut trio, 1, producer, Wanted::Abort);
    trio.muted = None;
    assert_eq!(
        appended(&mut trio, late),
        Some(Err(TransactionError::NotMember.into()))
    );
}

#[test]
fn a_repeated_marker_is_not_answered_before_the_first() {
    let mut trio = cluster(&[0], &[1]);
    let producer = producer(&mut trio);
    write(&mut trio, producer, 0).unwrap();
    trio.nodes[0].disk.hold = Hold::Writes;
    let tickets = [0; 2].map(|node| trio.send(node, marker(producer)));
    assert!(tickets.iter().all(|ticket| trio.reply(*ticket).is_none()));
    trio.release(0);
    assert!(tickets.iter().all(|ticket| trio.reply(*ticket).is_some()));
}

#[test]
fn a_second_batch_does_not_overtake_one_that_found_no_coordinator() {
    let mut trio = cluster(&[0], &[1]);
    let producer = producer(&mut trio);
    trio.nodes[1].is_cut = true;
    assert_eq!(
        write(&mut trio, producer, 0),
        Err(TransactionError::NotAvailable.into())
    );
    trio.nodes[1].is_cut = false;
    trio.pass(2_000);
    assert_eq!(
        write(&mut trio, producer, 1),
        Err(AppendError::OutOfOrder {
            expected: 0,
            got: 1
        })
    );
    assert_eq!(write(&mut trio, producer, 0), Ok(0));
}

#[test]
fn a_guests_append_is_repeated_only_if_it_reached_no_log() {
    let mut trio = replicated();
    let one = || PartitionCommand::Append(append("t", batch(WALL_MS, 1)));
    trio.muted = Some([1, 0]);
    let unknown = trio.send_as(1, GUEST, one());
    trio.pass(5_100);
    assert_eq!(
        appended(&mut trio, unknown),
        Some(Err(AppendError::TimedOut))
    );
    trio.muted = None;
    trio.pass(2_000);
    trio.nodes[1].is_behind = true;
    trio.set_standing(0, Standing::Fenced);
    let declined = trio.send_as(1, GUEST, one());
    assert_eq!(appended(&mut trio, declined), None);
    trio.nodes[1].is_behind = false;
    trio.pass(300);
    assert_eq!(appended(&mut trio, declined), Some(Ok(1)));
}

#[test]
fn guests_wait_for_records_on_any_broker_until_they_cancel() {
    let mut trio = replicated();
    let wait_until = Some(trio.now.instant.after(std::time::Duration::from_secs(30)));
    for node in [0, 1] {
        let tickets = [node; 20].map(|node| {
            trio.send_as(
                node,
                GUEST,
                PartitionCommand::Fetch(Fetch {
                    wait_until,
                    ..fetch("t", 0)
                }),
            )
        });
        trio.pass(6_000);
        for ticket in tickets {
            assert!(trio.reply(ticket).is_none());
            trio.send_as(
                node,
                GUEST,
                PartitionCommand::CancelFetch {
                    topic: named("t"),
                    partition: P0,
                    ticket,
                },
            );
            assert!(matches!(
                trio.answer(ticket),
                Some(PartitionReply::Fetched(Ok(_)))
            ));
        }
    }
}
