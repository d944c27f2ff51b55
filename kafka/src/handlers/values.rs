//! Conversion between wire values and `api` types.
//!
//! Owns: the meaning of -1 and of negative indexes, the conversion of texts and ids.
//! Never: invents a default that a version does not have.
//! Invariants: no wire sentinel passes from here to `api`.
//! Source: docs/design/kafka.md#topics.

use std::collections::BTreeSet;

use api::metadata::TopicKey;
use api::transaction::{Identity, NamedPartition};
use model::ids::{BrokerId, Generation, PartitionId, ProducerEpoch, ProducerId, TopicId};
use model::offset::{LeaderEpoch, Offset};

use crate::codec::{StrBytes, Uuid};
use crate::error_map::Code;

/// A partition index; `None` if negative.
pub(super) fn partition(index: i32) -> Option<PartitionId> {
    u32::try_from(index).ok().map(PartitionId::new)
}

/// A partition by name. A negative index names one that no topic has.
pub(super) fn named_partition(topic: &StrBytes, index: i32) -> NamedPartition {
    let none = PartitionId::new(u32::MAX);
    (text(topic), partition(index).unwrap_or(none))
}

/// A producer id with its epoch; `None` if either number is negative.
pub(super) fn identity(id: i64, epoch: i16) -> Option<Identity> {
    let id = u64::try_from(id).ok().map(ProducerId::new)?;
    let epoch = u16::try_from(epoch).ok().map(ProducerEpoch::new)?;
    Some(Identity { id, epoch })
}

/// A producer id for the wire.
pub(super) fn wire_producer(id: ProducerId) -> i64 {
    i64::try_from(id.get()).unwrap_or(i64::MAX)
}

/// A producer's epoch for the wire.
pub(super) fn wire_producer_epoch(epoch: ProducerEpoch) -> i16 {
    i16::try_from(epoch.get()).unwrap_or(i16::MAX)
}

/// A partition index for the wire.
pub(super) fn wire_partition(partition: PartitionId) -> i32 {
    i32::try_from(partition.get()).unwrap_or(i32::MAX)
}

/// A broker id; `None` if negative.
pub(super) fn broker(id: i32) -> Option<BrokerId> {
    u32::try_from(id).ok().map(BrokerId::new)
}

/// A broker id for the wire.
pub(super) fn wire_broker(id: BrokerId) -> i32 {
    i32::try_from(id.get()).unwrap_or(i32::MAX)
}

/// A generation; `None` if negative.
pub(super) fn generation(number: i32) -> Option<Generation> {
    u32::try_from(number).ok().map(Generation::new)
}

/// A generation for the wire.
pub(super) fn wire_generation(generation: Generation) -> i32 {
    i32::try_from(generation.get()).unwrap_or(i32::MAX)
}

/// An offset for the wire, -1 for none.
pub(super) fn wire_offset(offset: Option<Offset>) -> i64 {
    offset.map_or(-1, Offset::to_wire)
}

/// A leader epoch for the wire, -1 for none.
pub(super) fn wire_epoch(epoch: Option<LeaderEpoch>) -> i32 {
    epoch.map_or(-1, LeaderEpoch::to_wire)
}

/// The leader epoch by which a request wants to be fenced; -1 for none.
///
/// # Errors
/// Any other negative number is older than every epoch.
pub(super) fn fencing_epoch(number: i32) -> Result<Option<LeaderEpoch>, Code> {
    match LeaderEpoch::from_wire(number) {
        None if number != -1 => Err(Code::FencedLeaderEpoch),
        epoch => Ok(epoch),
    }
}

/// A topic by name.
pub(super) fn by_name(name: &StrBytes) -> TopicKey {
    TopicKey::Name(name.as_str().to_owned())
}

/// A topic by id.
pub(super) fn by_id(id: Uuid) -> TopicKey {
    TopicKey::Id(TopicId::from_bytes(id.to_bytes()))
}

/// A topic id for the wire.
pub(super) fn wire_id(id: TopicId) -> Uuid {
    Uuid::from_bytes(*id.as_bytes())
}

/// An owned copy of a string: commands outlive the receive buffer.
pub(super) fn text(value: &StrBytes) -> String {
    value.as_str().to_owned()
}

/// An owned copy of an optional string.
pub(super) fn optional_text(value: Option<&StrBytes>) -> Option<String> {
    value.map(text)
}

/// Code and message of an element: no message without an error.
pub(super) fn outcome<E: std::fmt::Display>(
    result: &Result<(), E>,
    code: impl FnOnce(&E) -> Code,
) -> (i16, Option<StrBytes>) {
    match result {
        Ok(()) => (Code::None.to_wire(), None),
        Err(error) => (
            code(error).to_wire(),
            Some(StrBytes::from(error.to_string())),
        ),
    }
}

/// Every text once, in the order of their first mention: repeating the name of something large would cost the
/// client a few bytes and the broker megabytes.
pub(super) fn distinct(texts: Vec<StrBytes>) -> Vec<StrBytes> {
    let mut seen = BTreeSet::new();
    texts
        .into_iter()
        .filter(|text| seen.insert(text.clone()))
        .collect()
}
