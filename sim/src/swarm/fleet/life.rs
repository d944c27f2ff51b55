//! How a simulated node joins, starts and ends.
//!
//! Owns: invitations, recovery at a start, and the fate of writes and connections at an end.
//! Never: hands a process anything of its predecessor except the disk.
//! Invariants: only a damaged disk may keep a node from starting. The operator then wipes it.
//! Source: docs/design/testing.md#cluster-simulation.

use std::sync::Arc;
use std::time::Duration;

use api::error::MetadataError;
use api::metadata::BrokerEndpoint;
use broker::BrokerConfig;
use broker::metadata::membership::MembershipCommand;
use broker::metadata::{MetadataCommand, MetadataResult};
use cluster::{Ending, Input, Node, NodeConfig};
use model::fatal::{Fatal, Reason};
use model::ids::{BrokerId, ShardId};
use model::time::Instant;
use storage::recovery::Recovered;

use super::{Clock, Fleet, Process};
use crate::swarm::net::RACKS;
use crate::swarm::net::{Address, Event, Mail, Packet, broker_of};
use crate::swarm::notes::Rare;
use crate::swarm::plan::{Fault, index, pick};
use crate::swarm::truth::Partition;

const CLUSTER: &str = "simulated-cluster-0001";
/// The pause between two requests of a joiner.
const JOIN_PAUSE_MS: u64 = 60;

/// How a process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::swarm) enum Exit {
    Orderly,
    Killed,
    PowerCut,
    /// A power cut that takes back this many completed writes.
    Lie(usize),
}

/// What the real shell keeps in its key file.
#[derive(Debug, Default)]
pub(super) struct Joining {
    has_keys: bool,
    seeds: Vec<(BrokerId, String)>,
}

impl Fleet {
    /// Starts the first node as a single broker.
    pub(in crate::swarm) fn found(&mut self) {
        self.machines[0]
            .raft
            .exec_all(&cluster::found(broker_of(0), CLUSTER));
        self.start(0);
    }

    pub(in crate::swarm) fn start_in(&mut self, node: usize, ms: u64) {
        self.machines[node].down_until = self.net.after_ms(ms);
        self.net
            .events
            .push(self.net.after_ms(ms), Event::Start(node));
    }

    pub(super) fn start(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        if machine.process.is_some() || machine.down_until > self.net.now() {
            return;
        }
        if machine.raft.files.is_empty() {
            self.start_in(node, JOIN_PAUSE_MS);
            return self.ask_to_join(node);
        }
        if self.is_refused_at_start(node) {
            return self.start_in(node, 0);
        }
        let machine = &mut self.machines[node];
        machine.life += 1;
        machine.backup = self
            .plan
            .has(&[Fault::Rollback])
            .then(|| machine.disk.durable_mut().clone());
        if self.plan.has(&[Fault::Lie]) {
            machine.disk.lie();
        }
        let at = self.address(node);
        match self.open(at) {
            Ok(process) => {
                let machine = &mut self.machines[node];
                if let Err(property) =
                    self.truth
                        .quorum
                        .observe_start(node, process.node.raft(), machine.disk_id)
                {
                    self.notes.fail(property, at);
                }
                machine.process = Some(Box::new(process));
                machine.was_damaged = machine.has_rot || machine.has_raft_rot;
                if machine.has_raft_rot {
                    self.notes.reach(Rare::RaftRotSurvived, node);
                }
                self.run(at);
            }
            Err(error) if self.damaged_nodes().any(|damaged| damaged == node) => {
                self.notes
                    .trace(format_args!("{at} is wiped, because {error}"));
                self.wipe(node);
                self.start_in(node, 0);
            }
            Err(error) => self.notes.fail(
                "L an undamaged disk does not open",
                format_args!("{at}: {error}"),
            ),
        }
    }

    pub(in crate::swarm) fn recover(&mut self, node: usize) -> Result<Vec<Recovered>, String> {
        let machine = &mut self.machines[node];
        let wall_ms = self.net.events.now().wall.as_millis() + machine.wall_offset_ms;
        let recover = |core| {
            storage::recovery::recover(machine.disk.durable_mut(), ShardId::new(core), wall_ms)
        };
        (0..machine.cores)
            .map(recover)
            .collect::<Result<_, _>>()
            .map_err(|error| error.to_string())
    }

    fn open(&mut self, at: Address) -> Result<Process, String> {
        let recovered = self.recover(at.node)?;
        let is_clean = recovered.iter().all(|core| core.is_clean);
        self.notes
            .trace(format_args!("{at} starts with {} cores", recovered.len()));
        for finding in recovered.iter().flat_map(|core| &core.report.findings) {
            self.notes.trace(format_args!("{at} recovery: {finding:?}"));
        }
        if is_clean && at.life > 1 {
            self.notes.reach(Rare::CleanStart, at.node);
        }
        let clock = Clock {
            started: self.net.now(),
            rate: 990 + self.net.prng.below(21),
            leap: Duration::ZERO,
            thaws_at: Instant::ZERO,
        };
        let now = self.now_at(at.node, clock);
        let (machine, prng) = (&self.machines[at.node], &mut self.net.prng);
        let config = Arc::new(BrokerConfig {
            release: machine.installed.release(),
            ..broker_config(at.node)
        });
        let settings = NodeConfig {
            broker: Arc::clone(&config),
            endpoint: BrokerEndpoint {
                id: config.broker,
                host: at.to_string(),
                port: 9092,
                rack: Some(RACKS[at.node % RACKS.len()].to_owned()),
                listeners: Vec::new(),
            },
            shards: machine.cores,
            is_clean,
            disk: machine.disk_id,
            peer_address: machine.joining.has_keys.then(|| peer_address(at)),
            seeds: machine.joining.seeds.clone(),
            seed: prng.next_u64(),
            snapshot_entries: pick(prng, &[6, 25, 10_000]),
            log_file_bytes: 64 << 10,
            chunk_bytes: pick(prng, &[300, 1 << 20]),
            stall_fence: Duration::from_secs(30),
            has_first_user: false,
        };
        let node = Node::open(settings, &machine.raft.read(), now);
        if node.is_err() && machine.has_raft_rot {
            self.notes.reach(Rare::RaftRotRefused, at.node);
        }
        Ok(Process {
            node: node.map_err(|error| error.to_string())?,
            is_serving: false,
            config,
            recovered,
            cores: Vec::new(),
            threads: Default::default(),
            writes: Default::default(),
            clock,
            doom: None,
            has_lacked_room: false,
        })
    }

    /// Takes the next step of `cluster invite` and `serve --join` on a random node.
    fn ask_to_join(&mut self, joiner: usize) {
        let Some(at) = self.any_serving() else { return };
        let (disk, now) = (self.machines[joiner].disk_id, self.net.events.now().wall);
        let own_disk = self.machines[at.node].disk_id;
        if !std::mem::replace(&mut self.machines[at.node].joining.has_keys, true) {
            self.deliver(at, Mail::Node(Input::Listening(peer_address(at))));
        }
        let Some(process) = self.process(at) else {
            return;
        };
        let membership = process.node.image().membership();
        let command = if !membership.is_founded() {
            MembershipCommand::Found {
                broker: broker_of(at.node),
                disk: own_disk,
            }
        } else if membership.secret(&disk).is_none() {
            MembershipCommand::Invite {
                id: disk,
                secret: vec![1],
                now,
                expires: now.plus_millis(3_600_000),
            }
        } else {
            MembershipCommand::Admit {
                invitation: disk,
                now,
                broker: Some(broker_of(joiner)),
                disk,
            }
        };
        let command = MetadataCommand::Membership(Box::new(command));
        let id = tag_of(disk) | self.net.prng.below(1 << 32);
        self.deliver(at, Mail::Node(Input::Request { id, command }));
    }

    pub(super) fn any_serving(&mut self) -> Option<Address> {
        let serving: Vec<_> = (0..self.machines.len())
            .filter(|node| self.is_serving(*node))
            .collect();
        let node = *serving.get(index(&mut self.net.prng, serving.len()))?;
        Some(self.address(node))
    }

    pub(in crate::swarm) fn is_serving(&self, node: usize) -> bool {
        self.machines[node]
            .process
            .as_ref()
            .is_some_and(|process| process.is_serving && process.doom.is_none())
    }

    pub(super) fn handle_answer(&mut self, id: u64, result: Result<MetadataResult, MetadataError>) {
        self.note_raise(id, &result);
        let Ok(MetadataResult::Admitted(Ok(admitted))) = result else {
            return;
        };
        let node = crate::swarm::net::node_of(admitted.broker);
        let machine = &mut self.machines[node];
        if machine.raft.files.is_empty() && id >> 32 == tag_of(machine.disk_id) >> 32 {
            machine.raft.exec_all(&cluster::join(&admitted, CLUSTER));
            machine.joining = Joining {
                has_keys: true,
                seeds: admitted.seeds,
            };
            if machine.life > 0 {
                self.notes.reach(Rare::Readmitted, node);
            }
        }
    }

    pub(super) fn handle_fatal(&mut self, at: Address, fatal: &Fatal) {
        if fatal.reason == Reason::ReleaseTooOld {
            self.replace_release(at.node, fatal);
            return self.end(at.node, Exit::Killed, 50);
        }
        if fatal.reason == Reason::Expelled {
            // The process may be the first to apply its removal.
            if let Some(image) = self
                .process(at)
                .map(|process| Arc::clone(process.node.image()))
            {
                self.truth.observe_image(at.node, &image, &mut self.notes);
            }
            if self.is_removed(at) {
                return self.recycle(at.node);
            }
        }
        match self.process(at).and_then(|process| process.doom) {
            Some((Fault::WriteError, down_ms)) if fatal.reason == Reason::DiskWriteFailed => {
                self.notes.reach(Rare::DiskFailed, at.node);
                self.end(at.node, Exit::Killed, down_ms);
            }
            Some((Fault::FillDisk, down_ms)) => self.end(at.node, Exit::Killed, down_ms),
            _ => self.notes.fail(
                &format!("L a process ends with {:?}", fatal.reason),
                format_args!("{at}: {fatal}"),
            ),
        }
    }

    /// Ends a node's process, if it has one, and starts the next one after `down_ms`.
    pub(in crate::swarm) fn end(&mut self, node: usize, exit: Exit, down_ms: u64) {
        let (machine, prng) = (&mut self.machines[node], &mut self.net.prng);
        let Some(process) = machine.process.take() else {
            return;
        };
        self.notes
            .trace(format_args!("n{} ends: {exit:?}", node + 1));
        machine.disk.limit_lie(if let Exit::Lie(writes) = exit {
            writes
        } else {
            0
        });
        if exit == Exit::PowerCut && prng.chance(1, 3) && machine.disk.try_shear(prng) {
            self.notes.reach(Rare::WriteShorn, node);
        }
        machine.disk.crash(prng);
        for writes in &process.writes {
            let (done, rest) = writes.split_at(index(prng, writes.len() + 1));
            machine.raft.exec_all(done);
            if let Some(torn) = rest.first() {
                machine.raft.exec_torn(torn, 512 * index(prng, 8));
            }
        }
        if machine.has_rot {
            self.truth.excuse(node, |_| true);
        } else if exit != Exit::Orderly || process.has_lacked_room {
            self.truth.excuse(node, Partition::is_volatile);
        }
        if self
            .truth
            .partitions
            .values()
            .any(|partition| partition.replicas[node].is_cutting)
        {
            self.notes.reach(Rare::DiedInCut, node);
        }
        if matches!(exit, Exit::PowerCut | Exit::Lie(_)) {
            machine.dark_until = self.net.after_ms(down_ms);
        } else {
            let ending = if exit == Exit::Orderly {
                Ending::Other
            } else {
                Ending::Reset
            };
            for socket in self.net.sockets(|end| end.owner.node == node) {
                self.net.send(socket, Packet::Close(ending));
            }
        }
        self.start_in(node, down_ms);
    }

    /// Gives a machine without a process an empty disk, and perhaps another number of cores.
    pub(super) fn wipe(&mut self, node: usize) {
        let machine = &mut self.machines[node];
        (machine.disk, machine.raft, machine.backup, machine.has_rot) = Default::default();
        (machine.defect, machine.has_raft_rot) = (None, false);
        machine.disk_id = self.net.prng.bytes16();
        machine.cores = pick(&mut self.net.prng, &[1, 2, 3]);
        self.truth.excuse(node, |_| true);
    }
}

/// The upper half of a request's id names the disk, so that a late answer cannot admit a later disk.
fn tag_of([a, b, c, d, ..]: [u8; 16]) -> u64 {
    u64::from(u32::from_le_bytes([a, b, c, d])) << 32
}

fn peer_address(at: Address) -> String {
    format!("{at}:9393")
}

fn broker_config(node: usize) -> BrokerConfig {
    let values = [
        ("log.roll.ms", "1500"),
        ("log.cleaner.min.cleanable.ratio", "0.01"),
        ("rapidmq.scrub.interval.ms", "2000"),
        ("rapidmq.compare.interval.ms", "2000"),
        ("transaction.state.log.num.partitions", "1"),
        // Wall clocks jump by years.
        ("log.retention.ms", "-1"),
        ("log.message.timestamp.after.max.ms", "9223372036854775807"),
    ];
    BrokerConfig {
        broker: broker_of(node),
        cluster_id: CLUSTER.to_owned(),
        auto_create_topics: false,
        offsets_partitions: 1,
        group_initial_rebalance_delay_ms: 0,
        static_values: values
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .to_vec(),
        ..BrokerConfig::default()
    }
}
