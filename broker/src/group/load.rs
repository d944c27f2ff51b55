//! Replay of the offsets topic.
//!
//! Owns: the replayed state of a loading partition, and the groups built from it.
//! Never: answers anything; writes anything.
//! Invariants: the last record of a key wins; a commit to an earlier topic of the same name is
//! dropped; restored members keep generation and assignment and get a whole session, so that a
//! quick restart does not rebalance.
//! Source: docs/design/kafka.md#classic-groups.

use std::collections::{BTreeMap, BTreeSet};

use api::metadata::TopicKey;
use model::batch::Outcome;
use model::ids::{ProducerId, TopicId, TopicPartition};
use model::time::{Now, Timestamp};

use super::effects::{Effects, OffsetKey};
use super::readers::Loaded;
use super::readers::records::Part;
use super::records::{self, GroupValue, MemberValue, OffsetValue, RecordError, RecordKey};
use super::state::{Group, Member, Phase};
use super::{share, streams};
use crate::coordinator::{Deadline, Replayed, Topics, WriteId};

/// The state replayed so far.
#[derive(Debug, Default)]
pub(super) struct Loading {
    offsets: BTreeMap<String, BTreeMap<OffsetKey, Offset>>,
    /// Offset commits of open transactions, by producer.
    undecided: BTreeMap<ProducerId, Vec<(String, OffsetKey, Offset)>>,
    /// The number of offsets replayed, which orders the commits.
    read: u64,
    groups: BTreeMap<String, (GroupValue, Timestamp)>,
    /// Members of the consumer protocol, by group.
    readers: BTreeMap<String, Loaded>,
    /// Streams groups.
    streams: BTreeMap<String, streams::Loaded>,
    /// Share groups.
    shares: BTreeMap<String, share::Loaded>,
    /// Topics that were deleted meanwhile.
    pub deleted_topics: BTreeSet<String>,
}

/// A commit and its position in the replay.
type Offset = (OffsetValue, WriteId);

impl Loading {
    /// Replays one record.
    ///
    /// # Errors
    /// The record is of an unknown version or malformed; nothing changed.
    pub(super) fn replay(&mut self, record: Replayed<'_>) -> Result<(), RecordError> {
        let Replayed {
            key,
            value,
            timestamp,
            transaction,
        } = record;
        match records::decode_key(key)? {
            RecordKey::Offset {
                group,
                topic,
                partition,
            } => {
                let key = OffsetKey { topic, partition };
                match value {
                    Some(value) => {
                        let value = records::decode_offset(value)?;
                        self.read += 1;
                        let loaded = (value, WriteId(self.read));
                        match transaction {
                            Some(producer) => {
                                let held = self.undecided.entry(producer).or_default();
                                held.push((group, key, loaded));
                            }
                            None => self.commit(group, key, loaded),
                        }
                    }
                    None => self.forget(&group, &key),
                }
            }
            RecordKey::Group { group } => match value {
                Some(value) => {
                    let value = records::decode_group(value)?;
                    if let Some(loaded) = self.readers.get_mut(&group) {
                        loaded.drop_members();
                    }
                    self.groups.insert(group, (value, timestamp));
                }
                None => {
                    self.groups.remove(&group);
                    if let Some(loaded) = self.readers.get_mut(&group) {
                        loaded.replay(Part::Classic, None, timestamp)?;
                    }
                }
            },
            RecordKey::Readers {
                group,
                part: Part::Streams(piece),
            } => {
                let loaded = self.streams.entry(group).or_default();
                loaded.replay(piece, value, timestamp)?;
            }
            RecordKey::Readers {
                group,
                part: Part::Share(entry),
            } => self.shares.entry(group).or_default().replay(entry, value)?,
            RecordKey::Readers { group, part } => {
                let is_group = value.is_some() && part == Part::Epoch;
                let loaded = self.readers.entry(group.clone()).or_default();
                loaded.replay(part, value, timestamp)?;
                if is_group && self.groups.remove(&group).is_some() {
                    loaded.drop_classic();
                }
            }
        }
        Ok(())
    }

    /// The later of two commits wins. A transactional commit is ordered by its write, not by its
    /// marker.
    fn commit(&mut self, group: String, key: OffsetKey, loaded: Offset) {
        debug_assert!(
            loaded.1 <= WriteId(self.read),
            "a commit is ordered by its place in the replay"
        );
        let offsets = self.offsets.entry(group).or_default();
        if offsets.get(&key).is_none_or(|known| known.1 < loaded.1) {
            offsets.insert(key, loaded);
        }
    }

    /// A producer's transaction is decided.
    pub(super) fn decide(&mut self, producer: ProducerId, outcome: Outcome) {
        let held = self.undecided.remove(&producer).unwrap_or_default();
        if outcome == Outcome::Committed {
            for (group, key, loaded) in held {
                self.commit(group, key, loaded);
            }
        }
    }

    fn forget(&mut self, group: &str, key: &OffsetKey) {
        for held in self.undecided.values_mut() {
            held.retain(|(name, one, _)| name != group || one != key);
        }
        if let Some(offsets) = self.offsets.get_mut(group) {
            offsets.remove(key);
            if offsets.is_empty() {
                self.offsets.remove(group);
            }
        }
    }

    /// Drops commits to earlier topics of the same name. The broker may have stopped before writing
    /// their tombstones, and the topic may have been recreated. This changes only memory, so it
    /// repeats at every start.
    pub(super) fn drop_stale(&mut self, topics: &dyn Topics) {
        let mut present = BTreeMap::<String, Option<TopicId>>::new();
        for offsets in self.offsets.values_mut() {
            offsets.retain(|key, (value, _)| {
                let Some(committed_to) = value.topic_id else {
                    return true;
                };
                let resolve = || topics.resolve(&TopicKey::Name(key.topic.clone()));
                let present = present
                    .entry(key.topic.clone())
                    .or_insert_with(|| resolve().map(|(_, id, _)| id));
                present.is_none_or(|id| id == committed_to)
            });
        }
    }

    /// Builds groups from the replayed state.
    pub(super) fn into_groups(
        mut self,
        effects: &mut Effects,
        now: Now,
        partition: TopicPartition,
        topics: &dyn Topics,
    ) -> Vec<Group> {
        let mut undecided = BTreeMap::<String, Vec<(ProducerId, OffsetKey, Offset)>>::new();
        for (producer, held) in std::mem::take(&mut self.undecided) {
            for (group, key, loaded) in held {
                let of_group = undecided.entry(group).or_default();
                of_group.push((producer, key, loaded));
            }
        }
        self.readers.retain(|_, loaded| !loaded.is_nothing());
        self.streams.retain(|_, loaded| !loaded.is_nothing());
        self.shares.retain(|_, loaded| !loaded.is_nothing());
        let names = self.offsets.keys().chain(self.groups.keys());
        let names = names.chain(self.shares.keys());
        let names = names.chain(self.readers.keys()).chain(self.streams.keys());
        let names: BTreeSet<String> = names.chain(undecided.keys()).cloned().collect();
        let mut groups = Vec::with_capacity(names.len());
        for name in names {
            let mut group = Group::new(name, partition, now.wall);
            if let Some((value, timestamp)) = self.groups.remove(&group.name) {
                restore(&mut group, effects, now, value, timestamp);
            }
            if let Some(loaded) = self.readers.remove(&group.name) {
                loaded.restore(&mut group, effects, now);
            }
            if let Some(loaded) = self.streams.remove(&group.name) {
                loaded.restore(&mut group, effects, (now, topics));
            }
            if let Some(loaded) = self.shares.remove(&group.name) {
                loaded.restore(&mut group, effects, (now, topics));
            }
            for (key, (value, write)) in self.offsets.remove(&group.name).unwrap_or_default() {
                group.offsets.apply(key, value, write);
            }
            for (producer, key, (value, write)) in undecided.remove(&group.name).unwrap_or_default()
            {
                group.offsets.hold(producer, (key, value, write));
            }
            group.set_expiry_timer(effects, now.instant);
            group.recount_memory(effects);
            groups.push(group);
        }
        debug_assert!(self.offsets.is_empty(), "every commit found its group");
        debug_assert!(undecided.is_empty(), "every open commit found its group");
        debug_assert!(self.groups.is_empty(), "every classic group is restored");
        debug_assert!(self.readers.is_empty(), "every consumer group is restored");
        debug_assert!(self.streams.is_empty(), "every streams group is restored");
        debug_assert!(self.shares.is_empty(), "every share group is restored");
        groups
    }
}

/// Restores a group's members.
fn restore(
    group: &mut Group,
    effects: &mut Effects,
    now: Now,
    value: GroupValue,
    timestamp: Timestamp,
) {
    debug_assert_eq!(
        group.phase,
        Phase::Empty,
        "the classic record is restored first"
    );
    group.has_records = true;
    group.protocol_type = value.protocol_type;
    group.generation = value.generation;
    group.since = value.since.unwrap_or(timestamp);
    group.protocol = value.protocol.unwrap_or_default();
    for record in value.members {
        if group.members.contains_key(&record.id) {
            continue;
        }
        let id = record.id.clone();
        let member = restored_member(
            &group.protocol,
            effects.config.session_timeout_min_ms,
            record,
        );
        group.insert(id.clone(), member);
        group.refresh(effects, now.instant, &id);
    }
    if !group.members.is_empty() {
        group.phase = Phase::Stable;
    }
    match value.leader {
        Some(leader) if group.members.contains_key(&leader) => group.leader = Some(leader),
        None if group.phase == Phase::Stable => group.prepare_rebalance(effects, now),
        Some(_) | None => {}
    }
}

fn restored_member(protocol: &str, session_min_ms: u32, record: MemberValue) -> Member {
    Member {
        instance: record.instance,
        client_id: record.client_id,
        client_host: record.client_host,
        session_timeout_ms: record.session_timeout_ms.max(session_min_ms),
        rebalance_timeout_ms: record.rebalance_timeout_ms,
        protocols: vec![(protocol.to_owned(), record.subscription)],
        assignment: record.assignment,
        join: None,
        sync: None,
        is_new: false,
        session: Deadline::default(),
        weight: 0,
    }
}
