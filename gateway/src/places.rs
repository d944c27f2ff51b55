//! Resolves positions such as `start`, `-10` and `@-2h` to offsets.
//!
//! Owns: asking for the offset of a position.
//! Never: gives an offset below the first or above the next record.
//! Invariants: none.
//! Source: docs/design/gateway.md#records, docs/design/interface.md#commands.

use api::metadata::TopicKey;
use api::partition::{Isolation, ListOffset, OffsetQuery};
use api::problem::BAD_PARAMETER;
use api::{PartitionCommand, PartitionReply, Problem, Reply};
use model::ids::PartitionId;
use model::offset::{Offset, Position};

use crate::clock;
use crate::cores::Cores;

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
/// The partition does not exist or does not answer.
pub(crate) async fn resolve(
    cores: &Cores,
    at: (&TopicKey, PartitionId),
    position: Position,
) -> Result<Offset, Problem> {
    let start = look_up(cores, at, OffsetQuery::Earliest).await?;
    let end = look_up(cores, at, OffsetQuery::Latest).await?;
    let (start, end) = (start.unwrap_or(Offset::ZERO), end.unwrap_or(Offset::ZERO));
    let wanted = match position {
        Position::Start => start.get(),
        Position::End => end.get(),
        Position::At(offset) => u64::try_from(offset).unwrap_or(0),
        Position::BeforeEnd(count) => end.get().saturating_sub(count.unsigned_abs()),
        Position::AfterStart(count) => start.get().saturating_add(count.unsigned_abs()),
        Position::Time(ms) => {
            let found = look_up(cores, at, OffsetQuery::AtTimestamp(ms)).await?;
            found.unwrap_or(end).get()
        }
    };
    Ok(Offset::new(
        wanted.clamp(start.get(), end.get().max(start.get())),
    ))
}

async fn look_up(
    cores: &Cores,
    (topic, partition): (&TopicKey, PartitionId),
    query: OffsetQuery,
) -> Result<Option<Offset>, Problem> {
    let command = PartitionCommand::ListOffset(ListOffset {
        topic: topic.clone(),
        partition,
        leader_epoch: None,
        isolation: Isolation::ReadUncommitted,
        query,
    });
    match cores.ask(command).await? {
        Reply::Partition(PartitionReply::Offset(found)) => Ok(found?.offset),
        _ => Ok(None),
    }
}
