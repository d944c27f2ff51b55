//! Appends with a condition.
//!
//! Owns: the comparison of the log's end with what the writer expects. The key index judges the other condition.
//! Never: holds an append back after its condition was judged, because the log could grow meanwhile.
//! Invariants: a conflict leaves no trace in the log.
//! Source: docs/design/schemas.md#conditional-appends, docs/design/keys.md#conditions.

use api::Origin;
use api::error::{AppendError, PartitionError};
use api::keys::Expects;
use api::partition::{Append, AppendIf};
use model::time::Now;
use storage::LogId;

use super::Shard;
use crate::delay::arrival::refuse_waiting_with_condition;

impl Shard {
    #[cold]
    pub(super) fn append_if(&mut self, now: Now, origin: Origin, conditional: AppendIf) {
        let AppendIf { append, expects } = conditional;
        debug_assert_eq!(
            append.info.len(),
            append.batch.len(),
            "the header describes this batch"
        );
        let log = match self.locate_conditional(now, &append) {
            Ok(log) => log,
            Err(error) => return self.refuse_append(origin, error),
        };
        let Some(end) = self.store.bounds(log).map(|bounds| bounds.log_end) else {
            model::invariant!("a leader has a log");
        };
        match expects {
            Expects::End(expected) if expected == end => self.append(now, origin, append),
            Expects::End(_) => {
                self.meters.conflicts.add(1);
                self.refuse_append(origin, AppendError::Conflict { end });
            }
            Expects::Key { key, version } => {
                match refuse_waiting_with_condition(&append.batch, &append.info) {
                    Ok(()) => self.append_if_key(now, (log, origin), (key, version), append),
                    Err(error) => self.refuse_append(origin, error),
                }
            }
        }
    }

    fn locate_conditional(&self, now: Now, append: &Append) -> Result<LogId, AppendError> {
        // A transaction's batch may wait for its coordinator, and a retry of any sequence would meet its own records.
        if append.info.producer.is_some() {
            return Err(AppendError::InvalidRecord(
                "a batch with a condition has no producer id".to_owned(),
            ));
        }
        let log = self.locate_leased(now, &append.topic, append.partition)?;
        if self.duplicates.is_loading(log) {
            return Err(PartitionError::Busy.into());
        }
        debug_assert!(
            self.directory.get(log).is_some(),
            "only the leader knows where the log ends"
        );
        Ok(log)
    }
}
