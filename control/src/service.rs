//! The loop around `cluster::Node`.
//!
//! Owns: moving the node's inputs and outputs between mailbox, links, writer threads and data cores.
//! Never: decides anything about the quorum or the metadata; waits for a disk, a peer or a data core.
//! Invariants: a failed write ends the loop; a stop waits for the writes in flight; an idle single broker never wakes.
//! Source: ADR-0038, docs/design/runtime.md#threads.

use std::sync::Arc;
use std::time::Duration;

use api::fault::Fault;
use broker::metadata::Image;
use broker::{Proposal, Wish};
use cluster::{Ending, Input, Lane, Level, LinkId, Node, NodeConfig, Output, Written};
use crossbeam_channel::Sender;
use model::fatal::{Fatal, Reason};
use model::time::Now;
use raft_host::Write;

use crate::admission::Admission;
use crate::cut::Cut;
use crate::directory::{Carried, RaftDirectory};
use crate::links::{Cause, Event, Links};
use crate::mailbox::{MAIL_MAX, Mail, Mailbox, Port};
use crate::outbox::Outbox;
use crate::runtime::Runtime;
use crate::settings::{ControlConfig, ControlError};
use crate::worker::Worker;

/// Events of links in one turn, so that a busy peer cannot starve the timers.
const EVENTS_MAX: usize = 1_024;

/// What the main thread waits for.
#[derive(Debug)]
pub(crate) enum Stage {
    /// The data cores may start from this image.
    Started(Arc<Image>),
    Serving,
    HandedOver,
    /// The broker will not serve.
    Failed(ControlError),
}

type Writer = Worker<RaftDirectory, Result<Carried, ControlError>>;

pub(crate) struct Service {
    config: Arc<ControlConfig>,
    node: Node,
    mailbox: Mailbox,
    links: Links,
    cut: Cut,
    outbox: Outbox,
    admission: Admission,
    log: Writer,
    snapshots: Writer,
    reached: Sender<Stage>,
    is_serving: bool,
    is_stopping: bool,
}

impl Service {
    /// Reads the metadata log, and opens the links of a member. Blocks.
    pub(crate) fn open(
        mut config: ControlConfig,
        port: &Port,
        mailbox: Mailbox,
        reached: Sender<Stage>,
    ) -> Result<Self, ControlError> {
        let first = cluster::found(config.broker.broker, &config.broker.cluster_id);
        let directory = RaftDirectory::open(&config.data_dir, &first)?;
        let node = Node::open(node_config(&config), &directory.load()?, (config.clock)())?;
        let member = config.member.take();
        let config = Arc::new(config);
        let mut admission = Admission::new(Arc::clone(&config), port);
        if let Some((keys, peer)) = member {
            admission.listen(keys, peer)?;
        } else if !node
            .quorum()
            .voters
            .iter()
            .map(|voter| voter.broker)
            .eq([config.broker.broker])
        {
            return Err(admission.missing_key());
        }
        // Both threads start now: a limit on threads must fail the start and not a later write.
        let writer = |name| {
            let mut writer = Worker::new(name, directory.duplicate(), port.clone());
            writer
                .start()
                .map(|()| writer)
                .map_err(|error| ControlError::system("helper thread of the control core", error))
        };
        Ok(Self {
            config,
            node,
            mailbox,
            links: port.links().clone(),
            cut: Cut::default(),
            outbox: Outbox::default(),
            admission,
            log: writer("control-log")?,
            snapshots: writer("control-snap")?,
            reached,
            is_serving: false,
            is_stopping: false,
        })
    }

    /// Serves until it is told to stop or cannot go on.
    pub(crate) async fn serve(mut self, runtime: &Runtime) {
        let fatal = match self.run(runtime).await {
            Ok(()) => return,
            Err(error) if !self.is_serving => return self.reach(Stage::Failed(error)),
            Err(ControlError::Fatal(fatal)) => fatal,
            Err(error) => Fatal::new(Reason::RaftStorageFailed, error.to_string()),
        };
        tracing::error!(reason = ?fatal.reason, detail = fatal.detail, "the control core cannot go on");
        (self.config.on_fatal)(&fatal);
    }

    async fn run(&mut self, runtime: &Runtime) -> Result<(), ControlError> {
        let broken = |error: std::io::Error| Fatal::new(Reason::RingFailed, error.to_string());
        let event = self
            .mailbox
            .event()
            .and_then(|event| runtime.register_event(event))
            .map_err(broken)?;
        loop {
            self.mailbox.reset();
            self.take_inputs()?;
            while let Some(output) = self.node.poll_output() {
                self.exec(output)?;
            }
            while let Some((shard, answer)) = self.admission.poll_answer() {
                self.outbox.push(shard, answer);
            }
            self.outbox.flush()?;
            if self.is_stopping && self.log.unfinished() + self.snapshots.unfinished() == 0 {
                return Ok(());
            }
            if self.mailbox.is_empty() && !self.links.has_events() {
                event.wait(self.timeout()).await.map_err(broken)?;
            }
        }
    }

    /// Frames come before the timeout, so that a late turn does not take a peer for silent.
    fn take_inputs(&mut self) -> Result<(), ControlError> {
        for lane in [Lane::Log, Lane::Snapshot] {
            let written = match self.writer(lane).poll_result().transpose()? {
                None => continue,
                Some(Carried::All) => Written::All,
                Some(Carried::UpTo { done, cause }) => Written::NoRoom {
                    done,
                    cause: cause.to_string(),
                },
            };
            self.feed(Input::Written(lane, written));
        }
        for _ in 0..EVENTS_MAX {
            let Some(event) = self.links.poll_event() else {
                break;
            };
            if self.cut.admits(&event) {
                self.handle_event(event);
            }
        }
        for _ in 0..MAIL_MAX {
            let Some(mail) = self.mailbox.try_receive() else {
                break;
            };
            self.handle_mail(mail);
        }
        self.admission.take_results(&mut self.node);
        self.feed(Input::Applied(self.mailbox.applied_by_all()));
        if self
            .node
            .poll_timeout()
            .is_some_and(|due| due <= self.now().instant)
        {
            self.feed(Input::Timeout);
        }
        Ok(())
    }

    fn handle_mail(&mut self, mail: Mail) {
        match mail {
            Mail::Propose(Proposal {
                shard,
                id,
                wish: Wish::Invite(ttl),
            }) => {
                self.admission
                    .handle_invite(&mut self.node, (shard, id), ttl);
            }
            Mail::Propose(proposal) => self.feed(Input::Proposal(proposal)),
            Mail::Attach(cores) => {
                assert!(
                    cores.len() == self.mailbox.shards(),
                    "every core of this process is attached"
                );
                self.links.attach(cores.clone());
                self.outbox.attach(cores);
                self.feed(Input::Attached);
            }
            Mail::Sighted(each) => {
                for (broker, address) in each {
                    self.feed(Input::Sighted(broker, address.to_string()));
                }
            }
            Mail::Inflict(Fault::Pause, lifted) => {
                self.links.pause(lifted.clone());
                lifted.iter().for_each(drop);
            }
            Mail::Inflict(fault, _) => self.cut.begin(fault),
            Mail::Lift => {
                for link in self.cut.end() {
                    self.links.close(link);
                    let (link, ending) = (LinkId(link), Ending::Other);
                    self.feed(Input::Closed { link, ending });
                }
            }
            Mail::HandOver => self.feed(Input::Stop),
            Mail::Stop => {
                // Without peers no new entries arrive, so the writes come to an end.
                self.links.stop();
                self.is_stopping = true;
            }
        }
    }

    fn handle_event(&mut self, event: Event) {
        let ending = |cause| match cause {
            Cause::Broken => Ending::Reset,
            Cause::Other => Ending::Other,
        };
        let input = match event {
            Event::Opened {
                link,
                broker,
                is_dialed,
                ..
            } => Input::Opened {
                link: LinkId(link),
                peer: broker,
                is_dialed,
            },
            Event::Frame { link, frame } => Input::Frame {
                link: LinkId(link),
                bytes: frame,
            },
            Event::Closed { link, cause } => Input::Closed {
                link: LinkId(link),
                ending: ending(cause),
            },
            Event::DialFailed { broker, cause, .. } => Input::DialFailed {
                peer: broker,
                ending: ending(cause),
            },
            Event::Join {
                link,
                from,
                request,
                ..
            } => {
                return self
                    .admission
                    .handle_join(self.node.image(), (link, from), &request);
            }
        };
        self.feed(input);
    }

    fn exec(&mut self, output: Output) -> Result<(), ControlError> {
        match output {
            Output::Write(lane, writes) => self.write(lane, writes)?,
            Output::Dial { peer, address } => self.links.dial(peer, &address),
            Output::Send { link, .. } if self.cut.drops(link.0) => {}
            Output::Send { link, bytes } => self.links.send(link.0, bytes),
            Output::Close(link) => {
                self.cut.forget(link.0);
                self.links.close(link.0);
            }
            Output::FirstUser => self.make_first_user()?,
            Output::Started(image) => {
                self.admission.ensure_key(&mut self.node)?;
                self.admission.check_address(&image)?;
                self.publish(&image);
                self.reach(Stage::Started(image));
            }
            Output::Serving => {
                self.is_serving = true;
                self.reach(Stage::Serving);
            }
            Output::StartFailed(error) => return Err(error.into()),
            Output::Image(image) => self.publish(&image),
            Output::Cores(message) => self.outbox.push_all(&message),
            Output::Core(shard, message) => self.outbox.push(shard, message),
            Output::Answer { id, result } => {
                self.admission.handle_answer(&mut self.node, id, result)
            }
            Output::Log(Level::Info, line) => tracing::info!("{line}"),
            Output::Log(Level::Warn, line) => tracing::warn!("{line}"),
            Output::Log(Level::Error, line) => tracing::error!("{line}"),
            Output::Stopped => self.reach(Stage::HandedOver),
            Output::Fatal(fatal) => return Err(fatal.into()),
        }
        Ok(())
    }

    fn write(&mut self, lane: Lane, writes: Vec<Write>) -> Result<(), ControlError> {
        let writer = self.writer(lane);
        assert!(writer.unfinished() == 0, "a lane has one write at a time");
        let submitted = writer.submit(move |directory| directory.exec_all(&writes));
        submitted.map_err(|error| ControlError::system("write of the metadata log", error))
    }

    fn make_first_user(&mut self) -> Result<(), ControlError> {
        let made = self
            .config
            .first_user
            .as_ref()
            .map(|make| make(self.node.image()))
            .transpose();
        let made =
            made.map_err(|error| ControlError::system("creation of the first user", error))?;
        self.feed(Input::FirstUser(made.unwrap_or_default()));
        Ok(())
    }

    /// The links learn of a member before the cores do, because the outbox is flushed last.
    fn publish(&mut self, image: &Arc<Image>) {
        self.admission.handle_image(image);
        (self.config.on_image)(image);
    }

    fn timeout(&self) -> Option<Duration> {
        let due = self
            .node
            .poll_timeout()
            .map(|due| due.since(self.now().instant));
        due.into_iter().chain(self.outbox.retry()).min()
    }

    fn writer(&mut self, lane: Lane) -> &mut Writer {
        match lane {
            Lane::Log => &mut self.log,
            Lane::Snapshot => &mut self.snapshots,
        }
    }

    fn feed(&mut self, input: Input) {
        self.node.handle(self.now(), input);
    }

    fn now(&self) -> Now {
        (self.config.clock)()
    }

    fn reach(&self, stage: Stage) {
        // The main thread may have given up on the start.
        drop(self.reached.send(stage));
    }
}

fn node_config(config: &ControlConfig) -> NodeConfig {
    let member = config.member.as_ref();
    NodeConfig {
        broker: Arc::clone(&config.broker),
        endpoint: config.endpoint.clone(),
        shards: config.shards,
        is_clean: config.is_clean,
        disk: config.disk,
        peer_address: member.map(|(_, peer)| peer.advertised.clone()),
        seeds: member
            .map(|(keys, _)| keys.seeds.clone())
            .unwrap_or_default(),
        seed: config.seed,
        snapshot_entries: config.snapshot_entries,
        log_file_bytes: raft_host::limits::LOG_FILE_BYTES,
        chunk_bytes: cluster::CHUNK_BYTES,
        stall_fence: config.stall_fence,
        has_first_user: config.first_user.is_some(),
    }
}
