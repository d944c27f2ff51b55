//! Tests of recorded events.
//!
//! Owns: types of fields, bounds.
//! Never: part of the product.
//! Invariants: each test has a log of its own.
//! Source: docs/design/gateway.md#health-and-alerts.

use api::Level;
use api::operator::EventValue;
use model::limits::http::{EVENT_TEXT_BYTES_MAX, EVENTS_MAX};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry;

use super::Recorder;

fn record(log: impl FnOnce()) -> Vec<api::Event> {
    let recorder = Recorder::default();
    tracing::subscriber::with_default(registry().with(recorder.clone()), log);
    recorder.take_events()
}

#[test]
fn an_event_keeps_message_level_and_typed_fields() {
    let mut events = record(|| {
        let why = std::io::Error::other("no \"room\"");
        tracing::warn!(free = 7_u64, is_full = true, %why, path = "/a", "space is {}", "low");
    });
    let event = events.remove(0);
    assert_eq!(
        (event.level, event.message.as_str()),
        (Level::Warn, "space is low")
    );
    assert_eq!(event.part, "rapidmq");
    assert_eq!(
        event.fields,
        [
            ("free", EventValue::Number(7)),
            ("is_full", EventValue::Switch(true)),
            ("why", EventValue::Text("no \"room\"".to_owned())),
            ("path", EventValue::Text("/a".to_owned())),
        ]
    );
}

#[test]
fn the_oldest_make_way_and_long_texts_are_cut() {
    let events = record(|| {
        tracing::info!("first");
        (0..EVENTS_MAX).for_each(|number| tracing::info!("{number}"));
        tracing::info!("{}ü", "a".repeat(EVENT_TEXT_BYTES_MAX - 1));
    });
    assert_eq!(
        (events.len(), events[0].message.as_str()),
        (EVENTS_MAX, "1")
    );
    let last = events.last().map(|event| event.message.len());
    assert_eq!(last, Some(EVENT_TEXT_BYTES_MAX - 1));
}
