"""Every version of every API that the broker announces, against the table of docs/rights.md and a naive judge."""

import functools
import json
import socket

import pytest

from broker import ROOT, Broker, wait_until
from connection import CLOSED, Connection
from probe import TOPIC, Probe, batch, fetching, producing
from probes.consoles import ANY_ACL
from probes.consumers import joining
from protocol import apis, every
from scram import credential, log_in

# The number of each resource type, and the error of a missing right on it.
KINDS = {"topic": (2, 29), "group": (3, 30), "cluster": (4, 31), "transactional-id": (5, 53)}
OPERATIONS = {"ALL": 2, "READ": 3, "WRITE": 4, "CREATE": 5, "DELETE": 6, "ALTER": 7, "DESCRIBE": 8, "DESCRIBE_CONFIGS": 10, "ALTER_CONFIGS": 11}
INCLUDED_IN = {"DESCRIBE": ["READ", "WRITE", "DELETE", "ALTER"], "DESCRIBE_CONFIGS": ["ALTER_CONFIGS"]}
EVERYTHING = tuple(("ALL", kind) for kind in KINDS)
UNKNOWN_TOPIC_ID = 100
ACCEPTED = {"acknowledgement_batches": [{"acknowledge_types": [1]}]}


def documented():
    """For each API a list of needs. A need is a tuple of alternatives, each (operation, kind). None: not even a login."""
    table = (ROOT / "docs/rights.md").read_text().partition("| API | needs |")[2].partition("\n\n")[0]
    rows = [line.strip("| ").split(" | ") for line in table.splitlines()[2:]]
    special = {"nothing": None, "a login": []}
    return {api: special.get(needs, [tuple(tuple(one.split()) for one in need.split(" or ")) for need in needs.split(", ")])
            for names, needs, *_ in rows for api in names.split(", ")}


NEEDS = documented()


def judge(needs, allowed, denied):
    """The first right that is missing, or None."""
    def has(operation, kind):
        gives = ["ALL", operation, *INCLUDED_IN.get(operation, [])]
        return not {("ALL", kind), (operation, kind)} & set(denied) and any((one, kind) in allowed for one in gives)
    return next((need[-1] for need in needs if not any(has(*right) for right in need)), None)


def cases(needs):
    """(allowed rights, denied rights, the form of the entries) that are tried for an API."""
    enough = tuple(need[-1] for need in needs)
    found = [((), (), "literal"), (tuple(need[0] for need in needs), (), "literal"), ((), EVERYTHING, "admin")]
    found += [(enough, (), form) for form in ("literal", "prefixed", "*", "role")]
    found += [(EVERYTHING, (), form) for form in ("other name", "other host")]
    found += [(tuple(("DESCRIBE", kind) for kind in KINDS), (), "*")]
    found += [(EVERYTHING, need, "*") for need in needs]
    return dict.fromkeys(found + [(enough[:at] + enough[at + 1:], (), "prefixed") for at in range(len(needs))])


def request(api, topic):
    """A request that needs the documented rights. The topic, the group and the transactional id have the same name."""
    name = topic.name
    named, member = {"name": name}, {"group_id": name, "member_id": "nobody"}
    producer, config = {"transactional_id": name, "producer_id": 7777}, {"resource_type": TOPIC, "resource_name": name}
    offsets = [named | {"topic_id": topic.id, "partitions": [{"committed_offset": 9}]}]
    indexes, partitions = named | {"partition_indexes": [0]}, [named | {"partitions": [{}]}]
    topology = {"subtopologies": [{"subtopology_id": "0", "source_topics": [name]}]}
    requests = {
        "Produce": producing(topic, batch(attributes=0x10, producer=7777, epoch=0, sequence=0), transactional_id=name),
        "Fetch": fetching(topic), "DescribeProducers": {"topics": [indexes]}, "Metadata DescribeTopicPartitions": {"topics": [named]},
        "ListOffsets": {"replica_id": -1, "topics": partitions},
        "OffsetForLeaderEpoch": {"replica_id": -1, "topics": [{"topic": name, "partitions": [{}]}]},
        "CreateTopics": {"topics": [named | {"num_partitions": 1, "replication_factor": 1}]},
        "DeleteTopics": {"topics": [named], "topic_names": [name]},
        "DeleteRecords": {"topics": [named | {"partitions": [{"offset": -1}]}]},
        "CreatePartitions": {"topics": [named | {"count": 2, "assignments": None}]},
        "DescribeConfigs": {"resources": [config | {"configuration_keys": ["segment.ms"]}]},
        "AlterConfigs IncrementalAlterConfigs": {"resources": [config | {"configs": [{"name": "segment.ms", "value": "999999999"}]}]},
        "FindCoordinator": {"key": name, "coordinator_keys": [name]},
        "JoinGroup Heartbeat": member, "SyncGroup": member | {"protocol_type": "consumer", "protocol_name": "range"},
        "LeaveGroup": member | {"members": [{"member_id": "nobody"}]},
        "ConsumerGroupHeartbeat": member | joining(topic),
        "StreamsGroupHeartbeat": member | {"rebalance_timeout_ms": 60_000, "topology": topology, "process_id": "p",
                                           "active_tasks": [], "standby_tasks": [], "warmup_tasks": []},
        "DescribeGroups": {"groups": [name]}, "ConsumerGroupDescribe StreamsGroupDescribe ShareGroupDescribe": {"group_ids": [name]},
        "ShareGroupHeartbeat": member | {"subscribed_topic_names": [name]},
        "ShareFetch": member | {"max_records": 1, "max_bytes": 1, "topics": [{"topic_id": topic.id, "partitions": [{}]}]},
        "ShareAcknowledge": member | {"share_session_epoch": 1, "topics": [{"topic_id": topic.id, "partitions": [ACCEPTED]}]},
        "DescribeShareGroupOffsets": {"groups": [{"group_id": name, "topics": [{"topic_name": name, "partitions": [0]}]}]},
        "AlterShareGroupOffsets": {"group_id": name, "topics": [{"topic_name": name, "partitions": [{}]}]},
        "DeleteShareGroupOffsets": {"group_id": name, "topics": [{"topic_name": name}]},
        "OffsetCommit": {"group_id": name, "topics": offsets}, "OffsetDelete": {"group_id": name, "topics": partitions},
        "OffsetFetch": {"group_id": name, "topics": [indexes], "groups": [{"group_id": name, "topics": [indexes | {"topic_id": topic.id}]}]},
        "DeleteGroups": {"groups_names": [name]}, "InitProducerId": {"transactional_id": name, "transaction_timeout_ms": 60_000},
        "AddPartitionsToTxn": {"v3_and_below_transactional_id": name, "v3_and_below_topics": [named | {"partitions": [0]}]},
        "AddOffsetsToTxn": producer | {"group_id": name}, "TxnOffsetCommit": producer | {"group_id": name, "topics": offsets},
        "EndTxn": producer, "DescribeTransactions": {"transactional_ids": [name]},
        "WriteTxnMarkers": {"markers": [{"producer_id": 7777, "topics": [indexes]}]},
        "DescribeAcls": ANY_ACL | {"principal_filter": "User:x"}, "DeleteAcls": {"filters": [ANY_ACL | {"principal_filter": f"User:{name}"}]},
        "CreateAcls": {"creations": [entry(f"User:{name}", ("ALL", "group"), name)]},
        "AlterUserScramCredentials": {"upsertions": [SECRET | named]},
        "DescribeQuorum": {"topics": [{"topic_name": "__cluster_metadata", "partitions": [{}]}]},
        "AlterReplicaLogDirs": {"dirs": [{"path": "/nowhere", "topics": [named | {"partitions": [0]}]}]},
        "AlterPartitionReassignments": {"topics": partitions}, "ElectLeaders": {"topic_partitions": [{"topic": name, "partitions": [0]}]},
        "AlterClientQuotas": {"entries": [{"entity": [{"entity_type": "user", "entity_name": name}], "ops": [{"key": "max_partitions", "value": 9}]}]},
    }
    return next((values for names, values in requests.items() if api in names.split()), {})


SECRET = credential("")


def entry(principal, right, name, pattern=3, host="*", permission=3):
    operation, kind = right
    name, pattern = ("kafka-cluster", 3) if kind == "cluster" else (name, pattern)
    return {"resource_type": KINDS[kind][0], "resource_name": name, "resource_pattern_type": pattern, "principal": principal,
            "host": host, "operation": OPERATIONS[operation], "permission_type": permission}


def entries(user, topic, allowed, denied, form):
    role = {"role": f"Role:{user}", "admin": "Role:admin"}.get(form)
    name = {"prefixed": topic.name[:9], "*": "*", "other name": topic.name[:-1]}.get(form, topic.name)
    how = {"pattern": 4 if form == "prefixed" else 3, "host": "10.0.0.0/8" if form == "other host" else "*"}
    found = [entry(role or f"User:{user}", right, name, **how) for right in allowed if (form, right[1]) != ("other name", "cluster")]
    found += [entry(f"User:{user}", right, topic.name[:1], pattern=4, permission=2) for right in denied]
    return found + ([entry(f"User:{user}", ("ALL", "topic"), role) | {"resource_type": 7}] if role else [])


def codes(response):
    assert response is not CLOSED
    return {*every(response, "error_code"), *every(response, "partition_error_code")}


def denials(response):
    return codes(response) & {code for _, code in KINDS.values()}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("rights") / "data", flags=["--login", "--set", "topic.auto-create=false"]) as started:
        started.log_in = functools.partial(log_in, password=(started.data / "admin-password").read_text().strip())
        announced = Connection.to(started.address).ask("ApiVersions", 0)["api_keys"]
        started.versions = {apis()[one["api_key"]].name: [version for version in apis()[one["api_key"]].versions if version <= one["max_version"]]
                            for one in announced}
        yield started


@pytest.fixture
def p(broker):
    """A probe whose topic has a record, and whose group and transactional id exist."""
    probe = Probe(broker.address, broker.log_in)
    probe.there = probe.topic()
    probe.produce(None, probe.there, batch())
    probe.commit(None, probe.coordinated("topic"), probe.there)
    probe.admin.ask("InitProducerId", transactional_id=probe.coordinated("topic", 1), transaction_timeout_ms=60_000)
    probe.admin.ask("CreateAcls", creations=[entry(f"User:{probe.there.name}", ("READ", "topic"), "x")])
    yield probe
    for connection in probe.connections:
        connection.close()


def users(p, wanted):
    """A user and a connection for each case."""
    names = [p.name(f"user{number}") for number in range(len(wanted))]
    p.admin.ask("AlterUserScramCredentials", upsertions=[SECRET | {"name": name} for name in names])
    creations = [one for name, case in zip(names, wanted) for one in entries(name, p.there, *case)]
    assert codes(p.admin.ask("CreateAcls", creations=creations)) <= {0}
    connections = [p.connect() for _ in names]
    assert all(log_in(connection, name)["auth_bytes"] for connection, name in zip(connections, names))
    return list(zip(names, connections))


def state(p):
    """Everything that a request of the matrix could change."""
    looks = ["Metadata", "Fetch", "DescribeConfigs", "OffsetFetch", "ConsumerGroupDescribe", "StreamsGroupDescribe", "DescribeTransactions"]
    seen = [p.admin.ask(api, 0 if "Streams" in api else None, **request(api, topic)) for api in looks for topic in (p.there, p.missing)]
    return seen + [p.admin.ask("DescribeClientQuotas"), p.admin.ask("DescribeUserScramCredentials", users=[{"name": p.there.name}]),
                   p.admin.ask("DescribeAcls", **ANY_ACL | {"principal_filter": f"User:{p.there.name}"})]


def test_every_announced_api_has_a_row(broker):
    # Telemetry is announced only while there is a subscription.
    assert {*broker.versions, "GetTelemetrySubscriptions", "PushTelemetry"} == NEEDS.keys()


def test_no_api_but_those_of_the_login_is_answered_before_it(broker, p):
    before = state(p)
    for api in (api for api, needs in NEEDS.items() if needs is not None):
        for version in broker.versions.get(api, [0]):
            stranger = p.connect()
            response = stranger.ask(api, version, **request(api, p.there))
            assert response is CLOSED, (api, version)
            stranger.close()
    assert state(p) == before


@pytest.mark.parametrize("api", [api for api, needs in NEEDS.items() if needs])
def test_an_api_needs_exactly_its_documented_rights(broker, p, api):
    tried = []
    for (allowed, denied, form), (user, connection) in zip(cases(NEEDS[api]), users(p, cases(NEEDS[api]))):
        lacking = None if form == "admin" else judge(NEEDS[api], () if form.startswith("other") else allowed, denied)
        tried += [(lacking, user, connection, version, (allowed, denied, form)) for version in broker.versions[api]]
    before = state(p)
    for lacking, user, connection, version, case in (one for one in tried if one[0]):
        there, missing = (connection.ask(api, version, **request(api, topic)) for topic in (p.there, p.missing))
        if api == "DescribeLogDirs" and version < 3:  # These versions have no field for an error.
            assert there["results"] == []
        else:
            assert denials(there) == {KINDS[lacking[1]][1]}, (version, case, there)
        is_blind = not case[0] or case[2].startswith("other")
        if is_blind and UNKNOWN_TOPIC_ID not in codes(missing):
            disguised = repr(there).replace(p.there.name, p.missing.name).replace(str(p.there.id), str(p.missing.id))
            assert disguised == repr(missing), "the answer tells what exists"
    assert state(p) == before
    for _, _, connection, version, case in (one for one in tried if not one[0]):
        assert denials(connection.ask(api, version, **request(api, p.there))) == set(), (version, case)


def test_every_denial_of_every_api_is_audited(broker, p):
    guarded = [api for api, needs in NEEDS.items() if needs]
    # Denials beyond a hundred in a second are merged. Another address keeps those of the other tests apart.
    p.connect = lambda: Connection(socket.create_connection(broker.address.split(":"), 40, ("127.0.0.2", 0)))
    expected = set()
    for api, (user, connection) in zip(guarded, users(p, [((), (), "literal")] * len(guarded))):
        connection.ask(api, broker.versions[api][-1], **request(api, p.there))
        connection.close()
        operation, kind = NEEDS[api][0][-1]
        expected.add((f"User:{user}", operation, kind if kind == "cluster" else f"{kind}:{p.there.name}"))
    query = ["audit", "query", "--address", "127.0.0.2", "--result", "denied", "-o", "json", "--as", "admin", "--password-file", broker.data / "admin-password"]
    found = set()

    def is_complete():
        found.update((event["principal"], event["action"], event["resource"]) for event in json.loads(broker.cli(*query).stdout))
        return len(found) >= len(expected)
    wait_until("the audit log has every denial", is_complete)
    assert found == expected


def test_lists_leave_out_what_the_user_may_not_describe(broker, p):
    all_offsets = {"group_id": p.there.name, "topics": None}
    lists = [("Metadata", "topic", (), {"topics": None}), ("DescribeTopicPartitions", "topic", (), {}),
             ("ListGroups", "group", (), {}), ("ListTransactions", "transactional-id", (), {}),
             ("DescribeLogDirs", "topic", (("DESCRIBE", "cluster"),), {"topics": None}),
             ("ListConfigResources", "topic", (("DESCRIBE_CONFIGS", "cluster"),), {}),
             ("OffsetFetch", "topic", (("DESCRIBE", "group"),), all_offsets)]
    wanted = [(rights + more, (), "literal") for _, kind, rights, _ in lists for more in ((), (("DESCRIBE", kind),))]
    connections = (connection for _, connection in users(p, wanted))
    for api, _, _, values in lists:
        version = 7 if api == "OffsetFetch" else None
        assert [p.there.name in repr(next(connections).ask(api, version, **values)) for _ in range(2)] == [False, True], api


@pytest.mark.parametrize("protocol", ["Consumer", "Streams"])
def test_a_group_does_not_show_topics_that_the_user_may_not_describe(p, protocol):
    assert codes(p.admin.ask(f"{protocol}GroupHeartbeat", 0, **request(f"{protocol}GroupHeartbeat", p.there))) == {0}
    group = (("DESCRIBE", "group"),)
    both = users(p, [(group, (), "literal"), (group + (("DESCRIBE", "topic"),), (), "literal")])
    assert [codes(connection.ask(f"{protocol}GroupDescribe", 0, group_ids=[p.there.name])) for _, connection in both] == [{29}, {0}]


def test_a_share_group_needs_rights_on_its_topics(p):
    topic = p.there = p.topic("shared")
    group = (("ALL", "group"),)
    (_, blind), (_, seeing), (_, reading) = users(p, [(group + more, (), "literal") for more in ((), (("DESCRIBE", "topic"),), (("READ", "topic"),))])

    def asks(connection, api, **more):
        return codes(connection.ask(api, **request(api, topic) | more)) - {0}

    everything = {"groups": [{"group_id": topic.name, "topics": None}]}
    assert [asks(one, "AlterShareGroupOffsets") for one in (seeing, reading)] == [{29}, set()]
    assert [len(every(one.ask("DescribeShareGroupOffsets", **everything), "start_offset")) for one in (blind, seeing)] == [0, 1]
    assert asks(seeing, "ShareFetch", topics=[]) == set() and asks(seeing, "ShareAcknowledge") == {29}
    assert [asks(one, "DeleteShareGroupOffsets") for one in (seeing, reading)] == [{29}, set()]
    assert asks(seeing, "ShareGroupHeartbeat") == set()
    assert [asks(one, "ShareGroupDescribe") for one in (blind, seeing)] == [{29}, set()]


def test_not_even_an_admin_commits_the_transaction_of_another_producer(p):
    marker = request("WriteTxnMarkers", p.there)["markers"][0] | {"transaction_result": True}
    assert codes(p.admin.ask("WriteTxnMarkers", markers=[marker])) == {31}
    assert codes(p.admin.ask("Produce", **request("Produce", p.there) | {"transactional_id": None})) == {53}


def test_a_deleted_user_loses_an_idle_connection(p):
    name, connection = p.name("deleted"), p.connect()
    p.admin.ask("AlterUserScramCredentials", upsertions=[SECRET | {"name": name}])
    assert log_in(connection, name)["auth_bytes"]
    assert codes(p.admin.ask("AlterUserScramCredentials", deletions=[{"name": name, "mechanism": 1}])) == {0}
    assert connection.read() is None


def test_a_request_that_would_change_too_many_entries_changes_none(p):
    user = f"User:{p.name('many')}"
    own = ANY_ACL | {"principal_filter": user}
    many = [entry(user, ("READ", "topic"), f"t{number}") for number in range(10_001)]

    def is_refused(response):
        return 0 not in codes(response) and "at most 10000" in every(response, "error_message")[0]

    assert is_refused(p.admin.ask("CreateAcls", creations=many))
    assert p.admin.ask("DescribeAcls", **own)["resources"] == []
    assert codes(p.admin.ask("CreateAcls", creations=many[:101])) == {0}
    # Each filter repeats its matches in the response, so each counts.
    assert is_refused(p.admin.ask("DeleteAcls", filters=[own] * 100))
    assert len(p.admin.ask("DescribeAcls", **own)["resources"]) == 101
