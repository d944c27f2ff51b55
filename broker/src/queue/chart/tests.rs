//! Marks and editions at their bounds.
//!
//! Owns: the properties of joined marks, and of editions after a loss.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/priorities.md#marks.

use super::*;

fn span(first: u64, end: u64) -> Span {
    Offset::new(first)..Offset::new(end)
}

#[test]
fn marks_stay_bounded_and_never_hide_a_record() {
    // With a step of 20 the blocks do not touch.
    for step in [10, 20] {
        let (mut chart, is_urgent) = (Chart::default(), |block: &u64| block % 997 == 500);
        for block in 0..20_000 {
            let urgent = u64::from(is_urgent(&block));
            let counts = [10 - urgent, urgent, 0, 0, 0, 0, 0, 0];
            chart.learn(span(block * step, block * step + 10), counts);
            assert!(chart.marks.len() <= MARKS_MAX);
        }
        for block in (0..20_000).filter(is_urgent) {
            let (from, at) = ((block - 500) * step, block * step);
            let first = chart.first_possible(1, &span(from, 1 << 40)).get();
            assert!(
                first <= at && (step == 20 || at - first < 1_000),
                "{first} {at}"
            );
        }
    }
}

#[test]
fn editions_beyond_the_end_of_a_log_that_has_lost_records_begin_at_that_end() {
    let edition = |from, levels| (Offset::new(from), Scheme::parse(levels, "").unwrap());
    let (mut chart, stored) = (
        Chart::default(),
        vec![edition(0, 2), edition(7, 3), edition(9, 4)],
    );
    assert!(chart.open(stored, Offset::new(5)));
    assert_eq!(chart.editions, [edition(0, 2), edition(5, 4)]);
}
