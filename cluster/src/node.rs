//! One broker's part in the cluster's control plane.
//!
//! Owns: the dispatch of inputs, and the order of writing, sending and applying.
//! Never: applies or acknowledges anything before its writes are durable.
//! Invariants: the log is written only when the outputs are polled, so a batch of inputs shares one write.
//! Source: docs/design/metadata.md#the-node, ADR-0037.

mod agent;
mod apply;
mod boot;
mod cores;
mod levels;
mod progress;
mod proposals;
mod quorum;

use std::sync::Arc;

use broker::controller::{Event, Process};
use broker::metadata::Image;
use broker::metadata::membership::broker_of;
use model::fatal::{Fatal, Reason};
use model::ids::BrokerId;
use model::prng::Prng;
use model::time::{Instant, Now};
use raft_host::{Files, HostConfig, RaftHost, Ready};

use crate::directory::{self, OpenError, load_image_as};
use crate::election::FastElection;
use crate::frame::{Frame, Hello, Verdict};
use crate::lane::WriteLane;
use crate::limits::{ELECTION_TICKS, HEARTBEAT_TICKS, TICK};
use crate::links::{Links, News};
use crate::ports::{Input, Lane, Level, NodeConfig, Output, Outputs, StartError, Written};
use proposals::Asker;

/// The pure machine of the control core.
#[derive(Debug)]
pub struct Node {
    config: NodeConfig,
    now: Instant,
    prng: Prng,
    out: Outputs,
    /// Whether an input has come since the pending work was last done.
    has_work: bool,
    has_failed: bool,
    host: RaftHost,
    /// The work that follows the writes on the log's lane.
    ready: Option<Ready>,
    log_lane: WriteLane,
    snapshot_lane: WriteLane,
    /// The index of the snapshot that is being written.
    snapshot: Option<u64>,
    image: Arc<Image>,
    /// The index and hash of the last image that was hashed.
    hash: Option<(u64, u64)>,
    links: Links,
    tick_at: Instant,
    ping_at: Instant,
    /// When a leader that loses its vote may try to hand over.
    transfer_at: Instant,
    election: Option<FastElection>,
    progress: progress::Progress,
    proposals: proposals::Proposals,
    cores: cores::Cores,
    boot: boot::Boot,
    hosted: agent::Hosted,
    stop: quorum::Stop,
    /// The term in which this node last proposed the record of a rehearsal.
    rehearsed_in: u64,
}

impl Node {
    /// Resumes a node from the files of its metadata log. Poll the outputs next.
    ///
    /// # Errors
    /// The files are damaged, or they belong to another broker or cluster.
    pub fn open(config: NodeConfig, files: &Files, now: Now) -> Result<Self, OpenError> {
        let now = now.instant;
        let restored = directory::read(files, &config.broker)?;
        let image = match &restored.snapshot {
            Some(snapshot) => load_image_as(config.broker.release, snapshot)?,
            None => Image::default(),
        };
        let host_config = HostConfig {
            identity: restored.hard_state.identity.clone(),
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: HEARTBEAT_TICKS,
            seed: config.seed,
            snapshot_entries: config.snapshot_entries,
            log_file_bytes: config.log_file_bytes,
        };
        let host = RaftHost::new(host_config, &restored)
            .map_err(|error| OpenError::Config(error.to_string()))?;
        let mut prng = Prng::new(config.seed);
        let hello = Hello {
            raft_id: host.id(),
            incarnation: prng.bytes16(),
            first_sequence: host.durable_sequence(),
            address: config.peer_address.clone(),
            highest_level: config.broker.release.levels.highest,
        };
        let mut node = Self {
            now,
            prng,
            out: directory::describe(&restored),
            has_work: true,
            has_failed: false,
            boot: boot::Boot::new(host.committed()),
            host,
            ready: None,
            log_lane: WriteLane::new(Lane::Log, config.stall_fence),
            snapshot_lane: WriteLane::new(Lane::Snapshot, config.stall_fence),
            snapshot: None,
            image: Arc::new(image),
            hash: None,
            links: Links::new(now, &config, hello),
            tick_at: now,
            ping_at: now,
            transfer_at: now,
            election: None,
            progress: progress::Progress::default(),
            proposals: proposals::Proposals::default(),
            cores: cores::Cores::default(),
            hosted: agent::Hosted::default(),
            stop: quorum::Stop::Running,
            rehearsed_in: 0,
            config,
        };
        node.log_lane.begin(now, restored.writes, &mut node.out);
        node.links.handle_image(&node.image);
        Ok(node)
    }

    /// Takes an input. Proposals share a write if no output is polled between them.
    pub fn handle(&mut self, now: Now, input: Input) {
        if self.has_failed {
            return;
        }
        (self.now, self.links.now, self.has_work) = (now.instant, now.instant, true);
        match input {
            Input::Timeout => self.handle_timeout(),
            Input::Written(lane, written) => self.handle_written(lane, written),
            Input::Attached => self.handle_attached(),
            Input::Proposal(proposal) => self.handle_wish(proposal),
            Input::Applied(index) => self.cores.applied = self.cores.applied.max(index),
            Input::FirstUser(credentials) => self.boot.handle_first_user(credentials),
            Input::Listening(address) => self.links.hello.address = Some(address),
            Input::Sighted(broker, address) => self.links.handle_sighted(broker, address),
            Input::Request { id, command } => self.propose(Asker::Shell(id), &command),
            Input::Opened {
                link,
                peer,
                is_dialed,
            } => self.links.handle_opened(link, (peer, is_dialed)),
            Input::Frame { link, bytes } => self.links.handle_frame(link, &bytes),
            Input::Closed { link, ending } => self.links.handle_closed(link, ending),
            Input::DialFailed { peer, ending } => self.links.handle_dial_failed(peer, ending),
            Input::Stop => self.handle_stop(),
        }
        self.take_news();
    }

    /// The next task for the shell.
    pub fn poll_output(&mut self) -> Option<Output> {
        while !self.has_failed && std::mem::take(&mut self.has_work) {
            self.work();
        }
        if self.has_failed {
            let output = self.out.pop_front()?;
            if matches!(output, Output::Fatal(_) | Output::StartFailed(_)) {
                self.out.clear();
            }
            return Some(output);
        }
        self.links.out.pop_front().or_else(|| self.out.pop_front())
    }

    /// The time of the next [`Input::Timeout`]. It is valid after the outputs were polled.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let election = self.election.as_ref().filter(|_| self.log_lane.is_idle());
        let all = [
            self.log_lane.poll_timeout(),
            self.snapshot_lane.poll_timeout(),
            self.is_ticking().then_some(self.tick_at),
            election.map(|election| election.due),
            self.hosted.poll_timeout(),
        ];
        all.into_iter().flatten().min().filter(|_| !self.has_failed)
    }

    /// The metadata as of the last applied entry.
    #[must_use]
    pub fn image(&self) -> &Arc<Image> {
        &self.image
    }

    /// Whether this node leads the quorum and has applied all earlier terms.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.host.is_ready_leader()
    }

    /// The state of Raft, for the checks of a simulation.
    #[must_use]
    pub fn raft(&self) -> &RaftHost {
        &self.host
    }

    /// One round of pending work. It sets `has_work` if another is needed.
    fn work(&mut self) {
        self.take_news();
        self.advance_agent();
        self.advance_boot();
        self.advance_quorum();
        self.advance_rehearsal();
        self.advance_proposals();
        self.cores.release_answers(&mut self.out);
        if !self.log_lane.is_idle() || self.has_failed {
            return;
        }
        self.advance_snapshot();
        let Some(mut ready) = self.host.poll_ready() else {
            return self.advance_election();
        };
        self.send_raft(std::mem::take(&mut ready.messages));
        self.log_lane
            .begin(self.now, std::mem::take(&mut ready.writes), &mut self.out);
        self.ready = Some(ready);
        self.finish_ready();
    }

    /// A broker needs ticks only once it can have peers.
    fn is_ticking(&self) -> bool {
        self.links.hello.address.is_some()
            || !self.is_sole_voter()
            || self.image.membership().is_founded()
    }

    fn handle_timeout(&mut self) {
        let log = self.log_lane.handle_timeout(self.now, &mut self.out);
        let snapshot = self.snapshot_lane.handle_timeout(self.now, &mut self.out);
        if let Err(fatal) = log.and(snapshot) {
            return self.fail(Output::Fatal(fatal));
        }
        // A pause of any length counts as one tick, so a node that wakes listens before it campaigns.
        if self.is_ticking() && self.now >= self.tick_at {
            self.tick_at = self.now.after(TICK);
            self.links.tick();
            self.tick_quorum();
            self.tick_proposals();
        }
        if self
            .hosted
            .poll_timeout()
            .is_some_and(|due| due <= self.now)
        {
            self.tell(Event::Tick);
        }
    }

    fn handle_written(&mut self, lane: Lane, written: Written) {
        match (lane, written) {
            (Lane::Log, Written::NoRoom { cause, .. }) if !self.boot.is_started => {
                self.fail(Output::StartFailed(StartError::NoRoom(cause)));
            }
            (Lane::Log, written) => {
                self.log_lane
                    .handle_written(self.now, &written, &mut self.out);
                self.finish_ready();
            }
            (Lane::Snapshot, written) => {
                self.snapshot_lane
                    .handle_written(self.now, &written, &mut self.out)
            }
        }
    }

    fn take_news(&mut self) {
        while let Some(news) = self.links.news.pop_front() {
            match news {
                News::Up(broker, incarnation) => {
                    self.host.handle_connected();
                    self.hasten_election();
                    self.tell(Event::PeerUp(Process {
                        broker,
                        incarnation,
                    }));
                }
                News::Lost(node) => {
                    self.host.handle_undelivered(node);
                    self.abandon_proposals(broker_of(node));
                }
                News::Down(broker) => {
                    self.suspect_leader(broker);
                    self.tell(Event::PeerDown(broker));
                }
                News::SnapshotDelivered(node) => self.host.handle_snapshot_delivered(node),
                News::Frame(from, frame) => self.take_frame(from, frame),
            }
        }
    }

    fn take_frame(&mut self, from: BrokerId, frame: Frame) {
        match frame {
            Frame::Raft(bytes) => self.take_raft(from, &bytes),
            Frame::Ping(ping) if self.host.leader().map(broker_of) == Some(from) => {
                self.progress.learn(self.now, &ping);
            }
            Frame::Expel(verdict) => self.leave(verdict),
            Frame::Level(level) => self.take_level(level),
            Frame::Propose(ticket, data) => self.take_forwarded(from, ticket, data),
            Frame::Placed(ticket, position) => self.take_placement(ticket, Ok(position)),
            Frame::Declined(ticket, why) => self.take_placement(ticket, Err(why)),
            Frame::Agent(bytes) => self.take_agent_frame(from, bytes),
            Frame::Hello(_)
            | Frame::Ping(_)
            | Frame::Bye
            | Frame::Chunk { .. }
            | Frame::ChunkTaken => {}
        }
    }

    fn leave(&mut self, why: Verdict) {
        self.refuse_to_run(&why.to_string());
    }

    fn refuse_to_run(&mut self, why: &str) {
        let what = format!(
            "broker {} cannot take part in the cluster: {why}",
            self.config.broker.broker
        );
        self.fail(Output::Fatal(Fatal::new(Reason::Expelled, what)));
    }

    /// Ends the node. `last` is its last output.
    fn fail(&mut self, last: Output) {
        self.has_failed = true;
        self.out.push_back(last);
    }

    fn log(&mut self, level: Level, line: String) {
        self.out.push_back(Output::Log(level, line));
    }
}
