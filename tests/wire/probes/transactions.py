"""Transactions of both versions (KIP-98, KIP-890), and what readers see of them."""

from probe import batch, one, versions

# The newest versions of Produce, EndTxn and TxnOffsetCommit in each version of transactions.
TV1, TV2 = (11, 4, 4), (13, 5, 6)


class Producer:
    """A transactional producer that follows the ids and epochs it is given."""

    def __init__(self, p, name, topic, level=TV1):
        self.p, self.topic, self.level, self.sequence = p, topic, level, 0
        self.who = {"transactional_id": p.coordinated(name, 1)}
        self.init(None)

    def _follow(self, response):
        if response["error_code"] == 0 and "producer_id" in response:
            self.who = self.who | {field: response[field] for field in ("producer_id", "producer_epoch")}
            self.sequence = 0

    def init(self, label, version=None, **more):
        values = {"transactional_id": self.who["transactional_id"], "transaction_timeout_ms": 60_000, **more}
        self._follow(self.p.ask(label, "InitProducerId", version, **values))

    def add(self, label, version=3, partitions=(0,), **more):
        values = {**self.who, "topics": [{"name": self.topic.name, "partitions": partitions}], **more}
        self.p.ask(label, "AddPartitionsToTxn", version, **{f"v3_and_below_{field}": value for field, value in values.items()})

    def send(self, label, version=None, **header):
        header = {"attributes": 0x10, "producer": self.who["producer_id"], "epoch": self.who["producer_epoch"],
                  "sequence": self.sequence, **header}
        response = self.p.produce(label, self.topic, batch(**header), version or self.level[0], transactional_id=self.who["transactional_id"])
        self.sequence += one(response, "error_code") == 0

    def begin(self):
        if self.level == TV1:
            self.add(None)
        self.send(None)

    def commit(self, label, group, version=None, **more):
        self.p.commit(label, group, self.topic, self.level[2] if version is None else version, api="TxnOffsetCommit", **self.who | more)

    def end(self, label, committed, version=None, **more):
        """Ends the transaction, and waits for its markers."""
        self._follow(self.p.ask(label, "EndTxn", self.level[1] if version is None else version, committed=committed, **self.who | more))
        self.p.until(lambda found: not one(found, "transaction_state").startswith("Prepare"),
                     "DescribeTransactions", transactional_ids=[self.who["transactional_id"]])

    def describe(self, label):
        self.p.ask(label, "DescribeTransactions", transactional_ids=[self.who["transactional_id"]])


def probe_init(p):
    producer = Producer(p, "id", p.topic())
    producer.describe("new")
    for version in versions("InitProducerId"):
        producer.init(f"v{version}", version)
    producer.init("empty id", transactional_id="")
    for timeout in (0, -1, 900_001):
        producer.init(f"timeout {timeout}", transaction_timeout_ms=timeout)
    producer.init("only an id", producer_id=1)
    producer.init("only an epoch", producer_epoch=1)
    before = producer.who
    producer.init("bump", **before)
    producer.init("bump repeated", **before)
    for version in (3, 4):
        producer.init(f"v{version} old epoch", version, **before | {"producer_epoch": 0})
    producer.init("foreign producer", **before | {"producer_id": 2**40})
    producer.begin()
    before = producer.who
    producer.init("during a transaction")
    p.fetch("which is aborted", producer.topic, isolation_level=1)
    producer.send("its producer is fenced", epoch=before["producer_epoch"], sequence=1)


def probe_strangers(p):
    producer, group = Producer(p, "id", p.topic()), p.coordinated("group")
    producer.init(None)
    changes = {"unknown id": {"transactional_id": p.missing.name}, "empty id": {"transactional_id": ""},
               "foreign producer": {"producer_id": 2**40}, "old epoch": {"producer_epoch": 0}, "future epoch": {"producer_epoch": 9}}
    for label, change in changes.items():
        for version in (1, 2):
            producer.add(f"add v{version}, {label}", version, **change)
            p.ask(f"add offsets v{version}, {label}", "AddOffsetsToTxn", version, group_id=group, **producer.who | change)
        for version in (1, 2, 5):
            producer.end(f"end v{version}, {label}", True, version, **change)
        for version in (3, 5):
            producer.commit(f"offsets v{version}, {label}", group, version, **change)
    producer.add("unknown partition", partitions=(0, 1))
    for version in (10, 11):
        producer.send(f"produce v{version} without adding", version)
    for version in (3, 4):
        producer.commit(f"offsets v{version} without adding", group, version)
    for version in (11, 12):
        producer.send(f"produce v{version}, old epoch", version, epoch=0)
        producer.send(f"produce v{version}, foreign producer", version, producer=2**40)
    producer.send("produce v12, not from zero", 12, sequence=3)
    producer.begin()
    producer.send("a plain batch within a transaction", attributes=0)


def probe_endings(p):
    topic = p.topic()
    for number, level in enumerate((TV1, TV2), 1):
        for state in ("empty", "ongoing", "committed", "aborted", "committed, repeated", "aborted, repeated"):
            for verb in ("commit", "abort"):
                label = f"TV{number} {state}: {verb}"
                producer = Producer(p, label, topic, level)
                before = producer.who
                if state != "empty":
                    producer.begin()
                if state not in ("empty", "ongoing"):
                    producer.end(None, state.startswith("committed"))
                producer.end(label, verb == "commit", **before if state.endswith("repeated") else {})
                producer.describe(f"{label}, state")


def probe_readers(p):
    for number, level in enumerate((TV1, TV2), 1):
        topic, group = p.topic(f"tv{number}"), p.coordinated(f"tv{number}")
        producer = Producer(p, f"tv{number}", topic, level)
        for verb in ("abort", "commit"):
            label = f"TV{number} {verb}"
            producer.begin()
            if level == TV1:
                p.ask(f"{label}: add offsets", "AddOffsetsToTxn", group_id=group, **producer.who)
            producer.commit(f"{label}: offsets", group)
            producer.commit(f"{label}: offsets of an unknown member", group, member_id="nobody", generation_id_or_member_epoch=1)
            epoch, sequence = producer.who["producer_epoch"], producer.sequence
            for moment in ("before", "after"):
                if moment == "after":
                    producer.end(None, verb == "commit")
                p.fetch(f"{moment} {label}: fetch", topic, isolation_level=1)
                p.offset(f"{moment} {label}: end", topic, -1, isolation_level=1)
                p.offset(f"{moment} {label}: by time", topic, 0, isolation_level=1)
                p.committed(f"{moment} {label}: offsets", group, topic)
                p.committed(f"{moment} {label}: stable offsets", group, topic, require_stable=True)
                p.ask(f"{moment} {label}: producers", "DescribeProducers", topics=[{"name": topic.name, "partition_indexes": [0]}])
            producer.send(f"{label}: a late batch", epoch=epoch, sequence=sequence)
        p.fetch(f"TV{number} behind the abort", topic, 2, isolation_level=1)


def probe_listing(p):
    topic = p.topic()
    idle, busy = Producer(p, "idle", topic), Producer(p, "busy", topic)
    busy.begin()
    busy.describe("ongoing")
    p.ask("unknown", "DescribeTransactions", transactional_ids=[p.missing.name, ""])
    filters = {"all": {}, "state": {"state_filters": ["Ongoing", "Nonsense"]}, "producer": {"producer_id_filters": [idle.who["producer_id"]]},
               "pattern": {"transactional_id_pattern": ".*busy"}, "bad pattern": {"transactional_id_pattern": "("},
               "duration": {"duration_filter": 600_000, "state_filters": ["Ongoing"]}}
    for label, chosen in filters.items():
        p.ask_own(label, "ListTransactions", None, "transaction_states", **chosen)
