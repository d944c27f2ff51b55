"""Every shell block under docs/ runs here, or names the test that runs it, or says why no test can."""

import pytest

import book

PAGES = book.pages()


def fence(text, note=None, language="sh"):
    return (f"<!-- {note} -->\n" if note else "") + f"```{language}\n{text}\n```\n\n"


@pytest.mark.parametrize("name", PAGES)
def test_no_block_of_a_page_escapes_the_tests(name):
    assert book.faults(PAGES[name]) == []


@pytest.mark.parametrize("name", [name for name, page in PAGES.items() if any(block.runs for block in book.blocks(page))])
def test_the_shell_blocks_of_a_page_run_in_order_in_an_empty_folder(tmp_path, name):
    book.run(PAGES[name], tmp_path)


@pytest.mark.parametrize("page", [
    fence("true", language="bash"),
    fence("true", language=""),
    fence("$ true", language="text"),
    fence("true", "tested by tests/absent.py"),
    fence("true", "tested by tests/blackbox/test_book.py::test_absent"),
    fence("true", "not run: later"),
    fence("true", "skip"),
    fence("42", "output", "text"),
    "Type this:\n\n    true\n",
])
def test_a_block_that_would_escape_is_found(page):
    assert len(book.faults(page)) == 1


@pytest.mark.parametrize("page", [
    fence("false\ntrue") + fence("true"),
    fence("false | cat"),
    "1. In a list:\n\n   ```sh\n   false\n   ```\n",
    fence("true", "fails"),
    fence("echo 42") + fence("echo 41") + fence("42", "output", "text"),
    fence("rapidmq serve --no-such-flag &"),
    fence("rapidmq dev &\ncurl localhost:9494/v1/nothing"),
])
def test_a_wrong_page_fails(tmp_path, page):
    with pytest.raises(AssertionError):
        book.run(page, tmp_path)


def test_blocks_share_their_files_and_variables(tmp_path):
    page = "<!-- given: name=a.txt -->\n" + fence("it's $1", "file: a.txt", "text") + fence("cat $name\nfalse\ntrue", "fails")
    book.run(page + fence("it's $1", "output", "text"), tmp_path)
