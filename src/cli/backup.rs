//! `rapidmq backup`: create, list, verify and delete.
//!
//! Owns: the verbs, and the advice for each failure.
//! Never: asks the broker to write a file: the folder is on the machine of this command.
//! Invariants: only `create` needs a broker.
//! Source: docs/backup.md#commands.

mod create;
pub(super) mod select;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use model::time::words::date_text;
use mover::{Error, Writing};
use serde_json::{Value, json};

use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use super::top::shown;
use select::Found;

const DAMAGE_FIX: &str = "use another backup; `rapidmq backup create NAME --full` makes one that shares no segment with this one";

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Save a running broker, or some of its topics. Only new records are copied.
    Create(Box<create::Create>),
    /// List the backups in a folder, oldest first.
    #[command(alias = "ls")]
    List(Several),
    /// Read backups whole and check every byte.
    Verify(Several),
    /// Delete a backup, and the files that no other backup needs.
    #[command(alias = "rm")]
    Delete(Delete),
}

#[derive(Debug, Args)]
struct Location {
    /// Folder of the backups on this machine: a path or a file:// URL.
    #[arg(long, visible_alias = "from", default_value = "rapidmq-backups", value_name = "FOLDER", value_parser = select::folder)]
    to: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Several {
    /// Name or id; all backups without it.
    backup: Option<String>,
    #[command(flatten)]
    location: Location,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Id, or a name that only one backup has.
    backup: String,
    #[command(flatten)]
    location: Location,
}

/// Runs the verb.
///
/// # Errors
/// The broker or the folder failed, or a backup is damaged.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Create(args) => create::run(args),
        Verb::List(args) => list(args),
        Verb::Verify(args) => verify(args),
        Verb::Delete(args) => delete(args),
    }
}

fn list(args: &Several) -> Result<(), Failure> {
    let row = |Found { id, folder }| {
        let backup = folder
            .backup(&id)
            .inspect_err(|error| output::remark(&format!("warning: {error}")))
            .ok();
        let backup = backup.as_ref();
        let scope = backup.map_or_else(
            || "(unreadable)".to_owned(),
            |one| {
                if one.patterns.is_empty() {
                    "(whole node)".to_owned()
                } else {
                    one.patterns.join(",")
                }
            },
        );
        vec![
            json!(id.to_string()),
            json!(backup.map(|one| date_text(one.node.time_ms))),
            json!(scope),
            json!(backup.map(|one| one.topics.iter().filter(|topic| !topic.internal).count())),
            json!(backup.map(|one| total_bytes(&one.topics))),
            json!(folder.path().file_name().map(|name| name.to_string_lossy())),
        ]
    };
    let rows = select::matching(&args.location.to, args.backup.as_deref())?
        .into_iter()
        .map(row)
        .collect();
    let columns = &["backup", "time", "scope", "topics", "bytes", "cluster"];
    output::listing(&Listing { columns, rows }, args.output)
}

fn verify(args: &Several) -> Result<(), Failure> {
    let mut intact = BTreeMap::<PathBuf, BTreeSet<_>>::new();
    let (mut rows, mut damaged) = (Vec::new(), 0);
    for Found { id, folder } in select::some(&args.location.to, args.backup.as_deref())? {
        let errors = folder
            .read()?
            .verify(&id, intact.entry(folder.path().to_owned()).or_default());
        let row = |state: &str, problem| vec![json!(id.to_string()), json!(state), problem];
        rows.extend(
            errors
                .iter()
                .map(|error| row("damaged", json!(error.to_string()))),
        );
        rows.extend(errors.is_empty().then(|| row("intact", Value::Null)));
        damaged += usize::from(!errors.is_empty());
    }
    let columns = &["backup", "state", "problem"];
    output::read_or_not(output::listing(&Listing { columns, rows }, args.output))?;
    if damaged == 0 {
        return Ok(());
    }
    Err(Failure::new(
        Kind::Failed,
        format!("{damaged} backup(s) cannot be restored whole"),
    )
    .why("the files above are damaged or unreadable")
    .fix(DAMAGE_FIX))
}

fn delete(args: &Delete) -> Result<(), Failure> {
    let found = select::some(&args.location.to, Some(&args.backup))?;
    let [Found { id, folder }] = found.as_slice() else {
        return Err(Failure::new(Kind::Usage, "nothing was deleted")
            .why(format!(
                "{} backups are called `{}`",
                found.len(),
                args.backup
            ))
            .fix("give the whole id, as `rapidmq backup list` shows it"));
    };
    let writing = folder.write()?;
    writing.delete(id)?;
    output::report(&format!("{id} deleted, {} freed", size(sweep(&writing))));
    Ok(())
}

/// Returns the bytes freed. A failure is only a warning, because the command has done its work by then.
fn sweep(writing: &Writing) -> u64 {
    writing.sweep().unwrap_or_else(|error| {
        output::remark(&format!(
            "warning: unused files stay in the folder\n  why: {error}\n  fix: delete the backups that `rapidmq backup verify` calls damaged"
        ));
        0
    })
}

pub(super) fn total_bytes(topics: &[mover::format::Topic]) -> u64 {
    topics
        .iter()
        .map(|topic| topic.bytes)
        .fold(0, u64::saturating_add)
}

pub(super) fn size(bytes: u64) -> String {
    shown::bytes(bytes as f64)
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let (kind, what, fix) = match &error {
            Error::Io { source, .. } => match source.kind() {
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded => (
                    Kind::Failed,
                    "the disk is full",
                    "make room and run the command again; existing backups are intact",
                ),
                ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => (
                    Kind::Denied,
                    "a file cannot be used",
                    "run the command as the owner of the folder, or choose another folder",
                ),
                _ => (
                    Kind::Failed,
                    "a file cannot be used",
                    "check the path and its disk, and run the command again",
                ),
            },
            Error::Damaged { .. } => (Kind::Failed, "the backup is damaged", DAMAGE_FIX),
            Error::Locked(_) => (
                Kind::Unavailable,
                "another backup command uses the folder",
                "run this one again when the other has ended",
            ),
            Error::NotEmpty(_) => (
                Kind::Usage,
                "a restore needs an empty directory",
                "name a new one with --data-dir, or move this one away",
            ),
            Error::BadAnswer(_) => (
                Kind::Failed,
                "no backup was made",
                "use the rapidmq program of the broker's release",
            ),
            Error::AllDeleted => (
                Kind::NotFound,
                "no backup was made",
                "restore the topics from an earlier backup if they are needed",
            ),
        };
        Self::new(kind, what).why(error.to_string()).fix(fix)
    }
}
