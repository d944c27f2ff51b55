//! Deduplication by `rmq-id`, as the leader of one partition does it.
//!
//! Owns: [`Ids`], the verdict on each record of a produced batch, and what is stored in place of duplicates.
//! Never: outlives a leadership, so no truncation can take a record that it knows.
//! Invariants: an id is remembered only after its record is in the log. A record is dropped only if its first copy is certain to
//! be delivered whenever it would be. In any doubt it is stored again.
//! Source: docs/design/deduplication.md#the-verdict, ADR-0056.

pub mod load;
mod table;
#[cfg(test)]
mod tests;

use std::num::NonZeroU64;

use api::error::AppendError;
use bytes::BytesMut;
use model::batch::{
    BatchBuilder, BatchInfo, NewRecord, Record, Records, Retained, Stage, retain,
    stamp_max_timestamp, stamp_stage,
};
use model::ids::ProducerId;
use model::instructions::ID;
use model::limits::dedup::{ID_BYTES_MAX, STAMP_SLACK_MS};
use model::map::FastSet;
use model::offset::Offset;
use model::time::Instant;
use storage::{LogId, Store};

use table::{Entry, IdHash};
pub use table::{Ids, Lost};

/// The value of the note that stands for a batch of duplicates: the version and the kind.
const NOTE: [u8; 2] = [1, 3];

/// What the ids of one produced batch say.
#[derive(Debug, Default)]
pub struct Verdict {
    /// The new ids, with the offset deltas of their records.
    fresh: Vec<(IdHash, u32)>,
    /// The offset deltas of the duplicates, rising.
    dropped: Vec<u32>,
    /// The first copy of the first record, if that is a duplicate.
    first: Option<Offset>,
    /// Whether a first copy does not lie at the same distance from `first` as its duplicate.
    is_scattered: bool,
    /// Whether a record has another header of ours, which may be an instruction.
    pub has_instructions: bool,
}

impl Ids {
    /// Finds the duplicates in a produced batch. It changes nothing.
    ///
    /// # Errors
    /// [`AppendError::InvalidRecord`] if an id is empty or too long.
    pub fn judge(
        &self,
        (store, log): (&Store, LogId),
        now: Instant,
        (batch, info): (&[u8], &BatchInfo),
    ) -> Result<Verdict, AppendError> {
        debug_assert_eq!(info.stage, Stage::Ordinary, "clients set no stage");
        let (mut verdict, mut scratch, mut seen) =
            (Verdict::default(), Vec::new(), FastSet::default());
        let now_ms = millis(now);
        for record in Records::open(batch, info, &mut scratch)? {
            let record = record?;
            let mut names = record.headers.map(|(name, _)| name);
            verdict.has_instructions |=
                names.any(|name| name.starts_with(b"rmq-") && name != ID.as_bytes());
            let Some(id) = id_of(&record) else {
                continue;
            };
            let (hash, delta) = (self.hash(checked(id, &record)?), record.offset_delta);
            let mut copies = self.find(hash, now_ms);
            if let Some(copy) = copies.find(|copy| stands((store, log), copy, info)) {
                verdict.drop_record(delta, copy.offset);
            } else if seen.insert(hash) {
                verdict.fresh.push((hash, delta));
            } else {
                verdict.dropped.push(delta);
            }
        }
        Ok(verdict)
    }

    /// Takes the new ids of a batch that is in the log now, at `base`.
    pub fn remember(
        &mut self,
        now: Instant,
        verdict: &Verdict,
        (base, info): (Offset, &BatchInfo),
    ) {
        for (hash, delta) in &verdict.fresh {
            debug_assert!(
                *delta <= info.last_offset_delta,
                "the record is in the batch"
            );
            let offset = Offset::new(base.get() + u64::from(*delta));
            self.insert(*hash, Entry::of(offset, info, millis(now)));
        }
    }
}

impl Verdict {
    /// The number of duplicates.
    #[must_use]
    pub fn duplicates(&self) -> u64 {
        self.dropped.len() as u64
    }

    /// The first copy of the first record, if the batch holds only duplicates.
    #[must_use]
    pub fn repeated(&self, info: &BatchInfo) -> Option<Offset> {
        debug_assert!(
            self.duplicates() <= u64::from(info.records),
            "the verdict is this batch's"
        );
        self.first
            .filter(|_| self.duplicates() == u64::from(info.records))
    }

    /// Whether one offset can stand for all records: all are new, or all repeat consecutive ones.
    #[must_use]
    pub fn is_uniform(&self, info: &BatchInfo) -> bool {
        self.dropped.is_empty() || self.repeated(info).is_some() && !self.is_scattered
    }

    /// The batch without its duplicates; `None` if it has none. It keeps its offsets and its producer's sequence.
    ///
    /// # Errors
    /// The records cannot be read.
    pub fn thinned(&self, batch: &[u8], info: &BatchInfo) -> Result<Option<BytesMut>, AppendError> {
        debug_assert!(
            self.dropped.is_sorted(),
            "duplicates are found in their order"
        );
        if self.dropped.is_empty() {
            return Ok(None);
        }
        let is_new =
            |record: &Record<'_>| self.dropped.binary_search(&record.offset_delta).is_err();
        Ok(match retain(batch, info, &mut Vec::new(), is_new)? {
            Retained::All => None,
            Retained::Some(rest) => Some(rest),
            Retained::None => Some(note_for(info)),
        })
    }

    /// A new leader finds a batch with new ids by its largest timestamp, so that may not lie far before its arrival.
    pub fn stamp_arrival(
        &self,
        batch: &mut [u8],
        info: &mut BatchInfo,
        wall_ms: i64,
    ) -> Result<(), AppendError> {
        let least = wall_ms.saturating_sub(STAMP_SLACK_MS);
        if !self.fresh.is_empty() && info.max_timestamp < least {
            debug_assert!(!info.is_log_append_time, "no record changes its time");
            stamp_max_timestamp(batch, least);
            *info = BatchInfo::parse_header(batch)?;
        }
        Ok(())
    }

    fn drop_record(&mut self, delta: u32, copy: Offset) {
        debug_assert!(
            self.dropped.last() < Some(&delta),
            "a record is judged once"
        );
        if delta == 0 {
            self.first = Some(copy);
        }
        let expected = self.first.and_then(|first| first.checked_add(delta.into()));
        self.is_scattered |= expected != Some(copy);
        self.dropped.push(delta);
    }
}

impl Entry {
    fn of(offset: Offset, info: &BatchInfo, arrival_ms: i64) -> Self {
        debug_assert!(!info.is_control, "a marker has no id");
        let writer = info.producer.filter(|_| info.is_transactional);
        Self {
            offset,
            arrival_ms,
            transaction: writer.map(|writer| NonZeroU64::MIN.saturating_add(writer.id.get())),
        }
    }

    fn transaction(&self) -> Option<ProducerId> {
        self.transaction.map(|id| ProducerId::new(id.get() - 1))
    }
}

/// Whether a first copy may stand for a record of this batch.
fn stands((store, log): (&Store, LogId), copy: &Entry, batch: &BatchInfo) -> bool {
    let Some(bounds) = store.bounds(log) else {
        return false;
    };
    debug_assert!(
        copy.offset < bounds.log_end,
        "a leader's log keeps what it took"
    );
    if store.holes(log).any(|hole| hole.contains(&copy.offset)) {
        return false;
    }
    let Some(writer) = copy.transaction() else {
        return true;
    };
    // Down there the log has forgotten which transactions were aborted.
    if copy.offset < bounds.log_start.max(store.compacted_upto(log)) {
        return false;
    }
    let open = store
        .producer(log, writer)
        .and_then(|known| known.transaction);
    match open.is_some_and(|first| first <= copy.offset) {
        // Only the same transaction shares its fate.
        true => batch.is_transactional && batch.producer.is_some_and(|own| own.id == writer),
        false => !is_aborted((store, log), writer, copy.offset),
    }
}

fn is_aborted((store, log): (&Store, LogId), writer: ProducerId, offset: Offset) -> bool {
    let aborted = store.aborted_in(log, offset, offset.next());
    aborted.iter().any(|one| one.producer == writer)
}

/// The value of the last `rmq-id`. A null value counts as empty.
fn id_of<'a>(record: &Record<'a>) -> Option<&'a [u8]> {
    let named = record.headers.filter(|(name, _)| *name == ID.as_bytes());
    named.last().map(|(_, value)| value.unwrap_or_default())
}

/// An empty id is usually a variable that was never set, and would make every record a duplicate.
fn checked<'a>(id: &'a [u8], record: &Record<'_>) -> Result<&'a [u8], AppendError> {
    match id.len() {
        1..=ID_BYTES_MAX => Ok(id),
        bytes => Err(AppendError::InvalidRecord(format!(
            "record {}: header {ID} has {bytes} bytes; fix: send an id of 1 to {ID_BYTES_MAX} bytes, such as a UUID, or leave the header out",
            record.offset_delta
        ))),
    }
}

/// A hidden batch with the offsets, the sequence and the transaction of this one.
fn note_for(info: &BatchInfo) -> BytesMut {
    debug_assert!(info.producer.is_some(), "only a sequence needs a note");
    let mut builder = BatchBuilder::new(-1);
    let pushed = builder.push(&NewRecord::value(-1, &NOTE));
    debug_assert!(pushed.is_ok(), "two bytes fit every batch");
    if let Some(producer) = info.producer {
        builder = builder.producer(producer);
    }
    if info.is_transactional {
        builder = builder.transactional();
    }
    let mut note = builder.reaching(info.last_offset_delta).build();
    stamp_stage(&mut note, Stage::Note);
    note
}

/// The monotonic clock in ms. An arrival before the start of the process may be negative.
fn millis(now: Instant) -> i64 {
    (now.as_nanos() / 1_000_000).cast_signed()
}
