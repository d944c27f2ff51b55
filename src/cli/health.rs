//! `rapidmq health`: a readiness probe for places without curl, such as the container image.
//!
//! Owns: the request and its exit code.
//! Never: uses a context, a proxy or credentials; a probe needs none, and each could lead it to another broker.
//! Invariants: only the status 200 counts as ready.
//! Source: docs/container.md#health-and-stopping.

use std::net::IpAddr;
use std::time::Duration;

use clap::Args;
use serde_json::Value;
use ureq::http::{Response, StatusCode};
use ureq::{Agent, Body};

use super::output;
use crate::config::{Endpoint, is_off};
use crate::failure::{Failure, Kind};

/// Below the five seconds of the image's health check, so that Docker records the reason.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Docker keeps no more of a health check's output.
const REASON_BYTES_MAX: u64 = 4096;

#[derive(Debug, Args)]
pub(crate) struct Health {
    /// The broker's HTTP address, as it was given to the broker.
    #[arg(
        long,
        env = "RAPIDMQ_HTTP_LISTEN",
        default_value = "127.0.0.1:9494",
        value_name = "HOST:PORT"
    )]
    http_listen: String,
}

/// Asks the broker whether it is ready for clients.
///
/// # Errors
/// The address is invalid, or the broker does not answer or is not ready.
pub(crate) fn run(args: &Health) -> Result<(), Failure> {
    let address = address(&args.http_listen)?;
    let mut answer = ask(&address, "health/ready", "*/*")?;
    let status = answer.status();
    if status == StatusCode::OK {
        return output::line("ready");
    }
    let reason = answer
        .body_mut()
        .with_config()
        .limit(REASON_BYTES_MAX)
        .read_to_string();
    Err(Failure::new(
        Kind::Unavailable,
        format!("the broker at {address} is not ready"),
    )
    .why(format!(
        "{status}: {}",
        reason.unwrap_or_default().trim().escape_debug()
    ))
    .fix("wait if the broker is starting; otherwise its log names the cause"))
}

/// The checks of a probe that shows them without a login.
///
/// # Errors
/// The address is invalid, or no broker answers with checks.
pub(crate) fn checks(listen: &str, path: &str) -> Result<Vec<Value>, Failure> {
    let mut answer = ask(&address(listen)?, path, "application/json")?;
    let text = answer
        .body_mut()
        .with_config()
        .limit(REASON_BYTES_MAX)
        .read_to_string();
    let shown: Value = serde_json::from_str(&text.unwrap_or_default()).unwrap_or_default();
    shown["checks"].as_array().cloned().ok_or_else(|| {
        Failure::new(
            Kind::Failed,
            format!("{listen} answered {} to /{path}", answer.status()),
        )
    })
}

fn ask(address: &Endpoint, path: &str, accept: &str) -> Result<Response<Body>, Failure> {
    let config = Agent::config_builder()
        .proxy(None)
        .max_redirects(0)
        .http_status_as_error(false)
        .timeout_global(Some(TIMEOUT));
    let request = Agent::from(config.build()).get(format!("http://{address}/{path}"));
    request.header("accept", accept).call().map_err(|error| {
        Failure::new(Kind::Unavailable, format!("no broker answers at {address}"))
            .why(error.to_string())
            .fix("start the broker, or name its HTTP address with --http-listen or RAPIDMQ_HTTP_LISTEN")
    })
}

/// The address at which this machine reaches a listener.
fn address(listen: &str) -> Result<Endpoint, Failure> {
    let refuse = |why: &str| {
        Failure::new(Kind::Usage, format!("http-listen `{listen}` cannot be probed"))
            .why(why)
            .fix("use an address such as 127.0.0.1:9494, or turn the check off (docker run --no-healthcheck)")
    };
    if is_off(listen) {
        return Err(refuse("the probe needs the HTTP port"));
    }
    let endpoint = Endpoint::parse(listen).map_err(|why| refuse(&why))?;
    if matches!(endpoint.port, None | Some(0)) {
        return Err(refuse("it has no fixed port"));
    }
    let loopback = match endpoint.ip() {
        Some(IpAddr::V6(ip)) if ip.is_unspecified() => "::1",
        Some(ip) if ip.is_unspecified() => "127.0.0.1",
        None if endpoint.host.is_empty() => "127.0.0.1",
        _ => return Ok(endpoint),
    };
    Ok(Endpoint {
        host: loopback.to_owned(),
        ..endpoint
    })
}
