"""Rights on the HTTP port: every route for every kind of user, and what lists and numbers give away."""

import json
import re

import jsonschema_rs
import pytest
from confluent_kafka.admin import (AclBinding, AclBindingFilter, AclOperation, AclPermissionType, AdminClient, ResourcePatternType,
                                   ResourceType, ScramCredentialInfo, ScramMechanism, UserScramCredentialUpsertion)

from broker import ROOT, wait_until
from https import PASSWORD, Https, basic, bearer, entry, secured

DOCUMENT = json.loads((ROOT / "gateway/src/openapi.json").read_text())
# The registry has Confluent's errors, and ours below a prefix.
ROUTES = [(method.upper(), "/v1/registry" * ("Schemas" in operation["tags"]) + path.replace("{version}", "1").replace("ids/{id}", "ids/1"), operation["x-needs"])
          for path, methods in DOCUMENT["paths"].items() for method, operation in methods.items() if not path.startswith("/health/")]
RIGHTS = {right for *_, needs in ROUTES for right in re.split(" or | and ", needs)} - {"login"}
# A user's grants, and the rights that follow on the cluster and on names that begin with `ours`.
USERS = {
    "nothing": ([], ""),
    "elsewhere": (["ALLOW ALL topic:theirs*", "ALLOW ALL group:theirs*"], ""),
    "literal": (["ALLOW WRITE topic:ours", "ALLOW WRITE topic:ours-missing"], "WRITE topic, DESCRIBE topic"),
    "prefixed": (["ALLOW READ topic:our*", "ALLOW DELETE group:our*"], "READ topic, DESCRIBE topic, DELETE group, DESCRIBE group"),
    "wildcard": (["ALLOW DELETE topic:*", "ALLOW DELETE group:*"], "DELETE topic, DESCRIBE topic, DELETE group, DESCRIBE group"),
    "denied": (["consumer", "DENY ALL topic:ours*", "DENY READ group:*"], "DESCRIBE group"),
    "monitor": (["ALLOW DESCRIBE cluster"], "DESCRIBE cluster"),
    "producer": (["producer"], "WRITE topic, DESCRIBE topic"),
    "consumer": (["consumer"], "READ topic, DESCRIBE topic, READ group, DESCRIBE group"),
    "auditor": (["auditor"], "DESCRIBE topic, DESCRIBE_CONFIGS topic, DESCRIBE group, DESCRIBE cluster, DESCRIBE_CONFIGS cluster, READ __audit"),
    "operator": (["operator"], "ALTER topic, ALTER_CONFIGS topic, DESCRIBE topic, DESCRIBE_CONFIGS topic, DESCRIBE group, DESCRIBE cluster, "
                               "ALTER_CONFIGS group, DESCRIBE_CONFIGS cluster, ALTER_CONFIGS cluster"),
    "chaos": (["chaos"], "ALTER topic, ALTER_CONFIGS topic, DESCRIBE topic, DESCRIBE_CONFIGS topic, DESCRIBE group, DESCRIBE cluster, "
                         "ALTER_CONFIGS group, DESCRIBE_CONFIGS cluster, ALTER_CONFIGS cluster, role chaos"),
    "admin": (["admin", "DENY ALL topic:*"], ", ".join(RIGHTS)),
}


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("rights")) as admin:
        for name in ("ours", "hidden"):
            admin.do("POST", f"/v1/topics/{name}/records", "one")
        for name in ("ours", "hidden"):
            admin.do("POST", f"/v1/groups/{name}/offsets", {"to": "start", "topics": ["ours", "hidden"]})
        yield admin


def address(path, name):
    return re.sub("{.*?}", name, path)


def check_every_route(client, rights):
    """An unknown parameter is looked at right after the rights, so an allowed request gets 400 and changes nothing.

    The registry takes any parameter. It has no subjects here, and a change has no body.
    """
    connection = client.connect()

    def ask(method, path):
        connection.request(method, path, headers=client.headers)
        answer = json.load(connection.getresponse())
        return json.dumps(answer | {"request": 0} if isinstance(answer, dict) else answer)

    for method, path, needs in ROUTES:
        if needs == "login" or any(set(way.split(" and ")) <= set(rights.split(", ")) for way in needs.split(" or ")):
            answer = ask(method, address(path, "ours") + "?probe")
            assert "RMQ-6" not in answer if path.startswith("/v1/registry") else "RMQ-1001" in answer, (method, path)
            continue
        there, missing = (ask(method, address(path, name)) for name in ("ours", "ours-missing"))
        assert "RMQ-6003" in there and there == missing.replace("-missing", ""), (method, path)
    connection.close()


@pytest.mark.parametrize("name", USERS)
def test_an_admin_call_without_a_check_does_not_exist_on_any_route(admin, name):
    given, rights = USERS[name]
    check_every_route(admin.user(f"m-{name}", *given), rights)


def test_a_session_and_a_limited_token_have_the_rights_of_their_login_on_every_route(admin):
    token = admin.do("POST", "/v1/tokens", {"roles": ["consumer"]})["token"]
    client = Https(admin.broker, bearer(token))
    for one in (client, client.session()):
        check_every_route(one, USERS["consumer"][1])
        assert one.problem("POST", "/v1/tokens", {}) == "RMQ-6003"
        assert one.get("/v1/changes")["items"] == []


def test_no_route_answers_without_a_login_or_after_its_end(admin):
    ended = admin.session()
    ended.do("DELETE", "/v1/session")
    others = [("GET", path, None) for path in ("/v1/socket", "/openapi.json", "/errors/RMQ-1001", "/v1/nothing", "//metrics", "/health/../metrics")]
    for client in (Https(admin.broker), ended):
        for method, path, _ in ROUTES + others:
            assert client.problem(method, address(path, "ours")) == "RMQ-6010", (method, path)


def test_the_guard_judges_names_that_are_in_the_body(admin):
    user = admin.user("body", "ALLOW CREATE topic:made*", "ALLOW ALTER topic:ours", "ALLOW READ group:*", "ALLOW WRITE topic:new")
    for query in ("", "?dry_run=true"):
        for name in ("hidden", "missing"):
            assert user.problem("POST", f"/v1/topics{query}", {"name": name}) == "RMQ-6003"
        for name in ("hidden", "missing", "ours"):
            for body in ({"to": "end", "topics": [name]}, {"offsets": {f"{name}/0": 0}}):
                assert user.problem("POST", f"/v1/groups/g/offsets{query}", body) == "RMQ-6003"
        assert user.problem("PATCH", f"/v1/topics/ours{query}", {"partitions": 9, "configs": {"retention.ms": 1}}) == "RMQ-6003"
    assert user.problem("POST", "/v1/topics/new/records", "x") == "RMQ-2003"
    assert user.problem("POST", "/v1/tokens", {"user": "admin"}) == "RMQ-6003"
    assert admin.get("/v1/topics/ours")["partitions"] < 9
    user.do("POST", "/v1/topics", {"name": "made"})


def test_the_exact_right_is_enough_for_each_operation(admin):
    admin.do("POST", "/v1/topics", {"name": "exact"})
    steps = [
        (["WRITE topic"], "POST", "topics/exact/records", "one"),
        (["READ topic"], "GET", "topics/exact/search?from=start", None),
        (["ALTER_CONFIGS topic", "DESCRIBE topic"], "PATCH", "topics/exact", {"configs": {"retention.ms": 10**9}}),
        (["READ topic", "READ group"], "POST", "groups/exact/offsets", {"to": "start", "topics": ["exact"]}),
        (["DESCRIBE group"], "GET", "groups/exact", None),
        (["DELETE group"], "DELETE", "groups/exact", None),
        (["READ topic"], "GET", "delayed/exact", None),
        (["DELETE topic"], "POST", "topics/exact/purge", {"before": "end", "after": "0"}),
        (["DELETE topic"], "DELETE", "topics/exact", None),
    ]
    for number, (rights, method, path, body) in enumerate(steps):
        admin.user(f"exact-{number}", *(f"ALLOW {right}:exact" for right in rights)).do(method, f"/v1/{path}", body)


def test_a_condition_on_a_key_needs_the_right_to_read_it(admin):
    admin.do("POST", "/v1/topics", {"name": "table", "configs": {"rapidmq.keys.index": "true"}})
    writer, both = admin.user("kv-writer", "ALLOW WRITE topic:table"), admin.user("kv-both", "ALLOW WRITE topic:table", "ALLOW READ topic:table")
    writer.do("PUT", "/v1/kv/table/a", "one")
    for user, code in ((writer, "RMQ-6003"), (both, "RMQ-8402")):
        conditional = Https(admin.broker, user.headers | {"If-None-Match": "*"})
        wait_until(code, lambda: conditional.problem("PUT", "/v1/kv/table/a", "two") == code)


def test_lists_counts_metrics_history_and_alerts_leave_hidden_names_out(admin):
    user = admin.user("narrow", "ALLOW DESCRIBE cluster", "ALLOW DESCRIBE topic:ours", "ALLOW DESCRIBE group:ours")
    wait_until("a history", lambda: admin.get("/v1/topics") and "groups/hidden/lag_records" in admin.get("/v1/history")["names"])
    rule = {"series": "groups/hidden/lag_records", "above": 0, "for": "0s"}
    admin.do("PUT", "/v1/alert-rules/late", rule)
    wait_until("an alert", lambda: "hidden" in json.dumps(admin.get("/v1/alerts")))
    for path in ("/v1/topics", "/v1/groups", "/v1/groups/ours", "/metrics", "/v1/history", "/v1/alerts", "/v1/alert-rules", "/v1/changes"):
        assert "hidden" in json.dumps(admin.get(path)) and "hidden" not in json.dumps(user.get(path)), path
    first = user.get("/v1/topics?limit=1&internal=true")
    assert ([(one["name"], one["groups"]) for one in first["items"]], first["of"], first["next"]) == ([("ours", 1)], 1, None)
    assert user.get("/v1/cluster")["topics"] == 1 and user.get("/v1/groups?topic=hidden")["total"] == 0
    assert (user.get("/v1/groups/ours")["lag_records"], admin.get("/v1/groups/ours")["lag_records"]) == (1, 2)
    for series in ("groups/hidden/lag_records", "groups/ours/lag_records", "groups/missing/lag_records"):
        assert user.get(f"/v1/history?series={series}")["series"] == {series: []}
    assert [bool(one.do("POST", "/v1/alert-rules/x/test", rule)["items"]) for one in (admin, user)] == [True, False]


def test_a_change_is_undone_only_by_its_author_and_only_with_the_right(admin):
    author = admin.user("author", "ALLOW ALL topic:undone")
    author.do("POST", "/v1/topics", {"name": "undone"})
    purge = author.do("POST", "/v1/topics/undone/purge", {"before": "end"})["change"]
    config = author.do("PATCH", "/v1/topics/undone", {"configs": {"retention.ms": 10**9}})["change"]
    assert admin.user("meddler").problem("POST", f"/v1/changes/{purge['id']}/undo") == "RMQ-7005"
    assert author.do("POST", f"/v1/changes/{purge['id']}/undo")["by"] == "User:author"
    admin.grant("author", "DENY ALTER_CONFIGS topic:undone")
    assert author.problem("POST", f"/v1/changes/{config['id']}/undo") == "RMQ-6003"


def test_logins_denials_and_actions_of_operators_are_audited_but_filtering_is_not(admin):
    user = admin.user("watched", "ALLOW ALTER_CONFIGS cluster").session()
    user.get("/v1/topics")
    user.problem("GET", "/v1/topics/ours/records")
    user.do("POST", "/v1/alerts/silences", {"series": "x", "for": "1h"})
    user.problem("DELETE", "/v1/alert-rules/none")
    user.do("DELETE", "/v1/session")
    for action, resource, result in (("LOGIN", "http", "allowed"), ("READ", "topic:ours", "denied"), ("LOGOUT", "http", "allowed"),
                                     ("SILENCE_ALERTS", "http:/v1/alerts/silences", "allowed"),
                                     ("DELETE_ALERT_RULE", "http:/v1/alert-rules/none", "failed")):
        admin.audited(principal="User:watched", address="127.0.0.1", action=action, resource=resource, result=result)
    assert len(admin.get("/v1/audit?q=User:watched&result=denied")["items"]) == 1


def test_pages_of_the_audit_log_show_every_event_of_the_topic_once(admin):
    before = admin.get("/v1/audit?limit=1")["next"]
    kept, paged = [], []
    for start in range(0, before, 500):
        kept += admin.get(f"/v1/topics/__audit/records?from={start}&max={min(500, before - start)}")["records"]
    while before is not None:
        page = admin.get(f"/v1/audit?limit=97&before={before}")
        paged, before = paged + page["items"], page["next"]
    assert paged and paged[::-1] == [one["value"]["data"] for one in kept if one["value"]["data"]["action"] != "HEAD"]
    assert admin.problem("POST", "/v1/topics/__audit/records", "forged") == "RMQ-2007"


def test_the_answers_about_security_have_the_documented_form(admin):
    admin.user("formal", "ALLOW READ topic:ours")
    answers = {"Token": admin.do("POST", "/v1/tokens", {"ttl": "1h"}), "SavedUser": admin.do("PUT", "/v1/users/formal", {})}
    paths = {"Me": "me", "Users": "users", "Roles": "roles", "Acls": "acls", "Tokens": "tokens", "AuditEvents": "audit",
             "Verdict": "acls/why?user=formal&operation=READ&resource=topic:ours"}
    answers |= {name: admin.get(f"/v1/{path}") for name, path in paths.items()}
    for name, answer in answers.items():
        jsonschema_rs.validate({"$ref": f"#/components/schemas/{name}", "components": DOCUMENT["components"]}, answer)
    assert answers["Verdict"] == {"allowed": True, "rule": "ALLOW User:formal READ topic:ours"}
    assert answers["Token"]["token"] not in json.dumps(answers["Tokens"])
    assert Https(admin.broker, basic("formal", answers["SavedUser"]["password"])).get("/v1/me")["user"] == "formal"
    assert admin.problem("POST", "/v1/acls/delete", entry("formal", "ALLOW READ topic:misspelt")) == "RMQ-6014"
    assert admin.problem("POST", "/v1/acls", entry("formal", "ALLOW REED topic:ours")) == "RMQ-1007"


def test_one_truth_whether_it_was_made_by_cli_http_or_kafka(admin, tmp_path):
    broker, authority = admin.broker, str(admin.broker.certificates / "authority.pem")
    kafka = AdminClient({"bootstrap.servers": broker.address, "security.protocol": "SASL_SSL", "ssl.ca.location": authority,
                         "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "admin", "sasl.password": broker.password})

    def cli(*words):
        done = broker.cli(*words, "--authority", authority, "--as", "admin", "--password-file", broker.data / "admin-password")
        assert done.returncode == 0, done.stderr
        return done.stdout

    def binding(kind, user):
        return kind(ResourceType.TOPIC, "truth.", ResourcePatternType.PREFIXED, f"User:{user}", "*", AclOperation.READ, AclPermissionType.ALLOW)

    admin.user("by-http", "ALLOW READ topic:truth.*", "team")
    (tmp_path / "password").write_text(PASSWORD)
    cli("user", "create", "by-cli", "--new-password-file", tmp_path / "password")
    cli("acl", "allow", "by-cli", "READ", "topic:truth.*")
    cli("acl", "allow", "Role:team", "READ", "group:team")
    cli("role", "grant", "team", "--to", "by-cli")
    upsertion = UserScramCredentialUpsertion("by-kafka", ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 8192), PASSWORD.encode())
    for future in (*kafka.alter_user_scram_credentials([upsertion]).values(), *kafka.create_acls([binding(AclBinding, "by-kafka")]).values()):
        future.result()
    for user in ("by-http", "by-cli", "by-kafka"):
        assert Https(broker, basic(user)).get("/v1/me")["user"] == admin.get(f"/v1/users?q={user}")["items"][0]["name"] == user
        assert user in cli("user", "list") and user in kafka.describe_user_scram_credentials().result()
        assert admin.get(f"/v1/acls?q={user}")["items"] == [entry(user, "ALLOW READ topic:truth.*")]
        assert kafka.describe_acls(binding(AclBindingFilter, user)).result() == [binding(AclBinding, user)]
        rule = admin.get(f"/v1/acls/why?user={user}&operation=READ&resource=topic:truth.x")["rule"]
        assert "truth.*" in rule and rule in cli("acl", "why", user, "READ", "topic:truth.x")
    assert admin.get("/v1/roles?q=team")["items"][0]["members"] == ["by-cli", "by-http"] and "by-http" in cli("role", "list")
    token = admin.do("POST", "/v1/tokens", {"user": "by-kafka"})["id"]
    assert token in cli("token", "list")
    cli("token", "revoke", token)
    assert admin.get(f"/v1/tokens?q={token}")["items"] == []
