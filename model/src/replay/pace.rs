//! The clock of a replay.
//!
//! Owns: its speed, its pauses and steps, and when a record is due.
//! Never: reads a clock.
//! Invariants: every record is due by its distance from one anchor, so a late record delays no later one.
//! Source: docs/replay.md#replay.

use crate::time::Instant;

/// What the gaps between records are divided by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Speed {
    /// `None` does not wait.
    thousandths: Option<u64>,
}

impl Speed {
    /// The accepted forms, for error messages.
    pub const FORMS: &'static str = "a number from 0.001 to 1000000, such as 10 or 0.5, or max";

    /// Parses `10`, `10x`, `0.5` or `max`.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "the range is checked"
    )]
    pub fn parse(text: &str) -> Option<Self> {
        if text == "max" {
            return Some(Self { thousandths: None });
        }
        let factor: f64 = text.strip_suffix('x').unwrap_or(text).parse().ok()?;
        let thousandths = Some((factor * 1e3).round() as u64);
        (0.001..=1e6)
            .contains(&factor)
            .then_some(Self { thousandths })
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    speed: Speed,
    /// A moment, and the time of the log that belongs to it.
    anchor: Option<(Instant, i64)>,
    paused_at: Option<Instant>,
    /// Records that may pass during the pause.
    steps: u32,
}

impl Pace {
    pub(super) const fn new(speed: Speed) -> Self {
        Self {
            speed,
            anchor: None,
            paused_at: None,
            steps: 0,
        }
    }

    /// When a record of this time is due; `None` during a pause. A live record has no time.
    pub(super) fn due(&self, time_ms: Option<i64>) -> Option<Instant> {
        if self.is_paused() {
            return (self.steps > 0).then_some(Instant::ZERO);
        }
        let (Some((moment, anchor_ms)), Some(time_ms), Some(thousandths)) =
            (self.anchor, time_ms, self.speed.thousandths)
        else {
            return Some(Instant::ZERO);
        };
        let gap_ms = u128::try_from(time_ms.saturating_sub(anchor_ms)).unwrap_or(0);
        let nanos =
            u128::from(moment.as_nanos()) + (gap_ms * 1_000_000_000).div_ceil(thousandths.into());
        Some(Instant::from_nanos(nanos.try_into().unwrap_or(u64::MAX)))
    }

    pub(super) fn handle_taken(&mut self, now: Instant, time_ms: i64) {
        self.steps = self.steps.saturating_sub(1);
        // A record without a timestamp would put decades before the next one.
        if time_ms >= 0 && (self.is_paused() || self.anchor.is_none()) {
            self.anchor = Some((self.paused_at.unwrap_or(now), time_ms));
        }
    }

    pub(super) const fn is_paused(&self) -> bool {
        self.paused_at.is_some()
    }

    pub(super) fn pause(&mut self, now: Instant) {
        self.paused_at.get_or_insert(now);
    }

    pub(super) fn resume(&mut self, now: Instant) {
        self.steps = 0;
        if let (Some(paused_at), Some((moment, _))) = (self.paused_at.take(), &mut self.anchor) {
            *moment = moment.after(now.since(paused_at));
        }
    }

    pub(super) fn step(&mut self, now: Instant) {
        self.pause(now);
        self.steps = self.steps.saturating_add(1);
    }

    /// The next record is due at once, unless there is a pause.
    pub(super) const fn restart(&mut self) {
        (self.anchor, self.steps) = (None, 0);
    }
}
