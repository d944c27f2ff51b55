//! The decisions of a partition's leader that safety depends on.
//!
//! Owns: the comparison of logs, the high watermark, and the request to change the partition's record.
//! Never: knows the time; `pace` decides when to ask for a change.
//! Invariants: the controller's ISR of this epoch is a subset of the replicas that the watermark waits for.
//! Source: docs/design/replication.md#the-leader, KIP-497, KIP-903, KIP-966.

use model::ids::BrokerId;
use model::offset::{LeaderEpoch, Offset};

use super::lineage::Lineage;
use super::message::{Marks, StreamId, Subscribe};
use crate::metadata::{BrokerEpoch, PartitionChange, PartitionState};

/// The answer to a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The follower's log is a prefix of the leader's.
    Accepted,
    Diverging(LeaderEpoch, Offset),
    StartOver,
}

/// A change of the partition's record that the leader asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Request {
    Expand(BrokerId, BrokerEpoch),
    Shrink(BrokerId),
    Lossy(BrokerId),
    Resign,
    /// The leader reports its own log as lossy.
    Yield,
}

/// What the leader knows about one follower.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Progress {
    pub(crate) broker: BrokerId,
    pub(crate) is_in_sync: bool,
    is_eligible: bool,
    /// The watermark waits for it, so that it can reach the watermark under load.
    pub(crate) is_awaited: bool,
    /// Its newest subscription.
    newest: (BrokerEpoch, StreamId),
    pub(crate) is_streaming: bool,
    /// The last acknowledgement on that subscription.
    pub(crate) acked: Option<Marks>,
    /// The end of its log as it last reported it, whether or not the log matches.
    reported_end: Option<Offset>,
}

impl Progress {
    pub(crate) const fn broker_epoch(&self) -> BrokerEpoch {
        self.newest.0
    }

    pub(crate) fn marks(&self) -> Marks {
        self.acked.unwrap_or_default()
    }
}

/// One leadership of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Leader {
    own: BrokerId,
    epoch: LeaderEpoch,
    epoch_start: Offset,
    high: Offset,
    partition_epoch: u32,
    min_isr: usize,
    was_unclean: bool,
    followers: Vec<Progress>,
    /// It stays until the record has a higher partition epoch, because the controller may commit it at any time.
    request: Option<Request>,
}

impl Leader {
    /// Begins to lead at the end of the log.
    pub(crate) fn new(own: BrokerId, record: &PartitionState, log: &impl Lineage) -> Self {
        let mut leader = Self {
            own,
            epoch: record.leader_epoch,
            epoch_start: log.end(),
            high: log.floor(),
            partition_epoch: record.partition_epoch,
            min_isr: 0,
            was_unclean: record.unclean_since.is_some(),
            followers: Vec::new(),
            request: None,
        };
        leader.apply(record);
        leader
    }

    pub(crate) const fn high(&self) -> Offset {
        self.high
    }

    pub(crate) fn followers(&self) -> &[Progress] {
        &self.followers
    }

    pub(crate) fn follower(&self, broker: BrokerId) -> Option<&Progress> {
        self.followers.iter().find(|one| one.broker == broker)
    }

    pub(crate) const fn request(&self) -> Option<Request> {
        self.request
    }

    /// Takes a version of the partition's record.
    pub(crate) fn apply(&mut self, record: &PartitionState) {
        debug_assert!(
            record.elr.is_empty() || !record.has_min_isr(),
            "the watermark cannot leave an eligible replica behind"
        );
        assert_eq!(record.leader, Some(self.own), "an epoch has one leader");
        assert_eq!(
            record.leader_epoch, self.epoch,
            "a new epoch is a new leadership"
        );
        assert!(
            record.partition_epoch >= self.partition_epoch,
            "records arrive in order"
        );
        if record.partition_epoch > self.partition_epoch {
            self.request = None;
        }
        self.partition_epoch = record.partition_epoch;
        self.min_isr = usize::from(record.min_isr);
        let others = record.replicas.iter().filter(|broker| **broker != self.own);
        let followers = others.map(|broker| Progress {
            broker: *broker,
            is_in_sync: record.isr.contains(broker),
            is_eligible: record.elr.contains(broker),
            is_awaited: false,
            ..self.follower(*broker).cloned().unwrap_or_default()
        });
        self.followers = followers.collect();
    }

    /// Judges a subscription. `None` means that it belongs to another epoch or assignment, or that a later one overtook it.
    pub(crate) fn subscribe(
        &mut self,
        broker: BrokerId,
        asked: &Subscribe,
        log: &impl Lineage,
    ) -> Option<Verdict> {
        let known = self.follower(broker)?;
        let attempt = (asked.broker_epoch, asked.stream);
        if asked.leader_epoch != self.epoch || attempt <= known.newest {
            return None;
        }
        let verdict = self.compare(known, asked, log)?;
        let follower = self.follower_mut(broker)?;
        follower.newest = attempt;
        follower.is_streaming = verdict == Verdict::Accepted;
        follower.is_awaited = false;
        // Only an acknowledgement counts as progress: the reported end may be unwritten, or diverge.
        follower.acked = None;
        follower.reported_end = Some(asked.end);
        Some(verdict)
    }

    fn compare(
        &self,
        follower: &Progress,
        asked: &Subscribe,
        log: &impl Lineage,
    ) -> Option<Verdict> {
        debug_assert!(log.start() <= self.high, "a member never has to start over");
        debug_assert!(log.end() >= self.epoch_start, "a leader never truncates");
        // A replica that may be elected holds the committed records. Any other must prove it by its epochs.
        let is_trusted = follower.is_eligible || self.is_in_maximal_isr(follower);
        if asked.end < log.start() {
            return Some(Verdict::StartOver);
        }
        let Some(last) = asked.last_epoch else {
            // After an unclean election, the offsets that it deleted may hold new records.
            let is_doubtful = self.was_unclean && !is_trusted && asked.end > log.start();
            return Some(match is_doubtful || asked.end > log.end() {
                true => Verdict::Diverging(self.epoch, log.start()),
                false => Verdict::Accepted,
            });
        };
        if asked.end == log.start() {
            // The leader has deleted every record that could be compared.
            return Some(if is_trusted {
                Verdict::Accepted
            } else {
                Verdict::StartOver
            });
        }
        let (epoch, end) = log.epoch_end(last)?;
        Some(match epoch == last && asked.end <= end {
            true => Verdict::Accepted,
            false => Verdict::Diverging(epoch, end),
        })
    }

    /// Takes an acknowledgement, unless its stream has ended.
    pub(crate) fn acknowledge(&mut self, broker: BrokerId, stream: StreamId, marks: Marks) {
        if let Some(follower) = self.follower_mut(broker)
            && follower.is_streaming
            && follower.newest.1 == stream
        {
            follower.acked = Some(marks);
            follower.reported_end = follower.reported_end.max(Some(marks.stored));
        }
    }

    /// Notes the end of a follower's stream. What it acknowledged stays true.
    pub(crate) fn disconnect(&mut self, broker: BrokerId) {
        if let Some(follower) = self.follower_mut(broker) {
            follower.is_streaming = false;
            follower.is_awaited = false;
        }
    }

    /// Chooses the followers outside the ISR for which the watermark waits. Waiting is always safe.
    pub(crate) fn await_followers(&mut self, mut is_awaited: impl FnMut(&Progress) -> bool) {
        for follower in &mut self.followers {
            follower.is_awaited = is_awaited(follower);
        }
    }

    /// Raises the high watermark, given the end of what the leader has stored.
    pub(crate) fn advance(&mut self, stored: Offset) -> Offset {
        assert!(
            self.high <= stored,
            "the leader holds the committed records"
        );
        self.high = self.high.max(self.agreed(stored, |marks| marks.stored));
        self.high
    }

    /// The value of a mark that every possible successor has reached.
    pub(crate) fn agreed(&self, own: Offset, mark: impl Fn(Marks) -> Offset) -> Offset {
        // Below the minimum, replicas outside the ISR may be elected.
        if !self.has_min_isr() {
            return Offset::ZERO;
        }
        let counted = self.followers.iter().filter(|one| self.is_counted(one));
        counted.map(|one| mark(one.marks())).fold(own, Offset::min)
    }

    /// How far every replica has compacted, in sync or not.
    pub(crate) fn cleaned(&self, own: Offset) -> Offset {
        self.followers
            .iter()
            .map(|one| one.marks().cleaned)
            .fold(own, Offset::min)
    }

    /// The committed records that a follower lacks. One that was not heard in this epoch lacks at least the epoch's own.
    pub(crate) fn lag_of(&self, follower: &Progress) -> u64 {
        let end = follower.reported_end.unwrap_or(self.epoch_start);
        self.high.get().saturating_sub(end.get())
    }

    /// Whether the watermark waits for this follower.
    pub(crate) fn is_counted(&self, follower: &Progress) -> bool {
        debug_assert!(
            follower.is_streaming || !follower.is_awaited,
            "the watermark waits for no absent outsider"
        );
        follower.is_awaited || self.is_in_maximal_isr(follower)
    }

    fn is_in_maximal_isr(&self, follower: &Progress) -> bool {
        follower.is_in_sync
            || matches!(self.request, Some(Request::Expand(broker, _)) if broker == follower.broker)
    }

    pub(crate) fn has_min_isr(&self) -> bool {
        self.has_min_isr_of(|_| true)
    }

    /// Whether the leader and the chosen members of the ISR reach the minimum.
    pub(crate) fn has_min_isr_of(&self, is_chosen: impl Fn(BrokerId) -> bool) -> bool {
        let members = self.followers.iter().filter(|one| one.is_in_sync);
        1 + members.filter(|one| is_chosen(one.broker)).count() >= self.min_isr
    }

    /// Whether every possible successor has recently confirmed this leadership.
    pub(crate) fn is_confirmed(&self, has_confirmed: impl Fn(BrokerId) -> bool) -> bool {
        let mut members = self
            .followers
            .iter()
            .filter(|one| self.is_in_maximal_isr(one));
        self.has_min_isr() && members.all(|one| has_confirmed(one.broker))
    }

    /// Asks to add a follower to the ISR, if it holds everything that may have been committed or deleted.
    pub(crate) fn try_expand(&mut self, broker: BrokerId, log_start: Offset) -> bool {
        let joiner = self
            .follower(broker)
            .filter(|one| !one.is_in_sync && one.is_streaming);
        let joiner = joiner.filter(|one| {
            one.acked
                .is_some_and(|marks| self.may_join(marks, log_start))
        });
        let request = joiner.map(|one| Request::Expand(broker, one.broker_epoch()));
        request.is_some_and(|request| self.try_request(request))
    }

    fn may_join(&self, marks: Marks, log_start: Offset) -> bool {
        debug_assert!(
            log_start <= self.high,
            "a follower at the watermark can reach the log start"
        );
        // The previous leader may have committed anything below the start of this epoch.
        marks.stored >= self.high && marks.stored >= self.epoch_start && marks.start >= log_start
    }

    /// Asks to remove a follower from the ISR. Below the minimum that would gain nothing, so it stays.
    pub(crate) fn try_shrink(&mut self, broker: BrokerId) -> bool {
        self.follower(broker).is_some_and(|one| one.is_in_sync)
            && self.has_min_isr_of(|member| member != broker)
            && self.try_request(Request::Shrink(broker))
    }

    /// Reports a follower that may be elected although it lacks committed records. If this leader's record is stale, the
    /// partition epoch voids the report.
    pub(crate) fn try_report_lossy(&mut self) -> bool {
        let lossy = self.followers.iter().find(|one| {
            (one.is_in_sync || one.is_eligible)
                && one.reported_end.is_some_and(|end| end < self.high)
        });
        let request = lossy.map(|one| Request::Lossy(one.broker));
        request.is_some_and(|request| self.try_request(request))
    }

    /// Gives the partition to an eligible replica that has copied the log up to a hole. That replica holds all committed
    /// records, so the hole has none. It could join the ISR only by copying the hole, which would then be committed.
    pub(crate) fn try_yield(&mut self, broker: BrokerId, hole: Offset) -> bool {
        let heir = self.follower(broker).filter(|one| one.is_eligible);
        debug_assert!(
            heir.is_none_or(|one| !one.is_in_sync),
            "the ISR and the ELR are disjoint"
        );
        heir.is_some_and(|one| one.marks().stored == hole)
            && hole >= self.high
            && self.try_request(Request::Yield)
    }

    pub(crate) fn try_resign(&mut self) -> bool {
        self.try_request(Request::Resign)
    }

    fn try_request(&mut self, request: Request) -> bool {
        let is_free = self.request.is_none();
        self.request.get_or_insert(request);
        is_free
    }

    /// The open request for the controller, and the partition epoch that it applies to.
    pub(crate) fn change(&self, own_epoch: BrokerEpoch) -> Option<(u32, PartitionChange)> {
        debug_assert!(
            self.followers.iter().all(|one| one.broker != self.own),
            "the ISR names the leader once"
        );
        let members = self.followers.iter().filter(|one| one.is_in_sync);
        let members = members.map(|one| (one.broker, one.broker_epoch()));
        let isr = [(self.own, own_epoch)].into_iter().chain(members);
        let change = match self.request? {
            Request::Expand(broker, epoch) => {
                PartitionChange::Isr(isr.chain([(broker, epoch)]).collect())
            }
            Request::Shrink(broker) => {
                debug_assert_ne!(broker, self.own, "a leader stays in the ISR");
                PartitionChange::Isr(isr.filter(|(member, _)| *member != broker).collect())
            }
            Request::Lossy(broker) => PartitionChange::Lossy(broker),
            Request::Yield => PartitionChange::Lossy(self.own),
            Request::Resign => PartitionChange::Resign,
        };
        Some((self.partition_epoch, change))
    }

    fn follower_mut(&mut self, broker: BrokerId) -> Option<&mut Progress> {
        self.followers.iter_mut().find(|one| one.broker == broker)
    }
}
