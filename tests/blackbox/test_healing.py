"""The scrub and the repair of holes on real brokers."""

import pathlib
import struct
import urllib.request

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from broker import wait_until
from cluster import Cluster
from test_cluster_status import status, wait_for_problem

RECORDS, SMALL = 60, {"segment.bytes": 1 << 20}


def value(number):
    return b"rotten-%06d" % number * 8000


def write(bootstrap, nodes):
    """Each record is a batch and a group of its own, so damage takes exactly one record."""
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 0, "log_level": 0})
    for number in range(RECORDS):
        producer.produce("rotten", value(number), partition=0)
        assert producer.flush(30) == 0
        # While a segment file is being made, records go to the journal and later share one group.
        for node in nodes:
            segment_of(node, number)


def read(bootstrap):
    consumer, found = Consumer({"bootstrap.servers": bootstrap, "group.id": "none", "check.crcs": True, "log_level": 0}), []
    consumer.assign([TopicPartition("rotten", 0, OFFSET_BEGINNING)])
    wait_until("every record is read", lambda: found.extend(one.value() for one in consumer.consume(100, 0.1) if not one.error())
               or len(found) >= RECORDS)
    consumer.close()
    return found


def segment_of(node, number):
    def find():
        return next((path for path in pathlib.Path(node.data).glob("p/*/*/*.seg") if value(number) in path.read_bytes()), None)
    return wait_until(f"a segment has record {number}", find)


def rot(node, number):
    path = segment_of(node, number)
    position = path.read_bytes().index(value(number)) + 5000
    with path.open("r+b") as file:
        file.seek(position)
        file.write(struct.pack("Q", 0xDEAD))


def scrub_now(node):
    body = b'{"rapidmq.scrub.interval.ms":"1"}'
    urllib.request.urlopen(urllib.request.Request(f"http://{node.http}/v1/configs", body, method="PATCH")).close()


def metric(node, name):
    lines = urllib.request.urlopen(f"http://{node.http}/metrics").read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(f"rapidmq_{name}"))


def test_the_scrub_of_a_single_broker_names_damage_before_a_client_meets_it(broker):
    write(broker.address, [broker])
    rot(broker, 7)
    scrub_now(broker)
    wait_until("the log names the damage", lambda: "rotten/0: the scrub found unreadable records, the first at offset 7" in broker.log())
    assert metric(broker, "holes_found_total") == 1


def test_helical_damage_heals_and_a_range_without_a_copy_is_reported(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.create("rotten", configs=SMALL)
        nodes = cluster.nodes
        write(cluster.bootstrap, nodes)
        # Records 3, 4 and 5 each stay on one replica. One node also loses a whole file while it is down.
        for node, numbers in zip(nodes, [(3, 4, 45), (4, 5, 14), (5, 3, 58)]):
            for number in numbers:
                rot(node, number)
        nodes[1].kill()
        segment_of(nodes[1], 27).unlink()
        cluster.start(nodes[1])
        for node in nodes:
            scrub_now(node)
        for node, segments in zip(nodes, (2, 3, 2)):
            wait_until("the segments are repaired", lambda: metric(node, "repaired_segments_total") >= segments, 60, 0.1)
        wait_until("the status has no problem", lambda: not any(status(node)["problems"] for node in nodes), 60, 0.2)
        expected = [value(number) for number in range(RECORDS)]
        for node in nodes:
            order = [node.id, *(other.id for other in nodes if other is not node)]
            topics = [{"name": "rotten", "partitions": [{"partition_index": 0, "replicas": order}]}]
            assert cluster.ask("AlterPartitionReassignments", topics=topics, timeout_ms=30_000)["error_code"] == 0
            wait_until("the node leads", lambda: node.cluster("elect", "rotten") and cluster.leader("rotten") is node, 60, 0.1)
            assert read(cluster.bootstrap) == expected
        assert not any(metric(node, "replica_mismatches_total") for node in nodes)
        for node in nodes:
            node.stop()
            code, report = node.check()
            assert code == 0, report

        for node in nodes:
            rot(node, 20)
        cluster.start(*nodes)
        wait_for_problem(nodes[0], "unreadable records on every replica")
        wait_until("the log names the range", lambda: "offsets 20 to 20 are not repaired: no replica can read them" in nodes[0].log(), 60)
        assert metric(nodes[0], "unrepaired_replicas") == 1
