//! Bytes of ACL entries, creators of topics and audit heads.
//!
//! Owns: their layout in commands, and their records in snapshots.
//! Never: skips an entry that it does not understand: it might be a deny.
//! Invariants: these records follow those of brokers and topics.
//! Source: docs/format.md#rights-and-the-audit-log.

use api::access::{Operation, ResourceKind};
use api::acl::{Acl, Pattern, Permission};
use model::ids::BrokerId;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use super::super::Image;
use super::super::acls::TEXT_BYTES_MAX;
use super::snapshot::illegal;
use super::{put_topic_id, take_topic_id};

pub(super) const ACL: RecordKind = RecordKind {
    kind: 82,
    version: 1,
};
pub(super) const OWNER: RecordKind = RecordKind {
    kind: 83,
    version: 1,
};
pub(super) const AUDIT_HEAD: RecordKind = RecordKind {
    kind: 84,
    version: 1,
};

/// Bytes of a head. It has about 400; the rest is room for larger signatures.
const HEAD_BYTES_MAX: usize = 16 * 1024;

pub(super) fn put_acl(out: &mut Writer, acl: &Acl) {
    let numbers = [
        acl.kind.number(),
        acl.pattern.number(),
        acl.operation.number(),
        acl.permission.number(),
    ];
    out.raw(&numbers.map(i8::cast_unsigned));
    out.text(&acl.name).text(&acl.principal).text(&acl.host);
}

pub(super) fn take_acl(from: &mut Reader<'_>) -> Result<Acl, DecodeError> {
    Ok(Acl {
        kind: take_number(from, ResourceKind::from_number)?,
        pattern: take_number(from, Pattern::from_number)?,
        operation: take_number(from, Operation::from_number)?,
        permission: take_number(from, Permission::from_number)?,
        name: from.text(TEXT_BYTES_MAX)?.to_owned(),
        principal: from.text(TEXT_BYTES_MAX)?.to_owned(),
        host: from.text(TEXT_BYTES_MAX)?.to_owned(),
    })
}

fn take_number<T>(from: &mut Reader<'_>, find: fn(i8) -> Option<T>) -> Result<T, DecodeError> {
    let number = from.u8()?;
    find(number.cast_signed()).ok_or_else(|| illegal("part of an ACL", number.into()))
}

pub(super) fn take_owner(from: &mut Reader<'_>) -> Result<String, DecodeError> {
    from.text(TEXT_BYTES_MAX).map(str::to_owned)
}

pub(super) fn take_head(from: &mut Reader<'_>) -> Result<String, DecodeError> {
    from.text(HEAD_BYTES_MAX).map(str::to_owned)
}

/// Writes the records of a snapshot and returns their number.
pub(super) fn put_records(out: &mut Writer, image: &Image) -> u64 {
    debug_assert_eq!(
        image.acls.iter().count(),
        image.acls.count(),
        "the count of records is that of the entries written"
    );
    for acl in image.acls.iter() {
        debug_assert!(
            super::super::acls::check(acl).is_ok(),
            "the decoder accepts the entry"
        );
        out.record(ACL, |out| put_acl(out, acl));
    }
    for (topic, owner) in &image.owners.topics {
        debug_assert!(
            image.topic(*topic).is_some() || image.view(*topic).is_some(),
            "the decoder refuses a creator without a topic"
        );
        out.record(OWNER, |out| put_topic_id(out.text(owner), topic));
    }
    for (broker, head) in &image.audit_heads {
        debug_assert!(
            image.broker(*broker).is_some(),
            "the decoder refuses a head without its broker"
        );
        out.record(AUDIT_HEAD, |out| {
            out.u32(broker.get()).text(head);
        });
    }
    (image.acls.count() + image.owners.topics.size() + image.audit_heads.size()) as u64
}

pub(super) fn take_acl_record(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    let before = image.acls.count();
    let is_new = image.acls.insert(&take_acl(from)?).is_ok() && image.acls.count() > before;
    is_new
        .then_some(())
        .ok_or_else(|| illegal("ACL", before as u64))
}

pub(super) fn take_owner_record(
    from: &mut Reader<'_>,
    image: &mut Image,
) -> Result<(), DecodeError> {
    let (owner, id) = (take_owner(from)?, take_topic_id(from)?);
    let partitions = image.topic(id).map(|topic| topic.partitions.len());
    let partitions = partitions
        .or_else(|| image.view(id).map(|_| 1))
        .filter(|_| image.creator(id).is_none())
        .ok_or_else(|| illegal("topic of a creator", 0))?;
    image.owners.add(&owner, id, partitions);
    Ok(())
}

pub(super) fn take_head_record(
    from: &mut Reader<'_>,
    image: &mut Image,
) -> Result<(), DecodeError> {
    let broker = BrokerId::new(from.u32()?);
    if image.broker(broker).is_none() || image.audit_head(broker).is_some() {
        return Err(illegal("broker of an audit head", broker.get().into()));
    }
    image.audit_heads.insert_mut(broker, take_head(from)?);
    Ok(())
}
