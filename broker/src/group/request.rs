//! Requests that name a group.
//!
//! Owns: finding or creating the group that a request names.
//! Never: applies a group's own rules.
//! Invariants: every request is answered once, here or by the operation that it started.
//! Source: docs/design/kafka.md#classic-groups.

use api::error::GroupError;
use api::group::{Commit, Join, Leave, MemberKey, Sync};
use api::metadata::TopicKey;
use api::{GroupReply, Origin};
use model::ids::PartitionId;
use model::time::Now;

use super::Groups;
use super::config::TEXT_BYTES_MAX;
use super::join::check_join;
use super::offsets::CommitPlan;
use super::state::{Group, Phase, refuse_join};
use crate::coordinator::{Place, Topics};

impl Groups {
    pub(super) fn join(&mut self, place: Place, mut join: Join, topics: &dyn Topics) {
        let may_create = join.member.is_empty();
        let found = check_join(&self.effects.config, &mut join).and_then(|()| {
            if may_create {
                self.ensure(place, &join.group)
            } else {
                Ok(())
            }
        });
        if let Err(error) = found {
            refuse_join(&mut self.effects, place.origin, error, &join.member);
            return;
        }
        match self.groups.get_mut(&join.group) {
            Some(group) => {
                let effects = &mut self.effects;
                if group.phase == Phase::Consumer && group.readers.is_empty() {
                    group.become_classic(effects, place.now, topics);
                }
                if group.phase == Phase::Streams && group.member_count() == 0 {
                    group.end_streams(effects);
                    group.write_readers(effects);
                }
                match group.phase {
                    Phase::Streams | Phase::Share => {
                        refuse_join(effects, place.origin, GroupError::InconsistentProtocol, "")
                    }
                    Phase::Consumer => group.join_readers(effects, place, join, topics),
                    _ => group.join(effects, place.now, place.origin, join),
                }
                group.recount_memory(effects);
            }
            None => {
                let error = GroupError::UnknownMember;
                refuse_join(&mut self.effects, place.origin, error, &join.member);
            }
        }
    }

    /// Creates the group if it is unknown.
    pub(super) fn ensure(&mut self, place: Place, name: &str) -> Result<(), GroupError> {
        debug_assert!(
            !self.loading.contains_key(&place.partition),
            "no group is created during its replay"
        );
        if self.groups.contains_key(name) {
            return Ok(());
        }
        if name.len() > TEXT_BYTES_MAX {
            return Err(GroupError::InvalidGroupId);
        }
        let effects = &mut self.effects;
        let is_full = self.groups.len() >= effects.config.groups_max
            || effects.held >= effects.config.held_bytes_max;
        if is_full {
            return Err(GroupError::Full);
        }
        let mut group = Group::new(name.to_owned(), place.partition, place.now.wall);
        group.set_expiry_timer(effects, place.now.instant);
        group.recount_memory(effects);
        self.groups.insert(name.to_owned(), group);
        self.count_groups();
        Ok(())
    }

    pub(super) fn sync(&mut self, place: Place, sync: Sync, topics: &dyn Topics) {
        let Place { now, origin, .. } = place;
        match self.groups.get_mut(&sync.key.group) {
            Some(group) if group.phase == Phase::Consumer => {
                group.sync_readers(&mut self.effects, place, &sync, topics);
            }
            Some(group) => group.sync(&mut self.effects, now, origin, sync),
            None => self
                .effects
                .reply(origin, GroupReply::Synced(Err(GroupError::UnknownMember))),
        }
    }

    pub(super) fn heartbeat(&mut self, now: Now, origin: Origin, key: &MemberKey) {
        let result = match self.groups.get_mut(&key.group) {
            Some(group) if group.phase == Phase::Consumer => {
                group.beat_classic(&mut self.effects, now, key)
            }
            Some(group) => group.heartbeat(&mut self.effects, now, key),
            None => Err(GroupError::UnknownMember),
        };
        self.effects.reply(origin, GroupReply::Heartbeat(result));
    }

    pub(super) fn leave(&mut self, now: Now, origin: Origin, leave: &Leave, topics: &dyn Topics) {
        let result = match self.groups.get_mut(&leave.group) {
            Some(group) if group.phase == Phase::Consumer => {
                let effects = &mut self.effects;
                let results = group.leave_readers(effects, now, &leave.members, topics);
                group.write_readers(effects);
                group.answer_written(effects, origin, GroupReply::Left(Ok(results)));
                return group.recount_memory(effects);
            }
            Some(group) if matches!(group.phase, Phase::Streams | Phase::Share) => {
                Err(GroupError::UnknownMember)
            }
            Some(group) => {
                let result = group.leave(&mut self.effects, now, &leave.members);
                group.recount_memory(&mut self.effects);
                result
            }
            None => Ok(leave
                .members
                .iter()
                .map(|_| Err(GroupError::UnknownMember))
                .collect()),
        };
        self.effects.reply(origin, GroupReply::Left(result));
    }

    pub(super) fn commit(&mut self, place: Place, commit: Commit, topics: &dyn Topics) {
        let Place { now, origin, .. } = place;
        let Commit {
            key,
            offsets,
            transaction,
        } = commit;
        let producer = transaction.map(|(_, producer)| producer);
        let mut plan = CommitPlan::new(offsets, now.wall, topics);
        let admitted = match self.groups.get_mut(&key.group) {
            Some(group) => group.admit_commit(&mut self.effects, (now, producer), &key),
            None if key.generation.is_none() => Ok(()),
            None => Err(GroupError::NotFound),
        };
        if let Err(error) = admitted {
            let results = plan.not_admitted(error);
            self.effects
                .reply(origin, GroupReply::OffsetsCommitted(results));
            return;
        }
        match self.groups.get(&key.group) {
            Some(Group {
                streams: Some(streams),
                ..
            }) => streams.keep_own(&key, &mut plan),
            Some(group) if group.phase == Phase::Consumer => group.keep_own(&key, &mut plan),
            Some(_) | None => {}
        }
        if plan.offsets.is_empty() {
            self.effects
                .reply(origin, GroupReply::OffsetsCommitted(plan.results));
            return;
        }
        if let Err(error) = self.ensure(place, &key.group) {
            let results = super::offsets::fail_results(plan.results, error);
            self.effects
                .reply(origin, GroupReply::OffsetsCommitted(results));
            return;
        }
        debug_assert!(
            self.groups.contains_key(&key.group),
            "a commit without a group would get no answer"
        );
        if let Some(group) = self.groups.get_mut(&key.group) {
            group.write_commit(&mut self.effects, (origin, producer), plan);
        }
    }

    pub(super) fn delete(&mut self, now: Now, origin: Origin, name: &str) {
        let result = match self.groups.get_mut(name) {
            Some(group) => group.delete(&mut self.effects, now, origin),
            None => Err(GroupError::NotFound),
        };
        if let Err(error) = result {
            self.effects.reply(origin, GroupReply::Deleted(Err(error)));
        }
    }

    pub(super) fn delete_offsets(
        &mut self,
        origin: Origin,
        name: &str,
        partitions: Vec<(TopicKey, PartitionId)>,
        topics: &dyn Topics,
    ) {
        let result = match self.groups.get_mut(name) {
            Some(group) => group.delete_offsets(&mut self.effects, origin, partitions, topics),
            None => Err(GroupError::NotFound),
        };
        if let Err(error) = result {
            self.effects
                .reply(origin, GroupReply::OffsetsDeleted(Err(error)));
        }
    }
}
