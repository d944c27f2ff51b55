//! Simulated Kafka clients: an idempotent producer and a reader, over real frames.
//!
//! Owns: requests, retries after a broken connection, sequence numbers, acknowledgements.
//! Never: sees inside the broker.
//! Invariants: a producer resends unacknowledged batches in order, with the same sequences, as real ones do.
//! Source: KIP-98, docs/design/kafka.md#idempotence.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::{Buf, Bytes, BytesMut};
use kafka_wire::create_topics_request::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use kafka_wire::fetch_request::{FetchPartition, FetchRequest, FetchTopic};
use kafka_wire::fetch_response::PartitionData;
use kafka_wire::init_producer_id_request::InitProducerIdRequest;
use kafka_wire::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use kafka_wire::{
    OutboundFrameLimits, RequestResponsePair, encode_request, response_header_version_for,
};
use kafka_wire_core::{ApiVersion, DecodeLimits, Decoder, KafkaDecode, StrBytes};
use model::batch::{BatchBuilder, BatchInfo, BatchProducer, Batches, Marker, Outcome, Records};
use model::ids::{BatchSequence, ConnectionId, ProducerEpoch, ProducerId};

use crate::network::{Network, Target};
use crate::reminder;

/// Version of Produce that names topics by name.
pub(crate) const PRODUCE: ApiVersion = ApiVersion::new(9);
/// Version of Fetch that names topics by name.
const FETCH: ApiVersion = ApiVersion::new(12);
/// Version of CreateTopics.
pub(crate) const CREATE: ApiVersion = ApiVersion::new(5);
/// Version of InitProducerId.
const INIT: ApiVersion = ApiVersion::new(2);
/// Requests one producer has under way, the ceiling of idempotence.
const IN_FLIGHT: usize = 5;

/// Refusals in a row of one producer that no honest run comes near: topics appear within milliseconds, and one
/// batch out of order takes at most [`IN_FLIGHT`] others with it.
const RETRIES_MAX: u32 = 2_000;

/// The error that every client retries.
pub(crate) const NOT_LEADER: i16 = 6;

/// Makes one frame.
pub fn frame<R: RequestResponsePair>(request: &R, version: ApiVersion, correlation: i32) -> Bytes {
    let mut out = BytesMut::new();
    let limits = OutboundFrameLimits::new(model::limits::FRAME_BYTES_MAX);
    let name = Some(StrBytes::from("sim"));
    let encoded = encode_request(&mut out, correlation, name, request, version, limits);
    assert!(
        encoded.is_ok(),
        "the simulation makes valid requests: {encoded:?}"
    );
    out.freeze()
}

/// Takes one response off the front of an inbox, if it is whole.
pub fn response<R: RequestResponsePair>(
    inbox: &mut BytesMut,
    version: ApiVersion,
) -> Option<(i32, R::Response)> {
    let len = inbox
        .first_chunk::<4>()
        .map(|prefix| i32::from_be_bytes(*prefix))?;
    let len = usize::try_from(len).ok()?;
    if inbox.len() < 4 + len {
        return None;
    }
    inbox.advance(4);
    let mut body = inbox.split_to(len).freeze();
    let correlation = body.get_i32();
    if response_header_version_for::<R>(version).is_ok_and(|header| header >= 1) {
        body.advance(1);
    }
    let mut decoder = Decoder::new(body, DecodeLimits::default()).ok()?;
    let decoded = R::Response::decode(&mut decoder, version);
    assert!(
        decoded.is_ok(),
        "the broker sends valid responses: {:?}",
        decoded.as_ref().err()
    );
    decoded.ok().map(|response| (correlation, response))
}

/// Where a record was acknowledged, and what it holds.
pub type Acknowledged = BTreeMap<(i32, i64), Vec<u8>>;

#[derive(Clone, Debug)]
struct Unacknowledged {
    correlation: i32,
    partition: i32,
    sequence: u32,
    values: Vec<Vec<u8>>,
    timestamp: i64,
    is_sent: bool,
}

/// The settings of a producer that writes to one partition of a cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pinned {
    pub(crate) partition: i32,
    pub(crate) acks: i16,
    pub(crate) timeout_ms: i32,
}

/// An idempotent producer.
#[derive(Debug)]
pub struct Producer {
    name: u32,
    topic: &'static str,
    partitions: i32,
    pinned: Option<Pinned>,
    /// How often in a row the oldest batch was refused as out of order.
    gaps: u32,
    connection: Option<ConnectionId>,
    identity: Option<(i64, i16)>,
    is_asking: bool,
    next_correlation: i32,
    next_sequence: BTreeMap<i32, u32>,
    sent: u64,
    queue: VecDeque<Unacknowledged>,
    acknowledged: Acknowledged,
    retries: u32,
    finding: Option<String>,
}

impl Producer {
    /// A producer that writes to `partitions` partitions of `topic`; `name` distinguishes its records.
    #[must_use]
    pub fn new(name: u32, topic: &'static str, partitions: i32) -> Self {
        Self {
            name,
            topic,
            partitions,
            pinned: None,
            gaps: 0,
            connection: None,
            identity: None,
            is_asking: false,
            next_correlation: 1,
            next_sequence: BTreeMap::new(),
            sent: 0,
            queue: VecDeque::new(),
            acknowledged: BTreeMap::new(),
            retries: 0,
            finding: None,
        }
    }

    pub(crate) fn pinned(name: u32, topic: &'static str, pinned: Pinned) -> Self {
        Self {
            pinned: Some(pinned),
            ..Self::new(name, topic, 1)
        }
    }

    /// Whether the leader lacks a batch that was acknowledged. One such refusal proves nothing, because the batch before may
    /// have been in flight.
    pub(crate) fn is_out_of_order(&self) -> bool {
        self.gaps > 2
    }

    /// Removes the acknowledgements that have arrived since the last call.
    pub(crate) fn take_acknowledged(&mut self) -> Acknowledged {
        std::mem::take(&mut self.acknowledged)
    }

    /// The records acknowledged so far.
    #[must_use]
    pub fn acknowledged(&self) -> &Acknowledged {
        &self.acknowledged
    }

    /// The broker's first violation.
    #[must_use]
    pub fn finding(&self) -> Option<&str> {
        self.finding.as_deref()
    }

    fn record_finding(&mut self, what: String) {
        self.finding.get_or_insert(what);
    }

    /// Whether every record that was sent is acknowledged.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.queue.is_empty()
    }

    /// Takes the next steps: connects, gets an id, reads responses, sends and resends.
    pub fn work(&mut self, world: &mut dyn Network, writes: Writes) {
        let connection = match self.connection.filter(|id| world.inbox(*id).is_some()) {
            Some(connection) => connection,
            None => self.reconnect(world),
        };
        self.take_answers(world, connection);
        if self.identity.is_none() {
            self.ask(world, connection);
            return;
        }
        if writes == Writes::More && self.has_room() {
            self.make(world);
        }
        self.send_unsent(world, connection);
    }

    fn has_room(&self) -> bool {
        let Some(oldest) = self.queue.front().filter(|_| self.pinned.is_some()) else {
            return self.queue.len() < IN_FLIGHT;
        };
        // A leader takes any sequence from an unknown producer, so the first batch travels alone. It remembers only the last
        // five batches, so the window starts at the oldest unanswered one.
        oldest.sequence > 0 && (oldest.correlation..self.next_correlation).len() < IN_FLIGHT
    }

    fn reconnect(&mut self, world: &mut dyn Network) -> ConnectionId {
        let connection = world.connect();
        self.connection = Some(connection);
        self.is_asking = false;
        self.queue
            .iter_mut()
            .for_each(|batch| batch.is_sent = false);
        connection
    }

    fn ask(&mut self, world: &mut dyn Network, connection: ConnectionId) {
        if !self.is_asking {
            self.is_asking = true;
            let mut request = InitProducerIdRequest::default();
            request.transactional_id = None;
            request.transaction_timeout_ms = 60_000;
            request.producer_id = -1;
            request.producer_epoch = -1;
            world.send(connection, Target::Any, frame(&request, INIT, 0));
        }
    }

    fn take_answers(&mut self, world: &mut dyn Network, connection: ConnectionId) {
        while let Some(inbox) = world.inbox(connection) {
            if self.identity.is_none() {
                let Some((_, answer)) = response::<InitProducerIdRequest>(inbox, INIT) else {
                    return;
                };
                self.is_asking = false;
                if world.excuses(answer.error_code) {
                    return;
                }
                assert_eq!(answer.error_code, 0, "a plain producer gets an id");
                self.identity = Some((answer.producer_id, answer.producer_epoch));
            } else {
                let Some((correlation, answer)) = response::<ProduceRequest>(inbox, PRODUCE) else {
                    return;
                };
                let partition = answer
                    .responses
                    .first()
                    .and_then(|topic| topic.partition_responses.first());
                let outcome =
                    partition.map(|partition| (partition.error_code, partition.base_offset));
                let (code, base) = outcome.unwrap_or((-1, -1));
                let code = if world.excuses(code) {
                    NOT_LEADER
                } else {
                    code
                };
                self.handle_answer(correlation, (code, base));
            }
        }
    }

    fn handle_answer(&mut self, correlation: i32, (error, base): (i16, i64)) {
        let Some(at) = self
            .queue
            .iter()
            .position(|batch| batch.correlation == correlation)
        else {
            return;
        };
        match error {
            0 => {
                let Some(batch) = self.queue.remove(at) else {
                    return;
                };
                (self.retries, self.gaps) = (0, 0);
                for (offset, value) in (base..).zip(batch.values) {
                    let place = (batch.partition, offset);
                    if self.acknowledged.insert(place, value).is_some() {
                        self.record_finding(format!("two records acknowledged at {place:?}"));
                    }
                }
            }
            // The partition does not exist or has no leader yet, so retry. Its later batches are
            // refused as out of order and resent too.
            3 | 5 | 6 | 7 | 45 => {
                if let Some(batch) = self.queue.get_mut(at) {
                    batch.is_sent = false;
                }
                self.retries += 1;
                self.gaps += u32::from(error == 45 && at == 0);
                if self.retries > RETRIES_MAX {
                    self.record_finding(format!(
                        "refused with error {error}, however often it is tried"
                    ));
                }
            }
            fatal => self.record_finding(format!("refused with error {fatal}")),
        }
    }

    fn make(&mut self, world: &mut dyn Network) {
        let partitions = u64::from(self.partitions.cast_unsigned());
        let partition = i32::try_from(world.prng().below(partitions)).unwrap_or(0);
        let partition = self.pinned.map_or(partition, |pinned| pinned.partition);
        let records = 1 + world.prng().below(4);
        let mut values = Vec::new();
        for _ in 0..records {
            let padding = match world.prng().below(40) {
                0 => world.prng().below(60_000),
                _ => world.prng().below(600),
            };
            let mut value = format!("{}:{}:", self.name, self.sent).into_bytes();
            value.resize(value.len() + usize::try_from(padding).unwrap_or(0), b'.');
            self.sent += 1;
            values.push(value);
        }
        let next = self.next_sequence.entry(partition).or_default();
        let sequence = *next;
        *next += u32::try_from(values.len()).unwrap_or(0);
        let correlation = self.next_correlation;
        self.next_correlation += 1;
        let timestamp = world.now().wall.as_millis();
        self.queue.push_back(Unacknowledged {
            correlation,
            partition,
            sequence,
            values,
            timestamp,
            is_sent: false,
        });
    }

    fn send_unsent(&mut self, world: &mut dyn Network, connection: ConnectionId) {
        // In order: nothing overtakes an earlier batch of its partition that must be sent again.
        let Some(identity) = self.identity else {
            return;
        };
        for index in 0..self.queue.len() {
            let Some(batch) = self.queue.get(index) else {
                return;
            };
            if !batch.is_sent {
                let request = self.request(batch, identity);
                let leader = Target::Leader(self.topic, batch.partition);
                world.send(
                    connection,
                    leader,
                    frame(&request, PRODUCE, batch.correlation),
                );
            }
            if let Some(batch) = self.queue.get_mut(index) {
                batch.is_sent = true;
            }
        }
    }

    fn request(&self, batch: &Unacknowledged, (id, epoch): (i64, i16)) -> ProduceRequest {
        let producer = BatchProducer {
            id: ProducerId::new(id.cast_unsigned()),
            epoch: ProducerEpoch::new(epoch.cast_unsigned()),
            base_sequence: Some(BatchSequence::new(batch.sequence)),
        };
        let mut builder = BatchBuilder::new(batch.timestamp).producer(producer);
        for value in &batch.values {
            reminder::push(&mut builder, self.topic, batch.timestamp, value);
        }
        let mut request = produce_request(self.topic, batch.partition, builder);
        if let Some(pinned) = self.pinned {
            (request.acks, request.timeout_ms) = (pinned.acks, pinned.timeout_ms);
        }
        request
    }
}

/// A request that writes one batch.
pub(crate) fn produce_request(name: &str, index: i32, builder: BatchBuilder) -> ProduceRequest {
    let mut partition = PartitionProduceData::default();
    partition.index = index;
    partition.records = Some(builder.build().freeze());
    let mut topic = TopicProduceData::default();
    topic.name = StrBytes::from(name);
    topic.partition_data = vec![partition];
    let mut request = ProduceRequest::default();
    request.acks = -1;
    request.timeout_ms = 60_000;
    request.topic_data = vec![topic];
    request
}

/// A request that creates a topic. A factor of -1 asks for the default.
pub(crate) fn creation(
    name: &str,
    (partitions, factor): (i32, i16),
    configs: &[(&str, &str)],
) -> Bytes {
    let mut topic = CreatableTopic::default();
    topic.name = StrBytes::from(name);
    topic.num_partitions = partitions;
    topic.replication_factor = factor;
    for (name, value) in configs {
        let mut config = CreatableTopicConfig::default();
        (config.name, config.value) = (StrBytes::from(*name), Some(StrBytes::from(*value)));
        topic.configs.push(config);
    }
    let mut request = CreateTopicsRequest::default();
    request.topics = vec![topic];
    request.timeout_ms = 10_000;
    frame(&request, CREATE, 1)
}

/// Whether a producer makes new records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writes {
    /// As many as it may have under way.
    More,
    /// Only unacknowledged batches.
    Nothing,
}

/// Which records a reader wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// All of them.
    All,
    /// None of a transaction that is open or aborted.
    Committed,
}

/// The last value of each key; `None` is a tombstone.
pub type Newest = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// Reads one partition from its start to its end.
#[derive(Debug)]
pub struct Reader {
    topic: &'static str,
    partition: i32,
    connection: Option<ConnectionId>,
    is_asking: bool,
    next: i64,
    wanted: Wanted,
    aborting: BTreeSet<i64>,
    records: Vec<(i64, Vec<u8>)>,
    newest: Newest,
    is_done: bool,
    is_out_of_range: bool,
    /// Whether the reader stops after each response until it is resumed.
    is_paced: bool,
    /// Empty for none.
    rack: &'static str,
    /// The broker that the reader was referred to. It stays there until an error or another referral.
    referred: Option<i32>,
    finding: Option<String>,
}

impl std::fmt::Display for Reader {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (topic, partition, next) = (self.topic, self.partition, self.next);
        write!(out, "the reader of {topic}/{partition} at offset {next}")
    }
}

impl Reader {
    /// A reader of one partition.
    #[must_use]
    pub fn new(topic: &'static str, partition: i32, wanted: Wanted) -> Self {
        Self {
            topic,
            partition,
            wanted,
            aborting: BTreeSet::new(),
            connection: None,
            is_asking: false,
            next: 0,
            records: Vec::new(),
            newest: Newest::new(),
            is_done: false,
            is_out_of_range: false,
            is_paced: false,
            rack: "",
            referred: None,
            finding: None,
        }
    }

    /// Moves a new reader to an offset.
    pub(crate) fn at(self, next: i64) -> Self {
        Self { next, ..self }
    }

    /// Puts a new reader into a rack.
    pub(crate) fn within(self, rack: &'static str) -> Self {
        Self { rack, ..self }
    }

    pub(crate) fn referred(&self) -> Option<i32> {
        self.referred
    }

    /// Allows one more fetch, which waits for new records.
    pub(crate) fn resume(&mut self) {
        (self.is_paced, self.is_done) = (true, false);
    }

    pub(crate) fn position(&self) -> i64 {
        self.next
    }

    pub(crate) fn is_out_of_range(&self) -> bool {
        self.is_out_of_range
    }

    /// Whether the end was reached.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.is_done
    }

    /// The last value of each key that was read.
    #[must_use]
    pub fn newest(&self) -> &Newest {
        &self.newest
    }

    /// The records read: (offset, value), in order.
    #[must_use]
    pub fn records(&self) -> &[(i64, Vec<u8>)] {
        &self.records
    }

    /// The broker's first violation.
    #[must_use]
    pub fn finding(&self) -> Option<&str> {
        self.finding.as_deref()
    }

    /// Takes the next steps.
    pub fn work(&mut self, world: &mut dyn Network) {
        let connection = match self.connection.filter(|id| world.inbox(*id).is_some()) {
            Some(connection) => connection,
            None => {
                (self.is_asking, self.referred) = (false, None);
                *self.connection.insert(world.connect())
            }
        };
        if let Some((_, answer)) = world
            .inbox(connection)
            .and_then(|inbox| response::<FetchRequest>(inbox, FETCH))
        {
            self.is_asking = false;
            let partition = answer
                .responses
                .first()
                .and_then(|topic| topic.partitions.first());
            let code = partition.map_or(answer.error_code, |partition| partition.error_code);
            let is_retriable = world.excuses(code) || matches!(code, 3 | 5 | 6);
            self.referred.take_if(|_| code != 0);
            if let Some(partition) = partition.filter(|one| one.preferred_read_replica >= 0) {
                assert!(
                    !self.rack.is_empty(),
                    "only a consumer with a rack is referred"
                );
                self.referred = Some(partition.preferred_read_replica);
            } else if let Some(partition) = partition.filter(|partition| partition.error_code == 0)
            {
                self.read_batches(partition);
            } else if !is_retriable {
                let place = (self.partition, self.next);
                self.is_out_of_range = code == 1;
                self.finding
                    .get_or_insert(format!("reading at {place:?} gives error {code}"));
            }
        }
        if !self.is_asking && !self.is_done {
            self.is_asking = true;
            let leader = Target::Leader(self.topic, self.partition);
            let request = self.request(world.leader_epoch(&leader));
            let target = self.referred.map_or(leader, Target::Broker);
            world.send(connection, target, frame(&request, FETCH, 0));
        }
    }

    fn read_batches(&mut self, partition: &PartitionData) {
        assert!(partition.records.is_some(), "records are never null");
        let bytes = partition.records.clone().unwrap_or_default();
        let mut aborted = partition.aborted_transactions.clone().unwrap_or_default();
        aborted.sort_by_key(|one| Reverse(one.first_offset));
        let mut scratch = Vec::new();
        let from = self.next;
        for batch in Batches::new(&bytes) {
            assert!(
                batch.is_ok(),
                "stored batches are whole and valid: {:?}",
                batch.as_ref().err()
            );
            let Ok((info, batch)) = batch else { return };
            self.next = self.next.max(info.last_offset().to_wire() + 1);
            while let Some(begun) = aborted.pop_if(|one| one.first_offset < self.next) {
                self.aborting.insert(begun.producer_id);
            }
            if self.is_left_out(batch, &info) {
                continue;
            }
            let Ok(records) = Records::open(batch, &info, &mut scratch) else {
                return;
            };
            for record in records.filter_map(Result::ok) {
                let offset = record.offset(&info).to_wire();
                if offset >= from {
                    let keyed = |key: &[u8]| (key.to_vec(), record.value.map(<[u8]>::to_vec));
                    self.newest.extend(record.key.map(keyed));
                    self.records
                        .push((offset, record.value.unwrap_or_default().to_vec()));
                }
            }
        }
        self.is_done = self.is_paced || self.next >= partition.high_watermark;
    }

    /// Whether a batch is a marker, or of a transaction that such a reader must not see.
    fn is_left_out(&mut self, batch: &[u8], info: &BatchInfo) -> bool {
        let producer = info
            .producer
            .map(|producer| producer.id.get().cast_signed());
        if let Ok(Some(marker)) = Marker::read(batch, info) {
            if let Some(producer) = producer.filter(|_| marker.outcome == Outcome::Aborted) {
                self.aborting.remove(&producer);
            }
            return true;
        }
        info.is_transactional && producer.is_some_and(|id| self.aborting.contains(&id))
    }

    fn request(&self, leader_epoch: i32) -> FetchRequest {
        let mut partition = FetchPartition::default();
        partition.partition = self.partition;
        partition.current_leader_epoch = leader_epoch;
        partition.fetch_offset = self.next;
        partition.last_fetched_epoch = -1;
        partition.log_start_offset = -1;
        partition.partition_max_bytes = 1 << 20;
        let mut topic = FetchTopic::default();
        topic.topic = StrBytes::from(self.topic);
        topic.partitions = vec![partition];
        let mut request = FetchRequest::default();
        request.replica_id = -1;
        request.max_wait_ms = if self.is_paced { 400 } else { 10 };
        request.min_bytes = 1;
        request.max_bytes = 1 << 20;
        request.session_epoch = -1;
        request.rack_id = StrBytes::from(self.rack);
        request.isolation_level = i8::from(self.wanted == Wanted::Committed);
        request.topics = vec![topic];
        request
    }
}
