//! The feature level, as one node meets it.
//!
//! Owns: the check before a proposal, the level of a new cluster, and the record of a rehearsal.
//! Never: proposes a record that the level does not allow yet.
//! Invariants: the level in the image is committed, so it holds on every node that applies a later entry.
//! Source: docs/design/levels.md#raising, ADR-0046.

use api::error::MetadataError;
use broker::metadata::MetadataCommand;
use broker::metadata::codec::levels::{kind_above, level_of};

use super::Node;
use super::proposals::Asker;
use crate::directory::check_level;
use crate::ports::Output;

impl Node {
    /// Checks an encoded command of this node.
    pub(super) fn check_allowed(&self, data: &[u8]) -> Result<(), MetadataError> {
        let present = self.image.level();
        let needed = kind_above(data, present).and_then(level_of);
        needed.map_or(Ok(()), |needed| {
            Err(MetadataError::InvalidRequest(format!(
                "this change needs feature level {needed}, and the cluster is at level {present}; see `rapidmq cluster upgrade`"
            )))
        })
    }

    /// A new cluster has no older release to return to.
    pub(super) fn plan_first_level(&self) -> Option<MetadataCommand> {
        let highest = self.config.broker.release.levels.highest;
        let is_new = self.image.registrations().next().is_none() && self.image.topic_count() == 0;
        let is_needed = is_new && self.is_sole_voter() && self.image.level() < highest;
        is_needed.then_some(MetadataCommand::RaiseLevel(highest))
    }

    /// A peer has refused this process because of the cluster's level.
    pub(super) fn take_level(&mut self, level: u16) {
        if let Err(fatal) = check_level(self.config.broker.release, level) {
            self.fail(Output::Fatal(fatal));
        }
    }

    pub(super) fn advance_rehearsal(&mut self) {
        if self.image.is_rehearsal_due() && self.is_leader() && self.rehearsed_in < self.host.term()
        {
            self.rehearsed_in = self.host.term();
            self.propose(Asker::Leader, &MetadataCommand::Rehearse);
        }
    }

    /// Appends an entry as a leader of a later release would.
    #[cfg(test)]
    pub(crate) fn append_unchecked(&mut self, data: bytes::Bytes) {
        self.host.propose(data).unwrap();
        self.has_work = true;
    }
}
