//! `rapidmq cluster invite`.
//!
//! Owns: how an invitation is asked for and shown.
//! Never: writes the token to standard error.
//! Invariants: standard output holds only the token, so that a script can capture it.
//! Source: ADR-0038.

use api::invitation::TTL_MS;
use clap::Args;
use model::time::words::{date_text, duration_ms};
use serde_json::json;

use crate::cli::http::Asked;
use crate::cli::output::{self, Format};
use crate::config::Endpoint;
use crate::failure::{Failure, Kind};

#[derive(Debug, Args)]
pub(crate) struct Invite {
    /// Lifetime of the token, from 1s to 7d.
    #[arg(long, default_value = "1h", value_name = "DURATION")]
    ttl: String,
    #[command(flatten)]
    asked: Asked,
}

pub(super) fn run(args: &Invite) -> Result<(), Failure> {
    let ttl_ms = duration_ms(&args.ttl).and_then(|ms| u64::try_from(ms).ok());
    let ttl_ms = ttl_ms.filter(|ms| TTL_MS.contains(ms)).ok_or_else(|| {
        Failure::new(
            Kind::Usage,
            format!("`{}` is not a lifetime for an invitation", args.ttl),
        )
        .why("an invitation lasts from one second to seven days")
        .fix("for example --ttl 10m or --ttl 2d")
    })?;
    let made = args
        .asked
        .open()?
        .post("v1/cluster/invitations", &json!({ "ttl_ms": ttl_ms }))?;
    if !matches!(args.asked.output, Format::Table) {
        return output::document(&made, args.asked.output);
    }
    let expires = date_text(made["expires_ms"].as_i64().unwrap_or_default());
    output::remark(&format!(
        "one broker can join until {expires}: rapidmq serve --join TOKEN"
    ));
    let address = made["addresses"][0].as_str().unwrap_or_default();
    if Endpoint::parse(address).is_ok_and(|address| address.is_local()) {
        output::remark(&format!(
            "only brokers on the same machine can join, because the peer address is {address}"
        ));
    }
    output::line(made["token"].as_str().unwrap_or_default())
}
