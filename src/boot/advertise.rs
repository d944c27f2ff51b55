//! The address that clients are told to connect to.
//!
//! Owns: detecting an address when the listener is bound to all interfaces.
//! Never: sends anything, or resolves a name.
//! Invariants: a detected address is logged with the reason.
//! Source: Kafka refuses to advertise 0.0.0.0 (`advertised.listeners`) and takes port 0 for the listener's port.

use std::fs::read_to_string;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use crate::config::Endpoint;

/// Addresses of no real machine (RFC 5737, RFC 3849): they are reached through the default route.
const ANYWHERE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// The advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Advertised {
    /// Name or address, without brackets.
    pub(crate) host: String,
    /// Port.
    pub(crate) port: u16,
    /// Why this one, as the end of a sentence.
    pub(crate) why: &'static str,
}

impl std::fmt::Display for Advertised {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// Host and port for the metadata, from the configured address, if any, and the address that is
/// bound.
pub(super) fn advertised(configured: Option<&Endpoint>, bound: SocketAddr) -> Advertised {
    let Some(endpoint) = configured else {
        let (host, why) = host_of(bound);
        let port = bound.port();
        return Advertised { host, port, why };
    };
    if endpoint.is_local() && !bound.ip().to_canonical().is_loopback() {
        tracing::warn!(
            advertised = endpoint.host,
            listening = %bound,
            "clients on other machines are told to connect to themselves: set kafka-advertise to an address of this one"
        );
    }
    let port = endpoint.port.filter(|port| *port != 0);
    Advertised {
        host: endpoint.host.clone(),
        port: port.unwrap_or(bound.port()),
        why: "it was configured",
    }
}

/// The address that a listener on every interface advertises; `None` if the machine has only loopback.
pub(crate) fn outer_address() -> Option<IpAddr> {
    let (found, _) = find(Ipv6Addr::UNSPECIFIED.into(), &routes(), source_towards);
    Some(found).filter(|found| !found.is_loopback())
}

fn routes() -> String {
    read_to_string("/proc/net/route").unwrap_or_default()
}

fn host_of(bound: SocketAddr) -> (String, &'static str) {
    let ip = bound.ip().to_canonical();
    if !ip.is_unspecified() {
        return (ip.to_string(), "it is the address of the listener");
    }
    let (found, why) = find(bound.ip(), &routes(), source_towards);
    tracing::info!(
        advertised = %found,
        why,
        "the listener is open on every interface; clients are told this address, kafka-advertise sets another"
    );
    (found.to_string(), why)
}

/// The best guess at this machine's external address, and the reason for it.
fn find(
    bound: IpAddr,
    routes: &str,
    source_towards: impl Fn(IpAddr) -> Option<IpAddr>,
) -> (IpAddr, &'static str) {
    let [anywhere_v4, anywhere_v6] = ANYWHERE;
    let of_default_route = "it is this machine's address on its default route";
    if let Some(ip) = source_towards(anywhere_v4) {
        return (ip, of_default_route);
    }
    if let Some(ip) = networks(routes).into_iter().find_map(&source_towards) {
        return (
            ip,
            "it is this machine's address in its first network; there is no default route",
        );
    }
    if let Some(ip) = source_towards(anywhere_v6).filter(|_| bound.is_ipv6()) {
        return (ip, of_default_route);
    }
    let local = IpAddr::V4(Ipv4Addr::LOCALHOST);
    (local, "this machine has no other address")
}

/// An address in each network of the text of `/proc/net/route`, which has them as numbers in native
/// byte order.
fn networks(routes: &str) -> Vec<IpAddr> {
    let networks = routes.lines().skip(1).filter_map(|line| {
        let destination = line.split_whitespace().nth(1)?;
        let [a, b, c, d] = u32::from_str_radix(destination, 16).ok()?.to_ne_bytes();
        let is_default = [a, b, c, d] == [0; 4];
        (!is_default).then(|| IpAddr::from([a, b, c, d | 1]))
    });
    networks.collect()
}

/// The address this machine would send from. Connecting a datagram socket only looks up the route.
fn source_towards(target: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = match target {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((target, 9)).ok()?;
    let own = socket.local_addr().ok()?.ip();
    Some(own).filter(|own| !own.is_loopback() && !own.is_unspecified())
}

#[cfg(test)]
mod tests;
