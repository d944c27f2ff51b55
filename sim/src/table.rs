//! A simulated writer of a compacted topic: values and tombstones for a few keys.
//!
//! Owns: the last value of each key.
//! Never: goes on before a write is acknowledged; it repeats the write after a crash.
//! Invariants: compaction loses no last value and brings no deleted key back.
//! Source: docs/design/kafka.md#compaction, docs/design/storage.md#retention.

use std::time::Duration;

use bytes::Bytes;
use kafka_wire::produce_request::ProduceRequest;
use model::batch::{BatchBuilder, NewRecord};
use model::ids::ConnectionId;
use model::time::Instant;

use crate::client::{Newest, PRODUCE, Reader, Writes, frame, produce_request, response};
use crate::network::{Network, Target};

/// Keys in use at a time. The window moves on, so that most keys end in compacted segments.
const WINDOW: u64 = 16;
/// Writes after which the window moves by one key.
const WRITES_PER_KEY: u64 = 4;
/// Time between two writes.
const PAUSE: Duration = Duration::from_millis(5);

/// Writes partition 0 of a compacted topic.
#[derive(Debug)]
pub struct Table {
    topic: &'static str,
    connection: Option<ConnectionId>,
    /// The request that is not acknowledged.
    pending: Option<Bytes>,
    next_at: Instant,
    written: u64,
    /// Whether a tombstone deletes the oldest live key. A replica that misses it then keeps that key for ever.
    is_queue: bool,
    newest: Newest,
}

impl Table {
    /// A writer of `topic`.
    #[must_use]
    pub fn new(topic: &'static str) -> Self {
        Self {
            topic,
            connection: None,
            pending: None,
            next_at: Instant::from_nanos(0),
            written: 0,
            is_queue: false,
            newest: Newest::new(),
        }
    }

    pub(crate) fn queue(topic: &'static str) -> Self {
        Self {
            is_queue: true,
            ..Self::new(topic)
        }
    }

    /// Whether every write is acknowledged.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.pending.is_none()
    }

    /// Takes the answer, and writes again or goes on.
    pub fn work(&mut self, world: &mut dyn Network, writes: Writes) {
        match self.connection.and_then(|id| world.inbox(id)) {
            None => self.connection = Some(world.connect()),
            Some(_) if self.is_idle() => {}
            Some(inbox) => {
                let Some((_, answer)) = response::<ProduceRequest>(inbox, PRODUCE) else {
                    return;
                };
                let topics = answer.responses.iter();
                let mut partitions = topics.flat_map(|topic| &topic.partition_responses);
                let code = partitions
                    .next()
                    .map_or(-1, |partition| partition.error_code);
                if !world.excuses(code) && code == 0 {
                    self.pending = None;
                }
            }
        }
        if self.is_idle() && writes == Writes::More && world.now().instant >= self.next_at {
            self.pending = Some(self.next_write(world));
        }
        if let Some((connection, request)) = self.connection.zip(self.pending.clone()) {
            world.send(connection, Target::Leader(self.topic, 0), request);
        }
    }

    /// Compares what was read with what was written; the number of records that compaction removed.
    ///
    /// # Errors
    /// A key has another value than its last one.
    pub fn judge(&self, reader: &Reader) -> Result<u64, String> {
        for (key, last) in &self.newest {
            let read = reader.newest().get(key).and_then(Option::as_ref);
            if read != last.as_ref() {
                return Err(format!("key {key:?} reads as {read:?} instead of {last:?}"));
            }
        }
        Ok(self.written.saturating_sub(reader.records().len() as u64))
    }

    fn next_write(&mut self, world: &mut dyn Network) -> Bytes {
        let now = world.now();
        self.next_at = now.instant.after(PAUSE);
        self.written += 1;
        let key = (self.written / WRITES_PER_KEY + world.prng().below(WINDOW)).to_be_bytes();
        let value = world
            .prng()
            .chance(2, 3)
            .then(|| self.written.to_be_bytes().to_vec());
        let mut live = self.newest.iter().filter(|(_, value)| value.is_some());
        let oldest = (self.is_queue && value.is_none())
            .then(|| live.next())
            .flatten();
        let key = oldest.map_or(key.to_vec(), |(key, _)| key.clone());
        let mut builder = BatchBuilder::new(now.wall.as_millis());
        let pushed = builder.push(&NewRecord {
            timestamp_ms: now.wall.as_millis(),
            key: Some(&key),
            value: value.as_deref(),
            headers: &[],
        });
        assert!(pushed.is_ok(), "a small record fits");
        self.newest.insert(key, value);
        frame(&produce_request(self.topic, 0, builder), PRODUCE, 0)
    }
}
