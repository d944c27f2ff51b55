//! Logins, users and access tokens.
//!
//! Owns: routing their commands to `login` and to the metadata log.
//! Never: judges a proof; `login` does.
//! Invariants: a token is shown only after it is committed.
//! Source: docs/design/security.md#authentication; docs/design/security.md#authentication.

use api::login::CredentialChange;
use api::token::TokenError;
use api::{LoginCommand, LoginReply, Origin};
use model::time::Now;

use super::Shard;
use super::proposals::Pending;
use crate::login::Scene;
use crate::metadata::MetadataCommand;
use crate::metadata::users::plan_user;

impl Shard {
    pub(super) fn handle_login_command(&mut self, now: Now, origin: Origin, command: LoginCommand) {
        match command {
            LoginCommand::Step { address, input } => {
                let scene = Scene {
                    now,
                    address,
                    image: &self.image,
                    meters: &self.meters,
                };
                let step = self.logins.step(scene, input);
                if let Some(event) = self.logins.poll_failure() {
                    self.audit(now, event);
                }
                self.reply(origin, LoginReply::Step(step));
            }
            LoginCommand::Tokens { request, asker } => {
                let plan = |asker| {
                    self.logins
                        .plan_tokens(now.wall, &self.image, &asker, *request)
                };
                match asker.ok_or(TokenError::WrongLogin).and_then(plan) {
                    Ok((reply, Some(change))) => {
                        self.propose(now, change, Pending::Token(origin, reply));
                    }
                    Ok((reply, None)) => self.reply(origin, LoginReply::Tokens(Ok(reply))),
                    Err(error) => self.reply(origin, LoginReply::Tokens(Err(error))),
                }
            }
            LoginCommand::Users(names) => {
                let users = self.image.user_views(names.as_deref());
                self.reply(origin, LoginReply::Users(users));
            }
            LoginCommand::Alter(changes) => self.alter_users(now, origin, &changes),
        }
    }

    fn alter_users(&mut self, now: Now, origin: Origin, changes: &[CredentialChange]) {
        let planned: Vec<_> = changes
            .iter()
            .map(|change| plan_user(&self.image, change))
            .collect();
        let accepted: Vec<_> = planned
            .iter()
            .filter_map(|one| one.as_ref().ok())
            .cloned()
            .collect();
        let answer: Vec<_> = planned.into_iter().map(|one| one.map(drop)).collect();
        if accepted.is_empty() {
            return self.reply(origin, LoginReply::Altered(answer));
        }
        let pending = Pending::Users(origin, answer);
        self.propose(now, MetadataCommand::AlterUsers(accepted), pending);
    }
}
