//! One entry of the Raft log.
//!
//! Owns: [`Entry`] and its bytes.
//! Never: knows what a command means.
//! Invariants: index and term are positive and bounded.
//! Source: docs/design/metadata.md#raft.

use bytes::Bytes;
use raft::eraftpb;

use crate::configuration::Configuration;
use crate::limits::{ENTRY_BYTES_MAX, INDEX_MAX, TERM_MAX};
use model::wire::{DecodeError, Reader, Writer};

/// Bytes of an entry without data: index, term, length.
pub const ENTRY_HEADER_BYTES: usize = 20;

/// The kind is the top byte of the term's field, which is zero in logs from before there were kinds.
const KIND_SHIFT: u32 = 56;

const _: () = assert!(TERM_MAX < 1 << KIND_SHIFT);

/// The meaning of an entry's data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A command of the state machine.
    Command = 0,
    /// A whole [`Configuration`].
    Configuration = 1,
    /// Only on disk: a leader's snapshot ends at this entry, and everything before it in the files is void.
    Installed = 2,
}

/// One entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Position in the log, from 1.
    pub index: u64,
    /// Term of the leader that proposed it.
    pub term: u64,
    /// The meaning of the data.
    pub kind: EntryKind,
    /// The proposed data; empty for the entry with which a new leader starts its term.
    pub data: Bytes,
}

impl Entry {
    /// Bytes this entry takes when encoded.
    #[must_use]
    pub fn encoded_bytes(&self) -> usize {
        ENTRY_HEADER_BYTES + self.data.len()
    }

    pub(crate) fn put(&self, out: &mut Writer) {
        assert!(self.index > 0, "log indexes start at one");
        assert!(
            self.data.len() <= ENTRY_BYTES_MAX,
            "an entry can be read back"
        );
        out.u64(self.index);
        assert!(
            self.term < 1 << KIND_SHIFT,
            "the term leaves room for the kind"
        );
        out.u64(self.term | (self.kind as u64) << KIND_SHIFT);
        out.bytes(&self.data);
    }

    pub(crate) fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let index = bounded(from.u64()?, 1, INDEX_MAX, "entry index")?;
        let field = from.u64()?;
        let term = bounded(field % (1 << KIND_SHIFT), 1, TERM_MAX, "entry term")?;
        let data = Bytes::copy_from_slice(from.bytes(ENTRY_BYTES_MAX)?);
        let kind = match field >> KIND_SHIFT {
            0 => EntryKind::Command,
            1 => Configuration::decode(&data).map(|_| EntryKind::Configuration)?,
            2 => EntryKind::Installed,
            value => {
                return Err(DecodeError::Illegal {
                    what: "entry kind",
                    value,
                });
            }
        };
        Ok(Self {
            index,
            term,
            kind,
            data,
        })
    }

    pub(crate) fn to_proto(&self) -> eraftpb::Entry {
        let mut entry = eraftpb::Entry::default();
        entry.set_entry_type(match self.kind {
            EntryKind::Command => eraftpb::EntryType::EntryNormal,
            EntryKind::Configuration => eraftpb::EntryType::EntryConfChangeV2,
            EntryKind::Installed => model::invariant!("the mark of a snapshot stays on disk"),
        });
        entry.index = self.index;
        entry.term = self.term;
        entry.data = self.data.clone();
        entry
    }

    pub(crate) fn from_proto(entry: &eraftpb::Entry) -> Self {
        let kind = match entry.get_entry_type() {
            eraftpb::EntryType::EntryNormal => EntryKind::Command,
            eraftpb::EntryType::EntryConfChangeV2 => EntryKind::Configuration,
            eraftpb::EntryType::EntryConfChange => {
                model::invariant!("the host makes no such entry")
            }
        };
        Self {
            kind,
            index: entry.index,
            term: entry.term,
            data: entry.data.clone(),
        }
    }
}

/// A number within `least..=most`.
pub(crate) fn bounded(
    value: u64,
    least: u64,
    most: u64,
    what: &'static str,
) -> Result<u64, DecodeError> {
    match (least..=most).contains(&value) {
        true => Ok(value),
        false => Err(DecodeError::Illegal { what, value }),
    }
}

/// Entries that follow each other without gaps, terms never falling.
pub(crate) fn take_entries(from: &mut Reader<'_>, count: usize) -> Result<Vec<Entry>, DecodeError> {
    let mut entries: Vec<Entry> = Vec::with_capacity(count.min(1_024));
    for _ in 0..count {
        let entry = Entry::decode(from)?;
        if let Some(last) = entries.last()
            && (entry.index != last.index + 1
                || entry.term < last.term
                || entry.kind == EntryKind::Installed)
        {
            return Err(DecodeError::Illegal {
                what: "entry order",
                value: entry.index,
            });
        }
        entries.push(entry);
    }
    Ok(entries)
}
