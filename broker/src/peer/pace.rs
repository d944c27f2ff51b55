//! When a leader asks to change the ISR.
//!
//! Owns: the lag of each follower, counted in ticks. A leader that was paused sees one tick, and blames no follower.
//! Never: decides what is safe; `leader` does.
//! Invariants: lag is measured against what the leader itself has stored.
//! Source: docs/design/replication.md#changes-of-the-isr.

use std::time::Duration;

use model::ids::BrokerId;
use model::offset::Offset;
use smallvec::SmallVec;
use storage::log::LogBounds;

use super::leader::{Leader, Progress};

/// The interval of beats and of all checks of replication.
pub(crate) const TICK: Duration = Duration::from_millis(100);

/// A member that holds the watermark back for this long leaves the ISR.
const ACK_TICKS_MAX: u16 = 15;

/// A member that is away for this long leaves the ISR of an idle partition too. If it must stay, producers are refused.
const LAG_TICKS_MAX: u16 = 100;

/// A follower that was too slow stays out for this long, because each attempt to join delays producers.
const REST_TICKS: u16 = 50;

/// A new stream must last this long before its follower joins.
const STABLE_TICKS: u16 = 2;

/// After this long, a follower joins although it is slower than the others, or still copies other partitions.
const PATIENCE_TICKS: u16 = 100;

/// The longest lag of a follower outside the ISR for which the watermark waits.
const AWAIT_TICKS_MAX: u16 = 5;

/// An unanswered request is repeated after this long.
const REPEAT_TICKS: u16 = 5;

/// While the load is the cause, one tick in this many counts as lag.
const LOAD_SLOWDOWN: u16 = 5;

/// Why all members lag, as far as their links tell.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Cause {
    #[default]
    Unknown,
    /// Every link carries as much as it can. Another leader would do no better.
    Load,
    /// The links work, but the followers do not take the records.
    Followers,
}

/// Whether a follower should join the ISR, apart from its progress.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fitness {
    /// The controller would refuse it.
    Unfit,
    /// It copies other partitions, which would delay its acknowledgements.
    Busy,
    Fit,
}

/// A follower runs laps: each ends when it has what the leader had when the lap began.
#[derive(Clone, Copy, Debug, Default)]
struct Laps {
    broker: BrokerId,
    goal: Offset,
    /// Ticks in this lap.
    lag: u16,
    /// Ticks in the previous lap of this stream.
    previous: Option<u16>,
    stream_ticks: u16,
    rest_ticks: u16,
}

impl Laps {
    fn tick(&mut self, follower: &Progress, stored: Offset, step: u16) {
        debug_assert!(self.goal <= stored, "a leader's log only grows");
        self.rest_ticks = self.rest_ticks.saturating_sub(1);
        self.stream_ticks = self.stream_ticks.saturating_add(1);
        if follower.is_streaming
            && follower
                .acked
                .is_some_and(|marks| marks.stored >= self.goal)
        {
            self.previous = Some(std::mem::take(&mut self.lag));
            self.goal = stored;
        } else {
            self.lag = self.lag.saturating_add(step);
        }
        if follower.is_awaited && self.lag > AWAIT_TICKS_MAX {
            self.rest_ticks = REST_TICKS;
        }
    }

    fn is_ready(&self, follower: &Progress, fitness: Fitness) -> bool {
        debug_assert!(!follower.is_in_sync, "a member does not join");
        let is_overdue = self.stream_ticks >= PATIENCE_TICKS;
        let allowed = if is_overdue { AWAIT_TICKS_MAX } else { 0 };
        let is_near = self
            .previous
            .is_some_and(|lap| lap.max(self.lag) <= allowed);
        let is_free = fitness == Fitness::Fit || is_overdue;
        let is_steady = self.rest_ticks == 0 && self.stream_ticks >= STABLE_TICKS;
        is_steady && (follower.is_awaited || is_near && is_free)
    }
}

/// The timing of one leadership.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pace {
    laps: SmallVec<[Laps; 2]>,
    request_ticks: u16,
    has_resigned: bool,
    /// The caller sets it before each tick.
    pub(crate) cause: Cause,
    load_ticks: u16,
}

/// Whether to send the leader's request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Sending {
    No,
    First,
    Again,
}

impl Pace {
    /// Notes a new stream. A member keeps its lag, or a link that breaks again and again would hide it.
    pub(crate) fn connect(&mut self, follower: &Progress, stored: Offset) {
        debug_assert!(follower.is_streaming, "the leader has accepted the stream");
        let laps = self.laps_mut(follower.broker);
        laps.stream_ticks = 0;
        if !follower.is_in_sync {
            (laps.goal, laps.lag, laps.previous) = (stored, 0, None);
        }
    }

    /// Whether enough members respond for a write to all replicas to succeed.
    pub(crate) fn has_enough_replicas(&self, leader: &Leader) -> bool {
        leader.has_min_isr_of(|broker| self.lag(broker) < LAG_TICKS_MAX)
    }

    /// Whether producers that do not wait for replicas should still slow down for this follower.
    pub(crate) fn is_worth_waiting(&self, broker: BrokerId) -> bool {
        self.lag(broker) < ACK_TICKS_MAX
    }

    /// Whether ticks can change nothing until the next append, message or record.
    pub(crate) fn is_at_rest(&self, leader: &Leader, log: &LogBounds) -> bool {
        debug_assert!(
            leader.high() <= log.stored_upto,
            "the leader holds the committed records"
        );
        let is_settled = |one: &Progress| match one.is_in_sync {
            true => self.lag(one.broker) == 0 && one.marks().stored == log.log_end,
            false => !one.is_streaming,
        };
        leader.request().is_none() && leader.followers().iter().all(is_settled)
    }

    pub(crate) fn tick(
        &mut self,
        leader: &mut Leader,
        log: &LogBounds,
        fitness: impl Fn(&Progress) -> Fitness,
    ) -> Sending {
        self.load_ticks = match self.cause {
            Cause::Load => (self.load_ticks + 1) % LOAD_SLOWDOWN,
            Cause::Unknown | Cause::Followers => 0,
        };
        for follower in leader.followers() {
            let step = u16::from(self.load_ticks == 0 || !follower.is_in_sync);
            self.laps_mut(follower.broker)
                .tick(follower, log.stored_upto, step);
        }
        // While the watermark cannot move, a new member delays no producer.
        let is_stuck = !leader.has_min_isr_of(|broker| self.is_worth_waiting(broker));
        let high = leader.high();
        leader.await_followers(|one| {
            let fitness = (one.is_streaming && !one.is_in_sync).then(|| fitness(one));
            let fitness = fitness.filter(|fitness| *fitness != Fitness::Unfit);
            fitness.is_some_and(|fitness| {
                is_stuck && one.marks().stored >= high
                    || self.laps_mut(one.broker).is_ready(one, fitness)
            })
        });
        if leader.request().is_some() {
            self.request_ticks = (self.request_ticks + 1) % REPEAT_TICKS;
            return if self.request_ticks == 0 {
                Sending::Again
            } else {
                Sending::No
            };
        }
        self.request_ticks = 0;
        let has_asked = leader.try_report_lossy()
            || self.try_resign(leader, log)
            || self.try_change_isr(leader, log);
        debug_assert_eq!(
            has_asked,
            leader.request().is_some(),
            "a new request is sent"
        );
        if has_asked {
            Sending::First
        } else {
            Sending::No
        }
    }

    /// If all members lag together, the fault is probably the leader's. A single member is no such evidence, until the
    /// partition would stay unavailable anyway.
    fn try_resign(&mut self, leader: &mut Leader, log: &LogBounds) -> bool {
        debug_assert!(
            leader.request().is_none(),
            "the one attempt to resign is not wasted"
        );
        let members = || leader.followers().iter().filter(|one| one.is_in_sync);
        let is_alone = self.cause != Cause::Followers
            && members().any(|one| self.is_late(one, log))
            && members().all(|one| self.lag(one.broker) >= ACK_TICKS_MAX / 2)
            && (members().count() > 1 || !self.has_enough_replicas(leader));
        let has_resigned = std::mem::replace(&mut self.has_resigned, is_alone);
        is_alone && !has_resigned && leader.try_resign()
    }

    fn try_change_isr(&mut self, leader: &mut Leader, log: &LogBounds) -> bool {
        debug_assert!(leader.request().is_none(), "one request is open at a time");
        for at in 0..leader.followers().len() {
            let one = leader.followers()[at].clone();
            if self.is_late(&one, log) && leader.try_shrink(one.broker) {
                // A follower that was only disconnected is not slow.
                self.laps_mut(one.broker).rest_ticks =
                    if one.is_streaming { REST_TICKS } else { 0 };
                return true;
            }
            if one.is_awaited && leader.try_expand(one.broker, log.log_start) {
                let laps = self.laps_mut(one.broker);
                (laps.lag, laps.rest_ticks) = (0, REPEAT_TICKS);
                return true;
            }
        }
        false
    }

    fn is_late(&self, follower: &Progress, log: &LogBounds) -> bool {
        let marks = follower.marks();
        let is_missed = marks.stored < log.stored_upto || marks.start < log.log_start;
        self.lag(follower.broker)
            >= if is_missed {
                ACK_TICKS_MAX
            } else {
                LAG_TICKS_MAX
            }
    }

    pub(crate) fn lag(&self, broker: BrokerId) -> u16 {
        let laps = self.laps.iter().find(|laps| laps.broker == broker);
        laps.map_or(0, |laps| laps.lag)
    }

    fn laps_mut(&mut self, broker: BrokerId) -> &mut Laps {
        let known = self.laps.iter().position(|laps| laps.broker == broker);
        let at = known.unwrap_or_else(|| {
            self.laps.push(Laps {
                broker,
                ..Laps::default()
            });
            self.laps.len() - 1
        });
        &mut self.laps[at]
    }
}
