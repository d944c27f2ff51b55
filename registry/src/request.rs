//! The paths of Confluent's REST API.
//!
//! Owns: [`Request`], the operation that a method and a path name, and the right that it needs.
//! Never: looks at the registry; refuses an unknown parameter, because clients of all ages send their own.
//! Invariants: subjects in a request are qualified with their context.
//! Source: docs/schemas.md#rest-api, docs/schemas.md#rights.

use api::access::{Operation, Resource};
use serde_json::{Map, Value};

use crate::fault::{BAD_REQUEST, Fault, INVALID_VERSION, NO_METHOD, NO_PATH, NO_SCHEMA, TOO_LARGE};
use crate::language::excerpt;
use crate::limits::BODY_BYTES_MAX;
use crate::subject::{self, DEFAULT};

/// The parts of an HTTP request, percent-decoded.
#[derive(Clone, Copy, Debug)]
pub struct Call<'a> {
    /// The method, in capitals.
    pub method: &'a str,
    /// The segments of the path.
    pub path: &'a [&'a str],
    /// The parameters.
    pub query: &'a [(String, String)],
}

/// A request that names an operation.
#[derive(Debug)]
pub struct Request {
    pub(crate) action: Action,
    /// The subject of the path, or of the parameter `subject`. It is empty for the whole registry, and `:.NAME:` for a context.
    pub(crate) subject: String,
    pub(crate) body: Map<String, Value>,
    query: Vec<(String, String)>,
}

/// A version; `None` is the latest.
pub(crate) type Which = Option<u32>;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// An answer that never changes.
    Constant(Value),
    Subjects,
    Schemas,
    Contexts,
    ById(u32, View),
    ByGuid(String),
    Versions,
    Version(Which, View),
    Lookup,
    /// Against one version, or against those that a registration would meet.
    Test(Option<Which>),
    Show(Setting),
    Register,
    DeleteSubject,
    DeleteVersion(Which),
    Set(Setting),
    Reset(Setting),
}

/// What is shown of a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum View {
    Whole,
    Text,
    Subjects,
    Versions,
    Referrers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Setting {
    Config,
    Mode,
}

/// Whether a path belongs to the registry. Newer serializers ask for `associations`, and go on after a 404 in Confluent's form.
#[must_use]
pub fn is_served(path: &str) -> bool {
    let first = path.split('/').find(|segment| !segment.is_empty());
    matches!(
        first,
        Some(
            "subjects"
                | "schemas"
                | "compatibility"
                | "config"
                | "mode"
                | "contexts"
                | "associations"
        )
    )
}

/// The methods that a path allows, for an answer with the status 405.
#[must_use]
pub fn methods(path: &[&str]) -> Vec<&'static str> {
    let path = match path {
        ["contexts", _, rest @ ..] if !rest.is_empty() => rest,
        path => path,
    };
    let all = ["GET", "POST", "PUT", "DELETE"].into_iter();
    all.filter(|method| !matches!(action(method, path), Ok(None)))
        .collect()
}

impl Request {
    /// Finds the operation.
    ///
    /// # Errors
    /// There is no such path, method, id or version.
    pub fn parse(call: Call<'_>) -> Result<Self, Fault> {
        let (context, path) = match call.path {
            ["contexts", context, rest @ ..] if !rest.is_empty() => (
                format!(".{}", context.trim_matches(':').trim_start_matches('.')),
                rest,
            ),
            path => (DEFAULT.to_owned(), path),
        };
        let Some((action, named)) = action(call.method, path)? else {
            let has_path = !methods(call.path).is_empty();
            let message = format!(
                "The registry has no {} /{}; docs/schemas.md lists its paths",
                call.method,
                excerpt(&path.join("/"))
            );
            return Err(Fault::new(
                if has_path { NO_METHOD } else { NO_PATH },
                message,
            ));
        };
        let mut request = Self {
            action,
            subject: String::new(),
            body: Map::new(),
            query: call.query.to_vec(),
        };
        let given = match request.action {
            Action::ById(..) => request.parameter("subject"),
            Action::Subjects | Action::Schemas => request
                .parameter("subjectPrefix")
                .or((context == DEFAULT).then_some(":*:")),
            _ => Some(named),
        };
        request.subject = subject::qualify(&context, given.unwrap_or_default());
        Ok(request)
    }

    /// Adds the body.
    ///
    /// # Errors
    /// The operation needs a JSON object, and this is none.
    pub fn with_body(mut self, body: &[u8]) -> Result<Self, Fault> {
        if body.len() > BODY_BYTES_MAX {
            return Err(Fault::new(
                TOO_LARGE,
                format!(
                    "The body has more than {BODY_BYTES_MAX} bytes; split the schema with references"
                ),
            ));
        }
        if matches!(
            self.action,
            Action::Lookup | Action::Test(_) | Action::Register | Action::Set(_)
        ) {
            self.body = serde_json::from_slice(body).map_err(|error| {
                Fault::new(
                    BAD_REQUEST,
                    format!("The body is not a JSON object: {error}"),
                )
            })?;
            self.body.retain(|_, value| !value.is_null());
        }
        Ok(self)
    }

    /// The right that it needs. Without one, any login will do, and the answer shows only what that may see.
    #[must_use]
    pub fn need(&self) -> Option<(Operation, Resource<'_>)> {
        self.need_on(&self.subject)
    }

    pub(crate) fn need_on<'s>(&self, subject: &'s str) -> Option<(Operation, Resource<'s>)> {
        let is_wide = subject::split(subject).1.is_empty();
        let operation = match self.action {
            Action::Constant(_)
            | Action::Subjects
            | Action::Schemas
            | Action::Contexts
            | Action::ById(..)
            | Action::ByGuid(_) => return None,
            Action::Show(_) if is_wide => return None,
            Action::Set(_) | Action::Reset(_) if is_wide => {
                return Some((Operation::AlterConfigs, Resource::Cluster));
            }
            Action::Versions
            | Action::Version(..)
            | Action::Lookup
            | Action::Test(_)
            | Action::Show(_) => Operation::Describe,
            Action::Register => Operation::Write,
            Action::DeleteSubject | Action::DeleteVersion(_) => Operation::Delete,
            Action::Set(_) | Action::Reset(_) => Operation::AlterConfigs,
        };
        Some((operation, Resource::Topic(subject::topic(subject))))
    }

    /// The action and the resource in the audit log, if it may change the registry.
    #[must_use]
    pub fn change(&self) -> Option<(&'static str, String)> {
        let action = match self.action {
            Action::Register => "REGISTER_SCHEMA",
            Action::DeleteSubject | Action::DeleteVersion(_) => "DELETE_SCHEMA",
            Action::Set(_) | Action::Reset(_) => "ALTER_SCHEMA_CONFIG",
            _ => return None,
        };
        Some((action, format!("subject:{}", self.subject)))
    }

    /// Whether it asks for the schema of an id. That never changes, so an old answer is better than none.
    #[must_use]
    pub const fn is_timeless(&self) -> bool {
        matches!(
            self.action,
            Action::ById(_, View::Whole | View::Text) | Action::ByGuid(_) | Action::Constant(_)
        )
    }

    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.query
            .iter()
            .rfind(|(own, _)| own == name)
            .map(|(_, value)| value.as_str())
    }

    /// Python's client writes `True`.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.parameter(name)
            .is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// The rows that `offset` and `limit` select. A negative limit is none.
    pub(crate) fn page<T>(&self, rows: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
        let number = |name| {
            self.parameter(name)
                .and_then(|value| value.parse::<usize>().ok())
        };
        rows.into_iter()
            .skip(number("offset").unwrap_or(0))
            .take(number("limit").unwrap_or(usize::MAX))
    }
}

/// The operation, and the subject in its path.
fn action<'p>(method: &str, path: &[&'p str]) -> Result<Option<(Action, &'p str)>, Fault> {
    Ok(Some(match (method, path) {
        ("GET" | "POST", []) => (Action::Constant(Map::new().into()), ""),
        ("GET", ["schemas", "types"]) => (
            Action::Constant(
                crate::schema::Format::ALL
                    .map(|one| one.name())
                    .to_vec()
                    .into(),
            ),
            "",
        ),
        ("GET", ["subjects"]) => (Action::Subjects, ""),
        ("GET", ["schemas"]) => (Action::Schemas, ""),
        ("GET", ["contexts"]) => (Action::Contexts, ""),
        ("GET", ["schemas", "guids", guid]) => (Action::ByGuid((*guid).to_owned()), ""),
        ("GET", ["schemas", "ids", id, rest @ ..]) => {
            let view = match rest {
                [] => View::Whole,
                ["schema"] => View::Text,
                ["subjects"] => View::Subjects,
                ["versions"] => View::Versions,
                _ => return Ok(None),
            };
            let id = id
                .parse()
                .map_err(|_| Fault::new(NO_SCHEMA, format!("Schema {} not found", excerpt(id))))?;
            (Action::ById(id, view), "")
        }
        ("POST", ["subjects", subject]) => (Action::Lookup, subject),
        ("DELETE", ["subjects", subject]) => (Action::DeleteSubject, subject),
        ("GET", ["subjects", subject, "versions"]) => (Action::Versions, subject),
        ("POST", ["subjects", subject, "versions"]) => (Action::Register, subject),
        ("GET", ["subjects", subject, "versions", version]) => {
            (Action::Version(which(version)?, View::Whole), subject)
        }
        ("GET", ["subjects", subject, "versions", version, "schema"]) => {
            (Action::Version(which(version)?, View::Text), subject)
        }
        ("GET", ["subjects", subject, "versions", version, "referencedby"]) => {
            (Action::Version(which(version)?, View::Referrers), subject)
        }
        ("DELETE", ["subjects", subject, "versions", version]) => {
            (Action::DeleteVersion(which(version)?), subject)
        }
        ("POST", ["compatibility", "subjects", subject, "versions"]) => {
            (Action::Test(None), subject)
        }
        ("POST", ["compatibility", "subjects", subject, "versions", version]) => {
            (Action::Test(Some(which(version)?)), subject)
        }
        (_, [name @ ("config" | "mode"), rest @ ..]) if rest.len() < 2 => {
            let setting = if *name == "mode" {
                Setting::Mode
            } else {
                Setting::Config
            };
            let action = match method {
                "GET" => Action::Show(setting),
                "PUT" => Action::Set(setting),
                "DELETE" => Action::Reset(setting),
                _ => return Ok(None),
            };
            (action, rest.first().copied().unwrap_or_default())
        }
        _ => return Ok(None),
    }))
}

fn which(text: &str) -> Result<Which, Fault> {
    if matches!(text, "latest" | "-1") {
        return Ok(None);
    }
    let number = text.parse::<i32>().ok().filter(|number| *number > 0);
    let message = || {
        format!(
            "The version '{}' is not valid; use a number from 1 to 2147483647, or latest",
            excerpt(text)
        )
    };
    number
        .map(|number| Some(number.unsigned_abs()))
        .ok_or_else(|| Fault::new(INVALID_VERSION, message()))
}
