//! Reads from a partition.
//!
//! Owns: fencing, divergence and range of a fetch.
//! Never: parks; it only reports what the fetch must wait for.
//! Invariants: no record beyond the watermark is returned.
//! Source: docs/design/kafka.md#indexes (read rules), docs/design/kafka.md#fetch, docs/design/kafka.md#leader-epochs; KIP-320.

use api::error::{PartitionError, ReadError};
use api::partition::{Fetch, Fetched, Isolation, Records};
use model::batch::BatchInfo;
use model::ids::ProducerId;
use model::limits;
use model::offset::{LeaderEpoch, Offset};
use model::time::Now;
use storage::{LogId, ReadBudget, ReadOutcome, Store};

use super::{FetchNeed, Partition, Visible};

/// The result of one fetch attempt.
#[derive(Debug)]
pub enum FetchStep {
    /// Answer it.
    Done(Result<Fetched, ReadError>),
    /// Nothing to return yet; the bounds are for an empty answer.
    Wait(FetchNeed, Visible),
}

/// Why a partition without a log in the store cannot be served.
pub(super) const LOG_GONE: PartitionError = PartitionError::NotLeader;

/// Tries a fetch once.
pub fn try_fetch(partition: &Partition, store: &mut Store, now: Now, fetch: &Fetch) -> FetchStep {
    if let Err(error) = partition.check_epoch(fetch.leader_epoch) {
        return FetchStep::Done(Err(error.into()));
    }
    let Some(bounds) = partition.visible(store) else {
        return FetchStep::Done(Err(LOG_GONE.into()));
    };
    match &partition.hidden {
        None => try_read((partition.log, bounds), store, now, fetch),
        Some(hidden) => hidden.try_read((partition.log, bounds), store, now, fetch),
    }
}

/// Whether a fetch continues this log, so that it would get records or wait for them.
pub(crate) fn is_in_log((log, bounds): (LogId, &Visible), store: &Store, fetch: &Fetch) -> bool {
    matches!(check((log, bounds), store, fetch), Ok(None))
}

/// Tries a fetch once on a replica in any role. The caller has compared the leader epoch.
pub(crate) fn try_read(
    (log, bounds): (LogId, Visible),
    store: &mut Store,
    now: Now,
    fetch: &Fetch,
) -> FetchStep {
    match check((log, &bounds), store, fetch) {
        Ok(None) => {}
        Ok(diverging) => {
            return FetchStep::Done(Ok(Fetched {
                diverging,
                ..empty(&bounds)
            }));
        }
        Err(error) => return FetchStep::Done(Err(error)),
    }
    let upto = bounds.upto(fetch.isolation);
    debug_assert!(
        upto <= bounds.high_watermark,
        "a fetch ends at the high watermark"
    );
    debug_assert!(
        fetch.offset >= bounds.log_start,
        "deleted records are not read"
    );
    debug_assert!(
        fetch.offset <= bounds.log_end,
        "a fetch beyond the log end never waits"
    );
    if fetch.offset >= upto {
        return FetchStep::Wait(FetchNeed::Data, bounds);
    }
    let budget = ReadBudget {
        bytes_max: fetch.bytes_max.min(limits::FETCH_BYTES_MAX) as usize,
        at_least_one: fetch.at_least_one,
    };
    match store.read(now, log, fetch.offset, upto, budget) {
        ReadOutcome::Ready { records, bytes } => FetchStep::Done(Ok(Fetched {
            aborted: match fetch.isolation {
                Isolation::ReadUncommitted | Isolation::Stored => Vec::new(),
                Isolation::ReadCommitted => aborted(log, store, fetch.offset, &records),
            },
            records,
            bytes,
            ..empty(&bounds)
        })),
        ReadOutcome::Pending => FetchStep::Wait(FetchNeed::Device, bounds),
        ReadOutcome::Damaged(offset) => FetchStep::Done(Err(ReadError::Damaged { offset })),
    }
}

/// An answer without records.
#[must_use]
pub fn empty(bounds: &Visible) -> Fetched {
    debug_assert!(
        bounds.last_stable <= bounds.high_watermark,
        "stable offsets are visible"
    );
    Fetched {
        records: Records::new(),
        bytes: 0,
        high_watermark: bounds.high_watermark,
        last_stable: bounds.last_stable,
        log_start: bounds.log_start,
        diverging: None,
        aborted: Vec::new(),
    }
}

/// The aborted transactions that overlap the records read from an offset.
fn aborted(
    log: LogId,
    store: &Store,
    from: Offset,
    records: &Records,
) -> Vec<(ProducerId, Offset)> {
    if !store.has_aborted_since(log, from) {
        return Vec::new();
    }
    let end = end_of(records).unwrap_or(from);
    let aborted = store.aborted_in(log, from, end);
    debug_assert!(
        aborted.is_sorted_by_key(|one| one.first),
        "clients expect aborted transactions in order"
    );
    debug_assert!(
        aborted.iter().all(|one| one.first < end),
        "a listed transaction begins before the records end"
    );
    let told = aborted.iter().map(|one| (one.producer, one.first));
    told.collect()
}

/// First offset after whole batches.
fn end_of(records: &Records) -> Option<Offset> {
    let mut rest: &[u8] = records.last()?;
    let mut end = None;
    while let Ok(info) = BatchInfo::parse_header(rest) {
        end = Some(info.end_offset());
        rest = rest.get(info.len()..).unwrap_or_default();
    }
    end
}

/// Returns where the consumer's log has diverged, if it has.
pub(crate) fn check(
    (log, bounds): (LogId, &Visible),
    store: &Store,
    fetch: &Fetch,
) -> Result<Option<(LeaderEpoch, Offset)>, ReadError> {
    let out_of_range = ReadError::OutOfRange {
        offset: fetch.offset,
        log_start: bounds.log_start,
        log_end: bounds.log_end,
    };
    // Divergence comes before range: a reader ahead of a shorter log must be told where to
    // truncate.
    if let Some(epoch) = fetch.last_fetched_epoch {
        let (known, end) = store.epoch_end(log, epoch).ok_or(out_of_range.clone())?;
        if known < epoch || end < fetch.offset {
            return Ok(Some((known, end)));
        }
    }
    if fetch.offset < bounds.log_start || fetch.offset > bounds.log_end {
        return Err(out_of_range);
    }
    Ok(None)
}
