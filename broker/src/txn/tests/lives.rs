//! Transactions from their first partition to their last marker.

use std::time::Duration;

use api::error::TransactionError::{self, Ending, Fenced, InvalidTimeout, NotAvailable, NotMember};
use api::error::{AppendError, PartitionError};
use api::transaction::Enrolment::{Explicit, Implicit};
use api::transaction::{
    Begin, Identity, TransactionCommand, TransactionReply, TransactionState, Wanted,
};
use model::batch::Outcome;

use super::super::TransactionConfig;
use super::{Bench, Disk, ID, add, begin, end, identity, join, part};

const DONE: TransactionReply = TransactionReply::Done(Ok(()));

const fn is(identity: Identity) -> TransactionReply {
    TransactionReply::Identity(Ok(identity))
}

const fn no(error: TransactionError) -> TransactionReply {
    TransactionReply::Done(Err(error))
}

#[test]
fn partitions_learn_of_a_commit_and_only_then_the_next_transaction_begins() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    assert_eq!(bench.ask(begin(None)), is(me));
    assert_eq!(
        bench.ask(add(me, &[part("orders", 0), part("bills", 1)])),
        DONE
    );
    assert_eq!(bench.view().listing.state, TransactionState::Ongoing);
    assert_eq!(bench.ask(end(Explicit, me, Wanted::Commit)), is(me));
    assert_eq!(bench.markings.len(), 2);
    assert!(
        bench
            .markings
            .iter()
            .all(|one| one.outcome == Outcome::Committed)
    );
    let next = bench.send(add(me, &[part("orders", 2)]));
    assert_eq!(bench.answer(next), None);
    let first = bench.markings.pop().unwrap();
    bench.marked(&first.marked, Ok(()));
    assert_eq!(bench.answer(next), None);
    bench.mark_all();
    assert_eq!(bench.answer(next), Some(DONE));
    assert_eq!(bench.view().partitions, [part("orders", 2)]);
}

#[test]
fn each_transaction_has_an_epoch_if_partitions_join_with_their_first_record() {
    let mut bench = Bench::new();
    let first = identity(100, 0);
    let second = identity(100, 1);
    assert_eq!(bench.ask(begin(None)), is(first));
    assert_eq!(bench.ask(join(Implicit, first, part("orders", 0))), DONE);
    assert_eq!(bench.ask(end(Implicit, first, Wanted::Commit)), is(second));
    assert_eq!(bench.markings[0].producer, second);
    // The response was lost; a retry gets the same one.
    let again = bench.send(end(Implicit, first, Wanted::Commit));
    bench.mark_all();
    assert_eq!(bench.answer(again), Some(is(second)));
    assert_eq!(
        bench.ask(join(Implicit, first, part("orders", 0))),
        no(Fenced)
    );
    assert_eq!(bench.ask(join(Implicit, second, part("orders", 0))), DONE);
}

#[test]
fn a_producer_whose_epochs_are_used_up_goes_on_with_another_id() {
    let mut bench = Bench::new();
    let mut me = identity(100, 0);
    assert_eq!(bench.ask(begin(None)), is(me));
    for _ in 0..32_766 {
        assert!(matches!(
            bench.ask(end(Implicit, me, Wanted::Abort)),
            TransactionReply::Identity(Ok(next)) if next.epoch.get() == me.epoch.get() + 1
        ));
        me = identity(100, me.epoch.get() + 1);
    }
    assert_eq!(bench.ask(join(Implicit, me, part("orders", 0))), DONE);
    assert_eq!(
        bench.ask(end(Implicit, me, Wanted::Commit)),
        is(identity(101, 0))
    );
    // The marker still has the old id, in an epoch that no client ever had.
    assert_eq!(bench.markings[0].producer, identity(100, 32_767));
    bench.mark_all();
    assert_eq!(
        bench.ask(join(Implicit, identity(101, 0), part("orders", 0))),
        DONE
    );
}

#[test]
fn a_partition_takes_only_what_belongs_to_an_open_transaction() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    assert_eq!(
        bench.ask(join(Explicit, me, part("orders", 0))),
        no(TransactionError::OtherProducer)
    );
    bench.ask(begin(None));
    assert_eq!(
        bench.ask(join(Explicit, me, part("orders", 0))),
        no(NotMember)
    );
    bench.ask(add(me, &[part("orders", 0)]));
    assert_eq!(bench.ask(join(Explicit, me, part("orders", 0))), DONE);
    assert_eq!(
        bench.ask(join(Explicit, me, part("orders", 1))),
        no(NotMember)
    );
    // A record that comes while the markers are written waits, and is then too late.
    bench.ask(end(Explicit, me, Wanted::Abort));
    let late = bench.send(join(Explicit, me, part("orders", 0)));
    bench.mark_all();
    assert_eq!(bench.answer(late), Some(no(NotMember)));
}

#[test]
fn a_second_producer_aborts_what_the_first_left_open() {
    let mut bench = Bench::new();
    let first = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(first, &[part("orders", 0)]));
    let second = bench.send(begin(None));
    assert_eq!(bench.answer(second), None);
    assert_eq!(bench.markings[0].outcome, Outcome::Aborted);
    assert_eq!(bench.markings[0].producer, identity(100, 1));
    bench.mark_all();
    assert_eq!(bench.answer(second), Some(is(identity(100, 2))));
    assert_eq!(
        bench.ask(end(Explicit, first, Wanted::Commit)),
        TransactionReply::Identity(Err(Fenced))
    );
}

#[test]
fn a_producer_that_recovers_says_who_it_was_and_a_zombie_does_not_get_in() {
    let mut bench = Bench::new();
    let first = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(first, &[part("orders", 0)]));
    let again = bench.send(begin(Some(first)));
    // The markers are slow, so the client is told to retry.
    bench.pass(Duration::from_secs(2));
    assert_eq!(
        bench.answer(again),
        Some(TransactionReply::Identity(Err(Ending)))
    );
    bench.mark_all();
    let second = identity(100, 1);
    assert_eq!(bench.ask(begin(Some(first))), is(second));
    // The answer was lost.
    assert_eq!(bench.ask(begin(Some(first))), is(second));
    assert_eq!(bench.ask(add(second, &[part("orders", 0)])), DONE);
    // The same request comes once more, late.
    assert_eq!(
        bench.ask(begin(Some(first))),
        TransactionReply::Identity(Err(Fenced))
    );
    assert_eq!(bench.view().listing.state, TransactionState::Ongoing);
}

#[test]
fn an_end_that_cannot_be_written_down_is_written_later() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(me, &[part("orders", 0)]));
    bench.ask(end(Explicit, me, Wanted::Commit));
    bench.disk = Disk::Fails;
    bench.mark_all();
    assert_eq!(bench.view().listing.state, TransactionState::PrepareCommit);
    bench.disk = Disk::Works;
    bench.pass(Duration::from_secs(2));
    assert_eq!(bench.view().listing.state, TransactionState::CompleteCommit);
    assert_eq!(bench.ask(add(me, &[part("orders", 0)])), DONE);
}

#[test]
fn a_refused_earlier_write_completes_no_transaction_before_its_markers() {
    for is_held_by_backup in [false, true] {
        let mut bench = Bench::new();
        let me = identity(100, 0);
        bench.ask(begin(None));
        bench.ask(add(me, &[part("orders", 0)]));
        bench.disk = Disk::Stalls;
        bench.send(add(me, &[part("bills", 0)]));
        bench.send(end(Explicit, me, Wanted::Commit));
        let (earlier, _) = bench.held.remove(0);
        bench.host.handle_not_written(bench.now, earlier);
        if is_held_by_backup {
            bench.host.guest_mut().hold_markers();
            bench.release();
        }
        bench.pass(Duration::from_secs(2));
        bench.host.guest_mut().release_markers(bench.now);
        bench.release();
        assert_eq!(bench.markings.len(), 2);
        bench.mark_all();
        assert_eq!(bench.view().listing.state, TransactionState::CompleteCommit);
    }
}

#[test]
fn a_partition_is_verified_only_once_its_membership_is_durable() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(me, &[part("orders", 0)]));
    bench.disk = Disk::Stalls;
    bench.send(add(me, &[part("bills", 0)]));
    assert_eq!(bench.ask(join(Explicit, me, part("orders", 0))), DONE);
    let verified = bench.send(join(Explicit, me, part("bills", 0)));
    assert_eq!(bench.answer(verified), None);
    bench.release();
    assert_eq!(bench.answer(verified), Some(DONE));
}

#[test]
fn thousands_of_partitions_join_with_a_few_records() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    let before = bench.written();
    bench.disk = Disk::Stalls;
    let tickets: Vec<u64> = (0..1_000)
        .map(|number| bench.send(join(Implicit, me, part("wide", number))))
        .collect();
    bench.release();
    for ticket in tickets {
        assert_eq!(bench.answer(ticket), Some(DONE));
    }
    assert_eq!(bench.view().partitions.len(), 1_000);
    assert_eq!(bench.written() - before, 2);
}

#[test]
fn the_oldest_idle_ids_make_room_for_new_ones() {
    let mut bench = Bench::with(TransactionConfig {
        ids_max: 3,
        ..TransactionConfig::default()
    });
    for number in 0..9 {
        let begin = TransactionCommand::Begin(Begin {
            id: format!("id-{number}"),
            timeout_ms: 60_000,
            known: None,
        });
        assert!(matches!(
            bench.ask(begin),
            TransactionReply::Identity(Ok(_))
        ));
        bench.pass(Duration::from_secs(1));
    }
    let left = bench.host.guest().list();
    let left: Vec<_> = left.into_iter().map(|one| one.id).collect();
    assert_eq!(left, ["id-6", "id-7", "id-8"]);
}

/// Ids that are left of 1,000 slots after producers began, the last ten while the log stalled.
fn ids_left(producers: usize, id_bytes: usize) -> usize {
    let mut bench = Bench::with(TransactionConfig {
        ids_max: 1_000,
        ..TransactionConfig::default()
    });
    for number in 0..producers {
        if number + 10 == producers {
            bench.disk = Disk::Stalls;
        }
        bench.send(TransactionCommand::Begin(Begin {
            id: format!("{number:id_bytes$}"),
            timeout_ms: 60_000,
            known: None,
        }));
    }
    bench.release();
    bench.host.guest().list().len()
}

#[test]
fn new_ids_that_come_together_share_one_eviction() {
    assert_eq!(ids_left(1_010, 8), 1_000);
}

#[test]
fn long_ids_count_by_their_length() {
    assert!((90..=100).contains(&ids_left(500, 2_500)));
}

#[test]
fn a_transaction_that_lasts_too_long_is_aborted_and_its_producer_fenced() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(me, &[part("orders", 0)]));
    bench.pass(Duration::from_secs(59));
    assert_eq!(bench.view().listing.state, TransactionState::Ongoing);
    bench.pass(Duration::from_secs(2));
    assert_eq!(bench.view().listing.state, TransactionState::PrepareAbort);
    bench.mark_all();
    assert_eq!(bench.view().listing.state, TransactionState::CompleteAbort);
    assert_eq!(bench.ask(add(me, &[part("orders", 0)])), no(Fenced));
}

#[test]
fn after_a_stop_what_was_decided_is_carried_out_and_what_was_open_goes_on() {
    for is_decided in [true, false] {
        let mut bench = Bench::new();
        let me = identity(100, 0);
        bench.ask(begin(None));
        bench.ask(add(me, &[part("orders", 0), part("bills", 2)]));
        if is_decided {
            assert_eq!(bench.ask(end(Explicit, me, Wanted::Commit)), is(me));
        }
        let mut bench = bench.restart();
        if !is_decided {
            assert_eq!(bench.ask(end(Explicit, me, Wanted::Commit)), is(me));
        }
        assert_eq!(bench.markings.len(), 2);
        bench.mark_all();
        assert_eq!(bench.view().listing.state, TransactionState::CompleteCommit);
    }
}

#[test]
fn an_outcome_that_cannot_be_written_down_is_none() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(me, &[part("orders", 0)]));
    bench.disk = Disk::Fails;
    assert_eq!(
        bench.ask(end(Explicit, me, Wanted::Commit)),
        TransactionReply::Identity(Err(NotAvailable))
    );
    assert!(bench.markings.is_empty());
    assert_eq!(bench.ask(add(me, &[part("bills", 0)])), no(NotAvailable));
    assert_eq!(bench.view().partitions, [part("orders", 0)]);
    bench.disk = Disk::Works;
    assert_eq!(bench.ask(end(Explicit, me, Wanted::Abort)), is(me));
    assert_eq!(bench.markings.len(), 1);
}

#[test]
fn nothing_is_answered_or_marked_before_it_is_durable() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    bench.disk = Disk::Stalls;
    let added = bench.send(add(me, &[part("orders", 0)]));
    // In already, but not written down.
    let joined = bench.send(join(Implicit, me, part("orders", 0)));
    let ended = bench.send(end(Implicit, me, Wanted::Commit));
    for ticket in [added, joined, ended] {
        assert_eq!(bench.answer(ticket), None);
    }
    assert!(bench.markings.is_empty());
    bench.release();
    assert_eq!(bench.answer(added), Some(DONE));
    assert_eq!(bench.answer(joined), Some(DONE));
    assert_eq!(bench.answer(ended), Some(is(identity(100, 1))));
    assert_eq!(bench.markings.len(), 1);
}

#[test]
fn a_marker_that_is_refused_is_asked_for_again_and_a_deleted_topic_needs_none() {
    let mut bench = Bench::new();
    let me = identity(100, 0);
    bench.ask(begin(None));
    bench.ask(add(me, &[part("orders", 0), part("orders", 1)]));
    bench.ask(end(Explicit, me, Wanted::Commit));
    let [gone, full] = <[_; 2]>::try_from(std::mem::take(&mut bench.markings)).unwrap();
    let unknown = PartitionError::UnknownTopicOrPartition;
    bench.marked(&gone.marked, Err(unknown.into()));
    bench.marked(&full.marked, Err(AppendError::DiskFull));
    let waiting = bench.send(add(me, &[part("bills", 0)]));
    assert!(bench.markings.is_empty());
    bench.pass(Duration::from_millis(100));
    assert_eq!(bench.markings, [full]);
    // A waiting request is told to retry after a while.
    bench.pass(Duration::from_secs(1));
    assert_eq!(bench.answer(waiting), Some(no(Ending)));
    bench.mark_all();
    assert_eq!(bench.view().listing.state, TransactionState::CompleteCommit);
}

#[test]
fn an_id_that_nobody_uses_is_forgotten() {
    let mut bench = Bench::new();
    bench.ask(begin(None));
    bench.pass(Duration::from_hours(7 * 24 + 1));
    assert!(bench.host.guest().list().is_empty());
    let mut bench = bench.restart();
    assert!(bench.host.guest().list().is_empty());
    assert_eq!(bench.ask(begin(None)), is(identity(101, 0)));
}

#[test]
fn what_cannot_be_is_refused() {
    let mut bench = Bench::new();
    for timeout_ms in [0, -1, 900_001] {
        let asked = TransactionCommand::Begin(Begin {
            id: ID.to_owned(),
            timeout_ms,
            known: None,
        });
        assert_eq!(
            bench.ask(asked),
            TransactionReply::Identity(Err(InvalidTimeout))
        );
    }
    bench.ask(begin(None));
    let missing = vec![part("orders", 4), part("nowhere", 0)];
    let asked = [missing.clone(), vec![part("orders", 0)]].concat();
    assert_eq!(
        bench.ask(add(identity(100, 0), &asked)),
        TransactionReply::Missing(missing)
    );
    assert_eq!(bench.view().listing.state, TransactionState::Empty);
}
