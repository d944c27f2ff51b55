//! The log end offsets of recent journal groups, which later groups repeat.
//!
//! Owns: the contents of the next group's Ends entry.
//! Never: performs I/O.
//! Invariants: an entry always covers the previous group, and older groups within [`WINDOW_BYTES`].
//! Source: docs/design/recovery.md#verdicts, docs/design/recovery.md#damage.

use std::collections::VecDeque;

use model::offset::Offset;

use crate::format::ends::Ends;
use crate::ids::LogId;

/// An entry covers the groups that start within this distance. Corruption rarely destroys more at once.
const WINDOW_BYTES: u64 = 64 * 1024;

/// One group.
#[derive(Debug)]
struct Past {
    seq: u64,
    /// Bytes of the lineage before it.
    start: u64,
    logs: Vec<(LogId, Offset)>,
}

/// The newest groups of the journal.
#[derive(Debug, Default)]
pub(crate) struct RecentEnds {
    groups: VecDeque<Past>,
    /// Bytes of the lineage so far.
    position: u64,
    /// Emptied lists, kept for their memory; never more than there were groups at once.
    spare: Vec<Vec<(LogId, Offset)>>,
    /// The newest entry, kept to reuse its memory.
    entry: Ends,
}

impl RecentEnds {
    /// The entry for the next group, or `None` for the first group of a lineage.
    pub(crate) fn next(&mut self) -> Option<&Ends> {
        while let [first, _, ..] = self.groups.make_contiguous()
            && first.start + WINDOW_BYTES < self.position
            && let Some(mut gone) = self.groups.pop_front()
        {
            gone.logs.clear();
            self.spare.push(gone.logs);
        }
        self.entry.covers_from = self.groups.front()?.seq;
        let logs = &mut self.entry.logs;
        logs.clear();
        for (log, end) in self.groups.iter().flat_map(|past| &past.logs) {
            // A busy log appears in many consecutive groups. Merging them here shortens the sort.
            match logs.last_mut().filter(|newest| newest.0 == *log) {
                Some(newest) => newest.1 = *end,
                None => logs.push((*log, *end)),
            }
        }
        logs.sort_unstable();
        // `dedup_by` keeps the first entry of a log, so it receives the higher offset.
        logs.dedup_by(|later, kept| {
            let is_same = later.0 == kept.0;
            if is_same {
                kept.1 = later.1;
            }
            is_same
        });
        debug_assert!(
            logs.is_sorted_by(|a, b| a.0 < b.0),
            "the decoder requires rising log ids"
        );
        Some(&self.entry)
    }

    /// Lowers the ends of a log to a cut. Later entries must still reveal the loss of the batches below it.
    pub(crate) fn lower_ends(&mut self, id: LogId, to: Offset) {
        let ends = self.groups.iter_mut().flat_map(|past| &mut past.logs);
        for (_, end) in ends.filter(|(log, _)| *log == id) {
            *end = to.min(*end);
        }
    }

    /// Records a group of `len` bytes that was just issued.
    pub(crate) fn note_group(
        &mut self,
        (seq, len): (u64, u32),
        ends: impl Iterator<Item = (LogId, Offset)>,
    ) {
        debug_assert!(
            self.groups.back().is_none_or(|past| past.seq + 1 == seq),
            "an Ends entry covers consecutive groups"
        );
        let mut logs = self.spare.pop().unwrap_or_default();
        logs.extend(ends);
        self.groups.push_back(Past {
            seq,
            start: self.position,
            logs,
        });
        self.position += u64::from(len);
    }
}

#[cfg(test)]
mod tests;
