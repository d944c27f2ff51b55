//! Offsets by time, ends of epochs, and how far records may be deleted.
//!
//! Owns: the rules of ListOffsets, OffsetForLeaderEpoch and DeleteRecords for one partition.
//! Never: parks.
//! Invariants: no answer names an offset above the high watermark, except the end of the present epoch.
//! Source: docs/design/kafka.md#leader-epochs, docs/design/kafka.md#offset-lookup, docs/design/kafka.md#configs.

use api::error::{DeleteRecordsError, PartitionError, ReadError};
use api::partition::{EpochEnd, ListOffset, ListedOffset, OffsetQuery};
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;
use storage::{Store, TimeLookup};

use super::fetch::LOG_GONE;
use super::{Partition, Visible};

/// No record qualifies.
const NOTHING: ListedOffset = ListedOffset {
    offset: None,
    timestamp: None,
    leader_epoch: None,
};

/// Whether records may have to be read for it.
#[must_use]
pub const fn is_search(query: OffsetQuery) -> bool {
    match query {
        OffsetQuery::MaxTimestamp | OffsetQuery::AtTimestamp(_) => true,
        OffsetQuery::Latest | OffsetQuery::Earliest => false,
    }
}

/// The result of one lookup attempt.
#[derive(Debug)]
pub enum LookupStep {
    /// Answered.
    Done(Result<ListedOffset, ReadError>),
    /// It waits for a disk read.
    Wait,
    /// It used up its turn.
    Again,
}

/// Looks an offset up.
pub fn try_lookup(
    partition: &Partition,
    store: &mut Store,
    now: Now,
    query: &ListOffset,
) -> LookupStep {
    let bounds = match check(partition, store, query.leader_epoch) {
        Ok(bounds) => bounds,
        Err(error) => return LookupStep::Done(Err(error)),
    };
    let upto = bounds.upto(query.isolation);
    debug_assert!(
        upto <= bounds.high_watermark,
        "a lookup ends at the high watermark"
    );
    let found = match query.query {
        OffsetQuery::Latest | OffsetQuery::MaxTimestamp if !partition.is_epoch_committed() => {
            return LookupStep::Done(Err(ReadError::OffsetNotAvailable));
        }
        OffsetQuery::Latest => {
            return LookupStep::Done(Ok(at(upto, Some(bounds.leader_epoch))));
        }
        OffsetQuery::Earliest => {
            let epoch = store.epoch_at(partition.log, bounds.log_start);
            return LookupStep::Done(Ok(at(bounds.log_start, epoch)));
        }
        OffsetQuery::MaxTimestamp => store.find_max_timestamp(now, partition.log, upto),
        OffsetQuery::AtTimestamp(timestamp) => {
            store.find_timestamp(now, partition.log, timestamp, upto)
        }
    };
    debug_assert!(
        is_search(query.query),
        "a lookup that reads records counts as a search"
    );
    LookupStep::Done(match found {
        TimeLookup::Found(offset, timestamp) => Ok(ListedOffset {
            offset: Some(offset),
            timestamp: Some(timestamp),
            leader_epoch: store.epoch_at(partition.log, offset),
        }),
        TimeLookup::NotFound if !partition.is_epoch_committed() => {
            Err(ReadError::OffsetNotAvailable)
        }
        TimeLookup::NotFound => Ok(NOTHING),
        TimeLookup::Damaged(offset) => Err(ReadError::Damaged { offset }),
        TimeLookup::Pending => return LookupStep::Wait,
        TimeLookup::Yielded => return LookupStep::Again,
    })
}

/// The largest known epoch not above the one asked for, and its end.
///
/// # Errors
/// The epoch fence of the request.
pub fn epoch_end(
    partition: &Partition,
    store: &Store,
    query: &EpochEnd,
) -> Result<Option<(LeaderEpoch, Offset)>, ReadError> {
    let bounds = check(partition, store, query.current_epoch)?;
    if query.epoch == partition.leader_epoch {
        return Ok(Some((query.epoch, bounds.log_end)));
    }
    Ok(store.epoch_end(partition.log, query.epoch))
}

/// The sender of a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Deleter {
    /// A client needs the delete policy.
    Client,
    /// A mirror follows its source under any policy.
    Mirror,
}

/// The offset below which records are deleted.
///
/// # Errors
/// `Policy` without the delete policy; `OutOfRange` above the high watermark.
pub fn deletion_target(
    partition: &Partition,
    store: &Store,
    before: Option<Offset>,
    deleter: Deleter,
) -> Result<(Offset, Visible), DeleteRecordsError> {
    let bounds = partition
        .visible(store)
        .ok_or(ReadError::Partition(LOG_GONE))?;
    let is_allowed = match deleter {
        Deleter::Client => partition.is_delete_policy,
        Deleter::Mirror => partition.is_mirrored,
    };
    if !is_allowed {
        return Err(DeleteRecordsError::Policy);
    }
    if !partition.is_epoch_committed() && before.is_none_or(|before| before > bounds.high_watermark)
    {
        // The client may know a higher watermark from the previous leader. Every client retries after this error.
        return Err(DeleteRecordsError::Read(PartitionError::NotLeader.into()));
    }
    let before = before.unwrap_or(bounds.high_watermark);
    if before > bounds.high_watermark {
        return Err(DeleteRecordsError::Read(ReadError::OutOfRange {
            offset: before,
            log_start: bounds.log_start,
            log_end: bounds.high_watermark,
        }));
    }
    Ok((before, bounds))
}

fn check(
    partition: &Partition,
    store: &Store,
    epoch: Option<LeaderEpoch>,
) -> Result<Visible, ReadError> {
    partition.check_epoch(epoch)?;
    Ok(partition.visible(store).ok_or(LOG_GONE)?)
}

fn at(offset: Offset, leader_epoch: Option<LeaderEpoch>) -> ListedOffset {
    ListedOffset {
        offset: Some(offset),
        timestamp: None,
        leader_epoch,
    }
}
