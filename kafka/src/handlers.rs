//! One file per API: a request becomes commands, their replies become the response.
//!
//! Owns: dispatch.
//! Never: keeps anything between requests.
//! Invariants: every element of a request is answered, found or not, in the order asked for.
//! Source: docs/design/kafka.md#requests.

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod alter_client_quotas;
mod alter_configs;
mod alter_reassignments;
mod alter_replica_log_dirs;
mod api_versions;
mod configs;
mod consumer_group_describe;
mod consumer_group_heartbeat;
mod create_partitions;
mod create_topics;
mod delegation_tokens;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_client_quotas;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod describe_transactions;
mod described;
mod elect_leaders;
mod end_txn;
mod fetch;
mod find_coordinator;
mod get_telemetry_subscriptions;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_reassignments;
mod list_transactions;
mod metadata;
mod mutations;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod produce;
mod push_telemetry;
mod rights;
mod sasl;
mod scram_credentials;
mod share_fetch;
mod share_group;
mod share_offsets;
mod streams_group_describe;
mod streams_group_heartbeat;
mod sync_group;
#[cfg(test)]
mod tests;
mod txn_offset_commit;
mod unregister_broker;
mod update_features;
mod values;
mod write_txn_markers;

use api::SessionError;

pub(crate) use self::fetch::Sessions;
use self::get_telemetry_subscriptions::start as subscriptions;
pub(crate) use self::produce::Appends;
pub(crate) use self::share_fetch::ShareSession;
use self::share_group::start as members;
use crate::frame::Request;
use crate::gather::{Call, Response, Step, in_turn};
use crate::versions::ApiKey;

/// Begins to answer a request.
///
/// # Errors
/// Its body is malformed: the connection is to be closed.
pub(crate) fn start(call: &mut Call<'_>, request: Request) -> Result<Step, SessionError> {
    match request.header.api.key {
        ApiKey::Produce => produce::start(call, request),
        ApiKey::Fetch => fetch::start(call, request),
        ApiKey::ListOffsets => list_offsets::start(call, request),
        ApiKey::Metadata => in_turn(call, request, metadata::start),
        ApiKey::OffsetCommit => offset_commit::start(call, request),
        ApiKey::OffsetFetch => in_turn(call, request, offset_fetch::start),
        ApiKey::FindCoordinator => find_coordinator::start(call, request),
        ApiKey::JoinGroup => join_group::start(call, request),
        ApiKey::Heartbeat => heartbeat::start(call, request),
        ApiKey::LeaveGroup => leave_group::start(call, request),
        ApiKey::SyncGroup => sync_group::start(call, request),
        ApiKey::DescribeGroups => in_turn(call, request, describe_groups::start),
        ApiKey::ListGroups => in_turn(call, request, list_groups::start),
        ApiKey::ApiVersions => api_versions::start(call, request),
        ApiKey::CreateTopics => in_turn(call, request, create_topics::start),
        ApiKey::DeleteTopics => delete_topics::start(call, request),
        ApiKey::DeleteRecords => delete_records::start(call, request),
        ApiKey::InitProducerId => init_producer_id::start(call, request),
        ApiKey::OffsetForLeaderEpoch => offset_for_leader_epoch::start(call, request),
        ApiKey::DescribeAcls => in_turn(call, request, acls::describe),
        ApiKey::CreateAcls => in_turn(call, request, acls::create),
        ApiKey::DeleteAcls => in_turn(call, request, acls::delete),
        ApiKey::DescribeConfigs => in_turn(call, request, describe_configs::start),
        ApiKey::AlterConfigs => alter_configs::start(call, request),
        ApiKey::CreatePartitions => create_partitions::start(call, request),
        ApiKey::DeleteGroups => delete_groups::start(call, request),
        ApiKey::IncrementalAlterConfigs => incremental_alter_configs::start(call, request),
        ApiKey::OffsetDelete => offset_delete::start(call, request),
        ApiKey::DescribeClientQuotas => in_turn(call, request, describe_client_quotas::start),
        ApiKey::AlterClientQuotas => alter_client_quotas::start(call, request),
        ApiKey::DescribeCluster => describe_cluster::start(call, request),
        ApiKey::DescribeQuorum => in_turn(call, request, describe_quorum::start),
        ApiKey::UnregisterBroker => unregister_broker::start(call, request),
        ApiKey::UpdateFeatures => update_features::start(call, request),
        ApiKey::AlterReplicaLogDirs => in_turn(call, request, alter_replica_log_dirs::start),
        ApiKey::DescribeLogDirs => in_turn(call, request, describe_log_dirs::start),
        ApiKey::ConsumerGroupHeartbeat => consumer_group_heartbeat::start(call, request),
        ApiKey::ConsumerGroupDescribe => in_turn(call, request, consumer_group_describe::start),
        ApiKey::StreamsGroupHeartbeat => in_turn(call, request, streams_group_heartbeat::start),
        ApiKey::StreamsGroupDescribe => in_turn(call, request, streams_group_describe::start),
        ApiKey::ShareGroupHeartbeat | ApiKey::ShareGroupDescribe => members(call, request),
        ApiKey::ShareFetch | ApiKey::ShareAcknowledge => share_fetch::start(call, &request),
        ApiKey::DescribeShareGroupOffsets => share_offsets::describe(call, request),
        ApiKey::AlterShareGroupOffsets => share_offsets::alter(call, request),
        ApiKey::DeleteShareGroupOffsets => share_offsets::delete(call, request),
        ApiKey::DescribeProducers => in_turn(call, request, describe_producers::start),
        ApiKey::ListTransactions => in_turn(call, request, list_transactions::start),
        ApiKey::DescribeTransactions => in_turn(call, request, describe_transactions::start),
        ApiKey::AddPartitionsToTxn => add_partitions_to_txn::start(call, request),
        ApiKey::AddOffsetsToTxn => add_offsets_to_txn::start(call, request),
        ApiKey::EndTxn => end_txn::start(call, request),
        ApiKey::TxnOffsetCommit => txn_offset_commit::start(call, request),
        ApiKey::WriteTxnMarkers => write_txn_markers::start(call, request),
        ApiKey::ElectLeaders => in_turn(call, request, elect_leaders::start),
        ApiKey::AlterPartitionReassignments => in_turn(call, request, alter_reassignments::start),
        ApiKey::ListPartitionReassignments => in_turn(call, request, list_reassignments::start),
        ApiKey::GetTelemetrySubscriptions => in_turn(call, request, subscriptions),
        ApiKey::PushTelemetry => in_turn(call, request, push_telemetry::start),
        ApiKey::ListConfigResources => in_turn(call, request, list_config_resources::start),
        ApiKey::DescribeTopicPartitions => in_turn(call, request, describe_topic_partitions::start),
        ApiKey::CreateDelegationToken => delegation_tokens::create(call, request),
        ApiKey::RenewDelegationToken => in_turn(call, request, delegation_tokens::renew),
        ApiKey::ExpireDelegationToken => delegation_tokens::expire(call, request),
        ApiKey::DescribeDelegationToken => in_turn(call, request, delegation_tokens::describe),
        ApiKey::SaslHandshake => sasl::handshake(call, request),
        ApiKey::SaslAuthenticate => sasl::authenticate(call, request),
        ApiKey::DescribeUserScramCredentials => scram_credentials::describe(call, request),
        ApiKey::AlterUserScramCredentials => scram_credentials::alter(call, request),
    }
}

/// The answer to `ApiVersions` of a version above ours.
///
/// # Errors
/// The response could not be written.
pub(crate) fn refuse_api_versions(correlation: i32) -> Result<Response, SessionError> {
    api_versions::refuse(correlation)
}
