//! The coordinator's work on the queues of share groups: it deletes those of a group, and begins those of added partitions.
//!
//! Owns: the chores that wait, and the errands of the one that runs.
//! Never: removes a group before all its queues are gone, so a deletion that fails can be repeated.
//! Invariants: every deletion is answered once; no member joins a group that is being deleted.
//! Source: ADR-0052.

use std::collections::VecDeque;
use std::sync::Arc;

use api::error::{GroupError, PartitionError};
use api::group::consumer::Wish;
use api::metadata::TopicKey;
use api::queue::{QueueCommand, QueueError, QueueKey, QueueReply};
use api::{GroupCommand, GroupReply, Origin, Reply};
use model::ids::PartitionId;
use model::time::Now;

use super::Shard;
use super::errands::Purpose;
use super::groups::ImageTopics;
use crate::errand::Answer;
use crate::group::Growth;

/// Chores that wait on one core. Clients repeat a deletion that is refused, and the next heartbeat repeats a growth.
const CHORES_MAX: usize = 1_024;
/// Errands of a chore at once. Guests and transactions need the rest of a link.
const ERRANDS_MAX: usize = 32;

/// The chores of a core. The first one's errands run.
#[derive(Debug, Default)]
pub(super) struct Chores {
    waiting: VecDeque<(Arc<str>, Chore)>,
    is_begun: bool,
    /// The partitions that are still to be asked.
    left: Vec<Growth>,
    errands: usize,
    failure: Option<GroupError>,
}

#[derive(Clone, Debug)]
enum Chore {
    Delete(Origin),
    Grow(Growth),
}

impl Shard {
    /// Passes a command to its group, unless it must wait for the group's queues.
    pub(super) fn tell_group_or_queues(&mut self, now: Now, origin: Origin, command: GroupCommand) {
        let has_room = self.chores.waiting.len() < CHORES_MAX;
        let is_refused = match &command {
            GroupCommand::ShareBeat(beat) => {
                beat.wish == Wish::Join && self.chores.deletes(&beat.group)
            }
            GroupCommand::AdmitToQueues { group, .. } => self.chores.deletes(group),
            GroupCommand::Delete { group }
                if self.check_chore(now, group, &Chore::Delete(origin)).is_ok() =>
            {
                if has_room {
                    return self.add_chore(now, group, Chore::Delete(origin));
                }
                true
            }
            _ => false,
        };
        if is_refused {
            return self.reply(origin, command.refused(GroupError::Loading));
        }
        let beating =
            matches!(command, GroupCommand::ShareBeat(_)).then(|| command.group().to_owned());
        self.tell_group(now, origin, command);
        if let Some(group) = beating.filter(|_| has_room)
            && let Some(growth) = self.groups.guest().share_growth(&group)
            && !self
                .chores
                .waiting
                .iter()
                .any(|(other, _)| **other == *group)
        {
            self.add_chore(now, &group, Chore::Grow(growth));
        }
    }

    /// Takes the answer to an errand of the running chore.
    pub(super) fn chore_answered(&mut self, now: Now, answer: Answer) {
        let chores = &mut self.chores;
        assert!(chores.errands > 0, "the errand was counted");
        chores.errands -= 1;
        match answer {
            Answer::Reply(Reply::Queue(QueueReply::Topics(Ok(topics)))) => {
                debug_assert!(chores.left.is_empty(), "the topics are asked for once");
                chores.left = topics
                    .iter()
                    .map(|one| (one.id, 0..one.partitions))
                    .collect();
            }
            Answer::Reply(Reply::Queue(reply)) if reply.error().is_none_or(has_no_queue) => {}
            // Dead letters wait. A client would repeat any other error until its timeout.
            Answer::Reply(Reply::Queue(QueueReply::Deleted(Err(QueueError::LimitReached(_))))) => {
                chores.failure = Some(GroupError::NonEmpty);
            }
            Answer::Reply(_) | Answer::Declined | Answer::Unknown => {
                chores.failure = Some(GroupError::NotAvailable);
            }
        }
        self.do_chores(now);
    }

    /// Answers every deletion at the end of a stop.
    pub(super) fn abandon_chores(&mut self) {
        self.forget_errands(|purpose| matches!(purpose, Purpose::Chore));
        for (_, chore) in std::mem::take(&mut self.chores).waiting {
            if let Chore::Delete(origin) = chore {
                self.reply(origin, GroupReply::Deleted(Err(GroupError::NotAvailable)));
            }
        }
    }

    /// Whether a chore is still right. The group may have moved to another coordinator, and have members there.
    fn check_chore(&self, now: Now, group: &str, chore: &Chore) -> Result<(), GroupError> {
        let partition = self.partition_of_group(group);
        let partition = partition.filter(|partition| !self.lacks_lease(now, *partition));
        self.groups
            .check(partition.ok_or(GroupError::NotAvailable)?)?;
        let groups = self.groups.guest();
        match chore {
            Chore::Delete(_) => groups.check_idle_share(group),
            Chore::Grow(growth) if groups.share_growth(group).as_ref() == Some(growth) => Ok(()),
            Chore::Grow(_) => Err(GroupError::NotFound),
        }
    }

    fn add_chore(&mut self, now: Now, group: &str, chore: Chore) {
        debug_assert!(self.chores.waiting.len() < CHORES_MAX, "chores are bounded");
        self.chores.waiting.push_back((group.into(), chore));
        self.do_chores(now);
    }

    fn do_chores(&mut self, now: Now) {
        while let Some((group, chore)) = self.chores.waiting.front().cloned() {
            self.chores.failure = self
                .chores
                .failure
                .or(self.check_chore(now, &group, &chore).err());
            while self.chores.failure.is_none()
                && self.chores.errands < ERRANDS_MAX
                && let Some(command) = self.chores.next_errand(&group, &chore)
            {
                self.chores.errands += 1;
                self.ask(now, Purpose::Chore, command.into());
            }
            debug_assert!(self.chores.errands <= ERRANDS_MAX, "errands are bounded");
            if self.chores.errands > 0 {
                return;
            }
            self.end_chore(now, &group, &chore);
        }
    }

    fn end_chore(&mut self, now: Now, group: &str, chore: &Chore) {
        debug_assert_eq!(self.chores.errands, 0, "no answer outlives its chore");
        self.chores.waiting.pop_front();
        debug_assert!(
            self.chores.left.is_empty() || self.chores.failure.is_some(),
            "only a failure leaves partitions out"
        );
        self.chores.left.clear();
        self.chores.is_begun = false;
        match (chore, self.chores.failure.take()) {
            (Chore::Delete(origin), Some(error)) => {
                self.reply(*origin, GroupReply::Deleted(Err(error)))
            }
            (Chore::Delete(origin), None) => {
                let group = group.to_owned();
                self.tell_group(now, *origin, GroupCommand::Delete { group });
            }
            (Chore::Grow(_), Some(_)) => self.groups.guest_mut().share_growth_failed(group),
            (Chore::Grow(_), None) => {
                let topics = ImageTopics(&self.image, &self.config.broker);
                self.groups.guest_mut().share_grown(group, &topics);
            }
        }
    }
}

impl Chores {
    fn deletes(&self, name: &str) -> bool {
        let mut all = self.waiting.iter();
        all.any(|(group, chore)| matches!(chore, Chore::Delete(_)) && **group == *name)
    }

    fn next_errand(&mut self, group: &Arc<str>, chore: &Chore) -> Option<QueueCommand> {
        if !std::mem::replace(&mut self.is_begun, true) {
            match chore {
                Chore::Delete(_) => return Some(QueueCommand::Topics),
                Chore::Grow(growth) => self.left.push(growth.clone()),
            }
        }
        while self
            .left
            .pop_if(|(_, left)| left.start >= left.end)
            .is_some()
        {}
        let (topic, left) = self.left.last_mut()?;
        let queue = QueueKey {
            group: Arc::clone(group),
            topic: TopicKey::Id(*topic),
            partition: PartitionId::new(left.next()?),
        };
        Some(match chore {
            Chore::Delete(_) => QueueCommand::Delete(queue),
            // This begins a missing queue at the log start, and leaves any other as it is.
            Chore::Grow(_) => QueueCommand::Finish {
                queue,
                ranges: Vec::new(),
            },
        })
    }
}

/// Whether the partition is gone, or cannot have such a queue.
const fn has_no_queue(error: &QueueError) -> bool {
    matches!(
        error,
        QueueError::Partition(PartitionError::UnknownTopicId | PartitionError::View)
            | QueueError::Invalid(_)
    )
}
