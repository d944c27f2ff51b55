//! Walks every record of a batch to check what its header alone cannot show.
//!
//! Owns: [`deep_check`], its bounded variant, and their result.
//! Never: checks a topic's policy beyond the key rule it is given.
//! Invariants: `Ok` means that the batch decompresses within bounds and every record parses.
//! Source: docs/design/kafka.md#validation ("deep" policy), docs/design/kafka.md#compaction.

use super::instructions::{ID, PRIORITY, instruction_named};
use super::records::{Headers, Records};
use super::view::{BatchError, BatchInfo};
use crate::limits;

/// Maximum number of keyless records listed. The first few show a client its mistake.
pub const KEYLESS_LISTED_MAX: usize = 1_000;

/// Whether records must have keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyRule {
    /// Any record will do.
    Optional,
    /// The topic is compacted: records without key are listed.
    Required,
}

/// Result of checking every record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeepCheck {
    /// Largest timestamp of the records, ms; -1 means that none has one.
    pub max_timestamp: i64,
    /// Offset delta of the first record with the largest timestamp.
    pub max_timestamp_delta: u32,
    /// Smallest timestamp of the records that have one, ms; -1 means that none has one.
    pub min_timestamp: i64,
    /// Indexes of records without key, the first [`KEYLESS_LISTED_MAX`]; empty under [`KeyRule::Optional`].
    pub keyless: Vec<u32>,
    /// Whether a record has a header of [`super::instructions`], or a priority.
    pub has_instructions: bool,
}

impl DeepCheck {
    /// True if no record breaks the key rule.
    #[must_use]
    pub const fn has_required_keys(&self) -> bool {
        self.keyless.is_empty()
    }
}

/// Walks every record of `batch`, which `info` was parsed from.
///
/// # Errors
/// [`BatchError::BadPayload`], [`BatchError::Oversized`], [`BatchError::BadRecord`], [`BatchError::Truncated`].
/// Records without key are no error here: the caller answers them one by one.
pub fn deep_check(batch: &[u8], info: &BatchInfo, keys: KeyRule) -> Result<DeepCheck, BatchError> {
    deep_check_within(batch, info, keys, limits::DECOMPRESSED_BYTES_MAX)
}

/// Like [`deep_check`], with an explicit limit on the decompressed size.
///
/// # Errors
/// As [`deep_check`]; [`BatchError::Oversized`] beyond `bytes_max`.
pub fn deep_check_within(
    batch: &[u8],
    info: &BatchInfo,
    keys: KeyRule,
    bytes_max: usize,
) -> Result<DeepCheck, BatchError> {
    let mut scratch = Vec::new();
    let mut found = DeepCheck {
        max_timestamp: -1,
        max_timestamp_delta: 0,
        min_timestamp: -1,
        keyless: Vec::new(),
        has_instructions: false,
    };
    for (index, record) in
        (0_u32..).zip(Records::open_within(batch, info, &mut scratch, bytes_max)?)
    {
        let record = record?;
        let timestamp = record.timestamp(info);
        if timestamp > found.max_timestamp {
            found.max_timestamp = timestamp;
            found.max_timestamp_delta = record.offset_delta;
        }
        if timestamp >= 0 && (found.min_timestamp < 0 || timestamp < found.min_timestamp) {
            found.min_timestamp = timestamp;
        }
        let is_listed = keys == KeyRule::Required && record.key.is_none();
        if is_listed && found.keyless.len() < KEYLESS_LISTED_MAX {
            found.keyless.push(index);
        }
        if record.headers.len() > 0 {
            found.has_instructions |= has_instruction(record.headers);
        }
    }
    Ok(found)
}

fn has_instruction(mut headers: Headers<'_>) -> bool {
    let others = [ID, PRIORITY].map(str::as_bytes);
    let is_known = |name| instruction_named(name).is_some() || others.contains(&name);
    headers.any(|(name, _)| name.starts_with(b"rmq-") && is_known(name))
}

#[cfg(test)]
mod tests;
