//! What a shard and its shell say to each other about the links between data cores.
//!
//! Owns: the events and actions of links, and the notices for operators.
//! Never: frames, encrypts or authenticates; the shell does.
//! Invariants: a link delivers whole frames in order until it closes; a link id is never reused.
//! Source: docs/design/replication.md#links.

use bytes::Bytes;
use model::ids::{BrokerId, ShardId};

/// The largest frame, in bytes. It holds the largest batch that a request can carry, and the other messages of its round.
pub const FRAME_BYTES_MAX: usize = 128 << 20;

/// One link of one shard. The shell chooses the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId(pub u64);

/// A data core of another broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PeerCore {
    /// The broker.
    pub broker: BrokerId,
    /// Its core.
    pub shard: ShardId,
}

/// An event of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerInput {
    /// A link is connected and authenticated.
    Opened {
        /// The link.
        link: LinkId,
        /// The other end.
        peer: PeerCore,
        /// Whether it answers a [`PeerOutput::Dial`] of this shard.
        is_dialed: bool,
    },
    /// A frame arrived.
    Frame {
        /// The link.
        link: LinkId,
        /// The chunks of one [`PeerOutput::Send`], joined.
        frame: Bytes,
    },
    /// A link ended.
    Closed {
        /// The link.
        link: LinkId,
    },
    /// A [`PeerOutput::Dial`] led to no link.
    DialFailed {
        /// The core that was dialed.
        peer: PeerCore,
    },
}

/// An action on a link. The shell ignores one that names a closed link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerOutput {
    /// Connect. The answer is [`PeerInput::Opened`] or [`PeerInput::DialFailed`].
    Dial(PeerCore),
    /// Send one frame.
    Send {
        /// The link.
        link: LinkId,
        /// The parts of the frame, in order. None is empty.
        chunks: Vec<Bytes>,
    },
    /// Close a link. The shard has already forgotten it.
    Close(LinkId),
    /// Write a line to the operator's log.
    Notice(Severity, String),
}

/// The level of a notice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// A normal event.
    Info,
    /// A fault that the cluster handles by itself.
    Warning,
    /// A fault that needs an operator.
    Error,
}
