//! Where in the log records wait, and when each part of it needs attention.
//!
//! Owns: the table of blocks.
//! Never: knows a single record.
//! Invariants: blocks are sorted, do not overlap, and begin and end with a batch. There are at most `BLOCKS_MAX`.
//! Source: docs/design/delays.md#the-table.

use model::batch::BatchInfo;
use model::limits::delay::{BLOCK_BYTES, BLOCKS_MAX};
use model::offset::Offset;

/// A range of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Block {
    pub(super) from: Offset,
    pub(super) upto: Offset,
    /// Nothing in it is due before this time.
    pub(super) due_ms: i64,
    /// The records that waited in it when it was last read.
    pub(super) records: u64,
}

impl Block {
    /// It holds nothing, and joins with any block without changing that.
    pub(super) const EMPTY: Self = Self {
        from: Offset::MAX,
        upto: Offset::ZERO,
        due_ms: i64::MAX,
        records: 0,
    };

    /// Adds one waiting record of a batch.
    pub(super) fn add(&mut self, batch: &BatchInfo, due_ms: i64) {
        debug_assert!(
            self.records == 0 || self.from <= batch.base_offset,
            "a block is read forwards"
        );
        *self = self.joined(Self {
            from: batch.base_offset,
            upto: batch.end_offset(),
            due_ms,
            records: 1,
        });
    }

    fn joined(self, other: Self) -> Self {
        Self {
            from: self.from.min(other.from),
            upto: self.upto.max(other.upto),
            due_ms: self.due_ms.min(other.due_ms),
            records: self.records.saturating_add(other.records),
        }
    }
}

/// The table. During a pass it keeps its positions, and may hold empty blocks.
#[derive(Debug)]
pub(super) struct Blocks {
    all: Vec<Block>,
    /// Bytes of log that the last block may still take.
    room: usize,
    /// The summary of all blocks as of the last pass, and of those added since.
    whole: Block,
}

impl Default for Blocks {
    fn default() -> Self {
        Self::of(Vec::new())
    }
}

impl Blocks {
    pub(super) fn of(all: Vec<Block>) -> Self {
        debug_assert!(
            all.is_sorted_by(|a, b| a.upto <= b.from),
            "blocks are in order"
        );
        let whole = all.iter().copied().fold(Block::EMPTY, Block::joined);
        Self {
            all,
            room: 0,
            whole,
        }
    }

    pub(super) fn all(&self) -> &[Block] {
        &self.all
    }

    pub(super) fn first(&self) -> Option<Offset> {
        (self.whole.records > 0).then_some(self.whole.from)
    }

    pub(super) const fn earliest(&self) -> i64 {
        self.whole.due_ms
    }

    pub(super) const fn records(&self) -> u64 {
        self.whole.records
    }

    /// Takes the next batch of the log: its bytes, and what waits in it.
    pub(super) fn follow(&mut self, bytes: usize, waiting: Block) {
        let has_room = bytes <= self.room;
        self.room = self.room.saturating_sub(bytes);
        if waiting.records == 0 {
            return;
        }
        debug_assert!(waiting.from >= self.whole.upto, "the log is scanned once");
        self.whole = self.whole.joined(waiting);
        if let Some(last) = self.all.last_mut().filter(|_| has_room) {
            *last = last.joined(waiting);
            return;
        }
        if self.all.len() >= BLOCKS_MAX {
            self.join_neighbours();
        }
        self.all.push(waiting);
        self.room = BLOCK_BYTES.saturating_sub(bytes);
        assert!(self.all.len() <= BLOCKS_MAX, "the table is bounded");
    }

    /// Notes what still waits in a block that a pass has read.
    pub(super) fn replace(&mut self, index: usize, rest: Block) {
        if let Some(block) = self.all.get_mut(index) {
            debug_assert_eq!(block.joined(rest).from, block.from, "a block only shrinks");
            debug_assert!(
                rest.upto <= block.upto,
                "a block does not grow into the next"
            );
            *block = rest;
        }
    }

    /// Drops the empty blocks at the end of a pass.
    pub(super) fn settle(&mut self) {
        let is_open = self.all.last().is_some_and(|last| last.records > 0);
        let room = if is_open { self.room } else { 0 };
        self.all.retain(|block| block.records > 0);
        self.all.shrink_to(self.all.len() * 2);
        *self = Self::of(std::mem::take(&mut self.all));
        self.room = room;
    }

    /// Makes the next pass read the block of this offset again.
    pub(super) fn doubt(&mut self, offset: Offset) {
        let index = self.all.partition_point(|block| block.upto <= offset);
        if let Some(block) = self.all.get_mut(index).filter(|one| one.from <= offset) {
            (block.due_ms, self.whole.due_ms) = (i64::MIN, i64::MIN);
        }
    }

    /// Joins the closer half of all pairs, so that a block spans few batches in which nothing waits.
    fn join_neighbours(&mut self) {
        debug_assert!(
            self.all.iter().all(|one| one.records > 0),
            "no pass runs during a scan"
        );
        let joined = |pair: &[Block]| pair.iter().copied().fold(Block::EMPTY, Block::joined);
        let span = |block: Block| block.from.distance(block.upto);
        let mut spans: Vec<u64> = self.all.chunks(2).map(joined).map(span).collect();
        let middle = spans.len() / 2;
        let median = *spans.select_nth_unstable(middle).1;
        let mut fewer = Vec::with_capacity(BLOCKS_MAX);
        for pair in self.all.chunks(2) {
            match span(joined(pair)) <= median {
                true => fewer.push(joined(pair)),
                false => fewer.extend_from_slice(pair),
            }
        }
        assert!(fewer.len() < self.all.len(), "joining makes room");
        self.all = fewer;
    }
}
