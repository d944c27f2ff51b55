//! The I/O driver of this process, in the operator's words.
//!
//! Owns: the warning about a fallback, and the remedy for each refusal of io_uring.
//! Never: chooses; `shards::Rings` does.
//! Invariants: the log, a failed start and `doctor` give the same remedy.
//! Source: docs/drivers.md#how-the-driver-is-chosen.

use std::sync::OnceLock;

use rustix::io::Errno;
use shards::{Driver, MachineError, Rings};

static IN_USE: OnceLock<Choice> = OnceLock::new();

/// A driver and the reason for it.
#[derive(Clone, Debug)]
pub(crate) enum Choice {
    /// The fast driver.
    IoUring,
    /// Epoll, by the operator's wish.
    Configured,
    /// Epoll, because io_uring is refused.
    Fallback { why: String, fix: &'static str },
}

impl Choice {
    /// The choice of the broker in this process. Without one, the choice that a start with `cores` would make.
    pub(crate) fn current(cores: u16) -> Self {
        let probe = || match Rings::open(Some(Driver::IoUring), cores.into()) {
            Ok(_) => Self::IoUring,
            Err(refusal) => Self::fallback(&refusal),
        };
        IN_USE.get().cloned().unwrap_or_else(probe)
    }

    fn fallback(refusal: &MachineError) -> Self {
        Self::Fallback {
            why: refusal.to_string(),
            fix: remedy(refusal),
        }
    }
}

/// Raises the limits of the process, reserves the rings and reports a fallback.
pub(super) fn open_rings(wanted: Option<Driver>, cores: u16) -> Result<Rings, MachineError> {
    shards::claim_open_files(cores)?;
    let rings = Rings::open(wanted, cores.into())?;
    let choice = IN_USE.get_or_init(|| match (rings.driver(), rings.refusal()) {
        (Driver::IoUring, _) => Choice::IoUring,
        (Driver::Epoll, None) => Choice::Configured,
        (Driver::Epoll, Some(refusal)) => Choice::fallback(refusal),
    });
    if let Choice::Fallback { why, fix } = choice {
        tracing::warn!(
            why,
            fix,
            "io_uring is unavailable; using the epoll driver, which is as durable but slower"
        );
    }
    Ok(rings)
}

/// How the operator gets io_uring after this refusal.
pub(crate) fn remedy(refusal: &MachineError) -> &'static str {
    let errno = match refusal {
        MachineError::LockedMemory(_) => Some(Errno::NOMEM),
        MachineError::OpenFiles(_) => Some(Errno::MFILE),
        MachineError::Ring(error) => Errno::from_io_error(error),
    };
    match errno {
        Some(Errno::PERM | Errno::ACCESS) => {
            "allow io_uring: in a container with `--security-opt seccomp=deploy/container/seccomp.json`, on the host with \
             `sysctl kernel.io_uring_disabled=0`"
        }
        Some(Errno::NOMEM) => {
            "let this user lock more memory: `ulimit -l 65536`, LimitMEMLOCK=64M in a systemd unit, `--ulimit \
             memlock=67108864` for Docker"
        }
        Some(Errno::MFILE | Errno::NFILE) => {
            "allow more open files: `ulimit -n 65536`, LimitNOFILE=65536 in a systemd unit"
        }
        // A seccomp profile may answer ENOSYS, too.
        _ => {
            "use Linux 5.15 or newer, 6.1 for full speed; in a container also allow io_uring with `--security-opt \
             seccomp=deploy/container/seccomp.json`"
        }
    }
}
