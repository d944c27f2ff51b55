"""Apache Kafka's own tools: its command line, its test of compatibility, and its programs for system tests, over kills."""

import random
import re

from suite import each, wait_until

import apache

VERSION = apache.VERSION
SETTINGS = {"topic.auto-create": "false", "group.initial-rebalance-delay": "0"}
BROKER = "127.0.0.1:9092"
RECORDS = 20_000
KILLS = 5
prepare = apache.libs


class Tools:
    """Runs tools beside the broker."""

    def __init__(self, bench):
        self.bench = bench

    def begin(self, tool, *args):
        """Starts a tool."""
        return self.bench.begin(*apache.java(f"org.apache.kafka.tools.{tool}", *args))

    def run(self, tool, *args):
        """Runs a tool, which must succeed; what it said."""
        return self.bench.run(*apache.java(f"org.apache.kafka.tools.{tool}", *args), check=True)

    def topic(self, name, partitions):
        """Makes a topic."""
        self.run("TopicCommand", "--bootstrap-server", BROKER, "--create", "--topic", name, "--partitions", str(partitions))

    def fill(self, name):
        """Writes the numbers from 0 on."""
        self.run("VerifiableProducer", "--bootstrap-server", BROKER, "--topic", name, "--max-messages", str(RECORDS))

    def read(self, name):
        """The numbers that a reader of committed records gets, sorted."""
        said = self.run("consumer.ConsoleConsumer", "--bootstrap-server", BROKER, "--topic", name, "--from-beginning",
                        "--isolation-level", "read_committed", "--timeout-ms", "10000")
        return sorted(int(line) for line in said.splitlines() if line.isdigit())


def compatibility(tools):
    """What a client may expect of a broker of this version."""
    tools.topic("compatible", 1)
    supported = ["offsets-for-times", "cluster-id", "create-topics", "describe-configs", "idempotent-producer"]
    flags = [word for what in supported for word in (f"--{what}-supported", "true")]
    tools.run("ClientCompatibilityTest", "--bootstrap-server", BROKER, "--topic", "compatible", "--num-cluster-nodes", "1",
              "--expect-record-too-large-exception", "false", "--describe-acls-supported", "true", *flags)


def remaining(log, start):
    """Records that the copier has before it, as it said last."""
    with open(log, "rb") as said:
        said.seek(max(start, log.stat().st_size - 4_000))
        found = re.findall(rb'"remaining":(\d+)', said.read())
    return int(found[-1]) if found else RECORDS


def copy_over_kills(tools, *flags, kills_copier):
    """Copies a topic in transactions, some aborted, while broker and copier are killed: every record arrives once."""
    name = f"copy{len(flags)}"
    source, target = f"{name}-from", f"{name}-to"
    tools.topic(source, 1)
    tools.topic(target, 3)
    tools.fill(source)
    rng = random.Random(name)
    command = ["TransactionalMessageCopier", "--broker-list", BROKER, "--input-topic", source, "--input-partition", "0",
               "--output-topic", target, "--consumer-group", name, "--transactional-id", name, "--transaction-size", "50",
               "--transaction-timeout", "5000", "--enable-random-aborts", *flags]
    before = tools.bench.log.stat().st_size
    copier = tools.begin(*command)
    try:
        for kill in range(KILLS):
            goal = RECORDS * (KILLS - kill) // (KILLS + 1) - rng.randrange(100)
            wait_until(f"{goal} records remain",
                       lambda: copier.poll() is not None or remaining(tools.bench.log, before) <= goal, 120)
            if kills_copier and rng.random() < 0.5:
                copier.kill()
                copier.wait()
            else:
                tools.bench.broker.kill()
                tools.bench.start()
            if copier.poll() is not None:
                copier = tools.begin(*command)
        assert copier.wait(300) == 0, "the copier failed"
    finally:
        copier.kill()
        copier.wait()
    assert tools.read(target) == list(range(RECORDS)), "not every record once"


# An operator's commands, with a piece of a good answer.
COMMANDS = {
    "TopicCommand --alter --topic cli --partitions 4": "",
    "TopicCommand --describe --topic cli": "PartitionCount: 4",
    "VerifiableConsumer --topic cli --group-id cli --max-messages 1000 --reset-policy earliest": "shutdown_complete",
    "consumer.group.ConsumerGroupCommand --describe --group cli": "has no active members",
    "consumer.group.ConsumerGroupCommand --reset-offsets --group cli --topic cli --to-earliest --execute": "NEW-OFFSET",
    "consumer.group.ConsumerGroupCommand --delete --group cli": "was successful",
    "GetOffsetShell --topic cli --time latest": "cli:3:0",
    "LogDirsCommand --describe --topic-list cli": '"partition":"cli-0"',
    "TransactionsCommand list": "TransactionState",
    "TransactionsCommand find-hanging --broker-id 1": "CoordinatorEpoch",
    "LeaderElectionCommand --election-type unclean --topic cli --partition 0": "Valid replica already elected",
    "ConfigCommand --alter --topic cli --add-config retention.ms=987654321": "Completed updating",
    "ConfigCommand --describe --topic cli": "retention.ms=987654321",
    "ConfigCommand --describe --broker 1 --all": "num.partitions=1",
    "ProducerPerformance --topic cli --num-records 20000 --record-size 100 --throughput -1": "20000 records sent",
    "ProducerPerformance --topic cli --num-records 20000 --record-size 100 --throughput -1 --transactional-id cli": "20000 records sent",
    "TransactionsCommand describe --transactional-id cli": "CompleteCommit",
    "TransactionsCommand describe-producers --topic cli --partition 0": "LastSequence",
    "ConsumerPerformance --topic cli --num-records 60000": " 60000, ",
    "VerifiableConsumer --topic cli --group-id new --group-protocol consumer --max-messages 1000 --reset-policy earliest": '"success":true',
    "reassign.ReassignPartitionsCommand --list": "No partition reassignments found",
    "BrokerApiVersionsCommand": "Fetch(1): 4 to 18",
    "FeatureCommand describe": "transaction.version",
    "TopicCommand --delete --topic cli": "",
}


def command_line(tools):
    """The tools of operators."""
    tools.topic("cli", 3)
    tools.fill("cli")
    for command, answer in COMMANDS.items():
        tool, *args = command.split()
        said = tools.run(tool, "--bootstrap-server", BROKER, *args)
        assert answer in said, f"{command} does not say {answer}"


TESTS = {
    "command_line": command_line,
    "compatibility": compatibility,
    "copy_over_kills": lambda tools: copy_over_kills(tools, kills_copier=True),
    "copy_in_a_group_over_kills": lambda tools: copy_over_kills(tools, "--group-mode", "--use-group-metadata", kills_copier=False),
}


def run(bench, libs, left_out):
    """Runs them; what each did."""
    return each(TESTS, Tools(bench))
