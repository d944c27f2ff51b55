//! Consumer groups of one shard, a guest of the coordinator host.
//!
//! Owns: groups, members, generations, committed offsets, and their records in `__consumer_offsets`.
//! Never: knows where or whether its log is; the host does.
//! Invariants: a commit or an assignment is answered only after its record is durable; one owner per
//! (group, generation, partition).
//! Source: docs/design/kafka.md#classic-groups; docs/design/kafka.md#internal-topics.

mod admin;
mod config;
mod effects;
mod expiry;
mod join;
mod leave;
mod load;
mod offsets;
mod owed;
mod readers;
mod rebalance;
mod records;
mod request;
mod share;
mod state;
mod streams;
mod subscription;
mod survey;
mod sync;
#[cfg(test)]
mod tests;
mod written;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::error::GroupError;
use api::group::GroupListing;
use api::metadata::TopicKey;
use api::{GroupCommand, GroupReply, Origin};
use model::batch::Outcome;
use model::ids::{ProducerId, TopicPartition};
use model::meter::table::GroupMeters;
use model::time::{Instant, Now};

use crate::coordinator::{Desk, Guest, Place, Replayed, Topics, Unserved, WriteId};
use effects::{Effects, TimerKey, Write};
use expiry::Remains;
use load::Loading;
use state::{Group, Phase};

pub use config::GroupConfig;
pub use share::Growth;

/// Every group whose offsets partition this core owns.
#[derive(Debug)]
pub struct Groups {
    /// Partitions that are being replayed.
    loading: BTreeMap<TopicPartition, Loading>,
    groups: BTreeMap<String, Group>,
    /// Groups with offsets of transactions that are not decided.
    undecided: BTreeMap<(TopicPartition, ProducerId), BTreeSet<String>>,
    effects: Effects,
    skipped_records: u64,
}

impl Groups {
    /// No groups; `seed` is for member ids.
    #[must_use]
    pub fn new(config: GroupConfig, seed: u64) -> Self {
        Self {
            loading: BTreeMap::new(),
            groups: BTreeMap::new(),
            undecided: BTreeMap::new(),
            effects: Effects::new(config, seed),
            skipped_records: 0,
        }
    }

    /// Records that were skipped because they could not be understood.
    #[must_use]
    pub const fn skipped_records(&self) -> u64 {
        self.skipped_records
    }

    /// The group metrics of this core.
    #[must_use]
    pub fn meters(&self) -> Arc<GroupMeters> {
        Arc::clone(&self.effects.meters)
    }

    fn count_groups(&self) {
        self.effects.meters.groups.set_size(self.groups.len());
    }

    /// Every group, if all partitions are served.
    ///
    /// # Errors
    /// A partition is not served, so the list would be incomplete.
    pub fn list(&self, served: Result<(), Unserved>) -> Result<Vec<GroupListing>, GroupError> {
        served?;
        Ok(self.groups.values().map(Group::listing).collect())
    }

    /// Writes tombstones for the commits of deleted topics, in one pass over the groups.
    pub fn topics_deleted(&mut self, names: &BTreeSet<String>) {
        if names.is_empty() {
            return;
        }
        for loading in self.loading.values_mut() {
            loading.deleted_topics.extend(names.iter().cloned());
        }
        self.forget_topics(None, |topic| names.contains(topic));
    }

    /// Writes tombstones for commits to missing topics, in case the broker stopped right after a
    /// topic's deletion. Called after partitions were loaded.
    pub fn retain_topics(&mut self, topics: &dyn Topics) {
        self.forget_topics(None, |name| {
            topics.resolve(&TopicKey::Name(name.to_owned())).is_none()
        });
    }
}

impl Guest for Groups {
    type Then = Write;
    type Timer = TimerKey;
    type Command = GroupCommand;

    fn desk(&self) -> &Desk<Write, TimerKey> {
        &self.effects.desk
    }

    fn desk_mut(&mut self) -> &mut Desk<Write, TimerKey> {
        &mut self.effects.desk
    }

    fn begin_load(&mut self, partition: TopicPartition) {
        debug_assert!(
            !self.loading.contains_key(&partition),
            "the host unloads before it loads"
        );
        self.loading.insert(partition, Loading::default());
    }

    /// Records of unknown versions and malformed ones are counted and skipped.
    fn replay(&mut self, partition: TopicPartition, record: Replayed<'_>) {
        let Some(loading) = self.loading.get_mut(&partition) else {
            return;
        };
        if loading.replay(record).is_err() {
            self.skipped_records += 1;
        }
    }

    fn replay_end(&mut self, partition: TopicPartition, producer: ProducerId, outcome: Outcome) {
        if let Some(loading) = self.loading.get_mut(&partition) {
            loading.decide(producer, outcome);
        }
    }

    /// Drops commits whose topic id differs from that of the current topic of that name.
    fn finish_load(&mut self, now: Now, partition: TopicPartition, topics: &dyn Topics) {
        debug_assert!(self.loading.contains_key(&partition), "the load was begun");
        let Some(mut loading) = self.loading.remove(&partition) else {
            return;
        };
        loading.drop_stale(topics);
        let deleted_topics = loading.deleted_topics.clone();
        for group in loading.into_groups(&mut self.effects, now, partition, topics) {
            debug_assert_eq!(
                group.partition, partition,
                "a group is stored where it was read"
            );
            debug_assert!(group.expiry.is_set(), "a loaded group can expire");
            for producer in group.offsets.undecided() {
                let waiting = self.undecided.entry((partition, producer)).or_default();
                waiting.insert(group.name.clone());
            }
            self.groups.insert(group.name.clone(), group);
        }
        self.count_groups();
        if !deleted_topics.is_empty() {
            self.forget_topics(Some(partition), |name| deleted_topics.contains(name));
        }
    }

    fn unload(&mut self, partition: TopicPartition, writes: Vec<Write>) {
        self.loading.remove(&partition);
        self.effects.owed.forget_partition(partition);
        self.undecided.retain(|(at, _), _| *at != partition);
        for group in self
            .groups
            .extract_if(.., |_, group| group.partition == partition)
        {
            group.1.abandon(&mut self.effects);
        }
        self.count_groups();
        for write in writes {
            self.answer_failed(write, GroupError::NotCoordinator);
        }
    }

    fn handle_command(&mut self, place: Place, command: GroupCommand, topics: &dyn Topics) {
        debug_assert!(
            !self.loading.contains_key(&place.partition),
            "commands wait for the replay"
        );
        let Place { now, origin, .. } = place;
        match command {
            GroupCommand::Join(join) => self.join(place, join, topics),
            GroupCommand::Sync(sync) => self.sync(place, sync, topics),
            GroupCommand::Heartbeat(key) => self.heartbeat(now, origin, &key),
            GroupCommand::Leave(leave) => self.leave(now, origin, &leave, topics),
            GroupCommand::Beat(beat) => self.beat(place, *beat, topics),
            GroupCommand::StreamsBeat(beat) => self.streams_beat(place, *beat, topics),
            GroupCommand::ShareBeat(beat) => self.share_beat(place, *beat, topics),
            GroupCommand::AdmitToQueues { group, work } => {
                self.admit_to_queues(place, &group, work)
            }
            GroupCommand::Commit(commit) => self.commit(place, commit, topics),
            GroupCommand::FetchCommitted(query) => {
                let group = self.groups.get(&query.group);
                let offsets = offsets::fetch_committed(group, query, topics);
                self.effects
                    .reply(origin, GroupReply::CommittedOffsets(offsets));
            }
            GroupCommand::Describe { group: name } => {
                let view = match self.groups.get(&name) {
                    Some(group) => group.view(topics),
                    None => admin::unknown_view(name),
                };
                self.effects.reply(origin, GroupReply::Described(Ok(view)));
            }
            GroupCommand::Delete { group } => self.delete(now, origin, &group),
            GroupCommand::DeleteOffsets { group, partitions } => {
                self.delete_offsets(origin, &group, partitions, topics);
            }
        }
    }

    fn refuse(&mut self, origin: Origin, command: GroupCommand, why: Unserved) {
        self.effects.reply(origin, command.refused(why.into()));
    }

    fn handle_written(&mut self, now: Now, write: WriteId, then: Write) {
        self.written(now, write, then);
    }

    fn handle_not_written(&mut self, now: Now, write: WriteId, then: Write) {
        self.not_written(now, write, then);
    }

    fn handle_wake_up(&mut self, now: Now, wake_up: (Instant, TimerKey), topics: &dyn Topics) {
        let name = match &wake_up.1 {
            TimerKey::Session { group, .. }
            | TimerKey::Rebalance { group }
            | TimerKey::PendingSync { group }
            | TimerKey::Overdue { group, .. }
            | TimerKey::Patterns { group }
            | TimerKey::Expiry { group } => group,
            TimerKey::Owed => return self.owed_due(now, wake_up),
        };
        let effects = &mut self.effects;
        let Some(group) = self.groups.get_mut(name) else {
            return;
        };
        match &wake_up.1 {
            TimerKey::Session { member, .. } | TimerKey::Overdue { member, .. } => {
                let member = member.clone();
                match group.phase {
                    Phase::Consumer => group.reader_due(effects, now, wake_up, topics),
                    Phase::Streams => group.thread_due(effects, now, wake_up, &member),
                    Phase::Share => group.worker_due(effects, now, (wake_up, &member), topics),
                    _ => group.session_due(effects, now, wake_up, &member),
                }
                group.recount_memory(effects);
            }
            TimerKey::Patterns { .. } => {
                group.patterns_due(effects, now, wake_up, topics);
                group.recount_memory(effects);
            }
            TimerKey::Rebalance { .. } => {
                group.rebalance_due(effects, now, wake_up);
                group.recount_memory(effects);
            }
            TimerKey::PendingSync { .. } => {
                group.sync_phase_due(effects, now, wake_up);
                group.recount_memory(effects);
            }
            TimerKey::Expiry { .. } => {
                if group.expiry_due(effects, now, wake_up) == Remains::Nothing {
                    let name = group.name.clone();
                    self.remove_group(&name);
                }
            }
            TimerKey::Owed => {}
        }
    }
}

impl From<Unserved> for GroupError {
    fn from(why: Unserved) -> Self {
        match why {
            Unserved::Loading => Self::Loading,
            Unserved::Closed => Self::NotAvailable,
            Unserved::Elsewhere => Self::NotCoordinator,
        }
    }
}
