"""`rapidmq cluster recover` on real brokers."""

import json
import shutil
import subprocess

from broker import Broker, binary, wait_until
from cluster import Cluster, Loopback, Node
from https import Https, basic
from test_cluster_moves import PARTITIONS, Load
from test_cluster_status import status
from test_cluster_upgrade import contents, failed_start
from test_http_logins import secured

FLAGS = ["--set", "group.offsets-partitions=2"]


def recover(*args):
    return subprocess.run([binary(), "cluster", "recover", *args], capture_output=True, text=True, timeout=60)


def plan_of(*survivors):
    done = recover(*survivors, "-o", "json")
    assert done.returncode == 1 and "--accept-loss" in done.stderr, done
    return json.loads(done.stdout)


def accept(plan, *survivors):
    done = recover(*survivors, "--accept-loss", plan["hash"])
    assert done.returncode == 0, done


def fill(load):
    load.write(400)
    assert load.producer.flush(30) == 0 and len(load.acknowledged) == load.sent


def test_one_survivor_of_three_serves_every_record_grows_again_and_refuses_the_old_disks(tmp_path):
    with Cluster(tmp_path, flags=FLAGS) as cluster:
        first, second, third = cluster.nodes
        cluster.create("orders", PARTITIONS)
        alone = {"name": "alone", "num_partitions": -1, "replication_factor": -1, "assignments": [{"partition_index": 0, "broker_ids": [3]}]}
        assert cluster.ask("CreateTopics", second, topics=[alone], timeout_ms=30_000)["topics"][0]["error_code"] == 0
        fill(load := Load(cluster, "orders"))
        assert "stop every survivor" in recover(second.data).stderr
        for node in (second, first, third):
            node.kill()
        assert "need no recovery" in recover(first.data, second.data).stderr
        old = [Node(node.data.rename(tmp_path / f"old-{node.id}"), Loopback(4 + node.id), node.cores, FLAGS) for node in (first, third)]

        before, plan = contents(second.data), plan_of(second.data)
        assert (plan["removed"], plan["lost"], plan["behind"]) == ([1, 3], ["alone/0"], [])
        assert recover(second.data, "--accept-loss", "0").returncode == 1 and contents(second.data) == before
        accept(plan, second.data)
        assert second.check()[0] != 1
        second.start()
        assert load.read() == load.acknowledged
        fill(load)

        for node in (first, third):
            node.join(second.invite())
        # The new voters are listed while the change still needs the survivor. The log names them when it is complete.
        wait_until("the quorum has grown", lambda: second.log().rpartition("has the voters [")[2].partition("]")[0].count(",") == 2, 60)
        cluster.wait_for_voters()
        cluster.wait_in_sync("orders")
        for node in old:
            assert "was recovered" in failed_start(node)
        assert [one["topic"] for one in status(first)["below_strength"] if one["state"] == "offline"] == ["alone"]
        second.kill()
        fill(load)
        assert load.read() == load.acknowledged


def test_survivors_on_two_machines_keep_the_longest_log_although_its_metadata_is_damaged(tmp_path):
    with Cluster(tmp_path, flags=FLAGS) as cluster:
        first, second, third = cluster.nodes
        cluster.create("orders", PARTITIONS)
        fill(load := Load(cluster, "orders"))
        # The only readable metadata will know neither the later records and epochs, nor the later topic.
        second.kill()
        fill(load)
        cluster.create("later", replicas=2)
        # A replica is in sync before its log is on the disk.
        assert first.cli("produce", "later", "x").returncode == 0
        first.kill()
        third.kill()
        shutil.rmtree(first.data)
        (third.data / "raft/hard-state.a").write_bytes(b"rot")

        offers = [tmp_path / f"{node.id}.offer" for node in (second, third)]
        for node, offer in zip((second, third), offers):
            assert recover(node.data, "--export", offer).returncode == 0 and offer.stat().st_mode & 0o77 == 0
        plan = plan_of(*offers)
        assert [one["metadata"] for one in plan["items"]] == ["chosen", "unreadable"] and len(plan["unknown"]) == 1
        accept(plan, second.data, *offers)
        second.start()
        accept(plan, *reversed(offers), third.data)
        third.start()
        assert load.read() == load.acknowledged

        third.stop()
        before = contents(third.data)
        accept(plan, third.data, *offers)
        assert contents(third.data) == before
        assert recover(third.data, "--export", again := tmp_path / "again").returncode == 0
        second.stop()
        shutil.rmtree(second.data / "raft")
        assert plan_of(second.data, again)["unknown"] == plan["unknown"], "the log of the unknown topic is still there"


def test_a_recovery_is_in_the_audit_log(tmp_path):
    with secured(tmp_path) as admin:
        first = admin.broker
        login = ["--authority", first.certificates / "authority.pem", "--as", "admin", "--password-file", first.data / "admin-password"]
        token = subprocess.check_output([binary(), "cluster", "invite", "--http", first.http, *login], text=True).strip()
        with Broker(tmp_path / "second", 1, [*first.flags, "--join", token]) as second:
            first.kill()
            second.kill()
            accept(plan := plan_of(second.data), second.data)
            second.start().certificates = first.certificates
            there = Https(second, basic("admin", first.password))
            wait_until("the event is written", lambda: plan["hash"] in str(there.get("/v1/audit?q=RECOVER_CLUSTER")["items"]))
            second.stop()
            assert not (second.data / "recovered").exists()
