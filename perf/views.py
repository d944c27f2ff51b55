#!/usr/bin/env python3
"""M10: what a view that keeps 1 % sends, and how fast one core scans (docs/performance-method.md#views).

    TEST_BIN=target/release/rapidmq .venv/bin/python perf/views.py

The reader is a raw socket that looks only at the headers of batches, so the broker is the bottleneck.
"""

import argparse
import json
import pathlib
import statistics
import struct
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests/blackbox"))
from batches import batch, produce, record  # noqa: E402
from broker import Broker  # noqa: E402
from wire import Wire, text  # noqa: E402

FETCH = 1
BATCH_RECORDS = 100
FILTER = 'value.region == "eu" && value.px > 100'


def order(number, size):
    """JSON of about `size` bytes. The two fields of the filter come last, so the whole value is skimmed."""
    leg = {"instrument": "EURUSD", "quantity": 1_000_000 + number, "venue": "XLON", "is_firm": True}
    legs = [leg] * max(1, (size - 80) // len(json.dumps(leg)))
    fields = {"id": number, "account": f"desk-{number}", "legs": legs, "region": "eu" if number == 37 else "us", "px": 150}
    return json.dumps(fields, separators=(",", ":")).encode()


def read(wire, topic, end):
    """Reads a partition to its end. Returns the bytes of all responses, the records and the seconds."""
    offset, received, records, began = 0, 0, 0, time.perf_counter()
    while offset < end:
        wanted = struct.pack(">iiiibi", -1, 500, 1, 50 << 20, 0, 1) + text(topic.encode()) + struct.pack(">iiqi", 1, 0, offset, 1 << 20)
        wire.send(FETCH, 4, 1, wanted)
        body = wire.receive()[1]
        received += 8 + len(body)
        at = 4 + 4 + 2 + len(topic) + 4
        assert struct.unpack_from(">ih", body, at)[1] == 0, "the fetch was refused"
        at += 4 + 2 + 8 + 8 + 4 + 4
        while at < len(body):
            base, length, attributes, last_delta = struct.unpack_from(">qi9xhi", body, at)
            is_carrier = attributes >> 13 & 3 == 3
            records += 0 if is_carrier else struct.unpack_from(">i", body, at + 57)[0]
            offset, at = base + last_delta + 1, at + 12 + length
    return received, records, time.perf_counter() - began


def m10(folder, mebibytes, size, runs):
    with Broker(pathlib.Path(folder) / "data", cores=1) as broker:
        assert broker.cli("topic", "create", "orders", "--partitions", "1").returncode == 0
        wire = Wire(broker.address)
        one = batch(b"".join(record(number, order(number, size)) for number in range(BATCH_RECORDS)), BATCH_RECORDS)
        batches = max(1, (mebibytes << 20) // len(one))
        for _ in range(batches):
            assert produce(wire, "orders", 0, one)[0] == 0
        end = batches * BATCH_RECORDS
        whole, shares, rates = read(wire, "orders", end)[0], [], []
        for run in range(runs):
            # A new view each time, because a core remembers the ranges in which a view showed nothing.
            assert broker.cli("topic", "create", f"view{run}", "--view-of", "orders", "--filter", FILTER).returncode == 0
            received, records, seconds = read(wire, f"view{run}", end)
            assert records == batches, f"{records} records instead of {batches}"
            shares.append(100 * received / whole)
            rates.append(batches * len(one) / seconds / 1e6)
    return {"figure": "M10", "record_bytes": len(one) // BATCH_RECORDS, "wire_percent": round(statistics.median(shares), 2),
            "scan_mb_per_second": round(statistics.median(rates)), "goal": "at most 2 %, at least 300 MB/s"}


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mebibytes", type=int, default=128, help="of the source")
    parser.add_argument("--bytes", type=int, default=1024, help="of each value, roughly")
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--smoke", action="store_true", help="only check that it runs")
    parser.add_argument("--dir", help="where the data directory is made")
    wanted = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=wanted.dir) as folder:
        print(json.dumps(m10(folder, 2 if wanted.smoke else wanted.mebibytes, wanted.bytes, 1 if wanted.smoke else wanted.runs)))


if __name__ == "__main__":
    main()
