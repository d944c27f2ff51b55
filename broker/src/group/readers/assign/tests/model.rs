//! Reference assignors, which scan all members for each topic.
//!
//! Owns: the results that the fast assignors must match.
//! Never: runs outside of tests.
//! Invariants: those of the assignors.
//! Source: KIP-848 (assignors).

use super::*;

/// A member, as an assignor sees it.
#[derive(Clone, Debug)]
pub(super) struct Subscriber<'a> {
    /// Member id.
    pub id: &'a str,
    /// Static instance id.
    pub instance: Option<&'a str>,
    /// Indexes of its topics in the list of topics, ascending.
    pub topics: Vec<usize>,
    /// Its previous target.
    pub target: &'a BTreeSet<TopicPartition>,
}

/// By topic: who subscribes to it.
fn subscribers_of(topics: usize, subscribers: &[Subscriber<'_>]) -> Vec<Vec<usize>> {
    let mut of_topic = vec![Vec::new(); topics];
    for (reader, subscriber) in subscribers.iter().enumerate() {
        for topic in &subscriber.topics {
            of_topic[*topic].push(reader);
        }
    }
    of_topic
}

pub(super) fn range(
    topics: &[(TopicId, u32)],
    subscribers: &[Subscriber<'_>],
) -> Vec<BTreeSet<TopicPartition>> {
    let mut targets = vec![BTreeSet::new(); subscribers.len()];
    let of_topic = subscribers_of(topics.len(), subscribers);
    for ((topic, partitions), mut readers) in topics.iter().zip(of_topic) {
        // Static members come first, by instance: their share stays when they get another id.
        readers.sort_by_key(|reader| {
            let one = &subscribers[*reader];
            (one.instance.is_none(), one.instance, one.id)
        });
        let count = readers.len();
        let mut from = 0_u32;
        for (place_in_line, reader) in readers.into_iter().enumerate() {
            let left = u32::try_from(count - place_in_line).unwrap_or(u32::MAX);
            let share = (partitions - from).div_ceil(left);
            let own = (from..from + share).map(|partition| place(*topic, partition));
            targets[reader].extend(own);
            from += share;
        }
    }
    targets
}

pub(super) fn uniform(
    topics: &[(TopicId, u32)],
    subscribers: &[Subscriber<'_>],
) -> Vec<BTreeSet<TopicPartition>> {
    let mut plan = Plan::new(topics, subscribers);
    // Topics with the fewest subscribers go first: they have the least choice.
    let mut order: Vec<usize> = (0..topics.len()).collect();
    order.sort_by_key(|topic| plan.readers[*topic].len());
    for topic in &order {
        plan.deal(*topic);
    }
    for _ in 0..ROUNDS_MAX {
        let moved = order.iter().map(|topic| plan.even_out(*topic));
        if moved.sum::<usize>() == 0 {
            break;
        }
    }
    plan.into_targets(topics)
}

/// An assignment in the making.
struct Plan {
    /// By topic: who subscribes to it.
    readers: Vec<Vec<usize>>,
    /// By topic and partition: who reads it.
    owners: Vec<Vec<Option<usize>>>,
    /// By reader: how many partitions it has.
    loads: Vec<usize>,
}

impl Plan {
    /// Starts from the previous assignments that are still valid.
    fn new(topics: &[(TopicId, u32)], subscribers: &[Subscriber<'_>]) -> Self {
        let places: BTreeMap<TopicId, usize> = topics.iter().map(|(id, _)| *id).zip(0..).collect();
        let of_topic = |(_, partitions): &(TopicId, u32)| vec![None; *partitions as usize];
        let mut owners: Vec<Vec<Option<usize>>> = topics.iter().map(of_topic).collect();
        let mut loads = vec![0; subscribers.len()];
        for (reader, subscriber) in subscribers.iter().enumerate() {
            for one in subscriber.target {
                let topic = places.get(&one.topic).copied();
                let topic = topic.filter(|topic| subscriber.topics.binary_search(topic).is_ok());
                let owner = topic.and_then(|topic| {
                    let partition = one.partition.get() as usize;
                    owners[topic].get_mut(partition)
                });
                if let Some(owner @ None) = owner {
                    *owner = Some(reader);
                    loads[reader] += 1;
                }
            }
        }
        Self {
            readers: subscribers_of(topics.len(), subscribers),
            owners,
            loads,
        }
    }

    fn ranks(&self, readers: impl Iterator<Item = usize>) -> BTreeSet<(usize, usize)> {
        readers.map(|reader| (self.loads[reader], reader)).collect()
    }

    /// Assigns unowned partitions to the least loaded members.
    fn deal(&mut self, topic: usize) {
        if self.owners[topic].iter().all(Option::is_some) {
            return;
        }
        let mut ranks = self.ranks(self.readers[topic].iter().copied());
        for owner in self.owners[topic]
            .iter_mut()
            .filter(|owner| owner.is_none())
        {
            let Some((load, reader)) = ranks.pop_first() else {
                return;
            };
            *owner = Some(reader);
            self.loads[reader] = load + 1;
            ranks.insert((load + 1, reader));
        }
    }

    /// Moves partitions from the most to the least loaded members. Returns the number moved.
    fn even_out(&mut self, topic: usize) -> usize {
        let mut ranks = self.ranks(self.readers[topic].iter().copied());
        let is_even = match (ranks.first(), ranks.last()) {
            (Some((least, _)), Some((most, _))) => most - least <= 1,
            _ => true,
        };
        if is_even {
            return 0;
        }
        let mut held = BTreeMap::<usize, Vec<usize>>::new();
        for (partition, owner) in self.owners[topic].iter().enumerate() {
            held.entry(owner.unwrap_or_default())
                .or_default()
                .push(partition);
        }
        let mut givers = self.ranks(held.keys().copied());
        let mut moved = 0;
        while let (Some((least, to)), Some((most, from))) =
            (ranks.first().copied(), givers.last().copied())
        {
            if most <= least + 1 {
                break;
            }
            givers.remove(&(most, from));
            let Some(partition) = held.get_mut(&from).and_then(Vec::pop) else {
                continue;
            };
            ranks.remove(&(most, from));
            ranks.insert((most - 1, from));
            givers.insert((most - 1, from));
            ranks.remove(&(least, to));
            givers.remove(&(least, to));
            ranks.insert((least + 1, to));
            givers.insert((least + 1, to));
            held.entry(to).or_default().push(partition);
            self.owners[topic][partition] = Some(to);
            self.loads[from] -= 1;
            self.loads[to] += 1;
            moved += 1;
        }
        moved
    }

    fn into_targets(self, topics: &[(TopicId, u32)]) -> Vec<BTreeSet<TopicPartition>> {
        let mut targets = vec![BTreeSet::new(); self.loads.len()];
        for ((topic, _), owners) in topics.iter().zip(&self.owners) {
            for (partition, owner) in (0..).zip(owners) {
                if let Some(reader) = owner {
                    targets[*reader].insert(place(*topic, partition));
                }
            }
        }
        targets
    }
}
