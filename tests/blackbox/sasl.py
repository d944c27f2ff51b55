"""Logins by hand, one attempt at a time and from any address of the loopback network."""

import base64
import functools
import socket
import ssl
import struct
import urllib.request

from wire import Wire, text


@functools.cache
def context(certificates):
    return ssl.create_default_context(cafile=certificates / "authority.pem")


class Login(Wire):
    """A connection, with TLS if there are certificates. `code`, `message` and `lifetime` are those of the last answer."""

    def __init__(self, broker, certificates=None, source="127.0.0.1"):
        host, port = broker.address.split(":")
        self.socket = socket.create_connection((host, port), 30, (source, 0))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if certificates:
            self.socket = context(certificates).wrap_socket(self.socket, server_hostname=host)

    def choose(self, mechanism):
        self.send(17, 1, 1, text(mechanism.encode()))
        return struct.unpack_from(">h", self.receive()[1])[0]

    def say(self, token):
        self.send(36, 1, 2, struct.pack(">i", len(token)) + token.encode())
        return self

    def hear(self):
        """The broker's token. `code` is None if it closed the connection instead."""
        try:
            _, body = self.receive()
        except (AssertionError, ConnectionError):
            self.code = None
            return ""
        self.code, length = struct.unpack_from(">hh", body)
        end = 4 + max(length, 0)
        self.message, self.lifetime = body[4:end].decode(), int.from_bytes(body[-8:], "big")
        return body[end + 4:-8].decode()

    def plain(self, user, password):
        assert self.choose("PLAIN") == 0
        self.say(f"\0{user}\0{password}").hear()
        return self

    def bearer(self, token):
        assert self.choose("OAUTHBEARER") == 0
        if challenge := self.say(f"n,,\1auth=Bearer {token}\1\1").hear():
            assert challenge == '{"status":"invalid_token"}'
            self.say("\1").hear()
        return self

    def challenge(self, user):
        """Nonce, salt and iterations of SCRAM, each with its key."""
        assert self.choose("SCRAM-SHA-512") == 0
        return self.say(f"n,,n={user},r=abc").hear().split(",")

    def is_served(self):
        """Whether ListGroups is answered."""
        try:
            self.send(16, 0, 3)
            return self.receive()[0] == 3
        except (AssertionError, ConnectionError, ssl.SSLError):
            return False

    def is_admin(self):
        """Whether DescribeAcls is allowed."""
        self.send(29, 1, 4, struct.pack(">bhbhhbb", 1, -1, 1, -1, -1, 1, 1))
        return {0: True, 31: False}[struct.unpack_from(">h", self.receive()[1], 4)[0]]


def admin_password(broker):
    return (broker.data / "admin-password").read_text().strip()


def get(broker, path, method="GET"):
    """The HTTP response for admin."""
    basic = base64.b64encode(f"admin:{admin_password(broker)}".encode()).decode()
    headers = {"authorization": f"Basic {basic}", "content-type": "application/json"}
    request = urllib.request.Request(f"http://{broker.http}{path}", headers=headers, method=method)
    return urllib.request.urlopen(request, timeout=60).read()


def counted(broker, metric, mechanism):
    lines = get(broker, "/metrics").decode().splitlines()
    return sum(int(line.split()[-1]) for line in lines if line.startswith(metric + "{") and f'"{mechanism}"' in line)
