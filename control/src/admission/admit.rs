//! From a new broker's request to its answer.
//!
//! Owns: the order of the checks: secret, security settings, address, replacement, commit.
//! Never: logs, dials or reveals a setting for a request without a usable token.
//! Invariants: only the last step uses the invitation up, so a rejected broker can come back with the same token.
//! Source: ADR-0038.

#[cfg(test)]
mod tests;

use std::net::SocketAddr;

use api::error::MetadataError;
use broker::metadata::membership::{JoinRefusal, MembershipCommand};
use broker::metadata::{Image, MetadataResult, PartitionState};
use cluster::Node;
use cluster::joining::{JoinAnswer, JoinRequest, KeyFile, Protection, Rejection, Seat};
use model::ids::BrokerId;
use model::time::Timestamp;

use super::{Admission, Done, Purpose, digest};
use crate::callback;
use crate::keys::disk_id;
use crate::links::LinkId;

/// Calls back that may wait. They run in turn, and a silent address takes seconds.
const CALLS_MAX: usize = 4;

const TRY_AGAIN: &str =
    "`rapidmq cluster status` shows the state of the cluster; start again with the same token";

/// A broker that knows the secret of an invitation.
pub(super) struct Candidate {
    link: LinkId,
    from: SocketAddr,
    request: JoinRequest,
}

impl Admission {
    pub(crate) fn handle_join(
        &mut self,
        image: &Image,
        (link, from): (LinkId, SocketAddr),
        frame: &[u8],
    ) {
        let cluster = (image, &self.own().0.certificate[..]);
        let candidate = match authenticate(cluster, (self.config.clock)().wall, frame) {
            Ok(request) => Candidate {
                link,
                from,
                request,
            },
            Err(rejection) => return self.reply(link, &JoinAnswer::Rejected(rejection)),
        };
        if let Err(rejection) = compare(self.config.protection, &candidate.request) {
            return self.reject(&candidate, rejection);
        }
        let call = move |(): &mut ()| {
            let result = callback::call(&candidate.request, from);
            Done::CalledBack(candidate, result)
        };
        if self.worker.unfinished() >= CALLS_MAX || self.worker.submit(call).is_err() {
            let busy = Rejection::new("the cluster is busy with other joins", TRY_AGAIN);
            self.reply(link, &JoinAnswer::Rejected(busy.temporary()));
        }
    }

    pub(super) fn handle_called_back(
        &mut self,
        node: &mut Node,
        candidate: Candidate,
        result: Result<(), Rejection>,
    ) {
        let result = result.and_then(|()| check_replacement(node.image(), &candidate.request));
        if let Err(rejection) = result {
            return self.reject(&candidate, rejection);
        }
        let request = &candidate.request;
        let command = MembershipCommand::Admit {
            invitation: digest(&self.own().0.certificate, &request.secret).0,
            now: (self.config.clock)().wall,
            broker: request.broker,
            disk: disk_id(request.claim),
        };
        self.propose(node, command, Purpose::Admit(candidate));
    }

    pub(super) fn handle_admitted(
        &self,
        candidate: &Candidate,
        result: Result<MetadataResult, MetadataError>,
    ) {
        let admitted = match result {
            Ok(MetadataResult::Admitted(Ok(admitted))) => admitted,
            Ok(MetadataResult::Admitted(Err(refusal))) => {
                return self.reject(candidate, explain(refusal));
            }
            other => {
                let error = other.err().unwrap_or(MetadataError::TimedOut);
                let rejection = Rejection::new(
                    format!("the cluster could not record the join: {error}"),
                    TRY_AGAIN,
                );
                let is_in_doubt = error == MetadataError::TimedOut;
                return self.reject(
                    candidate,
                    Rejection {
                        is_in_doubt,
                        ..rejection.temporary()
                    },
                );
            }
        };
        let seat = Seat {
            broker: admitted.broker,
            raft_id: admitted.raft_id,
        };
        tracing::info!(broker = seat.broker.get(), from = %candidate.from, peer = candidate.request.address, "a broker was admitted");
        let file = KeyFile {
            seeds: admitted.seeds,
            ..self.own().0.clone()
        };
        self.reply(candidate.link, &JoinAnswer::Admitted(seat, file));
    }

    fn reject(&self, candidate: &Candidate, rejection: Rejection) {
        if !rejection.is_temporary {
            tracing::info!(from = %candidate.from, why = rejection.why, "a broker was not admitted");
        }
        self.reply(candidate.link, &JoinAnswer::Rejected(rejection));
    }

    fn reply(&self, link: LinkId, answer: &JoinAnswer) {
        self.links.send(link, answer.encode());
        self.links.close(link);
    }
}

fn authenticate(
    (image, certificate): (&Image, &[u8]),
    now: Timestamp,
    frame: &[u8],
) -> Result<JoinRequest, Rejection> {
    let request = JoinRequest::decode(frame).map_err(|error| {
        Rejection::new(
            format!("the cluster cannot read the request: {error}"),
            "run the same release on all brokers",
        )
    })?;
    // The time of this comparison depends on hashes only, which reveal nothing of a secret.
    let (id, hash) = digest(certificate, &request.secret);
    if image.membership().secret(&id) != Some(&hash) {
        return Err(explain(JoinRefusal::Unknown));
    }
    // Used tokens stay in unit files. The commit checks again, but it follows the call back.
    image
        .check_invitation(id, now, request.broker, disk_id(request.claim))
        .map_err(explain)?;
    let (level, levels) = (image.level(), request.levels);
    if !levels.contains(level) {
        let age = if levels.highest < level { "old" } else { "new" };
        return Err(Rejection::new(
            format!(
                "the release of this broker is too {age}: it supports {levels}, and the cluster is at level {level}"
            ),
            "install the release of the other brokers, which `rapidmq cluster upgrade` shows, and start again with the same token",
        ));
    }
    Ok(request)
}

/// Every broker serves the cluster's data, so the weakest one decides how well it is protected.
fn compare(own: Protection, request: &JoinRequest) -> Result<(), Rejection> {
    let new = request.protection;
    let (why, fix) = if own.has_logins && !new.has_logins {
        (
            "the cluster requires logins, and this broker would serve its data without",
            "start it with --login, or with the configuration file of the other brokers",
        )
    } else if new.has_logins && !own.has_logins {
        (
            "this broker requires logins, but the other brokers would serve its data without",
            "restart the other brokers with --login first, or start this one without logins",
        )
    } else if new.is_permissive && !own.is_permissive {
        (
            "this broker would allow access that the cluster denies",
            "leave acl.allow-if-none off, and take ANONYMOUS out of super-users",
        )
    } else if own.has_tls && !new.has_tls {
        (
            "the cluster uses TLS, and this broker would serve its data without",
            "give it a certificate with --tls-certificate FILE, and keep TLS on for every listener that other machines reach",
        )
    } else {
        return Ok(());
    };
    Err(Rejection::new(why, fix))
}

/// A replaced disk can never return. An empty directory may only mean a reordered list or a volume that is not mounted.
fn check_replacement(image: &Image, request: &JoinRequest) -> Result<(), Rejection> {
    let is_taken = |broker: &BrokerId| {
        let member = image.membership().member(*broker);
        member.is_some_and(|member| member.disk != disk_id(request.claim))
    };
    let Some(broker) = request
        .broker
        .filter(|broker| request.is_automatic && is_taken(broker))
    else {
        return Ok(());
    };
    let by_hand =
        format!("if its disk is really lost, start with --join TOKEN --broker-id {broker}");
    if let Some(known) = image.peer_address(broker)
        && !host_of(&known).eq_ignore_ascii_case(host_of(&request.address))
    {
        return Err(Rejection::new(
            format!(
                "the id {broker} belongs to the broker at {known}, which this one would replace"
            ),
            format!("keep the order of `seeds`, and add new brokers at its end; {by_hand}"),
        ));
    }
    let replicas = image.replicas_on(broker);
    match replicas
        .filter(|(_, state)| is_last_copy(state, broker))
        .count()
    {
        0 => Ok(()),
        count => Err(Rejection::new(
            format!(
                "this directory is empty, and broker {broker} has the last complete copy of {count} partition(s)"
            ),
            format!("mount its data volume; {by_hand}"),
        )),
    }
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

fn is_last_copy(state: &PartitionState, broker: BrokerId) -> bool {
    state.isr.iter().chain(&state.elr).eq([&broker])
}

fn explain(refusal: JoinRefusal) -> Rejection {
    let text = refusal.to_string();
    let (why, fix) = text.split_once("; ").unwrap_or((&text, TRY_AGAIN));
    Rejection {
        // The broker may have died a moment ago.
        is_temporary: matches!(refusal, JoinRefusal::Alive(_)),
        ..Rejection::new(why, fix)
    }
}
