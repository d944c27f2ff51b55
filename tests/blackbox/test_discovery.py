"""The advertised address in Kubernetes and in the clouds."""

import os
import subprocess

import pytest

from broker import binary, wait_until
from cloud import PRIVATE, PUBLIC, metadata
from network import Network
from test_welcome import Terminal, is_complete

FIRMWARE = {"aws": "echo Amazon EC2 >sys_vendor", "google": "echo Google Compute Engine >product_name",
            "azure": "echo 7783-7084-3265-9085-8269-3286-77 >chassis_asset_tag", None: "echo QEMU >sys_vendor"}
OWN = "10.8.0.5"


class Host(Network):
    """A machine with its own firmware and hosts file."""

    def __init__(self, folder):
        self.folder = folder
        self.firmware = None
        self.hosts = folder / "hosts"
        self.hosts.touch()

    def command(self, keys):
        script = ("mount --bind hosts /etc/hosts; mount -t tmpfs none /sys/class; mkdir -p /sys/class/dmi/id; "
                  f'(cd /sys/class/dmi/id; {FIRMWARE[self.firmware]}); exec "$@"')
        keys = ["storage.ballast=0", "cores=1", "kafka-listen=0.0.0.0:9092", "insecure=true", *keys]
        return self.inside("unshare", "--mount", "sh", "-ec", script, "-", binary(), "serve", *(f"--set={key}" for key in keys))

    def advertises(self, *keys):
        """The address that kcat is told, and the banner's reason."""
        proxied = {**os.environ, "ALL_PROXY": "http://127.0.0.1:1", "NO_PROXY": "", "no_proxy": ""}
        with Terminal(*self.command(keys), cwd=self.folder, env=proxied) as terminal:
            wait_until("the banner", lambda: is_complete(terminal))
            listed = subprocess.check_output(self.inside("kcat", "-L", "-m", "30", "-b", "127.0.0.1:9092"), text=True)
            address = listed.split("broker 1 at ")[1].split(":")[0]
            lines = terminal.lines()
            terminal.process.terminate()
            assert terminal.process.wait(timeout=30) == 0
            return address, lines[lines.index(f"clients use  {address}:9092") + 1]

    def refuses(self, *keys):
        done = subprocess.run(self.command(keys), cwd=self.folder, capture_output=True, text=True, timeout=60)
        assert done.returncode == 5 and "kafka-advertise" in done.stderr.split("fix: ")[-1], done.stderr
        return done.stderr


@pytest.fixture
def host(tmp_path):
    with Host(tmp_path) as made:
        made.add_interface("eth0", f"{OWN}/24")
        yield made


@pytest.mark.parametrize("cloud, name", [("aws", "AWS"), ("azure", "Azure"), ("google", "Google")])
def test_a_cloud_that_is_named_or_recognised_gives_the_address(host, cloud, name):
    with metadata(host.inside, cloud):
        address, why = host.advertises(f"advertise.source={cloud}")
        assert address == PRIVATE and name in why and "private" in why
    host.firmware = cloud
    with metadata(host.inside, cloud) as requests:
        address, why = host.advertises("advertise.public=true", "listener.second.address=0.0.0.0:9093")
        assert address == PUBLIC and name in why and "public" in why
    assert len(set(requests)) == len(requests) > 0


def test_nothing_is_asked_unless_the_settings_need_it(host):
    with metadata(host.inside, "aws") as requests:
        assert "firmware" in host.refuses("advertise.public=true")
        host.firmware = "aws"
        assert host.advertises()[0] == OWN
        assert host.advertises("advertise.source=aws", "kafka-advertise=mq.example")[0] == "mq.example"
        assert host.advertises("advertise.source=aws", "kafka-listen=127.0.0.1:9092")[0] == "127.0.0.1"
    assert requests == []


@pytest.mark.parametrize("fault, why", [("missing", "no public address"), ("portal", "no public address"), ("redirect", "302"),
                                        ("huge", "limit"), ("azure", "401"), ("silent", "timeout")])
def test_a_bad_answer_ends_the_start(host, fault, why):
    with metadata(host.inside, fault):
        assert why in host.refuses("advertise.source=google", "advertise.public=true").split("why: ")[-1]


def test_a_pod_advertises_its_dns_name(host):
    host.hosts.write_text(f"# Kubernetes-managed hosts file.\n127.0.0.1\tlocalhost\n{OWN}\tmq-0.mq.shop.svc.corp\tmq-0\n")
    address, why = host.advertises()
    assert address == "mq-0.mq.shop.svc.corp" and "Kubernetes" in why
    assert host.advertises("advertise.source=route")[0] == OWN
