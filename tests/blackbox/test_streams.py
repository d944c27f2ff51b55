"""A streams group (KIP-1071) with Kafka Streams itself, and with the tools that show it."""

import collections
import contextlib
import json
import ssl
import subprocess
import urllib.request

from confluent_kafka import Consumer, Producer, TopicPartition

from broker import Broker, binary, wait_until
from clients import java, kafka_tool
from wire import Wire, short, text

WORDS = [f"word{number}" for number in range(12)]
FLAGS = ["--set", "group.consumer-heartbeat-interval=200ms", "--set", "group.initial-rebalance-delay=0s"]
PATIENCE = 180
SASL_HANDSHAKE, SASL_AUTHENTICATE, STREAMS_BEAT = 17, 36, 88
TOPIC_DENIED, GROUP_DENIED = 29, 30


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
        # Instances that stop for an error do not leave their group. Short sessions spare the test 45 seconds.
        broker.kill()
        broker.flags += ["--set", "group.consumer-session-timeout=1s"]
        broker.start()
        app.wait_for("Empty", 0)
        assert "words-seen-changelog" in broker.cli("topic", "list").stdout
        app.tool("streams.StreamsGroupCommand", "--delete", "--group", "words", "--delete-all-internal-topics")
        assert "words" not in broker.cli("topic", "list").stdout + broker.cli("group", "list").stdout


def test_internal_topics_are_created_only_with_the_rights_of_the_member(tmp_path):
    def admin(*args):
        done = broker.cli(*args, "--authority", authority, "--as", "admin", "--password-file", broker.data / "admin-password")
        assert done.returncode == 0, done.stderr
        return done.stdout

    def join():
        """The error code and the whole answer, for a topology with the source lines and the changelog words-log."""
        part = short(b"0") + b"\2" + short(b"lines") + b"\1\2" + short(b"words-log") + bytes(6) + b"\1\0\1\1\1\0"
        topology = b"\1" + bytes(4) + b"\2" + part + b"\0"
        wire.send(STREAMS_BEAT, 0, 0, b"\0" + short(b"words") + short(b"m") + bytes(14) + topology + b"\1\1\1\0\xff" + bytes(5))
        answer = wire.receive()[1]
        return answer[6], answer

    subprocess.run([binary(), "certs", "dev", tmp_path / "certs"], check=True, capture_output=True)
    authority, password = tmp_path / "certs" / "authority.pem", tmp_path / "password"
    password.write_text("a password that is long enough")
    with Broker(tmp_path / "data", flags=["--tls-certificate", str(tmp_path / "certs" / "broker.pem"), "--login"]) as broker:
        admin("user", "create", "app", "--new-password-file", password)
        admin("topic", "create", "lines")
        wire = Wire.over(ssl.create_default_context(cafile=authority).wrap_socket(Wire(broker.address).socket, server_hostname="localhost"))
        for key, version, body in ((SASL_HANDSHAKE, 1, text(b"PLAIN")), (SASL_AUTHENTICATE, 0, bytes(2) + text(b"\0app\0" + password.read_bytes()))):
            wire.send(key, version, 0, body)
            assert wire.receive()[1][:2] == bytes(2)
        assert join()[0] == GROUP_DENIED
        admin("acl", "allow", "app", "read", "group:words")
        admin("acl", "allow", "app", "read", "topic:lines")
        assert join()[0] == TOPIC_DENIED
        admin("acl", "allow", "app", "describe", "topic:words-*")
        wait_until("the status names the failure", lambda: b"Creating words-log failed" in join()[1])
        assert "words-log" not in admin("topic", "list")
        admin("acl", "allow", "app", "create", "topic:words-*")
        wait_until("the topic is created", lambda: join()[0] == 0 and "words-log" in admin("topic", "list"))
