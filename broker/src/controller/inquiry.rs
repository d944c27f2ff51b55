//! Collecting the log summaries of one partition for an operator.
//!
//! Owns: the questions of cores that wait for other brokers.
//! Never: needs the controller.
//! Invariants: each question gets one answer, with the summaries that arrived in time.
//! Source: docs/design/controller.md#elections.

use std::collections::BTreeMap;
use std::time::Duration;

use model::ids::{BrokerId, ShardId, TopicPartition};
use model::time::Instant;

use super::Action;
use super::context::Context;
use super::message::{Message, Summaries};
use crate::ports::{Answer, Notice, ReplicaLog};

/// How long an active replica may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug)]
struct Inquiry {
    /// The core and the id of its question.
    asker: (ShardId, u64),
    tp: TopicPartition,
    deadline: Instant,
    awaited: Vec<BrokerId>,
    logs: Vec<ReplicaLog>,
}

/// By ticket. Each core bounds its open questions.
#[derive(Debug, Default)]
pub(super) struct Inquiries(BTreeMap<u64, Inquiry>);

impl Inquiries {
    pub(super) fn begin(
        &mut self,
        context: &mut Context,
        asker: (ShardId, u64),
        tp: TopicPartition,
    ) {
        let replicas = context
            .image
            .partition(tp)
            .into_iter()
            .flat_map(|state| &state.replicas);
        let awaited: Vec<_> = replicas
            .copied()
            .filter(|broker| context.image.is_active(*broker))
            .collect();
        let ticket = context.next_ticket();
        for broker in &awaited {
            context.send(*broker, Message::Summarize(ticket, vec![tp]));
        }
        let deadline = context.now.after(PATIENCE);
        let old = self.0.insert(
            ticket,
            Inquiry {
                asker,
                tp,
                deadline,
                awaited,
                logs: Vec::new(),
            },
        );
        debug_assert!(old.is_none(), "a ticket is used once");
        self.answer_due(context);
    }

    pub(super) fn handle_summaries(
        &mut self,
        context: &mut Context,
        broker: BrokerId,
        summaries: &Summaries,
    ) {
        if let Some(inquiry) = self.0.get_mut(&summaries.ticket)
            && let Some(log) = summaries.logs.first().filter(|log| log.tp == inquiry.tp)
            && inquiry.awaited.contains(&broker)
        {
            inquiry.awaited.retain(|other| *other != broker);
            inquiry.logs.push(ReplicaLog {
                broker,
                epoch: summaries.epoch,
                log: *log,
            });
            self.answer_due(context);
        }
    }

    pub(super) fn answer_due(&mut self, context: &mut Context) {
        let now = context.now;
        for (_, mut inquiry) in self
            .0
            .extract_if(.., |_, one| one.awaited.is_empty() || now >= one.deadline)
        {
            debug_assert!(
                inquiry
                    .logs
                    .iter()
                    .all(|one| !inquiry.awaited.contains(&one.broker)),
                "a replica that answered is not awaited"
            );
            inquiry.logs.sort_unstable_by_key(|one| one.broker);
            debug_assert!(
                inquiry.logs.is_sorted_by(|a, b| a.broker < b.broker),
                "a replica answers once"
            );
            debug_assert!(
                inquiry
                    .logs
                    .first()
                    .is_none_or(|one| one.log.tp == inquiry.tp),
                "the answer is about the partition in question"
            );
            let ((shard, id), answer) = (inquiry.asker, Box::new(Answer::Logs(inquiry.logs)));
            context.act(Action::Notify(shard, Notice::Answer { id, answer }));
        }
    }
}
