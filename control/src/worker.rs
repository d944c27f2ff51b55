//! Blocking work beside the control loop.
//!
//! Owns: one thread, which starts with the first job, and its state.
//! Never: makes the loop wait, not even at its end: a write may never return.
//! Invariants: jobs run in order, and each result wakes the loop; the caller bounds the jobs.
//! Source: ADR-0038.

use std::io;

use crossbeam_channel::{Receiver, Sender, unbounded};

use crate::mailbox::Port;

type Job<S, T> = Box<dyn FnOnce(&mut S) -> T + Send>;

/// Runs jobs on a state `S`, with results `T`.
pub(crate) struct Worker<S, T> {
    name: &'static str,
    /// The body of the thread until it starts.
    body: Option<Box<dyn FnOnce() + Send>>,
    jobs: Sender<Job<S, T>>,
    results: Receiver<T>,
    unfinished: usize,
}

impl<S: Send + 'static, T: Send + 'static> Worker<S, T> {
    pub(crate) fn new(name: &'static str, mut state: S, port: Port) -> Self {
        let (jobs, queue) = unbounded::<Job<S, T>>();
        let (done, results) = unbounded();
        let body = move || {
            for job in queue {
                // The result has no receiver if the loop has ended.
                drop(done.send(job(&mut state)));
                port.wake();
            }
        };
        Self {
            name,
            body: Some(Box::new(body)),
            jobs,
            results,
            unfinished: 0,
        }
    }

    /// Starts the thread unless it runs.
    pub(crate) fn start(&mut self) -> io::Result<()> {
        let spawn = |body| {
            std::thread::Builder::new()
                .name(self.name.to_owned())
                .spawn(body)
                .map(drop)
        };
        self.body.take().map_or(Ok(()), spawn)
    }

    pub(crate) fn submit(
        &mut self,
        job: impl FnOnce(&mut S) -> T + Send + 'static,
    ) -> io::Result<()> {
        self.start()?;
        let sent = self.jobs.send(Box::new(job));
        sent.map_err(|_| io::Error::other(format!("the thread {} does not run", self.name)))?;
        self.unfinished += 1;
        Ok(())
    }

    pub(crate) fn poll_result(&mut self) -> Option<T> {
        let result = self.results.try_recv().ok()?;
        self.unfinished -= 1;
        Some(result)
    }

    /// Jobs whose results were not taken yet.
    pub(crate) fn unfinished(&self) -> usize {
        self.unfinished
    }
}
