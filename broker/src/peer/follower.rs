//! The decisions of a partition's follower.
//!
//! Owns: the handshake, the point of truncation, and the guard of committed records.
//! Never: truncates because of an append, or to the high watermark.
//! Invariants: it acknowledges and commits only on a stream that the leader has accepted.
//! Source: docs/design/replication.md#the-follower, KIP-101, KIP-279.

use bytes::Bytes;
use model::ids::TopicPartition;
use model::offset::{LeaderEpoch, Offset};
use storage::Election;

use super::lineage::Lineage;
use super::message::{Feed, Marks, StreamId, Subscribe};
use crate::metadata::{BrokerEpoch, PartitionState};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Idle,
    Asking,
    /// With the leader's marks.
    Streaming(Marks),
    Diverged,
}

/// What to do with the log. Every step but the first two ends the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// Apply the leader's marks.
    Follow,
    Append(Bytes),
    Truncate(Offset, Election),
    /// Drop every record from this log start on: one may need a tombstone that the leader has no longer.
    Discard(Offset),
    StartOver(Offset, Bytes),
    Skip(LeaderEpoch, Offset),
    /// Keep the log as it is: the leader lacks the committed records from this offset on.
    Diverge(Offset),
    /// The message does not fit the stream.
    Reject,
}

/// One replica during one leader epoch of another broker.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Follower {
    epoch: LeaderEpoch,
    unclean_since: Option<LeaderEpoch>,
    phase: Phase,
}

impl Follower {
    pub(crate) const fn new(record: &PartitionState) -> Self {
        Self {
            epoch: record.leader_epoch,
            unclean_since: record.unclean_since,
            phase: Phase::Idle,
        }
    }

    pub(crate) const fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.phase == Phase::Idle
    }

    pub(crate) fn is_diverged(&self) -> bool {
        self.phase == Phase::Diverged
    }

    /// The leader's marks, once it has accepted the stream.
    pub(crate) const fn leader_marks(&self) -> Option<Marks> {
        match self.phase {
            Phase::Streaming(marks) => Some(marks),
            Phase::Idle | Phase::Asking | Phase::Diverged => None,
        }
    }

    /// Opens a stream. The caller passes on only the messages of that stream.
    pub(crate) fn subscribe(
        &mut self,
        tp: TopicPartition,
        (broker_epoch, stream): (BrokerEpoch, StreamId),
        log: &impl Lineage,
    ) -> Subscribe {
        assert!(self.is_idle(), "a follower has one stream");
        self.phase = Phase::Asking;
        Subscribe {
            stream,
            tp,
            leader_epoch: self.epoch,
            broker_epoch,
            end: log.end(),
            last_epoch: log.last_epoch(),
        }
    }

    /// Notes the end of the stream.
    pub(crate) fn disconnect(&mut self) {
        if !self.is_diverged() {
            self.phase = Phase::Idle;
        }
    }

    pub(crate) fn handle(&mut self, feed: Feed, log: &impl Lineage) -> Step {
        assert!(!self.is_idle(), "a message belongs to an open stream");
        assert!(!self.is_diverged(), "a diverged replica has no stream");
        match (self.phase, feed) {
            (_, Feed::Marks(marks)) if has_missed_purge(marks, log) => Step::Discard(log.start()),
            (_, Feed::Marks(marks)) => {
                self.phase = Phase::Streaming(marks);
                Step::Follow
            }
            (
                Phase::Streaming(marks),
                Feed::Append {
                    from,
                    high,
                    batches,
                },
            ) if from == log.end() => {
                self.phase = Phase::Streaming(Marks {
                    stored: high,
                    ..marks
                });
                Step::Append(batches)
            }
            (Phase::Asking, Feed::Diverging(epoch, end)) => {
                let own_end = log.epoch_end(epoch).map_or(log.end(), |(_, end)| end);
                self.truncate(end.min(own_end), log)
            }
            (_, Feed::StartOver(start, producers)) if start >= log.end() => {
                Step::StartOver(start, producers)
            }
            (Phase::Streaming(_), Feed::Gap(epoch, upto)) if epoch <= self.epoch => {
                Step::Skip(epoch, upto)
            }
            (
                _,
                Feed::Append { .. } | Feed::Diverging(..) | Feed::StartOver(..) | Feed::Gap(..),
            ) => Step::Reject,
        }
    }

    fn truncate(&mut self, to: Offset, log: &impl Lineage) -> Step {
        debug_assert!(
            self.unclean_since <= Some(self.epoch),
            "only a past election excuses a loss"
        );
        debug_assert_eq!(self.phase, Phase::Asking, "only the handshake truncates");
        if to >= log.end() {
            Step::Reject
        } else if to >= log.floor() {
            Step::Truncate(to, Election::Clean)
        } else if self.unclean_since > log.last_epoch() {
            Step::Truncate(to, Election::Unclean)
        } else {
            self.phase = Phase::Diverged;
            Step::Diverge(to)
        }
    }
}

/// A purge waits for every replica. So a log that ends below one is a new copy, which has heard of it, or has gone back in time.
fn has_missed_purge(leader: Marks, log: &impl Lineage) -> bool {
    leader.purged > Offset::ZERO
        && leader.purged > log.purged()
        && log.start() < log.end()
        // A log that holds every committed record may be elected, and is never dropped.
        && log.end() < leader.purged.min(leader.stored)
}
