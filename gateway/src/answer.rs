//! HTTP responses and their common headers.
//!
//! Owns: bodies, security headers, problems as `application/problem+json`.
//! Never: serves client data in a form that a browser executes.
//! Invariants: no answer may be framed, sniffed, or read by a page of another site.
//! Source: RFC 9457, docs/design/gateway.md#http.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use api::Problem;
use bytes::Bytes;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, SET_COOKIE};
use hyper::{Response, StatusCode};
use serde_json::{Value, json};
use tokio::sync::mpsc::Receiver;

use crate::desk::Desk;
use crate::untaken;

pub(crate) const JSON: &str = "application/json";
pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
pub(crate) const NDJSON: &str = "application/x-ndjson";
pub(crate) const EVENTS: &str = "text/event-stream";
const PROBLEM: &str = "application/problem+json";

/// The security headers of every response.
const GUARDS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; \
         frame-ancestors 'none'",
    ),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cache-control", "no-store"),
];

/// A response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) form: &'static str,
    pub(crate) text: Bytes,
    /// A streamed body, instead of the text.
    stream: Option<Receiver<Bytes>>,
    /// The allowed methods, for a 405 response.
    allowed: Option<String>,
    /// Headers that override the common ones.
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl Answer {
    pub(crate) fn new(form: &'static str, text: impl Into<Bytes>) -> Self {
        Self {
            status: 200,
            form,
            text: text.into(),
            stream: None,
            allowed: None,
            headers: Vec::new(),
        }
    }

    pub(crate) fn with_header(mut self, name: HeaderName, value: &'static str) -> Self {
        self.headers.push((name, HeaderValue::from_static(value)));
        self
    }

    pub(crate) fn with_value(mut self, name: HeaderName, value: HeaderValue) -> Self {
        self.headers.push((name, value));
        self
    }

    pub(crate) fn with_cookie(mut self, cookie: String) -> Self {
        if let Ok(mut value) = HeaderValue::try_from(cookie) {
            value.set_sensitive(true);
            self.headers.push((SET_COOKIE, value));
        }
        self
    }

    /// A streamed response.
    pub(crate) fn stream(form: &'static str, pieces: Receiver<Bytes>) -> Self {
        Self {
            stream: Some(pieces),
            ..Self::new(form, Bytes::new())
        }
    }

    /// A success without a body.
    pub(crate) fn empty() -> Self {
        Self::new(TEXT, Bytes::new()).with_status(204)
    }

    pub(crate) fn json(value: &Value) -> Self {
        Self::new(JSON, format!("{value}\n"))
    }

    pub(crate) fn with_status(self, status: u16) -> Self {
        Self { status, ..self }
    }

    /// Charges the body to the budget of unread responses.
    ///
    /// # Errors
    /// The budget is exhausted.
    pub(crate) fn counted(self, desk: &Desk) -> Result<Self, Problem> {
        let text = untaken::count(desk, self.text)?;
        Ok(Self { text, ..self })
    }

    pub(crate) fn allowing(self, methods: String) -> Self {
        let allowed = Some(methods);
        Self { allowed, ..self }
    }

    /// A problem response with the request's id.
    pub(crate) fn problem(problem: &Problem, request: &str) -> Self {
        let value = problem_json(problem, Some(request));
        Self::new(PROBLEM, format!("{value}\n")).with_status(problem.kind.status)
    }

    pub(crate) fn into_response(self) -> Response<Sent> {
        let sent = match self.stream {
            Some(stream) => Sent::Stream(stream),
            None => Sent::Whole(self.text),
        };
        let mut response = Response::new(sent);
        *response.status_mut() =
            StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        for (name, value) in GUARDS {
            headers.insert(name, HeaderValue::from_static(value));
        }
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.form));
        for (name, value) in self.headers {
            headers.insert(name, value);
        }
        match self.status {
            503 => drop(headers.insert(RETRY_AFTER, HeaderValue::from_static("1"))),
            405 => {
                let allowed = self.allowed.and_then(|all| HeaderValue::try_from(all).ok());
                headers.extend(allowed.map(|all| (ALLOW, all)));
            }
            _ => {}
        }
        response
    }
}

pub(crate) fn problem_json(problem: &Problem, request: Option<&str>) -> Value {
    let kind = problem.kind;
    json!({
        "type": format!("/errors/{}", kind.code),
        "status": kind.status,
        "code": kind.code,
        "title": kind.title,
        "detail": problem.detail,
        "why": kind.why,
        "fix": kind.fix,
        "request": request,
    })
}

/// The whole response as text, for a client whose request is not read.
pub(crate) fn in_one_piece(problem: &Problem) -> String {
    let status = StatusCode::from_u16(problem.kind.status).unwrap_or(StatusCode::BAD_REQUEST);
    let text = format!("{}\n", problem_json(problem, None));
    format!(
        "HTTP/1.1 {status}\r\ncontent-type: {PROBLEM}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{text}",
        text.len()
    )
}

/// A whole or streamed body.
#[derive(Debug)]
pub(crate) enum Sent {
    Whole(Bytes),
    Stream(Receiver<Bytes>),
}

impl Body for Sent {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        match &mut *self {
            Self::Whole(text) => {
                let text = std::mem::take(text);
                let text = (!text.is_empty()).then_some(text);
                Poll::Ready(text.map(|text| Ok(Frame::data(text))))
            }
            Self::Stream(pieces) => {
                let piece = pieces.poll_recv(context);
                piece.map(|piece| piece.map(|piece| Ok(Frame::data(piece))))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            Self::Whole(text) => text.is_empty(),
            Self::Stream(_) => false,
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            Self::Whole(text) => {
                SizeHint::with_exact(u64::try_from(text.len()).unwrap_or(u64::MAX))
            }
            Self::Stream(_) => SizeHint::default(),
        }
    }
}
