//! Three shards with links between them. The test plays the controller.
//!
//! Owns: [`Trio`], which carries frames, I/O and metadata.
//! Never: fences a broker or grants a lease by itself.
//! Invariants: when a call returns, everything that could happen without time or a release has happened.
//! Source: docs/design/replication.md#links.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use api::metadata::BrokerEndpoint;
use api::{Caller, Command, Origin, PartitionReply, Reply, Ticket};
use broker::metadata::{
    FEATURES, Image, MetadataCommand, MetadataResult, PartitionState, Profile, Registration,
    ReplicaCommand, Standing, StateMachine, TopicSpec,
};
use broker::peer::{LinkId, PeerCore, PeerInput, PeerOutput, ReplicaView};
use broker::ports::{Notice, Report};
use broker::{BrokerConfig, CoreMessage, Input, Output, Shard, Wish};
use bytes::Bytes;
use model::ids::{
    BrokerId, ConnectionId, MetaIndex, PartitionId, ShardId, TopicId, TopicPartition,
};
use model::time::{Instant, Now, Timestamp};

use crate::disk::TestDisk;
use crate::rig::start;

pub(crate) const TP: TopicPartition = TopicPartition {
    topic: TopicId::from_bytes([7; 16]),
    partition: PartitionId::new(0),
};
pub(crate) const WALL_MS: i64 = 1_700_000_000_000;

pub(crate) fn id(node: usize) -> BrokerId {
    BrokerId::new(u32::try_from(node).unwrap())
}

pub(crate) struct Node {
    pub(crate) shard: Shard,
    pub(crate) disk: TestDisk,
    /// Frames from and to it wait, and dials fail.
    pub(crate) is_cut: bool,
    /// Its metadata waits.
    pub(crate) is_behind: bool,
    deltas: VecDeque<CoreMessage>,
}

pub(crate) struct Trio {
    pub(crate) nodes: Vec<Node>,
    pub(crate) has_quorum: bool,
    pub(crate) lines: Vec<String>,
    pub(crate) reports: Vec<Report>,
    /// Every frame so far, with its receiver.
    pub(crate) sent: Vec<(usize, LinkId, Bytes)>,
    image: Arc<Image>,
    pub(crate) now: Now,
    links: BTreeMap<LinkId, [usize; 2]>,
    wire: VecDeque<([usize; 2], PeerInput)>,
    /// On links that the first node dialed to the second, frames to the first wait.
    pub(crate) muted: Option<[usize; 2]>,
    replies: BTreeMap<Ticket, Reply>,
    serial: u64,
}

impl Trio {
    /// Brokers with leases, and a topic `t` whose partitions have these replicas.
    pub(crate) fn with(assignment: &[&[usize]], configs: &[(&str, &str)]) -> Self {
        let mut trio = Self {
            nodes: Vec::new(),
            has_quorum: true,
            lines: Vec::new(),
            reports: Vec::new(),
            sent: Vec::new(),
            image: Arc::default(),
            now: Now {
                instant: Instant::from_nanos(1 << 40),
                wall: Timestamp::from_millis(WALL_MS),
            },
            links: BTreeMap::new(),
            wire: VecDeque::new(),
            replies: BTreeMap::new(),
            muted: None,
            serial: 0,
        };
        for node in 0..3 {
            trio.boot(node, TestDisk::new());
            trio.register(node);
        }
        trio.commit(&MetadataCommand::CreateTopics(vec![TopicSpec {
            name: "t".to_owned(),
            id: TP.topic,
            is_internal: false,
            assignment: assignment
                .iter()
                .map(|nodes| nodes.iter().copied().map(id).collect())
                .collect(),
            configs: configs
                .iter()
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
                .collect(),
        }]));
        trio
    }

    /// One partition, led by node 0.
    pub(crate) fn new() -> Self {
        Self::with(&[&[0, 1, 2]], &[])
    }

    pub(crate) fn record(&self) -> &PartitionState {
        self.image.partition(TP).unwrap()
    }

    pub(crate) fn isr(&self) -> Vec<usize> {
        (0..3)
            .filter(|node| self.record().isr.contains(&id(*node)))
            .collect()
    }

    pub(crate) fn replica(&self, node: usize) -> ReplicaView {
        self.nodes[node].shard.replica(TP).unwrap()
    }

    pub(crate) fn ends(&self) -> [u64; 3] {
        [0, 1, 2].map(|node| self.replica(node).bounds.log_end.get())
    }

    pub(crate) fn epoch(&self, node: usize) -> MetaIndex {
        self.image.broker(id(node)).unwrap().registered_at
    }

    pub(crate) fn has_logged(&self, text: &str) -> bool {
        self.lines.iter().any(|line| line.contains(text))
    }

    /// Replaces a node's process. The new one is not registered yet.
    pub(crate) fn restart(&mut self, node: usize) {
        let mut disk = self.nodes.remove(node).disk;
        disk.power_cycle();
        self.boot(node, disk);
        for link in self.links.keys().copied().collect::<Vec<_>>() {
            self.close(node, link);
        }
        self.run();
    }

    fn boot(&mut self, node: usize, mut disk: TestDisk) {
        self.serial += 1;
        let config = Arc::new(BrokerConfig {
            broker: id(node),
            ..BrokerConfig::default()
        });
        let shard = start(
            &mut disk,
            &config,
            (&self.image, self.now),
            (self.serial, 1),
        );
        self.nodes.insert(
            node,
            Node {
                shard,
                disk,
                is_cut: false,
                is_behind: false,
                deltas: VecDeque::new(),
            },
        );
    }

    pub(crate) fn register(&mut self, node: usize) {
        let host = "localhost".to_owned();
        let profile = Profile {
            features: FEATURES,
            release: "1.0.0".to_owned(),
            disk: (node as u128).to_le_bytes(),
            cores: 1,
            is_memory_default: false,
            peer_host: host.clone(),
            peer_port: 9393,
        };
        self.decide(ReplicaCommand::Register(Box::new(Registration {
            endpoint: BrokerEndpoint {
                id: id(node),
                host,
                port: 9092,
                rack: Some(format!("rack {node}")),
                listeners: Vec::new(),
            },
            incarnation: u128::from(self.serial).to_le_bytes(),
            replaces: self.image.broker(id(node)).map(|known| known.registered_at),
            profile,
            is_clean: false,
            is_all_lossy: false,
            damage: Vec::new(),
        })));
        self.notify(node, Notice::Registered(self.epoch(node)));
        self.notify(node, Notice::Lease(Instant::from_nanos(u64::MAX)));
        self.set_standing(node, Standing::Active);
    }

    pub(crate) fn set_standing(&mut self, node: usize, standing: Standing) {
        let (broker, epoch, unfit) = (id(node), self.epoch(node), Vec::new());
        self.decide(ReplicaCommand::SetStanding {
            broker,
            epoch,
            standing,
            unfit,
        });
    }

    pub(crate) fn decide(&mut self, command: ReplicaCommand) {
        self.commit(&MetadataCommand::Replica(command));
    }

    pub(crate) fn commit(&mut self, command: &MetadataCommand) {
        self.apply(command);
        self.run();
    }

    fn apply(&mut self, command: &MetadataCommand) -> MetadataResult {
        let index = MetaIndex::new(self.image.index().get() + 1);
        let (image, result, changes) = StateMachine::apply(&self.image, index, command);
        self.image = Arc::new(image);
        let delta = CoreMessage::Delta {
            index,
            image: Arc::clone(&self.image),
            changes: Arc::new(changes),
        };
        self.nodes
            .iter_mut()
            .for_each(|node| node.deltas.push_back(delta.clone()));
        result
    }

    pub(crate) fn notify(&mut self, node: usize, notice: Notice) {
        self.feed(node, Input::Control(CoreMessage::Notice(notice)));
        self.run();
    }

    /// Hands a command to a node without ending its round.
    pub(crate) fn send(&mut self, node: usize, command: impl Into<Command>) -> Ticket {
        let caller = Caller {
            shard: ShardId::new(0),
            connection: ConnectionId::new(1),
        };
        self.send_as(node, caller, command)
    }

    pub(crate) fn send_as(
        &mut self,
        node: usize,
        caller: Caller,
        command: impl Into<Command>,
    ) -> Ticket {
        self.serial += 1;
        let (ticket, command) = (Ticket(self.serial), command.into());
        self.feed(
            node,
            Input::Command {
                origin: Origin { caller, ticket },
                command,
            },
        );
        ticket
    }

    pub(crate) fn answer(&mut self, ticket: Ticket) -> Option<PartitionReply> {
        match self.reply(ticket)? {
            Reply::Partition(reply) => Some(reply),
            other => panic!("{other:?}"),
        }
    }

    pub(crate) fn reply(&mut self, ticket: Ticket) -> Option<Reply> {
        self.run();
        self.replies.remove(&ticket)
    }

    pub(crate) fn release(&mut self, node: usize) {
        for (id, outcome) in self.nodes[node].disk.release() {
            self.feed(node, Input::Io { id, outcome });
        }
        self.run();
    }

    /// Lets time pass in steps of 100 ms.
    pub(crate) fn pass(&mut self, millis: u64) {
        self.run();
        for _ in 0..millis / 100 {
            self.now.instant = self.now.instant.after(Duration::from_millis(100));
            self.now.wall = self.now.wall.plus_millis(100);
            self.run();
        }
    }

    pub(crate) fn feed(&mut self, node: usize, input: Input) {
        self.nodes[node].shard.handle(self.now, input).unwrap();
    }

    pub(crate) fn run(&mut self) {
        for _ in 0..100_000 {
            for (ends, input) in std::mem::take(&mut self.wire) {
                let is_muted = matches!(&input, PeerInput::Frame { link, .. } if self.muted == Some([ends[1], ends[0]]) && self.links.get(link) == self.muted.as_ref());
                match is_muted || ends.iter().any(|end| self.nodes[*end].is_cut) {
                    true => self.wire.push_back((ends, input)),
                    false => self.feed(ends[1], Input::Peer(input)),
                }
            }
            if (0..self.nodes.len())
                .filter(|node| self.round(*node))
                .count()
                == 0
            {
                return;
            }
        }
        panic!("the shards never come to rest");
    }

    fn round(&mut self, node: usize) -> bool {
        while !self.nodes[node].is_behind
            && let Some(delta) = self.nodes[node].deltas.pop_front()
        {
            self.feed(node, Input::Control(delta));
        }
        let is_due = self.nodes[node]
            .shard
            .poll_timeout()
            .is_some_and(|due| due <= self.now.instant);
        if is_due {
            self.feed(node, Input::Timeout);
        }
        self.feed(node, Input::RoundEnd);
        let outputs: Vec<_> = std::iter::from_fn(|| self.nodes[node].shard.poll_output()).collect();
        let is_busy = is_due || !outputs.is_empty();
        outputs
            .into_iter()
            .for_each(|output| self.carry_out(node, output));
        is_busy
    }

    fn carry_out(&mut self, node: usize, output: Output) {
        match output {
            Output::Reply { origin, reply } if origin.caller.is_broker() => self.feed(
                node,
                Input::Answered {
                    ticket: origin.ticket,
                    reply,
                },
            ),
            Output::Ask { origin, command } => self.feed(
                node,
                Input::Command {
                    origin,
                    command: *command,
                },
            ),
            Output::Reply { origin, reply } => {
                assert!(self.replies.insert(origin.ticket, reply).is_none());
            }
            Output::Io(io) => {
                if let Some((id, outcome)) = self.nodes[node].disk.submit(io) {
                    self.feed(node, Input::Io { id, outcome });
                }
            }
            Output::Propose(proposal) => match proposal.wish {
                Wish::Change(command) if self.has_quorum => {
                    let result = self.apply(&command);
                    if matches!(result, MetadataResult::ProducerIds(_)) {
                        self.nodes[node].deltas.push_back(CoreMessage::Proposed {
                            id: proposal.id,
                            result: Ok(result),
                        });
                    }
                }
                Wish::Report(report) => self.reports.push(report),
                _ => {}
            },
            Output::Peer(PeerOutput::Dial(peer)) => self.dial(node, peer),
            Output::Peer(PeerOutput::Send { link, chunks }) => {
                if let Some(to) = self.other_end(node, link) {
                    let frame = Bytes::from(chunks.concat());
                    self.sent.push((to, link, frame.clone()));
                    self.wire
                        .push_back(([node, to], PeerInput::Frame { link, frame }));
                }
            }
            Output::Peer(PeerOutput::Close(link)) => self.close(node, link),
            Output::Peer(PeerOutput::Notice(_, line)) => self.lines.push(line),
            _ => {}
        }
    }

    fn other_end(&self, node: usize, link: LinkId) -> Option<usize> {
        let ends = self.links.get(&link).filter(|ends| ends.contains(&node))?;
        ends.iter().copied().find(|end| *end != node)
    }

    fn dial(&mut self, node: usize, peer: PeerCore) {
        let to = peer.broker.get() as usize;
        if self.nodes[node].is_cut || self.nodes[to].is_cut {
            return self.feed(node, Input::Peer(PeerInput::DialFailed { peer }));
        }
        self.serial += 1;
        let link = LinkId(self.serial);
        self.links.insert(link, [node, to]);
        for (end, other) in [(node, to), (to, node)] {
            let (peer, is_dialed) = (
                PeerCore {
                    broker: id(other),
                    ..peer
                },
                end == node,
            );
            self.feed(
                end,
                Input::Peer(PeerInput::Opened {
                    link,
                    peer,
                    is_dialed,
                }),
            );
        }
    }

    fn close(&mut self, node: usize, link: LinkId) {
        if let Some(to) = self.other_end(node, link) {
            self.links.remove(&link);
            self.wire
                .push_back(([node, to], PeerInput::Closed { link }));
        }
    }
}
