"""Nobody reads what is said, or nothing takes it: the work goes on."""

import fcntl
import json
import os
import resource
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from broker import binary, wait_until
from plain import Plain

SERVE = ["serve", "--data-dir", "data", "--kafka-listen", "127.0.0.1:0", "--set", "storage.ballast=0"]
READY = [*SERVE, "--ready-file", "ready"]


def address(broker):
    """Where it serves, from the ready file: the log may not be readable."""
    ready = broker.home / "ready"
    wait_until("ready file", lambda: ready.exists() or broker.process.poll() is not None)
    assert broker.process.poll() is None, broker.process.returncode
    return json.loads(ready.read_text())["kafka"]


def make_it_talk(broker, times):
    """Signals that mean nothing are worth a line each, but those that come faster than they are taken count once."""
    for _ in range(times):
        broker.process.send_signal(signal.SIGUSR1)


def works(broker, at):
    """It takes records and gives them back, and stops in order."""
    assert broker.cli("produce", "t", "x", "-b", at).returncode == 0
    assert broker.cli("consume", "t", "-o", "start", "-n", "1", "-b", at).stdout == "x\n"
    broker.process.send_signal(signal.SIGTERM)
    assert broker.process.wait(timeout=12) == 0
    assert subprocess.run([binary(), "check", broker.home / "data"], capture_output=True).returncode == 0


def test_a_broker_serves_on_when_the_reader_of_its_log_goes(tmp_path):
    reader = subprocess.Popen(["head", "-n", "1"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    with Plain(tmp_path, *READY, stdout=reader.stdin, stderr=reader.stdin) as broker:
        reader.stdin.close()
        at = address(broker)
        assert b"answering HTTP" in reader.stdout.read()
        reader.wait()
        make_it_talk(broker, 100)
        works(broker, at)


def test_a_broker_does_not_wait_for_a_reader_that_stands_still(tmp_path):
    unread, taken = os.pipe()
    fcntl.fcntl(taken, fcntl.F_SETPIPE_SZ, 4096)
    with Plain(tmp_path, *READY, stdout=taken, stderr=taken) as broker:
        os.close(taken)
        at = address(broker)
        make_it_talk(broker, 100_000)
        works(broker, at)
    os.close(unread)


def test_a_reader_that_comes_back_gets_all_that_was_kept_for_it(tmp_path):
    unread, taken = os.pipe()
    fcntl.fcntl(taken, fcntl.F_SETPIPE_SZ, 4096)
    with Plain(tmp_path, *READY, stdout=taken, stderr=taken) as broker, os.fdopen(unread, "rb") as log:
        os.close(taken)
        at = address(broker)
        make_it_talk(broker, 100_000)
        with ThreadPoolExecutor() as pool:
            read = pool.submit(log.read)
            works(broker, at)
            said = [json.loads(line)["fields"]["message"] for line in read.result().splitlines()]
    # Lost lines are reported as soon as there is room, which may be after the last word.
    kept = [line for line in said if not line.startswith("log lines were lost")]
    assert len(kept) > 50 and kept[-1] == "stopped", said[-3:]


def test_the_last_words_of_a_broker_reach_a_log_that_is_a_socket(tmp_path):
    """As systemd gives one. What must end the broker shuts its other sockets down."""
    ours, theirs = socket.socketpair()
    with Plain(tmp_path, *READY, "--set", "storage.journal-size=1MiB", stdout=theirs, stderr=theirs) as broker:
        theirs.close()
        at = address(broker)
        resource.prlimit(broker.process.pid, resource.RLIMIT_FSIZE, (1 << 19, 1 << 19))
        refused = broker.cli("produce", "t", "-b", at, input=("x" * 1000 + "\n") * 60_000)
        assert refused.returncode != 0
        assert broker.process.wait(timeout=20) == 70
        said = [json.loads(line)["fields"] for line in ours.makefile()]
        fatal = [fields for fields in said if fields.get("reason") == "DiskWriteFailed"]
        assert fatal and "524288 bytes: use `ulimit -f" in fatal[0]["fix"], said


@pytest.mark.parametrize("closed", ["2>&-", ">&-", ">&- 2>&-", ">/dev/full 2>&1"])
def test_a_broker_works_without_anything_to_write_to(tmp_path, closed):
    command = ["sh", "-c", f'exec "$0" "$@" {closed}', binary(), *READY]
    log = open(tmp_path / "log", "wb")
    process = subprocess.Popen(command, cwd=tmp_path, stdout=log, stderr=log)
    broker = Plain.__new__(Plain)
    broker.process, broker.home, broker.network = process, tmp_path, None
    try:
        at = address(broker)
        make_it_talk(broker, 100)
        works(broker, at)
    finally:
        process.kill()
        process.wait()


@pytest.mark.skipif(os.geteuid() != 0, reason="mounts a small file system")
def test_lines_that_found_no_room_are_counted_once_there_is_some(tmp_path):
    disk, home = tmp_path / "disk", tmp_path / "home"
    disk.mkdir()
    home.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "none", disk], check=True)
    try:
        with open(disk / "log", "wb") as log, Plain(home, *READY, stdout=log, stderr=log) as broker:
            at = address(broker)
            filler = disk / "filler"
            with open(filler, "wb", buffering=0) as file, pytest.raises(OSError):
                while True:
                    file.write(b"x" * 4096)
            # The rest of the log's last page still takes some lines.
            make_it_talk(broker, 10_000)
            filler.unlink()
            make_it_talk(broker, 1)
            said = lambda: (disk / "log").read_text()  # noqa: E731
            wait_until("the loss", lambda: "log lines were lost" in said())
            lost = [json.loads(line) for line in said().splitlines() if "were lost" in line]
            assert sum(line["fields"]["lines"] for line in lost) >= 1, lost
            works(broker, at)
    finally:
        subprocess.run(["umount", disk], check=True)


def test_records_are_written_whether_the_reports_are_read_or_not(broker):
    lines = "".join(f"{number}\n" for number in range(5000))
    for target, code in (("| true", 0), (">/dev/full", 1)):
        topic = f"t{code}"
        command = ["sh", "-c", f'"$0" produce {topic} -b {broker.address} {target}; exit $?', binary()]
        if target == "| true":
            command = ["bash", "-c", f'set -o pipefail; "$0" produce {topic} -b {broker.address} {target}', binary()]
        done = subprocess.run(command, input=lines, capture_output=True, text=True, timeout=60)
        assert done.returncode == code, done.stderr
        assert broker.cli("consume", topic, "-o", "start", "--exit").stdout == lines
    assert "No space left on device" in done.stderr and "fix: the requested work was completed" in done.stderr


def test_a_reader_that_has_enough_is_no_failure_but_a_verdict_stays_one(broker):
    def through(reader, *args):
        command = ["bash", "-c", f'set -o pipefail; "$0" "$@" | {reader}', binary(), *args]
        return subprocess.run(command, capture_output=True, text=True, timeout=60)

    assert broker.cli("produce", "t", *map(str, range(3000))).returncode == 0
    read = through("head -n 1", "consume", "t", "-o", "start", "--exit", "-b", broker.address)
    assert (read.returncode, read.stdout, read.stderr) == (0, "0\n", "")
    assert through("true", "topic", "create", "t", "-b", broker.address).returncode == 1, "it exists"
    broker.stop()
    for manifest in broker.data.glob("core-0/manifest.*"):
        manifest.unlink()
    damaged = through("true", "check", str(broker.data))
    assert damaged.returncode == 1 and "data are damaged" in damaged.stderr


def test_a_client_verb_without_standard_error_keeps_its_exit_code(broker):
    for closed in ("2>&-", "2>/dev/full"):
        command = ["sh", "-c", f'"$0" topic describe nothing -b {broker.address} {closed}', binary()]
        assert subprocess.run(command, timeout=60).returncode == 3
