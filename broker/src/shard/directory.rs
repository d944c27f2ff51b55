//! The partitions of one shard by log and by name.
//!
//! Owns: which partitions this shard leads, which logs are orphans.
//! Never: creates or deletes logs.
//! Invariants: a log is served or an orphan, never both; `logs` and `by_name` hold the same.
//! Source: docs/design/runtime.md#contracts; docs/design/recovery.md#verdicts.

use std::collections::BTreeMap;
use std::ops::Bound;

use model::ids::{PartitionId, TopicId, TopicPartition};
use model::map::FastMap;
use model::table::Table;
use storage::LogId;

use crate::partition::Partition;
use crate::partition::replicated::Replicated;

/// Partitions of one shard.
#[derive(Debug, Default)]
pub(super) struct Directory {
    partitions: Table<LogId, Box<Partition>>,
    logs: BTreeMap<TopicPartition, LogId>,
    /// The same entries for point lookups. Searching the ordered map would cost several cache
    /// misses.
    by_name: FastMap<TopicPartition, LogId>,
    orphans: BTreeMap<TopicPartition, LogId>,
}

impl Directory {
    pub(super) fn insert(&mut self, partition: Partition) {
        assert!(
            !self.logs.contains_key(&partition.tp),
            "a partition has one log"
        );
        self.logs.insert(partition.tp, partition.log);
        self.by_name.insert(partition.tp, partition.log);
        let log = partition.log;
        let replaced = self.partitions.insert(log, Box::new(partition));
        assert!(replaced.is_none(), "a log serves one partition");
        debug_assert_eq!(
            self.logs.len(),
            self.by_name.len(),
            "a partition is in both indexes"
        );
        debug_assert_eq!(
            self.logs.len(),
            self.partitions.len(),
            "every partition is indexed"
        );
    }

    pub(super) fn insert_orphan(&mut self, tp: TopicPartition, log: LogId) {
        assert!(
            !self.logs.contains_key(&tp),
            "a served log is not an orphan"
        );
        debug_assert!(
            self.get(log).is_none(),
            "an orphan's log serves no partition"
        );
        self.orphans.insert(tp, log);
    }

    /// Partitions served.
    pub(super) fn len(&self) -> usize {
        self.partitions.len()
    }

    pub(super) fn log_of(&self, tp: TopicPartition) -> Option<LogId> {
        debug_assert_eq!(
            self.by_name.get(&tp),
            self.logs.get(&tp),
            "both indexes name the same log"
        );
        self.by_name.get(&tp).copied()
    }

    pub(super) fn get(&self, log: LogId) -> Option<&Partition> {
        self.partitions.get(&log).map(AsRef::as_ref)
    }

    pub(super) fn get_mut(&mut self, log: LogId) -> Option<&mut Partition> {
        self.partitions.get_mut(&log).map(AsMut::as_mut)
    }

    pub(super) fn replicated(&self, log: LogId) -> Option<&Replicated> {
        self.get(log)?.replicated.as_deref()
    }

    pub(super) fn replicated_mut(&mut self, log: LogId) -> Option<&mut Replicated> {
        self.get_mut(log)?.replicated.as_deref_mut()
    }

    pub(super) fn remove_orphan(&mut self, tp: TopicPartition) {
        self.orphans.remove(&tp);
    }

    /// Takes a partition out; its log stays in the store.
    pub(super) fn remove(&mut self, log: LogId) -> Option<Partition> {
        let partition = self.partitions.remove(&log)?;
        assert_eq!(
            self.logs.get(&partition.tp),
            Some(&log),
            "the index names this log"
        );
        debug_assert_eq!(partition.log, log, "a partition is kept under its own log");
        debug_assert!(
            !self.orphans.contains_key(&partition.tp),
            "a served log is not an orphan"
        );
        self.logs.remove(&partition.tp);
        self.by_name.remove(&partition.tp);
        debug_assert_eq!(
            self.by_name.len(),
            self.partitions.len(),
            "a partition leaves every index"
        );
        Some(*partition)
    }

    /// Logs of one topic, in partition order.
    pub(super) fn logs_of_topic(&self, topic: TopicId) -> Vec<LogId> {
        self.logs.range(whole(topic)).map(|(_, log)| *log).collect()
    }

    /// A page of served partitions after this one, in order.
    pub(super) fn after(
        &self,
        after: Option<TopicPartition>,
        count: usize,
    ) -> impl Iterator<Item = (TopicPartition, LogId)> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let logs = self.logs.range((from, Bound::Unbounded));
        logs.take(count).map(|(tp, log)| (*tp, *log))
    }

    /// Every served log, in partition order.
    pub(super) fn logs(&self) -> Vec<LogId> {
        self.logs.values().copied().collect()
    }

    /// Takes the orphans of one topic out.
    pub(super) fn take_orphans_of_topic(&mut self, topic: TopicId) -> Vec<LogId> {
        let found: Vec<_> = self
            .orphans
            .range(whole(topic))
            .map(|(tp, log)| (*tp, *log))
            .collect();
        for (tp, _) in &found {
            debug_assert!(!self.logs.contains_key(tp), "an orphan is not served");
            self.orphans.remove(tp);
        }
        found.into_iter().map(|(_, log)| log).collect()
    }

    pub(super) fn orphans(&self) -> impl Iterator<Item = TopicPartition> {
        self.orphans.keys().copied()
    }
}

/// All partitions of a topic.
pub(super) fn whole(topic: TopicId) -> std::ops::RangeInclusive<TopicPartition> {
    let at = |partition| TopicPartition {
        topic,
        partition: PartitionId::new(partition),
    };
    at(0)..=at(u32::MAX)
}
