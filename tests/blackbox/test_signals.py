"""Signal handling: docs/operations.md has a table, and this is its proof."""

import os
import pty
import re
import signal
import subprocess

import pytest

from broker import ROOT, binary, wait_until
from plain import Plain

SERVE = ["serve", "--data-dir", "data", "--kafka-listen", "127.0.0.1:0", "--set", "storage.ballast=0"]


def table():
    """Signal -> what the documents say it does."""
    page = (ROOT / "docs" / "operations.md").read_text()
    section = page.partition("\n## Signals\n")[2].partition("\n## ")[0]
    rows = [row.strip("|").split("|") for row in section.splitlines() if row.startswith("| `SIG")]
    return {name: what.strip() for names, what in rows for name in re.findall(r"SIG[A-Z0-9]+", names)}


TABLE = table()
STOPS = [name for name, what in TABLE.items() if what.startswith("an orderly stop")]
GOES_ON = [name for name, what in TABLE.items() if what.startswith("nothing")]


def test_the_table_knows_every_signal_whose_default_ends_a_process():
    by_default = {"SIGHUP", "SIGINT", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGPIPE", "SIGALRM", "SIGTERM",
                  "SIGXCPU", "SIGXFSZ", "SIGVTALRM", "SIGPROF", "SIGIO", "SIGABRT", "SIGKILL"}
    assert by_default <= TABLE.keys(), by_default - TABLE.keys()


@pytest.mark.parametrize("name", STOPS)
def test_a_signal_that_asks_for_a_stop_gets_an_orderly_one(tmp_path, name):
    with Plain(tmp_path, *SERVE) as broker:
        broker.serves()
        broker.stop(with_signal=signal.Signals[name])
    assert subprocess.run([binary(), "check", tmp_path / "data"], capture_output=True).returncode == 0


def test_any_other_signal_changes_nothing_and_says_so(tmp_path):
    with Plain(tmp_path, *SERVE) as broker:
        at = broker.serves()
        for name in GOES_ON:
            broker.process.send_signal(signal.Signals[name])
            if name != "SIGPIPE":  # It is what a closed connection gives, and no news.
                wait_until(f"a line on {name}", lambda: f'"signal":"{name}"' in broker.text())
            assert broker.cli("produce", "t", name, "-b", at).returncode == 0
        assert "other changes need a restart" in broker.text()
        assert broker.cli("consume", "t", "-o", "start", "--exit", "-b", at).stdout.split() == GOES_ON
        broker.stop()


def test_a_closed_terminal_leaves_a_broker_in_the_background_alone(tmp_path):
    """As `rapidmq serve &` in a shell whose terminal goes: SIGHUP, and a log that cannot be written any more."""
    ours, theirs = pty.openpty()
    ready = tmp_path / "ready"
    process = subprocess.Popen([binary(), *SERVE, "--ready-file", "ready"], cwd=tmp_path, start_new_session=True,
                               stdin=theirs, stdout=theirs, stderr=theirs)
    try:
        os.close(theirs)
        wait_until("ready file", ready.exists)
        os.close(ours)
        process.send_signal(signal.SIGHUP)
        address = re.search(r'"kafka":"([^"]+)"', ready.read_text())[1]
        done = subprocess.run([binary(), "produce", "t", "x", "-b", address], capture_output=True, text=True)
        assert done.returncode == 0, done.stderr
        process.terminate()
        assert process.wait(timeout=12) == 0
    finally:
        process.kill()
        process.wait()

