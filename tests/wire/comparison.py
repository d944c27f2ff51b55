"""Makes the responses of two brokers comparable, and compares them."""

import json
import struct
import time
import uuid
import zlib

from kafka.record.util import calc_crc32c

from protocol import NO_ID

# Fields whose values a broker makes up, and the kind of each.
IDS = {"topic_id": "topic", "producer_id": "producer", "member_id": "member", "leader": "member", "session_id": "session",
       "cluster_id": "cluster", "port": "port", "log_dir": "directory", "client_instance_id": "client", "subscription_id": "subscription"}
# Texts for people.
PROSE = {"error_message", "batch_index_error_message", "documentation"}
# Only the sign of these is comparable.
AMOUNTS = {"throttle_time_ms", "partition_size", "total_bytes", "usable_bytes", "finalized_features_epoch"}
# The first of these that a structure has names it within its list. The protocol gives such lists no order.
NAMES = ["name", "topic", "topic_name", "group_id", "transactional_id", "key", "resource_name", "user", "partition_index", "partition",
         "index", "partition_id", "api_key", "topic_id", "member_id", "producer_id", "entity_type", "mechanism", "operation"]
HEADER = struct.Struct(">qiibIhiqqqhii")
HEADER_FIELDS = "offset length leader_epoch magic crc attributes last_delta first_time max_time producer_id epoch sequence count".split()
HOUR_MS = 3_600_000


def is_id(name, value):
    """Whether a broker made this value up. Producer id 0 is one, session id 0 is none."""
    return name in IDS and value not in (None, "", -1, NO_ID) and (value != 0 or name == "producer_id")


def split(records):
    """The whole batches in a records field. Kafka may cut the last one, and clients ignore that part."""
    while len(records) >= HEADER.size and (size := 12 + HEADER.unpack_from(records)[1]) <= len(records):
        yield records[:size]
        records = records[size:]


class Normaliser:
    """Numbers made-up ids in the order of their appearance, and removes `prefix` from names."""

    def __init__(self, prefix=""):
        self.prefix, self.seen = prefix, {}

    def __call__(self, value, name=""):
        if isinstance(value, dict):
            return {key: self(inner, key) for key, inner in value.items()
                    if key not in PROSE and (key, inner) != ("throttle_time_ms", 0)}
        if isinstance(value, list):
            return self._list([self(item) for item in value], name)
        if name == "records" and value is not None:
            return [self._batch(batch) for batch in split(value)]
        if is_id(name, value):
            known = self.seen.setdefault(IDS[name], {})
            return f"<{IDS[name]} {known.setdefault(value, len(known) + 1)}>"
        return self._scalar(value, name)

    @staticmethod
    def _list(items, name):
        # The order of synonyms is their precedence.
        if name == "synonyms":
            return items
        items.sort(key=json.dumps)
        if not items or not isinstance(items[0], dict):
            return items
        named = {}
        for item in items:
            key = next((str(item.pop(field)) for field in NAMES if item.get(field) is not None), "_")
            while key in named:
                key += "'"
            named[key] = item
        return dict(sorted(named.items()))

    def _batch(self, batch):
        header = dict(zip(HEADER_FIELDS, HEADER.unpack_from(batch)))
        return self(header | {"crc": header["crc"] == calc_crc32c(batch[21:]), "payload": batch[HEADER.size:]})

    def _scalar(self, value, name):
        if isinstance(value, bytes):
            value = value.replace(self.prefix.encode(), b"")
            return value.hex() if len(value) <= 24 else f"{len(value)} bytes, CRC {zlib.crc32(value):08x}"
        if isinstance(value, str):
            return value.replace(self.prefix, "")
        if isinstance(value, uuid.UUID):
            return "<none>" if value == NO_ID else "<id>"
        if name in AMOUNTS and value > 0:
            return "<positive>"
        return "<now>" if isinstance(value, int) and abs(value - time.time() * 1000) < HOUR_MS else value


def differences(kafka, ours, path=()):
    """(path, Kafka's value, our value) wherever two normalised responses differ."""
    if isinstance(kafka, list) and isinstance(ours, list) and len(kafka) == len(ours):
        kafka, ours = dict(enumerate(kafka)), dict(enumerate(ours))
    if isinstance(kafka, dict) and isinstance(ours, dict) and ("connection" in kafka) == ("connection" in ours):
        for key in {**kafka, **ours}:
            yield from differences(kafka.get(key, "<absent>"), ours.get(key, "<absent>"), (*path, str(key)))
    elif kafka != ours:
        yield "/".join(path), *(json.dumps(side, separators=(",", ":")) for side in (kafka, ours))
