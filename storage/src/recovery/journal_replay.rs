//! Drives the second pass: reads the needed journal files again and hands entries to their logs.
//!
//! Owns: the order of replay, and the conclusions from corrupt and lost groups.
//! Never: holds more than one group plus the tails.
//! Invariants: lineages are replayed oldest first, and groups by sequence. The table of a corrupt group counts only where
//! it agrees with its header and its log. A log ends above every offset that a lost group may have assigned.
//! Source: docs/design/recovery.md#steps (step 6), docs/design/recovery.md#damage, docs/format.md#files (Ends).

use std::collections::BTreeMap;
use std::ops::Range;

use model::invariant;

use super::failure::{InFile, RecoverError};
use super::finding::Findings;
use super::journal_salvage::salvage_entries;
use super::journal_scan::{JournalScan, Lineage};
use super::journal_walk::{Met, WalkFrom, walk_file};
use super::replay::{EntryPlace, LogReplay, LostEnd};
use crate::disk::Disk;
use crate::format::frame::{DecodedGroup, FRAME_BYTES, Frame};
use crate::format::journal::{Entry, ends, entries};
use crate::ids::LogId;

/// The finding for a log whose newest appends may be lost.
const LOST: &str =
    "journal groups are lost, and nothing tells which offsets this log gave out in them";

/// Replays every lineage into the logs.
pub(crate) fn replay<D: Disk>(
    disk: &D,
    scan: &JournalScan,
    logs: &mut BTreeMap<LogId, LogReplay>,
    findings: &mut Findings,
) -> Result<(), RecoverError> {
    let count = scan.lineages.len();
    let mut is_older_needed = false;
    let mut unknown = None;
    for (index, lineage) in scan.lineages.iter().enumerate() {
        let mut replayer = Replayer {
            lineage,
            index,
            is_newest: index + 1 == count,
            is_older_needed,
            covered: Vec::new(),
            logs,
            findings,
        };
        replayer.run(disk)?;
        let lost = replayer.lost_upto();
        unknown = lost.map(|seq| (index, seq)).or(unknown);
        is_older_needed |= lost.is_some() || lineage.files.iter().any(|file| file.is_needed);
    }
    for log in logs.values_mut().filter(|log| log.is_end_doubtful) {
        log.lose_end(LostEnd::Newest, ("journal", LOST), findings);
    }
    let Some(unknown) = unknown else {
        // No group is lost, or Ends entries cover all lost groups.
        return Ok(());
    };
    let path = path_of(scan, unknown);
    let lost = match unknown.0 + 1 == count {
        true => LostEnd::Newest,
        false => LostEnd::Older,
    };
    // The lost groups may have held appends of any log that no later group continues.
    for log in logs.values_mut().filter(|log| log.seen < Some(unknown)) {
        log.lose_end(lost, (path, LOST), findings);
    }
    Ok(())
}

/// The path of a lineage's missing file, or of the file that held group `seq`.
fn path_of(scan: &JournalScan, (lineage, seq): (usize, u64)) -> &str {
    let Some(lineage) = scan.lineages.get(lineage) else {
        invariant!("a loss belongs to a scanned lineage");
    };
    let mut files = lineage.files.iter().rev();
    let held = files.find(|file| file.first_seq <= seq);
    let held = held.map_or("journal", |file| file.path.as_str());
    lineage.lost_file.as_deref().unwrap_or(held)
}

struct Replayer<'r> {
    lineage: &'r Lineage,
    index: usize,
    is_newest: bool,
    /// Whether an older lineage may hold entries that only this one overrides.
    is_older_needed: bool,
    /// The groups that the Ends entry of a later group covers.
    covered: Vec<Range<u64>>,
    logs: &'r mut BTreeMap<LogId, LogReplay>,
    findings: &'r mut Findings,
}

impl Replayer<'_> {
    fn run<D: Disk>(&mut self, disk: &D) -> Result<(), RecoverError> {
        assert!(
            self.covered.is_empty(),
            "Ends entries count only in their own lineage"
        );
        // After a loss every file matters: even an entry that segments cover proves that its log continued.
        let is_any_lost = self.lineage.is_file_lost || !self.lineage.damaged.is_empty();
        let is_all_needed = self.is_older_needed || is_any_lost;
        for file in self
            .lineage
            .files
            .iter()
            .filter(|file| file.is_needed || is_all_needed)
        {
            let from = WalkFrom {
                lineage: self.lineage.uid,
                next_seq: file.first_seq,
                last_hash: None,
            };
            let path = file.path.as_str();
            walk_file(disk, path, from, |met| match met {
                Met::Group { position, group } => {
                    self.apply_ends(&group, (path, position));
                    // The first pass has already reported a group whose entries cannot be decoded.
                    let found = entries(&group).unwrap_or_default();
                    self.replay_group(group.frame.seq, (path, position), found);
                }
                Met::Invalid {
                    position,
                    frame: Some(frame),
                    bytes,
                    ..
                } => {
                    self.salvage_group(&frame, (path, position), bytes);
                }
                Met::Invalid { .. } | Met::Misplaced { .. } => {}
            })
            .in_file(path)?;
        }
        if self.is_newest && self.lost_upto().is_some() {
            self.logs
                .values_mut()
                .for_each(|log| log.is_unverified = true);
        }
        Ok(())
    }

    /// The highest lost group that no Ends entry covers.
    fn lost_upto(&self) -> Option<u64> {
        let ranges = self.lineage.damaged.iter();
        let lost = ranges.filter_map(|range| self.last_uncovered(range)).max();
        let file = self.lineage.is_file_lost.then_some(self.lineage.lost_upto);
        lost.max(file)
    }

    /// The last group in `range` that no Ends entry covers.
    fn last_uncovered(&self, range: &Range<u64>) -> Option<u64> {
        let mut end = range.end;
        while end > range.start {
            let newest = end - 1;
            let covering = self.covered.iter().find(|range| range.contains(&newest));
            match covering {
                Some(range) => end = range.start,
                None => return Some(newest),
            }
        }
        None
    }

    /// Uses a group's Ends entry to move logs past the offsets that lost groups assigned.
    fn apply_ends(&mut self, group: &DecodedGroup<'_>, (path, position): (&str, u64)) {
        let seq = group.frame.seq;
        if !self.lineage.counts(seq) {
            return;
        }
        let Ok(Some(ends)) = ends(group) else {
            // The first group of a lineage has no Ends entry, and the first pass reports an invalid one.
            return;
        };
        let range = ends.covers_from..seq;
        let is_lost = |lost: &Range<u64>| lost.start < range.end && range.start < lost.end;
        if !self.lineage.damaged.iter().any(is_lost) {
            return;
        }
        let place = self.place(seq, path, position);
        for (id, end) in ends.logs {
            if let Some(log) = self.logs.get_mut(&id) {
                log.lose_upto(end, &place, self.findings);
            }
        }
        self.covered.push(range);
    }

    fn replay_group(&mut self, seq: u64, (path, position): (&str, u64), found: Vec<Entry<'_>>) {
        let counts = self.lineage.counts(seq);
        let place = self.place(seq, path, position);
        for entry in found {
            let Entry::Append(append, payload) = entry else {
                // The first pass has collected the segment marks.
                continue;
            };
            let Some(log) = self.logs.get_mut(&append.log) else {
                // The log was deleted, or its creation never became durable.
                continue;
            };
            if counts {
                debug_assert!(
                    log.seen.is_none_or(|(lineage, _)| lineage <= self.index),
                    "lineages are replayed oldest first"
                );
                log.seen = Some((self.index, seq));
                log.apply_entry(&append, payload, &place, self.findings);
            } else if self.is_newest && append.last >= log.end {
                log.is_unverified = true;
            }
        }
    }

    /// Replays the usable entries of a group with a valid header and an invalid body.
    fn salvage_group(&mut self, frame: &Frame, (path, position): (&str, u64), bytes: &[u8]) {
        let is_lost = self
            .lineage
            .damaged
            .iter()
            .any(|range| range.contains(&frame.seq));
        let place = self.place(frame.seq, path, position);
        let body = bytes.get(FRAME_BYTES..).unwrap_or(&[]);
        let salvaged = salvage_entries(body, frame.count, frame.body_len);
        for (append, payload) in salvaged {
            let Some(log) = self.logs.get_mut(&append.log) else {
                // The log was deleted, or the id itself is corrupt.
                continue;
            };
            match is_lost {
                true => log.salvage_entry((&append, payload), &place, self.findings),
                false => log.is_unverified |= self.is_newest && append.last >= log.end,
            }
        }
    }

    fn place<'p>(&self, seq: u64, path: &'p str, position: u64) -> EntryPlace<'p> {
        EntryPlace {
            lineage: self.index,
            is_newest_lineage: self.is_newest,
            is_behind_damage: self.lineage.is_damaged_below(seq),
            path,
            position,
        }
    }
}
