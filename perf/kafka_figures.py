"""Transactions, idle consumers and compaction (K1 to K3 of docs/performance.md): perf/kafka_figures.py [NAME ...]

Needs `cargo build --release` and the environment of `scripts/setup`. The sides of a ratio are measured in turn. A line gives the median
and the range.
"""

import pathlib
import random
import re
import resource
import selectors
import subprocess
import sys
import tempfile
import time
import urllib.request

from confluent_kafka import Producer

from gateway import ROOT, ROUNDS, cpu, say, start

sys.path.append(str(ROOT / "tests/wire"))

import apache  # noqa: E402
from broker import wait_until  # noqa: E402
from connection import Connection  # noqa: E402
from probe import BROKER, MIB, TOPIC, Probe, batch, fetching, one, producing  # noqa: E402
from protocol import apis  # noqa: E402

# The flags of kafka-server-start.sh.
SERVER_JVM = ["-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]
WARM_UP_SECONDS, ROUND_SECONDS = 60, 4
CONSUMERS = 1000
RECORDS, RECORD_BYTES = 500_000, 1024


def compare(name, what, pairs, sides, unit):
    """Prints both sides of every round, and the first divided by the second."""
    for side, values in zip(sides, zip(*pairs)):
        say(name, f"{what}, {side}", values, unit)
    say(name, f"{what}, {' / '.join(sides)}", [first / second for first, second in pairs], "")


def k1():
    """Transactions of 10 records on 5 partitions and one offset. Both brokers flush before they answer."""
    command = apache.java(str(apache.PEER / "Transactions.java"), flags=["-Xmx512m"])
    with (start(cores=2) as broker, tempfile.TemporaryDirectory(dir=ROOT / "target") as home,
          apache.Apache(home, {"add.partitions.to.txn.retry.backoff.ms": 1}, flags=SERVER_JVM) as peer,
          subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client):
        ours, kafka = (f"{side.address} {Probe(side.address).topic(partitions=5).name}" for side in (broker, peer))

        def run(side, producers, seconds=ROUND_SECONDS):
            print(side, producers, seconds, file=client.stdin, flush=True)
            return [float(figure) for figure in client.stdout.readline().split()]

        run(ours, 8, 15)
        # Without flushes Kafka does many more transactions in the same time, so its JVM compiles them sooner.
        print("K1   Kafka warms up, transactions/s:", *(run(kafka, 8, 10)[0] for _ in range(WARM_UP_SECONDS // 10)), flush=True)
        flushing = Probe(peer.address).alter(None, BROKER, "", ("log.flush.interval.messages", 0, "1"))
        assert one(flushing, "error_code") == 0, flushing
        for producers in (1, 8):
            rounds = [(run(ours, producers), run(kafka, producers)) for _ in range(ROUNDS)]
            compare("K1", f"rate of {producers}", [(we[0], they[0]) for we, they in rounds], ("RapidMQ", "Kafka"), "/s")
            compare("K1", f"p99 of {producers}", [(they[1], we[1]) for we, they in rounds], ("Kafka", "RapidMQ"), "ms")


def poll_idly(broker, topic, wait_ms):
    """The broker's CPU in percent of a core while consumers repeat empty fetches, spread evenly over time."""
    request = apis()["Fetch"].encode_request(16, 1, b"idle", fetching(topic, min_bytes=1, max_wait_ms=wait_ms))
    consumers = [Connection.to(broker.address) for _ in range(CONSUMERS)]
    selector, began = selectors.DefaultSelector(), time.monotonic()
    for number, consumer in enumerate(consumers):
        time.sleep(max(0, began + number / CONSUMERS * wait_ms / 1000 - time.monotonic()))
        consumer.write(request)
        selector.register(consumer.socket, selectors.EVENT_READ, consumer)
    seconds, answered = 5, 0
    before, end = cpu(broker.process.pid), time.monotonic() + seconds
    while time.monotonic() < end:
        for key, _ in selector.select(0.01):
            answered += key.data.read() is not None
            key.data.write(request)
    used = cpu(broker.process.pid) - before
    assert 0.8 < answered / (CONSUMERS * seconds * 1000 / wait_ms) < 1.2, f"{answered} fetches were answered"
    for consumer in consumers:
        consumer.close()
    return used / seconds * 100


def k2():
    """Idle consumers, with the default wait of Java and librdkafka and with that of franz-go."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with start() as broker:
        topic = Probe(broker.address).topic()
        for wait_ms in (500, 5000):
            say("K2", f"CPU for {CONSUMERS} long polls of {wait_ms} ms", [poll_idly(broker, topic, wait_ms) for _ in range(ROUNDS)], "%")


def fill(broker, topic):
    """Writes every key twice, in random order, so that compaction rewrites every batch and keeps half."""
    producer = Producer({"bootstrap.servers": broker.address, "batch.size": 64 << 10, "queue.buffering.max.messages": RECORDS})
    value = random.randbytes(RECORD_BYTES)
    for number in random.Random(1).sample(range(RECORDS), RECORDS):
        producer.produce(topic.name, value, key=b"key-%d" % (number // 2), partition=0)
    assert producer.flush(120) == 0


def compactor_bytes(broker):
    """The compaction thread's disk reads and writes."""
    for task in pathlib.Path(f"/proc/{broker.process.pid}/task").iterdir():
        if (task / "comm").read_text().startswith("rapidmq-compact"):
            counts = dict(line.split(": ") for line in (task / "io").read_text().splitlines())
            return int(counts["read_bytes"]), int(counts["wchar"])
    return 0, 0


def compactions(broker):
    with urllib.request.urlopen(f"http://{broker.http}/metrics") as page:
        return int(re.search(rb"^rapidmq_compactions_total\S* (\d+)", page.read(), re.M)[1])


def neighbour_p99(probe, topic, is_over):
    """The p99, in milliseconds, of one durable record every half millisecond."""
    request, times = producing(topic, batch()), []
    while len(times) % 50 or not times or not is_over():
        probe.connection.send("Produce", **request)
        began = time.monotonic()
        assert one(probe.connection.receive(), "error_code") == 0
        times.append(time.monotonic() - began)
        time.sleep(0.0005)
    return sorted(times)[len(times) * 99 // 100] * 1e3


def device_seconds(path, read, written):
    """How long the device takes to read and to write this many bytes in sequence, past the page cache."""
    def dd(size, *operands):
        began = time.monotonic()
        subprocess.run(["dd", "bs=4M", f"count={size // (4 * MIB)}", "status=none", *operands], check=True)
        return time.monotonic() - began

    writing = dd(read, "if=/dev/zero", f"of={path}", "oflag=direct", "conv=fsync") * written / read
    return writing + dd(read, f"if={path}", "of=/dev/null", "iflag=direct")


def k3():
    """One compaction of 500 MB, beside a producer on the same core."""
    rates, latencies, busy = [], [], []
    for _ in range(ROUNDS):
        with start() as broker:
            probe = Probe(broker.address)
            keyed, neighbour = probe.topic("keyed", configs={"segment.bytes": str(64 * MIB)}), probe.topic("neighbour")
            fill(broker, keyed)
            # The records are still on their way from the journal to their segments.
            time.sleep(3)
            end = time.monotonic() + 2
            alone = neighbour_p99(probe, neighbour, lambda: compactions(broker) or time.monotonic() > end)
            probe.alter(None, TOPIC, keyed.name, ("cleanup.policy", 0, "compact"))
            wait_until("compaction begins", lambda: compactor_bytes(broker)[0])
            began = time.monotonic()
            latencies.append((neighbour_p99(probe, neighbour, lambda: compactions(broker)), alone))
            seconds, (read, written) = time.monotonic() - began, compactor_bytes(broker)
            busy.append(cpu(broker.process.pid, "rapidmq-compact") / seconds * 100)
            # The device reads the log once, however often the compaction did.
            read = min(read, RECORDS * RECORD_BYTES)
            rates.append([read / 1e6 / taken for taken in (seconds, device_seconds(broker.data.parent / "ruler", read, written))])
    compare("K3", "rate", rates, ("compaction", "device"), "MB/s")
    compare("K3", "p99 of the neighbour", latencies, ("during", "before"), "ms")
    say("K3", "CPU of the compaction thread", busy, "%")


if __name__ == "__main__":
    FIGURES = {"K1": k1, "K2": k2, "K3": k3}
    if set(sys.argv[1:]) - set(FIGURES):
        sys.exit(f"the figures are {', '.join(FIGURES)}")
    for figure in sys.argv[1:] or FIGURES:
        FIGURES[figure]()
