//! The immutable image of the cluster's metadata.
//!
//! Owns: topics by id and by name, tombstones, registered brokers, broker configs, quotas, the producer-id
//! allocator.
//! Never: decides anything; `apply` makes a new image from an old one.
//! Invariants: every topic is in the id, name and collision maps or in none, and a side topic only in the first; a
//! deleted id never names a live topic; cloning shares all trees.
//! Source: docs/design/metadata.md#state-machine.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use api::metadata::{BrokerEndpoint, ConfigResource, TopicKey};
use api::moves::Duty;
use model::ids::{BrokerId, MetaIndex, ShardId, TopicId, TopicPartition};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::acls::AclTable;
use super::owners::Owners;
use super::{BrokerState, Fitness, PartitionState, QuotaTable, TopicState, User, names, shard_of};

/// Ids of deleted topics that are remembered; the oldest is forgotten first. A forgotten id is
/// "never known", so its orphaned data is kept rather than removed: the safe side.
pub const TOMBSTONES_MAX: usize = 100_000;

/// Config values by key.
pub type ConfigMap = BTreeMap<String, String>;

/// The empty configs of an unconfigured resource.
pub(super) static NOTHING: ConfigMap = ConfigMap::new();

/// Immutable metadata; a change makes a new one that shares most of the old.
#[derive(Clone, Debug, Default)]
pub struct Image {
    pub(super) index: MetaIndex,
    pub(super) by_id: RedBlackTreeMapSync<TopicId, Arc<TopicState>>,
    pub(super) by_name: RedBlackTreeMapSync<String, Arc<TopicState>>,
    /// Name with `.` as `_` → name: two topics may not differ in that alone.
    pub(super) by_folded_name: RedBlackTreeMapSync<String, String>,
    pub(super) views: super::views::Views,
    pub(super) tombstones: RedBlackTreeMapSync<TopicId, MetaIndex>,
    pub(super) tombstone_order: RedBlackTreeSetSync<(MetaIndex, TopicId)>,
    pub(super) brokers: RedBlackTreeMapSync<BrokerId, BrokerState>,
    /// The brokers that drain or leave. They may be members that never registered.
    pub(super) duties: RedBlackTreeMapSync<BrokerId, Duty>,
    pub(super) broker_configs: RedBlackTreeMapSync<Option<BrokerId>, ConfigMap>,
    pub(super) group_configs: RedBlackTreeMapSync<String, ConfigMap>,
    /// Subscriptions to the metrics of clients.
    pub(super) client_metrics: RedBlackTreeMapSync<String, ConfigMap>,
    pub(super) users: RedBlackTreeMapSync<String, User>,
    pub(super) tokens: super::tokens::Tokens,
    pub(super) decoys: super::decoys::Decoys,
    pub(super) producer_id_next: u64,
    pub(super) quotas: QuotaTable,
    pub(super) partitions: u64,
    /// Those of `partitions` that belong to side topics.
    pub(super) side_partitions: u64,
    /// The partitions whose record has a running move.
    pub(super) moving: RedBlackTreeSetSync<TopicPartition>,
    pub(super) acls: AclTable,
    pub(super) membership: super::membership::Membership,
    pub(super) features: super::levels::Features,
    pub(super) recovery: Option<super::recovery::Recovery>,
    pub(super) owners: Owners,
    pub(super) audit_heads: RedBlackTreeMapSync<BrokerId, String>,
}

impl Image {
    /// Raft index of the last entry this image contains; zero before the first.
    #[must_use]
    pub fn index(&self) -> MetaIndex {
        self.index
    }

    /// The same metadata, known to contain everything up to `index` (for entries that change nothing).
    ///
    /// # Panics
    /// If `index` is below the present one.
    #[must_use]
    pub fn at(&self, index: MetaIndex) -> Self {
        assert!(index >= self.index, "the image moved backwards");
        Self {
            index,
            ..self.clone()
        }
    }

    /// A topic or a side topic by id. Clients go through [`Self::resolve`].
    #[must_use]
    pub fn topic(&self, id: TopicId) -> Option<&Arc<TopicState>> {
        self.by_id.get(&id)
    }

    /// A topic by name.
    #[must_use]
    pub fn topic_by_name(&self, name: &str) -> Option<&Arc<TopicState>> {
        self.by_name.get(name)
    }

    /// A topic as a client names it.
    #[must_use]
    pub fn resolve(&self, key: &TopicKey) -> Option<&Arc<TopicState>> {
        match key {
            TopicKey::Name(name) => self.topic_by_name(name),
            TopicKey::Id(id) => self.topic(*id).filter(|topic| !topic.is_side()),
        }
    }

    /// Every topic, in name order.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<TopicState>> {
        self.by_name.values()
    }

    /// Every topic in name order, and then the side topics.
    pub fn topics_and_sides(&self) -> impl Iterator<Item = &Arc<TopicState>> {
        let all = self.by_id.values().take_while(|_| self.side_partitions > 0);
        self.topics().chain(all.filter(|topic| topic.is_side()))
    }

    /// Names of topics after one, in order.
    pub fn names_after(&self, name: &str) -> impl Iterator<Item = &String> {
        let after = (Bound::Excluded(name), Bound::Unbounded);
        self.by_name.range::<str, _>(after).map(|(name, _)| name)
    }

    /// Index of the entry that deleted the last topic; zero if none was.
    #[must_use]
    pub fn last_deletion(&self) -> MetaIndex {
        let last = self.tombstone_order.last();
        last.map_or_else(MetaIndex::default, |(index, _)| *index)
    }

    /// Number of topics, without side topics.
    #[must_use]
    pub fn topic_count(&self) -> usize {
        debug_assert!(
            self.by_id.size() == self.by_name.size() || self.side_partitions > 0,
            "only a side topic has no entry among the names"
        );
        self.by_name.size()
    }

    /// Number of partitions that clients can see.
    #[must_use]
    pub fn visible_partition_count(&self) -> u64 {
        self.partition_count() - self.side_partitions
    }

    /// Number of partitions of all topics and side topics.
    #[must_use]
    pub fn partition_count(&self) -> u64 {
        debug_assert!(
            self.partitions >= self.by_id.size() as u64,
            "every topic counts with a partition at least"
        );
        self.partitions
    }

    /// The topic or view whose name equals `name` when `.` and `_` are taken for the same.
    #[must_use]
    pub fn colliding_topic(&self, name: &str) -> Option<&str> {
        let folded = names::fold(name);
        let found = self.by_folded_name.get(&folded);
        found
            .or_else(|| self.views.by_folded_name.get(&folded))
            .map(String::as_str)
    }

    /// The record of a partition.
    #[must_use]
    pub fn partition(&self, tp: TopicPartition) -> Option<&PartitionState> {
        self.topic(tp.topic)?
            .partitions
            .get(tp.partition.get() as usize)
    }

    /// Every partition, in the order of topic ids.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, &PartitionState)> {
        self.by_id.values().flat_map(|topic| topic.records())
    }

    /// Where clients reach the active brokers, in id order.
    pub fn brokers(&self) -> impl Iterator<Item = &BrokerEndpoint> {
        let active = self.registrations().filter(|broker| broker.is_active());
        active.map(|broker| &broker.endpoint)
    }

    /// Every registered broker, in id order.
    pub fn registrations(&self) -> impl Iterator<Item = &BrokerState> {
        self.brokers.values()
    }

    /// Whether a broker has registered as part of a cluster.
    #[must_use]
    pub fn is_clustered(&self) -> bool {
        self.registrations().any(|broker| broker.profile.is_some())
    }

    /// Whether a broker is registered, and neither fenced nor stopped.
    #[must_use]
    pub fn is_active(&self, id: BrokerId) -> bool {
        self.broker(id).is_some_and(BrokerState::is_active)
    }

    /// The core on which a broker of a cluster keeps a partition.
    #[must_use]
    pub fn core_of(&self, id: BrokerId, tp: TopicPartition) -> Option<ShardId> {
        let cores = self.broker(id)?.profile.as_ref()?.cores;
        debug_assert!(cores > 0, "the decoder refuses a broker without cores");
        Some(shard_of(tp.topic, tp.partition, cores))
    }

    /// How well a broker can serve a partition.
    #[must_use]
    pub fn fitness(&self, id: BrokerId, tp: TopicPartition) -> Fitness {
        match self.broker(id) {
            None if self.is_clustered() => Fitness::Fenced,
            Some(broker) if !broker.is_active() => Fitness::Fenced,
            Some(broker)
                if self
                    .core_of(id, tp)
                    .is_some_and(|core| broker.unfit.contains(&core)) =>
            {
                Fitness::Unfit
            }
            Some(_) | None => Fitness::Fit,
        }
    }

    /// Whether a broker is active and its core for the partition works.
    #[must_use]
    pub fn is_fit(&self, id: BrokerId, tp: TopicPartition) -> bool {
        self.fitness(id, tp) == Fitness::Fit
    }

    /// Whether a follower is in sync, fit and intact, so that it can replace a working leader.
    /// It must be able to lead the side log too, or the queues would stop.
    #[must_use]
    pub fn may_take_over(&self, id: BrokerId, tp: TopicPartition) -> bool {
        self.is_fit(id, tp)
            && self.partition(tp).is_some_and(|state| {
                state.leader != Some(id) && state.isr.contains(&id) && !state.holed.contains(&id)
            })
            && self.may_partner_follow(id, tp)
    }

    /// Ids of the registered brokers, ascending.
    pub fn broker_ids(&self) -> impl Iterator<Item = BrokerId> {
        self.brokers.keys().copied()
    }

    /// A registered broker.
    #[must_use]
    pub fn broker(&self, id: BrokerId) -> Option<&BrokerState> {
        self.brokers.get(&id)
    }

    /// The rack of a broker, if it is registered and has one.
    #[must_use]
    pub fn rack(&self, id: BrokerId) -> Option<&str> {
        self.broker(id)?.endpoint.rack.as_deref()
    }

    /// The broker that acts as controller towards clients: `own` if active, else the lowest active id.
    /// Any broker can forward metadata changes, so the nearest one is the right one to name.
    #[must_use]
    pub fn controller(&self, own: BrokerId) -> BrokerId {
        match self.is_active(own) {
            true => own,
            false => self.brokers().next().map_or(own, |first| first.id),
        }
    }

    /// Configs set while running for one broker, or (`None`) for all brokers.
    #[must_use]
    pub fn broker_configs(&self, broker: Option<BrokerId>) -> Option<&ConfigMap> {
        self.broker_configs.get(&broker)
    }

    /// The configs of a group, whether the group exists or not.
    #[must_use]
    pub fn group_configs(&self, group: &str) -> &ConfigMap {
        self.group_configs.get(group).unwrap_or(&NOTHING)
    }

    /// One config of a group, if it is set: the broker's own value counts otherwise.
    #[must_use]
    pub fn group_config(&self, group: &str, key: &str) -> Option<&str> {
        self.group_configs(group).get(key).map(String::as_str)
    }

    /// The configs of a client metrics subscription, if it exists.
    #[must_use]
    pub fn client_metrics(&self, name: &str) -> Option<&ConfigMap> {
        self.client_metrics.get(name)
    }

    /// Number of subscriptions to the metrics of clients.
    #[must_use]
    pub fn subscription_count(&self) -> usize {
        self.client_metrics.size()
    }

    /// Groups and subscriptions that have configs.
    pub fn configured(&self) -> impl Iterator<Item = ConfigResource> {
        let groups = self.group_configs.keys().cloned();
        let subscriptions = self.client_metrics.keys().cloned();
        let groups = groups.map(ConfigResource::Group);
        groups.chain(subscriptions.map(ConfigResource::ClientMetrics))
    }

    /// The ACL entries.
    #[must_use]
    pub fn acls(&self) -> &AclTable {
        &self.acls
    }

    /// The newest signed head of a broker's audit log.
    #[must_use]
    pub fn audit_head(&self, broker: BrokerId) -> Option<&str> {
        self.audit_heads.get(&broker).map(String::as_str)
    }

    /// Quotas of clients.
    #[must_use]
    pub fn quotas(&self) -> &QuotaTable {
        &self.quotas
    }

    /// Whether this topic id was deleted (as opposed to never known): only then may orphaned data
    /// be removed.
    #[must_use]
    pub fn is_deleted(&self, id: TopicId) -> bool {
        self.tombstones.contains_key(&id)
    }

    /// Inserts a topic, or replaces its state (same id and name).
    pub(super) fn put_topic(&mut self, topic: TopicState) {
        debug_assert!(!topic.id.is_none(), "a stored topic has an id");
        debug_assert!(
            !self.is_deleted(topic.id),
            "a deleted id names no live topic"
        );
        debug_assert!(!topic.partitions.is_empty(), "a topic has a partition");
        if let Some(old) = self.by_id.get(&topic.id) {
            assert!(old.name == topic.name, "a topic changed its name");
            debug_assert!(
                old.partitions.len() <= topic.partitions.len(),
                "partitions are never removed"
            );
            debug_assert_eq!(
                old.is_internal, topic.is_internal,
                "a topic is internal for ever or never"
            );
            debug_assert!(
                old.partitions
                    .iter()
                    .zip(&topic.partitions)
                    .all(|(old, new)| old.leader_epoch <= new.leader_epoch),
                "leader epochs never fall"
            );
        }
        let old = self.topic(topic.id).map_or(0, |old| old.partitions.len());
        let added = (topic.partitions.len() - old) as u64;
        self.partitions += added;
        if added > 0 {
            self.views.partitions += added * self.views_of(topic.id).count() as u64;
        }
        let topic = Arc::new(topic);
        if topic.is_side() {
            self.side_partitions += added;
        } else {
            self.by_folded_name
                .insert_mut(names::fold(&topic.name), topic.name.clone());
            self.by_name
                .insert_mut(topic.name.clone(), Arc::clone(&topic));
        }
        self.by_id.insert_mut(topic.id, topic);
        debug_assert_eq!(
            self.by_folded_name.size(),
            self.by_name.size(),
            "topic names do not collide"
        );
        debug_assert!(
            self.partitions <= super::apply::PARTITIONS_MAX,
            "the caller checked the room for partitions"
        );
        debug_assert!(
            self.by_name.size() <= model::limits::TOPICS_MAX,
            "the caller checked the room for topics"
        );
    }

    /// Replaces the record of one partition, in logarithmic time.
    pub(super) fn put_partition(&mut self, tp: TopicPartition, state: PartitionState) {
        assert!(
            self.partition(tp)
                .is_some_and(|old| old.leader_epoch <= state.leader_epoch),
            "the partition exists, and its leader epoch never falls"
        );
        debug_assert!(
            state.is_consistent(),
            "the image holds only consistent records"
        );
        if state.moving.is_some() {
            self.moving.insert_mut(tp);
        } else if !self.moving.is_empty() {
            self.moving.remove_mut(&tp);
        }
        if let Some(topic) = self.by_id.get_mut(&tp.topic) {
            // With a second reference, each record of one entry would copy the topic and a path of its vector again.
            let is_named = !topic.is_side() && self.by_name.remove_mut(&topic.name);
            Arc::make_mut(topic)
                .partitions
                .set_mut(tp.partition.get() as usize, state);
            if is_named {
                self.by_name
                    .insert_mut(topic.name.clone(), Arc::clone(topic));
            }
        }
    }

    /// Removes a topic and remembers its id as deleted at `index`.
    pub(super) fn remove_topic(&mut self, topic: &TopicState, index: MetaIndex) {
        debug_assert_eq!(
            self.topic(topic.id).map(|stored| stored.partitions.len()),
            Some(topic.partitions.len()),
            "a topic leaves with the partitions that were counted"
        );
        debug_assert!(
            self.views_of(topic.id).next().is_none(),
            "views leave before their source"
        );
        assert!(self.by_id.remove_mut(&topic.id), "removed topic was there");
        if topic.is_side() {
            self.side_partitions -= topic.partitions.len() as u64;
        } else {
            assert!(
                self.by_name.remove_mut(&topic.name),
                "removed topic had its name"
            );
            self.by_folded_name.remove_mut(&names::fold(&topic.name));
        }
        self.partitions -= topic.partitions.len() as u64;
        self.owners.remove(topic.id, topic.partitions.len());
        for (tp, _) in topic.records().filter(|(_, state)| state.moving.is_some()) {
            self.moving.remove_mut(&tp);
        }
        self.put_tombstone(topic.id, index);
        debug_assert_eq!(
            self.by_folded_name.size(),
            self.by_name.size(),
            "a topic leaves every index"
        );
        debug_assert!(
            !self.by_id.is_empty() || self.partitions == 0,
            "only topics have partitions"
        );
    }

    /// Remembers a deleted id; forgets the oldest beyond [`TOMBSTONES_MAX`].
    pub(super) fn put_tombstone(&mut self, id: TopicId, index: MetaIndex) {
        debug_assert!(self.topic(id).is_none(), "a live topic gets no tombstone");
        debug_assert!(!self.is_deleted(id), "an id is deleted once");
        self.tombstones.insert_mut(id, index);
        self.tombstone_order.insert_mut((index, id));
        if self.tombstones.size() > TOMBSTONES_MAX
            && let Some(oldest) = self.tombstone_order.first().copied()
        {
            self.tombstone_order.remove_mut(&oldest);
            self.tombstones.remove_mut(&oldest.1);
        }
        debug_assert!(
            self.tombstones.size() <= self.tombstone_order.size(),
            "every tombstone can be evicted"
        );
        debug_assert!(
            self.tombstones.size() <= TOMBSTONES_MAX,
            "the tombstones are bounded"
        );
    }
}
