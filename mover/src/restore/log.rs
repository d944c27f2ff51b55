//! One restored log.
//!
//! Owns: its segments, its manifest records and its open transactions.
//! Never: changes the offset, the epoch or the bytes of a batch.
//! Invariants: the chain hash runs through all segments; no transaction is open at the end.
//! Source: docs/backup.md#after-a-restore, KIP-98.

use std::collections::BTreeMap;

use model::batch::{BatchInfo, Marker, Outcome, stamp_offset_epoch};
use model::ids::{ProducerEpoch, ProducerId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};
use storage::LogId;
use storage::format::layout::segment_path;
use storage::format::manifest::Record;
use storage::format::segment::SegmentHeader;

use super::Target;
use crate::Error;
use crate::segment::NewSegment;

pub(super) struct NewLog<'t> {
    target: &'t mut Target,
    log: LogId,
    tp: TopicPartition,
    start: Offset,
    end: Offset,
    chain: u64,
    epoch: Option<LeaderEpoch>,
    open: Option<NewSegment>,
    /// Producers in a transaction, with the epoch and the timestamp of their last batch.
    undecided: BTreeMap<ProducerId, (ProducerEpoch, i64)>,
    records: Vec<Record>,
}

impl<'t> NewLog<'t> {
    pub(super) fn new(target: &'t mut Target, tp: TopicPartition, start: u64) -> Self {
        let (log, start) = (LogId(target.next_log), Offset::new(start));
        target.next_log += 1;
        let records = vec![
            Record::LogCreate { log, tp },
            Record::LogStart { log, offset: start },
        ];
        Self {
            target,
            log,
            tp,
            start,
            end: start,
            chain: 0,
            epoch: None,
            open: None,
            undecided: BTreeMap::new(),
            records,
        }
    }

    pub(super) fn push(&mut self, info: &BatchInfo, batch: &[u8]) -> Result<(), Error> {
        // A segment of an earlier backup may begin with records that were deleted since.
        if info.end_offset() <= self.start {
            return Ok(());
        }
        let (log, tp, base) = (self.log, self.tp, info.base_offset);
        if let Some(epoch) = info.leader_epoch.filter(|epoch| Some(*epoch) > self.epoch) {
            self.epoch = Some(epoch);
            self.records.push(Record::EpochStart {
                log,
                epoch,
                start: base,
            });
        }
        if let Some(producer) = info.producer.filter(|_| info.is_transactional) {
            match info.is_control {
                true => self.undecided.remove(&producer.id),
                false => self
                    .undecided
                    .insert(producer.id, (producer.epoch, info.max_timestamp)),
            };
        }
        self.end = info.end_offset();
        if let Some(segment) = &mut self.open {
            return segment.push(info, batch);
        }
        let (uid, created_ms) = (
            self.target.prng.bytes16(),
            self.target.superblock.created_ms,
        );
        self.records.push(Record::SegmentAdd {
            log,
            uid,
            base,
            created_ms,
        });
        let header = SegmentHeader {
            uid,
            tp,
            base,
            created_ms,
            log,
            flags: 0,
        };
        let path = self.target.path.join(segment_path(tp, base, &uid));
        self.open
            .insert(NewSegment::create(path, &header, self.chain)?)
            .push(info, batch)
    }

    pub(super) fn finish_segment(&mut self) -> Result<(), Error> {
        if let Some(entry) = self.open.take().map(NewSegment::finish).transpose()? {
            self.chain = entry.chain;
            self.records.push(Record::SegmentSeal {
                log: self.log,
                uid: entry.uid.0,
                valid_end: entry.bytes,
                upto: self.end,
                chain_after: entry.chain,
                max_timestamp: entry.newest_ms,
                groups: entry.groups,
            });
        }
        Ok(())
    }

    /// Aborts the open transactions: no coordinator knows them, so they would block readers for ever.
    pub(super) fn finish(mut self) -> Result<Vec<Record>, Error> {
        let abort = Marker {
            outcome: Outcome::Aborted,
            coordinator_epoch: 0,
        };
        while let Some((producer, (epoch, time_ms))) = self.undecided.pop_first() {
            let mut marker = abort.build(producer, epoch, time_ms);
            stamp_offset_epoch(&mut marker, self.end, self.epoch.unwrap_or_default());
            let info =
                BatchInfo::parse(&marker).map_err(|why| Error::damaged(&self.target.path, why))?;
            self.push(&info, &marker)?;
        }
        self.finish_segment()?;
        Ok(self.records)
    }
}
