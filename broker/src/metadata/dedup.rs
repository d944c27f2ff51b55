//! The window in which a topic drops duplicates.
//!
//! Owns: the mark of a topic that has ever had one.
//! Never: removes the mark: the notes that stand for duplicates stay in the log, and must stay hidden.
//! Invariants: only the topic's own config sets the window, so every change passes here.
//! Source: docs/design/deduplication.md#what-is-stored.

use super::TopicState;
use super::configs::check::trimmed;
use super::image::ConfigMap;

/// A key among the configs of a topic that no client sees or sets.
const MARK: &str = "rapidmq.dedup.used";

impl TopicState {
    /// `rapidmq.dedup.window.ms`, which may be 0; `None` if the topic has never had a window.
    #[must_use]
    pub fn dedup_window_ms(&self) -> Option<i64> {
        let window_ms = window_ms(&self.configs);
        (window_ms > 0 || self.configs.contains_key(MARK)).then_some(window_ms)
    }
}

/// Puts the mark into the next configs of a topic, if it needs one.
pub(super) fn keep_mark(topic: &TopicState, next: &mut ConfigMap) {
    if topic.dedup_window_ms().is_some() && window_ms(next) == 0 {
        next.insert(MARK.to_owned(), "true".to_owned());
    }
}

fn window_ms(configs: &ConfigMap) -> i64 {
    let value = configs.get(api::metadata::DEDUP_WINDOW);
    let window_ms = value.and_then(|value| trimmed(value).parse().ok());
    debug_assert!(window_ms.is_none_or(|ms| ms >= 0), "the value was checked");
    window_ms.unwrap_or(0)
}
