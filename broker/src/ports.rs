//! Messages between the data cores and the control core.
//!
//! Owns: the message types and the two ports the shells implement.
//! Never: blocks.
//! Invariants: deltas reach a core in index order, each once.
//! Source: docs/design/runtime.md#threads, docs/design/metadata.md#state-machine.

use std::sync::Arc;

use api::cluster::QuorumView;
use api::error::MetadataError;
use model::ids::{MetaIndex, ShardId};

use crate::handover::Handover;
use crate::metadata::{Change, Image, MetadataCommand, MetadataResult};
use crate::peer::PeerCore;

/// A shard's request to the control core.
#[derive(Clone, Debug)]
pub enum Wish {
    /// Change the metadata.  Answer: [`CoreMessage::Proposed`].
    Change(MetadataCommand),
    /// Describe the metadata quorum.  Answer: [`CoreMessage::Quorum`].
    Quorum,
}

/// A request and its sender.
#[derive(Clone, Debug)]
pub struct Proposal {
    /// The sender.
    pub shard: ShardId,
    /// Correlates with the answer; unique per shard.
    pub id: u64,
    /// The request.
    pub wish: Wish,
}

/// From the control core to a data core.
#[derive(Clone, Debug)]
pub enum CoreMessage {
    /// Metadata changed.
    Delta {
        /// Raft index of the last entry in the image.
        index: MetaIndex,
        /// The whole new image.
        image: Arc<Image>,
        /// The changes since the previous delta, in order.
        changes: Arc<Vec<Change>>,
    },
    /// A proposal was committed and applied by every data core, or failed.
    Proposed {
        /// The proposal's id.
        id: u64,
        /// Outcome.
        result: Result<MetadataResult, MetadataError>,
    },
    /// The metadata quorum as it is.
    Quorum {
        /// The proposal's id.
        id: u64,
        /// The quorum.
        view: QuorumView,
    },
    /// Stop in order: write everything, clean marker, then report.
    Shutdown,
}

/// How a data core reaches the control core. Never blocks.
pub trait ControlPort: Send {
    /// Hands a proposal over.
    ///
    /// # Errors
    /// The mailbox is full; the proposal comes back.
    fn propose(&self, proposal: Proposal) -> Result<(), Box<Proposal>>;
    /// Reports that this shard applied everything up to `index`.
    fn applied(&self, shard: ShardId, index: MetaIndex);
    /// Asks for a link from `shard` to another broker's core. The outcome comes through [`CorePort::try_hand_over`].
    fn dial(&self, shard: ShardId, peer: PeerCore) {
        let _ = (shard, peer);
    }
}

/// How the control core (or main) reaches a data core. May wait for room; never called by a data core.
pub trait CorePort: Send + Sync {
    /// Hands a link over without waiting. A full mailbox drops it, and the dialing core tries again later.
    fn try_hand_over(&self, handover: Handover) {
        drop(handover);
    }
    /// Hands a message over and wakes the core.
    fn deliver(&self, message: CoreMessage);
}
