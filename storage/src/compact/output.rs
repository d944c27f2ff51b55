//! A new segment, group by group.
//!
//! Owns: [`Output`], the file of one new segment.
//! Never: holds more of it in memory than a few MiB.
//! Invariants: offsets are dense, because an empty batch stands for removed ones. The header is written last, so a file
//! without one is unfinished.
//! Source: docs/design/storage.md#layout, docs/design/storage.md#retention.

use std::ops::Range;

use model::batch::{BatchBuilder, BatchInfo, stamp_offset_epoch};
use model::ids::TopicPartition;
use model::limits::BLOCK_BYTES;
use model::offset::{LeaderEpoch, Offset};
use model::wire::Writer;

use super::Source;
use crate::disk::{IoError, Workshop};
use crate::format::compacted::{SEEN_MAX, Seen, encode_header};
use crate::format::layout::segment_path;
use crate::format::segment::{FIRST_GROUP_POSITION, GroupHeader, SegmentHeader};
use crate::format::{Uid, chain};
use crate::ids::LogId;
use crate::log::SealedSegment;
use crate::log::index::{IndexedGroup, SparseIndex};

/// Bytes of batches in one group, unless a single batch is larger.
const GROUP_BYTES: usize = 128 << 10;
/// The size of one write. Each write is flushed, so the device never has a large backlog.
const WRITE_BYTES: usize = 1 << 20;
/// The maximum number of offsets that one empty batch stands for.
const RUN_MAX: u64 = 1 << 30;
const _: () = assert!(
    RUN_MAX <= i32::MAX as u64,
    "a run fits the offset delta of a batch"
);

/// The start of a new segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) log: LogId,
    pub(crate) tp: TopicPartition,
    pub(crate) base: Offset,
    /// Chain hash before it.
    pub(crate) chain: u64,
    /// When its tombstones were first seen.
    pub(crate) seen: Vec<Seen>,
}

/// A range of offsets whose records were removed.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Run {
    from: Offset,
    upto: Offset,
    epoch: LeaderEpoch,
}

/// A segment that is being written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Output {
    origin: Origin,
    uid: Uid,
    path: String,
    /// Bytes in the file.
    written: u64,
    /// The bytes that are not written yet.
    buffer: Vec<u8>,
    run: Option<Run>,
    /// The group that is being filled, and its batches.
    group: Option<GroupHeader>,
    payload: Vec<u8>,
    chain: u64,
    groups: u64,
    first_epoch: LeaderEpoch,
    max_timestamp: i64,
    index: SparseIndex,
}

impl Output {
    /// Starts an empty segment.
    pub(crate) fn new(origin: Origin, uid: Uid) -> Self {
        Self {
            path: segment_path(origin.tp, origin.base, &uid),
            uid,
            written: 0,
            buffer: vec![0; 2 * BLOCK_BYTES],
            run: None,
            group: None,
            payload: Vec::new(),
            chain: origin.chain,
            groups: 0,
            first_epoch: LeaderEpoch::ZERO,
            max_timestamp: -1,
            index: SparseIndex::new(origin.base, FIRST_GROUP_POSITION),
            origin,
        }
    }

    /// Its file.
    pub(crate) fn path(&self) -> &str {
        &self.path
    }

    /// Bytes so far.
    pub(crate) fn len(&self) -> u64 {
        self.written + (self.buffer.len() + self.payload.len()) as u64
    }

    /// Adds a batch that stays.
    pub(crate) fn push(&mut self, batch: &[u8]) -> Result<(), IoError> {
        self.end_run()?;
        self.add(batch)
    }

    /// Leaves a batch out.
    pub(crate) fn skip(&mut self, info: &BatchInfo) -> Result<(), IoError> {
        let epoch = info.leader_epoch.unwrap_or_default();
        let upto = info.end_offset();
        if let Some(run) = &mut self.run
            && run.epoch == epoch
            && upto.get() - run.from.get() < RUN_MAX
        {
            run.upto = upto;
            return Ok(());
        }
        self.end_run()?;
        self.run = Some(Run {
            from: info.base_offset,
            upto,
            epoch,
        });
        Ok(())
    }

    /// Adds empty batches for a range of offsets.
    pub(crate) fn skip_range(
        &mut self,
        range: Range<Offset>,
        epoch: LeaderEpoch,
    ) -> Result<(), IoError> {
        assert!(self.run.is_none(), "a repair leaves no batch out");
        let mut from = range.start;
        while from < range.end {
            let upto = from
                .checked_add(RUN_MAX)
                .map_or(range.end, |upto| upto.min(range.end));
            self.run = Some(Run { from, upto, epoch });
            self.end_run()?;
            from = upto;
        }
        Ok(())
    }

    /// The chain hash after the batches so far.
    pub(crate) fn chain(&self) -> u64 {
        debug_assert!(self.run.is_none(), "the hash covers the empty batches");
        self.chain
    }

    fn end_run(&mut self) -> Result<(), IoError> {
        let Some(run) = self.run.take() else {
            // No batch was removed since the last one that stayed.
            return Ok(());
        };
        let last = run.upto.get() - run.from.get() - 1;
        let last = u32::try_from(last).unwrap_or(0);
        let mut empty = BatchBuilder::new(-1).reaching(last).build();
        stamp_offset_epoch(&mut empty, run.from, run.epoch);
        self.add(&empty)
    }

    fn add(&mut self, batch: &[u8]) -> Result<(), IoError> {
        assert!(
            self.run.is_none(),
            "the empty batch for removed offsets comes first"
        );
        let info = BatchInfo::parse_header(batch)?;
        if !self.payload.is_empty() && self.payload.len() + batch.len() > GROUP_BYTES {
            self.end_group();
        }
        let epoch = info.leader_epoch.unwrap_or_default();
        if self.groups == 0 && self.group.is_none() {
            self.first_epoch = epoch;
        }
        let (segment, number) = (self.uid, self.groups);
        let chain_before = self.chain;
        self.chain = chain::extend_stamped(self.chain, &info);
        let group = self.group.get_or_insert(GroupHeader {
            segment,
            number,
            block: 0,
            first: info.base_offset,
            last: info.base_offset,
            first_epoch: epoch,
            last_epoch: epoch,
            batches: 0,
            payload_len: 0,
            chain_before,
            chain_after: chain_before,
            max_timestamp: -1,
        });
        group.last = info.last_offset();
        group.last_epoch = epoch;
        group.batches += 1;
        group.chain_after = self.chain;
        group.max_timestamp = group.max_timestamp.max(info.max_timestamp);
        self.payload.extend_from_slice(batch);
        Ok(())
    }

    fn end_group(&mut self) {
        assert!(
            self.group.is_some() != self.payload.is_empty(),
            "a payload and its header exist together"
        );
        let Some(mut group) = self.group.take() else {
            // No batch was added since the last group.
            return;
        };
        let position = self.written + self.buffer.len() as u64;
        assert!(
            position.is_multiple_of(BLOCK_BYTES as u64),
            "a group starts on a block"
        );
        group.block = position / BLOCK_BYTES as u64;
        let crc = crc32c::crc32c(&self.payload);
        let mut header = Writer::default();
        let len = group.encode_into((self.payload.len(), crc), &mut header);
        let end = self.buffer.len() + len as usize;
        self.buffer.extend_from_slice(header.as_slice());
        self.buffer.append(&mut self.payload);
        self.buffer.resize(end, 0);
        self.index.push(IndexedGroup {
            base: group.first,
            upto: group.last.next(),
            position,
            end: position + u64::from(len),
            max_timestamp: group.max_timestamp,
        });
        self.max_timestamp = self.max_timestamp.max(group.max_timestamp);
        self.groups += 1;
    }

    /// Writes the buffer once it is large.
    pub(crate) fn write_if_large<W: Workshop>(&mut self, disk: &mut W) -> Result<(), IoError> {
        match self.buffer.len() >= WRITE_BYTES {
            true => self.write(disk),
            false => Ok(()),
        }
    }

    fn write<W: Workshop>(&mut self, disk: &mut W) -> Result<(), IoError> {
        assert!(
            self.buffer.len().is_multiple_of(BLOCK_BYTES),
            "direct I/O writes whole blocks"
        );
        disk.append(&self.path, &self.buffer)?;
        self.written += self.buffer.len() as u64;
        self.buffer.clear();
        Ok(())
    }

    /// Completes the file; `last` is the newest segment that it replaces.
    pub(crate) fn finish<W: Workshop>(
        &mut self,
        disk: &mut W,
        last: &Source,
        clean_upto: Offset,
    ) -> Result<SealedSegment, IoError> {
        self.end_run()?;
        self.end_group();
        self.write(disk)?;
        assert!(
            self.written == self.index.end(),
            "the header is written after the last group"
        );
        let header = SegmentHeader {
            uid: self.uid,
            tp: self.origin.tp,
            base: self.origin.base,
            created_ms: last.created_ms,
            log: self.origin.log,
            flags: 0,
        };
        assert!(
            self.origin.seen.len() <= SEEN_MAX,
            "the header drops no tombstone time"
        );
        let block = encode_header(&header, last.upto, &self.origin.seen);
        disk.write(&self.path, 0, &[block.as_slice(), &block].concat())?;
        disk.finish(&self.path)?;
        let index = SparseIndex::new(self.origin.base, FIRST_GROUP_POSITION);
        Ok(SealedSegment {
            uid: self.uid,
            path: self.path.clone(),
            base: self.origin.base,
            upto: last.upto,
            clean_upto: Some(clean_upto.min(last.upto)),
            epoch: self.first_epoch,
            valid_end: self.written,
            zeroed_upto: self.written,
            // The next segment continues the original chain hash.
            chain_after: last.chain_after,
            max_timestamp: self.max_timestamp,
            groups: self.groups,
            created_ms: last.created_ms,
            index: Some(std::mem::replace(&mut self.index, index)),
        })
    }
}
