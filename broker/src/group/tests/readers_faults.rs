//! The consumer protocol when clients, disks and restarts misbehave.

use api::group::consumer::{Beat, Beaten, Wish};

use super::readers::{ORDERS, REVOCATION_MS, joins, lives, of_instance, owns, places, says};
use super::*;

/// A member that subscribes by expression.
fn by_pattern(member: &str, pattern: &str) -> Beat {
    Beat {
        topics: None,
        pattern: Some(pattern.to_owned()),
        ..joins(member)
    }
}

/// A member that wants neighbouring partitions.
fn range(beat: Beat) -> Beat {
    Beat {
        assignor: Some("range".into()),
        ..beat
    }
}

/// A full heartbeat, as sent after a lost response.
fn whole(beaten: &Beaten, owned: &[u32]) -> Beat {
    Beat {
        wish: Wish::Stay(beaten.epoch),
        owned: Some(places(owned)),
        ..joins(&beaten.member)
    }
}

#[test]
fn a_member_that_takes_the_place_of_a_static_one_leaves_its_own() {
    let mut bench = Bench::new();
    bench.beats(joins("a")).unwrap();
    let b = bench.beats(of_instance("i", joins("b"))).unwrap();
    let pause = of_instance("i", says(&b, Wish::Pause));
    bench.beats(pause).unwrap();
    let a = bench.beats(of_instance("i", joins("a"))).unwrap();
    assert_eq!(a.assignment, Some(places(&[0, 1, 2, 3])));
    bench.restart();
    let members = bench.view().readers.unwrap().members;
    assert_eq!(members.len(), 1);
    assert_eq!(members[0].instance.as_deref(), Some("i"));
}

#[test]
fn a_join_under_an_id_that_no_record_can_hold_is_refused() {
    let mut bench = Bench::new();
    let long = old_client(&"\u{fffd}".repeat(20_000));
    bench.beats(joins("new")).unwrap();
    let ticket = bench.join(long);
    assert_eq!(bench.refused(ticket).error, GroupError::UnknownMember);
}

#[test]
fn nobody_is_told_epoch_zero_while_topics_are_compared() {
    let mut bench = Bench::new();
    for index in 0..1_000_u32 {
        let mut id = [7; 16];
        id[..4].copy_from_slice(&index.to_be_bytes());
        let topic = (TopicId::from_bytes(id), 1);
        bench.topics.0.insert(format!("t{index:05}"), topic);
    }
    let a = bench.beats(by_pattern("a", ".*rders")).unwrap();
    assert_eq!(
        (a.epoch, a.assignment),
        (Generation::new(1), Some(places(&[])))
    );
    bench.advance(10);
    let a = bench.beats(Beat {
        wish: Wish::Stay(Generation::new(1)),
        ..by_pattern("a", ".*rders")
    });
    assert_eq!(a.unwrap().assignment, Some(places(&[0, 1, 2, 3])));
}

#[test]
fn of_two_members_that_the_log_gives_a_partition_the_later_one_has_it() {
    let mut bench = Bench::new();
    let b = bench.beats(range(joins("b"))).unwrap();
    let a = bench.beats(range(joins("a"))).unwrap();
    bench.beats(lives(&b)).unwrap();
    bench.disk = Disk::Stalls;
    bench.sends(range(whole(&b, &[2, 3])));
    bench.sends(lives(&a));
    // The record of `b`'s revocation is refused; that of `a`'s assignment is durable.
    bench.reject_first();
    bench.release();
    bench.disk = Disk::Works;
    bench.restart();
    let a = bench.beats(range(whole(&a, &[]))).unwrap();
    assert_eq!(a.assignment, Some(places(&[0, 1])));
    let b = bench.beats(range(whole(&b, &[2, 3]))).unwrap();
    assert_eq!(b.assignment, Some(places(&[2, 3])));
    bench.beats(says(&b, Wish::Leave)).unwrap();
    let c = bench.beats(range(joins("0"))).unwrap();
    assert_eq!(
        c.assignment,
        Some(places(&[])),
        "`a` reads 0 and 1, and is to read 2 and 3"
    );
}

/// Member `m` is told to give up 0 and 1 for `0`, and half its time later also 2 for `1`.
fn told_twice(bench: &mut Bench) -> (Beaten, Beaten) {
    let m = bench.beats(range(joins("m"))).unwrap();
    let zero = bench.beats(range(joins("0"))).unwrap();
    let told = bench.beats(lives(&m)).unwrap();
    assert_eq!(told.assignment, Some(places(&[2, 3])));
    bench.advance(u64::from(REVOCATION_MS) / 2);
    bench.beats(range(joins("1"))).unwrap();
    let told = bench.beats(lives(&m)).unwrap();
    assert_eq!(told.assignment, Some(places(&[3])));
    (m, zero)
}

#[test]
fn a_member_has_its_whole_time_for_what_it_is_told_to_give_up_later() {
    let mut bench = Bench::new();
    let (m, zero) = told_twice(&mut bench);
    bench.advance(5_000);
    bench.beats(owns(&m, &[2, 3])).unwrap();
    let zero = bench.beats(lives(&zero)).unwrap();
    assert_eq!(
        zero.assignment,
        Some(places(&[0, 1])),
        "what was given up is free at once"
    );
    bench.advance(u64::from(REVOCATION_MS) - 1);
    bench.beats(lives(&m)).unwrap();
    bench.advance(1);
    assert_eq!(bench.beats(lives(&m)), Err(GroupError::UnknownMember));
}

#[test]
fn a_member_whose_answer_was_lost_while_it_gives_up_more_is_still_known() {
    let mut bench = Bench::new();
    let m = bench.beats(range(joins("m"))).unwrap();
    bench.beats(range(joins("0"))).unwrap();
    let told = bench.beats(lives(&m)).unwrap();
    assert_eq!(told.assignment, Some(places(&[2, 3])));
    bench.beats(range(joins("1"))).unwrap();
    let lost = bench.beats(owns(&m, &[2, 3])).unwrap();
    assert_eq!(lost.assignment, Some(places(&[3])));
    let again = bench.beats(range(whole(&m, &[2, 3]))).unwrap();
    assert_eq!(again.assignment, Some(places(&[3])));
    let done = bench.beats(owns(&m, &[3])).unwrap();
    assert!(done.epoch > m.epoch);
}

#[test]
fn nobody_is_late_with_what_it_was_never_told() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    let all = [0, 1, 2, 3];
    bench.disk = Disk::Fails;
    assert_eq!(bench.beats(joins("b")), Err(GroupError::NotAvailable));
    for _ in 0..6 {
        let refused = bench.beats(whole(&a, &all));
        assert_eq!(refused, Err(GroupError::NotAvailable));
        bench.advance(5_000);
    }
    bench.disk = Disk::Stalls;
    let late = bench.sends(whole(&a, &all));
    bench.advance(u64::from(REVOCATION_MS));
    bench.disk = Disk::Works;
    bench.release();
    let Some(GroupReply::Beaten(Ok(told))) = bench.take(late) else {
        panic!("not told")
    };
    assert_eq!(told.assignment, Some(places(&[0, 1])));
    bench.advance(u64::from(REVOCATION_MS));
    assert_eq!(bench.beats(lives(&a)), Err(GroupError::UnknownMember));
}

#[test]
fn whatever_a_member_brings_counts() {
    let mut bench = Bench::with(|config| config.group_bytes_max = 20_000);
    bench.beats(joins("new")).unwrap();
    // A list of long names.
    let long = format!("{}|", "x".repeat(99)).repeat(40);
    let results = (0..6).map(|index| {
        let beat = by_pattern(&format!("m{index}"), &format!("{long}{index}"));
        bench.beats(beat).map(|_| ())
    });
    let results: Vec<_> = results.collect();
    let (welcome, full) = (Ok(()), Err(GroupError::Full));
    assert_eq!(results, [welcome, welcome, welcome, welcome, full, full]);
    let again = by_pattern("m0", &format!("{long}0"));
    bench.beats(again).unwrap();
    let mut classic = old_client("");
    classic.protocols = vec![("range".into(), subscription(&["orders"], &[7; 10_000]))];
    let ticket = bench.join(classic);
    assert_eq!(bench.refused(ticket).error, GroupError::Full);
    let (held, weighed) = bench.held();
    assert_eq!(held, weighed);
}

#[test]
fn long_ids_count() {
    let mut bench = Bench::with(|config| config.group_bytes_max = 1 << 20);
    let id = |index: u32| format!("{index}{}", "m".repeat(30_000));
    let results: Vec<_> = (0..20)
        .map(|index| bench.beats(joins(&id(index))))
        .collect();
    assert!(results[0].is_ok());
    assert_eq!(results[19], Err(GroupError::Full));
}

#[test]
fn an_instance_id_that_a_member_gave_up_is_free() {
    let mut bench = Bench::new();
    bench.beats(of_instance("i0", joins("a"))).unwrap();
    let a = bench.beats(of_instance("i1", joins("a"))).unwrap();
    bench.beats(of_instance("i0", joins("b"))).unwrap();
    let taken = bench.beats(of_instance("i1", joins("c")));
    assert_eq!(taken, Err(GroupError::UnreleasedInstance));
    let leave = of_instance("i1", says(&a, Wish::Leave));
    bench.beats(leave).unwrap();
    bench.beats(of_instance("i1", joins("c"))).unwrap();
}

#[test]
fn a_member_is_never_refused_for_the_partitions_that_it_reads() {
    let mut bench = Bench::with(|config| config.group_bytes_max = 1 << 20);
    bench.topics.0.insert("orders".into(), (ORDERS, 20_000));
    let a = bench.beats(joins("a")).unwrap();
    assert_eq!(a.assignment.as_ref().map(BTreeSet::len), Some(20_000));
    let again = Beat {
        owned: a.assignment.clone(),
        ..whole(&a, &[])
    };
    assert_eq!(bench.beats(again).unwrap().epoch, a.epoch);
    bench.beats(joins("b")).unwrap();
}

fn delete_offset() -> GroupCommand {
    let partitions = vec![(TopicKey::Name("orders".into()), PartitionId::new(0))];
    GroupCommand::DeleteOffsets {
        group: GROUP.into(),
        partitions,
    }
}

fn deleted(reply: GroupReply) -> Result<(), GroupError> {
    match reply {
        GroupReply::OffsetsDeleted(Ok(mut results)) => results.remove(0).2,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_expression_keeps_offsets_as_long_as_somebody_subscribes_with_it() {
    let mut bench = Bench::new();
    let a = bench.beats(by_pattern("a", "ord.*")).unwrap();
    let ticket = bench.commit(key("a", a.epoch), &[(0, 5)]);
    bench.committed(ticket);
    let refused = Err(GroupError::Subscribed);
    assert_eq!(deleted(bench.ask(delete_offset())), refused);
    bench.restart();
    assert_eq!(
        deleted(bench.ask(delete_offset())),
        refused,
        "before names were compared again"
    );
    bench.beats(says(&a, Wish::Leave)).unwrap();
    assert_eq!(deleted(bench.ask(delete_offset())), Ok(()));
}

#[test]
fn an_empty_group_holds_nothing_of_its_expressions() {
    let mut bench = Bench::new();
    for index in 0..100 {
        let topic = (TopicId::from_bytes([100 + index; 16]), 1);
        bench.topics.0.insert(format!("t{index:03}"), topic);
    }
    let by_name = bench.beats(joins("a")).unwrap();
    bench.beats(says(&by_name, Wish::Leave)).unwrap();
    let before = bench.held();
    let b = bench.beats(by_pattern("b", "t.*")).unwrap();
    assert!(bench.held().0 > before.0 + 100 * 64);
    bench.beats(says(&b, Wish::Leave)).unwrap();
    assert_eq!(bench.held(), before);
}

#[test]
fn the_age_of_an_empty_group_survives_a_restart() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    let ticket = bench.commit(key("a", a.epoch), &[(0, 5)]);
    bench.committed(ticket);
    bench.beats(says(&a, Wish::Leave)).unwrap();
    bench.advance(6 * DAY_MS);
    bench.restart();
    assert_eq!(bench.fetch(0), Some(5));
    bench.advance(2 * DAY_MS);
    assert_eq!(bench.fetch(0), None);
}

#[test]
fn epochs_go_on_after_a_deletion_that_was_refused() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    bench.beats(says(&a, Wish::Leave)).unwrap();
    bench.disk = Disk::Fails;
    let group = GROUP.to_owned();
    let refused = bench.ask(GroupCommand::Delete { group });
    assert!(matches!(
        refused,
        GroupReply::Deleted(Err(GroupError::Storage))
    ));
    bench.disk = Disk::Works;
    let b = bench.beats(joins("b")).unwrap();
    assert!(b.epoch > a.epoch, "{b:?}");
}
