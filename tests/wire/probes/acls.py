"""ACLs: their administration, and what every API answers to a user who lacks a right."""

from probe import BROKER, GROUP, TOPIC, WAIT_MS, batch, versions
from probes.consoles import ANY_ACL
from probes.consumers import joining
from probes.quotas import limit
from scram import credential, log_in

ON_TOPIC, ON_GROUP, ON_CLUSTER, ON_TRANSACTION = 2, 3, 4, 5
ANY, MATCH, LITERAL, PREFIXED = 1, 2, 3, 4
ALL, READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, _, DESCRIBE_CONFIGS, ALTER_CONFIGS = range(2, 12)
DENY, ALLOW = 2, 3


def entry(p, kind, operation, **more):
    """Allows the probe's user an operation on all of the probe's resources of one kind."""
    return {"resource_type": kind, "resource_name": p.prefix, "resource_pattern_type": PREFIXED, "principal": f"User:{p.name('user')}",
            "host": "*", "operation": operation, "permission_type": ALLOW, **more}


def become_user(p, *entries):
    """From now on the probe asks as a user who has exactly these entries."""
    p.admin.ask("AlterUserScramCredentials", upsertions=[credential(p.name("user"))])
    p.admin.ask("DeleteAcls", filters=[ANY_ACL | {"principal_filter": f"User:{p.name('user')}"}])
    if entries:
        p.admin.ask("CreateAcls", creations=entries)
    p.settle()
    p.connection = p.connect()
    assert log_in(p.connection, p.name("user"))["auth_bytes"]


def use_topic(p, label, topic):
    named = {"name": topic.name}
    p.ask(f"{label}: metadata", "Metadata", topics=[named], allow_auto_topic_creation=False, include_topic_authorized_operations=True)
    p.ask(f"{label}: metadata by id", "Metadata", topics=[{"name": None, "topic_id": topic.id}])
    p.ask(f"{label}: partitions", "DescribeTopicPartitions", topics=[named])
    for version in (12, 13):
        p.produce(f"{label}: produce v{version}", topic, batch(), version)
        p.fetch(f"{label}: fetch v{version}", topic, 0, version)
    p.offset(f"{label}: offsets", topic, -1)
    p.trim(f"{label}: trim", topic, 0)
    p.ask(f"{label}: epoch", "OffsetForLeaderEpoch", replica_id=-1, topics=[{"topic": topic.name, "partitions": [{}]}])
    p.ask(f"{label}: producers", "DescribeProducers", topics=[named | {"partition_indexes": [0]}])
    p.describe(f"{label}: configs", TOPIC, topic.name, ["retention.ms"])
    p.alter(f"{label}: alter", TOPIC, topic.name, ("retention.ms", 0, "-1"))
    p.ask(f"{label}: grow", "CreatePartitions", topics=[named | {"count": 2, "assignments": None}], timeout_ms=WAIT_MS)
    p.ask(f"{label}: create", "CreateTopics", topics=[named | {"num_partitions": 1, "replication_factor": 1}])
    p.ask(f"{label}: delete by id", "DeleteTopics", topics=[{"topic_id": topic.id}], timeout_ms=WAIT_MS)
    p.ask(f"{label}: delete", "DeleteTopics", topics=[named], timeout_ms=WAIT_MS)


def probe_topics(p):
    topic = p.topic()
    for label, entries in {"nothing": [], "describe": [entry(p, ON_TOPIC, DESCRIBE)]}.items():
        become_user(p, *entries)
        use_topic(p, label, topic)
        use_topic(p, f"{label}, unknown", p.missing)
        p.ask_own(f"{label}: all", "Metadata", None, "topics", topics=None)
        p.ask(f"{label}: automatic creation", "Metadata", topics=[{"name": p.missing.name}])
    become_user(p, entry(p, ON_TOPIC, CREATE))
    p.ask("create without seeing configs", "CreateTopics", topics=[{"name": p.name("new"), "num_partitions": 1, "replication_factor": 1}])


def probe_implied_rights(p):
    topic = p.topic()
    cases = {f"operation {operation}": [entry(p, ON_TOPIC, operation)] for operation in (ALL, READ, WRITE, DELETE, ALTER, ALTER_CONFIGS)}
    cases["deny wins"] = [entry(p, ON_TOPIC, ALL), entry(p, ON_TOPIC, WRITE, permission_type=DENY)]
    cases["wildcard"] = [entry(p, ON_TOPIC, WRITE, resource_name="*", resource_pattern_type=LITERAL)]
    cases |= {f"host {host}": [entry(p, ON_TOPIC, WRITE, host=host)] for host in ("127.0.0.1", "10.0.0.1")}
    for label, entries in cases.items():
        become_user(p, *entries)
        p.ask(f"{label}: metadata", "Metadata", topics=[{"name": topic.name}], include_topic_authorized_operations=True)
        p.describe(f"{label}: configs", TOPIC, topic.name, ["retention.ms"])
        p.ask(f"{label}: idempotence", "InitProducerId", transactional_id=None)


def probe_groups(p):
    topic, group = p.topic(), p.coordinated("group")
    p.commit(None, group, topic)
    for label, entries in {"nothing": [], "only the group": [entry(p, ON_GROUP, READ)]}.items():
        become_user(p, *entries)
        for version in (3, 6):
            p.ask(f"{label}: coordinator v{version}", "FindCoordinator", version, key=group, coordinator_keys=[group])
        for api in ("JoinGroup", "SyncGroup", "Heartbeat", "LeaveGroup"):
            p.ask(f"{label}: {api}", api, 2, group_id=group, member_id="nobody")
        p.commit(f"{label}: commit", group, topic)
        for version in (1, 7, 10):
            p.committed(f"{label}: offsets v{version}", group, topic, version)
        p.committed(f"{label}: all offsets", group, None)
        p.uncommit(f"{label}: delete offsets", group, topic)
        p.ask(f"{label}: describe", "DescribeGroups", groups=[group], include_authorized_operations=True)
        p.ask(f"{label}: describe consumers", "ConsumerGroupDescribe", group_ids=[group])
        p.ask(f"{label}: consumer", "ConsumerGroupHeartbeat", group_id=group, member_id="a", **joining(topic))
        p.ask_own(f"{label}: list", "ListGroups", None, "groups")
        p.ask(f"{label}: delete", "DeleteGroups", groups_names=[group])
        p.describe(f"{label}: configs", GROUP, group)


def probe_transactions(p):
    topic, group, name = p.topic(), p.coordinated("group"), p.coordinated("id", 1)
    producer = p.ask(None, "InitProducerId", transactional_id=name, transaction_timeout_ms=60_000)["producer_id"]
    who = {"transactional_id": name, "producer_id": producer}
    for label, entries in {"nothing": [], "only the id": [entry(p, ON_TRANSACTION, WRITE)]}.items():
        become_user(p, *entries)
        p.ask(f"{label}: coordinator", "FindCoordinator", key_type=1, coordinator_keys=[name])
        p.ask(f"{label}: add", "AddPartitionsToTxn", 3, v3_and_below_transactional_id=name, v3_and_below_producer_id=producer,
              v3_and_below_topics=[{"name": topic.name, "partitions": [0]}])
        p.ask(f"{label}: add offsets", "AddOffsetsToTxn", group_id=group, **who)
        p.commit(f"{label}: offsets", group, topic, api="TxnOffsetCommit", **who)
        p.produce(f"{label}: produce", topic, batch(attributes=0x10, producer=producer, epoch=0, sequence=0), transactional_id=name)
        p.ask(f"{label}: end", "EndTxn", 4, **who)
        p.ask(f"{label}: describe", "DescribeTransactions", transactional_ids=[name])
        p.ask_own(f"{label}: list", "ListTransactions", None, "transaction_states")
        p.ask(f"{label}: init", "InitProducerId", transactional_id=name, transaction_timeout_ms=60_000)


def probe_cluster(p):
    name = p.topic().name
    become_user(p)
    requests = {
        "DescribeCluster": {"include_cluster_authorized_operations": True}, "DescribeAcls": ANY_ACL, "DeleteAcls": {"filters": [ANY_ACL]},
        "CreateAcls": {"creations": [entry(p, ON_TOPIC, ALL)]}, "DescribeLogDirs": {"topics": None}, "DescribeClientQuotas": {},
        "DescribeUserScramCredentials": {"users": []}, "AlterUserScramCredentials": {"upsertions": [credential(p.name("other"))]},
        "ListPartitionReassignments": {}, "AlterPartitionReassignments": {"topics": [{"name": name, "partitions": [{"replicas": [1]}]}]},
        "ElectLeaders": {"topic_partitions": [{"topic": name, "partitions": [0]}]}, "ListConfigResources": {},
        "AlterReplicaLogDirs": {"dirs": [{"path": "/nowhere", "topics": [{"name": name, "partitions": [0]}]}]},
        "DescribeQuorum": {"topics": [{"topic_name": "__cluster_metadata", "partitions": [{}]}]},
        "UpdateFeatures": {"feature_updates": [{"feature": "group.version", "max_version_level": 1}]},
        "WriteTxnMarkers": {"markers": [{"producer_id": 1, "topics": [{"name": name, "partition_indexes": [0]}]}]},
    }
    for api, values in requests.items():
        p.ask(api, api, **values)
    limit(p, "quota", {"client-id": name}, "producer_byte_rate", 1000)
    p.describe("configs", BROKER, "1")
    p.alter("alter", BROKER, "", ("log.retention.ms", 1, None))


def probe_administration(p):
    name, own = p.name("topic"), ANY_ACL | {"principal_filter": f"User:{p.name('user')}"}
    entries = [entry(p, ON_TOPIC, READ), *(entry(p, ON_TOPIC, WRITE, resource_name=exact, resource_pattern_type=LITERAL) for exact in (name, "*"))]
    for version in versions("CreateAcls"):
        p.ask(f"create v{version}", "CreateAcls", version, creations=entries)
        p.ask(f"describe v{version}", "DescribeAcls", version, **own)
    for pattern in (ANY, MATCH, LITERAL, PREFIXED):
        p.ask(f"pattern type {pattern}", "DescribeAcls", **own | {"resource_name_filter": name, "pattern_type_filter": pattern})
    for label, change in {"no name": {"resource_name": ""}, "another cluster": {"resource_type": ON_CLUSTER}, "bad principal": {"principal": "x"}}.items():
        p.ask(label, "CreateAcls", creations=[entries[0] | change])
    for version, operation in zip(versions("DeleteAcls"), (READ, ANY, ANY)):
        p.ask(f"delete v{version}", "DeleteAcls", version, filters=[own | {"operation": operation}])
