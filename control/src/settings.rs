//! Settings and startup errors of the control core.
//!
//! Owns: [`ControlConfig`], [`ControlError`].
//! Never: parses files.
//! Invariants: none.
//! Source: docs/design/metadata.md#raft.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api::error::MetadataError;
use api::login::CredentialChange;
use broker::BrokerConfig;
use broker::metadata::Image;
use model::fatal::Fatal;
use model::wire::DecodeError;
use raft_host::RestoreError;

/// Called once, on the control thread, when the process must end. Nothing is written or answered after it.
pub type FatalFn = Arc<dyn Fn(&Fatal) + Send + Sync>;

/// Called on the control thread with each new image, the first one included. Must return at once.
pub type ImageFn = Arc<dyn Fn(&Arc<Image>) + Send + Sync>;

/// Returns the first user's credentials after showing them to the operator; none if nothing should
/// change.
pub type FirstUserFn = Arc<dyn Fn(&Image) -> std::io::Result<Vec<CredentialChange>> + Send + Sync>;

/// Settings of the control core.
#[derive(Clone)]
pub struct ControlConfig {
    /// The locked data directory; the metadata log lives in `raft/` below it.
    pub data_dir: PathBuf,
    /// The operator's settings.
    pub broker: Arc<BrokerConfig>,
    /// Host that clients are told to connect to.
    pub host: String,
    /// Port that clients are told to connect to: the one that is really bound.
    pub port: u16,
    /// Rack, if configured.
    pub rack: Option<String>,
    /// Data cores that will be attached.
    pub shards: u16,
    /// Whether the data cores use io_uring. If not, the control core does not try it either.
    pub has_io_uring: bool,
    /// Whether every store of this broker was stopped in order last time. If not, leader epochs rise.
    pub is_clean: bool,
    /// Differs per start.
    pub seed: u64,
    /// Entries after which the metadata log is replaced by a snapshot; `raft_host::limits::SNAPSHOT_ENTRIES`
    /// unless a test wants it sooner.
    pub snapshot_entries: u64,
    /// How long a write may be in flight before the disk counts as failed.
    pub stall_fence: Duration,
    /// Makes the first user, or gives it a new password; asked once per start.
    pub first_user: Option<FirstUserFn>,
    /// Receives each image, in addition to the data cores.
    pub on_image: ImageFn,
    /// Ends the process.
    pub on_fatal: FatalFn,
}

impl std::fmt::Debug for ControlConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ControlConfig")
            .field("data_dir", &self.data_dir)
            .field("broker", &self.broker.broker)
            .field("host", &self.host)
            .field("port", &self.port)
            .field("shards", &self.shards)
            .field("is_clean", &self.is_clean)
            .finish_non_exhaustive()
    }
}

/// Why the control core did not start.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// A file or directory could not be read or written.
    #[error("{what} {path}: {source}")]
    Io {
        /// The operation.
        what: &'static str,
        /// Its path.
        path: PathBuf,
        /// The system error.
        #[source]
        source: std::io::Error,
    },
    /// A file in the directory of the metadata log is not ours: nothing is touched.
    #[error("unknown file {0} in the metadata log's directory")]
    UnknownFile(PathBuf),
    /// The metadata log is damaged or foreign; see `rapidmq check`.
    #[error("metadata log: {0}")]
    Restore(#[from] RestoreError),
    /// The settings contradict themselves.
    #[error("{0}")]
    Config(String),
    /// The snapshot's image cannot be decoded.
    #[error("metadata snapshot: {0}")]
    Image(#[source] DecodeError),
    /// The thread, ring or event descriptor could not be made.
    #[error("{what}: {source}")]
    System {
        /// The resource.
        what: &'static str,
        /// The system error.
        #[source]
        source: std::io::Error,
    },
    /// The node did not become leader.
    #[error("the metadata quorum did not elect this node")]
    NotElected,
    /// The broker's registration or the offsets topic was refused.
    #[error("{what} was refused: {source}")]
    Refused {
        /// The refused change.
        what: &'static str,
        /// Why.
        #[source]
        source: MetadataError,
    },
    /// Writing failed while starting.
    #[error(transparent)]
    Fatal(#[from] Fatal),
    /// The control thread ended while starting.
    #[error("the control thread ended while it started")]
    Ended,
}

impl ControlError {
    /// Whether the device had no room for the metadata log; nothing is lost then.
    #[must_use]
    pub fn is_no_room(&self) -> bool {
        match self {
            Self::Io { source, .. } => matches!(
                source.kind(),
                std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
            ),
            Self::UnknownFile(_) | Self::Restore(_) | Self::Config(_) | Self::Image(_) => false,
            Self::System { .. } | Self::NotElected | Self::Refused { .. } => false,
            Self::Fatal(_) | Self::Ended => false,
        }
    }
}
