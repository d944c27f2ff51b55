//! Game days: faults that an operator inflicts on purpose.
//!
//! Owns: this broker's part in the steps of a fault, and the exchange of ledgers.
//! Never: ends a fault on time, which the main thread of its target does; sends anything while the game day is off.
//! Invariants: a fault begins only after every active broker has reserved it; each of them audits it.
//! Source: docs/game-day.md#how-it-works, ADR-0048.

mod ledger;
pub(crate) mod requests;
mod stopwatch;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use api::audit::{AuditEvent, AuditResult};
use api::fault::{Fault, Strike};
use api::problem::FAULT_UNFIT;
use futures_util::future::join_all;
use model::ids::BrokerId;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::task::spawn_local;
use tokio::time::sleep;

use crate::calls::{self, kind};
use crate::desk::Desk;
use ledger::{Id, LEAD_MS, Ledger, News, Plan, Stage, Times};

/// The time between two exchanges during a game day. They reach brokers that were away.
const SHARE_PAUSE: Duration = Duration::from_secs(1);

/// The action of a fault in the audit log.
const INFLICT: &str = "INFLICT_FAULT";

#[derive(Debug, Default)]
pub(crate) struct Game {
    ledger: RefCell<Ledger>,
    /// The fault that this process has inflicted on itself.
    inflicted: Cell<Option<Id>>,
    /// Whether the other brokers were asked since the start of the process.
    has_asked: Cell<bool>,
    changed: Notify,
}

/// The request to reserve a fault. The ledger comes along, because the receiver may have just restarted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Reservation {
    news: News,
    plan: Plan,
    is_dry_run: bool,
}

/// Shares the ledger during a game day, as long as the thread lives.
pub(crate) async fn keep(desk: Rc<Desk>) {
    loop {
        desk.game.changed.notified().await;
        while desk.game.ledger.borrow().is_live(desk.uptime_ms()) {
            sleep(SHARE_PAUSE).await;
            share(&desk).await;
        }
    }
}

/// Exchanges ledgers with all other brokers, also with fenced ones.
async fn share(desk: &Rc<Desk>) {
    join_all(desk.peers().into_iter().map(|(id, _)| share_with(desk, id))).await;
    desk.game.has_asked.set(true);
}

/// Does the same without waiting for brokers that do not answer.
fn spread(desk: &Rc<Desk>) {
    let desk = Rc::clone(desk);
    spawn_local(async move { share(&desk).await });
}

/// Returns whether the broker answered.
async fn share_with(desk: &Rc<Desk>, broker: BrokerId) -> bool {
    let theirs = calls::send(desk, broker, kind::SHARE, &news(desk)).await;
    theirs.map(|theirs| merge(desk, theirs)).is_some()
}

fn news(desk: &Desk) -> News {
    desk.game.ledger.borrow().news(desk.uptime_ms())
}

fn merge(desk: &Rc<Desk>, news: News) {
    let begun = desk.game.ledger.borrow_mut().merge(desk.uptime_ms(), news);
    if let Some(plan) = begun {
        witness(desk, plan);
    }
    settle(desk);
}

/// Acts on a change of the ledger: a disarmed game day ends the fault of this broker.
fn settle(desk: &Desk) {
    desk.game.changed.notify_one();
    let (now, mut ledger) = (desk.uptime_ms(), desk.game.ledger.borrow_mut());
    if ledger.is_disarmed()
        && let Some(id) = desk.game.inflicted.take()
        && let Some(run) = ledger
            .run(id)
            .filter(|run| run.stage(now) == Stage::Running)
    {
        let lifted = Some(u32::try_from(run.age(now)).unwrap_or(0));
        ledger.note(
            id,
            Times {
                lifted,
                ..Times::default()
            },
        );
        desk.operator.inflict(None);
    }
}

/// Logs and audits a fault that begins, and times it unless this broker suffers from it.
fn witness(desk: &Rc<Desk>, plan: Plan) {
    tracing::warn!(by = plan.by, "game day: {plan}");
    desk.access.record(AuditEvent {
        principal: plan.by.clone(),
        address: plan.address,
        action: INFLICT,
        resource: format!("broker:{}", plan.broker),
        result: AuditResult::Allowed,
        rule: plan.to_string(),
    });
    if !plan.hit().any(|id| is_own(desk, id)) {
        spawn_local(stopwatch::time(Rc::clone(desk), plan));
    }
}

fn is_own(desk: &Desk, broker: BrokerId) -> bool {
    desk.state.serving().is_some_and(|own| own.broker == broker)
}

/// Whether this process has begun its own kill.
pub(crate) fn is_kill_pending(desk: &Desk) -> bool {
    let (now, ledger) = (desk.uptime_ms(), desk.game.ledger.borrow());
    let own = desk.game.inflicted.get().and_then(|id| ledger.run(id));
    own.is_some_and(|run| run.plan.fault() == Fault::Kill && run.is_open(now))
}

pub(crate) fn handle_share(desk: &Rc<Desk>, theirs: News) -> News {
    merge(desk, theirs);
    news(desk)
}

/// # Errors
/// The game day is not armed, another fault is under way, or this broker is the target and would not recover.
pub(crate) fn handle_reserve(desk: &Rc<Desk>, wanted: Reservation) -> Result<(), Problem> {
    merge(desk, wanted.news);
    if is_own(desk, BrokerId::new(wanted.plan.broker)) {
        check_recovery(desk, &wanted.plan)?;
    }
    let (now, mut ledger) = (desk.uptime_ms(), desk.game.ledger.borrow_mut());
    match wanted.is_dry_run {
        true => ledger.check(now),
        false => ledger.reserve(now, wanted.plan),
    }
}

fn check_recovery(desk: &Desk, plan: &Plan) -> Result<(), Problem> {
    let held = match plan.fault() {
        Fault::Pause => Duration::from_secs(plan.seconds.into()),
        Fault::SlowDisk(delay) => delay,
        Fault::Kill | Fault::Cut(_) => Duration::ZERO,
    };
    // A write that is held back looks like a stalled disk, and a long stall ends the process.
    let held_max = desk.limits.fence * 2 / 3;
    let restart = (plan.fault() == Fault::Kill).then(|| desk.operator.restart_obstacle());
    let obstacle = match restart.flatten() {
        Some(why) => format!("could not start again: {why}"),
        _ if held > held_max => format!(
            "exits when a write stalls for {} s, so a pause or a delay can last {} s at most",
            desk.limits.fence.as_secs(),
            held_max.as_secs()
        ),
        _ => return Ok(()),
    };
    Err(Problem::new(
        FAULT_UNFIT,
        format!("broker {} {obstacle}", plan.broker),
    ))
}

pub(crate) fn handle_release(desk: &Desk, id: Id) {
    desk.game.ledger.borrow_mut().release(id);
}

/// Begins the reserved fault on its target, which is this broker. The target tells the others, so the asker may go away.
///
/// # Errors
/// The reservation has lapsed, or the game day is no longer armed.
pub(crate) fn handle_begin(desk: &Rc<Desk>, id: Id) -> Result<News, Problem> {
    let plan = desk.game.ledger.borrow_mut().begin(desk.uptime_ms(), id)?;
    desk.game.inflicted.set(Some(id));
    if plan.fault() == Fault::Kill {
        // The successor would not know the process, and its load would go on.
        desk.benchmarks.end();
    }
    desk.operator.inflict(Some(Strike {
        fault: plan.fault(),
        lead: Duration::from_millis(LEAD_MS.into()),
        length: Duration::from_millis(plan.length_ms().into()),
    }));
    witness(desk, plan);
    spread(desk);
    settle(desk);
    Ok(news(desk))
}

/// Reads a reservation as another broker might send it, and uses it.
pub(crate) fn check(bytes: &[u8]) {
    let Some(Reservation { news, plan, .. }) = calls::decode(kind::RESERVE, bytes) else {
        return;
    };
    let (mut ledger, id) = (Ledger::default(), plan.id);
    ledger.merge(1, news);
    drop(ledger.reserve(2, plan).and_then(|()| ledger.begin(3, id)));
    drop(ledger.news(4));
    assert!(
        !ledger.is_live(1 << 40),
        "every arming and every fault ends"
    );
}
