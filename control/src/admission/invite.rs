//! From a request for an invitation to its token.
//!
//! Owns: the first invitation's extra steps: port, key and founding record.
//! Never: issues a token before its invitation is committed.
//! Invariants: the key is durable before the metadata says that the cluster has one; a port in use changes nothing.
//! Source: ADR-0038.

use std::time::Duration;

use api::Secret;
use api::error::MetadataError;
use api::invitation::{Invitation, InviteError, Invited};
use broker::CoreMessage;
use broker::metadata::Image;
use broker::metadata::membership::MembershipCommand;
use cluster::joining::{KeyFile, Token};
use cluster::{Input, Node};
use model::ids::ShardId;
use model::time::Timestamp;
use tls::peer::{Authority, fingerprint};

use super::{Admission, Done, Purpose, digest};
use crate::keys;
use crate::settings::{ControlConfig, PeerPort};

/// Requests that may wait while the key is written.
const INVITERS_MAX: usize = 64;

/// A data core's request.
#[derive(Clone, Copy)]
pub(super) struct Inviter {
    shard: ShardId,
    id: u64,
    expires: Timestamp,
}

impl Admission {
    pub(crate) fn handle_invite(
        &mut self,
        node: &mut Node,
        (shard, id): (ShardId, u64),
        ttl: Duration,
    ) {
        let ttl_ms = i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX);
        let inviter = Inviter {
            shard,
            id,
            expires: (self.config.clock)().wall.plus_millis(ttl_ms),
        };
        if self.own.is_some() {
            return self.found(node, inviter);
        }
        if self.inviters.len() >= INVITERS_MAX {
            let why = "too many invitations wait".to_owned();
            return self.answer(inviter, Err(MetadataError::LimitReached(why).into()));
        }
        self.inviters.push(inviter);
        let config = std::sync::Arc::clone(&self.config);
        if self.inviters.len() == 1
            && let Err(error) = self
                .worker
                .submit(move |()| Done::Prepared(prepare(&config)))
        {
            self.handle_prepared(node, Err(error.to_string()));
        }
    }

    pub(super) fn handle_prepared(
        &mut self,
        node: &mut Node,
        result: Result<(KeyFile, PeerPort), String>,
    ) {
        let result = result
            .and_then(|(file, peer)| self.listen(file, peer).map_err(|error| error.to_string()));
        if let Some((_, address)) = &self.own {
            node.handle((self.config.clock)(), Input::Listening(address.clone()));
        }
        for inviter in std::mem::take(&mut self.inviters) {
            match &result {
                Ok(()) => self.found(node, inviter),
                Err(why) => self.answer(inviter, Err(InviteError::NoListener(why.clone()))),
            }
        }
    }

    fn found(&mut self, node: &mut Node, inviter: Inviter) {
        if node.image().membership().is_founded() {
            return self.propose_invitation(node, inviter);
        }
        let command = MembershipCommand::Found {
            broker: self.config.broker.broker,
            disk: self.config.disk,
        };
        self.propose(node, command, Purpose::Found(inviter));
    }

    pub(super) fn propose_invitation(&mut self, node: &mut Node, inviter: Inviter) {
        let secret = match keys::random::<{ Token::SECRET_BYTES }>() {
            Ok(bytes) => Secret::new(bytes),
            Err(error) => {
                return self.answer(inviter, Err(InviteError::NoListener(error.to_string())));
            }
        };
        let (id, hash) = digest(&self.own().0.certificate, &secret);
        let command = MembershipCommand::Invite {
            id,
            secret: hash,
            now: (self.config.clock)().wall,
            expires: inviter.expires,
        };
        self.propose(node, command, Purpose::Invite(inviter, secret));
    }

    pub(super) fn issue(&mut self, image: &Image, inviter: Inviter, secret: Secret) {
        let (file, own) = self.own();
        let others = self
            .members
            .iter()
            .filter(|other| other.address != *own && image.is_active(other.broker));
        let addresses = std::iter::once(own).chain(others.map(|other| &other.address));
        let token = Token {
            cluster: file.cluster,
            authority: fingerprint(&file.certificate),
            secret,
            expires: inviter.expires,
            addresses: addresses.take(Token::ADDRESSES_MAX).cloned().collect(),
        };
        let invitation = Invitation {
            token: token.encode(),
            expires: token.expires,
            addresses: token.addresses,
        };
        self.answer(inviter, Ok(Box::new(invitation)));
    }

    pub(super) fn answer(&mut self, Inviter { shard, id, .. }: Inviter, result: Invited) {
        self.answers
            .push_back((shard, CoreMessage::Invited { id, result }));
    }
}

/// Binds the port, then makes the authority and stores it. Blocks.
pub(super) fn prepare(config: &ControlConfig) -> Result<(KeyFile, PeerPort), String> {
    let peer = (config.bind)()?;
    let authority = Authority::generate().map_err(|error| error.to_string())?;
    let file = KeyFile {
        cluster: config.cluster,
        certificate: authority.certificate().to_vec(),
        key: Secret::new(authority.key().der()),
        has_logins: config.protection.has_logins,
        port: peer.bound.port(),
        seeds: Vec::new(),
    };
    keys::write_keys(&config.data_dir, &file).map_err(|error| error.to_string())?;
    Ok((file, peer))
}
