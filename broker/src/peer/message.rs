//! The messages between data cores, and the frames that carry them.
//!
//! Owns: their encoding. A frame is a version byte followed by messages.
//! Never: copies a payload; allocates or panics while it decodes.
//! Invariants: every message round-trips; a decoded offset or epoch fits Kafka's wire format.
//! Source: docs/design/replication.md#messages.

use std::collections::VecDeque;

use bytes::Bytes;
use model::ids::{MetaIndex, PartitionId, TopicId, TopicPartition};
use model::offset::{LeaderEpoch, Offset};
use model::time::Instant;
use model::wire::{DecodeError, Reader, Writer};

use super::FRAME_BYTES_MAX;

const VERSION: u8 = 1;

/// The largest payload of a message, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = FRAME_BYTES_MAX - 1_024;

/// A frame grows beyond this many bytes only for a single payload. The receiver can then write one frame while the next
/// one travels.
const FRAME_BYTES_USUAL: usize = 1 << 20;

/// The number of a partition's own log. Other numbers are reserved for logs beside it.
const MAIN_LOG: u8 = 0;

/// One subscription. The follower's core counts them, so a higher number is a later attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

/// A follower's request for a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Subscribe {
    /// The number that later messages use. It stands for the partition and both epochs.
    pub stream: StreamId,
    /// The partition.
    pub tp: TopicPartition,
    /// The leader epoch in the follower's metadata.
    pub leader_epoch: LeaderEpoch,
    /// The follower's registration.
    pub broker_epoch: MetaIndex,
    /// The end of its log.
    pub end: Offset,
    /// The epoch of its last record, if it has one.
    pub last_epoch: Option<LeaderEpoch>,
}

/// The offsets that the two ends of a stream report. They travel as pairs of kind and offset, and unknown kinds are skipped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Marks {
    /// From a follower, the end of what it has stored. From a leader, the high watermark.
    pub stored: Offset,
    /// The end of what a follower has on its device.
    pub flushed: Offset,
    /// The durable log start.
    pub start: Offset,
    /// From a follower, how far it has compacted. From a leader, how far all replicas have.
    pub cleaned: Offset,
    /// From a leader, the offset below which its log may lack tombstones and markers.
    pub purged: Offset,
}

/// A request for some batches of another replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pull {
    /// The partition.
    pub tp: TopicPartition,
    /// The first batch must hold this offset.
    pub from: Offset,
    /// The other replica must have compacted its log up to this offset.
    pub clean_upto: Offset,
    /// For a comparison, the epoch that the other replica must lead.
    pub leader_epoch: Option<LeaderEpoch>,
}

/// The answer to a [`Pull`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Pulled {
    /// Whole batches.
    Batches(Bytes),
    /// The offset is in a hole of this replica too.
    Lacking,
    /// This replica cannot answer now.
    Later,
}

/// One message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// A sign of life: the sender's clock, and the last clock that it received.
    Beat(Instant, Option<Instant>),
    /// The next frame has about this many bytes, so it may take long.
    Expect(u32),
    /// A follower opens a stream.
    Subscribe(Subscribe),
    /// A follower reports its progress, which also returns credit.
    Ack(StreamId, Marks),
    /// A follower ends a stream.
    Leave(StreamId, TopicPartition),
    /// A follower says what became of a consumer in its rack.
    Readers(StreamId, Readers),
    /// A deposed leader has sent its successor every record that it acknowledged, and ends the stream.
    Relieve(StreamId),
    /// A leader speaks on a stream.
    Feed(StreamId, Feed),
    /// A request with its ticket.
    Ask(u64, Bytes),
    /// The response to the request with this ticket.
    Answer(u64, Bytes),
    /// A read of the other replica's log, with its ticket.
    Pull(u64, Pull),
    /// The answer to the pull with this ticket.
    Pulled(u64, Pulled),
}

/// What a follower does with the consumers in its rack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readers {
    /// It serves one, so it needs each new watermark at once.
    Served,
    /// It has sent one back, so the leader should refer none to it for a while.
    SentBack,
}

/// A leader's message on a stream. The last three end the stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Feed {
    /// The leader's marks. The first such message accepts the subscription.
    Marks(Marks),
    /// Records.
    Append {
        /// The offset at which the follower's log must end.
        from: Offset,
        /// The high watermark.
        high: Offset,
        /// Whole batches.
        batches: Bytes,
    },
    /// The logs differ: the newest epoch that they may share, and its end in the leader's log.
    Diverging(LeaderEpoch, Offset),
    /// The follower must begin again at this offset, with this state of the producers.
    StartOver(Offset, Bytes),
    /// The leader has no records up to this offset, which belong to this epoch.
    Gap(LeaderEpoch, Offset),
}

mod kind {
    pub(super) const BEAT: u8 = 1;
    pub(super) const EXPECT: u8 = 2;
    pub(super) const SUBSCRIBE: u8 = 3;
    pub(super) const ACK: u8 = 4;
    pub(super) const LEAVE: u8 = 5;
    pub(super) const ASK: u8 = 6;
    pub(super) const ANSWER: u8 = 7;
    pub(super) const MARKS: u8 = 8;
    pub(super) const APPEND: u8 = 9;
    pub(super) const DIVERGING: u8 = 10;
    pub(super) const START_OVER: u8 = 11;
    pub(super) const GAP: u8 = 12;
    pub(super) const PULL: u8 = 13;
    pub(super) const BATCHES: u8 = 14;
    pub(super) const LACKING: u8 = 15;
    pub(super) const LATER: u8 = 16;

    pub(super) const READERS: u8 = 20;
    pub(super) const RELIEVE: u8 = 21;
}

/// The frames that wait for the end of the round.
#[derive(Debug, Default)]
pub struct Outbox {
    fields: Writer,
    /// Each payload with its position among the fields.
    payloads: Vec<(usize, Bytes)>,
    payload_bytes: usize,
    sealed: VecDeque<Vec<Bytes>>,
}

impl Outbox {
    /// Adds a message.
    ///
    /// # Panics
    /// If its payload is larger than [`PAYLOAD_BYTES_MAX`].
    pub fn push(&mut self, message: Message) {
        match message {
            Message::Beat(clock, echo) => {
                let out = self.begin(kind::BEAT, 0).u64(clock.as_nanos());
                out.flag(echo.is_some())
                    .u64(echo.unwrap_or_default().as_nanos());
            }
            Message::Expect(bytes) => {
                self.begin(kind::EXPECT, 0).u32(bytes);
            }
            Message::Subscribe(one) => {
                let out = self.begin(kind::SUBSCRIBE, 0).u64(one.stream.0);
                put_log(out, one.tp);
                out.u32(one.leader_epoch.get()).u64(one.broker_epoch.get());
                out.u64(one.end.get()).flag(one.last_epoch.is_some());
                out.u32(one.last_epoch.unwrap_or_default().get());
            }
            Message::Ack(stream, marks) => put_marks(self.begin(kind::ACK, 0).u64(stream.0), marks),
            Message::Leave(stream, tp) => put_log(self.begin(kind::LEAVE, 0).u64(stream.0), tp),
            Message::Readers(stream, readers) => {
                self.begin(kind::READERS, 0)
                    .u64(stream.0)
                    .flag(readers == Readers::Served);
            }
            Message::Relieve(stream) => {
                self.begin(kind::RELIEVE, 0).u64(stream.0);
            }
            Message::Feed(stream, feed) => self.push_feed(stream, feed),
            Message::Ask(ticket, body) => self.carry(kind::ASK, &[ticket], &[body]),
            Message::Answer(ticket, body) => self.carry(kind::ANSWER, &[ticket], &[body]),
            Message::Pull(ticket, pull) => {
                let out = self.begin(kind::PULL, 0).u64(ticket);
                put_log(out, pull.tp);
                out.u64(pull.from.get()).u64(pull.clean_upto.get());
                out.flag(pull.leader_epoch.is_some())
                    .u32(pull.leader_epoch.unwrap_or_default().get());
            }
            Message::Pulled(ticket, Pulled::Batches(batches)) => {
                self.carry(kind::BATCHES, &[ticket], &[batches]);
            }
            Message::Pulled(ticket, Pulled::Lacking) => {
                self.begin(kind::LACKING, 0).u64(ticket);
            }
            Message::Pulled(ticket, Pulled::Later) => {
                self.begin(kind::LATER, 0).u64(ticket);
            }
        }
    }

    /// Adds a [`Feed::Append`] whose batches lie in several buffers.
    pub fn push_append(
        &mut self,
        stream: StreamId,
        (from, high): (Offset, Offset),
        batches: &[Bytes],
    ) {
        self.carry(kind::APPEND, &[stream.0, from.get(), high.get()], batches);
    }

    /// Takes the chunks of the oldest frame.
    pub fn poll_frame(&mut self) -> Option<Vec<Bytes>> {
        self.seal();
        self.sealed.pop_front()
    }

    fn push_feed(&mut self, stream: StreamId, feed: Feed) {
        match feed {
            Feed::Marks(marks) => put_marks(self.begin(kind::MARKS, 0).u64(stream.0), marks),
            Feed::Append {
                from,
                high,
                batches,
            } => self.push_append(stream, (from, high), &[batches]),
            Feed::Diverging(epoch, end) => {
                let out = self.begin(kind::DIVERGING, 0).u64(stream.0);
                out.u32(epoch.get()).u64(end.get());
            }
            Feed::StartOver(start, producers) => {
                self.carry(kind::START_OVER, &[stream.0, start.get()], &[producers]);
            }
            Feed::Gap(epoch, upto) => {
                let out = self.begin(kind::GAP, 0).u64(stream.0);
                out.u32(epoch.get()).u64(upto.get());
            }
        }
    }

    fn carry(&mut self, kind: u8, numbers: &[u64], pieces: &[Bytes]) {
        let bytes: usize = pieces.iter().map(Bytes::len).sum();
        assert!(bytes <= PAYLOAD_BYTES_MAX, "a payload fits a frame");
        if bytes > FRAME_BYTES_USUAL {
            self.begin(kind::EXPECT, 0).count(bytes);
        }
        let out = self.begin(kind, bytes);
        for number in numbers {
            out.u64(*number);
        }
        let at = out.count(bytes).len();
        let pieces = pieces.iter().filter(|piece| !piece.is_empty());
        self.payloads
            .extend(pieces.map(|piece| (at, piece.clone())));
        self.payload_bytes += bytes;
    }

    fn begin(&mut self, kind: u8, payload_bytes: usize) -> &mut Writer {
        if self.fields.len() + self.payload_bytes + payload_bytes > FRAME_BYTES_USUAL {
            self.seal();
        }
        if self.fields.is_empty() {
            debug_assert!(self.payloads.is_empty(), "a payload follows its fields");
            self.fields.u8(VERSION);
        }
        self.fields.u8(kind)
    }

    fn seal(&mut self) {
        if self.fields.is_empty() {
            return;
        }
        assert!(
            self.fields.len() + self.payload_bytes <= FRAME_BYTES_MAX,
            "a link takes the frame"
        );
        let fields = Bytes::copy_from_slice(self.fields.as_slice());
        let mut chunks = Vec::with_capacity(2 * self.payloads.len() + 1);
        let mut done = 0;
        for (at, payload) in self.payloads.drain(..) {
            debug_assert!(at >= done, "payloads are in order");
            chunks.extend((at > done).then(|| fields.slice(done..at)));
            chunks.push(payload);
            done = at;
        }
        chunks.extend((done < fields.len()).then(|| fields.slice(done..)));
        self.sealed.push_back(chunks);
        self.fields.clear();
        self.payload_bytes = 0;
    }
}

fn put_log(out: &mut Writer, tp: TopicPartition) {
    out.raw(tp.topic.as_bytes())
        .u32(tp.partition.get())
        .u8(MAIN_LOG);
}

fn put_marks(out: &mut Writer, marks: Marks) {
    // Only a compacted log has the last one.
    let count = 4 + u8::from(marks.purged > Offset::ZERO);
    out.u8(count);
    let all = [
        marks.stored,
        marks.flushed,
        marks.start,
        marks.cleaned,
        marks.purged,
    ];
    for (kind, offset) in (0..count).zip(all) {
        out.u8(kind).u64(offset.get());
    }
}

/// The messages of a received frame. The first error ends the iteration.
#[derive(Debug)]
pub struct Frame<'a> {
    bytes: &'a Bytes,
    reader: Reader<'a>,
}

impl<'a> Frame<'a> {
    /// Begins to decode a frame.
    #[must_use]
    pub fn open(bytes: &'a Bytes) -> Self {
        let reader = Reader::new(bytes, "a replication frame");
        Self { bytes, reader }
    }

    fn message(&mut self) -> Result<Message, DecodeError> {
        if self.reader.remaining() == self.bytes.len() {
            self.constant(VERSION, "protocol version")?;
        }
        Ok(match self.reader.u8()? {
            kind::BEAT => {
                let clock = Instant::from_nanos(self.reader.u64()?);
                let echo = self.reader.flag()?.then_some(self.reader.u64()?);
                Message::Beat(clock, echo.map(Instant::from_nanos))
            }
            kind::EXPECT => Message::Expect(self.reader.u32()?),
            kind::SUBSCRIBE => Message::Subscribe(Subscribe {
                stream: StreamId(self.reader.u64()?),
                tp: self.log()?,
                leader_epoch: self.epoch()?,
                broker_epoch: MetaIndex::new(self.reader.u64()?),
                end: self.offset()?,
                last_epoch: self.reader.flag()?.then_some(self.epoch()?),
            }),
            kind::ACK => Message::Ack(StreamId(self.reader.u64()?), self.marks()?),
            kind::LEAVE => Message::Leave(StreamId(self.reader.u64()?), self.log()?),
            kind::READERS => Message::Readers(
                StreamId(self.reader.u64()?),
                if self.reader.flag()? {
                    Readers::Served
                } else {
                    Readers::SentBack
                },
            ),
            kind::RELIEVE => Message::Relieve(StreamId(self.reader.u64()?)),
            kind::ASK => Message::Ask(self.reader.u64()?, self.payload()?),
            kind::ANSWER => Message::Answer(self.reader.u64()?, self.payload()?),
            kind::PULL => Message::Pull(
                self.reader.u64()?,
                Pull {
                    tp: self.log()?,
                    from: self.offset()?,
                    clean_upto: self.offset()?,
                    leader_epoch: self.reader.flag()?.then_some(self.epoch()?),
                },
            ),
            kind::BATCHES => Message::Pulled(self.reader.u64()?, Pulled::Batches(self.payload()?)),
            kind::LACKING => Message::Pulled(self.reader.u64()?, Pulled::Lacking),
            kind::LATER => Message::Pulled(self.reader.u64()?, Pulled::Later),
            other => Message::Feed(StreamId(self.reader.u64()?), self.feed(other)?),
        })
    }

    fn feed(&mut self, kind: u8) -> Result<Feed, DecodeError> {
        Ok(match kind {
            kind::MARKS => Feed::Marks(self.marks()?),
            kind::APPEND => Feed::Append {
                from: self.offset()?,
                high: self.offset()?,
                batches: self.payload()?,
            },
            kind::DIVERGING => Feed::Diverging(self.epoch()?, self.offset()?),
            kind::START_OVER => Feed::StartOver(self.offset()?, self.payload()?),
            kind::GAP => Feed::Gap(self.epoch()?, self.offset()?),
            other => return Err(illegal("kind of message", other.into())),
        })
    }

    fn marks(&mut self) -> Result<Marks, DecodeError> {
        let mut known = [Offset::ZERO; 5];
        for _ in 0..self.reader.u8()? {
            let (kind, offset) = (self.reader.u8()?, self.offset()?);
            if let Some(mark) = known.get_mut(usize::from(kind)) {
                *mark = offset;
            }
        }
        let [stored, flushed, start, cleaned, purged] = known;
        Ok(Marks {
            stored,
            flushed,
            start,
            cleaned,
            purged,
        })
    }

    fn log(&mut self) -> Result<TopicPartition, DecodeError> {
        let topic = TopicId::from_bytes(self.reader.array()?);
        let partition = PartitionId::new(self.reader.u32()?);
        self.constant(MAIN_LOG, "log of a partition")?;
        Ok(TopicPartition { topic, partition })
    }

    fn constant(&mut self, wanted: u8, what: &'static str) -> Result<(), DecodeError> {
        match self.reader.u8()? {
            found if found == wanted => Ok(()),
            found => Err(illegal(what, found.into())),
        }
    }

    fn offset(&mut self) -> Result<Offset, DecodeError> {
        let value = self.reader.u64()?;
        Offset::from_wire(value.cast_signed()).ok_or(illegal("offset", value))
    }

    fn epoch(&mut self) -> Result<LeaderEpoch, DecodeError> {
        let value = self.reader.u32()?;
        LeaderEpoch::from_wire(value.cast_signed()).ok_or(illegal("leader epoch", value.into()))
    }

    fn payload(&mut self) -> Result<Bytes, DecodeError> {
        Ok(self.bytes.slice_ref(self.reader.bytes(PAYLOAD_BYTES_MAX)?))
    }
}

impl Iterator for Frame<'_> {
    type Item = Result<Message, DecodeError>;

    fn next(&mut self) -> Option<Self::Item> {
        let before = self.reader.remaining();
        let message = (before > 0).then(|| self.message())?;
        if message.is_err() {
            self.reader = Reader::new(&[], "");
        }
        debug_assert!(self.reader.remaining() < before, "decoding ends");
        Some(message)
    }
}

const fn illegal(what: &'static str, value: u64) -> DecodeError {
    DecodeError::Illegal { what, value }
}
