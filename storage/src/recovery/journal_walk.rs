//! Reading one journal file from front to back.
//!
//! Owns: finding the groups of a lineage in a file, also after damage.
//! Never: decides whether a gap is a loss; `journal_scan` does.
//! Invariants: a valid group has the right lineage, block and checksums, and a rising sequence. Old groups in a reused file
//! are skipped.
//! Source: docs/design/recovery.md#verdicts.

use model::limits::BLOCK_BYTES;

use super::manifest_walk::BLOCK;
use super::stream::{FileStream, Unreadable, is_zero};
use crate::disk::{Disk, IoError};
use crate::format::Uid;
use crate::format::frame::{DecodedGroup, FRAME_BYTES, Frame, FrameKind};

/// The position of the first group in a journal file.
pub(crate) const FIRST_GROUP: u64 = BLOCK;

/// One observation of a walk.
#[derive(Debug)]
pub(crate) enum Met<'g> {
    /// The next valid group.
    Group {
        position: u64,
        group: DecodedGroup<'g>,
    },
    /// A block that should start the next group but does not. The walk continues after it.
    Invalid {
        position: u64,
        /// The header, if it alone is good and could be of the expected group.
        frame: Option<Frame>,
        /// The bytes from `position` on, with the header's length if the header is valid.
        bytes: &'g [u8],
        is_truncated: bool,
    },
    /// A misdirected write: a group of this lineage that belongs to another block. Its durability mark still counts.
    Misplaced { position: u64, frame: Frame },
}

/// The end of a walk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct WalkEnd {
    /// Position after the last valid group.
    pub(crate) end: u64,
    /// Sequence after the last valid group.
    pub(crate) next_seq: u64,
    /// Hash of the last valid group.
    pub(crate) last_hash: u64,
    /// Blocks that the device could not read.
    pub(crate) unreadable: Unreadable,
    /// Whether older groups of the lineage were met: the file was used before.
    pub(crate) is_recycled: bool,
    /// Bytes of the file.
    pub(crate) len: u64,
}

/// The start of a walk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WalkFrom {
    pub(crate) lineage: Uid,
    pub(crate) next_seq: u64,
    /// Hash that the first group must name, if it is known.
    pub(crate) last_hash: Option<u64>,
}

/// Walks a file; `visit` sees every valid group in rising sequence and the place where each run of valid
/// groups ends with bytes that are not zero.
pub(crate) fn walk_file<D: Disk>(
    disk: &D,
    path: &str,
    from: WalkFrom,
    mut visit: impl FnMut(Met<'_>),
) -> Result<WalkEnd, IoError> {
    let mut stream = FileStream::open(disk, path)?;
    let mut walk = WalkEnd {
        end: FIRST_GROUP,
        next_seq: from.next_seq,
        last_hash: from.last_hash.unwrap_or(0),
        unreadable: Unreadable::default(),
        is_recycled: false,
        len: stream.len(),
    };
    let mut expected_hash = from.last_hash;
    let mut position = FIRST_GROUP;
    let mut is_invalid = false;
    while position < stream.len() {
        let seen = classify_block(
            &mut stream,
            position,
            (&from.lineage, walk.next_seq, expected_hash),
        )?;
        let (frame, len) = match seen {
            kind @ (Look::Zero | Look::Old) => {
                walk.is_recycled |= matches!(kind, Look::Old);
                // Zeros also end the run, because the next group may have lost its predecessor.
                position += BLOCK;
                expected_hash = None;
                continue;
            }
            Look::Misplaced(frame) => {
                visit(Met::Misplaced { position, frame });
                (is_invalid, expected_hash) = (true, None);
                position += BLOCK;
                continue;
            }
            Look::Invalid => (None, BLOCK_BYTES),
            Look::Candidate { frame, len } => (Some(frame), len),
        };
        assert!(len >= BLOCK_BYTES, "the walk moves forward");
        let is_truncated = position.saturating_add(len as u64) > stream.len();
        let bytes = stream.bytes(position, len)?;
        // Only a candidate is decoded, because a valid group of another lineage would decode too.
        let decoded = frame.and_then(|_| Frame::decode(FrameKind::Journal, bytes).ok());
        match decoded {
            Some(group) => {
                debug_assert!(
                    group.frame.seq >= walk.next_seq,
                    "old groups of a reused file were skipped"
                );
                (walk.next_seq, walk.last_hash) = (group.frame.seq + 1, group.hash);
                expected_hash = Some(group.hash);
                visit(Met::Group { position, group });
                walk.end = position + len as u64;
                is_invalid = false;
            }
            None => {
                if !is_invalid || frame.is_some() {
                    visit(Met::Invalid {
                        position,
                        frame,
                        bytes,
                        is_truncated,
                    });
                }
                is_invalid = true;
                expected_hash = None;
            }
        }
        // A header that passes its checksum can be trusted about its length.
        position += len as u64;
    }
    walk.unreadable = stream.unreadable;
    Ok(walk)
}

/// The classification of a block.
enum Look {
    /// The header of a group that could be the next.
    Candidate {
        frame: Frame,
        len: usize,
    },
    Zero,
    /// A valid group header from an earlier use of the file.
    Old,
    /// A valid group header of another block.
    Misplaced(Frame),
    /// Anything else.
    Invalid,
}

fn classify_block<D: Disk>(
    stream: &mut FileStream<'_, D>,
    position: u64,
    (lineage, next_seq, expected_hash): (&Uid, u64, Option<u64>),
) -> Result<Look, IoError> {
    debug_assert!(
        position.is_multiple_of(BLOCK),
        "groups are searched at block borders"
    );
    let block = stream.bytes(position, BLOCK_BYTES)?;
    if is_zero(block) {
        return Ok(Look::Zero);
    }
    let peeked = block
        .get(..FRAME_BYTES)
        .map(|header| Frame::peek(FrameKind::Journal, header));
    let Some(Ok((frame, len))) = peeked else {
        // The block is torn or corrupt, or holds old payload.
        return Ok(Look::Invalid);
    };
    if frame.lineage != *lineage {
        return Ok(Look::Invalid);
    }
    if frame.block != position / BLOCK {
        return Ok(Look::Misplaced(frame));
    }
    let is_fork =
        frame.seq == next_seq && expected_hash.is_some_and(|hash| frame.prev_hash != hash);
    if frame.seq < next_seq || is_fork {
        return Ok(Look::Old);
    }
    Ok(Look::Candidate { frame, len })
}
