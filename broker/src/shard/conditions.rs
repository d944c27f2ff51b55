//! Appends with a condition.
//!
//! Owns: the comparison of the log's end with what the writer expects.
//! Never: holds such an append back, because the log could grow between the comparison and the append.
//! Invariants: a conflict leaves no trace in the log.
//! Source: docs/design/schemas.md#conditional-appends.

use api::Origin;
use api::error::{AppendError, PartitionError};
use api::partition::AppendIf;
use model::time::Now;

use super::Shard;

impl Shard {
    #[cold]
    pub(super) fn append_if(&mut self, now: Now, origin: Origin, conditional: AppendIf) {
        debug_assert_eq!(
            conditional.append.info.len(),
            conditional.append.batch.len(),
            "the header describes this batch"
        );
        match self.check_condition(now, &conditional) {
            Ok(()) => self.append(now, origin, conditional.append),
            Err(error) => self.refuse_append(origin, error),
        }
    }

    fn check_condition(
        &self,
        now: Now,
        AppendIf { append, end }: &AppendIf,
    ) -> Result<(), AppendError> {
        // A transaction's batch may wait for its coordinator, and a retry of any sequence would meet its own records.
        if append.info.producer.is_some() {
            return Err(AppendError::InvalidRecord(
                "a batch with a condition has no producer id".to_owned(),
            ));
        }
        let log = self.locate_leased(now, &append.topic, append.partition)?;
        debug_assert!(
            self.directory.get(log).is_some(),
            "only the leader knows where the log ends"
        );
        match self
            .store
            .bounds(log)
            .ok_or(PartitionError::NotLeader)?
            .log_end
        {
            found if found == *end => Ok(()),
            found => Err(AppendError::Conflict { end: found }),
        }
    }
}
