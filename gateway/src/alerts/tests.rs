//! Alerts.
//!
//! Owns: when rules fire and end, what sinks are told.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#health-and-alerts.

use std::collections::BTreeMap;

use super::judge::{Alert, judge, replay};
use super::rules::{Rule, Severity, built_in};
use super::sinks::Sink;
use crate::history::{Fold, History};

const NOW: i64 = 1_800_000_000;

fn rule(series: &str, above: f64, lasts: &str) -> Rule {
    Rule {
        series: series.to_owned(),
        above: Some(above),
        below: None,
        lasts: lasts.to_owned(),
        severity: Severity::Critical,
        to: Vec::new(),
        about: String::new(),
        off: false,
    }
}

#[test]
fn a_rule_fires_after_its_time_and_ends_with_its_condition() {
    let rules = BTreeMap::from([(
        "behind".to_owned(),
        rule("groups/*/lag_seconds", 60.0, "30s"),
    )]);
    let mut history = History::default();
    let mut alerts = BTreeMap::new();
    let mut look = |history: &History, second: i64| {
        let ended = judge(&rules, history, (&mut alerts, NOW + second));
        let firing = alerts.values().filter(|alert| alert.fires_since.is_some());
        (alerts.len(), firing.count(), ended.len())
    };
    assert_eq!(
        look(&history, 0),
        (0, 0, 0),
        "what is not known is not wrong"
    );
    let put = |history: &mut History, second, value| {
        history.put(
            "groups/billing/lag_seconds",
            (NOW + second, 1),
            value,
            Fold::Mean,
        );
        history.put(
            "groups/other/lag_seconds",
            (NOW + second, 1),
            1.0,
            Fold::Mean,
        );
    };
    put(&mut history, 0, 61.0);
    assert_eq!(look(&history, 0), (1, 0, 0));
    put(&mut history, 30, 90.0);
    assert_eq!(look(&history, 30), (1, 1, 0));
    put(&mut history, 45, 2.0);
    assert_eq!(look(&history, 45), (0, 0, 1));
    put(&mut history, 60, 90.0);
    assert_eq!(look(&history, 60), (1, 0, 0));
    // Its series has no data.
    assert_eq!(look(&history, 91), (1, 1, 0));
    assert_eq!(look(&history, 300), (1, 1, 0), "silence is no good news");
    assert_eq!(look(&history, 700), (0, 0, 1));
}

#[test]
fn a_replay_says_when_a_rule_would_have_fired() {
    let mut history = History::default();
    for second in 0..600 {
        let value = if (100..200).contains(&second) || second >= 550 {
            9.0
        } else {
            1.0
        };
        history.put("a", (NOW + second, 1), value, Fold::Mean);
    }
    let fired = replay(&rule("a", 5.0, "30s"), &history, (NOW, NOW + 599));
    let seconds: Vec<_> = fired.iter().map(|(_, second)| second - NOW).collect();
    assert_eq!(seconds, [130, 580]);
}

#[test]
fn every_sink_gets_its_own_form_and_text_stays_inside_it() {
    let alert = Alert {
        value: 61.0,
        since: NOW,
        fires_since: Some(NOW),
        heard: NOW,
        told: BTreeMap::new(),
        until: None,
        rule: rule("a", 60.0, "5m"),
    };
    let place = ("a".to_owned(), "groups/x\",\"y/lag_seconds".to_owned());
    let news = [(place, alert)];
    for text in [
        r#"{"kind":"webhook","url":"http://h/"}"#,
        r#"{"kind":"slack","url":"http://h/"}"#,
        r#"{"kind":"alertmanager","url":"http://h"}"#,
        r#"{"kind":"pagerduty","key":"{secret:pd}"}"#,
        r#"{"kind":"template","url":"http://h/","body":"{\"to\":\"+49\",\"text\":\"{text}\"}"}"#,
    ] {
        let sink: Sink = serde_json::from_str(text).unwrap();
        sink.check().unwrap();
        let [message] = &sink.messages(&news, "c")[..] else {
            panic!("one message")
        };
        let body: serde_json::Value = serde_json::from_str(&message.body).unwrap();
        assert!(body.to_string().contains("above 60"), "{body}");
    }
    let open: Sink = serde_json::from_str(r#"{"kind":"pagerduty","key":"abc"}"#).unwrap();
    assert!(open.check().is_err(), "a secret is not written into a sink");
}

#[test]
fn the_built_in_rules_can_be_judged() {
    for (name, rule) in built_in() {
        rule.check()
            .unwrap_or_else(|problem| panic!("{name}: {}", problem.detail));
    }
}
