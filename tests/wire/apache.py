"""A real Apache Kafka of one node, run from its Maven artefacts."""

import pathlib
import socket
import subprocess

from broker import ROOT, wait_until

PEER = ROOT / "perf/peers/kafka"
VERSION = "4.4.0"
# The file connectors and MirrorMaker 2 were not available in 4.4.0.
CONNECT_VERSION = "4.3.1"
# A JVM with these flags starts with the least CPU time. Measurements must not use them.
CHEAP = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx768m"]


def libs(version=VERSION):
    """The folder with the jars. The first call fetches them."""
    folder = ROOT / f"target/compat/kafka-{version}"
    if not (folder / "ready").exists():
        profiles = ["-Pconnect"] if version == CONNECT_VERSION else []
        subprocess.run(["mvn", "-q", "-B", "-f", ROOT / "tests/wire/pom.xml", f"-Dkafka={version}", *profiles,
                        "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={folder}"], check=True)
        (folder / "ready").touch()
    return folder


def java(main, *args, flags=CHEAP, logs=False, version=VERSION):
    """The command that runs a class of Apache Kafka."""
    logging = [f"-Dlog4j2.configurationFile={PEER}/log4j2.properties"] if logs else []
    return ["java", *flags, *logging, "-cp", f"{libs(version)}/*", main, *map(str, args)]


def properties(path, settings):
    """Writes a Java properties file and returns its path."""
    path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    return path


def free_ports(count):
    """Distinct ports that are free now. A controller must know its port before it starts."""
    sockets = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [held.getsockname()[1] for held in sockets]
    for held in sockets:
        held.close()
    return ports


class Apache:
    """A broker with its data in `home`. With `admin`, a password, clients must log in and ACLs are enforced."""

    def __init__(self, home, settings=None, admin=None, flags=CHEAP, inside=lambda *command: command):
        self.home, self.admin, self.flags, self.inside = pathlib.Path(home), admin, flags, inside
        self.log = self.home / "kafka.log"
        self.process = None
        self.address, peers, controller = (f"127.0.0.1:{port}" for port in free_ports(3))
        shipped = (PEER / "server.properties").read_text().splitlines()
        self.settings = dict(line.split("=", 1) for line in shipped if not line.startswith("#")) | {
            "log.dirs": self.home / "data",
            "listeners": f"CLIENTS://{self.address},PLAINTEXT://{peers},CONTROLLER://{controller}",
            "controller.quorum.bootstrap.servers": controller,
            "listener.security.protocol.map": f"CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CLIENTS:{'SASL_' * bool(admin)}PLAINTEXT",
        }
        if admin:
            module = "org.apache.kafka.common.security.scram.ScramLoginModule required;"
            self.settings |= {f"listener.name.clients.scram-sha-{bits}.sasl.jaas.config": module for bits in (256, 512)} | {
                "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512",
                "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users": "User:admin;User:ANONYMOUS",
            }
        self.settings |= settings or {}

    def joined(self, home, settings):
        """A second broker of this cluster, not yet started."""
        quorum = "controller.quorum.bootstrap.servers"
        other = Apache(home, settings | {"node.id": 2, "process.roles": "broker", quorum: self.settings[quorum]})
        other.settings["listeners"] = other.settings["listeners"].rpartition(",")[0]
        return other

    def format(self):
        """Writes the configuration and formats the data directory."""
        self.home.mkdir(parents=True, exist_ok=True)
        config = properties(self.home / "server.properties", self.settings)
        users = ["--add-scram", f"SCRAM-SHA-256=[name=admin,password={self.admin}]"] if self.admin else []
        voters = ["--standalone" if "controller" in self.settings["process.roles"] else "--no-initial-controllers"]
        if "controller.quorum.voters" in self.settings:
            voters = []
        subprocess.run(java("kafka.tools.StorageTool", "format", "-t", "YXBhY2hlLWthZmthLXJlZg", "-c", config, *voters, *users),
                       check=True, stdout=subprocess.DEVNULL)

    def spawn(self):
        """Starts the process without waiting for it."""
        command = java("kafka.Kafka", self.home / "server.properties", flags=self.flags, logs=True)
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(self.inside(*command), stdout=log, stderr=log)

    def wait_ready(self):
        """Waits until the process serves."""
        wait_until("Apache Kafka serves", lambda: self.process.poll() is not None or b"Server started" in self.log.read_bytes(), 300, 0.1)
        assert self.process.poll() is None, self.log.read_text()[-4000:]

    def kill(self):
        """kill -9."""
        self.process.kill()
        self.process.wait()

    def __enter__(self):
        self.format()
        self.spawn()
        try:
            self.wait_ready()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        if self.process:
            self.kill()
