//! Elections that an operator asks for.
//!
//! Owns: the plans of preferred and unclean elections.
//! Never: proposes them; the shard that got the command does.
//! Invariants: the hash of an unclean plan covers the partition's record and every log that was compared.
//! Source: docs/cluster-status.md#unclean-election, KIP-460.

use std::collections::BTreeMap;

use api::error::MetadataError;
use api::replication::{Elected, ElectionError, LogView, UncleanPlan};
use crypto::signature::sha256;
use model::ids::{PartitionId, TopicPartition};
use model::wire::Writer;

use super::election::{committed, longest};
use super::message::put_summary;
use crate::metadata::{Election, ElectionKind, Image};
use crate::ports::ReplicaLog;

/// Elections of one request. The entry then stays below 2 MiB.
const ELECTIONS_MAX: usize = 50_000;

/// Characters of a plan's hash. It guards against mistakes, not against attackers.
const HASH_CHARS: usize = 12;

/// Plans preferred elections: one outcome for each partition, and one election for each outcome that is `Ok`.
/// Without a list, it takes every partition that its preferred replica does not lead.
#[must_use]
pub fn plan_preferred(
    image: &Image,
    wanted: Option<Vec<(String, PartitionId)>>,
) -> (Vec<Elected>, Vec<Election>) {
    let wanted = wanted.unwrap_or_else(|| {
        let displaced = image.topics().flat_map(|topic| {
            let records = topic
                .records()
                .filter(|(_, state)| state.leader.as_ref() != state.replicas.first());
            records.map(|(tp, _)| (topic.name.clone(), tp.partition))
        });
        displaced.collect()
    });
    let (mut elections, mut planned) = (Vec::new(), BTreeMap::new());
    let outcomes = wanted.into_iter().map(|(topic, partition)| {
        let result = locate(image, &topic, partition).and_then(|tp| {
            let election = preferred(image, tp)?;
            if elections.len() == ELECTIONS_MAX {
                let what = format!("one request moves at most {ELECTIONS_MAX} leaders; repeat it");
                return Err(MetadataError::LimitReached(what).into());
            }
            if let Some(leader) = planned.insert(tp, election.leader) {
                return Err(ElectionError::NotNeeded(leader));
            }
            elections.push(election);
            Ok(election.leader)
        });
        Elected {
            topic,
            partition,
            result,
        }
    });
    let outcomes: Vec<Elected> = outcomes.collect();
    debug_assert_eq!(
        outcomes.iter().filter(|one| one.result.is_ok()).count(),
        elections.len(),
        "each success is proposed"
    );
    debug_assert!(
        elections.len() <= ELECTIONS_MAX,
        "the elections fit one entry"
    );
    debug_assert_eq!(
        planned.len(),
        elections.len(),
        "a partition is elected once"
    );
    (outcomes, elections)
}

/// Finds a partition by the name of its topic. An operator may have to elect a side partition's leader too.
///
/// # Errors
/// There is no such partition.
pub fn locate(
    image: &Image,
    topic: &str,
    partition: PartitionId,
) -> Result<TopicPartition, ElectionError> {
    image.refuse_view(topic)?;
    let found = image
        .topic_by_name(topic)
        .or_else(|| image.side_by_name(topic));
    let tp = found.map(|topic| TopicPartition {
        topic: topic.id,
        partition,
    });
    tp.filter(|tp| image.partition(*tp).is_some())
        .ok_or(ElectionError::UnknownPartition)
}

/// Plans the election of the longest of `logs`.
///
/// # Errors
/// The partition is gone or has a leader, or there is no log.
pub fn plan_unclean(
    image: &Image,
    tp: TopicPartition,
    logs: &[ReplicaLog],
) -> Result<(UncleanPlan, Election), ElectionError> {
    debug_assert!(
        logs.is_sorted_by_key(|one| one.broker),
        "the same logs give the same hash"
    );
    let state = image.partition(tp).ok_or(ElectionError::UnknownPartition)?;
    if let Some(leader) = state.leader {
        return Err(ElectionError::NotNeeded(leader));
    }
    let best = longest(state, logs, &state.replicas).ok_or(ElectionError::NoReplica)?;
    debug_assert!(
        logs.iter().all(|one| one.log.tp == tp),
        "the hash covers the partition through its summaries"
    );
    debug_assert!(
        state.replicas.contains(&best.broker),
        "the plan lists the log that wins"
    );
    let mut hashed = Writer::new();
    hashed.u32(state.partition_epoch);
    logs.iter()
        .for_each(|one| put_summary(hashed.u32(one.broker.get()), &one.log));
    let view = |ReplicaLog { log, .. }: &ReplicaLog| LogView {
        last_epoch: log.last_epoch,
        end: log.end,
        committed: log.floor,
        is_damaged: log.damage.is_some(),
    };
    let replicas = state
        .replicas
        .iter()
        .map(|id| (*id, logs.iter().find(|one| one.broker == *id).map(view)));
    let plan = UncleanPlan {
        leader: best.broker,
        lost_from: best.log.end,
        committed: committed(state, logs),
        replicas: replicas.collect(),
        eligible: state.elr.clone(),
        hash: sha256(hashed.as_slice())
            .chars()
            .filter(char::is_ascii_alphanumeric)
            .take(HASH_CHARS)
            .collect(),
    };
    let election = Election {
        tp,
        partition_epoch: state.partition_epoch,
        leader: best.broker,
        epoch: best.epoch,
        kind: ElectionKind::Unclean,
    };
    Ok((plan, election))
}

pub(super) fn preferred(image: &Image, tp: TopicPartition) -> Result<Election, ElectionError> {
    let state = image.partition(tp).ok_or(ElectionError::UnknownPartition)?;
    assert!(!state.replicas.is_empty(), "a partition has a replica");
    let leader = state.replicas[0];
    if state.leader == Some(leader) {
        return Err(ElectionError::NotNeeded(leader));
    }
    let broker = image
        .broker(leader)
        .filter(|_| image.may_take_over(leader, tp));
    let epoch = broker
        .ok_or(ElectionError::PreferredUnavailable(leader))?
        .registered_at;
    Ok(Election {
        tp,
        partition_epoch: state.partition_epoch,
        leader,
        epoch,
        kind: ElectionKind::Preferred,
    })
}
