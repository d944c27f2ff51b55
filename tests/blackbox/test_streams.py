"""A streams group (KIP-1071) with Kafka Streams itself, and with the tools that show it."""

import collections
import contextlib
import json
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition

from broker import Broker, wait_until
from clients import java, kafka_tool

WORDS = [f"word{number}" for number in range(12)]
FLAGS = ["--set", "group.consumer-heartbeat-interval=200ms", "--set", "group.initial-rebalance-delay=0s"]
PATIENCE = 180


class Application:
    """Instances of CountWords, their input and their output."""

    def __init__(self, broker, stack):
        self.broker, self.stack = broker, stack
        common = {"bootstrap.servers": broker.address, "reconnect.backoff.max.ms": 200, "log_level": 0}
        self.producer = Producer({**common, "enable.idempotence": True})
        self.consumer = Consumer({**common, "group.id": "judge", "enable.auto.commit": False})
        stack.callback(self.consumer.close)
        self.consumer.assign([TopicPartition("counts", 0, 0)])
        self.lines, self.counts = 0, collections.Counter()

    def start(self, host):
        process = self.stack.enter_context(java("CountWords", self.broker.address, self.broker.data.parent / host, host))
        self.stack.callback(process.kill)
        return process

    def write(self, lines):
        for _ in range(lines):
            self.lines += 1
            self.producer.produce("lines", " ".join(WORDS), partition=self.lines % 4)
        assert self.producer.flush(PATIENCE) == 0

    def is_counted(self):
        """Whether the counts have caught up. Each must be the one before plus one."""
        for message in self.consumer.consume(10_000, 0.1):
            if not message.error():
                word = message.key().decode()
                self.counts[word] += 1
                assert int(message.value()) == self.counts[word] <= self.lines, word
        return all(self.counts[word] == self.lines for word in WORDS)

    def group(self):
        return json.loads(self.broker.cli("group", "describe", "words", "-o", "json").stdout or "{}")

    def wait_for(self, state, members):
        def is_there():
            group = self.group()
            return group.get("state") == state and len(group["members"]) == members
        wait_until(f"the group is {state} with {members} members", is_there, PATIENCE)

    def tool(self, command, *args):
        code, out = kafka_tool(command, "--bootstrap-server", self.broker.address, *args)
        assert code == 0, out
        return out


def hosts(instance):
    """The distinct answers to where a word is: its active host, then its standbys."""
    print("\n".join(WORDS), file=instance.stdin, flush=True)
    return {instance.stdout.readline().strip() for _ in WORDS}


def test_two_instances_count_exactly_once_over_kills_of_the_broker(tmp_path):
    with Broker(tmp_path / "data", flags=FLAGS) as broker, contextlib.ExitStack() as stack:
        for topic, partitions in (("lines", "4"), ("counts", "1")):
            assert broker.cli("topic", "create", topic, "--partitions", partitions).returncode == 0
        app = Application(broker, stack)
        app.tool("ConfigCommand", "--alter", "--group", "words", "--add-config", "streams.num.standby.replicas=1")
        east = app.start("east")
        app.write(100)
        wait_until("one instance counts", app.is_counted, PATIENCE)
        west = app.start("west")
        wait_until("queries find both hosts", lambda: app.write(1) or hosts(east) == {"east west", "west east"}, PATIENCE)
        app.wait_for("Stable", 4)

        before = app.group()
        assert before["type"] == "streams" and all("(standby words-seen-repartition:" in row[3] for row in before["members"])
        for _ in range(2):
            app.write(300)
            wait_until("a transaction is open", lambda: app.write(4) or "Ongoing" in broker.cli("txn", "list", "--open").stdout, PATIENCE)
            broker.kill()
            broker.start()
            wait_until("the counts catch up", app.is_counted, PATIENCE)
        app.wait_for("Stable", 4)
        assert [row[0] for row in app.group()["members"]] == [row[0] for row in before["members"]]

        shown = json.load(urllib.request.urlopen(f"http://{broker.http}/v1/groups/words"))
        assert (shown["protocol_type"], len(shown["members"])) == ("streams", 4)
        members = app.tool("streams.StreamsGroupCommand", "--describe", "--group", "words", "--members")
        assert members.count("ACTIVE") == members.count("STANDBY") == 4, members

        app.producer.produce("lines", "poison", partition=0)
        assert app.producer.flush(PATIENCE) == 0
        assert [one.wait(PATIENCE) for one in (east, west)] == [3, 3]
        app.wait_for("Empty", 0)
        assert "words-seen-changelog" in broker.cli("topic", "list").stdout
        app.tool("streams.StreamsGroupCommand", "--delete", "--group", "words", "--delete-all-internal-topics")
        assert "words" not in broker.cli("topic", "list").stdout + broker.cli("group", "list").stdout
