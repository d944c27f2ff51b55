//! The machines of a cluster, and the shell that runs their threads.
//!
//! Owns: disks, clocks, inboxes, and the delivery of events.
//! Never: decides anything for a broker. It only carries out the outputs of `cluster::Node` and `Shard`.
//! Invariants: a thread reads its inbox in order. Nothing that was meant for a process reaches its successor.
//! Source: docs/design/testing.md#cluster-simulation, docs/design/runtime.md#contracts.

mod control;
mod cores;
mod damage;
mod faults;
mod life;
mod moves;
mod upgrades;

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use api::{Reply, SessionFactory, Ticket};
use broker::BrokerConfig;
use broker::metadata::Image;
use broker::peer::{self, PeerCore, PeerInput};
use cluster::{Ending, Input, LinkId, Node};
use model::prng::Prng;
use model::time::{Instant, Now};
use storage::disk::MemoryDisk;
use storage::recovery::Recovered;

pub(super) use life::Exit;

use super::delays::Question;
use super::net::{
    Address, CLIENTS, CONTROL, CORES_MAX, End, Event, Mail, Net, Packet, Plane, Socket, broker_of,
    node_of,
};
use super::notes::{Notes, Rare};
use super::plan::{Fault, Plan, pick};
use super::truth::Truth;
use crate::disk::{Defect, SimDisk};
use crate::served::Stimulus;

/// The time after which the real shell gives a dial up.
const DIAL_MS: u64 = 2_000;
/// Rounds in a row that leave a timer overdue. Deferred work never needs this many.
const SPINS_MAX: u32 = 5_000;

pub(super) struct Fleet {
    pub(super) net: Net,
    pub(super) notes: Notes,
    pub(super) truth: Truth,
    pub(super) machines: Vec<Machine>,
    pub(super) has_clock_jumped: bool,
    /// No broker's time has ever been further behind or ahead of the true time.
    pub(super) skew_ms: RangeInclusive<i64>,
    /// The topics that have workers.
    pub(super) queued: Vec<&'static str>,
    pub(super) questions: BTreeMap<Ticket, Question>,
    /// The commands of guests so far.
    tickets: u64,
    /// The replies to guests in the running round.
    answers: Vec<(Ticket, Reply)>,
    /// The highest feature level that a node has applied.
    level: u16,
    plan: Plan,
    factory: SessionFactory,
    /// The spread of a disk's latency.
    disk_us: u64,
}

#[derive(Default)]
pub(super) struct Machine {
    pub(super) life: u64,
    pub(super) cores: u16,
    pub(super) process: Option<Box<Process>>,
    pub(super) disk: SimDisk,
    raft: raft_host::memory_disk::MemoryDisk,
    disk_id: [u8; 16],
    /// The logs as the present process found them.
    backup: Option<MemoryDisk>,
    /// Whether its files may have damage that no scrub finds, such as in a journal. No other disk is damaged until this one is wiped.
    pub(super) has_rot: bool,
    /// Whether its Raft files were damaged. That may stop any later start, so it too lasts until a wipe.
    has_raft_rot: bool,
    /// Whether the disk was damaged after the last start.
    was_damaged: bool,
    /// The mistake that the disk is about to make.
    defect: Option<Defect>,
    /// The voters as its newest process knew them; empty during a joint change.
    voters: Vec<u64>,
    /// When the last disk operation in flight ends.
    busy_until: Instant,
    joining: life::Joining,
    down_until: Instant,
    /// A machine without power does not even refuse connections.
    dark_until: Instant,
    slow_until: Instant,
    stalled_until: Instant,
    logs_stalled_until: Instant,
    full_until: Instant,
    wall_offset_ms: i64,
    installed: upgrades::Installed,
}

pub(super) struct Process {
    pub(super) node: Node,
    pub(super) is_serving: bool,
    config: Arc<BrokerConfig>,
    recovered: Vec<Recovered>,
    cores: Vec<cores::Core>,
    threads: [Thread; CORES_MAX + 1],
    /// The raft writes in flight, by lane.
    writes: [Vec<raft_host::Write>; 2],
    clock: Clock,
    /// The fault that will end the process, and how long the machine then stays down, ms.
    doom: Option<(Fault, u64)>,
    /// Whether a data core has found no room, so that even an orderly stop may lose what is only in memory.
    has_lacked_room: bool,
}

#[derive(Default)]
struct Thread {
    inbox: VecDeque<Mail>,
    wake_at: Option<Instant>,
    stalled_until: Instant,
    /// When the newest message of this thread to each other one arrives.
    posted_until: [Instant; CORES_MAX + 1],
    spins: u32,
}

/// The monotonic clock of a process.
#[derive(Clone, Copy)]
struct Clock {
    started: Instant,
    /// Its nanoseconds in 1,000 true ones.
    rate: u64,
    leap: Duration,
    /// It stands still before this instant.
    thaws_at: Instant,
}

/// The result of one step.
pub(super) enum Happened {
    Nothing,
    InCluster,
    /// A client has a packet, or its timer is due.
    AtClient(usize, Option<(Socket, Packet)>),
}

impl Clock {
    fn freeze(&mut self, now: Instant, until: Instant) {
        self.started = self.started.after(until.since(now.max(self.thaws_at)));
        self.thaws_at = until.max(self.thaws_at);
    }

    fn thaw(&mut self, now: Instant) {
        let thaws_at = now.min(self.thaws_at);
        self.started = Instant::from_nanos(
            self.started.as_nanos() + thaws_at.as_nanos() - self.thaws_at.as_nanos(),
        );
        self.thaws_at = thaws_at;
    }

    fn read(self, now: Instant) -> Instant {
        let now = now.max(self.thaws_at);
        Instant::from_nanos(1 + (now.as_nanos() - self.started.as_nanos()) * self.rate / 1_000)
            .after(self.leap)
    }

    /// The true instant at which this clock has passed `due`.
    fn when(self, now: Instant, due: Instant) -> Instant {
        let left = due.as_nanos().saturating_sub(self.read(now).as_nanos());
        now.after(Duration::from_nanos(
            left.saturating_mul(1_000) / self.rate + 1_000,
        ))
    }
}

impl Fleet {
    pub(super) fn new(seed: u64, plan: Plan) -> Self {
        let mut prng = Prng::new(seed);
        // A cluster of three cannot give a node up.
        let nodes = match plan.has(&[Fault::Decommission]) {
            true => pick(&mut prng, &[4, 4, 5]),
            false => pick(&mut prng, &[3, 3, 3, 3, 3, 3, 4, 5]),
        };
        let machines = (0..nodes).map(|_| Machine {
            cores: pick(&mut prng, &[1, 1, 1, 2, 2, 3]),
            disk_id: prng.bytes16(),
            wall_offset_ms: prng.below(2_000).cast_signed() - 1_000,
            ..Machine::default()
        });
        let machines: Vec<_> = machines.collect();
        let offsets = machines.iter().map(|machine| machine.wall_offset_ms);
        Self {
            skew_ms: offsets.clone().min().unwrap_or(0)..=offsets.max().unwrap_or(0),
            queued: Vec::new(),
            questions: BTreeMap::new(),
            tickets: 0,
            answers: Vec::new(),
            machines,
            disk_us: pick(&mut prng, &[200, 1_000, 1_000, 8_000]),
            net: Net::new(prng),
            notes: Notes::default(),
            truth: Truth::default(),
            has_clock_jumped: false,
            level: api::levels::BASE_LEVEL,
            plan,
            factory: kafka::session_factory(kafka::KafkaConfig::default()),
        }
    }

    pub(super) fn step(&mut self, until: Instant) -> Happened {
        let event = self.net.events.pop(until);
        self.notes.now = self.net.now();
        match event {
            None => return Happened::Nothing,
            Some(Event::Arrive(socket, packet)) => return self.arrive(socket, packet),
            Some(Event::Wake(at)) if at.node == CLIENTS => {
                return Happened::AtClient(at.thread, None);
            }
            Some(Event::Wake(at)) => {
                let now = self.net.now();
                if self
                    .thread(at)
                    .and_then(|thread| thread.wake_at.take_if(|due| *due <= now))
                    .is_some()
                {
                    self.run(at);
                }
            }
            Some(Event::Dial { from, to, deadline }) => self.answer_dial(from, to, deadline),
            Some(Event::Post(to, mail)) => self.deliver(to, *mail),
            Some(Event::Io(at, id)) => self.complete_io(at, id),
            Some(Event::Written(at, lane)) => self.complete_writes(at, lane),
            Some(Event::Start(node)) => self.start(node),
        }
        Happened::InCluster
    }

    /// The control core of a node's present process.
    pub(super) fn address(&self, node: usize) -> Address {
        Address {
            node,
            life: self.machines[node].life,
            thread: CONTROL,
        }
    }

    /// Notes a state of a group. Its actor is the broker that coordinates the groups.
    pub(super) fn reach_at_coordinator(&mut self, rare: Rare) {
        let offsets = self.truth.find("__consumer_offsets", 0);
        if let Some(leader) = offsets.and_then(|partition| partition.record.leader) {
            self.notes.reach(rare, node_of(leader));
        }
    }

    fn process(&mut self, at: Address) -> Option<&mut Process> {
        let machine = &mut self.machines[at.node];
        machine
            .process
            .as_deref_mut()
            .filter(|_| machine.life == at.life)
    }

    fn thread(&mut self, at: Address) -> Option<&mut Thread> {
        self.process(at)
            .map(|process| &mut process.threads[at.thread])
    }

    fn now_at(&self, node: usize, clock: Clock) -> Now {
        let now = self.net.events.now();
        Now {
            instant: clock.read(now.instant),
            wall: now.wall.plus_millis(self.machines[node].wall_offset_ms),
        }
    }

    fn deliver(&mut self, to: Address, mail: Mail) {
        let Some(thread) = self.thread(to) else {
            return;
        };
        thread.inbox.push_back(mail);
        // A busy thread takes several inputs in one round.
        if thread.inbox.len() > 1 {
            return;
        }
        if self.net.prng.chance(1, 6) {
            let soon = self.net.within_us(500);
            return self.wake(to, soon);
        }
        self.run(to);
    }

    /// Sends mail to another thread of the process that is running.
    fn post(&mut self, process: &mut Process, [from, to]: [Address; 2], mail: Mail) {
        let spread_us = if self.net.prng.chance(1, 64) {
            10_000
        } else {
            30
        };
        let at = &mut process.threads[from.thread].posted_until[to.thread];
        *at = self.net.within_us(spread_us).max(*at);
        self.net.events.push(*at, Event::Post(to, Box::new(mail)));
    }

    fn wake(&mut self, at: Address, due: Instant) {
        if let Some(thread) = self
            .thread(at)
            .filter(|thread| thread.wake_at.is_none_or(|armed| armed > due))
        {
            thread.wake_at = Some(due);
            self.net.events.push(due, Event::Wake(at));
        }
    }

    /// One round of a thread.
    fn run(&mut self, at: Address) {
        let Some(stalled_until) = self.thread(at).map(|thread| thread.stalled_until) else {
            return;
        };
        if stalled_until > self.net.now() {
            return self.wake(at, stalled_until);
        }
        let Some(mut process) = self.machines[at.node].process.take() else {
            return;
        };
        let now = self.now_at(at.node, process.clock);
        if process.clock.thaws_at == self.net.now()
            && !self.truth.image.is_active(broker_of(at.node))
        {
            self.notes.reach(Rare::ThawedFenced, at.node);
        }
        let round = match at.thread {
            CONTROL => self.run_control(&mut process, at, now),
            _ => self.run_core(&mut process, at, now),
        };
        let spins = &mut process.threads[at.thread].spins;
        *spins = if matches!(round, Ok(Some(due)) if due <= now.instant) {
            *spins + 1
        } else {
            0
        };
        if *spins > SPINS_MAX {
            self.notes
                .fail("L a thread spins on a timer in the past", at);
        }
        let has_stopped =
            !process.cores.is_empty() && process.cores.iter().all(|core| core.has_stopped);
        let (clock, doom) = (process.clock, process.doom);
        self.machines[at.node].process = Some(process);
        match (round, doom) {
            (Err(fatal), _) => self.handle_fatal(at, &fatal),
            (Ok(_), Some((_, down_ms))) if has_stopped => self.end(at.node, Exit::Orderly, down_ms),
            (Ok(Some(due)), _) => self.wake(at, clock.when(self.net.now(), due)),
            (Ok(None), _) => {}
        }
    }

    fn is_listening(&mut self, at: Address) -> bool {
        self.process(at).is_some_and(|process| {
            at.thread == CONTROL
                || process
                    .cores
                    .get(at.thread)
                    .is_some_and(|core| !core.has_stopped)
        })
    }

    fn arrive(&mut self, socket: Socket, packet: Packet) -> Happened {
        let End {
            plane,
            owner,
            is_open,
            ..
        } = *self.net.end(socket);
        if !is_open {
            return Happened::InCluster;
        }
        self.net.end(socket).is_open = matches!(packet, Packet::Frame(_));
        if owner.node == CLIENTS {
            return Happened::AtClient(owner.thread, Some((socket, packet)));
        }
        if !self.is_listening(owner) {
            if self.machines[owner.node].dark_until <= self.net.now() {
                self.net.send(socket, Packet::Close(Ending::Reset));
            }
            return Happened::InCluster;
        }
        let (link, data) = (LinkId(socket.0), peer::LinkId(socket.0));
        let mail = match (plane, packet) {
            (Plane::Control, Packet::Frame(bytes)) => Mail::Node(Input::Frame { link, bytes }),
            (Plane::Control, Packet::Close(ending)) => Mail::Node(Input::Closed { link, ending }),
            (Plane::Data, Packet::Frame(frame)) => {
                from_peer(PeerInput::Frame { link: data, frame })
            }
            (Plane::Data, Packet::Close(_)) => from_peer(PeerInput::Closed { link: data }),
            (Plane::Client, Packet::Frame(bytes)) => Mail::Session(socket, Stimulus::Bytes(bytes)),
            (Plane::Client, Packet::Close(_)) => Mail::Session(socket, Stimulus::Close),
        };
        self.deliver(owner, mail);
        Happened::InCluster
    }

    fn dial(&mut self, from: Address, to: (usize, usize)) {
        let deadline = self.net.after_ms(DIAL_MS);
        let there = self.net.arrival(plane_of(from), [from.node, to.0]);
        let back = self.net.arrival(plane_of(from), [to.0, from.node]);
        self.net.events.push(
            there.max(back).min(deadline),
            Event::Dial { from, to, deadline },
        );
    }

    fn answer_dial(&mut self, from: Address, to: (usize, usize), deadline: Instant) {
        let (now, target) = (self.net.now(), self.address(to.0).on(to.1));
        let paused_until = self.process(target).and_then(|process| {
            process
                .threads
                .iter()
                .map(|thread| thread.stalled_until)
                .min()
        });
        let silent_until = paused_until
            .unwrap_or(self.machines[to.0].dark_until)
            .min(deadline);
        if silent_until > now {
            return self
                .net
                .events
                .push(silent_until, Event::Dial { from, to, deadline });
        }
        let plane = plane_of(from);
        let is_admitted =
            plane == Plane::Control || (self.knows(from, to.0) && self.knows(target, from.node));
        if now >= deadline || !is_admitted || !self.is_listening(target) || !self.is_listening(from)
        {
            let ending = if now >= deadline {
                Ending::Other
            } else {
                Ending::Reset
            };
            let mail = match plane {
                Plane::Control => Mail::Node(Input::DialFailed {
                    peer: broker_of(to.0),
                    ending,
                }),
                Plane::Data | Plane::Client => from_peer(PeerInput::DialFailed {
                    peer: core_of(target),
                }),
            };
            return self.deliver(from, mail);
        }
        let socket = self.net.open(plane, [from, target]);
        for (own, other, Socket(id)) in [(from, target, socket), (target, from, socket.other())] {
            let is_dialed = own == from;
            let mail = match plane {
                Plane::Control => Mail::Node(Input::Opened {
                    link: LinkId(id),
                    peer: broker_of(other.node),
                    is_dialed,
                }),
                Plane::Data | Plane::Client => from_peer(PeerInput::Opened {
                    link: peer::LinkId(id),
                    peer: core_of(other),
                    is_dialed,
                }),
            };
            self.deliver(own, mail);
        }
    }

    /// A data link needs a certificate for the registered disk.
    fn knows(&mut self, at: Address, other: usize) -> bool {
        let disk = self.machines[other].disk_id;
        self.process(at)
            .is_some_and(|process| registered_disk(process.node.image(), other) == Some(disk))
    }

    /// The disk of a node, with the space that is free now.
    fn disk(&mut self, node: usize) -> &mut SimDisk {
        let machine = &mut self.machines[node];
        if machine.full_until <= self.net.now() {
            machine.disk.fill(None);
        }
        &mut machine.disk
    }

    /// When a disk operation that starts now ends.
    fn disk_done(&mut self, Address { node, thread, .. }: Address) -> Instant {
        let Machine {
            slow_until,
            mut stalled_until,
            logs_stalled_until,
            ..
        } = self.machines[node];
        if thread != CONTROL {
            stalled_until = stalled_until.max(logs_stalled_until);
        }
        let spread_us = if slow_until > self.net.now() {
            300_000
        } else {
            self.disk_us
        };
        let done = self
            .net
            .within_us(spread_us)
            .after(stalled_until.since(self.net.now()));
        self.machines[node].busy_until = done.max(self.machines[node].busy_until);
        done
    }
}

fn registered_disk(image: &Image, node: usize) -> Option<[u8; 16]> {
    Some(image.broker(broker_of(node))?.profile.as_ref()?.disk)
}

fn plane_of(at: Address) -> Plane {
    if at.thread == CONTROL {
        Plane::Control
    } else {
        Plane::Data
    }
}

fn core_of(at: Address) -> PeerCore {
    PeerCore {
        broker: broker_of(at.node),
        shard: at.shard(),
    }
}

fn from_peer(input: PeerInput) -> Mail {
    Mail::Shard(broker::Input::Peer(input))
}
