//! Access control lists, as Kafka has them.
//!
//! Owns: [`Acl`], filters over entries, [`AclCommand`] and [`AclReply`].
//! Never: evaluates entries; `broker::metadata::acls` does.
//! Invariants: the member of a role is an entry too, and only a filter that names the resource type `User` matches it.
//! Source: KIP-11, KIP-140, KIP-290; ADR-0022.

use std::fmt;

use crate::access::{Operation, Resource, ResourceKind};
use crate::error::MetadataError;

/// Stands for every name, every user or every host.
pub const WILDCARD: &str = "*";
/// The prefix of principals that are users.
pub const USER: &str = "User:";
/// The prefix of principals that are roles.
pub const ROLE: &str = "Role:";
/// The role that may do everything, also against a deny.
pub const ADMIN: &str = "admin";
/// The roles that have rights without any entry.
pub const BUILT_IN_ROLES: [&str; 6] = [ADMIN, "operator", "producer", "consumer", "auditor", CHAOS];
/// The role that may run game days.
pub const CHAOS: &str = "chaos";

numbered! {
    /// How the name of an entry is compared with the name of a resource.
    pub enum Pattern {
        /// The names are equal, or the entry has `*`.
        Literal = 3 "literal",
        /// The name of the resource begins with the name of the entry.
        Prefixed = 4 "prefixed",
    }
}

numbered! {
    /// The effect of an entry.
    pub enum Permission {
        /// Denies, even if other entries allow.
        Deny = 2 "DENY",
        /// It allows.
        Allow = 3 "ALLOW",
    }
}

/// One entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// The type of the resources.
    pub kind: ResourceKind,
    /// How `name` is compared.
    pub pattern: Pattern,
    /// The name or prefix of the resources.
    pub name: String,
    /// `User:NAME`, `User:*` or `Role:NAME`.
    pub principal: String,
    /// `*`, an address, or a network such as `10.0.0.0/8`.
    pub host: String,
    /// The operation.
    pub operation: Operation,
    /// The effect.
    pub permission: Permission,
}

impl Acl {
    /// Allows an operation on exactly one resource, from every host.
    #[must_use]
    pub fn allow(principal: &str, operation: Operation, resource: Resource<'_>) -> Self {
        Self {
            kind: resource.kind(),
            pattern: Pattern::Literal,
            name: resource.name().to_owned(),
            principal: principal.to_owned(),
            host: WILDCARD.to_owned(),
            operation,
            permission: Permission::Allow,
        }
    }

    /// Interprets a trailing `*` as a prefix: `ticks.*` is the prefix `ticks.`.
    #[must_use]
    pub fn with_star_as_prefix(mut self) -> Self {
        if self.name.len() > 1 && self.name.ends_with('*') {
            self.name.pop();
            self.pattern = Pattern::Prefixed;
        }
        self
    }

    /// Gives a role to a user.
    #[must_use]
    pub fn membership(user: &str, role: &str) -> Self {
        Self {
            kind: ResourceKind::User,
            name: format!("{ROLE}{role}"),
            ..Self::allow(&format!("{USER}{user}"), Operation::All, Resource::Cluster)
        }
    }

    /// The role that this entry gives to its principal, if it is a membership.
    #[must_use]
    pub fn role(&self) -> Option<&str> {
        let role = self.name.strip_prefix(ROLE);
        role.filter(|_| self.kind == ResourceKind::User)
    }

    /// Whether the entry applies to the resource of its type that has this name.
    #[must_use]
    pub fn covers(&self, name: &str) -> bool {
        match self.pattern {
            Pattern::Literal => self.name == name || self.name == WILDCARD,
            Pattern::Prefixed => name.starts_with(&self.name),
        }
    }

    /// Its resources for display: `topic:ticks.*`.
    #[must_use]
    pub fn resources(&self) -> String {
        match (self.kind, self.pattern) {
            (ResourceKind::Cluster, _) => self.kind.to_string(),
            (kind, Pattern::Literal) => format!("{kind}:{}", self.name),
            (kind, Pattern::Prefixed) => format!("{kind}:{}*", self.name),
        }
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (permission, principal, operation) = (self.permission, &self.principal, self.operation);
        match self.role() {
            Some(role) => write!(f, "{principal} has the role {role}")?,
            None => write!(
                f,
                "{permission} {principal} {operation} {}",
                self.resources()
            )?,
        }
        match self.host.as_str() {
            WILDCARD => Ok(()),
            host => write!(f, " from {host}"),
        }
    }
}

/// How a filter compares its name with the name of an entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// The names are equal.
    #[default]
    Any,
    /// The entry applies to a resource with the name of the filter.
    Match,
    /// The names are equal and the entry has this pattern.
    Exactly(Pattern),
}

/// Selects entries. A field that is `None` matches every value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// The type of the resources.
    pub kind: Option<ResourceKind>,
    /// How `name` is compared.
    pub pattern: PatternFilter,
    /// The name of the resources.
    pub name: Option<String>,
    /// The principal, compared as text.
    pub principal: Option<String>,
    /// The host, compared as text.
    pub host: Option<String>,
    /// The operation.
    pub operation: Option<Operation>,
    /// The effect.
    pub permission: Option<Permission>,
}

impl AclFilter {
    /// Whether it selects the entry.
    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        fn fits<T: PartialEq>(wanted: Option<&T>, value: &T) -> bool {
            wanted.is_none_or(|wanted| wanted == value)
        }
        let name = self.name.as_ref();
        let is_named = match self.pattern {
            PatternFilter::Any => fits(name, &acl.name),
            PatternFilter::Match => name.is_none_or(|name| acl.covers(name)),
            PatternFilter::Exactly(pattern) => pattern == acl.pattern && fits(name, &acl.name),
        };
        // A tool that removes "all ACLs" must not lock the administrators out.
        let is_kind = self
            .kind
            .map_or(acl.role().is_none(), |kind| kind == acl.kind);
        is_kind
            && is_named
            && fits(self.principal.as_ref(), &acl.principal)
            && fits(self.host.as_ref(), &acl.host)
            && fits(self.operation.as_ref(), &acl.operation)
            && fits(self.permission.as_ref(), &acl.permission)
    }
}

/// The filter that selects exactly this entry.
impl From<Acl> for AclFilter {
    fn from(acl: Acl) -> Self {
        Self {
            kind: Some(acl.kind),
            pattern: PatternFilter::Exactly(acl.pattern),
            name: Some(acl.name),
            principal: Some(acl.principal),
            host: Some(acl.host),
            operation: Some(acl.operation),
            permission: Some(acl.permission),
        }
    }
}

/// Names the fields that are set.
impl fmt::Display for AclFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pattern = match self.pattern {
            PatternFilter::Any => None,
            PatternFilter::Match => Some("match"),
            PatternFilter::Exactly(pattern) => Some(pattern.name()),
        };
        let fields = [
            ("permission", self.permission.map(Permission::name)),
            ("principal", self.principal.as_deref()),
            ("operation", self.operation.map(Operation::name)),
            ("type", self.kind.map(ResourceKind::name)),
            ("name", self.name.as_deref()),
            ("pattern", pattern),
            ("host", self.host.as_deref()),
        ];
        f.write_str("every entry")?;
        let mut set = fields
            .into_iter()
            .filter_map(|(key, value)| Some((key, value?)));
        set.try_for_each(|(key, value)| write!(f, " {key}={value}"))
    }
}

/// ACL commands.
#[derive(Debug)]
pub enum AclCommand {
    /// Reply: [`AclReply::Described`].
    Describe(AclFilter),
    /// An entry that exists is no error.  Reply: [`AclReply::Created`].
    Create(Vec<Acl>),
    /// Reply: [`AclReply::Deleted`].
    Delete(Vec<AclFilter>),
}

/// Replies to ACL commands.
#[derive(Debug)]
pub enum AclReply {
    /// To `Describe`, ordered by resource.
    Described(Result<Vec<Acl>, MetadataError>),
    /// To `Create`: one result per entry.
    Created(Vec<Result<(), MetadataError>>),
    /// To `Delete`: the removed entries of each filter.
    Deleted(Vec<Result<Vec<Acl>, MetadataError>>),
}

impl AclCommand {
    /// The reply that refuses each of its elements.
    #[must_use]
    pub fn refused(&self, error: &MetadataError) -> AclReply {
        match self {
            Self::Describe(_) => AclReply::Described(Err(error.clone())),
            Self::Create(acls) => AclReply::Created(vec![Err(error.clone()); acls.len()]),
            Self::Delete(filters) => AclReply::Deleted(vec![Err(error.clone()); filters.len()]),
        }
    }
}
