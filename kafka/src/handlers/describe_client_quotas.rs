//! `DescribeClientQuotas` (48).
//!
//! Owns: validation of filters.
//! Never: knows which quotas there are.
//! Invariants: a filter that makes no sense is refused as a whole.
//! Source: docs/design/kafka.md#quotas; KIP-546, KIP-612.

use api::access::Operation;
use api::quota::{EntityType, PartFilter, QuotaEntry, QuotaFilter, Whom};
use api::{QuotaCommand, QuotaReply, Reply, SessionError};

use super::values;
use crate::codec::message::describe_client_quotas_request::ComponentData;
use crate::codec::message::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use crate::codec::message::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};
use crate::codec::{StrBytes, build};
use crate::error_map::Code;
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Step};

/// How a part of an entity is matched.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

pub(super) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    if let Some(denial) = call.denial(Operation::DescribeConfigs) {
        let response = build!(DescribeClientQuotasResponse {
            error_code: denial.code.to_wire(),
            error_message: Some(denial.message.into()),
            entries: None,
        });
        return call.respond(&response).map(Step::Done);
    }
    let body: DescribeClientQuotasRequest = call.decode(request)?;
    let filter = match filter(&body) {
        Ok(filter) => filter,
        Err(refusal) => {
            let response = build!(DescribeClientQuotasResponse {
                error_code: refusal.code.to_wire(),
                error_message: Some(StrBytes::from(refusal.message)),
                entries: None,
            });
            return call.respond(&response).map(Step::Done);
        }
    };
    let command = QuotaCommand::Describe(filter);
    Ok(gather::ask(call, command, move |call, reply| {
        let Reply::Quota(QuotaReply::Described(entries)) = reply else {
            return Err(call.unexpected());
        };
        let entries = entries.into_iter().map(entry).collect();
        call.respond(&build!(DescribeClientQuotasResponse {
            // Kafka sends an empty message here, and null elsewhere.
            error_message: Some(StrBytes::default()),
            entries: Some(entries),
        }))
    }))
}

fn filter(body: &DescribeClientQuotasRequest) -> Result<QuotaFilter, Refusal> {
    let mut parts: Vec<(EntityType, PartFilter)> = Vec::new();
    for component in &body.components {
        let name = component.entity_type.as_str();
        let bad = |message: String| Refusal::new(Code::InvalidRequest, message);
        if name.is_empty() {
            return Err(bad("an entity type is empty".to_owned()));
        }
        let kind = EntityType::parse(name).ok_or_else(|| {
            let message = format!("there are no quotas for the entity type {name}");
            Refusal::new(Code::UnsupportedVersion, message)
        })?;
        if parts.iter().any(|(other, _)| *other == kind) {
            return Err(bad(format!("the filter names entity type {name} twice")));
        }
        parts.push((kind, part(component)?));
    }
    let has_address = parts.iter().any(|(kind, _)| *kind == EntityType::Address);
    if has_address && parts.len() > 1 {
        let message = "quotas of an ip have neither a user nor a client-id";
        return Err(Refusal::new(Code::InvalidRequest, message));
    }
    Ok(QuotaFilter {
        parts,
        is_strict: body.strict,
    })
}

fn part(component: &ComponentData) -> Result<PartFilter, Refusal> {
    let bad = |message: &str| Err(Refusal::new(Code::InvalidRequest, message));
    match (component.match_type, &component.match_) {
        (EXACT, Some(name)) => Ok(PartFilter::Exactly(Whom::Named(values::text(name)))),
        (EXACT, None) => bad("an exact match needs a name"),
        (DEFAULT, None) => Ok(PartFilter::Exactly(Whom::Others)),
        (ANY, None) => Ok(PartFilter::Any),
        (DEFAULT | ANY, Some(_)) => bad("only an exact match has a name"),
        (other, _) => bad(&format!("match type {other} has no meaning")),
    }
}

fn entry((entity, quotas): QuotaEntry) -> EntryData {
    let parts = entity.parts().map(|(kind, whom)| {
        build!(EntityData {
            entity_type: StrBytes::from(kind.name()),
            entity_name: match whom {
                Whom::Others => None,
                Whom::Named(name) => Some(StrBytes::from(name.clone())),
            },
        })
    });
    let quotas = quotas.into_iter().map(|(quota, rate)| {
        build!(ValueData {
            key: StrBytes::from(quota.name()),
            value: rate.get(),
        })
    });
    build!(EntryData {
        entity: parts.collect(),
        values: quotas.collect(),
    })
}
