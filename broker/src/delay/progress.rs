//! How far publishing has come, and the clock that it goes by.
//!
//! Owns: [`Progress`] with its text in the header `rmq-pass`, and [`Clock`].
//! Never: lets the time or the offset of a pass go back.
//! Invariants: the set of records that are done only grows.
//! Source: docs/design/delays.md#passes.

use model::offset::Offset;
use model::time::Instant;

/// The first word of a mark.
const VERSION: &str = "1";

/// The reach of a pass: the records below an offset that are due by a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reach {
    pub(super) time_ms: i64,
    pub(super) upto: Offset,
}

impl Reach {
    pub(super) fn has(self, offset: Offset, due_ms: i64) -> bool {
        offset < self.upto && due_ms <= self.time_ms
    }
}

/// The pass that is finished, the pass that runs, and the offset that this one has come to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) finished: Reach,
    pub(super) running: Reach,
    pub(super) next: Offset,
}

impl Progress {
    pub(super) fn is_done(&self, offset: Offset, due_ms: i64) -> bool {
        self.finished.has(offset, due_ms) || offset < self.next && self.running.has(offset, due_ms)
    }

    /// A schedule at this offset has fired for every occurrence up to this time.
    pub(super) fn fired_until(&self, offset: Offset) -> i64 {
        if offset < self.next.min(self.running.upto) {
            self.running.time_ms
        } else if offset < self.finished.upto {
            self.finished.time_ms
        } else {
            i64::MIN
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.running != self.finished
    }

    pub(super) fn begin(&mut self, reach: Reach) {
        assert!(!self.is_running(), "one pass runs at a time");
        assert!(
            reach.time_ms >= self.finished.time_ms,
            "time never goes back"
        );
        assert!(reach.upto >= self.finished.upto, "the reach never shrinks");
        (self.running, self.next) = (reach, Offset::ZERO);
    }

    pub(super) const fn finish(&mut self) {
        (self.finished, self.next) = (self.running, Offset::ZERO);
    }

    pub(super) fn mark(&self) -> String {
        debug_assert!(
            self.finished.upto <= self.running.upto,
            "a reader takes this mark"
        );
        debug_assert!(
            self.next <= self.running.upto,
            "a pass stays within its reach"
        );
        let Self {
            finished,
            running,
            next,
        } = self;
        format!(
            "{VERSION} {} {} {} {} {next}",
            finished.time_ms, finished.upto, running.time_ms, running.upto
        )
    }

    /// Reads the mark of a batch that begins at `base`.
    pub(super) fn parse(mark: &[u8], base: Offset) -> Option<Self> {
        let mut words = str::from_utf8(mark).ok()?.split(' ');
        words.next().filter(|version| *version == VERSION)?;
        let mut reach = || {
            let time_ms = words.next()?.parse().ok()?;
            let upto = Offset::new(words.next()?.parse().ok()?);
            Some(Reach { time_ms, upto })
        };
        let (finished, running) = (reach()?, reach()?);
        let next = Offset::new(words.next()?.parse().ok()?);
        let is_ordered = finished.time_ms <= running.time_ms
            && finished.upto.max(next) <= running.upto
            && running.upto <= base;
        is_ordered.then_some(Self {
            finished,
            running,
            next,
        })
    }
}

/// A wall clock that never goes back. While the real one is behind, this one runs at half speed: a delay then never ends
/// early, and never takes more than twice its time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Clock {
    anchor: Option<(Instant, i64)>,
}

impl Clock {
    /// Milliseconds since 1970; at least `wall_ms`.
    pub(super) fn read(&mut self, instant: Instant, wall_ms: i64) -> i64 {
        let slow = self.anchor.map_or(0, |(at, ms)| {
            let half = instant.since(at).as_millis() / 2;
            ms.saturating_add(i64::try_from(half).unwrap_or(i64::MAX))
        });
        if wall_ms >= slow {
            self.anchor = Some((instant, wall_ms));
        }
        wall_ms.max(slow)
    }
}
