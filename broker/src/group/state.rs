//! State of one group: phase, members, protocols.
//!
//! Owns: [`Group`], its phases and the bookkeeping that keeps its indexes consistent.
//! Never: decides when to rebalance; `join`, `rebalance`, `sync` and `leave` do.
//! Invariants: `statics` and `supported` mirror `members`; the leader is a member; an `Empty` group has none.
//! Source: docs/design/kafka.md#classic-groups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::GroupReply;
use api::Origin;
use api::error::GroupError;
use api::group::{GroupState, Join, JoinRefused, Joined};
use bytes::Bytes;
use model::ids::{Generation, TopicPartition};
use model::time::{Instant, Timestamp};

use super::effects::{Effects, TimerKey};
use super::offsets::OffsetTable;
use super::readers::Readers;
use super::records::{self, GroupValue, MemberValue};
use super::share::Share;
use super::streams::Streams;
use super::subscription::{CONSUMER_PROTOCOL_TYPE, subscribed_topics};
use crate::coordinator::{Deadline, Record};

/// Bytes of a group besides its name, members and commits.
const GROUP_BYTES: usize = 512;

/// Bytes of a member besides its protocols and its assignment: ids, texts, timers.
const MEMBER_BYTES: usize = 1_024;

model::transitions! {
    /// Life of a group.  spec: docs/design/kafka.md#classic-groups
    pub enum Phase {
        /// No members.
        Empty => [PreparingRebalance, Consumer, Streams, Share, Dead],
        /// Members are joining.
        PreparingRebalance => [CompletingRebalance, Empty, Consumer],
        /// Members wait for the leader's assignment.
        CompletingRebalance => [Stable, PreparingRebalance, Consumer],
        /// Every member may have its assignment.
        Stable => [PreparingRebalance, Consumer],
        /// The broker assigns to its members, if it has any; `readers` knows them.  spec: KIP-848
        Consumer => [Empty, Stable, Dead],
        /// The broker assigns tasks to its members, if it has any; `streams` knows them.  spec: KIP-1071
        Streams => [Empty],
        /// Its members, if it has any, share partitions; `share` knows them.  spec: KIP-932
        Share => [Empty],
        /// Its tombstones are being written; back to `Empty` if that fails.
        Dead => [Empty],
    }
}

/// One member.
#[derive(Debug)]
pub(super) struct Member {
    /// Static instance id.
    pub instance: Option<String>,
    /// Client id.
    pub client_id: String,
    /// Client address.
    pub client_host: String,
    /// Session timeout, ms.
    pub session_timeout_ms: u32,
    /// Rebalance timeout, ms.
    pub rebalance_timeout_ms: u32,
    /// (name, metadata), most wanted first.
    pub protocols: Vec<(String, Bytes)>,
    /// Assignment of the last synced generation.
    pub assignment: Bytes,
    /// Parked join.
    pub join: Option<Origin>,
    /// Parked sync.
    pub sync: Option<Origin>,
    /// Its first join was not answered yet.
    pub is_new: bool,
    /// Not due while a join or sync is parked, except for a new member.
    pub session: Deadline,
    /// Its bytes in the group's total.
    pub weight: usize,
}

impl Member {
    /// A member that joins for the first time.
    pub(super) fn new(join: Join) -> Self {
        Self {
            instance: join.instance,
            client_id: join.client_id,
            client_host: join.client_host,
            session_timeout_ms: join.session_timeout_ms,
            rebalance_timeout_ms: join.rebalance_timeout_ms,
            protocols: join.protocols,
            assignment: Bytes::new(),
            join: None,
            sync: None,
            is_new: true,
            session: Deadline::default(),
            weight: 0,
        }
    }

    fn weigh(&self) -> usize {
        MEMBER_BYTES + protocol_bytes(&self.protocols) + self.assignment.len()
    }

    /// Metadata for a protocol; empty if it does not offer it.
    pub(super) fn metadata(&self, protocol: &str) -> Bytes {
        let found = self.protocols.iter().find(|(name, _)| name == protocol);
        found.map_or_else(Bytes::new, |(_, metadata)| metadata.clone())
    }

    /// Whether the member has no parked request.
    pub(super) const fn is_idle(&self) -> bool {
        self.join.is_none() && self.sync.is_none()
    }
}

/// First rebalance of an empty group: more members may be starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InitialDelay {
    /// How much longer it may be extended.
    pub remaining: Duration,
    /// A member joined since the last extension.
    pub has_grown: bool,
}

/// One group.
#[derive(Debug)]
pub(super) struct Group {
    /// Group id.
    pub name: String,
    /// Its partition of the offsets topic.
    pub partition: TopicPartition,
    /// Phase.
    pub phase: Phase,
    /// When it entered this phase.
    pub since: Timestamp,
    /// Generation; zero before the first.
    pub generation: Generation,
    /// Protocol type of the last members; empty for simple consumers.
    pub protocol_type: String,
    /// Chosen protocol; empty before the first generation.
    pub protocol: String,
    /// Leader's member id.
    pub leader: Option<String>,
    /// By member id.
    pub members: BTreeMap<String, Member>,
    /// Instance id to member id.
    pub statics: BTreeMap<String, String>,
    /// How many members offer each protocol.
    pub supported: BTreeMap<String, usize>,
    /// Ids that were given out and did not join yet.
    pub pending: BTreeMap<String, Deadline>,
    /// Members that got their join answer and did not sync yet.
    pub pending_sync: BTreeSet<String>,
    /// Set in the first rebalance of an empty group.
    pub initial: Option<InitialDelay>,
    /// The leader's assignment is being written.
    pub is_assigning: bool,
    /// A record of this group is, or may be, in the log.
    pub has_records: bool,
    /// End of the join phase.
    pub rebalance: Deadline,
    /// End of the sync phase.
    pub sync_phase: Deadline,
    /// Next look at the offsets.
    pub expiry: Deadline,
    /// Members of the consumer protocol.
    pub readers: Readers,
    /// Topology and members of a streams group. Its batches and waiting answers are kept by `readers`.
    pub streams: Option<Box<Streams>>,
    /// Members of a share group. Its batches and waiting answers are kept by `readers`.
    pub share: Option<Box<Share>>,
    /// Committed offsets.
    pub offsets: OffsetTable,
    /// Sum of the members' weights.
    members_bytes: usize,
    /// Its bytes in the shard's total.
    counted: usize,
}

impl Group {
    /// An empty group.
    pub(super) fn new(name: String, partition: TopicPartition, since: Timestamp) -> Self {
        Self {
            name,
            partition,
            phase: Phase::Empty,
            since,
            generation: Generation::new(0),
            protocol_type: String::new(),
            protocol: String::new(),
            leader: None,
            members: BTreeMap::new(),
            statics: BTreeMap::new(),
            supported: BTreeMap::new(),
            pending: BTreeMap::new(),
            pending_sync: BTreeSet::new(),
            initial: None,
            is_assigning: false,
            has_records: false,
            rebalance: Deadline::default(),
            sync_phase: Deadline::default(),
            expiry: Deadline::default(),
            readers: Readers::default(),
            streams: None,
            share: None,
            offsets: OffsetTable::default(),
            members_bytes: 0,
            counted: 0,
        }
    }

    /// Updates the shard's memory total with this group's current size.
    pub(super) fn recount_memory(&mut self, effects: &mut Effects) {
        debug_assert_eq!(
            self.streams.is_some(),
            self.phase == Phase::Streams,
            "only a streams group has a topology"
        );
        debug_assert_eq!(
            self.share.is_some(),
            self.phase == Phase::Share,
            "only a share group has workers"
        );
        debug_assert!(
            self.readers.is_empty() || self.phase == Phase::Consumer,
            "members match the protocol"
        );
        debug_assert!(
            self.members.is_empty()
                || matches!(
                    self.phase,
                    Phase::PreparingRebalance | Phase::CompletingRebalance | Phase::Stable
                ),
            "classic members need an active classic group"
        );
        debug_assert!(
            self.initial.is_none() || self.phase == Phase::PreparingRebalance,
            "the initial delay is part of the join phase"
        );
        debug_assert!(
            !self.is_assigning || self.phase == Phase::CompletingRebalance,
            "an assignment is written in the sync phase"
        );
        debug_assert!(
            self.pending_sync.len() <= self.members.len(),
            "only members sync"
        );
        debug_assert_eq!(
            self.rebalance.is_set(),
            self.phase == Phase::PreparingRebalance,
            "the join phase has a deadline"
        );
        debug_assert_eq!(
            self.leader.is_none(),
            self.members.is_empty(),
            "a group with members has a leader"
        );
        debug_assert!(self.expiry.is_set(), "every group can expire");
        let held = self.holds();
        effects.held = effects.held - self.counted + held;
        self.counted = held;
    }

    /// Bytes this group holds.
    pub(super) fn holds(&self) -> usize {
        debug_assert!(
            self.members_bytes >= MEMBER_BYTES * self.members.len(),
            "every member is counted"
        );
        let given_out = MEMBER_BYTES * self.pending.len();
        let streams = self.streams.as_deref().map_or(0, Streams::bytes);
        let share = self.share.as_deref().map_or(0, Share::bytes);
        let members = self.members_bytes + given_out + self.readers.bytes() + streams + share;
        GROUP_BYTES + self.name.len() + members + self.offsets.bytes()
    }

    /// Subtracts the group from the shard's total before it is dropped.
    pub(super) fn let_go(&mut self, effects: &mut Effects) {
        debug_assert!(
            self.counted >= GROUP_BYTES,
            "a group is counted until it is let go, once"
        );
        effects.held -= std::mem::take(&mut self.counted);
    }

    /// A member holds more or less than before.
    pub(super) fn reweigh(&mut self, id: &str) {
        debug_assert!(self.members.contains_key(id), "only members are weighed");
        if let Some(member) = self.members.get_mut(id) {
            let weight = member.weigh();
            self.members_bytes = self.members_bytes - member.weight + weight;
            member.weight = weight;
        }
    }

    /// The state that tools show.
    pub(super) fn state(&self) -> GroupState {
        match self.phase {
            Phase::Empty => GroupState::Empty,
            Phase::PreparingRebalance => GroupState::PreparingRebalance,
            Phase::CompletingRebalance => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
            Phase::Consumer => self.readers.state(),
            Phase::Streams => self
                .streams
                .as_deref()
                .map_or(GroupState::Empty, Streams::state),
            Phase::Share => self
                .share
                .as_deref()
                .map_or(GroupState::Empty, Share::state),
            Phase::Dead => GroupState::Dead,
        }
    }

    /// How many members it has, of any protocol.
    pub(super) fn member_count(&self) -> usize {
        let threads = self.streams.as_deref().map_or(0, Streams::len);
        let workers = self.share.as_deref().map_or(0, Share::len);
        self.members.len() + self.readers.len() + threads + workers
    }

    /// Whether the broker may have told a member to read this topic.
    pub(super) fn assigns(&self, topic: &str) -> bool {
        let streams = self.streams.as_ref();
        self.readers.reads(topic) || streams.is_some_and(|streams| streams.reads(topic))
    }

    /// Moves to another phase.
    pub(super) fn enter(&mut self, phase: Phase, now: Timestamp) {
        debug_assert!(
            self.initial.is_none(),
            "the initial delay ends with its phase"
        );
        debug_assert!(!self.is_assigning, "an assignment ends with its phase");
        debug_assert!(
            self.readers.is_empty(),
            "members of the consumer protocol end with their phase"
        );
        self.phase.become_next(phase);
        self.since = now;
    }

    /// Adds a member; the first one sets the protocol type and leads.
    pub(super) fn insert(&mut self, id: String, member: Member) {
        debug_assert!(member.is_idle(), "requests are parked only in members");
        debug_assert!(!member.protocols.is_empty(), "a member offers a protocol");
        assert!(!self.members.contains_key(&id), "a member is inserted once");
        debug_assert_eq!(member.weight, 0, "a new member is not counted yet");
        for (name, _) in &member.protocols {
            *self.supported.entry(name.clone()).or_default() += 1;
        }
        if let Some(instance) = &member.instance {
            self.statics.insert(instance.clone(), id.clone());
        }
        if self.leader.is_none() {
            self.leader = Some(id.clone());
        }
        self.members.insert(id.clone(), member);
        self.reweigh(&id);
        debug_assert!(
            self.leader
                .as_ref()
                .is_some_and(|id| self.members.contains_key(id)),
            "the leader is a member"
        );
    }

    /// Removes a member. The caller answers its parked requests.
    pub(super) fn remove(&mut self, effects: &mut Effects, id: &str) -> Option<Member> {
        let mut member = self.members.remove(id)?;
        effects
            .desk
            .timers
            .disarm(&mut member.session, self.session_key(id));
        debug_assert_eq!(
            member.weight,
            member.weigh(),
            "every change of a member was weighed"
        );
        self.members_bytes -= std::mem::take(&mut member.weight);
        self.withdraw_support(&member.protocols);
        if let Some(instance) = &member.instance {
            self.statics.remove(instance);
        }
        self.pending_sync.remove(id);
        if self.leader.as_deref() == Some(id) {
            self.leader = self.members.keys().next().cloned();
        }
        debug_assert!(
            !self.members.is_empty() || self.members_bytes == 0,
            "only members take bytes"
        );
        debug_assert!(
            self.statics.len() <= self.members.len(),
            "an instance id names a member"
        );
        debug_assert_eq!(
            self.supported.is_empty(),
            self.members.is_empty(),
            "protocols mirror the members"
        );
        Some(member)
    }

    /// Applies the fields of a rejoin.
    pub(super) fn update(&mut self, id: &str, join: Join) {
        debug_assert!(
            self.members.len() == 1 || self.protocol_type == join.protocol_type,
            "members share a protocol type"
        );
        debug_assert!(self.members.contains_key(id), "the member was validated");
        if self.members.len() == 1 {
            self.protocol_type = join.protocol_type;
        }
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        let old = std::mem::replace(&mut member.protocols, join.protocols);
        member.session_timeout_ms = join.session_timeout_ms;
        member.rebalance_timeout_ms = join.rebalance_timeout_ms;
        member.client_id = join.client_id;
        member.client_host = join.client_host;
        for (name, _) in &member.protocols {
            *self.supported.entry(name.clone()).or_default() += 1;
        }
        self.withdraw_support(&old);
        self.reweigh(id);
    }

    fn withdraw_support(&mut self, protocols: &[(String, Bytes)]) {
        for (name, _) in protocols {
            debug_assert!(
                self.supported.contains_key(name),
                "every offered protocol is counted"
            );
            let Some(count) = self.supported.get_mut(name) else {
                continue;
            };
            *count = count.saturating_sub(1);
            if *count == 0 {
                self.supported.remove(name);
            }
        }
    }

    /// Key of a member's session timer.
    pub(super) fn session_key(&self, member: &str) -> TimerKey {
        TimerKey::Session {
            group: self.name.clone(),
            member: member.to_owned(),
        }
    }

    /// Restarts a member's session, unless it has a parked request.
    pub(super) fn refresh(&mut self, effects: &mut Effects, now: Instant, id: &str) {
        debug_assert!(self.members.contains_key(id), "only a member has a session");
        let Some(member) = self.members.get_mut(id) else {
            return;
        };
        if !member.is_idle() {
            return;
        }
        let due = now.after(Duration::from_millis(u64::from(member.session_timeout_ms)));
        let group = &self.name;
        effects
            .desk
            .timers
            .set(&mut member.session, due, || TimerKey::Session {
                group: group.clone(),
                member: id.to_owned(),
            });
    }

    /// The member exists and owns the instance id it claims.
    ///
    /// # Errors
    /// [`GroupError::UnknownMember`], [`GroupError::FencedInstance`].
    pub(super) fn validate_member(
        &self,
        id: &str,
        instance: Option<&str>,
    ) -> Result<(), GroupError> {
        if let Some(instance) = instance {
            match self.statics.get(instance) {
                None => return Err(GroupError::UnknownMember),
                Some(owner) if owner != id => return Err(GroupError::FencedInstance),
                Some(_) => {}
            }
        }
        if self.members.contains_key(id) {
            Ok(())
        } else {
            Err(GroupError::UnknownMember)
        }
    }

    /// Largest rebalance timeout of all members.
    pub(super) fn rebalance_timeout(&self) -> Duration {
        let millis = self
            .members
            .values()
            .map(|member| member.rebalance_timeout_ms)
            .max();
        Duration::from_millis(u64::from(millis.unwrap_or(0)))
    }

    /// The protocol most members want among those that all offer; ties go to the leader's order.
    pub(super) fn select_protocol(&self) -> Option<String> {
        debug_assert!(!self.members.is_empty(), "a vote needs members");
        let is_candidate = |name: &str| self.supported.get(name) == Some(&self.members.len());
        let mut votes = BTreeMap::<&str, usize>::new();
        for member in self.members.values() {
            if let Some((name, _)) = member.protocols.iter().find(|(name, _)| is_candidate(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let leader = self.leader.as_ref().and_then(|id| self.members.get(id))?;
        let mut chosen: Option<(&str, usize)> = None;
        for (name, _) in &leader.protocols {
            let count = votes.get(name.as_str()).copied().unwrap_or(0);
            if is_candidate(name) && chosen.is_none_or(|(_, most)| count > most) {
                chosen = Some((name, count));
            }
        }
        chosen.map(|(name, _)| name.to_owned())
    }

    /// Topics the members subscribe to; `None` if that cannot be known.
    pub(super) fn subscribed(&self) -> Option<BTreeSet<String>> {
        if self.protocol_type != CONSUMER_PROTOCOL_TYPE {
            return None;
        }
        let mut topics = BTreeSet::new();
        for (_, metadata) in self.members.values().flat_map(|member| &member.protocols) {
            topics.extend(subscribed_topics(metadata)?.into_iter().map(str::to_owned));
        }
        Some(topics)
    }

    /// Bytes of the protocol metadata of all members but one.
    pub(super) fn metadata_bytes_without(&self, id: Option<&str>) -> usize {
        let others = self
            .members
            .iter()
            .filter(|(other, _)| Some(other.as_str()) != id);
        others
            .map(|(_, member)| protocol_bytes(&member.protocols))
            .sum()
    }

    /// Answer to a join in the present generation. Only the leader gets the members.
    pub(super) fn joined(&self, id: &str) -> Joined {
        debug_assert!(
            matches!(self.phase, Phase::CompletingRebalance | Phase::Stable),
            "the generation has begun"
        );
        debug_assert!(
            self.members.contains_key(id),
            "only a member learns the generation"
        );
        let is_leader = self.leader.as_deref() == Some(id);
        Joined {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            member: id.to_owned(),
            skip_assignment: false,
            members: if is_leader { self.roster() } else { Vec::new() },
        }
    }

    /// Every member with its metadata for the chosen protocol.
    pub(super) fn roster(&self) -> Vec<(String, Option<String>, Bytes)> {
        let view = |(id, member): (&String, &Member)| {
            (
                id.clone(),
                member.instance.clone(),
                member.metadata(&self.protocol),
            )
        };
        self.members.iter().map(view).collect()
    }

    /// The record that stores this group; `assignments` replace the members' present ones.
    ///
    /// Members without a leader indicate a rebalance, which resumes after a restart.
    pub(super) fn record(&self, assignments: Option<&BTreeMap<String, Bytes>>) -> Record {
        debug_assert!(self.has_records, "a stored group will need a tombstone");
        debug_assert_eq!(
            assignments.is_some(),
            self.is_assigning,
            "no record overtakes a pending assignment"
        );
        debug_assert!(
            !matches!(
                self.phase,
                Phase::Consumer | Phase::Streams | Phase::Share | Phase::Dead
            ),
            "only a live classic group has this record"
        );
        let member = |(id, member): (&String, &Member)| MemberValue {
            id: id.clone(),
            instance: member.instance.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            subscription: member.metadata(&self.protocol),
            assignment: match assignments {
                Some(assignments) => assignments.get(id).cloned().unwrap_or_default(),
                None => member.assignment.clone(),
            },
        };
        let is_settled = assignments.is_some() || self.phase == Phase::Stable;
        let leader = self.leader.as_ref().filter(|_| is_settled);
        let value = GroupValue {
            protocol_type: self.protocol_type.clone(),
            generation: self.generation,
            protocol: (!self.members.is_empty()).then(|| self.protocol.clone()),
            leader: leader.cloned(),
            since: Some(self.since),
            members: self.members.iter().map(member).collect(),
        };
        records::group_record(&self.name, &value)
    }
}

/// Bytes one member's protocols take.
pub(super) fn protocol_bytes(protocols: &[(String, Bytes)]) -> usize {
    protocols
        .iter()
        .map(|(name, metadata)| name.len() + metadata.len())
        .sum()
}

/// Refuses a join.
pub(super) fn refuse_join(effects: &mut Effects, origin: Origin, error: GroupError, member: &str) {
    let refused = JoinRefused {
        error,
        member: member.to_owned(),
    };
    effects.reply(origin, GroupReply::Joined(Err(refused)));
}
