//! Reading a side log that was taken over.
//!
//! Owns: the read position, and the bound of one step.
//! Never: serves a part: a queue that forgot an acceptance would hand the record out again.
//! Invariants: a load is complete only when the log is committed and read up to its end at the beginning of the load.
//! Source: docs/design/queues.md#durability.

use model::batch::{BatchInfo, Records};
use model::offset::Offset;
use model::time::Now;
use storage::{LogId, ReadBudget, ReadOutcome, Store};

use super::records::Replay;
use super::source::split;

/// Bytes of one step: about a millisecond.
const STEP_BYTES: usize = 256 << 10;

/// A side log that is being read.
#[derive(Debug)]
pub struct Load {
    log: LogId,
    next: Offset,
    /// The last leader may have acknowledged anything below it.
    end: Offset,
    replay: Replay,
}

/// The outcome of one step.
#[derive(Debug)]
pub enum LoadStep {
    /// Call again.
    Going,
    /// Call again after a read of the device or a rise of the high watermark.
    Waiting,
    /// Every record was read.
    Complete(Replay),
    /// The state is unknown, for this reason.
    Failed(String),
}

impl Load {
    /// Begins to read a log up to its present end.
    #[must_use]
    pub fn new(store: &Store, log: LogId) -> Self {
        let end = store
            .bounds(log)
            .map_or(Offset::ZERO, |bounds| bounds.log_end);
        Self {
            log,
            next: Offset::ZERO,
            end,
            replay: Replay::default(),
        }
    }

    /// Reads a bounded part.
    pub fn step(&mut self, now: Now, store: &mut Store) -> LoadStep {
        let Some((bounds, upto)) = store.bounds(self.log).zip(store.committed_upto(self.log))
        else {
            return LoadStep::Failed("the side log is gone".to_owned());
        };
        debug_assert!(
            bounds.log_end <= self.end,
            "nothing is written during a load"
        );
        let from = self.next.max(bounds.log_start);
        if from >= self.end {
            return LoadStep::Complete(std::mem::take(&mut self.replay));
        }
        if from >= upto {
            return LoadStep::Waiting;
        }
        let budget = ReadBudget {
            bytes_max: STEP_BYTES,
            at_least_one: true,
        };
        let batches = match store.read(now, self.log, from, upto, budget) {
            ReadOutcome::Pending => return LoadStep::Waiting,
            ReadOutcome::Ready { records, .. } => split(&records),
            ReadOutcome::Damaged(_) => Vec::new(),
        };
        for (info, batch) in &batches {
            if let Err(error) = self.replay_batch(now, info, batch) {
                return LoadStep::Failed(format!(
                    "offset {} of the side log: {error}",
                    info.base_offset
                ));
            }
            self.next = info.end_offset();
        }
        match self.next > from {
            true => LoadStep::Going,
            false => LoadStep::Failed(format!("the side log is damaged at offset {from}")),
        }
    }

    fn replay_batch(
        &mut self,
        now: Now,
        info: &BatchInfo,
        batch: &[u8],
    ) -> Result<(), Box<dyn std::error::Error>> {
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        let mut scratch = Vec::new();
        for record in Records::open(batch, info, &mut scratch)? {
            let record = record?;
            self.replay
                .apply(now, record.key.unwrap_or_default(), record.value)?;
        }
        Ok(())
    }
}
