//! The life cycle of a segment file: create, register, seal.
//!
//! Owns: every phase change of a segment.
//! Never: writes groups; `flush` does.
//! Invariants: a segment takes groups only after its file and then its manifest record are durable (I5). The record that
//! seals a segment is queued before the record that adds the next.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#invariants.

use model::invariant;
use model::time::Now;

use super::{BLOCK, Opening, Segments};
use crate::format::FLAG_END_KEPT;
use crate::format::manifest::Record;
use crate::format::segment::{FIRST_GROUP_POSITION, SegmentHeader};
use crate::ids::{FileKey, LogId, SegmentAt, SegmentKey};
use crate::io::FileOp;
use crate::io::outbox::{Outbox, Purpose};
use crate::journal::Journal;
use crate::log::index::SparseIndex;
use crate::log::segment::{Segment, SegmentPhase};
use crate::log::state::Log;
use crate::manifest::Then;
use crate::shared::Shared;

/// The maximum number of files being created. The file thread flushes them together, and more would delay the next journal file.
const CREATES_MAX: usize = 128;

impl Segments {
    /// Takes the next step towards a segment that can take the log's next group.
    pub(super) fn prepare_segment(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        id: LogId,
    ) {
        let log = shared.logs.live(id);
        debug_assert!(log.wants_flush(), "an idle log gets no segment");
        let Some(newest) = log.segments.back() else {
            // The log is new, or retention removed all its segments.
            return self.create_segment(shared, now, id);
        };
        let at = SegmentAt {
            log: id,
            segment: newest.key,
        };
        match newest.phase {
            SegmentPhase::Creating | SegmentPhase::Registering | SegmentPhase::Sealing => {}
            SegmentPhase::Active if newest.file.is_none() => self.open_segment(shared, at),
            SegmentPhase::Active if log.must_roll(now, newest) => {
                self.end_segment(shared, journal, now, id)
            }
            SegmentPhase::Active => self.extend_for_next(shared, now, at),
            SegmentPhase::Sealed => self.create_segment(shared, now, id),
        }
    }

    fn create_segment(&mut self, shared: &mut Shared, now: Now, id: LogId) {
        let log = shared.logs.live_mut(id);
        assert!(
            log.segments.back().is_none_or(Segment::is_sealed),
            "a log has one unsealed segment at most"
        );
        assert!(
            log.flushing_upto == log.segment_upto,
            "a new segment starts at the durable end"
        );
        if !shared.space.may_allocate() {
            return shared.space.park_log(id);
        }
        if self.creating >= CREATES_MAX {
            if !std::mem::replace(&mut log.listed.is_create_waiting, true) {
                self.create_queue.push_back(id);
            }
            return;
        }
        let (uid, key) = (shared.prng.bytes16(), self.new_key());
        let (base, len) = (log.flushing_upto, log.first_len(now, self.extent_bytes));
        let mut index = SparseIndex::new(base, FIRST_GROUP_POSITION);
        index.reserve(len);
        let header = SegmentHeader {
            uid,
            tp: log.partition,
            base,
            created_ms: now.wall.as_millis(),
            log: id,
            flags: FLAG_END_KEPT,
        };
        log.segments.push_back(Segment {
            clean_upto: None,
            key,
            uid,
            base,
            phase: SegmentPhase::Creating,
            file: None,
            is_opening: false,
            closed_until: None,
            is_extending: false,
            is_end_known: false,
            len,
            position: FIRST_GROUP_POSITION,
            next_group: 0,
            durable_groups: 0,
            upto: base,
            end: FIRST_GROUP_POSITION,
            newest_group: FIRST_GROUP_POSITION,
            longest_group: 0,
            max_timestamp: -1,
            index: Some(index),
            is_index_loading: false,
            created: now.instant,
            created_ms: header.created_ms,
            chain: log.flushing_chain,
            rate_from: (FIRST_GROUP_POSITION, now.instant),
        });
        self.create_file(&mut shared.outbox, key, len, &header);
    }

    /// Requests the file of a new segment, with both copies of its header.
    fn create_file(
        &mut self,
        outbox: &mut Outbox,
        segment: SegmentKey,
        len: u64,
        header: &SegmentHeader,
    ) {
        assert!(
            len > FIRST_GROUP_POSITION + BLOCK,
            "a new segment has room for a group"
        );
        let at = SegmentAt {
            log: header.log,
            segment,
        };
        let file = outbox.file_key();
        let opening = Opening {
            file,
            partition: header.tp,
            base: header.base,
            uid: header.uid,
        };
        let path = opening.path();
        self.opening.insert(at, opening);
        self.creating += 1;
        header.encode_into(&mut self.header);
        let block = self.header.as_slice();
        let head = outbox.draft(&[block, block]);
        outbox.file(
            Purpose::SegmentCreate(at),
            FileOp::Create {
                file,
                path,
                len,
                head,
            },
        );
    }

    /// Gives the slot of a finished or failed creation to the next waiting log.
    pub(crate) fn release_create_slot(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
    ) {
        assert!(
            (1..=CREATES_MAX).contains(&self.creating),
            "every creation holds one slot"
        );
        self.creating -= 1;
        while self.creating < CREATES_MAX
            && let Some(id) = self.create_queue.pop_front()
        {
            let Some(log) = shared.logs.get_mut(&id) else {
                // The log was deleted while it waited.
                continue;
            };
            assert!(log.listed.is_create_waiting, "a log waits for one slot");
            log.listed.is_create_waiting = false;
            if log.wants_flush() {
                self.prepare_segment(shared, journal, now, id);
            }
        }
    }

    /// Adds a segment to the manifest now that its file and header are durable (I5).
    pub(crate) fn handle_file_created(&mut self, shared: &mut Shared, at: SegmentAt) {
        let opening = self.finish_opening(at);
        let file = opening.file;
        if shared.logs.get(&at.log).is_none() {
            // The log was deleted while the file was being created.
            shared.outbox.close_file(file);
            return shared.outbox.remove_file(opening.path());
        }
        let segment = shared.logs.live_segment(at);
        assert!(
            segment.uid == opening.uid,
            "the manifest names the file that was created"
        );
        segment.phase.become_next(SegmentPhase::Registering);
        segment.file = Some(file);
        let record = Record::SegmentAdd {
            log: at.log,
            uid: segment.uid,
            base: segment.base,
            created_ms: segment.created_ms,
        };
        shared
            .manifest
            .push_then(record, Then::SegmentReady(at, file));
        self.open_files.insert(file, at);
        // The file counts as in use until its first group. Otherwise a store with many logs could close it before every write.
        self.open_files.begin_use(file);
        self.close_surplus_files(shared);
    }

    /// Forgets a segment whose file did not fit on the device. Its log waits for space.
    pub(crate) fn handle_create_failed(&mut self, shared: &mut Shared, at: SegmentAt) {
        shared.outbox.remove_file(self.finish_opening(at).path());
        if let Some(log) = shared.logs.get_mut(&at.log) {
            let failed = log.segments.pop_back();
            assert!(
                failed.is_some_and(|segment| segment.key == at.segment),
                "a segment in creation is the newest of its log"
            );
            shared.space.park_log(at.log);
        }
    }

    /// Activates a segment now that the manifest names it, unless its log was deleted.
    pub(crate) fn handle_registered(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        (at, file): (SegmentAt, FileKey),
    ) {
        if let Some(segment) = shared.logs.segment_mut(at) {
            assert!(
                segment.next_group == 0,
                "no group is written before the manifest names the segment (I5)"
            );
            segment.phase.become_next(SegmentPhase::Active);
            self.flush_log(shared, journal, now, at.log);
        }
        self.end_file_use(shared, file);
    }

    /// Stops writing to the log's active segment, if it has one. The seal follows when all its groups are durable.
    pub(crate) fn end_segment(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        id: LogId,
    ) {
        let newest = shared.logs.live_mut(id).segments.back_mut();
        if let Some(segment) = newest.filter(|segment| segment.is_active()) {
            segment.phase.become_next(SegmentPhase::Sealing);
        }
        self.try_seal_segment(shared, journal, now, id);
    }

    /// Seals the log's newest segment if it has ended and all its groups are durable.
    pub(crate) fn try_seal_segment(
        &mut self,
        shared: &mut Shared,
        journal: &mut Journal,
        now: Now,
        id: LogId,
    ) {
        let log = shared.logs.live_mut(id);
        let is_due = |segment: &&mut Segment| {
            segment.phase == SegmentPhase::Sealing && segment.is_all_durable()
        };
        let Some(segment) = log.segments.back_mut().filter(is_due) else {
            // This is the usual case, because every completed group leads here.
            return;
        };
        assert!(
            log.groups.is_empty(),
            "no write to a sealed segment is in flight"
        );
        assert!(
            segment.chain == log.flushing_chain,
            "the next segment continues the sealed chain hash"
        );
        segment.phase.become_next(SegmentPhase::Sealed);
        let Some(index) = &mut segment.index else {
            invariant!("an unsealed segment keeps its index in memory")
        };
        index.end_growth();
        let at = SegmentAt {
            log: id,
            segment: segment.key,
        };
        shared
            .manifest
            .push_then(segment.seal_record(id), Then::Trim(at));
        // The seal replaces the segment mark, so the journal file with that mark may retire.
        log.mark_file = None;
        self.derived.write_index(shared, at);
        self.derived.account_index(&mut shared.logs, at);
        self.derived.take_snapshot(shared, id);
        journal.retire_files(shared);
        if shared.logs.live(id).wants_flush() {
            self.create_segment(shared, now, id);
        }
    }
}

impl Log {
    /// Whether the active segment must end before the next group.
    fn must_roll(&self, now: Now, active: &Segment) -> bool {
        debug_assert!(active.is_active(), "only the active segment rolls");
        let is_full = active.position + self.next_group_bytes() > self.config.segment_bytes;
        active.next_group > 0 && (is_full || self.is_active_old(now))
    }

    /// Whether the active segment has reached the age at which it ends.
    pub(super) fn is_active_old(&self, now: Now) -> bool {
        let Some(segment) = self.active() else {
            invariant!("the caller has seen an active segment")
        };
        let age = now.instant.since(segment.created).as_millis();
        // Compaction reads only sealed segments, so its deadline also ends a segment.
        let lag = self
            .config
            .compaction
            .map_or(u64::MAX, |one| one.max_lag_ms);
        age >= u128::from(self.config.segment_ms.min(lag))
    }
}
