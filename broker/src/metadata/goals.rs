//! From an operator's goal to a checked plan.
//!
//! Owns: the choice of a planner, the trial of its moves, and the partitions that a stop would strand.
//! Never: runs on a data core; it visits every partition.
//! Invariants: the state machine accepts a plan, unless the metadata has changed in between.
//! Source: docs/moving.md#plans.

mod layout;

use std::collections::BTreeSet;

use api::moves::{Duty, Move};
use api::plans::{Dependent, Goal, PlanError, PlannedMove};
use model::ids::{BrokerId, MetaIndex, TopicPartition};

use super::{
    Image, MetadataCommand, MetadataResult, PartitionState, ReplicaCommand, StateMachine, Targets,
};
use layout::Layout;

/// A partition with its target, or none for a cancellation.
type Wanted = (TopicPartition, Option<Vec<BrokerId>>);

pub(super) fn plan(image: &Image, goal: &Goal) -> Result<Vec<PlannedMove>, PlanError> {
    let each = match *goal {
        Goal::These(ref moves) => locate_all(image, moves)?,
        Goal::Balance => Layout::of(image, None).balance()?,
        Goal::Duty(broker, _) if !image.has_broker(broker) => {
            return Err(PlanError::UnknownBroker(broker));
        }
        Goal::Duty(broker, Duty::Serving) => {
            // A move that also empties another broker goes on, or that one would wait for ever.
            let is_needed = |one: &BrokerId| *one != broker && image.duty(*one) != Duty::Serving;
            let away = image.moving().filter(|(tp, state)| {
                image.beside(*tp).is_none()
                    && state.removing.contains(&broker)
                    && !state.removing.iter().any(is_needed)
            });
            away.map(|(tp, _)| (tp, None)).collect()
        }
        Goal::Duty(broker, Duty::Draining | Duty::Leaving) => {
            Layout::of(image, Some(broker)).drain(broker)?
        }
    };
    let targets = Targets {
        each,
        ..Targets::default()
    };
    let names = targets.each.iter().map(|(tp, _)| image.name_of(*tp));
    try_out(image, ReplicaCommand::Reassign(targets.clone()), names)?;
    if let Goal::Duty(broker, duty) = *goal {
        let command = ReplicaCommand::SetDuty(broker, duty, targets.clone());
        try_out(image, command, [format!("broker {broker}")].into_iter())?;
    }
    let each = targets.each.into_iter();
    Ok(each.filter_map(|wanted| describe(image, wanted)).collect())
}

pub(super) fn dependents(image: &Image, broker: BrokerId) -> Vec<Dependent> {
    let needs = |state: &PartitionState| {
        state.isr.contains(&broker) && state.isr.len() <= usize::from(state.min_isr)
    };
    // A side partition is named only if its partition does not say the same.
    let needing = image.replicas_on(broker).filter(|(tp, state)| {
        let beside = image.beside(*tp).and_then(|tp| image.partition(tp));
        needs(state) && !beside.is_some_and(needs)
    });
    let each = needing.filter_map(|(tp, state)| {
        debug_assert!(state.min_isr > 0, "the last member is always needed");
        Some(Dependent {
            topic: image.topic(tp.topic)?.name.clone(),
            partition: tp.partition,
            remaining: state
                .isr
                .iter()
                .copied()
                .filter(|one| *one != broker)
                .collect(),
            needed: state.min_isr,
        })
    });
    each.collect()
}

fn locate_all(image: &Image, moves: &[Move]) -> Result<Vec<Wanted>, PlanError> {
    let mut seen = BTreeSet::new();
    let each = moves.iter().map(|one| {
        let name = || format!("{}/{}", one.topic, one.partition);
        let refused = |error| PlanError::Refused(name(), error);
        image.refuse_view(&one.topic).map_err(refused)?;
        let tp = image.topic_by_name(&one.topic).map(|topic| TopicPartition {
            topic: topic.id,
            partition: one.partition,
        });
        let tp = tp.filter(|tp| image.partition(*tp).is_some());
        let tp = tp.ok_or_else(|| PlanError::UnknownPartition(name()))?;
        if let Some(stranger) = one
            .target
            .iter()
            .flatten()
            .find(|id| image.broker(**id).is_none())
        {
            return Err(PlanError::UnknownBroker(*stranger));
        }
        if !seen.insert(tp) {
            let twice = api::error::MetadataError::InvalidRequest("it is named twice".to_owned());
            return Err(PlanError::Refused(name(), twice));
        }
        Ok((tp, one.target.clone()))
    });
    each.collect()
}

/// Applies a command to a copy of the image. `names` has the subject of each of its elements.
fn try_out(
    image: &Image,
    command: ReplicaCommand,
    names: impl Iterator<Item = String>,
) -> Result<(), PlanError> {
    let index = MetaIndex::new(image.index().get() + 1);
    let (_, result, _) = StateMachine::apply(image, index, &MetadataCommand::Replica(command));
    let MetadataResult::Each(each) = result else {
        model::invariant!("a command about replicas has elements");
    };
    names
        .zip(each)
        .try_for_each(|(name, outcome)| outcome.map_err(|error| PlanError::Refused(name, error)))
}

/// `None` if the partition is there already.
fn describe(image: &Image, (tp, target): Wanted) -> Option<PlannedMove> {
    let state = image.partition(tp)?;
    debug_assert!(
        target.is_some() || state.moving.is_some(),
        "the trial has passed"
    );
    let to = target.clone().unwrap_or_else(|| state.original().to_vec());
    let is_new = |one: &BrokerId| {
        target.is_some() && (!state.replicas.contains(one) || state.adding.contains(one))
    };
    (state.moving.is_some() || to != state.replicas).then_some(PlannedMove {
        tp,
        from: state.target().collect(),
        copies: to.iter().copied().filter(is_new).collect(),
        to,
        request: Move {
            topic: image.topic(tp.topic)?.name.clone(),
            partition: tp.partition,
            target,
        },
    })
}
