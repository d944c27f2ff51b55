"""The broker survives accidental and deliberate abuse of its HTTP port."""

import json
import pathlib
import resource
import socket
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from broker import Broker, wait_until
from test_http_api import JSON, Followed, Http


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("hostile") / "data") as broker:
        port = Http(broker.http)
        port.broker = broker
        yield port
        assert broker.process.poll() is None


def make(port, topic, partitions=1, **configs):
    body = {"name": topic, "partitions": partitions, "configs": configs}
    assert port.ask("POST", "/v1/topics", body)[0] == 201


def test_commits_far_beyond_the_end_are_no_sum_that_ends_the_broker(port):
    make(port, "far", 3)
    consumer = Consumer({"bootstrap.servers": port.broker.address, "group.id": "far"})
    consumer.commit(offsets=[TopicPartition("far", partition, 2**63 - 1) for partition in range(3)], asynchronous=False)
    consumer.close()
    assert port.get("/v1/groups/far")["lag_records"] == 0
    assert port.get("/v1/groups")["items"][0]["name"] == "far"


def test_a_value_that_was_packed_well_is_not_unpacked_into_every_answer(port):
    make(port, "zeros", **{"max.message.bytes": 100_000_000})
    producer = Producer({"bootstrap.servers": port.broker.address, "compression.type": "zstd", "message.max.bytes": 100_000_000})
    producer.produce("zeros", b"\0" * 30_000_000)
    producer.produce("zeros", b"\0\1")
    producer.flush()
    long, short = port.get("/v1/topics/zeros/records?from=start")["records"]
    assert long["value"] == {"type": "cut", "bytes": 30_000_000}
    assert short["value"] == {"type": "binary", "data": "AAE="}


def test_a_reader_of_many_partitions_gets_what_comes(port):
    make(port, "wide", 80)
    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(port.get, "/v1/topics/wide/records?from=end&wait=30s")
        follower = Followed(port, "/v1/topics/wide/records?from=end")
        assert port.ask("POST", "/v1/topics/wide/records?partition=70", "late")[0] == 200
        assert json.loads(follower.event()["data"])["records"][0]["partition"] == 70
        # A reader of this many partitions polls, and may be answered early.
        assert waiting.result()["next"]


def test_a_follower_of_a_silent_topic_knows_its_place_before_the_first_record(port):
    make(port, "silent")
    follower = Followed(port, "/v1/topics/silent/records?from=end")
    assert follower.place() == "0:0"
    follower.connection.close()
    assert port.ask("POST", "/v1/topics/silent/records", "missed")[0] == 200
    again = Followed(port, "/v1/topics/silent/records?from=end", last="0:0")
    assert json.loads(again.event()["data"])["records"][0]["value"]["data"] == "missed"


def test_a_cursor_stays_with_the_partitions_that_were_chosen(port):
    make(port, "three", 3)
    for partition in range(3):
        assert port.ask("POST", f"/v1/topics/three/records?partition={partition}", "x")[0] == 200
    cursor = port.get("/v1/topics/three/records?from=start&partitions=1")["next"]
    assert port.get(f"/v1/topics/three/records?cursor={cursor}")["records"] == []
    assert port.ask("POST", "/v1/topics/three/records?partition=1", "y")[0] == 200
    assert len(port.get(f"/v1/topics/three/records?cursor={cursor}")["records"]) == 1


def test_rules_that_are_written_at_once_are_all_kept(port):
    rule = {"series": "connections", "above": 100_000}
    with ThreadPoolExecutor(8) as pool:
        written = pool.map(lambda number: port.ask("PUT", f"/v1/alert-rules/r{number}", rule)[0], range(40))
        assert set(written) == {200}
    port.broker.kill()
    port.broker.start()
    port.address = port.broker.http
    kept = {one["name"] for one in port.get("/v1/alert-rules")["items"]}
    assert {f"r{number}" for number in range(40)} <= kept


def test_a_stop_in_the_middle_of_a_measurement_leaves_no_topic(port):
    loads = {"patterns": ["steady"], "record_bytes": [100], "connections": [1], "seconds": 60}
    assert port.ask("POST", "/v1/benchmarks", loads)[0] == 201
    names = lambda: [one["name"] for one in port.get("/v1/topics?q=bench")["items"]]
    wait_until("under way", names)
    port.broker.stop()
    port.broker.start()
    port.address = port.broker.http
    wait_until("removed", lambda: not names())


def test_a_name_that_looks_like_a_secret_stays_a_name(tmp_path):
    from test_alerts import Listener

    (tmp_path / "secrets").mkdir()
    (tmp_path / "secrets" / "path").write_text("hidden")
    with Broker(tmp_path / "data", flags=("--set", f"alerts.secrets={tmp_path}/secrets")) as broker:
        port = Http(broker.http)
        well, broken = Listener(), Listener()
        assert port.ask("POST", "/v1/topics/t/records", {"records": [{"value": 1}]}, JSON)[0] == 200
        group = "{secret:path}"
        consumer = Consumer({"bootstrap.servers": broker.address, "group.id": group, "auto.offset.reset": "earliest"})
        consumer.commit(offsets=[TopicPartition("t", 0, 0)], asynchronous=False)
        consumer.close()
        assert port.ask("PUT", "/v1/sinks/well", {"kind": "slack", "url": well.url})[0] == 200
        assert port.ask("PUT", "/v1/sinks/broken", {"kind": "slack", "url": f"{broken.url}/broken"})[0] == 200
        rule = {"series": "groups/*/lag_records", "above": 0, "for": "0s"}
        wait_until("a value", lambda: any("secret" in name for name in port.get("/v1/history")["names"]), 90)
        assert port.ask("PUT", "/v1/alert-rules/behind", rule)[0] == 200
        wait_until("told", lambda: well.heard and broken.heard, 60)
        assert group in well.heard[0][2] and "hidden" not in well.heard[0][2]
        # Each change of a rule is another look: who heard it hears nothing more, who did not is tried again.
        for number in range(5):
            assert port.ask("PUT", f"/v1/alert-rules/r{number}", {"series": "x", "above": 1})[0] == 200
            tries = len(broken.heard)
            wait_until("tried again", lambda: len(broken.heard) > tries, 60)
        assert len(well.heard) == 1


def test_keys_values_and_headers_that_are_nothing_or_empty_stay_so(port):
    """Others made them text, left them out, or showed no record at all."""
    make(port, "nothing")
    records = [
        {"key": None, "value": {"n": 1}},
        {"key": "", "value": ""},
        {"key": "gone", "value": None, "headers": [{"name": "none", "value": None}, {"name": "empty", "value": ""}, {"name": "empty", "value": "twice"}]},
    ]
    assert port.ask("POST", "/v1/topics/nothing/records", {"records": records}, JSON)[0] == 200
    consumer = Consumer({"bootstrap.servers": port.broker.address, "group.id": "nothing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["nothing"])
    read = [(one.key(), one.value(), one.headers()) for one in consumer.consume(3, 30)]
    consumer.close()
    assert read == [(None, b'{"n": 1}', None), (b"", b"", None), (b"gone", None, [("none", None), ("empty", b""), ("empty", b"twice")])]
    empty = {"type": "string", "data": ""}
    shown = port.get("/v1/topics/nothing/records?from=start")["records"]
    assert [(one["key"], one["value"]) for one in shown] == [(None, {"type": "json", "data": {"n": 1}}), (empty, empty), ({"type": "string", "data": "gone"}, None)]
    assert [one["value"] for one in shown[2]["headers"]] == [None, empty, {"type": "string", "data": "twice"}]


def test_a_record_that_says_the_same_twice_or_fails_is_no_success(port):
    make(port, "strict", **{"max.message.bytes": 1000})
    double = '{"records":[{"key":"a","key":"b","value":1}]}'
    assert port.problem("POST", "/v1/topics/strict/records", double, JSON) == "RMQ-1007"
    long = {"records": [{"value": "x" * 2000}]}
    assert port.problem("POST", "/v1/topics/strict/records", long, JSON).startswith("RMQ-")
    assert port.get("/v1/topics/strict")["records"] == 0


def test_the_newest_record_is_there_however_one_gets_to_it(port):
    make(port, "newest")
    assert port.ask("POST", "/v1/topics/newest/records", {"records": [{"value": number} for number in range(20)]}, JSON)[0] == 200
    for place in ("-5", "15", "+15", "-5&max=5"):
        offsets = [one["offset"] for one in port.get(f"/v1/topics/newest/records?from={place}")["records"]]
        assert offsets == [15, 16, 17, 18, 19], place


def test_ten_thousand_connections_that_never_finish_their_request_disturb_nobody(port):
    resident = lambda: int(pathlib.Path(f"/proc/{port.broker.process.pid}/statm").read_text().split()[1]) * 4096
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(most, 12_000), most))
    before = resident()
    host, number = port.address.rsplit(":", 1)
    slow = []
    for _ in range(10_000):
        slow.append(socket.create_connection((host, number)))
        slow[-1].sendall(b"POST /v1/topics/hello/records HTTP/1.1\r\nHost: local")
    producer = Producer({"bootstrap.servers": port.broker.address})
    for value in range(100):
        producer.produce("hello", str(value))
    assert producer.flush(10) == 0
    assert resident() - before < 64 << 20
    # Each of them has its place for ten seconds.
    wait_until("room again", lambda: port.ask("GET", "/health/live")[0] == 200)
    for client in slow:
        client.close()
