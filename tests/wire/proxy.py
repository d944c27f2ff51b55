"""A differential proxy: python tests/wire/proxy.py KAFKA RAPIDMQ [COMMAND...]

Sends every request of a client to two brokers of one node, gives the client the first broker's response, and reports where the second
one's differs. In COMMAND, {} stands for the proxy's address. Without a command the proxy serves until Ctrl-C. It speaks neither TLS nor SASL.
"""

import collections
import contextlib
import copy
import pathlib
import socketserver
import struct
import subprocess
import sys
import threading
import traceback
from concurrent.futures import ThreadPoolExecutor

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "blackbox"))

from kafka.record.util import calc_crc32c  # noqa: E402

from comparison import IDS, Normaliser, differences, is_id, split  # noqa: E402
from connection import CLOSED, Connection  # noqa: E402
from protocol import decode_request, every, structures  # noqa: E402

UNSUPPORTED_VERSION = 35
# The responses in which a broker hands out an id, apart from those of topics.
HANDED_OUT = {"InitProducerId", "EndTxn", "JoinGroup", "ConsumerGroupHeartbeat", "Fetch", "Metadata", "DescribeCluster"}


class Ids:
    """Pairs the ids that the two brokers made up for the same thing."""

    def __init__(self):
        self.forth, self.back = {}, {}

    def _pair(self, kind, first, second):
        self.forth[kind, first], self.back[kind, second] = second, first

    def learn(self, api, first, second):
        def topics(response):
            return {part["name"]: part["topic_id"] for part in structures(response) if part.get("name") and is_id("topic_id", part.get("topic_id"))}

        theirs = topics(second)
        for name, topic in topics(first).items():
            if name in theirs:
                self._pair("topic", topic, theirs[name])
        for name in first.keys() & second.keys() - {"leader"} if api in HANDED_OUT else ():
            if is_id(name, first[name]) and is_id(name, second[name]):
                self._pair(IDS[name], first[name], second[name])
        for directories in zip(every(first, "log_dir"), every(second, "log_dir")):
            self._pair("directory", *directories)
        # The members of KIP-848 groups repeat their epoch, which two brokers may count differently.
        if min(first.get("member_epoch", 0), second.get("member_epoch", 0)) > 0:
            self.forth["epoch", first["member_id"], first["member_epoch"]] = second["member_epoch"]


def translated(message, table):
    """A copy of a message with the other broker's ids, in its batches too."""
    def other_batch(batch):
        producer = table.get(("producer", *struct.unpack_from(">q", batch, 43)))
        if producer is None:
            return batch
        covered = batch[21:43] + struct.pack(">q", producer) + batch[51:]
        # A wrong checksum stays wrong.
        crc = int.from_bytes(batch[17:21], "big") ^ calc_crc32c(batch[21:]) ^ calc_crc32c(covered)
        return batch[:17] + struct.pack(">I", crc) + covered

    message = copy.deepcopy(message)
    for part in structures(message):
        member = part.get("member_id")
        for name, value in part.items():
            if kind := IDS.get(name.removeprefix("v3_and_below_")):
                part[name] = table.get((kind, value), value)
            elif name.endswith("member_epoch"):
                part[name] = table.get(("epoch", member, value), value)
            elif name == "records" and value:
                whole = b"".join(map(other_batch, split(value)))
                part[name] = whole + value[len(whole):]
    return message


def shared_versions(first, second):
    """The APIs of two ApiVersions responses, narrowed to what both brokers announce."""
    others = {api["api_key"]: api for api in second["api_keys"]}
    return [api | {"min_version": max(api["min_version"], other["min_version"]), "max_version": min(api["max_version"], other["max_version"])}
            for api in first["api_keys"] if (other := others.get(api["api_key"]))]


class Proxy(socketserver.ThreadingTCPServer):
    """With a single broker it only counts the requests."""

    daemon_threads, request_queue_size = True, 128

    def __init__(self, *brokers):
        super().__init__(("127.0.0.1", 0), None)
        self.brokers, self.address = brokers, "{}:{}".format(*self.server_address)
        self.lock, self.ids = threading.Lock(), Ids()
        # Requests by (API, version), and those of them that the first broker does not serve.
        self.asked, self.refused = collections.Counter(), set()
        # Differences by (API, version, field), with the first example of each.
        self.different, self.examples = collections.Counter(), {}
        self.errors = []

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()
        return self

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def handle_error(self, *_):
        self.errors.append(traceback.format_exc())

    def finish_request(self, connected, _):
        """Serves one connection, one request at a time, as Kafka does."""
        with contextlib.ExitStack() as stack:
            client = Connection(connected)
            brokers = [stack.enter_context(contextlib.closing(Connection.to(address, timeout=None))) for address in self.brokers]
            # A join or a fetch must wait at both brokers at the same time.
            beside = stack.enter_context(ThreadPoolExecutor(1))
            while frame := client.read():
                api, version, correlation, client_id, request = decode_request(frame)
                for broker in brokers:
                    broker.client_id = client_id
                others = [beside.submit(broker.ask, api.name, version, **translated(request, self.ids.forth)) for broker in brokers[1:]]
                responses = [brokers[0].ask(api.name, version, **request), *(other.result() for other in others)]
                with self.lock:
                    self._note((api.name, version), *responses)
                if CLOSED in responses:
                    return
                if responses[0] is not None:
                    client.write(api.encode_response(version, correlation, responses[0]))

    def _note(self, asked, first, second=None):
        self.asked[asked] += 1
        if first is CLOSED or UNSUPPORTED_VERSION in every(first, "error_code"):
            self.refused.add(asked)
        # The client must come back to the proxy.
        for part in structures([first, second]):
            if part.get("port", -1) > 0:
                part["host"], part["port"] = self.server_address
        if second is None:
            return
        self.ids.learn(asked[0], first, second)
        normalise = Normaliser()
        for path, *values in differences(normalise(first), normalise(translated(second, self.ids.back))):
            # Fields are grouped without the names of the topics and partitions that they belong to.
            fields = {name for part in structures([first, second]) for name in part}
            key = (*asked, "/".join(step for step in path.split("/") if step in fields))
            self.different[key] += 1
            self.examples.setdefault(key, f"{path}: {values[0]:.200} -> {values[1]:.200}")
        if "api_keys" in first and "api_keys" in second:
            first["api_keys"] = shared_versions(first, second)

    def report(self):
        with self.lock:
            found = [f"{count:6} x {key[0]} v{key[1]} {self.examples[key]}" for key, count in sorted(self.different.items())]
            return "\n".join([*self.errors, *found, f"{self.asked.total()} requests, {len(found)} kinds of differences"])


def main():
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    code = 0
    with Proxy(*sys.argv[1:3]) as proxy, contextlib.suppress(KeyboardInterrupt):
        print(f"the proxy listens on {proxy.address}", flush=True)
        if not sys.argv[3:]:
            threading.Event().wait()
        code = subprocess.run([word.replace("{}", proxy.address) for word in sys.argv[3:]]).returncode
    print(proxy.report())
    sys.exit(code or bool(proxy.different or proxy.errors))


if __name__ == "__main__":
    main()
