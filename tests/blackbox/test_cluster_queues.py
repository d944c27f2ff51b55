"""Queues through failovers, moves, retention and backups, on real brokers."""

import concurrent.futures
import threading

import pytest

from broker import Broker, wait_until
from cluster import Cluster
from test_backup import back_up, restored
from test_cluster_status import status
from test_http_api import Http

# Retention sees only segments, and small records stay in the journal for a minute.
LARGE = ["x" * 300_000] * 5


def produce(node, topic, values):
    done = node.cli("produce", topic, stdin="".join(f"{value}\n" for value in values))
    assert done.returncode == 0, done.stderr


def insist(node, method, path, body=None):
    """The answer to a request that may meet a queue while it is loaded."""
    def attempt():
        code, answer = Http(node.http).ask(method, path, body)
        assert code < 300 or code >= 500, answer
        return code < 300 and [answer]
    return wait_until(f"{path} is answered", attempt, 60, 0.1)[0]


def begin(node, topic, group):
    insist(node, "POST", f"/v1/queues/{topic}/{group}/start", {"at": "start"})


def take(node, topic, group, count):
    """Exactly so many records, locked for long."""
    records = []

    def has_all():
        records.extend(insist(node, "POST", f"/v1/queues/{topic}/{group}/take?max={count - len(records)}&wait=1s&lock=1h")["records"])
        return len(records) == count
    wait_until(f"{group} has {count} records", has_all, 60)
    return records


def accept(node, topic, group, records):
    answer = insist(node, "POST", f"/v1/queues/{topic}/{group}/settle", {"accept": [record["receipt"] for record in records]})
    assert answer["settled"] == len(records), answer


def log_start(node, topic):
    return insist(node, "GET", f"/v1/topics/{topic}/partitions")["items"][0]["start"]


class Crew:
    """Workers that accept whatever they get, each through its own broker."""

    def __init__(self, nodes):
        self.is_over, self.tried, self.accepted = threading.Event(), set(), []
        self.pool = concurrent.futures.ThreadPoolExecutor(len(nodes))
        self.workers = [self.pool.submit(self.work, Http(node.http)) for node in nodes]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.is_over.set()
        self.pool.shutdown()
        for worker in self.workers:
            worker.result()

    def work(self, http):
        while not self.is_over.is_set():
            code, answer = http.ask("POST", "/v1/queues/jobs/crew/take?max=3&wait=200ms&lock=5s")
            for record in answer["records"] if code == 200 else ():
                self.tried.add(record["value"]["data"])
                if http.ask("POST", "/v1/queues/jobs/crew/settle", {"accept": [record["receipt"]]})[0] == 200:
                    self.accepted.append(record["value"]["data"])


def test_a_queue_follows_its_partition_through_growth_a_crash_and_a_move(tmp_path):
    """nats-io/nats-server#3953, nats-io/nats.go#781."""
    cluster = Cluster(tmp_path, flags=["--set", "group.offsets-partitions=1"])
    first, second, third = cluster.nodes
    jobs = [f"job-{number}" for number in range(300)]

    def form():
        first.start()
        insist(first, "POST", "/v1/topics", {"name": "jobs", "partitions": 1, "configs": {"rapidmq.queue.retention": "drain"}})
        produce(first, "jobs", jobs[:200])
        begin(first, "jobs", "crew")
        accept(first, "jobs", "crew", take(first, "jobs", "crew", 10))
        second.join(first.invite())
        third.join(first.invite())
        cluster.wait_for_voters()
        cluster.wait_in_sync("jobs")
        wait_until("the side log has grown too", lambda: status(first)["problems"] == [], 60, 0.1)
    cluster.form = form

    with cluster:
        take(second, "jobs", "crew", 1)  # Its lock lasts for an hour, unless the election ends it.
        victim = cluster.leader("jobs")
        survivors = [node for node in cluster.nodes if node is not victim]
        with Crew(survivors) as crew:
            wait_until("the workers are at work", lambda: len(crew.accepted) >= 20, 60)
            victim.kill()
            wait_until("the work is done without the first leader", lambda: crew.tried >= set(jobs[10:200]), 120)
            victim.start()
            cluster.wait_in_sync("jobs")
            leader = cluster.leader("jobs")
            target = [node for node in cluster.nodes if node is not leader]
            moved = [{"name": "jobs", "partitions": [{"partition_index": 0, "replicas": [node.id for node in target]}]}]
            answer = cluster.ask("AlterPartitionReassignments", topics=moved, timeout_ms=30_000, allow_replication_factor_change=True)
            assert answer["responses"][0]["partitions"][0]["error_code"] == 0, answer
            wait_until("the move has ended", lambda: all(len(cluster.partitions("jobs", node)[0]["replica_nodes"]) == 2 for node in cluster.nodes), 60, 0.1)
            produce(second, "jobs", jobs[200:])
            wait_until("the topic is drained", lambda: log_start(second, "jobs") == len(jobs), 120, 0.2)
        assert crew.tried == set(jobs[10:])
        assert len(set(crew.accepted)) == len(crew.accepted)
        for request in "Metadata", "DescribeLogDirs":
            answer = str(cluster.ask(request, target[0], topics=None))
            assert "jobs" in answer and "__side" not in answer


@pytest.fixture
def alone(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with Broker(tmp_path / "data") as broker:
        yield broker


def test_hold_keeps_what_a_queue_needs_across_a_crash_until_the_queue_is_deleted(alone):
    """nats-io/nats-server#7754."""
    for topic, mode in ("kept", "hold"), ("witness", "time"):
        configs = {"rapidmq.queue.retention": mode, "retention.ms": "1", "segment.ms": "1"}
        insist(alone, "POST", "/v1/topics", {"name": topic, "partitions": 1, "configs": configs})
        begin(alone, topic, "slow")
    produce(alone, "kept", LARGE)
    accept(alone, "kept", "slow", take(alone, "kept", "slow", 2))
    alone.kill()
    alone.start()
    produce(alone, "witness", LARGE)
    wait_until("retention has passed both topics", lambda: log_start(alone, "witness") == 5 and log_start(alone, "kept") >= 2, 60, 0.1)
    assert log_start(alone, "kept") == 2
    assert [record["offset"] for record in take(alone, "kept", "slow", 3)] == [2, 3, 4]
    insist(alone, "DELETE", "/v1/queues/kept/slow")
    wait_until("nothing is held any more", lambda: log_start(alone, "kept") == 5, 60, 0.1)


def test_a_restored_queue_goes_on_where_it_was(alone):
    for topic in "jobs", "other":
        insist(alone, "POST", "/v1/topics", {"name": topic, "partitions": 1})
        produce(alone, topic, "abcd")
        begin(alone, topic, "crew")
    accept(alone, "jobs", "crew", take(alone, "jobs", "crew", 3)[::2])
    back_up(alone.http)
    with restored("--topics", "jobs", cores=3) as broker:
        assert sorted(record["value"]["data"] for record in take(broker, "jobs", "crew", 2)) == ["b", "d"]
        assert insist(broker, "GET", "/v1/queues/jobs/crew")["unfinished"] == 2
