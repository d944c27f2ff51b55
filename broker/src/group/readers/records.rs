//! Records of the consumer protocol in `__consumer_offsets`, in Kafka's own format.
//!
//! Owns: which part of a group a key names; writing and reading the values.
//! Never: panics or over-allocates on bytes that were read.
//! Invariants: every record round-trips; every part has one key.
//! Source: docs/format.md#committed-offsets; the schemas `ConsumerGroup*Key` and `ConsumerGroup*Value` v0.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes, BytesMut};
use model::ids::{Generation, PartitionId, TopicId, TopicPartition};

use super::reconcile::{Held, Presence, Progress, Standing};
use super::{ClassicReader, Reader, Readers};
use crate::coordinator::Record;
use crate::coordinator::wire::{
    Reader as Fields, RecordError, put_compact_text, put_text, put_varint,
};
use crate::group::effects::TimerKey;
use crate::group::share::records::{EPOCH_KEY, Entry, MEMBER_KEY, TOPICS_KEY};
use crate::group::streams::records::Piece;

/// Version of every value: the first, in the flexible form.
pub(in crate::group) const VALUE_VERSION: i16 = 0;
/// Epoch of a static member that is away.
pub(in crate::group) const AWAY: i32 = -2;
/// Tagged field: hash of the topics, protocols of a classic member, epochs of partitions.
pub(in crate::group) const FIRST_TAG: u32 = 0;

/// One record of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// The record of a classic group.
    Classic,
    /// Epoch of the group, and its topics.
    Epoch,
    /// Epoch of the targets.
    TargetEpoch,
    /// A member's metadata.
    Member(String),
    /// A member's target assignment.
    Target(String),
    /// A member's current assignment.
    Standing(String),
    /// A record of a streams group.
    Streams(Piece),
    /// A record of a share group.
    Share(Entry),
}

impl Part {
    /// Version of its key, which tells records apart.
    const fn key_version(&self) -> i16 {
        match self {
            Self::Classic => 2,
            Self::Epoch => 3,
            Self::Member(_) => 5,
            Self::TargetEpoch => 6,
            Self::Target(_) => 7,
            Self::Standing(_) => 8,
            Self::Streams(piece) => piece.key_version(),
            Self::Share(Entry::Member(_)) => MEMBER_KEY,
            Self::Share(Entry::Epoch) => EPOCH_KEY,
            Self::Share(Entry::Topics) => TOPICS_KEY,
        }
    }

    /// The group and the part that a key names, after its version.
    pub(in crate::group) fn read(version: i16, fields: &mut Fields<'_>) -> Option<(String, Self)> {
        let group = fields.text()?;
        let part = match version {
            3 => Self::Epoch,
            5 => Self::Member(fields.text()?),
            6 => Self::TargetEpoch,
            7 => Self::Target(fields.text()?),
            8 => Self::Standing(fields.text()?),
            MEMBER_KEY => Self::Share(Entry::Member(fields.text()?)),
            TOPICS_KEY => Self::Share(Entry::Topics),
            EPOCH_KEY => Self::Share(Entry::Epoch),
            _ => Self::Streams(Piece::read(version, fields)?),
        };
        Some((group, part))
    }
}

/// Key of the timer for the next matching step.
pub(super) fn patterns_key(group: &str) -> TimerKey {
    TimerKey::Patterns {
        group: group.to_owned(),
    }
}

/// The tombstone of a part.
pub(super) fn tombstone(group: &str, part: &Part) -> Record {
    let mut key = BytesMut::with_capacity(64 + group.len());
    key.put_i16(part.key_version());
    put_text(&mut key, group);
    match part {
        Part::Classic
        | Part::Epoch
        | Part::TargetEpoch
        | Part::Share(Entry::Epoch | Entry::Topics) => {}
        Part::Member(id)
        | Part::Target(id)
        | Part::Standing(id)
        | Part::Share(Entry::Member(id)) => put_text(&mut key, id),
        Part::Streams(piece) => {
            if let Some(id) = piece.member() {
                put_text(&mut key, id);
            }
        }
    }
    Record {
        key: key.freeze(),
        value: None,
    }
}

/// The current record of a part; a tombstone if it is gone or the group has left this protocol.
pub(super) fn record(group: &str, part: &Part, (readers, is_managed): (&Readers, bool)) -> Record {
    let mut out = BytesMut::with_capacity(128);
    out.put_i16(VALUE_VERSION);
    let member = |id: &String| readers.members.get(id).filter(|_| is_managed);
    let is_there = match part {
        Part::Classic | Part::Streams(_) | Part::Share(_) => false,
        Part::Epoch => {
            put_epoch(&mut out, readers.epoch);
            put_varint(&mut out, 1);
            put_tag(&mut out, &readers.topics_hash.to_be_bytes());
            is_managed
        }
        Part::TargetEpoch => {
            put_epoch(&mut out, readers.target_epoch);
            put_varint(&mut out, 0);
            is_managed
        }
        Part::Member(id) => member(id)
            .map(|reader| put_member(&mut out, reader))
            .is_some(),
        Part::Target(id) => member(id)
            .map(|reader| put_target(&mut out, reader))
            .is_some(),
        Part::Standing(id) => {
            let put = |reader: &Reader| put_standing(&mut out, &reader.standing);
            member(id).map(put).is_some()
        }
    };
    let key = tombstone(group, part).key;
    let value = is_there.then(|| out.freeze());
    Record { key, value }
}

pub(in crate::group) fn put_epoch(out: &mut BytesMut, epoch: Generation) {
    out.put_i32(i32::try_from(epoch.get()).unwrap_or(i32::MAX));
}

pub(in crate::group) fn put_tag(out: &mut BytesMut, bytes: &[u8]) {
    put_varint(out, FIRST_TAG);
    put_count(out, bytes.len());
    out.put_slice(bytes);
}

/// Writes a plain count.
pub(in crate::group) fn put_count(out: &mut BytesMut, count: usize) {
    put_varint(out, u32::try_from(count).unwrap_or(u32::MAX));
}

pub(in crate::group) fn put_optional(out: &mut BytesMut, text: Option<&str>) {
    match text {
        Some(text) => put_compact_text(out, text),
        None => put_varint(out, 0),
    }
}

fn put_member(out: &mut BytesMut, reader: &Reader) {
    put_optional(out, reader.instance.as_deref());
    put_optional(out, reader.rack.as_deref());
    put_compact_text(out, &reader.client_id);
    put_compact_text(out, &reader.client_host);
    put_count(out, reader.topics.len() + 1);
    for topic in &reader.topics {
        put_compact_text(out, topic);
    }
    put_optional(out, reader.pattern.as_deref());
    let timeout = i32::try_from(reader.rebalance_timeout_ms).unwrap_or(i32::MAX);
    out.put_i32(timeout);
    put_optional(out, reader.assignor.map(super::Assignor::name));
    put_varint(out, 1);
    let Some(classic) = &reader.classic else {
        return put_tag(out, &[0]);
    };
    let mut own = BytesMut::with_capacity(64);
    own.put_u8(1);
    own.put_i32(i32::try_from(classic.session_timeout_ms).unwrap_or(i32::MAX));
    put_count(&mut own, classic.protocols.len() + 1);
    for (name, metadata) in &classic.protocols {
        put_compact_text(&mut own, name);
        put_count(&mut own, metadata.len() + 1);
        own.put_slice(metadata);
        put_varint(&mut own, 0);
    }
    put_varint(&mut own, 0);
    put_tag(out, &own);
}

/// Partitions by topic.
fn by_topic(all: impl Iterator<Item = TopicPartition>) -> Vec<(TopicId, Vec<PartitionId>)> {
    let mut topics: Vec<(TopicId, Vec<PartitionId>)> = Vec::new();
    for TopicPartition { topic, partition } in all {
        match topics.last_mut() {
            Some((last, partitions)) if *last == topic => partitions.push(partition),
            _ => topics.push((topic, vec![partition])),
        }
    }
    topics
}

fn put_partitions(out: &mut BytesMut, (topic, partitions): &(TopicId, Vec<PartitionId>)) {
    out.put_slice(topic.as_bytes());
    put_count(out, partitions.len() + 1);
    for partition in partitions {
        out.put_i32(i32::try_from(partition.get()).unwrap_or(i32::MAX));
    }
}

fn put_target(out: &mut BytesMut, reader: &Reader) {
    let topics = by_topic(reader.target.iter().copied());
    put_count(out, topics.len() + 1);
    for topic in &topics {
        put_partitions(out, topic);
        put_varint(out, 0);
    }
    put_varint(out, 0);
}

fn put_standing(out: &mut BytesMut, standing: &Standing) {
    match standing.presence {
        Presence::Here => put_epoch(out, standing.epoch),
        Presence::Away => out.put_i32(AWAY),
    }
    put_epoch(out, standing.previous);
    out.put_u8(match standing.progress {
        Progress::Stable => 0,
        Progress::Revoking => 1,
        Progress::Waiting => 2,
    });
    for held in [&standing.assigned, &standing.revoking] {
        let topics = by_topic(held.keys().copied());
        put_count(out, topics.len() + 1);
        for one in &topics {
            put_partitions(out, one);
            put_varint(out, 1);
            let mut epochs = BytesMut::with_capacity(4 * one.1.len() + 5);
            put_count(&mut epochs, one.1.len() + 1);
            for partition in &one.1 {
                let place = TopicPartition {
                    topic: one.0,
                    partition: *partition,
                };
                put_epoch(&mut epochs, held.get(&place).copied().unwrap_or_default());
            }
            put_tag(out, &epochs);
        }
    }
    put_varint(out, 0);
}

/// The fields of a value.
///
/// # Errors
/// The version is missing or unsupported.
pub(in crate::group) fn fields(bytes: &[u8]) -> Result<Fields<'_>, RecordError> {
    Fields::of_value(bytes, VALUE_VERSION).map(|(fields, _)| fields)
}

/// Reads an epoch and the hash of the topics beside it.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn epoch(bytes: &[u8]) -> Result<(Generation, u64), RecordError> {
    let mut fields = fields(bytes)?;
    let mut hash = 0;
    let mut read = || {
        let epoch = generation(fields.i32()?)?;
        fields.tags(|tag, bytes| {
            if tag == FIRST_TAG {
                hash = bytes.try_into().map_or(0, u64::from_be_bytes);
            }
        })?;
        Some(epoch)
    };
    let epoch = read().ok_or(RecordError::Malformed)?;
    Ok((epoch, hash))
}

/// Reads a member's metadata.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn member(bytes: &[u8]) -> Result<Reader, RecordError> {
    let mut fields = fields(bytes)?;
    read_member(&mut fields).ok_or(RecordError::Malformed)
}

/// Reads a member's target assignment.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn target(bytes: &[u8]) -> Result<BTreeSet<TopicPartition>, RecordError> {
    let mut fields = fields(bytes)?;
    let held = read_held(&mut fields);
    let held = held.filter(|_| fields.tags(|_, _| {}).is_some());
    held.map(|held| held.into_keys().collect())
        .ok_or(RecordError::Malformed)
}

/// Reads a member's current assignment.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn standing(bytes: &[u8]) -> Result<Standing, RecordError> {
    let mut fields = fields(bytes)?;
    read_standing(&mut fields).ok_or(RecordError::Malformed)
}

pub(in crate::group) fn generation(number: i32) -> Option<Generation> {
    u32::try_from(number).ok().map(Generation::new)
}

fn read_member(fields: &mut Fields<'_>) -> Option<Reader> {
    let mut reader = Reader {
        instance: fields.optional_text()?,
        rack: fields.optional_text()?,
        client_id: fields.text()?,
        client_host: fields.text()?,
        ..Reader::default()
    };
    for _ in 0..fields.count()? {
        reader.topics.insert(fields.text()?);
    }
    reader.pattern = fields.optional_text()?.filter(|text| !text.is_empty());
    reader.rebalance_timeout_ms = u32::try_from(fields.i32()?).unwrap_or(0);
    let assignor = fields.optional_text()?;
    reader.assignor = assignor.and_then(|name| super::Assignor::from_name(&name));
    let mut classic = Some(None);
    fields.tags(|tag, bytes| {
        if tag == FIRST_TAG {
            classic = read_classic(bytes);
        }
    })?;
    reader.classic = classic?;
    Some(reader)
}

fn read_classic(bytes: &[u8]) -> Option<Option<ClassicReader>> {
    let (is_there, rest) = bytes.split_first()?;
    if *is_there != 1 {
        return Some(None);
    }
    let mut fields = Fields::flexible(rest);
    let session_timeout_ms = fields.millis()?;
    let mut protocols = Vec::new();
    for _ in 0..fields.count()? {
        let name = fields.text()?;
        let metadata: Bytes = fields.bytes()?;
        fields.tags(|_, _| {})?;
        protocols.push((name, metadata));
    }
    Some(Some(ClassicReader {
        session_timeout_ms,
        protocols,
    }))
}

fn read_standing(fields: &mut Fields<'_>) -> Option<Standing> {
    let epoch = fields.i32()?;
    let previous = fields.i32()?;
    let progress = match fields.take_bytes(1)? {
        [1] => Progress::Revoking,
        [2] => Progress::Waiting,
        _ => Progress::Stable,
    };
    let assigned = read_held(fields)?;
    let revoking = read_held(fields)?;
    fields.tags(|_, _| {})?;
    Some(Standing {
        presence: match epoch {
            AWAY => Presence::Away,
            _ => Presence::Here,
        },
        epoch: generation(epoch).unwrap_or_default(),
        previous: generation(previous).unwrap_or_default(),
        progress,
        assigned,
        revoking,
    })
}

/// Partitions by topic; those of a target have no epochs.
fn read_held(fields: &mut Fields<'_>) -> Option<Held> {
    let mut held = Held::new();
    for _ in 0..fields.count()? {
        let topic = TopicId::from_bytes(fields.take_bytes(16)?.try_into().ok()?);
        let mut partitions = Vec::new();
        for _ in 0..fields.count()? {
            let partition = PartitionId::new(u32::try_from(fields.i32()?).ok()?);
            partitions.push(TopicPartition { topic, partition });
        }
        let mut epochs = Vec::new();
        fields.tags(|tag, bytes| {
            if tag == FIRST_TAG {
                epochs = read_epochs(bytes).unwrap_or_default();
            }
        })?;
        let epochs = epochs
            .into_iter()
            .chain(std::iter::repeat(Generation::new(0)));
        held.extend(partitions.into_iter().zip(epochs));
    }
    Some(held)
}

pub(in crate::group) fn read_epochs(bytes: &[u8]) -> Option<Vec<Generation>> {
    let mut fields = Fields::flexible(bytes);
    let mut epochs = Vec::new();
    for _ in 0..fields.count()? {
        epochs.push(generation(fields.i32()?)?);
    }
    Some(epochs)
}
