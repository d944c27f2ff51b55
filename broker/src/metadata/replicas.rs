//! The record of one partition, and the commands that change such records.
//!
//! Owns: the rules for the in-sync set, the eligible leader replicas (ELR) and the choice of a leader.
//! Never: elects a replica outside both sets, or a restarted one; only an [`Election`] does.
//! Invariants: every member of `isr` and `elr` holds every committed record; `elr` is empty whenever the high
//! watermark may advance; every change of leader raises the leader epoch.
//! Source: docs/design/controller.md#partition-records, KIP-966, ADR-0036.

use api::metadata::BrokerEndpoint;
use api::moves::Duty;
use model::ids::{BrokerId, ShardId, TopicPartition};
use model::offset::LeaderEpoch;

use super::brokers::{BrokerEpoch, Profile, Standing};

/// Partitions that a proposer puts into one command. The entry then stays below 1 MiB.
pub const REQUESTS_MAX: usize = 1_000;

/// Damaged logs that one registration names. The entry then stays near 2 MiB.
pub const DAMAGE_MAX: usize = 100_000;

/// One partition in the image.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PartitionState {
    /// Replicas, preferred first.
    pub replicas: Vec<BrokerId>,
    /// Replicas that were added and have not been in sync yet.
    pub adding: Vec<BrokerId>,
    /// Replicas that leave when the move ends. The others are its target.
    pub removing: Vec<BrokerId>,
    /// The running move.
    pub moving: Option<Box<RunningMove>>,
    /// The in-sync replicas. Their brokers are active.
    pub isr: Vec<BrokerId>,
    /// Replicas that left `isr` while the high watermark could not advance.
    pub elr: Vec<BrokerId>,
    /// Members of `elr` that have restarted, so that only their disk vouches for their log.
    pub restarted: Vec<BrokerId>,
    /// Replicas with an unreadable range below an intact end.
    pub holed: Vec<BrokerId>,
    /// The leader; `None` exactly if `isr` is empty.
    pub leader: Option<BrokerId>,
    /// Generation of leadership.
    pub leader_epoch: LeaderEpoch,
    /// Version of this record, for compare-and-set.
    pub partition_epoch: u32,
    /// The high watermark advances only while `isr` has this many members.
    pub min_isr: u16,
    /// The first epoch after the newest election that may have lost records.
    pub unclean_since: Option<LeaderEpoch>,
    /// The key hashes of the partition, for topics that split and merge. Reserved.
    pub keys: Option<KeyRange>,
}

/// What a record remembers while its partition moves.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RunningMove {
    /// The replicas to which a cancellation returns.
    pub original: Vec<BrokerId>,
    /// Bytes per second that a broker sends for its moves, and as many that it receives.
    pub throttle: Option<u64>,
}

/// A range of key hashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct KeyRange {
    /// The first hash.
    pub first: u32,
    /// The last hash.
    pub last: u32,
}

/// How well a broker can serve one partition, best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fitness {
    /// The broker is active, and the partition's core works.
    Fit,
    /// The broker is active, but the partition's core or its disk stalls.
    Unfit,
    /// The broker is not active.
    Fenced,
}

/// What is wrong with a replica's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Damage {
    /// The log may end before a record that the replica acknowledged.
    Lossy,
    /// A range below the intact end is unreadable.
    Holed,
}

/// A change of brokers or partition records. Each names the state that it expects, so it may be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaCommand {
    /// A process of a cluster's broker has started.
    Register(Box<Registration>),
    /// The controller fences or unfences a broker, or marks its cores.
    SetStanding {
        /// The broker.
        broker: BrokerId,
        /// Its process.
        epoch: BrokerEpoch,
        /// The new standing.
        standing: Standing,
        /// The cores that are unfit from now on.
        unfit: Vec<ShardId>,
    },
    /// A replica asks for changes.
    Alter {
        /// The sender.
        broker: BrokerId,
        /// Its process.
        epoch: BrokerEpoch,
        /// The changes.
        requests: Vec<PartitionRequest>,
    },
    /// The controller or an operator chooses leaders.
    Elect(Vec<Election>),
    /// The controller adds a replica to each of these partitions.
    Grow(Vec<(TopicPartition, BrokerId)>),
    /// An operator starts and cancels moves.
    Reassign(Targets),
    /// An operator gives a broker a duty, with the moves for it. All of it happens, or nothing.
    SetDuty(BrokerId, Duty, Targets),
    /// The controller removes a leaving broker that has no replica and no vote.
    Remove(BrokerId),
}

/// The wanted replicas of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Targets {
    /// Each partition with its replicas; `None` cancels its move.
    pub each: Vec<(TopicPartition, Option<Vec<BrokerId>>)>,
    /// The throttle of the moves, bytes per second.
    pub throttle: Option<u64>,
    /// Refuses a target with another number of replicas.
    pub keeps_factor: bool,
}

/// A process and the state of its disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registration {
    /// How clients reach it.
    pub endpoint: BrokerEndpoint,
    /// The process.
    pub incarnation: [u8; 16],
    /// The registration that it replaces. A delayed request of a dead process names an older one.
    pub replaces: Option<BrokerEpoch>,
    /// What other brokers need to know.
    pub profile: Profile,
    /// Whether the last stop left the clean marker.
    pub is_clean: bool,
    /// More logs are lossy than `damage` can name.
    pub is_all_lossy: bool,
    /// The damaged logs; at most [`DAMAGE_MAX`].
    pub damage: Vec<(TopicPartition, Damage)>,
}

/// A replica's request about one partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct PartitionRequest {
    /// The partition.
    pub tp: TopicPartition,
    /// The version of the record that the replica has seen.
    pub partition_epoch: u32,
    /// The change.
    pub change: PartitionChange,
}

/// What a replica asks for.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PartitionChange {
    /// The leader proposes this in-sync set. The epochs of new members are checked.
    Isr(Vec<(BrokerId, BrokerEpoch)>),
    /// This replica has lost acknowledged records. The sender is that replica or the leader.
    Lossy(BrokerId),
    /// The sender's log has a hole.
    Holed,
    /// The sender's log has no hole any more.
    Repaired,
    /// The leader suspects its own disk or network.
    Resign,
}

/// The choice of a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Election {
    /// The partition.
    pub tp: TopicPartition,
    /// The version of the record on which the choice rests.
    pub partition_epoch: u32,
    /// The new leader.
    pub leader: BrokerId,
    /// Its process.
    pub epoch: BrokerEpoch,
    /// Why it may lead.
    pub kind: ElectionKind,
}

/// Why a replica may lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ElectionKind {
    /// It is in sync.
    Preferred,
    /// It has the longest log among the eligible replicas.
    Compared,
    /// A loss of records is accepted.
    Unclean,
    /// Its log contains the whole log of an eligible replica, and more.
    Longer,
}

impl PartitionState {
    /// A record with every replica in sync, led by the first one.
    #[must_use]
    pub fn new(replicas: Vec<BrokerId>) -> Self {
        Self {
            isr: replicas.clone(),
            leader: replicas.first().copied(),
            replicas,
            adding: Vec::new(),
            removing: Vec::new(),
            moving: None,
            elr: Vec::new(),
            restarted: Vec::new(),
            holed: Vec::new(),
            leader_epoch: LeaderEpoch::ZERO,
            partition_epoch: 0,
            min_isr: 1,
            unclean_since: None,
            keys: None,
        }
    }

    /// Whether the in-sync set is large enough for the high watermark to advance.
    #[must_use]
    pub fn has_min_isr(&self) -> bool {
        self.isr.len() >= usize::from(self.min_isr)
    }

    /// Whether the partition has no other copy.
    #[must_use]
    pub fn is_unreplicated(&self) -> bool {
        self.replicas.len() == 1
    }

    /// Whether the sets and the leader agree with each other.
    #[must_use]
    pub fn is_consistent(&self) -> bool {
        let is_subset = |part: &[BrokerId], all: &[BrokerId]| {
            all.iter().filter(|one| part.contains(one)).count() == part.len()
        };
        let sets = [
            &self.adding,
            &self.removing,
            &self.isr,
            &self.elr,
            &self.holed,
        ];
        let mut members = self.isr.iter().chain(&self.elr);
        sets.iter().all(|set| is_subset(set, &self.replicas))
            && is_subset(&self.restarted, &self.elr)
            && !self.elr.iter().any(|one| self.isr.contains(one))
            && !members.any(|one| self.adding.contains(one))
            && self
                .leader
                .map_or(self.isr.is_empty(), |leader| self.isr.contains(&leader))
            && (1..=self.replicas.len() - self.adding.len()).contains(&usize::from(self.min_isr))
            && (self.elr.is_empty() || !self.has_min_isr())
            && self
                .moving
                .as_ref()
                .map_or(self.removing.is_empty(), |moving| {
                    is_subset(&moving.original, &self.replicas)
                        && moving.original.iter().any(|one| !self.adding.contains(one))
                        && self.removing.len() < self.replicas.len()
                })
    }

    /// Sets `min_isr` from `min.insync.replicas`. Call [`Self::settle`] afterwards.
    pub fn set_min_isr(&mut self, configured: u16) {
        let counted = self.replicas.len() - self.adding.len();
        debug_assert!(counted > 0, "a partition is created with a replica");
        self.min_isr = configured
            .min(u16::try_from(counted).unwrap_or(u16::MAX))
            .max(1);
    }

    /// Takes an intact replica out of the in-sync set. Call [`Self::settle`] afterwards.
    pub fn leave_isr(&mut self, broker: BrokerId) {
        // Below `min_isr` nothing more is committed, so the replica keeps holding every committed record.
        if remove(&mut self.isr, broker) && !self.has_min_isr() {
            debug_assert!(!self.elr.contains(&broker), "the two sets are disjoint");
            self.elr.push(broker);
        }
    }

    /// Notes that a replica's process was replaced. Call [`Self::settle`] afterwards.
    pub fn restart(&mut self, broker: BrokerId) {
        self.leave_isr(broker);
        if self.elr.contains(&broker) && !self.is_unreplicated() {
            insert(&mut self.restarted, broker);
        }
    }

    /// Takes a lossy replica out of both sets. Call [`Self::settle`] afterwards.
    pub fn forget(&mut self, broker: BrokerId) {
        remove(&mut self.isr, broker);
        remove(&mut self.elr, broker);
        remove(&mut self.restarted, broker);
    }

    /// Puts a replica into the in-sync set. Call [`Self::settle`] afterwards.
    pub fn join_isr(&mut self, broker: BrokerId) {
        debug_assert!(self.replicas.contains(&broker), "only a replica is in sync");
        remove(&mut self.adding, broker);
        remove(&mut self.elr, broker);
        remove(&mut self.restarted, broker);
        insert(&mut self.isr, broker);
    }

    /// Restores the invariants after a change: replaces a leader that is gone or impaired, and clears the ELR.
    pub fn settle(&mut self, fitness: impl Fn(BrokerId) -> Fitness) {
        let successor = self.successor(&fitness);
        if successor != self.leader {
            debug_assert!(
                successor.is_none_or(|one| self.isr.contains(&one) || self.elr.contains(&one)),
                "a successor holds every committed record"
            );
            self.lead(successor);
        }
        if self.has_min_isr() {
            self.elr.clear();
            self.restarted.clear();
        }
        debug_assert!(
            self.is_consistent(),
            "a settled record is consistent: {self:?}"
        );
    }

    /// The replica that should lead. The present leader stays unless another is in better condition.
    fn successor(&self, fitness: impl Fn(BrokerId) -> Fitness) -> Option<BrokerId> {
        let is_candidate = |broker: &BrokerId| match self.isr.is_empty() {
            false => self.isr.contains(broker),
            true => self.is_eligible_at_once(*broker) && fitness(*broker) != Fitness::Fenced,
        };
        let rank = |broker: &BrokerId| {
            (
                fitness(*broker),
                self.holed.contains(broker),
                Some(*broker) != self.leader,
            )
        };
        self.replicas
            .iter()
            .copied()
            .filter(is_candidate)
            .min_by_key(rank)
    }

    fn is_eligible_at_once(&self, broker: BrokerId) -> bool {
        self.elr.contains(&broker) && !self.restarted.contains(&broker)
    }

    /// Starts a new leader epoch. Call [`Self::settle`] afterwards.
    pub fn lead(&mut self, leader: Option<BrokerId>) {
        debug_assert!(
            leader.is_some() || self.isr.is_empty(),
            "an in-sync replica can always lead"
        );
        if let Some(leader) = leader {
            self.join_isr(leader);
        }
        self.leader = leader;
        self.leader_epoch = next_epoch(self.leader_epoch);
    }

    /// Raises the leader epoch without an election.
    pub(super) fn raise_epoch(&mut self, epoch: LeaderEpoch) {
        debug_assert!(
            i32::try_from(epoch.get()).is_ok(),
            "the epoch fits the wire"
        );
        // A sole replica proposes nothing, and its record keeps the format that older builds read.
        if epoch > self.leader_epoch && !self.is_unreplicated() {
            self.partition_epoch = self.partition_epoch.wrapping_add(1);
        }
        self.leader_epoch = self.leader_epoch.max(epoch);
    }
}

/// The next epoch; stays at the last one rather than stopping every broker that replays the entry.
pub(super) fn next_epoch(epoch: LeaderEpoch) -> LeaderEpoch {
    if epoch.get() < i32::MAX.cast_unsigned() {
        epoch.next()
    } else {
        epoch
    }
}

pub(super) fn insert(set: &mut Vec<BrokerId>, broker: BrokerId) {
    if !set.contains(&broker) {
        set.push(broker);
    }
}

/// Returns whether the broker was in the set.
pub(super) fn remove(set: &mut Vec<BrokerId>, broker: BrokerId) -> bool {
    let before = set.len();
    set.retain(|member| *member != broker);
    debug_assert!(before - set.len() <= 1, "a set names a broker once");
    set.len() < before
}
