"""Backups of a serving broker, restored and read with real clients."""

import concurrent.futures
import contextlib
import http.client
import http.server
import json
import os
import random
import shutil
import subprocess
import threading

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from broker import Broker, binary, wait_until
from clients import java_hashes
from secured import Secured
from test_http_api import Http


@pytest.fixture(autouse=True)
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def run(*words, code=0):
    done = subprocess.run([binary(), *map(str, words)], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def back_up(address, *flags, name="nightly"):
    return json.loads(run("backup", "create", name, "--http", address, "-o", "json", *flags).stdout)


def backups():
    return run("backup", "list", "-o", "name").stdout.split()


@contextlib.contextmanager
def restored(*flags, cores=2):
    """A broker on a restored directory, which is clean before and after it ran."""
    data = os.path.abspath("restored")
    shutil.rmtree(data, ignore_errors=True)
    run("restore", "rapidmq-backups", "--data-dir", data, "--cores", cores, "--yes", *flags)
    run("check", data)
    with Broker(data, cores) as broker:
        yield broker
        broker.kill()
        assert broker.check()[0] in (0, 7)


@contextlib.contextmanager
def relay(broker, path, action):
    """An address of the broker's HTTP port. `action` runs once, before the first request that contains `path`."""
    results = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if path in self.path and not results:
                results.append(action())
            with contextlib.closing(http.client.HTTPConnection(broker.http)) as onward, contextlib.suppress(ConnectionError):
                onward.request(self.command, self.path)
                answer = onward.getresponse()
                body = answer.read()
                self.send_response_only(answer.status)
                self.send_header("content-length", len(body))
                self.send_header("connection", "close")
                self.end_headers()
                self.wfile.write(body)

        do_POST = do_GET

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"127.0.0.1:{server.server_port}"
        server.shutdown()
    assert results, f"the action before {path} did not succeed"


def create(broker, topic, partitions=1, config=()):
    admin = AdminClient({"bootstrap.servers": broker.address})
    admin.create_topics([NewTopic(topic, partitions, 1, config=dict(config))])[topic].result()


def producer_of(broker, **settings):
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    producer = Producer({"bootstrap.servers": broker.address, "retry.backoff.ms": 1, **settings})
    producer.list_topics(timeout=30)
    return producer


def write(broker, topic, records, timestamp=0, **settings):
    producer, errors = producer_of(broker, **settings), []
    for key, value in records:
        producer.produce(topic, value, key, timestamp=timestamp, headers={"h": "1"}, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0 and not any(errors)


def some(count, size=100):
    return [(b"%d" % number, random.Random(number).randbytes(size)) for number in range(count)]


def filled(broker, *topics):
    for topic in topics:
        create(broker, topic)
        write(broker, topic, some(10))


def consumer_of(broker, group="reader"):
    return contextlib.closing(Consumer({"bootstrap.servers": broker.address, "group.id": group, "enable.auto.commit": False,
                                        "enable.partition.eof": True, "check.crcs": True, "fetch.wait.max.ms": 10}))


def read(broker, topic):
    """Committed records as (partition, offset, key, value, timestamp, headers, leader epoch)."""
    with consumer_of(broker) as consumer:
        unread, found = set(consumer.list_topics(topic, 30).topics[topic].partitions), []
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in unread])
        while unread:
            one = consumer.poll(30)
            if one.error():
                assert one.error().name() == "_PARTITION_EOF"
                unread.discard(one.partition())
            else:
                found.append((one.partition(), one.offset(), one.key(), one.value(), one.timestamp(), one.headers(), one.leader_epoch()))
        return sorted(found)


def commit(broker, group, topic, offset):
    with consumer_of(broker, group) as consumer:
        consumer.commit(offsets=[TopicPartition(topic, 0, offset)], asynchronous=False)


def position(broker, group, topic):
    with consumer_of(broker, group) as consumer:
        return consumer.committed([TopicPartition(topic, 0)], 30)[0].offset


def purge(broker, topic, offset):
    admin = AdminClient({"bootstrap.servers": broker.address})
    for done in admin.delete_records([TopicPartition(topic, 0, offset)]).values():
        done.result()


def topics(broker):
    return [topic["name"] for topic in Http(broker.http).get("/v1/topics")["items"]]


def identity(broker, topic):
    admin = AdminClient({"bootstrap.servers": broker.address})
    described = admin.describe_topics(TopicCollection([topic]))[topic].result()
    return str(described.topic_id), Http(broker.http).get(f"/v1/topics/{topic}/configs")


def test_a_node_comes_back_on_other_cores_and_clients_read_the_same(broker):
    create(broker, "orders", 3, {"retention.ms": "123456789", "max.message.bytes": "9000000"})
    filled(broker, "purged", "emptied")
    write(broker, "orders", some(2_000, 1_000), compression_type="zstd")
    write(broker, "orders", some(1, 5_000_000), message_max_bytes=9_000_000)
    assert back_up(broker.http)["copied_bytes"] > 7_000_000
    broker.kill()
    broker.start()
    write(broker, "orders", some(10) + [(None, None)])
    purge(broker, "purged", 4)
    purge(broker, "emptied", 10)
    commit(broker, "billing", "orders", 17)
    assert 0 < back_up(broker.http)["copied_bytes"] < 200_000
    run("backup", "verify")
    with restored(cores=3) as new:
        assert topics(new) == topics(broker) and identity(new, "orders") == identity(broker, "orders")
        assert position(new, "billing", "orders") == 17
        assert java_hashes(new.address, "orders") == java_hashes(broker.address, "orders")
        write(new, "emptied", some(1))
        create(new, "later")
        new.stop()
        new.start()
        assert read(new, "orders") == read(broker, "orders") and read(new, "purged") == read(broker, "purged")
        assert [record[1] for record in read(new, "emptied")] == [10] and "later" in topics(new)
        back_up(new.http)
    assert "several clusters" in run("restore", "rapidmq-backups", "--dry-run", code=2).stderr


def test_an_open_transaction_is_aborted_and_new_producers_are_not_taken_for_old_ones(broker):
    create(broker, "t")
    write(broker, "t", [(None, b"plain")], enable_idempotence=True)

    def begin(on, value):
        producer = producer_of(on, transactional_id="payments")
        producer.init_transactions(30)
        producer.begin_transaction()
        producer.produce("t", value)
        assert producer.flush(30) == 0
        return producer

    old = begin(broker, b"open")
    with consumer_of(broker, "billing") as consumer:
        old.send_offsets_to_transaction([TopicPartition("t", 0, 1)], consumer.consumer_group_metadata(), 30)
    first = back_up(broker.http)["backup"]
    old.commit_transaction(30)
    back_up(broker.http)
    with restored("--backup", first) as new:
        assert position(new, "billing", "t") < 0
        write(new, "t", [(None, b"again")], enable_idempotence=True)
        begin(new, b"new").commit_transaction(30)
        wait_until("the marker is written", lambda: [record[3] for record in read(new, "t")] == [b"plain", b"again", b"new"])
        [transaction] = json.loads(new.cli("txn", "list", "-o", "json").stdout)
        assert transaction["producer"] >= 2**32
    with restored() as new:
        assert position(new, "billing", "t") == 1 and [record[3] for record in read(new, "t")] == [b"plain", b"open"]


def test_backups_under_load_have_whole_transactions_and_no_position_beyond_their_records(broker):
    create(broker, "t", 4)
    names, stop, started = ["a", "b", "c"], threading.Event(), threading.Semaphore(0)

    def transact(name):
        producer, number = producer_of(broker, transactional_id=name, linger_ms=0), 0
        producer.init_transactions(60)
        with consumer_of(broker, name) as consumer:
            while not stop.is_set():
                number += 1
                producer.begin_transaction()
                for partition in range(4):
                    producer.produce("t", b"%d" % number, name, partition=partition)
                producer.send_offsets_to_transaction([TopicPartition("t", 0, number)], consumer.consumer_group_metadata(), 60)
                producer.commit_transaction(60)
                if number == 1:
                    started.release()

    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        writers = [pool.submit(transact, name) for name in names]
        try:
            assert all(started.acquire(timeout=60) for _ in names)
            made = [back_up(broker.http)["backup"] for _ in range(int(os.environ.get("TEST_BACKUPS", 5)))]
        finally:
            stop.set()
    assert [writer.result() for writer in writers] == [None] * len(names)
    for backup in made:
        with restored("--backup", backup) as new:
            records = read(new, "t")
            for name in names:
                numbers = [[int(one[3]) for one in records if (one[0], one[2]) == (partition, name.encode())] for partition in range(4)]
                assert numbers[0] and numbers == [list(range(1, position(new, name, "t") + 1))] * 4


def test_a_compacted_topic_is_saved_as_of_the_cut_and_a_deleted_key_does_not_come_back(broker):
    create(broker, "prices", 1, {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0", "delete.retention.ms": "0"})
    create(broker, "clock", 2, {"retention.ms": "1", "segment.ms": "100"})
    write(broker, "prices", [(b"deleted", b"1"), (b"changed", b"1"), (b"kept", b"1")])
    at_the_cut = read(broker, "prices")

    def overwrite(on=broker):
        write(on, "prices", [(b"filler", bytes(900_000))])
        return [record[2] for record in read(on, "prices")]

    def give_compaction_its_chance():
        write(broker, "prices", [(b"deleted", None), (b"changed", b"2")])
        # Retention and compaction run in the same pass over the logs.
        for _ in range(2):
            overwrite()
            write(broker, "clock", some(10, 300_000))
            wait_until("a pass has ended", lambda: not read(broker, "clock"), 60, 0.2)

    with relay(broker, "topics/prices", give_compaction_its_chance) as address:
        first = back_up(address)["backup"]
    wait_until("the tombstone is gone", lambda: b"deleted" not in overwrite(), 60, 0.2)
    back_up(broker.http)
    with restored("--backup", first) as new:
        assert read(new, "prices") == at_the_cut
    with restored() as new:
        assert [one[1:4] for one in read(new, "prices") if one[2] != b"filler"] == [(2, b"kept", b"1"), (4, b"changed", b"2")]
        write(new, "prices", [(b"kept", b"2")])
        wait_until("the restored log is compacted", lambda: overwrite(new).count(b"kept") == 1, 60, 0.2)


def test_records_and_topics_that_are_deleted_during_a_backup_are_reported(broker):
    filled(broker, "kept", "purged", "replaced")
    commit(broker, "billing", "replaced", 5)

    def delete():
        purge(broker, "purged", 4)
        run("topic", "delete", "replaced", "-b", broker.address)
        filled(broker, "replaced")
        write(broker, "kept", some(5))
        commit(broker, "billing", "kept", 15)

    with relay(broker, "/topics/", delete) as address:
        purged, replaced = back_up(address)["warnings"]
    assert "offset 4 instead of 0" in purged and "`replaced` was deleted" in replaced
    with restored() as new:
        assert topics(new) == ["kept", "purged"] and read(new, "purged") == read(broker, "purged")
        assert len(read(new, "kept")) == 10 and position(new, "billing", "kept") < 0


def test_a_killed_backup_a_killed_broker_and_a_second_backup_do_no_harm(broker):
    filled(broker, "a", "b")
    process = concurrent.futures.Future()

    def compete_and_kill():
        assert "another backup" in run("backup", "create", "second", "--http", broker.http, code=5).stderr
        back_up(broker.http, "--to", "elsewhere")
        process.result().kill()

    with relay(broker, "topics/b", compete_and_kill) as address:
        process.set_result(subprocess.Popen([binary(), "backup", "create", "nightly", "--http", address]))
        assert process.result().wait(120) == -9
    with relay(broker, "topics/b", lambda: (broker.kill(), broker.start())) as address:
        assert "RMQ-7030" in run("backup", "create", "nightly", "--http", address, code=3).stderr
    assert backups() == []
    made = back_up(broker.http)
    assert made["copied_bytes"] == made["bytes"] / 2
    with restored() as new:
        assert read(new, "a") == read(broker, "a") and read(new, "b") == read(broker, "b")


def test_a_full_target_keeps_its_backups(broker):
    filled(broker, "small")
    create(broker, "wide")
    write(broker, "wide", some(20, 100_000))
    script = """mkdir rapidmq-backups && mount -t tmpfs -o size=512k none rapidmq-backups || exit
        $0 backup create first --topics small -o name; $0 backup create second; echo $?
        $0 backup verify -o name && find rapidmq-backups -name '.unfinished*'"""
    done = subprocess.run(["unshare", "-m" if os.geteuid() == 0 else "-rm", "sh", "-c", script, binary()], capture_output=True, text=True,
                          env={**os.environ, "RAPIDMQ_HTTP": broker.http}, timeout=120)
    if done.stderr.startswith(("unshare:", "mount:")):
        pytest.skip("no mount namespace here: needs root or user namespaces")
    first, code, verified = done.stdout.split()
    assert (done.returncode, code, verified) == (0, "1", first) and "the disk is full" in done.stderr


def test_damage_is_named_never_served_and_overcome_by_a_full_backup(broker, tmp_path):
    filled(broker, "t")
    back_up(broker.http)
    [segment] = tmp_path.glob("rapidmq-backups/*/t/*/0/*.seg")
    content = bytearray(segment.read_bytes())
    content[8_500] ^= 1
    segment.write_bytes(content)
    assert segment.name in run("backup", "verify", code=1).stdout
    assert segment.name in run("restore", "rapidmq-backups", "--yes", code=1).stderr
    assert "restore.unfinished" in run("serve", "--kafka-listen", "127.0.0.1:0", code=1).stderr
    run("backup", "verify", back_up(broker.http, "--full")["backup"])
    run("restore", "rapidmq-backups", "--yes")
    run("check", "rapidmq-data")
    assert "not empty" in run("restore", "rapidmq-backups", "--yes", code=2).stderr


def test_backups_and_topics_are_chosen_by_name_time_and_pattern(broker, tmp_path):
    filled(broker, "orders.eu", "orders.us", "reorders")
    create(broker, "old")
    write(broker, "old", some(1), timestamp=1_000)
    commit(broker, "billing", "orders.eu", 3)
    first, second = back_up(broker.http)["backup"], back_up(broker.http, "--keep", "30d")["backup"]
    part = back_up(broker.http, "--topics", "orders.*", "--keep", "0s", "--to", f"file://{tmp_path}/rapidmq-backups")
    assert part["topics"] == 2 and backups() == [first, second, part["backup"]]

    def plan(*flags, code=0):
        return run("restore", "rapidmq-backups", "--dry-run", *flags, code=code).stderr

    assert second in plan() and part["backup"] in plan("--topics", "orders.*")
    assert first in plan("--at", json.loads(run("backup", "list", "-o", "json").stdout)[0]["time"])
    assert "`old` has records beyond its retention" in plan() and "warning" not in plan("--no-retention")
    assert "younger" in plan("--at", "-1d", code=3) and "`order`" in plan("--topics", "order", code=3)
    assert "--yes" in run("restore", "rapidmq-backups", code=2).stderr and not os.path.exists("rapidmq-data")
    for flags, code in ((["../x"], 2), (["x", "--to", "s3://logs"], 2), (["x", "--topics", "*"], 2), (["x", "--topics", "order"], 3)):
        run("backup", "create", *flags, "--http", broker.http, code=code)
    run("backup", "delete", "nightly", code=2)
    last = back_up(broker.http, "--keep", "0s")
    assert last["deleted"] == [first, second]
    run("backup", "delete", last["backup"])
    with restored("--backup", "nightly", "--topics", "orders.eu") as new:
        assert topics(new) == ["orders.eu"] and read(new, "orders.eu") == read(broker, "orders.eu")
        assert position(new, "billing", "orders.eu") == 3
    run("backup", "delete", "nightly")
    assert [path.name for path in (tmp_path / "rapidmq-backups").rglob("*") if path.is_file()] == ["lock"]


def test_a_deleted_topic_returns_through_a_mirror_and_a_mirrored_topic_is_restored_writable(broker):
    filled(broker, "t")
    expected = read(broker, "t")
    back_up(broker.http)
    run("topic", "delete", "t", "-b", broker.address)
    with restored("--topics", "t") as scratch:
        run("mirror", "create", "back", "--from", f"kafka://{scratch.address}", "--topics", "t", "--without", "rights", "--http", broker.http)
        wait_until("the topic is back", lambda: "t" in topics(broker) and read(broker, "t") == expected, 60, 0.1)
        back_up(broker.http)
    with restored() as new:
        write(new, "t", some(1))
        assert read(new, "t")[:-1] == expected


def test_a_backup_needs_rights_is_audited_and_brings_users_rights_and_quotas_back(tmp_path):
    def access(broker):
        return [broker.admin(noun, "list") for noun in ("user", "acl", "quota")]

    with Secured(tmp_path / "old") as old:
        old.admin("topic", "create", "t")
        old.admin("produce", "t", "one")
        old.create_user("saver")
        old.admin("quota", "set", "--client-id", "etl", "producer_byte_rate=10MiB")
        command = ["backup", "create", "nightly", "--http", old.http, "--as", "saver", "--password-file", old.password_file]
        for right in (["alter", "cluster"], ["read", "topic:__audit"], ["read", "topic:*"]):
            assert f"may not {right[0].upper()}" in run(*command, code=4).stderr and backups() == []
            old.admin("acl", "allow", "saver", *right)
        run(*command)
        wait_until("the backup is audited", lambda: "BACK_UP" in str(old.audited("--user", "saver", "--resource", "topic:t")))
        expected = access(old)
    assert all(path.stat().st_mode & 0o077 == 0 for path in (tmp_path / "rapidmq-backups").rglob("*") if path.name != "lock")
    assert "audit-key" in run("restore", "rapidmq-backups", "--data-dir", "new", "--yes").stderr
    shutil.copy(old.data / "audit-key", "new")
    with Secured(tmp_path / "new") as new:
        new.password_file = old.password_file
        assert access(new) == expected and new.run("consume", "t", "-o", "start", "-e", user="saver").stdout == "one\n"
        new.admin("topic", "create", "later")
        new.stop()
        new.start()
        new.admin("audit", "verify", "--public-key", old.data / "audit-key.pub")
