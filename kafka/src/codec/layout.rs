//! Where texts, flags and tagged fields are in the requests of the generated codec.
//!
//! Owns: one layout per API, over all its served versions.
//! Never: used for the requests that are read by hand.
//! Invariants: a layout ends where the generated codec does; none of these requests has a tagged field that this broker
//! knows. A test holds both.
//! Source: the message definitions of Apache Kafka 4.4.

use self::Kind::{Blob, Fixed, Flag, List, Maybe, Structs, Text};
use crate::versions::ApiKey;

/// The encoding of a field.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// A fixed number of bytes.
    Fixed(usize),
    /// One byte: true unless zero.
    Flag,
    /// Text or null.
    Text,
    /// Bytes or null.
    Blob,
    /// A list of one of the above, or null.
    List(&'static Kind),
    /// A list of structures, or null.
    Structs(&'static [Field]),
    /// A nullable structure, preceded by a presence byte.
    Maybe(&'static [Field]),
}

/// A field and the versions that have it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Field {
    first: i16,
    last: i16,
    kind: Kind,
}

impl Field {
    /// Its encoding in this version, if present.
    pub(super) fn kind_in(&self, version: i16) -> Option<Kind> {
        (self.first <= version && version <= self.last).then_some(self.kind)
    }
}

const fn always(kind: Kind) -> Field {
    between(0, i16::MAX, kind)
}

const fn since(first: i16, kind: Kind) -> Field {
    between(first, i16::MAX, kind)
}

const fn between(first: i16, last: i16, kind: Kind) -> Field {
    Field { first, last, kind }
}

const INT8: Kind = Fixed(1);
const INT16: Kind = Fixed(2);
const INT32: Kind = Fixed(4);
const INT64: Kind = Fixed(8);
const UUID: Kind = Fixed(16);

/// The fields of a request, in order. Empty for those that are read by hand.
pub(super) const fn of(key: ApiKey) -> &'static [Field] {
    match key {
        ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::ShareAcknowledge => &[],
        ApiKey::ListOffsets => LIST_OFFSETS,
        ApiKey::Metadata => METADATA,
        ApiKey::OffsetCommit => OFFSET_COMMIT,
        ApiKey::OffsetFetch => OFFSET_FETCH,
        ApiKey::FindCoordinator => FIND_COORDINATOR,
        ApiKey::JoinGroup => JOIN_GROUP,
        ApiKey::Heartbeat => HEARTBEAT,
        ApiKey::LeaveGroup => LEAVE_GROUP,
        ApiKey::SyncGroup => SYNC_GROUP,
        ApiKey::DescribeGroups => DESCRIBE_GROUPS,
        ApiKey::ListGroups => LIST_GROUPS,
        ApiKey::ApiVersions => API_VERSIONS,
        ApiKey::CreateTopics => CREATE_TOPICS,
        ApiKey::DeleteTopics => DELETE_TOPICS,
        ApiKey::DeleteRecords => DELETE_RECORDS,
        ApiKey::InitProducerId => INIT_PRODUCER_ID,
        ApiKey::OffsetForLeaderEpoch => OFFSET_FOR_LEADER_EPOCH,
        ApiKey::DescribeAcls => ACL,
        ApiKey::CreateAcls | ApiKey::DeleteAcls => ACLS,
        ApiKey::DescribeConfigs => DESCRIBE_CONFIGS,
        ApiKey::AlterConfigs => ALTER_CONFIGS,
        ApiKey::CreatePartitions => CREATE_PARTITIONS,
        ApiKey::DeleteGroups => DELETE_GROUPS,
        ApiKey::IncrementalAlterConfigs => INCREMENTAL_ALTER_CONFIGS,
        ApiKey::OffsetDelete => OFFSET_DELETE,
        ApiKey::DescribeQuorum => DESCRIBE_QUORUM,
        ApiKey::UnregisterBroker => UNREGISTER_BROKER,
        ApiKey::UpdateFeatures => UPDATE_FEATURES,
        ApiKey::DescribeClientQuotas => DESCRIBE_CLIENT_QUOTAS,
        ApiKey::AlterClientQuotas => ALTER_CLIENT_QUOTAS,
        ApiKey::DescribeCluster => DESCRIBE_CLUSTER,
        ApiKey::AlterReplicaLogDirs => ALTER_REPLICA_LOG_DIRS,
        ApiKey::DescribeLogDirs | ApiKey::DescribeProducers => TOPICS_WITH_PARTITIONS,
        ApiKey::ListTransactions => LIST_TRANSACTIONS,
        ApiKey::DescribeTransactions => DESCRIBE_TRANSACTIONS,
        ApiKey::AddPartitionsToTxn => ADD_PARTITIONS_TO_TXN,
        ApiKey::AddOffsetsToTxn => ADD_OFFSETS_TO_TXN,
        ApiKey::EndTxn => END_TXN,
        ApiKey::TxnOffsetCommit => TXN_OFFSET_COMMIT,
        ApiKey::WriteTxnMarkers => WRITE_TXN_MARKERS,
        ApiKey::ElectLeaders => ELECT_LEADERS,
        ApiKey::AlterPartitionReassignments => ALTER_PARTITION_REASSIGNMENTS,
        ApiKey::ListPartitionReassignments => LIST_PARTITION_REASSIGNMENTS,
        ApiKey::GetTelemetrySubscriptions => GET_TELEMETRY_SUBSCRIPTIONS,
        ApiKey::PushTelemetry => PUSH_TELEMETRY,
        ApiKey::ConsumerGroupHeartbeat => CONSUMER_GROUP_HEARTBEAT,
        ApiKey::ConsumerGroupDescribe | ApiKey::StreamsGroupDescribe => CONSUMER_GROUP_DESCRIBE,
        ApiKey::ShareGroupDescribe => CONSUMER_GROUP_DESCRIBE,
        ApiKey::ShareGroupHeartbeat => SHARE_GROUP_HEARTBEAT,
        ApiKey::DescribeShareGroupOffsets => DESCRIBE_SHARE_GROUP_OFFSETS,
        ApiKey::AlterShareGroupOffsets => ALTER_SHARE_GROUP_OFFSETS,
        ApiKey::DeleteShareGroupOffsets => DELETE_SHARE_GROUP_OFFSETS,
        ApiKey::StreamsGroupHeartbeat => STREAMS_GROUP_HEARTBEAT,
        ApiKey::ListConfigResources => LIST_CONFIG_RESOURCES,
        ApiKey::DescribeTopicPartitions => DESCRIBE_TOPIC_PARTITIONS,
        ApiKey::SaslHandshake => SASL_HANDSHAKE,
        ApiKey::SaslAuthenticate => SASL_AUTHENTICATE,
        ApiKey::CreateDelegationToken => CREATE_DELEGATION_TOKEN,
        ApiKey::RenewDelegationToken | ApiKey::ExpireDelegationToken => CHANGE_DELEGATION_TOKEN,
        ApiKey::DescribeDelegationToken => DESCRIBE_DELEGATION_TOKEN,
        ApiKey::DescribeUserScramCredentials => DESCRIBE_USER_SCRAM_CREDENTIALS,
        ApiKey::AlterUserScramCredentials => ALTER_USER_SCRAM_CREDENTIALS,
    }
}

const ACL: &[Field] = &[
    always(INT8), // resource_type
    always(Text), // resource_name
    always(INT8), // pattern_type
    always(Text), // principal
    always(Text), // host
    always(INT8), // operation
    always(INT8), // permission_type
];

const ACLS: &[Field] = &[always(Structs(ACL))];

const DESCRIBE_CLIENT_QUOTAS: &[Field] = &[
    always(Structs(&[
        always(Text), // entity_type
        always(INT8), // match_type
        always(Text), // match
    ])), // components
    always(Flag), // strict
];

const ALTER_CLIENT_QUOTAS: &[Field] = &[
    always(Structs(&[
        always(Structs(&[
            always(Text), // entity_type
            always(Text), // entity_name
        ])), // entity
        always(Structs(&[
            always(Text),  // key
            always(INT64), // value
            always(Flag),  // remove
        ])), // ops
    ])), // entries
    always(Flag), // validate_only
];

const LIST_OFFSETS: &[Field] = &[
    always(INT32),  // replica_id
    since(2, INT8), // isolation_level
    always(Structs(&[
        always(Text), // name
        always(Structs(&[
            always(INT32),   // partition_index
            since(4, INT32), // current_leader_epoch
            always(INT64),   // timestamp
        ])), // partitions
    ])), // topics
    since(10, INT32), // timeout_ms
];

const METADATA: &[Field] = &[
    always(Structs(&[
        since(10, UUID), // topic_id
        always(Text),    // name
    ])), // topics
    since(4, Flag),       // allow_auto_topic_creation
    between(8, 10, Flag), // include_cluster_authorized_operations
    since(8, Flag),       // include_topic_authorized_operations
];

const OFFSET_COMMIT: &[Field] = &[
    always(Text),         // group_id
    always(INT32),        // generation_id_or_member_epoch
    always(Text),         // member_id
    since(7, Text),       // group_instance_id
    between(2, 4, INT64), // retention_time_ms
    always(Structs(&[
        between(2, 9, Text), // name
        since(10, UUID),     // topic_id
        always(Structs(&[
            always(INT32),   // partition_index
            always(INT64),   // committed_offset
            since(6, INT32), // committed_leader_epoch
            always(Text),    // committed_metadata
        ])), // partitions
    ])), // topics
];

const CONSUMER_GROUP_HEARTBEAT: &[Field] = &[
    always(Text),        // group_id
    always(Text),        // member_id
    always(INT32),       // member_epoch
    always(Text),        // instance_id
    always(Text),        // rack_id
    always(INT32),       // rebalance_timeout_ms
    always(List(&Text)), // subscribed_topic_names
    since(1, Text),      // subscribed_topic_regex
    always(Text),        // server_assignor
    always(Structs(&[
        always(UUID),         // topic_id
        always(List(&INT32)), // partitions
    ])), // topic_partitions
];

const CONSUMER_GROUP_DESCRIBE: &[Field] = &[
    always(List(&Text)), // group_ids
    always(Flag),        // include_authorized_operations
];

const SHARE_GROUP_HEARTBEAT: &[Field] = &[
    always(Text),        // group_id
    always(Text),        // member_id
    always(INT32),       // member_epoch
    always(Text),        // rack_id
    always(List(&Text)), // subscribed_topic_names
];

const DESCRIBE_SHARE_GROUP_OFFSETS: &[Field] = &[always(Structs(&[
    always(Text),                                           // group_id
    always(Structs(&[always(Text), always(List(&INT32))])), // topics
]))];

const ALTER_SHARE_GROUP_OFFSETS: &[Field] = &[
    always(Text), // group_id
    always(Structs(&[
        always(Text),                                     // topic_name
        always(Structs(&[always(INT32), always(INT64)])), // partitions
    ])), // topics
];

const DELETE_SHARE_GROUP_OFFSETS: &[Field] = &[
    always(Text),                     // group_id
    always(Structs(&[always(Text)])), // topics
];

const KEYS_AND_VALUES: Field = always(Structs(&[always(Text), always(Text)]));
const TASK_IDS: Field = always(Structs(&[always(Text), always(List(&INT32))]));
const TASK_OFFSETS: Field = always(Structs(&[always(Text), always(INT32), always(INT64)]));

const INTERNAL_TOPICS: Field = always(Structs(&[
    always(Text),    // name
    always(INT32),   // partitions
    always(INT16),   // replication_factor
    KEYS_AND_VALUES, // topic_configs
]));

const SUBTOPOLOGIES: Field = always(Structs(&[
    always(Text),                                // subtopology_id
    always(List(&Text)),                         // source_topics
    always(List(&Text)),                         // source_topic_regex
    INTERNAL_TOPICS,                             // state_changelog_topics
    always(List(&Text)),                         // repartition_sink_topics
    INTERNAL_TOPICS,                             // repartition_source_topics
    always(Structs(&[always(List(&INT16)); 3])), // copartition_groups
]));

const STREAMS_GROUP_HEARTBEAT: &[Field] = &[
    always(Text),                                   // group_id
    always(Text),                                   // member_id
    always(INT32),                                  // member_epoch
    always(INT32),                                  // endpoint_information_epoch
    always(Text),                                   // instance_id
    always(Text),                                   // rack_id
    always(INT32),                                  // rebalance_timeout_ms
    always(Maybe(&[always(INT32), SUBTOPOLOGIES])), // topology
    TASK_IDS,                                       // active_tasks
    TASK_IDS,                                       // standby_tasks
    TASK_IDS,                                       // warmup_tasks
    always(Text),                                   // process_id
    always(Maybe(&[always(Text), always(INT16)])),  // user_endpoint
    KEYS_AND_VALUES,                                // client_tags
    TASK_OFFSETS,                                   // task_offsets
    TASK_OFFSETS,                                   // task_end_offsets
    always(Flag),                                   // shutdown_application
];

const OFFSET_FETCH: &[Field] = &[
    between(1, 7, Text), // group_id
    between(
        1,
        7,
        Structs(&[
            between(1, 7, Text),         // name
            between(1, 7, List(&INT32)), // partition_indexes
        ]),
    ), // topics
    since(
        8,
        Structs(&[
            since(8, Text),  // group_id
            since(9, Text),  // member_id
            since(9, INT32), // member_epoch
            since(
                8,
                Structs(&[
                    between(8, 9, Text),    // name
                    since(10, UUID),        // topic_id
                    since(8, List(&INT32)), // partition_indexes
                ]),
            ), // topics
        ]),
    ), // groups
    since(7, Flag),      // require_stable
];

const FIND_COORDINATOR: &[Field] = &[
    between(0, 3, Text),   // key
    since(1, INT8),        // key_type
    since(4, List(&Text)), // coordinator_keys
];

const JOIN_GROUP: &[Field] = &[
    always(Text),    // group_id
    always(INT32),   // session_timeout_ms
    since(1, INT32), // rebalance_timeout_ms
    always(Text),    // member_id
    since(5, Text),  // group_instance_id
    always(Text),    // protocol_type
    always(Structs(&[
        always(Text), // name
        always(Blob), // metadata
    ])), // protocols
    since(8, Text),  // reason
];

const HEARTBEAT: &[Field] = &[
    always(Text),   // group_id
    always(INT32),  // generation_id
    always(Text),   // member_id
    since(3, Text), // group_instance_id
];

const LEAVE_GROUP: &[Field] = &[
    always(Text),        // group_id
    between(0, 2, Text), // member_id
    since(
        3,
        Structs(&[
            since(3, Text), // member_id
            since(3, Text), // group_instance_id
            since(5, Text), // reason
        ]),
    ), // members
];

const SYNC_GROUP: &[Field] = &[
    always(Text),   // group_id
    always(INT32),  // generation_id
    always(Text),   // member_id
    since(3, Text), // group_instance_id
    since(5, Text), // protocol_type
    since(5, Text), // protocol_name
    always(Structs(&[
        always(Text), // member_id
        always(Blob), // assignment
    ])), // assignments
];

const DESCRIBE_GROUPS: &[Field] = &[
    always(List(&Text)), // groups
    since(3, Flag),      // include_authorized_operations
];

const LIST_GROUPS: &[Field] = &[
    since(4, List(&Text)), // states_filter
    since(5, List(&Text)), // types_filter
];

const SASL_HANDSHAKE: &[Field] = &[
    always(Text), // mechanism
];

const SASL_AUTHENTICATE: &[Field] = &[
    always(Blob), // auth_bytes
];

const DESCRIBE_USER_SCRAM_CREDENTIALS: &[Field] = &[
    always(Structs(&[
        always(Text), // name
    ])), // users
];

const PRINCIPALS: Kind = Structs(&[
    always(Text), // principal_type
    always(Text), // principal_name
]);

const CREATE_DELEGATION_TOKEN: &[Field] = &[
    since(3, Text),     // owner_principal_type
    since(3, Text),     // owner_principal_name
    always(PRINCIPALS), // renewers
    always(INT64),      // max_lifetime_ms
];

const CHANGE_DELEGATION_TOKEN: &[Field] = &[
    always(Blob),  // hmac
    always(INT64), // period in ms
];

const DESCRIBE_DELEGATION_TOKEN: &[Field] = &[always(PRINCIPALS)];

const ALTER_USER_SCRAM_CREDENTIALS: &[Field] = &[
    always(Structs(&[
        always(Text), // name
        always(INT8), // mechanism
    ])), // deletions
    always(Structs(&[
        always(Text),  // name
        always(INT8),  // mechanism
        always(INT32), // iterations
        always(Blob),  // salt
        always(Blob),  // salted_password
    ])), // upsertions
];

const API_VERSIONS: &[Field] = &[
    since(3, Text),  // client_software_name
    since(3, Text),  // client_software_version
    since(5, Text),  // cluster_id
    since(5, INT32), // node_id
];

const CREATE_TOPICS: &[Field] = &[
    always(Structs(&[
        always(Text),  // name
        always(INT32), // num_partitions
        always(INT16), // replication_factor
        always(Structs(&[
            always(INT32),        // partition_index
            always(List(&INT32)), // broker_ids
        ])), // assignments
        always(Structs(&[
            always(Text), // name
            always(Text), // value
        ])), // configs
    ])), // topics
    always(INT32), // timeout_ms
    always(Flag),  // validate_only
];

const DELETE_TOPICS: &[Field] = &[
    since(
        6,
        Structs(&[
            since(6, Text), // name
            since(6, UUID), // topic_id
        ]),
    ), // topics
    between(1, 5, List(&Text)), // topic_names
    always(INT32),              // timeout_ms
];

const DELETE_RECORDS: &[Field] = &[
    always(Structs(&[
        always(Text), // name
        always(Structs(&[
            always(INT32), // partition_index
            always(INT64), // offset
        ])), // partitions
    ])), // topics
    always(INT32), // timeout_ms
];

const INIT_PRODUCER_ID: &[Field] = &[
    always(Text),    // transactional_id
    always(INT32),   // transaction_timeout_ms
    since(3, INT64), // producer_id
    since(3, INT16), // producer_epoch
];

const OFFSET_FOR_LEADER_EPOCH: &[Field] = &[
    since(3, INT32), // replica_id
    always(Structs(&[
        always(Text), // topic
        always(Structs(&[
            always(INT32), // partition
            always(INT32), // current_leader_epoch
            always(INT32), // leader_epoch
        ])), // partitions
    ])), // topics
];

const DESCRIBE_CONFIGS: &[Field] = &[
    always(Structs(&[
        always(INT8),        // resource_type
        always(Text),        // resource_name
        always(List(&Text)), // configuration_keys
    ])), // resources
    always(Flag),   // include_synonyms
    since(3, Flag), // include_documentation
];

const ALTER_CONFIGS: &[Field] = &[
    always(Structs(&[
        always(INT8), // resource_type
        always(Text), // resource_name
        always(Structs(&[
            always(Text), // name
            always(Text), // value
        ])), // configs
    ])), // resources
    always(Flag), // validate_only
];

const CREATE_PARTITIONS: &[Field] = &[
    always(Structs(&[
        always(Text),  // name
        always(INT32), // count
        always(Structs(&[
            always(List(&INT32)), // broker_ids
        ])), // assignments
    ])), // topics
    always(INT32), // timeout_ms
    always(Flag),  // validate_only
];

const DELETE_GROUPS: &[Field] = &[
    always(List(&Text)), // groups_names
];

const INCREMENTAL_ALTER_CONFIGS: &[Field] = &[
    always(Structs(&[
        always(INT8), // resource_type
        always(Text), // resource_name
        always(Structs(&[
            always(Text), // name
            always(INT8), // config_operation
            always(Text), // value
        ])), // configs
    ])), // resources
    always(Flag), // validate_only
];

const OFFSET_DELETE: &[Field] = &[
    always(Text), // group_id
    always(Structs(&[
        always(Text), // name
        always(Structs(&[
            always(INT32), // partition_index
        ])), // partitions
    ])), // topics
];

const DESCRIBE_QUORUM: &[Field] = &[
    always(Structs(&[
        always(Text), // topic_name
        always(Structs(&[
            always(INT32), // partition_index
        ])), // partitions
    ])), // topics
];

const UPDATE_FEATURES: &[Field] = &[
    always(INT32), // timeout_ms
    always(Structs(&[
        always(Text),        // feature
        always(INT16),       // max_version_level
        between(0, 0, Flag), // allow_downgrade
        since(1, INT8),      // upgrade_type
    ])), // feature_updates
    since(1, Flag), // validate_only
];

const DESCRIBE_CLUSTER: &[Field] = &[
    always(Flag),   // include_cluster_authorized_operations
    since(1, INT8), // endpoint_type
    since(2, Flag), // include_fenced_brokers
];

/// Names of topics, each with a list of partitions.
const TOPICS_WITH_PARTITIONS: &[Field] = &[
    always(Structs(&[
        always(Text),         // name
        always(List(&INT32)), // partitions
    ])), // topics
];

const ALTER_REPLICA_LOG_DIRS: &[Field] = &[
    always(Structs(&[
        always(Text), // path
        always(Structs(&[
            always(Text),         // name
            always(List(&INT32)), // partitions
        ])), // topics
    ])), // dirs
];

const ELECT_LEADERS: &[Field] = &[
    since(1, INT8), // election_type
    always(Structs(&[
        always(Text),         // topic
        always(List(&INT32)), // partitions
    ])), // topic_partitions
    always(INT32),  // timeout_ms
];

const ALTER_PARTITION_REASSIGNMENTS: &[Field] = &[
    always(INT32),  // timeout_ms
    since(1, Flag), // allow_replication_factor_change
    always(Structs(&[
        always(Text), // name
        always(Structs(&[
            always(INT32),        // partition_index
            always(List(&INT32)), // replicas
        ])), // partitions
    ])), // topics
];

const LIST_PARTITION_REASSIGNMENTS: &[Field] = &[
    always(INT32), // timeout_ms
    always(Structs(&[
        always(Text),         // name
        always(List(&INT32)), // partition_indexes
    ])), // topics
];

const UNREGISTER_BROKER: &[Field] = &[
    always(INT32), // broker_id
];

const GET_TELEMETRY_SUBSCRIPTIONS: &[Field] = &[
    always(UUID), // client_instance_id
];

const PUSH_TELEMETRY: &[Field] = &[
    always(UUID),  // client_instance_id
    always(INT32), // subscription_id
    always(Flag),  // terminating
    always(INT8),  // compression_type
    always(Blob),  // metrics
];

const LIST_CONFIG_RESOURCES: &[Field] = &[
    since(1, List(&INT8)), // resource_types
];

const DESCRIBE_TOPIC_PARTITIONS: &[Field] = &[
    always(Structs(&[
        always(Text), // name
    ])), // topics
    always(INT32), // response_partition_limit
    always(Maybe(&[
        always(Text),  // topic_name
        always(INT32), // partition_index
    ])), // cursor
];

const LIST_TRANSACTIONS: &[Field] = &[
    always(List(&Text)),  // state_filters
    always(List(&INT64)), // producer_id_filters
    since(1, INT64),      // duration_filter
    since(2, Text),       // transactional_id_pattern
];

const DESCRIBE_TRANSACTIONS: &[Field] = &[
    always(List(&Text)), // transactional_ids
];

const ADD_PARTITIONS_TO_TXN: &[Field] = &[
    always(Text),  // transactional_id
    always(INT64), // producer_id
    always(INT16), // producer_epoch
    always(Structs(&[
        always(Text),         // name
        always(List(&INT32)), // partitions
    ])), // topics
];

const ADD_OFFSETS_TO_TXN: &[Field] = &[
    always(Text),  // transactional_id
    always(INT64), // producer_id
    always(INT16), // producer_epoch
    always(Text),  // group_id
];

const END_TXN: &[Field] = &[
    always(Text),  // transactional_id
    always(INT64), // producer_id
    always(INT16), // producer_epoch
    always(Flag),  // committed
];

const TXN_OFFSET_COMMIT: &[Field] = &[
    always(Text),    // transactional_id
    always(Text),    // group_id
    always(INT64),   // producer_id
    always(INT16),   // producer_epoch
    since(3, INT32), // generation_id
    since(3, Text),  // member_id
    since(3, Text),  // group_instance_id
    always(Structs(&[
        between(0, 5, Text), // name
        since(6, UUID),      // topic_id
        always(Structs(&[
            always(INT32),   // partition_index
            always(INT64),   // committed_offset
            since(2, INT32), // committed_leader_epoch
            always(Text),    // committed_metadata
        ])), // partitions
    ])), // topics
];

const WRITE_TXN_MARKERS: &[Field] = &[
    always(Structs(&[
        always(INT64), // producer_id
        always(INT16), // producer_epoch
        always(Flag),  // transaction_result
        always(Structs(&[
            always(Text),         // name
            always(List(&INT32)), // partition_indexes
        ])), // topics
        always(INT32), // coordinator_epoch
        since(2, INT8), // transaction_version
    ])), // markers
];
