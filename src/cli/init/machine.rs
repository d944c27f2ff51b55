//! The facts about this machine that proposals follow from.
//!
//! Owns: the place of the file, the service's account, free ports, the verdict on a data directory.
//! Never: uses the network; leaves a file behind.
//! Invariants: a replaced file's data directory stays the proposal, so no data seems lost.
//! Source: docs/init.md#questions.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

use shards::disk::ballast::is_in_memory;

use super::{Failure, Kind, Origin, Settings, output};
use crate::boot;
use crate::cli::doctor;

/// The file and the data directory of the packaged service.
const SERVICE_FILE: &str = "/etc/rapidmq/rapidmq.toml";
pub(super) const SERVICE_DATA: &str = "/var/lib/rapidmq";
/// The package copies this to its file.
const SERVICE_TEMPLATE: &str = "/usr/share/rapidmq/rapidmq.toml";
/// Ports tried, from the usual one upwards.
const PORTS_MAX: u16 = 100;

/// The user and group of the packaged service.
#[derive(Clone, Copy)]
pub(super) struct Account {
    pub(super) user: u32,
    pub(super) group: u32,
}

/// The file to write.
pub(super) struct Target {
    /// An absolute path.
    pub(super) file: PathBuf,
    /// The valid keys of the file that is there now.
    pub(super) previous: Option<Settings>,
    /// Set if root configures the packaged service.
    pub(super) service: Option<Account>,
}

impl Target {
    /// # Errors
    /// The path is taken by something that cannot be replaced.
    pub(super) fn find(named: Option<&Path>) -> Result<Self, Failure> {
        let packaged = Path::new(SERVICE_FILE);
        let account =
            service_account().filter(|_| rustix::process::geteuid().is_root() && packaged.exists());
        let usual = account.map_or(Path::new("rapidmq.toml"), |_| packaged);
        let file = std::path::absolute(named.unwrap_or(usual))?;
        if file.exists() && !file.is_file() {
            return Err(Failure::new(
                Kind::Usage,
                format!("{} is not a regular file", file.display()),
            )
            .fix("name a file with -c FILE, or print the configuration with --dry-run"));
        }
        Ok(Self {
            previous: file
                .exists()
                .then(|| Settings::salvage(&fs::read_to_string(&file).unwrap_or_default())),
            service: account.filter(|_| file == packaged),
            file,
        })
    }

    /// Whether the file exists and is more than the package's template.
    pub(super) fn is_edited(&self) -> bool {
        let both = fs::read(&self.file)
            .ok()
            .zip(fs::read(SERVICE_TEMPLATE).ok());
        self.previous.is_some() && both.is_none_or(|(file, template)| file != template)
    }

    /// The value that the existing file gives to `key`.
    pub(super) fn kept(&self, key: &str) -> Option<&str> {
        self.previous
            .as_ref()
            .filter(|previous| previous.origin(key) == Origin::File)?
            .optional(key)
    }

    pub(super) fn beside(&self, name: &str) -> String {
        self.file.with_file_name(name).display().to_string()
    }

    pub(super) fn propose_data_dir(&self) -> String {
        let known = self.kept("data-dir").or(self.service.map(|_| SERVICE_DATA));
        known.map_or_else(|| self.beside("rapidmq-data"), str::to_owned)
    }

    /// The existing file's port, which its own broker may hold now; otherwise the first free one.
    pub(super) fn propose_port(&self, key: &str, usual: u16) -> u16 {
        let port = match self.previous {
            Some(_) => self
                .kept(key)
                .and_then(|address| address.rsplit_once(':')?.1.parse().ok()),
            None => (usual..usual + PORTS_MAX)
                .find(|port| TcpListener::bind(("0.0.0.0", *port)).is_ok()),
        };
        port.unwrap_or(usual)
    }
}

fn service_account() -> Option<Account> {
    let accounts = fs::read_to_string("/etc/passwd").ok()?;
    let mut fields = accounts
        .lines()
        .find_map(|line| line.strip_prefix("rapidmq:"))?
        .split(':');
    Some(Account {
        user: fields.nth(1)?.parse().ok()?,
        group: fields.next()?.parse().ok()?,
    })
}

/// One line about CPUs, memory and network.
pub(super) fn summary() -> String {
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let facts = [
        Some(format!("{cpus} CPU{}", if cpus == 1 { "" } else { "s" })),
        boot::memory().map(|bytes| format!("{} of memory", gibibytes(bytes))),
        boot::outer_address().map(|address| format!("address {address}")),
        boot::cloud::detect().map(|cloud| format!("in {}", cloud.name())),
    ];
    format!(
        "This machine: {}.",
        facts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    )
}

/// A typed path as an absolute one. No shell has expanded its `~`.
///
/// # Errors
/// It is empty.
pub(super) fn absolute(typed: &str) -> Result<PathBuf, Failure> {
    let path = match (Path::new(typed).strip_prefix("~"), env::home_dir()) {
        (Ok(rest), Some(home)) => home.join(rest),
        _ => typed.into(),
    };
    std::path::absolute(path).map_err(|error| {
        Failure::new(Kind::Usage, format!("`{typed}` is not a path"))
            .why(error.to_string())
            .fix("name a directory")
    })
}

/// Reports the findings of `doctor` and the free space.
///
/// # Errors
/// The directory cannot hold data.
pub(super) fn examine(data_dir: &Path) -> Result<(), Failure> {
    for finding in doctor::findings(data_dir, None) {
        let (check, found) = (finding.check, finding.found);
        match (finding.verdict, check) {
            ("ok", "flush latency") => output::remark(&format!("  {found}")),
            ("ok", _) => {}
            ("blocking", "data directory") => {
                let what = format!("data-dir {} cannot be used", data_dir.display());
                return Err(Failure::new(Kind::Usage, what).why(found).fix(finding.fix));
            }
            // The limits of this shell need not be those of the broker.
            (verdict, _) => output::remark(&format!(
                "  {verdict}: {check}: {found}\n    fix: {}",
                finding.fix
            )),
        }
    }
    let place = data_dir
        .ancestors()
        .find(|above| above.exists())
        .unwrap_or(data_dir);
    let space = rustix::fs::statvfs(place).map_err(io::Error::from)?;
    output::remark(&format!(
        "  {} free",
        gibibytes(space.f_bavail.saturating_mul(space.f_frsize))
    ));
    if is_in_memory(place)? {
        output::remark("  warning: this directory is in memory, so a reboot erases all data");
    }
    Ok(())
}

fn gibibytes(bytes: u64) -> String {
    format!("{:.1} GiB", bytes as f64 / f64::from(1 << 30))
}
