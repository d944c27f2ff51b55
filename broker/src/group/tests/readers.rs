//! The consumer protocol: joining, sharing, leaving, restarts, and moves from and to the classic one.

use api::group::GroupKind;
use api::group::consumer::{AssignedTopic, Beat, Beaten, Dialect, Wish};

use super::*;

pub(super) const REVOCATION_MS: u32 = 20_000;
pub(super) const ORDERS: TopicId = TopicId::from_bytes([1; 16]);

/// A member that joins; `orders` has four partitions.
pub(super) fn joins(member: &str) -> Beat {
    Beat {
        principal: None,
        group: GROUP.into(),
        member: member.into(),
        wish: Wish::Join,
        instance: None,
        rack: None,
        client_id: "app".into(),
        client_host: "/10.0.0.9".into(),
        rebalance_timeout_ms: Some(REVOCATION_MS),
        topics: Some(BTreeSet::from(["orders".to_owned()])),
        pattern: None,
        assignor: None,
        owned: Some(BTreeSet::new()),
    }
}

/// A heartbeat without changes.
pub(super) fn lives(beaten: &Beaten) -> Beat {
    Beat {
        wish: Wish::Stay(beaten.epoch),
        rebalance_timeout_ms: None,
        topics: None,
        owned: None,
        ..joins(&beaten.member)
    }
}

/// The same heartbeat with the owned partitions.
pub(super) fn owns(beaten: &Beaten, partitions: &[u32]) -> Beat {
    Beat {
        owned: Some(places(partitions)),
        ..lives(beaten)
    }
}

pub(super) fn says(beaten: &Beaten, wish: Wish) -> Beat {
    Beat {
        wish,
        ..lives(beaten)
    }
}

pub(super) fn places(partitions: &[u32]) -> BTreeSet<TopicPartition> {
    let place = |partition: &u32| TopicPartition {
        topic: ORDERS,
        partition: PartitionId::new(*partition),
    };
    partitions.iter().map(place).collect()
}

pub(super) fn of_instance(instance: &str, beat: Beat) -> Beat {
    Beat {
        instance: Some(instance.to_owned()),
        ..beat
    }
}

impl Bench {
    /// Sends a heartbeat; its ticket.
    pub(super) fn sends(&mut self, beat: Beat) -> u64 {
        self.send(GroupCommand::Beat(Box::new(beat)))
    }

    /// A heartbeat that is answered at once.
    pub(super) fn beats(&mut self, beat: Beat) -> Result<Beaten, GroupError> {
        match self.ask(GroupCommand::Beat(Box::new(beat))) {
            GroupReply::Beaten(result) => result,
            other => panic!("not a heartbeat: {other:?}"),
        }
    }

    /// Members `a` and `b` with two partitions each.
    fn shared(&mut self) -> (Beaten, Beaten) {
        let a = self.beats(joins("a")).unwrap();
        assert_eq!(a.assignment, Some(places(&[0, 1, 2, 3])));
        let b = self.beats(joins("b")).unwrap();
        assert_eq!(
            b.assignment,
            Some(places(&[])),
            "the other has not given anything up"
        );
        let told = self.beats(lives(&a)).unwrap();
        assert_eq!(
            (told.epoch, told.assignment),
            (a.epoch, Some(places(&[0, 1])))
        );
        let a = self.beats(owns(&a, &[0, 1])).unwrap();
        let b = self.beats(lives(&b)).unwrap();
        assert_eq!(b.assignment, Some(places(&[2, 3])));
        assert_eq!(a.epoch, b.epoch);
        assert_eq!(self.state(), GroupState::Stable);
        (a, b)
    }
}

#[test]
fn a_partition_goes_to_the_next_member_only_after_the_last_one_gave_it_up() {
    Bench::new().shared();
}

#[test]
fn a_member_that_leaves_gives_its_partitions_to_the_others() {
    let mut bench = Bench::new();
    let (a, b) = bench.shared();
    let left = bench.beats(says(&a, Wish::Leave)).unwrap();
    assert_eq!(left.assignment, None);
    assert_eq!(bench.state(), GroupState::Assigning);
    let b = bench.beats(lives(&b)).unwrap();
    assert_eq!(b.assignment, Some(places(&[0, 1, 2, 3])));
    bench.beats(says(&b, Wish::Leave)).unwrap();
    assert_eq!(bench.state(), GroupState::Empty);
    assert_eq!(bench.beats(lives(&b)), Err(GroupError::UnknownMember));
}

#[test]
fn a_member_that_is_silent_for_its_session_is_gone() {
    let mut bench = Bench::new();
    let (a, b) = bench.shared();
    bench.advance(30_000);
    let b = bench.beats(lives(&b)).unwrap();
    bench.advance(16_000);
    assert_eq!(bench.beats(lives(&a)), Err(GroupError::UnknownMember));
    let b = bench.beats(lives(&b)).unwrap();
    assert_eq!(b.assignment, Some(places(&[0, 1, 2, 3])));
}

#[test]
fn a_member_that_does_not_give_up_partitions_in_time_is_gone() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    let b = bench.beats(joins("b")).unwrap();
    bench.beats(owns(&a, &[0, 1, 2, 3])).unwrap();
    bench.advance(u64::from(REVOCATION_MS) - 1);
    assert_eq!(bench.beats(owns(&a, &[0, 1, 2, 3])).unwrap().epoch, a.epoch);
    assert_eq!(bench.beats(lives(&b)).unwrap().assignment, None);
    bench.advance(1);
    assert_eq!(bench.beats(lives(&a)), Err(GroupError::UnknownMember));
    let b = bench.beats(lives(&b)).unwrap();
    assert_eq!(b.assignment, Some(places(&[0, 1, 2, 3])));
}

#[test]
fn a_member_whose_answer_was_lost_comes_again_with_the_epoch_before() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    bench.beats(joins("b")).unwrap();
    bench.beats(lives(&a)).unwrap();
    let lost = bench.beats(owns(&a, &[0, 1])).unwrap();
    assert!(lost.epoch > a.epoch);
    assert_eq!(
        bench.beats(lives(&a)),
        Err(GroupError::FencedEpoch),
        "it does not say what it reads"
    );
    assert_eq!(bench.beats(owns(&a, &[0, 3])), Err(GroupError::FencedEpoch));
    let again = bench.beats(owns(&a, &[0, 1])).unwrap();
    assert_eq!(
        again,
        Beaten {
            assignment: Some(places(&[0, 1])),
            ..lost.clone()
        }
    );
    let ahead = Generation::new(lost.epoch.get() + 1);
    assert_eq!(
        bench.beats(says(&lost, Wish::Stay(ahead))),
        Err(GroupError::FencedEpoch)
    );
    let anew = bench.beats(joins("a")).unwrap();
    assert_eq!(
        anew.assignment,
        Some(places(&[0, 1])),
        "who joins again keeps its place"
    );
}

#[test]
fn a_static_member_that_pauses_finds_its_partitions_again() {
    let mut bench = Bench::new();
    let a = bench.beats(of_instance("one", joins("a"))).unwrap();
    let b = bench.beats(joins("b")).unwrap();
    let other = bench.beats(of_instance("one", joins("c")));
    assert_eq!(other, Err(GroupError::UnreleasedInstance));
    bench.beats(of_instance("one", lives(&a))).unwrap();
    let a = bench.beats(of_instance("one", owns(&a, &[0, 1]))).unwrap();
    bench
        .beats(of_instance("one", says(&a, Wish::Pause)))
        .unwrap();
    assert_eq!(
        bench.beats(lives(&b)).unwrap().assignment,
        Some(places(&[2, 3]))
    );
    bench.restart();
    let c = bench.beats(of_instance("one", joins("c"))).unwrap();
    assert_eq!(c.assignment, Some(places(&[0, 1])));
    assert_eq!(
        bench.beats(of_instance("one", lives(&a))),
        Err(GroupError::FencedInstance)
    );
    assert_eq!(
        bench.beats(lives(&b)).unwrap().assignment,
        None,
        "nobody else notices"
    );
}

#[test]
fn nothing_is_told_before_it_is_durable() {
    let mut bench = Bench::new();
    bench.disk = Disk::Stalls;
    let first = bench.sends(joins("a"));
    let second = bench.sends(joins("a"));
    assert_eq!(bench.unanswered(), 2);
    bench.release();
    for ticket in [first, second] {
        let Some(GroupReply::Beaten(Ok(beaten))) = bench.take(ticket) else {
            panic!("not answered")
        };
        assert_eq!(beaten.assignment, Some(places(&[0, 1, 2, 3])));
    }
    let failed = bench.sends(joins("b"));
    bench.reject();
    let refused = GroupReply::Beaten(Err(GroupError::NotAvailable));
    assert_eq!(
        format!("{:?}", bench.take(failed)),
        format!("{:?}", Some(refused))
    );
    bench.disk = Disk::Works;
    bench.beats(joins("b")).unwrap();
    bench.restart();
    assert_eq!(
        bench.view().members.len(),
        2,
        "what could not be written was written later"
    );
}

#[test]
fn a_restart_moves_no_partition() {
    let mut bench = Bench::new();
    let (a, b) = bench.shared();
    bench.restart();
    for one in [&a, &b] {
        let again = bench.beats(lives(one)).unwrap();
        assert_eq!((again.epoch, again.assignment), (one.epoch, None));
    }
    assert_eq!(bench.state(), GroupState::Stable);
    let (held, weighed) = bench.held();
    assert_eq!(held, weighed);
}

#[test]
fn topics_that_grow_come_and_go_reach_the_members() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    bench.topics.0.insert("orders".into(), (ORDERS, 5));
    let a = bench.beats(lives(&a)).unwrap();
    assert_eq!(a.assignment, Some(places(&[0, 1, 2, 3, 4])));
    bench.topics.0.remove("orders");
    bench.beats(lives(&a)).unwrap();
    let a = bench.beats(owns(&a, &[])).unwrap();
    assert_eq!(a.assignment, Some(places(&[])));
}

#[test]
fn a_subscription_by_expression_takes_what_matches_whole_names() {
    let mut bench = Bench::new();
    let by_pattern = |pattern: &str| Beat {
        topics: None,
        pattern: Some(pattern.to_owned()),
        ..joins("a")
    };
    assert_eq!(
        bench.beats(by_pattern("[")),
        Err(GroupError::InvalidPattern)
    );
    let a = bench.beats(by_pattern("ord.*|x")).unwrap();
    assert_eq!(a.assignment, Some(places(&[0, 1, 2, 3])));
    bench
        .topics
        .0
        .insert("x".into(), (TopicId::from_bytes([9; 16]), 1));
    bench.advance(10_000);
    let a = bench.beats(lives(&a)).unwrap();
    assert_eq!(a.assignment.as_ref().map(BTreeSet::len), Some(5));
    bench.restart();
    let again = bench.beats(lives(&a)).unwrap();
    assert_eq!(
        (again.epoch, again.assignment),
        (a.epoch, None),
        "a restart is no news"
    );
}

#[test]
fn an_expression_that_takes_long_has_an_epoch_at_once_and_its_topics_later() {
    let mut bench = Bench::new();
    for number in 0..500_u128 {
        let id = TopicId::from_bytes((1 << 100 | number).to_be_bytes());
        let name = format!("t{number:04}");
        bench.topics.0.insert(name, (id, 1));
    }
    let a = bench.beats(Beat {
        topics: None,
        pattern: Some("(?:.?){20}7".into()),
        ..joins("a")
    });
    let a = a.unwrap();
    assert!(a.epoch > Generation::default(), "clients end at epoch 0");
    assert_eq!(a.assignment, Some(places(&[])));
    bench.advance(1_000);
    let a = bench.beats(lives(&a)).unwrap();
    assert_eq!(a.assignment.as_ref().map(BTreeSet::len), Some(50));
    bench.beats(says(&a, Wish::Leave)).unwrap();
    let groups = &bench.host.guest().groups;
    assert!(!groups[GROUP].readers.reads("t0007"), "nobody is left");
}

#[test]
fn refusals_name_what_is_wrong() {
    let mut bench = Bench::new();
    let nobody = Beaten {
        member: "a".into(),
        epoch: Generation::new(1),
        interval_ms: 0,
        assignment: None,
    };
    assert_eq!(bench.beats(lives(&nobody)), Err(GroupError::NotFound));
    let assignor = Some("sticky".to_owned());
    let beat = Beat {
        assignor,
        ..joins("a")
    };
    assert_eq!(bench.beats(beat), Err(GroupError::UnsupportedAssignor));
    let mut bench = Bench::with(|config| config.members_max = 1);
    bench.beats(joins("a")).unwrap();
    assert_eq!(bench.beats(joins("b")), Err(GroupError::Full));
    bench.beats(joins("a")).unwrap();
}

#[test]
fn offsets_are_taken_from_who_has_the_partition() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    bench.beats(joins("b")).unwrap();
    bench.beats(lives(&a)).unwrap();
    let late = key("a", a.epoch);
    let ticket = bench.commit(late.clone(), &[(0, 5), (3, 7)]);
    assert_eq!(
        bench.committed(ticket),
        [Ok(()), Ok(())],
        "what it gives up it may still commit"
    );
    let now = bench.beats(owns(&a, &[0, 1])).unwrap();
    let ticket = bench.commit(late, &[(0, 6), (3, 8)]);
    assert_eq!(
        bench.committed(ticket),
        [Ok(()), Err(GroupError::StaleEpoch)]
    );
    let ahead = key("a", Generation::new(now.epoch.get() + 1));
    let ticket = bench.commit(ahead, &[(0, 7)]);
    assert_eq!(bench.committed(ticket), [Err(GroupError::StaleEpoch)]);
    let ticket = bench.commit(simple(), &[(0, 7)]);
    assert_eq!(bench.committed(ticket), [Err(GroupError::UnknownMember)]);
    let query = |epoch| CommittedQuery {
        group: GROUP.into(),
        partitions: None,
        requires_stable: false,
        member: Some(("a".into(), Some(epoch))),
    };
    let ask = |bench: &mut Bench, epoch| match bench.ask(GroupCommand::FetchCommitted(query(epoch)))
    {
        GroupReply::CommittedOffsets(result) => result.map(|offsets| offsets.len()),
        other => panic!("{other:?}"),
    };
    assert_eq!(ask(&mut bench, now.epoch), Ok(2));
    assert_eq!(ask(&mut bench, a.epoch), Err(GroupError::StaleEpoch));
}

#[test]
fn tools_see_what_each_member_reads_and_is_going_to_read() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    bench.beats(joins("b")).unwrap();
    bench.beats(lives(&a)).unwrap();
    let view = bench.view();
    assert_eq!(view.state, GroupState::Reconciling);
    let readers = view.readers.unwrap();
    assert_eq!(readers.assignor, "uniform");
    let [a, b] = &readers.members[..] else {
        panic!("{readers:?}")
    };
    assert_eq!(a.dialect, Dialect::Consumer);
    assert_eq!(
        (
            a.assignment[0].partitions.len(),
            a.target[0].partitions.len()
        ),
        (4, 2)
    );
    assert_eq!((b.assignment.len(), b.target[0].partitions.len()), (0, 2));
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Consumer);
}

#[test]
fn an_empty_group_is_deleted_whole_and_one_with_members_is_not() {
    let mut bench = Bench::new();
    let a = bench.beats(joins("a")).unwrap();
    let delete = || GroupCommand::Delete {
        group: GROUP.into(),
    };
    assert!(matches!(
        bench.ask(delete()),
        GroupReply::Deleted(Err(GroupError::NonEmpty))
    ));
    bench.beats(says(&a, Wish::Leave)).unwrap();
    assert!(matches!(bench.ask(delete()), GroupReply::Deleted(Ok(()))));
    let mut last = BTreeMap::new();
    for record in &bench.log {
        last.insert(record.key.clone(), record.value.is_some());
    }
    assert!(last.values().all(|is_there| !is_there), "{last:?}");
    bench.restart();
    assert_eq!(bench.list().unwrap(), []);
}

#[test]
fn members_of_both_protocols_share_while_a_group_moves() {
    let mut bench = Bench::new();
    let old = bench.stable(1).remove(0);
    // It reads partitions 2 and 3.
    let read = AssignedTopic {
        id: ORDERS,
        name: "orders".into(),
        partitions: vec![PartitionId::new(2), PartitionId::new(3)],
    };
    let ticket = bench.join(dynamic(&old.member));
    let old = bench.joined(ticket);
    let assignment = subscription::assignment(&[0, 1], vec![read]);
    let ticket = bench.send(GroupCommand::Sync(Sync {
        key: key(&old.member, old.generation),
        protocol_type: None,
        protocol: None,
        assignments: vec![(old.member.clone(), assignment)],
    }));
    bench.synced(ticket).unwrap();
    let new = bench.beats(joins("new")).unwrap();
    assert_eq!(
        new.assignment,
        Some(places(&[0, 1])),
        "the classic member had nothing that the broker could read"
    );
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Consumer);
    assert_eq!(bench.beat(&old), Err(GroupError::RebalanceInProgress));
    let ticket = bench.join(dynamic(&old.member));
    let joined = bench.joined(ticket);
    assert_eq!(
        (joined.leader.as_str(), joined.members.len()),
        ("", 0),
        "the broker assigns"
    );
    let ticket = bench.sync(&joined, &[]);
    let synced = bench.synced(ticket).unwrap();
    let named = subscription::assigned(&synced.assignment).unwrap();
    assert_eq!(named[0].1, [PartitionId::new(2), PartitionId::new(3)]);
    assert_eq!(bench.beat(&joined), Ok(()));
    bench.restart();
    assert_eq!(bench.beat(&joined), Ok(()));
    let new = bench.beats(lives(&new)).unwrap();
    bench.beats(says(&new, Wish::Leave)).unwrap();
    assert_eq!(
        bench.list().unwrap()[0].kind,
        GroupKind::Classic,
        "the last one of the new protocol left"
    );
    assert_eq!(bench.beat(&joined), Err(GroupError::RebalanceInProgress));
    let ticket = bench.join(dynamic(&old.member));
    let joined = bench.joined(ticket);
    assert_eq!(joined.leader, old.member, "members assign again");
    bench.restart();
    assert_eq!(
        bench.beat(&joined),
        Err(GroupError::IllegalGeneration),
        "its assignment was never written"
    );
}

#[test]
fn a_group_with_an_assignor_of_its_own_does_not_move_while_it_has_members() {
    let mut bench = Bench::new();
    let member = bench.stable(1).remove(0);
    let id = member.member.as_str();
    let ticket = bench.join(Join {
        protocols: vec![("own".into(), Bytes::from_static(b"x"))],
        ..dynamic(id)
    });
    let joined = bench.joined(ticket);
    bench.sync(&joined, &[(id, "anything")]);
    assert_eq!(bench.beats(joins("new")), Err(GroupError::ForeignMembers));
    assert_eq!(bench.beat(&joined), Ok(()));
}

#[test]
fn an_empty_group_takes_members_of_either_protocol() {
    let mut bench = Bench::new();
    let ticket = bench.commit(simple(), &[(0, 5)]);
    bench.committed(ticket);
    let a = bench.beats(joins("a")).unwrap();
    bench.beats(says(&a, Wish::Leave)).unwrap();
    bench.stable(1);
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Classic);
    bench.restart();
    assert_eq!(bench.state(), GroupState::Stable);
    assert_eq!(bench.fetch(0), Some(5), "offsets stay whoever reads");
}
