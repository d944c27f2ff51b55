//! The records of queues in the side log.
//!
//! Owns: their keys and values, and the rebuilding of windows, lanes and editions from them.
//! Never: writes a lock: a locked record is stored as it was before its delivery.
//! Invariants: slot 0 holds a snapshot, and each later slot one update after it. So compaction keeps the newest snapshot with
//! all its updates, and older updates only before it. Decoding never panics, and allocates in proportion to its input.
//! Source: docs/format.md#side-log-records, docs/design/queues.md#durability.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::queue::QueueCounters;
use bytes::Bytes;
use model::limits::priority::{EDITIONS_MAX, LEVELS_MAX, RULES_BYTES_MAX};
use model::limits::queue::{NAME_BYTES_MAX, WHY_BYTES_MAX};
use model::offset::{LeaderEpoch, Offset};
use model::priority::Scheme;
use model::time::Now;
use model::wire::{DecodeError, Reader, Writer};

use super::chart::Edition;
use super::lanes::{Lane, Lanes};
use super::window::{Letter, Phase, Reason, Span, State, Window};

/// The first byte of a queue's key. Records of other kinds are left to their owners.
const KIND: u8 = 1;
/// The first byte of a value.
const VERSION: u8 = 1;
/// The same for a queue with lanes. Its runs have levels.
const VERSION_WITH_LANES: u8 = 2;
/// A byte of the key that is always 0: one record holds all levels, so that they change together.
const LEVEL: u8 = 0;
/// The key of the partition's editions of levels and rules.
pub(super) const EDITIONS_KEY: &[u8] = &[2];
/// Bytes of the shortest run.
const RUN_BYTES_MIN: usize = 20;

/// An epoch of the partition's log, and its first offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Epoch {
    pub(super) number: LeaderEpoch,
    pub(super) start: Offset,
}

/// A queue as the side log knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stored {
    pub(super) window: Window,
    pub(super) lanes: Option<Box<Lanes>>,
    pub(super) counters: QueueCounters,
    /// The epoch of the newest record.
    pub(super) epoch: Epoch,
}

/// The queues of a side log that is being read.
#[derive(Debug, Default)]
pub struct Replay {
    /// Each group with its queue, unless that was deleted, and the highest slot that has a value.
    pub(super) groups: BTreeMap<Arc<str>, (Option<Stored>, u16)>,
    pub(super) editions: Vec<Edition>,
}

pub(super) fn key(group: &str, slot: u16) -> Bytes {
    debug_assert!(group.len() <= NAME_BYTES_MAX, "a load takes the key");
    let mut out = Writer::new();
    out.u8(KIND).text(group).u8(LEVEL).u16(slot);
    out.into_bytes()
}

/// The start, the counters, the states of some runs, and all lanes.
pub(super) fn value(
    now: Now,
    (epoch, start): (Epoch, Offset),
    counters: &QueueCounters,
    (runs, lanes): (&[(Span, &State)], Option<&Lanes>),
) -> Bytes {
    debug_assert!(
        runs.iter().all(|(span, _)| span.start >= start),
        "only the window has runs"
    );
    let mut out = Writer::with_capacity(112 + runs.len() * RUN_BYTES_MIN);
    out.u8(lanes.map_or(VERSION, |_| VERSION_WITH_LANES))
        .u32(epoch.number.get())
        .u64(epoch.start.get());
    out.i64(now.wall.as_millis()).u64(start.get());
    let mut counters = *counters;
    for counter in each(&mut counters) {
        out.u64(*counter);
    }
    out.count(runs.len());
    for (span, state) in runs {
        put_state(out.u64(span.start.get()).u64(span.end.get()), now, state);
        if lanes.is_some() {
            out.u8(state.level);
        }
    }
    lanes.inspect(|lanes| put_lanes(&mut out, lanes));
    out.into_bytes()
}

/// The levels and rules of a partition, each with the offset from which they hold.
pub(super) fn editions(editions: &[Edition]) -> Bytes {
    debug_assert!(editions.len() <= EDITIONS_MAX, "a load takes them");
    let mut out = Writer::new();
    out.u8(VERSION).count(editions.len());
    for (from, scheme) in editions {
        out.u64(from.get()).u8(scheme.levels()).text(scheme.text());
    }
    out.into_bytes()
}

/// The counters in the order of the format.
pub(super) const fn each(counters: &mut QueueCounters) -> [&mut u64; 9] {
    let QueueCounters {
        accepted,
        released,
        rejected,
        exhausted,
        expired,
        dead_lettered,
        retention_lost,
        skipped,
        requeued,
    } = counters;
    [
        accepted,
        released,
        rejected,
        exhausted,
        expired,
        dead_lettered,
        retention_lost,
        skipped,
        requeued,
    ]
}

impl Replay {
    /// Applies one record of the side log, in log order.
    ///
    /// # Errors
    /// It is a queue's record that this build cannot read.
    pub fn apply(&mut self, now: Now, key: &[u8], value: Option<&[u8]>) -> Result<(), DecodeError> {
        if key == EDITIONS_KEY {
            self.editions = take_editions(value.unwrap_or_default())?;
        }
        let Some(key) = key.strip_prefix(&[KIND]) else {
            return Ok(());
        };
        let mut key = Reader::new(key, "key of a queue");
        let (group, level, slot) = (key.text(NAME_BYTES_MAX)?, key.u8()?, key.u16()?);
        key.end()?;
        if level != LEVEL {
            return Err(illegal("priority level", level.into()));
        }
        let Some(value) = value else {
            // The tombstones of all slots are in one batch.
            self.groups.remove(group);
            return Ok(());
        };
        let (stored, slots) = self.groups.entry(group.into()).or_default();
        *slots = slot.max(*slots);
        let window = match (slot, stored.take()) {
            (0, _) => None,
            (_, Some(stored)) => Some(stored.window),
            // Compaction has removed its snapshot, so a newer one follows.
            (_, None) => return Ok(()),
        };
        *stored = Some(take_value(now, value, window)?);
        Ok(())
    }
}

fn put_state(out: &mut Writer, now: Now, state: &State) {
    debug_assert!(
        state.lock().is_none() || state.deliveries > 0,
        "a lock counts as a delivery"
    );
    let deliveries = state.deliveries - u16::from(state.lock().is_some());
    out.u16(deliveries).flag(state.is_revived);
    match &state.phase {
        Phase::Ready | Phase::Damaged(_) | Phase::Locked(_) => _ = out.u8(0),
        Phase::Resting(until) => {
            let left_ms = until.since(now.instant).as_nanos().div_ceil(1_000_000);
            out.u8(1).u32(u32::try_from(left_ms).unwrap_or(u32::MAX));
        }
        Phase::Finished => _ = out.u8(2),
        Phase::Leaving(letter) => {
            let reason = match letter.reason {
                Reason::Rejected => 0,
                Reason::Attempts => 1,
                Reason::Expired => 2,
            };
            out.u8(3).u8(reason).i64(letter.at_ms);
            out.optional_text(letter.why.as_deref());
            out.optional_text(letter.client.as_deref());
        }
    }
}

fn put_lanes(out: &mut Writer, lanes: &Lanes) {
    debug_assert!(lanes.each.len() <= LEVELS_MAX, "a load takes them");
    out.u64(lanes.sorted.get()).count(lanes.each.len());
    for lane in &lanes.each {
        let open: Vec<_> = lane.open_in(Offset::ZERO..lanes.sorted).collect();
        let doubt = lane
            .recount
            .map_or(0, |recount| 1 + u8::from(recount.is_loss));
        out.u64(lane.waiting).u8(doubt).count(open.len());
        for span in open {
            out.u64(span.start.get()).u64(span.end.get());
        }
    }
}

fn take_lanes(from: &mut Reader<'_>) -> Result<Box<Lanes>, DecodeError> {
    let mut lanes = Lanes::new(take_offset(from)?);
    for _ in 0..from.count(13, LEVELS_MAX)? {
        let mut lane = Lane::new(lanes.sorted);
        lane.waiting = from.u64()?.min(lanes.sorted.get());
        match from.u8()? {
            0 => {}
            doubt @ (1 | 2) => lane.doubt().is_loss = doubt == 2,
            other => return Err(illegal("doubt of a lane", other.into())),
        }
        for _ in 0..from.count(16, usize::MAX)? {
            let span = take_offset(from)?..take_offset(from)?.min(lanes.sorted);
            lane.window.put(span, State::UNTOUCHED);
        }
        debug_assert!(
            lane.window.frontier() <= lanes.sorted,
            "a lane passes only what was sorted"
        );
        lanes.each.push(lane);
    }
    Ok(Box::new(lanes))
}

fn take_editions(bytes: &[u8]) -> Result<Vec<Edition>, DecodeError> {
    let mut from = Reader::new(bytes, "priorities of a partition");
    let version = from.u8()?;
    if version != VERSION {
        return Err(illegal(
            "version of a partition's priorities",
            version.into(),
        ));
    }
    let mut editions: Vec<Edition> = Vec::new();
    for _ in 0..from.count(13, EDITIONS_MAX)? {
        let (first, levels) = (take_offset(&mut from)?, from.u8()?);
        let scheme = Scheme::parse(levels, from.text(RULES_BYTES_MAX)?).ok();
        let scheme = scheme.filter(|_| editions.last().is_none_or(|(last, _)| *last < first));
        editions.push((
            first,
            scheme.ok_or(illegal("priorities from offset", first.get()))?,
        ));
    }
    from.end()?;
    Ok(editions)
}

fn take_value(now: Now, bytes: &[u8], window: Option<Window>) -> Result<Stored, DecodeError> {
    let mut from = Reader::new(bytes, "state of a queue");
    let version = from.u8()?;
    let has_lanes = version == VERSION_WITH_LANES;
    if version != VERSION && !has_lanes {
        return Err(illegal("version of a queue's state", version.into()));
    }
    let epoch = Epoch {
        number: LeaderEpoch::new(from.u32()?),
        start: take_offset(&mut from)?,
    };
    // A clock that was set back does not lengthen a pause.
    let age_ms = now
        .wall
        .as_millis()
        .saturating_sub(from.i64()?)
        .max(0)
        .cast_unsigned();
    let start = take_offset(&mut from)?;
    let mut counters = QueueCounters::default();
    for counter in each(&mut counters) {
        *counter = from.u64()?.min(Offset::MAX.get());
    }
    let mut window = window.unwrap_or_else(|| Window::new(start));
    window.put(window.start()..start, State::FINISHED);
    for _ in 0..from.count(RUN_BYTES_MIN, usize::MAX)? {
        let span = take_offset(&mut from)?..take_offset(&mut from)?;
        let mut state = take_state(&mut from, now, age_ms)?;
        state.level = if has_lanes { from.u8()? } else { 0 };
        if usize::from(state.level) >= LEVELS_MAX
            || state.phase == Phase::Finished && state.level > 0
        {
            return Err(illegal("priority level", state.level.into()));
        }
        window.put(span, state);
    }
    let lanes = has_lanes.then(|| take_lanes(&mut from)).transpose()?;
    from.end()?;
    Ok(Stored {
        window,
        lanes,
        counters,
        epoch,
    })
}

fn take_state(from: &mut Reader<'_>, now: Now, age_ms: u64) -> Result<State, DecodeError> {
    let (deliveries, is_revived) = (from.u16()?, from.flag()?);
    let phase = match from.u8()? {
        0 => Phase::Ready,
        1 => match u64::from(from.u32()?).saturating_sub(age_ms) {
            0 => Phase::Ready,
            left_ms => Phase::Resting(now.instant.after(Duration::from_millis(left_ms))),
        },
        2 => return Ok(State::FINISHED),
        3 => Phase::Leaving(Arc::new(Letter {
            reason: match from.u8()? {
                0 => Reason::Rejected,
                1 => Reason::Attempts,
                2 => Reason::Expired,
                other => return Err(illegal("reason of a dead letter", other.into())),
            },
            at_ms: from.i64()?,
            write: 0,
            why: from.optional_text(WHY_BYTES_MAX)?.map(Arc::from),
            client: from.optional_text(WHY_BYTES_MAX)?.map(Arc::from),
        })),
        other => return Err(illegal("state of a record", other.into())),
    };
    Ok(State {
        phase,
        deliveries,
        is_revived,
        level: 0,
    })
}

fn take_offset(from: &mut Reader<'_>) -> Result<Offset, DecodeError> {
    let offset = from.u64()?;
    (offset < Offset::MAX.get())
        .then(|| Offset::new(offset))
        .ok_or(illegal("offset", offset))
}

const fn illegal(what: &'static str, value: u64) -> DecodeError {
    DecodeError::Illegal { what, value }
}
