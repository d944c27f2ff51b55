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
        (&[(Offset::new(5)..Offset::new(7), state)], None),
    )
}

fn resting(ms: u64) -> State {
    let phase = Phase::Resting(Instant::ZERO.after(Duration::from_millis(ms)));
    State {
        phase,
        deliveries: 2,
        ..State::UNTOUCHED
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
fn lanes_and_editions_have_these_bytes_and_no_part_of_them_is_taken() {
    let (at_offset, long) = (Offset::new, |number: u64| number.to_le_bytes());
    let mut lane = Lane::new(at_offset(7));
    lane.window.put(at_offset(8)..at_offset(9), State::FINISHED);
    lane.waiting = 1;
    lane.doubt().is_loss = true;
    let lanes = Lanes {
        each: vec![lane],
        ..Lanes::new(at_offset(9))
    };
    let state = State {
        level: 3,
        ..State::UNTOUCHED
    };
    let runs = [(at_offset(5)..at_offset(7), &state)];
    let queue = value(
        at(100),
        (EPOCH, at_offset(5)),
        &QueueCounters::default(),
        (&runs, Some(&lanes)),
    );
    let end: &[&[u8]] = &[
        &long(7),
        &[0, 0, 0, 0, 3],
        &long(9),
        &[1, 0, 0, 0],
        &long(1),
        &[2, 1, 0, 0, 0],
        &long(7),
        &long(8),
    ];
    assert!(queue[0] == 2 && queue.ends_with(&end.concat()), "{queue:?}");
    let schemes = [(at_offset(6), Scheme::parse(2, "1:size>3").unwrap())];
    let chart = editions(&schemes);
    assert_eq!(
        chart,
        [
            &[1, 1, 0, 0, 0][..],
            &long(6),
            &[2, 8, 0, 0, 0],
            b"1:size>3"
        ]
        .concat()
    );

    let mut replay = Replay::default();
    for (key, whole) in [(&key("g", 0)[..], queue), (EDITIONS_KEY, chart)] {
        assert!((0..whole.len()).all(|cut| replay.apply(at(0), key, Some(&whole[..cut])).is_err()));
        replay.apply(at(0), key, Some(&whole)).unwrap();
    }
    let stored = replay.groups["g"].0.as_ref().unwrap();
    assert_eq!(
        (stored.lanes.as_deref(), &replay.editions[..]),
        (Some(&lanes), &schemes[..])
    );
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
    assert!(apply(&key, &[&[VERSION_WITH_LANES + 1], &whole[1..]].concat()).is_err());
    assert!(apply(&[KIND + 9], b"anything").is_ok());
}
