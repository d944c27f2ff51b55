"""Identity providers, access tokens, renewal, guessing and secrets."""

import base64
import gzip
import json
import os
import pathlib
import resource
import signal
import struct
import subprocess
import time

import pytest
from confluent_kafka import Producer

import clients
import identity
from broker import Broker, binary, wait_until
from identity import Key, KeyServer, key_set
from sasl import Login, admin_password, counted, get
from test_admission import access, certificates, exchange  # noqa: F401
from wire import text

KEYS = {algorithm: Key(algorithm, algorithm) for algorithm in identity.MAKERS}
KEY = KEYS["ES256"]
REFUSED = 58


def trusting(folder, certificates, *settings):
    """A broker that trusts KEYS."""
    (folder / "keys.json").write_text(key_set(*KEYS.values()))
    return Broker(folder / "data", flags=identity.flags(certificates, folder / "keys.json", *settings))


@pytest.fixture(scope="module")
def guarded(tmp_path_factory, certificates):
    with trusting(tmp_path_factory.mktemp("logins"), certificates, "group.initial-rebalance-delay=0") as broker:
        yield broker


def as_admin(broker, certificates):
    authority = ["--authority", certificates / "authority.pem"] if certificates else []
    return [*authority, "--as", "admin", "--password-file", broker.data / "admin-password"]


def admin(broker, certificates, *words):
    done = broker.cli(*words, *as_admin(broker, certificates))
    assert done.returncode == 0, done.stderr
    return done.stdout


def audited(broker, certificates, words):
    wait_until(f"the audit log has: {words}", lambda: words in admin(broker, certificates, "audit", "export"))


@pytest.mark.parametrize("algorithm", KEYS)
def test_a_token_of_the_provider_logs_in_and_a_forged_one_does_not(certificates, guarded, algorithm):
    assert Login(guarded, certificates).bearer(KEYS[algorithm].token("ada")).is_served()
    forged = Login(guarded, certificates).bearer(Key(algorithm, algorithm).token("ada"))
    assert forged.code == REFUSED and forged.is_closed()


def test_only_the_audit_log_says_why_a_token_was_refused(certificates, guarded):
    tokens = [KEY.token("ada", exp=1), KEY.token("ada", aud="other")]
    assert len({Login(guarded, certificates).bearer(token).message for token in tokens}) == 1
    audited(guarded, certificates, "audience is not in oauth.audience")


def test_a_token_is_not_admin_by_its_subject_or_by_an_unmapped_role(certificates, guarded):
    assert not Login(guarded, certificates).bearer(KEY.token("admin", roles=["admin"])).is_admin()
    login = Login(guarded, certificates).bearer(KEY.token("ada", roles=["platform"]))
    assert login.is_admin()
    assert not login.bearer(KEY.token("ada")).is_admin(), "a renewal brings the roles of the new token"
    assert login.bearer(KEY.token("eve")).code == REFUSED


def test_a_login_ends_and_librdkafka_renews_its_own_in_time(certificates, tmp_path):
    with trusting(tmp_path, certificates, "login.max-session=2s") as broker:
        idle = Login(broker, certificates).plain("admin", admin_password(broker))
        assert idle.lifetime == 2000
        command = subprocess.Popen([binary(), "produce", "later", "-b", broker.address, *as_admin(broker, certificates)],
                                  stdin=subprocess.PIPE)
        statistics, offsets = [], []
        producer = Producer({**access(certificates, broker, "OAUTHBEARER"), "enable.idempotence": True,
                             "oauth_cb": lambda _: (KEY.token("ada", roles=["platform"]), time.time() + 3600),
                             "statistics.interval.ms": 100, "stats_cb": statistics.append})

        def has_renewed():
            producer.produce("numbers", b"x", on_delivery=lambda error, record: offsets.append(error or record.offset()))
            producer.poll(0.2)
            logins = counted(broker, "rapidmq_logins_total", "OAUTHBEARER")
            brokers = json.loads(statistics[-1])["brokers"].values() if statistics else []
            # One more login is that of the bootstrap connection, which leaves the statistics.
            return offsets and logins >= sum(one["connects"] for one in brokers) + 3

        wait_until("two renewals", has_renewed, 60)
        assert producer.flush(30) == 0 and offsets == list(range(len(offsets)))
        wait_until("the login without renewal ends", lambda: not idle.is_served())
        command.communicate(b"written after the first login of the command has ended\n", timeout=30)
        assert command.returncode == 0


def fetching(folder, certificates, url, *settings):
    settings = [f"oauth.authority={certificates / 'authority.pem'}", "http-listen=off", *settings]
    return Broker(folder / "data", flags=identity.flags(certificates, url, *settings))


def verdict(broker, certificates, token):
    """Connects again as long as the broker closes without a verdict, as clients do."""
    return wait_until("a verdict", lambda: (one := Login(broker, certificates).bearer(token)).code is not None and one).code


def test_a_new_key_is_fetched_at_once_but_tokens_cannot_direct_or_multiply_requests(certificates, tmp_path):
    with KeyServer(certificates, key_set(KEY)) as server, fetching(tmp_path, certificates, f"{server.url}/keys") as broker:
        old, new = KEY.token("ada"), Key("new")
        assert verdict(broker, certificates, old) == 0
        server.body = key_set(new)
        assert verdict(broker, certificates, new.token("ada")) == 0
        inner = {"jku": f"{server.url}/inner", "x5u": f"{server.url}/inner"}
        for token in [old, Key("a").token("eve", inner), Key(f"{server.url}/inner").token("eve")]:
            assert verdict(broker, certificates, token) == REFUSED
        assert server.paths == ["/keys"] * 2


def test_keys_outlast_a_bad_file_and_go_when_they_are_withdrawn(certificates, tmp_path):
    with trusting(tmp_path, certificates, "oauth.refresh=1s") as broker:
        for content, logged, code in [("{", "cannot be read", 0), (key_set(), "has no usable key", REFUSED)]:
            (tmp_path / "keys.json").write_text(content)
            wait_until(logged, lambda: logged in broker.log())
            assert verdict(broker, certificates, KEY.token("ada")) == code


@pytest.mark.parametrize("path, settings, asked", [("/moved", [], {"/moved"}), ("/keys", ["oauth.authority="], set())])
def test_keys_come_neither_by_a_redirect_nor_from_an_untrusted_server(certificates, tmp_path, path, settings, asked):
    with KeyServer(certificates, key_set(KEY)) as server, fetching(tmp_path, certificates, server.url + path, *settings) as broker:
        wait_until("the failure is logged", lambda: "oauth.keys cannot be read" in broker.log())
        assert Login(broker, certificates).bearer(KEY.token("ada")).code is None
        assert Login(broker, certificates).plain("admin", admin_password(broker)).is_served()
        assert set(server.paths) == asked


def test_a_key_url_reads_no_local_file_and_bad_settings_stop_the_start(certificates, tmp_path):
    """Kafka's CVE-2025-27817 read files by such a URL, and showed them in its errors."""
    (tmp_path / "private").write_text("canary")
    for setting, said in {
        f"oauth.keys=file://{tmp_path}/private": "not an https URL",
        f"oauth.keys={tmp_path}/private": "not a JSON object",
        "oauth.keys=/dev/zero": "at most 1 MiB",
        "oauth.keys=http://127.0.0.1/keys": "not an https URL",
        "oauth.keys=https://me:canary@127.0.0.1/keys": "without user and password",
        "oauth.audience=,": "oauth.audience is missing",
        "oauth.roles=admin": "VALUE=ROLE",
        "login.mechanisms=GSSAPI": "choose among",
        "login.mechanisms=": "no mechanism",
        "login.mechanisms=PLAIN": "no listener offers OAUTHBEARER",
        "login.max-session=1s": "too short",
        "tls.key=-----BEGIN PRIVATE KEY-----canary": "holds a private key",
    }.items():
        with pytest.raises(AssertionError, match="ended with 2") as refusal, trusting(tmp_path, certificates, setting):
            pass
        assert said in str(refusal.value) and "canary" not in str(refusal.value), setting
        (tmp_path / "data.log").unlink()


def test_only_the_named_mechanisms_are_offered_and_secrets_need_tls(tmp_path):
    (tmp_path / "broker.toml").write_text('[login]\nenabled = true\nmechanisms = "SCRAM-SHA-256,PLAIN,OAUTHBEARER"\n')
    with Broker(tmp_path / "data", flags=["-c", tmp_path / "broker.toml"]) as broker:
        offered = [one for one in ("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER") if Login(broker).choose(one) == 0]
        assert offered == ["SCRAM-SHA-256"]


def test_an_access_token_is_limited_by_its_role_survives_a_kill_and_ends_with_its_connections(certificates, tmp_path):
    with trusting(tmp_path, certificates) as broker:
        admin(broker, certificates, "topic", "create", "letters")
        token = admin(broker, certificates, "token", "create", "--ttl", "1h", "--role", "producer").strip()
        (tmp_path / "token").write_text(token)
        broker.kill()
        broker.start()
        script = ["--authority", certificates / "authority.pem", "--token-file", tmp_path / "token"]
        assert broker.cli("produce", "letters", "hello", *script).returncode == 0
        for words in [("topic", "delete", "letters"), ("token", "create")]:
            assert broker.cli(*words, *script).returncode == 4, words
        (listed,) = json.loads(admin(broker, certificates, "token", "list", "-o", "json"))
        assert (listed["id"], listed["user"], listed["roles"]) == (token[:16], "admin", "producer")
        login = Login(broker, certificates).bearer(token)
        assert login.is_served() and 0 < login.lifetime <= 3_600_000
        admin(broker, certificates, "token", "revoke", listed["id"])
        assert login.is_closed()
        assert broker.cli("topic", "list", *script).returncode == 4
        assert broker.cli("token", "revoke", listed["id"], *as_admin(broker, certificates)).returncode == 3
        records = map(json.loads, admin(broker, certificates, "audit", "export").splitlines())
        assert {one["action"] for one in records if one.get("resource") == f"token:{listed['id']}"} >= {"CREATE_TOKEN", "REVOKE_TOKEN"}


def test_kafkas_own_tool_makes_a_token_that_librdkafka_logs_in_with(certificates, guarded, tmp_path):
    (tmp_path / "settings").write_text(
        f"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location={certificates}/authority.pem\n"
        "sasl.mechanism=PLAIN\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required "
        f'username="admin" password="{admin_password(guarded)}";\n')
    code, out = clients.kafka_tool("DelegationTokenCommand", "--bootstrap-server", guarded.address, "--command-config",
                                   tmp_path / "settings", "--create", "--max-life-time-period", "-1")
    assert code == 0, out
    name, token = out.strip().splitlines()[-1].split()[:2]
    exchange(access(certificates, guarded, "SCRAM-SHA-256", name, token), b"delegated")
    login = Login(guarded, certificates).plain("admin", admin_password(guarded))
    for api, period, code in [(39, -1, 0), (40, 1000, 42), (40, -1, 0), (39, -1, 62)]:
        login.send(api, 1, 5, struct.pack(">i36sq", 36, base64.b64decode(token), period))
        assert struct.unpack_from(">h", login.receive()[1]) == (code,), (api, period)


def test_the_kcat_of_the_distribution_logs_in_with_scram(certificates, guarded, tmp_path):
    settings = access(certificates, guarded, "SCRAM-SHA-512")
    (tmp_path / "settings").write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    subprocess.run(["kcat", "-F", tmp_path / "settings", "-L", "-m", "30"], check=True, timeout=60)


def test_a_client_that_sets_a_replica_id_is_not_served_as_a_broker(certificates, guarded):
    """Kafka's CVE-2018-1288."""
    admin(guarded, certificates, "produce", "private", "confidential")
    for roles in [["platform"], []]:
        login, answers = Login(guarded, certificates).bearer(KEY.token("ada", roles=roles)), set()
        for replica in (-1, -2, 0, 1, 2):
            head = struct.pack(">iiiibi", replica, 0, 0, 65536, 0, 1)
            login.send(1, 4, 5, head + text(b"private") + struct.pack(">iiqi", 1, 0, 0, 65536))
            answers.add(login.receive()[1])
        assert [b"confidential" in answer for answer in answers] == [bool(roles)]


def test_a_reused_buffer_gives_no_bytes_of_one_connection_to_the_next(certificates, guarded):
    """As in Kafka's CVE-2026-35554. The second request claims the length of the first, and leaves out its password."""
    token = f"\0admin\0{admin_password(guarded)}"
    for _ in range(4):
        Login(guarded, certificates).plain("admin", admin_password(guarded)).close()
        thief = Login(guarded, certificates)
        thief.choose("PLAIN")
        thief.send(36, 1, 2, struct.pack(">i", len(token)) + b"\0admin\0")
        assert thief.is_closed()


def test_parallel_guesses_share_one_budget_over_all_cores_and_lock_nobody_out(tmp_path):
    guesses = int(os.environ.get("TEST_GUESSES", 50))
    with Broker(tmp_path / "data", flags=["--login"]) as broker:
        began, proof = time.monotonic(), base64.b64encode(bytes(64)).decode()
        for sent in range(0, guesses, 25):
            logins = [Login(broker, source="127.0.0.66") for _ in range(25)]
            for login in logins:
                login.say(f"c=biws,{login.challenge('admin')[0]},p={proof}")
            if sent % 1000 == 0:
                admin(broker, None, "topic", "list")
            for login in logins:
                login.hear()
                login.close()
                assert login.code == REFUSED
        # The bound follows the time that was taken, so a slow machine passes too.
        allowed, left, pause = 5, time.monotonic() - began, 0.25
        while left >= pause:
            allowed, left, pause = allowed + 1, left - pause, min(2 * pause, 30)
        checked, throttled = (counted(broker, f"rapidmq_logins_{how}_total", "SCRAM-SHA-512") for how in ("failed", "throttled"))
        print(f"{checked} of {guesses} guesses were checked in {time.monotonic() - began:.0f} s")
        assert 5 <= checked <= allowed and checked + throttled == guesses
        audited(broker, None, "too many failed logins")


def test_the_password_file_goes_with_its_password_and_an_operator_gets_back_in(tmp_path):
    with Broker(tmp_path / "data", flags=["--login"]) as broker:
        decoy, real = (Login(broker).challenge(name)[1:] for name in ("nobody", "admin"))
        assert (len(decoy[0]), decoy[1]) == (len(real[0]), real[1])
        admin(broker, None, "user", "create", "anna")
        (tmp_path / "lost").write_text(admin(broker, None, "user", "create", "admin"))
        wait_until("the file goes", lambda: not (broker.data / "admin-password").exists())
        (broker.data / "reset-admin").touch()
        broker.kill()
        broker.start()
        assert not (broker.data / "reset-admin").exists()
        assert "anna" in admin(broker, None, "user", "list")
        assert broker.cli("user", "list", "--as", "admin", "--password-file", tmp_path / "lost").returncode == 4
        assert Login(broker).challenge("nobody")[1:] == decoy
        audited(broker, None, "RESET_ADMIN")


def test_a_connection_with_a_replaced_password_cannot_make_a_new_way_in(certificates, tmp_path):
    with trusting(tmp_path, certificates) as broker:
        thief = Login(broker, certificates).plain("admin", admin_password(broker))
        acl = struct.pack(">ib", 1, 2) + text(b"*") + b"\3" + text(b"User:eve") + text(b"*") + b"\2\3"
        user = b"\0\1\2\4eve\1" + struct.pack(">i", 4096) + b"\2s\2p\0\0"

        def codes():
            for api, version, body, place in [(38, 1, struct.pack(">iq", 0, -1), 0), (30, 1, acl, 8), (51, 0, user, 10)]:
                thief.send(api, version, 5, body)
                yield struct.unpack_from(">h", thief.receive()[1], place)[0]

        assert list(codes()) == [0, 0, 0]
        admin(broker, certificates, "user", "create", "admin")
        assert list(codes()) == [31, 31, 31]


def forms(secret):
    """A secret as it is, and as Rust, hex dumps and base64 at any offset show it."""
    raw = secret.encode()
    return [raw, raw.hex().encode(), str(list(raw))[1:-1].encode(), *(base64.b64encode(raw[skip:])[:-4] for skip in range(3))]


def test_no_secret_is_in_debug_logs_or_anything_else_that_the_broker_shows_or_stores(certificates, tmp_path, monkeypatch):
    """Kafka's CVE-2026-33558 wrote SASL messages and salts to the debug log."""
    monkeypatch.setenv("RAPIDMQ_LOG", "trace")
    monkeypatch.chdir(tmp_path)
    password, wrong, misplaced, in_url = (f"canary-{os.urandom(9).hex()}" for _ in range(4))
    (tmp_path / "password").write_text(password)
    (tmp_path / "broker.toml").write_text(f'otlp.endpoint = "http://me:{in_url}@127.0.0.1:1"')
    broker = trusting(tmp_path, certificates)
    broker.flags += ["-c", "broker.toml"]
    with broker:
        said = [admin(broker, certificates, "user", "create", "visible-name", "--new-password-file", "password")]
        token = admin(broker, certificates, "token", "create", "--for", "visible-name").strip()
        bearers = {token: 0, token + "x": REFUSED, KEY.token("ada"): 0, KEY.token("ada", exp=1): REFUSED}
        passwords = {("visible-name", password): 0, ("visible-name", wrong): REFUSED, (misplaced, token): REFUSED}
        logins = [Login(broker, certificates).plain(*pair) for pair in passwords]
        logins += [Login(broker, certificates).bearer(one) for one in bearers]
        assert [login.code for login in logins] == [*passwords.values(), *bearers.values()]
        assert Login(broker, certificates).choose(misplaced) == 33
        salt = Login(broker, certificates).challenge("visible-name")[1][2:]
        audited(broker, certificates, "has expired")
        said += [login.message for login in logins]
        said += [admin(broker, certificates, *words) for words in [("token", "list"), ("audit", "export")]]
        places = {"answers": "".join(said).encode(), "bundle": gzip.decompress(get(broker, "/v1/doctor/bundle", "POST"))}
        places |= {path: get(broker, path) for path in ("/metrics", "/v1/events")}
        places["arguments"] = pathlib.Path(f"/proc/{broker.process.pid}/cmdline").read_bytes()
        _, most = resource.getrlimit(resource.RLIMIT_CORE)
        resource.prlimit(broker.process.pid, resource.RLIMIT_CORE, (most, most))
        broker.process.send_signal(signal.SIGABRT)
        assert os.waitid(os.P_PID, broker.process.pid, os.WEXITED | os.WNOWAIT).si_code == os.CLD_KILLED, "no core file"
    files = [path for path in broker.data.rglob("*") if path.is_file() and path.name != "admin-password"]
    places |= {"log": broker.log().encode(), "data": b"".join(path.read_bytes().rstrip(b"\0") for path in files)}
    assert b"visible-name" in places["data"] and b"otlp.endpoint" in places["bundle"] and b"TRACE" in places["log"]
    key = (certificates / "broker.pem").read_text().split("PRIVATE KEY-----")[1].split()[0][48:]
    for secret in [password, wrong, misplaced, in_url, salt, key, admin_password(broker), *(one[-30:] for one in bearers)]:
        assert [name for name, content in places.items() if any(form in content for form in forms(secret))] == [], secret


@pytest.mark.parametrize("flags, is_open", [([], True), (["--login"], False), (["--login", "--debuggable"], True)])
def test_other_processes_of_the_user_cannot_read_a_broker_that_has_secrets(tmp_path, flags, is_open):
    # With its capabilities root reads every process.
    plain = ["setpriv", "--bounding-set=-sys_ptrace,-sys_admin,-perfmon"] if os.geteuid() == 0 else []
    start = [binary(), "dev", "--data-dir", tmp_path / "data", "--kafka-listen=127.0.0.1:0", "--ready-file", tmp_path / "ready"]
    with subprocess.Popen([*plain, *start, *flags]) as process:
        try:
            wait_until("the broker serves", (tmp_path / "ready").exists)
            read = subprocess.run([*plain, "cat", f"/proc/{process.pid}/environ"], capture_output=True)
            assert (read.returncode == 0) == is_open
        finally:
            process.kill()
