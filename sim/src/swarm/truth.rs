//! The ground truth of a cluster, which no single node knows.
//!
//! Owns: the newest committed metadata, every image by its index, and the truth of each partition.
//! Never: calls a rule of the product to judge that rule.
//! Invariants: it sees an image before any core does.
//! Source: docs/design/testing.md#checked-properties (S9 to S11, S17, S23, S24).

mod delays;
mod history;
mod jobs;
mod ledger;
mod partition;
mod quorum;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::metadata::codec::encode_image;
use broker::metadata::{BrokerEpoch, Image, PartitionChange, PartitionRequest, PartitionState};
use bytes::Bytes;
use model::ids::{MetaIndex, PartitionId, TopicPartition};

pub(super) use delays::Delays;
pub(super) use history::{Batch, batches_of};
pub(super) use jobs::{Exchange, Job, Term};
pub(super) use ledger::{Assignment, Commit, Ledger, PARTITIONS};
pub(super) use partition::{Excuse, Partition};

pub(super) use crate::reminder::LATER;

use super::net::{broker_of, node_of};
use super::notes::{Notes, Rare};

/// The topic that keeps every record.
pub(super) const TICKS: &str = "ticks";
/// The topic of transactions.
pub(super) const TRADES: &str = "trades";
/// The compacted topic.
pub(super) const PRICES: &str = "prices";
/// The topic with retention and DeleteRecords.
pub(super) const TRIMMED: &str = "trimmed";
/// The topic with `memory` durability.
pub(super) const VOLATILE: &str = "volatile";
/// The topic that operators delete, and the only one that they elect uncleanly.
pub(super) const SCRATCH: &str = "scratch";
/// The topic that keeps only what its queue has not finished.
pub(super) const JOBS: &str = "jobs";
/// The dead-letter topic of all queues.
pub(super) const DEAD: &str = "dlq.all";

#[derive(Debug, Default)]
pub(super) struct Truth {
    pub(super) image: Arc<Image>,
    images: BTreeMap<MetaIndex, Bytes>,
    pub(super) partitions: BTreeMap<TopicPartition, Partition>,
    pub(super) quorum: quorum::Quorum,
    pub(super) ledger: Ledger,
}

impl Truth {
    /// The partition of the topic that has this name now.
    pub(super) fn find(&mut self, topic: &str, index: i32) -> Option<&mut Partition> {
        let topic = self.image.topic_by_name(topic)?.id;
        let partition = PartitionId::new(index.cast_unsigned());
        self.partitions
            .get_mut(&TopicPartition { topic, partition })
    }

    /// The term of a partition's queues, once one node has begun to lead both of its logs.
    pub(super) fn term(&self, topic: &str, index: i32) -> Option<Term> {
        let topic = self.image.topic_by_name(topic)?.id;
        let partition = PartitionId::new(index.cast_unsigned());
        let tp = TopicPartition { topic, partition };
        let (node, epoch) = self.partitions.get(&tp)?.term()?;
        let side = self.partitions.get(&self.image.side_of(tp)?)?.term()?;
        (side.0 == node).then_some((node, epoch, side.1))
    }

    pub(super) fn observe_image(&mut self, node: usize, image: &Arc<Image>, notes: &mut Notes) {
        let index = image.index();
        let bytes = encode_image(image);
        if *self.images.entry(index).or_insert_with(|| bytes.clone()) != bytes {
            notes.fail(
                "S17 two images of one index differ",
                format_args!("{index} on n{}", node + 1),
            );
        }
        if index <= self.image.index() {
            return;
        }
        let before = std::mem::replace(&mut self.image, Arc::clone(image));
        for id in image.broker_ids() {
            let state = |image: &Image| {
                image
                    .broker(id)
                    .map(|it| (it.registered_at.get(), it.standing, it.unfit.clone()))
            };
            if let Some(state) = state(image).filter(|now| Some(now) != state(&before).as_ref()) {
                notes.trace(format_args!("meta {index}: broker {id} is {state:?}"));
                if before.is_active(id) && !image.is_active(id) {
                    notes.reach(Rare::Fenced, node_of(id));
                }
                if !state.2.is_empty() {
                    notes.reach(Rare::Unfit, node_of(id));
                }
            }
        }
        for (tp, gone) in self
            .partitions
            .extract_if(.., |tp, _| image.partition(*tp).is_none())
        {
            notes.trace(format_args!("meta {index}: {} is deleted", gone.name));
            notes.reach(Rare::TopicDeleted, node);
            let beside = before.beside(tp).and_then(|tp| before.topic(tp.topic));
            if beside.map_or(&gone.topic, |topic| &topic.name) != SCRATCH {
                notes.fail("S23 a live topic vanished", gone.name);
            }
        }
        for (tp, record) in image.partitions() {
            let partition = self
                .partitions
                .entry(tp)
                .or_insert_with(|| Partition::new(image, tp, record));
            let verdict = judge_record(image, tp, record)
                .and_then(|()| judge_change(partition, image, record));
            if let Err(property) = verdict {
                notes.fail(
                    property,
                    format_args!("{partition}; now {}", describe(record)),
                );
            }
            if before.partition(tp) != Some(record) {
                count_apart(image, tp, notes);
                notes.trace(format_args!(
                    "meta {index}: {} {}",
                    partition.name,
                    describe(record)
                ));
                if before.topic(tp.topic).is_some() && before.partition(tp).is_none() {
                    notes.reach(Rare::PartitionAdded, node);
                }
                count_change(partition, record, notes);
                notes.is_beyond_promise |= partition.is_loss_undetectable(image, record, notes.now);
                partition.adopt(image, record, notes);
            }
        }
    }

    /// Notes what a replica asks of the controller.
    pub(super) fn observe_request(
        &mut self,
        node: usize,
        request: &PartitionRequest,
        notes: &mut Notes,
    ) {
        let Some(partition) = self.partitions.get_mut(&request.tp) else {
            return;
        };
        let PartitionRequest {
            partition_epoch,
            change,
            ..
        } = request;
        notes.trace(format_args!(
            "n{} asks {} v{partition_epoch} {change:?}",
            node + 1,
            partition.name
        ));
        match change {
            PartitionChange::Isr(members)
                if *partition_epoch == partition.record.partition_epoch =>
            {
                let isr = &partition.record.isr;
                for (added, _) in members.iter().filter(|(member, _)| !isr.contains(member)) {
                    notes.reach_with((Rare::Expansion, node, node_of(*added)));
                }
                if members.len() < isr.len() {
                    notes.reach(Rare::Shrink, node);
                }
                partition.proposed.extend(members);
            }
            PartitionChange::Resign => notes.reach(Rare::Resignation, node),
            PartitionChange::Lossy(accused) => {
                notes.reach_with((Rare::LossReport, node, node_of(*accused)))
            }
            PartitionChange::Repaired => notes.reach(Rare::Repaired, node),
            PartitionChange::Isr(_) | PartitionChange::Holed => {}
        }
    }

    /// A node may have lost records of these partitions, and the cluster cannot know it yet.
    pub(super) fn excuse(&mut self, node: usize, is_hit: impl Fn(&Partition) -> bool) {
        for partition in self.partitions.values_mut() {
            if is_hit(partition) && partition.record.replicas.contains(&broker_of(node)) {
                partition.replicas[node].excuse = Some(Excuse::Unregistered);
            }
        }
    }

    pub(super) fn observe_registration(&mut self, node: usize, epoch: BrokerEpoch) {
        for partition in self.partitions.values_mut() {
            if let Some(excuse @ Excuse::Unregistered) = &mut partition.replicas[node].excuse {
                *excuse = Excuse::UntilInSync(epoch);
            }
        }
    }
}

fn require(property: &'static str, holds: impl FnOnce() -> bool) -> Result<(), &'static str> {
    holds().then_some(()).ok_or(property)
}

fn judge_record(
    image: &Image,
    tp: TopicPartition,
    record: &PartitionState,
) -> Result<(), &'static str> {
    let PartitionState {
        isr,
        elr,
        holed,
        leader,
        ..
    } = record;
    require("S10 a member is not a replica", || {
        isr.iter()
            .chain(elr)
            .all(|one| record.replicas.contains(one))
    })?;
    require("S10 the leader is not in sync", || {
        leader.is_none_or(|leader| isr.contains(&leader))
    })?;
    require("S10 a fenced broker leads or is in sync", || {
        isr.iter().all(|one| image.is_active(*one))
    })?;
    require("S24 a holed replica leads beside an intact one", || {
        leader.is_none_or(|leader| !holed.contains(&leader))
            || isr
                .iter()
                .all(|one| holed.contains(one) || !image.is_fit(*one, tp))
    })
}

fn judge_change(
    partition: &Partition,
    image: &Image,
    new: &PartitionState,
) -> Result<(), &'static str> {
    let old = &partition.record;
    require("S11 a leader epoch fell", || {
        new.leader_epoch >= old.leader_epoch
    })?;
    // The record of a sole replica keeps the older format, which has no partition epoch.
    if old == new || old.replicas.len() == 1 {
        return Ok(());
    }
    require("S11 a record changed within its epoch", || {
        new.partition_epoch > old.partition_epoch
    })?;
    require("S11 a leader changed within its epoch", || {
        new.leader == old.leader || new.leader_epoch > old.leader_epoch
    })?;
    if new.unclean_since != old.unclean_since {
        return require("S12 an unclean election had no command", || {
            partition.may_lose()
        });
    }
    // A node that replays its log shows only the last of several changes.
    if new.partition_epoch > old.partition_epoch + 1 {
        return Ok(());
    }
    require("S11 a leader epoch was skipped", || {
        // Dropping replicas takes an epoch of its own, and the same entry may change the leader.
        let has_dropped = old.replicas.iter().any(|one| !new.replicas.contains(one));
        new.leader_epoch.get() <= old.leader_epoch.get() + 1 + u32::from(has_dropped)
    })?;
    require("S10 a move ended before its target was in sync", || {
        !has_moved(old, new) || new.isr.len() == new.replicas.len()
    })?;
    new.isr
        .iter()
        .filter(|one| !old.isr.contains(one))
        .try_for_each(|added| {
            let epoch = image
                .broker(*added)
                .map(|state| state.registered_at)
                .unwrap_or_default();
            require(
                "S9 a replica joined the ISR without a current request",
                || {
                    partition.proposed.contains(&(*added, epoch))
                        || (new.leader == Some(*added)
                            && (old.elr.contains(added)
                                || (old.leader.is_none() && !old.restarted.is_empty())))
                },
            )
        })
}

/// Whether a replica was dropped that the partition had before its move.
fn has_moved(old: &PartitionState, new: &PartitionState) -> bool {
    old.original().iter().any(|one| !new.replicas.contains(one))
}

fn count_apart(image: &Image, tp: TopicPartition, notes: &mut Notes) {
    let leader = |tp| image.partition(tp)?.leader;
    let partner = image.side_of(tp).or(image.beside(tp)).and_then(leader);
    if let Some((own, other)) = leader(tp).zip(partner).filter(|(own, other)| own != other) {
        notes.reach_with((Rare::LeadersApart, node_of(own), node_of(other)));
    }
}

fn count_change(partition: &Partition, new: &PartitionState, notes: &mut Notes) {
    let old = &partition.record;
    let Some(leader) = new.leader else { return };
    let states = [
        (Rare::ElectedFromElr, old.elr.contains(&leader)),
        (Rare::ElectedBySummary, old.restarted.contains(&leader)),
        (Rare::ElectedUnclean, old.unclean_since != new.unclean_since),
        (
            Rare::ElectedInIsrChange,
            old.leader != new.leader && !partition.proposed.is_empty(),
        ),
        (Rare::Holed, !new.holed.is_empty()),
        (Rare::Moved, has_moved(old, new)),
        (
            Rare::MoveCancelled,
            new.replicas.len() < old.replicas.len() && !has_moved(old, new),
        ),
    ];
    for (rare, _) in states.into_iter().filter(|(_, is_reached)| *is_reached) {
        notes.reach(rare, node_of(leader));
    }
}

fn describe(record: &PartitionState) -> impl std::fmt::Display {
    std::fmt::from_fn(move |out| {
        write!(
            out,
            "v{} e{} min {}",
            record.partition_epoch,
            record.leader_epoch.get(),
            record.min_isr
        )?;
        let sets = [
            ("leader", record.leader.as_slice()),
            ("of", &record.replicas),
            ("isr", &record.isr),
            ("elr", &record.elr),
            ("adding", &record.adding),
            ("removing", &record.removing),
            ("restarted", &record.restarted),
            ("holed", &record.holed),
        ];
        for (name, set) in sets.into_iter().filter(|(_, set)| !set.is_empty()) {
            write!(out, " {name} ")?;
            set.iter().try_for_each(|broker| write!(out, "{broker}"))?;
        }
        record
            .unclean_since
            .map_or(Ok(()), |epoch| write!(out, " unclean e{}", epoch.get()))
    })
}
