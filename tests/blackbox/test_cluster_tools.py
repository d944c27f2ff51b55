"""Apache Kafka's own tools against three brokers, and a consumer of committed records in a follower's rack."""

import re
import time

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from broker import wait_until
from clients import kafka_tool
from cluster import Cluster
from test_kafka_tools import fields


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("tools"), flags=["--set", "group.offsets-partitions=1"]) as running:
        for number, node in enumerate(running.nodes, 1):
            node.flags += ["--set", f"rack=r{number}"]
        yield running


def create(cluster, topic, brokers):
    wanted = {"name": topic, "num_partitions": -1, "replication_factor": -1, "assignments": [{"partition_index": 0, "broker_ids": brokers}]}
    assert cluster.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    cluster.wait_in_sync(topic, len(brokers))


def tool(command, node, *args):
    code, out = kafka_tool(command, "--bootstrap-server", node.address, *args)
    assert code == 0, out
    return out


def partitions(text):
    """The lines of `kafka-topics --describe` by topic."""
    rows = [dict(re.findall(r"(\w+): ([^\t]*)", line)) for line in text.splitlines() if "\tPartition: " in line]
    return {row["Topic"]: (row["Leader"], sorted(row["Isr"].split(",")), row["Elr"]) for row in rows}


def test_kafkas_tools_show_a_dead_broker_and_return_its_leadership(cluster):
    first, second, third = cluster.nodes
    for topic, brokers in ("three", [3, 1, 2]), ("pair", [1, 3]), ("whole", [1, 2]):
        create(cluster, topic, brokers)
    third.kill()
    killed_ms = time.time() * 1000
    wait_until("it is fenced", lambda: cluster.partitions("three", second)[0]["leader_id"] == 1)
    weak = partitions(tool("TopicCommand", second, "--describe", "--under-replicated-partitions", "--exclude-internal"))
    assert weak == {"three": ("1", ["1", "2"], ""), "pair": ("1", ["1"], "3")}

    # The tool asks any broker that is listed. It begins at one that does not lead the quorum.
    wait_until("it is no longer listed", lambda: all(len(cluster.ask("Metadata", node, topics=[])["brokers"]) == 2 for node in (first, second)))
    asked = second if cluster.controller() is first else first
    leader, follower = str(3 - asked.id), str(asked.id)
    lines = [line.split() for line in tool("MetadataQuorumCommand", asked, "describe", "--replication").splitlines()]
    rows = {row[0]: dict(zip(next(line for line in lines if line[:1] == ["NodeId"]), row)) for row in lines if row and row[0].isdigit()}
    roles = [(rows[id]["Status"], int(rows[id]["Lag"]) > 0) for id in (leader, follower, "3")]
    assert roles == [("Leader", False), ("Follower", False), ("Follower", True)], rows
    for column in "LastFetchTimestamp", "LastCaughtUpTimestamp":
        assert 0 < int(rows["3"][column]) < int(rows[follower][column]) and int(rows[follower][column]) > killed_ms, rows
    status = fields(tool("MetadataQuorumCommand", asked, "describe", "--status"))
    # Any entry between two questions adds to the lag.
    ends = [voter["log_end_offset"] for voter in cluster.quorum()["current_voters"]]
    assert int(rows["3"]["Lag"]) <= int(status["MaxFollowerLag"]) <= max(ends) - min(ends), status
    assert status["LeaderId"] == leader and int(status["MaxFollowerLagTimeMs"]) > 0, status
    assert status["CurrentVoters"].count("PLAINTEXT://") == 3, status

    third.start()
    cluster.wait_in_sync("three")
    cluster.wait_in_sync("pair", 2)
    assert "three-0" in tool("LeaderElectionCommand", second, "--election-type", "preferred", "--all-topic-partitions")
    wait_until("every broker knows it", lambda: all(cluster.partitions("three", node)[0]["leader_id"] == 3 for node in cluster.nodes))
    cluster.wait_in_sync("three")
    described = partitions(tool("TopicCommand", first, "--describe", "--exclude-internal"))
    assert described == {"three": ("3", ["1", "2", "3"], ""), "pair": ("1", ["1", "3"], ""), "whole": ("1", ["1", "2"], "")}


def test_a_follower_hides_open_and_aborted_transactions(cluster):
    third = cluster.nodes[2]
    third.stop()
    third.start()
    create(cluster, "near", [1, 2, 3])
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "near", "log_level": 0})
    producer.init_transactions(30)
    for value, end in (b"aborted", producer.abort_transaction), (b"committed", producer.commit_transaction), (b"open", producer.flush):
        producer.begin_transaction()
        producer.produce("near", value)
        assert producer.flush(30) == 0
        end(30)
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "none", "client.rack": "r3", "enable.partition.eof": True})
    consumer.assign([TopicPartition("near", 0, OFFSET_BEGINNING)])
    read = []

    def has_read(value):
        read.extend("end" if one.error() else one.value() for one in consumer.consume(10, 0.1))
        return value in read and read[-1] == "end"
    wait_until("the committed record is read", lambda: has_read(b"committed"))
    assert [value for value in read if value != "end"] == [b"committed"]
    producer.commit_transaction(30)
    wait_until("the last record is read", lambda: has_read(b"open"))
    consumer.close()
    assert third.metric("rapidmq_follower_fetched_bytes_total") > 0 == cluster.nodes[0].metric("rapidmq_fetched_bytes_total")
    assert cluster.nodes[0].metric("rapidmq_fetches_referred_total") > 0
