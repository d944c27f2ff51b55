//! The control core of a simulated node.
//!
//! Owns: the rounds of `cluster::Node`, and its writes.
//! Never: completes a write at once.
//! Invariants: the ground truth sees every image and every vote before it leaves the node.
//! Source: docs/design/metadata.md#raft.

use broker::CoreMessage;
use broker::ports::Notice;
use bytes::Bytes;
use cluster::frame::Frame;
use cluster::{Ending, Input, Lane, Output, StartError, Written};
use model::fatal::{Fatal, Reason};
use model::time::{Instant, Now};
use raft_host::Write;

use super::{Fleet, Process};
use crate::swarm::net::{Address, CONTROL, Event, Mail, Packet, Socket, node_of};
use crate::swarm::notes::{Detail, Rare};
use crate::swarm::plan::Fault;

/// The pause of a supervisor after a failed start.
const RESTART_MS: u64 = 500;

impl Fleet {
    /// Returns when the next round is due.
    pub(super) fn run_control(
        &mut self,
        process: &mut Process,
        at: Address,
        now: Now,
    ) -> Result<Option<Instant>, Fatal> {
        while let Some(Mail::Node(input)) = process.threads[CONTROL].inbox.pop_front() {
            process.node.handle(now, input);
        }
        if process
            .node
            .poll_timeout()
            .is_some_and(|due| due <= now.instant)
        {
            process.node.handle(now, Input::Timeout);
        }
        while let Some(output) = process.node.poll_output() {
            self.obey_node(process, (at, now), output)?;
        }
        self.check_level(at, process);
        if process.node.image().index() > self.truth.image.index() {
            self.truth
                .observe_image(at.node, process.node.image(), &mut self.notes);
        }
        if let Err(property) =
            self.truth
                .quorum
                .observe(at.node, process.node.raft(), &mut self.notes)
        {
            self.notes.fail(property, at);
        }
        let (configuration, voters) = (
            process.node.raft().configuration(),
            &mut self.machines[at.node].voters,
        );
        voters.clear();
        voters.extend(
            configuration
                .voters
                .iter()
                .filter(|_| !configuration.is_joint()),
        );
        Ok(process.node.poll_timeout())
    }

    pub(super) fn complete_writes(&mut self, at: Address, lane: Lane) {
        let Some(process) = self.process(at) else {
            return;
        };
        let writes = std::mem::take(&mut process.writes[lane as usize]);
        let room = self.disk(at.node).room().unwrap_or(u64::MAX);
        let done = writes
            .iter()
            .take_while(|write| new_bytes(write) <= room)
            .count();
        self.machines[at.node].raft.exec_all(&writes[..done]);
        let written = if done == writes.len() {
            Written::All
        } else {
            self.notes.reach(Rare::NoRoomForRaft, at.node);
            Written::NoRoom {
                done,
                cause: "the disk is full".to_owned(),
            }
        };
        self.deliver(at, Mail::Node(Input::Written(lane, written)));
    }

    fn obey_node(
        &mut self,
        process: &mut Process,
        (at, now): (Address, Now),
        output: Output,
    ) -> Result<(), Fatal> {
        match output {
            Output::Write(lane, writes) => {
                let before = std::mem::replace(&mut process.writes[lane as usize], writes);
                assert!(before.is_empty(), "a lane has one write in flight");
                let done = self.disk_done(at);
                self.net.events.push(done, Event::Written(at, lane));
            }
            Output::Dial { peer, .. } => self.dial(at, (node_of(peer), CONTROL)),
            Output::Send { link, bytes } => {
                self.inspect(at, Socket(link.0), &bytes);
                self.net.send(Socket(link.0), Packet::Frame(bytes));
            }
            Output::Close(link) => self.net.send(Socket(link.0), Packet::Close(Ending::Other)),
            Output::FirstUser => process.node.handle(now, Input::FirstUser(Vec::new())),
            Output::Started(image) => {
                self.truth.observe_image(at.node, &image, &mut self.notes);
                self.start_cores(process, (at, now), &image);
                self.post(process, [at, at], Mail::Node(Input::Attached));
            }
            Output::Serving => {
                process.is_serving = true;
                self.note_serving(at.node);
            }
            Output::StartFailed(StartError::NoRoom(cause)) => {
                process.doom = Some((Fault::FillDisk, RESTART_MS));
                return Err(Fatal::new(Reason::RaftStorageFailed, cause));
            }
            Output::StartFailed(error) => self
                .notes
                .fail("L a node cannot start", format_args!("{at}: {error:?}")),
            Output::Image(_) => {}
            Output::Cores(message) => self.tell_cores(process, at, &message),
            Output::Core(shard, message) => {
                if let CoreMessage::Notice(Notice::Registered(epoch)) = message {
                    self.truth.observe_registration(at.node, epoch);
                    self.notes.reach(Rare::Registered, at.node);
                }
                self.post(
                    process,
                    [at, at.on(shard.get())],
                    Mail::Shard(broker::Input::Control(message)),
                );
            }
            Output::Answer { id, result } => self.handle_answer(id, result),
            Output::Log(level, line) => self.notes.trace(format_args!("{at} {level:?}: {line}")),
            Output::Stopped => self.tell_cores(process, at, &CoreMessage::Shutdown),
            Output::Fatal(fatal) => return Err(fatal),
        }
        Ok(())
    }

    fn tell_cores(&mut self, process: &mut Process, at: Address, message: &CoreMessage) {
        if let CoreMessage::Delta { image, changes, .. } = message {
            self.truth.observe_image(at.node, image, &mut self.notes);
            if changes.contains(&broker::metadata::Change::Everything) {
                self.notes.reach(Rare::SnapshotInstalled, at.node);
            }
        }
        for core in 0..process.cores.len() {
            self.post(
                process,
                [at, at.on(core)],
                Mail::Shard(broker::Input::Control(message.clone())),
            );
        }
    }

    fn inspect(&mut self, at: Address, socket: Socket, bytes: &Bytes) {
        let frame = Frame::decode(bytes);
        let message = if let Ok(Frame::Raft(message)) = &frame {
            raft_host::peek(message)
        } else {
            None
        };
        if self.notes.detail == Detail::Frames {
            let to = self.net.end(socket.other()).owner;
            let text = message
                .as_ref()
                .map_or_else(|| format!("{frame:?}"), |message| format!("{message:?}"));
            self.notes.trace(format_args!("{at} > {to} {text:.200}"));
        }
        if let Some(answer) =
            message.filter(|message| message.kind == "append response" && !message.is_rejected)
            && self.truth.quorum.observe_acknowledgement(&answer)
        {
            self.notes.reach(Rare::EntryAcknowledged, at.node);
        }
        if let Some(vote) =
            message.filter(|message| message.kind == "vote response" && !message.is_rejected)
        {
            self.notes.reach(Rare::Vote, at.node);
            if let Err(property) = self
                .truth
                .quorum
                .observe_vote(&vote, &self.machines[at.node].raft)
            {
                self.notes.fail(property, format_args!("{vote:?}"));
            }
        }
    }
}

/// The free space that a write needs. Files are preallocated.
fn new_bytes(write: &Write) -> u64 {
    match write {
        Write::Create { len, .. } => *len,
        Write::Replace { bytes, .. } => bytes.len() as u64,
        Write::WriteAt { .. } | Write::Remove { .. } => 0,
    }
}
