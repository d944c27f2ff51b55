//! Second pass over the journals: entries become tails.
//!
//! Owns: the choice of the new batches in a journal entry, and the verdict on a gap.
//! Never: counts a group that the first pass cut; changes a file.
//! Invariants: offsets are dense inside a run, and a run ends only at a hole. A newer lineage overrides an older one at the
//! same offset.
//! Source: docs/design/recovery.md#verdicts, docs/design/recovery.md#steps (step 6).

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use model::batch::BatchInfo;
use model::ids::TopicPartition;
use model::invariant;
use model::offset::Offset;

use super::finding::{Finding, Findings, Severity};
use super::holes::Holes;
use super::segment_batches::{BatchDepth, ReadBatch, split};
use crate::format::cut::CutPoint;
use crate::format::journal::{AppendEntry, topic_tag};
use crate::log::epochs::EpochTable;

/// More offsets than a journal of 1 GiB can hold: it has fewer than 2^24.1 batches, each of fewer than
/// 2^23.3 records.
const LOST_OFFSETS: u64 = 1 << 48;

/// One batch that lives only in journals.
#[derive(Clone, Debug)]
pub(crate) struct TailItem {
    pub(crate) read: ReadBatch,
    pub(crate) bytes: Bytes,
    lineage: usize,
}

/// Batches without a gap.
#[derive(Clone, Debug, Default)]
pub(crate) struct Run {
    pub(crate) items: Vec<TailItem>,
}

impl Run {
    /// Adds the batches that fill `bytes`.
    pub(crate) fn extend(&mut self, batches: &[ReadBatch], bytes: &Bytes, lineage: usize) {
        let mut rest = bytes.clone();
        self.items.extend(batches.iter().map(|batch| TailItem {
            read: *batch,
            bytes: rest.split_to(batch.info.len()),
            lineage,
        }));
        assert!(rest.is_empty(), "the batches fill the bytes");
    }
}

/// The location of an entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryPlace<'p> {
    /// The index of the lineage. A newer lineage has a higher index.
    pub(crate) lineage: usize,
    pub(crate) is_newest_lineage: bool,
    /// Whether groups before it were durable and cannot be read.
    pub(crate) is_behind_damage: bool,
    pub(crate) path: &'p str,
    pub(crate) position: u64,
}

/// One log while journals are replayed.
#[derive(Clone, Debug)]
pub(crate) struct LogReplay {
    pub(crate) tp: TopicPartition,
    /// End of the segments, and the chain hash there.
    start: (Offset, Option<u64>),
    /// Next offset.
    pub(crate) end: Offset,
    /// The chain hash there, if it is known.
    pub(crate) chain: Option<u64>,
    pub(crate) runs: Vec<Run>,
    pub(crate) holes: Holes,
    pub(crate) new_holes: Vec<Range<Offset>>,
    /// Chain hashes at batch boundaries in segments that were read.
    chains: BTreeMap<Offset, u64>,
    pub(crate) is_unverified: bool,
    /// Lineage and sequence of the newest group that counts and has an append of it.
    pub(crate) seen: Option<(usize, u64)>,
    /// Whether groups are lost that may have held its newest offsets.
    pub(crate) lost_end: Option<LostEnd>,
    /// The newest cut of the log.
    pub(crate) cut: CutPoint,
    /// Whether an entry from after the newest cut was replayed.
    is_past_cut: bool,
    /// Whether lost groups had offsets beyond the end, and it is unknown whether the cut came before or after them.
    pub(crate) is_end_doubtful: bool,
    /// Whether its open segment is truncated or missing.
    pub(crate) is_truncated: bool,
    /// Whether durable entries of the last start were dropped because they continue another history.
    pub(crate) is_forked: bool,
    stopped_in: Option<usize>,
}

/// The lineage whose lost groups may have held the newest offsets of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LostEnd {
    /// A lineage that a later start has already recovered.
    Older,
    /// The lineage of the last start.
    Newest,
}

impl LogReplay {
    pub(crate) fn new(
        tp: TopicPartition,
        (end, chain): (Offset, Option<u64>),
        holes: Holes,
        chains: BTreeMap<Offset, u64>,
    ) -> Self {
        let mut replay = Self {
            tp,
            start: (end, chain),
            end,
            chain,
            runs: Vec::new(),
            holes,
            new_holes: Vec::new(),
            chains,
            is_unverified: false,
            seen: None,
            lost_end: None,
            cut: CutPoint::default(),
            is_past_cut: false,
            is_end_doubtful: false,
            is_truncated: false,
            stopped_in: None,
            is_forked: false,
        };
        replay.skip_hole();
        replay
    }

    /// Applies one entry.
    ///
    /// | Case | Verdict |
    /// | --- | --- |
    /// | The entry has another topic's tag. | Damage: it is ignored. |
    /// | It is older than the newest cut. | Only its batches below the cut count (I15). |
    /// | It contradicts batches of an older lineage. | Those batches are dropped. |
    /// | It ends below the log end. | It is only compared with the segment. |
    /// | A gap precedes it, after lost groups or a truncated segment. | The gap is a hole, and the entry counts. |
    /// | A gap precedes it otherwise. | A segment write was torn: the log ends before the gap (I4). |
    /// | Its batches do not match its offsets. | Damage: its offsets are a hole. |
    /// | Its chain hash does not continue the log. | The log takes nothing more from this lineage. |
    /// | It continues the log. | Its new batches join the tail. |
    pub(crate) fn apply_entry(
        &mut self,
        entry: &AppendEntry,
        payload: &[u8],
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) {
        if entry.topic_tag != topic_tag(self.tp.topic) {
            let what = format!(
                "an entry of log {} carries another topic's tag",
                entry.log.0
            );
            findings.push(self.finding(Severity::Damage, place, what));
            return;
        }
        if self.stopped_in == Some(place.lineage) {
            return;
        }
        let Some(entry) = &self.below_cut(entry) else {
            // A cut removed the whole entry.
            return;
        };
        let payload = match entry.generation == self.cut.generation {
            true => payload,
            false => batches_through(payload, entry.last),
        };
        self.yield_to_newer(entry, payload, place);
        if entry.last < self.end {
            self.compare_covered(entry, place, findings);
            return;
        }
        if entry.first > self.end && !self.cross_gap(entry, place, findings) {
            return;
        }
        self.accept_entry(entry, payload, place, findings);
    }

    /// Applies an entry of a corrupt group. No checksum covers its fields, so a mismatch says nothing about later entries.
    pub(crate) fn salvage_entry(
        &mut self,
        (entry, payload): (&AppendEntry, Option<&[u8]>),
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) {
        // A wrong generation could bring a cut batch back.
        if entry.generation > 0 && entry.generation == self.cut.generation && !self.is_past_cut {
            return;
        }
        let before = (self.stopped_in, self.is_forked);
        match payload {
            Some(payload) => self.apply_entry(entry, payload, place, findings),
            None => self.lose_entry(entry, place, findings),
        }
        (self.stopped_in, self.is_forked) = before;
    }

    /// The part of an entry that no cut has removed.
    fn below_cut(&mut self, entry: &AppendEntry) -> Option<AppendEntry> {
        if entry.generation == self.cut.generation {
            (self.is_past_cut, self.is_end_doubtful) = (true, false);
        }
        let limit = self.cut.journal_limit(entry.generation);
        (entry.first < limit).then(|| AppendEntry {
            last: entry.last.min(Offset::new(limit.get() - 1)),
            ..*entry
        })
    }

    /// Turns an entry with a corrupt payload into a hole, if the entry fits the log.
    fn lose_entry(&mut self, entry: &AppendEntry, place: &EntryPlace<'_>, findings: &mut Findings) {
        let Some(entry) = self.below_cut(entry) else {
            // A cut removed the whole entry.
            return;
        };
        let is_credible = entry.topic_tag == topic_tag(self.tp.topic)
            && entry.first <= self.end
            && entry.last >= self.end
            && self
                .chain
                .is_none_or(|chain| entry.first < self.end || chain == entry.chain_before);
        if is_credible && self.stopped_in != Some(place.lineage) {
            self.open_hole(entry.last.next(), place, findings);
        }
    }

    /// Opens a hole up to `upto`, because lost groups assigned those offsets.
    pub(crate) fn lose_upto(
        &mut self,
        upto: Offset,
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) {
        if upto > self.end && self.stopped_in != Some(place.lineage) {
            match self.is_past_cut || self.cut.generation == 0 {
                true => self.open_hole(upto, place, findings),
                false => self.is_end_doubtful = true,
            }
        }
    }

    /// Notes that the log's last assigned offset is unknown.
    pub(crate) fn lose_end(
        &mut self,
        lost: LostEnd,
        (path, what): (&str, &str),
        findings: &mut Findings,
    ) {
        let mut finding = Finding::new(Severity::Damage, path, what).of(self.tp);
        // The number of lost records is unknown, so the finding has no count.
        finding.offset = Some(self.end);
        findings.push(finding);
        self.lost_end = Some(lost);
    }

    /// Moves the log end past every offset that may be lost, unless an earlier start has done so.
    pub(crate) fn leave_lost_end(&mut self, epochs: &EpochTable) {
        let Some(lost) = self.lost_end else {
            // The log end is known, which is the usual case.
            return;
        };
        let is_known = self.ends_in_known_hole();
        let was_used_since = lost == LostEnd::Newest && epochs.newest_start() >= Some(self.end);
        if is_known && !was_used_since {
            return;
        }
        let (from, upto) = (self.end, self.end.checked_add(LOST_OFFSETS));
        let upto = upto.unwrap_or(Offset::MAX);
        if self.holes.add(from, upto) {
            self.new_holes.push(from..upto);
        }
        (self.end, self.chain) = (upto, None);
        debug_assert!(
            self.holes.covers(from, upto),
            "every skipped offset is in a hole"
        );
    }

    /// Whether the log ends in a hole that an earlier start recorded for an unknown end.
    fn ends_in_known_hole(&self) -> bool {
        let is_new = self.new_holes.iter().any(|hole| hole.end == self.end);
        let newest = self.holes.ranges().last();
        let is_one = newest.is_some_and(|hole| {
            hole.end == self.end && hole.start.distance(hole.end) >= LOST_OFFSETS
        });
        is_one && !is_new
    }

    /// Drops an older lineage's batches from the first one that this entry contradicts.
    fn yield_to_newer(&mut self, entry: &AppendEntry, payload: &[u8], place: &EntryPlace<'_>) {
        let Some(run) = self.runs.last().filter(|_| entry.first < self.end) else {
            // The entry overlaps no replayed batch.
            return;
        };
        let mut batches = Vec::new();
        let start = (entry.first, entry.chain_before);
        if split(payload, BatchDepth::Header, start, &mut batches).is_err() {
            return;
        }
        let Some(at) = first_difference(&run.items, &batches) else {
            // The entry repeats the same batches, which a later start carried forward.
            return;
        };
        if run
            .items
            .get(at)
            .is_some_and(|item| item.lineage < place.lineage)
        {
            self.cut_run(at);
        }
    }

    /// Drops the newest run's batches from `at` on.
    fn cut_run(&mut self, at: usize) {
        let is_only_run = self.runs.len() == 1;
        let Some(run) = self.runs.last_mut() else {
            invariant!("a cut is chosen in the newest run");
        };
        let Some(item) = run.items.get(at) else {
            invariant!("a cut is chosen at an existing batch");
        };
        let (end, chain) = (item.read.info.base_offset, item.read.chain_before);
        run.items.truncate(at);
        if at > 0 {
            (self.end, self.chain) = (end, Some(chain));
            return;
        }
        self.runs.pop();
        (self.end, self.chain) = match is_only_run {
            true => self.start,
            false => (end, None),
        };
    }

    /// Drops final batches whose epoch is older than the manifest's epoch at their offset. An earlier start cut them, and
    /// their replacements have since been deleted.
    pub(crate) fn drop_stale(&mut self, epochs: &EpochTable) {
        let is_stale = |item: &TailItem| {
            let info = &item.read.info;
            info.leader_epoch < epochs.at(info.base_offset)
        };
        let at = self
            .runs
            .last()
            .and_then(|run| run.items.iter().position(is_stale));
        if let Some(at) = at {
            self.cut_run(at);
        }
    }

    /// Checks that an entry below the log end has the same chain hash as the segment.
    fn compare_covered(
        &self,
        entry: &AppendEntry,
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) {
        debug_assert!(
            entry.last < self.end,
            "an entry with new offsets is never skipped"
        );
        let known = self.chains.get(&entry.first);
        // A later start may have dropped an entry of an older lineage, so only the newest lineage is evidence.
        if place.is_newest_lineage && known.is_some_and(|chain| *chain != entry.chain_before) {
            let what = format!(
                "the entry of offset {} contradicts the segment",
                entry.first
            );
            let finding = self.finding(Severity::Damage, place, what);
            findings.push(finding.offsets(entry.first, entry.last.next()));
        }
    }

    /// Decides on offsets that are missing before an entry; false if the entry does not count.
    fn cross_gap(
        &mut self,
        entry: &AppendEntry,
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) -> bool {
        assert!(
            entry.first > self.end,
            "only a real gap stops a replay or opens a hole"
        );
        if place.is_behind_damage || self.is_truncated {
            self.open_hole(entry.first, place, findings);
            return self.end <= entry.last;
        }
        // The offsets in the gap were in a torn segment write, so no later offset was acknowledged (I4).
        self.stopped_in = Some(place.lineage);
        if place.is_newest_lineage {
            self.is_unverified = true;
            let what = format!(
                "entries from offset {} on follow a write that was cut off",
                entry.first
            );
            let finding = self.finding(Severity::Repairable, place, what);
            findings.push(finding.offsets(entry.first, entry.last.next()));
        }
        false
    }

    fn open_hole(&mut self, upto: Offset, place: &EntryPlace<'_>, findings: &mut Findings) {
        assert!(upto >= self.end, "a hole never lowers the log end");
        let from = self.end;
        if self.holes.add(from, upto) {
            self.new_holes.push(from..upto);
            let what = "offsets were durable in the journal and cannot be read".to_owned();
            findings.push(
                self.finding(Severity::Damage, place, what)
                    .offsets(from, upto),
            );
        }
        self.end = upto;
        self.chain = None;
        self.skip_hole();
    }

    fn skip_hole(&mut self) {
        let behind = self.holes.skip(self.end);
        if behind > self.end {
            self.end = behind;
            self.chain = None;
        }
        debug_assert!(
            self.holes.skip(self.end) == self.end,
            "the log end is never inside a hole"
        );
    }

    /// Appends the batches of an entry from `end` on.
    fn accept_entry(
        &mut self,
        entry: &AppendEntry,
        payload: &[u8],
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) {
        debug_assert!(
            (entry.first..=entry.last).contains(&self.end),
            "gaps and covered entries were handled before"
        );
        let mut batches = Vec::new();
        let start = (entry.first, entry.chain_before);
        let outcome = split(payload, BatchDepth::Header, start, &mut batches);
        let is_dense = is_dense(&batches, entry);
        if outcome.is_err() || !is_dense {
            let what = format!("the entry of offset {} holds other batches", entry.first);
            findings.push(self.finding(Severity::Damage, place, what));
            self.open_hole(entry.last.next(), place, findings);
            return;
        }
        let is_first = self.is_before_everything();
        let skipped = batches.partition_point(|batch| match is_first {
            true => batch.info.last_offset() < self.end,
            false => batch.info.base_offset < self.end,
        });
        let Some(first) = batches.get(skipped) else {
            // The log ends inside the entry's last batch, so the histories differ.
            return self.reject_entry(entry, place, findings);
        };
        let is_joint = (is_first || first.info.base_offset == self.end)
            && self.chain.is_none_or(|chain| chain == first.chain_before);
        if !is_joint {
            return self.reject_entry(entry, place, findings);
        }
        let skipped_bytes: usize = batches
            .iter()
            .take(skipped)
            .map(|batch| batch.info.len())
            .sum();
        let fresh = Bytes::copy_from_slice(payload.get(skipped_bytes..).unwrap_or(&[]));
        self.push_batches(batches.get(skipped..).unwrap_or(&[]), &fresh, place.lineage);
        self.skip_hole();
    }

    /// Whether nothing is known but a log start, which may lie inside a batch.
    fn is_before_everything(&self) -> bool {
        self.runs.is_empty() && self.end == self.start.0 && self.chain.is_none()
    }

    fn push_batches(&mut self, batches: &[ReadBatch], bytes: &Bytes, lineage: usize) {
        assert!(!batches.is_empty(), "a run is never empty");
        let is_continued = self.runs.last().is_some_and(|run| {
            run.items
                .last()
                .is_some_and(|item| item.read.info.end_offset() == self.end)
        });
        if !is_continued {
            self.runs.push(Run::default());
        }
        let Some(run) = self.runs.last_mut() else {
            invariant!("a run was just continued or started");
        };
        run.extend(batches, bytes, lineage);
        if let Some(last) = batches.last() {
            (self.end, self.chain) = (last.info.end_offset(), Some(last.chain_after));
        }
    }

    /// The entry does not continue the history that is known.
    fn reject_entry(
        &mut self,
        entry: &AppendEntry,
        place: &EntryPlace<'_>,
        findings: &mut Findings,
    ) {
        assert!(
            self.stopped_in != Some(place.lineage),
            "a lineage stops once for each log"
        );
        self.stopped_in = Some(place.lineage);
        if place.is_newest_lineage {
            self.is_unverified = true;
            self.is_forked = true;
            let what = format!(
                "the entry of offset {} does not continue the log at {}: their chain hashes differ",
                entry.first, self.end
            );
            let finding = self.finding(Severity::Damage, place, what);
            findings.push(finding.offsets(self.end, entry.last.next()));
        }
    }

    fn finding(&self, severity: Severity, place: &EntryPlace<'_>, what: String) -> Finding {
        Finding::new(severity, place.path, what)
            .at(place.position)
            .of(self.tp)
    }
}

/// The batches at the front of a payload that end at or below `last`.
fn batches_through(payload: &[u8], last: Offset) -> &[u8] {
    let mut len = 0;
    while let Some(Ok(info)) = payload.get(len..).map(BatchInfo::parse_header)
        && info.last_offset() <= last
    {
        len += info.len();
    }
    payload.get(..len).unwrap_or(payload)
}

/// Index of the first item that a batch overlaps without being the same batch with the same history.
fn first_difference(items: &[TailItem], batches: &[ReadBatch]) -> Option<usize> {
    let first = items.first()?.read.info.base_offset;
    for batch in batches
        .iter()
        .filter(|batch| batch.info.last_offset() >= first)
    {
        let at =
            items.partition_point(|item| item.read.info.last_offset() < batch.info.base_offset);
        let read = &items.get(at)?.read;
        let is_same = read.info.base_offset == batch.info.base_offset
            && (read.chain_before, read.chain_after) == (batch.chain_before, batch.chain_after);
        if !is_same {
            return Some(at);
        }
    }
    None
}

/// Whether batches fill exactly the offsets of their entry.
fn is_dense(batches: &[ReadBatch], entry: &AppendEntry) -> bool {
    let ends = batches
        .windows(2)
        .all(|pair| matches!(pair, [a, b] if a.info.end_offset() == b.info.base_offset));
    let first = batches.first().map(|batch| batch.info.base_offset);
    let last = batches.last().map(|batch| batch.info.last_offset());
    ends && (first, last) == (Some(entry.first), Some(entry.last))
}
