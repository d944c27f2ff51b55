//! The faults of a game day on one core.
//!
//! Owns: the pause of the loop, and the completions that a slow disk holds back.
//! Never: fails, changes or drops an I/O; costs a round more than one branch while no fault runs.
//! Invariants: the end of a fault releases everything that it held.
//! Source: docs/game-day.md#faults, ADR-0048.

use std::collections::VecDeque;
use std::time::Duration;

use api::fault::Fault;
use crossbeam_channel::Receiver;
use model::fatal::Fatal;
use model::limits::pump::COMPLETIONS_MAX;
use model::time::Instant;

use super::{Machine, Pump};
use crate::ring::Completed;

/// Reads and writes that have ended, and when the core learns of each. The store bounds those in flight.
#[derive(Debug)]
pub(super) struct SlowDisk {
    delay: Duration,
    held: VecDeque<(Instant, Completed)>,
}

impl SlowDisk {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.held.front().map(|(due, _)| *due)
    }

    /// Keeps a completion of the disk, and returns any other.
    fn hold(&mut self, now: Instant, completed: Completed) -> Option<Completed> {
        if !matches!(
            completed,
            Completed::Written { .. } | Completed::Read { .. }
        ) {
            return Some(completed);
        }
        self.held.push_back((now.after(self.delay), completed));
        None
    }

    fn poll_due(&mut self, now: Instant) -> Option<Completed> {
        self.poll_timeout().filter(|due| *due <= now)?;
        self.held.pop_front().map(|(_, completed)| completed)
    }
}

impl<M: Machine> Pump<M> {
    #[cold]
    pub(super) fn inflict(&mut self, fault: Fault, lifted: &Receiver<()>) {
        assert!(self.slow_disk.is_none(), "one fault runs at a time");
        match fault {
            Fault::Pause => {
                // The watchdog of a suspended process stands still too.
                self.beat.promise(None);
                self.count_work(self.now.instant);
                lifted.iter().for_each(drop);
                self.beat.promise(Some(self.clock.instant()));
                self.has_more = true;
            }
            Fault::Cut(_) => self.links.cut(fault),
            Fault::SlowDisk(delay) => {
                let held = VecDeque::new();
                self.slow_disk = Some(Box::new(SlowDisk { delay, held }));
            }
            Fault::Kill => {}
        }
    }

    #[cold]
    pub(super) fn lift(&mut self) -> Result<(), Fatal> {
        for (_, completed) in self.slow_disk.take().into_iter().flat_map(|slow| slow.held) {
            self.take_completion(completed)?;
        }
        self.links.mend();
        self.feed_peer_inputs()
    }

    #[cold]
    pub(super) fn take_completions_slowly(&mut self) -> Result<(), Fatal> {
        let now = self.now.instant;
        for _ in 0..COMPLETIONS_MAX {
            let Some(slow) = &mut self.slow_disk else {
                return Ok(());
            };
            let next = match slow.poll_due(now) {
                Some(due) => Some(due),
                None => match self.ring.complete() {
                    Some(completed) => slow.hold(now, completed),
                    None => return Ok(()),
                },
            };
            if let Some(completed) = next {
                self.take_completion(completed)?;
            }
        }
        self.has_more = true;
        Ok(())
    }
}
