//! A waiting record outside its batch.
//!
//! Owns: [`Message`], and the walk over the waiting records of a batch.
//! Never: keeps a header that would make a copy wait again, or that only the broker may set.
//! Invariants: key, value and all other headers stay as they came.
//! Source: docs/design/delays.md#passes.

use bytes::Bytes;
use model::batch::parked::wait_of;
use model::batch::{Record, Records, Stage};
use model::instructions::{ID, MISSED, PARKED_AT, PASS, SCHEDULE, Wait, is_waiting_header};

use super::{Stored, Turn};

/// Memory of a message or of a header besides its bytes.
const OVERHEAD_BYTES: usize = 64;

/// What every copy of a record has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Message {
    pub(super) key: Option<Bytes>,
    pub(super) value: Option<Bytes>,
    pub(super) headers: Vec<(Bytes, Option<Bytes>)>,
}

impl Message {
    pub(super) fn of(record: &Record<'_>) -> Self {
        let copy = Bytes::copy_from_slice;
        let headers = kept_headers(record);
        Self {
            key: record.key.map(copy),
            value: record.value.map(copy),
            headers: headers
                .map(|(name, value)| (copy(name), value.map(copy)))
                .collect(),
        }
    }

    /// The memory that the message of a record would take.
    pub(super) fn bytes_of(record: &Record<'_>) -> usize {
        let len = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len);
        let headers = kept_headers(record);
        let headers = headers.map(|(name, value)| OVERHEAD_BYTES + name.len() + len(value));
        OVERHEAD_BYTES + len(record.key) + len(record.value) + headers.sum::<usize>()
    }

    /// Its memory, which is more than it takes in a batch.
    pub(super) fn bytes(&self) -> usize {
        let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter();
        let headers = headers.map(|(name, value)| OVERHEAD_BYTES + name.len() + len(value));
        OVERHEAD_BYTES + len(&self.key) + len(&self.value) + headers.sum::<usize>()
    }
}

fn kept_headers<'a>(record: &Record<'a>) -> impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> {
    // The id of a schedule is not that of its occurrences, which another topic would take for duplicates.
    let mut names = record.headers.map(|(name, _)| name);
    let is_schedule = names.any(|name| name == SCHEDULE.as_bytes());
    record.headers.filter(move |(name, _)| {
        let is_ours = [PARKED_AT, MISSED, PASS].map(str::as_bytes).contains(name);
        let is_shared_id = is_schedule && *name == ID.as_bytes();
        !is_ours && !is_shared_id && !is_waiting_header(name)
    })
}

/// The text of a record's schedule.
pub(super) fn schedule_text(record: &Record<'_>) -> String {
    let named = record
        .headers
        .filter(|(name, _)| *name == SCHEDULE.as_bytes());
    let text = named.last().and_then(|(_, value)| value);
    String::from_utf8_lossy(text.unwrap_or_default())
        .trim()
        .to_owned()
}

impl Turn<'_> {
    /// Calls `visit` for each record that waits in a batch, unless its transaction was aborted.
    pub(super) fn walk(
        &mut self,
        (info, bytes): &Stored,
        mut visit: impl FnMut(&Record<'_>, Wait),
    ) {
        if info.stage != Stage::Parked || self.log.is_aborted(info) {
            return;
        }
        let mut scratch = Vec::new();
        // The records were checked before the batch was parked.
        let records = Records::open(bytes, info, &mut scratch)
            .into_iter()
            .flatten();
        for record in records.map_while(Result::ok) {
            if let Some(wait) = wait_of(&record, info) {
                visit(&record, wait);
            }
        }
        self.budget = self.budget.saturating_sub(scratch.len());
    }
}
