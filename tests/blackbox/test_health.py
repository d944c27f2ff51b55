"""`rapidmq health`, which is the health check of the container image."""

import http.server
import os
import subprocess
import threading

import pytest

from broker import binary, wait_until
from network import Network
from plain import Plain, refused


def test_a_secure_broker_with_the_defaults_of_the_image_is_probed_without_credentials(tmp_path):
    subprocess.run([binary(), "certs", "dev"], cwd=tmp_path, check=True, capture_output=True)
    flags = ["--set", "container=true", "--set", "storage.ballast=0", "--data-dir", "data", "--cores", "1", "--tls", "certs", "--login"]
    # Docker passes the proxy of its host to every container.
    environment = {"PATH": os.environ["PATH"], "HTTP_PROXY": "http://127.0.0.1:1", "RAPIDMQ_CONTEXT": "missing"}
    with Network() as network, Plain(tmp_path, "serve", *flags, network=network) as broker:
        assert broker.serves() == "0.0.0.0:9092"
        for listen in ("0.0.0.0:9494", ":9494", "127.0.0.2:9494"):
            wait_until(listen, lambda: broker.cli("health", env={**environment, "RAPIDMQ_HTTP_LISTEN": listen}).returncode == 0)
        broker.stop()
        done = broker.cli("health", env=environment)
        assert done.returncode == 5 and "no broker answers at 127.0.0.1:9494" in done.stderr


@pytest.mark.parametrize("status", [503, 404, 302])
def test_only_the_status_200_is_ready(tmp_path, status):
    class Answer(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.1 %d No\r\nLocation: /\r\nContent-Length: 9\r\n\r\ndisk full" % status)

    with http.server.HTTPServer(("127.0.0.1", 0), Answer) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        code, why, _ = refused(tmp_path, "health", "--http-listen", f"127.0.0.1:{server.server_port}")
    assert code == 5 and f"why: {status}" in why and "disk full" in why


@pytest.mark.parametrize("listen", ["off", "127.0.0.1:0", "localhost", "localhost:x"])
def test_an_address_without_a_fixed_port_is_refused(tmp_path, listen):
    code, why, _ = refused(tmp_path, "health", "--http-listen", listen)
    assert code == 2 and f"`{listen}` cannot be probed" in why


def test_the_defaults_of_the_image_open_no_unprotected_port(tmp_path):
    start = ["serve", "--set", "container=true", "--data-dir", "data"]
    code, why, fix = refused(tmp_path, *start, env={})
    assert code == 2 and "no TLS and no login" in why and "docker run -p 127.0.0.1:9092:9092" in fix
    code, _, fix = refused(tmp_path, *start, "--set", "insecure=true", env={})
    assert code == 2 and "http-insecure" in fix
