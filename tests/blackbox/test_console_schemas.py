"""The console's page of schemas, in a real browser."""

import json

import pytest
from playwright.sync_api import expect

from broker import Broker
from test_console import PLAIN, check_accessible, chromium, settle, watched_page  # noqa: F401
from test_http_api import Http
from test_schemas import MONEY, ORDER, record, register

PAGE = "/registry?subject=orders-value"
NOTE = {"name": "note", "type": ["null", "string"], "default": None}


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    with Broker(tmp_path_factory.mktemp("console") / "data", flags=("--set", "console.name=trading-fra", "--set", "console.colour=blue")) as running:
        yield running


@pytest.fixture(scope="module")
def port(broker):
    port = Http(broker.http)
    register(port, "money.proto", {"schemaType": "PROTOBUF", "schema": MONEY})
    register(port, "baskets-value", {"schemaType": "PROTOBUF", "schema": ORDER, "references": [{"name": "money.proto", "subject": "money.proto", "version": 1}]})
    register(port, "ticks-value", {"schemaType": "JSON", "schema": json.dumps({"type": "object", "required": ["px"]})})
    register(port, "orders-key", {"schema": '"string"'})
    for schema in (record(), record(NOTE)):
        register(port, "orders-value", {"schema": schema})
    return port


@pytest.fixture
def tab(chromium, broker):
    # The browser logs a refused schema, and a last request for a version that was just deleted.
    with watched_page(chromium, f"http://{broker.http}", expected="status of 40") as page:
        yield page


def test_the_page_of_schemas_is_accessible_and_can_be_translated(tab, port):
    tab.goto(PAGE)
    expect(tab.locator("pre")).to_contain_text('"note"', timeout=30_000)
    settle(tab)
    check_accessible(tab, "schemas")
    tab.goto(f"{PAGE}&lang=xx")
    settle(tab)
    assert tab.evaluate(PLAIN) == []


def test_a_version_is_refused_then_allowed_then_deleted(tab, port):
    register(port, "desk-value", {"schema": '"long"'})
    tab.goto("/registry?subject=desk-value")
    tab.get_by_role("button", name="New version…").click()
    tab.get_by_role("textbox", name="Schema").fill('"string"')
    tab.get_by_role("button", name="Register", exact=True).click()
    expect(tab.get_by_text("long cannot be read as string")).to_be_visible(timeout=30_000)
    tab.get_by_role("button", name="Cancel").click()

    tab.get_by_role("button", name="Compatibility…").click()
    tab.get_by_role("dialog").get_by_role("combobox").select_option("NONE")
    tab.get_by_role("button", name="Apply").click()
    expect(tab.get_by_role("dialog")).to_have_count(0, timeout=30_000)
    tab.get_by_role("button", name="New version…").click()
    tab.get_by_role("textbox", name="Schema").fill('"string"')
    tab.get_by_role("button", name="Register", exact=True).click()
    expect(tab.get_by_role("dialog")).to_have_count(0, timeout=30_000)
    expect(tab.locator("pre")).to_have_text('"string"', timeout=30_000)

    tab.get_by_role("button", name="Delete…").click()
    tab.get_by_role("button", name="Delete", exact=True).click()
    expect(tab.locator("pre")).to_have_text('"long"', timeout=30_000)
    assert port.get("/subjects/desk-value/versions") == [1]
