//! Authorization of every client command.
//!
//! Owns: telling the guard who a connection is; closing the connections that it dismisses.
//! Never: decides a right.
//! Invariants: no command of a connection or a guest reaches `send_to_owner` by another path (V2).
//! Source: ADR-0022.

use std::sync::Arc;

use api::access::{Authorizer as _, Principal};
use api::{Command, Origin};
use model::fatal::Fatal;
use model::ids::ConnectionId;

use super::{Machine, Pump};

impl<M: Machine> Pump<M> {
    /// Sends a command to its owner if the guard lets it pass.
    #[inline]
    pub(super) fn admit(
        &mut self,
        origin: Origin,
        guest: Option<Arc<Principal>>,
        command: Command,
    ) -> Result<(), Fatal> {
        if self
            .guard
            .as_ref()
            .is_none_or(|guard| guard.clears(origin, &command))
        {
            return self.send_to_owner(origin, command);
        }
        self.is_behind = true;
        match self.machine.guard_command(self.now, origin, guest, command) {
            Some(command) => self.send_to_owner(origin, command),
            None => Ok(()),
        }
    }

    /// Hands the login and the audit events of a session to the guard.
    #[cold]
    pub(super) fn take_news(&mut self, connection: ConnectionId) {
        let (principal, events) = (self.commands.take_principal(), self.commands.take_events());
        let Some(guard) = &self.guard else {
            // A broker without logins has no audit log.
            return;
        };
        events
            .into_iter()
            .for_each(|event| guard.note(self.now, event));
        if let Some(principal) = principal {
            guard.enter(self.now, connection, principal);
        }
    }

    /// Closes the connections that the guard dismissed, before anything more is sent to them.
    pub(super) fn close_dismissed(&mut self) {
        while let Some((connection, reason)) =
            self.guard.as_ref().and_then(|guard| guard.poll_dismissed())
        {
            self.net.dismiss(connection, reason, self.now.instant);
        }
    }
}
