//! Offsets of members.
//!
//! Owns: validation of offset commits and offset fetches.
//! Never: accepts an offset for a partition from a member that has lost it.
//! Invariants: a member with an old epoch may still commit partitions that it has owned since that
//! epoch.
//! Source: KIP-848, KIP-1251.

use api::error::GroupError;
use api::group::{CommittedQuery, MemberKey};
use model::ids::TopicPartition;

use super::Reader;
use crate::group::offsets::CommitPlan;
use crate::group::state::Group;

impl Group {
    /// Whether this member, or simple consumer, may commit now.
    ///
    /// # Errors
    /// The error for all elements.
    pub(in crate::group) fn admit_reader(&self, key: &MemberKey) -> Result<(), GroupError> {
        debug_assert_eq!(
            self.member_count(),
            self.readers.len(),
            "a tool cannot commit past members of another protocol"
        );
        let Some(epoch) = key.generation else {
            return match self.readers.is_empty() {
                true => Ok(()),
                false => Err(GroupError::UnknownMember),
            };
        };
        let reader = self.readers.members.get(&key.member);
        let reader = reader.ok_or(GroupError::UnknownMember)?;
        match epoch > reader.standing.epoch {
            true => Err(stale(reader)),
            false => Ok(()),
        }
    }

    /// Refuses offsets of partitions that a member with an older epoch has not had since then.
    pub(in crate::group) fn keep_own(&self, key: &MemberKey, plan: &mut CommitPlan) {
        let reader = self.readers.members.get(&key.member);
        let (Some(epoch), Some(reader)) = (key.generation, reader) else {
            return;
        };
        if epoch == reader.standing.epoch {
            return;
        }
        debug_assert!(epoch < reader.standing.epoch, "a future epoch was refused");
        plan.refuse(|key, value| {
            debug_assert!(
                value.topic_id.is_some(),
                "a new commit names its topic's id"
            );
            let place = value.topic_id.map(|topic| TopicPartition {
                topic,
                partition: key.partition,
            });
            let since = place.and_then(|place| {
                let assigned = reader.standing.assigned.get(&place);
                assigned.or_else(|| reader.standing.revoking.get(&place))
            });
            match since.is_some_and(|since| *since <= epoch) {
                true => Ok(()),
                false => Err(stale(reader)),
            }
        });
    }

    /// Checks that the caller may resume from the committed offsets.
    ///
    /// # Errors
    /// The member is unknown or its epoch is stale.
    pub(in crate::group) fn admit_query(&self, query: &CommittedQuery) -> Result<(), GroupError> {
        let Some((id, epoch)) = &query.member else {
            return Ok(());
        };
        let reader = self
            .readers
            .members
            .get(id)
            .ok_or(GroupError::UnknownMember)?;
        match *epoch == Some(reader.standing.epoch) {
            true => Ok(()),
            false => Err(stale(reader)),
        }
    }
}

const fn stale(reader: &Reader) -> GroupError {
    match reader.classic {
        Some(_) => GroupError::IllegalGeneration,
        None => GroupError::StaleEpoch,
    }
}
