//! How the control core waits: on glommio, or on plain threads where io_uring is refused.
//!
//! Owns: the executor or the helper thread, and both kinds of wait: for the mailbox and for a write.
//! Never: touches a file, so durability is the same on both.
//! Invariants: the control core is one task. Without glommio every wait blocks its thread, and no future is ever pending.
//! Source: ADR-0028.

use std::future::{Future, poll_fn};
use std::io;
use std::os::fd::OwnedFd;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use glommio::io::PollableFd;
use glommio::timer::Timer;
use glommio::{LocalExecutor, LocalExecutorBuilder, Placement};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

/// Bytes of I/O memory of the executor, which pins them three times. Files go through a helper thread, so the minimum
/// suffices.
const IO_MEMORY_BYTES: usize = 64 * 1024;

/// Entries of the executor's rings: it polls one descriptor and waits for one helper.
const RING_DEPTH: usize = 32;

type Job = Box<dyn FnOnce() + Send>;

/// Runs the task of the control core.
#[derive(Debug)]
pub(crate) enum Runtime {
    Glommio(Box<LocalExecutor>),
    /// The queue of the helper thread, which ends with it.
    Threads(Sender<Job>),
}

impl Runtime {
    /// Glommio, or threads if the data cores' rings have used up the locked memory.
    pub(crate) fn prefer_glommio() -> io::Result<Self> {
        let builder = LocalExecutorBuilder::new(Placement::Unbound)
            .name("control")
            .io_memory(IO_MEMORY_BYTES)
            .ring_depth(RING_DEPTH);
        match builder.make() {
            Ok(executor) => Ok(Self::Glommio(Box::new(executor))),
            Err(error) => {
                tracing::warn!(%error, "the control core runs without io_uring");
                Self::on_threads()
            }
        }
    }

    pub(crate) fn on_threads() -> io::Result<Self> {
        let (sender, jobs) = crossbeam_channel::bounded::<Job>(1);
        std::thread::Builder::new()
            .name("control-files".to_owned())
            .spawn(move || jobs.into_iter().for_each(|job| job()))?;
        Ok(Self::Threads(sender))
    }

    pub(crate) fn run(&self, task: impl Future<Output = ()>) {
        match self {
            Self::Glommio(executor) => executor.run(task),
            Self::Threads(_) => {
                let state = pin!(task).poll(&mut Context::from_waker(Waker::noop()));
                assert!(state.is_ready(), "the task waits only through its runtime");
            }
        }
    }

    /// Starts `work` on the helper thread.
    pub(crate) fn spawn_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Work<T> {
        match self {
            Self::Glommio(_) => Work::Glommio(Box::pin(glommio::executor().spawn_blocking(work))),
            Self::Threads(jobs) => {
                let (sender, result) = crossbeam_channel::bounded(1);
                // The result has no receiver if the write came back too late.
                let sent = jobs.send(Box::new(move || drop(sender.send(work()))));
                assert!(sent.is_ok(), "the helper thread runs");
                Work::Threads(result)
            }
        }
    }

    pub(crate) fn register_event(&self, descriptor: OwnedFd) -> io::Result<Event> {
        Ok(match self {
            Self::Glommio(_) => Event::Glommio(PollableFd::new(descriptor)?),
            Self::Threads(_) => Event::Threads(descriptor),
        })
    }
}

/// Work on the helper thread.
pub(crate) enum Work<T> {
    Glommio(Pin<Box<dyn Future<Output = T>>>),
    Threads(Receiver<T>),
}

impl<T> Work<T> {
    /// Its result, or `None` after `timeout`. The work goes on then.
    pub(crate) async fn wait(&mut self, timeout: Duration) -> Option<T> {
        match self {
            Self::Glommio(work) => within(timeout, work).await,
            Self::Threads(result) => result.recv_timeout(timeout).ok(),
        }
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
