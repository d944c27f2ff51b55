//! Every cause a start can end with, and what its fix is about.

use std::io;
use std::path::{Path, PathBuf};

use control::ControlError;
use model::fatal::{Fatal, Reason};
use model::ids::{BrokerId, ShardId};
use raft_host::RestoreError;
use raft_host::hard_state::{HardStateError, Identity};
use rustix::io::Errno;
use shards::disk::LockError;
use shards::{Limit, ListenError, MachineError, StartError};
use storage::IoError;
use storage::format::FormatError;
use storage::recovery::RecoverError;

use super::of;
use crate::boot::BootError;
use crate::boot::directory::DirectoryError;
use crate::boot::recovery::RecoveryError;

const NEWER: FormatError = FormatError::NewerVersion {
    what: "manifest",
    found: 99,
};

fn path() -> PathBuf {
    PathBuf::from("/data")
}

fn check(error: impl Into<BootError>, why: &str, fix: &str) {
    let text = of(&error.into(), Path::new("/data")).to_string();
    let (said, remedy) = text.split_once("\n  fix: ").expect("a fix");
    assert!(said.contains(why), "{why}: {text}");
    assert!(remedy.contains(fix), "{fix}: {text}");
    assert!(!text.contains("{dir}") && !text.contains("errno"), "{text}");
}

/// The same system error from every place that can return it.
fn from_everywhere(errno: Errno) -> Vec<BootError> {
    let system = || io::Error::from(errno);
    let disk = match errno {
        Errno::NOSPC => IoError::NoSpace,
        errno => IoError::Device(errno.raw_os_error()),
    };
    let shard = ShardId::new(0);
    let file = "core-0/manifest".to_owned();
    vec![
        LockError::Io {
            path: path(),
            source: system(),
        }
        .into(),
        DirectoryError::Io {
            path: path(),
            source: disk,
        }
        .into(),
        RecoveryError::Core {
            shard,
            source: RecoverError::Io { file, source: disk },
        }
        .into(),
        ControlError::Io {
            what: "create",
            path: path(),
            source: system(),
        }
        .into(),
        ControlError::System {
            what: "event descriptor",
            source: system(),
        }
        .into(),
        StartError::System {
            what: "core thread",
            source: system(),
        }
        .into(),
        BootError::System {
            what: "signal handlers",
            source: system(),
        },
    ]
}

#[test]
fn what_the_system_lacks_has_the_same_fix_wherever_it_came_up() {
    for (errno, fix) in [
        (Errno::NOSPC, "free space on the device of /data"),
        (Errno::DQUOT, "free space on the device of /data"),
        (Errno::ACCESS, "chown -R USER /data"),
        (Errno::PERM, "chown -R USER /data"),
        (Errno::ROFS, "mounted read-only"),
        (Errno::NOTDIR, "a file where a directory should be"),
        (Errno::LOOP, "without links to itself"),
        (Errno::MFILE, "ulimit -n"),
        (Errno::NFILE, "fs.file-max"),
        (Errno::AGAIN, "ulimit -u"),
        (Errno::NOMEM, "more memory"),
        (Errno::FBIG, "ulimit -f"),
        (Errno::IO, "`rapidmq check /data`"),
    ] {
        for error in from_everywhere(errno) {
            check(error, "", fix);
        }
    }
}

#[test]
fn an_address_that_cannot_be_had_is_told_apart_from_one_that_is_taken() {
    let refused = |errno: Errno| ListenError {
        address: ([10, 0, 0, 1], 80).into(),
        source: errno.into(),
    };
    check(
        refused(Errno::ADDRINUSE),
        "10.0.0.1:80",
        "stop the process that has this port",
    );
    check(refused(Errno::ACCESS), "10.0.0.1:80", "from 1024 on");
    check(
        refused(Errno::ADDRNOTAVAIL),
        "10.0.0.1:80",
        "does not have the address",
    );
    check(
        refused(Errno::AFNOSUPPORT),
        "10.0.0.1:80",
        "does not have the address",
    );
    check(refused(Errno::MFILE), "10.0.0.1:80", "ulimit -n");
}

#[test]
fn what_this_machine_does_not_allow_is_to_be_allowed() {
    let ring = |errno: Errno| MachineError::Ring(errno.into());
    let limit = |allowed| Limit {
        allowed,
        needed: 1 << 20,
    };
    check(
        MachineError::LockedMemory(limit(65_536)),
        "65536 bytes",
        "ulimit -l",
    );
    let files = MachineError::OpenFiles(limit(16));
    check(files, "16 open files", "ulimit -n");
    check(
        ring(Errno::PERM),
        "not permitted",
        "kernel.io_uring_disabled=0",
    );
    check(ring(Errno::NOSYS), "not implemented", "Linux 5.15 or newer");
    check(ring(Errno::NOMEM), "memory", "more memory");
}

#[test]
fn a_directory_that_does_not_fit_says_what_would() {
    check(LockError::InUse(path()), "in use", "stop the broker");
    let missing = LockError::Io {
        path: path(),
        source: Errno::NOENT.into(),
    };
    check(missing, "No such file", "make the directory");
    let other = DirectoryError::OtherBroker {
        path: path(),
        found: BrokerId::new(1),
        configured: BrokerId::new(2),
    };
    check(other, "belongs to broker 1", "broker-id as it was");
    let cores = DirectoryError::OtherCores {
        path: path(),
        found: 2,
        configured: 3,
    };
    check(cores, "made with 2 cores", "leave --cores out");
    let gone = DirectoryError::MetadataMissing {
        path: path(),
        partitions: 3,
    };
    check(gone, "raft/ is gone", "put raft/ back");
}

#[test]
fn a_newer_format_needs_a_newer_program_and_damage_a_copy() {
    let core = |source| RecoveryError::Core {
        shard: ShardId::new(0),
        source,
    };
    let file = || "core-0/manifest".to_owned();
    let newer = DirectoryError::Newer {
        path: path(),
        source: NEWER,
    };
    check(newer, "version 99", "start it with that one");
    let newer = RecoverError::Newer {
        file: file(),
        source: NEWER,
    };
    check(core(newer), "version 99", "start it with that one");
    let damaged = RecoverError::Damaged {
        file: file(),
        position: 7,
        what: "a gap".to_owned(),
    };
    check(core(damaged), "damaged at byte 7", "`rapidmq check /data`");
    let damaged = DirectoryError::Damaged {
        path: path(),
        what: "no superblock".to_owned(),
    };
    check(damaged, "no superblock", "restore superblock.a");
}

#[test]
fn a_metadata_log_that_cannot_be_used_says_whose_it_is_or_that_it_is_damaged() {
    let identity = |node| Identity {
        cluster: "c".to_owned(),
        node,
    };
    let foreign = RestoreError::Foreign {
        found: identity(1),
        wanted: identity(2),
    };
    check(
        ControlError::from(foreign),
        "belong to node",
        "/data/raft comes from another broker",
    );
    let damaged = RestoreError::from(HardStateError::Missing(0));
    check(
        ControlError::from(damaged),
        "slot 0 is missing",
        "`rapidmq check /data`",
    );
    let stray = ControlError::UnknownFile("/data/raft/notes.txt".into());
    check(stray, "notes.txt", "move this file away");
    let failed = Fatal::new(Reason::RaftStorageFailed, "write: Input/output error");
    check(ControlError::from(failed), "Input/output", "`dmesg`");
}
