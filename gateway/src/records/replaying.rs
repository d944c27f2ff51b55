//! The fetches of a replay.
//!
//! Owns: the shell around [`model::replay::Replay`], its cursor, and its share of the gateway's memory.
//! Never: decides an order or a time; knows a message of a socket.
//! Invariants: every fetch runs with the visitor's rights. A replay that begins at a cursor goes on in the same order.
//! Source: docs/replay.md#websocket-and-grpc, ADR-0059.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use api::Problem;
use api::error::ReadError;
use api::metadata::{TopicKey, TopicView};
use api::problem::{BAD_PARAMETER, BUSY, DAMAGED, NO_ANSWER};
use futures_util::future::select_all;
use model::limits::replay::{GATEWAY_BYTES_MAX, SUBSCRIPTION_BYTES};
use model::offset::{Offset, Place};
use model::replay::{Piece, Plan, Replay, Source, Speed, Want};
use model::time::Instant;
use serde_json::Value;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::lens::{Found, Lens};
use super::reading::{self, Cursor};
use crate::access::Visitor;
use crate::ask::Ask;
use crate::cores::Cores;
use crate::places::{self, Positions};
use crate::query::Query;
use crate::{clock, topics};

/// How long a live replay waits before it looks for new partitions.
const LOOK_PAUSE: Duration = Duration::from_secs(15);
/// The pause after a wait that was refused.
const REFUSED_PAUSE: Duration = Duration::from_secs(1);

/// What a replay covers, besides the parameters of a read.
pub(crate) struct Extent<'a> {
    pub(crate) topics: &'a BTreeSet<String>,
    pub(crate) to: &'a str,
    pub(crate) speed: Speed,
    pub(crate) is_then_live: bool,
}

/// A replay under way.
pub(crate) struct Replaying {
    pub(crate) machine: Replay<Found>,
    /// Offsets that retention took before they were read, since the last page.
    pub(crate) gone: u64,
    visitor: Rc<Visitor>,
    cores: Rc<Cores>,
    topics: BTreeMap<String, TopicView>,
    lens: Arc<Lens>,
    /// What it has added to the bytes of all replays.
    claimed_bytes: usize,
}

/// The time of the last record, and the offsets of each topic.
type Resumed = (Option<i64>, BTreeMap<String, Cursor>);

impl Replaying {
    /// Finds where history begins and ends.
    ///
    /// # Errors
    /// A parameter is wrong, a partition does not answer, or other replays hold the memory.
    pub(crate) async fn begin(
        visitor: &Rc<Visitor>,
        query: &Query,
        extent: Extent<'_>,
    ) -> Result<Self, Problem> {
        let (lens, cores, group) = (Lens::read(query)?, visitor.cores()?, query.get("group"));
        let from = places::parse_place(query.get("from").unwrap_or("start"), group)?;
        let to = places::parse_end(&from, extent.to, group)?;
        let (time_ms, resumed) = query.get("cursor").map(parse).transpose()?.unzip();
        if resumed
            .as_ref()
            .is_some_and(|resumed| !resumed.keys().eq(extent.topics))
        {
            return Err(Problem::new(
                BAD_PARAMETER,
                "the cursor belongs to a replay of other topics",
            ));
        }
        let (mut sources, mut topics) = (Vec::new(), BTreeMap::new());
        for name in extent.topics {
            let topic = topics::find(visitor, name)?;
            let starts = match resumed.as_ref().and_then(|resumed| resumed.get(name)) {
                Some(cursor) => cursor.clone(),
                None => locate(visitor, &topic, &from).await?,
            };
            let (key, shared) = (TopicKey::Id(topic.id), Arc::<str>::from(name.as_str()));
            for (partition, to) in locate(visitor, &topic, &to).await? {
                sources.push(Source {
                    topic: Arc::clone(&shared),
                    partition,
                    from: starts.get(&partition).copied().unwrap_or(Offset::ZERO),
                    to: to.min(places::stable_end(&cores, (&key, partition)).await?),
                });
            }
            topics.insert(name.clone(), topic);
        }
        let plan = Plan {
            speed: extent.speed,
            is_then_live: extent.is_then_live,
            budget_bytes: SUBSCRIPTION_BYTES,
            time_ms: time_ms.flatten(),
        };
        let mut replaying = Self {
            machine: Replay::new(sources, plan),
            gone: 0,
            visitor: Rc::clone(visitor),
            cores,
            topics,
            lens: Arc::new(lens),
            claimed_bytes: 0,
        };
        replaying.claim()?;
        Ok(replaying)
    }

    /// The machine's time.
    pub(crate) fn now(&self) -> Instant {
        Instant::ZERO.after(clock::now() - self.visitor.desk.started)
    }

    /// The record that is due, as JSON.
    pub(crate) fn take(&mut self, now: Instant) -> Option<String> {
        let (topic, found) = self.machine.take(now)?;
        Some(found.with(&format!(r#""topic":{}"#, Value::from(topic))))
    }

    /// Carries out a fetch of the machine.
    ///
    /// # Errors
    /// The partition cannot be read, or other replays hold the memory.
    pub(crate) async fn read(&mut self, want: Want) -> Result<(), Problem> {
        let desk = Rc::clone(&self.visitor.desk);
        // Many may wait, few have fetched batches in memory.
        let _turn = desk.readers.acquire().await;
        let topic = self.topics.get(&*want.topic).ok_or_else(Ask::no_answer)?;
        let (place, bytes_max) = (
            (topic, want.partition, want.from),
            want.fetch_bytes.try_into(),
        );
        let fetched =
            reading::fetch(&self.cores, place, (bytes_max.unwrap_or(u32::MAX), None)).await?;
        let (piece, is_light) = match fetched {
            Ok(fetched) => (places::piece(&fetched), reading::is_light(&fetched)),
            Err(ReadError::OutOfRange { log_start, .. }) if want.from < log_start => {
                self.gone += want.from.distance(log_start);
                (Ok(Piece::gone(log_start)), true)
            }
            Err(error) => return Err(error.into()),
        };
        let lens = Arc::clone(&self.lens);
        let open = move || {
            let opened = piece.and_then(|piece| {
                want.open(&piece, |record, batch| {
                    let found = lens.show(want.partition, record, batch)?;
                    let bytes = found.shown.capacity();
                    Some((found, bytes))
                })
            });
            let place = || format!("{}/{} from {}", want.topic, want.partition, want.from);
            opened.map_err(|error| Problem::new(DAMAGED, format!("{}: {error}", place())))
        };
        let opened = match is_light {
            true => open()?,
            false => spawn_blocking(open).await.map_err(|_| Ask::no_answer())??,
        };
        let handled = self.machine.handle_opened(self.now(), opened);
        handled.map_err(|stalled| Problem::new(NO_ANSWER, stalled.to_string()))?;
        self.claim()
    }

    /// Goes on at another place.
    ///
    /// # Errors
    /// The place is wrong, or a partition does not answer.
    pub(crate) async fn seek(&mut self, place: &Place) -> Result<(), Problem> {
        let mut found = BTreeMap::new();
        for (name, topic) in &self.topics {
            found.insert(name.as_str(), locate(&self.visitor, topic, place).await?);
        }
        let offsets = self.machine.positions().map(|(topic, partition, present)| {
            let offset = found.get(topic).and_then(|cursor| cursor.get(&partition));
            offset.copied().unwrap_or(present)
        });
        let offsets: Vec<Offset> = offsets.collect();
        self.machine.seek(&offsets);
        Ok(())
    }

    /// Takes in the partitions that the topics have got since the start.
    pub(crate) fn grow(&mut self) {
        for (name, known) in &mut self.topics {
            let is_grown = |topic: &TopicView| {
                topic.id == known.id && topic.partitions.len() > known.partitions.len()
            };
            if let Some(topic) = self.visitor.desk.topic(name).filter(is_grown) {
                self.machine
                    .grow(name, topic.partitions.len().try_into().unwrap_or(0));
                *known = topic;
            }
        }
    }

    /// Waits until a partition has new records, or for a while.
    pub(crate) async fn wait(&self) {
        let cursors = self.cursors();
        let waits = cursors.iter().filter_map(|(name, cursor)| {
            let wait =
                reading::wait_for_any(&self.cores, self.topics.get(*name)?, cursor, LOOK_PAUSE);
            Some(Box::pin(wait))
        });
        // The next read reports what is wrong.
        if select_all(waits).await.0.is_err() {
            sleep(REFUSED_PAUSE).await;
        }
    }

    /// `1760000000000;orders=0:42,1:17;trades=0:5`.
    pub(crate) fn cursor(&self) -> String {
        let time = self.machine.time_ms().map(|time| time.to_string());
        let cursors = self.cursors().into_iter();
        cursors.fold(time.unwrap_or_default(), |text, (topic, cursor)| {
            format!("{text};{topic}={}", reading::write(&cursor))
        })
    }

    fn cursors(&self) -> BTreeMap<&str, Cursor> {
        let mut cursors = BTreeMap::<_, Cursor>::new();
        for (topic, partition, offset) in self.machine.positions() {
            cursors.entry(topic).or_default().insert(partition, offset);
        }
        cursors
    }

    fn claim(&mut self) -> Result<(), Problem> {
        let (all, wanted) = (
            &self.visitor.desk.replay_bytes,
            self.machine.claimed_bytes(),
        );
        let others = all.get() - self.claimed_bytes;
        if wanted > self.claimed_bytes && others + wanted > GATEWAY_BYTES_MAX {
            let detail = format!(
                "this replay needs {wanted} bytes, and others hold {others} of {GATEWAY_BYTES_MAX}; `rapidmq replay` needs none here"
            );
            return Err(Problem::new(BUSY, detail));
        }
        self.claimed_bytes = wanted;
        all.set(others + wanted);
        Ok(())
    }
}

impl Drop for Replaying {
    fn drop(&mut self) {
        let all = &self.visitor.desk.replay_bytes;
        all.set(all.get() - self.claimed_bytes);
    }
}

/// Reads what [`Replaying::cursor`] wrote.
pub(super) fn parse(text: &str) -> Result<Resumed, Problem> {
    let read = || {
        let (time, topics) = text.split_once(';')?;
        let time_ms = if time.is_empty() {
            None
        } else {
            Some(time.parse().ok()?)
        };
        let topics = topics.split(';').map(|topic| {
            let (name, cursor) = topic.split_once('=')?;
            Some((name.to_owned(), reading::parse(cursor).ok()?))
        });
        Some((time_ms, topics.collect::<Option<_>>()?))
    };
    read().ok_or_else(|| {
        let detail =
            format!("`{text}` is not the cursor of a replay; take it from `next` of a page");
        Problem::new(BAD_PARAMETER, detail)
    })
}

async fn locate(visitor: &Visitor, topic: &TopicView, place: &Place) -> Result<Cursor, Problem> {
    let (cores, key) = (visitor.cores()?, TopicKey::Id(topic.id));
    let positions = Positions::of(visitor, &topic.name, place).await?;
    let mut cursor = Cursor::new();
    for partition in topic.partitions.iter().map(|one| one.partition) {
        let offset = places::resolve(&cores, (&key, partition), positions.get(partition));
        cursor.insert(partition, offset.await?);
    }
    Ok(cursor)
}
