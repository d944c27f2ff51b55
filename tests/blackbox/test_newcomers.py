"""Slips of newcomers: each one works as it was meant, or gets a hint."""

import os
import subprocess

from broker import binary, wait_until
from plain import Plain
from secured import Secured


def run(*words, **environment):
    return subprocess.run([binary(), *words], capture_output=True, text=True, timeout=60, env=os.environ | environment)


def test_the_habits_of_other_tools_work(broker):
    assert "created the topic oil" in broker.cli("produce", "oil", "-37.6").stderr
    assert broker.cli("produce", "oil", '{"symbol":"ACME","qty":100}').stderr == ""
    for flags in (["--from-beginning"], ["--from", "start"]):
        assert run("consume", "oil", "-n", "1", *flags, "--bootstrap-server", broker.address).stdout == "-37.6\n"
    assert "-o start" in broker.cli("consume", "oil", "-e").stderr
    assert broker.cli("topic", "create", "gas", "--replication-factor", "1").returncode == 0
    assert broker.cli("topic", "alter", "gas", "--config", "retention.ms=1000").returncode == 0
    for text, found in (("value.symbol==ACME", 1), ("value.symbol=ACME AND value.qty > 1", 1), ("value.qty > 100", 0), ("and", 0),
                        ("ACME and qty", 0), ("ACME and value.qty > 1", 1)):
        assert run("search", "oil", text, "--http", broker.http).stderr.startswith(f"{found} found"), text
    assert "an HTTP response" in run("topic", "list", "-b", broker.http).stderr


def test_the_http_port_of_a_neighbour_is_not_guessed(tmp_path):
    home = {"XDG_CONFIG_HOME": str(tmp_path)}
    by_variable = run("alert", "rules", RAPIDMQ_BOOTSTRAP="127.0.0.1:19092", **home)
    assert run("context", "add", "second", "-b", "127.0.0.1:19092", **home).returncode == 0
    for done in (by_variable, run("alert", "rules", **home)):
        assert done.returncode == 2 and "--http HOST:PORT" in done.stderr


def test_an_operator_is_told_of_a_slip_that_costs_security(tmp_path):
    with Secured(tmp_path / "data") as broker:
        assert ["replaced" in broker.run("user", "create", "ingest").stderr for _ in range(2)] == [False, True]
        assert ["check the name" in broker.run("role", "grant", "producer", "--to", to).stderr for to in ("ingest", "ingset")] == [False, True]
        assert "another admin" in broker.run("user", "delete", "admin").stderr
        wait_until("the audit log is signed", lambda: broker.run("audit", "head").returncode == 0)
        broker.stop()
        assert "was missing" not in broker.log()
        (broker.data / "audit-key").unlink()
        broker.start().stop()
        assert "the key of the audit log was missing" in broker.log()
    (tmp_path / "rapidmq.toml").touch()
    with Plain(tmp_path, "serve", "--data-dir", "data", "--kafka-listen", "127.0.0.1:0", "--set", "storage.ballast=0") as broker:
        broker.serves()
        assert broker.said("rapidmq.toml in this folder is not read") and broker.said("this data directory was served with logins")
