//! The subscriptions of a group's members.
//!
//! Owns: each distinct subscription, stored once; reference counts of topics.
//! Never: looks at all members: a member that subscribes as others do costs one look-up.
//! Invariants: a name is among [`Names`] while a subscription has it or an expression matches it.
//! Source: KIP-848; docs/design/kafka.md#newer-protocols.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::metadata::TopicKey;
use model::ids::TopicId;
use model::time::Instant;

use super::pattern::{Look, Patterns};
use crate::coordinator::{Topics, TopicsVersion};

/// Topics by name, with id and number of partitions.
pub(super) type Found = BTreeMap<String, (TopicId, u32)>;

/// The subscribed names.
#[derive(Debug, Default)]
pub(super) struct Names {
    /// The reference count of each name.
    counts: BTreeMap<String, usize>,
    /// Names added or removed since the last lookup.
    news: BTreeSet<String>,
}

impl Names {
    /// Adds a reference to a name.
    pub(super) fn add(&mut self, name: &str) {
        if let Some(count) = self.counts.get_mut(name) {
            debug_assert!(*count > 0, "no unused name is kept");
            *count += 1;
        } else {
            self.counts.insert(name.to_owned(), 1);
            self.news.insert(name.to_owned());
        }
    }

    /// Drops a reference to a name.
    pub(super) fn remove(&mut self, name: &str) {
        debug_assert!(
            self.counts.contains_key(name),
            "a name is released once per reference"
        );
        let Some(count) = self.counts.get_mut(name) else {
            return;
        };
        *count -= 1;
        if *count == 0 {
            self.counts.remove(name);
            self.news.insert(name.to_owned());
        }
    }
}

/// A member's handle to a possibly shared subscription.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Share {
    /// Identifies the subscription.
    pub number: u64,
    /// Bytes of its topics: they are added up once.
    pub bytes: usize,
}

/// A subscription that some members have in common.
#[derive(Debug)]
struct Shared {
    share: Share,
    members: usize,
    /// Ascending indexes of its topics among the resolved ones; computed on demand.
    places: Option<Vec<usize>>,
}

/// The subscriptions of one group.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// By topics and expression, which is empty if there is none.
    all: BTreeMap<BTreeSet<String>, BTreeMap<String, Shared>>,
    /// The counter for subscription numbers.
    numbers: u64,
    names: Names,
    /// The expressions.
    pub patterns: Patterns,
    /// The topics version of the last lookup.
    seen: TopicsVersion,
}

impl Subscriptions {
    /// Adds a reference to a subscription.
    pub(super) fn add(&mut self, topics: &BTreeSet<String>, pattern: Option<&str>) -> Share {
        let pattern = pattern.unwrap_or_default();
        let shared = self.all.get_mut(topics);
        if let Some(shared) = shared.and_then(|shared| shared.get_mut(pattern)) {
            debug_assert!(shared.members > 0, "no unused subscription is kept");
            shared.members += 1;
            return shared.share;
        }
        self.numbers += 1;
        let names = topics.iter().map(|name| 64 + name.len());
        let share = Share {
            number: self.numbers,
            bytes: names.sum(),
        };
        let shared = Shared {
            share,
            members: 1,
            places: None,
        };
        let by_pattern = self.all.entry(topics.clone()).or_default();
        by_pattern.insert(pattern.to_owned(), shared);
        for name in topics {
            self.names.add(name);
        }
        if !pattern.is_empty() {
            self.patterns.add(pattern);
        }
        share
    }

    /// Drops a reference to a subscription.
    pub(super) fn remove(&mut self, topics: &BTreeSet<String>, pattern: Option<&str>) {
        let pattern = pattern.unwrap_or_default();
        debug_assert!(
            self.all
                .get(topics)
                .is_some_and(|all| all.contains_key(pattern)),
            "a subscription is released once per member"
        );
        let Some(by_pattern) = self.all.get_mut(topics) else {
            return;
        };
        let Some(shared) = by_pattern.get_mut(pattern) else {
            return;
        };
        shared.members -= 1;
        if shared.members > 0 {
            return;
        }
        by_pattern.remove(pattern);
        if by_pattern.is_empty() {
            self.all.remove(topics);
        }
        for name in topics {
            self.names.remove(name);
        }
        if !pattern.is_empty() {
            self.patterns.remove(pattern);
        }
    }

    /// Forgets the expressions that no subscription has any more.
    pub(super) fn forget_patterns(&mut self) {
        self.patterns.forget_unused(&mut self.names);
    }

    /// Whether a member may subscribe to this topic. After a restart, pattern matches are unknown
    /// for a while.
    pub(super) fn reads(&self, topic: &str) -> bool {
        self.names.counts.contains_key(topic) || !self.patterns.knows_first()
    }

    /// Compares the next names with the expressions, if that is due.
    pub(super) fn match_topics(&mut self, now: Instant, topics: &dyn Topics) -> Look {
        self.patterns.match_topics(now, topics, &mut self.names)
    }

    /// Resolves the subscriptions again. Returns whether the result changed.
    pub(super) fn refresh(&mut self, found: &mut Option<Found>, topics: &dyn Topics) -> bool {
        let resolve = |name: &String| {
            let (_, id, partitions) = topics.resolve(&TopicKey::Name(name.clone()))?;
            Some((id, partitions))
        };
        let version = topics.version();
        let mut is_other = false;
        let news = std::mem::take(&mut self.names.news);
        if let Some(found) = found.as_mut().filter(|_| self.seen == version) {
            for name in news {
                let new = resolve(&name).filter(|_| self.names.counts.contains_key(&name));
                let old = match new {
                    Some(new) => found.insert(name, new),
                    None => found.remove(&name),
                };
                is_other |= old != new;
            }
        } else {
            let names = self.names.counts.keys();
            let all = names.filter_map(|name| Some((name.clone(), resolve(name)?)));
            let all = Some(all.collect());
            is_other |= *found != all;
            *found = all;
            self.seen = version;
        }
        let matched = self.patterns.take_news();
        if is_other || !matched.is_empty() {
            let all = self.all.values_mut().flatten();
            let changed = all.filter(|(pattern, _)| is_other || matched.contains(*pattern));
            changed.for_each(|(_, shared)| shared.places = None);
        }
        is_other || !matched.is_empty()
    }

    /// The topic indexes of each subscription, and the index for each subscription number.
    pub(super) fn places(&mut self, found: &Found) -> (Vec<&[usize]>, BTreeMap<u64, usize>) {
        let all = self.all.values().flat_map(BTreeMap::values);
        let index: BTreeMap<&str, usize> = match all.into_iter().all(|one| one.places.is_some()) {
            true => BTreeMap::new(),
            false => found.keys().map(String::as_str).zip(0..).collect(),
        };
        let mut places: Vec<&[usize]> = Vec::new();
        let mut numbers = BTreeMap::new();
        for (names, by_pattern) in &mut self.all {
            debug_assert!(!by_pattern.is_empty(), "no unused set of topics is kept");
            for (pattern, shared) in by_pattern {
                let own = shared.places.get_or_insert_with(|| {
                    let names = names.iter().chain(self.patterns.topics_of(pattern));
                    let own = names.filter_map(|name| index.get(name.as_str()).copied());
                    own.collect::<BTreeSet<_>>().into_iter().collect()
                });
                debug_assert!(
                    own.last().is_none_or(|last| *last < found.len()),
                    "cached indexes refer to the current topics"
                );
                numbers.insert(shared.share.number, places.len());
                places.push(own);
            }
        }
        debug_assert_eq!(
            numbers.len(),
            places.len(),
            "subscriptions have distinct numbers"
        );
        (places, numbers)
    }
}
