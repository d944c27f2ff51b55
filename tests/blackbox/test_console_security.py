"""The console of a broker with logins, in a real browser."""

import pytest
from confluent_kafka import Consumer
from playwright.sync_api import expect

from https import PASSWORD, Https, basic, bearer, secured
from test_console import HOSTILE, PLAIN, check_accessible, chromium, settle, watched_page  # noqa: F401

TABS = ["users", "roles", "acls", "why&user=billing&operation=READ&resource=topic:orders.cards", "tokens", "audit"]


@pytest.fixture(scope="module")
def admin(tmp_path_factory):
    with secured(tmp_path_factory.mktemp("console"), "--set", "console.name=trading-fra") as admin:
        for name in ("orders", "orders.cards", "fills", "payroll"):
            admin.do("POST", f"/v1/topics/{name}/records", '{"px":101.5}')
        admin.user("jürgen", "admin")
        admin.user("ingest", "producer")
        admin.user("mei", "operator", "auditor")
        admin.do("POST", "/v1/tokens", {"user": "ingest", "roles": ["producer"]})
        billing = admin.user("billing", "ALLOW READ topic:orders*", "DENY READ topic:orders.cards", "ALLOW READ group:billing")
        billing.problem("GET", "/v1/topics/orders.cards/records")
        admin.audited(principal="User:billing", result="denied")
        yield admin


@pytest.fixture
def tab(chromium, admin):  # noqa: F811
    """A page may be told to log in, but it never asks for something that is forbidden."""
    with watched_page(chromium, f"https://{admin.address}", expected="status of 401") as page:
        yield page


def submit(tab, user, password=PASSWORD):
    tab.get_by_label("User").fill(user)
    tab.get_by_label("Password").fill(password)
    press(tab, "Log in")


def log_in(tab, user, path="/"):
    tab.goto(path)
    submit(tab, user)
    tab.wait_for_selector("nav.side")


def press(place, name):
    place.get_by_role("button", name=name, exact=True).click()


def test_a_login_leads_to_the_page_that_was_asked_for_and_a_logout_ends_it(tab):
    tab.goto("/?lang=xx")
    settle(tab)
    assert tab.evaluate(PLAIN) == []
    tab.goto("/topics/orders")
    settle(tab)
    check_accessible(tab, "login")
    submit(tab, "jürgen", "wrong")
    expect(tab.get_by_role("alert")).to_have_text("The user name or the password is wrong.")
    submit(tab, "jürgen")
    expect(tab.get_by_role("cell", name='{"px":101.5}')).to_be_visible()
    assert tab.evaluate("document.cookie + JSON.stringify([localStorage, sessionStorage])") == "[{},{}]"
    press(tab, "jürgen")
    check_accessible(tab, "account")
    press(tab, "Log out")
    tab.wait_for_selector(".login")
    assert tab.context.cookies() == []


def test_a_browser_that_drops_cookies_is_told_so(tab):
    tab.route("**/v1/session", lambda route: route.fulfill(status=204))
    tab.goto("/")
    submit(tab, "mei")
    expect(tab.get_by_role("alert")).to_contain_text("Allow cookies")


def test_a_token_logs_in_and_its_revocation_brings_the_login_page_back(tab, admin):
    token = admin.do("POST", "/v1/tokens", {"user": "mei"})
    tab.goto("/topics")
    press(tab, "Use a token")
    tab.get_by_label("Token").fill(token["token"])
    press(tab, "Log in")
    tab.get_by_text("payroll").wait_for()
    admin.do("DELETE", f"/v1/tokens/{token['id']}")
    tab.keyboard.press("/")
    tab.get_by_text("Your session has ended.").wait_for()
    assert "payroll" not in tab.content()


def test_every_tab_of_security_is_accessible_and_translated(tab):
    log_in(tab, "jürgen")
    for name in TABS:
        for language in ("en", "xx"):
            tab.goto(f"/security?tab={name}&lang={language}")
            tab.wait_for_selector("td .strong, .effect")
            if language == "en":
                check_accessible(tab, f"security-{name.split('&')[0]}")
        assert tab.evaluate(PLAIN) == []


def test_a_user_with_few_rights_is_offered_only_what_works(tab, admin):
    log_in(tab, "billing")
    pages = tab.locator("nav.side a")
    expect(pages).to_have_text(["Overview", "Topics", "Groups", "Schemas", "Queues", "Dead letters", "Events", "Security", "API"])
    for page in pages.all():
        page.click()
        settle(tab)
        assert "payroll" not in tab.content()
    tab.goto("/topics/orders")
    expect(tab.get_by_role("cell", name='{"px":101.5}')).to_be_visible()
    expect(tab.get_by_role("button", name="Delete…")).to_have_count(0)
    for path, right in (("/cores", "DESCRIBE cluster"), ("/topics/orders.cards", "READ topic")):
        tab.goto(path)
        tab.get_by_text(f"This needs the right {right}.").wait_for()
    check_accessible(tab, "few-rights")


def test_a_user_gets_a_role_an_entry_and_a_token_and_loses_them(tab, admin):
    def fill(opener, action, *values):
        press(tab, opener)
        for field, value in zip(tab.locator("dialog input").all(), values):
            field.fill(value)
        check_accessible(tab)
        press(tab, action)
        tab.wait_for_selector("dialog", state="detached")

    def go(name):
        tab.locator(".tabs").get_by_role("link", name=name).click()
        expect(tab.locator(".tabs [aria-current]")).to_have_text(name)

    log_in(tab, "jürgen", "/security")
    fill("New user…", "Save", "ada")
    ada = Https(admin.broker, basic("ada", tab.locator(".once code").inner_text()))
    go("Roles")
    fill("Grant a role…", "Save", "ada", "wages")
    go("ACLs")
    fill("New entry…", "Create", "Role:wages", "*", "pay*")
    go("Tokens")
    fill("New token…", "Create", "ada")
    for client in (ada, Https(admin.broker, bearer(tab.locator(".once code").inner_text()))):
        assert [topic["name"] for topic in client.get("/v1/topics")["items"]] == ["payroll"]
    for name, text, button in (("Tokens", "ada", "Remove…"), ("ACLs", "wages", "Remove…"), ("Roles", "ada", "Remove ada"), ("Users", "ada", "Remove…")):
        go(name)
        press(tab.get_by_role("row").filter(has_text=text), button)
        press(tab, "Remove")
        tab.wait_for_selector("dialog", state="detached")
        assert text not in str(admin.get(f"/v1/{name.lower()}?q={text}")["items"])
    assert ada.problem("GET", "/v1/me") == "RMQ-6011"


def test_stored_script_in_the_name_of_a_client_or_user_stays_text(tab, admin):
    user = admin.user(HOSTILE, "admin", "ALLOW READ topic:orders")
    user.do("POST", "/v1/tokens", {})
    user.do("POST", "/v1/topics", {"name": "by-script"})
    consumer = Consumer({"bootstrap.servers": admin.broker.address, "security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-256",
                         "ssl.ca.location": str(admin.broker.certificates / "authority.pem"), "sasl.username": "billing",
                         "sasl.password": PASSWORD, "group.id": "billing", "client.id": HOSTILE, "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    assert consumer.poll(30).value() == b'{"px":101.5}'
    admin.audited(principal=f"User:{HOSTILE}")
    log_in(tab, HOSTILE)
    for path in ("/groups/billing", "/events", *(f"/security?tab={name}" for name in TABS if "&" not in name)):
        tab.goto(path)
        tab.locator("main").get_by_text(HOSTILE).first.wait_for()
        assert tab.locator("img").count() == 0
    consumer.close()
