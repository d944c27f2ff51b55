//! The new broker's side of a join.
//!
//! Owns: the order of its files, and the attempts at the token's addresses.
//! Never: sends the secret before the other side has proved that it belongs to the token's authority.
//! Invariants: the disk id is durable before the cluster hears of it, so a crash at any point can be continued with the same
//! token; a join that was certainly refused leaves no file.
//! Source: ADR-0038.

use std::path::Path;
use std::time::Duration;

use api::levels::Levels;
use broker::metadata::membership::Admitted;
use cluster::joining::{
    JoinAnswer, JoinRequest, KeyFile, PendingJoin, Protection, Rejection, Seat, Token,
};
use crossbeam_channel::{Receiver, Sender, after, bounded};
use model::ids::{BrokerId, uuid_text};
use tls::peer::PeerError;

use crate::directory::RaftDirectory;
use crate::links::{JoinLink, LinkError};
use crate::settings::{ControlError, PeerPort};
use crate::{callback, keys};

/// Timeout of a connection with its handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Timeout of the answer, which follows a call back and a commit.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// How long temporary rejections are retried: an election and a session timeout, twice over.
const PATIENCE: Duration = Duration::from_secs(10);

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(250);

/// A member's answer, or why none came.
type Outcome = Result<JoinAnswer, Rejection>;

/// A broker that wants to join.
#[derive(Debug)]
pub struct Applicant<'a> {
    /// Its locked directory, which holds no data.
    pub data_dir: &'a Path,
    /// The invitation.
    pub token: &'a Token,
    /// The id that it wants, if any.
    pub broker: Option<BrokerId>,
    /// Whether it joins by its list of seeds, without an operator.
    pub is_automatic: bool,
    /// Its bound peer port.
    pub port: &'a PeerPort,
    /// Its security settings.
    pub protection: Protection,
    /// The feature levels of its release.
    pub levels: Levels,
    /// Has a message once the operator asks for a stop.
    pub stop: &'a Receiver<()>,
}

impl Applicant<'_> {
    /// Asks the cluster and stores the answer. The caller then formats the directory and calls [`finish_join`].
    ///
    /// # Errors
    /// The cluster refused or cannot be reached, the file system failed, or a stop was asked for.
    pub fn apply(&self) -> Result<(), ControlError> {
        let earlier = keys::read_pending(self.data_dir)?;
        let claim = earlier.map_or_else(keys::random, |pending| Ok(pending.claim))?;
        keys::write_pending(self.data_dir, &PendingJoin { claim, seat: None })?;
        let request = JoinRequest {
            secret: self.token.secret.clone(),
            claim,
            broker: self.broker,
            is_automatic: self.is_automatic,
            address: self.port.advertised.clone(),
            nonce: keys::random()?,
            protection: self.protection,
            levels: self.levels,
        };
        let (rejection, error): (_, fn(Rejection) -> ControlError) =
            match self.await_answer(request)? {
                Ok(JoinAnswer::Admitted(seat, file)) => {
                    keys::write_keys(
                        self.data_dir,
                        &KeyFile {
                            port: self.port.bound.port(),
                            ..file
                        },
                    )?;
                    let seat = Some(seat);
                    return keys::write_pending(self.data_dir, &PendingJoin { claim, seat });
                }
                Ok(JoinAnswer::Rejected(rejection)) => (rejection, ControlError::Rejected),
                Err(silence) => (silence, ControlError::Unanswered),
            };
        if earlier.is_none() && !rejection.is_in_doubt {
            keys::remove_pending(self.data_dir)?;
        }
        Err(error(rejection))
    }

    /// Another thread asks, so that this one can answer the call back and notice a signal.
    fn await_answer(&self, request: JoinRequest) -> Result<Outcome, ControlError> {
        let system = |source| ControlError::system("thread for the join", source);
        self.port.listener.set_nonblocking(true).map_err(system)?;
        let (token, nonce) = (self.token.clone(), request.nonce);
        let (sender, answers) = bounded(1);
        let thread = std::thread::Builder::new().name("rapidmq-join".to_owned());
        let thread = thread
            .spawn(move || insist(&token, &request, &sender))
            .map_err(system)?;
        while !thread.is_finished() {
            if !self.stop.is_empty() {
                return Err(ControlError::Interrupted);
            }
            callback::answer(&self.port.listener, nonce);
        }
        answers.try_recv().map_err(|_| ControlError::Ended)
    }
}

/// Gives the formatted directory its metadata log, and ends the join.
///
/// # Errors
/// The file system failed.
pub fn finish_join(data_dir: &Path, seat: Seat, file: &KeyFile) -> Result<(), ControlError> {
    let admitted = Admitted {
        broker: seat.broker,
        raft_id: seat.raft_id,
        seeds: file.seeds.clone(),
    };
    RaftDirectory::open(
        data_dir,
        &cluster::join(&admitted, &uuid_text(&file.cluster)),
    )?;
    // The record goes before the first vote, so that a lost log is never made again under the same id.
    keys::remove_pending(data_dir)
}

fn insist(token: &Token, request: &JoinRequest, answers: &Sender<Outcome>) {
    let deadline = after(PATIENCE);
    let mut addresses = token.addresses.clone();
    let mut is_in_doubt = false;
    let answer = loop {
        let mut answer = connect(token, &addresses).and_then(|link| ask(link, request));
        let rejection = match &mut answer {
            Ok(JoinAnswer::Admitted(..)) => break answer,
            Ok(JoinAnswer::Rejected(rejection)) | Err(rejection) => rejection,
        };
        is_in_doubt |= rejection.is_in_doubt;
        if !rejection.is_temporary || deadline.recv_timeout(PAUSE).is_ok() {
            rejection.is_in_doubt = is_in_doubt;
            break answer;
        }
        // This broker may be cut off from the quorum while the next one is not.
        addresses.rotate_left(1);
    };
    drop(answers.send(answer));
}

fn connect(token: &Token, addresses: &[String]) -> Result<JoinLink, Rejection> {
    let cluster = uuid_text(&token.cluster);
    let mut failures = Vec::new();
    let mut fix = "check that these brokers run and that this machine reaches their peer ports; --peer-advertise on them sets the addresses in a token";
    for address in addresses {
        match JoinLink::connect(address, &cluster, token.authority, CONNECT_TIMEOUT) {
            Ok(link) => return Ok(link),
            Err(LinkError::Peer(PeerError::OtherCluster)) => {
                failures.push(format!(
                    "{address} belongs to another cluster than the token"
                ));
                fix = "get a token from the cluster that you mean, with `rapidmq cluster invite`";
            }
            Err(error) => failures.push(format!("{address} cannot be reached: {error}")),
        }
    }
    Err(Rejection::new(failures.join("; "), fix))
}

fn ask(mut link: JoinLink, request: &JoinRequest) -> Outcome {
    let lost = |why: String| {
        Rejection::new(
            format!("the cluster's answer did not arrive: {why}"),
            "start again with the same token",
        )
        .in_doubt()
    };
    let frame = link
        .send(request.encode())
        .and_then(|()| link.receive(ANSWER_TIMEOUT));
    JoinAnswer::decode(&frame.map_err(|error| lost(error.to_string()))?)
        .map_err(|error| lost(error.to_string()))
}
