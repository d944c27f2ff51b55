"""Records over gRPC, with messages made from the .proto file as any user makes them."""

import queue
import sys

import grpc
import grpc_tools.protoc
import pytest
from grpc_health.v1 import health_pb2, health_pb2_grpc
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

from broker import ROOT, Broker
from test_http_api import Http, committed


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    """The modules that grpc_tools makes of the .proto file."""
    folder = tmp_path_factory.mktemp("proto")
    source = ROOT / "gateway/proto"
    words = ["protoc", f"-I{source}", f"--python_out={folder}", f"--grpc_python_out={folder}", "rapidmq/v1/records.proto"]
    assert grpc_tools.protoc.main(words) == 0
    sys.path.insert(0, str(folder))
    from rapidmq.v1 import records_pb2, records_pb2_grpc

    yield records_pb2, records_pb2_grpc
    sys.path.remove(str(folder))


@pytest.fixture(scope="module")
def port(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("grpc") / "data") as broker:
        yield Http(broker.http)


@pytest.fixture
def client(port, made):
    with grpc.insecure_channel(port.address) as channel:
        yield made[1].RecordsStub(channel)


def test_records_are_the_same_bytes_through_every_door(port, made, client):
    messages = made[0]
    values = [b'{"px":10.00,"id":12345678901234567890}', b"text", b"\xff\x00", None]
    headers = [messages.Header(name="h", value=b"\x00\xff")]
    records = [messages.Record(key=b"k", value=value, headers=headers) for value in values]
    stored = client.Produce(messages.ProduceRequest(topic="doors", records=records)).results
    assert [one.offset for one in stored] == [0, 1, 2, 3] and stored[0].timestamp_ms > 10**12
    read = client.Fetch(messages.FetchRequest(topic="doors", **{"from": "start"}))
    assert [one.value if one.HasField("value") else None for one in read.records] == values
    assert read.records[0].headers[0].value == b"\x00\xff" and read.records[0].timestamp_ms == stored[0].timestamp_ms
    assert len(port.get("/v1/topics/doors/records?from=start")["records"]) == 4
    assert not client.Fetch(messages.FetchRequest(topic="doors", cursor=read.next)).records


def test_a_repeated_write_with_a_key_gets_the_first_offset(port, made, client):
    assert port.ask("POST", "/v1/topics", {"name": "once", "partitions": 1, "configs": {"rapidmq.dedup.window.ms": 3_600_000}})[0] == 201
    request = made[0].ProduceRequest(topic="once", records=[made[0].Record(value=b"v")])
    stored = [client.Produce(request, metadata=[("idempotency-key", key)]).results[0] for key in ("a&b", "a", "a&b")]
    assert [(one.offset, one.timestamp_ms > 0) for one in stored] == [(0, True), (1, True), (0, False)]


def test_more_large_writes_than_there_are_turns_do_not_block_each_other(made, client):
    request = made[0].ProduceRequest(topic="burst", records=[made[0].Record(value=b"x" * 200_000)])
    client.Produce(request)
    calls = [client.Produce.future(request, timeout=60) for _ in range(48)]
    assert {call.code() for call in calls} == {grpc.StatusCode.OK}


def test_an_error_has_its_code_and_remedy(made, client):
    with pytest.raises(grpc.RpcError) as refused:
        client.Fetch(made[0].FetchRequest(topic="nothing"))
    assert refused.value.code() == grpc.StatusCode.NOT_FOUND and "RMQ-2003" in refused.value.details()


def test_a_stream_subscribes_writes_and_commits(port, made, client):
    messages = made[0]
    questions = queue.SimpleQueue()
    answers = client.Stream(iter(questions.get, None))
    records = [messages.Record(value=b"%d" % number) for number in range(5)]
    questions.put(messages.StreamRequest(id=1, produce=messages.ProduceRequest(topic="stream", records=records)))
    assert [one.offset for one in next(answers).stored.results] == [0, 1, 2, 3, 4]
    questions.put(messages.StreamRequest(id=2, subscribe=messages.FetchRequest(topic="stream", **{"from": "start"})))
    questions.put(messages.StreamRequest(id=2, credit=3))
    page = next(answers)
    assert (page.id, len(page.records.records)) == (2, 3)
    commit = messages.Commit(group="by-grpc", topic="stream", cursor=page.records.next)
    # The survey that this leaves behind must not hide the new group.
    assert port.problem("GET", "/v1/groups/by-grpc") == "RMQ-4002"
    questions.put(messages.StreamRequest(id=3, commit=commit))
    assert next(answers).committed
    assert committed(port, "by-grpc") == {("stream", 0): 3}
    questions.put(messages.StreamRequest(id=2, cancel=True))
    assert next(answers).done == "cancelled"
    # Nothing is asked and nothing runs any more: the stream ends.
    questions.put(None)
    assert list(answers) == []


def test_health_and_reflection_answer(port):
    with grpc.insecure_channel(port.address) as channel:
        health = health_pb2_grpc.HealthStub(channel).Check(health_pb2.HealthCheckRequest(service="rapidmq.v1.Records"))
        assert health.status == health_pb2.HealthCheckResponse.SERVING
        assert "rapidmq.v1.Records" in ProtoReflectionDescriptorDatabase(channel).get_services()
