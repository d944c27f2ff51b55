//! Readers that fall behind: the parameters `slow` and `behind`.
//!
//! Owns: when a reader counts as slow, and what it then misses.
//! Never: keeps a record for a reader, or leaves one out without saying so.
//! Invariants: a reader's stretches take at most one bit for each of [`OFFSETS_MAX`] offsets.
//! Source: docs/design/gateway.md#slow-readers, ADR-0060.

use std::sync::Arc;

use api::metadata::TopicKey;
use api::partition::{Fetched, Isolation, ListOffset, OffsetQuery, Uncommitted};
use api::problem::{BAD_PARAMETER, NO_ANSWER, TOO_SLOW};
use api::{PartitionCommand, PartitionReply, Problem, Reply};
use model::batch::{BatchError, Batches, Records};
use model::ids::{PartitionId, TopicId};
use model::limits::http::READ_BYTES_MAX;
use model::offset::Offset;
use model::time::words::duration_ms;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::{LOOK_PAUSE, Page, Reading, UNPACKED_BYTES_MAX, fetch, is_light, write};
use crate::ask::Ask;
use crate::desk::Desk;
use crate::query::Query;
use crate::records::conflation::{Replaced, Scan, Stretch};
use crate::records::lens::Lens;
use crate::{clock, topics};

/// Offsets that a reader may be behind if it names no bound: one full page.
const BEHIND: u64 = 1_000;
/// Offsets of the stretches of one reader, in all partitions: 32 KiB of bits.
const OFFSETS_MAX: u64 = 1 << 18;
/// Decompressed bytes of the same. They are read twice, and the reader waits for the first pass.
const SCAN_BYTES_MAX: usize = 64 << 20;

/// A reader's wish for the time when it is slow.
pub(super) struct Pace {
    rule: Rule,
    behind: Behind,
    /// The topic of the stretches.
    topic: Option<TopicId>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rule {
    Newest,
    Skip,
    Disconnect,
}

/// How far a reader may be behind the end of a partition.
#[derive(Clone, Copy)]
enum Behind {
    Offsets(u64),
    Ms(i64),
}

/// A partition in which a reader is slow.
struct Lag {
    partition: PartitionId,
    at: Offset,
    /// The first offset at which it would not be slow.
    bound: Offset,
    end: Offset,
}

impl Pace {
    /// Reads the parameters; `None` for a reader that reads on.
    pub(super) fn read(query: &Query) -> Result<Option<Box<Self>>, Problem> {
        let behind = query.get("behind").map_or(Ok(Behind::Offsets(BEHIND)), |text| {
            let offsets = text.parse().ok().filter(|count| *count > 0).map(Behind::Offsets);
            let age = duration_ms(text).filter(|ms| *ms > 0).map(Behind::Ms);
            offsets.or(age).ok_or_else(|| {
                let detail = format!("behind is `{text}`; write a number of records or an age above zero, such as 1000 or 5s");
                Problem::new(BAD_PARAMETER, detail)
            })
        })?;
        let rule = match query.get("slow") {
            None | Some("wait") => return Ok(None),
            Some("newest") => Rule::Newest,
            Some("skip") => Rule::Skip,
            Some("disconnect") => Rule::Disconnect,
            Some(other) => {
                let detail =
                    format!("slow is `{other}`; it can be wait, newest, skip or disconnect");
                return Err(Problem::new(BAD_PARAMETER, detail));
            }
        };
        let topic = None;
        Ok(Some(Box::new(Self {
            rule,
            behind,
            topic,
        })))
    }
}

impl Reading {
    /// The page of a single read, without the records that a slow reader leaves out.
    pub(super) async fn next_paced(&mut self, desk: &Desk) -> Result<Page, Problem> {
        if self.pace.as_ref().map(|pace| pace.rule) == Some(Rule::Newest) {
            // No stretch outlives a request, so a busy key would never be sent.
            let detail = "slow=newest needs a stream; subscribe, or read a view with rapidmq.view.newest=true";
            return Err(Problem::new(BAD_PARAMETER, detail));
        }
        match self.next_if_slow(desk).await? {
            Some(page) => Ok(page),
            None => self.next(desk).await,
        }
    }

    /// The next page, if the reader misses records. Otherwise it gets the page that everybody gets.
    pub(super) async fn next_if_slow(&mut self, desk: &Desk) -> Result<Option<Page>, Problem> {
        match self.pace.as_ref().map(|pace| pace.rule) {
            None => Ok(None),
            Some(Rule::Disconnect) => self.check_lag(desk).await.map(|()| None),
            Some(Rule::Skip) => Box::pin(self.skip(desk)).await,
            Some(Rule::Newest) => Box::pin(self.conflate(desk)).await,
        }
    }

    /// Waits until a reader with `slow=disconnect` is slow, which one without credit would never notice.
    pub(crate) async fn overdue(&self, desk: &Desk) -> Problem {
        while self
            .pace
            .as_ref()
            .is_some_and(|pace| pace.rule == Rule::Disconnect)
        {
            sleep(LOOK_PAUSE).await;
            // The next read reports other errors, if they last.
            if let Err(problem) = self.check_lag(desk).await
                && problem.kind == TOO_SLOW
            {
                return problem;
            }
        }
        std::future::pending().await
    }

    async fn check_lag(&self, desk: &Desk) -> Result<(), Problem> {
        let lags = Box::pin(self.lags(desk)).await?;
        lags.first().map_or(Ok(()), |lag| {
            let (count, cursor) = (lag.at.distance(lag.end), write(&self.cursor));
            let detail = format!(
                "the reader is {count} records behind in {}/{}; its cursor is {cursor}",
                self.topic.name, lag.partition
            );
            Err(Problem::new(TOO_SLOW, detail))
        })
    }

    async fn skip(&mut self, desk: &Desk) -> Result<Option<Page>, Problem> {
        let lags = self.lags(desk).await?;
        if lags.is_empty() {
            return Ok(None);
        }
        self.cursor
            .extend(lags.iter().map(|lag| (lag.partition, lag.bound)));
        let mut page = self.next(desk).await?;
        page.missed.extend(lags.iter().map(|lag| {
            let (first, end) = (lag.at.get(), lag.bound.get());
            missed(lag.partition, (first, end - 1, end - first))
        }));
        Ok(Some(page))
    }

    /// A stretch is fixed until the reader has passed it. Otherwise a busy key would always be replaced, and never be sent.
    async fn conflate(&mut self, desk: &Desk) -> Result<Option<Page>, Problem> {
        self.topic = topics::find(&self.visitor, &self.topic.name)?;
        let known = self
            .pace
            .as_mut()
            .and_then(|pace| pace.topic.replace(self.topic.id));
        let (is_same, cursor) = (known == Some(self.topic.id), &self.cursor);
        replaced(&mut self.lens).0.retain(|partition, stretch| {
            is_same && cursor.get(partition).is_some_and(|at| *at < stretch.end())
        });
        for lag in self.lags(desk).await? {
            let stretch = self.scan(desk, &lag).await?;
            replaced(&mut self.lens).0.insert(lag.partition, stretch);
        }
        let (stretches, before) = (Arc::clone(&self.lens.replaced), self.cursor.clone());
        if stretches.0.is_empty() {
            return Ok(None);
        }
        for (partition, stretch) in &stretches.0 {
            self.cursor
                .entry(*partition)
                .and_modify(|at| *at = stretch.next_kept(*at));
        }
        let mut page = self.next(desk).await?;
        page.missed
            .extend(stretches.0.iter().filter_map(|(partition, stretch)| {
                let passed = *before.get(partition)?..*self.cursor.get(partition)?;
                Some(missed(*partition, stretch.within(passed)?))
            }));
        Ok(Some(page))
    }

    /// The partitions without a stretch in which the reader is slow.
    async fn lags(&self, desk: &Desk) -> Result<Vec<Lag>, Problem> {
        let mut lags = Vec::new();
        let Some(pace) = &self.pace else {
            return Ok(lags);
        };
        // Thousands of readers may wake for one record.
        let _turn = desk.lag_checks.acquire().await;
        let stretches = &self.lens.replaced.0;
        let places = self
            .cursor
            .iter()
            .filter(|(one, _)| !stretches.contains_key(one));
        for (&partition, &at) in places {
            let end = self
                .look_up(partition, OffsetQuery::Latest)
                .await?
                .unwrap_or(at);
            let bound = match pace.behind {
                _ if at >= end => at,
                Behind::Offsets(count) => Offset::new(end.get().saturating_sub(count)),
                Behind::Ms(ms) => {
                    let fresh =
                        OffsetQuery::AtTimestamp(clock::wall_ms().saturating_sub(ms).max(0));
                    self.look_up(partition, fresh)
                        .await?
                        .unwrap_or(end)
                        .min(end)
                }
            };
            lags.extend((at < bound).then_some(Lag {
                partition,
                at,
                bound,
                end,
            }));
        }
        Ok(lags)
    }

    async fn look_up(
        &self,
        partition: PartitionId,
        query: OffsetQuery,
    ) -> Result<Option<Offset>, Problem> {
        let command = PartitionCommand::ListOffset(ListOffset {
            topic: TopicKey::Id(self.topic.id),
            partition,
            leader_epoch: None,
            isolation: Isolation::ReadCommitted,
            query,
        });
        match self.cores.ask(command).await? {
            Reply::Partition(PartitionReply::Offset(found)) => Ok(found?.offset),
            _ => Err(Ask::no_answer()),
        }
    }

    /// Reads the keys from the reader's position towards the end, within the partition's share of the bounds.
    async fn scan(&self, desk: &Desk, lag: &Lag) -> Result<Stretch, Problem> {
        let _turn = desk.lag_scans.acquire().await;
        let shares = self.cursor.len().max(1);
        let limit = lag.at.checked_add(OFFSETS_MAX / shares as u64);
        let mut scan = Scan::new(lag.at..limit.unwrap_or(lag.end).min(lag.end));
        let mut room = SCAN_BYTES_MAX / shares;
        while !scan.is_full() && room > 0 {
            let from = scan.next();
            let bytes = u32::try_from(room).map_or(READ_BYTES_MAX, |room| room.min(READ_BYTES_MAX));
            // The read itself reports what keeps it from going on.
            let place = (&self.topic, lag.partition, from);
            let Ok(fetched) = fetch(&self.cores, place, (bytes, None)).await? else {
                break;
            };
            let (lens, is_light) = (Arc::clone(&self.lens), is_light(&fetched));
            let partition = lag.partition;
            let walking = move || {
                if walk(&mut scan, (partition, &fetched), &lens, &mut room).is_err()
                    || scan.next() == from
                {
                    scan.close();
                }
                (scan, room)
            };
            (scan, room) = match is_light {
                true => walking(),
                false => spawn_blocking(walking)
                    .await
                    .map_err(|_| Problem::new(NO_ANSWER, "the broker stops"))?,
            };
        }
        Ok(scan.finish())
    }
}

fn replaced(lens: &mut Arc<Lens>) -> &mut Replaced {
    Arc::make_mut(&mut Arc::make_mut(lens).replaced)
}

/// Gives a scan the records that the reader would get.
fn walk(
    scan: &mut Scan,
    (partition, fetched): (PartitionId, &Fetched),
    lens: &Lens,
    room: &mut usize,
) -> Result<(), BatchError> {
    let (mut uncommitted, mut scratch) = (Uncommitted::of(fetched), Vec::new());
    for batch in fetched.records.iter().flat_map(|chunk| Batches::new(chunk)) {
        let (info, bytes) = batch?;
        if scan.is_full() || *room == 0 {
            break;
        }
        scratch.clear();
        if !uncommitted.has(&info) {
            for record in Records::open_within(bytes, &info, &mut scratch, UNPACKED_BYTES_MAX)? {
                let record = record?;
                if lens.takes(partition, &record, &info) {
                    scan.push(record.offset(&info), record.key);
                }
            }
        }
        *room = room.saturating_sub(bytes.len().max(scratch.len()));
        scan.pass(info.end_offset());
    }
    Ok(())
}

fn missed(partition: PartitionId, (first, last, count): (u64, u64, u64)) -> String {
    format!(r#"{{"partition":{partition},"first":{first},"last":{last},"records":{count}}}"#)
}
