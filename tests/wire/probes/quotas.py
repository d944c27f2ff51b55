"""Quotas, and how a client is throttled (KIP-219)."""

from probe import batch, record, versions


def limit(p, label, entity, key, value, version=None, **more):
    """Sets a quota, or removes it if the value is None."""
    entry = {"entity": [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()],
             "ops": [{"key": key, "value": value or 0, "remove": value is None}]}
    p.ask(label, "AlterClientQuotas", version, entries=[entry], **more)


def probe_settings(p):
    name, rate = p.name("client"), "producer_byte_rate"
    client, exact = {"client-id": name}, {"entity_type": "client-id", "match": name}
    limit(p, "user and client", client | {"user": None}, rate, 7000)
    for version in versions("AlterClientQuotas"):
        limit(p, f"set v{version}", client, rate, 5000 + version, version)
        p.ask(f"describe v{version}", "DescribeClientQuotas", version, components=[exact], strict=True)
    for label, change in {"unknown key": (client, "nonsense", 1), "negative": (client, rate, -1), "fraction": (client, rate, 1.5),
                          "unknown kind": ({"nonsense": name}, rate, 1), "no entity": ({}, rate, 1), "rate of an address": ({"ip": "10.0.0.1"}, rate, 1),
                          "address and client": (client | {"ip": "10.0.0.1"}, "connection_creation_rate", 1)}.items():
        limit(p, label, *change)
    limit(p, "trial", client, rate, 1, validate_only=True)
    p.ask_own("all", "DescribeClientQuotas", None, "entries")
    limit(p, "remove", client, rate, None)
    for label, components in {"the rest": [exact], "twice": [exact] * 2, "an unknown kind": [exact | {"entity_type": "nonsense"}],
                              "without a name": [exact | {"match": None}]}.items():
        p.ask(f"describe {label}", "DescribeClientQuotas", components=components)


def probe_throttling(p):
    topic, name = p.topic(), p.name("client")
    for key, value in (("producer_byte_rate", 100), ("consumer_byte_rate", 100), ("controller_mutation_rate", 0.01)):
        limit(p, None, {"client-id": name}, key, value)

    def anew():
        # A throttled connection is not read for minutes.
        p.connection = p.connect(name.encode())
        return p

    for label, version in (("a burst of partitions", 6), ("one more", 6), ("one more in v5", 5)):
        wanted = {"name": p.name(label.replace(" ", "-")), "num_partitions": 5, "replication_factor": 1}
        response = anew().ask(None, "CreateTopics", version, topics=[wanted])
        p.note(label, response | {"topics": response["topics"][0]["error_code"]})
    anew().produce("produce is answered at once", topic, batch(payload=record(value=bytes(50_000))))
    anew().fetch("the fetch that exceeds the quota", topic)
    anew().fetch("the fetch after it", topic)
