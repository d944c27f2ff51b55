//! The command line: one file per noun.
//!
//! Owns: the tree of verbs, the flags every client verb shares, exit codes.
//! Never: holds logic of the broker.
//! Invariants: every verb works without a terminal and ends with the documented exit codes.
//! Source: docs/design/interface.md#conventions.

pub(crate) mod acl;
pub(crate) mod alert;
pub(crate) mod audit;
mod backup;
pub(crate) mod bench;
pub(crate) mod cat;
pub(crate) mod certs;
pub(crate) mod check;
pub(crate) mod client;
mod cluster;
mod configuration;
pub(crate) mod consume;
pub(crate) mod context;
mod delay;
mod dlq;
pub(crate) mod doctor;
pub(crate) mod explore;
pub(crate) mod format;
pub(crate) mod group;
mod health;
pub(crate) mod http;
mod init;
pub(crate) mod kv;
mod manual;
mod mirror;
pub(crate) mod offsets;
pub(crate) mod output;
mod priority;
pub(crate) mod produce;
mod queue;
pub(crate) mod quota;
pub(crate) mod records;
mod remedy;
mod replay;
mod restore;
pub(crate) mod role;
pub(crate) mod schema;
pub(crate) mod search;
pub(crate) mod serve;
mod start_failure;
pub(crate) mod token;
pub(crate) mod top;
pub(crate) mod topic;
pub(crate) mod txn;
pub(crate) mod user;
mod welcome;
pub(crate) mod wire_error;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use api::login::Mechanism;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use rapidmq_perf::bench::Target;

use crate::clock;
use crate::failure::{self, Failure, Kind};
use client::{Access, Cluster, Login};
use context::{Chosen, Context};
use output::Format;

/// A message broker for Linux: thread-per-core, io_uring, Kafka protocol, durable by default.
#[derive(Debug, Parser)]
#[command(name = "rapidmq", version, max_term_width = 100)]
#[command(
    after_help = "Exit codes: 0 ok, 1 failed, 2 usage, 3 not found, 4 denied, 5 unavailable, 6 timeout, 7 repairable (check)."
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Start a broker for development: loopback only, topics created on demand.
    Dev(serve::Dev),
    /// Start a broker.
    Serve(serve::Serve),
    /// Look at this machine, ask a few questions and write a configuration file.
    Init(init::Init),
    /// Add brokers to the cluster and look after it.
    #[command(subcommand)]
    Cluster(cluster::Verb),
    /// Create, list, describe, alter and delete topics.
    #[command(subcommand)]
    Topic(topic::Verb),
    /// Write records.
    Produce(produce::Produce),
    /// Read records.
    Consume(consume::Consume),
    /// Read topics again in their recorded order and pace, or copy them so.
    Replay(replay::Replay),
    /// Read, write and query with kcat's flags.
    Cat(cat::Cat),
    /// List and describe consumer groups.
    #[command(subcommand)]
    Group(group::Verb),
    /// Use topics as queues: list, set up, take from, move and delete them.
    #[command(subcommand)]
    Queue(queue::Verb),
    /// List, show, replay and purge the dead letters of queues.
    #[command(subcommand)]
    Dlq(dlq::Verb),
    /// Try the rules that give records their priority in queues.
    #[command(subcommand)]
    Priority(priority::Verb),
    /// List, describe and abort transactions.
    #[command(subcommand)]
    Txn(txn::Verb),
    /// List and cancel delayed records and schedules.
    #[command(subcommand)]
    Delay(delay::Verb),
    /// Read, write and watch a topic by its keys.
    #[command(subcommand)]
    Kv(kv::Verb),
    /// Move topics here from a Kafka cluster, at their own offsets.
    #[command(subcommand)]
    Mirror(mirror::Verb),
    /// Limit the resources that users, client ids and addresses may use.
    #[command(subcommand)]
    Quota(quota::Verb),
    /// Measure a broker under load: rate, latency percentiles, capacity.
    #[command(subcommand)]
    Bench(bench::Verb),
    /// Verify the data directory of a stopped broker.
    Check(check::Check),
    /// Create, list, verify and delete backups of a running broker.
    #[command(subcommand)]
    Backup(backup::Verb),
    /// Make a new data directory from a backup.
    Restore(restore::Restore),
    /// Check this machine: kernel, io_uring, memlock, O_DIRECT, flush latency.
    Doctor(doctor::Doctor),
    /// Ask a broker whether it is ready for clients; the exit code is 0 if it is.
    Health(health::Health),
    /// List configuration keys, show a broker's configuration, or check a file.
    #[command(subcommand)]
    Config(configuration::Verb),
    /// Find records by their content.
    Search(search::Search),
    /// Watch a broker: traffic, latency, busy topics, groups that are behind.
    Top(top::Top),
    /// Browse topics and records in the terminal.
    Explore(explore::Explore),
    /// Register, check and list schemas.
    #[command(subcommand)]
    Schema(schema::Verb),
    /// List and silence alerts.
    #[command(subcommand)]
    Alert(alert::Verb),
    /// Grant and revoke roles.
    #[command(subcommand)]
    Role(role::Verb),
    /// Allow and deny operations, and ask why one is allowed.
    #[command(subcommand)]
    Acl(acl::Verb),
    /// Query the audit log and verify that it is intact.
    #[command(subcommand)]
    Audit(audit::Verb),
    /// Create, list and delete users.
    #[command(subcommand)]
    User(user::Verb),
    /// Make certificates to try TLS with.
    #[command(subcommand)]
    Certs(certs::Verb),
    /// Create, list and revoke access tokens for scripts.
    #[command(subcommand)]
    Token(token::Verb),
    /// Name clusters and choose one.
    #[command(subcommand)]
    Context(context::Verb),
    /// Print a shell completion script.
    Completions(manual::Completions),
    /// Write manual pages into a folder.
    Man(manual::Manual),
}

/// The tree of verbs. `-o` is the output format wherever it is not an offset.
pub(crate) fn command() -> clap::Command {
    with_short_output(Cli::command())
}

fn with_short_output(command: clap::Command) -> clap::Command {
    let has = |found: &dyn Fn(&clap::Arg) -> bool| command.get_arguments().any(found);
    let is_free = has(&|arg| arg.get_id() == "output") && !has(&|arg| arg.get_short() == Some('o'));
    let command = match is_free {
        true => command.mut_arg("output", |arg| arg.short('o')),
        false => command,
    };
    command.mut_subcommands(with_short_output)
}

/// Reads the command line; ends the process if it is wrong or asks for help.
pub(crate) fn parse() -> Cli {
    let matches = command().get_matches();
    Cli::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
}

/// Runs the command and prints any failure.
pub(crate) fn run(cli: &Cli) -> ExitCode {
    let Err(failure) = carry_out(cli).and_then(|()| output::finish()) else {
        return ExitCode::SUCCESS;
    };
    if failure.kind() != Kind::Unread {
        output::remark(&failure.to_string());
    }
    failure.exit_code()
}

fn carry_out(cli: &Cli) -> Result<(), Failure> {
    match &cli.verb {
        Verb::Dev(args) => serve::dev(args),
        Verb::Serve(args) => serve::serve(args),
        Verb::Init(args) => init::run(args),
        Verb::Cluster(verb) => cluster::run(verb),
        Verb::Topic(verb) => topic::run(verb),
        Verb::Produce(args) => produce::run(args),
        Verb::Consume(args) => consume::run(args),
        Verb::Replay(args) => replay::run(args),
        Verb::Cat(args) => cat::run(args),
        Verb::Group(verb) => group::run(verb),
        Verb::Queue(verb) => queue::run(verb),
        Verb::Dlq(verb) => dlq::run(verb),
        Verb::Priority(verb) => priority::run(verb),
        Verb::Txn(verb) => txn::run(verb),
        Verb::Delay(verb) => delay::run(verb),
        Verb::Kv(verb) => kv::run(verb),
        Verb::Mirror(verb) => mirror::run(verb),
        Verb::Quota(verb) => quota::run(verb),
        Verb::Bench(verb) => bench::run(verb),
        Verb::Check(args) => check::run(args),
        Verb::Backup(verb) => backup::run(verb),
        Verb::Restore(args) => restore::run(args),
        Verb::Doctor(args) => doctor::run(args),
        Verb::Health(args) => health::run(args),
        Verb::Config(verb) => configuration::run(verb),
        Verb::Search(args) => search::run(args),
        Verb::Top(args) => top::run(args),
        Verb::Explore(args) => explore::run(args),
        Verb::Role(verb) => role::run(verb),
        Verb::Acl(verb) => acl::run(verb),
        Verb::Audit(verb) => audit::run(verb),
        Verb::Schema(verb) => schema::run(verb),
        Verb::Alert(verb) => alert::run(verb),
        Verb::User(verb) => user::run(verb),
        Verb::Certs(verb) => certs::run(verb),
        Verb::Token(verb) => token::run(verb),
        Verb::Context(verb) => context::run(verb),
        Verb::Completions(args) => manual::completions(args),
        Verb::Man(args) => manual::manual(args),
    }
}

fn read(file: &PathBuf) -> Result<Vec<u8>, Failure> {
    let text = std::fs::read(file).map(|text| model::text::without_bom(&text).to_vec());
    text.map_err(|error| {
        Failure::new(Kind::Usage, format!("{} cannot be read", file.display()))
            .why(error.to_string()).fix("check the path and its permissions; it comes from a flag, a variable or the context")
    })
}

/// The first line of a file.
///
/// # Errors
/// It cannot be read, or is empty.
fn password_in(file: &PathBuf) -> Result<String, Failure> {
    crate::secrets::hide()?;
    let bytes = read(file)?;
    let text = String::from_utf8_lossy(&bytes);
    match text.lines().next() {
        Some(password) if !password.is_empty() => Ok(password.to_owned()),
        _ => Err(Failure::new(
            Kind::Usage,
            format!("{} has no password in its first line", file.display()),
        )),
    }
}

/// TLS and login flags.
#[derive(Debug, Args)]
pub(crate) struct Credentials {
    /// Certificate authority of the brokers (PEM); enables TLS.
    #[arg(long, env = "RAPIDMQ_AUTHORITY", value_name = "FILE")]
    authority: Option<PathBuf>,
    /// Client certificate with its private key (PEM).
    #[arg(long, env = "RAPIDMQ_IDENTITY", value_name = "FILE")]
    identity: Option<PathBuf>,
    /// Name to log in with.
    #[arg(long = "as", env = "RAPIDMQ_USER", value_name = "NAME")]
    login: Option<String>,
    /// File with the password of that user, or with an access token, which needs no name.
    #[arg(
        long,
        visible_alias = "token-file",
        env = "RAPIDMQ_PASSWORD_FILE",
        value_name = "FILE"
    )]
    password_file: Option<PathBuf>,
}

impl Credentials {
    /// The credentials from these flags, or else from a context.
    ///
    /// # Errors
    /// A file cannot be used, or a flag lacks its companion flag.
    pub(crate) fn access(
        &self,
        (client_id, timeout): (&'static str, Duration),
        known: Option<&Context>,
    ) -> Result<Access, Failure> {
        Ok(Access {
            client_id,
            timeout,
            tls: self.tls(known)?,
            login: self.login(known)?,
        })
    }

    fn tls(&self, known: Option<&Context>) -> Result<Option<Arc<tls::ClientConfig>>, Failure> {
        let known = known.and_then(|known| known.authority.as_ref());
        let Some(authority) = self.authority.as_ref().or(known) else {
            return match &self.identity {
                Some(_) => Err(
                    Failure::new(Kind::Usage, "a client certificate requires TLS")
                        .fix("name the authority of the brokers, too: --authority FILE"),
                ),
                None => Ok(None),
            };
        };
        let identity = self.identity.as_ref().map(read).transpose()?;
        let identity = identity.as_ref().map(|pem| tls::Identity {
            certificate: pem,
            key: pem,
        });
        let config = tls::client_config(&read(authority)?, identity.as_ref());
        config
            .map(Some)
            .map_err(|error| Failure::new(Kind::Usage, "TLS cannot be used").why(error.to_string()))
    }

    fn login(&self, known: Option<&Context>) -> Result<Option<Arc<Login>>, Failure> {
        let known_user = known.and_then(|known| known.user.as_ref());
        let known_file = known.and_then(|known| known.password_file.as_ref());
        let (user, file) = match &self.login {
            Some(user) => (Some(user), self.password_file.as_ref()),
            None => (known_user, self.password_file.as_ref().or(known_file)),
        };
        let password = file.map(password_in).transpose()?;
        let token = password
            .as_ref()
            .filter(|text| text.len() == api::token::TOKEN_CHARS);
        let id = token.and_then(|token| api::token::id_of(token.as_bytes()));
        match (id.or(user.map(String::as_str)), &password) {
            (Some(user), Some(password)) => Ok(Some(Arc::new(Login {
                user: user.to_owned(),
                password: password.clone(),
                mechanism: Mechanism::ScramSha512,
            }))),
            (Some(user), None) => {
                let what = format!("the password of {user} is missing");
                Err(Failure::new(Kind::Usage, what)
                    .fix("name the file that has it: --password-file FILE"))
            }
            (None, Some(_)) => Err(Failure::new(
                Kind::Usage,
                "the password file needs a user name",
            )
            .fix("name the user: --as NAME")),
            (None, None) => Ok(None),
        }
    }
}

/// Flags of every verb that talks to a broker.
#[derive(Debug, Args)]
pub(crate) struct Remote {
    /// Broker addresses, comma separated; defaults to the context's, or 127.0.0.1:9092.
    #[arg(
        short = 'b',
        long,
        alias = "bootstrap-server",
        env = "RAPIDMQ_BOOTSTRAP",
        value_name = "HOST:PORT"
    )]
    bootstrap: Option<String>,
    #[command(flatten)]
    credentials: Credentials,
    /// Context to use for this command.
    #[arg(long, env = "RAPIDMQ_CONTEXT", value_name = "NAME")]
    context: Option<String>,
    /// Give up after this time, for example 500ms, 30s.
    #[arg(long, default_value = "30s", value_name = "DURATION")]
    timeout: String,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    pub(crate) output: Format,
}

impl Remote {
    /// Connects.
    ///
    /// # Errors
    /// No broker answers, or the timeout is no duration.
    pub(crate) fn open(&self) -> Result<Cluster, Failure> {
        let ms = offsets::duration_ms(&self.timeout).and_then(|ms| u64::try_from(ms).ok());
        let ms = ms.filter(|ms| *ms > 0).ok_or_else(|| {
            Failure::new(Kind::Usage, format!("`{}` is not a duration", self.timeout))
                .fix("for example --timeout 500ms or --timeout 30s")
        })?;
        let access = self.access(Duration::from_millis(ms))?;
        Cluster::open(&self.bootstrap()?, access)
    }

    /// Where the brokers are.
    ///
    /// # Errors
    /// There is no such context.
    fn bootstrap(&self) -> Result<String, Failure> {
        match &self.bootstrap {
            Some(bootstrap) => Ok(bootstrap.clone()),
            None => Ok(self.chosen()?.context.bootstrap),
        }
    }

    /// The broker as a benchmark reaches it; `pid` is its process on this machine.
    ///
    /// # Errors
    /// There is no such context, a file with credentials cannot be used, or no broker answers.
    pub(crate) fn target(&self, pid: Option<u32>) -> Result<Target, Failure> {
        let timeout = self.timeout_ms().unsigned_abs().max(1);
        let access = self.access(Duration::from_millis(timeout.into()))?;
        let is_secured = access.tls.is_some() || access.login.is_some();
        let mut cluster = Cluster::open(&self.bootstrap()?, access.clone())?;
        cluster.discover()?;
        Ok(Target {
            name: "rapidmq".to_owned(),
            address: cluster.addresses(),
            pid,
            directory: None,
            dial: is_secured.then(|| Arc::new(access) as _),
        })
    }

    /// An explicit address uses none of a context's credential files.
    fn access(&self, timeout: Duration) -> Result<Access, Failure> {
        let known = match &self.bootstrap {
            Some(_) => None,
            None => Some(self.chosen()?.context),
        };
        self.credentials
            .access(("rapidmq-cli", timeout), known.as_ref())
    }

    fn chosen(&self) -> Result<Chosen, Failure> {
        Chosen::of(self.context.as_deref())
    }

    /// Asks for confirmation in a production context, unless an address was given explicitly.
    ///
    /// # Errors
    /// The user did not confirm.
    pub(crate) fn confirm(&self, what: &str, name_and_sure: (&str, bool)) -> Result<(), Failure> {
        match &self.bootstrap {
            Some(_) => Ok(()),
            None => self.chosen()?.confirm(what, name_and_sure),
        }
    }

    /// The timeout in milliseconds, as requests carry it.
    pub(crate) fn timeout_ms(&self) -> i32 {
        let ms = offsets::duration_ms(&self.timeout).unwrap_or(30_000);
        i32::try_from(ms).unwrap_or(i32::MAX)
    }
}
