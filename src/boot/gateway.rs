//! The gateway as part of the process.
//!
//! Owns: its socket, and its view of the log and the broker.
//! Never: fails a start for any reason but a port in use.
//! Invariants: without a gateway the rest of the start is the same.
//! Source: docs/design/gateway.md#structure.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;

use api::fault::Strike;
use api::login::CredentialChange;
use api::operator::{Finding, Protection, ReportForm, Setting};
use api::{Event, Operator, Secret};
use crossbeam_channel::Sender;
use gateway::health::Limits;
use gateway::{Gateway, GatewayConfig, Guest, Label, SchemaMode};
use rapidmq_perf::scale::{self, Step};
use serde_json::json;
use shards::ListenError;

use super::certificates::reload::Reloads;
use super::faults::{self, Faults, Sources};
use super::listeners::Listener;
use super::{BootError, ServeConfig, stall_limits};
use crate::{logging, secrets};

/// The action to take if the port is in use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IfTaken {
    /// Do not start.
    Refuse,
    /// Take a free one.
    TakeFree,
}

/// Settings of the gateway.
#[derive(Clone, Debug)]
pub(crate) struct HttpConfig {
    /// Address; port zero lets the system choose.
    pub(crate) listen: SocketAddr,
    /// A further address for the schema registry.
    pub(crate) schema_listen: Option<SocketAddr>,
    /// Whether the registry writes its topic.
    pub(crate) schema_mode: SchemaMode,
    /// The action to take if the port is in use.
    pub(crate) if_taken: IfTaken,
    /// Host names that it accepts besides the detected ones.
    pub(crate) hosts: Vec<String>,
    /// The cluster's label in the console.
    pub(crate) label: Label,
    /// Address of a collector of traces.
    pub(crate) traces_to: Option<String>,
    /// Bytes per second that one search may read; 0 without a bound.
    pub(crate) search_rate: u64,
    /// Looks at the machine, for a data directory.
    pub(crate) diagnose: fn(&Path, Option<&tls::Certificate>) -> Vec<Finding>,
    /// Folder of secrets that sinks of alerts name.
    pub(crate) secrets: Option<PathBuf>,
    /// Every key that the broker was started with.
    pub(crate) settings: Vec<Setting>,
}

/// Process-wide state for the gateway.
struct Process {
    listeners: Vec<Listener>,
    tls: Option<Arc<tls::Acceptor>>,
    reloads: Reloads,
    settings: Vec<Setting>,
    secrets: Option<PathBuf>,
    data_dir: PathBuf,
    faults: Sender<Option<Strike>>,
    restart_obstacle: Option<&'static str>,
    sources: Option<Arc<dyn Sources>>,
    diagnose: fn(&Path, Option<&tls::Certificate>) -> Vec<Finding>,
}

/// Name of the file in the data directory that has rules and sinks of alerts.
const KEPT: &str = "console.json";

/// The file with the definitions of the mirrors.
const MIRRORS: &str = "mirrors.json";

impl Process {
    /// Replaces a file in the data directory atomically. Only the broker's user may read it.
    fn replace(&self, name: &Path, text: &str) -> io::Result<()> {
        let kept = self.data_dir.join(name);
        let next = kept.with_extension("next");
        let mut file = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&next)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&next, &kept)?;
        File::open(&self.data_dir)?.sync_all()
    }
}

/// The running program, even after an upgrade has replaced its file.
fn own_program() -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("rapidmq");
    command
}

impl Operator for Process {
    fn take_events(&self) -> Vec<Event> {
        logging::take_events()
    }

    fn keep(&self, text: &str) -> io::Result<()> {
        self.replace(Path::new(KEPT), text)
    }

    fn store_mirrors(&self, text: &str) -> io::Result<()> {
        self.replace(Path::new(MIRRORS), text)
    }

    fn stored_mirrors(&self) -> io::Result<Option<String>> {
        match fs::read_to_string(self.data_dir.join(MIRRORS)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    fn start_mirror_reader(&self, socket: OwnedFd) -> io::Result<Child> {
        own_program()
            .args(["mirror", "reader"])
            .process_group(0)
            .stdin(socket)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
    }

    fn kept(&self) -> Option<String> {
        fs::read_to_string(self.data_dir.join(KEPT)).ok()
    }

    fn secret(&self, name: &str) -> Result<String, String> {
        let folder = self.secrets.as_ref();
        let folder = folder.ok_or("alerts.secrets names no folder")?;
        if name.is_empty() || name.contains('/') || name.starts_with('.') {
            return Err(format!("`{name}` is not a valid secret name"));
        }
        let path = folder.join(name);
        let text = fs::read_to_string(&path);
        let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(text.trim_end().to_owned())
    }

    fn credentials(
        &self,
        user: &str,
        password: Option<String>,
    ) -> io::Result<(Secret, Vec<CredentialChange>)> {
        let password = password.map_or_else(secrets::password, Ok)?;
        let changes = secrets::credentials(user, &password)?;
        Ok((Secret::new(password), changes))
    }

    fn diagnose(&self) -> Vec<Finding> {
        let certificate = self.tls.as_ref().map(|tls| tls.certificate());
        (self.diagnose)(&self.data_dir, certificate.as_ref())
    }

    fn settings(&self) -> Vec<Setting> {
        self.settings.clone()
    }

    fn measure(&self, address: &str, arguments: &[String]) -> io::Result<Child> {
        if self.listeners.first().is_some_and(Listener::has_handshake) {
            let why = "the Kafka listener requires TLS or a login";
            return Err(io::Error::new(io::ErrorKind::Unsupported, why));
        }
        let own = std::process::id().to_string();
        own_program()
            .args([
                "bench", "scale", "--nice", "--output", "json", "--pid", &own,
            ])
            .args(["--bootstrap", address])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
    }

    fn report(&self, lines: &[String], price: Option<f64>, form: ReportForm) -> String {
        let steps = lines
            .iter()
            .filter_map(|line| serde_json::from_str(line).ok());
        let steps: Vec<Step> = steps.collect();
        match form {
            ReportForm::Json => {
                let summary = scale::summary(&steps, price);
                json!({ "steps": steps, "summary": summary }).to_string()
            }
            ReportForm::Csv => scale::csv(&steps),
            ReportForm::Page => scale::page(&steps, price),
        }
    }

    fn inflict(&self, strike: Option<Strike>) {
        // The receiver is gone once a stop has begun.
        self.faults.send(strike).ok();
    }

    fn restart_obstacle(&self) -> Option<String> {
        let lasting = self.restart_obstacle.map(str::to_owned);
        lasting.or_else(|| faults::settings_obstacle(self.sources.clone()?))
    }

    fn protection(&self) -> Protection {
        let expiry = self.tls.as_ref().map(|tls| tls.certificate().not_after);
        Protection {
            insecure_listeners: self.listeners.iter().filter_map(Listener::lack).count(),
            certificate_expiry_s: expiry.unwrap_or_default().as_secs(),
            has_reload_failed: self.reloads.has_failed(),
        }
    }

    fn lines_lost(&self) -> u64 {
        logging::lines_lost()
    }
}

/// Starts the gateway, if there is to be one.
///
/// # Errors
/// The port is in use.
pub(super) fn start(config: &ServeConfig, faults: &Faults) -> Result<Option<Gateway>, BootError> {
    let Some(http) = &config.http else {
        return Ok(None);
    };
    let address = http.listen;
    let bind_registry = |address| {
        TcpListener::bind(address)
            .map_err(|source| BootError::Registry(ListenError { address, source }))
    };
    let for_registry = http.schema_listen.map(bind_registry).transpose()?;
    let registry = for_registry
        .as_ref()
        .and_then(|listener| listener.local_addr().ok());
    let started = match bind(http) {
        Err(source) if source.kind() == io::ErrorKind::AddrInUse => {
            return Err(BootError::Http(ListenError { address, source }));
        }
        bound => bound.and_then(|listener| {
            Gateway::start(told(config, http, (listener, for_registry), faults))
        }),
    };
    match started {
        Ok(gateway) => {
            let http = gateway.address();
            tracing::info!(%http, "answering HTTP");
            if let Some(registry) = registry {
                tracing::info!(%registry, "the schema registry has a port of its own");
            }
            if let Some(lack) = lack(config) {
                tracing::warn!(%http, "{lack}");
            }
            Ok(Some(gateway))
        }
        Err(error) => {
            tracing::warn!(%address, %error, "no HTTP: the broker serves without health checks and metrics");
            Ok(None)
        }
    }
}

/// The protection that an externally reachable HTTP port lacks.
pub(crate) fn lack(config: &ServeConfig) -> Option<&'static str> {
    let http = config.http.as_ref()?;
    let mut addresses = http.schema_listen.iter().chain([&http.listen]);
    let is_local = addresses.all(|address| address.ip().to_canonical().is_loopback());
    match (is_local, config.broker.access.is_enforced, &config.tls) {
        (true, ..) | (_, true, Some(_)) => None,
        (_, true, None) => Some(
            "there is no TLS: other machines cannot log in over HTTP, and get only health checks",
        ),
        (_, false, _) => Some(
            "there are no logins: every client of the HTTP port may read, write and delete everything",
        ),
    }
}

/// The HTTP thread's handle to the cores.
pub(super) fn guest(guest: shards::Guest) -> Option<Guest> {
    match guest.as_fd().try_clone_to_owned() {
        Ok(event) => Some(Guest {
            submit: Box::new(guest),
            event,
        }),
        Err(error) => {
            tracing::warn!(%error, "no topics, groups and records over HTTP");
            None
        }
    }
}

fn bind(http: &HttpConfig) -> io::Result<TcpListener> {
    match TcpListener::bind(http.listen) {
        Err(error)
            if error.kind() == io::ErrorKind::AddrInUse && http.if_taken == IfTaken::TakeFree =>
        {
            TcpListener::bind(SocketAddr::new(http.listen.ip(), 0))
        }
        bound => bound,
    }
}

fn told(
    config: &ServeConfig,
    http: &HttpConfig,
    (listener, schema_listener): (TcpListener, Option<TcpListener>),
    faults: &Faults,
) -> GatewayConfig {
    GatewayConfig {
        listener,
        schema_listener,
        schema_mode: http.schema_mode,
        hosts: http.hosts.clone(),
        tls: config.tls.clone(),
        policy: config.broker.access.clone(),
        mechanisms: if config.login {
            config.mechanisms.clone()
        } else {
            Vec::new()
        },
        limits: limits(config),
        version: env!("CARGO_PKG_VERSION"),
        label: http.label.clone(),
        traces_to: http.traces_to.clone(),
        search_rate: http.search_rate,
        operator: Arc::new(Process {
            listeners: config.listeners.clone(),
            tls: config.tls.clone(),
            reloads: config.reloads.clone(),
            settings: http.settings.clone(),
            secrets: http.secrets.clone(),
            data_dir: config.data_dir.clone(),
            faults: faults.sender.clone(),
            restart_obstacle: faults::restart_obstacle(config),
            sources: config.sources.clone(),
            diagnose: http.diagnose,
        }),
    }
}

/// The thresholds for a stalled core.
pub(super) fn limits(config: &ServeConfig) -> Limits {
    let stall = stall_limits(config);
    Limits {
        unfit: stall.unfit,
        fence: stall.fence,
    }
}
