//! Topic commands and replies.
//!
//! Owns: [`TopicCommand`] and [`TopicReply`].
//! Never: names a partition's records; `partition` does.
//! Invariants: lists have one element per requested element, in request order.
//! Source: docs/design/kafka.md#topics, docs/design/kafka.md#configs.

use model::ids::{BrokerId, TopicId};

use crate::error::MetadataError;
use crate::metadata::{CreatedTopic, MetadataView, NewTopic, TopicFilter, TopicKey};
use crate::quota::{Account, Overdraft};

/// Topic commands.
#[derive(Debug)]
pub enum TopicCommand {
    /// Describe topics and brokers.  Reply: [`TopicReply::Described`].
    Describe {
        /// Which topics.
        topics: TopicFilter,
        /// Create missing ones with defaults, if the broker is so configured.
        auto_create: bool,
    },
    /// Reply: [`TopicReply::Created`].
    Create {
        /// The topics to create.
        topics: Vec<NewTopic>,
        /// Only check.
        validate_only: bool,
    },
    /// Reply: [`TopicReply::Deleted`].
    Delete {
        /// The topics to delete.
        topics: Vec<TopicKey>,
    },
    /// Reply: [`TopicReply::PartitionsCreated`].
    CreatePartitions {
        /// (topic, new total, assignment of the new ones).
        topics: Vec<(String, u32, Vec<Vec<BrokerId>>)>,
        /// Only check.
        validate_only: bool,
    },
    /// Wraps another command and charges its partitions to a quota.  Reply: that of the command.
    Charged {
        /// The account to charge.
        account: Account,
        /// The behaviour when the account is over quota.
        overdraft: Overdraft,
        /// The wrapped command.
        command: Box<Self>,
    },
}

/// Replies to topic commands.
#[derive(Debug)]
pub enum TopicReply {
    /// To `Describe`.
    Described(MetadataView),
    /// To `Create`.
    Created(Vec<(String, Result<CreatedTopic, MetadataError>)>),
    /// To `Delete`: with the name and id if known.
    Deleted(Vec<DeletedTopic>),
    /// To `CreatePartitions`.
    PartitionsCreated(Vec<(String, Result<(), MetadataError>)>),
}

/// One element of [`TopicReply::Deleted`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    /// As asked for.
    pub key: TopicKey,
    /// Name, if it was known.
    pub name: Option<String>,
    /// Id, if it was known.
    pub id: Option<TopicId>,
    /// Outcome.
    pub result: Result<(), MetadataError>,
}

impl TopicCommand {
    /// The reply that refuses each of its elements; `None` for a description, which a running
    /// broker always answers.
    #[must_use]
    pub fn refused(self, error: &MetadataError) -> Option<TopicReply> {
        Some(match self {
            Self::Describe { .. } => return None,
            Self::Charged { command, .. } => return command.refused(error),
            Self::Create { topics, .. } => {
                let refused = topics
                    .into_iter()
                    .map(|topic| (topic.name, Err(error.clone())));
                TopicReply::Created(refused.collect())
            }
            Self::Delete { topics } => {
                let refused = topics
                    .into_iter()
                    .map(|key| DeletedTopic::refused(key, error.clone()));
                TopicReply::Deleted(refused.collect())
            }
            Self::CreatePartitions { topics, .. } => {
                let refused = topics
                    .into_iter()
                    .map(|(name, ..)| (name, Err(error.clone())));
                TopicReply::PartitionsCreated(refused.collect())
            }
        })
    }
}

impl DeletedTopic {
    /// A failed element, with only the name or id from the request.
    #[must_use]
    pub fn refused(key: TopicKey, error: MetadataError) -> Self {
        let (name, id) = match &key {
            TopicKey::Name(name) => (Some(name.clone()), None),
            TopicKey::Id(id) => (None, Some(*id)),
        };
        Self {
            key,
            name,
            id,
            result: Err(error),
        }
    }
}
