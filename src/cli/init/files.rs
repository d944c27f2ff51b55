//! The configuration file, the data directory and the certificates of a plan.
//!
//! Owns: the file's text, modes and owners.
//! Never: changes the owner of anything that held data before.
//! Invariants: the file is replaced atomically and last; every replaced version is kept.
//! Source: docs/init.md#files.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown, lchown};
use std::path::Path;

use super::machine::{Account, Target};
use super::{Failure, Kind, Origin, Plan, Settings, output};
use crate::cli::{certs, serve};
use crate::config::find_key;

/// Validity of generated certificates. Apple's systems refuse more than 825 days.
const CERTIFICATE_DAYS: u16 = 730;
/// Columns of a comment.
const COLUMNS: usize = 100;
/// Copies of replaced files.
const COPIES_MAX: u32 = 1_000;

/// The chosen keys as TOML, each below its description.
pub(super) fn render(settings: &Settings) -> String {
    let mut tables = BTreeMap::<&str, String>::new();
    for key in settings.chosen() {
        let (table, name) = match key {
            "login" => ("login", "enabled"),
            key => key.rsplit_once('.').unwrap_or(("", key)),
        };
        let text = settings.text(key);
        let value = text
            .parse()
            .map_or_else(|_| text.into(), toml::Value::Boolean);
        let about = comment(find_key(key).map_or("", |key| key.about));
        tables
            .entry(table)
            .or_default()
            .push_str(&format!("{about}\n{name} = {value}\n\n"));
    }
    let mut text =
        "# Written by `rapidmq init`. `rapidmq config list` shows every key.\n\n".to_owned();
    for (table, keys) in tables {
        if !table.is_empty() {
            text.push_str(&format!("[{table}]\n"));
        }
        text.push_str(&keys);
    }
    text.pop();
    text
}

fn comment(about: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in about.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < COLUMNS => line.extend([" ", word]),
            _ => lines.push(format!("# {word}")),
        }
    }
    lines.join("\n")
}

/// Checks `text` as a start would. Temporary certificates stand in for those that do not exist yet.
///
/// # Errors
/// A start would refuse it.
pub(super) fn rehearse(plan: &Plan, text: &str) -> Result<(), Failure> {
    let mut settings = Settings::defaults();
    settings.read_text(text, "the new file")?;
    let Some(tls) = plan.tls.as_ref().filter(|tls| tls.is_new) else {
        return serve::check(&settings);
    };
    // A container with a read-only root has no temporary directory.
    let nearby = tls
        .folder
        .ancestors()
        .find(|above| above.exists())
        .unwrap_or(&tls.folder);
    let scratch = tempfile::tempdir_in(nearby).or_else(|_| tempfile::tempdir());
    let scratch = scratch.map_err(|error| unwritable(&tls.folder, &error))?;
    generate(plan, scratch.path())?;
    for key in ["tls.certificate", "tls.client-authority"] {
        if let Ok(name) = Path::new(plan.settings.text(key)).strip_prefix(&tls.folder) {
            settings.set(
                key,
                scratch.path().join(name).display().to_string(),
                Origin::File,
            )?;
        }
    }
    serve::check(&settings)
}

fn generate(plan: &Plan, folder: &Path) -> Result<(), Failure> {
    let names = plan
        .settings
        .text("http.hosts")
        .split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty());
    let hosts: Vec<_> = names
        .chain([plan.advertised.host.as_str()])
        .map(str::to_owned)
        .collect();
    certs::generate(folder, &hosts, CERTIFICATE_DAYS)
}

/// Writes everything.
///
/// # Errors
/// The file system refuses.
pub(super) fn write(plan: &Plan, target: &Target, text: &str) -> Result<(), Failure> {
    let data_dir = Path::new(plan.settings.text("data-dir"));
    if let Some(account) = target.service {
        // Under root's umask the service might be unable to enter the new folders.
        rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
        hand_over(data_dir, account).map_err(|error| unwritable(data_dir, &error))?;
    }
    if let Some(tls) = plan.tls.as_ref().filter(|tls| tls.is_new) {
        fs::create_dir_all(&tls.folder).map_err(|error| unwritable(&tls.folder, &error))?;
        generate(plan, &tls.folder)?;
        let key = tls.folder.join(certs::BROKER);
        let owner = target.service.map(|account| account.user);
        lchown(&key, owner, None).map_err(|error| unwritable(&key, &error))?;
        output::report(&format!(
            "{} has new certificates, valid for {CERTIFICATE_DAYS} days",
            tls.folder.display()
        ));
    }
    replace(target, text).map_err(|error| unwritable(&target.file, &error))
}

/// Gives a new or empty data directory to the service.
fn hand_over(data_dir: &Path, account: Account) -> io::Result<()> {
    fs::create_dir_all(data_dir)?;
    if data_dir
        .read_dir()?
        .all(|entry| entry.is_ok_and(|entry| entry.file_name() == "lost+found"))
    {
        let folder = File::open(data_dir)?;
        fchown(&folder, Some(account.user), Some(account.group))?;
        folder.set_permissions(Permissions::from_mode(0o700))?;
    }
    Ok(())
}

fn replace(target: &Target, text: &str) -> io::Result<()> {
    // A link stays a link.
    let file = target
        .file
        .canonicalize()
        .unwrap_or_else(|_| target.file.clone());
    let folder = file.parent().unwrap_or(&file);
    fs::create_dir_all(folder)?;
    let mut next = tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o644))
        .tempfile_in(folder)?;
    if let Ok(old) = file.metadata() {
        if fs::read(&file)? == text.as_bytes() {
            return Ok(());
        }
        next.as_file().set_permissions(old.permissions())?;
        if rustix::process::geteuid().is_root() {
            fchown(&next, Some(old.uid()), Some(old.gid()))?;
        }
        let mut copies =
            (1..=COPIES_MAX).map(|number| file.with_added_extension(format!("old-{number}")));
        let copy = copies.find(|copy| copy.symlink_metadata().is_err());
        let copy =
            copy.ok_or_else(|| io::Error::other(format!("it has {COPIES_MAX} old copies")))?;
        fs::copy(&file, &copy)?;
        File::open(&copy)?.sync_all()?;
        output::report(&format!("{} is a copy of the old file", copy.display()));
    }
    next.write_all(text.as_bytes())?;
    next.as_file().sync_all()?;
    next.persist(&file)?;
    File::open(folder)?.sync_all()
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(
        Kind::Failed,
        format!("{} cannot be written", path.display()),
    )
    .why(error.to_string())
    .fix("choose another place, or run init as a user who may write there")
}
