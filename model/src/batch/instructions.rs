//! Instructions in record headers: deliver later, deliver again, expire.
//!
//! Owns: the names of the headers, the syntax of their values, and the times that follow from them.
//! Never: reads a clock; knows whether a topic acts on them.
//! Invariants: a value that was accepted keeps its meaning, because stored records are parsed again. The last header of a
//! name counts. No input panics.
//! Source: docs/design/delays.md#headers, RFC 3339.

mod schedule;
#[cfg(test)]
mod tests;

pub use schedule::{Cron, Occurrences, Schedule};

use crate::batch::{BatchInfo, Headers, Record};
use crate::limits::delay::VALUE_BYTES_MAX;
use crate::time::words::{date_ms, date_text, duration_ms};

/// Not before so long after the arrival.
pub const DELAY: &str = "rmq-delay";
/// Not before this time.
pub const DELIVER_AT: &str = "rmq-deliver-at";
/// Again and again.
pub const SCHEDULE: &str = "rmq-schedule";
/// Of no use so long after the record's timestamp.
pub const TTL: &str = "rmq-ttl";
/// Of no use after this time.
pub const EXPIRE_AT: &str = "rmq-expire-at";
/// A topic with a window drops later records with the same value. It needs no switch, and is no part of [`Instructions`].
pub const ID: &str = "rmq-id";
/// Set by the broker on a published copy: the offset at which the record waited.
pub const PARKED_AT: &str = "rmq-parked-at";
/// Set by the broker on a copy of a schedule: the occurrences that got no copy of their own.
pub const MISSED: &str = "rmq-missed";
/// Set by the broker on the last record of a published batch: how far publishing has come.
pub const PASS: &str = "rmq-pass";

/// The level in queues. Its bound is the topic's, so it is no part of [`Instructions`].
pub const PRIORITY: &str = "rmq-priority";

/// The headers that make a record wait. A topic that does not act on headers refuses them.
pub const WAITING: [&str; 3] = [DELAY, DELIVER_AT, SCHEDULE];

const DURATION_FIX: &str =
    "write milliseconds, or a whole number with ms, s, m, h or d, such as 30s";
const TIME_FIX: &str = "write a time such as 2030-01-31T09:00:00Z, or milliseconds since 1970";

/// What the headers of one record ask for. Times are ms since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Instructions {
    /// [`DELAY`].
    pub delay_ms: Option<i64>,
    /// [`DELIVER_AT`].
    pub deliver_at: Option<i64>,
    /// [`SCHEDULE`].
    pub schedule: Option<Schedule>,
    /// [`TTL`].
    pub ttl_ms: Option<i64>,
    /// [`EXPIRE_AT`].
    pub expire_at: Option<i64>,
}

/// A header whose value cannot be followed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("header {header} is `{value}`; fix: {fix}")]
pub struct WrongHeader {
    /// Its name.
    pub header: &'static str,
    /// The beginning of its value, in printable form.
    pub value: String,
    /// What to write instead.
    pub fix: &'static str,
}

/// How a record of a parked batch waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wait {
    /// It is published once, at this time in ms since 1970.
    Until(i64),
    /// It is published at every occurrence. With a null value it ends the schedule of its key.
    Repeating(Schedule),
}

impl Instructions {
    /// Reads the instructions among the headers of a record.
    ///
    /// # Errors
    /// The first header with a wrong value.
    pub fn parse(headers: Headers<'_>) -> Result<Self, WrongHeader> {
        let mut found = Self::default();
        for (name, value) in headers {
            let Some(header) = instruction_named(name) else {
                continue;
            };
            let value = value.unwrap_or_default();
            found.set(header, value).map_err(|fix| WrongHeader {
                header,
                value: printable(value),
                fix,
            })?;
        }
        Ok(found)
    }

    /// How a record waits that arrived at this time; `None` if readers get it at its own offset.
    #[must_use]
    pub fn wait(&self, arrival_ms: i64) -> Option<Wait> {
        if let Some(schedule) = self.schedule {
            return Some(Wait::Repeating(schedule));
        }
        let after_delay = self.delay_ms.map(|delay| arrival_ms.saturating_add(delay));
        let due = after_delay.max(self.deliver_at)?;
        (due > arrival_ms).then_some(Wait::Until(due))
    }

    /// When a record with this timestamp expires. A record without a timestamp has no time to live.
    #[must_use]
    pub fn expiry(&self, timestamp_ms: i64) -> Option<i64> {
        let ttl = self.ttl_ms.filter(|_| timestamp_ms >= 0);
        let after_ttl = ttl.map(|ttl| timestamp_ms.saturating_add(ttl));
        after_ttl.into_iter().chain(self.expire_at).min()
    }

    fn set(&mut self, header: &str, value: &[u8]) -> Result<(), &'static str> {
        let text = str::from_utf8(value).ok();
        let text = text.filter(|text| text.len() <= VALUE_BYTES_MAX && text.is_ascii());
        let text = text.unwrap_or_default().trim();
        match header {
            DELAY => self.delay_ms = Some(span_ms(text).ok_or(DURATION_FIX)?),
            TTL => self.ttl_ms = Some(span_ms(text).ok_or(DURATION_FIX)?),
            DELIVER_AT => self.deliver_at = Some(time_ms(text).ok_or(TIME_FIX)?),
            EXPIRE_AT => self.expire_at = Some(time_ms(text).ok_or(TIME_FIX)?),
            _ => self.schedule = Some(Schedule::parse(text)?),
        }
        Ok(())
    }
}

/// When a stored record expires by its own headers, in ms since 1970. Wrong headers ask for nothing.
#[must_use]
pub fn expiry_of(record: &Record<'_>, batch: &BatchInfo) -> Option<i64> {
    let instructions = Instructions::parse(record.headers).ok()?;
    instructions.expiry(record.timestamp(batch))
}

/// The instruction that a header name stands for.
#[must_use]
pub fn instruction_named(name: &[u8]) -> Option<&'static str> {
    let all = [DELAY, DELIVER_AT, SCHEDULE, TTL, EXPIRE_AT];
    all.into_iter().find(|known| known.as_bytes() == name)
}

/// Whether a header makes its record wait. The broker leaves such headers out when it copies a record.
#[must_use]
pub fn is_waiting_header(name: &[u8]) -> bool {
    WAITING.iter().any(|known| known.as_bytes() == name)
}

fn printable(value: &[u8]) -> String {
    let shown = value.get(..64).unwrap_or(value);
    shown.escape_ascii().to_string()
}

fn whole(text: &str) -> Option<i64> {
    let is_digits = text.bytes().all(|byte| byte.is_ascii_digit());
    is_digits.then(|| text.parse().ok())?
}

fn span_ms(text: &str) -> Option<i64> {
    whole(text).or_else(|| duration_ms(text))
}

/// Milliseconds since 1970, or RFC 3339. A part of a millisecond rounds up, so that nothing comes early.
pub(crate) fn time_ms(text: &str) -> Option<i64> {
    if let Some(ms) = whole(text) {
        return Some(ms);
    }
    let text = text.to_ascii_uppercase().replacen(' ', "T", 1);
    let (local, rest) = text.split_at_checked("2030-01-31T09:00:00".len())?;
    // The way back exposes days such as 30 February.
    let seconds = date_ms(local).filter(|ms| date_text(*ms).starts_with(local))?;
    let (fraction, zone) = rest.split_at_checked(rest.find(['Z', '+', '-'])?)?;
    let millis = match fraction {
        "" => 0,
        _ => {
            let digits = fraction.strip_prefix('.')?;
            let scale = 10_i64.pow(9_u32.checked_sub(u32::try_from(digits.len()).ok()?)?);
            (whole(digits)? * scale + 999_999) / 1_000_000
        }
    };
    Some(seconds + millis - zone_ms(zone)?)
}

/// `Z`, `+02:00` or `-05:30` as the lead over UTC.
fn zone_ms(text: &str) -> Option<i64> {
    let (sign, rest) = match text.split_at_checked(1)? {
        ("Z", "") => return Some(0),
        ("+", rest) => (1, rest),
        ("-", rest) => (-1, rest),
        _ => return None,
    };
    let (hours, minutes) = rest.split_once(':').filter(|_| rest.len() == 5)?;
    let (hours, minutes) = (whole(hours)?, whole(minutes)?);
    (hours < 24 && minutes < 60).then_some(sign * (hours * 60 + minutes) * 60_000)
}
