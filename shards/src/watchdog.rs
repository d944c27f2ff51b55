//! The watchdog, which detects stalled cores.
//!
//! Owns: each core's deadline for its next round, and the thread that checks them.
//! Never: waits for a core, or touches anything a core has: it may hang in the kernel for as long as a device
//! does (ext4 lets the submission of a direct write wait for its own journal).
//! Invariants: an idle core is never late; time in which this process itself was suspended does not
//! count.
//! Source: docs/design/storage.md#disk-failures (each core vouches for itself), ADR-0011 decision 4.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender};
use model::fatal::{Fatal, Reason};
use model::ids::ShardId;
use model::meter::table::PumpMeters;
use model::time::Instant;
use storage::StallLimits;

use crate::clock::Clock;

#[cfg(test)]
mod tests;

/// The check interval, and the most time counted between two checks. A longer gap means that the
/// process was suspended.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Called when the process must end, on the thread that detected the failure. It should end the
/// process promptly.
pub type FatalFn = Arc<dyn Fn(&Fatal) + Send + Sync>;

/// The deadline that a core publishes for its next round.
#[derive(Debug)]
pub(crate) struct Heartbeat(AtomicU64);

impl Heartbeat {
    /// Starts without a deadline.
    pub(crate) fn new() -> Self {
        Self(AtomicU64::new(u64::MAX))
    }

    /// Publishes the deadline `by`; `None` means idle until woken.
    pub(crate) fn promise(&self, by: Option<Instant>) {
        let nanos = by.map_or(u64::MAX, Instant::as_nanos);
        // The value guards no other data, and a stale read only delays a verdict.
        self.0.store(nanos, Ordering::Relaxed);
    }

    fn promised(&self) -> Instant {
        Instant::from_nanos(self.0.load(Ordering::Relaxed))
    }
}

/// The result of checking one core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    /// The core is overdue by this duration.
    Late(Duration),
    /// The core has recovered.
    Turns,
    /// The core has exceeded the stall limit.
    Stuck(Duration),
}

/// One core, as last seen.
#[derive(Clone, Copy, Debug)]
struct Seen {
    promised: Instant,
    late: Duration,
    is_reported: bool,
}

impl Seen {
    const NEW: Self = Self {
        promised: Instant::ZERO,
        late: Duration::ZERO,
        is_reported: false,
    };

    /// Checks the core's deadline. `passed` is the time since the last check.
    fn check_heartbeat(
        &mut self,
        now: Instant,
        passed: Duration,
        promised: Instant,
        limits: &StallLimits,
    ) -> Option<Finding> {
        let before = match promised == self.promised {
            true => self.late,
            false => Duration::ZERO,
        };
        self.promised = promised;
        let overdue = now.since(promised);
        self.late = match overdue.is_zero() {
            true => Duration::ZERO,
            false => before + passed.min(CHECK_INTERVAL).min(overdue),
        };
        if self.late >= limits.fence {
            return Some(Finding::Stuck(self.late));
        }
        let is_late = self.late >= limits.unfit;
        if is_late == self.is_reported {
            return None;
        }
        self.is_reported = is_late;
        Some(match is_late {
            true => Finding::Late(self.late),
            false => Finding::Turns,
        })
    }
}

/// A watched core and its metrics.
pub(crate) type Watched = (Arc<Heartbeat>, Arc<PumpMeters>);

/// The watchdog thread; it ends when this is dropped or [`Self::leave`] is called.
#[derive(Debug)]
pub(crate) struct Watchdog {
    stop: Sender<()>,
    thread: JoinHandle<()>,
}

impl Watchdog {
    /// Starts watching the cores, given in shard order.
    ///
    /// # Errors
    /// The thread cannot be spawned.
    pub(crate) fn start(
        beats: Vec<Watched>,
        clock: Clock,
        limits: StallLimits,
        on_fatal: FatalFn,
    ) -> std::io::Result<Self> {
        let (stop, stopped) = crossbeam_channel::bounded(0);
        let thread = std::thread::Builder::new()
            .name("rapidmq-watch".to_owned())
            .spawn(move || {
                if let Some(fatal) = watch_cores(&beats, clock, &limits, &stopped) {
                    on_fatal(&fatal);
                }
            })?;
        Ok(Self { stop, thread })
    }

    /// Ends the thread; `true` if it did not panic.
    pub(crate) fn leave(self) -> bool {
        drop(self.stop);
        self.thread.join().is_ok()
    }
}

/// Runs until the sender of `stopped` is dropped or a core is stuck.
fn watch_cores(
    beats: &[Watched],
    clock: Clock,
    limits: &StallLimits,
    stopped: &Receiver<()>,
) -> Option<Fatal> {
    let mut cores = vec![Seen::NEW; beats.len()];
    let mut last = clock.instant();
    while stopped.recv_timeout(CHECK_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let now = clock.instant();
        let passed = now.since(last);
        last = now;
        for (shard, (seen, (beat, meters))) in (0_u16..).zip(cores.iter_mut().zip(beats)) {
            let finding = seen.check_heartbeat(now, passed, beat.promised(), limits);
            meters.late.set_time(seen.late);
            if let Some(finding) = finding
                && let Some(fatal) = report_finding(ShardId::new(shard), finding)
            {
                return Some(fatal);
            }
        }
    }
    None
}

/// Logs a finding, and returns it if it is fatal.
fn report_finding(shard: ShardId, finding: Finding) -> Option<Fatal> {
    match finding {
        Finding::Late(late) => {
            let late_ms = late.as_millis();
            tracing::warn!(%shard, late_ms, "a core is stalled, as happens when the disk stalls; check the device");
            None
        }
        Finding::Turns => {
            tracing::info!(%shard, "the core has recovered");
            None
        }
        Finding::Stuck(late) => {
            let what = format!(
                "core {shard} has not come back for {late:?}: it waits for a device that stalls, or gets no CPU time"
            );
            Some(Fatal::new(Reason::CoreStuck, what))
        }
    }
}
