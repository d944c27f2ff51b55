"""Delayed records and schedules with real clients, on one broker and on three (docs/delays.md)."""

import collections
import json
import os
import subprocess
import sys
import time

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from broker import ROOT, Broker, binary, wait_until
from clients import JAVA_LIBS
from cluster import Cluster
from test_backup import back_up, restored
from test_http_api import Http, read_all

ON = {"rapidmq.headers.enable": "true"}
FAR = {"rmq-delay": "6d"}
JSON = {"content-type": "application/json"}
# What the fixture `gaps` shows to readers.
VISIBLE = ["a@300", "b@302", "c@604"]
GAPS_END = 905


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("delays") / "data", flags=("--set", "group.initial-rebalance-delay=0s")) as running:
        yield running


def create(broker, topic, configs=ON, partitions=1):
    status, answer = Http(broker.http).ask("POST", "/v1/topics", {"name": topic, "partitions": partitions, "configs": configs})
    assert status == 201, answer


def send(address, topic, records, **config):
    """Writes (value, headers) to partition 0, and returns the offset or the error of each."""
    results = []
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, "linger.ms": 50, **config})
    for value, headers in records:
        producer.produce(topic, value, partition=0, headers=headers, on_delivery=lambda error, sent: results.append(error or sent.offset()))
    assert producer.flush(120) == 0
    return results


def read(address, topic, until=None, **config):
    """The records of partition 0 up to its end, once `until` holds for them; each with the time at which it came."""
    consumer = Consumer({"bootstrap.servers": address, "group.id": "none", "enable.auto.commit": False,
                         "enable.partition.eof": True, "fetch.wait.max.ms": 20, **config})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    found, deadline = [], time.monotonic() + 120
    try:
        while time.monotonic() < deadline:
            message = consumer.poll(0.1)
            if message is None:
                continue
            if not message.error():
                found.append((message, time.time()))
            elif message.error().code() == KafkaError._PARTITION_EOF and (until is None or until(found)):
                return found
        raise AssertionError(f"only {len(found)} records of {topic} came")
    finally:
        consumer.close()


def named(found):
    return [f"{message.value().decode()}@{message.offset()}" for message, _ in found]


def cli(broker, *args):
    return subprocess.run([binary(), "delay", *args, "--http", broker.http], capture_output=True, text=True, timeout=60)


def write_gaps(broker, topic):
    """Hidden ranges at the start, in the middle and at the end. Each is longer than what one fetch skips."""
    create(broker, topic)
    hidden = [("x" * 4000, FAR)] * 300
    for records in (hidden, [("a", {}), ("x", FAR), ("b", {}), ("x", FAR)], hidden, [("c", {})], hidden):
        offsets = send(broker.address, topic, records, **{"compression.type": "lz4", "batch.num.messages": 40})
    assert offsets[-1] == GAPS_END - 1


@pytest.fixture(scope="module")
def gaps(shared):
    write_gaps(shared, "gaps")
    return "gaps"


@pytest.mark.parametrize("config", [{}, {"isolation.level": "read_uncommitted"}, {"fetch.min.bytes": 100_000}])
def test_librdkafka_reads_across_hidden_ranges_to_the_end(shared, gaps, config):
    assert named(read(shared.address, gaps, **config)) == VISIBLE


def test_kafka_python_reads_across_hidden_ranges_to_the_end(shared, gaps):
    import kafka

    consumer, part, found = kafka.KafkaConsumer(bootstrap_servers=shared.address, fetch_max_wait_ms=10), kafka.TopicPartition(gaps, 0), []
    consumer.assign([part])
    consumer.seek_to_beginning(part)

    def has_ended():
        found.extend(f"{one.value.decode()}@{one.offset}" for one in consumer.poll(timeout_ms=100).get(part, ()))
        return consumer.position(part) == GAPS_END

    wait_until("the end", has_ended, 120)
    consumer.close()
    assert found == VISIBLE


def test_java_reads_across_hidden_ranges_to_the_end(shared, gaps):
    source = ROOT / "tests/blackbox/java/src/main/java/clients/ReadToEnd.java"
    done = subprocess.run(["java", "-cp", f"{JAVA_LIBS}/*", source, shared.address, gaps], capture_output=True, text=True, timeout=300)
    assert done.stdout.split() == VISIBLE * 2, done.stderr


def test_our_own_readers_cross_hidden_ranges(shared, gaps):
    port, found, cursor = Http(shared.http), [], "0:0"
    while cursor != f"0:{GAPS_END}":
        page = port.get(f"/v1/topics/{gaps}/records?cursor={cursor}")
        assert page["next"] != cursor
        found, cursor = found + page["records"], page["next"]
    assert [f"{one['value']['data']}@{one['offset']}" for one in found] == VISIBLE
    assert [one["offset"] for one in port.get(f"/v1/topics/{gaps}/search?from=start")["records"]] == [300, 302, 604]
    printed = subprocess.check_output([binary(), "cat", "-b", shared.address, "-C", "-t", gaps, "-o", "beginning", "-e", "-q"], timeout=120)
    assert printed.split() == [b"a", b"b", b"c"]


if os.environ.get("TEST_SOAK"):

    @pytest.mark.parametrize("client", ["kafka-go", "franz-go", "sarama"])
    def test_a_go_client_reads_across_hidden_ranges(shared, client):
        program = ROOT / "target/compat/hidden"
        subprocess.run(["go", "build", "-C", ROOT / "tests/compat/go", "-buildvcs=false", "-o", program, "./hidden"], check=True)
        write_gaps(shared, client)
        with subprocess.Popen([program, client, shared.address, client], stdout=subprocess.PIPE, text=True) as reader:
            assert [reader.stdout.readline().strip() for _ in VISIBLE] == VISIBLE
            send(shared.address, client, [("last", {})])
            assert reader.stdout.read().split() == [f"last@{GAPS_END}"]


def test_a_copy_comes_after_its_time_with_the_producers_headers(shared):
    create(shared, "later")
    due = int(time.time() * 1000) + 1000
    before = time.time()
    send(shared.address, "later", [("far", FAR), ("after", {"rmq-delay": "300ms", "own": "1"}), ("at", {"rmq-deliver-at": str(due)})])
    found = {message.value(): (message, came) for message, came in read(shared.address, "later", lambda found: len(found) >= 2)}
    assert set(found) == {b"after", b"at"} and found[b"at"][1] >= due / 1000
    message, came = found[b"after"]
    assert came >= message.timestamp()[1] / 1000 >= before + 0.299
    assert message.headers()[:2] == [("own", b"1"), ("rmq-parked-at", b"1")]


def test_refusals_name_their_fix_through_every_door(shared):
    port = Http(shared.http)
    create(shared, "off", {})
    create(shared, "strict")
    assert send(shared.address, "off", [("a", FAR)])[0].code() == KafkaError.INVALID_RECORD
    status, answer = port.ask("POST", "/v1/topics/off/records", "a", {"RapidMQ-Header-rmq-delay": "1s"})
    assert status >= 400 and "rapidmq topic alter off --set rapidmq.headers.enable=true" in json.dumps(answer)
    done = shared.cli("produce", "strict", "--header", "rmq-schedule=@every 5m", "a")
    assert done.returncode != 0 and "needs a key" in done.stderr
    assert port.problem("PATCH", "/v1/topics/strict", {"configs": {"cleanup.policy": "compact"}})
    assert [one["end"] for name in ("off", "strict") for one in port.get(f"/v1/topics/{name}/partitions")["items"]] == [0, 0]


def test_an_operator_lists_and_cancels_what_waits(shared):
    port = Http(shared.http)
    create(shared, "plans", partitions=2)
    wanted = [(1, "rmq-delay", "2d"), (0, "rmq-delay", "3d"), (0, "rmq-schedule", "@every 1d"), (1, "rmq-delay", "1")]
    records = [{"partition": at, "key": text, "value": "v", "headers": [{"name": name, "value": text}]} for at, name, text in wanted]
    assert port.ask("POST", "/v1/topics/plans/records", {"records": records}, JSON)[0] == 200
    wait_until("the copy", lambda: read_all(port, "plans"))
    listed = json.loads(cli(shared, "list", "plans", "-o", "json").stdout)
    assert [(one["record"], one["schedule"]) for one in listed] == [("plans/0@1", "@every 1d"), ("plans/1@0", None), ("plans/0@0", None)]
    assert port.problem("POST", "/v1/topics/plans/purge", {"before": "end", "after": "0"}) == "RMQ-8104"
    assert port.problem("DELETE", "/v1/delayed/plans?partition=1&offset=1") == "RMQ-8102"
    assert [cli(shared, "cancel", one).returncode for one in ("plans/0@1", "plans/1@0", "plans/1@99", "plans")] == [0, 0, 3, 2]
    left = port.get("/v1/delayed/plans")
    assert ([one["key"] for one in left["items"]], left["records"], left["schedules"]) == (["3d"], 1, 0)


def test_a_backup_keeps_what_waits_and_repeats_no_copy(broker, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create(broker, "saved")
    send(broker.address, "saved", [("far", FAR), ("near", {"rmq-delay": "1"})])
    read(broker.address, "saved", len)
    assert Http(broker.http).ask("PATCH", "/v1/topics/saved", {"configs": {"rapidmq.headers.enable": None}})[0] == 200
    back_up(broker.http)
    with restored() as new:
        assert [one["value"] for one in Http(new.http).get("/v1/delayed/saved")["items"]] == ["far"]
        assert [message.value() for message, _ in read(new.address, "saved")] == [b"near"]


def test_the_reminder_service_reminds(shared):
    create(shared, "reminders")
    example = ROOT / "examples/reminders.py"
    assert len(example.read_text().splitlines()) == 10
    command = ["timeout", "120", sys.executable, example, shared.address, "reminders", "200ms", "call Bob"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as service:
        line = service.stdout.readline()
        service.terminate()
    assert line == "reminder: call Bob\n"


def timers(count, span_ms):
    return [(str(number), {"rmq-delay": str(200 + number * 7919 % span_ms)}) for number in range(count)]


def check_once(address, topic, count):
    """Every timer has one copy. The last record is due after all of them, so no copy can follow it."""
    read(address, topic, lambda found: len({message.value() for message, _ in found}) >= count)
    send(address, topic, [("last", {"rmq-delay": "10"})])
    found = read(address, topic, lambda found: found and found[-1][0].value() == b"last")
    copies = collections.Counter(message.value().decode() for message, _ in found)
    assert copies == collections.Counter([*map(str, range(count)), "last"])


def test_kill_9_in_the_middle_loses_no_timer_and_repeats_none(broker):
    create(broker, "timers")
    send(broker.address, "timers", [("far", FAR), *timers(3000, 2000)], **{"batch.num.messages": 100})
    for _ in range(2):
        read(broker.address, "timers", len)
        broker.kill()
        broker.start()
    check_once(broker.address, "timers", 3000)
    assert [one["value"] for one in Http(broker.http).get("/v1/delayed/timers")["items"]] == ["far"]


def test_a_killed_leader_of_three_loses_no_timer_and_no_cancellation(tmp_path):
    with Cluster(tmp_path, cores=(1, 1, 1)) as cluster:
        cluster.create("timers", configs=ON)
        leader = cluster.leader("timers")
        other = next(node for node in cluster.nodes if node is not leader)
        assert send(cluster.bootstrap, "timers", [("kept", FAR), ("cancelled", FAR)]) == [0, 1]
        wait_until("a cancellation through another broker", lambda: cli(other, "cancel", "timers/0@1").returncode == 0, 120)
        send(cluster.bootstrap, "timers", timers(1000, 2000), **{"batch.num.messages": 100})
        read(cluster.bootstrap, "timers", len)
        leader.kill()
        check_once(",".join(node.address for node in cluster.running()), "timers", 1000)
        for node in cluster.running():
            listed = wait_until("a list", lambda node=node: cli(node, "list", "timers", "-o", "json").stdout, 120)
            assert [one["value"] for one in json.loads(listed)] == ["kept"]
