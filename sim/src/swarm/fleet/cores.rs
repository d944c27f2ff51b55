//! The data cores of a simulated node.
//!
//! Owns: the rounds of a `Shard` and its sessions, and the tap that finds the batches in its writes.
//! Never: lets a core apply metadata before the ground truth has seen what it did under the older image.
//! Invariants: every round ends with `Input::RoundEnd`.
//! Source: docs/design/runtime.md#contracts.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use api::{Caller, Command, Origin, Ticket};
use broker::metadata::{Image, MetadataCommand, ReplicaCommand};
use broker::peer::{FlowLimits, PeerOutput, message};
use broker::{CoreMessage, Input, Output, Router, Shard, ShardConfig, Wish};
use bytes::Bytes;
use cluster::Ending;
use model::fatal::Fatal;
use model::ids::{ConnectionId, MetaIndex, ShardId, TopicPartition};
use model::prng::Prng;
use model::time::{Instant, Now};
use storage::format::frame::{DecodedGroup, FRAME_BYTES, Frame, FrameKind};
use storage::format::journal::{self, Entry};
use storage::format::layout::parse_partition;
use storage::format::segment::{GROUP_HEADER_BYTES, GroupHeader};
use storage::{Io, IoError, IoId, IoOutcome, Store, StoreConfig};

use super::{Fleet, Process};
use crate::served::{Served, Stimulus};
use crate::swarm::net::{Address, CONTROL, Event, Mail, Packet, Socket, node_of};
use crate::swarm::notes::{Detail, Rare};
use crate::swarm::plan::{Fault, pick};
use crate::swarm::truth::{Batch, batches_of};

pub(super) struct Core {
    shard: Shard,
    sessions: BTreeMap<Socket, Served>,
    /// The offsets that each write in flight holds.
    writing: BTreeMap<IoId, Vec<(TopicPartition, Range<u64>)>>,
    applied: MetaIndex,
    pub(super) has_stopped: bool,
}

impl Fleet {
    /// The completed scrubs of every running core.
    pub(in crate::swarm) fn scrubs(&self) -> Vec<u64> {
        let processes = self.machines.iter().flat_map(|machine| &machine.process);
        let cores = processes.flat_map(|process| &process.cores);
        cores
            .map(|core| core.shard.store().meters().scrubs.get())
            .collect()
    }

    /// Whether a node's store knows a hole in a partition, whatever the metadata says.
    pub(in crate::swarm) fn is_holed(&self, node: usize, tp: TopicPartition) -> bool {
        let mut cores = self.machines[node]
            .process
            .iter()
            .flat_map(|process| &process.cores);
        cores.any(|core| {
            let store = core.shard.store();
            let summary = store.log_of(tp).and_then(|log| store.summary(log));
            summary.is_some_and(|summary| summary.health.is_holed)
        })
    }

    /// Hands a command to a node as its gateway would. A node that does not serve never answers.
    pub(in crate::swarm) fn submit_as_guest(&mut self, node: usize, command: Command) -> Ticket {
        self.tickets += 1;
        let (ticket, machine) = (Ticket(self.tickets), &self.machines[node]);
        let process = machine.process.as_ref().filter(|one| one.is_serving);
        if let Some(core) = process.and_then(|process| process.cores.first()) {
            let image = Arc::clone(core.shard.image());
            let owner = Router::new(ShardId::new(0), machine.cores, image).owner(&command);
            let (to, caller) = (self.address(node).on(owner.get()), Caller::guest(owner, 1));
            self.trace_message(to, "is asked", &command);
            let origin = Origin { caller, ticket };
            let mail = Box::new(Mail::Shard(Input::Command { origin, command }));
            let soon = self.net.within_us(1_000);
            self.net.events.push(soon, Event::Post(to, mail));
        }
        ticket
    }

    pub(super) fn start_cores(
        &mut self,
        process: &mut Process,
        (at, now): (Address, Now),
        image: &Arc<Image>,
    ) {
        for recovered in std::mem::take(&mut process.recovered) {
            let (shard, prng) = (recovered.shard, &mut self.net.prng);
            let store = Store::open(small_store(shard, prng), recovered, now);
            let config = ShardConfig {
                shard,
                shards: self.machines[at.node].cores,
                broker: Arc::clone(&process.config),
                seed: prng.next_u64(),
                secret: [0; 32],
            };
            let mut core = Shard::new(config, store, Arc::clone(image), now);
            if prng.chance(1, 2) {
                core.limit_flow(FlowLimits {
                    window_bytes: 4 << 10,
                    shared_window_bytes: 2 << 10,
                    read_bytes: 1 << 10,
                    gain_bytes_per_s: 256 << 10,
                });
            }
            // The disk's id is drawn already, so this changes no other seed.
            if !self.machines[at.node].disk_id[0].is_multiple_of(4) {
                core.checkpoint_after(1 << 10);
            }
            process.cores.push(Core {
                shard: core,
                sessions: BTreeMap::new(),
                writing: BTreeMap::new(),
                applied: image.index(),
                has_stopped: false,
            });
            self.observe(process, at.on(shard.get()));
            self.post(
                process,
                [at, at.on(shard.get())],
                Mail::Shard(Input::Timeout),
            );
        }
    }

    /// Returns when the next round is due.
    pub(super) fn run_core(
        &mut self,
        process: &mut Process,
        at: Address,
        now: Now,
    ) -> Result<Option<Instant>, Fatal> {
        let (core, inbox) = (
            &process.cores[at.thread],
            &mut process.threads[at.thread].inbox,
        );
        if core.has_stopped {
            return Ok(None);
        }
        let is_due = |due: Option<Instant>| due.is_some_and(|due| due <= now.instant);
        let sessions = core
            .sessions
            .iter()
            .filter(|(_, served)| is_due(served.poll_timeout()));
        inbox.extend(sessions.map(|(socket, _)| Mail::Session(*socket, Stimulus::Timeout)));
        inbox.extend(is_due(core.shard.poll_timeout()).then_some(Mail::Shard(Input::Timeout)));
        while !process.threads[at.thread].inbox.is_empty() {
            let fed = self.feed_round(process, at, now);
            self.observe(process, at);
            for (ticket, reply) in std::mem::take(&mut self.answers) {
                self.judge_answer(at.node, ticket, &reply);
            }
            fed?;
        }
        let core = &process.cores[at.thread];
        Ok(core
            .sessions
            .values()
            .filter_map(Served::poll_timeout)
            .chain(core.shard.poll_timeout())
            .min())
    }

    pub(super) fn complete_io(&mut self, at: Address, id: IoId) {
        let Some(process) = self.process(at) else {
            return;
        };
        let written = process.cores[at.thread].writing.remove(&id);
        let outcome = if written.is_some() && matches!(process.doom, Some((Fault::WriteError, _))) {
            // The write stays in flight, so any part of it may be on the disk after the process has ended.
            Some(IoOutcome::Failed(IoError::Device(5)))
        } else {
            for (tp, offsets) in written.unwrap_or_default() {
                if let Some(partition) = self.truth.partitions.get_mut(&tp) {
                    partition.replicas[at.node].observe_durable(offsets);
                }
            }
            self.try_botch(at, id)
                .or_else(|| self.disk(at.node).complete(at.shard(), id))
        };
        if let (Some(IoOutcome::Failed(IoError::NoSpace)), Some(process)) =
            (&outcome, self.process(at))
        {
            process.has_lacked_room = true;
            self.notes.reach(Rare::NoRoomForLogs, at.node);
        }
        if let Some(outcome) = outcome {
            self.deliver(at, Mail::Shard(Input::Io { id, outcome }));
        }
    }

    fn feed_round(&mut self, process: &mut Process, at: Address, now: Now) -> Result<(), Fatal> {
        while let Some(mail) = process.threads[at.thread].inbox.pop_front() {
            match mail {
                Mail::Shard(input) => self.feed(process, (at, now), input)?,
                Mail::Session(socket, stimulus) => self.serve(process, (at, now), socket, stimulus),
                Mail::Node(_) => model::invariant!("a data core gets no input of the control core"),
            }
        }
        self.feed(process, (at, now), Input::RoundEnd)
    }

    fn feed(
        &mut self,
        process: &mut Process,
        (at, now): (Address, Now),
        input: Input,
    ) -> Result<(), Fatal> {
        if matches!(input, Input::Control(CoreMessage::Delta { .. })) {
            self.observe(process, at);
        }
        process.cores[at.thread].shard.handle(now, input)?;
        while let Some(output) = process.cores[at.thread].shard.poll_output() {
            self.obey_shard(process, at, output);
        }
        Ok(())
    }

    fn observe(&mut self, process: &Process, at: Address) {
        let shard = &process.cores[at.thread].shard;
        for (tp, view) in shard.replicas() {
            if let Some(partition) = self.truth.partitions.get_mut(&tp) {
                partition.observe(at, shard, &view, &mut self.notes);
                let now_ms = self.net.events.now().wall.as_millis();
                if let Err(property) = partition.judge_delays(now_ms, &self.skew_ms) {
                    self.notes
                        .fail(property, format_args!("{at} of {partition}"));
                }
            } else if shard.image().is_deleted(tp.topic) {
                self.notes
                    .fail("S23 a core keeps a replica of a deleted topic", at);
            }
        }
    }

    fn serve(
        &mut self,
        process: &mut Process,
        (at, now): (Address, Now),
        socket: Socket,
        stimulus: Stimulus,
    ) {
        let Core {
            sessions, shard, ..
        } = &mut process.cores[at.thread];
        let caller = Caller {
            shard: at.shard(),
            connection: ConnectionId::new(socket.0),
        };
        if matches!(stimulus, Stimulus::Bytes(_)) {
            if self.net.end(socket).is_aborted {
                return;
            }
            let shards = self.machines[at.node].cores;
            sessions
                .entry(socket)
                .or_insert_with(|| Served::new(&self.factory, caller, shard, shards, now));
        }
        let Some(served) = sessions.get_mut(&socket) else {
            return;
        };
        let mut reaction = served.handle(now, stimulus);
        if !reaction.sent.is_empty() {
            self.net.send(socket, Packet::Frame(reaction.sent));
        }
        if !reaction.is_open {
            sessions.remove(&socket);
            self.net.end(socket).is_aborted = true;
            self.net.send(socket, Packet::Close(Ending::Other));
        }
        while let Some((ticket, command)) = reaction.commands.pop() {
            self.route(process, at, Origin { caller, ticket }, command);
        }
    }

    fn route(&mut self, process: &mut Process, at: Address, origin: Origin, command: Command) {
        let image = Arc::clone(process.cores[at.thread].shard.image());
        let owner = Router::new(at.shard(), self.machines[at.node].cores, image).owner(&command);
        self.trace_message(at, "asks", &command);
        self.pass(
            process,
            at,
            owner,
            Mail::Shard(Input::Command { origin, command }),
        );
    }

    fn pass(&mut self, process: &mut Process, at: Address, to: ShardId, mail: Mail) {
        if to == at.shard() {
            return process.threads[at.thread].inbox.push_back(mail);
        }
        self.post(process, [at, at.on(to.get())], mail);
    }

    fn trace_message(&mut self, at: Address, verb: &str, message: &dyn std::fmt::Debug) {
        if self.notes.detail == Detail::Frames {
            let text = format!("{message:?}");
            self.notes.trace(format_args!("{at} {verb} {text:.400}"));
        }
    }

    fn obey_shard(&mut self, process: &mut Process, at: Address, output: Output) {
        match output {
            Output::Reply {
                origin: Origin { caller, ticket },
                reply,
            } => {
                self.trace_message(at, "replies", &reply);
                if caller.is_guest() {
                    return self.answers.push((ticket, reply));
                }
                let mail = match caller.is_broker() {
                    true => Mail::Shard(Input::Answered { ticket, reply }),
                    false => Mail::Session(
                        Socket(caller.connection.get()),
                        Stimulus::Reply(ticket, reply),
                    ),
                };
                self.pass(process, at, caller.shard, mail);
            }
            Output::Ask { origin, command } => self.route(process, at, origin, *command),
            Output::Io(io) => self.submit(&mut process.cores[at.thread], at, io),
            Output::Propose(proposal) => {
                if let Wish::Change(MetadataCommand::Replica(ReplicaCommand::Alter {
                    requests,
                    ..
                })) = &proposal.wish
                {
                    for request in requests {
                        self.truth
                            .observe_request(at.node, request, &mut self.notes);
                    }
                }
                self.post(
                    process,
                    [at, at.on(CONTROL)],
                    Mail::Node(cluster::Input::Proposal(proposal)),
                );
            }
            Output::Applied(index) => {
                process.cores[at.thread].applied = index;
                let by_all = process
                    .cores
                    .iter()
                    .map(|core| core.applied)
                    .min()
                    .unwrap_or(index);
                self.post(
                    process,
                    [at, at.on(CONTROL)],
                    Mail::Node(cluster::Input::Applied(by_all)),
                );
            }
            Output::Alarm(alarm) => self.notes.trace(format_args!("{at} {alarm:?}")),
            Output::Stopped => process.cores[at.thread].has_stopped = true,
            Output::Peer(PeerOutput::Dial(peer)) => {
                self.dial(at, (node_of(peer.broker), peer.shard.get().into()))
            }
            Output::Peer(PeerOutput::Send { link, chunks }) => {
                self.send_frame(at, Socket(link.0), chunks.concat().into());
            }
            Output::Peer(PeerOutput::Close(link)) => {
                self.net.send(Socket(link.0), Packet::Close(Ending::Other))
            }
            Output::Peer(PeerOutput::Notice(severity, line)) => {
                self.notes.trace(format_args!("{at} {severity:?}: {line}"));
                if line.contains("hold different records") || line.contains("do not fit") {
                    self.notes
                        .fail("S28 a replica contradicts another one", line);
                }
            }
        }
    }

    fn send_frame(&mut self, at: Address, socket: Socket, frame: Bytes) {
        if self.notes.detail == Detail::Frames {
            let arrow = format!("> {}", self.net.end(socket.other()).owner);
            message::Frame::open(&frame)
                .flatten()
                .for_each(|message| self.trace_message(at, &arrow, &message));
        }
        self.net.send(socket, Packet::Frame(frame));
    }

    fn submit(&mut self, core: &mut Core, at: Address, io: Io) {
        let done = self.disk_done(at);
        let disk = &mut self.machines[at.node].disk;
        let id = disk.submit(at.shard(), io);
        self.net.events.push(done, Event::Io(at, id));
        let Some((path, pieces)) = disk.write_in_flight(at.shard(), id) else {
            return;
        };
        let written = core.writing.entry(id).or_default();
        for (tp, batch) in
            batches_in(core.shard.store(), path, &pieces.concat().into()).unwrap_or_default()
        {
            let Some(partition) = self.truth.partitions.get_mut(&tp) else {
                continue;
            };
            written.push((
                tp,
                batch.info.base_offset.get()..batch.info.end_offset().get(),
            ));
            if batch.is_compacted() {
                self.notes.reach(Rare::CopiedCompacted, at.node);
            } else if let Err(property) = partition.history.observe_write(&batch) {
                self.notes.fail(
                    property,
                    format_args!("{at} writes {:?} to {partition}", batch.info),
                );
            }
        }
    }
}

/// The batches in a write to a segment or a journal.
fn batches_in(store: &Store, path: &str, bytes: &Bytes) -> Option<Vec<(TopicPartition, Batch)>> {
    if GroupHeader::peek(bytes).is_ok() {
        let mut folders = path.split('/').skip(1);
        let tp = parse_partition(folders.next()?, folders.next()?)?;
        return Some(
            batches_of(bytes.slice(GROUP_HEADER_BYTES..))
                .map(|batch| (tp, batch))
                .collect(),
        );
    }
    let (frame, len) = Frame::peek(FrameKind::Journal, bytes).ok()?;
    let body = bytes.get(FRAME_BYTES..FRAME_BYTES + frame.body_len as usize)?;
    let mut found = Vec::new();
    for entry in journal::entries(&DecodedGroup {
        frame,
        body,
        len,
        hash: 0,
    })
    .ok()?
    {
        if let Entry::Append(entry, payload) = entry
            && let Some((_, tp)) = store.logs().into_iter().find(|(log, _)| *log == entry.log)
        {
            found.extend(batches_of(bytes.slice_ref(payload)).map(|batch| (tp, batch)));
        }
    }
    Some(found)
}

/// Small files and buffers make a short run roll, flush and miss its cache.
fn small_store(shard: ShardId, prng: &mut Prng) -> StoreConfig {
    StoreConfig {
        shard,
        seed: prng.next_u64(),
        journal_bytes: pick(prng, &[256 << 10, 512 << 10]),
        journal_first_bytes: 128 << 10,
        manifest_bytes: 128 << 10,
        write_buffer_bytes_max: pick(prng, &[128 << 10, 64 << 20]),
        write_buffer_age_ms: pick(prng, &[100, 2_000, 60_000]),
        cache_bytes_max: pick(prng, &[256 << 10, 64 << 20]),
        extent_bytes: (32 << 10, 128 << 10),
        ..StoreConfig::default()
    }
}
