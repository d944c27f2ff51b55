"""What the tests of game days share: a cluster under load, and the steps of a fault."""

import contextlib
import json

from broker import wait_until
from cluster import Cluster
from test_cluster_moves import PARTITIONS
from test_http_api import Http

FLAGS = ["--set", "group.offsets-partitions=2", "--set", "console.name=trading-fra"]
FAULTS = "/v1/game-day/faults"


@contextlib.contextmanager
def trio(home):
    """Three brokers with the topic `orders`."""
    with Cluster(home, flags=FLAGS) as cluster:
        cluster.create("orders", PARTITIONS)
        settle(cluster)
        yield cluster


def status(node):
    return Http(node.http).get("/v1/cluster/status")


def settle(cluster):
    """Waits until no broker sees a problem, and the preferred replicas lead."""
    wait_until("no broker sees a problem", lambda: not any(status(node)["problems"] for node in cluster.nodes), 90, 0.2)
    assert cluster.nodes[0].cluster("elect").returncode == 0


def play(node, *args):
    """Runs a verb of `rapidmq cluster game-day`, and returns its JSON."""
    done = node.cluster("game-day", *map(str, args), "-o", "json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def newest(node):
    return Http(node.http).get("/v1/game-day")["runs"][0]


def await_newest(node, key):
    """Waits until the newest fault has a time."""
    wait_until(f"the fault has {key}", lambda: newest(node)[key] is not None, 90, 0.1)
    return newest(node)


def await_return(node):
    """Waits for a broker that a game day has killed. It has new ports, because the tests let the system choose them."""
    node.wait_ready()
    assert json.loads(node.ready.read_text())["pid"] == node.process.pid
