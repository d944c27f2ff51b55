//! The io_uring driver behind a safe surface.
//!
//! Owns: every descriptor and buffer of an operation from submission to its last completion.
//! Never: retries, interprets a result, or lets the kernel see memory that it does not own.
//! Invariants: a slot is reused only after its final completion; dropping the ring cancels and
//! waits, and leaks operations that never complete.
//! Source: ADR-0002, docs/design/runtime.md#the-pump.

use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::time::Duration;

use io_uring::{IoUring, Probe, cqueue, opcode, squeue, types};
use model::fatal::{Fatal, Reason};

use super::operation::{Completed, Operation, WOKEN};

/// Submission entries: more are submitted at once when they are full. 64 bytes each.
pub(super) const SUBMISSIONS: u32 = 256;
/// Completion entries, 16 bytes each: 64 KiB per core, so that some cores fit 8 MiB of locked memory.
const COMPLETIONS: u32 = 4096;
/// Marks completions of cancel requests.
const CANCELLED: u64 = u64::MAX - 1;
/// Waits while the ring is dropped; beyond it, operations are leaked.
const DROP_WAITS_MAX: u32 = 64;

/// A ring and the operations the kernel has.
pub(crate) struct Uring {
    ring: IoUring,
    slots: Vec<Option<Operation>>,
    free: Vec<u32>,
    in_flight: usize,
}

impl Uring {
    /// Makes the calling thread the single issuer of a ring from [`reserve`].
    pub(super) fn enable(ring: IoUring) -> std::io::Result<Self> {
        ring.submitter().register_enable_rings()?;
        Ok(Self {
            ring,
            slots: Vec::new(),
            free: Vec::new(),
            in_flight: 0,
        })
    }

    #[cfg(test)]
    pub(super) fn slot_count(&self) -> usize {
        self.slots.len()
    }

    /// A second descriptor of the ring, for peers that wake it.
    pub(super) fn share_fd(&self) -> std::io::Result<OwnedFd> {
        #[expect(unsafe_code, reason = "the ring lends its descriptor only as a number")]
        // SAFETY: the ring owns the descriptor and outlives this borrow.
        let ring = unsafe { BorrowedFd::borrow_raw(self.ring.as_raw_fd()) };
        ring.try_clone_to_owned()
    }

    /// Queues an operation. It is submitted by the next [`Self::submit`] or [`Self::wait`].
    pub(super) fn start(&mut self, operation: Operation) -> Result<(), Fatal> {
        let slot = match self.free.pop() {
            Some(slot) => slot,
            None => {
                self.slots.push(None);
                u32::try_from(self.slots.len() - 1).unwrap_or(u32::MAX - 2)
            }
        };
        let Some(place) = self.slots.get_mut(slot as usize) else {
            return Err(Fatal::new(Reason::InvariantBroken, "ring slots exhausted"));
        };
        assert!(place.is_none(), "ring slot {slot} is taken");
        // The entry is built from the operation where it will stay: moving it afterwards would be
        // harmless (its buffers are on the heap) but would be one more thing to prove.
        let entry = place.insert(operation).entry().user_data(u64::from(slot));
        self.in_flight += 1;
        self.push(&entry)
    }

    fn push(&mut self, entry: &squeue::Entry) -> Result<(), Fatal> {
        if self.ring.submission().is_full() {
            self.submit()?;
        }
        #[expect(unsafe_code, reason = "the one place that hands memory to the kernel")]
        // SAFETY: every entry comes from `Operation::entry` of an operation that sits in `slots` until
        // its final completion, or refers to no memory at all (cancel); so descriptors stay open and
        // buffers stay allocated, unmoved on the heap and untouched while the kernel uses them.
        let pushed = unsafe { self.ring.submission().push(entry) };
        pushed.map_err(|_| Fatal::new(Reason::RingFailed, "submission queue full after a submit"))
    }

    /// Submits queued operations, without waiting. Makes no system call if there is nothing to do.
    pub(super) fn submit(&mut self) -> Result<(), Fatal> {
        let is_idle = {
            let submission = self.ring.submission();
            submission.is_empty() && !submission.taskrun() && !submission.cq_overflow()
        };
        if is_idle {
            return Ok(());
        }
        Self::check_enter(self.ring.submit())
    }

    /// Submits queued operations and waits for a completion, at most `timeout`.
    pub(super) fn wait(&mut self, timeout: Option<Duration>) -> Result<(), Fatal> {
        match timeout {
            None => Self::check_enter(self.ring.submit_and_wait(1)),
            Some(timeout) => {
                let timespec = types::Timespec::from(timeout);
                let arguments = types::SubmitArgs::new().timespec(&timespec);
                Self::check_enter(self.ring.submitter().submit_with_args(1, &arguments))
            }
        }
    }

    /// Submits queued operations and waits for `count` completions, or fewer if a signal comes.
    pub(super) fn wait_for(&mut self, count: usize) -> Result<(), Fatal> {
        Self::check_enter(self.ring.submit_and_wait(count))
    }

    fn check_enter(result: std::io::Result<usize>) -> Result<(), Fatal> {
        match result.map_err(|error| (error.raw_os_error(), error)) {
            Ok(_) => Ok(()),
            // Timed out, interrupted, or completions must be taken first: all are ordinary.
            Err((Some(libc::ETIME | libc::EINTR | libc::EBUSY | libc::EAGAIN), _)) => Ok(()),
            Err((_, error)) => Err(Fatal::new(
                Reason::RingFailed,
                format!("io_uring_enter: {error}"),
            )),
        }
    }

    /// Whether a completion can be taken, or would be after a [`Self::submit`]. No system call.
    pub(super) fn has_completions(&mut self) -> bool {
        !self.ring.completion().is_empty() || self.ring.submission().taskrun()
    }

    /// Takes the oldest completion.
    pub(super) fn complete(&mut self) -> Option<Completed> {
        loop {
            let entry = self.ring.completion().next()?;
            match entry.user_data() {
                WOKEN => return Some(Completed::Woken),
                CANCELLED => {}
                slot => return Some(self.finish(slot, &entry)),
            }
        }
    }

    fn finish(&mut self, slot: u64, entry: &cqueue::Entry) -> Completed {
        let index = usize::try_from(slot).unwrap_or(usize::MAX);
        let place = self.slots.get_mut(index);
        assert!(place.is_some(), "completion of unknown slot {slot}");
        assert!(!cqueue::more(entry.flags()), "no operation repeats");
        let operation = place.and_then(Option::take);
        self.free.push(u32::try_from(slot).unwrap_or(u32::MAX));
        self.in_flight -= 1;
        match operation {
            Some(operation) => operation.finish(entry.result()),
            // A second final completion of one slot would be a kernel error; nothing is owned by it.
            None => Completed::Woken,
        }
    }

    /// Asks the kernel to end the accept on this ring's listener. Its final completion still comes.
    pub(super) fn cancel_accepts(&mut self) -> Result<(), Fatal> {
        let accepts: Vec<usize> = self
            .slots
            .iter()
            .enumerate()
            .filter(|(_, slot)| matches!(slot, Some(Operation::Accept { .. })))
            .map(|(index, _)| index)
            .collect();
        for index in accepts {
            let entry = opcode::AsyncCancel::new(index as u64)
                .build()
                .user_data(CANCELLED);
            self.push(&entry)?;
        }
        Ok(())
    }

    fn cancel_all(&mut self) -> Result<(), Fatal> {
        for index in 0..self.slots.len() {
            if self.slots.get(index).is_some_and(Option::is_some) {
                let entry = opcode::AsyncCancel::new(index as u64)
                    .build()
                    .user_data(CANCELLED);
                self.push(&entry)?;
            }
        }
        Ok(())
    }

    fn drain(&mut self) -> Result<(), Fatal> {
        self.cancel_all()?;
        for _ in 0..DROP_WAITS_MAX {
            while self.complete().is_some() {}
            if self.in_flight == 0 {
                return Ok(());
            }
            self.wait(Some(Duration::from_millis(100)))?;
        }
        Err(Fatal::new(Reason::RingFailed, "operations did not end"))
    }
}

impl Drop for Uring {
    fn drop(&mut self) {
        if let Err(fatal) = self.drain() {
            tracing::warn!(%fatal, in_flight = self.in_flight, "operations left with the kernel");
            // The kernel may still write to their buffers.
            std::mem::forget(std::mem::take(&mut self.slots));
        }
    }
}

/// Checks the age of the kernel and all three system calls: a seccomp filter may refuse any of them.
pub(super) fn probe() -> std::io::Result<()> {
    let ring = IoUring::new(1)?;
    let mut operations = Probe::new();
    ring.submitter().register_probe(&mut operations)?;
    // This operation came with Linux 5.15. Distributions backport, so the release number tells less.
    if !operations.is_supported(opcode::LinkAt::CODE) || !ring.params().is_feature_ext_arg() {
        return Err(std::io::Error::other("this kernel is older than 5.15"));
    }
    ring.submit().map(drop)
}

/// Allocates a ring that any thread may enable. Takes fewer features on old kernels and warns of their cost.
pub(super) fn reserve() -> std::io::Result<IoUring> {
    let mut plain = IoUring::builder();
    plain
        .setup_r_disabled()
        .setup_cqsize(COMPLETIONS)
        .dontfork();
    let deferred = plain
        .clone()
        .setup_single_issuer()
        .setup_defer_taskrun()
        .setup_taskrun_flag()
        .setup_submit_all()
        .build(SUBMISSIONS);
    match deferred {
        // The kernel does not know a flag. Any other refusal would be the same with fewer flags.
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
            tracing::warn!(%error, "no deferred task running; small requests cost more");
        }
        made => return made,
    }
    let cooperative = plain
        .clone()
        .setup_coop_taskrun()
        .setup_taskrun_flag()
        .build(SUBMISSIONS);
    cooperative.or_else(|error| {
        tracing::warn!(%error, "plain ring: about half the throughput per core");
        plain.build(SUBMISSIONS)
    })
}
