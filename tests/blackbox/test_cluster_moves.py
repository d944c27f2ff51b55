"""Moves, drain and decommission on real brokers, under load and with a crash in the middle."""

import json
import threading

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from broker import Broker, wait_until
from clients import kafka_tool
from cluster import Cluster, Loopback, Node
from test_cluster_status import status
from test_http_api import Http
from test_http_logins import secured

PARTITIONS, FILLER = 4, b"." * 1000
INVALID_REQUEST, BROKER_ID_NOT_REGISTERED = 42, 102


class Load:
    """Writes numbered records with acks=all during a `with`. It then finds all records so far at their acknowledged offsets."""

    def __init__(self, cluster, topic):
        self.cluster, self.topic = cluster, topic
        self.producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
        self.sent, self.acknowledged = 0, {}

    def __enter__(self):
        self.write(1000)
        assert self.producer.flush(30) == 0
        self.is_over, self.thread = threading.Event(), threading.Thread(target=self.run)
        self.thread.start()
        return self

    def __exit__(self, kind, *_):
        self.is_over.set()
        self.thread.join()
        if kind is None:
            assert self.producer.flush(60) == 0 and len(self.acknowledged) == self.sent
            assert self.read() == self.acknowledged

    def run(self):
        while not self.is_over.wait(0.02):
            self.write(1)

    def write(self, count):
        for _ in range(count):
            self.producer.produce(self.topic, FILLER, str(self.sent), self.sent % PARTITIONS, on_delivery=self.note)
            self.sent += 1
        self.producer.poll(0)

    def note(self, error, record):
        if not error:
            self.acknowledged[record.partition(), record.offset()] = record.key()

    def read(self):
        consumer, found = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "none", "log_level": 0}), {}
        consumer.assign([TopicPartition(self.topic, index, OFFSET_BEGINNING) for index in range(PARTITIONS)])

        def has_all():
            found.update({(one.partition(), one.offset()): one.key() for one in consumer.consume(1000, 0.1) if not one.error()})
            return len(found) >= self.sent
        wait_until("every record is read", has_all)
        consumer.close()
        return found


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Three brokers that hold everything, and a fourth that has just joined."""
    home = tmp_path_factory.mktemp("moves")
    with Cluster(home, flags=["--set", "group.offsets-partitions=4"]) as running:
        running.create("orders", PARTITIONS)
        running.nodes.append(Node(home / "node-4", Loopback(4), 2, running.nodes[0].flags))
        running.nodes[3].join(running.nodes[0].invite())
        yield running


@pytest.fixture(scope="module")
def load(cluster):
    return Load(cluster, "orders")


def run(node, *args):
    done = node.cluster(*args, "-o", "json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def refused(node, *args):
    done = node.cluster(*args)
    assert done.returncode > 0 and "why: " in done.stderr and "fix: " in done.stderr, done
    return done.stderr


def replicas(cluster, node):
    return [one["replica_nodes"] for one in cluster.partitions("orders", node)]


def test_kafkas_tool_moves_with_a_throttle_cancels_and_verifies(cluster, load, tmp_path):
    first = cluster.nodes[0]
    before, plan = replicas(cluster, first), tmp_path / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [4, 2, 3]}]}))

    def tool(*args):
        code, out = kafka_tool("reassign.ReassignPartitionsCommand", "--bootstrap-server", first.address, "--reassignment-json-file", plan, *args)
        assert code == 0, out
        return out

    with load:
        tool("--execute", "--throttle", "2000")
        assert [one["waits_for"] for one in run(first, "reassign")["items"]] == [[4]]
        assert "Successfully cancelled" in tool("--cancel")
        wait_until("the replicas are as before", lambda: replicas(cluster, first) == before)
        run(first, "reassign", "--file", plan, "--yes", "--wait")
        assert "is completed" in tool("--verify")
    assert replicas(cluster, first) == [[4, 2, 3], *before[1:]]


def test_a_broker_is_drained_and_decommissioned_although_another_is_killed(cluster, load):
    first, second, third, fourth = cluster.nodes
    with load:
        before = replicas(cluster, second)
        assert "nothing was changed" in second.cluster("drain", "1").stderr
        assert "RMQ-2022" in refused(second, "reassign", "orders/1=4,2,3", "orders/2=1,2,9", "--yes")
        assert replicas(cluster, second) == before
        for broker, code in [(1, INVALID_REQUEST), (9, BROKER_ID_NOT_REGISTERED)]:
            assert cluster.ask("UnregisterBroker", broker_id=broker)["error_code"] == code

        assert run(second, "drain", "1", "--throttle", "1KiB", "--yes")["bytes"] > 500_000
        wait_until("the status knows the backlog", lambda: status(second)["moves"]["bytes_left"], pause=0.1)
        assert "RMQ-2024" in refused(second, "decommission", "2", "--yes")
        run(second, "drain", "1", "--cancel", "--yes")
        assert replicas(cluster, second) == before

        run(second, "balance", "--yes", "--wait")
        assert [node["replicas"] for node in status(second)["nodes"]] == [6] * 4
        assert run(second, "may-stop")["may_stop"]

        run(second, "decommission", "1", "--throttle", "64KiB", "--yes")
        wait_until("the status knows the time left", lambda: status(second)["moves"]["seconds_left"], pause=0.1)
        fourth.kill()
        wait_until("the status names the obstacle", lambda: "moves wait for broker 4" in str(status(second)["problems"]), pause=0.1)
        assert "should not stop" in refused(second, "may-stop", "3")
        fourth.start()
        run(second, "reassign", "--throttle", "off", "--yes", "--wait")
        assert first.process.wait(30) == 75 and "decommissioned" in first.log()
        wait_until("its files are gone", lambda: not any(first.data.glob("p/*/*/*.seg")))

    def is_settled():
        now = status(third)
        return now["problems"] == [] and now["voters"] == [node["id"] for node in now["nodes"]] == [2, 3, 4]
    wait_until("the others vote and have no problems", is_settled, pause=0.1)
    first.spawn()
    assert first.process.wait(30) != 0 and first.log().count("was decommissioned") >= 2


def test_a_cancellation_for_a_partition_that_does_not_exist_is_refused(tmp_path):
    with Broker(tmp_path / "data") as broker:
        port = Http(broker.http)
        assert port.ask("POST", "/v1/topics", {"name": "t", "partitions": 1})[0] == 201
        for topic, partition in ("other", 0), ("t", 1), ("t", 1 << 40):
            assert port.problem("POST", "/v1/cluster/moves/cancel", {"topic": topic, "partition": partition}) == "RMQ-3001"
        assert port.ask("POST", "/v1/cluster/moves/cancel", {"topic": "t", "partition": 0})[0] == 200


def test_moves_need_the_right_to_alter_the_cluster_and_are_audited(tmp_path):
    with secured(tmp_path) as admin:
        operator = admin.user("olga", "operator")
        assert not operator.get("/v1/cluster/may-stop")["may_stop"]
        for path in ("moves", "moves/cancel", "balance", "duties"):
            assert operator.problem("POST", f"/v1/cluster/{path}?dry_run=true", {}) == "RMQ-6003"
        assert admin.problem("POST", "/v1/cluster/duties", {"broker": 1, "duty": "leaving"}) == "RMQ-2024"
        admin.do("POST", "/v1/cluster/balance", {})
        admin.do("POST", "/v1/cluster/duties", {"broker": 1, "duty": "serving"})
        assert admin.get("/v1/audit?q=REASSIGN_PARTITIONS")["items"] and admin.get("/v1/audit?q=SET_BROKER_DUTY")["items"]
