//! What the clients of a replicated partition wait for.
//!
//! Owns: the lease, the checks before an append, the watermark, and the answers to producers.
//! Never: runs for a sole replica.
//! Invariants: `acks=all` succeeds only below the high watermark, whatever the lease says.
//! Source: docs/design/replication.md#what-clients-see.

use std::time::Duration;

use api::error::{AppendError, PartitionError};
use api::metadata::TopicKey;
use api::partition::{Acks, Appended};
use api::{Origin, PartitionReply};
use model::batch::BatchInfo;
use model::ids::{BatchSequence, PartitionId};
use model::offset::Offset;
use model::time::Now;
use storage::{Admit, LogId};

use super::append::Placed;
use super::links::Refusal;
use super::{Output, Shard};
use crate::partition::replicated::Producer;
use crate::peer::leader::Request;

/// How long the refusal of a producer's batch is remembered: the usual timeout of the requests behind it.
const REFUSAL_MEMORY: Duration = Duration::from_secs(30);

/// Producers whose refusal is remembered.
const REFUSALS_MAX: usize = 16_384;

impl Shard {
    /// Whether this core leads the log, and has recent evidence that no other broker does.
    #[inline(never)]
    pub(super) fn has_lease(&self, now: Now, log: LogId) -> bool {
        let Some(partition) = self.directory.get(log) else {
            return false;
        };
        let Some(replicated) = &partition.replicated else {
            return true;
        };
        let has_confirmed = |broker| {
            let stream = replicated.streams.iter().find(|one| one.broker == broker);
            let channel = stream.and_then(|stream| self.peers.channels.get(&stream.link));
            channel.is_some_and(|channel| channel.has_lease(now.instant))
        };
        now.instant < self.peers.lease || replicated.leader.is_confirmed(has_confirmed)
    }

    /// Checks that a write to all in-sync replicas can succeed.
    pub(super) fn check_writable(&self, now: Now, log: LogId) -> Result<(), AppendError> {
        self.check_producer(now, log, Acks::All)
    }

    /// The checks of replication that precede a client's append.
    #[inline(never)]
    pub(super) fn check_batch(
        &mut self,
        now: Now,
        log: LogId,
        acks: Acks,
        info: &BatchInfo,
    ) -> Result<(), AppendError> {
        self.check_producer(now, log, acks)
            .inspect_err(|_| self.note_refusal(now, info))?;
        self.note_append(now, log, info.len());
        let Some(gap) = self.gap_behind_refusal(now, log, info) else {
            return Ok(());
        };
        // After a loss of acknowledged records no retry closes the gap, and the producer must hear of it.
        let record = self
            .directory
            .get(log)
            .and_then(|one| self.image.partition(one.tp));
        if acks != Acks::All || record.is_some_and(|record| record.unclean_since.is_some()) {
            return Err(gap);
        }
        // OUT_OF_ORDER_SEQUENCE_NUMBER would make librdkafka raise its epoch and send its unanswered batches as new
        // ones, which duplicates those that are in the log. Every client simply retries after this error.
        Err(AppendError::NotEnoughReplicas)
    }

    /// The gap before a batch that may have been in flight behind one that this shard has refused.
    fn gap_behind_refusal(&self, now: Now, log: LogId, info: &BatchInfo) -> Option<AppendError> {
        let producer = info.producer?;
        let refusal = self.peers.refusals.get(&(producer.id, producer.epoch))?;
        if let Admit::OutOfOrder { expected, got } =
            self.peers.inherited.admit(&self.store, now, log, info)
        {
            return Some(AppendError::OutOfOrder { expected, got });
        }
        // An unknown producer may begin at any sequence, unless its first batch was refused.  spec: KAFKA-14312
        let got = producer.base_sequence?.get();
        let is_unknown = self.store.producer(log, producer.id).is_none();
        (is_unknown && refusal.has_first && got != 0)
            .then_some(AppendError::OutOfOrder { expected: 0, got })
    }

    /// Notes a batch that was refused for a reason that may end at any moment.
    #[cold]
    pub(super) fn note_refusal(&mut self, now: Now, info: &BatchInfo) {
        let Some(producer) = info.producer.filter(|_| self.peers.is_active) else {
            return;
        };
        let (refusals, key) = (&mut self.peers.refusals, (producer.id, producer.epoch));
        let earlier = refusals.remove(&key);
        if refusals.len() < REFUSALS_MAX {
            let has_first = producer.base_sequence == Some(BatchSequence::new(0))
                || earlier.is_some_and(|earlier| earlier.has_first);
            let until = now.instant.after(REFUSAL_MEMORY);
            refusals.insert(key, Refusal { until, has_first });
        }
    }

    /// Finds the log of a partition that this shard may serve to a reader.
    pub(super) fn locate_leased(
        &self,
        now: Now,
        key: &TopicKey,
        partition: PartitionId,
    ) -> Result<LogId, PartitionError> {
        let log = self.locate(key, partition)?;
        match !self.peers.is_active || self.has_lease(now, log) {
            true => Ok(log),
            false => Err(PartitionError::NotLeader),
        }
    }

    fn check_producer(&self, now: Now, log: LogId, acks: Acks) -> Result<(), AppendError> {
        if !self.has_lease(now, log) {
            return Err(PartitionError::NotLeader.into());
        }
        match self.directory.replicated(log) {
            Some(one) if acks == Acks::All && !one.pace.has_enough_replicas(&one.leader) => {
                Err(AppendError::NotEnoughReplicas)
            }
            Some(one) if !one.has_room() => Err(PartitionError::Busy.into()),
            Some(_) | None => Ok(()),
        }
    }

    /// Parks a producer until its batch, or the original of its duplicate, is as safe as it asked for.
    #[inline(never)]
    pub(super) fn await_replicas(
        &mut self,
        now: Now,
        log: LogId,
        placed: &Placed,
        (origin, acks, timeout_ms): (Origin, Acks, u32),
    ) {
        debug_assert!(
            placed.last_offset < placed.bounds.log_end,
            "a producer waits for a batch in the log"
        );
        let Some(replicated) = self.directory.replicated_mut(log) else {
            model::invariant!("a sole replica waits for no other");
        };
        let answer = Appended {
            base_offset: placed.base_offset,
            log_append_time: placed.log_append_time,
            log_start: placed.bounds.log_start,
            header: placed.header,
        };
        let has_credit = |link| {
            let channel = self.peers.channels.get(&link);
            channel.is_none_or(|channel| channel.live.in_flight < self.peers.flow.window_bytes)
        };
        if acks == Acks::None
            && replicated
                .pacing_streams()
                .all(|stream| has_credit(stream.link))
        {
            self.reply(origin, PartitionReply::Appended(Ok(answer)));
        } else {
            let producer = Producer {
                origin,
                last_offset: placed.last_offset,
                deadline: now.instant.after(Duration::from_millis(timeout_ms.into())),
                answer,
            };
            replicated.park(acks, producer);
        }
        self.advance_leader(now, log);
    }

    /// Acts on any change of a replicated partition: of its log, its followers or its record.
    #[inline(never)]
    pub(super) fn advance_leader(&mut self, now: Now, log: LogId) -> Option<()> {
        let bounds = self.store.bounds(log)?;
        let partition = self.directory.get_mut(log)?;
        debug_assert!(
            partition.replicated.is_none() || self.peers.is_active,
            "ticks watch over a replicated partition"
        );
        let was_settled = partition.is_epoch_committed();
        let replicated = partition.replicated.as_mut()?;
        if !std::mem::replace(&mut replicated.is_watched, true) {
            self.peers.watched.push(log);
        }
        let high = replicated.leader.advance(bounds.stored_upto);
        let flushed = replicated
            .leader
            .agreed(bounds.flushed_upto, |marks| marks.flushed);
        debug_assert!(
            high >= partition.watermark.high(),
            "the watermark only rises"
        );
        // Otherwise a follower learns the watermark with the next records, or at the next tick.
        let has_readers = replicated.streams.iter().any(|one| one.has_readers);
        let (tp, has_deletion) = (partition.tp, partition.waiters.has_deletion());
        if partition.watermark.raise(high) {
            self.store.commit(log, high);
            if !was_settled && partition.is_epoch_committed() {
                self.leadership_committed(now, tp, log);
            }
            self.release_appends(now, log, &self.visible(log)?);
            self.wake_readers(log);
            if has_readers {
                self.send_marks(log);
            }
        }
        self.answer_markers(log, flushed);
        self.answer_producers(now, log);
        if has_deletion {
            self.answer_deletions(log);
        }
        self.queue_streams(log, self.store.bounds(log)?.log_end);
        Some(())
    }

    pub(super) fn answer_producers(&mut self, now: Now, log: LogId) -> Option<()> {
        let has_lease = self.has_lease(now, log);
        let stored = self.store.bounds(log)?.stored_upto;
        let replicated = self.directory.replicated_mut(log)?;
        let high = replicated.leader.high();
        while let Some(one) = replicated
            .for_all
            .pop_front_if(|one| one.last_offset < high)
        {
            debug_assert!(
                one.last_offset < stored,
                "only stored records are acknowledged"
            );
            self.outputs.push_back(answer(&one, Ok(())));
        }
        if !replicated.pace.has_enough_replicas(&replicated.leader) {
            let failed = |one| answer(&one, Err(AppendError::NotEnoughReplicasAfterAppend));
            self.outputs
                .extend(replicated.for_all.drain(..).map(failed));
        }
        // The successor may lack every uncommitted batch. Without the controller's lease, none may be elected for long.
        let is_resigning =
            replicated.leader.request() == Some(Request::Resign) && now.instant < self.peers.lease;
        let kept = if is_resigning { high } else { stored };
        let upto = replicated
            .pacing_streams()
            .map(|one| one.sent_upto)
            .fold(kept, Offset::min);
        while let Some(one) = replicated
            .for_leader
            .pop_front_if(|one| one.last_offset < upto)
        {
            replicated.answered_upto = replicated.answered_upto.max(one.last_offset.next());
            let outcome = has_lease
                .then_some(())
                .ok_or(PartitionError::NotLeader.into());
            self.outputs.push_back(answer(&one, outcome));
        }
        Some(())
    }

    /// Answers the producers whose timeout has passed. Their records stay in the log.
    pub(super) fn expire_producers(&mut self, now: Now, log: LogId) {
        let Some(replicated) = self.directory.replicated_mut(log) else {
            return;
        };
        let high = replicated.leader.high();
        debug_assert!(
            replicated
                .for_all
                .iter()
                .is_sorted_by_key(|one| one.last_offset),
            "producers are answered in log order"
        );
        replicated.for_all.retain(|one| {
            debug_assert!(one.last_offset >= high, "a committed batch never times out");
            let is_late = one.deadline <= now.instant;
            self.outputs
                .extend(is_late.then(|| answer(one, Err(AppendError::TimedOut))));
            !is_late
        });
    }
}

fn answer(producer: &Producer, outcome: Result<(), AppendError>) -> Output {
    Output::Reply {
        origin: producer.origin,
        reply: PartitionReply::Appended(outcome.map(|()| producer.answer)).into(),
    }
}
