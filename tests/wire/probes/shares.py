"""Share groups (KIP-932): members, sessions, the states of a record, offsets."""

from broker import wait_until
from probe import GROUP, batch, one, pairs
from protocol import every

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
RECORD_LIMIT = 1


class Worker:
    """A member with a connection and a share session of its own."""

    def __init__(self, p, group, topic, member):
        self.p, self.topic, self.connection = p, topic, p.connect()
        self.named, self.epoch, self.member_epoch = {"group_id": group, "member_id": member}, 0, 0

    def join(self):
        """Kafka assigns a partition only after it has initialised its state."""
        def is_assigned():
            response = self.connection.ask("ShareGroupHeartbeat", **self.named, member_epoch=self.member_epoch, subscribed_topic_names=[self.topic.name])
            self.member_epoch = response["member_epoch"]
            return every(response, "topic_id")
        wait_until("the member has its partition", is_assigned)
        return self

    def leave(self, label=None):
        self.p.note(label, self.connection.ask("ShareGroupHeartbeat", **self.named, member_epoch=-1))

    def ask(self, label, name, ranges=(), version=None, index=0, **more):
        batches = [{"first_offset": first, "last_offset": last, "acknowledge_types": kinds} for first, last, *kinds in ranges]
        topics = [{"topic_id": self.topic.id, "partitions": [{"partition_index": index, "acknowledgement_batches": batches}]}]
        response = self.connection.ask(name, version, **{**self.named, "share_session_epoch": self.epoch, "topics": topics, **more})
        self.epoch += response["error_code"] == 0
        return self.p.note(label, response)

    def fetch(self, label, ranges=(), **more):
        return self.ask(label, "ShareFetch", ranges, **{"max_wait_ms": 100, "min_bytes": 1, "max_bytes": 1 << 20, "max_records": 100, "batch_size": 100, **more})

    def take(self, label, **more):
        """The first response with records."""
        self.p.note(label, wait_until("records come", lambda: every(response := self.fetch(None, **more), "delivery_count") and response))

    def acknowledge(self, label, *ranges, **more):
        return self.ask(label, "ShareAcknowledge", ranges, **more)


def prepared(p, records):
    topic, group = p.topic(), p.coordinated("group")
    configs = pairs({"share.auto.offset.reset": "earliest", "share.delivery.count.limit": "2"})
    p.ask(None, "IncrementalAlterConfigs", resources=[{"resource_type": GROUP, "resource_name": group, "configs": configs}])
    p.produce(None, topic, batch(records))
    return topic, group


def offsets(p, label, group, topics=None, version=None):
    return p.ask(label, "DescribeShareGroupOffsets", version, groups=[{"group_id": group, "topics": topics}])


def probe_heartbeats(p):
    topic, group = p.topic(), p.coordinated("group")

    def beat(label, **change):
        return p.ask(label, "ShareGroupHeartbeat", **{"group_id": group, "member_id": "a", "subscribed_topic_names": [topic.name], **change})

    changes = {"no group": {"group_id": ""}, "no member": {"member_id": ""}, "null topics": {"subscribed_topic_names": None},
               "no topics": {"subscribed_topic_names": []}, "empty rack": {"rack_id": ""}, "epoch -2": {"member_epoch": -2},
               "unknown group": {"member_epoch": 1}, "leave an unknown group": {"member_epoch": -1}}
    for label, change in changes.items():
        beat(label, **change)
    p.ask("describe unknown groups", "ShareGroupDescribe", group_ids=[p.missing.name, ""])
    worker = Worker(p, group, topic, "a").join()
    beat("steady", member_epoch=worker.member_epoch, subscribed_topic_names=None)
    beat("fenced", member_epoch=99)
    beat("unknown member", member_id="b", member_epoch=1)
    p.ask("describe", "ShareGroupDescribe", group_ids=[group], include_authorized_operations=True)
    p.ask("describe as a consumer group", "ConsumerGroupDescribe", group_ids=[group])
    p.ask("describe as a classic group", "DescribeGroups", groups=[group])
    p.ask_own("list", "ListGroups", None, "groups", types_filter=["share"])
    p.commit("commit", group, topic)
    p.committed("fetch commits", group, topic)
    p.uncommit("delete commits", group, topic)
    p.ask("delete with a member", "DeleteGroups", groups_names=[group])
    worker.leave("leave")
    p.ask("empty", "ShareGroupDescribe", group_ids=[group])
    p.ask("delete", "DeleteGroups", groups_names=[group])
    p.commit(None, p.coordinated("classic"), topic)
    beat("a classic group", group_id=p.name("classic"))


def probe_sessions(p):
    topic, group = prepared(p, 1)
    worker = Worker(p, group, topic, "a").join()
    worker.fetch("no session", share_session_epoch=1)
    worker.fetch("close no session", share_session_epoch=-1)
    worker.acknowledge("acknowledge without a session", (0, 0, ACCEPT), share_session_epoch=1)
    worker.acknowledge("acknowledge with epoch 0", (0, 0, ACCEPT))
    worker.fetch("open with acknowledgements", [(0, 0, ACCEPT)])
    worker.fetch("no group", group_id=None)
    worker.fetch("no member", member_id=None)
    worker.take("version 1", version=1)
    worker.fetch("wrong epoch", share_session_epoch=99)
    worker.fetch("nothing new", topics=[])
    worker.acknowledge("close", share_session_epoch=-1, topics=[])
    worker.fetch("closed")
    other = Worker(p, group, topic, "b")
    other.take("the record of the closed session")
    Worker(p, group, p.missing, "c").fetch("unknown topic")
    Worker(p, group, topic, "d").fetch("unknown partition", index=7)


def probe_verdicts(p):
    topic, group = prepared(p, 6)
    worker, other = Worker(p, group, topic, "a").join(), Worker(p, group, topic, "b")
    worker.take("four of a batch", share_acquire_mode=RECORD_LIMIT, max_records=4)
    other.take("the rest")
    refused = {"overlap": [(0, 1, ACCEPT), (1, 2, ACCEPT)], "backwards": [(1, 0, ACCEPT)], "no type": [(0, 0)], "unknown type": [(0, 0, 5)],
               "too few types": [(0, 2, ACCEPT, ACCEPT)], "renewal without its flag": [(0, 0, RENEW)], "of another member": [(4, 4, ACCEPT)],
               "partly of another member": [(3, 4, ACCEPT)], "beyond the end": [(9, 9, ACCEPT)]}
    for label, ranges in refused.items():
        worker.acknowledge(label, *ranges)
    worker.acknowledge("renew", (0, 0, RENEW), is_renew_ack=True)
    worker.acknowledge("one of each", (0, 3, ACCEPT, RELEASE, REJECT, GAP))
    worker.acknowledge("accept again", (2, 2, ACCEPT), version=1)
    worker.take("the released record")
    worker.fetch("release at the limit", [(1, 1, RELEASE)])
    other.fetch("accept with a fetch", [(4, 5, ACCEPT)])
    other.fetch("accept a finished record with a fetch", [(4, 4, ACCEPT)])
    worker.fetch("renew with a fetch that wants records", [(0, 0, RENEW)], is_renew_ack=True)


def probe_offsets(p):
    topic, group = prepared(p, 6)

    def alter(label, name, index, start, of=group):
        topics = [{"topic_name": name, "partitions": [{"partition_index": index, "start_offset": start}]}]
        return p.ask(label, "AlterShareGroupOffsets", group_id=of, topics=topics)

    def delete(label, name, of=group):
        return p.ask(label, "DeleteShareGroupOffsets", group_id=of, topics=[{"topic_name": name}])

    offsets(p, "all of an unknown group", group)
    delete("delete in an unknown group", topic.name)
    alter("alter creates the group", topic.name, 0, 2)
    alter("alter an unknown topic", p.missing.name, 0, 2)
    alter("alter an unknown partition", topic.name, 7, 2)
    worker = Worker(p, group, topic, "a").join()
    worker.take("from the start offset")
    worker.acknowledge(None, (2, 2, ACCEPT), (4, 4, ACCEPT))
    p.until(lambda found: one(found, "lag") == 2, "DescribeShareGroupOffsets", groups=[{"group_id": group, "topics": None}])
    offsets(p, "all", group)
    offsets(p, "named, v0", group, [{"topic_name": topic.name, "partitions": [0]}], 0)
    offsets(p, "an unknown topic", group, [{"topic_name": p.missing.name, "partitions": [0]}])
    alter("alter with a member", topic.name, 0, 0)
    delete("delete with a member", topic.name)
    worker.acknowledge(None, share_session_epoch=-1, topics=[])
    worker.leave()
    delete("delete an unknown topic", p.missing.name)
    delete("delete", topic.name)
    delete("delete again", topic.name)
    offsets(p, "all after the deletion", group)
