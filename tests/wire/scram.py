"""The client's side of SCRAM-SHA-256 (RFC 5802)."""

import base64
import hashlib
import hmac

MECHANISM = "SCRAM-SHA-256"


def credential(user, password="secret", **more):
    """An upsertion of AlterUserScramCredentials."""
    salt = b"sixteen bytes..."
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 4096)
    return {"name": user, "mechanism": 1, "iterations": 4096, "salt": salt, "salted_password": salted, **more}


def converse(exchange, user, password):
    """Sends both messages through `exchange`. Returns the last response, where `auth_bytes` says if the broker proved itself."""
    first = f"n={user},r=0123456789abcdefghij"
    response = exchange(f"n,,{first}".encode())
    if not response.get("auth_bytes"):
        return response | {"auth_bytes": False}
    challenge = response["auth_bytes"].decode()
    fields = dict(field.split("=", 1) for field in challenge.split(","))
    salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(fields["s"]), int(fields["i"]))
    final = f"c=biws,r={fields['r']}"
    signed = f"{first},{challenge},{final}".encode()
    key = hmac.digest(salted, b"Client Key", "sha256")
    proof = bytes(a ^ b for a, b in zip(key, hmac.digest(hashlib.sha256(key).digest(), signed, "sha256")))
    response = exchange(f"{final},p=".encode() + base64.b64encode(proof))
    signature = hmac.digest(hmac.digest(salted, b"Server Key", "sha256"), signed, "sha256")
    return response | {"auth_bytes": response.get("auth_bytes") == b"v=" + base64.b64encode(signature)}


def log_in(connection, user="admin", password="secret", version=None):
    """Handshake and login; the last response."""
    connection.ask("SaslHandshake", mechanism=MECHANISM)
    return converse(lambda token: connection.ask("SaslAuthenticate", version, auth_bytes=token), user, password)
