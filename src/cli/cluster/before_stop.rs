//! `rapidmq cluster may-stop --before-stop`, the hook of systemd and Kubernetes.
//!
//! Owns: how long a stop is put off.
//! Never: logs in; fails because of the broker or its configuration, since the stop follows anyway.
//! Invariants: it waits only for something that can end, and never longer than it was told.
//! Source: docs/moving.md#before-a-stop, ADR-0049.

use std::path::Path;
use std::time::Duration;

use gateway::health::member::{BROKERS, CATCH_UP};
use model::time::words::duration_ms;
use serde_json::Value;

use crate::cli::{health, output};
use crate::config::Settings;
use crate::failure::{Failure, Kind};

/// How long a broker that is down may take to return. It cannot be told from one that was stopped with the whole cluster.
const RETURN_MAX: Duration = Duration::from_secs(15);
/// Time between two questions.
const PAUSE: Duration = Duration::from_millis(250);

pub(super) fn run(limit: &str, http: Option<&str>, config: Option<&Path>) -> Result<(), Failure> {
    let millis = duration_ms(limit).and_then(|ms| u64::try_from(ms).ok());
    let limit = millis.map(Duration::from_millis).ok_or_else(|| {
        Failure::new(Kind::Usage, format!("`{limit}` is not a duration"))
            .fix("for example --before-stop 2m")
    })?;
    match address(http, config).and_then(|address| wait(&address, limit)) {
        Ok(None) => output::line("the broker may stop"),
        Ok(Some(why)) => output::line(&format!("the stop goes on, although {why}")),
        Err(failure) => output::line(&format!("the stop goes on unchecked: {failure}")),
    }
}

/// Probes are answered without TLS on every port.
fn address(http: Option<&str>, config: Option<&Path>) -> Result<String, Failure> {
    if let Some(http) = http {
        let place = http.split_once("://").map_or(http, |(_, place)| place);
        return Ok(place.trim_end_matches('/').to_owned());
    }
    let mut settings = Settings::defaults();
    config.map_or(Ok(()), |path| settings.read_file(path))?;
    settings.read_environment(std::env::vars_os())?;
    Ok(settings.text("http-listen").to_owned())
}

/// Returns the objection that remains.
fn wait(address: &str, limit: Duration) -> Result<Option<String>, Failure> {
    let (began, mut said) = (shards::read_now().instant, None);
    loop {
        let checks = health::checks(address, "health/stop")?;
        let Some(failed) = checks.iter().find(|check| check["ok"] != true) else {
            return Ok(None);
        };
        let why = output::printable(failed["found"].as_str().unwrap_or_default());
        if shards::read_now().instant.since(began) >= patience(failed, limit) {
            return Ok(Some(why));
        }
        if said.replace(why.clone()).as_ref() != Some(&why) {
            output::remark(&format!("waiting, because {why}"));
        }
        crossbeam_channel::after(PAUSE).recv().ok();
    }
}

fn patience(failed: &Value, limit: Duration) -> Duration {
    match failed["check"].as_str() {
        Some(CATCH_UP) => limit,
        Some(BROKERS) => limit.min(RETURN_MAX),
        _ => Duration::ZERO,
    }
}
