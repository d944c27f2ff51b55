"""Kafka Connect with its file connectors, also exactly once over kills, and MirrorMaker 2 both ways with a real Kafka."""

import contextlib
import json
import subprocess

from suite import each, wait_until

import apache
from kafka_tools import BROKER, Tools

VERSION = apache.CONNECT_VERSION
SETTINGS = {"group.initial-rebalance-delay": "0"}
LINES = 2_000
PATIENCE_SECONDS = 300
STORES = ("config", "offset", "status")
TEXT = "org.apache.kafka.connect.storage.StringConverter"
# A worker that is killed must not hold up its successor for minutes.
WORKER = {"plugin.discovery": "service_load", "offset.flush.interval.ms": 200, "scheduled.rebalance.max.delay.ms": 0,
          "session.timeout.ms": 6000, "heartbeat.interval.ms": 1000, **{f"{store}.storage.replication.factor": 1 for store in STORES}}
prepare = apache.libs


@contextlib.contextmanager
def running(bench, main, *settings):
    """A program of Connect, with one properties file for each dictionary. It is killed at the end."""
    files = [apache.properties(bench.home / f"{number}.properties", one) for number, one in enumerate(settings)]
    process = bench.begin(*apache.java(f"org.apache.kafka.connect.{main}", *files, logs=True, version=VERSION))

    def until(what, condition):
        wait_until(what, lambda: process.poll() is not None or condition(), PATIENCE_SECONDS, pause=0.5)
        assert process.poll() is None, f"{main} ended before {what}"

    try:
        yield until
    finally:
        process.kill()
        process.wait()


def output(bench, *command, given=None):
    return subprocess.run(bench.network.inside(*command), input=given, capture_output=True, text=True, timeout=PATIENCE_SECONDS).stdout


def read(bench, topic, address=BROKER, isolation="read_committed", form="%s"):
    return output(bench, "kcat", "-b", address, "-Ceq", "-t", topic, "-X", f"isolation.level={isolation}", "-f", f"{form}\n").splitlines()


def extend(path):
    """Appends numbered lines to a file and returns all its lines."""
    with open(path, "a") as file:
        before = len(path.read_text().splitlines())
        file.writelines(f"line {number}\n" for number in range(before, before + LINES))
    return path.read_text().splitlines()


def worker(**more):
    return WORKER | {"bootstrap.servers": BROKER, "listeners": "http://127.0.0.1:8083", "key.converter": TEXT, "value.converter": TEXT, **more}


def file_to_file(bench):
    """A standalone worker copies a file through a topic."""
    source, sink = bench.home / "source.txt", bench.home / "sink.txt"
    lines = extend(source)
    with running(bench, "cli.ConnectStandalone", worker(**{"offset.storage.file.filename": bench.home / "offsets"}),
                 {"name": "source", "connector.class": "FileStreamSource", "file": source, "topic": "lines"},
                 {"name": "sink", "connector.class": "FileStreamSink", "file": sink, "topics": "lines"}) as until:
        until("the copy is complete", lambda: sink.exists() and sink.read_text().splitlines() == lines)


def exactly_once_source(bench):
    """A distributed worker is killed within a transaction, and the broker after it. Every line is committed once (KIP-618)."""
    source = bench.home / "once.txt"
    settings = worker(**{"group.id": "once", "exactly.once.source.support": "enabled"}, **{f"{store}.storage.topic": store for store in STORES})

    def configured(interval_ms):
        config = {"connector.class": "FileStreamSource", "file": str(source), "topic": "once", "exactly.once.support": "required",
                  "transaction.boundary": "interval", "transaction.boundary.interval.ms": interval_ms}
        return lambda: output(bench, "curl", "-sf", "-X", "PUT", "--json", json.dumps(config), "http://127.0.0.1:8083/connectors/once/config")

    lines = extend(source)
    with running(bench, "cli.ConnectDistributed", settings) as until:
        until("the connector is created", configured(3_600_000))
        until("a transaction is open", lambda: read(bench, "once", isolation="read_uncommitted"))
    assert not read(bench, "once"), "an open transaction is visible"
    for _ in range(2):
        with running(bench, "cli.ConnectDistributed", settings) as until:
            until("the connector commits often", configured(100))
            until("the lines are committed", lambda: len(read(bench, "once")) >= len(lines))
            lines = extend(source)
            bench.broker.kill()
            bench.start()
            until("the last line is committed", lambda: lines[-1] in read(bench, "once"))
            assert read(bench, "once") == lines, "not every line once, in order"
    assert len(read(bench, "once", isolation="read_uncommitted")) > len(lines), "nothing was aborted"


def mirror_both_ways(bench):
    """Records, partitions, topic configs and the offsets of a group reach the other side."""
    tools, form = Tools(bench), "%p %o %T %k %h %s"
    with apache.Apache(bench.home / "apache", inside=bench.network.inside) as kafka:
        sides = {"rapidmq": BROKER, "kafka": kafka.address}
        for name, address in sides.items():
            tools.run("TopicCommand", "--bootstrap-server", address, "--create", "--topic", "orders", "--partitions", 3,
                      "--config", "retention.ms=987654321")
            output(bench, "kcat", "-b", address, "-P", "-t", "orders", "-K:", "-H", f"from={name}",
                   given="".join(f"{number}:{name}\n" for number in range(LINES)))
            output(bench, "kcat", "-b", address, "-eq", "-X", "auto.offset.reset=earliest", "-G", f"{name}-readers", "orders")
        settings = WORKER | {"clusters": ",".join(sides), "rapidmq->kafka.enabled": "true", "kafka->rapidmq.enabled": "true",
                             "topics": "orders", "sync.group.offsets.enabled": "true", "offset.lag.max": 0, "replication.factor": 1}
        settings |= {f"{name}.bootstrap.servers": address for name, address in sides.items()}
        settings |= {f"{topic}.topic.replication.factor": 1 for topic in ("checkpoints", "heartbeats", "offset-syncs")}
        settings |= {f"{task}.interval.seconds": 1 for task in ("emit.checkpoints", "sync.group.offsets", "refresh.groups")}
        with running(bench, "mirror.MirrorMaker", settings) as until:
            for (name, source), target in zip(sides.items(), reversed(sides.values())):
                originals = sorted(read(bench, "orders", source, form=form))
                assert len(originals) == LINES
                # A reader would create the topic before MirrorMaker does.
                until(f"{name}.orders exists", lambda: f'"{name}.orders"' in output(bench, "kcat", "-b", target, "-L"))
                until(f"the records of {name} arrive", lambda: sorted(read(bench, f"{name}.orders", target, form=form)) == originals)
                assert "987654321" in tools.run("TopicCommand", "--bootstrap-server", target, "--describe", "--topic", f"{name}.orders")
                until(f"the offsets of {name} arrive", lambda: committed(bench, target, f"{name}-readers") == LINES)


def committed(bench, address, group):
    """The sum of a group's offsets."""
    table = output(bench, *apache.java("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "--bootstrap-server", address,
                                       "--describe", "--group", group))
    return sum(int(line.split()[3]) for line in table.splitlines() if line.startswith(group))


def run(bench, libs, left_out):
    """Runs them; what each did."""
    return each({test.__name__: test for test in (file_to_file, exactly_once_source, mirror_both_ways)}, bench)
