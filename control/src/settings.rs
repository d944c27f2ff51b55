//! Settings and startup errors of the control core.
//!
//! Owns: [`ControlConfig`], [`ControlError`].
//! Never: parses files.
//! Invariants: none.
//! Source: docs/design/metadata.md#raft.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use api::error::MetadataError;
use api::login::CredentialChange;
use api::metadata::BrokerEndpoint;
use broker::BrokerConfig;
use broker::metadata::Image;
use cluster::joining::{KeyFile, Protection, Rejection};
use cluster::{OpenError, StartError};
use model::fatal::Fatal;
use model::time::Now;
use model::wire::DecodeError;
use raft_host::RestoreError;

/// Called once, on the control thread, when the process must end. Nothing is written or answered after it.
pub type FatalFn = Arc<dyn Fn(&Fatal) + Send + Sync>;

/// Called on the control thread with each new image, the first one included. Must return at once.
pub type ImageFn = Arc<dyn Fn(&Arc<Image>) + Send + Sync>;

/// Returns the first user's credentials after showing them to the operator; none if nothing should
/// change.
pub type FirstUserFn = Arc<dyn Fn(&Image) -> std::io::Result<Vec<CredentialChange>> + Send + Sync>;

/// Binds the peer port for the first invitation, or says why it cannot.
pub type BindFn = Arc<dyn Fn() -> Result<PeerPort, String> + Send + Sync>;

/// The socket for other brokers.
#[derive(Debug)]
pub struct PeerPort {
    /// The listening socket.
    pub listener: TcpListener,
    /// Its address.
    pub bound: SocketAddr,
    /// The `host:port` that other brokers are told to connect to.
    pub advertised: String,
    /// Whether it is announced with mDNS.
    pub has_mdns: bool,
}

/// Settings of the control core.
pub struct ControlConfig {
    /// The locked data directory; the metadata log lives in `raft/` below it.
    pub data_dir: PathBuf,
    /// The operator's settings.
    pub broker: Arc<BrokerConfig>,
    /// The addresses that clients are told to connect to, with the ports that are really bound.
    pub endpoint: BrokerEndpoint,
    /// The cluster's id, from the superblock.
    pub cluster: [u8; 16],
    /// The directory's id, from the superblock.
    pub disk: [u8; 16],
    /// The key and the port of a broker that has invited or joined.
    pub member: Option<(KeyFile, PeerPort)>,
    /// Binds the port of any other broker.
    pub bind: BindFn,
    /// The security settings that a new broker must match.
    pub protection: Protection,
    /// The clocks of the data cores; leases pass between them and the control core.
    pub clock: fn() -> Now,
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
            .field("endpoint", &self.endpoint)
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
    /// The disk has no room for the registration; nothing is lost.
    #[error("{0}")]
    NoRoom(String),
    /// The cluster's key cannot be used.
    #[error("{path}: {why}")]
    KeyFile {
        /// The file.
        path: PathBuf,
        /// Its fault.
        why: String,
    },
    /// The record of a pending join is damaged.
    #[error("the file `joining` is damaged: {0}")]
    JoinFile(#[source] DecodeError),
    /// The broker may not be a member of the cluster.
    #[error("{}", .0.why)]
    Rejected(Rejection),
    /// No member of the cluster has answered a join.
    #[error("{}", .0.why)]
    Unanswered(Rejection),
    /// The operator asked for a stop before the broker served.
    #[error("the start was interrupted")]
    Interrupted,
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
    pub(crate) fn system(what: &'static str, source: std::io::Error) -> Self {
        Self::System { what, source }
    }

    /// Whether the device had no room for the metadata log; nothing is lost then.
    #[must_use]
    pub fn is_no_room(&self) -> bool {
        match self {
            Self::Io { source, .. } => matches!(
                source.kind(),
                std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded
            ),
            other => matches!(other, Self::NoRoom(_)),
        }
    }
}

impl From<OpenError> for ControlError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Restore(error) => Self::Restore(error),
            OpenError::Image(error) => Self::Image(error),
            OpenError::TooOld(fatal) => Self::Fatal(fatal),
            OpenError::Config(why) => Self::Config(why),
        }
    }
}

impl From<StartError> for ControlError {
    fn from(error: StartError) -> Self {
        match error {
            StartError::NoRoom(cause) => Self::NoRoom(cause),
            StartError::Refused { what, source } => Self::Refused { what, source },
        }
    }
}
