//! Groups that move from one protocol to the other and back, with restarts and refused writes between.

use api::group::GroupKind;
use api::group::consumer::{AssignedTopic, Beaten, Wish};

use super::readers::{ORDERS, joins, lives, of_instance, owns, places, says};
use super::*;

fn orders(partitions: &[u32]) -> AssignedTopic {
    AssignedTopic {
        id: ORDERS,
        name: "orders".into(),
        partitions: partitions.iter().copied().map(PartitionId::new).collect(),
    }
}

/// Subscription of a cooperative member that reads these partitions.
pub(super) fn cooperative(owned: &[u32]) -> Bytes {
    let mut out = subscription(&["orders"], b"").to_vec();
    out.truncate(out.len() - 4);
    out.extend(1_i32.to_be_bytes());
    out.extend(6_i16.to_be_bytes());
    out.extend(b"orders");
    out.extend(i32::try_from(owned.len()).unwrap().to_be_bytes());
    for partition in owned {
        out.extend(i32::try_from(*partition).unwrap().to_be_bytes());
    }
    out.into()
}

/// The assignment from a sync.
fn read(synced: &Synced) -> Vec<u32> {
    let named = subscription::assigned(&synced.assignment).unwrap();
    let partitions = named.iter().flat_map(|(_, partitions)| partitions);
    partitions.map(|partition| partition.get()).collect()
}

impl Bench {
    /// A classic member joins; the answer comes at once.
    fn enters(&mut self, member: &str) -> Joined {
        let ticket = self.join(dynamic(member));
        match self.take(ticket) {
            Some(GroupReply::Joined(Ok(joined))) => joined,
            Some(GroupReply::Joined(Err(refused))) if member.is_empty() => {
                self.enters(&refused.member)
            }
            other => panic!("not joined: {other:?}"),
        }
    }

    /// The leader gives partitions to members.
    fn gives(&mut self, leader: &Joined, shares: &[(&str, &[u32])]) -> Synced {
        let assignment = |(id, partitions): &(&str, &[u32])| {
            let assignment = subscription::assignment(&[0, 1], vec![orders(partitions)]);
            ((*id).to_owned(), assignment)
        };
        let ticket = self.send(GroupCommand::Sync(Sync {
            key: key(&leader.member, leader.generation),
            protocol_type: None,
            protocol: None,
            assignments: shares.iter().map(assignment).collect(),
        }));
        self.synced(ticket).unwrap()
    }

    /// A classic member that reads 2 and 3, and one of the other protocol that reads 0 and 1.
    fn mixed(&mut self) -> (Joined, Beaten) {
        let old = self.enters("");
        self.gives(&old, &[(&old.member, &[2, 3])]);
        let new = self.beats(joins("new")).unwrap();
        assert_eq!(new.assignment, Some(places(&[0, 1])));
        let old = self.enters(&old.member);
        let ticket = self.sync(&old, &[]);
        assert_eq!(read(&self.synced(ticket).unwrap()), [2, 3]);
        (old, new)
    }

    /// Only the newest record of each key stays.
    fn compact(&mut self) {
        let newest: BTreeMap<Bytes, usize> = self
            .log
            .iter()
            .map(|one| one.key.clone())
            .zip(0..)
            .collect();
        let mut at = 0..;
        self.log
            .retain(|one| newest.get(&one.key).copied() == at.next());
    }
}

#[test]
fn a_restart_keeps_the_protocol_type_of_a_group_that_moves() {
    let mut bench = Bench::new();
    let (old, new) = bench.mixed();
    let before = bench.list().unwrap();
    bench.restart();
    assert_eq!(bench.list().unwrap(), before);
    bench.beats(says(&new, Wish::Leave)).unwrap();
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Classic);
    let again = bench.enters(&old.member);
    assert_eq!(again.leader, old.member);
}

#[test]
fn a_classic_member_keeps_what_it_reads_while_the_other_one_restarts() {
    let mut bench = Bench::new();
    let (_, new) = bench.mixed();
    bench.beats(says(&new, Wish::Leave)).unwrap();
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Classic);
    let new = bench.beats(joins("next")).unwrap();
    assert_eq!(new.assignment, Some(places(&[0, 1])));
}

#[test]
fn a_restart_after_a_group_moved_back_takes_nothing_from_its_members() {
    let mut bench = Bench::new();
    let (old, new) = bench.mixed();
    bench.beats(says(&new, Wish::Leave)).unwrap();
    bench.restart();
    assert_eq!(bench.beat(&old), Err(GroupError::RebalanceInProgress));
    let new = bench.beats(joins("next")).unwrap();
    assert_eq!(new.assignment, Some(places(&[0, 1])));
    bench.beats(says(&new, Wish::Leave)).unwrap();
    bench.restart();
    let old = bench.enters(&old.member);
    assert_eq!(old.leader, old.member, "its rebalance goes on");
}

#[test]
fn what_a_member_left_is_read_by_a_static_one_that_comes_with_the_other_protocol() {
    let mut bench = Bench::new();
    let earlier = bench.beats(joins("earlier")).unwrap();
    bench.beats(says(&earlier, Wish::Leave)).unwrap();
    let ticket = bench.join(fixed("i", ""));
    let one = bench.joined(ticket);
    let ticket = bench.join(dynamic(""));
    let two = bench.refused(ticket).member;
    let ticket = bench.join(dynamic(&two));
    let again = bench.join(fixed("i", &one.member));
    let one = bench.joined(again);
    bench.joined(ticket);
    let shares: [(&str, &[u32]); 2] = [(&one.member, &[0, 1]), (&two, &[2, 3])];
    bench.gives(&one, &shares);
    bench.leave(&[(&two, None)]);
    let new = bench.beats(of_instance("i", joins("new"))).unwrap();
    assert_eq!(new.assignment, Some(places(&[0, 1, 2, 3])));
}

#[test]
fn a_newcomer_waits_for_what_a_cooperative_member_has_not_given_up_yet() {
    let mut bench = Bench::new();
    let old = bench.enters("");
    let reads = |owned: &[u32]| Join {
        protocols: vec![("range".into(), cooperative(owned))],
        ..dynamic(&old.member)
    };
    let ticket = bench.join(reads(&[0, 1, 2, 3]));
    let joined = bench.joined(ticket);
    bench.gives(&joined, &[(&old.member, &[2, 3])]);
    let new = bench.beats(joins("new")).unwrap();
    assert_eq!(new.assignment, Some(places(&[])), "0 and 1 are still read");
    assert_eq!(bench.beat(&joined), Err(GroupError::RebalanceInProgress));
    let ticket = bench.join(reads(&[2, 3]));
    bench.joined(ticket);
    let new = bench.beats(lives(&new)).unwrap();
    assert_eq!(new.assignment, Some(places(&[0, 1])));
    bench.beats(owns(&new, &[0, 1])).unwrap();
}

/// The group moved back while nothing could be written, and has a new assignment since.
fn moved_back_unwritten(bench: &mut Bench) -> Joined {
    let (old, new) = bench.mixed();
    bench.disk = Disk::Fails;
    let left = bench.beats(says(&new, Wish::Leave));
    assert_eq!(left, Err(GroupError::NotAvailable));
    bench.disk = Disk::Works;
    let old = bench.enters(&old.member);
    bench.gives(&old, &[(&old.member, &[0, 1, 2, 3])]);
    old
}

#[test]
fn a_record_that_was_refused_does_not_replace_a_newer_one() {
    let mut bench = Bench::new();
    let old = moved_back_unwritten(&mut bench);
    for _ in 0..100 {
        bench.advance(8_000);
        assert_eq!(bench.beat(&old), Ok(()));
    }
    bench.restart();
    assert_eq!(bench.beat(&old), Ok(()));
    let ticket = bench.sync(&old, &[]);
    assert_eq!(read(&bench.synced(ticket).unwrap()), [0, 1, 2, 3]);
}

#[test]
fn members_whose_tombstones_were_refused_do_not_come_back() {
    let mut bench = Bench::new();
    let old = moved_back_unwritten(&mut bench);
    bench.restart();
    bench.leave(&[(&old.member, None)]);
    bench.beats(joins("next")).unwrap();
    bench.compact();
    bench.restart();
    let members = bench.view().members;
    assert_eq!(members.len(), 1);
    assert_eq!(members[0].member, "next");
}

#[test]
fn a_deleted_group_whose_tombstones_were_refused_before_does_not_come_back() {
    let mut bench = Bench::new();
    let old = moved_back_unwritten(&mut bench);
    bench.restart();
    bench.leave(&[(&old.member, None)]);
    let group = GROUP.to_owned();
    let deleted = bench.ask(GroupCommand::Delete { group });
    assert!(matches!(deleted, GroupReply::Deleted(Ok(()))));
    bench.compact();
    bench.restart();
    assert_eq!(bench.list().unwrap(), []);
}

#[test]
fn a_group_does_not_move_for_a_member_that_it_has_no_room_for() {
    let mut bench = Bench::with(|config| config.members_max = 1);
    let old = bench.enters("");
    bench.gives(&old, &[(&old.member, &[2, 3])]);
    assert_eq!(bench.beats(joins("new")), Err(GroupError::Full));
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Classic);
    assert_eq!(bench.beat(&old), Ok(()));
}

#[test]
fn a_member_that_slept_while_its_group_moved_back_may_join_again() {
    let mut bench = Bench::new();
    let (old, new) = bench.mixed();
    let mut generation = old;
    while bench.list().unwrap()[0].kind == GroupKind::Consumer {
        bench.advance(5_000);
        if bench.beat(&generation).is_err() {
            generation = bench.enters(&generation.member);
        }
    }
    assert_eq!(bench.beats(lives(&new)), Err(GroupError::UnknownMember));
    bench.beats(joins("new")).unwrap();
}

#[test]
fn a_classic_member_is_told_nothing_that_was_refused() {
    let mut bench = Bench::new();
    let (old, _) = bench.mixed();
    bench.beats(joins("next")).unwrap();
    bench.disk = Disk::Fails;
    let ticket = bench.join(dynamic(&old.member));
    assert_eq!(bench.refused(ticket).error, GroupError::NotAvailable);
    let generation = bench.view().readers.unwrap().target_epoch;
    assert!(generation > old.generation);
    let guess = Joined { generation, ..old };
    let ticket = bench.sync(&guess, &[]);
    assert_eq!(bench.synced(ticket), Err(GroupError::NotAvailable));
    bench.disk = Disk::Works;
    let ticket = bench.sync(&guess, &[]);
    assert!(bench.synced(ticket).is_ok());
}
