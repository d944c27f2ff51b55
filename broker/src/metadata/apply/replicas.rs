//! Applying changes of brokers and partition records.
//!
//! Owns: registration, fencing, and the checks of requests and elections.
//! Never: trusts the proposer's view: every epoch is compared with the image.
//! Invariants: a broker leaves the in-sync sets in the entry that fences it; a request applies at most once.
//! Source: docs/design/controller.md#partition-records, KIP-841, KIP-903, KIP-966.

use std::collections::BTreeSet;

use api::error::MetadataError;
use api::moves::Duty;
use model::ids::{BrokerId, ShardId, TopicId, TopicPartition};
use model::offset::LeaderEpoch;

use super::super::codec::REPLICAS_MAX;
use super::super::replicas::{insert, next_epoch, remove};
use super::super::{
    BrokerEpoch, BrokerState, Change, Damage, Election, ElectionKind, Fitness, Image,
    MetadataResult, PartitionChange, PartitionRequest, PartitionState, Registration,
    ReplicaCommand, Standing, TopicState, placement,
};
use super::{BROKERS_MAX, Step};

pub(super) type Outcome = Result<(), MetadataError>;

impl Step {
    pub(super) fn run_replica(&mut self, command: &ReplicaCommand) -> MetadataResult {
        match command {
            ReplicaCommand::Register(registration) => {
                MetadataResult::Each(vec![self.enrol(registration)])
            }
            ReplicaCommand::SetStanding {
                broker,
                epoch,
                standing,
                unfit,
            } => MetadataResult::Each(vec![self.set_standing(*broker, *epoch, *standing, unfit)]),
            ReplicaCommand::Alter {
                broker,
                epoch,
                requests,
            } => self.each(requests, |step, request| {
                process(&step.image, *broker, *epoch)?;
                step.alter_partition(*broker, request)
            }),
            ReplicaCommand::Elect(elections) => self.each(elections, Self::elect),
            ReplicaCommand::Grow(added) => {
                self.each(added, |step, (tp, broker)| step.grow(*tp, *broker))
            }
            ReplicaCommand::SetDuty(broker, duty, targets) => {
                MetadataResult::Each(vec![self.set_duty(*broker, *duty, targets)])
            }
            ReplicaCommand::Remove(broker) => {
                MetadataResult::Each(vec![self.remove_broker(*broker)])
            }
            ReplicaCommand::Reassign(targets) => self.each(&targets.each, |step, (tp, target)| {
                step.reassign(*tp, target.as_deref(), targets)
            }),
        }
    }

    /// Appends new partitions to a topic that is not stored yet.
    pub(super) fn extend_topic(&self, topic: &mut TopicState, assignment: &[Vec<BrokerId>]) {
        let min_isr = self.image.min_isr_of(topic);
        for replicas in assignment {
            debug_assert!(!replicas.is_empty(), "the assignment was checked");
            let tp = topic.partition_at(topic.partitions.len());
            let fitness = |broker| self.image.fitness(broker, tp);
            let mut state = PartitionState::new(replicas.clone());
            state.set_min_isr(min_isr);
            for broker in replicas
                .iter()
                .filter(|broker| fitness(**broker) == Fitness::Fenced)
            {
                state.leave_isr(*broker);
            }
            state.settle(fitness);
            state.leader_epoch = LeaderEpoch::ZERO;
            debug_assert!(
                state.leader.is_some() || !state.elr.is_empty(),
                "a new partition can get a leader"
            );
            topic.partitions.push_back_mut(state);
        }
    }

    /// Carries a change of `min.insync.replicas` into the records of a topic.
    pub(super) fn refresh_min_isr(&mut self, topic: TopicId) {
        let topic = self.image.topic(topic).cloned();
        for (tp, state) in topic.iter().flat_map(|topic| topic.records()) {
            if !state.is_unreplicated() {
                self.update(tp, state.clone());
            }
        }
    }

    fn enrol(&mut self, new: &Registration) -> Outcome {
        let id = new.endpoint.id;
        let known = self.image.broker(id).cloned();
        require(
            known.as_ref().map(|known| known.registered_at) == new.replaces,
            "the broker has registered in the meantime",
        )?;
        require(
            known.is_some() || self.image.brokers.size() < BROKERS_MAX,
            "the cluster has too many brokers",
        )?;
        let member = self.image.membership.member(id);
        require(
            member.is_some() || !self.image.membership.is_founded(),
            "the broker was removed from the cluster",
        )?;
        require(
            member.is_none_or(|member| member.disk == new.profile.disk),
            "another data directory has joined with this broker id",
        )?;
        require(
            new.profile.features.contains(self.image.level()),
            "the release does not support the feature level of the cluster",
        )?;
        let (endpoint, profile) = (new.endpoint.clone(), Some(new.profile.clone()));
        match known {
            // A running broker becomes the first of a cluster, and has lost nothing.
            Some(known) if known.incarnation == new.incarnation => {
                self.put_broker(BrokerState {
                    endpoint,
                    profile,
                    ..known
                });
            }
            known => {
                self.put_broker(BrokerState {
                    standing: Standing::Fenced,
                    profile,
                    ..BrokerState::alone(endpoint, new.incarnation, self.image.index)
                });
                known.iter().for_each(|old| self.attest(old, new));
            }
        }
        Ok(())
    }

    /// Takes a restarted broker out of every set for which its disk does not qualify it.
    fn attest(&mut self, old: &BrokerState, new: &Registration) {
        let id = old.id();
        debug_assert!(!self.image.is_active(id), "a new process starts fenced");
        debug_assert_ne!(
            old.incarnation, new.incarnation,
            "only a new process attests its disk"
        );
        debug_assert_eq!(id, new.endpoint.id, "a broker attests only its own disk");
        debug_assert_eq!(
            new.replaces,
            Some(old.registered_at),
            "a delayed attestation was refused"
        );
        let damage: BTreeSet<_> = new.damage.iter().copied().collect();
        let before = self.image.clone();
        for topic in before.topics_and_sides() {
            let is_all_lossy = new.is_all_lossy || loses_memory(&before, topic, old, new);
            // A broker must be able to write its audit log, or it would refuse the command that repairs it.
            let is_gone = has_lost_disk(old, new) && !topic.is_audit_log();
            for (tp, state) in topic
                .records()
                .filter(|(_, state)| state.replicas.contains(&id))
            {
                let mut state = state.clone();
                state.restart(id);
                let is_lossy = is_all_lossy || damage.contains(&(tp, Damage::Lossy));
                // A sole replica goes on behind its loss, as it does outside a cluster.
                if is_gone || (is_lossy && !state.is_unreplicated()) {
                    state.forget(id);
                }
                debug_assert!(
                    !state.isr.contains(&id),
                    "a new process must earn its place in the in-sync set"
                );
                if damage.contains(&(tp, Damage::Holed)) {
                    insert(&mut state.holed, id);
                } else {
                    remove(&mut state.holed, id);
                }
                self.update(tp, state);
            }
        }
    }

    pub(super) fn set_standing(
        &mut self,
        id: BrokerId,
        epoch: BrokerEpoch,
        standing: Standing,
        unfit: &[ShardId],
    ) -> Outcome {
        let mut broker = process(&self.image, id, epoch)?.clone();
        require(
            broker.profile.is_some(),
            "the broker is not part of a cluster",
        )?;
        require(
            broker.standing != Standing::Stopped,
            "the broker has stopped",
        )?;
        if broker.standing != standing {
            broker.standing_since = self.image.index;
        } else if broker.unfit == unfit {
            return Ok(());
        }
        broker.standing = standing;
        broker.unfit = unfit.to_vec();
        self.put_broker(broker);
        let before = self.image.clone();
        for (tp, state) in before
            .partitions()
            .filter(|(_, state)| state.replicas.contains(&id))
        {
            let mut state = state.clone();
            match before.fitness(id, tp) {
                Fitness::Fenced => state.leave_isr(id),
                Fitness::Unfit if state.isr.len() > usize::from(state.min_isr) => {
                    state.leave_isr(id)
                }
                Fitness::Unfit | Fitness::Fit => {}
            }
            self.update(tp, state);
        }
        Ok(())
    }

    fn put_broker(&mut self, broker: BrokerState) {
        debug_assert!(
            broker.registered_at <= broker.standing_since,
            "a standing follows its registration"
        );
        debug_assert!(
            self.image.broker(broker.id()).is_some() || self.image.brokers.size() < BROKERS_MAX,
            "the brokers are bounded"
        );
        debug_assert!(
            broker.profile.is_some(),
            "the snapshot keeps a standing only with a profile"
        );
        self.changes.push(Change::Registration(broker.id()));
        self.image.brokers.insert_mut(broker.id(), broker);
    }

    fn alter_partition(&mut self, sender: BrokerId, request: &PartitionRequest) -> Outcome {
        let tp = request.tp;
        let mut state = self.record(tp, request.partition_epoch)?;
        require(
            state.replicas.contains(&sender),
            "the sender is not a replica",
        )?;
        let outcome = grant(&self.image, &mut state, sender, request);
        debug_assert!(
            outcome.is_ok() || self.image.partition(tp) == Some(&state),
            "a refusal changes no set"
        );
        // A refusal raises the partition epoch too. The leader then stops counting the replica that it proposed,
        // so a delayed copy of its request must never apply.
        let state = self.settled(tp, state);
        self.store(tp, state);
        outcome
    }

    fn elect(&mut self, election: &Election) -> Outcome {
        let Election { tp, leader, .. } = *election;
        let mut state = self.record(tp, election.partition_epoch)?;
        require(
            process(&self.image, leader, election.epoch)?.is_active(),
            "the broker is fenced",
        )?;
        let is_allowed = match election.kind {
            ElectionKind::Preferred => self.image.may_take_over(leader, tp),
            ElectionKind::Compared => state.leader.is_none() && state.elr.contains(&leader),
            ElectionKind::Unclean | ElectionKind::Longer => {
                state.leader.is_none() && state.replicas.contains(&leader)
            }
        };
        require(is_allowed, "the replica is not eligible")?;
        state.lead(Some(leader));
        if election.kind == ElectionKind::Unclean {
            state.elr.clear();
            state.restarted.clear();
            debug_assert!(
                state.isr == [leader],
                "only the chosen log counts after a loss"
            );
            state.unclean_since = Some(state.leader_epoch);
        }
        self.update(tp, state);
        debug_assert_eq!(
            self.image.partition(tp).and_then(|state| state.leader),
            Some(leader),
            "the choice stands"
        );
        Ok(())
    }

    fn grow(&mut self, tp: TopicPartition, broker: BrokerId) -> Outcome {
        let mut state = self
            .image
            .partition(tp)
            .ok_or(MetadataError::UnknownTopicId)?
            .clone();
        let wanted = self
            .image
            .topic(tp.topic)
            .map_or(0, |topic| topic.factor_wanted());
        require(
            state.replicas.len() < wanted.min(REPLICAS_MAX),
            "the partition has all its replicas",
        )?;
        require(
            self.image.duty(broker) == Duty::Serving,
            "the broker takes no replicas",
        )?;
        require(state.moving.is_none(), "the partition is moving")?;
        require(
            self.image.is_active(broker) && !state.replicas.contains(&broker),
            "the broker cannot be added",
        )?;
        state
            .replicas
            .insert(placement::follower_rank(tp, state.replicas.len()), broker);
        debug_assert!(
            state.replicas.first() != Some(&broker),
            "growth keeps the preferred replica"
        );
        state.adding.push(broker);
        self.update(tp, state);
        Ok(())
    }

    /// A copy of a record, if it still has the version that the proposer saw.
    fn record(
        &self,
        tp: TopicPartition,
        partition_epoch: u32,
    ) -> Result<PartitionState, MetadataError> {
        let state = self
            .image
            .partition(tp)
            .ok_or(MetadataError::UnknownTopicId)?;
        require(
            is_current(state, partition_epoch),
            "the partition has changed in the meantime",
        )?;
        Ok(state.clone())
    }

    /// Settles a record, and stores it if it differs.
    pub(super) fn update(&mut self, tp: TopicPartition, state: PartitionState) {
        let state = self.settled(tp, state);
        if self.image.partition(tp) != Some(&state) {
            self.store(tp, state);
        }
    }

    fn settled(&self, tp: TopicPartition, mut state: PartitionState) -> PartitionState {
        let settle = |state: &mut PartitionState| {
            // A small side log is in sync on a new replica long before its partition, and must not depend on it yet.
            if let Some(beside) = self
                .image
                .beside(tp)
                .and_then(|tp| self.image.partition(tp))
            {
                state.set_min_isr(beside.min_isr);
            } else if let Some(topic) = self.image.topic(tp.topic) {
                state.set_min_isr(self.image.min_isr_of(topic));
            }
            state.settle(|broker| self.image.fitness(broker, tp));
        };
        settle(&mut state);
        if state.try_finish() {
            settle(&mut state);
        }
        state
    }

    fn store(&mut self, tp: TopicPartition, mut state: PartitionState) {
        if let Some(old) = self.image.partition(tp) {
            assert_eq!(
                old.partition_epoch, state.partition_epoch,
                "a change starts from the stored record"
            );
            debug_assert!(
                old.leader == state.leader || state.leader_epoch >= next_epoch(old.leader_epoch),
                "two leaders never share an epoch"
            );
            debug_assert!(
                old.replicas.iter().all(|one| state.replicas.contains(one))
                    || state.leader_epoch >= next_epoch(old.leader_epoch),
                "the removal of a replica ends the epoch"
            );
            debug_assert!(
                state
                    .elr
                    .iter()
                    .all(|one| old.elr.contains(one) || old.isr.contains(one)),
                "only a replica that was in sync becomes eligible"
            );
        }
        self.keep_shrunk(tp, &state);
        state.partition_epoch = state.partition_epoch.wrapping_add(1);
        self.image.put_partition(tp, state);
        self.changes.push(Change::Partition(tp));
    }
}

/// Carries out a replica's request on a copy of the record.
fn grant(
    image: &Image,
    state: &mut PartitionState,
    sender: BrokerId,
    request: &PartitionRequest,
) -> Outcome {
    debug_assert!(
        is_current(state, request.partition_epoch),
        "the caller compared the partition epoch"
    );
    debug_assert!(
        state.replicas.contains(&sender),
        "only a replica changes the record"
    );
    let as_leader = require(state.leader == Some(sender), "the sender is not the leader");
    match &request.change {
        PartitionChange::Isr(members) => {
            as_leader?;
            replace_isr(image, request.tp, state, members)?;
        }
        PartitionChange::Lossy(replica) => {
            if *replica != sender {
                as_leader?;
            }
            require(
                !state.is_unreplicated(),
                "the partition has no other replica",
            )?;
            state.forget(*replica);
        }
        PartitionChange::Holed => insert(&mut state.holed, sender),
        PartitionChange::Repaired => {
            remove(&mut state.holed, sender);
        }
        PartitionChange::Resign => {
            as_leader?;
            // The search starts behind the leader, so that two impaired replicas do not pass the lead back and forth.
            let behind = state
                .replicas
                .iter()
                .skip_while(|replica| **replica != sender);
            let heir = behind
                .chain(&state.replicas)
                .copied()
                .find(|heir| image.may_take_over(*heir, request.tp));
            require(heir.is_some(), "no other replica can lead")?;
            state.lead(heir);
        }
    }
    Ok(())
}

fn replace_isr(
    image: &Image,
    tp: TopicPartition,
    state: &mut PartitionState,
    members: &[(BrokerId, BrokerEpoch)],
) -> Outcome {
    debug_assert!(
        state.leader.is_some(),
        "only a leader proposes an in-sync set"
    );
    let wanted: BTreeSet<BrokerId> = members.iter().map(|(broker, _)| *broker).collect();
    require(
        state.leader.is_some_and(|leader| wanted.contains(&leader)),
        "the leader must be in sync",
    )?;
    let mut joining = members
        .iter()
        .filter(|(broker, _)| !state.isr.contains(broker));
    require(
        joining.all(|(broker, epoch)| {
            state.replicas.contains(broker) && may_join(image, tp, *broker, *epoch)
        }),
        "a new member is fenced, unfit or has restarted",
    )?;
    // Below `min_isr` a removal gains nothing, and costs a possible leader.
    let is_shrink = state.isr.iter().any(|broker| !wanted.contains(broker));
    require(
        !is_shrink || wanted.len() >= usize::from(state.min_isr),
        "the in-sync set would be too small",
    )?;
    state.isr.retain(|broker| wanted.contains(broker));
    wanted.iter().for_each(|broker| state.join_isr(*broker));
    debug_assert_eq!(state.isr.len(), wanted.len(), "the set is the proposed one");
    Ok(())
}

/// The leader has seen the log of one process. A later process may have an empty disk.  spec: KIP-903
fn may_join(image: &Image, tp: TopicPartition, broker: BrokerId, epoch: BrokerEpoch) -> bool {
    process(image, broker, epoch).is_ok() && image.is_fit(broker, tp)
}

const fn is_current(state: &PartitionState, partition_epoch: u32) -> bool {
    state.partition_epoch == partition_epoch
}

fn has_lost_disk(old: &BrokerState, new: &Registration) -> bool {
    old.profile
        .as_ref()
        .is_some_and(|profile| profile.disk != new.profile.disk)
}

fn loses_memory(image: &Image, topic: &TopicState, old: &BrokerState, new: &Registration) -> bool {
    !new.is_clean && image.is_in_memory(topic, old)
}

/// The registration of a broker, if it still belongs to this epoch.
fn process(
    image: &Image,
    broker: BrokerId,
    epoch: BrokerEpoch,
) -> Result<&BrokerState, MetadataError> {
    let found = image
        .broker(broker)
        .filter(|state| state.registered_at == epoch);
    found.ok_or_else(|| {
        MetadataError::InvalidRequest(format!("broker {broker} has restarted in the meantime"))
    })
}

#[expect(
    clippy::fn_params_excessive_bools,
    reason = "the argument is a condition, as in an assertion"
)]
pub(super) fn require(condition: bool, otherwise: &str) -> Outcome {
    condition
        .then_some(())
        .ok_or_else(|| MetadataError::InvalidRequest(otherwise.to_owned()))
}
