//! From an append command to its answer.
//!
//! Owns: admission into the log, stamping of append time, parking until durable.
//! Never: answers a waiting append before its last offset is below the high watermark (A8).
//! Invariants: a refused batch is not in the log. A sole replica answers a batch when it is durable, however long
//! that takes: no deadline of a client makes it look refused, since a client without sequences would send it again.
//! Source: ARCHITECTURE.md#produce; docs/design/kafka.md#validation, docs/design/kafka.md#produce,
//! docs/design/kafka.md#idempotence.

use api::error::{AppendError, PartitionError, TransactionError};
use api::metadata::TopicKey;
use api::partition::{Acks, Append, Appended, HeaderFound, Scrutiny};
use api::{Origin, PartitionReply};
use bytes::BytesMut;
use model::batch::{
    BatchInfo, Stage, clear_log_append_time, stamp_log_append_time, stamp_max_timestamp,
};
use model::ids::{PartitionId, TopicPartition};
use model::offset::Offset;
use model::time::Now;
use storage::log::LogBounds;
use storage::{Admit, IoError, LogId, Store};

use super::Shard;
use crate::partition::{AppendTarget, AppendWaiter, Examined, Judged, TimeRule, Visible};

/// A batch that is in the log, durable or not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placed {
    pub(super) base_offset: Offset,
    pub(super) last_offset: Offset,
    pub(super) log_append_time: Option<i64>,
    pub(super) header: HeaderFound,
    pub(super) bounds: LogBounds,
}

/// A batch on its way into a log.
#[derive(Debug)]
pub(super) struct Candidate {
    log: LogId,
    acks: Acks,
    timeout_ms: u32,
    batch: BytesMut,
    pub(super) info: BatchInfo,
    inspect_bytes_max: usize,
    scrutiny: Scrutiny,
}

impl Shard {
    pub(super) fn append(&mut self, now: Now, origin: Origin, append: Append) {
        let log = match self.locate(&append.topic, append.partition) {
            Ok(log) => log,
            Err(error) => return self.hold_or_refuse(now, (origin, append), error),
        };
        let Append {
            topic: _,
            partition: _,
            acks,
            timeout_ms,
            batch,
            info,
            inspect_bytes_max,
            scrutiny,
            transaction,
        } = append;
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        let candidate = Candidate {
            log,
            acks,
            timeout_ms,
            batch,
            info,
            inspect_bytes_max,
            scrutiny,
        };
        if candidate.info.is_transactional {
            self.enter(now, (log, transaction.as_deref()), (origin, candidate));
        } else {
            self.admit(now, origin, candidate);
        }
    }

    /// Appends a batch that has passed the transaction checks.
    pub(super) fn admit(&mut self, now: Now, origin: Origin, candidate: Candidate) {
        let (log, acks, timeout_ms) = (candidate.log, candidate.acks, candidate.timeout_ms);
        if self.peers.is_active
            && let Err(error) = self.check_batch(now, log, acks, &candidate.info)
        {
            return self.refuse_append(origin, error);
        }
        match self.place(now, origin, candidate) {
            Ok(None) => {}
            Ok(Some(placed))
                if self.peers.is_active && self.directory.replicated(log).is_some() =>
            {
                self.await_replicas(now, log, &placed, (origin, acks, timeout_ms));
            }
            Ok(Some(placed)) => self.answer_or_park(log, placed, (origin, acks)),
            Err(error) => self.refuse_append(origin, error),
        }
    }

    pub(super) fn refuse_append(&mut self, origin: Origin, error: AppendError) {
        self.meters.refused.add(1);
        self.reply(origin, PartitionReply::Appended(Err(error)));
    }

    /// Appends a batch that the shard itself made; `handle_internal_append` is called when it is durable.
    pub(super) fn append_internal(
        &mut self,
        now: Now,
        log: LogId,
        batch: BytesMut,
        serial: u64,
    ) -> Result<(), AppendError> {
        let info = BatchInfo::parse_header(&batch)?;
        debug_assert_eq!(info.len(), batch.len(), "an internal write is one batch");
        self.check_writable(now, log)?;
        let partition = self
            .directory
            .get_mut(log)
            .ok_or(PartitionError::NotLeader)?;
        if !partition.waiters.has_room_for_append() {
            return Err(PartitionError::Busy.into());
        }
        let appended = self.store.append(now, log, batch, &info).map_err(refused)?;
        debug_assert!(!info.is_control, "markers have their own waiters");
        let last_offset = appended.last_offset;
        debug_assert!(
            last_offset >= partition.watermark.high(),
            "a new record is not visible yet"
        );
        let target = AppendTarget::Internal(serial);
        partition.waiters.park_append(AppendWaiter {
            last_offset,
            target,
        });
        // With memory durability it is answered at once.
        self.handle_advanced(now, log);
        Ok(())
    }

    /// Names a partition by the id of its topic, if the topic exists.
    pub(super) fn find_partition(
        &self,
        key: &TopicKey,
        partition: PartitionId,
    ) -> Option<TopicPartition> {
        let topic = self.image.resolve(key)?.id;
        Some(TopicPartition { topic, partition })
    }

    /// Finds the log of a partition that this shard leads.
    pub(super) fn locate(
        &self,
        key: &TopicKey,
        partition: PartitionId,
    ) -> Result<LogId, PartitionError> {
        let Some(topic) = self.image.resolve(key) else {
            return Err(self.without_log(key));
        };
        let tp = TopicPartition {
            topic: topic.id,
            partition,
        };
        self.directory
            .log_of(tp)
            .ok_or_else(|| match self.image.partition(tp) {
                Some(_) => self.not_leader(tp),
                None => PartitionError::UnknownTopicOrPartition,
            })
    }

    /// `None` if the partition is closed, and the batch has been held or refused.
    fn place(
        &mut self,
        now: Now,
        origin: Origin,
        mut candidate: Candidate,
    ) -> Result<Option<Placed>, AppendError> {
        let log = candidate.log;
        let partition = self.directory.get_mut(log);
        let partition = partition.ok_or(PartitionError::NotLeader)?;
        if partition.is_internal {
            return Err(AppendError::InternalTopic);
        }
        if partition.is_closed {
            self.hold_for_ids(now, log, (origin, candidate, None));
            return Ok(None);
        }
        if candidate.info.is_log_append_time {
            // The topic, not the producer, decides the timestamp type.
            clear_log_append_time(&mut candidate.batch);
            candidate.info = BatchInfo::parse_header(&candidate.batch)?;
        }
        let examined = candidate.examined();
        let judged = partition.rules.check(examined, now.wall)?;
        let header = judged.header;
        let has_room = || candidate.acks == Acks::None || partition.waiters.has_room_for_append();
        if self.store.is_overfull() || !has_room() {
            self.note_refusal(now, &candidate.info);
            return Err(PartitionError::Busy.into());
        }
        let verdict = self
            .peers
            .inherited
            .admit(&self.store, now, log, &candidate.info);
        if let Some(placed) = find_again(&self.store, verdict, &candidate, header)? {
            return Ok(Some(placed));
        }
        if let Some(rule) = partition.rules.schemas
            && let Err(error) = self.schemas.check(now, partition.tp, rule, examined)
        {
            return Err(self.note_deferral(now, &candidate.info, error));
        }
        let came = u64::from(candidate.info.bytes);
        if partition.rules.packing.is_some()
            && let Some(repacked) = partition
                .rules
                .repacked(&candidate.batch, &candidate.info)?
        {
            (candidate.batch, candidate.info) = repacked;
        }
        let log_append_time = candidate.stamp_time(now, partition.rules.time, judged)?;
        if judged.has_instructions {
            let found = (came, log_append_time, header);
            return self.place_instructed(now, candidate, found).map(Some);
        }
        let Candidate { batch, info, .. } = candidate;
        debug_assert!(!info.is_control, "clients write no markers");
        let appended = match self.store.append(now, log, batch, &info) {
            Ok(appended) => appended,
            Err(error) => {
                self.note_refusal(now, &info);
                return Err(refused(error));
            }
        };
        partition.traffic.appended_records += u64::from(info.records);
        partition.traffic.appended_bytes += came;
        self.meters.appended_records.add(u64::from(info.records));
        self.meters.appended.add(came);
        Ok(Some(Placed {
            base_offset: appended.base_offset,
            last_offset: appended.last_offset,
            log_append_time,
            header,
            bounds: appended.bounds,
        }))
    }

    /// The end of [`Self::place`] for a batch with instructions or ids, which came with so many bytes. It has an append of its
    /// own, because an id may be remembered only after that has succeeded.
    #[cold]
    fn place_instructed(
        &mut self,
        now: Now,
        mut candidate: Candidate,
        (came, log_append_time, header): (u64, Option<i64>, HeaderFound),
    ) -> Result<Placed, AppendError> {
        let (log, sent) = (candidate.log, candidate.info);
        let partition = self.directory.get_mut(log);
        let partition = partition.ok_or(PartitionError::NotLeader)?;
        let mut verdict = None;
        if let Some(ids) = self.duplicates.ids(log) {
            let found = ids.judge((&self.store, log), now.instant, (&candidate.batch, &sent))?;
            if candidate.scrutiny == Scrutiny::Exact && !found.is_uniform(&sent) {
                return Err(AppendError::PartlyRepeated);
            }
            if let Some(first) = found.repeated(&sent).filter(|_| sent.producer.is_none()) {
                self.meters.duplicates.add(found.duplicates());
                return repeated(&self.store, log, first);
            }
            if let Some(rest) = found.thinned(&candidate.batch, &sent)? {
                (candidate.info, candidate.batch) = (BatchInfo::parse_header(&rest)?, rest);
                partition.rules.check_size(&candidate.info)?;
            }
            let wall_ms = self.store.trusted_wall_ms(now);
            found.stamp_arrival(&mut candidate.batch, &mut candidate.info, wall_ms)?;
            verdict = Some((ids, found));
        }
        let Candidate {
            mut batch,
            mut info,
            ..
        } = candidate;
        debug_assert_eq!(
            (info.producer, info.last_offset_delta),
            (sent.producer, sent.last_offset_delta),
            "a retry of the batch is recognized"
        );
        let is_note = info.stage == Stage::Note;
        if !is_note
            && verdict
                .as_ref()
                .is_none_or(|(_, found)| found.has_instructions)
        {
            let topic = (&self.store, &*self.image, partition.tp.topic);
            self.delays
                .admit(topic, (now, log), &mut batch, &mut info)?;
        }
        let appended = match self.store.append(now, log, batch, &info) {
            Ok(appended) => appended,
            Err(error) => {
                self.note_refusal(now, &info);
                return Err(refused(error));
            }
        };
        let records = if is_note { 0 } else { u64::from(info.records) };
        partition.traffic.appended_records += records;
        partition.traffic.appended_bytes += came;
        self.meters.appended_records.add(records);
        self.meters.appended.add(came);
        if let Some((ids, found)) = verdict {
            ids.remember(now.instant, &found, (appended.base_offset, &info));
            self.meters.duplicates.add(found.duplicates());
            self.settle_ids(now, log);
        }
        Ok(Placed {
            base_offset: appended.base_offset,
            last_offset: appended.last_offset,
            log_append_time,
            header,
            bounds: appended.bounds,
        })
    }

    /// Remembers a batch that its producer will send again, for the sake of those behind it.
    #[cold]
    fn note_deferral(&mut self, now: Now, info: &BatchInfo, error: AppendError) -> AppendError {
        if error == AppendError::SchemaPending {
            self.note_refusal(now, info);
        }
        error
    }

    fn answer_or_park(&mut self, log: LogId, placed: Placed, (origin, acks): (Origin, Acks)) {
        debug_assert!(
            placed.base_offset <= placed.last_offset,
            "a batch has at least one offset"
        );
        let bounds = self.advance_watermark(log, &placed.bounds);
        debug_assert!(bounds.is_some(), "a placed batch has a partition");
        let is_durable = bounds.is_some_and(|bounds| placed.last_offset < bounds.high_watermark);
        if acks != Acks::None && !is_durable {
            return self.park_append(log, placed, origin);
        }
        let appended = Appended {
            base_offset: placed.base_offset,
            log_append_time: placed.log_append_time,
            log_start: bounds.map_or(Offset::ZERO, |bounds| bounds.log_start),
            header: placed.header,
        };
        self.reply(origin, PartitionReply::Appended(Ok(appended)));
    }

    fn park_append(&mut self, log: LogId, placed: Placed, origin: Origin) {
        debug_assert!(
            self.directory.get(log).is_some(),
            "an append without a partition would get no answer"
        );
        let Some(partition) = self.directory.get_mut(log) else {
            return;
        };
        let Placed {
            base_offset,
            last_offset,
            log_append_time,
            header,
            ..
        } = placed;
        debug_assert!(
            last_offset >= partition.watermark.high(),
            "a durable append is answered at once"
        );
        let target = AppendTarget::Client {
            origin,
            base_offset,
            log_append_time,
            header,
        };
        partition.waiters.park_append(AppendWaiter {
            last_offset,
            target,
        });
    }

    /// Updates a partition's watermark after its log may have stored more.
    fn advance_watermark(&mut self, log: LogId, bounds: &LogBounds) -> Option<Visible> {
        let watermark = &mut self.directory.get_mut(log)?.watermark;
        if watermark.advance(bounds) {
            self.store.commit(log, watermark.high());
            debug_assert!(
                self.store.committed_upto(log) >= Some(watermark.high()),
                "the store knows what consumers see"
            );
            if bounds.first_undecided.is_some() {
                // A marker may be visible now.
                return self.visible(log);
            }
        }
        Some(watermark.visible(bounds))
    }

    /// The visible offsets of a partition.
    pub(super) fn visible(&self, log: LogId) -> Option<Visible> {
        self.directory.get(log)?.visible(&self.store)
    }

    /// Answers the appends that became durable and wakes readers.
    pub(super) fn handle_advanced(&mut self, now: Now, log: LogId) {
        if self.peers.is_active {
            self.advance_follower(now, log);
            if self.directory.replicated(log).is_some() {
                self.advance_leader(now, log);
                return;
            }
        }
        let Some(stored) = self.store.bounds(log) else {
            return;
        };
        let Some(bounds) = self.advance_watermark(log, &stored) else {
            return;
        };
        debug_assert!(
            bounds.high_watermark >= stored.stored_upto,
            "with one replica every stored record is visible"
        );
        self.release_appends(now, log, &bounds);
        self.answer_markers(log, stored.flushed_upto);
        self.wake_readers(log);
    }

    /// Answers the appends below the high watermark.
    pub(super) fn release_appends(&mut self, now: Now, log: LogId, bounds: &Visible) {
        while let Some(waiter) = self
            .directory
            .get_mut(log)
            .and_then(|partition| partition.waiters.pop_append(bounds.high_watermark))
        {
            debug_assert!(
                self.store
                    .bounds(log)
                    .is_some_and(|log| waiter.last_offset < log.stored_upto),
                "only stored records are acknowledged"
            );
            match waiter.target {
                AppendTarget::Client {
                    origin,
                    base_offset,
                    log_append_time,
                    header,
                } => {
                    debug_assert!(
                        base_offset <= waiter.last_offset,
                        "a batch has at least one offset"
                    );
                    let appended = Appended {
                        base_offset,
                        log_append_time,
                        log_start: bounds.log_start,
                        header,
                    };
                    self.reply(origin, PartitionReply::Appended(Ok(appended)));
                }
                AppendTarget::Marker { .. } => {
                    if let Some(partition) = self.directory.get_mut(log) {
                        partition.waiters.park_marker(waiter);
                    }
                }
                AppendTarget::Internal(serial) => self.handle_internal_append(now, serial),
            }
        }
    }
}

impl Candidate {
    /// Gives the header the time that the topic or the records ask for. Returns the log-append time, if there is one.
    #[inline(always)]
    fn stamp_time(
        &mut self,
        now: Now,
        rule: TimeRule,
        judged: Judged,
    ) -> Result<Option<i64>, AppendError> {
        if rule == TimeRule::LogAppendTime {
            stamp_log_append_time(&mut self.batch, now.wall.as_millis());
            self.info = BatchInfo::parse_header(&self.batch)?;
            return Ok(Some(now.wall.as_millis()));
        }
        if judged.latest != self.info.max_timestamp {
            // Retention and lookups go by the header.
            stamp_max_timestamp(&mut self.batch, judged.latest);
            self.info = BatchInfo::parse_header(&self.batch)?;
        }
        Ok(None)
    }

    fn examined(&self) -> Examined<'_> {
        Examined {
            batch: &self.batch,
            info: &self.info,
            bytes_max: self.inspect_bytes_max,
            scrutiny: self.scrutiny,
        }
    }
}

/// The position of a batch whose ids are all in the log. Its answer waits for the whole log, which holds every first copy and
/// the marker of its transaction.
fn repeated(store: &Store, log: LogId, first: Offset) -> Result<Placed, AppendError> {
    let bounds = store.bounds(log).ok_or(PartitionError::NotLeader)?;
    assert!(first < bounds.log_end, "a first copy is in the log");
    Ok(Placed {
        base_offset: first,
        last_offset: Offset::new(bounds.log_end.get() - 1),
        log_append_time: None,
        header: HeaderFound::Repeated,
        bounds,
    })
}

/// The position of a duplicate batch; `None` for a new one.
fn find_again(
    store: &Store,
    verdict: Admit,
    candidate: &Candidate,
    header: HeaderFound,
) -> Result<Option<Placed>, AppendError> {
    let Candidate { log, info, .. } = candidate;
    debug_assert!(
        !info.is_control,
        "a batch is validated before its sequence is checked"
    );
    debug_assert!(
        !info.is_log_append_time,
        "a producer's timestamp type was cleared"
    );
    match verdict {
        Admit::Fresh => {}
        Admit::Duplicate {
            first,
            last,
            log_append_time,
        } => {
            return Ok(Some(Placed {
                base_offset: first,
                last_offset: last,
                log_append_time,
                header,
                bounds: store.bounds(*log).ok_or(PartitionError::NotLeader)?,
            }));
        }
        Admit::OutOfOrder { expected, got } => {
            return Err(AppendError::OutOfOrder { expected, got });
        }
        Admit::Fenced => return Err(AppendError::ProducerFenced),
    }
    // During a transaction, all of the producer's batches must belong to it.
    let writer = info.producer.filter(|_| !info.is_transactional);
    let known = writer.and_then(|writer| store.producer(*log, writer.id));
    match known.and_then(|known| known.transaction) {
        Some(_) => Err(TransactionError::InvalidState.into()),
        None => Ok(None),
    }
}

/// Maps a store error to a client error.
pub(super) fn refused(error: IoError) -> AppendError {
    match error {
        IoError::NoSpace => AppendError::DiskFull,
        IoError::Device(_) | IoError::Short | IoError::NotFound => {
            PartitionError::Storage(error.to_string()).into()
        }
    }
}
