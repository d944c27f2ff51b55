//! Settings of the HTTP port.
//!
//! Owns: where it may be open without TLS and logins.
//! Never: opens it.
//! Invariants: other machines reach it only with TLS and logins, or with `--insecure`.
//! Source: docs/design/gateway.md#http.

use std::path::PathBuf;

use gateway::{Label, SchemaMode};

use super::{Failure, Kind, Origin, ServeConfig, Settings, endpoint, resolve};
use crate::boot::{HttpConfig, IfTaken, http_lack};
use crate::cli::doctor;
use crate::config::is_off;

/// The HTTP settings; `None` if HTTP is off.
///
/// # Errors
/// The address does not resolve.
pub(super) fn config(settings: &Settings) -> Result<Option<HttpConfig>, Failure> {
    let has_registry_port = !is_off(settings.text("schema-listen"));
    if is_off(settings.text("http-listen")) {
        let failure = Failure::new(Kind::Usage, "schema-listen needs the HTTP port")
            .why("the schema registry runs in the gateway")
            .fix("give http-listen an address, such as 127.0.0.1:9494");
        return if has_registry_port {
            Err(failure)
        } else {
            Ok(None)
        };
    }
    let named = endpoint(settings, "http-listen")?;
    let listen = resolve(&named)?;
    let hosts = settings.text("http.hosts").split(',').map(str::trim);
    Ok(Some(HttpConfig {
        listen,
        schema_listen: has_registry_port
            .then(|| resolve(&endpoint(settings, "schema-listen")?))
            .transpose()?,
        schema_mode: match settings.text("schema.mode") {
            "follow" => SchemaMode::Follow,
            _ => SchemaMode::Write,
        },
        if_taken: IfTaken::Refuse,
        hosts: hosts
            .filter(|host| !host.is_empty())
            .map(str::to_owned)
            .collect(),
        label: Label {
            name: settings.text("console.name").to_owned(),
            colour: settings.text("console.colour").to_owned(),
            is_production: settings.is_on("console.production"),
        },
        traces_to: settings.optional("otlp.endpoint").map(str::to_owned),
        search_rate: settings.number("http.search-rate"),
        secrets: settings.optional("alerts.secrets").map(PathBuf::from),
        diagnose: doctor::findings,
        settings: settings.shown(),
    }))
}

/// Refuses an HTTP port that other machines would reach unprotected.
///
/// # Errors
/// TLS or logins are missing, and the operator did not allow that.
pub(super) fn check(config: &ServeConfig, settings: &Settings) -> Result<(), Failure> {
    let Some(lack) = http_lack(config).filter(|_| !settings.is_on("http-insecure")) else {
        return Ok(());
    };
    let is_local = |http: &HttpConfig| http.listen.ip().to_canonical().is_loopback();
    let key = if config.http.as_ref().is_some_and(is_local) {
        "schema-listen"
    } else {
        "http-listen"
    };
    let what = format!(
        "other machines would reach the HTTP port {}",
        settings.text(key)
    );
    Err(Failure::new(Kind::Usage, what)
        .why(lack)
        .fix("add --tls-certificate FILE and --login; or leave it on 127.0.0.1; or say --insecure (the key http-insecure) on a trusted network"))
}

/// Lets a second development broker start without configuring this port.
pub(super) fn suit_a_developer(config: &mut ServeConfig, settings: &Settings) {
    if let Some(http) = &mut config.http
        && settings.origin("http-listen") == Origin::Default
    {
        http.if_taken = IfTaken::TakeFree;
    }
}
