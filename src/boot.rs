//! Composition of the broker: the order of startup and shutdown.
//!
//! Owns: [`ServeConfig`], [`serve`], the exit code.
//! Never: holds logic of a component, reads a configuration file or the environment.
//! Invariants: clients are told "ready" only when every core serves; the clean marker is written only
//! after an orderly stop of every core.
//! Source: docs/design/runtime.md#threads, ARCHITECTURE.md#folders, docs/design/interface.md#conventions.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use ::gateway::{Gateway, health};
use api::login::Mechanism;
use api::metadata::{BrokerEndpoint, ListenerEndpoint};
use broker::metadata::Image;
use broker::metadata::recovery::Recovery;
use broker::{BrokerConfig, Shard, ShardConfig};
use cluster::joining::Token;
use control::{ControlConfig, ControlError, ControlHandle};
use crossbeam_channel::{after, at, never, select};
use kafka::KafkaConfig;
use model::ids::{BrokerId, ShardId};
use shards::disk::ballast::{self, Ballast};
use shards::disk::{DirectoryLock, LockError};
use shards::{
    CoreConfig, Driver, Limit, ListenError, MachineError, Running, StartConfig, StartError,
};
use storage::recovery::Recovered;
use storage::{StallLimits, Store, StoreConfig};

mod advertise;
mod audit_key;
pub(crate) mod certificates;
pub(crate) mod cloud;
pub(crate) mod directory;
pub(crate) mod driver;
mod fatal;
mod faults;
mod first_user;
mod gateway;
mod identity;
pub(crate) mod listeners;
mod membership;
mod notify;
pub(crate) mod peers;
pub(crate) mod provider;
mod ready;
mod recovered;
pub(crate) mod recovery;
pub(crate) mod release;
pub(crate) mod seeds;
mod share;
mod signals;

pub(crate) use self::first_user::{GivenPassword, NAME as FIRST_USER, password_file};
pub(crate) use self::gateway::{HttpConfig, IfTaken, lack as http_lack};
use crate::config::discovery::Discovery;
use crate::secrets;
pub(crate) use advertise::{Advertised, Advertiser, outer_address};
use certificates::Files;
use certificates::reload::{Reloader, Reloads};
use directory::{Directory, Identity};
use fatal::end_process;
pub(crate) use fatal::{EXPELLED, TOO_OLD};
use faults::Faults;
pub(crate) use faults::{Sources, stay_down};
use listeners::{Bound, Listener};
use membership::Member;
use notify::Supervisor;
use peers::PeerConfig;
pub(crate) use ready::ReadyError;
use ready::ReadyFile;
pub(crate) use share::memory;
use signals::StopSignals;

/// How long the hand-over and the data cores may take for an orderly stop; the whole stays below ten seconds.
const STOP_MAX: Duration = Duration::from_secs(8);

/// The part of it in which leaderships move to other brokers.
const HAND_OVER_MAX: Duration = Duration::from_secs(3);

/// The settings of `serve`, validated by the caller.
#[derive(Clone, Debug)]
pub(crate) struct ServeConfig {
    /// Directory that holds all data.
    pub(crate) data_dir: PathBuf,
    /// Whether that directory goes with the process.
    pub(crate) is_temporary: bool,
    /// Where these settings come from. A game day reads them again before a kill.
    pub(crate) sources: Option<Arc<dyn Sources>>,
    /// The broker id, if the operator chose one. Otherwise it comes from the directory or from the cluster.
    pub(crate) broker_id: Option<BrokerId>,
    /// The invitation to join with, if the directory is new.
    pub(crate) join: Option<Token>,
    /// The brokers that a new directory joins without an invitation.
    pub(crate) seeds: Option<seeds::Seeds>,
    /// The listener for other brokers.
    pub(crate) peer: PeerConfig,
    /// The Kafka listeners; at least one. The metadata holds the address of the first.
    pub(crate) listeners: Vec<Listener>,
    /// How to find the address of a listener for which none is configured.
    pub(crate) discovery: Discovery,
    /// TLS of the listeners that speak it.
    pub(crate) tls: Option<Arc<tls::Acceptor>>,
    /// The files that `tls` was made from, and their digest at that time.
    pub(crate) tls_files: (Files, u64),
    /// Requests to read them again.
    pub(crate) reloads: Reloads,
    /// Whether some listener has SASL.
    pub(crate) login: bool,
    /// The password of the first user; a generated one if `None`.
    pub(crate) admin_password: Option<Arc<GivenPassword>>,
    /// Health, metrics and state over HTTP; none if `None`.
    pub(crate) http: Option<HttpConfig>,
    /// File with the key that signs the audit log; one in the data directory if `None`.
    pub(crate) audit_key: Option<PathBuf>,
    /// The SASL mechanisms that listeners may offer.
    pub(crate) mechanisms: Vec<Mechanism>,
    /// The identity provider, whose keys are kept fresh.
    pub(crate) provider: Option<Arc<provider::Provider>>,
    /// Rack of this broker.
    pub(crate) rack: Option<String>,
    /// Data cores; zero takes what the directory was formatted with.
    pub(crate) cores: u16,
    /// Data cores of a new directory if `cores` is zero; as many as the machine has if zero, too.
    pub(crate) cores_if_new: u16,
    /// Pin core n to CPU n.
    pub(crate) pin_cores: bool,
    /// File that tells the parent process the broker's addresses.
    pub(crate) ready_file: Option<PathBuf>,
    /// How long a core polls after its last work before it sleeps.
    pub(crate) busy_poll: Duration,
    /// The I/O driver; the fastest one that the system allows if `None`.
    pub(crate) driver: Option<Driver>,
    /// Settings of the core; the ids of cluster and broker are filled in from the data directory.
    pub(crate) broker: BrokerConfig,
    /// Bounds of a Kafka connection.
    pub(crate) kafka: KafkaConfig,
    /// Bytes of one journal file, multiple of 4096.
    pub(crate) journal_bytes: u64,
    /// Write buffer bytes per core; a share of the machine's memory if `None`.
    pub(crate) write_buffer_bytes_max: Option<usize>,
    /// Bytes per core of the read cache.
    pub(crate) cache_bytes_max: usize,
    /// How long a write may be in flight before the disk counts as failed.
    pub(crate) stall_fence: Duration,
    /// Bytes of the ballast file at most; none if zero.
    pub(crate) ballast_bytes_max: u64,
    /// Bytes per core of requests being received and answered.
    pub(crate) request_bytes_max: usize,
}

impl Default for ServeConfig {
    fn default() -> Self {
        Self {
            data_dir: PathBuf::from("rapidmq-data"),
            is_temporary: false,
            sources: None,
            broker_id: None,
            join: None,
            seeds: None,
            peer: PeerConfig::default(),
            listeners: Vec::new(),
            tls_files: Default::default(),
            reloads: Reloads::default(),
            tls: None,
            login: false,
            admin_password: None,
            discovery: Discovery::default(),
            http: None,
            audit_key: None,
            mechanisms: Mechanism::ALL.to_vec(),
            provider: None,
            rack: None,
            cores: 0,
            cores_if_new: 0,
            pin_cores: false,
            ready_file: None,
            busy_poll: Duration::ZERO,
            driver: None,
            broker: BrokerConfig::default(),
            kafka: KafkaConfig::default(),
            journal_bytes: 64 << 20,
            write_buffer_bytes_max: None,
            cache_bytes_max: 64 << 20,
            stall_fence: StallLimits::default().fence,
            ballast_bytes_max: 0,
            request_bytes_max: 256 << 20,
        }
    }
}

/// Why the broker did not start or did not stop in order.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BootError {
    /// The data directory is in use or not usable.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The data directory is not ours, damaged, or for other settings.
    #[error(transparent)]
    Directory(#[from] directory::DirectoryError),
    /// The machine or the process's resource limits are insufficient.
    #[error(transparent)]
    Machine(#[from] MachineError),
    /// A core's data could not be recovered.
    #[error(transparent)]
    Recovery(#[from] recovery::RecoveryError),
    /// The listener cannot be had.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// The address to advertise was not found.
    #[error(transparent)]
    Cloud(#[from] cloud::CloudError),
    /// The gateway's port is in use.
    #[error("HTTP: {0}")]
    Http(#[source] ListenError),
    /// The schema registry's own port cannot be had.
    #[error("schema-listen: {0}")]
    Registry(#[source] ListenError),
    /// The port for other brokers cannot be had.
    #[error("peer listener: {0}")]
    Peer(#[source] ListenError),
    /// The control core did not start.
    #[error(transparent)]
    Control(#[from] ControlError),
    /// A data core did not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The ready file cannot be written.
    #[error(transparent)]
    Ready(#[from] ReadyError),
    /// A system resource is missing.
    #[error("{what}: {source}")]
    System {
        /// The resource.
        what: &'static str,
        /// The system error.
        #[source]
        source: std::io::Error,
    },
    /// Not everything was written within the time for a stop; the next start recovers.
    #[error("the stop took too long; the next start recovers from the journal")]
    StopTimedOut,
}

fn system(what: &'static str) -> impl Fn(std::io::Error) -> BootError {
    move |source| BootError::System { what, source }
}

/// Where a broker serves.
#[derive(Clone, Debug)]
pub(crate) struct Serving {
    /// Address of the Kafka listener.
    pub(crate) kafka: SocketAddr,
    /// Where it answers HTTP, if it does.
    pub(crate) http: Option<SocketAddr>,
    /// Where it listens for other brokers, if it did at its start.
    pub(crate) peer: Option<SocketAddr>,
    identity: Identity,
    /// The advertised address.
    pub(crate) advertised: Advertised,
    /// Every Kafka listener, the one above first.
    pub(crate) listeners: Vec<Bound>,
    /// The I/O driver in use.
    pub(crate) driver: Driver,
}

/// Runs the broker until a signal asks it to stop; `greet` is called once every core serves.
///
/// # Errors
/// It could not be started, or the stop was not orderly.
pub(crate) fn serve(config: &ServeConfig, greet: impl FnOnce(&Serving)) -> Result<(), BootError> {
    match run(config, greet) {
        Err(BootError::Control(ControlError::Interrupted)) => {
            tracing::info!("stopped before it served");
            Ok(())
        }
        outcome => outcome,
    }
}

fn run(config: &ServeConfig, greet: impl FnOnce(&Serving)) -> Result<(), BootError> {
    let signals = StopSignals::catch(config.reloads.clone()).map_err(system("signal handlers"))?;
    let feeder = faults::feed_during_start().map_err(system("thread for the watchdog"))?;
    let lock = DirectoryLock::acquire(&config.data_dir)?;
    control::check_release(&config.data_dir, config.broker.release)?;
    let ready = config.ready_file.as_deref().map(ReadyFile::prepare);
    let mut ready = ready.transpose()?;
    if let Some(provider) = &config.provider {
        provider.start().map_err(system("thread for oauth.keys"))?;
    }
    let faults = Faults::new();
    let gateway = gateway::start(config, &faults)?;
    let state = gateway
        .as_ref()
        .map_or_else(Arc::default, |one| Arc::clone(one.state()));
    let (directory, member) = membership::open(config, &state, signals.asked())?;
    let (mut running, serving) = start(config, (&directory, member), gateway.as_ref(), &signals)?;
    if serving.peer.is_some() {
        if let Some(gateway) = &gateway {
            gateway.state().begin("waits for the metadata quorum", 0);
        }
        tracing::info!("waiting for the metadata quorum to register this broker");
    }
    if let Err(error) = running.control.await_serving(signals.asked()) {
        running.abandon(lock)?;
        return Err(error.into());
    }
    announce(config, &serving, &mut running.cores, gateway.as_ref())?;
    first_user::finish_reset(config, running.cores.auditor()).map_err(system("reset-admin"))?;
    let reminder = recovered::report(config, running.recovery.take(), running.cores.auditor());
    let published = ready
        .as_mut()
        .map_or(Ok(()), |ready| ready.publish(&ready::describe(&serving)));
    drop(feeder);
    let supervisor = Supervisor::from_environment();
    if published.is_ok() {
        supervisor.ready();
        greet(&serving);
        attend(config, &signals, &supervisor, &running, faults);
    }
    tracing::info!("stopping");
    supervisor.stopping();
    drop(ready);
    if let Some(gateway) = &gateway {
        gateway.begin_stop();
    }
    running.stop()?;
    reminder.into_iter().for_each(recovered::forget);
    // The gateway reported "stopping" up to this point.
    drop(gateway);
    drop(lock);
    tracing::info!("stopped");
    Ok(published?)
}

/// Waits for a stop signal. Meanwhile it feeds the supervisor's watchdog while the broker is
/// healthy, and carries out the faults of a game day.
fn attend(
    config: &ServeConfig,
    signals: &StopSignals,
    supervisor: &Supervisor,
    broker: &Broker,
    mut faults: Faults,
) {
    let limits = gateway::limits(config);
    let next_feeding = || supervisor.feeding_interval().map_or_else(never, after);
    let (mut feeding, orders) = (next_feeding(), faults.orders.clone());
    loop {
        let due = faults.poll_timeout().map_or_else(never, at);
        select! {
            recv(signals.asked()) -> _ => return faults.handle_order(broker, None),
            recv(orders) -> order => faults.handle_order(broker, order.ok().flatten()),
            recv(due) -> _ => faults.handle_timeout(broker),
            recv(feeding) -> _ => {
                if health::is_live(broker.cores.meters(), &limits) {
                    supervisor.feed();
                }
                feeding = next_feeding();
            }
        }
    }
}

/// The running components.
#[derive(Debug)]
struct Broker {
    control: ControlHandle,
    cores: Running,
    /// Whether the last stop was orderly.
    was_clean: bool,
    /// The last recovery of the cluster.
    recovery: Option<Recovery>,
}

impl Broker {
    /// Ends a broker that never served.
    fn abandon(self, lock: DirectoryLock) -> Result<(), BootError> {
        if self.was_clean {
            return self.stop_cores(STOP_MAX);
        }
        // The cluster has not heard of the last crash yet. A clean marker would hide it from the next registration, and
        // replicas that lost records from memory would count as complete. So the cores and the lock end with the process.
        std::mem::forget((self.cores, lock));
        Ok(())
    }

    /// Other brokers take over while this one still replicates.
    fn stop(self) -> Result<(), BootError> {
        let began = shards::read_now().instant;
        self.control.hand_over(HAND_OVER_MAX);
        self.stop_cores(STOP_MAX.saturating_sub(shards::read_now().instant.since(began)))
    }

    /// Data cores first: they may still propose and apply while they flush.
    fn stop_cores(self, timeout: Duration) -> Result<(), BootError> {
        self.cores.begin_stop();
        let is_orderly = self.cores.join(timeout);
        self.control.shutdown();
        if is_orderly {
            Ok(())
        } else {
            Err(BootError::StopTimedOut)
        }
    }
}

/// The settings of the core, completed from the data directory.
fn broker_config(config: &ServeConfig, directory: &Directory) -> Result<BrokerConfig, BootError> {
    let mut broker = config.broker.clone();
    broker.cluster_id = directory.cluster_id();
    broker.broker = directory.identity().broker;
    if broker.access.is_enforced {
        let key = audit_key::open(&audit_key::path(config));
        broker.audit.key = Some(Arc::new(key.map_err(system("key of the audit log"))?));
    }
    Ok(broker)
}

fn kafka_config(config: &ServeConfig, broker: &BrokerConfig) -> KafkaConfig {
    KafkaConfig {
        log_dir: config.data_dir.display().to_string(),
        cluster_id: broker.cluster_id.clone(),
        levels: broker.release.levels,
        broker: broker.broker,
        ..config.kafka.clone()
    }
}

fn start(
    config: &ServeConfig,
    (directory, member): (&Directory, Member),
    gateway: Option<&Gateway>,
    signals: &StopSignals,
) -> Result<(Broker, Serving), BootError> {
    let state = gateway.map_or_else(Arc::default, |gateway| Arc::clone(gateway.state()));
    let shards = directory.shards();
    let rings = driver::open_rings(config.driver, shards)?;
    let driver = rings.driver();
    let missing_key = Some(audit_key::path(config)).filter(|path| !path.exists());
    let broker = Arc::new(broker_config(config, directory)?);
    let recovered = recover(config, directory, &state)?;
    state.begin("waits for the port of Kafka clients", 0);
    let (listeners, all) =
        listeners::bind(config, &kafka_config(config, &broker), shards, &member)?;
    let (identity, peer) = (
        directory.identity(),
        member.as_ref().map(|(_, port)| port.bound),
    );
    let was_clean = recovered.iter().all(|core| core.is_clean);
    state.begin("reads the metadata", 0);
    let settings = ControlConfig {
        data_dir: config.data_dir.clone(),
        broker: Arc::clone(&broker),
        endpoint: endpoint(config, identity.broker, &all),
        cluster: identity.cluster,
        disk: identity.disk,
        member,
        bind: binder(config.clone()),
        protection: peers::protection(config),
        clock: shards::read_now,
        shards,
        has_io_uring: driver == Driver::IoUring,
        is_clean: was_clean,
        seed: identity::random_seed().map_err(system("random seed"))?,
        snapshot_entries: raft_host::limits::SNAPSHOT_ENTRIES,
        stall_fence: config.stall_fence,
        first_user: config.login.then(|| first_user::maker(config)),
        on_image: on_image(config, Arc::clone(&state)),
        on_fatal: Arc::new(end_process),
    };
    let (control, image) = control::start(settings, signals.asked())?;
    warn_of_lost_security(&broker, &image, missing_key);
    state.begin("starts the cores", 0);
    let cores = shards::start(StartConfig {
        cores: cores(config, &broker, &control, &image, recovered)?,
        rings,
        listeners,
        data_dir: config.data_dir.clone(),
        image: Arc::clone(&image),
        busy_poll: config.busy_poll,
        request_bytes_max: config.request_bytes_max,
        stall: stall_limits(config),
        on_fatal: Arc::new(end_process),
    })?;
    control.attach(cores.core_ports());
    let serving = Serving {
        kafka: cores.address(),
        http: gateway.map(Gateway::address),
        peer,
        identity,
        advertised: all[0].advertised.clone(),
        listeners: all,
        driver,
    };
    Ok((
        Broker {
            control,
            cores,
            was_clean,
            recovery: image.recovery().cloned(),
        },
        serving,
    ))
}

fn recover(
    config: &ServeConfig,
    directory: &Directory,
    state: &::gateway::State,
) -> Result<Vec<Recovered>, BootError> {
    let shards = directory.shards();
    state.begin("recovers the cores", shards);
    let recovered = recovery::recover_all(&config.data_dir, shards, &|| state.finish_part())?;
    directory.expect_metadata(&recovered)?;
    recovery::remove_orphans(&config.data_dir, &recovered);
    keep_ballast(config);
    Ok(recovered)
}

/// Tells the log and the gateway that the broker serves.
fn announce(
    config: &ServeConfig,
    serving: &Serving,
    cores: &mut Running,
    gateway: Option<&Gateway>,
) -> Result<(), BootError> {
    watch_listeners(config, &serving.listeners, cores)?;
    // A relative path depends on the working directory, which readers of the value do not know.
    let data = std::path::absolute(&config.data_dir).unwrap_or_else(|_| config.data_dir.clone());
    let driver = serving.driver.name();
    tracing::info!(kafka = %serving.kafka, cores = cores.meters().len(), driver, data = %data.display(), "serving");
    if let Some(gateway) = gateway {
        let guest = cores.take_guest().and_then(gateway::guest);
        let serving = ::gateway::Serving {
            broker: serving.identity.broker,
            cluster: model::ids::uuid_text(&serving.identity.cluster),
            kafka: serving.advertised.to_string(),
            data_dir: data,
            driver,
            cores: cores.meters().to_vec(),
        };
        gateway.state().serve(serving, guest);
    }
    Ok(())
}

/// The addresses for the registration.
fn endpoint(config: &ServeConfig, id: BrokerId, all: &[Bound]) -> BrokerEndpoint {
    let listeners = all.iter().map(
        |Bound {
             listener,
             advertised,
         }| ListenerEndpoint {
            name: listener.name.clone(),
            host: advertised.host.clone(),
            port: advertised.port,
        },
    );
    BrokerEndpoint {
        id,
        host: all[0].advertised.host.clone(),
        port: all[0].advertised.port,
        rack: config.rack.clone(),
        listeners: listeners.collect(),
    }
}

fn binder(config: ServeConfig) -> control::BindFn {
    Arc::new(move || peers::bind(&config, None, &[]).map_err(|error| error.to_string()))
}

/// A forgotten `-c` or an incomplete restore must not go unnoticed.
fn warn_of_lost_security(config: &BrokerConfig, image: &Image, missing_key: Option<PathBuf>) {
    // Only a broker that enforces rights signs an audit log.
    let was_secured = image.audit_head(config.broker).is_some();
    if was_secured && !config.access.is_enforced {
        tracing::warn!(
            "this data directory was served with logins, and now every client may do everything; start with its configuration file (-c FILE) or with --login"
        );
    } else if was_secured && let Some(path) = missing_key {
        tracing::warn!(file = %path.display(), "the key of the audit log was missing; the log goes on with a new key and no longer verifies as a whole");
    }
}

/// Reports unprotected listeners, and starts to watch the certificates of the others.
fn watch_listeners(config: &ServeConfig, all: &[Bound], cores: &Running) -> Result<(), BootError> {
    let audit = cores.auditor();
    listeners::report_insecure(all, &audit);
    let Some(acceptor) = config.tls.clone() else {
        return Ok(());
    };
    let encrypted = all.iter().filter(|bound| bound.listener.has_tls);
    let (files, in_use) = config.tls_files.clone();
    let reloader = Reloader {
        acceptor,
        files,
        in_use,
        advertised: encrypted
            .map(|bound| bound.advertised.host.clone())
            .collect(),
        reloads: config.reloads.clone(),
        audit,
    };
    reloader
        .start(&config.data_dir)
        .map_err(system("thread for certificates"))
}

/// Passes each new image to its users outside the data cores.
fn on_image(config: &ServeConfig, state: Arc<::gateway::State>) -> control::ImageFn {
    let password = first_user::PasswordFile::new(&config.data_dir);
    let subscriptions = Arc::clone(&config.kafka.subscriptions);
    let level = Arc::clone(&config.kafka.level);
    Arc::new(move |image| {
        password.handle_image(image);
        subscriptions.set_size(image.subscription_count());
        level.set(image.level().into());
        let image = Arc::clone(image);
        state.set_catalogue(image);
    })
}

/// A start does not fail for want of ballast.
fn keep_ballast(config: &ServeConfig) {
    match ballast::keep(&config.data_dir, config.ballast_bytes_max) {
        Ok(Ballast::Kept(_) | Ballast::Unwanted) => {}
        Ok(Ballast::NoRoom { wanted, free }) => {
            tracing::warn!(wanted, free, "not enough room for the ballast file");
        }
        Ok(Ballast::Unsupported) => {
            tracing::info!("no ballast file: the file system cannot reserve room");
        }
        Err(error) => tracing::warn!(%error, "the ballast file could not be made"),
    }
}

fn cores(
    config: &ServeConfig,
    broker: &Arc<BrokerConfig>,
    control: &ControlHandle,
    image: &Arc<Image>,
    recovered: Vec<Recovered>,
) -> Result<Vec<CoreConfig<Shard>>, BootError> {
    let mut cores = Vec::new();
    let count = u16::try_from(recovered.len()).unwrap_or(u16::MAX);
    let share = Share::of(config, count);
    tracing::info!(
        tails = share.tail_bytes,
        files = share.open_files,
        "share of each core"
    );
    for (index, recovered) in recovered.into_iter().enumerate() {
        let seed = identity::random_seed().map_err(system("random seed"))?;
        let secret = secrets::random().map_err(system("random seed"))?;
        let store = StoreConfig {
            write_buffer_bytes_max: share.tail_bytes,
            open_files_max: share.open_files,
            ..store_config(config, recovered.shard, seed)
        };
        let (broker, image) = (Arc::clone(broker), Arc::clone(image));
        cores.push(CoreConfig {
            birth: Box::new(move |birth| {
                let store = Store::open(store, recovered, birth.now);
                let shard = ShardConfig {
                    shard: birth.shard,
                    shards: birth.shards,
                    broker,
                    seed,
                    secret,
                };
                Ok(Shard::new(shard, store, image, birth.now))
            }),
            control: Box::new(control.port()),
            cpu: config.pin_cores.then_some(index),
        });
    }
    Ok(cores)
}

/// Each core's share of the machine.
struct Share {
    tail_bytes: usize,
    open_files: usize,
}

impl Share {
    fn of(config: &ServeConfig, cores: u16) -> Self {
        let tail_bytes = || share::tail_bytes(memory(), cores);
        Self {
            tail_bytes: config.write_buffer_bytes_max.unwrap_or_else(tail_bytes),
            open_files: share::open_files(Limit::of_open_files(cores).allowed, cores),
        }
    }
}

fn store_config(config: &ServeConfig, shard: ShardId, seed: u64) -> StoreConfig {
    StoreConfig {
        shard,
        journal_bytes: config.journal_bytes,
        journal_first_bytes: config
            .journal_bytes
            .min(StoreConfig::default().journal_first_bytes),
        cache_bytes_max: config.cache_bytes_max,
        stall: stall_limits(config),
        seed,
        ..StoreConfig::default()
    }
}

fn stall_limits(config: &ServeConfig) -> StallLimits {
    StallLimits {
        unfit: StallLimits::default().unfit.min(config.stall_fence),
        fence: config.stall_fence,
    }
}
