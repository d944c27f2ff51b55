//! The partitions whose queues were slow to answer.
//!
//! Owns: [`Stalls`].
//! Never: keeps a take without records from a partition.
//! Invariants: a partition is forgotten with its next quick answer, or after [`MEMORY_TIME`].
//! Source: docs/design/gateway.md#queues.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use model::ids::{PartitionId, TopicId};

/// Longer than one stall, so that the next try renews it.
const MEMORY_TIME: Duration = Duration::from_secs(60);

type Place = (TopicId, PartitionId);

/// When each partition has stalled last.
#[derive(Debug, Default)]
pub(super) struct Stalls(RefCell<BTreeMap<Place, Instant>>);

impl Stalls {
    pub(super) fn note(&self, place: Place, now: Instant) {
        let mut all = self.0.borrow_mut();
        all.retain(|_, at| now < *at + MEMORY_TIME);
        all.insert(place, now);
    }

    pub(super) fn clear(&self, place: Place) {
        self.0.borrow_mut().remove(&place);
    }

    pub(super) fn has(&self, place: Place, now: Instant) -> bool {
        let all = self.0.borrow();
        all.get(&place).is_some_and(|at| now < *at + MEMORY_TIME)
    }
}
