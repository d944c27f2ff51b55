"""Share groups (KIP-932) with Kafka's Java client and tools, with librdkafka, and on a cluster."""

import contextlib
import json
import queue
import re
import threading
import urllib.request

import pytest
from confluent_kafka import Consumer, Producer, ShareConsumer, TopicPartition

from broker import Broker, wait_until
from clients import java
from cluster import Cluster, Connection
from protocol import every

FLAGS = ["--set", "group.consumer-heartbeat-interval=200ms"]
PATIENCE = 120
GROUP = 32
# No lock ends during a test, so a record that comes again was given back.
HOUR_MS = 3_600_000
NON_EMPTY_GROUP, GROUP_NOT_FOUND = 68, 69


class Stage:
    """A broker, or a node of a cluster, as the tests talk to it."""

    def __init__(self, broker):
        self.broker = broker

    def ask(self, name, **values):
        with contextlib.closing(Connection.to(self.broker.address)) as connection:
            return connection.ask(name, **values)

    def topic(self, name, partitions=1, **configs):
        configs = [{"name": key, "value": value} for key, value in configs.items()]
        made = self.ask("CreateTopics", topics=[{"name": name, "num_partitions": partitions, "replication_factor": -1, "configs": configs}], timeout_ms=60_000)
        assert every(made, "error_code")[-1] == 0, made

    def configure(self, group, **configs):
        configs = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": HOUR_MS, **configs}
        resource = {"resource_type": GROUP, "resource_name": group, "configs": [{"name": key, "value": str(value)} for key, value in configs.items()]}
        assert every(self.ask("IncrementalAlterConfigs", resources=[resource]), "error_code") == [0]

    def queue(self, name, values, **configs):
        """A topic with these records, and a group of the same name."""
        self.topic(name)
        self.configure(name, **configs)
        self.write(name, values)

    def write(self, topic, values, partition=0):
        producer = Producer({"bootstrap.servers": self.broker.address, "enable.idempotence": True, "batch.num.messages": 50, "log_level": 0})
        wait_until("the producer knows the partition", lambda: partition in producer.list_topics(topic, PATIENCE).topics[topic].partitions)
        failures = []
        for value in values:
            producer.produce(topic, str(value), partition=partition, on_delivery=lambda error, _: error and failures.append(error))
        assert producer.flush(PATIENCE) == 0 and not failures

    def offsets(self, group):
        """(start, lag) of each queue of a group by topic and partition; None while a leader does not answer."""
        found = self.ask("DescribeShareGroupOffsets", groups=[{"group_id": group, "topics": None}])
        if any(every(found, "error_code")):
            return None
        return {(topic["topic_name"], one["partition_index"]): (one["start_offset"], one["lag"])
                for topic in found["groups"][0]["topics"] for one in topic["partitions"]}

    def wait_for_offsets(self, group, wanted):
        wait_until(f"the offsets of {group} are {wanted}", lambda: self.offsets(group) == wanted, PATIENCE, 0.05)


class Scenes:
    """The JVM that plays the scenes of ShareScenes.java."""

    def __init__(self, address):
        self.process, self.lines = java("ShareScenes", address), queue.Queue()
        threading.Thread(target=lambda: [self.lines.put(line.strip()) for line in self.process.stdout], daemon=True).start()

    def begin(self, *words):
        """Yields the lines of a scene."""
        print(*words, file=self.process.stdin, flush=True)
        seen = []
        while (line := self.lines.get(timeout=PATIENCE)) != "END":
            assert line != "FAILED", "\n".join(seen)
            seen.append(line)
            yield line

    def play(self, *words):
        """(event, offset, delivery count) for each line."""
        return [event(line) for line in list(self.begin(*words))]

    def tool(self, *words):
        return re.sub(r" +", " ", "\n".join(self.begin(*words)))

    def close(self):
        self.process.kill()
        self.process.wait()


def event(line):
    what, offset, count = line.split()
    return what, int(offset), int(count)


@pytest.fixture(scope="module")
def stage(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("share") / "data", flags=FLAGS) as broker:
        yield Stage(broker)


@pytest.fixture(scope="module")
def scenes(stage):
    with contextlib.closing(Scenes(stage.broker.address)) as started:
        yield started


@contextlib.contextmanager
def librdkafka(address, group, topic):
    worker = ShareConsumer({"bootstrap.servers": address, "group.id": group, "fetch.wait.max.ms": 100, "log_level": 0})
    try:
        worker.subscribe([topic])
        yield worker
    finally:
        worker.close()


def accept(worker, count):
    """Takes and accepts so many records; (partition, offset, delivery count) of each."""
    taken = []

    def has_all():
        taken.extend((one.partition(), one.offset(), one.delivery_count()) for one in worker.poll(0.1) if not one.error())
        assert not any(worker.commit_sync().values())
        return len(taken) >= count
    wait_until(f"{count} records", has_all, PATIENCE)
    return sorted(taken)


def test_ten_workers_share_one_partition_and_none_gets_more_than_its_limit(stage, scenes):
    stage.queue("crowd", range(700))
    seen = scenes.play("crowd", "crowd", 700)
    assert sorted((offset, count) for _, offset, count in seen) == [(offset, 1) for offset in range(700)]
    assert max(int(what.removeprefix("took-")) for what, _, _ in seen) == 7
    stage.wait_for_offsets("crowd", {("crowd", 0): (700, 0)})


def test_poison_and_rejected_records_reach_the_dead_letter_topic(stage, scenes):
    stage.topic("dlq.judged", **{"errors.deadletterqueue.group.enable": "true"})
    stage.queue("judged", ["ACCEPT", "RELEASE", "ACCEPT", "REJECT"], **{
        "share.delivery.count.limit": 3, "errors.deadletterqueue.topic.name": "dlq.judged", "errors.deadletterqueue.copy.record.enable": "true"})
    assert sorted(scenes.play("judge", "judged", 6)) == [
        ("ACCEPT", 0, 1), ("ACCEPT", 2, 1), ("REJECT", 3, 1), ("RELEASE", 1, 1), ("RELEASE", 1, 2), ("RELEASE", 1, 3)]
    stage.wait_for_offsets("judged", {("judged", 0): (4, 0)})
    with contextlib.closing(Consumer({"bootstrap.servers": stage.broker.address, "group.id": "none", "enable.auto.commit": False})) as reader:
        reader.assign([TopicPartition("dlq.judged", 0, 0)])
        letters = [(one.value(), dict(one.headers())) for one in reader.consume(2, PATIENCE)]
    assert sorted((value, headers["__dlq.errors.offset"], headers["__dlq.errors.delivery.count"]) for value, headers in letters) == [
        (b"REJECT", b"3", b"1"), (b"RELEASE", b"1", b"3")]


def test_a_record_that_is_renewed_holds_up_no_other(stage, scenes):
    # Kafka 4.4 stops 2,000 offsets behind the first record.
    stage.queue("slow", range(3_001))
    assert scenes.play("renew", "slow", 3_000) == [("lock", HOUR_MS, 0), ("renewed", 0, 1)]
    stage.wait_for_offsets("slow", {("slow", 0): (3_001, 0)})


def test_accepted_records_never_return_after_a_kill_of_the_broker(stage, scenes):
    stage.queue("killed", range(300))
    seen = []
    for line in scenes.begin("until", "killed", "last"):
        seen.append(event(line))
        if seen[-1][0] == "holds":
            held = len(seen)
            stage.broker.kill()
            stage.broker.start()
            stage.write("killed", ["last"])
            print(file=scenes.process.stdin, flush=True)
    assert ("took", seen[held - 1][1]) in [one[:2] for one in seen[held:]]
    accepted = set()
    for what, offset, _ in seen:
        assert offset not in accepted, f"offset {offset} came again"
        accepted |= {offset} if what == "accepted" else set()
    assert {offset for _, offset, _ in seen} == set(range(301))


def test_kafkas_tools_configure_show_reset_and_delete_a_group(stage, scenes):
    def groups(*words):
        return scenes.tool("consumer.group.ShareGroupCommand", *words)

    def wait_until_empty():
        wait_until("the group is empty", lambda: every(stage.ask("ShareGroupDescribe", group_ids=["tools"]), "group_state") == ["Empty"], PATIENCE)

    stage.topic("tools", 2)
    stage.write("tools", range(10))
    configs = "ConfigCommand", "--entity-type", "groups", "--entity-name", "tools"
    scenes.tool(*configs, "--alter", "--add-config", "share.auto.offset.reset=earliest,share.record.lock.duration.ms=60000")
    assert "share.auto.offset.reset=earliest" in scenes.tool(*configs, "--describe")
    with librdkafka(stage.broker.address, "tools", "tools") as worker:
        assert accept(worker, 10) == [(0, offset, 1) for offset in range(10)]
        assert "tools Stable" in groups("--list", "--state")
        assert "tools:0,1" in groups("--describe", "--group", "tools", "--members")
        assert "tools Share share" in scenes.tool("GroupsCommand", "--list")
        own = json.loads(stage.broker.cli("group", "describe", "tools", "-o", "json").stdout)
        assert (own["type"], own["members"][0][3]) == ("share", "tools:0,1")
        url = f"http://{stage.broker.http}/v1/groups"
        wait_until("the gateway knows the group", lambda: b'"tools"' in urllib.request.urlopen(url).read(), PATIENCE)
        shown = json.load(urllib.request.urlopen(f"{url}/tools"))
        assert (shown["protocol_type"], len(shown["members"])) == ("share", 1)
        assert every(stage.ask("DeleteGroups", groups_names=["tools"]), "error_code") == [NON_EMPTY_GROUP]
    wait_until_empty()
    groups("--reset-offsets", "--group", "tools", "--topic", "tools", "--to-earliest", "--execute")
    assert re.search(r"tools tools 0 0 10\b", groups("--describe", "--group", "tools"))
    groups("--delete-offsets", "--group", "tools", "--topic", "tools")
    assert stage.offsets("tools") == {}
    out = scenes.tool("VerifiableShareConsumer", "--topic", "tools", "--group-id", "tools", "--max-messages", 10, "--acknowledgement-mode", "sync")
    events = [json.loads(line) for line in out.splitlines() if line.startswith("{")]
    assert sum(one["count"] for one in events if one["name"] == "offsets_acknowledged" and one["success"]) == 10, out
    wait_until_empty()
    assert "successful" in groups("--delete", "--group", "tools")
    assert stage.offsets("tools") == {} and "tools" not in groups("--list")


def test_an_added_partition_is_read_from_its_start_although_the_group_begins_at_the_end(stage):
    stage.topic("grown")
    stage.write("grown", ["too early"])
    with librdkafka(stage.broker.address, "grown", "grown") as worker:
        wait_until("the queue begins", lambda: not len(worker.poll(0.1)) and stage.offsets("grown") == {("grown", 0): (1, 0)}, PATIENCE)
    assert every(stage.ask("CreatePartitions", topics=[{"name": "grown", "count": 2, "assignments": None}], timeout_ms=60_000), "error_code") == [0]
    stage.write("grown", ["first"], partition=1)
    with librdkafka(stage.broker.address, "grown", "grown") as worker:
        assert accept(worker, 1) == [(1, 0, 1)]


def test_the_records_of_a_killed_worker_go_to_another_before_their_locks_end(stage, scenes):
    """This is the last scene, because it kills the JVM."""
    stage.queue("orphans", ["only"])
    assert scenes.play("hold", "orphans") == [("held", 0, 1)]
    with librdkafka(stage.broker.address, "orphans", "orphans") as worker:
        scenes.close()
        assert accept(worker, 1) == [(0, 0, 2)]


def test_a_cluster_keeps_acceptances_over_an_election_and_changes_queues_of_other_brokers(tmp_path):
    with Cluster(tmp_path, flags=FLAGS) as cluster:
        cluster.create("jobs", 3)
        stage = Stage(cluster.nodes[0])
        stage.configure("workers")
        for partition in range(3):
            stage.write("jobs", range(5), partition)
        # The start is set, because a leader may not have heard of the group's config yet.
        starts = [{"topic_name": "jobs", "partitions": [{"partition_index": index, "start_offset": index} for index in range(3)]}]

        def change(name, **values):
            """Asks the coordinator until no leader is missing."""
            wait_until(name, lambda: not any(every(cluster.ask(name, cluster.coordinator("workers"), **values), "error_code")), PATIENCE, 0.1)

        change("AlterShareGroupOffsets", group_id="workers", topics=starts)
        Stage(cluster.coordinator("workers")).wait_for_offsets("workers", {("jobs", index): (index, 5 - index) for index in range(3)})
        with librdkafka(cluster.bootstrap, "workers", "jobs") as worker:
            assert [one[:2] for one in accept(worker, 12)] == [(index, offset) for index in range(3) for offset in range(index, 5)]
        cluster.wait_in_sync()
        cluster.leader("jobs").kill()
        cluster.wait_in_sync(replicas=2)
        stage = Stage(cluster.coordinator("workers"))
        stage.write("jobs", ["new"])
        stage.wait_for_offsets("workers", {("jobs", 0): (5, 1), ("jobs", 1): (5, 0), ("jobs", 2): (5, 0)})
        with librdkafka(cluster.bootstrap, "workers", "jobs") as worker:
            assert accept(worker, 1) == [(0, 5, 1)]
        change("DeleteGroups", groups_names=["workers"])
        stage.wait_for_offsets("workers", {})
        assert every(stage.ask("ShareGroupDescribe", group_ids=["workers"]), "error_code") == [GROUP_NOT_FOUND]
