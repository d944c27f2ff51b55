//! The bytes of the side log.
//!
//! Owns: the golden record, and the inputs that must be refused.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/format.md#side-log-records.

use model::time::{Instant, Timestamp};

use super::*;

const EPOCH: Epoch = Epoch {
    number: LeaderEpoch::new(3),
    start: Offset::new(4),
};

fn at(wall_ms: i64) -> Now {
    Now {
        instant: Instant::ZERO,
        wall: Timestamp::from_millis(wall_ms),
    }
}

/// A queue that starts at 5, where offsets 5 and 6 have this state.
fn written(state: &State) -> Bytes {
    let counters = QueueCounters {
        accepted: 5,
        ..QueueCounters::default()
    };
    value(
        at(100),
        (EPOCH, Offset::new(5)),
        &counters,
        &[(Offset::new(5)..Offset::new(7), state)],
    )
}

fn resting(ms: u64) -> State {
    let phase = Phase::Resting(Instant::ZERO.after(Duration::from_millis(ms)));
    State {
        phase,
        deliveries: 2,
        is_revived: false,
    }
}

fn first_state(now: Now, records: &[(u16, &State)]) -> Option<State> {
    let mut replay = Replay::default();
    for (slot, state) in records {
        replay
            .apply(now, &key("g", *slot), Some(&written(state)))
            .unwrap();
    }
    let window = &replay.groups["g"].0.as_ref()?.window;
    window
        .runs_in(Offset::new(5)..Offset::new(6))
        .next()
        .map(|(_, state)| state.clone())
}

#[test]
fn a_record_of_version_1_has_these_bytes() {
    assert_eq!(key("g", 2)[..], [1, 1, 0, 0, 0, b'g', 0, 2, 0]);
    let long = |number: u64| number.to_le_bytes();
    let expected: &[&[u8]] = &[
        &[1, 3, 0, 0, 0],
        &long(4),
        &long(100),
        &long(5),
        &long(5),
        &[0; 64],
        &[1, 0, 0, 0],
        &long(5),
        &long(7),
        &[2, 0, 0, 1, 50, 0, 0, 0],
    ];
    assert_eq!(written(&resting(50)), expected.concat());
}

#[test]
fn a_pause_goes_on_after_a_load_and_no_clock_lengthens_it() {
    let loaded_at = |wall_ms| first_state(at(wall_ms), &[(0, &resting(50))]);
    assert_eq!(loaded_at(120), Some(resting(30)));
    assert_eq!(loaded_at(-9_000), Some(resting(50)));
    assert_eq!(loaded_at(150), Some(resting(0).with(Phase::Ready)));
}

#[test]
fn an_update_counts_only_after_its_snapshot() {
    let (old, new) = (resting(1), resting(2));
    assert_eq!(first_state(at(100), &[(7, &old)]), None);
    assert_eq!(
        first_state(at(100), &[(7, &old), (0, &new)]),
        Some(new.clone())
    );
    assert_eq!(
        first_state(at(100), &[(0, &old), (1, &new)]),
        Some(new.clone())
    );
}

#[test]
fn a_cut_or_newer_record_is_refused_and_another_kind_is_passed() {
    let apply = |key: &[u8], value: &[u8]| Replay::default().apply(at(0), key, Some(value));
    let (key, whole) = (key("g", 0), written(&resting(50)));
    assert!((0..whole.len()).all(|cut| apply(&key, &whole[..cut]).is_err()));
    assert!(apply(&key, &[&[VERSION + 1], &whole[1..]].concat()).is_err());
    assert!(apply(&[KIND + 1], b"anything").is_ok());
}
