//! The metadata log of a restored node.
//!
//! Owns: its first files.
//! Never: changes a metadata log that exists.
//! Invariants: the directory appears whole or not at all.
//! Source: ADR-0032.

use std::path::Path;

use broker::metadata::Image;
use model::ids::BrokerId;

use crate::directory::RaftDirectory;
use crate::settings::ControlError;

/// Gives a new data directory a metadata log that begins with `image`.
///
/// # Errors
/// The file system failed.
pub fn seed(
    data_dir: &Path,
    broker: BrokerId,
    cluster: &str,
    image: &Image,
) -> Result<(), ControlError> {
    RaftDirectory::open(data_dir, &cluster::found_from(broker, cluster, image)).map(drop)
}
