//! Keys and values of `__consumer_offsets`, in Kafka's own format.
//!
//! Owns: encoding of the versions we write, decoding of the versions we read.
//! Never: panics or over-allocates on bytes that were read; keeps state.
//! Invariants: every record round-trips; every text fits a 16-bit length.
//! Source: docs/design/kafka.md#classic-groups, docs/format.md#committed-offsets; the schemas `OffsetCommitKey`/`Value` v0 to
//! v4 and `GroupMetadataKey`/`Value` v0 to v4.

#[cfg(test)]
mod tests;

use api::group::Position;
use bytes::{BufMut, Bytes, BytesMut};
use model::ids::{Generation, PartitionId, TopicId};
use model::time::Timestamp;

use super::readers::records::Part;
use crate::coordinator::Record;
use crate::coordinator::wire::{
    Reader, put_bytes, put_compact_text, put_length, put_optional_text, put_text, put_varint,
};

pub(super) use crate::coordinator::wire::RecordError;

const OFFSET_KEY_VERSION: i16 = 1;
const GROUP_KEY_VERSION: i16 = 2;
const VALUE_VERSION: i16 = 3;
/// From this version on values use compact lengths and tagged fields.
const FLEXIBLE_VERSION: i16 = 4;
/// Tagged field of an offset's value, from v4 on: the id of its topic.
const TOPIC_ID_TAG: u32 = 0;
/// A decoded record key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RecordKey {
    /// A committed offset.
    Offset {
        /// Group.
        group: String,
        /// Topic name.
        topic: String,
        /// Partition.
        partition: PartitionId,
    },
    /// A group's members and assignment.
    Group {
        /// Group.
        group: String,
    },
    /// A part of a group of the consumer, streams or share protocol.
    Readers {
        /// Group.
        group: String,
        /// Part.
        part: Part,
    },
}

/// Value of a committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OffsetValue {
    /// The position to resume from.
    pub position: Position,
    /// Free text.
    pub metadata: String,
    /// When it was committed.
    pub committed_at: Timestamp,
    /// The topic it was committed to; unknown before v4. A later topic of the same name is another one.
    pub topic_id: Option<TopicId>,
}

/// Value of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupValue {
    /// For example `consumer`; empty if there never was a member.
    pub protocol_type: String,
    /// Generation.
    pub generation: Generation,
    /// Chosen protocol; `None` without members.
    pub protocol: Option<String>,
    /// Leader's member id; `None` without members.
    pub leader: Option<String>,
    /// When the group got into its present state; unknown before v2.
    pub since: Option<Timestamp>,
    /// Members with their assignments.
    pub members: Vec<MemberValue>,
}

/// One member inside a [`GroupValue`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MemberValue {
    /// Member id.
    pub id: String,
    /// Static instance id.
    pub instance: Option<String>,
    /// Client id.
    pub client_id: String,
    /// Client address.
    pub client_host: String,
    /// Rebalance timeout, ms.
    pub rebalance_timeout_ms: u32,
    /// Session timeout, ms.
    pub session_timeout_ms: u32,
    /// Metadata of the chosen protocol.
    pub subscription: Bytes,
    /// Assignment.
    pub assignment: Bytes,
}

/// Record that commits an offset.
pub(super) fn offset_record(
    group: &str,
    topic: &str,
    partition: PartitionId,
    value: &OffsetValue,
) -> Record {
    let mut out = BytesMut::with_capacity(48 + value.metadata.len());
    let version = value.topic_id.map_or(VALUE_VERSION, |_| FLEXIBLE_VERSION);
    out.put_i16(version);
    out.put_i64(value.position.offset);
    out.put_i32(value.position.leader_epoch);
    match value.topic_id {
        Some(_) => put_compact_text(&mut out, &value.metadata),
        None => put_text(&mut out, &value.metadata),
    }
    out.put_i64(value.committed_at.as_millis());
    if let Some(topic) = value.topic_id {
        // One tagged field.
        put_varint(&mut out, 1);
        put_varint(&mut out, TOPIC_ID_TAG);
        put_varint(&mut out, 16);
        out.put_slice(topic.as_bytes());
    }
    Record {
        key: offset_key(group, topic, partition),
        value: Some(out.freeze()),
    }
}

/// Tombstone of a committed offset.
pub(super) fn offset_tombstone(group: &str, topic: &str, partition: PartitionId) -> Record {
    Record {
        key: offset_key(group, topic, partition),
        value: None,
    }
}

/// Record that stores a group.
pub(super) fn group_record(group: &str, value: &GroupValue) -> Record {
    let mut out = BytesMut::with_capacity(64 + 256 * value.members.len());
    out.put_i16(VALUE_VERSION);
    put_text(&mut out, &value.protocol_type);
    out.put_i32(value.generation.get().cast_signed());
    put_optional_text(&mut out, value.protocol.as_deref());
    put_optional_text(&mut out, value.leader.as_deref());
    out.put_i64(value.since.map_or(-1, Timestamp::as_millis));
    put_length(&mut out, value.members.len());
    for member in &value.members {
        put_member(&mut out, member);
    }
    Record {
        key: group_key(group),
        value: Some(out.freeze()),
    }
}

/// Tombstone of a group.
pub(super) fn group_tombstone(group: &str) -> Record {
    Record {
        key: group_key(group),
        value: None,
    }
}

/// Reads a key.
///
/// # Errors
/// [`RecordError::UnknownVersion`] for keys of protocols that this broker does not run.
pub(super) fn decode_key(bytes: &[u8]) -> Result<RecordKey, RecordError> {
    let mut reader = Reader::new(bytes);
    match reader.i16().ok_or(RecordError::Malformed)? {
        0 | OFFSET_KEY_VERSION => reader.offset_key().ok_or(RecordError::Malformed),
        GROUP_KEY_VERSION => reader
            .text()
            .map(|group| RecordKey::Group { group })
            .ok_or(RecordError::Malformed),
        version @ (3 | 5..=8 | 10 | 11 | 15 | 17 | 19..=23) => Part::read(version, &mut reader)
            .map(|(group, part)| RecordKey::Readers { group, part })
            .ok_or(RecordError::Malformed),
        version => Err(RecordError::UnknownVersion(version)),
    }
}

/// Reads a committed offset.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn decode_offset(bytes: &[u8]) -> Result<OffsetValue, RecordError> {
    let (mut reader, version) = Reader::of_value(bytes, FLEXIBLE_VERSION)?;
    reader.offset_value(version).ok_or(RecordError::Malformed)
}

/// Reads a group.
///
/// # Errors
/// Unknown version or malformed bytes.
pub(super) fn decode_group(bytes: &[u8]) -> Result<GroupValue, RecordError> {
    let (mut reader, version) = Reader::of_value(bytes, FLEXIBLE_VERSION)?;
    reader.group_value(version).ok_or(RecordError::Malformed)
}

fn offset_key(group: &str, topic: &str, partition: PartitionId) -> Bytes {
    let mut out = BytesMut::with_capacity(10 + group.len() + topic.len());
    out.put_i16(OFFSET_KEY_VERSION);
    put_text(&mut out, group);
    put_text(&mut out, topic);
    out.put_i32(partition.get().cast_signed());
    out.freeze()
}

fn group_key(group: &str) -> Bytes {
    let mut out = BytesMut::with_capacity(4 + group.len());
    out.put_i16(GROUP_KEY_VERSION);
    put_text(&mut out, group);
    out.freeze()
}

fn put_member(out: &mut BytesMut, member: &MemberValue) {
    put_text(out, &member.id);
    put_optional_text(out, member.instance.as_deref());
    put_text(out, &member.client_id);
    put_text(out, &member.client_host);
    out.put_i32(
        member
            .rebalance_timeout_ms
            .min(i32::MAX.cast_unsigned())
            .cast_signed(),
    );
    out.put_i32(
        member
            .session_timeout_ms
            .min(i32::MAX.cast_unsigned())
            .cast_signed(),
    );
    put_bytes(out, &member.subscription);
    put_bytes(out, &member.assignment);
}

impl Reader<'_> {
    fn offset_key(&mut self) -> Option<RecordKey> {
        let group = self.text()?;
        let topic = self.text()?;
        let partition = PartitionId::new(u32::try_from(self.i32()?).ok()?);
        Some(RecordKey::Offset {
            group,
            topic,
            partition,
        })
    }

    fn offset_value(&mut self, version: i16) -> Option<OffsetValue> {
        let offset = self.i64()?;
        let leader_epoch = if version >= 3 { self.i32()? } else { -1 };
        let metadata = self.text()?;
        let committed_at = Timestamp::from_millis(self.i64()?);
        let mut topic_id = None;
        self.tags(|tag, bytes| {
            if tag == TOPIC_ID_TAG {
                topic_id = bytes.try_into().ok().map(TopicId::from_bytes);
            }
        })?;
        Some(OffsetValue {
            position: Position {
                offset,
                leader_epoch,
            },
            metadata,
            committed_at,
            topic_id: topic_id.filter(|topic| !topic.is_none()),
        })
    }

    fn group_value(&mut self, version: i16) -> Option<GroupValue> {
        let protocol_type = self.text()?;
        let generation = Generation::new(u32::try_from(self.i32()?).ok()?);
        let protocol = self.optional_text()?;
        let leader = self.optional_text()?;
        let since = if version >= 2 { self.i64()? } else { -1 };
        let count = self.count()?;
        let mut members = Vec::new();
        for _ in 0..count {
            members.push(self.member(version)?);
        }
        let since = (since >= 0).then(|| Timestamp::from_millis(since));
        Some(GroupValue {
            protocol_type,
            generation,
            protocol,
            leader,
            since,
            members,
        })
    }

    fn member(&mut self, version: i16) -> Option<MemberValue> {
        let id = self.text()?;
        let instance = if version >= 3 {
            self.optional_text()?
        } else {
            None
        };
        let client_id = self.text()?;
        let client_host = self.text()?;
        let rebalance = if version >= 1 {
            Some(self.millis()?)
        } else {
            None
        };
        let session_timeout_ms = self.millis()?;
        let subscription = self.bytes()?;
        let assignment = self.bytes()?;
        self.tags(|_, _| {})?;
        Some(MemberValue {
            id,
            instance,
            client_id,
            client_host,
            rebalance_timeout_ms: rebalance.unwrap_or(session_timeout_ms),
            session_timeout_ms,
            subscription,
            assignment,
        })
    }
}
