"""The console in a real browser: every page, what people do there, and what must never happen."""

import contextlib
import json
import os
import pathlib
import subprocess
import sys
import time

import pytest
from confluent_kafka import Consumer, Producer
from playwright.sync_api import expect, sync_playwright

from broker import ROOT, Broker, wait_until
from test_http_api import Http

PAGES = {
    "overview": "/",
    "latency": "/latency",
    "topics": "/topics",
    "messages": "/topics/orders",
    "record": "/topics/orders?record=0:1",
    "delayed-none": "/topics/orders?tab=delayed",
    "partitions": "/topics/orders?tab=partitions",
    "consumers": "/topics/orders?tab=consumers",
    "topic-configuration": "/topics/orders?tab=configuration",
    "groups": "/groups",
    "group": "/groups/billing",
    "cores": "/cores",
    "alerts": "/alerts",
    "alert-rules": "/alerts?tab=rules",
    "alert-sinks": "/alerts?tab=sinks",
    "doctor": "/doctor",
    "bench": "/bench",
    "bench-scale": "/bench?tab=scale",
    "bench-report": "/bench?tab=report&price=250",
    "events": "/events",
    "configuration": "/configuration",
    "api": "/api?operation=moveOffsets",
}
# Where pictures go, for docs/console; nowhere without it.
PICTURES = os.environ.get("CONSOLE_PICTURES")
HOSTILE = "<img src=x onerror=alert(1)>{{7*7}}"

# The default of 5 s is no longer than some pages take between two requests.
expect.set_options(timeout=30_000)


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    flags = ("--set", "console.name=trading-fra", "--set", "console.production=true", "--set", "console.colour=blue")
    with Broker(tmp_path_factory.mktemp("console") / "data", flags=flags) as running:
        yield running


@pytest.fixture(scope="module")
def port(broker):
    """Topics, records and groups to look at."""
    port = Http(broker.http)
    for name, partitions in (("orders", 3), ("fills", 1)):
        assert port.ask("POST", "/v1/topics", {"name": name, "partitions": partitions})[0] == 201
    producer = Producer({"bootstrap.servers": broker.address, "compression.type": "lz4"})
    for number in range(600):
        value = {"px": number / 2, "side": "buy" if number % 2 else "sell", "id": 12345678901234567000 + number}
        headers = [("region", "eu"), ("note", HOSTILE)]
        producer.produce("orders", json.dumps(value), key=HOSTILE if number == 599 else f"u-{number % 9}", headers=headers)
    producer.flush()
    for group in ("billing", HOSTILE):
        consumer = Consumer({"bootstrap.servers": broker.address, "group.id": group, "auto.offset.reset": "earliest"})
        consumer.subscribe(["orders"])
        assert consumer.consume(200, 30)
        consumer.commit(asynchronous=False)
        consumer.close()
    if not PICTURES:
        yield port
        return
    traffic = subprocess.Popen([sys.executable, ROOT / "tests/blackbox/traffic.py", broker.address, "900"])
    # Charts need history and a viewer.
    for _ in range(75):
        port.get("/v1/topics")
        time.sleep(2)
    yield port
    traffic.kill()
    traffic.wait()


@pytest.fixture(scope="module")
def measured(port):
    """Something to see in Bench."""
    loads = {"patterns": ["steady"], "record_bytes": [100], "connections": [1, 2], "seconds": 1}
    if PICTURES:
        loads |= {"patterns": ["steady", "pipeline", "batches", "delivery", "fan-out"], "record_bytes": [100, 1024, 10240], "connections": [1, 4, 16]}
    number = port.ask("POST", "/v1/benchmarks", loads)[1]["id"]
    wait_until("measured", lambda: port.get(f"/v1/benchmarks/{number}")["state"] == "done", 200)


def picture(page, name):
    """Keeps what the page shows, in as few colours as it needs."""
    if PICTURES:
        from PIL import Image

        path = pathlib.Path(PICTURES) / f"{name}.png"
        page.screenshot(path=path)
        Image.open(path).convert("RGB").quantize(256, dither=Image.Dither.NONE).save(path, optimize=True)


@pytest.fixture(scope="module")
def chromium():
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
        yield browser
        browser.close()


@contextlib.contextmanager
def watched_page(chromium, url, expected=None):
    """A page that reports whatever it should not do."""
    context = chromium.new_context(viewport={"width": 1360, "height": 850}, base_url=url, ignore_https_errors=True)
    page = context.new_page()
    page.wrong = []
    page.on("pageerror", lambda error: page.wrong.append(f"error: {error}"))
    page.on("console", lambda line: page.wrong.append(line.text) if line.type == "error" else None)
    page.on("dialog", lambda dialog: page.wrong.append(f"dialog: {dialog.message}") or dialog.dismiss())
    page.on("request", lambda request: page.wrong.append(request.url) if url not in request.url else None)
    yield page
    context.close()
    assert not [line for line in page.wrong if not expected or expected not in line]


@pytest.fixture
def tab(chromium, broker):
    with watched_page(chromium, f"http://{broker.http}") as page:
        yield page


def settle(page):
    """Waits until the page shows what it asked for."""
    page.wait_for_selector("main h1, main h2", state="attached")
    wait_until("no skeletons", lambda: page.locator(".skel").count() == 0)


@pytest.mark.parametrize("name", PAGES)
def test_a_page_opens_by_its_address_and_anybody_can_use_it(tab, port, name, request):
    if name.startswith("bench"):
        request.getfixturevalue("measured")
    tab.goto(PAGES[name])
    settle(tab)
    check_accessible(tab, name)


def check_accessible(tab, name=None):
    """Runs axe in both themes, and takes a picture if it has a name."""
    # As the developer tools do: the page itself would let no script in.
    tab.evaluate((ROOT / "console/node_modules/axe-core/axe.min.js").read_text())
    for theme in ("light", "dark"):
        tab.evaluate(f"document.documentElement.dataset.theme = '{theme}'")
        found = tab.evaluate("axe.run(document, {runOnly: ['wcag2a', 'wcag2aa', 'wcag21aa', 'wcag22aa', 'best-practice']})")
        said = [f"{one['id']}: {one['nodes'][0]['html'][:200]} {one['nodes'][0]['failureSummary'][:300]}" for one in found["violations"]]
        assert not said, f"{theme}:\n" + "\n".join(said)
        if name and theme == "light" or name in ("overview", "latency"):
            picture(tab, f"{name}-{theme}")


PLAIN = """() => {
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
  const plain = []
  while (walker.nextNode()) {
    const node = walker.currentNode, parent = node.parentElement
    const text = node.textContent.replace(/\\b(KiB|MiB|GiB|TiB|min)\\b/g, '')
    if (parent.closest('script, style, noscript, [translate=no], code, kbd') || !/[aeiou]/i.test(text)) continue
    plain.push(node.textContent.trim())
  }
  return plain
}"""


@pytest.mark.parametrize("name", PAGES)
def test_every_word_of_a_page_can_be_translated(tab, port, measured, name):
    path = PAGES[name]
    tab.goto(f"{path}{'&' if '?' in path else '?'}lang=xx")
    settle(tab)
    assert tab.evaluate(PLAIN) == []


def test_the_first_start_shows_how_to_write_a_record_and_writes_one(chromium, tmp_path):
    with Broker(tmp_path / "data") as fresh:
        page = chromium.new_page(base_url=f"http://{fresh.http}")
        page.goto("/")
        expect(page.get_by_text(f"rapidmq consume hello -o start -n 1 -b {fresh.address}")).to_be_visible()
        page.get_by_role("button", name="Write a test record").click()
        expect(page.get_by_role("heading", name="hello")).to_be_visible()
        expect(page.get_by_role("cell", name='{"px":101.5}')).to_be_visible()
        page.close()


def test_a_topic_is_made_written_searched_followed_changed_and_deleted(tab, port):
    tab.goto("/topics")
    tab.get_by_role("button", name="New topic…").click()
    tab.get_by_label("Name").fill("desk")
    expect(tab.get_by_text("rapidmq topic create desk --partitions 1")).to_be_visible()
    tab.get_by_role("button", name="Create").click()
    expect(tab.get_by_role("heading", name="desk")).to_be_visible()

    def write(value):
        tab.get_by_role("button", name="Write a record…").click()
        tab.get_by_label("Value", exact=True).fill(value)
        tab.get_by_role("button", name="Write", exact=True).click()
        expect(tab.get_by_role("dialog")).to_have_count(0)

    # A number that no browser can hold.
    write('{"id":12345678901234567890,"px":1.10}')
    expect(tab.get_by_role("cell", name='{"id":12345678901234567890,"px":1.10}')).to_be_visible()
    tab.get_by_role("button", name="Follow").click()
    write("as it comes")
    expect(tab.get_by_role("cell", name="as it comes")).to_be_visible()
    tab.get_by_role("button", name="Follow").click()
    tab.get_by_label("Filter").fill("value.px>1")
    tab.get_by_role("button", name="Search", exact=True).click()
    expect(tab.get_by_text("1 found.")).to_be_visible()

    tab.get_by_role("link", name="Configuration").last.click()
    tab.get_by_role("button", name="Change retention.ms").click()
    tab.get_by_role("textbox", name="Value").fill("soon")
    expect(tab.get_by_text("RMQ-2006")).to_be_visible()
    tab.get_by_role("textbox", name="Value").fill("3600000")
    expect(tab.get_by_role("cell", name="takes effect at once")).to_be_visible()
    tab.get_by_role("button", name="Apply").click()
    retention = lambda: {one["name"]: one["value"] for one in port.get("/v1/topics/desk/configs")["items"]}["retention.ms"]
    wait_until("changed", lambda: retention() == "3600000")
    tab.get_by_role("button", name="Undo").click()
    wait_until("taken back", lambda: retention() == "604800000")

    tab.get_by_role("button", name="Delete…").click()
    delete = tab.get_by_role("button", name="Delete", exact=True)
    expect(tab.get_by_text("deletes 2 records in 1 partitions for good")).to_be_visible()
    expect(delete).to_be_disabled()
    tab.get_by_label("This is production.").fill("desk")
    delete.click()
    expect(tab.get_by_role("heading", name="Topics")).to_be_visible()
    assert port.problem("GET", "/v1/topics/desk") == "RMQ-2003"
    # The page of a topic that is gone asked for it until it was left.
    tab.wrong = [line for line in tab.wrong if "404" not in line and "400" not in line]


def test_a_group_is_moved_with_its_effect_in_words_and_back(tab, port):
    committed = lambda: sum(one["committed"] for one in port.get("/v1/groups/billing")["partitions"])
    before = committed()
    tab.goto("/groups")
    tab.get_by_role("link", name="billing").click()
    tab.get_by_role("button", name="Move offsets…").click()
    tab.get_by_text("Start", exact=True).click()
    expect(tab.get_by_text(f"Reads {before} records again")).to_be_visible()
    expect(tab.get_by_text("rapidmq group reset-offsets billing --to start")).to_be_visible()
    picture(tab, "move-offsets-light")
    tab.get_by_role("button", name="Move offsets", exact=True).click()
    wait_until("moved", lambda: committed() == 0)
    tab.get_by_role("button", name="Undo").click()
    wait_until("back", lambda: committed() == before)


def test_a_group_that_never_committed_is_moved_in_a_topic_that_one_names(tab, broker, port):
    consumer = Consumer({"bootstrap.servers": broker.address, "group.id": "never", "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe(["orders"])
    assert consumer.poll(30)
    consumer.close()
    wait_until("the group is empty", lambda: port.get("/v1/groups/never")["state"] == "Empty")
    tab.goto("/groups/never")
    tab.get_by_role("button", name="Move offsets…").click()
    tab.get_by_role("dialog").get_by_label("Topic", exact=True).fill("orders")
    tab.get_by_role("button", name="Move offsets", exact=True).click()
    wait_until("moved", lambda: len(port.get("/v1/groups/never")["partitions"]) == 3)


def test_the_address_of_an_old_record_opens_it(tab, port):
    for number in range(120):
        assert port.ask("POST", "/v1/topics/fills/records", f"fill {number}")[0] == 200
    tab.goto("/topics/fills?record=0:3")
    expect(tab.get_by_label("Record", exact=True).get_by_text("fill 3", exact=True)).to_be_visible()


def test_a_record_of_megabytes_can_be_looked_at(tab, port):
    big = json.dumps({"rows": [{"id": number, "text": "x" * 40} for number in range(60_000)]})
    assert port.ask("POST", "/v1/topics", {"name": "very-long", "configs": {"max.message.bytes": 8_000_000}})[0] == 201
    assert port.ask("POST", "/v1/topics/very-long/records", big)[0] == 200
    tab.goto("/topics/very-long?record=0:0")
    panel = tab.get_by_label("Record", exact=True)
    expect(panel.get_by_text("MiB")).to_be_visible()
    expect(panel.get_by_text("Only the first 195 KiB")).to_be_visible()
    panel.get_by_text("Text", exact=True).click()
    expect(panel.get_by_text("Only the first 195 KiB")).to_have_count(0)
    panel.get_by_role("button", name="Close").click()
    expect(panel).to_have_count(0)


def test_the_keyboard_alone_leads_anywhere(tab, port):
    tab.goto("/")
    settle(tab)
    tab.keyboard.press("Control+k")
    tab.keyboard.type("bill")
    expect(tab.get_by_role("option", name="billing")).to_be_visible()
    tab.keyboard.press("Enter")
    expect(tab.get_by_role("heading", name="billing")).to_be_visible()
    tab.keyboard.press("g")
    tab.keyboard.press("t")
    expect(tab.get_by_role("heading", name="Topics")).to_be_visible()
    tab.get_by_role("link", name="fills").focus()
    tab.keyboard.press("j")
    tab.keyboard.press("Enter")
    expect(tab.get_by_role("heading", name="orders")).to_be_visible()


def test_names_and_values_of_clients_stay_text(tab, port):
    tab.goto("/groups")
    tab.get_by_role("link", name=HOSTILE).click()
    expect(tab.get_by_role("heading", name=HOSTILE)).to_be_visible()
    tab.goto("/topics/orders?filter=key:onerror")
    expect(tab.get_by_text("1 found.")).to_be_visible()
    tab.get_by_role("cell", name=HOSTILE).first.click()
    expect(tab.get_by_label("Record", exact=True).get_by_text(HOSTILE).first).to_be_visible()
    assert tab.locator("img").count() == 0


def test_a_page_from_before_an_upgrade_says_so(tab, port):
    tab.goto("/topics")
    settle(tab)
    newer = {**port.get("/v1/cluster"), "console": "newer"}
    tab.route("**/v1/cluster", lambda route: route.fulfill(json=newer))
    tab.get_by_role("button", name="Reload").click(timeout=20_000)
    tab.unroute("**/v1/cluster")
    settle(tab)


def test_a_broker_that_stops_leaves_old_values_grey_and_comes_back(chromium, tmp_path):
    with Broker(tmp_path / "data") as short:
        flags = ("--http-listen", short.http)
        Http(short.http).ask("POST", "/v1/topics/kept/records", "x")
        page = chromium.new_page(base_url=f"http://{short.http}")
        page.goto("/topics")
        expect(page.get_by_role("link", name="kept")).to_be_visible()
        short.stop()
        expect(page.get_by_text("Not heard from the broker since")).to_be_visible(timeout=20_000)
        expect(page.get_by_role("link", name="kept")).to_be_visible()
        short.flags += flags
        short.start()
        expect(page.get_by_text("Not heard from the broker since")).to_have_count(0, timeout=20_000)
        page.close()
