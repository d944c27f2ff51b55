//! The address that clients are told to connect to.
//!
//! Owns: detecting an address when none is configured.
//! Never: resolves a name other than a seed's; asks a cloud for a listener that is configured or on loopback.
//! Invariants: a detected address is logged with the reason.
//! Source: Kafka refuses to advertise 0.0.0.0 (`advertised.listeners`) and takes port 0 for the listener's port.

use std::fs::read_to_string;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _, UdpSocket};

use super::cloud::{self, CloudError};
use crate::config::Endpoint;
use crate::config::discovery::{Discovery, Source, pod_name};

/// Addresses of no real machine (RFC 5737, RFC 3849): they are reached through the default route.
const ANYWHERE: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
];

/// Seeds whose route is looked up. A name may cost the resolver's timeout.
const SEEDS_MAX: usize = 3;

/// The advertised address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Advertised {
    /// Name or address, without brackets.
    pub(crate) host: String,
    /// Port.
    pub(crate) port: u16,
    /// Why this one, as the end of a sentence.
    pub(crate) why: String,
}

impl Advertised {
    /// [`Self::why`] as a clause with a subject.
    pub(crate) fn reason(&self) -> String {
        match self.why.starts_with("route") {
            true => format!("it is on the {}", self.why),
            false => self.why.clone(),
        }
    }
}

impl std::fmt::Display for Advertised {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]:{}", self.host, self.port),
            false => write!(f, "{}:{}", self.host, self.port),
        }
    }
}

/// Finds the addresses of all listeners, and asks the cloud at most once.
pub(crate) struct Advertiser {
    discovery: Discovery,
    from_cloud: Option<(IpAddr, String)>,
    seeds: Vec<String>,
}

impl Advertiser {
    pub(crate) fn new(discovery: Discovery) -> Self {
        Self {
            discovery,
            from_cloud: None,
            seeds: Vec::new(),
        }
    }

    /// Prefers the network of these brokers to that of the default route.
    pub(super) fn towards(self, seeds: &[String]) -> Self {
        let seeds = seeds.iter().take(SEEDS_MAX).cloned().collect();
        Self { seeds, ..self }
    }

    /// Host and port for the clients of the listener at `bound`.
    ///
    /// # Errors
    /// The settings ask a cloud, and it gives no address.
    pub(crate) fn find(
        &mut self,
        configured: Option<&Endpoint>,
        bound: SocketAddr,
    ) -> Result<Advertised, CloudError> {
        if let Some(endpoint) = configured {
            return Ok(as_configured(endpoint, bound));
        }
        let (ip, port) = (bound.ip().to_canonical(), bound.port());
        if !ip.is_loopback() && self.from_cloud.is_none() {
            self.from_cloud = cloud::address(self.discovery)?;
        }
        let (host, why) = match self.from_cloud.as_ref().filter(|_| !ip.is_loopback()) {
            Some((found, why)) => (found.to_string(), why.clone()),
            None if ip.is_unspecified() => self.find_locally(bound.ip()),
            None => {
                let why = "it is the address of the listener".to_owned();
                return Ok(Advertised {
                    host: ip.to_string(),
                    port,
                    why,
                });
            }
        };
        let found = Advertised { host, port, why };
        tracing::info!(
            advertised = found.host,
            why = found.why,
            "advertising {found}: {}; kafka-advertise sets another address",
            found.why
        );
        Ok(found)
    }

    pub(super) fn find_locally(&self, bound: IpAddr) -> (String, String) {
        let (own, why) = find(bound, &routes(), source_towards);
        let hosts = read_to_string("/etc/hosts").unwrap_or_default();
        // A pod gets a new address whenever it is replaced, but keeps its name.
        match pod_name(&hosts, own).filter(|_| self.discovery.source == Source::Auto) {
            Some(name) => (
                name.to_owned(),
                "it is this pod's DNS name in Kubernetes".to_owned(),
            ),
            None => self
                .on_route_to_seed(bound)
                .unwrap_or_else(|| (own.to_string(), why.to_owned())),
        }
    }

    fn on_route_to_seed(&self, bound: IpAddr) -> Option<(String, String)> {
        self.seeds.iter().find_map(|seed| {
            let all = seed.to_socket_addrs().ok()?.map(|one| one.ip());
            let own = all
                .filter(|ip| ip.is_ipv4() || bound.is_ipv6())
                .find_map(source_towards)?;
            Some((own.to_string(), format!("route to the seed {seed}")))
        })
    }
}

fn as_configured(endpoint: &Endpoint, bound: SocketAddr) -> Advertised {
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
        why: "it was configured".to_owned(),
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
