//! The liveness phase of a run: the faults end, and the cluster must recover within bounds.
//!
//! Owns: the bounds, the two degraded modes in which producers must go on, and the final reading.
//! Never: demands progress of a partition that lacks the replicas for it.
//! Invariants: a missed bound is a finding that names what was missing.
//! Source: docs/design/testing.md#checked-properties (L1 to L5, L8, S20, S21).

use std::collections::BTreeMap;

use broker::metadata::SIDE_PREFIX;
use storage::format::layout::parse_partition;

use super::net::{broker_of, node_of};
use super::notes::Rare;
use super::plan::{Fault, Whom, pick};
use super::run::Run;
use super::truth::{PARTITIONS, PRICES, Partition, TRADES};
use super::workload::{Pace, Role};

/// Two session timeouts.
const ELECTION_MS: u64 = 6_000;
/// The rest of a stalled write or an orderly stop, the detection of dead links, and a few split votes.
const QUORUM_MS: u64 = 15_000;
/// Several timeouts and retries of a client or a follower.
const PROGRESS_MS: u64 = 20_000;
/// A command may wait this long for a leader, and still be committed.
const PROPOSAL_MS: u64 = 5_100;
const FOREVER_MS: u64 = 1_000_000;

impl Run {
    pub(super) fn recover(&mut self) -> Result<(), String> {
        self.fleet.heal();
        if self.plan.has(&[Fault::Decommission]) {
            self.pass(PROPOSAL_MS)?;
        }
        self.await_strength()?;
        self.await_clients("L5 an operator's request does not end", |role| {
            matches!(role, Role::Operator(_))
        })?;
        self.await_strength()?;
        self.await_writers("L2 a producer makes no progress", |_| true)?;
        self.await_workers("L9 a queue is not served", |_| true)?;
        match self.fleet.net.prng.below(16) {
            0 | 1 => self.lose_minority()?,
            2 => self.lose_quorum()?,
            3..=7 => self.decay()?,
            _ => {}
        }
        self.await_repairs()?;
        self.pace = Pace::Drain;
        self.await_clients("L2 a client does not finish", |_| true)?;
        let has_team = self
            .clients
            .iter()
            .any(|client| matches!(client.role, Role::Team(_)));
        self.expect("L2 a group does not settle", PROGRESS_MS, |run| {
            (has_team && run.assigned() != [0, 1]).then(|| format!("{:?}", run.assigned()))
        })?;
        self.expect(
            "L2 a classic group does not settle",
            PROGRESS_MS,
            Self::unsettled_group,
        )?;
        self.await_partitions("L7 a transaction hangs", PROGRESS_MS, |partition| {
            partition.history.first_undecided().is_none()
        })?;
        self.await_delays()?;
        self.verify()?;
        self.await_queues()?;
        self.await_strength()?;
        self.await_partitions("L3 replicas do not converge", PROGRESS_MS, |partition| {
            partition.members().all(|node| {
                partition.replicas[node]
                    .seen
                    .is_some_and(|seen| [seen.end, seen.watermark] == [partition.committed(); 2])
            })
        })?;
        self.expect(
            "L5 the segments of a deleted or moved replica stay",
            PROGRESS_MS,
            Self::deleted_segment,
        )
    }

    /// Waits for the quorum, for every node, for leaders, and for full in-sync sets.
    pub(super) fn await_strength(&mut self) -> Result<(), String> {
        self.await_controller(None)?;
        self.expect(
            "L3 a move or a decommission does not end",
            PROGRESS_MS,
            |run| run.fleet.finish_moves(),
        )?;
        let nodes = self.fleet.machines.len();
        self.expect("L5 a node does not serve", PROGRESS_MS, |run| {
            let is_up = |node: &usize| {
                run.fleet.is_serving(*node) && run.fleet.truth.image.is_active(broker_of(*node))
            };
            (0..nodes)
                .find(|node| !is_up(node))
                .map(|node| format!("n{}", node + 1))
        })?;
        self.await_partitions("L1 a partition has no leader", ELECTION_MS, |partition| {
            partition.record.leader.is_some()
        })?;
        self.expect("L4 the quorum lacks voters", PROGRESS_MS, |run| {
            (!run.fleet.is_complete()).then(String::new)
        })?;
        self.await_partitions("L3 an ISR stays short", PROGRESS_MS, |partition| {
            let wanted = if partition.topic.starts_with(SIDE_PREFIX) {
                1
            } else if partition.topic.starts_with("__") {
                3
            } else {
                2 - usize::from(partition.was_moved)
            };
            partition.record.isr.len() >= partition.record.replicas.len().max(wanted)
        })?;
        self.expect("L9 a side partition does not follow", PROGRESS_MS, |run| {
            let image = &run.fleet.truth.image;
            image.partitions().find_map(|(tp, side)| {
                let beside = image.partition(image.beside(tp)?)?;
                let is_apart = (&side.replicas, side.leader) != (&beside.replicas, beside.leader);
                is_apart.then(|| format!("{side:?} beside {beside:?}"))
            })
        })
    }

    fn await_controller(&mut self, absent: Option<usize>) -> Result<(), String> {
        self.expect("L4 a majority elects no controller", QUORUM_MS, |run| {
            let leader = run.fleet.truth.quorum.leader();
            let process = run.fleet.machines[leader].process.as_ref();
            let leads = process.is_some_and(|process| process.node.raft().is_ready_leader());
            (!leads || Some(leader) == absent).then(|| format!("the last was n{}", leader + 1))
        })
    }

    fn lose_minority(&mut self) -> Result<(), String> {
        let prng = &mut self.fleet.net.prng;
        let fault = pick(
            prng,
            &[
                Fault::Kill,
                Fault::PowerCut,
                Fault::Pause,
                Fault::Isolate,
                Fault::CutInbound,
                Fault::CutOutbound,
                Fault::WedgeControl,
            ],
        );
        let whom = pick(prng, &[Whom::Leader, Whom::Controller]);
        self.await_strength()?;
        let victim = self.victims(whom)[0];
        self.fleet.strike(fault, victim, FOREVER_MS);
        self.await_controller(Some(victim))?;
        self.await_partitions(
            "L1 a lost leader is not replaced",
            ELECTION_MS,
            |partition| {
                partition
                    .record
                    .leader
                    .is_some_and(|leader| node_of(leader) != victim)
                    || partition.members().all(|node| node == victim)
            },
        )?;
        let has_enough = |partition: &Partition| {
            let replicas = partition.record.replicas.iter();
            let others = replicas.filter(|replica| node_of(**replica) != victim);
            others.count() >= usize::from(partition.record.min_isr)
        };
        self.await_writers(
            "L2 a producer makes no progress with a majority",
            has_enough,
        )?;
        self.await_workers("L9 a queue is not served with a majority", has_enough)?;
        self.fleet.notes.reach(Rare::ServedByMajority, victim);
        self.fleet.heal();
        self.await_strength()
    }

    fn lose_quorum(&mut self) -> Result<(), String> {
        // Suspicions from the safety phase run out first.
        self.pass(3_500)?;
        self.await_strength()?;
        self.pass(100)?;
        let index = self.fleet.truth.image.index();
        for node in self.victims(Whom::All) {
            self.fleet.strike(Fault::CutControl, node, FOREVER_MS);
        }
        self.pass(4_000)?;
        // A change that only some nodes have heard of may stop its partition.
        if self.fleet.truth.image.index() == index {
            self.await_writers("L2 a producer makes no progress without a quorum", |_| true)?;
            self.fleet.notes.reach(Rare::ServedWithoutQuorum, 0);
        }
        self.fleet.heal();
        self.await_strength()
    }

    fn verify(&mut self) -> Result<(), String> {
        self.pace = Pace::Verify;
        for client in &mut self.clients {
            match &mut client.role {
                Role::Committer(committer) => committer.doubt(),
                Role::Classic(member) => member.doubt(),
                _ => {}
            }
        }
        self.await_clients("L6 the results cannot be read", |_| true)?;
        let consumers = |topic| {
            self.clients
                .iter()
                .filter_map(move |client| match &client.role {
                    Role::Consumer(consumer) if consumer.topic == topic => Some(consumer),
                    _ => None,
                })
        };
        let trades: BTreeMap<_, _> = consumers(TRADES)
            .map(|consumer| {
                (
                    consumer.partition,
                    consumer
                        .reader
                        .records()
                        .iter()
                        .map(|(_, value)| value.clone())
                        .collect(),
                )
            })
            .collect();
        for client in &self.clients {
            if let Role::Transactor(transactor) = &client.role
                && transactor.topic() == TRADES
            {
                transactor
                    .judge(&trades)
                    .map_err(|what| format!("S20 a transaction is not atomic: {what}"))?;
                self.fleet
                    .notes
                    .reached
                    .extend((transactor.committed() > 0).then_some(Rare::Transaction));
            }
            if let (Role::Table(table), Some(prices)) = (&client.role, consumers(PRICES).next()) {
                table
                    .judge(&prices.reader)
                    .map_err(|what| format!("S27 a compacted topic is wrong: {what}"))?;
            }
        }
        Ok(())
    }

    /// The members of the classic group, unless they share one generation and all partitions.
    fn unsettled_group(&mut self) -> Option<String> {
        let members = self.clients.iter().filter_map(|client| match &client.role {
            Role::Classic(member) => Some(member.reading().unwrap_or((-1, &[]))),
            _ => None,
        });
        let members: Vec<_> = members.collect();
        let (first, _) = members.first()?;
        let read: usize = members.iter().map(|(_, reads)| reads.len()).sum();
        let is_settled =
            read == PARTITIONS && members.iter().all(|(generation, _)| generation == first);
        (!is_settled).then(|| format!("{members:?}"))
    }

    fn deleted_segment(&mut self) -> Option<String> {
        let image = &self.fleet.truth.image;
        // A crash may leave orphans, which a start removes only after a day.
        let machines = self
            .fleet
            .machines
            .iter_mut()
            .enumerate()
            .filter(|(_, machine)| machine.life == 1);
        machines
            .flat_map(|(node, machine)| {
                machine
                    .disk
                    .durable_mut()
                    .files()
                    .into_iter()
                    .map(move |(path, _)| (node, path))
            })
            .find(|(node, path)| {
                let ["p", topic, partition, _] = path.split('/').collect::<Vec<_>>()[..] else {
                    return false;
                };
                path.ends_with(".seg")
                    && parse_partition(topic, partition).is_some_and(|tp| {
                        image
                            .partition(tp)
                            .is_none_or(|record| !record.replicas.contains(&broker_of(*node)))
                    })
            })
            .map(|(node, path)| format!("n{} {path}", node + 1))
    }

    fn await_writers(
        &mut self,
        property: &str,
        is_available: impl Fn(&Partition) -> bool,
    ) -> Result<(), String> {
        let since = self.fleet.net.now();
        self.rouse();
        self.expect(property, PROGRESS_MS, |run| {
            run.clients.iter().find_map(|client| {
                let Role::Writer(writer) = &client.role else {
                    return None;
                };
                let partition = run
                    .fleet
                    .truth
                    .find(writer.topic, writer.settings.partition)?;
                (writer.acknowledged_at < since && is_available(partition))
                    .then(|| partition.name.clone())
            })
        })
    }

    fn await_clients(
        &mut self,
        property: &str,
        is_meant: impl Fn(&Role) -> bool,
    ) -> Result<(), String> {
        self.rouse();
        self.expect(property, PROGRESS_MS, |run| {
            let busy = run
                .clients
                .iter()
                .position(|client| is_meant(&client.role) && !client.role.is_done(run.pace));
            busy.map(|client| format!("client {client}"))
        })
    }

    fn await_partitions(
        &mut self,
        property: &str,
        bound_ms: u64,
        is_ready: impl Fn(&Partition) -> bool,
    ) -> Result<(), String> {
        self.expect(property, bound_ms, |run| {
            run.fleet
                .truth
                .partitions
                .values()
                .find(|partition| !is_ready(partition))
                .map(Partition::to_string)
        })
    }

    /// Waits until `missing` names nothing.
    pub(super) fn expect(
        &mut self,
        property: &str,
        bound_ms: u64,
        missing: impl Fn(&mut Self) -> Option<String>,
    ) -> Result<(), String> {
        let deadline = self.fleet.net.after_ms(bound_ms);
        while let Some(what) = missing(self) {
            if self.fleet.net.now() >= deadline {
                return Err(format!("{property}: {what}"));
            }
            self.pass(40)?;
        }
        Ok(())
    }
}
