//! Conversations with the coordinator.
//!
//! Owns: [`Bench`], a coordinator with a clock, a log and the replies it gave.
//! Never: looks into the coordinator, except to check bounds.
//! Invariants: every ticket is answered at most once.
//! Source: docs/design/kafka.md#classic-groups.

mod admin;
mod expiry;
mod join;
mod leave;
mod load;
mod offsets;
mod random;
mod readers;
mod readers_faults;
mod readers_mixed;
mod readers_moves;
mod readers_random;
mod room;
mod share;
mod statics;
pub(super) mod streams;
mod streams_random;
mod sync;
mod timers;

use std::collections::BTreeMap;
use std::time::Duration;

use api::group::{
    Commit, Committed, CommittedQuery, GroupState, GroupView, Join, JoinRefused, Joined, Leave,
    MemberKey, OffsetToCommit, Position, Sync, Synced,
};
use api::{Caller, Reply, Ticket};
use bytes::Bytes;
use model::ids::{ConnectionId, Generation, PartitionId, ShardId, TopicId};
use model::offset::Offset;
use model::time::Timestamp;

use super::*;
use crate::config::BrokerConfig;
use crate::coordinator::{Host, Output, Record, TopicsVersion};

pub(super) const PARTITION: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([0xcc; 16]),
    partition: PartitionId::new(7),
};
pub(super) const GROUP: &str = "billing";
pub(super) const SESSION_MS: u64 = 10_000;
pub(super) const REBALANCE_MS: u64 = 60_000;

/// The simulated outcome of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    /// Durable at once.
    Works,
    /// Refused at once.
    Fails,
    /// Kept until `release`.
    Stalls,
}

/// Topics `orders` (id 1, four partitions) and `bills` (id 2, one partition), and the configs of every group.
#[derive(Clone, Debug)]
pub(super) struct Catalog(
    pub(super) BTreeMap<String, (TopicId, u32)>,
    pub(super) BTreeMap<&'static str, &'static str>,
);

impl Default for Catalog {
    fn default() -> Self {
        let id = |byte| TopicId::from_bytes([byte; 16]);
        Self(
            BTreeMap::from([("orders".into(), (id(1), 4)), ("bills".into(), (id(2), 1))]),
            BTreeMap::new(),
        )
    }
}

impl Topics for Catalog {
    fn resolve(&self, key: &TopicKey) -> Option<(String, TopicId, u32)> {
        let is_it = |name: &String, id: &TopicId| match key {
            TopicKey::Name(asked) => asked == name,
            TopicKey::Id(asked) => asked == id,
        };
        let found = self.0.iter().find(|(name, (id, _))| is_it(name, id));
        found.map(|(name, (id, partitions))| (name.clone(), *id, *partitions))
    }

    fn keeper_of(&self, _group: &str) -> Option<(String, PartitionId)> {
        None
    }

    fn group_config(&self, _group: &str, key: &str) -> Option<&str> {
        self.1.get(key).copied()
    }

    fn version(&self) -> TopicsVersion {
        let partitions = self
            .0
            .values()
            .map(|(_, partitions)| u64::from(*partitions));
        TopicsVersion {
            topics: self.0.len(),
            partitions: partitions.sum(),
            ..TopicsVersion::default()
        }
    }

    fn names_after(&self, name: &str, count: usize) -> Vec<String> {
        let later = self.0.keys().filter(|other| other.as_str() > name);
        later.take(count).cloned().collect()
    }
}

/// A coordinator with its test environment.
pub(super) struct Bench {
    pub(super) host: Host<Groups>,
    pub(super) config: GroupConfig,
    pub(super) topics: Catalog,
    pub(super) now: Now,
    pub(super) disk: Disk,
    pub(super) log: Vec<Record>,
    /// When the newest record was written; the log does not say more.
    written: Timestamp,
    held: Vec<(WriteId, Vec<Record>)>,
    replies: BTreeMap<u64, GroupReply>,
    answered: u64,
    sent: u64,
}

impl Bench {
    /// Without initial rebalance delay.
    pub(super) fn new() -> Self {
        Self::with(|_| ())
    }

    /// With some other configuration.
    pub(super) fn with(change: impl FnOnce(&mut GroupConfig)) -> Self {
        let mut config = GroupConfig::from(&BrokerConfig::default());
        config.initial_rebalance_delay = Duration::ZERO;
        change(&mut config);
        let now = Now {
            instant: Instant::from_nanos(1_000_000_000),
            wall: Timestamp::from_millis(1_700_000_000_000),
        };
        let mut bench = Self {
            host: Host::new(Groups::new(config.clone(), 1)),
            config,
            topics: Catalog::default(),
            now,
            disk: Disk::Works,
            log: Vec::new(),
            written: now.wall,
            held: Vec::new(),
            replies: BTreeMap::new(),
            answered: 0,
            sent: 0,
        };
        bench.load();
        bench
    }

    fn load(&mut self) {
        self.host.begin_load(PARTITION);
        self.replay();
        self.host.finish_load(self.now, PARTITION, &self.topics);
        self.pump();
    }

    /// Replays the whole log.
    pub(super) fn replay(&mut self) {
        for record in &self.log {
            let record = Replayed {
                key: &record.key,
                value: record.value.as_deref(),
                timestamp: self.written,
                transaction: None,
            };
            self.host.guest_mut().replay(PARTITION, record);
        }
    }

    /// A new process reads the log; whatever was not durable is gone.
    pub(super) fn restart(&mut self) {
        self.held.clear();
        self.host = Host::new(Groups::new(self.config.clone(), 2 + self.sent));
        self.load();
    }

    /// Where the next command comes from.
    pub(super) fn origin(&mut self) -> Origin {
        self.sent += 1;
        Origin {
            caller: Caller {
                shard: ShardId::new(0),
                connection: ConnectionId::new(1),
            },
            ticket: Ticket(self.sent),
        }
    }

    /// Sends a command; its ticket.
    pub(super) fn send(&mut self, command: GroupCommand) -> u64 {
        let origin = self.origin();
        let place = Place {
            now: self.now,
            origin,
            partition: PARTITION,
        };
        self.host.handle_command(place, command, &self.topics);
        self.pump();
        origin.ticket.0
    }

    /// Sends a command that is answered at once.
    pub(super) fn ask(&mut self, command: GroupCommand) -> GroupReply {
        let ticket = self.send(command);
        self.take(ticket).expect("answered at once")
    }

    /// The reply, if there is one.
    pub(super) fn take(&mut self, ticket: u64) -> Option<GroupReply> {
        self.replies.remove(&ticket)
    }

    /// Commands that were sent and not answered.
    pub(super) const fn unanswered(&self) -> u64 {
        self.sent - self.answered
    }

    /// Carries outputs out.
    pub(super) fn pump(&mut self) {
        while let Some(output) = self.host.poll_output() {
            match output {
                Output::Reply { origin, reply } => {
                    let Reply::Group(reply) = reply else {
                        panic!("{reply:?}")
                    };
                    let old = self.replies.insert(origin.ticket.0, reply);
                    assert!(old.is_none(), "answered twice");
                    self.answered += 1;
                }
                Output::Append {
                    write,
                    partition,
                    records,
                    producer: _,
                } => {
                    assert_eq!(partition, PARTITION);
                    self.persist(write, records);
                }
            }
        }
    }

    fn persist(&mut self, write: WriteId, records: Vec<Record>) {
        match self.disk {
            Disk::Works => {
                self.log.extend(records);
                self.written = self.now.wall;
                self.host.handle_written(self.now, write);
            }
            Disk::Fails => self.host.handle_not_written(self.now, write),
            Disk::Stalls => self.held.push((write, records)),
        }
    }

    /// Everything held becomes durable, in order.
    pub(super) fn release(&mut self) {
        for (write, records) in std::mem::take(&mut self.held) {
            self.log.extend(records);
            self.written = self.now.wall;
            self.host.handle_written(self.now, write);
        }
        self.pump();
    }

    /// Everything held fails.
    pub(super) fn reject(&mut self) {
        for (write, _) in std::mem::take(&mut self.held) {
            self.host.handle_not_written(self.now, write);
        }
        self.pump();
    }

    /// The oldest write that is held fails.
    pub(super) fn reject_first(&mut self) {
        let (write, _) = self.held.remove(0);
        self.host.handle_not_written(self.now, write);
        self.pump();
    }

    /// The counted and the actual bytes of the groups.
    pub(super) fn held(&self) -> (usize, usize) {
        let groups = self.host.guest();
        let weighed = groups.groups.values().map(Group::holds).sum();
        (groups.effects.held, weighed)
    }

    /// A topic is deleted; its tombstones are not written before the next `pump`.
    pub(super) fn delete_topic(&mut self, name: &str) {
        let names = BTreeSet::from([name.to_owned()]);
        self.host.guest_mut().topics_deleted(&names);
    }

    /// Lets time pass, stopping at every timeout.
    pub(super) fn advance(&mut self, millis: u64) {
        let end = self.now.instant.after(Duration::from_millis(millis));
        while let Some(at) = self.host.poll_timeout().filter(|at| *at <= end) {
            self.set_clock(at);
            self.host.handle_timeout(self.now, &self.topics);
            self.pump();
            assert!(
                self.host.poll_timeout().is_none_or(|next| next > at),
                "time moves on"
            );
        }
        self.set_clock(end);
    }

    fn set_clock(&mut self, at: Instant) {
        let passed = at.since(self.now.instant);
        self.now.wall = self
            .now
            .wall
            .plus_millis(i64::try_from(passed.as_millis()).unwrap());
        self.now.instant = at;
    }

    // Conversations.

    /// Sends a join; its ticket.
    pub(super) fn join(&mut self, join: Join) -> u64 {
        self.send(GroupCommand::Join(join))
    }

    /// The answer to a join that succeeded.
    pub(super) fn joined(&mut self, ticket: u64) -> Joined {
        match self.take(ticket) {
            Some(GroupReply::Joined(Ok(joined))) => joined,
            other => panic!("not joined: {other:?}"),
        }
    }

    /// The answer to a join that was refused.
    pub(super) fn refused(&mut self, ticket: u64) -> JoinRefused {
        match self.take(ticket) {
            Some(GroupReply::Joined(Err(refused))) => refused,
            other => panic!("not refused: {other:?}"),
        }
    }

    /// Sends a sync; its ticket.
    pub(super) fn sync(&mut self, joined: &Joined, assignments: &[(&str, &'static str)]) -> u64 {
        let own = |(id, bytes): &(&str, &'static str)| {
            ((*id).to_owned(), Bytes::from_static(bytes.as_bytes()))
        };
        self.send(GroupCommand::Sync(Sync {
            key: key(&joined.member, joined.generation),
            protocol_type: None,
            protocol: None,
            assignments: assignments.iter().map(own).collect(),
        }))
    }

    /// The answer to a sync.
    pub(super) fn synced(&mut self, ticket: u64) -> Result<Synced, GroupError> {
        match self.take(ticket) {
            Some(GroupReply::Synced(result)) => result,
            other => panic!("not synced: {other:?}"),
        }
    }

    /// One heartbeat.
    pub(super) fn beat(&mut self, joined: &Joined) -> Result<(), GroupError> {
        self.beat_key(key(&joined.member, joined.generation))
    }

    /// One heartbeat of anyone.
    pub(super) fn beat_key(&mut self, key: MemberKey) -> Result<(), GroupError> {
        match self.ask(GroupCommand::Heartbeat(key)) {
            GroupReply::Heartbeat(result) => result,
            other => panic!("not a heartbeat: {other:?}"),
        }
    }

    /// Removes members.
    pub(super) fn leave(
        &mut self,
        members: &[(&str, Option<&str>)],
    ) -> Vec<Result<(), GroupError>> {
        let own =
            |(id, instance): &(&str, Option<&str>)| ((*id).to_owned(), instance.map(str::to_owned));
        let members = members.iter().map(own).collect();
        match self.ask(GroupCommand::Leave(Leave {
            group: GROUP.into(),
            members,
        })) {
            GroupReply::Left(Ok(results)) => results,
            other => panic!("not left: {other:?}"),
        }
    }

    /// Sends a commit of `orders` partitions; its ticket.
    pub(super) fn commit(&mut self, key: MemberKey, offsets: &[(u32, u64)]) -> u64 {
        let element = |(partition, offset): &(u32, u64)| element("orders", *partition, *offset);
        let offsets = offsets.iter().map(element).collect();
        self.send(GroupCommand::Commit(Commit {
            key,
            offsets,
            transaction: None,
        }))
    }

    /// The results of a commit.
    pub(super) fn committed(&mut self, ticket: u64) -> Vec<Result<(), GroupError>> {
        match self.take(ticket) {
            Some(GroupReply::OffsetsCommitted(results)) => {
                results.into_iter().map(|(_, _, result)| result).collect()
            }
            other => panic!("not committed: {other:?}"),
        }
    }

    /// The committed offset for a partition of `orders`.
    pub(super) fn fetch(&mut self, partition: u32) -> Option<u64> {
        let key = TopicKey::Name("orders".into());
        let fetched = self.fetch_all(Some(vec![(key, PartitionId::new(partition))]));
        let (_, _, committed) = fetched.into_iter().next().unwrap();
        let position = committed.unwrap().position;
        position.and_then(|position| u64::try_from(position.offset).ok())
    }

    /// Any offset fetch.
    pub(super) fn fetch_all(
        &mut self,
        partitions: Option<Vec<(TopicKey, PartitionId)>>,
    ) -> Vec<(TopicKey, PartitionId, Result<Committed, GroupError>)> {
        let query = CommittedQuery {
            group: GROUP.into(),
            partitions,
            requires_stable: false,
            member: None,
        };
        match self.ask(GroupCommand::FetchCommitted(query)) {
            GroupReply::CommittedOffsets(Ok(offsets)) => offsets,
            other => panic!("not fetched: {other:?}"),
        }
    }

    /// Every group as tools see them.
    pub(super) fn list(&self) -> Result<Vec<GroupListing>, GroupError> {
        self.host.guest().list(self.host.check_all())
    }

    /// The group as tools see it.
    pub(super) fn view(&mut self) -> GroupView {
        match self.ask(GroupCommand::Describe {
            group: GROUP.into(),
        }) {
            GroupReply::Described(Ok(view)) => view,
            other => panic!("not described: {other:?}"),
        }
    }

    /// The group's state as tools see it.
    pub(super) fn state(&mut self) -> GroupState {
        self.view().state
    }

    /// A stable group of dynamic members, the leader first; each has the assignment `part`.
    pub(super) fn stable(&mut self, count: usize) -> Vec<Joined> {
        let mut ids = Vec::new();
        for _ in 0..count {
            let ticket = self.join(dynamic(""));
            ids.push(self.refused(ticket).member);
        }
        let tickets: Vec<u64> = ids.iter().map(|id| self.join(dynamic(id))).collect();
        // Without initial delay the first join makes a generation of its own.
        let tickets: Vec<u64> = match self.take(tickets[0]) {
            Some(GroupReply::Joined(Ok(_))) if count > 1 => {
                let again = self.join(dynamic(&ids[0]));
                std::iter::once(again)
                    .chain(tickets.into_iter().skip(1))
                    .collect()
            }
            Some(reply) => {
                self.replies.insert(tickets[0], reply);
                tickets
            }
            None => tickets,
        };
        let joined: Vec<Joined> = tickets.iter().map(|ticket| self.joined(*ticket)).collect();
        let assignments: Vec<(&str, &'static str)> =
            ids.iter().map(|id| (id.as_str(), "part")).collect();
        let leader = joined
            .iter()
            .find(|joined| joined.member == joined.leader)
            .unwrap()
            .clone();
        let mut syncs = Vec::new();
        for joined in &joined {
            let is_leader = joined.member == leader.member;
            syncs.push(self.sync(joined, if is_leader { &assignments } else { &[] }));
        }
        for sync in syncs {
            assert_eq!(self.synced(sync).unwrap().assignment, "part");
        }
        assert_eq!(self.state(), GroupState::Stable);
        joined
    }
}

/// A dynamic member that knows the member-id round trip.
pub(super) fn dynamic(member: &str) -> Join {
    Join {
        group: GROUP.into(),
        member: member.into(),
        instance: None,
        client_id: "app".into(),
        client_host: "/10.0.0.9".into(),
        session_timeout_ms: u32::try_from(SESSION_MS).unwrap(),
        rebalance_timeout_ms: u32::try_from(REBALANCE_MS).unwrap(),
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), subscription(&["orders"], b""))],
        requires_known_member: true,
        can_skip_assignment: false,
    }
}

/// A dynamic member of an old client.
pub(super) fn old_client(member: &str) -> Join {
    Join {
        requires_known_member: false,
        ..dynamic(member)
    }
}

/// A static member.
pub(super) fn fixed(instance: &str, member: &str) -> Join {
    Join {
        instance: Some(instance.into()),
        ..dynamic(member)
    }
}

/// Consumer protocol subscription, version 1.
pub(super) fn subscription(topics: &[&str], user_data: &[u8]) -> Bytes {
    let mut out = vec![0, 1];
    out.extend(i32::try_from(topics.len()).unwrap().to_be_bytes());
    for topic in topics {
        out.extend(i16::try_from(topic.len()).unwrap().to_be_bytes());
        out.extend(topic.as_bytes());
    }
    out.extend(i32::try_from(user_data.len()).unwrap().to_be_bytes());
    out.extend(user_data);
    out.extend([0; 4]);
    out.into()
}

/// Names a dynamic member.
pub(super) fn key(member: &str, generation: Generation) -> MemberKey {
    MemberKey {
        group: GROUP.into(),
        generation: Some(generation),
        member: member.into(),
        instance: None,
    }
}

/// A simple consumer.
pub(super) fn simple() -> MemberKey {
    MemberKey {
        group: GROUP.into(),
        generation: None,
        member: String::new(),
        instance: None,
    }
}

/// One element of a commit.
pub(super) fn element(topic: &str, partition: u32, offset: u64) -> OffsetToCommit {
    OffsetToCommit {
        topic: TopicKey::Name(topic.into()),
        partition: PartitionId::new(partition),
        position: Position {
            offset: offset.cast_signed(),
            leader_epoch: 3,
        },
        metadata: format!("at {offset}"),
    }
}
