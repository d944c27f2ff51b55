//! A guest's output queue.
//!
//! Owns: answers and appends that were not taken yet, writes that were not reported yet, wake-ups.
//! Never: looks into a record; interprets a continuation.
//! Invariants: every write has its entry until it is reported or its partition is unloaded.
//! Source: docs/design/runtime.md#contracts.

use std::collections::{BTreeMap, VecDeque};

use api::transaction::Identity;
use api::{Origin, Reply};
use bytes::{Bytes, BytesMut};
use model::batch::{BatchBuilder, BatchInfo, BatchProducer, NewRecord};
use model::ids::TopicPartition;
use model::time::Now;

use super::timers::Timers;

/// Correlates an [`Output::Append`] with its report. Later writes have larger numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteId(pub u64);

/// Ids up to this value are reserved for replayed records, which are older than every write.
const LOADED_MAX: u64 = 1 << 48;

/// Bits of a write's number below its series.
const SERIES_SHIFT: u32 = 56;

impl WriteId {
    /// The write with this number in a series.
    #[must_use]
    pub const fn of(series: u64, number: u64) -> Self {
        debug_assert!(
            number < (1 << SERIES_SHIFT),
            "the number does not reach into the series"
        );
        debug_assert!(
            series < (1 << (u64::BITS - SERIES_SHIFT)),
            "the series fits its bits"
        );
        Self(series << SERIES_SHIFT | number)
    }

    /// The series of the desk that issued it.
    #[must_use]
    pub const fn series(self) -> u64 {
        self.0 >> SERIES_SHIFT
    }
}

/// A key and value of an internal topic; a `None` value is a tombstone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Versioned key, as in Kafka.
    pub key: Bytes,
    /// Versioned value, as in Kafka.
    pub value: Option<Bytes>,
}

/// An action for the host.
#[derive(Debug)]
pub enum Output {
    /// Answer a command.
    Reply {
        /// The destination.
        origin: Origin,
        /// The reply.
        reply: Reply,
    },
    /// Append these records, in one batch, to this partition; report the outcome.
    Append {
        /// Correlation.
        write: WriteId,
        /// The partition.
        partition: TopicPartition,
        /// At least one.
        records: Vec<Record>,
        /// The producer, if the write is transactional.
        producer: Option<Identity>,
    },
}

/// A guest's output queue. `Then` is the continuation of a write, and `Timer` is the key of a
/// timer.
#[derive(Debug)]
pub struct Desk<Then, Timer> {
    /// Deadlines.
    pub timers: Timers<Timer>,
    outputs: VecDeque<Output>,
    writes: BTreeMap<WriteId, (TopicPartition, Then)>,
    last_write: u64,
}

impl<Then, Timer> Desk<Then, Timer> {
    /// An empty desk. Reports carry only a write id, so `series` distinguishes the guests of a
    /// shard.
    #[must_use]
    pub fn new(series: u8) -> Self {
        Self {
            timers: Timers::default(),
            outputs: VecDeque::new(),
            writes: BTreeMap::new(),
            last_write: u64::from(series) << SERIES_SHIFT | LOADED_MAX,
        }
    }

    /// Answers a command.
    pub fn reply(&mut self, origin: Origin, reply: Reply) {
        self.outputs.push_back(Output::Reply { origin, reply });
    }

    /// Writes records as one batch; `then` comes back with the report.
    ///
    /// # Panics
    /// If there is no record.
    pub fn append(
        &mut self,
        partition: TopicPartition,
        records: Vec<Record>,
        then: Then,
    ) -> WriteId {
        self.append_as(None, (partition, records), then)
    }

    /// As [`Self::append`], in the transaction of a producer.
    ///
    /// # Panics
    /// If there is no record.
    pub fn append_as(
        &mut self,
        producer: Option<Identity>,
        (partition, records): (TopicPartition, Vec<Record>),
        then: Then,
    ) -> WriteId {
        assert!(!records.is_empty(), "a batch has at least one record");
        self.last_write += 1;
        let write = WriteId(self.last_write);
        assert_eq!(
            write.series(),
            WriteId(self.last_write - 1).series(),
            "write ids stay in their series"
        );
        debug_assert!(
            write.0 > LOADED_MAX,
            "a write is newer than every replayed record"
        );
        debug_assert!(
            self.writes
                .last_key_value()
                .is_none_or(|(last, _)| *last < write),
            "later writes have larger ids"
        );
        self.writes.insert(write, (partition, then));
        self.outputs.push_back(Output::Append {
            write,
            partition,
            records,
            producer,
        });
        write
    }

    /// Next thing to carry out, oldest first.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// Takes the continuation of a reported write; `None` if its partition was unloaded.
    pub fn take_write(&mut self, write: WriteId) -> Option<Then> {
        self.writes.remove(&write).map(|(_, then)| then)
    }

    /// Takes the continuations of an unloaded partition, oldest first. Queued appends are dropped,
    /// because the log has a new owner.
    pub fn take_writes_of(&mut self, partition: TopicPartition) -> Vec<Then> {
        self.outputs.retain(|output| match output {
            Output::Reply { .. } => true,
            Output::Append { partition: at, .. } => *at != partition,
        });
        let of_partition = self.writes.extract_if(.., |_, (at, _)| *at == partition);
        of_partition.map(|(_, (_, then))| then).collect()
    }

    /// Whether no write is in flight.
    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.writes.is_empty()
    }
}

/// One batch of records, in the transaction of `producer` if there is one; `None` if they do not fit one.
pub fn batch_of(now: Now, records: &[Record], producer: Option<Identity>) -> Option<BytesMut> {
    debug_assert!(!records.is_empty(), "a batch has at least one record");
    let timestamp_ms = now.wall.as_millis();
    let mut builder = BatchBuilder::new(timestamp_ms);
    if let Some(Identity { id, epoch }) = producer {
        let producer = BatchProducer {
            id,
            epoch,
            base_sequence: None,
        };
        builder = builder.producer(producer).transactional();
    }
    for record in records {
        let value = record.value.as_deref();
        let record = NewRecord {
            timestamp_ms,
            key: Some(&record.key),
            value,
            headers: &[],
        };
        builder.push(&record).ok()?;
    }
    let batch = builder.build();
    BatchInfo::parse_header(&batch).is_ok().then_some(batch)
}
