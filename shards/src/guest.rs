//! Guests: threads that send commands to the data cores, such as the HTTP thread.
//!
//! Owns: two rings per core, one for commands and one for replies; the thread's end ([`Guest`]) and the core's ([`Seat`]).
//! Never: lets a core wait: a reply has its slot before its command is taken.
//! Invariants: a core's unanswered commands never exceed its reply slots.
//! Source: docs/design/gateway.md#structure; ADR-0009 for the protocol of sleeping and waking.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::Arc;

use api::access::Principal;
use api::{Caller, Command, Origin, PartitionCommand, Reply, Submit, Ticket};
use model::limits::guest::{QUEUE_MAX, UNANSWERED_MAX};
use model::time::Instant;
use rtrb::{Consumer, Producer, PushError, RingBuffer};

use crate::clock::Clock;
use crate::waker::Waker;

/// A command and its principal.
type Asked = (Origin, Arc<Principal>, Command);

/// The two rings to and from one core.
#[derive(Debug)]
struct Link {
    commands: Producer<Asked>,
    replies: Consumer<(Origin, Reply)>,
    unanswered: usize,
    core: Arc<Waker>,
}

/// The thread's end. There is one thread, so there is one of these.
#[derive(Debug)]
pub struct Guest {
    links: Vec<Link>,
    waker: Arc<Waker>,
    clock: Clock,
    /// The core to poll next, so that no core starves the others.
    next: usize,
}

/// A core's end.
#[derive(Debug)]
pub(crate) struct Seat {
    commands: Consumer<Asked>,
    replies: Producer<(Origin, Reply)>,
    guest: Arc<Waker>,
    has_answered: bool,
}

/// Creates a guest and one seat per waker, in order.
pub(crate) fn between(cores: &[Arc<Waker>], clock: Clock) -> std::io::Result<(Guest, Vec<Seat>)> {
    let waker = Arc::new(Waker::of_thread()?);
    let (links, seats) = cores
        .iter()
        .map(|core| {
            let (commands, taken) = RingBuffer::new(QUEUE_MAX);
            let (answered, replies) = RingBuffer::new(UNANSWERED_MAX);
            let link = Link {
                commands,
                replies,
                unanswered: 0,
                core: Arc::clone(core),
            };
            let seat = Seat {
                commands: taken,
                replies: answered,
                guest: Arc::clone(&waker),
                has_answered: false,
            };
            (link, seat)
        })
        .unzip();
    let guest = Guest {
        links,
        waker,
        clock,
        next: 0,
    };
    Ok((guest, seats))
}

/// Readable once there are replies after [`Submit::begin_wait`]; the waiter reads its eight bytes.
impl AsFd for Guest {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.waker.as_fd()
    }
}

impl Submit for Guest {
    fn shards(&self) -> u16 {
        u16::try_from(self.links.len()).unwrap_or(u16::MAX)
    }

    fn now(&self) -> Instant {
        self.clock.instant()
    }

    fn submit(
        &mut self,
        origin: Origin,
        principal: Arc<Principal>,
        command: Command,
    ) -> Result<(), Box<Command>> {
        let caller = origin.caller;
        assert!(caller.is_guest(), "replies of connections go elsewhere");
        let home = usize::from(caller.shard.get());
        let Some(link) = self.links.get_mut(home) else {
            return Err(Box::new(command));
        };
        if link.unanswered >= UNANSWERED_MAX {
            return Err(Box::new(command));
        }
        let is_call_back = matches!(
            command,
            Command::Partition(PartitionCommand::CancelFetch { .. })
        ) || matches!(&command, Command::Queue(command) if !command.has_reply());
        match link.commands.push((origin, principal, command)) {
            Ok(()) => {
                link.unanswered += usize::from(!is_call_back);
                link.core.wake();
                Ok(())
            }
            Err(PushError::Full((.., command))) => Err(Box::new(command)),
        }
    }

    fn poll_reply(&mut self) -> Option<(Caller, Ticket, Reply)> {
        for _ in 0..self.links.len() {
            let at = self.next;
            self.next = (at + 1) % self.links.len();
            let link = self.links.get_mut(at)?;
            if let Ok((Origin { caller, ticket }, reply)) = link.replies.pop() {
                link.unanswered -= 1;
                return Some((caller, ticket, reply));
            }
        }
        None
    }

    fn begin_wait(&mut self) -> bool {
        self.waker.begin_sleep();
        let is_idle = self.links.iter().all(|link| link.replies.is_empty());
        if !is_idle {
            self.waker.end_sleep();
        }
        is_idle
    }
}

impl Seat {
    /// The oldest command.
    pub(crate) fn take_command(&mut self) -> Option<Asked> {
        self.commands.pop().ok()
    }

    /// Whether a command waits.
    pub(crate) fn has_commands(&self) -> bool {
        !self.commands.is_empty()
    }

    /// Hands a reply over; the guest learns of it with [`Self::claim`].
    ///
    /// # Panics
    /// If there are more replies than commands.
    pub(crate) fn reply(&mut self, origin: Origin, reply: Reply) {
        let is_taken = self.replies.push((origin, reply)).is_ok();
        assert!(is_taken, "a reply has its slot before its command is taken");
        self.has_answered = true;
    }

    /// The guest's waker, if new replies require waking it.
    pub(crate) fn claim_wakeup(&mut self) -> Option<Arc<Waker>> {
        let has_answered = std::mem::take(&mut self.has_answered);
        (has_answered && self.guest.claim_wakeup()).then(|| Arc::clone(&self.guest))
    }
}
