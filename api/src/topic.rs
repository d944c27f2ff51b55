//! What can be asked about topics, and what is answered.
//!
//! Owns: [`TopicCommand`] and [`TopicReply`].
//! Never: names a partition's records; `partition` does.
//! Invariants: lists are in the order asked for, one element per element asked for.
//! Source: docs/design/kafka.md#topics, docs/design/kafka.md#configs.

use model::ids::{BrokerId, TopicId};

use crate::error::MetadataError;
use crate::metadata::{CreatedTopic, MetadataView, NewTopic, TopicFilter, TopicKey};
use crate::quota::{Account, Overdraft};

/// Everything that can be asked about topics.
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
        /// What.
        topics: Vec<NewTopic>,
        /// Only check.
        validate_only: bool,
    },
    /// Reply: [`TopicReply::Deleted`].
    Delete {
        /// Which.
        topics: Vec<TopicKey>,
    },
    /// Reply: [`TopicReply::PartitionsCreated`].
    CreatePartitions {
        /// (topic, new total, assignment of the new ones).
        topics: Vec<(String, u32, Vec<Vec<BrokerId>>)>,
        /// Only check.
        validate_only: bool,
    },
    /// One of the others, whose partitions are charged.  Reply: that of the command.
    Charged {
        /// To whom.
        account: Account,
        /// What happens when he is in debt.
        overdraft: Overdraft,
        /// What is asked.
        command: Box<Self>,
    },
}

/// Everything that can be answered about topics.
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
    /// The reply that refuses each of its elements; `None` for a description, which has an answer for every broker that
    /// is up.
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
    /// A topic of which no more is known than what was asked for.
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
