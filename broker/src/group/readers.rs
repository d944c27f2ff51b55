//! Members whose partitions the broker assigns: the consumer protocol.
//!
//! Owns: the [`Readers`] of one group: assignments, partition ownership and their persistence.
//! Never: lets two members read one partition: the new owner waits until the old one has released
//! it.
//! Invariants: `statics`, `owners`, `subscriptions`, `bytes` and `said` mirror the members; a
//! response is sent only after its records are durable.
//! Source: docs/design/kafka.md#newer-protocols; KIP-848.

mod assign;
mod beat;
mod classic;
mod commit;
mod convert;
mod keep;
mod load;
mod pattern;
pub(super) mod reconcile;
pub(super) mod records;
mod room;
mod subscriptions;
mod view;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use api::group::consumer::Dialect;
use api::{GroupReply, Origin};
use bytes::Bytes;
use model::ids::{Generation, TopicPartition};

use super::effects::{Effects, TimerKey};
use crate::coordinator::{Deadline, Pace, WriteId};
use assign::Assignor;
use reconcile::Standing;
use records::Part;
use subscriptions::{Found, Share, Subscriptions};

pub(super) use beat::hash_of;
pub(super) use load::Loaded;

/// Bytes of a member besides its texts and its partitions.
const READER_BYTES: usize = 1_024;
/// Bytes of a partition in the sets of its member and among the owners.
const PARTITION_BYTES: usize = 160;

/// State of a member that uses the classic protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ClassicReader {
    /// Its own session timeout, ms.
    pub session_timeout_ms: u32,
    /// (name, metadata), most wanted first.
    pub protocols: Vec<(String, Bytes)>,
}

/// One member.
#[derive(Debug, Default)]
pub(super) struct Reader {
    /// Identifies the member among the owners. A rejoin under a new id gets a new number.
    number: u64,
    /// Static instance id.
    instance: Option<String>,
    /// Rack.
    rack: Option<String>,
    /// Client id.
    client_id: String,
    /// Client address.
    client_host: String,
    /// How long it may take to give up partitions, ms.
    rebalance_timeout_ms: u32,
    /// Topics by name.
    topics: BTreeSet<String>,
    /// Topics by regular expression.
    pattern: Option<String>,
    /// The shared subscription for its topics and pattern.
    subscription: Share,
    /// Its preferred assignor.
    assignor: Option<Assignor>,
    /// Set if it speaks the classic protocol.
    classic: Option<ClassicReader>,
    /// Its reconciliation state.
    standing: Standing,
    /// Its target assignment.
    target: BTreeSet<TopicPartition>,
    /// End of its session.
    session: Deadline,
    /// The deadline for acting on its assignment.
    overdue: Deadline,
    /// Its bytes in the group's total.
    weight: usize,
    /// The client-supplied part of `weight`.
    said: usize,
}

impl Reader {
    const fn dialect(&self) -> Dialect {
        match self.classic {
            Some(_) => Dialect::Classic,
            None => Dialect::Consumer,
        }
    }
}

/// The members of one group, and their shared state.
#[derive(Debug, Default)]
pub(super) struct Readers {
    /// By member id.
    members: BTreeMap<String, Reader>,
    /// Instance id to member id.
    statics: BTreeMap<String, String>,
    /// Rises with every change of members, subscriptions or topics.
    epoch: Generation,
    /// The epoch of the target assignment.
    target_epoch: Generation,
    /// The owner of each partition, including partitions under revocation.
    owners: BTreeMap<TopicPartition, u64>,
    /// The counter for member numbers.
    numbers: u64,
    /// Topics of all subscriptions; `None` until they were looked up after a start.
    topics: Option<Found>,
    /// The stored hash of the topics. After a restart they count as changed only if it differs.
    topics_hash: u64,
    /// The members' subscriptions.
    subscriptions: Subscriptions,
    /// Parts that changed in memory but are not in the log.
    unwritten: BTreeSet<Part>,
    /// Writes in flight, with the parts that they cover.
    writes: BTreeMap<WriteId, BTreeSet<Part>>,
    /// Answers, each with the write that must be durable before.
    waiting: VecDeque<(WriteId, Origin, GroupReply)>,
    /// The group's heartbeat overrides.
    pace: Pace,
    /// Sum of the members' weights.
    bytes: usize,
    /// Total bytes of client-supplied member data.
    said: usize,
}

impl Readers {
    /// The number of members.
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether there are no members.
    pub(super) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Bytes that the members hold.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes + self.subscriptions.patterns.bytes()
    }

    /// Its epoch.
    pub(super) const fn epoch(&self) -> Generation {
        self.epoch
    }

    /// Whether a member may have been told to read this topic.
    pub(super) fn reads(&self, topic: &str) -> bool {
        self.subscriptions.reads(topic)
    }

    fn reweigh(&mut self, id: &str) {
        debug_assert!(self.members.contains_key(id), "only members are weighed");
        if let Some(reader) = self.members.get_mut(id) {
            let said = reader.said(id);
            let weight = said + reader.carried();
            self.said = self.said - reader.said + said;
            self.bytes = self.bytes - reader.weight + weight;
            (reader.said, reader.weight) = (said, weight);
        }
        debug_assert!(self.said <= self.bytes, "client data is part of the total");
    }

    /// Adds a new member.
    fn insert(&mut self, id: &str, mut reader: Reader) {
        self.numbers += 1;
        reader.number = self.numbers;
        let held = reader.standing.held();
        self.owners.extend(held.map(|one| (one, reader.number)));
        if let Some(instance) = &reader.instance {
            self.statics.insert(instance.clone(), id.to_owned());
        }
        (reader.said, reader.weight) = (0, 0);
        let pattern = reader.pattern.as_deref();
        reader.subscription = self.subscriptions.add(&reader.topics, pattern);
        let old = self.members.insert(id.to_owned(), reader);
        assert!(old.is_none(), "a member is put in once");
        self.reweigh(id);
        debug_assert!(
            self.bytes >= READER_BYTES * self.members.len(),
            "every member is counted"
        );
    }

    /// Removes a member and its records.
    fn remove(&mut self, effects: &mut Effects, group: &str, id: &str) -> Option<Reader> {
        let mut reader = self.members.remove(id)?;
        let timers = &mut effects.desk.timers;
        timers.disarm(&mut reader.session, session_key(group, id));
        timers.disarm(&mut reader.overdue, overdue_key(group, id));
        self.bytes -= std::mem::take(&mut reader.weight);
        self.said -= std::mem::take(&mut reader.said);
        let held: Vec<TopicPartition> = reader.standing.held().collect();
        self.release(reader.number, held);
        let pattern = reader.pattern.as_deref();
        self.subscriptions.remove(&reader.topics, pattern);
        if let Some(instance) = &reader.instance
            && self.statics.get(instance).is_some_and(|owner| owner == id)
        {
            self.statics.remove(instance);
        }
        let id = id.to_owned();
        let parts = [
            Part::Member(id.clone()),
            Part::Target(id.clone()),
            Part::Standing(id),
        ];
        self.unwritten.extend(parts);
        debug_assert!(
            !self.members.is_empty() || self.bytes == 0,
            "only members take bytes"
        );
        debug_assert!(
            !self.members.is_empty() || self.owners.is_empty(),
            "only members own partitions"
        );
        debug_assert!(
            self.statics.len() <= self.members.len(),
            "an instance id names a member"
        );
        debug_assert!(
            !self.members.is_empty() || self.said == 0,
            "client data leaves with its member"
        );
        Some(reader)
    }

    fn release(&mut self, number: u64, held: impl IntoIterator<Item = TopicPartition>) {
        debug_assert!(
            (1..=self.numbers).contains(&number),
            "an owner has an issued number"
        );
        for one in held {
            if self.owners.get(&one) == Some(&number) {
                self.owners.remove(&one);
            }
        }
    }

    /// Starts a new group epoch. An epoch without targets absorbs further changes.
    fn begin_epoch(&mut self) {
        debug_assert!(
            self.target_epoch <= self.epoch,
            "targets are never ahead of the group"
        );
        if self.epoch > self.target_epoch {
            return;
        }
        let next = self.epoch.get().checked_add(1);
        let next = next.filter(|next| i32::try_from(*next).is_ok());
        assert!(next.is_some(), "a group has no two billion epochs");
        self.epoch = Generation::new(next.unwrap_or_default());
        self.unwritten.insert(Part::Epoch);
    }
}

pub(super) fn session_key(group: &str, member: &str) -> TimerKey {
    TimerKey::Session {
        group: group.to_owned(),
        member: member.to_owned(),
    }
}

pub(super) fn overdue_key(group: &str, member: &str) -> TimerKey {
    TimerKey::Overdue {
        group: group.to_owned(),
        member: member.to_owned(),
    }
}
