"""librdkafka or kafka-python, whichever is installed, in one cell of logins.py."""

import importlib.util
import os
import sys
import time

MECHANISM, USER, SECRET, CERTS, TOPIC = (os.environ[f"LOGIN_{name}"] for name in "MECHANISM USER SECRET CERTS TOPIC".split())
AUTHORITY, IDENTITY = f"{CERTS}/authority.pem", f"{CERTS}/client.pem"


def librdkafka():
    from confluent_kafka import Consumer, Producer, TopicPartition

    settings = {"bootstrap.servers": sys.argv[1], "ssl.ca.location": AUTHORITY, "error_cb": sys.exit}
    if MECHANISM == "certificate":
        settings |= {"security.protocol": "SSL", "ssl.certificate.location": IDENTITY, "ssl.key.location": IDENTITY}
    else:
        settings |= {"security.protocol": "SASL_SSL", "sasl.mechanism": MECHANISM}
        token = {"oauth_cb": lambda _: (SECRET, time.time() + 3600)}
        settings |= token if MECHANISM == "OAUTHBEARER" else {"sasl.username": USER, "sasl.password": SECRET}
    producer, consumer = Producer(settings), Consumer({**settings, "group.id": TOPIC, "enable.auto.commit": False})
    consumer.assign([TopicPartition(TOPIC, 0, 0)])

    def write(values):
        for value in values:
            producer.produce(TOPIC, value)
        assert producer.flush(30) == 0

    return write, lambda: [message.value() for message in consumer.consume(100, 1)]


def kafka_python():
    import kafka

    settings = {"bootstrap_servers": sys.argv[1], "ssl_cafile": AUTHORITY}
    if MECHANISM == "certificate":
        settings |= {"security_protocol": "SSL", "ssl_certfile": IDENTITY, "ssl_keyfile": IDENTITY}
    else:
        module = importlib.import_module("kafka.oauth" if kafka.__version__ < "2.1" else "kafka.net.sasl.oauth")
        provider = type("Provider", (module.AbstractTokenProvider,), {"token": lambda _: SECRET})
        settings |= {"security_protocol": "SASL_SSL", "sasl_mechanism": MECHANISM, "sasl_plain_username": USER,
                     "sasl_plain_password": SECRET, "sasl_oauth_token_provider": provider()}
    producer = kafka.KafkaProducer(**settings, retries=5, max_in_flight_requests_per_connection=1)
    consumer = kafka.KafkaConsumer(**settings, auto_offset_reset="earliest")
    consumer.assign([kafka.TopicPartition(TOPIC, 0)])

    def write(values):
        for sent in [producer.send(TOPIC, value) for value in values]:
            sent.get(30)

    return write, lambda: [record.value for records in consumer.poll(1000).values() for record in records]


write, read = librdkafka() if importlib.util.find_spec("confluent_kafka") else kafka_python()
count = 0
while not os.path.exists(os.environ["LOGIN_STOP"]):
    values, seen = [b"%d" % number for number in range(count, count + 100)], []
    write(values)
    while len(seen) < len(values):
        seen += read()
    assert seen == values
    count += len(values)
    print(count, flush=True)
    time.sleep(0.1)
