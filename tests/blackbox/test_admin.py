"""Administrative requests over the Kafka protocol, with a client that has all of it. The answers are those of Apache Kafka 4.2."""

import json
import time

import confluent_kafka
import pytest
from kafka import KafkaAdminClient, KafkaProducer, TopicPartition, TopicPartitionReplica
from kafka.admin import NewTopic
from kafka.errors import InvalidReplicationAssignmentError, LogDirNotFoundError, NoReassignmentInProgressError

from broker import Broker


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("admin") / "data") as running:
        yield running


@pytest.fixture(scope="module")
def admin(broker):
    client = KafkaAdminClient(bootstrap_servers=broker.address)
    client.create_topics([NewTopic("orders", 3, 1), NewTopic("fills", 1, 1)])
    producer = KafkaProducer(bootstrap_servers=broker.address)
    for number in range(30):
        producer.send("orders", b"x" * 1000, partition=number % 2)
    producer.flush()
    yield client
    client.close()


def test_the_directory_says_how_much_each_partition_takes(broker, admin):
    ((directory,),) = [answer["log_dirs"] for answer in admin.describe_log_dirs()]
    assert directory["log_dir"] == str(broker.data) and 0 < directory["usable_bytes"] < directory["total_bytes"]
    sizes = {topic["name"]: [one["partition_size"] for one in topic["partitions"]] for topic in directory["topics"]}
    first, second, empty = sizes["orders"]
    assert first > 15_000 and second > 15_000 and empty == 0 and sizes["fills"] == [0]
    ((directory,),) = [answer["log_dirs"] for answer in admin.describe_log_dirs({"orders": [1, 9]})]
    assert [(topic["name"], len(topic["partitions"])) for topic in directory["topics"]] == [("orders", 1)]


def test_topics_come_in_pages(admin):
    seen, cursor = [], None
    while True:
        page = admin.describe_topic_partitions(["orders", "fills"], 2, cursor)
        seen += [(topic["name"], one["partition_index"]) for topic in page["topics"] for one in topic["partitions"]]
        cursor = page["next_cursor"]
        if cursor is None:
            break
    assert seen == [("fills", 0), ("orders", 0), ("orders", 1), ("orders", 2)]


def test_leaders_and_replicas_stay_where_they_are(admin):
    (result,) = admin.elect_leaders(0, {"orders": [0]}, raise_errors=False).replica_election_results
    assert result.partition_result[0].error_code == 84
    place = TopicPartition("orders", 0)
    assert admin.alter_partition_reassignments({place: [1]}) == {place: None}
    assert admin.alter_partition_reassignments({place: None}) == {place: NoReassignmentInProgressError}
    assert admin.alter_partition_reassignments({place: [7]}) == {place: InvalidReplicationAssignmentError}
    assert admin.list_partition_reassignments() == {}
    replica = TopicPartitionReplica("orders", 0, 1)
    assert admin.alter_replica_log_dirs({replica: "/elsewhere"}) == {replica: LogDirNotFoundError}


def test_what_has_configuration_is_listed(admin):
    listed = admin.list_config_resources()
    assert listed["broker"] == ["1"] and {"orders", "fills"} <= set(listed["topic"])


def test_who_wrote_lately_is_known(broker, admin):
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.address, "enable.idempotence": True})
    for _ in range(3):
        producer.produce("idempotent", b"x")
        producer.flush()
    shown = str(admin.describe_producers([TopicPartition("idempotent", 0)]))
    assert "producer_id" in shown and "last_sequence" in shown


def test_a_group_is_shown_with_how_long_it_is_behind(broker):
    producer = confluent_kafka.Producer({"bootstrap.servers": broker.address})
    now = int(time.time() * 1000)
    for age in (7200, 3600, 0):
        producer.produce("late", b"x", timestamp=now - age * 1000)
    producer.flush()
    consumer = confluent_kafka.Consumer({"bootstrap.servers": broker.address, "group.id": "late"})
    consumer.commit(offsets=[confluent_kafka.TopicPartition("late", 0, 1)], asynchronous=False)
    consumer.close()
    shown = broker.cli("group", "describe", "late", "-o", "json")
    ((topic, partition, committed, end, lag, behind),) = json.loads(shown.stdout)["offsets"]
    assert (topic, partition, committed, end, lag) == ("late", 0, 1, 3, 2) and 3600 <= behind < 3700
    assert "SECONDS BEHIND" in broker.cli("group", "describe", "late").stdout
