//! Series over time.
//!
//! Owns: steps, gaps, bounds.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#meters.

use std::time::Duration;

use model::limits::http::SERIES_MAX;
use model::meter::Span;

use super::heat::{Heat, limit};
use super::slowest::{Part, parts_of};
use super::{Fold, History};

const NOW: i64 = 1_800_000_000;

fn values(history: &History, from: i64, now: i64) -> (i64, Vec<f32>) {
    let mut stretch = history.stretch(&["a"], (from, now), now);
    (stretch.step, stretch.values.swap_remove(0).unwrap())
}

#[test]
fn a_second_without_a_value_is_a_gap() {
    let mut history = History::default();
    history.put("a", (NOW, 1), 1.0, Fold::Mean);
    history.put("a", (NOW + 3, 1), 4.0, Fold::Mean);
    let (step, values) = values(&history, NOW - 1, NOW + 4);
    let shown: Vec<_> = values
        .iter()
        .map(|value| value.is_finite().then_some(*value))
        .collect();
    assert_eq!(step, 1);
    assert_eq!(shown, [None, Some(1.0), None, None, Some(4.0), None]);
}

#[test]
fn a_value_of_several_seconds_holds_for_all_of_them() {
    let mut history = History::default();
    history.put("a", (NOW, 1), 1.0, Fold::Mean);
    history.put("a", (NOW + 5, 5), 2.0, Fold::Mean);
    assert_eq!(
        values(&history, NOW, NOW + 5).1,
        [1.0, 2.0, 2.0, 2.0, 2.0, 2.0]
    );
}

#[test]
fn longer_times_have_longer_steps_with_the_mean_or_the_largest() {
    for (fold, expected) in [(Fold::Mean, 7.0), (Fold::Max, 14.0)] {
        let mut history = History::default();
        (0..3_600).for_each(|second| {
            let value = f64::from(i32::try_from(second % 15).unwrap());
            history.put("a", (NOW + second, 1), value, fold);
        });
        let (step, values) = values(&history, NOW, NOW + 3_599);
        assert_eq!((step, values.len()), (15, 240));
        assert!(
            values.iter().all(|value| (value - expected).abs() < 0.001),
            "{values:?}"
        );
    }
}

#[test]
fn a_series_that_ended_makes_room_for_a_new_one_and_others_do_not() {
    let mut history = History::default();
    for number in 0..SERIES_MAX {
        history.put(&format!("s{number}"), (NOW, 1), 0.0, Fold::Mean);
    }
    history.put("a", (NOW, 1), 0.0, Fold::Mean);
    assert!(!history.names().any(|name| name == "a"));
    history.put("a", (NOW + 4_000, 1), 0.0, Fold::Mean);
    assert!(history.names().any(|name| name == "a"));
    assert_eq!(history.names().count(), SERIES_MAX);
}

#[test]
fn every_append_of_a_second_is_in_one_step_of_duration() {
    let durations = model::meter::Durations::default();
    for micros in [5, 100, 10_000, 60_000_000] {
        durations.record(Duration::from_micros(micros));
    }
    let mut summary = model::meter::Summary::default();
    summary.add(&durations);
    let mut heat = Heat::default();
    heat.put(NOW, &summary);
    let row = heat.since(NOW).next().unwrap();
    assert_eq!(row.counts.iter().sum::<u64>(), 4);
    assert_eq!((row.counts[0], row.counts.last()), (1, Some(&1)));
    assert!(limit(1) > limit(0) && limit(2) == limit(0) * 2);
    heat.put(NOW + 900, &summary);
    assert_eq!(heat.since(0).count(), 1);
}

#[test]
fn what_happened_during_a_slow_request_is_cut_to_it() {
    let part = |what, start, end| Part {
        what,
        core: 0,
        span: Span { start, end },
    };
    let parts = [
        part("device write", 5, 40),
        part("busy core", 30, 200),
        part("device read", 100, 200),
    ];
    let found = parts_of(
        Span {
            start: 10,
            end: 100,
        },
        &parts.into_iter().collect(),
    );
    assert_eq!(
        found,
        [part("busy core", 30, 100), part("device write", 10, 40)]
    );
}
