//! Where the records of a replay go: to standard output, or as copies into a topic.
//!
//! Owns: batching them; the partition, headers and timestamp of a copy.
//! Never: copies a header that would delay, drop or expire the copy for the original's sake.
//! Invariants: copies with one key, and keyless copies from one partition, stay in order. A copy counts when it is durable.
//! Source: docs/replay.md#copies.

use std::collections::BTreeMap;

use kafka_wire::metadata_response::MetadataResponseTopic;
use model::batch::Compression;
use model::instructions::{EXPIRE_AT, MISSED, PARKED_AT, PASS, TTL, is_waiting_header};
use model::partitioner::partition_for;

use super::{Link, Replay};
use crate::cli::client::Creates;
use crate::cli::clock;
use crate::cli::failure::{Failure, Kind};
use crate::cli::format::{RecordFormat, as_json};
use crate::cli::output::{self, Format};
use crate::cli::records::{self, NewRecord, ReadRecord, Target};

/// Bytes that wait at most, unless one record has more: half of what a topic takes by default.
const PENDING_BYTES_MAX: usize = 512 * 1024;
/// More than the bytes that frame a record or a header in a batch.
const FRAME_BYTES: usize = 32;
const REPLAYED_FROM: &str = "rmq-replayed-from";
/// Headers that tell of the original's delivery. With `rmq-id` a second replay would be dropped as a duplicate.
const LEFT_OUT: [&str; 6] = ["rmq-id", REPLAYED_FROM, PARKED_AT, PASS, MISSED, EXPIRE_AT];

pub(super) enum Sink {
    /// Without a format, a record is a line of JSON.
    Printed(Option<RecordFormat>, Vec<u8>),
    Copied(Box<Copies>),
}

pub(super) struct Copies {
    link: Link,
    topic: MetadataResponseTopic,
    keeps_timestamps: bool,
    timeout_ms: i32,
    pending: BTreeMap<i32, Vec<NewRecord>>,
    pending_bytes: usize,
    written: usize,
}

impl Sink {
    pub(super) fn open(args: &Replay) -> Result<Self, Failure> {
        let Some(name) = &args.into else {
            let format = RecordFormat::parse(&args.format)?;
            let is_json = matches!(args.remote.output, Format::Json | Format::Yaml);
            return Ok(Self::Printed((!is_json).then_some(format), Vec::new()));
        };
        if args.then_live && args.topics.contains(name) {
            let what = format!("the replay would copy its own copies in `{name}` for ever");
            return Err(
                Failure::new(Kind::Usage, what).fix("name another topic, or leave --then-live out")
            );
        }
        let mut link = Link::open(&args.remote)?;
        Ok(Self::Copied(Box::new(Copies {
            topic: link.get()?.topic(name, Creates::Nothing)?,
            link,
            keeps_timestamps: args.keep_timestamps,
            timeout_ms: args.remote.timeout_ms(),
            pending: BTreeMap::new(),
            pending_bytes: 0,
            written: 0,
        })))
    }

    pub(super) fn push(&mut self, topic: &str, record: ReadRecord) -> Result<(), Failure> {
        let (format, pending) = match self {
            Self::Copied(copies) => return copies.push(topic, record),
            Self::Printed(format, pending) => (format, pending),
        };
        pending.extend(match format {
            Some(format) => format.render(topic, &record),
            None => format!("{}\n", as_json(topic, &record)).into_bytes(),
        });
        match pending.len() < PENDING_BYTES_MAX {
            true => Ok(()),
            false => self.flush(),
        }
    }

    pub(super) fn flush(&mut self) -> Result<(), Failure> {
        match self {
            Self::Printed(_, pending) => output::bytes(&std::mem::take(pending)),
            Self::Copied(copies) => copies.flush(),
        }
    }

    pub(super) fn finish(mut self) -> Result<(), Failure> {
        self.flush()?;
        if let Self::Copied(copies) = self {
            let name = copies.topic.name.as_deref().unwrap_or_default();
            output::report(&format!("copied {} records into {name}", copies.written));
        }
        Ok(())
    }
}

impl Copies {
    fn push(&mut self, topic: &str, record: ReadRecord) -> Result<(), Failure> {
        let turn = usize::try_from(record.partition).unwrap_or(0);
        let partition = partition_for(record.key.as_deref(), self.topic.partitions.len(), turn);
        let mut headers = record.headers;
        headers.retain(|(name, _)| {
            // A time to live counts from the timestamp.
            let is_spent = self.keeps_timestamps && name == TTL;
            !is_spent && !is_waiting_header(name.as_bytes()) && !LEFT_OUT.contains(&name.as_str())
        });
        let origin = format!("{topic}/{}@{}", record.partition, record.offset);
        headers.push((REPLAYED_FROM.to_owned(), Some(origin.into_bytes())));
        let length = |bytes: &Option<Vec<u8>>| FRAME_BYTES + bytes.as_ref().map_or(0, Vec::len);
        let of_headers: usize = headers
            .iter()
            .map(|(name, value)| name.len() + length(value))
            .sum();
        let bytes = length(&record.key) + length(&record.value) + of_headers;
        if self.pending_bytes + bytes > PENDING_BYTES_MAX {
            self.flush()?;
        }
        self.pending_bytes += bytes;
        self.pending
            .entry(partition.cast_signed())
            .or_default()
            .push(NewRecord {
                key: record.key,
                value: record.value,
                headers,
                timestamp: if self.keeps_timestamps {
                    record.timestamp
                } else {
                    clock::wall_ms()
                },
            });
        Ok(())
    }

    fn flush(&mut self) -> Result<(), Failure> {
        self.pending_bytes = 0;
        for (partition, batch) in std::mem::take(&mut self.pending) {
            let target = Target {
                topic: &self.topic,
                partition,
                acks: -1,
                compression: Compression::None,
                timeout_ms: self.timeout_ms,
            };
            let stored = self
                .link
                .get()
                .and_then(|cluster| records::produce(cluster, target, &batch));
            stored.inspect_err(|_| {
                output::remark(&format!("note: {} copies were written", self.written))
            })?;
            self.written += batch.len();
        }
        Ok(())
    }
}
