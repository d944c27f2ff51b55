"""Measures the checks of schemas at produce (M11 of docs/performance-method.md#queues).

Needs the release build of `rapidmq` and `scripts/setup`. TEST_BIN names another broker.
"""

import argparse
import io
import json
import pathlib
import struct
import tempfile
import time

import fastavro
from gateway import ROOT, ROUNDS
from replication import compare  # It also makes the modules below importable.

from batches import batch, record  # noqa: E402
from broker import Broker, wait_until  # noqa: E402
from connection import Connection  # noqa: E402
from protocol import apis, every  # noqa: E402
from test_http_api import Http  # noqa: E402

FIELDS = {"symbol": "string", "venue": "string", "account": "string", "order": "long", "time": "long", "size": "int", "price": "double", "buy": "boolean"}
TRADE = {"type": "record", "name": "Trade", "fields": [{"name": name, "type": kind} for name, kind in FIELDS.items()]}
# Small records are the worst case, because a check costs per record and per field.
BATCH_RECORDS, IN_FLIGHT = 200, 32


def trade(number, schema_id):
    value = io.BytesIO()
    fastavro.schemaless_writer(value, TRADE, dict(zip(FIELDS, ("ACME", "XETR", f"account-{number:032}", number << 40, 1 << 50, number, 99.5, True))))
    return struct.pack(">bi", 0, schema_id) + value.getvalue()


def producer(broker, check):
    """A function that produces for so many seconds into a new topic, and gives the records per second."""
    assert broker.cli("topic", "create", check, "--partitions", "1", "--config", f"rapidmq.schema.value={check}").returncode == 0
    schema_id = Http(broker.http).ask("POST", f"/subjects/{check}-value/versions", {"schema": json.dumps(TRADE)})[1]["id"]
    records = batch(b"".join(record(number, trade(number, schema_id)) for number in range(BATCH_RECORDS)), BATCH_RECORDS)
    api, connection = apis()["Produce"], Connection.to(broker.address)
    request = {"acks": -1, "timeout_ms": 30_000, "topic_data": [{"name": check, "partition_data": [{"index": 0, "records": records}]}]}
    wait_until("the schema has reached the core", lambda: not any(every(connection.ask("Produce", 9, **request), "error_code")))
    frame = api.encode_request(9, 1, connection.client_id, request)

    def run(seconds):
        began, answers = time.perf_counter(), []
        for _ in range(IN_FLIGHT):
            connection.write(frame)
        while time.perf_counter() < began + seconds:
            answers.append(connection.read())
            connection.write(frame)
        answers += [connection.read() for _ in range(IN_FLIGHT)]
        took = time.perf_counter() - began
        assert not any(any(every(api.decode_response(9, 1, answer), "error_code")) for answer in answers)
        return len(answers) * BATCH_RECORDS / took

    return run


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--smoke", action="store_true", help="one short round, whose figures mean nothing")
    parser.add_argument("--directory", default=ROOT / "target", help="where the broker keeps its data; target/ by default")
    plan = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=plan.directory) as home, Broker(pathlib.Path(home) / "rapidmq", cores=1) as broker:
        sides = {check: producer(broker, check) for check in ("none", "id", "full")}
        rates, order = {check: [] for check in sides}, list(sides)
        for number in range(1 if plan.smoke else 3 * ROUNDS):
            for check in order[number % 3:] + order[:number % 3]:
                time.sleep(0.3)  # The disk finishes what the side before has left.
                rates[check].append(sides[check](0.3))
    for check, goal in (("id", 0.95), ("full", 0.6)):
        compare("M11 records/s", {check: rates[check], "none": rates["none"]}, at_least=goal)


if __name__ == "__main__":
    main()
