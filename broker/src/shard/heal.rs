//! Filling the holes of a shard's replicas from other replicas.
//!
//! Owns: the order of repairs, the choice of the other replica, and what the operator is told.
//! Never: judges batches or writes a file; the store does.
//! Invariants: a core runs one repair, which takes one step per tick. A hole is tried again until it is gone.
//! Source: docs/design/healing.md#repair, ADR-0045.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::ops::Range;
use std::time::Duration;

use model::ids::{BrokerId, TopicPartition};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, RepairFailure, RepairStep, ScrubPace};

use super::compare::Comparisons;
use super::pulls::Pulls;
use super::{Output, Shard};
use crate::metadata::settings::broker_number;
use crate::peer::message::{Pull, Pulled};
use crate::peer::{LinkId, PeerCore, PeerOutput, Severity};

/// The pause after a failed repair. Each MiB that it has written in vain adds as much again.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The ticks that a repair waits for a link to open.
const DIAL_TICKS_MAX: u32 = 10;

/// A repair that has begun to write asks each replica this often before it gives up.
const ROUNDS_MAX: usize = 30;

/// Everything that a shard keeps for healing.
#[derive(Debug, Default)]
pub(super) struct Healing {
    holed: BTreeMap<LogId, Holed>,
    repair: Option<Repair>,
    pub(super) pulls: Pulls,
    pub(super) comparisons: Comparisons,
}

/// A replica with a hole.
#[derive(Debug)]
struct Holed {
    tp: TopicPartition,
    /// The next repair starts here, so that a range without a copy does not hold up the later ones.
    from: Offset,
    due: Instant,
    failures: usize,
    /// The last obstacle in the operator's log.
    told: Option<Obstacle>,
}

#[derive(Debug)]
struct Repair {
    log: LogId,
    tp: TopicPartition,
    range: Range<Offset>,
    /// The offset that is being asked for.
    wanted: Offset,
    /// The first one is asked.
    sources: Vec<BrokerId>,
    /// The requests that have failed since the last batches arrived.
    misses: usize,
    /// Whether a replica that may have the range is away or not ready.
    has_hope: bool,
    request: Option<(LinkId, u64)>,
    dial_ticks: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Obstacle {
    NoCopy,
    NoAnswer,
    Store(RepairFailure),
}

impl Shard {
    /// Applies the configs of the scrub and the comparison.
    pub(super) fn configure_healing(&mut self, now: Now) {
        let number = |name| {
            let value = broker_number(&self.image, &self.config.broker, name);
            NonZeroU64::new(u64::try_from(value).unwrap_or(0))
        };
        let interval = |name| number(name).map(|ms| Duration::from_millis(ms.get()));
        let pace = interval("rapidmq.scrub.interval.ms")
            .zip(number("rapidmq.scrub.max.bytes.per.second"))
            .map(|(interval, rate_max)| ScrubPace { interval, rate_max });
        self.peers.healing.comparisons.interval = interval("rapidmq.compare.interval.ms");
        self.store.pace_scrub(now, pace);
    }

    /// Handles a hole that was just found.
    pub(super) fn handle_holed(&mut self, log: LogId) -> Option<()> {
        self.report_holes(log);
        if self.store.is_replicated(log) {
            return self.queue_repair(log);
        }
        let (tp, hole) = (self.directory.get(log)?.tp, self.store.holes(log).next()?);
        let text = format!(
            "partition {}/{}: the scrub found unreadable records, the first at offset {}, and there is no other replica; \
             check the disk, then restore a backup or move the consumers past the damage (docs/healing.md)",
            self.image.topic(tp.topic)?.name,
            tp.partition,
            hole.start
        );
        let notice = PeerOutput::Notice(Severity::Error, text);
        self.outputs.push_back(Output::Peer(notice));
        Some(())
    }

    /// Queues a replica for repair if it has a hole. Idempotent.
    pub(super) fn queue_repair(&mut self, log: LogId) -> Option<()> {
        let hole = self.store.holes(log).next()?;
        let standby = self.peers.standby.get(&log).map(|one| one.tp);
        let tp = standby.or_else(|| Some(self.directory.get(log)?.tp))?;
        if !self.store.is_replicated(log) || self.peers.healing.holed.contains_key(&log) {
            return None;
        }
        let holed = Holed {
            tp,
            from: Offset::ZERO,
            due: Instant::ZERO,
            failures: 0,
            told: None,
        };
        self.peers.healing.holed.insert(log, holed);
        let text = format!(
            "this replica cannot read offsets {} to {} and copies them from another one; check the disk",
            hole.start,
            hole.end.get() - 1
        );
        self.notify_about(tp, Severity::Warning, &text);
        Some(())
    }

    pub(super) fn tick_healing(&mut self, now: Now) {
        debug_assert!(self.peers.is_active, "a single broker has no other replica");
        self.serve_pulls(now);
        self.tick_comparison(now);
        self.dismiss_healed();
        let repair = self.peers.healing.repair.take();
        if let Some(repair) = repair.or_else(|| self.begin_repair(now)) {
            self.peers.healing.repair = self.advance_repair(now, repair);
        }
        let holed = self.peers.healing.holed.values();
        self.meters
            .unrepaired
            .set_size(holed.filter(|one| one.told.is_some()).count());
    }

    /// Takes the answer to a pull. One that nothing waits for is dropped.
    pub(super) fn handle_pulled(&mut self, request: (LinkId, u64), answer: Pulled) {
        let repair = self.peers.healing.repair.as_mut();
        let Some(repair) = repair.filter(|repair| repair.request == Some(request)) else {
            return self
                .peers
                .healing
                .comparisons
                .handle_pulled(request, answer);
        };
        repair.request = None;
        match answer {
            Pulled::Batches(batches) => match self.store.supply_repair(batches) {
                Ok(()) => repair.misses = 0,
                // That replica may have records of an older leader there, which it will drop.
                Err(_) => repair.miss(&Pulled::Later),
            },
            Pulled::Lacking | Pulled::Later => repair.miss(&answer),
        }
    }

    /// Forgets the replicas that need no repair any more.
    fn dismiss_healed(&mut self) {
        let store = &self.store;
        let is_holed = |log| store.summary(log).is_some_and(|one| one.health.is_holed);
        let holed = &mut self.peers.healing.holed;
        let done = holed.extract_if(.., |log, _| !is_holed(*log) || !store.is_replicated(*log));
        let done: Vec<_> = done.map(|(log, one)| (log, one.tp)).collect();
        for (log, tp) in done {
            let summary = self.store.summary(log);
            if summary.is_some_and(|one| !one.health.is_holed) {
                self.notify_about(tp, Severity::Info, "this replica has no hole any more");
                self.report_holes(log);
            }
            if let Some(bounds) = self.store.bounds(log) {
                self.groups.reopen(tp, log, bounds.log_end);
                self.transactions.reopen(tp, log, bounds.log_end);
            }
        }
    }

    fn begin_repair(&mut self, now: Now) -> Option<Repair> {
        let holed = self.peers.healing.holed.iter_mut();
        let due = holed.filter(|(_, one)| one.due <= now.instant);
        let (log, holed) = due.min_by_key(|(_, one)| one.due)?;
        holed.due = now.instant.after(RETRY_AFTER);
        let record = self.image.partition(holed.tp)?;
        let Some(range) = self.store.begin_repair(now, *log, holed.from) else {
            holed.from = Offset::ZERO;
            return None;
        };
        let others = record.replicas.iter().copied();
        let mut sources: Vec<_> = others
            .filter(|one| *one != self.config.broker.broker)
            .collect();
        let all = sources.len();
        sources.retain(|one| self.image.is_active(*one));
        sources.sort_by_key(|one| record.holed.contains(one));
        // A replica whose batches do not fit must not be the first every time.
        let turn = holed.failures.checked_rem(sources.len()).unwrap_or(0);
        sources.rotate_left(turn);
        Some(Repair {
            log: *log,
            tp: holed.tp,
            wanted: range.start,
            range,
            has_hope: sources.len() < all,
            sources,
            misses: 0,
            request: None,
            dial_ticks: 0,
        })
    }

    /// Returns the repair unless it has ended.
    fn advance_repair(&mut self, now: Now, mut repair: Repair) -> Option<Repair> {
        if let Some((link, _)) = repair.request {
            // An open link answers every pull.
            if self.peers.channels.contains_key(&link) {
                return Some(repair);
            }
            repair.miss(&Pulled::Later);
        }
        let rounds = if self.store.repair_bytes() > 0 {
            ROUNDS_MAX
        } else {
            1
        };
        let obstacle = match self.store.advance_repair(now, repair.log) {
            RepairStep::Working => return Some(repair),
            RepairStep::Wants { from, clean_upto } => {
                repair.wanted = from;
                if repair.misses < rounds * repair.sources.len() {
                    self.ask_source(&mut repair, clean_upto);
                    return Some(repair);
                }
                self.store.abandon_repair();
                Some(if repair.has_hope {
                    Obstacle::NoAnswer
                } else {
                    Obstacle::NoCopy
                })
            }
            RepairStep::Repaired => None,
            RepairStep::Failed(failure) => Some(Obstacle::Store(failure)),
        };
        self.end_repair(now, &repair, obstacle);
        None
    }

    fn ask_source(&mut self, repair: &mut Repair, clean_upto: Offset) {
        debug_assert!(repair.request.is_none(), "a repair has one open request");
        let core = repair.sources.first().and_then(|broker| {
            let (broker, shard) = (*broker, self.image.core_of(*broker, repair.tp)?);
            Some(PeerCore { broker, shard })
        });
        let pull = Pull {
            tp: repair.tp,
            from: repair.wanted,
            clean_upto,
            leader_epoch: None,
        };
        match core.and_then(|core| self.link_to(core)) {
            Some(link) => repair.request = Some(self.pull(link, pull)),
            None if repair.dial_ticks < DIAL_TICKS_MAX => repair.dial_ticks += 1,
            None => repair.miss(&Pulled::Later),
        }
    }

    fn end_repair(&mut self, now: Now, repair: &Repair, obstacle: Option<Obstacle>) -> Option<()> {
        debug_assert!(repair.request.is_none(), "no answer is awaited");
        let holed = self.peers.healing.holed.get_mut(&repair.log)?;
        let Some(obstacle) = obstacle else {
            (holed.due, holed.told) = (now.instant, None);
            return None;
        };
        let wasted = u32::try_from(self.store.repair_bytes() >> 20).unwrap_or(u32::MAX);
        holed.due = now.instant.after(RETRY_AFTER * wasted.saturating_add(1));
        (holed.from, holed.failures) = (repair.range.end, holed.failures.wrapping_add(1));
        let from = repair.wanted;
        let upto = self
            .store
            .holes(repair.log)
            .find(|hole| hole.contains(&from));
        let upto = upto.map_or(repair.range.end, |hole| hole.end);
        let (severity, why) = match obstacle {
            Obstacle::Store(RepairFailure::Overtaken) => return None,
            Obstacle::Store(failure) => (Severity::Error, failure.to_string()),
            Obstacle::NoAnswer => (
                Severity::Warning,
                "the replicas that may have them are away or not ready".to_owned(),
            ),
            Obstacle::NoCopy => (
                Severity::Error,
                format!(
                    "no replica can read them, and consumers stop there; restore a backup, \
                     or accept the loss and move the consumers to offset {upto} (docs/healing.md)"
                ),
            ),
        };
        if holed.told.replace(obstacle) != Some(obstacle) {
            let text = format!(
                "offsets {from} to {} are not repaired: {why}",
                upto.get() - 1
            );
            self.notify_about(repair.tp, severity, &text);
        }
        Some(())
    }
}

impl Repair {
    /// Turns to the next replica.
    fn miss(&mut self, answer: &Pulled) {
        assert!(!self.sources.is_empty(), "a replica was asked");
        self.sources.rotate_left(1);
        self.has_hope |= *answer != Pulled::Lacking;
        (self.misses, self.request, self.dial_ticks) = (self.misses + 1, None, 0);
    }
}
