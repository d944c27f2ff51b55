"""A reminder service: python reminders.py localhost:9092 reminders 30s 'call Bob'"""
import sys
from confluent_kafka import Consumer, Producer
address, topic, delay, text = sys.argv[1:]
producer = Producer({"bootstrap.servers": address, "enable.idempotence": True})
producer.produce(topic, text, headers={"rmq-delay": delay}, on_delivery=lambda error, _: error and sys.exit(error.str()))
producer.flush()
consumer = Consumer({"bootstrap.servers": address, "group.id": "reminders", "auto.offset.reset": "earliest"})
consumer.subscribe([topic])
while message := consumer.poll(): print("reminder:", message.error() or message.value().decode(), flush=True)
