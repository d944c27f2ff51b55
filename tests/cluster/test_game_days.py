"""Each fault of a game day on three brokers under load. tests/blackbox/test_game_day.py has the console and the rights."""

import os
import time

import pytest

from broker import wait_until
from games import await_newest, await_return, newest, play, settle, status, trio
from test_cluster_moves import Load, refused
from test_http_api import Http

pytestmark = pytest.mark.skipif(not os.environ.get("TEST_SOAK"), reason="runs with --soak")


@pytest.fixture(scope="module")
def formed(tmp_path_factory):
    with trio(tmp_path_factory.mktemp("games")) as cluster:
        play(cluster.nodes[0], "arm")
        yield cluster, Load(cluster, "orders")


@pytest.fixture
def cluster(formed):
    """The cluster under load. Afterwards every acknowledged record must be at its offset."""
    cluster, load = formed
    settle(cluster)
    with load:
        yield cluster


def roles(cluster):
    """The controller, and then the others."""
    controller = cluster.controller()
    return controller, *(node for node in cluster.nodes if node is not controller)


def state(watcher, node):
    return status(watcher)["nodes"][node.id - 1]["state"]


def check_times(watcher):
    run = await_newest(watcher, "recovery_seconds")
    assert 0 < run["detection_seconds"] <= run["failover_seconds"] < 30 and run["state"] == "recovered", run
    print(run)


def test_a_paused_controller_answers_nobody_until_the_fault_ends(cluster):
    victim, watcher, _ = roles(cluster)
    began = time.monotonic()
    play(watcher, "pause", victim.id, "--for", "8s")
    await_newest(watcher, "detection_seconds")
    assert "RMQ-7081" in refused(watcher, "game-day", "kill", str(watcher.id))
    cluster.ask("Metadata", victim, topics=[])
    assert time.monotonic() - began >= 8
    check_times(watcher)


def test_a_broker_that_is_cut_off_is_fenced_and_still_answers_its_clients(cluster):
    watcher, victim, _ = roles(cluster)
    play(victim, "cut", victim.id, "--for", "9s")
    wait_until("it is fenced", lambda: state(watcher, victim) == "fenced", pause=0.1)
    wait_until("it misses the controller", lambda: status(victim)["controller"] is None, pause=0.1)
    assert cluster.ask("Metadata", victim, topics=[])["brokers"]
    check_times(watcher)


def test_a_cut_between_two_brokers_is_named_as_the_reason_why_replicas_are_behind(cluster):
    watcher, one, other = roles(cluster)
    play(watcher, "cut", one.id, "--from", other.id, "--for", "2m")
    wait_until("the status says why", lambda: "they do not reach their leader" in str(status(watcher)["problems"]), pause=0.1)
    assert "leader_unreachable" in str(status(watcher)["below_strength"])
    assert {state(watcher, one), state(watcher, other)} == {"active"}
    play(watcher, "disarm")
    check_times(watcher)
    assert newest(watcher)["seconds"] < 100
    play(watcher, "arm")


def test_a_slow_disk_shows_in_its_meters_and_ends_although_the_asker_dies(cluster):
    watcher, victim, asker = roles(cluster)
    play(asker, "slow-disk", victim.id, "--delay", "3s", "--for", "8s")
    asker.kill()
    path = "/v1/history?series=device_write_p99_seconds"
    wait_until("a write was slow", lambda: any(value and value > 2.5 for value in Http(victim.http).get(path)["series"]["device_write_p99_seconds"]), pause=0.2)
    asker.start()
    check_times(watcher)


def test_a_broker_that_kills_itself_comes_back_and_is_armed_again(cluster):
    watcher, victim, _ = roles(cluster)
    victim.ready.unlink()
    play(victim, "kill", victim.id, "--for", "2s")
    await_return(victim)
    check_times(watcher)
    assert play(victim, "list")["armed"] and open(f"/proc/{victim.process.pid}/comm").read() == "rapidmq\n"


def test_a_paused_broker_stops_in_order(cluster):
    watcher, victim, _ = roles(cluster)
    play(watcher, "pause", victim.id, "--for", "20s")
    await_newest(watcher, "detection_seconds")
    victim.stop()
    victim.start()
    assert play(victim, "list")["runs"][0]["fault"] == "pause"
    check_times(watcher)


def test_the_command_waits_for_the_recovery_and_prints_the_times(cluster):
    watcher, victim, _ = roles(cluster)
    done = watcher.cluster("game-day", "pause", str(victim.id), "--for", "1s", "--wait")
    assert done.returncode == 0 and f"pause broker {victim.id} for 1 s  recovered" in done.stdout, done
