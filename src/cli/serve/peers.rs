//! The settings of the peer listener, and the token of `--join`.
//!
//! Owns: the peer listener's default, which follows the first Kafka listener.
//! Never: makes the token a configuration key, because keys are listed and exported.
//! Invariants: no message repeats the token.
//! Source: docs/cluster.md#addresses.

use std::convert::Infallible;

use api::Secret;
use cluster::joining::Token;

use super::{endpoint, resolve};
use crate::boot::listeners::Listener;
use crate::boot::peers::{PORT, PeerConfig};
use crate::config::Settings;
use crate::failure::{Failure, Kind};

/// Accepts any text, because the parser of the command line would print a value that it refuses.
pub(super) fn conceal(text: &str) -> Result<Secret, Infallible> {
    Ok(Secret::new(text))
}

/// An empty text is an error: it comes from a failed `$(rapidmq cluster invite)`, and must not found a second cluster.
pub(super) fn token(text: Option<&Secret>) -> Result<Option<Token>, Failure> {
    text.map(|text| Token::decode(text.expose())).transpose().map_err(|error| {
        Failure::new(Kind::Usage, "the value of --join or RAPIDMQ_JOIN is not a valid token")
            .why(error.to_string())
            .fix("copy the whole line that `rapidmq cluster invite` prints, and run the same release on all brokers")
    })
}

pub(super) fn config(settings: &Settings, listeners: &[Listener]) -> Result<PeerConfig, Failure> {
    let given = |key| {
        settings
            .optional(key)
            .map(|_| endpoint(settings, key))
            .transpose()
    };
    let listen = given("peer-listen")?;
    let mut beside_kafka = listeners
        .first()
        .map_or(PeerConfig::default().address, |first| first.address);
    if beside_kafka.port() != 0 {
        beside_kafka.set_port(PORT);
    }
    Ok(PeerConfig {
        address: listen.as_ref().map_or(Ok(beside_kafka), resolve)?,
        is_port_chosen: listen.as_ref().is_some_and(|listen| listen.port != Some(0)),
        // As for clients, a host name is advertised unresolved.
        advertise: given("peer-advertise")?
            .or(listen.filter(|listen| !listen.host.is_empty() && listen.ip().is_none())),
        has_mdns: settings.is_on("peer-mdns"),
        allows_open: settings.is_on("peer-allow-open"),
    })
}
