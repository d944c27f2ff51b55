"""Measures queues on one node (M1 to M5 and M13 of docs/performance-method.md#queues).

Needs the release build of `rapidmq`, `scripts/setup` and Go. M1 also needs `rabbitmq-server` on the PATH. TEST_BIN names another broker.
"""

import argparse
import base64
import contextlib
import itertools
import os
import pathlib
import signal
import socket
import statistics
import subprocess
import tempfile
import time

from gateway import ROOT, ROUNDS, cpu  # It also makes the modules below importable.
from kafka_figures import SERVER_JVM
from replication import compare, spread

import apache  # noqa: E402
from batches import batch, record  # noqa: E402
from broker import Broker, wait_until  # noqa: E402
from connection import Connection  # noqa: E402
from protocol import apis, every  # noqa: E402
from test_http_api import Http  # noqa: E402

VALUE = os.urandom(1024)
BATCH_RECORDS = 10
GROUP_CONFIG, ACCEPT, RECORD_LIMIT = 32, 1, 1
PEERS = ROOT / "perf/out/peers"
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
    """A new topic, with so many records in its first partition."""

    def __init__(self, address, records, partitions=1):
        self.address, self.name, self.connection = address, next(NAMES), Connection.to(address)
        wanted = {"name": self.name, "num_partitions": partitions, "replication_factor": 1}
        self.id = self.connection.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"][0]["topic_id"]
        data = self.data(batch(b"".join(record(at, VALUE) for at in range(BATCH_RECORDS)), BATCH_RECORDS))
        deadline = time.monotonic() + 30 + records / 100
        while records > 0:
            assert time.monotonic() < deadline, "the topic takes no records"
            # Apache Kafka refuses records for a moment after it has created their topic.
            if not any(every(self.connection.ask("Produce", 9, acks=-1, timeout_ms=30_000, topic_data=data), "error_code")):
                records -= BATCH_RECORDS

    def data(self, records):
        return [{"name": self.name, "partition_data": [{"index": 0, "records": records}]}]

    def group(self):
        """A new group that begins at the first record."""
        name, config = next(NAMES), {"name": "share.auto.offset.reset", "config_operation": 0, "value": "earliest"}
        response = self.connection.ask("IncrementalAlterConfigs", resources=[{"resource_type": GROUP_CONFIG, "resource_name": name, "configs": [config]}])
        assert not any(every(response, "error_code")), response
        return name

    def produce(self):
        return timed(self.connection, "Produce", 9, acks=-1, timeout_ms=30_000, topic_data=self.data(batch(record(0, VALUE))))[1]

    def reaches(self, reader):
        """The time in us from a produce to the first byte of the answer for which `reader`, a connection, waits."""
        began = []
        self.connection.send("Produce", 9, lambda frame: began.append(time.perf_counter()) or frame, acks=-1, timeout_ms=30_000,
                             topic_data=self.data(batch(record(0, VALUE))))
        reader.reader.peek(1)
        took = time.perf_counter() - began[0]
        assert not any(every(self.connection.receive(), "error_code"))
        return took * 1e6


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

    def accept(self, offset):
        verdict = {"first_offset": offset, "last_offset": offset, "acknowledge_types": [ACCEPT]}
        return timed(self.connection, "ShareAcknowledge", 2, **self.fields(verdict))[1]


def rate(**options):
    """The accepted records per second of one run of perf/peers/workers."""
    flags = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
    return float(subprocess.run([PEERS / "workers", *flags], check=True, stdout=subprocess.PIPE).stdout)


def share_rate(topic, group=None, **options):
    return rate(address=topic.address, topic=topic.name, group=group or topic.group(), **options)


@contextlib.contextmanager
def serving(command, port, **environment):
    """The address of another broker, which runs meanwhile."""
    def listens():
        assert process.poll() is None, f"{command[0]} has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    with subprocess.Popen(command, env=os.environ | environment, start_new_session=True, **quiet) as process:
        try:
            wait_until(f"{command[0]} listens", listens, 120, 0.1)
            yield f"127.0.0.1:{port}"
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def nats(home):
    subprocess.run([ROOT / "perf/peers/nats/fetch"], check=True, stdout=subprocess.DEVNULL)
    [port] = apache.free_ports(1)
    (home / "nats.conf").write_text(f'listen: "127.0.0.1:{port}"\njetstream {{ store_dir: "{home}/nats", sync_interval: always }}\n')
    return serving([PEERS / "nats/nats-server", "-c", home / "nats.conf"], port)


@contextlib.contextmanager
def rabbitmq(home):
    port, peers, names = apache.free_ports(3)
    places = {f"RABBITMQ_{name}": str(home / name.lower()) for name in ("MNESIA_BASE", "LOG_BASE", "ENABLED_PLUGINS_FILE")}
    ports = {"RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1", "RABBITMQ_NODE_PORT": str(port), "RABBITMQ_DIST_PORT": str(peers), "ERL_EPMD_PORT": str(names)}
    # Erlang would start its name server as a daemon, which nobody ends.
    with serving(["epmd", "-address", "127.0.0.1", "-port", str(names)], names):
        with serving(["rabbitmq-server"], port, HOME=str(home), RABBITMQ_NODENAME="peer@localhost", **places, **ports) as address:
            yield address


def m1(broker, home, plan):
    ours = Topic(broker.address, 200 * plan.records)

    def against(name, theirs, goal):
        for at_once in (1, 100):
            rounds = [(share_rate(ours, at_once=at_once, backlog=200 * plan.records), theirs(at_once)) for _ in range(plan.warm_ups + plan.rounds)]
            compare(f"M1 records/s, {at_once} at a time", dict(zip(("RapidMQ", name), zip(*rounds[plan.warm_ups:]))), at_least=goal)

    # The short heartbeat only lets each run begin sooner.
    settings = {"log.flush.interval.messages": 1, "group.share.min.heartbeat.interval.ms": 500, "group.share.heartbeat.interval.ms": 500}
    with apache.Apache(home / "kafka", settings, flags=SERVER_JVM) as kafka:
        topic = Topic(kafka.address, 50 * plan.records)
        against("Kafka", lambda at_once: share_rate(topic, at_once=at_once, backlog=50 * plan.records), 5)
    with nats(home) as address:
        against("NATS", lambda at_once: rate(kind="nats", address=address, topic="jobs", at_once=at_once, backlog=5 * plan.records + 900), 4)
    with rabbitmq(home) as address:
        against("RabbitMQ", lambda at_once: rate(kind="rabbitmq", address=address, topic="jobs", at_once=at_once, backlog=50 * plan.records), 5)


def m2(broker, _home, plan):
    topic = Topic(broker.address, 10)
    worker = Worker(topic, topic.group())

    def accept_one():
        worker.ask_for_one()
        return worker.accept(worker.receive())

    rounds = [[(topic.produce(), accept_one()) for _ in range(plan.records)] for _ in range(plan.rounds)]
    produced, accepted = ([statistics.median(times[side] for times in one) for one in rounds] for side in (0, 1))
    compare("M2 p50, us", {"acceptance": accepted, "produce": produced}, at_most=1.2)


def m3(broker, _home, plan):
    queue, stream, consumer, offsets = Topic(broker.address, 0), Topic(broker.address, 0), Connection.to(broker.address), itertools.count()
    worker = Worker(queue, queue.group())

    def to_worker():
        worker.ask_for_one()
        time.sleep(0.001)  # The worker begins to wait.
        took = queue.reaches(worker.connection)
        worker.accept(worker.receive())
        return took

    def to_consumer():
        partitions = [{"partition": 0, "fetch_offset": next(offsets), "partition_max_bytes": 1 << 20}]
        consumer.send("Fetch", 13, max_wait_ms=30_000, min_bytes=1, topics=[{"topic_id": stream.id, "partitions": partitions}])
        time.sleep(0.001)
        took = stream.reaches(consumer)
        assert all(every(consumer.receive(), "records"))
        return took

    rounds = [[(to_worker(), to_consumer()) for _ in range(plan.records)] for _ in range(plan.rounds)]
    sides = [[statistics.quantiles((times[side] for times in one), n=100)[-1] for one in rounds] for side in (0, 1)]
    compare("M3 p99, us", dict(zip(("worker", "consumer"), sides)), at_most=1.2)


def m4(broker, _home, plan):
    total, port = 100 * plan.records, Http(broker.http)
    topic, sides = Topic(broker.address, total), {"one held": [], "without": []}

    def run(is_held):
        group = topic.group()
        if is_held:
            assert port.ask("POST", f"/v1/queues/{topic.name}/{group}/take?lock=1h&wait=30s")[1]["records"]
        sides["one held" if is_held else "without"].append(share_rate(topic, group, at_once=100, backlog=total))
        assert (port.get(f"/v1/queues/{topic.name}/{group}")["partitions"][0]["start"] == 0) == is_held

    # The goal is closer to one than two runs are to each other, so it takes many rounds. Each side is first in half of them.
    for number in range(plan.warm_ups + 5 * plan.rounds):
        run(number % 2 == 0)
        run(number % 2 == 1)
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


def m13(broker, _home, plan):
    partitions = 100
    topic = Topic(broker.address, 0, partitions)

    def idle():
        """The share of a CPU in per cent, and the MiB that are not the program's code, after a restart."""
        broker.stop()
        broker.start()
        time.sleep(1 if plan.smoke else partitions + 10)  # After a start, compaction looks at one side log a second.
        # The gateway surveys the queues once a minute while nobody watches.
        before, seconds = cpu(broker.process.pid), 1 if plan.smoke else 60
        time.sleep(seconds)
        status = pathlib.Path(f"/proc/{broker.process.pid}/status").read_text()
        return (cpu(broker.process.pid) - before) / seconds * 100, int(status.split("RssAnon:")[1].split()[0]) / 1024

    without, port = idle(), Http(broker.http)
    for _ in range(plan.records // 10):
        status, answer = port.ask("POST", f"/v1/queues/{topic.name}/{next(NAMES)}/start", {"at": "start"})
        assert status == 200, answer
    share, mib = (there - before for there, before in zip(idle(), without))
    verdicts = ["reached" if is_reached else "MISSED" for is_reached in (share <= 0.1, mib <= 16)]
    print(f"M13 {partitions * plan.records // 10:,} idle queues: CPU {share:+.3f} %, goal 0.1: {verdicts[0]}; memory {mib:+.1f} MiB, goal 16: {verdicts[1]}")


def main():
    figures = {figure.__name__: figure for figure in (m1, m2, m3, m4, m5, m13)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("figures", nargs="*", type=str.lower, help=f"any of {' '.join(figures)}; all by default")
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--directory", default=ROOT / "target", help="where the brokers keep their data; target/ by default")
    plan = parser.parse_args()
    if set(plan.figures) - set(figures):
        parser.error(f"the figures are {', '.join(figures)}")
    plan.rounds, plan.warm_ups, plan.records = (1, 0, 100) if plan.smoke else (ROUNDS, 2, 1000)
    subprocess.run([ROOT / "perf/peers/workers/fetch"], check=True)
    for name in plan.figures or figures:
        with tempfile.TemporaryDirectory(dir=plan.directory) as home, Broker(pathlib.Path(home) / "rapidmq", cores=1) as broker:
            figures[name](broker, pathlib.Path(home), plan)


if __name__ == "__main__":
    main()
