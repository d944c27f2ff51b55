//! Asking for side logs.
//!
//! Owns: the proposal that makes a topic's side topic.
//! Never: reads or writes a side log.
//! Invariants: a shard has at most one such proposal for each topic.
//! Source: docs/design/controller.md#side-logs, ADR-0050.

use api::error::MetadataError;
use model::ids::TopicId;
use model::time::Now;

use super::Shard;
use super::proposals::Pending;
use crate::metadata::MetadataCommand;

impl Shard {
    /// Proposes the side topic of a topic, unless it exists or is on its way. A later image brings it. A proposal may
    /// be lost, so whoever still misses the side topic calls again.
    ///
    /// # Errors
    /// The topic cannot have a side topic.
    pub fn make_side_topic(&mut self, now: Now, topic: TopicId) -> Result<(), MetadataError> {
        self.image.check_side(topic)?;
        debug_assert!(
            self.image.topic(topic).is_some_and(|one| !one.is_side()),
            "a side topic has none of its own"
        );
        let is_this = |one: &Pending| matches!(one, Pending::SideTopic(id) if *id == topic);
        if self.image.side_topic(topic).is_none() && !self.proposals.waiting().any(is_this) {
            let command = MetadataCommand::MakeSideTopic(topic);
            self.propose(now, command, Pending::SideTopic(topic));
        }
        Ok(())
    }
}
