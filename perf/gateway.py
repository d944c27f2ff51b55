"""The gateway's cost and throughput (G1 to G11 of docs/performance.md): perf/gateway.py [NAME ...]

Needs `cargo build --release`, the environment of `scripts/setup`, and wrk for G8 and G10. Sides are measured in turn; a line gives the median
and the range.
"""

import asyncio
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

ROOT = pathlib.Path(__file__).resolve().parent.parent
os.environ.setdefault("TEST_BIN", str(ROOT / "target/release/rapidmq"))
sys.path.insert(0, str(ROOT / "tests/blackbox"))

from broker import Broker, binary  # noqa: E402
from test_http_api import JSON, Http  # noqa: E402

OFF = ("--http-listen", "off")
ROUNDS = 5


def start(side=(), cores=1):
    """A broker of its own; the folder goes with it."""
    folder = tempfile.TemporaryDirectory(dir=ROOT / "target")
    broker = Broker(pathlib.Path(folder.name) / "data", cores=cores, flags=side)
    broker.folder = folder
    return broker


def say(name, what, values, unit):
    low, middle, high = min(values), statistics.median(values), max(values)
    print(f"{name:4} {what}: {middle:.3g} {unit} ({low:.3g} to {high:.3g}, {len(values)} rounds)", flush=True)


def both(measure):
    """Measures without and with the gateway, in turn."""
    sides = ([], [])
    for _ in range(ROUNDS):
        for side, values in zip((OFF, ()), sides):
            values.append(measure(side))
    return sides


def difference(name, what, measure, unit):
    without, with_it = both(measure)
    say(name, f"{what}, without", without, unit)
    say(name, f"{what}, with", with_it, unit)
    print(f"{name:4} {what}: {statistics.median(with_it) - statistics.median(without):+.3g} {unit}", flush=True)


def cpu(pid, thread=None):
    """CPU seconds of a process, or of its threads of that name."""
    total = 0
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        if thread is None or (task / "comm").read_text().startswith(thread):
            total += int((task / "schedstat").read_text().split()[0])
    return total / 1e9


def g1():
    def first_record(side):
        began = time.monotonic()
        with start(side) as broker:
            broker.cli("produce", "first", "record")
            assert broker.cli("consume", "first", "-o", "start", "-n", "1").returncode == 0
            return (time.monotonic() - began) * 1e3

    difference("G1", "start to the first consumed record", first_record, "ms")


def g2():
    def resident(side):
        with start(side) as broker:
            time.sleep(3)
            status = pathlib.Path(f"/proc/{broker.process.pid}/status").read_text()
            return int(status.split("VmRSS:")[1].split()[0]) / 1024

    difference("G2", "idle memory", resident, "MiB")


def g3():
    def idle(side):
        with start(side) as broker:
            time.sleep(2)
            before = cpu(broker.process.pid)
            time.sleep(8)
            return (cpu(broker.process.pid) - before) / 8 * 100

    difference("G3", "idle CPU", idle, "%")


def bench(broker, *flags):
    command = [binary(), "bench", "produce", "-b", broker.address, "-o", "json", "--partitions", "8", "--connections", "8", *flags]
    return json.loads(subprocess.run(command, capture_output=True, check=True, text=True).stdout)


async def follow(address, topic, count, until, latencies):
    """Runs followers and records the age of each record on arrival."""
    host, port = address.rsplit(":", 1)

    async def one():
        reader, writer = await asyncio.open_connection(host, int(port), limit=1 << 24)
        head = f"GET /v1/topics/{topic}/records?from=end&max=1000 HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n"
        writer.write(head.encode())
        while time.time() < until:
            try:
                line = await asyncio.wait_for(reader.readline(), max(0.01, until - time.time()))
            except TimeoutError:
                break
            # The last record of an event has waited least; the first one is what counts.
            if latencies is not None and line.startswith(b"data:") and (at := line.find(b'"data":"')) > 0:
                latencies.append(time.time() - float(line[at + 8 : at + 26]))
        writer.close()

    await asyncio.gather(*[one() for _ in range(count)])


def g5():
    with start() as broker:
        port = Http(broker.http)
        for number in range(200):
            port.ask("POST", "/v1/topics/old/records", {"records": [{"value": {"n": one, "text": "x" * 200}} for one in range(1000)]}, JSON)
        peak = bench(broker, "--duration", "3s")["requests-per-s"]
        flags = ("--duration", "5s", "--rate", str(peak / 2))
        ratios = []
        for _ in range(ROUNDS):
            alone = bench(broker, *flags)["response"]["p99-us"]
            end = time.time() + 7
            code = f"import os; os.nice(19); import sys; sys.path.insert(0, {str(ROOT / 'perf')!r}); import asyncio, gateway; asyncio.run(gateway.follow({broker.http!r}, 'old', 1000, {end}, None))"
            readers = subprocess.Popen([sys.executable, "-c", code])

            def busy(path, pause):
                while time.time() < end:
                    port.ask("GET", path)
                    time.sleep(pause)

            threads = [threading.Thread(target=busy, args=("/v1/topics/old/search?from=start&filter=nowhere", 0)) for _ in range(4)]
            threads.append(threading.Thread(target=busy, args=("/metrics", 1)))
            for thread in threads:
                thread.start()
            time.sleep(1)
            ratios.append(bench(broker, *flags)["response"]["p99-us"] / alone)
            for thread in threads:
                thread.join()
            readers.wait()
        say("G5", "p99 at half load with scrape, 4 searches and 1,000 followers / alone", ratios, "")


def crowd(port):
    """1,000 topics with 10,000 partitions, 5,000 groups."""

    def topic(number):
        assert port.ask("POST", "/v1/topics", {"name": f"topic-{number}", "partitions": 10})[0] == 201

    def group(number):
        body = {"to": "start", "topics": [f"topic-{number % 1000}"]}
        assert port.ask("POST", f"/v1/groups/group-{number}/offsets", body)[0] == 200

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(topic, range(1000)))
        list(pool.map(group, range(5000)))


def g6_g7():
    with start() as broker:
        port = Http(broker.http)
        crowd(port)
        port.ask("GET", "/metrics")
        costs, sizes = [], []
        for _ in range(ROUNDS):
            time.sleep(1.1)
            before = cpu(broker.process.pid, "rapidmq-gateway")
            sizes.append(len(port.ask("GET", "/metrics")[1]) / 2**20)
            costs.append((cpu(broker.process.pid, "rapidmq-gateway") - before) * 1e3)
        say("G6", "scrape, CPU of the gateway", costs, "ms")
        say("G6", "scrape, size", sizes, "MiB")
        for path in ("/v1/topics?sort=-size_bytes", "/v1/groups?sort=-lag_records"):
            times = []
            for _ in range(ROUNDS):
                began = time.monotonic()
                port.get(path)
                times.append((time.monotonic() - began) * 1e3)
            say("G7", path, times, "ms")
        from playwright.sync_api import sync_playwright

        with sync_playwright() as playwright:
            browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
            for page in ("topics", "groups"):
                times = []
                for _ in range(ROUNDS):
                    tab = browser.new_context().new_page()
                    began = time.monotonic()
                    tab.goto(f"http://{broker.http}/{page}")
                    tab.wait_for_selector(f"text={page[:-1]}-")
                    times.append(time.monotonic() - began)
                    tab.context.close()
                say("G7", f"{page} usable in Chromium, cold", times, "s")
            browser.close()


def g8():
    from confluent_kafka import Producer

    with start() as broker:
        Http(broker.http).ask("POST", "/v1/topics", {"name": "ticks"})
        latencies, shares = [], []
        end = time.time() + 15

        def write():
            time.sleep(4)
            producer = Producer({"bootstrap.servers": broker.address, "linger.ms": 0})
            before, began = cpu(broker.process.pid, "rapidmq-gateway"), time.time()
            while time.time() < end:
                producer.produce("ticks", f"{time.time():.7f}" + "x" * 80)
                producer.poll(0)
                time.sleep(0.0009)
            producer.flush()
            shares.append((cpu(broker.process.pid, "rapidmq-gateway") - before) / (time.time() - began))

        writer = threading.Thread(target=write)
        writer.start()
        # Most of them are cheap: what is measured is the broker, not a thousand clients in Python.
        command = ["nice", "wrk", "-t1", "-c990", "-d14s", "-H", "Accept: text/event-stream", f"http://{broker.http}/v1/topics/ticks/records?from=end&max=1000"]
        crowd = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        asyncio.run(follow(broker.http, "ticks", 10, end, latencies))
        crowd.wait()
        writer.join()
        latencies.sort()
        print(f"G8   1,000 followers: p50 {latencies[len(latencies) // 2] * 1e3:.0f} ms, p99 {latencies[len(latencies) * 99 // 100] * 1e3:.0f} ms, gateway {shares[0]:.2f} cores", flush=True)


def g9():
    with start(("--set", "http.search-rate=0")) as broker:
        port = Http(broker.http)
        records = {"records": [{"value": {"id": one, "side": "buy", "account": {"desk": "cash-eq"}, "text": "x" * 900}} for one in range(1000)]}
        for _ in range(200):
            assert port.ask("POST", "/v1/topics/json/records", records, JSON)[0] == 200
        for what, text in (("text", "nowhere"), ("field", "value.side=sell")):
            rates = []
            for _ in range(ROUNDS):
                began = time.monotonic()
                found = port.get(f"/v1/topics/json/search?from=start&filter={text}")
                rates.append(found["scanned_bytes"] / 1e6 / (time.monotonic() - began))
            say("G9", f"search for a {what}", rates, "MB/s")


def g10():
    with start() as broker:
        port = Http(broker.http)
        port.ask("POST", "/v1/topics", {"name": "rest", "partitions": 8})
        script = pathlib.Path(broker.folder.name) / "post.lua"
        script.write_text('wrk.method = "POST"\nwrk.body = string.rep("x", 1024)\n')
        rates = []
        for _ in range(5):
            command = ["wrk", "-t1", "-c64", "-d4s", "-s", str(script), f"http://{broker.http}/v1/topics/rest/records"]
            said = subprocess.run(command, capture_output=True, text=True, check=True).stdout
            assert "Non-2xx" not in said, said
            rates.append(float(said.split("Requests/sec:")[1].split()[0]))
        say("G10", "durable records of 1 KiB over 64 connections", rates, "/s")
        lines = ('{"value":"' + "x" * 100 + '"}\n') * 200_000
        rates = []
        for _ in range(5):
            began = time.monotonic()
            status, _ = port.ask("POST", "/v1/topics/rest/records", lines, {"Content-Type": "application/x-ndjson"})
            assert status == 200
            rates.append(200_000 / (time.monotonic() - began))
        say("G10", "durable records of 100 B as lines", rates, "/s")


def g11():
    with start() as broker:
        port = Http(broker.http)
        written = []
        for number in range(40):
            written.append(time.time())
            port.ask("POST", "/v1/topics/steps/records", str(number))
            time.sleep(0.1)
        errors = []
        for offset in range(0, 40, 4):
            assert port.ask("POST", "/v1/groups/late/offsets", {"offsets": {"steps/0": offset}})[0] == 200
            seconds = port.get("/v1/groups/late")["lag_seconds"]
            errors.append(abs(seconds - (time.time() - written[offset])))
        say("G11", "lag in seconds against the truth", errors, "s")


ALL = {"G1": g1, "G2": g2, "G3": g3, "G5": g5, "G6": g6_g7, "G8": g8, "G9": g9, "G10": g10, "G11": g11}

if __name__ == "__main__":
    for name in sys.argv[1:] or ALL:
        ALL[name]()
