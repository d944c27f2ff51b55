//! The image as a catalogue for threads other than the data cores.
//!
//! Owns: [`Catalogue`] for [`Image`].
//! Never: copies the whole image.
//! Invariants: topics come in name order.
//! Source: docs/design/gateway.md#structure.

use std::ops::Bound;

use api::Catalogue;
use api::access::{Operation, Policy, Principal, Resource};
use api::metadata::{BrokerEndpoint, TopicKey, TopicView};
use api::mirror::MirroredTopic;
use api::plans::{Dependent, Goal, PlanError, PlannedMove};
use api::replication::ReplicationView;
use api::schema::{CheckedTopic, Rule};
use bytes::Bytes;
use model::ids::{BrokerId, ShardId, TopicPartition};

use super::codec::encode_image;
use super::view::{describe_topic, describe_view, replication_view, topic_view};
use super::{Image, goals, shard_of};

impl Catalogue for Image {
    fn topics_after(&self, name: &str, count: usize) -> Vec<TopicView> {
        let behind = (Bound::Excluded(name), Bound::Unbounded);
        let topics = self.by_name.range::<str, _>(behind);
        topics
            .take(count)
            .map(|(_, topic)| topic_view(self, topic))
            .collect()
    }

    fn views(&self) -> Vec<TopicView> {
        let all = self.views().filter_map(|view| describe_view(self, view));
        all.collect()
    }

    fn topic(&self, key: &TopicKey) -> Option<TopicView> {
        describe_topic(self, key).ok()
    }

    fn side_topic(&self, name: &str) -> Option<TopicView> {
        self.side_by_name(name).map(|side| topic_view(self, side))
    }

    fn mirrored(&self, mirror: &str) -> Vec<MirroredTopic> {
        let topics = self.topics().filter_map(|topic| {
            let (_, source) = topic.mirror().filter(|(name, _)| *name == mirror)?;
            Some(MirroredTopic {
                view: topic_view(self, topic),
                source,
            })
        });
        topics.collect()
    }

    fn drops_duplicates(&self, topic: &TopicKey) -> bool {
        self.resolve(topic)
            .and_then(|topic| topic.dedup_window_ms())
            > Some(0)
    }

    fn dead_letter_topics(&self) -> Vec<TopicView> {
        let topics = self.by_name.values().filter(|topic| {
            let value = topic.configs.get("errors.deadletterqueue.group.enable");
            value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
        });
        topics.map(|topic| topic_view(self, topic)).collect()
    }

    fn checked_topics(&self) -> Vec<CheckedTopic> {
        let topics = self.topics().filter_map(|topic| {
            Some(CheckedTopic {
                rule: Rule::of(|key| topic.configs.get(key).map(String::as_str))?,
                id: topic.id,
                name: topic.name.clone(),
            })
        });
        topics.collect()
    }

    fn owner(&self, tp: TopicPartition, shards: u16) -> Option<(BrokerId, ShardId)> {
        let topic = self.view(tp.topic).map_or(tp.topic, |view| view.source);
        let tp = TopicPartition { topic, ..tp };
        let leader = self.partition(tp)?.leader?;
        let profile = self
            .broker(leader)
            .and_then(|broker| broker.profile.as_ref());
        Some((
            leader,
            shard_of(
                tp.topic,
                tp.partition,
                profile.map_or(shards, |profile| profile.cores),
            ),
        ))
    }

    fn members(&self) -> Vec<(BrokerId, u16)> {
        let members = self.registrations().filter_map(|broker| {
            let (id, cores) = (broker.id(), broker.profile.as_ref()?.cores);
            Some((id, if self.is_active(id) { cores } else { 0 }))
        });
        members.collect()
    }

    fn brokers(&self) -> Vec<BrokerEndpoint> {
        self.registrations()
            .map(|broker| broker.endpoint.clone())
            .collect()
    }

    fn replication(&self) -> ReplicationView {
        replication_view(self)
    }

    fn plan(&self, goal: &Goal) -> Result<Vec<PlannedMove>, PlanError> {
        goals::plan(self, goal)
    }

    fn dependents(&self, broker: BrokerId) -> Vec<Dependent> {
        goals::dependents(self, broker)
    }

    fn topic_count(&self) -> usize {
        self.topic_count() + self.view_count()
    }

    fn partition_count(&self) -> u64 {
        self.visible_partition_count()
    }

    fn snapshot(&self) -> Bytes {
        encode_image(self)
    }

    fn knows(&self, principal: &Principal) -> bool {
        self.knows(principal)
    }

    fn password_edition(&self, user: &str) -> Option<u64> {
        let user = self.user(user)?;
        // The keys are hashes over password and salt, so eight bytes of each tell passwords apart.
        let keys = user
            .sha256
            .iter()
            .chain(&user.sha512)
            .filter_map(|verifier| verifier.stored_key.first_chunk());
        Some(keys.fold(0, |edition, key| edition ^ u64::from_be_bytes(*key)))
    }

    fn permits(
        &self,
        policy: &Policy,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
    ) -> bool {
        let subject = self.subject(policy, principal);
        self.acls.decide(&subject, operation, resource).is_allowed()
    }

    fn why(
        &self,
        policy: &Policy,
        principal: &Principal,
        operation: Operation,
        resource: Resource<'_>,
    ) -> String {
        let subject = self.subject(policy, principal);
        self.acls.decide(&subject, operation, resource).to_string()
    }

    fn roles(&self, policy: &Policy, principal: &Principal) -> Vec<String> {
        self.subject(policy, principal)
            .roles()
            .map(str::to_owned)
            .collect()
    }
}
