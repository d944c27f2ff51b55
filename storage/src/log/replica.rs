//! The part of a running log that exists for replication.
//!
//! Owns: the committed floor, and the changes of a log's offsets by a cut.
//! Never: queues a record or starts I/O.
//! Invariants: the floor is committed and durable (I16). The offsets go back only while no write of the log is in flight.
//! Source: docs/design/storage.md#replicas.

use model::offset::{LeaderEpoch, Offset};

use super::Durability;
use super::state::Log;
use crate::format::cut::{CutKind, CutPoint, ReplicaState};

impl Log {
    /// The committed floor that may be written down. A memory-durable log commits before it writes.
    pub(crate) fn floor(&self) -> Offset {
        self.committed_upto.min(self.flushed_upto)
    }

    /// The state that the manifest should have, if the log is replicated.
    pub(crate) fn replica_state(&self) -> Option<ReplicaState> {
        let recorded = self.replica.as_ref()?.recorded;
        debug_assert!(
            recorded.is_replicated,
            "recovery knows about the other replicas"
        );
        Some(ReplicaState {
            floor: self.floor(),
            is_memory: self.config.durability == Durability::Memory
                || self.flushed_upto < self.stored_upto,
            ..recorded
        })
    }

    pub(crate) fn is_follower(&self) -> bool {
        self.replica
            .as_ref()
            .is_some_and(|replica| !replica.is_leader)
    }

    pub(crate) fn is_cutting(&self) -> bool {
        self.replica
            .as_ref()
            .is_some_and(|replica| replica.is_cutting)
    }

    /// The epoch of the last offset, if the log holds any.
    pub(crate) fn last_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.last_in(self.log_start..self.log_end)
    }

    /// Compaction has changed no batch from this offset on.
    pub(crate) fn compacted_upto(&self) -> Offset {
        // Compacted segments are the oldest ones.
        let clean = self.segments.iter().map_while(|segment| segment.clean_upto);
        clean.max().unwrap_or(Offset::ZERO)
    }

    /// Whether every batch is durable, and no flush or deletion is under way.
    pub(crate) fn is_at_rest(&self) -> bool {
        self.written_upto == self.log_end
            && self.routes.is_empty()
            && self.groups.is_empty()
            && !self.wants_flush()
            && self.log_start == self.log_start_wanted
    }

    /// Whether a truncation needs no change of a file other than the manifest.
    pub(crate) fn can_cut_buffer(&self, to: Offset) -> bool {
        let next = self.buffer.iter_from(to).next();
        to >= self
            .flushing_upto
            .max(self.committed_upto)
            .max(self.log_start)
            && next.is_none_or(|batch| batch.base == to)
            && !self.cut.needs_journal(self.segment_upto)
            && self.snapshots.back().is_none_or(|upto| *upto <= to)
            && self.producers.can_roll_back(to)
    }

    /// Moves the end of the segments, and of the empty write buffer after them.
    pub(crate) fn move_empty_buffer(&mut self, to: Offset, chain: u64) {
        assert!(self.buffer.is_empty(), "segments hold every batch");
        assert!(self.journal_refs.is_empty(), "no journal entry is needed");
        (self.segment_upto, self.flushing_upto, self.flush_target) = (to, to, to);
        self.flushing_chain = chain;
        self.move_end(to, chain);
    }

    /// Drops the batches from `to` on from the write buffer. Returns their size.
    pub(crate) fn cut_buffer(&mut self, to: Offset) -> usize {
        assert!(to >= self.flushing_upto, "no segment holds a dropped batch");
        let bytes = self.buffer.truncate(to);
        let newest = self.buffer.newest();
        self.move_end(
            to,
            newest.map_or(self.flushing_chain, |batch| batch.chain_after),
        );
        for pin in &mut self.journal_refs {
            pin.upto = pin.upto.min(to);
        }
        bytes
    }

    fn move_end(&mut self, to: Offset, chain: u64) {
        assert!(
            self.routes.is_empty(),
            "no completion can raise the durable end again"
        );
        assert!(self.groups.is_empty(), "no segment write is in flight");
        debug_assert!(self.unrouted_bytes == 0, "no batch waits for the journal");
        (self.log_end, self.routed_upto, self.written_upto) = (to, to, to);
        (self.chain, self.routed_chain) = (chain, chain);
    }

    /// Fits everything else to the new log end.
    pub(crate) fn finish_cut(&mut self, cut: CutPoint) {
        let to = cut.upto;
        assert!(to == self.log_end, "the batches were cut first");
        assert!(self.snapshot.is_none(), "no snapshot of the old end waits");
        debug_assert!(
            cut.kind == CutKind::Emptied || self.log_start <= to,
            "a log never ends below its start"
        );
        self.cut = cut;
        (self.stored_upto, self.flushed_upto) = (to, to);
        self.committed_upto = self.committed_upto.min(to);
        let mut kept_upto = to;
        if cut.kind == CutKind::Emptied {
            (self.log_start, self.log_start_wanted, self.committed_upto) = (to, to, to);
            kept_upto = Offset::ZERO;
        }
        self.epochs.truncate(kept_upto);
        self.epoch = self.epochs.newest().unwrap_or_default();
        self.holes.retain_mut(|hole| {
            hole.upto = hole.upto.min(kept_upto);
            hole.from < hole.upto
        });
        if let Some(replica) = &mut self.replica {
            replica.purge_upto = replica.purge_upto.min(kept_upto);
            replica.recorded.purged = replica.recorded.purged.min(kept_upto);
            replica.cleaned_upto = replica.cleaned_upto.min(kept_upto);
        }
    }
}
