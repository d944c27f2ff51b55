//! What the parts of an agent share.
//!
//! Owns: the time, the image, the view of the quorum, tickets, and the queue of outputs.
//! Never: decides anything.
//! Invariants: a message to this broker does not leave the process; tickets rise.
//! Source: docs/design/controller.md#sessions.

use std::collections::VecDeque;
use std::sync::Arc;

use model::ids::BrokerId;
use model::time::Instant;

use super::message::Message;
use super::{Action, Leadership, Process};
use crate::metadata::{BrokerState, Image, MetadataCommand, ReplicaCommand};

#[derive(Debug)]
pub(super) struct Context {
    pub(super) now: Instant,
    pub(super) own: Process,
    pub(super) image: Arc<Image>,
    pub(super) quorum: Leadership,
    ticket: u64,
    local: VecDeque<Message>,
    actions: VecDeque<Action>,
}

impl Context {
    pub(super) fn new(now: Instant, own: Process, image: Arc<Image>) -> Self {
        // A random start keeps answers to an earlier process apart.
        let [a, b, c, d, e, f, g, ..] = own.incarnation;
        Self {
            now,
            own,
            image,
            quorum: Leadership::default(),
            ticket: u64::from_be_bytes([0, a, b, c, d, e, f, g]),
            local: VecDeque::new(),
            actions: VecDeque::new(),
        }
    }

    /// The registration of a process, unless its broker is registered for another one.
    pub(super) fn registration(&self, process: Process) -> Option<&BrokerState> {
        self.image
            .broker(process.broker)
            .filter(|state| state.incarnation == process.incarnation)
    }

    pub(super) const fn next_ticket(&mut self) -> u64 {
        self.ticket += 1;
        self.ticket
    }

    pub(super) fn send(&mut self, to: BrokerId, message: Message) {
        if to == self.own.broker {
            return self.local.push_back(message);
        }
        self.act(Action::Send {
            to,
            incarnation: message.addressee(),
            bytes: message.encode(),
        });
    }

    pub(super) fn propose(&mut self, command: ReplicaCommand) {
        debug_assert_eq!(
            self.quorum.leader,
            Some(self.own.broker),
            "only the controller proposes"
        );
        self.act(Action::Propose(MetadataCommand::Replica(command)));
    }

    pub(super) fn act(&mut self, action: Action) {
        debug_assert!(
            !matches!(action, Action::Send { to, .. } if to == self.own.broker),
            "a broker has no link to itself"
        );
        self.actions.push_back(action);
    }

    pub(super) fn poll_local(&mut self) -> Option<Message> {
        self.local.pop_front()
    }

    pub(super) fn poll_action(&mut self) -> Option<Action> {
        debug_assert!(
            self.local.is_empty(),
            "local messages are handled with their cause"
        );
        self.actions.pop_front()
    }
}
