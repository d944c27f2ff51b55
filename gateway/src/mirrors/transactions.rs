//! Transactions whose markers the source no longer has.
//!
//! Owns: detecting a lost marker; the abort markers that a mirror makes itself.
//! Never: commits a transaction.
//! Invariants: either all open transactions get an abort marker, or none does.
//! Source: docs/migration.md#lost-transaction-markers.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Range;

use api::Problem;
use api::partition::ActiveProducer;
use api::problem::MIRROR_STOPPED;
use model::batch::{BatchInfo, Marker, Outcome, stamp_offset_epoch};
use model::ids::ProducerId;
use model::offset::LeaderEpoch;

use super::local::{NO_COORDINATOR, offset_of};

/// Updates the producers that have an open transaction. Fails if one of these transactions has ended without a marker,
/// because the producer's next marker would then decide it.
pub(super) fn track(open: &mut BTreeSet<ProducerId>, mut batches: &[u8]) -> Result<(), Problem> {
    while let Ok(info) = BatchInfo::parse_header(batches) {
        batches = batches.get(info.len()..).unwrap_or_default();
        let Some(producer) = info.producer else {
            continue;
        };
        let is_lost = match (info.is_control, info.is_empty()) {
            (true, is_hollow) => open.remove(&producer.id) && is_hollow,
            (false, true) => false,
            (false, false) if info.is_transactional => {
                open.insert(producer.id);
                false
            }
            // RapidMQ's compaction clears the flag when it removes the marker.
            (false, false) => open.contains(&producer.id),
        };
        if is_lost {
            let at = info.base_offset;
            return Err(stopped(&format!(
                "the source compacted a partly copied transaction near offset {at}"
            )));
        }
    }
    Ok(())
}

/// Builds one abort marker for each producer, at the first offsets of `room`.
pub(super) fn abort_markers(
    open: &[ActiveProducer],
    mut room: Range<u64>,
    now_ms: i64,
) -> Result<Vec<u8>, Problem> {
    let marker = Marker {
        outcome: Outcome::Aborted,
        coordinator_epoch: NO_COORDINATOR,
    };
    let mut markers = Vec::new();
    for producer in open {
        let at = room
            .next()
            .ok_or_else(|| stopped("the gap has too few offsets to abort the open transactions"))?;
        let mut batch = marker.build(producer.id, producer.epoch, now_ms);
        // An epoch that is not newer than the log's continues the log's.
        stamp_offset_epoch(&mut batch, offset_of(at), LeaderEpoch::ZERO);
        markers.extend_from_slice(&batch);
    }
    Ok(markers)
}

fn stopped(why: &str) -> Problem {
    Problem::new(
        MIRROR_STOPPED,
        format!("{why}; delete the topic here to copy it again"),
    )
}
