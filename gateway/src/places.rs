//! Resolves positions such as `start`, `-10` and `@-2h` to offsets.
//!
//! Owns: asking for the offset of a position; the commits of a group as positions.
//! Never: gives an offset below the first or above the next record.
//! Invariants: none.
//! Source: docs/replay.md#positions, docs/design/gateway.md#records.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;

use api::access::{Operation, Resource};
use api::error::ReadError;
use api::metadata::TopicKey;
use api::partition::{Fetch, Fetched, Isolation, ListOffset, OffsetQuery, Uncommitted};
use api::problem::{BAD_PARAMETER, DAMAGED, UNKNOWN_GROUP};
use api::{PartitionCommand, PartitionReply, Problem, Reply};
use model::batch::{BatchError, Compression};
use model::ids::PartitionId;
use model::limits::http::READ_BYTES_MAX;
use model::limits::replay::COUNT_TIME_MAX;
use model::offset::{Offset, Place, Position};
use model::replay::{Count, Countback, Piece};
use tokio::task::spawn_blocking;

use crate::access::Visitor;
use crate::ask::Ask;
use crate::clock;
use crate::cores::Cores;

/// The position of each partition of a topic.
pub(crate) struct Positions {
    commits: BTreeMap<PartitionId, i64>,
    otherwise: Position,
}

impl Positions {
    /// What a place means in a topic.
    ///
    /// # Errors
    /// The visitor may not describe the group, or that has no offsets in the topic.
    pub(crate) async fn of(visitor: &Visitor, topic: &str, place: &Place) -> Result<Self, Problem> {
        let group = match place {
            Place::Group(group) => group,
            Place::Each(position) => {
                let (commits, otherwise) = (BTreeMap::new(), *position);
                return Ok(Self { commits, otherwise });
            }
        };
        visitor.require(Operation::Describe, Resource::Group(group))?;
        let tables = visitor.tables_now().await?;
        let commits = tables
            .groups()?
            .get(group.as_str())
            .into_iter()
            .flat_map(|group| &group.commits);
        let commits = commits.filter(|(own, ..)| own == topic);
        let commits: BTreeMap<_, _> = commits
            .map(|(_, partition, offset)| (*partition, *offset))
            .collect();
        if commits.is_empty() {
            let detail = format!("group `{group}` has no offsets in `{topic}`");
            return Err(Problem::new(UNKNOWN_GROUP, detail));
        }
        // Without a commit, the group has finished nothing of a partition.
        let otherwise = Position::Start;
        Ok(Self { commits, otherwise })
    }

    pub(crate) fn get(&self, partition: PartitionId) -> Position {
        let commit = self.commits.get(&partition);
        commit.map_or(self.otherwise, |offset| Position::At(*offset))
    }
}

/// Parses a place. `group` is whose commits `committed` means.
///
/// # Errors
/// The text is not a valid place.
pub(crate) fn parse_place(text: &str, group: Option<&str>) -> Result<Place, Problem> {
    match Place::parse(text, group, clock::wall_ms()) {
        Some(place) => Ok(place),
        None => parse(text).map(Place::Each).map_err(|problem| {
            Problem::new(
                BAD_PARAMETER,
                format!("{}; or {}", problem.detail, Place::FORMS),
            )
        }),
    }
}

/// Parses the end of a range that begins at `from`.
///
/// # Errors
/// The text is not a valid place.
pub(crate) fn parse_end(from: &Place, text: &str, group: Option<&str>) -> Result<Place, Problem> {
    let end = from.parse_end(text, group, clock::wall_ms());
    end.map_or_else(|| parse_place(text, group), Ok)
}

/// Parses a position.
///
/// # Errors
/// The text is not a valid position.
pub(crate) fn parse(text: &str) -> Result<Position, Problem> {
    // In a URL a plus is a space, and people write `from=+5`.
    let after_start = text.strip_prefix(' ').map(|rest| format!("+{rest}"));
    let text = after_start.as_deref().unwrap_or(text);
    Position::parse(text, clock::wall_ms()).ok_or_else(|| {
        let detail = format!(
            "`{text}` is not a position in a topic; use {}",
            Position::FORMS
        );
        Problem::new(BAD_PARAMETER, detail)
    })
}

/// The offset that `position` means in a partition now.
///
/// # Errors
/// The partition does not exist or does not answer, or its last records take too long to count.
pub(crate) async fn resolve(
    cores: &Cores,
    at: (&TopicKey, PartitionId),
    position: Position,
) -> Result<Offset, Problem> {
    let Range { start, end } = extent(cores, at).await?;
    let wanted = match position {
        Position::Start => start.get(),
        Position::End => end.get(),
        Position::At(offset) => u64::try_from(offset).unwrap_or(0),
        Position::BeforeEnd(count) => {
            let counted = Countback::new(start..end, count.unsigned_abs());
            let counted = count_back(cores, at, counted, clock::now() + COUNT_TIME_MAX).await?;
            let Count::Found(found) = counted.poll() else {
                let detail = format!(
                    "the last {count} records of partition {} were not found in {} s; name a time or an offset",
                    at.1,
                    COUNT_TIME_MAX.as_secs()
                );
                return Err(Problem::new(BAD_PARAMETER, detail));
            };
            found.get()
        }
        Position::AfterStart(count) => start.get().saturating_add(count.unsigned_abs()),
        Position::Time(ms) => {
            let found = look_up(
                cores,
                at,
                OffsetQuery::AtTimestamp(ms),
                Isolation::ReadUncommitted,
            )
            .await?;
            found.unwrap_or(end).get()
        }
    };
    Ok(Offset::new(
        wanted.clamp(start.get(), end.get().max(start.get())),
    ))
}

/// Where the last `count` records begin, or as many of them as are found by the deadline.
///
/// # Errors
/// The partition does not exist or does not answer.
pub(crate) async fn recent(
    cores: &Cores,
    at: (&TopicKey, PartitionId),
    count: u64,
    deadline: Instant,
) -> Result<Offset, Problem> {
    let counted = Countback::new(extent(cores, at).await?, count);
    Ok(count_back(cores, at, counted, deadline).await?.reached())
}

/// The end of a partition before its first open transaction.
///
/// # Errors
/// The partition does not exist or does not answer.
pub(crate) async fn stable_end(
    cores: &Cores,
    at: (&TopicKey, PartitionId),
) -> Result<Offset, Problem> {
    let end = look_up(cores, at, OffsetQuery::Latest, Isolation::ReadCommitted).await?;
    Ok(end.unwrap_or(Offset::ZERO))
}

/// The batches of an answer that hold committed records.
///
/// # Errors
/// The bytes are no batches.
pub(crate) fn piece(fetched: &Fetched) -> Result<Piece, BatchError> {
    let mut uncommitted = Uncommitted::of(fetched);
    Piece::new(&fetched.records, fetched.last_stable, |batch| {
        uncommitted.has(batch)
    })
}

async fn extent(cores: &Cores, at: (&TopicKey, PartitionId)) -> Result<Range<Offset>, Problem> {
    let start = look_up(cores, at, OffsetQuery::Earliest, Isolation::ReadUncommitted).await?;
    let end = look_up(cores, at, OffsetQuery::Latest, Isolation::ReadUncommitted).await?;
    Ok(start.unwrap_or(Offset::ZERO)..end.unwrap_or(Offset::ZERO))
}

/// Counts until the answer is found or the deadline has passed.
async fn count_back(
    cores: &Cores,
    (topic, partition): (&TopicKey, PartitionId),
    mut counted: Countback,
    deadline: Instant,
) -> Result<Countback, Problem> {
    while let Count::Read(offset) = counted.poll()
        && clock::now() < deadline
    {
        // Every reader without a position counts, and thousands may connect at once.
        let _turn = cores.counting().acquire().await;
        let command = PartitionCommand::Fetch(Fetch {
            topic: topic.clone(),
            partition,
            offset,
            leader_epoch: None,
            last_fetched_epoch: None,
            isolation: Isolation::ReadCommitted,
            bytes_max: READ_BYTES_MAX,
            at_least_one: true,
            rack: None,
            wait_until: None,
        });
        let fetched = match cores.ask(command).await? {
            Reply::Partition(PartitionReply::Fetched(Ok(fetched))) => fetched,
            // Retention has come this far, so all that is left is wanted.
            Reply::Partition(PartitionReply::Fetched(Err(ReadError::OutOfRange {
                log_start,
                ..
            }))) if offset < log_start => {
                return Ok(Countback::new(log_start..log_start, 0));
            }
            Reply::Partition(PartitionReply::Fetched(Err(error))) => return Err(error.into()),
            _ => return Err(Ask::no_answer()),
        };
        let damaged = |error: BatchError| {
            Problem::new(
                DAMAGED,
                format!("partition {partition} from {offset}: {error}"),
            )
        };
        let piece = piece(&fetched).map_err(damaged)?;
        let is_packed = piece
            .batches
            .iter()
            .any(|(info, _)| info.compression != Compression::None);
        let mut count = move || counted.handle_piece(&piece).map(|()| counted.clone());
        let done = match is_packed {
            true => spawn_blocking(count).await.map_err(|_| Ask::no_answer())?,
            false => count(),
        };
        counted = done.map_err(damaged)?;
    }
    Ok(counted)
}

async fn look_up(
    cores: &Cores,
    (topic, partition): (&TopicKey, PartitionId),
    query: OffsetQuery,
    isolation: Isolation,
) -> Result<Option<Offset>, Problem> {
    let command = PartitionCommand::ListOffset(ListOffset {
        topic: topic.clone(),
        partition,
        leader_epoch: None,
        isolation,
        query,
    });
    match cores.ask(command).await? {
        Reply::Partition(PartitionReply::Offset(found)) => Ok(found?.offset),
        _ => Ok(None),
    }
}
