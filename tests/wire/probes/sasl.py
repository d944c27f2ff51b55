"""The steps of a login, in and out of order."""

from probe import versions
from scram import MECHANISM, converse, credential, log_in


def probe_order(p):
    handshake, token = ("SaslHandshake", {"mechanism": MECHANISM}), ("SaslAuthenticate", {"auth_bytes": b"nonsense"})
    metadata = ("Metadata", {})
    conversations = {"no login": [], "unknown mechanism": [("SaslHandshake", {"mechanism": "NONSENSE"})], "no handshake": [token],
                     "only a handshake": [handshake], "two handshakes": [handshake, handshake], "bad token": [handshake, token]}
    for label, steps in conversations.items():
        connection = p.connect()
        p.note(f"{label}: versions", connection.ask("ApiVersions", 2)["error_code"])
        for number, (api, values) in enumerate([*steps, metadata], 1):
            p.note(f"{label}: {number} {api}", connection.ask(api, **values))


def probe_logins(p):
    user, other = p.name("user"), p.name("other")
    p.ask(None, "AlterUserScramCredentials", upsertions=[credential(user), credential(other)])

    def attempt(label, connection, *args, **more):
        p.note(label, log_in(connection, *args, **more))
        p.note(f"after {label}", connection.ask("Metadata"))
        return connection

    for version in versions("SaslAuthenticate"):
        attempt(f"v{version}", p.connect(), user, version=version)
    p.note("a token after the login", attempt("one login", p.connect(), user).ask("SaslAuthenticate", auth_bytes=b"more"))
    attempt("renewal", attempt("first login", p.connect(), user), user)
    attempt("renewal as another user", attempt("login", p.connect(), user), other)
    for password in ("secret", "wrong"):
        raw = p.connect()
        raw.ask("SaslHandshake", 0, mechanism=MECHANISM)
        p.note(f"raw tokens, {password}", converse(lambda token: raw.write(token) or {"auth_bytes": raw.read()}, user, password))
        p.note(f"after raw tokens, {password}", raw.ask("Metadata"))
    attempt("wrong password", p.connect(), user, "wrong")
    attempt("unknown user", p.connect(), p.missing.name)
