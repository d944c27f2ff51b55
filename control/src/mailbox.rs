//! How other threads reach the control core.
//!
//! Owns: the bounded mailbox, each core's applied index, and the eventfd for wake-ups.
//! Never: blocks a sender.
//! Invariants: a report of progress is never lost: it is a number that only grows, not a message.
//! Source: docs/design/runtime.md#threads.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use broker::peer::PeerCore;
use broker::{ControlPort, CorePort, Proposal, Wish};
use crossbeam_channel::{Receiver, SendError, Sender};
use model::ids::{BrokerId, MetaIndex, ShardId};
use rustix::event::{EventfdFlags, eventfd};
use rustix::io::{Errno, retry_on_intr};

use crate::links::Links;

/// Proposals that may wait for the control core. Reports are not refused: each answers a notice, which bounds them.
pub(crate) const MAIL_MAX: usize = 1_024;

/// A message to the control core.
pub(crate) enum Mail {
    /// A data core wants metadata changed.
    Propose(Proposal),
    /// The data cores run; deltas go to them from now on.
    Attach(Vec<Arc<dyn CorePort>>),
    /// mDNS names an address for each of these brokers. It comes twice a second at most.
    Sighted(BTreeMap<BrokerId, SocketAddr>),
    /// A fault of a game day begins. A pause lasts until the sender of the channel is gone.
    Inflict(api::fault::Fault, Receiver<()>),
    /// That fault ends.
    Lift,
    /// Give up all leaderships; the data cores still run.
    HandOver,
    /// Stop.
    Stop,
}

/// State shared by both ends.
#[derive(Debug)]
struct Shared {
    /// Index each core has applied, by shard.
    applied: Vec<AtomicU64>,
    is_signalled: AtomicBool,
    event: OwnedFd,
}

/// The senders' end; cheap to clone.
#[derive(Clone, Debug)]
pub struct Port {
    sender: Sender<Mail>,
    links: Links,
    shared: Arc<Shared>,
}

/// The control core's end.
#[derive(Debug)]
pub(crate) struct Mailbox {
    receiver: Receiver<Mail>,
    shared: Arc<Shared>,
}

/// Makes both ends.
///
/// # Errors
/// No event descriptor can be had.
pub(crate) fn mailbox(shards: u16) -> io::Result<(Port, Mailbox)> {
    let (sender, receiver) = crossbeam_channel::unbounded();
    let event = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
    let applied = (0..shards).map(|_| AtomicU64::new(0)).collect();
    let shared = Arc::new(Shared {
        applied,
        is_signalled: AtomicBool::new(false),
        event,
    });
    let signal = Arc::clone(&shared);
    Ok((
        Port {
            sender,
            links: Links::new(move || signal.wake()),
            shared: Arc::clone(&shared),
        },
        Mailbox { receiver, shared },
    ))
}

impl Port {
    /// Sends one of the few messages of the main thread or of mDNS.
    pub(crate) fn send(&self, mail: Mail) {
        // An error means that the control core is gone.
        drop(self.sender.send(mail));
        self.wake();
    }

    pub(crate) fn wake(&self) {
        self.shared.wake();
    }

    pub(crate) fn links(&self) -> &Links {
        &self.links
    }
}

impl Shared {
    fn wake(&self) {
        if !self.is_signalled.swap(true, Ordering::SeqCst) {
            let one = 1_u64.to_ne_bytes();
            let outcome = retry_on_intr(|| rustix::io::write(&self.event, &one));
            // A full counter is readable as well.
            assert!(
                matches!(outcome, Ok(8) | Err(Errno::AGAIN)),
                "the event descriptor works"
            );
        }
    }
}

impl ControlPort for Port {
    fn propose(&self, proposal: Proposal) -> Result<(), Box<Proposal>> {
        if self.sender.len() >= MAIL_MAX && !matches!(proposal.wish, Wish::Report(_)) {
            return Err(Box::new(proposal));
        }
        if let Err(SendError(Mail::Propose(proposal))) = self.sender.send(Mail::Propose(proposal)) {
            return Err(Box::new(proposal));
        }
        self.wake();
        Ok(())
    }

    fn dial(&self, shard: ShardId, peer: PeerCore) {
        self.links.dial_core(shard, peer);
    }

    fn applied(&self, shard: ShardId, index: MetaIndex) {
        let slot = self.shared.applied.get(usize::from(shard.get()));
        assert!(slot.is_some(), "shard {shard} is not one of this process");
        if let Some(slot) = slot {
            slot.fetch_max(index.get(), Ordering::SeqCst);
            self.wake();
        }
    }
}

impl Mailbox {
    /// The next piece of mail.
    pub(crate) fn try_receive(&self) -> Option<Mail> {
        self.receiver.try_recv().ok()
    }

    /// The number of cores that report progress.
    pub(crate) fn shards(&self) -> usize {
        self.shared.applied.len()
    }

    /// Whether nothing waits.
    pub(crate) fn is_empty(&self) -> bool {
        self.receiver.is_empty()
    }

    /// A descriptor that is readable when there may be new messages.
    ///
    /// # Errors
    /// It cannot be duplicated.
    pub(crate) fn event(&self) -> io::Result<OwnedFd> {
        self.shared.event.try_clone()
    }

    /// Clears the eventfd. Call it before reading the mailbox, so that later messages signal again.
    pub(crate) fn reset(&self) {
        let mut count = [0; 8];
        let outcome = retry_on_intr(|| rustix::io::read(&self.shared.event, &mut count));
        // There is nothing to read if nothing was signalled.
        assert!(
            matches!(outcome, Ok(8) | Err(Errno::AGAIN)),
            "the event descriptor works"
        );
        self.shared.is_signalled.store(false, Ordering::SeqCst);
    }

    /// The index that every core has applied.
    pub(crate) fn applied_by_all(&self) -> MetaIndex {
        let all = self
            .shared
            .applied
            .iter()
            .map(|slot| slot.load(Ordering::SeqCst));
        MetaIndex::new(all.min().unwrap_or(u64::MAX))
    }
}
