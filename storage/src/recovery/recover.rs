//! Recovery of one core at start.
//!
//! Owns: the order of the steps of docs/design/recovery.md#steps, for one core.
//! Never: removes or changes a file while the manifest names it.
//! Invariants: the clean marker is invalidated before any log file is changed (I8). A crash during recovery leads to the
//! same verdicts at the next start.
//! Source: docs/design/recovery.md#verdicts, docs/design/recovery.md#steps, docs/design/recovery.md#damage.

use std::collections::BTreeMap;

use model::ids::ShardId;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::prng::Prng;

use super::examine::{Examined, Reading, examine, is_all_sealed};
use super::failure::{InFile, RecoverError};
use super::finding::{Finding, Findings, Severity};
use super::journal_orphans::{OrphanJournals, readable};
use super::journal_scan::JournalScan;
use super::log_finish;
use super::log_scan::{Leftover, LogScan};
use super::manifest_open::{OpenManifest, choose};
use super::manifest_state::ManifestState;
use super::recovered::{Recovered, RecoveredJournal, RecoveredLog, RecoveryReport};
use super::segment_batches::BatchDepth;
use super::stream::is_zero;
use crate::disk::{Disk, IoError};
use crate::format::Uid;
use crate::format::compacted::decode_extra;
use crate::format::layout::{
    QUARANTINE, core_dir, index_path, journal_path, segment_path, snapshot_path,
};
use crate::format::manifest::Record;
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::ids::LogId;

/// Prepares one core's files for a new store: it seals every segment and records every verdict in the manifest. A core
/// without files gets its first manifest.
///
/// `now_ms` is the wall clock in milliseconds.
///
/// # Errors
/// The device failed, a newer build wrote a file, or the manifest is damaged.
pub fn recover<D: Disk>(
    disk: &mut D,
    shard: ShardId,
    now_ms: i64,
) -> Result<Recovered, RecoverError> {
    disk.flush().in_file(&core_dir(shard))?;
    let chosen = choose(disk, shard)?;
    let reading = Reading {
        shard,
        now_ms,
        depth: BatchDepth::Header,
    };
    let Examined {
        state: _,
        orphan_journals,
        journals,
        mut scans,
        replays,
        findings,
        is_clean,
        refusal,
    } = examine(disk, reading, chosen.state())?;
    if let Some(error) = refusal {
        return Err(error);
    }
    let mut manifest = OpenManifest::open(disk, (shard, now_ms), chosen)?;
    record_start(disk, &mut manifest, &orphan_journals, &journals)?;
    let mut prng = Prng::new(seed_of(&manifest));
    let mut logs = Vec::with_capacity(scans.len());
    for (id, replay) in replays {
        let Some(scan) = scans.get_mut(&id) else {
            invariant!("every replayed log was scanned");
        };
        logs.push(log_finish::finish(disk, scan, replay, (&mut prng, now_ms))?);
    }
    let records: Vec<Record> = scans
        .values_mut()
        .flat_map(|scan| std::mem::take(&mut scan.records))
        .collect();
    if !records.is_empty() {
        manifest.append(disk, &records)?;
    }
    debug_assert!(
        is_all_sealed(&manifest.state),
        "recovery seals or removes every open segment (I2)"
    );
    remove_leftovers(disk, &scans, &orphan_journals)?;
    remove_derived(disk, &scans, &logs)?;
    let unknown = orphan_journals.unknown.iter();
    let mut orphans: Vec<String> = unknown
        .map(|journal| journal_path(shard, &journal.file))
        .collect();
    for scan in scans.values() {
        orphans.append(&mut remove_empty_orphans(disk, scan)?);
    }
    let report = RecoveryReport {
        orphans,
        ..report(&scans, &journals, &logs, findings)
    };
    Ok(Recovered {
        shard,
        next_log: LogId(manifest.state.next_log),
        journals: journals_of(shard, &manifest.state),
        manifest: manifest.file,
        logs,
        is_clean,
        report,
    })
}

/// Writes the first manifest group of this start.
fn record_start<D: Disk>(
    disk: &mut D,
    manifest: &mut OpenManifest,
    orphan_journals: &OrphanJournals,
    journals: &JournalScan,
) -> Result<(), RecoverError> {
    let mut first = vec![Record::Started];
    first.extend(orphan_journals.records());
    if journals.next_log > manifest.state.next_log {
        // The journal has entries of a log whose creation record is lost. Its id must not be assigned again (I13).
        first.push(Record::NextLog(LogId(journals.next_log)));
    }
    manifest.append(disk, &first)?;
    debug_assert!(
        !manifest.state.is_clean,
        "the clean marker is invalidated before any log changes (I8)"
    );
    debug_assert!(
        manifest.state.next_log >= journals.next_log,
        "no id in the journal is assigned again (I13)"
    );
    Ok(())
}

/// The seed for the uids of rescued segments. The manifest's newest hash differs at every start.
fn seed_of(manifest: &OpenManifest) -> u64 {
    let uid = manifest
        .file
        .uid
        .iter()
        .fold(0_u64, |sum, byte| sum.rotate_left(7) ^ u64::from(*byte));
    uid ^ manifest.file.last_hash
}

/// Removes or quarantines the files that the manifest no longer names.
fn remove_leftovers<D: Disk>(
    disk: &mut D,
    scans: &BTreeMap<LogId, LogScan>,
    orphan_journals: &OrphanJournals,
) -> Result<(), RecoverError> {
    assert!(
        scans.values().all(|scan| scan.records.is_empty()),
        "the manifest is written before files are removed (I6)"
    );
    for leftover in scans.values().flat_map(|scan| &scan.leftovers) {
        match leftover {
            Leftover::Remove(path) => disk.remove(path).in_file(path)?,
            Leftover::Quarantine(path) => {
                let name = path.rsplit('/').next().unwrap_or(path);
                disk.rename(path, &format!("{QUARANTINE}/{name}"))
                    .in_file(path)?;
            }
        }
    }
    for path in &orphan_journals.unused {
        disk.remove(path).in_file(path)?;
    }
    Ok(())
}

/// Removes the stale snapshots and indexes.
fn remove_derived<D: Disk>(
    disk: &mut D,
    scans: &BTreeMap<LogId, LogScan>,
    logs: &[RecoveredLog],
) -> Result<(), RecoverError> {
    for log in logs {
        let Some(scan) = scans.get(&log.id) else {
            invariant!("every recovered log was scanned");
        };
        let stale = scan
            .files
            .snapshots
            .iter()
            .filter(|upto| Some(**upto) != log.snapshot_upto);
        for upto in stale {
            let path = snapshot_path(log.tp, *upto);
            disk.remove(&path).in_file(&path)?;
        }
        let is_used = |place: &&(Offset, Uid)| {
            log.segments
                .iter()
                .any(|segment| (segment.base, segment.uid) == **place)
        };
        for (base, uid) in scan.files.indexes.keys().filter(|place| !is_used(place)) {
            let path = index_path(log.tp, *base, uid);
            disk.remove(&path).in_file(&path)?;
        }
    }
    Ok(())
}

fn journals_of(shard: ShardId, state: &ManifestState) -> Vec<RecoveredJournal> {
    let journals = state.journals.iter().map(|journal| RecoveredJournal {
        lineage: journal.lineage,
        file: journal.file,
        number: journal.number,
        path: journal_path(shard, &journal.file),
    });
    journals.collect()
}

/// Reports the torn write at the end of each lineage.
pub(crate) fn report_torn(journals: &JournalScan, findings: &mut Findings) {
    for lineage in &journals.lineages {
        let Some(at) = lineage.torn_at else {
            // This lineage ends cleanly.
            continue;
        };
        let path = lineage
            .files
            .last()
            .map_or("journal", |file| file.path.as_str());
        let what = "the last write was cut off by the stop; it was never acknowledged";
        findings.push(Finding::new(Severity::Repairable, path, what).at(at));
    }
}

fn report(
    scans: &BTreeMap<LogId, LogScan>,
    journals: &JournalScan,
    logs: &[RecoveredLog],
    mut findings: Findings,
) -> RecoveryReport {
    assert!(logs.len() == scans.len(), "recovery drops no log");
    report_torn(journals, &mut findings);
    let tails = logs.iter().flat_map(|log| &log.tail);
    let tail_bytes: usize = tails.map(|(bytes, _)| bytes.len()).sum();
    let tail_batches: usize = logs.iter().map(|log| log.tail.len()).sum();
    let (findings, findings_dropped) = findings.finish();
    RecoveryReport {
        findings,
        findings_dropped,
        orphans: Vec::new(),
        segments_scanned: scans.values().map(|scan| scan.scanned).sum(),
        segment_bytes_scanned: scans.values().map(|scan| scan.scanned_bytes).sum(),
        journal_groups: journals.groups,
        tail_batches: tail_batches as u64,
        tail_bytes: tail_bytes as u64,
    }
}

/// Whether a file is the output of an interrupted compaction: it has no header yet, or existing segments cover its range.
fn is_superseded<D: Disk>(
    disk: &D,
    scan: &LogScan,
    (base, path): (Offset, &str),
) -> Result<bool, IoError> {
    let blocks = match disk.read(path, 0, 2 * BLOCK_BYTES) {
        Err(IoError::Device(_)) => return Ok(false),
        read => read?,
    };
    if is_zero(&blocks) {
        return Ok(true);
    }
    let Some(extra) = decode_extra(&blocks).ok().filter(|one| one.upto > base) else {
        // The file is an ordinary segment, or its header is corrupt.
        return Ok(false);
    };
    let mut next = base.max(scan.state.log_start);
    for segment in &scan.state.segments {
        let is_there = scan.files.segment_len(segment.base, &segment.uid).is_some();
        if let Some(seal) = segment.seal.filter(|_| is_there && segment.base <= next) {
            next = next.max(seal.upto);
        }
    }
    Ok(next >= extra.upto)
}

/// Removes a log's orphan segments that are empty or superseded. Returns the other orphans, including files of an unknown
/// kind.
fn remove_empty_orphans<D: Disk>(
    disk: &mut D,
    scan: &LogScan,
) -> Result<Vec<String>, RecoverError> {
    let is_named = |place: &&(Offset, Uid)| {
        scan.state
            .segments
            .iter()
            .any(|segment| (segment.base, segment.uid) == **place)
    };
    let mut orphans = Vec::new();
    for (base, uid) in scan.files.segments.keys().filter(|place| !is_named(place)) {
        let path = segment_path(scan.state.tp, *base, uid);
        // An unreadable block may hold data, so the file stays. The start continues.
        let first = readable(disk, &path, FIRST_GROUP_POSITION).in_file(&path)?;
        let is_left_over =
            first.is_some() && is_superseded(disk, scan, (*base, &path)).in_file(&path)?;
        if is_left_over || first.is_some_and(|block| is_zero(&block)) {
            disk.remove(&path).in_file(&path)?;
        } else {
            orphans.push(path);
        }
    }
    orphans.extend(scan.files.foreign.iter().map(|name| scan.files.path(name)));
    Ok(orphans)
}
