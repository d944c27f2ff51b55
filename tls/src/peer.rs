//! TLS between the brokers of a cluster.
//!
//! Owns: the cluster's authority, the brokers' certificates, the hello and the framing of a link.
//! Never: opens a socket or a file; looks into a frame; lets a clock decide about a certificate.
//! Invariants: a connection without a certificate of the cluster can only ask to join.
//! Source: docs/design/links.md#certificates; ADR-0039.

mod channel;
mod credentials;
mod frames;
mod hello;
mod keys;
#[cfg(test)]
mod tests;

pub use channel::{Caller, Channel};
pub use credentials::{Chain, Credentials, Fingerprint, fingerprint};
pub use frames::{FRAME_BYTES_MAX, Frames, JOIN_BYTES_MAX};
pub use hello::{Answer, Hello, Lane, Route, VERSIONS};
pub use keys::{Authority, Key, Name, PublicKey};

use model::ids::BrokerId;
use rustls::{AlertDescription, CertificateError};

/// Why a link cannot be opened or used.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum PeerError {
    /// The first byte is not that of a TLS record.
    #[error("the other end does not speak TLS; peer addresses are for brokers only")]
    NotTls,
    /// The authority or the cluster id differs.
    #[error("the other end does not belong to this cluster")]
    OtherCluster,
    /// The address leads to another broker.
    #[error("the address of broker {wanted} leads to broker {found}; check peer-advertise")]
    OtherBroker {
        /// The broker that was dialed.
        wanted: BrokerId,
        /// The broker that answered.
        found: BrokerId,
    },
    /// The hello claims an identity that the connection did not prove.
    #[error("the hello does not match the certificate")]
    Unproven,
    /// The releases have no protocol version in common.
    #[error(
        "the peer protocol versions {theirs:?} and {own:?} do not overlap, so one release is too old; upgrade the broker with the lower versions"
    )]
    Versions {
        /// The versions of the other end.
        theirs: std::ops::RangeInclusive<u16>,
        /// The versions of this end.
        own: std::ops::RangeInclusive<u16>,
    },
    /// The hello or its answer cannot be read.
    #[error("the hello is malformed")]
    Malformed,
    /// A frame announces more bytes than its sender may send.
    #[error("a frame of {bytes} bytes is over the limit of {limit}")]
    TooLarge {
        /// The announced length.
        bytes: usize,
        /// The bound.
        limit: usize,
    },
    /// The other end refused the hello.
    #[error("the other end refused the link: {0}")]
    Refused(String),
    /// TLS failed.
    #[error("TLS: {0}")]
    Tls(rustls::Error),
}

impl From<rustls::Error> for PeerError {
    fn from(error: rustls::Error) -> Self {
        match error {
            rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)
            | rustls::Error::AlertReceived(AlertDescription::UnknownCA) => Self::OtherCluster,
            other => Self::Tls(other),
        }
    }
}
