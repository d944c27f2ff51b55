//! Environment variables with our prefix, which other software may also use.
//!
//! Owns: telling them apart.
//! Never: takes a variable for a key because it looks like one.
//! Invariants: a misspelt key is an error; any other unknown variable is logged and does not
//! prevent a start, because the environment is shared.
//! Source: Kubernetes sets variables for every service of a namespace, docker for every link; docs/design/interface.md#conventions.

use std::ffi::OsStr;

use super::keys::{self, Key};

/// The prefix of our variables.
const PREFIX: &str = "RAPIDMQ_";

/// Variables with this prefix that are not configuration keys.
const OTHERS: &[&str] = &[
    "AUTHORITY",
    "BOOTSTRAP",
    "CONTEXT",
    "HTTP",
    "IDENTITY",
    "JOIN",
    "LOG",
    "PASSWORD_FILE",
    "USER",
];

/// The owner of a variable.
#[derive(Debug, PartialEq)]
pub(super) enum Owner {
    /// A key's.
    Key(&'static Key),
    /// It sets this key of a named listener.
    Listener(String),
    /// Another part of this program, or not under our prefix at all.
    Else,
    /// Kubernetes or docker set it, because there is a service whose name begins like ours.
    Service,
    /// Unknown, but close enough to be a misspelling of this key.
    Misspelt(&'static Key),
    /// Unknown; the nearest key is only a guess.
    Unknown(&'static Key),
}

/// The variable that sets `key`.
pub(super) fn variable_of(key: &Key) -> String {
    let name = key.name.replace('.', "__").replace('-', "_");
    format!("{PREFIX}{}", name.to_ascii_uppercase())
}

/// Classifies `variable`, which has `value`.
pub(super) fn owner(variable: &OsStr, value: &OsStr) -> Owner {
    let variable = variable.to_string_lossy();
    let Some(rest) = variable.strip_prefix(PREFIX) else {
        return Owner::Else;
    };
    if OTHERS.contains(&rest) {
        return Owner::Else;
    }
    let name = rest
        .to_ascii_lowercase()
        .replace("__", ".")
        .replace('_', "-");
    if keys::of_listener(&name).is_some() {
        return Owner::Listener(name);
    }
    let Some((key, distance)) = keys::nearest(&name) else {
        return Owner::Else;
    };
    // Allow one wrong letter in four, and at most two: a short name is close to almost anything.
    let is_misspelt = distance <= 2 && distance * 4 <= name.len();
    match distance {
        0 => Owner::Key(key),
        _ if is_of_service(rest, &value.to_string_lossy()) => Owner::Service,
        _ if is_misspelt => Owner::Misspelt(key),
        _ => Owner::Unknown(key),
    }
}

/// Whether Kubernetes or docker makes such a variable, for a service or container whose name starts
/// with ours.
fn is_of_service(rest: &str, value: &str) -> bool {
    // A service `rapidmq-kafka` has the variables of `rapidmq` with an extra `KAFKA_`.
    let ends = std::iter::once(rest).chain(
        rest.match_indices('_')
            .filter_map(|(at, _)| rest.get(at + 1..)),
    );
    ends.into_iter().any(|end| is_made_for_service(end, value))
}

fn is_made_for_service(end: &str, value: &str) -> bool {
    const PROTOCOLS: [&str; 3] = ["TCP", "UDP", "SCTP"];
    if let Some(port) = end.strip_prefix("PORT_") {
        let mut parts = port.split('_');
        let is_number = parts
            .next()
            .is_some_and(|number| number.parse::<u16>().is_ok());
        return is_number && parts.next().is_some_and(|name| PROTOCOLS.contains(&name));
    }
    match end {
        "SERVICE_HOST" | "SERVICE_PORT" => true,
        "PORT" => value.contains("://"),
        // A docker link sets `/this-container/its-name` and copies the other container's
        // environment.
        "NAME" => value.starts_with('/'),
        _ => end.starts_with("SERVICE_PORT_") || end.starts_with("ENV_"),
    }
}

#[cfg(test)]
mod tests;
