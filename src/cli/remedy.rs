//! Remedies for system errors.
//!
//! Owns: one remedy for each error of the system that an operator can meet with a data directory.
//! Never: depends on where the error occurred: the same cause has the same remedy everywhere.
//! Invariants: `{dir}` in a remedy stands for the data directory.
//! Source: docs/design/interface.md#errors; errno(3).

use std::error::Error;
use std::io;

use rustix::io::Errno;
use storage::IoError;

use super::failure::Kind;

/// Class of a failure and its remedy.
pub(super) type Remedy = (Kind, &'static str);

type Row = (&'static [Errno], Kind, &'static str);

const ROWS: &[Row] = &[
    (
        &[Errno::NOSPC, Errno::DQUOT],
        Kind::Unavailable,
        "free space on the device of {dir} and try again; nothing acknowledged is lost",
    ),
    (
        &[Errno::ACCESS, Errno::PERM],
        Kind::Denied,
        "give {dir} to the user that runs this (mkdir -p {dir}; chown -R USER {dir}), or name another with --data-dir DIR; \
         for the container image, run `chown -R 65532` on the mounted folder of the host",
    ),
    (
        &[Errno::ROFS],
        Kind::Failed,
        "the file system is mounted read-only: mount it for writing (after an error `dmesg` says why it is not), or give a \
         directory elsewhere with --data-dir DIR; a systemd unit needs ReadWritePaths={dir}",
    ),
    (
        &[Errno::NOTDIR],
        Kind::Usage,
        "there is a file where a directory should be: remove it, or give another directory with --data-dir DIR",
    ),
    (
        &[Errno::LOOP, Errno::NAMETOOLONG],
        Kind::Usage,
        "give a directory with a shorter path without links to itself with --data-dir DIR",
    ),
    (
        &[Errno::MFILE],
        Kind::Failed,
        "allow more open files: `ulimit -n 65536`, LimitNOFILE=65536 in a systemd unit, --ulimit nofile=65536 for docker",
    ),
    (
        &[Errno::NFILE],
        Kind::Failed,
        "allow this machine more open files: `sysctl fs.file-max`",
    ),
    (
        &[Errno::AGAIN],
        Kind::Failed,
        "allow more threads: `ulimit -u`, TasksMax= in a systemd unit, --pids-limit for docker",
    ),
    (
        &[Errno::NOMEM],
        Kind::Failed,
        "give the machine or the container more memory, or use less: storage.cache-memory, storage.tail-memory, --cores",
    ),
    (
        &[Errno::FBIG],
        Kind::Failed,
        "allow larger files: `ulimit -f unlimited`, LimitFSIZE=infinity in a systemd unit",
    ),
    (
        &[Errno::IO],
        Kind::Failed,
        "the device of {dir} fails: `dmesg` says more; once it is sound, `rapidmq check {dir}` says what is damaged",
    ),
];

/// The remedy for the system error at the root of `error`, if there is one.
pub(super) fn of(error: &(dyn Error + 'static)) -> Option<Remedy> {
    let errno = errno(error)?;
    let row = ROWS.iter().find(|(errnos, ..)| errnos.contains(&errno))?;
    Some((row.1, row.2))
}

/// The errno anywhere in the error's source chain.
pub(super) fn errno(error: &(dyn Error + 'static)) -> Option<Errno> {
    let own = match (error.downcast_ref::<io::Error>(), error.downcast_ref()) {
        (Some(error), _) => match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Some(Errno::NOSPC),
            _ => error.raw_os_error().map(Errno::from_raw_os_error),
        },
        (None, Some(IoError::Device(errno))) => Some(Errno::from_raw_os_error(*errno)),
        (None, Some(IoError::NoSpace)) => Some(Errno::NOSPC),
        (None, Some(IoError::NotFound)) => Some(Errno::NOENT),
        (None, Some(IoError::Short) | None) => None,
    };
    own.or_else(|| error.source().and_then(errno))
}

/// The text of `error`, with errno values in words.
pub(super) fn text(error: &(dyn Error + 'static)) -> String {
    let text = error.to_string();
    match errno(error) {
        Some(errno) => {
            let number = IoError::Device(errno.raw_os_error()).to_string();
            text.replace(&number, &io::Error::from(errno).to_string())
        }
        None => text,
    }
}
