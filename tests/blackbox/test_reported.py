"""Faults that were reported of other brokers, gateways and consoles. docs/tried.md names the reports."""

import codecs
import gzip
import json
import subprocess
import time
from urllib.parse import quote

import pytest
from confluent_kafka import Producer
from prometheus_client.parser import text_string_to_metric_families

from broker import Broker, binary, wait_until
from https import make_certificates
from test_http_api import JSON, Http

LIST = b'{"records":[{"value":"a"},{"value":"b"}]}'
LINES = b'{"value":"a"}\r\n\r\n{"value":"b"}'
NDJSON = {"Content-Type": "application/x-ndjson"}
GZIP = {"Content-Encoding": "gzip"}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("reported") / "data") as running:
        yield running


@pytest.fixture(scope="module")
def port(broker):
    return Http(broker.http)


def values(broker, topic, *flags):
    return broker.cli("consume", topic, "-o", "start", "--exit", *flags).stdout.split()


BODIES = {
    "case": (LIST, {"Content-Type": "Application/JSON; charset=UTF-8"}),
    "confluent": (LIST, {"Content-Type": "application/vnd.kafka.json.v2+json"}),
    "bom": (codecs.BOM_UTF8 + LIST, JSON),
    "bom-lines": (codecs.BOM_UTF8 + LINES, NDJSON),
    "gzip": (gzip.compress(LIST), JSON | GZIP),
    "gzip-lines": (gzip.compress(LINES[:9]) + gzip.compress(LINES[9:]), NDJSON | GZIP),
    "gzip-sparse": (gzip.compress(b"") * 999 + gzip.compress(LINES.replace(b"\r", b"\n" * 20_000)), NDJSON | GZIP),
    "gzip-plain": (gzip.compress(b"a b"), GZIP),
}


@pytest.mark.parametrize("name", BODIES)
def test_a_body_means_the_same_however_a_tool_wraps_it(broker, port, name):
    assert port.ask("POST", f"/v1/topics/{name}/records", *BODIES[name])[0] == 200
    assert values(broker, name) == ["a", "b"]


def test_lines_of_more_bytes_than_a_batch_may_have_are_all_stored(broker, port):
    body = (json.dumps({"value": "x" * 5_000}) + "\n").encode() * 600
    for topic, sent, headers in (("long", body, NDJSON), ("long-gzip", gzip.compress(body), NDJSON | GZIP)):
        assert "problem" not in port.ask("POST", f"/v1/topics/{topic}/records", sent, headers)[1]
        assert len(values(broker, topic)) == 600


def test_a_body_that_cannot_be_decompressed_stores_nothing(port):
    path = "/v1/topics/refused/records"
    assert port.problem("POST", path, b"", {"Content-Encoding": "br"}) == "RMQ-1007"
    assert port.problem("POST", path, gzip.compress(LIST)[:-3], GZIP) == "RMQ-1007"
    whole = gzip.compress(LIST)
    for body in (LIST, whole[:5], whole[:20], whole + whole[:5], whole + LIST, whole[:-8] + bytes(8)):
        assert port.problem("POST", path, body, GZIP) == "RMQ-1007", body
    assert port.problem("POST", path, gzip.compress(bytes((16 << 20) + 1)), GZIP) == "RMQ-1004"
    assert port.problem("POST", path, gzip.compress(bytes(17 << 20)), GZIP) == "RMQ-1004"
    assert port.problem("GET", "/v1/topics/refused") == "RMQ-2003"


def test_an_odd_value_breaks_neither_the_parser_nor_the_terminal_of_its_reader(broker, port):
    kinds = {"[" * 50 + "]" * 50: "json", "[" * 100_000 + "]" * 100_000: "string", json.dumps(['"' + "[" * 99]): "json",
             '{"a":NaN}': "string", "\x1b[2Jforged\nrow": "string"}
    for value in kinds:
        assert port.ask("POST", "/v1/topics/odd/records", value)[0] == 200
    assert [one["value"]["type"] for one in port.get("/v1/topics/odd/records?from=start")["records"]] == list(kinds.values())
    found = subprocess.check_output([binary(), "search", "odd", "forged", "--http", broker.http], text=True)
    assert found.endswith(" \\u{1b}[2Jforged\\nrow\n")


def test_transactions_neither_show_as_lag_nor_hold_a_reader_of_committed_records(broker, port):
    def send(value, age):
        producer.begin_transaction()
        producer.produce("paid", value, timestamp=int(time.time() - age) * 1000)
        assert producer.flush(30) == 0

    def seconds_behind(offset):
        assert port.ask("POST", "/v1/groups/payer/offsets", {"offsets": {"paid/0": offset}})[0] == 200
        described = json.loads(broker.cli("group", "describe", "payer", "-o", "json").stdout)
        return port.get("/v1/groups/payer")["lag_seconds"], described["offsets"][0][-1]

    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": "payer"})
    producer.init_transactions(30)
    for value, end in (("aborted", producer.abort_transaction), ("committed", producer.commit_transaction)):
        send(value, 0)
        end(30)
    wait_until("the marker is written", lambda: values(broker, "paid", "--committed") == ["committed"])
    assert seconds_behind(3) == (0, 0)
    send("open", 7200)
    assert min(seconds_behind(3)) >= 7200
    assert values(broker, "paid") == ["aborted", "committed", "open"] and values(broker, "paid", "--committed") == ["committed"]
    for cat in (["kcat"], [binary(), "cat"]):
        assert subprocess.check_output([*cat, "-b", broker.address, "-C", "-t", "paid", "-e", "-q"], timeout=60) == b"committed\n"


def test_a_group_of_any_name_has_a_path_and_a_metric_that_goes_with_its_topic(port):
    def lagging():
        families = text_string_to_metric_families(port.get("/metrics"))
        samples = [sample for family in families if family.name == "rapidmq_group_lag_records" for sample in family.samples]
        return {sample.labels["group"] for sample in samples if sample.labels["topic"] == "named"}

    names = {"dc-1/a:b", "a#b", "p@x", "com.example.js", "%!s(<nil>)", 'a"b\\c', "a+b c?"}
    assert port.ask("POST", "/v1/topics/named/records", "x")[0] == 200
    for name in names:
        assert port.ask("POST", f"/v1/groups/{quote(name, safe='')}/offsets", {"offsets": {"named/0": 0}})[0] == 200
    wait_until("every group has its metric", lambda: lagging() == names)
    assert port.ask("DELETE", "/v1/topics/named")[0] == 204
    assert port.ask("POST", "/v1/topics/named/records", "x")[0] == 200
    wait_until("the metrics of the old topic are gone", lambda: not lagging())


def test_certificates_and_passwords_may_be_saved_on_windows(tmp_path):
    def save(source, target):
        target.write_bytes(codecs.BOM_UTF8 + source.read_bytes().replace(b"\n", b"\r\n"))

    folder = make_certificates(tmp_path / "certs")
    for file in folder.glob("*.pem"):
        save(file, file)
    with Broker(tmp_path / "data", 1, ["--tls", folder, "--login"]) as broker:
        save(broker.data / "admin-password", tmp_path / "password")
        done = broker.cli("topic", "list", "--authority", folder / "authority.pem", "--as", "admin", "--password-file", tmp_path / "password")
        assert done.returncode == 0, done.stderr
