//! All logs of one core, by id and by partition.
//!
//! Owns: the logs and the next free id.
//! Never: gives an id out twice (I13).
//! Invariants: both maps hold the same logs.
//! Source: docs/design/storage.md#invariants.

use std::collections::BTreeMap;

use model::ids::TopicPartition;
use model::invariant;
use model::table::Table;

use super::segment::Segment;
use super::state::Log;
use crate::ids::{LogId, SegmentAt};

/// The logs of one store.
///
/// Queues and completions hold ids, and the log may be deleted while they wait. They use [`Self::get`]. A caller that has
/// already seen the log in the same step uses [`Self::live`].
#[derive(Debug)]
pub(crate) struct Logs {
    by_id: Table<LogId, Box<Log>>,
    by_partition: BTreeMap<TopicPartition, LogId>,
    next_id: LogId,
}

impl Logs {
    /// Creates an empty table. Ids below `next_id` are already used.
    pub(crate) fn new(next_id: LogId) -> Self {
        Self {
            by_id: Table::default(),
            by_partition: BTreeMap::new(),
            next_id,
        }
    }

    /// The lowest id that was never used.
    pub(crate) fn next_id(&self) -> LogId {
        self.next_id
    }

    pub(crate) fn insert(&mut self, log: Box<Log>) {
        let id = log.id;
        assert!(self.by_id.get(&id).is_none(), "a log id is used once (I13)");
        self.next_id = self.next_id.max(LogId(id.0 + 1));
        self.by_partition.insert(log.partition, id);
        self.by_id.insert(id, log);
    }

    pub(crate) fn remove(&mut self, id: LogId) -> Box<Log> {
        let Some(log) = self.by_id.remove(&id) else {
            invariant!("only an existing log is removed")
        };
        assert!(
            log.journal_refs.is_empty(),
            "a removed log pins no journal file"
        );
        self.by_partition.remove(&log.partition);
        log
    }

    /// The log, or `None` if it was deleted.
    pub(crate) fn get(&self, id: &LogId) -> Option<&Log> {
        self.by_id.get(id).map(|log| &**log)
    }

    pub(crate) fn get_mut(&mut self, id: &LogId) -> Option<&mut Log> {
        self.by_id.get_mut(id).map(|log| &mut **log)
    }

    /// A log that is known to exist.
    pub(crate) fn live(&self, id: LogId) -> &Log {
        self.get(&id)
            .unwrap_or_else(|| invariant!("a log outlives the step that reads it"))
    }

    pub(crate) fn live_mut(&mut self, id: LogId) -> &mut Log {
        self.get_mut(&id)
            .unwrap_or_else(|| invariant!("a log outlives the step that changes it"))
    }

    /// The segment, or `None` if deletion, retention or compaction removed it.
    pub(crate) fn segment(&self, at: SegmentAt) -> Option<&Segment> {
        self.get(&at.log)?.segment(at.segment)
    }

    pub(crate) fn segment_mut(&mut self, at: SegmentAt) -> Option<&mut Segment> {
        self.get_mut(&at.log)?.segment_mut(at.segment)
    }

    /// A segment that is known to exist.
    pub(crate) fn live_segment(&mut self, at: SegmentAt) -> &mut Segment {
        self.segment_mut(at)
            .unwrap_or_else(|| invariant!("{at:?} outlives the step that uses it"))
    }

    /// The ids in partition order.
    pub(crate) fn by_partition(&self) -> &BTreeMap<TopicPartition, LogId> {
        &self.by_partition
    }

    /// The logs in no particular order.
    pub(crate) fn values(&self) -> impl Iterator<Item = &Log> {
        self.by_id.values().map(|log| &**log)
    }
}
