"""The services of compose.cluster.yaml, with their commands and variables, each on a host of its own."""

import contextlib
import json
import shutil
import subprocess

import pytest
import yaml

from broker import ROOT, binary, wait_until
from connection import Connection
from lan import hosts

SERVICES = yaml.safe_load((ROOT / "deploy/container/compose.cluster.yaml").read_text())["services"]
# The first variable is the image's. The others keep the brokers small.
VARIABLES = {"RAPIDMQ_CONTAINER": "true", "RAPIDMQ_CORES": "1", "RAPIDMQ_STORAGE__BALLAST": "0"}
MOUNTS = 'mount --bind "$0" /etc/hosts; mount -t tmpfs none /var/lib; mkdir "$2"; mount --bind "$1" "$2"; shift 2; exec env -i "$@"'


class Service:
    def __init__(self, home, name, host):
        self.home, self.name, self.host, self.spec, self.process = home, name, host, SERVICES[name], None
        volume, self.mount = self.spec["volumes"][0].split(":")
        self.volume, self.log_path = home / volume, home / f"{name}.log"

    def command(self, *words):
        self.volume.mkdir(exist_ok=True)
        variables = [f"{name}={value}" for name, value in (VARIABLES | self.spec["environment"]).items()]
        return self.host.inside("unshare", "--mount", "sh", "-ec", MOUNTS, self.home / "hosts", self.volume, self.mount, *variables, binary(), *words)

    def up(self):
        with open(self.log_path, "w") as log:
            self.process = subprocess.Popen(self.command(*self.spec["command"]), stdout=log, stderr=log)

    def stop(self):
        self.process.terminate()
        assert self.process.wait(30) == 0

    def remove(self):
        if self.process:
            self.process.kill()
            self.process.wait()
            print(self.name, self.log_path.read_text()[-4000:])

    def run(self, *words):
        return subprocess.run(self.command(*words), capture_output=True, text=True, timeout=60)

    def exec(self, *words):
        done = self.run(*words)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def wait_healthy(self):
        wait_until(f"{self.name} is healthy", lambda: self.run("health").returncode == 0, 90, 0.2)

    def wait_said(self, text):
        wait_until(text, lambda: text in self.log_path.read_text())

    def status(self):
        return json.loads(self.exec("cluster", "status", "--output", "json"))

    def wait_whole(self):
        """A broker is healthy before it votes, and before its topics have grown."""
        def voters():
            # Unlike the status, this leaves out the seat of a lost disk.
            with contextlib.closing(Connection.to(f"{self.host.address}:9092")) as connection:
                topics = connection.ask("DescribeQuorum", topics=[{"topic_name": "__cluster_metadata", "partitions": [{}]}])["topics"]
            return topics[0]["partitions"][0]["current_voters"] if topics else []
        wait_until("all vote, and none has a problem", lambda: len(voters()) == len(SERVICES) and not self.status()["problems"], 90, 0.2)


@pytest.fixture
def services(tmp_path):
    with hosts(len(SERVICES)) as machines, contextlib.ExitStack() as stack:
        made = [Service(tmp_path, name, host) for name, host in zip(SERVICES, machines)]
        (tmp_path / "hosts").write_text("127.0.0.1 localhost\n" + "".join(f"{one.host.address} {one.name}\n" for one in made))
        for one in made:
            stack.callback(one.remove)
        yield made


def up(*services):
    for one in services:
        one.up()
    for one in services:
        one.wait_healthy()


def test_the_services_form_one_cluster_and_never_a_second(services):
    """rancher/k3k#836: the first pod founded a second cluster after its volume was emptied."""
    first, second, third = services
    up(*services)
    cluster = first.status()["cluster"]
    listed = subprocess.check_output(["kcat", "-L", "-b", f"{first.host.address}:9092"], text=True)
    for number, one in enumerate(services, 1):
        assert f"broker {number} at localhost:{one.spec['ports'][0].split(':')[1]}" in listed

    for one, other in zip(services, [second, third, first]):
        other.exec("produce", "hello", one.name)
        assert one.exec("cluster", "may-stop", "--before-stop", "50s") == "the broker may stop\n"
        one.stop()
        up(one)

    first.wait_whole()
    for one in services:
        one.stop()
    shutil.rmtree(first.volume)
    first.up()
    first.wait_said("broker2:9494 may have data")
    second.up()
    first.wait_said("broker2:9494 may have data: it is starting")
    assert [path.name for path in first.volume.glob("*/*")] == ["LOCK"]
    up(third)
    first.wait_healthy()
    assert (first.status()["cluster"], first.status()["broker"]) == (cluster, 1)
    first.wait_whole()
    second.stop()
    assert first.exec("consume", "hello", "-o", "start", "-n", "3").split() == list(SERVICES)
