"""The facts that all steps of a release share, and the way they run programs and fail."""
import os
import shlex
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GLIBC = "2.28"
SUMMARY = "Kafka-compatible message broker"
DESCRIPTION = """RapidMQ stores streams of records and serves them to Kafka clients. It
acknowledges a record only after the record is on the disk. One program holds
the broker, the command line and the web console."""


class Failure(Exception):
    def __init__(self, what, why, fix):
        super().__init__(f"error: {what}\n  why: {why}\n  fix: {fix}")


@dataclass(frozen=True)
class Target:
    cpu: str
    libc: str = "gnu"

    @property
    def triple(self):
        return f"{self.cpu}-unknown-linux-{self.libc}"

    @property
    def is_static(self):
        return self.libc == "musl"

    @property
    def architecture(self):
        """The name of the CPU in Debian packages and OCI images."""
        return {"x86_64": "amd64", "aarch64": "arm64"}[self.cpu]


TARGETS = [Target(cpu, libc) for libc in ("gnu", "musl") for cpu in ("x86_64", "aarch64")]


@dataclass(frozen=True)
class Release:
    version: str
    revision: int
    commit: str
    # The time of the commit. Every date in every file is this one.
    epoch: int
    maintainer: str
    notes: str

    @property
    def package_version(self):
        """dpkg and rpm sort 1.0.0~rc.1 before 1.0.0."""
        return self.version.replace("-", "~")

    def stem(self, target):
        return f"rapidmq-{self.version}-{target.cpu}-linux" + ("-static" if target.is_static else "")


def run(*command, env=None, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE):
    """Returns the standard output of a program. A stream that is `None` goes to the terminal."""
    command = [str(word) for word in command]
    env = {**os.environ, "LC_ALL": "C.UTF-8", "TZ": "UTC", **(env or {})}
    try:
        done = subprocess.run(command, env=env, cwd=cwd, stdout=stdout, stderr=stderr, text=True)
    except OSError as error:
        raise Failure(f"{command[0]} cannot be started", error, "scripts/setup --release installs the tools") from None
    if done.returncode != 0:
        why = (done.stderr or done.stdout or "").strip() or "see its output above"
        raise Failure(f"{command[0]} ended with exit code {done.returncode}", why, f"correct that; the command was: {shlex.join(command)}")
    return done.stdout
