//! Flushing: batches move from a log's write buffer to its segment, in groups.
//!
//! Owns: the decision to write a group, and the effects of a durable one.
//! Never: writes a block twice (I1).
//! Invariants: the groups of a log are contiguous in offsets and count as durable in order (I4).
//! Source: docs/design/storage.md#layout.

use model::invariant;
use model::limits::GROUPS_INFLIGHT_MAX;
use model::offset::Offset;
use model::time::{Instant, Now};

use super::group::Cut;
use super::{BLOCK, Segments};
use crate::format::round_up;
use crate::format::segment::{GROUP_HEADER_BYTES, GroupHeader};
use crate::ids::{LogId, SegmentAt, SegmentKey};
use crate::io::outbox::Purpose;
use crate::journal::Journal;
use crate::log::index::IndexedGroup;
use crate::log::segment::Segment;
use crate::log::state::{GroupInFlight, Log, Via};
use crate::schedule::FLUSHES_PER_ROUND_MAX;
use crate::shared::Shared;

/// No flush starts while more I/O operations than this are in flight, so that journal groups go first.
const IN_FLIGHT_MAX: usize = 512;

impl Segments {
    /// Flushes the queued logs.
    pub(crate) fn close_round(&mut self, shared: &mut Shared, journal: &mut Journal, now: Now) {
        shared.schedule.flush_oldest(&mut shared.logs);
        for _ in 0..shared.schedule.queued_flushes().min(FLUSHES_PER_ROUND_MAX) {
            if shared.outbox.in_flight() > IN_FLIGHT_MAX {
                return;
            }
            if let Some(id) = shared.schedule.pop_flush(&mut shared.logs) {
                self.flush_log(shared, journal, now, id);
            }
        }
    }

    /// Writes groups until the log reaches its flush target or has to wait. A completion resumes a flush that waits.
    pub(crate) fn flush_log(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        id: LogId,
    ) {
        loop {
            let log = shared.logs.live_mut(id);
            if !log.wants_flush() {
                return shared.schedule.finish_flush(now.instant, log);
            }
            if !log.has_group_slot() {
                return;
            }
            let Some((segment, cut)) = log.plan_group(now) else {
                // The segment may be absent, closed, full or too old. Small batches use the journal meanwhile.
                self.prepare_segment(shared, journal, now, id);
                return shared.schedule.mark_dirty(shared.logs.live_mut(id));
            };
            if log.write_gate > shared.manifest.durable_record() {
                return shared.schedule.gate_log(log);
            }
            let at = SegmentAt { log: id, segment };
            self.issue_group(shared, at, &cut);
            self.extend_ahead(shared, now, at);
        }
    }

    fn issue_group(&mut self, shared: &mut Shared, at: SegmentAt, cut: &Cut) {
        let log = shared.logs.live_mut(at.log);
        let (base, chain_before) = (log.flushing_upto, log.flushing_chain);
        debug_assert!(
            log.groups.len() < GROUPS_INFLIGHT_MAX,
            "recovery relies on the bound on groups in flight"
        );
        let Some(segment) = log.segment_mut(at.segment) else {
            invariant!("a group is planned for an existing segment")
        };
        let Some(file) = segment.file else {
            invariant!("a group is planned for an open file")
        };
        assert!(
            base >= segment.base,
            "a segment holds offsets from its base on"
        );
        debug_assert!(
            segment.is_active(),
            "only an active segment is written (I2, I5)"
        );
        let (position, number) = (segment.position, segment.next_group);
        let header = GroupHeader {
            segment: segment.uid,
            number,
            block: position / BLOCK,
            first: base,
            last: Offset::new(cut.upto.get() - 1),
            first_epoch: cut.first_epoch,
            last_epoch: cut.last_epoch,
            batches: cut.batches,
            payload_len: 0,
            chain_before,
            chain_after: cut.chain_after,
            max_timestamp: cut.max_timestamp,
        };
        let len = round_up(GROUP_HEADER_BYTES + cut.bytes) as u64;
        let end = position + len;
        debug_assert!(
            end + BLOCK <= segment.len,
            "a zeroed block follows every group"
        );
        segment.position = end;
        segment.next_group += 1;
        let (pieces, payload) = self.encode_group(shared, at.log, cut, &header);
        let log = shared.logs.live_mut(at.log);
        log.groups.push_back(GroupInFlight {
            segment: at.segment,
            number,
            base,
            upto: cut.upto,
            chain_after: cut.chain_after,
            position,
            end,
            max_timestamp: cut.max_timestamp,
            payload,
            is_done: false,
        });
        log.flushing_upto = cut.upto;
        log.flushing_chain = cut.chain_after;
        // Batches that the journal has not taken become durable through this write alone.
        if log.routed_upto < cut.upto {
            log.account_route(cut.upto);
            log.push_route(cut.upto, Via::Segment);
        }
        shared.schedule.release_bytes(log, cut.bytes);
        self.open_files.begin_use(file);
        let purpose = Purpose::SegmentGroup(at, file, number);
        let len = u32::try_from(len).unwrap_or(u32::MAX);
        shared.outbox.write(purpose, (file, position), pieces, len);
    }

    /// Handles the completed write of group `number`. Batches that are durable without a gap move to the cache.
    pub(crate) fn handle_group_written(
        shared: &mut Shared,
        now: Instant,
        at: SegmentAt,
        number: u64,
    ) {
        let log = shared.logs.live_mut(at.log);
        let Some(group) = log.groups.iter_mut().find(|group| group.number == number) else {
            invariant!("a completed segment group was in flight")
        };
        debug_assert!(
            group.segment == at.segment,
            "all groups in flight belong to one segment"
        );
        debug_assert!(!group.is_done, "a segment group completes once");
        group.is_done = true;
        while let Some(group) = log.groups.pop_front_if(|group| group.is_done) {
            assert!(
                group.base >= log.segment_upto,
                "groups become durable in order"
            );
            log.segment_upto = group.upto;
            let Some(segment) = log.segment_mut(group.segment) else {
                invariant!("a segment with groups in flight is not removed")
            };
            segment.add_durable_group(&group);
            let batches = log.buffer.count_below(group.upto);
            let block = log.take_block(group, shared.cache.block(batches));
            shared.cache.insert(now, at.log, block, None);
        }
    }
}

impl Log {
    /// Chooses the batches of the next group. Returns `None` if the newest segment cannot take them.
    fn plan_group(&self, now: Now) -> Option<(SegmentKey, Cut)> {
        let segment = self.active().filter(|segment| segment.file.is_some())?;
        let zeroed = segment.len.saturating_sub(segment.position + BLOCK);
        let left = self.config.segment_bytes.saturating_sub(segment.position);
        let mut left = left.min(zeroed);
        if segment.next_group == 0 {
            // An empty segment takes one batch of any size, or that batch could never be written.
            left = left.max(self.next_group_bytes());
        } else if self.is_active_old(now) {
            return None;
        }
        let cut = self.cut_group(left)?;
        debug_assert!(
            cut.bytes <= self.unflushed_bytes,
            "no batch is flushed twice"
        );
        (round_up(GROUP_HEADER_BYTES + cut.bytes) as u64 <= zeroed).then_some((segment.key, cut))
    }
}

impl Segment {
    fn add_durable_group(&mut self, group: &GroupInFlight) {
        debug_assert!(
            group.number == self.durable_groups,
            "group numbers rise by one"
        );
        debug_assert!(
            group.base == self.upto,
            "durable groups are contiguous in offsets (I4)"
        );
        debug_assert!(
            group.position == self.end,
            "durable groups are contiguous in the file"
        );
        self.upto = group.upto;
        self.end = group.end;
        self.chain = group.chain_after;
        self.newest_group = group.position;
        self.longest_group = self.longest_group.max(group.end - group.position);
        self.durable_groups = group.number + 1;
        self.max_timestamp = self.max_timestamp.max(group.max_timestamp);
        if let Some(index) = &mut self.index {
            index.push(IndexedGroup {
                base: group.base,
                upto: group.upto,
                position: group.position,
                end: group.end,
                max_timestamp: group.max_timestamp,
            });
        }
    }

    /// Whether every group that was written to it is durable.
    pub(crate) fn is_all_durable(&self) -> bool {
        self.durable_groups == self.next_group
    }
}
