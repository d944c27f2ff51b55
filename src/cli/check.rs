//! `rapidmq check`: offline verification of a data directory.
//!
//! Owns: the report and its exit code.
//! Never: changes the directory.
//! Invariants: exit code 0 clean, 1 damaged, 7 repairable (a start repairs it by itself).
//! Source: docs/design/recovery.md#damage.

use std::path::{Path, PathBuf};

use clap::Args;
use control::MetadataSeverity;
use rustix::io::Errno;
use serde_json::json;
use shards::disk::LockError;
use storage::check::{CheckReport, Verdict, check};
use storage::recovery::{Finding, Severity};

use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use super::remedy::{self, errno};
use crate::boot::directory::is_ours;

const NAME_IT: &str =
    "name the data directory of a stopped broker: its `data-dir`, rapidmq-data unless set";

#[derive(Debug, Args)]
pub(crate) struct Check {
    /// Data directory of a stopped broker.
    data_dir: PathBuf,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

/// Runs the verb.
///
/// # Errors
/// The directory is in use, is not a data directory, or is damaged.
pub(crate) fn run(args: &Check) -> Result<(), Failure> {
    let disk = shards::open_for_check(&args.data_dir).map_err(|error| refusal(args, &error))?;
    let is_formatted = is_ours(&disk).unwrap_or(true);
    if !is_formatted && !args.data_dir.join(control::JOIN_FILE).exists() {
        let what = format!("{} is not a data directory", args.data_dir.display());
        return Err(Failure::new(Kind::NotFound, what)
            .why("no broker ever used it")
            .fix(NAME_IT));
    }
    let mut report = if is_formatted {
        check(&disk)
    } else {
        CheckReport::default()
    };
    add_metadata(&args.data_dir, &mut report);
    output::read_or_not(print(args, &report))?;
    match report.verdict() {
        Verdict::Clean => Ok(()),
        Verdict::Repairable => Err(Failure::new(
            Kind::Repairable,
            "the last stop left work behind",
        )
        .fix("start the broker: it repairs this by itself, nothing acknowledged is lost")),
        Verdict::Damaged => Err(Failure::new(Kind::Failed, "data are damaged")
            .why("each line of severity `damage` names the file and the records")
            .fix("restore these files from a copy; what is intact stays readable")),
    }
}

fn refusal(args: &Check, error: &LockError) -> Failure {
    let (kind, fix) = match (error, errno(error)) {
        (LockError::InUse(_), _) => (Kind::Unavailable, "stop the broker that uses it"),
        (_, Some(Errno::ACCESS | Errno::PERM)) => {
            (Kind::Denied, "run this as the user that the broker runs as")
        }
        (_, Some(Errno::NOENT | Errno::NOTDIR)) => (Kind::NotFound, NAME_IT),
        _ => remedy::of(error).unwrap_or((Kind::Failed, NAME_IT)),
    };
    let shown = args.data_dir.display().to_string();
    Failure::new(kind, format!("{shown} cannot be checked"))
        .why(error.to_string())
        .fix(fix.replace("{dir}", &shown))
}

/// The metadata log is the control core's; without it the records of all partitions have no names.
fn add_metadata(data_dir: &Path, report: &mut CheckReport) {
    let log = control::check(data_dir);
    if log.is_none() && report.batches > 0 {
        let what = "the metadata log is missing, and there are records";
        report.push(Finding::new(Severity::Damage, "raft", what));
    }
    for finding in log
        .into_iter()
        .flatten()
        .chain(control::check_membership(data_dir))
    {
        let severity = match finding.severity {
            MetadataSeverity::Repairable => Severity::Repairable,
            MetadataSeverity::Damage => Severity::Damage,
        };
        report.push(Finding {
            position: finding.position,
            ..Finding::new(severity, finding.file, finding.what)
        });
    }
}

fn print(args: &Check, report: &CheckReport) -> Result<(), Failure> {
    let rows = report
        .findings
        .iter()
        .map(|finding| {
            vec![
                json!(severity(finding.severity)),
                json!(finding.file),
                json!(finding.position),
                json!(finding.offset.map(model::offset::Offset::get)),
                json!(finding.partition.map(|partition| partition.to_string())),
                json!(finding.records),
                json!(finding.what),
            ]
        })
        .collect();
    let columns = &[
        "severity",
        "file",
        "position",
        "offset",
        "partition",
        "records",
        "what",
    ];
    output::listing(&Listing { columns, rows }, args.output)
}

fn severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Note => "note",
        Severity::Repairable => "repairable",
        Severity::Damage => "damage",
    }
}
