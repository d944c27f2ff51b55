"""Deduplication by `rmq-id` with real clients, on one broker and on three (docs/deduplication.md)."""

import json
import os
import subprocess

import pytest
from confluent_kafka import KafkaError, Producer

from broker import ROOT, Broker, wait_until
from clients import JAVA_LIBS
from cluster import Cluster
from test_backup import back_up, restored
from test_delays import JSON, create, named, read, send
from test_http_api import Http, read_all

WINDOW = {"rapidmq.dedup.window.ms": "3600000"}
# What `write_gaps` shows to readers.
VISIBLE = ["a@0", "b@1", "c@5", "d@8"]
GAPS_END = 14


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("duplicates") / "data") as running:
        yield running


def write_gaps(broker, topic):
    """Batches of duplicates only, in the middle and at the end, and mixed ones that end with a duplicate."""
    create(broker, topic, WINDOW)
    for names in ("ab", "ab", "acb", "bdab", "abc"):
        records = [(name, {"rmq-id": name, "padding": "x" * 500}) for name in names]
        offsets = send(broker.address, topic, records, **{"compression.type": "lz4", "batch.num.messages": len(names), "linger.ms": 5000})
    assert offsets[-1] == GAPS_END - 1


def test_readers_pass_the_gaps_that_duplicates_leave(shared):
    write_gaps(shared, "gaps")
    assert named(read(shared.address, "gaps")) == VISIBLE
    assert [f"{one['value']['data']}@{one['offset']}" for one in read_all(Http(shared.http), "gaps")] == VISIBLE
    assert send(shared.address, "gaps", [("e", {"rmq-id": ""})])[0].code() == KafkaError.INVALID_RECORD


# rabbitmq-message-deduplication 121: every second duplicate was stored.
def test_a_producer_without_sequences_gets_the_first_offset_for_every_duplicate(shared):
    create(shared, "plain", WINDOW)
    records = [("other", {})] + [("one", {"rmq-id": "1"})] * 6
    assert send(shared.address, "plain", records, **{"enable.idempotence": False, "batch.num.messages": 1}) == [0] + [1] * 6


def test_only_a_committed_transaction_makes_duplicates(shared):
    create(shared, "deals", WINDOW)
    producer = Producer({"bootstrap.servers": shared.address, "transactional.id": "deals"})
    producer.init_transactions(120)
    for value, end in (("aborted", producer.abort_transaction), ("kept", producer.commit_transaction), ("again", producer.commit_transaction)):
        producer.begin_transaction()
        producer.produce("deals", value, partition=0, headers={"rmq-id": "1"})
        assert producer.flush(120) == 0
        end(120)
    send(shared.address, "deals", [("last", {})])
    found = read(shared.address, "deals", lambda found: found and found[-1][0].value() == b"last")
    assert [message.value() for message, _ in found] == [b"kept", b"last"]


def places(answer):
    return [(one["partition"], one["offset"]) for one in answer["results"]]


def with_ids(names):
    return {"records": [{"value": name, "headers": [{"name": "rmq-id", "value": name}]} for name in names]}


def test_a_repeated_request_gets_the_first_offsets(shared):
    port, path = Http(shared.http), "/v1/topics/keyed/records"
    create(shared, "keyed", WINDOW, partitions=3)
    records = [{"value": str(number)} for number in range(10)]
    first = port.ask("POST", path, {"records": records}, JSON | {"Idempotency-Key": "k"})[1]
    again = port.ask("POST", path, {"records": records}, JSON | {"Idempotency-Key": '"k"'})[1]
    assert places(again) == places(first) and len(set(places(first))) == 10
    assert [[one.get("duplicate") for one in answer["results"]] for answer in (first, again)] == [[None] * 10, [True] * 10]
    lines = "".join(json.dumps(one) + "\n" for one in [*records, {"value": "new"}])
    streamed = port.ask("POST", path, lines, {"content-type": "application/x-ndjson", "Idempotency-Key": "k"})[1]
    assert [place for line in streamed.splitlines() for place in places(json.loads(line))][:10] == places(first)
    assert len(read_all(port, "keyed")) == 11


def test_each_record_of_a_mixed_request_gets_its_own_offset(shared):
    port, path = Http(shared.http), "/v1/topics/mixed/records"
    create(shared, "mixed", WINDOW)
    port.ask("POST", path, with_ids("abc"), JSON)
    status, answer = port.ask("POST", path, with_ids("cadbdea"), JSON)
    assert status == 200 and [offset for _, offset in places(answer)] == [2, 0, 3, 1, 3, 4, 0]
    assert port.problem("POST", path, with_ids("fa"), JSON | {"If-Match": "5"})
    assert [one["value"]["data"] for one in read_all(port, "mixed")] == list("abcde")


def test_a_key_that_would_have_no_effect_is_refused(shared):
    port = Http(shared.http)
    create(shared, "windowless", {})
    create(shared, "strict", WINDOW)
    status, answer = port.ask("POST", "/v1/topics/windowless/records", "a", {"Idempotency-Key": "k"})
    assert status == 400 and "--set rapidmq.dedup.window.ms=" in answer["detail"]
    for key in ("", "k 1", "k" * 101):
        assert port.ask("POST", "/v1/topics/strict/records", "a", {"Idempotency-Key": key})[0] == 400
    assert port.problem("PATCH", "/v1/topics/strict", {"configs": {"rapidmq.dedup.window.ms": 3_600_001}})
    assert read_all(port, "windowless") == read_all(port, "strict") == []


def test_a_restored_topic_knows_its_ids_and_hides_its_notes(broker, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create(broker, "saved", WINDOW)
    send(broker.address, "saved", [("a", {"rmq-id": "a"})] * 2, **{"batch.num.messages": 1})
    back_up(broker.http)
    with restored() as new:
        assert places(Http(new.http).ask("POST", "/v1/topics/saved/records", with_ids("ab"), JSON)[1]) == [(0, 0), (0, 2)]
        assert named(read(new.address, "saved")) == ["a@0", "b@2"]


def send_through(address, topic, count, harm, is_idempotent):
    """Sends every id, with a timestamp of 1970. `harm` comes after the first acknowledgement."""
    results = []
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": is_idempotent, "acks": "all", "batch.num.messages": 70,
                         "compression.type": "lz4", "reconnect.backoff.max.ms": 200, "log_level": 0})
    for number in range(count):
        producer.produce(topic, str(number), partition=0, timestamp=1, headers={"rmq-id": str(number)}, on_delivery=lambda error, _: results.append(error))
    wait_until("an acknowledgement", lambda: producer.poll(0.001) or results, 120)
    harm()
    assert producer.flush(120) == 0 and results == [None] * count


def check_once(address, topic, count):
    assert sorted(int(message.value()) for message, _ in read(address, topic)) == list(range(count))


def test_kill_9_between_repetitions_loses_no_id_and_repeats_none(broker):
    create(broker, "killed", WINDOW)
    for count, is_idempotent in ((3000, False), (6000, True), (9000, False)):
        send_through(broker.address, "killed", count, lambda: (broker.kill(), broker.start()), is_idempotent)
    check_once(broker.address, "killed", 9000)


if os.environ.get("TEST_SOAK"):

    def test_a_killed_leader_of_three_loses_no_id_and_repeats_none(tmp_path):
        with Cluster(tmp_path, cores=(1, 1, 1)) as cluster:
            cluster.create("elected", configs=WINDOW)
            leader = cluster.leader("elected")
            port, path = Http(next(node for node in cluster.nodes if node is not leader).http), "/v1/topics/elected/records"
            write = lambda names: wait_until("a write", lambda: (said := port.ask("POST", path, with_ids(names), JSON))[0] == 200 and said[1], 120)
            assert places(write("01")) == [(0, 0), (0, 1)]
            send_through(cluster.bootstrap, "elected", 5000, leader.kill, False)
            left = ",".join(node.address for node in cluster.running())
            send_through(left, "elected", 6000, lambda: None, True)
            assert places(write("10")) == [(0, 1), (0, 0)]
            check_once(left, "elected", 6000)

    def test_java_passes_the_gaps_that_duplicates_leave(shared):
        write_gaps(shared, "java")
        source = ROOT / "tests/blackbox/java/src/main/java/clients/ReadToEnd.java"
        done = subprocess.run(["java", "-cp", f"{JAVA_LIBS}/*", source, shared.address, "java"], capture_output=True, text=True, timeout=300)
        assert done.stdout.split() == VISIBLE * 2, done.stderr

    @pytest.mark.parametrize("client", ["kafka-go", "franz-go", "sarama"])
    def test_a_go_client_passes_the_gaps_that_duplicates_leave(shared, client):
        program = ROOT / "target/compat/hidden"
        subprocess.run(["go", "build", "-C", ROOT / "tests/compat/go", "-buildvcs=false", "-o", program, "./hidden"], check=True)
        write_gaps(shared, client)
        with subprocess.Popen([program, client, shared.address, client], stdout=subprocess.PIPE, text=True) as reader:
            assert [reader.stdout.readline().strip() for _ in VISIBLE] == VISIBLE
            send(shared.address, client, [("last", {})])
            assert reader.stdout.read().split() == [f"last@{GAPS_END}"]
