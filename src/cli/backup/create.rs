//! `rapidmq backup create`.
//!
//! Owns: the conversation with the broker; the expiry of older backups.
//! Never: deletes a backup before the new one is complete.
//! Invariants: the folder is locked before the cut, so its backups follow each other in the order of their cuts.
//! Source: docs/backup.md#commands, ADR-0032.

use std::io::{self, IsTerminal as _};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use model::limits::BATCH_BYTES_MAX;
use model::time::words::duration_ms;
use mover::format::{BackupId, NAME_CHARS_MAX, is_name};
use mover::{Created, Cut, Error, Folder, Piece, Request, SEGMENT_BYTES, Source};
use serde::Deserialize;
use serde_json::json;
use ureq::http::Method;

use super::select::Topics;
use super::{Location, size, sweep, total_bytes};
use crate::cli::clock;
use crate::cli::failure::{Failure, Kind};
use crate::cli::http::{Asked, Http, encoded};
use crate::cli::output::{self, Format};
use crate::secrets;

/// Bytes of a cut: the largest metadata snapshot in base64, and the partitions.
const CUT_BYTES_MAX: u64 = 1 << 30;

/// Bytes of one read, whose last batch may be the largest possible.
const PIECE_BYTES_MAX: u64 = 2 * BATCH_BYTES_MAX as u64;

/// Pauses before a read is repeated. A busy broker or one lost connection must not end a long backup.
const RETRY_PAUSES_MS: [u64; 3] = [50, 500, 2_000];

/// Time between two lines of progress on a terminal.
const PROGRESS_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name of the backup. It may be used again: the id is the name and the time.
    #[arg(value_parser = name)]
    name: String,
    #[command(flatten)]
    location: Location,
    #[command(flatten)]
    topics: Topics,
    /// Afterwards, delete the backups of this name and these topics that are older than this, for example 30d.
    #[arg(long, value_name = "DURATION", value_parser = age_ms)]
    keep: Option<i64>,
    /// Copy everything, and share no segment with earlier backups.
    #[arg(long)]
    full: bool,
    #[command(flatten)]
    asked: Asked,
}

fn name(text: &str) -> Result<String, String> {
    let rule = || {
        format!(
            "a name has 1 to {NAME_CHARS_MAX} letters, digits, dots, dashes and underscores, and no dot in front"
        )
    };
    is_name(text).then(|| text.to_owned()).ok_or_else(rule)
}

fn age_ms(text: &str) -> Result<i64, &'static str> {
    duration_ms(text).ok_or("write a number and a unit, as in 12h or 30d")
}

#[derive(Deserialize)]
struct Begun {
    id: u64,
    cluster: String,
    metadata: String,
    #[serde(flatten)]
    cut: Cut,
}

/// A backup that the broker holds open until this is dropped.
struct Running<'h> {
    http: &'h Http,
    id: u64,
    read_bytes: u64,
    reported: Instant,
}

pub(super) fn run(args: &Create) -> Result<(), Failure> {
    let http = args.asked.open()?;
    let cluster = http.get("v1/cluster")?;
    let cluster = cluster["cluster"].as_str().unwrap_or_default();
    let folder = Folder::of(&args.location.to, cluster)?;
    let writing = folder.write()?;
    let begun = http.download(&Method::POST, "v1/backups", CUT_BYTES_MAX)?;
    let begun: Begun = serde_json::from_slice(&begun).map_err(bad_answer)?;
    let mut running = Running {
        http: &http,
        id: begun.id,
        read_bytes: 0,
        reported: clock::now(),
    };
    if begun.cluster != cluster {
        return Err(bad_answer("two clusters answer at this address"));
    }
    let created = writing.create(&request(args, begun)?, &mut running)?;
    drop(running);
    let expired = expired(args, &folder, &created)?;
    expired.iter().try_for_each(|id| writing.delete(id))?;
    sweep(&writing);
    output::read_or_not(report(args, &created, &expired))
}

fn request(args: &Create, begun: Begun) -> Result<Request, Failure> {
    let mut cut = begun.cut;
    let names = cut
        .topics
        .iter()
        .filter(|topic| !topic.internal)
        .map(|topic| &topic.name);
    if let Some(pattern) = args.topics.unmatched(&names) {
        return Err(Failure::new(Kind::NotFound, "no backup was made")
            .why(format!("no topic matches `{pattern}`"))
            .fix("`rapidmq topic list` shows the topics; a pattern is a regular expression, as in 'orders.*'"));
    }
    args.topics
        .retain(&mut cut.topics, |topic| (&topic.name, topic.id.0));
    Ok(Request {
        name: args.name.clone(),
        cut,
        metadata: STANDARD.decode(begun.metadata).map_err(bad_answer)?,
        patterns: args.topics.patterns(),
        is_full: args.full,
        segment_bytes: SEGMENT_BYTES,
        seed: u64::from_le_bytes(secrets::random()?),
    })
}

/// Ages count by the broker's clock, like the ids. A backup of some topics never displaces one of others.
fn expired(args: &Create, folder: &Folder, created: &Created) -> Result<Vec<BackupId>, Failure> {
    let Some(keep_ms) = args.keep else {
        return Ok(Vec::new());
    };
    let limit_ms = created.backup.node.time_ms.saturating_sub(keep_ms);
    let mut ids = folder.ids()?;
    ids.retain(|id| *id != created.id && id.is_called(&args.name) && !id.is_after(limit_ms));
    ids.retain(|id| {
        folder
            .backup(id)
            .is_ok_and(|old| old.patterns == created.backup.patterns)
    });
    Ok(ids)
}

fn report(args: &Create, created: &Created, expired: &[BackupId]) -> Result<(), Failure> {
    let Created {
        id,
        backup,
        copied_bytes,
        warnings,
    } = created;
    warnings
        .iter()
        .for_each(|warning| output::remark(&format!("warning: {warning}")));
    let topics = backup.topics.iter().filter(|topic| !topic.internal).count();
    let bytes = total_bytes(&backup.topics);
    match args.asked.output {
        Format::Name => output::line(&id.to_string()),
        Format::Table => {
            let (folder, all, copied) =
                (args.location.to.display(), size(bytes), size(*copied_bytes));
            output::line(&format!(
                "{id} created in {folder}: {topics} topic(s), {all}, of which {copied} copied now"
            ))?;
            expired
                .iter()
                .try_for_each(|id| output::line(&format!("{id} deleted")))
        }
        format @ (Format::Json | Format::Yaml) => {
            let deleted: Vec<String> = expired.iter().map(ToString::to_string).collect();
            let document = json!({
                "backup": id.to_string(),
                "topics": topics,
                "bytes": bytes,
                "copied_bytes": copied_bytes,
                "deleted": deleted,
                "warnings": warnings,
            });
            output::document(&document, format)
        }
    }
}

fn bad_answer(why: impl ToString) -> Failure {
    Error::BadAnswer(why.to_string()).into()
}

impl Running<'_> {
    fn download(&self, path: &str) -> Result<Vec<u8>, Failure> {
        let mut pauses = RETRY_PAUSES_MS.into_iter();
        loop {
            match (
                self.http.download(&Method::GET, path, PIECE_BYTES_MAX),
                pauses.next(),
            ) {
                (Err(failure), Some(pause)) if failure.kind() == Kind::Unavailable => {
                    clock::pause(Duration::from_millis(pause))
                }
                (result, _) => return result,
            }
        }
    }
}

impl Source for Running<'_> {
    type Error = Failure;

    fn read(
        &mut self,
        (topic, partition): (&str, u32),
        offset: u64,
        bytes: u32,
    ) -> Result<Option<Piece>, Failure> {
        let (id, topic) = (self.id, encoded(topic));
        let body = self.download(&format!(
            "v1/backups/{id}/topics/{topic}?partition={partition}&offset={offset}&bytes={bytes}"
        ))?;
        if body.is_empty() {
            return Ok(None);
        }
        let (start, batches) = body
            .split_first_chunk()
            .ok_or_else(|| bad_answer("it has no log start"))?;
        self.read_bytes += batches.len() as u64;
        if clock::now() - self.reported >= PROGRESS_PAUSE && io::stderr().is_terminal() {
            self.reported = clock::now();
            output::remark(&format!(
                "{} copied; now at partition {partition} of {topic}",
                size(self.read_bytes)
            ));
        }
        Ok(Some(Piece {
            log_start: u64::from_be_bytes(*start),
            batches: batches.to_vec(),
        }))
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        // If this fails, the broker ends the backup by itself.
        drop(self.http.download(
            &Method::POST,
            &format!("v1/backups/{}/end", self.id),
            PIECE_BYTES_MAX,
        ));
    }
}
