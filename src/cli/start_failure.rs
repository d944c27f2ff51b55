//! Startup errors as command-line failures.
//!
//! Owns: the remedy for each cause.
//! Never: hides the cause, or confuses it with the place where it surfaced.
//! Invariants: every cause has a fix, and it is about that cause.
//! Source: docs/design/interface.md#errors.

use std::path::Path;

use control::ControlError;
use model::fatal::Reason;
use raft_host::RestoreError;
use rustix::io::Errno;
use shards::disk::LockError;
use shards::{ListenError, MachineError};
use storage::recovery::RecoverError;

use super::failure::{Failure, Kind};
use super::remedy::{self, Remedy, errno};
use crate::boot::directory::DirectoryError;
use crate::boot::recovery::RecoveryError;
use crate::boot::{BootError, EXPELLED, ReadyError, TOO_OLD, driver};

#[cfg(test)]
mod tests;

const RESTORE: Remedy = (
    Kind::Failed,
    "`rapidmq check {dir}` names every damaged file; restore the whole directory from a copy",
);
const NEWER: Remedy = (
    Kind::Failed,
    "a newer rapidmq wrote this: start it with that one",
);
const DOCTOR: Remedy = (
    Kind::Failed,
    "`rapidmq doctor {dir}` shows what this machine lacks",
);

/// The failure to show for `error`, which a start in `data_dir` ended with.
pub(super) fn of(error: &BootError, data_dir: &Path) -> Failure {
    let (kind, fix) = match error {
        BootError::Control(
            ControlError::Rejected(rejection) | ControlError::Unanswered(rejection),
        ) if rejection.is_temporary => (Kind::Unavailable, &*rejection.fix),
        BootError::Control(
            ControlError::Rejected(rejection) | ControlError::Unanswered(rejection),
        ) => (Kind::Failed, &*rejection.fix),
        _ => remedy(error),
    };
    let what = match error {
        BootError::StopTimedOut => "the broker did not stop in order",
        _ => "the broker did not start",
    };
    let alternative = match error {
        BootError::Machine(MachineError::Ring(_) | MachineError::LockedMemory(_)) => {
            "; or set io.driver = auto, which falls back to epoll"
        }
        _ => "",
    };
    Failure::new(kind, what)
        .why(remedy::text(error))
        .fix(fix.replace("{dir}", &data_dir.display().to_string()) + alternative)
}

fn remedy(error: &BootError) -> Remedy {
    match error {
        // These system errors are about an address, a file or a feature, not about the data
        // directory.
        BootError::Listen(refused) => listening(refused),
        BootError::Cloud(error) => (Kind::Unavailable, error.fix()),
        BootError::Http(_) => (
            Kind::Unavailable,
            "stop the process that has this port (`ss -ltnp` names it), choose another with --http-listen HOST:PORT (port 0 \
             takes a free one), or do without: --http-listen off",
        ),
        BootError::Registry(_) => (
            Kind::Unavailable,
            "stop the process that has this port (`ss -ltnp` names it), or choose another with --set schema-listen=HOST:PORT",
        ),
        BootError::Peer(_) => (
            Kind::Unavailable,
            "stop the process that has this port (`ss -ltnp` names it), or choose another address of this machine with \
             --peer-listen HOST:PORT",
        ),
        BootError::Machine(lack) => machine(lack),
        BootError::Ready(refused) => ready_file(refused),
        BootError::Lock(LockError::InUse(_)) => (
            Kind::Unavailable,
            "stop the broker that uses this directory, or give another with --data-dir DIR",
        ),
        BootError::StopTimedOut => (
            Kind::TimedOut,
            "nothing acknowledged is lost; start it again",
        ),
        _ => remedy::of(error).unwrap_or_else(|| without_errno(error)),
    }
}

fn without_errno(error: &BootError) -> Remedy {
    match error {
        BootError::Lock(_) => (
            Kind::Usage,
            "make the directory that this one lies in or links to, or give another with --data-dir DIR",
        ),
        BootError::Directory(cause) => directory(cause),
        BootError::Recovery(cause) => recovery(cause),
        BootError::Control(cause) => metadata(cause),
        _ => DOCTOR,
    }
}

fn listening(refused: &ListenError) -> Remedy {
    match errno(refused) {
        Some(Errno::ADDRINUSE) => (
            Kind::Unavailable,
            "stop the process that has this port (`ss -ltnp` names it), or choose another with --kafka-listen HOST:PORT; \
             port 0 takes a free one",
        ),
        Some(Errno::ACCESS | Errno::PERM) => (
            Kind::Denied,
            "ports below 1024 need a privilege: choose one from 1024 on with --kafka-listen HOST:PORT, or grant it \
             (AmbientCapabilities=CAP_NET_BIND_SERVICE in a systemd unit)",
        ),
        Some(Errno::ADDRNOTAVAIL | Errno::AFNOSUPPORT) => (
            Kind::Usage,
            "this machine does not have the address (`ip address` lists those it has): give one of them with --kafka-listen, or \
             0.0.0.0 for all; where clients connect from elsewhere is set with --kafka-advertise",
        ),
        _ => remedy::of(refused).unwrap_or(DOCTOR),
    }
}

fn machine(lack: &MachineError) -> Remedy {
    match (lack, errno(lack)) {
        (MachineError::OpenFiles(_), _) => {
            remedy::of(&std::io::Error::from(Errno::MFILE)).unwrap_or(DOCTOR)
        }
        (_, Some(Errno::PERM | Errno::ACCESS)) => (Kind::Denied, driver::remedy(lack)),
        _ => (Kind::Failed, driver::remedy(lack)),
    }
}

fn ready_file(refused: &ReadyError) -> Remedy {
    match errno(refused) {
        Some(Errno::NOSPC | Errno::MFILE | Errno::NFILE) => remedy::of(refused).unwrap_or(DOCTOR),
        _ => (
            Kind::Usage,
            "name a file with --ready-file FILE whose folder exists and lets this user make files",
        ),
    }
}

fn directory(cause: &DirectoryError) -> Remedy {
    let fix = match cause {
        DirectoryError::Io { .. } | DirectoryError::System { .. } => return DOCTOR,
        DirectoryError::Newer { .. } => return NEWER,
        DirectoryError::Damaged { .. } => {
            "restore superblock.a and superblock.b from a copy; if there is a file restore.unfinished, run `rapidmq restore` again"
        }
        DirectoryError::MetadataMissing { .. } => {
            "put raft/ back, or restore the whole directory from a copy; a new one would forget every topic"
        }
        DirectoryError::OtherBroker { .. } => {
            "give each broker its own --data-dir, or set broker-id as it was"
        }
        DirectoryError::OtherCores { .. } => "leave --cores out: the directory knows its number",
    };
    (Kind::Failed, fix)
}

fn recovery(cause: &RecoveryError) -> Remedy {
    match cause {
        RecoveryError::Core { source, .. } => match source {
            RecoverError::Newer { .. } => NEWER,
            RecoverError::Damaged { .. } | RecoverError::Io { .. } => RESTORE,
        },
        RecoveryError::Spawn { .. } | RecoveryError::Thread(_) => DOCTOR,
    }
}

fn metadata(cause: &ControlError) -> Remedy {
    match cause {
        ControlError::Restore(RestoreError::Foreign { .. }) => (
            Kind::Failed,
            "{dir}/raft comes from another broker or cluster: put back the one that belongs to this directory",
        ),
        ControlError::NoRoom(_) => {
            remedy::of(&std::io::Error::from(Errno::NOSPC)).unwrap_or(DOCTOR)
        }
        ControlError::KeyFile { .. } => (
            Kind::Failed,
            "run chmod 600 on it; if it is damaged or lost, first copy it from another broker of this cluster, or remove it if there is no other",
        ),
        ControlError::JoinFile(_) => (
            Kind::Failed,
            "empty {dir}, and start with --join and a new token",
        ),
        ControlError::UnknownFile(_) => (
            Kind::Failed,
            "move this file away: the directory is only for the broker's own files",
        ),
        ControlError::Restore(_) | ControlError::Image(_) | ControlError::Config(_) => RESTORE,
        ControlError::Fatal(fatal) if fatal.reason == Reason::Expelled => (Kind::Failed, EXPELLED),
        ControlError::Fatal(fatal) if fatal.reason == Reason::ReleaseTooOld => {
            (Kind::Failed, TOO_OLD)
        }
        ControlError::Fatal(_) => (
            Kind::Failed,
            "`dmesg` says whether the device fails, `rapidmq check {dir}` whether data are damaged",
        ),
        ControlError::Io { .. }
        | ControlError::System { .. }
        | ControlError::Rejected(_)
        | ControlError::Unanswered(_)
        | ControlError::Interrupted
        | ControlError::Refused { .. }
        | ControlError::Ended => DOCTOR,
    }
}
