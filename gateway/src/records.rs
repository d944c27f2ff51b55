//! Records over HTTP: writing, reading and searching them.
//!
//! Owns: the form of a record as data, one batch per partition, cursors.
//! Never: stores a reader's position: the cursor in the response is the only state.
//! Invariants: a record that was read can be written back unchanged; a cursor shows every record
//! once.
//! Source: docs/design/gateway.md#records.

pub(crate) mod conditions;
mod conflation;
mod following;
mod hub;
mod ids;
mod lens;
mod reading;
mod replaying;
mod searching;
mod value;
mod writing;

use model::batch::{BatchBuilder, BatchInfo, NewRecord, Records};
use model::filter::{Candidate, Filter};
use model::ids::PartitionId;
use serde_json::value::RawValue;
use value::Form;

pub(crate) use hub::Hub;
pub(crate) use ids::HEADER as IDEMPOTENCY_KEY;
pub(crate) use lens::Lens;
pub(crate) use reading::{ANSWER_BYTES, Cursor, wait, write as write_cursor};
pub(crate) use reading::{PARAMETERS as READ, Reading, UNPACKED_BYTES_MAX, fetch, parse, read};
pub(crate) use reading::{newest, snapshot};
pub(crate) use replaying::{Extent, Replaying};
pub(crate) use searching::{PARAMETERS as SEARCH, search};
pub(crate) use value::bytes as value_bytes;
pub(crate) use writing::{PARAMETERS as WRITE, Ready, choose, store, write, write_lines};

/// For the fuzzer: applies a filter to a record, and round-trips a cursor and a value.
///
/// # Panics
/// If a round trip fails.
pub(crate) fn check(filter: &str, cursor: &str, value: &[u8]) {
    if let Ok(filter) = Filter::parse_search(filter) {
        let mut builder = BatchBuilder::new(0);
        builder.push(&NewRecord::keyed(0, value, value)).ok();
        let batch = builder.build();
        let mut scratch = Vec::new();
        if let Ok(info) = BatchInfo::parse(&batch) {
            let records = Records::open_within(&batch, &info, &mut scratch, 1 << 20);
            for record in records.into_iter().flatten().flatten() {
                std::hint::black_box(filter.judge(&Candidate::new(
                    &record,
                    &info,
                    PartitionId::new(0),
                )));
            }
        }
    }
    conditions::version(Some(cursor), None).ok();
    drop(replaying::parse(cursor));
    if let Ok(cursor) = parse(cursor) {
        let again = parse(&reading::write(&cursor)).ok();
        assert_eq!(again, Some(cursor), "a cursor is read as it was written");
    }
    for form in [Form::Data, Form::Text] {
        let shown = value::show(Some(value), form);
        assert!(!shown.contains('\n'), "a displayed value is one line");
        let shown = RawValue::from_string(shown).ok();
        let read = shown.and_then(|shown| value::bytes(&shown).ok());
        assert_eq!(
            read,
            Some(Some(value.to_vec())),
            "a displayed value can be written again"
        );
    }
}
