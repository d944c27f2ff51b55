"""Hosts in network namespaces on one bridge, and cuts between them. The clients run beside the bridge."""

import contextlib
import os
import subprocess

from network import Network


def ip(*args):
    subprocess.run(["ip", *map(str, args)], check=True)


class Host(Network):
    """One machine on the bridge."""

    def __init__(self, number):
        self.address = f"10.21.0.{number}"

    def plug_in(self):
        port = f"host{self.holder.pid}"
        ip("link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", self.holder.pid)
        ip("link", "set", port, "master", "lan", "up")
        self.ip("address", "add", f"{self.address}/24", "dev", "eth0")
        self.ip("link", "set", "eth0", "up")

    def drop_from(self, senders):
        """Drops the packets that arrive from these hosts, without telling them."""
        addresses = ", ".join(sender.address for sender in senders)
        self._nft(f"table ip cut {{ chain input {{ type filter hook input priority 0; ip saddr {{ {addresses} }} drop; }}; }}")

    def heal(self):
        self._nft("flush ruleset")

    def _nft(self, rules):
        subprocess.run(self.inside("nft", "-f", "-"), input=rules + "\n", text=True, check=True)


@contextlib.contextmanager
def hosts(count):
    """Hosts that reach each other and this process."""
    assert os.environ.get("TEST_OWN_NETWORK"), "start this through tests/cluster/run, which keeps the bridge out of the machine's network"
    with contextlib.ExitStack() as stack:
        ip("link", "set", "lo", "up")
        ip("link", "add", "lan", "type", "bridge")
        stack.callback(ip, "link", "delete", "lan")
        ip("address", "add", "10.21.0.254/24", "dev", "lan")
        ip("link", "set", "lan", "up")
        made = [stack.enter_context(Host(number + 1)) for number in range(count)]
        for host in made:
            host.plug_in()
        yield made
