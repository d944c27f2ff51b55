//! Whether a group catches up.
//!
//! Owns: paces and what they mean.
//! Never: part of the product.
//! Invariants: none.
//! Source: docs/design/gateway.md#meters.

use std::time::Duration;

use model::batch::{BatchBuilder, BatchInfo, NewRecord};
use model::offset::Offset;

use super::{Pace, Step, Trend, Walk, time_of};
use crate::clock;

fn walk(steps: &[(u64, u64, u64)]) -> Walk {
    let start = clock::now();
    let step = |(second, committed, end): &(u64, u64, u64)| Step {
        at: start + Duration::from_secs(*second),
        committed: *committed,
        end: *end,
    };
    let first = step(&steps[0]);
    let mut walk = Walk {
        from: first,
        next: first,
        newest: first,
        is_reading: false,
    };
    steps.iter().for_each(|one| walk.step(step(one)));
    walk
}

#[test]
fn a_pace_needs_a_while_and_forgets_what_was_long_ago() {
    assert_eq!(walk(&[(0, 0, 100), (1, 50, 100)]).pace(), None);
    let pace = walk(&[(0, 0, 100), (10, 50, 200)]).pace().unwrap();
    assert_eq!(
        (pace.reads, pace.written, pace.is_reading),
        (5.0, 10.0, true)
    );
    let stood_still = [
        (0, 0, 0),
        (150, 9_000, 9_000),
        (300, 9_000, 9_000),
        (450, 9_000, 9_000),
    ];
    assert_eq!(walk(&stood_still).pace().unwrap().reads, 0.0);
}

#[test]
fn a_group_that_was_moved_back_is_measured_anew() {
    let moved = walk(&[(0, 0, 1_000), (100, 1_000, 1_000), (101, 0, 1_000)]);
    assert_eq!(moved.pace(), None);
}

#[test]
fn the_trend_is_said_in_words() {
    let pace = |reads, written| {
        Some(Pace {
            reads,
            written,
            is_reading: reads > 0.0,
        })
    };
    for (lag, pace, members, expected) in [
        (0, None, 0, Some(Trend::CaughtUp)),
        (9, None, 0, Some(Trend::NobodyReads)),
        (9, None, 1, None),
        (9, pace(0.0, 5.0), 1, Some(Trend::Stuck)),
        (900, pace(20.0, 10.0), 1, Some(Trend::CatchingUp(90.0))),
        (900, pace(10.0, 20.0), 1, Some(Trend::FallingBehind(10.0))),
        (900, pace(10.0, 10.5), 1, Some(Trend::Steady)),
        // Without members it may still commit by itself.
        (900, pace(20.0, 10.0), 0, Some(Trend::CatchingUp(90.0))),
    ] {
        assert_eq!(Trend::of(lag, pace, members), expected);
    }
}

#[test]
fn times_that_no_clock_shows_are_unknown() {
    let time = |from: i64, upto: i64| {
        let mut builder = BatchBuilder::new(from);
        for timestamp in [from, upto] {
            builder.push(&NewRecord::value(timestamp, b"x")).unwrap();
        }
        time_of(&BatchInfo::parse(&builder.build()).unwrap(), Offset::new(1))
    };
    assert_eq!(time(1_000, 3_000), Some(3_000));
    assert_eq!(time(i64::MIN, 3_000), None);
    assert_eq!(time(i64::MAX, i64::MAX), Some(i64::MAX));
}
