//! Share sessions, with scripted queues.
//!
//! Owns: conversations of ShareFetch and ShareAcknowledge at both versions.
//! Never: part of the product.
//! Invariants: requests are written, and responses read, by the generated codec.
//! Source: docs/design/kafka.md#share-groups.

use api::error::PartitionError;
use api::metadata::{BrokerEndpoint, Leader};
use api::queue::{Acquire, Acquired, AcquiredRange, QueueError};
use api::{Command, QueueCommand, QueueReply, Ticket};
use kafka_wire::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic,
};
use kafka_wire::{
    ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse,
    share_acknowledge_request as ack,
};
use model::ids::BrokerId;
use model::offset::LeaderEpoch;

use super::*;
use crate::codec::{Uuid, build};
use crate::conversation::{Conversation, stored, text};

const TOPIC: [u8; 16] = [7; 16];

type Ranges<'a> = &'a [(i64, i64, &'a [i8])];

fn fetch(epoch: i32, partitions: &[(i32, Ranges<'_>)]) -> ShareFetchRequest {
    let partitions = partitions.iter().map(|(index, ranges)| {
        let batches = ranges.iter().map(|(first, last, kinds)| {
            build!(AcknowledgementBatch {
                first_offset: *first,
                last_offset: *last,
                acknowledge_types: kinds.to_vec(),
            })
        });
        build!(FetchPartition {
            partition_index: *index,
            acknowledgement_batches: batches.collect(),
        })
    });
    build!(ShareFetchRequest {
        group_id: Some(text("billing")),
        member_id: Some(text("m")),
        share_session_epoch: epoch,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 10_000,
        max_records: 5,
        topics: vec![build!(FetchTopic {
            topic_id: Uuid::from_bytes(TOPIC),
            partitions: partitions.collect(),
        })],
    })
}

fn acknowledge(epoch: i32, kind: i8) -> ShareAcknowledgeRequest {
    let batch = build!(ack::AcknowledgementBatch {
        last_offset: 2,
        acknowledge_types: vec![kind],
    });
    build!(ShareAcknowledgeRequest {
        group_id: Some(text("billing")),
        member_id: Some(text("m")),
        share_session_epoch: epoch,
        is_renew_ack: kind == 4,
        topics: vec![build!(ack::AcknowledgeTopic {
            topic_id: Uuid::from_bytes(TOPIC),
            partitions: vec![build!(ack::AcknowledgePartition {
                acknowledgement_batches: vec![batch]
            })],
        })],
    })
}

/// So many records, in a batch of three.
fn records(count: u64) -> QueueReply {
    let mut acquired = Acquired {
        lock_ms: 30_000,
        ..Acquired::default()
    };
    if count > 0 {
        acquired.records.push(stored(0, &[b"a", b"b", b"c"]));
        acquired.bytes = acquired.records[0].len();
        acquired.ranges.push(AcquiredRange {
            first: Offset::ZERO,
            last: Offset::new(count - 1),
            deliveries: 2,
        });
    }
    QueueReply::Acquired(Ok(acquired))
}

fn shown(command: &Command) -> String {
    let Command::Queue(command) = command else {
        panic!("{command:?}")
    };
    let verb = match command {
        QueueCommand::Acquire(Acquire { records_max, .. }) => format!("acquire {records_max}"),
        QueueCommand::Settle(settle) => {
            let ranges = settle.ranges.iter().map(|one| {
                let verdict = format!("{:?}", one.verdict);
                format!(" {}-{} {}", one.first, one.last, &verdict[..3])
            });
            format!("settle{}", ranges.collect::<String>())
        }
        QueueCommand::AwaitWork { .. } => "wait".to_owned(),
        QueueCommand::CancelWait { .. } => "cancel".to_owned(),
        QueueCommand::Disconnect(_) => "disconnect".to_owned(),
        other => panic!("{other:?}"),
    };
    format!("{}: {verb}", command.queue().unwrap().partition.get())
}

impl Conversation {
    /// The tickets of the new commands, which must be these.
    fn expect<const N: usize>(&mut self, wanted: [&str; N]) -> [Ticket; N] {
        let commands = self.commands();
        let all: Vec<_> = commands.iter().map(|(_, command)| shown(command)).collect();
        assert_eq!(all, wanted);
        std::array::from_fn(|at| commands[at].0)
    }

    /// Answers the only new command.
    fn serve(&mut self, wanted: &str, reply: QueueReply) {
        let [ticket] = self.expect([wanted]);
        self.tell(ticket, reply);
    }

    fn tell(&mut self, ticket: Ticket, reply: QueueReply) {
        self.reply(ticket, reply.into()).unwrap();
    }

    fn fetched(&mut self, correlation: i32) -> ShareFetchResponse {
        self.response::<ShareFetchRequest>(correlation, 2)
    }
}

/// A session whose partition 0 has given five records.
fn opened(partitions: &[(i32, Ranges<'_>)]) -> Conversation {
    let mut talk = Conversation::new();
    let correlation = talk.request(&fetch(0, partitions), 2);
    talk.serve("0: acquire 5", records(5));
    assert_eq!(talk.fetched(correlation).error_code, 0);
    talk
}

#[test]
fn partitions_are_asked_in_turn_for_what_is_still_wanted() {
    for version in [1, 2] {
        let mut talk = Conversation::new();
        let correlation = talk.request(
            &fetch(0, &[(0, &[]), (1, &[]), (2, &[]), (3, &[])]),
            version,
        );
        talk.serve("0: acquire 5", records(3));
        talk.serve("1: acquire 2", records(0));
        talk.serve("2: acquire 2", records(2));
        let response = talk.response::<ShareFetchRequest>(correlation, version);
        assert_eq!(response.acquisition_lock_timeout_ms, 30_000);
        let partitions = &response.responses[0].partitions;
        assert_eq!(partitions.len(), 4);
        assert_eq!(partitions[2].records, stored(0, &[b"a", b"b", b"c"]));
        let range = &partitions[2].acquired_records[0];
        assert_eq!(
            (range.first_offset, range.last_offset, range.delivery_count),
            (0, 1, 2)
        );
        assert!(partitions[1].records.is_empty());
        talk.request(&fetch(1, &[]), version);
        talk.serve("3: acquire 5", records(0));
        talk.expect(["0: acquire 5"]);
    }
}

#[test]
fn a_fetch_settles_and_acquires_together_and_is_answered_when_both_are_done() {
    let mut talk = opened(&[(0, &[])]);
    let correlation = talk.request(&fetch(1, &[(0, &[(0, 1, &[1]), (2, 5, &[1, 2, 3, 0])])]), 2);
    let [settle, acquire] =
        talk.expect(["0: settle 0-2 Acc 3-3 Rel 4-4 Rej 5-5 Gap", "0: acquire 5"]);
    talk.tell(acquire, records(1));
    assert!(talk.next_frame().is_none());
    talk.tell(
        settle,
        QueueReply::Settled(Err(QueueError::NotHeld(Offset::ZERO))),
    );
    let answer = talk.fetched(correlation).responses[0].partitions[0].clone();
    assert_eq!((answer.error_code, answer.acknowledge_error_code), (0, 121));
    assert_eq!(answer.acquired_records.len(), 1);
}

#[test]
fn an_idle_fetch_waits_everywhere_and_again_if_another_member_was_faster() {
    let mut talk = opened(&[(0, &[]), (1, &[])]);
    let correlation = talk.request(&fetch(1, &[]), 2);
    talk.serve("1: acquire 5", records(0));
    talk.serve("0: acquire 5", records(0));
    let [one, zero] = talk.expect(["1: wait", "0: wait"]);
    talk.tell(zero, QueueReply::Woken(Ok(true)));
    talk.serve("0: acquire 5", records(0));
    talk.serve("0: wait", QueueReply::Woken(Ok(true)));
    talk.serve("0: acquire 5", records(1));
    let [cancelled] = talk.expect(["1: cancel"]);
    assert_eq!(cancelled, one);
    // Nobody else was woken for this work.
    talk.tell(one, QueueReply::Woken(Ok(true)));
    talk.serve("1: acquire 4", records(1));
    assert_eq!(talk.fetched(correlation).responses[0].partitions.len(), 2);
}

#[test]
fn a_queue_that_loads_is_not_asked_again_before_the_deadline() {
    let mut talk = opened(&[(0, &[])]);
    let correlation = talk.request(&fetch(1, &[]), 2);
    talk.serve(
        "0: acquire 5",
        QueueReply::Acquired(Err(QueueError::Loading)),
    );
    assert!(talk.next_frame().is_none());
    talk.now.instant = talk.session_timeout().unwrap();
    talk.timeout().unwrap();
    assert_eq!(
        talk.fetched(correlation).responses[0].partitions[0].error_code,
        9
    );
}

#[test]
fn a_stalled_partition_ends_the_asking_and_holds_up_records_only_once() {
    let mut talk = Conversation::new();
    let stall = |talk: &mut Conversation, wanted, correlation| {
        let [ticket] = talk.expect([wanted]);
        talk.advance(4_000);
        talk.tell(ticket, QueueReply::Acquired(Err(QueueError::Loading)));
        talk.expect([]);
        assert_eq!(talk.fetched(correlation).error_code, 0);
    };
    let correlation = talk.request(&fetch(0, &[(0, &[]), (1, &[]), (2, &[])]), 2);
    talk.serve("0: acquire 5", records(1));
    stall(&mut talk, "1: acquire 4", correlation);
    let correlation = talk.request(&fetch(1, &[]), 2);
    stall(&mut talk, "2: acquire 5", correlation);
    let correlation = talk.request(&fetch(2, &[]), 2);
    talk.serve("0: acquire 5", records(1));
    talk.expect([]);
    assert_eq!(talk.fetched(correlation).error_code, 0);
    talk.request(&fetch(3, &[]), 2);
    talk.expect(["1: acquire 5"]);
}

#[test]
fn a_former_leader_names_the_new_one_at_once() {
    let mut talk = opened(&[(0, &[])]);
    let correlation = talk.request(&fetch(1, &[]), 2);
    let endpoint = BrokerEndpoint {
        id: BrokerId::new(3),
        host: "three".to_owned(),
        port: 9_092,
        rack: None,
        listeners: Vec::new(),
    };
    let epoch = LeaderEpoch::new(8);
    let error = PartitionError::LedBy(Box::new(Leader { endpoint, epoch }));
    talk.serve("0: acquire 5", QueueReply::Acquired(Err(error.into())));
    let response = talk.fetched(correlation);
    let answer = &response.responses[0].partitions[0];
    let leader = &answer.current_leader;
    assert_eq!(
        (answer.error_code, leader.leader_id, leader.leader_epoch),
        (6, 3, 8)
    );
    assert_eq!(response.node_endpoints[0].host, text("three"));
}

#[test]
fn the_end_of_a_connection_frees_a_forgotten_partition_and_one_that_is_being_asked() {
    let mut talk = opened(&[(0, &[]), (1, &[]), (2, &[])]);
    let mut request = fetch(1, &[]);
    request.forgotten_topics_data = vec![build!(ForgottenTopic {
        topic_id: Uuid::from_bytes(TOPIC),
        partitions: vec![0],
    })];
    talk.request(&request, 2);
    talk.expect(["1: acquire 5"]);
    talk.close();
    talk.expect(["0: disconnect", "1: disconnect"]);
}

#[test]
fn a_new_session_frees_what_the_old_one_held() {
    let mut talk = opened(&[(0, &[])]);
    talk.request(&fetch(0, &[(0, &[])]), 2);
    talk.expect(["0: disconnect", "0: acquire 5"]);
}

#[test]
fn the_last_request_settles_before_it_frees_the_rest() {
    for version in [1, 2] {
        let mut talk = opened(&[(0, &[]), (1, &[])]);
        let correlation = talk.request(&acknowledge(-1, 1), version);
        talk.serve("0: settle 0-2 Acc", QueueReply::Settled(Ok(Vec::new())));
        talk.expect(["0: disconnect"]);
        let response = talk.response::<ShareAcknowledgeRequest>(correlation, version);
        assert_eq!(response.responses[0].partitions[0].error_code, 0);
        assert_eq!(talk.local(&fetch(1, &[]), version).error_code, 122);
    }
}

#[test]
fn a_renewal_is_told_the_lock_time_and_fetches_nothing() {
    let mut talk = opened(&[(0, &[])]);
    let correlation = talk.request(&acknowledge(1, 4), 2);
    talk.serve("0: settle 0-2 Ren", QueueReply::Settled(Ok(Vec::new())));
    let response = talk.response::<ShareAcknowledgeRequest>(correlation, 2);
    assert_eq!(response.acquisition_lock_timeout_ms, 30_000);
    let mut request = fetch(2, &[(0, &[(0, 0, &[4])])]);
    request.is_renew_ack = true;
    assert_eq!(talk.local(&request, 2).error_code, 42);
    (
        request.max_wait_ms,
        request.min_bytes,
        request.max_bytes,
        request.max_records,
    ) = (0, 0, 0, 0);
    let correlation = talk.request(&request, 2);
    talk.serve("0: settle 0-0 Ren", QueueReply::Settled(Ok(Vec::new())));
    assert_eq!(talk.fetched(correlation).error_code, 0);
}

#[test]
fn a_request_that_does_not_fit_the_session_changes_nothing() {
    let mut talk = opened(&[(0, &[])]);
    let mut stranger = fetch(1, &[]);
    stranger.member_id = Some(text("other"));
    let mut nameless = fetch(1, &[]);
    nameless.group_id = None;
    let wide: Vec<(i32, Ranges<'_>)> = (0..=10_000).map(|index| (index, &[][..])).collect();
    for (request, code) in [
        (fetch(2, &[]), 123),
        (fetch(-2, &[]), 123),
        (fetch(0, &[(0, &[(0, 0, &[1])])]), 42),
        (stranger, 122),
        (nameless, 42),
        (fetch(1, &wide), 133),
    ] {
        assert_eq!(talk.local(&request, 2).error_code, code);
    }
    assert_eq!(talk.local(&acknowledge(0, 1), 2).error_code, 123);
    talk.request(&fetch(1, &[]), 2);
    talk.expect(["0: acquire 5"]);
}

#[test]
fn a_session_that_grows_too_large_ends() {
    let mut talk = opened(&[(0, &[])]);
    let wide: Vec<(i32, Ranges<'_>)> = (1..=10_000).map(|index| (index, &[][..])).collect();
    let correlation = talk.request(&fetch(1, &wide), 2);
    talk.expect(["0: disconnect"]);
    assert_eq!(talk.fetched(correlation).error_code, 133);
}

#[test]
fn an_invalid_acknowledgement_settles_nothing_in_its_partition() {
    let alternating: Vec<i8> = (0..=RANGES_MAX)
        .map(|at| 1 + i8::from(at % 2 == 0))
        .collect();
    let too_many = [(0, i64::try_from(RANGES_MAX).unwrap(), &alternating[..])];
    let cases: [Ranges<'_>; 10] = [
        &[(0, 3, &[1]), (3, 4, &[1])],
        &[(5, 6, &[1]), (0, 1, &[1])],
        &[(2, 1, &[1])],
        &[(-1, 1, &[1])],
        &[(i64::MIN, i64::MAX, &[1])],
        &[(0, i64::MAX, &[1, 1])],
        &[(0, 0, &[])],
        &[(0, 0, &[1]), (1, 1, &[5])],
        &[(0, 0, &[4])],
        &too_many,
    ];
    for ranges in cases {
        let mut talk = opened(&[(0, &[])]);
        let mut request = fetch(1, &[(0, ranges)]);
        request.max_records = 0;
        let response = talk.local(&request, 2);
        assert_eq!(
            response.responses[0].partitions[0].acknowledge_error_code,
            42
        );
    }
}

#[test]
fn a_range_of_all_offsets_is_one_range() {
    let mut talk = opened(&[(0, &[])]);
    talk.request(&fetch(1, &[(0, &[(0, i64::MAX, &[1])])]), 2);
    talk.expect(["0: settle 0-9223372036854775807 Acc", "0: acquire 5"]);
}

#[test]
fn a_client_over_its_quota_gets_records_only_after_its_throttle_time() {
    let till = crate::tab::tests::Fixed::in_debt(std::time::Duration::from_secs(1));
    let mut talk = Conversation::charged_by(till);
    let response = talk.local(&fetch(0, &[(0, &[])]), 2);
    assert_eq!((response.error_code, response.throttle_time_ms), (0, 1_000));
    talk.advance(1_000);
    talk.timeout().unwrap();
    talk.request(&fetch(1, &[(0, &[(0, 0, &[1])])]), 2);
    talk.expect(["0: settle 0-0 Acc", "0: acquire 5"]);
}
