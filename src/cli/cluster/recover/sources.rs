//! The directories and offers that a recovery is given.
//!
//! Owns: their locks, and the file of an offer.
//! Never: changes a directory, or overwrites a file.
//! Invariants: only its owner may read an offer, because it holds the verifiers of passwords.
//! Source: docs/recovery.md#survivors-on-several-machines.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use cluster::recovery::Offer;
use model::ids::{ShardId, uuid_text};
use shards::disk::{FsDisk, LockError};
use storage::recovery::partitions_of;
use storage::recovery::superblock::read_superblock;

use crate::boot::release;
use crate::cli::output;
use crate::failure::{Failure, Kind};

const NAME_IT: &str = "name the data directory of a stopped broker, or a file from `rapidmq cluster recover DIR --export FILE`";
const AS_OWNER: &str =
    "run this as the user that the broker runs as, and with the newest release of the brokers";

/// A directory on this machine.
pub(super) struct Survivor {
    pub(super) path: PathBuf,
    pub(super) offer: Offer,
    /// Keeps a broker from starting.
    _lock: FsDisk,
}

/// Locks and reads the directories, and reads the files.
pub(super) fn read(paths: &[PathBuf]) -> Result<(Vec<Survivor>, Vec<Offer>), Failure> {
    let (mut survivors, mut offers) = (Vec::new(), Vec::new());
    for path in paths {
        match path.is_dir() {
            true => survivors.push(read_directory(path)?),
            false => offers.push(read_file(path)?),
        }
    }
    Ok((survivors, offers))
}

pub(super) fn export(survivors: &[Survivor], offers: &[Offer], file: &Path) -> Result<(), Failure> {
    let ([survivor], []) = (survivors, offers) else {
        return Err(Failure::new(Kind::Usage, "no offer was written")
            .why("an offer describes one data directory")
            .fix("name exactly one directory with --export"));
    };
    let mut options = File::options();
    let created = options.write(true).create_new(true).mode(0o600).open(file);
    created
        .and_then(|mut out| {
            out.write_all(&survivor.offer.encode())
                .and_then(|()| out.sync_all())
        })
        .map_err(|error| {
            Failure::new(
                Kind::Failed,
                format!("{} cannot be written", file.display()),
            )
            .why(error.to_string())
            .fix("name a file that does not exist, in a folder that this user may write")
        })?;
    output::remark(
        "copy the offer to every other survivor; it holds the verifiers of passwords, so remove it afterwards",
    );
    Ok(())
}

fn read_directory(path: &Path) -> Result<Survivor, Failure> {
    let unusable = |kind, why: String, fix: &str| {
        Failure::new(kind, format!("{} cannot be recovered", path.display()))
            .why(why)
            .fix(fix)
    };
    // The broker could not open the files of another user, such as root.
    if fs::metadata(path.join(control::KEY_FILE))
        .is_ok_and(|key| key.uid() != rustix::process::geteuid().as_raw())
    {
        return Err(unusable(
            Kind::Denied,
            "it belongs to another user".to_owned(),
            AS_OWNER,
        ));
    }
    let disk = shards::open_for_check(path).map_err(|error| match error {
        LockError::InUse(_) => unusable(
            Kind::Unavailable,
            error.to_string(),
            "stop every survivor first, and name each directory once",
        ),
        _ => unusable(Kind::Failed, error.to_string(), AS_OWNER),
    })?;
    let damaged = |why| {
        unusable(
            Kind::Failed,
            why,
            "`rapidmq check DIR` names the damage; a broker that cannot start is no survivor, so leave it out",
        )
    };
    let superblock = read_superblock(&disk).map_err(|error| damaged(error.to_string()))?;
    let superblock = superblock
        .ok_or_else(|| unusable(Kind::NotFound, "no broker ever used it".to_owned(), NAME_IT))?;
    let mut logs = Vec::new();
    for shard in (0..superblock.shards).map(ShardId::new) {
        logs.extend(partitions_of(&disk, shard).map_err(|error| damaged(error.to_string()))?);
    }
    logs.sort_unstable();
    let owner = (superblock.broker, &*uuid_text(&superblock.cluster));
    let history = control::recovery::read_history(path, release::own(), owner)
        .map_err(|error| unusable(Kind::Failed, error.to_string(), AS_OWNER))?;
    if let Err(why) = &history {
        output::remark(&format!(
            "{} brings only its records: {why}",
            path.display()
        ));
    }
    Ok(Survivor {
        path: path.to_owned(),
        offer: Offer {
            cluster: superblock.cluster,
            broker: superblock.broker,
            disk: superblock.disk,
            history: history.ok(),
            logs,
        },
        _lock: disk,
    })
}

fn read_file(path: &Path) -> Result<Offer, Failure> {
    let unusable = |kind, why: String| {
        Failure::new(
            kind,
            format!(
                "{} is neither a data directory nor an offer",
                path.display()
            ),
        )
        .why(why)
        .fix(NAME_IT)
    };
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(Offer::BYTES_MAX as u64).read_to_end(&mut bytes))
        .map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => unusable(Kind::NotFound, error.to_string()),
            _ => unusable(Kind::Failed, error.to_string()),
        })?;
    Offer::decode(&bytes).map_err(|error| unusable(Kind::Failed, error.to_string()))
}
