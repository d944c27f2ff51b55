"""The calls of Kafbat UI, AKHQ and Redpanda Console that no other section makes."""

from probe import BROKER, batch, one, versions
from protocol import structures
from scram import credential

ANY_ACL = {"resource_type_filter": 1, "resource_name_filter": None, "pattern_type_filter": 1, "principal_filter": None,
           "host_filter": None, "operation": 1, "permission_type": 1}


def probe_cluster(p):
    for version in versions("DescribeCluster"):
        p.ask(f"v{version}", "DescribeCluster", version, include_cluster_authorized_operations=version > 0, include_fenced_brokers=True)
    for kind in (2, 9):
        p.ask(f"endpoint type {kind}", "DescribeCluster", endpoint_type=kind)
    for version in versions("DescribeQuorum"):
        response = p.ask(None, "DescribeQuorum", version, topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}])
        for part in structures(response):
            part |= {field: part[field] > 0 for field in part.keys() & {"leader_epoch", "high_watermark", "log_end_offset"}}
        p.note(f"quorum v{version}", response)
    p.ask("quorum of another topic", "DescribeQuorum", topics=[{"topic_name": "other", "partitions": [{}]}])
    p.ask("unknown feature", "UpdateFeatures", feature_updates=[{"feature": "nonsense", "max_version_level": 1}])
    p.ask("feature as it is", "UpdateFeatures", 1, feature_updates=[{"feature": "group.version", "max_version_level": 1}])


def probe_acls_without_an_authorizer(p):
    p.describe("authorizer", BROKER, "1", ["authorizer.class.name"])
    p.ask("describe", "DescribeAcls", **ANY_ACL)
    entry = {"resource_type": 2, "resource_name": p.name("topic"), "principal": "User:a", "host": "*", "operation": 3, "permission_type": 3}
    p.ask("create", "CreateAcls", creations=[entry])
    p.ask("delete", "DeleteAcls", filters=[ANY_ACL])


def probe_storage(p):
    topic = p.topic(partitions=2)
    p.produce(None, topic, batch())
    asked = [{"topic": topic.name, "partitions": [0, 1, 2]}, {"topic": p.missing.name, "partitions": [0]}]
    for version in versions("DescribeLogDirs"):
        p.ask(f"v{version}", "DescribeLogDirs", version, topics=asked)
    directory = one(p.ask("no topics", "DescribeLogDirs"), "log_dir")
    p.note("all topics", [found for found in one(p.ask(None, "DescribeLogDirs", topics=None), "topics") if found["name"] == topic.name])
    for label, path, name in (("in place", directory, topic.name), ("elsewhere", "/nowhere", topic.name), ("unknown", directory, p.missing.name)):
        p.ask(f"move {label}", "AlterReplicaLogDirs", dirs=[{"path": path, "topics": [{"name": name, "partitions": [0]}]}])
    p.ask("producers", "DescribeProducers", topics=[{"name": name, "partition_indexes": [0, 2]} for name in (topic.name, p.missing.name, "a b")])


def probe_replicas(p):
    topic = p.topic()
    for replicas in ([1], [2], [1, 1], [], None):
        partitions = [{"partition_index": index, "replicas": replicas} for index in (0, 1)]
        p.ask(f"reassign to {replicas}", "AlterPartitionReassignments",
              topics=[{"name": name, "partitions": partitions} for name in (topic.name, p.missing.name)])
    p.ask("all reassignments", "ListPartitionReassignments")
    p.ask("some reassignments", "ListPartitionReassignments", topics=[{"name": topic.name, "partition_indexes": [0, 1]}])
    asked = [{"topic": name, "partitions": [0, 1]} for name in (topic.name, p.missing.name)]
    for version in versions("ElectLeaders"):
        p.ask(f"elect v{version}", "ElectLeaders", version, election_type=version % 2, topic_partitions=asked)
    p.ask_own("elect all", "ElectLeaders", None, "replica_election_results", topic_partitions=None)


def probe_users(p):
    user = p.name("user")
    removal = {"name": user, "mechanism": 1}
    for label, change in {"few iterations": {"iterations": 4095}, "many iterations": {"iterations": 16385},
                          "unknown mechanism": {"mechanism": 0}, "no name": {"name": ""}, "create": {}}.items():
        p.ask(label, "AlterUserScramCredentials", upsertions=[credential(user, **change)])
    p.ask("change and delete", "AlterUserScramCredentials", upsertions=[credential(user)], deletions=[removal])
    p.ask_own("all", "DescribeUserScramCredentials", 0, "results", users=None)
    p.ask("twice and unknown", "DescribeUserScramCredentials", users=[{"name": name} for name in (user, user, p.missing.name)])
    for label in ("delete", "delete again"):
        p.ask(label, "AlterUserScramCredentials", deletions=[removal])
