//! The chronicle, fed by hand.

use super::NodeState::{Active, Fenced, Removed};
use super::{Change, Chronicle, ENTRIES_MAX, NodeState};

fn observe(chronicle: &mut Chronicle, ms: i64, states: &[NodeState]) {
    let present = (1..)
        .zip(states)
        .map(|(id, state)| Change::Broker(id, *state));
    chronicle.observe(ms, present.collect());
}

fn since(chronicle: &Chronicle, broker: u32, state: NodeState) -> Option<i64> {
    chronicle.since(&Change::Broker(broker, state))
}

#[test]
fn broker_that_was_away_takes_the_times_of_the_controller() {
    let (mut controller, mut returned) = (Chronicle::default(), Chronicle::default());
    observe(&mut controller, 10, &[Active, Active]);
    observe(&mut controller, 20, &[Active, Fenced]);
    observe(&mut controller, 30, &[Active, Active]);
    observe(&mut returned, 31, &[Active, Active]);
    returned.adopt(controller.entries());
    observe(&mut returned, 40, &[Active, Active]);
    assert_eq!(returned.entries(), controller.entries());
    assert_eq!(
        [1, 2].map(|id| since(&returned, id, Active)),
        [Some(10), Some(30)]
    );
}

#[test]
fn controller_without_a_past_does_not_erase_that_of_others() {
    let (mut controller, mut old) = (Chronicle::default(), Chronicle::default());
    observe(&mut old, 10, &[Active, Active]);
    observe(&mut controller, 50, &[Active, Active]);
    old.adopt(controller.entries());
    assert_eq!((old.entries().len(), since(&old, 1, Active)), (2, Some(10)));
}

#[test]
fn state_that_the_controller_has_not_seen_keeps_its_own_time() {
    let (mut controller, mut own) = (Chronicle::default(), Chronicle::default());
    observe(&mut controller, 10, &[Active]);
    observe(&mut own, 20, &[Fenced]);
    own.adopt(controller.entries());
    assert_eq!(since(&own, 1, Fenced), Some(20));
}

#[test]
fn flapping_broker_displaces_only_those_that_were_removed() {
    let mut chronicle = Chronicle::default();
    observe(&mut chronicle, 1, &[Active, Active, Active]);
    observe(&mut chronicle, 2, &[Active, Active]);
    assert_eq!(since(&chronicle, 3, Removed), Some(2));
    for ms in 3..1_000 {
        observe(
            &mut chronicle,
            ms,
            &[Active, if ms % 2 == 0 { Active } else { Fenced }],
        );
    }
    assert_eq!(chronicle.entries().len(), ENTRIES_MAX + 1);
    assert_eq!(chronicle.entries()[0].change, Change::Broker(1, Active));
    assert_eq!(since(&chronicle, 3, Removed), None);
}
