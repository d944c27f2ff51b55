//! The metadata with which the survivors of a lost quorum go on.
//!
//! Owns: generations, and the differences between the last known image and the recovered one.
//! Never: takes a replica from a survivor that has its log, or lets an empty log lead without an operator.
//! Invariants: the same survivors give the same image on every machine; every counter lies beyond the values that the
//! lost part of the log may have used.
//! Source: docs/recovery.md#the-plan, ADR-0046.

use std::collections::{BTreeMap, BTreeSet};

use model::ids::{BrokerId, MetaIndex, TopicPartition};
use model::offset::LeaderEpoch;

use super::membership::{Member, Membership, fresh_raft_id};
use super::{Image, PartitionState, Standing, TopicState};

/// The number of an admission consists of the generation, a mark of its plan, and a count.
const GENERATION_SHIFT: u32 = 26;
const MARK_SHIFT: u32 = 14;
const MARKS: u32 = 1 << (GENERATION_SHIFT - MARK_SHIFT);
/// Recoveries in the life of a cluster.
pub const GENERATION_MAX: u32 = u32::MAX >> GENERATION_SHIFT;

/// Entries that are skipped. Broker epochs are indexes of entries.
const ENTRIES_SKIPPED: u64 = 1 << 32;
/// The step in which producer ids are skipped: four million blocks.
const PRODUCER_IDS_SKIPPED: u64 = 1 << 32;
/// The step in which leader epochs and partition epochs are skipped.
const EPOCHS_SKIPPED: u32 = 1 << 16;
/// The leader epochs among which the hash of a plan chooses.
const EPOCH_CHOICES: u32 = 256;

const _: () = assert!(
    GENERATION_MAX * (2 * EPOCH_CHOICES + 1) < i32::MAX.cast_unsigned() / EPOCHS_SKIPPED,
    "the leader epochs last for all generations"
);

/// The recoveries that a Raft id descends from. A broker that joins later gets the generation with its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// Their number.
    pub number: u32,
    /// Tells two recoveries of one generation apart.
    mark: u32,
}

/// The last recovery of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovery {
    /// The index of the recovered image.
    pub index: MetaIndex,
    /// One line for the log and the audit log.
    pub summary: String,
}

/// The choices of one recovery.
#[derive(Clone, Debug)]
pub struct Recovering {
    /// The brokers that remain, each with the partitions of which it has a log. All are registered members.
    pub survivors: BTreeMap<BrokerId, BTreeSet<TopicPartition>>,
    /// The hash of the plan.
    pub hash: u32,
    /// See [`Recovery::summary`].
    pub summary: String,
}

/// What remains of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fate {
    /// No survivor has a log.
    Lost,
    /// No survivor was in sync, so acknowledged records may be missing.
    Behind,
    /// It has had no leader since an earlier recovery, which replaced its in-sync set.
    Unsettled,
    /// A survivor was in sync, as far as the metadata knows.
    InSync,
}

impl Generation {
    /// The generation of a Raft id.
    #[must_use]
    pub fn of(raft_id: u64) -> Self {
        Self::of_admission(u32::try_from(raft_id >> 32).unwrap_or(u32::MAX))
    }

    pub(super) const fn of_admission(admission: u32) -> Self {
        let number = admission >> GENERATION_SHIFT;
        // A cluster that was never recovered counts its admissions in these bits.
        let mark = match number {
            0 => 0,
            _ => (admission >> MARK_SHIFT) % MARKS,
        };
        Self { number, mark }
    }
}

impl Recovering {
    /// The steps that a counter skips. The hash separates two plans of one generation. The fixed part exceeds the chosen one,
    /// so the next generation lies beyond both.
    const fn steps(&self, choices: u32) -> u32 {
        choices + 2 + self.hash % choices
    }

    /// The survivors that have a log of a partition: its replicas in their order, and then the others.
    fn holders(&self, tp: TopicPartition, state: &PartitionState) -> Vec<BrokerId> {
        let holders = self.survivors.iter().filter(|(_, logs)| logs.contains(&tp));
        let mut holders: Vec<BrokerId> = holders.map(|(broker, _)| *broker).collect();
        holders.sort_by_key(|broker| {
            let rank = state.replicas.iter().position(|one| one == broker);
            rank.unwrap_or(usize::MAX)
        });
        holders.truncate(super::codec::REPLICAS_MAX);
        debug_assert!(holders.len() <= self.survivors.len(), "only survivors hold");
        holders
    }

    fn fate(&self, tp: TopicPartition, state: &PartitionState) -> Fate {
        debug_assert!(state.is_consistent(), "the record comes from an image");
        let holders = self.holders(tp, state);
        let mut complete = state.isr.iter().chain(&state.elr);
        match complete.any(|one| holders.contains(one)) {
            true => Fate::InSync,
            false if holders.is_empty() => Fate::Lost,
            false => Fate::Behind,
        }
    }

    /// The replicas and the candidates of a partition after the recovery.
    fn assign(
        &self,
        topic: &TopicState,
        tp: TopicPartition,
        state: &PartitionState,
    ) -> [Vec<BrokerId>; 2] {
        // The audit log of a lost broker stays behind, like that of a decommissioned one.
        if topic.is_audit_log() {
            return [state.replicas.clone(), state.replicas.clone()];
        }
        let holders = self.holders(tp, state);
        if !holders.is_empty() {
            return [holders.clone(), holders];
        }
        assert!(!self.survivors.is_empty(), "a recovery has a survivor");
        let turn = tp.partition.get() as usize % self.survivors.len();
        [
            Vec::from_iter(self.survivors.keys().nth(turn).copied()),
            Vec::new(),
        ]
    }
}

impl Image {
    /// The last recovery, if there was one.
    #[must_use]
    pub const fn recovery(&self) -> Option<&Recovery> {
        self.recovery.as_ref()
    }

    /// The generation of the members.
    #[must_use]
    pub const fn generation(&self) -> Generation {
        Generation::of_admission(self.membership.admissions)
    }

    /// Whether a broker took part in the last recovery, and has not started since.
    #[must_use]
    pub fn awaits_survivor(&self, broker: BrokerId) -> bool {
        let both = self.recovery().zip(self.broker(broker));
        both.is_some_and(|(recovery, state)| state.registered_at < recovery.index)
    }

    /// The last recovery, if no survivor has started since.
    #[must_use]
    pub fn unstarted_recovery(&self) -> Option<&Recovery> {
        let mut brokers = self.brokers.keys();
        let is_unstarted = brokers.all(|broker| self.awaits_survivor(*broker));
        self.recovery().filter(|_| is_unstarted)
    }

    /// Whether a partition has had no leader since the last recovery.
    ///
    /// A recovery sets the leader epoch to a multiple of its step, and the first election raises it. A partition that reaches
    /// such an epoch by itself is mistaken for a recovered one, which only makes one election wait for all candidates.
    #[must_use]
    pub fn awaits_first_election(&self, state: &PartitionState) -> bool {
        let epoch = state.leader_epoch.get();
        self.recovery.is_some()
            && state.leader.is_none()
            && epoch > 0
            && epoch.is_multiple_of(EPOCHS_SKIPPED)
    }

    /// Forgets the tombstones of the entries after `committed`. The logs of those topics then stay on disk as unknown ones.
    pub fn forget_deletions_after(&mut self, committed: MetaIndex) {
        while let Some(last) = self.tombstone_order.last().copied()
            && last.0 > committed
        {
            self.tombstone_order.remove_mut(&last);
            self.tombstones.remove_mut(&last.1);
        }
        debug_assert!(self.last_deletion() <= committed, "no later one is left");
    }

    /// The name and the fate of every partition but the audit logs.
    #[must_use]
    pub fn fates(&self, recovering: &Recovering) -> Vec<(String, Fate)> {
        let topics = self
            .topics_and_sides()
            .filter(|topic| !topic.is_audit_log());
        let partitions = topics.flat_map(|topic| topic.records());
        let fate = |tp: TopicPartition, state: &PartitionState| {
            let fate = recovering.fate(tp, state);
            match fate == Fate::InSync && self.awaits_first_election(state) {
                true => Fate::Unsettled,
                false => fate,
            }
        };
        let fates: Vec<_> = partitions
            .map(|(tp, state)| (self.name_of(tp), fate(tp, state)))
            .collect();
        debug_assert!(fates.len() as u64 <= self.partitions, "each has one fate");
        fates
    }

    /// The image with which every survivor starts.
    ///
    /// # Panics
    /// If a survivor is not a registered member, or the generations are used up.
    #[must_use]
    pub fn recovered(&self, recovering: &Recovering) -> Self {
        let index = MetaIndex::new(self.index.get() + ENTRIES_SKIPPED);
        let mut image = self.at(index);
        image.recovery = Some(Recovery {
            index,
            summary: recovering.summary.clone(),
        });
        image.membership = self.recovered_membership(recovering);
        image.moving = rpds::RedBlackTreeSetSync::default();
        image.duties = rpds::RedBlackTreeMapSync::default();
        for id in self.broker_ids() {
            if !recovering.survivors.contains_key(&id) {
                image.brokers.remove_mut(&id);
                image.broker_configs.remove_mut(&Some(id));
                image.audit_heads.remove_mut(&id);
            } else if let Some(broker) = image.brokers.get_mut(&id) {
                (broker.standing, broker.standing_since) = (Standing::Stopped, index);
                broker.unfit.clear();
            }
        }
        assert_eq!(
            image.brokers.size(),
            recovering.survivors.len(),
            "every survivor is registered"
        );
        for topic in self.topics_and_sides() {
            let partitions = topic.records().map(|(tp, state)| {
                let assigned = recovering.assign(topic, tp, state);
                let mut state = recovered_record(state, assigned, recovering.steps(EPOCH_CHOICES));
                state.set_min_isr(self.min_isr_of(topic));
                debug_assert!(state.is_consistent(), "the snapshot can be read back");
                state
            });
            image.put_topic(TopicState {
                partitions: partitions.collect(),
                ..TopicState::clone(topic)
            });
        }
        let skipped = PRODUCER_IDS_SKIPPED * u64::from(recovering.steps(MARKS));
        image.producer_id_next = (self.producer_id_next + skipped).min(i64::MAX.cast_unsigned());
        debug_assert_eq!(image.level(), self.level(), "a recovery is no upgrade");
        image
    }

    /// The invitations are dropped, because the lost entries may have used them.
    fn recovered_membership(&self, recovering: &Recovering) -> Membership {
        let number = self.generation().number + 1;
        assert!(number <= GENERATION_MAX, "the caller checked the bound");
        let mut membership = Membership {
            admissions: number << GENERATION_SHIFT | (recovering.hash % MARKS) << MARK_SHIFT,
            ..Membership::default()
        };
        let members = self.membership.members();
        for (broker, member) in members.filter(|(one, _)| recovering.survivors.contains_key(one)) {
            let raft_id = fresh_raft_id(broker, membership.admissions);
            debug_assert!(raft_id > member.raft_id, "no Raft id is used again");
            membership
                .members
                .insert_mut(broker, Member { raft_id, ..*member });
        }
        assert_eq!(
            membership.members.size(),
            recovering.survivors.len(),
            "every survivor is a member"
        );
        membership
    }
}

/// A record without a leader. The old in-sync set may be out of date, so the controller compares the candidates' logs.
fn recovered_record(
    old: &PartitionState,
    [replicas, candidates]: [Vec<BrokerId>; 2],
    steps: u32,
) -> PartitionState {
    debug_assert!(!replicas.is_empty(), "a partition keeps a replica");
    let epoch = (old.leader_epoch.get() / EPOCHS_SKIPPED + steps).saturating_mul(EPOCHS_SKIPPED);
    debug_assert!(epoch > old.leader_epoch.get(), "no epoch is used again");
    let holed = old.holed.iter().filter(|one| candidates.contains(one));
    PartitionState {
        holed: holed.copied().collect(),
        restarted: Vec::from_iter(candidates.iter().copied().filter(|_| replicas.len() > 1)),
        elr: candidates,
        replicas,
        adding: Vec::new(),
        removing: Vec::new(),
        moving: None,
        isr: Vec::new(),
        leader: None,
        leader_epoch: LeaderEpoch::new(epoch.min(i32::MAX.cast_unsigned())),
        partition_epoch: old.partition_epoch.wrapping_add(EPOCHS_SKIPPED),
        ..old.clone()
    }
}
