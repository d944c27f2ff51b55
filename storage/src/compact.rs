//! Compaction: rewriting sealed segments without the records that newer ones replace.
//!
//! Owns: [`Job`], which records stay, the files of the new segments.
//! Never: changes an input file, decides when to run, or writes the manifest. A new file counts only once the manifest
//! names it.
//! Invariants: no record changes its offset. An empty batch stands for each run of removed offsets. The last batch of the
//! range stays, so that readers reach the end. Committed records no longer need their transaction marker.
//! Source: docs/design/kafka.md#compaction, docs/design/storage.md#retention; KIP-534.

mod keys;
pub(crate) mod output;
mod progress;
mod reading;
mod sieve;

use std::collections::BTreeSet;

use model::batch::BatchError;
use model::ids::{ProducerEpoch, ProducerId, TopicPartition};
use model::invariant;
use model::offset::Offset;
use model::prng::Prng;

use crate::disk::{IoError, Workshop};
use crate::format::{FormatError, Uid};
use crate::ids::LogId;
use crate::log::SealedSegment;
use crate::log::transactions::Aborted;
use keys::Keys;
use output::{Origin, Output};
pub use progress::Progress;
use reading::Reading;
use sieve::{Fate, Sieve};

/// The errno for corrupt input (`EBADMSG`).
const EBADMSG: i32 = 74;

/// A sealed segment that is to be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// The file.
    pub uid: Uid,
    /// First offset that may be in it.
    pub base: Offset,
    /// First offset after it.
    pub upto: Offset,
    /// The offset up to which the segment is already compacted, or `None` if it never was.
    pub clean_upto: Option<Offset>,
    /// File position after its last group.
    pub valid_end: u64,
    /// Chain hash after its last batch.
    pub chain_after: u64,
    /// Wall clock at its creation, ms.
    pub created_ms: i64,
}

/// One compaction: the oldest segments of one log, without a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// The log.
    pub log: LogId,
    /// Its partition.
    pub tp: TopicPartition,
    /// Oldest first.
    pub sources: Vec<Source>,
    /// The aborted transactions, whose records are removed.
    pub aborted: Vec<Aborted>,
    /// Last offsets of the newest batch of each idempotent producer: its sequence must not be forgotten.
    pub newest: BTreeSet<Offset>,
    /// Producers without a batch in their newest epoch. Their marker must stay, because it fences older epochs.
    pub fenced: BTreeSet<(ProducerId, ProducerEpoch)>,
    /// How long a tombstone stays after the compaction that first saw it, ms.
    pub tombstones_ms: u64,
    /// Tombstones and markers stay from this offset on, because another replica may still have the records that they decide.
    pub purge_upto: Offset,
    /// The maximum size of a new segment, unless a single old one is larger.
    pub segment_bytes: u64,
    /// The maximum total size of the new segments. The rest waits for the next job.
    pub bytes_max: u64,
    /// The maximum number of keys in memory. Later records wait for the next job.
    pub keys_max: usize,
    /// Wall clock, ms.
    pub now_ms: i64,
    /// The seed for file uids and key hashes.
    pub seed: u64,
    /// Progress and rate limit.
    pub progress: Progress,
}

/// Writes the new segments. Each one replaces whole old segments, so they can be installed one at a time, oldest first.
///
/// # Errors
/// The device failed or is full, or an old segment is corrupt or missing. The new files are removed.
pub fn compact<W: Workshop>(disk: &mut W, job: &Job) -> Result<Vec<SealedSegment>, IoError> {
    debug_assert!(
        job.sources.is_sorted_by(|a, b| a.upto == b.base),
        "a job covers adjacent segments"
    );
    let mut work = Work {
        job,
        prng: Prng::new(job.seed),
        made: Vec::new(),
        open: None,
    };
    let result = work.run(disk);
    if let Err(error) = result {
        let made = work.made.iter().map(|segment| segment.path.as_str());
        let open = work.open.iter().map(Output::path);
        for path in made.chain(open) {
            // A file that cannot be removed now is an orphan, which a later start removes.
            disk.remove(path).ok();
        }
        return Err(error);
    }
    debug_assert!(work.open.is_none(), "every output file is finished");
    Ok(work.made)
}

struct Work<'j> {
    job: &'j Job,
    prng: Prng,
    made: Vec<SealedSegment>,
    open: Option<Output>,
}

impl Work<'_> {
    fn run<W: Workshop>(&mut self, disk: &mut W) -> Result<(), IoError> {
        let job = self.job;
        let (keys, clean_upto) = Keys::collect(disk, job)?;
        let mut sieve = Sieve::new(disk, job, (keys, clean_upto))?;
        let mut before: Option<&Source> = None;
        for source in job.sources.iter().take(sieve.sources()) {
            let made: u64 = self.made.iter().map(|made| made.valid_end).sum();
            let used = made + self.open.as_ref().map_or(0, Output::len);
            if used + source.valid_end > job.bytes_max {
                break;
            }
            let is_full = |open: &Output| open.len() + source.valid_end > job.segment_bytes;
            if let Some(before) = before.filter(|_| self.open.as_ref().is_some_and(is_full)) {
                self.close(disk, before, clean_upto)?;
            }
            before = Some(source);
            let mut reading = Reading::new(job, source);
            while let Some(piece) = reading.next(disk)? {
                let origin = || Origin {
                    log: job.log,
                    tp: job.tp,
                    base: source.base,
                    chain: piece.chain_before,
                    seen: sieve.seen_now(),
                };
                if self.open.is_none() {
                    self.open = Some(Output::new(origin(), self.prng.bytes16()));
                }
                let Some(open) = &mut self.open else {
                    invariant!("an output file was just opened")
                };
                for (info, batch) in piece.batches() {
                    match sieve.judge_batch(&info, batch)? {
                        Fate::Same => open.push(batch)?,
                        Fate::Changed(batch) => open.push(&batch)?,
                        Fate::Gone => open.skip(&info)?,
                    }
                }
                open.write_if_large(disk)?;
            }
        }
        match before {
            Some(last) => self.close(disk, last, clean_upto),
            None => Ok(()),
        }
    }

    fn close<W: Workshop>(
        &mut self,
        disk: &mut W,
        last: &Source,
        clean_upto: Offset,
    ) -> Result<(), IoError> {
        if let Some(open) = &mut self.open {
            let made = open.finish(disk, last, clean_upto)?;
            self.made.push(made);
            self.open = None;
        }
        Ok(())
    }
}

/// The error for a corrupt input segment. The segment stays unchanged for inspection.
const fn damaged() -> IoError {
    IoError::Device(EBADMSG)
}

impl From<FormatError> for IoError {
    fn from(_: FormatError) -> Self {
        damaged()
    }
}

impl From<BatchError> for IoError {
    fn from(_: BatchError) -> Self {
        damaged()
    }
}
