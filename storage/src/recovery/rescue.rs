//! Rescuing journal batches that precede a hole into a segment of their own.
//!
//! Owns: creating one sealed segment from batches that live only in journals, or in a group that is cut.
//! Never: changes an existing file.
//! Invariants: the file is durable before the manifest names it (I5). The remaining tail is contiguous.
//! Source: docs/design/recovery.md#steps (step 8), docs/design/recovery.md#damage (holed logs).

use bytes::Bytes;
use model::ids::TopicPartition;
use model::invariant;
use model::limits::BLOCK_BYTES;

use super::manifest_open::flat;
use super::manifest_walk::BLOCK;
use super::replay::{Run, TailItem};
use crate::disk::{Disk, IoError};
use crate::format::Uid;
use crate::format::layout::segment_path;
use crate::format::manifest::Record;
use crate::format::segment::{FIRST_GROUP_POSITION, GroupHeader, GroupPayload, SegmentHeader};
use crate::ids::LogId;
use crate::log::SealedSegment;
use crate::log::index::{IndexedGroup, SparseIndex};

/// Bytes of batches in one group, unless a single batch is larger.
const GROUP_PAYLOAD_MAX: usize = 1 << 20;

/// Writes a run to a new segment.
pub(crate) fn write_segment<D: Disk>(
    disk: &mut D,
    (log, tp): (LogId, TopicPartition),
    run: &Run,
    (uid, now_ms): (Uid, i64),
) -> Result<SealedSegment, IoError> {
    let (Some(first), Some(last)) = (run.items.first(), run.items.last()) else {
        invariant!("replay keeps no empty run");
    };
    let base = first.read.info.base_offset;
    let path = segment_path(tp, base, &uid);
    let header = SegmentHeader {
        uid,
        tp,
        base,
        created_ms: now_ms,
        log,
        flags: 0,
    }
    .encode();
    let mut bytes = [header.as_slice(), header.as_slice()].concat();
    let mut index = SparseIndex::new(base, FIRST_GROUP_POSITION);
    let mut max_timestamp = -1;
    let mut groups = 0;
    for items in split_groups(&run.items) {
        let Some(group) = group_header(uid, groups, bytes.len() as u64, items) else {
            invariant!("`split_groups` makes no empty group");
        };
        // The batches come from damaged files, so the checksum is computed from every byte.
        let batches: Vec<&[u8]> = items.iter().map(|item| &*item.bytes).collect();
        let payload = GroupPayload::gathered(Bytes::from(batches.concat()));
        let position = bytes.len() as u64;
        bytes.extend(flat(&group.encode(payload)));
        index.push(IndexedGroup {
            base: group.first,
            upto: group.last.next(),
            position,
            end: bytes.len() as u64,
            max_timestamp: group.max_timestamp,
        });
        max_timestamp = max_timestamp.max(group.max_timestamp);
        groups += 1;
    }
    let valid_end = bytes.len() as u64;
    debug_assert!(
        valid_end.is_multiple_of(BLOCK_BYTES as u64),
        "groups are whole blocks"
    );
    assert!(
        index.upto() == last.read.info.end_offset(),
        "the segment holds the whole run"
    );
    disk.create(&path, valid_end)?;
    disk.write(&path, 0, &bytes)?;
    Ok(SealedSegment {
        uid,
        path,
        base,
        upto: last.read.info.end_offset(),
        clean_upto: None,
        epoch: first.read.info.leader_epoch.unwrap_or_default(),
        valid_end,
        zeroed_upto: valid_end,
        chain_after: last.read.chain_after,
        max_timestamp,
        groups,
        created_ms: now_ms,
        index: Some(index),
    })
}

/// The manifest records that name such a segment.
pub(crate) fn records_of(log: LogId, segment: &SealedSegment) -> [Record; 2] {
    assert!(segment.groups > 0, "a rescued segment is never empty");
    let (uid, base, created_ms) = (segment.uid, segment.base, segment.created_ms);
    [
        Record::SegmentAdd {
            log,
            uid,
            base,
            created_ms,
        },
        Record::SegmentSeal {
            log,
            uid,
            valid_end: segment.valid_end,
            upto: segment.upto,
            chain_after: segment.chain_after,
            max_timestamp: segment.max_timestamp,
            groups: segment.groups,
        },
    ]
}

/// Splits batches into runs that each fit a group.
fn split_groups(items: &[TailItem]) -> Vec<&[TailItem]> {
    let mut groups = Vec::new();
    let (mut start, mut bytes) = (0, 0);
    for (at, item) in items.iter().enumerate() {
        if at > start && bytes + item.bytes.len() > GROUP_PAYLOAD_MAX {
            groups.extend(items.get(start..at));
            (start, bytes) = (at, 0);
        }
        bytes += item.bytes.len();
    }
    groups.extend(items.get(start..));
    debug_assert!(
        groups.iter().map(|group| group.len()).sum::<usize>() == items.len(),
        "every batch is in one group"
    );
    groups
}

fn group_header(uid: Uid, number: u64, position: u64, items: &[TailItem]) -> Option<GroupHeader> {
    assert!(position.is_multiple_of(BLOCK), "a group starts on a block");
    let (first, last) = (items.first()?, items.last()?);
    let timestamps = items.iter().map(|item| item.read.info.max_timestamp);
    Some(GroupHeader {
        segment: uid,
        number,
        block: position / BLOCK,
        first: first.read.info.base_offset,
        last: last.read.info.last_offset(),
        first_epoch: first.read.info.leader_epoch.unwrap_or_default(),
        last_epoch: last.read.info.leader_epoch.unwrap_or_default(),
        batches: u32::try_from(items.len()).unwrap_or(u32::MAX),
        payload_len: 0,
        chain_before: first.read.chain_before,
        chain_after: last.read.chain_after,
        max_timestamp: timestamps.max().unwrap_or(-1),
    })
}
