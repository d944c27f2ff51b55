//! The world: cores, connections and the order in which things happen.
//!
//! Owns: virtual time, the event queue, routing between cores, sessions and clients' sockets.
//! Never: lets two things happen at once; ties are broken by the seed.
//! Invariants: messages of one pair of cores and bytes of one connection keep their order; nothing else does.
//! Source: docs/design/testing.md#simulation; docs/design/runtime.md#contracts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::quota::{Quota, QuotaEntity, Rate, Whom};
use api::{Caller, Command, Origin, Reply, SessionFactory};
use broker::metadata::OFFSETS_TOPIC;
use broker::{BrokerConfig, CoreMessage, Input, Output, Router, Shard, ShardConfig};
use bytes::{Bytes, BytesMut};
use model::ids::{ConnectionId, ShardId};
use model::meter::table::CoreMeters;
use model::prng::Prng;
use model::time::{Instant, Now};
use storage::{IoId, Store, StoreConfig};

use crate::control::SimControl;
use crate::disk::SimDisk;
use crate::network::{Network, Target};
use crate::schedule::Schedule;
use crate::served::{Served, Stimulus};

/// A scheduled event.
#[derive(Debug)]
enum Event {
    Io(ShardId, IoId),
    Mesh { to: ShardId, message: Mesh },
    Control(ShardId, CoreMessage),
    Applied(ShardId, model::ids::MetaIndex),
    Proposal(broker::Proposal),
    Round(ShardId),
    Timer(ShardId),
    SessionTimer(ConnectionId),
    ToBroker(ConnectionId, Bytes),
    ToClient(ConnectionId, Bytes),
}

#[derive(Debug)]
enum Mesh {
    Command(Origin, Command),
    Reply(Origin, Reply),
}

/// One client connection, both ends.
struct Connection {
    shard: ShardId,
    served: Served,
    inbox: BytesMut,
    is_closed: bool,
}

/// A broker with its disk, control core and clients' sockets.
pub struct World {
    events: Schedule<Event>,
    last_at: BTreeMap<(u8, u64, u64), Instant>,
    prng: Prng,
    disk: SimDisk,
    control: SimControl,
    cores: Vec<Option<Shard>>,
    rounds: BTreeSet<ShardId>,
    timers: BTreeMap<ShardId, Instant>,
    connections: BTreeMap<ConnectionId, Connection>,
    next_connection: u64,
    factory: SessionFactory,
    config: Arc<BrokerConfig>,
    starts: u64,
    /// Compactions before the last start.
    compacted: u64,
}

impl World {
    /// A broker of `cores` cores on an empty disk, started.
    ///
    /// # Panics
    /// If it does not start.
    #[must_use]
    pub fn new(seed: u64, cores: u16) -> Self {
        let config = BrokerConfig {
            cluster_id: "simulated-cluster-0001".to_owned(),
            offsets_partitions: 4,
            group_initial_rebalance_delay_ms: 0,
            // Segments are complete soon, so that runs of a few seconds compact what coordinators write.
            static_values: [
                ("log.roll.ms", "100"),
                ("log.cleaner.min.cleanable.ratio", "0.01"),
            ]
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .to_vec(),
            ..BrokerConfig::default()
        };
        let mut world = Self {
            events: Schedule::new(),
            last_at: BTreeMap::new(),
            prng: Prng::new(seed),
            disk: SimDisk::default(),
            control: SimControl::default(),
            cores: (0..cores).map(|_| None).collect(),
            rounds: BTreeSet::new(),
            timers: BTreeMap::new(),
            connections: BTreeMap::new(),
            next_connection: 1,
            factory: kafka::session_factory(kafka::KafkaConfig::default()),
            config: Arc::new(config),
            starts: 0,
            compacted: 0,
        };
        let started = world.start();
        assert!(started.is_ok(), "an empty disk starts: {started:?}");
        world
    }

    /// A hash over everything that happened, in order.
    #[must_use]
    pub fn trace(&self) -> u64 {
        self.events.trace()
    }

    /// Logs that were compacted, over all starts.
    #[must_use]
    pub fn compactions(&self) -> u64 {
        let cores = self.cores.iter().flatten();
        let count = |core: &Shard| {
            let mut meters = CoreMeters::default();
            core.show_meters(&mut meters);
            meters.store.compactions.get()
        };
        self.compacted + cores.map(count).sum::<u64>()
    }

    /// The disk, to damage it or look at it.
    pub fn disk_mut(&mut self) -> &mut SimDisk {
        &mut self.disk
    }

    fn shards(&self) -> u16 {
        u16::try_from(self.cores.len()).unwrap_or(u16::MAX)
    }

    /// Power fails and comes back: connections break, unflushed data is gone or torn.
    ///
    /// # Errors
    /// The broker cannot start from the disk.
    pub fn crash(&mut self) -> Result<(), String> {
        self.events.note(0xdead);
        self.compacted = self.compactions();
        self.cores.iter_mut().for_each(|core| *core = None);
        self.connections.clear();
        self.events.clear();
        self.last_at.clear();
        self.rounds.clear();
        self.timers.clear();
        let mut prng = Prng::new(self.prng.next_u64());
        self.disk.crash(&mut prng);
        self.start()
    }

    fn start(&mut self) -> Result<(), String> {
        self.starts += 1;
        let shards = self.shards();
        self.control.restart(shards);
        self.register();
        for number in 0..shards {
            let shard = ShardId::new(number);
            let core = self.open_core(shard, shards)?;
            if let Some(slot) = self.cores.get_mut(usize::from(number)) {
                *slot = Some(core);
            }
            self.drain(shard);
        }
        Ok(())
    }

    fn register(&mut self) {
        let broker = self.config.broker;
        self.control
            .bootstrap(&broker::metadata::MetadataCommand::RegisterBroker {
                broker,
                incarnation: self.prng.bytes16(),
                host: "sim".to_owned(),
                port: 9092,
                rack: None,
                is_clean: false,
            });
        if self.control.image().topic_by_name(OFFSETS_TOPIC).is_none() {
            let spec = broker::metadata::TopicSpec {
                name: OFFSETS_TOPIC.to_owned(),
                id: model::ids::TopicId::from_bytes(self.prng.bytes16()),
                is_internal: true,
                assignment: vec![vec![broker]; self.config.offsets_partitions as usize],
                configs: vec![("cleanup.policy".to_owned(), "compact".to_owned())],
            };
            self.control
                .bootstrap(&broker::metadata::MetadataCommand::CreateTopics(vec![spec]));
        }
    }

    fn open_core(&mut self, shard: ShardId, shards: u16) -> Result<Shard, String> {
        let now = self.now();
        let recovered =
            storage::recovery::recover(self.disk.durable_mut(), shard, now.wall.as_millis())
                .map_err(|error| format!("start {}, core {shard}: {error}", self.starts))?;
        let seed = self.prng.next_u64();
        let store_config = StoreConfig {
            shard,
            seed,
            journal_bytes: 1 << 20,
            ..StoreConfig::default()
        };
        let store = Store::open(store_config, recovered, now);
        let config = ShardConfig {
            shard,
            shards,
            broker: Arc::clone(&self.config),
            seed,
            secret: [u8::try_from(seed % 251).unwrap_or_default(); 32],
        };
        Ok(Shard::new(config, store, self.control.image(), now))
    }

    /// Lets the next thing happen; false if nothing is left to happen before `until`.
    ///
    /// # Panics
    /// If a core reports a fatal condition: this disk never fails a write.
    pub fn step(&mut self, until: Instant) -> bool {
        let Some(event) = self.events.pop(until) else {
            return false;
        };
        self.happen(event);
        true
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Io(shard, id) => {
                if let Some(outcome) = self.disk.complete(shard, id) {
                    self.feed(shard, Input::Io { id, outcome });
                }
            }
            Event::Mesh {
                to,
                message: Mesh::Command(origin, command),
            } => {
                self.feed(to, Input::Command { origin, command });
            }
            Event::Mesh {
                message: Mesh::Reply(origin, reply),
                ..
            } => self.deliver(origin, reply),
            Event::Control(shard, message) => self.feed(shard, Input::Control(message)),
            Event::Applied(shard, index) => {
                for (to, message) in self.control.handle_applied(shard, index) {
                    self.schedule_in_order(
                        (2, u64::from(to.get()), 0),
                        5_000,
                        Event::Control(to, message),
                    );
                }
            }
            Event::Proposal(proposal) => self.commit(proposal),
            Event::Round(shard) => {
                self.rounds.remove(&shard);
                self.feed_only(shard, Input::RoundEnd);
                self.drain(shard);
            }
            Event::Timer(shard) => self.fire(shard),
            Event::SessionTimer(id) => self.run_session(id, Stimulus::Timeout),
            Event::ToBroker(id, bytes) => self.run_session(id, Stimulus::Bytes(bytes)),
            Event::ToClient(id, bytes) => {
                if let Some(connection) = self.connections.get_mut(&id) {
                    connection.inbox.extend_from_slice(&bytes);
                }
            }
        }
    }

    /// Limits each user's produce rate, in bytes per second.
    pub fn limit(&mut self, rate: Rate) {
        let setting = broker::metadata::QuotaSetting {
            entity: QuotaEntity::User(Whom::Others),
            values: vec![(Quota::Produced, Some(rate))],
        };
        self.commit(broker::Proposal {
            shard: ShardId::new(0),
            // No core waits for the answer.
            id: u64::MAX,
            wish: broker::Wish::Change(broker::metadata::MetadataCommand::AlterQuotas(vec![
                setting,
            ])),
        });
    }

    fn commit(&mut self, proposal: broker::Proposal) {
        let broker::Proposal { shard, id, wish } = proposal;
        let command = match wish {
            broker::Wish::Change(command) => command,
            broker::Wish::Report(_) | broker::Wish::Invite(_) => return,
            broker::Wish::Quorum => {
                let view = self.control.quorum(self.config.broker);
                let message = CoreMessage::Quorum { id, view };
                let key = (2, u64::from(shard.get()), 0);
                return self.schedule_in_order(key, 5_000, Event::Control(shard, message));
            }
        };
        let delta = self.control.handle_proposal((shard, id), &command);
        for number in 0..self.shards() {
            let event = Event::Control(ShardId::new(number), delta.clone());
            self.schedule_in_order((2, u64::from(number), 0), 5_000, event);
        }
    }

    fn fire(&mut self, shard: ShardId) {
        let due = self.timers.remove(&shard);
        if due.is_some_and(|due| due <= self.events.instant()) {
            self.feed(shard, Input::Timeout);
        }
    }

    fn feed(&mut self, shard: ShardId, input: Input) {
        self.feed_only(shard, input);
        if self.rounds.insert(shard) {
            let delay = self.prng.below(20_000);
            self.schedule(delay, Event::Round(shard));
        }
        self.drain(shard);
    }

    fn feed_only(&mut self, shard: ShardId, input: Input) {
        let now = self.now();
        if let Some(Some(core)) = self.cores.get_mut(usize::from(shard.get())) {
            let fed = core.handle(now, input);
            assert!(fed.is_ok(), "core {shard}: {fed:?}");
        }
    }

    fn drain(&mut self, shard: ShardId) {
        while let Some(output) = self.poll(shard) {
            match output {
                Output::Reply { origin, reply } if origin.caller.shard == shard => {
                    self.deliver(origin, reply)
                }
                Output::Reply { origin, reply } => {
                    let message = Mesh::Reply(origin, reply);
                    self.mesh((shard, origin.caller.shard), message);
                }
                Output::Ask { origin, command } => self.route(origin, *command),
                Output::Io(io) => {
                    let id = self.disk.submit(shard, io);
                    let delay = self.prng.below(300_000);
                    self.schedule(delay, Event::Io(shard, id));
                }
                Output::Propose(proposal) => self.schedule(50_000, Event::Proposal(proposal)),
                Output::Applied(index) => {
                    let key = (3, u64::from(shard.get()), 0);
                    self.schedule_in_order(key, 5_000, Event::Applied(shard, index));
                }
                Output::Alarm(_) | Output::Peer(_) | Output::Stopped => {}
            }
        }
        self.arm(shard);
    }

    fn poll(&mut self, shard: ShardId) -> Option<Output> {
        self.cores
            .get_mut(usize::from(shard.get()))?
            .as_mut()?
            .poll_output()
    }

    fn arm(&mut self, shard: ShardId) {
        let core = self
            .cores
            .get(usize::from(shard.get()))
            .and_then(Option::as_ref);
        let Some(due) = core.and_then(Shard::poll_timeout) else {
            return;
        };
        // Time must move, or work that is always due would be the only thing to happen.
        let due = due.max(self.events.instant().after(Duration::from_micros(1)));
        if self
            .timers
            .get(&shard)
            .is_none_or(|armed| *armed > due || *armed < self.events.instant())
        {
            self.timers.insert(shard, due);
            self.schedule(nanos(due.since(self.events.instant())), Event::Timer(shard));
        }
    }

    fn mesh(&mut self, (from, to): (ShardId, ShardId), message: Mesh) {
        let key = (4, u64::from(from.get()), u64::from(to.get()));
        self.schedule_in_order(key, 3_000, Event::Mesh { to, message });
    }

    fn schedule(&mut self, delay_nanos: u64, event: Event) {
        let at = self
            .events
            .instant()
            .after(Duration::from_nanos(delay_nanos));
        self.events.push(at, event);
    }

    /// As `schedule`, with a delay of the seed's choice, but never before what was scheduled with this key.
    fn schedule_in_order(&mut self, key: (u8, u64, u64), spread_nanos: u64, event: Event) {
        let delay = self.prng.below(spread_nanos);
        let earliest = self.last_at.get(&key).copied().unwrap_or_default();
        let at = self
            .events
            .instant()
            .after(Duration::from_nanos(delay))
            .max(earliest);
        self.last_at.insert(key, at);
        self.events.push(at, event);
    }

    fn deliver(&mut self, origin: Origin, reply: Reply) {
        if origin.caller.is_broker() {
            let ticket = origin.ticket;
            return self.feed(origin.caller.shard, Input::Answered { ticket, reply });
        }
        self.run_session(
            origin.caller.connection,
            Stimulus::Reply(origin.ticket, reply),
        );
    }

    fn run_session(&mut self, id: ConnectionId, stimulus: Stimulus) {
        let now = self.now();
        let Some(connection) = self.connections.get_mut(&id) else {
            return;
        };
        let mut reaction = connection.served.handle(now, stimulus);
        let (shard, due) = (connection.shard, connection.served.poll_timeout());
        connection.is_closed |= !reaction.is_open;
        if !reaction.sent.is_empty() {
            self.schedule_in_order((5, id.get(), 0), 2_000, Event::ToClient(id, reaction.sent));
        }
        if let Some(due) = due {
            let delay = nanos(due.since(self.events.instant())) + 1;
            self.schedule(delay, Event::SessionTimer(id));
        }
        while let Some((ticket, command)) = reaction.commands.pop() {
            let origin = Origin {
                caller: Caller {
                    shard,
                    connection: id,
                },
                ticket,
            };
            self.route(origin, command);
        }
    }

    fn route(&mut self, origin: Origin, command: Command) {
        let core = self.cores.get(usize::from(origin.caller.shard.get()));
        let Some(image) = core.and_then(Option::as_ref).map(Shard::image) else {
            return;
        };
        let router = Router::new(origin.caller.shard, self.shards(), Arc::clone(image));
        let owner = router.owner(&command);
        if owner == origin.caller.shard {
            self.feed(owner, Input::Command { origin, command });
        } else {
            self.mesh((origin.caller.shard, owner), Mesh::Command(origin, command));
        }
    }
}

impl Network for World {
    fn now(&self) -> Now {
        self.events.now()
    }

    fn prng(&mut self) -> &mut Prng {
        &mut self.prng
    }

    /// Opens a connection to a core of the seed's choice.
    fn connect(&mut self) -> ConnectionId {
        let id = ConnectionId::new(self.next_connection);
        self.next_connection += 1;
        let shard =
            ShardId::new(u16::try_from(self.prng.below(u64::from(self.shards()))).unwrap_or(0));
        let Some(Some(core)) = self.cores.get(usize::from(shard.get())) else {
            return id;
        };
        let caller = Caller {
            shard,
            connection: id,
        };
        let connection = Connection {
            shard,
            served: Served::new(&self.factory, caller, core, self.shards(), self.now()),
            inbox: BytesMut::new(),
            is_closed: false,
        };
        self.connections.insert(id, connection);
        id
    }

    /// Sends bytes from a client; they arrive later, perhaps in pieces.
    fn send(&mut self, id: ConnectionId, _: Target, mut bytes: Bytes) {
        while !bytes.is_empty() {
            let whole = bytes.len() as u64;
            let piece = if self.prng.chance(1, 8) {
                1 + self.prng.below(whole)
            } else {
                whole
            };
            let piece = bytes.split_to(
                usize::try_from(piece)
                    .unwrap_or(usize::MAX)
                    .min(bytes.len()),
            );
            self.schedule_in_order((1, id.get(), 0), 2_000, Event::ToBroker(id, piece));
        }
    }

    fn inbox(&mut self, id: ConnectionId) -> Option<&mut BytesMut> {
        self.connections
            .get_mut(&id)
            .filter(|connection| !connection.is_closed)
            .map(|c| &mut c.inbox)
    }
}

/// A delay in the unit of the schedule; more than five hundred years are cut.
fn nanos(delay: Duration) -> u64 {
    u64::try_from(delay.as_nanos()).unwrap_or(u64::MAX >> 1)
}
