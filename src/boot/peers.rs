//! The peer listener's address, and the security settings that brokers compare.
//!
//! Owns: [`PeerConfig`] and the binding of its port.
//! Never: accepts a connection; the control core does.
//! Invariants: a broker that has neither invited nor joined binds no peer port.
//! Source: docs/cluster.md#addresses.

use std::net::{IpAddr, SocketAddr, TcpListener};

use api::access::ANONYMOUS;
use cluster::joining::Protection;
use control::PeerPort;
use shards::ListenError;

use super::ServeConfig;
use super::advertise::Advertiser;
use super::listeners::Listener;
use crate::config::Endpoint;

/// The peer port unless one is configured.
pub(crate) const PORT: u16 = 9393;

/// The settings of the peer listener.
#[derive(Clone, Debug)]
pub(crate) struct PeerConfig {
    /// Port zero lets the system choose.
    pub(crate) address: SocketAddr,
    /// Whether the operator named a port. Otherwise a member keeps the one that the other brokers know.
    pub(crate) is_port_chosen: bool,
    /// The advertised address; an address of the listener if `None`.
    pub(crate) advertise: Option<Endpoint>,
    /// `peer-mdns`.
    pub(crate) has_mdns: bool,
    /// `peer-allow-open`: a member may start without the logins that it required before.
    pub(crate) allows_open: bool,
}

impl Default for PeerConfig {
    fn default() -> Self {
        Self {
            address: SocketAddr::from(([127, 0, 0, 1], PORT)),
            is_port_chosen: false,
            advertise: None,
            has_mdns: true,
            allows_open: false,
        }
    }
}

/// Binds the peer port. Unless one was chosen, it first tries the `last` one. `seeds` are the peer addresses of other brokers.
///
/// # Errors
/// The address cannot be had.
pub(super) fn bind(
    config: &ServeConfig,
    last: Option<u16>,
    seeds: &[String],
) -> Result<PeerPort, ListenError> {
    let address = config.peer.address;
    let refused = |source| ListenError { address, source };
    let again = last
        .filter(|_| !config.peer.is_port_chosen)
        .and_then(|port| TcpListener::bind((address.ip(), port)).ok());
    let listener = again
        .map_or_else(|| TcpListener::bind(address), Ok)
        .map_err(refused)?;
    let bound = listener.local_addr().map_err(refused)?;
    let (host, why) = host(config, bound.ip(), seeds);
    let port = config.peer.advertise.as_ref().and_then(|given| given.port);
    let port = port.filter(|port| *port != 0).or(Some(bound.port()));
    let advertised = Endpoint { host, port }.to_string();
    if let Some(why) = why {
        tracing::info!(
            "advertising {advertised} to other brokers: {why}; peer-advertise sets another address"
        );
    }
    Ok(PeerPort {
        listener,
        bound,
        advertised,
        has_mdns: config.peer.has_mdns,
    })
}

/// The host that other brokers are told, and the reason if it had to be found.
pub(super) fn host(
    config: &ServeConfig,
    bound: IpAddr,
    seeds: &[String],
) -> (String, Option<String>) {
    match &config.peer.advertise {
        Some(given) => (given.host.clone(), None),
        None if bound.is_unspecified() => {
            let (host, why) = Advertiser::new(config.discovery)
                .towards(seeds)
                .find_locally(bound);
            (host, Some(why))
        }
        None => (bound.to_canonical().to_string(), None),
    }
}

pub(super) fn protection(config: &ServeConfig) -> Protection {
    let access = &config.broker.access;
    let is_private = |one: &Listener| one.has_tls || one.address.ip().to_canonical().is_loopback();
    Protection {
        has_logins: access.is_enforced,
        is_permissive: !access.is_enforced
            || access.allows_if_none
            || access.super_users.iter().any(|user| user == ANONYMOUS),
        has_tls: config.tls.is_some() && config.listeners.iter().all(is_private),
    }
}
