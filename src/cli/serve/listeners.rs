//! The Kafka listeners, from the settings.
//!
//! Owns: the defaults of a listener, and the refusal of unprotected ones.
//! Never: binds a socket.
//! Invariants: a listener that other machines reach has TLS and a login, unless `insecure` is on.
//! Source: docs/design/security.md#defaults.

#[cfg(test)]
mod tests;

use super::{Failure, Kind, Origin, Settings, addresses};
use crate::boot::listeners::{Listener, Login};

/// Listeners of one broker. Each costs a socket per core.
const LISTENERS_MAX: usize = 8;
/// The name of the listener that `kafka-listen` stands for.
const MAIN: &str = "kafka";
/// The remedy for a first `docker run`, where flags alone would not be enough.
const FIRST_CONTAINER: &str = "for clients on this machine only, without TLS and logins:
    docker run -p 127.0.0.1:9092:9092 -p 127.0.0.1:9494:9494 -v rapidmq:/var/lib/rapidmq rapidmq serve --insecure --kafka-advertise localhost
  or with TLS and logins, where NAME is the name by which clients reach this machine:
    docker run --rm -v rapidmq:/var/lib/rapidmq rapidmq certs dev --host NAME
    docker run -p 9092:9092 -p 9494:9494 -v rapidmq:/var/lib/rapidmq rapidmq serve --tls certs --login --kafka-advertise NAME";

/// At least one listener: the main one first, then the others by name.
///
/// # Errors
/// A listener is incomplete or unprotected, or there are too many.
pub(super) fn config(settings: &Settings) -> Result<Vec<Listener>, Failure> {
    let mut names = settings.listener_names();
    let is_set = |key| settings.origin(key) != Origin::Default;
    let has_main = names.remove(MAIN)
        || names.is_empty()
        || is_set("kafka-listen")
        || is_set("kafka-advertise");
    let names: Vec<_> = has_main.then_some(MAIN).into_iter().chain(names).collect();
    if names.len() > LISTENERS_MAX {
        let what = format!(
            "{} listeners are configured, and at most {LISTENERS_MAX} are allowed",
            names.len()
        );
        return Err(
            Failure::new(Kind::Usage, what).fix(format!("remove some of {}", names.join(", ")))
        );
    }
    let each = names.into_iter().map(|name| {
        let listener = listener(settings, name)?;
        check(settings, &listener).map(|()| listener)
    });
    each.collect()
}

fn listener(settings: &Settings, name: &str) -> Result<Listener, Failure> {
    let key = |field| format!("listener.{name}.{field}");
    let or_short =
        |field, short: &str| match name == MAIN && settings.optional(&key(field)).is_none() {
            true => short.to_owned(),
            false => key(field),
        };
    let listen = or_short("address", "kafka-listen");
    if settings.optional(&listen).is_none() {
        return Err(
            Failure::new(Kind::Usage, format!("listener `{name}` has no address"))
                .fix(format!("add --set {listen}=HOST:PORT")),
        );
    }
    let (address, advertise) = addresses(
        settings,
        [&listen, &or_short("advertise", "kafka-advertise")],
    )?;
    let has_tls = match settings.optional(&key("tls")) {
        Some(_) => settings.is_on(&key("tls")),
        None => settings.optional("tls.certificate").is_some(),
    };
    let has_authority = has_tls && settings.optional("tls.client-authority").is_some();
    let login = match (
        settings.text(&key("login")),
        settings.is_on("login"),
        has_authority,
    ) {
        ("none", ..) | ("", false, false) => Login::None,
        ("sasl", ..) | ("", true, false) => Login::Sasl,
        ("certificate", ..) | ("", false, true) => Login::Certificate,
        _ => Login::Both,
    };
    Ok(Listener {
        name: name.to_owned(),
        address,
        advertise,
        has_tls,
        login,
    })
}

fn check(settings: &Settings, listener: &Listener) -> Result<(), Failure> {
    let Listener {
        name,
        address,
        has_tls,
        login,
        ..
    } = listener;
    let refuse = |what: &str| {
        Failure::new(
            Kind::Usage,
            format!("listener `{name}` on {address} {what}"),
        )
    };
    if *has_tls && settings.optional("tls.certificate").is_none() {
        return Err(refuse("needs a certificate for TLS")
            .fix("run `rapidmq certs dev`, and add --tls certs"));
    }
    if login.has_certificate() && !(*has_tls && settings.optional("tls.client-authority").is_some())
    {
        return Err(refuse("cannot verify client certificates")
            .fix("turn its TLS on, and add --set tls.client-authority=FILE"));
    }
    let Some(lack) = listener.lack().filter(|_| !settings.is_on("insecure")) else {
        return Ok(());
    };
    let failure = refuse(&format!("has {lack}"))
        .why("other machines reach this address, so strangers could read or change the data");
    if settings.is_in_container() && name == MAIN && settings.optional("tls.certificate").is_none()
    {
        return Err(failure.fix(FIRST_CONTAINER));
    }
    let mut flags = Vec::new();
    let mut first = "";
    if settings.optional("tls.certificate").is_none() {
        first = "run `rapidmq certs dev`, then ";
        flags.push("--tls certs".to_owned());
    }
    if settings.text(&format!("listener.{name}.tls")) == "false" {
        flags.push(format!("--set listener.{name}.tls=true"));
    }
    match (login, settings.optional(&format!("listener.{name}.login"))) {
        (Login::None, None) => flags.push("--login".to_owned()),
        (Login::None, Some(_)) => flags.push(format!("--set listener.{name}.login=sasl")),
        _ => {}
    }
    Err(failure.fix(format!(
        "{first}add `{}`; or add --insecure if you trust the whole network",
        flags.join(" ")
    )))
}
