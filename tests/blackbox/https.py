"""Clients of the HTTP port of a broker with TLS and logins."""

import base64
import contextlib
import http.client
import json
import ssl
import subprocess
from urllib.parse import quote

from broker import Broker, binary, wait_until
from test_http_api import Http

PASSWORD = "pä:ss £ w0rd"


def basic(user, password=PASSWORD):
    return {"authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def bearer(token):
    return {"authorization": f"Bearer {token}"}


class Https(Http):
    """Sends `headers` with every request."""

    def __init__(self, broker, headers=None, identity=None, source="127.0.0.1"):
        super().__init__(broker.http)
        self.broker, self.headers, self.source = broker, headers or {}, source
        self.tls = ssl.create_default_context(cafile=broker.certificates / "authority.pem")
        if identity:
            self.tls.load_cert_chain(identity)

    def connect(self):
        return http.client.HTTPSConnection(self.address, timeout=60, context=self.tls, source_address=(self.source, 0))

    def ask(self, method, path, body=None, headers=None):
        return super().ask(method, path, body, self.headers | (headers or {}))

    def do(self, method, path, body=None):
        status, answer = self.ask(method, path, body)
        assert status < 300, answer
        return answer

    @contextlib.contextmanager
    def open(self, method, path, headers=None):
        """The response, with its body still to be read."""
        with contextlib.closing(self.connect()) as connection:
            connection.request(method, path, headers=self.headers | (headers or {}))
            yield connection.getresponse()

    def session(self):
        """The same user as a browser."""
        with self.open("POST", "/v1/session") as response:
            cookie = response.headers["set-cookie"].split(";")[0]
        return Https(self.broker, {"cookie": cookie, "origin": f"https://{self.address}"})

    def user(self, name, *rights):
        """Creates a user. A right is the name of a role, or an entry such as `ALLOW READ topic:a*`."""
        self.do("PUT", f"/v1/users/{quote(name, '')}", {"password": PASSWORD})
        self.grant(name, *rights)
        return Https(self.broker, basic(name))

    def grant(self, name, *rights):
        for right in rights:
            if " " in right:
                self.do("POST", "/v1/acls", entry(name, right))
            else:
                self.do("PUT", f"/v1/roles/{right}/members/{quote(name, '')}")

    def audited(self, **fields):
        """Waits for an event of the audit log."""
        path = f"/v1/audit?limit=1000&q={quote(fields['principal'], '')}"
        wait_until(json.dumps(fields), lambda: any(fields.items() <= event.items() for event in self.get(path)["items"]))


def entry(user, right):
    permission, operation, resource = right.split(" ")
    kind, _, name = resource.partition(":")
    is_prefix = name.endswith("*") and name != "*"
    return {"principal": f"User:{user}", "permission": permission, "operation": operation, "type": kind, "host": "*",
            "name": name[:-1] if is_prefix else name or "kafka-cluster", "pattern": "prefixed" if is_prefix else "literal"}


def make_certificates(folder, *flags):
    subprocess.run([binary(), "certs", "dev", folder, *flags], check=True, capture_output=True)
    return folder


@contextlib.contextmanager
def secured(folder, *flags):
    """The administrator of a new broker."""
    certificates = make_certificates(folder / "certs")
    with Broker(folder / "data", flags=["--tls-certificate", str(certificates / "broker.pem"), "--login", *flags]) as broker:
        broker.certificates = certificates
        broker.password = (broker.data / "admin-password").read_text().strip()
        yield Https(broker, basic("admin", broker.password))
