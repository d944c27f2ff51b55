"""Metadata, and the creation, growth, trimming and deletion of topics."""

from probe import WAIT_MS, Topic, batch, pairs, versions
from protocol import NO_ID, every


def probe_metadata(p):
    topic = p.topic(partitions=2)

    def ask(label, version, *topics, **more):
        p.ask(label, "Metadata", version, **{"topics": list(topics), "allow_auto_topic_creation": False, **more})

    for version in versions("Metadata"):
        ask(f"v{version}", version, {"name": topic.name})
    p.ask_own("v0 empty means all", "Metadata", 0, "topics", topics=[])
    p.ask_own("null means all", "Metadata", None, "topics", topics=None)
    ask("empty means none", 1)
    ask("unknown", None, {"name": p.missing.name})
    ask("twice", None, {"name": topic.name}, {"name": topic.name})
    for version in (11, 12):
        ask(f"v{version} by id", version, {"name": None, "topic_id": topic.id})
    ask("unknown id", None, {"name": None, "topic_id": p.missing.id})
    ask("operations", 10, {"name": topic.name}, include_cluster_authorized_operations=True, include_topic_authorized_operations=True)
    for creates in (False, True):
        ask(f"bad names, creation {creates}", None, *({"name": name} for name in ("", "..", "a b")), allow_auto_topic_creation=creates)
    ask("creation", None, {"name": p.name("new")}, allow_auto_topic_creation=True)
    p.until(lambda found: not any(every(found, "error_code")), "Metadata", topics=[{"name": p.name("new")}])
    ask("created", None, {"name": p.name("new")})


def probe_pages(p):
    names = [{"name": p.topic(name, 2).name} for name in "ba"]
    cursor = p.ask("first", "DescribeTopicPartitions", topics=names, response_partition_limit=3)["next_cursor"]
    p.ask("last", "DescribeTopicPartitions", topics=names, cursor=cursor)
    p.ask("a page ends with a topic", "DescribeTopicPartitions", topics=names, response_partition_limit=2)
    p.ask("foreign cursor", "DescribeTopicPartitions", topics=names[1:], cursor=cursor)
    p.ask("negative cursor", "DescribeTopicPartitions", topics=names, cursor=cursor | {"partition_index": -1})
    p.ask("unknown", "DescribeTopicPartitions", topics=[{"name": p.missing.name}, {"name": "a b"}])
    p.ask_own("all", "DescribeTopicPartitions", 0, "topics")


def probe_creation(p):
    def create(label, version=None, copies=1, validate_only=False, **topic):
        wanted = {"name": p.name(label.replace(" ", "-")), "num_partitions": -1, "replication_factor": -1, **topic}
        response = p.ask(None, "CreateTopics", version, topics=[wanted] * copies, validate_only=validate_only)
        # The section on configs compares the whole list.
        for made in response["topics"]:
            made["configs"] = made.get("configs") and [entry for entry in made["configs"] if entry["name"].startswith("retention.")]
        p.note(label, response)

    def placed(*replicas, first=0):
        return [{"partition_index": index, "broker_ids": brokers} for index, brokers in enumerate(replicas, first)]

    for version in versions("CreateTopics"):
        create(f"v{version}", version, configs=pairs({"retention.ms": "5000"}))
    create("exists", name=p.name("v7"))
    create("twice", copies=2)
    create("trial", validate_only=True)
    create("a trial creates nothing", name=p.name("trial"))
    for name in ("", ".", "a b", "x" * 250, "__cluster_metadata"):
        create(f"name '{name[:20]}'", name=name)
    create("a.b")
    create("a_b")
    for count in (0, -2):
        create(f"{count} partitions", num_partitions=count)
    for count in (0, -2, 2):
        create(f"{count} replicas", replication_factor=count)
    create("placed", assignments=placed([1], [1]))
    create("placed and counted", assignments=placed([1]), num_partitions=1)
    create("placed elsewhere", assignments=placed([2]))
    create("placed twice", assignments=placed([1, 1]))
    create("placed nowhere", assignments=placed([]))
    create("placed with a gap", assignments=placed([1], first=1))
    for label, configs in {"unknown": {"nonsense": "1"}, "bad": {"retention.ms": "x"}, "null": {"retention.ms": None}}.items():
        create(f"{label} config", configs=pairs(configs))


def probe_growth(p):
    topic = p.topic()

    def grow(label, count, version=None, copies=1, validate_only=False, **more):
        wanted = {"name": topic.name, "count": count, "assignments": None, **more}
        p.ask(label, "CreatePartitions", version, topics=[wanted] * copies, timeout_ms=WAIT_MS, validate_only=validate_only)

    for version in versions("CreatePartitions"):
        grow(f"v{version}", version + 2, version)
    for count in (5, 1, -1):
        grow(f"to {count}", count)
    grow("unknown", 2, name=p.missing.name)
    grow("twice", 6, copies=2)
    grow("trial", 6, validate_only=True)
    grow("placed elsewhere", 6, assignments=[{"broker_ids": [2]}])
    grow("too few placed", 7, assignments=[{"broker_ids": [1]}])
    grow("placed", 6, assignments=[{"broker_ids": [1]}])


def probe_deletion(p):
    for version in versions("DeleteTopics"):
        names = [p.topic().name, p.missing.name]
        p.ask(f"v{version}", "DeleteTopics", version, topic_names=names, topics=[{"name": name} for name in names], timeout_ms=WAIT_MS)
    topic = p.topic()
    by_name, by_id = {"name": topic.name}, {"topic_id": topic.id}
    for label, topics in {"neither name nor id": [{}], "name and id": [by_name | by_id], "name twice": [by_name] * 2, "id twice": [by_id] * 2,
                          "bad name": [{"name": "a b"}], "by id": [by_id], "unknown id": [by_id]}.items():
        p.ask(label, "DeleteTopics", topics=topics, timeout_ms=WAIT_MS)


def probe_trimming(p):
    topic = p.topic()
    p.produce(None, topic, batch(9))
    for version in versions("DeleteRecords"):
        p.trim(f"v{version}", topic, version + 1, version)
    for offset in (1, 10, -2, -1):
        p.trim(f"to {offset}", topic, offset)
    p.trim("unknown topic", p.missing, 0)
    p.trim("unknown partition", topic, 0, partition=1)
    p.trim("compacted", p.topic("compacted", configs={"cleanup.policy": "compact"}), 0)
    for key_type, name in enumerate(("__consumer_offsets", "__transaction_state")):
        p.coordinated("any", key_type)
        p.trim(name, Topic(name, NO_ID), 0)
        p.note(f"{name} is internal", every(p.ask(None, "Metadata", topics=[{"name": name}]), "is_internal"))
