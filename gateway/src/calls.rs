//! Calls to the gateways of other brokers.
//!
//! Owns: their bytes, which are a version, a kind and JSON; and pages that another broker answers.
//! Never: repeats a call; lets the other broker check rights, which this one has done.
//! Invariants: a call ends within about a second; a call without an answer may have been carried out.
//! Source: docs/design/gateway.md#calls-between-gateways, ADR-0048.

use std::time::Duration;

use api::problem::{self, BAD_PARAMETER, PEER_SILENT, UNKNOWN_BROKER};
use api::{Problem, Reply, SurveyCommand, SurveyReply};
use bytes::Bytes;
use model::ids::BrokerId;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::answer::{Answer, JSON};
use crate::ask::Ask;
use crate::desk::Desk;
use crate::{query, tables};

const VERSION: u8 = 1;

/// The errand ends after a second. This is for an own core that stands still.
const TIME_MAX: Duration = Duration::from_secs(2);

/// The paths about one broker that take the parameter `broker`. Their rights are on the cluster, so the caller can check them.
pub(crate) const PAGES: [&str; 5] = [
    "/v1/cores",
    "/v1/events",
    "/v1/history",
    "/v1/latency",
    "/v1/latency/slowest",
];

/// The kinds of calls.
pub(crate) mod kind {
    pub(crate) const PAGE: u8 = 1;
    pub(crate) const BULLETIN: u8 = 2;
    pub(crate) const SHARE: u8 = 3;
    pub(crate) const RESERVE: u8 = 4;
    pub(crate) const RELEASE: u8 = 5;
    pub(crate) const BEGIN: u8 = 6;
}

/// An outcome between gateways. A problem travels as its code and detail.
pub(crate) type Outcome<T> = Result<T, (String, String)>;

pub(crate) fn outcome<T>(result: Result<T, Problem>) -> Outcome<T> {
    result.map_err(|problem| (problem.kind.code.to_owned(), problem.detail))
}

pub(crate) fn encode(kind: u8, body: &impl Serialize) -> Bytes {
    let json = serde_json::to_vec(body).unwrap_or_default();
    [&[VERSION, kind], json.as_slice()].concat().into()
}

/// The body of a request or response of this kind. Unknown fields are skipped.
pub(crate) fn decode<T: DeserializeOwned>(kind: u8, bytes: &[u8]) -> Option<T> {
    serde_json::from_slice(bytes.strip_prefix(&[VERSION, kind])?).ok()
}

/// Calls another broker; `None` if it does not answer.
pub(crate) async fn send<T: DeserializeOwned>(
    desk: &Desk,
    to: BrokerId,
    kind: u8,
    body: &impl Serialize,
) -> Option<T> {
    let command = tables::at(Some(to), SurveyCommand::Call(encode(kind, body)));
    let cores = desk.cores_as_broker().ok()?;
    match Box::pin(cores.ask_for(command, TIME_MAX)).await {
        Ok(Reply::Survey(SurveyReply::Called(response))) => decode(kind, &response?),
        _ => None,
    }
}

/// As [`send`], for a call that the other broker may refuse.
///
/// # Errors
/// It refuses, or does not answer.
pub(crate) async fn request<T: DeserializeOwned>(
    desk: &Desk,
    to: BrokerId,
    kind: u8,
    body: &impl Serialize,
) -> Result<T, Problem> {
    let silent = || Problem::new(PEER_SILENT, format!("broker {to} does not answer"));
    let outcome: Outcome<T> = send(desk, to, kind, body).await.ok_or_else(silent)?;
    outcome
        .map_err(|(code, detail)| Problem::new(problem::find(&code).unwrap_or(PEER_SILENT), detail))
}

/// The other broker that a request for one of [`PAGES`] names.
///
/// # Errors
/// There is no such broker.
pub(crate) fn addressee(ask: &Ask, path: &str) -> Result<Option<BrokerId>, Problem> {
    let Some(wanted) = ask.query.get("broker").filter(|_| PAGES.contains(&path)) else {
        return Ok(None);
    };
    let not_an_id = |_| {
        Problem::new(
            BAD_PARAMETER,
            format!("`{wanted}` is not the id of a broker"),
        )
    };
    let broker = BrokerId::new(wanted.parse().map_err(not_an_id)?);
    if ask
        .desk
        .state
        .serving()
        .is_some_and(|own| own.broker == broker)
    {
        return Ok(None);
    }
    match ask.desk.peers().iter().any(|(id, _)| *id == broker) {
        true => Ok(Some(broker)),
        false => Err(Problem::new(
            UNKNOWN_BROKER,
            format!("there is no broker {broker}"),
        )),
    }
}

/// Lets another broker answer a request for one of [`PAGES`].
///
/// # Errors
/// It refuses, or does not answer.
pub(crate) async fn page(
    ask: &Ask,
    broker: BrokerId,
    (path, parameters): (&str, &[&str]),
) -> Result<Answer, Problem> {
    // Only this broker could filter the series of topics and groups, and its own cover the whole cluster.
    let is_own = |name: &str| !name.starts_with("topics/") && !name.starts_with("groups/");
    let mut series = ask.query.all("series").peekable();
    if path == "/v1/history"
        && (series.peek().is_none()
            || ask.query.get("as") == Some("csv")
            || !series.all(|name| is_own(name) && ask.visitor.sees_series(name)))
    {
        let detail = "`broker` needs the right DESCRIBE on the cluster, the form json, and series that are not those of topics or groups";
        return Err(Problem::new(BAD_PARAMETER, detail));
    }
    let names = parameters.iter().filter(|name| **name != "broker");
    let pairs = names.flat_map(|name| {
        ask.query
            .all(name)
            .map(move |value| format!("{name}={}", query::encode(value)))
    });
    let address = format!("{path}?{}", Vec::from_iter(pairs).join("&"));
    let text: String = request(&ask.desk, broker, kind::PAGE, &address).await?;
    Ok(Answer::new(JSON, text))
}
