"""Queues and dead letters over HTTP and on the command line, and the workers in examples/."""

import concurrent.futures
import contextlib
import json
import subprocess
import sys
import time

import jsonschema_rs
import pytest

from broker import ROOT, Broker, binary, wait_until
from clients import JAVA_LIBS
from cluster import Cluster
from https import secured
from test_http_api import JSON, Http

DOCUMENT = json.loads((ROOT / "gateway/src/openapi.json").read_text())


def valid(schema, answer):
    jsonschema_rs.validate({"$ref": f"#/components/schemas/{schema}", "components": DOCUMENT["components"]}, answer)
    return answer


def values(records):
    return [record["value"]["data"] for record in records]


def receipts(records):
    return [record["receipt"] for record in records]


class Queue:
    """A group on a topic, through one HTTP port. Every answer is checked against the OpenAPI document."""

    def __init__(self, port, topic, group=None):
        self.port, self.topic, self.group = port, topic, group or f"{topic}-workers"
        self.path, self.dlq = f"/v1/queues/{topic}/{self.group}", f"dlq.{topic}"

    def do(self, method, path, body=None, schema=None):
        status, answer = self.port.ask(method, path, body, JSON)
        assert status < 300, answer
        return valid(schema, answer) if schema else answer

    def create(self, *records, partitions=1, **rules):
        self.do("POST", "/v1/topics", {"name": self.topic, "partitions": partitions})
        self.write(*records)
        self.do("PATCH", self.path, {"lock": "1h", **rules}, "Changed")
        self.start("start")
        return self

    def write(self, *records, topic=None):
        if records:
            records = [record if isinstance(record, dict) else {"value": record} for record in records]
            self.do("POST", f"/v1/topics/{topic or self.topic}/records", {"records": records})

    def start(self, at, query=""):
        return self.do("POST", f"{self.path}/start{query}", {"at": at}, "Changed")

    def take(self, query="max=100"):
        return self.do("POST", f"{self.path}/take?{query}", schema="Taken")["records"]

    def take_exactly(self, count):
        taken = []
        while len(taken) < count:
            more = self.take(f"max={min(count - len(taken), 1000)}&wait=50s")
            assert more, f"{len(taken)} of {count} records came"
            taken += more
        return taken

    def settle(self, **verdicts):
        return self.do("POST", f"{self.path}/settle", verdicts, "Settled")

    def state(self):
        return self.do("GET", self.path, schema="QueueDetails")

    def give_up(self, count, reason="no luck"):
        """Rejects records, and waits until the queue has finished them."""
        before = self.state()["counters"]["dead_lettered"]
        for left in range(count, 0, -500):
            self.settle(reject=receipts(self.take_exactly(min(left, 500))), reason=reason)
        wait_until("the dead letters are durable", lambda: self.state()["counters"]["dead_lettered"] == before + count, 60)

    def letters(self, query=""):
        return self.do("GET", f"/v1/dead-letters/{self.dlq}?{query}", schema="DeadLetters")["letters"]

    def heaps(self):
        return [heap for heap in self.do("GET", "/v1/dead-letters", schema="DeadLetterHeaps")["items"] if heap["topic"] == self.dlq]

    def replay(self, query="", **body):
        answer = self.do("POST", f"/v1/dead-letters/{self.dlq}/replay?{query}", body, "DeadLetterPlan")
        return answer["put_back"], answer["copied"], answer["skipped"]

    def log(self, topic=None):
        return self.port.get(f"/v1/topics/{topic or self.topic}/records?from=start")["records"]


def with_letters(port, topic, *records):
    queue = Queue(port, topic).create(*records, dead_letters=f"dlq.{topic}")
    queue.give_up(len(records))
    return queue


def forged(value, topic, group, offset=0):
    origin = {"topic": topic, "group": group, "partition": "0", "offset": str(offset)}
    return {"value": value, "headers": [{"name": f"__dlq.errors.{name}", "value": text} for name, text in origin.items()]}


def cli(broker, *words, code=0):
    done = subprocess.run([binary(), *words, "--http", broker.http], capture_output=True, text=True, stdin=subprocess.DEVNULL, timeout=120)
    assert done.returncode == code, done.stdout + done.stderr
    return done


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("doors") / "data") as running:
        yield running


@pytest.fixture(scope="module")
def port(broker):
    return Http(broker.http)


def test_each_verdict_has_its_effect_and_one_held_record_stops_no_other(port):
    queue = Queue(port, "verdicts").create("held", "done", "again", "later", "bad", "next")
    held, done, again, later, bad = receipts(queue.take("max=5"))
    assert queue.settle(renew=[held], accept=[done], release=[again], reject=[bad]) == {"settled": 4, "refused": []}
    queue.settle(release=[later], after="1h")
    assert sorted((one["value"]["data"], one["deliveries"]) for one in queue.take_exactly(2)) == [("again", 2), ("next", 1)]
    state = queue.state()
    assert (state["ready"], state["locked"], state["backing_off"], state["unfinished"], state["partitions"][0]["start"]) == (0, 3, 1, 4, 0)
    assert [state["counters"][name] for name in ("accepted", "released", "rejected")] == [1, 2, 1]
    wait_until("it is listed", lambda: [one["locked"] for one in valid("Queues", port.get("/v1/queues?topic=verdicts"))["items"]] == [3])
    wait_until("it is measured", lambda: 'rapidmq_group_queue_locked_records{group="verdicts-workers",topic="verdicts"} 3' in port.get("/metrics"))


def test_a_receipt_of_an_earlier_delivery_settles_nothing(port):
    queue = Queue(port, "late").create("work")
    [old] = receipts(queue.take("lock=1s"))
    [new] = receipts(queue.take_exactly(1))
    assert port.problem("POST", f"{queue.path}/settle", {"accept": [old]}) == "RMQ-8003"
    assert queue.state()["locked"] == 1
    status, answer = port.ask("POST", f"{queue.path}/settle", {"reject": [old], "accept": [new]})
    assert (status, answer["settled"], receipts(valid("Settled", answer)["refused"])) == (207, 1, [old])
    assert [queue.state()["counters"][name] for name in ("accepted", "rejected")] == [1, 0]


def test_workers_that_wait_share_all_partitions_and_no_record_is_taken_twice(port):
    queue, taken = Queue(port, "shared").create(partitions=3), []

    def work():
        end = time.monotonic() + 60
        while len(taken) < 120 and time.monotonic() < end:
            records = queue.take("max=7&wait=300ms")
            assert len(records) <= 7 and queue.settle(accept=receipts(records))["settled"] == len(records)
            taken.extend(values(records))

    with concurrent.futures.ThreadPoolExecutor() as pool:
        workers = [pool.submit(work) for _ in range(4)]
        for first in range(0, 120, 20):
            queue.write(*map(str, range(first, first + 20)))
    assert [worker.result() for worker in workers] and sorted(taken, key=int) == list(map(str, range(120)))
    assert queue.state()["unfinished"] == 0


def test_a_worker_that_left_its_long_poll_keeps_no_record(port):
    queue, connection = Queue(port, "left").create(), port.connect()
    connection.request("POST", f"{queue.path}/take?wait=60s")
    queue.state()
    connection.close()
    queue.state()
    queue.write("work")
    assert values(queue.take_exactly(1)) == ["work"]


@pytest.mark.parametrize("method, path, body, code", [
    ("POST", "/take?lock=soon", None, "RMQ-1001"),
    ("POST", "/take?lock=13h", None, "RMQ-8004"),
    ("POST", "/settle", {"accept": ["nonsense"]}, "RMQ-1007"),
    ("POST", "/settle", {"accept": ["1.0.0.1"], "reject": ["1.0.0.1"]}, "RMQ-1008"),
    ("POST", "/settle", {"accept": [f"1.0.{2**63}.1"]}, "RMQ-1007"),
    ("POST", "/settle", {"accept": ["1.7.0.1"]}, "RMQ-3001"),
    ("POST", "/start", {"at": "yesterday"}, "RMQ-1007"),
    ("POST", "/start", {"at": "group:nobody"}, "RMQ-4002"),
    ("PATCH", "", {"attempts": 1, "dead_letters": "dlq.never"}, "RMQ-2006"),
    ("PATCH", "", {"dead_letters": "never"}, "RMQ-2006"),
    ("PATCH", "", {"dead_letters": "wrong"}, "RMQ-1008"),
    ("GET", "-else", None, "RMQ-8002"),
])
def test_a_wrong_request_is_refused_and_changes_nothing(port, method, path, body, code):
    queue = Queue(port, "wrong")
    if port.ask("GET", queue.path)[0] == 404:
        queue.create("work")
    before = queue.state() | {"oldest_seconds": 0}
    assert port.problem(method, queue.path + path, body) == code
    assert queue.state() | {"oldest_seconds": 0} == before and port.get("/v1/topics?q=never")["total"] == 0


def test_a_queue_starts_at_every_kind_of_position_and_is_deleted(port):
    queue = Queue(port, "moved").create(*"abcdef")
    queue.do("POST", "/v1/groups/billing/offsets", {"offsets": {"moved/0": 4}})
    for at, rest in (("2", "cdef"), ("-1", "f"), ("+3", "def"), ("group:billing", "ef"), ("end", ""), ("@2099-01-01", ""), ("@-1h", "abcdef")):
        queue.start(at)
        records = queue.take_exactly(len(rest)) + queue.take()
        assert "".join(values(records)) == rest, at
    queue.settle(accept=receipts(records[::2]))
    assert queue.start("3", "?dry_run=true")["plan"][0]["effect"] == "brings back 1 records, skips 1 unfinished records, ends 3 locks"
    queue.do("DELETE", f"{queue.path}?dry_run=true", schema="Changed")
    assert queue.state()["locked"] == 3
    queue.do("DELETE", queue.path, schema="Changed")
    assert port.problem("GET", queue.path) == "RMQ-8002" and len(queue.log()) == 6


def test_drain_is_set_with_a_warning_if_a_consumer_group_reads_the_topic(broker, port):
    assert port.ask("POST", "/v1/topics/drained/records", "a")[0] == 200
    by_cli = lambda: broker.cli("topic", "alter", "drained", "--set", "rapidmq.queue.retention=drain").stderr
    by_http = lambda: port.ask("PATCH", "/v1/topics/drained?dry_run=true", {"configs": {"rapidmq.queue.retention": "drain"}})[1]["plan"][0]["effect"]
    wait_until("no warning", lambda: "consumer groups" not in by_cli() + by_http(), 120)
    wait_until("a commit", lambda: port.ask("POST", "/v1/groups/auditors/offsets", {"to": "start", "topics": ["drained"]})[0] == 200, 120)
    wait_until("both warnings", lambda: all("read by auditors; fix: use hold" in said for said in (by_cli(), by_http())), 120)


def test_a_replay_gives_a_record_back_to_its_own_group_only(port):
    tagged = {"key": "k", "value": "first", "headers": [{"name": "region", "value": "eu"}]}
    queue = with_letters(port, "replayed", tagged, "second", "third")
    other = Queue(port, "replayed", "others")
    other.start("start")
    other.settle(accept=receipts(other.take_exactly(3)))
    [letter] = queue.letters("filter=header.region+==+%22eu%22")
    assert [len(queue.letters(f"filter=header.region{test}")) for test in ("=e", ":e", "!=eu")] == [0, 1, 2]
    assert port.problem("POST", "/v1/dead-letters/replayed/purge") == "RMQ-8007"
    assert letter["origin"] == {"topic": "replayed", "group": queue.group, "partition": 0, "offset": 0}
    assert (letter["reason"], letter["message"], letter["deliveries"]) == ("rejected", "no luck", 1)
    assert queue.replay("dry_run=true") == (3, 0, 0) and queue.take() == []
    assert queue.replay("filter=second") == (1, 0, 0) and queue.replay("filter=second") == (0, 0, 0)
    assert [(one["offset"], one["deliveries"]) for one in queue.take_exactly(1)] == [(1, 1)]
    assert other.take() == [] and len(queue.log()) == 3
    assert [(heap["group"], heap["open"], heap["reasons"]) for heap in queue.heaps()] == [(queue.group, 2, {"rejected": 2})]
    assert [one["open"] for one in queue.letters("closed=true")] == [True, False, True]
    purge = lambda query: queue.do("POST", f"/v1/dead-letters/{queue.dlq}/purge?{query}", schema="DeadLetterPlan")["purged"]
    assert [purge(query) for query in ("before=1h", "group=others", "dry_run=true", "letters=0@2", "")] == [0, 0, 2, 1, 1]
    assert queue.letters() == [] and queue.take() == []


def test_a_record_that_its_topic_has_lost_is_appended_only_on_request(port):
    queue = with_letters(port, "lost", {"key": "k", "value": "gone", "headers": [{"name": "region", "value": "eu"}]}, "there")
    queue.do("POST", "/v1/topics/lost/purge", {"before": "1", "after": "0"})
    assert queue.replay() == (1, 0, 1) and queue.replay(append=True) == (0, 1, 0)
    copy = queue.log()[-1]
    assert (copy["offset"], copy["key"]["data"], copy["value"]["data"]) == (2, "k", "gone")
    assert {one["name"]: one["value"]["data"] for one in copy["headers"]} == {"region": "eu", "rmq-replayed-from": "dlq.lost/0@0"}
    assert sorted(values(queue.take_exactly(2))) == ["gone", "there"]


def test_a_copy_goes_to_a_compacted_source_only_if_it_is_named(port):
    queue = with_letters(port, "keyed", {"key": "k", "value": "old"})
    queue.do("DELETE", queue.path)
    queue.do("PATCH", "/v1/topics/keyed", {"configs": {"cleanup.policy": "compact"}})
    assert queue.replay(append=True) == queue.replay("letters=0@0", value="new") == (0, 0, 1)
    assert queue.replay(to="keyed") == (0, 1, 0)
    assert 'group="rapidmq.dlq"' not in "".join(line for line in port.get("/metrics").splitlines() if "_queue_" in line)


def test_a_topic_that_was_created_again_gets_no_foreign_record_back(port):
    queue = with_letters(port, "reborn", "old")
    queue.do("DELETE", "/v1/topics/reborn")
    queue.create("new")
    queue.settle(accept=receipts(queue.take_exactly(1)))
    assert queue.replay() == (0, 0, 1) and queue.take() == [] and values(queue.letters()) == ["old"]


def test_a_dead_letter_without_its_record_is_put_back_but_never_copied(port):
    queue = Queue(port, "bare").create("work", dead_letters="dlq.bare", configs={"errors.deadletterqueue.copy.record.enable": False})
    queue.give_up(1)
    assert queue.replay(to="bare") == (0, 0, 1) and queue.replay() == (1, 0, 0)
    assert values(queue.take_exactly(1)) == ["work"]


def test_an_expired_record_is_put_back_and_does_not_expire_again(port):
    queue = Queue(port, "stale").create("work", dead_letters="dlq.stale", configs={"rapidmq.expired.deadletter": True})
    queue.do("PATCH", "/v1/topics/stale", {"configs": {"rapidmq.ttl.ms": 1}})
    wait_until("it is old", lambda: queue.state()["oldest_seconds"], pause=0.1)
    wait_until("it is a dead letter", lambda: queue.take() or queue.letters())
    assert [one["reason"] for one in queue.letters()] == ["expired"] and queue.replay() == (1, 0, 0)
    assert values(queue.take_exactly(1)) == ["work"]


def test_a_replay_keeps_to_the_end_of_its_plan(port):
    queue = with_letters(port, "planned", "one")
    until = queue.do("POST", "/v1/dead-letters/dlq.planned/replay?dry_run=true")["until"]
    queue.write("two")
    queue.give_up(1)
    assert queue.replay(f"until={until}") == (1, 0, 0) and values(queue.letters()) == ["two"]


def test_dead_letters_that_cannot_be_written_are_shown_with_the_fix(broker, port):
    queue = Queue(port, "stuck").create("work", dead_letters="dlq.stuck")
    queue.do("DELETE", "/v1/topics/dlq.stuck")
    queue.settle(reject=receipts(queue.take_exactly(1)))
    wait_until("the problem is named", lambda: "dlq.stuck" in cli(broker, "queue", "list", "stuck").stderr, pause=0.2)
    assert [(heap["open"], heap["waiting"]) for heap in queue.heaps()] == [(0, 1)]
    [rule] = [one for one in port.get("/v1/alert-rules")["items"] if one["name"] == "dead-letters-wait"]
    series = rule["series"].replace("*", "stuck/stuck-workers")
    # The history is finer while somebody looks at a list.
    wait_until("the alert's series has it", lambda: port.get("/v1/topics") and any(port.get(f"/v1/history?series={series}")["series"][series]), 90, 0.2)
    cli(broker, "queue", "set", "stuck", queue.group, "--dead-letters", "dlq.stuck")
    wait_until("it is written", lambda: values(queue.letters()) == ["work"], 90)


def test_the_command_line_works_a_queue_and_its_dead_letters(broker, port, tmp_path):
    queue = Queue(port, "typed").create("one", "two", "three", "four")
    name = ("typed", queue.group)
    assert "dlq.typed" in cli(broker, "queue", "set", *name, "--dead-letters", "dlq.typed", "--attempts", "2", "--backoff", "1ms").stdout
    assert cli(broker, "queue", "take", *name).stdout == "one\n"
    receipt, value = cli(broker, "queue", "take", *name, "--then", "keep").stdout.split()
    assert "--after" in cli(broker, "queue", "settle", *name, "accept", receipt, "--after", "1s", code=2).stderr
    cli(broker, "queue", "settle", *name, "reject", receipt, "--reason", "a typo")
    assert value == "two" and "RMQ-8003" in cli(broker, "queue", "settle", *name, "accept", receipt, code=1).stderr
    for _ in range(2):
        assert sorted(cli(broker, "queue", "take", *name, "-n", "2", "--wait", "60s", "--then", "release").stdout.split()) == ["four", "three"]
    wait_until("all are dead letters", lambda: queue.state()["counters"]["dead_lettered"] == 3)
    assert "1 accepted" in cli(broker, "queue", "describe", *name).stdout
    assert "typed/typed-workers" in cli(broker, "queue", "list", "-o", "name").stdout.split()
    assert "2 attempts, 1 rejected" in cli(broker, "dlq", "list").stdout
    [typo] = cli(broker, "dlq", "show", "dlq.typed", "--where", "typo", "-o", "name").stdout.split()
    assert "message     a typo" in cli(broker, "dlq", "show", "dlq.typed", typo).stdout
    assert "--yes" in cli(broker, "dlq", "replay", "dlq.typed").stderr and len(queue.letters()) == 3
    (tmp_path / "mended").write_text("too")
    cli(broker, "dlq", "replay", "dlq.typed", typo, "--edit", tmp_path / "mended", "--yes")
    queue.do("POST", "/v1/topics", {"name": "typed-again"})
    cli(broker, "dlq", "replay", "dlq.typed", "--where", "three", "--to", "typed-again", "--yes")
    assert values(queue.take_exactly(1)) == ["too"] and values(queue.log("typed-again")) == ["three"]
    assert "1 purged" in cli(broker, "dlq", "purge", "dlq.typed", "--yes").stderr and queue.letters() == []
    cli(broker, "dlq", "show", "dlq.typed", "0@9", code=3)
    cli(broker, "queue", "delete", *name)
    cli(broker, "queue", "describe", *name, code=3)


def test_a_replay_of_more_dead_letters_than_one_request_takes_misses_none(broker, port):
    queue = with_letters(port, "many", *map(str, range(1200)))
    assert "1200 put back" in cli(broker, "dlq", "replay", "dlq.many", "--yes").stderr
    assert queue.state()["ready"] == 1200 and queue.letters() == []


def test_a_forged_dead_letter_gives_no_right_and_blocks_no_other(tmp_path):
    with secured(tmp_path) as admin:
        queue, secret = with_letters(admin, "ours", "mine"), Queue(admin, "secret").create("pay")
        secret.settle(accept=receipts(secret.take_exactly(1)))
        queue.write(forged("pay", "secret", secret.group), forged("x", "missing", "ours-g"), forged("x", "ours", queue.group, 9), "junk", topic=queue.dlq)
        user = admin.user("clerk", "ALLOW READ topic:dlq.ours", "ALLOW READ topic:ours", "ALLOW READ group:ours*")
        assert [one["name"] for one in user.get("/v1/queues")["items"]] == ["ours/ours-workers"] and user.get(queue.path)["configs"] is None
        for verb in ("replay", "purge"):
            assert user.problem("POST", f"/v1/dead-letters/dlq.ours/{verb}") == "RMQ-6003"
        admin.grant("clerk", "ALLOW READ group:rapidmq.dlq")
        assert user.problem("POST", "/v1/dead-letters/dlq.ours/replay", {"to": "secret"}) == "RMQ-6003"
        answer = user.do("POST", "/v1/dead-letters/dlq.ours/replay", {"append": True})
        assert {step["what"]: step["effect"] for step in answer["plan"] if step["after"]} == {
            "secret/secret-workers": "stay open: you may not READ topic:secret",
            "missing/ours-g": "stay open: you may not READ topic:missing",
            "ours/ours-workers": "stay open: you may not WRITE topic:ours",
            "no queue": "stay open: they name no queue; `to` copies them to a topic",
        }
        assert values(queue.take_exactly(1)) == ["mine"] and secret.take() == [] and len(secret.log()) == 1
        admin.audited(principal="User:clerk", resource="group:ours-workers", result="allowed")


def test_any_broker_of_a_cluster_serves_a_queue_across_a_kill(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.create("jobs", 3)
        first, second, third = doors = [Queue(Http(node.http), "jobs") for node in cluster.nodes]
        cluster.wait_in_sync("jobs")
        first.do("PATCH", first.path, {"lock": "1h", "dead_letters": "dlq.jobs"})
        wait_until("all know the rules", lambda: all(door.port.ask("GET", "/v1/topics/dlq.jobs")[0] == 200 for door in doors))
        wait_until("the queue exists", lambda: second.port.ask("POST", f"{second.path}/start", {"at": "start"})[0] == 200, 90)
        third.write(*map(str, range(30)))
        taken = first.take_exactly(30)
        second.settle(accept=receipts(taken[:10]), reject=receipts(taken[10:20]))
        wait_until("the dead letters are durable", lambda: third.state()["counters"]["dead_lettered"] == 10, 60)
        assert third.replay(f"letters={','.join(one['letter'] for one in third.letters('max=4'))}") == (4, 0, 0)
        back = set(values(taken[10:20])) - set(values(first.letters()))
        wait_until("every list is whole", lambda: all([(one["ready"], one["locked"]) for one in door.port.get("/v1/queues")["items"]] == [(4, 10)] for door in doors))

        cluster.wait_in_sync()
        victim = cluster.leader("jobs", taken[-1]["partition"])
        freed = {one["value"]["data"] for one in taken[20:] if cluster.leader("jobs", one["partition"]) is victim}
        victim.kill()
        door, again = doors[cluster.nodes.index(cluster.running()[0])], set()

        def take_again():
            status, answer = door.port.ask("POST", f"{door.path}/take?max=100&wait=1s")
            again.update(values(answer["records"]) if status == 200 else ())
            return again >= back | freed

        wait_until("the records of the dead broker are back", take_again, 90)
        assert len(back) == 4 and again <= back | set(values(taken[20:]))
        wait_until("six are open", lambda: len(door.port.ask("GET", "/v1/dead-letters/dlq.jobs")[1].get("letters", ())) == 6, 60)


@contextlib.contextmanager
def running(*command):
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize("name, program, work, said", [
    ("python", [sys.executable, ROOT / "examples/work_queue.py"], '{"image":"cat.png"}', "resized cat.png\n"),
    ("java", ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-cp", f"{JAVA_LIBS}/*", ROOT / "examples/WorkQueue.java"], "42", "billed 42\n"),
], ids=["python", "java"])
def test_an_example_worker_does_good_work_and_rejects_poison(broker, port, name, program, work, said):
    queue = Queue(port, name).create("poison", work, dead_letters=f"dlq.{name}")
    with running(*program, broker.address, name, queue.group) as worker:
        wait_until("both are finished", lambda: worker.poll() is not None or queue.state()["unfinished"] == 0, 120, 0.1)
        assert worker.stdout.readline() == said and values(queue.letters()) == ["poison"]
        assert len(queue.state()["members"]) == 1
        assert queue.start("start", "?dry_run=true")["problem"]["code"] == "RMQ-8006"
        assert port.problem("POST", f"{queue.path}/start", {"at": "start"}) == port.problem("DELETE", queue.path) == "RMQ-8006"
