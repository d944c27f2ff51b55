//! `DescribeAcls` (29), `CreateAcls` (30) and `DeleteAcls` (31).
//!
//! Owns: the numbers that mean "any" and "match" in filters; the grouping of entries by resource.
//! Never: guesses what an unknown number means: the element is refused.
//! Invariants: one result per entry or filter, in the order of the request.
//! Source: KIP-140, KIP-290, KIP-373.

use api::access::{Operation, ResourceKind};
use api::acl::{Acl, AclFilter, Pattern, PatternFilter, Permission};
use api::error::MetadataError;
use api::{AclCommand, AclReply, Reply, SessionError};

use super::values;
use crate::codec::message::create_acls_request::AclCreation;
use crate::codec::message::create_acls_response::AclCreationResult;
use crate::codec::message::delete_acls_request::DeleteAclsFilter;
use crate::codec::message::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use crate::codec::message::describe_acls_response::{AclDescription, DescribeAclsResource};
use crate::codec::message::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};
use crate::codec::{StrBytes, build};
use crate::error_map::{self, Code};
use crate::frame::Request;
use crate::gather::{self, Call, Refusal, Step};

/// In a filter: every value of the field.
const ANY: i8 = 1;
/// In a filter: every pattern that applies to the name.
const MATCH: i8 = 2;

pub(super) fn describe(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DescribeAclsRequest = call.decode(request)?;
    let filter = filter(&build!(DeleteAclsFilter {
        resource_type_filter: body.resource_type_filter,
        resource_name_filter: body.resource_name_filter,
        pattern_type_filter: body.pattern_type_filter,
        principal_filter: body.principal_filter,
        host_filter: body.host_filter,
        operation: body.operation,
        permission_type: body.permission_type,
    }));
    let (refused, mut filters) = split([filter]);
    let take = |reply| match reply {
        Reply::Acl(AclReply::Described(result)) => Some(vec![result]),
        _ => None,
    };
    gather::ask_rest(
        call,
        refused,
        filters.pop().map(AclCommand::Describe),
        take,
        |call, mut outcomes| {
            let (acls, error_code, error_message) =
                unpack(outcomes.pop().ok_or_else(|| call.unexpected())?);
            let by_resource =
                acls.chunk_by(|a, b| (a.kind, a.pattern, &a.name) == (b.kind, b.pattern, &b.name));
            let resources = by_resource.filter_map(resource).collect();
            call.respond(&build!(DescribeAclsResponse {
                error_code,
                error_message,
                resources
            }))
        },
    )
}

pub(super) fn create(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: CreateAclsRequest = call.decode(request)?;
    let (refused, acls) = split(body.creations.iter().map(entry));
    let command = (!acls.is_empty()).then_some(AclCommand::Create(acls));
    let take = |reply| match reply {
        Reply::Acl(AclReply::Created(each)) => Some(each),
        _ => None,
    };
    gather::ask_rest(call, refused, command, take, |call, outcomes| {
        let results = outcomes.into_iter().map(unpack);
        let results = results.map(|((), error_code, error_message)| {
            build!(AclCreationResult {
                error_code,
                error_message
            })
        });
        call.respond(&build!(CreateAclsResponse {
            results: results.collect()
        }))
    })
}

pub(super) fn delete(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    let body: DeleteAclsRequest = call.decode(request)?;
    let (refused, filters) = split(body.filters.iter().map(filter));
    let command = (!filters.is_empty()).then_some(AclCommand::Delete(filters));
    let take = |reply| match reply {
        Reply::Acl(AclReply::Deleted(each)) => Some(each),
        _ => None,
    };
    gather::ask_rest(call, refused, command, take, |call, outcomes| {
        let results = outcomes
            .into_iter()
            .map(unpack)
            .map(|(acls, error_code, error_message)| {
                let matching_acls = acls.into_iter().map(deleted).collect();
                build!(DeleteAclsFilterResult {
                    error_code,
                    error_message,
                    matching_acls
                })
            });
        call.respond(&build!(DeleteAclsResponse {
            filter_results: results.collect()
        }))
    })
}

fn entry(creation: &AclCreation) -> Option<Acl> {
    Some(Acl {
        kind: ResourceKind::from_number(creation.resource_type)?,
        pattern: Pattern::from_number(creation.resource_pattern_type)?,
        name: values::text(&creation.resource_name),
        principal: values::text(&creation.principal),
        host: values::text(&creation.host),
        operation: Operation::from_number(creation.operation)?,
        permission: Permission::from_number(creation.permission_type)?,
    })
}

fn filter(wire: &DeleteAclsFilter) -> Option<AclFilter> {
    fn any_or<T>(number: i8, find: fn(i8) -> Option<T>) -> Option<Option<T>> {
        if number == ANY {
            Some(None)
        } else {
            find(number).map(Some)
        }
    }
    Some(AclFilter {
        kind: any_or(wire.resource_type_filter, ResourceKind::from_number)?,
        pattern: match wire.pattern_type_filter {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            number => PatternFilter::Exactly(Pattern::from_number(number)?),
        },
        name: values::optional_text(wire.resource_name_filter.as_ref()),
        principal: values::optional_text(wire.principal_filter.as_ref()),
        host: values::optional_text(wire.host_filter.as_ref()),
        operation: any_or(wire.operation, Operation::from_number)?,
        permission: any_or(wire.permission_type, Permission::from_number)?,
    })
}

/// A refusal for each element that was not understood, and the other elements.
fn split<T>(elements: impl IntoIterator<Item = Option<T>>) -> (Vec<Option<Refusal>>, Vec<T>) {
    let unknown = || {
        Refusal::new(
            Code::InvalidRequest,
            "resource type, pattern type, operation or permission has no meaning here",
        )
    };
    let elements = Vec::from_iter(elements);
    let refused = elements
        .iter()
        .map(|element| element.is_none().then(unknown))
        .collect();
    (refused, elements.into_iter().flatten().collect())
}

/// The value, error code and message of one element.
fn unpack<T: Default>(
    outcome: Result<Result<T, MetadataError>, Refusal>,
) -> (T, i16, Option<StrBytes>) {
    let refusal =
        |error: MetadataError| Refusal::new(error_map::metadata(&error), error.to_string());
    match outcome.and_then(|result| result.map_err(refusal)) {
        Ok(value) => (value, Code::None.to_wire(), None),
        Err(refusal) => (
            T::default(),
            refusal.code.to_wire(),
            Some(refusal.message.into()),
        ),
    }
}

fn resource(acls: &[Acl]) -> Option<DescribeAclsResource> {
    let first = acls.first()?;
    let acls = acls.iter().map(|acl| {
        build!(AclDescription {
            principal: acl.principal.as_str().into(),
            host: acl.host.as_str().into(),
            operation: acl.operation.number(),
            permission_type: acl.permission.number(),
        })
    });
    Some(build!(DescribeAclsResource {
        resource_type: first.kind.number(),
        resource_name: first.name.as_str().into(),
        pattern_type: first.pattern.number(),
        acls: acls.collect(),
    }))
}

fn deleted(acl: Acl) -> DeleteAclsMatchingAcl {
    build!(DeleteAclsMatchingAcl {
        error_message: None,
        resource_type: acl.kind.number(),
        resource_name: acl.name.into(),
        pattern_type: acl.pattern.number(),
        principal: acl.principal.into(),
        host: acl.host.into(),
        operation: acl.operation.number(),
        permission_type: acl.permission.number(),
    })
}
