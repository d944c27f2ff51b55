//! Resource limits of the process.
//!
//! Owns: the limits a broker needs, raised as far as the process may.
//! Never: infers a missing resource from a later failure; it checks before anything starts.
//! Invariants: an error names the available and the required amount.
//! Source: getrlimit(2), io_uring_setup(2); docs/design/storage.md#layout (open files).

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Memory that a process must be allowed to lock, bytes: what the executor of the control core asks for.
const LOCKED_BYTES_MIN: u64 = 512 << 10;

/// Files that must be allowed, besides those of each core: the metadata log, rings, standard streams.
const FILES_MIN: u64 = 64;

/// Files that must be allowed for each core: its ring, journal, manifest, some segments and some connections.
const FILES_OF_CORE_MIN: u64 = 64;

/// Why a broker cannot run here.
#[derive(Debug, thiserror::Error)]
pub enum MachineError {
    /// Rings and their buffers are locked memory.
    #[error("this process may lock {} bytes of memory, and io_uring needs {}", .0.allowed, .0.needed)]
    LockedMemory(Limit),
    /// Every connection and every open segment needs a descriptor.
    #[error("this process may have {} open files and needs {} at least", .0.allowed, .0.needed)]
    OpenFiles(Limit),
    /// The kernel or a sandbox refuses io_uring.
    #[error("io_uring: {0}")]
    Ring(#[source] io::Error),
}

/// The available and the required amount of a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// At most.
    pub allowed: u64,
    /// At least.
    pub needed: u64,
}

impl Limit {
    /// Bytes of memory that this process may lock.
    #[must_use]
    pub fn of_locked_memory() -> Self {
        Self {
            allowed: hard(Resource::Memlock),
            needed: LOCKED_BYTES_MIN,
        }
    }

    /// Files that this process may have open, for `cores` data cores.
    #[must_use]
    pub fn of_open_files(cores: u16) -> Self {
        Self {
            allowed: hard(Resource::Nofile),
            needed: FILES_MIN + u64::from(cores) * FILES_OF_CORE_MIN,
        }
    }

    /// Descriptors in use at which connections are refused: the last quarter is for journals and
    /// segments.
    pub(crate) fn for_connections(self) -> u64 {
        self.allowed / 4 * 3
    }

    /// Whether a broker can run with it.
    #[must_use]
    pub fn suffices(self) -> bool {
        self.allowed >= self.needed
    }
}

/// Raises the limit on open files and checks that it suffices for `cores` data cores.
///
/// # Errors
/// It does not.
pub fn claim_open_files(cores: u16) -> Result<(), MachineError> {
    // The usual soft limit of 1024 is meant for programs that use `select`.
    raise_limit(Resource::Nofile, Limit::of_open_files(cores)).map_err(MachineError::OpenFiles)
}

/// Raises the limit on locked memory and checks that it suffices for io_uring.
pub(crate) fn claim_locked_memory() -> Result<(), MachineError> {
    raise_limit(Resource::Memlock, Limit::of_locked_memory()).map_err(MachineError::LockedMemory)
}

fn raise_limit(resource: Resource, limit: Limit) -> Result<(), Limit> {
    let maximum = getrlimit(resource).maximum;
    let raised = Rlimit {
        current: maximum,
        maximum,
    };
    if let Err(error) = setrlimit(resource, raised) {
        tracing::warn!(?resource, %error, "a resource limit could not be raised");
    }
    if limit.suffices() { Ok(()) } else { Err(limit) }
}

/// The hard limit.
fn hard(resource: Resource) -> u64 {
    getrlimit(resource).maximum.unwrap_or(u64::MAX)
}
