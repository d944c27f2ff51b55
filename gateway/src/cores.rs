//! Asking the data cores and waiting for their answers.
//!
//! Owns: matching replies to commands, and their timeouts.
//! Never: lets a core wait; retries.
//! Invariants: an abandoned command is forgotten, and its parked fetch is cancelled.
//! Source: docs/design/gateway.md#structure.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::Principal;
use api::problem::{BUSY, NO_ANSWER};
use api::{Caller, Command, Origin, PartitionCommand, Problem, Reply, Route, Submit, Ticket};
use model::ids::ShardId;
use model::limits::guest::UNANSWERED_MAX;
use model::limits::http::ANSWER_TIME_MAX;
use model::time::Instant;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_local;
use tokio::time::timeout;

/// A handle to the data cores. It is readable once there are replies.
pub struct Guest {
    /// Takes commands and gives replies.
    pub submit: Box<dyn Submit>,
    /// Becomes readable as [`Submit::begin_wait`] says.
    pub event: OwnedFd,
}

impl std::fmt::Debug for Guest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Guest")
            .field("event", &self.event)
            .finish_non_exhaustive()
    }
}

/// The data cores, asked under one principal.
pub(crate) struct Cores {
    link: Rc<Link>,
    principal: Arc<Principal>,
}

/// The rings that all principals share.
struct Link {
    submit: RefCell<Box<dyn Submit>>,
    waiting: RefCell<BTreeMap<u64, oneshot::Sender<Reply>>>,
    next: Cell<u64>,
    /// Fetches that wait for records.
    parked: Cell<usize>,
    counting: Semaphore,
    shards: u16,
}

impl Cores {
    /// Listens to the cores from now on.
    ///
    /// # Errors
    /// The descriptor cannot be waited for.
    pub(crate) fn open(guest: Guest, principal: Principal) -> io::Result<Rc<Self>> {
        #[expect(
            deprecated,
            reason = "it is unsound for what gives another descriptor later, which an `OwnedFd` cannot"
        )]
        let event = AsyncFd::with_interest(guest.event, Interest::READABLE)?;
        let link = Rc::new(Link {
            shards: guest.submit.shards().max(1),
            submit: RefCell::new(guest.submit),
            waiting: RefCell::default(),
            next: Cell::new(0),
            parked: Cell::new(0),
            counting: Semaphore::new(model::limits::http::READERS_MAX),
        });
        spawn_local(Rc::clone(&link).listen(event));
        let principal = Arc::new(principal);
        Ok(Rc::new(Self { link, principal }))
    }

    /// The same cores, asked under another principal.
    pub(crate) fn acting_as(&self, principal: Arc<Principal>) -> Rc<Self> {
        let link = Rc::clone(&self.link);
        Rc::new(Self { link, principal })
    }

    /// The turns of those who fetch records only to count them.
    pub(crate) fn counting(&self) -> &Semaphore {
        &self.link.counting
    }

    /// The number of cores.
    pub(crate) fn shards(&self) -> u16 {
        self.link.shards
    }

    /// The instant after this delay, on the cores' clock.
    pub(crate) fn after(&self, wait: Duration) -> Instant {
        self.link.submit.borrow().now().after(wait)
    }

    /// Asks and waits for the answer.
    ///
    /// # Errors
    /// The cores are overloaded, or did not answer in time.
    pub(crate) async fn ask(&self, command: impl Into<Command>) -> Result<Reply, Problem> {
        self.ask_for(command, ANSWER_TIME_MAX).await
    }

    /// As [`Self::ask`] with another limit of time.
    ///
    /// # Errors
    /// See there.
    pub(crate) async fn ask_for(
        &self,
        command: impl Into<Command>,
        patience: Duration,
    ) -> Result<Reply, Problem> {
        let command = command.into();
        let number = self.link.next.replace(self.link.next.get() + 1);
        // Use a distinct caller, because parked requests are limited per caller.
        let caller = Caller::guest(self.home(&command, number), number);
        let call_back = call_back(&command, Ticket(number));
        // Half of a core's slots are reserved for commands that do not wait.
        // A worker waits on many partitions, and can poll instead, so it leaves half of the rest to readers.
        let share = if matches!(command, Command::Queue(_)) {
            4
        } else {
            2
        };
        if call_back.is_some()
            && self.link.parked.get() >= usize::from(self.link.shards) * UNANSWERED_MAX / share
        {
            return Err(Problem::new(BUSY, "too many readers wait for records"));
        }
        if !self.try_submit(caller, number, command) {
            return Err(Problem::new(BUSY, "the cores accept no more commands now"));
        }
        let (asker, answer) = oneshot::channel();
        self.link.waiting.borrow_mut().insert(number, asker);
        self.link
            .parked
            .set(self.link.parked.get() + usize::from(call_back.is_some()));
        let _asked = Asked {
            cores: self,
            caller,
            number,
            call_back,
        };
        match timeout(patience, answer).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(_)) | Err(_) => {
                let detail = format!("core {} did not answer within {patience:?}", caller.shard);
                Err(Problem::new(NO_ANSWER, detail))
            }
        }
    }

    fn try_submit(&self, caller: Caller, number: u64, command: Command) -> bool {
        let origin = Origin {
            caller,
            ticket: Ticket(number),
        };
        let mut submit = self.link.submit.borrow_mut();
        submit
            .submit(origin, Arc::clone(&self.principal), command)
            .is_ok()
    }

    /// Picks a core. Any core forwards to the owner, so they can take turns.
    fn home(&self, command: &Command, number: u64) -> ShardId {
        match command.route() {
            Route::Shard(shard) => shard,
            Route::Here
            | Route::Key(_)
            | Route::Partition(..)
            | Route::Group(_)
            | Route::Transaction(_) => {
                let turn = number % u64::from(self.link.shards);
                ShardId::new(u16::try_from(turn).unwrap_or(0))
            }
        }
    }
}

impl Link {
    async fn listen(self: Rc<Self>, event: AsyncFd<OwnedFd>) {
        loop {
            self.deliver();
            if !self.submit.borrow_mut().begin_wait() {
                continue;
            }
            let Ok(mut ready) = event.readable().await else {
                return;
            };
            // Drain the counter, or the descriptor stays readable.
            rustix::io::read(event.get_ref(), &mut [0_u8; 8]).ok();
            ready.clear_ready();
        }
    }

    fn deliver(&self) {
        while let Some((_, Ticket(number), reply)) = self.submit.borrow_mut().poll_reply() {
            if let Some(asker) = self.waiting.borrow_mut().remove(&number) {
                // The caller may have just gone away.
                asker.send(reply).ok();
            }
        }
    }
}

/// The command that cancels a parked fetch, or a wait for work.
fn call_back(command: &Command, ticket: Ticket) -> Option<Command> {
    if let Command::Queue(api::QueueCommand::AwaitWork { queue, .. }) = command {
        let queue = queue.clone();
        return Some(api::QueueCommand::CancelWait { queue, ticket }.into());
    }
    let Command::Partition(PartitionCommand::Fetch(fetch)) = command else {
        return None;
    };
    fetch.wait_until?;
    let command = PartitionCommand::CancelFetch {
        topic: fetch.topic.clone(),
        partition: fetch.partition,
        ticket,
    };
    Some(command.into())
}

/// A command in flight.
struct Asked<'a> {
    cores: &'a Cores,
    caller: Caller,
    number: u64,
    call_back: Option<Command>,
}

impl Drop for Asked<'_> {
    fn drop(&mut self) {
        if self.call_back.is_some() {
            self.cores.link.parked.set(self.cores.link.parked.get() - 1);
        }
        let is_open = self.cores.link.waiting.borrow_mut().remove(&self.number);
        if is_open.is_some()
            && let Some(command) = self.call_back.take()
        {
            // If there is no room the fetch ends by its own deadline.
            self.cores.try_submit(self.caller, self.number, command);
        }
    }
}
