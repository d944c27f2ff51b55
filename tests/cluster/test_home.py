"""Brokers find their own address and each other, on networks with several interfaces, changing addresses and liars."""

import contextlib
import itertools
import json
import os
import pathlib
import signal
import socket
import struct
import subprocess
import threading

import pytest
from zeroconf import ServiceBrowser, ServiceInfo, Zeroconf

from broker import binary, wait_until
from cluster import Cluster, Node
from lan import hosts
from network import Network

SERVICE = "_rapidmq._tcp.local."
BESIDE_BRIDGE = "10.21.0.254"
FLAGS = ["--insecure"]
APPLICATION_DATA = 23

soak = pytest.mark.skipif(not os.environ.get("TEST_SOAK"), reason="runs with --soak")


class Anywhere(Node):
    """A broker that listens on every interface. `with` ends it, but does not start it."""

    def __init__(self, home, host, *flags):
        super().__init__(home / host.address, host, 1, [*FLAGS, *flags])
        self.listen = "0.0.0.0:9092"

    def __enter__(self):
        return self

    def wait_ready(self):
        super().wait_ready()
        self.address = f"{self.host.address}:9092"
        return self

    def has_mdns_socket(self):
        return bool(subprocess.check_output(self.inside("ss", "-Huan", "sport = 5353")))

    def helper(self):
        found = subprocess.run(["pgrep", "--parent", str(self.process.pid), "--full", "^rapidmq-mdns"], capture_output=True).stdout
        return int(found) if found else None

    def move(self, number):
        self.host.ip("address", "flush", "dev", "eth0")
        self.host.address = f"10.21.0.{number}"
        self.host.ip("address", "add", f"{self.host.address}/24", "dev", "eth0")


@contextlib.contextmanager
def cluster_of(home, machines):
    with contextlib.ExitStack() as stack:
        cluster = Cluster(home, cores=())
        cluster.nodes = [stack.enter_context(Anywhere(home, host)) for host in machines]
        yield cluster


def advertised(cluster):
    return {one["node_id"]: one["host"] for one in cluster.ask("Metadata", topics=[])["brokers"]}


@pytest.fixture
def lan():
    with hosts(3) as machines, contextlib.closing(Zeroconf(interfaces=[BESIDE_BRIDGE])) as zeroconf:
        yield machines, zeroconf


def announced():
    """The first broker that python-zeroconf finds, with an empty cache."""
    with contextlib.closing(Zeroconf(interfaces=[BESIDE_BRIDGE])) as zeroconf:
        names = []
        browser = ServiceBrowser(zeroconf, SERVICE, handlers=[lambda name, **_: names.append(name)])
        wait_until("an announcement", lambda: names)
        browser.cancel()
        return zeroconf.get_service_info(SERVICE, names[0], 10_000)


def claim(zeroconf, name, port, cluster, broker=1):
    properties = {"cluster": cluster, "broker": str(broker)}
    service = ServiceInfo(SERVICE, f"{name}.{SERVICE}", port, properties=properties, parsed_addresses=[BESIDE_BRIDGE], server=f"{name}.local.")
    zeroconf.register_service(service, cooperating_responders=True)


class Impostor:
    """Accepts connections and keeps what it is sent. With a `member` it relays, but not the calls that `drops` picks."""

    def __init__(self, member=None, drops=lambda: False):
        self.drops = drops
        self.listener, self.member, self.heard, self.held = socket.create_server((BESIDE_BRIDGE, 0)), member, b"", []
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            caller, _ = self.listener.accept()
            self.held.append(caller)
            if self.drops():
                caller.close()
            threading.Thread(target=self.serve, args=[caller], daemon=True).start()

    def serve(self, caller):
        with contextlib.suppress(OSError):
            self.heard += (data := caller.recv(1 << 16))
            if self.member:
                with socket.create_connection(self.member) as member:
                    threading.Thread(target=self.pass_on, args=[member, caller], daemon=True).start()
                    while data:
                        member.sendall(data)
                        self.heard += (data := caller.recv(1 << 16))

    @staticmethod
    def pass_on(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                target.sendall(data)


def test_a_new_broker_advertises_its_address_on_the_route_to_the_seed_and_topics_grow(tmp_path, lan):
    """hashicorp/serf#122: discovery took the first interface instead of the right one."""
    machines, _ = lan
    machines[1].add_interface("wan", "192.168.7.2/24")
    machines[1].ip("route", "add", "default", "via", "192.168.7.1")
    with cluster_of(tmp_path, machines) as cluster:
        first, second, third = cluster.nodes
        assert first.start().cli("produce", "grows", "a").returncode == 0
        cluster.create("stays", replicas=1)
        second.join(first.invite())
        third.join(first.invite())
        assert "advertising 10.21.0.2:9092: route to the seed 10.21.0.1:9393" in second.log()
        cluster.wait_in_sync("grows")
        cluster.wait_in_sync("__consumer_offsets")
        assert cluster.partitions("stays")[0]["replica_nodes"] == [1]
        second.stop()
        second.start()
        wait_until("all are listed at their addresses", lambda: advertised(cluster) == {1: "10.21.0.1", 2: "10.21.0.2", 3: "10.21.0.3"})
        assert "192.168.7.2" not in second.log()


def test_mdns_finds_the_seed_among_impostors_who_learn_nothing(tmp_path, lan):
    machines, zeroconf = lan
    with cluster_of(tmp_path, machines) as cluster:
        first, second, stranger = cluster.nodes
        assert not first.start().has_mdns_socket()
        token = first.invite()
        found, own = announced(), json.loads(first.ready.read_text())["cluster"]
        assert (found.parsed_addresses(), found.port) == (["10.21.0.1"], 9393)
        assert found.decoded_properties == {"cluster": own, "broker": "1"}

        first.stop()
        first.move(11)
        first.start()
        # A real broker of another cluster, behind a relay that claims to be of this one.
        stranger.flags += ["--set", "peer-mdns=false"]
        stranger.start().invite()
        impostors = [Impostor(), Impostor(("10.21.0.3", 9393))]
        for number, impostor in enumerate(impostors):
            claim(zeroconf, f"a{number}", impostor.port, own)
        assert second.join(token).id == 2
        assert '"announced":3,"proven":1' in second.log() and not stranger.has_mdns_socket()
        # The silent one got a ClientHello, and the other also an alert. Neither got enough for a request.
        for impostor in impostors:
            assert impostor.heard and sum(sizes(impostor.heard, APPLICATION_DATA)) < 32 * len(impostor.held)


def sizes(stream, kind):
    """The lengths of the TLS records of one kind."""
    while stream:
        found, _, size = struct.unpack_from(">BHH", stream)
        yield size if found == kind else 0
        stream = stream[5 + size:]


@soak
def test_a_relay_that_proves_itself_and_then_hangs_up_does_not_block_the_join(tmp_path, lan):
    machines, zeroconf = lan
    with cluster_of(tmp_path, machines) as cluster:
        first, second, _ = cluster.nodes
        first.flags += ["--set", "peer-mdns=false"]
        token = first.start().invite()
        first.stop()
        first.move(11)
        own, calls = json.loads(first.start().ready.read_text())["cluster"], itertools.count(1)
        # The first two calls are the proofs.
        for name in "ab":
            claim(zeroconf, name, Impostor(("10.21.0.11", 9393), lambda: next(calls) == 3).port, own)
        assert second.join(token).id == 2 and next(calls) == 5


@soak
def test_brokers_whose_addresses_have_all_changed_find_each_other(tmp_path, lan):
    machines, zeroconf = lan
    with cluster_of(tmp_path, machines) as cluster:
        cluster.form()
        assert cluster.nodes[0].cli("produce", "kept", "a").returncode == 0
        own, impostor = json.loads(cluster.nodes[0].ready.read_text())["cluster"], Impostor()
        for node in cluster.nodes:
            node.kill()
            node.move(20 + node.id)
            claim(zeroconf, f"z{node.id}", impostor.port, own, node.id)
        cluster.start(*cluster.nodes)
        cluster.wait_in_sync()
        assert advertised(cluster) == {1: "10.21.0.21", 2: "10.21.0.22", 3: "10.21.0.23"}
        assert cluster.nodes[2].cli("consume", "kept", "-o", "start", "-n", "1").stdout == "a\n"


def test_a_flood_or_a_crash_ends_only_the_helper_which_ends_with_the_broker(tmp_path, lan):
    machines, _ = lan
    with Anywhere(tmp_path, machines[0]) as node, socket.socket(type=socket.SOCK_DGRAM) as sender:
        node.start().invite()
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sender.bind((BESIDE_BRIDGE, 5353))
        numbers = iter(range(10**9))

        def flood():
            records = b"".join(b"\x09%09d\x05local\0" % next(numbers) + struct.pack(">HHIH4x", 1, 1, 10**8, 4) for _ in range(40))
            sender.sendto(struct.pack(">6H", 0, 0x8400, 0, 40, 0, 0) + records, (node.host.address, 5353))
            return "too many records" in node.log()

        wait_until("the cache is dropped", flood)
        helper = wait_until("a new helper", node.helper)
        os.kill(helper, signal.SIGKILL)
        wait_until("a third helper", lambda: node.helper() not in (None, helper))
        assert announced().port == 9393
        held = []
        for one in pathlib.Path(f"/proc/{node.helper()}/fd").iterdir():
            # The helper opens a socket for each look at the interfaces, and closes it again.
            with contextlib.suppress(FileNotFoundError):
                held.append(os.readlink(one))
        assert {one for one in held if one.startswith("/")} == {"/dev/null"}
        assert f"pid={node.helper()}," not in subprocess.check_output(node.inside("ss", "-Htanp"), text=True)
        node.kill()
        wait_until("the helper ends", lambda: not node.has_mdns_socket())


def test_a_network_without_multicast_is_no_error(tmp_path):
    """p2panda/p2panda#654: a start failed because no interface could join the multicast group."""
    with Network() as network:
        network.address = "127.0.0.1"
        with Anywhere(tmp_path, network) as node:
            token = node.start().invite()
            node.stop()
            command = [binary(), "serve", "--data-dir", tmp_path / "new", "--kafka-listen", "0.0.0.0:9092", *FLAGS, "--join", token]
            said = subprocess.run(network.inside(*command), capture_output=True, text=True, timeout=60).stderr
            assert "127.0.0.1:9393" in said.partition("why: ")[2]
            assert "ERROR" not in node.log()
