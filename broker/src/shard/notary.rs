//! The notary: the core that owns this broker's partition of `__audit` writes the chain.
//!
//! Owns: the end of the chain, the appends that are not durable yet, when a head is signed.
//! Never: reads more of the log than its last batch.
//! Invariants: the chain moves on only with an append that the store accepted; a head is durable in
//! the topic before the metadata get it, so a crash never looks like a truncation.
//! Source: ADR-0023.

use std::collections::BTreeMap;
use std::time::Duration;

use api::audit::{AUDIT_TOPIC, AuditEntry, AuditError};
use api::error::AppendError;
use api::{AuditCommand, AuditReply, Origin};
use bytes::{Bytes, BytesMut};
use model::batch::{BatchBuilder, Batches, NewRecord, Records};
use model::ids::{PartitionId, ShardId, TopicPartition};
use model::offset::Offset;
use model::time::{Instant, Now};
use storage::{LogId, ReadBudget, ReadOutcome};

use super::proposals::Pending;
use super::stop::Phase;
use super::{Due, Shard};
use crate::audit::Chain;
use crate::coordinator::WriteId;
use crate::metadata::{MetadataCommand, shard_of};

/// The series of the notary's writes; the coordinators have 0 and 1.
pub(super) const SERIES: u64 = 2;
/// A record is signed after this time at the latest. Until then a crash and an edit together would not be noticed.
const SIGN_AFTER: Duration = Duration::from_secs(10);
/// A head is signed as soon as this many records are unsigned.
const UNSIGNED_MAX: u64 = 1_000;
/// How long changes wait for the broker's partition to be added or led, before they are refused.
const PARTITION_WAIT_MAX: Duration = Duration::from_secs(5);
/// The pause between two proposals of that partition.
const PROPOSAL_PAUSE: Duration = Duration::from_millis(250);

/// The state of the notary. It stays empty on the other cores.
#[derive(Debug, Default)]
pub(super) struct Notary {
    /// `None` until the end of the log was read.
    chain: Option<Chain>,
    /// For each append in flight: its waiter and the head that it contains.
    writes: BTreeMap<WriteId, (Option<Origin>, Option<String>)>,
    appends: u64,
    is_signing_due: bool,
    /// Since when the broker's partition is missing.
    missing_since: Option<Instant>,
    proposed_at: Option<Instant>,
}

impl Shard {
    /// The core that writes the chain.
    pub(super) fn notary_shard(&self) -> ShardId {
        self.audit_partition().map_or(self.config.shard, |tp| {
            shard_of(tp.topic, tp.partition, self.config.shards)
        })
    }

    /// Each broker signs a chain of its own, in a partition that no other broker leads.
    fn audit_partition(&self) -> Option<TopicPartition> {
        let topic = self.image.topic_by_name(AUDIT_TOPIC)?;
        let own = [self.config.broker.broker];
        let (index, _) = (0..)
            .zip(&topic.partitions)
            .find(|(_, state)| state.replicas == own)?;
        Some(TopicPartition {
            topic: topic.id,
            partition: PartitionId::new(index),
        })
    }

    /// The log of the chain. A broker that has joined a cluster adds its partition first.
    fn audit_log(&mut self, now: Now) -> Result<LogId, AuditError> {
        let own = self.audit_partition();
        if let Some(log) = own.and_then(|tp| self.directory.log_of(tp)) {
            self.notary.missing_since = None;
            return Ok(log);
        }
        if !self.image.is_clustered() {
            return Err(AuditError::Unavailable);
        }
        let broker = self.config.broker.broker;
        let is_due = self
            .notary
            .proposed_at
            .is_none_or(|at| now.instant.since(at) >= PROPOSAL_PAUSE);
        if let Some(topic) = self.image.topic_by_name(AUDIT_TOPIC)
            && own.is_none()
            && is_due
            && self.image.is_active(broker)
        {
            // The command names the present count, so a repetition adds nothing.
            let count = u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX);
            let added = vec![(topic.name.clone(), vec![vec![broker]], count)];
            self.notary.proposed_at = Some(now.instant);
            self.propose(
                now,
                MetadataCommand::CreatePartitions(added),
                Pending::AuditHead,
            );
        }
        let since = *self.notary.missing_since.get_or_insert(now.instant);
        Err(match now.instant.since(since) < PARTITION_WAIT_MAX {
            true => AuditError::Loading,
            false => AuditError::Unavailable,
        })
    }

    pub(super) fn handle_audit_command(&mut self, now: Now, origin: Origin, command: AuditCommand) {
        match command {
            AuditCommand::Record(events) => {
                events.into_iter().for_each(|event| self.audit(now, event));
                self.reply(origin, AuditReply::Recorded);
            }
            AuditCommand::Append { entries, .. } => {
                assert!(
                    !entries.is_empty(),
                    "an empty append would be taken for a wish to sign"
                );
                if let Err(error) = self.extend_chain(now, Some(origin), &entries) {
                    self.reply(origin, AuditReply::Appended(Err(error)));
                }
                self.sign_later(now);
            }
        }
    }

    /// Signs the records behind the last head, if there are any.
    pub(super) fn sign_chain(&mut self, now: Now) {
        self.notary.is_signing_due = false;
        if self.has_unsigned()
            && self.phase == Phase::Running
            && self.extend_chain(now, None, &[]).is_err()
        {
            self.sign_later(now);
        }
    }

    /// An append of the notary has ended.
    pub(super) fn handle_notarised(
        &mut self,
        now: Now,
        write: WriteId,
        result: Result<(), AuditError>,
    ) {
        debug_assert_eq!(write.series(), SERIES, "the write is the notary's");
        let (origin, head) = self.notary.writes.remove(&write).unwrap_or_default();
        debug_assert!(
            write <= WriteId::of(SERIES, self.notary.appends),
            "the write was issued"
        );
        if let Some(origin) = origin {
            self.reply(origin, AuditReply::Appended(result));
        }
        if let Some(head) = head.filter(|_| result.is_ok()) {
            self.propose(
                now,
                MetadataCommand::KeepAuditHead(self.config.broker.broker, head),
                Pending::AuditHead,
            );
        }
    }

    fn has_unsigned(&self) -> bool {
        self.notary
            .chain
            .as_ref()
            .is_some_and(|chain| chain.unsigned() > 0)
    }

    fn sign_later(&mut self, now: Now) {
        if self.has_unsigned() && !std::mem::replace(&mut self.notary.is_signing_due, true) {
            self.deadlines
                .insert(now.instant.after(SIGN_AFTER), Due::AuditHead);
        }
    }

    /// Appends entries, and a head if one is due. Without entries it appends only a head.
    fn extend_chain(
        &mut self,
        now: Now,
        origin: Option<Origin>,
        entries: &[AuditEntry],
    ) -> Result<(), AuditError> {
        debug_assert_eq!(
            origin.is_none(),
            entries.is_empty(),
            "only a lone head has no waiter"
        );
        debug_assert_eq!(
            self.phase,
            Phase::Running,
            "a stopping shard does not extend the chain"
        );
        let log = self.audit_log(now)?;
        debug_assert_eq!(
            self.notary_shard(),
            self.config.shard,
            "one core writes the chain"
        );
        let is_first = self.notary.chain.is_none();
        let mut chain = match self.notary.chain.clone() {
            Some(chain) => chain,
            None => self.resume_chain(now, log)?,
        };
        let mut records: Vec<String> = entries.iter().map(|entry| chain.record(entry)).collect();
        let config = &self.config.broker;
        let key = config.audit.key.as_ref().ok_or(AuditError::Unavailable)?;
        let is_due = is_first || entries.is_empty() || chain.unsigned() >= UNSIGNED_MAX;
        let head = is_due.then(|| chain.sign(now.wall, &config.cluster_id, key));
        records.extend(head.clone());
        debug_assert!(
            chain.unsigned() < UNSIGNED_MAX,
            "unsigned records are bounded"
        );
        debug_assert!(
            head.is_none() || chain.unsigned() == 0,
            "a head signs every record before it"
        );
        let batch = batch_of(now, &records).ok_or(AuditError::Unavailable)?;
        self.notary.appends += 1;
        let write = WriteId::of(SERIES, self.notary.appends);
        self.append_internal(now, log, batch, write.0)
            .map_err(|error| match error {
                AppendError::DiskFull => AuditError::DiskFull,
                _ => AuditError::Unavailable,
            })?;
        // The topic is always kept on the disk, so its append cannot have ended yet.
        self.notary.writes.insert(write, (origin, head));
        self.notary.chain = Some(chain);
        Ok(())
    }

    fn resume_chain(&mut self, now: Now, log: LogId) -> Result<Chain, AuditError> {
        debug_assert!(
            self.notary.chain.is_none(),
            "a running chain is never read back"
        );
        debug_assert!(
            self.notary.writes.is_empty(),
            "the chain resumes before its first append"
        );
        let (bounds, upto) = self
            .store
            .bounds(log)
            .zip(self.store.committed_upto(log))
            .ok_or(AuditError::Unavailable)?;
        let budget = ReadBudget {
            bytes_max: 1,
            at_least_one: true,
        };
        let read = (upto > bounds.log_start).then(|| {
            self.store
                .read(now, log, Offset::new(upto.get() - 1), upto, budget)
        });
        let last = match read {
            Some(ReadOutcome::Pending) => return Err(AuditError::Loading),
            Some(ReadOutcome::Ready { records, .. }) => records.last().and_then(last_value),
            // The chain goes on from the head of the metadata, and a check names the break.
            Some(ReadOutcome::Damaged(_)) | None => None,
        };
        let broker = self.config.broker.broker;
        Ok(Chain::resume(
            broker,
            last.as_deref(),
            self.image.audit_head(broker),
        ))
    }
}

fn batch_of(now: Now, records: &[String]) -> Option<BytesMut> {
    debug_assert!(!records.is_empty(), "an append has an entry or a head");
    let time = now.wall.as_millis();
    let mut builder = BatchBuilder::new(time);
    for record in records {
        builder
            .push(&NewRecord::value(time, record.as_bytes()))
            .ok()?;
    }
    Some(builder.build())
}

fn last_value(batches: &Bytes) -> Option<Vec<u8>> {
    let (info, batch) = Batches::new(batches).map_while(Result::ok).last()?;
    let mut scratch = Vec::new();
    let record = Records::open(batch, &info, &mut scratch)
        .ok()?
        .map_while(Result::ok)
        .last()?;
    record.value.map(<[u8]>::to_vec)
}
