//! The state of a led partition that has other replicas.
//!
//! Owns: the leader's machines, its streams, and the producers that wait with a deadline.
//! Never: exists for a sole replica, which pays nothing for replication.
//! Invariants: a follower has at most one stream; producers wait in offset order.
//! Source: docs/design/replication.md#what-clients-see.

use std::collections::VecDeque;

use api::Origin;
use api::partition::{Acks, Appended};
use model::ids::BrokerId;
use model::limits::WAITERS_PER_PARTITION_MAX;
use model::offset::Offset;
use model::time::Instant;

use crate::peer::channel::Stream;
use crate::peer::leader::Leader;
use crate::peer::pace::Pace;

/// A producer whose batch is in the leader's log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Producer {
    pub(crate) origin: Origin,
    pub(crate) last_offset: Offset,
    pub(crate) deadline: Instant,
    pub(crate) answer: Appended,
}

/// The replication of one led partition.
#[derive(Debug)]
pub(crate) struct Replicated {
    pub(crate) leader: Leader,
    pub(crate) pace: Pace,
    pub(crate) streams: Vec<Stream>,
    /// Producers that wait for the high watermark.
    pub(crate) for_all: VecDeque<Producer>,
    /// Producers that wait for the leader's own write, and for credit.
    pub(crate) for_leader: VecDeque<Producer>,
    /// The end of the newest batch that such a producer got an answer for.
    pub(crate) answered_upto: Offset,
    /// How far all replicas have compacted.
    pub(crate) cleaned: Offset,
    /// Whether the next tick visits it.
    pub(crate) is_watched: bool,
}

impl Replicated {
    pub(crate) fn new(leader: Leader) -> Box<Self> {
        Box::new(Self {
            leader,
            pace: Pace::default(),
            streams: Vec::new(),
            for_all: VecDeque::new(),
            for_leader: VecDeque::new(),
            answered_upto: Offset::ZERO,
            cleaned: Offset::ZERO,
            is_watched: false,
        })
    }

    pub(crate) fn stream_of(&mut self, broker: BrokerId) -> Option<&mut Stream> {
        debug_assert!(
            self.streams
                .iter()
                .filter(|one| one.broker == broker)
                .count()
                <= 1,
            "a follower has one stream"
        );
        self.streams.iter_mut().find(|one| one.broker == broker)
    }

    pub(crate) fn has_room(&self) -> bool {
        self.for_all.len() + self.for_leader.len() < WAITERS_PER_PARTITION_MAX
    }

    pub(crate) fn park(&mut self, acks: Acks, producer: Producer) {
        debug_assert!(
            producer.answer.base_offset <= producer.last_offset,
            "a batch has at least one offset"
        );
        assert!(self.has_room(), "the bound is checked before the append");
        let queue = match acks {
            Acks::All => &mut self.for_all,
            Acks::Leader | Acks::None => &mut self.for_leader,
        };
        // A duplicate takes the place of its original.
        let at = queue.partition_point(|one| one.last_offset <= producer.last_offset);
        queue.insert(at, producer);
    }

    /// The streams whose lack of credit slows producers down, so that their followers can stay in sync.
    pub(crate) fn pacing_streams(&self) -> impl Iterator<Item = &Stream> {
        self.streams.iter().filter(|stream| {
            let follower = self.leader.follower(stream.broker);
            follower.is_some_and(|one| self.leader.is_counted(one))
                && self.pace.is_worth_waiting(stream.broker)
        })
    }

    /// Takes all waiting producers.
    pub(crate) fn take_producers(&mut self) -> Vec<Origin> {
        let all = self.for_all.drain(..).chain(self.for_leader.drain(..));
        all.map(|producer| producer.origin).collect()
    }
}
