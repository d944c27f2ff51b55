//! Which brokers get the replicas of a new partition.
//!
//! Owns: automatic assignment.
//! Never: looks at load; leadership balance is a later, explicit step.
//! Invariants: depends on nothing but its arguments; replicas of a partition are distinct.
//! Source: docs/design/metadata.md#life-cycle (placement), docs/design/kafka.md#configs.

use model::ids::{BrokerId, TopicId, TopicPartition};

use super::{Image, PartitionState};

/// The partitions to place, and their replication factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Spread {
    /// Spreads topics over different first brokers.
    pub topic: TopicId,
    /// Index of the first partition to place.
    pub first: u32,
    /// The number of partitions.
    pub count: u32,
    /// Replicas of each.
    pub replicas: u16,
}

/// Places replicas on active brokers, and on fenced ones only if the active ones are too few.
pub(super) fn place(image: &Image, spread: Spread) -> Vec<Vec<BrokerId>> {
    let (active, fenced): (Vec<_>, Vec<_>) =
        image.broker_ids().partition(|id| image.is_active(*id));
    debug_assert!(
        !active.is_empty(),
        "the caller checked that a broker is active"
    );
    let replicas = spread
        .replicas
        .min(u16::try_from(active.len()).unwrap_or(u16::MAX));
    let mut assignment = assign(&active, Spread { replicas, ..spread });
    if replicas < spread.replicas {
        let rest = assign(
            &fenced,
            Spread {
                replicas: spread.replicas - replicas,
                ..spread
            },
        );
        debug_assert_eq!(
            rest.len(),
            assignment.len(),
            "both halves cover the same partitions"
        );
        assignment
            .iter_mut()
            .zip(rest)
            .for_each(|(replicas, rest)| replicas.extend(rest));
    }
    debug_assert!(
        assignment
            .iter()
            .all(|one| one.len() == usize::from(spread.replicas)),
        "every partition gets its factor"
    );
    assignment
}

/// Round robin over `brokers`, starting at a broker that the topic id decides. The followers shift from round to
/// round, so that all other brokers share the partitions of a broker that fails.
///
/// # Panics
/// If there are fewer brokers than replicas: the caller checked.
#[must_use]
pub fn assign(brokers: &[BrokerId], spread: Spread) -> Vec<Vec<BrokerId>> {
    let wanted = usize::from(spread.replicas);
    assert!(wanted <= brokers.len(), "fewer brokers than replicas");
    debug_assert!(wanted > 0, "a partition gets a replica");
    (spread.first..spread.first.saturating_add(spread.count))
        .map(|partition| {
            let turn = start(spread.topic) + partition as usize;
            let round = turn / brokers.len();
            let followers = (0..wanted - 1).map(|rank| 1 + (round + rank) % (brokers.len() - 1));
            let steps = std::iter::once(0).chain(followers);
            steps
                .map(|step| brokers[(turn + step) % brokers.len()])
                .collect()
        })
        .collect()
}

/// The broker that gets the next replica of a growing partition.
#[must_use]
pub fn next_replica(image: &Image, tp: TopicPartition, state: &PartitionState) -> Option<BrokerId> {
    let is_free = |id: &BrokerId| image.is_fit(*id, tp) && !state.replicas.contains(id);
    let free: Vec<BrokerId> = image.broker_ids().filter(is_free).collect();
    let turn = start(tp.topic) + tp.partition.get() as usize;
    free.get(turn.checked_rem(free.len())?).copied()
}

/// The position of an added replica among `replicas` others. It varies, because the first follower inherits the lead.
pub(super) fn follower_rank(tp: TopicPartition, replicas: usize) -> usize {
    debug_assert!(replicas > 0, "the preferred replica stays first");
    // Halved, or it would undo the alternation of `next_replica` between two brokers.
    1 + (start(tp.topic) + tp.partition.get() as usize) / 2 % replicas
}

fn start(topic: TopicId) -> usize {
    topic.as_bytes().iter().map(|byte| usize::from(*byte)).sum()
}
