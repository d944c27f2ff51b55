//! Which events are kept and given.
//!
//! Owns: filters, the bound.
//! Never: part of the product.
//! Invariants: no clock is read.
//! Source: docs/design/gateway.md#health-and-alerts.

use api::operator::EventValue;
use api::{Event, Level};
use model::limits::http::EVENTS_MAX;

use super::{Events, PARAMETERS};
use crate::query::Query;

fn event(time_ms: u64, level: Level) -> Event {
    Event {
        time_ms,
        level,
        part: "storage",
        message: format!("at {time_ms}"),
        fields: vec![
            ("free", EventValue::Number(7)),
            ("why", EventValue::Text("\"".to_owned())),
        ],
    }
}

fn listed(events: &Events, query: &str) -> Vec<String> {
    let query = Query::parse(query, PARAMETERS).unwrap();
    let value = events.list(&query, 10_000).unwrap();
    let items = value["items"].as_array().unwrap();
    assert_eq!(value["total"], items.len());
    let message = |item: &serde_json::Value| item["message"].as_str().unwrap().to_owned();
    items.iter().map(message).collect()
}

#[test]
fn a_level_means_this_and_more_severe_and_times_are_lower_ends() {
    let mut events = Events::default();
    events.keep(vec![event(1_000, Level::Error), event(2_000, Level::Info)]);
    events.keep(vec![event(9_000, Level::Warn)]);
    assert_eq!(listed(&events, ""), ["at 1000", "at 2000", "at 9000"]);
    assert_eq!(listed(&events, "level=WARN"), ["at 1000", "at 9000"]);
    assert_eq!(listed(&events, "since=-8s"), ["at 2000", "at 9000"]);
    assert_eq!(
        listed(&events, "since=1970-01-01T00:00:02Z&level=warn"),
        ["at 9000"]
    );
}

#[test]
fn wrong_values_are_refused_with_the_right_forms() {
    for (query, form) in [("level=loud", "error, warn, info"), ("since=soon", "-5m")] {
        let query = Query::parse(query, PARAMETERS).unwrap();
        let problem = Events::default().list(&query, 0).unwrap_err();
        assert!(problem.detail.contains(form), "{problem:?}");
    }
}

#[test]
fn the_oldest_are_forgotten() {
    let mut events = Events::default();
    for time in 0..EVENTS_MAX + 3 {
        events.keep(vec![event(u64::try_from(time).unwrap(), Level::Info)]);
    }
    let listed = listed(&events, "");
    assert_eq!((listed.len(), listed[0].as_str()), (EVENTS_MAX, "at 3"));
}

#[test]
fn details_keep_their_types() {
    let mut events = Events::default();
    events.keep(vec![event(0, Level::Info)]);
    let value = events.list(&Query::default(), 0).unwrap();
    let item = &value["items"][0];
    assert_eq!(item["time"], "1970-01-01T00:00:00.000Z");
    assert_eq!(
        (&item["fields"]["free"], &item["fields"]["why"]),
        (&7.into(), &"\"".into())
    );
}
