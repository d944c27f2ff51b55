//! The checks that a supervisor needs to start and stop the brokers of a cluster one by one.
//!
//! Owns: whether this broker is empty, has caught up since its start, and should wait before a stop.
//! Never: names a topic, a broker or a number, because these checks answer without a login.
//! Invariants: the partitions are visited at most once per image, however often strangers ask.
//! Source: docs/moving.md#before-a-stop, ADR-0049.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use api::plans::Dependent;
use api::replication::{ReplicationView, Standing};
use model::ids::BrokerId;

use super::Check;
use crate::state::State;
use crate::state::member::Summary;

/// The check of `/health/stop` that fails while a replica copies, which could then stand in for this broker.
pub const CATCH_UP: &str = "catch-up";
/// The check of `/health/stop` that fails while a broker is down, which could stand in for this one.
pub const BROKERS: &str = "brokers";

/// The checks that are shown without a login.
pub(super) const PUBLIC: [&str; 4] = ["empty", CATCH_UP, BROKERS, "replicas"];

/// `/health/empty`.
pub(super) fn empty(state: &State) -> Vec<Check> {
    vec![check(
        "empty",
        match state.member.is_empty.load(Ordering::SeqCst) {
            true => Ok("the broker has no data and waits for its seeds"),
            false => Err("the broker has data, or is joining a cluster"),
        },
        "nothing; this check only keeps another broker from founding a second cluster",
    )]
}

/// The part of `/health/ready` that paces a rolling restart. A broker that is alone has none.
pub(super) fn caught_up(state: &State) -> Option<Check> {
    state.catalogue().filter(|all| all.members().len() > 1)?;
    let latch = &state.member.has_caught_up;
    if !latch.load(Ordering::Relaxed) && summary(state).is_some_and(|own| !own.is_behind) {
        latch.store(true, Ordering::Relaxed);
    }
    Some(check(
        "in-sync",
        match latch.load(Ordering::Relaxed) {
            true => Ok("the broker has caught up since its start"),
            false => Err("the broker still copies what it missed"),
        },
        "wait; `rapidmq cluster status` shows its lag",
    ))
}

/// `/health/stop`.
pub(super) fn stop(state: &State) -> Vec<Check> {
    let own = summary(state).unwrap_or_default();
    vec![
        check(
            CATCH_UP,
            match own.awaits_replica {
                true => Err("a partition needs this broker until another replica has caught up"),
                false => Ok("no stop waits for a replica"),
            },
            "wait; `rapidmq cluster status` shows the lag",
        ),
        check(
            BROKERS,
            match own.awaits_broker {
                true => {
                    Err("a partition or the quorum needs this broker while another one is down")
                }
                false => Ok("no stop waits for a broker"),
            },
            "start the other broker first",
        ),
        check(
            "replicas",
            match own.is_needed {
                true => Err("a partition has too few other in-sync replicas"),
                false => Ok("every partition can do without this broker"),
            },
            "`rapidmq cluster may-stop` names the partitions",
        ),
    ]
}

fn check(name: &'static str, found: Result<&str, &str>, fix: &'static str) -> Check {
    Check {
        name,
        is_ok: found.is_ok(),
        found: found.unwrap_or_else(|failed| failed).to_owned(),
        fix,
    }
}

/// `None` until the broker serves.
fn summary(state: &State) -> Option<Summary> {
    let (own, catalogue) = (state.serving()?.broker, state.catalogue()?);
    if let Some((seen, summary)) = &*state.member.last.borrow()
        && Arc::ptr_eq(seen, &catalogue)
    {
        return Some(*summary);
    }
    let summary = summarize(own, &catalogue.replication(), &catalogue.dependents(own));
    state.member.last.send_replace(Some((catalogue, summary)));
    Some(summary)
}

fn summarize(own: BrokerId, view: &ReplicationView, stranded: &[Dependent]) -> Summary {
    let inactive = view
        .nodes
        .iter()
        .filter(|one| one.standing != Standing::Active);
    let down = BTreeSet::from_iter(inactive.map(|one| one.endpoint.id));
    // Nobody can catch up with a partition that has no leader.
    let led = view.weak.iter().filter(|one| one.view.leader.is_some());
    let lagging = BTreeSet::from_iter(led.flat_map(|one| {
        let missing = one
            .view
            .replicas
            .iter()
            .filter(|id| !one.view.isr.contains(id));
        missing.map(|id| (&*one.topic, one.view.partition, *id))
    }));
    // A throttled move may take days, and must not hold up a restart of its target.
    let arriving = BTreeSet::from_iter(view.moves.iter().flat_map(|one| {
        let new = one.awaited.iter().filter(|id| !one.original.contains(id));
        new.map(|id| (&*one.topic, one.partition, *id))
    }));
    let needed = BTreeSet::from_iter(stranded.iter().map(|one| (&*one.topic, one.partition)));
    let (absent, copying): (Vec<_>, Vec<_>) = lagging
        .union(&arriving)
        .filter(|(topic, partition, _)| needed.contains(&(*topic, *partition)))
        .map(|(.., id)| *id)
        .partition(|id| down.contains(id));
    // The image does not name the voters, so any broker may be one.
    let spare_voters = if view.nodes.len() < 5 { 1 } else { 2 };
    // With half of the brokers down, the whole cluster is being stopped.
    let is_ending = 2 * down.len() >= view.nodes.len();
    Summary {
        is_behind: lagging.difference(&arriving).any(|(.., id)| *id == own),
        is_needed: !needed.is_empty(),
        awaits_replica: !is_ending
            && (!copying.is_empty() || (view.growing > 0 && !needed.is_empty())),
        awaits_broker: !is_ending && (!absent.is_empty() || down.len() >= spare_voters),
    }
}
