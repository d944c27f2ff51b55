//! The safety phase of a run: the cluster forms, clients work, and the plan strikes.
//!
//! Owns: the choice of clients, the passing of time, and the aim of each step.
//! Never: goes on after a finding.
//! Invariants: every wait is bounded in virtual time, and a run is bounded in events.
//! Source: docs/design/testing.md#cluster-simulation.

use broker::metadata::OFFSETS_TOPIC;
use model::prng::Prng;
use model::time::Instant;

use super::classic::Classic;
use super::fleet::{Fleet, Happened};
use super::net::{broker_of, node_of};
use super::notes::Rare;
use super::operator::{Chore, Operator, partitions_of};
use super::plan::{Fault, Plan, Step, Whom, below_one_of, index, pick};
use super::truth::{DEAD, PRICES, SCRATCH, TICKS, TRADES, TRIMMED, VOLATILE};
use super::workload::{Client, Pace, Role};
use super::{delays, queues};
use crate::committer::Committer;
use crate::member::{Protocol, Team};
use crate::table::Table;
use crate::transactor::Transactor;

/// Far more events than any run needs. Only a livelock reaches this number.
const EVENTS_MAX: u64 = 3_000_000;
/// How long a step waits for its state before it strikes anyway.
const AIM_MS: u64 = 2_000;
/// Clients are slow between faults, to save time, and fast around them, so that records are in flight.
pub(super) const CALM: Pace = Pace::Every(700_000);
const BURST: Pace = Pace::Every(4_000);
const BURST_MS: u64 = 5;
const DAMAGE: &[Fault] = &[
    Fault::Wipe,
    Fault::Rot,
    Fault::Lie,
    Fault::Rollback,
    Fault::LoseWrite,
    Fault::MisdirectWrite,
    Fault::MisdirectRead,
    Fault::RotRaft,
];

pub(super) struct Run {
    pub(super) fleet: Fleet,
    /// The first one is the operator.
    pub(super) clients: Vec<Client>,
    pub(super) pace: Pace,
    pub(super) events: u64,
    pub(super) topics: Vec<&'static str>,
    pub(super) plan: Plan,
    pub(super) seed: u64,
    burst_until: Instant,
    /// The actor and the subject of the last awaited state.
    aim: (usize, usize),
}

impl Run {
    pub(super) fn new(seed: u64, plan: &Plan) -> Self {
        Self {
            fleet: Fleet::new(seed, plan.clone()),
            clients: Vec::new(),
            pace: CALM,
            events: 0,
            topics: vec![TICKS],
            plan: plan.clone(),
            seed,
            burst_until: Instant::ZERO,
            aim: (0, 0),
        }
    }

    /// Starts one broker and lets the others join.
    pub(super) fn form(&mut self) -> Result<(), String> {
        self.fleet.found();
        self.hire();
        // Topics from before the first invitation grow, so followers copy logs that a single broker wrote.
        let is_early = self.fleet.net.prng.chance(1, 3);
        if is_early {
            self.topics
                .clone()
                .into_iter()
                .filter(|topic| *topic != VOLATILE)
                .for_each(|topic| self.order(Chore::Create(topic, -1)));
            let alone_ms = below_one_of(&mut self.fleet.net.prng, &[500, 5_000]);
            self.pass(alone_ms)?;
        }
        for node in 1..self.fleet.machines.len() {
            let delay_ms = below_one_of(&mut self.fleet.net.prng, &[1, 200]);
            self.fleet.start_in(node, delay_ms);
        }
        let is_patient = !is_early || self.fleet.net.prng.chance(1, 2);
        if is_patient {
            self.await_strength()?;
        }
        for topic in self
            .topics
            .clone()
            .into_iter()
            .filter(|topic| !is_early || *topic == VOLATILE)
        {
            self.create(topic);
        }
        self.pass(if is_patient { 300 } else { 0 })
    }

    pub(super) fn create(&mut self, topic: &'static str) {
        let all = i16::try_from(self.fleet.machines.len()).unwrap_or(3);
        let factor = pick(&mut self.fleet.net.prng, &[2, 3, 3, 3, all]);
        // An unclean election needs a replica outside the ELR.
        self.order(Chore::Create(
            topic,
            if topic == SCRATCH { all } else { factor },
        ));
    }

    fn hire(&mut self) {
        let prng = &mut self.fleet.net.prng;
        let needs = [
            (TRADES, &[][..]),
            (PRICES, &[]),
            (VOLATILE, &[]),
            (TRIMMED, &[Fault::DeleteRecords]),
        ];
        // Compaction takes several seconds to drop a tombstone.
        let is_long = self.plan.0.iter().any(|step| step.lasts_ms > 7_000);
        let drawn = needs.into_iter().filter(|(topic, faults)| {
            prng.chance(1, 4) || self.plan.has(faults) || (is_long && *topic == PRICES)
        });
        self.topics.extend(drawn.map(|(topic, _)| topic));
        self.topics.extend(
            self.plan
                .has(&[Fault::Recreate, Fault::AddPartition, Fault::ElectUnclean])
                .then_some(SCRATCH),
        );
        let clerks = delays::hire(self.seed, &mut self.topics);
        let workers = queues::hire(self.seed, &self.plan, &mut self.topics);
        let mut operator = Operator::default();
        // A broker that knows a topic then knows where its queue starts.
        operator
            .chores
            .extend(workers.first().map(|_| Chore::ConfigureGroup));
        let mut roles = vec![Role::Operator(operator)];
        for topic in self.topics.iter().copied() {
            for partition in 0..partitions_of(topic) {
                roles.push(match topic {
                    TRADES => Role::Transactor(Transactor::new(
                        partition.cast_unsigned(),
                        TRADES,
                        partitions_of(TRADES),
                    )),
                    PRICES => Role::Table(Table::queue(PRICES)),
                    _ => Role::writer(topic, partition, -1),
                });
                roles.extend((topic != SCRATCH).then(|| Role::consumer(topic, partition)));
            }
        }
        let extras = [
            Role::writer(TICKS, 0, -1),
            Role::writer(TICKS, 0, 1),
            Role::Gauge(Operator::default()),
            Role::Committer(Committer::new(0, TICKS, 2)),
        ];
        roles.extend(extras.into_iter().filter(|_| prng.chance(2, 5)));
        // Sessions and empty groups rightly expire in an hour.
        if !self.plan.has(&[Fault::Hibernate]) {
            roles.extend(members(prng, &self.plan));
        }
        self.topics.extend(workers.first().map(|_| DEAD));
        roles.extend(workers.into_iter().chain(clerks));
        self.clients = roles
            .into_iter()
            .enumerate()
            .map(|(number, role)| Client::new(number, role))
            .collect();
        self.fleet.queued = self.workers().map(|worker| worker.topic).collect();
        self.rouse();
    }

    pub(super) fn strike_all(&mut self) -> Result<(), String> {
        let mut calm_at = self.fleet.net.now();
        for (number, step) in (0..).zip(self.plan.0.clone()) {
            self.change_priorities(number);
            if let Some(rare) = step.on {
                self.await_moment(rare)?;
            }
            self.pass(step.after_ms.saturating_sub(BURST_MS))?;
            self.burst(BURST_MS + 1);
            self.pass(step.after_ms.min(BURST_MS))?;
            self.strike(step);
            calm_at = calm_at.max(self.fleet.net.after_ms(step.lasts_ms));
        }
        let patience_ms = pick(
            &mut self.fleet.net.prng,
            &[100, 1_000, 4_000, 4_000, 14_000],
        );
        self.advance(calm_at.min(self.fleet.net.after_ms(patience_ms)), None)
    }

    fn strike(&mut self, step: Step) {
        let prng = &mut self.fleet.net.prng;
        match step.fault {
            Fault::MinIsr => {
                // With a minimum of one, a damaged disk may hold the only copy.
                let count = (1 + prng.below(3)).max(1 + u64::from(self.plan.has(DAMAGE)));
                let any = pick(prng, &self.topics);
                let topic = pick(prng, &[TICKS, any]);
                self.order(Chore::MinIsr(topic, count));
            }
            Fault::DeleteRecords => {
                let committed = self
                    .fleet
                    .truth
                    .find(TRIMMED, 0)
                    .map_or(0, |partition| partition.committed());
                let offset = committed.saturating_sub(below_one_of(prng, &[1, 10]));
                self.order(Chore::Trim(offset.cast_signed()));
            }
            Fault::AddPartition => {
                let missing = (1..).find(|index| self.fleet.truth.find(SCRATCH, *index).is_none());
                self.order(Chore::GrowScratch(missing.unwrap_or(1) + 1));
            }
            Fault::Move => self.move_partition(step.whom),
            Fault::CancelMoves => self.cancel_moves(),
            Fault::Recreate => {
                self.order(Chore::DeleteScratch);
                self.create(SCRATCH);
            }
            fault => self
                .victims(step.whom)
                .into_iter()
                .for_each(|node| self.fleet.strike(fault, node, step.lasts_ms)),
        }
    }

    fn move_partition(&mut self, whom: Whom) {
        let mut target = self.victims(whom);
        let (nodes, prng) = (self.fleet.machines.len(), &mut self.fleet.net.prng);
        let any = pick(prng, &self.topics);
        let topic = pick(prng, &[TICKS, TICKS, any, any, OFFSETS_TOPIC]);
        // A sole replica may lose records if its disk is damaged or its topic is in memory.
        let least = 1 + usize::from(topic != TICKS || self.plan.has(DAMAGE));
        let factor = pick(prng, &[least, 2, 3, 3, nodes]);
        target.truncate(1);
        while target.len() < factor {
            let node = index(prng, nodes);
            target.extend((!target.contains(&node)).then_some(node));
        }
        let digits = target
            .into_iter()
            .map(|node| broker_of(node).get().cast_signed());
        let partition = pick(prng, &[0, 0, partitions_of(topic) - 1]);
        self.order(Chore::Move(
            topic,
            partition,
            digits.fold(0, |all, id| 10 * all + id),
        ));
    }

    fn cancel_moves(&mut self) {
        for one in self.fleet.truth.image.moves() {
            let mut topics = self.topics.iter().chain(&[OFFSETS_TOPIC]);
            if let Some(topic) = topics.find(|topic| **topic == one.topic).copied() {
                self.order(Chore::Move(topic, one.partition.get().cast_signed(), 0));
            }
        }
    }

    pub(super) fn victims(&mut self, whom: Whom) -> Vec<usize> {
        let (nodes, prng) = (self.fleet.machines.len(), &mut self.fleet.net.prng);
        let any = index(prng, nodes);
        let record = self
            .fleet
            .truth
            .find(TICKS, 0)
            .map(|partition| &partition.record);
        let leader = record.and_then(|record| record.leader).map_or(any, node_of);
        let replicas = record.into_iter().flat_map(|record| &record.replicas);
        let followers: Vec<_> = replicas
            .copied()
            .map(node_of)
            .filter(|node| *node != leader)
            .collect();
        match whom {
            Whom::Any => vec![any],
            Whom::Leader => vec![leader],
            Whom::Follower => vec![
                followers
                    .get(index(prng, followers.len()))
                    .copied()
                    .unwrap_or(any),
            ],
            Whom::Followers => followers,
            Whom::Controller => vec![self.fleet.truth.quorum.leader()],
            Whom::Actor => vec![self.aim.0],
            Whom::Subject => vec![self.aim.1],
            Whom::Two => vec![any, (any + 1 + index(prng, nodes - 1)) % nodes],
            Whom::All => (0..nodes).collect(),
        }
    }

    pub(super) fn order(&mut self, chore: Chore) {
        self.fleet.notes.trace(format_args!("OPERATOR {chore:?}"));
        if let Role::Operator(operator) = &mut self.clients[0].role {
            operator.chores.push_back(chore);
        }
        self.clients[0].rouse(&mut self.fleet);
    }

    pub(super) fn rouse(&mut self) {
        self.clients
            .iter_mut()
            .for_each(|client| client.rouse(&mut self.fleet));
    }

    fn burst(&mut self, ms: u64) {
        self.burst_until = self.fleet.net.after_ms(ms);
        self.rouse();
    }

    pub(super) fn pass(&mut self, ms: u64) -> Result<(), String> {
        self.advance(self.fleet.net.after_ms(ms), None)
    }

    fn await_moment(&mut self, rare: Rare) -> Result<(), String> {
        self.advance(self.fleet.net.after_ms(AIM_MS), Some(rare))
    }

    /// Runs until an instant, or until a state is reached.
    fn advance(&mut self, until: Instant, awaited: Option<Rare>) -> Result<(), String> {
        loop {
            if let Some(finding) = self.fleet.notes.finding.take() {
                return Err(finding);
            }
            let moments = std::mem::take(&mut self.fleet.notes.moments);
            if let Some((_, actor, subject)) =
                moments.iter().find(|moment| Some(moment.0) == awaited)
            {
                self.aim = (*actor, *subject);
                return Ok(());
            }
            let is_delicate = moments
                .iter()
                .any(|moment| matches!(moment.0, Rare::ElectedBehind | Rare::Expansion));
            if is_delicate && self.fleet.net.prng.chance(1, 3) {
                self.rouse();
            }
            self.events += 1;
            if self.events > EVENTS_MAX {
                return Err("L the cluster is in a livelock: it has used up its events".to_owned());
            }
            match self.fleet.step(until) {
                Happened::Nothing => return Ok(()),
                Happened::InCluster => {}
                Happened::AtClient(client, packet) => {
                    let is_burst = self.pace == CALM && self.fleet.net.now() < self.burst_until;
                    self.clients[client].run(
                        &mut self.fleet,
                        if is_burst { BURST } else { self.pace },
                        packet,
                    );
                    if matches!(self.clients[client].role, Role::Team(_))
                        && !self.assigned().is_sorted_by(|a, b| a < b)
                    {
                        return Err(format!(
                            "S21 a partition has two readers: {:?}",
                            self.assigned()
                        ));
                    }
                }
            }
        }
    }

    /// The partitions that the members of the group read, sorted.
    pub(super) fn assigned(&self) -> Vec<i32> {
        let teams = self.clients.iter().filter_map(|client| {
            if let Role::Team(team) = &client.role {
                Some(team)
            } else {
                None
            }
        });
        let mut all: Vec<_> = teams.flat_map(Team::read).collect();
        all.sort_unstable();
        all
    }
}

/// The members of the groups of a run.
fn members(prng: &mut Prng, plan: &Plan) -> Vec<Role> {
    let mut roles = Vec::new();
    if prng.chance(1, 4) {
        let protocol = pick(
            prng,
            &[Protocol::Consumer, Protocol::Consumer, Protocol::Streams],
        );
        roles.extend(Team::new(protocol, 2, (TICKS, 2)).split().map(Role::Team));
    }
    if prng.chance(1, 5) || plan.awaits(Rare::Rebalance) {
        roles.extend(
            (0..pick(prng, &[2, 3]))
                .map(Classic::new)
                .map(Role::Classic),
        );
    }
    roles
}
