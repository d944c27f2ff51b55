//! ACL evaluation: the single function that allows or denies.
//!
//! Owns: [`Subject`] and [`Decision`].
//! Never: looks at whether a resource exists (V3).
//! Invariants: a deny ends the search, whichever pattern holds it; the order of entries does not matter.
//! Source: KIP-11, KIP-679; ADR-0022.

use std::fmt;
use std::net::IpAddr;

use api::access::{Operation, Policy, Principal, Proof, Resource, ResourceKind};
use api::acl::{ADMIN, Acl, Pattern, Permission, ROLE, USER, WILDCARD};
use api::audit::AUDIT_TOPIC;

use super::super::Image;
use super::{AclTable, Holders, ROLES_PER_USER_MAX, built_in_operations, held};

/// A principal with its roles looked up. It is valid until users or ACLs change.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The principals whose entries count: the user, `User:*` and each role.
    names: Vec<String>,
    /// The roles that an access token is limited to; empty without a limit.
    scope: Vec<String>,
    address: IpAddr,
    /// The decision that holds for every resource, if there is one.
    standing: Option<Decision<'static>>,
    allows_if_none: bool,
}

/// An answer and its reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision<'a> {
    /// This entry allows or denies it.
    Entry(&'a Acl),
    /// This built-in role allows it.
    Role(&'a str),
    /// It is allowed for this reason.
    Allowed(&'static str),
    /// It is refused for this reason.
    Refused(&'static str),
}

const NO_ENTRY: Decision<'static> = Decision::Refused("no entry and no role allows it");
const OUT_OF_SCOPE: Decision<'static> = Decision::Refused("the roles of the token do not allow it");
const UNNAMED: Decision<'static> = Decision::Allowed("acl.allow-if-none");

/// An address, or a network such as `10.0.0.0/8`.
#[derive(Clone, Copy, Debug)]
pub struct Network {
    address: IpAddr,
    host_bits: u32,
}

impl Image {
    /// Whether the login of a principal still holds.
    #[must_use]
    pub fn knows(&self, principal: &Principal) -> bool {
        match principal.proof {
            Proof::Password | Proof::AccessToken => {
                let is_revoked = principal
                    .token
                    .as_ref()
                    .is_some_and(|id| self.token(id).is_none());
                self.user(&principal.user).is_some() && !is_revoked
            }
            Proof::None | Proof::Certificate | Proof::Bearer | Proof::Broker => true,
        }
    }

    /// Looks a principal up. One whose login was removed has no right.
    #[must_use]
    pub fn subject(&self, policy: &Policy, principal: &Principal) -> Subject {
        let mut subject = self.acls.subject(policy, principal);
        if !self.knows(principal) {
            subject.standing = Some(Decision::Refused("the login was removed"));
        }
        subject
    }
}

impl AclTable {
    /// Looks the roles of a principal up.
    #[must_use]
    pub fn subject(&self, policy: &Policy, principal: &Principal) -> Subject {
        let address = principal.address;
        let mut names = vec![
            format!("{USER}{}", principal.user),
            format!("{USER}{WILDCARD}"),
        ];
        let given = names.iter().flat_map(|name| held(&self.memberships, name));
        let given = given.filter(|acl| is_from(acl, address));
        let given: Vec<String> = given.map(|acl| acl.name.clone()).collect();
        debug_assert!(
            given.iter().all(|name| name.starts_with(ROLE)),
            "a membership never gives the rights of another user"
        );
        debug_assert!(
            given.len() <= 2 * ROLES_PER_USER_MAX,
            "roles come from the user and the wildcard only"
        );
        names.extend(given);
        let own = principal.roles.iter().take(ROLES_PER_USER_MAX);
        let mut scope: Vec<String> = own.map(|role| format!("{ROLE}{role}")).collect();
        // The roles of an access token limit its user. Those of every other login add to the user's.
        if principal.proof != Proof::AccessToken {
            names.append(&mut scope);
        }
        names.sort_unstable();
        names.dedup();
        let standing = if !policy.is_enforced {
            Some(Decision::Allowed("no listener has logins"))
        } else if principal.proof == Proof::Broker {
            Some(Decision::Allowed("the broker itself"))
        } else if policy
            .super_users
            .iter()
            .any(|user| **user == *principal.user)
        {
            Some(Decision::Allowed("super-users"))
        } else {
            roles(&names)
                .any(|role| role == ADMIN)
                .then_some(Decision::Role(ADMIN))
        };
        debug_assert!(
            scope.is_empty() || principal.proof == Proof::AccessToken,
            "only an access token has a scope"
        );
        let allows_if_none = policy.allows_if_none;
        Subject {
            names,
            scope,
            address,
            standing,
            allows_if_none,
        }
    }

    /// Decides whether a subject may do something.
    #[must_use]
    pub fn decide<'a>(
        &'a self,
        subject: &'a Subject,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Decision<'a> {
        let search = |names| self.search(names, subject.address, operation, resource);
        let is_open = || {
            subject.allows_if_none
                && resource != Resource::Topic(AUDIT_TOPIC)
                && self
                    .covering(resource.kind(), resource.name())
                    .next()
                    .is_none()
        };
        subject.conclude(search, is_open)
    }

    /// Decides whether a subject may write to at least one topic.  spec: KIP-679
    #[must_use]
    pub fn decide_any_write<'a>(&'a self, subject: &'a Subject) -> Decision<'a> {
        let search = |names| self.search_any_write(names, subject.address);
        let is_open =
            || subject.allows_if_none && self.covering(ResourceKind::Topic, "").next().is_none();
        subject.conclude(search, is_open)
    }

    fn search<'a>(
        &'a self,
        names: &'a [String],
        address: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<Decision<'a>> {
        let holders = self.covering(resource.kind(), resource.name());
        let mut allow = None;
        for acl in holders.flat_map(|holders| applying(holders, names, address, operation)) {
            debug_assert_eq!(acl.kind, resource.kind(), "an entry is indexed by its kind");
            debug_assert!(
                acl.covers(resource.name()),
                "the index finds only entries that cover the name"
            );
            if acl.permission == Permission::Deny {
                return Some(Decision::Entry(acl));
            }
            // A right on "every topic" is not meant for the audit log.
            if resource != Resource::Topic(AUDIT_TOPIC) || acl.name == AUDIT_TOPIC {
                allow = allow.or(Some(Decision::Entry(acl)));
            }
        }
        let gives = |role: &&str| {
            built_in_operations(role, resource)
                .iter()
                .any(|given| implies(*given, operation))
        };
        allow.or_else(|| roles(names).find(gives).map(Decision::Role))
    }

    fn search_any_write<'a>(
        &'a self,
        names: &'a [String],
        address: IpAddr,
    ) -> Option<Decision<'a>> {
        let search =
            |name: &str| self.search(names, address, Operation::Write, Resource::Topic(name));
        // No topic has an empty name or a space in it. So only `*` and roles cover the first name, and only prefixes and
        // `*` cover a prefix that is followed by a space.
        search("").or_else(|| {
            let own = applying(&self.by_principal, names, address, Operation::Write);
            let allows = own.filter(|acl| {
                (acl.kind, acl.permission) == (ResourceKind::Topic, Permission::Allow)
            });
            let mut decisions = allows.filter_map(|acl| match acl.pattern {
                Pattern::Literal => search(&acl.name),
                Pattern::Prefixed => search(&format!("{} ", acl.name)),
            });
            decisions.find(|decision| decision.is_allowed())
        })
    }
}

impl Subject {
    /// The names of its roles.
    pub fn roles(&self) -> impl Iterator<Item = &str> {
        roles(&self.names)
    }

    /// Combines the blanket decision, the user's entries and a token's scope.
    fn conclude<'a>(
        &'a self,
        search: impl Fn(&'a [String]) -> Option<Decision<'a>>,
        is_open: impl Fn() -> bool,
    ) -> Decision<'a> {
        debug_assert!(self.scope.len() <= ROLES_PER_USER_MAX, "a scope is bounded");
        let decision = self.standing.or_else(|| search(&self.names));
        let decision = decision.unwrap_or_else(|| if is_open() { UNNAMED } else { NO_ENTRY });
        let is_limited = decision.is_allowed() && !self.scope.is_empty();
        match is_limited && !search(&self.scope).is_some_and(Decision::is_allowed) {
            true => OUT_OF_SCOPE,
            false => decision,
        }
    }
}

impl Decision<'_> {
    /// Whether the answer is yes.
    #[must_use]
    pub fn is_allowed(self) -> bool {
        match self {
            Self::Entry(acl) => acl.permission == Permission::Allow,
            Self::Role(_) | Self::Allowed(_) => true,
            Self::Refused(_) => false,
        }
    }
}

impl fmt::Display for Decision<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Entry(acl) => acl.fmt(f),
            Self::Role(role) => write!(f, "role {role}"),
            Self::Allowed(reason) | Self::Refused(reason) => f.write_str(reason),
        }
    }
}

impl Network {
    /// Reads it. Names of hosts are never looked up.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (address, length) = text
            .split_once('/')
            .map_or((text, None), |(address, length)| (address, Some(length)));
        let address: IpAddr = address.parse().ok()?;
        let bits: u32 = if address.is_ipv4() { 32 } else { 128 };
        let length = length.map_or(Ok(bits), str::parse).ok()?;
        let host_bits = bits.checked_sub(length)?;
        Some(Self {
            address: address.to_canonical(),
            host_bits,
        })
    }

    fn contains(self, address: IpAddr) -> bool {
        let difference = match (self.address, address.to_canonical()) {
            (IpAddr::V4(own), IpAddr::V4(other)) => u128::from(own.to_bits() ^ other.to_bits()),
            (IpAddr::V6(own), IpAddr::V6(other)) => own.to_bits() ^ other.to_bits(),
            (IpAddr::V4(_), IpAddr::V6(_)) | (IpAddr::V6(_), IpAddr::V4(_)) => return false,
        };
        difference.unbounded_shr(self.host_bits) == 0
    }
}

fn roles(names: &[String]) -> impl Iterator<Item = &str> {
    names.iter().filter_map(|name| name.strip_prefix(ROLE))
}

/// The entries of these principals that apply to an operation from an address.
fn applying<'a>(
    holders: &'a Holders,
    names: &'a [String],
    address: IpAddr,
    operation: Operation,
) -> impl Iterator<Item = &'a Acl> {
    let concerns = move |acl: &Acl| match acl.permission {
        Permission::Allow => implies(acl.operation, operation),
        // A deny of WRITE leaves DESCRIBE alone.
        Permission::Deny => acl.operation == operation || acl.operation == Operation::All,
    };
    let own = names.iter().flat_map(|name| held(holders, name));
    own.filter(move |acl| concerns(acl) && is_from(acl, address))
}

fn implies(given: Operation, wanted: Operation) -> bool {
    use Operation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    given == wanted
        || matches!(
            (given, wanted),
            (All, _) | (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs)
        )
}

fn is_from(acl: &Acl, address: IpAddr) -> bool {
    acl.host == WILDCARD
        || Network::parse(&acl.host).is_some_and(|network| network.contains(address))
}
