//! An operator's commands that move replicas.
//!
//! Owns: the steps from such a command to its proposal.
//! Never: judges a move by this core's image, which may lack the move that another broker has just started.
//! Invariants: a broker outside a cluster proposes nothing, so older builds can read its log.
//! Source: docs/design/controller.md#moves.

use api::error::MetadataError;
use api::moves::{DutyChange, Move, Reassignment};
use api::{ClusterReply, Origin};
use model::ids::{BrokerId, MetaIndex, TopicPartition};
use model::time::Now;

use super::Shard;
use super::proposals::{Pending, Planned};
use crate::controller::operator::locate;
use crate::metadata::codec::REPLICAS_MAX;
use crate::metadata::{
    Image, MetadataCommand, MetadataResult, ReplicaCommand, StateMachine, Targets,
};

impl Shard {
    pub(super) fn reassign(&mut self, now: Now, origin: Origin, wanted: Reassignment) {
        let (planned, targets) = resolve(&self.image, wanted);
        if targets.each.is_empty() {
            return self.reply(origin, ClusterReply::Reassigned(Ok(planned)));
        }
        let pending = Pending::Moves(origin, planned);
        self.submit(now, ReplicaCommand::Reassign(targets), pending);
    }

    pub(super) fn set_duty(&mut self, now: Now, origin: Origin, wanted: DutyChange) {
        let (planned, targets) = resolve(&self.image, wanted.reassignment);
        if let Some(error) = planned.into_iter().find_map(Result::err) {
            return self.reply(origin, ClusterReply::DutySet(Err(error)));
        }
        let command = ReplicaCommand::SetDuty(wanted.broker, wanted.duty, targets);
        self.submit(now, command, Pending::Duty(origin));
    }

    fn submit(&mut self, now: Now, command: ReplicaCommand, pending: Pending) {
        let command = MetadataCommand::Replica(command);
        if self.image.is_clustered() {
            self.propose(now, command, pending);
            return;
        }
        let index = MetaIndex::new(self.image.index().get() + 1);
        let (_, result, changes) = StateMachine::apply(&self.image, index, &command);
        debug_assert!(changes.is_empty(), "a lone broker has nothing to move");
        let MetadataResult::Each(each) = result else {
            model::invariant!("a command about replicas has elements");
        };
        self.answer(pending, each);
    }
}

/// Finds the partitions. Each outcome that is `Ok` has a target.
fn resolve(image: &Image, wanted: Reassignment) -> (Vec<Planned<()>>, Targets) {
    let mut targets = Targets {
        each: Vec::new(),
        throttle: wanted.throttle,
        keeps_factor: wanted.keeps_factor,
    };
    let planned = wanted.moves.into_iter().map(|one| {
        targets.each.push(resolve_one(image, one)?);
        Ok(())
    });
    let planned: Vec<_> = planned.collect();
    debug_assert_eq!(
        planned.iter().flatten().count(),
        targets.each.len(),
        "each success is proposed"
    );
    (planned, targets)
}

fn resolve_one(image: &Image, one: Move) -> Planned<(TopicPartition, Option<Vec<BrokerId>>)> {
    image.refuse_view(&one.topic)?;
    let tp = locate(image, &one.topic, one.partition).map_err(|_| MetadataError::UnknownTopic)?;
    if one
        .target
        .as_ref()
        .is_some_and(|all| all.len() > REPLICAS_MAX)
    {
        let what = format!("a partition has at most {REPLICAS_MAX} replicas");
        return Err(MetadataError::InvalidAssignment(what));
    }
    Ok((tp, one.target))
}
