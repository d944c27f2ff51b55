"""The wizard on a real terminal, and the brokers that its files start."""

import os
import shlex
import subprocess
import sys
import tomllib

import pytest

from broker import binary, wait_until
from cloud import PUBLIC, metadata
from network import Network
from plain import Plain, refused
from secured import Secured
from test_welcome import Terminal

# Without -c, root would configure a package that is installed on this machine.
INIT = ["init", "-c", "rapidmq.toml", "--set", "storage.ballast=0", "--set", "cores=1"]
OWN = "10.8.0.5"


class Wizard(Terminal):
    def __init__(self, home, network, *flags):
        super().__init__(*network.inside("setsid", "--ctty", "env", "--default-signal", binary(), *INIT, *flags),
                         cwd=home, env={**os.environ, "HOME": str(home)})
        self.seen = 0

    def answer(self, label, typed="", end="\n"):
        """Types at the next prompt, which must have this label. Returns the text since the last answer."""
        def has_prompt():
            lines = self.lines()
            assert self.process.poll() is None, lines
            return self.received[self.seen:].endswith(b"]: ")

        wait_until(label, has_prompt, 120)
        text, self.seen = self.received[self.seen:].decode(), len(self.received)
        assert label in text.splitlines()[-1], text
        os.write(self.master, (typed + end).encode())
        return text

    def finish(self):
        """The exit code, and the commands that it printed."""
        wait_until("the end", lambda: self.lines() and self.process.poll() is not None, 120)
        return self.process.returncode, [shlex.split(line)[1:] for line in self.lines() if binary() in line]


@pytest.fixture
def network():
    with Network() as made:
        made.add_interface("eth0", f"{OWN}/24")
        yield made


@pytest.fixture
def home(tmp_path):
    folder = tmp_path / "Anna's home"
    folder.mkdir()
    return folder


@pytest.fixture
def init(home, network):
    def run(*flags, code=0):
        done = subprocess.run(network.inside(binary(), *INIT, *flags), cwd=home, input="", capture_output=True, text=True, timeout=120)
        assert done.returncode == code, done.stderr
        return done

    return run


def written(home):
    return tomllib.loads((home / "rapidmq.toml").read_text())


def kcat(network, address, *flags):
    command = network.inside("kcat", "-b", f"{address}:9092", *flags, "-C", "-t", "hello", "-c", "1", "-m", "30")
    return subprocess.check_output(command, text=True, timeout=60)


@pytest.mark.parametrize("mode, questions", [
    ("", ["HTTP"]),
    ("insecure", ["Advertised", "HTTP"]),
    ("password", ["Advertised", "HTTP", "Certificate"]),
    ("certificate", ["Advertised", "HTTP", "Certificate", "Administrator"]),
])
def test_the_wizards_file_and_commands_work_in_every_mode(tmp_path, home, network, mode, questions):
    with Wizard(home, network) as wizard:
        assert f"address {OWN}" in wizard.answer("Data directory")
        assert "GiB free" in wizard.answer("Security", mode)
        for label in ["Kafka", *questions, "Durability", "Write"]:
            wizard.answer(label)
        code, (serve, produce, consume) = wizard.finish()
        console = next(line.split()[-1] for line in wizard.lines() if "console is at" in line)
    assert code == 0
    with Plain(tmp_path, *serve, network=network) as broker:
        assert broker.serves() == ("0.0.0.0:9092" if mode else "127.0.0.1:9092")
        assert broker.cli(*produce).returncode == 0
        assert broker.cli(*consume).stdout == "it works\n"
        flags, trust, authority = [], [], home / "certs/authority.pem"
        if mode == "password":
            flags = ["-F", home / "certs/kcat.conf", "-X", "sasl.password=" + (home / "rapidmq-data/admin-password").read_text().strip()]
        elif mode == "certificate":
            flags = ["-F", home / "certs/librdkafka.conf"]
        assert kcat(network, OWN if mode else "127.0.0.1", *flags) == "it works\n"
        if flags:
            trust = ["--cacert", authority]
            assert broker.cli("produce", "hello", "from a stranger", "--authority", authority).returncode != 0
        subprocess.run(network.inside("curl", "--noproxy", "*", "-fsSo", "/dev/null", *trust, console), check=True, timeout=60)


def test_a_bad_answer_is_explained_and_asked_again(home, network):
    with Wizard(home, network) as wizard:
        for label, wrong, explanation, right in [
            ("Data directory", "/proc/data", "cannot be used", '~/"data"'),
            ("Security", "insecrue", "did you mean `insecure`?", "insecure"),
            ("Kafka", "10.9.9.9:9092", "no interface", "0.0.0.0:7000"),
            ("Advertised", "0.0.0.0", "kafka-advertise", ""),
            ("HTTP", "127.0.0.1:7000", "port of kafka-listen", "off"),
            ("Durability", "memroy", "did you mean `memory`?", "memory"),
            ("Write", "perhaps", "yes or no", "y"),
        ]:
            wizard.answer(label, wrong)
            assert explanation in wizard.answer(label, right)
        code, (serve, produce, _) = wizard.finish()
    assert code == 0 and written(home)["data-dir"] == f'{home}/"data"'
    with Plain(home, *serve, network=network) as broker:
        broker.serves()
        assert broker.cli(*produce).returncode == 0
        script = ("from confluent_kafka.admin import *; admin = AdminClient({'bootstrap.servers': '127.0.0.1:7000'});"
                  "[found] = admin.describe_configs([ConfigResource('topic', 'hello')]).values();"
                  "assert found.result()['rapidmq.durability'].value == 'memory'")
        subprocess.run(network.inside(sys.executable, "-c", script), check=True, timeout=60)


@pytest.mark.parametrize("keys, code", [("no\n", 1), ("\x04", 1), ("\x03", -2)], ids=["no", "Ctrl-D", "Ctrl-C"])
def test_flags_skip_their_questions_and_giving_up_leaves_nothing(home, network, keys, code):
    flags = ("--data-dir d --security certificate --kafka-listen 0.0.0.0:7000 --kafka-advertise mq.example --http-listen off "
             "--tls c --admin CN=anna --durability disk")
    with Wizard(home, network, *flags.split()) as wizard:
        wizard.answer("Write", keys, end="")
        assert wizard.finish() == (code, [])
    assert not list(home.iterdir())


@pytest.mark.parametrize("flags, explanation", [
    ("", "add --yes"),
    ("-y --security pasword", "similar value exists: 'password'"),
    ("-y --security local --kafka-listen 0.0.0.0:9092", "other machines would reach it"),
    ("-y --security local --tls certs", "no effect"),
    ("-y --security password --set login=false", "a question of init"),
    ("-y --security password --set login.mechanisms=scram-sha512", "did you mean `SCRAM-SHA-512`?"),
])
def test_bad_flags_leave_nothing(home, init, flags, explanation):
    assert explanation in init(*flags.split(), code=2).stderr
    assert not list(home.iterdir())


def test_a_second_run_needs_consent_and_keeps_answers_certificates_and_the_old_file(home, init):
    flags = ["-y", "--data-dir", "mine", "--kafka-listen", f"{OWN}:7000", "--set", "rack=a"]
    text = init(*flags, "--dry-run").stdout
    assert not list(home.iterdir())
    init(*flags)
    key = (home / "certs/broker.pem").read_text()
    assert "--force" in init("-y", code=2).stderr
    assert "not valid for mq.example" in init("-y", "--force", "--kafka-advertise", "mq.example", code=2).stderr
    assert "the old file sets rack" in init("-y", "--force").stderr
    assert {**written(home), "rack": "a"} == tomllib.loads(text)
    assert ((home / "rapidmq.toml.old-1").read_text(), (home / "certs/broker.pem").read_text()) == (text, key)


def test_a_broken_file_still_gives_its_data_directory(home, init):
    (home / "rapidmq.toml").write_text('data-dir = "mine"\n[storage]\ncache-memory = 1GiB\n')
    init("-y", "--force")
    assert written(home)["data-dir"] == str(home / "mine")


def test_taken_ports_are_not_proposed(tmp_path, home, network, init):
    with Plain(tmp_path, "dev", "--data-dir", "other", network=network) as other:
        other.serves()
        init("-y")
    assert [written(home)[key] for key in ("kafka-listen", "http-listen")] == ["127.0.0.1:9093", "127.0.0.1:9495"]


def test_the_certificate_covers_the_public_address_of_a_cloud(home, network, init):
    with metadata(network.inside, "aws"):
        init("-y", "--security", "certificate", "--kafka-advertise", "public", "--advertise-source", "aws")
        with Plain(home, "serve", "-c", "rapidmq.toml", network=network) as broker:
            broker.serves()
            access = ["-b", f"{PUBLIC}:9092", "--authority", "certs/authority.pem", "--identity", "certs/client.pem"]
            assert broker.cli("produce", "hello", "x", *access).returncode == 0


def test_a_bad_value_is_refused_alike_in_file_variable_and_flag(home):
    (home / "bad.toml").write_text('busy-poll = "5msec"\n')
    (home / "empty.toml").touch()
    for place, words, variables in [
        ("bad.toml", "serve -c bad.toml", {}),
        ("bad.toml", "config check bad.toml", {}),
        ("RAPIDMQ_BUSY_POLL", "serve", {"RAPIDMQ_BUSY_POLL": "5msec"}),
        ("RAPIDMQ_BUSY_POLL", "config check empty.toml", {"RAPIDMQ_BUSY_POLL": "5msec"}),
        ("", "serve --busy-poll 5msec", {}),
        ("", "dev --set busy-poll=5msec", {}),
    ]:
        code, said, fix = refused(home, *words.split(), env={**os.environ, **variables})
        assert (code, fix) == (2, "did you mean `5ms`?")
        assert place in said and "busy-poll" in said and "from 0 to 1s" in said
    assert "has no value" in refused(home, "serve", "--set", "tls.certificate")[1]


def test_a_given_admin_password_counts_at_every_start_and_is_audited(tmp_path):
    given = tmp_path / "password"
    with Secured(tmp_path / "data") as broker:
        generated = broker.password_file.read_text()
        broker.flags += ["--set", f"login.admin-password-file={given}"]
        broker.password_file = given
        for password in ("first", "second\n", "second"):
            broker.stop()
            given.write_text(password)
            broker.start().admin("user", "list")
            assert "login.admin-password-file" in str(broker.audited("--action", "RESET_ADMIN"))
        for old in (generated, "first"):
            given.write_text(old)
            assert broker.run("user", "list").returncode == 4
        broker.stop()
        assert broker.log().count("the password was set from") == 2
