"""Consumer groups of KIP-848."""

from probe import one


def joining(topic):
    return {"rebalance_timeout_ms": 60_000, "subscribed_topic_names": [topic.name], "topic_partitions": [], "server_assignor": "range"}


def beating(p, group):
    """A function that sends a heartbeat to this group and returns the member's epoch."""
    def beat(label, member, epoch=0, version=None, **more):
        values = {"group_id": group, "member_id": member, "member_epoch": epoch, **more}
        return one(p.ask(label, "ConsumerGroupHeartbeat", version, **values), "member_epoch")
    return beat


def probe_refusals(p):
    topic, beat = p.topic(), beating(p, p.coordinated("group"))
    changes = {"no group": {"group_id": ""}, "no member": {"member_id": ""}, "no timeout": {"rebalance_timeout_ms": -1},
               "no subscription": {"subscribed_topic_names": None}, "no partitions": {"topic_partitions": None},
               "unknown assignor": {"server_assignor": "nonsense"}, "bad expression": {"subscribed_topic_regex": "("},
               "empty instance": {"instance_id": ""}, "empty rack": {"rack_id": ""}}
    for epoch in (1, -1, -2, -3):
        beat(f"epoch {epoch} in an unknown group", "a", epoch)
    for label, change in changes.items():
        beat(label, "a", **joining(topic) | change)
    p.ask("describe", "ConsumerGroupDescribe", group_ids=[p.missing.name, ""])
    beat("v0 is given an id", "", 0, 0, **joining(topic))


def probe_reconciliation(p):
    topic, group = p.topic(partitions=2), p.coordinated("group")
    beat = beating(p, group)

    def owning(*partitions):
        return {"topic_partitions": [{"topic_id": topic.id, "partitions": list(partitions)}]}

    first = beat("join", "a", **joining(topic))
    beat("acknowledge", "a", first, **owning(0, 1))
    second = beat("a second member waits", "b", **joining(topic))
    beat("the first must revoke", "a", first)
    p.ask("reconciling", "ConsumerGroupDescribe", 0, group_ids=[group])
    beat("revoked", "a", first, **owning(0))
    beat("the response was lost", "a", first, **owning(0))
    beat("the second is assigned", "b", second)
    p.ask("stable", "ConsumerGroupDescribe", group_ids=[group], include_authorized_operations=True)
    for label, member, epoch in (("current", "b", second), ("stale", "b", first), ("future", "b", 99), ("unknown", "c", second)):
        p.commit(f"commit, {label}", group, topic, member_id=member, generation_id_or_member_epoch=epoch)
        p.committed(f"fetch, {label}", group, topic, member={"member_id": member, "member_epoch": epoch})
    p.commit("commit of a kept partition in the epoch before", group, topic, member_id="a", generation_id_or_member_epoch=first)
    p.commit("commit v8", group, topic, 8, member_id="a", generation_id_or_member_epoch=second)
    p.uncommit("delete a subscribed offset", group, topic)
    for version in (5, 6):
        p.ask(f"describe as a classic group, v{version}", "DescribeGroups", version, groups=[group])
    p.ask_own("list", "ListGroups", None, "groups")
    p.ask("delete", "DeleteGroups", groups_names=[group])
    beat("fenced", "a", 99)
    beat("unknown member", "c", second)
    beat("leave", "b", -1)


def probe_static_members(p):
    topic, beat = p.topic(), beating(p, p.coordinated("group"))
    epoch = beat("join", "a", instance_id="i", **joining(topic))
    beat("unreleased", "b", instance_id="i", **joining(topic))
    beat("away", "a", -2, instance_id="i")
    beat("replaced", "b", instance_id="i", **joining(topic))
    beat("fenced", "a", epoch, instance_id="i")
