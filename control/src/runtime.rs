//! How the control core waits: on glommio, or in `poll` where io_uring is refused.
//!
//! Owns: the executor, and the wait for the mailbox.
//! Never: touches a file, so durability is the same on both.
//! Invariants: the control core is one task. Without glommio every wait blocks its thread, and no future is ever pending.
//! Source: ADR-0028.

use std::future::{Future, poll_fn};
use std::io;
use std::os::fd::OwnedFd;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use glommio::io::PollableFd;
use glommio::timer::Timer;
use glommio::{LocalExecutor, LocalExecutorBuilder, Placement};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

/// Bytes of I/O memory of the executor, which pins them three times. Files go through a helper thread, so the minimum
/// suffices.
const IO_MEMORY_BYTES: usize = 64 * 1024;

/// Entries of the executor's rings: it polls one descriptor and waits for one timer.
const RING_DEPTH: usize = 32;

/// Runs the task of the control core.
#[derive(Debug)]
pub(crate) enum Runtime {
    Glommio(Box<LocalExecutor>),
    Threads,
}

impl Runtime {
    /// Glommio, or threads if the data cores' rings have used up the locked memory.
    pub(crate) fn prefer_glommio() -> Self {
        let builder = LocalExecutorBuilder::new(Placement::Unbound)
            .name("control")
            .io_memory(IO_MEMORY_BYTES)
            .ring_depth(RING_DEPTH);
        match builder.make() {
            Ok(executor) => Self::Glommio(Box::new(executor)),
            Err(error) => {
                tracing::warn!(%error, "the control core runs without io_uring");
                Self::Threads
            }
        }
    }

    pub(crate) fn run(&self, task: impl Future<Output = ()>) {
        match self {
            Self::Glommio(executor) => executor.run(task),
            Self::Threads => {
                let state = pin!(task).poll(&mut Context::from_waker(Waker::noop()));
                assert!(state.is_ready(), "the task waits only through its runtime");
            }
        }
    }

    pub(crate) fn register_event(&self, descriptor: OwnedFd) -> io::Result<Event> {
        Ok(match self {
            Self::Glommio(_) => Event::Glommio(PollableFd::new(descriptor)?),
            Self::Threads => Event::Threads(descriptor),
        })
    }
}

/// An event descriptor.
pub(crate) enum Event {
    Glommio(PollableFd<OwnedFd>),
    Threads(OwnedFd),
}

impl Event {
    /// Waits until it is readable, at most `timeout`. May return early.
    pub(crate) async fn wait(&self, timeout: Option<Duration>) -> io::Result<()> {
        match (self, timeout) {
            (Self::Glommio(event), None) => Ok(event.readable().await?),
            (Self::Glommio(event), Some(timeout)) => {
                Ok(within(timeout, event.readable()).await.unwrap_or(Ok(()))?)
            }
            (Self::Threads(event), _) => {
                let timeout = timeout.and_then(|timeout| Timespec::try_from(timeout).ok());
                match poll(&mut [PollFd::new(event, PollFlags::IN)], timeout.as_ref()) {
                    Ok(_) | Err(Errno::INTR) => Ok(()),
                    Err(errno) => Err(errno.into()),
                }
            }
        }
    }
}

/// The result of `work`, unless it takes longer. Needs glommio.
async fn within<T>(timeout: Duration, work: impl Future<Output = T>) -> Option<T> {
    let (mut work, mut timer) = (pin!(work), pin!(Timer::new(timeout)));
    poll_fn(|context| match work.as_mut().poll(context) {
        Poll::Ready(done) => Poll::Ready(Some(done)),
        Poll::Pending => timer.as_mut().poll(context).map(|_| None),
    })
    .await
}
