"""Measures three nodes on this machine (R1 to R4 of docs/performance-method.md#three-nodes).

Needs `cargo build --release -p rapidmq -p rapidmq-perf`, `scripts/setup`, and 12 GiB of disk.
"""

import argparse
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time

from gateway import ROOT, ROUNDS  # It also makes the modules below importable.

sys.path += [str(ROOT / "tests/cluster"), str(ROOT / "tests/wire")]

from apache_cluster import ApacheCluster  # noqa: E402
from broker import binary, wait_until  # noqa: E402
from cluster import Cluster  # noqa: E402

MIB = 1 << 20
STRICT = {"min.insync.replicas": 2}
ONE = {"topic": "one", "partitions": 1, "connections": 1}
MANY = {"topic": "many", "partitions": 64, "connections": 64}
BULK = {"partitions": 6, "connections": 6, "batch-records": 512, "depth": 2}
# A catch-up that takes longer is a failure, not a figure.
CATCH_UP_SECONDS_MAX = 120
# A disk absorbs a burst and then stalls while it empties its cache. Each side starts after a rest of a second for so many MiB.
REST_MIB_PER_S = 100


def spread(values):
    low, middle, high = (f"{value:,.{0 if value >= 100 else 2}f}" for value in (min(values), statistics.median(values), max(values)))
    return f"{middle} ({low} to {high})"


def compare(what, sides, at_least=0, at_most=float("inf")):
    """Prints two sides, and the ratio of each round with its goal."""
    ratios = [ours / theirs for ours, theirs in zip(*sides.values())]
    goal = f"at least {at_least:.2f}" if at_least else f"at most {at_most:.2f}"
    verdict = "reached" if at_least <= statistics.median(ratios) <= at_most else "MISSED"
    figures = "; ".join(f"{side} {spread(values)}" for side, values in sides.items())
    print(f"{what}: {figures}; ratio {spread(ratios)} in {len(ratios)} rounds, goal {goal}: {verdict}", flush=True)


def generate(address, fields, seconds, warmup=0.0):
    """The report of one run. It fails if an acknowledged record is missing."""
    fields = fields | {"duration-ms": round(seconds * 1000), "warmup-ms": round(warmup * 1000)}
    with tempfile.NamedTemporaryFile() as file:
        settings = [f"--set={key} = {json.dumps(value)}" for key, value in fields.items()]
        subprocess.run([f"{binary()}-perf", "load", "-b", address, "-o", file.name, *settings], check=True, stdout=subprocess.DEVNULL)
        return json.load(file)


def load(address, fields, seconds, warmup=0.0):
    """The report of a measured run, in which every request must be acknowledged."""
    report = generate(address, fields, seconds, warmup)
    assert not report["refused"] and not report["unanswered"], (fields, report["refused"], report["unanswered"])
    return report


def p99(reports):
    """The p99 of several runs together, in us."""
    buckets = sorted(bucket for report in reports if report["response"] for bucket in report["response"]["histogram"])
    left = sum(count for _, count in buckets) * 0.99
    return next(ns for ns, count in buckets if (left := left - count) <= 0) / 1000


@contextlib.contextmanager
def ruler(home, *followers):
    command = [f"{binary()}-perf", "ruler", "durable", "--directory", home, *(f"--follower={one}" for one in followers)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process.stdout.readline().strip()
        finally:
            process.kill()


def rapidmq(home):
    return Cluster(home / "rapidmq", cores=(1, 1, 1))


def prepare(cluster, *loads):
    """Creates the topics and returns an address."""
    for fields in loads:
        cluster.create(fields["topic"], fields["partitions"], STRICT)
    return cluster.nodes[0].address


def in_turns(plan, *sides):
    """The reports of each side, which is an address and a load."""
    return zip(*([load(*side, plan.seconds, 0.3) for side in sides] for _ in range(plan.rounds)))


def p50s(reports):
    return [report["response"]["p50-us"] for report in reports]


def r1(home, plan):
    with rapidmq(home) as cluster, ruler(home) as second, ruler(home) as third, ruler(home, second, third) as first:
        ours, bare = in_turns(plan, (prepare(cluster, ONE), ONE), (first, ONE | {"ruler": True}))
    compare("R1 p50, us", {"RapidMQ": p50s(ours), "ruler": p50s(bare)}, at_most=1.5)


def r2(home, plan):
    with ApacheCluster(home / "kafka", {"log.flush.interval.messages": 1}) as kafka:
        theirs = prepare(kafka, ONE, MANY)
        # The JVMs compile meanwhile.
        for fields in (MANY, ONE):
            generate(theirs, fields, 10 * plan.seconds)
        with rapidmq(home) as cluster:
            sides = {"RapidMQ": prepare(cluster, ONE, MANY), "Kafka": theirs}
            one, many = (list(in_turns(plan, *((address, fields) for address in sides.values()))) for fields in (ONE, MANY))
    compare("R2 p50, us", dict(zip(sides, map(p50s, one))), at_most=1 / 3)
    compare("R2 requests/s", {side: [run["requests-per-s"] for run in runs] for side, runs in zip(sides, many)}, at_least=4)


def catch_up(cluster, mebibytes, meanwhile):
    """Lets the last node miss at least so much. Returns the MiB/s of its catch-up, and the results of `meanwhile` during it."""
    node, fields = cluster.nodes[-1], BULK | {"topic": f"missed-{time.monotonic_ns()}"}
    address = prepare(cluster, fields)

    def in_sync():
        return [node.id in part["isr_nodes"] for part in cluster.partitions(fields["topic"])]

    node.kill()
    wait_until("the node has left the in-sync replicas", lambda: not any(in_sync()))
    missed, results = 0, []
    while missed < mebibytes:
        missed += generate(address, fields, 0.25)["books"]["held"] * 1024 / MIB
    rest(mebibytes)
    began = time.monotonic()
    node.spawn()
    wait_until("the node has caught up", lambda: results.append(meanwhile()) or all(in_sync()), CATCH_UP_SECONDS_MAX, 0)
    rate = missed / (time.monotonic() - began)
    node.wait_ready()
    cluster.wait_in_sync()
    cluster.ask("DeleteTopics", topics=[{"name": fields["topic"]}], timeout_ms=30_000)
    rest(mebibytes)
    return rate, results


def rest(mebibytes):
    """Keeps earlier writes and the removal of files from slowing the next run."""
    os.sync()
    time.sleep(mebibytes / REST_MIB_PER_S)


def copy(source, target, mebibytes, flag):
    """MiB/s of a durable copy."""
    began = time.monotonic()
    subprocess.run(["dd", f"if={source}", f"of={target}", "bs=4M", f"count={mebibytes // 4}", f"iflag={flag}", "oflag=direct",
                    "conv=fsync", "status=none"], check=True)
    return mebibytes / (time.monotonic() - began)


def r3(home, plan):
    sides = {"catch-up": [], "copy": []}
    copy("/dev/urandom", home / "original", plan.mebibytes, "fullblock")
    rest(plan.mebibytes)
    with rapidmq(home) as cluster:
        for _ in range(plan.rounds):
            sides["copy"].append(copy(home / "original", home / "copy", plan.mebibytes, "direct"))
            (home / "copy").unlink()
            sides["catch-up"].append(catch_up(cluster, plan.mebibytes, lambda: time.sleep(0.05))[0])
    compare("R3 MiB/s", sides, at_least=0.5)


def r4(home, plan):
    sides, rates = {"during a catch-up": [], "in sync": []}, []
    with rapidmq(home) as cluster:
        address = prepare(cluster, MANY)
        for _ in range(plan.rounds):
            # The end of a catch-up is not known in advance, so both sides consist of equally many short runs.
            rate, reports = catch_up(cluster, plan.mebibytes // 4, lambda: load(address, MANY, 0.5))
            rates.append(rate)
            sides["during a catch-up"].append(p99(reports))
            sides["in sync"].append(p99([load(address, MANY, 0.5) for _ in reports]))
    compare("R4 p99, us", sides, at_most=2)
    print(f"R4 catch-up under that load, MiB/s: {spread(rates)}", flush=True)


def main():
    figures = {figure.__name__: figure for figure in (r1, r2, r3, r4)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("figures", nargs="*", type=str.lower, help="any of r1 r2 r3 r4; all by default")
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--directory", default=ROOT / "target", help="where the nodes keep their data; target/ by default")
    plan = parser.parse_args()
    if set(plan.figures) - set(figures):
        parser.error(f"the figures are {', '.join(figures)}")
    plan.rounds, plan.seconds, plan.mebibytes = (1, 0.3, 32) if plan.smoke else (ROUNDS, 2, 2048)
    for name in plan.figures or figures:
        with tempfile.TemporaryDirectory(dir=plan.directory) as home:
            figures[name](pathlib.Path(home), plan)


if __name__ == "__main__":
    main()
