//! `rapidmq group reset-offsets` and `delete`.
//!
//! Owns: which partitions are moved, and what that means for their readers.
//! Never: moves a group that has members: they would overwrite it with their next commit.
//! Invariants: with `--dry-run` nothing changes, and the table is the same.
//! Source: docs/design/interface.md#conventions, docs/design/kafka.md#classic-groups.

use api::partition::Isolation;
use clap::Args;
use kafka_wire::delete_groups_request::DeleteGroupsRequest;
use kafka_wire::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_wire_core::StrBytes;
use serde_json::json;

use super::{NOT_FOUND, committed, committed_by_partition, described, topic_names};
use crate::cli::Remote;
use crate::cli::client::{Cluster, Coordinated, Creates};
use crate::cli::failure::{Failure, Kind};
use crate::cli::offsets::{Locator, Place, place};
use crate::cli::output::{self, Listing};
use crate::cli::wire_error;

#[derive(Debug, Args)]
pub(crate) struct Reset {
    /// Group id.
    group: String,
    /// Target: start, end, 42, -10 (before the end), +5 (after the start), @-2h,
    /// @2026-11-20T10:00, or group:NAME for the commits of another group.
    #[arg(long, allow_hyphen_values = true, value_name = "PLACE")]
    to: String,
    /// Only this topic, all of its partitions; repeatable. Defaults to the partitions where the
    /// group has offsets.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only show what would change.
    #[arg(long)]
    dry_run: bool,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Delete {
    /// Group id.
    group: String,
    /// Do not ask, although the context is marked production.
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    remote: Remote,
}

/// One partition that is to be moved.
struct Target {
    topic: String,
    partition: i32,
    before: Option<i64>,
    after: i64,
}

impl Target {
    fn effect(&self) -> String {
        match self.before {
            None => "begins here".to_owned(),
            Some(before) if before > self.after => {
                format!("reads {} records again", before - self.after)
            }
            Some(before) if before < self.after => format!("skips {} records", self.after - before),
            Some(_) => "stays where it is".to_owned(),
        }
    }
}

pub(super) fn reset(args: &Reset) -> Result<(), Failure> {
    let place = place(&args.to, None)?;
    if !args.dry_run {
        args.remote
            .confirm("moves a group", (&args.group, args.yes))?;
    }
    let mut cluster = args.remote.open()?;
    let group = described(&mut cluster, &args.group)?;
    if !group.members.is_empty() {
        let count = group.members.len();
        let what = format!(
            "group `{}` has {count} members, which would overwrite the change",
            args.group
        );
        return Err(Failure::new(Kind::Failed, what).fix("stop its consumers first"));
    }
    let targets = targets(&mut cluster, args, &place)?;
    if !args.dry_run {
        commit(&mut cluster, &args.group, &targets)?;
    }
    let rows = targets.iter().map(|target| {
        vec![
            json!(target.topic),
            json!(target.partition),
            json!(target.before),
            json!(target.after),
            json!(target.effect()),
        ]
    });
    output::listing(
        &Listing {
            columns: &["topic", "partition", "before", "after", "effect"],
            rows: rows.collect(),
        },
        args.remote.output,
    )
}

fn targets(cluster: &mut Cluster, args: &Reset, place: &Place) -> Result<Vec<Target>, Failure> {
    let response = committed(cluster, &args.group)?;
    let present = committed_by_partition(&response, &topic_names(cluster)?);
    let mut places: Vec<(String, i32)> = Vec::new();
    for name in &args.topics {
        let topic = cluster.topic(name, Creates::Nothing)?;
        let partitions = topic.partitions.iter();
        places.extend(partitions.map(|one| (name.clone(), one.partition_index)));
    }
    if args.topics.is_empty() {
        places.extend(present.keys().cloned());
    }
    places.sort_unstable();
    places.dedup();
    if places.is_empty() {
        let what = format!("group `{}` has no offsets in any topic", args.group);
        return Err(Failure::new(Kind::NotFound, what).fix("name the topic with --topic"));
    }
    let mut targets = Vec::new();
    for of_topic in places.chunk_by(|a, b| a.0 == b.0) {
        let metadata = cluster.topic(&of_topic[0].0, Creates::Nothing)?;
        let locator = Locator::new(cluster, &metadata, place, Isolation::ReadCommitted)?;
        for place @ (topic, partition) in of_topic {
            targets.push(Target {
                topic: topic.clone(),
                partition: *partition,
                before: present.get(place).copied().filter(|before| *before >= 0),
                after: locator.locate_inside(cluster, *partition)?,
            });
        }
    }
    Ok(targets)
}

fn commit(cluster: &mut Cluster, group: &str, targets: &[Target]) -> Result<(), Failure> {
    let mut topics: Vec<OffsetCommitRequestTopic> = Vec::new();
    for target in targets {
        let mut partition = OffsetCommitRequestPartition::default();
        partition.partition_index = target.partition;
        partition.committed_offset = target.after;
        partition.committed_leader_epoch = -1;
        partition.committed_metadata = Some(StrBytes::from(""));
        match topics
            .last_mut()
            .filter(|topic| topic.name.as_str() == target.topic)
        {
            Some(topic) => topic.partitions.push(partition),
            None => {
                let mut topic = OffsetCommitRequestTopic::default();
                topic.name = StrBytes::from(target.topic.as_str());
                topic.topic_id = cluster.topic(&target.topic, Creates::Nothing)?.topic_id;
                topic.partitions = vec![partition];
                topics.push(topic);
            }
        }
    }
    let mut request = OffsetCommitRequest::default();
    request.group_id = StrBytes::from(group);
    request.generation_id_or_member_epoch = -1;
    request.retention_time_ms = -1;
    request.topics = topics;
    cluster.on_coordinator(Coordinated::Group(group), |coordinator| {
        let response = coordinator.call(&request)?;
        let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
        for partition in partitions {
            wire_error::check(partition.error_code, &format!("moving group `{group}`"))?;
        }
        Ok(())
    })
}

pub(super) fn delete(args: &Delete) -> Result<(), Failure> {
    args.remote.confirm(
        "deletes a group's offsets in every topic",
        (&args.group, args.yes),
    )?;
    let mut cluster = args.remote.open()?;
    let mut request = DeleteGroupsRequest::default();
    request.groups_names = vec![StrBytes::from(args.group.as_str())];
    let mut is_outcome_unknown = false;
    cluster.on_coordinator(Coordinated::Group(&args.group), |coordinator| {
        let response = coordinator
            .call(&request)
            .inspect_err(|_| is_outcome_unknown = true)?;
        for result in &response.results {
            // An attempt whose answer was lost may have deleted the group.
            if is_outcome_unknown && result.error_code == NOT_FOUND {
                continue;
            }
            wire_error::check(
                result.error_code,
                &format!("deleting group `{}`", args.group),
            )?;
        }
        Ok(())
    })?;
    output::report(&format!("{} deleted", args.group));
    Ok(())
}
