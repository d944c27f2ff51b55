//! From a locked directory to a broker with an identity: alone, joining, or as a member.
//!
//! Owns: which of the three a start is.
//! Never: makes a new metadata log for a member: it would vote a second time, or found a cluster of the same name.
//! Invariants: a directory that belongs to another cluster is not changed; `--join` on a member has no effect.
//! Source: ADR-0038.

use cluster::joining::{KeyFile, PendingJoin, Rejection, Token};
use control::{Applicant, ControlError, KEY_FILE, PeerPort};
use crossbeam_channel::Receiver;
use gateway::State;
use model::ids::{BrokerId, uuid_text};
use model::time::words::date_text;
use shards::Listeners;

use super::directory::{Directory, Identity};
use super::{BootError, ServeConfig, peers};

/// The key and the port of a broker that has invited or joined.
pub(super) type Member = Option<(KeyFile, PeerPort)>;

const REJOIN: &str = "empty the directory, and start with --join and a new token; add --broker-id N to keep the broker's id";

/// Opens the directory, after a join if one is asked for.
///
/// # Errors
/// The directory or the port cannot be used, or the cluster refuses this broker.
pub(super) fn open(
    config: &ServeConfig,
    state: &State,
    stop: &Receiver<()>,
) -> Result<(Directory, Member), BootError> {
    let data_dir = &config.data_dir;
    let is_admitted =
        control::read_pending(data_dir)?.is_some_and(|pending| pending.seat.is_some());
    let port = match (&config.join, Directory::cluster_of(config)?) {
        (Some(token), Some(own)) if own != token.cluster => {
            let (own, other) = (uuid_text(&own), uuid_text(&token.cluster));
            return Err(refusal(
                format!(
                    "{} belongs to cluster {own}, and the token is of another cluster, {other}",
                    data_dir.display()
                ),
                "give an empty --data-dir to join that cluster, or leave --join and RAPIDMQ_JOIN out to serve this directory",
            ));
        }
        (Some(token), None) if !is_admitted => Some(join(config, (token, config.broker_id), stop)?),
        (None, None) if !is_admitted && let Some(seeds) = &config.seeds => {
            seeds.settle(config, (state, stop), |token, id| {
                join(config, (token, Some(id)), stop)
            })?
        }
        _ => None,
    };
    let keys = control::read_keys(data_dir)?;
    let directory = open_directory(config, keys.as_ref())?;
    let member = keys
        .map(|keys| resume(config, &directory, keys, port))
        .transpose()?;
    Ok((directory, member))
}

/// The peer addresses of the other brokers at the time of the join.
pub(super) fn seeds_of(keys: &KeyFile) -> Vec<String> {
    keys.seeds
        .iter()
        .map(|(_, address)| address.clone())
        .collect()
}

/// Asks the token's addresses, and if none answers, each member that mDNS finds.
fn join(
    config: &ServeConfig,
    (token, id): (&Token, Option<BrokerId>),
    stop: &Receiver<()>,
) -> Result<PeerPort, BootError> {
    let is_unanswered = |outcome: &Result<_, _>| {
        matches!(
            outcome,
            Err(BootError::Control(ControlError::Unanswered(_)))
        )
    };
    let mut outcome = apply(config, (token, id), stop);
    let own = config.peer.address.ip();
    if !is_unanswered(&outcome) || !config.peer.has_mdns || own.to_canonical().is_loopback() {
        return outcome;
    }
    for address in control::search(token, own, stop)? {
        let addresses = vec![address];
        outcome = apply(
            config,
            (
                &Token {
                    addresses,
                    ..token.clone()
                },
                id,
            ),
            stop,
        );
        // An impostor can relay a member's handshake and then fall silent.
        if !is_unanswered(&outcome) {
            break;
        }
    }
    outcome
}

fn apply(
    config: &ServeConfig,
    (token, id): (&Token, Option<BrokerId>),
    stop: &Receiver<()>,
) -> Result<PeerPort, BootError> {
    // A broker that cannot have its ports must not become a member.
    for listener in &config.listeners {
        drop(Listeners::bind(listener.address, 1)?);
    }
    let port = peers::bind(config, None, &token.addresses).map_err(BootError::Peer)?;
    tracing::info!(
        cluster = uuid_text(&token.cluster),
        brokers = token.addresses.join(" "),
        expires = date_text(token.expires.as_millis()),
        "asking to join"
    );
    let applicant = Applicant {
        data_dir: &config.data_dir,
        token,
        broker: id,
        is_automatic: config.join.is_none(),
        port: &port,
        protection: peers::protection(config),
        levels: config.broker.release.levels,
        stop,
    };
    applicant.apply()?;
    Ok(port)
}

fn open_directory(config: &ServeConfig, keys: Option<&KeyFile>) -> Result<Directory, BootError> {
    let shown = config.data_dir.display();
    match (control::read_pending(&config.data_dir)?, keys) {
        (
            Some(PendingJoin {
                claim,
                seat: Some(seat),
            }),
            Some(keys),
        ) => {
            let identity = Identity {
                disk: control::disk_id(claim),
                cluster: keys.cluster,
                broker: seat.broker,
            };
            let directory = Directory::open_or_format_as(config, Some(identity))?;
            control::finish_join(&config.data_dir, seat, keys)?;
            tracing::info!(
                broker = seat.broker.get(),
                cluster = directory.cluster_id(),
                "joined the cluster"
            );
            Ok(directory)
        }
        (Some(_), _) => Err(refusal(
            format!("a join into {shown} was interrupted"),
            "start with --join TOKEN again, or empty the directory to start a cluster of its own",
        )),
        (None, Some(_)) if !Directory::has_metadata(&config.data_dir) => Err(refusal(
            format!("{shown} belongs to a cluster, but its metadata log raft/ is gone"),
            REJOIN,
        )),
        (None, _) => Ok(Directory::open_or_format(config)?),
    }
}

fn resume(
    config: &ServeConfig,
    directory: &Directory,
    mut keys: KeyFile,
    port: Option<PeerPort>,
) -> Result<(KeyFile, PeerPort), BootError> {
    if keys.cluster != directory.identity().cluster {
        let why = format!(
            "it is the key of another cluster, {}",
            uuid_text(&keys.cluster)
        );
        return Err(ControlError::KeyFile {
            path: config.data_dir.join(KEY_FILE),
            why,
        }
        .into());
    }
    let has_logins = config.broker.access.is_enforced;
    if keys.has_logins && !has_logins && !config.peer.allows_open {
        return Err(refusal(
            "this broker required logins, and now it would open the data of its whole cluster to every client".to_owned(),
            "start with its configuration file (-c FILE) or with --login; to give up logins, add --set peer-allow-open=true once",
        ));
    }
    let port = port
        .map_or_else(
            || peers::bind(config, Some(keys.port), &seeds_of(&keys)),
            Ok,
        )
        .map_err(BootError::Peer)?;
    if (keys.has_logins, keys.port) != (has_logins, port.bound.port()) {
        (keys.has_logins, keys.port) = (has_logins, port.bound.port());
        control::write_keys(&config.data_dir, &keys)?;
    }
    Ok((keys, port))
}

fn refusal(why: String, fix: &str) -> BootError {
    ControlError::Rejected(Rejection::new(why, fix)).into()
}
