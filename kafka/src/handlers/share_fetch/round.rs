//! One request of a share session: settle, take records, wait for some, answer.
//!
//! Owns: the order in which partitions are asked, what each may give, when to wait and when to stop.
//! Never: drops records that were acquired; waits for work while it holds some.
//! Invariants: one `Acquire` is unanswered at a time, so no more is locked than was asked for; the response follows the last reply,
//! so its acknowledgements are durable.
//! Source: docs/design/kafka.md#share-groups, ADR-0052.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use api::error::PartitionError;
use api::queue::{
    Acquire, AcquireMode, Acquired, QueueCommand, QueueError, QueueReply, Settle, Strictness,
};
use api::{Reply, SessionError};
use model::time::Instant;

use super::{CLOSES, Order, ShareSession, Verdicts};
use crate::codec::share::{self, PartitionAnswer, Place, ResponseHead, Shape, Wanted};
use crate::error_map::{self, Code};
use crate::gather::{self, Call, Gather, Refusal, Response};
use crate::limits::{LONG_POLL_GRACE_MS, LONG_POLL_WAIT_MS_MAX};

/// The commands that a partition may have unanswered at once. Each has a ticket of its own.
#[derive(Clone, Copy)]
enum Lane {
    Settle,
    /// `Acquire` and `AwaitWork` take turns.
    Take,
}

const LANES: usize = 2;

/// How long further partitions are asked. One `Acquire` can stall for many seconds, while the locks of the others run.
const ASKING_TIME_MAX: Duration = Duration::from_secs(1);

model::transitions! {
    /// The phase of a request.
    enum Phase {
        /// Partitions are asked in turn.
        Asking => [Waiting, Finishing],
        /// None had records: they wait for work.
        Waiting => [Finishing],
        /// There are records, an error, or no time: waits are being cancelled.
        Finishing => [],
    }
}

/// One partition.
struct Part {
    place: Place,
    answer: PartitionAnswer,
    /// The request names it, so the response does too.
    is_named: bool,
    is_waiting: bool,
}

/// The state of one request.
pub(super) struct Round {
    shape: Shape,
    /// The request, until its turn comes.
    order: Option<Order>,
    mode: AcquireMode,
    phase: Phase,
    parts: Vec<Part>,
    /// Parts that may have records, in the order in which they are asked.
    ready: VecDeque<usize>,
    /// Parts that had none and do not wait yet.
    idle: Vec<usize>,
    records_left: u32,
    bytes_left: u32,
    deadline: Instant,
    /// When the present series of `Acquire`s must end, and its latest partition.
    series: Option<(Instant, Place)>,
    closes: bool,
    unanswered: usize,
    is_acquiring: bool,
    /// The response has something that the client must learn now.
    is_urgent: bool,
    lock_ms: u32,
}

impl Round {
    pub(super) fn new(shape: Shape, order: Order) -> Self {
        Self {
            shape,
            mode: order.mode,
            closes: order.epoch == CLOSES,
            series: None,
            order: Some(order),
            phase: Phase::Asking,
            parts: Vec::new(),
            ready: VecDeque::new(),
            idle: Vec::new(),
            records_left: 0,
            bytes_left: 0,
            deadline: Instant::ZERO,
            unanswered: 0,
            is_acquiring: false,
            is_urgent: false,
            lock_ms: 0,
        }
    }

    /// Sets what may be taken, and for how long.
    fn set_terms(&mut self, call: &mut Call<'_>, wanted: Wanted) {
        let number = |wire: i32| u32::try_from(wire).unwrap_or(0);
        let tab = &mut call.kept.tab;
        if wanted.records_max <= 0 || tab.puts_off_fetch(call.context, call.now.instant) {
            return;
        }
        let ceiling = call
            .config
            .fetch_bytes_max
            .min(tab.fetch_bytes_max().max(1));
        self.records_left = number(wanted.records_max);
        self.bytes_left = number(wanted.bytes_max).min(ceiling);
        if wanted.bytes_min > 0 {
            let wait_ms = number(wanted.wait_max_ms).min(LONG_POLL_WAIT_MS_MAX);
            self.deadline = call
                .now
                .instant
                .after(Duration::from_millis(wait_ms.into()));
        }
    }

    /// Makes the parts, and returns the commands that are sent at once.
    fn plan(&mut self, session: &ShareSession, order: Order) -> Vec<(u32, QueueCommand)> {
        let mut all = BTreeMap::<Place, (Option<Verdicts>, bool)>::new();
        if self.has_room() {
            all.extend(session.fetched().map(|place| (place, (None, true))));
        }
        for (place, verdicts) in order.named {
            all.entry(place).or_default().0 = Some(verdicts);
        }
        let mut commands = Vec::new();
        for (at, (place, (verdicts, is_seated))) in all.into_iter().enumerate() {
            let (queue, member) = (|| session.queue(place), || Arc::clone(&session.member));
            let mut part = Part {
                place,
                answer: PartitionAnswer::default(),
                is_named: verdicts.is_some(),
                is_waiting: false,
            };
            match verdicts {
                Some(Ok(ranges)) if !ranges.is_empty() => {
                    let settle = Settle {
                        queue: queue(),
                        member: member(),
                        ranges,
                        strictness: Strictness::AllOrNothing,
                    };
                    commands.push((index(at, Lane::Settle), QueueCommand::Settle(settle)));
                }
                Some(Err(why)) => {
                    part.answer.acknowledge_error = Some(Refusal::new(Code::InvalidRequest, why));
                }
                Some(Ok(_)) | None => {}
            }
            if is_seated {
                self.ready.push_back(at);
            }
            self.parts.push(part);
        }
        // A busy partition must not starve those behind it.
        let is_served =
            |at: &usize| self.parts.get(*at).map(|part| part.place) <= session.last_served;
        let served = self.ready.partition_point(is_served);
        self.ready.rotate_left(served);
        self.is_urgent = self.ready.is_empty();
        commands
    }

    const fn has_room(&self) -> bool {
        self.records_left > 0 && self.bytes_left > 0
    }

    fn advance(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        if self.is_acquiring {
            return Ok(None);
        }
        if let Some(session) = &mut call.kept.share {
            self.avoid_stall(session, call.now.instant);
        }
        if self.has_room()
            && let Some(at) = self.ready.pop_front()
        {
            self.acquire(call, at);
        } else if self.is_urgent || call.now.instant >= self.deadline {
            self.stop(call);
        } else {
            self.wait(call);
        }
        match self.phase == Phase::Finishing && self.unanswered == 0 {
            true => self.respond(call).map(Some),
            false => Ok(None),
        }
    }

    /// Ends the asking if it has taken too long, or if records would wait for a partition that has stalled before.
    fn avoid_stall(&mut self, session: &mut ShareSession, now: Instant) {
        let next = self.ready.front().and_then(|at| self.parts.get(*at));
        let (Some(next), Some((until, latest))) = (next, self.series) else {
            return;
        };
        let holds_records = || self.parts.iter().any(|part| !part.answer.ranges.is_empty());
        if now >= until || session.has_stalled(next.place) && holds_records() {
            // The next request goes on from here.
            session.last_served = Some(latest);
            self.records_left = 0;
            self.is_urgent = true;
        }
    }

    fn acquire(&mut self, call: &mut Call<'_>, at: usize) {
        let (Some(session), Some(part)) = (&mut call.kept.share, self.parts.get(at)) else {
            return;
        };
        session.note_asked(part.place);
        let until = call.now.instant.after(ASKING_TIME_MAX);
        self.series = Some((self.series.map_or(until, |(until, _)| until), part.place));
        let acquire = Acquire {
            queue: session.queue(part.place),
            member: Arc::clone(&session.member),
            client: Arc::clone(&session.client),
            records_max: self.records_left,
            bytes_max: self.bytes_left,
            mode: self.mode,
            lock_ms: None,
        };
        self.is_acquiring = true;
        self.unanswered += 1;
        call.send(index(at, Lane::Take), QueueCommand::Acquire(acquire));
    }

    fn wait(&mut self, call: &mut Call<'_>) {
        self.series = None;
        if self.phase == Phase::Asking {
            self.phase.become_next(Phase::Waiting);
        }
        for at in self.idle.drain(..) {
            let (Some(session), Some(part)) = (&call.kept.share, self.parts.get_mut(at)) else {
                continue;
            };
            let (queue, until) = (session.queue(part.place), self.deadline);
            part.is_waiting = true;
            self.unanswered += 1;
            call.send(
                index(at, Lane::Take),
                QueueCommand::AwaitWork { queue, until },
            );
        }
    }

    fn stop(&mut self, call: &mut Call<'_>) {
        if self.phase == Phase::Finishing {
            return;
        }
        self.phase.become_next(Phase::Finishing);
        self.is_urgent = true;
        let waiting = self.parts.iter().enumerate();
        for (at, part) in waiting.filter(|(_, part)| part.is_waiting) {
            let Some(session) = &call.kept.share else {
                return;
            };
            let (queue, index) = (session.queue(part.place), index(at, Lane::Take));
            let ticket = gather::ticket(call.exchange.seq, index);
            call.send(index, QueueCommand::CancelWait { queue, ticket });
        }
    }

    /// `None` if the part has asked for no such reply.
    fn record_reply(&mut self, call: &mut Call<'_>, at: usize, reply: QueueReply) -> Option<()> {
        self.unanswered = self.unanswered.checked_sub(1)?;
        let part = self.parts.get_mut(at)?;
        if let Some(QueueError::Partition(error)) = reply.error() {
            part.answer.leader = call.config.leader_in(error).or(part.answer.leader.take());
            // After any other error the client would ask again at once, to no avail.
            self.is_urgent |= !matches!(error, PartitionError::Busy | PartitionError::Storage(_));
        }
        let refusal = |error: QueueError| Refusal::new(error_map::queue(&error), error.to_string());
        match reply {
            QueueReply::Settled(result) => {
                part.answer.acknowledge_error = result.err().map(refusal)
            }
            QueueReply::Acquired(result) => {
                self.is_acquiring = false;
                let session = call.kept.share.as_mut()?;
                session.note_answer(part.place, result.as_ref().err());
                match result {
                    Ok(acquired) => self.record_acquired(session, at, acquired)?,
                    Err(error) => part.answer.fetch_error = Some(refusal(error)),
                }
            }
            QueueReply::Woken(result) => {
                part.is_waiting = false;
                match result {
                    Ok(true) => self.ready.push_back(at),
                    Ok(false) => self.is_urgent = true,
                    Err(error) => part.answer.fetch_error = Some(refusal(error)),
                }
            }
            _ => return None,
        }
        Some(())
    }

    fn record_acquired(
        &mut self,
        session: &mut ShareSession,
        at: usize,
        got: Acquired,
    ) -> Option<()> {
        let part = self.parts.get_mut(at)?;
        (self.lock_ms, session.lock_ms) = (got.lock_ms, got.lock_ms);
        if got.ranges.is_empty() {
            self.idle.push(at);
            return Some(());
        }
        debug_assert!(
            part.answer.ranges.is_empty(),
            "a partition gives records once"
        );
        let counts = got
            .ranges
            .iter()
            .map(|one| one.last.get() - one.first.get() + 1);
        let count = u32::try_from(counts.sum::<u64>()).unwrap_or(u32::MAX);
        let bytes = u32::try_from(got.bytes).unwrap_or(u32::MAX);
        self.records_left = self.records_left.saturating_sub(count);
        self.bytes_left = self.bytes_left.saturating_sub(bytes);
        self.is_urgent = true;
        session.last_served = Some(part.place);
        (part.answer.records, part.answer.ranges) = (got.records, got.ranges);
        Some(())
    }

    fn respond(&mut self, call: &mut Call<'_>) -> Result<Response, SessionError> {
        // Every verdict is answered by now. A `Leave` could be refused; the end of a session cannot.
        if self.closes {
            ShareSession::end(&mut call.kept.share, call.sink);
        }
        let told = self.parts.drain(..).filter(|part| {
            part.is_named || part.answer.fetch_error.is_some() || !part.answer.ranges.is_empty()
        });
        let answers = told.map(|part| (part.place, part.answer)).collect();
        write(call, &head(call, self.shape, self.lock_ms), answers)
    }
}

impl Gather for Round {
    fn begin(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        let order = self.order.take().ok_or_else(|| call.unexpected())?;
        let entered = ShareSession::enter(&mut call.kept.share, (self.shape, &order), call.sink);
        match entered {
            Ok(session) => self.lock_ms = session.lock_ms,
            Err(refusal) => return refuse(call, self.shape, refusal).map(Some),
        }
        if !self.closes {
            self.set_terms(call, order.wanted);
        }
        let session = call.kept.share.as_deref();
        let commands = session.map(|session| self.plan(session, order));
        for (index, command) in commands.unwrap_or_default() {
            self.unanswered += 1;
            call.send(index, command);
        }
        self.advance(call)
    }

    fn handle_reply(
        &mut self,
        call: &mut Call<'_>,
        index: u32,
        reply: Reply,
    ) -> Result<Option<Response>, SessionError> {
        let Reply::Queue(reply) = reply else {
            return Err(call.unexpected());
        };
        match self.record_reply(call, index as usize / LANES, reply) {
            Some(()) => self.advance(call),
            None => Err(call.unexpected()),
        }
    }

    // The connection may have ended, so nothing more is taken.
    fn handle_timeout(&mut self, call: &mut Call<'_>) -> Result<Option<Response>, SessionError> {
        self.records_left = 0;
        self.stop(call);
        self.advance(call)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let grace = Duration::from_millis(LONG_POLL_GRACE_MS);
        (self.phase == Phase::Waiting).then(|| self.deadline.after(grace))
    }
}

/// The response with an error of the whole request.
pub(super) fn refuse(
    call: &Call<'_>,
    shape: Shape,
    refusal: Refusal,
) -> Result<Response, SessionError> {
    let head = ResponseHead {
        error: Some(refusal),
        ..head(call, shape, 0)
    };
    write(call, &head, Vec::new())
}

fn head(call: &Call<'_>, shape: Shape, lock_ms: u32) -> ResponseHead {
    ResponseHead {
        header: call.exchange.response_header(),
        version: call.version(),
        shape,
        error: None,
        lock_ms,
    }
}

fn write(
    call: &Call<'_>,
    head: &ResponseHead,
    answers: Vec<(Place, PartitionAnswer)>,
) -> Result<Response, SessionError> {
    let chunks = share::write(head, answers);
    chunks
        .map(Response::Many)
        .map_err(|error| call.unwritable(&error))
}

fn index(at: usize, lane: Lane) -> u32 {
    u32::try_from(at * LANES + lane as usize).unwrap_or(u32::MAX)
}
