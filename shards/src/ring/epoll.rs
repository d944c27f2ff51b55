//! The driver for systems that refuse io_uring: it turns readiness into completions.
//!
//! Owns: the epoll instance, the operations that wait for a descriptor, the worker threads for files.
//! Never: blocks on a socket or a file.
//! Invariants: a descriptor is armed (level-triggered, one-shot) whenever an operation waits for it. The operation keeps
//! the descriptor open, so its number cannot be reused meanwhile.
//! Source: ADR-0028, epoll(7).

use std::collections::VecDeque;
use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use model::fatal::{Fatal, Reason};
use model::map::FastMap;
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;

mod calls;
mod workers;

use super::operation::count_or_errno;
use super::{Completed, Operation};
use calls::{Transfer, try_operation};
use workers::Workers;

/// Events taken per call. Each gives at most two completions, so one round of the pump handles them all.
const EVENTS_MAX: usize = model::limits::pump::COMPLETIONS_MAX / 2;
/// Marks the event of the worker threads. Other events carry the number of their descriptor.
const WORKERS: u64 = u64::MAX;
/// The resolution of the timeout of `epoll_wait`.
const TICK: Duration = Duration::from_millis(1);

/// The operations that wait for one descriptor.
#[derive(Default)]
struct Waiting {
    input: Option<Operation>,
    output: Option<Operation>,
}

/// An epoll instance and its operations.
pub(crate) struct Epoll {
    instance: OwnedFd,
    events: [libc::epoll_event; EVENTS_MAX],
    waiting: FastMap<u64, Waiting>,
    completed: VecDeque<Completed>,
    workers: Workers,
}

impl Epoll {
    pub(super) fn new() -> io::Result<Self> {
        let instance = epoll::create(CreateFlags::CLOEXEC)?;
        let workers = Workers::start()?;
        // Edge-triggered: every write to the descriptor is an edge, so its counter need not be read.
        let interest = EventFlags::IN | EventFlags::ET;
        epoll::add(
            &instance,
            workers.waker(),
            EventData::new_u64(WORKERS),
            interest,
        )?;
        Ok(Self {
            instance,
            events: [libc::epoll_event { events: 0, u64: 0 }; EVENTS_MAX],
            waiting: FastMap::default(),
            completed: VecDeque::new(),
            workers,
        })
    }

    pub(super) fn start(&mut self, operation: Operation) -> Result<(), Fatal> {
        match operation {
            Operation::Write(write) => self.workers.start_transfer(Transfer::Write(write)),
            Operation::Fill(fill) => self.workers.start_transfer(Transfer::Fill(fill)),
            Operation::Read(read) => self.workers.start_transfer(Transfer::Read(read)),
            // These rarely have to wait, so they are tried first.
            Operation::Send { .. } | Operation::Wake { .. } => match self.try_finish(operation) {
                Some(blocked) => self.await_readiness(blocked),
                None => Ok(()),
            },
            Operation::Accept { .. } | Operation::Receive { .. } | Operation::Event { .. } => {
                self.await_readiness(operation)
            }
        }
    }

    /// Carries an operation out, or returns it if it would block.
    fn try_finish(&mut self, mut operation: Operation) -> Option<Operation> {
        match try_operation(&mut operation) {
            Err(Errno::AGAIN | Errno::INTR) => return Some(operation),
            result => self
                .completed
                .push_back(operation.finish(calls::encode(result))),
        }
        None
    }

    fn await_readiness(&mut self, operation: Operation) -> Result<(), Fatal> {
        let key = key_of(operation.as_fd());
        let mut waiting = self.waiting.remove(&key).unwrap_or_default();
        let place = match operation {
            Operation::Send { .. } => &mut waiting.output,
            _ => &mut waiting.input,
        };
        assert!(place.is_none(), "descriptor {key} has such an operation");
        *place = Some(operation);
        self.arm_descriptor(waiting)
    }

    /// Asks for one event on behalf of the operations of one descriptor.
    fn arm_descriptor(&mut self, waiting: Waiting) -> Result<(), Fatal> {
        let (operation, interest) = match (&waiting.input, &waiting.output) {
            (Some(input), Some(_)) => (input, EventFlags::IN | EventFlags::OUT),
            (Some(input), None) => (input, EventFlags::IN),
            (None, Some(output)) => (output, EventFlags::OUT),
            (None, None) => return Ok(()),
        };
        let key = key_of(operation.as_fd());
        let (data, interest) = (EventData::new_u64(key), interest | EventFlags::ONESHOT);
        // The kernel forgets a descriptor when it is closed, so only the kernel knows whether this one is new.
        let armed = match epoll::modify(&self.instance, operation, data, interest) {
            Err(Errno::NOENT) => epoll::add(&self.instance, operation, data, interest),
            modified => modified,
        };
        match armed {
            Ok(()) => drop(self.waiting.insert(key, waiting)),
            Err(errno) if matches!(operation, Operation::Event { .. }) => {
                return Err(failure("epoll_ctl", errno));
            }
            // The limit `fs.epoll.max_user_watches` costs one connection, not the process.
            Err(errno) => self.fail_operations(waiting, errno),
        }
        Ok(())
    }

    fn fail_operations(&mut self, waiting: Waiting, errno: Errno) {
        let operations = waiting.input.into_iter().chain(waiting.output);
        let failed = operations.map(|operation| operation.finish(calls::encode(Err(errno))));
        self.completed.extend(failed);
    }

    /// Carries out the operations whose descriptors are ready now.
    pub(super) fn serve_ready(&mut self) -> Result<(), Fatal> {
        let count = self.fetch_events(Some(Duration::ZERO))?;
        self.serve_events(count)
    }

    pub(super) fn wait(&mut self, timeout: Option<Duration>) -> Result<(), Fatal> {
        self.workers.waker().begin_sleep();
        // A worker that finished before the flag was set sends no wake-up.
        let timeout = self.has_completions().then_some(Duration::ZERO).or(timeout);
        let fetched = self.fetch_events(timeout);
        self.workers.waker().end_sleep();
        self.serve_events(fetched?)
    }

    /// Fills the front of `events` and returns their number.
    fn fetch_events(&mut self, timeout: Option<Duration>) -> Result<usize, Fatal> {
        let millis = match timeout {
            None => -1,
            // `epoll_wait` would stretch a pause of 100 us tenfold.
            Some(short) if !short.is_zero() && short < TICK => {
                let mut instance = [PollFd::new(&self.instance, PollFlags::IN)];
                let short = Timespec::try_from(short).unwrap_or_default();
                check_wait("ppoll", poll(&mut instance, Some(&short)))?;
                0
            }
            Some(timeout) => {
                i32::try_from(timeout.as_nanos().div_ceil(TICK.as_nanos())).unwrap_or(i32::MAX)
            }
        };
        let (instance, events) = (self.instance.as_raw_fd(), self.events.as_mut_ptr());
        let room = i32::try_from(self.events.len()).unwrap_or(i32::MAX);
        #[expect(
            unsafe_code,
            reason = "rustix calls `epoll_pwait2` here, which old kernels and seccomp profiles refuse"
        )]
        // SAFETY: `events` points to at least `room` entries of `self`, which is borrowed exclusively during the call.
        let count = unsafe { libc::epoll_wait(instance, events, room, millis) };
        check_wait("epoll_wait", count_or_errno(count))
    }

    fn serve_events(&mut self, count: usize) -> Result<(), Fatal> {
        for index in 0..count {
            let libc::epoll_event { events, u64: key } = self.events[index];
            let flags = EventFlags::from_bits_retain(events);
            let Some(mut waiting) = self.waiting.remove(&key) else {
                // The event comes from the workers, or from a listener whose accept was cancelled.
                continue;
            };
            let has_ended = flags.intersects(EventFlags::ERR | EventFlags::HUP);
            if has_ended || flags.contains(EventFlags::IN) {
                waiting.input = waiting.input.and_then(|input| self.try_finish(input));
            }
            if has_ended || flags.contains(EventFlags::OUT) {
                waiting.output = waiting.output.and_then(|output| self.try_finish(output));
            }
            // The event disarmed both directions.
            self.arm_descriptor(waiting)?;
        }
        Ok(())
    }

    pub(super) fn has_completions(&self) -> bool {
        !self.completed.is_empty() || self.workers.has_completions()
    }

    /// Files come first: a flood on the sockets must not delay a commit.
    pub(super) fn complete(&mut self) -> Option<Completed> {
        self.workers
            .complete()
            .or_else(|| self.completed.pop_front())
    }

    pub(super) fn cancel_accepts(&mut self) {
        let mut cancelled = Vec::new();
        self.waiting.retain(|_, waiting| {
            let is_accept = matches!(waiting.input, Some(Operation::Accept { .. }));
            cancelled.extend(is_accept.then(|| std::mem::take(waiting)));
            !is_accept
        });
        for waiting in cancelled {
            self.fail_operations(waiting, Errno::CANCELED);
        }
    }
}

fn key_of(descriptor: BorrowedFd<'_>) -> u64 {
    u64::from(descriptor.as_raw_fd().cast_unsigned())
}

fn check_wait(call: &str, result: Result<usize, Errno>) -> Result<usize, Fatal> {
    match result {
        Ok(count) => Ok(count),
        // SIGSTOP and SIGCONT interrupt a wait even without a signal handler.
        Err(Errno::INTR) => Ok(0),
        Err(errno) => Err(failure(call, errno)),
    }
}

fn failure(call: &str, errno: Errno) -> Fatal {
    Fatal::new(Reason::RingFailed, format!("{call}: {errno}"))
}
