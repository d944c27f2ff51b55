//! The place of deduplication in the shard.
//!
//! Owns: one table of ids per led partition whose topic has a window, their loads, the appends that wait for a load, and the
//! bound of the core.
//! Never: runs for a mirror; lets an append pass one that waits.
//! Invariants: a partition is closed exactly while it is mirrored or loads. All loads together read a bounded number of bytes per round.
//! Source: docs/design/deduplication.md#a-new-leader, ADR-0056.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use api::Origin;
use api::error::{AppendError, PartitionError, TransactionError};
use api::transaction::Membership;
use crypto::Fingerprints;
use model::limits::WAITERS_PER_PARTITION_MAX;
use model::limits::dedup::{CORE_BYTES_MAX, ROUND_BYTES_MAX};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::LogId;

use super::append::Candidate;
use super::reconcile::Policies;
use super::{Due, Output, Shard};
use crate::dedup::Ids;
use crate::dedup::load::{Load, Step};
use crate::peer::{PeerOutput, Severity};

/// What a step of a load costs besides its bytes.
const STEP_COST_BYTES: usize = 1_024;

/// How often expired ids are freed, and stalled loads try again.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// Time between two alarms about a full table.
const ALARM_INTERVAL: Duration = Duration::from_secs(60);

/// The partitions of a shard that drop duplicates.
#[derive(Debug, Default)]
pub(super) struct Duplicates {
    partitions: BTreeMap<LogId, Box<Deduplicated>>,
    /// The loads that can go on, in the order of their turns.
    ready: VecDeque<LogId>,
    is_armed: bool,
    is_sweeping: bool,
    /// The sums of what the partitions have reported: ids and bytes.
    size: (usize, usize),
    quiet_until: Instant,
}

#[derive(Debug)]
struct Deduplicated {
    ids: Ids,
    load: Option<Load>,
    is_ready: bool,
    /// In the order of their arrival. A refusal would cost each producer a back-off, and could reorder its batches.
    held: Vec<Held>,
    size: (usize, usize),
}

type Held = (Origin, Candidate, Option<Membership>);

impl Duplicates {
    pub(super) fn ids(&mut self, log: LogId) -> Option<&mut Ids> {
        let one = self.partitions.get_mut(&log)?;
        debug_assert!(one.load.is_none(), "no batch is judged by half a table");
        Some(&mut one.ids)
    }

    pub(super) fn is_loading(&self, log: LogId) -> bool {
        let one = self.partitions.get(&log);
        one.is_some_and(|one| one.load.is_some())
    }

    /// The first offset that the next leader needs for its table.
    pub(super) fn hold(&self, log: LogId) -> Offset {
        match self.partitions.get(&log) {
            Some(one) if one.load.is_some() => Offset::ZERO,
            one => one.and_then(|one| one.ids.first()).unwrap_or(Offset::MAX),
        }
    }
}

impl Shard {
    /// Applies a topic's settings to a partition that this shard leads. Idempotent.
    pub(super) fn sync_duplicates(&mut self, now: Now, log: LogId, policies: &Policies) {
        let window_ms = policies.dedup_window_ms.filter(|_| !policies.is_mirrored);
        let window_ms = window_ms.unwrap_or(0);
        if let Some(partition) = self.directory.get_mut(log)
            && policies.dedup_window_ms.is_some()
        {
            partition.hidden.get_or_insert_default();
        }
        match self.duplicates.partitions.get_mut(&log) {
            None if window_ms == 0 => {}
            Some(one) if (1..=one.ids.window_ms).contains(&window_ms) => {
                one.ids.window_ms = window_ms
            }
            // A longer window needs ids that have expired.
            _ => {
                let held = self.remove_ids(log);
                if window_ms > 0 {
                    self.begin_ids(now, log, window_ms);
                }
                return self.release_appends_for_ids(now, log, held);
            }
        }
        self.release_appends_for_ids(now, log, Vec::new());
    }

    /// Ends the work for a partition.
    pub(super) fn end_duplicates(&mut self, now: Now, log: LogId, error: &PartitionError) {
        for (origin, candidate, _) in self.remove_ids(log) {
            self.note_refusal(now, &candidate.info);
            self.refuse_append(origin, error.clone().into());
        }
    }

    /// Takes an append for a closed partition.
    #[cold]
    pub(super) fn hold_for_ids(&mut self, now: Now, log: LogId, held: Held) {
        let (origin, info) = (held.0, held.1.info);
        let loading = self.duplicates.partitions.get_mut(&log);
        let error = match loading.filter(|one| one.load.is_some()) {
            None if self.directory.get(log).is_some_and(|led| led.is_mirrored) => {
                return self.refuse_append(origin, AppendError::Mirrored);
            }
            None => PartitionError::NotLeader.into(),
            // Its coordinator has confirmed it already, and a marker could overtake it here.
            Some(_) if info.is_transactional && held.2.is_none() => {
                TransactionError::NotAvailable.into()
            }
            Some(one) if one.held.len() < WAITERS_PER_PARTITION_MAX => return one.held.push(held),
            Some(_) => PartitionError::Busy.into(),
        };
        self.note_refusal(now, &info);
        self.refuse_append(origin, error);
    }

    /// Gives a load a turn in the next round.
    #[inline(never)]
    pub(super) fn wake_ids(&mut self, log: LogId) {
        if let Some(one) = self.duplicates.partitions.get_mut(&log)
            && one.load.is_some()
            && !std::mem::replace(&mut one.is_ready, true)
        {
            self.duplicates.ready.push_back(log);
            if !std::mem::replace(&mut self.duplicates.is_armed, true) {
                self.deadlines.insert(Instant::ZERO, Due::IdLoads);
            }
        }
    }

    /// Gives the ready loads their turns. It follows the other timers, so that its own timer fires in the next round.
    pub(super) fn run_id_loads(&mut self, now: Now) {
        debug_assert!(self.duplicates.is_armed, "its timer has fired");
        let mut budget = ROUND_BYTES_MAX;
        while let Some(log) = self.duplicates.ready.pop_front_if(|_| budget > 0) {
            budget = budget.saturating_sub(self.step_ids(now, log).saturating_add(STEP_COST_BYTES));
        }
        self.duplicates.is_armed = !self.duplicates.ready.is_empty();
        if self.duplicates.is_armed {
            self.deadlines.insert(Instant::ZERO, Due::IdLoads);
        }
    }

    pub(super) fn sweep_ids(&mut self, now: Now) {
        debug_assert!(self.duplicates.is_sweeping, "its timer has fired");
        self.duplicates.is_sweeping = false;
        let all = self.duplicates.partitions.iter();
        let busy = all.filter(|(_, one)| one.size.0 > 0 || one.load.is_some());
        for log in busy.map(|(log, _)| *log).collect::<Vec<_>>() {
            self.wake_ids(log);
            self.settle_ids(now, log);
        }
    }

    /// Follows a change of a table: keeps the bounds, and brings the meters up to date.
    pub(super) fn settle_ids(&mut self, now: Now, log: LogId) {
        while self.weigh_ids(now, log).is_some_and(|ids| ids.is_full()) {
            self.evict_ids(now, log, "partition");
        }
        while self.duplicates.size.1 > CORE_BYTES_MAX {
            let all = self.duplicates.partitions.iter();
            let Some((&largest, _)) = all.max_by_key(|(_, one)| one.size.1) else {
                model::invariant!("the bytes are those of the tables");
            };
            self.evict_ids(now, largest, "core");
            self.weigh_ids(now, largest);
        }
        let one = self.duplicates.partitions.get(&log);
        let has_work = one.is_some_and(|one| one.size.0 > 0 || one.load.is_some());
        if has_work && !std::mem::replace(&mut self.duplicates.is_sweeping, true) {
            self.deadlines
                .insert(now.instant.after(SWEEP_INTERVAL), Due::IdSweep);
        }
    }

    fn begin_ids(&mut self, now: Now, log: LogId, window_ms: i64) {
        let key = Fingerprints::new(&self.config.secret).of(&[b"rmq-id"]);
        let (halves, _) = key.as_chunks::<8>();
        let seeds = [halves[0], halves[1]].map(u64::from_le_bytes);
        let bounds = self.store.bounds(log);
        let has_records = bounds.is_some_and(|log| log.log_start < log.log_end);
        let one = Deduplicated {
            ids: Ids::new(window_ms, seeds),
            load: has_records.then(|| Load::new(&self.store, now)),
            is_ready: false,
            held: Vec::new(),
            size: (0, 0),
        };
        let before = self.duplicates.partitions.insert(log, Box::new(one));
        debug_assert!(before.is_none(), "a partition has one table");
        self.wake_ids(log);
        self.settle_ids(now, log);
    }

    fn remove_ids(&mut self, log: LogId) -> Vec<Held> {
        let Some(one) = self.duplicates.partitions.remove(&log) else {
            return Vec::new();
        };
        debug_assert!(
            one.held.is_empty() || one.load.is_some(),
            "appends wait only for a load"
        );
        let (ids, bytes) = self.duplicates.size;
        self.duplicates.size = (ids - one.size.0, bytes - one.size.1);
        self.meters.dedup_ids.set_size(self.duplicates.size.0);
        self.duplicates.ready.retain(|ready| *ready != log);
        one.held
    }

    /// Does one step of a load, and returns the bytes that it has read.
    fn step_ids(&mut self, now: Now, log: LogId) -> usize {
        let one = self.duplicates.partitions.get_mut(&log).map(Box::as_mut);
        let Some(Deduplicated {
            ids,
            load: slot @ Some(_),
            is_ready,
            held,
            ..
        }) = one
        else {
            model::invariant!("only a load is ready");
        };
        *is_ready = false;
        let step = slot
            .as_mut()
            .map(|load| load.step(ids, (&mut self.store, log), now));
        if let Some(Step::Read(bytes)) = step {
            self.wake_ids(log);
            self.settle_ids(now, log);
            return bytes;
        }
        if let Some(load) = slot.take_if(|_| step == Some(Step::Done)) {
            let held = std::mem::take(held);
            if let Some(why) = load.gap {
                self.warn_of_ids(
                    log,
                    &format!(
                        "older ids are forgotten, so their duplicates are stored again: {why}"
                    ),
                );
            }
            self.release_appends_for_ids(now, log, held);
        }
        0
    }

    /// Opens or closes a partition, and offers it the appends that have waited.
    fn release_appends_for_ids(&mut self, now: Now, log: LogId, held: Vec<Held>) {
        let is_loading = self.duplicates.is_loading(log);
        let Some(partition) = self.directory.get_mut(log) else {
            debug_assert!(held.is_empty(), "appends wait only at a leader");
            return;
        };
        partition.is_closed = partition.is_mirrored || is_loading;
        for (origin, candidate, membership) in held {
            match candidate.info.is_transactional {
                true => self.enter(now, (log, membership.as_ref()), (origin, candidate)),
                false => self.admit(now, origin, candidate),
            }
        }
    }

    fn weigh_ids(&mut self, now: Now, log: LogId) -> Option<&Ids> {
        let one = self.duplicates.partitions.get_mut(&log)?;
        one.ids.expire(now.instant);
        let size = (one.ids.count(), one.ids.bytes());
        let (old, sum) = (
            std::mem::replace(&mut one.size, size),
            &mut self.duplicates.size,
        );
        *sum = (sum.0 - old.0 + size.0, sum.1 - old.1 + size.1);
        self.meters.dedup_ids.set_size(sum.0);
        Some(&one.ids)
    }

    fn evict_ids(&mut self, now: Now, log: LogId, owner: &str) -> Option<()> {
        let ids = &mut self.duplicates.partitions.get_mut(&log)?.ids;
        debug_assert!(ids.count() > 0, "an eviction frees memory");
        let (lost, wanted_ms) = (ids.evict(now.instant)?, ids.window_ms);
        self.meters.dedup_forgotten.add(lost.ids);
        if self.duplicates.quiet_until <= now.instant {
            self.duplicates.quiet_until = now.instant.after(ALARM_INTERVAL);
            let text = format!(
                "duplicates are dropped for only {} of {wanted_ms} ms, because the {owner} has no room for more ids; fix: lower rapidmq.dedup.window.ms, or spread the records over more partitions and cores",
                lost.window_ms
            );
            self.warn_of_ids(log, &text);
        }
        Some(())
    }

    fn warn_of_ids(&mut self, log: LogId, text: &str) {
        if let Some(tp) = self.directory.get(log).map(|led| led.tp)
            && let Some(topic) = self.image.topic(tp.topic)
        {
            let line = format!("partition {}/{}: {text}", topic.name, tp.partition);
            let notice = PeerOutput::Notice(Severity::Warning, line);
            self.outputs.push_back(Output::Peer(notice));
        }
    }
}
