//! Verifying a block that was read from a segment.
//!
//! Owns: the split of a block into valid batches and holes.
//! Never: trusts a group with the wrong segment uid, position or checksum.
//! Invariants: every offset of the block ends up in a valid batch or in a hole.
//! Source: docs/design/recovery.md#damage.

use bytes::Bytes;
use model::batch::BatchInfo;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;

use crate::cache::{CachedBatch, CachedBlock};
use crate::format::Uid;
use crate::format::segment::{GROUP_HEADER_BYTES, GroupHeader, SegmentGroup};
use crate::log::index::IndexBlock;
use crate::log::state::Hole;

/// The valid batches and the holes of a block.
#[derive(Debug, Default)]
pub(crate) struct VerifiedBlock {
    pub(crate) blocks: Vec<CachedBlock>,
    pub(crate) holes: Vec<Hole>,
}

/// Splits a block into verified groups and holes.
pub(crate) fn verify_block(
    bytes: &Bytes,
    uid: &Uid,
    block: &IndexBlock,
    log_end: Offset,
) -> VerifiedBlock {
    let mut verified = VerifiedBlock::default();
    let mut run = CachedBlock::default();
    let (mut at, mut next) = (0, block.base);
    while next < block.upto {
        let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) else {
            // The read failed or ended early. The remaining offsets become a hole.
            break;
        };
        let position = block.position + at as u64;
        match group_at(rest, uid, position, next) {
            Some(group) => {
                let first = group.header.first;
                if first > next {
                    verified.end_run(&mut run);
                    verified.holes.push(Hole {
                        from: next,
                        upto: first,
                    });
                }
                let start = at + GROUP_HEADER_BYTES;
                let payload = bytes.slice(start..start + group.payload.len());
                push_group(&mut run, payload, log_end);
                next = group.header.last.next();
                at += group.len;
            }
            None => at += BLOCK_BYTES,
        }
    }
    verified.end_run(&mut run);
    if next < block.upto {
        verified.holes.push(Hole {
            from: next,
            upto: block.upto,
        });
    }
    debug_assert!(
        verified.holes.iter().all(|hole| hole.from < hole.upto),
        "only a real loss causes a second read"
    );
    verified
}

impl VerifiedBlock {
    fn end_run(&mut self, run: &mut CachedBlock) {
        let run = std::mem::take(run);
        if run.base().is_some() {
            self.blocks.push(run);
        }
    }
}

/// The group at the front of `bytes` if it is whole, in its place, and not older than `next`.
fn group_at<'a>(
    bytes: &'a [u8],
    uid: &Uid,
    position: u64,
    next: Offset,
) -> Option<SegmentGroup<'a>> {
    debug_assert!(
        position.is_multiple_of(BLOCK_BYTES as u64),
        "groups are searched at block borders"
    );
    let group = GroupHeader::decode(bytes, uid, position).ok()?;
    let is_new = group.header.first >= next;
    (is_new && has_dense_batches(&group)).then_some(group)
}

/// Whether the batches match the header's count and cover its offsets without a gap. With a valid checksum, only a writer's
/// bug fails this.
fn has_dense_batches(group: &SegmentGroup<'_>) -> bool {
    let (mut rest, mut next, mut batches) = (group.payload, group.header.first, 0_u32);
    while !rest.is_empty() {
        let Ok(info) = BatchInfo::parse_header(rest) else {
            // The bytes come from disk and may be anything.
            return false;
        };
        let Some(after) = rest.get(info.len()..) else {
            // The batch claims to be longer than the payload.
            return false;
        };
        if info.base_offset != next {
            return false;
        }
        next = info.last_offset().next();
        batches += 1;
        rest = after;
    }
    next == group.header.last.next() && batches == group.header.batches
}

/// Adds the batches of a verified payload.
fn push_group(run: &mut CachedBlock, payload: Bytes, log_end: Offset) {
    let piece = run.push_piece(payload.clone());
    let mut start = 0;
    while let Some(rest) = payload.get(start..).filter(|rest| !rest.is_empty()) {
        let Ok(info) = BatchInfo::parse_header(rest) else {
            invariant!("`has_dense_batches` has parsed every batch");
        };
        run.push_batch(CachedBatch {
            base: info.base_offset,
            last: info.last_offset(),
            max_timestamp: info.max_timestamp,
            piece,
            start,
            // A mirrored log can end in an empty batch. Consumers need that batch to reach the end.
            end: match info.is_empty() && info.end_offset() < log_end {
                true => start,
                false => start + info.len(),
            },
        });
        start += info.len();
    }
    debug_assert!(
        start == payload.len(),
        "verified batches fill their payload"
    );
}
