"""Alerts: rules that fire, and their notifications."""

import http.server
import json
import socketserver
import threading

import pytest

from broker import Broker, wait_until
from test_http_api import Http


class Listener:
    """Takes what sinks are sent."""

    def __init__(self):
        self.heard = heard = []

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_POST(self):
                body = self.rfile.read(int(self.headers["content-length"])).decode()
                heard.append((self.path, self.headers["content-type"], body))
                self.send_response(500 if "broken" in self.path else 204)
                self.end_headers()

            def log_message(self, *_):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()


class MailServer(socketserver.StreamRequestHandler):
    """Speaks as much SMTP as a mail needs."""

    def handle(self):
        self.wfile.write(b"220 here\r\n")
        in_text = False
        while line := self.rfile.readline().decode().rstrip("\r\n") + "\n":
            if line == "\n" and not in_text and not self.rfile.peek(1):
                return
            self.server.heard.append(line)
            if in_text:
                in_text = line != ".\n"
                if in_text:
                    continue
            answer = {"EHLO": b"250-here\r\n250 SIZE 1000\r\n", "DATA": b"354 go on\r\n", "QUIT": b"221 bye\r\n"}
            self.wfile.write(answer.get(line[:4], b"250 ok\r\n"))
            in_text = line == "DATA\n"
            if line == "QUIT\n":
                return


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    folder = tmp_path_factory.mktemp("alerts")
    (folder / "secrets").mkdir()
    (folder / "secrets" / "path").write_text("hidden\n")
    with Broker(folder / "data", flags=("--set", f"alerts.secrets={folder}/secrets")) as broker:
        port = Http(broker.http)
        port.broker = broker
        yield port


def test_a_rule_fires_tells_every_sink_and_outlives_the_process(port):
    listener = Listener()
    sinks = {
        "hook": {"kind": "webhook", "url": f"{listener.url}/{{secret:path}}"},
        "chat": {"kind": "slack", "url": f"{listener.url}/chat"},
        "manager": {"kind": "alertmanager", "url": listener.url},
        "pager": {"kind": "pagerduty", "key": "{secret:path}", "url": f"{listener.url}/pager"},
        "phone": {"kind": "template", "url": f"{listener.url}/sms", "body": "to=1&text={text}", "form": "text/plain"},
    }
    for name, sink in sinks.items():
        assert port.ask("PUT", f"/v1/sinks/{name}", sink)[0] == 200
    rule = {"series": "memory_bytes", "above": 1, "for": "0s", "severity": "critical", "about": "look"}
    assert port.ask("PUT", "/v1/alert-rules/alive", rule)[0] == 200
    wait_until("every sink heard of it", lambda: len(listener.heard) >= 5, 60)
    heard = {path: body for path, _, body in listener.heard}
    assert set(heard) == {"/hidden", "/chat", "/api/v2/alerts", "/pager", "/sms"}
    assert json.loads(heard["/hidden"])["alerts"][0]["rule"] == "alive"
    assert json.loads(heard["/pager"])["routing_key"] == "hidden"
    assert json.loads(heard["/api/v2/alerts"])[0]["labels"]["severity"] == "critical"
    assert "alive: memory_bytes is" in heard["/sms"]
    firing = port.get("/v1/alerts")["items"]
    assert [(one["rule"], one["state"], one["fix"]) for one in firing if one["rule"] == "alive"] == [("alive", "firing", "look")]
    assert "hidden" not in json.dumps(port.get("/v1/sinks"))

    port.broker.kill()
    port.broker.start()
    port.address = port.broker.http
    assert {one["name"] for one in port.get("/v1/sinks")["items"]} == set(sinks)
    assert port.ask("DELETE", "/v1/alert-rules/alive")[0] == 204
    assert port.problem("DELETE", "/v1/alert-rules/alive") == "RMQ-7007"
    for name in sinks:
        assert port.ask("DELETE", f"/v1/sinks/{name}")[0] == 204


def test_mail_is_sent_and_a_password_goes_nowhere_without_tls(port):
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), MailServer)
    server.heard = []
    threading.Thread(target=server.serve_forever, daemon=True).start()
    mail = {"kind": "mail", "server": f"127.0.0.1:{server.server_address[1]}", "from": "rapidmq@here", "to": ["a@b", "c@d"]}
    assert port.ask("PUT", "/v1/sinks/mail", mail)[0] == 200
    assert port.ask("POST", "/v1/sinks/mail/test")[0] == 204
    assert {"MAIL FROM:<rapidmq@here>\n", "RCPT TO:<a@b>\n", "RCPT TO:<c@d>\n"} <= set(server.heard)
    assert any("this is a test" in line for line in server.heard)
    assert port.ask("PUT", "/v1/sinks/mail", {**mail, "user": "me", "password": "{secret:path}"})[0] == 200
    assert port.problem("POST", "/v1/sinks/mail/test") == "RMQ-7008"
    assert not any("AUTH" in line for line in server.heard)


def test_what_could_never_work_is_refused(port):
    for path, body in [
        ("/v1/alert-rules/a", {"series": "a"}),
        ("/v1/alert-rules/a", {"series": "a", "above": 1, "below": 2}),
        ("/v1/alert-rules/a", {"series": "a", "above": 1, "for": "soon"}),
        ("/v1/alert-rules/a%20b", {"series": "a", "above": 1}),
        ("/v1/sinks/a", {"kind": "webhook", "url": "file:///etc/passwd"}),
        ("/v1/sinks/a", {"kind": "pagerduty", "key": "in the open"}),
        ("/v1/sinks/a", {"kind": "pigeon"}),
    ]:
        assert port.problem("PUT", path, body) == "RMQ-1007", body
    listener = Listener()
    assert port.ask("PUT", "/v1/sinks/deaf", {"kind": "slack", "url": f"{listener.url}/broken"})[0] == 200
    assert port.problem("POST", "/v1/sinks/deaf/test") == "RMQ-7008"
    assert "500" in next(one["error"] for one in port.get("/v1/sinks")["items"] if one["name"] == "deaf")


def test_a_silence_keeps_sinks_quiet(port):
    listener = Listener()
    assert port.ask("PUT", "/v1/sinks/quiet", {"kind": "slack", "url": listener.url})[0] == 200
    assert port.ask("POST", "/v1/alerts/silences", {"series": "memory*", "for": "1h"})[0] == 200
    assert port.ask("PUT", "/v1/alert-rules/loud", {"series": "memory_bytes", "above": 1, "for": "0s"})[0] == 200

    def alert():
        return next((one for one in port.get("/v1/alerts")["items"] if one["rule"] == "loud" and one["state"] == "firing"), None)

    assert wait_until("fires", alert, 60)["silent_until"] and not listener.heard
    assert port.ask("POST", "/v1/alerts/silences", {"series": "memory*", "for": "0s"})[0] == 200
    wait_until("told after the silence", lambda: listener.heard, 60)
