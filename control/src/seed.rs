//! The metadata log of a restored node.
//!
//! Owns: its first files.
//! Never: changes a metadata log that exists.
//! Invariants: the directory appears whole or not at all.
//! Source: ADR-0032.

use std::path::Path;

use broker::metadata::Image;
use broker::metadata::codec::encode_image;
use model::ids::BrokerId;
use raft_host::Snapshot;
use raft_host::restore::bootstrap_from;

use crate::directory::RaftDirectory;
use crate::settings::ControlError;
use crate::voter::identity;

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
    let identity = identity(broker, cluster);
    let snapshot = Snapshot {
        index: image.index().get(),
        term: 1,
        configuration: raft_host::Configuration::of(&[identity.node]),
        data: encode_image(image),
    };
    RaftDirectory::open(data_dir, &bootstrap_from(&identity, &snapshot)).map(drop)
}
