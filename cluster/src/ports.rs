//! The interface between a node and its shell.
//!
//! Owns: settings, inputs and outputs.
//! Never: contains logic.
//! Invariants: the shell carries out outputs in order; any input may come at any time.
//! Source: docs/design/metadata.md#the-node.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use api::error::MetadataError;
use api::login::CredentialChange;
use api::metadata::BrokerEndpoint;
use broker::metadata::{Image, MetadataCommand, MetadataResult};
use broker::{BrokerConfig, CoreMessage, Proposal};
use bytes::Bytes;
use model::fatal::Fatal;
use model::ids::{BrokerId, MetaIndex, ShardId};
use raft_host::Write;

/// The settings of a node.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The operator's settings.
    pub broker: Arc<BrokerConfig>,
    /// How clients reach this broker.
    pub endpoint: BrokerEndpoint,
    /// The number of data cores.
    pub shards: u16,
    /// Whether every store was stopped in order last time.
    pub is_clean: bool,
    /// The id of the data directory.
    pub disk: [u8; 16],
    /// The advertised `host:port` of the peer listener, if it is open already.
    pub peer_address: Option<String>,
    /// Peers to dial while the image does not know them.
    pub seeds: Vec<(BrokerId, String)>,
    /// A random number that differs per start.
    pub seed: u64,
    /// Entries between snapshots, and between state hashes.
    pub snapshot_entries: u64,
    /// Bytes of a log file; `raft_host::limits::LOG_FILE_BYTES` in production.
    pub log_file_bytes: usize,
    /// Bytes of a snapshot's chunk; `CHUNK_BYTES` in production.
    pub chunk_bytes: usize,
    /// How long a write may take before the disk counts as failed.
    pub stall_fence: Duration,
    /// Whether the start includes [`Output::FirstUser`].
    pub has_first_user: bool,
}

/// Names a control link. The shell chooses it and never reuses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId(pub u64);

/// How a link or a dial ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// The peer's kernel reset or refused it, so the process is probably gone.
    Reset,
    /// Anything else.
    Other,
}

/// A queue of writes. Each has at most one batch out, and the two run side by side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Entries and the hard state.
    Log,
    /// This node's snapshots, and the removal of the files that they replace.
    Snapshot,
}

/// The outcome of a batch of writes. On any other error the shell ends the process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Written {
    /// All are durable.
    All,
    /// A write ran out of space and left nothing behind.
    NoRoom {
        /// The number of durable writes before it.
        done: usize,
        /// The failed operation and its error.
        cause: String,
    },
}

/// An event for the node.
#[derive(Debug)]
pub enum Input {
    /// The time of `poll_timeout` has come.
    Timeout,
    /// Answers [`Output::Write`].
    Written(Lane, Written),
    /// The data cores have recovered and take messages.
    Attached,
    /// A request of a data core.
    Proposal(Proposal),
    /// Every data core has applied the deltas up to this index.
    Applied(MetaIndex),
    /// Answers [`Output::FirstUser`]; empty if nothing should change.
    FirstUser(Vec<CredentialChange>),
    /// The peer listener is open at this advertised `host:port`.
    Listening(String),
    /// Anybody on the network claims that this broker is at this `host:port`.
    Sighted(BrokerId, String),
    /// A proposal of the shell. It gets exactly one [`Output::Answer`].
    Request {
        /// Returns in the answer.
        id: u64,
        /// The change.
        command: MetadataCommand,
    },
    /// An authenticated control link is open.
    Opened {
        /// The link.
        link: LinkId,
        /// The broker at the other end.
        peer: BrokerId,
        /// Whether this node dialed.
        is_dialed: bool,
    },
    /// A frame has arrived.
    Frame {
        /// The link.
        link: LinkId,
        /// The frame.
        bytes: Bytes,
    },
    /// A link has ended. Unknown links are ignored.
    Closed {
        /// The link.
        link: LinkId,
        /// The cause.
        ending: Ending,
    },
    /// A dial has failed.
    DialFailed {
        /// The broker that was dialed.
        peer: BrokerId,
        /// The cause.
        ending: Ending,
    },
    /// Hand all leaderships over, and then report [`Output::Stopped`].
    Stop,
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Normal operation.
    Info,
    /// A fault that the node handles.
    Warn,
    /// An operator must act.
    Error,
}

/// Why the cores cannot start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The metadata log has no room; nothing is lost.
    #[error("{0}")]
    NoRoom(String),
    /// A change that the start needs was refused.
    #[error("{what} was refused: {source}")]
    Refused {
        /// The change.
        what: &'static str,
        /// The reason.
        #[source]
        source: MetadataError,
    },
}

/// A task for the shell.
#[derive(Debug)]
pub enum Output {
    /// Write in order, each durable before the next.
    Write(Lane, Vec<Write>),
    /// Open a control link.
    Dial {
        /// The broker that must answer.
        peer: BrokerId,
        /// Its `host:port`.
        address: String,
    },
    /// Send a frame.
    Send {
        /// The link.
        link: LinkId,
        /// At most `FRAME_BYTES_MAX` bytes.
        bytes: Bytes,
    },
    /// Close a link after the frames that were sent on it.
    Close(LinkId),
    /// Decide from the image whether a first user is needed.
    FirstUser,
    /// Start the data cores from this image.
    Started(Arc<Image>),
    /// The broker is registered and unfenced. This comes once.
    Serving,
    /// Comes instead of [`Self::Started`]. The node does nothing afterwards.
    StartFailed(StartError),
    /// The metadata has changed.
    Image(Arc<Image>),
    /// Deliver to every data core.
    Cores(CoreMessage),
    /// Deliver to one data core.
    Core(ShardId, CoreMessage),
    /// Answers [`Input::Request`]. The node's image already has the change.
    Answer {
        /// The request's id.
        id: u64,
        /// The outcome.
        result: Result<MetadataResult, MetadataError>,
    },
    /// Write a log line.
    Log(Level, String),
    /// The data cores may stop now.
    Stopped,
    /// End the process. The node does nothing afterwards.
    Fatal(Fatal),
}

pub(crate) type Outputs = VecDeque<Output>;
