//! Keys and values of `__transaction_state`, in Kafka's own format.
//!
//! Owns: encoding of the version we write, decoding of the versions we read.
//! Never: panics or over-allocates on bytes that were read; keeps state.
//! Invariants: every record round-trips.
//! Source: docs/format.md#transactions; the schemas `TransactionLogKey` v0 and `TransactionLogValue` v0 and v1.

use std::collections::BTreeMap;

use api::transaction::{Enrolment, Identity};
use bytes::{BufMut, BytesMut};
use model::ids::{PartitionId, ProducerEpoch, ProducerId};
use model::time::Timestamp;

use super::state::{Phase, Stored};
use crate::coordinator::Record;
use crate::coordinator::wire::{Reader, RecordError, put_compact_text, put_text, put_varint};

const KEY_VERSION: i16 = 0;
/// The first and only one with compact lengths and tagged fields.
const VALUE_VERSION: i16 = 1;

const PREVIOUS_TAG: u32 = 0;
const NEXT_TAG: u32 = 1;
const CLIENT_VERSION_TAG: u32 = 2;
/// The version of transactions in which partitions are added with their first record.
const IMPLICIT: i16 = 2;
/// The encoding of an absent time.
const NO_TIME: i64 = -1;

/// Record that stores a transactional id.
pub(super) fn record(id: &str, stored: &Stored) -> Record {
    let mut out = BytesMut::with_capacity(64);
    out.put_i16(VALUE_VERSION);
    out.put_i64(stored.producer.id.get().cast_signed());
    out.put_i16(stored.producer.epoch.get().cast_signed());
    out.put_i32(stored.timeout_ms.cast_signed());
    out.put_i8(stored.phase.to_wire());
    put_partitions(&mut out, stored);
    out.put_i64(stored.updated.as_millis());
    out.put_i64(stored.started.map_or(NO_TIME, Timestamp::as_millis));
    let previous = stored.previous.map(|id| (PREVIOUS_TAG, id));
    let next = stored.next.map(|id| (NEXT_TAG, id));
    let is_implicit = stored.enrolment == Enrolment::Implicit;
    let tags = previous.iter().chain(&next).count() + usize::from(is_implicit);
    debug_assert_eq!(
        Phase::from_wire(stored.phase.to_wire()),
        Some(stored.phase),
        "a phase reads back as itself"
    );
    put_varint(&mut out, u32::try_from(tags).unwrap_or(0));
    for (tag, id) in previous.into_iter().chain(next) {
        put_varint(&mut out, tag);
        put_varint(&mut out, 8);
        out.put_i64(id.get().cast_signed());
    }
    if is_implicit {
        put_varint(&mut out, CLIENT_VERSION_TAG);
        put_varint(&mut out, 2);
        out.put_i16(IMPLICIT);
    }
    Record {
        key: key(id),
        value: Some(out.freeze()),
    }
}

/// Tombstone of a transactional id.
pub(super) fn tombstone(id: &str) -> Record {
    Record {
        key: key(id),
        value: None,
    }
}

fn key(id: &str) -> bytes::Bytes {
    let mut out = BytesMut::with_capacity(4 + id.len());
    out.put_i16(KEY_VERSION);
    put_text(&mut out, id);
    debug_assert_eq!(
        decode_key(&out).as_deref(),
        Ok(id),
        "a key reads back as its id"
    );
    out.freeze()
}

fn put_partitions(out: &mut BytesMut, stored: &Stored) {
    let mut topics = BTreeMap::<&str, Vec<PartitionId>>::new();
    for (topic, partition) in &stored.partitions {
        topics.entry(topic).or_default().push(*partition);
    }
    let count = |len: usize| u32::try_from(len + 1).unwrap_or(u32::MAX);
    put_varint(out, count(topics.len()));
    for (topic, partitions) in topics {
        put_compact_text(out, topic);
        put_varint(out, count(partitions.len()));
        for partition in partitions {
            out.put_i32(partition.get().cast_signed());
        }
        put_varint(out, 0);
    }
}

/// Reads a key.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn decode_key(bytes: &[u8]) -> Result<String, RecordError> {
    let mut reader = Reader::new(bytes);
    match reader.i16().ok_or(RecordError::Malformed)? {
        KEY_VERSION => reader.text().ok_or(RecordError::Malformed),
        version => Err(RecordError::UnknownVersion(version)),
    }
}

/// Reads a value.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn decode_value(bytes: &[u8]) -> Result<Stored, RecordError> {
    let (mut reader, _) = Reader::of_value(bytes, VALUE_VERSION)?;
    reader.transaction().ok_or(RecordError::Malformed)
}

impl Reader<'_> {
    fn transaction(&mut self) -> Option<Stored> {
        let id = ProducerId::new(u64::try_from(self.i64()?).ok()?);
        let epoch = ProducerEpoch::new(u16::try_from(self.i16()?).ok()?);
        let timeout_ms = self.millis()?;
        let [status] = self.take_bytes(1)? else {
            return None;
        };
        let phase = Phase::from_wire(status.cast_signed())?;
        let mut stored = Stored {
            phase,
            ..Stored::new(
                Identity { id, epoch },
                timeout_ms,
                Timestamp::from_millis(0),
            )
        };
        for _ in 0..self.optional_count()? {
            let topic = self.text()?;
            for _ in 0..self.count()? {
                let partition = PartitionId::new(u32::try_from(self.i32()?).ok()?);
                stored.partitions.insert((topic.clone(), partition));
            }
            self.tags(|_, _| {})?;
        }
        stored.updated = Timestamp::from_millis(self.i64()?);
        let started = self.i64()?;
        stored.started = (started >= 0).then(|| Timestamp::from_millis(started));
        self.tags(|tag, bytes| match tag {
            PREVIOUS_TAG => stored.previous = producer_id(bytes),
            NEXT_TAG => stored.next = producer_id(bytes),
            CLIENT_VERSION_TAG if bytes == IMPLICIT.to_be_bytes() => {
                stored.enrolment = Enrolment::Implicit;
            }
            _ => {}
        })?;
        Some(stored)
    }
}

fn producer_id(bytes: &[u8]) -> Option<ProducerId> {
    let id = i64::from_be_bytes(bytes.try_into().ok()?);
    u64::try_from(id).ok().map(ProducerId::new)
}
