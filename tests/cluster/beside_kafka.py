"""Strikes RapidMQ and Apache Kafka with the same faults under the same clients. Prints one JSON line per system and fault."""

import argparse
import collections
import functools
import json
import pathlib
import statistics
import tempfile
import time

import conftest  # noqa: F401
from apache_cluster import ApacheCluster
from scene import rapidmq, staged

SYSTEMS = {
    "rapidmq": rapidmq,
    "kafka": ApacheCluster,
    "kafka-min-isr-2": functools.partial(ApacheCluster, settings={"min.insync.replicas": 2}),
}
# Clients can go on during these faults.
SURVIVABLE = {
    "kill": lambda scene, node: scene.killed(node),
    "stop": lambda scene, node: scene.stopped(node),
    "cut": lambda scene, node: scene.cut(node),
    "cut-one-way": lambda scene, node: scene.cut(node, "to"),
    "wipe": lambda scene, node: scene.wiped(node),
    "slow-disk": lambda scene, node: scene.slowed(node, 3),
}
FAULTS = [*SURVIVABLE, "kill-two", "power-cut"]
# A fault ends after this time, even if the clients have not recovered.
FAULT_SECONDS_MAX = 20


def strike(scene, fault, number):
    """One round; every second one strikes the controller. Returns the pause of each client."""
    node = scene.node("controller" if number % 2 else "leader")
    journals, began = scene.load.journals, time.monotonic()

    def pauses():
        return {name: round(journal.pause_since(began), 3) for name, journal in journals.items()}

    if fault in SURVIVABLE:
        with SURVIVABLE[fault](scene, node):
            struck = time.monotonic()
            while time.monotonic() < struck + FAULT_SECONDS_MAX:
                if all(journal.has_written_since(struck) for journal in journals.values()):
                    return pauses()
                time.sleep(0.1)
    elif fault == "kill-two":
        with scene.killed(*scene.others(node)):
            pass
    else:
        scene.cut_power(number)
        # A producer whose records were lost may give up, so this fault has no pause.
        return {}
    return pauses()


def measure(system, faults, rounds):
    """The faults follow each other in one cluster. Anomalies are counted over all of them."""
    has_disks = not {"slow-disk", "power-cut"}.isdisjoint(faults)
    with tempfile.TemporaryDirectory() as home, staged(pathlib.Path(home), SYSTEMS[system], has_disks=has_disks) as scene:
        for fault in faults:
            results = [strike(scene, fault, number) for number in range(rounds)]
            pauses = {name: [result[name] for result in results] for name in results[0]}
            summary = {name: {"median": round(statistics.median(each), 3), "worst": max(each), "all": each} for name, each in pauses.items()}
            yield {"fault": fault, "pause_seconds": summary}
        scene.load.kill()
        counts = collections.Counter()
        for topic, journal in scene.load.journals.items():
            counts.update(journal.count(scene.load.log(topic)))
        yield {"faults": faults, **counts}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=["kill", "stop", "cut"])
    parser.add_argument("--rounds", type=int, default=20)
    options = parser.parse_args()
    for system in options.systems:
        for result in measure(system, options.faults, options.rounds):
            print(json.dumps({"system": system, "rounds": options.rounds} | result), flush=True)


if __name__ == "__main__":
    main()
