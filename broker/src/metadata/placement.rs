//! Which brokers get the replicas of a new partition.
//!
//! Owns: automatic assignment.
//! Never: looks at load; balancing is a later, explicit step.
//! Invariants: depends on nothing but its arguments; replicas of a partition are distinct, and so are their racks as
//! far as possible.
//! Source: docs/design/metadata.md#life-cycle (placement), docs/design/kafka.md#configs.

use std::collections::BTreeMap;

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

/// A broker and its rack. Brokers without a rack count as one rack.
pub type Site<'a> = (BrokerId, Option<&'a str>);

/// Places replicas on active brokers, and on fenced ones only if the active ones are too few. A broker that drains
/// gets none.
pub(super) fn place(image: &Image, spread: Spread) -> Vec<Vec<BrokerId>> {
    let sites = image.serving().map(|id| (id, image.rack(id)));
    let (active, fenced): (Vec<_>, Vec<_>) = sites.partition(|(id, _)| image.is_active(*id));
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
pub fn assign(brokers: &[Site<'_>], spread: Spread) -> Vec<Vec<BrokerId>> {
    let wanted = usize::from(spread.replicas);
    assert!(wanted <= brokers.len(), "fewer brokers than replicas");
    debug_assert!(wanted > 0, "a partition gets a replica");
    let ring = alternate_racks(brokers);
    (spread.first..spread.first.saturating_add(spread.count))
        .map(|partition| choose(&ring, (start(spread.topic), partition as usize), wanted))
        .collect()
}

/// Orders brokers so that neighbours are in different racks. Each round then loads them evenly.
fn alternate_racks<'a>(brokers: &[Site<'a>]) -> Vec<Site<'a>> {
    let mut counts: BTreeMap<Option<&str>, usize> = BTreeMap::new();
    let ranked = brokers.iter().map(|(broker, rack)| {
        let count = counts.entry(*rack).or_default();
        *count += 1;
        (*count, *rack, *broker)
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_unstable();
    ranked
        .into_iter()
        .map(|(_, rack, broker)| (broker, rack))
        .collect()
}

/// The replicas of one partition. Each follower comes from the racks that have the fewest of them so far.
fn choose(ring: &[Site<'_>], (start, partition): (usize, usize), wanted: usize) -> Vec<BrokerId> {
    let leader = (start + partition) % ring.len();
    // Rounds begin with partition 0, so that whole rounds load all brokers alike.
    let mut shift = start / ring.len() + partition / ring.len();
    let mut chosen = vec![ring[leader]];
    while chosen.len() < wanted {
        let behind = ring[leader..].iter().chain(&ring[..leader]);
        let free = behind.filter(|site| !chosen.contains(site));
        let best = least_crowded(free.copied(), &chosen);
        debug_assert!(!best.is_empty(), "there are enough brokers");
        shift %= best.len();
        chosen.push(best[shift]);
    }
    chosen.into_iter().map(|(broker, _)| broker).collect()
}

/// The candidates whose racks have the fewest of `replicas`, in their order.
pub(super) fn least_crowded<'a>(
    candidates: impl Iterator<Item = Site<'a>> + Clone,
    replicas: &[Site<'_>],
) -> Vec<Site<'a>> {
    let crowd = |(_, rack): &Site<'_>| replicas.iter().filter(|(_, other)| other == rack).count();
    let fewest = candidates.clone().map(|site| crowd(&site)).min();
    candidates
        .filter(|site| Some(crowd(site)) == fewest)
        .collect()
}

/// The broker that gets the next replica of a growing partition.
#[must_use]
pub fn next_replica(image: &Image, tp: TopicPartition, state: &PartitionState) -> Option<BrokerId> {
    debug_assert!(state.moving.is_none(), "a moving partition does not grow");
    let site = |id: BrokerId| (id, image.rack(id));
    let is_free = |id: &BrokerId| image.is_fit(*id, tp) && !state.replicas.contains(id);
    let free: Vec<Site<'_>> = image.serving().filter(is_free).map(site).collect();
    let replicas: Vec<Site<'_>> = state.replicas.iter().copied().map(site).collect();
    let best = least_crowded(free.into_iter(), &replicas);
    let turn = start(tp.topic) + tp.partition.get() as usize;
    Some(best.get(turn.checked_rem(best.len())?)?.0)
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
