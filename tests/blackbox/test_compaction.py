"""Compacted topics with a real client: the newest record of each key, over kills of the broker."""

import random
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from broker import wait_until

KEYS = 200
SOON = {"cleanup.policy": "compact", "segment.ms": "300", "min.cleanable.dirty.ratio": "0.01", "delete.retention.ms": "0"}


def read(broker):
    """Every record up to the end, as (key, value)."""
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "reader", "enable.partition.eof": True,
                         "enable.auto.commit": False})
    consumer.assign([TopicPartition("prices", 0, 0)])
    found = []
    while True:
        message = consumer.poll(30)
        assert message is not None, f"no end after {len(found)} records"
        if message.error():
            consumer.close()
            return found
        found.append((message.key(), message.value()))


def test_the_newest_record_of_each_key_stays_over_kills_of_the_broker(broker):
    admin = AdminClient({"bootstrap.servers": broker.address})
    for made in admin.create_topics([NewTopic("prices", 1, 1, config=SOON)]).values():
        made.result()
    producer = Producer({"bootstrap.servers": broker.address, "enable.idempotence": True, "compression.type": "lz4",
                         "reconnect.backoff.max.ms": 200})
    written, expected = 0, {}
    for turn in range(4):
        for number in range(turn * 10, turn * 10 + 10):
            for key in range(KEYS):
                value = None if number == 39 and key < 50 else f"{number}-{key}-{random.randbytes(1500).hex()}".encode()
                producer.produce("prices", value, key=str(key).encode(), partition=0)
                written += 1
                expected[str(key).encode()] = value
            assert producer.flush(30) == 0
        wait_until("old records go", lambda: len(read(broker)) < written / 2, 60)
        broker.kill()
        broker.start()
        newest = dict(read(broker))
        assert {key: value for key, value in newest.items() if value} == {key: value for key, value in expected.items() if value}
    broker.kill()
    code, report = broker.check()
    assert code == 0, report


def test_a_rate_limit_holds_a_compaction_whose_progress_shows_until_the_limit_is_lifted(broker):
    def limit(rate):
        entry = ConfigEntry("log.cleaner.io.max.bytes.per.second", rate, incremental_operation=AlterConfigOpType.SET)
        for changed in admin.incremental_alter_configs([ConfigResource("broker", "1", incremental_configs=[entry])]).values():
            changed.result()

    def metric(name):
        lines = urllib.request.urlopen(f"http://{broker.http}/metrics").read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith(f"rapidmq_{name}"))

    admin = AdminClient({"bootstrap.servers": broker.address})
    limit("1")
    admin.create_topics([NewTopic("prices", 1, 1, config=SOON)])["prices"].result()
    producer = Producer({"bootstrap.servers": broker.address})
    for _ in range(200):
        producer.produce("prices", bytes(20_000), key=b"one")
    assert producer.flush(30) == 0
    wait_until("a compaction begins", lambda: metric("compaction_remaining_bytes"), 60)
    assert len(read(broker)) == 200 and metric("compactions_total") == 0
    limit("1e9")
    wait_until("it ends", lambda: metric("compactions_total") and not metric("compaction_remaining_bytes"), 60)
    assert metric("compaction_failures_total") == 0
