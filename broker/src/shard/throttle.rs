//! Throttles on the streams of a shard.
//!
//! Owns: the pause of a stream that has used up its rate.
//! Never: looks at a live stream.
//! Invariants: a paused stream is in no queue, and the next tick of its partition queues it again.
//! Source: docs/design/replication.md#throttles.

use model::ids::BrokerId;
use model::time::Now;
use storage::LogId;

use super::Shard;
use crate::peer::channel::Class;
use crate::peer::message::StreamId;
use crate::peer::{LinkId, PeerCore};

impl Shard {
    /// The bytes that a stream may send in its turn; `None` if it pauses.
    pub(super) fn throttled_bytes(
        &mut self,
        now: Now,
        (link, id): (LinkId, StreamId),
        class: Class,
    ) -> Option<usize> {
        if class == Class::Live {
            return Some(usize::MAX);
        }
        let channel = self.peers.channels.get(&link)?;
        let (log, follower) = (*channel.streams.get(&id)?, channel.peer.broker);
        let own = PeerCore {
            broker: self.config.broker.broker,
            shard: self.config.shard,
        };
        let replica = (self.directory.get(log)?.tp, follower);
        let throttle = &mut self.peers.throttle;
        let allowed = throttle.allowance(now.instant, (&self.image, own), replica);
        debug_assert_ne!(allowed, Some(0), "a turn makes progress");
        if allowed.is_none() {
            let stream = self.directory.replicated_mut(log)?.stream_of(follower)?;
            stream.queued.take_if(|queued| *queued == class);
        }
        allowed
    }

    pub(super) fn charge_throttle(
        &mut self,
        log: LogId,
        follower: BrokerId,
        class: Class,
        bytes: usize,
    ) {
        debug_assert!(bytes > 0, "only a read with records is charged");
        if class == Class::CatchUp
            && let Some(partition) = self.directory.get(log)
        {
            self.peers.throttle.charge((partition.tp, follower), bytes);
        }
    }
}
