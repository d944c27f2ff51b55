//! `rapidmq mirror`: moving topics here from a Kafka cluster.
//!
//! Owns: the verbs and their output.
//! Never: copies a record; the broker does, and continues after the verb has ended.
//! Invariants: `status` and `verify` exit with 1 if they find a problem.
//! Source: docs/migration.md#try-it.

mod describe;
mod fetch;
mod reader;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use api::problem::MIRROR_NOT_READY;
use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};

use super::failure::{Failure, Kind};
use super::http::{Asked, encoded};
use super::output::{self, Format};
use super::{clock, offsets, password_in, read};

/// Time between two questions to a broker that is not done yet.
const POLL: Duration = Duration::from_millis(250);

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Start to copy topics with their configs, group positions and ACLs.
    Create(Box<Create>),
    /// List the mirrors.
    #[command(alias = "ls")]
    List(Asked),
    /// Show progress, lag, problems and the next step. Exits with 1 if there is a problem.
    Status(Named),
    /// Compare every copied record with the source by hash. Exits with 1 if they differ.
    Verify(Named),
    /// Continue although the source has deleted records that were not copied.
    AcceptGap(Named),
    /// Switch over: stop copying and open the topics for writers.
    #[command(visible_alias = "switch")]
    Promote(Promote),
    /// Remove a mirror and its credentials. Its topics stay.
    Delete(Delete),
    /// Read a source for the broker that started this process.
    #[command(hide = true)]
    Reader,
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Name of the mirror.
    name: String,
    #[command(flatten)]
    asked: Asked,
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Brokers of the source, as this broker reaches them.
    #[arg(long, value_name = "kafka://HOST:PORT[,HOST:PORT]")]
    from: String,
    /// Regular expression for whole topic names. May be repeated.
    #[arg(long, default_value = ".*", value_name = "PATTERN")]
    topics: Vec<String>,
    /// Parts that are not copied, comma separated.
    #[arg(long, value_delimiter = ',', value_parser = ["configs", "groups", "rights"], value_name = "PARTS")]
    without: Vec<String>,
    /// Topic config that replaces the source's. May be repeated.
    #[arg(long, value_parser = pair, value_name = "KEY=VALUE")]
    config: Vec<(String, String)>,
    /// Always continue when the source has deleted records that were not copied.
    #[arg(long)]
    accept_gap: bool,
    /// Use TLS to the source, and trust the authorities of the broker's system.
    #[arg(long)]
    from_tls: bool,
    /// Use TLS to the source, and trust this authority (PEM).
    #[arg(long, value_name = "FILE")]
    from_authority: Option<PathBuf>,
    /// Client certificate for the source, with its private key (PEM).
    #[arg(long, requires = "from_authority", value_name = "FILE")]
    from_identity: Option<PathBuf>,
    /// User at the source.
    #[arg(long, requires = "from_password_file", value_name = "NAME")]
    from_user: Option<String>,
    /// File with that user's password.
    #[arg(long, requires = "from_user", value_name = "FILE")]
    from_password_file: Option<PathBuf>,
    /// SASL mechanism at the source.
    #[arg(long, default_value = "SCRAM-SHA-512", value_parser = ["SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"], value_name = "NAME")]
    from_mechanism: String,
    #[command(flatten)]
    named: Named,
}

#[derive(Debug, Args)]
pub(crate) struct Promote {
    /// How long to wait for the mirror to become ready.
    #[arg(long, default_value = "1m", value_parser = duration, value_name = "DURATION")]
    wait: Duration,
    /// Switch although groups still have members at the source.
    #[arg(long)]
    ignore_groups: bool,
    /// Switch at once. Records that are not copied stay behind, and open transactions are aborted.
    #[arg(long)]
    force: bool,
    /// Do not ask in a production context.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    named: Named,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Do not ask in a production context.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    named: Named,
}

impl Named {
    fn path(&self, rest: &str) -> String {
        format!("v1/mirrors/{}{rest}", encoded(&self.name))
    }

    /// Prints the answer itself, or for people what `words` makes of it.
    fn show(
        &self,
        answer: &Value,
        words: fn(&str, &Value) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        output::read_or_not(match self.asked.output {
            Format::Table => words(&self.name, answer),
            Format::Name => output::line(&self.name),
            format @ (Format::Json | Format::Yaml) => output::document(answer, format),
        })
    }
}

/// Runs the verb.
///
/// # Errors
/// The broker refused, or the mirror has a problem.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Create(args) => create(args),
        Verb::List(asked) => report::list(&asked.open()?.get("v1/mirrors")?, asked.output),
        Verb::Status(named) => {
            let status = named.asked.open()?.get(&named.path(""))?;
            named.show(&status, report::status)?;
            require_none(&status["problems"], "problem(s)")
        }
        Verb::Verify(named) => verify(named),
        Verb::AcceptGap(named) => named.show(
            &named
                .asked
                .open()?
                .post(&named.path("/accept-gap"), &json!({}))?,
            report::accepted,
        ),
        Verb::Promote(args) => promote(args),
        Verb::Delete(Delete { yes, named }) => {
            let http = named.asked.open()?;
            http.chosen
                .confirm("deletes a mirror", (&named.name, *yes))?;
            named.show(&http.delete(&named.path(""))?, report::deleted)
        }
        Verb::Reader => reader::run(),
    }
}

fn create(args: &Create) -> Result<(), Failure> {
    let pem = |file: &PathBuf| read(file).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    let http = match args.from_password_file.is_some() || args.from_identity.is_some() {
        true => args.named.asked.open_for_secrets()?,
        false => args.named.asked.open()?,
    };
    let configs: Map<_, _> = args
        .config
        .iter()
        .map(|(key, value)| (key.clone(), json!(value)))
        .collect();
    let body = json!({
        "name": args.named.name,
        "from": if args.from.contains("://") { args.from.clone() } else { format!("kafka://{}", args.from) },
        "topics": args.topics,
        "without": args.without,
        "configs": configs,
        "accept_gap": args.accept_gap,
        "tls": args.from_tls,
        "authority": args.from_authority.as_ref().map(pem).transpose()?,
        "identity": args.from_identity.as_ref().map(pem).transpose()?,
        "mechanism": args.from_mechanism,
        "user": args.from_user,
        "password": args.from_password_file.as_ref().map(password_in).transpose()?,
    });
    args.named
        .show(&http.post("v1/mirrors", &body)?, report::created)
}

fn verify(named: &Named) -> Result<(), Failure> {
    let http = named.asked.open()?;
    let mut report = http.post(&named.path("/verify"), &json!({}))?["verification"].take();
    while report["is_done"] == false {
        clock::pause(POLL);
        report = http.get(&named.path(""))?["verification"].take();
    }
    if let Some(why) = report["failure"]
        .as_str()
        .or(report.is_null().then_some("the broker was restarted"))
    {
        return Err(
            Failure::new(Kind::Unavailable, "the verification did not finish")
                .why(why)
                .fix("run it again"),
        );
    }
    named.show(&report, report::verified)?;
    require_none(&report["differences"], "difference(s) from its source")
}

fn promote(args: &Promote) -> Result<(), Failure> {
    let (named, began) = (&args.named, clock::now());
    let http = named.asked.open()?;
    http.chosen
        .confirm("promotes a mirror", (&named.name, args.yes))?;
    let body = json!({ "force": args.force, "ignore_groups": args.ignore_groups });
    let mut has_told = false;
    loop {
        match http.post(&named.path("/promote"), &body) {
            Err(failure)
                if failure.to_string().contains(MIRROR_NOT_READY.code)
                    && began.elapsed() < args.wait => {}
            answer => return named.show(&answer?, report::promoted),
        }
        if !std::mem::replace(&mut has_told, true) {
            report::waiting(&http.get(&named.path(""))?);
        }
        clock::pause(POLL * 2);
    }
}

fn require_none(found: &Value, what: &str) -> Result<(), Failure> {
    match found.as_object().map_or(0, Map::len) {
        0 => Ok(()),
        count => Err(
            Failure::new(Kind::Failed, format!("the mirror has {count} {what}"))
                .fix("docs/migration.md explains each case"),
        ),
    }
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text
        .split_once('=')
        .ok_or("write it as retention.ms=86400000")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn duration(text: &str) -> Result<Duration, &'static str> {
    let ms = offsets::duration_ms(text).and_then(|ms| u64::try_from(ms).ok());
    ms.map(Duration::from_millis).ok_or("write it as 30s or 5m")
}
