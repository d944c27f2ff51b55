//! One partition as its leader serves it: rules, epoch, and parked requests.
//!
//! Owns: append rules, high watermark and last stable offset, the waiters.
//! Never: knows topics, groups or the metadata image; the shard passes in the derived settings.
//! Invariants: every waiter is answered exactly once; waiters of each kind are bounded by
//! `limits::WAITERS_PER_PARTITION_MAX`.
//! Source: ARCHITECTURE.md#produce; docs/design/kafka.md#produce, docs/design/kafka.md#fetch, docs/design/kafka.md#leader-epochs.

pub mod append;
pub mod fetch;
pub mod hidden;
pub mod lookup;
pub(crate) mod replicated;
pub mod waiters;
pub mod watermark;

use api::error::PartitionError;
use api::survey::Traffic;
use model::ids::TopicPartition;
use model::offset::{LeaderEpoch, Offset};
use storage::{LogId, Store};

pub use append::{AppendRules, Depth, Examined, Judged, TimeRule};
pub use waiters::{AppendTarget, AppendWaiter, FetchNeed, FetchWaiter, LookupWaiter, Waiters};
pub use watermark::{Visible, Watermark};

/// A partition that this shard leads.
#[derive(Debug)]
pub struct Partition {
    /// Its topic and index.
    pub tp: TopicPartition,
    /// Its log in the shard's store.
    pub log: LogId,
    /// The rules for appends.
    pub rules: AppendRules,
    /// Whether `cleanup.policy` has `delete`, so that records may be deleted on request.
    pub is_delete_policy: bool,
    /// Whether clients may not write to it.
    pub is_internal: bool,
    /// Whether only a mirror writes to it.
    pub is_mirrored: bool,
    /// Whether a producer's batch cannot enter it now: it is mirrored, or its ids are being loaded.
    pub is_closed: bool,
    /// Present if its topic has ever acted on headers or dropped duplicates, so that its log may hold hidden records.
    pub hidden: Option<hidden::HiddenRun>,
    /// Present generation of leadership.
    pub leader_epoch: LeaderEpoch,
    /// The log end when this leadership began. An earlier leader may have committed anything below it.
    pub epoch_start: Offset,
    /// Its followers; `None` for a sole replica.
    pub(crate) replicated: Option<Box<replicated::Replicated>>,
    /// The high watermark.
    pub watermark: Watermark,
    /// The parked requests.
    pub waiters: Waiters,
    /// Its traffic since the process started.
    pub traffic: Traffic,
}

impl Partition {
    /// Prefetches the parts that an append or a fetch uses, by reading one field of each.
    pub(crate) fn touch(&self) -> u64 {
        self.log.0 ^ self.rules.segment_bytes ^ self.waiters.len() as u64
    }

    /// Whether the high watermark is at least as high as that of every earlier leader.  spec: KIP-207
    #[must_use]
    pub fn is_epoch_committed(&self) -> bool {
        self.watermark.high() >= self.epoch_start
    }

    /// The visible offsets of its log; `None` if the log is gone.
    #[must_use]
    pub fn visible(&self, store: &Store) -> Option<Visible> {
        let log = store.bounds(self.log)?;
        Some(self.watermark.visible(&log))
    }

    /// Compares a client's leader epoch with ours.  spec: KIP-320
    ///
    /// # Errors
    /// `FencedLeaderEpoch` if the client's is older, `UnknownLeaderEpoch` if it is newer.
    pub fn check_epoch(&self, got: Option<LeaderEpoch>) -> Result<(), PartitionError> {
        let current = self.leader_epoch;
        match got {
            Some(got) if got < current => Err(PartitionError::FencedLeaderEpoch { got, current }),
            Some(got) if got > current => Err(PartitionError::UnknownLeaderEpoch { got, current }),
            Some(_) | None => Ok(()),
        }
    }
}
