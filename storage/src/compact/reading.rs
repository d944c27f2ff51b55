//! Reading an old segment in pieces of whole groups.
//!
//! Owns: [`Reading`], [`Piece`].
//! Never: continues after a corrupt group.
//! Invariants: every group was verified against its place and its checksum.
//! Source: docs/design/storage.md#layout.

use std::ops::Range;

use model::batch::BatchInfo;
use model::limits::BLOCK_BYTES;

use super::{Job, Progress, Source, damaged};
use crate::disk::{Disk, IoError};
use crate::format::layout::segment_path;
use crate::format::segment::{FIRST_GROUP_POSITION, GROUP_HEADER_BYTES, GroupHeader};

/// Bytes read at once, unless a group is longer.
const PIECE_BYTES: usize = 1 << 20;

/// A cursor in a segment.
pub(super) struct Reading<'s> {
    source: &'s Source,
    progress: &'s Progress,
    path: String,
    position: u64,
}

/// Some groups of a segment.
pub(super) struct Piece {
    bytes: Vec<u8>,
    batches: Vec<(BatchInfo, Range<usize>)>,
    /// Chain hash before the first of them.
    pub(super) chain_before: u64,
}

impl Piece {
    /// Every batch, in order.
    pub(super) fn batches(&self) -> impl Iterator<Item = (BatchInfo, &[u8])> {
        let bytes = |range: &Range<usize>| self.bytes.get(range.clone()).unwrap_or_default();
        let batches = self.batches.iter();
        batches.map(move |(info, range)| (*info, bytes(range)))
    }
}

impl<'s> Reading<'s> {
    /// Starts at the first group.
    pub(super) fn new(job: &'s Job, source: &'s Source) -> Self {
        Self {
            source,
            progress: &job.progress,
            path: segment_path(job.tp, source.base, &source.uid),
            position: FIRST_GROUP_POSITION,
        }
    }

    /// The next groups; `None` at the end.
    pub(super) fn next<D: Disk>(&mut self, disk: &D) -> Result<Option<Piece>, IoError> {
        assert!(
            self.position.is_multiple_of(BLOCK_BYTES as u64),
            "a piece starts at a group"
        );
        let left = self.source.valid_end.saturating_sub(self.position);
        let left = usize::try_from(left).unwrap_or(usize::MAX);
        if left == 0 {
            return Ok(None);
        }
        let mut bytes = disk.read(&self.path, self.position, left.min(PIECE_BYTES))?;
        let (first, len) = GroupHeader::peek(&bytes)?;
        if len > bytes.len() {
            bytes = disk.read(&self.path, self.position, len.min(left))?;
        }
        let (mut at, mut batches) = (0, Vec::new());
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            // A group that ends beyond this piece is read again with the next one.
            let is_whole = GroupHeader::peek(rest).is_ok_and(|(_, len)| len <= rest.len());
            if !is_whole && at > 0 {
                break;
            }
            let position = self.position + at as u64;
            let group = GroupHeader::decode(rest, &self.source.uid, position)?;
            batches.extend(split(group.payload, at + GROUP_HEADER_BYTES)?);
            at += group.len;
        }
        if at == 0 {
            return Err(damaged());
        }
        self.position += at as u64;
        assert!(
            self.position <= self.source.valid_end,
            "compaction reads nothing after the seal (I12)"
        );
        let remaining = self.progress.remaining().saturating_sub(at as u64);
        self.progress.set_remaining(remaining);
        Ok(Some(Piece {
            bytes,
            batches,
            chain_before: first.chain_before,
        }))
    }
}

/// The batches of a payload that begins at `start`.
fn split(payload: &[u8], start: usize) -> Result<Vec<(BatchInfo, Range<usize>)>, IoError> {
    let (mut rest, mut at, mut found) = (payload, start, Vec::new());
    while !rest.is_empty() {
        let info = BatchInfo::parse_header(rest)?;
        rest = rest.get(info.len()..).ok_or_else(damaged)?;
        found.push((info, at..at + info.len()));
        at += info.len();
    }
    debug_assert!(at == start + payload.len(), "the batches fill the payload");
    Ok(found)
}
