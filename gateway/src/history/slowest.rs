//! The slowest requests, and their causes.
//!
//! Owns: the slowest of each second of the last quarter of an hour; the concurrent disk and core
//! activity.
//! Never: queries a core: the slow spans are in its cells.
//! Invariants: a part lies within its request.
//! Source: docs/design/gateway.md#meters, docs/design/gateway.md#console.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model::meter::table::CoreMeters;
use model::meter::{Durations, Span, Value};
use model::time::words::date_text;
use serde_json::{Value as Json, json};

use crate::float::real;

/// Requests of one second.
const PER_SECOND: usize = 10;
/// Seconds that are kept.
const SECONDS: i64 = 900;
/// How long disk and core spans are kept. No request is reported later than that.
const PARTS_TIME: u64 = 10_000_000_000;
/// The shortest span of interest, in ns.
const LIMIT_MIN: u64 = 500_000;
/// Requests that wait because their client wants it.
const WAITING: [&str; 4] = ["Fetch", "JoinGroup", "SyncGroup", "Heartbeat"];

/// A slow span on a core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) what: &'static str,
    pub(super) core: usize,
    pub(super) span: Span,
}

/// A slow request with its overlapping spans, longest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Slowest {
    second: i64,
    at_ms: i64,
    pub(super) request: Part,
    pub(super) parts: Vec<Part>,
}

/// A part of a request, from its begin on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TraceSpan {
    pub(crate) name: &'static str,
    pub(crate) core: usize,
    pub(crate) from_ns: u64,
    pub(crate) length_ns: u64,
}

/// A slow request for a collector of traces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Trace {
    pub(crate) id: String,
    /// Since 1970.
    pub(crate) began_ns: i64,
    pub(crate) whole: TraceSpan,
    pub(crate) parts: Vec<TraceSpan>,
}

#[derive(Debug, Default)]
pub(crate) struct Waterfalls {
    kept: VecDeque<Slowest>,
    parts: VecDeque<Part>,
    /// How far each ring was read: by core and name.
    read: BTreeMap<(usize, &'static str), u64>,
}

impl Waterfalls {
    /// Collects the slow spans since the last call. `clock` is the cores' time in ns and the wall
    /// time in ms.
    pub(super) fn collect_spans(
        &mut self,
        cores: &[CoreMeters],
        (second, usual): (i64, Option<Duration>),
        clock: (u64, i64),
    ) {
        let usual = usual.map_or(LIMIT_MIN, |usual| {
            u64::try_from(usual.as_nanos()).unwrap_or(u64::MAX)
        });
        let limit = usual.max(LIMIT_MIN);
        let mut requests = Vec::new();
        for (core, meters) in cores.iter().enumerate() {
            let mut take = |what: &'static str, durations: &Durations, limit: u64| {
                let read = self.read.entry((core, what)).or_default();
                durations.slow().set_limit(limit);
                let (spans, next) = durations.slow().read(*read);
                *read = next;
                spans
                    .into_iter()
                    .map(move |span| Part { what, core, span })
                    .collect::<Vec<_>>()
            };
            meters.door.visit(&mut |_, name, value| {
                if let (Some(name), Value::Durations(times)) = (name, value)
                    && !WAITING.contains(&name)
                {
                    requests.extend(take(name, times, limit));
                }
            });
            // A span counts as a cause from half of a slow request's duration.
            let mut parts = take("device write", &meters.disk.writes, limit / 2);
            parts.extend(take("device read", &meters.disk.reads, limit / 2));
            parts.extend(take("busy core", &meters.pump.long_rounds, limit / 2));
            self.parts.extend(parts);
        }
        self.parts
            .retain(|part| part.span.end + PARTS_TIME > clock.0);
        requests.sort_by_key(|request| std::cmp::Reverse(request.span.end - request.span.start));
        for request in requests.into_iter().take(PER_SECOND) {
            let ago =
                i64::try_from(clock.0.saturating_sub(request.span.end) / 1_000_000).unwrap_or(0);
            self.kept.push_back(Slowest {
                second,
                at_ms: clock.1 - ago,
                parts: parts_of(request.span, &self.parts),
                request,
            });
        }
        while self
            .kept
            .front()
            .is_some_and(|one| one.second <= second - SECONDS)
        {
            self.kept.pop_front();
        }
    }

    /// The slow requests since a given second, slowest first.
    pub(super) fn since(&self, second: i64) -> Json {
        let mut found: Vec<&Slowest> = self
            .kept
            .iter()
            .filter(|one| one.second >= second)
            .collect();
        found.sort_by_key(|one| std::cmp::Reverse(one.request.span.end - one.request.span.start));
        let items: Vec<Json> = found.into_iter().take(100).map(Slowest::json).collect();
        json!({ "total": items.len(), "items": items })
    }

    /// The slow requests of one second, as traces.
    pub(super) fn traces(&self, second: i64) -> Vec<Trace> {
        let newest = self
            .kept
            .iter()
            .rev()
            .take_while(|one| one.second == second);
        newest
            .zip(0_u64..)
            .map(|(one, number)| one.trace(number))
            .collect()
    }
}

/// The spans that overlap a span, clipped to it, longest first.
pub(super) fn parts_of(whole: Span, parts: &VecDeque<Part>) -> Vec<Part> {
    let cut = parts.iter().filter_map(|part| {
        let span = Span {
            start: part.span.start.max(whole.start),
            end: part.span.end.min(whole.end),
        };
        (span.start < span.end).then_some(Part { span, ..*part })
    });
    let mut cut: Vec<Part> = cut.collect();
    cut.sort_by_key(|part| std::cmp::Reverse(part.span.end - part.span.start));
    cut.truncate(5);
    cut
}

fn seconds(nanos: u64) -> f64 {
    real(nanos) / 1e9
}

impl Slowest {
    /// The cause that took at least half of the time.
    pub(super) fn blame(&self) -> Option<String> {
        let whole = self.request.span.end - self.request.span.start;
        let worst = self.parts.first()?;
        let is_most = (worst.span.end - worst.span.start) * 2 >= whole;
        is_most.then(|| format!("{} on core {}", worst.what, worst.core))
    }

    fn trace(&self, number: u64) -> Trace {
        let Span { start, end } = self.request.span;
        let span = |part: &Part| TraceSpan {
            name: part.what,
            core: part.core,
            from_ns: part.span.start - start,
            length_ns: part.span.end - part.span.start,
        };
        let length = i64::try_from(end - start).unwrap_or(0);
        let began_ns = self.at_ms.saturating_mul(1_000_000) - length;
        Trace {
            // Digits that change come first: the ids of spans are made of them.
            id: format!(
                "{:012x}{:020x}",
                (end ^ (number << 40)) & 0xffff_ffff_ffff,
                began_ns
            ),
            began_ns,
            whole: span(&self.request),
            parts: self.parts.iter().map(span).collect(),
        }
    }

    fn json(&self) -> Json {
        let Span { start, end } = self.request.span;
        let parts = self.parts.iter().map(|part| {
            json!({
                "what": part.what,
                "core": part.core,
                "from_seconds": seconds(part.span.start - start),
                "seconds": seconds(part.span.end - part.span.start),
            })
        });
        json!({
            "time": date_text(self.at_ms),
            "request": self.request.what,
            "core": self.request.core,
            "seconds": seconds(end - start),
            "blame": self.blame(),
            "parts": parts.collect::<Vec<_>>(),
        })
    }
}
