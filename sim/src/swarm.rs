//! A cluster of three to five real nodes in one thread, under a swarm of faults.
//!
//! Owns: one run from its seed and plan to its outcome, and the shrinking of a plan that fails.
//! Never: lets a panic of the product end the caller. A panic is a finding.
//! Invariants: the same seed and plan give the same outcome.
//! Source: docs/design/testing.md#cluster-simulation, ADR-0042.

mod autopsy;
mod classic;
mod decay;
mod delays;
mod fleet;
mod library;
mod liveness;
mod net;
mod notes;
mod operator;
mod plan;
mod queues;
mod run;
mod truth;
mod worker;
mod workload;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use model::time::Instant;

pub use notes::{Detail, Rare};
pub use plan::{Fault, Plan, Step, Whom};

/// How a run ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The first violation.
    pub finding: Option<String>,
    /// Whether the run ended early, because its faults exceeded the promise.
    pub is_beyond_promise: bool,
    /// The rare states that the run reached.
    pub reached: BTreeSet<Rare>,
    /// The trace, if one was asked for.
    pub lines: Vec<String>,
    /// A hash over the order and the times of all events.
    pub hash: u64,
    /// The number of events.
    pub events: u64,
    /// Records committed in the topics that exist at the end.
    pub records: u64,
    /// Virtual time.
    pub elapsed: Duration,
}

impl Outcome {
    /// The part of the finding that is the same for every seed.
    #[must_use]
    pub fn property(&self) -> Option<&str> {
        self.finding.as_deref()?.split(':').next()
    }
}

/// Runs a plan in the world of a seed.
#[must_use]
pub fn simulate(seed: u64, plan: &Plan, detail: Detail) -> Outcome {
    let mut run = run::Run::new(seed, plan);
    run.fleet.notes.detail = detail;
    let ended = catch_unwind(AssertUnwindSafe(|| {
        run.form()?;
        run.strike_all()?;
        run.recover()?;
        autopsy::examine(&mut run.fleet)
    }));
    let finding = ended.map(Result::err).unwrap_or_else(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or(panic.downcast_ref::<&str>().copied());
        let text = text
            .unwrap_or_default()
            .replacen("failed: ", "failed, ", 1)
            .replacen("broken: ", "broken, ", 1);
        Some(format!("panic, {}", text.replace('\n', ": ")))
    });
    let fleet = run.fleet;
    Outcome {
        finding: finding.filter(|_| !fleet.notes.is_beyond_promise),
        is_beyond_promise: fleet.notes.is_beyond_promise,
        reached: fleet.notes.reached,
        lines: fleet.notes.lines,
        hash: fleet.net.events.trace(),
        events: run.events,
        records: fleet
            .truth
            .partitions
            .values()
            .map(truth::Partition::committed)
            .sum(),
        elapsed: fleet.net.now().since(Instant::ZERO),
    }
}

/// Removes the steps that a violation does not need. A shorter plan changes the timing, so it is tried with several seeds.
#[must_use]
pub fn shrink(mut seed: u64, mut plan: Plan, property: &str) -> (u64, Plan) {
    const TRIES: u64 = 12;
    for step in (0..plan.0.len()).rev() {
        let mut shorter = plan.clone();
        shorter.0.remove(step);
        let fails =
            |seed: &u64| simulate(*seed, &shorter, Detail::Silent).property() == Some(property);
        if let Some(found) = (seed..seed.saturating_add(TRIES)).find(fails) {
            (seed, plan) = (found, shorter);
        }
    }
    (seed, plan)
}
