//! A Bloom filter of the keys in each block of a log.
//!
//! Owns: [`Filters`], the sealed blocks; [`Draft`], a block that still grows; the joining of blocks.
//! Never: denies a key that its block holds.
//! Invariants: blocks do not overlap. An offset outside all blocks holds no key. A filter's size is a power of two, so filters of
//! any sizes can be joined.
//! Source: docs/design/keys.md#memory.

use std::collections::BTreeMap;
use std::ops::Range;

use model::limits::keys::RECORD_COST_BYTES;
use model::offset::Offset;

use super::Shape;
use super::walk::Met;

/// A filter has at least so many bits per record, and less than twice as many.
const BITS_PER_KEY: usize = 16;

/// Bits that a key sets. They give one false hit in 1,000 at 16 bits per key, and one in 45 at 8.
const PROBES: u64 = 6;

/// The memory of a block besides its filter.
const BLOCK_COST_BYTES: usize = 96;

/// The sealed blocks of a log, by their first offsets.
#[derive(Debug, Default)]
pub(super) struct Filters {
    blocks: BTreeMap<Offset, Block>,
    bytes: usize,
    /// Where the next join is tried. It goes round, so that all blocks get coarser alike.
    hand: Offset,
}

#[derive(Debug)]
struct Block {
    upto: Offset,
    words: Box<[u64]>,
}

/// A block that still grows. It keeps the hashes, because the size of its filter is not known yet.
#[derive(Debug, Default)]
pub(super) struct Draft {
    range: Range<Offset>,
    hashes: Vec<u64>,
    record_bytes: usize,
}

/// The part of a hash that filters use.
fn short(hash: u128) -> u64 {
    u64::try_from(hash & u128::from(u64::MAX)).unwrap_or_default()
}

/// The word and the bit of each probe.
fn probes(hash: u64, words: usize) -> impl Iterator<Item = (usize, u64)> {
    debug_assert!(words.is_power_of_two(), "a mask selects the word");
    (0..PROBES).map(move |probe| {
        let place = hash.wrapping_add(probe.wrapping_mul(hash >> 32 | 1));
        let word = usize::try_from(place >> 6 & u64::from(u32::MAX)).unwrap_or_default();
        (word & (words - 1), 1 << (place & 63))
    })
}

impl Block {
    fn bytes(&self) -> usize {
        size_of_val(&*self.words) + BLOCK_COST_BYTES
    }

    fn may_hold(&self, hash: u64) -> bool {
        probes(hash, self.words.len()).all(|(word, bit)| self.words[word] & bit != 0)
    }

    /// Adds the keys of a filter that is no larger.
    fn absorb(&mut self, other: &[u64]) {
        debug_assert!(other.len() <= self.words.len(), "no bit is left out");
        for (own, other) in self.words.iter_mut().zip(other.iter().cycle()) {
            *own |= other;
        }
    }
}

impl Draft {
    pub(super) const fn bytes(&self) -> usize {
        self.hashes.capacity() * size_of::<u64>()
    }

    /// Adds the next record, with the hash of its key if it has one.
    pub(super) fn add(
        &mut self,
        hash: Option<u128>,
        met: &Met<'_>,
        shape: &Shape,
        filters: &mut Filters,
    ) {
        debug_assert!(met.offset >= self.range.end, "offsets rise");
        if let Some(hash) = hash {
            if self.hashes.is_empty() {
                (self.range.start, self.record_bytes) = (met.offset, 0);
            }
            self.hashes.push(short(hash));
            self.range.end = met.offset.next();
        }
        self.record_bytes += met.record.raw.len();
        if self.hashes.len() >= shape.block_keys || self.record_bytes >= shape.block_bytes {
            filters.seal(self);
        }
    }

    /// Its offsets and whether it may hold a key, if it begins below `below`.
    pub(super) fn probe(&self, hash: u128, below: Offset) -> Option<(Range<Offset>, bool)> {
        let is_below = !self.hashes.is_empty() && self.range.start < below;
        is_below.then(|| (self.range.clone(), self.hashes.contains(&short(hash))))
    }
}

impl Filters {
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The offsets of the last block that begins below `below`, and whether it may hold a key.
    pub(super) fn probe(&self, hash: u128, below: Offset) -> Option<(Range<Offset>, bool)> {
        let (from, block) = self.blocks.range(..below).next_back()?;
        Some((*from..block.upto, block.may_hold(short(hash))))
    }

    /// Makes a block of a draft, which is empty afterwards.
    pub(super) fn seal(&mut self, draft: &mut Draft) {
        let Draft { range, hashes, .. } = std::mem::take(draft);
        if hashes.is_empty() {
            return;
        }
        debug_assert!(
            self.probe(0, range.end)
                .is_none_or(|(before, _)| before.end <= range.start),
            "blocks do not overlap"
        );
        let count = (hashes.len() * BITS_PER_KEY).div_ceil(64);
        let mut words = vec![0; count.next_power_of_two()].into_boxed_slice();
        for hash in hashes {
            for (word, bit) in probes(hash, words.len()) {
                words[word] |= bit;
            }
        }
        let upto = range.end;
        self.insert(range.start, Block { upto, words });
    }

    /// Drops the blocks below the log start.
    pub(super) fn trim(&mut self, start: Offset, budget: &mut usize) {
        while *budget > 0
            && let Some(first) = self.blocks.first_entry()
            && first.get().upto <= start
        {
            self.bytes -= first.remove().bytes();
            *budget = budget.saturating_sub(RECORD_COST_BYTES);
        }
    }

    /// Joins two neighbours, or halves a filter that has none. Returns the bytes that were freed.
    ///
    /// A load still adds blocks just below `loaded`, so no block may span that offset.
    pub(super) fn coarsen(&mut self, loaded: Offset) -> usize {
        let before = self.bytes;
        match [self.hand, loaded, Offset::ZERO]
            .into_iter()
            .find_map(|from| self.pair(from, loaded))
        {
            Some((first, second)) => self.join(first, second),
            None => self.halve(),
        }
        debug_assert!(self.bytes <= before, "coarser filters are smaller");
        before - self.bytes
    }

    /// The first two blocks from an offset on, if they lie on one side of `loaded`.
    fn pair(&self, from: Offset, loaded: Offset) -> Option<(Offset, Offset)> {
        let mut firsts = self.blocks.range(from..).map(|(first, _)| *first);
        let (first, second) = (firsts.next()?, firsts.next()?);
        ((first < loaded) == (second < loaded)).then_some((first, second))
    }

    fn join(&mut self, first: Offset, second: Offset) {
        let (Some(older), Some(newer)) = (self.remove(first), self.remove(second)) else {
            model::invariant!("both neighbours exist");
        };
        let upto = newer.upto;
        let (mut large, small) = match older.words.len() >= newer.words.len() {
            true => (older, newer),
            false => (newer, older),
        };
        large.absorb(&small.words);
        self.hand = upto;
        self.insert(first, Block { upto, ..large });
    }

    fn halve(&mut self) {
        debug_assert!(self.blocks.len() <= 2, "more blocks would have a pair");
        for block in self.blocks.values_mut().filter(|one| one.words.len() > 1) {
            let words = std::mem::take(&mut block.words);
            let (low, high) = words.split_at(words.len() / 2);
            block.words = low.into();
            block.absorb(high);
            self.bytes -= size_of_val(high);
        }
    }

    fn insert(&mut self, from: Offset, block: Block) {
        self.bytes += block.bytes();
        let before = self.blocks.insert(from, block);
        debug_assert!(before.is_none(), "a block is made once");
    }

    fn remove(&mut self, from: Offset) -> Option<Block> {
        let block = self.blocks.remove(&from)?;
        self.bytes -= block.bytes();
        Some(block)
    }
}
