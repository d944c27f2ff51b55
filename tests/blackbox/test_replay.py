"""Filters, start positions and replays in every door (docs/replay.md)."""

import contextlib
import json
import os
import pty
import random
import select
import signal
import subprocess
import termios
import threading
import time

import grpc
import pytest
from confluent_kafka import Producer
from websockets.sync.client import connect

from broker import Broker, binary, wait_until
from cluster import Cluster
from https import entry, secured
from test_grpc import made  # noqa: F401
from test_http_api import JSON, Http
from test_http_logins import websocket
from test_socket import Talk

HOUR = 3_600_000
# A whole hour, recent enough for retention.
T0 = (int(time.time() * 1000) // HOUR - 20) * HOUR
NAME = r"%t/%p@%o\n"


@pytest.fixture(scope="module")
def shared(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("replay") / "data") as running:
        yield running


@pytest.fixture
def talk(shared):
    with connect(f"ws://{shared.http}/v1/socket") as client:
        yield Talk(client)


def do(broker, method, path, body=None):
    status, answer = Http(broker.http).ask(method, path, body, JSON if isinstance(body, dict) else None)
    assert status < 300, answer
    return answer


def create(broker, topic, partitions=1, configs=None):
    do(broker, "POST", "/v1/topics", {"name": topic, "partitions": partitions, "configs": configs or {}})


def send(address, topic, records, **config):
    errors = []
    producer = Producer({"bootstrap.servers": address, "enable.idempotence": True, **config})
    for record in records:
        producer.produce(topic, **{"partition": 0, **record}, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(120) == 0 and not any(errors), errors


def transactional(broker, name):
    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": name, "transaction.timeout.ms": 600_000})
    producer.init_transactions(60)
    return producer


def transact(producer, topic, value, end):
    producer.begin_transaction()
    producer.produce(topic, value, partition=0)
    assert producer.flush(60) == 0
    end(60)


def lines(broker, *words):
    done = broker.cli(*words)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def values(records):
    return [record["value"]["data"] for record in records]


def names(records):
    return [f"{one['topic']}/{one['partition']}@{one['offset']}" for one in records]


def to_the_end(talk):
    records = []
    while "page" in (answer := talk.hear()):
        records += answer["page"]["records"]
    assert answer.get("done") == "complete", answer
    return records


@contextlib.contextmanager
def started(address, *words, stdin=subprocess.DEVNULL):
    """A running replay, with functions that give the next line of its output and of its remarks."""
    def reader(pipe):
        def line():
            text = b""
            while not text.endswith(b"\n"):
                assert select.select([pipe], [], [], 60)[0] and (letter := pipe.read(1)), f"no line after {text}"
                text += letter
            return text.decode().strip()
        return line

    command = [binary(), "replay", *words, "--bootstrap", address]
    with subprocess.Popen(command, stdin=stdin, stdout=subprocess.PIPE, stderr=subprocess.PIPE, bufsize=0) as process:
        process.line, process.remark = reader(process.stdout), reader(process.stderr)
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture(scope="module")
def market(shared):
    """Two topics with ties and timestamps that step back; their records in order, as (time, name, price)."""
    chance, expected = random.Random(8), []
    for topic, codec in (("trades", "zstd"), ("orders", "none")):
        create(shared, topic, 2)
        for partition in (0, 1):
            stamps = [T0 + 1000 * (number // 3 + chance.randrange(4)) for number in range(150)]
            prices = [chance.randrange(200) for _ in stamps]
            # Together more than a replay reads ahead.
            records = [{"partition": partition, "timestamp": stamp, "value": json.dumps({"px": px, "pad": "x" * 8000})}
                       for stamp, px in zip(stamps, prices)]
            send(shared.address, topic, records, **{"compression.type": codec})
            expected += [(max(stamps[:offset + 1]), topic, partition, offset, px) for offset, px in enumerate(prices)]
    return [(stamp, f"{topic}/{partition}@{offset}", px) for stamp, topic, partition, offset, px in sorted(expected)]


def test_two_runs_give_equal_bytes_in_the_order_of_time_topic_partition_and_offset(shared, market):
    first = lines(shared, "replay", "trades", "orders", "--speed", "max", "--output", "json")
    assert first == lines(shared, "replay", "orders", "trades", "orders", "--speed", "100000", "--output", "json")
    assert names(map(json.loads, first)) == [name for _, name, _ in market]


def test_a_range_and_a_filter_give_the_same_records_in_every_door(shared, market, talk, made):  # noqa: F811
    since, until = (time.strftime("%H:%M:%S", time.gmtime(T0 / 1000 + seconds)) for seconds in (10, 40))
    where = "value.px > 150 || partition == 1 && value.px < 20"
    expected = [name for stamp, name, px in market if 10_000 <= stamp - T0 < 40_000 and (px > 150 or "/1@" in name and px < 20)]
    assert len(expected) > 50
    assert lines(shared, "replay", "orders", "trades", "--from", since, "--to", until, "--speed", "max", "--where", where, "-f", NAME) == expected
    wish = {"topics": ["trades"], "to": until, "speed": "max"}
    talk.say(id=1, subscribe={"topic": "orders", "from": since, "filter": where, "replay": wish}, credit=len(expected))
    assert names(to_the_end(talk)) == expected
    messages = made[0]
    subscribe = messages.FetchRequest(topic="orders", filter=where, replay=messages.Replay(**wish, paused=True), **{"from": since})
    questions = [messages.StreamRequest(id=1, **ask) for ask in ({"subscribe": subscribe}, {"credit": 1000}, {"steer": "resume"})]
    with grpc.insecure_channel(shared.http) as channel:
        answers = list(made[1].RecordsStub(channel).Stream(iter(questions), timeout=60))
    assert (answers[0].records.state, answers[1].records.state, answers[-1].done) == ("paused", "playing", "complete")
    assert [f"{one.topic}/{one.partition}@{one.offset}" for answer in answers for one in answer.records.records] == expected
    consumed = lines(shared, "consume", "orders", "-o", "start", "-e", "--where", where, "-f", NAME)
    found = [json.loads(line) for line in subprocess.check_output(
        [binary(), "search", "orders", where, "--from", "start", "-n", "1000", "--http", shared.http, "-o", "json"]).splitlines()]
    assert sorted(consumed) == sorted(names({"topic": "orders", **one} for one in found))
    assert sorted(consumed) == sorted(name for _, name, px in market if name.startswith("orders") and (px > 150 or "/1@" in name and px < 20))


def test_a_cursor_goes_on_in_the_same_order(market, talk):
    seen, cursor = [], {}
    for number in range(1, 4):
        talk.say(id=number, subscribe={"topic": "orders", **cursor, "replay": {"topics": ["trades"], "speed": "max"}}, credit=133)
        while len(seen) < 133 * number:
            page = talk.hear("page")["page"]
            seen += names(page["records"])
        cursor = {"cursor": page["next"]}
        talk.say(id=number, cancel=True)
        talk.hear("done")
    assert seen == [name for _, name, _ in market[:399]]


def test_no_record_comes_before_its_gap_is_over(shared, talk):
    create(shared, "paced")
    send(shared.address, "paced", [{"value": "x", "timestamp": T0 + gap} for gap in (0, 3000, 4000)])
    began = time.monotonic()
    assert len(lines(shared, "replay", "paced", "--speed", "10")) == 3
    middle = time.monotonic()
    talk.say(id=1, subscribe={"topic": "paced", "replay": {"speed": 10}}, credit=9)
    assert len(to_the_end(talk)) == 3
    assert middle - began >= 0.4 and time.monotonic() - middle >= 0.4


def test_live_records_follow_history_without_gap_or_duplicate_under_a_running_producer(shared, talk):
    create(shared, "running", 2)
    partitions, written, is_over = [2], [], threading.Event()

    def write():
        while not is_over.is_set():
            records = [{"partition": number % partitions[0], "value": "x"} for number in range(6)]
            results = do(shared, "POST", "/v1/topics/running/records", {"records": records})["results"]
            written.extend(names({"topic": "running", **one} for one in results))
            is_over.wait(0.005)

    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_until("there is a history", lambda: len(written) > 60, 60)
        with started(shared.address, "running", "--speed", "max", "--then-live", "-f", NAME) as replay:
            talk.say(id=1, subscribe={"topic": "running", "replay": {"speed": "max", "then_live": True}}, credit=10**6)
            printed, heard = [replay.line()], []
            while (page := talk.hear("page")["page"])["state"] != "live":
                heard += names(page["records"])
            do(shared, "PATCH", "/v1/topics/running", {"partitions": 3})
            wait_until("it serves", lambda: Http(shared.http).ask("GET", "/v1/topics/running/records?partitions=2")[0] == 200, 60)
            partitions[0] = 3
            wait_until("the new partition has records", lambda: "running/2@20" in written, 60)
            is_over.set()
            writer.join()
            printed += [replay.line() for _ in written[1:]]
            while len(heard) < len(written):
                heard += names(talk.hear("page")["page"]["records"])
    finally:
        is_over.set()
        writer.join()
    by_partition = lambda all_names: sorted(all_names, key=lambda name: name.split("@")[0])  # noqa: E731
    assert by_partition(printed) == by_partition(heard) == by_partition(written)


@pytest.fixture(scope="module")
def hourly(shared):
    """A record for each hour: only an order brings the next one. The last two have one time."""
    create(shared, "hourly")
    send(shared.address, "hourly", [{"value": f"h{hour}", "timestamp": T0 + min(hour, 6) * HOUR} for hour in range(8)])


def test_keys_pause_step_seek_and_resume_and_the_terminal_is_left_as_it_was(shared, hourly):
    keyboard, terminal = pty.openpty()
    before = termios.tcgetattr(terminal)
    with started(shared.address, "hourly", stdin=terminal) as replay:
        assert replay.line() == "h0" and termios.tcgetattr(terminal) != before
        os.write(keyboard, b" ")
        assert replay.remark().startswith("paused at ")
        for keys, expected in ((b"s", "h1"), (b"s", "h2"), (b"@%d9\x7f\ns" % (T0 + HOUR), "h1"), (b"@soon\n@1\x1bs", "h2")):
            os.write(keyboard, keys)
            assert replay.line() == expected
        os.write(keyboard, b"@%d\n " % (T0 + 6 * HOUR))
        assert [replay.line(), replay.line(), replay.wait(60)] == ["h6", "h7", 0]
        assert b"`@soon` is not an offset" in replay.stderr.read()
    assert termios.tcgetattr(terminal) == before
    for end, code in ((lambda replay: os.write(keyboard, b"q"), 0), (lambda replay: replay.terminate(), -signal.SIGTERM)):
        with started(shared.address, "hourly", "--paused", stdin=terminal) as replay:
            assert replay.remark().startswith("paused")
            end(replay)
            assert (replay.wait(60), replay.stdout.read()) == (code, b"")
        assert termios.tcgetattr(terminal) == before
    create(shared, "cut-short")
    with started(shared.address, "hourly", "--paused", "--into", "cut-short", stdin=terminal) as replay:
        assert replay.remark().startswith("paused")
        os.write(keyboard, b"q")
        assert replay.wait(60) != 0 and b"ended the copy early" in replay.stderr.read()
    os.close(keyboard)
    os.close(terminal)


def test_orders_steer_a_replay_over_a_socket(hourly, talk):
    def steer(order):
        talk.say(id=1, steer=order)
        page = talk.hear("page")["page"]
        assert page["records"] == []
        return page["state"]

    talk.say(id=1, subscribe={"topic": "hourly", "replay": {}}, credit=99)
    assert [values(talk.hear("page")["page"]["records"]) for _ in range(2)] == [[], ["h0"]]
    assert steer("step") == "paused" and values(talk.hear("page")["page"]["records"]) == ["h1"]
    assert [steer(order) for order in ("resume", "pause", f"@{T0 + 6 * HOUR}", "resume")] == ["playing", "paused", "paused", "playing"]
    assert values(to_the_end(talk)) == ["h6", "h7"]


def test_mistakes_are_refused_with_a_fix(shared, hourly, talk):
    for words, code, said in ((["--speed", "0"], 2, "or max"), (["--where", "key == 'a' && px > 1"], 2, "character 15"), (["--paused"], 2, "no terminal"),
                              (["--into", "hourly", "--then-live"], 2, "own copies"), (["--into", "absent"], 3, "absent"),
                              (["--from", "group:nobody"], 3, "no offsets"), (["--to", "committed"], 2, "group:NAME")):
        done = shared.cli("replay", "hourly", *words, stdin="")
        assert (done.returncode, done.stdout) == (code, "") and said in done.stderr and "fix: " in done.stderr, done.stderr
    for wish, said in (({"replay": {"speed": 0}}, "or max"), ({"replay": {"topics": ["absent"]}}, "absent"), ({"replay": {}, "wait": "1s"}, "wait"),
                       ({"replay": {}, "cursor": "0:1"}, "not the cursor"), ({"replay": {}, "cursor": ";other=0:1"}, "other topics"),
                       ({"replay": {}, "filter": "has(px)"}, "at character 5")):
        talk.say(id=1, subscribe={"topic": "hourly", **wish})
        assert said in talk.hear("problem")["problem"]["detail"]


def test_replays_share_a_bounded_memory_and_give_it_back(broker):
    create(broker, "wide", 4)
    do(broker, "POST", "/v1/topics/wide/records", "one")
    with connect(f"ws://{broker.http}/v1/socket") as client:
        talk = Talk(client)

        def begin(number):
            talk.say(id=number, subscribe={"topic": "wide", "replay": {}})
            return talk.hear()

        assert all("page" in begin(number) for number in range(16))
        assert "others hold" in begin(16)["problem"]["detail"]
        talk.say(id=0, cancel=True)
        talk.hear("done")
        assert "page" in begin(17)


def test_copies_name_their_origin_and_carry_no_instruction_of_the_original(shared):
    create(shared, "once", 1, {"rapidmq.headers.enable": "true"})
    create(shared, "again", 3)
    headers = {"region": "eu", "rmq-id": "7", "rmq-deliver-at": str(T0), "rmq-expire-at": str(T0 + 99 * HOUR), "rmq-ttl": "9d", "rmq-replayed-from": "x/0@0"}
    send(shared.address, "once", [{"key": "k", "value": "a", "headers": headers, "timestamp": T0}, {"key": "k", "value": None, "timestamp": T0}])
    for flags in ([], ["--keep-timestamps"]):
        assert lines(shared, "replay", "once", "--into", "again", *flags) == ["copied 2 records into again"]
    copies = [json.loads(line) for line in lines(shared, "consume", "again", "-o", "start", "-e", "--output", "json")]
    assert [(one["offset"], one["key"], one["payload"], one["ts"] == T0) for one in copies] == [
        (0, "k", "a", False), (1, "k", None, False), (2, "k", "a", True), (3, "k", None, True)]
    assert copies[0]["headers"] == ["region", "eu", "rmq-ttl", "9d", "rmq-replayed-from", "once/0@0"]
    assert copies[2]["headers"] == ["region", "eu", "rmq-replayed-from", "once/0@0"]


def test_a_replay_ends_at_markers_and_short_partitions_and_says_that_a_transaction_is_open(shared, talk):
    create(shared, "ledger", 2)
    producer = transactional(shared, "ledger")
    transact(producer, "ledger", "kept", producer.commit_transaction)
    transact(producer, "ledger", "lost", producer.abort_transaction)
    transact(producer, "ledger", "open", lambda _: None)
    done = shared.cli("replay", "ledger", "--to", "999", "--speed", "max")
    assert (done.returncode, done.stdout) == (0, "kept\n") and "ledger/0 ends at 4, where a transaction is open" in done.stderr
    talk.say(id=1, subscribe={"topic": "ledger", "replay": {"to": "999"}}, credit=1)
    assert values(to_the_end(talk)) == ["kept"]
    with started(shared.address, "ledger", "--then-live") as replay:
        assert replay.line() == "kept"
        producer.commit_transaction(60)
        assert replay.line() == "open"


def gaps_of_transactions(broker):
    create(broker, "marked")
    producer = transactional(broker, "marked")
    for value in "a-b--c-d-":
        transact(producer, "marked", value, producer.abort_transaction if value == "-" else producer.commit_transaction)
    wait_until("the last marker is written", lambda: do(broker, "GET", "/v1/topics/marked/partitions")["items"][0]["end"] == 18, 60)
    return "marked"


def gaps_of_delays(broker):
    create(broker, "parked", 1, {"rapidmq.headers.enable": "true"})
    waiting = [{"value": "-", "headers": {"rmq-delay": "6d"}}] * 20
    for records in ([{"value": "a"}, *waiting, {"value": "b"}], waiting, [{"value": "c"}, *waiting, {"value": "d"}], waiting):
        send(broker.address, "parked", records, **{"compression.type": "lz4", "linger.ms": 50})
    return "parked"


def gaps_of_compaction(broker):
    create(broker, "thinned", 1, {"cleanup.policy": "compact", "segment.ms": "300", "min.cleanable.dirty.ratio": "0.01"})
    old = [{"key": "d", "value": "-" * 30_000}] * 15
    send(broker.address, "thinned", [one for key in "abc" for one in ({"key": key, "value": key}, *old)] + [{"key": "d", "value": "d"}])
    wait_until("it is compacted", lambda: lines(broker, "consume", "thinned", "-o", "start", "-e") == list("abcd"), 120, 0.2)
    return "thinned"


def gaps_of_a_view(broker):
    create(broker, "viewed")
    # More than a view scans in one turn.
    others = [{"key": "-", "value": "-" * 100_000}] * 15
    send(broker.address, "viewed", [one for key in "abcd" for one in ({"key": key, "value": key}, *others)])
    lines(broker, "topic", "create", "sparse", "--view-of", "viewed", "--filter", "key != '-'")
    return "sparse"


@pytest.mark.parametrize("fill", [gaps_of_transactions, gaps_of_delays, gaps_of_compaction, gaps_of_a_view])
def test_the_last_records_are_counted_across_every_kind_of_gap_in_every_door(shared, talk, made, fill):  # noqa: F811
    topic, expected = fill(shared), list("bcd")
    assert lines(shared, "consume", topic, "-o", "-3", "-e", "--committed") == expected
    assert lines(shared, "replay", topic, "--from", "-3", "--speed", "max") == expected
    # One read may end before the log does.
    assert values(do(shared, "GET", f"/v1/topics/{topic}/records?from=-3&max=1")["records"]) == ["b"]
    talk.say(id=1, subscribe={"topic": topic, "from": "-3"}, credit=1)
    assert values(talk.hear("page")["page"]["records"]) == ["b"]
    with grpc.insecure_channel(shared.http) as channel:
        fetched = made[1].RecordsStub(channel).Fetch(made[0].FetchRequest(topic=topic, max=1, **{"from": "-3"}))
    assert [one.value for one in fetched.records] == [b"b"]
    if fill is gaps_of_a_view:
        # Queues cannot read views.
        return
    do(shared, "POST", f"/v1/queues/{topic}/last/start", {"at": "-3"})
    assert values(do(shared, "POST", f"/v1/queues/{topic}/last/take?max=1&wait=30s")["records"]) == ["b"]


def test_the_commits_of_a_group_are_a_position_in_every_door(shared, talk, made):  # noqa: F811
    create(shared, "billed", 2)
    send(shared.address, "billed", [{"value": value, "partition": int(value == "z"), "timestamp": T0} for value in "abcz"])
    do(shared, "POST", "/v1/groups/billing/offsets", {"offsets": {"billed/0": 2}})
    expected = ["c", "z"]
    for words in (["-o", "group:billing"], ["-o", "committed", "--group", "billing"]):
        assert lines(shared, "consume", "billed", "-e", *words) == expected
    assert lines(shared, "replay", "billed", "--from", "group:billing") == expected
    assert lines(shared, "replay", "billed", "--to", "group:billing") == ["a", "b"]
    for path in ("records?from=group:billing", "records?from=committed&group=billing", "search?from=group:billing"):
        assert sorted(values(do(shared, "GET", f"/v1/topics/billed/{path}")["records"])) == expected
    talk.say(id=1, subscribe={"topic": "billed", "from": "committed", "group": "billing"}, credit=9)
    assert values(talk.hear("page")["page"]["records"]) == expected
    with grpc.insecure_channel(shared.http) as channel:
        fetched = made[1].RecordsStub(channel).Fetch(made[0].FetchRequest(topic="billed", group="billing", **{"from": "committed"}))
    assert [one.value.decode() for one in fetched.records] == expected
    moved = json.loads("".join(lines(shared, "group", "reset-offsets", "heir", "--topic", "billed", "--to", "group:billing", "--output", "json")))
    planned = do(shared, "POST", "/v1/groups/heir/offsets?dry_run=true", {"to": "group:billing"})["plan"]
    assert [one["after"] for one in moved] == [one["after"] for one in planned] == [2, 0]
    assert Http(shared.http).problem("GET", "/v1/topics/billed/records?from=committed") == "RMQ-1001"
    assert Http(shared.http).problem("GET", "/v1/topics/billed/records?from=group:nobody") == "RMQ-4002"


def test_a_replay_needs_the_right_to_read_each_topic_for_as_long_as_it_runs(tmp_path):
    with secured(tmp_path) as admin:
        for topic in ("first", "second", "hidden"):
            admin.do("POST", f"/v1/topics/{topic}/records", "one")
        admin.do("POST", "/v1/groups/theirs/offsets", {"to": "end", "topics": ["first"]})
        user = admin.user("reader", "ALLOW READ topic:first", "ALLOW READ topic:second")
        with websocket(user) as client:
            talk = Talk(client)
            for wish in ({"replay": {"topics": ["hidden"]}}, {"replay": {"topics": ["absent"]}}, {"replay": {}, "from": "group:theirs"}):
                talk.say(id=1, subscribe={"topic": "first", **wish}, credit=9)
                assert talk.hear("problem")["problem"]["code"] == "RMQ-6003"
            talk.say(id=1, subscribe={"topic": "first", "replay": {"topics": ["second"], "paused": True}}, credit=9)
            talk.hear("page")
            admin.do("POST", "/v1/acls/delete", entry("reader", "ALLOW READ topic:second"))
            assert talk.hear("problem")["problem"]["code"] == "RMQ-6003"


def test_a_live_replay_outlives_the_leader_through_any_broker(tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.create("spread", 3)
        leader = cluster.leader("spread")
        other = next(node for node in cluster.running() if node is not leader)
        batch = lambda stamp: [{"partition": partition, "value": "x", "timestamp": stamp} for partition in range(3)]  # noqa: E731
        send(cluster.bootstrap, "spread", batch(T0))
        with started(other.address, "spread", "--then-live", "--timeout", "120s", "-f", NAME) as replay, connect(f"ws://{other.http}/v1/socket") as client:
            talk, heard, cursor = Talk(client), [], {}
            assert [replay.line() for _ in range(3)] == [f"spread/{partition}@0" for partition in range(3)]
            wish = {"topic": "spread", "replay": {"then_live": True}}
            talk.say(id=1, subscribe=wish, credit=9)
            leader.kill()
            send(other.address, "spread", batch(T0 + 1))
            assert sorted(replay.line() for _ in range(3)) == [f"spread/{partition}@1" for partition in range(3)]

            def hears_all():
                answer = json.loads(client.recv(60))
                if "page" in answer:
                    heard.extend(names(answer["page"]["records"]))
                    cursor["cursor"] = answer["page"]["next"]
                else:
                    # An election may take longer than a request waits.
                    assert answer["problem"]["status"] >= 500, answer
                    talk.say(id=answer["id"] + 1, subscribe=wish | cursor, credit=9)
                return len(heard) >= 6
            wait_until("the socket has all records", hears_all, 120)
            assert sorted(heard) == [f"spread/{partition}@{offset}" for partition in range(3) for offset in (0, 1)]
