"""Both I/O drivers side by side, as the table in docs/performance.md: .venv/bin/python perf/drivers.py

Needs `cargo build --release` or TEST_BIN, two CPUs and 4 GB under target/. It takes about two minutes. The broker has one core and runs with
all its threads on CPU 0, and the client runs on CPU 1. The drivers take turns; a cell gives the median of five rounds and their range.
"""

import collections
import statistics

from gateway import ROUNDS
from tls import DISK, bench, rapidmq, throughput

DRIVERS = ("io-uring", "epoll")


def measure(driver):
    """One round on a new broker."""
    with rapidmq(DISK, "--set", f"io.driver={driver}") as broker:
        def produce(topic, *load):
            return bench(broker.access, "produce", "-t", topic, *load, "-d", "1s", "--warmup", "300ms")

        durable = produce("durable")["response"]
        yield "durable produce, one request at a time, p50 in us", durable["p50-us"]
        yield "the same, p99 in us", durable["p99-us"]
        yield "the same with durability `memory`, p50 in us", produce("memory", "--durability", "memory")["response"]["p50-us"]
        yield "durable produce, 64 connections, requests/s", produce("many", "-c", 64, "-p", 64)["records-per-s"]
        yield "durable produce, 4 connections with 64 in flight each, requests/s", produce("deep", "-c", 4, "--depth", 64)["records-per-s"]
        rates = throughput(broker.access, broker.process)
        yield "durable produce, batches of 256 KiB, MB/s", rates["produce"]
        yield "fetch of those batches, MB/s", rates["fetch"]


def main():
    figures = collections.defaultdict(lambda: {driver: [] for driver in DRIVERS})
    for turn in range(ROUNDS):
        # The device may still be busy with the files of the previous broker, so neither driver always comes second.
        for driver in DRIVERS[::-1] if turn % 2 else DRIVERS:
            for what, value in measure(driver):
                figures[what][driver].append(value)
    print("| load | io-uring | epoll | epoll / io-uring |\n| --- | ---: | ---: | ---: |")
    for what, sides in figures.items():
        cells = [f"{statistics.median(values):,.0f} ({min(values):,.0f} to {max(values):,.0f})" for values in sides.values()]
        ring, epoll = map(statistics.median, sides.values())
        print(f"| {what} | {' | '.join(cells)} | {epoll / ring:.2f} |")


if __name__ == "__main__":
    main()
