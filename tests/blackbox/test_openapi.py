"""The document for programs is true: thousands of requests made from it get what it promises.

The default run sends the same requests every time. With TEST_SOAK the tester takes a new seed and learns from the answers.
"""

import os
import pathlib
import subprocess
import sys

from broker import Broker
from test_http_api import JSON, Http

RULES = pathlib.Path(__file__).with_name("schemathesis.toml")
# Answers hold times and random ids, so no seed repeats a request that was derived from one. The groups are named instead.
REPEATABLE = """
[phases]
examples.extra-data-sources.responses = false
coverage.extra-data-sources.responses = false
fuzzing.extra-data-sources.responses = false
fuzzing.error-feedback.enabled = false
stateful.enabled = false

[[operations]]
include-operation-id = ["getGroup", "forgetTopic", "describeQueue", "alterQueue", "startQueue", "takeRecords", "settleRecords"]
parameters = { "path.group" = "billing", "path.topic" = "orders" }

[[operations]]
include-operation-id = ["readDeadLetters", "replayDeadLetters", "purgeDeadLetters"]
parameters = { "path.topic" = "dlq.orders" }

[[operations]]
include-operation-id = ["listKeys", "getKey", "putKey", "deleteKey"]
parameters = { "path.topic" = "table" }

[[operations]]
include-operation-id = ["findSchema", "listVersions", "getVersion", "getVersionText", "listReferrers", "testSchemaAgainst"]
parameters = { "path.subject" = "orders-value" }

[[operations]]
include-operation-id = "deleteGroup"
parameters = { "path.group" = "obsolete" }
"""


def test_every_operation_does_what_the_document_says(tmp_path):
    explores, rules = os.environ.get("TEST_SOAK"), tmp_path / RULES.name
    rules.write_text(RULES.read_text() + ("" if explores else REPEATABLE))
    with Broker(tmp_path / "data") as broker:
        port = Http(broker.http)
        assert port.ask("POST", "/v1/topics/orders/records", {"records": [{"value": 1}]}, JSON)[0] == 200
        assert port.ask("POST", "/v1/topics", {"name": "table", "configs": {"rapidmq.keys.index": "true"}})[0] == 201
        for group in "billing", "obsolete":
            assert port.ask("POST", f"/v1/groups/{group}/offsets", {"to": "start", "topics": ["orders"]})[0] == 200
        assert port.ask("PATCH", "/v1/queues/orders/billing", {"dead_letters": "dlq.orders"})[0] == 200
        assert port.ask("POST", "/v1/queues/orders/billing/start", {"at": "start"})[0] == 200
        assert port.ask("POST", "/subjects/orders-value/versions", {"schema": '"string"'})[0] == 200
        command = [pathlib.Path(sys.executable).with_name("schemathesis"), "--config-file", rules, "run"]
        command += [f"http://{broker.http}/openapi.json", "--checks", "all", "--max-examples", "15"]
        command += [] if explores else ["--seed", "1"]
        # The document promises no speed.
        command += ["--suppress-health-check", "too_slow", "--request-timeout", "60"]
        # The tester replays what it finds in its working directory, and some of its choices follow the order of sets.
        done = subprocess.run(command, capture_output=True, text=True, timeout=600, cwd=tmp_path, env=os.environ | {"PYTHONHASHSEED": "1"})
        assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-2000:]
        assert port.get("/v1/cluster")["version"]
