"""Measures queues on one node (M1, M2, M4 and M5 of docs/performance-method.md#queues).

Needs the release build of `rapidmq` and `scripts/setup`. TEST_BIN names another broker.
"""

import argparse
import base64
import contextlib
import itertools
import os
import pathlib
import statistics
import subprocess
import tempfile
import time

from gateway import ROOT, ROUNDS  # It also makes the modules below importable.
from kafka_figures import SERVER_JVM
from replication import compare, spread

import apache  # noqa: E402
from batches import batch, record  # noqa: E402
from broker import Broker  # noqa: E402
from connection import Connection  # noqa: E402
from protocol import apis, every  # noqa: E402
from test_http_api import Http  # noqa: E402

VALUE = os.urandom(1024)
GROUP_CONFIG, ACCEPT, RECORD_LIMIT = 32, 1, 1
NAMES = (f"q{number}" for number in itertools.count())


def timed(connection, name, version, **values):
    """The response and its time in us, without the time that Python needs to encode and decode."""
    api = apis()[name]
    frame = api.encode_request(version, 1, connection.client_id, values)
    began = time.perf_counter()
    connection.write(frame)
    frame = connection.read()
    took = time.perf_counter() - began
    response = api.decode_response(version, 1, frame)
    assert not any(every(response, "error_code") + every(response, "acknowledge_error_code")), response
    return response, took * 1e6


class Topic:
    """A new topic of one partition, with so many records."""

    def __init__(self, address, records):
        self.address, self.name, self.connection = address, next(NAMES), Connection.to(address)
        wanted = {"name": self.name, "num_partitions": 1, "replication_factor": 1}
        self.id = self.connection.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"][0]["topic_id"]
        data = [{"name": self.name, "partition_data": [{"index": 0, "records": batch(b"".join(record(at, VALUE) for at in range(10)), 10)}]}]
        deadline = time.monotonic() + 30 + records / 100
        while records > 0:
            assert time.monotonic() < deadline, "the topic takes no records"
            # Apache Kafka refuses records for a moment after it has created their topic.
            if not any(every(self.connection.ask("Produce", 9, acks=-1, timeout_ms=30_000, topic_data=data), "error_code")):
                records -= 10

    def group(self):
        """A new group that begins at the first record."""
        name, config = next(NAMES), {"name": "share.auto.offset.reset", "config_operation": 0, "value": "earliest"}
        response = self.connection.ask("IncrementalAlterConfigs", resources=[{"resource_type": GROUP_CONFIG, "resource_name": name, "configs": [config]}])
        assert not any(every(response, "error_code")), response
        return name

    def produce(self):
        data = [{"name": self.name, "partition_data": [{"index": 0, "records": batch(record(0, VALUE))}]}]
        return timed(self.connection, "Produce", 9, acks=-1, timeout_ms=30_000, topic_data=data)[1]


class Worker:
    """A share session on a connection of its own."""

    def __init__(self, topic, group):
        self.topic, self.connection, self.epochs = topic, Connection.to(topic.address), itertools.count()
        self.name = {"group_id": group, "member_id": base64.urlsafe_b64encode(os.urandom(16)).decode().rstrip("=")}

    def fields(self, *acknowledgements):
        partitions = [{"partition_index": 0, "acknowledgement_batches": list(acknowledgements)}]
        return self.name | {"share_session_epoch": next(self.epochs), "topics": [{"topic_id": self.topic.id, "partitions": partitions}]}

    def ask_for_one(self):
        self.connection.send("ShareFetch", 2, max_wait_ms=30_000, min_bytes=1, max_records=1, batch_size=1, share_acquire_mode=RECORD_LIMIT, **self.fields())

    def receive(self):
        [offset] = every(self.connection.receive(), "first_offset")
        return offset

    def accept_one(self):
        self.ask_for_one()
        offset = self.receive()
        verdict = {"first_offset": offset, "last_offset": offset, "acknowledge_types": [ACCEPT]}
        return timed(self.connection, "ShareAcknowledge", 2, **self.fields(verdict))[1]


@contextlib.contextmanager
def java_workers():
    """A function that gives the rate of a run. One JVM does all runs, so it is equally warm for both sides."""
    command = apache.java(str(apache.PEER / "Queues.java"), flags=["-Xmx512m"])
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        def rate(topic, group, at_once, total):
            print(topic.address, topic.name, group, at_once, total, file=process.stdin, flush=True)
            return float(process.stdout.readline())

        yield rate


def m1(broker, home, plan):
    total = 20 * plan.records
    with apache.Apache(home / "kafka", {"log.flush.interval.messages": 1}, flags=SERVER_JVM) as kafka, java_workers() as rate:
        topics = {"RapidMQ": Topic(broker.address, total), "Kafka": Topic(kafka.address, total)}
        rounds = [{side: rate(topic, topic.group(), 1, total) for side, topic in topics.items()} for _ in range(plan.warm_ups + plan.rounds)]
    compare("M1 records/s", {side: [one[side] for one in rounds[plan.warm_ups:]] for side in topics}, at_least=5)


def m2(broker, _home, plan):
    topic = Topic(broker.address, 10)
    worker = Worker(topic, topic.group())
    rounds = [[(topic.produce(), worker.accept_one()) for _ in range(plan.records)] for _ in range(plan.rounds)]
    produced, accepted = ([statistics.median(times[side] for times in one) for one in rounds] for side in (0, 1))
    compare("M2 p50, us", {"acceptance": accepted, "produce": produced}, at_most=1.2)


def m4(broker, _home, plan):
    total, port = 200 * plan.records, Http(broker.http)
    topic, sides = Topic(broker.address, total + 10), {"one held": [], "without": []}
    with java_workers() as rate:
        for _ in range(plan.warm_ups + plan.rounds):
            group = topic.group()
            assert port.ask("POST", f"/v1/queues/{topic.name}/{group}/take?lock=1h&wait=30s")[1]["records"]
            sides["one held"].append(rate(topic, group, 100, total))
            assert port.get(f"/v1/queues/{topic.name}/{group}")["partitions"][0]["start"] == 0
            sides["without"].append(rate(topic, topic.group(), 100, total))
    compare("M4 records/s", {side: rates[plan.warm_ups:] for side, rates in sides.items()}, at_least=0.95)


def m5(broker, _home, plan):
    times = []
    for _ in range(10 * plan.rounds):
        topic = Topic(broker.address, 0)
        topic.produce()
        group = topic.group()
        victim, heir = Worker(topic, group), Worker(topic, group)
        victim.ask_for_one()
        offset = victim.receive()
        # This process now holds the victim's only descriptor.
        with subprocess.Popen(["sleep", "600"], pass_fds=[victim.connection.socket.fileno()]) as process:
            victim.connection.close()
            heir.ask_for_one()
            time.sleep(0.05)  # The heir begins to wait.
            began = time.perf_counter()
            process.kill()
            assert heir.receive() == offset
            times.append((time.perf_counter() - began) * 1000)
    print(f"M5 ms: {spread(times)} in {len(times)} kills, goal at most 100: {'reached' if max(times) <= 100 else 'MISSED'}", flush=True)


def main():
    figures = {figure.__name__: figure for figure in (m1, m2, m4, m5)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("figures", nargs="*", type=str.lower, help="any of m1 m2 m4 m5; all by default")
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--directory", default=ROOT / "target", help="where the brokers keep their data; target/ by default")
    plan = parser.parse_args()
    if set(plan.figures) - set(figures):
        parser.error(f"the figures are {', '.join(figures)}")
    plan.rounds, plan.warm_ups, plan.records = (1, 0, 20) if plan.smoke else (ROUNDS, 3, 1000)
    for name in plan.figures or figures:
        with tempfile.TemporaryDirectory(dir=plan.directory) as home, Broker(pathlib.Path(home) / "rapidmq", cores=1) as broker:
            figures[name](broker, pathlib.Path(home), plan)


if __name__ == "__main__":
    main()
