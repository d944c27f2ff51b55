//! One whole run: prepare the topic, run the load, verify the record counts, report.
//!
//! Owns: [`bench()`], which `rapidmq bench` and every scenario call.
//! Never: touches the server's process or files.
//! Invariants: a report of a produce run has its books, unless nothing is acknowledged or the server is a ruler.
//! Source: docs/performance-method.md#what-is-measured-and-how.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::address::{Address, Dial};
use crate::books::{Books, Ends, Verdict};
use crate::clock;
use crate::engine::{self, Positions};
use crate::environment::Environment;
use crate::error::BenchError;
use crate::load::Load;
use crate::process::Accounting;
use crate::report::RunReport;
use crate::setup::{Control, Leaders, LogEnd};

/// How often a run starts over after a failover.
const RESTARTS_MAX: u32 = 3;
/// Looks for new leaders after a connection failed, 100 ms apart. Apache Kafka needs about 10 s.
const FAILOVER_LOOKS: u32 = 150;

/// The server to measure.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// Name for the report.
    pub name: String,
    /// `HOST:PORT`, or several brokers of a cluster with commas between them.
    pub address: String,
    /// Process of the server, if it runs on this machine.
    pub pid: Option<u32>,
    /// Directory of its data, if it is on this machine.
    pub directory: Option<PathBuf>,
    /// Opens its connections if they need TLS or a login.
    pub dial: Option<Arc<dyn Dial>>,
}

impl Target {
    /// The broker that is asked first.
    #[must_use]
    pub fn bootstrap(&self) -> Address {
        Address::new(&self.address, self.dial.clone())
    }
}

/// Carries out one run. It starts over if a failover disturbs it, because its connections are tied to leaders.
///
/// # Errors
/// The load makes no sense, the server refuses, or a connection fails.
pub fn bench(load: &Load, target: &Target) -> Result<RunReport, BenchError> {
    load.check()?;
    if load.ruler {
        return measure(
            load,
            target,
            &engine::single_leader(load, target.bootstrap()),
        );
    }
    let mut leaders = Control::open(target.bootstrap())?.prepare(load)?;
    let is_cluster = target.bootstrap().each().count() > 1;
    let mut restarts = 0;
    loop {
        let outcome = measure(&widen(load, &leaders), target, &leaders);
        let looks = match &outcome {
            _ if !is_cluster || restarts == RESTARTS_MAX => 0,
            Ok(report)
                if report
                    .books
                    .is_some_and(|books| books.verdict == Verdict::Lost) =>
            {
                0
            }
            Ok(report) => u32::from(!report.refused.is_empty() || report.unanswered > 0),
            Err(BenchError::Network { .. } | BenchError::Dial(_) | BenchError::Refused { .. }) => {
                FAILOVER_LOOKS
            }
            Err(_) => 0,
        };
        match (0..looks).find_map(|_| find_successors(load, target, &leaders)) {
            Some(successors) => (leaders, restarts) = (successors, restarts + 1),
            None => return outcome.map(|report| RunReport { restarts, ..report }),
        }
    }
}

/// The leaders after a short pause, if every partition has one and some have changed.
fn find_successors(load: &Load, target: &Target, old: &Leaders) -> Option<Leaders> {
    clock::pause(Duration::from_millis(100));
    let new = Control::open(target.bootstrap())
        .ok()?
        .leaders(&load.topic)
        .ok()?;
    (new.len() >= old.len() && new != *old).then_some(new)
}

/// Each leader needs a connection of its own.
fn widen(load: &Load, leaders: &Leaders) -> Load {
    let brokers = leaders.values().collect::<BTreeSet<_>>().len();
    let enough = |count: usize| if count == 0 { 0 } else { count.max(brokers) };
    Load {
        connections: enough(load.connections),
        consumers: enough(load.consumers),
        ..load.clone()
    }
}

fn measure(load: &Load, target: &Target, leaders: &Leaders) -> Result<RunReport, BenchError> {
    let before = ends(load, leaders, LogEnd::Last)?;
    let consumed = Positions {
        positions: positions(load, leaders, &before)?,
    };
    let directory = target.directory.as_deref();
    let mut accounting = Accounting::new(target.pid, directory);
    let outcome = engine::run(load, leaders, &consumed, &mut accounting)?;
    let mut report = RunReport::of(load, &outcome, accounting.usage());
    report.target.clone_from(&target.name);
    report.environment = Environment::read(directory);
    if load.acks != 0 && load.connections > 0 && !load.ruler {
        let held = ends(load, leaders, LogEnd::Last)?.growth(&before);
        report.books = Some(Books::compare(outcome.measured.acknowledged_all, held));
    }
    Ok(report)
}

fn ends(load: &Load, leaders: &Leaders, end: LogEnd) -> Result<Ends, BenchError> {
    if load.ruler {
        let last = leaders.keys().map(|partition| (*partition, 0)).collect();
        Ok(Ends { last })
    } else {
        Ends::read(&load.topic, leaders, end)
    }
}

fn positions(
    load: &Load,
    leaders: &Leaders,
    last: &Ends,
) -> Result<Vec<crate::wire::fetch::Position>, BenchError> {
    if load.catch_up && !load.ruler {
        let first = ends(load, leaders, LogEnd::First)?;
        Ok(first.reading_until(&last.last))
    } else {
        Ok(last.waiting())
    }
}
