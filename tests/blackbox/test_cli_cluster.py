"""Our own clients against three nodes, of which they are given only one."""

import contextlib
import json
import signal
import subprocess

import pytest

from broker import Broker, binary, wait_until
from cluster import Cluster
from mirroring import Mirror, Side

# `produce` sends a batch when it has so many lines.
BATCH = 1_000


@pytest.fixture(scope="module")
def formed(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cli")) as running:
        yield running


@pytest.fixture
def cluster(formed):
    formed.start(*(node for node in formed.nodes if node not in formed.running()))
    formed.wait_in_sync("__consumer_offsets")
    return formed


@contextlib.contextmanager
def started(node, *args):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([binary(), *map(str, args), "-b", node.address], text=True, **pipes) as process:
        try:
            yield process
        finally:
            process.kill()


def finish(process, stdin=None):
    out, errors = process.communicate(stdin, timeout=120)
    assert process.returncode == 0, errors
    return out


def run(node, *args):
    with started(node, *args) as process:
        return finish(process)


def query(node, *args):
    return json.loads(run(node, *args, "--output", "json"))


def lines(batch):
    return "".join(f"{batch}.{number}\n" for number in range(BATCH))


def feed(producer, batch):
    producer.stdin.write(lines(batch))
    producer.stdin.flush()


def test_every_node_serves_as_bootstrap_for_every_verb(cluster):
    cluster.create("spread", 3)
    producer = Side(cluster.bootstrap).transactional("shop")
    for number, node in enumerate(cluster.nodes):
        run(node, "produce", "spread", number, "-p", 1)
        run(node, "group", "reset-offsets", "billing", "--topic", "spread", "--to", "end")
        assert [row["group"] for row in query(node, "group", "list")] == ["billing"]
        assert [row[2] for row in query(node, "group", "describe", "billing")["offsets"]] == [0, number + 1, 0]
        assert [row["end"] for row in query(node, "topic", "describe", "spread")["partitions"]] == [0, number + 1, 0]
        assert run(node, "consume", "spread", "-o", "-1", "-e") == f"{number}\n"
        assert query(node, "txn", "describe", "shop")["state"] == "Empty"
        run(node, "group", "delete", "billing")
    producer.begin_transaction()
    assert Side(cluster.bootstrap).write("spread", "x", producer) == []
    coordinator = cluster.coordinator("shop", is_transaction=True)
    other = next(node for node in cluster.nodes if node is not coordinator)
    assert [row["state"] for row in query(other, "txn", "list")] == ["Ongoing"]
    run(other, "txn", "abort", "shop")
    assert query(other, "txn", "list", "--open") == []
    assert query(other, "bench", "e2e", "-t", "spread", "-d", "100ms", "--warmup", "0s")["books"]["verdict"] == "equal"


def test_produce_consume_and_a_mirror_outlive_their_bootstrap_node_without_a_duplicate(cluster, tmp_path):
    cluster.create("orders")
    leader = cluster.leader("orders")
    follower = next(node for node in cluster.nodes if node not in (leader, cluster.controller()))

    def has_appended(batches):
        answer = cluster.ask("DescribeProducers", leader, topics=[{"name": "orders", "partition_indexes": [0]}])
        return [one["last_sequence"] for one in answer["topics"][0]["partitions"][0]["active_producers"]] == [batches * BATCH - 1]

    with (Broker(tmp_path / "copy", cores=1) as copy, started(leader, "produce", "orders") as producer,
          started(leader, "consume", "orders", "-o", "start", "-n", 3 * BATCH) as consumer):
        mirror = Mirror(copy)
        feed(producer, 0)
        wait_until("the first batch is appended", lambda: has_appended(1))
        assert consumer.stdout.read(len(lines(0))) == lines(0)
        mirror.create(leader.address, "--topics", "orders")
        mirror.copied("orders", BATCH)
        # The stopped follower holds back the acknowledgment, so the producer must repeat a batch that the next leader has.
        follower.process.send_signal(signal.SIGSTOP)
        try:
            feed(producer, 1)
            wait_until("the second batch is appended", lambda: has_appended(2))
            leader.kill()
        finally:
            follower.process.send_signal(signal.SIGCONT)
        finish(producer, lines(2))
        assert finish(consumer) == lines(1) + lines(2)
        mirror.copied("orders", 3 * BATCH)


def test_a_benchmark_starts_over_and_a_group_is_found_after_their_node_dies(cluster):
    cluster.create("load", 3)
    run(cluster.nodes[0], "group", "reset-offsets", "audit", "--topic", "load", "--to", "start")
    victim = cluster.coordinator("audit")
    other = next(node for node in cluster.nodes if node is not victim)

    def written():
        return sum(row["end"] or 0 for row in query(other, "topic", "describe", "load")["partitions"])

    with started(victim, "bench", "produce", "-t", "load", "-r", 100, "-d", "1s", "--warmup", "0s", "--output", "json") as bench:
        wait_until("the benchmark writes", written)
        victim.kill()
        assert [row[2] for row in query(other, "group", "describe", "audit")["offsets"]] == [0, 0, 0]
        report = json.loads(finish(bench))
    assert report["books"]["verdict"] != "lost" and report["refused"] == {}
