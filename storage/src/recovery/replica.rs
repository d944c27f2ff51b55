//! The verdict on a log that has other replicas.
//!
//! Owns: the floor and the health after a start, and the cut of a lost end.
//! Never: skips offsets as for a sole log. The leader has the lost records, at their offsets.
//! Invariants: the manifest calls a log lossy before it gets any record that hides the loss. Only the broker clears a verdict.
//! Source: docs/design/recovery.md#replicas.

use model::offset::Offset;

use super::finding::{Finding, Findings, Severity};
use super::log_scan::LogScan;
use super::manifest_state::ManifestState;
use super::replay::LogReplay;
use super::rescue;
use crate::format::cut::CutKind;
use crate::format::manifest::Record;

/// Decides the health of a replicated log.
///
/// | Case | Verdict |
/// | --- | --- |
/// | Lost or contradictory groups may have held its newest offsets. | Lossy. It is cut after its last readable batch. |
/// | A new hole reaches its end. | The same. |
/// | It ends below its floor. | The same. |
/// | It is memory-durable, and the last stop was not orderly. | Lossy. |
/// | A torn write was cut off. | Unverified. |
pub(super) fn judge(
    scan: &mut LogScan,
    replay: &mut LogReplay,
    state: &ManifestState,
    findings: &mut Findings,
) {
    assert!(scan.replica.is_replicated, "a sole log keeps its offsets");
    let floor = scan.replica.floor;
    if replay.end < floor {
        let what = "the log ends below its committed floor; it copies the rest from its leader";
        let finding = Finding::new(Severity::Damage, &scan.files.dir, what);
        findings.push(finding.of(replay.tp).offsets(replay.end, floor));
    }
    scan.replica.is_unverified |= replay.is_unverified || scan.is_torn;
    if has_lost_end(scan, replay) {
        scan.replica.is_lossy = true;
        cut_lost_end(scan, replay);
    }
    scan.replica.is_lossy |= scan.replica.is_memory && !state.is_clean;
    scan.replica.floor = floor.min(replay.end);
}

fn has_lost_end(scan: &LogScan, replay: &LogReplay) -> bool {
    let (end, _) = readable_end(scan, replay);
    // An older hole at the end is the leader's too, or dates from the time as a sole log.
    let mut new_holes = scan.new_holes.iter().chain(&replay.new_holes);
    replay.lost_end.is_some()
        || replay.is_forked
        || new_holes.any(|hole| hole.end > end)
        || replay.end < scan.replica.floor
}

/// The offset after the last readable batch, and the chain hash there.
fn readable_end(scan: &LogScan, replay: &LogReplay) -> (Offset, Option<u64>) {
    let item = replay.runs.last().and_then(|run| run.items.last());
    let in_journal = item.map(|item| (item.read.info.end_offset(), Some(item.read.chain_after)));
    let in_segment = scan
        .segments
        .last()
        .map(|segment| (segment.upto, Some(segment.chain_after)));
    let start = (scan.state.log_start, None);
    in_journal
        .or(in_segment)
        .map_or(start, |end| end.max(start))
}

fn cut_lost_end(scan: &mut LogScan, replay: &mut LogReplay) {
    let (to, chain) = readable_end(scan, replay);
    assert!(
        to >= scan.state.log_start,
        "a log never ends below its start"
    );
    let kind = match replay.cut.needs_journal(scan.end.min(to)) || replay.runs.is_empty() {
        true => CutKind::Segments,
        false => CutKind::Journal,
    };
    replay.cut = replay.cut.next(kind, (replay.end, to));
    (replay.end, replay.chain, replay.lost_end) = (to, chain, None);
    debug_assert!(
        scan.replica.is_lossy,
        "recovery never cuts a replica without a verdict"
    );
    replay.holes.remove(to, Offset::MAX);
    for holes in [&mut scan.new_holes, &mut replay.new_holes] {
        holes.retain(|hole| hole.start < to);
    }
    scan.producers.refute_above(to);
}

/// Adds the records of the verdict around the other records of the log.
pub(super) fn add_records(scan: &mut LogScan, replay: &LogReplay) {
    let (log, end) = (scan.id, replay.end);
    assert!(
        scan.replica.floor <= end,
        "the verdict has lowered the floor of a lossy log"
    );
    if scan.replica != scan.state.replica {
        scan.records.insert(0, Record::Replica(log, scan.replica));
    }
    if replay.cut != scan.state.cut {
        scan.records.push(Record::Cut(log, replay.cut));
        scan.epochs.truncate(end);
        let missing = scan.missing.extract_if(.., |segment| segment.upto > end);
        scan.records
            .extend(missing.map(|segment| Record::SegmentRemove {
                log,
                uid: segment.uid,
            }));
        if let Some(newest) = scan.segments.last() {
            let [_, seal] = rescue::records_of(log, newest);
            scan.records.push(seal);
        }
    } else if scan.epochs.newest_start() > Some(end) {
        // The start of an epoch became durable, and batches before it did not.
        scan.epochs.truncate(end);
        scan.records.push(Record::EpochsCut(log, end));
    }
}
