//! Starting and ending the data cores.
//!
//! Owns: the threads of the cores, of the file helper and of the watchdog.
//! Never: decides which machine a core runs; the caller supplies its constructor.
//! Invariants: [`start`] returns when every core is ready to serve, or none is left running.
//! Source: docs/design/runtime.md#threads, docs/design/recovery.md#steps.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use api::audit::AuditEvent;
use broker::metadata::Image;
use broker::{ControlPort, CorePort, Router};
use crossbeam_channel::{Receiver, Sender};
use model::ids::ShardId;
use model::meter::table::CoreMeters;
use model::time::Now;
use storage::StallLimits;

use crate::clock::Clock;
use crate::disk::DirectDisk;
use crate::disk::files::FileThread;
use crate::guest::{self, Guest, Seat};
use crate::machine::Limit;
use crate::mailbox::{Letter, MailSlot, Mailbox, mailbox};
use crate::mesh::Mesh;
use crate::net::jobs::{CORES_PER_PAIR, JobSlot, JobThreads};
use crate::net::listener::{Door, Listeners};
use crate::net::{Net, NetConfig};
use crate::pump::{Machine, Parts, Pump, Report};
use crate::ring::{Reserved, Ring, Rings};
use crate::waker::Waker;
use crate::watchdog::{FatalFn, Heartbeat, Watchdog};

/// The arguments for constructing a machine on its core's thread.
#[derive(Clone, Copy, Debug)]
pub struct Birth<'a> {
    /// The core.
    pub shard: ShardId,
    /// The number of cores.
    pub shards: u16,
    /// The data directory of the whole process.
    pub data_dir: &'a Path,
    /// The time.
    pub now: Now,
}

/// Makes a core's machine on the core's thread: recovery happens here.
pub type BirthFn<M> = Box<dyn FnOnce(Birth<'_>) -> Result<M, StartError> + Send>;

/// One core.
pub struct CoreConfig<M> {
    /// Makes its machine.
    pub birth: BirthFn<M>,
    /// How it reaches the control core.
    pub control: Box<dyn ControlPort>,
    /// CPU to pin it to; `None` leaves it to the scheduler.
    pub cpu: Option<usize>,
}

/// All cores.
pub struct StartConfig<M> {
    /// One per listening socket, in shard order.
    pub cores: Vec<CoreConfig<M>>,
    /// One ring for each core.
    pub rings: Rings,
    /// The bound sockets of each listener, and how its connections are treated; at least one.
    pub listeners: Vec<(Listeners, Door)>,
    /// The locked data directory.
    pub data_dir: PathBuf,
    /// Metadata known now; the router starts from it.
    pub image: Arc<Image>,
    /// How long a core polls before it parks; zero parks at once.
    pub busy_poll: Duration,
    /// Bytes of requests in memory at a time, per core.
    pub request_bytes_max: usize,
    /// How long a core may stall.
    pub stall: StallLimits,
    /// Ends the process.
    pub on_fatal: FatalFn,
}

/// Why the cores did not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The number of cores does not fit.
    #[error(
        "{cores} cores for {sockets} listening sockets; both must be equal, at least 1 and below 65536"
    )]
    Cores {
        /// Asked for.
        cores: usize,
        /// Bound.
        sockets: usize,
    },
    /// A system resource is missing.
    #[error("{what}: {source}")]
    System {
        /// The resource.
        what: &'static str,
        /// The system error.
        #[source]
        source: std::io::Error,
    },
    /// The core's data could not be recovered.
    #[error("core {shard}: recovery failed: {detail}")]
    Recovery {
        /// Which core.
        shard: ShardId,
        /// Why.
        detail: String,
    },
    /// A core ended while starting.
    #[error("core {0} ended while it started")]
    Ended(ShardId),
}

/// The running cores.
#[derive(Debug)]
pub struct Running {
    address: SocketAddr,
    slots: Vec<MailSlot>,
    threads: Vec<JoinHandle<()>>,
    /// The file thread and the job threads.
    helpers: Vec<JoinHandle<()>>,
    watchdog: Watchdog,
    reports: Receiver<Report>,
    meters: Vec<CoreMeters>,
    guest: Option<Guest>,
}

impl Running {
    /// The address of the first listener.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// How the control core reaches the data cores, in shard order.
    #[must_use]
    pub fn core_ports(&self) -> Vec<Arc<dyn CorePort>> {
        self.slots
            .iter()
            .map(|slot| Arc::new(slot.clone()) as Arc<dyn CorePort>)
            .collect()
    }

    /// How any thread hands events to the audit log.
    pub fn auditor(&self) -> impl Fn(AuditEvent) + Send + use<> {
        let slot = self.slots.first().cloned();
        move |event| {
            if let Some(slot) = &slot {
                slot.send(Letter::Audit(Box::new(event)));
            }
        }
    }

    /// The cores' reports to the main thread.
    #[must_use]
    pub fn reports(&self) -> &Receiver<Report> {
        &self.reports
    }

    /// The cores' metrics, in shard order.
    #[must_use]
    pub fn meters(&self) -> &[CoreMeters] {
        &self.meters
    }

    /// Takes the only guest handle; `None` on later calls.
    pub fn take_guest(&mut self) -> Option<Guest> {
        self.guest.take()
    }

    /// Begins a fault of a game day on every core. A pause lasts until the sender of `lifted` is gone.
    pub fn inflict(&self, fault: api::fault::Fault, lifted: &Receiver<()>) {
        for slot in &self.slots {
            slot.send(Letter::Inflict(fault, lifted.clone()));
        }
    }

    /// Ends that fault.
    pub fn lift(&self) {
        for slot in &self.slots {
            slot.send(Letter::Lift);
        }
    }

    /// Asks every core for an orderly stop.
    pub fn begin_stop(&self) {
        for slot in &self.slots {
            slot.deliver(broker::CoreMessage::Shutdown);
        }
    }

    /// Waits until every core reported that it stopped, at most `timeout` in all, then ends the threads.
    /// `true` if all stopped in order; otherwise the threads are left as they are.
    #[must_use]
    pub fn join(self, timeout: Duration) -> bool {
        let alarm = crossbeam_channel::after(timeout);
        let mut stopped = 0;
        while stopped < self.slots.len() {
            crossbeam_channel::select! {
                recv(self.reports) -> report => match report {
                    Ok(Report::Stopped(_)) => stopped += 1,
                    Ok(Report::Fatal(..)) | Err(_) => return false,
                },
                recv(alarm) -> _ => return false,
            }
        }
        self.leave()
    }

    /// Ends the threads; `true` if none of them panicked.
    fn leave(self) -> bool {
        for slot in &self.slots {
            slot.send(Letter::Leave);
        }
        // The helper threads end when their last sender is dropped.
        drop(self.slots);
        let threads = self.threads.into_iter().chain(self.helpers);
        let is_clean = threads
            .map(JoinHandle::join)
            .fold(true, |is_clean, ended| is_clean & ended.is_ok());
        // Stop the watchdog last: a core may hang while exiting.
        self.watchdog.leave() && is_clean
    }
}

/// State shared by all cores at startup.
#[derive(Clone)]
struct Shared {
    shards: u16,
    data_dir: Arc<PathBuf>,
    doors: Vec<Door>,
    image: Arc<Image>,
    clock: Clock,
    busy_poll: Duration,
    request_bytes_max: usize,
    helper: FileThread,
    jobs: Vec<JobThreads>,
    on_fatal: FatalFn,
    ready: Sender<Result<Born, StartError>>,
    reports: Sender<Report>,
}

/// A core that is ready to serve, and its metrics.
type Born = (ShardId, CoreMeters);

/// The resources of one core.
struct Own<M> {
    shard: ShardId,
    config: CoreConfig<M>,
    ring: Reserved,
    listeners: Vec<TcpListener>,
    mesh: Mesh,
    seat: Seat,
    waker: Arc<Waker>,
    beat: Arc<Heartbeat>,
    slot: MailSlot,
    mailbox: Mailbox,
    meters: CoreMeters,
}

/// Starts the cores and waits until all of them are ready to serve.
///
/// # Errors
/// A core failed to start; the others were ended.
pub fn start<M: Machine + 'static>(config: StartConfig<M>) -> Result<Running, StartError> {
    let cores = config.cores.len();
    let (listeners, doors): (Vec<_>, _) = config.listeners.into_iter().unzip();
    let address = listeners.first().map(Listeners::address);
    let sockets = distribute_sockets(listeners, cores)?;
    let (Some(address), Ok(shards)) = (address, u16::try_from(cores)) else {
        return Err(StartError::Cores { cores, sockets: 0 });
    };
    let (helper, files) = FileThread::start(config.data_dir.clone(), config.rings.driver())
        .map_err(system("file helper thread"))?;
    let pairs = (0..cores.div_ceil(CORES_PER_PAIR)).map(|_| JobThreads::start());
    let (jobs, mut helpers): (_, Vec<_>) = pairs
        .collect::<Result<_, _>>()
        .map_err(system("thread for jobs"))?;
    helpers.push(files);
    let clock = Clock::new();
    let (owns, guest) = equip_cores(config.cores, config.rings, sockets, clock)?;
    let watched = |own: &Own<M>| (Arc::clone(&own.beat), Arc::clone(&own.meters.pump));
    let beats = owns.iter().map(watched).collect();
    let on_fatal = Arc::clone(&config.on_fatal);
    let watchdog = Watchdog::start(beats, clock, config.stall, on_fatal).map_err(|source| {
        StartError::System {
            what: "watchdog thread",
            source,
        }
    })?;
    let (ready, readiness) = crossbeam_channel::bounded(cores);
    let (reports, reported) = crossbeam_channel::bounded(cores * 2);
    let shared = Shared {
        shards,
        data_dir: Arc::new(config.data_dir),
        doors,
        image: config.image,
        clock,
        busy_poll: effective_busy_poll(config.busy_poll, cores),
        request_bytes_max: config.request_bytes_max,
        helper,
        jobs,
        on_fatal: config.on_fatal,
        ready,
        reports,
    };
    let slots = owns.iter().map(|own| own.slot.clone()).collect();
    let mut running = Running {
        address,
        slots,
        threads: Vec::new(),
        helpers,
        watchdog,
        reports: reported,
        meters: Vec::new(),
        guest: Some(guest),
    };
    match launch(owns, shared, &mut running.threads).and_then(|()| await_ready(&readiness, cores)) {
        Ok(meters) => {
            running.meters = meters;
            Ok(running)
        }
        Err(error) => {
            running.leave();
            Err(error)
        }
    }
}

/// The sockets by core, each core's in the order of the listeners.
fn distribute_sockets(
    listeners: Vec<Listeners>,
    cores: usize,
) -> Result<Vec<Vec<TcpListener>>, StartError> {
    let mut by_core: Vec<_> = (0..cores).map(|_| Vec::new()).collect();
    for sockets in listeners.into_iter().map(Listeners::into_sockets) {
        if sockets.len() != cores {
            let sockets = sockets.len();
            return Err(StartError::Cores { cores, sockets });
        }
        by_core
            .iter_mut()
            .zip(sockets)
            .for_each(|(own, socket)| own.push(socket));
    }
    Ok(by_core)
}

/// Gives every core its sockets, its end of the mesh, its mailbox and its seat for the guest.
fn equip_cores<M>(
    cores: Vec<CoreConfig<M>>,
    rings: Rings,
    sockets: Vec<Vec<TcpListener>>,
    clock: Clock,
) -> Result<(Vec<Own<M>>, Guest), StartError> {
    let missing = |source| StartError::System {
        what: "event descriptor",
        source,
    };
    let wakers: Vec<Arc<Waker>> = (0..cores.len())
        .map(|_| Waker::new().map(Arc::new))
        .collect::<Result<_, _>>()
        .map_err(missing)?;
    let meshes = Mesh::between(&wakers);
    let (guest, seats) = guest::between(&wakers, clock).map_err(missing)?;
    let ways = meshes.into_iter().zip(seats);
    let rings = rings.into_reserved();
    assert!(rings.len() == cores.len(), "each core has one ring");
    let all = cores
        .into_iter()
        .zip(rings)
        .zip(sockets)
        .zip(ways)
        .zip(wakers);
    let equipped = (0_u16..).zip(all).map(
        |(index, ((((config, ring), listeners), (mesh, seat)), waker))| {
            let (slot, mailbox) = mailbox(Arc::clone(&waker));
            Own {
                shard: ShardId::new(index),
                config,
                ring,
                listeners,
                mesh,
                seat,
                waker,
                beat: Arc::new(Heartbeat::new()),
                slot,
                mailbox,
                meters: CoreMeters::default(),
            }
        },
    );
    Ok((equipped.collect(), guest))
}

fn launch<M: Machine + 'static>(
    owns: Vec<Own<M>>,
    shared: Shared,
    threads: &mut Vec<JoinHandle<()>>,
) -> Result<(), StartError> {
    for own in owns {
        threads.push(spawn(own, shared.clone())?);
    }
    Ok(())
}

/// Spinning takes the CPU from the thread that would end the wait, unless there is one CPU per busy
/// thread: the cores, the control core and the clients' share.
fn effective_busy_poll(asked: Duration, cores: usize) -> Duration {
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    if cpus > cores + 1 {
        asked
    } else {
        Duration::ZERO
    }
}

/// Waits until all cores are ready and returns their metrics in shard order.
fn await_ready(
    readiness: &Receiver<Result<Born, StartError>>,
    cores: usize,
) -> Result<Vec<CoreMeters>, StartError> {
    let mut born = BTreeMap::new();
    for _ in 0..cores {
        // The channel closes early only if a core's thread died without reporting.
        let ended = Err(StartError::Ended(ShardId::new(0)));
        let (shard, meters) = readiness.recv().unwrap_or(ended)?;
        born.insert(shard, meters);
    }
    Ok(born.into_values().collect())
}

fn spawn<M: Machine + 'static>(own: Own<M>, shared: Shared) -> Result<JoinHandle<()>, StartError> {
    std::thread::Builder::new()
        .name(format!("rapidmq-core-{}", own.shard))
        .spawn(move || run_core(own, shared))
        .map_err(system("core thread"))
}

fn run_core<M: Machine>(own: Own<M>, shared: Shared) {
    let shard = own.shard;
    let ready = shared.ready.clone();
    let reports = shared.reports.clone();
    let on_fatal = Arc::clone(&shared.on_fatal);
    let (mut pump, meters) = match give_birth(own, shared) {
        Ok(born) => born,
        Err(error) => {
            // Main may have given up already because another core failed.
            drop(ready.send(Err(error)));
            return;
        }
    };
    drop(ready.send(Ok((shard, meters))));
    drop(ready);
    // Keep the pump alive while `on_fatal` runs: dropping its ring waits for I/O that may never
    // complete.
    if let Err(fatal) = pump.run() {
        on_fatal(&fatal);
        drop(reports.send(Report::Fatal(shard, fatal)));
    }
}

fn give_birth<M: Machine>(
    own: Own<M>,
    shared: Shared,
) -> Result<(Pump<M>, CoreMeters), StartError> {
    if let Some(cpu) = own.config.cpu {
        pin(cpu);
    }
    let ring = Ring::enable(own.ring).map_err(system("I/O driver of a core"))?;
    if let Some(descriptor) = ring.share_fd().map_err(system("ring descriptor"))? {
        own.waker.publish_ring(descriptor);
    }
    let birth = Birth {
        shard: own.shard,
        shards: shared.shards,
        data_dir: &shared.data_dir,
        now: shared.clock.now(),
    };
    let machine = (own.config.birth)(birth)?;
    let mut meters = own.meters;
    machine.show_meters(&mut meters);
    let jobs = shared
        .jobs
        .get(usize::from(own.shard.get()) / CORES_PER_PAIR);
    let net = Net::new(NetConfig {
        shard: own.shard,
        shards: shared.shards,
        doors: shared.doors,
        memory_bytes: shared.request_bytes_max,
        descriptors_max: Limit::of_open_files(shared.shards).for_connections(),
        jobs: jobs.map_or_else(JobSlot::default, |jobs| jobs.for_core(own.slot.clone())),
        meters: meters.clone(),
        till: machine.till(),
        authorizer: machine.guard().map(|guard| guard as _),
    });
    let pump = Pump::new(Parts {
        machine,
        ring,
        net,
        disk: DirectDisk::new(shared.helper, own.slot, Arc::clone(&meters.disk)),
        mesh: own.mesh,
        seat: own.seat,
        mailbox: own.mailbox,
        waker: own.waker,
        beat: own.beat,
        router: Router::new(own.shard, shared.shards, shared.image),
        control: own.config.control,
        listeners: own.listeners,
        clock: shared.clock,
        busy_poll: shared.busy_poll,
        reports: shared.reports,
        meters: Arc::clone(&meters.pump),
    });
    Ok((pump, meters))
}

fn system(what: &'static str) -> impl Fn(std::io::Error) -> StartError {
    move |source| StartError::System { what, source }
}

fn pin(cpu: usize) {
    let mut set = rustix::thread::CpuSet::new();
    set.set(cpu);
    if let Err(error) = rustix::thread::sched_setaffinity(None, &set) {
        tracing::warn!(cpu, %error, "core not pinned");
    }
}
