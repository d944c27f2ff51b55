"""Consumer groups of the classic protocol, and committed offsets."""

import struct

from probe import one, versions


class Member:
    """A member that subscribes to the probe's topic, with a connection on which its JoinGroup may wait."""

    def __init__(self, p, group, instance=None):
        self.p, self.connection, self.generation = p, p.connect(), -1
        self.who = {"group_id": group, "member_id": "", "group_instance_id": instance}
        topic = p.name("topic").encode()
        protocols = [{"name": "range", "metadata": struct.pack(">hih", 0, 1, len(topic)) + topic + b"\xff" * 4}]
        self.offer = {"session_timeout_ms": 60_000, "rebalance_timeout_ms": 60_000, "protocol_type": "consumer", "protocols": protocols}

    def join(self, label, version=None, **more):
        self.joined(label, self.connection.ask("JoinGroup", version, **self.who | self.offer | more))

    def joined(self, label, response):
        if self.p.note(label, response)["error_code"] in (0, 79):
            self.who["member_id"], self.generation = response["member_id"], response["generation_id"]

    def ask(self, label, api, version=None, **more):
        self.p.ask(label, api, version, **{**self.who, "generation_id": self.generation, **more})

    def sync(self, label, version=None, **more):
        own = [{"member_id": self.who["member_id"], "assignment": struct.pack(">hii", 0, 0, -1)}]
        self.ask(label, "SyncGroup", version, **{"protocol_type": "consumer", "protocol_name": "range", "assignments": own, **more})

    def commit(self, label, topic, **more):
        values = {**self.who, "generation_id_or_member_epoch": self.generation, **more}
        self.p.commit(label, values.pop("group_id"), topic, **values)

    def leave(self, label, version=None, **more):
        who = self.who | more
        self.p.ask(label, "LeaveGroup", version, group_id=who.pop("group_id"), member_id=who["member_id"], members=[who])


def probe_coordinators(p):
    group = p.coordinated("group")
    for version in versions("FindCoordinator"):
        p.ask(f"v{version}", "FindCoordinator", version, key=group, coordinator_keys=[group, ""])
    for key_type in (1, 2, 9):
        p.ask(f"key type {key_type}", "FindCoordinator", 4, key_type=key_type, coordinator_keys=[group])
    p.ask("no keys", "FindCoordinator")


def probe_versions(p):
    for version in versions("JoinGroup"):
        group = p.coordinated(f"v{version}")
        member = Member(p, group)
        if version >= 4:
            member.join(f"v{version} without an id", version)
        member.join(f"v{version} join", version)
        member.sync(f"v{version} sync", min(version, 5))
        member.ask(f"v{version} heartbeat", "Heartbeat", min(version, 4))
        p.ask(f"v{version} describe", "DescribeGroups", min(version, 6), groups=[group, p.missing.name])
        p.ask_own(f"v{version} list", "ListGroups", min(version, 5), "groups")
        member.leave(f"v{version} leave", min(version, 5))
        member.leave(f"v{version} leave again", min(version, 5))
        p.ask(f"v{version} delete", "DeleteGroups", min(version, 3), groups_names=[group, p.missing.name])


def probe_refusals(p):
    topic, group = p.topic(), p.coordinated("group")
    member = Member(p, group)
    member.join(None, 3)
    member.sync(None)
    strangers = {"no group": {"group_id": ""}, "unknown group": {"group_id": p.missing.name}, "unknown member": {"member_id": "nobody"},
                 "unknown instance": {"group_instance_id": "nobody"}}
    for label, change in strangers.items():
        member.join(f"join, {label}", **change)
        member.sync(f"sync, {label}", **change)
        member.ask(f"heartbeat, {label}", "Heartbeat", **change)
        member.leave(f"leave, {label}", **change)
        if label != "no group":
            member.commit(f"commit, {label}", topic, **change)
    for label, change in {"short session": {"session_timeout_ms": 5999}, "long session": {"session_timeout_ms": 1_800_001},
                          "another type": {"protocol_type": "connect"}, "another protocol": {"protocols": [{"name": "other"}]},
                          "no protocols": {"protocols": []}}.items():
        Member(p, group).join(label, **change)
    member.sync("sync, another generation", generation_id=7)
    member.sync("sync, another protocol", protocol_name="other")
    member.sync("sync, no protocol", protocol_name=None)
    member.ask("heartbeat, another generation", "Heartbeat", generation_id=7)
    member.commit("commit, another generation", topic, generation_id_or_member_epoch=7)
    member.commit("commit v8, unknown group", topic, version=8, group_id=p.missing.name)
    p.commit("commit from outside", group, topic)
    p.uncommit("delete a subscribed offset", group, topic)
    p.ask("delete", "DeleteGroups", groups_names=[group])
    p.ask("describe as a consumer group", "ConsumerGroupDescribe", group_ids=[group])


def probe_rebalance(p):
    topic, group = p.topic(), p.coordinated("group")
    leader, follower = Member(p, group), Member(p, group)

    def look(state):
        p.ask(f"{state}: describe", "DescribeGroups", groups=[group], include_authorized_operations=True)
        leader.ask(f"{state}: heartbeat", "Heartbeat")
        leader.commit(f"{state}: commit", topic)

    leader.join(None, 3)
    leader.sync(None)
    follower.join(None)
    follower.connection.send("JoinGroup", **follower.who | follower.offer)
    p.until(lambda found: one(found, "group_state") == "PreparingRebalance", "DescribeGroups", groups=[group])
    look("preparing")
    leader.sync("preparing: sync")
    leader.join("the leader gets the members")
    follower.joined("the follower does not", follower.connection.receive())
    look("completing")
    follower.join("completing: join again")
    leader.sync("the leader assigns")
    follower.sync("the follower was left out", assignments=[])
    follower.join("stable: the follower joins again")
    look("stable")
    for label, chosen in {"stable": {"states_filter": ["stable"]}, "empty": {"states_filter": ["Empty"]},
                          "classic": {"types_filter": ["Classic"]}, "nonsense": {"types_filter": ["nonsense"]}}.items():
        p.ask_own(f"list {label}", "ListGroups", None, "groups", **chosen)
    follower.leave(None)
    leader.join("alone again")
    leader.sync(None)
    leader.join("stable: the leader joins again")
    leader.leave(None)
    look("empty")


def probe_static_members(p):
    topic, group = p.topic(), p.coordinated("group")
    old, new, newest = (Member(p, group, "instance") for _ in range(3))
    old.join("join")
    old.sync(None)
    new.join("replaced in v8", 8)
    newest.join("replaced in v9", 9)
    newest.sync("the assignment is kept", assignments=[])
    old.join("fenced join")
    old.sync("fenced sync")
    old.ask("fenced heartbeat", "Heartbeat")
    old.commit("fenced commit", topic)
    old.leave("fenced leave")
    old.leave("removed by an operator", member_id="")


def probe_offsets(p):
    topic, group = p.topic(), p.coordinated("group")
    p.committed("unknown group", group, topic)
    p.committed("all of an unknown group", group, None)
    p.uncommit("delete in an unknown group", group, topic)
    for version in versions("OffsetCommit"):
        p.commit(f"commit v{version}", group, topic, version, {"committed_metadata": "note", "committed_leader_epoch": 0})
        p.commit(f"commit v{version}, unknown topic", group, p.missing, version)
    for version in versions("OffsetFetch"):
        p.committed(f"fetch v{version}", group, topic, version)
        p.committed(f"fetch v{version}, unknown topic", group, p.missing, version)
    for label, each in {"long metadata": {"committed_metadata": "x" * 4097}, "null metadata": {"committed_metadata": None},
                        "unknown partition": {"partition_index": 1}, "negative offset": {"committed_offset": -5}}.items():
        p.commit(label, group, topic, each=each)
        p.committed(f"after {label}", group, None)
    p.commit("commit without a group", "", topic)
    p.committed("fetch without a group", "", topic)
    p.uncommit("delete without a group", "", topic)
    p.ask("describe", "DescribeGroups", groups=[group, ""])
    p.ask("delete the group without a name", "DeleteGroups", groups_names=[""])
    p.uncommit("delete, unknown topic", group, p.missing)
    p.uncommit("delete, unknown partition", group, topic, 1)
    p.uncommit("delete", group, topic)
    p.committed("deleted", group, None, 2)
