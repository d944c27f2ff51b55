//! Reads and conditions that go by the key index of one partition.
//!
//! Owns: [`KeyCommand`], the conditions of appends, and their errors.
//! Never: chooses the partition of a key; the front end does.
//! Invariants: both reads may be repeated. They are answered like a fetch, with one uncompressed batch per record.
//! Source: docs/design/keys.md#lookups, ADR-0057.

use std::fmt;

use bytes::Bytes;
use model::ids::PartitionId;
use model::offset::Offset;

use crate::metadata::TopicKey;

/// A read of the newest records of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyCommand {
    /// Topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// What is wanted.
    pub wish: KeyWish,
}

/// What a [`KeyCommand`] asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyWish {
    /// The newest committed record of this key. The answer is empty if there is none, or if it is a tombstone.
    One(Bytes),
    /// Some records from this offset on that are the newest of their keys, and a carrier to the offset at which to go on.
    /// The snapshot is whole once that offset is the `last_stable` of the answer.
    Snapshot(Offset),
}

/// The condition of an append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Expects {
    /// The log ends at this offset.
    End(Offset),
    /// The newest record of a key in the same partition. The batch itself may have any keys.
    Key {
        /// The key.
        key: Bytes,
        /// What it must have.
        version: Version,
    },
}

/// What a writer expects of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Version {
    /// No value: no record, or a tombstone.
    None,
    /// Some value.
    Any,
    /// The value at this offset.
    At(Offset),
}

/// What a key has, among everything that was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Newest {
    /// No record, or a tombstone.
    None,
    /// A value at this offset, which may not be committed yet.
    At(Offset),
    /// A record of an open transaction at this offset.
    Undecided(Offset),
}

impl Version {
    /// Whether the condition holds. None does while a transaction may still commit or abort the newest record.
    #[must_use]
    pub fn is_met_by(self, newest: Newest) -> bool {
        match newest {
            Newest::None => self == Self::None,
            Newest::At(offset) => self == Self::Any || self == Self::At(offset),
            Newest::Undecided(_) => false,
        }
    }
}

impl fmt::Display for Newest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::None => write!(f, "the key has no value"),
            Self::At(offset) => write!(f, "the newest record of the key is at offset {offset}"),
            Self::Undecided(offset) => write!(
                f,
                "an open transaction has written the key at offset {offset}"
            ),
        }
    }
}

/// Why the key index gives no answer. An append that gets this was not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IndexError {
    /// The topic has no index.
    #[error("the topic does not have rapidmq.keys.index=true")]
    Off,
    /// The leader has not read enough of its log in the time that a request may wait.
    #[error("the leader is still reading the partition's keys")]
    Behind,
}
