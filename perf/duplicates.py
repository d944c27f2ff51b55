"""Measures what headers and deduplication cost a durable produce (M9 of docs/performance-method.md#deduplication).

Needs the release build of `rapidmq` and `scripts/setup`. TEST_BIN names another broker.
"""

import argparse
import functools
import operator
import os
import pathlib
import struct
import tempfile
import time

from gateway import ROOT, ROUNDS  # It also makes the modules below importable.
from replication import compare

from batches import PRODUCE, batch, produce_body, varint  # noqa: E402
from broker import Broker  # noqa: E402
from connection import Connection  # noqa: E402
from test_http_api import Http  # noqa: E402

VALUE, RECORDS, IN_FLIGHT, TOPIC = os.urandom(1024), 100, 16, "m9"
SIDES = {"without": {}, "headers on": {"rapidmq.headers.enable": "true"}, "deduplication": {"rapidmq.dedup.window.ms": "3600000"}}


def record(delta, header, number):
    fields = (VALUE, header, f"{number:016b}-{delta:019}".encode())
    value, name, text = (varint(len(field)) + field for field in fields)
    body = b"\0" + varint(0) + varint(delta) + varint(-1) + value + varint(1) + name + text
    return varint(len(body)) + body


def frames(count, header):
    """Whole requests, so that a run costs the client only its system calls."""
    now = int(time.time() * 1000)

    def made(number, **known):
        return batch(b"".join(record(at, header, number) for at in range(RECORDS)), RECORDS, base_timestamp=now, max_timestamp=now, **known)

    # A CRC is slow in Python, but it is linear in the bits of the number.
    zero, *ones = (int.from_bytes(made(number)[17:21], "big") for number in (0, *(1 << bit for bit in range(count.bit_length()))))
    for number in range(count):
        crc = functools.reduce(operator.xor, (one ^ zero for bit, one in enumerate(ones) if number >> bit & 1), zero)
        request = struct.pack(">hhih", PRODUCE, 7, 1, -1) + produce_body(TOPIC, 0, made(number, crc=crc))
        yield struct.pack(">i", len(request)) + request


def rate(broker, configs, requests):
    """Records a second into a new topic."""
    port, connection = Http(broker.http), Connection.to(broker.address)
    status, answer = port.ask("POST", "/v1/topics", {"name": TOPIC, "partitions": 1, "configs": configs})
    assert status == 201, answer
    began = time.perf_counter()
    for number in range(len(requests) + IN_FLIGHT):
        if number >= IN_FLIGHT:
            error, offset = struct.unpack_from(">hq", connection.read(), 18 + len(TOPIC))
            # With headers on, a checkpoint takes an offset now and then.
            assert error == 0 and offset >= (number - IN_FLIGHT) * RECORDS, (error, offset)
        if number < len(requests):
            connection.socket.sendall(requests[number])
    took = time.perf_counter() - began
    connection.close()
    assert port.ask("DELETE", f"/v1/topics/{TOPIC}")[0] == 204
    return len(requests) * RECORDS / took


def m9(broker, plan):
    # The other sides have a header of the same size that means nothing.
    with_ids, plain = (list(frames(plan.batches, header)) for header in (b"rmq-id", b"own-id"))
    run = lambda side: rate(broker, SIDES[side], with_ids if side == "deduplication" else plain)
    rounds = [{side: run(side) for side in SIDES} for _ in range(1 + plan.rounds)][1:]
    for side, goal in (("headers on", 0.9), ("deduplication", 0.8)):
        compare("M9 records/s", {name: [one[name] for one in rounds] for name in (side, "without")}, at_least=goal)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--directory", default=ROOT / "target", help="where the broker keeps its data; target/ by default")
    plan = parser.parse_args()
    plan.rounds, plan.batches = (1, 20) if plan.smoke else (ROUNDS, 2000)
    with tempfile.TemporaryDirectory(dir=plan.directory) as home, Broker(pathlib.Path(home) / "rapidmq", cores=1) as broker:
        m9(broker, plan)


if __name__ == "__main__":
    main()
