//! The newest lines of the broker's log.
//!
//! Owns: the last thousand events, and their filtering.
//! Never: reads the log's text: events come as data, whatever the log looks like.
//! Invariants: oldest first.
//! Source: docs/design/gateway.md#http, docs/design/gateway.md#health-and-alerts.

use std::collections::VecDeque;

use api::operator::EventValue;
use api::problem::BAD_PARAMETER;
use api::{Event, Level, Problem};
use model::limits::http::EVENTS_MAX;
use model::time::words::{date_text, moment_ms};
use serde_json::{Map, Value, json};

use crate::query::Query;

/// Parameters of `/v1/events`.
pub(crate) const PARAMETERS: &[&str] = &["level", "since", "broker"];

#[derive(Debug, Default)]
pub(crate) struct Events(VecDeque<Event>);

impl Events {
    /// Keeps `news`, and forgets the oldest beyond the bound.
    pub(crate) fn keep(&mut self, news: Vec<Event>) {
        self.0.extend(news);
        let surplus = self.0.len().saturating_sub(EVENTS_MAX);
        self.0.drain(..surplus);
    }

    /// The events that `query` asks for.
    ///
    /// # Errors
    /// A parameter has no such value.
    pub(crate) fn list(&self, query: &Query, now_ms: i64) -> Result<Value, Problem> {
        let wanted = Wanted::read(query, now_ms)?;
        let items: Vec<Value> = self
            .0
            .iter()
            .filter(|event| wanted.takes(event))
            .map(show)
            .collect();
        Ok(json!({ "total": items.len(), "items": items }))
    }
}

/// A choice among the events.
struct Wanted {
    least: Level,
    since_ms: i64,
}

impl Wanted {
    fn read(query: &Query, now_ms: i64) -> Result<Self, Problem> {
        let least = match query.get("level") {
            None => Level::Trace,
            Some(name) => Level::parse(name).ok_or_else(|| {
                let names = Level::ALL.map(Level::name).join(", ");
                Problem::new(
                    BAD_PARAMETER,
                    format!("`{name}` is not a level; use one of {names}"),
                )
            })?,
        };
        let since_ms = match query.get("since") {
            None => i64::MIN,
            Some(text) => moment_ms(text, now_ms).ok_or_else(|| {
                let forms = "write -5m for five minutes ago, or a time in UTC as 2026-11-21T10:00";
                Problem::new(BAD_PARAMETER, format!("`{text}` is not a time; {forms}"))
            })?,
        };
        Ok(Self { least, since_ms })
    }

    fn takes(&self, event: &Event) -> bool {
        event.level <= self.least && millis(event) >= self.since_ms
    }
}

fn millis(event: &Event) -> i64 {
    i64::try_from(event.time_ms).unwrap_or(i64::MAX)
}

fn show(event: &Event) -> Value {
    let fields = event.fields.iter().map(|(name, value)| {
        let value = match value {
            EventValue::Number(number) => number_json(*number),
            EventValue::Float(number) => json!(number),
            EventValue::Switch(is_on) => json!(is_on),
            EventValue::Text(text) => json!(text),
        };
        ((*name).to_owned(), value)
    });
    json!({
        "time": date_text(millis(event)),
        "level": event.level.name(),
        "part": event.part,
        "message": event.message,
        "fields": fields.collect::<Map<_, _>>(),
    })
}

/// JSON numbers beyond 64 bits are not portable.
fn number_json(number: i128) -> Value {
    match (i64::try_from(number), u64::try_from(number)) {
        (Ok(number), _) => json!(number),
        (_, Ok(number)) => json!(number),
        _ => json!(number.to_string()),
    }
}

#[cfg(test)]
mod tests;
