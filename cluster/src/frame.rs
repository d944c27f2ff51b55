//! The frames of a control link.
//!
//! Owns: their kinds and bytes.
//! Never: panics or allocates beyond the input on any bytes; looks inside the messages that it carries.
//! Invariants: every frame round-trips; the first frame in each direction is a hello.
//! Source: docs/design/metadata.md#control-links.

use bytes::Bytes;
use model::ids::BrokerId;
use model::wire::{DecodeError, Reader, Writer};
use raft_host::Position;
use raft_host::limits::{LEARNERS_MAX, VOTERS_MAX};

use crate::limits::{ADDRESS_BYTES_MAX, FRAME_BYTES_MAX};

const VERSION: u8 = 1;

/// Introduces a process. Its layout never changes, so that a release of any age can be told why it is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The Raft id of its directory.
    pub raft_id: u64,
    /// Differs per start.
    pub incarnation: [u8; 16],
    /// The sequence of the hard state that it started from.
    pub first_sequence: u64,
    /// The address of its peer listener.
    pub address: Option<String>,
    /// The highest feature level of its release.
    pub highest_level: u16,
}

/// Shows that a link works in both directions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ping {
    /// The sender's clock, nanoseconds.
    pub stamp: u64,
    /// The last stamp that the sender received on this link.
    pub echo: u64,
    /// The sequence of the sender's durable hard state.
    pub sequence: u64,
    /// The leader and its address, for a node whose image is too old to know them.
    pub leader: Option<(BrokerId, String)>,
    /// From the leader: the Raft id and the last index of each replica.
    pub progress: Vec<(u64, u64)>,
    /// For each of those, the milliseconds since the leader heard from it and since it was caught up; `u64::MAX` for never.
    /// A ping may end before this list.
    pub ages: Vec<(u64, u64)>,
}

/// Why a process must stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Verdict {
    /// Its Raft id is no longer a member.
    #[error(
        "another data directory has joined with this broker id, so this one no longer belongs to the cluster; \
             to use this machine again, join with an empty directory and a token from `rapidmq cluster invite`"
    )]
    Replaced = 1,
    /// It has lost durable state.
    #[error(
        "the data directory is an older copy, or its disk has lost writes, so it may have forgotten votes and records; \
             start with an empty directory, the same --broker-id, and --join with a token from `rapidmq cluster invite`"
    )]
    RolledBack = 2,
    /// Another process runs with its Raft id.
    #[error(
        "this broker id is alive elsewhere, so the data directory is a copy; \
             to add a broker, join with an empty directory and a token from `rapidmq cluster invite`"
    )]
    Duplicate = 3,
    /// Its broker is no longer a member.
    #[error(
        "it was decommissioned, and its partitions have moved to other brokers; \
             to use this machine again, join with an empty directory and a token from `rapidmq cluster invite`"
    )]
    Removed = 4,
    /// The cluster was recovered without this state of the directory.
    #[error(
        "the cluster was recovered after the loss of its quorum, and this data directory is from before that; \
             if it is a survivor in the plan, run `rapidmq cluster recover` on it; otherwise keep it for its records, \
             and join with an empty directory and a token from `rapidmq cluster invite`"
    )]
    Superseded = 5,
}

/// Why a forwarded proposal was not put into the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decline {
    /// The receiver does not lead.
    NotLeader = 1,
    /// Too many proposals wait.
    Busy = 2,
    /// The leader's disk is full.
    NoRoom = 3,
    /// The leader cannot decode the command.
    Unreadable = 4,
    /// It would replace a broker that is connected to the leader.
    Alive = 5,
}

/// One frame.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The first frame.
    Hello(Hello),
    /// A sign of life.
    Ping(Ping),
    /// The sender closes the link on purpose, so the end is no evidence of a crash.
    Bye,
    /// The receiver must stop.
    Expel(Verdict),
    /// Answers a hello: the cluster is at this feature level, which the receiver lacks.
    Level(u16),
    /// A Raft message.
    Raft(Bytes),
    /// A part of a Raft message with a snapshot.
    Chunk {
        /// Whether it begins a message, which replaces an unfinished one.
        is_first: bool,
        /// Whether it ends the message.
        is_last: bool,
        /// The part.
        bytes: Bytes,
    },
    /// Acknowledges one chunk.
    ChunkTaken,
    /// A command for the leader, with the sender's ticket.
    Propose(u64, Bytes),
    /// The proposal with this ticket is in the leader's log. This precedes the append that carries it.
    Placed(u64, Position),
    /// The proposal with this ticket was dropped.
    Declined(u64, Decline),
    /// A message between a broker and the controller.
    Agent(Bytes),
}

impl Frame {
    /// The bytes of the frame.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(VERSION);
        match self {
            Self::Hello(hello) => hello.put(out.u8(1)),
            Self::Ping(ping) => ping.put(out.u8(2)),
            Self::Bye => out.u8(3),
            Self::Expel(verdict) => out.u8(4).u8(*verdict as u8),
            Self::Raft(bytes) => out.u8(5).bytes(bytes),
            Self::Chunk {
                is_first,
                is_last,
                bytes,
            } => out.u8(6).flag(*is_first).flag(*is_last).bytes(bytes),
            Self::ChunkTaken => out.u8(7),
            Self::Propose(ticket, bytes) => out.u8(8).u64(*ticket).bytes(bytes),
            Self::Placed(ticket, at) => out.u8(9).u64(*ticket).u64(at.index).u64(at.term),
            Self::Declined(ticket, why) => out.u8(10).u64(*ticket).u8(*why as u8),
            Self::Agent(bytes) => out.u8(11).bytes(bytes),
            Self::Level(level) => out.u8(12).u16(*level),
        };
        out.into_bytes()
    }

    /// Reads a frame.
    ///
    /// # Errors
    /// The bytes are not a frame of this version, or they break a bound.
    pub fn decode(bytes: &Bytes) -> Result<Self, DecodeError> {
        let from = &mut Reader::new(bytes, "control frame");
        let carried = |from: &mut Reader<'_>| {
            from.bytes(FRAME_BYTES_MAX)
                .map(|part| bytes.slice_ref(part))
        };
        let frame = match (from.u8()?, from.u8()?) {
            (VERSION, 1) => Self::Hello(Hello::take(from)?),
            (VERSION, 2) => Self::Ping(Ping::take(from)?),
            (VERSION, 3) => Self::Bye,
            (VERSION, 4) => Self::Expel(take_reason(
                from,
                &[
                    Verdict::Replaced,
                    Verdict::RolledBack,
                    Verdict::Duplicate,
                    Verdict::Removed,
                    Verdict::Superseded,
                ],
            )?),
            (VERSION, 5) => Self::Raft(carried(from)?),
            (VERSION, 6) => Self::Chunk {
                is_first: from.flag()?,
                is_last: from.flag()?,
                bytes: carried(from)?,
            },
            (VERSION, 7) => Self::ChunkTaken,
            (VERSION, 8) => Self::Propose(from.u64()?, carried(from)?),
            (VERSION, 9) => Self::Placed(
                from.u64()?,
                Position {
                    index: from.u64()?,
                    term: from.u64()?,
                },
            ),
            (VERSION, 10) => {
                let all = [
                    Decline::NotLeader,
                    Decline::Busy,
                    Decline::NoRoom,
                    Decline::Unreadable,
                    Decline::Alive,
                ];
                Self::Declined(from.u64()?, take_reason(from, &all)?)
            }
            (VERSION, 11) => Self::Agent(carried(from)?),
            (VERSION, 12) => Self::Level(from.u16()?),
            (version, kind) => return Err(DecodeError::UnknownMandatory { kind, version }),
        };
        from.end().map(|()| frame)
    }
}

impl Hello {
    fn put<'a>(&self, out: &'a mut Writer) -> &'a mut Writer {
        out.optional_text(self.address.as_deref());
        out.u64(self.raft_id)
            .raw(&self.incarnation)
            .u64(self.first_sequence)
            .u16(self.highest_level)
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            address: from.optional_text(ADDRESS_BYTES_MAX)?.map(str::to_owned),
            raft_id: from.u64()?,
            incarnation: from.array()?,
            first_sequence: from.u64()?,
            highest_level: from.u16()?,
        })
    }
}

impl Ping {
    fn put<'a>(&self, out: &'a mut Writer) -> &'a mut Writer {
        out.u64(self.stamp)
            .u64(self.echo)
            .u64(self.sequence)
            .flag(self.leader.is_some());
        if let Some((broker, address)) = &self.leader {
            out.u32(broker.get()).text(address);
        }
        out.count(self.progress.len());
        for (node, last_index) in &self.progress {
            out.u64(*node).u64(*last_index);
        }
        for (heard, caught_up) in &self.ages {
            out.u64(*heard).u64(*caught_up);
        }
        out
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut ping = Self {
            stamp: from.u64()?,
            echo: from.u64()?,
            sequence: from.u64()?,
            ..Self::default()
        };
        if from.flag()? {
            ping.leader = Some((
                BrokerId::new(from.u32()?),
                from.text(ADDRESS_BYTES_MAX)?.to_owned(),
            ));
        }
        for _ in 0..from.count(16, LEARNERS_MAX + 2 * VOTERS_MAX)? {
            ping.progress.push((from.u64()?, from.u64()?));
        }
        if from.remaining() > 0 {
            for _ in &ping.progress {
                ping.ages.push((from.u64()?, from.u64()?));
            }
        }
        Ok(ping)
    }
}

/// Reads one of `all`, which are numbered from one.
fn take_reason<T: Copy>(from: &mut Reader<'_>, all: &[T]) -> Result<T, DecodeError> {
    let number = from.u8()?;
    let found = usize::from(number)
        .checked_sub(1)
        .and_then(|at| all.get(at));
    found.copied().ok_or(DecodeError::Illegal {
        what: "reason",
        value: number.into(),
    })
}
