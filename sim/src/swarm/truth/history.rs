//! The records of one partition, as they passed the simulated disks.
//!
//! Owns: every batch that any replica wrote, and the committed sequence of them.
//! Never: asks a store for bytes.
//! Invariants: a committed offset keeps its value.
//! Source: docs/design/testing.md#checked-properties (S3, S6 to S8, S19, S20).

use std::collections::BTreeMap;

use bytes::Bytes;
use model::batch::{BatchInfo, Marker, Outcome, Records};
use model::ids::{ProducerEpoch, ProducerId};
use model::offset::LeaderEpoch;

use super::delays::Delays;
use super::require;
use crate::client::Newest;

/// Compaction clears the transactional attribute of a committed batch, which also changes the CRC before it.
const ATTRIBUTES_END: usize = 23;

#[derive(Clone, Debug)]
pub(in crate::swarm) struct Batch {
    pub(in crate::swarm) info: BatchInfo,
    bytes: Bytes,
}

#[derive(Debug, Default)]
pub(in crate::swarm) struct History {
    /// By base offset and epoch, committed or not.
    written: BTreeMap<(u64, LeaderEpoch), Batch>,
    /// The committed values by offset, without markers.
    pub(in crate::swarm) values: BTreeMap<u64, Bytes>,
    pub(in crate::swarm) newest: Newest,
    /// The partition and the offset that each committed dead letter names.
    pub(in crate::swarm) dead_letters: Vec<(String, u64)>,
    /// Only the topic that acts on headers has them.
    pub(in crate::swarm) delays: Option<Delays>,
    /// The epoch and the next sequence of each producer.
    producers: BTreeMap<ProducerId, (ProducerEpoch, u32)>,
    /// The producer of each transactional offset that is undecided, or `None` if it was aborted.
    hidden: BTreeMap<u64, Option<ProducerId>>,
}

/// Splits batches that lie back to back.
pub(in crate::swarm) fn batches_of(mut bytes: Bytes) -> impl Iterator<Item = Batch> {
    std::iter::from_fn(move || {
        let info = BatchInfo::parse_header(&bytes)
            .ok()
            .filter(|info| info.len() <= bytes.len())?;
        Some(Batch {
            info,
            bytes: bytes.split_to(info.len()),
        })
    })
}

impl Batch {
    pub(in crate::swarm) fn is_compacted(&self) -> bool {
        self.info.records <= self.info.last_offset_delta
    }

    /// Returns the offsets and values of a data batch, and enters its keys into `newest`.
    pub(in crate::swarm) fn unpack(&self, newest: &mut Newest) -> Vec<(u64, Bytes)> {
        let mut scratch = Vec::new();
        let records = Records::open(&self.bytes, &self.info, &mut scratch)
            .ok()
            .filter(|_| !self.info.is_control);
        let values = records.into_iter().flatten().flatten().map(|record| {
            if let Some(key) = record.key.filter(|_| !self.info.is_transactional) {
                newest.insert(key.to_vec(), record.value.map(<[u8]>::to_vec));
            }
            (
                record.offset(&self.info).get(),
                self.bytes.slice_ref(record.value.unwrap_or_default()),
            )
        });
        values.collect()
    }

    fn dead_letters(&self) -> Vec<(String, u64)> {
        let mut scratch = Vec::new();
        let records = Records::open(&self.bytes, &self.info, &mut scratch);
        let sources = records
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|record| {
                let header = |name: &str| {
                    let is_meant =
                        |key: &[u8]| key.strip_prefix(b"__dlq.errors.") == Some(name.as_bytes());
                    let (_, value) = record.headers.clone().find(|(key, _)| is_meant(key))?;
                    std::str::from_utf8(value?).ok()
                };
                let source = format!("{}/{}", header("topic")?, header("partition")?);
                Some((source, header("offset")?.parse().ok()?))
            });
        sources.collect()
    }
}

impl History {
    pub(in crate::swarm) fn observe_write(&mut self, batch: &Batch) -> Result<(), &'static str> {
        let key = (
            batch.info.base_offset.get(),
            batch.info.leader_epoch.unwrap_or_default(),
        );
        let first = self.written.entry(key).or_insert_with(|| batch.clone());
        require("S3 two batches have the same offset and epoch", || {
            first.bytes[ATTRIBUTES_END..] == batch.bytes[ATTRIBUTES_END..]
        })
    }

    /// Commits the batch at an offset and returns its end.
    pub(super) fn commit(
        &mut self,
        base: u64,
        epoch: Option<LeaderEpoch>,
    ) -> Result<u64, &'static str> {
        // A leader that has deleted the offset already no longer knows its epoch.
        let mut candidates = self
            .written
            .range((base, LeaderEpoch::ZERO)..(base + 1, LeaderEpoch::ZERO));
        let found = candidates.rfind(|(key, _)| epoch.is_none_or(|epoch| key.1 == epoch));
        let (_, batch) = found.ok_or("S13 a committed batch was never written")?;
        let (info, end) = (batch.info, batch.info.end_offset().get());
        self.values.extend(batch.unpack(&mut self.newest));
        self.dead_letters.extend(batch.dead_letters());
        if let Some(delays) = self.delays.as_mut().filter(|_| !info.is_control) {
            delays.commit(&batch.bytes, &info)?;
        }
        let Some(producer) = info.producer else {
            return Ok(end);
        };
        let known = self
            .producers
            .entry(producer.id)
            .or_insert((producer.epoch, 0));
        require("S20 a fenced producer wrote", || producer.epoch >= known.0)?;
        *known = (*known).max((producer.epoch, 0));
        if let Ok(Some(marker)) = Marker::read(&batch.bytes, &info) {
            if let Some(delays) = &mut self.delays {
                delays.decide(producer.id, marker.outcome);
            }
            let is_aborted = marker.outcome == Outcome::Aborted;
            self.hidden
                .retain(|_, owner| owner.take_if(|id| *id == producer.id).is_none() || is_aborted);
            return Ok(end);
        }
        if info.is_transactional {
            self.hidden
                .extend((base..end).map(|offset| (offset, Some(producer.id))));
        }
        if let Some(sequence) = producer.base_sequence {
            require(
                "S19 a producer's batch is committed twice or out of order",
                || sequence.get() >= known.1,
            )?;
            known.1 = sequence.get() + info.records;
        }
        Ok(end)
    }

    /// Checks a value that a client was told about. For a memory topic, the first such value is the reference.
    pub(in crate::swarm) fn witness(
        &mut self,
        offset: u64,
        value: &[u8],
    ) -> Result<(), &'static str> {
        if self
            .delays
            .as_ref()
            .is_some_and(|all| all.is_ending(offset))
        {
            return Ok(());
        }
        let known = self
            .values
            .entry(offset)
            .or_insert_with(|| Bytes::copy_from_slice(value));
        require("S7 an offset has two values", || known == value)
    }

    /// Whether the record belongs to an open or aborted transaction, was parked, or is a note.
    pub(in crate::swarm) fn is_hidden(&self, offset: u64) -> bool {
        self.hidden.contains_key(&offset) || self.is_parked(offset)
    }

    pub(in crate::swarm) fn is_parked(&self, offset: u64) -> bool {
        self.delays
            .as_ref()
            .is_some_and(|all| all.is_hidden(offset))
    }

    pub(in crate::swarm) fn first_undecided(&self) -> Option<u64> {
        self.hidden
            .iter()
            .find_map(|(offset, owner)| owner.map(|_| *offset))
    }
}
