//! Schedules: a fixed period, or a line of cron.
//!
//! Owns: their syntax, and their occurrences.
//! Never: knows named time zones; a line has a fixed distance from UTC.
//! Invariants: a schedule that parses has an occurrence in any span of 40 years. Each search takes a bounded number of steps.
//! Source: docs/design/delays.md#schedules, POSIX crontab.

use std::ops::Range;

use super::{span_ms, whole, zone_ms};
use crate::limits::delay::{PERIOD_MS_MAX, PERIOD_MS_MIN};
use crate::time::words::date_of;

const MINUTE_MS: i64 = 60_000;
const DAY_MINUTES: i64 = 1_440;
/// The longest pause of any line: 29 February on one day of the week, across a century without a leap day.
const PAUSE_DAYS_MAX: i64 = 40 * 366;
/// Times beyond the year 9999 count as that year, so that no sum wraps.
const TIME_MS_MAX: i64 = 253_402_300_800_000;

const SHAPE_FIX: &str = "write `@every 5m`, or the five fields of cron such as `0 9 * * 1-5`, in UTC or after an offset such as +02:00";
const MONTHS: &[&str] = &[
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const WEEKDAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const MONTH_DAYS: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

/// When a record is published again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Schedule {
    /// Every so many ms, counted from the record's arrival.
    Every(i64),
    /// At the minutes of a line of cron.
    Cron(Cron),
}

/// A line of cron. Bit `n` of a field stands for the value `n`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cron {
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    weekdays: u64,
    /// Both fields of days are restricted, so either may match.
    is_either_day: bool,
    zone_ms: i64,
}

/// The occurrences of a schedule in a span of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occurrences {
    /// How many there are; at least one.
    pub count: u64,
    /// The last one, ms since 1970.
    pub last_ms: i64,
}

impl Schedule {
    /// Reads `@every 5m`, `0 9 * * 1-5` or `+02:00 0 9 * * 1-5`.
    ///
    /// # Errors
    /// What to write instead.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let words: Vec<&str> = text.split_ascii_whitespace().collect();
        match words.as_slice() {
            ["@every", period] => span_ms(period)
                .filter(|period| (PERIOD_MS_MIN..=PERIOD_MS_MAX).contains(period))
                .map(Self::Every)
                .ok_or("write a period from 1s to 366d, such as `@every 5m`"),
            [zone, fields @ ..] if zone.starts_with(['+', '-']) => {
                Cron::parse(fields, zone_ms(zone).ok_or(SHAPE_FIX)?).map(Self::Cron)
            }
            fields => Cron::parse(fields, 0).map(Self::Cron),
        }
    }

    /// The first occurrence after `after_ms`, of a schedule that arrived at `arrival_ms`.
    #[must_use]
    pub fn next(&self, arrival_ms: i64, after_ms: i64) -> i64 {
        let arrival = arrival_ms.clamp(0, TIME_MS_MAX);
        let after = after_ms.max(arrival);
        match self {
            _ if after >= TIME_MS_MAX => i64::MAX,
            Self::Every(period) => arrival + ((after - arrival) / period + 1) * period,
            Self::Cron(cron) => cron.next(after).unwrap_or(i64::MAX),
        }
    }

    /// The occurrences after `after_ms`, up to and including `last_ms`. Cron counts the last 40 years.
    #[must_use]
    pub fn between(&self, arrival_ms: i64, after_ms: i64, last_ms: i64) -> Option<Occurrences> {
        let arrival = arrival_ms.clamp(0, TIME_MS_MAX);
        let after = after_ms.clamp(arrival, TIME_MS_MAX);
        let last = last_ms.clamp(after, TIME_MS_MAX);
        let (count, last_ms) = match self {
            Self::Every(period) => {
                let periods = (last - arrival) / period;
                let count = periods - (after - arrival) / period;
                (count.unsigned_abs(), arrival + periods * period)
            }
            Self::Cron(cron) => cron.between(after, last),
        };
        (count > 0).then_some(Occurrences { count, last_ms })
    }
}

impl Cron {
    fn parse(fields: &[&str], zone_ms: i64) -> Result<Self, &'static str> {
        let [minutes, hours, days, months, weekdays] = fields else {
            return Err(SHAPE_FIX);
        };
        let week = field(weekdays, (0, 7), WEEKDAYS)
            .ok_or("the fifth field takes days of the week from 0 to 7, or sun to sat")?;
        let cron = Self {
            minutes: field(minutes, (0, 59), &[])
                .ok_or("the first field takes minutes from 0 to 59, such as 0, 0-29 or */5")?,
            hours: field(hours, (0, 23), &[]).ok_or("the second field takes hours from 0 to 23")?,
            days: field(days, (1, 31), &[]).ok_or("the third field takes days from 1 to 31")?,
            months: field(months, (1, 12), MONTHS)
                .ok_or("the fourth field takes months from 1 to 12, or jan to dec")?,
            weekdays: week | week >> 7,
            is_either_day: !days.starts_with('*') && !weekdays.starts_with('*'),
            zone_ms,
        };
        let has_day = |(month, length): (i64, u32)| {
            has(cron.months, month) && cron.days.trailing_zeros() <= length
        };
        match cron.is_either_day || (1..).zip(MONTH_DAYS).any(has_day) {
            true => Ok(cron),
            false => Err("name a day that one of these months has"),
        }
    }

    fn next(&self, after_ms: i64) -> Option<i64> {
        let first = self.minute_of(after_ms) + 1;
        let today = first.div_euclid(DAY_MINUTES);
        self.days_of(today, today + PAUSE_DAYS_MAX).find_map(|day| {
            let (hour, minutes) = self.hours_of(day, (first, i64::MAX / 2)).next()?;
            Some(self.time_of(hour + i64::from(minutes.trailing_zeros())))
        })
    }

    fn between(&self, after_ms: i64, last_ms: i64) -> (u64, i64) {
        let (first, last) = (self.minute_of(after_ms) + 1, self.minute_of(last_ms));
        let today = last.div_euclid(DAY_MINUTES);
        let since = first.div_euclid(DAY_MINUTES).max(today - PAUSE_DAYS_MAX);
        let days = self.days_of(since, today);
        let hours = days.flat_map(|day| self.hours_of(day, (first, last)));
        hours.fold((0, 0), |(count, _), (hour, minutes)| {
            let latest = self.time_of(hour + i64::from(minutes.ilog2()));
            (count + u64::from(minutes.count_ones()), latest)
        })
    }

    /// The hours of a day that have occurrences from minute `first` to `last`: the start of each, and those minutes.
    fn hours_of(&self, day: i64, (first, last): (i64, i64)) -> impl Iterator<Item = (i64, u64)> {
        let below = |minute: i64| (1_u64 << minute.clamp(0, 60)) - 1;
        let hours = (0..24).filter(|hour| has(self.hours, *hour));
        hours.filter_map(move |hour| {
            let start = day * DAY_MINUTES + hour * 60;
            let minutes = self.minutes & below(last - start + 1) & !below(first - start);
            (minutes != 0).then_some((start, minutes))
        })
    }

    /// The days from `first` to `last` that have occurrences. It goes by months, because one batch can hold a million lines that
    /// pause for decades.
    fn days_of(&self, first: i64, last: i64) -> impl Iterator<Item = i64> {
        let months =
            std::iter::successors(Some(month_of(first)), |(_, days)| Some(month_of(days.end)));
        let months = months.take_while(move |(_, days)| days.start <= last);
        let months = months.filter(|(month, _)| has(self.months, *month));
        months.flat_map(move |(_, days)| {
            let wanted = days.start.max(first)..days.end.min(last + 1);
            wanted.filter(move |day| self.has_day(*day, day - days.start + 1))
        })
    }

    fn has_day(&self, day: i64, of_month: i64) -> bool {
        // 1 January 1970 was a Thursday.
        let is_weekday = has(self.weekdays, (day + 4).rem_euclid(7));
        match self.is_either_day {
            true => is_weekday || has(self.days, of_month),
            false => is_weekday && has(self.days, of_month),
        }
    }

    /// Minutes since 1970 on the line's own clock.
    const fn minute_of(&self, ms: i64) -> i64 {
        (ms + self.zone_ms).div_euclid(MINUTE_MS)
    }

    const fn time_of(&self, minute: i64) -> i64 {
        minute * MINUTE_MS - self.zone_ms
    }
}

/// The month of a day since 1970, and all its days.
fn month_of(day: i64) -> (i64, Range<i64>) {
    let (_, month, of_month) = date_of(day);
    let start = day - of_month + 1;
    // No month is longer, so this day lies in the next one.
    let (_, _, of_next) = date_of(start + 31);
    (month, start..start + 32 - of_next)
}

const fn has(bits: u64, value: i64) -> bool {
    bits >> value & 1 == 1
}

/// A list of `*`, `n` and `n-m`, each with an optional `/step`. The names stand for the values from `least` on.
fn field(text: &str, (least, most): (i64, i64), names: &[&str]) -> Option<u64> {
    let value = |word: &str| {
        let mut named = (least..).zip(names);
        let named = named.find(|(_, name)| name.eq_ignore_ascii_case(word));
        let value = named.map(|(value, _)| value).or_else(|| whole(word));
        value.filter(|value| (least..=most).contains(value))
    };
    text.split(',').try_fold(0, |bits, part| {
        let (range, step) = match part.split_once('/') {
            Some((range, step)) => (range, Some(whole(step).filter(|n| (1..=most).contains(n))?)),
            None => (part, None),
        };
        let (first, last) = match range.split_once('-') {
            Some((first, last)) => (value(first)?, value(last)?),
            None if range == "*" => (least, most),
            None if step.is_some() => (value(range)?, most),
            None => (value(range)?, value(range)?),
        };
        let values = (first..=last).step_by(usize::try_from(step.unwrap_or(1)).ok()?);
        (first <= last).then(|| values.fold(bits, |bits: u64, value| bits | 1 << value))
    })
}
