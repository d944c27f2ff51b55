//! Tests of transactions: the decision tables of docs/design/kafka.md#transactions as data, then whole lives with a log that
//! works, fails or stalls.

mod lives;
mod tables;

use std::collections::BTreeMap;
use std::time::Duration;

use api::metadata::TopicKey;
use api::transaction::{
    Add, Begin, End, Enrolment, Identity, Join, Membership, NamedPartition, TransactionCommand,
    TransactionReply, TransactionView, Wanted,
};
use api::{Caller, Origin, Reply, Ticket};
use model::ids::{
    ConnectionId, PartitionId, ProducerEpoch, ProducerId, ShardId, TopicId, TopicPartition,
};
use model::time::{Instant, Now, Timestamp};

use super::{Asked, Marked, Marking, TransactionConfig, Transactions};
use crate::coordinator::{Host, Output, Place, Record, Replayed, Topics, WriteId};

const PARTITION: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([9; 16]),
    partition: PartitionId::new(0),
};
const ID: &str = "payments";

pub(super) const fn identity(id: u64, epoch: u16) -> Identity {
    Identity {
        id: ProducerId::new(id),
        epoch: ProducerEpoch::new(epoch),
    }
}

pub(super) fn part(topic: &str, partition: u32) -> NamedPartition {
    (topic.to_owned(), PartitionId::new(partition))
}

/// Two topics of four partitions.
struct Catalog;

impl Topics for Catalog {
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)> {
        let TopicKey::Name(name) = key else {
            return None;
        };
        let is_there = matches!(name.as_str(), "orders" | "bills");
        is_there.then(|| (name.clone(), TopicId::from_bytes([1; 16]), 4))
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        Some(part("__consumer_offsets", 7))
    }
}

/// The simulated outcome of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    Works,
    Fails,
    Stalls,
}

/// A coordinator with its test environment.
pub(super) struct Bench {
    pub(super) host: Host<Transactions>,
    now: Now,
    pub(super) disk: Disk,
    /// Records in the order in which they were written.
    log: Vec<Record>,
    held: Vec<(WriteId, Vec<Record>)>,
    /// Markers that were asked for and are not written.
    pub(super) markings: Vec<Marking>,
    replies: BTreeMap<u64, TransactionReply>,
    last_ticket: u64,
    last_producer: u64,
}

impl Bench {
    pub(super) fn new() -> Self {
        Self::with(TransactionConfig::default())
    }

    pub(super) fn with(config: TransactionConfig) -> Self {
        let mut bench = Self {
            host: Host::new(Transactions::new(config)),
            now: Now {
                instant: Instant::from_nanos(1_000_000_000),
                wall: Timestamp::from_millis(1_700_000_000_000),
            },
            disk: Disk::Works,
            log: Vec::new(),
            held: Vec::new(),
            markings: Vec::new(),
            replies: BTreeMap::new(),
            last_ticket: 0,
            last_producer: 99,
        };
        bench.host.begin_load(PARTITION);
        bench.host.finish_load(bench.now, PARTITION, &Catalog);
        bench
    }

    /// The process dies and another one reads its log.
    pub(super) fn restart(self) -> Self {
        let mut next = Self::new();
        next.now = self.now;
        next.log = self.log;
        next.last_producer = self.last_producer;
        next.host.begin_load(PARTITION);
        for record in &next.log {
            let replayed = Replayed {
                key: &record.key,
                value: record.value.as_deref(),
                timestamp: next.now.wall,
                transaction: None,
            };
            crate::coordinator::Guest::replay(next.host.guest_mut(), PARTITION, replayed);
        }
        next.host.finish_load(next.now, PARTITION, &Catalog);
        next.run();
        next
    }

    /// Records written so far.
    pub(super) fn written(&self) -> usize {
        self.log.len()
    }

    /// Sends a command; its ticket.
    pub(super) fn send(&mut self, command: TransactionCommand) -> u64 {
        self.last_ticket += 1;
        let origin = Origin {
            caller: Caller {
                shard: ShardId::new(0),
                connection: ConnectionId::new(1),
            },
            ticket: Ticket(self.last_ticket),
        };
        let wants = self.host.guest().wants_producer_id(&command);
        self.last_producer += u64::from(wants);
        let fresh = wants.then(|| ProducerId::new(self.last_producer));
        let place = Place {
            now: self.now,
            origin,
            partition: PARTITION,
        };
        self.host
            .handle_command(place, Asked { command, fresh }, &Catalog);
        self.run();
        self.last_ticket
    }

    /// The answer, if it has come.
    pub(super) fn answer(&mut self, ticket: u64) -> Option<TransactionReply> {
        self.replies.remove(&ticket)
    }

    /// Sends a command that is answered at once.
    pub(super) fn ask(&mut self, command: TransactionCommand) -> TransactionReply {
        let text = format!("{command:?}");
        let ticket = self.send(command);
        let answer = self.answer(ticket);
        answer.unwrap_or_else(|| panic!("no answer to {text}"))
    }

    /// Every marker that was asked for is written.
    pub(super) fn mark_all(&mut self) {
        while let Some(marking) = self.markings.pop() {
            self.marked(&marking.marked, Ok(()));
        }
    }

    pub(super) fn marked(&mut self, marked: &Marked, result: Result<(), api::error::AppendError>) {
        self.host
            .guest_mut()
            .handle_marked(self.now, marked, result);
        self.run();
    }

    /// Resumes the stalled writes.
    pub(super) fn release(&mut self) {
        self.disk = Disk::Works;
        for (write, records) in std::mem::take(&mut self.held) {
            self.log.extend(records);
            self.host.handle_written(self.now, write);
        }
        self.run();
    }

    pub(super) fn pass(&mut self, duration: Duration) {
        let until = self.now.instant.after(duration);
        while let Some(due) = self.host.poll_timeout().filter(|due| *due <= until) {
            self.move_clock(due.max(self.now.instant));
            self.host.handle_timeout(self.now, &Catalog);
            self.run();
        }
        self.move_clock(until);
    }

    fn move_clock(&mut self, to: Instant) {
        let millis = i64::try_from(to.since(self.now.instant).as_millis()).unwrap();
        self.now = Now {
            instant: to,
            wall: self.now.wall.plus_millis(millis),
        };
    }

    fn run(&mut self) {
        loop {
            match self.host.poll_output() {
                Some(Output::Reply { origin, reply }) => {
                    let Reply::Transaction(reply) = reply else {
                        panic!("{reply:?}")
                    };
                    let old = self.replies.insert(origin.ticket.0, reply);
                    assert!(old.is_none(), "answered twice");
                }
                Some(Output::Append { write, records, .. }) => match self.disk {
                    Disk::Works => {
                        self.log.extend(records);
                        self.host.handle_written(self.now, write);
                    }
                    Disk::Fails => self.host.handle_not_written(self.now, write),
                    Disk::Stalls => self.held.push((write, records)),
                },
                None => match self.host.guest_mut().poll_marking() {
                    Some(marking) => self.markings.push(marking),
                    None => return,
                },
            }
        }
    }

    pub(super) fn view(&mut self) -> TransactionView {
        match self.ask(TransactionCommand::Describe { id: ID.to_owned() }) {
            TransactionReply::Described(Ok(view)) => view,
            other => panic!("{other:?}"),
        }
    }
}

pub(super) fn begin(known: Option<Identity>) -> TransactionCommand {
    TransactionCommand::Begin(Begin {
        id: ID.to_owned(),
        timeout_ms: 60_000,
        known,
    })
}

pub(super) fn add(producer: Identity, partitions: &[NamedPartition]) -> TransactionCommand {
    TransactionCommand::Add(Add {
        id: ID.to_owned(),
        producer,
        partitions: partitions.to_vec(),
    })
}

pub(super) fn join(
    enrolment: Enrolment,
    producer: Identity,
    partition: NamedPartition,
) -> TransactionCommand {
    TransactionCommand::Join(Join {
        known: None,
        membership: Membership {
            id: ID.to_owned(),
            enrolment,
        },
        producer,
        partition,
    })
}

pub(super) fn end(enrolment: Enrolment, producer: Identity, wanted: Wanted) -> TransactionCommand {
    TransactionCommand::End(End {
        id: ID.to_owned(),
        producer,
        wanted,
        enrolment,
    })
}
