//! Request routing.
//!
//! Owns: the order in which a request is checked and answered.
//! Never: answers a request that the guard refused, or reads a body before login and rights were
//! checked.
//! Invariants: every failure is answered as a problem.
//! Source: docs/design/gateway.md#http.

mod table;

use std::rc::Rc;
use std::time::Duration;

use api::Problem;
use api::audit::AuditResult;
use api::problem::{self, METHOD, NO_SUCH_PATH};
use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{
    ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, HeaderMap, HeaderName, IF_MATCH,
    IF_NONE_MATCH, WWW_AUTHENTICATE,
};
use hyper::{Method, Request, Response};
use tokio::time::timeout_at;

use crate::access::sessions::Scheme;
use crate::access::{Peer, Port, Visitor};
use crate::answer::{Answer, JSON, NDJSON, Sent, TEXT};
use crate::ask::Ask;
use crate::body::{self, Room};
use crate::desk::Desk;
use crate::metrics::{self, Form};
use crate::query::{self, Query};
use crate::schemas::requests::{self as registry, Dialect};
use crate::{calls, clock, console, guard, health, process, queues, records, replication};
use table::{Handler, ROUTES, Route};

/// How long a scrape waits for a survey. A stalled core must show up in the metrics, not block
/// them.
const SURVEY_TIME_MAX: Duration = Duration::from_secs(1);

/// Records may come without end there.
const RECORDS: &str = "/v1/topics/{}/records";

/// The paths of steady traffic, which must not cause a survey each.
const TRAFFIC: [&str; 4] = [
    RECORDS,
    "/v1/kv/{}/{}",
    "/v1/queues/{}/{}/take",
    "/v1/queues/{}/{}/settle",
];

/// Upgrades a request to a WebSocket. It is passed in because sockets call the routes.
type OpenSocket = fn(Rc<Visitor>, Request<Incoming>) -> Result<Response<Sent>, Problem>;

/// Answers one request.
pub(crate) async fn answer(
    peer: &Peer,
    request: Request<Incoming>,
    open_socket: OpenSocket,
) -> Response<Sent> {
    let name = peer.desk.name_request();
    let path = request.uri().path().to_owned();
    // A browser would answer a Basic challenge with a dialog of its own, and then keep the password beyond a logout.
    let challenge = match guard::is_from_browser(request.headers()) {
        true => r#"Bearer realm="RapidMQ""#,
        false => r#"Basic realm="RapidMQ", charset="UTF-8", Bearer realm="RapidMQ""#,
    };
    Box::pin(admit(peer, request, open_socket))
        .await
        .unwrap_or_else(|problem| {
            tracing::debug!(
                request = name,
                code = problem.kind.code,
                // A user may paste a whole access token where its id belongs.
                path = path.split(api::token::PREFIX).next(),
                "an HTTP request was refused: {}",
                problem
                    .detail
                    .split(api::token::PREFIX)
                    .next()
                    .unwrap_or_default()
            );
            let answer = match dialect_of(peer, &path) {
                Some(Dialect::Confluent) => registry::as_fault(&problem),
                Some(Dialect::Own) | None => Answer::problem(&problem, &name),
            };
            let answer = match answer.status {
                401 => answer.with_header(WWW_AUTHENTICATE, challenge),
                _ => answer.allowing(methods(&path)),
            };
            answer.into_response()
        })
}

async fn admit(
    peer: &Peer,
    request: Request<Incoming>,
    open_socket: OpenSocket,
) -> Result<Response<Sent>, Problem> {
    let desk = &peer.desk;
    // Under TLS the browser has compared the name with the certificate, so no foreign name can be rebound to this port.
    let is_certified = peer.is_encrypted() && desk.access.policy.is_enforced;
    guard::check(&request, |name| is_certified || is_own_name(desk, name))?;
    if let Some(answer) = probe(peer, &request).await? {
        return Ok(answer.into_response());
    }
    // The login page is not offered where the password would travel in the clear.
    peer.check_privacy()?;
    let found = route_of(request.method(), request.uri().path());
    let dialect = dialect_of(peer, request.uri().path());
    if found.is_err()
        && dialect.is_none()
        && let Some(file) = of_console(&request)
    {
        return Ok(file.into_response());
    }
    let visitor = peer.identify(request.headers()).await?;
    if visitor.has_session() {
        guard::check_cookie(&request)?;
    }
    if let Some(dialect) = dialect {
        let answer = Box::pin(registry::serve(&visitor, dialect, request)).await?;
        return Ok(answer.into_response());
    }
    if request.uri().path() == "/v1/socket" && request.method() == Method::GET {
        return open_socket(visitor, request);
    }
    let scheme = peer.scheme(request.headers());
    Ok(serve(&visitor, scheme, found?, request)
        .await?
        .into_response())
}

/// The registry's dialect, if the request is for the registry.
fn dialect_of(peer: &Peer, path: &str) -> Option<Dialect> {
    Dialect::of(path).or((peer.port == Port::Registry).then_some(Dialect::Confluent))
}

/// Health, if the request asks for it.
async fn probe(peer: &Peer, request: &Request<Incoming>) -> Result<Option<Answer>, Problem> {
    let (method, path) = (request.method(), request.uri().path());
    let Some(checks) = health::find_probe(path) else {
        return Ok(None);
    };
    if !matches!(*method, Method::GET | Method::HEAD) {
        return Err(Problem::new(METHOD, format!("{method} {path}")));
    }
    Query::parse(request.uri().query().unwrap_or_default(), &[])?;
    let form = match text(request.headers(), ACCEPT).contains(JSON) {
        true => health::Form::Json,
        false => health::Form::Text,
    };
    let visitor = peer.identify(request.headers()).await;
    Ok(Some(health::shown(
        &checks(&peer.desk),
        visitor.as_deref().ok(),
        form,
    )))
}

async fn serve(
    visitor: &Rc<Visitor>,
    scheme: Scheme,
    (route, names): (&Route, Vec<String>),
    request: Request<Incoming>,
) -> Result<Answer, Problem> {
    route.needs.judge(visitor, &names)?;
    let desk = &visitor.desk;
    let (head, mut incoming) = request.into_parts();
    let encoding = body::Encoding::named(&text(&head.headers, CONTENT_ENCODING))?;
    let query = Query::parse(head.uri.query().unwrap_or_default(), route.parameters)?;
    let ask = Ask {
        desk: Rc::clone(desk),
        visitor: Rc::clone(visitor),
        scheme,
        query,
        body: Bytes::new(),
        _room: None,
        names,
        accept: text(&head.headers, ACCEPT).to_ascii_lowercase(),
        content_type: text(&head.headers, CONTENT_TYPE).to_ascii_lowercase(),
        headers: of_record(&head.headers),
        idempotency_key: head
            .headers
            .get(records::IDEMPOTENCY_KEY)
            .map(|key| key.to_str().unwrap_or_default().to_owned()),
        last_event: text(&head.headers, HeaderName::from_static("last-event-id")),
        if_match: condition(&head.headers, IF_MATCH),
        if_none_match: condition(&head.headers, IF_NONE_MATCH),
    };
    if ask.content_type.starts_with(NDJSON) && route.path == RECORDS && route.method == Method::POST
    {
        let lines = body::Lines::open(desk, incoming, encoding).await?;
        return records::write_lines(ask, lines).await;
    }
    let (body, room) = body::read(desk, &mut incoming, encoding).await?;
    // A client may hold its body back until its rights are gone.
    route.needs.judge(visitor, &ask.names)?;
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
    if let Some(broker) = calls::addressee(&ask, route.path)? {
        return Box::pin(calls::page(&ask, broker, (route.path, route.parameters))).await;
    }
    let (visitor, names) = (Rc::clone(&ask.visitor), ask.names.clone());
    let resource = || {
        format!(
            "http:{}",
            route
                .path
                .replacen("{}", names.first().map_or("", String::as_str), 1)
        )
    };
    if let Some(action) = route.action {
        // Audit first, so that a client cannot avoid the record by leaving early.
        visitor.note(action, AuditResult::Allowed, resource());
    }
    let answer = match route.handler {
        Handler::Now(handler) => handler(&ask),
        // A read may wait for a minute. A change is never broken off halfway.
        Handler::Later(handler) if route.method.is_safe() => {
            visitor
                .watching(|| route.needs.judge(&visitor, &names), handler(ask))
                .await
        }
        Handler::Later(handler) => handler(ask).await,
    };
    if let (Some(action), Err(_)) = (route.action, &answer) {
        visitor.note(action, AuditResult::Failed, resource());
    }
    if answer.is_ok() && !route.method.is_safe() && !TRAFFIC.contains(&route.path) {
        // The next read must show the change.
        visitor.desk.forget_tables();
    }
    answer
}

/// A request that came through a socket: the same operations, as JSON.
///
/// # Errors
/// There is no such path or parameter, or a right is missing.
pub(crate) fn inside(
    visitor: &Rc<Visitor>,
    (method, address): (&Method, &str),
    body: String,
) -> Result<(&'static Route, Ask), Problem> {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let (route, names) = route_of(method, path)?;
    route.needs.judge(visitor, &names)?;
    let desk = &visitor.desk;
    let ask = Ask {
        desk: Rc::clone(desk),
        visitor: Rc::clone(visitor),
        scheme: Scheme::Http,
        query: Query::parse(query, route.parameters)?,
        _room: Some(Room::hold(desk, body.len())?),
        body: body.into(),
        names,
        accept: JSON.to_owned(),
        content_type: JSON.to_owned(),
        headers: Vec::new(),
        idempotency_key: None,
        last_event: String::new(),
        if_match: None,
        if_none_match: None,
    };
    Ok((route, ask))
}

/// Asks and answers it.
///
/// # Errors
/// As for any request.
pub(crate) async fn ask_inside(
    visitor: &Rc<Visitor>,
    to: (&Method, &str),
    body: String,
) -> Result<Answer, Problem> {
    if let Some(checks) = health::find_probe(to.1) {
        return Ok(health::shown(
            &checks(&visitor.desk),
            Some(visitor),
            health::Form::Json,
        ));
    }
    let (route, ask) = inside(visitor, to, body)?;
    carry_out(route, ask).await
}

/// Serves a console file, or a page if the client accepts one. A script with a wrong path gets no
/// page.
fn of_console(request: &Request<Incoming>) -> Option<Answer> {
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        return None;
    }
    let path = request.uri().path();
    let browser = console::Browser {
        takes: &text(request.headers(), ACCEPT_ENCODING),
        has: &text(request.headers(), IF_NONE_MATCH),
    };
    let wants_page = || text(request.headers(), ACCEPT).contains("text/html");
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

/// All lines of a conditional header as one list. An unreadable one counts too, so that no condition is dropped.
fn condition(headers: &HeaderMap, name: HeaderName) -> Option<String> {
    let lines = headers.get_all(name).iter();
    let lines: Vec<&str> = lines.map(|line| line.to_str().unwrap_or("?")).collect();
    (!lines.is_empty()).then(|| lines.join(","))
}

fn text(headers: &HeaderMap, name: HeaderName) -> String {
    let value = headers.get(name).and_then(|value| value.to_str().ok());
    value.unwrap_or_default().to_owned()
}

/// The route for a path and method, and its path parameters.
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

/// The segments of `path` that match `{}` in `pattern`; `None` if the path does not match.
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

/// The methods that a path allows, for a 405 response.
fn methods(path: &str) -> String {
    if health::find_probe(path).is_some() {
        return "GET, HEAD".to_owned();
    }
    if Dialect::of(path).is_some() {
        return registry::methods(path);
    }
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

/// The cells of the cores, and the surveyed metrics if the cores answer.
async fn scrape(ask: Ask) -> Result<Answer, Problem> {
    let desk = &ask.desk;
    process::update_meters(&desk.process, desk.state.phase(), &*desk.operator);
    let families = metrics::gather(desk.meters(), &desk.process);
    // A slow survey serves the next scrape; this one uses the previous survey.
    let deadline = (clock::now() + SURVEY_TIME_MAX).into();
    let tables = timeout_at(deadline, desk.tables()).await.ok();
    let pulse = timeout_at(deadline, replication::pulse(&ask))
        .await
        .ok()
        .and_then(Result::ok);
    let tables = tables.and_then(Result::ok).or_else(|| desk.known_tables());
    let mut listed = tables.map_or_else(Vec::new, |tables| {
        metrics::survey(&ask.visitor.filter(tables), &ask.visitor.topics())
    });
    if let Some(all) = desk.state.catalogue() {
        listed.extend(replication::gauges(&all.replication(), pulse.as_deref()));
    }
    let of_queues = timeout_at(deadline, Box::pin(queues::survey::gauges(&ask))).await;
    listed.extend(of_queues.unwrap_or_default());
    let form = Form::of(&ask.accept);
    let page = metrics::write(
        (&families, &listed),
        desk.version,
        desk.state.driver(),
        form,
    );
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
