//! The state of one link: its streams, its credit and its signs of life.
//!
//! Owns: the queues and windows of live and catch-up traffic, and the detection of silence.
//! Never: reads a log.
//! Invariants: the bytes in flight of a lane are the sum over its streams; they exceed the window by at most one read.
//! Source: docs/design/replication.md#flow-control.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use model::ids::BrokerId;
use model::offset::Offset;
use model::time::Instant;
use storage::LogId;

use super::message::{Marks, Message, Outbox, StreamId};
use super::{FRAME_BYTES_MAX, LinkId, PeerCore};

/// A link or a dial is given up after this many ticks of silence.
pub(crate) const SILENCE_TICKS_MAX: usize = 30;

/// An announced frame gets one more tick for this many bytes: a link carries at least 1 MB/s.
const BYTES_PER_TICK_MIN: usize = 100_000;

/// How long a follower's echo confirms a leadership, from the time at which the beat was sent.
const LEASE: Duration = Duration::from_secs(2);

/// An echo of this age shows a working network. Each end holds a beat for up to one tick.
const ECHO_AGE_MAX: Duration = Duration::from_millis(500);

/// A full lane counts as moving for this many ticks after an acknowledgement.
const QUIET_TICKS_MAX: usize = 5;

/// A batch that exceeds the window gets one more such tick for this many bytes: 10 MB/s.
const EXCESS_BYTES_PER_TICK: usize = 1_000_000;

/// Streams of one lane that may wait for the disk. Each reads ahead, and more would push each other out of the cache.
const READING_MAX: usize = 8;

/// The limits on what a leader sends, in bytes and per link unless noted. A single batch may exceed each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlowLimits {
    /// Unacknowledged bytes of live traffic, and as many of catch-up.
    pub window_bytes: usize,
    /// Unacknowledged bytes of catch-up while producers wait for the same link.
    pub shared_window_bytes: usize,
    /// One read of a log. It is also the catch-up of one round, which clients wait for.
    pub read_bytes: usize,
    /// What the catch-up of all links together gains on the producers while there are any, per second.
    pub gain_bytes_per_s: u64,
}

impl Default for FlowLimits {
    fn default() -> Self {
        Self {
            window_bytes: 8 << 20,
            shared_window_bytes: 1 << 20,
            read_bytes: 256 << 10,
            gain_bytes_per_s: 64 << 20,
        }
    }
}

/// The two kinds of traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// The watermark waits for the follower.
    Live,
    CatchUp,
}

/// The streams of one class that have records to send.
#[derive(Debug, Default)]
pub(crate) struct Lane {
    pub(crate) ready: VecDeque<StreamId>,
    /// These wait for a read of the disk.
    pub(crate) reading: Vec<StreamId>,
    pub(crate) in_flight: usize,
    /// Ticks for which the lane still counts as busy.
    busy_ticks: u8,
    /// Ticks with bytes in flight since credit last returned.
    quiet_ticks: usize,
}

impl Lane {
    pub(crate) fn can_send(&self, window: usize) -> bool {
        debug_assert!(self.reading.len() <= READING_MAX, "reads are bounded");
        !self.ready.is_empty() && self.in_flight < window && self.reading.len() < READING_MAX
    }

    /// Whether the lane has used up its credit, and still moves.
    pub(crate) fn is_saturated(&self, window: usize) -> bool {
        debug_assert!(
            self.in_flight > 0 || self.quiet_ticks == 0,
            "an empty lane waits for nothing"
        );
        let excess = self.in_flight.saturating_sub(window);
        // Credit that has returned in this round is spent only at its end.
        let is_full = self.in_flight >= window || self.can_send(window) && self.is_busy();
        is_full && self.quiet_ticks <= QUIET_TICKS_MAX + excess / EXCESS_BYTES_PER_TICK
    }

    pub(crate) const fn is_busy(&self) -> bool {
        self.busy_ticks > 0
    }

    pub(crate) const fn mark_busy(&mut self) {
        self.busy_ticks = 3;
    }

    /// Lets a stream continue its turn after a read.
    pub(crate) fn resume(&mut self, stream: StreamId) {
        if let Some(at) = self.reading.iter().position(|one| *one == stream) {
            self.ready.push_front(self.reading.swap_remove(at));
        }
    }
}

/// One link. The end that dialed follows and asks; the other end leads and answers.
#[derive(Debug)]
pub(crate) struct Channel {
    pub(crate) peer: PeerCore,
    pub(crate) outbox: Outbox,
    pub(crate) streams: BTreeMap<StreamId, LogId>,
    /// The tickets of unanswered requests.
    pub(crate) asks: BTreeSet<u64>,
    pub(crate) live: Lane,
    pub(crate) catch_up: Lane,
    ticks_left: usize,
    their_clock: Option<Instant>,
    echoed: Option<Instant>,
}

impl Channel {
    pub(crate) fn new(peer: PeerCore, now: Instant) -> Self {
        let mut outbox = Outbox::default();
        outbox.push(Message::Beat(now, None));
        Self {
            peer,
            outbox,
            streams: BTreeMap::new(),
            asks: BTreeSet::new(),
            live: Lane::default(),
            catch_up: Lane::default(),
            ticks_left: SILENCE_TICKS_MAX,
            their_clock: None,
            echoed: None,
        }
    }

    pub(crate) const fn lane(&mut self, class: Class) -> &mut Lane {
        match class {
            Class::Live => &mut self.live,
            Class::CatchUp => &mut self.catch_up,
        }
    }

    /// Restarts the wait for a frame of about this size.
    pub(crate) fn expect_frame(&mut self, bytes: usize) {
        self.ticks_left = SILENCE_TICKS_MAX + bytes.min(FRAME_BYTES_MAX) / BYTES_PER_TICK_MIN;
    }

    pub(crate) fn handle_beat(&mut self, now: Instant, clock: Instant, echo: Option<Instant>) {
        self.their_clock = Some(clock);
        self.echoed = self.echoed.max(echo.filter(|echo| *echo <= now));
        if echo.is_none() {
            self.outbox.push(Message::Beat(now, Some(clock)));
        }
    }

    /// Sends a beat without an echo, which the peer answers at once.
    pub(crate) fn ask_for_echo(&mut self, now: Instant) {
        self.outbox.push(Message::Beat(now, None));
    }

    /// Whether the peer has confirmed all its streams since this instant.
    pub(crate) fn has_echoed(&self, since: Instant) -> bool {
        self.echoed >= Some(since)
    }

    /// Whether the peer has recently confirmed all its streams. It ends a stream before it echoes a later beat.
    pub(crate) fn has_lease(&self, now: Instant) -> bool {
        debug_assert!(self.echoed <= Some(now), "a peer cannot extend a lease");
        self.echoed.is_some_and(|sent| now < sent.after(LEASE))
    }

    /// Whether frames travel in both directions without delay.
    pub(crate) fn is_prompt(&self, now: Instant) -> bool {
        self.echoed
            .is_some_and(|sent| now < sent.after(ECHO_AGE_MAX))
    }

    /// Sends a beat. Returns false if the peer has been silent for too long.
    pub(crate) fn tick(&mut self, now: Instant) -> bool {
        assert!(self.ticks_left > 0, "a silent link is closed");
        for lane in [&mut self.live, &mut self.catch_up] {
            lane.busy_ticks = lane.busy_ticks.saturating_sub(1);
            lane.quiet_ticks += usize::from(lane.in_flight > 0);
            // A read of a segment that was deleted meanwhile ends without an event.
            for stream in lane.reading.drain(..) {
                lane.ready.push_front(stream);
            }
        }
        self.outbox.push(Message::Beat(now, self.their_clock));
        self.ticks_left -= 1;
        self.ticks_left > 0
    }
}

/// The leader's end of an accepted stream.
#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) broker: BrokerId,
    pub(crate) link: LinkId,
    pub(crate) id: StreamId,
    pub(crate) sent_upto: Offset,
    /// The marks that the follower knows; `None` before it learns that it was accepted.
    pub(crate) told: Option<Marks>,
    /// The lane in which it waits. An entry in the other lane is void.
    pub(crate) queued: Option<Class>,
    /// The bytes of its present turn.
    pub(crate) turn_bytes: usize,
    /// Bytes that producers have appended and that no read has made up for. Catch-up sends as many without a charge.
    pub(crate) owed_bytes: usize,
    /// Whether the follower serves consumers.
    pub(crate) has_readers: bool,
    /// No consumer is referred to the follower before this time.
    pub(crate) shunned_until: Instant,
    in_flight: VecDeque<(Offset, usize, Class)>,
}

impl Stream {
    pub(crate) const fn new(broker: BrokerId, link: LinkId, id: StreamId, from: Offset) -> Self {
        Self {
            broker,
            link,
            id,
            sent_upto: from,
            told: None,
            queued: None,
            turn_bytes: 0,
            owed_bytes: 0,
            has_readers: false,
            shunned_until: Instant::ZERO,
            in_flight: VecDeque::new(),
        }
    }

    /// Takes credit for the records up to an offset. Returns the bytes by which they gain on the producers.
    pub(crate) fn charge(
        &mut self,
        channel: &mut Channel,
        class: Class,
        upto: Offset,
        bytes: usize,
    ) -> usize {
        debug_assert!(self.queued == Some(class), "a stream sends in its own lane");
        assert!(upto > self.sent_upto, "a stream moves forward");
        debug_assert!(self.told.is_some(), "the acceptance precedes the records");
        self.sent_upto = upto;
        self.turn_bytes += bytes;
        self.in_flight.push_back((upto, bytes, class));
        channel.lane(class).in_flight += bytes;
        let owed = bytes.min(self.owed_bytes);
        self.owed_bytes -= owed;
        bytes - owed
    }

    /// Returns the credit for the records below an offset.
    pub(crate) fn refund(&mut self, channel: &mut Channel, stored: Offset) {
        debug_assert_eq!(
            channel.peer.broker, self.broker,
            "credit returns to its link"
        );
        while let Some((_, bytes, class)) =
            self.in_flight.pop_front_if(|(upto, ..)| *upto <= stored)
        {
            let lane = channel.lane(class);
            assert!(lane.in_flight >= bytes, "credit is returned once");
            lane.in_flight -= bytes;
            lane.quiet_ticks = 0;
        }
    }
}
