//! Configuration commands and replies.
//!
//! Owns: [`ConfigCommand`] and [`ConfigReply`].
//! Never: knows a key or its values; `broker::metadata` does.
//! Invariants: one answer per resource, in the order asked for.
//! Source: docs/design/kafka.md#configs.

use crate::error::MetadataError;
use crate::metadata::{ConfigChange, ConfigEntry, ConfigResource};

/// Configuration commands.
#[derive(Debug)]
pub enum ConfigCommand {
    /// Reply: [`ConfigReply::Described`].
    Describe {
        /// (resource, keys; `None` for all).
        resources: Vec<(ConfigResource, Option<Vec<String>>)>,
    },
    /// Lists groups and subscriptions that have overrides.  Reply: [`ConfigReply::Listed`].
    List,
    /// Reply: [`ConfigReply::Altered`].
    Alter {
        /// Changes, one per resource.
        changes: Vec<ConfigChange>,
        /// Only check.
        validate_only: bool,
    },
}

/// Replies to configuration commands.
#[derive(Debug)]
pub enum ConfigReply {
    /// To `Describe`.
    Described(Vec<Result<Vec<ConfigEntry>, MetadataError>>),
    /// To `List`, in order.
    Listed(Result<Vec<ConfigResource>, MetadataError>),
    /// To `Alter`.
    Altered(Vec<Result<(), MetadataError>>),
}

impl ConfigCommand {
    /// The reply that refuses each of its elements.
    #[must_use]
    pub fn refused(&self, error: &MetadataError) -> ConfigReply {
        match self {
            Self::Describe { resources } => {
                ConfigReply::Described(vec![Err(error.clone()); resources.len()])
            }
            Self::List => ConfigReply::Listed(Err(error.clone())),
            Self::Alter { changes, .. } => {
                ConfigReply::Altered(vec![Err(error.clone()); changes.len()])
            }
        }
    }
}
