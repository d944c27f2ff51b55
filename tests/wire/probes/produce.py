"""Produce, the validation of batches, and the idempotent producer."""

import gzip

import zstandard

from probe import MIB, Topic, batch, producing, record, versions
from protocol import NO_ID


def probe_versions(p):
    topic = p.topic()
    for version in versions("Produce"):
        p.produce(f"v{version}", topic, batch(2), version)
        p.produce(f"v{version} unknown topic", p.missing, batch(), version)
    p.trim(None, topic, 3)
    p.produce("the log start is reported", topic, batch())


def probe_addresses(p):
    topic = p.topic(partitions=2)
    p.coordinated("group")
    for partition in (-1, 2):
        p.produce(f"partition {partition}", topic, batch(), partition=partition)
    for name in ("__consumer_offsets", "no spaces"):
        p.produce(f"topic {name}", Topic(name, NO_ID), batch(), 12)
    p.produce("no topics", topic, None, topic_data=[])
    p.produce("no partitions", topic, None, topic_data=[{"topic_id": topic.id}])
    mixed = [{"index": 0, "records": batch(crc=1)}, {"index": 1, "records": batch()}, {"index": 2, "records": batch()}]
    p.produce("one bad partition spares the others", topic, None, topic_data=[{"topic_id": topic.id, "partition_data": mixed}])


def probe_acks(p):
    topic = p.topic()
    for acks in (1, 2, -2):
        p.produce(f"acks {acks}", topic, batch(), acks=acks)
    p.produce(None, topic, batch(), acks=0)
    p.produce("acks 0 appends without a response", topic, batch())
    for label, request in (("unknown topic", producing(p.missing, batch(), acks=0)), ("bad batch", producing(topic, batch(crc=1), acks=0))):
        connection = p.connect()
        connection.send("Produce", **request)
        p.note(f"acks 0 closes on {label}", connection.read())
    p.produce("more in-sync replicas than replicas", p.topic("careful", configs={"min.insync.replicas": "2"}), batch())


def probe_validation(p):
    topic = p.topic()
    refused = {
        "empty": b"", "two batches": batch() * 2, "cut batch": batch()[:-3], "magic 1": batch(magic=1),
        "magic 3": batch(magic=3), "checksum": batch(crc=1), "base offset": batch(base_offset=5), "short length": batch(length=5),
        "control bit": batch(attributes=0x20), "no records": batch(0), "count too high": batch(count=2), "count too low": batch(2, count=1),
        "a record is missing": batch(2, payload=record()), "a record too many": batch(payload=record() + record(1)),
        "garbage records": batch(payload=b"\x7f" * 9), "no sequence": batch(producer=7, epoch=0), "unknown codec": batch(codec=6),
        "far future": batch(at=2**60), "too large": batch(payload=record(value=bytes(MIB))),
        "transactional without an id": batch(attributes=0x10, producer=7, epoch=0, sequence=0),
    }
    for label, records in refused.items():
        p.produce(label, topic, records)
    packed = batch(payload=zstandard.compress(record()), codec=4)
    p.produce("zstd before v7", topic, packed, 6)
    p.produce("refused batches leave no gap", topic, packed, 7)
    compacted = p.topic("compacted", configs={"cleanup.policy": "compact"})
    keyless = record() + record(1, key=None) + record(2, key=None)
    p.produce("no key in a compacted topic", compacted, batch(3, payload=keyless))
    p.produce("no key in a compressed batch", compacted, batch(3, payload=gzip.compress(keyless), codec=1))
    p.produce("too old", p.topic("recent", configs={"message.timestamp.before.max.ms": "1000"}), batch())
    small = p.topic("small", configs={"segment.bytes": str(MIB), "max.message.bytes": str(2 * MIB)})
    p.produce("larger than a segment", small, batch(payload=record(value=bytes(MIB))))


def probe_stored_form(p):
    topic = p.topic()
    odd = record(0, None, None) + record(1, b"", b"", [(b"h", b"2"), (b"h", None), (b"h", b"")], later=10)
    for records in (batch(2, payload=odd), batch(at=-1), batch(2, max_timestamp=5), batch(leader_epoch=9)):
        p.produce(None, topic, records)
    p.fetch("nulls, repeated headers, no time, a wrong maximum, an epoch", topic)
    stamped = p.topic("stamped", configs={"message.timestamp.type": "LogAppendTime"})
    p.produce("log append time", stamped, batch(2))
    p.fetch("log append time is stored", stamped)


def probe_idempotence(p):
    topic = p.topic(partitions=3)
    for version in versions("InitProducerId"):
        producer = p.ask(f"init v{version}", "InitProducerId", version, transactional_id=None)["producer_id"]

    def send(label, sequence, epoch=0, count=2, partition=0):
        p.produce(label, topic, batch(count, producer=producer, epoch=epoch, sequence=sequence), partition=partition)

    for sequence in range(0, 12, 2):
        send(f"sequence {sequence}", sequence)
    send("the last batch again", 10)
    send("the fifth last batch again", 2)
    send("the sixth last batch again", 0)
    send("part of a batch again", 10, count=1)
    send("gap", 13)
    send("new epoch, not from zero", 12, epoch=1)
    send("new epoch", 0, epoch=1)
    send("old epoch", 12)
    send("unknown producer in an empty log, not from zero", 5, partition=2)
    p.produce(None, topic, batch(), partition=1)
    send("unknown producer, not from zero", 2**31 - 2, partition=1)
    send("the sequence wraps", 0, partition=1)
    p.ask("producers", "DescribeProducers", topics=[{"name": topic.name, "partition_indexes": [0, 1]}])
    p.ask("init with the old id", "InitProducerId", transactional_id=None, producer_id=producer, producer_epoch=1)
