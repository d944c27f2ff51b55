"""The tests of the newest librdkafka for its share consumer (KIP-932). Those with its mock broker never reach this one."""

from librdkafka import VERSION, prepare, run_once  # noqa: F401

SETTINGS = {"topic.num-partitions": "4", "topic.clamp-replication-factor": "true"}
NUMBERS = [f"0{number}" for number in (*range(170, 182), 184, 185)]


def run(bench, tests, left_out):
    """Runs each by itself, because a failure can end the program; what each did."""
    results = {}
    for number in NUMBERS:
        if number not in left_out:
            done = run_once(bench, tests, TESTS=number)
            results |= {test: result for test, result in done.items() if not test.endswith("_local")}
    return results
