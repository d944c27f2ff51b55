//! A batch with instructions arrives: it is refused, parked, or left as it is.
//!
//! Owns: the rules for the headers of a produced record, and the stamp of a parked batch.
//! Never: changes a record.
//! Invariants: a batch is parked exactly if one of its records waits. Every record that may wait can also be published.
//! Source: docs/design/delays.md#arrival.

use api::error::AppendError;
use model::batch::{BatchInfo, Record, Records, Stage, stamp_max_timestamp, stamp_stage};
use model::instructions::{DELIVER_AT, EXPIRE_AT, Instructions, SCHEDULE, Wait, is_waiting_header};
use model::limits::delay::{
    SCHEDULE_BYTES_MAX, SCHEDULES_BYTES_MAX, SCHEDULES_MAX, WAITING_BYTES_MAX,
};
use model::limits::{BATCH_BYTES_MAX, RECORD_HEADERS_MAX};
use model::offset::Offset;
use model::time::Instant;

use super::Timers;
use super::message::{Message, schedule_text};
use super::schedules::Room;

/// A time below this is seconds by mistake: as milliseconds it lies before 1974.
const TIME_MS_MIN: i64 = 100_000_000_000;

/// Bytes that the header of a batch and the broker's headers may add to a record.
const COPY_BYTES: usize = 1_024;

/// Headers of a record that waits. Its copy gets some more.
const HEADERS_MAX: usize = RECORD_HEADERS_MAX - 35;

/// The circumstances of an arrival.
#[derive(Clone, Copy, Debug)]
pub struct Arrival<'a> {
    /// The name of the topic.
    pub topic: &'a str,
    /// The offset that the batch gets.
    pub offset: Offset,
    /// The monotonic clock.
    pub instant: Instant,
    /// The trusted wall clock, ms since 1970.
    pub wall_ms: i64,
    /// Bytes of schedules that the core still takes.
    pub core_room: usize,
}

/// Checks a batch for a topic that does not act on headers. Silence would deliver a record too early.
///
/// # Errors
/// A record asks to wait.
pub fn refuse_waiting(topic: &str, batch: &[u8], info: &BatchInfo) -> Result<(), AppendError> {
    each_record(batch, info, |record| {
        let mut names = record.headers.map(|(name, _)| name);
        let Some(name) = names.find(|name| is_waiting_header(name)) else {
            return Ok(());
        };
        Err(format!(
            "topic {topic} ignores {}; fix: rapidmq topic alter {topic} --set rapidmq.headers.enable=true",
            name.escape_ascii()
        ))
    })
}

/// Checks a batch that has a condition on a key. A waiting record would be published later, when the condition may be false.
///
/// # Errors
/// A record asks to wait.
pub fn refuse_waiting_with_condition(batch: &[u8], info: &BatchInfo) -> Result<(), AppendError> {
    each_record(batch, info, |record| {
        let mut names = record.headers.map(|(name, _)| name);
        let Some(name) = names.find(|name| is_waiting_header(name)) else {
            return Ok(());
        };
        Err(format!(
            "a write with a condition on a key cannot have {}; fix: leave out the header or the condition",
            name.escape_ascii()
        ))
    })
}

impl Timers {
    /// Checks the instructions of a produced batch, and parks it if a record waits.
    ///
    /// # Errors
    /// [`AppendError::InvalidRecord`] with the record, the header and the fix. The batch is unchanged.
    pub fn admit(
        &mut self,
        arrival: &Arrival<'_>,
        batch: &mut [u8],
        info: &BatchInfo,
    ) -> Result<(), AppendError> {
        debug_assert_eq!(info.stage, Stage::Ordinary, "clients set no stage");
        if !self.policy.is_enabled {
            return refuse_waiting(arrival.topic, batch, info);
        }
        let now_ms = self.clock.read(arrival.instant, arrival.wall_ms);
        self.schedules.revoke(arrival.offset);
        let (mut waiting_bytes, mut room) = (0, Room::default());
        each_record(batch, info, |record| {
            let Some(wait) = checked(record)?.wait(now_ms) else {
                return Ok(());
            };
            if record.headers.len() > HEADERS_MAX {
                return Err(format!(
                    "a record that waits may have {HEADERS_MAX} headers; fix: put the data into its value"
                ));
            }
            waiting_bytes += Message::bytes_of(record);
            self.check_memory(waiting_bytes)?;
            match wait {
                Wait::Until(due_ms) => self.check_delay(arrival, record, due_ms - now_ms),
                Wait::Repeating(_) => self.check_schedule(arrival, record, &mut room),
            }
        })?;
        if room.bytes > 0 {
            self.schedules.promise(arrival.offset, room);
        }
        if waiting_bytes > 0 {
            debug_assert!(
                now_ms >= arrival.wall_ms,
                "a delay begins no earlier than its arrival"
            );
            stamp_max_timestamp(batch, now_ms);
            stamp_stage(batch, Stage::Parked);
        }
        Ok(())
    }

    /// A pass holds all due records of a batch in memory.
    fn check_memory(&self, bytes: usize) -> Result<(), String> {
        let most = WAITING_BYTES_MAX + self.policy.batch_bytes_max;
        if bytes <= most {
            return Ok(());
        }
        Err(format!(
            "the waiting records of one batch may take {most} bytes of memory, with 64 for each record and header; fix: send smaller batches"
        ))
    }

    fn check_delay(&self, at: &Arrival<'_>, record: &Record<'_>, ms: i64) -> Result<(), String> {
        debug_assert!(ms > 0, "the record waits");
        let (topic, most) = (at.topic, self.policy.delay_max_ms);
        if ms > most {
            return Err(format!(
                "it would wait {ms} ms, and topic {topic} allows {most}; fix: ask for less, or raise rapidmq.delay.max.ms"
            ));
        }
        let most = self
            .policy
            .batch_bytes_max
            .min(BATCH_BYTES_MAX as usize - COPY_BYTES);
        match record.raw.len() {
            bytes if bytes > most => Err(format!(
                "a delayed record may have {most} bytes without compression, not {bytes}; fix: raise max.message.bytes"
            )),
            _ => Ok(()),
        }
    }

    fn check_schedule(
        &self,
        at: &Arrival<'_>,
        record: &Record<'_>,
        room: &mut Room,
    ) -> Result<(), String> {
        let key = record.key.ok_or_else(|| {
            format!("{SCHEDULE} needs a key; fix: name the schedule in the key of its record")
        })?;
        if record.value.is_none() {
            return Ok(());
        }
        let bytes = Message::bytes_of(record) + schedule_text(record).len();
        if bytes > SCHEDULE_BYTES_MAX {
            return Err(format!(
                "a schedule may have {SCHEDULE_BYTES_MAX} bytes, not {bytes}; fix: send a reference instead of the data"
            ));
        }
        let replaced = self.schedules.of_key(key);
        room.count += usize::from(replaced.is_none());
        room.bytes += bytes
            .saturating_sub(replaced.map_or(0, |one| one.bytes()))
            .max(1);
        let taken = self.schedules.taken();
        let is_full = room.count > 0 && taken.count + room.count > SCHEDULES_MAX
            || taken.bytes + room.bytes > SCHEDULES_BYTES_MAX;
        if is_full || room.bytes > at.core_room {
            let owner = if is_full { "partition" } else { "core" };
            return Err(format!(
                "the {owner} has no room for more schedules; this partition has {} with {} bytes; fix: end some, or use more partitions",
                taken.count, taken.bytes
            ));
        }
        Ok(())
    }
}

/// The instructions of a record, unless they are probably a mistake.
fn checked(record: &Record<'_>) -> Result<Instructions, String> {
    let wanted = Instructions::parse(record.headers).map_err(|wrong| wrong.to_string())?;
    for (header, time) in [
        (DELIVER_AT, wanted.deliver_at),
        (EXPIRE_AT, wanted.expire_at),
    ] {
        if let Some(time) = time.filter(|time| *time < TIME_MS_MIN) {
            return Err(format!(
                "header {header} is {time} ms since 1970, which is before 1974; fix: write milliseconds, not seconds"
            ));
        }
    }
    if wanted.schedule.is_some() && wanted.delay_ms.or(wanted.deliver_at).is_some() {
        return Err(format!(
            "{SCHEDULE} comes with a delay; fix: send one of the two headers"
        ));
    }
    Ok(wanted)
}

fn each_record(
    batch: &[u8],
    info: &BatchInfo,
    mut check: impl FnMut(&Record<'_>) -> Result<(), String>,
) -> Result<(), AppendError> {
    let mut scratch = Vec::new();
    for record in Records::open(batch, info, &mut scratch)? {
        let record = record?;
        // Duplicates may be gone, and the client counts them too.
        let index = record.offset_delta;
        let refused = |why| AppendError::InvalidRecord(format!("record {index}: {why}"));
        check(&record).map_err(refused)?;
    }
    Ok(())
}
