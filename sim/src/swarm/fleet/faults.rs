//! The effect of each fault on a machine.
//!
//! Owns: the start and the end of faults.
//! Never: damages a disk without the fault atlas.
//! Invariants: after healing, only damage remains.
//! Source: docs/design/testing.md#faults.

use std::time::Duration;

use broker::metadata::{Election, ElectionKind, MetadataCommand, ReplicaCommand};
use cluster::Input;
use model::time::Instant;

use super::{Exit, Fleet, registered_disk};
use crate::swarm::net::{CLIENTS, CONTROL, Mail, Plane, broker_of};
use crate::swarm::plan::{Fault, index, pick};
use crate::swarm::truth::SCRATCH;

/// Healing cannot shorten a stall, so stalls stay well within the bounds of liveness.
const STALL_MS_MAX: u64 = 5_000;
const HOUR_MS: i64 = 3_600_000;
const DECADE_MS: i64 = 10 * 365 * 24 * HOUR_MS;

impl Fleet {
    pub(in crate::swarm) fn strike(&mut self, fault: Fault, node: usize, lasts_ms: u64) {
        let (at, until) = (self.address(node), self.net.after_ms(lasts_ms));
        self.notes
            .trace(format_args!("FAULT {fault:?} {at} for {lasts_ms} ms"));
        let stall_end = self.net.after_ms(lasts_ms.min(STALL_MS_MAX));
        match fault {
            Fault::Kill => self.end(node, Exit::Killed, lasts_ms),
            Fault::PowerCut => self.end(node, Exit::PowerCut, lasts_ms),
            Fault::Stop | Fault::WriteError => {
                let Some(process) = self
                    .process(at)
                    .filter(|process| process.doom.is_none() && !process.cores.is_empty())
                else {
                    return;
                };
                process.doom = Some((fault, lasts_ms));
                if fault == Fault::Stop {
                    self.deliver(at, Mail::Node(Input::Stop));
                }
            }
            Fault::Pause
            | Fault::Hibernate
            | Fault::Freeze
            | Fault::WedgeCore
            | Fault::WedgeControl => self.stall(fault, node, until),
            Fault::SlowDisk => self.machines[node].slow_until = until,
            Fault::StallDisk => self.machines[node].stalled_until = stall_end,
            Fault::StallLogs => self.machines[node].logs_stalled_until = stall_end,
            Fault::FillDisk => {
                let room = pick(
                    &mut self.net.prng,
                    &[0, 0, 0, 100 << 10, 300 << 10, 16 << 20],
                );
                self.machines[node].disk.fill(Some(room));
                self.machines[node].full_until = until;
            }
            Fault::Wipe
            | Fault::Rot
            | Fault::Lie
            | Fault::Rollback
            | Fault::LoseWrite
            | Fault::MisdirectWrite
            | Fault::MisdirectRead
            | Fault::RotRaft => self.damage(fault, node, lasts_ms),
            Fault::Reset => self.reset_some(node),
            Fault::Isolate
            | Fault::CutInbound
            | Fault::CutOutbound
            | Fault::CutPair
            | Fault::CutControl
            | Fault::MuteControl
            | Fault::CutData => self.cut(fault, node, until),
            Fault::Clog => self.clog(node, lasts_ms),
            Fault::ClockJump => self.jump_clock(node),
            Fault::Elect => self.elect(node, ElectionKind::Preferred),
            Fault::ElectUnclean => self.elect(node, ElectionKind::Unclean),
            Fault::Decommission => self.decommission(node),
            Fault::Upgrade | Fault::Downgrade | Fault::RaiseLevel => {
                self.upgrade(fault, node, lasts_ms)
            }
            // The operator's Kafka client sends these.
            Fault::AddPartition
            | Fault::Move
            | Fault::CancelMoves
            | Fault::MinIsr
            | Fault::DeleteRecords
            | Fault::Recreate => {}
        }
    }

    /// Ends every fault and starts every node.
    pub(in crate::swarm) fn heal(&mut self) {
        self.notes.trace(format_args!("HEAL"));
        self.net.unblock();
        for node in 0..self.machines.len() {
            let (at, machine) = (self.address(node), &mut self.machines[node]);
            (
                machine.dark_until,
                machine.slow_until,
                machine.stalled_until,
                machine.logs_stalled_until,
                machine.full_until,
            ) = Default::default();
            let Some(process) = &mut machine.process else {
                self.start_in(node, 0);
                continue;
            };
            process.clock.thaw(self.net.now());
            // A node in hibernation sleeps until its writes have ended.
            let wakes_at = if process.clock.leap.is_zero() {
                Instant::ZERO
            } else {
                machine.busy_until.after(Duration::from_millis(1))
            };
            process
                .threads
                .iter_mut()
                .for_each(|thread| thread.stalled_until = wakes_at.min(thread.stalled_until));
            process.doom = process.doom.map(|(fault, _)| (fault, 0));
            if process.doom == Some((Fault::WriteError, 0)) {
                self.end(node, Exit::Killed, 0);
                continue;
            }
            for thread in (0..process.cores.len()).chain([CONTROL]) {
                self.wake(at.on(thread), self.net.now());
            }
        }
    }

    /// Whether every node is a member with its present disk, and the quorum has all of its voters.
    pub(in crate::swarm) fn is_complete(&self) -> bool {
        let image = &self.truth.image;
        let nodes = self.machines.len();
        let ids: Vec<_> = (0..nodes)
            .filter_map(|node| image.membership().member(broker_of(node)))
            .map(|member| member.raft_id)
            .collect();
        self.machines.iter().enumerate().all(|(node, machine)| {
            let voters = &machine.voters;
            registered_disk(image, node) == Some(machine.disk_id)
                && image.leaving().next().is_none()
                && voters.len() == (nodes - 1) | 1
                && voters.iter().all(|voter| ids.contains(voter))
        })
    }

    fn reset_some(&mut self, node: usize) {
        let share = pick(&mut self.net.prng, &[1, 2, 4]);
        for socket in self.net.sockets(|end| end.owner.node == node) {
            if self.net.prng.chance(1, share) {
                self.net.reset(socket);
            }
        }
    }

    fn stall(&mut self, fault: Fault, node: usize, until: Instant) {
        let machine = &mut self.machines[node];
        let Some(process) = &mut machine.process else {
            return;
        };
        let core = index(&mut self.net.prng, machine.cores.into());
        let threads = match fault {
            Fault::WedgeCore => core..=core,
            Fault::WedgeControl => CONTROL..=CONTROL,
            _ => 0..=CONTROL,
        };
        let mut until = until;
        if fault == Fault::Hibernate {
            // The others do nothing new after they have fenced the node, so only its own clocks need the whole hour. The
            // pause outlasts its writes, as an hour would.
            until = until.max(machine.busy_until.after(Duration::from_millis(1)));
            process.clock.leap += Duration::from_secs(3_600);
            machine.wall_offset_ms += HOUR_MS;
            self.skew_ms = *self.skew_ms.start()..=self.skew_ms.end() + HOUR_MS;
            self.has_clock_jumped = true;
        }
        if fault == Fault::Freeze {
            process.clock.freeze(self.net.now(), until);
        }
        for thread in &mut process.threads[threads] {
            thread.stalled_until = until.max(thread.stalled_until);
        }
    }

    fn cut(&mut self, fault: Fault, node: usize, until: Instant) {
        let nodes = self.machines.len();
        let partner = (node + 1 + index(&mut self.net.prng, nodes - 1)) % nodes;
        let planes: &[Plane] = match fault {
            Fault::CutControl | Fault::MuteControl => &[Plane::Control],
            Fault::CutData => &[Plane::Data],
            _ => &[Plane::Control, Plane::Data],
        };
        for other in (0..nodes).filter(|other| fault != Fault::CutPair || *other == partner) {
            for plane in planes {
                if fault != Fault::CutInbound {
                    self.net.block(*plane, [node, other], until);
                }
                if !matches!(fault, Fault::CutOutbound | Fault::MuteControl) {
                    self.net.block(*plane, [other, node], until);
                }
            }
        }
    }

    fn clog(&mut self, node: usize, lasts_ms: u64) {
        for _ in 0..4 {
            let prng = &mut self.net.prng;
            let plane = pick(prng, &[Plane::Control, Plane::Data, Plane::Client]);
            let other = if plane == Plane::Client {
                CLIENTS
            } else {
                index(prng, self.machines.len())
            };
            let path = pick(prng, &[[node, other], [other, node]]);
            let until = self.net.within_us(lasts_ms * 1_000);
            self.net.block(plane, path, until);
        }
    }

    fn jump_clock(&mut self, node: usize) {
        // A broker believes a jump that has lasted an hour, and then rightly expires offsets and producers.
        let far = if self.plan.has(&[Fault::Hibernate]) {
            HOUR_MS
        } else {
            DECADE_MS
        };
        let offset_ms = pick(&mut self.net.prng, &[-far, -90_000, 0, 90_000, far]);
        self.machines[node].wall_offset_ms = offset_ms;
        self.skew_ms = offset_ms.min(*self.skew_ms.start())..=offset_ms.max(*self.skew_ms.end());
        self.has_clock_jumped = true;
    }

    fn elect(&mut self, node: usize, kind: ElectionKind) {
        let leader = broker_of(node);
        let epoch = self
            .truth
            .image
            .broker(leader)
            .map(|state| state.registered_at);
        let Some((at, epoch)) = self.any_serving().zip(epoch) else {
            return;
        };
        let mut elections = Vec::new();
        for (tp, partition) in &mut self.truth.partitions {
            let is_unclean = kind == ElectionKind::Unclean;
            if !is_unclean || (partition.topic == SCRATCH && partition.record.leader.is_none()) {
                partition.is_loss_accepted |= is_unclean;
                elections.push(Election {
                    tp: *tp,
                    partition_epoch: partition.record.partition_epoch,
                    leader,
                    epoch,
                    kind,
                });
            }
        }
        let command = MetadataCommand::Replica(ReplicaCommand::Elect(elections));
        let id = self.net.prng.next_u64();
        self.deliver(at, Mail::Node(Input::Request { id, command }));
    }
}
