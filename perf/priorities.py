"""Measures priorities on one node (M8 of docs/performance-method.md#queues).

Needs the release build of `rapidmq` and `scripts/setup`. TEST_BIN names another broker.
"""

import argparse
import base64
import itertools
import os
import pathlib
import random
import select
import struct
import tempfile
import time

from gateway import ROOT, ROUNDS  # It also makes the modules below importable.
from replication import compare

from batches import batch, record, varint  # noqa: E402
from broker import Broker  # noqa: E402
from connection import Connection  # noqa: E402
from protocol import apis, every  # noqa: E402

VALUE, URGENT = os.urandom(1024), os.urandom(1024)
WORKERS, SHARE = 8, 0.01
ACCEPT, RECORD_LIMIT = 1, 1
# Frames are encoded once, and these numbers are replaced in their bytes. Otherwise Python would be slower than the broker.
EPOCH, OFFSET = 0x7A7B7C7D, 0x6A6B6C6D6E6F7071
NAMES = (f"p{number}" for number in itertools.count())


def frame(name, version, **values):
    body = apis()[name].encode_request(version, 1, b"probe", values)
    return struct.pack(">i", len(body)) + body


class Topic:
    """A new topic of one partition and three levels, with so many records of the lowest."""

    def __init__(self, address, records):
        self.address, self.name, self.connection = address, next(NAMES), Connection.to(address)
        # With `hold`, a new queue begins at the first record.
        configs = [{"name": "rapidmq.priority.levels", "value": "3"}, {"name": "rapidmq.queue.retention", "value": "hold"}]
        wanted = {"name": self.name, "num_partitions": 1, "replication_factor": 1, "configs": configs}
        [made] = self.connection.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"]
        assert made["error_code"] == 0, made
        self.id = made["topic_id"]
        many = self.produce(batch(b"".join(record(at, VALUE) for at in range(10)), 10)) * 100
        for _ in range(0, records, 1000):
            self.connection.socket.sendall(many)
            answers = [self.connection.read() for _ in range(100)]
            assert not any(every(last := apis()["Produce"].decode_response(9, 1, answers[-1]), "error_code")), last
        body = b"\0" + varint(0) + varint(0) + varint(-1) + varint(len(URGENT)) + URGENT + varint(1) + varint(12) + b"rmq-priority" + varint(1) + b"2"
        self.urgent = self.produce(batch(varint(len(body)) + body))

    def produce(self, records):
        return frame("Produce", 9, acks=-1, timeout_ms=30_000, topic_data=[{"name": self.name, "partition_data": [{"index": 0, "records": records}]}])

    def delete(self):
        self.connection.ask("DeleteTopics", 5, topic_names=[self.name], timeout_ms=30_000)


class Worker:
    """Takes one record, waits until its acceptance is durable, and takes the next."""

    def __init__(self, topic):
        self.connection, self.epochs, self.is_fetching = Connection.to(topic.address), itertools.count(), False
        name = {"group_id": topic.name, "member_id": base64.urlsafe_b64encode(os.urandom(16)).decode().rstrip("="), "share_session_epoch": EPOCH}
        topics = lambda *verdicts: [{"topic_id": topic.id, "partitions": [{"partition_index": 0, "acknowledgement_batches": list(verdicts)}]}]
        self.fetch = frame("ShareFetch", 2, max_wait_ms=30_000, min_bytes=1, max_bytes=1 << 20, max_records=1, batch_size=1,
                           share_acquire_mode=RECORD_LIMIT, topics=topics(), **name)
        self.accept = frame("ShareAcknowledge", 2, topics=topics({"first_offset": OFFSET, "last_offset": OFFSET, "acknowledge_types": [ACCEPT]}), **name)
        self.send(self.fetch)

    def fileno(self):
        return self.connection.socket.fileno()

    def send(self, request):
        self.is_fetching = request is self.fetch
        self.connection.socket.sendall(request.replace(struct.pack(">i", EPOCH), struct.pack(">i", next(self.epochs))))

    def step(self):
        """Reads an answer and sends the next request. Returns the offset of a record that came, and whether it is urgent."""
        answer = self.connection.read()
        if not self.is_fetching:
            return self.send(self.fetch)
        # The one acquired range is the last field that has content.
        first, last, deliveries = struct.unpack(">qqh", answer[-23:-5])
        assert first == last and deliveries == 1, apis()["ShareFetch"].decode_response(2, 1, answer)
        self.send(self.accept.replace(struct.pack(">q", OFFSET), struct.pack(">q", first)))
        return first, URGENT[-16:] in answer[-64:]


def run(address, backlog, moments, seconds):
    """Sends an urgent record at each moment. Returns their times until a worker has them in us, and the rate of the others."""
    topic = Topic(address, backlog)
    workers, producer = [Worker(topic) for _ in range(WORKERS)], topic.connection.socket
    # The queue is made and sorts its backlog before the clock starts.
    producer.sendall(topic.urgent)
    select.select(workers, [], [])
    sent, came, others, began = [], [], 0, time.perf_counter() + 0.25
    while (now := time.perf_counter()) < began + seconds or len(came) <= len(moments):
        assert now < began + seconds + 30, "an urgent record is missing"
        pause = began + moments[len(sent)] - now if len(sent) < len(moments) else 0.01
        if pause <= 0:
            sent.append(now)
            producer.sendall(topic.urgent)
        for one in select.select([*workers, producer], [], [], max(pause, 0))[0]:
            if one is producer:
                producer.recv(1 << 16)
            elif taken := one.step():
                if taken[1]:
                    came.append((taken[0], time.perf_counter()))
                others += not taken[1]
    is_saturated = others < backlog
    for one in (*workers, topic):
        one.connection.close()
    topic.connection = Connection.to(address)
    topic.delete()
    times = [(at - since) * 1e6 for since, (_, at) in zip(sent, sorted(came)[1:])]
    return sorted(times), others / (seconds + 0.25), is_saturated


def m8(broker, plan):
    _, rate, _ = run(broker.address, plan.backlog, [], plan.seconds / 8)
    sides, rates, chance = {"lowest saturated": [], "alone": []}, [], random.Random(8)
    for _ in range(plan.rounds):
        moments = sorted(chance.uniform(0, plan.seconds) for _ in range(max(5, round(SHARE * rate * plan.seconds))))
        for side, backlog in zip(sides, (round(2 * rate * (plan.seconds + 0.25)), 0)):
            times, reached, is_saturated = run(broker.address, backlog, moments, plan.seconds)
            assert is_saturated or not backlog or plan.smoke, "the backlog ran out"
            sides[side].append(times[len(times) * 99 // 100])
            rates += [reached] * bool(backlog)
    print(f"M8: {len(moments)} urgent records in each round, beside {sum(rates) / len(rates):.0f} others per second")
    compare("M8 p99, us", sides, at_most=1.3)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--directory", default=ROOT / "target", help="where the broker keeps its data; target/ by default")
    plan = parser.parse_args()
    plan.rounds, plan.seconds, plan.backlog = (1, 0.5, 1_000) if plan.smoke else (ROUNDS, 3, 50_000)
    with tempfile.TemporaryDirectory(dir=plan.directory) as home, Broker(pathlib.Path(home) / "rapidmq", cores=1) as broker:
        m8(broker, plan)


if __name__ == "__main__":
    main()
