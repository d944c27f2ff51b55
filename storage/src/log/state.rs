//! Everything the running store knows of one log.
//!
//! Owns: the offsets, routes, write buffer, segments and holes of one partition.
//! Never: performs I/O; talks to the journal.
//! Invariants: I4: `flushed_upto` grows without gaps; `segment_upto <= flushing_upto <= log_end`;
//! `flushed_upto <= routed_upto <= log_end`.
//! Source: docs/design/storage.md#write-path, docs/design/storage.md#invariants.

use std::collections::VecDeque;

use bytes::Bytes;
use model::ids::TopicPartition;
use model::limits::GROUPS_INFLIGHT_MAX;
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;

use crate::buffers::Gathered;
use crate::format::cut::{CutPoint, ReplicaState};
use crate::format::segment::reach;
use crate::ids::{FileKey, LogId, SegmentKey};
use crate::log::epochs::EpochTable;
use crate::log::mending::Mending;
use crate::log::producers::ProducerTable;
use crate::log::segment::Segment;
use crate::log::write_buffer::WriteBuffer;
use crate::log::{Durability, LogBounds, LogConfig, LogExtent};

/// How offsets get to the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Via {
    /// In the journal group with this sequence.
    Journal(u64),
    /// In a group of a segment.
    Segment,
}

/// A range of offsets in flight. It starts where the previous one ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RouteUpto {
    pub(crate) upto: Offset,
    pub(crate) via: Via,
}

/// A group that is being written to a segment.
#[derive(Clone, Debug)]
pub(crate) struct GroupInFlight {
    pub(crate) segment: SegmentKey,
    pub(crate) number: u64,
    pub(crate) base: Offset,
    pub(crate) upto: Offset,
    pub(crate) chain_after: u64,
    pub(crate) position: u64,
    pub(crate) end: u64,
    pub(crate) max_timestamp: i64,
    /// The batches in one piece, if they were copied together.
    pub(crate) payload: Option<Gathered>,
    pub(crate) is_done: bool,
}

/// The newest entry of a log in one journal file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JournalRef {
    pub(crate) file: FileKey,
    pub(crate) upto: Offset,
}

/// Offsets that cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Hole {
    pub(crate) from: Offset,
    pub(crate) upto: Offset,
}

/// Membership in the store's work lists, so that no log is in one twice.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Listed {
    pub(crate) is_dirty: bool,
    pub(crate) is_flush: bool,
    pub(crate) is_advanced: bool,
    pub(crate) is_readable: bool,
    pub(crate) is_age_timed: bool,
    pub(crate) is_memory_timed: bool,
    pub(crate) is_gated: bool,
    pub(crate) is_create_waiting: bool,
}

/// The state that only a replicated log has.
#[derive(Debug, Default)]
pub(crate) struct Replica {
    /// The newest state that was queued for the manifest.
    pub(crate) recorded: ReplicaState,
    pub(crate) is_leader: bool,
    pub(crate) is_cutting: bool,
    /// Whether recovery may not know yet that the log acknowledges from memory. Until it does, only written batches count.
    pub(crate) is_announcing: bool,
    /// Offsets below this one are compacted according to durable manifest records.
    pub(crate) cleaned_upto: Offset,
    /// Every replica has compacted the offsets below this one.
    pub(crate) purge_upto: Offset,
    /// The repair of another replica waits until this one has compacted the offsets below this one.
    pub(crate) clean_wanted: Offset,
    /// The high watermark of the leader that it last followed.
    pub(crate) leader_high: Offset,
}

impl Replica {
    /// A follower.
    pub(crate) fn new(recorded: ReplicaState) -> Box<Self> {
        assert!(recorded.is_replicated, "a sole log has no replica state");
        Box::new(Self {
            recorded,
            ..Self::default()
        })
    }
}

/// One log.
#[derive(Debug)]
pub(crate) struct Log {
    pub(crate) id: LogId,
    pub(crate) partition: TopicPartition,
    pub(crate) config: LogConfig,
    pub(crate) log_start: Offset,
    /// The requested log start. It takes effect when its manifest record is durable.
    pub(crate) log_start_wanted: Offset,
    /// The log start that waits for a producer snapshot, or zero.
    pub(crate) log_start_waiting: Offset,
    /// Offsets below this one are as durable as the configuration demands.
    pub(crate) stored_upto: Offset,
    /// The high watermark, set by the broker. Nothing above it is deleted.
    pub(crate) committed_upto: Offset,
    pub(crate) flushed_upto: Offset,
    /// Offsets below this one do not depend on journal files of earlier starts. It trails `flushed_upto` only while
    /// recovered batches are written again.
    pub(crate) written_upto: Offset,
    pub(crate) log_end: Offset,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) epochs: EpochTable,
    pub(crate) producers: ProducerTable,
    pub(crate) buffer: WriteBuffer,
    /// Chain hash at `log_end`.
    pub(crate) chain: u64,
    /// Offsets below this one are routed to the journal or a segment.
    pub(crate) routed_upto: Offset,
    pub(crate) routed_chain: u64,
    pub(crate) unrouted_bytes: usize,
    /// Offsets below this one are in segment groups that are durable or in flight.
    pub(crate) flushing_upto: Offset,
    pub(crate) flushing_chain: u64,
    pub(crate) unflushed_bytes: usize,
    /// Offsets below this one are durable in segments.
    pub(crate) segment_upto: Offset,
    /// Offsets below it are to be in segments as soon as possible.
    pub(crate) flush_target: Offset,
    /// The arrival time of the oldest unflushed batch.
    pub(crate) unflushed_since: Instant,
    pub(crate) routes: VecDeque<RouteUpto>,
    pub(crate) groups: VecDeque<GroupInFlight>,
    pub(crate) segments: VecDeque<Segment>,
    /// Sealed segments whose files are missing. The manifest names them until the log start passes them.
    pub(crate) missing: Vec<Segment>,
    pub(crate) journal_refs: VecDeque<JournalRef>,
    /// Journal file that holds the newest mark of the active segment.
    pub(crate) mark_file: Option<FileKey>,
    /// Producer snapshot that waits until everything it describes is durable.
    pub(crate) snapshot: Option<(Offset, Bytes)>,
    /// Offsets of the snapshots on the device, oldest first.
    pub(crate) snapshots: VecDeque<Offset>,
    /// How many of them are still being written.
    pub(crate) snapshot_writes: u32,
    /// No batch is written before this manifest record is durable. At first it is the record that created the log, or a crash
    /// could assign the id to another log (I13).
    pub(crate) write_gate: u64,
    /// Manifest record that must be durable before anything of this log is acknowledged.
    pub(crate) gate: u64,
    pub(crate) holes: Vec<Hole>,
    pub(crate) mending: Mending,
    pub(crate) listed: Listed,
    /// The newest cut.
    pub(crate) cut: CutPoint,
    /// `None` for a sole log.
    pub(crate) replica: Option<Box<Replica>>,
    /// The newest manifest record that installed a compacted segment.
    pub(crate) compaction_record: u64,
}

impl Log {
    /// An empty log.
    pub(crate) fn new(id: LogId, partition: TopicPartition, config: LogConfig) -> Self {
        Self {
            id,
            partition,
            config,
            log_start: Offset::ZERO,
            log_start_wanted: Offset::ZERO,
            log_start_waiting: Offset::ZERO,
            stored_upto: Offset::ZERO,
            committed_upto: Offset::ZERO,
            flushed_upto: Offset::ZERO,
            written_upto: Offset::ZERO,
            log_end: Offset::ZERO,
            epoch: LeaderEpoch::ZERO,
            epochs: EpochTable::default(),
            producers: ProducerTable::default(),
            buffer: WriteBuffer::default(),
            chain: 0,
            routed_upto: Offset::ZERO,
            routed_chain: 0,
            unrouted_bytes: 0,
            flushing_upto: Offset::ZERO,
            flushing_chain: 0,
            unflushed_bytes: 0,
            segment_upto: Offset::ZERO,
            flush_target: Offset::ZERO,
            unflushed_since: Instant::ZERO,
            routes: VecDeque::new(),
            groups: VecDeque::new(),
            segments: VecDeque::new(),
            missing: Vec::new(),
            journal_refs: VecDeque::new(),
            mark_file: None,
            snapshot: None,
            snapshots: VecDeque::new(),
            snapshot_writes: 0,
            write_gate: 0,
            gate: 0,
            holes: Vec::new(),
            mending: Mending::default(),
            listed: Listed::default(),
            cut: CutPoint::default(),
            replica: None,
            compaction_record: 0,
        }
    }

    /// Offsets and epoch as the broker sees them.
    pub(crate) fn bounds(&self) -> LogBounds {
        debug_assert!(
            self.stored_upto <= self.log_end,
            "only appended records are stored"
        );
        debug_assert!(
            self.flushed_upto <= self.stored_upto,
            "a durable record counts as stored"
        );
        LogBounds {
            log_start: self.log_start,
            stored_upto: self.stored_upto,
            flushed_upto: self.flushed_upto,
            log_end: self.log_end,
            leader_epoch: self.epoch,
            first_undecided: self.producers.transactions().first_undecided(),
        }
    }

    /// Delays all writes and acknowledgements until a manifest record is durable.
    pub(crate) fn hold_writes(&mut self, record: u64) {
        assert!(record > self.gate, "the record was just queued");
        (self.write_gate, self.gate) = (record, record);
    }

    /// How much it holds.
    pub(crate) fn extent(&self) -> LogExtent {
        debug_assert!(
            self.unflushed_bytes <= self.buffer.bytes(),
            "unflushed batches are in the write buffer"
        );
        let in_segments: u64 = self.segments.iter().map(|segment| segment.end).sum();
        let in_memory = u64::try_from(self.buffer.bytes()).unwrap_or(u64::MAX);
        let newest = self.buffer.newest().map(|batch| batch.max_timestamp);
        let written = self.segments.iter().rev();
        let mut written = written.map(|segment| segment.max_timestamp);
        LogExtent {
            bytes: in_segments + in_memory,
            newest: newest.or_else(|| written.find(|time| *time >= 0)),
        }
    }

    /// Estimates the size of the records from `offset` on. It uses the index if that is in memory, and interpolates
    /// otherwise.
    pub(crate) fn bytes_from(&self, offset: Offset) -> u64 {
        let newest_first = self.segments.iter().rev();
        let behind = newest_first.take_while(|segment| segment.upto > offset);
        let written: u64 = behind.map(|segment| segment.bytes_from(offset)).sum();
        let in_memory = match self.buffer.first_offset() {
            Some(first) if first < offset => {
                let batches = self.buffer.iter_from(offset);
                batches.map(|batch| batch.bytes.len()).sum()
            }
            Some(_) | None => self.buffer.bytes(),
        };
        written + u64::try_from(in_memory).unwrap_or(u64::MAX)
    }

    /// Records the route of `[routed_upto, upto)`.
    pub(crate) fn push_route(&mut self, upto: Offset, via: Via) {
        debug_assert!(upto <= self.log_end, "only appended records are routed");
        assert!(upto > self.routed_upto, "a route carries something");
        match self.routes.back_mut() {
            Some(newest) if newest.via == via => newest.upto = upto,
            Some(_) | None => self.routes.push_back(RouteUpto { upto, via }),
        }
        self.routed_upto = upto;
    }

    /// Raises `flushed_upto` over everything that is durable without a gap, given the journal's durable sequence. Returns
    /// true if `stored_upto` rose.
    pub(crate) fn advance(&mut self, journal_durable: u64, manifest_durable: u64) -> bool {
        if self.gate > manifest_durable {
            return false;
        }
        let segment_upto = self.segment_upto;
        while let Some(route) = self.routes.front() {
            let is_journaled = matches!(route.via, Via::Journal(seq) if seq <= journal_durable);
            if !is_journaled && route.upto > segment_upto {
                break;
            }
            assert!(
                route.upto >= self.written_upto,
                "what is durable stays durable"
            );
            self.written_upto = route.upto;
            self.routes.pop_front();
        }
        // A segment group may cover only a part of a route that is still in flight.
        self.written_upto = self.written_upto.max(segment_upto);
        self.flushed_upto = self.flushed_upto.max(self.written_upto);
        debug_assert!(
            self.written_upto <= self.routed_upto,
            "only routed records become durable (I4)"
        );
        self.raise_stored()
    }

    /// Applies the durability rule. Returns true if `stored_upto` rose.
    pub(crate) fn raise_stored(&mut self) -> bool {
        let reached = match self.config.durability {
            Durability::Disk => self.flushed_upto,
            Durability::Memory if self.replica.as_ref().is_some_and(|one| one.is_announcing) => {
                self.flushed_upto
            }
            Durability::Memory => self.log_end,
        };
        let is_higher = reached > self.stored_upto;
        self.stored_upto = self.stored_upto.max(reached);
        is_higher
    }

    /// Whether another segment group may start. Recovery searches only a limited distance after a lost group, so no group
    /// may follow a long one in flight.
    pub(crate) fn has_group_slot(&self) -> bool {
        debug_assert!(
            self.groups
                .back()
                .map_or(self.segment_upto, |group| group.upto)
                == self.flushing_upto,
            "the groups in flight end at the flush cursor"
        );
        let is_short = |group: &GroupInFlight| {
            let segment = self.segment(group.segment);
            let longest = segment.map_or(0, |segment| segment.longest_group);
            group.end - group.position <= reach(longest)
        };
        self.groups.len() < GROUPS_INFLIGHT_MAX && self.groups.iter().all(is_short)
    }

    /// The segment with this key.
    pub(crate) fn segment(&self, key: SegmentKey) -> Option<&Segment> {
        self.segments
            .iter()
            .rev()
            .find(|segment| segment.key == key)
    }

    /// The segment with this key, to change.
    pub(crate) fn segment_mut(&mut self, key: SegmentKey) -> Option<&mut Segment> {
        self.segments
            .iter_mut()
            .rev()
            .find(|segment| segment.key == key)
    }

    /// The segment that receives groups, if it is ready.
    pub(crate) fn active(&self) -> Option<&Segment> {
        self.segments.back().filter(|segment| segment.is_active())
    }

    /// The segment that holds `offset` durably.
    pub(crate) fn segment_of(&self, offset: Offset) -> Option<&Segment> {
        let after = self
            .segments
            .partition_point(|segment| segment.base <= offset);
        let segment = self.segments.get(after.checked_sub(1)?)?;
        segment.contains(offset).then_some(segment)
    }

    /// The hole that contains `offset`.
    pub(crate) fn hole_at(&self, offset: Offset) -> Option<Hole> {
        self.holes
            .iter()
            .find(|hole| hole.from <= offset && offset < hole.upto)
            .copied()
    }

    /// Remembers a hole; false if it was known.
    pub(crate) fn add_hole(&mut self, hole: Hole) -> bool {
        let is_known = self
            .holes
            .iter()
            .any(|h| h.from <= hole.from && hole.upto <= h.upto);
        if is_known || hole.from >= hole.upto {
            return false;
        }
        self.holes
            .retain(|h| h.from < hole.from || h.upto > hole.upto);
        self.holes.push(hole);
        self.holes.sort_unstable_by_key(|hole| hole.from);
        debug_assert!(
            self.hole_at(hole.from).is_some(),
            "readers find a recorded hole"
        );
        true
    }

    /// Bytes of all segments.
    pub(crate) fn segment_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.end).sum()
    }
}

#[cfg(test)]
mod tests;
