//! Messages to a data core from threads that are not data cores.
//!
//! Owns: one bounded queue per core and its sending side, which is the core's [`CorePort`].
//! Never: is used by data cores; they have the mesh.
//! Invariants: messages of one sender arrive in order; a send may wait for room, a receive never
//! waits.
//! Source: docs/design/runtime.md#threads.

use std::fs::File;
use std::sync::Arc;

use api::audit::AuditEvent;
use api::session::Parcel;
use broker::handover::Handover;
use broker::{CoreMessage, CorePort};
use crossbeam_channel::{Receiver, Sender, TrySendError};
use model::ids::ConnectionId;
use storage::{FileKey, IoId, IoOutcome};

use crate::waker::Waker;

/// Mailbox capacity. The file thread blocks when it is full.
const LETTERS_MAX: usize = 1024;

/// One message.
#[derive(Debug)]
pub(crate) enum Letter {
    /// From the control core or main.
    Control(CoreMessage),
    /// A link to another broker, or the failure of a dial.
    Link(Handover),
    /// From the file helper.
    File(Box<FileDone>),
    /// The result of a connection's job.
    Parcel(ConnectionId, Parcel),
    /// An event of the process for the audit log.
    Audit(Box<AuditEvent>),
    /// From main: a fault of a game day begins. A pause lasts until the sender of the channel is gone.
    Inflict(api::fault::Fault, Receiver<()>),
    /// From main: that fault ends.
    Lift,
    /// From main, after every core reported that it stopped: leave the loop.
    Leave,
}

/// The answer of the file helper.
#[derive(Debug)]
pub(crate) struct FileDone {
    /// Correlation.
    pub(crate) id: IoId,
    /// For the store.
    pub(crate) outcome: IoOutcome,
    /// A file that is open from now on.
    pub(crate) opened: Option<(FileKey, Arc<File>)>,
}

/// The receiving side, owned by the core.
#[derive(Debug)]
pub(crate) struct Mailbox {
    letters: Receiver<Letter>,
}

impl Mailbox {
    /// The next message, if there is one.
    pub(crate) fn try_receive(&self) -> Option<Letter> {
        self.letters.try_recv().ok()
    }

    /// Whether a letter waits.
    pub(crate) fn has_mail(&self) -> bool {
        !self.letters.is_empty()
    }
}

/// The sending side.
#[derive(Clone, Debug)]
pub(crate) struct MailSlot {
    letters: Sender<Letter>,
    waker: Arc<Waker>,
}

impl MailSlot {
    /// Sends a message and wakes the core. Sending to an ended core is not an error.
    pub(crate) fn send(&self, letter: Letter) {
        if self.letters.send(letter).is_ok() {
            self.waker.wake();
        }
    }
}

impl CorePort for MailSlot {
    fn try_hand_over(&self, handover: Handover) {
        if self.letters.try_send(Letter::Link(handover)).is_ok() {
            self.waker.wake();
        }
    }

    fn try_deliver(&self, message: CoreMessage) -> Option<CoreMessage> {
        let sent = self.letters.try_send(Letter::Control(message));
        self.waker.wake();
        match sent {
            Err(TrySendError::Full(Letter::Control(message))) => Some(message),
            Ok(()) | Err(_) => None,
        }
    }

    fn deliver(&self, message: CoreMessage) {
        self.send(Letter::Control(message));
    }
}

/// A mailbox and its slot.
pub(crate) fn mailbox(waker: Arc<Waker>) -> (MailSlot, Mailbox) {
    let (sender, receiver) = crossbeam_channel::bounded(LETTERS_MAX);
    (
        MailSlot {
            letters: sender,
            waker,
        },
        Mailbox { letters: receiver },
    )
}
