//! Waiting for enough records of many partitions.
//!
//! Owns: the order in which partitions are asked, the bytes they may return, when to park and when to stop.
//! Never: reads a clock or polls: shards wake parked fetches.
//! Invariants: while probing, requested plus received bytes are at most `bytes_max`; a partition
//! has at most one command unanswered; after the first cancellation nothing is asked again.
//! Source: docs/design/kafka.md#fetch; KIP-74 (order and one whole batch).

use std::time::Duration;

use api::error::{PartitionError, ReadError};
use api::partition::{Fetch, Fetched, Isolation, Rack, Records};
use api::{PartitionCommand, PartitionReply, Reply, SessionError};
use bytes::Bytes;
use model::batch::parked::CARRIER_BYTES_MAX;
use model::batch::{BatchInfo, Stage};
use model::limits::BATCH_BYTES_DEFAULT;
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;

use super::sessions::Turn;
use crate::codec::Few;
use crate::codec::fetch::PartitionAsked;
use crate::codec::produce::TopicSpan;
use crate::gather::{Call, Gather, Response};
use crate::handlers::values;
use crate::limits::{LONG_POLL_GRACE_MS, LONG_POLL_TICK_MS, LONG_POLL_TICKED_WAIT_MS_MIN};

/// The request-wide parameters of a fetch.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    /// Milliseconds to wait for `bytes_min`.
    pub(super) wait_max_ms: u32,
    /// Bytes worth an answer; at most `bytes_max`.
    pub(super) bytes_min: u32,
    /// Bytes wanted at most.
    pub(super) bytes_max: u32,
    /// Visibility.
    pub(super) isolation: Isolation,
    /// How the request uses its fetch session.
    pub(super) turn: Turn,
    /// The consumer's rack.
    pub(super) rack: Option<Rack>,
}

impl Terms {
    /// When the wait ends. Only a response without records is put off to the next tick.
    fn deadline(&self, now: Instant) -> Instant {
        let exact = now.after(Duration::from_millis(self.wait_max_ms.into()));
        if self.bytes_min > 1 || self.wait_max_ms < LONG_POLL_TICKED_WAIT_MS_MIN {
            return exact;
        }
        let tick_ns = LONG_POLL_TICK_MS * 1_000_000;
        let ticked = exact.as_nanos().checked_next_multiple_of(tick_ns);
        ticked.map_or(exact, Instant::from_nanos)
    }
}

model::transitions! {
    /// The phase of a long poll.
    enum Phase {
        /// Partitions are read in order without waiting, until the byte budget is used.
        Probing => [Parked, Finishing],
        /// Too little: the partitions wait for more.
        Parked => [Finishing],
        /// Enough data, an error or the deadline: parked fetches are being cancelled.
        Finishing => [],
    }
}

/// One partition.
#[derive(Debug)]
pub(super) struct Progress {
    /// As asked.
    pub(super) asked: PartitionAsked,
    /// The last reply, without its records.
    pub(super) view: Option<Result<Fetched, ReadError>>,
    /// Records of all its answers.
    pub(super) records: Records,
    bytes: u64,
    topic: usize,
    // Bytes the unanswered command may return.
    reserved: Option<u64>,
}

/// The state of one Fetch request.
pub(super) struct LongPoll {
    terms: Terms,
    topics: Few<TopicSpan>,
    parts: Vec<Progress>,
    phase: Phase,
    deadline: Instant,
    // Partitions asked at least once.
    probed: usize,
    unanswered: usize,
    reserved: u64,
    bytes: u64,
    // An error, a referral or a divergence: the reader wants to know at once.
    is_urgent: bool,
    // A probe has brought a carrier, which is not counted in `bytes`.
    has_carrier: bool,
}

/// The parameters of one partition's fetch.
struct Ask {
    bytes_max: u64,
    wait_until: Option<Instant>,
}

impl LongPoll {
    /// A request for these partitions, grouped by topic.
    pub(super) fn new(terms: Terms, topics: Few<TopicSpan>, asked: &[PartitionAsked]) -> Self {
        let owners = topics
            .iter()
            .enumerate()
            .flat_map(|(index, topic)| std::iter::repeat_n(index, topic.partitions));
        let parts: Vec<_> = asked
            .iter()
            .zip(owners)
            .map(|(asked, topic)| Progress {
                asked: asked.clone(),
                view: None,
                records: Records::new(),
                bytes: 0,
                topic,
                reserved: None,
            })
            .collect();
        assert_eq!(parts.len(), asked.len(), "every partition has a topic");
        Self {
            terms,
            topics,
            parts,
            phase: Phase::Probing,
            deadline: Instant::ZERO,
            probed: 0,
            unanswered: 0,
            reserved: 0,
            bytes: 0,
            is_urgent: false,
            has_carrier: false,
        }
    }

    fn may_wait(&self) -> bool {
        self.terms.wait_max_ms > 0 && self.terms.bytes_min > 0
    }

    fn is_satisfied(&self) -> bool {
        self.is_urgent || self.bytes >= u64::from(self.terms.bytes_min)
    }

    fn room(&self) -> u64 {
        u64::from(self.terms.bytes_max)
            .saturating_sub(self.bytes)
            .saturating_sub(self.reserved)
    }

    // Fetches further partitions while the byte budget lasts.
    fn probe(&mut self, call: &mut Call<'_>) {
        while self.probed < self.parts.len() {
            let room = self.room();
            // If the budget is only reserved, later replies may free some. If it is used, the
            // remaining partitions are still asked for their offsets.
            if room == 0 && self.reserved > 0 {
                return;
            }
            let place = self.probed;
            self.probed += 1;
            self.ask(
                call,
                place,
                &Ask {
                    bytes_max: room,
                    wait_until: None,
                },
            );
        }
    }

    // Lets every partition wait for more.
    fn park(&mut self, call: &mut Call<'_>) {
        self.phase.become_next(Phase::Parked);
        for place in 0..self.parts.len() {
            self.park_one(call, place);
        }
    }

    fn park_one(&mut self, call: &mut Call<'_>, place: usize) {
        let left = u64::from(self.terms.bytes_max).saturating_sub(self.bytes);
        if left > 0 {
            self.ask(
                call,
                place,
                &Ask {
                    bytes_max: left,
                    wait_until: Some(self.deadline),
                },
            );
        }
    }

    fn ask(&mut self, call: &mut Call<'_>, place: usize, ask: &Ask) {
        let is_nothing_there = self.bytes == 0;
        let Some(part) = self.parts.get_mut(place) else {
            return;
        };
        assert!(
            part.reserved.is_none(),
            "one command per partition at a time"
        );
        let (Some(partition), Some(topic)) = (
            values::partition(part.asked.index),
            self.topics.get(part.topic),
        ) else {
            part.fail(PartitionError::UnknownTopicOrPartition.into());
            self.is_urgent = true;
            return;
        };
        let Some(offset) = next_offset(part) else {
            part.fail(out_of_range());
            self.is_urgent = true;
            return;
        };
        let own = u64::try_from(part.asked.bytes_max)
            .unwrap_or(0)
            .saturating_sub(part.bytes);
        let bytes_max = own.min(ask.bytes_max);
        if bytes_max == 0 && ask.wait_until.is_some() {
            return; // it could wait for ever
        }
        let has_records = !part.records.is_empty();
        let command = PartitionCommand::Fetch(Fetch {
            topic: topic.label.to_key(),
            partition,
            offset,
            leader_epoch: LeaderEpoch::from_wire(part.asked.leader_epoch),
            // Records that were read here a moment ago cannot have diverged.
            last_fetched_epoch: LeaderEpoch::from_wire(part.asked.last_fetched_epoch)
                .filter(|_| !has_records),
            isolation: self.terms.isolation,
            bytes_max: u32::try_from(bytes_max).unwrap_or(u32::MAX),
            at_least_one: is_nothing_there,
            wait_until: ask.wait_until,
            rack: self.terms.rack,
        });
        // A whole batch may come instead of the few bytes wanted.
        let whole = if is_nothing_there {
            BATCH_BYTES_DEFAULT.into()
        } else {
            0
        };
        let reserved = bytes_max.max(whole).min(ask.bytes_max);
        part.reserved = Some(reserved);
        self.reserved += reserved;
        self.unanswered += 1;
        call.send(u32::try_from(place).unwrap_or(u32::MAX), command);
    }

    // Whether the answer brought records.
    fn record_reply(&mut self, place: usize, result: Result<Fetched, ReadError>) -> Option<u64> {
        let part = self.parts.get_mut(place)?;
        let reserved = part.reserved.take()?;
        self.reserved -= reserved;
        self.unanswered -= 1;
        let bytes = match result {
            Ok(mut fetched) => {
                self.is_urgent |= fetched.diverging.is_some();
                let mut records = std::mem::take(&mut fetched.records);
                let mut bytes: usize = records.iter().map(Bytes::len).sum();
                // `retain` costs time even when it removes nothing.
                if records.iter().any(|chunk| chunk.len() <= CARRIER_BYTES_MAX) {
                    bytes = count_small(&mut records, self.phase, &mut self.has_carrier);
                }
                if part.records.is_empty() {
                    part.records = records;
                } else if is_carrier(&records) {
                    // Its record repeats an offset of this answer, and not every client would discard it.
                    bytes = 0;
                } else {
                    part.records.append(&mut records);
                }
                fetched.add_aborted(part.view.take());
                part.view = Some(Ok(fetched));
                u64::try_from(bytes).unwrap_or(u64::MAX)
            }
            Err(error) => {
                self.is_urgent = true;
                part.fail(error);
                0
            }
        };
        part.bytes += bytes;
        self.bytes += bytes;
        Some(bytes)
    }

    // Cancels all parked fetches.
    fn stop(&mut self, call: &mut Call<'_>) {
        if self.phase != Phase::Parked {
            return;
        }
        self.phase.become_next(Phase::Finishing);
        for (place, part) in self.parts.iter().enumerate() {
            let (Some(_), Some(partition), Some(topic)) = (
                part.reserved,
                values::partition(part.asked.index),
                self.topics.get(part.topic),
            ) else {
                continue;
            };
            let index = u32::try_from(place).unwrap_or(u32::MAX);
            let ticket = crate::gather::ticket(call.exchange.seq, index);
            let topic = topic.label.to_key();
            call.send(
                index,
                PartitionCommand::CancelFetch {
                    topic,
                    partition,
                    ticket,
                },
            );
        }
    }

    fn advance(
        &mut self,
        call: &mut Call<'_>,
        place: usize,
        bytes: u64,
    ) -> Result<Option<Response>, SessionError> {
        match self.phase {
            Phase::Probing => self.advance_probing(call),
            Phase::Parked => self.advance_parked(call, place, bytes),
            Phase::Finishing => self.finish_if_done(call),
        }
    }

    fn advance_probing(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        self.probe(call);
        if self.unanswered > 0 {
            return Ok(None);
        }
        if self.may_wait() && !self.is_satisfied() && call.now.instant < self.deadline {
            if self.has_carrier {
                // The parked fetches bring them again, and further.
                self.drop_carriers();
            }
            self.park(call);
        } else if self.has_carrier && self.has_oversized_batch() {
            // That batch leaves only as the first of the response.
            self.drop_carriers();
        }
        self.finish_if_done(call)
    }

    #[cold]
    fn drop_carriers(&mut self) {
        for part in self.parts.iter_mut().filter(|part| part.bytes == 0) {
            part.records.clear();
        }
    }

    #[cold]
    fn has_oversized_batch(&self) -> bool {
        let is_over =
            |part: &Progress| part.bytes > u64::try_from(part.asked.bytes_max).unwrap_or(0);
        let carriers = (self.parts.len() * CARRIER_BYTES_MAX) as u64;
        self.bytes > 0 && self.bytes + carriers > u64::from(self.terms.bytes_max)
            || self.parts.iter().any(is_over)
    }

    fn advance_parked(
        &mut self,
        call: &mut Call<'_>,
        place: usize,
        bytes: u64,
    ) -> Result<Option<Response>, SessionError> {
        if self.is_satisfied() {
            self.stop(call);
        } else if bytes > 0 && call.now.instant < self.deadline {
            // Some data, but not enough: continue after it.
            self.park_one(call, place);
        }
        self.finish_if_done(call)
    }

    fn finish_if_done(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        if self.unanswered > 0 {
            return Ok(None);
        }
        let parts = std::mem::take(&mut self.parts);
        super::respond(call, self.terms, &self.topics, parts).map(Some)
    }
}

impl Progress {
    fn fail(&mut self, error: ReadError) {
        // Records that came before are good; the reader meets the error when it comes back.
        if self.records.is_empty() {
            self.view = Some(Err(error));
        }
    }
}

impl Gather for LongPoll {
    fn begin(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        if call.kept.tab.puts_off_fetch(call.context, call.now.instant) {
            return super::put_off(call, self.terms).map(Some);
        }
        self.deadline = self.terms.deadline(call.now.instant);
        if let [part] = self.parts.as_slice()
            && part.asked.bytes_max > 0
            && self.may_wait()
        {
            // A single partition answers at once if it has data, so a probe gains nothing.
            self.probed = 1;
            self.park(call);
            return self.finish_if_done(call);
        }
        self.probe(call);
        self.finish_if_done(call)
    }

    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        index: u32,
        reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let Reply::Partition(PartitionReply::Fetched(result)) = reply else {
            return Err(call.unexpected());
        };
        let place = usize::try_from(index).unwrap_or(usize::MAX);
        let Some(bytes) = self.record_reply(place, result) else {
            return Err(call.unexpected());
        };
        self.advance(call, place, bytes)
    }

    fn handle_timeout(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        self.stop(call);
        Ok(None)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let grace = Duration::from_millis(LONG_POLL_GRACE_MS);
        (self.phase == Phase::Parked).then(|| self.deadline.after(grace))
    }
}

/// Drops empty chunks, and returns the bytes that count. A probe's carrier does not count, or the reader of a sparse view
/// would be answered for every record that it does not get.
#[cold]
#[inline(never)]
fn count_small(records: &mut Records, phase: Phase, has_carrier: &mut bool) -> usize {
    records.retain(|chunk| !chunk.is_empty());
    if phase == Phase::Probing && is_carrier(records) {
        *has_carrier = true;
        return 0;
    }
    records.iter().map(Bytes::len).sum()
}

fn is_carrier(records: &Records) -> bool {
    let first = records.first().map(|first| BatchInfo::parse_header(first));
    matches!(first, Some(Ok(info)) if info.stage == Stage::Note)
}

fn out_of_range() -> ReadError {
    ReadError::OutOfRange {
        offset: Offset::ZERO,
        log_start: Offset::ZERO,
        log_end: Offset::ZERO,
    }
}

// Where the next answer has to begin: after the last batch that came. `None` if there is no such
// offset.
fn next_offset(part: &Progress) -> Option<Offset> {
    let Some(last) = part.records.last() else {
        return Offset::from_wire(part.asked.offset);
    };
    let mut rest: &[u8] = last;
    let mut next = None;
    while let Some(bytes) = model::batch::view::batch_len(rest) {
        let info = BatchInfo::parse_header(rest).ok()?;
        next = info.last_offset().checked_add(1);
        rest = rest.get(bytes..)?;
    }
    next
}
