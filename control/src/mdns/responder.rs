//! The process that speaks mDNS.
//!
//! Owns: the service `_rapidmq._tcp`, and every use of `mdns-sd`.
//! Never: holds a key, a token or a file of the broker.
//! Invariants: it ends when it is flooded, because the library keeps every record and cannot be stopped while packets arrive.
//! Source: ADR-0049; RFC 6762, RFC 6763.

use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, SocketAddr};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use mdns_sd::{IfKind, ResolvedService, ServiceDaemon, ServiceEvent, ServiceInfo};
use model::ids::BrokerId;
use rustix::process::{Resource, Rlimit, setpriority_process, setrlimit};

use super::Task;

/// The name under which the program is this helper.
pub(super) const NAME: &str = "rapidmq-mdns";
/// Exit code: there is no socket.
pub(super) const UNAVAILABLE: u8 = 3;
/// Exit code: the cache is too large, or the library does not answer.
pub(super) const FLOODED: u8 = 4;

const SERVICE: &str = "_rapidmq._tcp.local.";
/// Time between two looks at the size of the cache, and the library's time for its answer.
const LOOK: Duration = Duration::from_secs(1);
/// Records and timers in the library.
const RECORDS_MAX: i64 = 8_192;
/// Bytes of memory. A flood can fill that between two looks.
const MEMORY_BYTES_MAX: u64 = 128 << 20;
/// The life of a helper. Its end also forgets what a forged record has changed.
const LIFE_MAX: Duration = Duration::from_secs(600);
/// A flood takes little time from a data core.
const NICE: i32 = 10;

/// Does the helper's work if the program was started as one, and then returns its exit code.
#[must_use]
pub fn run_as_mdns_responder() -> Option<ExitCode> {
    let mut words = std::env::args_os();
    words.next().filter(|name| name == NAME)?;
    let words = Vec::from_iter(words.filter_map(|word| word.into_string().ok()));
    let code = task(&words).and_then(|task| run(&task).ok());
    Some(code.unwrap_or(UNAVAILABLE).into())
}

fn task(words: &[String]) -> Option<Task> {
    let [cluster, broker, bound] = words else {
        return None;
    };
    Some(Task {
        cluster: cluster.clone(),
        broker: broker.parse().ok().map(BrokerId::new),
        bound: bound.parse().ok()?,
    })
}

fn run(task: &Task) -> Result<u8, Box<dyn std::error::Error>> {
    confine();
    let daemon = ServiceDaemon::new()?;
    choose_interfaces(&daemon, task.bound.ip())?;
    let events = daemon.browse(SERVICE)?;
    if let Some(broker) = task.broker {
        daemon.register(service(task, broker)?)?;
    }
    let watched = daemon.clone();
    std::thread::Builder::new().spawn(move || {
        drop(io::stdin().read(&mut [0]));
        say_goodbye(&watched);
        std::process::exit(0)
    })?;
    let began = Instant::now();
    while began.elapsed() < LIFE_MAX {
        let until = Instant::now() + LOOK;
        while Instant::now() < until
            && let Ok(event) = events.recv_deadline(until)
        {
            if let ServiceEvent::ServiceResolved(found) = event {
                report(&found, &task.cluster)?;
            }
        }
        // The library also ends a search whose answers come faster than they are taken.
        if events.is_disconnected() || is_flooded(&daemon) {
            return Ok(FLOODED);
        }
    }
    say_goodbye(&daemon);
    Ok(0)
}

/// A limit that is lower already stays.
fn confine() {
    setpriority_process(None, NICE).ok();
    for (resource, limit) in [(Resource::Data, MEMORY_BYTES_MAX), (Resource::Core, 0)] {
        let (current, maximum) = (Some(limit), Some(limit));
        setrlimit(resource, Rlimit { current, maximum }).ok();
    }
}

/// Only those that reach a listener on `bound`.
fn choose_interfaces(daemon: &ServiceDaemon, bound: IpAddr) -> mdns_sd::Result<()> {
    match bound.to_canonical() {
        ip if !ip.is_unspecified() => {
            daemon.disable_interface(IfKind::All)?;
            daemon.enable_interface(IfKind::Addr(ip))?;
        }
        IpAddr::V4(_) => daemon.disable_interface(IfKind::IPv6)?,
        IpAddr::V6(_) => {}
    }
    daemon.disable_interface(vec![IfKind::LoopbackV4, IfKind::LoopbackV6])
}

/// Nobody can take the name in advance, because it is random. For the same reason it needs no probe.
fn service(task: &Task, broker: BrokerId) -> mdns_sd::Result<ServiceInfo> {
    let random = u64::from_be_bytes(crate::keys::random().unwrap_or_default());
    let name = format!("broker-{broker}-{random:016x}");
    let (host, broker) = (format!("{name}.local."), broker.to_string());
    let text = [("cluster", &*task.cluster), ("broker", &*broker)];
    let port = task.bound.port();
    let mut service = match task.bound.ip().to_canonical() {
        ip if ip.is_unspecified() => {
            ServiceInfo::new(SERVICE, &name, &host, (), port, &text[..])?.enable_addr_auto()
        }
        ip => ServiceInfo::new(SERVICE, &name, &host, ip, port, &text[..])?,
    };
    service.set_requires_probe(false);
    Ok(service)
}

/// One line for each address of a service that claims to be of this cluster.
fn report(found: &ResolvedService, cluster: &str) -> io::Result<()> {
    let broker = found
        .get_property_val_str("broker")
        .and_then(|id| id.parse::<u32>().ok())
        .filter(|_| found.get_property_val_str("cluster") == Some(cluster));
    let Some(broker) = broker else {
        return Ok(());
    };
    found.get_addresses().iter().try_for_each(|ip| {
        let address = SocketAddr::new(ip.to_ip_addr(), found.get_port());
        writeln!(io::stdout(), "{broker} {address}")
    })
}

fn is_flooded(daemon: &ServiceDaemon) -> bool {
    let counts = daemon.get_metrics().ok();
    let counts = counts.and_then(|counts| counts.recv_timeout(LOOK).ok());
    counts.is_none_or(|counts| {
        let kept = counts
            .iter()
            .filter(|(name, _)| name.starts_with("cached-") || *name == "timer");
        kept.map(|(_, count)| count).sum::<i64>() > RECORDS_MAX
    })
}

fn say_goodbye(daemon: &ServiceDaemon) {
    if let Ok(done) = daemon.shutdown() {
        done.recv_timeout(LOOK).ok();
    }
}
