//! Messages from the control core.
//!
//! Owns: order of deltas, outcome of proposals.
//! Never: answers a metadata change before it is applied here (the control core waits for all cores).
//! Invariants: `Applied` follows everything the delta caused in the store.
//! Source: docs/design/runtime.md#threads, docs/design/metadata.md#state-machine.

use model::ids::MetaIndex;
use model::time::Now;

use super::stop::Phase;
use super::{Output, Shard};
use crate::ports::CoreMessage;

impl Shard {
    pub(super) fn handle_control(&mut self, now: Now, message: CoreMessage) {
        match message {
            CoreMessage::Delta {
                index,
                image,
                changes,
            } => {
                if self.phase == Phase::Running {
                    self.apply_changes(now, image, &changes);
                }
                self.report_applied(index);
            }
            CoreMessage::Proposed { id, result } => self.handle_proposed(now, id, result),
            CoreMessage::Invited { id, result } => self.handle_invited(id, result),
            CoreMessage::Quorum { id, view } => self.handle_quorum(id, view),
            CoreMessage::Notice(notice) => self.handle_notice(now, notice),
            CoreMessage::Shutdown => self.handle_shutdown(now),
        }
    }

    fn report_applied(&mut self, index: MetaIndex) {
        self.outputs.push_back(Output::Applied(index));
    }
}
