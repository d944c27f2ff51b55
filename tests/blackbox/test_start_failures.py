"""Starts that cannot succeed: each says its own cause, and the fix is about that cause."""

import os
import pathlib
import resource
import socket
import subprocess
import tempfile

import pytest

from broker import binary
from plain import Plain, refused

SERVE = ["serve", "--kafka-listen", "127.0.0.1:0", "--set", "storage.ballast=0"]
IS_ROOT = os.geteuid() == 0
NOBODY = {"user": 65534, "group": 65534, "extra_groups": []} if IS_ROOT else {}


@pytest.fixture
def home():
    """A folder that every user may enter and only this one may change."""
    with tempfile.TemporaryDirectory(prefix="rapidmq-start-") as above:
        os.chmod(above, 0o755)
        made = pathlib.Path(above) / "home"
        made.mkdir(mode=0o755)
        yield made


def check(home, args, code, why, fix, **run):
    """A start in `home` ends so."""
    ended, said, remedy = refused(home, *args, **run)
    assert why in said, said
    assert fix in remedy, remedy
    assert ended == code, (ended, said)


def limited(which, count):
    return {"preexec_fn": lambda: resource.setrlimit(which, (count, count))}


def test_limits_of_the_process_are_to_be_raised(home):
    check(home, SERVE, 1, "may have 40 open files", "ulimit -n", **limited(resource.RLIMIT_NOFILE, 40))


def test_a_soft_limit_that_is_too_low_is_raised_by_the_broker(home):
    def lower():
        for which, soft in ((resource.RLIMIT_MEMLOCK, 65536), (resource.RLIMIT_NOFILE, 40)):
            resource.setrlimit(which, (soft, resource.getrlimit(which)[1]))

    with Plain(home, *SERVE, preexec_fn=lower) as broker:
        broker.serves()
        assert not broker.said("io_uring is unavailable")
        broker.stop()


def test_a_path_that_cannot_be_a_data_directory_says_why(home):
    (home / "file").write_text("x")
    (home / "link").symlink_to("nowhere")
    (home / "loop").symlink_to("loop")
    for path, why, fix in [("file", "Not a directory", "there is a file"), ("file/below", "Not a directory", "there is a file"),
                           ("link", "No such file", "links to"), ("loop", "Too many levels", "without links to itself"),
                           ("", "names no directory", "--data-dir DIR")]:
        check(home, [*SERVE, "--data-dir", path], 2, why, fix)


def test_an_address_that_cannot_be_had_says_why(home):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        check(home, ["serve", "--kafka-listen", f"127.0.0.1:{port}"], 5, "Address already in use", "stop the process that has this port")
    check(home, ["serve", "--kafka-listen", "192.0.2.7:9092", "--insecure"], 2, "Cannot assign", "does not have the address")
    check(home, ["serve", "--kafka-listen", "no.such.invalid:9092"], 2, "no address is known", "0.0.0.0:9092")


def test_a_ready_file_that_cannot_be_made_is_told_before_anything_runs(home):
    check(home, [*SERVE, "--ready-file", "missing/ready"], 2, "missing/ready", "whose folder exists")
    assert not (home / "rapidmq-data" / "raft").exists()
    check(home, [*SERVE, "--ready-file", "/dev/null"], 2, "not a regular file", "--ready-file FILE")


def test_a_directory_made_for_another_broker_or_number_of_cores_says_so(home):
    with Plain(home, *SERVE, "--cores", "1") as broker:
        broker.serves()
        second = refused(home, *SERVE)
        assert second[0] == 5 and "in use" in second[1] and "stop the broker" in second[2]
        broker.stop()
    check(home, [*SERVE, "--cores", "3"], 1, "made with 1 cores", "leave --cores out")
    check(home, [*SERVE, "--set", "broker-id=7"], 1, "belongs to broker 1", "broker-id as it was")
    stray = home / "rapidmq-data" / "raft" / "notes.txt"
    stray.write_text("mine")
    check(home, SERVE, 1, "notes.txt", "move this file away")
    stray.unlink()
    for slot in ("superblock.a", "superblock.b"):
        path = home / "rapidmq-data" / slot
        data = path.read_bytes()
        path.write_bytes(data[:8] + b"\x63" + data[9:])
    check(home, SERVE, 1, "version 99", "a newer rapidmq wrote this")


def test_a_folder_without_data_is_no_damage(home):
    for path, why in ((".", "no broker ever used it"), ("missing", "No such file")):
        done = subprocess.run([binary(), "check", path], cwd=home, capture_output=True, text=True)
        assert done.returncode == 3 and why in done.stderr and "name the data directory" in done.stderr, done.stderr


@pytest.mark.skipif(not IS_ROOT, reason="becomes another user")
def test_a_user_without_the_right_is_told_what_to_give(home):
    if subprocess.run(["test", "-x", binary()], **NOBODY).returncode != 0:
        pytest.skip("other users cannot run the binary where it lies")
    check(home, SERVE, 4, "Permission denied", "chown -R USER rapidmq-data", **NOBODY)
    with Plain(home, *SERVE) as broker:
        broker.serves()
        broker.stop()
    check(home, SERVE, 4, "Permission denied", "chown -R USER rapidmq-data", **NOBODY)
    own = home / "own"
    own.mkdir()
    os.chown(own, 65534, 65534)
    low = ["serve", "--data-dir", "own", "--kafka-listen", "127.0.0.1:80"]
    check(home, low, 4, "Permission denied", "from 1024 on", **NOBODY)
    with Plain(home, *SERVE, "--data-dir", "own", **NOBODY) as broker:
        broker.serves()
        broker.stop()


@pytest.mark.skipif(not IS_ROOT, reason="mounts file systems")
def test_what_a_file_system_cannot_do_is_told_as_such(home):
    disk = home / "disk"
    disk.mkdir()

    def mount(kind, *options):
        subprocess.run(["mount", "-t", kind, *options, "none", disk], check=True)

    there = [*SERVE, "--data-dir", "disk/data"]
    mount("tmpfs", "-o", "size=64k")
    try:
        check(home, there, 5, "no space left", "free space on the device of disk/data")
        subprocess.run(["mount", "-o", "remount,ro", disk], check=True)
        check(home, there, 1, "Read-only file system", "mounted read-only")
    finally:
        subprocess.run(["umount", disk], check=True)
    mount("ramfs")  # It has no direct I/O.
    try:
        with Plain(home, *there) as broker:
            at = broker.serves()
            assert broker.cli("produce", "t", "x", "-b", at).returncode == 0
            broker.stop()
            assert len(broker.said("no direct I/O")) == 1, broker.text()
        doctor = subprocess.run([binary(), "doctor", disk], capture_output=True, text=True)
        assert doctor.returncode == 0 and "not on this file system" in doctor.stdout, doctor.stdout
    finally:
        subprocess.run(["umount", disk], check=True)
