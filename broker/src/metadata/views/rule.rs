//! What the configs of a view say.
//!
//! Owns: [`Rule`], which is compiled once for each change of a view, and the [`Lens`] that a scan gets.
//! Never: judges a record.
//! Invariants: a filter that cannot be read gives no rule, so its view shows nothing.
//! Source: docs/design/views.md#metadata.

use std::collections::BTreeMap;

use api::view::{BEHIND_MS, BEHIND_RECORDS, FILTER, NEWEST};
use model::filter::Filter;

/// What a view shows of its source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rule {
    /// Records must match it.
    pub filter: Option<Filter>,
    /// Of each key only the newest record is shown.
    pub is_newest: bool,
    /// Records that are older than this are passed by, ms.
    pub behind_ms_max: Option<i64>,
    /// Offsets that are further from the end than this are passed by.
    pub behind_records_max: Option<u64>,
}

/// What a view shows, with the expiry of its source.
#[derive(Clone, Debug)]
pub(crate) struct Lens {
    pub(crate) rule: Rule,
    /// `rapidmq.ttl.ms` of the source.
    pub(crate) ttl_ms: Option<i64>,
    /// Whether the source acts on `rmq-ttl` and `rmq-expire-at`.
    pub(crate) obeys_headers: bool,
}

impl Rule {
    /// The rule of a view with these configs; `None` if this release cannot read the filter.
    #[must_use]
    pub fn of(configs: &BTreeMap<String, String>) -> Option<Self> {
        let text = |key: &str| configs.get(key).map(|value| value.trim());
        let bound = |key| text(key)?.parse::<i64>().ok().filter(|bound| *bound >= 0);
        let filter = text(FILTER).filter(|filter| !filter.is_empty());
        Some(Self {
            filter: filter.map(Filter::parse).transpose().ok()?,
            is_newest: text(NEWEST).is_some_and(|value| value.eq_ignore_ascii_case("true")),
            behind_ms_max: bound(BEHIND_MS),
            behind_records_max: bound(BEHIND_RECORDS).map(i64::cast_unsigned),
        })
    }
}
