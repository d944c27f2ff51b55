"""The start of a connection, framing, and the order of responses."""

import struct

from probe import WAIT_MS, batch, fetching, producing, versions

SOFTWARE = {"client_software_name": "probe", "client_software_version": "1.0"}


def probe_api_versions(p):
    def ask(label, version, **values):
        response = p.connect().ask("ApiVersions", version, **SOFTWARE | values)
        p.note(label, {"error_code": response["error_code"], "api_keys": [api for api in response["api_keys"] if api["api_key"] == 18]})

    p.ask("everything", "ApiVersions", **SOFTWARE)
    for version in [*versions("ApiVersions"), 99]:
        ask(f"v{version}", version)
    for name in ("", "-probe", "two words", "probe.", "a_b"):
        ask(f"software name '{name}'", 3, client_software_name=name)
    cluster = p.ask(None, "Metadata")["cluster_id"]
    ask("this broker", 5, cluster_id=cluster, node_id=1)
    ask("another broker", 5, cluster_id=cluster, node_id=2)
    ask("another cluster", 5, cluster_id="other", node_id=1)
    ask("a cluster without a broker", 5, cluster_id=cluster)
    ask("a broker without a cluster", 5, node_id=1)


def probe_frames(p):
    changes = {
        "unknown key": lambda frame: b"\x7f\x00" + frame[2:],
        "negative key": lambda frame: b"\xff\xff" + frame[2:],
        "negative version": lambda frame: frame[:2] + b"\xff\xff" + frame[4:],
        "trailing bytes": lambda frame: frame + b"more",
        "unknown tagged field": lambda frame: frame[:-1] + b"\x01\x63\x02ab",
        "cut body": lambda frame: frame[:-2],
        "cut header": lambda frame: frame[:5],
        "empty frame": lambda frame: b"",
    }
    for label, change in changes.items():
        connection = p.connect()
        connection.send("Metadata", None, change)
        p.note(label, connection.receive())
    for name, version in (("Metadata", 99), ("Produce", 2), ("Fetch", 3), ("ListOffsets", 0), ("OffsetCommit", 1), ("Vote", 0)):
        p.ask(f"{name} v{version}", name, version)
    for length in (-1, 2**31 - 1):
        connection = p.connect()
        connection.socket.sendall(struct.pack(">i", length))
        p.note(f"length {length}", connection.read())
    for client_id in (None, b"", b"\xff"):
        p.note(f"client id {client_id}", p.connect(client_id).ask("Metadata"))
    for correlation in (-2**31, -1, 2**31 - 1):
        p.connection.correlation = correlation - 1
        p.ask(f"correlation id {correlation}", "Metadata")


def probe_login_where_none_is_needed(p):
    p.ask("handshake", "SaslHandshake", mechanism="PLAIN")
    p.ask("token", "SaslAuthenticate", auth_bytes=b"\0a\0b")
    p.ask("afterwards", "Metadata")


def probe_order(p):
    topic, waiting = p.topic(), p.connect()
    waiting.send("Fetch", **fetching(topic, min_bytes=1, max_wait_ms=WAIT_MS))
    waiting.send("Metadata")
    p.produce(None, topic, batch())
    p.note("the long poll comes first", waiting.receive())
    p.note("the request behind it comes second", waiting.receive())
    for count in range(1, 6):
        p.connection.send("Produce", **producing(topic, batch(count)))
    for count in range(1, 6):
        p.note(f"pipelined batch {count}", p.connection.receive())
