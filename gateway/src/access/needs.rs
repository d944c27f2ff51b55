//! The rights that a route requires.
//!
//! Owns: [`Needs`], and its text in the OpenAPI document.
//! Never: looks whether a resource exists (V3).
//! Invariants: needs are checked before the query and the body of a request are read.
//! Source: docs/design/security.md#authorization.

use api::Problem;
use api::access::{Operation, Resource};
use api::audit::AUDIT_TOPIC;

use super::Visitor;

/// The resource of a right.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum On {
    Cluster,
    /// The topic that is the last name in the path.
    Topic,
    /// The group that is the first name in the path.
    Group,
    /// The topic of a queue: the first name in the path.
    QueueTopic,
    /// The group of a queue: the last name in the path.
    QueueGroup,
    /// The topic of a key: the first name in the path.
    KeyTopic,
    /// The topic of the audit log.
    Audit,
}

/// The requirement of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// Any login. The answer is filtered, or the guard authorizes the commands behind it.
    Login,
    /// This right.
    Right(Operation, On),
    /// The role `chaos`. A refusal names the right that could grant it.
    Chaos,
    /// One of two. A refusal names the first.
    Either(&'static Self, &'static Self),
    /// Both.
    Both(&'static Self, &'static Self),
}

impl On {
    fn resource(self, names: &[String]) -> Resource<'_> {
        match self {
            Self::Cluster => Resource::Cluster,
            Self::Topic => Resource::Topic(names.last().map_or("", String::as_str)),
            Self::Group => Resource::Group(names.first().map_or("", String::as_str)),
            Self::QueueTopic | Self::KeyTopic => {
                Resource::Topic(names.first().map_or("", String::as_str))
            }
            Self::QueueGroup => Resource::Group(names.last().map_or("", String::as_str)),
            Self::Audit => Resource::Topic(AUDIT_TOPIC),
        }
    }
}

impl Needs {
    /// Authorizes a request with these names in its path.
    ///
    /// # Errors
    /// The login has ended, or a right is missing.
    pub(crate) fn judge(self, visitor: &Visitor, names: &[String]) -> Result<(), Problem> {
        visitor.check()?;
        match self.missing(visitor, names) {
            None => Ok(()),
            Some((operation, on)) => Err(visitor.deny(operation, on.resource(names))),
        }
    }

    fn missing(self, visitor: &Visitor, names: &[String]) -> Option<(Operation, On)> {
        let missing = |needs: &Self| needs.missing(visitor, names);
        match self {
            Self::Login => None,
            Self::Right(operation, on) => {
                (!visitor.may(operation, on.resource(names))).then_some((operation, on))
            }
            Self::Chaos => (!visitor.is_chaos()).then_some((Operation::Alter, On::Cluster)),
            Self::Either(first, second) => missing(second).and(missing(first)),
            Self::Both(first, second) => missing(first).or(missing(second)),
        }
    }
}

impl std::fmt::Display for Needs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Login => f.write_str("login"),
            Self::Right(operation, on) => {
                let on = match on {
                    On::Cluster => "cluster",
                    On::Topic | On::QueueTopic | On::KeyTopic => "topic",
                    On::Group | On::QueueGroup => "group",
                    On::Audit => AUDIT_TOPIC,
                };
                write!(f, "{operation} {on}")
            }
            Self::Chaos => f.write_str("role chaos"),
            Self::Either(first, second) => write!(f, "{first} or {second}"),
            Self::Both(first, second) => write!(f, "{first} and {second}"),
        }
    }
}
