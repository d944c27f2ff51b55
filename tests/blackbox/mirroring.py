"""The verbs of a mirror, and clients that look at both of its sides."""

import json
import subprocess

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, OFFSET_BEGINNING, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic

from broker import binary, wait_until

PATIENCE = 120


class Mirror:
    """The mirror `old` of a broker."""

    def __init__(self, broker):
        self.broker = broker
        self.login = ["--as", "admin", "--password-file", broker.data / "admin-password"] if "--login" in broker.flags else []

    def run(self, verb, *flags):
        command = [binary(), "mirror", verb, "old", *flags, "--http", self.broker.http, *self.login]
        return subprocess.run(command, capture_output=True, text=True, timeout=3 * PATIENCE)

    def do(self, verb, *flags):
        done = self.run(verb, *flags, "-o", "json")
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)

    def refused(self, verb, *flags):
        done = self.run(verb, *flags)
        assert done.returncode != 0, done.stdout
        return done.stdout + done.stderr

    def create(self, address, *flags):
        self.wait_until_loaded()
        return self.do("create", "--from", f"kafka://{address}", *flags)

    def wait_until_loaded(self):
        wait_until("the mirrors are loaded", lambda: "RMQ-7001" not in self.run("status").stderr)

    def until(self, what, condition):
        """The first status that meets the condition."""
        def met():
            status = json.loads(self.run("status", "-o", "json").stdout or "null")
            return status and condition(status) and status
        try:
            return wait_until(what, met, PATIENCE, pause=0.1)
        except AssertionError as late:
            raise AssertionError(f"{late}\n{self.run('status').stdout}") from None

    def copied(self, topic, offsets):
        whole = {"copied": offsets, "lag": 0}
        return self.until(f"{topic} has {offsets} offsets", lambda status: whole.items() <= status["topics"].get(topic, {}).items())

    def problem(self, subject, words):
        return self.until(f"{subject}: {words}", lambda status: words in status["problems"].get(subject, ""))


class Side:
    """A cluster as librdkafka sees it. Each call has a client of its own, so restarts do not matter."""

    def __init__(self, address):
        self.settings = {"bootstrap.servers": address, "log_level": 0}

    def admin(self, call, *args):
        client = AdminClient(self.settings)
        return [future.result(PATIENCE) for future in getattr(client, call)(*args).values()]

    def create(self, topic, partitions=1, configs=None):
        self.admin("create_topics", [NewTopic(topic, partitions, config=configs or {})])

    def config(self, topic, key):
        return self.admin("describe_configs", [ConfigResource("topic", topic)])[0][key].value

    def trim(self, topic, offset):
        self.admin("delete_records", [TopicPartition(topic, 0, offset)])

    def commit(self, group, topic, offset):
        wanted = [ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset)])]
        wait_until("the coordinator is loaded", lambda: not self.admin("alter_consumer_group_offsets", wanted)[0].topic_partitions[0].error, PATIENCE)

    def position(self, group, topic):
        consumer = Consumer(self.settings | {"group.id": group})
        offset = consumer.committed([TopicPartition(topic, 0)], PATIENCE)[0].offset
        consumer.close()
        return offset

    def write(self, topic, values, producer=None, partition=0):
        """Each value's first letter is its key. Returns the names of the errors."""
        producer, errors = Producer(self.settings) if producer is None else producer, []
        producer.list_topics(topic, PATIENCE)
        for value in values:
            producer.produce(topic, value, value[0], partition, on_delivery=lambda error, _: errors.append(error), headers={"h": value})
        assert producer.flush(PATIENCE) == 0
        return [error.name() for error in errors if error]

    def transactional(self, name):
        producer = Producer(self.settings | {"transactional.id": name, "compression.type": "zstd", "transaction.timeout.ms": 900_000})
        producer.list_topics(timeout=PATIENCE)
        producer.init_transactions(PATIENCE)
        return producer

    def read(self, topic, partition=0, isolation="read_committed"):
        """Offset, value, key, time, headers and leader epoch of every record."""
        consumer = Consumer(self.settings | {"group.id": "none", "enable.auto.commit": False, "enable.partition.eof": True,
                                             "isolation.level": isolation, "check.crcs": True, "fetch.wait.max.ms": 10})
        consumer.list_topics(topic, PATIENCE)
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING)])
        records = []
        while not (one := consumer.poll(PATIENCE)).error():
            records.append((one.offset(), one.value(), one.key(), one.timestamp(), one.headers(), one.leader_epoch()))
        assert one.error().name() == "_PARTITION_EOF", one.error()
        consumer.close()
        return records

    def values(self, topic):
        return {offset: value.decode() for offset, value, *_ in self.read(topic)}
