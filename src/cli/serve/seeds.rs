//! The key `seeds`, and the requests to a seed.
//!
//! Owns: the form of the list, and the meaning of a seed's answers.
//! Never: has a secret of its own; it logs in as `rapidmq cluster invite` does, from the same variables.
//! Invariants: only the answer of `/health/empty` itself counts as empty.
//! Source: docs/cluster.md#a-cluster-that-forms-by-itself.

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::joining::Token;
use serde_json::{Value, json};

use crate::boot::seeds::{Seeds, Sight};
use crate::cli::http::Asked;
use crate::config::{Endpoint, Settings, is_off};
use crate::failure::{Failure, Kind};

/// Seeds in the list. A new broker asks them in turn.
const SEEDS_MAX: usize = 64;
/// The HTTP port of a seed that names none.
const PORT: u16 = 9494;
/// Timeout of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout of an invitation, which waits for a commit.
const INVITE_TIMEOUT: Duration = Duration::from_secs(12);
/// The life of a token, milliseconds. It is used at once, and an unused one holds one of the cluster's 64 places.
const TOKEN_TTL_MS: u64 = 60_000;

pub(super) fn config(settings: &Settings) -> Result<Option<Seeds>, Failure> {
    let Some(text) = settings.optional("seeds") else {
        return Ok(None);
    };
    let refuse = |why: String| {
        Failure::new(Kind::Usage, "the value of seeds cannot be used")
            .why(why)
            .fix("list the HTTP addresses of all brokers, such as a:9494,b:9494,c:9494, and keep http-listen on")
    };
    let each = text.split(',').map(|one| {
        let seed = Endpoint::parse(one.trim())?;
        seed.check_reachable()?;
        Ok(Endpoint {
            port: seed.port.or(Some(PORT)),
            ..seed
        })
    });
    let all = each.collect::<Result<Vec<_>, String>>().map_err(refuse)?;
    let hosts = BTreeSet::from_iter(all.iter().map(|seed| seed.host.to_ascii_lowercase()));
    if hosts.len() < all.len() || all.len() > SEEDS_MAX {
        return Err(refuse(format!(
            "it needs at most {SEEDS_MAX} different hosts, because a broker finds its id by its host"
        )));
    }
    if is_off(settings.text("http-listen")) {
        return Err(refuse("the brokers ask each other over HTTP".to_owned()));
    }
    let has_authority = std::env::var_os("RAPIDMQ_AUTHORITY").is_some_and(|file| !file.is_empty());
    Ok(Some(Seeds {
        all,
        has_authority,
        look,
        invite,
    }))
}

fn look(seed: &Endpoint) -> Sight {
    let sight = Asked::at(&seed.to_string()).and_then(|http| {
        let passes = |path| {
            let (status, answer) = http.probe(path, PROBE_TIMEOUT)?;
            Ok::<_, Failure>(match answer["ok"] {
                Value::Bool(is_ok) => Ok(is_ok),
                _ => Err(format!("it answers {status} {}", answer["detail"])),
            })
        };
        Ok(match (passes("health/startup")?, passes("health/empty")?) {
            (Ok(true), _) => Sight::Serving,
            (_, Ok(true)) => Sight::Empty,
            (Err(what), _) => Sight::Unknown(what),
            (Ok(false), _) => Sight::Unknown("it is starting".to_owned()),
        })
    });
    sight.unwrap_or_else(|failure| Sight::Unknown(in_one_line(&failure)))
}

fn invite(seed: &Endpoint) -> Result<Token, String> {
    let wish = json!({ "ttl_ms": TOKEN_TTL_MS });
    let made = Asked::at(&seed.to_string())
        .and_then(|http| http.post_within("v1/cluster/invitations", &wish, INVITE_TIMEOUT))
        .map_err(|failure| in_one_line(&failure))?;
    let text = made["token"].as_str().unwrap_or_default();
    Token::decode(text.as_bytes()).map_err(|error| error.to_string())
}

/// What failed and why. The remedy speaks of flags that a broker does not have.
fn in_one_line(failure: &Failure) -> String {
    let text = failure.to_string();
    let text = text.trim_start_matches("error: ");
    Vec::from_iter(text.lines().take(2).map(str::trim)).join("; ")
}
