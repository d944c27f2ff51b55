//! A request as operations see it.
//!
//! Owns: names in the path, parameters, the body.
//! Never: knows how it came: over HTTP or through a socket.
//! Invariants: parameters are those that the path has.
//! Source: docs/design/gateway.md#structure.

use std::rc::Rc;

use api::Problem;
use api::problem::{BAD_BODY, NO_ANSWER};
use bytes::Bytes;
use model::text::without_bom;
use serde::de::DeserializeOwned;

use crate::access::Visitor;
use crate::access::sessions::Scheme;
use crate::answer::JSON;
use crate::body::Room;
use crate::desk::Desk;
use crate::query::Query;

/// Clients of Confluent's REST Proxy send the same list of records under this type.
const KAFKA_REST_JSON: &str = "application/vnd.kafka.json.";

/// A validated request.
pub(crate) struct Ask {
    pub(crate) desk: Rc<Desk>,
    pub(crate) visitor: Rc<Visitor>,
    pub(crate) scheme: Scheme,
    pub(crate) query: Query,
    pub(crate) body: Bytes,
    pub(crate) _room: Option<Room>,
    /// The path segments that match `{}` in the route.
    pub(crate) names: Vec<String>,
    pub(crate) accept: String,
    pub(crate) content_type: String,
    /// Headers for the record that the body is.
    pub(crate) headers: Vec<(String, String)>,
    /// What makes the repetition of a write harmless.
    pub(crate) idempotency_key: Option<String>,
    /// The position at which an interrupted stream resumes.
    pub(crate) last_event: String,
    /// The condition of a write.
    pub(crate) if_match: Option<String>,
    /// The condition that a key has no value, or the versions that a reader has.
    pub(crate) if_none_match: Option<String>,
}

impl Ask {
    /// The path parameter at this index.
    pub(crate) fn name(&self, number: usize) -> &str {
        self.names.get(number).map_or("", String::as_str)
    }

    /// The body as JSON of this shape.
    ///
    /// # Errors
    /// The body has another shape.
    pub(crate) fn body_as<T: DeserializeOwned>(&self) -> Result<T, Problem> {
        serde_json::from_slice(without_bom(&self.body))
            .map_err(|error| Problem::new(BAD_BODY, error.to_string()))
    }

    /// Whether the body says that it is JSON.
    pub(crate) fn has_json(&self) -> bool {
        self.content_type.starts_with(JSON) || self.content_type.starts_with(KAFKA_REST_JSON)
    }

    /// Whether the client asked for this form.
    pub(crate) fn accepts(&self, form: &str) -> bool {
        self.accept.contains(form)
    }

    /// A number that rises with every request.
    pub(crate) fn turn(&self) -> usize {
        usize::try_from(self.desk.process.http_requests.get()).unwrap_or(0)
    }

    /// The error for a reply of the wrong kind, which is a bug.
    pub(crate) fn no_answer() -> Problem {
        Problem::new(NO_ANSWER, "a core sent a reply of the wrong kind")
    }
}
