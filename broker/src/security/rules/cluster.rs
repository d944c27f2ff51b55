//! The rights on the cluster: users, ACLs, quotas, the quorum.
//!
//! Owns: their rules, and how their changes read in the audit log.
//! Never: writes a credential into an event (V6).
//! Invariants: giving a right or a password needs ALTER on the cluster.
//! Source: docs/rights.md#what-each-api-needs.

use std::sync::Arc;

use api::access::Denied;
use api::access::Operation::{Alter, AlterConfigs, CreateTokens, Describe, DescribeConfigs};
use api::access::Resource::Cluster;
use api::levels::Raise;
use api::moves::Reassignment;
use api::quota::{QuotaChange, Whom};
use api::token::{Asker, TokenRequest};
use api::{AclCommand, ClusterCommand, LoginCommand, QuotaCommand, SurveyCommand};
use model::time::words::date_text;

use super::{Judge, Review, Ruling, broker_only, needs};
use crate::login::has_old_password;
use crate::login::tokens::{manages, minted};
use crate::metadata::acls::Decision;
use crate::metadata::codec::REPLICAS_MAX;

/// Moves that one audit event names. It counts the others.
const MOVES_NAMED_MAX: usize = 3;

pub(super) fn cluster(judge: &mut Judge<'_>, command: &ClusterCommand) -> Ruling {
    match command {
        ClusterCommand::Quorum => needs(judge, Describe, Cluster),
        ClusterCommand::Levels => needs(judge, Describe, Cluster),
        ClusterCommand::RaiseLevel(raise) => raise_level(judge, *raise),
        // A broker that joins receives all data, so this is as strong as creating an administrator.
        ClusterCommand::Invite(ttl) => {
            require_current_password(judge)?;
            let change = (
                "INVITE_BROKER",
                Cluster.to_string(),
                format!("ttl={}s", ttl.as_secs()),
            );
            judge.require_changes(Alter, [change].into_iter())?;
            Ok(Review::None)
        }
        ClusterCommand::Telemetry(_) => Ok(Review::None),
        ClusterCommand::Mirror(_) => broker_only(judge),
        ClusterCommand::Pulse | ClusterCommand::Moves => needs(judge, Describe, Cluster),
        ClusterCommand::SetDuty(wanted) => {
            let detail = format!(
                "duty={} {}",
                wanted.duty.word(),
                moved(&wanted.reassignment)
            );
            let change = (
                "SET_BROKER_DUTY",
                format!("broker:{}", wanted.broker),
                detail,
            );
            judge.require_changes(Alter, [change].into_iter())?;
            Ok(Review::None)
        }
        ClusterCommand::Reassign(wanted) => {
            let change = ("REASSIGN_PARTITIONS", Cluster.to_string(), moved(wanted));
            judge.require_changes(Alter, [change].into_iter())?;
            Ok(Review::None)
        }
        ClusterCommand::Elect(wanted) => {
            let count = wanted
                .as_ref()
                .map_or_else(|| "all".to_owned(), |all| all.len().to_string());
            let change = (
                "ELECT_LEADERS",
                Cluster.to_string(),
                format!("partitions={count}"),
            );
            judge.require_changes(Alter, [change].into_iter())?;
            Ok(Review::None)
        }
        ClusterCommand::ElectUnclean(wanted) => {
            let change = wanted.accepted.iter().map(|hash| {
                (
                    "ELECT_UNCLEAN",
                    format!("topic:{:.249}", wanted.topic),
                    format!("partition={} hash={hash:.64}", wanted.partition),
                )
            });
            judge.require_changes(Alter, change)?;
            Ok(Review::None)
        }
    }
}

fn raise_level(judge: &mut Judge<'_>, raise: Raise) -> Ruling {
    if raise.is_dry_run {
        return needs(judge, Alter, Cluster);
    }
    let detail = format!("level={}", raise.level);
    let change = ("RAISE_FEATURE_LEVEL", Cluster.to_string(), detail);
    judge.require_changes(Alter, [change].into_iter())?;
    Ok(Review::None)
}

fn moved(wanted: &Reassignment) -> String {
    let named = wanted.moves.iter().take(MOVES_NAMED_MAX).map(|one| {
        let target = one.target.as_ref().map_or_else(
            || "cancel".to_owned(),
            |all| Vec::from_iter(all.iter().take(REPLICAS_MAX).map(ToString::to_string)).join(","),
        );
        format!(" {:.249}/{}={target}", one.topic, one.partition)
    });
    format!(
        "partitions={}{}",
        wanted.moves.len(),
        named.collect::<String>()
    )
}

pub(super) fn survey(judge: &mut Judge<'_>, command: &SurveyCommand) -> Ruling {
    match command {
        // These name topics by id only.
        SurveyCommand::Partitions { .. }
        | SurveyCommand::Replicas { .. }
        | SurveyCommand::Bytes { .. }
        | SurveyCommand::Space { .. } => needs(judge, Describe, Cluster),
        SurveyCommand::Groups { .. }
        | SurveyCommand::Behind { .. }
        | SurveyCommand::Call(_)
        | SurveyCommand::Listen
        | SurveyCommand::Respond(..)
        | SurveyCommand::Hold { .. }
        | SurveyCommand::AdoptSchemas { .. }
        | SurveyCommand::Remote { .. } => broker_only(judge),
    }
}

pub(super) fn quota(judge: &mut Judge<'_>, command: &QuotaCommand) -> Ruling {
    match command {
        QuotaCommand::Describe(_) => needs(judge, DescribeConfigs, Cluster),
        QuotaCommand::Alter {
            changes,
            validate_only,
        } => {
            let made = changes.iter().filter(|_| !validate_only);
            judge.require_changes(AlterConfigs, made.map(altered_quota))?;
            Ok(Review::None)
        }
        QuotaCommand::Report { .. } | QuotaCommand::Count { .. } => broker_only(judge),
    }
}

pub(super) fn login(judge: &mut Judge<'_>, command: &mut LoginCommand) -> Ruling {
    match command {
        LoginCommand::Step { .. } => Ok(Review::None),
        LoginCommand::Tokens { asker, request } => {
            require_current_password(judge)?;
            let asker = asker.insert(Asker {
                principal: Arc::clone(&judge.identity.principal),
                is_admin: judge.permits(Alter, Cluster),
            });
            audit_tokens(judge, asker, request);
            Ok(Review::None)
        }
        LoginCommand::Users(_) => needs(judge, Describe, Cluster),
        LoginCommand::Alter(changes) => {
            require_current_password(judge)?;
            let changes = changes.iter().map(|change| {
                let action = if change.credential.is_some() {
                    "SET_PASSWORD"
                } else {
                    "DELETE_PASSWORD"
                };
                (
                    action,
                    format!("user:{}", change.user),
                    change.mechanism.name().to_owned(),
                )
            });
            judge.require_changes(Alter, changes)?;
            Ok(Review::None)
        }
    }
}

/// A connection outlives a change of its password, as in Kafka. A thief must not use it to create
/// new credentials.
fn require_current_password(judge: &mut Judge<'_>) -> Result<(), Denied> {
    if has_old_password(judge.image, &judge.identity.principal) {
        let rule = "the password was changed after this login".to_owned();
        return Err(judge.deny(Alter, Cluster, rule));
    }
    Ok(())
}

/// `login::tokens` refuses by the same rule, with errors that hide other users' tokens.
fn audit_tokens(judge: &mut Judge<'_>, asker: &Asker, request: &TokenRequest) {
    debug_assert!(
        Arc::ptr_eq(&asker.principal, &judge.identity.principal),
        "the guard names the asker, not the client"
    );
    let (user, change) = match request {
        TokenRequest::List => return,
        TokenRequest::Create(new) => (new.user.as_deref(), None),
        TokenRequest::Store(parcel) => (None, minted(parcel).map(|view| ("CREATE_TOKEN", view))),
        TokenRequest::Revoke(id) => (
            None,
            judge
                .image
                .token(id)
                .map(|token| ("REVOKE_TOKEN", &token.view)),
        ),
    };
    let user = user
        .or(change.map(|(_, view)| &*view.user))
        .unwrap_or(&asker.principal.user);
    if !manages(asker, user) {
        judge.deny(
            CreateTokens,
            Cluster,
            "this login may not manage the tokens of that user".to_owned(),
        );
    } else if let Some((action, view)) = change {
        let decision = match asker.is_admin {
            true => judge.decide(Alter, Cluster),
            false => Decision::Allowed("the user's own token"),
        };
        let detail = format!(
            "user={user} roles={} expires={}",
            view.roles.join(","),
            date_text(view.expires_ms)
        );
        judge.change((action, format!("token:{}", view.id)), decision, detail);
    }
}

pub(super) fn acl(judge: &mut Judge<'_>, command: &AclCommand) -> Ruling {
    match command {
        AclCommand::Describe(_) => judge.require(Describe, Cluster)?,
        AclCommand::Create(acls) => {
            require_current_password(judge)?;
            let changes = acls
                .iter()
                .map(|acl| ("CREATE_ACL", acl.resources(), acl.to_string()));
            judge.require_changes(Alter, changes)?;
        }
        AclCommand::Delete(filters) => {
            require_current_password(judge)?;
            let changes = filters
                .iter()
                .map(|filter| ("DELETE_ACLS", Cluster.to_string(), filter.to_string()));
            judge.require_changes(Alter, changes)?;
        }
    }
    Ok(Review::None)
}

fn altered_quota(change: &QuotaChange) -> (&'static str, String, String) {
    let parts = change.entity.parts().map(|(kind, whom)| match whom {
        Whom::Named(name) => format!("{}:{name}", kind.name()),
        Whom::Others => format!("{}:<default>", kind.name()),
    });
    let values = change.values.iter().map(|(key, value)| match value {
        Some(value) => format!("{key}={value}"),
        None => format!("-{key}"),
    });
    (
        "ALTER_QUOTAS",
        Vec::from_iter(parts).join(" "),
        Vec::from_iter(values).join(" "),
    )
}
