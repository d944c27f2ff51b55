"""Records which API versions each client sends, and writes the table of docs/kafka-compatibility.md: python tests/wire/matrix.py."""

import pathlib
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "blackbox"))

from broker import ROOT, Broker  # noqa: E402
from protocol import apis  # noqa: E402
from proxy import Proxy  # noqa: E402

PAGE = ROOT / "docs/kafka-compatibility.md"
HEADING = "\n## Clients\n"
INTRODUCTION = """
`tests/wire/matrix.py` writes this section. It runs the programs of `tests/compat/run` through a proxy that decodes every request and response.
A cell has the versions that the client sent. An empty cell means that the program did not use the API. A red cell (❌) means that the
broker refused the version.
"""
# A column, and the programs of tests/compat/run that fill it.
CLIENTS = {
    "Java 4.4": ["java-4.4", "java-transactions-4.4"], "Java 3.9": ["java-3.9", "java-transactions-3.9"], "Java 2.8": ["java-2.8"],
    "librdkafka 2.16": ["librdkafka"], "franz-go": ["franz-go"], "Sarama": ["sarama"], "kafka-go": ["kafka-go"],
    "kafka-python 3.0": ["kafka-python"], "kafka-python 2.0": ["kafka-python-2.0"], "aiokafka": ["aiokafka"], "KafkaJS": ["kafkajs"],
}
# Why a cell is red, by (client, API, version). A red cell without an explanation fails the run.
RED = {}


def traffic(programs):
    """The requests of these programs, and those that were refused."""
    flags = ["--set", "group.initial-rebalance-delay=0"]
    with tempfile.TemporaryDirectory() as home, Broker(f"{home}/data", flags=flags) as broker, Proxy(broker.address) as proxy:
        for program in programs:
            subprocess.run([ROOT / "tests/compat/run", program, proxy.address], check=True)
        assert not proxy.errors, proxy.errors[0]
        return set(proxy.asked), set(proxy.refused)


def section(recorded):
    def row(*cells):
        return "| " + " | ".join(cells) + " |\n"

    def cell(api, asked, refused):
        return ", ".join("❌ " * ((name, version) in refused) + str(version) for name, version in sorted(asked) if name == api)

    red = [(client, *request) for client, (_, refused) in recorded.items() for request in sorted(refused)]
    if unexplained := [place for place in red if place not in RED]:
        sys.exit(f"the broker refused {unexplained}: mend that, or explain it in RED")
    used = sorted({api for asked, _ in recorded.values() for api, _ in asked}, key=lambda api: apis()[api].key)
    rows = [row(api, *(cell(api, *column) for column in recorded.values())) for api in used]
    notes = [f"- ❌ {place[0]}, {place[1]} {place[2]}: {RED[place]}\n" for place in red] or ["No cell is red.\n"]
    return "".join([HEADING, INTRODUCTION, "\n", row("API", *recorded), row(*["---"] * (len(recorded) + 1)), *rows, "\n", *notes])


if __name__ == "__main__":
    written = section({client: traffic(programs) for client, programs in CLIENTS.items()})
    PAGE.write_text(PAGE.read_text().split(HEADING)[0] + written)
