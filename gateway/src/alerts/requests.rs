//! Alerts, rules and sinks over HTTP.
//!
//! Owns: their JSON form; changes are persisted before they are answered.
//! Never: shows a secret.
//! Invariants: none.
//! Source: docs/design/gateway.md#http, docs/design/gateway.md#health-and-alerts.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::Problem;
use api::access::{Operation, Resource};
use api::problem::{BAD_BODY, LIMIT_REACHED, NO_SUCH_RULE, SINK_FAILED, STORAGE};
use model::limits::http::RULES_MAX;
use model::time::words::{date_text, duration_ms};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use super::judge::{Alert, Place, replay};
use super::rules::{self, Rule};
use super::sinks::{Sink, sentence};
use super::{Kept, deliver};
use crate::access::Visitor;
use crate::answer::Answer;
use crate::ask::Ask;
use crate::list::fits_whole;

fn time(second: i64) -> String {
    date_text(second.saturating_mul(1_000))
}

/// `GET /v1/alerts`: current and past alerts, newest first.
pub(crate) fn list(ask: &Ask) -> Answer {
    Answer::json(&shown(&ask.visitor))
}

/// The same as data.
pub(crate) fn shown(visitor: &Visitor) -> Value {
    let alerts = &visitor.desk.alerts;
    let kept = alerts.kept.borrow();
    let show = |(place, alert): (&Place, &Alert)| {
        let silences = kept.silences.iter();
        let mut silences = silences.filter(|(pattern, _)| fits_whole(pattern, &place.1));
        json!({
            "rule": place.0,
            "series": place.1,
            "severity": alert.rule.severity.name(),
            "state": match (alert.until, alert.fires_since) {
                (Some(_), _) => "over",
                (None, Some(_)) => "firing",
                (None, None) => "pending",
            },
            "value": alert.value,
            "limit": alert.rule.limit(),
            "since": time(alert.since),
            "until": alert.until.map(time),
            "text": sentence(place, alert),
            "fix": alert.rule.about,
            "silent_until": silences.next().map(|(_, until)| time(*until)),
        })
    };
    let items: Vec<Value> = alerts
        .now
        .borrow()
        .iter()
        .filter(|(place, _)| visitor.sees_series(&place.1))
        .map(show)
        .collect();
    let past = alerts.past.borrow();
    let past: Vec<Value> = past
        .iter()
        .rev()
        .filter(|(place, _)| visitor.sees_series(&place.1))
        .map(|(place, alert)| show((place, alert)))
        .collect();
    json!({ "total": items.len(), "items": items, "past": past })
}

/// The rules that name no topic or group that is hidden from the visitor.
fn visible_rules(visitor: &Visitor) -> BTreeMap<String, Rule> {
    let mut rules = visitor.desk.alerts.rules();
    if !visitor.may(Operation::Alter, Resource::Cluster) {
        rules.retain(
            |_, rule| match rule.series.split('/').collect::<Vec<_>>()[..] {
                [_, "*", _] => true,
                // Such a pattern may hold a name anywhere.
                [kind, ..] if kind.contains(['*', '?']) => false,
                _ => visitor.sees_series(&rule.series),
            },
        );
    }
    rules
}

/// `GET /v1/alert-rules`.
pub(crate) fn list_rules(ask: &Ask) -> Answer {
    let built_in = rules::built_in();
    let rules = visible_rules(&ask.visitor);
    let items = rules.iter().map(|(name, rule)| {
        let mut shown = json!(rule);
        if let Value::Object(fields) = &mut shown {
            fields.insert("name".to_owned(), json!(name));
            fields.insert(
                "built_in".to_owned(),
                json!(built_in.get(name) == Some(rule)),
            );
        }
        shown
    });
    let items: Vec<Value> = items.collect();
    Answer::json(&json!({ "total": items.len(), "items": items }))
}

/// Changes the persistent state. The change takes effect once it is on disk.
async fn change(ask: &Ask, change: impl FnOnce(&mut Kept)) -> Result<(), Problem> {
    // The next change must start from this one's result.
    let _turn = ask.desk.alerts.changing.lock().await;
    let mut kept = ask.desk.alerts.kept.borrow().clone();
    change(&mut kept);
    if kept
        .rules
        .len()
        .max(kept.sinks.len())
        .max(kept.silences.len())
        > RULES_MAX
    {
        let detail = format!("the limit is {RULES_MAX} each of rules, sinks and silences");
        return Err(Problem::new(LIMIT_REACHED, detail));
    }
    let text = json!(kept).to_string();
    let operator = Arc::clone(&ask.desk.operator);
    let written = spawn_blocking(move || operator.keep(&text)).await;
    match written {
        Ok(Ok(())) => {
            *ask.desk.alerts.kept.borrow_mut() = kept;
            ask.desk.alerts.changed.notify_one();
            Ok(())
        }
        Ok(Err(error)) => Err(Problem::new(STORAGE, error.to_string())),
        Err(_) => Err(Problem::new(STORAGE, "the broker stops")),
    }
}

fn check_name(name: &str) -> Result<String, Problem> {
    let fits = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    match !name.is_empty() && name.len() <= 100 && name.chars().all(fits) {
        true => Ok(name.to_owned()),
        false => Err(Problem::new(
            BAD_BODY,
            format!(
                "`{name}` is not a valid name; use letters, digits, dots, dashes and underscores"
            ),
        )),
    }
}

/// `PUT /v1/alert-rules/{name}`.
///
/// # Errors
/// The rule is invalid.
pub(crate) async fn change_rule(ask: Ask) -> Result<Answer, Problem> {
    let name = check_name(ask.name(0))?;
    let rule: Rule = ask.body_as()?;
    rule.check()?;
    let shown = json!(rule);
    change(&ask, |kept| drop(kept.rules.insert(name, rule))).await?;
    Ok(Answer::json(&shown))
}

/// `DELETE /v1/alert-rules/{name}`: a built-in rule returns to its default.
///
/// # Errors
/// There is no such rule.
pub(crate) async fn remove_rule(ask: Ask) -> Result<Answer, Problem> {
    let name = ask.name(0).to_owned();
    if !ask.desk.alerts.kept.borrow().rules.contains_key(&name) {
        let detail =
            format!("there is no custom rule `{name}`; disable a built-in rule with \"off\": true");
        return Err(Problem::new(NO_SUCH_RULE, detail));
    }
    change(&ask, |kept| drop(kept.rules.remove(&name))).await?;
    Ok(Answer::empty())
}

/// `POST /v1/alert-rules/{name}/test`: when it would have fired in the last day.
///
/// # Errors
/// There is no such rule.
pub(crate) async fn try_rule(ask: Ask) -> Result<Answer, Problem> {
    check_name(ask.name(0))?;
    let rule: Rule = match ask.body.is_empty() {
        false => ask.body_as()?,
        true => {
            let name = ask.name(0);
            let rule = visible_rules(&ask.visitor).remove(name);
            rule.ok_or_else(|| Problem::new(NO_SUCH_RULE, format!("there is no rule `{name}`")))?
        }
    };
    rule.check()?;
    let now = ask.desk.second();
    let fired = replay(&rule, &ask.desk.history.borrow(), (now - 86_400, now));
    let shown = fired
        .iter()
        .filter(|(series, _)| ask.visitor.sees_series(series))
        .map(|(series, second)| json!({ "series": series, "time": time(*second) }));
    let shown: Vec<Value> = shown.collect();
    Ok(Answer::json(
        &json!({ "total": shown.len(), "items": shown }),
    ))
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Silence {
    series: String,
    #[serde(rename = "for")]
    lasts: String,
}

/// `POST /v1/alerts/silences`: silences these series for a while; `0s` ends it.
///
/// # Errors
/// The duration is invalid.
pub(crate) async fn silence(ask: Ask) -> Result<Answer, Problem> {
    let wanted: Silence = ask.body_as()?;
    let seconds = duration_ms(&wanted.lasts).map(|ms| ms / 1_000);
    let seconds =
        seconds.filter(|seconds| (0..=30 * 86_400).contains(seconds) && !wanted.series.is_empty());
    let seconds = seconds.ok_or_else(|| {
        Problem::new(
            BAD_BODY,
            "give `series`, and a duration in `for` such as 2h, at most 30d; 0s ends a silence",
        )
    })?;
    let until = ask.desk.second() + seconds;
    let series = wanted.series.clone();
    change(&ask, |kept| {
        match seconds {
            0 => drop(kept.silences.remove(&wanted.series)),
            _ => drop(kept.silences.insert(wanted.series, until)),
        };
    })
    .await?;
    Ok(Answer::json(
        &json!({ "series": series, "until": (seconds > 0).then(|| time(until)) }),
    ))
}

/// `GET /v1/sinks`.
pub(crate) fn list_sinks(ask: &Ask) -> Answer {
    let alerts = &ask.desk.alerts;
    let told = alerts.told.borrow();
    let kept = alerts.kept.borrow();
    let items = kept.sinks.iter().map(|(name, sink)| {
        let mut shown = json!(sink);
        if let Value::Object(fields) = &mut shown {
            fields.insert("name".to_owned(), json!(name));
            let last = told.get(name);
            fields.insert(
                "error".to_owned(),
                json!(last.and_then(|last| last.as_ref().err())),
            );
        }
        shown
    });
    let items: Vec<Value> = items.collect();
    Answer::json(&json!({ "total": items.len(), "items": items }))
}

/// `PUT /v1/sinks/{name}`.
///
/// # Errors
/// The sink is invalid.
pub(crate) async fn change_sink(ask: Ask) -> Result<Answer, Problem> {
    let name = check_name(ask.name(0))?;
    let sink: Sink = ask.body_as()?;
    sink.check()?;
    let shown = json!(sink);
    change(&ask, |kept| drop(kept.sinks.insert(name, sink))).await?;
    Ok(Answer::json(&shown))
}

fn sink(ask: &Ask) -> Result<Sink, Problem> {
    let kept = ask.desk.alerts.kept.borrow();
    let name = ask.name(0);
    let found = kept.sinks.get(name).cloned();
    found.ok_or_else(|| Problem::new(NO_SUCH_RULE, format!("there is no sink `{name}`")))
}

/// `DELETE /v1/sinks/{name}`.
///
/// # Errors
/// There is no such sink.
pub(crate) async fn remove_sink(ask: Ask) -> Result<Answer, Problem> {
    sink(&ask)?;
    let name = ask.name(0).to_owned();
    change(&ask, |kept| drop(kept.sinks.remove(&name))).await?;
    Ok(Answer::empty())
}

/// `POST /v1/sinks/{name}/test`: sends a test message.
///
/// # Errors
/// The delivery failed.
pub(crate) async fn try_sink(ask: Ask) -> Result<Answer, Problem> {
    let sink = sink(&ask)?;
    let now = ask.desk.second();
    let rule = Rule {
        series: "test".to_owned(),
        above: Some(0.0),
        below: None,
        lasts: "0s".to_owned(),
        severity: rules::Severity::Warning,
        to: Vec::new(),
        about: "this is a test; nothing is wrong".to_owned(),
        off: false,
    };
    let alert = Alert {
        value: 1.0,
        since: now,
        fires_since: Some(now),
        heard: 0,
        told: BTreeMap::new(),
        until: None,
        rule,
    };
    let news = vec![(("test".to_owned(), "test".to_owned()), alert)];
    let cluster = ask.desk.cluster_name();
    let told = deliver::send(&ask.desk.operator, sink, news, cluster).await;
    ask.desk
        .alerts
        .told
        .borrow_mut()
        .insert(ask.name(0).to_owned(), told.clone());
    told.map(|()| Answer::empty())
        .map_err(|error| Problem::new(SINK_FAILED, error))
}
