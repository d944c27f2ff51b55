"""A fresh Debian with a running systemd, in namespaces of its own."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from broker import ROOT, wait_until

TOOLS = ROOT / "target/release-tools"
ENVIRONMENT = ["PATH=/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"]


def run(*command, fails=False, **options):
    """Returns all output of a command, which must succeed or fail as stated."""
    options.setdefault("input", "")
    done = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900, **options)
    assert (done.returncode != 0) == fails, f"{command[-1]}: exit code {done.returncode}\n{done.stdout}"
    return done.stdout.strip()


def only(folder, pattern):
    [path] = folder.glob(pattern)
    return path


def documented(page):
    """The shell blocks of a page that name the running test."""
    test = re.search(r"::(\w+)", os.environ["PYTEST_CURRENT_TEST"])[1]
    blocks = re.findall(rf"(?s)::{test} -->\n```sh\n(.*?)```", (ROOT / "docs" / page).read_text())
    assert blocks, f"no block of {page} names {test}"
    return blocks


def own_cgroup():
    mount = run("findmnt", "--types=cgroup2", "--first-only", "--noheadings", "--output=TARGET")
    return mount + re.search(r"(?m)^0::(.*)", Path("/proc/self/cgroup").read_text())[1]


class Machine:
    """Each keyword names a folder that appears under /mnt. Commands run as root in /mnt/release."""

    def __init__(self, folder, **shared):
        assert os.geteuid() == 0, "these tests boot a container, which needs root"
        self.folder = folder
        self.cgroup = Path(tempfile.mkdtemp(prefix="rapidmq-test-", dir=own_cgroup()))
        self.cgroup.chmod(0o755)
        binds = [f"--bind-ro={path}:/mnt/{name}" for name, path in shared.items()]
        with open(folder / "console", "w") as log:
            command = [ROOT / "tests/release/boot", TOOLS / "debian", folder, self.cgroup, *binds]
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.init = None

    def __enter__(self):
        try:
            self.init = int(wait_until("systemd starts", self._find_init, 120, 0.1))
            self.wait("systemctl is-active multi-user.target")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        if self.init:
            subprocess.run(self.inside("journalctl --no-pager --output=cat --lines=20 --unit=rapidmq"))
        self.process.kill()
        self.process.wait()
        wait_until("the machine ends", lambda: "populated 0" in (self.cgroup / "cgroup.events").read_text())
        for path, _, _ in os.walk(self.cgroup, topdown=False):
            os.rmdir(path)
        shutil.rmtree(self.folder)

    def _find_init(self):
        assert self.process.poll() is None, (self.folder / "console").read_text()
        members = self.cgroup / "payload/init.scope/cgroup.procs"
        for pid in members.read_text().split() if members.exists() else []:
            try:
                if re.search(r"(?m)^NSpid:.*\t1$", Path(f"/proc/{pid}/status").read_text()):
                    return pid
            except OSError:
                continue  # A child of systemd has ended.
        return None

    def inside(self, script):
        return ["nsenter", "--all", f"--target={self.init}", "env", "-i", "-C", "/mnt/release", *ENVIRONMENT, "bash", "-euo", "pipefail", "-c", script]

    def beside(self, *command):
        """The command line of a program of the host in the machine's network."""
        return ["nsenter", "--net", f"--target={self.init}", *map(str, command)]

    def sh(self, script, **options):
        return run(*self.inside(script), **options)

    def wait(self, script):
        wait_until(script, lambda: subprocess.run(self.inside(script), capture_output=True).returncode == 0, 120, 0.25)

    def service(self, name):
        """A property of rapidmq.service."""
        return self.sh(f"systemctl show --value --property {name} rapidmq")

    def journal(self):
        return self.sh("journalctl --sync; journalctl --output=cat --all")
