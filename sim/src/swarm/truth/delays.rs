//! What the committed log of one partition says about its delayed records and schedules.
//!
//! Owns: the fate of each record that waits, and the check of each copy.
//! Never: calls the product's parser of headers, marks or notes.
//! Invariants: it takes the committed batches in their order, so a verdict does not depend on which node led.
//! Source: docs/design/testing.md#checked-properties (S33 to S36), docs/format.md#delayed-records.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use model::batch::{BatchInfo, Outcome, Record, Records, Stage};
use model::ids::ProducerId;
use model::instructions::{DELAY, MISSED, PARKED_AT, PASS, SCHEDULE};
use model::wire::Reader;

use super::require;
use crate::reminder::EVERY_MINUTE;
use crate::swarm::notes::Rare;

/// The version and the kind of a note that cancels. The other notes are checkpoints.
const CANCELLATION: [u8; 2] = [1, 1];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// Its transaction is open.
    Undecided(ProducerId),
    Waiting,
    Aborted,
    Published,
    /// The record at this offset has replaced or ended the schedule.
    Ended(u64),
}

/// A record that no reader may get.
#[derive(Debug)]
struct Parked {
    fate: Fate,
    is_cancelled: bool,
    /// For a schedule, its first occurrence without a copy.
    due_ms: i64,
    /// Only a schedule has one.
    period_ms: Option<i64>,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

#[derive(Debug, Default)]
pub(in crate::swarm) struct Delays {
    parked: BTreeMap<u64, Parked>,
    notes: BTreeSet<u64>,
    /// The offset of the newest checkpoint, and the schedules in it.
    checkpoint: Option<(u64, Vec<u64>)>,
    /// The latest time that a copy was due at.
    copied_ms: Option<i64>,
    /// The least time from the making of a batch to the arrival that its leader stamped.
    transit_ms: Option<i64>,
    /// How often an operator has tried to cancel each offset.
    pub(in crate::swarm) tries: BTreeMap<u64, u32>,
    pub(in crate::swarm) reached: BTreeSet<Rare>,
}

impl Parked {
    fn is_open(&self) -> bool {
        matches!(self.fate, Fate::Undecided(_) | Fate::Waiting)
            && !self.is_cancelled
            && self.value.is_some()
    }
}

impl Delays {
    /// Takes the next committed batch of records.
    pub(super) fn commit(&mut self, bytes: &[u8], info: &BatchInfo) -> Result<(), &'static str> {
        let mut scratch = Vec::new();
        let records = Records::open(bytes, info, &mut scratch);
        let records: Vec<_> = records.into_iter().flatten().flatten().collect();
        // The fifth word of a mark is the offset below which its pass has read the log.
        let mark = records.last().and_then(|last| header(last, PASS));
        let reach = mark.and_then(|mark| mark.split(' ').nth(4)?.parse().ok());
        records.iter().try_for_each(|record| match info.stage {
            Stage::Ordinary | Stage::Parked => self.arrive(record, info),
            Stage::Published => self.publish(record, info, reach.ok_or("S34 copies have no mark")?),
            Stage::Note => self.note(info.base_offset.get(), record.value.unwrap_or_default()),
        })
    }

    /// Takes the next committed marker.
    pub(super) fn decide(&mut self, producer: ProducerId, outcome: Outcome) {
        for parked in self.parked.values_mut() {
            if parked.fate == Fate::Undecided(producer) {
                parked.fate = match outcome {
                    Outcome::Committed => Fate::Waiting,
                    Outcome::Aborted => Fate::Aborted,
                };
            }
        }
        self.end_replaced();
    }

    pub(in crate::swarm) fn is_hidden(&self, offset: u64) -> bool {
        self.parked.contains_key(&offset) || self.notes.contains(&offset)
    }

    /// Whether the record ends a schedule, and so lacks the value that its producer made.
    pub(in crate::swarm) fn is_ending(&self, offset: u64) -> bool {
        self.parked
            .get(&offset)
            .is_some_and(|one| one.value.is_none())
    }

    pub(in crate::swarm) fn is_cancelled(&self, offset: u64) -> bool {
        self.parked.get(&offset).is_some_and(|one| one.is_cancelled)
    }

    /// The offsets that still need a copy, each with its next due time.
    pub(in crate::swarm) fn open(&self) -> impl Iterator<Item = (u64, i64)> {
        let open = self.parked.iter().filter(|(_, one)| one.is_open());
        open.map(|(offset, one)| (*offset, one.due_ms))
    }

    pub(in crate::swarm) fn is_schedule(&self, offset: u64) -> bool {
        self.parked
            .get(&offset)
            .is_some_and(|one| one.period_ms.is_some())
    }

    pub(in crate::swarm) fn checkpoint(&self) -> Option<u64> {
        self.checkpoint.as_ref().map(|(offset, _)| *offset)
    }

    /// Judges the log start by what a new leader would find above it.
    pub(super) fn judge_start(&self, start: u64) -> Result<(), &'static str> {
        let kept = self.checkpoint.as_ref().filter(|(at, _)| *at >= start);
        let saved = kept.map_or(&[][..], |(_, schedules)| schedules);
        self.parked.range(..start).try_for_each(|(offset, one)| {
            let is_saved = saved.contains(offset);
            require("S35 a record is deleted while it waits", || {
                is_saved || !one.is_open()
            })?;
            require("S35 a checkpoint outlives the end of its schedule", || {
                !is_saved || !matches!(one.fate, Fate::Ended(by) if by < start)
            })
        })
    }

    /// Judges the times in the log by the true time, and by how far any clock has ever been off.
    pub(in crate::swarm) fn judge_times(
        &self,
        now_ms: i64,
        skew_ms: &RangeInclusive<i64>,
    ) -> Result<(), &'static str> {
        require("S34 a copy comes early", || {
            self.copied_ms.is_none_or(|ms| ms <= now_ms + skew_ms.end())
        })?;
        require("S34 a delay begins before its record was made", || {
            self.transit_ms.is_none_or(|ms| ms >= *skew_ms.start())
        })
    }

    fn arrive(&mut self, record: &Record<'_>, info: &BatchInfo) -> Result<(), &'static str> {
        let arrival_ms = info.max_timestamp;
        let period = header(record, SCHEDULE).and_then(|text| text.strip_prefix("@every "));
        let period_ms = period.and_then(|text| text.parse::<i64>().ok());
        let (due_ms, period_ms) = match (period_ms, number(record, DELAY)) {
            (Some(ms), _) => (arrival_ms + ms, period_ms),
            (None, Some(ms @ 1..)) => (arrival_ms + ms, None),
            _ if header(record, SCHEDULE) == Some(EVERY_MINUTE) => {
                (arrival_ms - arrival_ms % 60_000 + 60_000, Some(60_000))
            }
            _ => return Ok(()),
        };
        let transit_ms = arrival_ms - record.timestamp(info);
        self.transit_ms = Some(self.transit_ms.map_or(transit_ms, |ms| ms.min(transit_ms)));
        let owner = info.producer.filter(|_| info.is_transactional);
        let parked = Parked {
            fate: owner.map_or(Fate::Waiting, |owner| Fate::Undecided(owner.id)),
            is_cancelled: false,
            due_ms,
            period_ms,
            key: record.key.map(<[u8]>::to_vec),
            value: record.value.map(<[u8]>::to_vec),
        };
        self.parked.insert(record.offset(info).get(), parked);
        if period_ms.is_some() {
            self.end_replaced();
        }
        require("S33 a record that waits is not parked", || {
            info.stage == Stage::Parked
        })
    }

    /// A schedule ends at the next record of its key that counts.
    fn end_replaced(&mut self) {
        let mut newer = BTreeMap::new();
        for (offset, one) in self.parked.iter_mut().rev() {
            if one.period_ms.is_some()
                && matches!(one.fate, Fate::Waiting | Fate::Ended(_))
                && let Some(by) = newer.insert(one.key.clone(), *offset)
            {
                one.fate = Fate::Ended(by);
            }
        }
    }

    fn publish(
        &mut self,
        copy: &Record<'_>,
        info: &BatchInfo,
        reach: u64,
    ) -> Result<(), &'static str> {
        let parked =
            number(copy, PARKED_AT).and_then(|at| self.parked.get_mut(&at.cast_unsigned()));
        let parked = parked.ok_or("S34 a copy has no record")?;
        match parked.fate {
            _ if parked.is_cancelled => Err("S34 a cancelled record is published"),
            Fate::Undecided(_) => Err("S34 a record of an open transaction is published"),
            Fate::Aborted => Err("S34 an aborted record is published"),
            Fate::Published => Err("S34 a delayed record is published twice"),
            Fate::Ended(by) if by < reach => Err("S34 a schedule fires after its end"),
            Fate::Ended(_) | Fate::Waiting => Ok(()),
        }?;
        require("S34 a copy differs from its record", || {
            (copy.key, copy.value) == (parked.key.as_deref(), parked.value.as_deref())
                && copy.value.is_some()
                && header(copy, DELAY).or(header(copy, SCHEDULE)).is_none()
        })?;
        let (missed, time_ms) = (number(copy, MISSED).unwrap_or(0), copy.timestamp(info));
        require("S34 a copy repeats or skips a due time", || {
            time_ms == parked.due_ms + missed * parked.period_ms.unwrap_or(0)
        })?;
        match parked.period_ms {
            Some(period_ms) => parked.due_ms = time_ms + period_ms,
            None => parked.fate = Fate::Published,
        }
        self.copied_ms = self.copied_ms.max(Some(time_ms));
        self.reached.insert(Rare::Published);
        self.reached
            .extend((missed > 0).then_some(Rare::OccurrenceMissed));
        Ok(())
    }

    fn note(&mut self, offset: u64, value: &[u8]) -> Result<(), &'static str> {
        self.notes.insert(offset);
        let Some(cancellation) = value.strip_prefix(&CANCELLATION) else {
            // Every value is unique, and a checkpoint has those of its schedules.
            let is_saved = |own: &Vec<u8>| value.windows(own.len()).any(|part| part == own);
            let schedules = self
                .parked
                .iter()
                .filter(|(_, one)| one.period_ms.is_some());
            let saved = schedules.filter(|(_, one)| one.value.as_ref().is_some_and(is_saved));
            self.checkpoint = Some((offset, saved.map(|(offset, _)| *offset).collect()));
            self.reached.insert(Rare::Checkpoint);
            return Ok(());
        };
        let target = Reader::new(cancellation, "a cancellation").u64().ok();
        let target = target.filter(|target| self.tries.contains_key(target));
        let parked = target.and_then(|target| self.parked.get_mut(&target));
        let parked = parked.ok_or("S36 a cancellation was not asked for")?;
        parked.is_cancelled = true;
        require("S36 a published record is cancelled", || {
            parked.fate != Fate::Published
        })
    }
}

fn header<'a>(record: &Record<'a>, name: &str) -> Option<&'a str> {
    let (_, value) = { record.headers }.find(|(key, _)| *key == name.as_bytes())?;
    str::from_utf8(value?).ok()
}

fn number(record: &Record<'_>, name: &str) -> Option<i64> {
    header(record, name)?.parse().ok()
}
