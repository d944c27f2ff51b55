//! One fetch from a view, in turns.
//!
//! Owns: the position of the scan, the fate of each record, and the moment at which the fetch is answered.
//! Never: shows a record that it could not judge; passes a batch that it cannot read; reads beyond the reader's isolation.
//! Invariants: every shown record between the fetch's offset and the position is in the answer. A turn ends after its budget
//! and a bounded part of one batch. A scan that holds records never waits.
//! Source: docs/design/views.md#scans.

use api::error::ReadError;
use api::partition::{Fetch, Fetched, Isolation};
use bytes::Bytes;
use model::batch::parked::{carrier, is_hidden};
use model::batch::{BatchError, BatchInfo, Record, Records, Stage};
use model::filter::{Candidate, Verdict};
use model::instructions::expiry_of;
use model::limits::view::{ANSWER_WORK_BYTES, BATCH_WORK_BYTES, ROUND_WORK_BYTES};
use model::limits::{BATCH_BYTES_MAX, COPIED_BYTES_MAX, FETCH_BYTES_MAX};
use model::offset::Offset;
use model::time::Now;
use storage::{LogId, ReadBudget, ReadOutcome, Store, TimeLookup};

use super::answer::Answer;
use crate::metadata::views::Lens;
use crate::partition::Visible;
use crate::partition::fetch::{check, empty};

/// What judging a record costs besides its bytes.
const RECORD_COST_BYTES: usize = 64;
/// What a read costs besides its bytes.
const READ_COST_BYTES: usize = 1_024;
/// Compressing a byte costs as much as scanning so many.
const PACKING_COST: usize = 8;
/// Bytes of a record that fits a batch of its own, whatever its deltas become.
const FITTING_BYTES_MAX: usize = BATCH_BYTES_MAX as usize - 1_024;

/// The key index of a partition, as a scan uses it.
#[derive(Clone, Copy)]
pub(crate) struct Keys<'a> {
    /// The index knows every record below this offset.
    pub(crate) upto: Offset,
    /// Whether a key has a committed record above an offset.
    pub(crate) is_superseded: &'a dyn Fn(&[u8], Offset) -> bool,
}

/// What a scan may use in one turn.
pub(crate) struct Turn<'a> {
    pub(crate) store: &'a mut Store,
    pub(crate) log: LogId,
    pub(crate) bounds: Visible,
    pub(crate) now: Now,
    /// Present for a view of the newest records.
    pub(crate) keys: Option<Keys<'a>>,
    /// The work that is left, in bytes.
    pub(crate) budget: usize,
    pub(crate) tally: Tally,
}

/// Records that a turn has met.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Tally {
    pub(crate) scanned: u64,
    pub(crate) matched: u64,
    /// Left out because they are too large for the filter, or refused because they cannot be read or copied.
    pub(crate) unjudged: u64,
    /// Offsets that were passed by without a look, because they are too old or too far behind.
    pub(crate) skipped: u64,
}

/// How a turn ends.
#[derive(Debug)]
pub(crate) enum Step {
    /// Answer the fetch.
    Done(Result<Fetched, ReadError>),
    /// The budget is used up.
    Again,
    /// Nothing can be done until the log has an event.
    Wait(Need),
}

/// What a scan waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Need {
    Data,
    Device,
    Index,
}

/// The search for the first record that is young enough. A scan makes one at most.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Jump {
    Unused,
    /// The store remembers its progress under this time and this end.
    Seeking(i64, Offset),
    Done,
}

/// What one turn has found in a batch.
#[derive(Default)]
struct Judged<'a> {
    shown: Vec<Record<'a>>,
    tally: Tally,
    /// The cost of the filter, in bytes.
    work: usize,
    /// The first record that is left to the next turn.
    rest: Option<Offset>,
}

/// How far a turn has come in a batch.
enum Taken {
    All,
    Upto(Offset),
    /// The answer has no room.
    Nothing,
    /// No reader gets past this offset.
    Blocked(Offset),
}

/// An unanswered fetch from a view.
#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) fetch: Fetch,
    lens: Lens,
    /// The first offset that has not been judged.
    at: Offset,
    /// Nothing is shown from the fetch's offset up to this one.
    blank_upto: Offset,
    answer: Answer,
    /// The work so far, in bytes.
    work: usize,
    jump: Jump,
    is_checked: bool,
}

impl Tally {
    fn add(&mut self, judged: &Judged<'_>) {
        self.scanned += judged.tally.scanned;
        self.unjudged += judged.tally.unjudged;
        self.matched += judged.shown.len() as u64;
    }
}

impl Scan {
    /// A scan that knows of no shown record below `blank_upto`.
    pub(crate) fn new(fetch: Fetch, lens: Lens, blank_upto: Offset) -> Self {
        assert!(blank_upto >= fetch.offset, "a scan never goes back");
        Self {
            fetch,
            lens,
            at: blank_upto,
            blank_upto,
            answer: Answer::default(),
            work: 0,
            jump: Jump::Unused,
            is_checked: false,
        }
    }

    pub(crate) const fn is_newest(&self) -> bool {
        self.lens.rule.is_newest
    }

    pub(crate) const fn blank_upto(&self) -> Offset {
        self.blank_upto
    }

    pub(crate) fn has_records(&self) -> bool {
        !self.answer.is_empty()
    }

    /// Goes on for one turn.
    pub(crate) fn run(&mut self, turn: &mut Turn<'_>) -> Step {
        debug_assert_eq!(
            turn.keys.is_some(),
            self.is_newest(),
            "only the index knows the newest records"
        );
        let step = self.enter(turn).unwrap_or_else(|| self.advance(turn));
        debug_assert!(
            !matches!(step, Step::Wait(_)) || !self.has_records(),
            "a waiting scan holds no memory"
        );
        step
    }

    /// The answer as it is now: the records, or a carrier over what was passed, or nothing.
    pub(crate) fn finish(&mut self, store: &Store, log: LogId, bounds: &Visible) -> Fetched {
        let mut fetched = empty(bounds);
        (fetched.records, fetched.bytes) = self.answer.finish();
        if fetched.bytes == 0 && self.is_checked && self.has_moved() {
            debug_assert!(
                self.at <= bounds.high_watermark,
                "a carrier passes only committed offsets"
            );
            let epoch = store.epoch_at(log, Offset::new(self.at.get() - 1));
            // Below the log start the epochs are forgotten, and the first known one is never too low.
            let epoch = epoch.or_else(|| store.epoch_at(log, bounds.log_start));
            let batch = carrier(
                self.fetch.offset,
                self.at,
                epoch.unwrap_or(bounds.leader_epoch),
            );
            if self.has_room(batch.len()) {
                fetched.bytes = batch.len();
                fetched.records.push(batch.freeze());
            }
        }
        fetched
    }

    /// Checks the reader's position, and moves a reader that is too far behind. Returns the answer if there is one already.
    fn enter(&mut self, turn: &mut Turn<'_>) -> Option<Step> {
        debug_assert!(self.blank_upto <= self.at, "a blank range was scanned");
        let (rule, bounds) = (&self.lens.rule, turn.bounds);
        if self.has_records() {
            return (self.at < bounds.log_start).then(|| self.done(turn));
        }
        if rule.behind_ms_max.is_some() || rule.behind_records_max.is_some() {
            let end = self.end(turn).get();
            let floor = rule
                .behind_records_max
                .map_or(0, |most| end.saturating_sub(most));
            self.skip_to(turn, Offset::new(floor).max(bounds.log_start));
        }
        let checked = match check((turn.log, &bounds), turn.store, &self.fetch) {
            // Retention has taken nothing that this reader would have got.
            Err(ReadError::OutOfRange { .. })
                if self.fetch.offset < bounds.log_start && self.at >= bounds.log_start =>
            {
                Ok(None)
            }
            checked => checked,
        };
        self.is_checked = matches!(checked, Ok(None));
        let refused = checked.map(|diverging| Fetched {
            diverging,
            ..empty(&bounds)
        });
        (!self.is_checked).then_some(Step::Done(refused))
    }

    fn advance(&mut self, turn: &mut Turn<'_>) -> Step {
        debug_assert!(self.is_checked, "the reader's position is in the log");
        let until = self.fetch.wait_until;
        let may_wait = until.is_some_and(|until| until > turn.now.instant);
        let is_late = until.is_some() && !may_wait;
        let step = self.scan(turn);
        let is_over = match step {
            Step::Done(_) => return step,
            Step::Wait(Need::Data) => self.has_records() || !may_wait,
            Step::Wait(Need::Index) => self.has_records() || !may_wait && self.has_moved(),
            Step::Wait(Need::Device) => self.has_records() || is_late && self.has_moved(),
            Step::Again => {
                self.work >= ANSWER_WORK_BYTES && (self.has_records() || !may_wait)
                    || is_late && self.has_moved()
            }
        };
        if is_over { self.done(turn) } else { step }
    }

    /// Judges batches until the answer is full, the budget is used up, or the log has no more.
    fn scan(&mut self, turn: &mut Turn<'_>) -> Step {
        let (end, mut scratch) = (self.end(turn), Vec::new());
        while self.at < end {
            if !self.has_room(1) {
                return self.done(turn);
            }
            if turn.budget == 0 {
                return Step::Again;
            }
            if let Some(step) = self.seek(turn) {
                return step;
            }
            let budget = ReadBudget {
                bytes_max: turn.budget,
                at_least_one: true,
            };
            self.spend(turn, READ_COST_BYTES);
            let before = self.at;
            let pieces = match turn.store.read(turn.now, turn.log, self.at, end, budget) {
                ReadOutcome::Ready { records, .. } => records,
                ReadOutcome::Pending => return Step::Wait(Need::Device),
                ReadOutcome::Damaged(offset) => return self.fail(turn, offset),
            };
            for piece in pieces {
                if let Some(step) = self.take_piece(turn, &piece, &mut scratch) {
                    return step;
                }
            }
            if self.at == before {
                // The end lies inside a batch.
                break;
            }
        }
        match turn.keys {
            Some(keys) if keys.upto < turn.bounds.last_stable => Step::Wait(Need::Index),
            Some(_) | None => Step::Wait(Need::Data),
        }
    }

    /// Passes old records by with the help of the index of times. Returns a step if that takes the turn.
    fn seek(&mut self, turn: &mut Turn<'_>) -> Option<Step> {
        let Jump::Seeking(time, end) = self.jump else {
            return None;
        };
        debug_assert!(!self.has_records(), "a jump may wait for the disk");
        self.spend(turn, ROUND_WORK_BYTES);
        match turn.store.find_timestamp(turn.now, turn.log, time, end) {
            TimeLookup::Pending => return Some(Step::Wait(Need::Device)),
            TimeLookup::Yielded => return Some(Step::Again),
            TimeLookup::Found(offset, _) => self.skip_to(turn, offset),
            TimeLookup::NotFound => self.skip_to(turn, end),
            TimeLookup::Damaged(_) => {}
        }
        self.jump = Jump::Done;
        Some(Step::Again)
    }

    fn take_piece(
        &mut self,
        turn: &mut Turn<'_>,
        piece: &Bytes,
        scratch: &mut Vec<u8>,
    ) -> Option<Step> {
        let mut rest: &[u8] = piece;
        while let Ok(info) = BatchInfo::parse_header(rest)
            && let Some((batch, behind)) = rest.split_at_checked(info.len())
        {
            debug_assert!(info.end_offset() > self.at, "a read begins at the position");
            rest = behind;
            let oldest = self.oldest_ms(turn);
            // The largest timestamp of a parked batch is not that of a record.
            let is_old = info.stage != Stage::Parked && (0..oldest).contains(&info.max_timestamp);
            if is_old {
                self.skip_to(turn, info.end_offset());
                if self.jump == Jump::Unused && !self.has_records() && self.at < self.end(turn) {
                    self.jump = Jump::Seeking(oldest, self.end(turn));
                    return Some(Step::Again);
                }
            } else if !self.is_void(turn, &info) {
                match self.take_batch(turn, (piece, batch), &info, scratch) {
                    Taken::All => {}
                    Taken::Upto(rest) => return Some(self.pause(turn, rest)),
                    Taken::Nothing => return Some(self.done(turn)),
                    Taken::Blocked(offset) => return Some(self.fail(turn, offset)),
                }
            }
            self.answer.reach(&info);
            self.move_to(info.end_offset());
            let packed = self.answer.take_packed();
            self.spend(turn, info.len() + packed * PACKING_COST);
            if turn.budget == 0 && self.at < self.end(turn) {
                return Some(Step::Again);
            }
        }
        debug_assert!(rest.is_empty(), "the store reads whole batches");
        None
    }

    /// Adds shown records of a batch to the answer.
    fn take_batch(
        &mut self,
        turn: &mut Turn<'_>,
        (piece, batch): (&Bytes, &[u8]),
        info: &BatchInfo,
        scratch: &mut Vec<u8>,
    ) -> Taken {
        debug_assert_eq!(info.len(), batch.len(), "the header describes this batch");
        scratch.clear();
        let Ok(judged) = self.judge(turn, (batch, info), scratch) else {
            turn.tally.unjudged += u64::from(info.records);
            // A failure may have emptied the buffer.
            self.spend(turn, BATCH_WORK_BYTES.max(scratch.capacity()));
            return Taken::Blocked(info.base_offset.max(self.at));
        };
        let is_whole = judged.shown.len() as u64 == u64::from(info.last_offset_delta) + 1
            && info.stage != Stage::Parked
            && !info.is_transactional;
        let work = judged.work;
        let taken = match is_whole {
            true if !self.has_room(batch.len()) => Taken::Nothing,
            true => {
                self.answer.push_whole(piece.slice_ref(batch));
                turn.tally.add(&judged);
                Taken::All
            }
            false => self.copy(turn, judged, info),
        };
        self.spend(turn, work + scratch.len());
        taken
    }

    /// Judges the records of a batch from the position on, until that has cost enough.
    fn judge<'a>(
        &self,
        turn: &Turn<'_>,
        (batch, info): (&'a [u8], &BatchInfo),
        scratch: &'a mut Vec<u8>,
    ) -> Result<Judged<'a>, BatchError> {
        debug_assert!(!info.is_control, "a marker is no record");
        let (lens, wall_ms) = (&self.lens, turn.store.trusted_wall_ms(turn.now));
        let oldest = self.oldest_ms(turn);
        let (mut judged, mut shown_bytes) = (Judged::default(), 0);
        for record in Records::open(batch, info, scratch)? {
            let record = record?;
            let candidate = Candidate::new(&record, info, self.fetch.partition);
            if candidate.offset < self.at {
                continue;
            }
            // A record that cannot be copied is the first of its turn, so that all before it are delivered.
            let is_full = judged.work + shown_bytes >= BATCH_WORK_BYTES;
            if judged.work > 0 && (is_full || !is_copyable(&record, info)) {
                judged.rest = Some(candidate.offset);
                break;
            }
            let is_over = || expiry_of(&record, info).is_some_and(|at| at <= wall_ms);
            let is_superseded =
                |(keys, key): (Keys<'_>, _)| (keys.is_superseded)(key, candidate.offset);
            let is_out = (0..oldest).contains(&candidate.timestamp_ms)
                || is_hidden(&record, info)
                || lens.obeys_headers && is_over()
                || turn.keys.zip(record.key).is_some_and(is_superseded);
            let filter = lens.rule.filter.as_ref().filter(|_| !is_out);
            judged.tally.scanned += 1;
            judged.work += RECORD_COST_BYTES + filter.map_or(0, |filter| filter.work(&record));
            match filter.map(|filter| filter.judge(&candidate)) {
                None if is_out => {}
                None | Some(Verdict::Match) => {
                    shown_bytes += record.raw.len();
                    judged.shown.push(record);
                }
                Some(Verdict::NoMatch) => {}
                Some(Verdict::TooLarge) => judged.tally.unjudged += 1,
            }
        }
        Ok(judged)
    }

    /// Copies the shown records into batches of the answer.
    fn copy(&mut self, turn: &mut Turn<'_>, judged: Judged<'_>, info: &BatchInfo) -> Taken {
        if let Some(first) = judged.shown.first() {
            if !is_copyable(first, info) {
                turn.tally.unjudged += 1;
                return Taken::Blocked(first.offset(info));
            }
            if !self.has_room(Answer::room_for(&judged.shown)) {
                return Taken::Nothing;
            }
        }
        turn.tally.add(&judged);
        for record in judged.shown {
            let pushed = self.answer.push(&record, info);
            assert!(pushed.is_ok(), "a record that may be copied fits a batch");
        }
        judged.rest.map_or(Taken::All, Taken::Upto)
    }

    /// Whether a batch holds nothing for this reader, whatever its records say.
    fn is_void(&self, turn: &Turn<'_>, info: &BatchInfo) -> bool {
        let is_committed = self.fetch.isolation == Isolation::ReadCommitted || self.is_newest();
        let writer = info
            .producer
            .filter(|_| info.is_transactional && is_committed);
        let (store, base) = (&*turn.store, info.base_offset);
        info.is_control
            || info.stage == Stage::Note
            || writer.is_some_and(|writer| {
                store.has_aborted_since(turn.log, base)
                    && (store.aborted_in(turn.log, base, base.next()).iter())
                        .any(|aborted| aborted.producer == writer.id)
            })
    }

    /// The first offset that this reader may not see yet.
    fn end(&self, turn: &Turn<'_>) -> Offset {
        match turn.keys {
            Some(keys) => keys.upto.min(turn.bounds.last_stable),
            None => turn.bounds.upto(self.fetch.isolation),
        }
    }

    /// Records with a timestamp below this one have expired, or are too far behind.
    fn oldest_ms(&self, turn: &Turn<'_>) -> i64 {
        let after_ttl = self.lens.ttl_ms.map(|ttl| ttl - 1);
        let age_max = after_ttl
            .into_iter()
            .chain(self.lens.rule.behind_ms_max)
            .min();
        age_max.map_or(0, |age| {
            turn.store.trusted_wall_ms(turn.now).saturating_sub(age)
        })
    }

    fn has_moved(&self) -> bool {
        self.at > self.fetch.offset
    }

    fn has_room(&self, bytes: usize) -> bool {
        self.fetch.at_least_one && !self.has_records()
            || self.answer.bytes() + bytes <= self.fetch.bytes_max.min(FETCH_BYTES_MAX) as usize
    }

    fn skip_to(&mut self, turn: &mut Turn<'_>, offset: Offset) {
        turn.tally.skipped += offset.get().saturating_sub(self.at.get());
        self.move_to(offset);
    }

    fn move_to(&mut self, offset: Offset) {
        self.at = self.at.max(offset);
        if !self.has_records() {
            self.blank_upto = self.at;
        }
    }

    fn spend(&mut self, turn: &mut Turn<'_>, bytes: usize) {
        turn.budget = turn.budget.saturating_sub(bytes);
        self.work = self.work.saturating_add(bytes);
    }

    /// Ends a turn inside a batch.
    fn pause(&mut self, turn: &mut Turn<'_>, rest: Offset) -> Step {
        debug_assert!(rest > self.at, "a turn judges a record");
        self.move_to(rest);
        let packed = self.answer.take_packed();
        self.spend(turn, packed * PACKING_COST);
        Step::Again
    }

    /// Stops at an offset. A reader that has moved meets the error with its next fetch.
    fn fail(&mut self, turn: &mut Turn<'_>, offset: Offset) -> Step {
        match self.has_moved() {
            true => self.done(turn),
            false => Step::Done(Err(ReadError::Damaged { offset })),
        }
    }

    fn done(&mut self, turn: &mut Turn<'_>) -> Step {
        let fetched = self.finish(turn.store, turn.log, &turn.bounds);
        let packed = self.answer.take_packed();
        self.spend(turn, packed * PACKING_COST);
        Step::Done(Ok(fetched))
    }
}

/// Whether a record may go into another batch. A few stored bytes can stand for very many.
fn is_copyable(record: &Record<'_>, info: &BatchInfo) -> bool {
    record.raw.len() <= info.len().clamp(COPIED_BYTES_MAX, FITTING_BYTES_MAX)
}
