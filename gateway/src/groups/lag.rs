//! Consumer lag in records, bytes and time, and its trend.
//!
//! Owns: the queries to the cores, a cache of record timestamps, and the pace of each group.
//! Never: reads a record twice for a consumer that has not moved.
//! Invariants: an unknown value is `None`, never 0; time grows while nothing is read.
//! Source: docs/design/gateway.md#meters.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

use api::metadata::TopicKey;
use api::partition::{Fetch, Isolation};
use api::{PartitionCommand, PartitionReply, Reply, SurveyCommand, SurveyReply};
use model::batch::{BatchInfo, Batches, Stage};
use model::ids::TopicPartition;
use model::limits::guest::SURVEY_ROWS_MAX;
use model::limits::http::PLACES_MAX;
use model::offset::Offset;
use tokio::task::JoinSet;

use crate::clock;
use crate::cores::Cores;
use crate::desk::Desk;
use crate::float::real;
use crate::tables::{Core, at};

/// Cached timestamps.
const TIMES_MAX: usize = 4 * PLACES_MAX;
/// Partitions that are read at a time: each gives a whole batch.
const READ_AT_A_TIME: usize = 16;
/// Transaction markers in a row that are skipped on the way to a record.
const MARKERS_MAX: usize = 16;
/// From how long ago a pace is measured: half of this at least, once a group has been seen for so long.
const PACE_SPAN: Duration = Duration::from_secs(300);
/// Over a shorter time a single commit would look like a burst.
const PACE_SPAN_MIN: Duration = Duration::from_secs(5);

/// A consumer's position.
pub(crate) type Place = (TopicPartition, Offset);

/// The backlog after a position.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Behind {
    pub(crate) bytes: Option<u64>,
    /// Time of the first record that was not read, ms since 1970.
    pub(crate) since_ms: Option<i64>,
}

/// The state kept between two measurements.
#[derive(Debug, Default)]
pub(crate) struct Trail {
    times: RefCell<BTreeMap<Place, i64>>,
    paces: RefCell<BTreeMap<String, Walk>>,
}

/// Measures the first [`PLACES_MAX`] positions; the others stay unknown.
pub(crate) async fn measure(desk: &Desk, places: &[Place]) -> BTreeMap<Place, Behind> {
    let Ok(cores) = desk.cores_as_broker() else {
        return BTreeMap::new();
    };
    let places = places.get(..PLACES_MAX).unwrap_or(places);
    let bytes = weigh(desk, &cores, places).await;
    let is_new = |place: &&Place| !desk.trail.times.borrow().contains_key(*place);
    let unread: Vec<Place> = places.iter().filter(is_new).copied().collect();
    let mut caught_up = BTreeSet::new();
    for places in unread.chunks(READ_AT_A_TIME) {
        caught_up.extend(read_times(desk, &cores, places).await);
    }
    let times = desk.trail.times.borrow();
    let behind = places.iter().map(|place| {
        let behind = Behind {
            bytes: bytes.get(place).copied(),
            since_ms: match caught_up.contains(place) {
                // The first unread record lies in the future, so its age is 0.
                true => Some(i64::MAX),
                false => times.get(place).copied(),
            },
        };
        (*place, behind)
    });
    behind.collect()
}

/// Asks each core for the bytes after its positions.
pub(crate) async fn weigh(desk: &Desk, cores: &Cores, places: &[Place]) -> BTreeMap<Place, u64> {
    let mut known = BTreeMap::new();
    let mut of_cores = BTreeMap::<Core, Vec<Place>>::new();
    for place in places {
        if let Some(core) = desk.core_of(place.0, cores.shards()) {
            of_cores.entry(core).or_default().push(*place);
        }
    }
    for ((broker, shard), all) in of_cores {
        for places in all.chunks(SURVEY_ROWS_MAX) {
            let command = SurveyCommand::Bytes {
                shard,
                places: places.to_vec(),
            };
            if let Ok(Reply::Survey(SurveyReply::Bytes(bytes))) =
                cores.ask(at(broker, command)).await
            {
                let found = places.iter().zip(bytes);
                known.extend(found.filter_map(|(place, bytes)| Some((*place, bytes?))));
            }
        }
    }
    known
}

/// Remembers the time of the first record from each place on. Returns the places that only transaction markers follow.
async fn read_times(desk: &Desk, cores: &Rc<Cores>, places: &[Place]) -> Vec<Place> {
    let mut reads = JoinSet::new();
    for place in places.iter().copied() {
        let cores = Rc::clone(cores);
        reads.spawn_local(async move { (place, first_unread(&cores, place).await) });
    }
    let mut caught_up = Vec::new();
    while let Some(read) = reads.join_next().await {
        match read {
            Ok((place, Some(Unread::Since(time)))) => {
                let mut times = desk.trail.times.borrow_mut();
                if times.len() >= TIMES_MAX {
                    times.clear();
                }
                times.insert(place, time);
            }
            Ok((place, Some(Unread::Nothing))) => caught_up.push(place),
            Ok((_, None)) | Err(_) => {}
        }
    }
    caught_up
}

enum Unread {
    /// The time of the first unread record, ms since 1970.
    Since(i64),
    Nothing,
}

/// Many clients commit the offset after the last record, which is that of its transaction's marker. A marker is no work to
/// do, and its age must not raise an alert.
async fn first_unread(cores: &Cores, (partition, mut offset): Place) -> Option<Unread> {
    for _ in 0..=MARKERS_MAX {
        let fetch = PartitionCommand::Fetch(Fetch {
            topic: TopicKey::Id(partition.topic),
            partition: partition.partition,
            offset,
            leader_epoch: None,
            last_fetched_epoch: None,
            isolation: Isolation::ReadUncommitted,
            bytes_max: 1,
            at_least_one: true,
            rack: None,
            wait_until: None,
        });
        let Ok(Reply::Partition(PartitionReply::Fetched(Ok(fetched)))) = cores.ask(fetch).await
        else {
            return None;
        };
        let (info, _) = Batches::new(fetched.records.first()?).next()?.ok()?;
        if !info.is_control && info.stage != Stage::Note {
            return time_of(&info, offset).map(Unread::Since);
        }
        offset = info.end_offset();
        if offset >= fetched.high_watermark {
            return Some(Unread::Nothing);
        }
    }
    None
}

/// Time of the record at `offset`. Records of a batch are taken as evenly spread over its time, so that none is opened.
fn time_of(info: &BatchInfo, offset: Offset) -> Option<i64> {
    let (from, upto) = (
        info.base_timestamp,
        info.max_timestamp.max(info.base_timestamp),
    );
    let place = i64::try_from(offset.get().saturating_sub(info.base_offset.get())).ok()?;
    let last = i64::from(info.last_offset_delta).max(1);
    // Producers may write arbitrary timestamps.
    let passed = upto.checked_sub(from)?.checked_mul(place.min(last))? / last;
    let time = from.checked_add(passed)?;
    (time >= 0).then_some(time)
}

/// Sums over all partitions of a group at one moment.
#[derive(Clone, Copy, Debug)]
struct Step {
    at: Instant,
    committed: u64,
    end: u64,
}

/// Where a group was some time ago.
#[derive(Clone, Copy, Debug)]
struct Walk {
    from: Step,
    /// Takes the place of `from` once it is old enough.
    next: Step,
    newest: Step,
    /// Whether it committed since the last measurement.
    is_reading: bool,
}

/// Records per second.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Pace {
    /// Records per second that the group commits.
    pub(crate) reads: f64,
    /// Records per second written to its partitions.
    pub(crate) written: f64,
    /// Whether it committed since the last measurement.
    pub(crate) is_reading: bool,
}

impl Walk {
    fn step(&mut self, now: Step) {
        if now.committed < self.newest.committed || now.end < self.newest.end {
            // The group was reset or dropped a topic, so earlier samples are meaningless.
            (self.from, self.next) = (now, now);
        } else if now.at - self.next.at >= PACE_SPAN / 2 {
            (self.from, self.next) = (self.next, now);
        }
        self.is_reading = now.committed > self.newest.committed;
        self.newest = now;
    }

    fn pace(&self) -> Option<Pace> {
        let (from, now) = (self.from, self.newest);
        let passed = now.at - from.at;
        let rate = |now: u64, then: u64| real(now - then) / passed.as_secs_f64();
        (passed >= PACE_SPAN_MIN).then(|| Pace {
            reads: rate(now.committed, from.committed),
            written: rate(now.end, from.end),
            is_reading: self.is_reading,
        })
    }
}

impl Trail {
    /// Notes where groups are now: (name, sum of commits, sum of ends).
    pub(crate) fn step<'g>(&self, groups: impl Iterator<Item = (&'g str, u64, u64)>) {
        let at = clock::now();
        let mut before = self.paces.borrow_mut();
        let walks = groups.map(|(name, committed, end)| {
            let now = Step { at, committed, end };
            let mut walk = before.remove(name).unwrap_or(Walk {
                from: now,
                next: now,
                newest: now,
                is_reading: false,
            });
            walk.step(now);
            (name.to_owned(), walk)
        });
        // Groups that are gone are forgotten.
        let walks = walks.collect();
        *before = walks;
    }

    /// How fast a group is; `None` until it was seen for a while.
    pub(crate) fn pace(&self, group: &str) -> Option<Pace> {
        self.paces.borrow().get(group)?.pace()
    }
}

/// The trend of a group's lag.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Trend {
    /// Nothing is unread.
    CaughtUp,
    /// At the recent pace, the group catches up in this many seconds.
    CatchingUp(f64),
    /// The distance stays about the same.
    Steady,
    /// The lag grows by this many records per second.
    FallingBehind(f64),
    /// There are members, but they commit nothing.
    Stuck,
    /// There is no member.
    NobodyReads,
}

impl Trend {
    /// Derives the trend from the lag, the pace and the number of members.
    pub(crate) fn of(lag: u64, pace: Option<Pace>, members: usize) -> Option<Self> {
        if lag == 0 {
            return Some(Self::CaughtUp);
        }
        if members == 0 && !pace.is_some_and(|pace| pace.is_reading) {
            return Some(Self::NobodyReads);
        }
        let Pace { reads, written, .. } = pace?;
        if reads <= 0.0 {
            return Some(Self::Stuck);
        }
        // A tenth is within the noise of batched commits.
        let gain = reads - written;
        Some(match gain.abs() < reads * 0.1 && gain <= 0.0 {
            true => Self::Steady,
            false if gain > 0.0 => Self::CatchingUp(real(lag) / gain),
            false => Self::FallingBehind(-gain),
        })
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::CaughtUp => "caught up",
            Self::CatchingUp(_) => "catching up",
            Self::Steady => "steady",
            Self::FallingBehind(_) => "falling behind",
            Self::Stuck => "stuck",
            Self::NobodyReads => "nobody reads",
        }
    }
}

#[cfg(test)]
mod tests;
