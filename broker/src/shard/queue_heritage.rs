//! The queues that an added partition takes over from its topic.
//!
//! Owns: the question to partition 0, which an added partition asks while its side log is empty.
//! Never: begins a queue for a group that has none on partition 0, so a new group still goes by its own reset.
//! Invariants: the partition serves no queue, and retention takes nothing, before the answer has come.
//! Source: docs/design/queues.md#in-the-shard.

use std::ops::ControlFlow;
use std::time::Duration;

use api::metadata::TopicKey;
use api::{QueueCommand, QueueReply, Reply};
use model::ids::{PartitionId, TopicPartition};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::LogId;

use super::Shard;
use super::errands::Purpose;
use crate::errand::Answer;

/// The pause before a question that has failed is asked again.
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug)]
pub(super) enum Heritage {
    Asked,
    /// The question is asked again at this time.
    Paused(Instant),
    /// The groups that have a queue on partition 0.
    Known(Vec<String>),
}

impl Shard {
    /// Breaks if the load of a partition's queues must wait: until the time given, or else for the answer.
    pub(super) fn await_heritage(
        &mut self,
        now: Now,
        log: LogId,
        tp: TopicPartition,
    ) -> ControlFlow<Option<Instant>> {
        let side = self
            .image
            .side_of(tp)
            .and_then(|side| self.directory.log_of(side));
        let end = side
            .and_then(|side| self.store.bounds(side))
            .map(|bounds| bounds.log_end);
        if end != Some(Offset::ZERO) || !self.image.is_added_under_queues(tp) {
            self.queues.heritages.remove(&log);
            return ControlFlow::Continue(());
        }
        debug_assert!(tp.partition.get() > 0, "no partition waits for itself");
        match self.queues.heritages.get(&log) {
            Some(Heritage::Known(_)) => ControlFlow::Continue(()),
            Some(Heritage::Asked) => ControlFlow::Break(None),
            Some(Heritage::Paused(until)) if *until > now.instant => {
                ControlFlow::Break(Some(*until))
            }
            Some(Heritage::Paused(_)) | None => {
                self.queues.heritages.insert(log, Heritage::Asked);
                let list = QueueCommand::List {
                    topic: TopicKey::Id(tp.topic),
                    partition: PartitionId::new(0),
                };
                self.ask(now, Purpose::Heritage(log), list.into());
                ControlFlow::Break(None)
            }
        }
    }

    pub(super) fn heritage_answered(&mut self, now: Now, log: LogId, answer: Answer) {
        // The leadership may have ended meanwhile.
        let Some(heritage @ Heritage::Asked) = self.queues.heritages.get_mut(&log) else {
            return;
        };
        *heritage = match answer {
            Answer::Reply(Reply::Queue(QueueReply::Listed(Ok(views)))) => {
                Heritage::Known(views.into_iter().map(|view| view.group).collect())
            }
            Answer::Reply(_) | Answer::Declined | Answer::Unknown => {
                Heritage::Paused(now.instant.after(PAUSE))
            }
        };
        self.want_turn(log);
    }
}
