//! Current topics and brokers, for handlers that need them.
//!
//! Owns: the describe command, and finding a partition in its reply.
//! Never: creates a topic.
//! Invariants: topics are answered in the order asked for.
//! Source: docs/design/kafka.md#topics.

use api::metadata::{MetadataView, PartitionView, TopicFilter, TopicKey};
use api::{Reply, SessionError, TopicCommand, TopicReply};

use super::values;
use crate::gather::{self, Call, Response, Step};

/// A command that describes topics without creating any.
pub(super) fn command(topics: TopicFilter) -> TopicCommand {
    TopicCommand::Describe {
        topics,
        auto_create: false,
    }
}

/// Describes topics and builds the response with `finish`.
pub(super) fn ask<F>(call: &mut Call<'_>, topics: TopicFilter, finish: F) -> Step
where
    F: FnOnce(&mut Call<'_>, MetadataView) -> Result<Response, SessionError> + 'static,
{
    gather::ask(call, command(topics), move |call, reply| match reply {
        Reply::Topic(TopicReply::Described(view)) => finish(call, view),
        _ => Err(call.unexpected()),
    })
}

/// A partition by the name of its topic and its index on the wire.
pub(super) fn partition<'v>(
    view: &'v MetadataView,
    topic: &str,
    index: i32,
) -> Option<&'v PartitionView> {
    let is_named = |key: &TopicKey| matches!(key, TopicKey::Name(name) if name == topic);
    let mut topics = view.topics.iter();
    let found = topics.find_map(|(key, found)| found.as_ref().ok().filter(|_| is_named(key)))?;
    let index = values::partition(index)?;
    let mut partitions = found.partitions.iter();
    partitions.find(|one| one.partition == index)
}
