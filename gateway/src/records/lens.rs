//! Records as a reader wants to see them.
//!
//! Owns: [`Lens`]: which records, and in which form; [`Found`], one of them.
//! Never: changes a record's contents.
//! Invariants: with `json=text` no digit of a number is lost, whatever reads the answer.
//! Source: docs/design/gateway.md#records.

use std::sync::Arc;

use api::Problem;
use api::problem::BAD_PARAMETER;
use model::batch::{BatchInfo, Record};
use model::filter::{Candidate, Filter};
use model::ids::PartitionId;
use model::offset::Offset;
use serde_json::Value;

use super::conflation::Replaced;
use super::value::{self, Form};
use crate::query::Query;
use crate::topics;

/// A reader's filter and output form.
#[derive(Clone, Debug)]
pub(crate) struct Lens {
    filter: Filter,
    form: Form,
    /// A key that is equal for identical lenses.
    pub(super) name: String,
    /// Records that a slow reader does not get. A page with any is not shared.
    pub(super) replaced: Arc<Replaced>,
}

/// A rendered record with its sort key.
pub(crate) struct Found {
    pub(super) time: i64,
    pub(super) partition: PartitionId,
    pub(super) offset: Offset,
    pub(crate) shown: String,
}

impl Found {
    /// The record with more fields, which are given as JSON text without braces.
    pub(crate) fn with(&self, fields: &str) -> String {
        format!(
            "{{{fields},{}",
            self.shown.strip_prefix('{').unwrap_or_default()
        )
    }
}

impl Lens {
    /// The parameters `filter` and `json`.
    ///
    /// # Errors
    /// One of them is not understood.
    pub(crate) fn read(query: &Query) -> Result<Self, Problem> {
        let form = match query.get("json") {
            None | Some("data") => Form::Data,
            Some("text") => Form::Text,
            Some(other) => {
                let detail = format!("json is `{other}`; it can be data or text");
                return Err(Problem::new(BAD_PARAMETER, detail));
            }
        };
        let filter = Filter::parse_search(query.get("filter").unwrap_or_default())
            .map_err(|error| Problem::new(BAD_PARAMETER, format!("the filter is wrong {error}")))?;
        let name = format!("{form:?} {}", query.get("filter").unwrap_or_default());
        let replaced = Arc::default();
        Ok(Self {
            filter,
            form,
            name,
            replaced,
        })
    }

    /// Whether a record is wanted.
    pub(crate) fn takes(
        &self,
        partition: PartitionId,
        record: &Record<'_>,
        batch: &BatchInfo,
    ) -> bool {
        self.filter
            .matches(&Candidate::new(record, batch, partition))
    }

    /// The record, if it is wanted.
    pub(crate) fn show(
        &self,
        partition: PartitionId,
        record: &Record<'_>,
        batch: &BatchInfo,
    ) -> Option<Found> {
        if self.replaced.has(partition, record.offset(batch))
            || !self.takes(partition, record, batch)
        {
            return None;
        }
        let (time, offset) = (record.timestamp(batch), record.offset(batch));
        let show = |bytes| value::show(bytes, self.form);
        let headers = record.headers.map(|(name, value)| {
            let name = Value::from(String::from_utf8_lossy(name));
            format!(r#"{{"name":{name},"value":{}}}"#, show(value))
        });
        let headers: Vec<String> = headers.collect();
        let timestamp = Value::from(topics::time(Some(time)));
        let (key, value) = (show(record.key), show(record.value));
        let shown = format!(
            r#"{{"partition":{partition},"offset":{offset},"timestamp":{timestamp},"key":{key},"value":{value},"headers":[{}]}}"#,
            headers.join(",")
        );
        Some(Found {
            time,
            partition,
            offset,
            shown,
        })
    }
}
