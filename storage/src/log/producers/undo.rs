//! Taking the producers of a replicated log back to an earlier offset.
//!
//! Owns: the state that each uncommitted batch replaced.
//! Never: restores a producer that expired or was evicted without a batch of its own after the cut.
//! Invariants: every producer's batch that ends at or above `from` has a step. The number of steps is bounded.
//! Source: docs/design/storage.md#replicas, ADR-0035.

use std::collections::VecDeque;

use model::ids::ProducerId;
use model::limits::PRODUCERS_PER_PARTITION_MAX;
use model::offset::Offset;

use super::{ProducerState, ProducerTable};

/// The maximum number of steps of one log, about 4 MiB. A cut below the oldest step reads the log instead.
pub(crate) const STEPS_MAX: usize = 16_384;

/// The capacity that a log keeps while it has few steps.
const STEPS_KEPT: usize = 64;

/// The effect of one batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Step {
    /// The last offset of the batch.
    pub(super) last: Offset,
    pub(super) id: ProducerId,
    pub(super) before: Option<ProducerState>,
}

/// The steps of one log, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Undo {
    pub(super) from: Offset,
    pub(super) steps: VecDeque<Step>,
}

impl Undo {
    pub(super) fn push(&mut self, step: Step) {
        if step.last < self.from {
            return;
        }
        if self.steps.len() == STEPS_MAX
            && let Some(oldest) = self.steps.pop_front()
        {
            self.from = oldest.last.next();
        }
        self.steps.push_back(step);
        debug_assert!(self.steps.len() <= STEPS_MAX, "the steps are bounded");
    }

    pub(super) fn shrink(&mut self) {
        if self.steps.capacity() > STEPS_KEPT.max(8 * self.steps.len()) {
            self.steps.shrink_to(self.steps.capacity() / 2);
        }
    }
}

impl ProducerTable {
    /// Keeps steps only for the batches from `from` on. The first call must not name an offset below a recorded batch.
    pub(crate) fn keep_undo_from(&mut self, from: Offset) {
        let undo = self.undo.get_or_insert_default();
        undo.from = undo.from.max(from);
        while undo.steps.pop_front_if(|step| step.last < from).is_some() {}
    }

    /// Stops keeping steps. A sole replica is never cut.
    pub(crate) fn drop_undo(&mut self) {
        self.undo = None;
    }

    /// Whether [`Self::roll_back`] gives the exact state at `to`.
    pub(crate) fn can_roll_back(&self, to: Offset) -> bool {
        self.undo.as_ref().is_some_and(|undo| undo.from <= to)
    }

    /// Reverts the batches that end at or above `to`.
    pub(crate) fn roll_back(&mut self, to: Offset) {
        let undo = self.undo.get_or_insert_default();
        undo.from = undo.from.min(to);
        while let Some(step) = undo.steps.pop_back_if(|step| step.last >= to) {
            match step.before {
                Some(state) => self.producers.insert(step.id, state),
                None => self.producers.remove(&step.id),
            };
        }
        let open = self
            .producers
            .values()
            .filter_map(|state| state.transaction);
        self.transactions.roll_back(to, open);
        if self.producers.len() > PRODUCERS_PER_PARTITION_MAX {
            self.evict_least_recent();
        }
        debug_assert!(self.can_roll_back(to), "the next batch gets a step");
    }

    /// The current states, and the earlier ones that a cut can bring back.
    pub(crate) fn possible_states(&self) -> impl Iterator<Item = (ProducerId, &ProducerState)> {
        let steps = self.undo.iter().flat_map(|undo| &undo.steps);
        let earlier = steps.filter_map(|step| Some((step.id, step.before.as_ref()?)));
        earlier.chain(self.iter())
    }
}
