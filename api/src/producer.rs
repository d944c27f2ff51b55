//! Producer commands that name no topic, and their replies.
//!
//! Owns: [`ProducerCommand`] and [`ProducerReply`].
//! Never: knows what a producer has written; its partitions do.
//! Invariants: an id is given out once.
//! Source: docs/design/kafka.md#idempotence, docs/design/kafka.md#transactions.

use model::ids::{ProducerEpoch, ProducerId};

use crate::error::MetadataError;

/// Producer commands.
#[derive(Debug)]
pub enum ProducerCommand {
    /// A new producer id.  Reply: [`ProducerReply::Id`].
    InitId,
}

/// Replies to producer commands.
#[derive(Debug)]
pub enum ProducerReply {
    /// To `InitId`.
    Id(Result<(ProducerId, ProducerEpoch), MetadataError>),
}

impl ProducerCommand {
    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: MetadataError) -> ProducerReply {
        match self {
            Self::InitId => ProducerReply::Id(Err(error)),
        }
    }
}
