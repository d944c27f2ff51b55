"""The schema registry and the checks at produce, with Confluent's serializers, on one broker and on three."""

import concurrent.futures
import importlib
import json
import os
import re
import subprocess
import sys

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, header_schema_id_serializer, record_subject_name_strategy
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

from broker import Broker, binary, wait_until
from cluster import Cluster
from https import secured
from test_http_api import Http

CONFLUENT = "application/vnd.schemaregistry.v1+json"
MONEY = 'syntax = "proto3"; package shop; message Money { int64 cents = 1; enum Currency { EUR = 0; USD = 1; } Currency currency = 2; }'
ORDER = """syntax = "proto3";
package shop;
import "google/protobuf/timestamp.proto";
import "money.proto";
option java_multiple_files = true;
message Customer { string name = 1; }
message Order {
  message Line { string item = 1; Money price = 2; }
  repeated Line lines = 2;
  google.protobuf.Timestamp at = 1;
  map<string, int32> tags = 3;
  optional string note = 4;
  oneof payer { Customer customer = 5; int64 account = 6; }
}
"""


def record(*fields, name="shop.Order"):
    return json.dumps({"type": "record", "name": name, "fields": [{"name": "id", "type": "long"}, *fields]})


def fixed(size):
    """The body that registers one of many different schemas."""
    return {"schema": json.dumps({"type": "fixed", "name": "F", "size": size})}


def value_of(topic, headers=None):
    return SerializationContext(topic, MessageField.VALUE, headers)


def create(broker, topic, configs):
    status, answer = Http(broker.http).ask("POST", "/v1/topics", {"name": topic, "partitions": 1, "configs": configs})
    assert status < 300, answer


def produce(broker, topic, value, settings=None, **more):
    """The error of one record, or None."""
    errors, producer = [], Producer({"bootstrap.servers": broker.address, "enable.idempotence": True, **(settings or {})})
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **more)
    assert producer.flush(120) == 0
    return errors[0] and errors[0].code()


def consume(broker, topic, count):
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "unused", "enable.auto.commit": False, "fetch.wait.max.ms": 10})
    consumer.assign([TopicPartition(topic, 0, 0)])
    found = consumer.consume(count, 60)
    consumer.close()
    assert len(found) == count
    return found


def register(port, subject, body):
    status, answer = port.ask("POST", f"/subjects/{subject}/versions", body)
    assert status == 200, answer
    return answer["id"]


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("schemas") / "data", flags=("--set", "schema-listen=127.0.0.1:0")) as running:
        yield running


@pytest.fixture
def client(broker):
    return SchemaRegistryClient({"url": f"http://{broker.http}"})


@pytest.fixture(scope="module")
def shop(tmp_path_factory):
    """The classes that protoc makes of ORDER."""
    home = tmp_path_factory.mktemp("protos")
    (home / "money.proto").write_text(MONEY)
    (home / "order.proto").write_text(ORDER)
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", "money.proto", "order.proto"], cwd=home, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(home)
        return importlib.import_module("order_pb2")


def test_avro_evolves_and_a_full_check_takes_every_type(broker, client):
    create(broker, "avro", {"rapidmq.schema.value": "full"})
    rich = {"name": "rich", "default": [], "type": {"type": "array", "items": {"type": "map", "values": [
        "null", "boolean", "double", "string", "Order", {"type": "fixed", "name": "Pair", "size": 2}]}}}
    new = {"id": 2, "rich": [{"a": None, "b": True, "c": 1.5, "d": "ü", "e": {"id": 3, "rich": []}, "f": b"xy"}]}
    for schema, order in ((record(), {"id": 1}), (record(rich), new)):
        assert produce(broker, "avro", AvroSerializer(client, schema)(order, value_of("avro")), {"compression.type": "zstd"}) is None
    read = AvroDeserializer(SchemaRegistryClient({"url": f"http://{broker.http}"}), record(rich))
    assert [read(one.value(), value_of("avro")) for one in consume(broker, "avro", 2)] == [{"id": 1, "rich": []}, new]
    with pytest.raises(SchemaRegistryError, match="READER_FIELD_MISSING_DEFAULT_VALUE at shop.Order.price") as refused:
        client.register_schema("avro-value", Schema(record({"name": "price", "type": "int"})))
    assert refused.value.http_status_code == 409
    assert client.get_versions("avro-value") == [1, 2]


def test_protobuf_registers_descriptors_with_references(broker, client, shop):
    create(broker, "proto", {"rapidmq.schema.value": "full"})
    order = shop.Order(lines=[{"item": "tea", "price": {"cents": 250, "currency": 1}}], at={"seconds": 5}, tags={"a": -1}, note="", account=7)
    sent = [order, order.lines[0], shop.Customer(name="Ann")]
    for message in sent:
        assert produce(broker, "proto", ProtobufSerializer(type(message), client)(message, value_of("proto"))) is None
    fresh = SchemaRegistryClient({"url": f"http://{broker.http}"})
    for message, stored in zip(sent, consume(broker, "proto", 3)):
        assert ProtobufDeserializer(type(message), {}, fresh)(stored.value(), value_of("proto")) == message
    latest = client.get_latest_version("proto-value")
    assert "map<string, int32> tags = 3;" in latest.schema.schema_str
    assert client.get_referenced_by("money.proto", 1) == [latest.schema_id]


def test_a_serializer_finds_the_protobuf_text_that_an_operator_registered(broker, client, shop):
    port = Http(broker.http)
    register(port, "money.proto", {"schemaType": "PROTOBUF", "schema": MONEY})
    references = [{"name": "money.proto", "subject": "money.proto", "version": 1}]
    number = register(port, "text-value", {"schemaType": "PROTOBUF", "schema": ORDER, "references": references})
    data = ProtobufSerializer(shop.Order, client, {"auto.register.schemas": False})(shop.Order(note="x"), value_of("text"))
    assert int.from_bytes(data[1:5], "big") == number
    assert ProtobufDeserializer(shop.Order, {}, client)(data, value_of("text")).note == "x"


def test_json_is_checked_by_its_record_name_and_by_a_guid_in_a_header(broker, client):
    create(broker, "json", {"rapidmq.schema.value": "full", "rapidmq.schema.subjects": "record"})
    schema = json.dumps({"title": "Tick", "type": "object", "properties": {"px": {"type": "number", "minimum": 0}}, "required": ["px"]})
    settings = {"subject.name.strategy": record_subject_name_strategy, "schema.id.serializer": header_schema_id_serializer}
    headers = []
    data = JSONSerializer(schema, client, conf=settings)({"px": 1.5}, value_of("json", headers))
    assert produce(broker, "json", b'{"px":-1}', headers=headers) == KafkaError.INVALID_RECORD
    assert produce(broker, "json", data, headers=headers) is None
    [stored] = consume(broker, "json", 1)
    fresh = SchemaRegistryClient({"url": f"http://{broker.http}"})
    assert JSONDeserializer(None, schema_registry_client=fresh)(stored.value(), value_of("json", stored.headers())) == {"px": 1.5}


def test_a_wrong_id_is_refused_with_the_allowed_ones(broker):
    port = Http(broker.http)
    create(broker, "ids", {"confluent.value.schema.validation": "true"})
    own, other = register(port, "ids-value", fixed(1)), register(port, "elsewhere-value", fixed(2))
    framed = lambda number: b"\0" + number.to_bytes(4, "big") + b"anything"
    assert produce(broker, "ids", framed(own)) is None
    assert produce(broker, "ids", None, key="tombstone") is None
    assert produce(broker, "ids", framed(other)) == KafkaError.INVALID_RECORD
    status, problem = port.ask("POST", "/v1/topics/ids/records", "plain")
    assert 400 <= status < 500 and f"ids-value (allowed ids: {own})" in problem["detail"]
    assert port.get("/v1/topics/ids/partitions")["items"][0]["end"] == 2


def test_a_write_with_if_match_lands_at_its_offset_or_nowhere(broker):
    port = Http(broker.http)
    create(broker, "ledger", {})
    write = lambda end: port.ask("POST", "/v1/topics/ledger/records", "entry", {"if-match": end})
    assert write('"0"')[1]["results"][0]["offset"] == 0
    status, problem = write('"0"')
    assert (status, problem["detail"]) == (412, "the log ends at offset 1")
    assert write("*")[0] == 400
    assert write("1")[1]["results"][0]["offset"] == 1


def test_the_second_port_serves_the_registry_alone(broker):
    own = Http(re.search(r'registry\W+(127\.0\.0\.1:\d+)', broker.log())[1])
    assert own.get("/") == {} and own.get("/schemas/types") == ["JSON", "PROTOBUF", "AVRO"]
    assert own.ask("GET", "/v1/topics")[1]["error_code"] == 404
    connection = own.connect()
    # Java's default for Accept must not get the console.
    connection.request("GET", "/subjects/nobody/versions", headers={"accept": "text/html, */*"})
    answer = connection.getresponse()
    assert (answer.status, answer.headers["content-type"], json.load(answer)["error_code"]) == (404, CONFLUENT, 40401)


def test_the_command_line_adds_checks_shows_and_deletes(broker, tmp_path):
    def run(*words, code=0, stdin=None):
        done = subprocess.run([binary(), "schema", *words, "--http", broker.http], cwd=tmp_path, input=stdin, capture_output=True, text=True, timeout=60)
        assert done.returncode == code, done.stderr
        return done.stdout + done.stderr
    (tmp_path / "money.proto").write_text(MONEY)
    (tmp_path / "order.proto").write_text(ORDER)
    run("add", "cli/money", "money.proto")
    assert "`Money` is not defined" in run("add", "cli-value", "order.proto", code=1)
    [added] = json.loads(run("add", "cli-value", "order.proto", "--reference", "money.proto=cli/money", "-o", "json"))
    assert run("get", "--id", str(added["id"])) == run("get", "cli-value") and "message Order {" in run("get", "cli-value", "1")
    changed = MONEY.replace("int64 cents", "string cents")
    assert "FIELD_SCALAR_KIND_CHANGED" in run("check", "cli/money", "-", "--type", "protobuf", stdin=changed, code=1)
    assert "NONE" in run("config", "cli/money", "--compatibility", "none")
    assert run("check", "cli/money", "-", "--type", "protobuf", stdin=changed) == "compatible\n"
    assert "delete that first" in run("delete", "cli/money", code=1)
    run("delete", "cli-value")
    assert "cli-value" not in run("list") and "cli/money" in run("list")
    assert json.loads(run("list", "cli-value", "--deleted", "-o", "json")) == [{**added, "type": "PROTOBUF", "deleted": True}]
    run("delete", "cli-value", "--permanent")
    run("get", "cli-value", code=3)


def test_after_a_kill_the_checks_go_on_no_id_returns_and_a_follower_only_reads(tmp_path):
    with Broker(tmp_path / "data") as broker:
        port = Http(broker.http)
        assert port.get("/subjects") == []
        assert port.ask("GET", "/v1/topics/_schemas")[0] == 404
        create(broker, "kept", {"rapidmq.schema.value": "full"})
        assert [register(port, "kept-value", fixed(1)), register(port, "gone", fixed(2))] == [1, 2]
        assert [port.ask("DELETE", f"/subjects/gone{how}")[1] for how in ("", "?permanent=true")] == [[1], [1]]
        broker.kill()
        broker.start()
        assert produce(broker, "kept", b"\0\0\0\0\1x") is None
        assert produce(broker, "kept", b"\0\0\0\0\1xy") == KafkaError.INVALID_RECORD
        assert register(Http(broker.http), "gone", fixed(2)) == 3
        broker.kill()
        broker.flags += ["--set", "schema.mode=follow"]
        port = Http(broker.start().http)
        assert port.ask("POST", "/subjects/new/versions", fixed(3))[1]["error_code"] == 42205
        key = '{"keytype":"SCHEMA","subject":"kept-value","version":2,"magic":1}'
        assert produce(broker, "_schemas", "no JSON", key="rubbish") is None
        assert produce(broker, "_schemas", json.dumps({"subject": "kept-value", "version": 2, "id": 9, **fixed(2)}), key=key) is None
        assert register(port, "kept-value", fixed(2)) == 9
        assert produce(broker, "kept", b"\0\0\0\0\x09xy") is None


@pytest.mark.parametrize("configs, fix", [
    ({}, "cleanup.policy=compact"),
    ({"cleanup.policy": "compact", "rapidmq.durability": "memory"}, "rapidmq.durability=disk"),
])
def test_nothing_is_registered_in_a_topic_that_loses_records(tmp_path, configs, fix):
    with Broker(tmp_path / "data", cores=1) as broker:
        create(broker, "_schemas", configs)
        status, answer = Http(broker.http).ask("POST", "/subjects/a/versions", fixed(1))
        assert status == 422 and fix in answer["message"]


def test_the_topic_loses_records_only_on_purpose_and_then_nothing_is_registered_until_that_is_accepted(tmp_path):
    with Broker(tmp_path / "data", cores=1) as broker:
        port = Http(broker.http)
        create(broker, "kept", {"rapidmq.schema.value": "id"})
        assert [register(port, "other", fixed(1)), register(port, "kept-value", fixed(2))] == [1, 2]
        alter = lambda configs: port.ask("PATCH", "/v1/topics/_schemas", {"configs": configs})
        harmful = [{"cleanup.policy": "compact,delete"}, {"cleanup.policy": None, "retention.ms": "0"}, {"rapidmq.durability": "memory"}]
        for status, problem in [*map(alter, harmful), port.ask("DELETE", "/v1/topics/_schemas")]:
            assert status >= 400 and "retention.ms=0" in problem["detail"], problem
        for configs in {"retention.ms": "0"}, {"cleanup.policy": "delete", "retention.ms": "-1"}:
            assert alter(configs)[0] == 200
        assert port.ask("POST", "/v1/topics/_schemas/purge", {"before": "end", "after": "0"})[0] == 200
        assert alter({"cleanup.policy": "compact"})[0] == 200

        broker.kill()
        port = Http(broker.start().http)
        status, fault = port.ask("POST", "/subjects/new/versions", fixed(3))
        assert status == 422 and "below offset 2" in fault["message"] and "IMPORT" in fault["message"]
        # A producer with a lost id is asked to retry, and is not refused.
        write = lambda: port.ask("POST", "/v1/topics/kept/records", b"\0\0\0\0\2xy")
        assert write()[1]["code"] == "RMQ-8202"
        assert port.ask("PUT", "/mode", {"mode": "IMPORT"})[0] == 200
        assert register(port, "kept-value", {**fixed(2), "id": 2}) == 2
        assert write()[1]["code"] == "RMQ-8202"
        assert port.ask("PUT", "/mode?force=true", {"mode": "READWRITE"})[0] == 200
        assert register(port, "new", fixed(3)) == 3
        wait_until("the checks go on", lambda: write()[0] == 200, 60)

        # A running broker does not go back even in a new topic.
        assert alter({"retention.ms": "0"})[0] == 200 and port.ask("DELETE", "/v1/topics/_schemas")[0] < 300
        wait_until("the schemas are gone", lambda: port.ask("GET", "/subjects")[1] == [], 60)
        assert register(port, "new", fixed(4)) == 4


def test_a_subject_has_the_rights_of_its_topic_and_changes_are_audited(tmp_path):
    with secured(tmp_path) as admin:
        writer, reader = admin.user("writer", "ALLOW WRITE topic:orders"), admin.user("reader", "ALLOW READ topic:orders")
        everywhere = admin.user("everywhere", "producer")
        code = lambda user, *request: user.ask(*request)[1]["error_code"]
        own, hidden = register(writer, "orders-value", fixed(1)), register(admin, "secret-value", fixed(2))
        assert reader.get("/subjects") == ["orders-value"] and reader.get(f"/schemas/ids/{own}")
        assert code(reader, "GET", f"/schemas/ids/{hidden}") == 40403
        assert code(reader, "GET", "/subjects/secret-value/versions") == code(reader, "GET", "/subjects/absent/versions") == 40301
        assert code(reader, "POST", "/subjects/orders-key/versions", fixed(1)) == 40301
        assert code(writer, "DELETE", "/subjects/orders-value") == code(writer, "PUT", "/config", {"compatibility": "NONE"}) == 40301
        assert code(reader, "GET", "/subjects", None, {"authorization": "Bearer x"}) == 40101
        assert everywhere.ask("POST", "/v1/topics/_schemas/records?key=k", "x")[0] == 403
        admin.audited(principal="User:writer", action="REGISTER_SCHEMA", resource="subject:orders-value", result="allowed")
        admin.audited(principal="User:writer", action="DELETE", result="denied")


def test_three_brokers_register_at_once_without_an_id_twice_and_outlive_the_leader(tmp_path):
    each = 3_400 if os.environ.get("TEST_SOAK") else 15
    with Cluster(tmp_path) as cluster:
        ports = [Http(node.http) for node in cluster.nodes]

        def work(number):
            found = {}
            for size in range(number * each, (number + 1) * each):
                # A slow machine may lose a leader, and clients repeat a request after a status of 500.
                def ask(port, *request):
                    return wait_until(str(request), lambda: (answer := port.ask(*request))[0] != 500 and answer, 120, 0.1)[1]
                found[size] = ask(ports[number], "POST", f"/subjects/s{size}/versions", fixed(size))["id"]
                assert ask(ports[number - 1], "GET", f"/subjects/s{size}/versions/1")["id"] == found[size]
            return found

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            ids = {size: number for found in pool.map(work, range(3)) for size, number in found.items()}
        assert sorted(ids.values()) == list(range(1, 3 * each + 1))

        cluster.wait_in_sync("_schemas")
        for port in ports:
            wait_until("the broker knows the id", lambda: port.ask("GET", f"/schemas/ids/{ids[7]}")[0] == 200, 120, 0.1)
        cluster.leader("_schemas").kill()
        first, second = cluster.running()
        assert json.loads(Http(first.http).get(f"/schemas/ids/{ids[7]}")["schema"])["size"] == 7
        cluster.wait_in_sync("_schemas", 2)
        cluster.create("checked", configs={"rapidmq.schema.value": "id"}, replicas=2)
        # The id is old, and the leader of the topic may be the broker that was not told.
        other = Http((first if cluster.leader("checked") is second else second).http)
        add = lambda subject, size: wait_until(subject, lambda: other.ask("POST", f"/subjects/{subject}/versions", fixed(size))[1].get("id"), 120, 0.1)
        assert add("checked-value", 7) == ids[7]
        assert produce(second, "checked", b"\0" + ids[7].to_bytes(4, "big")) is None
        assert add("new", 3 * each) == 3 * each + 1
