"""Every client with every kind of login over TLS 1.2 and 1.3, while its logins end and are renewed.

Usage: logins.py [CLIENT...]. Prints the table of docs/logins.md. Each cell has its own broker. Its client writes and reads
numbered records through a relay, which sees the TLS version that was really used and how long each connection was served.
"""

import concurrent.futures
import contextlib
import os
import pathlib
import select
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "blackbox"))

import identity  # noqa: E402
from broker import Broker, binary, wait_until  # noqa: E402

SESSION_S = 10
# After each round a client prints how many records it has read.
FIRST_ROUND = "100\n"
MECHANISMS = ["certificate", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
CLIENTS = ["librdkafka", "java", "franz-go", "sarama", "kafkajs", "kafka-python", "kafka-python-2.0"]
WITHOUT_RENEWAL = {"kafka-python-2.0"}
# librdkafka has no setting for the version.
OPENSSL = "openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\nMaxProtocol=TLSv{}\n"
# `run` installs and builds its client, so one cell starts at a time.
STARTING = threading.Lock()


class Relay(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self):
        super().__init__(("127.0.0.1", 0), Link)
        self.address, self.target = f"127.0.0.1:{self.server_address[1]}", None
        self.versions, self.served = set(), {}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Link(socketserver.BaseRequestHandler):
    def handle(self):
        began, relay = time.monotonic(), self.server
        with contextlib.suppress(OSError), socket.create_connection(relay.target) as broker:
            while data := (source := select.select([broker, self.request], [], [])[0][0]).recv(65536):
                if source is broker:
                    if self not in relay.served:
                        # The ServerHello has the cipher suite behind the session id; those of TLS 1.3 begin with 0x13.
                        relay.versions.add("1.3" if data[44 + data[43]] == 0x13 else "1.2")
                    relay.served[self] = time.monotonic() - began
                (self.request if source is broker else broker).sendall(data)


def start(stack, client, version, mechanism):
    """Starts relay, broker and client, and waits for the client's first round."""
    home = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    certs, key, relay = home / "certs", identity.Key("key", "RS256"), stack.enter_context(Relay())
    subprocess.run([binary(), "certs", "dev", certs], check=True, capture_output=True)
    (home / "keys").write_text(identity.key_set(key))
    (home / "openssl").write_text(OPENSSL.format(version))
    flags = identity.flags(certs, home / "keys", f"login.max-session={SESSION_S}s")
    admin = ["--as", "admin", "--password-file", home / "data" / "admin-password"]
    if mechanism == "certificate":
        flags = [*flags[:2], f"--set=tls.client-authority={certs}/authority.pem", "--set=super-users=CN=client"]
        admin = ["--identity", certs / "client.pem"]
    flags += ["--kafka-advertise", relay.address, "--http-listen=off", "--set=group.initial-rebalance-delay=0"]
    broker = stack.enter_context(Broker(home / "data", cores=1, flags=flags))
    relay.target = tuple(broker.address.split(":"))
    broker.cli("topic", "create", "numbers", "--authority", certs / "authority.pem", *admin).check_returncode()
    relay.versions.clear()
    secret = key.token("ada", roles=["platform"]) if mechanism in ("OAUTHBEARER", "certificate") else admin[-1].read_text().strip()
    told = {"CLIENT": client, "TLS": version, "MECHANISM": mechanism, "USER": "admin", "SECRET": secret, "CERTS": certs,
            "TOPIC": "numbers", "STOP": home / "stop"}
    environment = {**os.environ, "OPENSSL_CONF": home / "openssl", **{f"LOGIN_{name}": value for name, value in told.items()}}
    with open(home / "rounds", "w") as rounds:
        process = subprocess.Popen([HERE / "run", f"login-{client}", relay.address], env=environment, stdout=rounds)
    stack.callback(process.kill)
    wait_until("the first round", lambda: FIRST_ROUND in (home / "rounds").read_text() or process.poll() is not None, 600)
    return home, relay, broker, process


def cell(client, version, mechanism):
    with contextlib.ExitStack() as stack:
        with STARTING:
            home, relay, broker, process = start(stack, client, version, mechanism)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(2.5 * SESSION_S)
        (home / "stop").touch()
        assert process.wait(60) == 0, "the client failed"
        errors = [line for line in (home / "rounds").read_text().partition(FIRST_ROUND)[2].splitlines() if not line.isdigit()]
        assert not errors, errors
        assert relay.versions == {version}, relay.versions
        if mechanism != "certificate" and client in WITHOUT_RENEWAL:
            assert "has expired" in broker.log(), "a login outlived its session"
            return "reconnects"
        assert "has expired" not in broker.log(), "a login was not renewed in time"
        assert sum(span > 2 * SESSION_S for span in relay.served.values()) >= 2, "writer and reader keep their connections"
        return "works" if mechanism == "certificate" else "renews"


def main(clients):
    print(f"| client | TLS | {' | '.join(MECHANISMS)} |\n{'| --- ' * (2 + len(MECHANISMS))}|")
    has_failed = False
    with concurrent.futures.ThreadPoolExecutor(10) as pool:
        rows = {(client, version): [pool.submit(cell, client, version, mechanism) for mechanism in MECHANISMS]
                for client in clients for version in ("1.2", "1.3")}
        for names, cells in rows.items():
            words = [f"FAILED: {one.exception()}" if one.exception() else one.result() for one in cells]
            has_failed |= any(one.exception() for one in cells)
            print(f"| {' | '.join([*names, *words])} |", flush=True)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:] or CLIENTS))
