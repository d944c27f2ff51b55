"""Priorities in queues: with a real share consumer, over HTTP, on the command line, and on a cluster."""

import json

import pytest
from confluent_kafka import KafkaError, Producer

from broker import Broker, wait_until
from cluster import Cluster
from test_http_api import JSON, Http
from test_queue_doors import Queue, cli, receipts, values
from test_share_groups import FLAGS, PATIENCE, Stage, librdkafka

CONFIGS = {"rapidmq.priority.levels": "3", "rapidmq.priority.rules": '1: value.kind == "refund"'}
REFUND = json.dumps({"kind": "refund"})


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("priorities") / "data", flags=FLAGS) as running:
        yield running


def write(address, topic, records):
    """Writes pairs of value and priority in compressed batches; the error of each."""
    producer, errors = Producer({"bootstrap.servers": address, "enable.idempotence": True, "compression.type": "lz4", "log_level": 0}), []
    for value, priority in records:
        headers = [] if priority is None else [("rmq-priority", str(priority))]
        producer.produce(topic, value, partition=0, headers=headers, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(PATIENCE) == 0
    return errors


def first_offsets(address, topic, count):
    """Takes and accepts so many records; their offsets in the order in which they came."""
    taken = []
    with librdkafka(address, topic, topic) as worker:
        def has_all():
            taken.extend(one.offset() for one in worker.poll(0.1) if not one.error())
            assert not any(worker.commit_sync().values())
            return len(taken) >= count
        wait_until(f"{count} records", has_all, PATIENCE)
    return taken


def check_order_over_a_crash(address, topic, crash):
    assert not any(write(address, topic, [("bulk" * 20, None)] * 200 + [("alarm", 2), (REFUND, None), ("bulk", 0)] * 2))
    assert first_offsets(address, topic, 2) == [200, 203]
    crash()
    assert not any(write(address, topic, [("bulk", None), ("alarm", 2)]))
    later = first_offsets(address, topic, 206)
    assert later[:3] == [207, 201, 204] and sorted(later[3:]) == [*range(200), 202, 205, 206]


def test_a_share_consumer_gets_urgent_records_first_also_after_a_kill(broker):
    stage = Stage(broker)
    stage.topic("killed", **CONFIGS)
    stage.configure("killed")
    check_order_over_a_crash(broker.address, "killed", lambda: (broker.kill(), broker.start()))


def test_a_new_leader_goes_on_with_the_same_levels(tmp_path):
    with Cluster(tmp_path, flags=FLAGS) as cluster:
        # A queue of such a topic begins at the start, whether or not its leader has heard of the group's configs.
        cluster.create("jobs", configs=CONFIGS | {"rapidmq.queue.retention": "hold"})

        def crash():
            cluster.wait_in_sync()
            for node in cluster.nodes:
                queue = Queue(Http(node.http), "jobs", "jobs")
                wait_until("every broker knows the levels", lambda: queue.port.ask("GET", queue.path)[1].get("ready_by_priority") == [202, 2, 0], PATIENCE)
            cluster.leader("jobs").kill()

        check_order_over_a_crash(cluster.bootstrap, "jobs", crash)


def test_a_wrong_priority_is_refused_with_its_fix(broker):
    Stage(broker).topic("wrong", **CONFIGS)
    assert [error.code() for error in write(broker.address, "wrong", [("x" * 500, "high")])] == [KafkaError.INVALID_RECORD]
    refused = broker.cli("produce", "wrong", "x", "-H", "rmq-priority=3")
    assert refused.returncode != 0 and "record 0: header rmq-priority is `3`" in refused.stderr and "rapidmq.priority.levels=4" in refused.stderr
    status, answer = Http(broker.http).ask("PATCH", "/v1/topics/wrong", {"configs": {"rapidmq.priority.rules": "1: value.kind = 2"}}, JSON)
    assert status == 400 and "write == to compare" in json.dumps(answer)
    assert Queue(Http(broker.http), "wrong").log() == []


def test_http_and_the_command_line_set_show_and_try_priorities(broker):
    queue = Queue(Http(broker.http), "doors")
    queue.do("POST", "/v1/topics", {"name": "doors", "partitions": 1, "configs": CONFIGS})
    queue.write("bulk", {"value": {"kind": "refund"}}, {"value": "alarm", "headers": [{"name": "rmq-priority", "value": "2"}]})
    assert broker.cli("produce", "doors", "fire", "-H", "rmq-priority=2").returncode == 0
    queue.start("start")
    wait_until("the levels are counted", lambda: queue.state()["ready_by_priority"] == [1, 1, 2])
    assert "PRIORITY READY 2 2 1 1 0 1" in " ".join(cli(broker, "queue", "describe", "doors", queue.group).stdout.split())
    taken = queue.take("max=100&wait=50s")
    assert values(taken) == ["alarm", "fire"] and queue.settle(accept=receipts(taken))

    def tried(*words):
        done = broker.cli("priority", "test", "doors", *words, "-o", "json")
        assert done.returncode == 0, done.stderr
        return [(row["priority"], row["because"].split(":")[0]) for row in json.loads(done.stdout)]

    assert tried() == [(0, "no header, no rule"), (1, "rule 1"), (2, "header rmq-priority"), (2, "header rmq-priority")]
    assert tried("x", "-k", "vip", "--levels", "5", "--rules", '1: size > 99; 4: key == "vip"') == [(4, "rule 2")]
    assert tried("x", "-H", "rmq-priority=7") == [(None, "refused")]
    assert broker.cli("priority", "test", "doors", "--rules", "5: size > 1").returncode == 2
