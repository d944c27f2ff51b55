//! The problems of a cluster, each with its remedy.
//!
//! Owns: their wording and order.
//! Never: names a topic, or gives a line to each partition or broker.
//! Invariants: a cluster without findings has a controller, and all its replicas are in sync.
//! Source: docs/cluster-status.md#status.

use std::collections::BTreeSet;

use api::moves::Duty;
use api::replication::{NodeView, Pulse, ReplicationView, Standing, WeakPartition, Weakness};
use model::ids::BrokerId;

use super::bulletin::{Bulletins, Reason};

/// What is wrong, and what to do.
type Finding = (String, String);

const UNCLEAN: &str = "rapidmq cluster elect --unclean TOPIC/PARTITION";

/// The findings, most urgent first.
pub(super) fn of(view: &ReplicationView, pulse: &Pulse, bulletins: &Bulletins) -> Vec<Finding> {
    let quorum = pulse.controller.is_none().then(|| {
        let (voters, needed) = (
            named(pulse.voters.iter().copied()),
            pulse.voters.len() / 2 + 1,
        );
        (
            "no controller answers: leaders cannot change, and this view may be old".to_owned(),
            format!(
                "{needed} of the voters ({voters}) must run and reach each other and this broker"
            ),
        )
    });
    let wait = || "wait; all brokers must be running for this".to_owned();
    let members = view
        .nodes
        .iter()
        .filter(|node| node.duty != Duty::Leaving)
        .count();
    let due = [5, 3]
        .into_iter()
        .find(|due| *due <= members)
        .filter(|due| pulse.voters.len() < *due);
    let promotion = due.map(|due| {
        (
            format!("the metadata quorum has not grown to {due} voters yet"),
            wait(),
        )
    });
    let growth = (view.growing > 0).then(|| {
        (
            format!("{} partition(s) wait for further replicas", view.growing),
            wait(),
        )
    });
    let pair = (view.nodes.len() == 2).then(|| {
        (
            "a cluster of two brokers tolerates no failure".to_owned(),
            "add a third: rapidmq cluster invite".to_owned(),
        )
    });
    let all = [quorum]
        .into_iter()
        .chain(of_partitions(view))
        .chain(of_nodes(view, pulse, bulletins))
        .chain(of_replicas(bulletins))
        .chain(of_moves(view))
        .chain([promotion, growth, pair]);
    all.flatten().collect()
}

fn of_partitions(view: &ReplicationView) -> [Option<Finding>; 5] {
    let with = |weakness| view.weak.iter().filter(move |one| one.weakness == weakness);
    let is_awaited = |one: &WeakPartition, id: &BrokerId| {
        one.view.elr.contains(id) && one.view.offline.contains(id)
    };
    let (waiting, lost): (Vec<_>, Vec<_>) = with(Weakness::Offline)
        .partition(|one| one.view.replicas.iter().any(|id| is_awaited(one, id)));
    let (short, damaged): (Vec<_>, Vec<_>) = (
        with(Weakness::BelowMinimum).collect(),
        with(Weakness::Damaged).collect(),
    );
    let finding = |all: &[&WeakPartition], what: &str, fix| {
        (!all.is_empty()).then(|| (format!("{} partition(s) {what}", all.len()), fix))
    };
    let awaited = replicas(&waiting, is_awaited);
    let missing = replicas(&short, |one, id| !one.view.isr.contains(id));
    let (all_damaged, damaged): (Vec<_>, Vec<_>) = damaged
        .into_iter()
        .partition(|one| one.view.replicas.iter().all(|id| one.holed.contains(id)));
    let holed = replicas(&damaged, |one, id| one.holed.contains(id));
    [
        finding(
            &waiting,
            "have no leader: their complete replicas are down",
            format!("start {awaited}; if that is impossible: {UNCLEAN}"),
        ),
        finding(
            &lost,
            "have no leader: no replica is known to be complete",
            format!("if this lasts, see what an election would lose: {UNCLEAN}"),
        ),
        finding(
            &short,
            "refuse acks=all: too few replicas are in sync",
            format!("bring back {missing}, or lower min.insync.replicas"),
        ),
        finding(
            &all_damaged,
            "have unreadable records on every replica",
            "if this lasts, no replica has some records; the brokers' logs name the offsets and what to do".to_owned(),
        ),
        finding(
            &damaged,
            "have a replica with unreadable records",
            format!("wait for the repair from another replica, and check the disk of {holed}"),
        ),
    ]
}

fn of_nodes(view: &ReplicationView, pulse: &Pulse, bulletins: &Bulletins) -> [Option<Finding>; 5] {
    let finding = |applies: &dyn Fn(&NodeView) -> bool, what: &str, fix: &str| {
        let ids: Vec<_> = view
            .nodes
            .iter()
            .filter(|node| applies(node))
            .map(|node| node.endpoint.id)
            .collect();
        (!ids.is_empty()).then(|| {
            (
                format!("{}: {what}", named(ids.into_iter())),
                fix.to_owned(),
            )
        })
    };
    let led = || {
        view.weak
            .iter()
            .filter(|one| one.view.leader.is_some())
            .map(|one| &one.view)
    };
    let is_behind = |id| led().any(|one| one.replicas.contains(&id) && !one.isr.contains(&id));
    let is_explained = |id| {
        let reasons = bulletins.get(&id).map(|one| &one.reasons);
        reasons.is_some_and(|all| !all.is_empty() && !all.contains_key(&Reason::CatchingUp))
    };
    let is_active = |node: &NodeView| node.standing == Standing::Active;
    let start = "start the process; if it runs, check its log and the network to its peer port";
    [
        finding(
            &|node| node.standing == Standing::Fenced,
            "down, or cut off from the controller",
            start,
        ),
        finding(
            &|node| is_active(node) && pulse.unreachable.contains(&node.endpoint.id),
            "not reachable from this broker",
            start,
        ),
        finding(
            &|node| node.standing == Standing::Stopped,
            "stopped",
            "start the process again before you stop another",
        ),
        finding(
            &|node| node.unfit_cores > 0,
            "a core or the disk stalls",
            "check the load and the disk of the machine",
        ),
        finding(
            &|node| {
                is_active(node) && is_behind(node.endpoint.id) && !is_explained(node.endpoint.id)
            },
            "replicas are catching up",
            "wait; if the lag does not fall, check the log, the disk and the network",
        ),
    ]
}

/// The replicas that will not get in sync by waiting.
fn of_replicas(bulletins: &Bulletins) -> [Option<Finding>; 5] {
    let finding = |reason, what: &str, fix: &str| {
        let counts = bulletins
            .iter()
            .filter_map(|(id, one)| Some((*id, *one.reasons.get(&reason)?)));
        let count = counts
            .clone()
            .map(|(_, count)| count)
            .fold(0, u64::saturating_add);
        let brokers = named(counts.map(|(id, _)| id));
        (count > 0).then(|| {
            (
                format!("{brokers}: {count} replica(s) {what}"),
                fix.to_owned(),
            )
        })
    };
    [
        finding(
            Reason::Diverged,
            "have diverged: they hold committed records that the leader lacks",
            "save that data directory and check the leader's disk; to give the records up, replace the disk",
        ),
        finding(
            Reason::DiskFull,
            "cannot catch up: the disk is full",
            "free space there, shorten the retention, or move partitions away; they go on by themselves",
        ),
        finding(
            Reason::LeaderUnreachable,
            "cannot catch up: they do not reach their leader",
            "check the network to the leader's peer port, and its peer-advertise",
        ),
        finding(
            Reason::DiskSlow,
            "catch up slowly: the disk does not keep up",
            "check the disk and its other users, or move partitions away",
        ),
        finding(
            Reason::Throttled,
            "catch up slowly: a throttle applies",
            "raise or delete {leader,follower}.replication.throttled.rate in the brokers' configs",
        ),
    ]
}

fn of_moves(view: &ReplicationView) -> [Option<Finding>; 2] {
    let ids = |applies: &dyn Fn(&NodeView) -> bool| -> Vec<BrokerId> {
        let nodes = view.nodes.iter().filter(|node| applies(node));
        nodes.map(|node| node.endpoint.id).collect()
    };
    let is_awaited = |id| view.moves.iter().any(|one| one.awaited.contains(&id));
    let missed = ids(&|node| node.standing != Standing::Active && is_awaited(node.endpoint.id));
    let unfinished = ids(&|node| node.duty != Duty::Serving && node.staying > 0);
    [
        (!missed.is_empty()).then(|| {
            (
                format!("moves wait for {}", named(missed.into_iter())),
                "start the process, or decommission that broker too".to_owned(),
            )
        }),
        (!unfinished.is_empty()).then(|| {
            (
                format!(
                    "{}: should be emptied, but some replicas are not moving",
                    named(unfinished.into_iter())
                ),
                "repeat `rapidmq cluster drain` or `decommission`, or end it with --cancel"
                    .to_owned(),
            )
        }),
    ]
}

fn replicas(
    partitions: &[&WeakPartition],
    applies: impl Fn(&WeakPartition, &BrokerId) -> bool,
) -> String {
    named(partitions.iter().flat_map(|one| {
        one.view
            .replicas
            .iter()
            .copied()
            .filter(|id| applies(one, id))
    }))
}

fn named(brokers: impl Iterator<Item = BrokerId>) -> String {
    let ids: Vec<String> = brokers
        .collect::<BTreeSet<_>>()
        .iter()
        .map(BrokerId::to_string)
        .collect();
    let noun = if ids.len() == 1 { "broker" } else { "brokers" };
    format!("{noun} {}", ids.join(", "))
}
