//! The partitions of a stopped core.
//!
//! Owns: their list, from the manifest alone.
//! Never: changes a file, or reads a record.
//! Invariants: a deleted log is not listed.
//! Source: docs/recovery.md#the-plan.

use model::ids::{ShardId, TopicPartition};

use super::failure::RecoverError;
use super::manifest_open::choose;
use crate::disk::Disk;

/// The partitions of which a core has a log.
///
/// # Errors
/// The device failed, a newer build wrote the manifest, or it is damaged.
pub fn partitions_of<D: Disk>(
    disk: &D,
    shard: ShardId,
) -> Result<Vec<TopicPartition>, RecoverError> {
    let (state, _) = choose(disk, shard)?.state();
    debug_assert!(
        state.logs.keys().all(|log| log.0 < state.next_log),
        "the manifest assigned every id"
    );
    Ok(state.logs.values().map(|log| log.tp).collect())
}
