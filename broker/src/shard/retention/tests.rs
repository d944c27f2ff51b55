//! What each mode grants.

use model::offset::Offset;

use super::{Mode, Needs, granted};

/// The starts under `time`, `hold` and `drain`, when retention offers 10.
fn starts(needs: Option<(Option<u64>, Option<u64>)>) -> [u64; 3] {
    let needs = needs.map(|(unfinished, dead_letter)| Needs {
        unfinished: unfinished.map(Offset::new),
        unfinished_in_memory: None,
        dead_letter: dead_letter.map(Offset::new),
    });
    [Mode::Time, Mode::Hold, Mode::Drain].map(|mode| granted(mode, Offset::new(10), needs).get())
}

#[test]
fn nothing_goes_before_the_queues_are_loaded() {
    assert_eq!(starts(None), [0, 0, 0]);
}

#[test]
fn a_partition_without_a_queue_is_neither_held_nor_drained() {
    assert_eq!(starts(Some((None, None))), [10, 10, 10]);
}

#[test]
fn only_time_takes_unfinished_records_and_only_drain_takes_young_ones() {
    assert_eq!(starts(Some((Some(4), None))), [10, 4, 4]);
    assert_eq!(starts(Some((Some(25), None))), [10, 10, 25]);
}

#[test]
fn a_dead_letter_that_waits_holds_every_mode_back() {
    assert_eq!(starts(Some((Some(4), Some(6)))), [6, 4, 4]);
}
