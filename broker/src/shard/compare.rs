//! Comparing a sample of each follower's log with its leader's.
//!
//! Owns: the turn of each replica, and the rule that says when two batches contradict each other.
//! Never: changes a log or a partition record because of a difference.
//! Invariants: a sample counts only if the follower's stream was accepted throughout, and the other end led that epoch. The
//! follower's log is then a prefix of the leader's, apart from compaction.
//! Source: docs/design/healing.md#comparison, ADR-0045.

use std::ops::Bound;
use std::time::Duration;

use bytes::Bytes;
use model::batch::{BatchInfo, Batches, HEADER_BYTES};
use model::ids::TopicPartition;
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, ReplicaRead};

use super::Shard;
use super::pulls::{SAMPLE_BYTES, WAIT_TICKS_MAX};
use crate::peer::message::{Pull, Pulled, StreamId};
use crate::peer::{LinkId, Severity};

/// The comparisons of one shard. They run one at a time.
#[derive(Debug, Default)]
pub(super) struct Comparisons {
    /// The time in which each follower has one turn.
    pub(super) interval: Option<Duration>,
    last_turn: (Option<TopicPartition>, Instant),
    running: Option<Sample>,
}

#[derive(Debug)]
struct Sample {
    log: LogId,
    from: Offset,
    stream: (LinkId, StreamId),
    request: (LinkId, u64),
    /// The leader's batches, once they have arrived.
    theirs: Option<Bytes>,
    ticks: u32,
}

impl Comparisons {
    pub(super) fn handle_pulled(&mut self, request: (LinkId, u64), answer: Pulled) {
        let Some(mut sample) = self.running.take_if(|sample| sample.request == request) else {
            return;
        };
        if let Pulled::Batches(batches) = answer {
            sample.theirs = Some(batches);
            self.running = Some(sample);
        }
    }
}

impl Shard {
    pub(super) fn tick_comparison(&mut self, now: Now) {
        let running = self.peers.healing.comparisons.running.take();
        let running = running.and_then(|sample| self.compare(now, sample));
        self.peers.healing.comparisons.running = running.or_else(|| self.begin_sample(now));
    }

    fn begin_sample(&mut self, now: Now) -> Option<Sample> {
        let (state, logs) = (
            &mut self.peers.healing.comparisons,
            &self.peers.standby_logs,
        );
        let count = u32::try_from(logs.len()).unwrap_or(u32::MAX);
        let (last, at) = state.last_turn;
        if now.instant.since(at) < state.interval?.checked_div(count)? {
            return None;
        }
        let mut later = logs.range((
            last.map_or(Bound::Unbounded, Bound::Excluded),
            Bound::Unbounded,
        ));
        let (tp, log) = later
            .next()
            .or(logs.first_key_value())
            .map(|(tp, log)| (*tp, *log))?;
        state.last_turn = (Some(tp), now.instant);
        let standby = self.peers.standby.get(&log)?;
        let stream = standby.accepted_stream()?;
        let start = self.store.bounds(log)?.log_start;
        let committed = self
            .store
            .committed_upto(log)
            .filter(|upto| *upto > start)?;
        let from = start.checked_add(self.prng.below(start.distance(committed)))?;
        let pull = Pull {
            tp,
            from,
            clean_upto: Offset::ZERO,
            leader_epoch: Some(standby.follower.epoch()),
        };
        Some(Sample {
            log,
            from,
            stream,
            request: self.pull(stream.0, pull),
            theirs: None,
            ticks: 0,
        })
    }

    /// Returns the sample while it waits for the leader or the disk.
    fn compare(&mut self, now: Now, mut sample: Sample) -> Option<Sample> {
        let standby = self.peers.standby.get(&sample.log)?;
        sample.ticks += 1;
        if standby.accepted_stream() != Some(sample.stream) || sample.ticks > 2 * WAIT_TICKS_MAX {
            return None;
        }
        debug_assert!(!self.store.is_cutting(sample.log), "a cut ends the stream");
        let (tp, leader) = (standby.tp, standby.source?.broker);
        let Some(theirs) = &sample.theirs else {
            return Some(sample);
        };
        let own = match self
            .store
            .read_for_replica(now, sample.log, sample.from, SAMPLE_BYTES)
        {
            ReplicaRead::Ready { records, .. } => records.concat(),
            ReplicaRead::Pending => return Some(sample),
            ReplicaRead::Gap(_) | ReplicaRead::BelowStart | ReplicaRead::Unavailable => {
                return None;
            }
        };
        self.meters.comparisons.add(1);
        let offset = first_difference(&own, theirs)?.max(sample.from);
        self.meters.mismatches.add(1);
        let text = format!(
            "this replica and broker {leader} hold different records at offset {offset}; nothing was changed; \
             save both data directories and report a bug, then move the partition off the wrong broker (docs/healing.md)"
        );
        self.notify_about(tp, Severity::Error, &text);
        None
    }
}

/// The first offset at which two runs of batches contradict each other.
fn first_difference(own: &[u8], theirs: &[u8]) -> Option<Offset> {
    let [mut own, mut theirs] = [own, theirs].map(|bytes| Batches::new(bytes).flatten().peekable());
    loop {
        let (one, other) = (*own.peek()?, *theirs.peek()?);
        let from = one.0.base_offset.max(other.0.base_offset);
        let last = one.0.last_offset().min(other.0.last_offset());
        if from <= last && !may_be_equal(one, other) {
            return Some(from);
        }
        let passed =
            [&mut own, &mut theirs].map(|run| run.next_if(|(info, _)| info.last_offset() == last));
        assert!(passed.iter().any(Option::is_some), "the comparison ends");
    }
}

/// Whether two batches with a common offset can stem from the same batch. Compaction removes records, joins batches without
/// records, and clears the transactional flag, which changes the checksum.
fn may_be_equal((one, own): (BatchInfo, &[u8]), (other, theirs): (BatchInfo, &[u8])) -> bool {
    let borders = |info: &BatchInfo| (info.base_offset, info.last_offset_delta);
    let is_whole = |info: &BatchInfo| info.records > info.last_offset_delta;
    let has_same_records = one.base_timestamp == other.base_timestamp
        && own.get(HEADER_BYTES..) == theirs.get(HEADER_BYTES..);
    one.leader_epoch == other.leader_epoch
        && (one.is_empty() || other.is_empty() || borders(&one) == borders(&other))
        && (!is_whole(&one) || !is_whole(&other) || has_same_records)
}
