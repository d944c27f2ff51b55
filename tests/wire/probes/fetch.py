"""Fetch with its long polls and sessions, leader epochs, and ListOffsets."""

from probe import MIB, WAIT_MS, batch, fetching, versions

# Longer than a connection waits, so a fetch that is wrongly parked fails the probe.
FOREVER = {"min_bytes": MIB, "max_wait_ms": 10 * WAIT_MS}


def filled(p):
    """A topic whose partitions 0 and 1 have two batches of three records. Partition 2 is empty."""
    topic = p.topic(partitions=3)
    for partition in (0, 1):
        for at in (1000, 2000):
            p.produce(None, topic, batch(3, at), partition=partition)
    return topic


def probe_versions(p):
    topic = filled(p)
    for version in versions("Fetch"):
        p.fetch(f"v{version}", topic, 4, version)
        p.fetch(f"v{version} unknown topic", p.missing, 0, version)
    for level in (1, 2, -1):
        p.fetch(f"isolation level {level}", topic, 4, isolation_level=level)
        p.offset(f"offsets with isolation level {level}", topic, -1, isolation_level=level)
    p.fetch("isolation level 2 in v11", topic, 4, 11, isolation_level=2)
    p.fetch("rack", topic, 6, rack_id="elsewhere")


def probe_offsets(p):
    topic = filled(p)
    p.trim(None, topic, 1)
    for offset in (-1, 0, 1, 6, 7):
        p.fetch(f"offset {offset}", topic, offset)
    p.fetch("empty and unknown partitions", topic, partitions=(2, 3, -1))
    p.fetch("committed at the end", topic, 6, isolation_level=1)
    p.fetch("committed beyond the end", topic, 7, isolation_level=1)
    p.ask(None, "DeleteTopics", 5, topic_names=[topic.name], timeout_ms=WAIT_MS)
    p.fetch("the id of a recreated topic", p.topic())
    p.fetch("the id before it", topic)


def probe_limits(p):
    topic = filled(p)
    for limit in (0, 1, len(batch(3)) + 70, 3 * len(batch(3))):
        p.fetch(f"{limit} bytes in all", topic, partitions=(2, 1, 0), max_bytes=limit)
        p.fetch(f"{limit} bytes a partition", topic, partitions=(2, 1, 0), each={"partition_max_bytes": limit})


def probe_long_poll(p):
    topic = filled(p)
    p.fetch("no wait still reads", topic, 3, min_bytes=MIB)
    p.fetch("the wait ends", topic, 3, min_bytes=MIB, max_wait_ms=20)
    p.fetch("no minimum", topic, 6, **FOREVER | {"min_bytes": 0})
    p.fetch("no partitions", topic, topics=[], **FOREVER)
    p.fetch("one partition has an error", topic, 6, partitions=(0, 2), **FOREVER)
    waiting = p.connect()
    waiting.send("Fetch", **fetching(topic, 6, (0, 1), **FOREVER | {"min_bytes": len(batch()) + 1}))
    for partition in (0, 1):
        p.produce(None, topic, batch(), partition=partition)
    p.note("partitions reach the minimum together", waiting.receive())


def probe_sessions(p):
    topic = filled(p)
    session = p.fetch("open", topic, 6, partitions=(0, 1), session_epoch=0)["session_id"]

    def again(label, epoch, version=None, **more):
        p.ask(label, "Fetch", version, session_id=session, session_epoch=epoch, **more)

    again("nothing new", 1)
    p.produce(None, topic, batch())
    again("only the changed partition", 2)
    again("moved on", 3, **fetching(topic, 7))
    again("old epoch", 3)
    again("future epoch", 9)
    p.trim(None, topic, 2, partition=1)
    again("new log start", 4)
    again("added partition", 5, **fetching(topic, 0, (2,)))
    again("error", 6, **fetching(topic, 9, (2,)))
    again("the error is repeated", 7)
    again("forgotten", 8, forgotten_topics_data=[{"topic_id": topic.id, "partitions": [2]}])
    again("names instead of ids", 9, 12)
    again("close", -1, **fetching(topic, 7))
    again("closed", 9)
    session = p.fetch("open by name", topic, 7, 12, session_epoch=0)["session_id"]
    again("emptied", 1, 12, forgotten_topics_data=[{"topic": topic.name, "partitions": [0]}])
    again("an emptied session is gone", 2, 12)
    p.ask("an epoch without a session", "Fetch", session_epoch=1)


def probe_leader_epochs(p):
    topic = filled(p)

    def end(label, name=topic.name, version=None, **asked):
        p.ask(label, "OffsetForLeaderEpoch", version, replica_id=-1, topics=[{"topic": name, "partitions": [asked]}])

    for epoch in (-2, -1, 0, 1):
        p.fetch(f"fetch in epoch {epoch}", topic, 6, each={"current_leader_epoch": epoch})
        p.offset(f"offsets in epoch {epoch}", topic, -1, each={"current_leader_epoch": epoch})
        end(f"end in epoch {epoch}", current_leader_epoch=epoch)
    for epoch in (-1, 0, 1):
        end(f"end of epoch {epoch}", leader_epoch=epoch)
    for version in versions("OffsetForLeaderEpoch"):
        end(f"v{version} empty log", version=version, partition=2)
    end("unknown topic", p.missing.name)
    p.fetch("same history", topic, 6, each={"last_fetched_epoch": 0})
    p.fetch("diverging history", topic, 9, each={"last_fetched_epoch": 0}, **FOREVER)
    p.fetch("history of an unknown epoch", topic, 6, each={"last_fetched_epoch": 3})


def probe_list_offsets(p):
    topic = filled(p)
    p.produce(None, topic, batch(at=1500))
    for version in versions("ListOffsets"):
        for timestamp in (-6, -5, -4, -3, -2, -1, 1005):
            p.offset(f"v{version} time {timestamp}", topic, timestamp, version)
    for timestamp in (-7, 0, 1020, 1500, 2020, 2021):
        p.offset(f"time {timestamp}", topic, timestamp)
    for timestamp in (-4, -3, -2, -1, 0):
        p.offset(f"empty log, time {timestamp}", topic, timestamp, each={"partition_index": 2})
    p.offset("unknown topic", p.missing, -1)
    p.offset("unknown partition", topic, -1, each={"partition_index": 3})
    p.offset("debugging consumer", topic, -1, replica_id=-2)
    p.offset("a partition twice", topic, -1, topics=[{"name": topic.name, "partitions": [{"timestamp": -1}, {"timestamp": -2}]}])
    p.trim(None, topic, 2)
    p.offset("before the log start", topic, 0)
