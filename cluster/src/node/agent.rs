//! Hosting the controller and this broker's session with it.
//!
//! Owns: the life of the agent, and the routing of its events and actions.
//! Never: forwards a proposal of the controller: it holds only for the leader that made it.
//! Invariants: the agent learns of a change of the leader before any later event.
//! Source: docs/design/metadata.md#the-node.

use std::sync::Arc;

use broker::CoreMessage;
use broker::controller::{Action, Agent, AgentConfig, Event, Leadership, Process};
use broker::metadata::Profile;
use broker::metadata::membership::broker_of;
use bytes::Bytes;
use model::ids::BrokerId;
use model::time::Instant;

use super::Node;
use super::proposals::Asker;
use super::quorum::Stop;
use crate::frame::Frame;
use crate::limits::EARLY_FRAMES_MAX;
use crate::ports::{Level, Output};

#[derive(Debug, Default)]
pub(super) struct Hosted {
    /// Whether this process has been registered as a member, and unfenced.
    pub(super) is_serving: bool,
    agent: Option<Agent>,
    leadership: Leadership,
    /// Frames that arrived between the election and the start of the controller.
    early: Vec<Event>,
}

impl Hosted {
    pub(super) fn is_present(&self) -> bool {
        self.agent.is_some()
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.agent.as_ref().map(Agent::poll_timeout)
    }
}

impl Node {
    pub(super) fn tell(&mut self, event: Event) {
        // A new controller must begin with the image of its own term.
        if !matches!(event, Event::Image(_)) {
            self.tell_leadership();
        }
        self.run_agent(event);
    }

    /// The first heartbeats to a new leader carry the evidence against the old one, so they must not be lost.
    pub(super) fn take_agent_frame(&mut self, from: BrokerId, bytes: Bytes) {
        let event = Event::Frame { from, bytes };
        let is_early = self.host.is_leader() && !self.is_leader();
        match is_early && self.hosted.early.len() < EARLY_FRAMES_MAX {
            true => self.hosted.early.push(event),
            false => self.tell(event),
        }
    }

    pub(super) fn advance_agent(&mut self) {
        let is_needed = self.boot.is_started
            && self.image.membership().is_founded()
            && self.stop == Stop::Running;
        if is_needed
            && !self.hosted.is_present()
            && let Some(address) = self.links.hello.address.clone()
        {
            self.start_agent(&address);
        }
        self.tell_leadership();
    }

    fn start_agent(&mut self, address: &str) {
        let Some((host, Ok(peer_port))) = address
            .rsplit_once(':')
            .map(|(host, port)| (host, port.parse()))
        else {
            model::invariant!("the shell gives its peer address as host:port");
        };
        let mut values = self.config.broker.static_values.iter();
        let config = AgentConfig {
            endpoint: self.config.endpoint.clone(),
            incarnation: self.links.hello.incarnation,
            profile: Profile {
                peer_host: host.trim_matches(['[', ']']).to_owned(),
                peer_port,
                cores: self.config.shards,
                disk: self.config.disk,
                features: self.config.broker.release.levels,
                release: self.config.broker.release.name.to_owned(),
                is_memory_default: values
                    .any(|(key, value)| key == "rapidmq.durability" && value == "memory"),
            },
            is_clean: self.config.is_clean,
        };
        self.hosted.agent = Some(Agent::new(self.now, config, Arc::clone(&self.image)));
        for (broker, incarnation) in self.links.connected() {
            self.tell(Event::PeerUp(Process {
                broker,
                incarnation,
            }));
        }
        if self.cores.is_attached {
            self.tell(Event::CoresStarted);
        }
    }

    fn tell_leadership(&mut self) {
        if !self.hosted.is_present() {
            return;
        }
        let leader = self
            .host
            .leader()
            .filter(|node| *node != self.host.id() || self.is_leader());
        let mut voters: Vec<_> = self
            .host
            .configuration()
            .voters
            .iter()
            .copied()
            .map(broker_of)
            .collect();
        voters.sort_unstable();
        let outgoing = self.host.configuration().outgoing.iter();
        let leadership = Leadership {
            leader: leader.map(broker_of),
            term: self.host.newest_term(),
            voters,
            outgoing: outgoing.copied().map(broker_of).collect(),
        };
        let old = std::mem::replace(&mut self.hosted.leadership, leadership.clone());
        if let Some(leader) = leadership
            .leader
            .filter(|_| old.leader != leadership.leader)
        {
            self.log(
                Level::Info,
                format!(
                    "broker {leader} leads the metadata quorum in term {}",
                    leadership.term
                ),
            );
        }
        if old != leadership {
            self.run_agent(Event::Quorum(leadership));
            for event in std::mem::take(&mut self.hosted.early) {
                self.run_agent(event);
            }
        }
    }

    fn run_agent(&mut self, event: Event) {
        if let Some(agent) = &mut self.hosted.agent {
            agent.handle(self.now, event);
        }
        while let Some(action) = self.hosted.agent.as_mut().and_then(Agent::poll_output) {
            match action {
                Action::Send { to, bytes, .. } => self.links.send(to, &Frame::Agent(bytes)),
                Action::Propose(command) => self.propose(Asker::Leader, &command),
                Action::Notify(shard, notice) => {
                    self.cores.deliver(
                        Output::Core(shard, CoreMessage::Notice(notice)),
                        &mut self.out,
                    );
                }
                Action::Serving => self.hosted.is_serving = true,
                Action::Refused(refusal) => self.refuse_to_run(&refusal.to_string()),
                Action::HandedOver => self.handle_handed_over(),
                Action::Log(note) if note.is_warning() => self.log(Level::Warn, note.to_string()),
                Action::Log(note) => self.log(Level::Info, note.to_string()),
            }
        }
    }
}
