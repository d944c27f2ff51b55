//! An election that does not wait for Raft's timeout.
//!
//! Owns: the times at which a voter campaigns once it has evidence that there is no leader.
//! Never: decides safety: every campaign begins with a pre-vote, which the followers of a live leader ignore.
//! Invariants: voters begin in the order of their ids; a vote that is being written is not interrupted.
//! Source: docs/design/metadata.md#elections.

use std::time::Duration;

use model::time::Instant;
use raft_host::RaftHost;

/// Time between the first campaigns of two voters.
const STAGGER: Duration = Duration::from_millis(5);
/// Time between pre-votes. A voter ignores them until it has noticed the loss itself.
const PRE_VOTE_PAUSE: Duration = Duration::from_millis(20);
/// Least time for a vote before it counts as split. It doubles with each term.
const VOTE_WAIT: Duration = Duration::from_millis(40);
/// After this long, Raft's own timeout takes over.
const HASTE_MAX: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct FastElection {
    pub(crate) due: Instant,
    until: Instant,
    term: u64,
    offset: Duration,
    vote_wait: Duration,
}

impl FastElection {
    /// `rank` is the number of reachable voters with a lower id.
    pub(crate) fn new(now: Instant, term: u64, rank: usize) -> Self {
        let offset = STAGGER.saturating_mul(u32::try_from(rank).unwrap_or(u32::MAX));
        Self {
            due: now.after(offset),
            until: now.after(HASTE_MAX),
            term,
            offset,
            vote_wait: VOTE_WAIT,
        }
    }

    /// Campaigns if it is time; `None` once the election is over. `latency` is the duration of a write.
    pub(crate) fn advance(
        mut self,
        now: Instant,
        host: &mut RaftHost,
        latency: Duration,
    ) -> Option<Self> {
        if host.leader().is_some() || now >= self.until {
            return None;
        }
        if host.term() > self.term {
            // The candidate's vote is written first, and then the others'.
            self.due = now.after(self.vote_wait + self.offset + 3 * latency);
            (self.term, self.vote_wait) = (host.term(), HASTE_MAX.min(2 * self.vote_wait));
        }
        if now >= self.due {
            host.campaign();
            self.due = now.after(PRE_VOTE_PAUSE + self.offset);
        }
        Some(self)
    }
}
