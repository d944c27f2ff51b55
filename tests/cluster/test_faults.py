"""Real nodes, real clients, real faults. The history checker judges each scene; no test judges a duration."""

import contextlib
import os
import random
import signal
import time

import mutator
import pytest
from broker import wait_until
from scene import staged

soak = pytest.mark.skipif(not os.environ.get("TEST_SOAK"), reason="runs with --soak")
needs_disks = pytest.mark.skipif(not os.environ.get("POWERCUT_BIN"), reason="needs root, /dev/fuse and loop devices")


@contextlib.contextmanager
def judged(home, is_damaged=False, **options):
    """Afterwards the histories and the data directories must be sound."""
    with staged(home, **options) as scene:
        yield scene
        scene.load.wait_for_progress()
        scene.load.judge()
        for node in scene.cluster.nodes:
            node.stop()
            code, output = node.check()
            assert code == 0 or is_damaged, output


def test_clients_go_on_while_one_node_is_killed_stopped_cut_off_or_wiped(tmp_path):
    with judged(tmp_path) as scene:
        for fault, role in (scene.killed, "controller"), (scene.stopped, "leader"), (scene.cut, "coordinator"), (scene.wiped, "leader"):
            with fault(scene.node(role)):
                scene.load.wait_for_progress()


@needs_disks
def test_nothing_is_lost_when_all_nodes_lose_power_at_once(tmp_path):
    with judged(tmp_path, has_disks=True) as scene:
        for seed in range(5 if os.environ.get("TEST_SOAK") else 1):
            scene.cut_power(seed)
            scene.settle()


@soak
@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGTERM], ids=["kill", "term"])
def test_clients_go_on_whichever_node_ends(tmp_path, ending):
    with judged(tmp_path) as scene:
        for role in ["leader", "follower", "controller", "coordinator"] * 2:
            with scene.killed(scene.node(role), with_signal=ending):
                scene.load.wait_for_progress()


@soak
@pytest.mark.parametrize("role", ["leader", "controller"])
def test_a_node_that_wakes_up_harms_nothing(tmp_path, role):
    with judged(tmp_path) as scene:
        for seconds in 1, 2, 3, 5, 30:
            with scene.stopped(scene.node(role)):
                time.sleep(seconds)  # The length of the fault.


@soak
def test_a_producer_goes_on_whose_new_batches_overtake_those_at_a_stopped_leader(tmp_path, monkeypatch):
    # The producer learns of the new leader long before it gives up its requests to the old one.
    monkeypatch.setenv("TEST_JAVA_CONFIG", "metadata.max.age.ms=200\nrequest.timeout.ms=10000")
    with judged(tmp_path) as scene:
        leader, follower = scene.node("leader"), scene.node("follower")
        follower.process.send_signal(signal.SIGSTOP)
        time.sleep(0.5)  # The length of the fault. The leader replicates batches that it cannot acknowledge.
        with scene.stopped(leader):
            follower.process.send_signal(signal.SIGCONT)
            time.sleep(12)  # The length of the fault.


@soak
@pytest.mark.parametrize("direction", ["both", "to", "from"])
def test_clients_go_on_whichever_node_is_cut_off(tmp_path, direction):
    with judged(tmp_path) as scene:
        for role in "leader", "follower", "controller":
            with scene.cut(scene.node(role), direction):
                scene.load.wait_for_progress()


@soak
def test_clients_go_on_when_only_two_nodes_cannot_reach_each_other(tmp_path):
    with judged(tmp_path) as scene:
        for role in "follower", "controller":
            with scene.cut(scene.node("leader"), peers=[scene.node(role)]):
                scene.load.wait_for_progress()


@soak
def test_nothing_is_lost_when_two_of_three_nodes_are_killed_at_once(tmp_path):
    with judged(tmp_path) as scene:
        for survivor, seconds in ("controller", 0), ("leader", 0), ("controller", 5), ("follower", 5):
            with scene.killed(*scene.others(scene.node(survivor))):
                time.sleep(seconds)  # The length of the fault.


@soak
def test_nothing_is_lost_when_every_disk_is_wiped_in_turn(tmp_path):
    with judged(tmp_path) as scene:
        for node in scene.cluster.nodes:
            with scene.wiped(node):
                scene.load.wait_for_progress()


@soak
def test_five_nodes_keep_their_quorum_without_two(tmp_path):
    with judged(tmp_path, nodes=5) as scene:
        with scene.killed(scene.node("controller"), scene.node("leader")):
            wait_until("both are fenced", lambda: len(scene.cluster.ask("Metadata", topics=[])["brokers"]) == 3)
            scene.cluster.create("meanwhile")


@soak
@needs_disks
def test_clients_go_on_while_one_disk_is_slow(tmp_path):
    with judged(tmp_path, has_disks=True) as scene:
        for role, seconds in ("leader", 0.2), ("leader", 3), ("controller", 3):
            with scene.slowed(scene.node(role), seconds):
                scene.load.wait_for_progress()


@soak
@pytest.mark.parametrize("seed", range(3))
def test_nothing_is_lost_when_each_replica_is_damaged_in_turn(tmp_path, seed):
    seeds = random.Random(seed)
    with judged(tmp_path, is_damaged=True) as scene:
        for node in scene.cluster.nodes * 2:
            node.kill()
            print(node.id, mutator.damage(node.data, seeds.random()))
            scene.load.wait_for_writes()
            try:
                node.start()
            except AssertionError:
                # A node may refuse its directory, but it may neither hang nor crash.
                assert (node.process.poll() or 0) > 0 and "panicked" not in node.log()
                scene.cluster.replace_disk(node)
            scene.settle()
