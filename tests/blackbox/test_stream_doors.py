"""Queues and slow readers on WebSocket, gRPC and the event stream."""

import contextlib
import http.client
import json
import queue
import socket
import time

import grpc
import pytest
from confluent_kafka import Producer
from websockets.sync.client import connect

from broker import Broker, wait_until
from cluster import Cluster
from https import entry, secured
from test_grpc import made  # noqa: F401
from test_http_api import JSON, Http
from test_queue_doors import Queue, receipts, valid, values
from test_socket import Talk


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("streams") / "data") as broker:
        yield broker


@pytest.fixture
def port(broker):
    return Http(broker.http)


class Socket(Talk):
    """It keeps the messages of other ids for later."""

    def __init__(self, client):
        super().__init__(client)
        self.kept = []

    def answer(self, number, name):
        while not any(one["id"] == number for one in self.kept):
            self.kept.append(json.loads(self.client.recv(90)))
        first = next(one for one in self.kept if one["id"] == number)
        self.kept.remove(first)
        assert name in first, first
        return first[name]

    def work(self, jobs, credit, number=1):
        self.say(id=number, take={"topic": jobs.topic, "group": jobs.group}, credit=credit)

    def taken(self, count, number=1):
        records = []
        while len(records) < count:
            records += valid("Taken", self.answer(number, "taken"))["records"]
        assert len(records) == count
        return records

    def settle(self, jobs, **verdicts):
        self.say(id=99, settle={"topic": jobs.topic, "group": jobs.group, **verdicts})

    def read_to(self, end):
        """The records and the reports of what is missing, up to a cursor."""
        pages = [valid("Records", self.answer(1, "page"))]
        while pages[-1]["next"] != end:
            pages.append(valid("Records", self.answer(1, "page")))
        return [one for page in pages for one in page["records"]], [one for page in pages for one in page.get("missed", ())]


@contextlib.contextmanager
def opened(port):
    secure = {"ssl": port.tls, "additional_headers": port.headers} if hasattr(port, "tls") else {}
    with connect(f"{'wss' if secure else 'ws'}://{port.address}/v1/socket", **secure) as client:
        yield Socket(client)


def offsets(records):
    return [record["offset"] for record in records]


def test_a_socket_takes_against_credit_and_gives_each_verdict(port):
    jobs = Queue(port, "credit").create(*"abcde")
    with opened(port) as talk:
        talk.work(jobs, 4)
        a, b, c, d = talk.taken(4)
        talk.settle(jobs, accept=receipts([a]), release=receipts([b]), reject=receipts([c]), renew=receipts([d]))
        assert talk.answer(99, "answer") == {"settled": 4, "refused": []}
        state = jobs.state()
        assert (state["ready"], state["locked"], state["counters"]["accepted"], state["counters"]["rejected"]) == (2, 1, 1, 1)
        talk.say(id=1, credit=3)
        assert [(one["value"]["data"], one["deliveries"]) for one in talk.taken(2)] == [("b", 2), ("e", 1)]
        jobs.write("f", "g")
        f, = talk.taken(1)
        # A receipt of a stream is as good as any.
        assert jobs.settle(accept=receipts([f]))["settled"] == 1 and values(jobs.take()) == ["g"]
        talk.settle(jobs, accept=receipts([a]))
        assert talk.answer(99, "problem")["code"] == "RMQ-8003"
        for wrong, code in ({"lock": "soon"}, "RMQ-1001"), ({"lock": "2d"}, "RMQ-8004"), ({"topic": "nothing"}, "RMQ-2003"):
            talk.say(id=2, take={"topic": jobs.topic, "group": jobs.group, **wrong}, credit=1)
            assert talk.answer(2, "problem")["code"] == code


@pytest.mark.parametrize("end", ["cancel", "close", "break"])
def test_what_a_socket_holds_is_free_at_its_end_but_its_last_verdicts_count(port, end):
    jobs = Queue(port, f"ends-{end}").create(*({"value": str(number), "partition": number % 3} for number in range(30)), partitions=3)
    with opened(port) as other, opened(port) as talk:
        talk.work(jobs, 30)
        taken = talk.taken(30)
        other.work(jobs, 100)
        assert other.answer(1, "taken")["records"] == []
        talk.settle(jobs, accept=receipts(taken[::2]))
        if end == "cancel":
            talk.say(id=1, cancel=True)
        elif end == "close":
            talk.client.close()
        else:
            talk.answer(99, "answer")
            talk.client.socket.shutdown(socket.SHUT_RDWR)
        # The locks would last for an hour.
        again = other.taken(15)
        assert sorted(values(again)) == sorted(values(taken[1::2])) and {one["deliveries"] for one in again} == {2}
        assert jobs.state()["counters"]["accepted"] == 15


def test_records_that_do_not_fit_an_answer_lose_no_attempt(broker, port):
    jobs = Queue(port, "packed").create()
    producer = Producer({"bootstrap.servers": broker.address, "compression.type": "zstd", "linger.ms": 60_000,
                         "batch.size": 50_000_000, "message.max.bytes": 50_000_000})
    for _ in range(50):
        producer.produce(jobs.topic, "x" * 200_000)
    assert producer.flush(120) == 0
    first = jobs.take()
    assert 0 < len(first) < 50
    with opened(port) as talk:
        talk.work(jobs, 100)
        # The client refuses a message above 1 MiB.
        taken = first + talk.taken(50 - len(first))
        assert [(one["offset"], one["deliveries"]) for one in taken] == [(offset, 1) for offset in range(50)]
        assert jobs.state()["counters"]["released"] == 0


def test_a_call_works_a_queue_and_frees_it_at_its_end(port, made):
    messages, jobs = made[0], Queue(port, "called").create("a", "b", "c")
    name = {"topic": jobs.topic, "group": jobs.group}
    with grpc.insecure_channel(port.address) as channel:
        questions = queue.SimpleQueue()
        answers = made[1].RecordsStub(channel).Stream(iter(questions.get, None), timeout=120)
        questions.put(messages.StreamRequest(id=1, take=messages.TakeRequest(**name, lock_ms=3_600_001)))
        questions.put(messages.StreamRequest(id=1, credit=3))
        taken = next(answers).taken
        assert [(one.record.value, one.count) for one in taken.deliveries] == [(b"a", 1), (b"b", 1), (b"c", 1)] and taken.lock_ms == 3_600_001
        a, b, _ = [one.receipt for one in taken.deliveries]
        stale = a[:-1] + "2"
        questions.put(messages.StreamRequest(id=2, settle=messages.SettleRequest(**name, accept=[a, stale], release=[b], after_ms=3_600_000)))
        settled = next(answers).settled
        assert settled.settled == 2 and [(one.receipt, one.problem.code) for one in settled.refused] == [(stale, "RMQ-8003")]
        answers.cancel()
        questions.put(None)
        assert values(jobs.take_exactly(1)) == ["c"] and jobs.state()["backing_off"] == 1


def test_a_worker_needs_both_rights_and_loses_its_records_with_one(tmp_path):
    with secured(tmp_path) as admin:
        jobs = Queue(admin, "jobs").create("a")
        half = admin.user("half", "ALLOW READ topic:jobs")
        with opened(admin.user("whole", "ALLOW READ topic:jobs", "ALLOW READ group:*")) as whole, opened(half) as talk:
            whole.work(jobs, 1)
            taken = whole.taken(1)
            talk.work(jobs, 1)
            talk.settle(jobs, accept=receipts(taken))
            assert talk.answer(1, "problem")["code"] == talk.answer(99, "problem")["code"] == "RMQ-6003"
            admin.audited(principal="User:half", action="READ", result="denied")
            admin.do("POST", "/v1/acls", entry("whole", "DENY READ group:*"))
            assert whole.answer(1, "problem")["code"] == "RMQ-6003"
            assert values(jobs.take_exactly(1)) == ["a"]


def test_a_worker_goes_on_across_the_death_of_the_leader(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.create("jobs")
        cluster.wait_in_sync("jobs")
        leader = cluster.leader("jobs")
        jobs = Queue(Http(next(node for node in cluster.nodes if node is not leader).http), "jobs")
        jobs.do("PATCH", jobs.path, {"lock": "1h", "attempts": 100})
        wait_until("the queue exists", lambda: jobs.port.ask("POST", f"{jobs.path}/start", {"at": "start"})[0] == 200, 90)
        jobs.write("a")
        cluster.wait_in_sync()
        with opened(jobs.port) as talk:
            talk.work(jobs, 100)
            talk.taken(1)
            leader.kill()
            assert values(talk.taken(1)) == ["a"]
        with opened(Http(next(node for node in cluster.running() if node.http != jobs.port.address).http)) as talk:
            talk.work(jobs, 100)
            assert values(talk.taken(1)) == ["a"]


def ticks(port, topic, numbers, keys=5):
    records = [{"key": str(number % keys), "value": number, "partition": 0} for number in numbers]
    assert port.ask("POST", f"/v1/topics/{topic}/records", {"records": records}, JSON)[0] == 200


def fallen_behind(port, talk, topic, **wishes):
    """A reader gets record 0, and has no credit while 1 to 99 come."""
    ticks(port, topic, [0])
    talk.say(id=1, subscribe={"topic": topic, "from": "start", "behind": 10, **wishes}, credit=1)
    assert offsets(talk.read_to("0:1")[0]) == [0]
    ticks(port, topic, range(1, 100))


@pytest.mark.parametrize("number, wishes, kept", [
    (0, {}, range(1, 100)),
    (1, {"slow": "skip"}, range(90, 100)),
    (2, {"slow": "newest"}, range(95, 100)),
    (3, {"slow": "newest", "behind": 99}, range(1, 100)),
    (4, {"slow": "disconnect", "behind": "1d"}, range(1, 100)),
])
def test_a_slow_reader_gets_what_it_chose_and_is_told_the_rest(port, number, wishes, kept):
    with opened(port) as talk:
        fallen_behind(port, talk, f"slow-{number}", **wishes)
        talk.say(id=1, credit=1000)
        records, missed = talk.read_to("0:100")
        assert offsets(records) == list(kept)
        assert missed == [{"partition": 0, "first": 1, "last": kept[0] - 1, "records": kept[0] - 1}] * (kept[0] > 1)
        ticks(port, f"slow-{number}", [100, 100])
        records, missed = talk.read_to("0:102")
        assert (offsets(records), missed) == ([100, 101], [])


def test_a_busy_key_is_not_starved_and_a_filter_comes_before_the_choice(port):
    with opened(port) as talk:
        fallen_behind(port, talk, "busy", slow="newest", filter="-99")
        seen, missed = [], 0
        for turn in range(5):
            talk.say(id=1, credit=1)
            page = talk.answer(1, "page")
            seen, missed = seen + offsets(page["records"]), missed + sum(one["records"] for one in page.get("missed", ()))
            ticks(port, "busy", range(100 + 20 * turn, 120 + 20 * turn))
        assert (seen, missed) == ([94, 95, 96, 97, 98], 93)


def test_a_reader_without_credit_is_disconnected_and_can_go_on_from_its_cursor(port):
    with opened(port) as talk:
        fallen_behind(port, talk, "ended", slow="disconnect")
        problem = talk.answer(1, "problem")
        assert problem["code"] == "RMQ-8551" and problem["detail"].endswith("99 records behind in ended/0; its cursor is 0:1")
    for wrong in "slow=never", "slow=newest", "behind=0", "behind=soon":
        assert port.problem("GET", f"/v1/topics/ended/records?{wrong}") == "RMQ-1001"


def test_an_age_bounds_a_reader_of_the_event_stream_and_of_a_call(broker, port, made):
    producer = Producer({"bootstrap.servers": broker.address})
    for hours in 30, 20, 0:
        producer.produce("aged", "x", partition=0, timestamp=int(time.time() - hours * 3600) * 1000)
    assert producer.flush(120) == 0

    def first_event(slow):
        with contextlib.closing(http.client.HTTPConnection(port.address, timeout=60)) as connection:
            connection.request("GET", f"/v1/topics/aged/records?from=start&behind=10h&slow={slow}", headers={"accept": "text/event-stream"})
            return json.loads(next(line for line in connection.getresponse() if line.startswith(b"data: "))[6:])

    for slow in "skip", "newest":
        event = first_event(slow)
        assert (offsets(event["records"]), event["missed"]) == ([2], [{"partition": 0, "first": 0, "last": 1, "records": 2}])
    assert first_event("disconnect")["code"] == "RMQ-8551"
    with grpc.insecure_channel(port.address) as channel:
        wanted = made[0].FetchRequest(topic="aged", slow="skip", behind="25h", **{"from": "start"})
        questions = [made[0].StreamRequest(id=1, subscribe=wanted), made[0].StreamRequest(id=1, credit=9)]
        page = next(made[1].RecordsStub(channel).Stream(iter(questions), timeout=120)).records
        assert [one.offset for one in page.records] == [1, 2] and [(one.first, one.last, one.records) for one in page.missed] == [(0, 0, 1)]
