//! Damage at rest on every node at once, which the cluster must heal.
//!
//! Owns: the choice of the damage, and the wait for scrubs and repairs.
//! Never: damages the same offset on two nodes.
//! Invariants: afterwards no replica is holed, unless all of its partition's replicas are. The autopsy reads the result.
//! Source: docs/design/testing.md#checked-properties (L8).

use std::collections::BTreeMap;
use std::ops::Range;

use model::ids::TopicPartition;
use storage::disk::{Disk, MemoryDisk};
use storage::format::layout::partition_dir;
use storage::format::segment::{FIRST_GROUP_POSITION, GroupHeader};

use super::notes::Rare;
use super::plan::{Fault, index};
use super::run::Run;

/// Several scrubs, and a retry for each of many holes.
const HEALING_MS: u64 = 60_000;

/// A group in a file.
struct Place {
    path: String,
    bytes: Range<u64>,
    offsets: Range<u64>,
}

impl Run {
    /// Lets every replica rot in another range, and perhaps ends a node in the middle of the repairs.
    pub(super) fn decay(&mut self) -> Result<(), String> {
        let nodes = 0..self.fleet.machines.len();
        // Earlier rot may sit in the same ranges.
        if self.fleet.machines.iter().any(|machine| machine.has_rot) {
            return Ok(());
        }
        let mut taken = BTreeMap::new();
        for node in nodes.clone() {
            self.rot_replicas(node, &mut taken);
        }
        if taken.values().any(|ranges| ranges.len() > 2) {
            self.fleet.notes.reach(Rare::Helical, 0);
        }
        if self.fleet.net.prng.chance(1, 2) {
            let prng = &mut self.fleet.net.prng;
            let (delay, victim) = (prng.below(3_000), index(prng, nodes.end));
            self.pass(delay)?;
            self.fleet.strike(Fault::PowerCut, victim, 100);
            self.pass(200)?;
            self.await_strength()?;
        }
        let before = self.fleet.scrubs();
        self.expect("L8 a scrub does not end", HEALING_MS, |run| {
            // The pass that was running may have been beyond the damage.
            let mut cores = run.fleet.scrubs().into_iter().zip(&before);
            let slow = cores.position(|(now, before)| now < before + 2);
            slow.map(|core| format!("core {core} of the fleet"))
        })
    }

    /// Waits until every hole is filled that another replica can fill.
    pub(super) fn await_repairs(&mut self) -> Result<(), String> {
        self.expect("L8 a hole is not repaired", HEALING_MS, |run| {
            let mut partitions = run.fleet.truth.partitions.iter();
            let stuck = partitions.find(|(tp, partition)| {
                let is_holed = |node: &usize| run.fleet.is_holed(*node, **tp);
                let holed = partition.members().filter(is_holed).count();
                let is_lost = holed == partition.members().count()
                    && run.fleet.machines.iter().any(|machine| machine.has_rot);
                !is_lost && (holed > 0 || !partition.record.holed.is_empty())
            });
            stuck.map(|(_, partition)| partition.to_string())
        })
    }

    fn rot_replicas(&mut self, node: usize, taken: &mut BTreeMap<TopicPartition, Vec<Range<u64>>>) {
        let fleet = &mut self.fleet;
        let (disk, prng) = (fleet.machines[node].disk.durable_mut(), &mut fleet.net.prng);
        for (tp, partition) in &fleet.truth.partitions {
            // A node that loses power takes the newest records of a `memory` topic with it.
            if partition.is_volatile() || partition.members().count() < 2 {
                continue;
            }
            let mut places = old_groups(disk, *tp);
            if places.is_empty() {
                continue;
            }
            let Place {
                path,
                bytes,
                offsets,
            } = places.swap_remove(index(prng, places.len()));
            places.retain(|place| place.path == path);
            let how = prng.below(4);
            // A failed read or a lost file takes the neighbouring groups too.
            let lost = places
                .iter()
                .filter(|_| how < 2)
                .fold(offsets, |all, place| {
                    all.start.min(place.offsets.start)..all.end.max(place.offsets.end)
                });
            let ranges = taken.entry(*tp).or_default();
            if ranges
                .iter()
                .any(|other| other.start < lost.end && lost.start < other.end)
            {
                continue;
            }
            fleet.notes.trace(format_args!(
                "n{} loses {lost:?} of {} in {path} ({how})",
                node + 1,
                partition.name
            ));
            ranges.push(lost);
            let position = bytes.start + prng.below(bytes.end - bytes.start);
            match how {
                0 => assert!(disk.truncate(&path, FIRST_GROUP_POSITION), "it had a group"),
                1 => disk.make_unreadable(&path, position),
                _ => {
                    disk.flip(&path, position);
                }
            }
        }
    }
}

/// The groups of a partition, except those of its newest file with records. Damage there would make the replica lossy.
fn old_groups(disk: &MemoryDisk, tp: TopicPartition) -> Vec<Place> {
    let (dir, mut places) = (partition_dir(tp), Vec::new());
    for entry in disk.list(&dir).unwrap_or_default() {
        let path = format!("{dir}/{}", entry.name);
        let (contents, mut position) = (
            disk.contents(&path).unwrap_or_default(),
            FIRST_GROUP_POSITION,
        );
        while let Some(rest) = usize::try_from(position)
            .ok()
            .and_then(|at| contents.get(at..))
            && let Ok((header, len)) = GroupHeader::peek(rest)
        {
            places.push(Place {
                path: path.clone(),
                bytes: position..position + len as u64,
                offsets: header.first.get()..header.last.next().get(),
            });
            position += len as u64;
        }
    }
    let newest = places.last().map(|place| place.path.clone());
    places.retain(|place| Some(&place.path) != newest.as_ref());
    places
}
