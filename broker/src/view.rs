//! Views: the records of a partition that a rule lets through.
//!
//! Owns: [`Rule`], and the [`Scan`] that answers one fetch.
//! Never: writes; parks, which the shard does; passes on a batch that holds a record which the rule excludes.
//! Invariants: a record that is excluded once stays excluded while the configs stay, so a reader may be carried past it.
//! Source: docs/design/views.md#scans, ADR-0058.

mod answer;
mod scan;

use std::collections::BTreeMap;

use api::view::{BEHIND_MS, BEHIND_RECORDS, FILTER, NEWEST};
use model::filter::Filter;

pub(crate) use scan::{Keys, Lens, Need, Scan, Step, Tally, Turn};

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
