//! What can be asked about coordinators, and what is answered.
//!
//! Owns: [`CoordinatorCommand`] and [`CoordinatorReply`]: where a group or a transaction is looked after, and which ones a core
//! looks after.
//! Never: names what happens inside a group; `group` does.
//! Invariants: none.
//! Source: docs/design/kafka.md#classic-groups.

use model::ids::ShardId;

use crate::Route;
use crate::error::GroupError;
use crate::group::GroupListing;
use crate::metadata::BrokerEndpoint;
use crate::transaction::TransactionListing;

/// Everything that can be asked about coordinators.
#[derive(Debug)]
pub enum CoordinatorCommand {
    /// Where a group's coordinator is.  Reply: [`CoordinatorReply::Found`].
    Find {
        /// Group id.
        group: String,
    },
    /// Where a transactional id's coordinator is; makes the topic for its state if there is none.
    /// Reply: [`CoordinatorReply::Found`].
    FindTransaction {
        /// Transactional id.
        id: String,
    },
    /// Transactional ids of one shard; front ends ask every shard.  Reply: [`CoordinatorReply::Transactions`].
    ListTransactions {
        /// The shard asked.
        shard: ShardId,
    },
    /// Groups of one shard; front ends ask every shard.  Reply: [`CoordinatorReply::Groups`].
    ListGroups {
        /// The shard asked.
        shard: ShardId,
    },
}

/// Everything that can be answered about coordinators.
#[derive(Debug)]
pub enum CoordinatorReply {
    /// To `Find`.
    Found(Result<BrokerEndpoint, GroupError>),
    /// To `ListGroups`.
    Groups(Result<Vec<GroupListing>, GroupError>),
    /// To `ListTransactions`.
    Transactions(Result<Vec<TransactionListing>, GroupError>),
}

impl CoordinatorCommand {
    /// Where it is carried out.
    #[must_use]
    pub const fn route(&self) -> Route<'_> {
        match self {
            Self::Find { .. } | Self::FindTransaction { .. } => Route::Here,
            Self::ListGroups { shard } | Self::ListTransactions { shard } => Route::Shard(*shard),
        }
    }

    /// The reply that refuses it.
    #[must_use]
    pub const fn refused(&self, error: GroupError) -> CoordinatorReply {
        match self {
            Self::Find { .. } | Self::FindTransaction { .. } => CoordinatorReply::Found(Err(error)),
            Self::ListTransactions { .. } => CoordinatorReply::Transactions(Err(error)),
            Self::ListGroups { .. } => CoordinatorReply::Groups(Err(error)),
        }
    }
}
