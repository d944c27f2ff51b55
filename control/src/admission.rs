//! The cluster's side of invitations and joins.
//!
//! Owns: the cluster's key in memory, and the requests that wait for a helper thread or a commit.
//! Never: decides whether an invitation is used or an id is free; the metadata state machine does.
//! Invariants: the key leaves this broker only in answer to a committed admission; the metadata holds only the hash of a secret.
//! Source: ADR-0038.

mod admit;
mod invite;

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::Arc;

use api::Secret;
use api::error::MetadataError;
use broker::CoreMessage;
use broker::metadata::membership::MembershipCommand;
use broker::metadata::{Image, MetadataCommand, MetadataResult};
use cluster::joining::{KeyFile, Rejection};
use cluster::{Input, Node};
use model::ids::ShardId;
use tls::peer::{Name, fingerprint};

use self::admit::Candidate;
use self::invite::Inviter;
use crate::keys::{self, KEY_FILE};
use crate::links::{Links, Member};
use crate::mailbox::Port;
use crate::mdns::{Beacon, Task};
use crate::settings::{ControlConfig, ControlError, PeerPort};
use crate::worker::Worker;

/// The result of blocking work.
enum Done {
    /// The port is bound and the key is durable.
    Prepared(Result<(KeyFile, PeerPort), String>),
    CalledBack(Candidate, Result<(), Rejection>),
}

/// What a proposal is for.
enum Purpose {
    Found(Inviter),
    Invite(Inviter, Secret),
    Admit(Candidate),
}

pub(crate) struct Admission {
    config: Arc<ControlConfig>,
    links: Links,
    /// The key and the advertised address, once the peer listener is open.
    own: Option<(KeyFile, String)>,
    port: Port,
    beacon: Option<Beacon>,
    members: Vec<Member>,
    worker: Worker<(), Done>,
    /// First invitations that wait for the listener.
    inviters: Vec<Inviter>,
    /// The node bounds and answers all of them.
    proposed: BTreeMap<u64, Purpose>,
    next: u64,
    answers: VecDeque<(ShardId, CoreMessage)>,
}

impl Admission {
    pub(crate) fn new(config: Arc<ControlConfig>, port: &Port) -> Self {
        Self {
            config,
            links: port.links().clone(),
            own: None,
            port: port.clone(),
            beacon: None,
            members: Vec::new(),
            worker: Worker::new("control-joins", (), port.clone()),
            inviters: Vec::new(),
            proposed: BTreeMap::new(),
            next: 0,
            answers: VecDeque::new(),
        }
    }

    /// Signs this broker's certificate and begins to accept peers.
    pub(crate) fn listen(&mut self, file: KeyFile, peer: PeerPort) -> Result<(), ControlError> {
        let broker = &self.config.broker;
        let name = Name {
            cluster: broker.cluster_id.clone(),
            broker: broker.broker,
            disk: self.config.disk,
        };
        let credentials =
            keys::credentials(&file, &name).map_err(|error| self.key_error(error.to_string()))?;
        let levels = broker.release.levels;
        let credentials = credentials.with_versions(levels.lowest..=levels.highest);
        let opened = self.links.open(peer.listener, credentials);
        opened.map_err(|error| ControlError::system("thread for links", error))?;
        tracing::info!(peer = %peer.bound, advertised = peer.advertised, "listening for other brokers");
        if peer.has_mdns {
            let task = Task {
                cluster: name.cluster,
                broker: Some(name.broker),
                bound: peer.bound,
            };
            self.beacon = Beacon::start(task, self.port.clone());
        }
        self.own = Some((file, peer.advertised));
        Ok(())
    }

    /// Judges a start without the key. A sole member has no copy to ask for, and no peer depends on the old key.
    pub(crate) fn ensure_key(&mut self, node: &mut Node) -> Result<(), ControlError> {
        match node.image().membership().members().count() {
            _ if self.own.is_some() => Ok(()),
            0 => Ok(()),
            1 => {
                let (file, peer) =
                    invite::prepare(&self.config).map_err(|why| self.key_error(why))?;
                tracing::warn!(
                    "{KEY_FILE} was missing; it was made again, so earlier tokens are void"
                );
                node.handle(
                    (self.config.clock)(),
                    Input::Listening(peer.advertised.clone()),
                );
                self.listen(file, peer)
            }
            _ => Err(self.missing_key()),
        }
    }

    /// Refuses a start that would send clients and peers on other machines to a loopback address. A join is called back,
    /// but a restart without its flags is not.
    pub(crate) fn check_address(&self, image: &Image) -> Result<(), ControlError> {
        let is_loopback = |address: &String| {
            let parsed = address.parse::<SocketAddr>();
            parsed.is_ok_and(|address| address.ip().to_canonical().is_loopback())
        };
        let Some((_, own)) = self.own.as_ref().filter(|(_, own)| is_loopback(own)) else {
            return Ok(());
        };
        let id = self.config.broker.broker;
        let Some(before) = image.peer_address(id) else {
            return Ok(());
        };
        let all = Vec::from_iter(image.broker_ids().filter_map(|one| image.peer_address(one)));
        if all.len() == 1 || all.iter().any(is_loopback) {
            return Ok(());
        }
        Err(ControlError::Rejected(Rejection::new(
            format!(
                "this broker offers the loopback address {own}, but the other brokers know it at {before}"
            ),
            "start it with its configuration file (-c FILE) or its --kafka-listen; if all brokers move to one machine, add --peer-advertise localhost",
        )))
    }

    /// Tells the links which brokers may open data links.
    pub(crate) fn handle_image(&mut self, image: &Image) {
        let members = Vec::from_iter(image.registrations().filter_map(|state| {
            let profile = state.profile.as_ref()?;
            Some(Member {
                broker: state.endpoint.id,
                disk: profile.disk,
                address: image.peer_address(state.id())?,
            })
        }));
        if members != self.members {
            self.links.set_members(members.clone());
            self.members = members;
        }
    }

    pub(crate) fn take_results(&mut self, node: &mut Node) {
        while let Some(done) = self.worker.poll_result() {
            match done {
                Done::Prepared(result) => self.handle_prepared(node, result),
                Done::CalledBack(candidate, result) => {
                    self.handle_called_back(node, candidate, result)
                }
            }
        }
    }

    pub(crate) fn handle_answer(
        &mut self,
        node: &mut Node,
        id: u64,
        result: Result<MetadataResult, MetadataError>,
    ) {
        let result = result.and_then(|result| match &result {
            MetadataResult::Each(each) => each.iter().try_for_each(Clone::clone).map(|()| result),
            _ => Ok(result),
        });
        match (self.proposed.remove(&id), result) {
            (None, _) => model::invariant!("the node answers each request once"),
            (Some(Purpose::Admit(candidate)), result) => self.handle_admitted(&candidate, result),
            (Some(Purpose::Found(inviter)), Ok(_)) => self.propose_invitation(node, inviter),
            (Some(Purpose::Invite(inviter, secret)), Ok(_)) => {
                self.issue(node.image(), inviter, secret)
            }
            (Some(Purpose::Found(inviter) | Purpose::Invite(inviter, _)), Err(error)) => {
                self.answer(inviter, Err(error.into()))
            }
        }
    }

    /// The next answer for a data core.
    pub(crate) fn poll_answer(&mut self) -> Option<(ShardId, CoreMessage)> {
        self.answers.pop_front()
    }

    fn propose(&mut self, node: &mut Node, command: MembershipCommand, purpose: Purpose) {
        self.next += 1;
        self.proposed.insert(self.next, purpose);
        let command = MetadataCommand::Membership(Box::new(command));
        node.handle(
            (self.config.clock)(),
            Input::Request {
                id: self.next,
                command,
            },
        );
    }

    fn own(&self) -> &(KeyFile, String) {
        self.own.as_ref().unwrap_or_else(|| {
            model::invariant!("the listener opens before any invitation or join")
        })
    }

    pub(crate) fn missing_key(&self) -> ControlError {
        self.key_error("it is missing, but this broker belongs to a cluster".to_owned())
    }

    fn key_error(&self, why: String) -> ControlError {
        ControlError::KeyFile {
            path: self.config.data_dir.join(KEY_FILE),
            why,
        }
    }
}

/// The id of the invitation with this secret, and the hash that the metadata keeps. It covers the authority's certificate,
/// so that a new key voids all tokens.
fn digest(certificate: &[u8], secret: &Secret) -> ([u8; 16], Vec<u8>) {
    let hash = fingerprint(Secret::new([certificate, secret.expose()].concat()).expose());
    (std::array::from_fn(|at| hash[at]), hash.to_vec())
}
