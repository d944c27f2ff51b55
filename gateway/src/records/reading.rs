//! `GET /v1/topics/{topic}/records`.
//!
//! Owns: the start position, the contents of a page, and the next cursor.
//! Never: waits while there are records.
//! Invariants: records are in the order of their times, those of one partition in the order of their offsets.
//! Source: docs/design/gateway.md#records.

mod slow;
pub(crate) mod snapshot;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::access::{Operation, Resource};
use api::error::ReadError;
use api::keys::{KeyCommand, KeyWish};
use api::metadata::{TopicKey, TopicView};
use api::partition::{Fetch, Fetched, Isolation, Uncommitted};
use api::problem::{BAD_PARAMETER, DAMAGED, NO_ANSWER, UNKNOWN_PARTITION};
use api::{PartitionCommand, PartitionReply, Problem, Reply};
use bytes::Bytes;
use model::batch::{BatchError, BatchInfo, Batches, Compression, Records};
use model::ids::PartitionId;
use model::limits::http::{ANSWER_TIME_MAX, READ_BYTES_MAX, RECORDS_MAX, WAIT_MAX};
use model::offset::Offset;
use model::time::words::duration_ms;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

use super::following;
use super::lens::{Found, Lens};
use crate::access::Visitor;
use crate::answer::{Answer, EVENTS, JSON, NDJSON};
use crate::ask::Ask;
use crate::cores::Cores;
use crate::desk::Desk;
use crate::list::number;
use crate::places;
use crate::topics;

/// Parameters of a read.
pub(crate) const PARAMETERS: &[&str] = &[
    "from",
    "group",
    "cursor",
    "partitions",
    "filter",
    "json",
    "max",
    "wait",
    "slow",
    "behind",
];

/// The default number of records per response.
const RECORDS: usize = 100;
/// The records of each partition that a reader without a position gets.
const RECENT: u64 = 10;
/// How long they are looked for. A view may have none in a long log, and a look at it must not fail.
const RECENT_TIME_MAX: Duration = Duration::from_secs(5);
/// Partitions that a reader waits on at once. With more, it polls.
const WAITING_MAX: usize = 64;
/// The polling interval.
const LOOK_PAUSE: Duration = Duration::from_secs(1);
/// Bytes decoded on the HTTP thread. Larger or compressed batches would delay other requests.
const AT_ONCE_BYTES: usize = 32 << 10;
/// Bytes that the records of a batch may decompress to.
pub(crate) const UNPACKED_BYTES_MAX: usize = 64 << 20;
/// Bytes of records, unpacked, after which other partitions have their turn in the next answer.
pub(crate) const ANSWER_BYTES: usize = 8 << 20;
/// Bytes that are fetched of a partition, however many there are.
const FETCH_BYTES_MIN: usize = 64 << 10;

/// Next offset to read of each partition.
pub(crate) type Cursor = BTreeMap<PartitionId, Offset>;

/// The result from one partition.
#[derive(Default)]
struct Part {
    found: Vec<Found>,
    bytes: usize,
    /// Bytes after decompression.
    unpacked: usize,
    /// Batches that could not be opened.
    damaged: u64,
    /// The offset after the last examined record.
    next: Offset,
    /// Records between the cursor and the first that is still there.
    gone: u64,
}

/// The state of a read.
pub(crate) struct Reading {
    visitor: Rc<Visitor>,
    cores: Rc<Cores>,
    topic: TopicView,
    cursor: Cursor,
    max: usize,
    lens: Arc<Lens>,
    /// Only the partitions that were named; otherwise those that the topic gets later, too.
    is_part: bool,
    /// Partition that is read first, so that busy ones do not keep the others waiting for ever.
    turn: usize,
    /// What happens if the reader falls behind; without it the reader reads on.
    pace: Option<Box<slow::Pace>>,
}

/// A page of records and the next cursor.
pub(crate) struct Page {
    pub(crate) records: Vec<String>,
    pub(super) next: String,
    gone: u64,
    damaged: u64,
    /// What a slow reader does not get, each as JSON.
    missed: Vec<String>,
    /// The page as a server-sent event, built on first use.
    event: OnceCell<Bytes>,
}

/// Reads the next records of a topic.
///
/// # Errors
/// A parameter is wrong, or a partition cannot be read.
pub(crate) async fn read(ask: Ask) -> Result<Answer, Problem> {
    let mut reading = Reading::begin(&ask).await?;
    if ask.accepts(EVENTS) {
        return Ok(following::follow(ask, reading, None));
    }
    let mut page = reading.next_paced(&ask.desk).await?;
    let wait = wait(&ask)?;
    if page.is_empty() && !wait.is_zero() {
        reading.wait(wait).await?;
        page = reading.next_paced(&ask.desk).await?;
    }
    if ask.accepts(NDJSON) {
        let lines = page.records.iter().map(|record| format!("{record}\n"));
        return Ok(Answer::new(NDJSON, lines.collect::<String>()));
    }
    Ok(Answer::new(JSON, format!("{}\n", page.json())))
}

impl Page {
    /// Whether there is nothing to send.
    pub(crate) const fn is_empty(&self) -> bool {
        self.records.is_empty() && self.gone == 0 && self.damaged == 0 && self.missed.is_empty()
    }

    /// As a server-sent event.
    pub(super) fn event(&self) -> Bytes {
        // Without data no event fires, but a browser still stores the id.
        let make = || match self.is_empty() {
            true => Bytes::from(format!("id: {}\n\n", self.next)),
            false => Bytes::from(format!("id: {}\ndata: {}\n\n", self.next, self.json())),
        };
        self.event.get_or_init(make).clone()
    }

    /// One line.
    pub(crate) fn json(&self) -> String {
        let gone = match self.gone {
            0 => String::new(),
            gone => format!(r#","records_gone":{gone}"#),
        };
        let damaged = match self.damaged {
            0 => String::new(),
            damaged => format!(r#","undecodable":{damaged}"#),
        };
        let missed = match self.missed.join(",") {
            none if none.is_empty() => none,
            some => format!(r#","missed":[{some}]"#),
        };
        let records = self.records.join(",");
        format!(
            r#"{{"records":[{records}],"next":"{}"{gone}{damaged}{missed}}}"#,
            self.next
        )
    }

    /// Its approximate length as text.
    pub(super) fn bytes(&self) -> usize {
        self.records.iter().map(String::len).sum()
    }
}

impl Reading {
    pub(crate) async fn begin(ask: &Ask) -> Result<Self, Problem> {
        let topic = topics::find(&ask.visitor, ask.name(0))?;
        let cores = ask.visitor.cores()?;
        let max = number(&ask.query, "max")?.unwrap_or(RECORDS);
        Ok(Self {
            cursor: begin(ask, &cores, &topic).await?,
            max: max.clamp(1, RECORDS_MAX),
            lens: Arc::new(Lens::read(&ask.query)?),
            is_part: ask.query.get("partitions").is_some() || place(ask).is_some_and(is_part),
            turn: ask.turn(),
            pace: slow::Pace::read(&ask.query)?,
            visitor: Rc::clone(&ask.visitor),
            cores,
            topic,
        })
    }

    /// The records that are there now; possibly none.
    pub(super) async fn next(&mut self, desk: &Desk) -> Result<Page, Problem> {
        // Many may wait, few have records in memory.
        let _turn = desk.readers.acquire().await;
        self.topic = topics::find(&self.visitor, &self.topic.name)?;
        if !self.is_part {
            for added in &self.topic.partitions {
                self.cursor.entry(added.partition).or_insert(Offset::ZERO);
            }
        }
        self.turn = self.turn.wrapping_add(1) % self.cursor.len().max(1);
        let parts = self.gather().await?;
        // The guard knows nothing of a logout.
        self.visitor.check()?;
        let mut page = take_page(&mut self.cursor, parts, self.max);
        if self.is_part {
            page.next.push(PART);
        }
        Ok(page)
    }

    /// The next page for a tailing reader, shared with others at the same position.
    pub(crate) async fn next_shared(&mut self, desk: &Desk) -> Result<Rc<Page>, Problem> {
        // A shared page never passes the guard under this reader's name.
        self.visitor
            .require(Operation::Read, Resource::Topic(&self.topic.name))?;
        if let Some(page) = self.next_if_slow(desk).await? {
            return Ok(Rc::new(page));
        }
        let wishes = format!("{} {}", self.max, self.lens.name);
        let question = (self.topic.id.to_string(), write(&self.cursor), wishes);
        if let Some(page) = desk.hub.find_page(&question) {
            self.cursor = parse(&page.next)?;
            return Ok(page);
        }
        let page = Rc::new(self.next(desk).await?);
        desk.hub.keep(question, &page);
        Ok(page)
    }

    /// Limits the number of records per page.
    pub(crate) fn bound(&mut self, max: usize) {
        self.max = max.clamp(1, RECORDS_MAX);
    }

    /// Waits for records, with a timeout.
    pub(super) async fn wait(&self, wait: Duration) -> Result<(), Problem> {
        wait_for_any(&self.cores, &self.topic, &self.cursor, wait).await
    }

    /// Waits together with other readers at the same position.
    pub(crate) async fn wait_shared(&self, desk: &Desk, wait: Duration) {
        let place = (self.topic.id.to_string(), write(&self.cursor));
        // The wait belongs to no single reader, and no record comes out of it.
        let cores = desk
            .cores_as_broker()
            .unwrap_or_else(|_| Rc::clone(&self.cores));
        let (topic, cursor) = (self.topic.clone(), self.cursor.clone());
        let first = || async move {
            // The next read reports the error. Pause, so that it does not repeat in a tight loop.
            if wait_for_any(&cores, &topic, &cursor, WAIT_MAX)
                .await
                .is_err()
            {
                sleep(LOOK_PAUSE).await;
            }
        };
        desk.hub.wait(place, wait, first).await;
    }

    async fn open(&self, place: (PartitionId, Offset), fetched: Fetched) -> Result<Part, Problem> {
        let (max, lens) = (self.max, Arc::clone(&self.lens));
        if is_light(&fetched) {
            return open(place, &fetched, (max, &lens));
        }
        let opened = spawn_blocking(move || open(place, &fetched, (max, &lens))).await;
        opened.unwrap_or_else(|_| Err(Problem::new(NO_ANSWER, "the broker stops")))
    }

    async fn gather(&self) -> Result<BTreeMap<PartitionId, Part>, Problem> {
        let mut parts = BTreeMap::new();
        let mut bytes = 0;
        let share = (ANSWER_BYTES / self.cursor.len().max(1)).max(FETCH_BYTES_MIN);
        let share = u32::try_from(share).map_or(READ_BYTES_MAX, |share| share.min(READ_BYTES_MAX));
        let places = self.cursor.iter().cycle().skip(self.turn);
        for (partition, offset) in places.take(self.cursor.len()) {
            let mut from = *offset;
            let mut gone = 0;
            let fetched = loop {
                let place = (&self.topic, *partition, from);
                match fetch(&self.cores, place, (share, None)).await? {
                    Ok(fetched) => break fetched,
                    // Retention has passed the reader. It resumes at the log start and is told of
                    // the gap.
                    Err(ReadError::OutOfRange { log_start, .. }) if from < log_start => {
                        gone += log_start.get() - from.get();
                        from = log_start;
                    }
                    Err(error) => return Err(error.into()),
                }
            };
            let part = self.open((*partition, from), fetched).await?;
            bytes += part.bytes;
            parts.insert(*partition, Part { gone, ..part });
            if bytes >= ANSWER_BYTES {
                break;
            }
        }
        Ok(parts)
    }
}

pub(crate) fn wait(ask: &Ask) -> Result<Duration, Problem> {
    let Some(text) = ask.query.get("wait") else {
        return Ok(Duration::ZERO);
    };
    let wait = duration_ms(text).and_then(|ms| u64::try_from(ms).ok());
    let wait = wait.map(Duration::from_millis).ok_or_else(|| {
        let detail = format!("wait is `{text}`; write it as 500ms or 30s");
        Problem::new(BAD_PARAMETER, detail)
    })?;
    Ok(wait.min(WAIT_MAX))
}

/// The cursor or start position of a request.
fn place(ask: &Ask) -> Option<&str> {
    let went_on = Some(ask.last_event.as_str()).filter(|place| !place.is_empty());
    went_on.or(ask.query.get("cursor"))
}

/// Resolves the reader's start offsets.
async fn begin(ask: &Ask, cores: &Cores, topic: &TopicView) -> Result<Cursor, Problem> {
    if let Some(text) = place(ask) {
        return parse(text);
    }
    let positions = match ask.query.get("from") {
        Some(text) => {
            let place = places::parse_place(text, ask.query.get("group"))?;
            Some(places::Positions::of(&ask.visitor, &topic.name, &place).await?)
        }
        None => None,
    };
    let (key, deadline) = (
        TopicKey::Id(topic.id),
        crate::clock::now() + RECENT_TIME_MAX,
    );
    let mut cursor = Cursor::new();
    for partition in chosen(ask, topic)? {
        let at = (&key, partition);
        let offset = match &positions {
            Some(positions) => places::resolve(cores, at, positions.get(partition)).await?,
            None => places::recent(cores, at, RECENT, deadline).await?,
        };
        cursor.insert(partition, offset);
    }
    Ok(cursor)
}

pub(super) fn chosen(ask: &Ask, topic: &TopicView) -> Result<Vec<PartitionId>, Problem> {
    let all = topic.partitions.iter().map(|one| one.partition);
    let Some(text) = ask.query.get("partitions") else {
        return Ok(all.collect());
    };
    let all: Vec<PartitionId> = all.collect();
    let chosen = text.split(',').map(|number| {
        let partition = number.trim().parse().map(PartitionId::new).ok();
        partition.filter(|one| all.contains(one)).ok_or_else(|| {
            let detail = format!("{} has no partition `{number}`", topic.name);
            Problem::new(UNKNOWN_PARTITION, detail)
        })
    });
    chosen.collect()
}

/// A cursor suffix that restricts the reader to the listed partitions.
const PART: char = '!';

fn is_part(cursor: &str) -> bool {
    cursor.ends_with(PART)
}

/// `0:42,1:17`.
pub(crate) fn parse(text: &str) -> Result<Cursor, Problem> {
    let places = text.strip_suffix(PART).unwrap_or(text).split(',');
    let places = places.map(|place| {
        let (partition, offset) = place.split_once(':')?;
        let partition = PartitionId::new(partition.parse().ok()?);
        let offset = offset
            .parse()
            .ok()
            .filter(|offset| *offset <= Offset::MAX.get())?;
        Some((partition, Offset::new(offset)))
    });
    places.collect::<Option<Cursor>>().ok_or_else(|| {
        let detail = format!("`{text}` is not a cursor; take it from `next` of an answer");
        Problem::new(BAD_PARAMETER, detail)
    })
}

pub(crate) fn write(cursor: &Cursor) -> String {
    let places = cursor.iter();
    let places: Vec<String> = places
        .map(|(at, offset)| format!("{at}:{offset}"))
        .collect();
    places.join(",")
}

pub(crate) async fn fetch(
    cores: &Cores,
    (topic, partition, offset): (&TopicView, PartitionId, Offset),
    (bytes_max, wait): (u32, Option<Duration>),
) -> Result<Result<Fetched, ReadError>, Problem> {
    let command = PartitionCommand::Fetch(Fetch {
        topic: TopicKey::Id(topic.id),
        partition,
        offset,
        leader_epoch: None,
        last_fetched_epoch: None,
        isolation: Isolation::ReadCommitted,
        bytes_max,
        at_least_one: true,
        rack: None,
        wait_until: wait.map(|wait| cores.after(wait)),
    });
    let patience = ANSWER_TIME_MAX + wait.unwrap_or_default();
    match cores.ask_for(command, patience).await? {
        Reply::Partition(PartitionReply::Fetched(fetched)) => Ok(fetched),
        _ => Err(Ask::no_answer()),
    }
}

/// Asks the key index of a partition.
pub(crate) async fn newest(
    cores: &Cores,
    (topic, partition): (&TopicView, PartitionId),
    wish: KeyWish,
) -> Result<Result<Fetched, ReadError>, Problem> {
    let command = KeyCommand {
        topic: TopicKey::Id(topic.id),
        partition,
        wish,
    };
    match cores.ask(PartitionCommand::Key(command.into())).await? {
        Reply::Partition(PartitionReply::Fetched(fetched)) => Ok(fetched),
        _ => Err(Ask::no_answer()),
    }
}

/// Whether the records are few and uncompressed.
pub(super) fn is_light(fetched: &Fetched) -> bool {
    let mut batches = fetched.records.iter().flat_map(|chunk| Batches::new(chunk));
    let is_open = |info: &BatchInfo| info.compression == Compression::None;
    fetched.bytes <= AT_ONCE_BYTES
        && batches.all(|batch| batch.is_ok_and(|(info, _)| is_open(&info)))
}

/// Decodes at most `max` fetched records, and roughly one response's worth of bytes.
fn open(
    (partition, from): (PartitionId, Offset),
    fetched: &Fetched,
    (max, lens): (usize, &Lens),
) -> Result<Part, Problem> {
    let damaged = |error: BatchError| {
        Problem::new(
            DAMAGED,
            format!("partition {partition} from {from}: {error}"),
        )
    };
    let mut part = Part {
        next: from,
        ..Part::default()
    };
    let mut uncommitted = Uncommitted::of(fetched);
    let batches = fetched.records.iter().flat_map(|chunk| Batches::new(chunk));
    for batch in batches {
        let (info, bytes) = batch.map_err(damaged)?;
        let room = max - part.found.len();
        let taken = match uncommitted.has(&info) {
            true => Ok(true),
            false => part.take_records(partition, (&info, bytes), (room, lens)),
        };
        match taken {
            Ok(true) => {}
            Ok(false) => break,
            // Report the batch and skip it. It may have cost as much as the largest batch.
            Err(_) => {
                part.damaged += 1;
                part.unpacked = UNPACKED_BYTES_MAX;
            }
        }
        part.next = part.next.max(info.end_offset());
        if part.unpacked >= UNPACKED_BYTES_MAX {
            break;
        }
    }
    Ok(part)
}

impl Part {
    /// Takes records of a batch; `false` if not all of them have room.
    fn take_records(
        &mut self,
        partition: PartitionId,
        (info, bytes): (&BatchInfo, &[u8]),
        (mut room, lens): (usize, &Lens),
    ) -> Result<bool, BatchError> {
        let mut scratch = Vec::new();
        let from = self.next;
        let records = Records::open_within(bytes, info, &mut scratch, UNPACKED_BYTES_MAX)?;
        for record in records {
            let record = record?;
            let offset = record.offset(info);
            if offset < from {
                continue;
            }
            if room == 0 || self.bytes >= ANSWER_BYTES {
                return Ok(false);
            }
            self.next = offset.next();
            if let Some(found) = lens.show(partition, &record, info) {
                room -= 1;
                self.bytes += found.shown.len();
                self.found.push(found);
            }
        }
        self.unpacked += scratch.len();
        Ok(true)
    }
}

/// Waits until any partition has records, with a timeout.
pub(super) async fn wait_for_any(
    cores: &Rc<Cores>,
    topic: &TopicView,
    cursor: &Cursor,
    wait: Duration,
) -> Result<(), Problem> {
    if cursor.len() > WAITING_MAX {
        sleep(wait.min(LOOK_PAUSE)).await;
        return Ok(());
    }
    // Fetches still parked at the end are cancelled.
    let mut waiting = JoinSet::new();
    for (partition, offset) in cursor {
        let (cores, topic) = (Rc::clone(cores), topic.clone());
        let (partition, offset) = (*partition, *offset);
        waiting.spawn_local(async move {
            // Discard the data and reread it under a permit: thousands of readers may wait for one
            // record.
            let fetched = fetch(&cores, (&topic, partition, offset), (1, Some(wait))).await?;
            Ok::<_, Problem>(fetched.is_ok_and(|fetched| fetched.bytes == 0))
        });
    }
    while let Some(ended) = waiting.join_next().await {
        match ended {
            Ok(Ok(true)) => {}
            Ok(Err(problem)) => return Err(problem),
            Ok(Ok(false)) | Err(_) => return Ok(()),
        }
    }
    Ok(())
}

/// Cuts a page from the gathered records and advances the cursor.
fn take_page(cursor: &mut Cursor, parts: BTreeMap<PartitionId, Part>, max: usize) -> Page {
    let gone = parts.values().map(|part| part.gone).sum();
    let damaged = parts.values().map(|part| part.damaged).sum();
    let mut found = Vec::new();
    for (partition, part) in parts {
        cursor.insert(partition, part.next);
        found.extend(part.found);
    }
    found.sort_by_key(|one| (one.time, one.partition, one.offset));
    // Timestamps may decrease within a partition, but its records must stay in offset order.
    let mut shown = in_order(found);
    for left in shown.iter().skip(max) {
        let next = cursor.entry(left.partition).or_insert(left.offset);
        *next = (*next).min(left.offset);
    }
    shown.truncate(max);
    Page {
        records: shown.into_iter().map(|one| one.shown).collect(),
        next: write(cursor),
        gone,
        damaged,
        missed: Vec::new(),
        event: OnceCell::new(),
    }
}

/// Sorts each partition's records by offset, within the slots that they occupy.
fn in_order(found: Vec<Found>) -> Vec<Found> {
    let turns: Vec<PartitionId> = found.iter().map(|one| one.partition).collect();
    let mut queues = BTreeMap::<PartitionId, Vec<Found>>::new();
    for one in found {
        queues.entry(one.partition).or_default().push(one);
    }
    for queue in queues.values_mut() {
        // Taken from the end.
        queue.sort_by_key(|one| std::cmp::Reverse(one.offset));
    }
    let mut next = |partition| queues.get_mut(&partition)?.pop();
    turns.into_iter().filter_map(&mut next).collect()
}

#[cfg(test)]
mod tests;
