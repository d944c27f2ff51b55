"""An identity provider for tests: keys, tokens that PyJWT signs, and an HTTPS server for the key set."""

import http.server
import json
import ssl
import threading
import time

import jwt
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

ISSUER, AUDIENCE = "https://login.example", "rapidmq"
MAKERS = {
    "RS256": lambda: rsa.generate_private_key(65537, 2048),
    "PS256": lambda: rsa.generate_private_key(65537, 2048),
    "ES256": lambda: ec.generate_private_key(ec.SECP256R1()),
    "ES384": lambda: ec.generate_private_key(ec.SECP384R1()),
    "EdDSA": ed25519.Ed25519PrivateKey.generate,
}


class Key:
    """One signing key."""

    def __init__(self, name, algorithm="ES256"):
        self.name, self.algorithm, self.private = name, algorithm, MAKERS[algorithm]()

    def public(self):
        return {**jwt.get_algorithm_by_name(self.algorithm).to_jwk(self.private.public_key(), as_dict=True), "kid": self.name}

    def token(self, subject, headers=None, **claims):
        claims = {"iss": ISSUER, "aud": AUDIENCE, "sub": subject, "exp": int(time.time()) + 3600, **claims}
        return jwt.encode(claims, self.private, self.algorithm, {"kid": self.name, **(headers or {})})


def key_set(*keys):
    return json.dumps({"keys": [key.public() for key in keys]})


def flags(certificates, keys, *settings):
    """Flags of a broker with TLS and logins that trusts these keys. The provider's role `platform` makes administrators."""
    settings = [f"oauth.issuer={ISSUER}", f"oauth.audience={AUDIENCE}", f"oauth.keys={keys}", "oauth.roles=platform=admin", *settings]
    return ["--tls-certificate", str(certificates / "broker.pem"), "--login", *(f"--set={one}" for one in settings)]


class KeyServer(http.server.HTTPServer):
    """Answers every path with `body`, except /moved, and records the paths."""

    def __init__(self, certificates, body):
        super().__init__(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificates / "broker.pem")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        self.body, self.paths, self.url = body, [], f"https://127.0.0.1:{self.server_port}"
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.server.body.encode()
        self.server.paths.append(self.path)
        self.send_response(302 if self.path == "/moved" else 200)
        self.send_header("location", "/inner")
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
