"""`rapidmq cluster status` and `rapidmq cluster elect` on real brokers."""

import json

from broker import wait_until
from cluster import Cluster, Loopback, Node
from test_http_api import Http
from test_http_logins import secured


def status(node):
    done = node.cluster("status", "-o", "json")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def wait_for_problem(node, text):
    wait_until(f"the status says `{text}`", lambda: text in str(status(node)["problems"]), 60, 0.1)


def refused(node, *args):
    done = node.cluster("elect", *args)
    assert done.returncode > 0 and "why: " in done.stderr and "fix: " in done.stderr, done
    return done.stderr


def create(cluster, topic, nodes):
    assignments = [{"partition_index": 0, "broker_ids": [node.id for node in nodes]}]
    configs = [{"name": "min.insync.replicas", "value": "1"}]
    wanted = {"name": topic, "num_partitions": -1, "replication_factor": -1, "assignments": assignments, "configs": configs}
    assert cluster.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    cluster.wait_in_sync(topic, len(nodes))


def produce(node, value):
    done = node.cli("produce", "t", value)
    assert done.returncode == 0, done.stderr


def test_a_lone_broker_has_no_problems_and_refuses_bad_elections(tmp_path):
    with Node(tmp_path / "data", Loopback(1), 1, []) as node:
        produce(node, "a")
        assert "no problems" in node.cluster("status").stdout
        assert node.cluster("status", "-o", "name").stdout == "1\n"
        assert node.cluster("elect").stdout == "moved 0 partition(s) to their preferred leader\n"
        for args, text in [("u", "RMQ-2003"), ("t/1", "RMQ-3001"), ("t/x", "not a partition"),
                           ("--unclean t", "needs one partition"), ("--unclean t/0", "RMQ-2020")]:
            assert text in refused(node, *args.split())


def test_a_lost_disk_needs_an_accepted_loss_and_the_status_names_each_step(tmp_path):
    with Cluster(tmp_path) as cluster:
        first, second, third = cluster.nodes
        create(cluster, "t", [second, third])
        produce(first, "kept")

        third.stop()
        wait_until("the status shows it", lambda: status(first)["nodes"][2]["in_sync"] == 0, 60, 0.1)
        assert len(first.cluster("status").stdout.splitlines()) <= 24
        assert 'rapidmq_cluster_broker_active{broker="3"} 0' in str(Http(first.http).ask("GET", "/metrics"))
        produce(first, "lost")

        second.kill()
        wait_for_problem(first, "no controller answers")
        third.start()
        wait_for_problem(third, "start broker 2")
        assert "did not move" in refused(third, "t")
        early = json.loads(third.cluster("elect", "--unclean", "t/0", "-o", "json").stdout)

        cluster.replace_disk(second)
        wait_for_problem(second, "no replica is known to be complete")
        assert "RMQ-2021" in refused(second, "--unclean", "t/0", "--accept-loss", early["hash"])
        accepted = refused(second, "--unclean", "t/0").split("--accept-loss ")[1].split()[0]
        assert cluster.partitions("t", second)[0]["leader_id"] == -1
        done = second.cluster("elect", "--unclean", "t/0", "--accept-loss", accepted)
        assert "broker 3 leads; every record from offset 1 on is lost" in done.stdout, done

        wait_until("the cluster has healed", lambda: status(second)["problems"] == [], 60, 0.1)
        assert second.cluster("elect", "t").returncode == 0
        assert cluster.partitions("t", second)[0]["leader_id"] == second.id
        produce(second, "new")
        assert second.cli("consume", "t", "-o", "start", "-n", "2").stdout.split() == ["kept", "new"]


def test_elections_need_the_right_to_alter_the_cluster_and_are_audited(tmp_path):
    with secured(tmp_path) as admin:
        unclean = {"topic": "__consumer_offsets", "partition": 0, "accept_loss": "abc"}
        operator = admin.user("olga", "operator")
        assert operator.get("/v1/cluster/status")["problems"] == []
        assert operator.problem("POST", "/v1/cluster/elections", {}) == "RMQ-6003"
        assert operator.problem("POST", "/v1/cluster/elections/unclean", unclean) == "RMQ-6003"
        admin.do("POST", "/v1/cluster/elections", {})
        assert admin.problem("POST", "/v1/cluster/elections/unclean", unclean) == "RMQ-2020"
        assert admin.get("/v1/audit?q=ELECT_LEADERS")["items"]
        wait_until("the failure is audited", lambda: "failed" in str(admin.get("/v1/audit?q=ELECT_UNCLEAN")["items"]))
