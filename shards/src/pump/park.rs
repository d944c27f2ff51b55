//! Idling of a core.
//!
//! Owns: spinning, the `sleeping` flag's protocol, the wait in the kernel.
//! Never: spins past the usual write time while a durable write is in flight: the kernel worker
//! that completes the write is bound to this core and would starve.
//! Invariants: the queues are checked once more between setting the flag and waiting.
//! Source: docs/performance-method.md#rulers, docs/design/runtime.md#the-pump.

use std::time::Duration;

use model::fatal::Fatal;
use model::time::Instant;

use super::{Machine, Pump, Stop};
use crate::watchdog::CHECK_INTERVAL;

/// Longest polling while a durable write is in flight. Measured: 20 to 50 us is the useful range.
const WRITE_POLL_MAX: Duration = Duration::from_micros(50);
/// Wait while a queue towards another core is full: nothing wakes this core when it drains.
const OVERFLOW_PAUSE: Duration = Duration::from_micros(100);
/// Polls between two looks at the clock.
const POLLS_PER_LOOK: u32 = 16;

/// How long a core polls before it parks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spin {
    busy_poll: Duration,
}

impl Spin {
    /// Polls for `busy_poll` after the last work; zero parks at once.
    pub(super) fn new(busy_poll: Duration) -> Self {
        Self { busy_poll }
    }

    /// How long to poll now, given the usual duration of a write in flight.
    pub(super) fn budget(self, write_bound: Option<Duration>) -> Duration {
        match write_bound {
            None => self.busy_poll,
            Some(usual) => self.busy_poll.min(usual).min(WRITE_POLL_MAX),
        }
    }
}

impl<M: Machine> Pump<M> {
    /// Submits, and waits if there is nothing to do.
    pub(super) fn rest(&mut self) -> Result<(), Fatal> {
        if self.stop == Stop::Leave || self.has_work() {
            return self.ring.submit();
        }
        let budget = self.spin.budget(self.disk.poll_bound());
        if !budget.is_zero() {
            self.ring.submit()?;
            if self.poll(budget)? {
                return Ok(());
            }
        }
        self.park()
    }

    fn has_work(&mut self) -> bool {
        let is_owed = self.is_behind || self.has_more || self.net.has_hungry();
        is_owed || self.disk.has_ready() || self.has_arrivals()
    }

    fn has_arrivals(&mut self) -> bool {
        self.ring.has_completions() || self.has_messages()
    }

    /// Whether another thread sent something.
    fn has_messages(&self) -> bool {
        self.mesh.has_incoming() || self.mailbox.has_mail() || self.seat.has_commands()
    }

    /// Polls; `true` if something arrived or is due.
    fn poll(&mut self, budget: Duration) -> Result<bool, Fatal> {
        let start = self.clock.instant();
        self.count_work(start);
        let until = start.after(budget);
        let due = self
            .deadline()
            .map_or(until, |deadline| deadline.min(until));
        loop {
            for _ in 0..POLLS_PER_LOOK {
                if self.has_arrivals() {
                    return Ok(true);
                }
                std::hint::spin_loop();
            }
            if self.clock.instant() >= due {
                return Ok(due < until);
            }
            // Epoll must ask the kernel about its sockets. An idle io_uring makes no system call here.
            self.ring.submit()?;
        }
    }

    fn park(&mut self) -> Result<(), Fatal> {
        self.waker.begin_sleep();
        if self.has_messages() {
            self.waker.end_sleep();
            return self.ring.submit();
        }
        let now = self.clock.instant();
        self.count_work(now);
        let by = self.wake_by(now);
        self.beat.promise(by);
        let timeout = by.map(|by| by.since(now));
        let waited = self.ring.wait(timeout);
        self.waker.end_sleep();
        waited
    }

    fn wake_by(&self, now: Instant) -> Option<Instant> {
        let is_pressed = self.mesh.has_overflow() || !self.proposals.is_empty();
        let pause = is_pressed.then(|| now.after(OVERFLOW_PAUSE));
        // Keep running rounds while a read is in flight, so that the watchdog can tell a blocked
        // core from a slow read.
        let look = self.disk.has_reads_out().then(|| now.after(CHECK_INTERVAL));
        [self.deadline(), pause, look].into_iter().flatten().min()
    }

    fn deadline(&self) -> Option<Instant> {
        let linger = match self.stop {
            Stop::Lingering(until) => Some(until),
            Stop::No | Stop::Asked | Stop::Reported | Stop::Leave => None,
        };
        [
            self.machine.poll_timeout(),
            self.net.poll_timeout(),
            self.accepts.iter().map(|(at, _)| *at).min(),
            linger,
            self.slow_disk.as_ref().and_then(|slow| slow.poll_timeout()),
        ]
        .into_iter()
        .flatten()
        .min()
    }
}
