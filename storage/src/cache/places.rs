//! The cache's index: small sorted entries ("places") point to blocks in unordered slots.
//!
//! Owns: the list of every log, and the slots that its places name.
//! Never: shifts blocks on an insertion or removal, because a log may have tens of thousands.
//! Invariants: every place names a slot that is taken, every slot that is taken has one place; no list is empty.
//! Source: docs/performance.md#all-numbers (P9).

use std::collections::VecDeque;

use model::map::FastMap;
use model::offset::Offset;

use super::Entry;
use crate::ids::LogId;

/// A list with at most this capacity never shrinks.
pub(super) const LIST_KEPT: usize = 64;

/// The slot of the block that starts at an offset.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    base: Offset,
    slot: usize,
}

const _: () = assert!(
    size_of::<Place>() == 16,
    "half of a list of them moves at once"
);

/// Places of one log, in offset order.
pub(super) type List = VecDeque<Place>;

/// All blocks.
#[derive(Debug, Default)]
pub(super) struct Places {
    lists: FastMap<LogId, List>,
    slots: Vec<Option<Entry>>,
    free: Vec<usize>,
}

impl Places {
    /// Blocks in all lists.
    pub(super) fn len(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    /// Every block.
    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut Entry> {
        self.slots.iter_mut().flatten()
    }

    /// Adds a block. `new_list` supplies the list for a log that has none.
    pub(super) fn insert(&mut self, log: LogId, entry: Entry, new_list: impl FnOnce() -> List) {
        let base = entry.base;
        let slot = match self.free.pop() {
            Some(slot) => slot,
            None => {
                self.slots.push(None);
                self.slots.len() - 1
            }
        };
        if let Some(free) = self.slots.get_mut(slot) {
            debug_assert!(free.is_none(), "a free slot holds no block");
            *free = Some(entry);
        }
        let list = self.lists.entry(log).or_insert_with(new_list);
        let at = list.partition_point(|before| before.base < base);
        debug_assert!(
            list.get(at).is_none_or(|next| next.base != base),
            "one block starts at each offset"
        );
        list.insert(at, Place { base, slot });
    }

    /// The last block of a log that starts at `offset` or before.
    pub(super) fn last_upto(&self, log: LogId, offset: Offset) -> Option<&Entry> {
        self.slots.get(self.slot_upto(log, offset)?)?.as_ref()
    }

    /// The mutable form of [`Self::last_upto`].
    pub(super) fn last_upto_mut(&mut self, log: LogId, offset: Offset) -> Option<&mut Entry> {
        let slot = self.slot_upto(log, offset)?;
        self.slots.get_mut(slot)?.as_mut()
    }

    fn slot_upto(&self, log: LogId, offset: Offset) -> Option<usize> {
        let list = self.lists.get(&log)?;
        debug_assert!(!list.is_empty(), "a log without blocks has no list");
        let after = list.partition_point(|place| place.base <= offset);
        Some(list.get(after.checked_sub(1)?)?.slot)
    }

    /// Start of the first block of a log that starts at `offset` or after.
    pub(super) fn first_from(&self, log: LogId, offset: Offset) -> Option<Offset> {
        let list = self.lists.get(&log)?;
        let at = list.partition_point(|place| place.base < offset);
        Some(list.get(at)?.base)
    }

    /// Removes the block that starts at `base`. Also returns the log's list if it is now empty.
    pub(super) fn remove(&mut self, log: LogId, base: Offset) -> Option<(Entry, Option<List>)> {
        let list = self.lists.get_mut(&log)?;
        let at = list.partition_point(|place| place.base < base);
        let place = list.get(at).filter(|place| place.base == base).copied()?;
        list.remove(at);
        if is_sparse(list.len(), list.capacity()) {
            list.shrink_to(list.capacity() / 4);
        }
        let is_empty = list.is_empty();
        let list = is_empty.then(|| self.lists.remove(&log)).flatten();
        let entry = self.slots.get_mut(place.slot)?.take()?;
        debug_assert!(entry.base == base, "a place points to its own block");
        self.free.push(place.slot);
        if is_sparse(self.len(), self.slots.capacity()) {
            self.move_together();
        }
        Some((entry, list))
    }

    /// Compacts the slots to free the memory of the unused ones.
    fn move_together(&mut self) {
        let mut slots = Vec::with_capacity(self.slots.capacity() / 4);
        for place in self.lists.values_mut().flatten() {
            let entry = self.slots.get_mut(place.slot).and_then(Option::take);
            place.slot = slots.len();
            slots.push(entry);
        }
        assert!(
            slots.len() == self.len(),
            "every block has exactly one place"
        );
        self.slots = slots;
        self.free = Vec::new();
    }

    /// The capacity of one log's list, the capacity of the slots, and the number of logs.
    #[cfg(test)]
    pub(super) fn memory(&self, log: LogId) -> (usize, usize, usize) {
        let list = self.lists.get(&log).map_or(0, List::capacity);
        (list, self.slots.capacity(), self.lists.len())
    }
}

/// Whether a list is empty enough to shrink.
fn is_sparse(len: usize, capacity: usize) -> bool {
    capacity > LIST_KEPT && len < capacity / 8
}
