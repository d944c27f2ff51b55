"""The binary with nothing but what a test gives it: no flags, folders or ports of its own."""

import json
import os
import signal
import subprocess

from broker import binary, wait_until


class Plain:
    """A broker started in `home`; its log is in memory of the test, one object a line where it is JSON."""

    def __init__(self, home, *args, network=None, environment=None, **popen):
        command = [binary(), *map(str, args)]
        self.network = network
        if network and environment is None:
            environment = {name: value for name, value in os.environ.items() if name != "RAPIDMQ_HTTP_LISTEN"}
        self.home = home
        self.path = home.parent / f"{home.name}.stderr"
        with open(self.path, "wb") as log:
            popen = {"stdout": log, "stderr": log, "env": environment, **popen}
            self.process = subprocess.Popen(self._inside(command), cwd=home, **popen)

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        if kind is not None:
            print("--- log ---", self.text(), sep="\n")
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()

    def _inside(self, command):
        return self.network.inside(*command) if self.network else command

    def text(self):
        """Everything it said so far."""
        return self.path.read_text()

    def said(self, message):
        """The fields of the log lines whose message begins so."""
        # The last line may be half written.
        lines = [json.loads(line)["fields"] for line in self.text().split("\n")[:-1] if line.startswith("{")]
        return [fields for fields in lines if fields["message"].startswith(message)]

    def serves(self):
        """Waits until it serves; its address."""
        wait_until("serving, or ended", lambda: self.said("serving") or self.process.poll() is not None)
        assert self.process.poll() is None, self.text()
        return self.said("serving")[0]["kafka"]

    def cli(self, *args, **run):
        """Runs a client verb beside it."""
        command = self._inside([binary(), *map(str, args)])
        return subprocess.run(command, cwd=self.home, capture_output=True, text=True, timeout=120, **run)

    def stop(self, with_signal=signal.SIGTERM):
        """Asks it to stop; it must end in order."""
        self.process.send_signal(with_signal)
        code = self.process.wait(timeout=12)
        assert code == 0 and self.said("stopped"), (code, self.text())

    def kill(self):
        """kill -9."""
        self.process.kill()
        self.process.wait()


def refused(home, *args, **run):
    """A start that ends by itself: (exit code, why, fix)."""
    run = {"cwd": home, "capture_output": True, "text": True, "timeout": 60, **run}
    done = subprocess.run([binary(), *map(str, args)], **run)
    text = done.stderr
    assert "\n  fix: " in text, (done.returncode, text)
    why, fix = text[text.index("error: "):].split("\n  fix: ", 1)
    return done.returncode, why, fix.strip()
