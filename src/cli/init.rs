//! `rapidmq init`: a wizard that writes the configuration file.
//!
//! Owns: the flags, and the order of looking, asking, checking and writing.
//! Never: starts a broker; replaces a file without consent, or a certificate at all.
//! Invariants: every question has a flag; nothing is written until the answers pass the checks of a start.
//! Source: docs/init.md#questions.

mod dialogue;
mod files;
mod machine;
mod next_steps;
mod plan;

use std::path::PathBuf;

use clap::Args;

use super::failure::{Failure, Kind};
use super::{configuration, output};
use crate::config::discovery::SOURCES;
use crate::config::{Origin, Settings};
use dialogue::Dialogue;
use machine::Target;
use plan::{Plan, Security};

#[derive(Debug, Args)]
pub(crate) struct Init {
    /// File to write [default: rapidmq.toml; for root with the package /etc/rapidmq/rapidmq.toml].
    #[arg(short, long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Directory that holds all data.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// Who may connect, and how.
    #[arg(long, value_enum, value_name = "MODE")]
    security: Option<Security>,
    /// Address and port for Kafka clients.
    #[arg(long, value_name = "HOST:PORT")]
    kafka_listen: Option<String>,
    /// Address that clients are told: a host, `auto`, or `public` for the public address in a cloud.
    #[arg(long, value_name = "HOST[:PORT]")]
    kafka_advertise: Option<String>,
    /// Where `auto` and `public` find the address.
    #[arg(long, value_name = "SOURCE", value_parser = SOURCES.to_vec())]
    advertise_source: Option<String>,
    /// Address and port for the console, health checks and metrics; off for none.
    #[arg(long, value_name = "HOST:PORT")]
    http_listen: Option<String>,
    /// Folder with broker.pem and authority.pem; they are generated if the folder is missing or empty.
    #[arg(long, value_name = "DIR")]
    tls: Option<String>,
    /// Subject of the administrator's certificate, for --security certificate.
    #[arg(long, value_name = "SUBJECT")]
    admin: Option<String>,
    /// Where a record is when it is acknowledged: disk or memory.
    #[arg(long, value_name = "LEVEL")]
    durability: Option<String>,
    /// A key of docs/configuration.md that no question covers; repeatable.
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Ask nothing, and accept the proposal for every question without a flag.
    #[arg(short, long)]
    yes: bool,
    /// Replace an existing file. A copy is kept beside it.
    #[arg(long)]
    force: bool,
    /// Print the file and write nothing.
    #[arg(long)]
    dry_run: bool,
}

/// Runs the wizard.
///
/// # Errors
/// A flag is wrong, a broker could not run with the answers, or the user declines.
pub(crate) fn run(args: &Init) -> Result<(), Failure> {
    let dialogue = Dialogue::open(args)?;
    let target = Target::find(args.config.as_deref())?;
    let shown = target.file.display();
    let needs_consent = target.is_edited() && !args.force && !args.dry_run;
    if needs_consent
        && !dialogue.confirm(
            &format!("{shown} exists. Replace it and keep a copy?"),
            "no",
        )?
    {
        return Err(Failure::new(
            Kind::Usage,
            format!("{shown} exists, and nothing was written"),
        )
        .fix("add --force to replace it, or name another file with -c FILE"));
    }
    output::remark(&machine::summary());
    let plan = Plan::ask(args, dialogue, &target)?;
    let text = files::render(&plan.settings);
    files::rehearse(&plan, &text)?;
    if let Some(previous) = &target.previous {
        report_dropped(previous, &plan.settings);
    }
    if args.dry_run {
        return output::bytes(text.as_bytes());
    }
    if !dialogue.confirm(&format!("\nWrite {shown}?"), "yes")? {
        return Err(dialogue::abandoned());
    }
    files::write(&plan, &target, &text)?;
    output::report(&configuration::check(&target.file, std::iter::empty())?);
    output::report(&next_steps::text(&plan, &target));
    Ok(())
}

fn report_dropped(previous: &Settings, next: &Settings) {
    for key in previous
        .chosen()
        .filter(|key| next.origin(key) == Origin::Default)
    {
        output::remark(&format!(
            "warning: the old file sets {key}, and the new one does not"
        ));
    }
}
