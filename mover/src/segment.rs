//! Segment files, written and read from front to back.
//!
//! Owns: packing batches into groups; the check of every byte of a saved segment.
//! Never: changes a batch; holds more than one group in memory.
//! Invariants: offsets are dense; a batch is passed on only after its own checksum and its group's have matched.
//! Source: docs/format.md#segment-file.

use std::io::Read;
use std::path::{Path, PathBuf};

use model::batch::{BatchInfo, Batches};
use model::ids::TopicPartition;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::wire::Writer;
use storage::LogId;
use storage::format::chain;
use storage::format::segment::{FIRST_GROUP_POSITION, GroupHeader, SegmentHeader};

use crate::Error;
use crate::files::NewFile;
use crate::format::{Entry, Id};

/// Bytes of batches in one group, unless a single batch is larger. A broker reads whole groups.
const GROUP_BYTES: usize = 128 << 10;

/// The header of a segment in a backup. It belongs to no log yet.
#[must_use]
pub const fn saved_header(tp: TopicPartition, from: u64, uid: Id) -> SegmentHeader {
    SegmentHeader {
        uid: uid.0,
        tp,
        base: Offset::new(from),
        created_ms: 0,
        log: LogId(0),
        flags: 0,
    }
}

impl Entry {
    const fn empty(header: &SegmentHeader, chain: u64) -> Self {
        let from = header.base.get();
        Self {
            uid: Id(header.uid),
            from,
            upto: from,
            bytes: FIRST_GROUP_POSITION,
            groups: 0,
            chain,
            newest_ms: -1,
        }
    }

    fn add_batch(&mut self, info: &BatchInfo) {
        assert_eq!(info.base_offset.get(), self.upto, "offsets are dense");
        self.upto = info.end_offset().get();
        self.chain = chain::extend_stamped(self.chain, info);
        self.newest_ms = self.newest_ms.max(info.max_timestamp);
    }

    const fn add_group(&mut self, len: usize) {
        self.bytes += len as u64;
        self.groups += 1;
    }
}

/// A segment that is being written.
pub(crate) struct NewSegment {
    file: NewFile,
    entry: Entry,
    /// The next group: the chain hash before it, its batches and their bytes.
    chain_before: u64,
    batches: Vec<BatchInfo>,
    payload: Vec<u8>,
}

impl NewSegment {
    pub(crate) fn create(path: PathBuf, header: &SegmentHeader, chain: u64) -> Result<Self, Error> {
        let mut file = NewFile::create(path)?;
        file.write(&header.encode().repeat(2))?;
        Ok(Self {
            file,
            entry: Entry::empty(header, chain),
            chain_before: chain,
            batches: Vec::new(),
            payload: Vec::new(),
        })
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.entry.bytes + self.payload.len() as u64
    }

    pub(crate) fn push(&mut self, info: &BatchInfo, batch: &[u8]) -> Result<(), Error> {
        if self.payload.len() + batch.len() > GROUP_BYTES {
            self.write_group()?;
        }
        self.entry.add_batch(info);
        self.batches.push(*info);
        self.payload.extend_from_slice(batch);
        Ok(())
    }

    pub(crate) fn finish(mut self) -> Result<Entry, Error> {
        self.write_group()?;
        assert!(self.entry.groups > 0, "a segment begins with a batch");
        self.file.finish()?;
        Ok(self.entry)
    }

    fn write_group(&mut self) -> Result<(), Error> {
        let (Some(first), Some(last)) = (self.batches.first(), self.batches.last()) else {
            return Ok(());
        };
        let header = GroupHeader {
            segment: self.entry.uid.0,
            number: self.entry.groups,
            block: self.entry.bytes / BLOCK_BYTES as u64,
            first: first.base_offset,
            last: last.last_offset(),
            first_epoch: first.leader_epoch.unwrap_or_default(),
            last_epoch: last.leader_epoch.unwrap_or_default(),
            batches: u32::try_from(self.batches.len()).unwrap_or(u32::MAX),
            payload_len: 0,
            chain_before: self.chain_before,
            chain_after: self.entry.chain,
            max_timestamp: self
                .batches
                .iter()
                .map(|info| info.max_timestamp)
                .fold(-1, i64::max),
        };
        let mut group = Writer::new();
        let len = header.encode_into(
            (self.payload.len(), crc32c::crc32c(&self.payload)),
            &mut group,
        ) as usize;
        group.raw(&self.payload).pad_to(len);
        self.entry.add_group(len);
        self.chain_before = self.entry.chain;
        self.batches.clear();
        self.payload.clear();
        self.file.write(group.as_slice())
    }
}

/// Checks a saved segment against its entry, and passes its batches on.
///
/// # Errors
/// The file at `path` differs in any byte, or `visit` failed.
pub fn read(
    mut file: impl Read,
    path: &Path,
    (tp, entry): (TopicPartition, &Entry),
    mut visit: impl FnMut(&BatchInfo, &[u8]) -> Result<(), Error>,
) -> Result<(), Error> {
    let header = saved_header(tp, entry.from, entry.uid);
    let mut buffer = vec![0; 2 * BLOCK_BYTES];
    file.read_exact(&mut buffer).map_err(Error::reading(path))?;
    if buffer != header.encode().repeat(2) {
        return Err(Error::damaged(
            path,
            "the header is corrupt or belongs to another segment",
        ));
    }
    let mut extend = |buffer: &mut Vec<u8>, len: usize| {
        let more = len.saturating_sub(buffer.len()) as u64;
        file.by_ref()
            .take(more)
            .read_to_end(buffer)
            .map_err(Error::io(path))
    };
    let mut found = Entry::empty(&header, 0);
    buffer.clear();
    while extend(&mut buffer, BLOCK_BYTES)? > 0 {
        let position = found.bytes;
        let damaged = |why: &dyn std::fmt::Display| {
            Error::damaged(path, format!("at byte {position}: {why}"))
        };
        let (_, len) = GroupHeader::peek(&buffer).map_err(|why| damaged(&why))?;
        extend(&mut buffer, len)?;
        let group =
            GroupHeader::decode(&buffer, &header.uid, position).map_err(|why| damaged(&why))?;
        for batch in Batches::new(group.payload) {
            let (info, batch) = batch.map_err(|why| damaged(&why))?;
            if info.base_offset.get() != found.upto {
                return Err(damaged(&"the offsets have a gap"));
            }
            found.add_batch(&info);
            visit(&info, batch)?;
        }
        found.add_group(len);
        buffer.clear();
    }
    match found == *entry {
        true => Ok(()),
        false => Err(Error::damaged(
            path,
            "its length or content differs from its root",
        )),
    }
}
