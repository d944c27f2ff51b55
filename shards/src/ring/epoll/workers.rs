//! The threads that read and write files for one epoll driver.
//!
//! Owns: one pool for writes and one for reads, so that slow reads never delay a commit.
//! Never: blocks the core, except when it is dropped.
//! Invariants: a transfer waits for a thread only if its pool cannot grow. The queues need no bound of their own: the
//! store bounds its reads and the memory of its writes.
//! Source: ADR-0028.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender};
use model::fatal::{Fatal, Reason};
use rustix::thread::{sched_getaffinity, sched_setaffinity};

use super::calls::Transfer;
use crate::ring::Completed;
use crate::waker::Waker;

/// Threads of one core for writes. Concurrent durable writes share the flushes of the device.
const WRITERS_MAX: usize = 32;
/// Threads of one core for reads.
const READERS_MAX: usize = 16;
/// Stack of a worker, bytes. It only makes system calls.
const STACK_BYTES: usize = 256 << 10;
/// How long a driver that is dropped waits for its transfers.
const DROP_WAIT: Duration = Duration::from_secs(6);

type Finished = (Transfer, rustix::io::Result<usize>);

/// Both pools and their results. The threads end after this is dropped.
pub(super) struct Workers {
    writers: Pool,
    readers: Pool,
    finished: Receiver<Finished>,
    waker: Arc<Waker>,
}

impl Workers {
    pub(super) fn start() -> io::Result<Self> {
        let (results, finished) = crossbeam_channel::unbounded();
        let waker = Arc::new(Waker::of_thread()?);
        Ok(Self {
            writers: Pool::start("rapidmq-write", WRITERS_MAX, &results, &waker)?,
            readers: Pool::start("rapidmq-read", READERS_MAX, &results, &waker)?,
            finished,
            waker,
        })
    }

    /// Signalled after each transfer while the driver sleeps.
    pub(super) fn waker(&self) -> &Waker {
        &self.waker
    }

    pub(super) fn start_transfer(&mut self, transfer: Transfer) -> Result<(), Fatal> {
        self.pool_of(&transfer).queue_transfer(transfer)
    }

    pub(super) fn has_completions(&self) -> bool {
        !self.finished.is_empty()
    }

    pub(super) fn complete(&mut self) -> Option<Completed> {
        let (transfer, result) = self.finished.try_recv().ok()?;
        self.pool_of(&transfer).in_flight -= 1;
        Some(transfer.finish(result))
    }

    fn pool_of(&mut self, transfer: &Transfer) -> &mut Pool {
        match transfer {
            Transfer::Write(_) | Transfer::Fill(_) => &mut self.writers,
            Transfer::Read(_) => &mut self.readers,
        }
    }
}

impl Drop for Workers {
    /// Waits, so that no write lands after the data directory was unlocked.
    fn drop(&mut self) {
        let deadline = crossbeam_channel::after(DROP_WAIT);
        for in_flight in (1..=self.writers.in_flight + self.readers.in_flight).rev() {
            crossbeam_channel::select! {
                recv(self.finished) -> _ => {}
                recv(deadline) -> _ => {
                    tracing::warn!(in_flight, "operations left with the kernel");
                    return;
                }
            }
        }
    }
}

/// Threads that share one queue. They start on demand.
struct Pool {
    name: &'static str,
    queue: Sender<Transfer>,
    /// Each new thread gets a copy.
    worker: Worker,
    threads: usize,
    threads_max: usize,
    in_flight: usize,
}

impl Pool {
    /// Starts the first thread at once: with it, a later lack of threads only costs speed.
    fn start(
        name: &'static str,
        threads_max: usize,
        results: &Sender<Finished>,
        waker: &Arc<Waker>,
    ) -> io::Result<Self> {
        let (queue, transfers) = crossbeam_channel::unbounded();
        let worker = Worker {
            transfers,
            results: results.clone(),
            waker: Arc::clone(waker),
        };
        let mut pool = Self {
            name,
            queue,
            worker,
            threads: 0,
            threads_max,
            in_flight: 0,
        };
        pool.add_thread()?;
        Ok(pool)
    }

    fn queue_transfer(&mut self, transfer: Transfer) -> Result<(), Fatal> {
        let closed = |_| Fatal::new(Reason::InvariantBroken, "the workers' queue is closed");
        self.queue.send(transfer).map_err(closed)?;
        self.in_flight += 1;
        if self.threads < self.in_flight.min(self.threads_max)
            && let Err(error) = self.add_thread()
        {
            tracing::warn!(%error, threads = self.threads, "disk I/O gets no more threads; raise the limit on processes and restart");
            self.threads_max = self.threads;
        }
        Ok(())
    }

    fn add_thread(&mut self) -> io::Result<()> {
        let worker = self.worker.clone();
        std::thread::Builder::new()
            .name(self.name.to_owned())
            .stack_size(STACK_BYTES)
            .spawn(move || worker.run())?;
        self.threads += 1;
        Ok(())
    }
}

#[derive(Clone)]
struct Worker {
    transfers: Receiver<Transfer>,
    results: Sender<Finished>,
    waker: Arc<Waker>,
}

impl Worker {
    fn run(self) {
        // A thread inherits the CPU of a pinned core and would compete with it. The main thread is never pinned.
        let cpus = sched_getaffinity(Some(rustix::process::getpid()));
        if let Err(errno) = cpus.and_then(|cpus| sched_setaffinity(None, &cpus)) {
            tracing::debug!(%errno, "a disk thread keeps the CPUs of its core");
        }
        for mut transfer in self.transfers {
            let result = transfer.carry_out();
            if self.results.send((transfer, result)).is_err() {
                return;
            }
            self.waker.wake();
        }
    }
}
