"""Topics, groups and records over HTTP, beside clients that speak Kafka."""

import base64
import http.client
import json
import threading

import pytest
from confluent_kafka import Consumer, Producer

from broker import Broker, wait_until

JSON = {"Content-Type": "application/json"}


class Http:
    """A client of the broker's HTTP port."""

    def __init__(self, address):
        self.address = address

    def connect(self):
        return http.client.HTTPConnection(self.address, timeout=60)

    def ask(self, method, path, body=None, headers=None):
        """Status and answer."""
        connection = self.connect()
        try:
            data = json.dumps(body) if isinstance(body, (dict, list)) else body
            connection.request(method, path, data, headers or {})
            answer = connection.getresponse()
            text = answer.read().decode()
            form = answer.headers.get("content-type", "")
            return answer.status, json.loads(text) if "json" in form and "ndjson" not in form else text
        finally:
            connection.close()

    def get(self, path):
        status, answer = self.ask("GET", path)
        assert status == 200, answer
        return answer

    def problem(self, method, path, body=None, headers=None):
        status, answer = self.ask(method, path, body, headers)
        assert status >= 400 and answer["status"] == status and answer["why"] and answer["fix"], answer
        return answer["code"]


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("api") / "data") as running:
        yield running


@pytest.fixture(scope="module")
def http_port(broker):
    return Http(broker.http)


def read_all(port, topic, **query):
    """Every record, by cursors, a few at a time."""
    records, path = [], f"/v1/topics/{topic}/records?from=start&max=3"
    while True:
        answer = port.get(path)
        if not answer["records"]:
            return records
        records += answer["records"]
        path = f"/v1/topics/{topic}/records?max=3&cursor={answer['next']}"


def test_records_written_over_http_are_read_by_kafka_clients_and_back(broker, http_port):
    status, answer = http_port.ask("POST", "/v1/topics/both/records?key=k", '{"px":1}')
    assert status == 200 and answer["results"][0]["offset"] == 0, answer
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "g-both", "auto.offset.reset": "earliest"})
    consumer.subscribe(["both"])
    message = consumer.poll(30)
    assert (message.key(), message.value()) == (b"k", b'{"px":1}')
    consumer.commit(message, asynchronous=False)
    consumer.close()
    producer = Producer({"bootstrap.servers": broker.address, "compression.type": "gzip"})
    for value in (b"text", b"\xff\x00", None):
        producer.produce("both", value, headers=[("h", b"v")])
    producer.flush()
    records = read_all(http_port, "both")
    assert [record["offset"] for record in records] == [0, 1, 2, 3]
    values = [record["value"] for record in records]
    assert values[0] == {"type": "json", "data": {"px": 1}} and values[1] == {"type": "string", "data": "text"}
    assert base64.b64decode(values[2]["data"]) == b"\xff\x00" and values[3] is None
    assert records[3]["headers"] == [{"name": "h", "value": {"type": "string", "data": "v"}}]
    # A record that was read can be written back unchanged.
    status, answer = http_port.ask("POST", "/v1/topics/again/records", {"records": records}, JSON)
    assert status == 200 and len(answer["results"]) == 4, answer
    again = read_all(http_port, "again")
    assert [(one["key"], one["value"], one["headers"]) for one in again] == [
        (one["key"], one["value"], one["headers"]) for one in records
    ]


def test_cursors_show_every_record_of_many_partitions_once(http_port):
    status, _ = http_port.ask("POST", "/v1/topics", {"name": "wide", "partitions": 5})
    assert status == 201
    records = [{"key": f"k{number}", "value": number} for number in range(100)]
    status, answer = http_port.ask("POST", "/v1/topics/wide/records", {"records": records}, JSON)
    assert status == 200 and len({result["partition"] for result in answer["results"]}) == 5
    read = read_all(http_port, "wide")
    assert sorted(int(record["value"]["data"]) for record in read) == list(range(100))
    places = [(result["partition"], result["offset"]) for result in answer["results"]]
    assert sorted(places) == sorted((record["partition"], record["offset"]) for record in read)


def test_a_reader_that_waits_gets_the_next_record_and_one_that_leaves_costs_nothing(http_port):
    http_port.ask("POST", "/v1/topics", {"name": "waiting", "partitions": 3})
    answers = []
    path = "/v1/topics/waiting/records?from=end&wait=60s"
    reader = threading.Thread(target=lambda: answers.append(http_port.get(path)))
    reader.start()
    # Readers that leave: what they waited for is called back, so that the bound of a core is never used up.
    for _ in range(1500):
        connection = http.client.HTTPConnection(http_port.address, timeout=60)
        connection.request("GET", path)
        connection.close()
    while not answers:
        status, _ = http_port.ask("POST", "/v1/topics/waiting/records", "now")
        assert status == 200
        reader.join(0.1)
    assert answers[0]["records"][0]["value"]["data"] == "now"


def test_topics_are_made_changed_and_deleted_and_plans_change_nothing(http_port):
    wanted = {"name": "plan", "partitions": 2, "configs": {"retention.ms": 3600000}}
    status, answer = http_port.ask("POST", "/v1/topics?dry_run=true", wanted)
    assert status == 200 and answer["plan"][0]["after"]["partitions"] == 2
    assert http_port.problem("GET", "/v1/topics/plan") == "RMQ-2003"
    assert http_port.ask("POST", "/v1/topics", wanted)[0] == 201
    assert http_port.problem("POST", "/v1/topics", wanted) == "RMQ-2002"
    change = {"partitions": 4, "configs": {"retention.ms": None, "cleanup.policy": "compact"}}
    status, answer = http_port.ask("PATCH", "/v1/topics/plan?dry_run=true", change)
    assert status == 200 and {step["what"] for step in answer["plan"]} == {"partitions", "retention.ms", "cleanup.policy"}
    assert http_port.get("/v1/topics/plan")["partitions"] == 2
    assert http_port.ask("PATCH", "/v1/topics/plan", change)[0] == 200
    assert len(http_port.get("/v1/topics/plan/partitions")["items"]) == 4
    configs = {entry["name"]: entry for entry in http_port.get("/v1/topics/plan/configs")["items"]}
    assert configs["cleanup.policy"]["value"] == "compact" and configs["retention.ms"]["source"] == "default"
    assert "deletes" in http_port.ask("DELETE", "/v1/topics/plan?dry_run=true")[1]["plan"][0]["effect"]
    assert http_port.ask("DELETE", "/v1/topics/plan")[0] == 204
    assert http_port.problem("GET", "/v1/topics/plan") == "RMQ-2003"


def test_a_change_of_which_a_part_is_refused_changes_nothing(http_port):
    http_port.ask("POST", "/v1/topics", {"name": "halves"})
    change = {"partitions": 3, "configs": {"retention.ms": "soon"}}
    assert http_port.problem("PATCH", "/v1/topics/halves", change) == "RMQ-2006"
    assert http_port.get("/v1/topics/halves")["partitions"] == 1


def test_a_group_is_moved_when_it_has_no_members_and_its_lag_is_told(broker, http_port):
    values = {"records": [{"value": number} for number in range(10)]}
    http_port.ask("POST", "/v1/topics/lag/records", values, JSON)
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "g-lag", "auto.offset.reset": "earliest"})
    consumer.subscribe(["lag"])
    for _ in range(4):
        message = consumer.poll(30)
    consumer.commit(message, asynchronous=False)
    assert http_port.problem("POST", "/v1/groups/g-lag/offsets", {"to": "end"}) == "RMQ-4003"
    assert http_port.problem("DELETE", "/v1/groups/g-lag") == "RMQ-4003"
    consumer.close()
    status, answer = http_port.ask("POST", "/v1/groups/g-lag/offsets?dry_run=true", {"to": "end"})
    assert status == 200 and answer["plan"][0]["effect"] == "skips 6 records", answer
    status, answer = http_port.ask("POST", "/v1/groups/g-lag/offsets", {"offsets": {"lag/0": 1}})
    assert status == 200 and answer["plan"][0]["effect"] == "reads 3 records again", answer
    [group] = http_port.get("/v1/groups?q=g-lag")["items"]
    assert (group["lag_records"], group["members"], group["state"]) == (9, 0, "Empty")
    [partition] = http_port.get("/v1/groups/g-lag")["partitions"]
    assert (partition["committed"], partition["end"], partition["lag_records"]) == (1, 10, 9)
    metrics = http_port.get("/metrics")
    assert 'rapidmq_group_lag_records{group="g-lag",topic="lag"} 9' in metrics
    assert 'rapidmq_topic_records{topic="lag"} 10' in metrics
    assert http_port.ask("DELETE", "/v1/groups/g-lag")[0] == 204
    assert http_port.problem("GET", "/v1/groups/g-lag") == "RMQ-4002"


@pytest.mark.parametrize(
    ("method", "path", "body", "code"),
    [
        ("POST", "/v1/topics", "{", "RMQ-1007"),
        ("POST", "/v1/topics", {"name": "x", "partition": 1}, "RMQ-1007"),
        ("POST", "/v1/topics", {"name": "a/b"}, "RMQ-2001"),
        ("POST", "/v1/topics", {"name": "x", "partitions": 0}, "RMQ-2004"),
        ("POST", "/v1/topics", {"name": "x", "replication_factor": 3}, "RMQ-2005"),
        ("POST", "/v1/topics", {"name": "x", "configs": {"no.such": 1}}, "RMQ-2006"),
        ("GET", "/v1/topics?sort=color", None, "RMQ-1001"),
        ("GET", "/v1/topics?dry_run=1", None, "RMQ-1001"),
        ("DELETE", "/v1/topics/__consumer_offsets", None, "RMQ-2007"),
        ("POST", "/v1/topics/__consumer_offsets/records", "x", "RMQ-2007"),
        ("POST", "/v1/topics/both/records?partition=9", "x", "RMQ-3001"),
        ("POST", "/v1/topics/both/records?acks=some", "x", "RMQ-1001"),
        ("GET", "/v1/topics/both/records?from=soon", None, "RMQ-1001"),
        ("GET", "/v1/topics/both/records?cursor=zero", None, "RMQ-1001"),
        ("GET", "/v1/topics/none/records", None, "RMQ-2003"),
        ("POST", "/v1/groups/nobody/offsets", {"to": "start"}, "RMQ-4002"),
        ("POST", "/v1/groups/nobody/offsets", {}, "RMQ-1008"),
        ("POST", "/v1/groups/nobody/offsets", {"offsets": {"both": 1}}, "RMQ-1007"),
        ("POST", "/v1/groups/nobody/offsets", {"offsets": {"both/0": 1 << 40}}, "RMQ-3004"),
        ("POST", "/v1/groups/nobody/offsets", {"offsets": {"both/7": 0}}, "RMQ-3001"),
        ("POST", "/v1/topics/both/records?key=%FF", "x", "RMQ-1001"),
        ("PUT", "/v1/topics", {}, "RMQ-1003"),
    ],
)
def test_what_cannot_be_done_is_a_problem_that_says_why(http_port, method, path, body, code):
    http_port.ask("POST", "/v1/topics/both/records", "there")
    assert http_port.problem(method, path, body) == code


def test_a_record_larger_than_its_topic_takes_and_a_body_larger_than_any(http_port):
    assert http_port.problem("POST", "/v1/topics/both/records", "x" * (2 << 20)) == "RMQ-3003"
    connection = http.client.HTTPConnection(http_port.address, timeout=60)
    connection.putrequest("POST", "/v1/topics/both/records")
    connection.putheader("Content-Length", str(1 << 40))
    connection.endheaders()
    assert connection.getresponse().status == 413
    connection.close()


def test_records_that_were_answered_are_there_after_a_kill(tmp_path):
    with Broker(tmp_path / "data") as running:
        port = Http(running.http)
        for number in range(20):
            assert port.ask("POST", "/v1/topics/kept/records", str(number))[0] == 200
        running.kill()
        running.start()
        port = Http(running.http)
        assert [record["value"]["data"] for record in read_all(port, "kept")] == [str(number) for number in range(20)]


class Followed:
    """A stream of events."""

    def __init__(self, port, path, last=None):
        self.connection = http.client.HTTPConnection(port.address, timeout=60)
        headers = {"Accept": "text/event-stream", **({"Last-Event-ID": last} if last else {})}
        self.connection.request("GET", path, headers=headers)
        self.answer = self.connection.getresponse()
        assert self.answer.status == 200 and self.answer.headers["content-type"] == "text/event-stream"

    def block(self):
        """The next fields up to an empty line; `None` at the end of the stream."""
        fields = {}
        while line := self.answer.readline().decode():
            if line == "\n" and fields:
                return fields
            if not line.startswith(":") and line != "\n":
                name, _, value = line.rstrip("\n").partition(": ")
                fields[name] = value
        return None

    def event(self):
        """The next event, as a browser sees it: without data there is none."""
        while (fields := self.block()) and "data" not in fields:
            pass
        return fields

    def place(self):
        """Where a browser would go on."""
        return self.block()["id"]


def test_a_follower_goes_on_without_a_gap_after_the_broker_was_killed(tmp_path):
    with Broker(tmp_path / "data") as running:
        port = Http(running.http)
        port.ask("POST", "/v1/topics", {"name": "ticks", "partitions": 3})
        seen, last, written = [], None, 0
        for _ in range(3):
            followed = Followed(port, "/v1/topics/ticks/records?from=start&max=2", last)
            for _ in range(10):
                assert port.ask("POST", "/v1/topics/ticks/records", str(written))[0] == 200
                written += 1
            while len(seen) < written:
                event = followed.event()
                last = event["id"]
                seen += [int(record["value"]["data"]) for record in json.loads(event["data"])["records"]]
            running.kill()
            running.start()
            port = Http(running.http)
        assert sorted(seen) == list(range(written))


def test_a_stop_tells_followers_why_their_stream_ends(tmp_path):
    with Broker(tmp_path / "data") as running:
        port = Http(running.http)
        port.ask("POST", "/v1/topics/t/records", "x")
        followed = Followed(port, "/v1/topics/t/records?from=start")
        assert "data" in followed.event()
        running.stop()
        event = followed.event()
        assert event["event"] == "end" and "stops" in event["data"]


def test_numbers_are_stored_as_they_are_written(http_port):
    text = '{"id":123456789012345678901,"px":10.00}'
    assert http_port.ask("POST", "/v1/topics/exact/records", '{"records":[{"value":%s}]}' % text, JSON)[0] == 200
    _, lines = http_port.ask("GET", "/v1/topics/exact/records", headers={"Accept": "application/x-ndjson"})
    assert f'"data":{text}' in lines


def test_a_reader_goes_on_with_partitions_that_come_later(http_port):
    http_port.ask("POST", "/v1/topics", {"name": "growing"})
    cursor = http_port.get("/v1/topics/growing/records?from=start")["next"]
    part = http_port.get("/v1/topics/growing/records?from=start&partitions=0")["next"]
    assert http_port.ask("PATCH", "/v1/topics/growing", {"partitions": 3})[0] == 200
    assert http_port.ask("POST", "/v1/topics/growing/records?partition=2", "new")[0] == 200
    assert len(http_port.get(f"/v1/topics/growing/records?cursor={cursor}")["records"]) == 1
    assert http_port.get(f"/v1/topics/growing/records?cursor={part}&partitions=0")["records"] == []


def test_keys_without_a_value_go_round_the_partitions(http_port):
    http_port.ask("POST", "/v1/topics", {"name": "round", "partitions": 4})
    answers = [http_port.ask("POST", "/v1/topics/round/records", {"records": [{"value": 1}]}, JSON)[1] for _ in range(8)]
    assert {answer["results"][0]["partition"] for answer in answers} == {0, 1, 2, 3}


def test_small_requests_that_would_take_much_memory_take_little(broker, http_port):
    producer = Producer({"bootstrap.servers": broker.address, "compression.type": "zstd", "linger.ms": 200, "batch.size": 1 << 20})
    for _ in range(100_000):
        producer.produce("bomb", b"")
        producer.poll(0)
    producer.flush()
    [pid] = [broker.process.pid]
    before = resident(pid)
    for _ in range(4):
        assert len(http_port.get("/v1/topics/bomb/records?from=start&max=1")["records"]) == 1
    many = '{"records":[' + ",".join(["{}"] * 200_000) + "]}"
    assert http_port.problem("POST", "/v1/topics/bomb/records", many, JSON) == "RMQ-1007"
    topics = {"to": "start", "topics": ["wide"] * 10_000}
    assert http_port.ask("POST", "/v1/groups/again/offsets?dry_run=true", topics)[0] == 200
    assert resident(pid) - before < 128 << 20


def resident(pid):
    """Bytes of a process that lie in memory."""
    with open(f"/proc/{pid}/statm") as sizes:
        return int(sizes.read().split()[1]) * 4096


def test_pages_of_other_sites_get_no_data(http_port):
    for site in ("cross-site", "same-site"):
        assert http_port.problem("GET", "/v1/topics", None, {"Sec-Fetch-Site": site}) == "RMQ-6002"
    assert http_port.ask("GET", "/v1/topics", None, {"Sec-Fetch-Site": "same-origin"})[0] == 200


def committed(port, group):
    return {(one["topic"], one["partition"]): one["committed"] for one in port.get(f"/v1/groups/{group}")["partitions"]}


def test_moved_forgotten_and_deleted_places_of_a_group_can_be_taken_back(http_port):
    for topic in ("undo-a", "undo-b"):
        assert http_port.ask("POST", f"/v1/topics/{topic}/records", {"records": [{"value": 1}] * 10}, JSON)[0] == 200
    path = "/v1/groups/undoing/offsets"
    status, first = http_port.ask("POST", path, {"to": "+4", "topics": ["undo-a", "undo-b"]})
    assert status == 200 and first["change"]["undo_until"]
    before = committed(http_port, "undoing")
    assert set(before.values()) == {4}

    def undo(answer):
        return http_port.ask("POST", f"/v1/changes/{answer['change']['id']}/undo")

    moved = http_port.ask("POST", path, {"to": "end"})[1]
    assert set(committed(http_port, "undoing").values()) == {10}
    assert undo(moved)[1]["state"] == "undone" and committed(http_port, "undoing") == before
    assert undo(moved)[1]["code"] == "RMQ-7006"
    forgotten = http_port.ask("DELETE", "/v1/groups/undoing/topics/undo-b")[1]
    assert committed(http_port, "undoing") == {("undo-a", 0): 4}
    assert undo(forgotten)[0] == 200 and committed(http_port, "undoing") == before
    assert http_port.ask("DELETE", "/v1/groups/undoing")[0] == 204
    newest = http_port.get("/v1/changes")["items"][0]
    assert newest["what"] == "deleted group undoing"
    assert undo({"change": newest})[0] == 200 and committed(http_port, "undoing") == before
    # Where the group had no place it has none again.
    assert undo(first)[0] == 200 and committed(http_port, "undoing") == {}
    assert http_port.problem("POST", "/v1/changes/99999/undo") == "RMQ-7005"


def test_configuration_changes_at_once_and_back(http_port):
    def value(key):
        return {one["name"]: one["value"] for one in http_port.get("/v1/configs")["items"]}[key]

    before = value("log.retention.ms")
    status, answer = http_port.ask("PATCH", "/v1/configs", {"log.retention.ms": 3600000})
    assert status == 200 and value("log.retention.ms") == "3600000"
    assert http_port.ask("POST", f"/v1/changes/{answer['change']['id']}/undo")[0] == 200
    assert value("log.retention.ms") == before
    assert value("data-dir").endswith("data")
    assert http_port.problem("PATCH", "/v1/configs", {"no.such.key": 1}) == "RMQ-2006"
    assert http_port.problem("PATCH", "/v1/configs", {"data-dir": "/"}) == "RMQ-2006"


def test_a_purge_waits_and_can_be_called_off(http_port):
    assert http_port.ask("POST", "/v1/topics/old/records", {"records": [{"value": 1}] * 10}, JSON)[0] == 200

    def start():
        return http_port.get("/v1/topics/old/partitions")["items"][0]["start"]

    status, waiting = http_port.ask("POST", "/v1/topics/old/purge", {"before": "end", "after": "1h"})
    assert status == 202 and waiting["change"]["state"] == "waiting" and start() == 0
    assert http_port.ask("POST", f"/v1/changes/{waiting['change']['id']}/undo")[0] == 200
    status, done = http_port.ask("POST", "/v1/topics/old/purge", {"before": {"0": 4}, "after": "0"})
    assert status == 200 and done["plan"][0]["effect"] == "removes 4 records for good" and start() == 4
    http_port.ask("POST", "/v1/topics/old/purge", {"before": "end", "after": "10ms"})
    wait_until("purged", lambda: start() == 10)
    change = {"configs": {"cleanup.policy": "compact"}}
    assert http_port.ask("PATCH", "/v1/topics/old", change)[0] == 200
    assert http_port.problem("POST", "/v1/topics/old/purge", {"before": "end", "after": "0"}) == "RMQ-3007"


def test_a_search_finds_what_fits_and_says_how_much_it_saw(http_port):
    assert http_port.ask("POST", "/v1/topics", {"name": "ticks", "partitions": 4})[0] == 201
    records = [{"key": f"k{number}", "value": {"px": number, "id": 12345678901234567890}} for number in range(2000)]
    assert http_port.ask("POST", "/v1/topics/ticks/records", {"records": records}, JSON)[0] == 200
    found = http_port.get("/v1/topics/ticks/search?filter=value.px%3E=1990+-key:k1995&json=text")
    assert found["ended"] == "complete" and found["found"] == 9 and found["scanned_records"] == found["of_records"] == 2000
    assert {json.loads(one["value"]["text"])["px"] for one in found["records"]} == set(range(1990, 2000)) - {1995}
    assert all("12345678901234567890" in one["value"]["text"] for one in found["records"])
    # Cut off, and gone on with.
    all_found, path = [], "/v1/topics/ticks/search?filter=value.px%3C30&max=7"
    while path:
        answer = http_port.get(path)
        all_found += [one["value"]["data"]["px"] for one in answer["records"]]
        path = answer["next"] and f"/v1/topics/ticks/search?filter=value.px%3C30&max=7&cursor={answer['next']}"
    assert sorted(all_found) == list(range(30))
    status, text = http_port.ask("GET", "/v1/topics/ticks/search?filter=key:k1", headers={"Accept": "text/event-stream"})
    assert status == 200 and text.split("event: end\ndata: ")[1].startswith('{"records":')
    assert http_port.get("/v1/topics/ticks/records?from=start&filter=key:k1999")["records"][0]["key"]["data"] == "k1999"
    assert http_port.problem("GET", f"/v1/topics/ticks/search?filter={'x' * 1025}") == "RMQ-1001"


def test_values_are_kept_over_time(http_port):
    def points():
        answer = http_port.get("/v1/history?series=records_in_per_second&series=none&from=-30s")
        assert answer["step_seconds"] == 1 and answer["series"]["none"] == []
        return [value for value in answer["series"]["records_in_per_second"] if value]

    def write_and_look():
        http_port.ask("POST", "/v1/topics/history/records", "x")
        return points()

    wait_until("a rate", write_and_look)
    status, table = http_port.ask("GET", "/v1/history?series=records_in_per_second&as=csv&from=-10s")
    assert status == 200 and table.startswith('time,"records_in_per_second"\r\n20')
