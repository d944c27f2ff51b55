"""Mirrors, with a second RapidMQ as the source. tests/compat/test_migration.py uses Apache Kafka."""

import os
import shutil
import signal
import urllib.request

import pytest
from confluent_kafka import TopicCollection
from confluent_kafka.admin import NewPartitions

from broker import Broker, wait_until
from https import entry, secured
from mirroring import Mirror, Side
from secured import Secured


@pytest.fixture
def source(tmp_path):
    with Broker(tmp_path / "source", cores=1) as running:
        yield running


@pytest.fixture
def sides(source, broker):
    return Side(source.address), Side(broker.address), Mirror(broker)


def test_everything_arrives_at_its_own_offset_despite_kills_and_the_switch_continues_there(source, broker, sides):
    there, here, mirror = sides
    there.create("orders", configs={"retention.ms": "-1"})
    for topic in ("orders", "orders.expired", "other"):
        there.write(topic, "abcde")
    there.trim("orders", 2)
    there.trim("orders.expired", 5)
    there.commit("billing", "orders.expired", 5)
    there.commit("ahead", "orders", 1_000)
    assert mirror.create(source.address, "--topics", "orders.*")["topics"] == ["orders", "orders.expired"]
    reader = mirror.copied("orders", 3)["reader_pid"]
    assert here.write("orders", "x") == ["POLICY_VIOLATION"]

    os.kill(reader, signal.SIGKILL)
    source.kill()
    source.start()
    producer = there.transactional("shop")
    producer.begin_transaction()
    there.write("orders", "fg", producer)
    mirror.copied("orders", 5)
    broker.kill()
    producer.abort_transaction()
    broker.start()
    producer.begin_transaction()
    there.write("orders", "h", producer)
    there.admin("create_partitions", [NewPartitions("orders", 2)])
    there.write("orders", "p", partition=1)
    there.write("orders.new", "n")
    mirror.wait_until_loaded()
    assert "RMQ-7023" in mirror.refused("promote", "--wait", "0s")
    assert mirror.until("the transaction holds the switch up", lambda status: status["open_transactions"])["state"] != "ready"
    producer.commit_transaction()
    there.commit("billing", "orders", 4)

    assert mirror.do("promote")["switch"] == {"orders": [10, 1], "orders.expired": [5], "orders.new": [1]}
    assert [row["records"] for row in mirror.do("verify")["partitions"]] == [4, 1, 0, 1]
    assert here.read("orders", isolation="read_uncommitted") == there.read("orders", isolation="read_uncommitted")
    assert [here.position(*one) for one in (("billing", "orders"), ("billing", "orders.expired"), ("ahead", "orders"))] == [4, 5, 10]
    assert here.config("orders", "retention.ms") == "-1"
    assert len({str(side.admin("describe_topics", TopicCollection(["orders"]))[0].topic_id) for side in (here, there)}) == 1
    broker.kill()
    broker.start()
    assert here.write("orders", "i") == []
    assert here.values("orders") == {2: "c", 3: "d", 4: "e", 8: "h", 10: "i"}
    there.write("orders", "z")
    mirror.problem("orders/0", "offsets 10 to 10 exist only at the source")
    broker.stop()
    assert broker.check()[0] == 0


def test_a_gap_a_recreated_topic_and_a_diverged_log_each_stop_only_themselves(tmp_path, source, broker, sides):
    there, here, mirror = sides
    for topic in ("gap", "recreated", "diverged", "sound"):
        there.write(topic, "ab")
    source.kill()
    shutil.copytree(source.data, tmp_path / "earlier")
    source.start()
    there.write("diverged", "c")
    mirror.create(source.address, "--config", "retention.ms=-1")
    for topic, offsets in (("diverged", 3), ("gap", 2), ("recreated", 2)):
        mirror.copied(topic, offsets)
    broker.stop()
    # As after an unclean election: the source loses a record and writes others in a newer epoch.
    source.kill()
    source.data = tmp_path / "earlier"
    source.start().kill()
    source.start()
    there.admin("delete_topics", ["recreated"])
    for topic in ("gap", "recreated", "diverged", "sound"):
        there.write(topic, "wx")
        there.write(topic, "y")
    there.trim("gap", 4)
    broker.start()

    mirror.problem("gap/0", "deleted offsets 2 to 3")
    mirror.problem("recreated", "created it again")
    mirror.problem("diverged/0", "from offset 2 on")
    mirror.copied("sound", 5)
    wait_until("three problems", lambda: b"\nrapidmq_mirror_problems 3\n" in urllib.request.urlopen(f"http://{broker.http}/metrics").read())
    assert "diverged/0: the records at offset 2 differ" in mirror.refused("verify")
    assert mirror.do("accept-gap")["accepted"] == ["gap/0"]
    here.admin("delete_topics", ["recreated", "diverged"])
    for topic, offsets in (("diverged", 5), ("gap", 1), ("recreated", 3)):
        mirror.copied(topic, offsets)
    assert here.values("gap") == {0: "a", 1: "b", 4: "y"}
    mirror.do("verify")


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_forced_switch_without_the_source_aborts_what_was_open(source, sides, is_deleted):
    there, here, mirror = sides
    producer = there.transactional("shop")
    there.write("orders", "a")
    producer.begin_transaction()
    there.write("orders", "b", producer)
    mirror.create(source.address)
    mirror.copied("orders", 2)
    source.kill()
    assert "RMQ-7023" in mirror.refused("promote", "--wait", "0s")
    if is_deleted:
        assert mirror.do("delete")["read_only_topics"] == ["orders"]
    assert mirror.do("promote", "--force")["switch"] == {"orders": [2]}
    assert here.write("orders", "c") == []
    assert here.values("orders") == {0: "a", 3: "c"}


def test_a_restart_keeps_a_rewound_group_and_an_end_without_records(source, broker, sides):
    there, here, mirror = sides
    there.write("orders", "ab")
    there.commit("billing", "orders", 2)
    mirror.create(source.address, "--config", "retention.ms=-1", "--accept-gap")
    mirror.copied("orders", 2)
    wait_until("the position is copied", lambda: here.position("billing", "orders") == 2)
    here.commit("billing", "orders", 1)
    mirror.until("the group has moved", lambda status: status["moved_groups"])
    broker.stop()
    there.write("orders", "cd")
    there.trim("orders", 4)
    broker.start()
    mirror.wait_until_loaded()
    assert mirror.do("promote")["switch"] == {"orders": [4]}
    assert here.position("billing", "orders") == 1
    # After a clean restart, the empty batch at the end comes from a segment.
    broker.stop()
    broker.start()
    assert here.values("orders") == {0: "a", 1: "b"}


def test_a_wrong_definition_is_refused_with_its_reason(source, broker, sides):
    there, here, mirror = sides
    for side in (there, here):
        side.create("taken")
    mirror.wait_until_loaded()
    good = f"kafka://{source.address}"
    for flags, words in (([f"http://{source.address}"], "kafka://HOST:PORT"), (["kafka://127.0.0.1:1"], "no broker answers"),
                         ([f"kafka://{broker.address}"], "cluster id of this broker"), ([good], "taken: a topic of this name already exists"),
                         ([good, "--topics", "take"], "no topic"), ([good, "--topics", "*"], "not a regular expression"),
                         ([good, "--config", "retention.mss=1"], "retention.mss")):
        assert words in mirror.refused("create", "--from", *flags)
    for wrong in ("no-port", f"kafka://{broker.address}"):
        assert "RMQ-7025" in mirror.refused("create", "--from", wrong)
    assert mirror.run("status").returncode == 3


def test_a_file_that_cannot_be_read_is_reported_and_kept(broker):
    broker.stop()
    (broker.data / "mirrors.json").write_text(newer := '{"version": 2, "mirrors": []}')
    mirror = Mirror(broker.start())
    mirror.wait_until_loaded()
    assert "version 2" in mirror.refused("create", "--from", "kafka://127.0.0.1:1")
    assert (broker.data / "mirrors.json").read_text() == newer


def test_rights_follow_a_source_with_tls_and_logins_and_the_password_stays_secret(tmp_path, monkeypatch):
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "certs/authority.pem"))
    with secured(tmp_path) as admin, Secured(tmp_path / "target") as target:
        source, mirror = admin.broker, Mirror(target)
        admin.do("POST", "/v1/topics/orders/records", "one")
        admin.user("anna", "ALLOW READ topic:ord*", "ALLOW READ group:billing", "ALLOW READ topic:other", "ALLOW ALTER cluster")
        login = ["--from-authority", source.certificates / "authority.pem", "--from-user", "admin", "--from-password-file"]
        mirror.wait_until_loaded()
        assert "AUTHENTICATION_FAILED" in mirror.refused("create", "--from", f"kafka://{source.address}", *login, target.password_file)
        for mechanism in ("PLAIN", "SCRAM-SHA-256"):
            mirror.create(source.address, "--from-tls", *login[2:], source.data / "admin-password", "--from-mechanism", mechanism,
                          "--without", "rights")
            assert mirror.copied("orders", 1)["acls"] == 0
            mirror.do("delete")
        mirror.create(source.address, *login, source.data / "admin-password")
        status = mirror.until("the ACLs are copied", lambda status: status["acls"] == 2)
        assert (status["users_without_password"], status["acls_not_copied"]) == (["anna"], ["ALLOW User:anna ALTER cluster"])
        assert source.password not in str(status) + target.log()
        assert (target.data / "mirrors.json").stat().st_mode & 0o077 == 0
        target.create_user("anna")
        assert "orders" in target.run("topic", "list", user="anna").stdout

        target.kill()
        admin.do("POST", "/v1/acls/delete", entry("anna", "ALLOW READ topic:ord*"))
        target.start()
        assert mirror.until("the ACL is revoked", lambda status: status["acls"] == 1)["users_without_password"] == []
        assert "orders" not in target.run("topic", "list", user="anna").stdout

        admin.user("bob", "DENY READ topic:orders.pay")
        admin.do("POST", "/v1/topics/orders.pay/records", "secret")
        assert mirror.copied("orders.pay", 1)["acls"] == 2
