//! Elections by command, over HTTP.
//!
//! Owns: their form as JSON.
//! Never: compares a hash; the broker does.
//! Invariants: an unclean election without `accept_loss` changes nothing.
//! Source: docs/cluster-status.md#unclean-election.

use api::metadata::TopicKey;
use api::problem::{BAD_BODY, NO_ELECTION, OTHER_LOSS, UNKNOWN_PARTITION, UNKNOWN_TOPIC};
use api::replication::{ElectionError, UncleanElection, UncleanPlan};
use api::{ClusterCommand, ClusterReply, Problem, Reply};
use model::ids::PartitionId;
use model::offset::LeaderEpoch;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::answer::Answer;
use crate::ask::Ask;
use crate::body::Whole;

/// All partitions, those of a topic, or one.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Chosen {
    topic: Option<String>,
    partition: Option<Whole>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Unclean {
    topic: String,
    partition: Whole,
    accept_loss: Option<String>,
}

/// `POST /v1/cluster/elections`.
///
/// # Errors
/// A named partition does not exist, or the elections were not committed.
pub(crate) async fn preferred(ask: Ask) -> Result<Answer, Problem> {
    let command = ClusterCommand::Elect(chosen(&ask, object(&ask)?)?);
    let Reply::Cluster(ClusterReply::Elected(outcomes)) = ask.visitor.cores()?.ask(command).await?
    else {
        return Err(Ask::no_answer());
    };
    let mut items = Vec::new();
    for one in outcomes? {
        let (preferred, is_elected) = match one.result {
            Ok(leader) => (leader, true),
            Err(ElectionError::PreferredUnavailable(replica)) => (replica, false),
            Err(ElectionError::NotNeeded(_)) => continue,
            Err(error) => return Err(problem(&one.topic, one.partition, error)),
        };
        items.push(json!({ "topic": one.topic, "partition": one.partition.get(), "preferred": preferred.get(), "elected": is_elected }));
    }
    Ok(Answer::json(&json!({ "items": items })))
}

/// `POST /v1/cluster/elections/unclean`.
///
/// # Errors
/// The partition needs no election or cannot have one, or the hash is wrong.
pub(crate) async fn unclean(ask: Ask) -> Result<Answer, Problem> {
    let Unclean {
        topic,
        partition,
        accept_loss,
    } = object(&ask)?;
    let (partition, is_elected) = (index(partition), accept_loss.is_some());
    let wanted = UncleanElection {
        topic: topic.clone(),
        partition,
        accepted: accept_loss,
    };
    let command = ClusterCommand::ElectUnclean(Box::new(wanted));
    let Reply::Cluster(ClusterReply::ElectedUnclean(plan)) =
        ask.visitor.cores()?.ask(command).await?
    else {
        return Err(Ask::no_answer());
    };
    let plan = plan.map_err(|error| problem(&topic, partition, error))?;
    if is_elected {
        tracing::warn!(
            topic,
            partition = partition.get(),
            leader = plan.leader.get(),
            lost_from = plan.lost_from.get(),
            "an operator accepted the loss of records in an unclean election"
        );
    }
    Ok(Answer::json(&json!({
        "elected": is_elected,
        "leader": plan.leader.get(),
        "lost_from": plan.lost_from.get(),
        "committed": plan.committed.get(),
        "replicas": replicas(&plan),
        "hash": plan.hash,
    })))
}

/// Reads the body. Serde alone would also take an array for a struct.
pub(super) fn object<T: DeserializeOwned>(ask: &Ask) -> Result<T, Problem> {
    serde_json::from_value(Value::Object(ask.body_as()?))
        .map_err(|error| Problem::new(BAD_BODY, error.to_string()))
}

pub(super) fn chosen(
    ask: &Ask,
    wanted: Chosen,
) -> Result<Option<Vec<(String, PartitionId)>>, Problem> {
    let find = |topic: &String| {
        let catalogue = ask.desk.state.catalogue()?;
        catalogue.topic(&TopicKey::Name(topic.clone()))
    };
    match (wanted.topic, wanted.partition) {
        (None, None) => Ok(None),
        (None, Some(_)) => Err(Problem::new(
            UNKNOWN_PARTITION,
            "a partition needs its topic",
        )),
        (Some(topic), Some(partition)) => {
            let unknown = format!("there is no partition {topic}/{}", partition.0);
            let partition = index(partition);
            find(&topic)
                .filter(|found| {
                    found
                        .partitions
                        .iter()
                        .any(|one| one.partition == partition)
                })
                .ok_or_else(|| Problem::new(UNKNOWN_PARTITION, unknown))?;
            Ok(Some(vec![(topic, partition)]))
        }
        (Some(topic), None) => {
            let found = find(&topic)
                .ok_or_else(|| Problem::new(UNKNOWN_TOPIC, format!("there is no topic {topic}")))?;
            Ok(Some(
                found
                    .partitions
                    .iter()
                    .map(|one| (topic.clone(), one.partition))
                    .collect(),
            ))
        }
    }
}

fn replicas(plan: &UncleanPlan) -> Value {
    let replicas = plan.replicas.iter().map(|(broker, log)| {
        json!({
            "broker": broker.get(),
            "answers": log.is_some(),
            "eligible": plan.eligible.contains(broker),
            "last_epoch": log.and_then(|log| log.last_epoch).map(LeaderEpoch::get),
            "end": log.map(|log| log.end.get()),
            "committed": log.map(|log| log.committed.get()),
            "damaged": log.map(|log| log.is_damaged),
        })
    });
    replicas.collect()
}

pub(super) fn index(partition: Whole) -> PartitionId {
    PartitionId::new(u32::try_from(partition.0).unwrap_or(u32::MAX))
}

fn problem(topic: &str, partition: PartitionId, error: ElectionError) -> Problem {
    let kind = match error {
        ElectionError::Metadata(error) => return error.into(),
        ElectionError::UnknownPartition => UNKNOWN_PARTITION,
        ElectionError::OtherPlan => OTHER_LOSS,
        ElectionError::NotNeeded(_)
        | ElectionError::PreferredUnavailable(_)
        | ElectionError::NoReplica => NO_ELECTION,
    };
    Problem::new(kind, format!("{topic}/{partition}: {error}"))
}
