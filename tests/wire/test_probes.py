"""Replays the probes against the broker and compares its responses with those recorded from Apache Kafka."""

import functools
import re
import tomllib

import pytest

import scram
from broker import Broker
from probe import GUARDED, HERE, SECTIONS, deviations, transcribe

ACCEPTED = tomllib.loads((HERE / "differences.toml").read_text())


def matches(pattern, line):
    return re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), line)


@pytest.mark.parametrize("section", SECTIONS)
def test_the_broker_answers_as_apache_kafka_does(section, tmp_path):
    flags = ["--set", "group.initial-rebalance-delay=0", *(["--login"] if section in GUARDED else [])]
    # A second core would hear of a client's debt some milliseconds later.
    with Broker(tmp_path / "data", cores=1 if section == "quotas" else 2, flags=flags) as broker:
        log_in = None
        if section in GUARDED:
            log_in = functools.partial(scram.log_in, password=(broker.data / "admin-password").read_text().strip())
        found = deviations(section, transcribe(section, broker.address, log_in))
    patterns = [pattern for difference in ACCEPTED.get(section, []) for pattern in difference["lines"]]
    faults = [line for line in found if not any(matches(pattern, line) for pattern in patterns)]
    faults += [f"differences.toml lists what no longer differs: {pattern}"
               for pattern in patterns if not any(matches(pattern, line) for line in found)]
    if faults:
        pytest.fail("probe: step/field: Kafka -> RapidMQ\n" + "\n".join(faults), pytrace=False)
