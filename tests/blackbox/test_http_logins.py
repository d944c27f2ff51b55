"""TLS, logins and sessions on the HTTP port, and streams whose login ends."""

import contextlib
import gzip
import http.client
import json
import os
import queue
import re
import shutil
import signal
import socket
import ssl
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor

import grpc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase
from websockets.exceptions import ConnectionClosed, InvalidStatus
from websockets.sync.client import connect

import identity
from broker import binary, wait_until
from https import PASSWORD, Https, basic, bearer, entry, make_certificates, secured
from network import Network
from test_grpc import made  # noqa: F401
from test_http_api import Http

EVENTS = {"accept": "text/event-stream"}


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("logins"), "--set", "console.name=canary-cluster") as admin:
        admin.do("POST", "/v1/topics/canary-topic/records", "one")
        yield admin


def channel(client):
    authority = (client.broker.certificates / "authority.pem").read_bytes()
    return grpc.secure_channel(client.address, grpc.ssl_channel_credentials(authority))


class TicketsFirst:
    """A TLS context whose sockets have read their session tickets.

    The WebSocket client reads and writes in two threads. OpenSSL can lose a write while the other thread handles a ticket.
    """

    def __init__(self, context):
        self.context = context

    def wrap_socket(self, raw, **options):
        wrapped = self.context.wrap_socket(raw, **options)
        wrapped.sendall(b"GET /health/live HTTP/1.1\r\nhost: localhost\r\n\r\n")
        with http.client.HTTPResponse(wrapped) as response:
            response.begin()
            assert response.read() == b"ok\n"
        return wrapped


def websocket(client, **headers):
    return connect(f"wss://{client.address}/v1/socket", ssl=TicketsFirst(client.tls), additional_headers=client.headers | headers)


def dial(client, source="127.0.0.1"):
    host, port = client.address.split(":")
    return socket.create_connection((host, int(port)), 60, (source, 0))


def test_a_page_served_before_login_has_no_secret(admin):
    stranger, cluster = Https(admin.broker), admin.get("/v1/cluster")
    page = stranger.get("/")
    texts = [page, stranger.ask("GET", "/security", headers={"accept": "text/html"})[1], json.dumps(stranger.ask("GET", "/v1/me"))]
    texts += [stranger.get(path) for path in re.findall(r'"\.(/assets/.*?)"', page)]
    with dial(admin) as kafka_client:
        kafka_client.sendall(b"\0\0\0\x10")
        texts.append(kafka_client.recv(4096).decode())
    for secret in ("canary-", admin.broker.password, cluster["cluster"], cluster["kafka"], cluster["data_directory"]):
        assert secret not in "".join(texts)
    assert [stranger.get(f"/health/{probe}") for probe in ("live", "ready", "startup")] == ["ok\n"] * 3
    assert "cores serve" in admin.get("/health/ready")


def test_an_administrator_is_not_allowed_remotely_because_of_the_listeners_address(tmp_path):
    """The listener is on loopback, and the client is not."""
    certificates, ready = make_certificates(tmp_path / "certs"), tmp_path / "ready"
    serve = [binary(), "serve", "--data-dir", tmp_path / "data", "--cores", "1", "--set", "storage.ballast=0", "--ready-file", ready,
             "--login", "--tls-certificate", certificates / "broker.pem", "--http-listen", "127.0.0.1:9494"]
    with Network() as network, subprocess.Popen(network.inside(*serve)) as process, contextlib.ExitStack() as stack:
        stack.callback(process.kill)
        network.ip("address", "add", "10.9.8.7/32", "dev", "lo")
        wait_until("ready", ready.exists)
        admin = "admin:" + (tmp_path / "data/admin-password").read_text().strip()

        def curl(source, scheme, path, *flags, login=admin):
            command = ["curl", "-s", "--noproxy", "*", "--interface", source, "--cacert", certificates / "authority.pem", "-u", login,
                       "-H", "X-Forwarded-For: 127.0.0.1", *flags, f"{scheme}://127.0.0.1:9494{path}"]
            return subprocess.run(network.inside(*command), capture_output=True, text=True, check=True).stdout

        assert "RMQ-6013" in curl("10.9.8.7", "http", "/v1/me") and "RMQ-6013" in curl("10.9.8.7", "http", "/")
        assert curl("10.9.8.7", "http", "/health/ready") == "ok\n"
        assert json.loads(curl("10.9.8.7", "https", "/v1/me"))["address"] == "10.9.8.7"
        curl("127.0.0.1", "http", "/v1/users/local", "-X", "PUT", "-d", '{"password":"p"}')
        curl("127.0.0.1", "http", "/v1/acls", "-d", json.dumps(entry("local", "ALLOW ALL cluster") | {"host": "127.0.0.1"}))
        assert '"items"' in curl("127.0.0.1", "https", "/v1/users", login="local:p")
        assert "RMQ-6003" in curl("10.9.8.7", "https", "/v1/users", login="local:p")


def test_an_open_address_needs_both_tls_and_logins(admin, tmp_path):
    serve = [binary(), "serve", "--data-dir", tmp_path / "data", "--http-listen", "0.0.0.0:0"]
    for flags in ([], ["--login"], ["--tls-certificate", admin.broker.certificates / "broker.pem"]):
        done = subprocess.run(serve + flags, capture_output=True, text=True, timeout=30)
        assert done.returncode == 2 and "HTTP port" in done.stderr and "--insecure" in done.stderr


def test_a_wrong_password_and_an_unknown_user_get_the_same_answer_with_a_challenge(admin):
    answers = []
    for login in (basic("admin", "wrong"), basic("unknown"), bearer("rmqt" + "a" * 40)):
        with Https(admin.broker, login, source="127.0.1.1").open("GET", "/v1/me") as response:
            assert response.status == 401 and response.headers["www-authenticate"].startswith("Basic ")
            answers.append(json.load(response) | {"request": 0})
    assert answers[0] == answers[1] == answers[2]
    with Https(admin.broker).open("GET", "/v1/me", {"sec-fetch-site": "same-origin"}) as response:
        assert "Basic" not in response.headers["www-authenticate"], "a browser would show its own dialog"


def test_a_request_does_not_inherit_the_login_of_the_one_before_it(admin):
    other = admin.user("second")
    with contextlib.closing(admin.connect()) as connection:
        def who(headers):
            connection.request("GET", "/v1/me", headers=headers)
            return json.load(connection.getresponse()).get("user")

        assert [who(admin.headers), who({}), who(other.headers)] == ["admin", None, "second"]
        admin.do("PUT", "/v1/users/second", {})
        assert who(other.headers) is None


def test_a_body_is_not_read_before_login_and_rights(admin):
    for client, status in ((Https(admin.broker), 401), (admin.user("powerless"), 403)):
        with client.open("POST", "/v1/topics/a/records", {"content-length": "16000000"}) as response:
            assert response.status == status


def test_a_flood_of_silent_connections_locks_nobody_out(admin):
    with contextlib.ExitStack() as stack:
        patient = stack.enter_context(dial(admin))
        flood = []
        for _ in range(6):
            flood += [stack.enter_context(dial(admin, "127.0.2.1")) for _ in range(50)]
            assert admin.get("/v1/me")["user"] == "admin"
        assert flood[0].recv(1) == b""
        patient.sendall(b"GET /health/live HTTP/1.0\r\n\r\n")
        assert b" 200 " in patient.recv(99)


def test_a_session_cookie_is_useless_to_scripts_and_other_sites(admin):
    with admin.open("POST", "/v1/session") as response:
        name, *attributes = response.headers["set-cookie"].split("; ")
    assert name.startswith("__Host-") and set(attributes) == {"Path=/", "Max-Age=43200", "HttpOnly", "SameSite=Strict", "Secure"}
    browser = Https(admin.broker, {"cookie": f'broken="\xff; {name}'}, source="127.0.3.1")
    assert browser.get("/v1/me")["address"] == "127.0.3.1"
    for headers in ({}, {"origin": "https://127.0.0.1:1"}, {"origin": "null"}, {"sec-fetch-site": "same-site"}):
        assert browser.problem("POST", "/v1/tokens", {}, headers) == "RMQ-6002"
        with pytest.raises(InvalidStatus, match="403"), websocket(Https(admin.broker, {"cookie": name} | headers)):
            pass
    assert admin.session().problem("POST", "/v1/session") == "RMQ-1008", "a session must not renew itself"


@pytest.mark.parametrize("end", ["logout", "password", "user", "token", "right"])
def test_every_open_stream_ends_with_its_login_or_right(admin, made, end):  # noqa: F811
    name, path = f"ends-{end}", f"/v1/topics/ends-{end}/records"
    client = admin.user(name, f"ALLOW ALL topic:{name}")
    token = client.do("POST", "/v1/tokens", {})
    client = Https(admin.broker, bearer(token["token"])) if end == "token" else client.session()
    client.do("POST", path, "before")
    code = "RMQ-6003" if end == "right" else "RMQ-6010"
    messages, questions = made[0], queue.Queue()
    with (client.open("GET", path, EVENTS) as events, admin.open("GET", path, EVENTS) as shared, websocket(client) as talk,
          channel(client) as wire, contextlib.closing(client.connect()) as poll,
          client.open("POST", path, {"content-type": "application/x-ndjson", "transfer-encoding": "chunked"}) as lines):
        poll.request("GET", f"{path}?cursor=0:1&wait=60s", headers=client.headers)
        talk.send(json.dumps({"id": 1, "subscribe": {"topic": name}, "credit": 9}))
        questions.put(messages.StreamRequest(id=1, subscribe=messages.FetchRequest(topic=name)))
        questions.put(messages.StreamRequest(id=1, credit=9))
        stream = made[1].RecordsStub(wire).Stream(iter(questions.get, None), metadata=list(client.headers.items()), timeout=30)
        assert "before" in talk.recv(30) and next(stream).records.records
        {
            "logout": lambda: client.do("DELETE", "/v1/session"),
            "password": lambda: admin.do("PUT", f"/v1/users/{name}", {}),
            "user": lambda: admin.do("DELETE", f"/v1/users/{name}"),
            "token": lambda: admin.do("DELETE", f"/v1/tokens/{token['id']}"),
            "right": lambda: admin.do("POST", "/v1/acls/delete", entry(name, f"ALLOW ALL topic:{name}")),
        }[end]()
        if end in ("logout", "right"):
            # Another reader puts this record into the shared pages. In the other cases the streams are idle.
            admin.do("POST", path, "too late")
            assert any(b"too late" in line for line in shared)
        try:
            last = next(stream).problem.code
        except grpc.RpcError as error:
            last = error.details()
        questions.put(None)
        for rest in (events.read().decode(), lines.read().decode(), poll.getresponse().read().decode(), talk.recv(30), last):
            assert code in rest and "too late" not in rest
        if end != "right":
            with pytest.raises(ConnectionClosed):
                while "problem" in talk.recv(30):
                    pass


def test_a_session_and_its_stream_end_when_its_token_expires(admin):
    token = admin.do("POST", "/v1/tokens", {"ttl": "4s"})["token"]
    browser = Https(admin.broker, bearer(token)).session()
    with browser.open("GET", "/v1/topics/canary-topic/records", EVENTS) as events:
        assert b"RMQ-6010" in events.read()
    assert browser.problem("GET", "/v1/me") == "RMQ-6010"


def test_a_socket_is_no_way_around_the_rights(admin):
    with websocket(admin.user("talker", "ALLOW READ topic:canary-topic")) as talk:
        questions = [{"watch": "/v1/users"}, {"subscribe": {"topic": "__audit"}}, {"produce": {"topic": "canary-topic", "records": [{"value": 1}]}},
                     {"commit": {"group": "g", "topic": "canary-topic", "cursor": "0:0"}}]
        for number, question in enumerate(questions):
            talk.send(json.dumps({"id": number} | question))
            assert json.loads(talk.recv(30))["problem"]["code"] == "RMQ-6003", question


def test_each_grpc_call_of_a_connection_has_its_own_login(admin, made):  # noqa: F811
    request = made[0].ProduceRequest(topic="grpc", records=[made[0].Record(value=b"x" * 600_000)])
    with channel(admin) as wire:
        assert health_pb2_grpc.HealthStub(wire).Check(health_pb2.HealthCheckRequest()).status == 1
        logins = (admin.headers, {}, admin.user("caller", "consumer").headers)
        calls = [made[1].RecordsStub(wire).Produce.future(request, metadata=list(login.items()), timeout=30) for login in logins]
        assert [call.code().name for call in calls] == ["OK", "UNAUTHENTICATED", "PERMISSION_DENIED"]
        with pytest.raises(grpc.RpcError, match="RMQ-6010"):
            ProtoReflectionDescriptorDatabase(wire).get_services()


def test_a_certificate_logs_in_until_a_reload_replaces_its_authority(tmp_path):
    with secured(tmp_path, "--set", f"tls.client-authority={tmp_path}/certs/authority.pem") as admin:
        broker, fresh = admin.broker, make_certificates(tmp_path / "fresh")
        admin.do("POST", "/v1/topics/t/records", "one")
        admin.grant("CN=client", "consumer")
        client = Https(broker, identity=broker.certificates / "client.pem")
        assert (client.get("/v1/me")["proof"], client.problem("GET", "/v1/users")) == ("certificate", "RMQ-6003")
        assert "one" in rapidmq("search", "t", "one", "--http", broker.http, "--authority", broker.certificates / "authority.pem",
                                "--identity", broker.certificates / "client.pem").stdout
        with pytest.raises((ssl.SSLError, ConnectionError)):
            Https(broker, identity=fresh / "client.pem").get("/health/live")
        with client.open("GET", "/v1/topics/t/records", EVENTS) as revoked, admin.open("GET", "/v1/topics/t/records", EVENTS) as kept:
            shutil.copytree(fresh, broker.certificates, dirs_exist_ok=True)
            broker.process.send_signal(signal.SIGHUP)
            assert b"RMQ-6010" in revoked.read()
            Https(broker, admin.headers).do("POST", "/v1/topics/t/records", "after the reload")
            assert any(b"after the reload" in line for line in kept)


def rapidmq(*words, **environment):
    return subprocess.run([binary(), *words], capture_output=True, text=True, timeout=60, env=os.environ | environment)


def test_the_verbs_use_the_credentials_of_the_context_and_send_them_nowhere_else(admin, tmp_path):
    broker, home = admin.broker, {"XDG_CONFIG_HOME": str(tmp_path)}
    login = ["--as", "admin", "--password-file", broker.data / "admin-password"]
    rapidmq("context", "add", "c", "--http", f"https://{broker.http}", "--authority", broker.certificates / "authority.pem", *login, **home)
    for words, shown in ((["search", "canary-topic", "one"], "one"), (["alert", "rules"], "disk"), (["config", "get"], "canary-cluster"),
                         (["alert", "silence", "x", "--for", "1h"], "silent"), (["top", "--once"], "canary-topic")):
        done = rapidmq(*words, **home)
        assert done.returncode == 0 and shown in done.stdout, done.stderr
    assert "RMQ-6010" in rapidmq("alert", "rules", "--http", broker.http, **home).stderr
    assert "without TLS" in rapidmq("alert", "rules", "--http", "http://192.0.2.1:9494", *login).stderr
    assert "certificate" in rapidmq("alert", "rules", "--http", f"https://{broker.http}", *login).stderr


def test_no_credential_reaches_the_log_the_audit_log_or_the_bundle(tmp_path, monkeypatch):
    monkeypatch.setenv("RAPIDMQ_LOG", "trace")
    with secured(tmp_path) as admin:
        user = admin.user("anna")
        browser, token = user.session(), user.do("POST", "/v1/tokens", {})["token"]
        texts = [browser.get("/v1/me"), Http(admin.address).ask("GET", "/v1/users", headers=bearer(token)),
                 admin.ask("PUT", "/v1/users/anna", json.dumps(PASSWORD)), user.ask("DELETE", f"/v1/tokens/{token}")]
        user.ask("GET", f"/v1/tokens/{token}")
        with channel(admin) as wire:
            health_pb2_grpc.HealthStub(wire).Check(health_pb2.HealthCheckRequest(), metadata=list(bearer(token).items()))
        with admin.open("POST", "/v1/doctor/bundle") as bundle:
            texts.append(gzip.decompress(bundle.read()).decode())
        admin.audited(principal="User:admin", action="EXPORT_BUNDLE")
        texts += [admin.get("/v1/audit?limit=1000"), admin.get("/metrics"), admin.broker.log()]
        for secret in (PASSWORD, admin.broker.password, token[16:], user.headers["authorization"][6:], browser.headers["cookie"][-43:]):
            assert secret not in str(texts)


def test_a_jwt_logs_in_with_its_roles_and_passwords_stay_off_if_kafka_takes_none(tmp_path):
    key, keys = identity.Key("one"), tmp_path / "keys.json"
    keys.write_text(identity.key_set(key))
    settings = [flag for flag in identity.flags(tmp_path, keys, "login.mechanisms=OAUTHBEARER") if flag.startswith("--set")]
    with secured(tmp_path, *settings) as admin:
        assert admin.problem("GET", "/v1/me") == "RMQ-6011"
        browser = Https(admin.broker, bearer(key.token("ada", roles=["platform"]))).session()
        assert browser.get("/v1/me")["roles"] == ["admin"] and browser.get("/v1/users")["items"]
        assert Https(admin.broker, bearer(key.token("bob"))).problem("GET", "/v1/users") == "RMQ-6003"
        for token in (key.token("ada", exp=1), key.token("ada", aud="other"), identity.Key("one").token("ada")):
            assert Https(admin.broker, bearer(token)).problem("GET", "/v1/me") == "RMQ-6011"


def test_guessing_is_slowed_down_without_locking_the_user_out(admin):
    user = admin.user("guessed")
    guesser = Https(admin.broker, source="127.0.4.1")
    with ThreadPoolExecutor(30) as pool:
        codes = pool.map(lambda number: guesser.problem("GET", "/v1/me", headers=basic("guessed", number)), range(30))
        assert user.get("/v1/me")["user"] == "guessed"
        assert {"RMQ-6011", "RMQ-6012"} <= set(codes)
    admin.audited(principal="User:guessed", address="127.0.4.1", action="LOGIN", result="denied")


def test_a_user_without_rights_cannot_take_all_sockets_turns_or_memory(admin, made):  # noqa: F811
    greedy, messages, done = admin.user("greedy"), made[0], threading.Event()
    login = list(greedy.headers.items())

    def stalling(*first):
        yield from first
        done.wait()

    with contextlib.ExitStack() as stack:
        wire = stack.enter_context(channel(admin))
        stack.callback(done.set)
        for _ in range(32):
            stack.enter_context(websocket(greedy))
        with pytest.raises(InvalidStatus, match="429"), websocket(greedy):
            pass
        stub = made[1].RecordsStub(wire)
        calls = [wire.stream_unary("/rapidmq.v1.Records/Produce").future(stalling(), metadata=login) for _ in range(16)]
        # An unknown field of 4,000,000 bytes makes the message large and costs nothing to parse.
        large = messages.StreamRequest(id=1, subscribe=messages.FetchRequest(topic="t"))
        large.MergeFromString(b"\x7a\x80\x92\xf4\x01" + bytes(4_000_000))
        for _ in range(8):
            calls.append(stub.Stream(stalling(large), metadata=login))
            assert next(calls[-1]).problem.code == "RMQ-6003"
        with pytest.raises(grpc.RpcError, match="too much memory"):
            next(stub.Stream(stalling(large), metadata=login))
        stack.enter_context(websocket(admin))
        stub.Produce(messages.ProduceRequest(topic="t", records=[messages.Record(value=b"x")]), metadata=list(admin.headers.items()), timeout=20)


def test_a_new_password_calls_a_scheduled_purge_off_and_a_logout_does_not(admin):
    thief, browser = admin.user("robbed", "admin"), admin.session()
    admin.do("POST", "/v1/topics/purged/records", "one")
    for client in (browser, thief):
        client.do("POST", "/v1/topics/purged/purge", {"before": "end", "after": "4s"})
    admin.do("PUT", "/v1/users/robbed", {})
    browser.do("DELETE", "/v1/session")
    wait_until("both are due", lambda: [one["state"] for one in admin.get("/v1/changes")["items"][:2]] == ["undone", "done"])
