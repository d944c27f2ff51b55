"""One core with 5,000 groups, 200 members in one group, and more than 100,000 transactional ids. `-s` shows the figures."""

import pathlib
import re
import struct
import time

import pytest

from broker import Broker, wait_until
from wire import Wire, short, text

FIND_COORDINATOR, JOIN, HEARTBEAT, SYNC, INIT_PRODUCER, LIST_TRANSACTIONS, CONSUMER_BEAT, STREAMS_BEAT = 10, 11, 12, 14, 22, 66, 68, 88
LOADING, MEMBER_ID_REQUIRED = 14, 79
IN_FLIGHT = 100
LONG_MS = 1_800_000
# (group, member): 5,000 groups of one member, and one group of 200.
MEMBERS = [(b"group-%d" % number, b"only") for number in range(5_000)] + [(b"crowd", b"member-%d" % number) for number in range(200)]


@pytest.fixture
def core(tmp_path):
    flags = ["--set", "group.initial-rebalance-delay=0s", "--set", "group.consumer-session-timeout=30m"]
    with Broker(tmp_path / "data", cores=1, flags=flags) as running:
        yield running


def resident_mib(broker):
    return int(re.search(r"VmRSS:\s+(\d+)", pathlib.Path(f"/proc/{broker.process.pid}/status").read_text())[1]) / 1024


def ask(broker, key, version, bodies, connections=3):
    """The answers to all requests, in order, with as many in flight as the connections may have."""
    wires, answers = [Wire(broker.address) for _ in range(connections)], []
    for start in range(0, len(bodies), IN_FLIGHT * connections):
        sent = list(zip(wires * IN_FLIGHT, bodies[start:start + IN_FLIGHT * connections]))
        for wire, body in sent:
            wire.send(key, version, 0, body)
        answers += [wire.receive()[1] for wire, _ in sent]
    for wire in wires:
        wire.close()
    return answers


def code(answer, at):
    return struct.unpack_from(">h", answer, at)[0]


def classic(broker):
    """Joins all members; a function that sends a heartbeat for each and gives the error codes."""
    def join(members):
        protocols = text(b"consumer") + struct.pack(">i", 1) + text(b"range") + struct.pack(">i", 0)
        bodies = [text(group) + struct.pack(">ii", LONG_MS, LONG_MS) + text(member) + protocols for group, member in members]
        return ask(broker, JOIN, 4, bodies, connections=200)

    refused = join([(group, b"") for group, _ in MEMBERS])
    assert {code(answer, 4) for answer in refused} == {MEMBER_ID_REQUIRED}
    members = [(group, answer[16:-4]) for (group, _), answer in zip(MEMBERS, refused)]
    # The first member of the crowd gets a generation of its own. The next rebalance waits for all who have an id.
    for some in (members[-1:], members):
        keys = [text(group) + answer[6:10] + text(member) for (group, member), answer in zip(some, join(some))]
        assert {code(answer, 0) for answer in ask(broker, SYNC, 0, [key + bytes(4) for key in keys], connections=200)} == {0}
    return lambda: {code(answer, 0) for answer in ask(broker, HEARTBEAT, 0, keys)}


def assigned_by_broker(broker, key, joining, staying):
    """As `classic`. `joining` and `staying` are the fields behind the member epoch."""
    epochs = dict.fromkeys(MEMBERS, bytes(4))

    def beat(rest):
        answers = ask(broker, key, 0, [b"\0" + short(group) + short(member) + epochs[group, member] + rest for group, member in MEMBERS])
        for (group, member), answer in zip(MEMBERS, answers):
            if code(answer, 5) == 0:
                epochs[group, member] = answer[9 + len(member):][:4]
        return {code(answer, 5) for answer in answers}

    assert beat(joining) == {0}
    return lambda: beat(staying)


def consumer(broker):
    head = b"\0\0" + struct.pack(">i", LONG_MS)
    return assigned_by_broker(broker, CONSUMER_BEAT, head + b"\2" + short(b"t") + b"\0\1\0", head + b"\0\0\1\0")


def streams(broker):
    head, no_tasks = bytes(6) + struct.pack(">i", LONG_MS), b"\1\1\1\0\xff" + bytes(5)
    topology = b"\1" + bytes(4) + b"\2" + short(b"0") + b"\2" + short(b"t") + b"\1" * 5 + bytes(2)
    return assigned_by_broker(broker, STREAMS_BEAT, head + topology + no_tasks, head + b"\xff" + no_tasks)


@pytest.mark.parametrize("protocol", [classic, consumer, streams])
def test_5000_groups_and_one_of_200_members_are_answered_and_outlive_a_kill(core, protocol):
    assert core.cli("topic", "create", "t", "--partitions", "8").returncode == 0
    before = resident_mib(core)
    heartbeats = protocol(core)
    began = time.monotonic()
    assert heartbeats() == {0}
    grown = resident_mib(core) - before
    print(f"\n{protocol.__name__}: {len(MEMBERS)} heartbeats in {time.monotonic() - began:.2f} s; memory grew by {grown:.0f} MiB")
    assert grown < 200
    core.kill()
    core.start()
    assert wait_until("the groups are loaded", lambda: LOADING not in (codes := heartbeats()) and codes, 120) == {0}


def test_a_core_keeps_100000_transactional_ids_and_then_forgets_the_oldest(core):
    def begin(numbers):
        answers = ask(core, INIT_PRODUCER, 0, [text(b"id-%06d" % number) + struct.pack(">i", 60_000) for number in numbers])
        return {code(answer, 4) for answer in answers}

    def listed():
        return set(map(int, re.findall(rb"id-(\d{6})", ask(core, LIST_TRANSACTIONS, 0, [b"\0\1\1\0"])[0])))

    ask(core, FIND_COORDINATOR, 1, [text(b"id") + b"\1"])
    wait_until("the coordinator serves", lambda: begin(range(500)) == {0})
    before, began = resident_mib(core), time.monotonic()
    assert begin(range(100_000)) == {0}
    grown = resident_mib(core) - before
    print(f"\n100,000 ids in {time.monotonic() - began:.1f} s; memory grew by {grown:.0f} MiB")
    assert grown < 300
    assert begin(range(100_000, 103_000)) == {0}
    kept = listed()
    assert 99_000 <= len(kept) <= 100_000 and kept.issuperset(range(5_000, 103_000))
