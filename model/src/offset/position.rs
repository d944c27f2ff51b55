//! Log positions in user-facing syntax.
//!
//! Owns: [`Position`], [`Place`] and their forms.
//! Never: guesses.
//! Invariants: none.
//! Source: docs/design/interface.md#commands.

use crate::time::words::{date_ms, moment_ms};

const DAY_MS: i64 = 86_400_000;

/// Where reading starts or ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// `start`.
    Start,
    /// `end`.
    End,
    /// `42`.
    At(i64),
    /// `-10`: before the last ten records that a reader gets, whatever their offsets.
    BeforeEnd(i64),
    /// `+5`: five offsets after the start.
    AfterStart(i64),
    /// `@2026-11-20T10:00`, `@1760000000000` or `@-2h`: by time, ms since the epoch. `09:30` is when a clock in UTC last
    /// showed that.
    Time(i64),
}

/// Where reading starts or ends in all partitions of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// The same position in each.
    Each(Position),
    /// `group:billing`, or `committed` with a group: the commits of a consumer group.
    Group(String),
}

impl Place {
    /// The forms besides those of a [`Position`], for error messages.
    pub const FORMS: &'static str = "09:30 in UTC, group:NAME, or committed together with a group";

    /// Parses a place. `group` is whose commits `committed` means.
    #[must_use]
    pub fn parse(text: &str, group: Option<&str>, now_ms: i64) -> Option<Self> {
        let named = text.strip_prefix("group:");
        match named.or(group.filter(|_| text == "committed")) {
            Some("") => None,
            Some(name) => Some(Self::Group(name.to_owned())),
            None => Position::parse(text, now_ms).map(Self::Each),
        }
    }

    /// Parses the end of a range that begins here. After a time, `16:00` is when a clock next shows that.
    #[must_use]
    pub fn parse_end(&self, text: &str, group: Option<&str>, now_ms: i64) -> Option<Self> {
        if let Self::Each(Position::Time(from_ms)) = self
            && let Some(ms) = last_shown_ms(text, from_ms.saturating_add(DAY_MS))
        {
            return Some(Self::Each(Position::Time(ms)));
        }
        Self::parse(text, group, now_ms)
    }
}

/// When a clock in UTC last showed `09:30`, `09:30:15` or `@09:30`.
fn last_shown_ms(text: &str, now_ms: i64) -> Option<i64> {
    let clock = text.strip_prefix('@').unwrap_or(text);
    // With fewer digits, the cursor `0:42` would pass for a time.
    let is_pair = |part: &str| part.len() == 2 && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_clock = clock.split(':').all(is_pair);
    let of_day = date_ms(&format!("1970-01-01T{clock}")).filter(|_| is_clock)?;
    now_ms.checked_sub(now_ms.checked_sub(of_day)?.rem_euclid(DAY_MS))
}

impl Position {
    /// The accepted forms, for error messages.
    pub const FORMS: &'static str =
        "start, end, 42, -10 (before the end), +5 (after the start), @-2h or @2026-11-20T10:00";

    /// Parses the forms above; kcat's `beginning`, `earliest`, `latest`, `s@ms` are accepted as well.
    #[must_use]
    pub fn parse(text: &str, now_ms: i64) -> Option<Self> {
        // The number must be unsigned: `--5` is invalid.
        let number = |text: &str| i64::try_from(text.parse::<u64>().ok()?).ok();
        let moment = |text: &str| moment_ms(text, now_ms).map(Self::Time);
        match text {
            "start" | "beginning" | "earliest" => return Some(Self::Start),
            "end" | "latest" => return Some(Self::End),
            _ => {}
        }
        if let Some(ms) = last_shown_ms(text, now_ms) {
            Some(Self::Time(ms))
        } else if let Some(count) = text.strip_prefix('+') {
            number(count).map(Self::AfterStart)
        } else if let Some(count) = text.strip_prefix('-') {
            number(count).map(Self::BeforeEnd)
        } else if let Some(time) = text.strip_prefix("s@").or_else(|| text.strip_prefix('@')) {
            moment(time)
        } else {
            number(text).map(Self::At)
        }
    }
}
