//! `rapidmq user`: user management.
//!
//! Owns: how a password is chosen or read; how users are listed.
//! Never: sends a password: it is hashed here.
//! Invariants: a password that we chose is shown once.
//! Source: docs/design/security.md#authentication; KIP-554.

use std::path::PathBuf;

use api::login::Mechanism;
use clap::{Args, Subcommand};
use kafka_wire::alter_user_scram_credentials_request::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_wire::describe_user_scram_credentials_request::{
    DescribeUserScramCredentialsRequest, UserName,
};
use kafka_wire::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
use kafka_wire_core::StrBytes;
use serde_json::json;

use super::client::Cluster;
use super::failure::{Failure, Kind};
use super::output::{self, Listing};
use super::{Remote, password_in, wire_error};
use crate::secrets;

/// Numbers of the mechanisms on the wire.
const MECHANISMS: [(i8, Mechanism); 2] = [(1, Mechanism::ScramSha256), (2, Mechanism::ScramSha512)];

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a user, or give one a new password.
    Create(Create),
    /// List the users.
    List(List),
    /// Delete a user. Its connections end; its roles and ACL entries stay.
    Delete(Delete),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Name.
    name: String,
    /// File with the new password; without it one is generated and shown.
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Name.
    name: String,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

/// Runs a user verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::Create(args) => create(args),
        Verb::List(args) => list(args),
        Verb::Delete(args) => delete(args),
    }
}

fn create(args: &Create) -> Result<(), Failure> {
    let chosen = args.new_password_file.as_ref().map(password_in);
    let chosen = chosen.transpose()?;
    let password = match &chosen {
        Some(password) => password.clone(),
        None => secrets::password()?,
    };
    let made = secrets::credentials(&args.name, &password)?;
    let upsertions = made.into_iter().filter_map(|change| {
        let credential = change.credential?;
        let known = MECHANISMS.iter().find(|(_, one)| *one == change.mechanism);
        let mut upsertion = ScramCredentialUpsertion::default();
        upsertion.name = StrBytes::from(change.user);
        upsertion.mechanism = known?.0;
        upsertion.iterations = i32::try_from(credential.iterations).ok()?;
        upsertion.salt = credential.salt;
        upsertion.salted_password = credential.salted_password;
        Some(upsertion)
    });
    let mut cluster = args.remote.open()?;
    let existed = !is_unknown(&mut cluster, &args.name);
    for upsertion in upsertions {
        let mut request = AlterUserScramCredentialsRequest::default();
        request.upsertions = vec![upsertion];
        alter(&mut cluster, &request, &args.name)?;
    }
    let result = match existed {
        true => format!("the password of {} is replaced", args.name),
        false => format!("{} can log in", args.name),
    };
    if chosen.is_some() {
        return output::line(&result);
    }
    // Standard output alone is a password file.
    output::remark(&format!("{result}; this password is shown only now:"));
    output::line(&password)
}

/// Whether the broker says that this name has no password.
pub(super) fn is_unknown(cluster: &mut Cluster, name: &str) -> bool {
    users(cluster, Some(name)).is_err_and(|failure| failure.kind() == Kind::NotFound)
}

fn delete(args: &Delete) -> Result<(), Failure> {
    let login = args.remote.access(std::time::Duration::ZERO)?.login;
    if login.is_some_and(|login| login.user == args.name) {
        return Err(
            Failure::new(Kind::Usage, format!("{} is not deleted", args.name))
                .why("you are logged in as this user, who may be the last admin")
                .fix("log in as another admin"),
        );
    }
    args.remote
        .confirm("deletes a user", (&args.name, args.yes))?;
    let mut cluster = args.remote.open()?;
    let known = users(&mut cluster, Some(&args.name))?;
    let credentials = known.iter().flat_map(|user| &user.credential_infos);
    let deletions = credentials.map(|one| {
        let mut deletion = ScramCredentialDeletion::default();
        deletion.name = StrBytes::from(args.name.as_str());
        deletion.mechanism = one.mechanism;
        deletion
    });
    for deletion in deletions {
        let mut request = AlterUserScramCredentialsRequest::default();
        request.deletions = vec![deletion];
        alter(&mut cluster, &request, &args.name)?;
    }
    output::line(&format!("{} is deleted", args.name))
}

/// A request may change a user once.
fn alter(
    cluster: &mut Cluster,
    request: &AlterUserScramCredentialsRequest,
    name: &str,
) -> Result<(), Failure> {
    let response = cluster.any().call(request)?;
    for result in response.results {
        let why = result.error_message.as_ref().map(StrBytes::as_str);
        wire_error::check_with(result.error_code, why, &format!("changing user {name}"))?;
    }
    Ok(())
}

fn users(
    cluster: &mut Cluster,
    name: Option<&str>,
) -> Result<Vec<DescribeUserScramCredentialsResult>, Failure> {
    let mut request = DescribeUserScramCredentialsRequest::default();
    request.users = name.map(|name| {
        let mut user = UserName::default();
        user.name = StrBytes::from(name);
        vec![user]
    });
    let response = cluster.any().call(&request)?;
    wire_error::check(response.error_code, "listing users")?;
    for result in &response.results {
        let what = format!("looking for user {}", result.user.as_str());
        wire_error::check(result.error_code, &what)?;
    }
    Ok(response.results)
}

fn list(args: &List) -> Result<(), Failure> {
    let known = users(&mut args.remote.open()?, None)?;
    let rows = known.iter().map(|user| {
        let names = user.credential_infos.iter().filter_map(|one| {
            let known = MECHANISMS
                .iter()
                .find(|(number, _)| *number == one.mechanism);
            known.map(|(_, mechanism)| mechanism.name())
        });
        let names: Vec<_> = names.collect();
        vec![json!(user.user.as_str()), json!(names.join(" "))]
    });
    let listing = Listing {
        columns: &["user", "mechanisms"],
        rows: rows.collect(),
    };
    output::listing(&listing, args.remote.output)
}
