"""A worker of a queue: python work_queue.py localhost:9092 jobs resizers

Start as many as you like. They share the records, even those of one partition. Needs confluent-kafka 2.15 or later.
"""

import json
import sys

from confluent_kafka import AcknowledgeType, ShareConsumer


def resize(job):
    """Your work goes here. It can run twice for one job, so make it safe to repeat."""
    print("resized", job["image"], flush=True)


def handle(record):
    try:
        resize(json.loads(record.value()))
        return AcknowledgeType.ACCEPT
    except (ValueError, KeyError, TypeError):
        return AcknowledgeType.REJECT  # No retry helps: the record becomes a dead letter.
    except OSError:
        return AcknowledgeType.RELEASE  # It comes back after the back-off.


address, topic, group = sys.argv[1:]
with ShareConsumer({"bootstrap.servers": address, "group.id": group, "share.acknowledgement.mode": "explicit"}) as worker:
    worker.subscribe([topic])
    while True:
        for record in worker.poll(1.0):
            if record.error():
                print(record.error(), file=sys.stderr)
            else:
                worker.acknowledge(record, handle(record))
        worker.commit_sync()
