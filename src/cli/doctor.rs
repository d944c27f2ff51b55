//! `rapidmq doctor`: checks whether this machine suits a broker.
//!
//! Owns: the findings, each with its fix.
//! Never: changes the machine; removes the one file it writes.
//! Invariants: exit code 1 if something prevents the broker from running.
//! Source: docs/design/interface.md#first-start, docs/design/runtime.md#memory (memlock).

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use api::operator;
use clap::Args;
use hdrhistogram::Histogram;
use serde_json::json;
use shards::Limit;
use tls::Certificate;

use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use super::remedy;
use super::{certs, clock};
use crate::boot::driver::Choice;

/// Durable 4 KiB writes measured.
const WRITES: usize = 200;

/// The upper bound of the write latency histogram, in us.
const WRITE_US_MAX: u64 = 60_000_000;

/// A certificate with fewer days left should have been renewed.
const DAYS_LEFT_MIN: u64 = 14;

#[derive(Debug, Args)]
pub(crate) struct Doctor {
    /// Directory that would hold the data.
    #[arg(default_value = ".")]
    data_dir: PathBuf,
    /// Also check a certificate: a PEM file, or a folder with broker.pem.
    #[arg(long, value_name = "PATH")]
    tls: Option<PathBuf>,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Table)]
    output: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Ok,
    Warning,
    Blocking,
}

impl Verdict {
    fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Blocking => "blocking",
        }
    }
}

struct Finding {
    what: &'static str,
    verdict: Verdict,
    found: String,
    fix: String,
}

/// Runs the verb.
///
/// # Errors
/// Something prevents the broker from running.
pub(crate) fn run(args: &Doctor) -> Result<(), Failure> {
    let certificate = args.tls.as_deref().map(certs::read).transpose()?;
    let findings = look(&args.data_dir, certificate.as_ref());
    let rows = findings
        .iter()
        .map(|finding| {
            let fix = match finding.verdict {
                Verdict::Ok => "",
                Verdict::Warning | Verdict::Blocking => &finding.fix,
            };
            vec![
                json!(finding.what),
                json!(finding.verdict.name()),
                json!(finding.found),
                json!(fix),
            ]
        })
        .collect();
    let columns = &["check", "verdict", "found", "fix"];
    output::read_or_not(output::listing(&Listing { columns, rows }, args.output))?;
    match findings
        .iter()
        .filter(|finding| finding.verdict == Verdict::Blocking)
        .count()
    {
        0 => Ok(()),
        count => Err(Failure::new(
            Kind::Failed,
            format!("{count} finding(s) prevent the broker from running"),
        )),
    }
}

fn look(dir: &Path, certificate: Option<&Certificate>) -> Vec<Finding> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let cores = u16::try_from(cores).unwrap_or(u16::MAX);
    let driver = io_uring(&Choice::current(cores));
    let mut findings = vec![kernel(), driver, memlock(), open_files(cores)];
    findings.extend(data_directory(dir));
    findings.extend(
        certificate
            .into_iter()
            .flat_map(|one| [expiry(one), key_type(one)]),
    );
    findings
}

/// The same findings, for the HTTP API.
pub(crate) fn findings(dir: &Path, certificate: Option<&Certificate>) -> Vec<operator::Finding> {
    let findings = look(dir, certificate)
        .into_iter()
        .map(|finding| operator::Finding {
            check: finding.what,
            verdict: finding.verdict.name(),
            found: finding.found,
            fix: finding.fix,
        });
    findings.collect()
}

fn expiry(certificate: &Certificate) -> Finding {
    let now = clock::since_epoch();
    let (verdict, found) = match certificate.days_left(now) {
        _ if now > certificate.not_after => (Verdict::Blocking, "expired".to_owned()),
        days @ ..DAYS_LEFT_MIN => (Verdict::Warning, format!("only {days} days left")),
        days => (Verdict::Ok, format!("{days} days left")),
    };
    let fix = "renew the certificate; a running broker takes the new file within 10 s".to_owned();
    Finding {
        what: "certificate",
        verdict,
        found,
        fix,
    }
}

fn key_type(certificate: &Certificate) -> Finding {
    let (verdict, found) = match certificate.is_rsa {
        true => (Verdict::Warning, "RSA"),
        false => (Verdict::Ok, "elliptic curve"),
    };
    let fix =
        "use an ECDSA P-256 key: RSA makes every handshake several times as expensive".to_owned();
    Finding {
        what: "certificate key",
        verdict,
        found: found.to_owned(),
        fix,
    }
}

fn read_trimmed(path: &str) -> Option<String> {
    fs::read_to_string(path)
        .ok()
        .map(|text| text.trim().to_owned())
}

fn kernel() -> Finding {
    let release = read_trimmed("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = release
        .split(['.', '-'])
        .map(|part| part.parse::<u32>().unwrap_or(0));
    let version = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    Finding {
        what: "kernel",
        verdict: if version >= (6, 1) {
            Verdict::Ok
        } else {
            Verdict::Warning
        },
        found: release,
        fix: "use Linux 6.1 or newer: older kernels lack deferred task work and halve small-request throughput".to_owned(),
    }
}

fn io_uring(choice: &Choice) -> Finding {
    let (verdict, found, fix) = match choice {
        Choice::IoUring => (Verdict::Ok, "works; driver io-uring".to_owned(), ""),
        Choice::Configured => (
            Verdict::Ok,
            "not used; driver epoll, as io.driver says".to_owned(),
            "",
        ),
        Choice::Fallback { why, fix } => {
            let sysctl =
                read_trimmed("/proc/sys/kernel/io_uring_disabled").filter(|value| value != "0");
            let sysctl =
                sysctl.map_or_else(String::new, |value| format!(", io_uring_disabled={value}"));
            (
                Verdict::Warning,
                format!("{why}{sysctl}; driver epoll, as durable but slower"),
                *fix,
            )
        }
    };
    Finding {
        what: "io_uring",
        verdict,
        found,
        fix: fix.to_owned(),
    }
}

fn memlock() -> Finding {
    // No amount prevents a start: the epoll driver locks no memory.
    let memory = Limit {
        needed: 0,
        ..Limit::of_locked_memory()
    };
    Finding {
        what: "memlock",
        fix: "ulimit -l 65536, or LimitMEMLOCK=64M in the systemd unit: rings are locked memory"
            .to_owned(),
        ..limit(memory, 8 << 20)
    }
}

fn open_files(cores: u16) -> Finding {
    Finding {
        what: "open files",
        fix: "ulimit -n 65536, or LimitNOFILE=65536 in the systemd unit".to_owned(),
        ..limit(Limit::of_open_files(cores), 10_000)
    }
}

/// The finding for a limit. More than `ample` brings no benefit.
fn limit(limit: Limit, ample: u64) -> Finding {
    let verdict = match limit.allowed {
        _ if !limit.suffices() => Verdict::Blocking,
        allowed if allowed < ample => Verdict::Warning,
        _ => Verdict::Ok,
    };
    Finding {
        what: "",
        verdict,
        found: shown_limit(limit.allowed),
        fix: String::new(),
    }
}

fn shown_limit(value: u64) -> String {
    if value == u64::MAX {
        "unlimited".to_owned()
    } else {
        value.to_string()
    }
}

/// A missing directory is checked through its nearest existing ancestor.
fn data_directory(dir: &Path) -> Vec<Finding> {
    let above = dir
        .ancestors()
        .find(|above| above.symlink_metadata().is_ok());
    // The last ancestor of a relative path is empty and means the working directory.
    let place = above.unwrap_or(Path::new("."));
    let path = place.join(format!(".rapidmq-doctor-{}", std::process::id()));
    let findings = probe(dir, &path);
    // The probe file may never have been created.
    drop(fs::remove_file(&path));
    findings
}

/// O_DIRECT and O_DSYNC of Linux on x86-64 and most others (asm-generic/fcntl.h).
const O_DSYNC: i32 = 0o10_000;
#[cfg(target_arch = "aarch64")]
const O_DIRECT: i32 = 0o200_000;
#[cfg(not(target_arch = "aarch64"))]
const O_DIRECT: i32 = 0o40_000;

/// The errno for a flag that a file system does not support.
const EINVAL: i32 = 22;

fn probe(dir: &Path, path: &Path) -> Vec<Finding> {
    let zeroed = File::create(path).and_then(|file| {
        file.write_all_at(&vec![0; WRITES * 4096], 0)?;
        file.sync_all()
    });
    if let Err(error) = zeroed {
        return vec![unusable(dir, &error)];
    }
    let mut options = File::options();
    options.read(true).write(true);
    let (file, direct) = match options.custom_flags(O_DIRECT | O_DSYNC).open(path) {
        Err(error) if error.raw_os_error() == Some(EINVAL) => {
            (options.custom_flags(O_DSYNC).open(path), Verdict::Warning)
        }
        file => (file, Verdict::Ok),
    };
    let measured = file.and_then(|file| flush_latency(&file));
    match measured {
        Ok(histogram) => vec![direct_io(direct), flush_finding(&histogram)],
        Err(error) => vec![unusable(dir, &error)],
    }
}

fn unusable(dir: &Path, error: &std::io::Error) -> Finding {
    let (_, fix) = remedy::of(error).unwrap_or((Kind::Failed, "name a directory on a local disk"));
    Finding {
        what: "data directory",
        verdict: Verdict::Blocking,
        found: error.to_string(),
        fix: fix.replace("{dir}", &dir.display().to_string()),
    }
}

fn direct_io(verdict: Verdict) -> Finding {
    let found = match verdict {
        Verdict::Ok => "works",
        Verdict::Warning | Verdict::Blocking => "not on this file system",
    };
    Finding {
        what: "O_DIRECT",
        verdict,
        found: found.to_owned(),
        fix: "use a file system with direct I/O such as ext4 or XFS: without it every write is copied once more".to_owned(),
    }
}

fn flush_latency(file: &File) -> std::io::Result<Histogram<u64>> {
    let mut histogram = Histogram::<u64>::new_with_max(WRITE_US_MAX, 3)
        .map_err(|error| std::io::Error::other(format!("histogram: {error}")))?;
    let buffer = vec![0_u8; 8192];
    // Direct I/O wants aligned memory: a 4 KiB window of a buffer twice that size always contains one.
    let start = buffer.as_ptr().align_offset(4096);
    let block = buffer
        .get(start..start + 4096)
        .ok_or_else(|| std::io::Error::other("alignment"))?;
    for index in 0..WRITES {
        let started = clock::now();
        let position = u64::try_from(index).unwrap_or(0) * 4096;
        file.write_all_at(block, position)?;
        histogram
            .saturating_record(u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX));
    }
    Ok(histogram)
}

fn flush_finding(histogram: &Histogram<u64>) -> Finding {
    let p99 = histogram.value_at_quantile(0.99);
    let found = format!(
        "4 KiB durable write: p50 {} us, p99 {p99} us, max {} us",
        histogram.value_at_quantile(0.5),
        histogram.max(),
    );
    Finding {
        what: "flush latency",
        verdict: if p99 <= 20_000 {
            Verdict::Ok
        } else {
            Verdict::Warning
        },
        found,
        fix: "use a local SSD with power-loss protection; network disks add milliseconds to every acknowledgement".to_owned(),
    }
}
