"""The audit log: what it holds, and that tools which we did not write can check it."""

import hashlib
import json
import subprocess

import pytest

from secured import Secured

# The prefix before the 32 bytes of an Ed25519 key in DER (RFC 8410).
KEY_PREFIX = "302a300506032b6570032100"


@pytest.fixture
def secured(tmp_path):
    with Secured(tmp_path / "data") as broker:
        yield broker


def check(lines, public_key, folder):
    """Checks an export as docs/audit.md describes it; returns the number of heads."""
    (folder / "key").write_bytes(bytes.fromhex(KEY_PREFIX + public_key))
    previous, heads = "", [None]
    for seq, line in enumerate(lines):
        record = json.loads(line)
        assert (record["seq"], record["prev"]) == (seq, previous)
        previous = hashlib.sha256(line.encode()).hexdigest()
        if record["action"] == "HEAD":
            assert record["prev_head"] in heads
            heads.append(seq)
            (folder / "signed").write_text(line.rpartition(',"signature":')[0])
            (folder / "signature").write_bytes(bytes.fromhex(record["signature"]))
            command = "openssl pkeyutl -verify -pubin -inkey key -keyform DER -rawin -in signed -sigfile signature"
            subprocess.run(command.split(), cwd=folder, check=True, capture_output=True)
    return len(heads) - 1


def test_the_chain_has_every_change_over_kills_and_an_edited_export_is_caught(secured, tmp_path):
    for number, end in enumerate([secured.kill, secured.stop, secured.kill]):
        secured.admin("acl", "allow", "anna", "read", f"topic:t{number}")
        end()
        secured.start()
    secured.admin("topic", "create", "last")
    assert [event["detail"] for event in secured.audited("--action", "create-acl")] == [f"ALLOW User:anna READ topic:t{n}" for n in range(3)]
    verify = ["audit", "verify", "--public-key", secured.data / "audit-key.pub"]
    assert "intact and signed" in secured.admin(*verify)
    (tmp_path / "heads").write_text(secured.admin("audit", "head"))
    export = secured.admin("audit", "export")
    lines = export.splitlines(keepends=True)
    assert check(export.splitlines(), (secured.data / "audit-key.pub").read_text(), tmp_path) >= 4
    edited = next(seq for seq, line in enumerate(lines) if "topic:t1" in line)
    for text, code, said in [(export.replace("\n", "\r\n"), 0, "intact"), (export.replace("topic:t1", "topic:t9"), 1, f"record {edited} was edited"),
                             (export.replace(lines[edited], ""), 1, f"record {edited} is missing"), ("".join(lines[:edited]), 1, "was cut")]:
        (tmp_path / "export").write_text(text)
        done = secured.run(*verify, "--file", tmp_path / "export", "--heads", tmp_path / "heads")
        assert done.returncode == code and said in done.stdout + done.stderr, done.stderr


def test_an_auditor_sees_who_was_refused_what_and_names_do_not_reach_the_terminal(secured):
    secured.create_user("eve")
    assert secured.run("group", "describe", "\x1b[2Jforged\nrow", user="eve").returncode == 4
    event = secured.audited("--user", "eve", "--result", "denied")[0]
    assert (event["address"], event["action"], event["resource"]) == ("127.0.0.1", "DESCRIBE", "group:\x1b[2Jforged\nrow")
    secured.admin("role", "grant", "consumer", "--to", "eve")
    assert "role grant auditor" in secured.run("audit", "query", user="eve").stderr
    secured.admin("role", "grant", "auditor", "--to", "eve")
    assert r"group:\u{1b}[2Jforged\nrow" in secured.run("audit", "query", user="eve").stdout
    assert secured.run("audit", "verify", "--public-key", secured.data / "audit-key.pub", user="eve").returncode == 0


def test_an_attempt_to_shorten_the_audit_log_fails_and_is_recorded(secured):
    assert "audit.retention" in secured.run("topic", "alter", "__audit", "--set", "retention.ms=1").stderr
    assert secured.audited("--result", "failed")[0]["resource"] == "topic:__audit"


def test_a_broker_does_not_start_with_a_key_that_is_damaged_or_public(secured):
    secured.stop()
    key = secured.data / "audit-key"
    for change, said in [(lambda: key.write_text("short"), "restore it"), (lambda: key.chmod(0o644), "chmod 600")]:
        change()
        with pytest.raises(AssertionError, match=said):
            secured.start()
