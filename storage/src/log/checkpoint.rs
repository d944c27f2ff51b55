//! The manifest records that describe a running log.
//!
//! Owns: the translation from a log and its segments to records.
//! Never: queues or writes a record.
//! Invariants: the records of a checkpoint give recovery the same state as the records that they replace.
//! Source: docs/design/storage.md#layout.

use model::offset::Offset;

use super::segment::{Segment, SegmentPhase};
use super::state::Log;
use crate::format::manifest::{Record, Replacement};
use crate::ids::LogId;

impl Log {
    /// An upper bound on the number of records that [`Self::checkpoint`] adds.
    pub(crate) fn checkpoint_len(&self) -> usize {
        let segments = 2 * (self.missing.len() + self.segments.len());
        let replica = usize::from(self.replica.is_some()) + usize::from(self.cut.generation > 0);
        2 + replica + self.epochs.iter().count() + segments + self.holes.len()
    }

    /// Adds the records that describe this log.
    pub(crate) fn checkpoint(&self, records: &mut Vec<Record>) {
        assert!(
            self.log_start <= self.log_start_wanted,
            "a checkpoint never lowers the log start"
        );
        let log = self.id;
        records.push(Record::LogCreate {
            log,
            tp: self.partition,
        });
        // The cut comes first, or it would remove the segments and epochs that followed it.
        records.extend((self.cut.generation > 0).then_some(Record::Cut(log, self.cut)));
        records.extend(
            self.replica_state()
                .map(|state| Record::Replica(log, state)),
        );
        if self.log_start_wanted > Offset::ZERO {
            records.push(Record::LogStart {
                log,
                offset: self.log_start_wanted,
            });
        }
        records.extend(self.epochs.iter().map(|entry| Record::EpochStart {
            log,
            epoch: entry.epoch,
            start: entry.start,
        }));
        for segment in self.missing.iter().chain(&self.segments) {
            segment.checkpoint(log, records);
        }
        let holes = self.holes.iter();
        records.extend(holes.map(|hole| Record::Damaged {
            log,
            from: hole.from,
            upto: hole.upto,
        }));
    }
}

impl Segment {
    /// Adds the records that describe this segment.
    pub(crate) fn checkpoint(&self, log: LogId, records: &mut Vec<Record>) {
        let is_named = match self.phase {
            SegmentPhase::Creating => false,
            SegmentPhase::Registering | SegmentPhase::Active => true,
            SegmentPhase::Sealing | SegmentPhase::Sealed => true,
        };
        if !is_named {
            return;
        }
        if let Some(record) = self.replacement(log) {
            records.push(record);
            return;
        }
        let (uid, base, created_ms) = (self.uid, self.base, self.created_ms);
        records.push(Record::SegmentAdd {
            log,
            uid,
            base,
            created_ms,
        });
        if self.is_sealed() {
            records.push(self.seal_record(log));
        }
    }

    /// The record that seals this segment.
    pub(crate) fn seal_record(&self, log: LogId) -> Record {
        assert!(
            self.position == self.end,
            "a seal covers every written group (I12)"
        );
        assert!(self.is_sealed(), "only a finished segment gets a seal");
        Record::SegmentSeal {
            log,
            uid: self.uid,
            valid_end: self.end,
            upto: self.upto,
            chain_after: self.chain,
            max_timestamp: self.max_timestamp,
            groups: self.durable_groups,
        }
    }

    /// The record that replaces older segments by this one, or `None` if it is not compacted.
    pub(crate) fn replacement(&self, log: LogId) -> Option<Record> {
        let replacement = Replacement {
            uid: self.uid,
            base: self.base,
            upto: self.upto,
            clean_upto: self.clean_upto?,
            created_ms: self.created_ms,
            valid_end: self.end,
            chain_after: self.chain,
            max_timestamp: self.max_timestamp,
            groups: self.durable_groups,
        };
        assert!(self.is_sealed(), "a compacted segment is sealed");
        Some(Record::SegmentReplace(log, replacement))
    }
}
