//! Reads of a log that may hold parked records and notes.
//!
//! Owns: leaving hidden records out of an answer, and the carrier over a range in which all are hidden.
//! Never: runs on the leader of a topic that has never acted on headers; hides anything from a backup.
//! Invariants: an answer has rising offsets. A carrier is alone in its answer. One fetch opens a bounded number of bytes.
//! Source: docs/design/delays.md#hidden-offsets.

use std::cell::Cell;

use api::partition::{Fetch, Fetched, Isolation, Records};
use model::batch::parked::{carrier, visible};
use model::batch::{BatchInfo, Retained, Stage};
use model::limits::delay::SKIPPED_BYTES_MAX;
use model::offset::Offset;
use model::time::Now;
use storage::{LogId, Store};

use super::Visible;
use super::fetch::{FetchStep, empty, is_in_log, try_read};

/// What one read costs besides its bytes.
const READ_COST_BYTES: usize = 1_024;

/// The committed range that was last found to be all hidden. kafka-go moves one offset per carrier, and would otherwise
/// make the core open the same batches again and again.
#[derive(Debug, Default)]
pub struct HiddenRun(Cell<(Offset, Offset)>);

impl HiddenRun {
    /// As [`try_read`], without the hidden records.
    #[inline(never)]
    pub(crate) fn try_read(
        &self,
        (log, bounds): (LogId, Visible),
        store: &mut Store,
        now: Now,
        fetch: &Fetch,
    ) -> FetchStep {
        if fetch.isolation == Isolation::Stored || !is_in_log((log, &bounds), store, fetch) {
            return try_read((log, bounds), store, now, fetch);
        }
        let (from, upto) = (fetch.offset, bounds.upto(fetch.isolation));
        let known = Some(self.0.get()).filter(|(first, end)| (*first..=*end).contains(&from));
        let (first, end) = known.unwrap_or((from, from));
        let (mut at, mut work) = (end.min(upto).max(from), 0);
        while at == from || at < upto && work < SKIPPED_BYTES_MAX {
            let further = (at > from).then(|| Fetch {
                offset: at,
                last_fetched_epoch: None,
                ..fetch.clone()
            });
            let step = try_read((log, bounds), store, now, further.as_ref().unwrap_or(fetch));
            let mut fetched = match step {
                FetchStep::Done(Ok(fetched)) if fetched.bytes > 0 => fetched,
                step if at == from => return step,
                // The reader meets the wait or the error with its next fetch.
                FetchStep::Done(_) | FetchStep::Wait(..) => break,
            };
            let reached = sift(&mut fetched, at, &mut work);
            if fetched.bytes > 0 {
                return FetchStep::Done(Ok(fetched));
            }
            assert!(reached > at, "a hidden batch holds an offset");
            (at, work) = (reached, work + READ_COST_BYTES);
            self.0.set((first, at));
        }
        debug_assert!(at <= upto, "a carrier passes only what the reader may see");
        let epoch = store.epoch_at(log, Offset::new(at.get() - 1));
        let batch = carrier(from, at, epoch.unwrap_or(bounds.leader_epoch));
        let mut fetched = empty(&bounds);
        if fetch.at_least_one || batch.len() <= fetch.bytes_max as usize {
            fetched.bytes = batch.len();
            fetched.records.push(batch.freeze());
        }
        FetchStep::Done(Ok(fetched))
    }
}

/// Takes the hidden records out of an answer, and ends it early if that is much work. Returns the offset that it reaches.
fn sift(fetched: &mut Fetched, from: Offset, work: &mut usize) -> Offset {
    let (mut shown, mut reached, mut scratch) = (Records::new(), from, Vec::new());
    for mut piece in std::mem::take(&mut fetched.records) {
        // So many bytes at the front of the piece are shown as they are.
        let mut plain = 0;
        while *work < SKIPPED_BYTES_MAX
            && let Some(rest) = piece.get(plain..)
            && let Ok(info) = BatchInfo::parse_header(rest)
        {
            debug_assert!(info.len() <= rest.len(), "the store reads whole batches");
            reached = info.end_offset();
            let is_plain = matches!(info.stage, Stage::Ordinary | Stage::Published);
            if is_plain && !is_passed(rest, &info, from) {
                plain += info.len();
                continue;
            }
            if plain > 0 {
                shown.push(piece.split_to(std::mem::take(&mut plain)));
            }
            let batch = piece.split_to(info.len());
            scratch.clear();
            match visible(&batch, &info, from, &mut scratch) {
                _ if is_plain => {}
                Ok(Retained::All) => shown.push(batch),
                Ok(Retained::Some(rest)) => shown.push(rest.freeze()),
                Ok(Retained::None) | Err(_) => {}
            }
            *work += info.len() + scratch.len();
        }
        piece.truncate(plain);
        shown.extend((plain > 0).then_some(piece));
    }
    fetched.bytes = shown.iter().map(bytes::Bytes::len).sum();
    fetched.records = shown;
    reached
}

/// Whether a batch ends with gaps, and a reader at `from` has all its records. Some clients would ask for it again and again.
fn is_passed(batch: &[u8], info: &BatchInfo, from: Offset) -> bool {
    if info.base_offset >= from || info.records > info.last_offset_delta {
        return false;
    }
    let mut scratch = Vec::new();
    let records = model::batch::Records::open(batch, info, &mut scratch);
    records.is_ok_and(|mut all| all.all(|one| one.is_ok_and(|one| one.offset(info) < from)))
}
