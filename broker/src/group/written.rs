//! Write completions, and writes that span groups.
//!
//! Owns: the consequences of every [`Write`], durable or not.
//! Never: starts a write on behalf of a client.
//! Invariants: every write with an origin answers it exactly once.
//! Source: docs/design/kafka.md#classic-groups; docs/design/runtime.md#contracts.

use std::collections::BTreeMap;

use api::GroupReply;
use api::error::GroupError;
use model::batch::Outcome;
use model::ids::{ProducerId, TopicPartition};
use model::time::Now;

use super::config::TOMBSTONES_PER_WRITE;
use super::effects::{Effects, OffsetKey, TimerKey, Write};
use super::join::answer_parked;
use super::offsets::fail_results;
use super::state::{Group, Phase};
use super::{Groups, records};
use crate::coordinator::WriteId;

impl Groups {
    /// The write is durable.
    pub(super) fn written(&mut self, now: Now, write: WriteId, then: Write) {
        let effects = &mut self.effects;
        match then {
            Write::Assignment {
                group,
                generation,
                assignments,
            } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.assignment_written(effects, now, generation, assignments);
                    group.recount_memory(effects);
                }
            }
            Write::Replacement {
                group,
                origin,
                joined,
                ..
            } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.replacement_written(effects, now, origin, Ok(joined));
                }
            }
            Write::Emptied => {}
            Write::Readers { group } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.readers_written(effects, write);
                }
            }
            Write::Commit {
                group,
                origin,
                results,
                offsets,
                transaction,
            } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.commit_written(write, (offsets, transaction), Ok(()));
                    group.recount_memory(effects);
                    if let Some(producer) = transaction {
                        let of = (group.partition, producer);
                        let waiting = self.undecided.entry(of).or_default();
                        waiting.insert(group.name.clone());
                    }
                }
                effects.meters.commits.add(1);
                effects.reply(origin, GroupReply::OffsetsCommitted(results));
            }
            Write::Forget { offsets, answer } => {
                self.forget_offsets(write, &offsets);
                if let Some((origin, results)) = answer {
                    let reply = GroupReply::OffsetsDeleted(Ok(results));
                    self.effects.reply(origin, reply);
                }
            }
            Write::ForgetTopics { offsets, .. } => self.forget_offsets(write, &offsets),
            Write::Retire { group, origin, .. } => {
                self.remove_group(&group);
                if let Some(origin) = origin {
                    self.effects.reply(origin, GroupReply::Deleted(Ok(())));
                }
            }
        }
    }

    /// The write failed.
    pub(super) fn not_written(&mut self, now: Now, write: WriteId, then: Write) {
        let effects = &mut self.effects;
        match then {
            Write::Assignment {
                group, generation, ..
            } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.assignment_refused(effects, now, generation);
                }
            }
            Write::Replacement {
                group,
                origin,
                member,
                ..
            } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.replacement_written(effects, now, origin, Err(member));
                }
            }
            Write::Emptied => {}
            Write::Readers { group } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.readers_refused(effects, write);
                }
            }
            Write::Commit {
                group,
                origin,
                results,
                offsets,
                transaction,
            } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    let refused = Err(GroupError::Storage);
                    group.commit_written(write, (offsets, transaction), refused);
                }
                let results = fail_results(results, GroupError::Storage);
                effects.reply(origin, GroupReply::OffsetsCommitted(results));
            }
            Write::Forget { .. } => self.answer_failed(then, GroupError::Storage),
            Write::ForgetTopics { partition, offsets } => {
                self.topics_not_forgotten(now, write, (partition, offsets));
            }
            Write::Retire {
                ref group,
                ref parts,
                ..
            } => {
                if let Some(group) = self.groups.get_mut(group)
                    && group.phase == Phase::Dead
                {
                    group.enter(Phase::Empty, now.wall);
                    group.readers.remember(parts.iter().cloned());
                    group.revive_share(effects, now);
                }
                self.answer_failed(then, GroupError::Storage);
            }
        }
    }

    /// Answers the request that waits for a write that will never be reported, or failed.
    pub(super) fn answer_failed(&mut self, write: Write, error: GroupError) {
        match write {
            // Their requests are parked in members and answered with them.
            Write::Assignment { .. }
            | Write::Replacement { .. }
            | Write::Emptied
            | Write::Readers { .. }
            | Write::ForgetTopics { .. } => {}
            Write::Commit {
                origin, results, ..
            } => {
                let results = fail_results(results, error);
                self.effects
                    .reply(origin, GroupReply::OffsetsCommitted(results));
            }
            Write::Forget { answer, .. } => {
                if let Some((origin, _)) = answer {
                    self.effects
                        .reply(origin, GroupReply::OffsetsDeleted(Err(error)));
                }
            }
            Write::Retire { origin, .. } => {
                if let Some(origin) = origin {
                    self.effects.reply(origin, GroupReply::Deleted(Err(error)));
                }
            }
        }
    }

    /// Applies or discards a producer's offset commits in this partition when its transaction ends.
    pub fn end_transaction(
        &mut self,
        partition: TopicPartition,
        producer: ProducerId,
        outcome: Outcome,
    ) {
        let waiting = self.undecided.remove(&(partition, producer));
        for name in waiting.unwrap_or_default() {
            if let Some(group) = self.groups.get_mut(&name) {
                group.offsets.decide(producer, outcome);
                group.recount_memory(&mut self.effects);
            }
        }
    }

    /// Carries out tombstones in memory.
    pub(super) fn forget_offsets(&mut self, write: WriteId, offsets: &[(String, OffsetKey)]) {
        debug_assert!(!offsets.is_empty(), "a reported batch had a tombstone");
        for (group, key) in offsets {
            if let Some(group) = self.groups.get_mut(group) {
                group.offsets.forget(key, write);
                group.recount_memory(&mut self.effects);
            }
        }
    }

    /// Takes a group out of memory.
    pub(super) fn remove_group(&mut self, name: &str) {
        if let Some(group) = self.groups.remove(name) {
            debug_assert_eq!(
                group.member_count(),
                0,
                "a group with members is never removed"
            );
            group.abandon(&mut self.effects);
        }
        self.count_groups();
    }

    /// Writes tombstones for the commits of some topics, in all partitions or one.
    pub(super) fn forget_topics(
        &mut self,
        only: Option<TopicPartition>,
        is_doomed: impl Fn(&str) -> bool,
    ) {
        let mut doomed = BTreeMap::<TopicPartition, Vec<(String, OffsetKey)>>::new();
        for group in self.groups.values() {
            if only.is_some_and(|only| only != group.partition) {
                continue;
            }
            let keys = group.offsets.keys_where(&is_doomed);
            if !keys.is_empty() {
                let named = keys.into_iter().map(|key| (group.name.clone(), key));
                doomed.entry(group.partition).or_default().extend(named);
            }
        }
        for (partition, offsets) in doomed {
            self.write_forgotten(partition, offsets);
        }
    }

    /// Writes tombstones of one partition for commits to topics that are gone.
    pub(super) fn write_forgotten(
        &mut self,
        partition: TopicPartition,
        mut offsets: Vec<(String, OffsetKey)>,
    ) {
        while !offsets.is_empty() {
            let rest = offsets.split_off(offsets.len().min(TOMBSTONES_PER_WRITE));
            let record = |(group, key): &(String, OffsetKey)| {
                records::offset_tombstone(group, &key.topic, key.partition)
            };
            let records = offsets.iter().map(record).collect();
            let then = Write::ForgetTopics { partition, offsets };
            self.effects.append(partition, records, then);
            offsets = rest;
        }
    }
}

impl Group {
    /// The group leaves memory: its parked requests are answered, its timers removed.
    pub(super) fn abandon(mut self, effects: &mut Effects) {
        self.let_go(effects);
        self.abandon_readers(effects);
        self.end_streams(effects);
        self.end_share(effects);
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            if let Some(mut member) = self.remove(effects, &id) {
                answer_parked(effects, &mut member, &id, GroupError::NotCoordinator);
            }
        }
        let pending: Vec<String> = self.pending.keys().cloned().collect();
        for id in pending {
            self.forget_pending(effects, &id);
        }
        let group = || self.name.clone();
        effects
            .desk
            .timers
            .disarm(&mut self.rebalance, TimerKey::Rebalance { group: group() });
        effects.desk.timers.disarm(
            &mut self.sync_phase,
            TimerKey::PendingSync { group: group() },
        );
        effects
            .desk
            .timers
            .disarm(&mut self.expiry, TimerKey::Expiry { group: group() });
        debug_assert_eq!(
            self.member_count(),
            0,
            "no member keeps a timer or a request"
        );
        debug_assert!(self.pending.is_empty(), "no issued id keeps a timer");
    }
}
