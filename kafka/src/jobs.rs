//! Work that the broker hands back to a connection because it is too slow for a data core.
//!
//! Owns: the queue of such jobs, and the command that each result becomes.
//! Never: looks into a result.
//! Invariants: one job runs at a time; a request has one at most, so the bound on requests bounds the queue.
//! Source: ADR-0021, ADR-0025.

use std::collections::VecDeque;

use api::session::{Job, Parcel};
use api::{CommandSink, LoginCommand, Ticket};

/// The jobs of one connection.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    waiting: VecDeque<Job>,
    is_running: bool,
}

impl Jobs {
    /// Has the job run, and then sends the command that `next` makes of its result.
    pub(crate) fn push(
        &mut self,
        job: Job,
        ticket: Ticket,
        next: impl FnOnce(Parcel) -> LoginCommand + Send + 'static,
    ) {
        self.waiting
            .push_back(Job::new(move || (ticket, next(job.run()))));
    }

    /// The next job, unless one runs.
    pub(crate) fn poll(&mut self) -> Option<Job> {
        if self.waiting.is_empty() || self.is_running {
            return None;
        }
        self.is_running = true;
        self.waiting.pop_front()
    }

    /// Takes the result of the running job.
    pub(crate) fn handle_outcome(&mut self, outcome: Parcel, out: &mut CommandSink) {
        self.is_running = false;
        if let Some((ticket, command)) = outcome.take::<(Ticket, LoginCommand)>() {
            out.push(ticket, command.into());
        }
    }
}
