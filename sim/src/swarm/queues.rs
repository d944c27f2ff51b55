//! The queues of a run: who works on them, and what must be true at the end.
//!
//! Owns: the choice of queues, and the account of every record.
//! Never: draws from the run's own stream before it has chosen a queue, so the other seeds keep their meaning.
//! Invariants: a record counts as done only if a worker tried to accept it, or its dead letter is committed.
//! Source: docs/design/testing.md#checked-properties (S31, L9).

use model::prng::Prng;

use super::notes::Rare;
use super::operator::{Chore, PRIORITIES, partitions_of};
use super::plan::{Fault, Plan, Step, Whom, index, pick};
use super::run::Run;
use super::truth::{DEAD, JOBS, Job, LATER, PRICES, Partition, SCRATCH, TICKS, TRIMMED, VOLATILE};
use super::worker::Worker;
use super::workload::Role;

/// The longest pause of a dead letter, and a few retries.
const DRAIN_MS: u64 = 40_000;

/// The workers of a seed. Their topics are added to `topics`.
pub(super) fn hire(seed: u64, plan: &Plan, topics: &mut Vec<&'static str>) -> Vec<Role> {
    let prng = &mut Prng::new(seed ^ u64::from_be_bytes(*b"queueing"));
    if !prng.chance(1, 3) {
        return Vec::new();
    }
    topics.extend(prng.chance(1, 3).then_some(JOBS));
    // The side log is on disk, so it knows more than a `memory` topic that has lost its end.
    let is_blackout =
        |step: &Step| step.whom == Whom::All && matches!(step.fault, Fault::Kill | Fault::PowerCut);
    if plan.0.iter().any(is_blackout) && !topics.contains(&VOLATILE) {
        topics.push(VOLATILE);
    }
    let mut roles = Vec::new();
    for topic in topics.iter().copied() {
        if [TICKS, JOBS, VOLATILE].contains(&topic) || prng.chance(2, 3) {
            let index = pick(prng, &[0, 0, 0, partitions_of(topic) - 1]);
            let crew = (0..pick(prng, &[2, 2, 3])).map(|_| Worker::new(topic, index));
            roles.extend(crew.map(Role::Worker));
        }
    }
    roles
}

impl Run {
    pub(super) fn workers(&self) -> impl Iterator<Item = &Worker> {
        self.clients.iter().filter_map(|client| match &client.role {
            Role::Worker(worker) => Some(worker),
            _ => None,
        })
    }

    /// In half of the runs with queues, changes their priorities before some of the faults.
    pub(super) fn change_priorities(&mut self, step: u64) {
        let prng = &mut Prng::new(self.seed ^ u64::from_be_bytes(*b"priority"));
        if !prng.chance(1, 2) {
            return;
        }
        let prng = &mut Prng::new(prng.below(u64::MAX) ^ step);
        let mut topics: Vec<_> = self.workers().map(|worker| worker.topic).collect();
        topics.dedup();
        for topic in topics {
            if step == 0 || prng.chance(1, 2) {
                let choices = PRIORITIES.len() - usize::from(step == 0);
                self.order(Chore::Prioritise(topic, index(prng, choices)));
            }
        }
    }

    /// Waits until a worker of each queue is served, where the partition can commit.
    pub(super) fn await_workers(
        &mut self,
        property: &str,
        is_available: impl Fn(&Partition) -> bool,
    ) -> Result<(), String> {
        let since = self.fleet.net.now();
        self.expect(property, DRAIN_MS, |run| {
            let idle = run.workers().filter(|worker| worker.served_at < since);
            let idle: Vec<_> = idle.map(|one| (one.topic, one.partition)).collect();
            idle.into_iter().find_map(|(topic, index)| {
                let partition = run.fleet.truth.find(topic, index)?;
                is_available(partition).then(|| partition.name.clone())
            })
        })
    }

    /// Waits until every record is done. The consumers have read everything by now.
    pub(super) fn await_queues(&mut self) -> Result<(), String> {
        let mut places: Vec<_> = self
            .workers()
            .map(|one| (one.topic, one.partition))
            .collect();
        places.dedup();
        for (topic, index) in places.into_iter().filter(|(topic, _)| *topic != SCRATCH) {
            let owed = self.owed(topic, index);
            self.expect("S31 a queue loses or keeps a record", DRAIN_MS, |run| {
                let dead = run.dead_letters(topic, index);
                let partition = run.fleet.truth.find(topic, index)?;
                let is_open = |job: &&Job| !partition.jobs.was_tried(job) && !dead.contains(&job.0);
                let (offset, _) = owed.iter().find(is_open)?;
                Some(format!("{offset} of {partition}"))
            })?;
            let dead = self.dead_letters(topic, index);
            let reached = (!dead.is_empty()).then_some(Rare::DeadLetter);
            self.fleet.notes.reached.extend(reached);
            if let Some(partition) = self.fleet.truth.find(topic, index)
                && !partition.has_lost()
                && let Some(offset) = partition.jobs.accepted().find(|one| dead.contains(one))
            {
                return Err(format!(
                    "S29 an accepted record is a dead letter: {offset} of {partition}"
                ));
            }
        }
        Ok(())
    }

    /// The records that a queue must finish.
    fn owed(&mut self, topic: &str, index: i32) -> Vec<Job> {
        // An operator and a full disk may take what `hold` would keep.
        let takers: &[_] = match topic {
            TRIMMED => &[Fault::DeleteRecords, Fault::FillDisk],
            LATER => &[Fault::FillDisk],
            _ => &[],
        };
        let is_trimmed = self.plan.has(takers);
        let Some(partition) = self.fleet.truth.find(topic, index) else {
            return Vec::new();
        };
        // The history lacks what a `memory` topic holds, and has what compaction has removed.
        if topic == PRICES || partition.is_volatile() {
            let readers = self.clients.iter().filter_map(|client| match &client.role {
                Role::Consumer(one) if one.topic == topic => Some(one.reader.records()),
                _ => None,
            });
            let newest = &partition.history.newest;
            let is_kept = |value: &[u8]| newest.values().flatten().any(|last| last == value);
            let records = readers
                .flatten()
                .filter(|(_, value)| topic != PRICES || is_kept(value));
            return records
                .map(|(at, value)| (at.cast_unsigned(), value.to_vec().into()))
                .collect();
        }
        let floor = partition.jobs.floor.filter(|_| !is_trimmed);
        let history = &partition.history;
        let values = history
            .values
            .range(floor.unwrap_or(partition.start_decided)..);
        let visible = values.filter(|(offset, _)| !history.is_hidden(**offset));
        visible
            .map(|(offset, value)| (*offset, value.clone()))
            .collect()
    }

    /// The offsets of a partition that have a committed dead letter.
    fn dead_letters(&mut self, topic: &str, index: i32) -> Vec<u64> {
        let source = format!("{topic}/{index}");
        let letters = self.fleet.truth.find(DEAD, 0).into_iter();
        let letters = letters.flat_map(|dead| &dead.history.dead_letters);
        letters
            .filter(|(from, _)| *from == source)
            .map(|(_, offset)| *offset)
            .collect()
    }
}
