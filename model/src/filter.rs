//! Filters over records: a part of CEL.
//!
//! Owns: [`Filter`], the [`Candidate`] that it judges, its [`Verdict`], and [`FilterError`].
//! Never: allocates while it judges; loops in a filter; builds a tree of a value.
//! Invariants: a condition is true, false or unknown, and only true matches. A missing field, a missing header and a
//! comparison of two types are unknown, and so is the negation of unknown. So `!` and `!=` never let a record through
//! that the filter could not read. Of two headers or fields with one name the last counts.
//! Source: docs/replay.md#filters, ADR-0059, the CEL language definition.
//!
//! ```text
//! header.region == "eu" && (value.px > 100 || value.account.desk in ["fx", "eq"])
//! key.startsWith("u-") && !has(value.legs[0].hidden) && int(header["retry-count"]) < 3
//! priority >= 5 || value == null
//! ```

mod json;
mod judge;
mod parse;
mod program;
#[cfg(test)]
mod tests;
mod text;
mod tokens;
mod words;

use std::fmt;
use std::sync::Arc;

use crate::batch::{BatchInfo, Record};
use crate::ids::PartitionId;
use crate::limits::filter::VALUE_BYTES_MAX;
use crate::offset::Offset;
use program::Program;

/// A compiled filter. A clone shares the program. Two filters are equal if they were made from the same text in the same way.
#[derive(Clone)]
pub struct Filter(Arc<Program>);

/// One record with what its batch and its partition say about it.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    /// Key, value and headers.
    pub record: &'a Record<'a>,
    /// Its partition.
    pub partition: PartitionId,
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp, ms since 1970.
    pub timestamp_ms: i64,
    /// Its level. With `None` the filter reads the header `rmq-priority`, and a record without one has level 0.
    pub priority: Option<u8>,
}

/// What a filter says about a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The filter is true.
    Match,
    /// The filter is false or unknown.
    NoMatch,
    /// No match either: the answer depends on a value above 64 KiB or deeper than 32 levels. Callers count these.
    TooLarge,
}

/// Why a text is no filter. It prints as `at character 7: why; fix: what to do`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("at character {place}: {why}; fix: {fix}")]
pub struct FilterError {
    /// The character at which the mistake begins, counted from 1.
    pub place: usize,
    /// What is wrong.
    pub why: String,
    /// What to write instead.
    pub fix: &'static str,
}

impl Filter {
    /// Compiles CEL. This is the form for configs: views and rules of priority.
    ///
    /// # Errors
    /// The first mistake. An empty text is one.
    pub fn parse(text: &str) -> Result<Self, FilterError> {
        parse::compile(text, VALUE_BYTES_MAX).map(|program| Self(Arc::new(program)))
    }

    /// Compiles what a person typed into a search: CEL, or else words such as `u-42 value.side=buy -key:test`.
    /// An empty text matches everything. A value may have any size, so this form is not for data cores.
    ///
    /// # Errors
    /// The text is beyond a bound, or it has operators that only CEL has and a mistake.
    pub fn parse_search(text: &str) -> Result<Self, FilterError> {
        let program = match parse::compile(text, usize::MAX) {
            Err(_) if !words::is_meant_as_cel(text) => words::compile(text),
            compiled => compiled,
        };
        program.map(|program| Self(Arc::new(program)))
    }

    /// The text that it was made from.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.0.text
    }

    /// Whether the filter names `priority`. If not, a caller need not work out a level for [`Candidate::priority`].
    #[must_use]
    pub fn reads_priority(&self) -> bool {
        self.0.reads_priority
    }

    /// Judges one record. The value is skimmed at most once, and only if the answer depends on it.
    #[must_use]
    pub fn judge(&self, candidate: &Candidate<'_>) -> Verdict {
        judge::judge(&self.0, candidate)
    }

    /// An estimate of what [`Self::judge`] costs, in bytes scanned. Each step may walk all headers, and search the key or the value.
    #[must_use]
    pub fn work(&self, record: &Record<'_>) -> usize {
        let length = |text: Option<&[u8]>| text.map_or(0, <[u8]>::len);
        let searched = (length(record.key) + length(record.value)).min(self.0.value_bytes_max);
        self.0.steps * (4 + 4 * record.headers.len() + searched / 16)
    }

    /// Whether [`Self::judge`] says [`Verdict::Match`].
    #[must_use]
    pub fn matches(&self, candidate: &Candidate<'_>) -> bool {
        self.judge(candidate) == Verdict::Match
    }
}

impl<'a> Candidate<'a> {
    /// A record of `batch`, whose level is in its header.
    #[must_use]
    pub fn new(record: &'a Record<'a>, batch: &BatchInfo, partition: PartitionId) -> Self {
        Self {
            record,
            partition,
            offset: record.offset(batch),
            timestamp_ms: record.timestamp(batch),
            priority: None,
        }
    }

    /// The same record with a level that the caller knows.
    #[must_use]
    pub const fn with_priority(mut self, level: u8) -> Self {
        self.priority = Some(level);
        self
    }
}

impl FilterError {
    /// A mistake at byte `at` of `text`.
    fn new(text: &str, at: usize, why: impl Into<String>, fix: &'static str) -> Self {
        let before = text.char_indices().take_while(|(index, _)| *index < at);
        Self {
            place: before.count() + 1,
            why: why.into(),
            fix,
        }
    }
}

impl PartialEq for Filter {
    fn eq(&self, other: &Self) -> bool {
        self.0.text == other.0.text && self.0.value_bytes_max == other.0.value_bytes_max
    }
}

impl Eq for Filter {}

impl fmt::Debug for Filter {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_tuple("Filter").field(&self.text()).finish()
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(self.text())
    }
}
