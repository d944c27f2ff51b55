"""Starts several real brokers as one cluster, and asks them who leads."""

import contextlib
import json
import pathlib
import shutil
import subprocess
import sys

from broker import ROOT, Broker, binary, wait_until

sys.path.append(str(ROOT / "tests/wire"))

from connection import Connection  # noqa: E402


class Loopback:
    """A host on a loopback address of its own. Clients connect from 127.0.0.1, so none takes the port of a node that is down."""

    def __init__(self, number):
        self.address = f"127.0.21.{number}"

    @staticmethod
    def inside(*command):
        return command


class KafkaCluster:
    """Any cluster that speaks Kafka. `nodes` have `id`, `host`, `address`, `process`, `spawn`, `wait_ready` and `kill`."""

    nodes = ()

    def __enter__(self):
        try:
            self.form()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, kind, *_):
        for node in self.nodes:
            node.__exit__(kind)

    def form(self):
        """Starts the nodes for the first time."""
        raise NotImplementedError

    @property
    def bootstrap(self):
        return ",".join(node.address for node in self.nodes)

    def running(self):
        return [node for node in self.nodes if node.process and node.process.poll() is None]

    def start(self, *nodes):
        """Starts nodes together, because none serves without a quorum."""
        for node in nodes:
            node.spawn()
        for node in nodes:
            node.wait_ready()

    def ask(self, name, node=None, **values):
        """One Kafka request to `node`, or to the first running one."""
        with contextlib.closing(Connection.to((node or self.running()[0]).address)) as connection:
            return connection.ask(name, **values)

    def create(self, topic, partitions=1, configs=None, replicas=3):
        """Creates a topic and waits until its replicas are in sync."""
        configs = [{"name": name, "value": str(value)} for name, value in (configs or {}).items()]
        wanted = {"name": topic, "num_partitions": partitions, "replication_factor": replicas, "configs": configs}
        created = self.ask("CreateTopics", topics=[wanted], timeout_ms=30_000)["topics"][0]
        assert created["error_code"] == 0, created
        self.wait_in_sync(topic, replicas)

    def partitions(self, topic=None, node=None):
        """The metadata of the partitions of a topic, or of all topics."""
        topics = self.ask("Metadata", node, topics=topic and [{"name": topic}], allow_auto_topic_creation=False)["topics"]
        return sorted((part for one in topics for part in one["partitions"]), key=lambda part: part["partition_index"])

    def wait_in_sync(self, topic=None, replicas=3, seconds=120):
        """Waits until every running node says that each partition has a leader and so many in-sync replicas."""
        def is_in_sync(node):
            parts = self.partitions(topic, node)
            return parts and all(part["leader_id"] >= 0 and len(part["isr_nodes"]) >= replicas for part in parts)
        wait_until(f"{topic or 'every topic'} has {replicas} in-sync replicas", lambda: all(map(is_in_sync, self.running())), seconds, 0.2)

    def quorum(self):
        """The description of the metadata quorum; empty while there is none."""
        topics = self.ask("DescribeQuorum", topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}])["topics"]
        return topics[0]["partitions"][0] if topics else {}

    def leader(self, topic, partition=0):
        return self._running("a leader", lambda: self.partitions(topic)[partition]["leader_id"])

    def controller(self):
        return self._running("a controller", lambda: self.quorum().get("leader_id"))

    def coordinator(self, key, is_transaction=False):
        def find():
            return self.ask("FindCoordinator", key_type=int(is_transaction), coordinator_keys=[key])["coordinators"][0]["node_id"]
        return self._running("a coordinator", find)

    def _running(self, what, find_id):
        return wait_until(what, lambda: {node.id: node for node in self.running()}.get(find_id()), 60, 0.1)


class Node(Broker):
    """A broker on a host of its own."""

    def __init__(self, data, host, cores, flags):
        super().__init__(data, cores, flags, host.inside)
        self.host, self.listen, self.id = host, f"{host.address}:0", None

    def wait_ready(self):
        super().wait_ready()
        self.id = json.loads(self.ready.read_text())["broker"]
        return self

    def cluster(self, *args):
        """Runs `rapidmq cluster` against this node; returns the completed process."""
        return subprocess.run(self.inside(binary(), "cluster", *args, "--http", self.http), capture_output=True, text=True, timeout=60)

    def metric(self, name):
        """The sum of a metric over its labels."""
        text = subprocess.check_output(self.inside("curl", "-fsS", f"http://{self.http}/metrics"), text=True, timeout=60)
        return sum(float(line.split()[-1]) for line in text.splitlines() if line.startswith(name + "{"))

    def invite(self):
        """A new token."""
        done = self.cluster("invite")
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def join(self, token, *flags):
        """Starts with a token. Later starts do without it."""
        usual, self.flags = self.flags, [*self.flags, "--join", token, *flags]
        try:
            return self.start()
        finally:
            self.flags = usual


class Cluster(KafkaCluster):
    """RapidMQ nodes that join as docs/cluster.md says. `cores` has one number per node."""

    def __init__(self, home, cores=(1, 2, 1), flags=(), hosts=None):
        hosts = hosts or [Loopback(number + 1) for number in range(len(cores))]
        self.nodes = [Node(pathlib.Path(home) / f"node-{number}", host, count, flags)
                      for number, (host, count) in enumerate(zip(hosts, cores), 1)]

    def form(self):
        first, *others = self.nodes
        first.start()
        for node in others:
            node.join(first.invite())
        self.wait_for_voters()
        self.wait_in_sync("__consumer_offsets", min(3, len(self.nodes)))

    def wait_for_voters(self):
        count = max(count for count in (1, 3, 5) if count <= len(self.nodes))
        wait_until(f"{count} voters", lambda: len(self.quorum().get("current_voters", ())) == count, 60, 0.1)

    def replace_disk(self, node):
        """Wipes a node that is down and brings it back under its old id."""
        shutil.rmtree(node.data)
        node.join(self.controller().invite(), "--broker-id", str(node.id))
        self.wait_for_voters()
