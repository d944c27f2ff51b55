//! `GET /v1/topics/{topic}/search`.
//!
//! Owns: scanning a range of a topic with a filter, and reporting progress.
//! Never: exceeds its rate limit; decodes records on the HTTP thread.
//! Invariants: a search ends when its client leaves; the response says why it ended and where to
//! resume.
//! Source: docs/design/gateway.md#records; ADR-0016.

use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::Problem;
use api::access::Operation;
use api::metadata::{TopicKey, TopicView};
use api::partition::{Fetched, Uncommitted};
use api::problem::{BUSY, NO_ANSWER, UNKNOWN_PARTITION};
use bytes::Bytes;
use model::batch::{BatchError, BatchInfo, Batches, Records};
use model::ids::{PartitionId, TopicPartition};
use model::limits::http::{READ_BYTES_MAX, RECORDS_MAX, SEARCH_TIME_MAX};
use model::offset::{Offset, Place, Position};
use serde_json::json;
use tokio::sync::mpsc::{self, Sender};
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::sleep;

use super::lens::{Found, Lens};
use super::reading::{self, Cursor, UNPACKED_BYTES_MAX};
use crate::answer::{Answer, EVENTS, JSON, problem_json};
use crate::ask::Ask;
use crate::clock;
use crate::cores::Cores;
use crate::desk::Desk;
use crate::float::real;
use crate::groups::lag;
use crate::list::number;
use crate::places;
use crate::topics;

/// Parameters of a search.
pub(crate) const PARAMETERS: &[&str] = &[
    "filter",
    "json",
    "from",
    "to",
    "cursor",
    "partitions",
    "max",
];

/// The default number of matches after which a search ends.
const FOUND: usize = 100;
/// The interval of progress events.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a search may take if its answer comes in one piece.
const PATIENCE: Duration = Duration::from_secs(30);
/// The default start position.
const FROM: Duration = Duration::from_secs(900);

/// A search under way.
struct Search {
    cores: Rc<Cores>,
    topic: TopicView,
    lens: Arc<Lens>,
    /// Where it is in each partition, and where it ends there.
    ranges: Vec<(PartitionId, Offset, Offset)>,
    max: usize,
    rate: u64,
    started: Instant,
    found: Vec<Found>,
    seen: Seen,
    of_records: u64,
    of_bytes: u64,
}

/// Scan statistics.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    records: u64,
    bytes: u64,
    found: usize,
    /// Batches that could not be opened.
    damaged: u64,
}

/// Why a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Complete,
    Limit,
    Time,
}

impl End {
    const fn name(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::Limit => "limit",
            Self::Time => "time",
        }
    }
}

/// Looks for records that a filter matches.
///
/// # Errors
/// A parameter is wrong, or too many searches are running.
pub(crate) async fn search(ask: Ask) -> Result<Answer, Problem> {
    let mut search = Search::begin(&ask).await?;
    let desk = Rc::clone(&ask.desk);
    if !ask.accepts(EVENTS) {
        let _turn = turn(&desk)?;
        let end = search.run(search.started + PATIENCE, &mut None).await?;
        return Ok(Answer::new(JSON, search.report_progress(Some(end)) + "\n"));
    }
    if desk.searches.available_permits() == 0 {
        return Err(busy());
    }
    let (events, sent) = mpsc::channel(1);
    let (visitor, topic) = (Rc::clone(&ask.visitor), ask.name(0).to_owned());
    drop(ask);
    spawn_local(async move {
        let end = match turn(&desk) {
            Ok(_turn) => {
                visitor
                    .while_allowed(Operation::Read, &topic, Box::pin(search.follow(&events)))
                    .await
            }
            Err(problem) => Err(problem),
        };
        let last = match end {
            Ok(last) => last,
            Err(problem) => problem_json(&problem, None).to_string(),
        };
        // The client may be gone.
        events
            .send(format!("event: end\ndata: {last}\n\n").into())
            .await
            .ok();
    });
    Ok(Answer::stream(EVENTS, sent))
}

fn busy() -> Problem {
    Problem::new(BUSY, "the limit of concurrent searches is reached")
}

fn turn(desk: &Desk) -> Result<tokio::sync::SemaphorePermit<'_>, Problem> {
    desk.searches.try_acquire().map_err(|_| busy())
}

impl Search {
    async fn begin(ask: &Ask) -> Result<Self, Problem> {
        let topic = topics::find(&ask.visitor, ask.name(0))?;
        let cores = ask.visitor.cores()?;
        let lens = Lens::read(&ask.query)?;
        let max = number(&ask.query, "max")?.unwrap_or(FOUND);
        let ranges = ranges(ask, &cores, &topic).await?;
        let places = ranges.iter().flat_map(|(partition, from, to)| {
            let partition = TopicPartition {
                topic: topic.id,
                partition: *partition,
            };
            [(partition, *from), (partition, *to)]
        });
        let places: Vec<lag::Place> = places.collect();
        let bytes = lag::weigh(&ask.desk, &*ask.desk.cores_as_broker()?, &places).await;
        let weight = |place: &lag::Place| bytes.get(place).copied().unwrap_or(0);
        let of_bytes = places.chunks(2).map(|ends| match ends {
            [from, to] => weight(from).saturating_sub(weight(to)),
            _ => 0,
        });
        let of_records = ranges.iter().map(|(_, from, to)| to.get() - from.get());
        Ok(Self {
            of_records: of_records.sum(),
            of_bytes: of_bytes.sum(),
            cores,
            topic,
            lens: Arc::new(lens),
            ranges,
            max: max.clamp(1, RECORDS_MAX),
            rate: ask.desk.search_rate,
            started: clock::now(),
            found: Vec::new(),
            seen: Seen::default(),
        })
    }

    /// Runs until the end or the timeout, and reports progress to `listener`.
    async fn run(
        &mut self,
        deadline: Instant,
        listener: &mut Option<&Sender<Bytes>>,
    ) -> Result<End, Problem> {
        let mut told = clock::now();
        while let Some(turn) = self.ranges.iter().position(|(_, from, to)| from < to) {
            self.step(turn).await?;
            if self.seen.found >= self.max {
                return Ok(End::Limit);
            }
            let now = clock::now();
            if now >= deadline {
                return Ok(End::Time);
            }
            if let Some(events) = listener
                && now - told >= PAUSE
            {
                told = now;
                let event = format!("data: {}\n\n", self.report_progress(None));
                if events.send(event.into()).await.is_err() {
                    return Ok(End::Time);
                }
            }
            self.rest(now).await;
        }
        Ok(End::Complete)
    }

    async fn follow(&mut self, events: &Sender<Bytes>) -> Result<String, Problem> {
        let end = self
            .run(self.started + SEARCH_TIME_MAX, &mut Some(events))
            .await?;
        Ok(self.report_progress(Some(end)))
    }

    /// Looks at the next piece of one partition, and lets the others have their turn.
    async fn step(&mut self, turn: usize) -> Result<(), Problem> {
        let (partition, from, to) = self.ranges.remove(turn);
        let place = (&self.topic, partition, from);
        let fetched = reading::fetch(&self.cores, place, (READ_BYTES_MAX, None)).await?;
        let fetched = match fetched {
            Ok(fetched) => fetched,
            // Retention went past it meanwhile.
            Err(api::error::ReadError::OutOfRange { log_start, .. }) if from < log_start => {
                self.ranges.push((partition, log_start.min(to), to));
                return Ok(());
            }
            Err(error) => return Err(error.into()),
        };
        let room = self.max - self.seen.found;
        let lens = Arc::clone(&self.lens);
        let looked =
            spawn_blocking(move || scan_batches((partition, from, to), &fetched, (room, &lens)));
        let looked = looked
            .await
            .map_err(|_| Problem::new(NO_ANSWER, "the broker stops"))?;
        // Nothing was there although the end was not reached: records of a transaction that is not decided yet.
        let next = if looked.next == from { to } else { looked.next };
        self.seen.records += next.min(to).get() - from.get();
        self.seen.bytes += looked.seen.bytes;
        self.seen.damaged += looked.seen.damaged;
        self.seen.found += looked.found.len();
        self.found.extend(looked.found);
        self.ranges.push((partition, next.min(to), to));
        Ok(())
    }

    /// Sleeps to respect the rate limit.
    async fn rest(&self, now: Instant) {
        if self.rate == 0 {
            return;
        }
        let due = Duration::from_secs_f64(real(self.seen.bytes) / real(self.rate));
        let ahead = due.saturating_sub(now - self.started);
        if !ahead.is_zero() {
            sleep(ahead).await;
        }
    }

    /// Reports new matches and the progress.
    fn report_progress(&mut self, end: Option<End>) -> String {
        let mut found = std::mem::take(&mut self.found);
        found.sort_by_key(|one| one.time);
        let records: Vec<String> = found.into_iter().map(|one| one.shown).collect();
        let passed = (clock::now() - self.started).as_secs_f64();
        let left = self.of_records.saturating_sub(self.seen.records);
        let share = real(left) / real(self.seen.records.max(1));
        let cursor: Cursor = self
            .ranges
            .iter()
            .map(|(at, from, _)| (*at, *from))
            .collect();
        let state = json!({
            "found": self.seen.found,
            "scanned_records": self.seen.records,
            "of_records": self.of_records,
            "scanned_bytes": self.seen.bytes,
            "of_bytes": self.of_bytes.max(self.seen.bytes),
            "undecodable": self.seen.damaged,
            "seconds_left": end.is_none().then_some(passed * share),
            "ended": end.map(End::name),
            "next": end.filter(|end| *end != End::Complete).map(|_| reading::write(&cursor)),
        });
        // The records are already JSON text. Reparsing them could change their numbers.
        let state = state.to_string();
        format!(
            r#"{{"records":[{}],{}"#,
            records.join(","),
            state.trim_start_matches('{')
        )
    }
}

/// The offset range to search in each partition.
async fn ranges(
    ask: &Ask,
    cores: &Cores,
    topic: &TopicView,
) -> Result<Vec<(PartitionId, Offset, Offset)>, Problem> {
    let key = TopicKey::Id(topic.id);
    let cursor = ask.query.get("cursor").map(reading::parse).transpose()?;
    let from = match ask.query.get("from") {
        Some(text) => places::parse_place(text, None)?,
        None => {
            let ago = i64::try_from(FROM.as_millis()).unwrap_or(0);
            Place::Each(Position::Time(clock::wall_ms() - ago))
        }
    };
    let to = places::parse_end(&from, ask.query.get("to").unwrap_or("end"), None)?;
    let from = places::Positions::of(&ask.visitor, &topic.name, &from).await?;
    let to = places::Positions::of(&ask.visitor, &topic.name, &to).await?;
    let mut ranges = Vec::new();
    for partition in reading::chosen(ask, topic)? {
        let at = (&key, partition);
        let end = places::resolve(cores, at, to.get(partition)).await?;
        let start = match &cursor {
            None => places::resolve(cores, at, from.get(partition)).await?,
            Some(cursor) => *cursor.get(&partition).ok_or_else(|| {
                let detail = format!("the cursor has no partition {partition}");
                Problem::new(UNKNOWN_PARTITION, detail)
            })?,
        };
        ranges.push((partition, start.min(end), end));
    }
    Ok(ranges)
}

/// The result of scanning one piece.
struct Looked {
    found: Vec<Found>,
    next: Offset,
    seen: Seen,
}

/// Opens the batches of a piece. A damaged one is counted and skipped.
fn scan_batches(
    (partition, from, to): (PartitionId, Offset, Offset),
    fetched: &Fetched,
    (room, lens): (usize, &Lens),
) -> Looked {
    let mut looked = Looked {
        found: Vec::new(),
        next: from,
        seen: Seen::default(),
    };
    let mut uncommitted = Uncommitted::of(fetched);
    let batches = fetched.records.iter().flat_map(|chunk| Batches::new(chunk));
    for batch in batches {
        let Ok((info, bytes)) = batch else {
            looked.seen.damaged += 1;
            break;
        };
        looked.seen.bytes += u64::try_from(bytes.len()).unwrap_or(0);
        if uncommitted.has(&info) {
            looked.next = looked.next.max(info.end_offset());
            if looked.next >= to {
                break;
            }
            continue;
        }
        let wanted = (partition, looked.next.max(from), to);
        match open(wanted, (&info, bytes), (room - looked.found.len(), lens)) {
            Ok((found, next)) => {
                looked.found.extend(found);
                looked.next = looked.next.max(next);
            }
            Err(_) => {
                looked.seen.damaged += 1;
                looked.next = looked.next.max(info.end_offset());
            }
        }
        if looked.found.len() >= room || looked.next >= to {
            break;
        }
    }
    looked
}

fn open(
    (partition, from, to): (PartitionId, Offset, Offset),
    (info, bytes): (&BatchInfo, &[u8]),
    (room, lens): (usize, &Lens),
) -> Result<(Vec<Found>, Offset), BatchError> {
    let mut found = Vec::new();
    let mut scratch = Vec::new();
    for record in Records::open_within(bytes, info, &mut scratch, UNPACKED_BYTES_MAX)? {
        let record = record?;
        let offset = record.offset(info);
        if offset < from || offset >= to {
            continue;
        }
        if let Some(one) = lens.show(partition, &record, info) {
            found.push(one);
            if found.len() >= room {
                return Ok((found, offset.next()));
            }
        }
    }
    Ok((found, info.end_offset()))
}
