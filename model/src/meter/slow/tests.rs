//! Tests that slow spans are never torn.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::Builder;

use super::{SLOTS, Slow, Span};

#[test]
fn only_what_is_longer_than_the_limit_is_kept_and_read_once() {
    let slow = Slow::default();
    slow.offer(0, 1_000);
    assert_eq!(slow.read(0), (Vec::new(), 0));
    slow.set_limit(10);
    slow.offer(5, 15);
    slow.offer(5, 16);
    let (spans, next) = slow.read(0);
    assert_eq!(spans, [Span { start: 5, end: 16 }]);
    assert_eq!(slow.read(next), (Vec::new(), 1));
}

#[test]
fn the_newest_are_kept() {
    let slow = Slow::default();
    slow.set_limit(0);
    let count = u64::try_from(SLOTS).unwrap() + 10;
    (0..count).for_each(|number| slow.offer(number, number * 2 + 1));
    let (spans, next) = slow.read(0);
    assert_eq!((spans.len(), next, spans[0].start), (SLOTS, count, 10));
}

#[test]
fn a_reader_beside_the_writer_sees_no_span_in_halves() {
    let slow = Arc::new(Slow::default());
    slow.set_limit(0);
    let is_over = Arc::new(AtomicBool::new(false));
    let (read, ended) = (Arc::clone(&slow), Arc::clone(&is_over));
    let reader = Builder::new().spawn(move || {
        let (mut next, mut seen) = (0, 0);
        while !ended.load(Ordering::Relaxed) || seen == 0 {
            let (spans, following) = read.read(next);
            next = following;
            seen += spans.len();
            assert!(
                spans.iter().all(|span| span.end == span.start * 3 + 1),
                "{spans:?}"
            );
        }
    });
    (1..300_000).for_each(|number| slow.offer(number, number * 3 + 1));
    is_over.store(true, Ordering::Relaxed);
    // One is left for a reader that began late.
    slow.offer(1, 4);
    reader.unwrap().join().unwrap();
}
