//! Session work too slow for a data core: handshakes and password checks.
//!
//! Owns: a pair of threads per eight cores. The main one has niceness 10 and does a core's first jobs of each second.
//! The rest of a burst goes to one with `SCHED_IDLE`, which a waking core always displaces.
//! Never: knows what a job does.
//! Invariants: the queues are bounded; the main thread helps with jobs that have waited for 200 ms, so a busy machine
//! still lets clients in; every result goes to the core that asked.
//! Source: docs/design/security.md#structure; ADR-0021, ADR-0024.

#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use api::session::Job;
use crossbeam_channel::{Receiver, Select, Sender, after, bounded, never, select_biased};
use model::ids::ConnectionId;
use model::time::Instant;

use crate::mailbox::{Letter, MailSlot};

/// Data cores that share a pair of threads.
pub(crate) const CORES_PER_PAIR: usize = 8;
/// Niceness of the main thread.
const NICE: i32 = 10;
/// Jobs that may wait in a queue. A connection whose job finds no room waits unread.
const WAITING_MAX: usize = 4_096;
/// Jobs per core and second that skip the idle thread, where a job can stall for seconds on a busy machine.
const PROMPT_MAX: usize = 16;
/// How long the jobs of a burst are left to the idle thread.
const PATIENCE: Duration = Duration::from_millis(200);
/// How long the main thread then helps.
const HELP: Duration = Duration::from_secs(1);

struct Asked {
    connection: ConnectionId,
    job: Job,
    home: MailSlot,
}

impl Asked {
    fn run(self) {
        self.home
            .send(Letter::Parcel(self.connection, self.job.run()));
    }
}

/// A handle to a pair of threads. They end when the last handle is dropped.
#[derive(Clone)]
pub(crate) struct JobThreads {
    prompt: Sender<Asked>,
    burst: Sender<Asked>,
}

#[derive(Clone)]
struct Queues {
    prompt: Receiver<Asked>,
    burst: Receiver<Asked>,
    /// Jobs that the idle thread has taken.
    taken: Arc<AtomicUsize>,
}

fn queues() -> (JobThreads, Queues) {
    let (prompt, burst) = (bounded(WAITING_MAX), bounded(WAITING_MAX));
    let queues = Queues {
        prompt: prompt.1,
        burst: burst.1,
        taken: Arc::default(),
    };
    (
        JobThreads {
            prompt: prompt.0,
            burst: burst.0,
        },
        queues,
    )
}

impl JobThreads {
    /// Starts the main thread. The idle one starts with the first burst.
    ///
    /// # Errors
    /// The system gives no more threads.
    pub(crate) fn start() -> io::Result<(Self, JoinHandle<()>)> {
        let (threads, queues) = queues();
        let thread = Builder::new().name("rapidmq-jobs".into()).spawn(move || {
            if let Err(errno) = rustix::process::setpriority_process(None, NICE) {
                tracing::debug!(%errno, "jobs run with normal priority");
            }
            queues.work(Queues::start_idle);
        })?;
        Ok((threads, thread))
    }

    /// A handle for one core, whose mailbox receives the results.
    pub(crate) fn for_core(&self, home: MailSlot) -> JobSlot {
        JobSlot {
            way: Some((self.clone(), home)),
            ..JobSlot::default()
        }
    }
}

impl Queues {
    /// The main thread. It returns `None` when the cores are gone.
    fn work(&self, start_idle: fn(Self)) -> Option<()> {
        let mut start_idle = Some(start_idle);
        let mut either = Select::new();
        either.recv(&self.prompt);
        either.recv(&self.burst);
        loop {
            either.ready();
            if self.burst.is_empty() {
                match self.prompt.try_recv() {
                    Ok(asked) => asked.run(),
                    Err(error) if error.is_disconnected() => return None,
                    Err(_) => {}
                }
                continue;
            }
            if let Some(start) = start_idle.take() {
                start(self.clone());
            }
            let due = self.taken.load(Ordering::Relaxed) + self.burst.len();
            self.serve(&never(), PATIENCE)?;
            if self.taken.load(Ordering::Relaxed) < due {
                self.serve(&self.burst, HELP)?;
            }
        }
    }

    /// Does prompt jobs and those of `others` for some time.
    fn serve(&self, others: &Receiver<Asked>, time: Duration) -> Option<()> {
        let end = after(time);
        loop {
            select_biased! {
                recv(end) -> _ => return Some(()),
                recv(self.prompt) -> asked => asked.ok()?.run(),
                recv(others) -> asked => asked.ok()?.run(),
            }
        }
    }

    /// The thread is not joined: on a busy machine a stop would wait for its turn.
    fn start_idle(self) {
        let started = Builder::new().name("rapidmq-idle".into()).spawn(move || {
            become_idle();
            for asked in &self.burst {
                self.taken.fetch_add(1, Ordering::Relaxed);
                asked.run();
            }
        });
        if let Err(error) = started {
            tracing::warn!(%error, "no idle thread: bursts of logins take longer");
        }
    }
}

fn become_idle() {
    let parameters = libc::sched_param { sched_priority: 0 };
    #[expect(unsafe_code, reason = "rustix has no call for scheduling policies")]
    // SAFETY: the kernel only reads `parameters`, which outlives the call; 0 names the calling thread.
    let result = unsafe { libc::sched_setscheduler(0, libc::SCHED_IDLE, &raw const parameters) };
    if result != 0 {
        tracing::debug!(error = %io::Error::last_os_error(), "bursts of jobs run without SCHED_IDLE");
    }
}

/// A core's handle for submitting jobs. The default accepts none.
#[derive(Clone, Default)]
pub(crate) struct JobSlot {
    way: Option<(JobThreads, MailSlot)>,
    second: Instant,
    /// Jobs since `second`.
    started: usize,
}

impl JobSlot {
    /// Hands a job over, or gives it back if too many wait.
    pub(crate) fn try_start(
        &mut self,
        connection: ConnectionId,
        job: Job,
        now: Instant,
    ) -> Result<(), Job> {
        let Some((threads, home)) = &self.way else {
            return Err(job);
        };
        if now.since(self.second) >= Duration::from_secs(1) {
            (self.second, self.started) = (now, 0);
        }
        self.started += 1;
        let queue = if self.started <= PROMPT_MAX {
            &threads.prompt
        } else {
            &threads.burst
        };
        let asked = Asked {
            connection,
            job,
            home: home.clone(),
        };
        queue.try_send(asked).map_err(|full| full.into_inner().job)
    }
}
