//! Finds the records that a newer one with the same key replaces.
//!
//! Owns: [`Scan`], which knows the keys of a stretch, and [`Stretch`], which remembers one bit for each of its offsets.
//! Never: keeps a record.
//! Invariants: a record counts as replaced only if the same stretch has a later one of its key that does not.
//! Source: docs/design/gateway.md#slow-readers, ADR-0060.

use std::collections::BTreeMap;
use std::ops::Range;

use model::ids::PartitionId;
use model::offset::Offset;

/// Bytes of the keys of one scan, each with [`KEY_COST_BYTES`]. Only the readers whose turn it is have a scan.
const KEYS_BYTES_MAX: usize = 8 << 20;
/// What the map needs for a key besides its bytes.
const KEY_COST_BYTES: usize = 64;

/// The present stretch of each partition in which a reader is slow.
#[derive(Clone, Debug, Default)]
pub(super) struct Replaced(pub(super) BTreeMap<PartitionId, Stretch>);

/// Neighbouring offsets, and which of them are replaced.
#[derive(Clone, Debug)]
pub(super) struct Stretch {
    offsets: Range<u64>,
    bits: Vec<u64>,
}

/// A stretch in the making.
pub(super) struct Scan {
    stretch: Stretch,
    /// The stretch ends here at the latest.
    limit: u64,
    /// Records without a key count as one key.
    newest: BTreeMap<Option<Vec<u8>>, u64>,
    bytes: usize,
}

impl Replaced {
    pub(super) fn has(&self, partition: PartitionId, offset: Offset) -> bool {
        let stretch = self.0.get(&partition);
        stretch.is_some_and(|stretch| stretch.has(offset.get()))
    }
}

impl Stretch {
    pub(super) const fn end(&self) -> Offset {
        Offset::new(self.offsets.end)
    }

    /// The first offset from `from` on that is not replaced.
    pub(super) fn next_kept(&self, from: Offset) -> Offset {
        let kept = (from.get()..self.offsets.end).find(|offset| !self.has(*offset));
        kept.map_or(from, Offset::new)
    }

    /// The first and the last replaced offset within a range, and their number.
    pub(super) fn within(&self, range: Range<Offset>) -> Option<(u64, u64, u64)> {
        let offsets =
            range.start.get().max(self.offsets.start)..range.end.get().min(self.offsets.end);
        let mut replaced = offsets.filter(|offset| self.has(*offset));
        let first = replaced.next()?;
        Some(replaced.fold((first, first, 1), |(_, _, count), last| {
            (first, last, count + 1)
        }))
    }

    fn has(&self, offset: u64) -> bool {
        let place = self.place(offset);
        place.is_some_and(|(word, bit)| self.bits.get(word).is_some_and(|word| word & bit != 0))
    }

    fn place(&self, offset: u64) -> Option<(usize, u64)> {
        let index = offset.checked_sub(self.offsets.start)?;
        Some((usize::try_from(index / 64).ok()?, 1 << (index % 64)))
    }
}

impl Scan {
    /// Begins a stretch that covers at most these offsets.
    pub(super) const fn new(offsets: Range<Offset>) -> Self {
        Self {
            stretch: Stretch {
                offsets: offsets.start.get()..offsets.start.get(),
                bits: Vec::new(),
            },
            limit: offsets.end.get(),
            newest: BTreeMap::new(),
            bytes: 0,
        }
    }

    /// The offset that it has reached.
    pub(super) const fn next(&self) -> Offset {
        self.stretch.end()
    }

    pub(super) const fn is_full(&self) -> bool {
        self.stretch.offsets.end >= self.limit
    }

    /// Ends the stretch where it is.
    pub(super) const fn close(&mut self) {
        self.limit = self.stretch.offsets.end;
    }

    /// Goes on to an offset, past records that the reader does not get.
    pub(super) fn pass(&mut self, upto: Offset) {
        self.stretch.offsets.end = self.stretch.offsets.end.max(upto.get().min(self.limit));
    }

    /// Takes the next record that the reader would get. One outside the stretch has no effect.
    pub(super) fn push(&mut self, offset: Offset, key: Option<&[u8]>) {
        if !(self.stretch.offsets.end..self.limit).contains(&offset.get()) {
            return;
        }
        self.pass(offset.next());
        let older = self.newest.insert(key.map(<[u8]>::to_vec), offset.get());
        let Some((word, bit)) = older.and_then(|older| self.stretch.place(older)) else {
            self.bytes += key.map_or(0, <[u8]>::len) + KEY_COST_BYTES;
            if self.bytes >= KEYS_BYTES_MAX {
                self.close();
            }
            return;
        };
        let bits = &mut self.stretch.bits;
        bits.resize(bits.len().max(word + 1), 0);
        bits.get_mut(word).into_iter().for_each(|word| *word |= bit);
    }

    pub(super) fn finish(mut self) -> Stretch {
        self.stretch.bits.shrink_to_fit();
        self.stretch
    }
}

#[cfg(test)]
mod tests;
