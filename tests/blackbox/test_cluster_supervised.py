"""Brokers under a supervisor: they join by their seeds, get ready when they have caught up, and put off a stop."""

import contextlib
import subprocess

from broker import Broker, binary, wait_until
from cluster import Cluster
from network import Network
from test_cluster_join import refused
from test_http_api import Http

SEEDS = "seeds=127.0.0.1,127.0.0.2,127.0.0.3"
BROKER, SET, DELETE = 4, 0, 1


def hook(*flags, limit="2m"):
    return [binary(), "cluster", "may-stop", "--before-stop", limit, *map(str, flags)]


def run(command, **options):
    return subprocess.run(command, capture_output=True, text=True, timeout=60, **options)


def throttle(cluster, operation):
    config = {"name": "follower.replication.throttled.rate", "config_operation": operation, "value": "1"}
    answer = cluster.ask("IncrementalAlterConfigs", resources=[{"resource_type": BROKER, "resource_name": "", "configs": [config]}])
    assert answer["responses"][0]["error_code"] == 0, answer


def test_a_restart_is_not_ready_and_holds_up_the_next_stop_until_it_has_caught_up(tmp_path):
    """bitnami/charts#13129, strimzi/strimzi-kafka-operator#3749: a rolling restart went on before the replicas were in sync."""
    with Cluster(tmp_path, cores=(1, 1, 1)) as cluster:
        first, second, third = cluster.nodes
        cluster.create("t", configs={"follower.replication.throttled.replicas": "*"})
        throttle(cluster, SET)
        assert run(hook("--http", first.http)).stdout == "the broker may stop\n"
        third.stop()
        assert first.cli("produce", "t", stdin=("." * 10_000 + "\n") * 1_000).returncode == 0
        assert "another one is down" in run(hook("--http", first.http, limit="300ms")).stdout
        third.start()
        cluster.wait_in_sync("__consumer_offsets")
        status, *answer = Http(third.http).ask("GET", "/health/ready")
        assert status == 503 and "still copies" in str(answer)
        with subprocess.Popen(hook("--http", first.http), stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as waiting:
            assert "until another replica has caught up" in waiting.stderr.readline()
            throttle(cluster, DELETE)
            assert waiting.stdout.read() == "the broker may stop\n"
        wait_until("it is ready", lambda: Http(third.http).ask("GET", "/health/ready")[0] == 200)

        # The last broker of a cluster that shuts down has nobody to wait for.
        third.stop()
        second.stop()
        last = run(hook("--http", first.http))
        assert (last.returncode, last.stderr) == (0, "") and "too few other in-sync replicas" in last.stdout


def test_the_hook_neither_waits_nor_fails_for_a_single_broker_a_dead_one_or_a_bad_file(tmp_path, monkeypatch):
    file = tmp_path / "rapidmq.toml"
    with Broker(tmp_path / "data", 1, ["--login"]) as broker:
        monkeypatch.delenv("RAPIDMQ_HTTP_LISTEN")
        file.write_text(f'http-listen = "{broker.http}"\n')
        answers = [run(hook("-c", file))]
        broker.stop()
    answers.append(run(hook("-c", file)))
    file.write_text("nonsense")
    answers.append(run(hook("-c", file)))
    assert [(done.returncode, done.stderr, "unchecked" in done.stdout) for done in answers] == [(0, "", False), (0, "", True), (0, "", True)]
    assert run(hook(limit="soon")).returncode == 2


def test_brokers_with_logins_join_by_their_seeds_and_may_stop(tmp_path):
    right, wrong = tmp_path / "right", tmp_path / "wrong"
    for file in (right, wrong):
        file.write_text(f"the {file.name} password of admin")
    with Network() as network, contextlib.ExitStack() as stack:
        def seed(number, password):
            flags = ["--login", "--set", f"login.admin-password-file={right}", "--set", SEEDS, "--http-listen", f"127.0.0.{number}:9494"]
            broker = Broker(tmp_path / str(number), 1, flags,
                            lambda *command: network.inside("env", "RAPIDMQ_USER=admin", f"RAPIDMQ_PASSWORD_FILE={password}", *command))
            broker.listen = f"127.0.0.{number}:9092"
            stack.push(broker).spawn()
            return broker

        first, second = seed(1, right), seed(2, right)
        wait_until("it waits for the third", lambda: "127.0.0.3:9494 may have data" in first.log())
        third = seed(3, wrong)
        wait_until("it says why it does not join", lambda: "gives no token: [RMQ-" in third.log())
        third.stop()
        for broker in (first, second, seed(3, right)):
            broker.wait_ready()
        ask = first.inside(binary(), "cluster", "may-stop", "--http", first.http)
        wait_until("the audit log does not forbid the stop", lambda: run(ask).returncode == 0, 60, 0.2)
        assert run(network.inside(*hook("--http", first.http))).stdout == "the broker may stop\n"


def test_a_wrong_list_of_seeds_changes_nothing(tmp_path):
    for seeds, why in [("a,b", "is not one of the seeds"), ("a:1,A:2", "different hosts"), ("a,,b", "names no host"), ("a:x", "not a port")]:
        assert why in refused(tmp_path / "new", RAPIDMQ_SEEDS=seeds)
    assert "over HTTP" in refused(tmp_path / "new", RAPIDMQ_SEEDS="a", RAPIDMQ_HTTP_LISTEN="off")
    assert [path.name for path in (tmp_path / "new").iterdir()] == ["LOCK"]
