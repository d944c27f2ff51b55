//! The queues that an added partition takes over from its topic.
//!
//! Owns: the questions to the first partitions, which an added partition asks while its side log is empty.
//! Never: begins a queue for a group that has none there, so a new group still goes by its own reset.
//! Invariants: the partition serves no queue, and retention takes nothing, before partition 0 has answered. Another one may fail.
//! Source: docs/design/queues.md#in-the-shard.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

use api::metadata::TopicKey;
use api::{QueueCommand, QueueReply, Reply};
use model::ids::{PartitionId, TopicPartition};
use model::limits::queue::QUEUES_MAX;
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::LogId;

use super::Shard;
use super::errands::Purpose;
use crate::errand::Answer;

/// The pause before a question that has failed is asked again.
const PAUSE: Duration = Duration::from_millis(500);

/// Partitions that are asked, one after the other. Each silent one delays the added partition by the time of an errand.
const ASKED_MAX: u32 = 16;

#[derive(Debug)]
pub(super) enum Heritage {
    /// The partition that is being asked, and the groups of those before it.
    Asked(u32, BTreeSet<String>),
    /// The question is asked again at this time.
    Paused(Instant),
    /// The groups that have a queue on one of them.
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
        match self.queues.heritages.get(&log) {
            Some(Heritage::Known(_)) => ControlFlow::Continue(()),
            Some(Heritage::Asked(..)) => ControlFlow::Break(None),
            Some(Heritage::Paused(until)) if *until > now.instant => {
                ControlFlow::Break(Some(*until))
            }
            Some(Heritage::Paused(_)) | None => {
                self.ask_for_heritage(now, (log, tp), 0, BTreeSet::new());
                ControlFlow::Break(None)
            }
        }
    }

    pub(super) fn heritage_answered(&mut self, now: Now, log: LogId, answer: Answer) {
        // The leadership may have ended meanwhile.
        let (Some(led), Some(Heritage::Asked(asked, groups))) =
            (self.directory.get(log), self.queues.heritages.get_mut(&log))
        else {
            return;
        };
        let (tp, next, mut groups) = (led.tp, *asked + 1, std::mem::take(groups));
        let mut is_known = *asked > 0;
        if let Answer::Reply(Reply::Queue(QueueReply::Listed(Ok(views)))) = answer {
            let mut found = views.into_iter().map(|view| view.group);
            while let Some(group) = found.next().filter(|_| groups.len() < QUEUES_MAX) {
                groups.insert(group);
            }
            is_known = true;
        }
        // An added partition may itself wait for an answer, so none is asked.
        let heritage = match is_known {
            true if Some(next) < self.image.first_added(tp.topic).min(Some(ASKED_MAX)) => {
                return self.ask_for_heritage(now, (log, tp), next, groups);
            }
            true => Heritage::Known(groups.into_iter().collect()),
            false => Heritage::Paused(now.instant.after(PAUSE)),
        };
        self.queues.heritages.insert(log, heritage);
        self.want_turn(log);
    }

    fn ask_for_heritage(
        &mut self,
        now: Now,
        (log, tp): (LogId, TopicPartition),
        asked: u32,
        groups: BTreeSet<String>,
    ) {
        debug_assert!(
            asked < tp.partition.get(),
            "only older partitions are asked"
        );
        self.queues
            .heritages
            .insert(log, Heritage::Asked(asked, groups));
        let list = QueueCommand::List {
            topic: TopicKey::Id(tp.topic),
            partition: PartitionId::new(asked),
        };
        self.ask(now, Purpose::Heritage(log), list.into());
    }
}
