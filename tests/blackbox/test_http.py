"""The HTTP port: what probes, Prometheus, scripts, people and strangers get there."""

import contextlib
import http.client
import json
import os
import resource
import shutil
import socket
import subprocess

import pytest

from broker import Broker, binary, wait_until
from plain import Plain, refused

SERVE = ["serve", "--kafka-listen", "127.0.0.1:0", "--set", "storage.ballast=0"]
OPENMETRICS = "application/openmetrics-text; version=1.0.0, text/plain; version=0.0.4; q=0.5"
ROUTES = {
    "/": "text/html", "/assets/index.js": "text/javascript", "/assets/index.css": "text/css", "/openapi.json": "application/json",
    "/icon.svg": "image/svg+xml", "/health/live": "text/plain",
    "/health/ready": "text/plain", "/health/startup": "text/plain", "/metrics": "text/plain", "/errors/RMQ-1001": "text/plain",
    "/v1/cluster": "application/json", "/v1/cores": "application/json", "/v1/events": "application/json",
}


def split(address):
    host, port = address.rsplit(":", 1)
    return host, int(port)


def ask(address, path, method="GET", **headers):
    """Status, headers and text of an answer."""
    connection = http.client.HTTPConnection(address, timeout=30)
    with contextlib.closing(connection):
        connection.request(method, path, headers={name.replace("_", "-"): value for name, value in headers.items()})
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read().decode()


def http_of(broker):
    """Where a broker that was just started answers HTTP."""
    wait_until("HTTP", lambda: broker.said("answering HTTP") or broker.process.poll() is not None)
    return broker.said("answering HTTP")[0]["http"]


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("http") / "data") as running:
        assert running.cli("produce", "hello", "one", "two").returncode == 0
        yield running


def test_every_path_answers_and_is_guarded_against_other_sites(served):
    for path, form in ROUTES.items():
        for method in ("GET", "HEAD"):
            status, headers, text = ask(served.http, path, method)
            assert status == 200 and headers["content-type"].startswith(form), (path, status, text)
            assert (text == "") == (method == "HEAD")
            assert headers["x-content-type-options"] == "nosniff" and headers["x-frame-options"] == "DENY"
            assert headers["content-security-policy"].startswith("default-src 'none'")
            assert "access-control-allow-origin" not in headers


def test_a_page_is_for_whoever_wants_one_and_its_files_come_packed(served):
    status, _, page = ask(served.http, "/topics/orders", accept="text/html")
    assert status == 200 and '<base href="../">' in page
    assert ask(served.http, "/topics/orders")[0] == 404
    assert ask(served.http, "/v1/nothing", accept="text/html")[0] == 404
    status, headers, _ = ask(served.http, "/assets/index.css", "HEAD", accept_encoding="gzip")
    assert (status, headers["content-encoding"]) == (200, "gzip")
    assert ask(served.http, "/assets/index.css", if_none_match=headers["etag"])[0] == 304


def test_what_is_wrong_is_a_problem_with_its_remedy(served):
    for path, method, headers, status, code in [
        ("/nothing", "GET", {}, 404, "RMQ-1002"),
        ("/metrics", "POST", {}, 405, "RMQ-1003"),
        ("/metrics?a=b", "GET", {}, 400, "RMQ-1001"),
        ("/v1/events?level=loud", "GET", {}, 400, "RMQ-1001"),
        ("/", "GET", {"host": "evil.example"}, 403, "RMQ-6001"),
        ("/", "GET", {"host": f"evil.example:{split(served.http)[1]}"}, 403, "RMQ-6001"),
        ("/metrics", "DELETE", {"origin": "http://evil.example"}, 403, "RMQ-6002"),
        ("/metrics", "POST", {"sec_fetch_site": "cross-site"}, 403, "RMQ-6002"),
        ("/", "GET", {"cookie": "a" * 20_000}, 431, "RMQ-1006"),
        ("/v1/topics", "POST", {"content_length": str(1 << 30)}, 413, "RMQ-1004"),
    ]:
        got, answered, text = ask(served.http, path, method, **headers)
        problem = json.loads(text)
        assert (got, problem["code"], problem["status"]) == (status, code, status), text
        assert answered["content-type"] == "application/problem+json"
        assert all(problem[part] for part in ("title", "detail", "why", "fix", "request")), text
        assert code in ask(served.http, problem["type"])[2]
    assert ask(served.http, "/metrics", "POST")[1]["allow"] == "GET, HEAD"


def test_headers_without_end_are_not_collected(served):
    with socket.create_connection(split(served.http)) as client:
        client.settimeout(30)
        with contextlib.suppress(ConnectionError):
            client.sendall(b"GET / HTTP/1.1\r\nhost: localhost\r\nx: " + b"a" * 1_000_000)
        answer = b""
        with contextlib.suppress(ConnectionError):
            answer = client.recv(100)
    assert answer == b"" or b" 431 " in answer
    assert ask(served.http, "/health/live")[0] == 200


@pytest.mark.parametrize("hello, name", [
    (b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03", "TLS"),
    (b"\x00\x00\x00\x14\x00\x12\x00\x03\x00\x00\x00\x01\x00\x04test\x00\x00\x00\x00", "Kafka's protocol"),
])
def test_another_protocol_gets_one_line_on_both_sides(tmp_path, hello, name):
    with Plain(tmp_path, *SERVE) as broker:
        kafka = broker.serves()
        for _ in range(3):
            with socket.create_connection(split(http_of(broker))) as client:
                client.sendall(hello)
                client.settimeout(30)
                answer = b"".join(iter(lambda: client.recv(4096), b""))
                assert answer.startswith(b"HTTP/1.1 400 ") and kafka.encode() in answer, answer
        broker.stop()
        assert len(broker.said(f"a client speaks {name} on the HTTP port")) == 1


def test_http_on_the_kafka_port_is_told_where_to_go(served):
    status, _, text = ask(served.address, "/metrics")
    assert status == 400 and "HTTP is answered at http-listen" in text
    wait_until("a line in the log", lambda: "an HTTP request arrived on the Kafka listener" in served.log())


def test_metrics_are_read_by_other_peoples_parsers(served):
    from prometheus_client.openmetrics.parser import text_string_to_metric_families as openmetrics
    from prometheus_client.parser import text_string_to_metric_families as classic

    _, headers, text = ask(served.http, "/metrics")
    assert "version=0.0.4" in headers["content-type"]
    families = {family.name: family for family in classic(text)}
    _, headers, text = ask(served.http, "/metrics", accept=OPENMETRICS)
    assert headers["content-type"].startswith("application/openmetrics-text; version=1.0.0")
    assert {family.name for family in openmetrics(text)} == set(families)
    samples = {sample.name: sample for family in families.values() for sample in family.samples}
    assert samples["rapidmq_phase"].value == 1
    assert samples["rapidmq_build_info"].labels["version"] == "0.1.0"
    assert samples["process_resident_memory_bytes"].value > 1 << 20
    assert samples["process_open_fds"].value > 10
    assert abs(samples["process_start_time_seconds"].value - os.stat(f"/proc/{served.process.pid}").st_ctime) < 60
    assert samples["rapidmq_disk_free_bytes"].value > 0
    cores = {sample.labels["core"] for sample in families["rapidmq_core_rounds"].samples}
    assert cores == {"0", "1"}
    appended = [sample.value for sample in families["rapidmq_appended_records"].samples]
    assert sum(appended) >= 2
    requests = families["rapidmq_kafka_request_seconds"].samples
    (produced,) = [each.value for each in requests if each.labels == {"request": "Produce"} and each.name.endswith("_count")]
    assert produced >= 1


@pytest.mark.skipif(not shutil.which("promtool"), reason="promtool is not installed (Debian's package prometheus has it)")
def test_prometheus_finds_nothing_to_complain_about(served):
    text = ask(served.http, "/metrics")[2]
    done = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, text=True, timeout=60)
    assert (done.returncode, done.stdout + done.stderr) == (0, "")


def test_the_cluster_is_shown_as_it_is_now(served):
    def cluster():
        return json.loads(ask(served.http, "/v1/cluster")[2])

    before = cluster()
    host, port = split(served.address)
    assert before["brokers"] == [{"id": 1, "host": host, "port": port, "rack": None}]
    assert before["data_directory"] == str(served.data) and before["cores"] == 2
    assert served.cli("topic", "create", "more", "--partitions", "7").returncode == 0
    after = cluster()
    assert (after["topics"], after["partitions"]) == (before["topics"] + 1, before["partitions"] + 7)
    cores = json.loads(ask(served.http, "/v1/cores")[2])
    assert [core["core"] for core in cores["items"]] == [0, 1] and cores["total"] == 2


def test_the_log_is_given_as_data(served):
    events = json.loads(ask(served.http, "/v1/events")[2])["items"]
    (serving,) = [event for event in events if event["message"] == "serving"]
    assert (serving["level"], serving["fields"]["kafka"]) == ("info", served.address)

    def agree():
        logged = [json.loads(line)["fields"]["message"] for line in served.log().split("\n")[:-1] if line.startswith("{")]
        return logged == [event["message"] for event in json.loads(ask(served.http, "/v1/events")[2])["items"]]

    wait_until("the log has caught up with the events", agree)
    assert "serving" not in ask(served.http, "/v1/events?level=warn")[2]
    assert "serving" in ask(served.http, "/v1/events?since=-1h&level=info")[2]
    assert json.loads(ask(served.http, f"/v1/events?since={serving['time']}")[2])["total"] >= 1
    assert json.loads(ask(served.http, "/v1/events?since=2100-01-01")[2])["total"] == 0


def test_idle_connections_take_neither_the_port_nor_the_cores(tmp_path):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(hard, 4096)), hard))
    with Broker(tmp_path / "data") as broker, contextlib.ExitStack() as idle:
        producing = [binary(), "produce", "t", "--bootstrap", broker.address]
        producer = subprocess.Popen(producing, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True)
        clients = [idle.enter_context(socket.create_connection(split(broker.http))) for _ in range(1000)]
        clients[1].sendall(b"GET / HTTP/1.1\r\nhost: loc")
        producer.communicate("".join(f"{number}\n" for number in range(1000)), timeout=60)
        assert producer.returncode == 0
        assert ask(broker.http, "/health/ready")[0] == 200
        clients += [idle.enter_context(socket.create_connection(split(broker.http))) for _ in range(24)]
        # Those that were first go after ten seconds; until then there is no room for more.
        status, _, text = ask(broker.http, "/health/ready")
        assert (status, json.loads(text)["code"]) == (503, "RMQ-7002")
        for client in clients[:2]:
            client.settimeout(30)
            assert client.recv(1) == b""
        wait_until("room", lambda: ask(broker.http, "/health/ready")[0] == 200)
        broker.stop()


def test_a_start_can_be_watched(tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        # The broker waits for two seconds for a port that a killed one had.
        kafka = f"127.0.0.1:{taken.getsockname()[1]}"
        with Plain(tmp_path, "serve", "--kafka-listen", kafka, *SERVE[3:]) as broker:
            address = http_of(broker)
            wait_until("the port is waited for", lambda: "waits for the port" in ask(address, "/health/startup")[2])
            started, alive, ready, cluster, metrics = (ask(address, path) for path in (
                "/health/startup", "/health/live", "/health/ready", "/v1/cluster", "/metrics"))
            taken.close()
            assert started[0] == 503 and "fix: wait" in started[2]
            assert (alive[0], ready[0]) == (200, 503)
            assert json.loads(cluster[2])["code"] == "RMQ-7001" and cluster[1]["retry-after"] == "1"
            assert "\nrapidmq_phase 0\n" in metrics[2]
            assert broker.serves() == kafka
            wait_until("started", lambda: ask(address, "/health/startup")[0] == 200)
            broker.stop()


def test_a_stop_fails_readiness_first_and_lets_requests_end(tmp_path):
    with Plain(tmp_path, *SERVE) as broker:
        broker.serves()
        address = http_of(broker)
        with socket.create_connection(split(address)) as begun, socket.create_connection(split(address)) as idle:
            begun.sendall(b"GET /health/live HTTP/1.1\r\n")
            # It was connected later, so the broker knows of the other one when it answers.
            assert ask(address, "/health/ready")[0] == 200
            broker.process.terminate()
            idle.settimeout(30)
            assert idle.recv(1) == b""
            status, _, text = ask(address, "/health/ready", accept="application/json")
            checks = {check["check"]: check["ok"] for check in json.loads(text)["checks"]}
            assert status == 503 and checks == {"start": True, "stop": False, "cores": True, "disk": True}
            begun.sendall(b"host: localhost\r\n\r\n")
            begun.settimeout(30)
            assert b"".join(iter(lambda: begun.recv(4096), b"")).startswith(b"HTTP/1.1 200 ")
        assert broker.process.wait(timeout=12) == 0
        assert not broker.said("the stop interrupted a running HTTP request")


def test_a_request_that_never_ends_does_not_hold_a_stop_up(tmp_path):
    with Plain(tmp_path, *SERVE) as broker:
        broker.serves()
        with socket.create_connection(split(http_of(broker))) as begun:
            begun.sendall(b"GET /health/live HTTP/1.1\r\n")
            assert ask(http_of(broker), "/health/ready")[0] == 200
            broker.stop()
        assert broker.said("the stop interrupted a running HTTP request")


def test_a_taken_port_ends_serve_with_the_fix_and_dev_takes_another(tmp_path):
    default = {name: value for name, value in os.environ.items() if name != "RAPIDMQ_HTTP_LISTEN"}
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = f"127.0.0.1:{taken.getsockname()[1]}"
        for verb in ("serve", "dev"):
            code, why, fix = refused(tmp_path, verb, *SERVE[1:], "--http-listen", port)
            assert code == 5 and f"HTTP: cannot listen on {port}" in why and "--http-listen off" in fix, (why, fix)
    with contextlib.ExitStack() as taken:
        with contextlib.suppress(OSError):  # It may be taken already, which is just as good.
            taken.enter_context(socket.create_server(("127.0.0.1", 9494)))
        with Plain(tmp_path, "dev", "--kafka-listen", "127.0.0.1:0", environment=default) as broker:
            broker.serves()
            assert http_of(broker) != "127.0.0.1:9494"
            assert ask(http_of(broker), "/health/ready")[0] == 200
            broker.stop()


def test_http_can_be_off_and_is_for_this_machine_unless_somebody_says_otherwise(tmp_path):
    with Broker(tmp_path / "data", flags=["--http-listen", "off"]) as broker:
        broker.stop()
        assert broker.http is None and "answering HTTP" not in broker.log()
    code, why, fix = refused(tmp_path, *SERVE, "--http-listen", "0.0.0.0:0")
    assert code == 2 and "there are no logins" in why and "--insecure" in fix
    flags = ["--http-listen", "0.0.0.0:0", "--insecure", "--set", "http.hosts=broker.example, other.example"]
    with Broker(tmp_path / "data", flags=flags) as broker:
        local = f"127.0.0.1:{split(broker.http)[1]}"
        assert ask(local, "/", host="other.example")[0] == 200
        assert ask(local, "/", host="evil.example")[0] == 403
        broker.stop()
        assert "every client of the HTTP port may read" in broker.log()


@pytest.mark.parametrize("is_abstract", [False, True])
def test_systemd_hears_that_it_serves_lives_and_stops(tmp_path, is_abstract):
    path = tmp_path / "notify"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        name = f"rapidmq-test-{os.getpid()}"
        systemd.bind(f"\0{name}" if is_abstract else str(path))
        systemd.settimeout(30)
        environment = {**os.environ, "NOTIFY_SOCKET": f"@{name}" if is_abstract else str(path), "WATCHDOG_USEC": "20000"}
        home = tmp_path / "home"
        home.mkdir()
        with Plain(home, *SERVE, environment=environment) as broker:
            assert systemd.recv(100) == b"READY=1"
            broker.serves()
            assert [systemd.recv(100) for _ in range(3)] == [b"WATCHDOG=1"] * 3
            broker.process.terminate()
            rest = iter(lambda: systemd.recv(100), b"STOPPING=1")
            assert set(rest) <= {b"WATCHDOG=1"}
            assert broker.process.wait(timeout=12) == 0
