"""Shared code of the Python client checks: the records to write, how they are judged, one line per step."""

import sys
import time

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
PER_CODEC = 1000


def arguments():
    """ADDRESS and an own topic name, so that a try can run again on the same broker."""
    address = sys.argv[1] if len(sys.argv) > 1 else "127.0.0.1:9092"
    name = sys.argv[2] if len(sys.argv) > 2 else f"compat-{int(time.time() * 1000)}"
    return address, name


def record(codec, number):
    """(key, value, headers) of one record."""
    return b"key %d" % number, f"{codec} {number} é".encode(), [("number", b"%d" % number), ("empty", b"")]


def expect(step, actual, wanted):
    """Prints the outcome of one step and ends the try if it is wrong."""
    if actual != wanted:
        print(f"FAIL {step}: got {actual!r:.300}, want {wanted!r:.300}", flush=True)
        raise SystemExit(1)
    print(f"ok   {step}", flush=True)


class Seen:
    """Collects what consumers deliver: each record once, in order, unchanged."""

    def __init__(self, started_ms):
        self.started_ms = started_ms
        self.next = {}
        self.records = {}

    def add(self, partition, offset, key, value, headers, timestamp_ms):
        wanted = self.next.get(partition, 0)
        if offset != wanted:
            expect(f"order in partition {partition}", offset, wanted)
        self.next[partition] = offset + 1
        codec, number, _ = value.decode().split(" ")
        right = record(codec, int(number))
        if (key, value, list(headers)) != (right[0], right[1], right[2]):
            expect("contents", (key, value, headers), right)
        if not self.started_ms <= timestamp_ms <= time.time() * 1000 + 1:
            expect("timestamp", timestamp_ms, f"at or after {self.started_ms}")
        self.records[codec, int(number)] = (partition, offset, timestamp_ms)
        return len(self.records)

    def first_at(self, partition, timestamp_ms):
        """The offset that a search by time must find."""
        return min(o for p, o, t in self.records.values() if p == partition and t >= timestamp_ms)
