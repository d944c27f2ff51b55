"""The choice of the I/O driver, under real seccomp filters and limits."""

import errno
import json
import os
import pathlib
import resource
import signal
import subprocess

import pytest

from broker import binary, wait_until
from plain import Plain, refused
from seccomp import ENTER, EPOLL_PWAIT2, IO_URING, KILL, PWRITEV2, REGISTER, fail, filtered
from test_http import ask
from test_start_failures import limited

SERVE = ["serve", "--kafka-listen", "127.0.0.1:0", "--cores", "2", "--ready-file", "ready", "--set", "storage.ballast=0"]
FALLBACK = "io_uring is unavailable"
PROFILE = "seccomp=deploy/container/seccomp.json"
REFUSALS = {
    "docker": (filtered(fail(errno.EPERM), [*IO_URING, EPOLL_PWAIT2]), "not permitted", PROFILE, 4),
    "only enter": (filtered(fail(errno.EPERM), [ENTER]), "not permitted", PROFILE, 4),
    "only register": (filtered(fail(errno.EPERM), [REGISTER]), "not permitted", "sysctl kernel.io_uring_disabled=0", 4),
    "old kernel": (filtered(fail(errno.ENOSYS), [*IO_URING, EPOLL_PWAIT2, PWRITEV2]), "not implemented", "Linux 5.15", 1),
    "memlock used up": (filtered(fail(errno.ENOMEM)), "allocate memory", "ulimit -l", 1),
    "memlock too low": (limited(resource.RLIMIT_MEMLOCK, 65536), "may lock 65536 bytes", "ulimit -l", 1),
}


def serve(driver):
    return [*SERVE, "--set", f"io.driver={driver}"]


def reported_driver(broker):
    """The driver on which the log, the metrics, the broker's doctor and the kernel agree."""
    broker.serves()
    driver = broker.said("serving")[0]["driver"]
    ready = broker.home / "ready"
    wait_until("the ready file", ready.exists)
    http = json.loads(ready.read_text())["http"]
    assert f'rapidmq_io_driver_info{{driver="{driver}"}} 1' in ask(http, "/metrics")[2]
    assert f"driver {driver}" in ask(http, "/v1/doctor")[2]
    maps = pathlib.Path(f"/proc/{broker.process.pid}/maps").read_text()
    assert ("[io_uring]" in maps) == (driver == "io-uring")
    return driver


def run(broker, *words, **sandbox):
    done = broker.cli(*words, "-b", broker.serves(), **sandbox)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_broker_takes_io_uring_unless_the_environment_names_a_driver(tmp_path):
    with Plain(tmp_path, *SERVE) as broker:
        assert reported_driver(broker) == os.environ.get("RAPIDMQ_IO__DRIVER", "io-uring")
        assert not broker.said(FALLBACK)
        broker.stop()


@pytest.mark.parametrize("refusal", REFUSALS)
def test_a_refusal_of_io_uring_leads_to_epoll_and_names_its_remedy(tmp_path, refusal):
    sandbox, why, fix, _ = REFUSALS[refusal]
    with Plain(tmp_path, *serve("auto"), **sandbox) as broker:
        assert reported_driver(broker) == "epoll"
        (warning,) = broker.said(FALLBACK)
        assert why in warning["why"] and fix in warning["fix"]
        run(broker, "produce", "t", "kept")
        broker.kill()
    with Plain(tmp_path, *serve("auto"), **sandbox) as broker:
        assert run(broker, "consume", "t", "-o", "start", "-n", 1) == "kept\n"
        broker.stop()
    doctor = broker.cli("doctor", **sandbox)
    assert doctor.returncode == 0 and all(part in doctor.stdout for part in (why, fix, "driver epoll")), doctor.stdout


@pytest.mark.parametrize("refusal", REFUSALS)
def test_a_broker_that_must_have_io_uring_does_not_fall_back(tmp_path, refusal):
    sandbox, why, fix, code = REFUSALS[refusal]
    ended, said, remedy = refused(tmp_path, *serve("io-uring"), **sandbox)
    assert ended == code and why in said, said
    assert fix in remedy and "io.driver = auto" in remedy and "restore" not in remedy, remedy


def test_epoll_and_the_tools_never_call_io_uring(tmp_path):
    deadly = filtered(KILL)
    assert subprocess.run([binary(), *serve("io-uring")], cwd=tmp_path, timeout=60, **deadly).returncode == -signal.SIGSYS
    with Plain(tmp_path, *serve("epoll"), **deadly) as broker:
        assert reported_driver(broker) == "epoll" and not broker.said(FALLBACK)
        # The file thread opens its own ring for many new files at once.
        run(broker, "bench", "produce", "-p", 64, "-d", "300ms", "--warmup", "100ms", **deadly)
        broker.stop()
    assert broker.cli("check", "rapidmq-data", **deadly).returncode == 0


def test_the_drivers_recover_each_others_data(tmp_path):
    written = []
    for driver in ("io-uring", "epoll", "io-uring"):
        with Plain(tmp_path, *serve(driver)) as broker:
            run(broker, "produce", "t", driver)
            written.append(driver)
            assert sorted(run(broker, "consume", "t", "-o", "start", "-n", len(written)).split()) == sorted(written)
            broker.kill()


@pytest.mark.parametrize("driver", ["io-uring", "epoll"])
def test_a_broker_that_was_suspended_serves_on(tmp_path, driver):
    with Plain(tmp_path, *serve(driver)) as broker:
        run(broker, "produce", "before", "x")
        broker.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, broker.process.pid, os.WSTOPPED)
        broker.process.send_signal(signal.SIGCONT)
        run(broker, "produce", "after", "x")
        broker.stop()


@pytest.mark.parametrize("refusal", ["docker", "old kernel"])
def test_bench_runs_where_the_broker_runs(tmp_path, refusal):
    sandbox = REFUSALS[refusal][0]
    with Plain(tmp_path, *serve("auto"), **sandbox) as broker:
        run(broker, "bench", "produce", "-t", "t", "-c", 2, "-d", "300ms", "--warmup", "100ms", **sandbox)
        broker.stop()
