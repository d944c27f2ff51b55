"""Input that Kafka accepts and keeps although it looks wrong: odd text, positions that are no offsets, groups without a name."""

import struct

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from broker import wait_until
from wire import Wire, text

OFFSET_COMMIT, OFFSET_FETCH, DESCRIBE_GROUPS, API_VERSIONS, CREATE_TOPICS = 8, 9, 15, 18, 19
LATIN_1 = "café".encode("latin-1")
REPLACED = "caf\ufffd".encode()


def call(broker, key, version, body=b"", client_id=b"probe"):
    """The body of the response to one request on a connection of its own."""
    wire = Wire(broker.address)
    wire.send(key, version, 1, body, client_id)
    _, answer = wire.receive()
    wire.close()
    return answer


def commit(broker, group, offset, note):
    """Commits a position in partition 0 of the topic `t` as a simple consumer; the error code."""
    partition = struct.pack(">iiqi", 1, 0, offset, -1) + text(note)
    member = struct.pack(">i", -1) + text(b"") + struct.pack(">h", -1)
    answer = call(broker, OFFSET_COMMIT, 7, text(group) + member + struct.pack(">i", 1) + text(b"t") + partition)
    return struct.unpack(">h", answer[-2:])[0]


def committed(broker, group):
    """The commit: (offset, note)."""
    asked = struct.pack(">i", 1) + text(b"t") + struct.pack(">ii", 1, 0)
    answer = call(broker, OFFSET_FETCH, 1, text(group) + asked)
    offset, length = struct.unpack(">qh", answer[15:25])
    return offset, answer[25:25 + length]


def test_a_client_id_that_is_no_utf8_gets_in(broker):
    for client_id in (LATIN_1, b"\xff\xfe", b""):
        assert struct.unpack(">h", call(broker, API_VERSIONS, 0, client_id=client_id)[:2]) == (0,)


def test_any_position_in_any_group_survives_a_kill(broker):
    assert broker.cli("topic", "create", "t").returncode == 0
    groups = {b"": -1, LATIN_1: -2, b"plain": 2**63 - 1}
    for group, offset in groups.items():
        wait_until("the coordinator serves", lambda: commit(broker, group, offset, LATIN_1) == 0)
    broker.kill()
    broker.start()
    for group, offset in groups.items():
        wait_until("the groups are loaded", lambda: committed(broker, group) == (offset, REPLACED))
    described = call(broker, DESCRIBE_GROUPS, 0, struct.pack(">i", 2) + text(b"") + text(LATIN_1))
    group = struct.pack(">h", 0) + text(b"") + text(b"Empty")
    assert described[4:].startswith(group)
    assert text(REPLACED) + text(b"Empty") in described


def test_a_topic_has_the_brokers_defaults_at_every_version(broker):
    for version in (2, 3, 4):
        name = f"defaults-{version}".encode()
        topic = text(name) + struct.pack(">ihii", -1, -1, 0, 0)
        answer = call(broker, CREATE_TOPICS, version, struct.pack(">i", 1) + topic + struct.pack(">ib", 10_000, 0))
        assert answer[8:] == text(name) + struct.pack(">hh", 0, -1), "no error and no message"


def test_a_batch_of_90_mib_is_taken_where_the_topic_says_so(broker):
    admin = AdminClient({"bootstrap.servers": broker.address})
    config = {"max.message.bytes": "104857600", "preallocate": "False"}
    admin.create_topics([NewTopic("large", 1, 1, config=config)])["large"].result()
    resource = ConfigResource("topic", "large")
    shown = admin.describe_configs([resource])[resource].result()
    assert {key: shown[key].value for key in config} == {"max.message.bytes": "104857600", "preallocate": "false"}
    reports = []
    producer = Producer({"bootstrap.servers": broker.address, "message.max.bytes": 104_000_000})
    producer.produce("large", bytes(90 << 20), on_delivery=lambda error, message: reports.append((error, message.offset())))
    assert producer.flush(60) == 0
    assert reports == [(None, 0)]
