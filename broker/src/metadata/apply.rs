//! Applying committed commands.
//!
//! Owns: the one function that changes metadata, live, on replay and after a snapshot alike.
//! Never: checks a condition that depends on local configuration: all brokers must reach the same
//! result.
//! Invariants: total: every command gives an image, also one that a newer or broken proposer made.
//! Source: docs/design/metadata.md#state-machine, docs/design/kafka.md#leader-epochs.

mod duties;
mod moves;
mod replicas;
mod sides;
mod views;

use std::sync::Arc;

use api::error::MetadataError;
use api::metadata::{BrokerEndpoint, ConfigChange, ConfigResource};
use model::ids::{BrokerId, MetaIndex, PartitionId, ProducerId, TopicId};
use model::limits;
use rpds::{RedBlackTreeMapSync, VectorSync};

use super::configs::change;
use super::image::{ConfigMap, NOTHING};
use super::replicas::next_epoch;
use super::strength::MIN_ISR_KEY;
use super::{
    BrokerState, Change, FACTOR_MARK, Image, MetadataCommand, MetadataResult, QuotaSetting,
    TopicSpec, TopicState, mirrors, names,
};

/// Partitions of all topics together; bounds the image (about 200 bytes each) and its snapshot.
pub const PARTITIONS_MAX: u64 = 1_000_000;

/// Groups that may have configs of their own; bounds the image (a few hundred bytes each) and its snapshot.
pub const GROUPS_CONFIGURED_MAX: usize = 100_000;

/// Subscriptions to the metrics of clients: each is compared with every client that asks.
pub const SUBSCRIPTIONS_MAX: usize = 100;

/// Brokers that may be registered.
pub const BROKERS_MAX: usize = 1_000;

/// The metadata state machine; it has no state besides the image.
#[derive(Clone, Copy, Debug)]
pub struct StateMachine;

impl StateMachine {
    /// Applies the command of entry `index` to `image`.
    ///
    /// # Panics
    /// If `index` is not above the image's: entries are applied once, in order.
    #[must_use]
    pub fn apply(
        image: &Image,
        index: MetaIndex,
        command: &MetadataCommand,
    ) -> (Image, MetadataResult, Vec<Change>) {
        assert!(index > image.index, "entries are applied once and in order");
        let mut next = Step {
            image: image.at(index),
            changes: Vec::new(),
        };
        let result = next.run(command);
        next.follow_changes(image);
        debug_assert_eq!(next.image.index, index, "no command moves the index");
        debug_assert!(
            next.image.producer_id_next >= image.producer_id_next,
            "no producer id is handed out twice"
        );
        debug_assert!(
            image.decoys.secret.is_none() || next.image.decoys.secret == image.decoys.secret,
            "the secret of the decoys never changes"
        );
        debug_assert!(
            next.image.acls.edition() == image.acls.edition()
                || next.changes.contains(&Change::AclsChanged),
            "the guards hear of every change of rights"
        );
        debug_assert!(
            next.image.partitions == image.partitions || !next.changes.is_empty(),
            "the cores hear of partitions that come or go"
        );
        debug_assert!(next.image.level() >= image.level(), "a level never falls");
        (next.image, result, next.changes)
    }
}

/// An image under construction and its changes so far.
struct Step {
    image: Image,
    changes: Vec<Change>,
}

impl Step {
    fn run(&mut self, command: &MetadataCommand) -> MetadataResult {
        match command {
            MetadataCommand::RegisterBroker {
                broker,
                incarnation,
                host,
                port,
                rack,
                is_clean,
            } => {
                let endpoint = BrokerEndpoint {
                    id: *broker,
                    host: host.clone(),
                    port: *port,
                    rack: rack.clone(),
                    listeners: Vec::new(),
                };
                self.register(endpoint, *incarnation, CleanStop::from(*is_clean))
            }
            MetadataCommand::Membership(command) => {
                self.image.change_membership(command, &mut self.changes)
            }
            MetadataCommand::RaiseLevel(level) => self.image.raise_level(*level, &mut self.changes),
            MetadataCommand::Rehearse => self.image.rehearse(),
            MetadataCommand::Replica(command) => self.run_replica(command),
            MetadataCommand::CreateTopics(specs) => self.each(specs, Self::create),
            MetadataCommand::CreateOwnedTopics(owner, specs) => {
                self.each(specs, |step, spec| step.create_for(owner, spec))
            }
            MetadataCommand::CreateAcls(acls) => {
                self.changes.push(Change::AclsChanged);
                self.each(acls, |step, acl| step.image.acls.insert(acl))
            }
            MetadataCommand::DeleteAcls(acls) => {
                self.changes.push(Change::AclsChanged);
                acls.iter().for_each(|acl| self.image.acls.remove(acl));
                MetadataResult::Each(vec![Ok(())])
            }
            MetadataCommand::KeepAuditHead(broker, head) => self.keep_audit_head(*broker, head),
            MetadataCommand::DeleteTopics(ids) => self.delete_all(ids),
            MetadataCommand::CreatePartitions(requests) => self
                .each(requests, |step, (name, added, old)| {
                    step.add_partitions(name, added, *old)
                }),
            MetadataCommand::AlterConfigs(changes) => self.each(changes, Self::alter),
            MetadataCommand::AllocateProducerIds(_) => self.allocate_producer_ids(),
            MetadataCommand::AlterQuotas(settings) => self.each(settings, Self::alter_quotas),
            MetadataCommand::CreateToken(token) => {
                self.changes.push(Change::UsersChanged);
                MetadataResult::Each(vec![self.image.create_token(token)])
            }
            MetadataCommand::RevokeToken(id) => {
                self.changes.push(Change::UsersChanged);
                self.image.tokens.remove(id);
                MetadataResult::Each(vec![Ok(())])
            }
            MetadataCommand::AdoptTopic(spec, drawn) => {
                self.image.leave_first_producer_range(*drawn);
                MetadataResult::Each(vec![self.create(spec)])
            }
            MetadataCommand::RaiseEpoch(id, epoch) => {
                self.change_mirrored(&[*id], |topic| topic.raise_epoch(*epoch))
            }
            MetadataCommand::ReleaseTopics(ids) => self.change_mirrored(ids, TopicState::release),
            MetadataCommand::MakeSideTopic(id) => MetadataResult::Each(vec![self.make_side(*id)]),
            MetadataCommand::AlterUsers(changes) => {
                self.changes.push(Change::UsersChanged);
                self.each(changes, |step, change| step.image.alter_user(change))
            }
        }
    }

    fn each<T>(
        &mut self,
        items: &[T],
        mut one: impl FnMut(&mut Self, &T) -> Result<(), MetadataError>,
    ) -> MetadataResult {
        MetadataResult::Each(items.iter().map(|item| one(self, item)).collect())
    }

    fn register(
        &mut self,
        endpoint: BrokerEndpoint,
        incarnation: [u8; 16],
        stop: CleanStop,
    ) -> MetadataResult {
        let id = endpoint.id;
        let known = self.image.brokers.get(&id);
        if known.is_some_and(|broker| broker.profile.is_some()) {
            let refused = format!("broker {id} is part of a cluster and must attest its disk");
            return MetadataResult::Each(vec![Err(MetadataError::InvalidRequest(refused))]);
        }
        let is_same_process = known.is_some_and(|broker| broker.incarnation == incarnation);
        if known.is_none() && self.image.brokers.size() >= BROKERS_MAX {
            let refused = format!("the cluster has {BROKERS_MAX} brokers");
            return MetadataResult::Each(vec![Err(MetadataError::LimitReached(refused))]);
        }
        let registered_at = self.image.index;
        self.image
            .brokers
            .insert_mut(id, BrokerState::alone(endpoint, incarnation, registered_at));
        debug_assert!(
            self.image.brokers.size() <= BROKERS_MAX,
            "the brokers are bounded"
        );
        self.changes.push(Change::BrokersChanged);
        // The same process registering again (a new address) lost nothing in between.
        if stop == CleanStop::No && !is_same_process {
            self.bump_epochs_led_by(id);
        }
        MetadataResult::Registered
    }

    /// Consumers detect a truncated log only by a new epoch.  spec: KIP-320
    fn bump_epochs_led_by(&mut self, broker: BrokerId) {
        debug_assert_eq!(
            self.image.broker(broker).map(|state| state.registered_at),
            Some(self.image.index),
            "epochs rise in the entry that registers the broker"
        );
        let led: Vec<Arc<TopicState>> = self
            .image
            .topics_and_sides()
            .filter(|topic| {
                topic
                    .partitions
                    .iter()
                    .any(|state| state.leader == Some(broker))
            })
            .cloned()
            .collect();
        for topic in led {
            let mut topic = TopicState::clone(&topic);
            topic.change_each(|state| {
                if state.leader == Some(broker) {
                    state.raise_epoch(next_epoch(state.leader_epoch));
                }
            });
            self.changes.push(Change::EpochsChanged(topic.id));
            self.image.put_topic(topic);
        }
    }

    fn create(&mut self, spec: &TopicSpec) -> Result<(), MetadataError> {
        self.check_new(spec)?;
        if let Some(source) = spec.view_of() {
            return self.create_view(spec, source);
        }
        debug_assert!(
            self.image.topic(spec.id).is_none(),
            "a creation replaces no topic"
        );
        debug_assert!(
            !self.image.is_deleted(spec.id),
            "a deleted id is never reused"
        );
        let mut topic = TopicState {
            name: spec.name.clone(),
            id: spec.id,
            is_internal: spec.is_internal,
            partitions: VectorSync::new_sync(),
            configs: spec.configs.iter().cloned().collect(),
        };
        self.extend_topic(&mut topic, &spec.assignment);
        self.changes.push(Change::TopicCreated(topic.id));
        self.image.put_topic(topic);
        Ok(())
    }

    fn create_for(&mut self, owner: &str, spec: &TopicSpec) -> Result<(), MetadataError> {
        // A topic that exists is reported as such, also to a user at the limit.
        self.check_new(spec)?;
        self.image.check_partitions_of(owner, spec.weight())?;
        self.create(spec)?;
        debug_assert!(
            self.image.creator(spec.id).is_none(),
            "a new topic counts for nobody yet"
        );
        self.image.owners.add(owner, spec.id, spec.weight());
        Ok(())
    }

    /// Skips topics that are not mirrored, so a command may be repeated after a lost answer.
    fn change_mirrored(
        &mut self,
        ids: &[TopicId],
        change: impl Fn(&mut TopicState),
    ) -> MetadataResult {
        for id in ids {
            if let Some(topic) = self
                .image
                .topic(*id)
                .filter(|topic| topic.mirror().is_some())
            {
                let mut topic = TopicState::clone(topic);
                change(&mut topic);
                self.changes.push(Change::EpochsChanged(*id));
                self.image.put_topic(topic);
            }
        }
        MetadataResult::Each(vec![Ok(())])
    }

    fn keep_audit_head(&mut self, broker: BrokerId, head: &str) -> MetadataResult {
        if self.image.broker(broker).is_some() {
            self.image.audit_heads.insert_mut(broker, head.to_owned());
            self.changes.push(Change::AuditHeadChanged);
        }
        debug_assert!(
            self.image.audit_heads.size() <= self.image.brokers.size(),
            "only registered brokers have heads"
        );
        MetadataResult::Each(Vec::new())
    }

    fn check_new(&self, spec: &TopicSpec) -> Result<(), MetadataError> {
        names::check(&spec.name)?;
        if self.image.has_name(&spec.name) {
            return Err(MetadataError::TopicExists(spec.name.clone()));
        }
        if let Some(other) = self.image.colliding_topic(&spec.name) {
            return Err(collision(&spec.name, other));
        }
        if self.image.is_id_used(spec.id) {
            return Err(MetadataError::InvalidRequest(
                "topic id is already used".to_owned(),
            ));
        }
        if spec.view_of().is_some() {
            let what = || MetadataError::InvalidAssignment("a view has no replicas".to_owned());
            return spec.assignment.is_empty().then_some(()).ok_or_else(what);
        }
        self.image.check_room(1, spec.assignment.len())?;
        self.check_members(&spec.assignment)?;
        check_assignment(&spec.assignment)
    }

    fn delete(&mut self, id: &TopicId) -> Result<(), MetadataError> {
        if let Some(view) = self.image.view(*id).cloned() {
            self.delete_view(&view);
            return Ok(());
        }
        let topic = self
            .image
            .topic(*id)
            .cloned()
            .ok_or(MetadataError::UnknownTopicId)?;
        if topic.is_internal {
            return Err(MetadataError::Policy(format!(
                "topic {} is internal",
                topic.name
            )));
        }
        for view in Vec::from_iter(self.image.views_of(*id).cloned()) {
            self.delete_view(&view);
        }
        let side = self.image.side_topic(*id).cloned();
        for one in [topic].into_iter().chain(side) {
            self.image.remove_topic(&one, self.image.index);
            self.changes.push(Change::TopicDeleted(one.id));
        }
        debug_assert!(
            self.image.creator(*id).is_none(),
            "a deleted topic counts for no user"
        );
        Ok(())
    }

    fn add_partitions(
        &mut self,
        name: &str,
        added: &[Vec<BrokerId>],
        old: u32,
    ) -> Result<(), MetadataError> {
        let topic = self
            .image
            .topic_by_name(name)
            .ok_or(MetadataError::UnknownTopic)?;
        // Each broker adds its own partition of the audit log. A client is refused when its change is planned.
        if name != api::audit::AUDIT_TOPIC {
            check_growth(topic)?;
        }
        if topic.partitions.len() != old as usize {
            let now = topic.partitions.len();
            let what = format!("topic {name} has {now} partitions by now, not {old}");
            return Err(MetadataError::InvalidPartitions(what));
        }
        let mut topic = TopicState::clone(topic);
        let logs = 1 + usize::from(self.image.side_topic(topic.id).is_some());
        self.image.check_room(0, logs * added.len())?;
        let views = self.image.views_of(topic.id).count();
        self.image.check_shown_partitions(views * added.len())?;
        self.check_members(added)?;
        check_assignment(added)?;
        check_partition_count(topic.partitions.len() + added.len())?;
        if let Some(owner) = self.image.creator(topic.id).map(str::to_owned) {
            self.image.check_partitions_of(&owner, added.len())?;
            self.image.owners.add(&owner, topic.id, added.len());
        }
        self.extend_topic(&mut topic, added);
        let (id, first) = (topic.id, PartitionId::new(old));
        self.changes.push(Change::PartitionsAdded(id, first));
        self.image.put_topic(topic);
        self.extend_side(id, first);
        Ok(())
    }

    fn alter(&mut self, wanted: &ConfigChange) -> Result<(), MetadataError> {
        match &wanted.resource {
            ConfigResource::Topic(name) => self.alter_topic(name, wanted),
            ConfigResource::Broker(broker) => self.alter_broker(*broker, wanted),
            ConfigResource::Group(name) => {
                let configs = &mut self.image.group_configs;
                alter_named(configs, (name, GROUPS_CONFIGURED_MAX), wanted)?;
                self.changes.push(Change::NamedConfigChanged);
                Ok(())
            }
            ConfigResource::ClientMetrics(name) => {
                let configs = &mut self.image.client_metrics;
                alter_named(configs, (name, SUBSCRIPTIONS_MAX), wanted)?;
                self.changes.push(Change::NamedConfigChanged);
                Ok(())
            }
        }
    }

    fn alter_topic(&mut self, name: &str, wanted: &ConfigChange) -> Result<(), MetadataError> {
        if let Some(view) = self.image.view_by_name(name).cloned() {
            return self.alter_view(&view, wanted);
        }
        let topic = self
            .image
            .topic_by_name(name)
            .ok_or(MetadataError::UnknownTopic)?;
        let base = |key: &str| change::list_base(&self.image, key);
        let mut configs = change::changed(&topic.configs, wanted, base)?;
        super::views::check_no_view_configs(&configs)?;
        super::headers::keep_mark(topic, &mut configs);
        super::dedup::keep_mark(topic, &mut configs);
        // Replacing all configs must neither open a mirrored topic for writers nor forget a chosen factor.
        for key in [mirrors::MARK, FACTOR_MARK] {
            if let Some(mark) = topic.configs.get(key) {
                configs.insert(key.to_owned(), mark.clone());
            }
        }
        debug_assert!(
            topic.mirror().is_none() || configs.contains_key(mirrors::MARK),
            "only a release opens a mirrored topic"
        );
        if configs == topic.configs {
            return Ok(());
        }
        let topic = TopicState {
            configs,
            ..TopicState::clone(topic)
        };
        let id = topic.id;
        self.changes.push(Change::TopicConfigChanged(id));
        self.image.put_topic(topic);
        self.refresh_min_isr(id);
        Ok(())
    }

    fn alter_broker(
        &mut self,
        broker: Option<BrokerId>,
        wanted: &ConfigChange,
    ) -> Result<(), MetadataError> {
        let empty = ConfigMap::new();
        let present = self.image.broker_configs(broker).unwrap_or(&empty);
        let base = |key: &str| change::list_base(&self.image, key);
        let configs = change::changed(present, wanted, base)?;
        if configs == *present {
            return Ok(());
        }
        let has_other_min_isr = configs.get(MIN_ISR_KEY) != present.get(MIN_ISR_KEY);
        let is_new = !self.image.broker_configs.contains_key(&broker);
        if is_new && self.image.broker_configs.size() > BROKERS_MAX {
            return Err(MetadataError::LimitReached(
                "too many brokers have configs".to_owned(),
            ));
        }
        if configs.is_empty() {
            self.image.broker_configs.remove_mut(&broker);
        } else {
            self.image.broker_configs.insert_mut(broker, configs);
        }
        debug_assert!(
            self.image.broker_configs.size() <= BROKERS_MAX + 1,
            "there is room for each broker and for the defaults"
        );
        self.changes.push(Change::BrokersChanged);
        if has_other_min_isr {
            for topic in self.image.clone().topics() {
                self.refresh_min_isr(topic.id);
            }
        }
        Ok(())
    }

    fn alter_quotas(&mut self, setting: &QuotaSetting) -> Result<(), MetadataError> {
        if self.image.quotas.set(setting)? {
            self.changes.push(Change::QuotasChanged);
        }
        Ok(())
    }

    fn allocate_producer_ids(&mut self) -> MetadataResult {
        let first = self.image.producer_id_next;
        match first.checked_add(limits::PRODUCER_ID_BLOCK) {
            Some(next) if next <= i64::MAX.cast_unsigned() => {
                self.image.producer_id_next = next;
                MetadataResult::ProducerIds(ProducerId::new(first))
            }
            Some(_) | None => {
                let what = "producer ids are exhausted".to_owned();
                MetadataResult::Each(vec![Err(MetadataError::LimitReached(what))])
            }
        }
    }
}

impl Image {
    pub(super) fn check_room(&self, topics: usize, partitions: usize) -> Result<(), MetadataError> {
        if self.topic_count() + topics > limits::TOPICS_MAX {
            let what = format!("the cluster has {} topics", limits::TOPICS_MAX);
            return Err(MetadataError::LimitReached(what));
        }
        if self.partition_count() + partitions as u64 > PARTITIONS_MAX {
            let what = format!("the cluster may have {PARTITIONS_MAX} partitions");
            return Err(MetadataError::LimitReached(what));
        }
        Ok(())
    }
}

/// Changes the configs under a name. A name without configs is removed.
fn alter_named(
    all: &mut RedBlackTreeMapSync<String, ConfigMap>,
    (name, names_max): (&String, usize),
    wanted: &ConfigChange,
) -> Result<(), MetadataError> {
    let present = all.get(name);
    let is_new = present.is_none();
    let configs = change::changed(present.unwrap_or(&NOTHING), wanted, |_| String::new())?;
    if configs.is_empty() {
        all.remove_mut(name);
    } else if is_new && all.size() >= names_max {
        let what = format!("{names_max} resources of this kind are configured already");
        return Err(MetadataError::LimitReached(what));
    } else {
        all.insert_mut(name.clone(), configs);
    }
    debug_assert!(all.size() <= names_max, "the configured names are bounded");
    Ok(())
}

/// Whether the last stop of a broker left the clean marker.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CleanStop {
    Yes,
    No,
}

impl From<bool> for CleanStop {
    fn from(is_clean: bool) -> Self {
        if is_clean { Self::Yes } else { Self::No }
    }
}

/// The error for two names that differ in `.` and `_` only.
pub(super) fn collision(name: &str, other: &str) -> MetadataError {
    debug_assert_eq!(
        names::fold(name),
        names::fold(other),
        "colliding names fold alike"
    );
    MetadataError::InvalidTopic(format!(
        "topic '{name}' collides with existing topic '{other}'"
    ))
}

/// A group's partition follows from its name and the partition count. Changing the count would make
/// its commits unreachable.
pub(super) fn check_growth(topic: &TopicState) -> Result<(), MetadataError> {
    if topic.is_internal {
        let what = format!("the partitions of {} are as many for ever", topic.name);
        return Err(MetadataError::Policy(what));
    }
    Ok(())
}

/// Every partition has replicas and none twice; the count is within bounds.
pub(super) fn check_assignment(assignment: &[Vec<BrokerId>]) -> Result<(), MetadataError> {
    check_partition_count(assignment.len())?;
    for replicas in assignment {
        if replicas.is_empty() {
            return Err(MetadataError::InvalidAssignment(
                "a partition has no replica".to_owned(),
            ));
        }
        let mut sorted = replicas.clone();
        sorted.sort_unstable();
        sorted.dedup();
        if sorted.len() != replicas.len() {
            let what = "a partition names a broker twice".to_owned();
            return Err(MetadataError::InvalidAssignment(what));
        }
    }
    Ok(())
}

pub(super) fn check_partition_count(count: usize) -> Result<(), MetadataError> {
    let is_legal = count > 0 && count <= limits::PARTITIONS_PER_TOPIC_MAX as usize;
    if is_legal {
        return Ok(());
    }
    let most = limits::PARTITIONS_PER_TOPIC_MAX;
    Err(MetadataError::InvalidPartitions(format!(
        "{count} is not in 1..={most}"
    )))
}
