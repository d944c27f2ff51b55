//! Reading the state from the log, and saving the next leader that work.
//!
//! Owns: the backward search of a new leader, the forward scan that fills the table, and when a checkpoint is due.
//! Never: scans above the last stable offset, so every transaction that it meets is decided.
//! Invariants: the search ends before the scan begins, so the scan knows every mark and cancellation of earlier leaders.
//! Source: docs/design/delays.md#a-new-leader.

use std::collections::BTreeMap;
use std::time::Duration;

use model::batch::{BatchInfo, Record};
use model::instructions::{Schedule, Wait};
use model::offset::Offset;
use model::time::Instant;

use super::blocks::{Block, Blocks};
use super::message::{Message, schedule_text};
use super::note::{Checkpoint, Note};
use super::progress::Progress;
use super::schedules::Entry;
use super::{Halt, Step, Timers, Turn};

/// Offsets of the first window of a search. Each further window is twice as wide.
const WINDOW_OFFSETS: u64 = 16;

/// The log grows by so many times the size of a checkpoint before the next one.
const CHECKPOINT_FACTOR: usize = 16;

/// Schedules hold the log start at their checkpoint. A quiet log gets a new one this often, so that retention goes on.
const PIN_TIME_MAX: Duration = Duration::from_secs(3_600);

/// A search from the log end back to the newest checkpoint. The log can only be read forwards, so it goes by windows.
#[derive(Debug, Default)]
pub(super) struct Search {
    window: Option<Window>,
    /// The newest progress, with the offset of its batch.
    progress: Option<(Offset, Progress)>,
    cancelled: BTreeMap<Offset, i64>,
    checkpoint: Option<(Checkpoint, usize)>,
}

#[derive(Clone, Copy, Debug)]
struct Window {
    from: Offset,
    next: Offset,
    upto: Offset,
    width: u64,
}

impl Window {
    fn below(upto: Offset, width: u64) -> Self {
        debug_assert!(width > 0, "a search moves");
        let from = Offset::new(upto.get().saturating_sub(width));
        Self {
            from,
            next: from,
            upto,
            width,
        }
    }
}

impl Search {
    pub(super) fn run(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        let bounds = turn.log.bounds();
        let mut window = self
            .window
            .unwrap_or(Window::below(bounds.end, WINDOW_OFFSETS));
        loop {
            self.window = Some(window);
            if window.next < window.upto {
                let (batches, next) = turn.read(window.next, window.upto)?;
                window.next = next;
                for (info, bytes) in batches {
                    // The next window must end with a batch.
                    window.from = window.from.min(info.base_offset);
                    self.take(&info, &bytes);
                }
            } else if self.checkpoint.is_some() || window.from <= bounds.start {
                return Ok(());
            } else {
                window = Window::below(window.from, window.width.saturating_mul(2));
            }
        }
    }

    fn take(&mut self, info: &BatchInfo, batch: &[u8]) {
        let progress = match Note::read(batch, info) {
            None => return,
            Some(Note::Cancellation(offset, due_ms)) => {
                self.cancelled.insert(offset, due_ms);
                return;
            }
            Some(Note::Mark(progress)) => progress,
            Some(Note::Checkpoint(checkpoint)) => {
                let progress = checkpoint.progress;
                self.checkpoint = Some((checkpoint, batch.len()));
                progress
            }
        };
        if self.progress.is_none_or(|(at, _)| at < info.base_offset) {
            self.progress = Some((info.base_offset, progress));
        }
    }
}

/// What is known of the newest checkpoint.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// Bytes that were scanned after it.
    pub(super) bytes_since: usize,
    bytes: usize,
    written: Instant,
    /// Where its scan ended, if it holds schedules. A later record may end one of them, so the log is needed from there.
    pub(super) pinned: Option<Offset>,
}

impl Checkpoints {
    fn of(checkpoint: &Checkpoint, bytes: usize, written: Instant) -> Self {
        Self {
            bytes_since: 0,
            bytes,
            written,
            pinned: (!checkpoint.schedules.is_empty()).then_some(checkpoint.scanned),
        }
    }
}

impl Timers {
    pub(super) fn restore(&mut self, turn: &Turn<'_>, search: Search) -> Step {
        debug_assert_eq!(self.scanned, Offset::ZERO, "the state is loaded once");
        self.progress = search.progress.map(|(_, one)| one).unwrap_or_default();
        self.clock.read(turn.instant, self.progress.running.time_ms);
        self.cancelled = search.cancelled;
        self.checkpoints.written = turn.instant;
        if let Some((checkpoint, bytes)) = search.checkpoint {
            self.checkpoints = Checkpoints::of(&checkpoint, bytes, turn.instant);
            (self.scanned, self.blocks) = (checkpoint.scanned, Blocks::of(checkpoint.blocks));
            for (offset, entry) in checkpoint.schedules {
                self.schedules.insert(offset, entry, &self.progress);
            }
            for offset in self.cancelled.keys() {
                self.blocks.doubt(*offset);
                self.schedules.remove(*offset);
            }
            self.cancelled.extend(checkpoint.cancelled);
        }
        Step::Rest
    }

    /// Adds the batches below `upto` to the table.
    pub(super) fn scan(&mut self, turn: &mut Turn<'_>, upto: Offset) -> Result<(), Halt> {
        debug_assert!(
            upto <= turn.log.bounds().committed,
            "only committed records are published"
        );
        while self.scanned < upto {
            let (batches, next) = turn.read(self.scanned, upto)?;
            for batch in &batches {
                let (info, mut waiting) = (&batch.0, Block::EMPTY);
                turn.walk(batch, |record, wait| match wait {
                    Wait::Until(due) if self.is_over(record.offset(info), due) => {}
                    Wait::Until(due) => waiting.add(info, due),
                    Wait::Repeating(schedule) => self.take_schedule(record, info, schedule),
                });
                self.blocks.follow(info.len(), waiting);
                self.checkpoints.bytes_since += info.len();
            }
            debug_assert!(next <= upto, "the scan stays below the last stable offset");
            self.scanned = next;
        }
        self.schedules.redeem(self.scanned);
        Ok(())
    }

    fn take_schedule(&mut self, record: &Record<'_>, batch: &BatchInfo, schedule: Schedule) {
        let offset = record.offset(batch);
        debug_assert!(
            self.schedules.all().keys().next_back() < Some(&offset),
            "an older schedule never replaces a newer one"
        );
        if record.value.is_none() || self.cancelled.contains_key(&offset) {
            return self.schedules.remove_key(record.key.unwrap_or_default());
        }
        let entry = Entry {
            schedule,
            text: schedule_text(record),
            arrival_ms: batch.max_timestamp,
            message: Message::of(record),
            due_ms: i64::MIN,
        };
        self.schedules.insert(offset, entry, &self.progress);
    }

    pub(super) fn write_checkpoint(&mut self, turn: &Turn<'_>) {
        debug_assert!(
            self.outbox.is_sent(),
            "a checkpoint follows the copies that it counts"
        );
        let last = &self.checkpoints;
        let is_far = last.bytes_since >= turn.checkpoint_bytes.max(last.bytes * CHECKPOINT_FACTOR);
        let frees_log = match self.schedules.is_empty() {
            true => last.pinned.is_some(),
            false => {
                last.bytes_since > last.bytes && turn.instant.since(last.written) >= PIN_TIME_MAX
            }
        };
        if self.progress.is_running() || !is_far && !frees_log {
            return;
        }
        self.forget_cancellations();
        let checkpoint = Checkpoint {
            progress: self.progress,
            scanned: self.scanned,
            blocks: self.blocks.all().to_vec(),
            cancelled: self.cancelled.clone(),
            schedules: self.schedules.all().clone(),
        };
        (self.checkpoints.bytes_since, self.checkpoints.written) = (0, turn.instant);
        if let Some(batch) = checkpoint.batch() {
            self.checkpoints = Checkpoints::of(&checkpoint, batch.len(), turn.instant);
            self.outbox.push(batch);
        }
    }

    /// Drops the cancellations of records that no pass will take.
    pub(super) fn forget_cancellations(&mut self) {
        let first = self.blocks.first().unwrap_or(self.scanned);
        debug_assert!(first <= self.scanned, "blocks are scanned");
        self.cancelled.retain(|offset, due_ms| {
            let is_past = *due_ms == i64::MIN || self.progress.is_done(*offset, *due_ms);
            *offset >= self.scanned || *offset >= first && !is_past
        });
    }
}
