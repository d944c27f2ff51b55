//! Whether two logs hold the same records.
//!
//! Owns: the hash of a record, and which differences compaction explains.
//! Never: reads a log.
//! Invariants: a record that one side lacks is a difference, unless that side has replaced or deleted its key.
//! Source: docs/migration.md#verify.

use std::collections::{BTreeMap, VecDeque};

use api::metadata::ConfigEntry;
use api::partition::{Fetched, Uncommitted};
use crypto::{Fingerprint, Fingerprints};
use model::batch::{BatchError, BatchInfo, Batches, Record, Records};
use model::limits::mirror::UNMATCHED_KEYS_MAX;

/// Records after which no further batch of a fetch is hashed. Compression can pack millions into one fetch.
const ENTRIES_MAX: usize = 100_000;

/// The sides, in the order of all arrays here.
const SIDES: [&str; 2] = ["at the source", "here"];

/// A record without its bytes.
#[derive(Clone, Copy)]
pub(super) struct Entry {
    offset: u64,
    hash: Fingerprint,
    key: Option<Fingerprint>,
    is_tombstone: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    Delete,
    Compact,
}

pub(super) struct Comparison {
    policy: Policy,
    pub(super) upto: u64,
    pub(super) records: u64,
    pub(super) compacted: u64,
    /// The sum of the hashes of the common records. Each hash covers its offset, so the order counts.
    pub(super) hash: u128,
    /// For each side, the keys and offsets of the records that the other side lacks without a reason so far.
    unmatched: [BTreeMap<Fingerprint, u64>; 2],
    difference: Option<String>,
}

impl Policy {
    pub(super) fn of(configs: &[ConfigEntry]) -> Self {
        let policy = configs.iter().find(|entry| entry.name == "cleanup.policy");
        match policy.and_then(|entry| entry.value.as_deref()) {
            Some(words) if words.contains("compact") => Self::Compact,
            Some(_) | None => Self::Delete,
        }
    }
}

impl Comparison {
    pub(super) fn new(policy: Policy, upto: u64) -> Self {
        Self {
            policy,
            upto,
            records: 0,
            compacted: 0,
            hash: 0,
            unmatched: Default::default(),
            difference: None,
        }
    }

    /// Whether the records from this offset on can change the verdict.
    pub(super) fn wants(&self, offset: u64) -> bool {
        self.difference.is_none()
            && (offset < self.upto || self.unmatched.iter().any(|keys| !keys.is_empty()))
    }

    /// Takes the lowest offset from both sides, and returns it. An empty side has ended.
    pub(super) fn step(&mut self, sides: [&mut VecDeque<Entry>; 2]) -> Option<u64> {
        let offset = sides
            .iter()
            .filter_map(|side| side.front())
            .map(|entry| entry.offset)
            .min()?;
        let pair = sides.map(|side| side.pop_front_if(|entry| entry.offset == offset));
        for (side, entry) in pair.iter().enumerate() {
            if let Some(Entry {
                key: Some(key),
                is_tombstone,
                ..
            }) = entry
            {
                self.unmatched[1 - side].remove(key);
                if *is_tombstone {
                    self.unmatched[side].remove(key);
                }
            }
        }
        match pair {
            _ if offset >= self.upto => {}
            [Some(theirs), Some(ours)] if theirs.hash == ours.hash => {
                self.records += 1;
                self.hash = self.hash.wrapping_add(u128::from_be_bytes(ours.hash));
            }
            [Some(entry), None] => self.lone(0, entry),
            [None, Some(entry)] => self.lone(1, entry),
            _ => self.difference = Some(format!("the records at offset {offset} differ")),
        }
        Some(offset)
    }

    fn lone(&mut self, side: usize, entry: Entry) {
        if self.policy == Policy::Delete {
            self.difference = Some(only(side, entry.offset));
        } else if self.unmatched[side].len() >= UNMATCHED_KEYS_MAX {
            self.difference = Some(format!(
                "over {UNMATCHED_KEYS_MAX} keys are compacted on one side only; verify again after the other's compaction"
            ));
        } else {
            self.compacted += 1;
            self.unmatched[side].extend(
                entry
                    .key
                    .filter(|_| !entry.is_tombstone)
                    .map(|key| (key, entry.offset)),
            );
        }
    }

    /// The first difference, once both sides are read.
    pub(super) fn difference(&self) -> Option<String> {
        let unmatched = |side: usize| {
            self.unmatched[side]
                .values()
                .min()
                .map(|offset| only(side, *offset))
        };
        self.difference
            .clone()
            .or_else(|| unmatched(0))
            .or_else(|| unmatched(1))
    }
}

fn only(side: usize, offset: u64) -> String {
    format!("the record at offset {offset} exists only {}", SIDES[side])
}

/// The committed records of a fetch from this offset on, and the offset of the next fetch.
pub(super) fn entries(fetched: &Fetched, from: u64) -> Result<(VecDeque<Entry>, u64), BatchError> {
    let (mut entries, mut next, mut scratch) = (VecDeque::new(), from, Vec::new());
    let (hashes, mut uncommitted) = (
        Fingerprints::new(b"rapidmq mirror verify"),
        Uncommitted::of(fetched),
    );
    for batch in fetched.records.iter().flat_map(|bytes| Batches::new(bytes)) {
        let (info, bytes) = batch?;
        next = next.max(info.end_offset().get());
        if uncommitted.has(&info) || info.is_empty() {
            continue;
        }
        for record in Records::open(bytes, &info, &mut scratch)? {
            entries
                .extend(Some(entry(&hashes, &info, record?)).filter(|entry| entry.offset >= from));
        }
        if entries.len() >= ENTRIES_MAX {
            break;
        }
    }
    Ok((entries, next))
}

/// Hashes the fields, not the bytes: Kafka's cleaner encodes timestamps anew (KIP-534).
fn entry(hashes: &Fingerprints, info: &BatchInfo, record: Record<'_>) -> Entry {
    let offset = record.offset(info).get();
    let numbers = [offset.to_be_bytes(), record.timestamp(info).to_be_bytes()];
    let mut parts = vec![numbers.as_flattened()];
    let headers = record.headers.flat_map(|(name, value)| [Some(name), value]);
    for field in [record.key, record.value].into_iter().chain(headers) {
        parts.extend(field.map_or([&b"null"[..], b""], |bytes| [b"", bytes]));
    }
    Entry {
        offset,
        hash: hashes.of(&parts),
        key: record.key.map(|key| hashes.of(&[key])),
        is_tombstone: record.value.is_none(),
    }
}
