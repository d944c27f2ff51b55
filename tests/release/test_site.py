"""The book as a reader gets it: built by scripts/book, and opened from the disk in Chromium."""

import html
import re
import subprocess
import urllib.parse

import pytest
from playwright.sync_api import sync_playwright

from broker import ROOT


@pytest.fixture(scope="module")
def site(program, tmp_path_factory):
    out = tmp_path_factory.mktemp("site")
    built = subprocess.run([ROOT / "scripts/book", "--binary", program, "--out", out], capture_output=True, text=True)
    # mdBook only warns of a placeholder such as <NAME> that it takes for HTML, and then hides it.
    assert built.returncode == 0 and "WARN" not in built.stderr, built.stderr
    return out / "book/html"


@pytest.fixture(scope="module")
def page():
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium", args=["--no-sandbox"])
        yield browser.new_page(viewport={"width": 1280, "height": 900})
        browser.close()


def test_every_link_leads_to_a_file_and_heading_and_nothing_is_loaded_from_elsewhere(site):
    pages = {path: path.read_text() for path in site.rglob("*.html")}
    assert len(pages) > len(list((ROOT / "docs").rglob("*.md")))
    for path, text in pages.items():
        for tag, link in re.findall(r'<(a|img|script|link)\b[^>]*? (?:href|src)="([^"]*)"', text):
            url = urllib.parse.urlsplit(html.unescape(link))
            if url.netloc:
                assert tag == "a", f"{path} loads {link}"
                continue
            target = (path.parent / url.path).resolve() if url.path else path
            assert target.is_file() and target.is_relative_to(site), f"{path} links to {link}"
            if url.fragment and target in pages:
                assert f'id="{url.fragment}"' in pages[target], f"{path} links to {link}"


def test_the_reference_has_every_command_that_has_a_manual_page(site, program, tmp_path):
    subprocess.run([program, "man", tmp_path], check=True, capture_output=True)
    headings = re.findall(r'<h\d id="(rapidmq[^"]*)"', (site / "commands.html").read_text())
    assert sorted(headings) == sorted(path.stem for path in tmp_path.glob("*.1"))


def test_no_flag_has_a_typographic_dash(site):
    assert re.findall(r"[\s>][–—][a-z]+", (site / "print.html").read_text()) == []


@pytest.mark.parametrize("words, result", [
    ("torn corrupt", "design/recovery.html"),
    ("storage.tail-memory", "configuration.html"),
    ("rapidmq_disk_free_bytes", "metrics.html"),
    ("RMQ-5001", "http.html"),
    ("--if-not-exists", "commands.html"),
])
def test_the_search_finds_terms_keys_metrics_codes_and_flags(site, page, words, result):
    page.goto(f"{site.as_uri()}/index.html?search={urllib.parse.quote(words)}")
    page.locator(f'#mdbook-searchresults a[href^="{result}"]').first.click()
    page.wait_for_url(re.compile(re.escape(result)))
