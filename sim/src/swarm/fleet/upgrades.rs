//! Releases and the feature level.
//!
//! Owns: the release of each machine, the raise, and their oracle.
//! Never: wipes a disk because a release refused it.
//! Invariants: no node holds metadata above its levels; a release is refused only after a raise that it lacks.
//! Source: docs/design/testing.md#faults, docs/design/levels.md#raising.

use api::error::MetadataError;
use api::levels::{REHEARSAL_LEVEL, Release};
use broker::metadata::{MetadataCommand, MetadataResult};
use cluster::Input;
use model::fatal::Fatal;

use super::{Exit, Fleet, Process};
use crate::swarm::net::{Address, Mail};
use crate::swarm::notes::Rare;
use crate::swarm::plan::Fault;

/// The id of every request for a raise.
const RAISE_ID: u64 = u64::MAX;

/// The program on a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Installed {
    #[default]
    Previous,
    Next,
    PreviousAgain,
}

impl Installed {
    pub(super) const fn release(self) -> Release {
        match self {
            Self::Previous | Self::PreviousAgain => Release::THIS,
            Self::Next => Release::REHEARSAL,
        }
    }
}

impl Fleet {
    pub(super) fn upgrade(&mut self, fault: Fault, node: usize, down_ms: u64) {
        match (fault, self.machines[node].installed) {
            (Fault::Upgrade, _) => {
                self.machines[node].installed = Installed::Next;
                self.strike(Fault::Stop, node, down_ms);
            }
            (Fault::Downgrade, Installed::Next) => {
                self.machines[node].installed = Installed::PreviousAgain;
                self.end(node, Exit::Killed, down_ms);
            }
            // Outside a cluster, only the data core checks the release, and this request bypasses it.
            (Fault::RaiseLevel, _) if self.truth.image.is_clustered() => {
                if let Some(at) = self.any_serving() {
                    let (id, command) = (RAISE_ID, MetadataCommand::RaiseLevel(REHEARSAL_LEVEL));
                    self.deliver(at, Mail::Node(Input::Request { id, command }));
                }
            }
            _ => {}
        }
    }

    pub(super) fn note_raise(&mut self, id: u64, result: &Result<MetadataResult, MetadataError>) {
        if id == RAISE_ID
            && matches!(result, Ok(MetadataResult::Each(each)) if each.iter().any(Result::is_err))
        {
            self.notes.reach(Rare::RaiseRefused, 0);
        }
    }

    /// The check with which the real shell begins.
    pub(super) fn is_refused_at_start(&mut self, node: usize) -> bool {
        let machine = &self.machines[node];
        if machine.installed != Installed::PreviousAgain {
            return false;
        }
        let refusal = cluster::check_release(Release::THIS, &machine.raft.read()).err();
        refusal
            .inspect(|fatal| self.replace_release(node, fatal))
            .is_some()
    }

    /// The operator follows the remedy.
    pub(super) fn replace_release(&mut self, node: usize, fatal: &Fatal) {
        self.notes
            .trace(format_args!("n{} is refused: {fatal}", node + 1));
        self.notes.reach(Rare::ReleaseRefused, node);
        if !self.plan.has(&[Fault::RaiseLevel]) || !self.plan.has(&[Fault::Upgrade]) {
            self.notes
                .fail("U a release is refused without a raise", fatal);
        }
        self.machines[node].installed = Installed::Next;
    }

    /// Runs after every round of a control core, before the ground truth takes the image.
    pub(super) fn check_level(&mut self, at: Address, process: &Process) {
        let (image, levels) = (process.node.image(), process.config.release.levels);
        let level = image.level();
        if !levels.contains(level) {
            self.notes
                .fail("U a node applied a level that it lacks", at);
        }
        let mut profiles = image
            .registrations()
            .filter_map(|broker| broker.profile.as_ref());
        if profiles.any(|profile| !profile.features.contains(level)) {
            self.notes.fail("U a registered broker lacks the level", at);
        }
        if level > self.level {
            self.level = level;
            self.notes.reach(Rare::LevelRaised, at.node);
        }
    }

    pub(super) fn note_serving(&mut self, node: usize) {
        if self.machines[node].installed == Installed::PreviousAgain {
            self.notes.reach(Rare::WentBack, node);
        }
    }
}
