"""The console's pages of queues and dead letters, in a real browser."""

import pytest
from playwright.sync_api import expect

from broker import Broker, wait_until
from test_console import HOSTILE, PLAIN, check_accessible, chromium, picture, settle, tab  # noqa: F401
from test_http_api import Http
from test_queue_doors import Queue, receipts, values, with_letters

PAGES = {
    "queues": ("/queues", "dlq.images"),
    "queue": ("/queues/orders/billing", "1 s, doubled up to 60 s"),
    "priorities": ("/queues/alarms/pagers", "Priority 2"),
    "dead-letters": ("/dead-letters", "not written yet: 1"),
    "dead-letter": ("/dead-letters/dlq.orders?letter=0@1", ": card declined"),
}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("console") / "data", flags=("--set", "console.name=trading-fra", "--set", "console.colour=blue")) as running:
        yield running


@pytest.fixture(scope="module")
def port(broker):
    """Queues in every state."""
    port = Http(broker.http)
    order = lambda number: {"key": f"u-{number % 97}", "value": {"order": 7100 + number, "sym": "SAP.DE", "px": 241.35, "qty": 25 * (number % 7 + 1)},
                            "headers": [{"name": "region", "value": "eu"}]}
    billing = Queue(port, "orders", "billing").create(*map(order, range(1500)), partitions=3, dead_letters="dlq.orders", backoff="1s", attempts=3)
    billing.settle(accept=receipts(billing.take_exactly(300)))
    for count, reason in ((4, "card declined"), (3, "unknown account"), (2, "tax service timed out")):
        billing.give_up(count, reason)
    billing.settle(release=receipts(billing.take_exactly(6)), after="1h")
    billing.take_exactly(40)
    Queue(port, "orders", "shipping").start("-20")
    mail = Queue(port, "mails", "senders").create("a", "b", "c", dead_letters="dlq.mails")
    mail.settle(accept=receipts(mail.take_exactly(2)))
    mail.give_up(1, "mailbox full")
    alarms = Queue(port, "alarms", "pagers")
    alarms.do("POST", "/v1/topics", {"name": "alarms", "configs": {"rapidmq.priority.levels": "3"}})
    alarms.write("disk", {"value": "fire", "headers": [{"name": "rmq-priority", "value": "2"}]})
    alarms.start("start")
    stuck = Queue(port, "images", "resizers").create("cat.png", "dog.png", dead_letters="dlq.images")
    stuck.do("DELETE", "/v1/topics/dlq.images")
    stuck.settle(reject=receipts(stuck.take_exactly(1)))
    wait_until("it is held up", lambda: stuck.state()["problems"])
    return port


@pytest.mark.parametrize("name", PAGES)
def test_a_page_of_queues_is_accessible_and_can_be_translated(tab, port, name):
    path, text = PAGES[name]
    tab.goto(path)
    expect(tab.get_by_text(text)).to_be_visible(timeout=30_000)
    check_accessible(tab, name)
    tab.goto(f"{path}{'&' if '?' in path else '?'}lang=xx")
    settle(tab)
    assert tab.evaluate(PLAIN) == []


def test_a_queue_gets_rules_is_moved_and_deleted(tab, port):
    queue = Queue(port, "desk").create("a", "b", "c")
    tab.goto("/queues")
    tab.get_by_role("link", name="desk / desk-workers").click()
    tab.get_by_role("button", name="Change…").click()
    tab.get_by_label("Back-off", exact=True).fill("2s")
    tab.get_by_label("Dead-letter topic").fill("dlq.desk")
    expect(tab.get_by_text("rapidmq queue set desk desk-workers --backoff 2s --dead-letters dlq.desk")).to_be_visible()
    expect(tab.get_by_role("cell", name="is created for dead letters")).to_be_visible(timeout=30_000)
    tab.get_by_role("button", name="Apply").click()
    expect(tab.get_by_text("2 s, doubled up to 60 s")).to_be_visible(timeout=30_000)

    tab.get_by_role("button", name="Move the start…").click()
    tab.get_by_role("radio", name="End").check()
    expect(tab.get_by_role("cell", name="skips 3 unfinished records")).to_be_visible(timeout=30_000)
    tab.get_by_role("button", name="Move the start", exact=True).click()
    wait_until("it has moved", lambda: queue.state()["unfinished"] == 0)

    tab.get_by_role("button", name="Delete…").click()
    tab.get_by_role("button", name="Delete", exact=True).click()
    expect(tab.get_by_role("heading", name="Queues")).to_be_visible(timeout=30_000)
    assert port.problem("GET", queue.path) == "RMQ-8002"
    # The page of a queue that is gone asked for it until it was left.
    tab.wrong = [line for line in tab.wrong if "404" not in line]


def test_one_dead_letter_is_replayed_and_the_others_are_purged(tab, port):
    queue = with_letters(port, "chores", "sweep", HOSTILE, "dust")
    tab.goto("/dead-letters")
    tab.get_by_role("link", name="dlq.chores").click()
    tab.get_by_role("cell", name=HOSTILE).click()
    tab.get_by_role("button", name="Replay…").click()
    expect(tab.get_by_text("Back into their queue: 1.")).to_be_visible(timeout=30_000)
    picture(tab, "replay-light")
    assert queue.take() == []
    tab.get_by_role("button", name="Replay", exact=True).click()
    assert values(queue.take_exactly(1)) == [HOSTILE]
    expect(tab.get_by_role("cell", name=HOSTILE)).to_have_count(0, timeout=30_000)
    tab.get_by_role("button", name="Purge all…").click()
    expect(tab.get_by_text("Closed without a replay: 2.")).to_be_visible(timeout=30_000)
    tab.get_by_role("button", name="Purge", exact=True).click()
    wait_until("none is open", lambda: queue.letters() == [])
    assert queue.take() == []
