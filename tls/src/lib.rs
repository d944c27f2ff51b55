//! TLS around any protocol session.
//!
//! Owns: the encrypted session, the configurations of both sides, certificates to try it with.
//! Never: performs I/O; knows a protocol; keeps a key that it need not.
//! Invariants: the inner session exists only after the handshake, and never sees a byte that was not authenticated.
//! Source: docs/design/security.md#tls; ADR-0021.
#![forbid(unsafe_code)]

mod acceptor;
mod clients;
mod config;
pub mod dev;
pub mod peer;
mod records;
mod rules;
mod session;
mod x509;

pub use acceptor::{Acceptor, Material, Options, PostQuantum, Profile, Version};
pub use clients::Refusal;
pub use config::{Identity, TlsError, client_config, is_certificate_refused, provider};
pub use rules::{RuleError, Rules};
pub use rustls::pki_types::{CertificateDer, ServerName};
pub use rustls::{ClientConfig, ClientConnection, ServerConfig, StreamOwned};
pub use session::wrap;
pub use x509::Certificate;
