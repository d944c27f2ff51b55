//! Copying one log up to the end that the cut gives it.
//!
//! Owns: the decision to continue earlier segments; gaps; the partition's `root`.
//! Never: joins segments from before and after a compaction: a tombstone or a marker could be missing between them.
//! Invariants: the segments reach from `start` to `next` without a gap.
//! Source: ADR-0032.

use std::path::PathBuf;

use model::batch::{BatchBuilder, BatchError, BatchInfo, Batches, stamp_offset_epoch};
use model::ids::TopicPartition;
use model::limits::http::BACKUP_READ_BYTES_MAX;
use model::offset::{LeaderEpoch, Offset};
use storage::format::chain;

use super::{Bounds, Piece, Run, Source};
use crate::folder::ROOT;
use crate::format::{Document as _, Entry, Id, Root};
use crate::segment::{NewSegment, saved_header};
use crate::{Error, files};

/// Offsets that one empty batch stands for at most; its header counts them in 31 bits.
const GAP_MAX: u32 = 1 << 30;

pub(super) struct LogCopy<'r, 'a, S> {
    run: &'r mut Run<'a, S>,
    topic: &'r str,
    tp: TopicPartition,
    bounds: Bounds,
    next: u64,
    /// The leader epoch of the batch before `next`.
    epoch: Option<LeaderEpoch>,
    root: Root,
    open: Option<NewSegment>,
}

impl<'r, 'a, S: Source> LogCopy<'r, 'a, S> {
    pub(super) fn new(
        run: &'r mut Run<'a, S>,
        (topic, tp): (&'r str, TopicPartition),
        bounds: Bounds,
    ) -> Self {
        let root = Root {
            compacted_upto: bounds.compacted_upto,
            ..Root::default()
        };
        Self {
            run,
            topic,
            tp,
            bounds,
            next: bounds.start,
            epoch: None,
            root,
            open: None,
        }
    }

    /// Returns the log start and the root; `None` if the topic was deleted.
    pub(super) fn save(mut self) -> Result<Option<(u64, Root)>, S::Error> {
        if !self.run.request.is_full {
            self.resume()?;
        }
        while self.next < self.bounds.end {
            let Some(piece) = self.read(self.next, BACKUP_READ_BYTES_MAX)? else {
                return Ok(None);
            };
            match piece.log_start > self.next {
                true => self.restart_at(piece.log_start.min(self.bounds.end)),
                false => self.take(&piece.batches)?,
            }
        }
        self.finish_segment()?;
        if !self.root.segments.is_empty() {
            // Retention may have shortened it although nothing was added.
            files::put(&self.root_path(), &self.root.encode())?;
        }
        Ok(Some((self.bounds.start, self.root)))
    }

    fn read(&mut self, offset: u64, bytes: u32) -> Result<Option<Piece>, S::Error> {
        self.run
            .source
            .read((self.topic, self.tp.partition.get()), offset, bytes)
    }

    /// Continues the saved segments if the log still has their last batch. It may not: a crash cuts a topic that is
    /// durable only in memory, and a disk can be rolled back.
    fn resume(&mut self) -> Result<(), S::Error> {
        let Some(root) = self.reusable_root() else {
            return Ok(());
        };
        let (Some((offset, _)), Some(newest)) = (root.last, root.segments.last()) else {
            return Ok(());
        };
        let piece = self.read(offset.max(self.bounds.start), 1)?;
        let found = piece.and_then(|piece| BatchInfo::parse(&piece.batches).ok());
        if let Some(info) = found.filter(|info| root.last == Some(fingerprint(info))) {
            (self.next, self.epoch) = (newest.upto, info.leader_epoch);
            self.root = root;
        }
        Ok(())
    }

    fn reusable_root(&self) -> Option<Root> {
        let Bounds {
            start,
            end,
            compacted_upto,
        } = self.bounds;
        let mut root = Root::decode(&files::read(&self.root_path()).ok()?).ok()?;
        root.segments.retain(|one| one.upto > start);
        let is_there = |one: &Entry| {
            let path = self
                .run
                .writing
                .folder
                .segment_path(self.tp, one.from, one.uid);
            path.metadata().is_ok_and(|file| file.len() == one.bytes)
        };
        let is_reusable = root.segments.first()?.from <= start
            && root.segments.last()?.upto <= end
            && (compacted_upto == root.compacted_upto || compacted_upto <= start)
            && root.segments.iter().all(is_there);
        is_reusable.then_some(root)
    }

    /// Retention has overtaken the copy. A log has no holes, so the records before the gap go too.
    fn restart_at(&mut self, start: u64) {
        (self.bounds.start, self.next) = (start, start);
        (self.open, self.root.last) = (None, None);
        self.root.segments.clear();
    }

    fn take(&mut self, batches: &[u8]) -> Result<(), Error> {
        let end = self.bounds.end;
        if batches.is_empty() {
            return self.fill(end);
        }
        for batch in Batches::new(batches) {
            let (info, batch) = batch.map_err(malformed)?;
            let (from, upto) = (info.base_offset.get(), info.end_offset().get());
            self.epoch = self.epoch.or(info.leader_epoch);
            self.fill(from.min(end))?;
            if self.next == end {
                break;
            }
            // The log start may lie inside the first batch.
            let is_first = self.open.is_none() && self.root.segments.is_empty();
            if upto > end || upto <= self.next || (from < self.next && !is_first) {
                return Err(Error::BadAnswer(format!(
                    "offsets {from} to {upto} do not follow {} in `{}`",
                    self.next, self.topic
                )));
            }
            self.root.last = Some(fingerprint(&info));
            self.push(&info, batch)?;
        }
        Ok(())
    }

    /// Empty batches stand for the records that compaction has removed.
    fn fill(&mut self, upto: u64) -> Result<(), Error> {
        while self.next < upto {
            let count = u32::try_from(upto - self.next)
                .unwrap_or(GAP_MAX)
                .min(GAP_MAX);
            let mut empty = BatchBuilder::new(-1).reaching(count - 1).build();
            stamp_offset_epoch(
                &mut empty,
                Offset::new(self.next),
                self.epoch.unwrap_or_default(),
            );
            self.push(&BatchInfo::parse_header(&empty).map_err(malformed)?, &empty)?;
        }
        Ok(())
    }

    fn push(&mut self, info: &BatchInfo, batch: &[u8]) -> Result<(), Error> {
        let segment = match &mut self.open {
            Some(segment) => segment,
            None => {
                let (from, uid) = (info.base_offset.get(), Id(self.run.prng.bytes16()));
                let path = self.run.writing.folder.segment_path(self.tp, from, uid);
                self.open.insert(NewSegment::create(
                    path,
                    &saved_header(self.tp, from, uid),
                    0,
                )?)
            }
        };
        segment.push(info, batch)?;
        (self.next, self.epoch) = (info.end_offset().get(), info.leader_epoch);
        // Compaction relies on a last batch with records to lead readers to the end of a segment.
        if segment.bytes() >= self.run.request.segment_bytes && !info.is_empty() {
            self.finish_segment()?;
            files::put(&self.root_path(), &self.root.encode())?;
        }
        Ok(())
    }

    fn finish_segment(&mut self) -> Result<(), Error> {
        if let Some(segment) = self.open.take() {
            let entry = segment.finish()?;
            self.run.copied_bytes += entry.bytes;
            self.root.segments.push(entry);
        }
        Ok(())
    }

    fn root_path(&self) -> PathBuf {
        self.run.writing.folder.partition_path(self.tp).join(ROOT)
    }
}

fn fingerprint(info: &BatchInfo) -> (u64, u64) {
    (info.base_offset.get(), chain::extend_stamped(0, info))
}

fn malformed(error: BatchError) -> Error {
    Error::BadAnswer(error.to_string())
}
