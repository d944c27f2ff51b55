"""The move from an Apache Kafka of two brokers to RapidMQ, and back (docs/migration.md)."""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import (AclBinding, NewPartitions, ScramCredentialInfo, ScramMechanism,
                                   UserScramCredentialUpsertion)

sys.path[:0] = [str(pathlib.Path(__file__).parents[1] / folder) for folder in ("blackbox", "wire")]

import apache  # noqa: E402
from broker import ROOT, Broker, wait_until  # noqa: E402
from mirroring import PATIENCE, Mirror, Side  # noqa: E402
from pki import Issued, put  # noqa: E402
from secured import Secured  # noqa: E402

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
PLAIN = [f"orders.{codec}" for codec in CODECS]
ATOMIC = ["orders.paid", "orders.sent", "orders.stamped"]
COMPACTED = ["orders.state", "orders.prices"]
SOON = {"cleanup.policy": "compact", "segment.ms": "1000", "min.cleanable.dirty.ratio": "0.01"}
KAFKA = {"log.cleaner.backoff.ms": 500, "log.retention.hours": 1000, "group.initial.rebalance.delay.ms": 0,
         "offsets.topic.num.partitions": 4, "transaction.state.log.num.partitions": 2}
REPLICATED = KAFKA | {f"{kind}.replication.factor": 2 for kind in ("default", "offsets.topic", "transaction.state.log")}


def until(what, condition):
    return wait_until(what, condition, 3 * PATIENCE, pause=0.5)


@contextlib.contextmanager
def running(*jobs):
    """Runs each job on a thread until the block ends. A job takes the event that tells it to stop."""
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(jobs)) as pool:
        futures = [pool.submit(job, stop) for job in jobs]
        try:
            yield
        finally:
            stop.set()
            for future in futures:
                future.result()


class Shop:
    """Producers and consumer groups that remember what they wrote and read, on whichever side they run."""

    def __init__(self):
        self.numbers, self.sent, self.newest, self.aborted = itertools.count(), [], {}, 0
        self.received = {"classic": [], "consumer": []}

    def write(self, producer, topic):
        """Twenty records. In a compacted topic some are tombstones."""
        numbers = itertools.islice(self.numbers, 20)
        records = [(topic, b"%d" % (n % 37), None if topic in COMPACTED and n % 5 == 0 else b"%d" % n * 20) for n in numbers]
        for _, key, value in records:
            producer.produce(topic, value, key, headers={"shop": key})
        return records

    def acknowledged(self, records):
        self.sent += [value for topic, _, value in records if topic not in COMPACTED]
        self.newest |= {(topic, key): value for topic, key, value in records if topic in COMPACTED}

    def producers(self, side):
        def idempotent(stop):
            producers = [Producer(side.settings | {"enable.idempotence": True, "compression.type": codec}) for codec in CODECS]
            while not stop.wait(0.2):
                for producer, topic in zip(itertools.cycle(producers), PLAIN + COMPACTED[1:]):
                    records = self.write(producer, topic)
                    assert producer.flush(PATIENCE) == 0
                    self.acknowledged(records)

        def transactional(stop):
            producer, outcomes = side.transactional("shop"), itertools.cycle([True, True, False])
            while not stop.wait(0.2):
                producer.begin_transaction()
                records = [record for topic in ATOMIC + COMPACTED[:1] for record in self.write(producer, topic)]
                assert producer.flush(PATIENCE) == 0
                if next(outcomes):
                    producer.commit_transaction()
                    self.acknowledged(records)
                else:
                    producer.abort_transaction()
                    self.aborted += 1
        return running(idempotent, transactional)

    def group(self, side, protocol):
        def consume(stop):
            consumer = Consumer(side.settings | {"group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest",
                                                 "auto.commit.interval.ms": 200, "topic.metadata.refresh.interval.ms": 2_000})
            consumer.subscribe(PLAIN + ATOMIC)
            while not stop.is_set():
                self.received[protocol] += [one.value() for one in consumer.consume(500, 0.2) if not one.error()]
            consumer.close()
        return running(consume)

    def works(self):
        """Waits until the producers got further, with an aborted transaction on the way."""
        sent, aborted = len(self.sent), self.aborted
        until("the producers get further", lambda: len(self.sent) > sent + 500 and self.aborted > aborted)

    def is_read_by(self, protocol):
        sent = set(self.sent)
        until(f"the {protocol} group catches up", lambda: sent <= set(self.received[protocol]))


def test_running_clients_move_from_kafka_without_loss_or_duplicate_although_the_mirror_is_killed_ten_times(tmp_path):
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(apache.Apache(tmp_path / "first", REPLICATED))
        second = stack.enter_context(first.joined(tmp_path / "second", REPLICATED))
        broker = stack.enter_context(Broker(tmp_path / "data", flags=["--set", "group.initial-rebalance-delay=0"]))
        there, here, mirror, shop = Side(first.address), Side(broker.address), Mirror(broker), Shop()
        special = dict.fromkeys(COMPACTED, SOON) | {"orders.stamped": {"message.timestamp.type": "LogAppendTime"}}
        for topic in PLAIN + ATOMIC + COMPACTED:
            there.create(topic, 2, special.get(topic))
        there.write(PLAIN[0], ["expired"] * 100)
        there.trim(PLAIN[0], 100)

        with shop.group(there, "classic"), shop.producers(there):
            with shop.group(there, "consumer"):
                shop.works()
                until("Kafka has compacted", lambda: all(there.read(topic)[0][0] > 20 for topic in COMPACTED))
                assert len(mirror.create(f"{second.address},{first.address}", "--topics", "orders.*")["topics"]) == 10
                for kill in range(10):
                    if kill % 3 == 2:
                        os.kill(mirror.until("the reader runs", lambda status: status["reader_pid"])["reader_pid"], signal.SIGKILL)
                    else:
                        broker.kill()
                        broker.start()
                    if kill == 3:
                        there.admin("create_partitions", [NewPartitions(PLAIN[1], 3)])
                    if kill == 6:
                        second.process.terminate()  # Its partitions and groups get a new leader and a new epoch.
                        second.process.wait()
                    shop.works()
                for protocol in shop.received:
                    shop.is_read_by(protocol)
                mirror.until("both groups are seen", lambda status: status["state"] == "following" and len(status["active_groups"]) == 2)
                mirror.do("verify")
            # One group moves while the producers still write to Kafka.
            mirror.until("the group has left", lambda status: status["active_groups"] == ["classic"])
            stack.enter_context(shop.group(here, "consumer"))
            shop.works()
            shop.is_read_by("consumer")
            assert "classic" in mirror.refused("promote", "--wait", "0s")

        switch = mirror.do("promote")["switch"]
        verified, epochs = mirror.do("verify")["partitions"], set()
        for topic in PLAIN + ATOMIC:
            for partition in range(len(switch[topic])):
                records = here.read(topic, partition, "read_uncommitted")
                assert records == there.read(topic, partition, "read_uncommitted"), (topic, partition)
                epochs |= {epoch for *_, epoch in records}
        assert len(epochs) > 1 and len(verified) == 21
        assert here.config(PLAIN[0], "retention.ms") == str(1000 * 3_600_000)
        with shop.group(here, "classic"):
            with shop.producers(here):
                shop.works()
            for protocol in shop.received:
                shop.is_read_by(protocol)
        for received in shop.received.values():
            assert collections.Counter(received) == collections.Counter(shop.sent)
        state = {(topic, key): value for topic in COMPACTED for partition in (0, 1) for _, value, key, *_ in here.read(topic, partition)}
        assert state == shop.newest
        java = apache.java("org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", broker.address, "--include", "orders.*",
                           "--from-beginning", "--isolation-level", "read_committed", "--timeout-ms", 30_000)
        assert set(subprocess.run(java, capture_output=True, check=True).stdout.split()) >= {*shop.sent, *state.values()} - {None}
        print(f"{len(shop.sent)} records read once by each group, {shop.aborted} transactions aborted, leader epochs {epochs}")


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """A Kafka whose clients need a certificate, a password and ACLs. `open` is a listener without them."""
    home, authority = tmp_path_factory.mktemp("guarded"), Issued("CN=authority")
    kafka = apache.Apache(home, KAFKA, admin="unused")
    listeners = kafka.settings["listeners"].replace("CLIENTS://127.0.0.1", "CLIENTS://localhost")
    kafka.settings |= {
        "advertised.listeners": listeners, "listener.name.clients.ssl.client.auth": "required",
        "listener.security.protocol.map": kafka.settings["listener.security.protocol.map"].replace("SASL_PLAINTEXT", "SASL_SSL"),
        "ssl.keystore.type": "PEM", "ssl.keystore.location": put(home / "kafka.pem", Issued("CN=kafka", authority).pem),
        "ssl.truststore.type": "PEM", "ssl.truststore.location": put(home / "kafka-ca.pem", authority.public),
    }
    put(home / "mirror.pem", Issued("CN=mirror", authority).pem)
    kafka.address, kafka.open, _ = re.findall("://([^,]+)", listeners)
    with kafka:
        yield kafka


def test_the_documented_rights_are_enough_at_a_kafka_with_tls_sasl_and_acls(tmp_path, guarded):
    there = Side(guarded.open)
    there.write("orders", "abc")
    there.commit("billing", "orders", 2)
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    there.admin("alter_user_scram_credentials", [UserScramCredentialUpsertion("mirror", scram, b"secret")])

    def allow(*rights):
        there.admin("create_acls", [AclBinding(kind, name, "LITERAL", f"User:{user}", "*", operation, "ALLOW")
                                    for user, operation, kind, name in map(str.split, rights)])

    allow("anna READ TOPIC orders", "mirror READ TOPIC orders")
    with Secured(tmp_path / "data") as broker:
        mirror = Mirror(broker)
        mirror.create(guarded.address, "--topics", "orders.*", "--from-authority", guarded.home / "kafka-ca.pem", "--from-identity",
                      guarded.home / "mirror.pem", "--from-user", "mirror", "--from-password-file", put(tmp_path / "password", b"secret"))
        mirror.problem("orders", "DESCRIBE_CONFIGS")
        mirror.problem("the rights", "DESCRIBE on the cluster")
        allow("mirror DESCRIBE_CONFIGS TOPIC orders", "mirror DESCRIBE BROKER kafka-cluster")
        mirror.problem("the groups", "billing")
        allow("mirror DESCRIBE GROUP *")
        status = mirror.until("all is copied", lambda status: status["state"] == "ready" and status["acls"] == 4)
        assert (status["groups"], status["users_without_password"]) == (1, ["anna", "mirror"])
        broker.create_user("anna")
        assert "orders" in broker.run("topic", "list", user="anna").stdout


def test_the_documented_way_back_brings_records_and_positions_to_kafka(tmp_path, guarded):
    topic, page = "orders.back", (ROOT / "docs/migration.md").read_text()
    with Broker(tmp_path / "data") as broker:
        there, here, mirror = Side(guarded.open), Side(broker.address), Mirror(broker)
        there.write(topic, "ab")
        mirror.create(guarded.open, "--topics", topic)
        mirror.do("promote")
        producer = here.transactional("shop")
        for values, end in (("x", producer.abort_transaction), ("cd", producer.commit_transaction)):
            producer.begin_transaction()
            here.write(topic, values, producer)
            end()
        here.commit("returning", topic, 7)
        mirror.do("delete")
        there.admin("delete_topics", [topic])
        text = re.search("```properties\n(.*?)```", page, re.S)[1].replace("rapidmq:9092", broker.address).replace("kafka:9092", guarded.open)
        (tmp_path / "back.properties").write_text(text.replace("factor=3", "factor=1") + "plugin.discovery=service_load\n")
        command = apache.java("org.apache.kafka.connect.mirror.MirrorMaker", tmp_path / "back.properties", "--clusters", "kafka",
                              logs=True, version=apache.CONNECT_VERSION)
        with open(tmp_path / "back.log", "wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
            try:
                until("the position arrives", lambda: process.poll() is not None or there.position("returning", topic) == 4)
                assert [record[1:5] for record in there.read(topic)] == [record[1:5] for record in here.read(topic)]
            finally:
                process.kill()
