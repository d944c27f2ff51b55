"""Configs of topics, brokers and groups."""

from probe import BROKER, GROUP, TOPIC, pairs, versions

SET, DELETE, APPEND, SUBTRACT = range(4)
READ_BY_TOOLS = ["num.partitions", "default.replication.factor", "min.insync.replicas", "auto.create.topics.enable", "delete.topic.enable",
                 "log.retention.hours", "log.retention.ms", "log.retention.bytes", "log.cleanup.policy", "message.max.bytes", "node.id",
                 "broker.id", "offsets.retention.minutes", "offsets.topic.num.partitions", "transaction.max.timeout.ms",
                 "group.min.session.timeout.ms", "group.max.session.timeout.ms", "inter.broker.protocol.version"]


def probe_describing(p):
    topic = p.topic()
    p.describe("topic", TOPIC, topic.name, include_synonyms=True)
    for version in versions("DescribeConfigs"):
        p.describe(f"v{version}", TOPIC, topic.name, ["retention.ms", "nonsense"], version)
    p.note("no keys means all", p.describe(None, TOPIC, topic.name, []) == p.describe(None, TOPIC, topic.name))
    for label, kind, name in (("unknown topic", TOPIC, p.missing.name), ("bad name", TOPIC, "a b"), ("another broker", BROKER, "2"),
                              ("no number", BROKER, "x"), ("unknown kind", 3, "x"), ("group without a name", GROUP, "")):
        p.describe(label, kind, name)
    # The source of these depends on the file that a broker was started with.
    found = p.describe(None, BROKER, "1", READ_BY_TOOLS)["results"][0]["configs"]
    p.note("broker", [{field: entry[field] for field in ("name", "value", "config_type")} for entry in found])
    p.ask_own("resources", "ListConfigResources", 1, "config_resources")
    for kind in (BROKER, 3):
        p.ask(f"resources of kind {kind}", "ListConfigResources", resource_types=[kind])


def probe_altering(p):
    name = p.topic().name
    changes = {
        "set": ("segment.ms", SET, "70000"), "delete": ("segment.ms", DELETE, None), "append": ("cleanup.policy", APPEND, "compact"),
        "append again": ("cleanup.policy", APPEND, "compact"), "subtract": ("cleanup.policy", SUBTRACT, "delete"),
        "append to a number": ("segment.ms", APPEND, "1"), "unknown key": ("nonsense", SET, "1"), "delete unknown": ("nonsense", DELETE, None),
        "bad value": ("segment.ms", SET, "x"), "too low": ("segment.ms", SET, "0"), "null": ("segment.ms", SET, None),
        "bad word": ("cleanup.policy", SET, "keep"), "spaces": ("segment.ms", SET, " 80000 "), "capitals": ("preallocate", SET, "TRUE"),
        "empty list": ("cleanup.policy", SET, ""),
    }
    for label, change in changes.items():
        p.alter(label, TOPIC, name, change)
        p.describe(f"after {label}", TOPIC, name, [change[0]])
    p.alter("a key twice", TOPIC, name, changes["set"], changes["delete"])
    p.alter("unknown topic", TOPIC, p.missing.name, changes["set"])
    p.alter("unknown kind", 3, name, changes["set"])
    p.alter("trial", TOPIC, name, changes["set"], validate_only=True)
    p.describe("after the trial", TOPIC, name, ["segment.ms"])
    resource = {"resource_type": TOPIC, "resource_name": name, "configs": pairs({"retention.bytes": "9000"})}
    for version in versions("AlterConfigs"):
        p.ask(f"replace v{version}", "AlterConfigs", version, resources=[resource])
    p.describe("after replacing", TOPIC, name, ["segment.ms", "retention.bytes"])
    p.ask("a resource twice", "IncrementalAlterConfigs", resources=[resource] * 2)


def probe_inheritance(p):
    topic, key = p.topic(), "log.cleaner.delete.retention.ms"
    for broker, value in (("", "7000"), ("1", "8000")):
        p.alter(f"set for '{broker}'", BROKER, broker, (key, SET, value))
        p.describe(f"broker '{broker}'", BROKER, broker, [key], include_synonyms=True)
        p.describe(f"topic after '{broker}'", TOPIC, topic.name, ["delete.retention.ms"], include_synonyms=True)
    for broker in ("", "1"):
        p.alter(f"delete for '{broker}'", BROKER, broker, (key, DELETE, None))
    p.alter("read-only", BROKER, "1", ("node.id", SET, "2"))
    p.alter("bad value", BROKER, "1", (key, SET, "x"))
    p.alter("another broker", BROKER, "2", (key, SET, "1"))


def probe_groups(p):
    group, key = p.name("group"), "consumer.session.timeout.ms"
    p.describe("default", GROUP, group, [key])
    p.alter("too low", GROUP, group, (key, SET, "1"))
    p.alter("unknown key", GROUP, group, ("nonsense", SET, "1"))
    p.alter("set", GROUP, group, (key, SET, "50000"))
    p.describe("changed", GROUP, group, [key])
