//! A simulated transactional producer: records in several partitions and an offset of a group, all or nothing.
//!
//! Owns: a sequence of transactions, their retries and restarts after a broken connection, and
//! their outcomes.
//! Never: has two requests under way, so at most one transaction is in doubt.
//! Invariants: a committed transaction is read whole and once, an aborted one not at all, and the group's offset is that of the
//! last committed one.
//! Source: docs/design/kafka.md#transactions, docs/design/testing.md#checked-properties (H5, H11); KIP-98, KIP-890.

use std::collections::BTreeMap;

use kafka_wire::find_coordinator_request::FindCoordinatorRequest;
use kafka_wire::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestTopic};
use kafka_wire::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use kafka_wire::txn_offset_commit_request::{
    TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_wire::{EndTxnRequest, InitProducerIdRequest};
use kafka_wire_core::{ApiVersion, StrBytes};
use model::batch::{BatchBuilder, BatchProducer};
use model::ids::{BatchSequence, ConnectionId, ProducerEpoch, ProducerId};

use crate::client::{NOT_LEADER, Writes, frame, response};
use crate::network::{Network, Target};
use crate::reminder;

/// Versions with which partitions join by writing, and every transaction has an epoch of its own.
const FIND: ApiVersion = ApiVersion::new(3);
const INIT: ApiVersion = ApiVersion::new(4);
const PRODUCE: ApiVersion = ApiVersion::new(12);
const OFFSETS: ApiVersion = ApiVersion::new(5);
const END: ApiVersion = ApiVersion::new(5);
const FETCH: ApiVersion = ApiVersion::new(7);

/// Refusals in a row that no honest run comes near.
const RETRIES_MAX: u32 = 5_000;

/// The next or current request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Look up the coordinator, which creates its topic.
    Find,
    /// A producer begins.
    Init,
    /// Between two transactions.
    Rest,
    /// The records of this place in the plan.
    Write(usize),
    /// The group's offset.
    Offsets,
    /// The end.
    End,
    /// Fetch the group's final offset.
    Fetch,
    /// All is known.
    Done,
}

/// The outcome of a transaction, as far as the producer knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// No commit was ever asked for.
    Aborted,
    /// A commit was asked for and not answered.
    Doubtful,
    /// A commit was answered.
    Committed,
}

#[derive(Clone, Debug)]
struct Transaction {
    /// A batch for each of some partitions.
    plan: Vec<(i32, Vec<Vec<u8>>)>,
    wants_commit: bool,
    fate: Fate,
}

/// A transactional producer.
#[derive(Debug)]
pub struct Transactor {
    name: String,
    topic: &'static str,
    partitions: i32,
    connection: Option<ConnectionId>,
    is_asking: bool,
    step: Step,
    identity: (i64, i16),
    sequences: BTreeMap<i32, u32>,
    history: Vec<Transaction>,
    offset: Option<i64>,
    retries: u32,
    finding: Option<String>,
}

impl Transactor {
    /// A producer with a transactional id of its own.
    #[must_use]
    pub fn new(number: u32, topic: &'static str, partitions: i32) -> Self {
        Self {
            name: format!("transactor-{number}"),
            topic,
            partitions,
            connection: None,
            is_asking: false,
            step: Step::Find,
            identity: (-1, -1),
            sequences: BTreeMap::new(),
            history: Vec::new(),
            offset: None,
            retries: 0,
            finding: None,
        }
    }

    pub(crate) fn topic(&self) -> &'static str {
        self.topic
    }

    /// Transactions whose commit was answered.
    #[must_use]
    pub fn committed(&self) -> u64 {
        let all = self.history.iter();
        all.filter(|one| one.fate == Fate::Committed).count() as u64
    }

    /// Whether no transaction is open.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        // A restarted producer must still end the transaction that it left open.
        matches!(self.step, Step::Find | Step::Rest)
    }

    /// Whether the group's offset was fetched.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.step == Step::Done
    }

    /// The broker's first violation.
    #[must_use]
    pub fn finding(&self) -> Option<&str> {
        self.finding.as_deref()
    }

    /// Takes the next steps.
    pub fn work(&mut self, world: &mut dyn Network, writes: Writes) {
        let connection = self.reconnect(world);
        if self.is_asking {
            let Some(code) = self.take_answer(world, connection) else {
                return;
            };
            self.is_asking = false;
            match code {
                _ if world.excuses(code) => self.handle_answer(NOT_LEADER),
                // The transaction has timed out, and its producer is fenced.
                47..=49 | 90 | 120 if world.has_clock_jumped() => self.step = Step::Init,
                _ => self.handle_answer(code),
            }
        }
        if self.step == Step::Rest && writes == Writes::More {
            self.plan(world);
        }
        let is_over = self.is_idle() && writes == Writes::Nothing;
        if !is_over && !matches!(self.step, Step::Rest | Step::Done) {
            self.is_asking = true;
            let request = self.request(world);
            world.send(connection, self.target(), request);
        }
    }

    /// Fetches the group's offset once everything else is over.
    pub fn fetch(&mut self, world: &mut dyn Network) {
        if self.is_idle() {
            self.is_asking = false;
            self.connection = None;
            self.step = Step::Fetch;
        }
        self.work(world, Writes::Nothing);
    }

    /// After a broken connection the producer retries. Sometimes it has died instead, and a new one
    /// starts.
    fn reconnect(&mut self, world: &mut dyn Network) -> ConnectionId {
        if let Some(connection) = self.connection.filter(|id| world.inbox(*id).is_some()) {
            return connection;
        }
        self.is_asking = false;
        let has_begun = !matches!(self.step, Step::Find | Step::Fetch | Step::Done);
        if has_begun && world.prng().chance(1, 3) {
            self.step = Step::Init;
        }
        *self.connection.insert(world.connect())
    }

    fn plan(&mut self, world: &mut dyn Network) {
        let number = self.history.len();
        let mut plan = Vec::new();
        for partition in 0..self.partitions {
            let records = world.prng().below(3);
            let values = (0..records).map(|at| self.value(number, (partition, at)));
            let values: Vec<_> = values.collect();
            if !values.is_empty() {
                plan.push((partition, values));
            }
        }
        self.step = if plan.is_empty() {
            Step::Offsets
        } else {
            Step::Write(0)
        };
        self.history.push(Transaction {
            plan,
            wants_commit: world.prng().chance(3, 4),
            fate: Fate::Aborted,
        });
    }

    fn value(&self, number: usize, (partition, at): (i32, u64)) -> Vec<u8> {
        format!("{}:{number}:{partition}:{at}", self.name).into_bytes()
    }

    fn target(&self) -> Target {
        match self.step {
            Step::Find => Target::Any,
            Step::Init | Step::End => Target::Transaction(self.name.clone()),
            Step::Write(at) => {
                let part = self.history.last().and_then(|last| last.plan.get(at));
                Target::Leader(self.topic, part.map_or(0, |(partition, _)| *partition))
            }
            Step::Offsets | Step::Fetch | Step::Rest | Step::Done => {
                Target::Group(self.name.clone())
            }
        }
    }

    fn request(&mut self, world: &dyn Network) -> bytes::Bytes {
        let now = world.now().wall.as_millis();
        match self.step {
            Step::Find => frame(&self.find_request(), FIND, 0),
            Step::Init => frame(&self.init_request(), INIT, 0),
            Step::Write(at) => frame(&self.produce_request(now, at), PRODUCE, 0),
            Step::Offsets => frame(&self.offsets_request(), OFFSETS, 0),
            Step::End => frame(&self.end_request(), END, 0),
            Step::Fetch | Step::Rest | Step::Done => frame(&self.fetch_request(), FETCH, 0),
        }
    }

    fn find_request(&self) -> FindCoordinatorRequest {
        let mut request = FindCoordinatorRequest::default();
        request.key = StrBytes::from(self.name.as_str());
        request.key_type = 1;
        request
    }

    fn init_request(&self) -> InitProducerIdRequest {
        let mut request = InitProducerIdRequest::default();
        request.transactional_id = Some(StrBytes::from(self.name.as_str()));
        request.transaction_timeout_ms = 60_000;
        request.producer_id = -1;
        request.producer_epoch = -1;
        request
    }

    fn produce_request(&self, now: i64, at: usize) -> ProduceRequest {
        let transaction = self.history.last();
        let part = transaction.and_then(|transaction| transaction.plan.get(at));
        let (partition, values) = part.cloned().unwrap_or_default();
        let sequence = self.sequences.get(&partition).copied().unwrap_or(0);
        let (id, epoch) = self.identity;
        let producer = BatchProducer {
            id: ProducerId::new(id.cast_unsigned()),
            epoch: ProducerEpoch::new(epoch.cast_unsigned()),
            base_sequence: Some(BatchSequence::new(sequence)),
        };
        let mut builder = BatchBuilder::new(now).producer(producer).transactional();
        for value in &values {
            reminder::push(&mut builder, self.topic, now, value);
        }
        let mut data = PartitionProduceData::default();
        data.index = partition;
        data.records = Some(builder.build().freeze());
        let mut topic = TopicProduceData::default();
        topic.name = StrBytes::from(self.topic);
        topic.partition_data = vec![data];
        let mut request = ProduceRequest::default();
        request.transactional_id = Some(StrBytes::from(self.name.as_str()));
        request.acks = -1;
        request.timeout_ms = 60_000;
        request.topic_data = vec![topic];
        request
    }

    fn offsets_request(&self) -> TxnOffsetCommitRequest {
        let mut entry = TxnOffsetCommitRequestPartition::default();
        entry.committed_offset = i64::try_from(self.history.len()).unwrap_or(i64::MAX);
        entry.committed_leader_epoch = -1;
        let mut topic = TxnOffsetCommitRequestTopic::default();
        topic.name = StrBytes::from(self.topic);
        topic.partitions = vec![entry];
        let mut request = TxnOffsetCommitRequest::default();
        request.transactional_id = StrBytes::from(self.name.as_str());
        request.group_id = StrBytes::from(self.name.as_str());
        (request.producer_id, request.producer_epoch) = self.identity;
        request.generation_id_or_member_epoch = -1;
        request.topics = vec![topic];
        request
    }

    fn end_request(&mut self) -> EndTxnRequest {
        let mut request = EndTxnRequest::default();
        request.transactional_id = StrBytes::from(self.name.as_str());
        (request.producer_id, request.producer_epoch) = self.identity;
        if let Some(transaction) = self.history.last_mut() {
            request.committed = transaction.wants_commit;
            if transaction.wants_commit {
                transaction.fate = Fate::Doubtful;
            }
        }
        request
    }

    fn fetch_request(&self) -> OffsetFetchRequest {
        let mut topic = OffsetFetchRequestTopic::default();
        topic.name = StrBytes::from(self.topic);
        topic.partition_indexes = vec![0];
        let mut request = OffsetFetchRequest::default();
        request.group_id = StrBytes::from(self.name.as_str());
        request.topics = Some(vec![topic]);
        request.require_stable = true;
        request
    }

    /// The error code of the answer, if there is one.
    fn take_answer(&mut self, world: &mut dyn Network, connection: ConnectionId) -> Option<i16> {
        let inbox = world.inbox(connection)?;
        match self.step {
            Step::Find => {
                response::<FindCoordinatorRequest>(inbox, FIND).map(|(_, answer)| answer.error_code)
            }
            Step::Init => response::<InitProducerIdRequest>(inbox, INIT).map(|(_, answer)| {
                if answer.error_code == 0 {
                    self.begin_epoch((answer.producer_id, answer.producer_epoch));
                }
                answer.error_code
            }),
            Step::Write(_) => response::<ProduceRequest>(inbox, PRODUCE).map(|(_, answer)| {
                let topic = answer.responses.first();
                let part = topic.and_then(|topic| topic.partition_responses.first());
                part.map_or(-1, |part| part.error_code)
            }),
            Step::Offsets => {
                response::<TxnOffsetCommitRequest>(inbox, OFFSETS).map(|(_, answer)| {
                    let topic = answer.topics.first();
                    let part = topic.and_then(|topic| topic.partitions.first());
                    part.map_or(-1, |part| part.error_code)
                })
            }
            Step::End => response::<EndTxnRequest>(inbox, END).map(|(_, answer)| {
                if answer.error_code == 0 {
                    self.begin_epoch((answer.producer_id, answer.producer_epoch));
                }
                answer.error_code
            }),
            Step::Fetch | Step::Rest | Step::Done => response::<OffsetFetchRequest>(inbox, FETCH)
                .map(|(_, answer)| {
                    let topic = answer.topics.first();
                    let part = topic.and_then(|topic| topic.partitions.first());
                    self.offset = part.map(|part| part.committed_offset);
                    let code = part.map_or(-1, |part| part.error_code);
                    if answer.error_code == 0 {
                        code
                    } else {
                        answer.error_code
                    }
                }),
        }
    }

    fn begin_epoch(&mut self, identity: (i64, i16)) {
        self.identity = identity;
        self.sequences.clear();
    }

    fn handle_answer(&mut self, code: i16) {
        match code {
            0 => {
                self.retries = 0;
                self.go_on();
            }
            // Not there yet, loading, or the last transaction is still being completed, so retry.
            3 | 5 | 6 | 7 | 14 | 15 | 16 | 19 | 51 | 88 => {
                self.retries += 1;
                if self.retries > RETRIES_MAX {
                    self.record_finding(format!(
                        "refused with error {code}, however often it is tried"
                    ));
                }
            }
            fatal => self.record_finding(format!("refused with error {fatal}")),
        }
    }

    fn go_on(&mut self) {
        self.step = match self.step {
            Step::Find => Step::Init,
            Step::Init => Step::Rest,
            Step::Write(at) => self.written(at),
            Step::Offsets => Step::End,
            Step::End => {
                if let Some(transaction) = self.history.last_mut()
                    && transaction.wants_commit
                {
                    transaction.fate = Fate::Committed;
                }
                Step::Rest
            }
            Step::Fetch | Step::Done => Step::Done,
            Step::Rest => Step::Rest,
        };
    }

    fn written(&mut self, at: usize) -> Step {
        let plan = self.history.last().map(|transaction| &transaction.plan);
        let part = plan.and_then(|plan| plan.get(at));
        if let Some((partition, values)) = part {
            let next = self.sequences.entry(*partition).or_default();
            *next += u32::try_from(values.len()).unwrap_or(0);
        }
        let is_last = plan.is_none_or(|plan| at + 1 >= plan.len());
        if is_last {
            Step::Offsets
        } else {
            Step::Write(at + 1)
        }
    }

    fn record_finding(&mut self, what: String) {
        let what = format!("{} at {:?}: {what}", self.name, self.step);
        self.finding.get_or_insert(what);
    }

    /// Checks the records that a reader of committed records found, per partition and in order.
    ///
    /// # Errors
    /// One sentence: what was lost, repeated, torn apart, or visible although it was aborted.
    pub fn judge(&self, read: &BTreeMap<i32, Vec<Vec<u8>>>) -> Result<(), String> {
        let mut committed = Vec::new();
        for (number, transaction) in self.history.iter().enumerate() {
            if self.is_visible(number, transaction, read)? {
                committed.push(number);
            }
        }
        for (partition, values) in read {
            let own = format!("{}:", self.name).into_bytes();
            let found: Vec<_> = values.iter().filter(|one| one.starts_with(&own)).collect();
            let written = committed
                .iter()
                .filter_map(|number| self.history.get(*number));
            let written = written.flat_map(|one| &one.plan);
            let written = written.filter(|(place, _)| place == partition);
            let expected: Vec<_> = written.flat_map(|(_, values)| values).collect();
            if found != expected {
                return Err(format!(
                    "{}: partition {partition} repeats or reorders records",
                    self.name
                ));
            }
        }
        self.judge_offset(committed.last().copied())
    }

    fn is_visible(
        &self,
        number: usize,
        transaction: &Transaction,
        read: &BTreeMap<i32, Vec<Vec<u8>>>,
    ) -> Result<bool, String> {
        let written = transaction.plan.iter();
        let written = written
            .flat_map(|(partition, values)| values.iter().map(move |value| (partition, value)));
        let (mut seen, mut missing) = (0, 0);
        for (partition, value) in written {
            let is_there = read.get(partition).is_some_and(|all| all.contains(value));
            *(if is_there { &mut seen } else { &mut missing }) += 1;
        }
        let what = match (transaction.fate, seen, missing) {
            (Fate::Committed, _, 0) | (Fate::Doubtful, 1.., 0) => return Ok(true),
            (Fate::Aborted | Fate::Doubtful, 0, 1..) => return Ok(false),
            // The transaction has only an offset, so the group's offset decides.
            (fate, 0, 0) => {
                let offset = i64::try_from(number + 1).ok();
                return Ok(fate == Fate::Doubtful && self.offset == offset);
            }
            (Fate::Committed, ..) => "was committed and is not whole",
            (Fate::Aborted, ..) => "was aborted and is visible",
            (Fate::Doubtful, ..) => "is half visible",
        };
        let name = &self.name;
        Err(format!(
            "{name}: transaction {number} {what}: {seen} records there, {missing} not"
        ))
    }

    fn judge_offset(&self, last: Option<usize>) -> Result<(), String> {
        // The offset of a transaction is one more than its number; nothing committed reads as -1.
        let expected = last.map_or(-1, |last| i64::try_from(last + 1).unwrap_or(i64::MAX));
        if self.offset == Some(expected) {
            return Ok(());
        }
        Err(format!(
            "{}: the group is at {:?} instead of {expected}",
            self.name, self.offset
        ))
    }
}
