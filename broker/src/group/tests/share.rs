//! Share groups: joining, assignments, sessions, restarts, bounds, and groups of other kinds with the same name.

use api::group::GroupKind;
use api::group::consumer::{Beaten, Wish};
use api::group::share::{QueueWork, ShareBeat};

use super::*;

const SHARE_SESSION_MS: u64 = 45_000;

fn says(member: &str, wish: Wish) -> ShareBeat {
    ShareBeat {
        group: GROUP.into(),
        member: member.into(),
        wish,
        rack: None,
        client_id: "app".into(),
        client_host: "/10.0.0.9".into(),
        topics: None,
    }
}

fn joins(member: &str, topics: &[&str]) -> ShareBeat {
    ShareBeat {
        rack: Some("north".into()),
        topics: Some(topics.iter().map(|name| (*name).to_owned()).collect()),
        ..says(member, Wish::Join)
    }
}

fn stays(after: &Beaten) -> ShareBeat {
    says(&after.member, Wish::Stay(after.epoch))
}

fn count(beaten: &Beaten) -> Option<usize> {
    beaten.assignment.as_ref().map(BTreeSet::len)
}

impl Bench {
    fn share(&mut self, beat: ShareBeat) -> Result<Beaten, GroupError> {
        let GroupReply::Beaten(result) = self.ask(GroupCommand::ShareBeat(Box::new(beat))) else {
            panic!("no heartbeat")
        };
        let (counted, weighed) = self.held();
        assert_eq!(counted, weighed);
        result
    }

    fn admit(&mut self, work: QueueWork) -> Result<(), GroupError> {
        let group = GROUP.into();
        match self.ask(GroupCommand::AdmitToQueues { group, work }) {
            GroupReply::AdmittedToQueues(result) => result,
            other => panic!("no admission: {other:?}"),
        }
    }

    fn delete_share(&mut self) -> Result<(), GroupError> {
        match self.ask(GroupCommand::Delete {
            group: GROUP.into(),
        }) {
            GroupReply::Deleted(result) => result,
            other => panic!("no deletion: {other:?}"),
        }
    }

    fn grow_orders(&mut self, partitions: u32) {
        self.topics.0.get_mut("orders").unwrap().1 = partitions;
    }
}

#[test]
fn every_member_gets_all_partitions_of_a_small_topic_at_once() {
    let mut bench = Bench::new();
    let first = bench
        .share(joins("a", &["orders", "bills", "missing"]))
        .unwrap();
    let second = bench.share(joins("b", &["orders"])).unwrap();
    assert_eq!((count(&first), count(&second)), (Some(5), Some(4)));
    assert!(second.epoch > first.epoch);
    let listed = &bench.list().unwrap()[0];
    assert_eq!(
        (listed.kind, listed.state),
        (GroupKind::Share, GroupState::Stable)
    );
    assert_eq!(listed.protocol_type, "share");
    assert!(bench.view().is_share());
}

#[test]
fn every_partition_of_a_wide_topic_has_a_member_and_describe_agrees() {
    for (partitions, members) in [
        (64, 3),
        (65, 1),
        (65, 70),
        (100, 7),
        (129, 2),
        (1_000, 7),
        (1_000, 40),
    ] {
        let mut bench = Bench::new();
        bench.grow_orders(partitions);
        bench.share(joins("m1x", &["bills"])).unwrap();
        let joined: Vec<_> = (0..members)
            .map(|id| bench.share(joins(&format!("m{id}"), &["orders"])).unwrap())
            .collect();
        let view = bench.view().readers.unwrap();
        let mut covered = BTreeSet::new();
        for member in &joined {
            let again = ShareBeat {
                topics: Some(["orders".to_owned()].into()),
                ..stays(member)
            };
            let own = bench.share(again).unwrap().assignment.unwrap();
            let own: Vec<_> = own.into_iter().map(|place| place.partition).collect();
            assert_eq!(own.len(), partitions.div_ceil(members).max(64) as usize);
            let shown = view.members.iter().find(|one| one.member == member.member);
            assert_eq!(shown.unwrap().assignment[0].partitions, own);
            covered.extend(own);
        }
        assert_eq!(covered, (0..partitions).map(PartitionId::new).collect());
    }
}

#[test]
fn a_quiet_heartbeat_writes_nothing_and_one_after_a_lost_answer_gets_the_assignment() {
    let mut bench = Bench::new();
    let joined = bench.share(joins("a", &["orders"])).unwrap();
    let written = bench.log.len();
    assert_eq!(count(&bench.share(stays(&joined)).unwrap()), None);
    assert_eq!(bench.log.len(), written);
    bench.topics.0.remove("orders");
    let lost = bench.share(stays(&joined)).unwrap();
    assert_eq!(count(&lost), Some(0));
    assert_eq!(bench.share(stays(&joined)).unwrap(), lost);
}

#[test]
fn a_topic_that_nobody_subscribes_to_changes_no_epoch() {
    let mut bench = Bench::new();
    let joined = bench.share(joins("a", &["bills"])).unwrap();
    bench.grow_orders(6);
    assert_eq!(bench.share(stays(&joined)).unwrap().epoch, joined.epoch);
}

#[test]
fn strangers_and_epochs_of_the_future_are_told_to_join_again() {
    let mut bench = Bench::new();
    let future = Wish::Stay(Generation::new(99));
    assert_eq!(
        bench.share(says("a", future)),
        Err(GroupError::UnknownMember)
    );
    assert!(bench.list().unwrap().is_empty());
    bench.share(joins("a", &["orders"])).unwrap();
    assert_eq!(bench.share(says("a", future)), Err(GroupError::FencedEpoch));
    assert_eq!(
        bench.share(says("b", Wish::Leave)),
        Err(GroupError::UnknownMember)
    );
}

#[test]
fn a_silent_member_expires_by_the_groups_config_and_the_empty_group_stays() {
    let mut bench = Bench::new();
    bench.topics.1.insert("share.session.timeout.ms", "50000");
    bench.topics.1.insert("share.heartbeat.interval.ms", "7000");
    assert_eq!(
        bench.share(joins("a", &["orders"])).unwrap().interval_ms,
        7_000
    );
    bench.advance(49_999);
    assert_eq!(bench.state(), GroupState::Stable);
    bench.advance(1);
    assert_eq!(bench.state(), GroupState::Empty);
    bench.advance(30 * 86_400_000);
    bench.restart();
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Share);
    assert_eq!(bench.state(), GroupState::Empty);
}

#[test]
fn members_survive_a_restart_with_their_epoch_and_a_whole_session() {
    let mut bench = Bench::new();
    bench.share(joins("gone", &["bills"])).unwrap();
    bench.share(says("gone", Wish::Leave)).unwrap();
    let joined = bench.share(joins("a", &["orders", "bills"])).unwrap();
    let before = bench.view();
    bench.advance(SHARE_SESSION_MS - 1);
    bench.restart();
    bench.advance(SHARE_SESSION_MS - 1);
    assert_eq!(bench.view(), before);
    assert_eq!(bench.share(stays(&joined)).unwrap(), joined);
    assert_eq!(bench.host.guest().skipped_records(), 0);
}

#[test]
fn records_have_kafkas_keys_and_values() {
    let mut bench = Bench::new();
    bench.share(joins("a", &["bills"])).unwrap();
    let [group, member, topics] = &bench.log[..] else {
        panic!("{:?}", bench.log)
    };
    assert_eq!(group.key, &b"\0\x0b\0\x07billing"[..]);
    assert_eq!(group.value.as_ref().unwrap()[..6], *b"\0\0\0\0\0\x02");
    assert_eq!(member.key, &b"\0\x0a\0\x07billing\0\x01a"[..]);
    let value = b"\0\0\x06north\x04app\x0a/10.0.0.9\x02\x06bills\0";
    assert_eq!(member.value.as_deref(), Some(&value[..]));
    assert_eq!(topics.key, &b"\0\x0f\0\x07billing"[..]);
    let value = [
        &b"\0\0\x01\x02"[..],
        &[2; 16],
        b"\x06bills\x02\0\0\0\0\0\x01\0",
    ]
    .concat();
    assert_eq!(topics.value.as_deref(), Some(&value[..]));
}

#[test]
fn a_join_is_answered_only_when_it_is_durable() {
    let mut bench = Bench::new();
    bench.disk = Disk::Stalls;
    let ticket = bench.send(GroupCommand::ShareBeat(Box::new(joins("a", &["orders"]))));
    assert!(bench.take(ticket).is_none());
    bench.reject();
    let refused = bench.take(ticket);
    assert!(matches!(
        refused,
        Some(GroupReply::Beaten(Err(GroupError::NotAvailable)))
    ));
    bench.disk = Disk::Works;
    bench.share(joins("a", &["orders"])).unwrap();
    bench.restart();
    assert_eq!(bench.view().members.len(), 1);
}

#[test]
fn a_member_beyond_a_bound_is_refused_and_changes_nothing() {
    let mut bench =
        Bench::with(|config| (config.members_max, config.protocol_bytes_max) = (1, 2_000));
    let joined = bench.share(joins("a", &["orders"])).unwrap();
    let before = bench.view();
    assert_eq!(bench.share(joins("b", &["orders"])), Err(GroupError::Full));
    assert_eq!(
        bench.share(joins("a", &[&"t".repeat(1_000)])),
        Err(GroupError::Full)
    );
    let long = "m".repeat(1_025);
    assert_eq!(
        bench.share(joins(&long, &["orders"])),
        Err(GroupError::InvalidHeartbeat)
    );
    assert_eq!(bench.view(), before);
    assert_eq!(bench.share(joins("a", &["orders"])), Ok(joined));
}

#[test]
fn a_share_group_takes_no_other_members_and_no_commits() {
    let mut bench = Bench::new();
    bench.admit(QueueWork::Start).unwrap();
    let ticket = bench.join(dynamic(""));
    assert_eq!(
        bench.refused(ticket).error,
        GroupError::InconsistentProtocol
    );
    let ticket = bench.commit(simple(), &[(0, 5)]);
    assert_eq!(bench.committed(ticket), [Err(GroupError::OtherProtocol)]);
    let thread = GroupCommand::StreamsBeat(Box::new(streams::joins("a")));
    assert!(matches!(
        bench.ask(thread),
        GroupReply::StreamsBeaten(Err(_))
    ));
    bench.restart();
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Share);
}

#[test]
fn a_group_with_members_or_offsets_does_not_become_a_share_group() {
    let mut bench = Bench::new();
    let classic = bench.stable(1);
    assert_eq!(
        bench.share(joins("a", &["orders"])),
        Err(GroupError::OtherProtocol)
    );
    bench.leave(&[(&classic[0].member, None)]);
    bench.commit(simple(), &[(0, 5)]);
    assert_eq!(
        bench.share(joins("a", &["orders"])),
        Err(GroupError::OtherProtocol)
    );
    assert_eq!(
        bench.admit(QueueWork::Start),
        Err(GroupError::OtherProtocol)
    );
    assert_eq!(bench.fetch(0), Some(5));
}

#[test]
fn an_empty_classic_group_becomes_a_share_group_for_good() {
    let mut bench = Bench::new();
    let classic = bench.stable(1);
    bench.leave(&[(&classic[0].member, None)]);
    bench.share(joins("a", &["orders"])).unwrap();
    bench.restart();
    assert!(bench.view().is_share());
}

#[test]
fn only_an_empty_group_is_deleted_or_has_its_queues_changed() {
    let mut bench = Bench::new();
    assert_eq!(bench.admit(QueueWork::Delete), Err(GroupError::NotFound));
    bench.share(joins("a", &["orders"])).unwrap();
    assert_eq!(bench.admit(QueueWork::Describe), Ok(()));
    assert_eq!(bench.admit(QueueWork::Start), Err(GroupError::NonEmpty));
    assert_eq!(bench.admit(QueueWork::Delete), Err(GroupError::NonEmpty));
    assert_eq!(bench.delete_share(), Err(GroupError::NonEmpty));
    bench.share(says("a", Wish::Leave)).unwrap();
    assert_eq!(bench.admit(QueueWork::Delete), Ok(()));
    assert_eq!(bench.delete_share(), Ok(()));
    bench.restart();
    assert!(bench.list().unwrap().is_empty());
}

#[test]
fn a_group_whose_deletion_was_refused_takes_members_again() {
    let mut bench = Bench::new();
    bench.admit(QueueWork::Start).unwrap();
    bench.disk = Disk::Fails;
    assert_eq!(bench.delete_share(), Err(GroupError::Storage));
    bench.disk = Disk::Works;
    assert_eq!(bench.list().unwrap()[0].kind, GroupKind::Share);
    bench.share(joins("a", &["orders"])).unwrap();
    bench.restart();
    assert_eq!(bench.view().members.len(), 1);
}

#[test]
fn added_partitions_are_assigned_only_when_their_queues_exist_even_if_nobody_saw_them_come() {
    let mut bench = Bench::new();
    bench.share(joins("a", &["orders"])).unwrap();
    bench.share(says("a", Wish::Leave)).unwrap();
    bench.grow_orders(6);
    bench.restart();
    let joined = bench.share(joins("b", &["orders"])).unwrap();
    assert_eq!(count(&joined), Some(4));
    let groups = bench.host.guest_mut();
    assert_eq!(
        groups.share_growth(GROUP),
        Some((TopicId::from_bytes([1; 16]), 4..6))
    );
    groups.share_grown(GROUP, &bench.topics);
    bench.pump();
    bench.restart();
    assert_eq!(count(&bench.share(stays(&joined)).unwrap()), Some(6));
    assert_eq!(bench.host.guest().share_growth(GROUP), None);
}

#[test]
fn a_growth_that_fails_takes_turns_with_that_of_another_topic() {
    let mut bench = Bench::new();
    let joined = bench.share(joins("a", &["orders", "bills"])).unwrap();
    bench.grow_orders(6);
    bench.topics.0.get_mut("bills").unwrap().1 += 1;
    let tried = [(); 3].map(|()| {
        bench.share(stays(&joined)).unwrap();
        let growth = bench.host.guest().share_growth(GROUP).unwrap();
        bench.host.guest_mut().share_growth_failed(GROUP);
        growth
    });
    assert_ne!(tried[0], tried[1]);
    assert_eq!(tried[0], tried[2]);
}

#[test]
fn a_topic_is_not_remembered_beyond_the_memory_of_the_coordinator() {
    let mut bench = Bench::with(|config| config.held_bytes_max = 100_000);
    bench.grow_orders(30_000);
    bench.share(joins("a", &["orders"])).unwrap();
    assert!(bench.held().0 <= 100_000);
}
