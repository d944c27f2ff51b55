"""The console and game days on three real brokers. tests/cluster/test_game_days.py has the long faults."""

import contextlib
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from playwright.sync_api import expect

from broker import Broker, wait_until
from games import FAULTS, FLAGS, await_newest, await_return, newest, play, status, trio
from https import Https, basic, bearer, secured
from test_cluster_moves import Load, refused
from test_console import PLAIN, check_accessible, chromium, settle, watched_page  # noqa: F401
from test_http_api import Http


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with trio(tmp_path_factory.mktemp("game")) as running:
        yield running


def refuses_connections(address):
    host, port = address.split(":")
    with socket.socket() as probe:
        return probe.connect_ex((host, int(port))) != 0


def test_a_lone_broker_has_a_cluster_page_and_cannot_be_armed(broker, chromium):  # noqa: F811
    with watched_page(chromium, f"http://{broker.http}") as page:
        page.goto("/cluster")
        expect(page.get_by_text("rapidmq cluster invite")).to_be_visible()
        expect(page.get_by_role("link", name="Game day")).to_have_count(0)
    port = Http(broker.http)
    assert port.problem("POST", "/v1/game-day/arm", {}) == "RMQ-7082"
    assert port.problem("POST", FAULTS, {"fault": "kill", "broker": 1}) == "RMQ-7080"
    assert port.get("/v1/cluster/status")["nodes"][0]["since"]


def test_any_broker_shows_the_disks_and_the_cores_of_all(cluster):
    first, second, third = cluster.nodes
    wait_until("every disk is known", lambda: all(node["disk_free_bytes"] and node["disk_used_bytes"] for node in status(third)["nodes"]))
    lines = third.cluster("status").stdout.splitlines()
    assert lines[1].split()[2:] == "STATE SINCE ROLE LEADERS IN_SYNC LAG USED FREE".split() and max(map(len, lines)) <= 110
    port = Http(first.http)
    assert [port.get(f"/v1/cores?broker={node.id}")["total"] for node in cluster.nodes] == [1, 2, 1]
    assert second.address in str(port.get("/v1/events?broker=2"))
    assert port.problem("GET", "/v1/events?broker=2&level=loud") == "RMQ-1001"
    assert port.problem("GET", "/v1/history?broker=2&series=topics/orders/bytes_in_per_second") == "RMQ-1001"
    assert port.problem("GET", "/v1/cores?broker=9") == "RMQ-2022"


def test_a_fault_needs_an_arming_that_has_not_expired_and_a_cluster_that_tolerates_it(cluster):
    first, second, third = cluster.nodes
    port = Http(second.http)
    assert "RMQ-7080" in refused(second, "game-day", "kill", "3")
    play(first, "arm", "--for", "1s")
    wait_until("the arming expires", lambda: not port.get("/v1/game-day")["armed"])
    assert "RMQ-7080" in refused(second, "game-day", "kill", "3")

    play(first, "arm")
    for args, text in [("kill 9", "RMQ-2022"), ("cut 3 --from 3", "RMQ-1008"), ("cut 3 --for 3m", "1 to 120"),
                       ("pause 3 --for 21s", "20 s at most"), ("pause 3 --for soon", "not a duration")]:
        assert text in refused(second, "game-day", *args.split())
    alone = {"name": "alone", "num_partitions": -1, "replication_factor": -1, "assignments": [{"partition_index": 0, "broker_ids": [3]}]}
    assert cluster.ask("CreateTopics", second, topics=[alone], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    for args in ("kill 3", "cut 1 --from 3"):
        assert "such as alone/0" in refused(second, "game-day", *args.split())
    assert port.ask("DELETE", "/v1/topics/alone")[0] < 300
    # Each broker judges a fault by its own metadata.
    wait_until("every broker has forgotten the topic", lambda: not any(cluster.partitions("alone", node) for node in cluster.nodes))
    assert port.ask("POST", f"{FAULTS}?dry_run=true", {"fault": "kill", "broker": 3}) == (200, {"what": "kill broker 3 for 10 s", "run": None})
    assert play(third, "disarm") == {"armed": False, "armed_by": None, "armed_until": None, "may": True, "runs": []}
    assert not play(first, "list")["armed"]


def test_brokers_that_are_asked_at_once_start_at_most_one_fault_and_disarming_ends_it(cluster):
    def inflict(node):
        return Http(node.http).ask("POST", FAULTS, {"fault": "slow_disk", "broker": node.id, "seconds": 120, "delay_ms": 1})

    first = cluster.nodes[0]
    play(first, "arm")
    with ThreadPoolExecutor(3) as pool:
        codes = sorted(answer.get("code", "") for _, answer in pool.map(inflict, cluster.nodes))
    assert codes[1:] == ["RMQ-7081"] * 2
    # They may all have refused each other, which must leave no reservation behind.
    assert inflict(first)[0] == (200 if codes[0] else 409)
    play(first, "disarm")
    run = await_newest(first, "recovery_seconds")
    assert run["seconds"] < 60 and run["detection_seconds"] is None and len(play(first, "list")["runs"]) == 1


def test_a_game_day_from_the_console_kills_the_controller_under_load_and_loses_nothing(cluster, chromium):  # noqa: F811
    victim = cluster.controller()
    watcher = next(node for node in cluster.nodes if node is not victim)
    address, since = victim.address, [node["since"] for node in status(watcher)["nodes"]]
    with Load(cluster, "orders"), watched_page(chromium, f"http://{watcher.http}") as page:
        page.set_default_timeout(60_000)
        page.goto("/game-day")
        kill = page.get_by_role("button", name="Kill a broker")
        expect(kill).to_be_disabled()
        page.get_by_role("button", name="Arm…").click()
        page.get_by_role("button", name="Arm", exact=True).click()
        kill.click()
        page.get_by_role("combobox", name="Broker").select_option(str(victim.id))
        page.get_by_label("Length in seconds").fill("3")
        victim.ready.unlink()
        page.get_by_role("button", name="Inflict").click()

        wait_until("its port is closed", lambda: refuses_connections(address))
        await_newest(watcher, "failover_seconds")
        assert Http(watcher.http).get("/v1/topics/orders/records?from=start&max=5")["records"]
        await_return(victim)
        expect(page.get_by_label("Newest fault").get_by_role("status")).to_have_text("recovered", timeout=90_000)
        check_accessible(page, "game-day")

        page.get_by_role("link", name="Cluster").click()
        expect(page.get_by_role("table", name="Changes of state").get_by_role("row", name=f"Broker {victim.id} fenced")).to_be_visible(timeout=20_000)
        check_accessible(page, "cluster")
        for path in ("/cluster", "/game-day"):
            page.goto(f"{path}?lang=xx")
            settle(page)
            assert page.evaluate(PLAIN) == []

    run = newest(watcher)
    assert run["detection_seconds"] <= run["failover_seconds"] < 30
    assert "last stop unclean" in victim.log().split("game day: kill")[1]
    # The broker that was dead learns from the others what has happened to it.
    wait_until("it knows the times", lambda: newest(victim) == newest(watcher))
    wait_until("all agree since when", lambda: len({str([node["since"] for node in status(one)["nodes"]]) for one in cluster.nodes}) == 1)
    assert status(victim)["nodes"][victim.id - 1]["since"] > run["time"] > since[victim.id - 1]
    traffic = "cluster/records_in_per_second"
    wait_until("the history shows the load", lambda: any(Http(watcher.http).get(f"/v1/history?series={traffic}")["series"][traffic]), pause=0.1)


def test_a_console_without_a_quorum_says_so_and_takes_no_topic_for_empty(cluster, chromium):  # noqa: F811
    first, second, third = cluster.nodes
    assert Http(first.http).ask("POST", "/v1/topics/orders/records", "one")[0] == 200
    first.kill()
    second.kill()
    with watched_page(chromium, f"http://{third.http}", "503") as page:
        page.goto("/")
        expect(page.get_by_text("no controller answers")).to_be_visible(timeout=30_000)
        expect(page.get_by_text("Impaired")).to_be_visible()
        expect(page.get_by_text("Write a test record")).to_have_count(0)
        page.goto("/topics/orders?tab=partitions")
        expect(page.get_by_text("not known").first).to_be_visible(timeout=30_000)
    wait_until("the disk of a dead broker is not known", lambda: status(third)["nodes"][0]["disk_free_bytes"] is None, pause=0.1)


def test_only_the_role_chaos_inflicts_faults_and_every_broker_audits_them(tmp_path):
    with secured(tmp_path, *FLAGS) as admin, contextlib.ExitStack() as stack:
        first, admins = admin.broker, [admin]
        for name in ("second", "third"):
            token = admin.do("POST", "/v1/cluster/invitations", {})["token"]
            other = stack.enter_context(Broker(tmp_path / name, 1, flags=[*first.flags, "--join", token]))
            other.certificates = first.certificates
            admins.append(Https(other, basic("admin", first.password)))
        operator, chaos = admin.user("olga", "operator"), admin.user("carl", "chaos")
        fault = {"fault": "slow_disk", "broker": 2, "seconds": 1, "delay_ms": 1}

        def token(owner, role):
            return Https(first, bearer(owner.do("POST", "/v1/tokens", {"roles": [role]})["token"]))

        for client in (operator, token(operator, "chaos"), token(chaos, "operator")):
            assert not client.get("/v1/game-day")["may"]
            assert {client.problem("POST", path, {}) for path in ("/v1/game-day/arm", "/v1/game-day/disarm", FAULTS)} == {"RMQ-6003"}
        assert token(admin, "chaos").get("/v1/game-day")["may"]
        assert chaos.problem("POST", FAULTS, fault) == "RMQ-7080"
        chaos.do("POST", "/v1/game-day/arm", {})
        wait_until("the cluster has grown", lambda: not admin.get("/v1/cluster/status")["problems"], 60, 0.1)
        chaos.do("POST", FAULTS, fault)
        admin.audited(principal="User:carl", action="ARM_GAME_DAY", result="allowed")
        admin.audited(principal="User:carl", action="INFLICT_FAULT", result="failed")
        for one in admins:
            one.audited(principal="User:carl", action="INFLICT_FAULT", result="allowed", resource="broker:2")
