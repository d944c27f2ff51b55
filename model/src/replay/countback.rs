//! Finds where the last records of a partition begin.
//!
//! Owns: [`Countback`].
//! Never: takes an offset for a record: markers, hidden batches, compaction and views leave gaps.
//! Invariants: it needs no memory per record. A log without gaps is read once, from the answer to its end.
//! Source: docs/replay.md#positions.

use std::ops::Range;

use super::Piece;
use crate::batch::{BatchError, BatchInfo, Records};
use crate::offset::Offset;

/// How much wider each window is than the one after it.
const GROWTH: u64 = 4;

/// Counts in ever wider windows, from the end backwards. A log can only be read forwards, so the window that holds the
/// answer is read twice.
#[derive(Clone, Debug)]
pub struct Countback {
    start: u64,
    /// Records that are wanted below the end of the window.
    left: u64,
    window: Range<u64>,
    width: u64,
    /// Where the count of the window stands, and what it has seen.
    at: u64,
    seen: u64,
    /// In the second reading: the records of the window that are too many.
    surplus: Option<u64>,
    found: Option<u64>,
}

/// What the shell does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Count {
    /// Fetch from here, and call [`Countback::handle_piece`].
    Read(Offset),
    /// A reader that begins here gets the wanted number of records, or all if there are fewer.
    Found(Offset),
}

impl Countback {
    /// Looks for the last `count` records among these offsets.
    #[must_use]
    pub fn new(log: Range<Offset>, count: u64) -> Self {
        let (start, end) = (log.start.get(), log.end.max(log.start).get());
        let first = end.saturating_sub(count).max(start);
        Self {
            start,
            left: count,
            window: first..end,
            width: count,
            at: first,
            seen: 0,
            surplus: None,
            found: (count == 0 || first == start).then_some(first),
        }
    }

    /// What to do next.
    #[must_use]
    pub const fn poll(&self) -> Count {
        match self.found {
            Some(found) => Count::Found(Offset::new(found)),
            None => Count::Read(Offset::new(self.at)),
        }
    }

    /// The best answer so far: a reader that begins here gets no more records than are wanted.
    #[must_use]
    pub fn reached(&self) -> Offset {
        let is_narrow = self.window.end.saturating_sub(self.window.start) <= self.left;
        let edge = if is_narrow {
            self.window.start
        } else {
            self.window.end
        };
        Offset::new(self.found.unwrap_or(edge))
    }

    /// Takes the answer to [`Count::Read`].
    ///
    /// # Errors
    /// A batch with gaps cannot be opened.
    pub fn handle_piece(&mut self, piece: &Piece) -> Result<(), BatchError> {
        self.window.end = self
            .window
            .end
            .min(piece.readable_end.get())
            .max(self.start);
        for (info, bytes) in &piece.batches {
            let skipped = self.surplus.map_or(u64::MAX, |surplus| surplus - self.seen);
            match nth((info, bytes), self.at..self.window.end, skipped)? {
                Ok(offset) => {
                    self.found = Some(offset);
                    return Ok(());
                }
                Err(count) => self.seen += count,
            }
        }
        let has_moved = piece.next.get() > self.at;
        self.at = piece.next.get();
        if !has_moved || self.at >= self.window.end {
            self.end_window();
        }
        Ok(())
    }

    fn end_window(&mut self) {
        if self.surplus.is_none() && self.seen > self.left {
            self.surplus = Some(self.seen - self.left);
        } else if self.surplus.is_some()
            || self.seen == self.left
            || self.window.start == self.start
        {
            // A second reading only gets here if the log has lost records since the first.
            self.found = Some(self.window.start);
        } else {
            let end = self.window.start.min(self.window.end);
            (self.left, self.width) = (self.left - self.seen, self.width.saturating_mul(GROWTH));
            self.window = end.saturating_sub(self.width).max(self.start)..end;
        }
        (self.at, self.seen) = (self.window.start, 0);
    }
}

/// The offset of the record of a batch that has `skipped` others before it in `range`, or else how many there are.
fn nth(
    (info, bytes): (&BatchInfo, &[u8]),
    range: Range<u64>,
    skipped: u64,
) -> Result<Result<u64, u64>, BatchError> {
    let (base, end, records) = (
        info.base_offset.get(),
        info.end_offset().get(),
        u64::from(info.records),
    );
    let first = base.max(range.start);
    let span = end.min(range.end).saturating_sub(first);
    if records == end - base || span == 0 {
        return Ok(if skipped < span {
            Ok(first + skipped)
        } else {
            Err(span)
        });
    }
    if span == end - base && records <= skipped {
        return Ok(Err(records));
    }
    let (mut count, mut scratch) = (0, Vec::new());
    for record in Records::open(bytes, info, &mut scratch)? {
        let offset = record?.offset(info).get();
        if range.contains(&offset) && count == skipped {
            return Ok(Ok(offset));
        }
        count += u64::from(range.contains(&offset));
    }
    Ok(Err(count))
}
