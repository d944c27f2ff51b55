//! The newest lines of the log as data.
//!
//! Owns: [`Recorder`], which sees every event that is logged.
//! Never: blocks the caller; depends on the log's format.
//! Invariants: the newest `EVENTS_MAX` events are kept.
//! Source: docs/design/gateway.md#health-and-alerts.

use std::error::Error;
use std::fmt::{Debug, Write};

use api::operator::EventValue;
use api::{Event, Level};
use crossbeam_channel::{Receiver, Sender};
use model::limits::http::{EVENT_TEXT_BYTES_MAX, EVENTS_MAX};
use tracing::Subscriber;
use tracing::field::{Field, Visit};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Both ends of a bounded queue. A sender that finds it full drops the oldest event.
#[derive(Clone, Debug)]
pub(super) struct Recorder {
    news: Sender<Event>,
    waiting: Receiver<Event>,
}

impl Default for Recorder {
    fn default() -> Self {
        let (news, waiting) = crossbeam_channel::bounded(EVENTS_MAX);
        Self { news, waiting }
    }
}

impl Recorder {
    /// The events since the last call, oldest first.
    pub(super) fn take_events(&self) -> Vec<Event> {
        self.waiting.try_iter().take(EVENTS_MAX).collect()
    }

    fn keep(&self, event: Event) {
        let Err(refused) = self.news.try_send(event) else {
            return;
        };
        // Under contention the queue may be full again; this event is then dropped.
        self.waiting.try_recv().ok();
        self.news.try_send(refused.into_inner()).ok();
    }
}

impl<S: Subscriber> Layer<S> for Recorder {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let mut details = Details::default();
        event.record(&mut details);
        self.keep(Event {
            time_ms: shards::read_wall().as_millis().unsigned_abs(),
            level: level(*metadata.level()),
            part: metadata.target().split("::").next().unwrap_or_default(),
            message: details.message,
            fields: details.fields,
        });
    }
}

fn level(level: tracing::Level) -> Level {
    match level {
        tracing::Level::ERROR => Level::Error,
        tracing::Level::WARN => Level::Warn,
        tracing::Level::INFO => Level::Info,
        tracing::Level::DEBUG => Level::Debug,
        tracing::Level::TRACE => Level::Trace,
    }
}

/// Message and fields of one event.
#[derive(Debug, Default)]
struct Details {
    message: String,
    fields: Vec<(&'static str, EventValue)>,
}

impl Details {
    fn text(&mut self, field: &Field, value: std::fmt::Arguments<'_>) {
        let mut text = Short::default();
        // Formatting stops early at the bound.
        write!(text, "{value}").ok();
        match field.name() {
            "message" => self.message = text.0,
            name => self.fields.push((name, EventValue::Text(text.0))),
        }
    }
}

impl Visit for Details {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.text(field, format_args!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.text(field, format_args!("{value}"));
    }

    fn record_error(&mut self, field: &Field, value: &(dyn Error + 'static)) {
        self.text(field, format_args!("{value}"));
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.fields.push((field.name(), EventValue::Switch(value)));
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.fields.push((field.name(), EventValue::Float(value)));
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.record_i128(field, value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.record_i128(field, value.into());
    }

    fn record_i128(&mut self, field: &Field, value: i128) {
        self.fields.push((field.name(), EventValue::Number(value)));
    }
}

/// Text up to its bound.
#[derive(Debug, Default)]
struct Short(String);

impl Write for Short {
    fn write_str(&mut self, more: &str) -> std::fmt::Result {
        let room = EVENT_TEXT_BYTES_MAX.saturating_sub(self.0.len());
        let end = more.floor_char_boundary(room);
        self.0.push_str(more.get(..end).unwrap_or_default());
        match end == more.len() {
            true => Ok(()),
            false => Err(std::fmt::Error),
        }
    }
}

#[cfg(test)]
mod tests;
