//! When the brokers and the quorum changed their state.
//!
//! Owns: the states of a broker, this broker's observations, and their merge with the controller's.
//! Never: reads a clock; is stored.
//! Invariants: two neighbouring entries of one subject differ; the newest entry of a member is never dropped.
//! Source: docs/cluster-status.md#timeline.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use api::replication::{NodeView, Pulse, Standing};
use serde::{Deserialize, Serialize};

/// Entries beyond the newest of each member: some weeks of a usual cluster.
const ENTRIES_MAX: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NodeState {
    Active,
    Stalled,
    Unreachable,
    Fenced,
    Stopped,
    Removed,
}

impl NodeState {
    pub(crate) fn of(node: &NodeView, pulse: &Pulse) -> Self {
        match node.standing {
            Standing::Stopped => Self::Stopped,
            Standing::Fenced => Self::Fenced,
            Standing::Active if pulse.unreachable.contains(&node.endpoint.id) => Self::Unreachable,
            Standing::Active if node.unfit_cores > 0 => Self::Stalled,
            Standing::Active => Self::Active,
        }
    }
}

/// A subject and its new state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Change {
    Broker(u32, NodeState),
    /// The controller and the voters.
    Quorum(Option<u32>, Vec<u32>),
}

impl Change {
    const fn subject(&self) -> Option<u32> {
        match self {
            Self::Broker(id, _) => Some(*id),
            Self::Quorum(..) => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// Milliseconds since 1970.
    pub(crate) ms: i64,
    pub(crate) change: Change,
}

#[derive(Debug, Default)]
pub(crate) struct Chronicle {
    /// Oldest first.
    entries: Vec<Entry>,
    /// The newest own observation of each subject.
    seen: BTreeMap<Option<u32>, Entry>,
}

impl Chronicle {
    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Takes the present state of every subject. A broker that is missing was removed.
    pub(crate) fn observe(&mut self, ms: i64, present: Vec<Change>) {
        let is_present =
            |subject: &Option<u32>| present.iter().any(|one| one.subject() == *subject);
        let gone = self.seen.extract_if(.., |subject, _| !is_present(subject));
        let gone =
            gone.filter_map(|(subject, _)| Some(Change::Broker(subject?, NodeState::Removed)));
        let mut news: Vec<Entry> = gone.map(|change| Entry { ms, change }).collect();
        for change in present {
            if self
                .seen
                .get(&change.subject())
                .is_none_or(|seen| seen.change != change)
            {
                let entry = Entry { ms, change };
                self.seen.insert(entry.change.subject(), entry.clone());
                news.push(entry);
            }
        }
        if !news.is_empty() {
            self.entries.append(&mut news);
            self.tidy();
        }
    }

    /// Takes the controller's entries for the time that they cover. This broker may have been down or cut off in it.
    pub(crate) fn adopt(&mut self, theirs: &[Entry]) {
        if let Some(first) = theirs.first() {
            self.entries.retain(|own| own.ms < first.ms);
            self.entries.extend_from_slice(theirs);
            self.tidy();
        }
    }

    /// Since when a subject is in this state.
    pub(crate) fn since(&self, change: &Change) -> Option<i64> {
        let newest = self
            .entries
            .iter()
            .rfind(|one| one.change.subject() == change.subject());
        let mut known = newest.into_iter().chain(self.seen.get(&change.subject()));
        known.find(|one| one.change == *change).map(|one| one.ms)
    }

    fn tidy(&mut self) {
        let mut last = BTreeMap::new();
        self.entries.retain(|one| {
            last.insert(one.change.subject(), one.change.clone())
                .as_ref()
                != Some(&one.change)
        });
        let surplus = self.entries.len().saturating_sub(ENTRIES_MAX);
        let newest: BTreeMap<_, _> = self
            .entries
            .iter()
            .map(|one| one.change.subject())
            .zip(0..)
            .collect();
        let mut places = 0..;
        self.entries.retain(|one| {
            let (place, subject) = (places.next(), one.change.subject());
            place >= Some(surplus)
                || place == newest.get(&subject).copied() && self.seen.contains_key(&subject)
        });
    }
}
