//! Finding dead letters in their topic.
//!
//! Owns: the parameters that select dead letters, and the bounds of one request.
//! Never: locks a dead letter; decodes records on the HTTP thread.
//! Invariants: `next` resumes after the last examined record, so that every dead letter is found once.
//! Source: docs/design/gateway.md#dead-letters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::Problem;
use api::error::ReadError;
use api::metadata::{TopicKey, TopicView};
use api::partition::{Fetched, Uncommitted};
use api::problem::{BAD_PARAMETER, NO_ANSWER};
use api::queue::{QueueCommand, QueueError, QueueReply};
use model::batch::{BatchInfo, Batches, Record, Records};
use model::ids::PartitionId;
use model::limits::http::{READ_BYTES_MAX, RECORDS_MAX};
use model::limits::queue::RUNS_MAX;
use model::offset::{Offset, Position};
use model::time::words::{date_ms, duration_ms};
use tokio::task::spawn_blocking;

use super::letter::{self, Letter};
use crate::ask::Ask;
use crate::queues::{self, MEMORY};
use crate::records::{self, ANSWER_BYTES, Cursor, Lens, UNPACKED_BYTES_MAX};
use crate::{clock, places, topics};

/// How long a request reads. The rest is left to the next one.
const TIME_MAX: Duration = Duration::from_secs(5);

/// Separate ranges of closed dead letters in a partition. Each is two runs of the queue that remembers them. The rest of its runs
/// is for one replay: the ranges that it has closed so far, and those of its next command.
const CLOSED_RANGES_MAX: usize = 6_000;
const _: () = assert!(2 * (CLOSED_RANGES_MAX + 2 * RECORDS_MAX) < RUNS_MAX);

/// The dead letters below this offset are closed, and those in the ranges after it.
type Closed = (Offset, Vec<(Offset, Offset)>);

/// What the dead letters are read for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Use {
    Count,
    Show,
    Replay,
}

/// The dead letters that a request means.
struct Choice {
    purpose: Use,
    lens: Lens,
    group: Option<String>,
    source: Option<String>,
    named: Option<BTreeSet<(PartitionId, Offset)>>,
    before_ms: Option<i64>,
    with_closed: bool,
}

/// A search for dead letters.
pub(super) struct Scan {
    choice: Arc<Choice>,
    from: Cursor,
    until: Option<Cursor>,
    deadline: Instant,
}

/// The result of a search.
pub(super) struct Scanned {
    pub(super) letters: Vec<Letter>,
    /// The cursor at which to go on; `None` at the end.
    pub(super) next: Option<String>,
    /// The cursor of the end. A replay that keeps to it does not meet its own records again.
    pub(super) until: String,
    closed: BTreeMap<PartitionId, Closed>,
}

/// The search in one partition.
struct Part {
    topic: String,
    partition: PartitionId,
    next: Offset,
    end: Offset,
    closed: Closed,
    found: Found,
}

/// The dead letters of all partitions so far.
struct Found {
    letters: Vec<Letter>,
    max: usize,
    bytes: usize,
}

impl Scan {
    /// Reads the parameters.
    pub(super) fn read(ask: &Ask, purpose: Use) -> Result<Self, Problem> {
        let query = &ask.query;
        let named = query.get("letters").map(named).transpose()?;
        let choice = Choice {
            purpose,
            lens: Lens::read(query)?,
            group: query.get("group").map(str::to_owned),
            source: query.get("source").map(str::to_owned),
            before_ms: query.get("before").map(moment).transpose()?,
            with_closed: topics::flag(query, "closed")? || purpose == Use::Show && named.is_some(),
            named,
        };
        let cursor = |name| query.get(name).map(records::parse).transpose();
        Ok(Self {
            choice: Arc::new(choice),
            from: cursor("cursor")?.unwrap_or_default(),
            until: cursor("until")?,
            deadline: clock::now() + TIME_MAX,
        })
    }

    /// Finds up to `max` dead letters, partition by partition.
    pub(super) async fn run(
        &self,
        ask: &Ask,
        topic: &TopicView,
        max: usize,
    ) -> Result<Scanned, Problem> {
        let cores = ask.visitor.cores()?;
        let mut found = Found {
            letters: Vec::new(),
            max,
            bytes: 0,
        };
        let (mut next, mut until, mut is_over) = (Cursor::new(), Cursor::new(), true);
        // Every request makes one step, so that a client that repeats it comes to an end.
        let mut is_late = false;
        let mut all_closed = BTreeMap::new();
        for partition in topic.partitions.iter().map(|one| one.partition) {
            let end = places::resolve(&cores, (&TopicKey::Id(topic.id), partition), Position::End)
                .await?;
            let limit = self
                .until
                .as_ref()
                .map(|all| all.get(&partition).copied().unwrap_or_default());
            let mut part = Part {
                topic: topic.name.clone(),
                partition,
                next: self.from.get(&partition).copied().unwrap_or_default(),
                end: end.min(limit.unwrap_or(end)),
                closed: closed(ask, topic, partition).await?,
                found,
            };
            while part.seek(&self.choice) && part.found.has_room() && !is_late {
                part = Box::pin(self.step(ask, topic, part)).await?;
                is_late = clock::now() >= self.deadline;
            }
            is_over &= part.next >= part.end;
            next.insert(partition, part.next);
            until.insert(partition, part.end);
            all_closed.insert(partition, part.closed);
            found = part.found;
        }
        Ok(Scanned {
            letters: found.letters,
            closed: all_closed,
            next: (!is_over).then(|| records::write_cursor(&next)),
            until: records::write_cursor(&until),
        })
    }

    async fn step(&self, ask: &Ask, topic: &TopicView, mut part: Part) -> Result<Part, Problem> {
        let _turn = ask.desk.readers.acquire().await;
        let (cores, place) = (ask.visitor.cores()?, (topic, part.partition, part.next));
        let fetched = match records::fetch(&cores, place, (READ_BYTES_MAX, None)).await? {
            Ok(fetched) => fetched,
            Err(ReadError::OutOfRange { log_start, .. }) if part.next < log_start => {
                return Ok(Part {
                    next: log_start,
                    ..part
                });
            }
            Err(error) => return Err(error.into()),
        };
        let choice = Arc::clone(&self.choice);
        let opened = spawn_blocking(move || {
            part.open(&fetched, &choice);
            part
        });
        opened
            .await
            .map_err(|_| Problem::new(NO_ANSWER, "the broker stops"))
    }
}

impl Scanned {
    /// Refuses dead letters that could be replayed but not closed. Every repetition would replay them again.
    pub(super) fn check_room<'a>(
        &self,
        letters: impl Iterator<Item = &'a Letter>,
    ) -> Result<(), Problem> {
        let mut offsets = BTreeMap::<_, Vec<Offset>>::new();
        for letter in letters {
            offsets
                .entry(letter.partition)
                .or_default()
                .push(letter.offset);
        }
        for (partition, closed) in &self.closed {
            if offsets
                .get(partition)
                .is_some_and(|own| !has_room(closed, own))
            {
                let what = format!(
                    "the closed dead letters of partition {partition} would form more than {CLOSED_RANGES_MAX} separate ranges; fix: replay or purge the older open ones first"
                );
                return Err(QueueError::LimitReached(what).into());
            }
        }
        Ok(())
    }
}

/// Whether these open offsets may be closed too. That is always so if it adds no range.
fn has_room((start, ranges): &Closed, offsets: &[Offset]) -> bool {
    let mut all = ranges.clone();
    all.extend(offsets.iter().map(|offset| (*offset, *offset)));
    all.sort_unstable();
    let ends = std::iter::once(*start).chain(all.iter().map(|(_, last)| last.next()));
    let apart = ends.zip(&all).filter(|(end, (first, _))| end < first);
    apart.count() <= CLOSED_RANGES_MAX.max(ranges.len())
}

/// What the group `rapidmq.dlq` has accepted. Whoever may read the dead letters may know that.
async fn closed(ask: &Ask, topic: &TopicView, partition: PartitionId) -> Result<Closed, Problem> {
    let command = QueueCommand::Describe(queues::key(topic, partition, MEMORY));
    Ok(
        match queues::send(&*ask.desk.cores_as_broker()?, command).await? {
            QueueReply::Described(Ok(Some(view))) => (view.start, view.finished),
            _ => (Offset::ZERO, Vec::new()),
        },
    )
}

impl Found {
    const fn has_room(&self) -> bool {
        self.letters.len() < self.max && self.bytes < ANSWER_BYTES
    }
}

impl Part {
    /// The first open dead letter at or after an offset.
    fn first_open(&self, from: Offset) -> Offset {
        let (start, ranges) = &self.closed;
        let from = from.max(*start);
        match ranges.get(ranges.partition_point(|(_, last)| *last < from)) {
            Some((first, last)) if *first <= from => last.next(),
            _ => from,
        }
    }

    /// Passes over what cannot be wanted; `false` at the end.
    fn seek(&mut self, choice: &Choice) -> bool {
        if !choice.with_closed {
            self.next = self.first_open(self.next);
        }
        if let Some(named) = &choice.named {
            let mut later =
                named.range((self.partition, self.next)..=(self.partition, Offset::MAX));
            self.next = later.next().map_or(self.end, |(_, offset)| *offset);
        }
        self.next < self.end
    }

    fn open(&mut self, fetched: &Fetched, choice: &Choice) {
        let (from, mut unpacked) = (self.next, 0);
        let mut uncommitted = Uncommitted::of(fetched);
        let batches = fetched
            .records
            .iter()
            .flat_map(|chunk| Batches::new(chunk).map_while(Result::ok));
        for (info, batch) in batches {
            let mut scratch = Vec::new();
            let records = (!uncommitted.has(&info))
                .then(|| Records::open_within(batch, &info, &mut scratch, UNPACKED_BYTES_MAX).ok());
            for record in records
                .flatten()
                .into_iter()
                .flatten()
                .map_while(Result::ok)
            {
                if !self.found.has_room() {
                    return;
                }
                self.examine(&record, &info, choice);
            }
            self.next = self.next.max(info.end_offset());
            unpacked += scratch.len();
            if unpacked >= UNPACKED_BYTES_MAX || self.next >= self.end {
                return;
            }
        }
        // The rest belongs to a transaction that is still open.
        if self.next == from {
            self.end = from;
        }
    }

    fn examine(&mut self, record: &Record<'_>, batch: &BatchInfo, choice: &Choice) {
        let offset = record.offset(batch);
        if offset < self.next || offset >= self.end {
            return;
        }
        self.next = offset.next();
        let mut letter = Letter::of(self.partition, record, batch);
        letter.is_open = self.first_open(offset) == offset;
        if !choice.takes(&letter) || !choice.lens.takes(self.partition, record, batch) {
            return;
        }
        match choice.purpose {
            Use::Count => {}
            Use::Show => {
                let found = choice.lens.show(self.partition, record, batch);
                letter.shown = found
                    .map(|found| found.with(&letter.fields(record)))
                    .unwrap_or_default();
                self.found.bytes += letter.shown.len();
            }
            Use::Replay => {
                letter.copy = Some(letter.copy(record, &self.topic));
                self.found.bytes += record.raw.len();
            }
        }
        self.found.letters.push(letter);
    }
}

impl Choice {
    fn takes(&self, letter: &Letter) -> bool {
        let origin = letter.origin.as_ref();
        let fits = |wanted: &Option<String>, own: Option<&String>| {
            wanted.is_none() || wanted.as_ref() == own
        };
        (letter.is_open || self.with_closed)
            && fits(&self.group, origin.map(|one| &one.group))
            && fits(&self.source, origin.map(|one| &one.topic))
            && self.before_ms.is_none_or(|before| letter.time < before)
            && self
                .named
                .as_ref()
                .is_none_or(|all| all.contains(&(letter.partition, letter.offset)))
    }
}

fn named(list: &str) -> Result<BTreeSet<(PartitionId, Offset)>, Problem> {
    let places = list.split(',').map(|text| {
        letter::place(text).ok_or_else(|| {
            let detail =
                format!("`{text}` is not a dead letter; write its partition and offset as 0@17");
            Problem::new(BAD_PARAMETER, detail)
        })
    });
    places.collect()
}

fn moment(text: &str) -> Result<i64, Problem> {
    let ago = duration_ms(text).map(|ms| clock::wall_ms().saturating_sub(ms));
    ago.or_else(|| date_ms(text)).ok_or_else(|| {
        let detail = format!(
            "before is `{text}`; write an age such as 7d, or a time such as 2026-11-20T10:00"
        );
        Problem::new(BAD_PARAMETER, detail)
    })
}

#[cfg(test)]
mod tests;
