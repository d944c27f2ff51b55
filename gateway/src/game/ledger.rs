//! The state of a game day, which all brokers share.
//!
//! Owns: the arming, the reservation of the next fault, the recent faults, and the merge with another broker's ledger.
//! Never: reads a clock; sends a reading of one, because times travel as distances from now.
//! Invariants: merges commute and can be repeated; a broker accepts one fault at a time; every fault has an end.
//! Source: docs/game-day.md#how-it-works, ADR-0048.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use api::Problem;
use api::fault::Fault;
use api::problem::{FAULT_RUNS, NOT_ARMED};
use model::ids::BrokerId;
use serde::{Deserialize, Serialize};

/// The longest arming.
pub(super) const ARMED_SECONDS_MAX: u32 = 4 * 3_600;
/// The longest fault.
pub(super) const FAULT_SECONDS_MAX: u32 = 120;
/// The longest delay of a slow disk.
pub(super) const DELAY_MS_MAX: u32 = 10_000;
/// The time from the announcement of a fault to its beginning. The answer and the news leave the target in it.
pub(super) const LEAD_MS: u32 = 500;
/// How long a recovery is awaited.
const RECOVERY_MS_MAX: i64 = 120_000;
/// How long a reservation outlives the broker that asked for it.
const RESERVED_MS: i64 = 5_000;
/// Faults that are remembered.
const RUNS_MAX: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    Pause,
    Kill,
    Cut,
    SlowDisk,
}

/// The time of a request in milliseconds since 1970, and the broker that took it.
pub(crate) type Id = (i64, u32);

/// A fault as a user asked for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) id: Id,
    pub(super) by: String,
    pub(super) address: IpAddr,
    pub(super) kind: Kind,
    pub(super) broker: u32,
    pub(super) peer: Option<u32>,
    pub(super) seconds: u32,
    pub(super) delay_ms: Option<u32>,
}

impl Plan {
    pub(super) fn fault(&self) -> Fault {
        let delay_ms = self.delay_ms.unwrap_or_default().min(DELAY_MS_MAX);
        match self.kind {
            Kind::Pause => Fault::Pause,
            Kind::Kill => Fault::Kill,
            Kind::Cut => Fault::Cut(self.peer.map(BrokerId::new)),
            Kind::SlowDisk => Fault::SlowDisk(Duration::from_millis(delay_ms.into())),
        }
    }

    pub(super) fn length_ms(&self) -> u32 {
        self.seconds.min(FAULT_SECONDS_MAX) * 1_000
    }

    /// The brokers that suffer from it.
    pub(super) fn hit(&self) -> impl Iterator<Item = BrokerId> + use<> {
        [self.broker]
            .into_iter()
            .chain(self.peer)
            .map(BrokerId::new)
    }
}

impl std::fmt::Display for Plan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let broker = self.broker;
        match self.fault() {
            Fault::Pause => write!(f, "pause broker {broker}"),
            Fault::Kill => write!(f, "kill broker {broker}"),
            Fault::Cut(None) => write!(f, "cut the links of broker {broker}"),
            Fault::Cut(Some(peer)) => {
                write!(f, "cut the links between brokers {broker} and {peer}")
            }
            Fault::SlowDisk(delay) => write!(
                f,
                "slow the disk of broker {broker} by {} ms",
                delay.as_millis()
            ),
        }?;
        write!(f, " for {} s", self.seconds)
    }
}

/// Milliseconds from the beginning of a fault to what happened. The earliest that any broker saw counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Times {
    pub(super) detected: Option<u32>,
    pub(super) failed_over: Option<u32>,
    /// The target ended it early.
    pub(super) lifted: Option<u32>,
    pub(super) recovered: Option<u32>,
}

impl Times {
    fn merge(&mut self, other: Self) {
        let earliest = |a: Option<u32>, b: Option<u32>| a.into_iter().chain(b).min();
        self.detected = earliest(self.detected, other.detected);
        self.failed_over = earliest(self.failed_over, other.failed_over);
        self.lifted = earliest(self.lifted, other.lifted);
        self.recovered = earliest(self.recovered, other.recovered);
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Stage {
    Running,
    Recovering,
    Recovered,
    NotRecovered,
}

/// A fault that has been announced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Run {
    pub(super) plan: Plan,
    pub(super) begins: i64,
    pub(super) times: Times,
}

impl Run {
    pub(super) fn length_ms(&self) -> u32 {
        self.times
            .lifted
            .unwrap_or(u32::MAX)
            .min(self.plan.length_ms())
    }

    pub(super) const fn age(&self, now: i64) -> i64 {
        now.saturating_sub(self.begins)
    }

    pub(super) fn stage(&self, now: i64) -> Stage {
        match self.age(now).saturating_sub(self.length_ms().into()) {
            _ if self.times.recovered.is_some() => Stage::Recovered,
            ..0 => Stage::Running,
            0..RECOVERY_MS_MAX => Stage::Recovering,
            _ => Stage::NotRecovered,
        }
    }

    pub(super) fn is_open(&self, now: i64) -> bool {
        matches!(self.stage(now), Stage::Running | Stage::Recovering)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Arming {
    /// The higher one wins.
    stamp: Id,
    by: String,
    /// `None` if it was disarmed, or never armed.
    until: Option<i64>,
}

/// What travels between brokers. Its times count from the moment of sending.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct News {
    arming: Arming,
    runs: Vec<Run>,
}

/// One broker's ledger. Its times are milliseconds of that broker's own clock.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    arming: Arming,
    /// Oldest first.
    runs: Vec<Run>,
    reserved: Option<(Plan, i64)>,
}

impl Ledger {
    pub(super) fn runs(&self) -> &[Run] {
        &self.runs
    }

    pub(super) fn run(&self, id: Id) -> Option<&Run> {
        self.runs.iter().find(|run| run.plan.id == id)
    }

    /// Who armed it, and the milliseconds that are left.
    pub(super) fn armed(&self, now: i64) -> Option<(&str, i64)> {
        let left = self.arming.until?.saturating_sub(now);
        (left > 0).then_some((&self.arming.by, left))
    }

    /// Whether somebody has disarmed it. An arming that merely expires lets its fault run to the end.
    pub(super) const fn is_disarmed(&self) -> bool {
        self.arming.until.is_none()
    }

    /// Whether the other brokers need this ledger.
    pub(super) fn is_live(&self, now: i64) -> bool {
        self.armed(now).is_some() || self.runs.iter().any(|run| run.is_open(now))
    }

    /// Arms until that time, or disarms.
    pub(super) fn arm(&mut self, (ms, broker): Id, by: String, until: Option<i64>) {
        // The clock of the broker that armed it last may be ahead.
        let stamp = (ms.max(self.arming.stamp.0.saturating_add(1)), broker);
        self.arming = Arming { stamp, by, until };
    }

    /// Checks that a fault could be reserved.
    ///
    /// # Errors
    /// The game day is not armed, or another fault is under way.
    pub(super) fn check(&self, now: i64) -> Result<(), Problem> {
        let not_armed = || Problem::new(NOT_ARMED, "no fault is accepted now");
        self.armed(now).ok_or_else(not_armed)?;
        let open = self
            .runs
            .iter()
            .filter(|run| run.is_open(now))
            .map(|run| &run.plan);
        let reserved = self
            .reserved
            .iter()
            .filter(|(_, until)| now < *until)
            .map(|(plan, _)| plan);
        match open.chain(reserved).next() {
            Some(other) => Err(Problem::new(FAULT_RUNS, format!("`{other}` is not over"))),
            None => Ok(()),
        }
    }

    /// Keeps other faults out until this one begins.
    ///
    /// # Errors
    /// As [`Self::check`].
    pub(super) fn reserve(&mut self, now: i64, plan: Plan) -> Result<(), Problem> {
        self.check(now)?;
        self.reserved = Some((plan, now + RESERVED_MS));
        Ok(())
    }

    pub(super) fn release(&mut self, id: Id) -> Option<Plan> {
        let (plan, _) = self.reserved.take_if(|(plan, _)| plan.id == id)?;
        Some(plan)
    }

    /// Turns a reservation into a run, unless it is so late that the other brokers may have dropped theirs.
    ///
    /// # Errors
    /// It has lapsed, or the game day is no longer armed.
    pub(super) fn begin(&mut self, now: i64, id: Id) -> Result<Plan, Problem> {
        let is_fresh = self
            .reserved
            .as_ref()
            .is_some_and(|(_, until)| now < until - RESERVED_MS / 2);
        let plan = self.release(id).filter(|_| is_fresh);
        let plan = plan
            .ok_or_else(|| Problem::new(FAULT_RUNS, "the reservation of the fault has lapsed"))?;
        self.check(now)?;
        self.insert(Run {
            plan: plan.clone(),
            begins: now + i64::from(LEAD_MS),
            times: Times::default(),
        });
        Ok(plan)
    }

    pub(super) fn note(&mut self, id: Id, times: Times) {
        let runs = self.runs.iter_mut().filter(|run| run.plan.id == id);
        runs.for_each(|run| run.times.merge(times));
    }

    pub(super) fn news(&self, now: i64) -> News {
        let mut news = News {
            arming: self.arming.clone(),
            runs: self.runs.clone(),
        };
        news.arming.until = news.arming.until.map(|until| until.saturating_sub(now));
        for run in &mut news.runs {
            run.begins = run.begins.saturating_sub(now);
        }
        news
    }

    /// Takes another broker's ledger. Returns the reserved fault if the news says that it begins.
    pub(super) fn merge(&mut self, now: i64, News { arming, runs }: News) -> Option<Plan> {
        if arming.stamp > self.arming.stamp {
            let left_max = i64::from(ARMED_SECONDS_MAX) * 1_000;
            let until = arming.until.map(|left| now + left.clamp(0, left_max));
            self.arming = Arming { until, ..arming };
        }
        let mut begun = None;
        for run in runs.into_iter().take(RUNS_MAX) {
            if self.run(run.plan.id).is_some() {
                self.note(run.plan.id, run.times);
            } else {
                begun = begun.or_else(|| self.release(run.plan.id));
                let begins = now.saturating_add(run.begins.min(LEAD_MS.into()));
                self.insert(Run { begins, ..run });
            }
        }
        begun
    }

    fn insert(&mut self, run: Run) {
        self.runs.push(run);
        self.runs.sort_by_key(|run| run.begins);
        self.runs.drain(..self.runs.len().saturating_sub(RUNS_MAX));
    }
}
