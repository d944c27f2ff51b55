//! Server-side partition assignment.
//!
//! Owns: the two assignors, `uniform` and `range`.
//! Never: leaves a subscribed partition unassigned or assigns it twice; scans all members per
//! topic.
//! Invariants: the same input gives the same result; `uniform` moves no partition that need not move.
//! Source: KIP-848 (assignors); docs/design/kafka.md#newer-protocols.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use model::ids::{PartitionId, TopicId, TopicPartition};

/// Balancing passes for overlapping subscriptions. Each roughly halves the imbalance.
const ROUNDS_MAX: u32 = 16;

/// An assignment strategy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Assignor {
    /// Equal partition counts, with as few moves as possible.
    #[default]
    Uniform,
    /// Contiguous ranges per topic, so that topics of equal size are co-partitioned.
    Range,
}

impl Assignor {
    const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// Its name in the Kafka protocol.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The assignor with this name.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| one.name() == name)
    }

    /// Computes new targets, by subscriber index. Unlisted subscribers keep theirs.
    pub(super) fn assign(self, group: &Demand<'_>) -> Vec<(usize, BTreeSet<TopicPartition>)> {
        match self {
            Self::Uniform => uniform(group),
            Self::Range => range(group),
        }
    }
}

/// A member, as an assignor sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subscriber<'a> {
    /// Member id.
    pub id: &'a str,
    /// Static instance id.
    pub instance: Option<&'a str>,
    /// Index of its subscription in [`Demand::subscriptions`].
    pub subscription: usize,
    /// Its previous target.
    pub target: &'a BTreeSet<TopicPartition>,
}

/// The input of an assignor.
#[derive(Clone, Copy, Debug)]
pub(super) struct Demand<'a> {
    /// All topics with their numbers of partitions.
    pub topics: &'a [(TopicId, u32)],
    /// Ascending topic indexes. Members with equal subscriptions share an entry.
    pub subscriptions: &'a [&'a [usize]],
    /// The members, by id.
    pub subscribers: &'a [Subscriber<'a>],
}

impl Demand<'_> {
    /// By topic: which subscriptions it is in.
    fn subscriptions_of_topics(&self) -> Vec<Vec<usize>> {
        let mut of_topic = vec![Vec::new(); self.topics.len()];
        for (subscription, topics) in self.subscriptions.iter().enumerate() {
            debug_assert!(
                topics.is_sorted(),
                "subscriptions are searched by bisection"
            );
            for topic in *topics {
                of_topic[*topic].push(subscription);
            }
        }
        of_topic
    }
}

const fn place(topic: TopicId, partition: u32) -> TopicPartition {
    TopicPartition {
        topic,
        partition: PartitionId::new(partition),
    }
}

fn range(group: &Demand<'_>) -> Vec<(usize, BTreeSet<TopicPartition>)> {
    let subscribers = group.subscribers;
    // Static members come first, by instance: their share stays when they get another id.
    let mut order: Vec<usize> = (0..subscribers.len()).collect();
    order.sort_by_key(|reader| {
        let one = &subscribers[*reader];
        (one.instance.is_none(), one.instance, one.id)
    });
    let of_topic = group.subscriptions_of_topics();
    // Topics with the same subscribers share one ordered list.
    let mut lines = BTreeMap::<&[usize], Vec<usize>>::new();
    let mut targets = vec![BTreeSet::new(); subscribers.len()];
    for ((topic, partitions), subscriptions) in group.topics.iter().zip(&of_topic) {
        let line = lines.entry(subscriptions).or_insert_with(|| {
            let all = order.iter().copied();
            let is_in = |reader: &usize| {
                let own = subscribers[*reader].subscription;
                subscriptions.binary_search(&own).is_ok()
            };
            all.filter(is_in).collect()
        });
        let mut from = 0_u32;
        for (place_in_line, reader) in line.iter().enumerate() {
            if from == *partitions {
                break;
            }
            let left = u32::try_from(line.len() - place_in_line).unwrap_or(u32::MAX);
            let share = (partitions - from).div_ceil(left);
            let own = (from..from + share).map(|partition| place(*topic, partition));
            targets[*reader].extend(own);
            from += share;
        }
        debug_assert!(
            line.is_empty() || from == *partitions,
            "the ranges cover a subscribed topic"
        );
    }
    changed(targets.into_iter().enumerate(), subscribers)
}

fn uniform(group: &Demand<'_>) -> Vec<(usize, BTreeSet<TopicPartition>)> {
    let mut plan = Plan::new(group);
    if !plan.is_settled() {
        plan.rank();
        // Topics with the fewest subscribers go first: they have the least choice.
        let mut order: Vec<usize> = (0..group.topics.len()).collect();
        order.sort_by_key(|topic| plan.count_readers(*topic));
        for topic in &order {
            plan.deal(*topic);
        }
        for _ in 0..ROUNDS_MAX {
            let moved = order.iter().map(|topic| plan.even_out(*topic));
            if moved.sum::<usize>() == 0 {
                break;
            }
        }
    }
    plan.into_targets()
}

/// Readers by the number of their partitions.
type Ranks = BTreeSet<(usize, usize)>;

/// An assignment in the making.
struct Plan<'a> {
    group: &'a Demand<'a>,
    /// By topic: which subscriptions it is in.
    subscriptions: Vec<Vec<usize>>,
    /// By topic: the index of its first partition. The last element is the total.
    starts: Vec<usize>,
    /// By partition: its owner.
    owners: Vec<Option<usize>>,
    /// By reader: how many partitions it has.
    loads: Vec<usize>,
    /// By reader: whether its target may have changed.
    is_other: Vec<bool>,
    /// By subscription: its members, ranked by load.
    ranks: Vec<Ranks>,
}

impl<'a> Plan<'a> {
    /// Starts from the previous assignments that are still valid.
    fn new(group: &'a Demand<'a>) -> Self {
        let topics = group.topics.iter();
        let places: BTreeMap<TopicId, usize> = topics.map(|(id, _)| *id).zip(0..).collect();
        let mut starts = vec![0];
        let mut count = 0;
        starts.extend(group.topics.iter().map(|(_, partitions)| {
            count += *partitions as usize;
            count
        }));
        let mut plan = Self {
            group,
            subscriptions: group.subscriptions_of_topics(),
            starts,
            owners: vec![None; count],
            loads: vec![0; group.subscribers.len()],
            is_other: vec![false; group.subscribers.len()],
            ranks: vec![Ranks::new(); group.subscriptions.len()],
        };
        for (reader, subscriber) in group.subscribers.iter().enumerate() {
            let own = group.subscriptions[subscriber.subscription];
            for one in subscriber.target {
                let topic = places.get(&one.topic).copied();
                let topic = topic.filter(|topic| own.binary_search(topic).is_ok());
                let owner = topic.and_then(|topic| {
                    let partitions = plan.partitions(topic);
                    let owners = &mut plan.owners[partitions];
                    owners.get_mut(one.partition.get() as usize)
                });
                if let Some(owner @ None) = owner {
                    *owner = Some(reader);
                    plan.loads[reader] += 1;
                } else {
                    plan.is_other[reader] = true;
                }
            }
        }
        debug_assert_eq!(
            plan.starts.len(),
            group.topics.len() + 1,
            "the total follows the last topic"
        );
        plan
    }

    /// Places of a topic's partitions among all.
    fn partitions(&self, topic: usize) -> Range<usize> {
        self.starts[topic]..self.starts[topic + 1]
    }

    /// Whether every partition is assigned and the load is balanced.
    fn is_settled(&self) -> bool {
        let topics = self.subscriptions.iter().enumerate();
        let mut read = topics.filter(|(_, subscriptions)| !subscriptions.is_empty());
        let subscribers = self.group.subscribers.iter().zip(&self.loads);
        let readers = subscribers.filter(|(subscriber, _)| {
            let topics = self.group.subscriptions[subscriber.subscription];
            !topics.is_empty()
        });
        let (least, most) = readers.fold((usize::MAX, 0), |(least, most), (_, load)| {
            (least.min(*load), most.max(*load))
        });
        most <= least.saturating_add(1) && read.all(|(topic, _)| self.is_dealt(topic))
    }

    fn is_dealt(&self, topic: usize) -> bool {
        let owners = &self.owners[self.partitions(topic)];
        owners.iter().all(Option::is_some)
    }

    fn rank(&mut self) {
        debug_assert!(
            self.ranks.iter().all(Ranks::is_empty),
            "members are ranked once"
        );
        let mut ranks = vec![Vec::new(); self.ranks.len()];
        let subscribers = self.group.subscribers.iter().zip(&self.loads);
        for (reader, (subscriber, load)) in subscribers.enumerate() {
            ranks[subscriber.subscription].push((*load, reader));
        }
        self.ranks = ranks.into_iter().map(Ranks::from_iter).collect();
    }

    fn count_readers(&self, topic: usize) -> usize {
        let subscriptions = self.subscriptions[topic].iter();
        subscriptions.map(|one| self.ranks[*one].len()).sum()
    }

    /// The least loaded member of each subscription to a topic, least loaded first.
    fn fronts(&self, topic: usize) -> Ranks {
        let subscriptions = self.subscriptions[topic].iter();
        let fronts = subscriptions.filter_map(|one| self.ranks[*one].first());
        fronts.copied().collect()
    }

    /// Sets a reader's load and keeps `fronts` consistent.
    fn load(&mut self, reader: usize, load: usize, fronts: &mut Ranks) {
        debug_assert_eq!(
            self.loads.get(reader).map(|old| old.abs_diff(load)),
            Some(1),
            "partitions move one at a time"
        );
        let ranks = &mut self.ranks[self.group.subscribers[reader].subscription];
        if let Some(front) = ranks.first() {
            fronts.remove(front);
        }
        debug_assert!(
            ranks.contains(&(self.loads[reader], reader)),
            "ranks mirror the loads"
        );
        ranks.remove(&(self.loads[reader], reader));
        ranks.insert((load, reader));
        fronts.extend(ranks.first());
        self.loads[reader] = load;
        self.is_other[reader] = true;
    }

    /// Assigns unowned partitions to the least loaded members.
    fn deal(&mut self, topic: usize) {
        if self.is_dealt(topic) {
            return;
        }
        let mut fronts = self.fronts(topic);
        for partition in self.partitions(topic) {
            if self.owners[partition].is_some() {
                continue;
            }
            let Some((load, reader)) = fronts.first().copied() else {
                return;
            };
            debug_assert_eq!(self.loads[reader], load, "the fronts are current");
            self.owners[partition] = Some(reader);
            self.load(reader, load + 1, &mut fronts);
        }
        debug_assert!(
            self.is_dealt(topic),
            "every subscribed partition gets an owner"
        );
    }

    /// Moves partitions from the most to the least loaded members. Returns the number moved.
    fn even_out(&mut self, topic: usize) -> usize {
        let partitions = self.partitions(topic);
        let owners = self.owners[partitions.clone()].iter().flatten();
        let most = owners.map(|owner| self.loads[*owner]).max();
        let subscriptions = self.subscriptions[topic].iter();
        let least = subscriptions.filter_map(|one| self.ranks[*one].first());
        let least = least.map(|(load, _)| *load).min();
        if most.unwrap_or_default() <= least.unwrap_or_default() + 1 {
            return 0;
        }
        let mut held = BTreeMap::<usize, Vec<usize>>::new();
        for partition in partitions {
            if let Some(owner) = self.owners[partition] {
                held.entry(owner).or_default().push(partition);
            }
        }
        let givers = held.keys().map(|reader| (self.loads[*reader], *reader));
        let mut givers: Ranks = givers.collect();
        let mut fronts = self.fronts(topic);
        let mut moved = 0;
        while let (Some((least, to)), Some((most, from))) =
            (fronts.first().copied(), givers.pop_last())
        {
            if most <= least + 1 {
                break;
            }
            let Some(partition) = held.get_mut(&from).and_then(Vec::pop) else {
                continue;
            };
            debug_assert_eq!(
                self.owners[partition],
                Some(from),
                "only its owner gives a partition away"
            );
            debug_assert_eq!(self.loads[from], most, "the givers are current");
            debug_assert!(
                self.subscriptions[topic].contains(&self.group.subscribers[to].subscription),
                "only a subscriber gets a partition"
            );
            debug_assert_ne!(from, to, "a move changes the owner");
            givers.insert((most - 1, from));
            givers.remove(&(least, to));
            givers.insert((least + 1, to));
            held.entry(to).or_default().push(partition);
            self.owners[partition] = Some(to);
            self.load(from, most - 1, &mut fronts);
            self.load(to, least + 1, &mut fronts);
            moved += 1;
        }
        moved
    }

    fn into_targets(self) -> Vec<(usize, BTreeSet<TopicPartition>)> {
        debug_assert_eq!(
            self.loads.iter().sum::<usize>(),
            self.owners.iter().flatten().count(),
            "loads mirror the owners"
        );
        let others = self.is_other.iter().enumerate();
        let others = others.filter(|(_, is_other)| **is_other);
        let mut targets: BTreeMap<usize, BTreeSet<TopicPartition>> = others
            .map(|(reader, _)| (reader, BTreeSet::new()))
            .collect();
        for (at, (topic, _)) in self.group.topics.iter().enumerate() {
            let owned = (0..).zip(&self.owners[self.partitions(at)]);
            let owned = owned.filter_map(|(partition, owner)| Some((partition, (*owner)?)));
            for (partition, reader) in owned.filter(|(_, reader)| self.is_other[*reader]) {
                targets
                    .entry(reader)
                    .or_default()
                    .insert(place(*topic, partition));
            }
        }
        changed(targets, self.group.subscribers)
    }
}

/// The targets that changed.
fn changed(
    targets: impl IntoIterator<Item = (usize, BTreeSet<TopicPartition>)>,
    subscribers: &[Subscriber<'_>],
) -> Vec<(usize, BTreeSet<TopicPartition>)> {
    let is_other = |(reader, target): &(usize, BTreeSet<_>)| target != subscribers[*reader].target;
    targets.into_iter().filter(is_other).collect()
}
