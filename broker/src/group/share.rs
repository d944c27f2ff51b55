//! Share groups: members that take records from the same partitions, as from a queue.
//!
//! Owns: [`Share`], the members of one such group and its epoch.
//! Never: knows a record, a lock or a start offset; the leader of each partition does.
//! Invariants: the epoch rises with every change that can change an assignment; `subscribers` and `said` mirror the members;
//! every change that a restart needs is in `changed`.
//! Source: KIP-932, ADR-0052.

mod assign;
mod beat;
mod growth;
mod life;
mod load;
pub(super) mod records;

use std::collections::{BTreeMap, BTreeSet};

use api::group::consumer::{Dialect, ReaderView, ReadersView};
use api::group::share::PROTOCOL_TYPE;
use api::group::{GroupState, GroupView, MemberView};
use bytes::Bytes;
use model::ids::{Generation, TopicId};

use super::effects::Effects;
use super::readers::session_key;
use crate::coordinator::{Deadline, Topics, TopicsVersion};
use growth::Known;
use records::Entry;

pub use growth::Growth;
pub(super) use load::Loaded;

/// The name that tools know for Kafka's only assignor of share groups.
const ASSIGNOR: &str = "simple";
/// Bytes of a member besides its texts.
const WORKER_BYTES: usize = 1_024;
/// Bytes of a subscribed topic besides its name, in the member and in the index.
const TOPIC_BYTES: usize = 128;
/// Copies of a member id: among the members, and in the keys of its timer and its record.
const ID_COPIES: usize = 3;

/// What a member says of itself. It is stored.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Profile {
    rack: Option<String>,
    client_id: String,
    client_host: String,
    topics: BTreeSet<String>,
}

/// One member.
#[derive(Debug, Default)]
struct Worker {
    profile: Profile,
    /// The epoch of the last assignment that it was sent; `None` after a load.
    told: Option<Generation>,
    session: Deadline,
}

/// One share group.
#[derive(Debug)]
pub(super) struct Share {
    /// Group id, for the keys of timers.
    name: String,
    epoch: Generation,
    members: BTreeMap<String, Worker>,
    /// The number of members that subscribe to each topic.
    subscribers: BTreeMap<String, u32>,
    /// The topics that it has subscribed to, now or earlier.
    known: BTreeMap<TopicId, Known>,
    known_bytes: usize,
    /// Added partitions that wait for their queues.
    growth: Option<Growth>,
    /// The topic whose growth failed last. The others come before its next try.
    failed: Option<TopicId>,
    /// The topics that `fingerprint` was computed for.
    seen: Option<TopicsVersion>,
    /// A hash of the ids and sizes of the subscribed topics.
    fingerprint: u64,
    /// Records for the next batch.
    changed: BTreeSet<Entry>,
    /// Bytes of the members.
    said: usize,
}

impl Share {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            // Only a member that joins has epoch 0.
            epoch: Generation::new(1),
            members: BTreeMap::new(),
            subscribers: BTreeMap::new(),
            known: BTreeMap::new(),
            known_bytes: 0,
            growth: None,
            failed: None,
            seen: None,
            fingerprint: 0,
            changed: BTreeSet::from([Entry::Epoch]),
            said: 0,
        }
    }

    /// The number of members.
    pub(super) fn len(&self) -> usize {
        self.members.len()
    }

    /// The bytes that the group holds.
    pub(super) const fn bytes(&self) -> usize {
        self.said + self.known_bytes
    }

    /// Takes the records that must be written.
    pub(super) fn take_changed(&mut self) -> BTreeSet<Entry> {
        std::mem::take(&mut self.changed)
    }

    /// The state that tools show. No member waits for another, so the group never rebalances.
    pub(super) fn state(&self) -> GroupState {
        match self.members.is_empty() {
            true => GroupState::Empty,
            false => GroupState::Stable,
        }
    }

    /// The group as describe shows it.
    pub(super) fn view(&self, topics: &dyn Topics) -> GroupView {
        let members = self.members.iter().map(|(id, worker)| MemberView {
            member: id.clone(),
            instance: None,
            client_id: worker.profile.client_id.clone(),
            client_host: worker.profile.client_host.clone(),
            metadata: Bytes::new(),
            assignment: Bytes::new(),
        });
        let workers = self.members.iter().zip(self.assignments(topics));
        debug_assert_eq!(
            workers.len(),
            self.members.len(),
            "every member has an assignment"
        );
        let workers = workers.map(|((id, worker), assignment)| ReaderView {
            member: id.clone(),
            instance: None,
            rack: worker.profile.rack.clone(),
            epoch: worker.told.or(Some(self.epoch)),
            client_id: worker.profile.client_id.clone(),
            client_host: worker.profile.client_host.clone(),
            topics: worker.profile.topics.iter().cloned().collect(),
            pattern: None,
            target: assignment.clone(),
            assignment,
            dialect: Dialect::Consumer,
        });
        GroupView {
            group: self.name.clone(),
            state: self.state(),
            protocol_type: PROTOCOL_TYPE.to_owned(),
            protocol: ASSIGNOR.to_owned(),
            members: members.collect(),
            readers: Some(Box::new(ReadersView {
                epoch: self.epoch,
                target_epoch: self.epoch,
                assignor: ASSIGNOR,
                members: workers.collect(),
            })),
            streams: None,
        }
    }

    fn insert(&mut self, id: &str, worker: Worker) {
        debug_assert!(
            !worker.session.is_set(),
            "a session begins after the insertion"
        );
        for topic in &worker.profile.topics {
            *self.subscribers.entry(topic.clone()).or_default() += 1;
        }
        self.said += self.weight(id, &worker.profile);
        self.changed.insert(Entry::Member(id.to_owned()));
        let old = self.members.insert(id.to_owned(), worker);
        assert!(old.is_none(), "a member is inserted once");
        debug_assert!(
            self.said >= WORKER_BYTES * self.members.len(),
            "every member is counted"
        );
    }

    fn remove(&mut self, effects: &mut Effects, id: &str) -> Option<Worker> {
        let mut worker = self.members.remove(id)?;
        let timers = &mut effects.desk.timers;
        timers.disarm(&mut worker.session, session_key(&self.name, id));
        for topic in &worker.profile.topics {
            match self.subscribers.get_mut(topic) {
                Some(count @ 2..) => *count -= 1,
                Some(_) | None => _ = self.subscribers.remove(topic),
            }
        }
        self.said -= self.weight(id, &worker.profile);
        self.changed.insert(Entry::Member(id.to_owned()));
        debug_assert!(
            !self.members.is_empty() || self.said == 0,
            "only members take bytes"
        );
        debug_assert!(
            !self.members.is_empty() || self.subscribers.is_empty(),
            "only members subscribe"
        );
        Some(worker)
    }

    /// Announces new assignments, for the present members and topics.
    fn begin_epoch(&mut self, effects: &Effects, topics: &dyn Topics) {
        // The wire has 31 bits. A member of the last epoch then joins again.
        let next = self.epoch.get() % i32::MAX.cast_unsigned() + 1;
        self.epoch = Generation::new(next);
        self.seen = Some(topics.version());
        self.learn_topics(effects, topics);
        self.fingerprint = self.fingerprint_of(topics);
        self.changed.insert(Entry::Epoch);
        debug_assert!(self.epoch.get() > 0, "only a joining member has epoch 0");
    }

    fn weight(&self, id: &str, profile: &Profile) -> usize {
        let topics = profile.topics.iter();
        let topics: usize = topics.map(|name| TOPIC_BYTES + 2 * name.len()).sum();
        let rack = profile.rack.as_ref().map_or(0, String::len);
        let texts = rack + profile.client_id.len() + profile.client_host.len();
        WORKER_BYTES + ID_COPIES * (self.name.len() + id.len()) + texts + topics
    }
}
