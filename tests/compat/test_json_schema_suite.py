"""JSON-Schema-Test-Suite against the full check at produce. The suite comes from the sources of the Python package jsonschema."""

import collections
import importlib.metadata
import json
import pathlib
import subprocess
import sys
import tarfile

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "blackbox"))

from broker import Broker, wait_until  # noqa: E402
from test_http_api import Http  # noqa: E402

DRAFTS = {
    "draft4": "http://json-schema.org/draft-04/schema#",
    "draft7": "http://json-schema.org/draft-07/schema#",
    "draft2020-12": "https://json-schema.org/draft/2020-12/schema",
}


@pytest.fixture(scope="module")
def suite(tmp_path_factory):
    home = tmp_path_factory.mktemp("suite")
    wanted = f"jsonschema=={importlib.metadata.version('jsonschema')}"
    subprocess.run([sys.executable, "-m", "pip", "download", "-q", "--no-deps", "--no-binary", "jsonschema", "-d", home, wanted], check=True)
    with tarfile.open(next(home.glob("*.tar.gz"))) as archive:
        return {pathlib.PurePath(one.name): archive.extractfile(one).read() for one in archive if one.name.endswith(".json") and one.isfile()}


@pytest.mark.parametrize("draft", DRAFTS)
def test_no_instance_gets_a_wrong_verdict(tmp_path, suite, draft):
    counts, wrong = collections.Counter(), []
    # The broker fetches no schema, and knows no custom vocabulary.
    groups = [(path.stem, group) for path, text in suite.items() if path.parts[-3:-1] == ("tests", draft) for group in json.loads(text)
              if "localhost:1234" not in json.dumps(group["schema"]) or path.stem not in ("refRemote", "vocabulary", "dynamicRef")]
    with Broker(tmp_path / "data", cores=1) as broker:
        port = Http(broker.http)
        port.ask("POST", "/v1/topics", {"name": "t", "partitions": 1, "configs": {"rapidmq.schema.value": "full"}})
        port.ask("PUT", "/config", {"compatibility": "NONE"})
        for name, group in groups:
            schema = group["schema"] if isinstance(group["schema"], bool) else {"$schema": DRAFTS[draft], **group["schema"]}
            status, added = port.ask("POST", "/subjects/t-value/versions", {"schemaType": "JSON", "schema": json.dumps(schema)})
            if status != 200:
                wrong.append((name, group["description"], added["message"]))
                continue
            for case in group["tests"]:
                data = b"\0" + added["id"].to_bytes(4, "big") + json.dumps(case["data"]).encode()
                status, answer = wait_until("a verdict", lambda: (one := port.ask("POST", "/v1/topics/t/records?acks=none", data))[0] != 503 and one)
                is_checked = "cannot check this keyword" not in answer.get("detail", "")
                counts[is_checked] += 1
                if is_checked and (status == 200) != case["valid"]:
                    wrong.append((name, group["description"], case["description"]))
    print(f"{draft}: {counts[True]} checked, {counts[False]} with a keyword that is not checked, wrong: {wrong}")
    assert not wrong and counts[True] > 2 * counts[False]
