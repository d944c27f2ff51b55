//! Coordinator commands and replies.
//!
//! Owns: [`CoordinatorCommand`] and [`CoordinatorReply`]: finding a coordinator, and listing a
//! core's groups and transactions.
//! Never: defines a group's own commands; `group` does.
//! Invariants: none.
//! Source: docs/design/kafka.md#classic-groups.

use model::ids::ShardId;

use crate::Route;
use crate::error::GroupError;
use crate::group::GroupListing;
use crate::metadata::BrokerEndpoint;
use crate::transaction::TransactionListing;

/// Coordinator commands.
#[derive(Debug)]
pub enum CoordinatorCommand {
    /// Finds a group's coordinator.  Reply: [`CoordinatorReply::Found`].
    Find {
        /// Group id.
        group: String,
    },
    /// Finds a transactional id's coordinator, creating the state topic if needed. Reply:
    /// [`CoordinatorReply::Found`].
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

/// Replies to coordinator commands.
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
    /// Where the command runs.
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
