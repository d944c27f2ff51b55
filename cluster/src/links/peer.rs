//! The knowledge about one other broker.
//!
//! Owns: its addresses, the pace of dials, and the judgement on a process that claims to be it.
//! Never: expels a process without proof.
//! Invariants: its Raft id and its sequence under that id never fall.
//! Source: docs/design/metadata.md#lost-and-copied-directories.

#[cfg(test)]
mod tests;

use model::time::Instant;

use crate::frame::{Hello, Verdict};
use crate::limits::{DIAL_WAIT_MAX, REDIAL_PAUSE_MAX, SIGHTED_DOUBT, TICK};
use crate::ports::LinkId;

#[derive(Debug, Default)]
pub(super) struct Peer {
    /// The link in use.
    pub(super) link: Option<LinkId>,
    /// The newest address from the peer itself or from the image.
    pub(super) address: Option<String>,
    /// The address in the image.
    pub(super) registered_address: Option<String>,
    /// An address from a seed list or from another peer.
    pub(super) hint: Option<String>,
    /// An address from mDNS. It serves for one dial, so a false one delays the others only while it is repeated.
    pub(super) sighted: Option<String>,
    /// When an address that only mDNS names was last dialed.
    sighted_at: Option<Instant>,
    pub(super) dial_at: Option<Instant>,
    /// Whether the last dial went to `address`. A refusal elsewhere says nothing about the process.
    pub(super) is_dial_trusted: bool,
    pub(super) raft_id: u64,
    /// The process that was last accepted.
    pub(super) incarnation: [u8; 16],
    /// The highest sequence of a durable hard state that it reported.
    pub(super) sequence: u64,
    /// Another process with the same Raft id, and the time of its first hello.
    rival: Option<([u8; 16], Instant)>,
    dials: u8,
}

impl Peer {
    /// The address to dial now, if a dial is due. The known addresses take turns, and the sighted one comes last.
    pub(super) fn poll_dial(&mut self, now: Instant) -> Option<String> {
        if self.link.is_some() || self.dial_at.is_some_and(|due| now < due) {
            return None;
        }
        let named = [&self.address, &self.registered_address, &self.hint];
        let known = Vec::from_iter(named.into_iter().chain([&self.sighted]).flatten());
        let address = (*known.get(usize::from(self.dials).checked_rem(known.len())?)?).clone();
        if !named.into_iter().flatten().any(|one| *one == address) {
            self.sighted_at = Some(now);
        }
        self.sighted.take_if(|sighted| *sighted == address);
        self.is_dial_trusted = self.address.as_ref() == Some(&address) && !self.is_in_doubt(now);
        self.dials = self.dials.wrapping_add(1);
        self.dial_at = Some(now.after(DIAL_WAIT_MAX));
        Some(address)
    }

    /// Whether a dial that ends now may have gone to a stranger, who can relay it and reset it at will.
    pub(super) fn is_in_doubt(&self, now: Instant) -> bool {
        self.sighted_at
            .is_some_and(|at| now.since(at) <= SIGHTED_DOUBT)
    }

    pub(super) fn back_off(&mut self, now: Instant) {
        self.dial_at = Some(now.after(REDIAL_PAUSE_MAX.min(TICK * u32::from(self.dials))));
    }

    /// A ping shows that the peer has accepted the link too.
    pub(super) fn handle_ping(&mut self, sequence: u64) {
        (self.dials, self.sequence) = (0, self.sequence.max(sequence));
    }

    /// Judges a process. `echo` is the newest time of this node that came back on the link in use, nanoseconds.
    pub(super) fn judge(
        &mut self,
        now: Instant,
        hello: &Hello,
        echo: Option<u64>,
    ) -> Option<Verdict> {
        assert!(hello.raft_id <= self.raft_id, "a newer id is adopted first");
        if hello.raft_id < self.raft_id {
            return Some(Verdict::Replaced);
        }
        if hello.incarnation == self.incarnation {
            return None;
        }
        let Some(echo) = echo else {
            return (hello.first_sequence < self.sequence).then_some(Verdict::RolledBack);
        };
        // After a power cut the old link is still open. Only an answer after the rival's hello proves two processes.
        self.rival
            .take_if(|(incarnation, _)| *incarnation != hello.incarnation);
        let (_, since) = self.rival.get_or_insert((hello.incarnation, now));
        (echo > since.as_nanos()).then_some(Verdict::Duplicate)
    }
}
