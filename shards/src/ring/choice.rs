//! The choice of the I/O driver.
//!
//! Owns: the rings of all cores until the cores start.
//! Never: makes an io_uring system call when epoll was asked for: a seccomp filter may kill the process for it.
//! Invariants: all data cores use the same driver; a driver that was asked for by name is never replaced.
//! Source: ADR-0028, docs/drivers.md#how-the-driver-is-chosen.

use io_uring::IoUring;

use super::uring;
use crate::machine::{MachineError, claim_locked_memory};

/// The kernel interface for sockets and files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Driver {
    /// One io_uring per core.
    IoUring,
    /// Epoll for sockets, worker threads for files.
    Epoll,
}

impl Driver {
    /// Its name in the configuration, the log and the metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::IoUring => "io-uring",
            Self::Epoll => "epoll",
        }
    }

    /// The driver with this name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::IoUring, Self::Epoll]
            .into_iter()
            .find(|driver| driver.name() == name)
    }
}

/// A ring that belongs to no thread yet.
pub(crate) enum Reserved {
    /// Allocated and disabled.
    IoUring(Box<IoUring>),
    /// Epoll needs no reservation.
    Epoll,
}

/// One ring for each data core.
pub struct Rings {
    driver: Driver,
    reserved: Vec<Reserved>,
    refusal: Option<MachineError>,
}

impl Rings {
    /// Reserves the rings. Without a `wanted` driver it takes io_uring, or epoll if the system refuses that.
    ///
    /// The real rings are made here because a probe proves too little: all processes of a user share one budget of
    /// locked memory, which may suffice for the first ring and not for the last.
    ///
    /// # Errors
    /// io_uring is wanted and refused.
    pub fn open(wanted: Option<Driver>, cores: usize) -> Result<Self, MachineError> {
        let epoll = |refusal| Self {
            driver: Driver::Epoll,
            reserved: (0..cores).map(|_| Reserved::Epoll).collect(),
            refusal,
        };
        match wanted {
            Some(Driver::IoUring) => Self::open_io_uring(cores),
            Some(Driver::Epoll) => Ok(epoll(None)),
            None => Ok(Self::open_io_uring(cores).unwrap_or_else(|refusal| epoll(Some(refusal)))),
        }
    }

    fn open_io_uring(cores: usize) -> Result<Self, MachineError> {
        let memory = claim_locked_memory();
        // A prohibition is reported first: more locked memory would not lift it.
        uring::probe().map_err(MachineError::Ring)?;
        memory?;
        let rings = (0..cores).map(|_| uring::reserve().map(Box::new).map(Reserved::IoUring));
        Ok(Self {
            driver: Driver::IoUring,
            reserved: rings
                .collect::<Result<_, _>>()
                .map_err(MachineError::Ring)?,
            refusal: None,
        })
    }

    /// The chosen driver.
    #[must_use]
    pub fn driver(&self) -> Driver {
        self.driver
    }

    /// The reason for a fallback to epoll.
    #[must_use]
    pub fn refusal(&self) -> Option<&MachineError> {
        self.refusal.as_ref()
    }

    pub(crate) fn into_reserved(self) -> Vec<Reserved> {
        self.reserved
    }
}
