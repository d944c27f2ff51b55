//! Cached authorization of a connection, so that an append or a fetch costs one short search.
//!
//! Owns: [`Identity`] and [`Passport`].
//! Never: remembers a refusal, or a topic that does not exist: a client could invent names without end.
//! Invariants: a stamp is valid only while its edition is the guard's.
//! Source: ADR-0022.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use api::access::{Operation, Principal, Proof};
use api::audit::{AuditEvent, AuditResult};
use api::metadata::TopicKey;
use api::partition::Append;

use crate::metadata::acls::Subject;

/// A principal as one edition of the metadata sees it.
#[derive(Debug)]
pub(super) struct Identity {
    pub(super) principal: Arc<Principal>,
    pub(super) subject: Subject,
    pub(super) edition: u64,
}

/// One connection.
#[derive(Debug)]
pub(super) struct Passport {
    pub(super) identity: Rc<Identity>,
    topics: BTreeMap<TopicKey, Stamps>,
    /// The transactional id that it was last allowed to write with, and in which edition.
    pub(super) transaction: Option<(String, u64)>,
}

/// The editions in which a topic was last allowed; zero for never.
#[derive(Debug)]
struct Stamps {
    name: Rc<str>,
    read: u64,
    write: u64,
}

impl Identity {
    /// An event of this principal.
    pub(super) fn event(
        &self,
        (action, resource): (&'static str, String),
        result: AuditResult,
        rule: String,
    ) -> AuditEvent {
        AuditEvent {
            principal: self.principal.to_string(),
            address: self.principal.address,
            action,
            resource,
            result,
            rule,
        }
    }

    /// How it logged in, for the audit log.
    pub(super) fn proof(&self) -> &'static str {
        match self.principal.proof {
            Proof::None => "listener without logins",
            Proof::Password => "password",
            Proof::Certificate => "certificate",
            Proof::Bearer => "token of an identity provider",
            Proof::AccessToken => "access token",
            Proof::Broker => "the broker itself",
        }
    }
}

impl Passport {
    pub(super) const fn new(identity: Rc<Identity>) -> Self {
        Self {
            identity,
            topics: BTreeMap::new(),
            transaction: None,
        }
    }

    pub(super) fn topic_count(&self) -> usize {
        self.topics.len()
    }

    pub(super) fn has_topic(&self, key: &TopicKey) -> bool {
        self.topics.contains_key(key)
    }

    /// Whether such an append was allowed in this edition.
    #[inline]
    pub(super) fn may_append(&self, append: &Append, edition: u64) -> bool {
        debug_assert!(
            edition > 0,
            "edition zero would match a topic that was only read"
        );
        let has_transaction = || match (&self.transaction, &append.transaction) {
            (Some((id, allowed)), Some(membership)) => *allowed == edition && *id == membership.id,
            (None, _) | (_, None) => false,
        };
        self.topics
            .get(&append.topic)
            .is_some_and(|stamps| stamps.write == edition)
            && (!append.info.is_transactional || has_transaction())
    }

    /// The name of a topic, if reading it was allowed in this edition.
    pub(super) fn readable(&self, key: &TopicKey, edition: u64) -> Option<&Rc<str>> {
        debug_assert!(
            edition > 0,
            "edition zero would match a topic that was only written"
        );
        let stamps = self.topics.get(key).filter(|stamps| stamps.read == edition);
        stamps.map(|stamps| &stamps.name)
    }

    /// Remembers that reading or writing a topic is allowed. Returns whether that is its first use.
    pub(super) fn stamp(&mut self, key: &TopicKey, name: &str, operation: Operation) -> bool {
        assert!(matches!(operation, Operation::Read | Operation::Write));
        debug_assert!(
            !matches!(key, TopicKey::Name(own) if own != name),
            "a long poll is reviewed under the name that was authorized"
        );
        let unused = || Stamps {
            name: name.into(),
            read: 0,
            write: 0,
        };
        let stamps = self.topics.entry(key.clone()).or_insert_with(unused);
        let stamp = if operation == Operation::Read {
            &mut stamps.read
        } else {
            &mut stamps.write
        };
        debug_assert!(*stamp <= self.identity.edition, "a stamp never gets older");
        std::mem::replace(stamp, self.identity.edition) == 0
    }
}
