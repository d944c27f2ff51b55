//! What is committed in one partition, and what each replica really holds.
//!
//! Owns: the highest watermark that any leader ever had, and the offsets that reached each disk.
//! Never: believes a store about durability, except right after recovery or a cut.
//! Invariants: every member of the ISR and the ELR holds every committed record, unless it has an [`Excuse`].
//! Source: docs/design/testing.md#checked-properties (S1, S2, S4 to S6, S10, S12, S13, S25).

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use broker::Shard;
use broker::metadata::{BrokerEpoch, Image, PartitionState};
use broker::peer::{ReplicaView, Role};
use model::ids::{BrokerId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;
use storage::LogId;

use super::history::History;
use super::jobs::Jobs;
use super::{Delays, JOBS, LATER, PRICES, TRIMMED, VOLATILE, describe, has_moved, require};
use crate::swarm::net::{Address, NODES_MAX, broker_of, node_of};
use crate::swarm::notes::{Notes, Rare};

/// No run writes this many records. A log that ends beyond it has jumped.
const OFFSET_MAX: u64 = 1 << 20;

/// The ten seconds that an election waits for an absent member, on the fastest clock.
const ABSENCE: Duration = Duration::from_millis(9_900);

/// Why a replica may lack committed records: its disk was damaged, or its memory is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::swarm) enum Excuse {
    /// The cluster has not heard of the new process.
    Unregistered,
    /// The process with this epoch has not been in sync yet.
    UntilInSync(BrokerEpoch),
}

/// The state of a replica at the end of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::swarm) struct Seen {
    life: u64,
    log: LogId,
    role: Role,
    epoch: LeaderEpoch,
    pub(in crate::swarm) start: u64,
    pub(in crate::swarm) watermark: u64,
    pub(in crate::swarm) end: u64,
}

#[derive(Debug, Default)]
pub(in crate::swarm) struct Replica {
    pub(in crate::swarm) excuse: Option<Excuse>,
    pub(in crate::swarm) seen: Option<Seen>,
    pub(in crate::swarm) is_cutting: bool,
    /// The epoch of each offset; `None` below the log start.
    epochs: Vec<Option<LeaderEpoch>>,
    /// The length of the prefix that equals the committed log.
    agreed: usize,
    /// The disk has completed the writes of all offsets below this one.
    on_disk: u64,
    /// Completed writes beyond a gap: the end of each batch by its base.
    ahead: BTreeMap<u64, u64>,
}

#[derive(Debug)]
pub(in crate::swarm) struct Partition {
    tp: TopicPartition,
    pub(in crate::swarm) topic: String,
    pub(in crate::swarm) name: String,
    pub(in crate::swarm) record: PartitionState,
    /// The members that the leader has proposed for this version of the record.
    pub(super) proposed: Vec<(BrokerId, BrokerEpoch)>,
    pub(in crate::swarm) replicas: [Replica; NODES_MAX],
    pub(in crate::swarm) history: History,
    pub(in crate::swarm) jobs: Jobs,
    /// Whether an operator has asked for an unclean election.
    pub(in crate::swarm) is_loss_accepted: bool,
    /// Whether an operator has chosen its replicas.
    pub(in crate::swarm) was_moved: bool,
    /// The epoch of each committed offset.
    committed: Vec<Option<LeaderEpoch>>,
    /// The newest epoch whose leader has committed anything.
    committed_in: LeaderEpoch,
    /// The highest log start of any leader.
    pub(in crate::swarm) start: u64,
    /// The highest log start that any leader has decided. Its write may complete after the leadership has ended.
    pub(in crate::swarm) start_decided: u64,
    changed_at: Instant,
    /// The process that leads each epoch, and its log end.
    leaders: BTreeMap<LeaderEpoch, (Address, u64)>,
}

impl Replica {
    /// The disk has completed the write of these offsets.
    pub(in crate::swarm) fn observe_durable(&mut self, offsets: std::ops::Range<u64>) {
        self.ahead.insert(offsets.start, offsets.end);
        while let Some(next) = self
            .ahead
            .first_entry()
            .filter(|next| *next.key() <= self.on_disk)
        {
            self.on_disk = self.on_disk.max(next.remove());
        }
    }
}

impl Partition {
    pub(super) fn new(image: &Image, tp: TopicPartition, record: &PartitionState) -> Self {
        let topic = image
            .topic(tp.topic)
            .map(|topic| topic.name.to_string())
            .unwrap_or_default();
        let mut history = History::default();
        history.delays = (topic == LATER).then(Delays::default);
        Self {
            tp,
            name: format!("{topic}/{}", tp.partition),
            topic,
            record: record.clone(),
            proposed: Vec::new(),
            replicas: Default::default(),
            history,
            jobs: Jobs::default(),
            is_loss_accepted: false,
            was_moved: false,
            committed: Vec::new(),
            committed_in: LeaderEpoch::ZERO,
            start: 0,
            start_decided: 0,
            changed_at: Instant::ZERO,
            leaders: BTreeMap::new(),
        }
    }

    pub(in crate::swarm) fn committed(&self) -> u64 {
        self.committed.len() as u64
    }

    /// The leader and its epoch, once that node knows of them.
    pub(in crate::swarm) fn term(&self) -> Option<(usize, LeaderEpoch)> {
        let node = node_of(self.record.leader?);
        let seen = self.replicas[node].seen?;
        let is_leading = seen.role == Role::Leader && seen.epoch == self.record.leader_epoch;
        is_leading.then_some((node, seen.epoch))
    }

    pub(in crate::swarm) fn is_volatile(&self) -> bool {
        self.topic == VOLATILE
    }

    pub(in crate::swarm) fn is_compacted(&self) -> bool {
        self.topic == PRICES || self.topic.starts_with("__")
    }

    /// Whether an unclean election has ended the promises to earlier clients.
    pub(in crate::swarm) fn has_lost(&self) -> bool {
        self.record.unclean_since.is_some()
    }

    pub(in crate::swarm) fn members(&self) -> impl Iterator<Item = usize> {
        self.record
            .isr
            .iter()
            .chain(&self.record.elr)
            .copied()
            .map(node_of)
    }

    pub(super) fn may_lose(&self) -> bool {
        self.is_loss_accepted
            || (self.is_volatile()
                && self
                    .members()
                    .all(|node| self.replicas[node].excuse.is_some()))
    }

    /// Whether an election has waited in vain for every complete replica, while a damaged member looked complete. The
    /// damaged disk was then no minority among the replicas that had the records.
    pub(super) fn is_loss_undetectable(
        &mut self,
        image: &Image,
        new: &PartitionState,
        now: Instant,
    ) -> bool {
        let has_waited = self.record.leader.is_none()
            && new.leader.is_some()
            && now.since(self.changed_at) >= ABSENCE;
        let mut present = new
            .replicas
            .iter()
            .filter(|one| image.is_fit(**one, self.tp))
            .map(|one| node_of(*one))
            .collect::<Vec<_>>()
            .into_iter();
        has_waited
            && !self.is_volatile()
            && new.unclean_since == self.record.unclean_since
            && self
                .members()
                .any(|node| self.replicas[node].excuse.is_some())
            && 2 * present.len() >= new.replicas.len()
            && present.all(|node| self.agreed(node) < self.committed())
    }

    pub(super) fn adopt(&mut self, image: &Image, record: &PartitionState, notes: &mut Notes) {
        if record.unclean_since != self.record.unclean_since {
            // The new leader's log is the truth from now on.
            (self.committed, self.history) = Default::default();
            self.replicas
                .iter_mut()
                .for_each(|replica| replica.agreed = 0);
        }
        self.was_moved |= has_moved(&self.record, record) || record.moving.is_some();
        self.record = record.clone();
        self.changed_at = notes.now;
        self.proposed.clear();
        for member in &record.isr {
            let epoch = image.broker(*member).map(|state| state.registered_at);
            let excuse = &mut self.replicas[node_of(*member)].excuse;
            excuse.take_if(
                |excuse| matches!(*excuse, Excuse::UntilInSync(since) if epoch >= Some(since)),
            );
        }
        if !self.do_members_hold() {
            notes.fail("S10 a new member lacks committed records", &self);
        }
    }

    /// Looks at a replica after its core has run.
    pub(in crate::swarm) fn observe(
        &mut self,
        at: Address,
        core: &Shard,
        view: &ReplicaView,
        notes: &mut Notes,
    ) {
        // A sole replica applies its retention also while it is fenced.
        if view.role == Role::Leader || self.record.replicas == [broker_of(at.node)] {
            let start = core.store().requested_start(view.log);
            self.start_decided = self.start_decided.max(start.map_or(0, Offset::get));
        }
        let replica = &mut self.replicas[at.node];
        let was_cutting =
            std::mem::replace(&mut replica.is_cutting, core.store().is_cutting(view.log));
        if replica.is_cutting {
            if !was_cutting {
                notes.trace(format_args!("{at} {} cuts", self.name));
                notes.reach(Rare::Cut, at.node);
            }
            return;
        }
        let seen = Seen {
            life: at.life,
            log: view.log,
            role: view.role,
            epoch: view.leader_epoch,
            start: view.bounds.log_start.get(),
            watermark: view.high_watermark.get(),
            end: view.bounds.log_end.get(),
        };
        let before = replica.seen.replace(seen);
        if before == Some(seen) {
            return;
        }
        notes.trace(format_args!("{at} {} {seen}", self.name));
        if seen.end > OFFSET_MAX {
            return notes.fail("S8 the offsets of a log jumped", &self);
        }
        // A replica that has moved away and back has a new log, and is judged like one of a new process.
        let is_new_process =
            before.is_some_and(|before| (before.life, before.log) != (at.life, view.log));
        if was_cutting || is_new_process || seen.end < replica.epochs.len() as u64 {
            *replica = Replica {
                excuse: replica.excuse,
                seen: Some(seen),
                on_disk: seen.end,
                ..Replica::default()
            };
        }
        let epoch_at = |offset| {
            core.store()
                .epoch_at(view.log, Offset::new(offset))
                .filter(|_| offset >= seen.start)
        };
        replica
            .epochs
            .extend((replica.epochs.len() as u64..seen.end).map(epoch_at));
        if let Some(before) = before {
            self.count(at.node, [before, seen], notes);
        }
        let before = before.filter(|_| !is_new_process);
        let led = match seen.role {
            Role::Leader => self.judge_leader(at, core.image(), (before, seen)),
            Role::Follower | Role::Offline => Ok(()),
            Role::Diverged => Err("S12 a leader contradicts a follower's committed records"),
        };
        if let Err(property) = led.and_then(|()| self.judge_replica(at.node, before, seen)) {
            notes.fail(property, format_args!("{at} of {self}"));
        }
    }

    /// Judges the delayed records, after [`Self::observe`] has taken what a round has committed.
    pub(in crate::swarm) fn judge_delays(
        &self,
        now_ms: i64,
        skew_ms: &RangeInclusive<i64>,
    ) -> Result<(), &'static str> {
        self.history.delays.as_ref().map_or(Ok(()), |delays| {
            delays.judge_start(self.start_decided)?;
            delays.judge_times(now_ms, skew_ms)
        })
    }

    fn count(&self, node: usize, [before, seen]: [Seen; 2], notes: &mut Notes) {
        let leads = seen.role == Role::Leader;
        let is_elected = leads && before.role != Role::Leader;
        let is_same = (before.life, before.log) == (seen.life, seen.log);
        let states = [
            (Rare::Elected, is_elected),
            (
                Rare::ElectedBehind,
                is_elected && seen.watermark < self.committed(),
            ),
            (
                Rare::LateCommit,
                leads && seen.epoch < self.record.leader_epoch && seen.watermark > self.committed(),
            ),
            (Rare::Truncated, is_same && seen.end < before.end),
            (Rare::StartedOver, is_same && seen.start > before.end),
            (
                Rare::Amnesia,
                !self.is_volatile() && (1..before.watermark).contains(&seen.end),
            ),
        ];
        for (rare, _) in states.into_iter().filter(|(_, is_reached)| *is_reached) {
            notes.reach(rare, node);
        }
    }

    fn judge_leader(
        &mut self,
        at: Address,
        image: &Image,
        (before, seen): (Option<Seen>, Seen),
    ) -> Result<(), &'static str> {
        let own = image
            .partition(self.tp)
            .ok_or("S23 a deleted partition is served")?;
        require("S2 a replica leads without an election", || {
            own.leader == Some(broker_of(at.node))
        })?;
        if let Some((last, end)) = self.leaders.insert(seen.epoch, (at, seen.end)) {
            // A broker outside a cluster keeps its epochs after a clean stop. It must not have lost a single record.
            let resumes = !image.is_clustered()
                && last.node == at.node
                && last.life < at.life
                && before.unwrap_or(seen).end == end;
            require("S2 two processes lead one epoch", || last == at || resumes)?;
        }
        require("S5 a watermark fell within its epoch", || {
            before.is_none_or(|before| {
                before.epoch != seen.epoch || before.watermark <= seen.watermark
            })
        })?;
        self.start = self.start.max(seen.start);
        if Some(seen.epoch) < self.record.unclean_since {
            return Ok(());
        }
        let is_complete = self.agreed(at.node) == self.committed();
        require("S4 a leader lacks committed records", || {
            is_complete || seen.epoch < self.committed_in
        })?;
        if seen.watermark <= self.committed() {
            return Ok(());
        }
        require("S4 a deposed leader committed other records", || {
            is_complete
        })?;
        require("S5 the watermark rose below the minimum ISR", || {
            // A replica keeps the watermark that it had before an unclean election.
            let is_kept = before.is_some_and(|before| before.watermark >= seen.watermark);
            own.isr.len() >= usize::from(own.min_isr)
                || (self.has_lost() && (is_kept || self.committed.is_empty()))
        })?;
        let has_history = !self.is_volatile() && !self.has_lost();
        let mut next = self.committed();
        for offset in self.committed()..seen.watermark {
            let epoch = self.replicas[at.node].epochs.get(self.committed.len());
            let epoch = *epoch.ok_or("S5 the watermark is beyond the log")?;
            self.committed.push(epoch);
            if has_history && offset == next {
                next = self.history.commit(offset, epoch)?;
            }
        }
        self.committed_in = self.committed_in.max(seen.epoch);
        require(
            "S13 a record is committed before every member holds it",
            || self.do_members_hold(),
        )
    }

    fn judge_replica(
        &mut self,
        node: usize,
        before: Option<Seen>,
        seen: Seen,
    ) -> Result<(), &'static str> {
        require("S1 a member lost committed records", || {
            self.do_members_hold()
        })?;
        require("S23 records were deleted without retention", || {
            seen.start == 0 || [TRIMMED, JOBS, LATER].contains(&self.topic.as_str())
        })?;
        if self.has_lost() {
            return Ok(());
        }
        require(
            "S25 a log starts beyond its leader's start or the watermark",
            || seen.start <= self.start_decided.min(self.committed()),
        )?;
        require(
            "S6 a replica takes uncommitted records for committed",
            || seen.watermark.min(seen.end) <= self.agreed(node),
        )?;
        // A holed follower drops its log to copy it again.
        let is_holed = self.record.holed.contains(&broker_of(node));
        // So does one with an old copy of a compacted log: its disk went back, or it moved away and returned.
        let is_outdated = self.replicas[node].excuse.is_some()
            || (self.was_moved && self.members().all(|member| member != node));
        let is_discarded = is_outdated && self.is_compacted() && seen.end == seen.start;
        require("S12 a replica cut below its watermark", || {
            is_holed
                || is_discarded
                || before.is_none_or(|before| seen.end >= before.watermark.min(before.end))
        })
    }

    fn agreed(&mut self, node: usize) -> u64 {
        let Replica { epochs, agreed, .. } = &mut self.replicas[node];
        let pairs = epochs[*agreed..].iter().zip(&self.committed[*agreed..]);
        *agreed += pairs
            .take_while(|(own, truth)| own == truth || own.is_none() || truth.is_none())
            .count();
        *agreed as u64
    }

    fn do_members_hold(&mut self) -> bool {
        (0..NODES_MAX).all(|node| {
            let Replica {
                excuse, on_disk, ..
            } = self.replicas[node];
            let is_bound = excuse.is_none() && self.members().any(|member| member == node);
            !is_bound
                || (self.agreed(node) == self.committed()
                    && (self.is_volatile() || on_disk >= self.committed()))
        })
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:?} e{} {}..{} hw {}",
            self.role,
            self.epoch.get(),
            self.start,
            self.end,
            self.watermark
        )
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{} {}, committed {}",
            self.name,
            describe(&self.record),
            self.committed()
        )?;
        for (
            node,
            Replica {
                seen,
                agreed,
                on_disk,
                excuse,
                ..
            },
        ) in (1..).zip(&self.replicas)
        {
            let Some(seen) = seen else { continue };
            let excused = excuse.map_or("", |_| " excused");
            write!(
                out,
                "; n{node} {seen} agrees {agreed} disk {on_disk}{excused}"
            )?;
        }
        Ok(())
    }
}
