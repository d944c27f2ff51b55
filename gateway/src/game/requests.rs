//! Game days over HTTP.
//!
//! Owns: `/v1/game-day`, the checks before a fault, and the round that reserves it.
//! Never: arms a cluster of fewer than three brokers.
//! Invariants: a refused fault changes nothing.
//! Source: docs/game-day.md#refusals.

use std::rc::Rc;

use api::Problem;
use api::access::{Operation, Resource};
use api::audit::AuditResult;
use api::problem::{BAD_BODY, CONTRADICTION, FAULT_UNSAFE, PEER_SILENT, UNKNOWN_BROKER};
use futures_util::future::join_all;
use model::ids::BrokerId;
use model::time::words::date_text;
use serde::Deserialize;
use serde_json::{Value, json};

use super::ledger::{ARMED_SECONDS_MAX, DELAY_MS_MAX, FAULT_SECONDS_MAX, Kind, LEAD_MS, Plan, Run};
use super::{
    INFLICT, Reservation, handle_begin, handle_release, handle_reserve, is_own, merge, news,
    settle, share,
};
use crate::answer::Answer;
use crate::ask::Ask;
use crate::body::Whole;
use crate::broker::serving;
use crate::calls::{self, kind};
use crate::clock;
use crate::desk::Desk;
use crate::replication::{self, stop, watch};
use crate::topics::is_dry_run;

const ARMED_SECONDS_DEFAULT: u32 = 1_800;
/// Long enough for every detection.
const FAULT_SECONDS_DEFAULT: u32 = 10;
/// More than the two seconds after which a disk counts as stalled.
const DELAY_MS_DEFAULT: u32 = 3_000;
/// Partitions that a refusal names.
const NAMED_MAX: usize = 3;

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct WantedArming {
    seconds: Option<Whole>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct WantedFault {
    fault: Kind,
    broker: Whole,
    peer: Option<Whole>,
    seconds: Option<Whole>,
    delay_ms: Option<Whole>,
}

/// `GET /v1/game-day`.
///
/// # Errors
/// The broker does not serve yet.
pub(crate) async fn show(ask: Ask) -> Result<Answer, Problem> {
    serving(&ask.desk)?;
    learn(&ask.desk).await;
    Ok(state(&ask))
}

/// `POST /v1/game-day/arm`.
///
/// # Errors
/// The body is not valid, or the cluster is too small.
pub(crate) async fn arm(ask: Ask) -> Result<Answer, Problem> {
    let wanted: WantedArming = ask.body_as()?;
    let seconds =
        bounded("seconds", wanted.seconds, ARMED_SECONDS_MAX)?.unwrap_or(ARMED_SECONDS_DEFAULT);
    let brokers = ask.desk.peers().len() + 1;
    if brokers < 3 {
        let detail = format!("a cluster of {brokers} broker(s) tolerates no failure");
        return Err(Problem::new(FAULT_UNSAFE, detail));
    }
    set_arming(&ask, Some(seconds)).await
}

/// `POST /v1/game-day/disarm`.
///
/// # Errors
/// The broker does not serve yet.
pub(crate) async fn disarm(ask: Ask) -> Result<Answer, Problem> {
    set_arming(&ask, None).await
}

/// `POST /v1/game-day/faults`.
///
/// # Errors
/// The body is not valid, or the fault is refused.
pub(crate) async fn start(ask: Ask) -> Result<Answer, Problem> {
    let (plan, is_dry_run) = (plan(&ask)?, is_dry_run(&ask.query)?);
    // In a task of its own, so that a client that leaves does not break the round off.
    let round = tokio::task::spawn_local(async move {
        let started = Box::pin(inflict(
            &ask,
            &plan,
            if is_dry_run { Mode::DryRun } else { Mode::Real },
        ))
        .await;
        if started.is_err() && !is_dry_run {
            ask.visitor.note(
                INFLICT,
                AuditResult::Failed,
                format!("broker:{}", plan.broker),
            );
        }
        let (now, ledger) = (ask.desk.uptime_ms(), ask.desk.game.ledger.borrow());
        started.map(|()| json!({ "what": plan.to_string(), "run": ledger.run(plan.id).map(|one| run(one, now)) }))
    });
    Ok(Answer::json(&round.await.map_err(|_| Ask::no_answer())??))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    DryRun,
    Real,
}

/// A broker that has just started does not know the ledger yet.
async fn learn(desk: &Rc<Desk>) {
    if !desk.game.has_asked.get() {
        share(desk).await;
    }
}

async fn set_arming(ask: &Ask, seconds: Option<u32>) -> Result<Answer, Problem> {
    let (desk, by) = (&ask.desk, ask.visitor.principal().to_string());
    let own = serving(desk)?.broker.get();
    learn(desk).await;
    match seconds {
        Some(seconds) => tracing::info!(by, seconds, "game day: armed"),
        None => tracing::info!(by, "game day: disarmed"),
    }
    let until = seconds.map(|seconds| desk.uptime_ms() + i64::from(seconds) * 1_000);
    desk.game
        .ledger
        .borrow_mut()
        .arm((clock::wall_ms(), own), by, until);
    settle(desk);
    share(desk).await;
    Ok(state(ask))
}

fn bounded(name: &str, value: Option<Whole>, most: u32) -> Result<Option<u32>, Problem> {
    let check = |Whole(value)| {
        let valid = u32::try_from(value)
            .ok()
            .filter(|value| (1..=most).contains(value));
        valid.ok_or_else(|| {
            Problem::new(
                BAD_BODY,
                format!("{name} is {value}; it can be 1 to {most}"),
            )
        })
    };
    value.map(check).transpose()
}

fn plan(ask: &Ask) -> Result<Plan, Problem> {
    let wanted: WantedFault = ask.body_as()?;
    let id = |Whole(id)| {
        u32::try_from(id)
            .map_err(|_| Problem::new(UNKNOWN_BROKER, format!("there is no broker {id}")))
    };
    let default_delay = (wanted.fault == Kind::SlowDisk).then_some(DELAY_MS_DEFAULT);
    Ok(Plan {
        id: (clock::wall_ms(), serving(&ask.desk)?.broker.get()),
        by: ask.visitor.principal().to_string(),
        address: ask.visitor.principal().address,
        kind: wanted.fault,
        seconds: bounded("seconds", wanted.seconds, FAULT_SECONDS_MAX)?
            .unwrap_or(FAULT_SECONDS_DEFAULT),
        delay_ms: bounded("delay_ms", wanted.delay_ms, DELAY_MS_MAX)?.or(default_delay),
        broker: id(wanted.broker)?,
        peer: wanted.peer.map(id).transpose()?,
    })
}

async fn inflict(ask: &Ask, plan: &Plan, mode: Mode) -> Result<(), Problem> {
    let (desk, target) = (&ask.desk, BrokerId::new(plan.broker));
    learn(desk).await;
    desk.game.ledger.borrow().check(desk.uptime_ms())?;
    check_fields(plan)?;
    check_tolerance(ask, plan).await?;
    let wanted = Reservation {
        news: news(desk),
        plan: plan.clone(),
        is_dry_run: mode == Mode::DryRun,
    };
    handle_reserve(desk, wanted.clone())?;
    let active = desk.peers().into_iter().filter(|(_, cores)| *cores > 0);
    let active: Vec<BrokerId> = active.map(|(id, _)| id).collect();
    let answers = join_all(
        active
            .iter()
            .map(|id| calls::request::<()>(desk, *id, kind::RESERVE, &wanted)),
    )
    .await;
    let begun = match answers.into_iter().collect::<Result<(), _>>() {
        reserved if mode == Mode::DryRun => return reserved,
        Err(problem) => Err(problem),
        Ok(()) if is_own(desk, target) => handle_begin(desk, plan.id),
        Ok(()) => match calls::request(desk, target, kind::BEGIN, &plan.id).await {
            // The reservations stay until they lapse.
            Err(problem) if problem.kind == PEER_SILENT => {
                let detail = format!("{}; the fault may still begin", problem.detail);
                return Err(Problem::new(PEER_SILENT, detail));
            }
            begun => begun,
        },
    };
    if begun.is_err() {
        handle_release(desk, plan.id);
        join_all(
            active
                .iter()
                .map(|id| calls::send::<bool>(desk, *id, kind::RELEASE, &plan.id)),
        )
        .await;
    }
    begun.map(|news| merge(desk, news))
}

fn check_fields(plan: &Plan) -> Result<(), Problem> {
    let detail = match plan {
        Plan {
            peer: Some(_),
            kind,
            ..
        } if *kind != Kind::Cut => "only a cut has a peer",
        Plan {
            peer: Some(peer),
            broker,
            ..
        } if peer == broker => "a cut lies between two different brokers",
        Plan {
            delay_ms: Some(_),
            kind,
            ..
        } if *kind != Kind::SlowDisk => "only a slow disk has a delay",
        _ => return Ok(()),
    };
    Err(Problem::new(CONTRADICTION, detail))
}

/// Any fault can get a broker fenced, so each broker that it hits must be one that may stop.
async fn check_tolerance(ask: &Ask, plan: &Plan) -> Result<(), Problem> {
    let pulse = replication::pulse(ask).await?;
    let catalogue = ask.desk.state.catalogue().ok_or_else(Ask::no_answer)?;
    let view = watch::view(&ask.desk).ok_or_else(Ask::no_answer)?;
    let refuse = |detail| Err(Problem::new(FAULT_UNSAFE, detail));
    for broker in plan.hit() {
        let node = view.nodes.iter().find(|node| node.endpoint.id == broker);
        let node = node
            .ok_or_else(|| Problem::new(UNKNOWN_BROKER, format!("there is no broker {broker}")))?;
        if node.standing != api::replication::Standing::Active || node.unfit_cores > 0 {
            return refuse(format!("broker {broker} is not active"));
        }
        if !stop::keeps_quorum(&*catalogue, &pulse, broker) {
            return refuse(format!(
                "without broker {broker} the metadata quorum would have no majority"
            ));
        }
        let stranded = catalogue.dependents(broker);
        if !stranded.is_empty() {
            let visible = stranded.iter().filter(|one| {
                ask.visitor
                    .may(Operation::Describe, Resource::Topic(&one.topic))
            });
            let named: String = visible
                .take(NAMED_MAX)
                .map(|one| format!(", {}/{}", one.topic, one.partition))
                .collect();
            return refuse(format!(
                "without broker {broker}, {} partition(s) would have no leader or too few in-sync replicas{}",
                stranded.len(),
                named.replacen(", ", ", such as ", 1)
            ));
        }
    }
    Ok(())
}

fn state(ask: &Ask) -> Answer {
    let (now, ledger) = (ask.desk.uptime_ms(), ask.desk.game.ledger.borrow());
    let armed = ledger.armed(now);
    Answer::json(&json!({
        "armed": armed.is_some(),
        "armed_by": armed.map(|(by, _)| by),
        "armed_until": armed.map(|(_, left)| date_text(clock::wall_ms() + left)),
        "may": ask.visitor.may(Operation::Alter, Resource::Cluster) || ask.visitor.is_chaos(),
        "runs": ledger.runs().iter().rev().map(|one| run(one, now)).collect::<Value>(),
    }))
}

fn run(run: &Run, now: i64) -> Value {
    let (plan, times) = (&run.plan, run.times);
    let seconds = |ms: u32| f64::from(ms) / 1e3;
    let age = u32::try_from(run.age(now)).unwrap_or(0);
    json!({
        "id": format!("{:x}-{}", plan.id.0, plan.id.1),
        "time": date_text(plan.id.0.saturating_add(LEAD_MS.into())),
        "by": plan.by,
        "what": plan.to_string(),
        "fault": plan.kind,
        "broker": plan.broker,
        "peer": plan.peer,
        "delay_ms": plan.delay_ms,
        "seconds": seconds(run.length_ms()),
        "state": run.stage(now),
        "elapsed_seconds": run.is_open(now).then(|| seconds(age)),
        "detection_seconds": times.detected.map(seconds),
        "failover_seconds": times.failed_over.map(seconds),
        "recovery_seconds": times.recovered.map(|ms| seconds(ms.saturating_sub(run.length_ms()))),
    })
}
