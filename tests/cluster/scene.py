"""A cluster under load, and the faults that can strike it. They work on RapidMQ and on Apache Kafka.

A fault is a context manager: it begins on entry, and on exit the cluster has healed.
"""

import contextlib
import signal

import lan
from cluster import Cluster
from disks import Disk
from workload import Workload


def rapidmq(home, hosts):
    cluster = Cluster(home, (1, 2, 1, 2, 1)[:len(hosts)], ["--insecure", "--set", "group.initial-rebalance-delay=0ms"], hosts)
    for node in cluster.nodes:
        # Each host has all ports to itself, so the nodes use the default ones.
        node.listen = f"{node.host.address}:9092"
        node.flags += ["--set", f"rack={node.host.address}"]
    return cluster


@contextlib.contextmanager
def staged(home, system=rapidmq, nodes=3, has_disks=False, spares=0, has_racks=False):
    """A scene whose clients make progress. Faults of the disks need `has_disks`. `spares` can join later.

    Each host is a rack. With `has_racks`, the first client is in the rack of the first node, and so on.
    """
    with contextlib.ExitStack() as stack:
        cluster = system(home, hosts=stack.enter_context(lan.hosts(nodes + spares)))
        racks = [node.host.address if has_racks else "" for node in cluster.nodes]
        cluster.nodes, waiting = cluster.nodes[:nodes], cluster.nodes[nodes:]
        for number, node in enumerate(cluster.nodes if has_disks else ()):
            node.disk = stack.enter_context(Disk(home / f"disk-{number}"))
            node.data = node.disk.where / "data"
        stack.enter_context(cluster)
        scene = Scene(cluster, stack.enter_context(Workload(cluster, racks, 3 if nodes >= 3 else -1)), waiting)
        scene.load.wait_for_progress()
        if nodes >= 3:
            scene.settle()
        yield scene


class Scene:
    def __init__(self, cluster, load, spares=()):
        self.cluster, self.load, self.spares = cluster, load, list(spares)

    def grow(self):
        """Lets a spare node join, and returns it."""
        token = self.cluster.controller().invite()
        self.cluster.nodes.append(self.spares.pop(0))
        return self.cluster.nodes[-1].join(token)

    def others(self, node):
        return [other for other in self.cluster.nodes if other is not node]

    def node(self, role):
        """The controller, the coordinator of a group, or the other node that leads the most or the fewest partitions."""
        if role == "coordinator":
            return self.cluster.coordinator("java")
        controller = self.cluster.controller()
        leaders = [part["leader_id"] for topic in self.load.journals for part in self.cluster.partitions(topic)]
        ranked = sorted(self.others(controller), key=lambda node: leaders.count(node.id))
        return {"controller": controller, "leader": ranked[-1], "follower": ranked[0]}[role]

    def settle(self):
        """Waits until all replicas are in sync and every node leads its share again."""
        self.cluster.wait_in_sync()
        self.cluster.ask("ElectLeaders", election_type=0, topic_partitions=None, timeout_ms=30_000)
        self.load.wait_for_writes()
        self.cluster.wait_in_sync()
        assert self.cluster.running() == self.cluster.nodes, "a node ended by itself"

    @contextlib.contextmanager
    def killed(self, *nodes, with_signal=signal.SIGKILL):
        for node in nodes:
            node.process.send_signal(with_signal)
        for node in nodes:
            node.process.wait()
        yield
        self.cluster.start(*nodes)
        self.settle()

    @contextlib.contextmanager
    def stopped(self, node):
        node.process.send_signal(signal.SIGSTOP)
        yield
        node.process.send_signal(signal.SIGCONT)
        self.settle()

    @contextlib.contextmanager
    def cut(self, node, direction="both", peers=None):
        """Cuts the packets `to` a node, `from` it or `both`. Clients still reach it."""
        peers = [peer.host for peer in peers or self.others(node)]
        if direction != "from":
            node.host.drop_from(peers)
        for peer in peers if direction != "to" else ():
            peer.drop_from([node.host])
        yield
        for host in [node.host, *peers]:
            host.heal()
        self.settle()

    @contextlib.contextmanager
    def wiped(self, node):
        node.kill()
        yield
        self.cluster.replace_disk(node)
        self.settle()

    @contextlib.contextmanager
    def slowed(self, node, flush_seconds):
        node.disk.recorder.say(f"delay {int(flush_seconds * 1e6)}")
        try:
            yield
        finally:
            node.disk.recorder.say("delay 0")
        self.settle()

    def cut_power(self, seed):
        """All nodes lose power at once."""
        nodes = self.cluster.nodes
        # The stall keeps writes in flight, and keeps the dying processes from completing a flush.
        for node in nodes:
            node.disk.recorder.say("stall 60000")
        for node in nodes:
            node.process.kill()
        positions = [node.disk.recorder.position() for node in nodes]
        for node, position in zip(nodes, positions):
            node.disk.recorder.say("heal")
            node.process.wait()
            node.disk.fall_back_to(position, seed * len(nodes) + node.id)
        self.cluster.start(*nodes)
        self.cluster.wait_in_sync()
