"""Views with real clients, on one broker and on three (docs/views.md)."""

import json
import os
import subprocess
import time

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic

from broker import ROOT, Broker, binary, wait_until
from clients import JAVA_LIBS
from cluster import Cluster
from https import secured
from mirroring import Mirror
from test_backup import back_up, restored
from test_delays import JSON, create, named, read, send
from test_http_api import Followed, Http

EU, US = {"region": "eu"}, {"region": "us"}
FILTER = 'header.region == "eu"'
# What the fixture `sparse` shows.
SHOWN = ["a@300", "b@302", "c@604"]
END = 905


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("views") / "data", flags=("--set", "group.initial-rebalance-delay=0s")) as running:
        yield running


def of(source):
    return {"rapidmq.view.of": source, "rapidmq.view.filter": FILTER}


def view(broker, name, source, *flags):
    done = broker.cli("topic", "create", name, "--view-of", source, *(flags or ("--filter", FILTER)))
    assert done.returncode == 0, done.stderr
    return name


def write_sparse(broker, source):
    """Blank ranges at the start, in the middle and at the end. Each is longer than what a fetch without a deadline scans."""
    create(broker, source, {})
    blank = [("x" * 16_000, US)] * 300
    for records in (blank, [("a", EU), ("x", US), ("b", EU), ("x", US)], blank, [("c", EU)], blank):
        offsets = send(broker.address, source, records, **{"compression.type": "lz4", "batch.num.messages": 40})
    assert offsets[-1] == END - 1
    return view(broker, f"{source}.eu", source)


@pytest.fixture(scope="module")
def sparse(shared):
    return write_sparse(shared, "orders")


@pytest.mark.parametrize("config", [{}, {"isolation.level": "read_uncommitted"}, {"fetch.min.bytes": 100_000}])
def test_librdkafka_reads_a_sparse_view_to_its_end(shared, sparse, config):
    assert named(read(shared.address, sparse, **config)) == SHOWN


def test_kafka_python_reads_a_sparse_view_to_its_end(shared, sparse):
    import kafka

    consumer, part, found = kafka.KafkaConsumer(bootstrap_servers=shared.address, fetch_max_wait_ms=10), kafka.TopicPartition(sparse, 0), []
    consumer.assign([part])
    consumer.seek_to_beginning(part)

    def has_ended():
        found.extend(f"{one.value.decode()}@{one.offset}" for one in consumer.poll(timeout_ms=100).get(part, ()))
        return consumer.position(part) == END

    wait_until("the end", has_ended, 120)
    consumer.close()
    assert found == SHOWN


def test_java_reads_a_sparse_view_to_its_end(shared, sparse):
    source = ROOT / "tests/blackbox/java/src/main/java/clients/ReadToEnd.java"
    done = subprocess.run(["java", "-cp", f"{JAVA_LIBS}/*", source, shared.address, sparse], capture_output=True, text=True, timeout=300)
    assert done.stdout.split() == SHOWN * 2, done.stderr


def test_our_own_readers_read_a_sparse_view_to_its_end(shared, sparse):
    port, found, cursor = Http(shared.http), [], "0:0"
    while cursor != f"0:{END}":
        page = port.get(f"/v1/topics/{sparse}/records?cursor={cursor}")
        assert page["next"] != cursor
        found, cursor = found + page["records"], page["next"]
    assert [f"{one['value']['data']}@{one['offset']}" for one in found] == SHOWN
    assert [one["offset"] for one in port.get(f"/v1/topics/{sparse}/search?from=start")["records"]] == [300, 302, 604]
    printed = subprocess.check_output([binary(), "cat", "-b", shared.address, "-C", "-t", sparse, "-o", "beginning", "-e", "-q"], timeout=120)
    assert printed.split() == [b"a", b"b", b"c"]


if os.environ.get("TEST_SOAK"):

    @pytest.mark.parametrize("client", ["kafka-go", "franz-go", "sarama"])
    def test_a_go_client_reads_a_sparse_view(shared, client):
        program = ROOT / "target/compat/hidden"
        subprocess.run(["go", "build", "-C", ROOT / "tests/compat/go", "-buildvcs=false", "-o", program, "./hidden"], check=True)
        with subprocess.Popen([program, client, shared.address, write_sparse(shared, client)], stdout=subprocess.PIPE, text=True) as reader:
            assert [reader.stdout.readline().strip() for _ in SHOWN] == SHOWN
            send(shared.address, client, [("last", EU)])
            assert reader.stdout.read().split() == [f"last@{END}"]

    def test_a_view_follows_its_source_to_another_broker(tmp_path):
        with Cluster(tmp_path, cores=(1, 2, 1)) as cluster:
            cluster.create("ticks", replicas=1)
            cluster.wait_in_sync(view(cluster.nodes[0], "ticks.eu", "ticks"), 1)
            send(cluster.bootstrap, "ticks", [("x", US), ("a", EU)])
            target = cluster.partitions("ticks")[0]["leader_id"] % 3 + 1
            assert "is a view" in cluster.nodes[0].cluster("reassign", f"ticks.eu/0={target}", "--yes").stderr
            done = cluster.nodes[0].cluster("reassign", f"ticks/0={target}", "--yes")
            assert done.returncode == 0, done.stderr
            wait_until("the move", lambda: all(cluster.partitions("ticks.eu", node)[0]["replica_nodes"] == [target] for node in cluster.nodes), 120)
            assert named(read(cluster.bootstrap, "ticks.eu")) == ["a@1"]

    def test_a_mirror_copies_what_a_view_shows_into_a_topic(shared, sparse, broker):
        mirror = Mirror(broker)
        mirror.create(shared.address, "--topics", sparse)
        mirror.copied(sparse, END)
        assert named(read(broker.address, sparse)) == SHOWN
        assert Http(broker.http).get(f"/v1/topics/{sparse}")["view"] is None


def poll(consumer, count):
    found = []

    def has_all():
        found.extend(one for one in consumer.consume(count, 0.1) if not one.error())
        return len(found) >= count

    wait_until(f"{count} records", has_all, 120)
    return found


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_follows_a_view_into_added_partitions_with_its_own_commits_and_lag(shared, protocol):
    port, admin, source, name = Http(shared.http), AdminClient({"bootstrap.servers": shared.address}), protocol, f"{protocol}.eu"
    create(shared, source, {}, partitions=2)
    admin.create_topics([NewTopic(name, -1, config=of(source))])[name].result(120)
    producer = Producer({"bootstrap.servers": shared.address})
    pace = {"heartbeat.interval.ms": 100} if protocol == "classic" else {}
    consumer = Consumer({"bootstrap.servers": shared.address, "group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest",
                         "enable.auto.commit": False, "topic.metadata.refresh.interval.ms": 100, "fetch.wait.max.ms": 20, **pace})
    admin.create_partitions([NewPartitions(source, 3)])[source].result(120)
    consumer.subscribe([f"^{protocol}\\.e.*"])
    wait_until("three partitions", lambda: len(producer.list_topics(source, 60).topics[source].partitions) == 3)
    for partition in range(3):
        for headers in (US, EU, US):
            producer.produce(source, headers["region"], partition=partition, headers=headers)
    assert producer.flush(120) == 0
    found = poll(consumer, 3)
    assert sorted((one.topic(), one.partition(), one.offset(), one.value()) for one in found) == [(name, at, 1, b"eu") for at in range(3)]
    consumer.commit(offsets=[TopicPartition(name, at, 2) for at in range(3)], asynchronous=False)
    assert consumer.committed([TopicPartition(source, 0)], 120)[0].offset < 0
    consumer.close()

    def lags():
        status, group = port.ask("GET", f"/v1/groups/{protocol}")
        return status == 200 and [(one["topic"], one["end"], one["lag_records"]) for one in group["partitions"]]

    wait_until("the lag", lambda: lags() == [(name, 3, 1)] * 3)


def test_a_fetch_of_several_partitions_is_not_answered_for_records_that_it_does_not_get(shared):
    import kafka

    create(shared, "busy", {}, partitions=2)
    parts = [kafka.TopicPartition(view(shared, "busy.eu", "busy"), 0), kafka.TopicPartition("busy.eu", 1)]
    send(shared.address, "busy", [("x", US)])
    consumer = kafka.KafkaConsumer(bootstrap_servers=shared.address, fetch_max_wait_ms=700)
    consumer.assign(parts)
    for part in parts:
        consumer.seek(part, 0)
    began = time.monotonic()
    wait_until("the carrier", lambda: not consumer.poll(timeout_ms=20) and consumer.position(parts[0]) == 1, 120)
    assert time.monotonic() - began >= 0.7
    consumer.close()


def test_a_view_is_marked_and_what_needs_a_log_is_refused_with_its_fix(shared, sparse):
    port = Http(shared.http)
    listed = {one["name"]: one for one in port.get("/v1/topics")["items"]}
    assert (listed["orders"]["view"], listed[sparse]["view"]) == (None, {"of": "orders", "filter": FILTER, "newest": False})
    assert (listed[sparse]["size_bytes"], listed[sparse]["unknown_partitions"]) == (0, 0)
    wait_until("its end", lambda: [one["end"] for one in port.get(f"/v1/topics/{sparse}/partitions")["items"]] == [END])
    assert "views are deleted with it" in port.ask("DELETE", "/v1/topics/orders?dry_run=true")[1]["plan"][0]["effect"]
    assert "orders" in shared.cli("topic", "describe", sparse).stdout.split("rapidmq.view.of")[1]
    assert send(shared.address, sparse, [("a", EU)], **{"enable.idempotence": False})[0].code() == KafkaError.POLICY_VIOLATION
    for method, path, body in [("POST", "/v1/topics/%s/records", "a"), ("POST", "/v1/topics/%s/purge", {"before": "end"}),
                               ("PATCH", "/v1/topics/%s", {"partitions": 2}), ("POST", "/v1/queues/%s/workers/take", None),
                               ("GET", "/v1/delayed/%s", None)]:
        assert "RMQ-8451" in json.dumps(port.ask(method, path % sparse, body)), path
    for words in (["produce", sparse, "a"], ["topic", "alter", sparse, "--partitions", "2"],
                  ["topic", "create", "wrong", "--view-of", "orders", "--filter", "value.px >"]):
        done = shared.cli(*words)
        assert done.returncode != 0 and "fix: " in done.stderr, done.stderr
    assert f'topic="{sparse}"' not in "".join(line for line in port.get("/metrics").splitlines() if line.startswith("rapidmq_topic_"))
    assert shared.cli("txn", "list").returncode == 0


def test_a_stream_of_events_follows_a_view(shared):
    create(shared, "live", {})
    stream = Followed(Http(shared.http), f"/v1/topics/{view(shared, 'live.eu', 'live')}/records?from=start")
    for offset in (1, 4):
        send(shared.address, "live", [("x", US), ("a", EU), ("x", US)])
        assert [one["offset"] for one in json.loads(stream.event()["data"])["records"]] == [offset]
    stream.connection.close()


def test_a_late_reader_gets_the_newest_record_of_each_key(shared):
    create(shared, "prices", {"rapidmq.keys.index": "true"})
    view(shared, "prices.now", "prices", "--newest")
    records = [{"key": f"k{number % 3}", "value": f"v{number}"} for number in range(100)]
    assert Http(shared.http).ask("POST", "/v1/topics/prices/records", {"records": records}, JSON)[0] == 200
    assert named(read(shared.address, "prices.now", len)) == ["v97@97", "v98@98", "v99@99"]


def test_a_view_outlives_a_kill_and_a_restore(broker, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    create(broker, "saved", {})
    send(broker.address, "saved", [("x", US), ("a", EU)])
    view(broker, "saved.eu", "saved")
    broker.kill()
    broker.start()
    back_up(broker.http)
    with restored() as new:
        assert named(read(new.address, "saved.eu")) == ["a@1"]
        admin = AdminClient({"bootstrap.servers": new.address})
        [configs] = admin.describe_configs([ConfigResource("topic", "saved.eu")]).values()
        assert configs.result(120)["rapidmq.view.filter"].value == FILTER


def test_a_reader_of_the_view_gets_nothing_else_through_any_door(tmp_path):
    with secured(tmp_path) as admin:
        admin.do("POST", "/v1/topics", {"name": "all", "configs": {"rapidmq.headers.enable": "true"}})
        admin.do("POST", "/v1/topics", {"name": "eu", "configs": of("all")})
        wanted = [("secret", "region", "us"), ("open", "region", "eu"), ("secret", "rmq-delay", "1d")]
        records = [{"key": text, "value": text, "headers": [{"name": name, "value": value}]} for text, name, value in wanted]
        assert admin.ask("POST", "/v1/topics/all/records", {"records": records}, JSON)[0] == 200
        anna = admin.user("anna", "ALLOW READ topic:eu", "ALLOW ALL group:*", "ALLOW ALL topic:own*")
        for path in ("/v1/topics/eu/records?from=start", "/v1/topics/eu/search?from=start"):
            assert [one["offset"] for one in anna.get(path)["records"]] == [1]
        assert anna.get("/v1/topics/eu")["view"] == {"of": None, "filter": None, "newest": None}
        admin.grant("anna", "ALLOW ALL topic:eu")
        for method, path, body in [
            ("GET", "/v1/topics/all/records?from=start", None), ("GET", "/v1/delayed/eu", None), ("POST", "/v1/queues/eu/g/take", None),
            ("GET", "/v1/kv/eu/secret", None), ("POST", "/v1/backups", None),
            ("PATCH", "/v1/topics/eu", {"configs": {"rapidmq.view.filter": None}}),
            ("POST", "/v1/topics", {"name": "own", "configs": {"rapidmq.view.of": "all"}}),
            ("POST", "/v1/topics", {"name": "own", "configs": {"rapidmq.view.of": "eu"}}),
        ]:
            assert anna.ask(method, path, body)[0] >= 400, path
        assert [one["offset"] for one in anna.get("/v1/topics/eu/records?from=start")["records"]] == [1]


def test_a_reader_of_a_view_outlives_the_killed_leader_of_three(tmp_path):
    with Cluster(tmp_path, cores=(1, 2, 1)) as cluster:
        cluster.create("ticks")
        leader = cluster.leader("ticks")
        others = [node for node in cluster.nodes if node is not leader]
        cluster.wait_in_sync(view(others[0], "ticks.eu", "ticks"))
        records = [(str(number), EU if number % 10 == 9 else US) for number in range(200)]
        consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "none", "enable.auto.commit": False, "log_level": 0})
        consumer.assign([TopicPartition("ticks.eu", 0, 0)])
        send(cluster.bootstrap, "ticks", records[:100])
        found = poll(consumer, 10)
        leader.kill()
        send(",".join(node.address for node in others), "ticks", records[100:])
        found += poll(consumer, 10)
        consumer.close()
        assert [int(one.value()) for one in found] == list(range(9, 200, 10))
        for node in others:
            port = Http(node.http)
            wait_until("every record", lambda port=port: len(port.ask("GET", "/v1/topics/ticks.eu/records?from=start")[1].get("records", ())) == 20, 120)
            wait_until("a refusal", lambda port=port: "RMQ-8451" in json.dumps(port.ask("POST", "/v1/topics/ticks.eu/records", "a")), 120)
