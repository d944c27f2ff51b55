//! The last check of a run: all nodes lose power, and every disk is read.
//!
//! Owns: the comparison of each replica's files with the committed history.
//! Never: reads through a store or its cache.
//! Invariants: a replica has every committed record above its log start, or the last one of each key if it compacts.
//! Source: docs/design/testing.md#checked-properties (S1, S27).

use bytes::Bytes;
use model::limits::BLOCK_BYTES;
use storage::disk::MemoryDisk;
use storage::format::segment::{FIRST_GROUP_POSITION, GroupHeader};
use storage::recovery::RecoveredLog;

use super::fleet::{Exit, Fleet};
use super::truth::{Batch, Partition, batches_of};
use crate::client::Newest;

pub(super) fn examine(fleet: &mut Fleet) -> Result<(), String> {
    for node in 0..fleet.machines.len() {
        fleet.end(node, Exit::PowerCut, 0);
        if fleet.machines[node].has_rot {
            continue;
        }
        let recovered = fleet
            .recover(node)
            .map_err(|error| format!("S27 a disk does not open at the end: {error}"))?;
        let disk = fleet.machines[node].disk.durable_mut();
        for (tp, partition) in &fleet.truth.partitions {
            if partition.is_volatile()
                || partition.committed() == 0
                || partition.members().all(|member| member != node)
            {
                continue;
            }
            let log = recovered
                .iter()
                .flat_map(|core| &core.logs)
                .find(|log| log.tp == *tp);
            let verdict = log
                .ok_or("S27 a replica has no log")
                .and_then(|log| compare(disk, log, partition));
            verdict.map_err(|property| format!("{property}: n{} of {partition}", node + 1))?;
        }
    }
    Ok(())
}

fn compare(
    disk: &MemoryDisk,
    log: &RecoveredLog,
    partition: &Partition,
) -> Result<(), &'static str> {
    if log.log_end.get() < partition.committed() {
        return Err("S1 a power cut takes committed records");
    }
    if partition.has_lost() {
        return Ok(());
    }
    let wanted = log.log_start.get()..partition.committed();
    let mut newest = Newest::new();
    let batches = read(disk, log).ok_or("S27 a segment is unreadable")?;
    let committed = batches
        .iter()
        .filter(|batch| batch.info.base_offset.get() < wanted.end);
    let values: Vec<_> = committed
        .flat_map(|batch| batch.unpack(&mut newest))
        .filter(|(offset, _)| wanted.contains(offset))
        .collect();
    let history = &partition.history;
    if values
        .iter()
        .any(|(offset, value)| history.values.get(offset) != Some(value))
    {
        return Err("S27 a replica holds other bytes");
    }
    if partition.is_compacted() {
        let is_equal = history
            .newest
            .iter()
            .all(|(key, value)| newest.get(key).unwrap_or(&None) == value);
        return is_equal
            .then_some(())
            .ok_or("S27 a replica has another last value of a key");
    }
    let is_whole = values
        .iter()
        .map(|(offset, _)| offset)
        .eq(history.values.range(wanted).map(|(offset, _)| offset));
    is_whole.then_some(()).ok_or("S27 a replica lacks records")
}

fn read(disk: &MemoryDisk, log: &RecoveredLog) -> Option<Vec<Batch>> {
    let mut batches = Vec::new();
    for segment in &log.segments {
        let (mut position, mut is_behind_damage) = (FIRST_GROUP_POSITION, false);
        while position < segment.valid_end {
            let rest = disk
                .contents(&segment.path)?
                .get(usize::try_from(position).ok()?..)?;
            let Ok(group) = GroupHeader::decode(rest, &segment.uid, position) else {
                (position, is_behind_damage) = (position + BLOCK_BYTES as u64, true);
                continue;
            };
            let first = batches.len();
            batches.extend(batches_of(Bytes::copy_from_slice(group.payload)));
            // Damage among deleted records needs no repair.
            let is_deleted = |batch: &Batch| batch.info.base_offset <= log.log_start;
            is_behind_damage &= !batches.get(first).is_some_and(is_deleted);
            position += group.len as u64;
        }
        if is_behind_damage {
            return None;
        }
    }
    batches.extend(
        log.tail
            .iter()
            .flat_map(|(bytes, _)| batches_of(bytes.clone())),
    );
    Some(batches)
}
