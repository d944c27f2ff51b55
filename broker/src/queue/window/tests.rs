//! The window against a plain list of states.
//!
//! Owns: the properties of runs.
//! Never: part of the product.
//! Invariants: no clocks, no sleeps, no ports.
//! Source: docs/design/queues.md#the-window.

use model::prng::Prng;

use super::*;

fn span(first: u64, end: u64) -> Span {
    Offset::new(first)..Offset::new(end)
}

#[test]
fn one_held_record_below_a_million_accepted_ones_is_two_runs() {
    let mut window = Window::new(Offset::ZERO);
    window.put(
        span(0, 1),
        State::UNTOUCHED.with(Phase::Resting(Instant::ZERO)),
    );
    for first in (1..1_000_001).step_by(1_000) {
        window.put(span(first, first + 1_000), State::FINISHED);
    }
    // The third run is the untouched rest.
    assert_eq!(
        (window.run_count(), window.lag(Offset::new(1_000_001))),
        (3, 1)
    );
}

#[test]
fn runs_agree_with_a_list_after_any_changes() {
    let states = [
        State::UNTOUCHED,
        State::FINISHED,
        State::FINISHED,
        State {
            deliveries: 1,
            ..State::UNTOUCHED
        },
        State::UNTOUCHED.with(Phase::Resting(Instant::ZERO)),
    ];
    let mut prng = Prng::new(1);
    let (mut window, mut list) = (Window::new(Offset::ZERO), vec![State::UNTOUCHED; 32]);
    for _ in 0..5_000 {
        let (first, state) = (
            prng.below(20),
            &states[usize::try_from(prng.below(5)).unwrap()],
        );
        let end = first + prng.below(10);
        window.put(span(first, end), state.clone());
        list[usize::try_from(first).unwrap()..usize::try_from(end).unwrap()].fill(state.clone());

        let start = list.iter().position(|one| *one != State::FINISHED).unwrap();
        assert_eq!(window.start().get(), start as u64);
        let runs = window.runs_in(span(0, 32));
        let each: Vec<_> = runs
            .flat_map(|(span, state)| (span.start.get()..span.end.get()).map(|_| state.clone()))
            .collect();
        assert_eq!(each, list[start..]);
        assert_eq!(
            window.run_count(),
            list[start..].chunk_by(PartialEq::eq).count()
        );
        let (from, upto) = (prng.below(32), prng.below(32));
        let ready = || {
            (0..upto)
                .zip(&list)
                .filter(|(_, one)| one.phase == Phase::Ready)
                .map(|(offset, _)| offset)
        };
        assert_eq!(
            window.ready_below(Offset::new(upto)),
            ready().count() as u64
        );
        let next = window
            .next_ready(0, span(from, upto))
            .map(|(span, _)| span.start.get());
        assert_eq!(next, ready().find(|offset| *offset >= from));
    }
}
