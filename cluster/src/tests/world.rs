//! Machines, disks and links in virtual time.
//!
//! Owns: the shell of every node, and data cores that have no records.
//! Never: loses or reorders a frame on an open link; a cut only delays, as with TCP.
//! Invariants: an event for a process that has ended is dropped.
//! Source: docs/design/testing.md#simulation.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::error::MetadataError;
use api::levels::Release;
use api::metadata::BrokerEndpoint;
use broker::metadata::MetadataResult;
use broker::metadata::membership::Admitted;
use broker::ports::{CoreHealth, LogSummary, Notice, Report};
use broker::{BrokerConfig, CoreMessage, Proposal, Wish};
use model::ids::{BrokerId, ShardId};
use model::prng::Prng;
use model::time::{Instant, Now, Timestamp};
use raft_host::Write;
use raft_host::memory_disk::MemoryDisk;

use super::oracle::Oracle;
use crate::{Ending, Input, Lane, LinkId, Node, NodeConfig, Output, Written, found, join};

pub(super) const CLUSTER: &str = "cluster";

/// A machine and the number of its start.
type Process = (usize, u64);

#[derive(Debug, Default)]
pub(super) struct Machine {
    pub(super) broker: u32,
    pub(super) disk: MemoryDisk,
    pub(super) disk_id: [u8; 16],
    pub(super) address: Option<String>,
    pub(super) seeds: Vec<(BrokerId, String)>,
    pub(super) node: Option<Node>,
    pub(super) starts: u64,
    pub(super) is_serving: bool,
    pub(super) may_exit: bool,
    /// `None` for this release.
    pub(super) release: Option<Release>,
    /// The lane that finds no room.
    pub(super) full: Option<Lane>,
    /// No write completes before this time.
    pub(super) stalled_until: u64,
    /// The delay of the core, milliseconds.
    pub(super) core_delay: u64,
    pub(super) log: Vec<String>,
}

#[derive(Debug)]
enum Event {
    Input(Input),
    Write(Write),
}

#[derive(Debug)]
pub(super) struct World {
    /// Milliseconds.
    pub(super) now: u64,
    pub(super) prng: Prng,
    pub(super) machines: Vec<Machine>,
    pub(super) answers: BTreeMap<u64, Result<MetadataResult, MetadataError>>,
    /// `None` in a test that breaks a property on purpose.
    pub(super) oracle: Option<Oracle>,
    seed: u64,
    number: u64,
    events: BTreeMap<(u64, u64), (Process, Event)>,
    /// By link and sending machine: the receiver, and the time of the last delivery.
    links: BTreeMap<(LinkId, usize), (Process, u64)>,
    cuts: BTreeMap<(usize, usize), u64>,
}

impl World {
    pub(super) fn alone(seed: u64) -> Self {
        let mut world = Self {
            now: 1,
            prng: Prng::new(seed),
            machines: vec![Machine {
                broker: 1,
                ..Machine::default()
            }],
            answers: BTreeMap::new(),
            oracle: Some(Oracle::default()),
            seed,
            number: 0,
            events: BTreeMap::new(),
            links: BTreeMap::new(),
            cuts: BTreeMap::new(),
        };
        world.machines[0]
            .disk
            .exec_all(&found(BrokerId::new(1), CLUSTER));
        world.start(0);
        world.within(100, |world| world.machines[0].is_serving);
        world
    }

    /// Starts a joiner. Its disk id is the number of its machine.
    pub(super) fn add(&mut self, admitted: &Admitted) {
        let at = self.machines.len();
        let (broker, seeds) = (admitted.broker.get(), admitted.seeds.clone());
        self.machines.push(Machine {
            broker,
            seeds,
            disk_id: [at as u8; 16],
            ..Machine::default()
        });
        self.machines[at].disk.exec_all(&join(admitted, CLUSTER));
        self.listen(at);
        self.start(at);
    }

    /// Gives a machine a new peer address.
    pub(super) fn listen(&mut self, at: usize) {
        let address = format!("[fd00::{}]:9393", self.next_number());
        self.machines[at].address = Some(address.clone());
        self.give(at, Input::Listening(address));
    }

    pub(super) fn start(&mut self, at: usize) {
        let now = self.clock();
        let machine = &mut self.machines[at];
        let broker = BrokerId::new(machine.broker);
        let config = NodeConfig {
            broker: Arc::new(BrokerConfig {
                broker,
                cluster_id: CLUSTER.to_owned(),
                offsets_partitions: 2,
                release: machine.release.unwrap_or(Release::THIS),
                ..BrokerConfig::default()
            }),
            endpoint: BrokerEndpoint {
                id: broker,
                host: "host".to_owned(),
                port: 9092,
                rack: None,
                listeners: Vec::new(),
            },
            shards: 1,
            is_clean: false,
            disk: machine.disk_id,
            peer_address: machine.address.clone(),
            seeds: machine.seeds.clone(),
            seed: self.prng.next_u64(),
            snapshot_entries: 16,
            log_file_bytes: 32 * 1024,
            chunk_bytes: 100,
            stall_fence: Duration::from_secs(30),
            has_first_user: true,
        };
        machine.node = Some(Node::open(config, &machine.disk.read(), now).unwrap());
        self.give(at, Input::Timeout);
    }

    /// Ends a process. Its peers see their links reset.
    pub(super) fn kill(&mut self, at: usize) {
        let open: Vec<_> = self
            .links
            .keys()
            .copied()
            .filter(|(_, from)| *from == at)
            .collect();
        open.into_iter().for_each(|(link, _)| self.close(at, link));
        self.cut_power(at);
    }

    /// Ends a process without a sign to its peers.
    pub(super) fn cut_power(&mut self, at: usize) {
        self.links.retain(|(_, from), _| *from != at);
        let machine = &mut self.machines[at];
        (machine.node, machine.is_serving) = (None, false);
        machine.starts += 1;
    }

    /// Holds back everything from one machine to another.
    pub(super) fn cut(&mut self, direction: (usize, usize), millis: u64) {
        self.cuts.insert(direction, self.now + millis);
    }

    pub(super) fn node(&self, at: usize) -> &Node {
        self.machines[at].node.as_ref().unwrap()
    }

    pub(super) fn clock(&self) -> Now {
        Now {
            instant: Instant::from_nanos(self.now * 1_000_000),
            wall: Timestamp::from_millis(self.now.cast_signed()),
        }
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.number += 1;
        self.number
    }

    pub(super) fn pass(&mut self, millis: u64) {
        let end = self.now + millis;
        while self.step(end) {}
    }

    #[track_caller]
    pub(super) fn within(&mut self, millis: u64, is_done: impl Fn(&Self) -> bool) {
        let end = self.now + millis;
        while !is_done(self) {
            assert!(self.step(end), "not within {millis} ms");
        }
    }

    pub(super) fn give(&mut self, at: usize, input: Input) {
        let now = self.clock();
        let Some(node) = &mut self.machines[at].node else {
            return;
        };
        let before = node.raft().applied();
        let is_timeout = matches!(input, Input::Timeout);
        node.handle(now, input);
        let outputs: Vec<_> = std::iter::from_fn(|| node.poll_output()).collect();
        assert!(
            !is_timeout || node.poll_timeout().is_none_or(|due| due > now.instant),
            "a busy loop"
        );
        self.oracle
            .iter_mut()
            .for_each(|oracle| oracle.check_node(node, before));
        outputs.into_iter().for_each(|output| self.exec(at, output));
    }

    /// Takes the next event or timeout, unless it lies after `end`.
    fn step(&mut self, end: u64) -> bool {
        let timers = self
            .machines
            .iter()
            .enumerate()
            .filter_map(|(at, machine)| {
                Some((
                    machine
                        .node
                        .as_ref()?
                        .poll_timeout()?
                        .as_nanos()
                        .div_ceil(1_000_000),
                    Some(at),
                ))
            });
        let event = self.events.keys().next().map(|(time, _)| (*time, None));
        let Some((time, timer)) = timers.chain(event).min().filter(|(time, _)| *time <= end) else {
            self.now = end;
            return false;
        };
        self.now = self.now.max(time);
        if let Some(at) = timer {
            self.give(at, Input::Timeout);
            return true;
        }
        match self.events.pop_first().unwrap().1 {
            ((at, starts), _) if self.machines[at].starts != starts => {}
            ((at, _), Event::Input(input)) => self.give(at, input),
            ((at, _), Event::Write(write)) => self.machines[at].disk.exec(&write),
        }
        true
    }

    fn exec(&mut self, at: usize, output: Output) {
        let machine = &mut self.machines[at];
        match output {
            _ if machine.node.is_none() => {}
            Output::Write(lane, writes) => self.write(at, lane, writes),
            Output::Dial { peer, address } => self.dial(at, peer, address),
            Output::Send { link, bytes } => {
                self.oracle
                    .iter_mut()
                    .for_each(|oracle| oracle.check_sent(&bytes, &machine.disk));
                self.send(at, link, Input::Frame { link, bytes });
            }
            Output::Close(link) => self.close(at, link),
            Output::FirstUser => self.later(at, 0, Input::FirstUser(Vec::new())),
            Output::Started(_) => self.later(at, 5, Input::Attached),
            Output::Serving => machine.is_serving = true,
            Output::Image(_) => {}
            Output::Cores(message) | Output::Core(_, message) => self.run_core(at, message),
            Output::Answer { id, result } => assert!(self.answers.insert(id, result).is_none()),
            Output::Log(_, line) => machine.log.push(format!("{}: {line}", self.now)),
            Output::Stopped => self.kill(at),
            Output::StartFailed(_) | Output::Fatal(_) => {
                assert!(machine.may_exit, "machine {at}: {output:?}");
                machine.log.push(format!("{output:?}"));
                self.kill(at);
            }
        }
    }

    fn run_core(&mut self, at: usize, message: CoreMessage) {
        let delay = self.machines[at].core_delay;
        let report = match message {
            CoreMessage::Delta { index, .. } => {
                return self.later(at, delay, Input::Applied(index));
            }
            CoreMessage::Proposed { id, result } => {
                return self.exec(at, Output::Answer { id, result });
            }
            CoreMessage::Notice(Notice::Attest) => Report::Attested(Vec::new()),
            CoreMessage::Notice(Notice::Probe) => Report::Health(CoreHealth::default()),
            CoreMessage::Notice(Notice::Summarize { ticket, partitions }) => Report::Summaries {
                ticket,
                logs: partitions.into_iter().map(LogSummary::empty).collect(),
            },
            _ => return,
        };
        self.later(
            at,
            delay,
            Input::Proposal(Proposal {
                shard: ShardId::new(0),
                id: 0,
                wish: Wish::Report(report),
            }),
        );
    }

    fn write(&mut self, at: usize, lane: Lane, writes: Vec<Write>) {
        if self.machines[at].full == Some(lane) {
            return self.later(
                at,
                1,
                Input::Written(
                    lane,
                    Written::NoRoom {
                        done: 0,
                        cause: "full".to_owned(),
                    },
                ),
            );
        }
        let mut time = self.now.max(self.machines[at].stalled_until);
        for write in writes {
            time += 1 + self.prng.below(3);
            self.schedule(time, self.process(at), Event::Write(write));
        }
        self.later(at, time - self.now, Input::Written(lane, Written::All));
    }

    fn dial(&mut self, at: usize, peer: BrokerId, address: String) {
        let address = Some(address);
        let listens = |machine: &Machine| machine.address == address && machine.node.is_some();
        let Some(to) = self.machines.iter().position(listens) else {
            return self.later(
                at,
                1,
                Input::DialFailed {
                    peer,
                    ending: Ending::Reset,
                },
            );
        };
        if [(at, to), (to, at)]
            .iter()
            .any(|direction| self.cuts.get(direction) > Some(&self.now))
        {
            return self.later(
                at,
                500,
                Input::DialFailed {
                    peer,
                    ending: Ending::Other,
                },
            );
        }
        let link = LinkId(self.next_number());
        for (from, to) in [(at, to), (to, at)] {
            self.links.insert((link, from), (self.process(to), 0));
            let peer = BrokerId::new(self.machines[from].broker);
            self.send(
                from,
                link,
                Input::Opened {
                    link,
                    peer,
                    is_dialed: to == at,
                },
            );
        }
    }

    fn close(&mut self, at: usize, link: LinkId) {
        self.send(
            at,
            link,
            Input::Closed {
                link,
                ending: Ending::Reset,
            },
        );
        self.links.remove(&(link, at));
    }

    fn send(&mut self, from: usize, link: LinkId, input: Input) {
        if let Some((to, last)) = self.links.get_mut(&(link, from)) {
            let healed = self.cuts.get(&(from, to.0)).copied().unwrap_or(0);
            *last = (self.now + self.prng.below(3)).max(healed).max(*last);
            let (time, to) = (*last, *to);
            self.schedule(time, to, Event::Input(input));
        }
    }

    fn later(&mut self, at: usize, millis: u64, input: Input) {
        self.schedule(self.now + millis, self.process(at), Event::Input(input));
    }

    fn schedule(&mut self, time: u64, process: Process, event: Event) {
        let number = self.next_number();
        self.events.insert((time, number), (process, event));
    }

    fn process(&self, at: usize) -> Process {
        (at, self.machines[at].starts)
    }
}

impl Drop for World {
    fn drop(&mut self) {
        for machine in self.machines.iter().filter(|_| std::thread::panicking()) {
            let (raft, log) = (
                machine.node.as_ref().map(Node::raft),
                machine.log.rchunks(6).next(),
            );
            eprintln!(
                "seed {}, {} ms, broker {}: {raft:?} {log:?}",
                self.seed, self.now, machine.broker
            );
        }
    }
}
