//! First pass over the journals: which groups count.
//!
//! Owns: the durability mark, the cut and the lost groups of each lineage; the segment marks; the offsets at which entries
//! start.
//! Never: keeps a payload.
//! Invariants: a group at or below the durability mark is never cut. Above the mark, no group counts after the first
//! invalid one.
//! Source: docs/design/recovery.md#verdicts (verdict table), docs/design/recovery.md#steps (step 6).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::ids::ShardId;
use model::limits::{BLOCK_BYTES, GROUPS_INFLIGHT_MAX};
use model::offset::Offset;

use super::failure::{InFile, RecoverError};
use super::finding::{Finding, Findings, Severity};
use super::journal_walk::{FIRST_GROUP, Met, WalkFrom, walk_file};
use super::manifest_state::{JournalState, ManifestState};
use super::manifest_walk::{BLOCK, newer_in};
use super::stream::Unreadable;
use crate::disk::{Disk, IoError};
use crate::format::frame::{CrossMark, Frame, FrameKind, lineage_tag};
use crate::format::journal::{Entry, JournalHeader, SegDurableEntry, entries};
use crate::format::layout::journal_path;
use crate::format::{FLAG_END_KEPT, FormatError, Uid};
use crate::ids::LogId;

/// Entry positions remembered for comparison with segments; beyond it entries are compared only at the end
/// of their segment.
const POINTS_MAX: usize = 4 << 20;

/// The maximum number of unknown logs that are reported.
const UNKNOWN_LOGS_MAX: usize = 1_000;

/// Groups written at once.
const INFLIGHT: u64 = GROUPS_INFLIGHT_MAX as u64;

/// One file of a lineage that can be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PlannedFile {
    pub(crate) path: String,
    /// Sequence of the first group that may be in it.
    pub(crate) first_seq: u64,
    /// Whether anything in it is not wholly covered by sealed segments.
    pub(crate) is_needed: bool,
}

/// One lineage: the journal of one process start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lineage {
    pub(crate) uid: Uid,
    pub(crate) files: Vec<PlannedFile>,
    /// Highest sequence that certainly was durable.
    pub(crate) mark: u64,
    /// First sequence that does not count.
    pub(crate) cut: Option<u64>,
    /// Sequences at or below the mark that cannot be read.
    pub(crate) damaged: Vec<Range<u64>>,
    /// Whether a registered file is missing or holds nothing valid.
    pub(crate) is_file_lost: bool,
    /// The last such file.
    pub(crate) lost_file: Option<String>,
    /// The highest sequence that such a file may have held, or 0.
    pub(crate) lost_upto: u64,
    /// The position of invalid bytes at the end.
    pub(crate) torn_at: Option<u64>,
    /// Highest valid sequence.
    pub(crate) newest: u64,
    /// Missing sequences, with file index and position where the first should start.
    gaps: Vec<Gap>,
    /// The sequences after the last valid group that a valid header proves were written.
    headed: Option<Gap>,
    /// The first sequence that a truncated file may have lost, until a later file bounds the loss.
    truncated_from: Option<u64>,
}

/// Missing sequences, with file index and position where the first should start.
type Gap = (Range<u64>, usize, u64);

/// The result of the first pass.
#[derive(Clone, Debug, Default)]
pub(crate) struct JournalScan {
    /// Oldest first.
    pub(crate) lineages: Vec<Lineage>,
    /// Newest mark per segment.
    pub(crate) marks: BTreeMap<Uid, SegDurableEntry>,
    /// For each log, the start and end offsets of the entries beyond its sealed segments.
    pub(crate) points: BTreeMap<LogId, BTreeSet<Offset>>,
    point_count: usize,
    /// For each replicated log, the highest committed floor in the entries since its newest cut.
    pub(crate) floors: BTreeMap<LogId, Offset>,
    /// Logs that only journals know.
    unknown_logs: BTreeSet<LogId>,
    /// Ids below it occur in entries.
    pub(crate) next_log: u64,
    /// Valid groups.
    pub(crate) groups: u64,
    /// The highest cross mark in any group.
    pub(crate) cross_mark: Option<FoundCrossMark>,
}

/// A cross mark in a journal group, and its location.
#[derive(Clone, Debug)]
pub(crate) struct FoundCrossMark {
    pub(crate) file: String,
    pub(crate) position: u64,
    /// Generation and durable sequence.
    pub(crate) manifest: CrossMark,
}

impl Lineage {
    /// Whether the group with this sequence counts.
    pub(crate) fn counts(&self, seq: u64) -> bool {
        self.cut.is_none_or(|cut| seq < cut)
    }

    /// Whether a group below `seq` was durable and cannot be read.
    pub(crate) fn is_damaged_below(&self, seq: u64) -> bool {
        self.is_file_lost || self.damaged.iter().any(|range| range.start < seq)
    }

    /// Bounds earlier losses by the file that starts with `first_seq`.
    fn end_lost_file(&mut self, first_seq: u64) {
        debug_assert!(
            self.is_file_lost || self.lost_upto == 0,
            "only a lost file needs a bound"
        );
        if self.lost_upto == u64::MAX {
            self.lost_upto = first_seq.saturating_sub(1);
        }
        self.lose_truncated(first_seq);
    }

    fn lose_truncated(&mut self, upto: u64) {
        let from = self.truncated_from.take();
        self.damaged
            .extend(from.filter(|from| *from < upto).map(|from| from..upto));
    }

    /// Applies the manifest's cross mark, which may prove groups after the last one found.
    fn apply_cross_mark(&mut self, known: CrossMark, last: Option<FileEnd>) {
        if known.of != lineage_tag(&self.uid) {
            return;
        }
        self.mark = self.mark.max(known.through);
        if let Some(last) = last.filter(|last| last.next_seq <= known.through) {
            let missing = last.next_seq..known.through.saturating_add(1);
            let index = self.files.len().saturating_sub(1);
            self.gaps.push((missing, index, last.position));
        }
    }

    /// Decides which groups count, once every file was walked.
    ///
    /// | Case | Verdict |
    /// | --- | --- |
    /// | A gap is at or below the durability mark or the manifest's cross mark. | Corrupt: its groups are lost, later ones count. |
    /// | More groups follow a gap than can be in flight with it. | Corrupt, as above. |
    /// | A gap is above all marks. | Torn: no later group counts (I3). |
    /// | A file is truncated or missing. | Its groups are lost, up to the next file. |
    fn judge_gaps(&mut self) {
        assert!(self.cut.is_none(), "a lineage is judged once");
        // A group was written only when all but the last few before it were known durable.
        self.mark = self.mark.max(self.newest.saturating_sub(INFLIGHT));
        self.lose_truncated(u64::MAX);
        let mark = self.mark;
        let headed = self.headed.take();
        self.gaps
            .extend(headed.filter(|(gap, _, _)| gap.start <= mark));
        for (gap, _, _) in &self.gaps {
            let lost_upto = gap.end.min(self.mark + 1);
            if gap.start < lost_upto {
                self.damaged.push(gap.start..lost_upto);
            }
            if gap.end > self.mark + 1 && self.cut.is_none() {
                self.cut = Some(gap.start.max(self.mark + 1));
            }
        }
        assert!(
            self.counts(self.mark),
            "a group at or below the durability mark is never cut"
        );
    }

    fn report(&self, findings: &mut Findings) {
        assert!(
            self.headed.is_none(),
            "a lineage is judged before it is reported"
        );
        for (gap, file, position) in &self.gaps {
            debug_assert!(*file < self.files.len(), "a gap belongs to a walked file");
            let path = self
                .files
                .get(*file)
                .map_or("journal", |file| file.path.as_str());
            let is_lost = gap.start <= self.mark;
            let severity = if is_lost {
                Severity::Damage
            } else {
                Severity::Repairable
            };
            let what = format!(
                "groups {} to {} cannot be read; everything up to {} was durable",
                gap.start,
                gap.end - 1,
                self.mark
            );
            findings.push(Finding::new(severity, path, what).at(*position));
        }
    }
}

impl JournalScan {
    /// Walks every journal file that the manifest names. `known` is the manifest's cross mark.
    pub(crate) fn run<D: Disk>(
        disk: &D,
        shard: ShardId,
        (state, known): (&ManifestState, CrossMark),
        findings: &mut Findings,
    ) -> Result<Self, RecoverError> {
        let mut scan = Self::default();
        for (uid, files) in by_lineage(&state.journals) {
            let mut lineage = Lineage {
                uid,
                ..Lineage::default()
            };
            let mut walker = LineageWalker {
                state,
                scan: &mut scan,
                lineage: &mut lineage,
                findings,
            };
            let mut last = None;
            for journal in files {
                last = walker.scan_file(disk, (shard, journal), last)?;
            }
            lineage.apply_cross_mark(known, last);
            lineage.judge_gaps();
            lineage.report(findings);
            scan.lineages.push(lineage);
        }
        Ok(scan)
    }

    fn note_cross_mark(&mut self, path: &str, position: u64, frame: &Frame) {
        let newest = self
            .cross_mark
            .as_ref()
            .map(|cross_mark| cross_mark.manifest);
        if frame.cross_mark != CrossMark::default() && Some(frame.cross_mark) > newest {
            self.cross_mark = Some(FoundCrossMark {
                file: path.to_owned(),
                position,
                manifest: frame.cross_mark,
            });
        }
    }

    fn add_point(&mut self, log: LogId, offset: Offset) {
        if self.point_count < POINTS_MAX && self.points.entry(log).or_default().insert(offset) {
            self.point_count += 1;
        }
    }
}

/// Lineages in the order of their first file, files in the order of their numbers.
fn by_lineage(journals: &[JournalState]) -> Vec<(Uid, Vec<JournalState>)> {
    let mut lineages: Vec<(Uid, Vec<JournalState>)> = Vec::new();
    for journal in journals {
        match lineages.iter_mut().find(|(uid, _)| *uid == journal.lineage) {
            Some((_, files)) => files.push(*journal),
            None => lineages.push((journal.lineage, vec![*journal])),
        }
    }
    for (_, files) in &mut lineages {
        files.sort_by_key(|journal| journal.number);
    }
    debug_assert!(
        lineages.iter().map(|(_, files)| files.len()).sum::<usize>() == journals.len(),
        "every named file is walked"
    );
    lineages
}

/// Sequence of the group at the start of a file whose header is lost.
fn first_group<D: Disk>(disk: &D, path: &str, lineage: &Uid) -> Result<Option<u64>, IoError> {
    let block = match disk.read(path, FIRST_GROUP, BLOCK_BYTES) {
        Ok(block) => block,
        Err(IoError::Device(_)) => return Ok(None),
        Err(error) => return Err(error),
    };
    let peeked = Frame::peek(FrameKind::Journal, &block).ok();
    let frame = peeked.map(|(frame, _)| frame);
    let frame = frame.filter(|frame| frame.lineage == *lineage && frame.block == 1);
    Ok(frame.map(|frame| frame.seq))
}

/// The end of the previous file.
#[derive(Clone, Copy, Debug)]
struct FileEnd {
    number: u64,
    next_seq: u64,
    last_hash: u64,
    position: u64,
}

struct LineageWalker<'s> {
    state: &'s ManifestState,
    scan: &'s mut JournalScan,
    lineage: &'s mut Lineage,
    findings: &'s mut Findings,
}

impl LineageWalker<'_> {
    fn scan_file<D: Disk>(
        &mut self,
        disk: &D,
        (shard, journal): (ShardId, JournalState),
        last: Option<FileEnd>,
    ) -> Result<Option<FileEnd>, RecoverError> {
        let path = journal_path(shard, &journal.file);
        let header = match disk.read(&path, 0, BLOCK_BYTES) {
            Ok(block) => JournalHeader::decode(&block),
            Err(IoError::NotFound) => {
                self.lose_file(&path, "the journal file is missing");
                return Ok(None);
            }
            Err(IoError::Device(_)) => Err(FormatError::BadChecksum {
                what: "journal file",
            }),
            Err(source) => return Err(RecoverError::Io { file: path, source }),
        };
        // Files retire in any order, so only consecutive numbers are consecutive groups.
        let last = last.filter(|last| last.number + 1 == journal.number);
        let mut is_header_lost = false;
        let mut is_end_kept = true;
        let first_seq = match header {
            Ok(header) if header.lineage == journal.lineage && header.file == journal.file => {
                self.lineage.end_lost_file(header.first_seq);
                is_end_kept = header.flags & FLAG_END_KEPT != 0;
                header.first_seq
            }
            Err(newer @ FormatError::NewerVersion { .. }) => return Err(newer_in(&path, newer)),
            Ok(_) | Err(_) => {
                is_header_lost = true;
                let what = "the header block cannot be read";
                self.findings
                    .push(Finding::new(Severity::Damage, &path, what).at(0));
                match last {
                    Some(last) => last.next_seq,
                    None => first_group(disk, &path, &journal.lineage)
                        .in_file(&path)?
                        .unwrap_or(1),
                }
            }
        };
        self.lineage.files.push(PlannedFile {
            path: path.clone(),
            first_seq,
            is_needed: false,
        });
        let index = self.lineage.files.len() - 1;
        if let Some(last) = last.filter(|last| last.next_seq < first_seq) {
            self.lineage
                .gaps
                .push((last.next_seq..first_seq, index - 1, last.position));
        }
        let last_hash = match last {
            Some(last) if last.next_seq == first_seq => Some(last.last_hash),
            None if first_seq == 1 => Some(0),
            Some(_) | None => None,
        };
        let from = WalkFrom {
            lineage: journal.lineage,
            next_seq: first_seq,
            last_hash,
        };
        let before = self.scan.groups;
        let (end, cut_at) = self.scan_groups(disk, &path, (index, journal.number), from)?;
        if let Some((seq, len)) = cut_at.filter(|_| is_end_kept) {
            self.report_truncated_file(&path, seq, len);
        }
        if is_header_lost && self.scan.groups == before {
            // A file that was emptied, zeroed or overwritten counts as missing.
            self.lose_file(&path, "nothing in the journal file can be read");
        }
        Ok(Some(end))
    }

    /// Reads the groups of a file. For a truncated file, also returns the next sequence and the file's length.
    fn scan_groups<D: Disk>(
        &mut self,
        disk: &D,
        path: &str,
        (index, number): (usize, u64),
        from: WalkFrom,
    ) -> Result<(FileEnd, Option<(u64, u64)>), RecoverError> {
        assert!(
            index + 1 == self.lineage.files.len(),
            "a file is planned before it is walked"
        );
        let mut next_seq = from.next_seq;
        let (mut invalid_at, mut is_header_good, mut is_file_truncated) = (None, false, false);
        self.lineage.headed = None;
        let mut end = FIRST_GROUP;
        let walk = walk_file(disk, path, from, |met| match met {
            Met::Group { position, group } => {
                let seq = group.frame.seq;
                if seq > next_seq {
                    let at = invalid_at.unwrap_or(end);
                    self.lineage.gaps.push((next_seq..seq, index, at));
                }
                self.scan_group(index, path, position, &group);
                self.lineage.headed = None;
                (next_seq, invalid_at, is_header_good) = (seq + 1, None, false);
                end = position + group.len as u64;
            }
            Met::Invalid {
                position,
                frame,
                is_truncated,
                ..
            } => {
                // A valid header carries a valid mark, even if the body is invalid.
                let through = frame.map_or(0, |frame| frame.durable_through);
                self.lineage.mark = self.lineage.mark.max(through);
                let at = *invalid_at.get_or_insert(position);
                if let Some(frame) = frame.filter(|_| !is_truncated) {
                    self.lineage.headed = Some((next_seq..frame.seq + 1, index, at));
                }
                is_header_good |= frame.is_some();
                if let Some(frame) = &frame {
                    self.scan.note_cross_mark(path, position, frame);
                }
                is_file_truncated |= is_truncated && frame.is_some();
                let truncated = frame.filter(|_| is_truncated);
                next_seq = truncated.map_or(next_seq, |frame| {
                    self.report_truncated_group(index, path, position, next_seq..frame.seq + 1)
                });
            }
            Met::Misplaced { position, frame } => {
                self.scan.note_cross_mark(path, position, &frame);
                // A group is written only when all but the last few before it are durable.
                let through = frame
                    .seq
                    .saturating_sub(INFLIGHT)
                    .max(frame.durable_through);
                self.lineage.mark = self.lineage.mark.max(through);
                let at = *invalid_at.get_or_insert(position);
                is_header_good = true;
                if frame.seq >= next_seq {
                    self.lineage.headed = Some((next_seq..frame.seq + 1, index, at));
                }
            }
        });
        let walk = walk.in_file(path)?;
        self.report_unreadable(path, walk.unreadable);
        let is_old_content = walk.is_recycled && !is_header_good;
        // A torn write can lack its first sectors as well as its last.
        self.lineage.torn_at = invalid_at.filter(|_| !is_old_content);
        let end = FileEnd {
            number,
            next_seq: walk.next_seq,
            last_hash: walk.last_hash,
            position: walk.end,
        };
        is_file_truncated |= walk.end + BLOCK > walk.len;
        Ok((end, is_file_truncated.then_some((next_seq, walk.len))))
    }

    fn report_unreadable(&mut self, path: &str, unreadable: Unreadable) {
        if let Some(first) = unreadable.first {
            let count = unreadable.count;
            let what = format!("{count} blocks cannot be read from the device");
            self.findings
                .push(Finding::new(Severity::Damage, path, what).at(first));
        }
    }

    fn scan_group(
        &mut self,
        index: usize,
        path: &str,
        position: u64,
        group: &crate::format::frame::DecodedGroup<'_>,
    ) {
        debug_assert!(
            group.frame.lineage == self.lineage.uid,
            "the walk passes on only its own lineage"
        );
        self.scan.groups += 1;
        self.lineage.newest = self.lineage.newest.max(group.frame.seq);
        self.scan.note_cross_mark(path, position, &group.frame);
        self.lineage.mark = self.lineage.mark.max(group.frame.durable_through);
        let found = match entries(group) {
            Ok(found) => found,
            Err(error) => {
                self.findings
                    .push(Finding::new(Severity::Damage, path, error.to_string()).at(position));
                let seq = group.frame.seq;
                self.lineage.damaged.push(seq..seq + 1);
                return;
            }
        };
        for entry in found {
            match entry {
                Entry::SegDurable(mark) => self.note_segment_mark(mark),
                Entry::Append(append, _) => {
                    self.scan.next_log = self.scan.next_log.max(append.log.0.saturating_add(1));
                    let Some(log) = self.state.logs.get(&append.log) else {
                        self.note_unknown(append.log, path, position);
                        continue;
                    };
                    if log.replica.is_replicated && append.generation == log.cut.generation {
                        let floor = self.scan.floors.entry(append.log).or_default();
                        *floor = append.committed_floor.max(*floor);
                    }
                    let is_cut = append.first >= log.cut.journal_limit(append.generation);
                    if is_cut || append.last < log.sealed_upto() {
                        continue;
                    }
                    if let Some(file) = self.lineage.files.get_mut(index) {
                        file.is_needed = true;
                    }
                    self.scan.add_point(append.log, append.first);
                    self.scan.add_point(append.log, append.last.next());
                }
            }
        }
    }

    /// Reports entries with a log id that was never assigned. Entries of a deleted log are normal.
    fn note_unknown(&mut self, log: LogId, path: &str, position: u64) {
        let is_known = self.scan.unknown_logs.len() >= UNKNOWN_LOGS_MAX;
        if log.0 < self.state.next_log || is_known || !self.scan.unknown_logs.insert(log) {
            return;
        }
        let what = format!(
            "entries of log {}, which the manifest does not know: its creation was cut off or lost",
            log.0
        );
        let finding = Finding::new(Severity::Repairable, path, what);
        self.findings.push(finding.at(position));
    }

    /// Reports a file that lacks the unused block after its last group.
    fn report_truncated_file(&mut self, path: &str, seq: u64, len: u64) {
        let what = format!("the file is cut short: groups from {seq} on may be missing");
        self.findings
            .push(Finding::new(Severity::Damage, path, what).at(len));
        self.lineage.truncated_from = Some(seq);
    }

    /// Reports a file that ends inside a group, and returns the next sequence. A crash never shortens a file, so the group
    /// may have been durable.
    fn report_truncated_group(
        &mut self,
        index: usize,
        path: &str,
        position: u64,
        lost: Range<u64>,
    ) -> u64 {
        let what = "the file is cut short inside a group";
        self.findings
            .push(Finding::new(Severity::Damage, path, what).at(position));
        let next_seq = lost.end;
        self.lineage.mark = self.lineage.mark.max(next_seq - 1);
        self.lineage.gaps.push((lost, index, position));
        next_seq
    }

    fn note_segment_mark(&mut self, entry: SegDurableEntry) {
        let newest = self.scan.marks.entry(entry.segment).or_insert(entry);
        if newest.group_seq < entry.group_seq {
            *newest = entry;
        }
    }

    fn lose_file(&mut self, path: &str, what: &str) {
        self.lineage.is_file_lost = true;
        self.lineage.lost_file = Some(path.to_owned());
        self.lineage.lost_upto = u64::MAX;
        self.findings
            .push(Finding::new(Severity::Damage, path, what));
    }
}
