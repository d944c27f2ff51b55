//! The verdicts of the guard that no reply carries.
//!
//! Owns: the bit fields of authorized operations; the refusal of requests that need a right before any command.
//! Never: decides (V2).
//! Invariants: without a guard the client has every right.
//! Source: KIP-430; docs/rights.md#what-each-api-needs.

use api::access::{Operation, Resource};

use crate::error_map;
use crate::gather::{Call, Refusal};

/// The bit field when the client did not ask for it.
pub(super) const NOT_ASKED: i32 = i32::MIN;

impl Call<'_> {
    /// Whether the client has a right.
    pub(super) fn permits(&self, operation: Operation, resource: Resource<'_>) -> bool {
        let guard = self.context.authorizer.as_ref();
        guard.is_none_or(|guard| guard.permits(self.context.connection, operation, resource))
    }

    /// The bit field of the client's operations on a resource.
    pub(super) fn operations(&self, resource: Resource<'_>) -> i32 {
        if resource == Resource::Cluster && !self.permits(Operation::Describe, resource) {
            return 0;
        }
        let operations = resource.kind().operations().iter();
        let permitted = operations.filter(|operation| self.permits(**operation, resource));
        permitted.fold(0, |bits, operation| bits | 1 << operation.number())
    }

    /// The refusal of a client that lacks a right on the cluster.
    pub(super) fn denial(&self, operation: Operation) -> Option<Refusal> {
        self.denial_on(operation, Resource::Cluster)
    }

    /// The refusal of a client that lacks a right. It is audited.
    pub(super) fn denial_on(
        &self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<Refusal> {
        let guard = self.context.authorizer.as_ref()?;
        let denied = guard
            .require(self.now, self.context.connection, operation, resource)
            .err()?;
        Some(Refusal::new(error_map::denied(denied), denied.to_string()))
    }
}
