"""A raw connection that carries frames, and the requests and responses in them."""

import collections
import contextlib
import socket
import struct
import time

from protocol import apis, every

# Stands for the response when the broker closes the connection instead.
CLOSED = {"connection": "closed"}
# A coordinator is loading, unavailable, elsewhere, or still completing a transaction. Every client asks again.
NOT_YET = {14, 15, 16, 51}
PATIENCE_SECONDS = 20


class Connection:
    """Responses must come in the order of their requests."""

    def __init__(self, connected, client_id=b"probe"):
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket, self.reader = connected, connected.makefile("rb")
        self.client_id, self.correlation = client_id, 0
        self.awaited = collections.deque()

    @classmethod
    def to(cls, address, client_id=b"probe", timeout=40):
        host, port = address.rsplit(":", 1)
        return cls(socket.create_connection((host, int(port)), timeout), client_id)

    def write(self, frame):
        """Sends a frame. The next read reports a closed connection."""
        with contextlib.suppress(ConnectionError):
            self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def read(self):
        """The next frame, or None if the connection is closed."""
        with contextlib.suppress(ConnectionError):
            if len(head := self.reader.read(4)) == 4:
                length = int.from_bytes(head, "big")
                return frame if len(frame := self.reader.read(length)) == length else None
        return None

    def send(self, name, version=None, change=bytes, /, **values):
        """Sends a request, by default in its newest version; `change` may alter its bytes. Returns whether a response is due."""
        api = apis()[name]
        version = api.versions[-1] if version is None else version
        self.correlation += 1
        self.write(change(api.encode_request(version, self.correlation, self.client_id, values)))
        is_answered = values.get("acks") != 0
        if is_answered:
            self.awaited.append((api, version, self.correlation))
        return is_answered

    def receive(self):
        """The response to the oldest request."""
        api, version, correlation = self.awaited.popleft()
        frame = self.read()
        return CLOSED if frame is None else api.decode_response(version, correlation, frame)

    def ask(self, name, version=None, /, **values):
        """The first response that does not tell the client to ask again."""
        deadline = time.monotonic() + PATIENCE_SECONDS
        while self.send(name, version, **values):
            response = self.receive()
            if NOT_YET.isdisjoint(every(response, "error_code") + every(response, "partition_error_code")) or time.monotonic() > deadline:
                return response
            time.sleep(0.01)
        return None

    def close(self):
        self.reader.close()
        self.socket.close()
