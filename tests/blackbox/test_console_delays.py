"""The console's list of delayed records, in a real browser."""

from playwright.sync_api import expect

from test_console import HOSTILE, check_accessible, chromium, settle, watched_page  # noqa: F401
from test_delays import JSON, create
from test_http_api import Http


def test_a_waiting_record_is_shown_and_withdrawn(broker, chromium):  # noqa: F811
    port = Http(broker.http)
    create(broker, "reminders", partitions=2)
    wanted = [("u-17", "call Bob", "rmq-delay", "25h"), ("u-4", HOSTILE, "rmq-delay", "3d"), ("report", "send it", "rmq-schedule", "@every 2d")]
    records = [{"partition": 1, "key": key, "value": value, "headers": [{"name": name, "value": text}]} for key, value, name, text in wanted]
    assert port.ask("POST", "/v1/topics/reminders/records", {"records": records}, JSON)[0] == 200
    with watched_page(chromium, f"http://{broker.http}") as page:
        page.goto("/topics/reminders?tab=delayed")
        settle(page)
        expect(page.locator("tbody tr")).to_contain_text(["call Bob", "@every 2d", HOSTILE])
        check_accessible(page, "delayed")
        page.get_by_role("button", name="Withdraw…").first.click()
        page.get_by_role("dialog").get_by_role("button", name="Withdraw", exact=True).click()
        expect(page.locator("tbody tr")).to_have_count(2)
    assert [one["key"] for one in port.get("/v1/delayed/reminders")["items"]] == ["report", "u-4"]
