//! Damage to disks, and the fault atlas.
//!
//! Owns: the rule that says when a disk may be damaged.
//! Never: damages a second disk before the cluster has recovered from the first.
//! Invariants: every committed record keeps an intact copy in the ISR or the ELR, and the quorum keeps its majority.
//! Source: docs/design/testing.md#faults.

use model::limits::BLOCK_BYTES;
use storage::{IoId, IoOutcome};

use super::{Exit, Fleet};
use crate::disk::Defect;
use crate::swarm::net::Address;
use crate::swarm::notes::Rare;
use crate::swarm::plan::{Fault, index, pick};

impl Fleet {
    pub(super) fn damaged_nodes(&self) -> impl Iterator<Item = usize> {
        (0..self.machines.len()).filter(|node| {
            let mut partitions = self.truth.partitions.values();
            partitions.any(|partition| {
                !partition.is_volatile() && partition.replicas[*node].excuse.is_some()
            }) || self.machines[*node].was_damaged
        })
    }

    fn may_damage(&self, node: usize) -> bool {
        self.machines[node].process.is_some()
            && self.is_complete()
            && self.damaged_nodes().all(|damaged| damaged == node)
            && self.truth.partitions.values().all(|partition| {
                // An unclean election may be under way. It leaves one copy.
                let is_electing = partition.is_loss_accepted && partition.record.leader.is_none();
                partition.record.min_isr >= 2
                    && !is_electing
                    && (partition.is_volatile() || partition.members().any(|member| member != node))
            })
    }

    /// Strikes the node that is damaged already, if there is one.
    pub(super) fn damage(&mut self, fault: Fault, node: usize, down_ms: u64) {
        let node = self.damaged_nodes().next().unwrap_or(node);
        if !self.may_damage(node) {
            return self
                .notes
                .trace(format_args!("the fault atlas spares n{}", node + 1));
        }
        let machine = &mut self.machines[node];
        machine.was_damaged = true;
        machine.has_rot |= !matches!(fault, Fault::Wipe | Fault::Rollback | Fault::RotRaft);
        match fault {
            Fault::Rot => self.rot(node, down_ms),
            Fault::RotRaft => self.rot_raft(node, down_ms),
            Fault::LoseWrite => machine.defect = Some(Defect::LostWrite),
            Fault::MisdirectWrite => machine.defect = Some(Defect::MisdirectedWrite),
            Fault::MisdirectRead => machine.defect = Some(Defect::MisdirectedRead),
            _ => self.forget(fault, node, down_ms),
        }
    }

    /// Lets a defective disk complete an operation wrongly. It spares some writes, so that rare kinds of files are hit too.
    pub(super) fn try_botch(&mut self, at: Address, id: IoId) -> Option<IoOutcome> {
        let (machine, prng) = (&mut self.machines[at.node], &mut self.net.prng);
        let defect = machine
            .defect
            .filter(|defect| *defect == Defect::MisdirectedRead || prng.chance(1, 2))?;
        let (outcome, line) = machine.disk.try_botch((at.shard(), id), defect, prng)?;
        machine.defect.take_if(|_| prng.chance(1, 2));
        self.notes.trace(format_args!("{at} {line}"));
        let rare = match defect {
            Defect::LostWrite => Rare::WriteLost,
            Defect::MisdirectedWrite => Rare::WriteMisdirected,
            Defect::MisdirectedRead => Rare::ReadMisdirected,
        };
        self.notes.reach(rare, at.node);
        Some(outcome)
    }

    /// Ends the process, and takes back some or all of what its disk holds.
    fn forget(&mut self, fault: Fault, node: usize, down_ms: u64) {
        let lie = Exit::Lie(1 + index(&mut self.net.prng, 12));
        self.end(
            node,
            if fault == Fault::Lie {
                lie
            } else {
                Exit::Killed
            },
            down_ms,
        );
        self.truth.excuse(node, |_| true);
        let machine = &mut self.machines[node];
        match (fault, machine.backup.take()) {
            (Fault::Rollback, Some(backup)) => *machine.disk.durable_mut() = backup,
            (Fault::Wipe, _) => self.wipe(node),
            _ => {}
        }
    }

    /// Only a start reads these files, so earlier damage would have no other effect.
    fn rot_raft(&mut self, node: usize, down_ms: u64) {
        self.end(node, Exit::Killed, down_ms);
        let (machine, prng) = (&mut self.machines[node], &mut self.net.prng);
        machine.has_raft_rot = true;
        let files = &mut machine.raft.files;
        let kind = pick(prng, &["log-", "log-", "snapshot-", "hard-state"]);
        let names: Vec<_> = files.keys().filter(|name| name.starts_with(kind)).collect();
        let any = index(prng, names.len());
        let chosen = names
            .get(any)
            .max(names.last().filter(|_| prng.chance(1, 2)));
        let Some(name) = chosen
            .or(files.keys().next().as_ref())
            .map(|name| (*name).clone())
        else {
            return;
        };
        let bytes = files.entry(name.clone()).or_default();
        let last = bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0);
        let anywhere = index(prng, last + 1);
        let unused = last + index(prng, bytes.len() - last);
        let position = pick(prng, &[anywhere, last, unused]);
        let block = position - position % BLOCK_BYTES;
        let how = match (prng.below(6), bytes.get_mut(position)) {
            (0..3, Some(byte)) => {
                *byte ^= 0x10;
                "flips"
            }
            (3, _) => {
                bytes
                    .iter_mut()
                    .skip(block)
                    .take(BLOCK_BYTES)
                    .for_each(|byte| *byte = 0);
                "is zeroed"
            }
            (4, _) => {
                bytes.truncate(block);
                "is cut"
            }
            _ => {
                files.remove(&name);
                "is lost"
            }
        };
        self.notes
            .trace(format_args!("n{} {name} {how} at {position}", node + 1));
    }

    fn rot(&mut self, node: usize, down_ms: u64) {
        let (machine, prng) = (&mut self.machines[node], &mut self.net.prng);
        let disk = machine.disk.durable_mut();
        let files = disk.files();
        for _ in 0..=prng.below(6) {
            let (path, _) = &files[index(prng, files.len())];
            let used = disk
                .contents(path)
                .and_then(|bytes| bytes.iter().rposition(|byte| *byte != 0));
            let used = used.unwrap_or(0) as u64;
            let anywhere = prng.below(used + 1);
            let position = pick(prng, &[anywhere, anywhere, used]);
            self.notes
                .trace(format_args!("n{} rots in {path} at {position}", node + 1));
            if prng.chance(1, 4) {
                disk.make_unreadable(path, position);
            } else {
                disk.flip(path, position);
            }
        }
        if prng.chance(1, 2) {
            self.end(node, Exit::Killed, down_ms);
        }
    }
}
