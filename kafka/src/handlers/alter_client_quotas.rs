//! `AlterClientQuotas` (49).
//!
//! Owns: which parts make an entity.
//! Never: validates names, keys and values of quotas; the metadata does.
//! Invariants: one result per distinct entity, in the order of their first mention.
//! Source: docs/design/kafka.md#quotas; KIP-546, KIP-612.

use std::collections::BTreeMap;

use api::error::MetadataError;
use api::quota::{EntityType, QuotaChange, QuotaEntity, Whom};
use api::{QuotaCommand, QuotaReply, Reply, SessionError};

use super::values;
use crate::codec::message::alter_client_quotas_request::EntryData;
use crate::codec::message::alter_client_quotas_response::{
    EntityData, EntryData as AlteredEntryData,
};
use crate::codec::message::{AlterClientQuotasRequest, AlterClientQuotasResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Step};

/// Types and names as they were sent; of a type that is named twice the last name counts, as in Kafka.
type Parts = BTreeMap<StrBytes, Option<StrBytes>>;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: AlterClientQuotasRequest = call.decode(request)?;
    let mut mentions: BTreeMap<Parts, u32> = BTreeMap::new();
    for entry in &body.entries {
        *mentions.entry(parts(entry)).or_default() += 1;
    }
    let mut entities = Vec::with_capacity(mentions.len());
    let mut refused = Vec::with_capacity(mentions.len());
    let mut changes = Vec::with_capacity(mentions.len());
    for entry in &body.entries {
        let parts = parts(entry);
        let outcome = match mentions.remove(&parts) {
            None => continue, // not its first mention
            Some(1) => change(entry, &parts),
            Some(_) => Err(bad("the request names this entity twice")),
        };
        entities.push(parts);
        refused.push(outcome.as_ref().err().cloned());
        changes.extend(outcome);
    }
    let command = (!changes.is_empty()).then_some(QuotaCommand::Alter {
        changes,
        validate_only: body.validate_only,
    });
    gather::ask_rest(
        call,
        refused,
        command,
        unpack_reply,
        move |call, outcomes| {
            let entries = entities.into_iter().zip(outcomes);
            let entries = entries
                .map(|(parts, outcome)| altered(parts, outcome))
                .collect();
            call.respond(&build!(AlterClientQuotasResponse { entries }))
        },
    )
}

fn bad(message: impl Into<String>) -> Refusal {
    Refusal::new(Code::InvalidRequest, message)
}

fn parts(entry: &EntryData) -> Parts {
    let parts = entry.entity.iter();
    parts
        .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
        .collect()
}

fn change(entry: &EntryData, parts: &Parts) -> Result<QuotaChange, Refusal> {
    let values = entry.ops.iter().map(|operation| {
        let value = (!operation.remove).then_some(operation.value);
        (values::text(&operation.key), value)
    });
    Ok(QuotaChange {
        entity: entity(parts)?,
        values: values.collect(),
    })
}

fn entity(parts: &Parts) -> Result<QuotaEntity, Refusal> {
    let (mut user, mut client_id, mut address) = (None, None, None);
    for (name, whom) in parts {
        let whom = match whom {
            Some(name) => Whom::Named(values::text(name)),
            None => Whom::Others,
        };
        match EntityType::parse(name) {
            Some(EntityType::User) => user = Some(whom),
            Some(EntityType::ClientId) => client_id = Some(whom),
            Some(EntityType::Address) => address = Some(whom),
            None => {
                let name = name.as_str();
                return Err(bad(format!(
                    "there are no quotas for the entity type {name}"
                )));
            }
        }
    }
    match (user, client_id, address) {
        (Some(user), Some(client_id), None) => Ok(QuotaEntity::Client { user, client_id }),
        (Some(user), None, None) => Ok(QuotaEntity::User(user)),
        (None, Some(client_id), None) => Ok(QuotaEntity::ClientId(client_id)),
        (None, None, Some(address)) => Ok(QuotaEntity::Address(address)),
        (None, None, None) => Err(bad(
            "the entity has neither a user nor a client-id nor an ip",
        )),
        (_, _, Some(_)) => Err(bad("an ip is combined with neither a user nor a client-id")),
    }
}

fn unpack_reply(reply: Reply) -> Option<Vec<Result<(), MetadataError>>> {
    let Reply::Quota(QuotaReply::Altered(outcomes)) = reply else {
        return None;
    };
    Some(outcomes)
}

fn altered(parts: Parts, outcome: Result<Result<(), MetadataError>, Refusal>) -> AlteredEntryData {
    let (error_code, error_message) = match outcome {
        Ok(result) => values::outcome(&result, error_map::metadata),
        Err(refusal) => (
            refusal.code.to_wire(),
            Some(StrBytes::from(refusal.message)),
        ),
    };
    let parts = parts.into_iter().map(|(entity_type, entity_name)| {
        build!(EntityData {
            entity_type,
            entity_name,
        })
    });
    build!(AlteredEntryData {
        error_code,
        error_message,
        entity: parts.collect(),
    })
}
