"""Readers of many partitions name only what changed, and miss nothing."""

import random
from collections import Counter

from kafka import KafkaConsumer, KafkaProducer, TopicPartition

from broker import Broker

PARTITIONS = 60


def test_a_reader_of_many_partitions_misses_nothing_over_a_kill(tmp_path):
    with Broker(tmp_path / "data", flags=("--set", f"topic.num-partitions={PARTITIONS}")) as broker:
        producer = KafkaProducer(bootstrap_servers=broker.address, linger_ms=0, retries=100)
        consumer = KafkaConsumer(bootstrap_servers=broker.address, auto_offset_reset="earliest", enable_auto_commit=False)
        places = [TopicPartition(topic, partition) for topic in ("one", "two") for partition in range(PARTITIONS)]
        producer.partitions_for("one"), producer.partitions_for("two")
        consumer.assign(places)
        dice = random.Random(1)
        written, read, epochs = Counter(), Counter(), set()

        def poll():
            for place, records in consumer.poll(50).items():
                offsets = [record.offset for record in records]
                assert offsets == list(range(read[place], read[place] + len(offsets))), place
                read[place] += len(offsets)
            epochs.update(handler.next_metadata.epoch for handler in consumer._fetcher._session_handlers.values())

        for turn in range(300):
            place = places[min(dice.randrange(len(places)), dice.randrange(len(places)))]
            for _ in range(dice.choice((1, 1, 40))):
                producer.send(place.topic, b"x" * dice.choice((10, 5000)), partition=place.partition)
                written[place] += 1
            producer.flush()
            poll()
            if turn == 150:
                broker.kill()
                broker.start()
            if turn % 50 == 49:
                # A consumer that reads less, and then more again.
                consumer.pause(*places[:20])
                poll()
                consumer.resume(*places[:20])
        for _ in range(200):
            if read == written:
                break
            poll()
        assert read == written
        assert max(epochs) > 10, "the sessions went on"
        consumer.close(), producer.close()
