//! `rapidmq serve`, `rapidmq dev`: from configuration to a running broker.
//!
//! Owns: the flags of a broker and their translation into settings.
//! Never: starts threads itself; `boot` does.
//! Invariants: a flag overrides every other source of its key.
//! Source: docs/design/interface.md#conventions, docs/design/interface.md#first-start.

mod access;
mod encryption;
mod http;
mod listeners;
mod logins;
mod peers;
mod seeds;
#[cfg(test)]
mod tests;

use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use broker::BrokerConfig;
use clap::Args;
use model::ids::BrokerId;

use super::failure::{Failure, Kind};
use super::start_failure;
use super::welcome::Welcome;
use super::{certs, output};
use crate::boot::listeners::Listener;
use crate::boot::{self, ServeConfig, Serving};
use crate::config::discovery::{Discovery, Source};
use crate::config::{Endpoint, Origin, Settings};
use crate::{logging, secrets};

#[derive(Clone, Debug, Args)]
pub(crate) struct Serve {
    /// Configuration file (TOML).
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    flags: BrokerFlags,
}

#[derive(Debug, Args)]
pub(crate) struct Dev {
    #[command(flatten)]
    flags: BrokerFlags,
}

/// Flags that `serve` and `dev` share; each sets one configuration key.
#[derive(Clone, Debug, Args)]
struct BrokerFlags {
    /// Directory that holds all data.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Address and port of the Kafka listener; port 0 takes a free one.
    #[arg(long, value_name = "HOST:PORT")]
    kafka_listen: Option<String>,
    /// Address that clients are told to connect to.
    #[arg(long, value_name = "HOST:PORT")]
    kafka_advertise: Option<String>,
    /// Join a cluster with a token of `rapidmq cluster invite`; ignored once this broker is a member.
    #[arg(long, env = "RAPIDMQ_JOIN", hide_env_values = true, value_name = "TOKEN", value_parser = peers::conceal)]
    join: Option<api::Secret>,
    /// Id of this broker. With --join it replaces the broker of that id, whose disk was lost.
    #[arg(long, value_name = "N")]
    broker_id: Option<String>,
    /// Address and port for other brokers; the Kafka listener's host with port 9393 by default.
    #[arg(long, value_name = "HOST:PORT")]
    peer_listen: Option<String>,
    /// Address that other brokers are told to connect to.
    #[arg(long, value_name = "HOST:PORT")]
    peer_advertise: Option<String>,
    /// Enable TLS with broker.pem in this folder, as `rapidmq certs dev` writes it.
    #[arg(long, value_name = "DIR", conflicts_with = "tls_certificate")]
    tls: Option<String>,
    /// Enable TLS on the Kafka listener, with this certificate and its private key (PEM).
    #[arg(long, value_name = "FILE")]
    tls_certificate: Option<String>,
    /// Require clients to log in.
    #[arg(long)]
    login: bool,
    /// Address and port for health checks, metrics and the broker's page; off for none.
    #[arg(long, value_name = "HOST:PORT")]
    http_listen: Option<String>,
    /// Serve other machines without TLS or without logins, over Kafka's protocol and HTTP.
    #[arg(long)]
    insecure: bool,
    /// Allow debuggers and core files although the broker has TLS or logins.
    #[arg(long)]
    debuggable: bool,
    /// Data cores.
    #[arg(long, value_name = "N")]
    cores: Option<String>,
    /// How long a core polls after its last work before it sleeps, for example 50ms.
    #[arg(long, value_name = "DURATION")]
    busy_poll: Option<String>,
    /// File that receives the bound addresses as JSON once the broker serves.
    #[arg(long, value_name = "FILE")]
    ready_file: Option<String>,
    /// Any other key of docs/configuration.md, repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    set: Vec<String>,
}

impl BrokerFlags {
    fn apply(&self, settings: &mut Settings) -> Result<(), Failure> {
        let in_folder = self
            .tls
            .as_ref()
            .map(|dir| format!("{dir}/{}", certs::BROKER));
        let named = [
            ("data-dir", &self.data_dir),
            ("kafka-listen", &self.kafka_listen),
            ("kafka-advertise", &self.kafka_advertise),
            ("broker-id", &self.broker_id),
            ("peer-listen", &self.peer_listen),
            ("peer-advertise", &self.peer_advertise),
            ("insecure", &self.insecure.then(|| "true".to_owned())),
            ("tls.certificate", &in_folder),
            ("tls.certificate", &self.tls_certificate),
            ("login", &self.login.then(|| "true".to_owned())),
            ("http-listen", &self.http_listen),
            ("http-insecure", &self.insecure.then(|| "true".to_owned())),
            ("cores", &self.cores),
            ("debuggable", &self.debuggable.then(|| "true".to_owned())),
            ("busy-poll", &self.busy_poll),
            ("ready-file", &self.ready_file),
        ];
        for (name, value) in named {
            if let Some(value) = value {
                settings.set(name, value.clone(), Origin::Flag)?;
            }
        }
        self.set.iter().try_for_each(|pair| settings.set_pair(pair))
    }
}

impl Serve {
    fn read_again(&self) -> Result<ServeConfig, Failure> {
        let mut settings = Settings::defaults();
        if let Some(path) = &self.config {
            settings.read_file(path)?;
        }
        settings.read_environment(std::env::vars_os())?;
        self.flags.apply(&mut settings)?;
        logins::configure(serve_config(&settings)?, &settings)
    }
}

impl boot::Sources for Serve {
    fn find_mistake(&self) -> Option<String> {
        // Reading a password hides the process, and a debuggable one must stay open.
        let hidden = secrets::hide();
        let failure = self.read_again().err();
        drop(hidden.and_then(secrets::Hidden::undo));
        // The further lines may quote the file.
        let text = failure?.to_string();
        Some(
            text.lines()
                .next()?
                .trim_start_matches("error: ")
                .to_owned(),
        )
    }
}

/// Runs `serve` until the process is told to stop.
///
/// # Errors
/// The configuration is wrong or the broker cannot start.
pub(crate) fn serve(args: &Serve) -> Result<(), Failure> {
    logging::start()?;
    let mut settings = Settings::defaults();
    if let Some(path) = &args.config {
        settings.read_file(path)?;
    } else if Path::new("rapidmq.toml").exists() {
        tracing::warn!("rapidmq.toml in this folder is not read; add -c rapidmq.toml to use it");
    }
    settings.read_environment(std::env::vars_os())?;
    args.flags.apply(&mut settings)?;
    let mut config = load(&settings)?;
    config.join = peers::token(args.flags.join.as_ref())?;
    config.sources = Some(Arc::new(args.clone()));
    run_with_banner(&config, &settings, None)
}

/// Runs `dev`: as `serve`, with settings that suit one developer on one machine.
///
/// # Errors
/// The configuration is wrong or the broker cannot start.
pub(crate) fn dev(args: &Dev) -> Result<(), Failure> {
    logging::start_for_dev()?;
    let mut settings = Settings::defaults();
    for (name, value) in [
        ("topic.clamp-replication-factor", "true"),
        ("group.initial-rebalance-delay", "0"),
        ("storage.ballast", "0"),
    ] {
        settings.set(name, value.to_owned(), Origin::Default)?;
    }
    settings.read_environment(std::env::vars_os())?;
    args.flags.apply(&mut settings)?;
    let mut config = load(&settings)?;
    config.join = peers::token(args.flags.join.as_ref())?;
    config.sources = Some(Arc::new(Serve {
        config: None,
        flags: args.flags.clone(),
    }));
    http::suit_a_developer(&mut config, &settings);
    if settings.origin("cores") == Origin::Default {
        config.cores_if_new = 1;
    }
    // Without an explicit directory, the data is deleted on exit.
    let temporary = match settings.origin("data-dir") {
        Origin::Default => Some(tempfile::Builder::new().prefix("rapidmq-dev-").tempdir()?),
        Origin::File | Origin::Environment | Origin::Flag => None,
    };
    if let Some(dir) = &temporary {
        config.data_dir = dir.path().join("data");
        config.is_temporary = true;
    }
    run_with_banner(
        &config,
        &settings,
        temporary.as_ref().map(tempfile::TempDir::path),
    )
}

/// `temporary` is the directory that goes with the process, if there is one.
fn run_with_banner(
    config: &ServeConfig,
    settings: &Settings,
    temporary: Option<&Path>,
) -> Result<(), Failure> {
    let given = settings
        .optional("login.admin-password-file")
        .and_then(|file| std::path::absolute(file).ok());
    let password = given.or_else(|| config.login.then(|| boot::password_file(&config.data_dir)));
    let welcome = Welcome {
        data: temporary.unwrap_or(&config.data_dir),
        acknowledges_from_memory: settings.text("topic.durability") == "memory",
        is_temporary: temporary.is_some(),
        has_https: config.tls.is_some(),
        http_lack: boot::http_lack(config),
        password: password.as_deref(),
    };
    if logging::is_on_terminal() {
        return run(config, settings, |serving| {
            output::remark(&welcome.text(serving));
        });
    }
    if welcome.is_temporary {
        output::remark(&format!(
            "data in {} until this process ends; keep them with --data-dir DIR",
            welcome.data.display()
        ));
    }
    run(config, settings, |_| {})
}

fn run(
    config: &ServeConfig,
    settings: &Settings,
    greet: impl FnOnce(&Serving),
) -> Result<(), Failure> {
    for remark in settings.remarks() {
        tracing::warn!("{remark}");
    }
    let access = &config.broker.access;
    if access.is_enforced && !config.login && access.super_users.is_empty() {
        tracing::warn!(
            "client certificates have only the rights that were granted to their users; super-users names an administrator"
        );
    }
    boot::serve(config, greet).map_err(|error| start_failure::of(&error, &config.data_dir))
}

/// Reads keys and certificates while the process is not dumpable. A broker without secrets undoes
/// that, and stays easy to profile.
fn load(settings: &Settings) -> Result<ServeConfig, Failure> {
    let hidden = secrets::hide();
    let config = logins::configure(serve_config(settings)?, settings)?;
    let has_secrets = config.login || config.tls.is_some();
    if has_secrets && !settings.is_on("debuggable") {
        hidden.map_err(|error| {
            Failure::new(
                Kind::Failed,
                "the broker cannot close its memory to other processes",
            )
            .why(error.to_string())
            .fix("allow the system call prctl, or start with --debuggable")
        })?;
        return Ok(config);
    }
    if has_secrets {
        tracing::warn!("debuggable: debuggers and core files reveal keys and passwords");
    }
    hidden.map_or(Ok(()), secrets::Hidden::undo)?;
    Ok(config)
}

/// Translates the settings for `boot`.
///
/// # Errors
/// An address that does not resolve or means nothing to clients.
fn serve_config(settings: &Settings) -> Result<ServeConfig, Failure> {
    let listeners = listeners::config(settings)?;
    let bytes = |name| usize::try_from(settings.number(name)).unwrap_or(usize::MAX);
    let config = ServeConfig {
        data_dir: data_dir(settings)?,
        broker_id: (settings.origin("broker-id") != Origin::Default)
            .then(|| BrokerId::new(settings.small("broker-id"))),
        peer: peers::config(settings, &listeners)?,
        seeds: seeds::config(settings)?,
        login: listeners.iter().any(|one| one.login.has_sasl()),
        http: http::config(settings)?,
        discovery: discovery(settings)?,
        audit_key: settings.optional("audit.key").map(PathBuf::from),
        rack: settings.optional("rack").map(str::to_owned),
        cores: u16::try_from(settings.number("cores")).unwrap_or(u16::MAX),
        pin_cores: settings.is_on("pin-cores"),
        ready_file: settings.optional("ready-file").map(PathBuf::from),
        busy_poll: Duration::from_millis(settings.number("busy-poll")),
        driver: shards::Driver::from_name(settings.text("io.driver")),
        broker: broker_config(settings, &listeners),
        journal_bytes: settings.number("storage.journal-size") / 4096 * 4096,
        // `auto` is no number.
        write_buffer_bytes_max: Some(bytes("storage.tail-memory")).filter(|bytes| *bytes > 0),
        cache_bytes_max: bytes("storage.cache-memory"),
        stall_fence: Duration::from_millis(settings.number("storage.stall-fence")),
        ballast_bytes_max: settings.number("storage.ballast"),
        request_bytes_max: bytes("network.request-memory"),
        listeners,
        ..encryption::config(settings)?
    };
    http::check(&config, settings)?;
    Ok(config)
}

fn broker_config(settings: &Settings, listeners: &[Listener]) -> BrokerConfig {
    BrokerConfig {
        broker: BrokerId::new(settings.small("broker-id")),
        access: access::policy(settings, listeners),
        audit: access::audit(settings),
        partitions_default: settings.small("topic.num-partitions"),
        replication_factor_default: settings.text("topic.replication-factor").parse().ok(),
        auto_create_topics: settings.is_on("topic.auto-create"),
        clamp_replication_factor: settings.is_on("topic.clamp-replication-factor"),
        offsets_partitions: settings.small("group.offsets-partitions"),
        group_consumer_session_timeout_ms: settings.small("group.consumer-session-timeout"),
        group_consumer_heartbeat_interval_ms: settings.small("group.consumer-heartbeat-interval"),
        group_initial_rebalance_delay_ms: settings.small("group.initial-rebalance-delay"),
        group_session_timeout_min_ms: settings.small("group.session-timeout-min"),
        group_session_timeout_max_ms: settings.small("group.session-timeout-max"),
        offsets_retention_minutes: u32::try_from(
            settings.number("group.offsets-retention") / 60_000,
        )
        .unwrap_or(u32::MAX),
        validate_compressed: settings.is_on("produce.validate-compressed"),
        static_values: settings.kafka_values(),
        release: boot::release::own(),
        ..BrokerConfig::default()
    }
}

fn discovery(settings: &Settings) -> Result<Discovery, Failure> {
    let discovery = Discovery::of(settings);
    if discovery.is_public && discovery.source == Source::Route {
        return Err(Failure::new(
            Kind::Usage,
            "advertise.public does not work with advertise.source = route",
        )
        .why("only the metadata service of a cloud knows the public address")
        .fix("name the cloud in advertise.source, or the address in kafka-advertise"));
    }
    Ok(discovery)
}

fn data_dir(settings: &Settings) -> Result<PathBuf, Failure> {
    // This happens when a script leaves a variable empty.
    let named = settings.optional("data-dir").map(PathBuf::from);
    named.ok_or_else(|| {
        Failure::new(Kind::Usage, "data-dir is empty and names no directory")
            .fix("name one with --data-dir DIR, or leave it out for rapidmq-data")
    })
}

/// The listen address, and the advertised address if it differs.
pub(super) fn addresses(
    settings: &Settings,
    [listen, advertise]: [&str; 2],
) -> Result<(SocketAddr, Option<Endpoint>), Failure> {
    let listen = endpoint(settings, listen)?;
    let resolved = resolve(&listen)?;
    if settings.optional(advertise).is_some() {
        return Ok((resolved, Some(endpoint(settings, advertise)?)));
    }
    if listen.host.is_empty() || resolved.ip().is_unspecified() {
        return Ok((resolved, None));
    }
    listen.check_reachable().map_err(|why| {
        let what = format!("clients cannot be told to connect to {listen}");
        let fix = "give an address that they reach with --kafka-advertise HOST:PORT";
        Failure::new(Kind::Usage, what).why(why).fix(fix)
    })?;
    // As in Kafka, a host name is advertised unresolved.
    let name = listen.ip().is_none().then_some(listen);
    Ok((resolved, name))
}

pub(super) fn endpoint(settings: &Settings, key: &str) -> Result<Endpoint, Failure> {
    let text = settings.text(key);
    Endpoint::parse(text).map_err(|why| {
        Failure::new(
            Kind::Usage,
            format!("`{text}` is not a valid value for {key}"),
        )
        .why(why)
    })
}

/// The first address of a name, IPv4 before IPv6 as in Kafka: `localhost` is 127.0.0.1.
pub(super) fn resolve(listen: &Endpoint) -> Result<SocketAddr, Failure> {
    let host = match listen.host.as_str() {
        "" => "0.0.0.0",
        host => host,
    };
    let found = (host, listen.port.unwrap_or(0)).to_socket_addrs();
    let found = found.map(|found| found.min_by_key(SocketAddr::is_ipv6));
    let why = match found {
        Ok(Some(address)) => return Ok(address),
        Ok(None) => "the name has no address".to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure::new(
        Kind::Usage,
        format!("cannot listen on {listen}: no address is known for it"),
    )
    .why(why)
    .fix("use an address of this machine, or 0.0.0.0:9092 for all of them"))
}

/// Validates the settings without starting a broker.
///
/// # Errors
/// A start would refuse them.
pub(crate) fn check(settings: &Settings) -> Result<(), Failure> {
    load(settings).map(drop)
}
