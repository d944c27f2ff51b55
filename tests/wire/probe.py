"""A probe's context: connections, its own names, and the transcript of the responses that it labels."""

import collections
import importlib
import json
import pathlib
import uuid

import batches
from broker import wait_until
from comparison import Normaliser, differences
from connection import CLOSED, Connection
from protocol import apis, every

HERE = pathlib.Path(__file__).parent
# These sections need a broker with logins and ACLs.
GUARDED = {"sasl", "acls"}
SECTIONS = sorted(path.stem for path in (HERE / "probes").glob("*.py"))
# Kafka's controller answers these before the broker has heard of the change.
MUTATIONS = {"CreateTopics", "DeleteTopics", "CreatePartitions", "AlterConfigs", "IncrementalAlterConfigs", "AlterClientQuotas",
             "AlterUserScramCredentials", "CreateAcls", "DeleteAcls"}
MIB = 1 << 20
WAIT_MS = 30_000
TOPIC, BROKER, GROUP = 2, 4, 32

Topic = collections.namedtuple("Topic", "name id")


def versions(name):
    """The versions of an API in Apache Kafka."""
    return apis()[name].versions


def one(response, name):
    """The innermost value of a field in a response about one thing."""
    return every(response, name)[-1]


def pairs(settings):
    """Configs as requests list them."""
    return [{"name": name, "value": value} for name, value in settings.items()]


def record(delta=0, key=b"k", value=b"v", headers=(), later=0):
    """One record, `later` milliseconds after the first of its batch."""
    def sized(data):
        return batches.varint(-1) if data is None else batches.varint(len(data)) + data
    tail = batches.varint(len(headers)) + b"".join(sized(name) + sized(content) for name, content in headers)
    return sized(b"\0" + batches.varint(later) + batches.varint(delta) + sized(key) + sized(value) + tail)


def batch(records=1, at=1000, payload=None, **header):
    """A batch whose records are ten milliseconds apart, starting `at`."""
    payload = b"".join(record(delta, later=10 * delta) for delta in range(records)) if payload is None else payload
    return batches.batch(payload, records, **{"base_timestamp": at, "max_timestamp": at + 10 * (records - 1), **header})


def producing(topic, records, partition=0, **more):
    """A Produce request."""
    data = [{"name": topic.name, "topic_id": topic.id, "partition_data": [{"index": partition, "records": records}]}]
    return {"acks": -1, "timeout_ms": WAIT_MS, "topic_data": data, **more}


def fetching(topic, offset=0, partitions=(0,), each=None, **more):
    """A Fetch request; `each` has further fields for every partition."""
    asked = [{"partition": index, "fetch_offset": offset, "partition_max_bytes": MIB, **(each or {})} for index in partitions]
    return {"topics": [{"topic": topic.name, "topic_id": topic.id, "partitions": asked}], **more}


class Probe:
    """One conversation with a broker. Its names have a prefix of their own, so probes can share a broker."""

    def __init__(self, address, log_in=None):
        self.address, self.log_in = address, log_in
        self.prefix = f"{uuid.uuid4().hex[:8]}-"
        self.normalise = Normaliser(self.prefix)
        self.transcript, self.connections = {}, []
        self.missing = Topic(self.name("missing"), uuid.UUID(int=77))
        # `ask` uses `connection`, which a probe may replace. `admin` prepares what the probe needs.
        self.admin, self.connection = self.connect_as_admin(), self.connect_as_admin()

    def connect(self, client_id=b"probe"):
        self.connections.append(Connection.to(self.address, client_id))
        return self.connections[-1]

    def connect_as_admin(self):
        connection = self.connect()
        if self.log_in:
            self.log_in(connection)
        return connection

    def name(self, name):
        return self.prefix + name

    def note(self, label, response):
        """Puts a response into the transcript, unless the label is None."""
        normalised = self.normalise(response)
        if label is not None:
            assert label not in self.transcript, f"two steps are labelled {label}"
            self.transcript[label] = normalised
        return response

    def ask(self, label, name, version=None, /, **values):
        response = self.connection.ask(name, version, **values)
        if response is CLOSED:
            self.connection = self.connect_as_admin()
        if name in MUTATIONS:
            self.settle()
        return self.note(label, response)

    def ask_own(self, label, name, version, listed, /, **values):
        """Asks for a list of everything, and keeps only the entries of this probe in the field `listed`."""
        response = self.connection.ask(name, version, **values)
        return self.note(label, response | {listed: [item for item in response[listed] if self.prefix in repr(item)]})

    def until(self, condition, name, /, **values):
        """Asks until the response meets the condition."""
        wait_until(f"{name} {values} has the awaited response", lambda: condition(self.admin.ask(name, **values)))

    def settle(self):
        """Waits until every earlier change of metadata is in effect.

        Kafka shows a change before it has applied it, but applies changes in order. So two further changes are awaited.
        """
        resource, key = {"resource_type": GROUP, "resource_name": "settled"}, "consumer.session.timeout.ms"
        for mark in ("50001", "50002"):
            self.admin.ask("IncrementalAlterConfigs", resources=[resource | {"configs": pairs({key: mark})}])
            self.until(lambda found: mark in every(found, "value"), "DescribeConfigs", resources=[resource | {"configuration_keys": [key]}])

    def topic(self, name="topic", partitions=1, configs=None):
        """Creates a topic that keeps old and new records in one segment, and waits until it is served."""
        wanted = {"name": self.name(name), "num_partitions": partitions, "replication_factor": 1,
                  "configs": pairs({"retention.ms": "-1", "segment.ms": str(2**62), **(configs or {})})}
        made = self.note(None, self.admin.ask("CreateTopics", topics=[wanted]))
        assert one(made, "error_code") == 0, made
        topic = Topic(wanted["name"], one(made, "topic_id"))
        self.until(lambda found: not any(every(found, "error_code")), "Fetch", **fetching(topic, partitions=range(partitions)))
        return topic

    def coordinated(self, name, key_type=0):
        """The name of a group, or with key type 1 a transactional id, whose coordinator exists."""
        self.admin.ask("FindCoordinator", key_type=key_type, coordinator_keys=[self.name(name)])
        return self.name(name)

    def produce(self, label, topic, records, version=None, **more):
        return self.ask(label, "Produce", version, **producing(topic, records, **more))

    def fetch(self, label, topic, offset=0, version=None, **more):
        return self.ask(label, "Fetch", version, **fetching(topic, offset, **more))

    def offset(self, label, topic, timestamp, version=None, each=None, **more):
        topics = [{"name": topic.name, "partitions": [{"timestamp": timestamp, **(each or {})}]}]
        return self.ask(label, "ListOffsets", version, **{"replica_id": -1, "topics": topics, **more})

    def trim(self, label, topic, offset, version=None, partition=0):
        topics = [{"name": topic.name, "partitions": [{"partition_index": partition, "offset": offset}]}]
        return self.ask(label, "DeleteRecords", version, topics=topics, timeout_ms=WAIT_MS)

    def commit(self, label, group, topic, version=None, each=None, api="OffsetCommit", **more):
        topics = [{"name": topic.name, "topic_id": topic.id, "partitions": [{"committed_offset": 5, **(each or {})}]}]
        return self.ask(label, api, version, group_id=group, topics=topics, **more)

    def committed(self, label, group, topic, version=None, member=None, **more):
        """Asks for the commit of partition 0, or without a topic for all commits."""
        old = topic and [{"name": topic.name, "partition_indexes": [0]}]
        groups = [{"group_id": group, "topics": topic and [old[0] | {"topic_id": topic.id}], **(member or {})}]
        return self.ask(label, "OffsetFetch", version, group_id=group, topics=old, groups=groups, **more)

    def uncommit(self, label, group, topic, partition=0):
        return self.ask(label, "OffsetDelete", group_id=group, topics=[{"name": topic.name, "partitions": [{"partition_index": partition}]}])

    def describe(self, label, kind, name, keys=None, version=None, **more):
        resources = [{"resource_type": kind, "resource_name": name, "configuration_keys": keys}]
        return self.ask(label, "DescribeConfigs", version, resources=resources, **more)

    def alter(self, label, kind, name, *changes, **more):
        """IncrementalAlterConfigs; a change is (key, operation, value)."""
        configs = [dict(zip(("name", "config_operation", "value"), change)) for change in changes]
        return self.ask(label, "IncrementalAlterConfigs", resources=[{"resource_type": kind, "resource_name": name, "configs": configs}], **more)


def transcribe(section, address, log_in=None):
    """Runs the functions `probe_*` of a section; their labelled responses."""
    transcript = {}
    for name, function in vars(importlib.import_module(f"probes.{section}")).items():
        if name.startswith("probe_"):
            probe = Probe(address, log_in)
            try:
                function(probe)
            except Exception as error:
                error.add_note(f"{section}, {name}; the last steps: {list(probe.transcript.items())[-2:]}")
                raise
            finally:
                for connection in probe.connections:
                    connection.close()
            transcript |= {f"{name.removeprefix('probe_')}: {label}": response for label, response in probe.transcript.items()}
    return transcript


def golden(section):
    """The file with the responses of Apache Kafka."""
    return HERE / "golden" / f"{section}.json"


def deviations(section, transcript):
    """One line for each place where a transcript differs from Kafka's: `probe: step/field: Kafka's -> ours`."""
    return [f"{path}: {kafka} -> {ours}" for path, kafka, ours in differences(json.loads(golden(section).read_text()), transcript)]
