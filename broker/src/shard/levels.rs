//! An operator's commands about the feature level.
//!
//! Owns: the steps from such a command to its proposal.
//! Never: judges a real raise by this core's registrations, which may lack the newest one.
//! Invariants: the present level is never proposed, so a repeated command writes nothing.
//! Source: docs/design/levels.md#raising.

use api::error::MetadataError;
use api::levels::Raise;
use api::{ClusterReply, Origin};
use model::time::Now;

use super::Shard;
use super::proposals::Pending;
use crate::metadata::MetadataCommand;

impl Shard {
    pub(super) fn describe_levels(&mut self, origin: Origin) {
        let view = self.image.level_view(self.config.broker.release);
        debug_assert!(view.reachable() >= view.level, "all support the level");
        self.reply(origin, ClusterReply::Levels(Ok(view)));
    }

    pub(super) fn raise_level(&mut self, now: Now, origin: Origin, raise: Raise) {
        let (own, level) = (self.config.broker.release.levels, raise.level);
        let is_higher = level > self.image.level();
        debug_assert!(own.contains(self.image.level()), "this process runs");
        if is_higher && own.contains(level) && !raise.is_dry_run {
            let command = MetadataCommand::RaiseLevel(level);
            self.propose(now, command, Pending::Level(origin));
            return;
        }
        // The image does not know the release of a broker outside a cluster.
        let outcome = self.image.check_level(level).and_then(|()| {
            let broker = self.config.broker.broker;
            own.contains(level).then_some(()).ok_or_else(|| {
                MetadataError::InvalidRequest(format!(
                    "a release is too old for feature level {level}: broker {broker} supports {own}"
                ))
            })
        });
        self.reply(origin, ClusterReply::LevelRaised(outcome));
    }
}
