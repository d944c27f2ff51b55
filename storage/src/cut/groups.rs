//! Stepping through the groups of a sealed segment by their headers.
//!
//! Owns: [`Groups`].
//! Never: returns a batch that was not verified, or reads after the seal (I12).
//! Invariants: groups rise in offsets and positions. Damage is skipped, because a cut must also succeed in a holed log.
//! Source: docs/design/storage.md#cuts.

use bytes::Bytes;
use model::ids::TopicPartition;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;

use crate::compact::Source;
use crate::disk::{Disk, IoError};
use crate::format::layout::segment_path;
use crate::format::segment::{FIRST_GROUP_POSITION, GroupHeader};
use crate::log::index::{IndexedGroup, SparseIndex};
use crate::recovery::replay::Run;
use crate::recovery::segment_batches::{BatchDepth, read_batches};

/// The errno of an unreadable sector. Other errors, such as a lack of descriptors, say nothing about the data.
const EIO: i32 = 5;

/// A cursor in a segment.
pub(super) struct Groups<'s> {
    source: &'s Source,
    path: String,
    position: u64,
    next: Offset,
}

/// A group with a valid header.
pub(super) struct Group {
    pub(super) header: GroupHeader,
    pub(super) place: IndexedGroup,
    len: usize,
}

impl<'s> Groups<'s> {
    pub(super) fn new(tp: TopicPartition, source: &'s Source) -> Self {
        Self {
            source,
            path: segment_path(tp, source.base, &source.uid),
            position: FIRST_GROUP_POSITION,
            next: source.base,
        }
    }

    /// Skips the groups that `index` describes.
    pub(super) fn skip(&mut self, index: &SparseIndex) {
        assert!(
            self.position == FIRST_GROUP_POSITION,
            "a cursor skips only before its first group"
        );
        (self.position, self.next) = (index.end(), index.upto());
    }

    pub(super) fn next<D: Disk>(&mut self, disk: &D) -> Result<Option<Group>, IoError> {
        while self.position < self.source.valid_end {
            let position = self.position;
            self.position += BLOCK_BYTES as u64;
            let Ok((header, len)) = GroupHeader::peek(&self.bytes(disk, position, BLOCK_BYTES)?)
            else {
                // The group is corrupt. The next one starts on a later block.
                continue;
            };
            let end = position + len as u64;
            let is_in_place =
                header.segment == self.source.uid && header.block == position / BLOCK_BYTES as u64;
            if is_in_place && header.first >= self.next && end <= self.source.valid_end {
                (self.position, self.next) = (end, header.last.next());
                let place = IndexedGroup {
                    base: header.first,
                    upto: self.next,
                    position,
                    end,
                    max_timestamp: header.max_timestamp,
                };
                return Ok(Some(Group { header, place, len }));
            }
        }
        Ok(None)
    }

    /// The batches of a group. A corrupt group has none.
    pub(super) fn read<D: Disk>(&self, disk: &D, group: &Group) -> Result<Run, IoError> {
        assert!(
            group.place.end == self.position,
            "only the current group is read"
        );
        let bytes = Bytes::from(self.bytes(disk, group.place.position, group.len)?);
        let (mut run, mut batches) = (Run::default(), Vec::new());
        if let Ok(decoded) = GroupHeader::decode(&bytes, &self.source.uid, group.place.position)
            && read_batches(&decoded, BatchDepth::Header, &mut batches).is_ok()
        {
            run.extend(&batches, &bytes.slice_ref(decoded.payload), 0);
        }
        Ok(run)
    }

    fn bytes<D: Disk>(&self, disk: &D, position: u64, len: usize) -> Result<Vec<u8>, IoError> {
        // A second read tells a transient fault from damage on the medium.
        let read = || disk.read(&self.path, position, len);
        match read().or_else(|_| read()) {
            Err(IoError::NotFound | IoError::Device(EIO)) => Ok(Vec::new()),
            outcome => outcome,
        }
    }
}
