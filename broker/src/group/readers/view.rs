//! The members as tools see them.
//!
//! Owns: states and views.
//! Never: shows a topic that is gone.
//! Invariants: partitions under revocation are still shown as the member's.
//! Source: KIP-848 (ConsumerGroupDescribe), KIP-1099.

use api::group::consumer::{AssignedTopic, ReaderView, ReadersView};
use api::group::{GroupState, MemberView};
use api::metadata::TopicKey;
use bytes::Bytes;
use model::ids::TopicPartition;

use super::reconcile::{Presence, Progress};
use super::{Reader, Readers};
use crate::coordinator::Topics;

/// Partitions by topic, with its name.
pub(super) fn named(
    all: impl Iterator<Item = TopicPartition>,
    topics: &dyn Topics,
) -> Vec<AssignedTopic> {
    let mut named: Vec<AssignedTopic> = Vec::new();
    for TopicPartition { topic, partition } in all {
        if let Some(last) = named.last_mut().filter(|last| last.id == topic) {
            last.partitions.push(partition);
        } else if let Some((name, id, _)) = topics.resolve(&TopicKey::Id(topic)) {
            let partitions = vec![partition];
            named.push(AssignedTopic {
                id,
                name,
                partitions,
            });
        }
    }
    named
}

impl Readers {
    /// State of the group.
    pub(in crate::group) fn state(&self) -> GroupState {
        let is_settled = |reader: &Reader| {
            let standing = &reader.standing;
            standing.progress == Progress::Stable && standing.epoch == self.target_epoch
        };
        if self.is_empty() {
            GroupState::Empty
        } else if self.epoch > self.target_epoch {
            GroupState::Assigning
        } else if self.members.values().all(is_settled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    /// Name of the assignor.
    pub(in crate::group) fn protocol(&self) -> &'static str {
        self.assignor().name()
    }

    /// The members as those of a classic group; their subscriptions and assignments are in the other view.
    pub(in crate::group) fn members_view(&self) -> Vec<MemberView> {
        let members = self.members.iter().map(|(id, reader)| MemberView {
            member: id.clone(),
            instance: reader.instance.clone(),
            client_id: reader.client_id.clone(),
            client_host: reader.client_host.clone(),
            metadata: Bytes::new(),
            assignment: Bytes::new(),
        });
        members.collect()
    }

    /// The full description.
    pub(in crate::group) fn view(&self, topics: &dyn Topics) -> ReadersView {
        let members = self.members.iter().map(|(id, reader)| {
            let standing = &reader.standing;
            let mut held: Vec<_> = standing.held().collect();
            held.sort_unstable();
            ReaderView {
                member: id.clone(),
                instance: reader.instance.clone(),
                rack: reader.rack.clone(),
                epoch: (standing.presence == Presence::Here).then_some(standing.epoch),
                client_id: reader.client_id.clone(),
                client_host: reader.client_host.clone(),
                topics: reader.topics.iter().cloned().collect(),
                pattern: reader.pattern.clone(),
                assignment: named(held.into_iter(), topics),
                target: named(reader.target.iter().copied(), topics),
                dialect: reader.dialect(),
            }
        });
        ReadersView {
            epoch: self.epoch,
            target_epoch: self.target_epoch,
            assignor: self.protocol(),
            members: members.collect(),
        }
    }
}
