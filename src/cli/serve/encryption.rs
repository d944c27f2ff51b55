//! TLS of a broker, from its settings.
//!
//! Owns: the first reading of the files, and their error messages.
//! Never: starts without TLS because a file is wrong; ignores a setting that would have kept a client out.
//! Invariants: the error names the key and the file.
//! Source: docs/design/security.md#tls.

use std::path::PathBuf;

use tls::{Acceptor, Options, PostQuantum, Rules, Version};

use crate::boot::ServeConfig;
use crate::boot::certificates::{FileError, Files, reload};
use crate::cli::clock;
use crate::cli::failure::{Failure, Kind};
use crate::config::{Origin, Settings};

/// Keys that have no effect without another.
const NEEDS: [(&str, &str); 6] = [
    ("tls.key", "tls.certificate"),
    ("tls.client-authority", "tls.certificate"),
    ("tls.min-version", "tls.certificate"),
    ("tls.post-quantum", "tls.certificate"),
    ("tls.crl", "tls.client-authority"),
    ("tls.principal-rules", "tls.client-authority"),
];

/// The default configuration, with TLS if the settings name a certificate.
///
/// # Errors
/// A file cannot be read or used, or a key is set without the one that it needs.
pub(super) fn config(settings: &Settings) -> Result<ServeConfig, Failure> {
    for (key, needed) in NEEDS {
        let is_set = settings.origin(key) != Origin::Default && settings.optional(key).is_some();
        if is_set && settings.optional(needed).is_none() {
            return Err(
                Failure::new(Kind::Usage, format!("{key} is set without {needed}")).fix(format!(
                    "add --set {needed}=FILE; `rapidmq certs dev` makes files to try"
                )),
            );
        }
    }
    let path = |key| settings.optional(key).map(PathBuf::from);
    let Some(certificate) = path("tls.certificate") else {
        return Ok(ServeConfig::default());
    };
    let files = Files {
        certificate,
        key: path("tls.key"),
        client_authority: path("tls.client-authority"),
        crl: path("tls.crl"),
    };
    let contents = files.read().map_err(|error| unusable(&error))?;
    let acceptor = Acceptor::new(
        options(settings)?,
        &contents.material(),
        clock::since_epoch(),
    );
    let acceptor = acceptor.map_err(|error| {
        Failure::new(
            Kind::Usage,
            format!(
                "the broker cannot speak TLS with {}",
                files.certificate.display()
            ),
        )
        .why(error.to_string())
        .fix(
            "docs/tls.md says what each file must hold; `rapidmq certs dev DIR` makes files to try",
        )
    })?;
    Ok(ServeConfig {
        tls: Some(acceptor),
        tls_files: (files, reload::digest(&contents)),
        ..ServeConfig::default()
    })
}

fn options(settings: &Settings) -> Result<Options, Failure> {
    let rules = Rules::parse(settings.text("tls.principal-rules")).map_err(|error| {
        Failure::new(Kind::Usage, "tls.principal-rules is malformed")
            .why(error.to_string())
            .fix("for example RULE:CN=([^,]+),OU=apps/$1/L,san:dns")
    })?;
    Ok(Options {
        min_version: match settings.text("tls.min-version") {
            "1.3" => Version::Tls13,
            _ => Version::Tls12,
        },
        post_quantum: match settings.text("tls.post-quantum") {
            "required" => PostQuantum::Required,
            "off" => PostQuantum::Off,
            _ => PostQuantum::Preferred,
        },
        rules,
    })
}

fn unusable(error: &FileError) -> Failure {
    Failure::new(Kind::Usage, error.to_string()).fix(match error {
        FileError::Unreadable { .. } => {
            "check the path; `rapidmq certs dev` makes files to try".to_owned()
        }
        FileError::Exposed { path, .. } => {
            format!(
                "chmod 600 {}; in Kubernetes set the volume's defaultMode to 0440",
                path.display()
            )
        }
    })
}
