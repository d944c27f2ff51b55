//! Lists and cancellations.
//!
//! Owns: the queue of requests, and the reads that answer them.
//! Never: runs during a pass, so a record is either published or cancelled.
//! Invariants: a cancellation takes effect when it is appended, and is answered when it is committed.
//! Source: docs/design/delays.md#lists-and-cancellations.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::delay::{DelayError, DelayWish, SHOWN_BYTES_MAX, Waiting, Waitlist};
use api::error::PartitionError;
use api::{Origin, PartitionReply};
use bytes::Bytes;
use model::instructions::Wait;
use model::limits::delay::{CANCELLED_MAX, LISTED_MAX, REQUESTS_MAX};
use model::offset::Offset;

use super::blocks::Block;
use super::{Halt, Stored, Timers, Turn, note};

/// What a walk over one block or schedule in memory costs, in bytes of the budget.
const ENTRY_COST_BYTES: usize = 32;

/// A request without an answer.
#[derive(Debug)]
pub(super) struct Request {
    origin: Origin,
    wish: DelayWish,
    /// The last stable offset at its arrival. The answer covers every record below it.
    upto: Offset,
    listing: Option<Listing>,
}

/// A list in the making.
#[derive(Debug)]
struct Listing {
    count: usize,
    /// The blocks that are not read yet, the soonest last.
    unread: Vec<Block>,
    found: BTreeMap<(i64, Offset), Waiting>,
}

impl Listing {
    /// Whether a record would be among the first.
    fn wants(&self, place: (i64, Offset)) -> bool {
        let last = self.found.keys().next_back();
        self.found.len() < self.count || last.is_some_and(|last| place < *last)
    }

    fn add(&mut self, waiting: Waiting) {
        self.found.insert((waiting.due_ms, waiting.offset), waiting);
        if self.found.len() > self.count {
            self.found.pop_last();
        }
        debug_assert!(self.found.len() <= self.count, "a list is bounded");
    }
}

impl Timers {
    /// Takes a request that arrives at this last stable offset.
    pub fn handle_request(&mut self, origin: Origin, wish: DelayWish, stable: Offset) {
        if self.requests.len() >= REQUESTS_MAX {
            let refused = wish.refused(PartitionError::Busy.into());
            return self.replies.push_back((origin, refused));
        }
        self.requests.push_back(Request {
            origin,
            wish,
            upto: stable,
            listing: None,
        });
    }

    pub(super) fn refuse_requests(&mut self, error: &DelayError) {
        let refused = |one: Request| (one.origin, one.wish.refused(error.clone()));
        self.replies.extend(self.requests.drain(..).map(refused));
    }

    pub(super) fn serve(&mut self, turn: &mut Turn<'_>) -> Result<(), Halt> {
        // Even a busy partition answers.
        turn.budget = turn.budget.max(1);
        // A checkpoint must precede the cancellations that it does not know.
        self.outbox.flush(turn)?;
        while let Some(mut request) = self.requests.pop_front_if(|one| one.upto <= self.scanned) {
            let reply = match request.wish {
                DelayWish::List(count) => {
                    let listing = request
                        .listing
                        .get_or_insert_with(|| self.begin_list(count));
                    let listed = self.list(turn, listing).map(Some);
                    turn.spend(ENTRY_COST_BYTES * (self.blocks.all().len() + self.schedules.len()));
                    listed
                }
                DelayWish::Cancel(offset) => self.cancel(turn, request.origin, offset),
            };
            match reply {
                Ok(reply) => self.replies.extend(reply.map(|one| (request.origin, one))),
                Err(halt) => {
                    self.requests.push_front(request);
                    return Err(halt);
                }
            }
            // A request that reads nothing may still walk the whole state.
            if turn.budget == 0 && !self.requests.is_empty() {
                return Err(Halt::Budget);
            }
        }
        Ok(())
    }

    fn begin_list(&self, count: u32) -> Listing {
        debug_assert!(self.is_loaded, "a list has all schedules");
        let mut listing = Listing {
            count: count.min(LISTED_MAX) as usize,
            unread: self.blocks.all().to_vec(),
            found: BTreeMap::new(),
        };
        let soonest_last = |block: &Block| Reverse((block.due_ms, block.from));
        listing.unread.sort_unstable_by_key(soonest_last);
        for (offset, entry) in self.schedules.all() {
            if listing.wants((entry.due_ms, *offset)) {
                let parts = (entry.message.key.as_deref(), entry.message.value.as_deref());
                listing.add(Waiting {
                    schedule: Some(entry.text.clone()),
                    ..shown(*offset, (entry.arrival_ms, entry.due_ms), parts)
                });
            }
        }
        listing
    }

    fn list(&self, turn: &mut Turn<'_>, listing: &mut Listing) -> Result<PartitionReply, Halt> {
        while let Some(block) = listing.unread.last().copied()
            && listing.wants((block.due_ms, block.from))
        {
            let (batches, next) = turn.read(block.from, block.upto)?;
            listing.unread.pop();
            listing.unread.extend((next < block.upto).then_some(Block {
                from: next,
                ..block
            }));
            for batch in &batches {
                self.list_batch(turn, batch, listing);
            }
        }
        let census = self.census();
        Ok(PartitionReply::Waiting(Ok(Waitlist {
            first: std::mem::take(&mut listing.found).into_values().collect(),
            records: census.records,
            schedules: census.schedules,
        })))
    }

    fn list_batch(&self, turn: &mut Turn<'_>, batch: &Stored, listing: &mut Listing) {
        turn.walk(batch, |record, wait| {
            let offset = record.offset(&batch.0);
            if let Wait::Until(due_ms) = wait
                && !self.is_over(offset, due_ms)
                && listing.wants((due_ms, offset))
            {
                let times = (batch.0.max_timestamp, due_ms);
                listing.add(shown(offset, times, (record.key, record.value)));
            }
        });
    }

    /// Appends the cancellation, or gives the reply that refuses it.
    fn cancel(
        &mut self,
        turn: &mut Turn<'_>,
        origin: Origin,
        offset: Offset,
    ) -> Result<Option<PartitionReply>, Halt> {
        debug_assert!(self.outbox.is_sent(), "the log knows every copy");
        let refused = |error| Ok(Some(PartitionReply::Cancelled(Err(error))));
        // A repeated cancellation is written again, because the first one may not be committed.
        let known = self.cancelled.get(&offset).copied();
        let due_ms = match known {
            Some(due_ms) => due_ms,
            None if self.schedules.all().contains_key(&offset) => i64::MIN,
            None => match self.find(turn, offset)? {
                Ok(due_ms) => due_ms,
                Err(error) => return refused(error),
            },
        };
        if self.cancelled.len() >= CANCELLED_MAX {
            self.forget_cancellations();
            turn.budget = 0;
        }
        if known.is_none() && self.cancelled.len() >= CANCELLED_MAX {
            return refused(DelayError::TooManyCancelled(CANCELLED_MAX));
        }
        debug_assert!(
            !self.progress.is_running(),
            "no pass holds a copy of this record"
        );
        let Some(batch) = note::cancellation(offset, due_ms) else {
            model::invariant!("a cancellation fits every batch");
        };
        self.outbox.append(turn, &batch, Some(origin))?;
        turn.meters.delayed_cancelled.add(known.is_none().into());
        self.cancelled.insert(offset, due_ms);
        self.schedules.remove(offset);
        self.blocks.doubt(offset);
        Ok(None)
    }

    /// The due time of the record that waits at an offset.
    fn find(&self, turn: &mut Turn<'_>, offset: Offset) -> Result<Result<i64, DelayError>, Halt> {
        let (bounds, mut found) = (turn.log.bounds(), None);
        if (bounds.start..bounds.end).contains(&offset)
            && let Some(batch) = turn.read(offset, bounds.end)?.0.first()
        {
            turn.walk(batch, |record, wait| {
                if record.offset(&batch.0) == offset {
                    found = Some((wait, record.value.is_some()));
                }
            });
        }
        Ok(match found {
            Some((Wait::Until(due), _)) if self.progress.is_done(offset, due) => {
                Err(DelayError::TooLate(offset))
            }
            Some((Wait::Until(due), _)) => Ok(due),
            Some((Wait::Repeating(_), true)) if offset >= self.scanned => Ok(i64::MIN),
            Some((Wait::Repeating(_), _)) | None => Err(DelayError::NotWaiting(offset)),
        })
    }
}

fn shown(
    offset: Offset,
    (arrival_ms, due_ms): (i64, i64),
    (key, value): (Option<&[u8]>, Option<&[u8]>),
) -> Waiting {
    let head = |bytes: &[u8]| Bytes::copy_from_slice(bytes.get(..SHOWN_BYTES_MAX).unwrap_or(bytes));
    Waiting {
        offset,
        due_ms,
        arrival_ms,
        key: key.map(head),
        value: value.map(head),
        value_bytes: value.map_or(0, <[u8]>::len),
        schedule: None,
    }
}
