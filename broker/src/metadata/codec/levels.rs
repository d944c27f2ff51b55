//! The feature level of each record, and the bytes of the level itself.
//!
//! Owns: [`KINDS`], commands 40 and 41, and snapshot records 100 to 102.
//! Never: writes a record for the base level, so that older builds read a lone broker's snapshot.
//! Invariants: the level follows the header of a snapshot, so every release finds it before any unknown record.
//! Source: docs/design/levels.md#records, ADR-0046.

use std::ops::RangeInclusive;

use api::levels::{BASE_LEVEL, REHEARSAL_LEVEL};
use model::ids::MetaIndex;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use super::super::Image;
use super::super::recovery::Recovery;
use super::NAME_BYTES_MAX;
use super::replicas::first_version;

pub(super) const RAISE_LEVEL: RecordKind = first_version(40);
pub(super) const REHEARSE: RecordKind = first_version(41);
pub(super) const LEVEL: RecordKind = first_version(100);
pub(super) const RECOVERY: RecordKind = first_version(101);
pub(super) const REHEARSED: RecordKind = first_version(102);

/// Every record of the log and of a snapshot: its kinds, its version, and the level that allows it.
///
/// A new kind or version needs a row with a level that no release has yet. A test compares the rows with the decoders.
pub const KINDS: &[(RangeInclusive<u8>, u8, u16)] = &[
    (1..=6, 1, 1),
    (16..=21, 1, 1),
    (24..=25, 1, 1),
    (32..=40, 1, 1),
    (32..=32, 2, 1),
    (41..=41, 1, REHEARSAL_LEVEL),
    (42..=45, 1, 1),
    (48..=48, 1, 1),
    (56..=58, 1, 1),
    (64..=70, 1, 1),
    (80..=84, 1, 1),
    (88..=89, 1, 1),
    (96..=101, 1, 1),
    (96..=96, 2, 1),
    (102..=102, 1, REHEARSAL_LEVEL),
    (104..=104, 1, 1),
    (112..=112, 1, 1),
];

/// The revision of the encoding. It counts the known records, so every new kind or version raises it by itself.
#[must_use]
pub fn revision() -> usize {
    KINDS.iter().map(|(kinds, ..)| kinds.len()).sum()
}

/// The level that allows a record; `None` if it is not listed.
#[must_use]
pub fn level_of(record: RecordKind) -> Option<u16> {
    let mut rows = KINDS
        .iter()
        .filter(|(kinds, version, _)| kinds.contains(&record.kind) && *version == record.version);
    let level = rows.next().map(|(.., level)| *level);
    debug_assert!(rows.next().is_none(), "a record has one row");
    level
}

/// The kind of an encoded command, if only a level above `level` allows it.
#[must_use]
pub fn kind_above(command: &[u8], level: u16) -> Option<RecordKind> {
    debug_assert!(level >= BASE_LEVEL, "levels start at the base");
    let kind = Reader::new(command, "command").record().ok()?.kind;
    (level_of(kind) > Some(level)).then_some(kind)
}

/// The level of an encoded image, without decoding the rest.
///
/// # Errors
/// The bytes do not begin like an image.
pub fn level_of_image(bytes: &[u8]) -> Result<u16, DecodeError> {
    let mut from = Reader::new(bytes, "metadata snapshot");
    from.record()?;
    let mut second = from.record()?;
    match second.kind == LEVEL {
        true => second.body.u16(),
        false => Ok(BASE_LEVEL),
    }
}

/// Returns the number of records.
pub(super) fn put_records(out: &mut Writer, image: &Image) -> u64 {
    let is_raised = image.level() > BASE_LEVEL;
    debug_assert!(
        is_raised || !image.features.is_rehearsed,
        "the decoder refuses a record above the level"
    );
    if is_raised {
        out.record(LEVEL, |out| _ = out.u16(image.level()));
    }
    if image.features.is_rehearsed {
        out.record(REHEARSED, |_| {});
    }
    if let Some(recovery) = &image.recovery {
        debug_assert!(recovery.index <= image.index(), "a recovery is in the past");
        out.record(RECOVERY, |out| {
            out.u64(recovery.index.get()).text(&recovery.summary);
        });
    }
    u64::from(is_raised)
        + u64::from(image.features.is_rehearsed)
        + u64::from(image.recovery.is_some())
}

/// `position` counts the records before this one.
pub(super) fn take_level(from: &mut Reader<'_>, position: u64) -> Result<u16, DecodeError> {
    match from.u16()? {
        level if level > BASE_LEVEL && position == 1 => Ok(level),
        level => Err(DecodeError::Illegal {
            what: "feature level",
            value: level.into(),
        }),
    }
}

pub(super) fn take_recovery(from: &mut Reader<'_>, image: &mut Image) -> Result<(), DecodeError> {
    image.recovery = Some(Recovery {
        index: MetaIndex::new(from.u64()?).min(image.index()),
        summary: from.text(NAME_BYTES_MAX)?.to_owned(),
    });
    Ok(())
}
