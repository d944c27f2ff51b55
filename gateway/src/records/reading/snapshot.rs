//! `GET /v1/kv/{topic}`: the newest record of every key, and then what follows.
//!
//! Owns: which partitions have not caught up yet, and the event that says that all have.
//! Never: decides what is newest; the leader's index does.
//! Invariants: the snapshot and the live records share one cursor, so no offset is passed twice or left out.
//! Source: docs/design/keys.md#watching.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::Problem;
use api::error::ReadError;
use api::keys::KeyWish;
use api::partition::Fetched;
use api::problem::KEYS_LOADING;

use bytes::Bytes;
use model::ids::PartitionId;
use model::limits::http::RECORDS_MAX;
use model::limits::keys::WAIT_MAX;
use model::offset::Offset;
use tokio::sync::mpsc::Sender;
use tokio::time::sleep;

use super::{
    ANSWER_BYTES, Cursor, Lens, PART, Page, Part, Reading, chosen, following, is_part, parse,
    place, take_page, write,
};
use crate::answer::{Answer, EVENTS, JSON};
use crate::ask::Ask;
use crate::desk::Desk;
use crate::list::number;
use crate::records::newest;
use crate::{clock, topics, untaken};

/// Parameters of a list or a watch.
pub(crate) const PARAMETERS: &[&str] = &["cursor", "partitions", "filter", "json", "max"];

/// The pause before an index that is loading is asked again. The reader holds no permit meanwhile.
const PAUSE: Duration = Duration::from_millis(50);

/// The part of a watch in which only the newest records are sent.
pub(in crate::records) struct Snapshot {
    /// The partitions that have not caught up.
    behind: BTreeSet<PartitionId>,
    /// A page that was read before the stream began.
    first: Option<Page>,
}

/// A page of the newest records, or a stream of them that goes on with the live ones.
///
/// # Errors
/// A parameter is wrong, the topic has no index, or a partition cannot be read.
pub(crate) async fn list(ask: Ask) -> Result<Answer, Problem> {
    let mut reading = begin(&ask)?;
    let mut snapshot = Snapshot {
        behind: reading.cursor.keys().copied().collect(),
        first: None,
    };
    let page = snapshot.next(&ask.desk, &mut reading).await?;
    if ask.accepts(EVENTS) {
        snapshot.first = Some(page);
        return Ok(following::follow(ask, reading, Some(snapshot)));
    }
    let (json, is_whole) = (page.json(), snapshot.behind.is_empty());
    let fields = json.strip_suffix('}').unwrap_or_default();
    let text = format!("{fields},\"complete\":{is_whole}}}\n");
    Ok(Answer::new(JSON, text))
}

fn begin(ask: &Ask) -> Result<Reading, Problem> {
    let topic = topics::find(&ask.visitor, ask.name(0))?;
    let is_part = ask.query.get("partitions").is_some() || place(ask).is_some_and(is_part);
    let mut cursor = place(ask).map_or(Ok(Cursor::new()), parse)?;
    if cursor.is_empty() || !is_part {
        for partition in chosen(ask, &topic)? {
            cursor.entry(partition).or_insert(Offset::ZERO);
        }
    }
    let max = number(&ask.query, "max")?.unwrap_or(RECORDS_MAX);
    Ok(Reading {
        visitor: Rc::clone(&ask.visitor),
        cores: ask.visitor.cores()?,
        topic,
        cursor,
        max: max.clamp(1, RECORDS_MAX),
        lens: Arc::new(Lens::read(&ask.query)?),
        is_part,
        turn: ask.turn(),
        pace: None,
    })
}

impl Snapshot {
    /// Sends the snapshot and the event `ready`, unless the client goes away.
    pub(in crate::records) async fn send(
        mut self,
        desk: &Desk,
        reading: &mut Reading,
        events: &Sender<Bytes>,
    ) -> Result<(), Problem> {
        while !events.is_closed() {
            if let Some(page) = self.first.take() {
                events.send(untaken::count(desk, page.event())?).await.ok();
            }
            if self.behind.is_empty() {
                let part = reading.is_part.then_some(PART);
                let next = write(&reading.cursor) + &String::from_iter(part);
                let ready = format!("event: ready\ndata: {{\"next\":\"{next}\"}}\n\n");
                events.send(ready.into()).await.ok();
                break;
            }
            self.first = match self.next(desk, reading).await {
                // A stream outlasts an election.
                Err(problem) if problem.kind == KEYS_LOADING => None,
                page => Some(page?),
            };
        }
        Ok(())
    }

    async fn next(&mut self, desk: &Desk, reading: &mut Reading) -> Result<Page, Problem> {
        let until = clock::now() + WAIT_MAX;
        loop {
            match self.try_next(desk, reading).await {
                Err(problem) if problem.kind == KEYS_LOADING && clock::now() < until => {}
                page => return page,
            }
            sleep(PAUSE).await;
        }
    }

    async fn try_next(&mut self, desk: &Desk, reading: &mut Reading) -> Result<Page, Problem> {
        // An index that is behind makes this wait, which must not stop all other readers.
        let _share = desk.snapshots.acquire().await;
        let _turn = desk.readers.acquire().await;
        let (mut parts, mut ends) = (BTreeMap::new(), Vec::new());
        let (mut records, mut bytes) = (0, 0);
        reading.turn = reading.turn.wrapping_add(1) % self.behind.len().max(1);
        let turns = self.behind.iter().cycle().skip(reading.turn);
        for partition in turns.take(self.behind.len()) {
            let wanted = reading.cursor.get(partition).copied().unwrap_or_default();
            let (from, fetched) = fetch(reading, *partition, wanted).await?;
            ends.push((*partition, fetched.last_stable));
            let part = reading.open((*partition, from), fetched).await?;
            (records, bytes) = (records + part.found.len(), bytes + part.bytes);
            // A new reader has missed nothing.
            let gone = wanted.distance(from) * u64::from(wanted > Offset::ZERO);
            parts.insert(*partition, Part { gone, ..part });
            if records >= reading.max || bytes >= ANSWER_BYTES {
                break;
            }
        }
        // The guard knows nothing of a logout.
        reading.visitor.check()?;
        let mut page = take_page(&mut reading.cursor, parts, reading.max);
        page.next.extend(reading.is_part.then_some(PART));
        for (partition, end) in ends {
            if reading.cursor.get(&partition) >= Some(&end) {
                self.behind.remove(&partition);
            }
        }
        Ok(page)
    }
}

/// Some newest records, and the offset from which they are: `from`, or the log start if that is higher.
async fn fetch(
    reading: &Reading,
    partition: PartitionId,
    mut from: Offset,
) -> Result<(Offset, Fetched), Problem> {
    loop {
        let place = (&reading.topic, partition);
        match newest(&reading.cores, place, KeyWish::Snapshot(from)).await? {
            Err(ReadError::OutOfRange { log_start, .. }) if from < log_start => from = log_start,
            fetched => return Ok((from, fetched?)),
        }
    }
}
