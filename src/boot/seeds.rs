//! The start of an empty directory in a cluster that forms by itself.
//!
//! Owns: the choice between founding, joining and waiting.
//! Never: looks at the seeds once the directory has data; takes silence for emptiness.
//! Invariants: only the first seed founds, and only after every other seed has said that it is empty.
//! Source: docs/cluster.md#a-cluster-that-forms-by-itself, ADR-0049.

#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use cluster::joining::{Rejection, Token};
use control::ControlError;
use crossbeam_channel::Receiver;
use gateway::State;
use model::ids::BrokerId;

use super::{BootError, ServeConfig, peers};
use crate::config::Endpoint;

/// Time between two looks at the seeds.
const PAUSE: Duration = Duration::from_millis(500);
/// Time after a refusal. A wrong password must not run into the limit on guesses.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(5);
/// Joins that are tried. DNS may deny a new pod's name for half a minute, and the call back fails meanwhile.
const JOINS_MAX: usize = 12;

/// The key `seeds`, and the way to ask one.
#[derive(Clone, Debug)]
pub(crate) struct Seeds {
    /// The HTTP addresses of all brokers, in the order of their ids.
    pub(crate) all: Vec<Endpoint>,
    /// Whether they are asked over TLS, with a known authority.
    pub(crate) has_authority: bool,
    pub(crate) look: fn(&Endpoint) -> Sight,
    pub(crate) invite: fn(&Endpoint) -> Result<Token, String>,
}

/// The state of a seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Sight {
    Serving,
    /// It has no data and waits too.
    Empty,
    /// It may have data. The text says what is known.
    Unknown(String),
}

#[derive(Debug, PartialEq, Eq)]
enum Step<'a> {
    Found,
    /// Ask these seeds for a token.
    Join(Vec<&'a Endpoint>),
    Wait(String),
}

impl Seeds {
    /// Returns when `join` has succeeded, or when this broker may found the cluster.
    ///
    /// # Errors
    /// This broker is no seed or cannot trust the others, the cluster keeps refusing it, or a stop was asked for.
    pub(super) fn settle<T>(
        &self,
        config: &ServeConfig,
        (state, stop): (&State, &Receiver<()>),
        join: impl Fn(&Token, BrokerId) -> Result<T, BootError>,
    ) -> Result<Option<T>, BootError> {
        let position = self.position(&peers::host(config, config.peer.address.ip(), &[]).0)?;
        if config.tls.is_some() || config.broker.access.is_enforced {
            self.require_authority()?;
        }
        let by_position = BrokerId::new(u32::try_from(position + 1).unwrap_or(u32::MAX));
        let id = config.broker_id.unwrap_or(by_position);
        let (mut joins, mut said) = (0, String::new());
        state.begin("has no data and waits for its seeds", 0);
        loop {
            state.begin_empty();
            let sights = self.look_around(position, stop)?;
            let (why, pause) = match choose(position, &sights) {
                Step::Found => {
                    state.end_empty();
                    tracing::info!("founding a new cluster, because no seed has data");
                    return Ok(None);
                }
                Step::Wait(why) => (why, PAUSE),
                Step::Join(serving) => {
                    state.end_empty();
                    let joined = self.ask(&serving).map(|token| join(&token, id));
                    joins += usize::from(joined.is_ok());
                    match joined {
                        Ok(Err(BootError::Control(
                            ControlError::Rejected(refusal) | ControlError::Unanswered(refusal),
                        ))) if joins < JOINS_MAX => (
                            format!("{}; {}", refusal.why, refusal.fix),
                            PAUSE_AFTER_REFUSAL,
                        ),
                        Ok(outcome) => return outcome.map(Some),
                        Err(why) => (why, PAUSE_AFTER_REFUSAL),
                    }
                }
            };
            if why != said {
                tracing::warn!(why, "this broker has no data and waits for its seeds");
                said = why;
            }
            if stop.recv_timeout(pause).is_ok() {
                return Err(ControlError::Interrupted.into());
            }
        }
    }

    fn position(&self, host: &str) -> Result<usize, ControlError> {
        let is_own = |seed: &Endpoint| seed.host.eq_ignore_ascii_case(host);
        self.all.iter().position(is_own).ok_or_else(|| {
            ControlError::Rejected(Rejection::new(
                format!("this broker has no data, and its host {host} is not one of the seeds"),
                "add it to `seeds`, or set peer-advertise to its host in that list; in Kubernetes, scale with the chart's value `replicas`",
            ))
        })
    }

    /// Without TLS a stranger could answer for a seed, and make this broker found a cluster or join the stranger's.
    fn require_authority(&self) -> Result<(), ControlError> {
        let is_local = |seed: &Endpoint| {
            seed.host == "localhost" || seed.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
        };
        if self.has_authority || self.all.len() == 1 || self.all.iter().all(is_local) {
            return Ok(());
        }
        Err(ControlError::Rejected(Rejection::new(
            "this broker has TLS or logins, and it would trust the answers of its seeds without TLS",
            "give all brokers TLS, and set RAPIDMQ_AUTHORITY to the file of the authority that signed their certificates",
        )))
    }

    fn look_around(
        &self,
        position: usize,
        stop: &Receiver<()>,
    ) -> Result<Vec<(&Endpoint, Sight)>, ControlError> {
        let others = self
            .all
            .iter()
            .enumerate()
            .filter(|(at, _)| *at != position);
        let each = others.map(|(_, seed)| match stop.is_empty() {
            true => Ok((seed, (self.look)(seed))),
            false => Err(ControlError::Interrupted),
        });
        each.collect()
    }

    fn ask(&self, serving: &[&Endpoint]) -> Result<Token, String> {
        let mut refusals = Vec::new();
        for seed in serving {
            match (self.invite)(seed) {
                Ok(token) => return Ok(token),
                Err(why) => refusals.push(format!("{seed} gives no token: {why}")),
            }
        }
        Err(refusals.join("; "))
    }
}

/// `others` are all seeds but the one at `position`.
fn choose<'a>(position: usize, others: &[(&'a Endpoint, Sight)]) -> Step<'a> {
    let (mut serving, mut unknown) = (Vec::new(), Vec::new());
    for (seed, sight) in others {
        match sight {
            Sight::Serving => serving.push(*seed),
            Sight::Unknown(what) => unknown.push(format!("{seed} may have data: {what}")),
            Sight::Empty => {}
        }
    }
    match position {
        _ if !serving.is_empty() => Step::Join(serving),
        _ if !unknown.is_empty() => Step::Wait(unknown.join("; ")),
        0 => Step::Found,
        _ => Step::Wait("all are empty, and the first one founds the cluster".to_owned()),
    }
}
