#!/usr/bin/env python3
"""Many timers under load: how late each arrives, and whether any is lost or repeated (docs/delays.md#precision).

    TEST_BIN=target/release/rapidmq .venv/bin/python perf/timers.py --timers 1000000 --seconds 600 --kill

The timers are due in random order, which is the worst case. The lateness includes the write of the copy and the fetch.
"""

import argparse
import array
import json
import multiprocessing
import pathlib
import random
import sys
import tempfile
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/blackbox"))
from broker import Broker  # noqa: E402

LIMITS_MS = (1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 5000)
RECONNECT = {"reconnect.backoff.ms": 10, "reconnect.backoff.max.ms": 50, "log_level": 0}


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--timers", type=int, default=1_000_000)
    parser.add_argument("--seconds", type=float, default=600, help="the span in which the timers are due")
    parser.add_argument("--lead", type=float, default=60, help="seconds for writing them, before the first is due")
    parser.add_argument("--bytes", type=int, default=100, help="of each value")
    parser.add_argument("--batch", type=int, default=100, help="records per produced batch")
    parser.add_argument("--partitions", type=int, default=4)
    parser.add_argument("--load", type=int, default=10_000, help="ordinary records a second, into another topic")
    parser.add_argument("--kill", action="store_true", help="kill -9 the broker in the middle")
    parser.add_argument("--dir", help="where the data directory is made")
    return parser.parse_args()


def resident_mib(broker):
    status = pathlib.Path(f"/proc/{broker.process.pid}/status").read_text()
    return int(status.split("VmRSS:")[1].split()[0]) // 1024


def load(address, rate):
    producer, start, sent = Producer({"bootstrap.servers": address, "queue.buffering.max.messages": 0, **RECONNECT}), time.monotonic(), 0
    while True:
        for _ in range(int((time.monotonic() - start) * rate) - sent):
            producer.produce("load", b"x" * 100)
            sent += 1
        producer.poll(0.002)


def write(address, wanted, first_ms):
    failures = []
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "batch.num.messages": wanted.batch,
                         "delivery.report.only.error": True, "on_delivery": lambda error, _: failures.append(error)})
    for number in range(wanted.timers):
        due = first_ms + random.randrange(int(wanted.seconds * 1000))
        producer.produce("timers", f"{number} {due} ".ljust(wanted.bytes), headers={"rmq-deliver-at": str(due)})
        while len(producer) > 50_000:
            producer.poll(0.01)
    producer.flush()
    assert not failures, failures[0]
    assert time.time() * 1000 < first_ms, "the timers were not written in time; raise --lead"


def watch(broker, wanted, first_ms):
    """Copies per timer, (due, arrival) of each copy, and the span of the outage."""
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "none", "enable.auto.commit": False,
                         "fetch.error.backoff.ms": 10, "fetch.queue.backoff.ms": 1, **RECONNECT})
    consumer.assign([TopicPartition("timers", number, OFFSET_BEGINNING) for number in range(wanted.partitions)])
    copies, times, outage = array.array("I", bytes(4 * wanted.timers)), [], None
    heard = first_ms / 1000 + wanted.seconds
    while time.time() < heard + 3:
        if wanted.kill and not outage and time.time() > first_ms / 1000 + wanted.seconds / 2:
            killed = time.time()
            broker.kill()
            broker.start()
            outage = (killed * 1000, time.time() * 1000)
            heard = max(heard, time.time())
        message = consumer.poll(0.05)
        if message is not None and not message.error():
            now = time.time()
            number, due = message.value().split()
            copies[int(number)] += 1
            times.append((int(due), now * 1000))
            heard = max(heard, now)
    consumer.close()
    return copies, times, outage


def summary(errors):
    errors = sorted(errors) or [0]
    return {"copies": len(errors), "least_ms": round(errors[0], 1), "p50_ms": round(errors[len(errors) // 2], 1),
            "p99_ms": round(errors[len(errors) * 99 // 100], 1), "worst_ms": round(errors[-1], 1),
            "up_to_ms": {limit: sum(error <= limit for error in errors) for limit in LIMITS_MS}}


def main():
    wanted = arguments()
    with tempfile.TemporaryDirectory(dir=wanted.dir) as home, Broker(pathlib.Path(home) / "data") as broker:
        for topic, more in (("timers", ("--config", "rapidmq.headers.enable=true")), ("load", ())):
            done = broker.cli("topic", "create", topic, "--partitions", str(wanted.partitions), *more)
            assert done.returncode == 0, done.stderr
        multiprocessing.get_context("spawn").Process(target=load, args=(broker.address, wanted.load), daemon=True).start()
        first_ms, empty = int((time.time() + wanted.lead) * 1000), resident_mib(broker)
        write(broker.address, wanted, first_ms)
        result = {"resident_mib_with_caches": {"empty": empty, "all_waiting": resident_mib(broker)}}
        copies, times, outage = watch(broker, wanted, first_ms)
    killed, back = outage or (float("inf"), float("inf"))
    result |= {"lost": copies.count(0), "twice": sum(count > 1 for count in copies)}
    result["error"] = summary(came - due for due, came in times if came < killed)
    if outage:
        result["restart_ms"] = round(back - killed)
        result["beyond_the_restart"] = summary(came - max(due, back) for due, came in times if came >= back)
    print(json.dumps(result))
    return int(result["lost"] + result["twice"] > 0 or any(came < due for due, came in times))


if __name__ == "__main__":
    sys.exit(main())
