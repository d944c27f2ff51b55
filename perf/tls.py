"""The cost of TLS and logins (F1 to F4, F7, F8 of docs/performance.md): .venv/bin/python perf/tls.py [f1 f2 ...]

Needs `cargo build --release -p rapidmq -p rapidmq-perf`, `scripts/setup`, two CPUs, and `perf/peers/kafka/fetch` for F2. Brokers run on
CPU 0 and clients on CPU 1. Sides are measured in turn; a line gives the median and the range. Most figures keep their data (up to 8 GB)
in /dev/shm, so that the disk does not hide the cost.
"""

import asyncio
import contextlib
import functools
import hashlib
import hmac
import json
import os
import pathlib
import resource
import socket
import ssl
import struct
import subprocess
import sys
import tempfile
import time
from base64 import b64decode, b64encode
from concurrent.futures import ThreadPoolExecutor

from gateway import OFF, ROOT, ROUNDS, say  # It also makes the modules below importable.

from broker import Broker, binary, wait_until
from wire import Wire, text

MEMORY, DISK = "/dev/shm", ROOT / "target"
FILES = tempfile.TemporaryDirectory()
CERTS = pathlib.Path(FILES.name)
TLS, TRUST = ("--tls", str(CERTS)), ("--authority", str(CERTS / "authority.pem"))


def run(*words):
    return subprocess.check_output([binary(), *map(str, words)], text=True)


def bench(access, *words):
    return json.loads(run("bench", *words, *access, "--output", "json"))


@contextlib.contextmanager
def on_the_brokers_cpu():
    os.sched_setaffinity(0, {0})
    yield
    os.sched_setaffinity(0, {1})


@contextlib.contextmanager
def rapidmq(place, *flags):
    """A broker with one core. Its `access` holds the flags of a client."""
    with tempfile.TemporaryDirectory(dir=place) as folder, contextlib.ExitStack() as stack:
        with on_the_brokers_cpu():
            broker = stack.enter_context(Broker(pathlib.Path(folder) / "data", 1, [*OFF, *flags]))
        broker.secret = broker.data / "admin-password"
        broker.access = ["-b", broker.address, *(TRUST if "--tls" in flags else ())]
        broker.admin = [*broker.access, "--as", "admin", "--password-file", broker.secret]
        yield broker


@contextlib.contextmanager
def kafka():
    """Apache Kafka as it is shipped, with the same certificate; gives the flags of a client and the process."""
    peer = ROOT / "perf/peers/kafka"
    java = ["java", "-Xmx2g", f"-Dlog4j2.configurationFile={peer}/log4j2.properties", "-cp", f"{ROOT}/perf/out/peers/kafka/libs/*"]
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as two:
        address, controller = (f"127.0.0.1:{free.getsockname()[1]}" for free in (one, two))
    with tempfile.TemporaryDirectory(dir=MEMORY) as folder:
        settings = CERTS / "server.properties"
        settings.write_text((peer / "server.properties").read_text().replace("PLAINTEXT:PLAINTEXT", "SSL:SSL") + "\n".join([
            f"listeners=SSL://{address},CONTROLLER://{controller}", f"controller.quorum.voters=1@{controller}",
            "inter.broker.listener.name=SSL", f"log.dirs={folder}", "log.segment.delete.delay.ms=100", "log.initial.task.delay.ms=100",
            "ssl.keystore.type=PEM", f"ssl.keystore.location={CERTS}/broker.pem",
            "ssl.truststore.type=PEM", f"ssl.truststore.location={TRUST[1]}"]))
        subprocess.check_output([*java, "kafka.tools.StorageTool", "format", "-t", "cmFwaWRtcS1wZXJmLXRscw", "-c", settings])
        with on_the_brokers_cpu():
            process = subprocess.Popen([*java, "kafka.Kafka", settings], stdout=subprocess.DEVNULL)
        try:
            access = ["-b", address, *TRUST]
            wait_until("Kafka", lambda: not subprocess.run([binary(), "topic", "list", *access], capture_output=True).returncode, 120)
            yield access, process
        finally:
            process.kill()
            process.wait()


def throughput(access, process):
    """MB/s with batches of 256 KiB: by the clock, and per second of the broker's CPU time."""
    topic = f"t{time.monotonic_ns()}"
    common = ["-t", topic, "-c", 4, "--pid", process.pid]
    wrote = bench(access, "produce", *common, "-p", 4, "-n", 256, "--depth", 4, "-d", "1s", "--warmup", "300ms")
    read = bench(access, "consume", *common)
    run("topic", "delete", topic, *access)
    rates = {}
    for what, report, rate in (("produce", wrote, wrote["mb-per-s"]), ("fetch", read, read["fetched-mb-per-s"])):
        rates[what] = rate
        rates[f"{what} per CPU second"] = rate * report["window-s"] * 1e9 / report["usage"]["server-cpu-ns"]
    return rates


def compare(name, what, sides, pairs, unit):
    for side, values in zip(sides, zip(*pairs)):
        say(name, f"{what}, {side}", values, unit)
    say(name, f"{what}, {' / '.join(sides)}", [one / other for one, other in pairs], "times")


def f1():
    def cipher():
        with on_the_brokers_cpu():
            return float(subprocess.check_output([f"{binary()}-perf", "cipher"]).split()[0])

    with rapidmq(MEMORY) as plain, rapidmq(MEMORY, *TLS) as secured:
        rounds = [(cipher(), *(throughput(one.access, one.process) for one in (plain, secured))) for _ in range(ROUNDS)]
    say("F1", "AES-256-GCM alone", [alone for alone, *_ in rounds], "MB/s")
    for what in rounds[0][1]:
        say("F1", f"{what}, plain", [plain[what] for _, plain, _ in rounds], "MB/s")
        compare("F1", what, ("TLS", "ideal"), [(tls[what], 1 / (1 / plain[what] + 1 / alone)) for alone, plain, tls in rounds], "MB/s")


def f2():
    with kafka() as theirs, rapidmq(MEMORY, *TLS) as ours:
        # The JVM compiles meanwhile.
        for _ in range(15):
            throughput(*theirs)
        rounds = [(throughput(ours.access, ours.process), throughput(*theirs)) for _ in range(ROUNDS)]
    for what in rounds[0][0]:
        compare("F2", what, ("RapidMQ", "Kafka"), [(one[what], other[what]) for one, other in rounds], "MB/s")


def f3():
    with rapidmq(DISK, *TLS) as secured, rapidmq(DISK) as plain:
        for durability in ("disk", "memory"):
            load = ["produce", "--durability", durability, "-d", "1s", "--warmup", "200ms"]
            pairs = [[bench(one.access, *load)["response"]["p50-us"] for one in (secured, plain)] for _ in range(ROUNDS)]
            compare("F3", f"p50 with durability {durability}", ("TLS", "plain"), pairs, "us")


def neighbour(broker, seconds):
    """p99 of 1,000 requests per second."""
    load = ["produce", "-t", "neighbour", "--rate", 1000, "--depth", 64, "-d", f"{seconds}s", "--warmup", "300ms"]
    return bench(broker.admin, *load)["response"]["p99-us"]


def beside(disturb, measure):
    """Results of both. The disturbing client has a lower priority, because it shares a CPU with the measuring one."""
    with ThreadPoolExecutor(initializer=os.nice, initargs=[15]) as pool:
        disturbed = pool.submit(disturb)
        return measure(), disturbed.result()


def client_context():
    context = ssl.create_default_context(cafile=TRUST[1])
    # With P-384, OpenSSL makes only a few hundred connections per second.
    context.set_ecdh_curve("prime256v1")
    return context


salted = functools.cache(functools.partial(hashlib.pbkdf2_hmac, "sha256"))


async def log_in(address, context, password, delay):
    """SCRAM with a cached key, so that one CPU makes 1,000 logins per second."""
    await asyncio.sleep(delay)
    reader, writer = await asyncio.open_connection(*address.split(":"), ssl=context)

    async def ask(frame):
        writer.write(struct.pack(">i", len(frame)) + frame)
        return await reader.readexactly(int.from_bytes(await reader.readexactly(4), "big"))

    await ask(struct.pack(">hhih", 17, 0, 1, 0) + text(b"SCRAM-SHA-256"))
    hello = b"n=admin,r=" + b64encode(os.urandom(12))
    challenge = await ask(b"n,," + hello)
    nonce, salt, iterations = (field[2:] for field in challenge.split(b","))
    key, final = hmac.digest(salted(password, b64decode(salt), int(iterations)), b"Client Key", "sha256"), b"c=biws,r=" + nonce
    signature = hmac.digest(hashlib.sha256(key).digest(), b",".join([hello, challenge, final]), "sha256")
    assert (await ask(final + b",p=" + b64encode(bytes(a ^ b for a, b in zip(key, signature))))).startswith(b"v=")
    return writer


async def storm(broker):
    """Seconds until 1,000 connections that begin within one second are all logged in."""
    context, password = client_context(), broker.secret.read_bytes().strip()
    await asyncio.sleep(0.3)
    began = time.monotonic()
    writers = await asyncio.gather(*(log_in(broker.address, context, password, n / 1000) for n in range(1000)))
    took = time.monotonic() - began
    # Closing them is not part of the figure.
    await asyncio.sleep(0.5)
    for writer in writers:
        writer.transport.abort()
    return took


def f4():
    with rapidmq(MEMORY, *TLS, "--login") as broker:
        measure = functools.partial(neighbour, broker, 1)
        rounds = [(measure(), *beside(lambda: asyncio.run(storm(broker)), measure)) for _ in range(ROUNDS)]
    compare("F4", "neighbour's p99", ("in a storm", "alone"), [(during, alone) for alone, during, _ in rounds], "us")
    say("F4", "all logged in after", [took for *_, took in rounds], "s")


def f7():
    quota = 1_000_000
    with rapidmq(MEMORY, *TLS, "--login") as broker:
        run("user", "create", "greedy", "--new-password-file", broker.secret, *broker.admin)
        run("role", "grant", "admin", "--to", "greedy", *broker.admin)
        run("quota", "set", "--user", "greedy", f"producer_byte_rate={quota}", *broker.admin)
        greedy = functools.partial(bench, [*broker.access, "--as", "greedy", "--password-file", broker.secret], "produce", "-t", "greedy",
                                   "-s", 10_000, "--rate", quota * 10 // 10_000, "--depth", 5, "-d", "10s", "--warmup", "2s")
        measure = functools.partial(neighbour, broker, 10)
        rounds = [(measure(), *beside(greedy, measure)) for _ in range(ROUNDS)]
    compare("F7", "neighbour's p99", ("beside it", "alone"), [(during, alone) for alone, during, _ in rounds], "us")
    say("F7", "its rate / its quota", [report["mb-per-s"] * 1e6 / quota for *_, report in rounds], "times")


def f8():
    count, context = 10_000, client_context()

    def each(*flags):
        with rapidmq(DISK, *flags) as broker, contextlib.ExitStack() as stack:
            pages = pathlib.Path(f"/proc/{broker.process.pid}/statm")
            before = int(pages.read_text().split()[1])
            for _ in range(count):
                wire = stack.enter_context(contextlib.closing(Wire(broker.address)))
                wire.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                if flags:
                    wire.socket = context.wrap_socket(wire.socket, server_hostname="localhost")
                wire.send(18, 0, 1)
                wire.receive()
            return (int(pages.read_text().split()[1]) - before) * resource.getpagesize() / 1024 / count

    pairs = [(each(*TLS), each()) for _ in range(ROUNDS)]
    say("F8", "an idle plain connection", [plain for _, plain in pairs], "KiB")
    say("F8", "TLS adds", [tls - plain for tls, plain in pairs], "KiB")


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    run("certs", "dev", CERTS)
    for figure in (f1, f2, f3, f4, f7, f8):
        if figure.__name__ in map(str.lower, sys.argv[1:] or [figure.__name__]):
            figure()
