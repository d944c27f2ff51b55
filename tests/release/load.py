"""A producer and a consumer that keep running while the broker is replaced."""

import contextlib
import select
import subprocess
import sys
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

# Records that must arrive before the change, and again after it.
RECORDS = 2000
IN_FLIGHT_MAX = 100
SECONDS_MAX = 600


@contextlib.contextmanager
def under_load(machine):
    """Fails unless every record arrives once and in order, for a running consumer and for a new one."""
    with subprocess.Popen(machine.beside(sys.executable, __file__), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as clients:
        try:
            assert clients.stdout.readline() == "flowing\n"
            yield
            print(clients.communicate()[0])
            assert clients.returncode == 0
        finally:
            clients.kill()


class Clients:
    SETTINGS = {"bootstrap.servers": "127.0.0.1:9092"}

    def __init__(self):
        self.deadline = time.monotonic() + SECONDS_MAX
        self.producer = Producer({**self.SETTINGS, "enable.idempotence": True})
        self.sent, self.acknowledged = 0, []
        self.send()
        assert self.producer.flush(SECONDS_MAX) == 0
        self.start_consumer()

    def start_consumer(self):
        self.consumer, self.read = Consumer({**self.SETTINGS, "group.id": "load", "enable.auto.commit": False}), 0
        self.consumer.assign([TopicPartition("load", 0, OFFSET_BEGINNING)])

    def send(self):
        while self.sent - len(self.acknowledged) < IN_FLIGHT_MAX:
            self.producer.produce("load", b"%0200d" % self.sent, partition=0, on_delivery=self.delivered)
            self.sent += 1
        self.producer.poll(0)

    def delivered(self, error, _):
        assert error is None, error
        self.acknowledged.append(time.monotonic())

    def receive(self):
        assert time.monotonic() < self.deadline, f"{self.sent} records were sent, and {self.read} arrived"
        for record in self.consumer.consume(10 * IN_FLIGHT_MAX, 0.02):
            assert record.error() is None, record.error()
            assert int(record.value()) == record.offset() == self.read
            self.read += 1

    def flow_until(self, condition):
        while not condition():
            self.send()
            self.receive()

    def read_the_rest(self):
        while self.read < self.sent:
            self.receive()
        self.consumer.close()


def main():
    clients = Clients()
    clients.flow_until(lambda: clients.read >= RECORDS)
    print("flowing", flush=True)
    clients.flow_until(lambda: select.select([sys.stdin], [], [], 0)[0])
    enough = clients.sent + RECORDS
    clients.flow_until(lambda: clients.read >= enough)
    assert clients.producer.flush(SECONDS_MAX) == 0
    clients.read_the_rest()
    clients.start_consumer()
    clients.read_the_rest()
    times = clients.acknowledged
    print(f"{clients.sent} records, longest pause {max(b - a for a, b in zip(times, times[1:])):.1f} s")


if __name__ == "__main__":
    main()
