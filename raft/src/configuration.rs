//! The voters and learners of the quorum.
//!
//! Owns: [`Configuration`], its bytes, and which configuration may follow which.
//! Never: describes a difference: an entry holds the whole configuration, so applying it cannot fail.
//! Invariants: every list ascends; a learner has no vote.
//! Source: ADR-0037, docs/design/metadata.md#membership.

use bytes::Bytes;
use model::wire::{DecodeError, Reader, Writer};
use raft::eraftpb::ConfState;

use crate::limits::{LEARNERS_MAX, VOTERS_MAX};

/// The replicas of the log, by Raft id. It is empty on a node that has not heard from the leader yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Configuration {
    /// The voters.
    pub voters: Vec<u64>,
    /// The previous voters during a joint change, when decisions need a majority of both lists.
    pub outgoing: Vec<u64>,
    /// Replicas without a vote.
    pub learners: Vec<u64>,
}

impl Configuration {
    /// A configuration of voters only.
    #[must_use]
    pub fn of(voters: &[u64]) -> Self {
        Self {
            voters: sorted(voters),
            ..Self::default()
        }
    }

    /// Whether a joint change is under way.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether the node's vote counts.
    #[must_use]
    pub fn is_voter(&self, node: u64) -> bool {
        self.voters.contains(&node) || self.outgoing.contains(&node)
    }

    /// Whether the node receives the log.
    #[must_use]
    pub fn contains(&self, node: u64) -> bool {
        self.is_voter(node) || self.learners.contains(&node)
    }

    /// Whether every quorum of `next` overlaps every quorum of this configuration.
    pub(crate) fn may_precede(&self, next: &Self) -> bool {
        match next.is_joint() {
            true => !self.is_joint() && next.outgoing == self.voters,
            false => next.voters == self.voters,
        }
    }

    fn is_legal(&self) -> bool {
        let ascends =
            |ids: &Vec<u64>| ids.first() != Some(&0) && ids.is_sorted_by(|one, next| one < next);
        !self.voters.is_empty()
            && [&self.voters, &self.outgoing, &self.learners]
                .into_iter()
                .all(ascends)
            && !self.learners.iter().any(|node| self.is_voter(*node))
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        self.put(&mut out);
        out.into_bytes()
    }

    /// Reads the data of a configuration entry.
    ///
    /// # Errors
    /// The bytes are not a legal configuration.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut from = Reader::new(bytes, "configuration");
        let configuration = Self::take(&mut from)?;
        from.end().map(|()| configuration)
    }

    pub(crate) fn put(&self, out: &mut Writer) {
        debug_assert!(self.is_legal(), "the configuration can be read back");
        put_ids(out, &self.voters, VOTERS_MAX);
        put_ids(out, &self.outgoing, VOTERS_MAX);
        put_ids(out, &self.learners, LEARNERS_MAX);
    }

    pub(crate) fn take(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let configuration = Self {
            voters: take_ids(from, VOTERS_MAX)?,
            outgoing: take_ids(from, VOTERS_MAX)?,
            learners: take_ids(from, LEARNERS_MAX)?,
        };
        let value = configuration.voters.len() as u64;
        match configuration.is_legal() {
            true => Ok(configuration),
            false => Err(DecodeError::Illegal {
                what: "configuration",
                value,
            }),
        }
    }

    pub(crate) fn to_proto(&self) -> ConfState {
        ConfState {
            voters: self.voters.clone(),
            voters_outgoing: self.outgoing.clone(),
            learners: self.learners.clone(),
            ..ConfState::default()
        }
    }

    pub(crate) fn from_proto(state: &ConfState) -> Self {
        assert!(!state.auto_leave, "the host ends a joint change itself");
        assert!(
            state.learners_next.is_empty(),
            "a voter becomes a learner only after the joint change"
        );
        Self {
            voters: sorted(&state.voters),
            outgoing: sorted(&state.voters_outgoing),
            learners: sorted(&state.learners),
        }
    }
}

fn sorted(ids: &[u64]) -> Vec<u64> {
    let mut ids = ids.to_vec();
    ids.sort_unstable();
    ids
}

pub(crate) fn put_ids(out: &mut Writer, ids: &[u64], limit: usize) {
    assert!(ids.len() <= limit, "the ids can be read back");
    out.count(ids.len());
    for id in ids {
        out.u64(*id);
    }
}

pub(crate) fn take_ids(from: &mut Reader<'_>, limit: usize) -> Result<Vec<u64>, DecodeError> {
    (0..from.count(8, limit)?).map(|_| from.u64()).collect()
}
