//! Pulls: single reads of another replica's log, outside any stream.
//!
//! Owns: their tickets, and the pulls of other brokers that wait for the disk.
//! Never: changes a log for a pull, except by an early compaction.
//! Invariants: every pull is answered within three seconds while its link is open.
//! Source: docs/design/healing.md#pulls.

use model::time::Now;
use storage::ReplicaRead;

use super::Shard;
use crate::peer::LinkId;
use crate::peer::message::{Message, Pull, Pulled};

/// The size of an answer for a repair, unless one batch is larger. A core asks once per tick, which makes 10 MiB/s.
const REPAIR_BYTES: usize = 1 << 20;

/// The same for a comparison.
pub(super) const SAMPLE_BYTES: usize = 64 << 10;

/// The pulls that may wait for the disk. Each other core sends two at most.
const WAITING_MAX: usize = 64;

/// The ticks that a pull waits for the disk.
pub(super) const WAIT_TICKS_MAX: u32 = 30;

/// The pulls of one shard.
#[derive(Debug, Default)]
pub(super) struct Pulls {
    last_ticket: u64,
    /// Each with its link, its ticket and the ticks that it has waited.
    waiting: Vec<((LinkId, u64), Pull, u32)>,
}

impl Shard {
    /// Sends a pull on an open link that this core has dialed. Returns the address of the answer.
    pub(super) fn pull(&mut self, link: LinkId, pull: Pull) -> (LinkId, u64) {
        debug_assert!(self.peers.channels.contains_key(&link), "the link is open");
        self.peers.healing.pulls.last_ticket += 1;
        let ticket = self.peers.healing.pulls.last_ticket;
        if let Some(channel) = self.peers.channels.get_mut(&link) {
            channel.outbox.push(Message::Pull(ticket, pull));
        }
        (link, ticket)
    }

    pub(super) fn serve_pulls(&mut self, now: Now) {
        for (request, pull, ticks) in std::mem::take(&mut self.peers.healing.pulls.waiting) {
            self.serve_pull(now, request, pull, ticks + 1);
        }
    }

    /// Answers a pull, or keeps it for the next tick.
    pub(super) fn serve_pull(&mut self, now: Now, request: (LinkId, u64), pull: Pull, ticks: u32) {
        let answer = self.read_pull(now, pull);
        let waiting = &mut self.peers.healing.pulls.waiting;
        debug_assert!(waiting.len() <= WAITING_MAX, "waiting pulls are bounded");
        if answer.is_none() && ticks < WAIT_TICKS_MAX && waiting.len() < WAITING_MAX {
            waiting.push((request, pull, ticks));
        } else if let Some(channel) = self.peers.channels.get_mut(&request.0) {
            let answer = answer.unwrap_or(Pulled::Later);
            channel.outbox.push(Message::Pulled(request.1, answer));
        }
    }

    /// Returns `None` while the disk is being read.
    fn read_pull(&mut self, now: Now, pull: Pull) -> Option<Pulled> {
        let Some(log) = self.replica_log(pull.tp) else {
            return Some(Pulled::Later);
        };
        let led = self.directory.get(log).map(|one| one.leader_epoch);
        if self.store.is_cutting(log)
            || pull.leader_epoch.is_some_and(|epoch| led != Some(epoch))
            || !self.store.require_compacted(now, log, pull.clean_upto)
        {
            return Some(Pulled::Later);
        }
        let bytes_max = pull.leader_epoch.map_or(REPAIR_BYTES, |_| SAMPLE_BYTES);
        match self.store.read_for_replica(now, log, pull.from, bytes_max) {
            ReplicaRead::Pending => None,
            ReplicaRead::Ready { records, bytes, .. } if bytes > 0 => {
                Some(Pulled::Batches(records.concat().into()))
            }
            ReplicaRead::Gap(_) => Some(Pulled::Lacking),
            ReplicaRead::Ready { .. } | ReplicaRead::BelowStart | ReplicaRead::Unavailable => {
                Some(Pulled::Later)
            }
        }
    }
}
