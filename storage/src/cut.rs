//! The file work of a truncation that reaches into segments.
//!
//! Owns: [`CutJob`]: splitting a segment, copying a committed suffix to quarantine, and rebuilding the producers.
//! Never: changes a segment or writes the manifest. The result counts only once the manifest has it.
//! Invariants: a segment still ends after a whole group (I1, I12). Unreadable bytes never fail a job.
//! Source: docs/design/storage.md#cuts, ADR-0035.

mod groups;

use model::ids::TopicPartition;
use model::offset::Offset;

use crate::compact::Source;
use crate::disk::{Disk, IoError, Workshop};
use crate::format::Uid;
use crate::format::layout::{cut_path, segment_path};
use crate::format::segment::FIRST_GROUP_POSITION;
use crate::ids::LogId;
use crate::log::SealedSegment;
use crate::log::index::SparseIndex;
use crate::log::producers::ProducerTable;
use crate::recovery::replay::Run;
use crate::recovery::rescue::write_segment;
use groups::Groups;

/// The size of one write to quarantine.
const WRITE_BYTES: usize = 1 << 20;

/// One truncation of a log whose batches are all in sealed segments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CutJob {
    pub(crate) log: LogId,
    pub(crate) tp: TopicPartition,
    pub(crate) log_start: Offset,
    pub(crate) floor: Offset,
    pub(crate) to: Offset,
    /// All segments, oldest first.
    pub(crate) sources: Vec<Source>,
    /// The index of the segment that holds `to`, if it is in memory.
    pub(crate) index: Option<SparseIndex>,
    pub(crate) keeps_suffix: bool,
    pub(crate) rebuilds_producers: bool,
    /// The uid of the new files.
    pub(crate) uid: Uid,
    pub(crate) now_ms: i64,
}

/// The result of a [`CutJob`].
#[derive(Debug, Default)]
pub struct CutResult {
    /// The new log end. It is below the requested offset if that is inside a batch.
    pub(crate) upto: Offset,
    /// The whole groups that remain of the segment with the cut.
    pub(crate) shortened: Option<SealedSegment>,
    /// A new segment with the batches that remain of the group with the cut.
    pub(crate) rest: Option<SealedSegment>,
    /// The producers at the cut, if they were rebuilt.
    pub(crate) producers: Option<ProducerTable>,
}

impl CutJob {
    /// Does the work.
    ///
    /// # Errors
    /// A write failed or the device is full. The new files are removed.
    pub fn run<W: Workshop>(&self, disk: &mut W) -> Result<Box<CutResult>, IoError> {
        debug_assert!(
            self.sources.is_sorted_by_key(|source| source.base),
            "batches are read in order"
        );
        let path = cut_path(self.tp, self.to, &self.uid);
        let result = self
            .copy_suffix(disk, &path)
            .and_then(|()| self.split(disk));
        if result.is_err() {
            // The next attempt makes a complete copy.
            disk.remove(&path).ok();
        }
        let mut result = result?;
        assert!(result.upto <= self.to, "no batch from the cut on remains");
        if self.rebuilds_producers {
            result.producers = Some(self.rebuild_producers(disk)?);
        }
        Ok(Box::new(result))
    }

    fn copy_suffix<W: Workshop>(&self, disk: &mut W, path: &str) -> Result<(), IoError> {
        if !self.keeps_suffix {
            return Ok(());
        }
        let from = self.to.max(self.log_start);
        let mut bytes = Vec::new();
        for source in self.sources.iter().filter(|source| source.upto > from) {
            let mut groups = Groups::new(self.tp, source);
            while let Some(group) = groups.next(disk)? {
                if group.place.upto > from {
                    let items = groups.read(disk, &group)?.items;
                    let cut = items
                        .iter()
                        .filter(|item| item.read.info.last_offset() >= from);
                    cut.for_each(|item| bytes.extend_from_slice(&item.bytes));
                }
                if bytes.len() >= WRITE_BYTES {
                    disk.append(path, &std::mem::take(&mut bytes))?;
                }
            }
        }
        disk.append(path, &bytes)?;
        disk.finish(path)
    }

    fn split<D: Disk>(&self, disk: &mut D) -> Result<CutResult, IoError> {
        let mut result = CutResult {
            upto: self.to,
            ..CutResult::default()
        };
        let holds_cut =
            |source: &&Source| source.base.max(self.log_start) < self.to && self.to < source.upto;
        let Some(source) = self.sources.iter().find(holds_cut) else {
            // The cut is between two segments, in a hole, or at the log start.
            return Ok(result);
        };
        let mut found = (None, Run::default());
        if let Some(index) = &self.index {
            found = self.find_cut(disk, source, index.well_before(self.to))?;
        }
        if found.0.is_none() {
            found = self.find_cut(
                disk,
                source,
                SparseIndex::new(source.base, FIRST_GROUP_POSITION),
            )?;
        }
        let (shortened, mut run) = found;
        while let Some(item) = run
            .items
            .pop_if(|item| item.read.info.last_offset() >= self.to)
        {
            result.upto = item.read.info.base_offset.max(self.log_start);
        }
        if result.upto == self.log_start {
            return Ok(result);
        }
        result.shortened = shortened;
        if let Some(first) = run.items.first() {
            let path = segment_path(self.tp, first.read.info.base_offset, &self.uid);
            let written = write_segment(
                disk,
                (self.log, self.tp),
                &run,
                (self.uid, source.created_ms),
            );
            if written.is_err() {
                // A file that cannot be removed now is an orphan, which a later start removes.
                disk.remove(&path).ok();
            }
            result.rest = Some(written?);
        }
        Ok(result)
    }

    /// Continues `index` up to the cut. Returns the segment that ends there, and the batches of the group with the cut.
    fn find_cut<D: Disk>(
        &self,
        disk: &D,
        source: &Source,
        mut index: SparseIndex,
    ) -> Result<(Option<SealedSegment>, Run), IoError> {
        let mut groups = Groups::new(self.tp, source);
        groups.skip(&index);
        let (mut last, mut run) = (None, Run::default());
        while let Some(group) = groups
            .next(disk)?
            .filter(|group| group.place.base < self.to)
        {
            if group.place.upto > self.to {
                run = groups.read(disk, &group)?;
                break;
            }
            index.push(group.place);
            last = Some(group.header);
        }
        assert!(
            last.is_none() || index.end() <= source.valid_end,
            "a cut never lengthens a segment (I12)"
        );
        let timestamps = index.entries().iter().map(|entry| entry.max_timestamp);
        let max_timestamp = timestamps.max().unwrap_or(-1);
        let shortened = last.map(|last| SealedSegment {
            uid: source.uid,
            path: segment_path(self.tp, source.base, &source.uid),
            base: source.base,
            upto: index.upto(),
            clean_upto: source.clean_upto.map(|upto| upto.min(index.upto())),
            epoch: last.last_epoch,
            valid_end: index.end(),
            zeroed_upto: index.end(),
            chain_after: last.chain_after,
            max_timestamp,
            groups: last.number + 1,
            created_ms: source.created_ms,
            index: Some(index),
        });
        Ok((shortened, run))
    }

    fn rebuild_producers<D: Disk>(&self, disk: &D) -> Result<ProducerTable, IoError> {
        debug_assert!(
            self.log_start <= self.floor,
            "only committed records were deleted"
        );
        let mut table = ProducerTable::default();
        table.keep_undo_from(self.to);
        for source in self.sources.iter().filter(|source| source.base < self.to) {
            let mut groups = Groups::new(self.tp, source);
            while let Some(group) = groups
                .next(disk)?
                .filter(|group| group.place.base < self.to)
            {
                let batches = groups
                    .read(disk, &group)?
                    .items
                    .into_iter()
                    .map(|item| item.read);
                for batch in batches.filter(|batch| batch.info.last_offset() < self.to) {
                    table.record(
                        self.now_ms,
                        (batch.info.base_offset, &batch.info),
                        batch.marker,
                    );
                }
                table.transactions_mut().reveal_markers(self.floor);
            }
        }
        Ok(table)
    }
}
