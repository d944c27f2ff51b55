//! The embedded formats of classic consumers: subscriptions and assignments.
//!
//! Owns: reading both, and writing an assignment, for a group that moves from one protocol to the other.
//! Never: keeps user data; panics or over-allocates on any input.
//! Invariants: the result is `None` unless everything was read.
//! Source: docs/design/kafka.md#classic-groups; the schemas `ConsumerProtocolSubscription` and `ConsumerProtocolAssignment` v0
//! to v3.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use api::group::consumer::AssignedTopic;
use bytes::{BufMut, Bytes, BytesMut};
use model::ids::PartitionId;

use crate::coordinator::wire::{Reader, put_length, put_text};

/// The newest version of both schemas that is known.
const VERSION_MAX: i16 = 3;

/// Protocol type of consumers; the only one whose metadata the broker may read.
pub(super) const CONSUMER_PROTOCOL_TYPE: &str = "consumer";

/// Topics named by a subscription, or `None` if the bytes are not one.
pub(super) fn subscribed_topics(metadata: &[u8]) -> Option<BTreeSet<&str>> {
    let (version, rest) = metadata.split_first_chunk()?;
    if i16::from_be_bytes(*version) < 0 {
        return None;
    }
    let (count, mut rest) = rest.split_first_chunk()?;
    let count = u32::try_from(i32::from_be_bytes(*count)).ok()?;
    let mut topics = BTreeSet::new();
    for _ in 0..count {
        let (length, tail) = rest.split_first_chunk()?;
        let length = usize::try_from(i16::from_be_bytes(*length)).ok()?;
        let (name, tail) = tail.split_at_checked(length)?;
        topics.insert(std::str::from_utf8(name).ok()?);
        rest = tail;
    }
    Some(topics)
}

/// Partitions by the names of their topics.
pub(super) type Named = Vec<(String, Vec<PartitionId>)>;

/// The fields of a subscription that server-side assignment needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Subscription {
    /// Topics.
    pub topics: BTreeSet<String>,
    /// The partitions that the member owns while joining. Empty before version 1, whose members
    /// revoke everything first.
    pub owned: Named,
}

impl Subscription {
    /// Reads the metadata of a protocol; `None` if it is no subscription.
    pub(super) fn read(metadata: &[u8]) -> Option<Self> {
        let mut fields = Reader::new(metadata);
        let version = fields.i16().filter(|version| *version >= 0)?;
        let mut topics = BTreeSet::new();
        for _ in 0..fields.count()? {
            topics.insert(fields.text()?);
        }
        user_data(&mut fields)?;
        let owned = if version >= 1 {
            named(&mut fields)?
        } else {
            Named::new()
        };
        Some(Self { topics, owned })
    }
}

/// Reads an assignment; `None` if it is malformed, or has data that only the clients' own assignor
/// understands.
pub(super) fn assigned(assignment: &[u8]) -> Option<Named> {
    if assignment.is_empty() {
        return Some(Named::new());
    }
    let mut fields = Reader::new(assignment);
    fields.i16().filter(|version| *version >= 0)?;
    let named = named(&mut fields)?;
    user_data(&mut fields)?.is_empty().then_some(named)
}

/// Writes an assignment, in the version of the member's subscription.
pub(super) fn assignment(subscription: &[u8], topics: Vec<AssignedTopic>) -> Bytes {
    let version = Reader::new(subscription).i16().unwrap_or(0);
    let mut out = BytesMut::with_capacity(64);
    out.put_i16(version.clamp(0, VERSION_MAX));
    put_length(&mut out, topics.len());
    for topic in topics {
        put_text(&mut out, &topic.name);
        put_length(&mut out, topic.partitions.len());
        for partition in topic.partitions {
            out.put_i32(i32::try_from(partition.get()).unwrap_or(i32::MAX));
        }
    }
    // No user data.
    out.put_i32(-1);
    out.freeze()
}

fn user_data<'a>(fields: &mut Reader<'a>) -> Option<&'a [u8]> {
    let length = fields.i32()?.max(0);
    fields.take_bytes(usize::try_from(length).ok()?)
}

fn named(fields: &mut Reader<'_>) -> Option<Named> {
    let mut named = Named::new();
    for _ in 0..fields.count()? {
        let name = fields.text()?;
        let mut partitions = Vec::new();
        for _ in 0..fields.count()? {
            partitions.push(PartitionId::new(u32::try_from(fields.i32()?).ok()?));
        }
        named.push((name, partitions));
    }
    Some(named)
}
