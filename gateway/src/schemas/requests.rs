//! The registry's REST API over HTTP.
//!
//! Owns: the order of a request's steps, the attempts at a write, and the two forms of an error.
//! Never: reads a body before login and right were checked.
//! Invariants: a change is answered when it is committed, and when this broker's cores have its table.
//! Source: docs/design/schemas.md#reading-and-writing, docs/schemas.md#errors.

use std::time::Duration;

use api::Problem;
use api::audit::AuditResult;
use api::problem::{
    BAD_BODY, BAD_PARAMETER, DENIED, INCOMPATIBLE_SCHEMA, METHOD, SCHEMA_REFUSED, UNCONFIRMED,
    UNKNOWN_SCHEMA,
};
use hyper::Request as Http;
use hyper::body::Incoming;
use hyper::header::CONTENT_ENCODING;
use registry::{Body, Call, Fault, Request, Verdict};
use serde_json::json;
use tokio::time::{sleep_until, timeout};

use super::{SchemaMode, hand_over, log};
use crate::access::Visitor;
use crate::answer::{Answer, JSON};
use crate::query::{Query, decode_path};
use crate::{body, clock};

const CONFLUENT_JSON: &str = "application/vnd.schemaregistry.v1+json";

/// Below this path the API has the gateway's own form of errors. The command line and the console use it.
const OWN_PREFIX: &str = "/v1/registry";

/// How long a write may take with all its attempts. Clients wait for a minute.
const WRITE_TIME_MAX: Duration = Duration::from_secs(45);
/// How long a schema that is known by its id waits for news of its deletion.
const FRESHNESS_TIME_MAX: Duration = Duration::from_secs(2);
/// How long a writer that lost waits for the winner's records, which may never be committed.
const RIVAL_TIME_MAX: Duration = Duration::from_millis(250);
/// The pause after a write in a cluster. Without it the broker that leads `_schemas` would win every race.
const COURTESY_PAUSE: Duration = Duration::from_millis(3);

/// The form of errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dialect {
    Confluent,
    Own,
}

enum Refusal {
    Fault(Fault),
    Problem(Problem),
}

impl Dialect {
    /// The dialect of a path of the registry; `None` for other paths.
    pub(crate) fn of(path: &str) -> Option<Self> {
        match path.strip_prefix(OWN_PREFIX) {
            Some(rest) => (rest.starts_with('/') && registry::is_served(rest)).then_some(Self::Own),
            None => registry::is_served(path).then_some(Self::Confluent),
        }
    }
}

/// The methods that a path of the registry allows, for a 405 response.
pub(crate) fn methods(path: &str) -> String {
    let path = path.strip_prefix(OWN_PREFIX).unwrap_or(path);
    let segments = Vec::from_iter(path.split('/').filter(|segment| !segment.is_empty()));
    let all = registry::methods(&segments).join(", ");
    all.replace("GET", "GET, HEAD")
}

/// Answers a request.
///
/// # Errors
/// A problem, which [`as_fault`] puts into Confluent's form where that is due.
pub(crate) async fn serve(
    visitor: &Visitor,
    dialect: Dialect,
    request: Http<Incoming>,
) -> Result<Answer, Problem> {
    let form = if dialect == Dialect::Own {
        JSON
    } else {
        CONFLUENT_JSON
    };
    let uri = request.uri().clone();
    match (carry_out(visitor, dialect, request).await, dialect) {
        (Ok(Body::Json(value)), _) => Answer::new(form, value.to_string()).counted(&visitor.desk),
        (Ok(Body::Text(text)), _) => Answer::new(form, text).counted(&visitor.desk),
        (Err(Refusal::Problem(problem)), _) => Err(problem),
        (Err(Refusal::Fault(fault)), Dialect::Confluent) => {
            Ok(answer(&fault).allowing(methods(uri.path())))
        }
        (Err(Refusal::Fault(fault)), Dialect::Own) => {
            let kind = match fault.status() {
                400 => BAD_BODY,
                403 => DENIED,
                404 => UNKNOWN_SCHEMA,
                405 => METHOD,
                409 => INCOMPATIBLE_SCHEMA,
                _ => SCHEMA_REFUSED,
            };
            Err(Problem::new(kind, fault.message))
        }
    }
}

/// A problem in the form that clients of Confluent's registry read. They retry after a status of 500.
pub(crate) fn as_fault(problem: &Problem) -> Answer {
    let code = match problem.kind.status {
        401 => 40101,
        403 => 40301,
        _ if problem.kind == UNCONFIRMED => 50002,
        // A core that does not know `_schemas` yet must not look like a missing subject.
        404 | 500.. => 50001,
        status => status.into(),
    };
    answer(&Fault::new(
        code,
        format!(
            "[{}] {}; fix: {}",
            problem.kind.code, problem.detail, problem.kind.fix
        ),
    ))
}

fn answer(fault: &Fault) -> Answer {
    let body = json!({ "error_code": fault.code, "message": fault.message });
    Answer::new(CONFLUENT_JSON, body.to_string()).with_status(fault.status())
}

async fn carry_out(
    visitor: &Visitor,
    dialect: Dialect,
    request: Http<Incoming>,
) -> Result<Body, Refusal> {
    let (head, mut incoming) = request.into_parts();
    let path = head
        .uri
        .path()
        .strip_prefix(OWN_PREFIX)
        .filter(|_| dialect == Dialect::Own)
        .unwrap_or(head.uri.path());
    let path: Option<Vec<_>> = path
        .split('/')
        .filter(|segment| !segment.is_empty())
        .map(decode_path)
        .collect();
    let path = path.ok_or_else(|| Problem::new(BAD_PARAMETER, "the path is not valid UTF-8"))?;
    let request = Request::parse(Call {
        method: if head.method == hyper::Method::HEAD {
            "GET"
        } else {
            head.method.as_str()
        },
        path: &Vec::from_iter(path.iter().map(String::as_str)),
        query: &Query::pairs(head.uri.query().unwrap_or_default())?,
    })?;
    if let Some((operation, resource)) = request.need() {
        visitor.require(operation, resource)?;
    }
    let encoding = head
        .headers
        .get(CONTENT_ENCODING)
        .and_then(|value| value.to_str().ok());
    let (bytes, _room) = body::read(
        &visitor.desk,
        &mut incoming,
        body::Encoding::named(encoding.unwrap_or_default())?,
    )
    .await?;
    let request = request.with_body(&bytes)?;
    if request.is_timeless() && judge(visitor, &request).is_ok() {
        // Consumers go on while `_schemas` has no leader.
        timeout(FRESHNESS_TIME_MAX, log::catch_up(&visitor.desk))
            .await
            .ok();
    } else {
        log::catch_up(&visitor.desk).await?;
    }
    let verdict = judge(visitor, &request)?;
    let Some((action, resource)) = request.change().filter(|_| !verdict.entries.is_empty()) else {
        return Ok(verdict.body);
    };
    if visitor.desk.schemas.mode == SchemaMode::Follow {
        return Err(Fault::not_permitted("This broker only follows _schemas; change the registry that writes it, or set schema.mode = write").into());
    }
    // Audit first, so that a client cannot avoid the record by leaving early.
    visitor.note(action, AuditResult::Allowed, resource.clone());
    let late = |_| {
        Err(Problem::new(
            UNCONFIRMED,
            format!("_schemas did not take the change within {WRITE_TIME_MAX:?}"),
        )
        .into())
    };
    let written = timeout(WRITE_TIME_MAX, Box::pin(write(visitor, &request)))
        .await
        .unwrap_or_else(late);
    match written {
        Ok(_) => hand_over(&visitor.desk).await,
        Err(_) => visitor.note(action, AuditResult::Failed, resource),
    }
    written
}

fn judge(visitor: &Visitor, request: &Request) -> Result<Verdict, Refusal> {
    // The login may have ended during a wait.
    visitor.check()?;
    Ok(visitor
        .desk
        .schemas
        .machine
        .borrow()
        .judge(request, &|operation, resource| {
            visitor.may(operation, resource)
        })?)
}

/// Judges the request at the end of the log, until its entries land exactly there.
async fn write(visitor: &Visitor, request: &Request) -> Result<Body, Refusal> {
    let (desk, schemas) = (&visitor.desk, &visitor.desk.schemas);
    let mut not_before = schemas.writing.lock().await;
    if let Some(instant) = not_before.take() {
        sleep_until(instant.into()).await;
    }
    loop {
        log::catch_up(desk).await?;
        let (verdict, position) = (judge(visitor, request)?, schemas.position.get());
        match position.topic {
            _ if verdict.entries.is_empty() => return Ok(verdict.body),
            None => log::create(desk).await?,
            Some(topic) if log::append(desk, (topic, position.next), &verdict.entries).await? => {
                // The change is committed, even if this broker cannot read it yet.
                log::catch_up(desk).await.ok();
                *not_before = (!desk.peers().is_empty()).then(|| clock::now() + COURTESY_PAUSE);
                return Ok(verdict.body);
            }
            Some(_) if position == schemas.position.get() => {
                log::pull(desk, Some(RIVAL_TIME_MAX)).await?
            }
            Some(_) => {}
        }
    }
}

impl From<Fault> for Refusal {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Problem> for Refusal {
    fn from(problem: Problem) -> Self {
        Self::Problem(problem)
    }
}
