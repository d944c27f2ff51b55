//! Registrations and partition records of a cluster.

mod leaving;
mod levels;
mod moving;
mod plans;
pub(crate) mod recovering;
mod sides;

use std::collections::{BTreeMap, BTreeSet};

use api::metadata::{BrokerEndpoint, ConfigOp, NewTopic};
use model::ids::{BrokerId, PartitionId, ShardId, TopicPartition};
use model::prng::Prng;
use model::wire::Reader;

use super::super::codec::{decode_image, encode_command, encode_image};
use super::super::placement::{Spread, assign, next_replica};
use super::super::restored::Restoring;
use super::super::{
    BrokerEpoch, Change, Damage, Election, ElectionKind, FEATURES, MetadataCommand, MetadataResult,
    PartitionChange, PartitionRequest, PartitionState, Profile, Registration, ReplicaCommand,
    Standing, TopicSpec, plan_alter, plan_create,
};
use super::{Stop, World, broker_change, id, new_topic, registration, spec, topic_change};

const MIN_ISR: &str = "min.insync.replicas";

pub(crate) const fn b(number: u32) -> BrokerId {
    BrokerId::new(number)
}

/// The first partition of the topic `t`.
pub(crate) fn tp() -> TopicPartition {
    TopicPartition {
        topic: id(1),
        partition: PartitionId::new(0),
    }
}

/// A process with two cores that starts after a crash.
pub(crate) fn process(broker: u32, incarnation: u128) -> Registration {
    Registration {
        endpoint: BrokerEndpoint {
            id: b(broker),
            host: "host".to_owned(),
            port: 9092,
            rack: None,
            listeners: Vec::new(),
        },
        incarnation: incarnation.to_le_bytes(),
        replaces: None,
        profile: Profile {
            peer_host: "host".to_owned(),
            peer_port: 9393,
            cores: 2,
            disk: [1; 16],
            features: FEATURES,
            release: "1.0.0".to_owned(),
            is_memory_default: false,
        },
        is_clean: false,
        is_all_lossy: false,
        damage: Vec::new(),
    }
}

/// The topic `t` with one partition.
pub(crate) fn topic(replicas: &[u32]) -> TopicSpec {
    TopicSpec {
        assignment: vec![replicas.iter().copied().map(b).collect()],
        ..spec("t", 1, 1)
    }
}

/// The leader, the in-sync set and the ELR, such as `1 12 -`.
pub(crate) fn roles(state: &PartitionState) -> String {
    let set = |set: &[BrokerId]| match set {
        [] => "-".to_owned(),
        _ => BTreeSet::from_iter(set)
            .iter()
            .map(ToString::to_string)
            .collect(),
    };
    [
        set(state.leader.as_slice()),
        set(&state.isr),
        set(&state.elr),
    ]
    .join(" ")
}

impl World {
    fn of_three(replicas: &[u32]) -> Self {
        let mut world = Self::default();
        (1..=3).for_each(|broker| world.restart(broker, |_| {}));
        world.create(topic(replicas));
        world
    }

    /// Returns whether the command succeeded. Checks the bytes of the command and of the snapshot on the way.
    fn run(&mut self, command: ReplicaCommand) -> bool {
        let command = MetadataCommand::Replica(command);
        encode_command(&command).unwrap();
        let before = self.image.partition(tp()).cloned();
        let (result, changes) = self.apply(&command);
        assert_eq!(
            changes.contains(&Change::Partition(tp())),
            before.as_ref() != self.image.partition(tp())
        );
        self.check_snapshot();
        result == MetadataResult::Each(vec![Ok(())])
    }

    fn check_snapshot(&self) {
        let read = decode_image(&encode_image(&self.image)).unwrap();
        assert!(read.topics_and_sides().eq(self.image.topics_and_sides()));
        assert!(read.registrations().eq(self.image.registrations()));
        assert_eq!(
            (read.moves(), &read.duties),
            (self.image.moves(), &self.image.duties)
        );
    }

    fn epoch(&self, broker: u32) -> BrokerEpoch {
        self.image.broker(b(broker)).unwrap().registered_at
    }

    fn state(&self) -> &PartitionState {
        self.image.partition(tp()).unwrap()
    }

    fn roles(&self) -> String {
        roles(self.state())
    }

    fn restart(&mut self, broker: u32, change: impl FnOnce(&mut Registration)) {
        let mut new = process(broker, self.image.index().get().into());
        new.replaces = self.image.broker(b(broker)).map(|old| old.registered_at);
        change(&mut new);
        assert!(self.run(ReplicaCommand::Register(Box::new(new))));
        self.stand(broker, Standing::Active);
    }

    fn stand(&mut self, broker: u32, standing: Standing) -> bool {
        self.run(ReplicaCommand::SetStanding {
            broker: b(broker),
            epoch: self.epoch(broker),
            standing,
            unfit: Vec::new(),
        })
    }

    fn fence(&mut self, brokers: &[u32]) {
        brokers
            .iter()
            .for_each(|broker| assert!(self.stand(*broker, Standing::Fenced)));
    }

    fn stall(&mut self, broker: u32) {
        let unfit = vec![ShardId::new(0), ShardId::new(1)];
        self.run(ReplicaCommand::SetStanding {
            broker: b(broker),
            epoch: self.epoch(broker),
            standing: Standing::Active,
            unfit,
        });
    }

    fn request(&self, sender: u32, change: PartitionChange) -> ReplicaCommand {
        let request = PartitionRequest {
            tp: tp(),
            partition_epoch: self.state().partition_epoch,
            change,
        };
        ReplicaCommand::Alter {
            broker: b(sender),
            epoch: self.epoch(sender),
            requests: vec![request],
        }
    }

    fn ask(&mut self, sender: u32, change: PartitionChange) -> bool {
        self.run(self.request(sender, change))
    }

    fn isr(&self, members: &[u32]) -> PartitionChange {
        PartitionChange::Isr(
            members
                .iter()
                .map(|one| (b(*one), self.epoch(*one)))
                .collect(),
        )
    }

    fn elect(&mut self, leader: u32, kind: ElectionKind) -> bool {
        let partition_epoch = self.state().partition_epoch;
        self.run(ReplicaCommand::Elect(vec![Election {
            tp: tp(),
            partition_epoch,
            leader: b(leader),
            epoch: self.epoch(leader),
            kind,
        }]))
    }

    fn configure(&mut self, key: &str, value: &str) {
        self.alter(&topic_change("t", &[(key, ConfigOp::Set, Some(value))]));
    }
}

#[test]
fn only_a_replica_that_left_below_the_minimum_is_elected_after_its_return() {
    let mut world = World::of_three(&[1, 2, 3]);
    for (broker, standing, expected) in [
        (1, Standing::Fenced, "2 23 -"),
        (2, Standing::Fenced, "3 3 2"),
        (3, Standing::Fenced, "- - 23"),
        (1, Standing::Active, "- - 23"),
        (2, Standing::Active, "2 2 3"),
    ] {
        world.stand(broker, standing);
        assert_eq!(world.roles(), expected);
    }
    assert!(world.ask(2, world.isr(&[1, 2])));
    assert_eq!(world.roles(), "2 12 -");
}

#[test]
fn a_leader_that_was_fenced_or_restarted_gets_a_new_epoch() {
    let mut world = World::of_three(&[1]);
    world.fence(&[1]);
    world.stand(1, Standing::Active);
    assert_eq!(world.state().leader_epoch.get(), 2);
    world.restart(1, |new| new.is_clean = true);
    assert_eq!(
        (world.roles().as_str(), world.state().leader_epoch.get()),
        ("1 1 -", 4)
    );
}

#[test]
fn a_restarted_replica_leads_only_after_a_comparison() {
    let mut world = World::of_three(&[1, 2, 3]);
    (1..=3).for_each(|broker| world.restart(broker, |_| {}));
    assert_eq!(world.roles(), "- - 23");
    world.fence(&[2]);
    assert!(!world.elect(1, ElectionKind::Compared) && !world.elect(2, ElectionKind::Compared));
    assert!(!world.elect(3, ElectionKind::Preferred) && world.elect(3, ElectionKind::Compared));
    assert_eq!(
        (world.roles().as_str(), world.state().unclean_since),
        ("3 3 2", None)
    );
}

#[test]
fn a_replica_that_lost_records_is_not_eligible() {
    let losses: [fn(&mut Registration); 3] = [
        |new| new.profile.disk = [2; 16],
        |new| new.damage = vec![(tp(), Damage::Lossy)],
        |new| new.is_all_lossy = true,
    ];
    for (loss, alone) in losses.into_iter().zip(["- - -", "3 3 -", "3 3 -"]) {
        for (replicas, expected) in [(&[1, 2, 3][..], "- - 2"), (&[3], alone)] {
            let mut world = World::of_three(replicas);
            world.fence(&[1, 2, 3]);
            world.restart(3, loss);
            assert_eq!(world.roles(), expected);
        }
    }
}

#[test]
fn a_crash_is_a_loss_where_the_previous_process_kept_the_topic_in_memory() {
    let mut world = World::of_three(&[1, 2]);
    world.restart(2, |new| new.profile.is_memory_default = true);
    assert_eq!(world.roles(), "1 1 2");
    world.restart(2, |_| {});
    assert_eq!(world.roles(), "1 1 -");
    world.configure("rapidmq.durability", "memory");
    world.restart(1, |new| new.is_clean = true);
    assert_eq!(world.roles(), "- - 1");
    world.restart(1, |_| {});
    assert_eq!(world.roles(), "- - -");
}

#[test]
fn a_delayed_expansion_does_not_admit_a_follower_that_has_restarted() {
    let mut world = World::of_three(&[1, 2, 3]);
    assert!(world.ask(1, world.isr(&[1, 2])));
    let delayed = world.isr(&[1, 2, 3]);
    world.restart(3, |new| new.profile.disk = [2; 16]);
    assert!(!world.ask(1, delayed));
    assert_eq!(world.roles(), "1 12 -");
}

#[test]
fn a_fenced_replica_does_not_join_even_by_a_later_copy_of_the_request() {
    let mut world = World::of_three(&[1, 2, 3]);
    world.fence(&[3]);
    let request = world.request(1, world.isr(&[1, 2, 3]));
    assert!(!world.run(request.clone()));
    world.stand(3, Standing::Active);
    assert!(!world.run(request));
    assert!(world.ask(1, world.isr(&[1, 2, 3])));
}

#[test]
fn only_the_leader_removes_others_and_lag_never_breaks_the_minimum() {
    let mut world = World::of_three(&[1, 2, 3]);
    assert!(!world.ask(2, world.isr(&[1, 2])) && !world.ask(2, PartitionChange::Lossy(b(3))));
    assert!(!world.ask(1, world.isr(&[1])) && !world.ask(1, world.isr(&[2, 3])));
    assert!(
        world.ask(1, PartitionChange::Lossy(b(2))) && world.ask(1, PartitionChange::Lossy(b(1)))
    );
    assert_eq!(world.roles(), "3 3 -");
}

#[test]
fn a_delayed_registration_does_not_replace_a_newer_one() {
    let mut world = World::of_three(&[1]);
    let delayed = Registration {
        replaces: Some(world.epoch(1)),
        ..process(1, 99)
    };
    world.restart(1, |_| {});
    assert!(!world.run(ReplicaCommand::Register(Box::new(delayed))));
}

#[test]
fn a_stopped_process_is_never_unfenced() {
    let mut world = World::of_three(&[1]);
    assert!(world.stand(1, Standing::Stopped) && !world.stand(1, Standing::Active));
}

#[test]
fn a_holed_replica_leads_only_while_no_intact_one_can() {
    let mut world = World::of_three(&[1, 2, 3]);
    for (broker, expected) in [(1, "2 123 -"), (2, "3 123 -"), (3, "3 123 -")] {
        world.ask(broker, PartitionChange::Holed);
        assert_eq!(world.roles(), expected);
    }
    world.ask(2, PartitionChange::Repaired);
    assert_eq!(world.roles(), "2 123 -");
}

#[test]
fn an_unfit_replica_gives_way_as_far_as_the_minimum_allows() {
    let mut world = World::of_three(&[1, 2, 3]);
    for (broker, expected) in [(1, "2 23 -"), (2, "3 23 -"), (3, "3 23 -")] {
        world.stall(broker);
        assert_eq!(world.roles(), expected);
    }
}

#[test]
fn resignations_reach_every_replica_in_turn() {
    let mut world = World::of_three(&[1, 2, 3]);
    for leader in [1, 2, 3, 1] {
        assert!(world.ask(leader, PartitionChange::Resign));
    }
}

#[test]
fn the_minimum_follows_the_configs_and_lowering_it_clears_the_elr() {
    let mut world = World::of_three(&[1, 2, 3]);
    assert_eq!(world.state().min_isr, 2);
    world.alter(&broker_change(None, MIN_ISR, Some("70000")));
    world.fence(&[2, 3]);
    assert_eq!(
        (world.roles().as_str(), world.state().min_isr),
        ("1 1 23", 3)
    );
    world.configure(MIN_ISR, "1");
    assert_eq!(
        (world.roles().as_str(), world.state().min_isr),
        ("1 1 -", 1)
    );
    let of_one_broker = [broker_change(Some(1), MIN_ISR, Some("1"))];
    assert!(plan_alter(&world.image, &world.config, &of_one_broker)[0].is_err());
}

#[test]
fn an_added_replica_counts_for_the_minimum_once_it_is_in_sync() {
    let mut world = World::of_three(&[1]);
    let grow = ReplicaCommand::Grow(vec![(tp(), b(2))]);
    assert!(world.run(grow.clone()) && !world.run(grow));
    assert_eq!((world.state().min_isr, world.state().adding.len()), (1, 1));
    world.ask(1, world.isr(&[1, 2]));
    assert_eq!((world.state().min_isr, world.state().adding.len()), (2, 0));
}

#[test]
fn a_chosen_factor_survives_a_replacement_of_the_configs() {
    let mut world = World::of_three(&[1]);
    let wanted = NewTopic {
        replication_factor: Some(1),
        ..new_topic("u")
    };
    world.create(plan_create(&world.image, &world.config, &wanted, id(2)).unwrap());
    let mut change = topic_change("u", &[]);
    change.is_replacement = true;
    world.alter(&change);
    assert_eq!(world.image.topic(id(2)).unwrap().factor_wanted(), 1);
}

#[test]
fn a_fenced_broker_gets_new_replicas_only_if_needed_and_leads_none() {
    for (replication_factor, replicas) in [(None, 3), (Some(3), 3), (Some(2), 2)] {
        let mut world = World::of_three(&[1]);
        world.fence(&[2]);
        let wanted = NewTopic {
            replication_factor,
            partitions: Some(6),
            ..new_topic("u")
        };
        world.create(plan_create(&world.image, &world.config, &wanted, id(2)).unwrap());
        for state in &world.image.topic(id(2)).unwrap().partitions {
            assert_eq!(
                (state.replicas.len(), &roles(state)[2..]),
                (replicas, "13 -")
            );
        }
        assert!(world.image.brokers().map(|one| one.id).eq([b(1), b(3)]));
    }
}

#[test]
fn all_other_brokers_inherit_equal_shares_of_a_leader() {
    let mut heirs: BTreeMap<_, u32> = BTreeMap::new();
    for replicas in assign(
        &[1, 2, 3, 4, 5].map(|id| (b(id), None)),
        Spread {
            topic: id(7),
            first: 0,
            count: 40,
            replicas: 3,
        },
    ) {
        assert_eq!(BTreeSet::from_iter(&replicas).len(), 3);
        *heirs.entry((replicas[0], replicas[1])).or_default() += 1;
    }
    assert!(heirs.into_values().eq([2; 20]));
}

#[test]
fn replicas_lie_in_different_racks_and_all_other_racks_inherit_a_leader() {
    let racks = ["a", "a", "b", "b", "c", "c"];
    let sites: Vec<_> = (0..).map(b).zip(racks.map(Some)).collect();
    for count in [6, 24] {
        let spread = Spread {
            topic: id(7),
            first: 0,
            count,
            replicas: 3,
        };
        let (mut load, mut heirs) = ([0; 6], BTreeSet::new());
        for replicas in assign(&sites, spread) {
            let used = replicas.iter().map(|one| racks[one.get() as usize]);
            assert_eq!(BTreeSet::from_iter(used).len(), 3);
            replicas
                .iter()
                .for_each(|one| load[one.get() as usize] += 1);
            heirs.insert((replicas[0], replicas[1]));
        }
        assert_eq!((load, heirs.len()), ([count / 2; 6], count as usize));
    }
}

#[test]
fn a_partition_grows_into_a_rack_that_it_lacks() {
    let mut world = World::default();
    for (broker, rack) in (1..).zip(["a", "a", "a", "b"]) {
        world.restart(broker, |new| new.endpoint.rack = Some(rack.to_owned()));
    }
    world.create(spec("t", 1, 3));
    for (tp, state) in world.image.partitions() {
        assert_eq!(next_replica(&world.image, tp, state), Some(b(4)));
    }
}

#[test]
fn a_change_of_one_partition_copies_no_other_record() {
    let mut world = World::default();
    world.restart(1, |_| {});
    world.create(spec("t", 1, 1_000));
    let before = world.image.clone();
    world.ask(1, PartitionChange::Holed);
    let pairs = before.partitions().zip(world.image.partitions());
    assert_eq!(
        pairs
            .filter(|((_, old), (_, new))| !std::ptr::eq(*old, *new))
            .count(),
        1
    );
}

#[test]
fn a_lone_or_restored_broker_writes_only_records_that_older_builds_read() {
    let mut lone = World::with_broker();
    lone.create(topic(&[1]));
    lone.configure(MIN_ISR, "2");
    lone.apply(&registration(1, 2, Stop::Unclean));
    let mut restored = World::of_three(&[2, 3]);
    restored.fence(&[1, 2]);
    restored.image = restored.image.restored(&Restoring {
        broker: b(1),
        topics: [id(1)].into(),
        lifts_retention: false,
        random: 0,
    });
    for world in [lone, restored] {
        world.check_snapshot();
        assert_eq!(
            (world.roles().as_str(), world.image.broker_ids().count()),
            ("1 1 -", 1)
        );
        let bytes = encode_image(&world.image);
        let mut from = Reader::new(&bytes, "snapshot");
        while from.remaining() > 0 {
            assert!(from.record().unwrap().kind.kind < 96);
        }
    }
}

#[test]
fn the_first_invitation_changes_no_epoch() {
    let mut world = World::with_broker();
    world.create(topic(&[1]));
    let before = (world.epoch(1), world.state().clone());
    world.restart(1, |new| new.incarnation = [1; 16]);
    assert!(world.image.is_clustered());
    assert_eq!((world.epoch(1), world.state().clone()), before);
}

/// The model commits a record whenever the record allows it, and tracks which replicas hold all records.
#[test]
fn every_eligible_replica_is_complete_after_any_commands() {
    for seed in 0..40 {
        let (mut prng, mut world) = (Prng::new(seed), World::of_three(&[1, 2, 3]));
        let mut complete = vec![b(1), b(2), b(3)];
        for _ in 0..100 {
            let before = world.state().clone();
            random_step(&mut world, &mut prng, &mut complete);
            let state = world.state();
            assert!(
                state
                    .isr
                    .iter()
                    .all(|one| complete.contains(one) && world.image.is_active(*one)),
                "seed {seed}"
            );
            if state.has_min_isr() {
                complete.clone_from(&state.isr);
            }
            assert!(
                state.elr.iter().all(|one| complete.contains(one)),
                "seed {seed}"
            );
            assert!(
                state.leader == before.leader || state.leader_epoch > before.leader_epoch,
                "seed {seed}"
            );
            assert!(
                *state == before || state.partition_epoch > before.partition_epoch,
                "seed {seed}"
            );
        }
    }
}

fn random_step(world: &mut World, prng: &mut Prng, complete: &mut Vec<BrokerId>) {
    let one = 1 + (prng.next_u64() % 3) as u32;
    match prng.next_u64() % 12 {
        0 => world.fence(&[one]),
        1 => world.stall(one),
        2 => world.restart(one, |_| {}),
        3 => {
            world.restart(one, |new| new.is_all_lossy = true);
            complete.retain(|other| *other != b(one));
        }
        4 => world.configure(MIN_ISR, &one.to_string()),
        5 => {
            world.stand(one, Standing::Active);
        }
        6 => {
            world.elect(one, ElectionKind::Compared);
        }
        7 => {
            if world.elect(one, ElectionKind::Unclean) {
                *complete = vec![b(one)];
            }
        }
        _ => {
            let members: Vec<u32> = (1..=3)
                .filter(|_| !prng.next_u64().is_multiple_of(4))
                .collect();
            if world.ask(
                world.state().leader.map_or(one, BrokerId::get),
                world.isr(&members),
            ) {
                complete.extend(members.into_iter().map(b));
            }
        }
    }
}
