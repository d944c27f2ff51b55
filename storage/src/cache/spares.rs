//! Reusing the memory of evicted blocks.
//!
//! Owns: the pools of buffers, blocks and lists, and their bounds.
//! Never: reuses a buffer while a slice of it is held.
//! Invariants: each pool has at most [`COUNT_MAX`] items. A reused item is empty. A buffer exceeds the requested size by at
//! most a quarter, and a batch list by at most a factor of two.
//! Source: ARCHITECTURE.md#invariants (A3).

use std::ops::RangeInclusive;

use bytes::BytesMut;

use super::CachedBlock;
use super::places::{LIST_KEPT, List};

/// The size of each pool. A full cache evicts about as many blocks as it inserts, but their sizes vary.
const COUNT_MAX: usize = 16;

/// The maximum total size of pooled buffers.
const GATHERED_BYTES_MAX: usize = 2 << 20;

/// The maximum total size of pooled batch lists.
const LISTS_BYTES_MAX: usize = 512 << 10;

/// The reusable memory of evicted blocks.
#[derive(Debug, Default)]
pub(super) struct Spares {
    gathered: Vec<BytesMut>,
    blocks: Vec<CachedBlock>,
    lists: Vec<List>,
}

impl Spares {
    /// Empty memory for `len` bytes.
    pub(super) fn memory(&mut self, len: usize) -> BytesMut {
        let sizes = self.gathered.iter().map(BytesMut::capacity);
        match best_fit(sizes, len..=len + len / 4) {
            Some(at) => self.gathered.remove(at),
            None => BytesMut::with_capacity(roomy(len)),
        }
    }

    /// Returns an empty block with room for `batches` batches.
    pub(super) fn block(&mut self, batches: usize) -> CachedBlock {
        let sizes = self.blocks.iter().map(|spare| spare.batches.capacity());
        match best_fit(sizes, batches..=2 * batches) {
            Some(at) => self.blocks.remove(at),
            None => CachedBlock {
                batches: Vec::with_capacity(roomy(batches)),
                ..CachedBlock::default()
            },
        }
    }

    /// An empty list of blocks.
    pub(super) fn list(&mut self) -> List {
        self.lists.pop().unwrap_or_default()
    }

    /// Pools the reusable parts of a block.
    pub(super) fn keep(&mut self, mut block: CachedBlock) {
        let piece = block.pieces.pop();
        if let (Some(memory), Some(piece)) = (block.gathered.take(), piece)
            && let Ok(piece) = piece.try_into_mut()
        {
            self.keep_gathered(memory, piece);
        }
        block.pieces.clear();
        block.batches.clear();
        block.bytes = 0;
        self.blocks.push(block);
        trim(&mut self.blocks, LISTS_BYTES_MAX, CachedBlock::lists_memory);
    }

    fn keep_gathered(&mut self, memory: usize, mut piece: BytesMut) {
        piece.clear();
        // This also reclaims the space of the header before the batches.
        if piece.try_reclaim(memory) {
            self.gathered.push(piece);
        }
        trim(&mut self.gathered, GATHERED_BYTES_MAX, BytesMut::capacity);
    }

    /// Keeps an empty list of blocks.
    pub(super) fn keep_list(&mut self, list: List) {
        debug_assert!(list.is_empty(), "a pooled list points to no block");
        if self.lists.len() < COUNT_MAX && list.capacity() <= LIST_KEPT {
            self.lists.push(list);
        }
    }
}

/// Drops the oldest items, because the newest are the most likely to fit the next request. An oversized item is dropped
/// alone.
fn trim<T>(kept: &mut Vec<T>, bytes_max: usize, bytes: fn(&T) -> usize) {
    kept.pop_if(|newest| bytes(newest) > bytes_max);
    while kept.len() > COUNT_MAX || kept.iter().map(bytes).sum::<usize>() > bytes_max {
        kept.remove(0);
    }
}

/// The index of the smallest size in the wanted range.
fn best_fit(sizes: impl Iterator<Item = usize>, wanted: RangeInclusive<usize>) -> Option<usize> {
    let fitting = sizes.enumerate().filter(|(_, size)| wanted.contains(size));
    fitting.min_by_key(|(_, size)| *size).map(|(at, _)| at)
}

/// Rounds `len` up a little, so that a slightly larger request can reuse the memory.
fn roomy(len: usize) -> usize {
    len.next_multiple_of((len / 16).next_power_of_two())
}

#[cfg(test)]
mod tests;
