//! The image after the loss of the quorum.

use model::time::Timestamp;

use super::*;
use crate::metadata::Image;
use crate::metadata::membership::MembershipCommand;
use crate::metadata::recovery::{Fate, Generation, Recovering};

/// Three members that keep `t/0` on these replicas.
fn members(replicas: &[u32]) -> World {
    let (mut world, disk) = (World::default(), [1; 16]);
    let now = Timestamp::from_millis(0);
    world.apply(&MembershipCommand::Found { broker: b(1), disk }.into());
    for broker in [2_u8, 3] {
        let (id, expires) = ([broker; 16], now.plus_millis(1));
        world.apply(
            &MembershipCommand::Invite {
                id,
                secret: vec![1],
                now,
                expires,
            }
            .into(),
        );
        let broker = Some(b(broker.into()));
        world.apply(
            &MembershipCommand::Admit {
                invitation: id,
                now,
                broker,
                disk,
            }
            .into(),
        );
    }
    (1..=3).for_each(|broker| world.restart(broker, |_| {}));
    world.create(topic(replicas));
    world
}

/// Recovers with these survivors, of which `holders` have a log.
fn recover(world: &mut World, survivors: &[u32], holders: &[u32]) -> Fate {
    let logs = |broker: &u32| BTreeSet::from_iter(holders.contains(broker).then(tp));
    let recovering = Recovering {
        survivors: survivors.iter().map(|one| (b(*one), logs(one))).collect(),
        hash: 7,
        summary: "plan=7".to_owned(),
    };
    let fate = world.image.fates(&recovering)[0].1;
    world.image = decode_image(&encode_image(&world.image.recovered(&recovering))).unwrap();
    fate
}

/// Three survivors that have not started. Brokers 3 and 2 have a log of `t/0`.
pub(crate) fn recovered_image() -> Image {
    let mut world = members(&[3, 2]);
    recover(&mut world, &[1, 2, 3], &[2, 3]);
    world.image
}

fn raft_id(image: &Image) -> u64 {
    image.membership().member(b(2)).unwrap().raft_id
}

#[test]
fn a_recovery_issues_no_number_that_the_lost_entries_may_have_used() {
    let (mut world, mut lost) = (members(&[1, 2, 3]), members(&[1, 2, 3]));
    for _ in 0..50 {
        (1..=3).for_each(|broker| lost.restart(broker, |_| {}));
        lost.apply(&MetadataCommand::AllocateProducerIds(b(1)));
    }
    assert_eq!(recover(&mut world, &[2], &[2]), Fate::InSync);
    assert!(world.image.awaits_survivor(b(2)));
    assert!(world.state().leader_epoch > lost.state().leader_epoch);
    assert!(world.state().partition_epoch > lost.state().partition_epoch);
    assert!(world.image.producer_id_next > lost.image.producer_id_next);
    assert_eq!(
        [&lost.image, &world.image].map(|one| Generation::of(raft_id(one)).number),
        [0, 1]
    );
    assert!(world.image.membership().secret(&[2; 16]).is_none());
    world.restart(2, |_| {});
    assert!(world.epoch(2) > lost.epoch(3) && !world.image.awaits_survivor(b(2)));
    assert_eq!(
        (world.roles().as_str(), world.state().min_isr),
        ("2 2 -", 1)
    );
}

#[test]
fn a_log_on_a_survivor_is_a_candidate_even_if_the_metadata_has_it_elsewhere() {
    let mut world = members(&[1]);
    assert_eq!(recover(&mut world, &[2, 3], &[2, 3]), Fate::Behind);
    (2..=3).for_each(|broker| world.restart(broker, |_| {}));
    assert_eq!(world.roles(), "- - 23", "only a comparison elects");
}

#[test]
fn a_partition_without_a_surviving_log_stays_and_waits_for_an_operator() {
    let mut world = members(&[1]);
    assert_eq!(recover(&mut world, &[2], &[]), Fate::Lost);
    world.restart(2, |_| {});
    assert_eq!(world.roles(), "- - -");
    assert!(world.elect(2, ElectionKind::Unclean));
}

#[test]
fn only_a_committed_deletion_keeps_its_tombstone() {
    let mut image = members(&[1]).image;
    let committed = image.index();
    let later = model::ids::MetaIndex::new(committed.get() + 1);
    let [old, new] = [8, 9].map(id);
    image.put_tombstone(old, committed);
    image.put_tombstone(new, later);
    image.forget_deletions_after(committed);
    assert!(image.is_deleted(old) && !image.is_deleted(new));
}

#[test]
fn two_plans_of_one_generation_issue_different_numbers_and_the_next_passes_both() {
    let plan = |image: &Image, hash| {
        image.recovered(&Recovering {
            survivors: [(b(2), BTreeSet::from([tp()]))].into(),
            hash,
            summary: String::new(),
        })
    };
    let old = members(&[1, 2, 3]).image;
    let images = [plan(&old, 0), plan(&old, u32::MAX), plan(&plan(&old, 0), 0)];
    let epoch = |image: &Image| image.partition(tp()).unwrap().leader_epoch;
    assert!(images.is_sorted_by(|one, next| epoch(one) < epoch(next)));
    assert!(images.is_sorted_by(|one, next| one.producer_id_next < next.producer_id_next));
}

#[test]
fn a_repeated_recovery_claims_no_in_sync_survivor() {
    let mut world = members(&[1]);
    assert_eq!(recover(&mut world, &[2, 3], &[2, 3]), Fate::Behind);
    assert_eq!(recover(&mut world, &[2, 3], &[2, 3]), Fate::Unsettled);
}
