"""Traffic as a trading floor makes it, for pictures and demonstrations: traffic.py ADDRESS SECONDS."""

import json
import random
import sys
import threading
import time

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

# Partitions, and records a second.
TOPICS = {"market.ticks": (12, 3000), "orders": (6, 900), "fills": (6, 300), "telemetry.engine": (3, 600), "risk.positions": (1, 80)}
SYMBOLS = ["SAP.DE", "AIR.PA", "OR.PA", "SIE.DE", "ASML.AS", "MC.PA", "ALV.DE"]
# Group, topic, pause after each batch: invoicing is too slow.
READERS = [("pricing", "market.ticks", 0), ("invoicing", "orders", 1.2), ("risk-engine", "fills", 0.1), ("settlement", "fills", 0)]


def order():
    """A record's key and value."""
    number = random.randrange(300)
    account = {"id": f"A-{number:05}", "desk": "cash-eq"}
    value = {"px": round(random.uniform(20, 950), 2), "qty": random.choice([50, 75, 300, 1200]), "side": random.choice(["buy", "sell"])}
    value |= {"sym": random.choice(SYMBOLS), "id": 12345678901234567000 + number, "account": account}
    return f"u-{number}", json.dumps(value, separators=(",", ":"))


def produce(address, end):
    producer = Producer({"bootstrap.servers": address, "compression.type": "lz4", "linger.ms": 5})
    while time.time() < end:
        for topic, (_, rate) in TOPICS.items():
            for _ in range(max(1, rate // 20)):
                key, value = order()
                producer.produce(topic, value, key=key, headers=[("region", random.choice(["eu", "us"]))])
        producer.poll(0)
        time.sleep(0.05)
    producer.flush()


def consume(address, end, group, topic, pause):
    settings = {"bootstrap.servers": address, "group.id": group, "client.id": f"{group}-{random.randrange(9)}"}
    consumer = Consumer(settings | {"auto.offset.reset": "earliest", "auto.commit.interval.ms": 1000})
    consumer.subscribe([topic])
    while time.time() < end:
        if consumer.consume(500, 0.2):
            time.sleep(pause)
    consumer.close()


def main(address, seconds):
    """Writes and reads for so long."""
    end = time.time() + seconds
    new = [NewTopic(topic, partitions) for topic, (partitions, _) in TOPICS.items()]
    # A client without a name would be destroyed before its request.
    admin = AdminClient({"bootstrap.servers": address})
    for made in admin.create_topics(new).values():
        made.exception()
    threads = [threading.Thread(target=produce, args=(address, end))]
    threads += [threading.Thread(target=consume, args=(address, end, *reader)) for reader in READERS]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


if __name__ == "__main__":
    main(sys.argv[1], float(sys.argv[2]))
