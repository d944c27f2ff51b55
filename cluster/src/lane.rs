//! One queue of writes.
//!
//! Owns: the batch that is out, its retries on a full disk, and the watch for a stall.
//! Never: repeats a write that may have reached the device.
//! Invariants: one batch at a time; a full disk is tried at most once per `RETRY_PAUSE`.
//! Source: docs/design/storage.md#disk-failures.

use std::time::Duration;

use model::fatal::{Fatal, Reason};
use model::time::Instant;
use raft_host::Write;

use crate::limits::{RETRY_PAUSE, STALL_WARNING};
use crate::ports::{Lane, Level, Output, Outputs, Written};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Idle,
    Writing,
    Stalled,
    AwaitingRoom,
}

#[derive(Debug)]
pub(crate) struct WriteLane {
    lane: Lane,
    stall_fence: Duration,
    writes: Vec<Write>,
    state: State,
    since: Instant,
    /// Whether the present batch has run out of space.
    pub(crate) is_full: bool,
    /// The duration of the last batch.
    pub(crate) latency: Duration,
}

impl WriteLane {
    pub(crate) fn new(lane: Lane, stall_fence: Duration) -> Self {
        Self {
            lane,
            stall_fence,
            writes: Vec::new(),
            state: State::Idle,
            since: Instant::ZERO,
            is_full: false,
            latency: Duration::ZERO,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.state == State::Idle
    }

    /// Whether the disk is full or stalls.
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_full || self.state == State::Stalled
    }

    /// Starts a batch. An empty one leaves the lane idle.
    pub(crate) fn begin(&mut self, now: Instant, writes: Vec<Write>, out: &mut Outputs) {
        assert!(self.is_idle(), "one batch at a time");
        self.writes = writes;
        if !self.writes.is_empty() {
            self.issue(now, out);
        }
    }

    pub(crate) fn handle_written(&mut self, now: Instant, written: &Written, out: &mut Outputs) {
        assert!(
            matches!(self.state, State::Writing | State::Stalled),
            "a batch is out"
        );
        if self.state == State::Stalled {
            out.push_back(Output::Log(
                Level::Info,
                "the disk has recovered".to_owned(),
            ));
        }
        (self.latency, self.since) = (now.since(self.since), now);
        let Written::NoRoom { done, cause } = written else {
            (self.state, self.is_full) = (State::Idle, false);
            return self.writes.clear();
        };
        let (level, what) = match self.lane {
            Lane::Log => (
                Level::Error,
                "no room for the metadata log: metadata changes are refused until space is freed",
            ),
            Lane::Snapshot => (
                Level::Warn,
                "no room for a snapshot of the metadata: it will be retried",
            ),
        };
        if !self.is_full {
            out.push_back(Output::Log(level, format!("{what}: {cause}")));
        }
        self.writes.drain(..*done);
        (self.state, self.is_full) = (State::AwaitingRoom, true);
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let wait = match self.state {
            State::Idle => return None,
            State::Writing => STALL_WARNING.min(self.stall_fence),
            // This counts from the warning, so that one pause of the whole process is not taken for a stall.
            State::Stalled => self.stall_fence.saturating_sub(STALL_WARNING),
            State::AwaitingRoom => RETRY_PAUSE,
        };
        Some(self.since.after(wait))
    }

    /// A write that does not return counts as failed, because the state on the device is unknown.
    pub(crate) fn handle_timeout(&mut self, now: Instant, out: &mut Outputs) -> Result<(), Fatal> {
        if self.poll_timeout().is_none_or(|due| now < due) {
            return Ok(());
        }
        match self.state {
            State::Idle => {}
            State::AwaitingRoom => self.issue(now, out),
            State::Writing => {
                (self.state, self.since) = (State::Stalled, now);
                let what = "the disk stalls: a write of the metadata log has not completed; check the device";
                out.push_back(Output::Log(Level::Warn, what.to_owned()));
            }
            State::Stalled => {
                let waited = self.stall_fence;
                let what = format!(
                    "a write of the metadata log has not come back for {waited:?}; the device stalls"
                );
                return Err(Fatal::new(Reason::RaftStorageFailed, what));
            }
        }
        Ok(())
    }

    fn issue(&mut self, now: Instant, out: &mut Outputs) {
        (self.state, self.since) = (State::Writing, now);
        out.push_back(Output::Write(self.lane, self.writes.clone()));
    }
}
