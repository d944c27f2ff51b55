"""The differential proxy between two brokers that differ in their ids and in one setting."""

import pytest

from broker import Broker
from probe import Probe
from probes import fetch, groups, transactions
from proxy import Proxy


@pytest.fixture
def proxy(tmp_path):
    flags = ["--set", "group.initial-rebalance-delay=0"]
    with Broker(tmp_path / "first", flags=flags) as first, Broker(tmp_path / "second", flags=[*flags, "--set", "topic.num-partitions=2"]) as second:
        # Otherwise both would hand out the same producer ids.
        transactions.Producer(Probe(second.address), "ahead", None)
        with Proxy(first.address, second.address) as running:
            yield running
            assert not running.errors


def test_ids_of_topics_producers_members_and_sessions_are_translated(proxy):
    for conversation in (fetch.probe_sessions, groups.probe_static_members):
        conversation(Probe(proxy.address))
    probe = Probe(proxy.address)
    producer = transactions.Producer(probe, "id", probe.topic())
    producer.begin()
    probe.fetch(None, producer.topic)
    assert producer.sequence == 1
    assert not proxy.different, proxy.report()


def test_a_difference_is_reported_and_the_client_gets_the_first_response(proxy):
    probe = Probe(proxy.address)
    made = probe.ask(None, "CreateTopics", topics=[{"name": "t", "num_partitions": -1, "replication_factor": -1}])
    assert made["topics"][0]["num_partitions"] == 1
    assert "1 x CreateTopics v7 topics/t/num_partitions: 1 -> 2" in proxy.report()
