"""Measuring a broker: from the console's operations and from the command line."""

import json
import shutil
import subprocess

import pytest

from broker import Broker, binary, wait_until
from test_http_api import Http

LOADS = {"patterns": ["steady", "delivery"], "record_bytes": [100], "connections": [2], "seconds": 1}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("bench") / "data") as running:
        yield running


@pytest.fixture(scope="module")
def port(broker):
    return Http(broker.http)


def topics(port):
    return [topic["name"] for topic in port.get("/v1/topics")["items"]]


def test_a_measurement_over_http_has_every_load_and_what_follows(port):
    status, begun = port.ask("POST", "/v1/benchmarks", LOADS)
    assert (status, begun["state"], begun["loads"]) == (201, "running", 2)
    path = f"/v1/benchmarks/{begun['id']}"
    assert port.problem("POST", "/v1/benchmarks", LOADS) == "RMQ-7010"
    wait_until("measured", lambda: port.get(path)["state"] != "running")
    done = port.get(f"{path}?price=100")
    assert (done["state"], done["error"]) == ("done", None)
    assert [step["pattern"] for step in done["steps"]] == LOADS["patterns"]
    for step, row in zip(done["steps"], done["summary"]):
        assert step["records_per_second"] > 0 and step["p99_seconds"] > 0 and step["busy_cpus"] > 0
        assert row["price_per_megabyte_per_second"] == pytest.approx(100 / step["megabytes_per_second"])
    assert len(port.ask("GET", f"{path}?as=csv")[1].splitlines()) == 3
    assert port.ask("GET", f"{path}?as=html")[1].count("<td>delivery</td>") == 2
    assert topics(port) == []


def test_a_measurement_that_is_stopped_leaves_no_process_and_no_topic(port):
    begun = port.ask("POST", "/v1/benchmarks", {**LOADS, "seconds": 60})[1]
    wait_until("under way", lambda: any(name.startswith("rapidmq-bench") for name in topics(port)))
    assert port.ask("POST", f"/v1/benchmarks/{begun['id']}/stop")[1]["state"] == "stopped"
    wait_until("no topic", lambda: topics(port) == [])
    assert port.ask("POST", "/v1/benchmarks", LOADS)[0] == 201


def test_a_measurement_runs_after_an_upgrade_has_replaced_the_program(tmp_path, monkeypatch):
    program = tmp_path / "rapidmq"
    shutil.copy(binary(), program)
    monkeypatch.setenv("TEST_BIN", str(program))
    with Broker(tmp_path / "data") as broker:
        program.unlink()
        port = Http(broker.http)
        status, begun = port.ask("POST", "/v1/benchmarks", {**LOADS, "patterns": ["steady"]})
        assert status == 201, begun
        path = f"/v1/benchmarks/{begun['id']}"
        wait_until("measured", lambda: port.get(path)["state"] != "running")
        assert port.get(path)["state"] == "done"


@pytest.mark.parametrize("wrong", [{"patterns": ["odd"]}, {"patterns": []}, {"record_bytes": [7]}, {"connections": [1, 1]}, {"connections": [0]}, {"seconds": 0}, {"acks": "2"}])
def test_loads_that_make_no_sense_are_refused_with_the_reason(port, wrong):
    assert port.problem("POST", "/v1/benchmarks", {**LOADS, **wrong}) == "RMQ-1001"


def test_the_command_measures_brokers_of_its_own_and_cleans_up(tmp_path):
    command = [binary(), "bench", "scale", "--cores", "1,2", "--pattern", "batches", "--record-size", "100", "--connections", "2"]
    command += ["--duration", "300ms", "--report", "scale.csv", "--output", "json"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr
    assert [json.loads(line)["cores"] for line in done.stdout.splitlines()] == [1, 2]
    assert [path.name for path in tmp_path.iterdir()] == ["scale.csv"]
