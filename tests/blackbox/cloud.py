"""Imitates the metadata service of a cloud. As a program, it prints every request."""

import contextlib
import http.server
import json
import subprocess
import sys

SERVICE, PRIVATE, PUBLIC = "169.254.169.254", "10.0.1.5", "203.0.113.9"
AZURE = "/metadata/instance/network/interface/0/ipv4/ipAddress/0/{}IpAddress?api-version=2021-02-01&format=text"
GOOGLE = "/computeMetadata/v1/instance/network-interfaces/0/"
FRONTEND = json.dumps({"loadbalancer": {"publicIpAddresses": [{"frontendIpAddress": PUBLIC, "privateIpAddress": PRIVATE}]}})
# The header that each cloud requires, and its answers.
CLOUDS = {
    "aws": ("X-aws-ec2-metadata-token", "token", {"/latest/meta-data/local-ipv4": PRIVATE, "/latest/meta-data/public-ipv4": PUBLIC}),
    "azure": ("Metadata", "true", {AZURE.format("private"): PRIVATE, AZURE.format("public"): "",
                                   "/metadata/loadbalancer?api-version=2020-10-01": FRONTEND}),
    "google": ("Metadata-Flavor", "Google", {GOOGLE + "ip": PRIVATE, GOOGLE + "access-configs/0/external-ip": PUBLIC}),
}
FAULTS = {"missing": (404, ""), "portal": (200, "<html>"), "redirect": (302, PUBLIC), "huge": (200, PUBLIC + " " * 300_000)}


@contextlib.contextmanager
def metadata(inside, cloud):
    """Serves in the network that `inside` enters. The list has all requests after the block."""
    for address in (SERVICE, PRIVATE, PUBLIC):
        subprocess.run(inside("ip", "address", "replace", address, "dev", "lo"), check=True)
    requests = []
    with subprocess.Popen(inside(sys.executable, "-u", __file__, cloud), stdout=subprocess.PIPE, text=True) as server:
        try:
            assert server.stdout.readline() == "ready\n"
            yield requests
        finally:
            server.kill()
            requests += server.stdout.read().splitlines()


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, cloud):
        if cloud == "silent":
            self.rfile.read()
            sys.exit()
        if cloud in FAULTS:
            return FAULTS[cloud]
        if (cloud, self.command, self.path) == ("aws", "PUT", "/latest/api/token"):
            is_right = self.headers["X-aws-ec2-metadata-token-ttl-seconds"] and not self.headers["Transfer-Encoding"]
            return (200, "token") if is_right else (400, "")
        header, value, answers = CLOUDS[cloud]
        if self.headers[header] != value:
            return 401, ""
        return (200, answers[self.path]) if self.path in answers else (404, "")

    def do_GET(self):
        print(self.command, self.path)
        status, text = self.answer(sys.argv[1])
        self.wfile.write(f"HTTP/1.0 {status} -\r\nLocation: /elsewhere\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())

    do_PUT = do_GET


if __name__ == "__main__":
    server = http.server.HTTPServer((SERVICE, 80), Handler)
    print("ready")
    server.serve_forever()
