//! The topics, configs, groups and rights of a mirror's source.
//!
//! Owns: the requests that read them, and which configs are worth copying.
//! Never: creates a topic at the source.
//! Invariants: an error of one partition or topic is reported for it alone.
//! Source: docs/migration.md#what-is-copied.

use std::collections::BTreeMap;

use gateway::mirror_protocol::{self as protocol, AclEntry, Bounds, Configs, Group, Rights, Topic};
use kafka_wire::describe_acls_request::DescribeAclsRequest;
use kafka_wire::describe_configs_request::{DescribeConfigsRequest, DescribeConfigsResource};
use kafka_wire::describe_configs_response::DescribeConfigsResourceResult;
use kafka_wire::describe_user_scram_credentials_request::DescribeUserScramCredentialsRequest;
use kafka_wire::list_groups_request::ListGroupsRequest;
use kafka_wire::list_offsets_request::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use kafka_wire::offset_fetch_request::OffsetFetchRequest;
use kafka_wire_core::ApiVersion;

use super::reader::{Source, is_address, reason};
use crate::cli::client::{Creates, endpoint};
use crate::cli::failure::Failure;
use crate::cli::wire_error::check;

/// These are copied even at their defaults, because other defaults here would delete or refuse records.
const ALWAYS: [&str; 5] = [
    "cleanup.policy",
    "retention.ms",
    "retention.bytes",
    "max.message.bytes",
    "message.timestamp.type",
];

/// The last version of OffsetFetch that asks for one group by topic names.
const OFFSET_FETCH_VERSION: i16 = 7;

/// Numbers of Kafka's protocol.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
const ANY: i8 = 1;
const TOPIC_RESOURCE: i8 = 2;
const DEFAULT_CONFIG: i8 = 5;
const SECURITY_DISABLED: i16 = 54;
const GROUP_ID_NOT_FOUND: i16 = 69;

type Offsets = BTreeMap<(String, i32), Result<u64, String>>;

impl Source {
    pub(super) fn describe_topics(&mut self) -> Result<protocol::Source, Failure> {
        let metadata = self.cluster()?.metadata(None, Creates::Nothing)?;
        self.brokers = metadata
            .brokers
            .iter()
            .map(|broker| broker.node_id)
            .collect();
        self.topics.clear();
        for mut topic in metadata.topics {
            let name = topic.name.as_deref().unwrap_or_default();
            if !topic.is_internal
                && !topic.partitions.is_empty()
                && self.patterns.iter().any(|pattern| pattern.is_match(name))
            {
                topic
                    .partitions
                    .sort_by_key(|partition| partition.partition_index);
                let leaders = topic
                    .partitions
                    .iter()
                    .map(|partition| partition.leader_id)
                    .collect();
                self.topics
                    .insert(name.to_owned(), (topic.topic_id, leaders));
            }
        }
        let (mut starts, mut ends) = (self.list_offsets(EARLIEST)?, self.list_offsets(LATEST)?);
        let mut bounds = |key: (String, i32)| {
            let (start, end) = starts
                .remove(&key)
                .zip(ends.remove(&key))
                .ok_or("the partition has no leader at the source")?;
            Ok(Bounds {
                start: start?,
                end: end?,
            })
        };
        let topics = self.topics.iter().map(|(name, (id, leaders))| {
            let partitions = (0..)
                .take(leaders.len())
                .map(|index| bounds((name.clone(), index)))
                .collect();
            (
                name.clone(),
                Topic {
                    id: id.to_bytes(),
                    partitions,
                },
            )
        });
        let brokers = metadata.brokers.iter().map(endpoint);
        Ok(protocol::Source {
            brokers: brokers.filter(|one| is_address(one)).collect(),
            cluster: metadata
                .cluster_id
                .as_deref()
                .unwrap_or_default()
                .to_owned(),
            topics: topics.collect(),
        })
    }

    fn list_offsets(&mut self, timestamp: i64) -> Result<Offsets, Failure> {
        let mut offsets = Offsets::new();
        for broker in self.brokers.clone() {
            let mut request = ListOffsetsRequest::default();
            request.replica_id = -1;
            for (name, (_, leaders)) in self
                .topics
                .iter()
                .filter(|(_, (_, leaders))| leaders.contains(&broker))
            {
                let mut topic = ListOffsetsTopic::default();
                topic.name = name.as_str().into();
                for (index, _) in (0..).zip(leaders).filter(|(_, leader)| **leader == broker) {
                    let mut partition = ListOffsetsPartition::default();
                    (partition.partition_index, partition.timestamp) = (index, timestamp);
                    topic.partitions.push(partition);
                }
                request.topics.push(topic);
            }
            if request.topics.is_empty() {
                continue;
            }
            for topic in self.cluster()?.broker(broker)?.call(&request)?.topics {
                for partition in topic.partitions {
                    let checked = check(partition.error_code, "reading offsets at the source")
                        .map_err(|failure| reason(&failure));
                    let offset = u64::try_from(partition.offset)
                        .map_err(|_| "the source named no offset".to_owned());
                    offsets.insert(
                        (topic.name.as_str().to_owned(), partition.partition_index),
                        checked.and(offset),
                    );
                }
            }
        }
        Ok(offsets)
    }

    pub(super) fn describe_configs(&mut self) -> Result<Configs, Failure> {
        let mut request = DescribeConfigsRequest::default();
        for name in self.topics.keys() {
            let mut resource = DescribeConfigsResource::default();
            resource.resource_type = TOPIC_RESOURCE;
            resource.resource_name = name.as_str().into();
            resource.configuration_keys = None;
            request.resources.push(resource);
        }
        let results = self
            .cluster()?
            .any()
            .call(&request)?
            .results
            .into_iter()
            .map(|result| {
                let checked = check(
                    result.error_code,
                    "reading its configs (DESCRIBE_CONFIGS; or use --without configs)",
                );
                let configs = checked.map(|()| result.configs.iter().filter_map(copied).collect());
                (
                    result.resource_name.as_str().to_owned(),
                    configs.map_err(|failure| reason(&failure)),
                )
            });
        Ok(results.collect())
    }

    /// Each broker lists the groups that it coordinates.
    pub(super) fn describe_groups(&mut self) -> Result<Vec<Group>, Failure> {
        let mut groups = Vec::new();
        for broker in self.brokers.clone() {
            let listed = self
                .cluster()?
                .broker(broker)?
                .call(&ListGroupsRequest::default())?;
            check(listed.error_code, "listing groups")?;
            for group in listed.groups {
                // Before Kafka 2.6 the list has no states. Such a group counts as active.
                let is_active = !matches!(group.group_state.as_str(), "Empty" | "Dead");
                let mut group = Group {
                    name: group.group_id.as_str().to_owned(),
                    is_active,
                    positions: Vec::new(),
                };
                self.read_positions(broker, &mut group)?;
                groups.extend(Some(group).filter(|group| !group.positions.is_empty()));
            }
        }
        Ok(groups)
    }

    fn read_positions(&mut self, broker: i32, group: &mut Group) -> Result<(), Failure> {
        let mut request = OffsetFetchRequest::default();
        request.group_id = group.name.as_str().into();
        request.topics = None;
        let coordinator = self.cluster()?.broker(broker)?;
        let version = coordinator
            .version_of::<OffsetFetchRequest>()?
            .value()
            .min(OFFSET_FETCH_VERSION);
        let response = coordinator.call_at(&request, ApiVersion::new(version))?;
        let doing = format!(
            "reading the positions of group {} (DESCRIBE; or use --without groups)",
            group.name
        );
        if response.error_code != GROUP_ID_NOT_FOUND {
            check(response.error_code, &doing)?;
        }
        for topic in response
            .topics
            .iter()
            .filter(|topic| self.topics.contains_key(topic.name.as_str()))
        {
            for one in &topic.partitions {
                check(one.error_code, &doing)?;
                if let (Ok(index), Ok(offset)) = (
                    one.partition_index.try_into(),
                    one.committed_offset.try_into(),
                ) {
                    let metadata = one.metadata.as_deref().unwrap_or_default().to_owned();
                    group.positions.push((
                        (topic.name.as_str().to_owned(), index),
                        offset,
                        metadata,
                    ));
                }
            }
        }
        Ok(())
    }

    pub(super) fn describe_rights(&mut self) -> Result<Rights, Failure> {
        let mut request = DescribeAclsRequest::default();
        [
            request.resource_type_filter,
            request.pattern_type_filter,
            request.operation,
            request.permission_type,
        ] = [ANY; 4];
        [
            request.resource_name_filter,
            request.principal_filter,
            request.host_filter,
        ] = [None, None, None];
        let (connection, mut rights) = (self.cluster()?.any(), Rights::default());
        let response = connection.call(&request)?;
        if response.error_code != SECURITY_DISABLED {
            check(
                response.error_code,
                "reading ACLs (DESCRIBE on the cluster; or use --without rights)",
            )?;
        }
        for resource in &response.resources {
            rights.acls.extend(resource.acls.iter().map(|acl| AclEntry {
                kind: resource.resource_type,
                pattern: resource.pattern_type,
                name: resource.resource_name.as_str().to_owned(),
                principal: acl.principal.as_str().to_owned(),
                host: acl.host.as_str().to_owned(),
                operation: acl.operation,
                permission: acl.permission_type,
            }));
        }
        // Hosted services keep their users elsewhere, and lack or refuse this request. The ACLs still name them.
        if connection
            .version_of::<DescribeUserScramCredentialsRequest>()
            .is_ok()
        {
            let mut request = DescribeUserScramCredentialsRequest::default();
            request.users = None;
            rights.users = connection
                .call(&request)?
                .results
                .iter()
                .map(|one| one.user.as_str().to_owned())
                .collect();
        }
        Ok(rights)
    }
}

/// A value that the source's brokers set counts like one on the topic. Keys about replicas describe only the source.
fn copied(config: &DescribeConfigsResourceResult) -> Option<(String, String)> {
    let (name, value) = (config.name.as_str(), config.value.as_deref()?);
    let is_chosen = config.config_source != DEFAULT_CONFIG || ALWAYS.contains(&name);
    (is_chosen && !name.ends_with(".replicas")).then(|| (name.to_owned(), value.to_owned()))
}
