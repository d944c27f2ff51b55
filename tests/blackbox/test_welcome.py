"""The banner of `rapidmq dev` on a terminal."""

import fcntl
import os
import re
import signal
import struct
import subprocess
import termios

import pytest

from broker import binary, wait_until
from network import Network

COLUMNS = 80
LINES_MAX = 12


class Terminal:
    """A program whose input and output are a terminal of 80 columns."""

    def __init__(self, *command, **popen):
        self.master, slave = os.openpty()
        fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("4H", 24, COLUMNS, 0, 0))
        self.process = subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave, **popen)
        os.close(slave)
        os.set_blocking(self.master, False)
        self.received = b""

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
        os.close(self.master)

    def lines(self):
        """Its output so far."""
        try:
            while received := os.read(self.master, 4096):
                self.received += received
        except OSError:  # Nothing more for now, or ever.
            pass
        return self.received.decode().replace("\r\n", "\n").splitlines()


def is_complete(terminal):
    assert terminal.process.poll() is None, terminal.lines()
    return any("consume hello" in line for line in terminal.lines())


@pytest.mark.parametrize("listen", [None, "0.0.0.0:9092", "[::1]:0"])
@pytest.mark.parametrize("data", [None, "data of mine"])
def test_dev_says_in_twelve_lines_what_matters_and_its_commands_work(tmp_path, listen, data):
    flags = [*(["--kafka-listen", listen, "--insecure"] if listen else []), *(["--data-dir", data] if data else [])]
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    with Network() as network, Terminal(*network.inside(binary(), "dev", *flags), cwd=tmp_path) as terminal:
        wait_until("the welcome", lambda: is_complete(terminal))
        said = terminal.lines()
        commands = [line for line in said if line.startswith("  ")][-2:]
        for command, expected in zip(commands, ["", "it works\n"], strict=True):
            shell = network.inside("sh", "-c", command)
            done = subprocess.run(shell, cwd=elsewhere, capture_output=True, text=True, timeout=60)
            assert done.returncode == 0 and done.stdout.endswith(expected), done
        terminal.process.send_signal(signal.SIGINT)
        assert terminal.process.wait(timeout=12) == 0
        said = terminal.lines()
    said = [re.sub(r"\x1b\[\d+m", "", line) for line in said]  # Colours take no columns.
    rows = sum(max(1, -(-len(line) // COLUMNS)) for line in said)
    text = "\n".join(said)
    assert rows <= LINES_MAX, text
    for word in ("RapidMQ 0.", "http://", "9092" if listen != "[::1]:0" else "[::1]:", "because", "data", "durability", "no TLS", "I/O driver: "):
        assert word in text, text
    assert ("INSECURE" in text) == (listen == "0.0.0.0:9092"), text
    assert ("until it ends" in text) == (data is None), text


def test_dev_says_how_to_log_in(tmp_path):
    flags = ["--login", "--data-dir", "data of mine", "--kafka-listen", "127.0.0.1:0"]
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    with Terminal(binary(), "dev", *flags, cwd=tmp_path) as terminal:
        wait_until("the welcome", lambda: is_complete(terminal))
        said = terminal.lines()
        assert any("logins, no TLS" in line for line in said)
        for command in [line for line in said if line.startswith("  ")][-2:]:
            done = subprocess.run(["sh", "-c", command], cwd=elsewhere, capture_output=True, text=True, timeout=60)
            assert done.returncode == 0, done


def test_levels_that_were_chosen_hold_on_a_terminal_too(tmp_path):
    environment = {**os.environ, "RAPIDMQ_LOG": "info"}
    command = [binary(), "dev", "--kafka-listen", "127.0.0.1:0"]
    with Terminal(*command, cwd=tmp_path, env=environment) as terminal:
        wait_until("the welcome", lambda: is_complete(terminal))
        wait_until("the log line", lambda: any("INFO" in line and "serving" in line for line in terminal.lines()))
