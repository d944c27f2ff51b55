//! Compaction: sealed segments written anew, without the records that newer ones replace.
//!
//! Owns: [`Job`], which records stay, the files of the new segments.
//! Never: changes a file that it reads; decides when it runs; tells the manifest: a new file counts for nothing before that.
//! Invariants: no record changes its offset; offsets stay dense, an empty batch stands for a run of removed ones; the last batch of the
//! range stays as it is, so that readers reach the end; what was committed in a transaction needs no marker any more.
//! Source: kafka.md 3.6, reliability.md 2.8; KIP-534.

mod keys;
mod output;
mod progress;
mod reading;
mod sieve;

use std::collections::{BTreeMap, BTreeSet};

use model::batch::BatchError;
use model::ids::{ProducerEpoch, ProducerId, TopicPartition};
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

/// errno of bytes that are not what they should be (`EBADMSG`).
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
    /// Below it the segment was compacted before; `None` if it never was.
    pub clean_upto: Option<Offset>,
    /// File position after its last group.
    pub valid_end: u64,
    /// Chain hash after its last batch.
    pub chain_after: u64,
    /// Wall clock at its creation, ms.
    pub created_ms: i64,
}

/// What is compacted: the oldest segments of one log, without a gap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Whose.
    pub log: LogId,
    /// Its partition.
    pub tp: TopicPartition,
    /// Oldest first.
    pub sources: Vec<Source>,
    /// Transactions whose records go.
    pub aborted: Vec<Aborted>,
    /// Last offsets of the newest batch of each idempotent producer: its sequence must not be forgotten.
    pub newest: BTreeSet<Offset>,
    /// Producers whose newest generation has no batch here: its marker keeps older ones out.
    pub fenced: BTreeMap<ProducerId, ProducerEpoch>,
    /// How long a tombstone stays after the compaction that first saw it, ms.
    pub tombstones_ms: u64,
    /// Bytes of one new segment at most, unless a single old one is larger.
    pub segment_bytes: u64,
    /// Bytes that the new segments may take together; what does not fit is left for the next time.
    pub bytes_max: u64,
    /// Keys remembered at most; what comes after them is compacted the next time.
    pub keys_max: usize,
    /// Wall clock, ms.
    pub now_ms: i64,
    /// For the uids of new files, and against keys that were chosen to collide.
    pub seed: u64,
    /// Progress and rate limit.
    pub progress: Progress,
}

/// Writes the new segments. Each takes the place of whole old ones, and they may do so one after the other, oldest first.
///
/// # Errors
/// The device failed or is full, or an old segment is damaged or gone. Nothing is left behind.
pub fn compact<W: Workshop>(disk: &mut W, job: &Job) -> Result<Vec<SealedSegment>, IoError> {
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
            // What cannot be removed now is an orphan, which a later start removes.
            disk.remove(path).ok();
        }
        return Err(error);
    }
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
                let Some(open) = &mut self.open else { continue };
                for (info, batch) in piece.batches() {
                    match sieve.judge(&info, batch)? {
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

/// Something in an old segment is not what it should be: it stays as it is, for whoever looks at it.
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
