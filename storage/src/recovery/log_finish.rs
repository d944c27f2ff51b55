//! From verdicts to a recovered log: tails, holes, epochs, producers.
//!
//! Owns: combining the results of the segment scan and the journal replay.
//! Never: changes a verdict.
//! Invariants: batches in front of a hole are in a segment, so the tail is contiguous up to the log end.
//! Source: docs/design/recovery.md#steps (steps 6 to 8).

use model::offset::Offset;
use model::prng::Prng;

use super::failure::{InFile, RecoverError};
use super::log_scan::{LogScan, note_epoch};
use super::recovered::RecoveredLog;
use super::replay::{LogReplay, Run};
use super::{replica, rescue};
use crate::disk::Disk;
use crate::format::cut::CutKind;
use crate::format::manifest::Record;
use crate::log::SealedSegment;

/// Completes one log. Everything it changes on the disk is unreferenced until the manifest gets the records
/// left in `scan`.
pub(crate) fn finish<D: Disk>(
    disk: &mut D,
    scan: &mut LogScan,
    mut replay: LogReplay,
    (prng, now_ms): (&mut Prng, i64),
) -> Result<RecoveredLog, RecoverError> {
    assert!(
        scan.state.tp == replay.tp,
        "scan and replay describe the same log"
    );
    feed_tails(scan, &replay);
    let producers = finish_producers(scan, &replay);
    close_last_gap(&mut replay);
    replay.leave_lost_end(&scan.state.epochs);
    let is_journal_void = replay.cut != scan.state.cut && replay.cut.kind != CutKind::Journal;
    let tail = if is_journal_void {
        Run::default()
    } else {
        split_tail(&mut replay)
    };
    debug_assert!(
        tail.items
            .is_sorted_by(|a, b| a.read.info.end_offset() == b.read.info.base_offset),
        "the store receives a contiguous tail"
    );
    let rescued = rescue_runs(disk, scan, &replay, (prng, now_ms))?;
    scan.segments.extend(rescued);
    scan.segments.sort_by_key(|segment| segment.base);
    let log = scan.id;
    let holes = scan.new_holes.iter().chain(&replay.new_holes);
    let damaged = holes.map(|hole| Record::Damaged {
        log,
        from: hole.start,
        upto: hole.end,
    });
    // Holes go first. A crash between the records must not leave a seal without the hole that follows it.
    scan.records = damaged.chain(std::mem::take(&mut scan.records)).collect();
    if scan.replica.is_replicated {
        replica::add_records(scan, &replay);
    }
    let before = tail.items.first().map(|item| item.read.chain_before);
    let chain = replay.chain.unwrap_or(0);
    replay.holes.remove(Offset::ZERO, scan.state.log_start);
    let mut epochs = scan.epochs.clone();
    epochs.trim_front(scan.state.log_start);
    let (producers, snapshot_upto) = producers;
    Ok(RecoveredLog {
        id: log,
        tp: scan.state.tp,
        log_start: scan.state.log_start,
        segments: std::mem::take(&mut scan.segments),
        replica: scan.replica,
        cut: replay.cut,
        missing: std::mem::take(&mut scan.missing),
        tail_chain_before: before.unwrap_or(chain),
        tail: tail
            .items
            .into_iter()
            .map(|item| (item.bytes, item.read.info))
            .collect(),
        epoch: epochs.newest().unwrap_or_default(),
        epochs,
        producers,
        snapshot_upto,
        holes: replay.holes.ranges().to_vec(),
        chain,
        log_end: replay.end,
        is_tail_unverified: replay.is_unverified || scan.is_torn,
    })
}

/// Moves the log end past the last known hole, whose offsets were already assigned.
fn close_last_gap(replay: &mut LogReplay) {
    let Some(end) = replay.holes.end().filter(|end| *end > replay.end) else {
        // Usually no hole ends above the log end.
        return;
    };
    if replay.holes.add(replay.end, end) {
        replay.new_holes.push(replay.end..end);
    }
    debug_assert!(
        replay.holes.covers(replay.end, end),
        "every skipped offset is in a hole"
    );
    replay.end = end;
    replay.chain = None;
}

/// Adds the epochs and producers of the batches that exist only in the journal.
fn feed_tails(scan: &mut LogScan, replay: &LogReplay) {
    let newest = scan.epochs.newest();
    for item in replay.runs.iter().flat_map(|run| &run.items) {
        note_epoch(&mut scan.epochs, &item.read);
        scan.producers.feed(&item.read);
    }
    scan.note_new_epochs(newest);
}

type Producers = (crate::log::producers::ProducerTable, Option<Offset>);

/// The producers at the log end. `examine` has already discarded any refuted snapshot.
fn finish_producers(scan: &mut LogScan, replay: &LogReplay) -> Producers {
    let mut producers = std::mem::take(&mut scan.producers);
    producers.reach(replay.end, replay.chain);
    let (mut table, upto) = producers.finish().unwrap_or_default();
    if scan.replica.is_replicated {
        // A lossy log ends below its old floor, and its next batches need undo steps.
        table.roll_back(replay.end);
    }
    (table, upto)
}

/// Removes and returns the run that ends at the log end. Every other run ends at a hole.
fn split_tail(replay: &mut LogReplay) -> Run {
    let ends_here = |run: &Run| {
        run.items
            .last()
            .is_some_and(|item| item.read.info.end_offset() == replay.end)
    };
    if replay.runs.last().is_some_and(ends_here) {
        return replay.runs.pop().unwrap_or_default();
    }
    Run::default()
}

fn rescue_runs<D: Disk>(
    disk: &mut D,
    scan: &mut LogScan,
    replay: &LogReplay,
    (prng, now_ms): (&mut Prng, i64),
) -> Result<Vec<SealedSegment>, RecoverError> {
    let mut rescued = Vec::new();
    for run in &replay.runs {
        let identity = (prng.bytes16(), now_ms);
        let segment = rescue::write_segment(disk, (scan.id, replay.tp), run, identity)
            .in_file(&scan.files.dir)?;
        scan.records.extend(rescue::records_of(scan.id, &segment));
        rescued.push(segment);
    }
    Ok(rescued)
}
