//! The table of ids.
//!
//! Owns: the tests of its expiry, its memory and its evictions.
//! Never: reads a log.
//! Invariants: none.
//! Source: docs/design/deduplication.md#the-table.

use model::limits::dedup::{GENERATION_IDS_MAX, IDS_MAX};

use super::*;

fn at(ms: u64) -> Instant {
    Instant::from_nanos(ms * 1_000_000)
}

/// Adds an id whose hash and offset are its number.
fn put(ids: &mut Ids, number: u64, arrival_ms: i64) {
    let entry = Entry {
        offset: Offset::new(number),
        arrival_ms,
        transaction: None,
    };
    ids.insert((number, !number), entry);
}

fn knows(ids: &Ids, number: u64, now_ms: i64) -> bool {
    ids.find((number, !number), now_ms).next().is_some()
}

#[test]
fn an_id_counts_for_its_own_window_and_its_memory_goes_with_its_generation() {
    let mut ids = Ids::new(1_000, [1, 2]);
    for (number, arrival_ms) in [(0, 100), (1, -50), (2, 300), (3, 400)] {
        put(&mut ids, number, arrival_ms);
    }
    let known = |ids: &Ids, now_ms| [0, 1, 2, 3].map(|number| knows(ids, number, now_ms));
    assert_eq!(known(&ids, 1_099), [true, false, true, true]);
    assert_eq!(known(&ids, 1_100), [false, false, true, true]);
    ids.expire(at(1_300));
    assert_eq!((ids.count(), ids.first()), (1, Some(Offset::new(3))));
    ids.expire(at(1_400));
    assert_eq!((ids.bytes(), ids.first()), (0, None));
}

#[test]
fn a_million_ids_take_less_than_49_bytes_each_and_the_oldest_go_first() {
    let mut ids = Ids::new(60_000, [1, 2]);
    for number in 0..=IDS_MAX as u64 {
        put(&mut ids, number, (number / 1_000).cast_signed());
    }
    assert!(
        ids.is_full() && ids.bytes() < 49 * IDS_MAX,
        "{}",
        ids.bytes()
    );
    let lost = ids.evict(at(1_000)).unwrap();
    assert_eq!((lost.ids, lost.window_ms), (GENERATION_IDS_MAX as u64, 943));
    assert!(!ids.is_full() && !knows(&ids, lost.ids - 1, 1_000) && knows(&ids, lost.ids, 1_000));
}
