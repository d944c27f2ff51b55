//! The moment between two leaders.
//!
//! Owns: the last records of a deposed leader, its successor's wait for them, and the appends that reach the successor early.
//! Never: waits for a broker that is fenced or silent.
//! Invariants: a successor that waits is a follower with late metadata, so nothing committed depends on the wait.
//! Source: docs/design/replication.md#succession, ADR-0047.

use std::time::Duration;

use api::Origin;
use api::error::PartitionError;
use api::partition::Append;
use model::ids::TopicPartition;
use model::limits::WAITERS_PER_PARTITION_MAX;
use model::time::{Instant, Now};
use storage::{LogId, ReplicaRead};

use super::{Phase, Shard};
use crate::metadata::Standing;
use crate::partition::replicated::Replicated;
use crate::peer::Severity;
use crate::peer::message::Message;

/// How long a successor waits for its predecessor, and an append for the successor. Both usually take a millisecond.
const WAIT_MAX: Duration = Duration::from_millis(500);

/// A replica that is about to lead.
#[derive(Debug)]
pub(super) struct Heir {
    until: Instant,
    /// Appends in the order of their arrival. A refusal would cost each producer a back-off.
    held: Vec<(Origin, Append)>,
}

impl Shard {
    /// Sends the successor the acknowledged records that it lacks, and tells it that no more follow.
    pub(super) fn relieve(
        &mut self,
        now: Now,
        (tp, log): (TopicPartition, LogId),
        replicated: &Replicated,
    ) -> Option<()> {
        debug_assert!(
            self.directory.get(log).is_none(),
            "no producer is answered after this"
        );
        let successor = self.image.partition(tp)?.leader?;
        let stream = replicated
            .streams
            .iter()
            .find(|one| one.broker == successor)?;
        let outbox = &mut self.peers.channels.get_mut(&stream.link)?.outbox;
        let (flow, mut from, mut sent) = (self.peers.flow, stream.sent_upto, 0);
        // Producers do not wait for a follower that is late, or that has only just begun to join the ISR.
        while from < replicated.answered_upto
            && sent < flow.window_bytes
            && let ReplicaRead::Ready {
                records,
                bytes: bytes @ 1..,
                upto,
            } = self.store.read_for_replica(now, log, from, flow.read_bytes)
        {
            debug_assert!(upto > from, "a stream moves forward");
            outbox.push_append(stream.id, (from, replicated.leader.high()), &records);
            (from, sent) = (upto, sent + bytes);
        }
        outbox.push(Message::Relieve(stream.id));
        if from < replicated.answered_upto {
            let text = format!(
                "broker {successor} takes over although it lags, so records that were acknowledged with acks=1 are lost from offset {from} on"
            );
            self.notify_about(tp, Severity::Warning, &text);
        }
        Some(())
    }

    /// The leader has learned that this replica succeeds it. This core's metadata may not say so yet.
    pub(super) fn handle_relieve(&mut self, now: Now, log: LogId) {
        debug_assert!(
            self.peers.standby.get(&log).is_some(),
            "a stream belongs to a follower"
        );
        self.leave_stream(log);
        self.expect_to_lead(now, log);
    }

    /// Whether an elected replica still takes the records of a predecessor that works.
    pub(super) fn awaits_predecessor(&self, now: Now, log: LogId) -> bool {
        debug_assert!(
            self.directory.get(log).is_none(),
            "a leader waits for no other"
        );
        let is_working = || {
            let standby = self.peers.standby.get(&log)?;
            standby.follower.leader_marks()?;
            let channel = self.peers.channels.get(&standby.stream?.0)?;
            let standing = self.image.broker(channel.peer.broker)?.standing;
            Some(standing != Standing::Fenced && channel.is_prompt(now.instant))
        };
        is_working().unwrap_or(false)
    }

    pub(super) fn expect_to_lead(&mut self, now: Now, log: LogId) {
        debug_assert!(self.peers.is_active, "the end of a round ends the wait");
        let (until, held) = (now.instant.after(WAIT_MAX), Vec::new());
        self.peers.heirs.entry(log).or_insert(Heir { until, held });
    }

    /// Takes an append for a partition that this core does not lead.
    #[cold]
    pub(super) fn hold_or_refuse(
        &mut self,
        now: Now,
        (origin, append): (Origin, Append),
        error: PartitionError,
    ) {
        debug_assert_eq!(
            self.phase,
            Phase::Running,
            "a stopping shard would not answer a held append"
        );
        let tp = self.find_partition(&append.topic, append.partition);
        let log = tp.and_then(|tp| self.replica_log(tp));
        match log.and_then(|log| self.peers.heirs.get_mut(&log)) {
            Some(heir) if heir.held.len() < WAITERS_PER_PARTITION_MAX => {
                heir.held.push((origin, append))
            }
            Some(_) | None => {
                self.note_refusal(now, &append.info);
                self.refuse_append(origin, error.into());
            }
        }
    }

    /// Appends or refuses what was held.
    pub(super) fn release_held(&mut self, now: Now, log: LogId) {
        let held = self.peers.heirs.remove(&log).map(|heir| heir.held);
        for (origin, append) in held.unwrap_or_default() {
            self.append(now, origin, append);
        }
        debug_assert!(
            !self.peers.heirs.contains_key(&log),
            "an append is held once"
        );
    }

    /// Ends the waits whose stream has ended, or whose time is up.
    pub(super) fn advance_heirs(&mut self, now: Now) {
        let heirs = self.peers.heirs.iter();
        let heirs: Vec<_> = heirs
            .map(|(log, heir)| (*log, heir.until <= now.instant))
            .collect();
        for (log, is_late) in heirs {
            debug_assert!(
                self.directory.get(log).is_none(),
                "a leader holds no append back"
            );
            let tp = self.peers.standby.get(&log).map(|standby| standby.tp);
            let is_elected = |tp: &TopicPartition| {
                self.image.partition(*tp).and_then(|record| record.leader)
                    == Some(self.config.broker.broker)
            };
            if let Some(tp) = tp.filter(is_elected)
                && !self.peers.elected.contains(&log)
                && (is_late || !self.awaits_predecessor(now, log))
            {
                self.leave_stream(log);
                self.sync_partitions(now, &[tp]);
            }
            if is_late || tp.is_none() {
                self.release_held(now, log);
            }
        }
    }

    /// Refuses every held append at the start of the orderly stop.
    pub(super) fn dismiss_heirs(&mut self) {
        debug_assert_eq!(self.phase, Phase::Stopping, "no append is held after this");
        let heirs = std::mem::take(&mut self.peers.heirs).into_values();
        for (origin, _) in heirs.flat_map(|heir| heir.held) {
            self.refuse_append(origin, PartitionError::NotLeader.into());
        }
    }
}
