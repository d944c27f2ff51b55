//! Scanning the segments of one log at start.
//!
//! Owns: the state of a log up to the end of its segments.
//! Never: reads a sealed segment that is as long as it should be, or an open one before its newest marked group, unless
//! producers must be rebuilt from it.
//! Invariants: changes nothing on the disk; every segment that was open at the stop gets a seal or is
//! removed (I2).
//! Source: docs/design/recovery.md#steps (step 5), docs/design/storage.md#invariants (I2, I6, I12).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::limits::BLOCK_BYTES;
use model::offset::{LeaderEpoch, Offset};

use super::failure::{InFile, RecoverError};
use super::finding::{Finding, Findings, Severity};
use super::journal_scan::JournalScan;
use super::log_files::LogFiles;
use super::manifest_state::{LogState, Seal, SegmentState};
use super::producer_rebuild::{ProducerRebuild, load_snapshot};
use super::segment_batches::{BatchDepth, ReadBatch};
use super::segment_walk::{Expected, Resume, WalkedSegment, walk_segment};
use super::stream::is_zero;
use crate::disk::Disk;
use crate::format::cut::ReplicaState;
use crate::format::journal::SegDurableEntry;
use crate::format::layout::segment_path;
use crate::format::manifest::Record;
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::format::snapshot::SnapshotFile;
use crate::ids::LogId;
use crate::log::SealedSegment;
use crate::log::epochs::EpochTable;

/// A segment file that the manifest forgets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Leftover {
    /// The file never held a group.
    Remove(String),
    /// The file held groups that are lost.
    Quarantine(String),
}

/// One log after the scan of its segments.
#[derive(Debug)]
pub(crate) struct LogScan {
    pub(crate) id: LogId,
    pub(crate) state: LogState,
    /// The floor and the health after this start.
    pub(crate) replica: ReplicaState,
    pub(crate) files: LogFiles,
    pub(crate) segments: Vec<SealedSegment>,
    /// Sealed segments whose files are missing.
    pub(crate) missing: Vec<SealedSegment>,
    pub(crate) epochs: EpochTable,
    pub(crate) producers: ProducerRebuild,
    /// Manifest records that make the verdicts durable.
    pub(crate) records: Vec<Record>,
    pub(crate) leftovers: Vec<Leftover>,
    pub(crate) new_holes: Vec<Range<Offset>>,
    pub(crate) chains: BTreeMap<Offset, u64>,
    pub(crate) is_torn: bool,
    /// An open segment that is truncated or missing.
    pub(crate) truncated: Option<String>,
    pub(crate) scanned: u64,
    pub(crate) scanned_bytes: u64,
    pub(crate) batches: u64,
    pub(crate) records_read: u64,
    /// End of the segments and the chain hash there, if it is known.
    pub(crate) end: Offset,
    pub(crate) chain: Option<u64>,
    now_ms: i64,
}

/// The settings of a scan.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScanWith<'s> {
    pub(crate) journals: &'s JournalScan,
    /// Wall clock, ms.
    pub(crate) now_ms: i64,
    /// `Checksum` reads every segment completely. `Header` reads only the parts that a start needs.
    pub(crate) depth: BatchDepth,
    /// Logs whose snapshots do not belong to their history.
    pub(crate) distrusted: &'s BTreeSet<LogId>,
}

impl LogScan {
    /// Scans every segment of a log.
    pub(crate) fn run<D: Disk>(
        disk: &D,
        (id, state): (LogId, &LogState),
        with: ScanWith<'_>,
        findings: &mut Findings,
    ) -> Result<Self, RecoverError> {
        let now_ms = with.now_ms;
        let files = LogFiles::list(disk, state.tp)?;
        let is_zero = state.log_start == Offset::ZERO;
        let floor = state
            .replica
            .is_replicated
            .then(|| floor_of((id, state), with.journals));
        let mut scan = Self {
            id,
            state: state.clone(),
            replica: ReplicaState {
                floor: floor.unwrap_or_default(),
                ..state.replica
            },
            producers: ProducerRebuild::new(None, (state.log_start, floor), now_ms),
            files,
            segments: Vec::new(),
            missing: Vec::new(),
            epochs: state.epochs.clone(),
            records: Vec::new(),
            leftovers: Vec::new(),
            new_holes: Vec::new(),
            chains: BTreeMap::new(),
            is_torn: false,
            truncated: None,
            scanned: 0,
            scanned_bytes: 0,
            batches: 0,
            records_read: 0,
            end: state.log_start,
            chain: is_zero.then_some(0),
            now_ms,
        };
        if !with.distrusted.contains(&id) {
            scan.choose_snapshot(disk, floor)?;
        }
        let newest_epoch = scan.epochs.newest();
        for segment in &state.segments {
            scan.confirm_snapshot();
            scan.scan_segment(disk, segment, with, findings)?;
        }
        scan.confirm_snapshot();
        scan.note_new_epochs(newest_epoch);
        assert!(
            scan.end >= state.log_start,
            "a log never ends below its start"
        );
        Ok(scan)
    }

    /// The newest snapshot that can be decoded; the chain confirms it later.
    fn choose_snapshot<D: Disk>(
        &mut self,
        disk: &D,
        floor: Option<Offset>,
    ) -> Result<(), RecoverError> {
        assert!(
            self.batches == 0,
            "the snapshot is chosen before batches are read"
        );
        debug_assert!(
            self.files.snapshots.is_sorted(),
            "the newest snapshot is tried first"
        );
        for upto in self.files.snapshots.iter().rev() {
            let place = (self.id, self.state.tp);
            let loaded = load_snapshot(disk, place, *upto).in_file(&self.files.dir)?;
            let is_current = |file: &SnapshotFile| {
                let generation = file.replica.as_ref().map_or(0, |part| part.generation);
                self.state.cut.allows_snapshot(generation, *upto)
            };
            if let Some(mut loaded) = loaded.filter(is_current) {
                self.close_compacted_transactions(&mut loaded);
                let loaded = Some(loaded);
                self.producers =
                    ProducerRebuild::new(loaded, (self.state.log_start, floor), self.now_ms);
                return Ok(());
            }
        }
        Ok(())
    }

    /// Closes the open transactions of a snapshot that is older than a compaction. They have ended, and their markers may
    /// be removed.
    fn close_compacted_transactions(&self, file: &mut SnapshotFile) {
        let clean = self.state.segments.iter();
        let clean = clean.filter_map(|segment| segment.clean_upto).max();
        if clean.is_some_and(|upto| file.state.snapshot.upto < upto.get()) {
            let producers = file.state.transactions.producers.iter_mut();
            producers.for_each(|producer| producer.open_since = None);
        }
    }

    /// Confirms a snapshot at a segment's end by the chain hash there. This cannot wait for the next batch, because a hole
    /// may follow.
    fn confirm_snapshot(&mut self) {
        if self.producers.from() == self.end && self.chain.is_some() {
            self.producers.reach(self.end, self.chain);
        }
    }

    /// Decides the fate of one segment.
    ///
    /// | Case | Verdict |
    /// | --- | --- |
    /// | The file is missing. | A hole up to its seal or mark (I6). |
    /// | It is sealed, long enough, without a hole and older than the snapshot. | A start trusts it without reading. |
    /// | It is sealed otherwise, or this is a check. | It is read, up to its seal (I12). |
    /// | It was open and has a valid group. | It is sealed where the walk ends (I2). |
    /// | It has no valid group. | It is removed, or quarantined if data is lost. |
    fn scan_segment<D: Disk>(
        &mut self,
        disk: &D,
        segment: &SegmentState,
        with: ScanWith<'_>,
        findings: &mut Findings,
    ) -> Result<(), RecoverError> {
        let journals = with.journals;
        let path = segment_path(self.state.tp, segment.base, &segment.uid);
        let newest = journals.marks.get(&segment.uid);
        let mark = newest.map(|entry| (entry.group_seq, entry.last.next()));
        let Some(len) = self.files.segment_len(segment.base, &segment.uid) else {
            self.report_missing(&path, segment, mark, findings);
            return Ok(());
        };
        let trusted = segment.seal.filter(|seal| {
            seal.valid_end <= len
                && !self.state.holes.touches(segment.base, seal.upto)
                && !self.is_needed_for_producers(segment)
                && with.depth == BatchDepth::Header
        });
        match trusted {
            Some(seal) => {
                let zeroed_upto = zeros_behind(disk, &path, seal.valid_end..len);
                self.trust_seal((path, zeroed_upto), segment, seal);
            }
            None => {
                let resume = newest.and_then(|entry| self.resume_point(segment, entry, with.depth));
                let expected = Expected {
                    path: &path,
                    uid: segment.uid,
                    tp: self.state.tp,
                    base: segment.base,
                    chain: self.chain.filter(|_| segment.base == self.end),
                    mark: mark.filter(|_| segment.seal.is_none()),
                    is_compacted: segment.clean_upto.is_some(),
                    keeps_reach: newest.is_some_and(|entry| entry.place.is_some()),
                    resume,
                    seal: segment.seal,
                    points: journals.points.get(&self.id),
                    depth: with.depth,
                };
                let walked = self.walk(disk, &expected, findings).in_file(&path)?;
                self.apply_walk(path, segment, walked, mark);
            }
        }
        Ok(())
    }

    /// Whether the segment has batches newer than the snapshot. Their age does not matter, because aborted ranges never
    /// expire.
    fn is_needed_for_producers(&self, segment: &SegmentState) -> bool {
        let seal = segment.seal;
        seal.is_some_and(|seal| seal.upto > self.producers.from() && seal.groups > 0)
    }

    /// The marked group at which the scan of an open segment may start. Earlier groups must not be needed for producers or
    /// holes.
    fn resume_point(
        &self,
        segment: &SegmentState,
        newest: &SegDurableEntry,
        depth: BatchDepth,
    ) -> Option<Resume> {
        assert!(
            newest.segment == segment.uid,
            "a mark applies only to its own segment"
        );
        let place = newest.place.filter(|place| !place.has_producers)?;
        let is_open = segment.seal.is_none() && depth == BatchDepth::Header;
        if !is_open || self.state.holes.touches(segment.base, Offset::MAX) {
            return None;
        }
        self.producers.is_confirmed().then_some(Resume {
            place,
            number: newest.group_seq,
            last: newest.last,
            epoch: self.epochs.newest()?,
        })
    }

    fn walk<D: Disk>(
        &mut self,
        disk: &D,
        expected: &Expected<'_>,
        findings: &mut Findings,
    ) -> Result<WalkedSegment, crate::disk::IoError> {
        assert!(
            expected.resume.is_none() || self.producers.is_confirmed(),
            "a walk skips groups only if no snapshot needs them"
        );
        let (epochs, producers) = (&mut self.epochs, &mut self.producers);
        let mut visit = |batch: &ReadBatch| {
            note_epoch(epochs, batch);
            producers.feed(batch);
        };
        let walked = walk_segment(disk, expected, findings, &mut visit)?;
        self.scanned += 1;
        self.scanned_bytes += walked.bytes;
        self.batches += walked.batches;
        self.records_read += walked.records;
        Ok(walked)
    }

    fn trust_seal(&mut self, file: (String, u64), segment: &SegmentState, seal: Seal) {
        debug_assert!(
            !self.is_needed_for_producers(segment),
            "batches after the snapshot are read"
        );
        debug_assert!(
            !self.state.holes.touches(segment.base, seal.upto),
            "a segment with a hole is read again"
        );
        let epoch = self.epochs.at(segment.base).unwrap_or_default();
        self.advance_end(seal.upto, Some(seal.chain_after));
        if seal.groups > 0 {
            self.segments.push(recovered(file, segment, seal, epoch));
        }
    }

    fn apply_walk(
        &mut self,
        path: String,
        segment: &SegmentState,
        walked: WalkedSegment,
        mark: Option<(u64, Offset)>,
    ) {
        let promised = segment
            .seal
            .map(|seal| seal.upto)
            .or(mark.map(|(_, upto)| upto));
        let lost_upto = walked.lost.iter().map(|range| range.end).max();
        self.repair_holes(segment, &walked);
        for lost in &walked.lost {
            self.add_hole(lost.start, lost.end);
        }
        self.is_torn |= walked.is_torn;
        if walked.is_truncated {
            self.truncated = Some(path.clone());
        }
        self.chains.extend(
            walked
                .chains
                .iter()
                .map(|(offset, chain)| (*offset, *chain)),
        );
        let log = self.id;
        if walked.seal.groups == 0 {
            assert!(
                walked.batches == 0,
                "a segment with valid batches is never removed"
            );
            self.records.push(Record::SegmentRemove {
                log,
                uid: segment.uid,
            });
            let is_lost = promised.is_some() || lost_upto.is_some() || walked.is_truncated;
            self.leftovers.push(match is_lost {
                true => Leftover::Quarantine(path),
                false => Leftover::Remove(path),
            });
            if let Some(upto) = lost_upto {
                self.advance_end(upto, None);
            }
            return;
        }
        if segment.seal.is_none() {
            self.records.push(walked.seal.record(log, segment.uid));
        }
        assert!(
            walked.seal.valid_end > FIRST_GROUP_POSITION,
            "a kept segment ends after a group"
        );
        self.advance_end(walked.seal.upto, Some(walked.seal.chain_after));
        if let Some(upto) = lost_upto.filter(|upto| *upto > walked.seal.upto) {
            self.advance_end(upto, None);
        }
        let epoch = match walked.index {
            Some(_) => walked.first_epoch,
            None => self.epochs.at(segment.base),
        };
        let epoch = epoch.unwrap_or_default();
        let file = (path, walked.zeroed_upto);
        let mut out = recovered(file, segment, walked.seal, epoch);
        out.index = walked.index;
        self.segments.push(out);
    }

    /// Holes of an earlier start inside this segment that are readable now.
    fn repair_holes(&mut self, segment: &SegmentState, walked: &WalkedSegment) {
        let known: Vec<Range<Offset>> = self.state.holes.ranges().to_vec();
        for hole in known {
            let is_inside = segment.base <= hole.start && hole.end <= walked.seal.upto;
            let is_lost = walked
                .lost
                .iter()
                .any(|lost| lost.start < hole.end && hole.start < lost.end);
            if is_inside && !is_lost && segment.seal.is_some() {
                let (log, from, upto) = (self.id, hole.start, hole.end);
                self.records.push(Record::Repaired { log, from, upto });
                self.state.holes.remove(from, upto);
            }
        }
    }

    /// Reports a missing segment file. It is always damage, never a new log (I6).
    fn report_missing(
        &mut self,
        path: &str,
        segment: &SegmentState,
        mark: Option<(u64, Offset)>,
        findings: &mut Findings,
    ) {
        debug_assert!(
            self.files.segment_len(segment.base, &segment.uid).is_none(),
            "an existing file is never reported missing"
        );
        let upto = segment
            .seal
            .map(|seal| seal.upto)
            .or(mark.map(|(_, upto)| upto));
        let upto = upto.unwrap_or(segment.base);
        let finding = Finding::new(Severity::Damage, path, "the segment is missing");
        findings.push(finding.of(self.state.tp).offsets(segment.base, upto));
        self.add_hole(segment.base.max(self.end), upto);
        self.advance_end(upto, segment.seal.map(|seal| seal.chain_after));
        if let Some(seal) = segment.seal {
            let epoch = self.epochs.at(segment.base).unwrap_or_default();
            self.missing
                .push(recovered((path.to_owned(), 0), segment, seal, epoch));
        } else {
            self.truncated = Some(path.to_owned());
            self.records.push(Record::SegmentRemove {
                log: self.id,
                uid: segment.uid,
            });
        }
    }

    fn add_hole(&mut self, from: Offset, upto: Offset) {
        let from = from.max(self.state.log_start);
        if self.state.holes.add(from, upto) {
            self.new_holes.push(from..upto);
        }
    }

    fn advance_end(&mut self, upto: Offset, chain: Option<u64>) {
        if upto > self.end || (upto == self.end && self.chain.is_none()) {
            (self.end, self.chain) = (upto, chain);
        }
    }

    /// Records the epochs that appear only in batches, because the next start does not read these segments.
    pub(super) fn note_new_epochs(&mut self, newest_before: Option<LeaderEpoch>) {
        assert!(
            self.epochs.newest() >= newest_before,
            "a scan never forgets the newest epoch"
        );
        let log = self.id;
        let fresh = self
            .epochs
            .iter()
            .filter(|entry| Some(entry.epoch) > newest_before);
        let records: Vec<Record> = fresh
            .map(|entry| Record::EpochStart {
                log,
                epoch: entry.epoch,
                start: entry.start,
            })
            .collect();
        self.records.extend(records);
    }
}

/// The highest offset that is known to be committed. Only committed records are deleted or compacted.
fn floor_of((id, state): (LogId, &LogState), journals: &JournalScan) -> Offset {
    let compacted = state
        .segments
        .iter()
        .filter_map(|segment| segment.clean_upto);
    let known = compacted.chain(journals.floors.get(&id).copied());
    known.fold(state.replica.floor.max(state.log_start), Offset::max)
}

/// Notes a batch of a newer epoch than any before.
pub(crate) fn note_epoch(epochs: &mut EpochTable, batch: &ReadBatch) {
    if let Some(epoch) = batch.info.leader_epoch {
        epochs.start(epoch, batch.info.base_offset);
    }
}

/// The end of the preallocated zeros after a sealed segment, which an earlier start did not get to trim.
fn zeros_behind<D: Disk>(disk: &D, path: &str, behind: Range<u64>) -> u64 {
    if behind.is_empty() {
        return behind.start;
    }
    let next = disk.read(path, behind.start, BLOCK_BYTES);
    match next.is_ok_and(|block| !block.is_empty() && is_zero(&block)) {
        true => behind.end,
        false => behind.start,
    }
}

fn recovered(
    (path, zeroed_upto): (String, u64),
    segment: &SegmentState,
    seal: Seal,
    epoch: LeaderEpoch,
) -> SealedSegment {
    SealedSegment {
        uid: segment.uid,
        path,
        base: segment.base,
        upto: seal.upto,
        clean_upto: segment.clean_upto,
        epoch,
        valid_end: seal.valid_end,
        zeroed_upto: zeroed_upto.max(seal.valid_end),
        chain_after: seal.chain_after,
        max_timestamp: seal.max_timestamp,
        groups: seal.groups,
        created_ms: segment.created_ms,
        index: None,
    }
}
