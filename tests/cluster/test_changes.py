"""Planned changes of a real cluster, each with a kill in the middle, and consumers that read in their rack."""

import json
import signal

import pytest
from broker import wait_until
from test_faults import judged, soak

# Far below the rate of the clients, so a copy at this rate never ends.
CRAWL = 1024
TOPIC, BROKER = 2, 4


def run(node, *args):
    done = node.cluster(*args, "-o", "json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def holders(scene, topic):
    return {broker for part in scene.cluster.partitions(topic) for broker in part["replica_nodes"]}


def wait_for_near_reads(scene):
    """Each of the first three nodes has one client in its rack, so its metric counts the bytes of that client alone."""
    for node, client in zip(scene.cluster.nodes, scene.load.journals):
        before = node.metric("rapidmq_follower_fetched_bytes_total")
        wait_until(f"{client} reads from a follower", lambda: node.metric("rapidmq_follower_fetched_bytes_total") > before, 60, 0.1)


def kill_during_moves(scene, victim):
    with scene.killed(victim):
        scene.load.wait_for_reads()
        assert run(scene.cluster.running()[0], "reassign")["items"], "the moves ended before the kill"


def finish_moves(scene, node):
    run(node, "reassign", "--throttle", "off", "--yes", "--wait")
    scene.load.wait_for_reads()


@pytest.mark.parametrize("victim", ["target", pytest.param("leader", marks=soak), pytest.param("controller", marks=soak)])
def test_a_reassignment_outlives_a_kill_and_sends_near_readers_back(tmp_path, victim):
    with judged(tmp_path, spares=1, has_racks=True) as scene:
        wait_for_near_reads(scene)
        new, leavers = scene.grow(), dict(zip(scene.load.journals, scene.cluster.nodes))
        # Each client loses the replicas in its rack.
        targets = [f"{topic}/{part['partition_index']}=" + ",".join(str(new.id if one == old.id else one) for one in part["replica_nodes"])
                   for topic, old in leavers.items() for part in scene.cluster.partitions(topic)]
        run(new, "reassign", *targets, "--throttle", str(CRAWL), "--yes")
        kill_during_moves(scene, new if victim == "target" else scene.node(victim))
        finish_moves(scene, new)
        for topic, old in leavers.items():
            wait_until(f"{topic} has left its rack", lambda: holders(scene, topic) == {node.id for node in scene.others(old)})


@soak
def test_a_drain_outlives_kills_of_the_drained_node(tmp_path):
    with judged(tmp_path, spares=1) as scene:
        old = scene.node("leader")
        new = scene.grow()
        run(new, "drain", str(old.id), "--throttle", str(CRAWL), "--yes")
        kill_during_moves(scene, old)
        run(new, "reassign", "--throttle", "off", "--yes")
        with scene.killed(old):
            wait_until("the moves end without it", lambda: not run(new, "reassign")["items"], 60, 0.2)
        assert old.id not in holders(scene, None)
        wait_until("its files are gone", lambda: not any(old.data.glob("p/*/*/*.seg")))


@soak
def test_a_decommission_of_the_controller_outlives_its_kill(tmp_path):
    with judged(tmp_path, spares=1) as scene:
        old = scene.node("controller")
        new = scene.grow()
        run(new, "decommission", str(old.id), "--throttle", str(CRAWL), "--yes")
        kill_during_moves(scene, old)
        finish_moves(scene, new)
        assert old.process.wait(60) == 75
        scene.cluster.nodes.remove(old)
        scene.settle()
        assert run(new, "status")["voters"] == [node.id for node in scene.cluster.nodes]
        with scene.killed(scene.node("controller")):
            scene.load.wait_for_progress()


@soak
def test_one_node_grows_to_three_although_two_are_killed_meanwhile(tmp_path):
    def configure(kind, name, key, value):
        resource = {"resource_type": kind, "resource_name": name, "configs": [{"name": key, "config_operation": 0, "value": str(value)}]}
        assert scene.cluster.ask("IncrementalAlterConfigs", resources=[resource])["responses"][0]["error_code"] == 0

    with judged(tmp_path, nodes=1, spares=2) as scene:
        configure(BROKER, "", "follower.replication.throttled.rate", CRAWL)
        for topic in scene.load.journals:
            configure(TOPIC, topic, "follower.replication.throttled.replicas", "*")
        for count in 2, 3:
            scene.grow()
            wait_until("the copies have begun", lambda: all(len(part["replica_nodes"]) == count for part in scene.cluster.partitions("java")))
            assert all(len(part["isr_nodes"]) == 1 for part in scene.cluster.partitions("java"))
            victim = scene.cluster.nodes[count - 2]
            victim.kill()
            victim.start()
            scene.load.wait_for_writes()
        configure(BROKER, "", "follower.replication.throttled.rate", 1 << 30)
        scene.cluster.wait_for_voters()
        scene.settle()
        with scene.killed(scene.cluster.nodes[0]):
            scene.load.wait_for_progress()


@soak
@pytest.mark.parametrize("fault", ["cut", "kill", "term"])
def test_near_readers_leave_a_follower_that_fails_and_return_to_it(tmp_path, fault):
    with judged(tmp_path, has_racks=True) as scene:
        for node in scene.cluster.nodes:
            wait_for_near_reads(scene)
            with scene.cut(node) if fault == "cut" else scene.killed(node, with_signal=signal.Signals[f"SIG{fault.upper()}"]):
                scene.load.wait_for_reads()
        wait_for_near_reads(scene)
