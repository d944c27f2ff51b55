"""Listeners, client certificates, reloads and the limits before login, against OpenSSL and librdkafka."""

import contextlib
import json
import re
import select
import signal
import socket
import ssl
import struct
import subprocess

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from cryptography.hazmat.primitives.asymmetric import rsa

from broker import Broker, binary, wait_until
from network import Network
from pki import Encoding, Issued, put
from plain import Plain
from wire import Wire, text

VERSIONS = [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3]


def run(*words, **options):
    return subprocess.run([binary(), *map(str, words)], capture_output=True, text=True, timeout=60, **options)


def sets(*pairs):
    return [word for pair in pairs for word in ("--set", pair)]


def is_served(wire):
    """Whether ApiVersions is answered."""
    try:
        wire.send(18, 0, 7)
        return wire.receive()[0] == 7
    except (ssl.SSLError, ConnectionError, AssertionError):
        return False


def serial(wire):
    return int(wire.socket.getpeercert()["serialNumber"], 16)


class Site(Broker):
    """A broker with an authority of its own. With `mutual` certificates are logins, and `root` may do everything."""

    def __init__(self, home, *settings, mutual=False):
        self.home, self.authority = home, Issued("CN=authority")
        self.trust = put(home / "authority.pem", self.authority.public)
        put(home / "broker.pem", self.issue("CN=broker").pem)
        if mutual:
            settings += (f"tls.client-authority={self.trust}", f"tls.crl={put(home / 'crl', self.authority.revocations())}",
                         r"ssl.principal.mapping.rules=RULE:CN=([^,]+),OU=apps/$1/L,san:uri:spiffe:\/\/shop\/(.+)/$1/",
                         "super-users=root")
        super().__init__(home / "data", 1, ["--tls", str(home), "--kafka-advertise", "localhost", *sets(*settings)])
        self.root = self.issue("CN=Root,OU=apps").pem

    def issue(self, subject, **options):
        return Issued(subject, self.authority, **options)

    @property
    def named(self):
        return self.address.replace("127.0.0.1", "localhost")

    def context(self, pem=None, version=VERSIONS[1]):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.trust)
        context.maximum_version = version
        if pem:
            context.load_cert_chain(put(self.home / "client.pem", pem))
        return context

    def connect(self, context=None, session=None, raw=None):
        """The handshake happens with the first request."""
        return Wire.over((context or self.context()).wrap_socket(
            raw or Wire(self.address).socket, server_hostname="localhost", session=session, do_handshake_on_connect=False))

    def served_serial(self):
        with contextlib.closing(self.connect(self.context(self.root))) as wire:
            assert is_served(wire)
            return serial(wire)

    def verb(self, pem, *words):
        return run(*words, "-b", self.named, "--authority", self.trust, "--identity", put(self.home / "cli.pem", pem))

    def reload(self):
        return run("certs", "reload", "--data-dir", self.data)

    def says(self, words):
        wait_until(f"the log says {words}", lambda: words in self.log())

    def audits(self, *words):
        def is_there():
            lines = self.verb(self.root, "audit", "export").stdout.splitlines()
            return any(all(word in line for word in words) for line in lines)
        wait_until(f"the audit log has {words}", is_there)


def test_an_open_address_is_refused_with_commands_that_work(tmp_path):
    start = ["serve", "--kafka-listen", "0.0.0.0:9092", *sets("storage.ballast=0")]
    with Network() as network:
        network.add_interface("lan", "10.7.0.5/24")

        def shell(line):
            line = re.sub(r"^\s*rapidmq", binary(), line)
            return subprocess.run(network.inside("sh", "-c", line), cwd=tmp_path, capture_output=True, text=True, timeout=60)

        refused = shell(" ".join(["rapidmq", *start]))
        assert refused.returncode == 2 and "--insecure" in refused.stderr and not list(tmp_path.iterdir())
        make, flags = re.findall("`(.*?)`", refused.stderr.partition("fix:")[2])
        hints = re.findall(r"(?m)^  ((?:rapidmq topic|echo|kcat) .*)", shell(make).stdout)
        assert len(hints) == 3
        with Plain(tmp_path, *start, *flags.split(), network=network) as broker:
            broker.serves()
            for line in [*hints, "echo x | kcat -F certs/kcat.conf -b 10.7.0.5:9092 -P -t t"]:
                assert (done := shell(line)).returncode == 0, done


def test_insecure_shows_in_the_log_the_metrics_and_the_audit_log(tmp_path):
    flags = ["--kafka-listen", "0.0.0.0:9092", "--http-listen", "127.0.0.1:9494", "--login", "--insecure", *sets("storage.ballast=0")]
    with Network() as network, Plain(tmp_path, "serve", *flags, network=network) as broker:
        broker.serves()
        secret = tmp_path / "rapidmq-data" / "admin-password"
        assert broker.said("INSECURE")
        scrape = network.inside("curl", "-s", "-u", f"admin:{secret.read_text().strip()}", "http://127.0.0.1:9494/metrics")
        assert "\nrapidmq_insecure_listeners 1\n" in subprocess.check_output(scrape, text=True)
        wait_until("the event", lambda: "INSECURE" in broker.cli("audit", "export", "--as", "admin", "--password-file", str(secret)).stdout)


def test_clients_are_told_the_listener_they_came_by_and_get_its_rights(tmp_path):
    inner = ["listener.inner.address=127.0.0.2:0", "listener.inner.tls=false"]
    with Site(tmp_path, *inner, mutual=True) as site:
        address = json.loads((tmp_path / "data.ready").read_text())["listeners"]["inner"]
        assert site.verb(site.root, "produce", "t", "x").returncode == 0
        assert run("produce", "t", "x", "-b", address).returncode == 4
        assert site.verb(site.root, "role", "grant", "admin", "--to", "ANONYMOUS").returncode == 0
        assert run("produce", "t", "x", "-b", address).returncode == 0
        for wire, told in [(Wire(address), address), (site.connect(site.context(site.root)), site.named)]:
            host, port = told.split(":")
            # Metadata, FindCoordinator, DescribeCluster.
            for key, body in [(3, bytes(4)), (10, text(b"g")), (60, bytes(3))]:
                wait_until(f"API {key} names {told}",
                           lambda: wire.send(key, 0, 1, body) or host.encode() + struct.pack(">i", int(port)) in wire.receive()[1])
        assert "leave --authority out" in run("topic", "list", "-b", address, "--authority", site.trust).stderr
        site.says("a TLS hello arrived on a plaintext listener")
        assert "--authority FILE" in site.cli("topic", "list").stderr
        site.says("the client does not speak TLS")


OFFERS = {
    "1.3": [f"-tls1_3 -ciphersuites TLS_{suite} -groups {group}" for group in ("X25519", "P-256", "P-384", "X448:X25519")
            for suite in ("AES_128_GCM_SHA256", "AES_256_GCM_SHA384", "CHACHA20_POLY1305_SHA256")],
    "1.2": [f"-tls1_2 -cipher ECDHE-ECDSA-{suite}" for suite in ("AES128-GCM-SHA256", "AES256-GCM-SHA384", "CHACHA20-POLY1305")],
    "weak": ["-tls1 -cipher ALL@SECLEVEL=0", "-tls1_1 -cipher ALL@SECLEVEL=0", "-tls1_2 -cipher ECDHE-ECDSA-AES128-SHA256",
             "-tls1_2 -cipher eNULL:aNULL:kRSA@SECLEVEL=0", "-tls1_3 -groups ffdhe2048"],
}


@pytest.mark.parametrize("setting, accepted", [
    ("tls.post-quantum=preferred", "1.2 1.3"), ("tls.min-version=1.3", "1.3"), ("tls.post-quantum=required", "")])
def test_openssl_gets_the_versions_suites_and_groups_that_are_allowed(tmp_path, setting, accepted):
    with Site(tmp_path, setting) as site:
        for kind, offers in OFFERS.items():
            for offer in offers:
                command = ["openssl", "s_client", "-connect", site.address, "-CAfile", site.trust, "-verify_return_error", "-brief"]
                done = subprocess.run(command + offer.split(), input="", capture_output=True, text=True, timeout=30)
                assert (f"Protocol version: TLSv{kind}" if kind in accepted else "SSL alert number") in done.stderr, (offer, done.stderr)
        site.says("tls.post-quantum allows")
        # The command line knows ML-KEM.
        assert site.verb(site.root, "topic", "list").returncode == 0


@pytest.mark.parametrize("version", VERSIONS, ids=lambda version: version.name)
def test_a_refused_certificate_is_logged_and_audited_with_its_reason(tmp_path, version):
    with Site(tmp_path, mutual=True) as site:
        revoked, middle = site.issue("CN=gone,OU=apps"), site.issue("CN=middle", is_authority=True)
        put(tmp_path / "crl", site.authority.revocations(revoked, encoding=Encoding.DER))
        assert site.reload().returncode == 0
        cases = {
            "the client sent none": None,
            "unknown authority": Issued("CN=root,OU=apps", Issued("CN=other")).pem,
            "expired": site.issue("CN=root,OU=apps", days=-1).pem,
            "revoked": revoked.pem,
            "tls.principal-rules maps it to no user": site.issue(r"CN=root\,OU=apps").pem,
            "tls.crl lacks the list": Issued("CN=root,OU=apps", middle).pem + middle.public,
        }
        for why, pem in cases.items():
            assert not is_served(site.connect(site.context(pem, version))), why
            site.says(f"refused: {why}")
        for why in cases:
            site.audits("LOGIN", "denied", why)
        assert "--identity FILE" in site.verb(revoked.pem, "topic", "list").stderr
        put(tmp_path / "crl", site.authority.revocations() + middle.revocations())
        assert site.reload().returncode == 0
        assert is_served(site.connect(site.context(cases["tls.crl lacks the list"], version)))


def test_a_certificate_has_the_rights_of_its_user(tmp_path):
    with Site(tmp_path, mutual=True) as site:
        billing = site.issue("CN=any", names=["spiffe://shop/billing"]).pem
        assert site.verb(site.root, "produce", "t", "x").returncode == 0
        assert site.verb(billing, "produce", "t", "x").returncode == 4
        assert site.verb(site.root, "role", "grant", "producer", "--to", "billing").returncode == 0
        assert site.verb(billing, "produce", "t", "x").returncode == 0


def test_a_changed_revocation_list_ends_open_sessions_and_nobody_resumes(tmp_path):
    with Site(tmp_path, mutual=True) as site:
        leaver = site.issue("CN=leaver,OU=apps")
        stays = site.connect(site.context(site.root))
        leaves = [site.connect(site.context(leaver.pem, version)) for version in VERSIONS]
        assert all(map(is_served, [stays, *leaves]))
        sessions = [wire.socket.session for wire in leaves]
        # As Kubernetes replaces a secret: by a link, and without a signal.
        (tmp_path / "link").symlink_to(put(tmp_path / "crl-2", site.authority.revocations(leaver)))
        (tmp_path / "link").replace(tmp_path / "crl")
        for wire, session in zip(leaves, sessions):
            wire.socket.settimeout(60)
            assert wire.is_closed()
            assert not is_served(site.connect(wire.socket.context, session))
        assert is_served(stays)


@pytest.mark.parametrize("version", VERSIONS, ids=lambda version: version.name)
def test_sessions_resume_until_sighup_brings_a_new_certificate(tmp_path, version):
    with Site(tmp_path) as site:
        first = site.connect(site.context(version=version))
        assert is_served(first)
        again = site.connect(first.socket.context, first.socket.session)
        assert is_served(again) and again.socket.session_reused
        put(tmp_path / "broker.pem", (new := site.issue("CN=broker")).pem)
        # The second reload has no changed file as its cause.
        for count in (1, 2):
            site.process.send_signal(signal.SIGHUP)
            wait_until("the reload", lambda: site.log().count("certificates reloaded") >= count)
        later = site.connect(first.socket.context, first.socket.session)
        assert is_served(later) and serial(later) == new.serial and is_served(first)


def test_100_swaps_under_load_five_of_them_bad_lose_no_connection(tmp_path):
    with Site(tmp_path, mutual=True) as site:
        errors, read, own = [], [], put(tmp_path / "own.pem", site.root)
        settings = {"bootstrap.servers": site.named, "security.protocol": "ssl", "ssl.ca.location": site.trust,
                    "ssl.certificate.location": own, "ssl.key.location": own, "broker.address.family": "v4", "error_cb": errors.append}
        assert site.verb(site.root, "topic", "create", "t").returncode == 0
        producer, consumer = Producer({**settings, "retries": 0}), Consumer({**settings, "group.id": "g"})
        consumer.assign([TopicPartition("t", 0, 0)])
        # librdkafka would reconnect in silence; this connection cannot.
        held = site.connect(site.context(site.root))
        other = site.issue("CN=broker")
        bad = {10: (other.pem[:-200], 0o600, "cut off"),
               30: (other.public + site.authority.private, 0o600, "belongs to another certificate"),
               50: (site.issue("CN=broker", days=-1).pem, 0o600, "has expired"),
               70: (site.issue("CN=broker", names=["elsewhere"]).pem, 0o600, "lacks the advertised name localhost"),
               90: (other.pem, 0o644, "other users have access")}
        for swap in range(100):
            for number in range(swap * 100, swap * 100 + 100):
                producer.produce("t", b"%01000d" % number, partition=0)
            if swap not in bad:
                current = site.issue("CN=broker")
            pem, mode, said = bad.get(swap, (current.pem, 0o600, "reloaded: CN=broker"))
            put(tmp_path / "broker.pem", pem, mode)
            done = site.reload()
            assert done.returncode == (swap in bad) and said in done.stdout + done.stderr, done
            assert site.served_serial() == current.serial and is_served(held)
        assert producer.flush(30) == 0
        wait_until("all records", lambda: read.extend(consumer.consume(1000, 0.1)) or len(read) >= 10_000)
        consumer.close()
        assert [int(record.value()) for record in read] == list(range(10_000)) and not errors
        site.audits("RELOAD", "failed", "has expired")


def test_a_start_names_the_file_or_rule_that_is_wrong(tmp_path):
    site = Site(tmp_path, mutual=True)
    good = site.issue("CN=broker")
    for key, content, mode, said in [
        ("tls.certificate", good.pem, 0o604, "chmod 600"),
        ("tls.certificate", site.issue("CN=broker", days=-1).pem, 0o640, "has expired"),
        ("tls.certificate", good.pem + Issued("CN=other").public, 0o600, "not followed by its issuer"),
        ("tls.crl", b"", 0o644, "0 lists are signed by CN=authority"),
        ("tls.crl", Issued("CN=authority").revocations(), 0o644, "0 lists"),
        ("tls.crl", site.authority.revocations() + site.authority.revocations(good), 0o644, "2 lists"),
        ("tls.principal-rules", b"", 0o644, "rule 1"),
    ]:
        wrong = f"{key}={put(tmp_path / 'wrong', content, mode)}"
        done = run("serve", "--kafka-listen", "127.0.0.1:0", *site.flags, *sets(wrong), cwd=tmp_path)
        assert done.returncode == 2 and said in done.stderr and "fix:" in done.stderr, (said, done.stderr)
    assert site.reload().returncode == 5


def test_doctor_warns_of_rsa_and_of_less_than_14_days(tmp_path):
    for options, verdict in [({"days": 14.5}, "ok"), ({"days": 13.5, "key": rsa.generate_private_key(65537, 2048)}, "warning")]:
        put(tmp_path / "broker.pem", Issued("CN=broker", **options).public)
        found = json.loads(run("doctor", tmp_path, "--tls", tmp_path, "--output", "json").stdout)
        assert [one["verdict"] for one in found if one["check"].startswith("certificate")] == [verdict] * 2


def test_an_address_with_32_logins_under_way_waits_and_others_get_in(tmp_path):
    with Broker(tmp_path / "data", 1, ["--login"]) as broker:
        slow = [Wire(broker.address) for _ in range(32)]
        assert all(map(is_served, slow))
        waiting = Wire(broker.address)
        waiting.send(18, 0, 1)
        other = Wire.over(socket.create_connection(waiting.socket.getpeername(), 20, ("127.0.0.2", 0)))
        assert is_served(other) and is_served(other)
        assert not select.select([waiting.socket], [], [], 0)[0]
        slow[0].close()
        assert waiting.receive()[0] == 1 and is_served(slow[1])


def test_bench_runs_with_tls_and_a_login_and_the_console_says_why_it_cannot(tmp_path):
    with Site(tmp_path, "login=true") as site:
        secret = site.data / "admin-password"
        # More connections than may log in at a time, and requests of many records.
        load = ["bench", "e2e", "-d", "300ms", "--warmup", "0ms", "--idle", "40", "-n", "500", "--depth", "4", "--output", "json"]
        done = site.verb(site.root, *load, "--as", "admin", "--password-file", secret)
        assert done.returncode == 0, done.stderr
        books = json.loads(done.stdout)["books"]
        assert books["held"] >= books["acknowledged"] > 0
        assert "SASL_AUTHENTICATION_FAILED" in site.verb(site.root, *load, "--as", "eve", "--password-file", secret).stderr
        loads = json.dumps({"patterns": ["steady"], "record_bytes": [100], "connections": [1], "seconds": 1})
        ask = ["curl", "-s", "-u", f"admin:{secret.read_text().strip()}", "--json", loads, f"http://{site.http}/v1/benchmarks"]
        assert "RMQ-7011" in subprocess.check_output(ask, text=True)
