"""The librdkafka client of workload.py, which defines arguments and output."""

import itertools
import os
import select
import sys
import threading

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, topic, partitions, interval_ms, timeout_ms, rack = *sys.argv[1:3], *map(int, sys.argv[3:6]), sys.argv[6]
COMMON = {"bootstrap.servers": bootstrap, "log_level": 2, "socket.timeout.ms": timeout_ms, "socket.connection.setup.timeout.ms": timeout_ms,
          "api.version.request.timeout.ms": timeout_ms, "reconnect.backoff.max.ms": 1000}


def say(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def write():
    def report(error, record):
        say(*(("failed", error) if error else ("acked", record.partition(), record.offset(), record.value().rstrip(b".").decode())))

    producer = Producer(COMMON | {"enable.idempotence": True, "request.timeout.ms": timeout_ms, "delivery.timeout.ms": 600_000})
    for number in itertools.count():
        if select.select([sys.stdin], [], [], interval_ms / 1000)[0]:
            break
        producer.produce(topic, f"{topic}:{number}" + "." * (number * 37 % 1500), partition=number % partitions, on_delivery=report)
        producer.poll(0)
    producer.flush()
    say("flushed")


def read():
    consumer = Consumer(COMMON | {"group.id": topic, "enable.auto.commit": False, "auto.offset.reset": "earliest",
                                  "session.timeout.ms": 10_000, "client.rack": rack})
    consumer.subscribe([topic])
    while True:
        records = [record for record in consumer.consume(1000, 0.2) if not record.error()]
        for record in records:
            say("read", record.partition(), record.offset(), record.value().rstrip(b".").decode())
        ends = {record.partition(): TopicPartition(topic, record.partition(), record.offset() + 1) for record in records}
        if not ends:
            continue
        try:
            fetched = consumer.committed([TopicPartition(topic, partition) for partition in ends], 10)
            for part in fetched + consumer.commit(offsets=list(ends.values()), asynchronous=False):
                if not part.error:
                    say("committed", part.partition, max(part.offset, 0))
        except KafkaException:
            pass  # The next commit covers these records.


threading.Thread(target=write).start()
read()
