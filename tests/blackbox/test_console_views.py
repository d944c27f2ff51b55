"""A view in the console, in a real browser."""

from playwright.sync_api import expect

from test_console import check_accessible, chromium, settle, watched_page  # noqa: F401
from test_delays import create, send
from test_views import EU, FILTER, US, view


def test_a_view_is_marked_with_its_source_and_its_filter(broker, chromium):  # noqa: F811
    create(broker, "orders", {})
    send(broker.address, "orders", [("from Ohio", US), ("from Paris", EU)])
    view(broker, "orders.eu", "orders")
    with watched_page(chromium, f"http://{broker.http}") as page:
        page.goto("/topics")
        expect(page.locator("tbody tr").last).to_contain_text("view of orders")
        page.get_by_role("link", name="orders.eu").click()
        expect(page.get_by_text(FILTER)).to_be_visible()
        expect(page.get_by_text("from Paris")).to_be_visible()
        expect(page.get_by_text("from Ohio")).to_have_count(0)
        expect(page.get_by_role("button", name="Write a record…")).to_have_count(0)
        settle(page)
        check_accessible(page, "view")
