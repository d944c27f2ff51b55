//! The planners that choose brokers: balance and drain.
//!
//! Owns: a copy of all replica lists, and the steps that even it out.
//! Never: looks at sizes or traffic; changes the number of a partition's replicas.
//! Invariants: each topic is spread by itself before the cluster is; no step crowds a rack that has an alternative.
//! Source: docs/moving.md#balance, ADR-0044.

use std::collections::BTreeMap;

use api::plans::PlanError;
use model::ids::{BrokerId, TopicPartition};

use super::super::Image;
use super::super::placement::{Site, least_crowded};
use super::Wanted;

/// Passes over all partitions in one stage. A pass changes one replica of each, so a few are enough.
const PASSES_MAX: usize = 64;

/// Where the replicas are, or are moving to.
pub(super) struct Layout<'a> {
    image: &'a Image,
    /// The brokers that may get replicas.
    takers: Vec<Site<'a>>,
    topics: Vec<Vec<Row>>,
}

struct Row {
    tp: TopicPartition,
    replicas: Vec<BrokerId>,
    /// A balance may move it.
    is_free: bool,
}

/// What is counted.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Load {
    Replicas,
    Leaders,
}

/// Where differences are evened out.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Topics,
    Cluster,
}

/// The load of each broker, in one topic and in the cluster.
#[derive(Default)]
struct Tally {
    topic: BTreeMap<BrokerId, i64>,
    cluster: BTreeMap<BrokerId, i64>,
}

/// A broker takes a position in a list of replicas. It lowers the difference of loads by `gain`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Shift {
    gain: (i64, i64),
    position: usize,
    to: BrokerId,
}

impl<'a> Layout<'a> {
    pub(super) fn of(image: &'a Image, without: Option<BrokerId>) -> Self {
        let takers = image
            .serving()
            .filter(|id| image.is_active(*id) && Some(*id) != without);
        let topics = image.topics().filter(|topic| !topic.is_audit_log());
        let topics = topics.map(|topic| {
            let rows = topic.records().map(|(tp, state)| Row {
                tp,
                replicas: state.target().collect(),
                is_free: state.moving.is_none()
                    && state.leader.is_some()
                    && topic.mirror().is_none(),
            });
            rows.collect()
        });
        Self {
            image,
            takers: takers.map(|id| (id, image.rack(id))).collect(),
            topics: topics.collect(),
        }
    }

    pub(super) fn balance(mut self) -> Result<Vec<Wanted>, PlanError> {
        if let Some(down) = self.image.serving().find(|id| !self.image.is_active(*id)) {
            return Err(PlanError::Down(down));
        }
        let mut topics = std::mem::take(&mut self.topics);
        for load in [Load::Replicas, Load::Leaders] {
            for stage in [Stage::Topics, Stage::Cluster] {
                let mut passes = 0;
                while passes < PASSES_MAX && self.try_pass(&mut topics, load, stage) {
                    passes += 1;
                }
            }
        }
        Ok(self.changes(topics))
    }

    pub(super) fn drain(mut self, broker: BrokerId) -> Result<Vec<Wanted>, PlanError> {
        debug_assert!(
            self.takers.iter().all(|(id, _)| *id != broker),
            "it takes nothing back"
        );
        if let Some((tp, _)) = self
            .image
            .replicas_on(broker)
            .find(|(_, state)| state.leader.is_none())
        {
            return Err(PlanError::Stranded(self.image.name_of(tp)));
        }
        let mut topics = std::mem::take(&mut self.topics);
        let mut replicas = Tally::of(&topics, Load::Replicas);
        let mut leaders = Tally::of(&topics, Load::Leaders);
        for rows in &mut topics {
            replicas.enter(rows, Load::Replicas);
            leaders.enter(rows, Load::Leaders);
            for row in rows {
                let Some(position) = row.replicas.iter().position(|one| *one == broker) else {
                    continue;
                };
                let heir = self.heir(row, position, &replicas)?;
                replicas.pass(broker, heir);
                row.replicas[position] = heir;
                if position == 0 {
                    row.replicas
                        .sort_by_key(|one| (!self.is_taker(*one), leaders.load(*one)));
                    leaders.pass(broker, row.replicas[0]);
                }
            }
        }
        Ok(self.changes(topics))
    }

    fn heir(&self, row: &Row, position: usize, tally: &Tally) -> Result<BrokerId, PlanError> {
        let name = || self.image.name_of(row.tp);
        let candidates = self.candidates(row, position, Load::Replicas).into_iter();
        let heir = candidates.min_by_key(|one| tally.load(*one));
        heir.ok_or_else(|| PlanError::TooFewBrokers(name(), row.replicas.len()))
    }

    /// Returns whether it changed anything.
    fn try_pass(&self, topics: &mut [Vec<Row>], load: Load, stage: Stage) -> bool {
        let (mut tally, mut has_changed) = (Tally::of(topics, load), false);
        // A difference of one in a topic changes sides if that evens out the cluster.
        let gain_min = match stage {
            Stage::Topics => (2, i64::MIN),
            Stage::Cluster => (1, 2),
        };
        for rows in topics {
            tally.enter(rows, load);
            for row in rows.iter_mut().filter(|row| row.is_free) {
                let positions = 0..load.counted(row).len();
                let shifts =
                    positions.filter_map(|position| self.shift(row, position, load, &tally));
                if let Some(shift) = shifts.max().filter(|shift| shift.gain >= gain_min) {
                    tally.pass(row.replicas[shift.position], shift.to);
                    row.apply(shift);
                    has_changed = true;
                }
            }
        }
        has_changed
    }

    /// The best other broker for a position.
    fn shift(&self, row: &Row, position: usize, load: Load, tally: &Tally) -> Option<Shift> {
        let (from, candidates) = (row.replicas[position], self.candidates(row, position, load));
        let others = candidates.iter().copied().filter(|one| *one != from);
        let to = others.min_by_key(|one| tally.load(*one))?;
        let (high, low) = (tally.load(from), tally.load(to));
        let gain = match candidates.contains(&from) {
            true => (high.0 - low.0, high.1 - low.1),
            // It crowds a rack, or its broker drains.
            false => (i64::MAX, high.0),
        };
        Some(Shift { gain, position, to })
    }

    /// The brokers that suit a position, which may include the present one.
    fn candidates(&self, row: &Row, position: usize, load: Load) -> Vec<BrokerId> {
        debug_assert!(
            position < load.counted(row).len(),
            "the position is counted"
        );
        if load == Load::Leaders {
            return row
                .replicas
                .iter()
                .copied()
                .filter(|one| self.is_taker(*one))
                .collect();
        }
        let others = row
            .replicas
            .iter()
            .filter(|one| **one != row.replicas[position]);
        let others: Vec<Site<'_>> = others.map(|id| (*id, self.image.rack(*id))).collect();
        let free = self
            .takers
            .iter()
            .copied()
            .filter(|site| !others.contains(site));
        least_crowded(free, &others)
            .into_iter()
            .map(|(id, _)| id)
            .collect()
    }

    fn is_taker(&self, broker: BrokerId) -> bool {
        self.takers.iter().any(|(id, _)| *id == broker)
    }

    fn changes(&self, topics: Vec<Vec<Row>>) -> Vec<Wanted> {
        let changed = topics.into_iter().flatten().filter(|row| {
            self.image.partition(row.tp).is_some_and(|state| {
                debug_assert_eq!(
                    state.target().count(),
                    row.replicas.len(),
                    "the factor stays"
                );
                !state.target().eq(row.replicas.iter().copied())
            })
        });
        changed.map(|row| (row.tp, Some(row.replicas))).collect()
    }
}

impl Row {
    /// A broker that has a replica already changes places.
    fn apply(&mut self, Shift { position, to, .. }: Shift) {
        debug_assert_ne!(self.replicas[position], to, "a shift changes the list");
        match self.replicas.iter().position(|one| *one == to) {
            Some(other) => self.replicas.swap(position, other),
            None => self.replicas[position] = to,
        }
    }
}

impl Load {
    fn counted(self, row: &Row) -> &[BrokerId] {
        debug_assert!(!row.replicas.is_empty(), "a partition has a replica");
        match self {
            Self::Replicas => &row.replicas,
            Self::Leaders => &row.replicas[..1],
        }
    }

    fn count<'r>(self, rows: impl Iterator<Item = &'r Row>) -> BTreeMap<BrokerId, i64> {
        let mut counts = BTreeMap::new();
        for broker in rows.flat_map(|row| self.counted(row)) {
            *counts.entry(*broker).or_default() += 1;
        }
        counts
    }
}

impl Tally {
    fn of(topics: &[Vec<Row>], load: Load) -> Self {
        Self {
            cluster: load.count(topics.iter().flatten()),
            ..Self::default()
        }
    }

    /// Turns to the topic with these rows.
    fn enter(&mut self, rows: &[Row], load: Load) {
        self.topic = load.count(rows.iter());
    }

    fn load(&self, broker: BrokerId) -> (i64, i64) {
        let of = |counts: &BTreeMap<BrokerId, i64>| counts.get(&broker).copied().unwrap_or(0);
        debug_assert!(
            of(&self.topic) <= of(&self.cluster),
            "the cluster includes the topic"
        );
        (of(&self.topic), of(&self.cluster))
    }

    fn pass(&mut self, from: BrokerId, to: BrokerId) {
        debug_assert!(self.load(from).0 > 0, "a broker gives what it has");
        for counts in [&mut self.topic, &mut self.cluster] {
            *counts.entry(from).or_default() -= 1;
            *counts.entry(to).or_default() += 1;
        }
    }
}
