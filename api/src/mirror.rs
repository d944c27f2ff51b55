//! Commands that fill a topic with the log of another cluster.
//!
//! Owns: [`MirrorChange`], [`Place`], and [`plan`], which turns foreign bytes into runs that a log accepts.
//! Never: changes a batch that has records.
//! Invariants: a [`Run`] has at least one batch; its batches are checked, have dense offsets and share one leader epoch.
//! Source: ADR-0031.

#[cfg(test)]
mod tests;

use bytes::BytesMut;
use model::batch::{
    BatchBuilder, BatchError, BatchInfo, Batches, Compression, Marker, Stage, clear_transaction,
    stamp_offset_epoch, stamp_stage,
};
use model::ids::{PartitionId, TopicId};
use model::limits::mirror::{GAP_OFFSETS_MAX, RUN_BATCHES_MAX};
use model::offset::{LeaderEpoch, Offset};

use crate::metadata::{NewTopic, TopicKey, TopicView};

/// Offsets that one empty batch covers. The field in the header has 31 bits.
const FILLER_OFFSETS_MAX: u32 = 1 << 30;

/// A change to the metadata of mirrored topics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MirrorChange {
    /// Creates a topic that accepts only [`Place`].
    Adopt {
        /// Name of the mirror that fills it.
        mirror: String,
        /// The topic.
        topic: Box<NewTopic>,
        /// Its id at the source. The topic keeps it, unless this cluster has used it before.
        source: TopicId,
    },
    /// Raises the leader epoch of every partition to at least this one.
    RaiseEpoch(TopicId, LeaderEpoch),
    /// Opens these topics for writers, all in one step.
    Release(Vec<TopicId>),
}

/// A topic that a mirror fills.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirroredTopic {
    /// The topic here.
    pub view: TopicView,
    /// Its id at the source.
    pub source: TopicId,
}

/// Appends batches at their own offsets and leader epoch.
#[derive(Debug)]
pub struct Place {
    /// A mirrored topic.
    pub topic: TopicKey,
    /// Partition.
    pub partition: PartitionId,
    /// Refused unless the log ends at [`Run::at`].
    pub run: Run,
}

/// Batches that follow each other without a gap.
#[derive(Debug)]
pub struct Run {
    at: Offset,
    end: Offset,
    epoch: Option<LeaderEpoch>,
    batches: Vec<(BatchInfo, BytesMut)>,
}

/// Why bytes cannot continue a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A batch is damaged, or has an old format.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A batch has records below the end of the log.
    #[error("a batch begins at offset {base}, but the log already ends at {end}")]
    Overlap {
        /// First offset of the batch.
        base: Offset,
        /// End of the log.
        end: Offset,
    },
    /// The gaps are larger than [`GAP_OFFSETS_MAX`].
    #[error("offset {0} is too far beyond the end of the log")]
    TooFar(Offset),
}

impl Run {
    /// Its first offset.
    #[must_use]
    pub const fn at(&self) -> Offset {
        self.at
    }

    /// The first offset after it.
    #[must_use]
    pub const fn end(&self) -> Offset {
        self.end
    }

    /// Its leader epoch; `None` continues the epoch of the log.
    #[must_use]
    pub const fn epoch(&self) -> Option<LeaderEpoch> {
        self.epoch
    }

    /// Whether it has records of a transaction. Markers do not count.
    #[must_use]
    pub fn has_transaction(&self) -> bool {
        self.batches
            .iter()
            .any(|(info, _)| info.is_transactional && !info.is_control)
    }

    /// Its batches, in order.
    #[must_use]
    pub fn into_batches(self) -> Vec<(BatchInfo, BytesMut)> {
        self.batches
    }
}

/// The runs that append `batches` to a log that ends at `at`. Empty batches fill the gaps that compaction left.
///
/// # Errors
/// See [`PlanError`].
pub fn plan(at: Offset, batches: &[u8]) -> Result<Vec<Run>, PlanError> {
    let mut plan = Plan {
        at,
        runs: Vec::new(),
    };
    for batch in Batches::new(batches) {
        let (info, bytes) = batch?;
        plan.take(&info, bytes)?;
    }
    Ok(plan.runs)
}

/// The runs that move the end of a log over these offsets without a record.
///
/// # Errors
/// [`PlanError::TooFar`].
pub fn plan_gap(gap: std::ops::Range<Offset>) -> Result<Vec<Run>, PlanError> {
    let mut plan = Plan {
        at: gap.start,
        runs: Vec::new(),
    };
    plan.fill(gap.end)?;
    Ok(plan.runs)
}

struct Plan {
    at: Offset,
    runs: Vec<Run>,
}

impl Plan {
    fn end(&self) -> Offset {
        self.runs.last().map_or(self.at, Run::end)
    }

    fn take(&mut self, info: &BatchInfo, bytes: &[u8]) -> Result<(), PlanError> {
        let (base, end) = (info.base_offset, self.end());
        if info.stage == Stage::Note {
            // A carrier of the source stands for hidden offsets.
            return self.fill(info.end_offset());
        }
        if base < end && !info.is_empty() {
            return Err(PlanError::Overlap { base, end });
        }
        // No broker compresses a marker, and a data core would have to inflate it.
        if info.is_control && !info.is_empty() && info.compression != Compression::None {
            return Err(BatchError::Inconsistent("a control batch is compressed").into());
        }
        // Kafka's cleaner leaves markers without their record. Such a batch would open a transaction that never ends.
        let is_hollow_marker =
            info.is_control && (info.is_empty() || Marker::read(bytes, info)?.is_none());
        if base < end || is_hollow_marker {
            return self.fill(info.end_offset());
        }
        self.fill(base)?;
        let mut batch = BytesMut::from(bytes);
        if info.stage != Stage::Ordinary {
            // The source's passes are not those of this log.
            stamp_stage(&mut batch, Stage::Ordinary);
        }
        if info.is_empty() && info.is_transactional {
            // The batch only keeps a producer's sequence, and its marker may be gone.
            clear_transaction(&mut batch);
        }
        self.push(batch, info.leader_epoch)
    }

    /// A gap belongs to the epoch before it, so a consumer whose position lies in it sees no truncation.
    fn fill(&mut self, upto: Offset) -> Result<(), PlanError> {
        if upto.get().saturating_sub(self.at.get()) > GAP_OFFSETS_MAX {
            return Err(PlanError::TooFar(upto));
        }
        while self.end() < upto {
            let left = u32::try_from(self.end().distance(upto)).unwrap_or(u32::MAX);
            let mut filler = BatchBuilder::new(-1)
                .reaching(left.min(FILLER_OFFSETS_MAX) - 1)
                .build();
            let epoch = self.runs.last().and_then(Run::epoch);
            stamp_offset_epoch(&mut filler, self.end(), epoch.unwrap_or_default());
            self.push(filler, epoch)?;
        }
        Ok(())
    }

    fn push(&mut self, batch: BytesMut, epoch: Option<LeaderEpoch>) -> Result<(), PlanError> {
        let info = BatchInfo::parse_header(&batch)?;
        let (at, end) = (info.base_offset, info.end_offset());
        assert_eq!(at, self.end(), "gaps were filled");
        match self.runs.last_mut() {
            Some(run) if run.epoch == epoch && run.batches.len() < RUN_BATCHES_MAX => {
                run.end = end;
                run.batches.push((info, batch));
            }
            Some(_) | None => self.runs.push(Run {
                at,
                end,
                epoch,
                batches: vec![(info, batch)],
            }),
        }
        Ok(())
    }
}
