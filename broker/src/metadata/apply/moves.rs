//! Applying an operator's moves.
//!
//! Owns: the checks of a target, and what a smaller target means for the growth of its topic.
//! Never: ends a move; that happens in the entry that brings its last replica into sync.
//! Invariants: a refused move changes nothing; a broker outside a cluster has no move.
//! Source: docs/design/controller.md#moves, KIP-455, KIP-860.

use std::sync::Arc;

use api::error::MetadataError;
use api::moves::Duty;
use model::ids::{BrokerId, TopicPartition};

use super::super::codec::REPLICAS_MAX;
use super::super::{FACTOR_MARK, Image, PartitionState, Targets, TopicState};
use super::replicas::Outcome;
use super::{Step, check_assignment};

impl Step {
    pub(super) fn reassign(
        &mut self,
        tp: TopicPartition,
        target: Option<&[BrokerId]>,
        terms: &Targets,
    ) -> Outcome {
        let found = self.image.topic(tp.topic).zip(self.image.partition(tp));
        let (topic, state) = found.ok_or(MetadataError::UnknownTopic)?;
        let (topic, mut state) = (Arc::clone(topic), state.clone());
        let Some(target) = target else {
            return self.cancel(tp, &topic, state);
        };
        if state.moving.is_none() && state.replicas == target {
            return Ok(());
        }
        self.image.check_target(&topic, &state, target)?;
        let before = state.target().count();
        if terms.keeps_factor && target.len() != before {
            let what = format!("the partition has {before} replicas, and the request keeps that");
            return Err(MetadataError::InvalidReplicationFactor(what));
        }
        state.aim(target, terms.throttle);
        debug_assert!(self.image.is_clustered(), "a lone broker moves nothing");
        self.update(tp, state);
        Ok(())
    }

    /// Lowers the factor of a topic if this record ends a move to fewer replicas. Growth would add them again.
    pub(super) fn keep_shrunk(&mut self, tp: TopicPartition, state: &PartitionState) -> Option<()> {
        let (topic, before) = (self.image.topic(tp.topic)?, self.image.partition(tp)?);
        let factor = state.replicas.len();
        if factor < before.original().len().min(topic.factor_wanted()) && !topic.is_internal {
            debug_assert!(
                state.moving.is_none(),
                "a moving partition keeps its replicas"
            );
            let mut topic = TopicState::clone(topic);
            topic
                .configs
                .insert(FACTOR_MARK.to_owned(), factor.to_string());
            self.image.put_topic(topic);
        }
        Some(())
    }

    fn cancel(
        &mut self,
        tp: TopicPartition,
        topic: &TopicState,
        mut state: PartitionState,
    ) -> Outcome {
        debug_assert_eq!(tp.topic, topic.id, "the minimum is that of its topic");
        if state.moving.is_none() {
            return Err(MetadataError::NotMoving);
        }
        if !state.try_cancel(self.image.min_isr_of(topic)) {
            return Err(bad(
                "too few of the original replicas are in sync and intact to do without the new ones"
                    .to_owned(),
            ));
        }
        self.update(tp, state);
        Ok(())
    }
}

impl Image {
    fn check_target(
        &self,
        topic: &TopicState,
        state: &PartitionState,
        target: &[BrokerId],
    ) -> Outcome {
        debug_assert!(state.is_consistent(), "a move starts from a stored record");
        check_assignment(&[target.to_vec()])?;
        let new = || target.iter().filter(|one| !state.replicas.contains(one));
        let is_member = |id: &BrokerId| self.broker(*id).is_some_and(|one| one.profile.is_some());
        if let Some(stranger) = new().find(|id| !is_member(id)) {
            return Err(bad(format!("there is no broker {stranger}")));
        }
        if let Some(id) = new().find(|id| self.duty(**id) != Duty::Serving) {
            return Err(bad(format!("broker {id} is {}", self.duty(*id).word())));
        }
        if state.replicas.len() + new().count() > REPLICAS_MAX {
            return Err(bad(format!(
                "a partition has at most {REPLICAS_MAX} replicas, also while it moves"
            )));
        }
        if topic.is_audit_log() {
            return Err(bad("each broker keeps its own audit log".to_owned()));
        }
        if topic.mirror().is_some() {
            return Err(bad(
                "a mirrored topic moves only after its promotion".to_owned()
            ));
        }
        let least = topic.factor_wanted().min(state.original().len());
        if topic.is_internal && target.len() < least {
            return Err(bad(format!("an internal topic keeps {least} replicas")));
        }
        match self.is_clustered() {
            true => Ok(()),
            false => Err(bad("this broker is not part of a cluster".to_owned())),
        }
    }
}

const fn bad(why: String) -> MetadataError {
    MetadataError::InvalidAssignment(why)
}
