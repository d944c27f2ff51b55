"""Admission: TLS and logins, with the clients' own implementations of both."""

import re
import stat
import subprocess

import pytest
from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient

import clients
from broker import Broker, binary, wait_until

MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]


@pytest.fixture(scope="module")
def certificates(tmp_path_factory):
    """The files of `rapidmq certs dev`."""
    folder = tmp_path_factory.mktemp("tls") / "certs"
    subprocess.run([binary(), "certs", "dev", folder], check=True, capture_output=True)
    return folder


@pytest.fixture(scope="module")
def guarded(tmp_path_factory, certificates):
    """A broker that speaks TLS and wants logins."""
    flags = ["--tls-certificate", certificates / "broker.pem", "--login"]
    with Broker(tmp_path_factory.mktemp("guarded") / "data", flags=map(str, flags)) as broker:
        yield broker


def access(certificates, broker, mechanism, user="admin", password=None):
    """Settings of librdkafka."""
    password = password or (broker.data / "admin-password").read_text().strip()
    return {"bootstrap.servers": broker.address, "security.protocol": "SASL_SSL", "sasl.mechanism": mechanism,
            "sasl.username": user, "sasl.password": password, "ssl.ca.location": str(certificates / "authority.pem")}


def exchange(settings, value):
    """Writes a record and reads it."""
    producer = Producer(settings)
    producer.produce("letters", value, partition=0)
    assert producer.flush(30) == 0
    consumer = Consumer({**settings, "group.id": f"readers-{value}", "auto.offset.reset": "earliest"})
    consumer.subscribe(["letters"])
    seen = []
    wait_until(f"{value} is read", lambda: (m := consumer.poll(1)) and seen.append(m.value()) or value in seen)
    consumer.close()


def refusal(settings):
    """librdkafka's error for a broker that does not let it in."""
    errors = []
    client = AdminClient({**settings, "error_cb": errors.append, "reconnect.backoff.ms": 1000})
    with pytest.raises(KafkaException):
        client.list_topics(timeout=2)
    client.poll(0)
    return " ".join(map(str, errors))


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_librdkafka_logs_in_and_works(certificates, guarded, mechanism):
    exchange(access(certificates, guarded, mechanism), mechanism.encode())


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_java_makes_a_user_who_logs_in_and_works(certificates, guarded, tmp_path, mechanism):
    admin = (guarded.data / "admin-password").read_text().strip()
    settings = tmp_path / "admin.properties"
    settings.write_text(
        "security.protocol=SASL_SSL\nssl.truststore.type=PEM\n"
        f"ssl.truststore.location={certificates / 'authority.pem'}\nsasl.mechanism=SCRAM-SHA-512\n"
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required "
        f'username="admin" password="{admin}";\n')
    process = clients.java("Admission", guarded.address, settings, mechanism)
    out, _ = process.communicate(timeout=120)
    assert process.returncode == 0 and out.split("\n")[:2] == ["true", f"from {mechanism}"], out


def test_kafka_python_logs_in_and_works(certificates, guarded):
    from kafka import KafkaProducer

    password = (guarded.data / "admin-password").read_text().strip()
    for mechanism in MECHANISMS:
        producer = KafkaProducer(
            bootstrap_servers=guarded.address, security_protocol="SASL_SSL", sasl_mechanism=mechanism,
            sasl_plain_username="admin", sasl_plain_password=password, ssl_cafile=str(certificates / "authority.pem"))
        assert producer.send("letters", b"python", partition=0).get(timeout=30).partition == 0
        producer.close()


@pytest.mark.parametrize("mechanism", MECHANISMS)
def test_a_wrong_password_and_an_unknown_user_look_the_same(certificates, tmp_path, mechanism):
    # The guesses would slow admin's logins down on a broker that other tests use.
    with Broker(tmp_path / "data", flags=["--tls-certificate", str(certificates / "broker.pem"), "--login"]) as broker:
        for user in ["admin", "nobody"]:
            told = refusal(access(certificates, broker, mechanism, user, "guess"))
            assert "wrong user or password" in told, told


def test_whoever_does_not_log_in_or_speaks_no_tls_learns_why(certificates, guarded):
    plain = {"bootstrap.servers": guarded.address}
    refusal({**plain, "security.protocol": "SSL", "ssl.ca.location": str(certificates / "authority.pem")})
    refusal(plain)
    for reason in ("the client does not log in", "the client does not speak TLS"):
        wait_until(reason, lambda: reason in guarded.log())


def test_the_command_line_logs_in_and_keeps_users(certificates, guarded, tmp_path):
    authority = ["--authority", str(certificates / "authority.pem")]
    admin = [*authority, "--as", "admin", "--password-file", str(guarded.data / "admin-password")]
    assert stat.S_IMODE((guarded.data / "admin-password").stat().st_mode) == 0o600
    made = guarded.cli("user", "create", "bert", *admin)
    assert made.returncode == 0, made.stderr
    secret = tmp_path / "bert"
    secret.write_text(made.stdout)
    bert = [*authority, "--as", "bert", "--password-file", str(secret)]
    assert guarded.cli("role", "grant", "admin", "--to", "bert", "--topics", "letters", *admin).returncode == 0
    assert guarded.cli("produce", "letters", "hello", *bert).returncode == 0
    assert re.search(r"bert +SCRAM-SHA-256 SCRAM-SHA-512", guarded.cli("user", "list", *admin).stdout)
    secret.write_text("another\n")
    assert guarded.cli("user", "create", "bert", "--new-password-file", str(secret), *admin).returncode == 0
    assert guarded.cli("topic", "list", *bert).returncode == 0
    assert guarded.cli("user", "delete", "bert", *admin).returncode == 0
    refused = guarded.cli("topic", "list", *bert)
    assert refused.returncode != 0 and "SASL_AUTHENTICATION_FAILED" in refused.stderr and "fix:" in refused.stderr
    missing = guarded.cli("user", "delete", "bert", *admin)
    assert missing.returncode == 3 and "RESOURCE_NOT_FOUND" in missing.stderr, missing.stderr
    for without in [[], authority]:
        lost = guarded.cli("topic", "list", *without)
        assert lost.returncode != 0 and "--authority" in lost.stderr + "".join(without) and "fix:" in lost.stderr


def test_every_client_verb_gets_in_or_says_that_it_cannot(certificates, guarded, tmp_path):
    authority = ["--authority", str(certificates / "authority.pem")]
    admin = [*authority, "--as", "admin", "--password-file", str(guarded.data / "admin-password")]
    cat = subprocess.run([binary(), "cat", "-b", guarded.address, "-L", *admin], capture_output=True, text=True, timeout=60)
    assert cat.returncode == 0 and guarded.address in cat.stdout, cat.stderr
    refused = {
        ("topic", "list", *authority, *admin[-2:]): "--as NAME",
        ("topic", "list", *authority, "--as", "admin"): "--password-file FILE",
        ("topic", "list", "--identity", str(certificates / "client.pem")): "--authority FILE",
    }
    for words, said in refused.items():
        done = guarded.cli(*words)
        assert done.returncode == 2 and said in done.stderr, (words, done.stderr)


def test_users_survive_a_kill_and_the_first_password_stays(tmp_path):
    with Broker(tmp_path / "data", flags=["--login"]) as broker:
        secret = broker.data / "admin-password"
        password = secret.read_text()
        admin = ["--as", "admin", "--password-file", str(secret)]
        assert broker.cli("user", "create", "carla", *admin).returncode == 0
        broker.kill()
        broker.start()
        assert secret.read_text() == password
        assert "carla" in broker.cli("user", "list", *admin).stdout
        settings = {"bootstrap.servers": broker.address, "security.protocol": "SASL_PLAINTEXT",
                    "sasl.username": "admin", "sasl.password": password.strip()}
        exchange({**settings, "sasl.mechanism": "SCRAM-SHA-256"}, b"clear")
        # A password must not travel unencrypted.
        refusal({**settings, "sasl.mechanism": "PLAIN"})
        wait_until("the reason is logged", lambda: "a mechanism that this listener does not offer" in broker.log())


def test_clients_without_a_certificate_stay_out_where_one_is_wanted(certificates, tmp_path):
    flags = ["--tls-certificate", certificates / "broker.pem", "--set",
             f"tls.client-authority={certificates / 'authority.pem'}", "--set", "super-users=CN=client"]
    with Broker(tmp_path / "data", flags=map(str, flags)) as broker:
        known = dict(line.split("=", 1) for line in (certificates / "librdkafka.conf").read_text().splitlines())
        exchange({"bootstrap.servers": broker.address, **known}, b"certified")
        refusal({"bootstrap.servers": broker.address, "security.protocol": "ssl",
                 "ssl.ca.location": str(certificates / "authority.pem")})
        authority = ["--authority", str(certificates / "authority.pem")]
        shown = broker.cli("topic", "list", *authority, "--identity", str(certificates / "client.pem"))
        assert shown.returncode == 0, shown.stderr
        assert broker.cli("topic", "list", *authority).returncode != 0


def test_a_broker_does_not_start_with_files_that_are_no_certificates(certificates, tmp_path):
    wrong = tmp_path / "wrong.pem"
    wrong.write_text("hello")
    cases = {
        "tls.certificate=/nowhere.pem": "cannot be read",
        f"tls.certificate={wrong}": "cannot speak TLS with",
        f"tls.certificate={certificates / 'authority.pem'}": "cannot speak TLS with",
        f"tls.key={certificates / 'broker.pem'}": "is set without tls.certificate",
    }
    for setting, said in cases.items():
        started = subprocess.run(
            [binary(), "serve", "--data-dir", str(tmp_path / "data"), "--kafka-listen", "127.0.0.1:0", "--set", setting],
            capture_output=True, text=True, timeout=30)
        assert started.returncode == 2 and said in started.stderr, (setting, started.stderr)
