//! `rapidmq group`: list, describe, reset-offsets, delete.
//!
//! Owns: the consumer-group verbs.
//! Never: changes a group; `moving` does.
//! Invariants: lag is end minus committed offset, and unknown (not zero) without a commit.
//! Source: docs/design/interface.md#conventions, docs/design/kafka.md#classic-groups.

mod moving;

use std::collections::BTreeMap;

use api::partition::Isolation;
use bytes::Bytes;
use clap::{Args, Subcommand};
use kafka_wire::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use kafka_wire::decode_consumer_protocol_assignment;
use kafka_wire::describe_groups_request::DescribeGroupsRequest;
use kafka_wire::list_groups_request::ListGroupsRequest;
use kafka_wire::metadata_response::MetadataResponseTopic;
use kafka_wire::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use kafka_wire::offset_fetch_response::OffsetFetchResponse;
use kafka_wire::share_group_describe_request::ShareGroupDescribeRequest;
use kafka_wire::streams_group_describe_request::StreamsGroupDescribeRequest;
use kafka_wire::streams_group_describe_response::{Assignment, Subtopology};
use kafka_wire_core::{ApiVersion, DecodeLimits, StrBytes};
use serde_json::{Value, json};

use super::client::{Cluster, Connection, Coordinated, Creates};
use super::failure::{Failure, Kind};
use super::offsets::{Bound, offset_of};
use super::output::{self, Format, Listing};
use super::records::{self, Wanted};
use super::wire_error;
use super::{Remote, clock};

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List consumer groups.
    List(List),
    /// Show members, committed offsets and lag of a group.
    Describe(Describe),
    /// Reset the offsets of a group that has no members.
    ResetOffsets(moving::Reset),
    /// Delete a group that has no members, with all its offsets.
    Delete(moving::Delete),
}

#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    remote: Remote,
}

#[derive(Debug, Args)]
pub(crate) struct Describe {
    /// Group id.
    group: String,
    #[command(flatten)]
    remote: Remote,
}

/// Runs a group verb.
///
/// # Errors
/// The broker refused the request or cannot be reached.
pub(crate) fn run(verb: &Verb) -> Result<(), Failure> {
    match verb {
        Verb::List(args) => list(args),
        Verb::Describe(args) => describe(args),
        Verb::ResetOffsets(args) => moving::reset(args),
        Verb::Delete(args) => moving::delete(args),
    }
}

fn list(args: &List) -> Result<(), Failure> {
    let mut cluster = args.remote.open()?;
    let groups = cluster.on_each(|broker| {
        let response = broker.call(&ListGroupsRequest::default())?;
        wire_error::check(response.error_code, "listing groups")?;
        Ok(response.groups)
    })?;
    let mut rows: Vec<Vec<Value>> = groups
        .iter()
        .map(|group| {
            vec![
                json!(group.group_id.as_str()),
                json!(group.group_state.as_str()),
                json!(group.protocol_type.as_str()),
            ]
        })
        .collect();
    rows.sort_by_key(|row| row.first().and_then(Value::as_str).map(str::to_owned));
    // Two brokers may both list a group that is moving.
    rows.dedup_by(|one, other| one.first() == other.first());
    output::listing(
        &Listing {
            columns: &["group", "state", "type"],
            rows,
        },
        args.remote.output,
    )
}

/// The groups that have committed offsets in a topic, in name order.
pub(super) fn readers_of(cluster: &mut Cluster, topic: &str) -> Result<Vec<String>, Failure> {
    let groups = cluster.on_each(|broker| {
        let response = broker.call(&ListGroupsRequest::default())?;
        wire_error::check(response.error_code, "listing groups")?;
        Ok(response.groups)
    })?;
    let (names, mut readers) = (topic_names(cluster)?, Vec::new());
    for group in groups
        .iter()
        .filter(|group| group.protocol_type.as_str() != "share")
    {
        let commits = committed_by_partition(&committed(cluster, group.group_id.as_str())?, &names);
        if commits.keys().any(|(name, _)| name == topic) {
            readers.push(group.group_id.as_str().to_owned());
        }
    }
    readers.sort_unstable();
    readers.dedup();
    Ok(readers)
}

fn describe(args: &Describe) -> Result<(), Failure> {
    let mut cluster = args.remote.open()?;
    let group = described(&mut cluster, &args.group)?;
    let offsets = offsets(&mut cluster, &args.group)?;
    if group.state == DEAD && offsets.rows.is_empty() {
        return Err(Failure::new(
            Kind::NotFound,
            format!("group `{}` does not exist", args.group),
        )
        .fix("rapidmq group list"));
    }
    let members = Listing {
        columns: &["member", "client", "host", "reads"],
        rows: group.members,
    };
    match args.remote.output {
        format @ (Format::Json | Format::Yaml) => output::document(
            &json!({
                "group": args.group,
                "state": group.state,
                "type": group.kind,
                "protocol": group.protocol,
                "members": members.rows,
                "offsets": offsets.rows,
            }),
            format,
        ),
        Format::Name => output::line(&args.group),
        Format::Table => {
            output::line(&format!(
                "group {}  state {}  type {}",
                args.group, group.state, group.kind
            ))?;
            output::line("")?;
            output::listing(&members, Format::Table)?;
            output::line("")?;
            output::listing(&offsets, Format::Table)
        }
    }
}

/// State of a group that is not there.
const DEAD: &str = "Dead";
/// `GROUP_ID_NOT_FOUND`.
const NOT_FOUND: i16 = 69;

/// A group of any protocol.
struct Described {
    state: String,
    kind: &'static str,
    protocol: String,
    /// Member, client, host, assignment.
    members: Vec<Vec<Value>>,
}

fn described(cluster: &mut Cluster, name: &str) -> Result<Described, Failure> {
    cluster.on_coordinator(Coordinated::Group(name), |coordinator| {
        described_classic(coordinator, name)
    })
}

fn described_classic(coordinator: &mut Connection, name: &str) -> Result<Described, Failure> {
    let mut request = DescribeGroupsRequest::default();
    request.groups = vec![StrBytes::from(name)];
    let mut response = coordinator.call(&request)?;
    let group = response.groups.pop();
    let group = group.ok_or_else(|| Failure::new(Kind::Failed, "the broker answered no group"))?;
    // Since version 6 an unknown group is an error of its own; before it is "Dead".
    if group.error_code == NOT_FOUND
        || (group.error_code == 0 && group.group_state.as_str() == DEAD)
    {
        return described_by_broker(coordinator, name);
    }
    wire_error::check(group.error_code, &format!("describing group `{name}`"))?;
    let members = group.members.iter().map(|member| {
        vec![
            json!(member.member_id.as_str()),
            json!(member.client_id.as_str()),
            json!(member.client_host.as_str()),
            json!(assigned(&member.member_assignment)),
        ]
    });
    Ok(Described {
        state: group.group_state.as_str().to_owned(),
        kind: "classic",
        protocol: group.protocol_data.as_str().to_owned(),
        members: members.collect(),
    })
}

/// A group whose partitions the broker assigns, or one that is not there.
fn described_by_broker(coordinator: &mut Connection, name: &str) -> Result<Described, Failure> {
    let mut request = ConsumerGroupDescribeRequest::default();
    request.group_ids = vec![StrBytes::from(name)];
    let mut response = coordinator.call(&request)?;
    let Some(group) = response
        .groups
        .pop()
        .filter(|group| group.error_code != NOT_FOUND)
    else {
        return described_streams(coordinator, name);
    };
    wire_error::check(group.error_code, &format!("describing group `{name}`"))?;
    let members = group.members.iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        let reads = topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..]));
        vec![
            json!(member.member_id.as_str()),
            json!(member.client_id.as_str()),
            json!(member.client_host.as_str()),
            json!(reading(reads)),
        ]
    });
    Ok(Described {
        state: group.group_state.as_str().to_owned(),
        kind: "consumer",
        protocol: group.assignor_name.as_str().to_owned(),
        members: members.collect(),
    })
}

/// A streams group, or a group that is not there.
fn described_streams(coordinator: &mut Connection, name: &str) -> Result<Described, Failure> {
    let mut request = StreamsGroupDescribeRequest::default();
    request.group_ids = vec![StrBytes::from(name)];
    let group = match coordinator.version_of::<StreamsGroupDescribeRequest>() {
        // The codec's version 1 lacks a field that Apache Kafka 4.4 sends.
        Ok(_) => coordinator
            .call_at(&request, ApiVersion::new(0))?
            .groups
            .pop(),
        Err(_) => None,
    };
    let Some(group) = group.filter(|group| group.error_code != NOT_FOUND) else {
        return described_share(coordinator, name);
    };
    wire_error::check(group.error_code, &format!("describing group `{name}`"))?;
    let parts = group.topology.and_then(|topology| topology.subtopologies);
    let parts = parts.unwrap_or_default();
    let members = group.members.iter().map(|member| {
        let names = [&member.member_id, &member.client_id, &member.client_host];
        let names = names.into_iter().map(|name| json!(name.as_str()));
        names
            .chain([json!(tasks(&member.assignment, &parts))])
            .collect()
    });
    Ok(Described {
        state: group.group_state.as_str().to_owned(),
        kind: "streams",
        protocol: "sticky".to_owned(),
        members: members.collect(),
    })
}

/// A share group, or a group that is not there.
fn described_share(coordinator: &mut Connection, name: &str) -> Result<Described, Failure> {
    let mut request = ShareGroupDescribeRequest::default();
    request.group_ids = vec![StrBytes::from(name)];
    let group = match coordinator.version_of::<ShareGroupDescribeRequest>() {
        Ok(_) => coordinator.call(&request)?.groups.pop(),
        Err(_) => None,
    };
    let Some(group) = group.filter(|group| group.error_code != NOT_FOUND) else {
        return Ok(Described {
            state: DEAD.to_owned(),
            kind: "classic",
            protocol: String::new(),
            members: Vec::new(),
        });
    };
    wire_error::check(group.error_code, &format!("describing group `{name}`"))?;
    let members = group.members.iter().map(|member| {
        let topics = member.assignment.topic_partitions.iter();
        let reads = topics.map(|topic| (topic.topic_name.as_str(), &topic.partitions[..]));
        let names = [&member.member_id, &member.client_id, &member.client_host];
        let names = names.into_iter().map(|name| json!(name.as_str()));
        names.chain([json!(reading(reads))]).collect()
    });
    Ok(Described {
        state: group.group_state.as_str().to_owned(),
        kind: "share",
        protocol: group.assignor_name.as_str().to_owned(),
        members: members.collect(),
    })
}

/// The inputs of a member's tasks: `orders:0,1 (standby orders:2)`.
fn tasks(assignment: &Assignment, parts: &[Subtopology]) -> String {
    let [active, standby] = [&assignment.active_tasks, &assignment.standby_tasks].map(|all| {
        reading(all.iter().flat_map(|tasks| {
            let own = parts
                .iter()
                .filter(|part| part.subtopology_id == tasks.subtopology_id);
            let inputs = own.flat_map(|part| {
                let repartitioned = part.repartition_source_topics.iter();
                part.source_topics
                    .iter()
                    .chain(repartitioned.map(|topic| &topic.name))
            });
            inputs.map(|name| (name.as_str(), &tasks.partitions[..]))
        }))
    });
    match standby.is_empty() {
        true => active,
        false => format!("{active} (standby {standby})").trim().to_owned(),
    }
}

/// A classic member's assignment; empty if its group uses another format.
fn assigned(assignment: &Bytes) -> String {
    let limits = DecodeLimits::default();
    let decoded = decode_consumer_protocol_assignment(assignment.clone(), limits);
    let Ok((_, decoded)) = decoded else {
        return String::new();
    };
    let topics = decoded.assigned_partitions.iter();
    reading(topics.map(|topic| (topic.topic.as_str(), &topic.partitions[..])))
}

/// `orders:0,1 bills:2`.
fn reading<'a>(topics: impl Iterator<Item = (&'a str, &'a [i32])>) -> String {
    let topics = topics.map(|(name, partitions)| {
        let partitions: Vec<String> = partitions.iter().map(i32::to_string).collect();
        format!("{name}:{}", partitions.join(","))
    });
    topics.collect::<Vec<_>>().join(" ")
}

fn offsets(cluster: &mut Cluster, name: &str) -> Result<Listing, Failure> {
    let response = committed(cluster, name)?;
    let found = committed_by_partition(&response, &topic_names(cluster)?);
    let mut rows = Vec::new();
    for ((topic, partition), offset) in found {
        let metadata = cluster.topic(&topic, Creates::Nothing)?;
        let is_offline = metadata
            .partitions
            .iter()
            .any(|one| one.partition_index == partition && one.leader_id < 0);
        let end = match is_offline {
            true => None,
            false => Some(cluster.on_leader(&metadata, partition, |leader| {
                offset_of(leader, &topic, partition, Bound::End)
            })?),
        };
        let lag = end
            .filter(|_| offset >= 0)
            .map(|end| end.saturating_sub(offset).max(0));
        let behind = match lag {
            Some(1..) => seconds_behind(cluster, &metadata, (partition, offset)),
            Some(_) => Some(0),
            None => None,
        };
        rows.push(vec![
            json!(topic),
            json!(partition),
            json!(offset),
            json!(end),
            json!(lag),
            json!(behind),
        ]);
    }
    Ok(Listing {
        columns: &[
            "topic",
            "partition",
            "committed",
            "end",
            "lag",
            "seconds behind",
        ],
        rows,
    })
}

/// Age of the first record that the group has not read; `None` if it has no time, or was deleted by
/// retention.
fn seconds_behind(
    cluster: &mut Cluster,
    topic: &MetadataResponseTopic,
    (partition, offset): (i32, i64),
) -> Option<i64> {
    let mut wanted = Wanted {
        partition,
        offset,
        wait_ms: 0,
        bytes_max: 1,
        isolation: Isolation::ReadUncommitted,
    };
    while let Ok(answer) = records::fetch(cluster, topic, wanted) {
        if let Some(first) = answer.records.first() {
            let age = clock::wall_ms().saturating_sub(first.timestamp).max(0) / 1_000;
            return (first.timestamp >= 0).then_some(age);
        }
        if answer.next_offset >= answer.end {
            return Some(0);
        }
        if answer.next_offset == wanted.offset {
            break;
        }
        // The batch was a transaction marker.
        wanted.offset = answer.next_offset;
    }
    None
}

/// The commits of a group in one topic, by partition.
///
/// # Errors
/// The broker refused, or there are none.
pub(super) fn commits_in(
    cluster: &mut Cluster,
    name: &str,
    topic: &str,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let all = committed_by_partition(&committed(cluster, name)?, &topic_names(cluster)?);
    let own = all
        .into_iter()
        .filter(|((own, _), offset)| own == topic && *offset >= 0);
    let own: BTreeMap<_, _> = own
        .map(|((_, partition), offset)| (partition, offset))
        .collect();
    if own.is_empty() {
        let what = format!("group `{name}` has no offsets in `{topic}`");
        return Err(Failure::new(Kind::NotFound, what).fix("`rapidmq group list` shows the groups"));
    }
    Ok(own)
}

fn committed(cluster: &mut Cluster, name: &str) -> Result<OffsetFetchResponse, Failure> {
    let mut group = OffsetFetchRequestGroup::default();
    group.group_id = StrBytes::from(name);
    group.member_epoch = -1;
    group.topics = None;
    let mut request = OffsetFetchRequest::default();
    request.groups = vec![group];
    cluster.on_coordinator(Coordinated::Group(name), |coordinator| {
        let response = coordinator.call(&request)?;
        for group in &response.groups {
            wire_error::check(group.error_code, "reading committed offsets")?;
        }
        Ok(response)
    })
}

/// Topic id to name, for answers that name topics by id (version 10).
fn topic_names(cluster: &mut Cluster) -> Result<BTreeMap<[u8; 16], String>, Failure> {
    let response = cluster.persist(|cluster| cluster.metadata(None, Creates::Nothing))?;
    let named = response.topics.iter().filter_map(|topic| {
        Some((
            topic.topic_id.to_bytes(),
            topic.name.as_ref()?.as_str().to_owned(),
        ))
    });
    Ok(named.collect())
}

fn committed_by_partition(
    response: &OffsetFetchResponse,
    names: &BTreeMap<[u8; 16], String>,
) -> BTreeMap<(String, i32), i64> {
    let mut found = BTreeMap::new();
    for group in &response.groups {
        for topic in &group.topics {
            let name = match topic.name.as_str() {
                "" => names.get(&topic.topic_id.to_bytes()).cloned(),
                name => Some(name.to_owned()),
            };
            let Some(name) = name else { continue };
            for partition in &topic.partitions {
                found.insert(
                    (name.clone(), partition.partition_index),
                    partition.committed_offset,
                );
            }
        }
    }
    found
}
