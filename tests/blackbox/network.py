"""A network of a test's own: every port is free in it, the default one too, and nothing leaves it."""

import os
import subprocess

import pytest

# Other users become root in a user namespace.
UNSHARE, ENTER = (["-n"], ["-n"]) if os.geteuid() == 0 else (["-rn"], ["-U", "-n", "--preserve-credentials"])


class Network:
    """Only loopback is up."""

    def __enter__(self):
        command = ["unshare", *UNSHARE, "--", "sh", "-c", "ip link set lo up && echo up && exec sleep infinity"]
        self.holder = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        if self.holder.stdout.readline() != "up\n":
            self.__exit__()
            pytest.skip("no network namespace here: needs root or user namespaces, and iproute2")
        return self

    def __exit__(self, *_):
        self.holder.kill()
        self.holder.communicate()

    def inside(self, *command):
        """The command that runs `command` in this network; its process stays the one that is started."""
        return ["nsenter", "-t", str(self.holder.pid), *ENTER, "--", *map(str, command)]

    def ip(self, *args):
        """Runs `ip` in this network."""
        subprocess.run(self.inside("ip", *args), check=True)

    def add_interface(self, name, address):
        """An interface that is up, with an address and its network."""
        self.ip("link", "add", name, "type", "veth", "peer", "name", f"{name}-far")
        self.ip("link", "set", f"{name}-far", "up")
        self.ip("address", "add", address, "dev", name)
        self.ip("link", "set", name, "up")
