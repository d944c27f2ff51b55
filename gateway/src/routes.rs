//! Paths and what is there.
//!
//! Owns: the table of paths, the order in which a request is judged and answered.
//! Never: answers a request that the guard refused, or reads a body that there is no room for.
//! Invariants: whatever goes wrong is answered as a problem.
//! Source: gateway.md section 3.

use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use api::problem::{self, METHOD, NO_SUCH_PATH};
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderName, IF_NONE_MATCH};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response};
use tokio::time::timeout;

use crate::answer::{Answer, JSON, NDJSON, Sent, TEXT};
use crate::ask::Ask;
use crate::body::{self, Room};
use crate::desk::Desk;
use crate::metrics::{self, Form};
use crate::query::{self, Query};
use crate::{
    alerts, benchmarks, broker, changes, clock, configs, console, doctor, events, groups, guard,
    health, history, openapi, process, records, socket, topics,
};

/// How long a scraper waits for what only the cores know: a core that hangs must be seen, not waited for.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(1);

type Answering = Pin<Box<dyn Future<Output = Result<Answer, Problem>>>>;

/// How a path is answered.
#[derive(Clone, Copy)]
enum Handler {
    /// From what the gateway has.
    Now(fn(&Ask) -> Result<Answer, Problem>),
    /// By asking the cores.
    Later(fn(Ask) -> Answering),
}

pub(crate) struct Route {
    method: Method,
    path: &'static str,
    parameters: &'static [&'static str],
    handler: Handler,
}

const fn now(path: &'static str, handler: fn(&Ask) -> Result<Answer, Problem>) -> Route {
    Route {
        method: Method::GET,
        path,
        parameters: &[],
        handler: Handler::Now(handler),
    }
}

macro_rules! later {
    ($method:ident $path:literal $parameters:expr, $handler:path) => {
        Route {
            method: Method::$method,
            path: $path,
            parameters: $parameters,
            handler: Handler::Later(|ask| Box::pin($handler(ask))),
        }
    };
}

/// Records may come without end there.
const RECORDS: &str = "/v1/topics/{}/records";

const ROUTES: &[Route] = &[
    now("/openapi.json", |_| Ok(openapi::document())),
    now("/health/live", |ask| {
        let checks = health::live(ask.desk.meters(), &ask.desk.limits);
        Ok(health::answer(&checks, ask.health_form()))
    }),
    now("/health/ready", |ask| {
        let checks = health::ready(&ask.desk.state, &ask.desk.limits);
        Ok(health::answer(&checks, ask.health_form()))
    }),
    now("/health/startup", |ask| {
        let checks = health::startup(&ask.desk.state);
        Ok(health::answer(&checks, ask.health_form()))
    }),
    now("/errors/{}", |ask| explain(ask.name(0))),
    now("/v1/cluster", |ask| {
        broker::cluster(&ask.desk).map(|value| Answer::json(&value))
    }),
    now("/v1/cores", |ask| {
        broker::cores(&ask.desk).map(|value| Answer::json(&value))
    }),
    Route {
        method: Method::GET,
        path: "/v1/events",
        parameters: events::PARAMETERS,
        handler: Handler::Now(list_events),
    },
    Route {
        method: Method::GET,
        path: "/v1/history",
        parameters: history::READ,
        handler: Handler::Now(history::read),
    },
    Route {
        method: Method::GET,
        path: "/v1/latency",
        parameters: history::LATENCY,
        handler: Handler::Now(history::latency),
    },
    Route {
        method: Method::GET,
        path: "/v1/latency/slowest",
        parameters: history::LATENCY,
        handler: Handler::Now(history::slowest),
    },
    now("/v1/alerts", |ask| Ok(alerts::list(ask))),
    later!(POST "/v1/alerts/silences" &[], alerts::silence),
    now("/v1/alert-rules", |ask| Ok(alerts::list_rules(ask))),
    later!(PUT "/v1/alert-rules/{}" &[], alerts::change_rule),
    later!(DELETE "/v1/alert-rules/{}" &[], alerts::remove_rule),
    later!(POST "/v1/alert-rules/{}/test" &[], alerts::try_rule),
    now("/v1/sinks", |ask| Ok(alerts::list_sinks(ask))),
    later!(PUT "/v1/sinks/{}" &[], alerts::change_sink),
    later!(DELETE "/v1/sinks/{}" &[], alerts::remove_sink),
    later!(POST "/v1/sinks/{}/test" &[], alerts::try_sink),
    later!(GET "/v1/doctor" &[], doctor::look),
    later!(POST "/v1/doctor/bundle" &[], doctor::bundle),
    now("/v1/benchmarks", |ask| Ok(benchmarks::list(ask))),
    later!(POST "/v1/benchmarks" &[], benchmarks::start),
    Route {
        method: Method::GET,
        path: "/v1/benchmarks/{}",
        parameters: benchmarks::READ,
        handler: Handler::Now(benchmarks::read),
    },
    later!(POST "/v1/benchmarks/{}/stop" &[], benchmarks::stop),
    now("/v1/changes", |ask| Ok(changes::list(ask))),
    later!(POST "/v1/changes/{}/undo" &[], changes::undo),
    later!(GET "/v1/configs" &[], configs::list),
    later!(PATCH "/v1/configs" topics::CHANGE, configs::alter),
    later!(GET "/metrics" &[], scrape),
    later!(GET "/v1/topics" topics::LIST, topics::list),
    later!(POST "/v1/topics" topics::CHANGE, topics::create),
    later!(GET "/v1/topics/{}" &[], topics::describe),
    later!(PATCH "/v1/topics/{}" topics::CHANGE, topics::alter),
    later!(DELETE "/v1/topics/{}" topics::CHANGE, topics::delete),
    later!(GET "/v1/topics/{}/partitions" &[], topics::partitions),
    later!(GET "/v1/topics/{}/configs" &[], topics::configs),
    later!(POST "/v1/topics/{}/purge" topics::CHANGE, topics::purge::purge),
    later!(GET "/v1/topics/{}/records" records::READ, records::read),
    later!(GET "/v1/topics/{}/search" records::SEARCH, records::search),
    later!(POST "/v1/topics/{}/records" records::WRITE, records::write),
    later!(GET "/v1/groups" groups::PARAMETERS, groups::list),
    later!(GET "/v1/groups/{}" &[], groups::describe),
    later!(DELETE "/v1/groups/{}" topics::CHANGE, groups::delete),
    later!(POST "/v1/groups/{}/offsets" topics::CHANGE, groups::moving::move_offsets),
    later!(DELETE "/v1/groups/{}/topics/{}" topics::CHANGE, groups::forget_topic),
];

/// Answers one request.
pub(crate) async fn answer(desk: &Rc<Desk>, request: Request<Incoming>) -> Response<Sent> {
    let name = desk.name_request();
    let path = request.uri().path().to_owned();
    let judged = guard::check(&request, |name| is_own_name(desk, name));
    if judged.is_ok() && socket::is_wanted(&request) {
        return socket::open(desk, request)
            .unwrap_or_else(|problem| Answer::problem(&problem, &name).into_response());
    }
    let answer = match judged {
        Ok(()) => find(desk, request).await,
        Err(problem) => Err(problem),
    };
    let answer = answer.unwrap_or_else(|problem| {
        tracing::debug!(
            request = name,
            code = problem.kind.code,
            path,
            "an HTTP request was refused: {}",
            problem.detail
        );
        let answer = Answer::problem(&problem, &name);
        answer.allowing(methods(&path))
    });
    answer.into_response()
}

async fn find(desk: &Rc<Desk>, request: Request<Incoming>) -> Result<Answer, Problem> {
    let (head, incoming) = request.into_parts();
    let path = head.uri.path();
    let (route, names) = match route_of(&head.method, path) {
        Ok(found) => found,
        Err(problem) => return of_console(&head).ok_or(problem),
    };
    let query = Query::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
    let ask = Ask {
        desk: Rc::clone(desk),
        query,
        body: Bytes::new(),
        _room: None,
        names,
        accept: text(&head.headers, ACCEPT),
        content_type: text(&head.headers, CONTENT_TYPE),
        headers: of_record(&head.headers),
        last_event: text(&head.headers, HeaderName::from_static("last-event-id")),
    };
    if ask.content_type.starts_with(NDJSON) && route.path == RECORDS && route.method == Method::POST
    {
        return records::write_lines(ask, incoming).await;
    }
    let (body, room) = body::read(desk, incoming).await?;
    carry_out(
        route,
        Ask {
            body,
            _room: room,
            ..ask
        },
    )
    .await?
    .counted(desk)
}

async fn carry_out(route: &Route, ask: Ask) -> Result<Answer, Problem> {
    let desk = Rc::clone(&ask.desk);
    let answer = match route.handler {
        Handler::Now(handler) => handler(&ask),
        Handler::Later(handler) => handler(ask).await,
    }?;
    if !route.method.is_safe() && route.path != RECORDS {
        // Whoever changed something wants to see it.
        desk.forget_tables();
    }
    Ok(answer)
}

/// A request that came through a socket: the same operations, as JSON.
///
/// # Errors
/// There is no such path or parameter.
pub(crate) fn inside(
    desk: &Rc<Desk>,
    (method, address): (&Method, &str),
    body: String,
) -> Result<(&'static Route, Ask), Problem> {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let (route, names) = route_of(method, path)?;
    let ask = Ask {
        desk: Rc::clone(desk),
        query: Query::parse(query, route.parameters)?,
        _room: Some(Room::hold(desk, body.len())?),
        body: body.into(),
        names,
        accept: JSON.to_owned(),
        content_type: JSON.to_owned(),
        headers: Vec::new(),
        last_event: String::new(),
    };
    Ok((route, ask))
}

/// Asks and answers it.
///
/// # Errors
/// As for any request.
pub(crate) async fn ask_inside(
    desk: &Rc<Desk>,
    to: (&Method, &str),
    body: String,
) -> Result<Answer, Problem> {
    let (route, ask) = inside(desk, to, body)?;
    carry_out(route, ask).await
}

/// A file of the console; or a page of it, for whoever wants one: a script that asks for a wrong path gets no page.
fn of_console(head: &Parts) -> Option<Answer> {
    if !matches!(head.method, Method::GET | Method::HEAD) {
        return None;
    }
    let path = head.uri.path();
    let browser = console::Browser {
        takes: &text(&head.headers, ACCEPT_ENCODING),
        has: &text(&head.headers, IF_NONE_MATCH),
    };
    let wants_page = || text(&head.headers, ACCEPT).contains("text/html");
    let is_page = || path == "/" || wants_page() && !path.starts_with("/v1/");
    console::file(path, browser).or_else(|| is_page().then(|| console::page(path)))
}

/// Headers that a record gets: `RapidMQ-Header-NAME`.
fn of_record(headers: &HeaderMap) -> Vec<(String, String)> {
    let own = headers.iter().filter_map(|(name, value)| {
        let name = name.as_str().strip_prefix("rapidmq-header-")?;
        Some((name.to_owned(), value.to_str().ok()?.to_owned()))
    });
    own.collect()
}

fn text(headers: &HeaderMap, name: HeaderName) -> String {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default().to_owned()
}

/// What is at a path for a method, and the names in the path.
fn route_of(method: &Method, path: &str) -> Result<(&'static Route, Vec<String>), Problem> {
    let wanted = match *method {
        Method::HEAD => &Method::GET,
        _ => method,
    };
    let mut here = ROUTES
        .iter()
        .filter_map(|route| Some((route, names_in(route.path, path)?)))
        .peekable();
    if here.peek().is_none() {
        let detail = format!("nothing is served under {path}");
        return Err(Problem::new(NO_SUCH_PATH, detail));
    }
    here.find(|(route, _)| route.method == *wanted)
        .ok_or_else(|| Problem::new(METHOD, format!("{method} {path}")))
}

/// What stands in `path` where `pattern` has `{}`; `None` if it is another path.
fn names_in(pattern: &str, path: &str) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let (mut parts, mut given) = (pattern.split('/'), path.split('/'));
    loop {
        match (parts.next(), given.next()) {
            (None, None) => return Some(names),
            (Some("{}"), Some(name)) if !name.is_empty() => names.push(query::decode_path(name)?),
            (Some(part), Some(own)) if part == own => {}
            _ => return None,
        }
    }
}

/// Methods that a path has, for whoever used another.
fn methods(path: &str) -> String {
    let here = ROUTES
        .iter()
        .filter(|route| names_in(route.path, path).is_some());
    let names: Vec<&str> = here
        .map(|route| match route.method {
            Method::GET => "GET, HEAD",
            ref other => other.as_str(),
        })
        .collect();
    names.join(", ")
}

fn is_own_name(desk: &Desk, name: &str) -> bool {
    let is_this = |own: &str| own.eq_ignore_ascii_case(name);
    let is_advertised = || {
        let brokers = desk.state.catalogue().map(|all| all.brokers());
        let brokers = brokers.unwrap_or_default();
        brokers.iter().any(|broker| is_this(&broker.host))
    };
    desk.hosts.iter().any(|host| is_this(host)) || is_advertised()
}

/// Where the `type` of a problem leads.
fn explain(code: &str) -> Result<Answer, Problem> {
    let kind = problem::find(code)
        .ok_or_else(|| Problem::new(NO_SUCH_PATH, format!("there is no code {code}")))?;
    let text = format!(
        "{}: {}\n\nwhy: {}\nfix: {}\n",
        kind.code, kind.title, kind.why, kind.fix
    );
    Ok(Answer::new(TEXT, text))
}

/// The cells of the cores, and what only a survey tells if the cores answer.
async fn scrape(ask: Ask) -> Result<Answer, Problem> {
    let desk = &ask.desk;
    process::look(&desk.process, desk.state.phase(), &*desk.operator);
    let families = metrics::gather(desk.meters(), &desk.process);
    // What takes longer is there at the next scrape; this one has what was known before.
    let tables = timeout(SURVEY_TIME_MAX, desk.tables()).await.ok();
    let tables = tables.and_then(Result::ok).or_else(|| desk.known_tables());
    let listed = tables.map_or_else(Vec::new, |tables| metrics::survey(&tables, &desk.topics()));
    let form = Form::of(&ask.accept);
    let page = metrics::write((&families, &listed), desk.version, form);
    Ok(Answer::new(form.name(), page))
}

fn list_events(ask: &Ask) -> Result<Answer, Problem> {
    let mut events = ask.desk.events.borrow_mut();
    events.keep(ask.desk.operator.take_events());
    let listed = events.list(&ask.query, clock::wall_ms())?;
    Ok(Answer::json(&listed))
}

#[cfg(test)]
mod tests;
