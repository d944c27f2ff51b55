//! What the workers of one queue were told, all together.
//!
//! Owns: the last delivery of each record, and whether it was accepted.
//! Never: judges a hand-out of a deposed leader, which may repeat a record while its lease lasts.
//! Invariants: a record is known by offset and value, because a `memory` topic may give an offset out again.
//! Source: docs/design/testing.md#checked-properties (S29 to S32).

use std::collections::BTreeMap;

use bytes::Bytes;
use model::offset::LeaderEpoch;
use model::time::Instant;

use super::require;

/// A record's offset and value.
pub(in crate::swarm) type Job = (u64, Bytes);

/// The node that leads both logs of a queue, and their epochs.
pub(in crate::swarm) type Term = (usize, LeaderEpoch, LeaderEpoch);

/// A request that was answered.
#[derive(Clone, Copy, Debug)]
pub(in crate::swarm) struct Exchange {
    pub(in crate::swarm) sent: Instant,
    pub(in crate::swarm) answered: Instant,
    /// The term of the node that answered, if it lasted from the request to the answer.
    pub(in crate::swarm) term: Option<Term>,
}

#[derive(Debug, Default)]
struct Story {
    /// The newest delivery within a term.
    delivered: Option<Exchange>,
    /// Whether an acceptance was sent. It may have counted without an answer.
    was_tried: bool,
    accepted_at: Option<Instant>,
}

#[derive(Debug, Default)]
pub(in crate::swarm) struct Jobs {
    stories: BTreeMap<Job, Story>,
    /// Retention had passed this offset when the queue first handed records out.
    pub(in crate::swarm) floor: Option<u64>,
}

impl Jobs {
    pub(in crate::swarm) fn observe_delivery(
        &mut self,
        job: &Job,
        fetch: Exchange,
    ) -> Result<(), &'static str> {
        let story = self.stories.entry(job.clone()).or_default();
        if fetch.term.is_none() {
            return Ok(());
        }
        story.delivered = Some(fetch);
        require("S29 an accepted record is delivered again", || {
            story.accepted_at.is_none_or(|at| at >= fetch.sent)
        })
    }

    pub(in crate::swarm) fn observe_try(&mut self, job: &Job) {
        self.stories.entry(job.clone()).or_default().was_tried = true;
    }

    /// A verdict on a record from the delivery `fetch` has succeeded.
    pub(in crate::swarm) fn observe_verdict(
        &mut self,
        job: &Job,
        [fetch, verdict]: [Exchange; 2],
    ) -> Result<(), &'static str> {
        let last = self.stories.get(job).and_then(|story| story.delivered);
        require("S30 a record has two holders", || {
            !last.is_some_and(|other| {
                other.term == verdict.term
                    && fetch.answered < other.sent
                    && other.answered < verdict.sent
            })
        })?;
        require("S30 a lock survives an election", || {
            fetch
                .term
                .zip(verdict.term)
                .is_none_or(|(then, now)| then == now)
        })
    }

    pub(in crate::swarm) fn observe_acceptance(
        &mut self,
        job: &Job,
        now: Instant,
    ) -> Result<(), &'static str> {
        let story = self.stories.entry(job.clone()).or_default();
        require("S29 a record is accepted twice", || {
            story.accepted_at.replace(now).is_none()
        })
    }

    pub(in crate::swarm) fn was_tried(&self, job: &Job) -> bool {
        self.stories.get(job).is_some_and(|story| story.was_tried)
    }

    /// The offsets whose acceptance was answered.
    pub(in crate::swarm) fn accepted(&self) -> impl Iterator<Item = u64> {
        let stories = self.stories.iter();
        stories.filter_map(|((offset, _), story)| story.accepted_at.map(|_| *offset))
    }
}
