//! The authorization queries available to a rule.
//!
//! Owns: [`Judge`]; taking refused elements out of a command, and putting their answers into its reply.
//! Never: knows what a command needs; `rules` does.
//! Invariants: each refusal of a resource that the client named is audited; filtering a list is
//! not.
//! Source: ADR-0022.

use api::access::{Denied, Operation, Resource};
use api::audit::{AuditEntry, AuditResult};
use api::metadata::TopicKey;
use model::meter::table::ShardMeters;
use model::time::Now;

use super::passport::Identity;
use crate::audit::Outbox;
use crate::config::BrokerConfig;
use crate::metadata::Image;
use crate::metadata::acls::Decision;

/// The rights of one caller at one moment.
pub(super) struct Judge<'a> {
    pub(super) now: Now,
    pub(super) image: &'a Image,
    pub(super) config: &'a BrokerConfig,
    pub(super) identity: &'a Identity,
    pub(super) outbox: &'a mut Outbox,
    pub(super) meters: &'a ShardMeters,
    /// The changes that the command is allowed to make, one for each of its remaining elements.
    pub(super) changes: Vec<AuditEntry>,
}

/// The answers of refused elements, with their indexes in the command.
#[derive(Debug)]
pub(super) struct Sifted<R>(Vec<(usize, R)>);

impl<'a> Judge<'a> {
    pub(super) fn decide(&self, operation: Operation, resource: Resource<'_>) -> Decision<'a> {
        self.image
            .acls()
            .decide(&self.identity.subject, operation, resource)
    }

    /// Whether the caller has a right. Nothing is audited.
    pub(super) fn permits(&self, operation: Operation, resource: Resource<'_>) -> bool {
        self.decide(operation, resource).is_allowed()
    }

    /// Whether the caller may know of a topic.
    pub(super) fn sees(&self, topic: &str) -> bool {
        self.permits(Operation::Describe, Resource::Topic(topic))
    }

    /// Demands a right.
    pub(super) fn require(
        &mut self,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<(), Denied> {
        self.enforce(self.decide(operation, resource), operation, resource)
            .map(drop)
    }

    /// Demands a right on the cluster or on a topic, as creating and deleting do.
    pub(super) fn require_either(
        &mut self,
        operation: Operation,
        topic: &str,
    ) -> Result<Decision<'a>, Denied> {
        let topic = Resource::Topic(topic);
        match self.decide(operation, Resource::Cluster) {
            decision if decision.is_allowed() => Ok(decision),
            _ => self.enforce(self.decide(operation, topic), operation, topic),
        }
    }

    /// Demands a right, and notes the change that it allows.
    pub(super) fn require_change(
        &mut self,
        operation: Operation,
        resource: Resource<'_>,
        detail: String,
    ) -> Result<(), Denied> {
        let decision = self.enforce(self.decide(operation, resource), operation, resource)?;
        self.change((operation.name(), resource.to_string()), decision, detail);
        Ok(())
    }

    /// Demands a right on the cluster for some changes, each with its action, resource and detail.
    pub(super) fn require_changes(
        &mut self,
        operation: Operation,
        changes: impl Iterator<Item = (&'static str, String, String)>,
    ) -> Result<(), Denied> {
        let decision = self.enforce(
            self.decide(operation, Resource::Cluster),
            operation,
            Resource::Cluster,
        )?;
        for (action, resource, detail) in changes {
            self.change((action, resource), decision, detail);
        }
        Ok(())
    }

    /// Audits a decision if it refuses.
    pub(super) fn enforce(
        &mut self,
        decision: Decision<'a>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<Decision<'a>, Denied> {
        match decision.is_allowed() {
            true => Ok(decision),
            false => Err(self.deny(operation, resource, decision.to_string())),
        }
    }

    /// Refuses, whatever the ACLs say.
    pub(super) fn deny(
        &mut self,
        operation: Operation,
        resource: Resource<'_>,
        rule: String,
    ) -> Denied {
        debug_assert!(!rule.is_empty(), "the audit log says why");
        self.meters.denied.add(1);
        let event = self.identity.event(
            (operation.name(), resource.to_string()),
            AuditResult::Denied,
            rule,
        );
        self.outbox.note(self.now, event);
        Denied {
            operation,
            kind: resource.kind(),
        }
    }

    /// Audits an allowed action that does not wait for the audit log.
    pub(super) fn note(
        &mut self,
        operation: Operation,
        resource: Resource<'_>,
        decision: Decision<'_>,
    ) {
        debug_assert!(
            decision.is_allowed(),
            "a refusal is never audited as allowed"
        );
        let event = self.identity.event(
            (operation.name(), resource.to_string()),
            AuditResult::Allowed,
            decision.to_string(),
        );
        self.outbox.note(self.now, event);
    }

    /// Notes a change: an action and its resource.
    pub(super) fn change(
        &mut self,
        what: (&'static str, String),
        decision: Decision<'_>,
        detail: String,
    ) {
        assert!(decision.is_allowed(), "a refused change is a denial");
        let event = self
            .identity
            .event(what, AuditResult::Allowed, decision.to_string());
        self.changes.push(AuditEntry {
            event,
            detail,
            time: self.now.wall,
            count: 1,
        });
    }

    /// The name used for authorization; `None` for an id that no topic has.
    pub(super) fn name_of<'k>(&self, key: &'k TopicKey) -> Option<&'k str>
    where
        'a: 'k,
    {
        match key {
            TopicKey::Name(name) => Some(name),
            TopicKey::Id(_) => self.image.identify(key).map(|(name, _)| name),
        }
    }
}

impl<R> Sifted<R> {
    /// Takes out the elements for which `refuse` has an answer.
    pub(super) fn of<T>(elements: &mut Vec<T>, mut refuse: impl FnMut(&T) -> Option<R>) -> Self {
        let mut refused = Vec::new();
        let mut places = 0..;
        elements.retain(|element| {
            let refusal = places.next().zip(refuse(element));
            let stays = refusal.is_none();
            refused.extend(refusal);
            stays
        });
        Self(refused)
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Puts the answers of the refused elements between those of the others.
    pub(super) fn restore(self, answers: &mut Vec<R>) {
        debug_assert!(
            self.0.is_sorted_by(|a, b| a.0 < b.0),
            "refusals are in the order of the command"
        );
        let mut others = std::mem::take(answers).into_iter();
        for (place, refusal) in self.0 {
            answers.extend(others.by_ref().take(place - answers.len()));
            answers.push(refusal);
        }
        answers.extend(others);
    }
}
