//! Messages between a broker's session and the controller.
//!
//! Owns: the messages and their bytes.
//! Never: panics or allocates beyond the input on any bytes.
//! Invariants: a clock reading is interpreted only by the process that took it.
//! Source: docs/design/controller.md#sessions.

use bytes::Bytes;
use model::ids::{BrokerId, MetaIndex, ShardId, TopicId, TopicPartition};
use model::offset::Offset;
use model::time::Instant;
use model::wire::{DecodeError, Reader, RecordKind, Writer};

use crate::metadata::codec::replicas::{
    DAMAGES, TP_BYTES, first_version, put_addresses, put_choice, put_optional, put_process,
    put_registration, put_shards, put_tp, second_version, take_addresses, take_choice, take_epoch,
    take_optional, take_process, take_registration, take_shards, take_tp,
};
use crate::metadata::codec::{put_list, take_list};
use crate::metadata::{BrokerEpoch, Registration, Routes};
use crate::ports::LogSummary;

/// Version 1 of these two lacks the backlog at the end.
const HEARTBEAT: RecordKind = RecordKind {
    kind: 1,
    version: 2,
};
const ACK: RecordKind = RecordKind {
    kind: 2,
    version: 2,
};
const HEARTBEAT_1: RecordKind = first_version(1);
const ACK_1: RecordKind = first_version(2);
const REGISTER: RecordKind = second_version(3);
const REGISTER_1: RecordKind = first_version(3);
const REFUSED: RecordKind = first_version(4);
const SUMMARIZE: RecordKind = first_version(5);
const SUMMARIES: RecordKind = first_version(6);
const STRANDED: RecordKind = first_version(7);
const ROUTES: RecordKind = first_version(8);

/// One message between two agents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// To the controller.
    Heartbeat(Heartbeat),
    /// The answer to a heartbeat.
    Ack(Ack),
    /// To the controller. The answer is the entry in the metadata log, or `Refused`.
    Register(Box<Registration>),
    /// The broker id that this process claims belongs to a live process.
    Refused([u8; 16]),
    /// Asks a broker about its logs, with a ticket.
    Summarize(u64, Vec<TopicPartition>),
    /// One core's answer to `Summarize`.
    Summaries(Summaries),
    /// The sender reaches no controller, and asks for routes that are newer than this index.
    Stranded(MetaIndex),
    /// The answer to `Stranded`, if the receiver has newer metadata.
    Routes(Routes),
}

/// A sign of life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Heartbeat {
    /// The sender's process.
    pub incarnation: [u8; 16],
    /// The sender's Raft term.
    pub term: u64,
    /// The sender's clock.
    pub sent: Instant,
    /// The newest [`Ack::stamp`] of this term.
    pub echo: Option<Instant>,
    /// The index of the sender's image.
    pub applied: MetaIndex,
    /// The sender asks to be fenced.
    pub is_stopping: bool,
    /// Cores that are silent or whose disk stalls.
    pub unfit: Vec<ShardId>,
    /// Processes whose link to the sender was reset or refused.
    pub down: Vec<(BrokerId, BrokerEpoch)>,
    /// Records that followers lack in the partitions that the sender leads.
    pub lag: Vec<(BrokerId, u64)>,
    /// Bytes that the moves of those partitions have to copy.
    pub backlog_bytes: u64,
}

/// The answer to a heartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ack {
    /// The receiver's process.
    pub incarnation: [u8; 16],
    /// The controller's Raft term.
    pub term: u64,
    /// The controller's clock.
    pub stamp: Instant,
    /// The end of the lease, on the receiver's clock.
    pub lease: Option<Instant>,
    /// The lease holds for a broker that has applied this index.
    pub index: MetaIndex,
    /// Records that brokers lack in all partitions.
    pub lag: Vec<(BrokerId, u64)>,
    /// Bytes that all moves have to copy.
    pub backlog_bytes: u64,
}

/// The logs of one core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summaries {
    /// The request's ticket.
    pub ticket: u64,
    /// The sender's process.
    pub epoch: BrokerEpoch,
    /// The summaries.
    pub logs: Vec<LogSummary>,
}

impl Message {
    /// Encodes the message.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        match self {
            Self::Heartbeat(beat) => out.record(HEARTBEAT, |out| put_heartbeat(out, beat)),
            Self::Ack(ack) => out.record(ACK, |out| {
                out.raw(&ack.incarnation)
                    .u64(ack.term)
                    .u64(ack.stamp.as_nanos());
                put_optional(out, ack.lease.map(Instant::as_nanos), Writer::u64);
                put_lag(out.u64(ack.index.get()), &ack.lag);
                out.u64(ack.backlog_bytes);
            }),
            Self::Register(new) => out.record(REGISTER, |out| put_registration(out, new)),
            Self::Refused(incarnation) => out.record(REFUSED, |out| {
                out.raw(incarnation);
            }),
            Self::Summarize(ticket, partitions) => out.record(SUMMARIZE, |out| {
                put_list(out.u64(*ticket), partitions, put_tp)
            }),
            Self::Stranded(index) => out.record(STRANDED, |out| {
                out.u64(index.get());
            }),
            Self::Routes(routes) => out.record(ROUTES, |out| put_routes(out, routes)),
            Self::Summaries(all) => out.record(SUMMARIES, |out| {
                put_list(
                    out.u64(all.ticket).u64(all.epoch.get()),
                    &all.logs,
                    put_summary,
                );
            }),
        }
        out.into_bytes()
    }

    /// Decodes a message; `None` for one of a newer release that may be skipped.
    ///
    /// # Errors
    /// The bytes are not a message.
    pub fn decode(bytes: &[u8]) -> Result<Option<Self>, DecodeError> {
        let mut frame = Reader::new(bytes, "controller message");
        let mut record = frame.record()?;
        frame.end()?;
        let from = &mut record.body;
        let message = match record.kind {
            HEARTBEAT | HEARTBEAT_1 => Self::Heartbeat(take_heartbeat(from, record.kind)?),
            ACK | ACK_1 => Self::Ack(Ack {
                incarnation: from.array()?,
                term: from.u64()?,
                stamp: Instant::from_nanos(from.u64()?),
                lease: take_optional(from, Reader::u64)?.map(Instant::from_nanos),
                index: MetaIndex::new(from.u64()?),
                lag: take_lag(from)?,
                backlog_bytes: take_backlog(from, record.kind)?,
            }),
            REGISTER | REGISTER_1 => {
                Self::Register(Box::new(take_registration(from, record.kind)?))
            }
            REFUSED => Self::Refused(from.array()?),
            SUMMARIZE => Self::Summarize(from.u64()?, take_list(from, TP_BYTES, take_tp)?),
            SUMMARIES => Self::Summaries(Summaries {
                ticket: from.u64()?,
                epoch: MetaIndex::new(from.u64()?),
                logs: take_list(from, TP_BYTES, take_summary)?,
            }),
            STRANDED => Self::Stranded(MetaIndex::new(from.u64()?)),
            ROUTES => Self::Routes(take_routes(from)?),
            RecordKind { .. } => return record.skip().map(|()| None),
        };
        from.end()?;
        Ok(Some(message))
    }

    /// The process that the message is meant for, if it is an answer.
    pub(super) const fn addressee(&self) -> Option<[u8; 16]> {
        match self {
            Self::Ack(Ack { incarnation, .. }) | Self::Refused(incarnation) => Some(*incarnation),
            Self::Heartbeat(_)
            | Self::Register(_)
            | Self::Summarize(..)
            | Self::Summaries(_)
            | Self::Stranded(_)
            | Self::Routes(_) => None,
        }
    }
}

/// Adds up the lag of each broker, and leaves out brokers without lag.
pub(super) fn total_lag<'a>(
    parts: impl Iterator<Item = &'a (BrokerId, u64)>,
) -> Vec<(BrokerId, u64)> {
    let mut totals = std::collections::BTreeMap::new();
    for (broker, records) in parts.filter(|(_, records)| *records > 0) {
        let total: &mut u64 = totals.entry(*broker).or_default();
        *total = total.saturating_add(*records);
    }
    totals.into_iter().collect()
}

fn put_heartbeat(out: &mut Writer, beat: &Heartbeat) {
    out.raw(&beat.incarnation)
        .u64(beat.term)
        .u64(beat.sent.as_nanos());
    put_optional(out, beat.echo.map(Instant::as_nanos), Writer::u64);
    put_shards(
        out.u64(beat.applied.get()).flag(beat.is_stopping),
        &beat.unfit,
    );
    put_list(out, &beat.down, put_process);
    put_lag(out, &beat.lag);
    out.u64(beat.backlog_bytes);
}

fn take_heartbeat(from: &mut Reader<'_>, kind: RecordKind) -> Result<Heartbeat, DecodeError> {
    Ok(Heartbeat {
        incarnation: from.array()?,
        term: from.u64()?,
        sent: Instant::from_nanos(from.u64()?),
        echo: take_optional(from, Reader::u64)?.map(Instant::from_nanos),
        applied: MetaIndex::new(from.u64()?),
        is_stopping: from.flag()?,
        unfit: take_shards(from)?,
        down: per_broker(from, take_process)?,
        lag: take_lag(from)?,
        backlog_bytes: take_backlog(from, kind)?,
    })
}

fn take_backlog(from: &mut Reader<'_>, kind: RecordKind) -> Result<u64, DecodeError> {
    if kind.version == 1 { Ok(0) } else { from.u64() }
}

fn put_lag(out: &mut Writer, lag: &[(BrokerId, u64)]) {
    put_list(out, lag, |out, (broker, records)| {
        out.u32(broker.get()).u64(*records);
    });
}

fn take_lag(from: &mut Reader<'_>) -> Result<Vec<(BrokerId, u64)>, DecodeError> {
    per_broker(from, |from| Ok((BrokerId::new(from.u32()?), from.u64()?)))
}

fn per_broker<T>(
    from: &mut Reader<'_>,
    one: fn(&mut Reader<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    let count = from.count(12, crate::metadata::apply::BROKERS_MAX)?;
    (0..count).map(|_| one(from)).collect()
}

pub(super) fn put_summary(out: &mut Writer, log: &LogSummary) {
    put_tp(out, &log.tp);
    put_optional(out, log.last_epoch, |out, epoch| out.u32(epoch.get()));
    out.u64(log.end.get()).u64(log.floor.get());
    put_optional(out, log.damage, |out, damage| {
        put_choice(out, &DAMAGES, &damage)
    });
}

fn take_summary(from: &mut Reader<'_>) -> Result<LogSummary, DecodeError> {
    Ok(LogSummary {
        tp: take_tp(from)?,
        last_epoch: take_optional(from, take_epoch)?,
        end: Offset::new(from.u64()?),
        floor: Offset::new(from.u64()?),
        damage: take_optional(from, |from| take_choice(from, &DAMAGES))?,
    })
}

fn put_routes(out: &mut Writer, routes: &Routes) {
    put_list(out.u64(routes.index.get()), &routes.brokers, put_addresses);
    out.count(routes.leaders.len());
    for (topic, leaders) in &routes.leaders {
        put_list(
            out.raw(topic.as_bytes()),
            leaders,
            |out, (leader, epoch)| {
                put_optional(out, leader.map(BrokerId::get), Writer::u32);
                out.u32(epoch.get());
            },
        );
    }
}

fn take_routes(from: &mut Reader<'_>) -> Result<Routes, DecodeError> {
    let leader = |from: &mut Reader<'_>| {
        Ok((
            take_optional(from, Reader::u32)?.map(BrokerId::new),
            take_epoch(from)?,
        ))
    };
    let topic = |from: &mut Reader<'_>| {
        Ok((
            TopicId::from_bytes(from.array()?),
            take_list(from, 5, leader)?,
        ))
    };
    Ok(Routes {
        index: MetaIndex::new(from.u64()?),
        brokers: per_broker(from, take_addresses)?,
        leaders: take_list(from, 20, topic)?.into_iter().collect(),
    })
}
