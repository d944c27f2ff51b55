//! Which APIs and versions are supported: one table.
//!
//! Owns: [`TABLE`], the source of `ApiVersions`, of dispatch and of `docs/kafka-compatibility.md`.
//! Never: lists an API whose semantics are not complete (docs/design/kafka.md#versions).
//! Invariants: keys rise; every served version is advertised; only Produce is advertised below what is served.
//! Source: docs/design/kafka.md#versions; KIP-35, KIP-482, KIP-896.

#[cfg(test)]
mod tests;

use std::fmt::Write;

use crate::limits::{BULK_FRAME_BYTES_MAX, SMALL_FRAME_BYTES_MAX};

/// Every API that is served, by its number on the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i16)]
#[expect(missing_docs, reason = "the names are Kafka's own")]
pub enum ApiKey {
    Produce = 0,
    Fetch = 1,
    ListOffsets = 2,
    Metadata = 3,
    OffsetCommit = 8,
    OffsetFetch = 9,
    FindCoordinator = 10,
    JoinGroup = 11,
    Heartbeat = 12,
    LeaveGroup = 13,
    SyncGroup = 14,
    DescribeGroups = 15,
    ListGroups = 16,
    SaslHandshake = 17,
    ApiVersions = 18,
    CreateTopics = 19,
    DeleteTopics = 20,
    DeleteRecords = 21,
    InitProducerId = 22,
    OffsetForLeaderEpoch = 23,
    AddPartitionsToTxn = 24,
    AddOffsetsToTxn = 25,
    EndTxn = 26,
    WriteTxnMarkers = 27,
    TxnOffsetCommit = 28,
    DescribeAcls = 29,
    CreateAcls = 30,
    DeleteAcls = 31,
    DescribeConfigs = 32,
    AlterConfigs = 33,
    AlterReplicaLogDirs = 34,
    DescribeLogDirs = 35,
    SaslAuthenticate = 36,
    CreatePartitions = 37,
    CreateDelegationToken = 38,
    RenewDelegationToken = 39,
    ExpireDelegationToken = 40,
    DescribeDelegationToken = 41,
    DeleteGroups = 42,
    ElectLeaders = 43,
    IncrementalAlterConfigs = 44,
    AlterPartitionReassignments = 45,
    ListPartitionReassignments = 46,
    OffsetDelete = 47,
    DescribeClientQuotas = 48,
    AlterClientQuotas = 49,
    DescribeUserScramCredentials = 50,
    AlterUserScramCredentials = 51,
    DescribeQuorum = 55,
    UpdateFeatures = 57,
    DescribeCluster = 60,
    DescribeProducers = 61,
    UnregisterBroker = 64,
    DescribeTransactions = 65,
    ListTransactions = 66,
    ConsumerGroupHeartbeat = 68,
    ConsumerGroupDescribe = 69,
    GetTelemetrySubscriptions = 71,
    PushTelemetry = 72,
    ListConfigResources = 74,
    DescribeTopicPartitions = 75,
    ShareGroupHeartbeat = 76,
    ShareGroupDescribe = 77,
    ShareFetch = 78,
    ShareAcknowledge = 79,
    StreamsGroupHeartbeat = 88,
    StreamsGroupDescribe = 89,
    DescribeShareGroupOffsets = 90,
    AlterShareGroupOffsets = 91,
    DeleteShareGroupOffsets = 92,
}

impl ApiKey {
    /// The number on the wire.
    #[must_use]
    pub const fn to_wire(self) -> i16 {
        self as i16
    }
}

/// How large a request of an API may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameClass {
    /// Carries record batches: up to the connection's frame limit.
    Records,
    /// Carries an element per partition or member.
    Bulk,
    /// Anything else.
    Small,
}

impl FrameClass {
    /// Bytes of a frame of this class after its length prefix, on a connection with the limit `ceiling`.
    #[must_use]
    pub fn bytes_max(self, ceiling: usize) -> usize {
        match self {
            Self::Records => ceiling,
            Self::Bulk => ceiling.min(BULK_FRAME_BYTES_MAX),
            Self::Small => ceiling.min(SMALL_FRAME_BYTES_MAX),
        }
    }
}

/// One line of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Api {
    /// Which API.
    pub key: ApiKey,
    /// Its name in Kafka's documentation.
    pub name: &'static str,
    /// Lowest version `ApiVersions` announces.
    pub advertised_min: i16,
    /// Lowest version that is answered; a lower one closes the connection.
    pub min: i16,
    /// Highest version, announced and answered.
    pub max: i16,
    /// First version with compact types and tagged fields, if there is one.
    pub first_flexible: Option<i16>,
    /// Size of its requests.
    pub frame: FrameClass,
    /// A note for the compatibility page.
    pub note: &'static str,
}

impl Api {
    /// Whether this version uses compact types and tagged fields.  spec: KIP-482
    #[must_use]
    pub fn is_flexible(&self, version: i16) -> bool {
        self.first_flexible.is_some_and(|first| version >= first)
    }

    /// Whether the response header of this version has tagged fields.
    ///
    /// Never for `ApiVersions`: the client does not know yet which versions are supported.  spec:
    /// KIP-511
    #[must_use]
    pub fn has_tagged_response_header(&self, version: i16) -> bool {
        self.key != ApiKey::ApiVersions && self.is_flexible(version)
    }

    /// Whether requests of this version are answered.
    #[must_use]
    pub const fn serves(&self, version: i16) -> bool {
        self.min <= version && version <= self.max
    }
}

const fn api(
    key: ApiKey,
    name: &'static str,
    versions: (i16, i16),
    first_flexible: Option<i16>,
    frame: FrameClass,
) -> Api {
    Api {
        key,
        name,
        advertised_min: versions.0,
        min: versions.0,
        max: versions.1,
        first_flexible,
        frame,
        note: "",
    }
}

impl Api {
    const fn note(mut self, note: &'static str) -> Self {
        self.note = note;
        self
    }

    /// librdkafka before 2.11 sends uncompressed data unless version 0 is in the range (KAFKA-18659).
    const fn advertised_from(mut self, version: i16) -> Self {
        self.advertised_min = version;
        self
    }
}

const RECORDS: FrameClass = FrameClass::Records;
const BULK: FrameClass = FrameClass::Bulk;
const SMALL: FrameClass = FrameClass::Small;

/// The table. Ranges are those of Apache Kafka 4.4.
pub const TABLE: &[Api] = &[
    api(ApiKey::Produce, "Produce", (3, 13), Some(9), RECORDS)
        .advertised_from(0)
        .note("0-2 are announced for old librdkafka and close the connection, as in Kafka 4; one batch of format v2 per partition"),
    api(ApiKey::Fetch, "Fetch", (4, 18), Some(12), BULK)
        .note("a connection has one fetch session of up to 4,000 partitions; a larger one is declined (id 0), which clients answer with full requests"),
    api(ApiKey::ListOffsets, "ListOffsets", (1, 11), Some(6), BULK)
        .note("nothing is tiered: earliest local is the log start, latest tiered and earliest pending upload are -1"),
    api(ApiKey::Metadata, "Metadata", (0, 13), Some(9), BULK),
    api(ApiKey::OffsetCommit, "OffsetCommit", (2, 10), Some(8), BULK)
        .note("retention time of versions 2-4 is ignored"),
    api(ApiKey::OffsetFetch, "OffsetFetch", (1, 10), Some(6), BULK),
    api(ApiKey::FindCoordinator, "FindCoordinator", (0, 6), Some(3), SMALL)
        .note("of groups and transactions; there is no share coordinator, because the leader of a partition keeps its queues"),
    api(ApiKey::JoinGroup, "JoinGroup", (0, 9), Some(6), BULK).note("classic protocol"),
    api(ApiKey::Heartbeat, "Heartbeat", (0, 4), Some(4), SMALL),
    api(ApiKey::LeaveGroup, "LeaveGroup", (0, 5), Some(4), SMALL),
    api(ApiKey::SyncGroup, "SyncGroup", (0, 5), Some(4), BULK),
    api(ApiKey::DescribeGroups, "DescribeGroups", (0, 6), Some(5), SMALL),
    api(ApiKey::ListGroups, "ListGroups", (0, 5), Some(3), SMALL),
    api(ApiKey::SaslHandshake, "SaslHandshake", (0, 1), None, SMALL)
        .note("PLAIN (with TLS only), SCRAM-SHA-256, SCRAM-SHA-512"),
    api(ApiKey::ApiVersions, "ApiVersions", (0, 5), Some(3), SMALL)
        .note("an unknown version is answered with version 0 and UNSUPPORTED_VERSION; a client that expects another cluster or broker is told REBOOTSTRAP_REQUIRED; the features are group.version 1, share.version 2, streams.version 1 and transaction.version 2"),
    api(ApiKey::CreateTopics, "CreateTopics", (2, 7), Some(5), SMALL),
    api(ApiKey::DeleteTopics, "DeleteTopics", (1, 6), Some(4), SMALL),
    api(ApiKey::DeleteRecords, "DeleteRecords", (0, 2), Some(2), BULK),
    api(ApiKey::InitProducerId, "InitProducerId", (0, 5), Some(2), SMALL),
    api(ApiKey::OffsetForLeaderEpoch, "OffsetForLeaderEpoch", (2, 4), Some(4), BULK),
    api(ApiKey::AddPartitionsToTxn, "AddPartitionsToTxn", (0, 3), Some(3), BULK)
        .note("versions 4 and 5 are for brokers among themselves"),
    api(ApiKey::AddOffsetsToTxn, "AddOffsetsToTxn", (0, 4), Some(3), SMALL),
    api(ApiKey::EndTxn, "EndTxn", (0, 5), Some(3), SMALL)
        .note("a request that comes while the last transaction is completed waits for that, up to a second"),
    api(ApiKey::WriteTxnMarkers, "WriteTxnMarkers", (1, 2), Some(1), BULK)
        .note("for operators, who end a hanging transaction with it"),
    api(ApiKey::TxnOffsetCommit, "TxnOffsetCommit", (0, 6), Some(3), BULK),
    api(ApiKey::DescribeAcls, "DescribeAcls", (1, 3), Some(2), SMALL)
        .note("SECURITY_DISABLED where no listener has logins; [rights.md](rights.md) says what each API needs"),
    api(ApiKey::CreateAcls, "CreateAcls", (1, 3), Some(2), SMALL)
        .note("a host may be a network, and a principal a role"),
    api(ApiKey::DeleteAcls, "DeleteAcls", (1, 3), Some(2), SMALL),
    api(ApiKey::DescribeConfigs, "DescribeConfigs", (1, 4), Some(4), SMALL)
        .note("of topics, brokers, groups and client metrics"),
    api(ApiKey::AlterConfigs, "AlterConfigs", (0, 2), Some(2), SMALL).note("of topics, brokers, groups and client metrics"),
    api(ApiKey::AlterReplicaLogDirs, "AlterReplicaLogDirs", (1, 2), Some(2), BULK)
        .note("there is one directory; any other is LOG_DIR_NOT_FOUND"),
    api(ApiKey::DescribeLogDirs, "DescribeLogDirs", (1, 5), Some(2), BULK),
    api(ApiKey::SaslAuthenticate, "SaslAuthenticate", (0, 2), Some(2), SMALL)
        .note("logins are renewed on a live connection (KIP-368)"),
    api(ApiKey::CreatePartitions, "CreatePartitions", (0, 3), Some(2), SMALL),
    api(ApiKey::CreateDelegationToken, "CreateDelegationToken", (1, 3), Some(2), SMALL)
        .note("makes an access token; renewers of type `Role` limit it, others get no rights"),
    api(ApiKey::RenewDelegationToken, "RenewDelegationToken", (1, 2), Some(2), SMALL)
        .note("a token is valid for its whole lifetime from the start; this only returns its expiry"),
    api(ApiKey::ExpireDelegationToken, "ExpireDelegationToken", (1, 2), Some(2), SMALL)
        .note("ends a token at once; a period that would only shorten it is refused"),
    api(ApiKey::DescribeDelegationToken, "DescribeDelegationToken", (1, 3), Some(2), SMALL)
        .note("the secret is not stored, so `hmac` holds only the id"),
    api(ApiKey::DeleteGroups, "DeleteGroups", (0, 3), Some(2), SMALL),
    api(ApiKey::ElectLeaders, "ElectLeaders", (0, 2), Some(2), BULK)
        .note("preferred elections; an unclean one needs the command line"),
    api(ApiKey::IncrementalAlterConfigs, "IncrementalAlterConfigs", (0, 1), Some(1), SMALL)
        .note("of topics, brokers, groups and client metrics"),
    api(ApiKey::AlterPartitionReassignments, "AlterPartitionReassignments", (0, 1), Some(0), BULK)
        .note("the audit log and mirrored topics do not move; see [moving.md](moving.md)"),
    api(ApiKey::ListPartitionReassignments, "ListPartitionReassignments", (0, 0), Some(0), BULK),
    api(ApiKey::OffsetDelete, "OffsetDelete", (0, 0), None, BULK),
    api(ApiKey::DescribeClientQuotas, "DescribeClientQuotas", (0, 1), Some(1), SMALL),
    api(ApiKey::AlterClientQuotas, "AlterClientQuotas", (0, 1), Some(1), SMALL)
        .note("an ip is an address; names of hosts are not looked up"),
    api(ApiKey::DescribeUserScramCredentials, "DescribeUserScramCredentials", (0, 0), Some(0), SMALL),
    api(ApiKey::AlterUserScramCredentials, "AlterUserScramCredentials", (0, 0), Some(0), SMALL),
    api(ApiKey::DescribeQuorum, "DescribeQuorum", (0, 2), Some(0), SMALL)
        .note("a voter is listed with the Kafka address of its broker, not the peer port"),
    api(ApiKey::UpdateFeatures, "UpdateFeatures", (0, 2), Some(0), SMALL)
        .note("raises `rapidmq.version` when all brokers support the level, and never lowers it; each other feature has one level, which is on"),
    api(ApiKey::DescribeCluster, "DescribeCluster", (0, 2), Some(0), SMALL)
        .note("brokers only; controllers are not an endpoint of their own"),
    api(ApiKey::DescribeProducers, "DescribeProducers", (0, 0), Some(0), BULK),
    api(ApiKey::UnregisterBroker, "UnregisterBroker", (0, 0), Some(0), SMALL)
        .note("refused for a broker with replicas that are not moving away"),
    api(ApiKey::DescribeTransactions, "DescribeTransactions", (0, 0), Some(0), SMALL),
    api(ApiKey::ListTransactions, "ListTransactions", (0, 2), Some(0), SMALL),
    api(ApiKey::ConsumerGroupHeartbeat, "ConsumerGroupHeartbeat", (0, 1), Some(0), BULK)
        .note("the assignors are uniform and range; a regular expression has 4 KiB, no look-around, no back-references and no Unicode classes"),
    api(ApiKey::ConsumerGroupDescribe, "ConsumerGroupDescribe", (0, 1), Some(0), SMALL),
    api(ApiKey::GetTelemetrySubscriptions, "GetTelemetrySubscriptions", (0, 0), Some(0), SMALL)
        .note("announced to clients that connect while there is a subscription (`kafka-client-metrics`), as is PushTelemetry"),
    api(ApiKey::PushTelemetry, "PushTelemetry", (0, 0), Some(0), SMALL)
        .note("pushes are checked and counted; their contents are not kept"),
    api(ApiKey::ListConfigResources, "ListConfigResources", (0, 1), Some(0), SMALL),
    api(ApiKey::DescribeTopicPartitions, "DescribeTopicPartitions", (0, 0), Some(0), BULK),
    api(ApiKey::ShareGroupHeartbeat, "ShareGroupHeartbeat", (1, 1), Some(0), SMALL)
        .note("a member gets all partitions of a topic, or 64 at least; see [share groups](#share-groups)"),
    api(ApiKey::ShareGroupDescribe, "ShareGroupDescribe", (1, 1), Some(0), SMALL),
    api(ApiKey::ShareFetch, "ShareFetch", (1, 2), Some(0), BULK)
        .note("a connection has one share session of up to 10,000 partitions"),
    api(ApiKey::ShareAcknowledge, "ShareAcknowledge", (1, 2), Some(0), BULK),
    api(ApiKey::StreamsGroupHeartbeat, "StreamsGroupHeartbeat", (0, 1), Some(0), SMALL)
        .note("as in Kafka: no regular expressions, no change of the topology, no warm-up tasks; see [streams.md](streams.md)"),
    api(ApiKey::StreamsGroupDescribe, "StreamsGroupDescribe", (0, 0), Some(0), SMALL)
        .note("version 1, with the description of a topology (KIP-1331), is not served"),
    api(ApiKey::DescribeShareGroupOffsets, "DescribeShareGroupOffsets", (0, 1), Some(0), BULK),
    api(ApiKey::AlterShareGroupOffsets, "AlterShareGroupOffsets", (0, 0), Some(0), BULK)
        .note("an offset outside the partition becomes its start or its end"),
    api(ApiKey::DeleteShareGroupOffsets, "DeleteShareGroupOffsets", (0, 0), Some(0), SMALL),
];

/// The line of the API with this number, if it is served.
#[must_use]
pub fn find(key: i16) -> Option<&'static Api> {
    TABLE.iter().find(|api| api.key.to_wire() == key)
}

/// The compatibility page, `docs/kafka-compatibility.md`, without its table of clients.
#[must_use]
pub fn markdown() -> String {
    let mut page = String::from(PAGE_HEAD);
    for api in TABLE {
        let flexible = api
            .first_flexible
            .map_or_else(|| "never".to_owned(), |first| format!("{first}+"));
        // Writing to a `String` cannot fail.
        let written = writeln!(
            page,
            "| {} | {} | {} | {} | {} | {} |",
            api.key.to_wire(),
            api.name,
            range(api.advertised_min, api.max),
            range(api.min, api.max),
            flexible,
            api.note,
        );
        debug_assert!(written.is_ok());
    }
    page.push_str(PAGE_TAIL);
    page
}

fn range(min: i16, max: i16) -> String {
    if min == max {
        min.to_string()
    } else {
        format!("{min}-{max}")
    }
}

const PAGE_HEAD: &str = "# Kafka compatibility

Generated from `kafka/src/versions.rs`; a test compares the two. Change the table, not this page.

RapidMQ announces the version ranges of Apache Kafka 4.4 for the APIs below and nothing else. An API
is listed only when its semantics are complete; a request for another API, or for a version outside
the served range, closes the connection, as Kafka does. `ApiVersions` is the exception: an unknown
version of it is answered with version 0 and error 35, so that a newer client can try a lower one.

[Wire probes](../tests/wire/README.md) compare the responses with those of a real Kafka 4.4.
[One file](../tests/wire/differences.toml) explains every difference that they find.

| Key | API | Announced | Served | Flexible | Notes |
| ---: | --- | --- | --- | --- | --- |
";

const PAGE_TAIL: &str = "
## Not available

- Two-phase commit of transactions (KIP-939).
- SASL mechanism GSSAPI.
- Message formats v0 and v1 (removed in Kafka 4.0 as well).

## Client settings that matter

- Each connection may have 100 unanswered requests; beyond that it is not read until some are answered.
- `fetch.max.bytes` is capped at 55 MiB, as in Kafka.
- A fetch waits 60 seconds at most, whatever `fetch.max.wait.ms` says. A fetch that finds no record in 400 ms or more
  is answered up to 20 ms late, together with others.
- A request frame may have 100 MiB with records, 16 MiB with partitions or members, 4 MiB otherwise.
- One request may create 10,000 topics or describe the configs of 10,000 resources. What a request names twice
  (topics of Metadata, groups, committed offsets, resources) is answered once.
- Where the broker must look into compressed batches (compacted topics, or all with deep validation), those of
  one request may decompress to 128 MiB plus 64 times their size; a batch beyond its share is INVALID_RECORD.

## Share groups

Share groups (KIP-932, KIP-1206, KIP-1222, KIP-1226) are RapidMQ's queues. They differ from those of Kafka 4.4 in these points.

- `share.partition.max.record.locks` counts the locked records, not the distance between the first and the last. One record that a member keeps holds up no other.
- The leader of a partition keeps the state. There is no topic `__share_group_state`, and the APIs 83 to 87 between Kafka's brokers do not exist.
- Every member gets all partitions of a topic with up to 64, and 64 or more of a larger one. `share.assignment.interval.ms` has no effect.
- A queue begins when a member first fetches from its partition, not when the partition is assigned. `share.auto.offset.reset=latest` means the end at that moment. On a topic that [holds or drains](queues.md#retention) the default is `earliest`.
  As in Kafka 4.4, a partition that is added to a topic of the group is read from its start.
- A group has 1,000 members. Its id and theirs have 1,024 bytes at most. A heartbeat with an older epoch is answered with the assignment, not fenced.
- A share session ends with its connection, or when that opens another one. The records that it holds are then available at once.
- A fetch is answered with the first records that it gets. `fetch.min.bytes` above 1 and `BatchSize` have no effect.
- An empty classic group without offsets may become a share group.

## Quotas

`producer_byte_rate`, `consumer_byte_rate`, `request_percentage`, `controller_mutation_rate` and
`connection_creation_rate` hold as in Kafka, with its order of precedence; a client without a login is the user `ANONYMOUS`.

- A client that was quiet may use ten seconds of its quota at once (eleven of mutations), as with Kafka's default
  `quota.window.num`. Each response says in `throttle_time_ms` how long its connection is not read.
- A fetch of a client that is in debt is answered without records, unless it has waited as long as it was told.
- `request_percentage` is in percent of one core, and counts the time that the connection's core spends on it.
- Charges on one core reach the other cores within about ten milliseconds.
- 100,000 users, client ids and addresses may have quotas. Produce and fetch over HTTP are not charged.

## Limits that Kafka does not have, or has elsewhere

- Where `compression.type` of a topic is not `producer`, batches of more than 8 MiB, uncompressed, stay as they came; zstd
  has levels up to 12, lz4 has one.
- A record batch has 100 MiB at most, whatever larger number `max.message.bytes` says: no request carries more.
- A record has 65,535 headers at most. A batch with more is refused (INVALID_RECORD) where the broker looks at its records.
  Elsewhere it is stored and served to Kafka consumers, and everything else takes it for unreadable.
- Records of one batch whose offsets do not rise are refused (INVALID_RECORD); Kafka looks at them in compressed batches
  only, and readers then get several records with one offset.
- A group has 2,000 members. A member offers 64 protocols with 1 MiB of metadata, all members of a group 16 MiB; a data
  core keeps 100,000 groups and 512 MiB of members and commits. Beyond: GROUP_MAX_SIZE_REACHED, or
  INVALID_COMMIT_OFFSET_SIZE for a commit.
- There are 200,000 topics with 1,000,000 partitions together, 100,000 of one topic; Kafka takes 10,000 partitions per
  request. One Metadata request creates 1,000 topics.
- `__consumer_offsets` keeps its number of partitions (POLICY_VIOLATION): another one would move every group.
- Two topics whose names differ in `.` and `_` only are refused within one request, too (INVALID_TOPIC_EXCEPTION).
- `segment.bytes` may be below 1 MiB; `remote.storage.enable=true` is refused. Topic configs that Kafka 4 removed, such as
  `message.format.version`, are accepted without effect.
- A broker config that Apache Kafka does not have is refused (INVALID_REQUEST): there are no plugins to read it. Those for
  TLS, SASL and tiered storage are refused as well.
";
