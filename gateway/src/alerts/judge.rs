//! Holding rules against values.
//!
//! Owns: since when each condition holds, whether that is long enough.
//! Never: fires on a missing value.
//! Invariants: an alert ends when its condition does, its rule is gone, or its series has had no
//! data for long. A short gap is not enough: a stalled device reports nothing either.
//! Source: docs/design/gateway.md#health-and-alerts.

use std::collections::BTreeMap;

use super::rules::Rule;
use crate::history::History;
use crate::list::fits_whole;

/// How old the newest value may be: groups are sampled once a minute.
const AGE_MAX: i64 = 90;
/// How long an alert keeps its state while its series has no data.
const SILENCE_MAX: i64 = 600;

/// A rule and a series.
pub(super) type Place = (String, String);

/// A condition that holds.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Alert {
    pub(super) value: f64,
    /// Seconds since 1970.
    pub(super) since: i64,
    /// `None` until it has lasted long enough.
    pub(super) fires_since: Option<i64>,
    /// When its value was known last.
    pub(super) heard: i64,
    /// When each sink was told last.
    pub(super) told: BTreeMap<String, i64>,
    /// When it was resolved.
    pub(super) until: Option<i64>,
    pub(super) rule: Rule,
}

/// Updates `alerts` and returns the resolved ones.
pub(super) fn judge(
    rules: &BTreeMap<String, Rule>,
    history: &History,
    (alerts, now): (&mut BTreeMap<Place, Alert>, i64),
) -> Vec<(Place, Alert)> {
    let mut broken = BTreeMap::new();
    for (name, rule) in rules.iter().filter(|(_, rule)| !rule.off) {
        let series = history
            .names()
            .filter(|series| fits_whole(&rule.series, series));
        for series in series {
            let value = history.newest(series, now - AGE_MAX);
            if let Some(value) = value.filter(|value| rule.is_broken_by(*value)) {
                broken.insert((name.clone(), series.to_owned()), (value, rule));
            }
        }
    }
    let is_open = |(rule, series): &Place, alert: &Alert| {
        let is_judged = rules.get(rule).is_some_and(|rule| !rule.off);
        let is_known = history.newest(series, now - AGE_MAX).is_some();
        is_judged && !is_known && now - alert.heard < SILENCE_MAX
    };
    let ended = alerts
        .iter()
        .filter(|(place, alert)| !broken.contains_key(*place) && !is_open(place, alert));
    let ended: Vec<Place> = ended.map(|(place, _)| place.clone()).collect();
    for (place, (value, rule)) in broken {
        let alert = alerts.entry(place).or_insert_with(|| Alert {
            value,
            since: now,
            fires_since: None,
            heard: now,
            told: BTreeMap::new(),
            until: None,
            rule: rule.clone(),
        });
        (alert.value, alert.heard) = (value, now);
        alert.rule.clone_from(rule);
        if alert.fires_since.is_none() && now - alert.since >= rule.seconds() {
            alert.fires_since = Some(now);
        }
    }
    let ended = ended.into_iter().filter_map(|place| {
        let mut alert = alerts.remove(&place)?;
        alert.until = Some(now);
        Some((place, alert))
    });
    ended.collect()
}

/// When a rule would have fired between two moments: (series, seconds since 1970).
pub(super) fn replay(
    rule: &Rule,
    history: &History,
    (from, now): (i64, i64),
) -> Vec<(String, i64)> {
    let names: Vec<&str> = history
        .names()
        .filter(|series| fits_whole(&rule.series, series))
        .collect();
    let stretch = history.stretch(&names, (from, now), now);
    let mut fired = Vec::new();
    for (name, values) in names.iter().zip(&stretch.values) {
        let mut since = None;
        let mut is_firing = false;
        let moments = (stretch.from..).step_by(usize::try_from(stretch.step).unwrap_or(1));
        for (second, value) in moments.zip(values.iter().flatten()) {
            let value = f64::from(*value);
            if value.is_nan() {
                continue;
            }
            if !rule.is_broken_by(value) {
                (since, is_firing) = (None, false);
                continue;
            }
            let began = *since.get_or_insert(second);
            if !is_firing && second - began >= rule.seconds() {
                is_firing = true;
                fired.push(((*name).to_owned(), second));
            }
        }
    }
    fired
}
