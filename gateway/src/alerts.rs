//! Alerts and their notifications.
//!
//! Owns: rules, firing alerts and delivery state, and their HTTP API.
//! Never: repeats a notification to a sink within four hours; stores a secret: sinks only name it.
//! Invariants: rules and sinks outlive the process; alerts are re-evaluated after a start.
//! Source: docs/design/gateway.md#health-and-alerts.

mod deliver;
mod judge;
mod mail;
mod requests;
mod rules;
mod sinks;
#[cfg(test)]
mod tests;

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, Notify};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval};

pub(crate) use requests::{
    change_rule, change_sink, list, list_rules, list_sinks, remove_rule, remove_sink, shown,
    silence, try_rule, try_sink,
};

use crate::access::Visitor;
use crate::desk::Desk;
use crate::either::either;
use judge::{Alert, Place, judge};
use rules::Rule;
use sinks::Sink;

/// How often rules are evaluated.
const PAUSE: Duration = Duration::from_secs(15);
/// The reminder interval for alerts that still fire, in seconds.
const REMIND: i64 = 4 * 3_600;
/// How long a resolution is retried for an unreachable sink, in seconds.
const OWED_TIME: i64 = 3_600;
/// Resolved alerts that are still shown.
const PAST_MAX: usize = 200;

/// The persistent state.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Kept {
    #[serde(default)]
    rules: BTreeMap<String, Rule>,
    #[serde(default)]
    sinks: BTreeMap<String, Sink>,
    /// Silenced series patterns, with their expiry in seconds since 1970.
    #[serde(default)]
    silences: BTreeMap<String, i64>,
}

/// A notification.
type News = Vec<(Place, Alert)>;

/// The alerts and their delivery state.
#[derive(Debug, Default)]
pub(crate) struct Alerts {
    kept: RefCell<Kept>,
    now: RefCell<BTreeMap<Place, Alert>>,
    past: RefCell<VecDeque<(Place, Alert)>>,
    /// How the last delivery to each sink went.
    told: RefCell<BTreeMap<String, Result<(), String>>>,
    /// Resolutions not yet delivered, by sink.
    owed: RefCell<BTreeMap<String, News>>,
    /// Held while the persistent state changes.
    changing: Mutex<()>,
    changed: Notify,
}

/// Evaluates the rules as long as the thread lives.
pub(crate) async fn keep(desk: Rc<Desk>) {
    restore(&desk).await;
    let mut ticks = interval(PAUSE);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    let provider = rustls::crypto::aws_lc_rs::default_provider();
    if provider.install_default().is_err() {
        tracing::debug!("TLS has a provider already");
    }
    loop {
        // Evaluate a changed rule at once, so that its author sees the result.
        either(ticks.tick(), desk.alerts.changed.notified()).await;
        let second = desk.second();
        let news = desk.alerts.judge(&desk, second);
        deliver::notify_sinks(&desk, news, second).await;
    }
}

async fn restore(desk: &Desk) {
    let operator = std::sync::Arc::clone(&desk.operator);
    let kept = spawn_blocking(move || operator.kept()).await.ok().flatten();
    match kept.map(|text| serde_json::from_str(&text)) {
        Some(Ok(kept)) => *desk.alerts.kept.borrow_mut() = kept,
        Some(Err(error)) => {
            tracing::warn!(%error, "alert rules and sinks cannot be read; only the built-in rules apply");
        }
        None => {}
    }
}

impl Alerts {
    /// The effective rules. An operator's rule overrides a built-in one of the same name.
    fn rules(&self) -> BTreeMap<String, Rule> {
        let mut rules = rules::built_in();
        rules.extend(self.kept.borrow().rules.clone());
        rules
    }

    /// How many alerts fire.
    pub(crate) fn firing(&self, visitor: &Visitor) -> usize {
        let now = self.now.borrow();
        now.iter()
            .filter(|((_, series), alert)| {
                alert.fires_since.is_some() && visitor.sees_series(series)
            })
            .count()
    }

    /// Evaluates every series that a rule names, and returns each sink's notifications.
    fn judge(&self, desk: &Desk, second: i64) -> BTreeMap<String, News> {
        let rules = self.rules();
        let mut now = self.now.borrow_mut();
        let mut ended = judge(&rules, &desk.history.borrow(), (&mut now, second));
        ended.retain(|(_, alert)| alert.fires_since.is_some());
        let new = now
            .iter()
            .filter(|(_, alert)| alert.fires_since == Some(second));
        new.chain(ended.iter().map(|(place, alert)| (place, alert)))
            .for_each(log);
        let mut kept = self.kept.borrow_mut();
        kept.silences.retain(|_, until| *until > second);
        let is_silent = |place: &Place| {
            let mut patterns = kept.silences.keys();
            patterns.any(|pattern| crate::list::fits_whole(pattern, &place.1))
        };
        let firing = now
            .iter()
            .filter(|(place, alert)| alert.fires_since.is_some() && !is_silent(place));
        let firing: Vec<_> = firing.collect();
        let mut owed = self.owed.take();
        let mut news = BTreeMap::new();
        for sink in kept.sinks.keys() {
            let mut own = owed.remove(sink).unwrap_or_default();
            own.retain(|(_, alert)| alert.until.is_some_and(|until| second - until < OWED_TIME));
            // A sink that never got the alert needs no resolution.
            let over = ended
                .iter()
                .filter(|(_, alert)| alert.told.contains_key(sink));
            own.extend(over.cloned());
            let is_due = |alert: &Alert| {
                let told = alert.told.get(sink);
                alert.rule.concerns(sink) && told.is_none_or(|told| second - told >= REMIND)
            };
            let due = firing.iter().filter(|(_, alert)| is_due(alert));
            own.extend(due.map(|(place, alert)| ((*place).clone(), (*alert).clone())));
            if !own.is_empty() {
                news.insert(sink.clone(), own);
            }
        }
        let mut past = self.past.borrow_mut();
        past.extend(ended);
        let surplus = past.len().saturating_sub(PAST_MAX);
        past.drain(..surplus);
        news
    }

    /// Records the result of a delivery to a sink.
    fn note(&self, sink: &str, news: News, (told, second): (Result<(), String>, i64)) {
        let (over, firing): (News, News) = news
            .into_iter()
            .partition(|(_, alert)| alert.until.is_some());
        if told.is_ok() {
            let mut now = self.now.borrow_mut();
            for (place, _) in firing {
                if let Some(alert) = now.get_mut(&place) {
                    alert.told.insert(sink.to_owned(), second);
                }
            }
        } else if !over.is_empty() {
            self.owed.borrow_mut().insert(sink.to_owned(), over);
        }
        self.told.borrow_mut().insert(sink.to_owned(), told);
    }
}

/// Logs alerts, whether or not a sink is notified.
fn log((place, alert): (&Place, &Alert)) {
    let text = sinks::sentence(place, alert);
    match alert.until {
        None => tracing::warn!(rule = place.0, series = place.1, "an alert fires: {text}"),
        Some(_) => tracing::info!(rule = place.0, series = place.1, "an alert is over: {text}"),
    }
}
