"""Roles, ACLs and limits, as real clients and the command line meet them."""

import json

import pytest
from confluent_kafka import Consumer, KafkaError, Producer
from confluent_kafka.admin import AclBinding, AclBindingFilter, AdminClient

from broker import Broker, wait_until
from secured import Secured

EVERY_ACL = AclBindingFilter("any", None, "any", None, None, "any", "any")


@pytest.fixture
def secured(tmp_path):
    with Secured(tmp_path / "data") as broker:
        for topic in ("ticks.eu", "orders"):
            broker.admin("produce", topic, "first")
        yield broker


def produce(producer, topic):
    """The error code of one record, or None."""
    errors = []
    producer.produce(topic, b"x", on_delivery=lambda error, _: errors.append(error and error.code()))
    assert producer.flush(30) == 0
    return errors[0]


def test_an_idempotent_producer_writes_its_topics_until_its_role_is_revoked(secured):
    login = secured.create_user("ingest")
    secured.admin("role", "grant", "producer", "--to", "ingest", "--topics", "ticks.*")
    # The client asks for its producer id half a second after its start, and a refusal is fatal.
    producer = Producer(login | {"enable.idempotence": True})
    assert produce(producer, "ticks.eu") is None
    assert list(producer.list_topics(timeout=30).topics) == ["ticks.eu"]
    assert [produce(producer, topic) for topic in ("orders", "ticks.new")] == [KafkaError.TOPIC_AUTHORIZATION_FAILED] * 2
    secured.admin("role", "revoke", "producer", "--from", "ingest", "--topics", "ticks.*")
    assert produce(producer, "ticks.eu") == KafkaError.TOPIC_AUTHORIZATION_FAILED


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_the_built_in_roles_suffice_to_copy_in_a_transaction(secured, protocol):
    settings = secured.create_user("copier")
    secured.admin("role", "grant", "consumer", "--to", "copier", "--topics", "ticks.*", "--groups", "copy")
    consumer = Consumer(settings | {"group.id": "copy", "group.protocol": protocol, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe(["^.*"])
    assert wait_until("a record is read", lambda: consumer.poll(1)).value() == b"first"
    read = consumer.position(consumer.assignment())
    assert [partition.topic for partition in read] == ["ticks.eu"]
    secured.admin("role", "grant", "producer", "--to", "copier", "--topics", "ticks.*", "--transactional-ids", "copy-*")
    producer = Producer(settings | {"transactional.id": "copy-1"})
    producer.init_transactions(30)
    producer.begin_transaction()
    assert produce(producer, "ticks.eu") is None
    producer.send_offsets_to_transaction(read, consumer.consumer_group_metadata(), 30)
    producer.commit_transaction(30)
    assert consumer.committed(read, 30)[0].offset == 1
    consumer.close()


def test_entries_of_a_kafka_tool_outlive_a_kill_and_removing_all_keeps_the_admin(secured):
    tool = AdminClient(secured.settings("admin"))
    assert tool.describe_acls(EVERY_ACL).result(30) == []
    binding = AclBinding("topic", "t", "prefixed", "Role:team", "*", "read", "allow")
    tool.create_acls([binding])[binding].result(30)
    secured.admin("role", "grant", "team", "--to", "anna")
    secured.kill()
    secured.start()
    why = ["acl", "why", "anna", "describe", "topic:ticks.eu", "-o", "json"]
    assert json.loads(secured.admin(*why)) == {"allowed": True, "rule": "ALLOW Role:team READ topic:t*", "roles": ["team"]}
    tool = AdminClient(secured.settings("admin"))
    assert tool.delete_acls([EVERY_ACL])[EVERY_ACL].result(30) == [binding]
    assert not json.loads(secured.admin(*why))["allowed"]


def test_a_super_user_gets_back_in_when_no_admin_is_left(secured):
    secured.admin("role", "revoke", "admin", "--from", "admin")
    assert secured.run("role", "list").returncode == 4
    secured.stop()
    secured.flags += ["--set", "super-users=User:other; User:admin", "--set", "acl.allow-if-none=true"]
    secured.start()
    assert secured.admin("acl", "why", "admin", "alter", "cluster").endswith("super-users\n")
    assert secured.admin("acl", "why", "anna", "read", "topic:orders").endswith("acl.allow-if-none\n")
    assert " may not " in secured.admin("acl", "why", "anna", "read", "topic:__audit")


def test_a_user_at_a_limit_learns_which_one(secured):
    settings = secured.create_user("anna")
    secured.admin("acl", "allow", "anna", "all", "topic:anna*")
    secured.admin("quota", "set", "max_partitions=4", "max_stored_bytes=10KiB", "--user", "anna")
    assert secured.run("topic", "create", "anna", "--partitions", "4", user="anna").returncode == 0
    assert "max_partitions is 4" in secured.run("topic", "create", "anna2", user="anna").stderr
    wait_until("the topic is full", lambda: "max_stored_bytes" in secured.run("produce", "anna", "x" * 4000, user="anna").stderr)
    client = AdminClient(settings)
    client.list_topics(timeout=30)
    secured.admin("quota", "set", "max_connections=1", "--user", "anna")
    wait_until("a second connection is closed", lambda: client.list_topics(timeout=30) and secured.run("topic", "list", user="anna").returncode)
    assert "max_connections" in secured.audited("--user", "anna", "--result", "denied")[0]["rule"]


def test_a_mistake_on_the_command_line_gets_its_fix(secured, tmp_path):
    for words, code, said in [("role grant prodcer --to anna", 3, "producer"), ("role revoke producer --from anna", 3, "no such entry"),
                              ("role grant producer --to anna --groups g", 2, "acl allow"), ("acl allow anna write group:g", 2, "read, delete"),
                              ("acl why anna read orders", 2, "topic:NAME"), ("acl deny anna read topic:t --host db1", 2, "never apply")]:
        done = secured.run(*words.split())
        assert done.returncode == code and said in done.stderr and "fix:" in done.stderr, (words, done.stderr)
    with Broker(tmp_path / "open") as broker:
        assert all("--login" in broker.cli(*words).stderr for words in (["acl", "list"], ["audit", "query"]))
