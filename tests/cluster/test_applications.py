"""Kafka Streams, mirrors and HTTP writers on three brokers."""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import subprocess
import threading

import pytest

from broker import Broker, binary, wait_until
from cluster import Cluster
from test_http_api import Http, read_all
from test_streams import FLAGS, PATIENCE, Application

pytestmark = pytest.mark.skipif(not os.environ.get("TEST_SOAK"), reason="runs with --soak")


@pytest.fixture
def cluster(tmp_path):
    if os.environ.get("TEST_OWN_NETWORK"):
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with Cluster(tmp_path, flags=FLAGS) as formed:
        yield formed


def test_http_writers_lose_and_repeat_nothing_while_the_other_brokers_die(cluster):
    *victims, door = cluster.nodes
    port, stored, numbers, is_over = Http(door.http), [], itertools.count(), threading.Event()
    for number in range(6):
        assert port.ask("POST", f"/v1/topics/new-{number}/records", "1")[0] == 200
    cluster.create("web", 3)

    def write(partition):
        while not is_over.is_set():
            number = next(numbers)
            status, answer = port.ask("POST", f"/v1/topics/web/records?partition={partition}", str(number))
            assert status == 200 or answer["code"] in ("RMQ-3009", "RMQ-3010"), answer
            if status == 200:
                stored.append(str(number))

    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.ExitStack() as stack:
        stack.callback(is_over.set)
        writers = [pool.submit(write, partition) for partition in range(3)]
        for victim in victims:
            for step in victim.kill, victim.start, cluster.wait_in_sync:
                wanted = len(stored) + 30
                wait_until("records are stored", lambda: len(stored) > wanted)
                step()
    for writer in writers:
        writer.result()
    found = collections.Counter(record["value"]["data"] for record in read_all(port, "web"))
    assert set(found.values()) == {1} and set(stored) <= set(found)
    print(len(stored), "of", next(numbers), "writes were confirmed")


def test_a_cluster_is_mirrored_to_one_broker_saved_there_and_mirrored_back(cluster, tmp_path):
    def run(node, *words):
        done = subprocess.run([binary(), *words, "--http", node.http], capture_output=True, text=True, timeout=PATIENCE, cwd=tmp_path)
        assert done.returncode == 0, done.stderr

    def mirror(source, target):
        run(target, "mirror", "create", "copy", "--from", f"kafka://{source.address}")
        run(target, "mirror", "promote", "copy")
        run(target, "mirror", "verify", "copy")

    node = cluster.nodes[1]
    cluster.create("orders", 3)
    for partition in range(3):
        assert Http(node.http).ask("POST", f"/v1/topics/orders/records?partition={partition}", "1")[0] == 200
    assert Http(node.http).ask("POST", "/v1/groups/billing/offsets", {"offsets": {"orders/0": 1}})[0] == 200
    with Broker(tmp_path / "single") as single:
        mirror(node, single)
        run(single, "backup", "create", "whole")
        assert Http(node.http).ask("DELETE", "/v1/topics/orders")[0] == 204
        mirror(single, node)
    cluster.wait_in_sync("orders")
    node.kill()
    port = Http(cluster.nodes[0].http)
    assert len(read_all(port, "orders")) == 3
    group = wait_until("the group is listed", lambda: port.ask("GET", "/v1/groups/billing")[1].get("partitions"))
    assert [one["committed"] for one in group] == [1]


def test_kafka_streams_counts_exactly_once_while_each_broker_dies(cluster):
    cluster.create("lines", 4)
    cluster.create("counts")
    with contextlib.ExitStack() as stack:
        app = Application(cluster.nodes[0], stack)
        app.start("east")
        app.write(20)
        wait_until("the instance counts", app.is_counted, PATIENCE)
        for node in cluster.nodes:
            cluster.wait_in_sync()
            app.write(100)
            node.kill()
            app.write(20)
            wait_until("the counts catch up", app.is_counted, PATIENCE)
            node.start()
        for node in cluster.nodes:
            wait_until("the group is shown", lambda: Http(node.http).ask("GET", "/v1/groups/words")[1].get("protocol_type") == "streams")
