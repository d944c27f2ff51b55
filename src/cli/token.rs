//! `rapidmq token`: access tokens for scripts.
//!
//! Owns: how tokens are asked for and shown.
//! Never: needs a token as an argument.
//! Invariants: `create` writes nothing but the token to standard output, so that it can go into a file.
//! Source: docs/design/security.md#authentication; KIP-48.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, Subcommand};
use kafka_wire::create_delegation_token_request::CreatableRenewers;
use kafka_wire::{
    CreateDelegationTokenRequest, DescribeDelegationTokenRequest, ExpireDelegationTokenRequest,
};
use kafka_wire_core::StrBytes;
use model::time::words::{date_text, duration_ms};
use serde_json::json;

use super::failure::{Failure, Kind};
use super::output::{self, Format, Listing};
use super::{Remote, wire_error};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a token and show it once.
    Create(Create),
    /// List your tokens; an administrator sees all.
    List(Remote),
    /// Revoke a token and close the connections that logged in with it.
    Revoke(Revoke),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Lifetime, at most 366d.
    #[arg(long, default_value = "30d", value_name = "DURATION")]
    ttl: String,
    /// Allow only what both its user and this role may do; repeatable.
    #[arg(long = "role", value_name = "ROLE")]
    roles: Vec<String>,
    /// The user that it acts as, if not you; for administrators.
    #[arg(long = "for", value_name = "USER")]
    owner: Option<String>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Revoke {
    /// Id of the token: its first 16 characters.
    id: String,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Runs a token verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Create(args) => create(args),
        Verb::List(remote) => list(remote),
        Verb::Revoke(args) => revoke(args),
    }
}

fn create(args: &Create) -> Result<(), Failure> {
    let mut request = CreateDelegationTokenRequest::default();
    request.max_lifetime_ms = duration_ms(&args.ttl).filter(|ms| *ms > 0).ok_or_else(|| {
        Failure::new(Kind::Usage, format!("`{}` is not a lifetime", args.ttl))
            .fix("for example --ttl 12h or --ttl 30d")
    })?;
    request.owner_principal_type = args.owner.as_ref().map(|_| StrBytes::from("User"));
    request.owner_principal_name = args.owner.as_deref().map(StrBytes::from);
    for role in &args.roles {
        let mut limit = CreatableRenewers::default();
        limit.principal_type = StrBytes::from("Role");
        limit.principal_name = StrBytes::from(role.as_str());
        request.renewers.push(limit);
    }
    let made = args.remote.open()?.any().call(&request)?;
    // This response has no room for the broker's own message.
    let why = match made.error_code {
        42 => Some("a token has at most 32 roles, each with a name of 1 to 255 bytes"),
        44 => Some("a user has at most 100 tokens; revoke one"),
        _ => None,
    };
    wire_error::check_with(made.error_code, why, "making a token")?;
    let (id, user) = (made.token_id.as_str(), made.principal_name.as_str());
    let (token, expires) = (
        STANDARD.encode(&made.hmac),
        date_text(made.expiry_timestamp_ms),
    );
    if !matches!(args.remote.output, Format::Table) {
        let made = json!({ "id": id, "user": user, "roles": args.roles, "expires": expires, "token": token });
        return output::document(&made, args.remote.output);
    }
    output::remark(&format!(
        "token {id} acts as {user} until {expires}; it is shown only now"
    ));
    output::line(&token)
}

fn list(remote: &Remote) -> Result<(), Failure> {
    let mut request = DescribeDelegationTokenRequest::default();
    request.owners = None;
    let response = remote.open()?.any().call(&request)?;
    wire_error::check(response.error_code, "listing tokens")?;
    let rows = response.tokens.iter().map(|token| {
        let roles: Vec<_> = token
            .renewers
            .iter()
            .map(|role| role.principal_name.as_str())
            .collect();
        vec![
            json!(token.token_id.as_str()),
            json!(token.principal_name.as_str()),
            json!(roles.join(" ")),
            json!(token.token_requester_principal_name.as_str()),
            json!(date_text(token.issue_timestamp)),
            json!(date_text(token.expiry_timestamp)),
        ]
    });
    let listing = Listing {
        columns: &["id", "user", "roles", "creator", "created", "expires"],
        rows: rows.collect(),
    };
    output::listing(&listing, remote.output)
}

fn revoke(args: &Revoke) -> Result<(), Failure> {
    // The argument is not repeated, because it may be a whole token.
    let id = api::token::id_of(args.id.as_bytes()).ok_or_else(|| {
        Failure::new(Kind::Usage, "that is not the id of a token")
            .why("an id has 16 characters and begins with rmqt")
            .fix("rapidmq token list")
    })?;
    args.remote.confirm("revokes a token", (id, args.yes))?;
    let mut request = ExpireDelegationTokenRequest::default();
    request.hmac = STANDARD.decode(id).unwrap_or_default().into();
    request.expiry_time_period_ms = -1;
    let response = args.remote.open()?.any().call(&request)?;
    wire_error::check(response.error_code, &format!("revoking token {id}"))?;
    output::line(&format!("{id} is revoked"))
}
