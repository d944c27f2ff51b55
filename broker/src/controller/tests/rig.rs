//! Agents with scripted cores, on a network without delay and a log that commits at once.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use model::ids::{BrokerId, MetaIndex, ShardId};
use model::time::Instant;

use super::super::{Action, Agent, AgentConfig, Event, Leadership};
use crate::metadata::tests::replicating::{b, process, roles, topic, tp};
use crate::metadata::{Image, MetadataCommand, StateMachine};
use crate::ports::{CoreHealth, LogSummary, Notice, Report};

pub(super) struct Node {
    broker: BrokerId,
    agent: Agent,
    /// The answer of its cores to a probe; `None` if they hang.
    pub(super) health: Option<CoreHealth>,
    pub(super) log: LogSummary,
    pub(super) lease: Instant,
    pub(super) is_deaf: bool,
    pub(super) is_mute: bool,
    pub(super) is_behind: bool,
    /// The actions that the rig does not carry out.
    pub(super) said: Vec<Action>,
}

#[derive(Default)]
pub(super) struct Rig {
    pub(super) now: Instant,
    pub(super) image: Arc<Image>,
    /// By a number whose last digit is the broker id.
    pub(super) nodes: BTreeMap<u32, Node>,
    pub(super) drops_proposals: bool,
    /// Two brokers that cannot reach each other.
    pub(super) cut: Option<[BrokerId; 2]>,
    quorum: Leadership,
    started: u128,
    events: VecDeque<(u32, Event)>,
}

impl Rig {
    /// Three voters. Broker 3 is the controller, and broker 1 leads the topic.
    pub(super) fn new() -> Self {
        let mut rig = Self::default();
        (1..=3).for_each(|node| rig.start(node));
        rig.appoint(3);
        rig.commit(&MetadataCommand::CreateTopics(vec![topic(&[1, 2, 3])]));
        rig.wait(1_000);
        assert_eq!(rig.roles(), "1 123 -");
        rig
    }

    pub(super) fn node(&mut self, node: u32) -> &mut Node {
        self.nodes.get_mut(&node).unwrap()
    }

    pub(super) fn roles(&self) -> String {
        roles(self.image.partition(tp()).unwrap())
    }

    pub(super) fn has_lease(&self, node: u32) -> bool {
        self.nodes[&node].lease > self.now
    }

    pub(super) fn has_said(&self, node: u32, action: &Action) -> bool {
        self.nodes[&node].said.contains(action)
    }

    pub(super) fn start(&mut self, node: u32) {
        self.started += 1;
        let new = process(node % 10, self.started);
        let config = AgentConfig {
            endpoint: new.endpoint,
            incarnation: new.incarnation,
            profile: new.profile,
            is_clean: false,
        };
        let started = Node {
            broker: b(node % 10),
            agent: Agent::new(self.now, config, Arc::clone(&self.image)),
            health: Some(CoreHealth::default()),
            log: LogSummary::empty(tp()),
            lease: Instant::ZERO,
            is_deaf: false,
            is_mute: false,
            is_behind: false,
            said: Vec::new(),
        };
        self.nodes.insert(node, started);
        self.tell(node, Event::Quorum(self.quorum.clone()));
        self.tell(node, Event::CoresStarted);
    }

    /// Ends a process so that its links are reset.
    pub(super) fn kill(&mut self, node: u32) {
        self.nodes.remove(&node);
        self.tell_all(&Event::PeerDown(b(node)));
    }

    pub(super) fn appoint(&mut self, controller: u32) {
        self.quorum = Leadership {
            leader: Some(b(controller)),
            term: self.quorum.term + 1,
            voters: vec![b(1), b(2), b(3)],
            outgoing: Vec::new(),
        };
        self.tell_all(&Event::Quorum(self.quorum.clone()));
    }

    pub(super) fn commit(&mut self, command: &MetadataCommand) {
        let index = MetaIndex::new(self.image.index().get() + 1);
        self.image = Arc::new(StateMachine::apply(&self.image, index, command).0);
        let current = self.nodes.iter().filter(|(_, node)| !node.is_behind);
        self.events
            .extend(current.map(|(key, _)| (*key, Event::Image(Arc::clone(&self.image)))));
    }

    pub(super) fn wait(&mut self, millis: u64) {
        for _ in 0..millis / 50 {
            self.now = self.now.after(Duration::from_millis(50));
            self.tell_all(&Event::Tick);
        }
    }

    pub(super) fn tell(&mut self, node: u32, event: Event) {
        self.events.push_back((node, event));
        self.settle();
    }

    fn tell_all(&mut self, event: &Event) {
        self.events
            .extend(self.nodes.keys().map(|key| (*key, event.clone())));
        self.settle();
    }

    fn settle(&mut self) {
        while let Some((key, event)) = self.events.pop_front() {
            let now = self.now;
            self.node(key).agent.handle(now, event);
            while let Some(action) = self.node(key).agent.poll_output() {
                self.carry_out(key, action);
            }
        }
    }

    fn carry_out(&mut self, key: u32, action: Action) {
        match action {
            Action::Send { to, .. }
                if self
                    .cut
                    .is_some_and(|cut| cut.contains(&to) && cut.contains(&b(key))) => {}
            Action::Send { to, bytes, .. } if !self.nodes[&key].is_mute => {
                let frame = Event::Frame {
                    from: self.nodes[&key].broker,
                    bytes,
                };
                let receivers = self
                    .nodes
                    .iter()
                    .filter(|(_, node)| node.broker == to && !node.is_deaf);
                self.events
                    .extend(receivers.map(|(key, _)| (*key, frame.clone())));
            }
            Action::Propose(command) if !self.drops_proposals => self.commit(&command),
            Action::Notify(shard, notice) => {
                let report = self.node(key).answer(shard, notice);
                self.events
                    .extend(report.map(|report| (key, Event::Report { shard, report })));
            }
            other => self.node(key).said.push(other),
        }
    }
}

impl Node {
    fn answer(&mut self, shard: ShardId, notice: Notice) -> Option<Report> {
        match (notice, self.health.clone()) {
            (Notice::Attest, Some(_)) => return Some(Report::Attested(Vec::new())),
            (Notice::Probe, Some(health)) => return Some(Report::Health(health)),
            (Notice::Summarize { ticket, .. }, Some(_)) => {
                return Some(Report::Summaries {
                    ticket,
                    logs: vec![self.log],
                });
            }
            (Notice::Lease(end), Some(_)) => self.lease = end,
            (other, _) => self.said.push(Action::Notify(shard, other)),
        }
        None
    }
}
