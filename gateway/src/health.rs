//! Whether the broker started, may get traffic, and should be restarted.
//!
//! Owns: the checks, each with its finding and remedy.
//! Never: waits for a core to find out how it is.
//! Invariants: `live` fails only if a restart would help.
//! Source: docs/design/gateway.md#health-and-alerts; Kubernetes' probes.

pub mod member;

use std::time::Duration;

use api::access::{Operation, Resource};
use model::meter::table::CoreMeters;
use serde_json::{Value, json};

use crate::access::Visitor;
use crate::answer::{Answer, TEXT};
use crate::desk::Desk;
use crate::state::{Phase, State};

/// From this level on appends are refused.
const DISK_FULL: u64 = 3;

/// The thresholds for a stalled core.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// From here on it is better to send clients elsewhere.
    pub unfit: Duration,
    /// From here on the broker ends by itself: `storage.stall-fence`.
    pub fence: Duration,
}

impl Limits {
    /// From here on a restart would help.
    fn stuck(&self) -> Duration {
        self.fence / 2
    }
}

/// One health check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Check {
    name: &'static str,
    is_ok: bool,
    found: String,
    fix: &'static str,
}

/// Whether every core is responsive enough that a restart would not help.
#[must_use]
pub fn is_live(cores: &[CoreMeters], limits: &Limits) -> bool {
    latest(cores).is_none_or(|(_, late)| late < limits.stuck())
}

fn all_ok(checks: &[Check]) -> bool {
    checks.iter().all(|check| check.is_ok)
}

type Probe = fn(&Desk) -> Vec<Check>;

/// The only paths besides the console's files that answer without a login.
pub(crate) const PROBES: [(&str, Probe); 5] = [
    ("/health/empty", |desk| member::empty(&desk.state)),
    ("/health/live", |desk| live(desk.meters(), &desk.limits)),
    ("/health/ready", |desk| ready(&desk.state, &desk.limits)),
    ("/health/startup", |desk| startup(&desk.state)),
    ("/health/stop", |desk| member::stop(&desk.state)),
];

/// The checks behind a path.
pub(crate) fn find_probe(path: &str) -> Option<Probe> {
    PROBES
        .iter()
        .find(|(own, _)| *own == path)
        .map(|(_, probe)| *probe)
}

/// `/health/startup`.
pub(crate) fn startup(state: &State) -> Vec<Check> {
    vec![started(state)]
}

/// `/health/live`.
pub(crate) fn live(cores: &[CoreMeters], limits: &Limits) -> Vec<Check> {
    vec![turning(cores, limits.stuck())]
}

/// `/health/ready`.
pub(crate) fn ready(state: &State, limits: &Limits) -> Vec<Check> {
    let cores = state
        .serving()
        .map_or(&[] as &[_], |serving| &serving.cores);
    let own = [
        started(state),
        staying(state.phase()),
        turning(cores, limits.unfit),
        room(cores),
    ];
    own.into_iter().chain(member::caught_up(state)).collect()
}

fn started(state: &State) -> Check {
    let step = state.step();
    let found = match (state.serving(), step.of) {
        (Some(serving), _) => format!("{} of {0} cores serve", serving.cores.len()),
        (None, 0) => format!("the broker {}", step.what),
        (None, of) => format!("the broker {}: {} of {of} done", step.what, step.done),
    };
    Check {
        name: "start",
        is_ok: state.serving().is_some(),
        found,
        fix: "wait for the start to finish; the log shows its progress",
    }
}

fn staying(phase: Phase) -> Check {
    let is_ok = phase != Phase::Stopping;
    let found = match is_ok {
        true => "no stop is under way",
        false => "the broker stops",
    };
    Check {
        name: "stop",
        is_ok,
        found: found.to_owned(),
        fix: "send clients to another broker, or start this one again",
    }
}

/// The core that is furthest behind.
fn latest(cores: &[CoreMeters]) -> Option<(usize, Duration)> {
    let late = cores
        .iter()
        .map(|core| Duration::from_nanos(core.pump.late.get()));
    late.enumerate().max_by_key(|(_, late)| *late)
}

fn turning(cores: &[CoreMeters], limit: Duration) -> Check {
    let latest = latest(cores).filter(|(_, late)| !late.is_zero());
    let found = match latest {
        None => "no core is late".to_owned(),
        Some((core, late)) => {
            format!("core {core} is late by {late:.1?}, the limit is {limit:.1?}")
        }
    };
    Check {
        name: "cores",
        is_ok: latest.is_none_or(|(_, late)| late < limit),
        found,
        fix: "a device that stalls holds a core up: `rapidmq doctor DIR` measures it, `dmesg` says whether it fails",
    }
}

fn room(cores: &[CoreMeters]) -> Check {
    let levels = cores.iter().map(|core| &core.store);
    let worst = levels.max_by_key(|store| store.level.get());
    let level = worst.map_or(0, |store| store.level.get());
    let name = match level {
        0 => "there is room",
        1 => "space is low",
        2 => "space is scarce",
        _ => "the disk is full, appends are refused",
    };
    let free = worst.map_or(0, |store| store.free.get());
    let found = match free {
        0 => name.to_owned(),
        free => format!("{name}: {} MiB are free", free >> 20),
    };
    Check {
        name: "disk",
        is_ok: level < DISK_FULL,
        found,
        fix: "remove the file `ballast` from the data directory for room at once, then shorten retention or delete topics",
    }
}

/// How checks are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Text,
    Json,
}

/// The checks as an answer; 503 if one failed.
pub(crate) fn answer(checks: &[Check], form: Form) -> Answer {
    let answer = match form {
        Form::Json => Answer::json(&as_json(checks)),
        Form::Text => Answer::new(TEXT, as_text(checks)),
    };
    answer.with_status(if all_ok(checks) { 200 } else { 503 })
}

/// The same for a client. One that may not describe the cluster gets the verdict alone, unless the checks are public.
pub(crate) fn shown(checks: &[Check], visitor: Option<&Visitor>, form: Form) -> Answer {
    let is_public = checks.iter().all(|one| member::PUBLIC.contains(&one.name));
    if is_public
        || visitor.is_some_and(|visitor| visitor.may(Operation::Describe, Resource::Cluster))
    {
        return answer(checks, form);
    }
    let is_ok = all_ok(checks);
    let answer = match form {
        Form::Json => Answer::json(&json!({ "ok": is_ok, "checks": [] })),
        Form::Text => Answer::new(TEXT, if is_ok { "ok\n" } else { "failed\n" }),
    };
    answer.with_status(if is_ok { 200 } else { 503 })
}

fn as_text(checks: &[Check]) -> String {
    let lines = checks.iter().map(|check| match check.is_ok {
        true => format!("ok      {}: {}\n", check.name, check.found),
        false => format!(
            "failed  {}: {}\n        fix: {}\n",
            check.name, check.found, check.fix
        ),
    });
    lines.collect()
}

pub(crate) fn as_json(checks: &[Check]) -> Value {
    let rows: Vec<Value> = checks
        .iter()
        .map(|check| {
            let fix = (!check.is_ok).then_some(check.fix);
            json!({ "check": check.name, "ok": check.is_ok, "found": check.found, "fix": fix })
        })
        .collect();
    json!({ "ok": all_ok(checks), "checks": rows })
}

#[cfg(test)]
mod tests;
