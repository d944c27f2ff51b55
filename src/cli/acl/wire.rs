//! The requests that read and change ACLs.
//!
//! Owns: the translation between entries and Kafka's messages.
//! Never: skips an entry that it does not understand: it might be a deny.
//! Invariants: a deletion names each entry exactly.
//! Source: KIP-140.

use std::collections::BTreeSet;

use api::access::{Operation, Policy, ResourceKind};
use api::acl::{Acl, Pattern, Permission};
use kafka_wire::create_acls_request::{AclCreation, CreateAclsRequest};
use kafka_wire::delete_acls_request::{DeleteAclsFilter, DeleteAclsRequest};
use kafka_wire::describe_acls_request::DescribeAclsRequest;
use kafka_wire::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_wire::metadata_request::MetadataRequest;

use super::super::client::Cluster;
use super::super::failure::{Failure, Kind};
use super::super::{topic, wire_error};

/// In a filter: every value.
const ANY: i8 = 1;
/// The type of resource that has the configs of a broker.
const BROKER_RESOURCE: i8 = 4;

/// Every entry, the members of roles included.
pub(in crate::cli) fn entries(cluster: &mut Cluster) -> Result<Vec<Acl>, Failure> {
    let mut acls = BTreeSet::new();
    for kind in [ANY, ResourceKind::User.number()] {
        let mut request = DescribeAclsRequest::default();
        request.resource_type_filter = kind;
        (
            request.pattern_type_filter,
            request.operation,
            request.permission_type,
        ) = (ANY, ANY, ANY);
        (
            request.resource_name_filter,
            request.principal_filter,
            request.host_filter,
        ) = (None, None, None);
        let response = cluster.any().call(&request)?;
        wire_error::check_with(
            response.error_code,
            response.error_message.as_deref(),
            "reading ACLs",
        )?;
        let each = response
            .resources
            .iter()
            .flat_map(|resource| resource.acls.iter().map(move |acl| entry(resource, acl)));
        let unknown = || {
            Failure::new(
                Kind::Failed,
                "the broker has an ACL entry of an unknown form",
            )
            .fix("use the rapidmq of the broker's release")
        };
        acls.extend(each.collect::<Option<Vec<_>>>().ok_or_else(unknown)?);
    }
    Ok(acls.into_iter().collect())
}

pub(super) fn create(cluster: &mut Cluster, acls: &[Acl]) -> Result<(), Failure> {
    let mut request = CreateAclsRequest::default();
    for acl in acls {
        let mut creation = AclCreation::default();
        creation.resource_type = acl.kind.number();
        creation.resource_name = acl.name.as_str().into();
        creation.resource_pattern_type = acl.pattern.number();
        creation.principal = acl.principal.as_str().into();
        creation.host = acl.host.as_str().into();
        creation.operation = acl.operation.number();
        creation.permission_type = acl.permission.number();
        request.creations.push(creation);
    }
    for (result, acl) in cluster.any().call(&request)?.results.iter().zip(acls) {
        wire_error::check_with(
            result.error_code,
            result.error_message.as_deref(),
            &format!("adding `{acl}`"),
        )?;
    }
    Ok(())
}

/// Returns the entries that existed.
pub(super) fn delete(cluster: &mut Cluster, acls: Vec<Acl>) -> Result<Vec<Acl>, Failure> {
    let mut request = DeleteAclsRequest::default();
    for acl in &acls {
        let mut filter = DeleteAclsFilter::default();
        filter.resource_type_filter = acl.kind.number();
        filter.resource_name_filter = Some(acl.name.as_str().into());
        filter.pattern_type_filter = acl.pattern.number();
        filter.principal_filter = Some(acl.principal.as_str().into());
        filter.host_filter = Some(acl.host.as_str().into());
        filter.operation = acl.operation.number();
        filter.permission_type = acl.permission.number();
        request.filters.push(filter);
    }
    let mut removed = Vec::new();
    for (result, acl) in cluster
        .any()
        .call(&request)?
        .filter_results
        .iter()
        .zip(acls)
    {
        wire_error::check_with(
            result.error_code,
            result.error_message.as_deref(),
            &format!("removing `{acl}`"),
        )?;
        removed.extend((!result.matching_acls.is_empty()).then_some(acl));
    }
    Ok(removed)
}

/// The broker's authorization settings.
pub(super) fn policy(cluster: &mut Cluster) -> Result<Policy, Failure> {
    let mut request = MetadataRequest::default();
    request.topics = Some(Vec::new());
    // Every broker names itself as the controller, and describes only its own configs.
    let broker = cluster.any().call(&request)?.controller_id.to_string();
    let configs = topic::described_configs(cluster, BROKER_RESOURCE, &broker)?;
    let value = |key: &str| {
        configs
            .iter()
            .find(|config| config.name.as_str() == key)?
            .value
            .as_deref()
    };
    Ok(Policy {
        is_enforced: true,
        super_users: Policy::users_of(value("super.users").unwrap_or_default()),
        allows_if_none: value("allow.everyone.if.no.acl.found") == Some("true"),
    })
}

fn entry(resource: &DescribeAclsResource, acl: &AclDescription) -> Option<Acl> {
    Some(Acl {
        kind: ResourceKind::from_number(resource.resource_type)?,
        pattern: Pattern::from_number(resource.pattern_type)?,
        name: resource.resource_name.as_str().to_owned(),
        principal: acl.principal.as_str().to_owned(),
        host: acl.host.as_str().to_owned(),
        operation: Operation::from_number(acl.operation)?,
        permission: Permission::from_number(acl.permission_type)?,
    })
}
