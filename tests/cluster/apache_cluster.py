"""Three real Apache Kafka nodes, each of them broker and controller."""

import pathlib
import shutil

from cluster import KafkaCluster, Loopback  # isort: skip
from apache import Apache

# The flags of kafka-server-start.sh.
SHIPPED = ["-Xmx1G", "-Xms1G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35"]
# Settings of a single node. Without them internal topics have Kafka's default of three replicas.
SINGLE = (".replication.factor", ".min.isr", "controller.quorum.bootstrap.servers")


class ApacheCluster(KafkaCluster):
    """`settings` are added to Kafka's defaults."""

    def __init__(self, home, settings=None, hosts=None, flags=SHIPPED):
        self.nodes, voters = [], []
        for number, host in enumerate(hosts or map(Loopback, (1, 2, 3)), 1):
            node = Apache(pathlib.Path(home) / f"node-{number}", flags=flags, inside=host.inside)
            node.id, node.host, node.data = number, host, node.home / "data"
            node.address = node.address.replace("127.0.0.1", host.address)
            listeners = node.settings["listeners"].replace("127.0.0.1", host.address)
            node.settings = {key: value for key, value in node.settings.items() if not key.endswith(SINGLE)}
            node.settings |= {"node.id": number, "listeners": listeners} | (settings or {})
            voters.append(f"{number}@{listeners.rpartition('//')[2]}")
            self.nodes.append(node)
        for node in self.nodes:
            node.settings["controller.quorum.voters"] = ",".join(voters)

    def form(self):
        for node in self.nodes:
            node.settings["log.dirs"] = node.data
            node.format()
        self.start(*self.nodes)

    def replace_disk(self, node):
        """Wipes a node that is down and brings it back under its old id."""
        shutil.rmtree(node.data)
        node.format()
        self.start(node)
