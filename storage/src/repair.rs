//! The file work of a repair: a new segment from the intact groups of an old one and the batches of another replica.
//!
//! Owns: [`RepairJob`], which travels between a core and a helper thread until the new file is complete.
//! Never: changes a segment or writes the manifest. The new file counts only once the manifest names it.
//! Invariants: the offsets of the new segment are dense. Each step reads and writes a few MiB at most.
//! Source: docs/design/healing.md#repair, ADR-0045.

use bytes::Bytes;
use model::batch::{BatchInfo, Batches};
use model::ids::TopicPartition;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::{LeaderEpoch, Offset};

use crate::compact::Source;
use crate::compact::output::{Origin, Output};
use crate::disk::{Disk, IoError, Workshop};
use crate::format::Uid;
use crate::format::layout::{parse_snapshot, partition_dir, segment_path};
use crate::format::segment::{FIRST_GROUP_POSITION, GROUP_HEADER_BYTES, GroupHeader};
use crate::ids::LogId;
use crate::log::{SealedSegment, is_filler};
use crate::recovery::stream::FileStream;

/// The bytes of the old file that one step reads, unless a group is longer. Truncations wait for the same thread.
const STEP_BYTES: u64 = 4 << 20;

/// The range that a repair writes again, and what is known about its borders.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) log: LogId,
    pub(crate) tp: TopicPartition,
    pub(crate) base: Offset,
    pub(crate) upto: Offset,
    /// The damaged or missing segment. There is none if the range lies between segments.
    pub(crate) old: Option<Source>,
    pub(crate) chain_before: Option<u64>,
    pub(crate) chain_after: Option<u64>,
    /// The file of the next segment. Its first group has the chain hash that this range must end with.
    pub(crate) successor: Option<String>,
    /// Whether the chain hashes at both borders must match. They cannot if a replica may have compacted the range.
    pub(crate) is_strict: bool,
    /// How far this replica has compacted, or zero if that is below the range.
    pub(crate) clean_upto: Offset,
    pub(crate) segment_bytes: u64,
    pub(crate) uid: Uid,
    pub(crate) created_ms: i64,
}

/// What a job needs next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// Another step.
    Copying,
    /// The batches of another replica, up to this offset.
    Lacking(Offset),
    /// The last step, which completes the file.
    Filled,
    /// Nothing, because the batches of the other replica contradict their neighbours.
    Contradicted,
}

/// What the new segment holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) has_producers: bool,
    pub(crate) has_transactions: bool,
    /// Whether compaction or a deletion has removed records.
    is_thinned: bool,
    /// Whether the chain hashes prove that these are the batches that were lost.
    pub(crate) is_original: bool,
}

/// One repair between two steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepairJob {
    pub(crate) span: Span,
    pub(crate) stage: Stage,
    pub(crate) contents: Contents,
    pub(crate) log_start: Offset,
    /// Checked batches of another replica.
    pub(crate) patch: Bytes,
    pub(crate) removes_snapshots: bool,
    /// The new segment has the offsets below this one.
    next: Offset,
    /// The position of the next group in the old file.
    position: u64,
    output: Option<Output>,
}

/// The result of one step.
#[derive(Debug)]
pub enum RepairOutcome {
    /// The job goes on.
    Paused(Box<RepairJob>),
    /// The new segment is durable.
    Finished(Box<SealedSegment>),
}

/// A verified group of the old file.
struct Intact {
    header: GroupHeader,
    position: u64,
    payload: Vec<u8>,
}

impl RepairJob {
    pub(crate) fn new(span: Span) -> Box<Self> {
        assert!(span.base < span.upto, "a repair covers an offset");
        Box::new(Self {
            stage: Stage::Copying,
            contents: Contents::default(),
            log_start: span.base,
            patch: Bytes::new(),
            removes_snapshots: false,
            next: span.base,
            position: FIRST_GROUP_POSITION,
            output: None,
            span,
        })
    }

    /// Does one step.
    ///
    /// # Errors
    /// The device failed or is full. The new file is removed.
    pub fn run<W: Workshop>(&self, disk: &mut W) -> Result<RepairOutcome, IoError> {
        let mut job = Box::new(self.clone());
        let result = match self.stage {
            Stage::Copying | Stage::Lacking(_) => job.copy(disk).map(|()| None),
            Stage::Filled => job.finish(disk).map(Some),
            Stage::Contradicted => invariant!("a contradicted repair takes no step"),
        };
        if let (Err(_), Some(path)) = (&result, job.path()) {
            // A file that cannot be removed now is an orphan, which a later start removes.
            disk.remove(path).ok();
        }
        Ok(match result? {
            Some(made) => RepairOutcome::Finished(Box::new(made)),
            None => RepairOutcome::Paused(job),
        })
    }

    /// The first offset that the new segment still needs.
    pub(crate) fn needed(&self) -> Offset {
        self.next.max(self.log_start)
    }

    /// The new file, once it is begun.
    pub(crate) fn path(&self) -> Option<&str> {
        self.output.as_ref().map(Output::path)
    }

    /// The size of the new file so far.
    pub(crate) fn bytes(&self) -> u64 {
        self.output.as_ref().map_or(0, Output::len)
    }

    fn copy<W: Workshop>(&mut self, disk: &mut W) -> Result<(), IoError> {
        self.stage = self.copy_groups(disk)?;
        let is_large = self.span.old.is_none() && self.bytes() >= self.span.segment_bytes;
        if is_large && matches!(self.stage, Stage::Lacking(_)) {
            // The rest of a long gap is another repair.
            (self.span.upto, self.stage) = (self.next, Stage::Filled);
            (self.span.chain_after, self.span.successor) = (None, None);
        }
        if self.stage == Stage::Filled {
            self.compare_chain(disk);
        }
        self.output
            .as_mut()
            .map_or(Ok(()), |output| output.write_if_large(disk))
    }

    fn copy_groups<D: Disk>(&mut self, disk: &D) -> Result<Stage, IoError> {
        if let Stage::Lacking(upto) = self.stage
            && let Some(stage) = self.fill(upto)?
        {
            return Ok(stage);
        }
        let (groups, reached) = self.read_groups(disk)?;
        for group in groups {
            if let Some(stage) = self.fill(group.header.first)? {
                self.position = group.position;
                return Ok(stage);
            }
            if self.output.is_none() {
                self.span.chain_before = Some(group.header.chain_before);
            }
            for batch in Batches::new(&group.payload) {
                let (info, batch) = batch?;
                self.push(&info, batch)?;
            }
        }
        self.position = reached;
        match self.span.old.is_some_and(|old| reached < old.valid_end) {
            true => Ok(Stage::Copying),
            false => Ok(self.fill(self.span.upto)?.unwrap_or(Stage::Filled)),
        }
    }

    /// The next intact groups of the old file, and the position after them.
    fn read_groups<D: Disk>(&self, disk: &D) -> Result<(Vec<Intact>, u64), IoError> {
        let mut found = Vec::new();
        let Some(old) = self.span.old else {
            // Nothing of a gap is left.
            return Ok((found, self.position));
        };
        let path = segment_path(self.span.tp, old.base, &old.uid);
        let mut stream = match FileStream::open(disk, &path) {
            Err(IoError::NotFound) => return Ok((found, old.valid_end)),
            opened => opened?,
        };
        let end = old.valid_end.min(stream.len());
        let (mut position, mut next) = (self.position, self.next);
        while position < end.min(self.position + STEP_BYTES) {
            let head = GroupHeader::peek(stream.bytes(position, GROUP_HEADER_BYTES)?);
            let len = head.map_or(BLOCK_BYTES, |(_, len)| len);
            let group = GroupHeader::decode(stream.bytes(position, len)?, &old.uid, position);
            let Some(group) = group.ok().filter(|group| {
                group.header.first >= next
                    && group.header.last < old.upto
                    && end_of(group.payload, group.header.first) == Some(group.header.last.next())
            }) else {
                // The next group starts on a later block.
                position += BLOCK_BYTES as u64;
                continue;
            };
            next = group.header.last.next();
            found.push(Intact {
                header: group.header,
                position,
                payload: group.payload.to_vec(),
            });
            position += len as u64;
        }
        debug_assert!(
            next <= self.span.upto,
            "no group after the seal counts (I12)"
        );
        Ok((
            found,
            if position < end {
                position
            } else {
                old.valid_end
            },
        ))
    }

    /// Takes the offsets below `upto` from the patch. Returns the obstacle, if there is one.
    fn fill(&mut self, upto: Offset) -> Result<Option<Stage>, IoError> {
        debug_assert!(self.next <= upto, "no offset is written twice");
        if upto <= self.log_start {
            self.skip(upto, LeaderEpoch::ZERO)?;
        }
        let patch = if self.next < upto {
            self.patch.clone()
        } else {
            Bytes::new()
        };
        for (info, batch) in Batches::new(&patch).flatten() {
            if self.next >= upto || info.base_offset > self.needed() {
                break;
            }
            if info.end_offset() <= self.needed() {
                continue;
            }
            if self.output.is_none() && self.span.old.is_none() && self.next <= self.log_start {
                // The log may start inside its first batch.
                let base = if is_filler(&info) {
                    self.log_start
                } else {
                    info.base_offset
                };
                (self.span.base, self.next) = (base, base);
            }
            if self.next <= info.base_offset && info.end_offset() <= upto {
                self.skip(info.base_offset, LeaderEpoch::ZERO)?;
                self.push(&info, batch)?;
            } else if is_filler(&info) {
                // Each replica joins removed batches in its own way.
                self.skip(
                    info.end_offset().min(upto),
                    info.leader_epoch.unwrap_or_default(),
                )?;
            } else {
                return Ok(Some(Stage::Contradicted));
            }
        }
        Ok((self.next < upto).then_some(Stage::Lacking(upto)))
    }

    fn push(&mut self, info: &BatchInfo, batch: &[u8]) -> Result<(), IoError> {
        assert!(info.base_offset == self.next, "offsets are dense");
        self.contents.has_producers |= info.producer.is_some();
        self.contents.has_transactions |= info.is_transactional || info.is_control;
        self.contents.is_thinned |= info.records <= info.last_offset_delta;
        self.next = info.end_offset();
        self.output().push(batch)
    }

    /// Lets empty batches stand for the offsets below `upto`, which are deleted or compacted.
    fn skip(&mut self, upto: Offset, epoch: LeaderEpoch) -> Result<(), IoError> {
        let from = std::mem::replace(&mut self.next, upto);
        assert!(from <= upto, "offsets rise");
        if from == upto {
            return Ok(());
        }
        self.contents.is_thinned = true;
        self.output().skip_range(from..upto, epoch)
    }

    fn output(&mut self) -> &mut Output {
        let span = &self.span;
        self.output.get_or_insert_with(|| {
            let origin = Origin {
                log: span.log,
                tp: span.tp,
                base: span.base,
                chain: span.chain_before.unwrap_or(0),
                // Without a time, a tombstone only stays longer.
                seen: Vec::new(),
            };
            Output::new(origin, span.uid)
        })
    }

    /// Verifies the new batches against their neighbours.
    fn compare_chain<D: Disk>(&mut self, disk: &D) {
        assert!(self.next == self.span.upto, "every offset is there");
        let of_successor = self.span.successor.as_ref().and_then(|path| {
            let block = disk.read(path, FIRST_GROUP_POSITION, BLOCK_BYTES).ok()?;
            let (header, _) = GroupHeader::peek(&block).ok()?;
            (header.first == self.span.upto).then_some(header.chain_before)
        });
        let (computed, expected) = (
            self.output().chain(),
            self.span.chain_after.or(of_successor),
        );
        self.contents.is_original = expected == Some(computed);
        self.span.chain_after = expected.or(Some(computed));
        if self.span.is_strict
            && self.span.chain_before.is_some()
            && !self.contents.is_thinned
            && !self.contents.is_original
        {
            self.stage = Stage::Contradicted;
        }
    }

    fn finish<W: Workshop>(&mut self, disk: &mut W) -> Result<SealedSegment, IoError> {
        assert!(self.next == self.span.upto, "the seal covers no gap");
        if self.removes_snapshots {
            let dir = partition_dir(self.span.tp);
            for entry in disk.list(&dir)? {
                if parse_snapshot(&entry.name).is_some() {
                    disk.remove(&format!("{dir}/{}", entry.name))?;
                }
            }
        }
        let span = &self.span;
        let Some(chain_after) = span.chain_after else {
            invariant!("the chain was compared")
        };
        let (end, clean_upto) = (
            Source {
                uid: span.uid,
                base: span.base,
                upto: span.upto,
                clean_upto: None,
                valid_end: 0,
                chain_after,
                created_ms: span.created_ms,
            },
            span.clean_upto,
        );
        self.output().finish(disk, &end, clean_upto)
    }
}

/// The offset after the batches, if their checksums are right and they continue `next` without a gap.
fn end_of(batches: &[u8], mut next: Offset) -> Option<Offset> {
    for batch in Batches::new(batches) {
        let (info, _) = batch.ok().filter(|(info, _)| info.base_offset == next)?;
        next = next.checked_add(u64::from(info.last_offset_delta) + 1)?;
    }
    Some(next)
}
