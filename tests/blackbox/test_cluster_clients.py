"""Groups, transactions, HTTP and the admin APIs on three brokers, across a kill."""

import json

import grpc
import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from websockets.sync.client import connect

from batches import batch, record
from broker import wait_until
from cluster import Cluster
from test_grpc import made  # noqa: F401
from test_http_api import Http
from test_socket import Talk

PARTITIONS = range(3)
UNKNOWN_PARTITION, NOT_LEADER, PREFERRED_UNAVAILABLE = 3, 6, 80


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with Cluster(tmp_path_factory.mktemp("cluster"), flags=["--set", "group.initial-rebalance-delay=0"]) as formed:
        yield formed


@pytest.fixture
def cluster(nodes):
    """The three brokers, all running."""
    nodes.start(*(node for node in nodes.nodes if node not in nodes.running()))
    nodes.wait_in_sync()
    return nodes


def other_than(cluster, node):
    return next(other for other in cluster.running() if other is not node)


def settings(cluster, **more):
    return {"bootstrap.servers": cluster.bootstrap, "reconnect.backoff.max.ms": 100, "retry.backoff.max.ms": 100,
            **{name.replace("_", "."): value for name, value in more.items()}}


def consumer(cluster, group, **more):
    return Consumer(settings(cluster, group_id=group, enable_auto_commit=False, auto_offset_reset="earliest", fetch_wait_max_ms=50, **more))


def take(reader, count):
    messages = reader.consume(count, 60)
    assert [message.error() for message in messages] == [None] * count
    return sorted(message.value().decode() for message in messages)


def write(writer, topic, value):
    errors = []
    for partition in PARTITIONS:
        writer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
    assert writer.flush(60) == 0 and not any(errors), errors


def post(node, topic, value, partition=0):
    status, answer = Http(node.http).ask("POST", f"/v1/topics/{topic}/records?partition={partition}", str(value))
    assert status == 200, answer


def cli(node, *words):
    done = node.cli(*words)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_follower_names_the_leader_and_its_address(cluster):
    cluster.create("hinted")
    leader = cluster.leader("hinted")
    follower = other_than(cluster, leader)
    topic = cluster.ask("Metadata", topics=[{"name": "hinted"}])["topics"][0]
    data = [{"topic_id": topic["topic_id"], "partition_data": [{"records": batch(record(0, b"x"))}]}]
    produced = cluster.ask("Produce", follower, acks=-1, timeout_ms=30_000, topic_data=data)
    fetched = cluster.ask("Fetch", follower, topics=[{"topic_id": topic["topic_id"], "partitions": [{}]}])
    for response, field in (produced, "partition_responses"), (fetched, "partitions"):
        [partition] = response["responses"][0][field]
        assert partition["error_code"] == NOT_LEADER
        assert partition["current_leader"] == {"leader_id": leader.id, "leader_epoch": topic["partitions"][0]["leader_epoch"]}
        assert [f"{one['host']}:{one['port']}" for one in response["node_endpoints"]] == [leader.address]
    [folder] = cluster.ask("DescribeLogDirs", follower, topics=[{"topic": "hinted", "partitions": [0]}])["results"]
    assert [one["name"] for one in folder["topics"]] == ["hinted"]


def test_every_broker_serves_every_partition_and_group_through_its_gateway(cluster, made):  # noqa: F811
    cluster.create("web", len(PARTITIONS))
    for count, node in enumerate(cluster.nodes, 1):
        port = Http(node.http)
        for partition in PARTITIONS:
            post(node, "web", count, partition)
        with grpc.insecure_channel(node.http) as channel:
            assert len(made[1].RecordsStub(channel).Fetch(made[0].FetchRequest(topic="web", **{"from": "start"})).records) == 3 * count
        with connect(f"ws://{node.http}/v1/socket") as socket:
            Talk(socket).say(id=1, commit={"group": "browsers", "topic": "web", "cursor": "0:1,1:1,2:1"})
            Talk(socket).hear("answer")
        wait_until("the totals cover the cluster", lambda: port.get("/v1/topics/web")["records"] == 3 * count)
        assert port.get("/v1/groups/browsers")["lag_records"] == 3 * (count - 1)
        assert "browsers" in cli(node, "group", "list") and "web" in cli(node, "group", "describe", "browsers")
    assert port.problem("POST", "/v1/backups") == "RMQ-7031"


def test_groups_a_transaction_and_a_subscription_outlive_the_broker_that_served_them(cluster):
    victim = cluster.coordinator("classic-0")
    ids = sorted((node.id for node in cluster.nodes), key=lambda number: number != victim.id)
    placed = [{"partition_index": at, "broker_ids": ids[at:] + ids[:at]} for at in PARTITIONS]
    topics = [{"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": placed} for name in ("in", "out")]
    assert [one["error_code"] for one in cluster.ask("CreateTopics", topics=topics, timeout_ms=30_000)["topics"]] == [0, 0]
    cluster.wait_in_sync("out")
    survivor = other_than(cluster, victim)

    def at_victim(prefix, is_transaction=False):
        return next(name for name in (f"{prefix}-{n}" for n in range(200)) if cluster.coordinator(name, is_transaction) is victim)

    desk = at_victim("desk", True)
    cluster.wait_in_sync()
    writer, copier = Producer(settings(cluster, enable_idempotence=True)), Producer(settings(cluster, transactional_id=desk))
    readers, assignments = [consumer(cluster, at_victim(kind), group_protocol=kind) for kind in ("classic", "consumer")], []
    write(writer, "in", "1")
    for reader in readers:
        reader.subscribe(["in"], on_assign=lambda _, partitions: assignments.extend(partitions))
        assert take(reader, 3) == ["1"] * 3
        reader.commit(asynchronous=False)
    copier.init_transactions(60)
    copier.begin_transaction()
    write(copier, "out", "aborted")
    copier.abort_transaction(60)
    copier.begin_transaction()
    write(copier, "out", "before")
    copier.send_offsets_to_transaction([TopicPartition("out", 0, 7)], readers[0].consumer_group_metadata(), 60)

    with connect(f"ws://{survivor.http}/v1/socket") as socket:
        talk = Talk(socket)
        talk.say(id=1, subscribe={"topic": "in", "from": "start"}, credit=100)
        heard = talk.hear("page")["page"]["records"]
        victim.kill()
        write(writer, "in", "2")
        while len(heard) < 6:
            heard += talk.hear("page")["page"]["records"]
    assert sorted((one["partition"], one["offset"]) for one in heard) == [(at, offset) for at in PARTITIONS for offset in (0, 1)]

    write(copier, "out", "after")
    copier.commit_transaction(60)
    checker = consumer(cluster, "checker")
    checker.assign([TopicPartition("out", partition, 0) for partition in PARTITIONS])
    assert take(checker, 6) == ["after"] * 3 + ["before"] * 3
    checker.close()
    assert readers[0].committed([TopicPartition("out", 0)], 60)[0].offset == 7
    for reader in readers:
        assert [one.offset for one in reader.committed(reader.assignment(), 60)] == [1] * 3
        assert take(reader, 3) == ["2"] * 3
        reader.commit(asynchronous=False)
        reader.close()
    assert len(assignments) == 2 * len(PARTITIONS), "the members kept their partitions"
    for node in cluster.running():
        post(node, "in", 3)
        assert "Commit" in cli(node, "txn", "describe", desk)

    brokers = cluster.ask("DescribeCluster", include_fenced_brokers=True)["brokers"]
    assert [one["broker_id"] for one in brokers if one["is_fenced"]] == [victim.id]
    assert [one["offline_replicas"] for one in cluster.partitions("in")] == [[victim.id]] * 3

    def elect():
        response = cluster.ask("ElectLeaders", survivor, topic_partitions=[{"topic": "in", "partitions": [0, 9]}])
        return [one["error_code"] for one in response["replica_election_results"][0]["partition_result"]]

    assert elect() == [PREFERRED_UNAVAILABLE, UNKNOWN_PARTITION]
    cluster.start(victim)
    cluster.wait_in_sync("in")
    assert elect() == [0, UNKNOWN_PARTITION]
    assert cluster.partitions("in", survivor)[0]["leader_id"] == victim.id


def test_a_user_works_on_every_broker_and_each_broker_signs_its_own_audit_log(tmp_path):
    class Secured(Cluster):
        def form(self):
            first.start()
            second.join(first.cluster("invite", "--as", "admin", *password).stdout.strip())

    pair = Secured(tmp_path, (1, 2), ["--login"])
    first, second = pair.nodes
    password = ["--password-file", first.data / "admin-password"]
    with pair:
        for node, other, user in (first, second, "anna"), (second, first, "ben"):
            def admin(*words):
                return cli(node, *words, "--as", "admin", *password)

            admin("user", "create", user, "--new-password-file", password[1])
            wait_until("the other broker knows the user", lambda: user in cli(other, "user", "list", "--as", "admin", *password))
            cli(other, "topic", "list", "--as", user, *password)
            wait_until("a signed head", lambda: node.cli("audit", "head", "--as", "admin", *password).returncode == 0)
            events = [json.loads(line) for line in admin("audit", "export").splitlines()]
            assert {event["broker"] for event in events} == {node.id}
            assert any(user in event.get("resource", "") for event in events)
            admin("audit", "verify", "--public-key", node.data / "audit-key.pub")
