//! Members of all four protocols in one real group.
//!
//! Owns: a script of requests that carry the bytes which only the coordinator decodes: subscriptions and assignments of
//! classic consumers, regular expressions, topologies.
//! Never: judges assignments; the coordinator's own tests do.
//! Invariants: no panic; every request is answered once; the coordinator can read every record that it wrote.
//! Source: docs/design/testing.md#fuzzing; KIP-848, KIP-1071.

use std::time::Duration;

use api::group::consumer::{Beat, Wish};
use api::group::share::{QueueWork, ShareBeat};
use api::group::streams::{Copartition, InternalTopic, Profile, StreamsBeat, Topology};
use api::group::{Join, MemberKey, Sync};
use api::metadata::TopicKey;
use api::{Caller, GroupCommand, GroupReply, Origin, Reply, Ticket};
use broker::BrokerConfig;
use broker::coordinator::{Guest, Host, Output, Place, Record, Replayed};
use broker::group::{GroupConfig, Groups};
use bytes::Bytes;
use model::ids::{ConnectionId, Generation, PartitionId, ShardId};
use model::time::{Instant, Now, Timestamp};

use crate::coordinator_log::{Catalog, PARTITION, take_field};

const GROUP: &str = "group";
/// Steps of one input. Each may read the whole log again.
const STEPS_MAX: usize = 64;

struct Run {
    host: Host<Groups>,
    now: Now,
    log: Vec<Record>,
    unanswered: u64,
    /// The classic member that joined last.
    classic: MemberKey,
}

/// Steps: a byte for the kind, a byte for member and epoch, then bytes behind their length in two bytes.
///
/// # Panics
/// If an invariant of the coordinator is violated.
pub fn run(mut data: &[u8]) {
    let mut config = GroupConfig::from(&BrokerConfig::default());
    config.initial_rebalance_delay = Duration::ZERO;
    let mut run = Run {
        host: Host::new(Groups::new(config, 1)),
        now: Now {
            instant: Instant::from_nanos(1),
            wall: Timestamp::from_millis(1_700_000_000_000),
        },
        log: Vec::new(),
        unanswered: 0,
        classic: MemberKey {
            group: GROUP.into(),
            generation: None,
            member: String::new(),
            instance: None,
        },
    };
    run.reload();
    for _ in 0..STEPS_MAX {
        let Some((&head, rest)) = data.split_first_chunk() else {
            break;
        };
        data = rest;
        run.step(head, take_field(&mut data));
        run.drain();
    }
    run.reload();
}

impl Run {
    fn step(&mut self, [kind, who]: [u8; 2], bytes: &[u8]) {
        let group = GROUP.to_owned();
        let command = match kind % 11 {
            0 => GroupCommand::Join(join(who, bytes)),
            1 => GroupCommand::Sync(Sync {
                key: self.classic.clone(),
                protocol_type: None,
                protocol: None,
                assignments: vec![(self.classic.member.clone(), Bytes::copy_from_slice(bytes))],
            }),
            2 => GroupCommand::Beat(Box::new(beat(who, bytes))),
            3 => GroupCommand::StreamsBeat(Box::new(streams_beat(who, bytes))),
            4 => GroupCommand::Describe { group },
            5 => GroupCommand::Delete { group },
            6 => {
                let partitions = vec![(TopicKey::Name("topic".into()), PartitionId::new(0))];
                GroupCommand::DeleteOffsets { group, partitions }
            }
            7 => return self.reload(),
            9 => GroupCommand::ShareBeat(Box::new(share_beat(who, bytes))),
            10 => GroupCommand::AdmitToQueues {
                group,
                work: QueueWork::Start,
            },
            _ => {
                self.now.instant = self.now.instant.after(Duration::from_secs(who.into()));
                return self.host.handle_timeout(self.now, &Catalog);
            }
        };
        self.unanswered += 1;
        let caller = Caller {
            shard: ShardId::new(0),
            connection: ConnectionId::new(1),
        };
        let origin = Origin {
            caller,
            ticket: Ticket(self.unanswered),
        };
        let place = Place {
            now: self.now,
            origin,
            partition: PARTITION,
        };
        self.host.handle_command(place, command, &Catalog);
    }

    fn drain(&mut self) {
        while let Some(output) = self.host.poll_output() {
            match output {
                Output::Append { write, records, .. } => {
                    self.log.extend(records);
                    self.host.handle_written(self.now, write);
                }
                Output::Reply { reply, .. } => {
                    self.unanswered -= 1;
                    if let Reply::Group(GroupReply::Joined(Ok(joined))) = reply {
                        self.classic.member = joined.member;
                        self.classic.generation = Some(joined.generation);
                    }
                }
            }
        }
    }

    fn reload(&mut self) {
        self.host.unload(PARTITION);
        self.drain();
        assert_eq!(self.unanswered, 0, "every request is answered");
        self.host.begin_load(PARTITION);
        for record in &self.log {
            let record = Replayed {
                key: &record.key,
                value: record.value.as_deref(),
                timestamp: self.now.wall,
                transaction: None,
            };
            self.host.guest_mut().replay(PARTITION, record);
        }
        self.host.finish_load(self.now, PARTITION, &Catalog);
        assert_eq!(self.host.guest().skipped_records(), 0);
    }
}

/// Two bits choose the member, one makes it static, the rest is its wish.
fn member(who: u8) -> (String, Option<String>, Wish) {
    let instance = (who & 4 != 0).then(|| "instance".to_owned());
    let wish = match who >> 3 {
        0 => Wish::Join,
        30 if instance.is_some() => Wish::Pause,
        30.. => Wish::Leave,
        epoch => Wish::Stay(Generation::new(epoch.into())),
    };
    (format!("member-{}", who & 3), instance, wish)
}

fn join(who: u8, subscription: &[u8]) -> Join {
    Join {
        group: GROUP.into(),
        member: String::new(),
        instance: member(who).1,
        client_id: String::new(),
        client_host: String::new(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 10_000,
        protocol_type: "consumer".into(),
        protocols: vec![("range".into(), Bytes::copy_from_slice(subscription))],
        requires_known_member: false,
        can_skip_assignment: false,
    }
}

/// A heartbeat of the consumer protocol with this regular expression.
fn beat(who: u8, pattern: &[u8]) -> Beat {
    let (member, instance, wish) = member(who);
    Beat {
        principal: None,
        group: GROUP.into(),
        member,
        wish,
        instance,
        rack: None,
        client_id: String::new(),
        client_host: String::new(),
        rebalance_timeout_ms: Some(10_000),
        topics: Some(["topic".to_owned()].into()),
        pattern: Some(String::from_utf8_lossy(pattern).into_owned()),
        assignor: None,
        owned: Some([].into()),
    }
}

/// A heartbeat of the streams protocol. Three bytes make an edge of its topology: subtopology, kind, topic.
#[must_use]
pub fn streams_beat(who: u8, edges: &[u8]) -> StreamsBeat {
    let (member, instance, wish) = member(who);
    StreamsBeat {
        group: GROUP.into(),
        member,
        wish,
        profile: Profile {
            instance,
            rebalance_timeout_ms: Some(10_000),
            process: Some((who & 1).to_string().into()),
            ..Profile::default()
        },
        topology: (wish == Wish::Join).then(|| topology(edges)),
        owned: (wish == Wish::Join || edges.is_empty()).then(|| [].into()),
        offsets: None,
        end_offsets: None,
        routes_epoch: 0,
        wants_shutdown: edges.len() == 1,
    }
}

fn topology(edges: &[u8]) -> Topology {
    let mut topology = Topology::default();
    for &[id, kind, number] in edges.as_chunks().0 {
        let part = topology
            .subtopologies
            .entry(id.to_string().into())
            .or_default();
        let topic = InternalTopic {
            name: number.to_string(),
            partitions: Some(u32::from(kind >> 3)).filter(|count| *count > 0),
            ..InternalTopic::default()
        };
        match kind & 7 {
            0 => part.sources.push(topic.name),
            1 => part.repartition_sinks.push(topic.name),
            2 => part.repartition_sources.push(topic),
            3 => part.changelogs.push(topic),
            _ => part.copartitions.push(Copartition {
                sources: (0..u16::from(number & 15)).collect(),
                repartition_sources: (0..u16::from(number >> 4)).collect(),
            }),
        }
    }
    topology
}

fn share_beat(who: u8, bytes: &[u8]) -> ShareBeat {
    let same = beat(who, &[]);
    let names = String::from_utf8_lossy(bytes);
    ShareBeat {
        group: same.group,
        member: same.member,
        wish: same.wish,
        rack: same.rack,
        client_id: same.client_id,
        client_host: same.client_host,
        topics: (!bytes.is_empty()).then(|| names.split(' ').map(str::to_owned).collect()),
    }
}
