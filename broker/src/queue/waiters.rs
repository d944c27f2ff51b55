//! The commands that wait in one queue.
//!
//! Owns: who is woken and when; hand-outs that wait for a read or a write.
//! Never: lets work lie while a member waits, for longer than a woken member needs to come.
//! Invariants: the longest waiting is woken first; every waiter is answered once.
//! Source: docs/design/queues.md#handing-out; KAFKA-19227.

use std::collections::VecDeque;

use api::queue::{Acquire, Acquired, QueueError};
use api::{Origin, QueueReply};
use model::limits::queue::WAITERS_MAX;
use model::time::Instant;

use super::source::Later;
use super::state::{Queue, after_ms};
use super::{Context, Core};

/// How long work is kept for a woken member, ms. It may have found work in another partition, and never come.
const PROMISE_MS: u64 = 20;

#[derive(Debug, Default)]
pub(super) struct Waiters {
    /// Members that wait for work, with their deadlines.
    idle: VecDeque<(Origin, Instant)>,
    /// Hand-outs that could not finish yet, with their deadlines.
    takers: VecDeque<(Origin, Instant, Acquire)>,
    /// Members that were woken and have not come yet.
    woken: u64,
    /// When they are no longer expected.
    woken_until: Option<Instant>,
}

impl Waiters {
    pub(super) fn count(&self) -> usize {
        self.idle.len() + self.takers.len()
    }

    /// The other members that want a share of what is ready.
    pub(super) fn rivals(&self) -> u64 {
        self.count() as u64 + self.woken
    }

    pub(super) fn due(&self) -> Option<Instant> {
        let promise = self
            .woken_until
            .filter(|_| self.woken > 0 && !self.idle.is_empty());
        let deadlines = self.idle.iter().map(|(_, until)| *until);
        deadlines
            .chain(self.takers.front().map(|(_, until, _)| *until))
            .chain(promise)
            .min()
    }

    pub(super) fn park(&mut self, origin: Origin, until: Instant) {
        debug_assert!(self.count() < WAITERS_MAX, "waiters are bounded");
        self.idle.push_back((origin, until));
    }

    /// Ends the waits that pass a test, without work.
    pub(super) fn dismiss_idle(
        &mut self,
        core: &mut Core,
        is_over: impl Fn(Origin, Instant) -> bool,
    ) {
        self.idle.retain(|(origin, until)| {
            let is_over = is_over(*origin, *until);
            if is_over {
                core.reply(*origin, QueueReply::Woken(Ok(false)));
            }
            !is_over
        });
    }

    /// Ends the hand-outs that pass a test, without records. Their locks would belong to a member that has gone.
    pub(super) fn dismiss_takers(
        &mut self,
        core: &mut Core,
        is_over: impl Fn(Origin, &Acquire) -> bool,
    ) {
        self.takers.retain(|(origin, _, acquire)| {
            let is_over = is_over(*origin, acquire);
            if is_over {
                core.reply(*origin, QueueReply::Acquired(Ok(Acquired::default())));
            }
            !is_over
        });
    }

    pub(super) fn refuse_all(&mut self, core: &mut Core, error: &QueueError) {
        for (origin, _) in self.idle.drain(..) {
            core.reply(origin, QueueReply::Woken(Err(error.clone())));
        }
        for (origin, ..) in self.takers.drain(..) {
            core.reply(origin, QueueReply::Acquired(Err(error.clone())));
        }
    }
}

impl Queue {
    /// Takes an `Acquire`, and answers it at once if nothing is in its way.
    pub(super) fn admit(
        &mut self,
        cx: &mut Context<'_>,
        (origin, acquire): (Origin, Acquire),
        committed: u64,
    ) {
        let waiters = &mut self.waiters;
        debug_assert!(waiters.count() < WAITERS_MAX, "waiters are bounded");
        waiters.woken = waiters.woken.saturating_sub(1);
        waiters
            .takers
            .push_back((origin, after_ms(cx.now, self.settings.taker_ms), acquire));
        if waiters.takers.len() == 1 {
            self.serve_takers(cx, committed);
        }
    }

    /// Goes on with the hand-outs, oldest first. Returns why one still waits.
    pub(super) fn serve_takers(&mut self, cx: &mut Context<'_>, committed: u64) -> Option<Later> {
        if self
            .waiters
            .woken_until
            .take_if(|until| *until <= cx.now.instant)
            .is_some()
        {
            self.waiters.woken = 0;
        }
        while let Some((origin, until, acquire)) = self.waiters.takers.pop_front() {
            let outcome = match self.ledger.birth <= committed {
                true => self.hand_out(cx, origin.caller, &acquire),
                false => Err(Later::Event),
            };
            if let Err(later) = outcome
                && until > cx.now.instant
            {
                self.waiters.takers.push_front((origin, until, acquire));
                return Some(later);
            }
            cx.core.reply(
                origin,
                QueueReply::Acquired(outcome.map_err(|_| QueueError::Loading)),
            );
        }
        None
    }

    /// Wakes as many members as there is work for, and ends the waits whose time is over.
    pub(super) fn wake(&mut self, cx: &mut Context<'_>) {
        let work = self.ready_below(self.reaches(cx)).min(self.room());
        let waiters = &mut self.waiters;
        while waiters.woken + (waiters.takers.len() as u64) < work
            && let Some((origin, _)) = waiters.idle.pop_front()
        {
            waiters.woken += 1;
            waiters.woken_until = Some(after_ms(cx.now, PROMISE_MS));
            cx.core.reply(origin, QueueReply::Woken(Ok(true)));
        }
        debug_assert!(
            waiters.woken == 0 || waiters.woken_until.is_some(),
            "every promise ends"
        );
        let now = cx.now.instant;
        waiters.dismiss_idle(cx.core, |_, until| until <= now);
    }
}
