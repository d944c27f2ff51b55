"""Brokers join with a token, restart without one, and are refused with a reason and a remedy."""

import base64
import contextlib
import json
import os
import shutil
import socket
import struct
import subprocess
import time

import pytest

from broker import Broker, binary, wait_until
from cluster import Cluster, Loopback, Node
from https import Https, basic, secured
from network import Network
from test_http_api import Http


class Idle(Node):
    """A node that `with` ends, but does not start."""

    def __init__(self, home, number, *flags):
        super().__init__(home / f"node-{number}", Loopback(number), 1, flags)

    def __enter__(self):
        return self


def refused(data, *flags, inside=lambda *command: command, **variables):
    """The message of a start that fails."""
    command = inside(binary(), "serve", "--data-dir", data, "--cores", "1", "--set", "storage.ballast=0", *map(str, flags))
    environment = os.environ | {"RAPIDMQ_KAFKA_LISTEN": "127.0.0.1:0"} | variables
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, env=environment)
    assert done.returncode > 0 and "why: " in done.stderr and "fix: " in done.stderr, done.stderr
    return done.stderr


def contents(folder):
    """Every file except the lock."""
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file() and path.name != "LOCK"}


def values(node, topic, count):
    done = node.cli("consume", topic, "-o", "start", "-n", str(count))
    assert done.returncode == 0, done.stderr
    return done.stdout.split()


@pytest.fixture
def first(tmp_path):
    with Idle(tmp_path, 1) as node:
        yield node.start()


def test_a_broker_with_data_becomes_a_cluster_that_outlives_its_disk(tmp_path):
    class Grown(Cluster):
        def form(self):
            self.nodes[0].start()

    with Grown(tmp_path) as cluster:
        first, second, third = cluster.nodes
        assert first.cli("produce", "old", "a", "b").returncode == 0
        assert "peer" not in json.loads(first.ready.read_text()) and not (first.data / "cluster-key").exists()
        third.flags += ["--set", "io.driver=epoll"]
        second.join(first.invite())
        third.join(second.invite())
        assert [node.id for node in cluster.nodes] == [1, 2, 3]
        cluster.wait_for_voters()
        cluster.wait_in_sync()
        assert second.cli("group", "reset-offsets", "g", "--topic", "old", "--to", "end").returncode == 0
        for node in cluster.nodes:
            assert node.cli("group", "list", "-o", "name").stdout == "g\n" and "old" in node.cli("group", "describe", "g").stdout
        first.kill()
        assert values(second, "old", 2) == ["a", "b"]
        cluster.replace_disk(first)
        cluster.wait_in_sync()
        second.stop()
        assert first.id == 1 and values(first, "old", 2) == ["a", "b"]
        assert second.check()[0] == 0


def test_a_member_waits_for_its_quorum_and_a_stop_meanwhile_does_not_hide_its_crash(tmp_path, first):
    with Idle(tmp_path, 2) as second:
        second.join(first.invite())
        first.kill()
        second.kill()
        second.log_path.unlink()
        second.spawn()
        wait_until("it says why it waits", lambda: "waiting for the metadata quorum" in second.log())
        http = next(json.loads(line) for line in second.log().splitlines() if "answering HTTP" in line)
        status, *answer = Http(http.get("fields", http)["http"]).ask("GET", "/health/ready")
        assert status == 503 and "waits for the metadata quorum" in str(answer) and not second.ready.exists()
        second.stop()
        second.log_path.unlink()
        second.spawn()
        first.start()
        assert second.wait_ready().id == 2
        second.stop()
        assert '"is_clean":false' in second.log()


def test_a_token_admits_one_broker_which_may_keep_it_in_its_environment(tmp_path, first, monkeypatch):
    token = first.invite()
    monkeypatch.setenv("RAPIDMQ_JOIN", token)
    with Idle(tmp_path, 2) as second:
        second.start().stop()
        second.start().stop()
        assert second.id == 2
        # The address is dead: the token must be refused before the cluster calls anybody.
        said = refused(tmp_path / "third", "--peer-advertise", "127.0.0.1:1")
        assert "cannot reach" not in said and " used" in said and contents(tmp_path / "third") == {}
        first.stop()
        shown = subprocess.run([binary(), "serve", "--help"], capture_output=True, text=True).stdout
        assert token not in first.log() + second.log() + said + shown


def test_neither_the_key_nor_a_secret_reaches_the_metadata_or_a_backup(tmp_path, first):
    secret = base64.urlsafe_b64decode(first.invite().removeprefix("rmq1.") + "==")[50:82]
    file = first.data / "cluster-key"
    rest = file.read_bytes()[18:]
    rest = rest[4 + struct.unpack_from("<I", rest)[0]:]
    key = rest[4:4 + struct.unpack_from("<I", rest)[0]]
    assert len(key) >= 48 and file.stat().st_mode & 0o777 == 0o600
    assert first.cli("produce", "t", "a").returncode == 0
    subprocess.run([binary(), "backup", "create", "one", "--to", tmp_path / "saved", "--http", first.http], check=True, capture_output=True)
    first.stop()
    assert [path for path, data in contents(tmp_path).items() if key in data or secret in data] == [file]
    with Idle(tmp_path, 2) as restored, Idle(tmp_path, 3) as other:
        subprocess.run([binary(), "restore", tmp_path / "saved", "--data-dir", restored.data, "--yes"], check=True, capture_output=True)
        assert values(restored.start(), "t", 1) == ["a"]
        assert other.join(restored.invite()).id == 2


def test_a_malformed_or_expired_token_is_refused(tmp_path, first):
    made = json.loads(first.cluster("invite", "--ttl", "1s", "-o", "json").stdout)
    for text in ("", "hello", made["token"][:-9]):
        for said in (refused(tmp_path / "new", "--join", text), refused(tmp_path / "new", RAPIDMQ_JOIN=text)):
            assert "is not a valid token" in said and made["token"][5:40] not in said
    assert not (tmp_path / "new").exists()
    assert [first.cluster("invite", "--ttl", ttl).returncode for ttl in ("0", "8d", "soon")] == [2, 2, 2]
    wait_until("the token expires", lambda: time.time() * 1000 > made["expires_ms"] + 1)
    assert "expired" in refused(tmp_path / "new", "--join", made["token"])
    assert contents(tmp_path / "new") == {}


def test_a_token_of_another_cluster_changes_nothing(tmp_path, first):
    made = json.loads(first.cluster("invite", "-o", "json").stdout)
    first.stop()
    assert "cannot be reached" in refused(tmp_path / "new", "--join", made["token"])
    with Idle(tmp_path, 2, "--peer-listen", made["addresses"][0]) as other:
        other.start().invite()
        assert "another cluster" in refused(tmp_path / "new", "--join", made["token"])
        other.stop()
        before = contents(other.data)
        assert "another cluster" in refused(other.data, "--join", made["token"])
        assert contents(other.data) == before and contents(tmp_path / "new") == {}


def test_a_broker_that_cannot_be_reached_is_refused_and_keeps_its_token(tmp_path, first):
    """k0sproject/k0s#7639: a member with a wrong peer address cost the cluster its quorum."""
    token = first.invite()
    with socket.socket() as closed, socket.create_server(("127.0.0.1", 0)) as taken, Idle(tmp_path, 2) as second:
        closed.bind(("127.0.0.1", 0))
        closed_at, taken_at = ("%s:%d" % one.getsockname() for one in (closed, taken))
        assert "cannot reach this broker" in refused(second.data, "--join", token, "--peer-advertise", closed_at)
        assert "another program" in refused(second.data, "--join", token, "--peer-advertise", taken_at)
        assert "--peer-listen" in refused(second.data, "--join", token, "--peer-listen", taken_at)
        assert "--kafka-listen" in refused(second.data, "--join", token, "--kafka-listen", taken_at)
        assert contents(second.data) == {}
        assert second.join(token).id == 2


def test_a_loopback_address_is_not_offered_to_another_machine(tmp_path):
    with Network() as network:
        network.add_interface("lan", "10.9.0.1/24")
        network.address = "127.0.0.1"
        with Node(tmp_path / "first", network, 1, ["--peer-listen", "0.0.0.0:9393"]) as first:
            said = refused(tmp_path / "new", "--join", first.invite(), inside=network.inside)
            assert "offers the loopback address" in said and "--kafka-listen 10.9.0.1:9092" in said


def test_a_member_that_restarts_without_its_address_is_refused(tmp_path):
    with Network() as network:
        network.add_interface("lan", "10.9.0.1/24")
        network.address = "10.9.0.1"
        second = Node(tmp_path / "second", network, 1, ["--insecure"])
        with Node(tmp_path / "first", network, 1, ["--insecure"]) as first, contextlib.ExitStack() as stack:
            stack.push(second)
            second.join(first.invite()).stop()
            assert "the other brokers know it at 10.9.0.1" in refused(second.data, inside=network.inside)
            second.listen = "127.0.0.1:0"
            second.flags += ["--peer-advertise", "localhost"]
            second.start()


def test_an_invitation_fails_while_the_peer_port_is_taken(tmp_path):
    with socket.create_server((Loopback(1).address, 0)) as taken, Idle(tmp_path, 1, "--peer-listen", "%s:%d" % taken.getsockname()) as first:
        done = first.start().cluster("invite")
        assert "RMQ-7040" in done.stderr and done.stdout == "" and not (first.data / "cluster-key").exists()
        taken.close()
        first.invite()


def test_a_join_that_is_interrupted_after_its_admission_continues_with_the_same_token(tmp_path, first):
    """canonical/notary#384: a failed first start used the token up, or left a directory that took no token."""
    token = first.invite()
    with Idle(tmp_path, 2) as second:
        (second.data / "cluster-key.next").mkdir(parents=True)
        (second.data / "raft.new").touch()
        assert "cluster-key" in refused(second.data, "--join", token)
        assert "was interrupted" in refused(second.data)
        assert second.check()[0] == 7
        (second.data / "cluster-key.next").rmdir()
        assert "make directory" in refused(second.data, "--join", token)
        (second.data / "raft.new").unlink()
        assert second.start().id == 2 and not (second.data / "joining").exists()


def test_an_id_or_a_directory_that_is_alive_elsewhere_is_refused(tmp_path, first):
    """cockroachdb/cockroach#29524, hashicorp/consul#13037: the copy of a directory joined beside its original."""
    with Idle(tmp_path, 2) as second:
        second.join(first.invite()).stop()
        shutil.copytree(second.data, tmp_path / "copy")
        second.start()
        assert "alive elsewhere" in refused(tmp_path / "copy")
        assert "alive" in refused(tmp_path / "new", "--join", first.invite(), "--broker-id", 2)
        assert contents(tmp_path / "new") == {}
        assert second.cli("produce", "t", "a").returncode == 0


def test_a_lost_key_is_copied_from_another_member_but_a_lost_log_is_not_made_again(tmp_path, first):
    first.invite()
    first.stop()
    (first.data / "cluster-key").unlink()
    first.start()  # A sole member makes a new key.
    with Idle(tmp_path, 2) as second:
        second.join(first.invite()).stop()
        key = second.data / "cluster-key"
        for damage in (lambda: key.chmod(0o644), lambda: key.write_bytes(key.read_bytes()[:-1]), key.unlink):
            damage()
            code, report = second.check()
            assert code == 1 and "cluster-key" in report and "cluster-key" in refused(second.data)
            shutil.copy(first.data / key.name, key)
        second.start().stop()
        shutil.rmtree(second.data / "raft")
        assert second.check()[0] == 1 and "--broker-id" in refused(second.data)


def test_a_secured_cluster_admits_only_brokers_that_protect_its_data(tmp_path):
    with secured(tmp_path) as admin:
        first, new = admin.broker, tmp_path / "new"
        login = ["--authority", first.certificates / "authority.pem", "--as", "admin", "--password-file", first.data / "admin-password"]
        token = subprocess.check_output([binary(), "cluster", "invite", "--http", first.http, *login], text=True).strip()
        assert admin.user("olga", "operator").problem("POST", "/v1/cluster/invitations", {}) == "RMQ-6003"
        assert "requires logins" in refused(new, "--join", token)
        assert "uses TLS" in refused(new, "--join", token, "--login")
        for setting in ("acl.allow-if-none=true", "super-users=User:ANONYMOUS"):
            assert "would allow access" in refused(new, "--join", token, *first.flags, "--set", setting)
        with Broker(new, 1, flags=[*first.flags, "--join", token]) as second:
            second.certificates = first.certificates
            there = Https(second, basic("admin", first.password))
            assert not (new / "admin-password").exists()
            there.do("POST", "/v1/cluster/invitations", {})
            for client in (admin, there):
                events = client.get("/v1/audit?q=INVITE_BROKER")["items"]
                assert events and token not in str(events)
            second.stop()
        assert "peer-allow-open" in refused(new)
        with Broker(new, 1, flags=["--set", "peer-allow-open=true"]) as second:
            second.stop()
