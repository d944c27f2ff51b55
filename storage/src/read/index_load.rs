//! Loading the index of a sealed segment from its file, or rebuilding it from the segment.
//!
//! Owns: the loads and scans in flight.
//! Never: trusts an index file that describes another segment or another end (I9).
//! Invariants: a scan reads forward in bounded steps and decodes only group headers.
//! Source: docs/design/storage.md#invariants (I9), docs/design/kafka.md#indexes.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::invariant;
use model::limits::BLOCK_BYTES;
use model::offset::Offset;
use model::time::Instant;

use super::Sources;
use crate::format::index_file::{FILE_BYTES_MAX, IndexFile};
use crate::format::layout::index_path;
use crate::format::segment::{FIRST_GROUP_POSITION, GroupHeader};
use crate::ids::SegmentAt;
use crate::io::FileOp;
use crate::io::outbox::Purpose;
use crate::log::index::{IndexEntry, IndexedGroup, SparseIndex};
use crate::log::segment::Segment;
use crate::shared::Shared;

/// The largest and smallest step of a scan. A scan needs only headers, so it takes short steps when groups are long.
const STEP_BYTES_MAX: u64 = 1 << 20;

const STEP_BYTES_MIN: u64 = 16 << 10;
const _: () = assert!(
    STEP_BYTES_MIN.is_multiple_of(BLOCK_BYTES as u64),
    "direct I/O reads whole blocks"
);

/// Scans that read at once, over all logs.
const READING_MAX: usize = 16;

/// The unreadable steps at which a scan of the scrub is dropped. The scrub pauses after the first. Its second scan may skip
/// one step. More look like an outage, so the scrub leaves the segment to its next pass.
const FAILURES_TO_PAUSE: u32 = 1;
const FAILURES_TO_SKIP: u32 = 3;

/// An index being rebuilt.
#[derive(Debug)]
struct Scan {
    index: SparseIndex,
    position: u64,
    step: u64,
    is_reading: bool,
    is_waiting: bool,
    /// Whether the read of this step has failed once.
    is_retry: bool,
    /// Whether a step was unreadable.
    has_gap: bool,
}

/// The scrub's attempts to get the index of one segment.
#[derive(Debug)]
struct Attempts {
    at: SegmentAt,
    /// The unreadable steps so far.
    failures: u32,
}

/// The index scans of one store.
#[derive(Debug, Default)]
pub(super) struct IndexLoads {
    scans: BTreeMap<SegmentAt, Scan>,
    /// The number of scans with a read in flight.
    reading: usize,
    /// The scans that wait for a free slot.
    waiting: VecDeque<SegmentAt>,
    attempts: Option<Attempts>,
    /// When a scan of the scrub was dropped, until the pause after that has ended.
    pub(super) scrub_failed_at: Option<Instant>,
}

impl IndexLoads {
    /// Requests the index file of a segment, unless a load or scan is already running.
    pub(super) fn load_index(shared: &mut Shared, at: SegmentAt) {
        let partition = shared.logs.live(at.log).partition;
        let segment = shared.logs.live_segment(at);
        assert!(segment.is_sealed(), "only a sealed segment lacks its index");
        assert!(
            segment.index.is_none(),
            "an index in memory is not loaded again"
        );
        if !segment.is_index_loading {
            segment.is_index_loading = true;
            let path = index_path(partition, segment.base, &segment.uid);
            shared.outbox.file(
                Purpose::IndexLoad(at),
                FileOp::Load {
                    path,
                    len_max: FILE_BYTES_MAX,
                },
            );
        }
    }

    /// Requests an index for the scrub. Returns `false` if the scrub must skip the segment.
    pub(super) fn try_load_for_scrub(&mut self, shared: &mut Shared, at: SegmentAt) -> bool {
        let before = self.attempts.take().filter(|one| one.at == at);
        let failures = before.map_or(0, |one| one.failures);
        if failures >= FAILURES_TO_SKIP {
            return false;
        }
        self.attempts = Some(Attempts { at, failures });
        Self::load_index(shared, at);
        true
    }

    /// Installs a loaded index file, or starts a scan if the file is missing or invalid.
    pub(super) fn handle_loaded(&mut self, sources: &mut Sources<'_>, at: SegmentAt, bytes: &[u8]) {
        let Some(segment) = sources.shared.logs.segment(at) else {
            // The segment was removed during the load.
            return;
        };
        if let Some(index) = decode_index(segment, bytes) {
            install_index(sources.shared, at, index);
            return sources
                .segments
                .derived()
                .account_index(&mut sources.shared.logs, at);
        }
        let scan = Scan {
            index: SparseIndex::new(segment.base, FIRST_GROUP_POSITION),
            position: FIRST_GROUP_POSITION,
            step: STEP_BYTES_MAX,
            is_reading: false,
            is_waiting: false,
            is_retry: false,
            has_gap: false,
        };
        self.scans.insert(at, scan);
        self.continue_scan(sources, at);
    }

    /// Reads the next part of a segment whose index is being rebuilt.
    pub(super) fn continue_scan(&mut self, sources: &mut Sources<'_>, at: SegmentAt) {
        let (Some(scan), Some(segment)) =
            (self.scans.get_mut(&at), sources.shared.logs.segment(at))
        else {
            // The file was opened for another reason, or the segment was removed during the scan.
            return self.drop_scan(at);
        };
        if scan.is_reading {
            return;
        }
        if scan.position >= segment.end {
            return self.finish_scan(sources, at);
        }
        let Some(file) = segment.file else {
            // Files are opened on demand. The scan continues when the file is open.
            return sources.segments.open_segment(sources.shared, at);
        };
        if self.reading >= READING_MAX {
            if !scan.is_waiting {
                scan.is_waiting = true;
                self.waiting.push_back(at);
            }
            return;
        }
        self.reading += 1;
        scan.is_waiting = false;
        scan.is_reading = true;
        let Ok(len) = u32::try_from(scan.step.min(segment.end - scan.position)) else {
            invariant!("a scan reads in bounded steps")
        };
        sources.segments.begin_file_use(file);
        sources
            .shared
            .outbox
            .read(Purpose::IndexScan(at, file), (file, scan.position), len);
    }

    /// Handles one completed step of a scan. `bytes` is `None` if the read failed.
    pub(super) fn handle_scanned(
        &mut self,
        sources: &mut Sources<'_>,
        at: SegmentAt,
        bytes: Option<Bytes>,
    ) {
        assert!(
            (1..=READING_MAX).contains(&self.reading),
            "every scan read holds one slot"
        );
        self.reading -= 1;
        if let (Some(scan), Some(segment)) =
            (self.scans.get_mut(&at), sources.shared.logs.segment(at))
        {
            scan.is_reading = false;
            scan.is_retry = bytes.is_none() && !scan.is_retry;
            match bytes {
                // The file is truncated.
                Some(bytes) if bytes.is_empty() => scan.position = segment.end,
                Some(bytes) => scan.index_groups(segment, &bytes),
                // The same step is read again.
                None if scan.is_retry => {}
                // An unreadable part gets no entries. The read that needs it records the hole.
                None => {
                    scan.position += scan.step;
                    scan.has_gap = true;
                    self.count_failure(sources, at);
                }
            }
        }
        self.continue_scan(sources, at);
        while self.reading < READING_MAX
            && let Some(next) = self.waiting.pop_front()
        {
            if let Some(scan) = self.scans.get_mut(&next) {
                scan.is_waiting = false;
            }
            self.continue_scan(sources, next);
        }
    }

    pub(super) fn drop_scan(&mut self, at: SegmentAt) {
        self.scans.remove(&at);
    }

    /// Drops a scan of the scrub if the device may be away, because the offsets that an index lacks become holes.
    fn count_failure(&mut self, sources: &mut Sources<'_>, at: SegmentAt) {
        let Some(attempts) = self.attempts.as_mut().filter(|one| one.at == at) else {
            // A reader has started this scan, and needs an answer.
            return;
        };
        attempts.failures += 1;
        if matches!(attempts.failures, FAILURES_TO_PAUSE | FAILURES_TO_SKIP) {
            self.scrub_failed_at = Some(sources.now);
            self.drop_scan(at);
            let shared = &mut *sources.shared;
            shared.logs.live_segment(at).is_index_loading = false;
            // Readers that have joined the scan start their own.
            shared.schedule.emit_readable(&mut shared.logs, at.log);
        }
    }

    fn finish_scan(&mut self, sources: &mut Sources<'_>, at: SegmentAt) {
        let Some(scan) = self.scans.remove(&at) else {
            invariant!("a scan finishes once")
        };
        assert!(!scan.is_reading, "a finished scan has no read in flight");
        self.attempts.take_if(|one| one.at == at);
        install_index(sources.shared, at, scan.index);
        let derived = sources.segments.derived();
        // A later scan may be able to read the gap.
        if !scan.has_gap {
            derived.write_index(sources.shared, at);
        }
        derived.account_index(&mut sources.shared.logs, at);
    }
}

fn install_index(shared: &mut Shared, at: SegmentAt, index: SparseIndex) {
    let segment = shared.logs.live_segment(at);
    debug_assert!(
        index.upto() <= segment.upto,
        "an index covers only offsets of its segment"
    );
    segment.is_index_loading = false;
    segment.index = Some(index);
    shared.schedule.emit_readable(&mut shared.logs, at.log);
}

impl Scan {
    /// Adds the groups whose headers are in `bytes` to the index.
    fn index_groups(&mut self, segment: &Segment, bytes: &Bytes) {
        debug_assert!(
            self.position < segment.end,
            "a scan stops at the seal (I12)"
        );
        let (mut at, mut groups) = (0, 0_u64);
        while let Some(rest) = bytes.get(at..).filter(|rest| !rest.is_empty()) {
            let position = self.position + at as u64;
            match GroupHeader::peek(rest) {
                Ok((header, len)) if is_in_place(segment, &header, position) => {
                    if self.index.upto() <= header.first && position >= self.index.end() {
                        self.index.push(IndexedGroup {
                            base: header.first,
                            upto: header.last.next(),
                            position,
                            end: position + len as u64,
                            max_timestamp: header.max_timestamp,
                        });
                    }
                    at += len;
                    groups += 1;
                }
                Ok(_) | Err(_) => at += BLOCK_BYTES,
            }
        }
        assert!(at > 0, "a scan moves forward");
        self.position += at as u64;
        let is_long = groups > 0 && at as u64 / groups >= 4 * STEP_BYTES_MIN;
        self.step = if is_long {
            STEP_BYTES_MIN
        } else {
            STEP_BYTES_MAX
        };
    }
}

fn is_in_place(segment: &Segment, header: &GroupHeader, position: u64) -> bool {
    header.segment == segment.uid
        && header.block.checked_mul(BLOCK_BYTES as u64) == Some(position)
        && header.last < segment.upto
}

/// The index in a file, if it describes exactly this segment.
fn decode_index(segment: &Segment, bytes: &[u8]) -> Option<SparseIndex> {
    let file = IndexFile::decode(bytes).ok()?;
    let is_of =
        file.segment == segment.uid && file.end == segment.end && file.upto == segment.upto.get();
    if !is_of {
        return None;
    }
    let entries = file.entries.iter().map(|entry| IndexEntry {
        base: Offset::new(entry.base),
        position: entry.position,
        max_timestamp: entry.max_timestamp,
    });
    SparseIndex::from_entries(entries.collect(), segment.upto, segment.end)
}
