//! Log positions in user-facing syntax.
//!
//! Owns: [`Position`] and its forms.
//! Never: guesses.
//! Invariants: none.
//! Source: docs/design/interface.md#commands.

use crate::time::words::moment_ms;

/// Where reading starts or ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Position {
    /// `start`.
    Start,
    /// `end`.
    End,
    /// `42`.
    At(i64),
    /// `-10`: ten records before the end.
    BeforeEnd(i64),
    /// `+5`: five records after the start.
    AfterStart(i64),
    /// `@2026-11-20T10:00`, `@1760000000000` or `@-2h`: by time, ms since the epoch.
    Time(i64),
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
        if let Some(count) = text.strip_prefix('+') {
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
