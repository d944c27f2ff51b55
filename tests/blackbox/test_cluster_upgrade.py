"""A rolling upgrade on real brokers. A debug build plays the next release when TEST_NEXT_RELEASE is set (ADR-0046)."""

import hashlib
import re
import subprocess

import pytest

from broker import binary, wait_until
from clients import kafka_tool
from cluster import Cluster, Loopback, Node
from test_cluster_moves import PARTITIONS, Load, refused, run
from test_http_logins import secured


def install(node, is_next):
    node.inside = lambda *command: ("env", "TEST_NEXT_RELEASE=1", *command) if is_next else command


def restart(cluster, node, is_next):
    node.stop()
    install(node, is_next)
    node.start()
    cluster.wait_in_sync("orders")


def failed_start(node, *flags):
    """Starts a broker that must not serve; returns what it said."""
    command = [binary(), "serve", "--data-dir", node.data, "--kafka-listen", node.listen, "--set", "storage.ballast=0", *flags]
    done = subprocess.run(node.inside(*command), capture_output=True, text=True, timeout=30)
    assert done.returncode == 1 and "why: " in done.stderr and "fix: " in done.stderr, done
    return done.stderr


def contents(directory):
    return {path: hashlib.sha1(path.read_bytes()).digest() for path in directory.rglob("*") if path.is_file()}


@pytest.fixture
def needs_rehearsal(tmp_path):
    """Also shows that a new cluster starts at the highest level of its release."""
    node = Node(tmp_path / "fresh", Loopback(9), 1, [])
    install(node, True)
    with node:
        view = run(node, "upgrade")
    if "/debug/" not in binary():
        assert view["level"] == 1, "a release build has no switch"
        pytest.skip("only a debug build plays the next release")
    assert view["level"] == 2


def test_the_next_release_replaces_this_one_under_load_with_a_crash_and_a_step_back(tmp_path, needs_rehearsal):
    with Cluster(tmp_path, flags=["--set", "group.offsets-partitions=2"]) as cluster:
        first, second, third = cluster.nodes
        cluster.create("orders", PARTITIONS)

        def features(*args):
            return kafka_tool("FeatureCommand", "--bootstrap-server", first.address, *args)

        with Load(cluster, "orders"):
            restart(cluster, first, is_next=True)
            restart(cluster, second, is_next=True)
            assert [one["highest_level"] for one in run(second, "upgrade")["items"]] == [2, 2, 1]
            for node in (first, third):
                assert "broker 3 supports only feature level 1" in refused(node, "upgrade", "--yes")

            second.kill()
            install(second, is_next=False)
            second.start()
            cluster.wait_in_sync("orders")
            assert "broker(s) 2, 3" in first.cluster("upgrade").stdout
            restart(cluster, third, is_next=True)
            restart(cluster, second, is_next=True)
            assert (view := run(third, "upgrade"))["level"] == 1 and view["items"][2]["release"].endswith("+rehearsal")

            # The third broker misses the raise, so only its peers can refuse its old release.
            third.kill()
            code, out = features("upgrade", "--feature", "rapidmq.version=2")
            assert code == 0, out
            install(third, is_next=False)
            assert "is too old" in failed_start(third)
            install(third, is_next=True)
            third.start()
            cluster.wait_in_sync("orders")
            assert run(third, "upgrade", "--yes")["level"] == 2
            assert "cannot be lowered" in refused(third, "upgrade", "--to", "1", "--yes")

            second.stop()
            before = contents(second.data)
            install(second, is_next=False)
            assert "is too old" in failed_start(second) and contents(second.data) == before
            install(second, is_next=True)
            second.start()

            token = first.invite()
            cluster.nodes.append(fourth := Node(tmp_path / "node-4", Loopback(4), 1, first.flags))
            assert "too old" in failed_start(fourth, "--join", token)
            assert len(run(first, "upgrade")["items"]) == 3
            install(fourth, is_next=True)
            fourth.join(token)
            code, out = features("describe")
            assert re.search(r"rapidmq\.version\s+SupportedMinVersion: 1\s+SupportedMaxVersion: 2\s+FinalizedVersionLevel: 2", out), out


def test_a_raise_needs_the_right_to_alter_the_cluster_and_is_audited(tmp_path):
    with secured(tmp_path) as admin:
        operator = admin.user("olga", "operator")
        assert operator.get("/v1/cluster/level")["level"] == 1
        assert operator.problem("POST", "/v1/cluster/level", {"level": 1}) == "RMQ-6003"
        for level in (0, 2):
            assert admin.problem("POST", "/v1/cluster/level", {"level": level}) == "RMQ-7060"

        def results():
            return {one["result"] for one in admin.get("/v1/audit?q=RAISE_FEATURE_LEVEL")["items"]}
        wait_until("the attempt and its failure are in the audit log", lambda: results() >= {"allowed", "failed"})
