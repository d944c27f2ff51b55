"""Quotas of clients: what Kafka's own answers are to the same requests, and who has to wait how long."""

import socket
import struct
import urllib.request

import pytest
from confluent_kafka import Producer

from batches import batch, produce_body, record
from broker import Broker, wait_until
from clients import java_hashes, librdkafka_hashes
from dataset import StreamHash
from wire import Wire, text

PRODUCE, FETCH, API_VERSIONS, CREATE_TOPICS, DESCRIBE, ALTER = 0, 1, 18, 19, 48, 49
EXACT, DEFAULT, ANY = 0, 1, 2


def nullable(value):
    return struct.pack(">h", -1) if value is None else text(value.encode())


def array(items):
    return struct.pack(">i", len(items)) + b"".join(items)


class Reader:
    """Fields of a response, one after the other."""

    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, form):
        value = struct.unpack_from(f">{form}", self.data, self.at)
        self.at += struct.calcsize(f">{form}")
        return value[0]

    def text(self):
        length = self.take("h")
        if length < 0:
            return None
        self.at += length
        return self.data[self.at - length:self.at].decode()

    def list(self, one):
        return [one() for _ in range(max(0, self.take("i")))]


def call(address, key, version, body, client_id=b"probe"):
    wire = Wire(address)
    wire.send(key, version, 1, body, client_id)
    _, answer = wire.receive()
    wire.close()
    return Reader(answer)


def alter(address, entries, validate_only=False):
    """Entries are (entity, quotas), a quota of None is removed; error codes by entity."""
    packed = []
    for entity, quotas in entries:
        parts = array([text(kind.encode()) + nullable(name) for kind, name in entity.items()])
        ops = array([text(key.encode()) + struct.pack(">d?", value or 0.0, value is None) for key, value in quotas])
        packed.append(parts + ops)
    answer = call(address, ALTER, 0, array(packed) + struct.pack(">?", validate_only))
    answer.take("i")
    codes = []
    for _ in range(answer.take("i")):
        code, message = answer.take("h"), answer.text()
        assert (message is None) == (code == 0)
        entity = answer.list(lambda: (answer.text(), answer.text()))
        codes.append((frozenset(entity), code))
    return dict(codes)


def describe(address, parts, strict=False):
    """Parts are (type, how, name); (error code, quotas by entity)."""
    packed = [text(kind.encode()) + struct.pack(">b", how) + nullable(name) for kind, how, name in parts]
    answer = call(address, DESCRIBE, 0, array(packed) + struct.pack(">?", strict))
    answer.take("i")
    code, message = answer.take("h"), answer.text()
    assert bool(message) == (code != 0)
    found = {}
    for _ in range(max(0, answer.take("i"))):
        entity = answer.list(lambda: (answer.text(), answer.text()))
        found[frozenset(entity)] = dict(answer.list(lambda: (answer.text(), answer.take("d"))))
    return code, found


def entity(**parts):
    return frozenset((kind.replace("_", "-"), name) for kind, name in parts.items())


# The response of Apache Kafka 4.2 to each of them alone.
ALTERATIONS = [
    ({"user": "alice"}, [("producer_byte_rate", 1000.0)], 0),
    ({"user": None}, [("request_percentage", 12.5)], 0),
    ({"user": "alice", "client-id": "etl"}, [("consumer_byte_rate", 5000.0), ("controller_mutation_rate", 0.5)], 0),
    ({"user": "alice", "client-id": None}, [("producer_byte_rate", 7.0)], 0),
    ({"client-id": "etl"}, [("producer_byte_rate", 8.0), ("consumer_byte_rate", 9.0)], 0),
    ({"client-id": "etl"}, [("consumer_byte_rate", None), ("request_percentage", None)], 0),
    ({"ip": "10.0.0.7"}, [("connection_creation_rate", 5.0)], 0),
    ({"ip": None}, [("connection_creation_rate", 1000000.0)], 0),
    ({"client-id": "gone"}, [("producer_byte_rate", 1.0)], 0),
    ({"client-id": "gone"}, [("producer_byte_rate", None)], 0),
    ({"client-id": "never"}, [("no_such_quota", None)], 0),
    ({"client-id": "x"}, [("producer_byte_rate", 0.0)], 42),
    ({"client-id": "x"}, [("producer_byte_rate", -1.0)], 42),
    ({"client-id": "x"}, [("producer_byte_rate", 1.5)], 42),
    ({"client-id": "x"}, [("producer_byte_rate", 1e30)], 42),
    ({"client-id": "x"}, [("no_such_quota", 1.0)], 42),
    ({"client-id": "x"}, [("connection_creation_rate", 1.0)], 42),
    ({"client-id": "x"}, [("producer_byte_rate", 1.0), ("producer_byte_rate", 2.0)], 42),
    ({"client-id": ""}, [("producer_byte_rate", 1.0)], 42),
    ({"ip": "10.0.0.7"}, [("producer_byte_rate", 1.0)], 42),
    ({"ip": "no such host"}, [("connection_creation_rate", 1.0)], 42),
    ({"ip": "10.0.0.7", "user": "alice"}, [("connection_creation_rate", 1.0)], 42),
    ({"group": "g"}, [("producer_byte_rate", 1.0)], 42),
    ({}, [("producer_byte_rate", 1.0)], 42),
]

ALICE = {"producer_byte_rate": 1000.0}
EVERYBODY = {"request_percentage": 12.5}
ALICES_ETL = {"consumer_byte_rate": 5000.0, "controller_mutation_rate": 0.5}
ALICES_OTHERS = {"producer_byte_rate": 7.0}
ETL = {"producer_byte_rate": 8.0}
ADDRESS, ADDRESSES = {"connection_creation_rate": 5.0}, {"connection_creation_rate": 1000000.0}

# And to these, once all of them were sent.
DESCRIPTIONS = [
    ([], False, 0, [ALICE, EVERYBODY, ALICES_ETL, ALICES_OTHERS, ETL, ADDRESS, ADDRESSES]),
    ([], True, 0, []),
    ([("user", ANY, None)], False, 0, [ALICE, EVERYBODY, ALICES_ETL, ALICES_OTHERS]),
    ([("user", ANY, None)], True, 0, [ALICE, EVERYBODY]),
    ([("user", EXACT, "alice")], False, 0, [ALICE, ALICES_ETL, ALICES_OTHERS]),
    ([("user", DEFAULT, None)], False, 0, [EVERYBODY]),
    ([("user", EXACT, "alice"), ("client-id", DEFAULT, None)], True, 0, [ALICES_OTHERS]),
    ([("client-id", EXACT, "etl")], True, 0, [ETL]),
    ([("ip", ANY, None)], False, 0, [ADDRESS, ADDRESSES]),
    ([("ip", EXACT, "10.0.0.8")], False, 0, []),
    ([("group", ANY, None)], False, 35, []),
    ([("", ANY, None)], False, 42, []),
    ([("user", EXACT, None)], False, 42, []),
    ([("user", DEFAULT, "alice")], False, 42, []),
    ([("user", ANY, "alice")], False, 42, []),
    ([("user", 9, None)], False, 42, []),
    ([("user", ANY, None), ("user", DEFAULT, None)], False, 42, []),
    ([("user", ANY, None), ("ip", DEFAULT, None)], False, 42, []),
]


def answers_like_kafka(address):
    """Sends the tables above."""
    for parts, quotas, code in ALTERATIONS:
        assert alter(address, [(parts, quotas)]) == {frozenset(parts.items()): code}, (parts, quotas)
    for parts, strict, code, expected in DESCRIPTIONS:
        answered, found = describe(address, parts, strict)
        assert answered == code, parts
        assert sorted(map(repr, found.values())) == sorted(map(repr, expected)), (parts, strict)


def test_quotas_are_altered_and_described_as_by_kafka(broker):
    answers_like_kafka(broker.address)
    before = describe(broker.address, [])
    broker.kill()
    broker.start()
    assert describe(broker.address, []) == before


def test_what_is_only_checked_changes_nothing(broker):
    change = [({"user": "alice"}, [("producer_byte_rate", 1.0)]), ({"user": "bob"}, [("producer_byte_rate", 0.0)])]
    codes = {entity(user="alice"): 0, entity(user="bob"): 42}
    assert alter(broker.address, change, validate_only=True) == codes
    assert describe(broker.address, []) == (0, {})
    assert alter(broker.address, change) == codes
    assert describe(broker.address, [])[1] == {entity(user="alice"): {"producer_byte_rate": 1.0}}


def create(address, name, partitions, version=6, client_id=b"probe"):
    """(throttle time, error code)"""
    topic = (struct.pack(">b", len(name) + 1) + name.encode() + struct.pack(">ihbbb", partitions, 1, 1, 1, 0))
    body = struct.pack(">b", 2) + topic + struct.pack(">ibb", 10_000, 0, 0)
    wire = Wire(address)
    header = struct.pack(">hhih", CREATE_TOPICS, version, 1, len(client_id)) + client_id + b"\0"
    wire.send_raw(struct.pack(">i", len(header) + len(body)) + header + body)
    _, answer = wire.receive()
    throttle, = struct.unpack(">i", answer[1:5])
    at = 5 + 1 + 1 + len(name)
    wire.close()
    return throttle, struct.unpack(">h", answer[at:at + 2])[0]


def produce(wire, size, client_id, acks=1):
    """Throttle time of a request with a record of that size."""
    wire.send(PRODUCE, 7, 1, produce_body("t", 0, batch(record(0, bytes(size))), acks), client_id)
    if acks == 0:
        return None
    _, answer = wire.receive()
    assert struct.unpack(">h", answer[15:17]) == (0,)
    return struct.unpack(">i", answer[-4:])[0]


def fetch(wire, client_id):
    """(throttle time, whether there are records)"""
    partition = struct.pack(">iiqqi", 0, -1, 0, -1, 1 << 20)
    body = struct.pack(">iiiibii", -1, 100, 1, 1 << 20, 0, 0, -1)
    body += struct.pack(">i", 1) + text(b"t") + struct.pack(">i", 1) + partition + struct.pack(">i", 0)
    wire.send(FETCH, 9, 1, body, client_id)
    _, answer = wire.receive()
    throttle, code, _, topics = struct.unpack(">ihii", answer[:14])
    assert code == 0
    return throttle, topics > 0 and len(answer) > 100


def is_near(throttle, expected):
    """The clock runs meanwhile, and frames are some bytes longer than their records."""
    return expected * 0.8 <= throttle <= expected * 1.1


def test_a_producer_over_its_quota_is_told_how_long_to_wait(broker):
    assert create(broker.address, "t", 1) == (0, 0)
    alter(broker.address, [({"client-id": "etl"}, [("producer_byte_rate", 1000.0)])])
    wire = Wire(broker.address)
    assert produce(wire, 5_000, b"other") == 0
    assert produce(wire, 5_000, b"etl") == 0
    assert is_near(produce(wire, 25_000, b"etl"), 20_000)
    assert produce(Wire(broker.address), 1_000, b"other") == 0
    # Its next request is not read before.
    wire.send(API_VERSIONS, 0, 2, b"", b"etl")
    wire.socket.settimeout(0.3)
    with pytest.raises(socket.timeout):
        wire.receive()


def test_a_debt_is_known_on_every_core(broker):
    assert create(broker.address, "t", 1) == (0, 0)
    alter(broker.address, [({"client-id": "etl"}, [("producer_byte_rate", 1000.0)])])
    assert is_near(produce(Wire(broker.address), 30_000, b"etl"), 20_000)
    for _ in range(8):
        wire = Wire(broker.address)
        assert is_near(wait_until("its core hears of it", lambda: produce(wire, 10, b"etl")), 20_500)


def test_a_producer_without_acks_is_not_read_either(broker):
    assert create(broker.address, "t", 1) == (0, 0)
    alter(broker.address, [({"user": "ANONYMOUS"}, [("producer_byte_rate", 1000.0)])])
    wire = Wire(broker.address)
    produce(wire, 30_000, b"any", acks=0)
    wire.send(API_VERSIONS, 0, 2, b"", b"any")
    wire.socket.settimeout(0.3)
    with pytest.raises(socket.timeout):
        wire.receive()


def test_who_takes_too_much_time_waits_for_a_second_at_most(broker):
    assert create(broker.address, "t", 1) == (0, 0)
    alter(broker.address, [({"client-id": "busy"}, [("request_percentage", 0.0001)])])
    wire = Wire(broker.address)
    throttle = wait_until("its time is used up", lambda: produce(wire, 10, b"busy"))
    assert throttle <= 1_000
    assert produce(Wire(broker.address), 10, b"other") == 0


def test_a_reader_in_debt_gets_no_records(tmp_path):
    with Broker(tmp_path / "data", cores=1) as broker:
        assert create(broker.address, "t", 1) == (0, 0)
        assert produce(Wire(broker.address), 15_000, b"writer") == 0
        alter(broker.address, [({"client-id": None}, [("consumer_byte_rate", 1000.0)])])
        throttle, has_records = fetch(Wire(broker.address), b"reader")
        assert has_records and is_near(throttle, 5_000)
        throttle, has_records = fetch(Wire(broker.address), b"reader")
        assert not has_records and is_near(throttle, 5_000)
        assert fetch(Wire(broker.address), b"another")[1], "it has a quota of its own"


def test_who_creates_too_many_partitions_is_refused_and_waits(tmp_path):
    with Broker(tmp_path / "data", cores=1) as broker:
        alter(broker.address, [({"client-id": "admin"}, [("controller_mutation_rate", 2.0)])])
        assert create(broker.address, "a", 42, client_id=b"admin") == (0, 0)
        throttle, code = create(broker.address, "b", 1, client_id=b"admin")
        assert code == 89 and is_near(throttle, 10_000)
        # Clients of old versions do not know the refusal: they wait afterwards.
        throttle, code = create(broker.address, "c", 2, version=5, client_id=b"admin")
        assert code == 0 and is_near(throttle, 11_000)
        assert create(broker.address, "d", 1, client_id=b"other") == (0, 0)
        alter(broker.address, [({"client-id": "admin"}, [("controller_mutation_rate", None)])])
        assert create(broker.address, "e", 100, client_id=b"admin") == (0, 0)


def test_an_address_that_connects_too_often_is_turned_away(tmp_path):
    with Broker(tmp_path / "data", cores=1) as broker:
        alter(broker.address, [({"ip": "127.0.0.1"}, [("connection_creation_rate", 1.0)])])
        wires = [Wire(broker.address) for _ in range(40)]
        for wire in wires:
            wire.send(API_VERSIONS, 0, 1)
        served = 0
        for wire in wires:
            try:
                served += wire.receive()[0] == 1
            except (AssertionError, ConnectionResetError):
                wire.close()
        assert 10 <= served <= 14


def test_a_real_producer_hears_how_long_it_waits(broker):
    assert create(broker.address, "t", 1) == (0, 0)
    alter(broker.address, [({"client-id": "etl"}, [("producer_byte_rate", 10_000.0)])])
    waits = []
    producer = Producer({"bootstrap.servers": broker.address, "client.id": "etl", "linger.ms": 0,
                         "throttle_cb": lambda event: waits.append(event.throttle_time)})
    for _ in range(10):
        producer.produce("t", bytes(30_000))
    wait_until("it is told", lambda: producer.poll(0.05) is not None and any(waits))
    assert max(waits) < 30
    producer.purge()


def test_real_readers_over_their_quota_get_every_record(broker):
    """The first megabyte comes at once, the rest after waits: with and without fetch sessions."""
    assert create(broker.address, "t", 1) == (0, 0)
    producer = Producer({"bootstrap.servers": broker.address})
    for number in range(1_300):
        producer.produce("t", b"%d" % number + bytes(1_000), key=b"k")
    assert producer.flush(30) == 0
    alter(broker.address, [({"client-id": None}, [("consumer_byte_rate", 100_000.0)])])
    expected = StreamHash()
    for number in range(1_300):
        expected.add(b"k", b"%d" % number + bytes(1_000), ())
    assert librdkafka_hashes(broker.address, "t", 1) == {0: expected.value()}
    assert java_hashes(broker.address, "t") == {0: expected.value()}
    throttled = urllib.request.urlopen(f"http://{broker.http}/metrics").read().decode()
    assert 'rapidmq_throttled_total{quota="consumer_byte_rate"}' in throttled


def test_the_command_line_sets_lists_and_removes_quotas(broker):
    run = broker.cli
    assert run("quota", "list", "-o", "json").stdout.strip() == "[]"
    done = run("quota", "set", "--client-id", "etl", "producer_byte_rate=10MiB", "request_percentage=12.5")
    assert done.stdout == "quotas of client-id etl set\n", done.stderr
    assert run("quota", "set", "--user", "alice", "--default-client-id", "consumer_byte_rate=7").returncode == 0
    assert run("quota", "set", "--default-ip", "connection_creation_rate=500").returncode == 0
    shown = run("quota", "list").stdout
    assert "client-id etl" in shown and "10485760" in shown and "user alice, client-id <default>" in shown
    assert run("quota", "list", "--client-id", "etl").stdout.count("client-id etl") == 2
    assert run("quota", "set", "--client-id", "etl", "producer_byte_rate=0").returncode == 2
    assert run("quota", "set", "producer_byte_rate=1").returncode == 2
    assert run("quota", "set", "--client-id", "etl", "producer_byte_rate=5m").returncode == 2
    assert run("quota", "delete", "--client-id", "etl", "consumer_byte_rate").returncode == 3
    assert run("quota", "delete", "--client-id", "etl", "--dry-run").stdout.endswith("could be removed\n")
    done = run("quota", "delete", "--client-id", "etl", "request_percentage")
    assert done.stdout == "request_percentage of client-id etl removed\n", done.stderr
    assert run("quota", "delete", "--client-id", "etl").returncode == 0
    assert run("quota", "delete", "--client-id", "etl").returncode == 3
    assert "etl" not in run("quota", "list").stdout
