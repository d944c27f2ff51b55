//! What a guest asks of its host.
//!
//! Owns: answers and appends that were not taken yet, writes that were not reported yet, wake-ups.
//! Never: looks into a record; decides what follows a write.
//! Invariants: every write has its entry until it is reported or its partition is given up.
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

/// Numbers up to here are free for what was read when a partition was loaded: it is older than every write.
const LOADED_MAX: u64 = 1 << 48;

/// Bits of a write's number below its series.
const SERIES_SHIFT: u32 = 56;

impl WriteId {
    /// The write with this number in a series.
    #[must_use]
    pub const fn of(series: u64, number: u64) -> Self {
        Self(series << SERIES_SHIFT | number)
    }

    /// The series of the desk that it was left on.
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

/// What is to be carried out.
#[derive(Debug)]
pub enum Output {
    /// Answer a command.
    Reply {
        /// Where to.
        origin: Origin,
        /// What.
        reply: Reply,
    },
    /// Append these records, in one batch, to this partition; report what became of them.
    Append {
        /// Correlation.
        write: WriteId,
        /// Where to.
        partition: TopicPartition,
        /// At least one.
        records: Vec<Record>,
        /// In whose transaction.
        producer: Option<Identity>,
    },
}

/// Where a guest leaves what it wants done. `Then` is what follows a write, `Timer` whose deadline a wake-up is.
#[derive(Debug)]
pub struct Desk<Then, Timer> {
    /// Deadlines.
    pub timers: Timers<Timer>,
    outputs: VecDeque<Output>,
    writes: BTreeMap<WriteId, (TopicPartition, Then)>,
    last_write: u64,
}

impl<Then, Timer> Desk<Then, Timer> {
    /// An empty desk. A report says nothing but the number of a write: `series` keeps those of a shard's guests apart.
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

    /// What follows a write that is reported; `None` if its partition was given up.
    pub fn take_write(&mut self, write: WriteId) -> Option<Then> {
        self.writes.remove(&write).map(|(_, then)| then)
    }

    /// Takes what would have followed the writes of a partition that is given up, oldest first. What was not handed out yet
    /// is written no more: the log is another's now.
    pub fn take_writes_of(&mut self, partition: TopicPartition) -> Vec<Then> {
        self.outputs.retain(|output| match output {
            Output::Reply { .. } => true,
            Output::Append { partition: at, .. } => *at != partition,
        });
        let of_partition = self.writes.extract_if(.., |_, (at, _)| *at == partition);
        of_partition.map(|(_, (_, then))| then).collect()
    }

    /// Whether no write is on its way.
    #[cfg(test)]
    pub fn is_idle(&self) -> bool {
        self.writes.is_empty()
    }
}

/// One batch of records, in the transaction of `producer` if there is one; `None` if they do not fit one.
pub fn batch_of(now: Now, records: &[Record], producer: Option<Identity>) -> Option<BytesMut> {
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
