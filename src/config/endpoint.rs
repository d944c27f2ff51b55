//! HOST:PORT syntax, including Kafka's forms.
//!
//! Owns: parsing host and port, and rejecting addresses that cannot be advertised.
//! Never: resolves a name: clients do, and theirs may differ from ours.
//! Invariants: an IPv6 address has no brackets here; it gets them wherever a port follows it.
//! Source: Kafka's `advertised.listeners`: a host of letters, digits and `-._%:`; port 0 is the listener's port.

use std::net::{IpAddr, Ipv6Addr};

/// How to write one, for messages.
const EXAMPLE: &str = "write HOST:PORT, for example 127.0.0.1:9092 or [::1]:9092";

/// Host and port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Endpoint {
    /// Name or address; empty if none was given.
    pub(crate) host: String,
    /// Port, if one was given.
    pub(crate) port: Option<u16>,
}

impl Endpoint {
    /// Parses `text`. A `PLAINTEXT://` prefix is allowed, as in Kafka's configuration.
    ///
    /// # Errors
    /// One sentence that says why the text is invalid.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let plain = without_protocol(text)?;
        if plain.contains(',') {
            return Err(
                "this key is for one Kafka listener; listener.NAME.address adds others".to_owned(),
            );
        }
        let (host, port) = match plain.rsplit_once(':') {
            // The last colon of `[::1]` is not that of a port.
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            Some(_) | None => (plain, None),
        };
        let number = |digits: &str| {
            let number = digits.parse();
            number.map_err(|_| format!("`{digits}` is not a port: {EXAMPLE}"))
        };
        Ok(Self {
            host: bare(host)?.to_owned(),
            port: port.map(number).transpose()?,
        })
    }

    /// The IP address without its scope; `None` if the host is a name.
    pub(crate) fn ip(&self) -> Option<IpAddr> {
        let address = self.host.split('%').next().unwrap_or_default();
        address.parse().ok().map(|ip: IpAddr| ip.to_canonical())
    }

    /// Refuses an address that no client could connect to.
    ///
    /// # Errors
    /// One sentence: why not.
    pub(crate) fn check_reachable(&self) -> Result<(), String> {
        let why = match self.ip() {
            None if self.host.is_empty() => "it names no host",
            None => return Ok(()),
            Some(ip) if ip.is_unspecified() => {
                "it stands for every address of a machine, and clients would connect to their own"
            }
            Some(IpAddr::V6(ip)) if ip.is_unicast_link_local() => {
                "a link-local address needs the name of the client's network interface, which is not known here"
            }
            Some(ip) if ip.is_multicast() || is_broadcast(ip) => {
                "it is not the address of one machine"
            }
            Some(_) => return Ok(()),
        };
        Err(why.to_owned())
    }

    /// Whether only clients on the same machine can reach it.
    pub(crate) fn is_local(&self) -> bool {
        let is_name = self.host == "localhost" || self.host.ends_with(".localhost");
        is_name || self.ip().is_some_and(|ip| ip.is_loopback())
    }
}

impl std::fmt::Display for Endpoint {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.host.contains(':') {
            true => write!(f, "[{}]", self.host)?,
            false => write!(f, "{}", self.host)?,
        }
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

fn without_protocol(text: &str) -> Result<&str, String> {
    match text.split_once("://") {
        None => Ok(text),
        Some((protocol, rest)) if protocol.eq_ignore_ascii_case("PLAINTEXT") => Ok(rest),
        Some((protocol, _)) => Err(format!(
            "{protocol}:// has no effect here, because --tls and --login choose the protocol: {EXAMPLE}"
        )),
    }
}

/// The host without brackets.
fn bare(host: &str) -> Result<&str, String> {
    let inside = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'));
    let bare = inside.unwrap_or(host);
    let address = bare.split('%').next().unwrap_or_default();
    let is_address = address.parse::<Ipv6Addr>().is_ok();
    let is_written = |c: char| c.is_ascii_alphanumeric() || "-._%".contains(c);
    let is_host = match inside.is_some() || bare.contains(':') {
        true => is_address,
        false => bare.chars().all(is_written),
    };
    match is_host {
        true => Ok(bare),
        false => Err(format!("`{host}` is not a host: {EXAMPLE}")),
    }
}

fn is_broadcast(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.is_broadcast())
}

#[cfg(test)]
mod tests;
