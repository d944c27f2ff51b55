//! Offsets as people write them, and how the broker is asked for them.
//!
//! Owns: resolving a [`Position`] in a partition with ListOffsets.
//! Never: guesses: an unknown form is an error that shows the forms.
//! Invariants: a resolved offset is never negative.
//! Source: docs/design/interface.md#commands.

use kafka_wire::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use kafka_wire_core::StrBytes;

pub(crate) use model::offset::Position;
pub(crate) use model::time::words::duration_ms;

use super::client::Connection;
use super::failure::{Failure, Kind};
use super::{clock, wire_error};

/// An end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    /// First readable record.
    Start,
    /// Next record to be written.
    End,
    /// First record with at least this timestamp, ms.
    Time(i64),
}

/// Parses a position.
///
/// # Errors
/// The text is not a valid position.
pub(crate) fn position(text: &str) -> Result<Position, Failure> {
    Position::parse(text, clock::wall_ms()).ok_or_else(|| {
        Failure::new(Kind::Usage, format!("`{text}` is not an offset"))
            .fix(format!("use {}", Position::FORMS))
    })
}

/// The offset this position means in one partition.
///
/// # Errors
/// The broker refused.
pub(crate) fn resolve(
    position: Position,
    leader: &mut Connection,
    topic: &str,
    partition: i32,
) -> Result<i64, Failure> {
    let mut bound = |bound| offset_of(leader, topic, partition, bound);
    match position {
        Position::Start => bound(Bound::Start),
        Position::End => bound(Bound::End),
        Position::At(offset) => Ok(offset),
        Position::BeforeEnd(count) => {
            let start = bound(Bound::Start)?;
            Ok(bound(Bound::End)?.saturating_sub(count).max(start))
        }
        Position::AfterStart(count) => {
            let end = bound(Bound::End)?;
            Ok(bound(Bound::Start)?.saturating_add(count).min(end))
        }
        Position::Time(ms) => match bound(Bound::Time(ms))? {
            offset if offset < 0 => bound(Bound::End),
            offset => Ok(offset),
        },
    }
}

/// Asks a leader for one offset; -1 if no record has the timestamp.
///
/// # Errors
/// The broker refused.
pub(crate) fn offset_of(
    leader: &mut Connection,
    topic: &str,
    partition: i32,
    bound: Bound,
) -> Result<i64, Failure> {
    let mut wanted = ListOffsetsPartition::default();
    wanted.partition_index = partition;
    wanted.current_leader_epoch = -1;
    wanted.timestamp = match bound {
        Bound::Start => -2,
        Bound::End => -1,
        Bound::Time(ms) => ms,
    };
    let mut of_topic = ListOffsetsTopic::default();
    of_topic.name = StrBytes::from(topic);
    of_topic.partitions = vec![wanted];
    let mut request = ListOffsetsRequest::default();
    request.replica_id = -1;
    request.topics = vec![of_topic];
    let response = leader.call(&request)?;
    let answer = response
        .topics
        .first()
        .and_then(|topic| topic.partitions.first());
    let answer =
        answer.ok_or_else(|| Failure::new(Kind::Failed, "the broker answered no offset"))?;
    wire_error::check(
        answer.error_code,
        &format!("looking up an offset of {topic}/{partition}"),
    )?;
    Ok(answer.offset)
}

#[cfg(test)]
mod tests;
