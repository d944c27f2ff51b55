//! The say that queues have in retention.
//!
//! Owns: `rapidmq.queue.retention`, and the limit of the disk at which nothing is held any more.
//! Never: remembers what a queue needs: it asks at each offer, so a record that was just put back is safe.
//! Invariants: nothing is removed while the queues are not loaded, unless the disk is nearly full.
//! Source: docs/design/storage.md#retention-and-queues, ADR-0050.

use std::collections::BTreeSet;
use std::time::Duration;

use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, SpaceLimit};

use super::{Output, Shard};
use crate::metadata::TopicState;
use crate::metadata::sides::QUEUE_RETENTION;
use crate::peer::{PeerOutput, Severity};
use crate::queue::Needs;

#[cfg(test)]
mod tests;

/// Below this, retention goes on without the queues: at 5 % the broker would refuse every append, also acknowledgements.
const HOLD_LIMIT: SpaceLimit = SpaceLimit {
    permille: 100,
    bytes_enough: 10 << 30,
};

/// A drain that empties a log ends its segment, so a quiet queue would otherwise cost a new file every second.
const DRAIN_INTERVAL: Duration = Duration::from_secs(5);

/// Time between two alarms about a full disk.
const ALARM_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Time,
    Hold,
    Drain,
}

#[derive(Debug, Default)]
pub(super) struct Holding {
    /// The logs that were drained since `forget_at` was set.
    drained: BTreeSet<LogId>,
    forget_at: Instant,
    quiet_until: Instant,
    /// A backup runs until then. It must find the records that were unfinished at its cut.
    pub(super) undrained_until: Option<Instant>,
}

impl Mode {
    pub(super) fn of(topic: &TopicState) -> Self {
        match topic.configs.get(QUEUE_RETENTION).map(|value| value.trim()) {
            Some("drain") => Self::Drain,
            Some("hold") => Self::Hold,
            Some(_) | None => Self::Time,
        }
    }
}

impl Shard {
    /// Retention would move the start of a log with a side log or with delayed records to `offered`.
    #[cold]
    pub(super) fn handle_start_offered(
        &mut self,
        now: Now,
        log: LogId,
        offered: Offset,
    ) -> Option<()> {
        let partition = self.directory.get(log)?;
        let is_saved = self
            .holding
            .undrained_until
            .is_some_and(|until| now.instant < until);
        let (tp, may_drain) = (partition.tp, partition.is_delete_policy && !is_saved);
        // A record that waits has been delivered to nobody, so not even a full disk takes it.
        let most = self.delays.hold(log);
        let offered = offered.min(most);
        if self.image.side_topic(tp.topic).is_none() {
            self.store.retain_from(log, offered);
            return Some(());
        }
        let topic = self.image.topic(tp.topic)?;
        if self.holding.forget_at <= now.instant {
            self.holding.drained.clear();
            self.holding.forget_at = now.instant.after(DRAIN_INTERVAL);
        }
        let mode = match Mode::of(topic) {
            Mode::Drain if may_drain && self.holding.drained.insert(log) => Mode::Drain,
            Mode::Drain | Mode::Hold => Mode::Hold,
            Mode::Time => Mode::Time,
        };
        // The offer comes every second, and the needs cost a look at every queue.
        if mode != Mode::Drain && offered <= self.store.requested_start(log)? {
            return Some(());
        }
        let is_crossed = |(free, total)| HOLD_LIMIT.is_crossed(free, total);
        let is_full = self.store.space().is_some_and(is_crossed);
        let mut needs = self.queue_needs(tp);
        // A full disk refuses the side log too, so the acceptances that would free it cannot become durable.
        if let Some(needs) = needs.as_mut().filter(|_| is_full) {
            needs.unfinished = needs.unfinished_in_memory;
        }
        // A drain leaves the records from which the next leader reads the ids of the window.
        let drained_max = offered.max(self.duplicates.hold(log));
        let mut start = granted(mode, offered, needs).min(drained_max);
        if start < offered && is_full {
            start = offered;
            if self.store.requested_start(log)? < offered && self.holding.quiet_until <= now.instant
            {
                self.holding.quiet_until = now.instant.after(ALARM_INTERVAL);
                let text = format!(
                    "the disk is 90 % full, so retention removes records of {}/{} below offset {offered} that queues may still need, and may do so in other topics; add workers or disk space, or delete the queues that nobody reads",
                    topic.name, tp.partition
                );
                let notice = PeerOutput::Notice(Severity::Error, text);
                self.outputs.push_back(Output::Peer(notice));
            }
        }
        self.store.retain_from(log, start.min(most));
        Some(())
    }
}

/// The log start that the queues allow. `needs` is `None` while they are not loaded.
fn granted(mode: Mode, offered: Offset, needs: Option<Needs>) -> Offset {
    let Some(needs) = needs else {
        return Offset::ZERO;
    };
    debug_assert!(
        needs.unfinished.is_some() || needs.dead_letter.is_none(),
        "a dead letter has a queue"
    );
    let start = match (mode, needs.unfinished) {
        (Mode::Time, _) | (_, None) => offered,
        (Mode::Hold, Some(unfinished)) => offered.min(unfinished),
        (Mode::Drain, Some(unfinished)) => unfinished,
    };
    debug_assert!(
        mode == Mode::Drain || start <= offered,
        "only a drain takes more than retention would"
    );
    needs
        .dead_letter
        .map_or(start, |waiting| start.min(waiting))
}
