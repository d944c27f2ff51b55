//! The state of the cluster, over HTTP.
//!
//! Owns: `/v1/cluster/status`, `/v1/cluster/timeline` and the cluster's metrics.
//! Never: needs a metadata quorum, or names a topic that the visitor may not describe.
//! Invariants: counts cover all partitions; the list of partitions is bounded.
//! Source: docs/cluster-status.md#status.

pub(crate) mod bulletin;
mod chronicle;
pub(crate) mod elections;
mod findings;
pub(crate) mod levels;
pub(crate) mod moves;
pub(crate) mod stop;
pub(crate) mod watch;

use std::sync::Arc;

use api::access::{Operation, Resource};
use api::replication::{NodeView, Pulse, ReplicationView, Standing, WeakPartition, Weakness};
use api::{Catalogue, ClusterCommand, ClusterReply, Problem, Reply};
use model::ids::BrokerId;
use model::meter::table;
use model::time::words::date_text;
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::ask::Ask;
use crate::broker::serving;
use crate::metrics::Listed;
use bulletin::Bulletins;
use chronicle::{Change, NodeState};

/// Partitions that a status lists, worst first.
const LISTED_MAX: usize = 1_000;

const WEAKNESSES: [Weakness; 4] = [
    Weakness::Offline,
    Weakness::BelowMinimum,
    Weakness::Damaged,
    Weakness::UnderReplicated,
];

/// `GET /v1/cluster/status`.
///
/// # Errors
/// The broker does not serve yet, or no core answers.
pub(crate) async fn status(ask: Ask) -> Result<Answer, Problem> {
    let serving = serving(&ask.desk)?;
    ask.desk.note_watcher();
    let bulletins = bulletin::gather(&ask.desk).await;
    let pulse = pulse(&ask).await?;
    let view = watch::note(&ask.desk, &pulse).ok_or_else(Ask::no_answer)?;
    let mut partitions = json!({ "total": view.partitions, "not_preferred": view.not_preferred });
    for weakness in WEAKNESSES {
        partitions[word(weakness)] = count(&view, weakness).into();
    }
    let visible = view.weak.iter().filter(|one| {
        ask.visitor
            .may(Operation::Describe, Resource::Topic(&one.topic))
    });
    let problems = findings::of(&view, &pulse, &bulletins).into_iter();
    Ok(Answer::json(&json!({
        "cluster": serving.cluster,
        "broker": serving.broker.get(),
        "controller": pulse.controller.map(BrokerId::get),
        "voters": numbers(&pulse.voters),
        "nodes": view.nodes.iter().map(|one| node(&ask, one, &pulse, &bulletins)).collect::<Value>(),
        "partitions": partitions,
        "below_strength": visible.take(LISTED_MAX).map(|one| partition(one, &bulletins)).collect::<Value>(),
        "moves": progress(&ask, &view, &pulse),
        "problems": problems.map(|(what, fix)| json!({ "what": what, "fix": fix })).collect::<Value>(),
    })))
}

/// `GET /v1/cluster/timeline`.
///
/// # Errors
/// The broker does not serve yet, or no core answers.
pub(crate) async fn timeline(ask: Ask) -> Result<Answer, Problem> {
    serving(&ask.desk)?;
    bulletin::gather(&ask.desk).await;
    watch::note(&ask.desk, &*pulse(&ask).await?);
    let chronicle = ask.desk.watch.chronicle.borrow();
    let items = chronicle.entries().iter().map(|entry| {
        let time = date_text(entry.ms);
        match &entry.change {
            Change::Broker(id, state) => json!({ "time": time, "broker": id, "state": state }),
            Change::Quorum(controller, voters) => json!({
                "time": time,
                "broker": null,
                "state": if controller.is_some() { "led" } else { "leaderless" },
                "controller": controller,
                "voters": voters,
            }),
        }
    });
    let items: Vec<Value> = items.collect();
    Ok(Answer::json(
        &json!({ "total": items.len(), "items": items }),
    ))
}

/// The soft state of the cluster. For a lone broker no core is asked.
///
/// # Errors
/// No core answers.
pub(crate) async fn pulse(ask: &Ask) -> Result<Box<Pulse>, Problem> {
    if ask
        .desk
        .state
        .catalogue()
        .is_some_and(|all| all.brokers().len() == 1)
    {
        return Ok(Box::new(Pulse::alone(serving(&ask.desk)?.broker)));
    }
    match ask.visitor.cores()?.ask(ClusterCommand::Pulse).await? {
        Reply::Cluster(ClusterReply::Pulse(pulse)) => Ok(pulse?),
        _ => Err(Ask::no_answer()),
    }
}

/// The cluster's metrics. Those that need the pulse are left out without it.
pub(crate) fn gauges(view: &ReplicationView, pulse: Option<&Pulse>) -> Vec<Listed> {
    let of_nodes = |metric, value: &dyn Fn(&NodeView) -> u64| Listed {
        metric,
        values: view
            .nodes
            .iter()
            .map(|node| (vec![node.endpoint.id.to_string()], value(node)))
            .collect(),
    };
    let weak = WEAKNESSES.map(|weakness| (vec![word(weakness).to_owned()], count(view, weakness)));
    let mut listed = vec![
        of_nodes(table::CLUSTER_ACTIVE, &|node| {
            (node.standing == Standing::Active).into()
        }),
        of_nodes(table::CLUSTER_LEADERS, &|node| node.leaders),
        Listed {
            metric: table::CLUSTER_WEAK,
            values: weak.into(),
        },
    ];
    if let Some(pulse) = pulse {
        listed.push(of_nodes(table::CLUSTER_CONTROLLER, &|node| {
            (pulse.controller == Some(node.endpoint.id)).into()
        }));
        listed.push(of_nodes(table::CLUSTER_LAG, &|node| lag(node, pulse)));
    }
    listed
}

fn catalogue(ask: &Ask) -> Result<Arc<dyn Catalogue>, Problem> {
    ask.desk.state.catalogue().ok_or_else(Ask::no_answer)
}

fn progress(ask: &Ask, view: &ReplicationView, pulse: &Pulse) -> Value {
    let visible = view.moves.iter().filter(|one| {
        ask.visitor
            .may(Operation::Describe, Resource::Topic(&one.topic))
    });
    let items = visible.take(LISTED_MAX).map(|one| {
        json!({
            "topic": one.topic,
            "partition": one.partition.get(),
            "from": numbers(&one.original),
            "to": numbers(&one.target),
            "waits_for": numbers(&one.awaited),
            "throttle": one.throttle,
        })
    });
    // The backlog is measured now and then, so it outlives the last move and follows the first.
    let is_measured = !view.moves.is_empty() && pulse.backlog_bytes > 0;
    json!({
        "partitions": view.moves.len(),
        "bytes_left": is_measured.then_some(pulse.backlog_bytes),
        "seconds_left": pulse.time_left.filter(|_| is_measured).map(|left| left.as_secs() + 1),
        "items": items.collect::<Value>(),
    })
}

fn node(ask: &Ask, node: &NodeView, pulse: &Pulse, bulletins: &Bulletins) -> Value {
    let id = node.endpoint.id;
    let state = NodeState::of(node, pulse);
    let since = ask
        .desk
        .watch
        .chronicle
        .borrow()
        .since(&Change::Broker(id.get(), state));
    let disk = bulletins.get(&id).and_then(|one| one.disk);
    let role = match pulse.voters.contains(&id) {
        _ if pulse.controller == Some(id) => "controller",
        true => "voter",
        false => "observer",
    };
    json!({
        "id": id.get(),
        "host": node.endpoint.host,
        "port": node.endpoint.port,
        "state": state,
        "since": since.map(date_text),
        "role": role,
        "rack": node.endpoint.rack,
        "disk_used_bytes": disk.map(|(free, total)| total.saturating_sub(free)),
        "disk_free_bytes": disk.map(|(free, _)| free),
        "duty": node.duty.word(),
        "staying": node.staying,
        "leaders": node.leaders,
        "replicas": node.replicas,
        "in_sync": node.in_sync,
        "lag": lag(node, pulse),
    })
}

fn partition(weak: &WeakPartition, bulletins: &Bulletins) -> Value {
    let absent = weak
        .view
        .replicas
        .iter()
        .filter(|id| !weak.view.isr.contains(id));
    let behind = absent.map(|id| {
        let reported = || bulletins.get(id)?.reason(&weak.topic, weak.view.partition);
        let reason = match weak.view.offline.contains(id) {
            true => json!("down"),
            false => json!(reported()),
        };
        json!({ "broker": id.get(), "reason": reason })
    });
    json!({
        "topic": weak.topic,
        "partition": weak.view.partition.get(),
        "state": word(weak.weakness),
        "leader": weak.view.leader.map(BrokerId::get),
        "replicas": numbers(&weak.view.replicas),
        "in_sync": numbers(&weak.view.isr),
        "eligible": numbers(&weak.view.elr),
        "damaged": numbers(&weak.holed),
        "behind": behind.collect::<Value>(),
    })
}

fn lag(node: &NodeView, pulse: &Pulse) -> u64 {
    let found = pulse
        .lag
        .iter()
        .find(|(broker, _)| *broker == node.endpoint.id);
    found.map_or(0, |(_, records)| *records)
}

fn count(view: &ReplicationView, weakness: Weakness) -> u64 {
    view.weak
        .iter()
        .filter(|one| one.weakness == weakness)
        .count() as u64
}

const fn word(weakness: Weakness) -> &'static str {
    match weakness {
        Weakness::Offline => "offline",
        Weakness::BelowMinimum => "below_minimum",
        Weakness::Damaged => "damaged",
        Weakness::UnderReplicated => "under_replicated",
    }
}

fn numbers(brokers: &[BrokerId]) -> Value {
    brokers.iter().map(|broker| broker.get()).collect()
}
