//! Derived files: the indexes of sealed segments and the snapshots of producers.
//!
//! Owns: writing these files, removing old snapshots, and the memory budget for the indexes of sealed segments.
//! Never: waits for such a write, because the files can be rebuilt from the log (I9).
//! Invariants: a snapshot is written only when every batch that it describes is durable.
//! Source: docs/design/kafka.md#indexes, docs/design/kafka.md#producer-state, docs/design/storage.md#invariants (I9).

use std::collections::VecDeque;

use bytes::Bytes;
use model::invariant;
use model::offset::Offset;

use crate::format::index_file::{Entry, Envelope, IndexFile};
use crate::format::layout::{index_path, snapshot_path};
use crate::ids::{LogId, SegmentAt};
use crate::io::FileOp;
use crate::io::outbox::{Outbox, Purpose};
use crate::log::state::Log;
use crate::log::table::Logs;
use crate::shared::Shared;

/// Snapshots kept of one log.
pub(crate) const SNAPSHOTS_MAX: usize = 2;

/// The maximum number of index entries in memory for all sealed segments.
const ENTRIES_MAX: usize = 256 * 1024;

/// The writer of derived files.
#[derive(Debug, Default)]
pub(crate) struct DerivedFiles {
    envelope: Envelope,
    entries: Vec<Entry>,
    /// The sealed segments whose index is in memory, oldest first, each with its number of entries.
    resident: VecDeque<(SegmentAt, usize)>,
    resident_entries: usize,
}

impl DerivedFiles {
    /// Writes the index file of a sealed segment.
    pub(crate) fn write_index(&mut self, shared: &mut Shared, at: SegmentAt) {
        let partition = shared.logs.live(at.log).partition;
        let segment = shared.logs.live_segment(at);
        assert!(
            segment.is_sealed(),
            "an index file describes a segment that no longer grows"
        );
        let Some(index) = &segment.index else {
            invariant!("an index is written before it can be evicted")
        };
        let mut entries = std::mem::take(&mut self.entries);
        entries.clear();
        entries.extend(index.entries().iter().map(|entry| Entry {
            base: entry.base.get(),
            position: entry.position,
            max_timestamp: entry.max_timestamp,
        }));
        let file = IndexFile {
            segment: segment.uid,
            end: segment.end,
            upto: segment.upto.get(),
            entries,
        };
        if file.encode_into(&mut self.envelope).is_ok() {
            let contents = shared.outbox.draft(&self.envelope.parts());
            let path = index_path(partition, segment.base, &segment.uid);
            shared
                .outbox
                .file(Purpose::Derived, FileOp::Replace { path, contents });
        }
        self.entries = file.entries;
    }

    /// Counts the index of a sealed segment against the memory budget, and evicts the oldest indexes above it.
    pub(crate) fn account_index(&mut self, logs: &mut Logs, at: SegmentAt) {
        let segment = logs.live_segment(at);
        assert!(
            segment.is_sealed(),
            "the index of an unsealed segment is never evicted"
        );
        let Some(index) = &segment.index else {
            invariant!("only an index in memory is counted")
        };
        let entries = index.entries().len();
        self.resident_entries += entries;
        self.resident.push_back((at, entries));
        while self.resident_entries > ENTRIES_MAX
            && self.resident.len() > 1
            && let Some((old, entries)) = self.resident.pop_front()
        {
            self.resident_entries -= entries;
            if let Some(segment) = logs.segment_mut(old) {
                segment.index = None;
            }
        }
    }

    /// Takes a snapshot of a log's producers at its end. An empty snapshot is useful too: it saves recovery the search.
    pub(crate) fn take_snapshot(&mut self, shared: &mut Shared, id: LogId) {
        let log = shared.logs.live_mut(id);
        // A cut writes its own snapshot.
        if log.is_cutting()
            || log.mending.is_unsaved
            || log.log_end == Offset::ZERO
            || log.snapshots.back() == Some(&log.log_end)
        {
            return;
        }
        let file = log
            .producers
            .to_snapshot((id, log.cut.generation), (log.log_end, log.chain));
        if file.encode_into(&mut self.envelope).is_ok() {
            // The snapshot may wait for a long time, so it gets its own allocation.
            log.snapshot = Some((log.log_end, Bytes::from(self.envelope.parts().concat())));
        }
        self.envelope.trim();
        Self::write_snapshot_if_durable(&mut shared.outbox, log);
    }

    /// Writes the log's pending snapshot once the batches that it describes are durable.
    pub(crate) fn write_snapshot_if_durable(outbox: &mut Outbox, log: &mut Log) {
        let flushed = log.flushed_upto;
        if let Some((upto, contents)) = log.snapshot.take_if(|(upto, _)| *upto <= flushed) {
            let path = snapshot_path(log.partition, upto);
            outbox.file(
                Purpose::Snapshot(log.id),
                FileOp::Replace { path, contents },
            );
            log.snapshot_writes += 1;
            debug_assert!(
                log.snapshots.back() != Some(&upto),
                "a snapshot is listed once, or removing the old one would remove it"
            );
            log.snapshots.push_back(upto);
            while log.snapshots.len() > SNAPSHOTS_MAX
                && let Some(old) = log.snapshots.pop_front()
            {
                outbox.remove_file(snapshot_path(log.partition, old));
            }
        }
    }
}
