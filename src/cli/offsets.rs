//! Offsets as people write them, and how the broker is asked for them.
//!
//! Owns: resolving a [`Place`] in the partitions of a topic.
//! Never: guesses: an unknown form is an error that shows the forms.
//! Invariants: a resolved offset is never negative.
//! Source: docs/replay.md#positions, docs/design/interface.md#commands.

use std::collections::BTreeMap;

use api::partition::Isolation;
use kafka_wire::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use kafka_wire::metadata_response::MetadataResponseTopic;
use kafka_wire_core::StrBytes;
use model::offset::Offset;
use model::replay::{Count, Countback};

pub(crate) use model::offset::{Place, Position};
pub(crate) use model::time::words::duration_ms;

use super::client::{Cluster, Connection};
use super::failure::{Failure, Kind};
use super::records::{self, Wanted};
use super::{clock, group, wire_error};

/// An end of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bound {
    /// First readable record.
    Start,
    /// Next record to be written.
    End,
    /// First record of an open transaction, or else the end.
    Stable,
    /// First record with at least this timestamp, ms.
    Time(i64),
}

/// Parses a place. `group` is whose commits `committed` means.
///
/// # Errors
/// The text is not a valid place.
pub(crate) fn place(text: &str, group: Option<&str>) -> Result<Place, Failure> {
    Place::parse(text, group, clock::wall_ms()).ok_or_else(|| {
        Failure::new(Kind::Usage, format!("`{text}` is not an offset")).fix(format!(
            "use {}; or {}",
            Position::FORMS,
            Place::FORMS
        ))
    })
}

/// A place in the partitions of one topic.
pub(crate) struct Locator<'a> {
    topic: &'a MetadataResponseTopic,
    /// Which records count.
    isolation: Isolation,
    commits: BTreeMap<i32, i64>,
    otherwise: Position,
}

impl<'a> Locator<'a> {
    /// Looks up what the place needs for all partitions.
    ///
    /// # Errors
    /// The broker refused, or the group has no offsets in the topic.
    pub(crate) fn new(
        cluster: &mut Cluster,
        topic: &'a MetadataResponseTopic,
        place: &Place,
        isolation: Isolation,
    ) -> Result<Self, Failure> {
        let (commits, otherwise) = match place {
            Place::Each(position) => (BTreeMap::new(), *position),
            // Without a commit, the group has finished nothing of a partition.
            Place::Group(name) => {
                let topic = topic.name.as_deref().unwrap_or_default();
                (group::commits_in(cluster, name, topic)?, Position::Start)
            }
        };
        Ok(Self {
            topic,
            isolation,
            commits,
            otherwise,
        })
    }

    /// The offset in one partition. Only one that the user gave as a number may lie outside the log.
    ///
    /// # Errors
    /// The broker refused.
    pub(crate) fn locate(&self, cluster: &mut Cluster, partition: i32) -> Result<i64, Failure> {
        let mut bound = |bound| bound_of(cluster, self.topic, partition, bound);
        if let Some(commit) = self.commits.get(&partition) {
            return Ok(bound(Bound::End)?.min(*commit).max(bound(Bound::Start)?));
        }
        match self.otherwise {
            Position::Start => bound(Bound::Start),
            Position::End => bound(Bound::End),
            Position::At(offset) => Ok(offset),
            Position::BeforeEnd(count) => {
                let offset = |wire| Offset::from_wire(wire).unwrap_or(Offset::ZERO);
                let log = offset(bound(Bound::Start)?)..offset(bound(Bound::End)?);
                self.count_back(
                    cluster,
                    partition,
                    Countback::new(log, count.unsigned_abs()),
                )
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

    /// As [`Self::locate`], but always inside the log or at its end.
    ///
    /// # Errors
    /// The broker refused.
    pub(crate) fn locate_inside(
        &self,
        cluster: &mut Cluster,
        partition: i32,
    ) -> Result<i64, Failure> {
        let offset = self.locate(cluster, partition)?;
        if !matches!(self.otherwise, Position::At(_)) {
            return Ok(offset);
        }
        let mut bound = |bound| bound_of(cluster, self.topic, partition, bound);
        Ok(bound(Bound::End)?.min(offset).max(bound(Bound::Start)?))
    }

    fn count_back(
        &self,
        cluster: &mut Cluster,
        partition: i32,
        mut counted: Countback,
    ) -> Result<i64, Failure> {
        loop {
            let offset = match counted.poll() {
                Count::Found(offset) => return Ok(offset.to_wire()),
                Count::Read(offset) => offset.to_wire(),
            };
            let wanted = Wanted {
                partition,
                offset,
                wait_ms: 0,
                bytes_max: 1024 * 1024,
                isolation: self.isolation,
            };
            let piece = records::fetch_piece(cluster, self.topic, wanted)?;
            counted.handle_piece(&piece).map_err(records::damaged)?;
        }
    }
}

/// Asks the leader of a partition for one offset, as [`offset_of`] does.
///
/// # Errors
/// The broker refused.
pub(crate) fn bound_of(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    partition: i32,
    bound: Bound,
) -> Result<i64, Failure> {
    let name = topic.name.as_deref().unwrap_or_default();
    cluster.on_leader(topic, partition, |leader| {
        offset_of(leader, name, partition, bound)
    })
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
        Bound::End | Bound::Stable => -1,
        Bound::Time(ms) => ms,
    };
    let mut of_topic = ListOffsetsTopic::default();
    of_topic.name = StrBytes::from(topic);
    of_topic.partitions = vec![wanted];
    let mut request = ListOffsetsRequest::default();
    request.replica_id = -1;
    request.isolation_level = i8::from(bound == Bound::Stable);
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
