"""The commands of README.md and those in the running text of docs/ work with every default. test_book.py runs the blocks of docs/."""

import os
import shlex
import subprocess
import sys

import pytest

from broker import ROOT, binary, wait_until
from documents import brief, commands
from network import Network
from plain import Plain

BROKERS = ("serve", "dev")
COMMANDS = [words for _, words in commands()]
STARTS = [words for words in COMMANDS if words[1] in BROKERS]
OTHERS = [words for words in COMMANDS if words[1] not in BROKERS]


# Leaves a transaction open, for the documents that speak of one.
TRANSACTION = """
from confluent_kafka import Producer
producer = Producer({"bootstrap.servers": "127.0.0.1:9092", "transactional.id": "payments"})
producer.init_transactions(30)
producer.begin_transaction()
producer.produce("hello", b"left open")
producer.flush(30)
"""


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    """A broker as `rapidmq serve` starts it, and the folder it was started in."""
    home = tmp_path_factory.mktemp("served")
    with Network() as network, Plain(home, "serve", network=network) as broker:
        assert broker.serves() == "127.0.0.1:9092"
        subprocess.run(network.inside(sys.executable, "-c", TRANSACTION), check=True, timeout=60)
        yield broker


def access(words):
    """The settings that a command needs for such a broker, and the files it was started with."""
    if "--login" not in words:
        return []
    return ["--authority", "certs/authority.pem", "--as", "admin", "--password-file", "rapidmq-data/admin-password"]


@pytest.fixture(scope="module")
def guarded(tmp_path_factory):
    """A broker with TLS and logins, as the documents start it."""
    home = tmp_path_factory.mktemp("guarded")
    subprocess.run([binary(), "certs", "dev"], cwd=home, check=True, capture_output=True)
    start = next(words for words in STARTS if "--login" in words)
    with Network() as network, Plain(home, *start[1:], network=network) as broker:
        broker.serves()
        wait_until("the audit log is signed", lambda: broker.cli("audit", "head", *access(start)).returncode == 0)
        yield broker


def test_the_documents_have_commands_of_every_kind():
    verbs = {words[1] for words in COMMANDS if words[0] == "rapidmq"}
    assert verbs >= {"serve", "dev", "produce", "consume", "check", "doctor", "topic", "bench", "config"}


@pytest.mark.parametrize("words", STARTS, ids=shlex.join)
def test_a_documented_start_works_again_after_a_stop_and_after_a_kill(tmp_path, words):
    (tmp_path / "home").mkdir()
    if "rapidmq.toml" in words:
        (tmp_path / "home" / "rapidmq.toml").write_text("[topic]\nnum-partitions = 1\n")
    if {"--tls", "--tls-certificate"} & set(words):
        subprocess.run([binary(), "certs", "dev"], cwd=tmp_path / "home", check=True, capture_output=True)
    with Network() as network:
        for end in (Plain.stop, Plain.kill, Plain.stop):
            with Plain(tmp_path / "home", *words[1:], network=network) as broker:
                assert broker.serves().endswith(":9092")
                assert broker.cli("produce", "t", "x", *access(words)).returncode == 0
                end(broker)


@pytest.mark.parametrize("words", OTHERS, ids=shlex.join)
def test_a_documented_command_works_beside_a_broker(request, words):
    if words[1] in ("acl", "role", "audit") and len(words) > 2 and "--authority" not in words:
        words = words + access(["--login"])  # Their pages speak of a context that has these.
    is_guarded = "--authority" in words or words[1:3] == ["certs", "reload"]
    running = request.getfixturevalue("guarded" if is_guarded else "running")
    assert running.cli("produce", "hello", "one", "two", *access(["--login"] if is_guarded else [])).returncode == 0
    program, *args = brief(words) if words[1] == "bench" and len(words) > 2 else words
    program = binary() if program == "rapidmq" else program

    if args == ["init"]:
        args += ["--yes", "--dry-run"]  # test_init.py answers its questions.
    if program == "curl" and "-i" not in args:
        args += ["--fail", "--silent"]  # An example with -i shows an error.

    def run(*args):
        command = running.network.inside(program, *args)
        home = {**os.environ, "HOME": str(running.home), "XDG_CONFIG_HOME": ""}
        home.pop("RAPIDMQ_HTTP_LISTEN", None)  # The broker in this network has the default port.
        return subprocess.run(command, cwd=running.home, env=home, capture_output=True, text=True, timeout=120)

    done = run(*args)
    if "required arguments were not provided" in done.stderr or "\nCommands:\n" in done.stderr:
        done = run(*args, "--help")  # A verb that is only spoken of.
    elif args[0] == "check" or args[:2] == ["cluster", "recover"]:
        remedy = "fix: stop the broker" if args[0] == "check" else "fix: stop every survivor"
        assert done.returncode == 5 and remedy in done.stderr
        return
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_verb_explains_itself():
    def verbs(*path):
        done = subprocess.run([binary(), *path, "--help"], capture_output=True, text=True, check=True)
        _, _, rest = done.stdout.partition("Commands:\n")
        listed = rest.partition("\n\n")[0]
        names = [line.split()[0] for line in listed.splitlines() if line.startswith("  ") and line[2] != " "]
        return [path] + [found for name in names if name != "help" for found in verbs(*path, name)]

    assert len(verbs()) > 20


def test_the_quickstart_does_what_it_says(tmp_path):
    (tmp_path / "release").mkdir()
    (tmp_path / "release" / "rapidmq").symlink_to(binary())
    # It would build the program that is tested here already.
    (tmp_path / "cargo").write_text("#!/bin/sh\n")
    (tmp_path / "cargo").chmod(0o755)
    environment = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}", "CARGO_TARGET_DIR": str(tmp_path)}
    done = subprocess.run([ROOT / "scripts" / "quickstart"], env=environment, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0 and "done: 3 records written" in done.stdout, done.stdout + done.stderr
