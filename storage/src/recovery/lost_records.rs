//! Signs that the manifest lost records which were durable, although it ends cleanly.
//!
//! Owns: comparing marks and orphans with the manifest.
//! Never: changes a file or guesses the lost records. The caller refuses to start or adopts a journal.
//! Invariants: only a cut ends a log below the contents of its removed files. An orphan with offsets beyond the log end
//! and beyond every cut has therefore lost its record.
//! Source: docs/design/storage.md#invariants (I5, I6), docs/design/recovery.md#verdicts.

use std::collections::BTreeMap;

use model::ids::ShardId;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;

use super::examine::Examined;
use super::failure::{InFile, RecoverError};
use super::finding::Findings;
use super::journal_orphans::OrphanJournals;
use super::journal_scan::{FoundCrossMark, JournalScan, Lineage};
use super::journal_walk::{Met, WalkFrom, walk_file};
use super::log_scan::LogScan;
use super::manifest_state::{JournalState, ManifestState};
use super::replay::LogReplay;
use super::segment_batches::BatchDepth;
use super::segment_walk::{Expected, walk_segment};
use super::stream::is_zero;
use crate::disk::{Disk, IoError};
use crate::format::Uid;
use crate::format::compacted::decode_extra;
use crate::format::frame::CrossMark;
use crate::format::journal::{AppendEntry, Entry, SegDurableEntry, entries};
use crate::format::layout::{partition_dir, segment_path};
use crate::format::segment::{FIRST_GROUP_POSITION, SegmentHeader};
use crate::ids::LogId;

/// A file whose record was lost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sign {
    pub(crate) file: String,
    pub(crate) position: u64,
    pub(crate) what: String,
    /// The journal it belongs to, if it is one.
    pub(crate) lineage: Option<Uid>,
}

type Replays = BTreeMap<LogId, LogReplay>;

/// Returns the first sign that the manifest lost records.
///
/// | Case | Verdict |
/// | --- | --- |
/// | A cross mark in any journal file is above the manifest's end. | The start is refused. |
/// | An orphan journal continues a log, and the manifest's end is torn. | Its lineage is adopted. |
/// | An orphan journal continues a log, and the manifest's end is clean. | The start is refused. |
/// | A segment mark names an unknown segment beyond its log's end. | The start is refused. |
/// | An orphan segment holds offsets beyond its log's end. | The start is refused. |
pub(crate) fn find_sign<D: Disk>(
    disk: &D,
    (shard, orphan_journals, end): (ShardId, &OrphanJournals, CrossMark),
    examined: &Examined,
) -> Result<Option<Sign>, RecoverError> {
    let (scans, replays) = (&examined.scans, &examined.replays);
    let sign = in_cross_marks(&examined.journals, end);
    if sign.is_some() {
        return Ok(sign);
    }
    let headless = scan_others(disk, shard, &orphan_journals.headless)?;
    let sign = in_cross_marks(&headless, end);
    if sign.is_some() {
        return Ok(sign);
    }
    let unknown = orphan_journals.unknown.as_slice();
    let journal = in_journals(disk, (shard, unknown, end), replays)?;
    if journal.is_some() {
        return Ok(journal);
    }
    let mut marks = examined.journals.marks.values();
    let sign = marks.find_map(|mark| in_mark(mark, examined));
    if sign.is_some() {
        return Ok(sign);
    }
    for (id, scan) in scans {
        let Some(end) = replays.get(id).map(highest_end) else {
            invariant!("every scanned log was replayed");
        };
        let named = |place: &&(Offset, Uid)| {
            let mut segments = scan.state.segments.iter();
            segments.any(|segment| (segment.base, segment.uid) == **place)
        };
        for (base, uid) in scan.files.segments.keys().filter(|place| !named(place)) {
            let path = segment_path(scan.state.tp, *base, uid);
            let sign = in_segment(disk, &path, (*base, *uid), (scan, end)).in_file(&path)?;
            if sign.is_some() {
                return Ok(sign);
            }
        }
    }
    Ok(None)
}

/// The highest end that a log has ever had. Files and marks up to there may be left over from a cut.
fn highest_end(replay: &LogReplay) -> Offset {
    replay.end.max(replay.cut.reach)
}

/// Checks for a cross mark above the end of the manifest.
fn in_cross_marks(scan: &JournalScan, end: CrossMark) -> Option<Sign> {
    let FoundCrossMark {
        file,
        position,
        manifest,
    } = scan
        .cross_mark
        .as_ref()
        .filter(|cross_mark| cross_mark.manifest > end)?;
    let what = format!(
        "when this group was written the manifest had group {} of generation {}; it ends at {} of {}: \
         the manifest lost its newest records",
        manifest.through, manifest.of, end.through, end.of
    );
    Some(Sign {
        file: file.clone(),
        position: *position,
        what,
        lineage: None,
    })
}

/// Checks a segment mark. A segment gets groups and marks only after the manifest names it.
fn in_mark(mark: &SegDurableEntry, examined: &Examined) -> Option<Sign> {
    let known = examined.state.logs.get(&mark.log);
    let end = examined.replays.get(&mark.log).map(highest_end);
    let (file, is_lost) = match known.zip(end) {
        None => {
            let is_later = mark.log.0 >= examined.state.next_log;
            (format!("segment of log {}", mark.log.0), is_later)
        }
        Some((log, end)) => {
            let mut named = log.segments.iter();
            let is_named = named.any(|segment| segment.uid == mark.segment);
            (partition_dir(log.tp), !is_named && mark.last >= end)
        }
    };
    is_lost.then(|| Sign {
        file,
        position: 0,
        what: format!(
            "a segment with offset {} was durable, and the manifest does not name it: the manifest \
             lost its newest records",
            mark.last
        ),
        lineage: None,
    })
}

/// Checks whether an orphan segment has batches beyond the end of its log.
fn in_segment<D: Disk>(
    disk: &D,
    path: &str,
    (base, uid): (Offset, Uid),
    (scan, end): (&LogScan, Offset),
) -> Result<Option<Sign>, IoError> {
    debug_assert!(
        !scan
            .state
            .segments
            .iter()
            .any(|named| (named.base, named.uid) == (base, uid)),
        "only an orphan can have lost its record"
    );
    match disk.read(path, FIRST_GROUP_POSITION, BLOCK_BYTES) {
        Ok(block) if is_zero(&block) => return Ok(None),
        Ok(_) | Err(IoError::Device(_)) => {}
        Err(error) => return Err(error),
    }
    let blocks = disk.read(path, 0, 2 * BLOCK_BYTES).ok();
    let extra = blocks.as_ref().map(|blocks| decode_extra(blocks));
    let is_compacted = extra
        .is_some_and(|extra| extra.is_ok_and(|extra| (base.next()..=end).contains(&extra.upto)));
    if is_compacted || blocks.as_ref().is_some_and(|blocks| is_zero(blocks)) {
        // This is the output of an interrupted compaction. Other segments hold all its records.
        return Ok(None);
    }
    let header = blocks.and_then(|blocks| SegmentHeader::decode_either(&blocks).ok());
    if header.is_some_and(|header| header.log != scan.id) {
        // The partition had another log before, which was dropped.
        return Ok(None);
    }
    let expected = Expected {
        path,
        uid,
        tp: scan.state.tp,
        base,
        chain: None,
        mark: None,
        is_compacted: false,
        keeps_reach: false,
        resume: None,
        seal: None,
        points: None,
        depth: BatchDepth::Header,
    };
    let walked = walk_segment(disk, &expected, &mut Findings::default(), &mut |_| {})?;
    let upto = walked.seal.upto;
    Ok((walked.seal.groups > 0 && upto > end).then(|| Sign {
        file: path.to_owned(),
        position: walked.seal.valid_end,
        what: format!(
            "the manifest does not name this segment, but it holds offsets up to {upto} of a log \
             that ends at {end}: the manifest lost its newest records"
        ),
        lineage: None,
    }))
}

/// The groups of journals that the manifest does not name.
fn scan_others<D: Disk>(
    disk: &D,
    shard: ShardId,
    journals: &[JournalState],
) -> Result<JournalScan, RecoverError> {
    let others = ManifestState {
        journals: journals.to_vec(),
        ..ManifestState::default()
    };
    let known = (&others, CrossMark::default());
    JournalScan::run(disk, shard, known, &mut Findings::default())
}

/// Searches unknown journal files for a durable entry that continues a log.
fn in_journals<D: Disk>(
    disk: &D,
    (shard, unknown, end): (ShardId, &[JournalState], CrossMark),
    replays: &Replays,
) -> Result<Option<Sign>, RecoverError> {
    if unknown.is_empty() {
        return Ok(None);
    }
    let scan = scan_others(disk, shard, unknown)?;
    let sign = in_cross_marks(&scan, end);
    if sign.is_some() {
        return Ok(sign);
    }
    for lineage in &scan.lineages {
        debug_assert!(
            unknown.iter().any(|journal| journal.lineage == lineage.uid),
            "only an unknown lineage is proposed for adoption"
        );
        let sign = in_lineage(disk, lineage, replays)?;
        if sign.is_some() {
            return Ok(sign);
        }
    }
    Ok(None)
}

fn in_lineage<D: Disk>(
    disk: &D,
    lineage: &Lineage,
    replays: &Replays,
) -> Result<Option<Sign>, RecoverError> {
    for file in &lineage.files {
        let mut sign = None;
        let from = WalkFrom {
            lineage: lineage.uid,
            next_seq: file.first_seq,
            last_hash: None,
        };
        walk_file(disk, &file.path, from, |met| {
            let Met::Group { position, group } = met else {
                // Only a valid group is evidence.
                return;
            };
            if sign.is_some() || group.frame.seq > lineage.mark {
                return;
            }
            let found = entries(&group).unwrap_or_default();
            let mut appends = found.iter().filter_map(|entry| match entry {
                Entry::Append(append, _) => Some(append),
                Entry::SegDurable(_) => None,
            });
            sign = appends
                .find(|append| continues_log(append, replays))
                .map(|append| Sign {
                    file: file.path.clone(),
                    position,
                    what: format!(
                        "the manifest does not name this journal file, but it holds offset {} of a \
                         log that ends before: the manifest lost its newest records",
                        append.last
                    ),
                    lineage: Some(lineage.uid),
                });
        })
        .in_file(&file.path)?;
        if sign.is_some() {
            return Ok(sign);
        }
    }
    Ok(None)
}

fn continues_log(append: &AppendEntry, replays: &Replays) -> bool {
    let Some(log) = replays.get(&append.log) else {
        // The log was deleted.
        return false;
    };
    let is_next = append.generation == log.cut.generation
        && append.first <= log.end
        && log.end <= append.last;
    is_next && (append.first < log.end || log.chain.is_none_or(|at| at == append.chain_before))
}
