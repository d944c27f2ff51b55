//! The commands that a mirror sends to this broker.
//!
//! Owns: reading and changing one mirrored log; the release of a mirror's topics.
//! Never: caches what a log holds.
//! Invariants: logs are named by topic id, so a topic that was created anew is never mistaken for the old one.
//! Source: ADR-0031.

use std::rc::Rc;

use api::metadata::{TopicKey, TopicView};
use api::mirror::{MirrorChange, MirroredTopic, Place, PlanError, Run, plan};
use api::partition::{
    ActiveProducer, DeleteRecords, Fetch, Fetched, Isolation, ListOffset, OffsetQuery,
};
use api::problem::MIRROR_STOPPED;
use api::{ClusterCommand, ClusterReply, PartitionCommand, PartitionReply, Problem, Reply};
use model::ids::{PartitionId, TopicId};
use model::offset::{LeaderEpoch, Offset};

use super::Ends;
use super::protocol::Bounds;
use super::transactions::abort_markers;
use crate::ask::Ask;
use crate::clock;
use crate::cores::Cores;
use crate::desk::Desk;

/// The coordinator epoch in the markers that a mirror makes itself.
pub(super) const NO_COORDINATOR: i32 = -1;

/// One partition of this broker.
pub(super) struct Log {
    cores: Rc<Cores>,
    pub(super) topic: TopicId,
    partition: PartitionId,
    /// The leader epoch in the metadata is at least this one.
    epoch: LeaderEpoch,
}

impl Log {
    pub(super) fn all_of(cores: &Rc<Cores>, topic: &TopicView) -> Vec<Self> {
        let logs = topic.partitions.iter().map(|one| Self {
            cores: Rc::clone(cores),
            topic: topic.id,
            partition: one.partition,
            epoch: one.leader_epoch,
        });
        logs.collect()
    }

    pub(super) async fn bounds(&self, isolation: Isolation) -> Result<Bounds, Problem> {
        let start = self.offset(OffsetQuery::Earliest, isolation).await?;
        let end = self.offset(OffsetQuery::Latest, isolation).await?;
        Ok(Bounds { start, end })
    }

    async fn offset(&self, query: OffsetQuery, isolation: Isolation) -> Result<u64, Problem> {
        let (topic, partition) = self.key();
        let query = ListOffset {
            topic,
            partition,
            leader_epoch: None,
            isolation,
            query,
        };
        match self.cores.ask(PartitionCommand::ListOffset(query)).await? {
            Reply::Partition(PartitionReply::Offset(found)) => {
                Ok(found?.offset.map_or(0, Offset::get))
            }
            _ => Err(Ask::no_answer()),
        }
    }

    pub(super) async fn read(
        &self,
        offset: u64,
        bytes_max: u32,
        isolation: Isolation,
    ) -> Result<Fetched, Problem> {
        let (topic, partition) = self.key();
        let fetch = Fetch {
            topic,
            partition,
            offset: offset_of(offset),
            leader_epoch: None,
            last_fetched_epoch: None,
            isolation,
            bytes_max,
            at_least_one: true,
            rack: None,
            wait_until: None,
        };
        match self.cores.ask(PartitionCommand::Fetch(fetch)).await? {
            Reply::Partition(PartitionReply::Fetched(fetched)) => Ok(fetched?),
            _ => Err(Ask::no_answer()),
        }
    }

    /// Places the runs in order, and moves `end` past each one that is durable.
    pub(super) async fn place(
        &mut self,
        runs: Result<Vec<Run>, PlanError>,
        end: &mut u64,
    ) -> Result<(), Problem> {
        let unusable = |error| {
            Problem::new(
                MIRROR_STOPPED,
                format!("the records after offset {end} cannot be copied: {error}"),
            )
        };
        for run in runs.map_err(unusable)? {
            if let Some(epoch) = run.epoch().filter(|epoch| *epoch > self.epoch) {
                change(&self.cores, MirrorChange::RaiseEpoch(self.topic, epoch)).await?;
                self.epoch = epoch;
            }
            let ((topic, partition), next) = (self.key(), run.end());
            match self
                .cores
                .ask(PartitionCommand::Place(Place {
                    topic,
                    partition,
                    run,
                }))
                .await?
            {
                Reply::Partition(PartitionReply::Appended(placed)) => placed?,
                _ => return Err(Ask::no_answer()),
            };
            *end = next.get();
        }
        Ok(())
    }

    /// Moves the log start up, and returns it.
    pub(super) async fn trim(&self, start: u64) -> Result<u64, Problem> {
        let ((topic, partition), before) = (self.key(), Some(offset_of(start)));
        match self
            .cores
            .ask(PartitionCommand::Trim(DeleteRecords {
                topic,
                partition,
                before,
            }))
            .await?
        {
            Reply::Partition(PartitionReply::RecordsDeleted(start)) => Ok(start?.get()),
            _ => Err(Ask::no_answer()),
        }
    }

    pub(super) async fn open_transactions(&self) -> Result<Vec<ActiveProducer>, Problem> {
        let (topic, partition) = self.key();
        match self
            .cores
            .ask(PartitionCommand::Producers { topic, partition })
            .await?
        {
            Reply::Partition(PartitionReply::Producers(all)) => Ok(all?
                .into_iter()
                .filter(|one| one.transaction.is_some())
                .collect()),
            _ => Err(Ask::no_answer()),
        }
    }

    /// Aborts the open transactions. Their markers take the offsets from `end` on, but none from `upto` on.
    pub(super) async fn abort_transactions(
        &mut self,
        end: &mut u64,
        upto: u64,
    ) -> Result<(), Problem> {
        let open = self.open_transactions().await?;
        let markers = abort_markers(&open, *end..upto, clock::wall_ms())?;
        self.place(plan(offset_of(*end), &markers), end).await
    }

    const fn key(&self) -> (TopicKey, PartitionId) {
        (TopicKey::Id(self.topic), self.partition)
    }
}

/// A number from the reader as an offset.
pub(super) fn offset_of(number: u64) -> Offset {
    Offset::new(number.min(Offset::MAX.get()))
}

pub(super) async fn change(cores: &Cores, change: MirrorChange) -> Result<(), Problem> {
    match cores.ask(ClusterCommand::Mirror(change)).await? {
        Reply::Cluster(ClusterReply::Mirrored(result)) => Ok(result?),
        _ => Err(Ask::no_answer()),
    }
}

pub(super) fn mirrored(desk: &Desk, mirror: &str) -> Vec<MirroredTopic> {
    desk.state
        .catalogue()
        .map_or_else(Vec::new, |all| all.mirrored(mirror))
}

/// Where the logs of a mirror end.
pub(super) async fn ends(desk: &Desk, mirror: &str) -> Result<Ends, Problem> {
    let (cores, mut all) = (desk.cores_as_broker()?, Ends::new());
    for topic in mirrored(desk, mirror) {
        let ends = all.entry(topic.view.name.clone()).or_default();
        for log in Log::all_of(&cores, &topic.view) {
            ends.push(
                log.offset(OffsetQuery::Latest, Isolation::ReadUncommitted)
                    .await?,
            );
        }
    }
    Ok(all)
}

/// Opens the topics of a mirror for writers. No coordinator here would ever end their open transactions.
pub(super) async fn release(desk: &Desk, mirror: &str) -> Result<(), Problem> {
    let (cores, topics) = (desk.cores_as_broker()?, mirrored(desk, mirror));
    if topics.is_empty() {
        return Ok(());
    }
    for mut log in topics
        .iter()
        .flat_map(|topic| Log::all_of(&cores, &topic.view))
    {
        let mut end = log
            .offset(OffsetQuery::Latest, Isolation::ReadUncommitted)
            .await?;
        log.abort_transactions(&mut end, u64::MAX).await?;
    }
    change(
        &cores,
        MirrorChange::Release(topics.iter().map(|topic| topic.view.id).collect()),
    )
    .await?;
    tracing::info!(
        mirror,
        topics = topics.len(),
        "the mirror is promoted: its topics accept writers"
    );
    Ok(())
}
