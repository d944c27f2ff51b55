"""A topic as a table of keys, with real clients, on one broker and on three (docs/keys.md)."""

import base64
import http.client
import json
import os
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

from broker import Broker, binary, wait_until
from cluster import Cluster
from test_http_api import JSON, Http, read_all

ON = {"rapidmq.keys.index": "true"}
ABSENT = {"If-None-Match": "*"}


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("keys") / "data") as running:
        yield running


class Table(Http):
    def __init__(self, broker, topic):
        super().__init__(broker.http)
        self.topic, self.path = topic, f"/v1/kv/{topic}"

    def create(self, configs=ON, partitions=1):
        assert self.ask("POST", "/v1/topics", {"name": self.topic, "partitions": partitions, "configs": configs})[0] == 201
        return self

    def once(self, method, key, body=None, headers=None):
        """Status, ETag and body."""
        connection = self.connect()
        try:
            connection.request(method, f"{self.path}/{key}", body, headers or {})
            answer = connection.getresponse()
            return answer.status, answer.headers["etag"], answer.read()
        finally:
            connection.close()

    def do(self, *request):
        """As `once`, when the index is ready."""
        return wait_until("the index", lambda: (answer := self.once(*request))[0] != 503 and answer, 120)

    def watch(self, headers=None):
        """Each record, with the id of its event, and "ready" in its place."""
        def begin():
            connection = self.connect()
            connection.request("GET", f"{self.path}?max=50", headers={"Accept": "text/event-stream"} | (headers or {}))
            answer = connection.getresponse()
            return answer if answer.status == 200 else connection.close()

        with wait_until("a stream", begin, 120) as lines:
            for line in lines:
                name, _, text = line.decode().strip().partition(": ")
                if name == "id":
                    cursor = text
                elif name == "event":
                    yield text, cursor
                elif name == "data":
                    yield from ((record, cursor) for record in json.loads(text).get("records", []))


def kv(broker, *args, stdin=None):
    return subprocess.run([binary(), "kv", *args, "--http", broker.http], capture_output=True, input=stdin, timeout=120)


def producer(broker, **config):
    return Producer({"bootstrap.servers": broker.address, "partitioner": "murmur2_random", "linger.ms": 20, **config})


def test_values_and_keys_are_bytes_and_the_offset_is_the_version(shared):
    table, value = Table(shared, "plain").create(), bytes(range(256))
    assert table.do("GET", "a%2Fb")[0] == 404
    assert table.do("PUT", "a%2Fb", value, ABSENT | JSON)[:2] == (200, '"0"')
    assert table.do("GET", "a%2Fb") == (200, '"0"', value)
    assert table.do("GET", "a%2Fb", None, {"If-None-Match": '"7", W/"0"'}) == (304, '"0"', b"")
    for condition in (ABSENT, {"If-Match": '"1"'}):
        status, _, problem = table.do("PUT", "a%2Fb", "x", condition)
        assert status == 412 and "at offset 0" in json.loads(problem)["detail"]
    assert table.do("PUT", "a%2Fb", "", {"If-Match": '"0"', "RapidMQ-Header-by": "me"})[:2] == (200, '"1"')
    assert table.do("GET", "a%2Fb") == (200, '"1"', b"")
    record = json.loads(table.do("GET", "a%2Fb", None, {"Accept": "application/json"})[2])
    assert (record["offset"], record["key"]["data"], record["headers"][0]["name"]) == (1, "a/b", "by")
    assert [table.do("DELETE", "a%2Fb", None, {"If-Match": tag})[0] for tag in ('"0"', "*", "*")] == [412, 200, 412]
    assert table.do("GET", "a%2Fb")[0] == 404
    key = base64.urlsafe_b64encode(b"\xff\xfe\x00").decode()
    assert table.do("PUT", f"{key}?encoding=base64", "odd")[:2] == (200, '"3"')
    assert read_all(table, "plain")[-1]["key"] == {"type": "binary", "data": "//4A"}
    assert (table.do("GET", f"{key}?encoding=base64")[2], table.do("GET", key)[0]) == (b"odd", 404)


def test_a_wrong_request_names_its_fix_and_writes_nothing(shared):
    table, off = Table(shared, "strict").create(partitions=2), Table(shared, "off").create({})
    assert {off.problem(*request) for request in [("GET", "/v1/kv/off"), ("GET", "/v1/kv/off/a"), ("PUT", "/v1/kv/off/a", "1", ABSENT)]} == {"RMQ-8403"}
    wrong = [("a", {"If-Match": 'W/"0"'}), ("a", {"If-None-Match": '"0"'}), ("a", ABSENT | {"If-Match": "*"}), ("a", {"If-Match": "\xe9"}),
             ("a?if_key=a", {}), ("a!?encoding=base64", {}), ("a?if_key=d", ABSENT)]
    assert {table.problem("PUT", f"{table.path}/{key}", "1", headers) for key, headers in wrong} == {"RMQ-1001"}
    assert table.problem("POST", "/v1/topics/strict/records?key=a", "1", ABSENT) == "RMQ-1001"
    assert table.problem("POST", "/v1/topics/strict/records?key=a&if_key=a&acks=leader", "1", ABSENT) == "RMQ-1001"
    elsewhere = {"records": [{"partition": 1, "value": 1}]}  # The key `a` lives in partition 0.
    assert table.problem("POST", "/v1/topics/strict/records?partition=0&if_key=a", elsewhere, JSON | ABSENT) == "RMQ-1001"
    assert read_all(table, "strict") == read_all(off, "off") == []


def test_a_fencing_token_guards_a_whole_batch(shared):
    table = Table(shared, "jobs").create()
    token = table.do("PUT", "lock", "anna", ABSENT)[1]
    work = ("POST", "/v1/topics/jobs/records?if_key=lock", {"records": [{"key": "a", "value": 1}, {"key": "b", "value": 2}]})
    assert table.ask(*work, JSON | {"If-Match": token})[0] == 200
    assert table.do("PUT", "lock", "bob", {"If-Match": token})[0] == 200
    assert table.problem(*work, JSON | {"If-Match": token}) == "RMQ-8402"
    assert table.do("PUT", "a?if_key=lock", "late", {"If-Match": token})[0] == 412
    assert [record["key"]["data"] for record in read_all(table, "jobs")] == ["lock", "a", "b", "lock"]


def test_the_command_line_swaps_and_lists(shared):
    Table(shared, "cli").create().do("GET", "..")
    assert kv(shared, "put", "cli", "..", "--if-absent", stdin=b"\xff\n").stdout == b"stored at cli/0@0\n"
    assert kv(shared, "get", "cli", "..").stdout == b"\xff\n"
    assert [kv(shared, "put", "cli", "..", '{"a": 1.0}', "--if-offset", "0").returncode for _ in range(2)] == [0, 1]
    assert kv(shared, "get", "cli", "Li4=", "--base64").stdout == b'{"a": 1.0}'
    assert kv(shared, "delete", "cli", "", "--if-key", "..", "--if-offset", "1").returncode == 0
    assert kv(shared, "get", "cli", "").returncode == 3
    assert kv(shared, "watch", "cli", "--snapshot").stdout == b'cli/0@1\t..\t{"a": 1.0}\ncli/0@2\t\t(deleted)\n'


def test_keys_of_a_kafka_producer_are_found_after_compaction_and_kill_9(broker):
    small = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0"}
    table, writer = Table(broker, "prices").create(ON | small, partitions=3), producer(broker, **{"compression.type": "zstd"})
    for number in range(3000):
        writer.produce("prices", key=f"k{number % 100}", value=None if number >= 2990 else str(number))
    assert writer.flush(120) == 0

    def is_compacted():
        # Only what has left the write buffer can be compacted.
        assert all(table.do("PUT", f"filler?partition={partition}", bytes(400_000))[0] == 200 for partition in range(3))
        return len(table.get("/v1/topics/prices/records?from=start&max=1000&filter=key:k")["records"]) <= 100

    wait_until("compaction", is_compacted, 120, 0.2)
    for _ in range(2):
        found = [table.do("GET", f"k{number}") for number in range(100)]
        assert [body if status == 200 else status for status, _, body in found] == [b"%d" % n for n in range(2900, 2990)] + [404] * 10
        broker.kill()
        broker.start()
        table = Table(broker, "prices")


def test_many_keys_are_found_within_the_memory_of_a_core(tmp_path):
    """With TEST_SOAK there are more than its table holds."""
    count = 1_100_000 if os.environ.get("TEST_SOAK") else 20_000
    with Broker(tmp_path / "data", cores=1) as broker:
        table, writer = Table(broker, "many").create(), producer(broker, **{"queue.buffering.max.messages": count})
        for number in range(count):
            writer.produce("many", key=str(number), value=str(number))
        assert writer.flush(300) == 0
        for _ in range(2):
            table = Table(broker, "many")
            wait_until("a whole index", lambda: table.ask("GET", "/v1/kv/many?max=1")[0] == 200, 300)
            assert all(table.do("GET", number) == (200, f'"{number}"', b"%d" % number) for number in range(0, count, count // 20))
            assert table.do("GET", "none")[0] == 404 and table.do("PUT", "0", "late", ABSENT)[0] == 412
            core = table.get("/v1/cores")["items"][0]
            assert min(count, 700_000) <= core["key_index_keys"] <= min(count, 1_010_000)
            assert core["key_index_overflowed_partitions"] == (count > 1_000_000)
            broker.kill()
            broker.start()


def test_a_transaction_counts_once_it_is_committed_and_holds_up_no_other_key(shared):
    table, writer = Table(shared, "ledger").create(), producer(shared, **{"transactional.id": "t", "transaction.timeout.ms": 600000})
    writer.init_transactions(120)
    tag = table.do("PUT", "a", "old")[1]
    for value, end in (("aborted", writer.abort_transaction), ("new", writer.commit_transaction)):
        writer.begin_transaction()
        writer.produce("ledger", key="a", value=value)
        assert writer.flush(120) == 0
        assert table.do("GET", "a") == (200, tag, b"old")
        status, _, problem = table.do("PUT", "a", "mine", {"If-Match": tag})
        assert status == 412 and b"open transaction" in problem
        assert table.do("PUT", "b", value)[0] == 200 and table.do("GET", "b")[2] == value.encode()
        end(120)
    wait_until("the marker", lambda: table.do("GET", "a")[2] == b"new", 120)


def test_a_watch_gives_a_whole_snapshot_and_then_every_change_once(shared):
    table = Table(shared, "board").create(partitions=3)
    assert next(table.watch())[0] == "ready"

    def write(numbers):
        records = [{"key": f"k{number % 200}", "value": number} for number in numbers]
        assert table.ask("POST", "/v1/topics/board/records", {"records": records}, JSON)[0] == 200

    write(range(2000))
    with ThreadPoolExecutor(1) as pool:
        busy = pool.submit(lambda: [write(range(first, first + 20)) for first in range(2000, 3000, 20)])
        events, seen, values = table.watch(), [], {}
        for record, cursor in events:
            if record == "ready":
                assert len(values) == 200 and min(values.values()) >= 1800
            else:
                key, value = record["key"]["data"], int(record["value"]["data"])
                assert value == values[key] + 200 if "ready" in seen else value > values.get(key, 1799)
                values[key] = value
            seen.append(record)
            if "ready" in seen and min(values.values()) == 2800:
                break
        busy.result()
    assert table.do("DELETE", "k1")[0] == 200
    for stream in (events, table.watch({"Last-Event-ID": cursor})):
        record = next(stream)[0]
        assert (record["key"]["data"], record["value"]) == ("k1", None)
    pages = [table.get("/v1/kv/board?max=70")]
    while not pages[-1]["complete"]:
        pages.append(table.get(f"/v1/kv/board?max=70&cursor={pages[-1]['next']}"))
    assert sorted(record["key"]["data"] for page in pages for record in page["records"]) == sorted(values)


def test_a_counter_loses_no_increment_through_three_brokers_and_a_killed_leader(tmp_path):
    with Cluster(tmp_path, cores=(1, 1, 1)) as cluster:
        cluster.create("counter", configs=ON)
        tables, done, acknowledged = [Table(node, "counter") for node in cluster.nodes], threading.Event(), [[] for _ in range(6)]

        def increment(client):
            table = tables[client % 3]
            while not done.is_set():
                try:
                    newest = max([0] + [own[-1] for own in acknowledged if own])
                    status, tag, body = table.once("GET", "n")
                    if status == 200 or b"RMQ-8401" in body:
                        count = int(body) if status == 200 else 0
                        assert count >= newest, "a read misses an acknowledged write"
                        if table.once("PUT", "n", str(count + 1), {"If-Match": tag} if tag else ABSENT)[0] == 200:
                            acknowledged[client].append(count + 1)
                except (OSError, http.client.HTTPException):
                    done.wait(0.05)

        def go_on():
            goal = sum(map(len, acknowledged)) + 40
            wait_until("increments", lambda: sum(map(len, acknowledged)) >= goal or any(one.done() for one in clients), 180)

        with ThreadPoolExecutor(6) as pool:
            clients = [pool.submit(increment, client) for client in range(6)]
            try:
                go_on()
                cluster.leader("counter").kill()
                go_on()
            finally:
                done.set()
        for client in clients:
            client.result()
        # An increment without an answer may be in the log too. Each one must have built on the one before.
        survivor = Table(cluster.running()[0], "counter")
        counts = [int(record["value"]["data"]) for record in read_all(survivor, "counter")]
        assert counts == list(range(1, len(counts) + 1))
        every = [count for own in acknowledged for count in own]
        assert len(set(every)) == len(every) and set(every) <= set(counts)
        assert next(survivor.watch())[0]["offset"] >= max(every) - 1
