//! The I/O queue of one core: operations go in, completions come out, through one of two drivers.
//!
//! Owns: every descriptor and buffer of an operation from its start to its completion.
//! Never: retries a failed operation or interprets a result.
//! Invariants: both drivers give the same completions; a write completes only when it is durable; operations complete
//! in any order.
//! Source: ADR-0002, ADR-0028.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use model::fatal::Fatal;

mod choice;
mod epoll;
pub(crate) mod operation;
#[cfg(test)]
mod tests;
mod uring;

pub(crate) use choice::Reserved;
pub use choice::{Driver, Rings};
use epoll::Epoll;
pub(crate) use operation::{Completed, Message, Operation};
use uring::Uring;

/// The operations of one thread.
#[expect(
    clippy::large_enum_variant,
    reason = "a core has one ring, and a box would cost the fast driver an indirection"
)]
pub(crate) enum Ring {
    /// The kernel carries the operations out.
    IoUring(Uring),
    /// This thread serves the sockets, and worker threads serve the files.
    Epoll(Box<Epoll>),
}

impl std::fmt::Debug for Ring {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::IoUring(_) => "Ring::IoUring",
            Self::Epoll(_) => "Ring::Epoll",
        })
    }
}

impl Ring {
    /// Makes a ring for the calling thread.
    ///
    /// # Errors
    /// The system refuses the driver or lacks a resource.
    pub(crate) fn new(driver: Driver) -> io::Result<Self> {
        Self::enable(match driver {
            Driver::IoUring => Reserved::IoUring(Box::new(uring::reserve()?)),
            Driver::Epoll => Reserved::Epoll,
        })
    }

    /// Binds a reserved ring to the calling thread.
    ///
    /// # Errors
    /// The system lacks a resource.
    pub(crate) fn enable(reserved: Reserved) -> io::Result<Self> {
        Ok(match reserved {
            Reserved::IoUring(ring) => Self::IoUring(Uring::enable(*ring)?),
            Reserved::Epoll => Self::Epoll(Box::new(Epoll::new()?)),
        })
    }

    /// A descriptor through which peers wake this ring; `None` if they must use the event descriptor.
    pub(crate) fn share_fd(&self) -> io::Result<Option<OwnedFd>> {
        match self {
            Self::IoUring(ring) => ring.share_fd().map(Some),
            Self::Epoll(_) => Ok(None),
        }
    }

    /// Starts an operation. It is under way after the next [`Self::submit`] or [`Self::wait`] at the latest.
    ///
    /// A descriptor has at most one accept, receive or event operation and one send at a time.
    ///
    /// # Errors
    /// The driver has failed.
    pub(crate) fn start(&mut self, operation: Operation) -> Result<(), Fatal> {
        match self {
            Self::IoUring(ring) => ring.start(operation),
            Self::Epoll(ring) => ring.start(operation),
        }
    }

    /// Submits the started operations and collects completions, without waiting.
    ///
    /// # Errors
    /// The driver has failed.
    pub(crate) fn submit(&mut self) -> Result<(), Fatal> {
        match self {
            Self::IoUring(ring) => ring.submit(),
            Self::Epoll(ring) => ring.serve_ready(),
        }
    }

    /// Submits and waits for a completion, at most `timeout`. May return early.
    ///
    /// # Errors
    /// The driver has failed.
    pub(crate) fn wait(&mut self, timeout: Option<Duration>) -> Result<(), Fatal> {
        match self {
            Self::IoUring(ring) => ring.wait(timeout),
            Self::Epoll(ring) => ring.wait(timeout),
        }
    }

    /// Submits and waits for `count` completions. May return early.
    ///
    /// # Errors
    /// The driver has failed.
    pub(crate) fn wait_for(&mut self, count: usize) -> Result<(), Fatal> {
        match self {
            Self::IoUring(ring) => ring.wait_for(count),
            Self::Epoll(ring) => ring.wait(None),
        }
    }

    /// Whether a completion is known without a system call. Epoll learns of sockets only in [`Self::submit`] and
    /// [`Self::wait`].
    pub(crate) fn has_completions(&mut self) -> bool {
        match self {
            Self::IoUring(ring) => ring.has_completions(),
            Self::Epoll(ring) => ring.has_completions(),
        }
    }

    /// Takes the next completion.
    pub(crate) fn complete(&mut self) -> Option<Completed> {
        match self {
            Self::IoUring(ring) => ring.complete(),
            Self::Epoll(ring) => ring.complete(),
        }
    }

    /// Cancels every accept. Their completions still come.
    ///
    /// # Errors
    /// The driver has failed.
    pub(crate) fn cancel_accepts(&mut self) -> Result<(), Fatal> {
        match self {
            Self::IoUring(ring) => ring.cancel_accepts(),
            Self::Epoll(ring) => {
                ring.cancel_accepts();
                Ok(())
            }
        }
    }
}
