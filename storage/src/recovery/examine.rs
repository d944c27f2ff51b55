//! The read-only phase of recovery and of the offline check.
//!
//! Owns: the order in which manifest, journals and segments are read.
//! Never: changes a file, so a crash meanwhile changes nothing either.
//! Invariants: a manifest that lost records is noticed here, or not at all.
//! Source: docs/design/recovery.md#steps (steps 4 to 7).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::slice;

use model::ids::ShardId;

use super::failure::RecoverError;
use super::finding::Findings;
use super::journal_orphans::{ManifestEnd, OrphanJournals, find_orphan_journals};
use super::journal_scan::JournalScan;
use super::log_scan::{LogScan, ScanWith};
use super::manifest_state::{LogState, ManifestState};
use super::replay::{LogReplay, LostEnd};
use super::segment_batches::BatchDepth;
use super::stream::PIECE_BYTES;
use super::{journal_replay, lost_records, replica};
use crate::disk::Disk;
use crate::format::Uid;
use crate::format::frame::CrossMark;
use crate::format::journal::{GroupPlace, SegDurableEntry};
use crate::format::layout::segment_path;
use crate::format::segment::{FIRST_GROUP_POSITION, reach};
use crate::ids::LogId;

/// The finding for a log whose open segment is truncated or missing.
const TRUNCATED: &str =
    "its open segment was cut, and nothing tells which offsets this log gave out in it";

/// The number of logs whose open segments are prefetched, so that the device stays busy.
const LOGS_AHEAD: usize = 16;

/// The maximum prefetch per segment.
const PREFETCH_BYTES: u64 = 2 * PIECE_BYTES as u64;

/// How a directory is read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) shard: ShardId,
    /// Wall clock, ms.
    pub(crate) now_ms: i64,
    /// `Checksum` reads everything. `Header` reads only the parts that a start needs.
    pub(crate) depth: BatchDepth,
}

/// The contents of one core's files.
#[derive(Debug, Default)]
pub(crate) struct Examined {
    /// The manifest state, including adopted journal files.
    pub(crate) state: ManifestState,
    pub(crate) orphan_journals: OrphanJournals,
    pub(crate) journals: JournalScan,
    pub(crate) scans: BTreeMap<LogId, LogScan>,
    pub(crate) replays: BTreeMap<LogId, LogReplay>,
    pub(crate) findings: Findings,
    /// Whether journals were not read because the last stop was orderly.
    pub(crate) is_clean: bool,
    /// The reason to refuse the start, if there is one.
    pub(crate) refusal: Option<RecoverError>,
}

/// Reads everything about one core.
pub(crate) fn examine<D: Disk>(
    disk: &D,
    reading: Reading,
    (state, ending): (ManifestState, ManifestEnd),
) -> Result<Examined, RecoverError> {
    let mut found = Findings::default();
    let mut orphan_journals = find_orphan_journals(disk, reading.shard, &state, &mut found)?;
    let mut distrusted = BTreeSet::new();
    loop {
        let mut examined = Examined {
            findings: found.clone(),
            state: state.clone(),
            ..Examined::default()
        };
        let adopted = orphan_journals.records();
        let is_complete = adopted.is_empty() && reading.depth == BatchDepth::Header;
        examined.is_clean = is_complete && state.is_clean && is_all_sealed(&state);
        adopted
            .iter()
            .for_each(|record| examined.state.apply(record));
        examined.read(disk, reading, (ending.journal, &distrusted))?;
        let refuted = examined.refuted();
        if !refuted.is_empty() {
            // Start again without these snapshots. Their producers are rebuilt from the log alone.
            assert!(
                refuted.iter().all(|id| !distrusted.contains(id)),
                "each snapshot is refuted once, so the loop ends"
            );
            distrusted.extend(refuted);
            continue;
        }
        let files = (reading.shard, &orphan_journals, ending.at);
        let Some(sign) = lost_records::find_sign(disk, files, &examined)? else {
            examined.orphan_journals = orphan_journals;
            return Ok(examined);
        };
        // A torn end explains a lost record of this journal. After a clean end, any other record may be lost too.
        match sign.lineage.filter(|_| ending.is_torn) {
            Some(lineage) => orphan_journals.adopt_lineage((reading.shard, lineage), &mut found),
            None => {
                examined.refusal =
                    Some(RecoverError::damaged(&sign.file, sign.position, sign.what));
                examined.orphan_journals = orphan_journals;
                return Ok(examined);
            }
        }
    }
}

pub(super) fn is_all_sealed(state: &ManifestState) -> bool {
    state
        .logs
        .values()
        .all(|log| log.segments.iter().all(|segment| segment.seal.is_some()))
}

/// Prefetches the segments of a log that were open at the stop.
fn prefetch_open_segments<D: Disk>(
    disk: &D,
    log: &LogState,
    marks: &BTreeMap<Uid, SegDurableEntry>,
) {
    for segment in log.segments.iter().filter(|segment| segment.seal.is_none()) {
        let mark = marks.get(&segment.uid).and_then(|entry| entry.place);
        let path = segment_path(log.tp, segment.base, &segment.uid);
        match mark.filter(|place| !place.has_producers) {
            Some(place) => disk.prefetch(&path, &[0..FIRST_GROUP_POSITION, prefetch_range(&place)]),
            None => disk.prefetch(&path, slice::from_ref(&(0..PREFETCH_BYTES))),
        }
    }
}

/// The range that recovery reads if the marked group is the last and the longest.
fn prefetch_range(place: &GroupPlace) -> Range<u64> {
    let longest = u64::from(place.longest);
    let upto = place.position.saturating_add(longest + reach(longest));
    place.position..upto.min(place.position.saturating_add(PREFETCH_BYTES))
}

impl Examined {
    /// The logs whose newest snapshot does not match their chain hash.
    fn refuted(&self) -> Vec<LogId> {
        let is_refuted = |(id, scan): (&LogId, &LogScan)| {
            let replay = self.replays.get(id)?;
            let tail = replay.runs.iter().flat_map(|run| &run.items);
            let end = (replay.end, replay.chain);
            let tail = tail.map(|item| item.read);
            scan.producers.is_refuted_by(tail, end).then_some(*id)
        };
        self.scans.iter().filter_map(is_refuted).collect()
    }

    fn read<D: Disk>(
        &mut self,
        disk: &D,
        reading: Reading,
        (journal, distrusted): (CrossMark, &BTreeSet<LogId>),
    ) -> Result<(), RecoverError> {
        assert!(self.scans.is_empty(), "each attempt starts from scratch");
        if !self.is_clean {
            let known = (&self.state, journal);
            self.journals = JournalScan::run(disk, reading.shard, known, &mut self.findings)?;
        }
        let with = ScanWith {
            journals: &self.journals,
            now_ms: reading.now_ms,
            depth: reading.depth,
            distrusted,
        };
        let mut ahead = self.state.logs.values();
        ahead
            .by_ref()
            .take(LOGS_AHEAD)
            .for_each(|log| prefetch_open_segments(disk, log, &self.journals.marks));
        for (id, log) in &self.state.logs {
            ahead
                .next()
                .into_iter()
                .for_each(|log| prefetch_open_segments(disk, log, &self.journals.marks));
            let scan = LogScan::run(disk, (*id, log), with, &mut self.findings)?;
            self.scans.insert(*id, scan);
        }
        for (id, scan) in &mut self.scans {
            let chains = std::mem::take(&mut scan.chains);
            let end = (scan.end, scan.chain);
            let mut replay = LogReplay::new(scan.state.tp, end, scan.state.holes.clone(), chains);
            replay.cut = scan.state.cut;
            replay.is_truncated = scan.truncated.is_some();
            self.replays.insert(*id, replay);
        }
        assert!(
            self.replays.len() == self.state.logs.len(),
            "every log takes part in the replay"
        );
        journal_replay::replay(disk, &self.journals, &mut self.replays, &mut self.findings)?;
        for (id, scan) in &self.scans {
            if let (Some(path), Some(replay)) = (&scan.truncated, self.replays.get_mut(id)) {
                replay.lose_end(LostEnd::Newest, (path, TRUNCATED), &mut self.findings);
            }
        }
        for (id, replay) in &mut self.replays {
            if let Some(log) = self.state.logs.get(id) {
                replay.drop_stale(&log.epochs);
            }
        }
        // A torn journal group may have held batches of any log.
        if self
            .journals
            .lineages
            .last()
            .is_some_and(|newest| newest.torn_at.is_some())
        {
            let replays = self.replays.values_mut();
            replays.for_each(|replay| replay.is_unverified = true);
        }
        self.judge_replicas();
        Ok(())
    }

    fn judge_replicas(&mut self) {
        debug_assert!(
            self.scans.keys().eq(self.replays.keys()),
            "each scan is paired with its replay"
        );
        for (scan, replay) in self.scans.values_mut().zip(self.replays.values_mut()) {
            if scan.replica.is_replicated {
                replica::judge(scan, replay, &self.state, &mut self.findings);
            }
        }
    }
}
