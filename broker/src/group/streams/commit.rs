//! Offsets of the members of a streams group.
//!
//! Owns: validation of offset commits, transactional or not, and of offset fetches.
//! Never: takes an offset with an old epoch for a task that has moved since.
//! Invariants: a rebalance does not fail the commits of tasks that stay where they are.
//! Source: KIP-1071, KIP-1251.

use api::error::GroupError;
use api::group::streams::{Role, Task};
use api::group::{CommittedQuery, MemberKey};

use super::Streams;
use super::reconcile::Standing;
use crate::group::offsets::CommitPlan;

impl Streams {
    /// Whether this member, or a tool, may commit now.
    ///
    /// # Errors
    /// The error for all elements.
    pub(in crate::group) fn admit_commit(&self, key: &MemberKey) -> Result<(), GroupError> {
        if key.generation.is_none() && self.members.is_empty() {
            return Ok(());
        }
        let present = self.standing_of(&key.member)?.epoch;
        match key.generation.is_some_and(|epoch| epoch <= present) {
            true => Ok(()),
            false => Err(GroupError::StaleEpoch),
        }
    }

    /// Refuses the offsets of tasks that a member with an older epoch has not run since then.
    pub(in crate::group) fn keep_own(&self, key: &MemberKey, plan: &mut CommitPlan) {
        let (Some(epoch), Ok(standing)) = (key.generation, self.standing_of(&key.member)) else {
            return;
        };
        if epoch == standing.epoch {
            return;
        }
        debug_assert!(epoch < standing.epoch, "a future epoch was refused");
        plan.refuse(|key, _| {
            let task = self.inputs.get(&key.topic).map(|subtopology| Task {
                subtopology: subtopology.clone(),
                partition: key.partition,
            });
            let since = task.and_then(|task| standing.since(&(task, Role::Active)));
            let own = since.filter(|since| *since <= epoch);
            own.map(drop).ok_or(GroupError::StaleEpoch)
        });
    }

    /// Checks that the caller may resume from the committed offsets.
    ///
    /// # Errors
    /// It names a member that is unknown or has another epoch.
    pub(in crate::group) fn admit_query(&self, query: &CommittedQuery) -> Result<(), GroupError> {
        match &query.member {
            Some((id, epoch)) if *epoch != Some(self.standing_of(id)?.epoch) => {
                Err(GroupError::StaleEpoch)
            }
            Some(_) | None => Ok(()),
        }
    }

    fn standing_of(&self, id: &str) -> Result<&Standing, GroupError> {
        let thread = self.members.get(id).ok_or(GroupError::UnknownMember)?;
        Ok(&thread.standing)
    }
}
