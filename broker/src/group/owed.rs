//! Tombstones of deleted topics that the log refused, and their retry.
//!
//! Owns: the commits of deleted topics that are still in the log.
//! Never: writes a tombstone after a newer commit of the same offset: that would delete the commit.
//! Invariants: an offset is owed only after a commit of it was in memory, which bounds the backlog.
//! Source: docs/design/kafka.md#classic-groups; docs/design/kafka.md#internal-topics.

use std::collections::BTreeMap;
use std::time::Duration;

use model::ids::TopicPartition;
use model::time::{Instant, Now};

use super::Groups;
use super::effects::{Effects, OffsetKey, TimerKey};
use crate::coordinator::{Deadline, WriteId};

/// The retry delay, equal to the interval of free-space checks.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Offsets whose tombstones could not be written, with the write that tried.
#[derive(Debug, Default)]
pub(super) struct Owed {
    partitions: BTreeMap<TopicPartition, BTreeMap<(String, OffsetKey), WriteId>>,
    retry: Deadline,
}

impl Owed {
    /// Drops the backlog of a partition that moved to another coordinator.
    pub(super) fn forget_partition(&mut self, partition: TopicPartition) {
        self.partitions.remove(&partition);
    }

    fn take_backlog(&mut self) -> BTreeMap<TopicPartition, BTreeMap<(String, OffsetKey), WriteId>> {
        std::mem::take(&mut self.partitions)
    }
}

impl Effects {
    /// Remembers that an offset's tombstone was refused.
    fn owe(&mut self, partition: TopicPartition, offset: (String, OffsetKey), write: WriteId) {
        let owed = self.owed.partitions.entry(partition).or_default();
        owed.insert(offset, write);
    }

    fn set_owed_timer(&mut self, now: Instant) {
        if !self.owed.partitions.is_empty() {
            let due = now.after(RETRY_INTERVAL);
            self.desk
                .timers
                .set(&mut self.owed.retry, due, || TimerKey::Owed);
        }
    }
}

impl Groups {
    /// The tombstones were refused. Their topics are gone all the same: a topic of the same name must not find
    /// the old commits.
    pub(super) fn topics_not_forgotten(
        &mut self,
        now: Now,
        write: WriteId,
        (partition, offsets): (TopicPartition, Vec<(String, OffsetKey)>),
    ) {
        debug_assert!(
            offsets.len() <= super::config::TOMBSTONES_PER_WRITE,
            "tombstones go in bounded batches"
        );
        self.forget_offsets(write, &offsets);
        for offset in offsets {
            self.effects.owe(partition, offset, write);
        }
        self.effects.set_owed_timer(now.instant);
        debug_assert!(
            self.effects.owed.retry.is_set(),
            "refused tombstones are retried"
        );
    }

    /// Retries the refused tombstones.
    pub(super) fn owed_due(&mut self, now: Now, wake_up: (Instant, TimerKey)) {
        let effects = &mut self.effects;
        let has_passed =
            effects
                .desk
                .timers
                .has_passed(&mut effects.owed.retry, wake_up, now.instant);
        if !has_passed {
            return;
        }
        for (partition, owed) in effects.owed.take_backlog() {
            let due = self.still_owed(partition, owed);
            self.write_forgotten(partition, due);
        }
        self.effects.set_owed_timer(now.instant);
    }

    /// The offsets without a newer commit. Those with a commit in flight are checked later.
    fn still_owed(
        &mut self,
        partition: TopicPartition,
        owed: BTreeMap<(String, OffsetKey), WriteId>,
    ) -> Vec<(String, OffsetKey)> {
        debug_assert!(!owed.is_empty(), "no empty backlog is kept");
        let mut due = Vec::new();
        for ((name, key), write) in owed {
            let Some(group) = self.groups.get_mut(&name) else {
                due.push((name, key));
                continue;
            };
            // A commit from before the tombstone may have become durable since.
            group.offsets.forget(&key, write);
            group.recount_memory(&mut self.effects);
            if group.offsets.is_pending(&key) {
                self.effects.owe(partition, (name, key), write);
            } else if !group.offsets.contains(&key) {
                due.push((name, key));
            }
        }
        due
    }
}
