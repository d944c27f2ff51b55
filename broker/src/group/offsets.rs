//! Committed offsets: OffsetCommit, OffsetFetch and their tombstones.
//!
//! Owns: [`OffsetTable`] and the validation of committers.
//! Never: shows an offset whose record is not durable.
//! Invariants: of two writes to one offset the later one wins, whatever the order of their reports.
//! Source: docs/design/kafka.md#classic-groups (OffsetCommit, OffsetFetch).

use std::collections::BTreeMap;
use std::ops::Bound;

use api::GroupReply;
use api::error::GroupError;
use api::group::{Committed, CommittedOffsets, CommittedQuery, MemberKey, OffsetToCommit};
use api::metadata::TopicKey;
use api::transaction::Identity;
use model::batch::Outcome;
use model::ids::{PartitionId, ProducerId, TopicId};
use model::limits::OFFSET_METADATA_UNITS_MAX;
use model::time::{Now, Timestamp};

use super::effects::{Effects, ElementResult, OffsetKey, Write};
use super::records::{self, OffsetValue};
use super::state::{Group, Phase};
use crate::coordinator::{Record, Topics, WriteId};

/// A committed offset and the write that brought it.
#[derive(Debug)]
pub(super) struct OffsetEntry {
    /// The committed value.
    pub value: OffsetValue,
    write: WriteId,
}

/// The committed offsets of one group.
#[derive(Debug, Default)]
pub(super) struct OffsetTable {
    /// By topic, then partition. No inner map is empty.
    topics: BTreeMap<String, BTreeMap<PartitionId, OffsetEntry>>,
    /// Commits in flight.
    pending: BTreeMap<OffsetKey, usize>,
    /// Offset commits of open transactions, by producer.
    undecided: BTreeMap<ProducerId, BTreeMap<OffsetKey, OffsetEntry>>,
    /// Sum of [`weight`] over the durable ones.
    bytes: usize,
}

/// A durable commit that takes effect if its transaction commits.
pub(super) type Undecided = (OffsetKey, OffsetValue, WriteId);

/// Bytes of a committed offset besides its metadata.
const OFFSET_BYTES: usize = 128;

const fn weight(value: &OffsetValue) -> usize {
    OFFSET_BYTES + value.metadata.len()
}

impl OffsetTable {
    /// Makes a durable commit visible, unless a later one already is.
    pub(super) fn apply(&mut self, key: OffsetKey, value: OffsetValue, write: WriteId) {
        let entries = self.topics.entry(key.topic).or_default();
        if entries
            .get(&key.partition)
            .is_none_or(|entry| entry.write <= write)
        {
            self.bytes += weight(&value);
            let old = entries.insert(key.partition, OffsetEntry { value, write });
            self.bytes -= old.map_or(0, |entry| weight(&entry.value));
        }
    }

    /// Keeps a durable commit until its transaction is decided.
    pub(super) fn hold(&mut self, producer: ProducerId, (key, value, write): Undecided) {
        self.bytes += weight(&value);
        let held = self.undecided.entry(producer).or_default();
        let old = held.insert(key, OffsetEntry { value, write });
        self.bytes -= old.map_or(0, |entry| weight(&entry.value));
    }

    /// Applies or discards a producer's commits when its transaction ends.
    pub(super) fn decide(&mut self, producer: ProducerId, outcome: Outcome) {
        let held = self.undecided.remove(&producer).unwrap_or_default();
        for (key, OffsetEntry { value, write }) in held {
            self.bytes -= weight(&value);
            if outcome == Outcome::Committed {
                self.apply(key, value, write);
            }
        }
        debug_assert!(
            self.bytes >= OFFSET_BYTES * (self.topics.len() + self.undecided.len()),
            "the remaining offsets stay counted"
        );
    }

    /// Producers of transactions that are not decided.
    pub(super) fn undecided(&self) -> impl Iterator<Item = ProducerId> {
        self.undecided.keys().copied()
    }

    /// Whether a transaction that is not decided commits this offset.
    pub(super) fn is_undecided(&self, key: &OffsetKey) -> bool {
        let mut held = self.undecided.values();
        held.any(|held| held.contains_key(key))
    }

    /// Carries out a durable tombstone, unless a later commit is visible.
    pub(super) fn forget(&mut self, key: &OffsetKey, write: WriteId) {
        self.forget_undecided(key, write);
        let Some(entries) = self.topics.get_mut(&key.topic) else {
            return;
        };
        debug_assert!(!entries.is_empty(), "no topic without offsets is kept");
        if entries
            .get(&key.partition)
            .is_some_and(|entry| entry.write < write)
        {
            let old = entries.remove(&key.partition);
            self.bytes -= old.map_or(0, |entry| weight(&entry.value));
        }
        if entries.is_empty() {
            self.topics.remove(&key.topic);
        }
        debug_assert!(
            self.bytes == 0 || !self.topics.is_empty() || !self.undecided.is_empty(),
            "only offsets take bytes"
        );
    }

    /// Drops open transactional commits of a deleted offset, so that a later marker cannot restore
    /// it.
    fn forget_undecided(&mut self, key: &OffsetKey, write: WriteId) {
        let mut freed = 0;
        self.undecided.retain(|_, held| {
            debug_assert!(!held.is_empty(), "no producer without offsets is kept");
            let is_older = |_: &OffsetKey, entry: &mut OffsetEntry| entry.write < write;
            let old = held.extract_if(key..=key, is_older);
            freed += old.map(|(_, entry)| weight(&entry.value)).sum::<usize>();
            !held.is_empty()
        });
        self.bytes -= freed;
    }

    /// Bytes of the durable commits.
    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Bytes by which commits of these would grow the table, in a producer's transaction if there is one.
    fn growth(
        &self,
        offsets: &[(OffsetKey, OffsetValue)],
        transaction: Option<ProducerId>,
    ) -> usize {
        let old = |key: &OffsetKey| match transaction {
            None => self.get(&key.topic, key.partition),
            Some(producer) => self
                .undecided
                .get(&producer)
                .and_then(|held| held.get(key))
                .map(|entry| &entry.value),
        };
        let one = |(key, value): &(OffsetKey, OffsetValue)| {
            weight(value).saturating_sub(old(key).map_or(0, weight))
        };
        offsets.iter().map(one).sum()
    }

    /// A commit was handed to the log.
    fn begin(&mut self, key: &OffsetKey) {
        *self.pending.entry(key.clone()).or_default() += 1;
    }

    /// A commit was reported.
    pub(super) fn end(&mut self, key: &OffsetKey) {
        let Some(count) = self.pending.get_mut(key) else {
            return;
        };
        debug_assert!(*count > 0, "no count of zero is kept");
        *count = count.saturating_sub(1);
        if *count == 0 {
            self.pending.remove(key);
        }
    }

    /// The durable commit.
    pub(super) fn get(&self, topic: &str, partition: PartitionId) -> Option<&OffsetValue> {
        self.topics
            .get(topic)?
            .get(&partition)
            .map(|entry| &entry.value)
    }

    /// Every durable commit, in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, PartitionId, &OffsetValue)> {
        self.iter_after(None)
    }

    /// Every durable commit after one, in order.
    pub(super) fn iter_after(
        &self,
        seen: Option<&(String, PartitionId)>,
    ) -> impl Iterator<Item = (&str, PartitionId, &OffsetValue)> {
        let from = seen.map_or(Bound::Unbounded, |(topic, _)| {
            Bound::Included(topic.as_str())
        });
        let topics = self.topics.range::<str, _>((from, Bound::Unbounded));
        topics.flat_map(move |(topic, entries)| {
            let seen = seen.filter(|(name, _)| name == topic);
            let from = seen.map_or(Bound::Unbounded, |(_, at)| Bound::Excluded(*at));
            let entries = entries.range((from, Bound::Unbounded));
            entries.map(|(partition, entry)| (topic.as_str(), *partition, &entry.value))
        })
    }

    /// Commits of the topics that `is_wanted` accepts, in order: durable, pending and undecided ones.
    pub(super) fn keys_where(&self, is_wanted: impl Fn(&str) -> bool) -> Vec<OffsetKey> {
        let wanted = self.topics.iter().filter(|(topic, _)| is_wanted(topic));
        let durable = wanted.flat_map(|(topic, entries)| {
            entries.keys().map(|partition| OffsetKey {
                topic: topic.clone(),
                partition: *partition,
            })
        });
        let pending = self.pending.keys().filter(|key| is_wanted(&key.topic));
        let undecided = self.undecided.values().flat_map(BTreeMap::keys);
        let undecided = undecided.filter(|key| is_wanted(&key.topic));
        let known = durable.chain(pending.cloned());
        let mut keys: Vec<OffsetKey> = known.chain(undecided.cloned()).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    /// Every commit, including pending and undecided ones.
    pub(super) fn all_keys(&self) -> Vec<OffsetKey> {
        self.keys_where(|_| true)
    }

    /// Whether a commit of this offset is durable, in flight or undecided.
    pub(super) fn contains(&self, key: &OffsetKey) -> bool {
        self.is_pending(key)
            || self.is_undecided(key)
            || self.get(&key.topic, key.partition).is_some()
    }

    /// Whether a commit of this offset is in flight.
    pub(super) fn is_pending(&self, key: &OffsetKey) -> bool {
        self.pending.contains_key(key)
    }

    /// Whether any commit is in flight, or not decided.
    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty() || !self.undecided.is_empty()
    }
}

/// One commit request after its topics were looked up.
#[derive(Debug, Default)]
pub(super) struct CommitPlan {
    /// One per element of the request, in its order.
    pub results: Vec<ElementResult>,
    /// The offsets to write.
    pub offsets: Vec<(OffsetKey, OffsetValue)>,
}

impl CommitPlan {
    /// Looks every element up.
    pub(super) fn new(offsets: Vec<OffsetToCommit>, now: Timestamp, topics: &dyn Topics) -> Self {
        let mut plan = Self::default();
        for element in offsets {
            let result = match check_element(&element, topics) {
                Ok((topic, id)) => {
                    let value = OffsetValue {
                        position: element.position,
                        metadata: element.metadata,
                        committed_at: now,
                        topic_id: Some(id),
                    };
                    plan.offsets.push((
                        OffsetKey {
                            topic,
                            partition: element.partition,
                        },
                        value,
                    ));
                    Ok(())
                }
                Err(error) => Err(error),
            };
            plan.results
                .push((element.topic, element.partition, result));
        }
        plan
    }

    /// Refuses the elements that fail a check.
    pub(super) fn refuse(
        &mut self,
        check: impl Fn(&OffsetKey, &OffsetValue) -> Result<(), GroupError>,
    ) {
        debug_assert_eq!(
            self.results
                .iter()
                .filter(|(_, _, result)| result.is_ok())
                .count(),
            self.offsets.len(),
            "each accepted element has an offset"
        );
        let mut offsets = std::mem::take(&mut self.offsets).into_iter();
        let results = self.results.iter_mut().map(|(_, _, result)| result);
        for result in results.filter(|result| result.is_ok()) {
            let Some((key, value)) = offsets.next() else {
                return;
            };
            match check(&key, &value) {
                Ok(()) => self.offsets.push((key, value)),
                Err(error) => *result = Err(error),
            }
        }
    }

    /// The response to a rejected committer. Unknown partitions keep their own error.
    pub(super) fn not_admitted(self, error: GroupError) -> Vec<ElementResult> {
        let refuse = |(topic, partition, result): ElementResult| match result {
            Ok(()) | Err(GroupError::MetadataTooLarge) => (topic, partition, Err(error)),
            Err(_) => (topic, partition, result),
        };
        self.results.into_iter().map(refuse).collect()
    }
}

/// Replaces every success by an error: the write failed.
pub(super) fn fail_results(results: Vec<ElementResult>, error: GroupError) -> Vec<ElementResult> {
    let fail =
        |(topic, partition, result): ElementResult| (topic, partition, result.and(Err(error)));
    results.into_iter().map(fail).collect()
}

/// The error for a topic that is not there.
pub(super) const fn unknown_topic(key: &TopicKey) -> GroupError {
    match key {
        TopicKey::Name(_) => GroupError::UnknownTopicOrPartition,
        TopicKey::Id(_) => GroupError::UnknownTopicId,
    }
}

/// Whether commit metadata fits the limit, which Java counts in UTF-16 code units.
fn fits(metadata: &str) -> bool {
    metadata.len() <= OFFSET_METADATA_UNITS_MAX
        || metadata.encode_utf16().count() <= OFFSET_METADATA_UNITS_MAX
}

/// Name and id of the topic.
fn check_element(
    element: &OffsetToCommit,
    topics: &dyn Topics,
) -> Result<(String, TopicId), GroupError> {
    let found = topics
        .resolve(&element.topic)
        .ok_or_else(|| unknown_topic(&element.topic))?;
    let (name, id, partitions) = found;
    if element.partition.get() >= partitions {
        return Err(GroupError::UnknownTopicOrPartition);
    }
    if !fits(&element.metadata) {
        return Err(GroupError::MetadataTooLarge);
    }
    Ok((name, id))
}

impl Group {
    /// Whether this member, or simple consumer, may commit now. Counts as a heartbeat.
    ///
    /// # Errors
    /// The error for all elements.
    pub(super) fn admit_commit(
        &mut self,
        effects: &mut Effects,
        (now, transaction): (Now, Option<Identity>),
        key: &MemberKey,
    ) -> Result<(), GroupError> {
        if self.phase == Phase::Share {
            return Err(GroupError::OtherProtocol);
        }
        let names_nobody = key.member.is_empty() && key.instance.is_none();
        let is_of_producer = transaction.is_some() && key.generation.is_none() && names_nobody;
        if is_of_producer && self.phase != Phase::Dead {
            // Old clients send no member id in a transactional commit. The producer epoch does the
            // fencing.
            return Ok(());
        }
        if let Some(streams) = &self.streams {
            return streams.admit_commit(key);
        }
        match self.phase {
            Phase::Dead => return Err(GroupError::NotAvailable),
            Phase::Empty if key.generation.is_none() => return Ok(()),
            Phase::Consumer => return self.admit_reader(key),
            Phase::Empty
            | Phase::PreparingRebalance
            | Phase::CompletingRebalance
            | Phase::Stable
            | Phase::Streams
            | Phase::Share => {}
        }
        self.validate_member(&key.member, key.instance.as_deref())?;
        if key.generation != Some(self.generation) {
            return Err(GroupError::IllegalGeneration);
        }
        if self.phase == Phase::CompletingRebalance && transaction.is_none() {
            return Err(GroupError::RebalanceInProgress);
        }
        self.refresh(effects, now.instant, &key.member);
        Ok(())
    }

    /// Hands a commit to the log, if it fits the memory budget.
    pub(super) fn write_commit(
        &mut self,
        effects: &mut Effects,
        (origin, transaction): (api::Origin, Option<Identity>),
        plan: CommitPlan,
    ) {
        debug_assert!(
            !plan.offsets.is_empty(),
            "an empty commit is answered without a write"
        );
        debug_assert_eq!(
            plan.results
                .iter()
                .filter(|(_, _, result)| result.is_ok())
                .count(),
            plan.offsets.len(),
            "exactly the acknowledged offsets are written"
        );
        debug_assert_ne!(
            self.phase,
            Phase::Dead,
            "no commit follows the group's tombstone"
        );
        let producer = transaction.map(|producer| producer.id);
        let growth = self.offsets.growth(&plan.offsets, producer);
        if growth > 0 && effects.held + growth > effects.config.held_bytes_max {
            let results = fail_results(plan.results, GroupError::TooMuchCommitted);
            effects.reply(origin, GroupReply::OffsetsCommitted(results));
            return;
        }
        let record = |(key, value): &(OffsetKey, OffsetValue)| {
            debug_assert!(
                value.topic_id.is_some(),
                "a new commit names its topic's id"
            );
            debug_assert!(fits(&value.metadata), "the metadata was bounded");
            records::offset_record(&self.name, &key.topic, key.partition, value)
        };
        let records: Vec<Record> = plan.offsets.iter().map(record).collect();
        for (key, _) in &plan.offsets {
            self.offsets.begin(key);
        }
        let then = Write::Commit {
            group: self.name.clone(),
            origin,
            results: plan.results,
            offsets: plan.offsets,
            transaction: producer,
        };
        effects.append_as(transaction, (self.partition, records), then);
    }

    /// A commit was reported.
    pub(super) fn commit_written(
        &mut self,
        write: WriteId,
        (offsets, transaction): (Vec<(OffsetKey, OffsetValue)>, Option<ProducerId>),
        is_durable: Result<(), GroupError>,
    ) {
        for (key, value) in offsets {
            debug_assert!(self.offsets.is_pending(&key), "a commit is reported once");
            self.offsets.end(&key);
            match (is_durable, transaction) {
                (Err(_), _) => {}
                (Ok(()), None) => self.offsets.apply(key, value, write),
                (Ok(()), Some(producer)) => self.offsets.hold(producer, (key, value, write)),
            }
        }
    }
}

/// Answers an offset fetch; `group` is `None` if it is unknown.
///
/// # Errors
/// The caller is not a member, or its epoch is stale.
pub(super) fn fetch_committed(
    group: Option<&Group>,
    query: CommittedQuery,
    topics: &dyn Topics,
) -> Result<CommittedOffsets, GroupError> {
    if let Some(group) = group.filter(|group| group.phase == Phase::Consumer) {
        group.admit_query(&query)?;
    }
    if let Some(streams) = group.and_then(|group| group.streams.as_ref()) {
        streams.admit_query(&query)?;
    }
    let is_unstable = |name: &str, partition| {
        let group = group.filter(|_| query.requires_stable);
        let key = |name: &str| OffsetKey {
            topic: name.to_owned(),
            partition,
        };
        group.is_some_and(|group| group.offsets.is_undecided(&key(name)))
    };
    let Some(partitions) = query.partitions else {
        let all = group.map(|group| all_committed(group, is_unstable));
        return Ok(all.unwrap_or_default());
    };
    let find = |(key, partition): (TopicKey, PartitionId)| {
        let result = topic_name(&key, topics).and_then(|name| {
            if is_unstable(&name, partition) {
                return Err(GroupError::Unstable);
            }
            let value = group.and_then(|group| group.offsets.get(&name, partition));
            Ok(committed(value))
        });
        (key, partition, result)
    };
    Ok(partitions.into_iter().map(find).collect())
}

/// Resolves a key to a topic name. The named topic need not exist, because commits may outlive it.
fn topic_name(key: &TopicKey, topics: &dyn Topics) -> Result<String, GroupError> {
    match key {
        TopicKey::Name(name) => Ok(name.clone()),
        TopicKey::Id(_) => topics
            .resolve(key)
            .map(|(name, _, _)| name)
            .ok_or_else(|| unknown_topic(key)),
    }
}

fn all_committed(
    group: &Group,
    is_unstable: impl Fn(&str, PartitionId) -> bool,
) -> CommittedOffsets {
    let view = |(topic, partition, value): (&str, PartitionId, &OffsetValue)| {
        let result = match is_unstable(topic, partition) {
            true => Err(GroupError::Unstable),
            false => Ok(committed(Some(value))),
        };
        (TopicKey::Name(topic.to_owned()), partition, result)
    };
    group.offsets.iter().map(view).collect()
}

fn committed(value: Option<&OffsetValue>) -> Committed {
    let Some(value) = value else {
        return Committed::default();
    };
    Committed {
        position: Some(value.position),
        metadata: value.metadata.clone(),
    }
}
