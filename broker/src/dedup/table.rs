//! The ids that one partition has taken within its window.
//!
//! Owns: their hashes in generations, their expiry, and the bound of a partition.
//! Never: stores an id itself; reads a wall clock; moves more than one generation's entries at once.
//! Invariants: an entry counts for exactly the window after its arrival. A generation goes as a whole, the oldest first.
//! Source: docs/design/deduplication.md#the-table.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};
use std::num::NonZeroU64;

use model::limits::dedup::{GENERATION_IDS_MAX, IDS_MAX};
use model::map::FastMap;
use model::offset::Offset;
use model::time::Instant;

use super::millis;

/// A window spans so many generations of a quiet partition. Memory outlasts an id by that part of the window.
const GENERATIONS_PER_WINDOW: i64 = 4;

/// Two hashes with secret seeds. Clients cannot aim at a collision.
pub(super) type IdHash = (u64, u64);

/// The first copy of an id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) offset: Offset,
    /// On the monotonic clock.
    pub(super) arrival_ms: i64,
    /// The producer id plus one, if the record belongs to a transaction.
    pub(super) transaction: Option<NonZeroU64>,
}

#[derive(Debug)]
struct Generation {
    entries: FastMap<IdHash, Entry>,
    first: Offset,
    opened_ms: i64,
    newest_ms: i64,
}

/// Ids that were forgotten within their window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lost {
    /// Their number.
    pub ids: u64,
    /// The age of the newest one, ms: the window that really holds.
    pub window_ms: i64,
}

/// The ids of one partition, for the time of one leadership.
#[derive(Debug)]
pub struct Ids {
    /// `rapidmq.dedup.window.ms`.
    pub window_ms: i64,
    seeds: [u64; 2],
    generations: VecDeque<Generation>,
}

impl Ids {
    /// An empty table. The seeds are secret.
    #[must_use]
    pub fn new(window_ms: i64, seeds: [u64; 2]) -> Self {
        debug_assert!(window_ms > 0, "a topic without a window has no table");
        Self {
            window_ms,
            seeds,
            generations: VecDeque::new(),
        }
    }

    /// The number of ids, with those that have expired and still take memory.
    #[must_use]
    pub fn count(&self) -> usize {
        self.generations.iter().map(|one| one.entries.len()).sum()
    }

    /// Their memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let each = self.generations.iter();
        each.map(|one| one.entries.allocation_size()).sum()
    }

    /// No id lies below this offset.
    #[must_use]
    pub fn first(&self) -> Option<Offset> {
        self.generations.front().map(|oldest| oldest.first)
    }

    /// Frees the generations that have left the window.
    pub fn expire(&mut self, now: Instant) {
        let since = millis(now) - self.window_ms;
        self.generations.retain(|one| one.newest_ms > since);
    }

    /// Whether the partition has more ids than it may keep.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.count() > IDS_MAX
    }

    /// Frees the oldest generation; `None` if no id of it counted any more.
    pub fn evict(&mut self, now: Instant) -> Option<Lost> {
        let oldest = self.generations.pop_front()?;
        let window_ms = millis(now) - oldest.newest_ms;
        debug_assert!(window_ms >= 0, "no arrival lies in the future");
        let ids = oldest.entries.len() as u64;
        (window_ms < self.window_ms).then_some(Lost { ids, window_ms })
    }

    pub(super) fn hash(&self, id: &[u8]) -> IdHash {
        let hashed = |seed| {
            let mut hasher = DefaultHasher::new();
            hasher.write_u64(seed);
            hasher.write(id);
            hasher.finish()
        };
        self.seeds.map(hashed).into()
    }

    /// The copies of an id within the window, the newest first.
    pub(super) fn find(&self, hash: IdHash, now_ms: i64) -> impl Iterator<Item = &Entry> {
        let since = now_ms - self.window_ms;
        let newest_first = self.generations.iter().rev();
        let copies = newest_first.filter_map(move |one| one.entries.get(&hash));
        copies.filter(move |copy| copy.arrival_ms > since)
    }

    pub(super) fn insert(&mut self, hash: IdHash, entry: Entry) {
        let newest = self.generations.back();
        let is_full = newest.is_some_and(|one| one.entries.len() >= GENERATION_IDS_MAX);
        let span_ms = self.window_ms / GENERATIONS_PER_WINDOW;
        if is_full || newest.is_none_or(|one| entry.arrival_ms - one.opened_ms > span_ms) {
            // The arrivals that a new leader reads need not rise.
            let opened_ms = newest.map_or(i64::MIN, |one| one.newest_ms);
            let mut entries = FastMap::default();
            entries.reserve(if is_full { GENERATION_IDS_MAX } else { 0 });
            self.generations.push_back(Generation {
                entries,
                first: entry.offset,
                opened_ms: opened_ms.max(entry.arrival_ms),
                newest_ms: entry.arrival_ms,
            });
        }
        if let Some(newest) = self.generations.back_mut() {
            debug_assert!(
                newest.first <= entry.offset,
                "ids come in the order of the log"
            );
            newest.newest_ms = newest.newest_ms.max(entry.arrival_ms);
            newest.entries.insert(hash, entry);
            debug_assert!(
                newest.entries.len() <= GENERATION_IDS_MAX,
                "no table grows for long"
            );
        }
    }
}
