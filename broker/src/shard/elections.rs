//! An operator's questions about the cluster, and elections by command.
//!
//! Owns: the steps from such a command to its reply.
//! Never: proposes an unclean election without the hash of the plan that it has just made.
//! Invariants: a broker outside a cluster answers without its control core.
//! Source: docs/cluster-status.md#unclean-election.

use api::error::MetadataError;
use api::replication::{Elected, ElectionError, Pulse, UncleanElection, UncleanPlan};
use api::{ClusterReply, Origin};
use model::ids::{PartitionId, TopicPartition};
use model::time::Now;

use super::Shard;
use super::proposals::{Electing, Pending};
use crate::controller::operator::{locate, plan_preferred, plan_unclean};
use crate::metadata::{Election, MetadataCommand, ReplicaCommand};
use crate::ports::{Answer, Question, ReplicaLog};

impl Shard {
    pub(super) fn take_pulse(&mut self, now: Now, origin: Origin) {
        if self.image.is_clustered() {
            return self.ask_session(
                now,
                Question::Pulse,
                Pending::Electing(origin, Electing::Pulse),
            );
        }
        let pulse = Pulse::alone(self.config.broker.broker);
        self.reply(origin, ClusterReply::Pulse(Ok(Box::new(pulse))));
    }

    pub(super) fn elect_preferred(
        &mut self,
        now: Now,
        origin: Origin,
        wanted: Option<Vec<(String, PartitionId)>>,
    ) {
        let (outcomes, elections) = plan_preferred(&self.image, wanted);
        if elections.is_empty() {
            return self.reply(origin, ClusterReply::Elected(Ok(outcomes)));
        }
        self.propose_elections(now, origin, elections, Electing::Preferred(outcomes));
    }

    pub(super) fn elect_unclean(&mut self, now: Now, origin: Origin, wanted: UncleanElection) {
        match locate(&self.image, &wanted.topic, wanted.partition) {
            Ok(tp) if self.image.is_clustered() => {
                let pending = Pending::Electing(origin, Electing::Logs(tp, wanted.accepted));
                self.ask_session(now, Question::Logs(tp), pending);
            }
            Ok(tp) => self.compare_logs(now, origin, (tp, wanted.accepted), &[]),
            Err(error) => self.reply_unclean(origin, Err(error)),
        }
    }

    pub(super) fn handle_session_answer(&mut self, now: Now, id: u64, answer: Answer) {
        match (self.take_pending(id), answer) {
            (Some(Pending::Electing(origin, Electing::Pulse)), Answer::Pulse(pulse)) => {
                self.reply(origin, ClusterReply::Pulse(Ok(Box::new(pulse))));
            }
            (Some(Pending::Electing(origin, Electing::Logs(tp, accepted))), Answer::Logs(logs)) => {
                self.compare_logs(now, origin, (tp, accepted), &logs);
            }
            (pending, _) => assert!(pending.is_none(), "an answer fits its question"),
        }
    }

    /// Replies after a proposal has ended, or a question has expired.
    pub(super) fn finish_electing(
        &mut self,
        origin: Origin,
        step: Electing,
        mut outcome: impl FnMut() -> Result<(), MetadataError>,
    ) {
        let mut failure = || outcome().err().unwrap_or(MetadataError::TimedOut);
        match step {
            Electing::Pulse => self.reply(origin, ClusterReply::Pulse(Err(failure()))),
            Electing::Logs(..) => self.reply_unclean(origin, Err(failure().into())),
            Electing::Unclean(plan) => {
                self.reply_unclean(origin, outcome().map(|()| plan).map_err(Into::into))
            }
            Electing::Preferred(planned) => {
                let outcomes = planned.into_iter().map(|one| {
                    let result = one.result.and_then(|leader| match outcome() {
                        Ok(()) => Ok(leader),
                        // The record changed between the plan and the commit.
                        Err(MetadataError::InvalidRequest(_)) => {
                            Err(ElectionError::PreferredUnavailable(leader))
                        }
                        Err(error) => Err(error.into()),
                    });
                    Elected { result, ..one }
                });
                self.reply(origin, ClusterReply::Elected(Ok(outcomes.collect())));
            }
        }
    }

    fn compare_logs(
        &mut self,
        now: Now,
        origin: Origin,
        (tp, accepted): (TopicPartition, Option<String>),
        logs: &[ReplicaLog],
    ) {
        match (plan_unclean(&self.image, tp, logs), accepted) {
            (Ok((plan, election)), Some(hash)) if hash == plan.hash => {
                debug_assert_eq!(
                    plan.leader, election.leader,
                    "the operator accepted this leader"
                );
                self.propose_elections(
                    now,
                    origin,
                    vec![election],
                    Electing::Unclean(Box::new(plan)),
                );
            }
            (Ok(_), Some(_)) => self.reply_unclean(origin, Err(ElectionError::OtherPlan)),
            (Ok((plan, _)), None) => self.reply_unclean(origin, Ok(Box::new(plan))),
            (Err(error), _) => self.reply_unclean(origin, Err(error)),
        }
    }

    fn propose_elections(
        &mut self,
        now: Now,
        origin: Origin,
        elections: Vec<Election>,
        step: Electing,
    ) {
        debug_assert!(!elections.is_empty(), "a lone broker writes no election");
        let command = MetadataCommand::Replica(ReplicaCommand::Elect(elections));
        self.propose(now, command, Pending::Electing(origin, step));
    }

    fn reply_unclean(&mut self, origin: Origin, result: Result<Box<UncleanPlan>, ElectionError>) {
        self.reply(origin, ClusterReply::ElectedUnclean(result));
    }
}
