//! The Kafka listeners of a broker.
//!
//! Owns: [`Listener`], and the layers that its sessions are made of.
//! Never: decides whether a listener may be open; the command line has checked that.
//! Invariants: clients are told the address of the listener that they came by; secrets travel only inside TLS.
//! Source: docs/design/security.md#defaults.

use std::net::SocketAddr;
use std::sync::Arc;

use api::audit::{AuditEvent, AuditResult};
use api::login::Mechanism;
use kafka::KafkaConfig;
use shards::{Door, Listeners};
use tls::Profile;

use super::advertise::{Advertised, Advertiser};
use super::membership::{Member, seeds_of};
use super::{BootError, ServeConfig};
use crate::config::Endpoint;

/// How the clients of a listener authenticate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Login {
    /// No authentication.
    None,
    /// With SASL.
    Sasl,
    /// With a client certificate.
    Certificate,
    /// With SASL, and they need a client certificate to get that far.
    Both,
}

impl Login {
    pub(crate) fn has_sasl(self) -> bool {
        matches!(self, Self::Sasl | Self::Both)
    }

    pub(crate) fn has_certificate(self) -> bool {
        matches!(self, Self::Certificate | Self::Both)
    }
}

/// The settings of one listener.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    pub(crate) name: String,
    /// Port zero lets the system choose.
    pub(crate) address: SocketAddr,
    /// The advertised address; an address of the listener if `None`.
    pub(crate) advertise: Option<Endpoint>,
    pub(crate) has_tls: bool,
    pub(crate) login: Login,
}

/// A listener that has its port.
#[derive(Clone, Debug)]
pub(crate) struct Bound {
    pub(crate) listener: Listener,
    pub(crate) advertised: Advertised,
}

impl Listener {
    /// The protection that it lacks although other machines reach it.
    pub(crate) fn lack(&self) -> Option<&'static str> {
        match (self.has_tls, self.login) {
            _ if self.address.ip().to_canonical().is_loopback() => None,
            (false, Login::None) => Some("no TLS and no login"),
            (false, _) => Some("no TLS"),
            (true, Login::None) => Some("no login"),
            (true, _) => None,
        }
    }

    /// Whether clients need TLS or a login.
    pub(crate) fn has_handshake(&self) -> bool {
        self.has_tls || self.login != Login::None
    }

    /// The SASL mechanisms that it offers, if it has SASL.
    pub(crate) fn mechanisms(&self, config: &ServeConfig) -> Vec<Mechanism> {
        let is_offered =
            |one: &Mechanism| config.mechanisms.contains(one) && (self.has_tls || !one.needs_tls());
        Mechanism::ALL.into_iter().filter(is_offered).collect()
    }

    fn door(&self, config: &ServeConfig, kafka: KafkaConfig) -> Door {
        let mut factory = match self.login.has_sasl() {
            true => kafka::login_factory(kafka, self.mechanisms(config)),
            false => kafka::session_factory(kafka),
        };
        assert!(
            config.tls.is_some() || !self.has_tls,
            "TLS needs a certificate"
        );
        if let Some(acceptor) = config.tls.as_ref().filter(|_| self.has_tls) {
            let profile = match self.login {
                Login::None | Login::Sasl => Profile::Encrypted,
                Login::Certificate => Profile::CertificateLogin,
                Login::Both => Profile::Mutual,
            };
            factory = tls::wrap(Arc::clone(acceptor), profile, factory);
        }
        Door {
            factory,
            has_handshake: self.has_handshake(),
            is_anonymous: config.broker.access.is_enforced && self.login == Login::None,
        }
    }
}

/// The sockets for the cores, and the addresses for all other components.
type Ports = (Vec<(Listeners, Door)>, Vec<Bound>);

/// Binds every listener once per core.
///
/// # Errors
/// An address cannot be had.
pub(super) fn bind(
    config: &ServeConfig,
    kafka: &KafkaConfig,
    cores: u16,
    member: &Member,
) -> Result<Ports, BootError> {
    let seeds = member.as_ref().map(|(keys, _)| seeds_of(keys));
    let mut advertiser = Advertiser::new(config.discovery).towards(&seeds.unwrap_or_default());
    let each = config.listeners.iter().cloned().map(|mut listener| {
        let sockets = Listeners::bind(listener.address, usize::from(cores))?;
        listener.address = sockets.address();
        let advertised = advertiser.find(listener.advertise.as_ref(), listener.address)?;
        let kafka = KafkaConfig {
            advertised: Some((advertised.host.clone(), advertised.port)),
            listener: listener.name.clone(),
            ..kafka.clone()
        };
        Ok((
            (sockets, listener.door(config, kafka)),
            Bound {
                listener,
                advertised,
            },
        ))
    });
    each.collect()
}

/// Logs every listener that is open only because of `--insecure`, and audits it.
pub(super) fn report_insecure(listeners: &[Bound], audit: &impl Fn(AuditEvent)) {
    for Bound { listener, .. } in listeners {
        if let Some(lack) = listener.lack() {
            let Listener { name, address, .. } = listener;
            tracing::warn!("INSECURE: {address} has {lack}");
            audit(AuditEvent {
                principal: String::new(),
                address: address.ip(),
                action: "INSECURE",
                resource: format!("listener:{name}"),
                result: AuditResult::Allowed,
                rule: lack.to_owned(),
            });
        }
    }
}
