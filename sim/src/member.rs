//! Simulated members of a consumer group or a streams group, which join and leave all the time.
//!
//! Owns: each member's epoch and partitions, as it was told them.
//! Never: has two heartbeats of a member under way.
//! Invariants: no partition has two readers; a crash takes back no membership and no epoch; in the end every partition is read.
//! Source: KIP-848, KIP-1071.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_wire::consumer_group_heartbeat_request::TopicPartitions;
use kafka_wire::streams_group_heartbeat_request::{Subtopology, TaskIds, TopicInfo, Topology};
use kafka_wire::{ConsumerGroupHeartbeatRequest, StreamsGroupHeartbeatRequest};
use kafka_wire_core::{ApiVersion, StrBytes, Uuid};
use model::ids::ConnectionId;
use model::time::Instant;

use crate::client::{Writes, frame, response};
use crate::network::{Network, Target};

/// Version of both heartbeats.
const VERSION: ApiVersion = ApiVersion::new(1);
/// Time between two heartbeats: short, so that crashes meet rebalances.
const PAUSE: Duration = Duration::from_millis(10);
/// On average a member leaves after this many heartbeats.
const LIFE: u64 = 30;
const JOINS: i32 = 0;
const LEAVES: i32 = -1;
const UNKNOWN_MEMBER_ID: i16 = 25;
const FENCED_MEMBER_EPOCH: i16 = 110;

/// The protocol of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// KIP-848.
    Consumer,
    /// KIP-1071, with one stateful subtopology.
    Streams,
}

impl Protocol {
    const fn group(self) -> &'static str {
        match self {
            Self::Consumer => "readers",
            Self::Streams => "application",
        }
    }
}

/// The members of one group.
#[derive(Debug)]
pub struct Team {
    members: Vec<Member>,
    partitions: i32,
    finding: Option<String>,
}

#[derive(Debug)]
struct Member {
    protocol: Protocol,
    id: StrBytes,
    topic: &'static str,
    topic_id: Uuid,
    connection: Option<ConnectionId>,
    is_asking: bool,
    /// An answer was lost since the last one that came.
    has_missed: bool,
    next_at: Instant,
    epoch: i32,
    reads: Vec<i32>,
    reassignments: u64,
}

/// Error code, member epoch, and the partitions if they are named.
type Answer = (i16, i32, Option<Vec<i32>>);

impl Team {
    /// A group of members that read one topic.
    #[must_use]
    pub fn new(protocol: Protocol, members: u32, (topic, partitions): (&'static str, i32)) -> Self {
        let members = (0..members).map(|number| Member {
            protocol,
            id: StrBytes::from(format!("member-{number}")),
            topic,
            topic_id: Uuid::from_bytes([0; 16]),
            connection: None,
            is_asking: false,
            has_missed: false,
            next_at: Instant::from_nanos(0),
            epoch: JOINS,
            reads: Vec::new(),
            reassignments: 0,
        });
        Self {
            members: members.collect(),
            partitions,
            finding: None,
        }
    }

    /// The broker's first violation.
    #[must_use]
    pub fn finding(&self) -> Option<&str> {
        self.finding.as_deref()
    }

    /// How often the partitions of a member changed.
    #[must_use]
    pub fn reassignments(&self) -> u64 {
        self.members.iter().map(|one| one.reassignments).sum()
    }

    /// Whether every member has heard from the broker and every partition is read.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let are_in = self
            .members
            .iter()
            .all(|one| one.epoch > JOINS && !one.has_missed);
        self.members.is_empty() || (are_in && self.read().into_iter().eq(0..self.partitions))
    }

    /// Every member takes its answer and sends a heartbeat if one is due.
    pub fn work(&mut self, world: &mut dyn Network, writes: Writes) {
        for member in &mut self.members {
            if let Err(answer) = member.work(world, writes) {
                self.finding
                    .get_or_insert(format!("{member:?} is answered {answer:?}"));
            }
        }
        if !self.read().is_sorted_by(|left, right| left < right) {
            self.finding
                .get_or_insert(format!("a partition has two readers: {:?}", self.members));
        }
    }

    /// Gives each member a team of its own, so that each can have its own connections.
    pub(crate) fn split(self) -> impl Iterator<Item = Self> {
        self.members.into_iter().map(move |member| Self {
            members: vec![member],
            partitions: self.partitions,
            finding: None,
        })
    }

    /// The partitions that the members read, sorted.
    pub(crate) fn read(&self) -> Vec<i32> {
        let mut all: Vec<i32> = self
            .members
            .iter()
            .flat_map(|one| &one.reads)
            .copied()
            .collect();
        all.sort_unstable();
        all
    }
}

impl Member {
    fn work(&mut self, world: &mut dyn Network, writes: Writes) -> Result<(), Answer> {
        let Some((connection, inbox)) = self.connection.and_then(|id| Some((id, world.inbox(id)?)))
        else {
            self.has_missed |= std::mem::take(&mut self.is_asking);
            self.connection = Some(world.connect());
            return Ok(());
        };
        if let Some(answer) = self.answer(inbox) {
            self.is_asking = false;
            if world.excuses(answer.0) {
                // A deposed coordinator refuses a heartbeat whose effect may survive.
                self.has_missed = true;
            } else {
                self.obey(answer)?;
            }
        }
        let now = world.now().instant;
        if self.is_asking || now < self.next_at {
            return Ok(());
        }
        if writes == Writes::More && self.epoch > JOINS && world.prng().chance(1, LIFE) {
            (self.epoch, self.reads) = (LEAVES, Vec::new());
        }
        (self.is_asking, self.next_at) = (true, now.after(PAUSE));
        let request = match self.protocol {
            Protocol::Consumer => self.consumer_request(),
            Protocol::Streams => self.streams_request(),
        };
        world.send(
            connection,
            Target::Group(self.protocol.group().to_owned()),
            request,
        );
        Ok(())
    }

    fn obey(&mut self, answer: Answer) -> Result<(), Answer> {
        match answer {
            // The coordinator is loading.
            (14..=16, ..) => return Ok(()),
            (0 | UNKNOWN_MEMBER_ID, ..) if self.epoch == LEAVES => self.epoch = JOINS,
            (FENCED_MEMBER_EPOCH, ..) if self.has_missed => {
                (self.epoch, self.reads) = (JOINS, Vec::new())
            }
            (0, epoch, reads) if epoch >= self.epoch => {
                self.epoch = epoch;
                if let Some(reads) = reads.filter(|reads| *reads != self.reads) {
                    self.reads = reads;
                    self.reassignments += 1;
                }
            }
            _ => return Err(answer),
        }
        self.has_missed = false;
        Ok(())
    }

    fn answer(&mut self, inbox: &mut BytesMut) -> Option<Answer> {
        if self.protocol == Protocol::Streams {
            let (_, answer) = response::<StreamsGroupHeartbeatRequest>(inbox, VERSION)?;
            let reads = answer
                .active_tasks
                .map(|mut parts| parts.pop().unwrap_or_default().partitions);
            return Some((answer.error_code, answer.member_epoch, reads));
        }
        let (_, answer) = response::<ConsumerGroupHeartbeatRequest>(inbox, VERSION)?;
        let reads = answer.assignment.map(|mut assignment| {
            let topic = assignment.topic_partitions.pop().unwrap_or_default();
            self.topic_id = topic.topic_id;
            topic.partitions
        });
        Some((answer.error_code, answer.member_epoch, reads))
    }

    fn consumer_request(&self) -> Bytes {
        let mut owned = TopicPartitions::default();
        (owned.topic_id, owned.partitions) = (self.topic_id, self.reads.clone());
        let mut request = ConsumerGroupHeartbeatRequest::default();
        request.group_id = StrBytes::from(self.protocol.group());
        (request.member_id, request.member_epoch) = (self.id.clone(), self.epoch);
        request.rebalance_timeout_ms = 60_000;
        request.subscribed_topic_names = Some(vec![StrBytes::from(self.topic)]);
        request.topic_partitions = Some(Vec::from_iter((self.epoch > JOINS).then_some(owned)));
        frame(&request, VERSION, 0)
    }

    fn streams_request(&self) -> Bytes {
        let mut owned = TaskIds::default();
        owned.partitions.clone_from(&self.reads);
        let mut request = StreamsGroupHeartbeatRequest::default();
        request.group_id = StrBytes::from(self.protocol.group());
        (request.member_id, request.member_epoch) = (self.id.clone(), self.epoch);
        request.rebalance_timeout_ms = 60_000;
        request.process_id = Some(self.id.clone());
        request.active_tasks = Some(Vec::from_iter((self.epoch > JOINS).then_some(owned)));
        (request.standby_tasks, request.warmup_tasks) = (Some(Vec::new()), Some(Vec::new()));
        if self.epoch == JOINS {
            let mut changelog = TopicInfo::default();
            changelog.name = StrBytes::from("application-changelog");
            let mut part = Subtopology::default();
            part.source_topics = vec![StrBytes::from(self.topic)];
            part.state_changelog_topics = vec![changelog];
            request.topology.insert(Topology::default()).subtopologies = vec![part];
        }
        frame(&request, VERSION, 0)
    }
}
