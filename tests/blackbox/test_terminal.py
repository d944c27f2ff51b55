"""Verbs of the terminal that ask over HTTP, and contexts."""

import json
import os
import pathlib
import subprocess

import pytest
import yaml

from broker import Broker, binary, wait_until
from test_http_api import JSON, Http


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("terminal") / "data") as running:
        records = [{"key": f"k{number}", "value": {"px": number}} for number in range(100)]
        assert Http(running.http).ask("POST", "/v1/topics/orders/records", {"records": records}, JSON)[0] == 200
        yield running


@pytest.fixture
def run(tmp_path, broker):
    """Runs a verb with a separate home folder."""
    home = {**os.environ, "HOME": str(tmp_path), "XDG_CONFIG_HOME": ""}

    def run(*words, code=0, stdin=None):
        done = subprocess.run([binary(), *words], capture_output=True, text=True, env=home, timeout=60, input=stdin or "")
        assert done.returncode == code, done.stdout + done.stderr
        return done.stdout if code == 0 else done.stderr

    run("context", "add", "fra", "-b", broker.address, "--http", broker.http, "--production")
    return run


def test_a_context_stands_for_addresses_and_can_be_left_and_come_back_to(run):
    assert run("topic", "list", "-o", "name") == "orders\n"
    run("context", "add", "other", "-b", "127.0.0.1:1")
    assert run("context", "use", "other") == "other is used\n"
    assert "127.0.0.1:1" in run("topic", "list", code=5)
    assert run("topic", "list", "--context", "fra", "-o", "name") == "orders\n"
    assert run("context", "use", "-") == "fra is used\n"
    assert [one["name"] for one in json.loads(run("context", "ls", "--output", "json"))] == ["fra", "other"]
    assert "there are fra, other" in run("context", "use", "nowhere", code=3)
    run("context", "rm", "fra")
    assert "there is no context `fra`" in run("topic", "list", "--context", "fra", code=3)


def test_production_wants_to_be_asked_twice(run, broker):
    run("topic", "create", "precious")
    assert "--yes" in run("topic", "delete", "precious", code=2)
    assert "precious" in run("topic", "list", "-o", "name")
    # An explicit address overrides the context.
    run("topic", "delete", "precious", "-b", broker.address)
    run("topic", "create", "precious")
    run("topic", "delete", "precious", "--yes")
    assert "precious" not in run("topic", "list", "-o", "name")


def test_a_search_gives_records_and_says_how_much_it_saw(run):
    found = [json.loads(line) for line in run("search", "orders", "value.px>=98", "-o", "json").splitlines()]
    assert [json.loads(one["value"]["text"])["px"] for one in found] == [98, 99]
    assert "RMQ-2003" in run("search", "nothing", "x", code=3)


def test_yaml_is_read_as_the_same_data_as_json(run):
    for words in (["topic", "describe", "orders"], ["group", "list"], ["config", "get", "--origin"], ["alert", "rules"]):
        assert yaml.safe_load(run(*words, "-o", "yaml")) == json.loads(run(*words, "-o", "json")), words


def test_configuration_is_shown_with_its_origin_and_files_are_checked(run, tmp_path):
    values = json.loads(run("config", "get", "cores", "--origin", "-o", "json"))
    assert {"name": "cores", "value": "2", "source": "flag", "default": "0", "changes": "at start"} in values
    file = tmp_path / "rapidmq.toml"
    file.write_text("[topic]\nnum-partitions = 3\n")
    assert run("config", "check", str(file)).endswith("keys that it sets: 1\n")
    file.write_text("[topic]\nnum-partitons = 3\n")
    assert "did you mean `topic.num-partitions`?" in run("config", "check", str(file), code=2)


def test_help_for_shells_and_readers_has_every_verb(run, tmp_path):
    assert "rapidmq" in run("completions", "bash") and "search" in run("completions", "zsh")
    run("man", str(tmp_path / "man"))
    pages = {page.name for page in pathlib.Path(tmp_path / "man").iterdir()}
    assert {"rapidmq.1", "rapidmq-topic-create.1", "rapidmq-search.1"} <= pages


def test_a_glance_is_printed_once_and_alerts_end_with_their_own_code(run, broker):
    assert "orders" in run("top", "--once")
    run("alert", "ls")
    port = Http(broker.http)
    assert port.ask("PUT", "/v1/alert-rules/now", {"series": "memory_bytes", "above": 1, "for": "0s"})[0] == 200
    wait_until("fires", lambda: port.get("/v1/cluster")["alerts"], 60)
    assert "1 alert(s) fire" in run("alert", "ls", code=1)
    assert "silent until" in run("alert", "silence", "memory*")
