"""Three real clients that write and read while faults happen, and the verdict on their histories.

Each client is a process with an idempotent producer and a group member, on a topic and in a group of its own name.
Arguments: bootstrap, topic, partitions, milliseconds between records, request timeout in milliseconds, rack (empty for none).
Output: `acked PARTITION OFFSET NAME`, `failed ERROR`, `read PARTITION OFFSET NAME`, `committed PARTITION OFFSET`.
A line on its standard input ends the writing, and it answers `flushed`. The Java client adds the properties in TEST_JAVA_CONFIG.
"""

import collections
import subprocess
import sys
import threading
import time

from apache import CHEAP
from broker import ROOT, wait_until
from clients import JAVA_LIBS
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition
from history import History, Violation

PARTITIONS = 3
INTERVAL_MS = 20
# The default is 20 s or more. A client would wait that long for a silent broker, however fast the cluster replaces it.
REQUEST_TIMEOUT_MS = 2000
PATIENCE_SECONDS = 120
PROGRAMS = {
    "librdkafka": [sys.executable, ROOT / "tests/cluster/librdkafka_client.py"],
    "java": ["java", *CHEAP, "-cp", f"{JAVA_LIBS}/*", "clients.HistoryClient"],
    "franz-go": [ROOT / "target/compat/history"],
}


class Journal:
    """Everything that one client has reported."""

    def __init__(self):
        self.history = History(PARTITIONS)
        self.acked, self.read, self.errors, self.regressions = [], set(), [], []
        self.ack_times = [[] for _ in range(PARTITIONS)]
        self.commit_time, self.is_flushed = 0, False

    def note(self, line):
        match line.split():
            case [b"acked", partition, offset, name]:
                self.acked.append((int(partition), None if offset == b"None" else int(offset), name))
                self.ack_times[int(partition)].append(time.monotonic())
            case [b"read", partition, offset, name]:
                self.read.add((int(partition), int(offset), name))
            case [b"committed", partition, offset]:
                self.commit_time = time.monotonic()
                try:
                    self.history.mark(f"the committed offset of partition {int(partition)}", int(offset))
                except Violation as violation:
                    self.regressions.append(str(violation))
            case [b"flushed"]:
                self.is_flushed = True
            case _:
                self.errors.append(line)

    def has_written_since(self, moment):
        # An acknowledgement may have been under way at that moment. One that comes a second later was not.
        return all(times and times[-1] > moment + 1 for times in self.ack_times)

    def pause_since(self, moment):
        """The longest time without an acknowledgement in one partition, in seconds."""
        return max(after - before for times in self.ack_times for before, after in zip(times, times[1:]) if after > moment)

    def count(self, log):
        """Counts the anomalies against the final log, a list of (partition, offset, value)."""
        names = collections.Counter(value.rstrip(b".") for _, _, value in log)
        return {"acknowledged": len(self.acked), "lost": sum(name not in names for _, _, name in self.acked),
                "duplicated": names.total() - len(names), "errors": len(self.errors), "offsets that went back": len(self.regressions)}

    def judge(self, log):
        """Raises at the first anomaly."""
        assert not self.errors, f"the client reported errors: {self.errors[:3]}"
        assert not self.regressions, self.regressions[0]
        # librdkafka reports no offset for a batch that timed out and was confirmed by the success of the next one.
        offsets = {value.rstrip(b"."): offset for _, offset, value in log}
        acked = [(partition, offsets.get(name, -1) if offset is None else offset, name) for partition, offset, name in self.acked]
        for record in acked:
            self.history.acknowledge(*record)
        for record in log:
            self.history.deliver(*record)
        self.history.finish()
        assert self.read == set(acked), f"the group and the log differ in {sorted(self.read ^ set(acked))[:3]}"


class Workload:
    """The clients run inside the `with` block. `journals` has them by topic."""

    def __init__(self, cluster, racks=("", "", ""), replicas=3, interval_ms=INTERVAL_MS):
        self.cluster, self.processes = cluster, []
        self.racks, self.replicas, self.interval_ms = racks, replicas, interval_ms
        self.journals = {name: Journal() for name in PROGRAMS}

    def __enter__(self):
        for topic in self.journals:
            self.cluster.create(topic, PARTITIONS, {"segment.bytes": 1 << 20}, self.replicas)
        for program, rack, (topic, journal) in zip(PROGRAMS.values(), self.racks, self.journals.items()):
            command = [*program, self.cluster.bootstrap, topic, PARTITIONS, self.interval_ms, REQUEST_TIMEOUT_MS, rack]
            self.processes.append(subprocess.Popen(map(str, command), stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            threading.Thread(target=self._listen, args=(self.processes[-1], journal), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.kill()

    def kill(self):
        for process in self.processes:
            process.kill()
            process.wait()

    @staticmethod
    def _listen(process, journal):
        for line in process.stdout:
            journal.note(line)

    def _wait(self, what, condition):
        for topic, journal in self.journals.items():
            wait_until(f"{topic} {what}", lambda: condition(journal), PATIENCE_SECONDS, 0.05)

    def wait_for_writes(self):
        """Waits until every client writes to every partition."""
        now = time.monotonic()
        self._wait("writes", lambda journal: journal.has_written_since(now))

    def wait_for_progress(self):
        """Waits until every client writes, reads and commits."""
        now = time.monotonic()
        self.wait_for_writes()
        self._wait("commits", lambda journal: journal.commit_time > now + 1)

    def wait_for_reads(self):
        """Waits until every client has read what was acknowledged up to now, in every partition."""
        self.wait_for_writes()
        names = {journal: {name for _, _, name in journal.acked[:]} for journal in self.journals.values()}
        self._wait("reads", lambda journal: names[journal] <= {name for _, _, name in journal.read.copy()})

    def flush(self):
        for process in self.processes:
            process.stdin.write(b"\n")
            process.stdin.close()
        self._wait("flushes", lambda journal: journal.is_flushed)

    def judge(self):
        """Ends the writing and raises at the first anomaly."""
        self.flush()
        self._wait("reads to the end", lambda journal: len(journal.read) >= len(journal.acked))
        for topic, journal in self.journals.items():
            journal.judge(self.log(topic))

    def log(self, topic):
        """The records of a topic as (partition, offset, value), read by a new consumer."""
        consumer = Consumer({"bootstrap.servers": self.cluster.bootstrap, "group.id": "final", "enable.auto.commit": False,
                             "enable.partition.eof": True, "check.crcs": True, "log_level": 2})
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        records, ended = [], set()

        def has_ended():
            for record in consumer.consume(10_000, 0.1):
                if record.error():
                    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
                    ended.add(record.partition())
                else:
                    records.append((record.partition(), record.offset(), record.value()))
            return len(ended) == PARTITIONS

        try:
            wait_until(f"{topic} is read to its end", has_ended, PATIENCE_SECONDS)
        finally:
            consumer.close()
        return records
