//! TLS of a broker, from its settings.
//!
//! Owns: reading the files they name.
//! Never: starts without TLS because a file is wrong.
//! Invariants: the error names the key and the file.
//! Source: security.md section 4.

use std::fs;
use std::sync::Arc;

use tls::{Acceptor, Identity, Material, Options};

use crate::cli::failure::{Failure, Kind};
use crate::config::Settings;

/// How the Kafka listener encrypts; `None` if it does not.
///
/// # Errors
/// A file cannot be read or used, or is named without a certificate.
pub(super) fn config(settings: &Settings) -> Result<Option<Arc<Acceptor>>, Failure> {
    let Some(certificate) = read(settings, "tls.certificate")? else {
        let alone = ["tls.key", "tls.client-authority"];
        let alone = alone
            .into_iter()
            .find(|key| settings.optional(key).is_some());
        return match alone {
            Some(key) => Err(Failure::new(Kind::Usage, format!("{key} is set without tls.certificate"))
                .fix("name the certificate: --tls-certificate FILE; `rapidmq certs dev` makes one to try")),
            None => Ok(None),
        };
    };
    let key = read(settings, "tls.key")?;
    let authority = read(settings, "tls.client-authority")?;
    let identity = Identity {
        certificate: &certificate,
        key: key.as_deref().unwrap_or(&certificate),
    };
    let material = Material {
        identity,
        client_authority: authority.as_deref(),
        revocations: None,
    };
    let config = Acceptor::new(
        Options::default(),
        &material,
        crate::cli::clock::since_epoch(),
    );
    config.map(Some).map_err(|error| {
        let file = settings.text("tls.certificate");
        Failure::new(Kind::Usage, format!("the broker cannot speak TLS with {file}"))
            .why(error.to_string())
            .fix("it must be PEM: the certificate, those that signed it, and its private key there or in tls.key")
    })
}

fn read(settings: &Settings, key: &str) -> Result<Option<Vec<u8>>, Failure> {
    let Some(path) = settings.optional(key) else {
        return Ok(None);
    };
    fs::read(path).map(Some).map_err(|error| {
        Failure::new(Kind::Usage, format!("{key}: {path} cannot be read")).why(error.to_string())
    })
}
