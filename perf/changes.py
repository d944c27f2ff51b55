"""Measures what changes of a cluster cost its clients (C1 to C3 of docs/performance-method.md#changes-of-a-cluster).

Needs the release builds of `rapidmq` and `rapidmq-perf`, `scripts/setup`, Go, and 4 GiB of disk. TEST_BIN names another broker.
"""

import argparse
import contextlib
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

from gateway import ROOT, ROUNDS  # It also makes the modules below importable.
from replication import BULK, MANY, MIB, compare, generate, load, p99, prepare, rapidmq, rest, spread

sys.path += [str(ROOT / "tests/soak"), str(ROOT / "tests/powercut")]

from batches import batch, record  # noqa: E402
from broker import wait_until  # noqa: E402
from cluster import Loopback, Node  # noqa: E402
from connection import Connection  # noqa: E402
from scene import Scene  # noqa: E402
from workload import PROGRAMS, Workload  # noqa: E402

# Each client writes to its three partitions in turn, so no pause is shorter than three of these.
INTERVAL_MS = 4
FEW = 10


def restart(scene, role, ending):
    """The pause of each client, from the signal until the node is in sync again."""
    node, began = scene.node(role), time.monotonic()
    node.process.send_signal(ending)
    node.process.wait()
    node.start()
    scene.cluster.wait_in_sync()
    scene.load.wait_for_writes()
    pauses = {name: journal.pause_since(began) * 1000 for name, journal in scene.load.journals.items()}
    scene.settle()
    return pauses


def c1(home, plan):
    subprocess.run(["go", "build", "-C", ROOT / "tests/compat/go", "-buildvcs=false", "-o", *PROGRAMS["franz-go"], "./history"], check=True)
    sides = {"in order": signal.SIGTERM, "kill -9": signal.SIGKILL}
    with rapidmq(home) as cluster, Workload(cluster, interval_ms=INTERVAL_MS) as workload:
        scene = Scene(cluster, workload)
        workload.wait_for_progress()
        roles = [("leader", "controller")[number % 2] for number in range(plan.rounds)]
        rounds = [{side: restart(scene, role, ending) for side, ending in sides.items()} for role in roles]
        workload.judge()
    for client in PROGRAMS:
        compare(f"C1 pause of {client}, ms", {side: [one[side][client] for one in rounds] for side in sides}, at_most=0.5)


def create_led_by_last(cluster, count):
    """The other two nodes take turns at being the successor."""
    first, second, last = (node.id for node in cluster.nodes)
    assignments = [{"partition_index": index, "broker_ids": [last, second, first] if index % 2 else [last, first, second]}
                   for index in range(count)]
    wanted = {"name": "led", "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
    created = cluster.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"][0]
    assert created["error_code"] == 0, created


def fail_over(cluster, count):
    """Milliseconds from the kill until ten partitions, from the first to the last, have committed a record under their new leaders."""
    *survivors, victim = cluster.nodes
    cluster.wait_in_sync("led")
    cluster.ask("ElectLeaders", election_type=0, topic_partitions=None, timeout_ms=30_000)
    wait_until("the last node leads all", lambda: all(part["leader_id"] == victim.id for part in cluster.partitions("led", victim)), 60, 0.2)
    time.sleep(1)  # The followers subscribe, and the leaders come to rest.
    # A core starts its leaderships in one step, and its followers subscribe in order. So the last partition speaks for all.
    sample = {index * (count - 1) // (FEW - 1) for index in range(FEW)}
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(contextlib.closing(Connection.to(node.address))) for node in survivors]

        def commit():
            for parity, connection in enumerate(connections):
                data = [{"index": index, "records": batch(record(0, b"x"))} for index in sample if index % 2 == parity]
                connection.send("Produce", 9, acks=-1, timeout_ms=30_000, topic_data=[{"name": "led", "partition_data": data}])
            parts = [part for one in connections for topic in one.receive()["responses"] for part in topic["partition_responses"]]
            sample.difference_update(part["index"] for part in parts if part["error_code"] == 0)
            return not sample

        assert not commit()
        began = time.monotonic()
        victim.process.kill()
        wait_until("the partitions are led again", commit, 60, 0.001)
        took = time.monotonic() - began
    assert all(part["leader_id"] == survivors[index % 2].id for index, part in enumerate(cluster.partitions("led")))
    victim.process.wait()
    victim.start()
    cluster.wait_in_sync("led")
    return took * 1000


def c2(home, plan):
    with rapidmq(home / "many") as many, rapidmq(home / "few") as few:
        clusters = {plan.partitions: many, FEW: few}
        for count, cluster in clusters.items():
            create_led_by_last(cluster, count)
        rounds = [{count: fail_over(cluster, count) for count, cluster in clusters.items()} for _ in range(plan.rounds)]
    compare("C2 led again, ms", {f"{count:,} partitions": [one[count] for one in rounds] for count in clusters}, at_most=3)


def c3(home, plan):
    sides, rates, bulk = {"during a move": [], "without": []}, [], BULK | {"topic": "bulk"}
    with rapidmq(home) as cluster:
        address, first = prepare(cluster, MANY, bulk), cluster.nodes[0]
        cluster.nodes.append(Node(home / "rapidmq/node-4", Loopback(4), 1, first.flags))
        cluster.nodes[-1].join(first.invite())
        held = 0
        while held < plan.throttle * plan.seconds:
            held += generate(address, bulk, 0.1)["books"]["held"] * 1024 / MIB

        def reassign(*args):
            done = first.cluster("reassign", *args, "-o", "json")
            assert done.returncode == 0, done.stderr
            return json.loads(done.stdout)

        def is_moving():
            return cluster.ask("ListPartitionReassignments", topics=None, timeout_ms=30_000)["topics"]

        for _ in range(plan.rounds):
            rest(held)
            # One of the three replicas of each partition goes to the node that has none.
            brokers, targets = {node.id for node in cluster.nodes}, []
            for part in cluster.partitions("bulk"):
                target = [*part["replica_nodes"][:2], *brokers.difference(part["replica_nodes"])]
                targets.append(f"bulk/{part['partition_index']}={','.join(map(str, target))}")
            began, reports = time.monotonic(), []
            reassign(*targets, "--throttle", f"{plan.throttle}MiB", "--yes")
            # The end of a move is not known in advance, so both sides consist of equally many short runs.
            wait_until("the move has ended", lambda: reports.append(load(address, MANY, 0.5)) or not is_moving(), 120, 0)
            rates.append(held / (time.monotonic() - began))
            sides["during a move"].append(p99(reports))
            rest(held)
            sides["without"].append(p99([load(address, MANY, 0.5) for _ in reports]))
    compare("C3 p99, us", sides, at_most=1.3)
    print(f"C3 move of {held:,.0f} MiB with a throttle of {plan.throttle} MiB/s, MiB/s: {spread(rates)}", flush=True)


def main():
    figures = {figure.__name__: figure for figure in (c1, c2, c3)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("figures", nargs="*", type=str.lower, help="any of c1 c2 c3; all by default")
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--partitions", type=int, default=10_000, help="the partitions that the dead node of C2 leads")
    parser.add_argument("--throttle", type=int, default=32, help="MiB/s of the move of C3")
    parser.add_argument("--directory", default=ROOT / "target", help="where the nodes keep their data; target/ by default")
    plan = parser.parse_args()
    if set(plan.figures) - set(figures):
        parser.error(f"the figures are {', '.join(figures)}")
    if plan.partitions <= FEW or plan.throttle < 1:
        parser.error(f"--partitions must be above {FEW}, and --throttle at least 1")
    plan.rounds, plan.seconds = (1, 1) if plan.smoke else (ROUNDS, 6)
    for name in plan.figures or figures:
        with tempfile.TemporaryDirectory(dir=plan.directory) as home:
            figures[name](pathlib.Path(home), plan)


if __name__ == "__main__":
    main()
