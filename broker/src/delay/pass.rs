//! A pass: the copies of everything below an offset that is due by a time, in the order of the offsets.
//!
//! Owns: the walk over the due blocks and schedules, and the batches of copies with their marks.
//! Never: publishes a record that is done, cancelled, aborted or not committed.
//! Invariants: a batch of copies carries the progress that includes them, so both survive an election or neither does.
//! Source: docs/design/delays.md#passes.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::BytesMut;
use model::batch::{BatchBuilder, NewRecord, Stage, stamp_log_append_time, stamp_stage};
use model::instructions::{MISSED, PARKED_AT, PASS, Wait};
use model::offset::Offset;

use super::blocks::Block;
use super::message::Message;
use super::progress::{Progress, Reach};
use super::{Halt, Policy, Stored, Timers, Turn};

/// Bytes of a batch of copies, unless one record is larger.
const COPIES_BYTES_MAX: usize = 1 << 20;

/// The state of a running pass.
#[derive(Debug)]
pub(super) struct Pass {
    /// The position in the table.
    block: usize,
    /// The next offset of that block, and what waits on below it.
    visit: Option<(Offset, Block)>,
    /// The schedules that are due, by offset.
    firing: VecDeque<Offset>,
    /// The copies for the next batch.
    copies: Vec<Duplicate>,
    bytes: usize,
}

/// A copy of a record.
#[derive(Debug)]
struct Duplicate {
    offset: Offset,
    due_ms: i64,
    missed: u64,
    message: Message,
}

impl Timers {
    /// The pass that an earlier leader left unfinished, or a new one if something is due.
    pub(super) fn begin_pass(&mut self, turn: &Turn<'_>) -> Option<Box<Pass>> {
        if !self.progress.is_running() {
            let time_ms = self.clock.read(turn.instant, turn.wall_ms);
            if self.earliest() > time_ms {
                return None;
            }
            // An earlier leader had committed and decided everything within its reach.
            let upto = self.scanned.max(self.progress.finished.upto);
            self.progress.begin(Reach { time_ms, upto });
        }
        debug_assert!(
            self.outbox.is_sent(),
            "a pass follows the copies of the last one"
        );
        let reach = self.progress.running;
        let schedules = self.schedules.all().iter();
        let firing = schedules.filter(|(offset, entry)| reach.has(**offset, entry.due_ms));
        Some(Box::new(Pass {
            block: 0,
            visit: None,
            firing: firing.map(|(offset, _)| *offset).collect(),
            copies: Vec::new(),
            bytes: 0,
        }))
    }

    pub(super) fn publish(&mut self, turn: &mut Turn<'_>, pass: &mut Pass) -> Result<(), Halt> {
        let swept = self.sweep(turn, pass);
        if swept.is_ok() {
            self.fire_below(turn, pass, Offset::MAX);
        }
        self.close_batch(turn, pass);
        swept?;
        debug_assert!(pass.firing.is_empty(), "every schedule had its turn");
        debug_assert!(pass.copies.is_empty(), "every copy is in a batch");
        debug_assert!(pass.visit.is_none(), "no block is half read");
        self.progress.finish();
        self.blocks.settle();
        self.schedules.settle();
        Ok(())
    }

    fn sweep(&mut self, turn: &mut Turn<'_>, pass: &mut Pass) -> Result<(), Halt> {
        let time_ms = self.progress.running.time_ms;
        while let Some(block) = self.blocks.all().get(pass.block).copied() {
            if block.due_ms <= time_ms {
                let (from, mut rest) = pass.visit.unwrap_or((block.from, Block::EMPTY));
                let (batches, next) = turn.read(from, block.upto)?;
                for batch in &batches {
                    self.visit(turn, pass, batch, &mut rest);
                }
                pass.visit = (next < block.upto).then_some((next, rest));
                if pass.visit.is_some() {
                    continue;
                }
                self.blocks.replace(pass.block, rest);
            }
            pass.block += 1;
        }
        Ok(())
    }

    /// Copies the due records of a batch, and adds the others to `rest`.
    fn visit(&mut self, turn: &mut Turn<'_>, pass: &mut Pass, batch: &Stored, rest: &mut Block) {
        let (info, mut due) = (&batch.0, Vec::new());
        turn.walk(batch, |record, wait| {
            let offset = record.offset(info);
            match wait {
                Wait::Repeating(_) => {}
                Wait::Until(due_ms) if self.is_over(offset, due_ms) => {}
                Wait::Until(due_ms) if !self.progress.running.has(offset, due_ms) => {
                    rest.add(info, due_ms);
                }
                Wait::Until(due_ms) => due.push(Duplicate {
                    offset,
                    due_ms,
                    missed: 0,
                    message: Message::of(record),
                }),
            }
        });
        for copy in due {
            self.fire_below(turn, pass, copy.offset);
            self.add_copy(turn, pass, copy);
        }
    }

    fn fire_below(&mut self, turn: &Turn<'_>, pass: &mut Pass, upto: Offset) {
        let time_ms = self.progress.running.time_ms;
        while let Some(offset) = pass.firing.pop_front_if(|offset| *offset < upto) {
            let Some(entry) = self.schedules.get_mut(offset) else {
                model::invariant!("no schedule ends during a pass");
            };
            let (schedule, after) = (entry.schedule, entry.due_ms.saturating_sub(1));
            let occurrences = schedule.between(entry.arrival_ms, after, time_ms);
            entry.due_ms = schedule.next(entry.arrival_ms, time_ms);
            if let Some(occurrences) = occurrences {
                let copy = Duplicate {
                    offset,
                    due_ms: occurrences.last_ms,
                    missed: occurrences.count - 1,
                    message: entry.message.clone(),
                };
                self.add_copy(turn, pass, copy);
            }
        }
    }

    fn add_copy(&mut self, turn: &Turn<'_>, pass: &mut Pass, copy: Duplicate) {
        assert!(
            copy.offset >= self.progress.next,
            "a pass goes in the order of offsets"
        );
        debug_assert!(
            self.progress.running.has(copy.offset, copy.due_ms),
            "it is due"
        );
        let bytes = copy.message.bytes();
        if pass.bytes + bytes > COPIES_BYTES_MAX.min(self.policy.batch_bytes_max) {
            self.close_batch(turn, pass);
        }
        self.progress.next = copy.offset.next();
        pass.bytes += bytes;
        pass.copies.push(copy);
    }

    fn close_batch(&mut self, turn: &Turn<'_>, pass: &mut Pass) {
        let Some(earliest) = pass.copies.iter().map(|copy| copy.due_ms).min() else {
            return;
        };
        let now_ms = self.clock.read(turn.instant, turn.wall_ms);
        let batch = batch_of(&pass.copies, &self.progress, &self.policy, now_ms);
        debug_assert!(earliest <= now_ms, "no copy comes early");
        self.outbox.push(batch);
        let late = Duration::from_millis(now_ms.abs_diff(earliest));
        turn.meters.delayed_late.record(late);
        turn.meters.delayed_published.add(pass.copies.len() as u64);
        pass.copies.clear();
        pass.bytes = 0;
    }
}

fn batch_of(copies: &[Duplicate], progress: &Progress, policy: &Policy, now_ms: i64) -> BytesMut {
    debug_assert_eq!(
        copies.last().map(|last| last.offset.next()),
        Some(progress.next),
        "the mark covers exactly these copies"
    );
    let first_ms = copies.first().map_or(now_ms, |first| first.due_ms);
    let mut builder = BatchBuilder::new(first_ms).compression(policy.compression);
    for (index, copy) in copies.iter().enumerate() {
        let ours = [
            Some((PARKED_AT, copy.offset.to_string())),
            (copy.missed > 0).then(|| (MISSED, copy.missed.to_string())),
            (index + 1 == copies.len()).then(|| (PASS, progress.mark())),
        ];
        let ours = ours.iter().flatten();
        let theirs = copy.message.headers.iter();
        let headers: Vec<(&[u8], Option<&[u8]>)> = theirs
            .map(|(name, value)| (name.as_ref(), value.as_deref()))
            .chain(ours.map(|(name, value)| (name.as_bytes(), Some(value.as_bytes()))))
            .collect();
        let pushed = builder.push(&NewRecord {
            timestamp_ms: copy.due_ms,
            key: copy.message.key.as_deref(),
            value: copy.message.value.as_deref(),
            headers: &headers,
        });
        assert!(pushed.is_ok(), "a record that was let wait fits a batch");
    }
    let mut batch = builder.build();
    stamp_stage(&mut batch, Stage::Published);
    if policy.is_log_append_time {
        stamp_log_append_time(&mut batch, now_ms);
    }
    batch
}
