//! Views: topics without a log, which show some records of another topic.
//!
//! Owns: the names of a view's configs, and [`Source`].
//! Never: has a command of its own; a view is created, read and deleted as a topic is.
//! Invariants: every config of a view begins with [`PREFIX`].
//! Source: docs/design/views.md#metadata.

use model::ids::TopicId;

use crate::metadata::TopicView;

/// The beginning of every config of a view.
pub const PREFIX: &str = "rapidmq.view.";
/// The name of the source.
pub const OF: &str = "rapidmq.view.of";
/// The condition that a record must meet.
pub const FILTER: &str = "rapidmq.view.filter";
/// Whether only the newest record of each key is shown.
pub const NEWEST: &str = "rapidmq.view.newest";
/// The age beyond which records are passed by, ms.
pub const BEHIND_MS: &str = "rapidmq.view.behind.max.ms";
/// The distance from the end beyond which records are passed by, in offsets.
pub const BEHIND_RECORDS: &str = "rapidmq.view.behind.max.records";

/// The topic behind a view. Its name and the filter are configs, and need the right to describe those.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Its id.
    pub id: TopicId,
    /// Its name.
    pub name: String,
    /// The view's filter.
    pub filter: Option<String>,
    /// Whether the view shows only the newest record of each key.
    pub is_newest: bool,
}

impl TopicView {
    /// The topic whose logs give this one its offsets: itself, or the source of a view. Records are never read by this id.
    #[must_use]
    pub fn log_id(&self) -> TopicId {
        self.source.as_ref().map_or(self.id, |source| source.id)
    }
}
