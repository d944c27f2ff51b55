//! Clients that used up a quota.
//!
//! Owns: scripted quota accounting.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/kafka.md#quotas, KIP-219.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::rc::Rc;

use api::partition::{Appended, Fetched, HeaderFound, Records};
use api::quota::{Holder, Quota, Rate, Till};
use api::{Command, PartitionCommand, PartitionReply, Reply, TopicCommand, TopicReply};
use kafka_wire::create_topics_request::CreatableTopic;
use kafka_wire::fetch_request::{FetchPartition, FetchTopic};
use kafka_wire::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_wire::{
    CreateTopicsRequest, FetchRequest, FetchResponse, HeartbeatRequest, ProduceRequest,
};
use model::offset::Offset;

use super::*;
use crate::codec::build;
use crate::conversation::{Conversation, batch, stored, text};

/// Charges every client and returns a preset throttle time.
#[derive(Debug)]
pub(crate) struct Fixed {
    edition: Cell<u64>,
    wait: Cell<Duration>,
    debt: Cell<Duration>,
    charges: RefCell<Vec<(Quota, f64)>>,
    asked: RefCell<Vec<String>>,
}

impl Till for Fixed {
    fn edition(&self) -> u64 {
        self.edition.get()
    }

    fn charges_work(&self) -> bool {
        true
    }

    fn accounts(&self, payer: Payer<'_>) -> Accounts {
        let payer = format!("{} {}", payer.user, payer.client_id);
        self.asked.borrow_mut().push(payer);
        let account = |quota| {
            Some(Account {
                quota,
                holder: Holder::User("ANONYMOUS".to_owned()),
                rate: Rate::new(1_000.0)?,
            })
        };
        Accounts {
            produced: account(Quota::Produced),
            consumed: account(Quota::Consumed),
            work: account(Quota::Work),
            mutations: account(Quota::Mutations),
        }
    }

    fn charge(&self, _now: Instant, account: &Account, amount: f64) -> Duration {
        self.charges.borrow_mut().push((account.quota, amount));
        self.wait.get()
    }

    fn debt(&self, _now: Instant, account: &Account) -> Duration {
        match account.quota {
            Quota::Work => Duration::ZERO,
            _ => self.debt.get(),
        }
    }

    fn admit(&self, _now: Instant, _address: IpAddr) -> Duration {
        Duration::ZERO
    }
}

impl Fixed {
    pub(crate) fn new() -> Rc<Self> {
        Rc::new(Self {
            edition: Cell::new(1),
            wait: Cell::new(Duration::ZERO),
            debt: Cell::new(Duration::ZERO),
            charges: RefCell::default(),
            asked: RefCell::default(),
        })
    }

    /// Every client owes this long.
    pub(crate) fn in_debt(debt: Duration) -> Rc<Self> {
        let till = Self::new();
        till.debt.set(debt);
        till
    }

    /// User and client id of every charged client, in order.
    pub(crate) fn payers(&self) -> Vec<String> {
        self.asked.borrow().clone()
    }

    fn quotas(&self) -> Vec<Quota> {
        let charges = self.charges.take();
        charges.into_iter().map(|(quota, _)| quota).collect()
    }
}

fn charged() -> (Conversation, Rc<Fixed>) {
    let till = Fixed::new();
    let talk = Conversation::charged_by(Rc::clone(&till) as Rc<dyn Till>);
    (talk, till)
}

fn produce(acks: i16) -> ProduceRequest {
    let partition = build!(PartitionProduceData {
        index: 0,
        records: Some(batch(&[b"value"]).freeze()),
    });
    let topic = build!(TopicProduceData {
        name: text("t"),
        partition_data: vec![partition],
    });
    build!(ProduceRequest {
        acks,
        timeout_ms: 1000,
        topic_data: vec![topic],
    })
}

fn appended() -> Reply {
    Reply::Partition(PartitionReply::Appended(Ok(Appended {
        base_offset: Offset::ZERO,
        log_append_time: None,
        log_start: Offset::ZERO,
        header: HeaderFound::Believed,
    })))
}

fn fetch(session_id: i32, session_epoch: i32) -> FetchRequest {
    let partition = build!(FetchPartition {
        partition: 0,
        partition_max_bytes: 1 << 20,
    });
    let topic = build!(FetchTopic {
        topic: text("t"),
        partitions: vec![partition],
    });
    build!(FetchRequest {
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1 << 20,
        session_id,
        session_epoch,
        topics: vec![topic],
    })
}

fn fetched(command: Command) -> Reply {
    assert!(matches!(
        command,
        Command::Partition(PartitionCommand::Fetch(_))
    ));
    let mut records = Records::new();
    records.push(stored(0, &[b"value"]));
    Reply::Partition(PartitionReply::Fetched(Ok(Fetched {
        bytes: 0,
        records,
        high_watermark: Offset::new(1),
        last_stable: Offset::new(1),
        log_start: Offset::ZERO,
        diverging: None,
        aborted: Vec::new(),
    })))
}

fn has_records(response: &FetchResponse) -> bool {
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    partitions.any(|partition| {
        partition
            .records
            .as_ref()
            .is_some_and(|bytes| !bytes.is_empty())
    })
}

#[test]
fn a_producer_over_its_quota_is_told_to_wait_and_not_read_for_as_long() {
    for version in [3, 9, 12] {
        let (mut talk, till) = charged();
        till.wait.set(Duration::from_millis(300));
        let (first, frame) = talk.frame(&produce(-1), version);
        let (second, next) = talk.frame(&produce(-1), version);
        let mut received = bytes::BytesMut::from(&frame[..]);
        received.extend_from_slice(&next);
        talk.feed_buffer(&mut received).expect("accepted");
        assert_eq!(received, next, "what follows is not taken");
        assert!(talk.session.is_full());
        let (ticket, _) = talk.command();
        talk.advance(100);
        till.wait.set(Duration::ZERO);
        talk.reply(ticket, appended()).expect("taken");
        let response = talk.response::<ProduceRequest>(first, version);
        assert_eq!(response.throttle_time_ms, 200, "what is left of the wait");
        assert_eq!(
            till.charges.borrow()[0],
            (Quota::Produced, (frame.len() - 4) as f64)
        );

        let due = talk.session_timeout().expect("it wakes by itself");
        assert_eq!(due.since(talk.now.instant), Duration::from_millis(200));
        talk.advance(200);
        talk.timeout().expect("fine");
        assert!(!talk.session.is_full());
        talk.feed_buffer(&mut received).expect("accepted");
        let (ticket, _) = talk.command();
        talk.reply(ticket, appended()).expect("taken");
        let response = talk.response::<ProduceRequest>(second, version);
        assert_eq!(response.throttle_time_ms, 0);
    }
}

#[test]
fn a_producer_without_acks_waits_too_and_is_not_charged_for_time() {
    let (mut talk, till) = charged();
    till.wait.set(Duration::from_millis(300));
    talk.request(&produce(0), 9);
    let (ticket, _) = talk.command();
    talk.session.handle_work(Duration::from_millis(5));
    talk.reply(ticket, appended()).expect("taken");
    assert!(talk.next_frame().is_none());
    assert!(talk.session.is_full());
    assert_eq!(till.quotas(), [Quota::Produced]);
}

#[test]
fn time_is_charged_with_the_next_answer() {
    let (mut talk, till) = charged();
    talk.request(&produce(-1), 9);
    talk.session.handle_work(Duration::from_millis(5));
    let (ticket, _) = talk.command();
    till.charges.take();
    talk.reply(ticket, appended()).expect("taken");
    assert_eq!(till.charges.take(), [(Quota::Work, 0.005)]);
}

#[test]
fn a_reader_gets_its_records_and_waits_afterwards() {
    let (mut talk, till) = charged();
    till.wait.set(Duration::from_secs(2));
    let response = talk.converse(&fetch(0, -1), 12, fetched);
    assert!(has_records(&response));
    assert_eq!(response.throttle_time_ms, 2_000);
    assert_eq!(till.quotas(), [Quota::Consumed]);
    assert!(talk.session.is_full());
}

#[test]
fn a_reader_whose_client_is_in_debt_gets_nothing_until_it_has_waited() {
    for (version, epoch) in [(4, -1), (12, -1), (12, 0), (17, 0)] {
        let (mut talk, till) = charged();
        till.debt.set(Duration::from_millis(700));
        let asked = talk.request(&fetch(0, epoch), version);
        assert!(talk.commands().is_empty(), "nobody is asked for records");
        let response = talk.response::<FetchRequest>(asked, version);
        assert!(response.responses.is_empty());
        assert_eq!((response.throttle_time_ms, response.error_code), (700, 0));
        assert_eq!(response.session_id, 0);
        assert_eq!(till.quotas(), [], "what it does not get costs nothing");

        // Others may be in debt again: this one has waited.
        talk.advance(700);
        talk.timeout().expect("fine");
        assert!(has_records(&talk.converse(
            &fetch(0, epoch),
            version,
            fetched
        )));
        let again = talk.request(&fetch(0, epoch), version);
        let response = talk.response::<FetchRequest>(again, version);
        assert_eq!(response.throttle_time_ms, 700);
    }
}

#[test]
fn a_fetch_session_goes_on_after_an_answer_without_records() {
    let (mut talk, till) = charged();
    let first = talk.converse(&fetch(0, 0), 12, fetched);
    assert!(first.session_id > 0);
    till.debt.set(Duration::from_millis(700));
    let mut next = fetch(first.session_id, 1);
    next.topics.clear();
    let asked = talk.request(&next, 12);
    let response = talk.response::<FetchRequest>(asked, 12);
    assert_eq!(response.session_id, first.session_id);
    assert_eq!(response.throttle_time_ms, 700);
    talk.advance(700);
    talk.timeout().expect("fine");
    next.session_epoch = 2;
    let response = talk.converse(&next, 12, fetched);
    assert_eq!(response.error_code, 0);
    assert!(has_records(&response));
}

#[test]
fn a_fetch_asks_for_no_more_than_the_quota_gives_in_its_window() {
    let (mut talk, _till) = charged();
    talk.request(&fetch(0, -1), 12);
    let (_, Command::Partition(PartitionCommand::Fetch(fetch))) = talk.command() else {
        panic!("another command")
    };
    assert_eq!(fetch.bytes_max, 10_000);
}

#[test]
fn a_long_poll_that_was_sent_ahead_begins_after_the_wait() {
    let (mut talk, till) = charged();
    let (_, one) = talk.frame(&fetch(0, -1), 12);
    let (_, two) = talk.frame(&fetch(0, -1), 12);
    talk.feed(&[one, two].concat()).expect("accepted");
    let (ticket, command) = talk.command();
    till.wait.set(Duration::from_millis(50));
    talk.reply(ticket, fetched(command)).expect("taken");
    assert!(talk.commands().is_empty());
    talk.advance(50);
    talk.timeout().expect("fine");
    assert_eq!(talk.commands().len(), 1);
}

fn create() -> CreateTopicsRequest {
    let topic = build!(CreatableTopic {
        name: text("t"),
        num_partitions: 3,
        replication_factor: 1,
    });
    build!(CreateTopicsRequest {
        topics: vec![topic]
    })
}

#[test]
fn who_may_create_no_more_topics_is_refused_and_waits() {
    for (version, refuses) in [(5, false), (6, true), (7, true)] {
        let (mut talk, till) = charged();
        let response = talk.round(&create(), version, |command| {
            let Command::Topic(TopicCommand::Charged {
                account,
                overdraft,
                command,
            }) = command
            else {
                panic!("{command:?}")
            };
            assert_eq!(account.quota, Quota::Mutations);
            assert_eq!(overdraft == api::quota::Overdraft::Refused, refuses);
            assert!(matches!(*command, TopicCommand::Create { .. }));
            till.debt.set(Duration::from_secs(3));
            let error = match refuses {
                true => api::error::MetadataError::QuotaExceeded,
                // Made for good, at the expense of a debt.
                false => api::error::MetadataError::TimedOut,
            };
            Reply::Topic(TopicReply::Created(vec![("t".to_owned(), Err(error))]))
        });
        let code = if refuses { 89 } else { 7 };
        assert_eq!(response.topics[0].error_code, code);
        assert_eq!(response.throttle_time_ms, 3_000);
        assert!(talk.session.is_full());
    }
}

#[test]
fn a_change_of_quotas_counts_from_the_next_request_on() {
    let (mut talk, till) = charged();
    let heartbeat = || HeartbeatRequest::default();
    talk.request(&heartbeat(), 4);
    talk.request(&heartbeat(), 4);
    assert_eq!(*till.asked.borrow(), ["ANONYMOUS tester"]);
    till.edition.set(2);
    talk.request(&heartbeat(), 4);
    assert_eq!(till.asked.borrow().len(), 2);
    till.edition.set(0);
    talk.request(&produce(-1), 9);
    assert_eq!(till.quotas(), []);
    assert!(talk.session.poll_timeout().is_none());
}
