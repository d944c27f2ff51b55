//! Records of share groups in `__consumer_offsets`, in Kafka's own format.
//!
//! Owns: the keys 10, 11 and 15; writing and reading their values.
//! Never: panics or over-allocates on bytes that were read.
//! Invariants: every record round-trips.
//! Source: docs/format.md#committed-offsets; the schemas `ShareGroupMemberMetadata`, `ShareGroupMetadata` and
//! `ShareGroupStatePartitionMetadata` v0.

use std::collections::BTreeMap;

use bytes::{BufMut, Bytes, BytesMut};
use model::ids::{Generation, TopicId};

use super::growth::Known;
use super::{Profile, Share};
use crate::coordinator::wire::{Reader as Fields, RecordError, put_compact_text};
use crate::group::readers::records::{
    VALUE_VERSION, fields, generation, put_count, put_epoch, put_optional,
};

/// The version of a member's key.
pub(in crate::group) const MEMBER_KEY: i16 = 10;
/// The version of the group's key.
pub(in crate::group) const EPOCH_KEY: i16 = 11;
/// The version of the key of its topics.
pub(in crate::group) const TOPICS_KEY: i16 = 15;
/// A list without elements.
const EMPTY_LIST: u8 = 1;
/// Ends a structure without tagged fields.
const NO_TAGS: u8 = 0;

/// One record of a share group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entry {
    /// The epoch of the group.
    Epoch,
    /// A member and its subscription.
    Member(String),
    /// The partitions that may be assigned.
    Topics,
}

impl Entry {
    /// The records that a group has without members.
    pub(super) const OF_GROUP: [Self; 2] = [Self::Epoch, Self::Topics];
}

impl Share {
    /// The value of a record; `None` if its member is gone.
    pub(in crate::group) fn value(&self, entry: &Entry) -> Option<Bytes> {
        let mut out = BytesMut::with_capacity(128);
        out.put_i16(VALUE_VERSION);
        match entry {
            Entry::Epoch => {
                put_epoch(&mut out, self.epoch);
                out.put_u64(self.fingerprint);
            }
            Entry::Member(id) => put_member(&mut out, &self.members.get(id)?.profile),
            Entry::Topics => put_topics(&mut out, &self.known),
        }
        out.put_u8(NO_TAGS);
        Some(out.freeze())
    }
}

/// Reads the epoch of a group, and the fingerprint of its topics.
pub(super) fn epoch(bytes: &[u8]) -> Result<(Generation, u64), RecordError> {
    let mut fields = fields(bytes)?;
    let mut read = || Some((generation(fields.i32()?)?, fields.i64()?.cast_unsigned()));
    read().ok_or(RecordError::Malformed)
}

/// Reads a member.
pub(super) fn member(bytes: &[u8]) -> Result<Profile, RecordError> {
    read_member(&mut fields(bytes)?).ok_or(RecordError::Malformed)
}

/// Reads the topics of a group.
pub(super) fn topics(bytes: &[u8]) -> Result<BTreeMap<TopicId, Known>, RecordError> {
    let mut fields = fields(bytes)?;
    // The first list has the topics that Kafka is still initialising.
    let lists = read_topics(&mut fields).and_then(|_| read_topics(&mut fields));
    lists.ok_or(RecordError::Malformed)
}

fn put_topics(out: &mut BytesMut, all: &BTreeMap<TopicId, Known>) {
    out.put_u8(EMPTY_LIST);
    put_count(out, all.len() + 1);
    for (id, known) in all {
        out.put_slice(id.as_bytes());
        put_compact_text(out, &known.name);
        put_count(out, known.partitions as usize + 1);
        (0..known.partitions).for_each(|index| out.put_u32(index));
        out.put_u8(NO_TAGS);
    }
    out.put_u8(EMPTY_LIST);
}

fn read_topics(fields: &mut Fields<'_>) -> Option<BTreeMap<TopicId, Known>> {
    let mut all = BTreeMap::new();
    for _ in 0..fields.count()? {
        let id = TopicId::from_bytes(fields.take_bytes(16)?.try_into().ok()?);
        let (name, count) = (fields.text()?, fields.count()?);
        fields.take_bytes(count.checked_mul(4)?)?;
        fields.tags(|_, _| {})?;
        let partitions = u32::try_from(count).ok()?;
        all.insert(id, Known { name, partitions });
    }
    Some(all)
}

fn put_member(out: &mut BytesMut, profile: &Profile) {
    put_optional(out, profile.rack.as_deref());
    put_compact_text(out, &profile.client_id);
    put_compact_text(out, &profile.client_host);
    put_count(out, profile.topics.len() + 1);
    for topic in &profile.topics {
        put_compact_text(out, topic);
    }
}

fn read_member(fields: &mut Fields<'_>) -> Option<Profile> {
    Some(Profile {
        rack: fields.optional_text()?,
        client_id: fields.text()?,
        client_host: fields.text()?,
        topics: (0..fields.count()?)
            .map(|_| fields.text())
            .collect::<Option<_>>()?,
    })
}
