//! The shared state of the HTTP thread.
//!
//! Owns: configuration, state of the broker, kept events, counts of connections and requests.
//! Never: leaves its thread.
//! Invariants: nothing is borrowed from a cell while a client is waited for.
//! Source: docs/design/gateway.md#structure.

use std::cell::{Cell, OnceCell, RefCell};
use std::net::Ipv4Addr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::{Duration, Instant};

use api::access::{Principal, Proof};
use api::metadata::{TopicKey, TopicView};
use api::problem::{BUSY, STARTING};
use api::{Operator, Problem};
use model::ids::{BrokerId, ShardId, TopicPartition};
use model::limits::http::{
    BODIES_BYTES_MAX, CONNECTIONS_MAX, GRPC_WRITES_MAX, READERS_MAX, SEARCHES_MAX, SNAPSHOTS_MAX,
    SOCKETS_MAX,
};
use model::meter::table::{CoreMeters, ProcessMeters};
use tokio::sync::Semaphore;

use crate::access::Access;
use crate::alerts::Alerts;
use crate::backups::Backups;
use crate::benchmarks::Benchmarks;
use crate::changes::Changes;
use crate::clock;
use crate::cores::Cores;
use crate::events::Events;
use crate::game::Game;
use crate::groups::lag::Trail;
use crate::health::Limits;
use crate::history::History;
use crate::mirrors::Mirrors;
use crate::process;
use crate::queues::survey::Queues;
use crate::records::Hub;
use crate::replication::watch::Watch;
use crate::schemas::Schemas;
use crate::start::{GatewayConfig, Label};
use crate::state::{Phase, State};
use crate::tables::{Core, Kept, OFFSETS_TOPIC, Others, Tables};

/// The minimum interval between log lines about a wrong protocol.
const REMARK_PAUSE: Duration = Duration::from_secs(10);

/// How long the broker counts as watched after a request.
const WATCHED_TIME: Duration = Duration::from_secs(60);

pub(crate) struct Desk {
    pub(crate) state: Arc<State>,
    pub(crate) access: Access,
    pub(crate) hosts: Vec<String>,
    pub(crate) limits: Limits,
    pub(crate) version: &'static str,
    pub(crate) operator: Arc<dyn Operator>,
    pub(crate) events: RefCell<Events>,
    pub(crate) process: ProcessMeters,
    pub(crate) started: Instant,
    /// Bytes of bodies that are being read.
    pub(crate) bodies: Cell<usize>,
    /// Bytes of records that clients have not read yet. Any thread may drop them.
    pub(crate) untaken: Arc<AtomicUsize>,
    /// Permits for reading records.
    pub(crate) readers: Semaphore,
    /// Readers with a rule `slow` that ask for their lag. A silent leader holds them up, and must not hold up other reads.
    pub(crate) lag_checks: Semaphore,
    /// Slow readers that scan their backlog, which takes long.
    pub(crate) lag_scans: Semaphore,
    /// Permits that a snapshot of keys takes before one of those.
    pub(crate) snapshots: Semaphore,
    /// The cluster's label in the console.
    pub(crate) label: Label,
    pub(crate) history: RefCell<History>,
    pub(crate) changes: Changes,
    pub(crate) backups: Backups,
    pub(crate) benchmarks: Benchmarks,
    pub(crate) hub: Hub,
    pub(crate) alerts: Alerts,
    pub(crate) mirrors: Mirrors,
    pub(crate) schemas: Schemas,
    pub(crate) trail: Trail,
    pub(crate) queues: Queues,
    pub(crate) watch: Watch,
    pub(crate) game: Game,
    /// Held by a survey for the history.
    pub(crate) surveying: Rc<()>,
    /// Wall clock when the thread started, ms. Time advances monotonically from there.
    started_ms: i64,
    /// The time of the last request that needed a survey.
    watched: Cell<Option<Instant>>,
    /// Permits for WebSockets.
    pub(crate) sockets: Semaphore,
    /// Permits for gRPC writes.
    pub(crate) grpc_writes: Semaphore,
    /// Bytes for the messages of other gRPC calls.
    pub(crate) grpc_bytes: Arc<Semaphore>,
    /// Bytes that replays hold or have reserved.
    pub(crate) replay_bytes: Cell<usize>,
    /// Permits for searches.
    pub(crate) searches: Semaphore,
    /// Collector of traces.
    pub(crate) traces_to: Option<String>,
    /// Bytes per second of one search; 0 without a bound.
    pub(crate) search_rate: u64,
    cores: OnceCell<Rc<Cores>>,
    tables: Rc<Kept>,
    open: Cell<usize>,
    last_remark: Cell<Option<Instant>>,
    next_request: Cell<u64>,
    turn: Cell<usize>,
}

impl Desk {
    pub(crate) fn new(config: GatewayConfig, state: Arc<State>) -> Self {
        let process = ProcessMeters::default();
        process::note_start(&process);
        Self {
            state,
            access: Access::new(config.policy, config.tls, config.mechanisms),
            hosts: config.hosts,
            limits: config.limits,
            version: config.version,
            operator: config.operator,
            events: RefCell::default(),
            process,
            started: clock::now(),
            bodies: Cell::new(0),
            untaken: Arc::default(),
            readers: Semaphore::new(READERS_MAX),
            lag_checks: Semaphore::new(READERS_MAX),
            lag_scans: Semaphore::new(READERS_MAX),
            snapshots: Semaphore::new(SNAPSHOTS_MAX),
            label: config.label,
            history: RefCell::default(),
            changes: Changes::default(),
            backups: Backups::default(),
            benchmarks: Benchmarks::default(),
            hub: Hub::default(),
            alerts: Alerts::default(),
            mirrors: Mirrors::default(),
            schemas: Schemas::new(config.schema_mode),
            trail: Trail::default(),
            queues: Queues::default(),
            watch: Watch::default(),
            game: Game::default(),
            surveying: Rc::new(()),
            started_ms: clock::wall_ms(),
            watched: Cell::new(None),
            sockets: Semaphore::new(SOCKETS_MAX),
            grpc_writes: Semaphore::new(GRPC_WRITES_MAX),
            grpc_bytes: Arc::new(Semaphore::new(BODIES_BYTES_MAX)),
            replay_bytes: Cell::new(0),
            searches: Semaphore::new(SEARCHES_MAX),
            traces_to: config.traces_to,
            search_rate: config.search_rate,
            cores: OnceCell::new(),
            tables: Rc::default(),
            open: Cell::new(0),
            last_remark: Cell::new(None),
            turn: Cell::new(0),
            next_request: Cell::new(clock::wall_ms().unsigned_abs() << 16),
        }
    }

    /// The principal of the gateway's own work.
    pub(crate) fn own_principal(&self) -> Principal {
        let broker = self
            .state
            .serving()
            .map_or(0, |serving| serving.broker.get());
        Principal::new(
            &broker.to_string(),
            Ipv4Addr::LOCALHOST.into(),
            Proof::Broker,
        )
    }

    /// The data cores, asked with every right. A request uses `Visitor::cores` instead.
    ///
    /// # Errors
    /// The broker does not serve yet.
    pub(crate) fn cores_as_broker(&self) -> Result<Rc<Cores>, Problem> {
        if let Some(cores) = self.cores.get() {
            return Ok(Rc::clone(cores));
        }
        let starting = || Problem::new(STARTING, "the cores do not serve yet");
        self.state.serving().ok_or_else(starting)?;
        let guest = self.state.take_guest().ok_or_else(starting)?;
        let opened = Cores::open(guest, self.own_principal())
            .map_err(|error| Problem::new(BUSY, error.to_string()))?;
        Ok(Rc::clone(self.cores.get_or_init(|| opened)))
    }

    /// A survey of all partitions and groups, at most one second old.
    ///
    /// # Errors
    /// They do not answer.
    pub(crate) async fn tables(&self) -> Result<Rc<Tables>, Problem> {
        self.note_watcher();
        self.survey().await
    }

    /// Makes the history finer for a minute.
    pub(crate) fn note_watcher(&self) {
        self.watched.set(Some(clock::now()));
    }

    /// Milliseconds since the thread started.
    pub(crate) fn uptime_ms(&self) -> i64 {
        i64::try_from(clock::now().duration_since(self.started).as_millis()).unwrap_or(i64::MAX)
    }

    /// Waits until this broker serves in a cluster of several.
    pub(crate) async fn await_peers(&self) {
        // The state lives as long as the desk, so neither wait fails.
        let mut phases = self.state.phases();
        drop(phases.wait_for(|phase| *phase >= Phase::Serving).await);
        let mut catalogues = self.state.catalogues();
        while self.peers().is_empty() && catalogues.changed().await.is_ok() {}
    }

    /// A survey for internal use, which does not count as watching.
    ///
    /// # Errors
    /// The cores do not answer.
    pub(crate) async fn survey(&self) -> Result<Rc<Tables>, Problem> {
        self.tables
            .fresh(&self.cores_as_broker()?, self.others())
            .await
    }

    /// The other brokers of the cluster, each with its number of cores; none for a fenced one.
    pub(crate) fn peers(&self) -> Vec<(BrokerId, u16)> {
        let own = self.state.serving().map(|serving| serving.broker);
        let members = self.state.catalogue().map(|all| all.members());
        members
            .into_iter()
            .flatten()
            .filter(|(id, _)| Some(*id) != own)
            .collect()
    }

    fn others(&self) -> Others {
        let peers = self.peers();
        if peers.is_empty() {
            return Others::default();
        }
        let cores = |(id, count)| (0..count).map(move |shard| (Some(id), ShardId::new(shard)));
        let mut keepers = self
            .topic(OFFSETS_TOPIC)
            .into_iter()
            .flat_map(|topic| topic.partitions);
        Others {
            cores: peers.into_iter().flat_map(cores).collect(),
            lacks_coordinator: keepers.any(|keeper| keeper.leader.is_none()),
        }
    }

    /// The core that leads a partition.
    pub(crate) fn core_of(&self, partition: TopicPartition, shards: u16) -> Option<Core> {
        let (leader, shard) = self.state.catalogue()?.owner(partition, shards)?;
        let own = self.state.serving()?.broker;
        Some(((leader != own).then_some(leader), shard))
    }

    /// The cluster's display name.
    pub(crate) fn cluster_name(&self) -> String {
        let id = || self.state.serving().map(|serving| serving.cluster.clone());
        match self.label.name.as_str() {
            "" => id().unwrap_or_default(),
            name => name.to_owned(),
        }
    }

    /// Whether a client requested a survey in the last minute.
    pub(crate) fn is_watched(&self) -> bool {
        let last = self.watched.get();
        last.is_some_and(|last| clock::now() - last < WATCHED_TIME)
    }

    /// Seconds since 1970, evenly.
    pub(crate) fn second(&self) -> i64 {
        let passed = clock::now().duration_since(self.started).as_millis();
        let passed = i64::try_from(passed).unwrap_or(0);
        self.started_ms.saturating_add(passed).div_euclid(1_000)
    }

    /// The same, however old.
    pub(crate) fn known_tables(&self) -> Option<Rc<Tables>> {
        self.tables.newest()
    }

    /// Invalidates the cached survey.
    pub(crate) fn forget_tables(&self) {
        self.tables.forget();
        self.queues.forget();
    }

    /// The topic of that name, regardless of rights.
    pub(crate) fn topic(&self, name: &str) -> Option<TopicView> {
        self.state
            .catalogue()?
            .topic(&TopicKey::Name(name.to_owned()))
    }

    /// Every view, regardless of rights, in the order of their names.
    pub(crate) fn views(&self) -> Vec<TopicView> {
        self.state
            .catalogue()
            .map_or_else(Vec::new, |all| all.views())
    }

    /// Every topic with logs, regardless of rights, in the order of their names.
    pub(crate) fn topics(&self) -> Vec<TopicView> {
        let catalogue = self.state.catalogue();
        catalogue.map_or_else(Vec::new, |all| all.topics_after("", usize::MAX))
    }

    /// The cells of the cores; none before they serve.
    pub(crate) fn meters(&self) -> &[CoreMeters] {
        self.state
            .serving()
            .map_or(&[], |serving| serving.cores.as_slice())
    }

    /// The next request id, used in the response and the log.
    pub(crate) fn name_request(&self) -> String {
        let number = self.next_request.get();
        self.next_request.set(number.wrapping_add(1));
        self.process.http_requests.add(1);
        format!("{number:x}")
    }

    /// A number that rises with every record without a key, so that they are spread.
    pub(crate) fn next_turn(&self) -> usize {
        let turn = self.turn.get();
        self.turn.set(turn.wrapping_add(1));
        turn
    }

    /// Takes a connection slot.
    ///
    /// # Errors
    /// The connection limit is reached.
    pub(crate) fn admit(self: &Rc<Self>) -> Result<Seat, Problem> {
        let open = self.open.get();
        if open >= CONNECTIONS_MAX {
            let detail = format!("{open} connections are open");
            return Err(Problem::new(api::problem::TOO_MANY_CONNECTIONS, detail));
        }
        self.open.set(open + 1);
        Ok(Seat(Rc::clone(self)))
    }

    /// Rate-limits log lines about client mistakes, which clients repeat quickly.
    pub(crate) fn may_remark(&self) -> bool {
        let now = clock::now();
        let last = self.last_remark.get();
        let is_due = last.is_none_or(|last| now.duration_since(last) >= REMARK_PAUSE);
        if is_due {
            self.last_remark.set(Some(now));
        }
        is_due
    }
}

/// A connection slot, released on drop.
pub(crate) struct Seat(Rc<Desk>);

impl Drop for Seat {
    fn drop(&mut self) {
        self.0.open.set(self.0.open.get().saturating_sub(1));
    }
}
