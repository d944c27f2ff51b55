//! The controller, and a broker's session with it.
//!
//! Owns: [`Agent`], which holds the session and, on the leader of the metadata quorum, the controller.
//! Never: changes metadata itself; it proposes commands that the state machine checks again.
//! Invariants: all its state is soft, and every message and proposal may be lost or repeated.
//! Source: docs/design/controller.md#sessions, ADR-0036.

mod context;
mod cores;
mod countdown;
pub mod election;
mod growth;
mod homing;
mod inquiry;
pub mod message;
mod office;
pub mod operator;
mod session;
mod words;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use api::metadata::BrokerEndpoint;
use bytes::Bytes;
use model::ids::{BrokerId, ShardId};
use model::time::Instant;

use crate::metadata::{Image, MetadataCommand, Profile, Routes};
use crate::ports::{Answer, Notice, Question, Report};
use context::Context;
use inquiry::Inquiries;
use message::Message;
use office::Controller;
use session::Session;
pub use words::{Note, Refusal};

/// Time between two heartbeats. All other timers are checked at this pace.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(250);

/// Silence after which a broker is fenced.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(3);

/// The longest lease. The rest of the session is the margin for clocks that run at different rates.
pub const LEASE_MAX: Duration = Duration::from_secs(2);

/// Time after which a proposal or a request to a core counts as lost.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What this process registers.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// How clients reach the broker.
    pub endpoint: BrokerEndpoint,
    /// This process; random.
    pub incarnation: [u8; 16],
    /// What other brokers need to know.
    pub profile: Profile,
    /// Whether the last stop left the clean marker.
    pub is_clean: bool,
}

/// One process of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Process {
    /// The broker.
    pub broker: BrokerId,
    /// The process.
    pub incarnation: [u8; 16],
}

/// The metadata quorum as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader. A node names itself only after it has applied an entry of its term.
    pub leader: Option<BrokerId>,
    /// The Raft term.
    pub term: u64,
    /// The voters.
    pub voters: Vec<BrokerId>,
    /// The previous voters, while they still count in a joint change.
    pub outgoing: Vec<BrokerId>,
}

/// An input of an [`Agent`].
#[derive(Clone, Debug)]
pub enum Event {
    /// Time has passed.
    Tick,
    /// The applied index rose. The delta is already on its way to the cores.
    Image(Arc<Image>),
    /// The leader, the term or the voters changed.
    Quorum(Leadership),
    /// The data cores have recovered their stores and take messages.
    CoresStarted,
    /// A data core reports.
    Report {
        /// The core.
        shard: ShardId,
        /// Its report.
        report: Report,
    },
    /// Another broker's agent sent a message.
    Frame {
        /// The authenticated sender.
        from: BrokerId,
        /// The message.
        bytes: Bytes,
    },
    /// The link to a broker was reset or refused. Silence is no such evidence.
    PeerDown(BrokerId),
    /// A link to a process is open.
    PeerUp(Process),
    /// The process is about to stop.
    Stop,
}

/// An output of an [`Agent`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Send a message to another broker, or drop it if there is no link.
    Send {
        /// The broker.
        to: BrokerId,
        /// The process, if it matters. Other processes ignore the message.
        incarnation: Option<[u8; 16]>,
        /// The message.
        bytes: Bytes,
    },
    /// Propose a command if this node leads, and drop it otherwise.
    Propose(MetadataCommand),
    /// Deliver a notice to a core, in order with the deltas.
    Notify(ShardId, Notice),
    /// The broker is registered and active for the first time.
    Serving,
    /// The process must end.
    Refused(Refusal),
    /// The broker has given up its leaderships, or cannot wait for that any longer.
    HandedOver,
    /// Write a line to the log.
    Log(Note),
}

/// One node's part in the control of a cluster.
#[derive(Debug)]
pub struct Agent {
    context: Context,
    session: Session,
    controller: Option<Controller>,
    inquiries: Inquiries,
    /// The newest leader of the quorum that this node knew.
    last_leader: Option<BrokerId>,
    beat_at: Instant,
}

impl Agent {
    /// An agent that knows no controller yet.
    #[must_use]
    pub fn new(now: Instant, config: AgentConfig, image: Arc<Image>) -> Self {
        let own = Process {
            broker: config.endpoint.id,
            incarnation: config.incarnation,
        };
        Self {
            context: Context::new(now, own, image),
            session: Session::new(config),
            controller: None,
            inquiries: Inquiries::default(),
            last_leader: None,
            beat_at: now.after(HEARTBEAT_INTERVAL),
        }
    }

    /// Takes one input.
    pub fn handle(&mut self, now: Instant, event: Event) {
        let pause = now.since(self.context.now);
        self.context.now = now.max(self.context.now);
        if let Some(controller) = &mut self.controller {
            controller.excuse_pause(pause);
        }
        self.dispatch(event);
        debug_assert_eq!(
            self.controller.is_some(),
            self.context.quorum.leader == Some(self.context.own.broker),
            "the controller runs exactly on the leader"
        );
        if now >= self.beat_at {
            self.beat();
        }
        while let Some(message) = self.context.poll_local() {
            self.receive(self.context.own.broker, message);
        }
        debug_assert!(self.beat_at > now, "the next timeout lies ahead");
    }

    /// The next output.
    pub fn poll_output(&mut self) -> Option<Action> {
        self.context.poll_action()
    }

    /// When the agent needs [`Event::Tick`].
    #[must_use]
    pub const fn poll_timeout(&self) -> Instant {
        self.beat_at
    }

    fn dispatch(&mut self, event: Event) {
        let context = &mut self.context;
        match event {
            Event::Tick => {}
            Event::Image(image) => {
                debug_assert!(
                    image.index() >= context.image.index(),
                    "images come in order"
                );
                context.image = image;
                if let Some(controller) = &mut self.controller {
                    controller.handle_image(context);
                }
                self.session.handle_image(context);
            }
            Event::Quorum(leadership) => self.follow(leadership),
            Event::CoresStarted => self.session.handle_cores_started(context),
            Event::Report { shard, report } => self.handle_report(shard, report),
            Event::Frame { from, bytes } => {
                if let Ok(Some(message)) = Message::decode(&bytes) {
                    self.receive(from, message);
                }
            }
            Event::PeerDown(broker) => self.session.handle_peer_down(context, broker),
            Event::PeerUp(process) => self.session.handle_peer_up(context, process),
            Event::Stop => self.session.handle_stop(context),
        }
    }

    fn follow(&mut self, leadership: Leadership) {
        let context = &mut self.context;
        let old = std::mem::replace(&mut context.quorum, leadership);
        if (old.leader, old.term) == (context.quorum.leader, context.quorum.term) {
            return;
        }
        let is_leader = context.quorum.leader == Some(context.own.broker);
        self.controller = is_leader.then(|| Controller::new(context, self.last_leader));
        self.last_leader = context.quorum.leader.or(self.last_leader);
        self.session.handle_new_controller(context);
    }

    fn beat(&mut self) {
        let context = &mut self.context;
        debug_assert!(
            context.now >= self.beat_at,
            "the cores' silence is counted in whole intervals"
        );
        self.beat_at = context.now.after(HEARTBEAT_INTERVAL);
        self.session.beat(context);
        self.inquiries.answer_due(context);
        if let Some(controller) = &mut self.controller {
            controller.beat(context);
        }
    }

    fn handle_report(&mut self, shard: ShardId, report: Report) {
        let context = &mut self.context;
        match report {
            Report::Attested(damage) => self.session.handle_attested(context, shard, damage),
            Report::Health(health) => self.session.cores.handle_health(shard, health),
            Report::Summaries { ticket, logs } => {
                self.session.handle_summaries(context, ticket, logs)
            }
            Report::Question(id, Question::Logs(tp)) => {
                self.inquiries.begin(context, (shard, id), tp)
            }
            Report::Question(id, Question::Pulse) => {
                let answer = Box::new(Answer::Pulse(self.session.pulse(context)));
                context.act(Action::Notify(shard, Notice::Answer { id, answer }));
            }
        }
    }

    fn receive(&mut self, from: BrokerId, message: Message) {
        let context = &mut self.context;
        match (message, &mut self.controller) {
            (Message::Heartbeat(beat), Some(controller)) => {
                controller.handle_heartbeat(context, from, beat)
            }
            (Message::Register(new), Some(controller)) if new.endpoint.id == from => {
                controller.handle_register(context, new);
            }
            (Message::Heartbeat(_) | Message::Register(_), _) => {}
            (Message::Stranded(index), _) if index < context.image.index() => {
                context.send(from, Message::Routes(Routes::of(&context.image)))
            }
            (Message::Stranded(_), _) => {}
            (Message::Routes(routes), _) => self.session.handle_routes(context, routes),
            (Message::Ack(ack), _) => self.session.handle_ack(context, from, ack),
            (Message::Refused(incarnation), _) => self.session.handle_refused(context, incarnation),
            (Message::Summarize(ticket, partitions), _) => {
                self.session
                    .handle_summarize(context, (from, ticket), &partitions);
            }
            (Message::Summaries(summaries), controller) => {
                self.inquiries.handle_summaries(context, from, &summaries);
                if let Some(controller) = controller {
                    controller
                        .elections
                        .handle_summaries(context, from, &summaries);
                }
            }
        }
    }
}
