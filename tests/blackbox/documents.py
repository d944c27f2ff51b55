"""The commands that README.md and docs/*.md tell people to type."""

import re
import shlex

from broker import ROOT

# Placeholders in documents, and their values in tests.
PLACEHOLDERS = {"DIR": "rapidmq-data", "DATA_DIR": "rapidmq-data", "TOPIC": "hello", "T": "hello", "GROUP": "billing", "ID": "payments",
                "...": "60000"}

# Words of HTTP that look like placeholders.
METHODS = ("POST", "PUT", "PATCH", "DELETE")

PROGRAMS = ("rapidmq", "target/release/rapidmq", "kcat", "curl")


def _texts(path):
    """The code spans of a page, which may go over the end of a line, and the lines of README's blocks."""
    page = path.read_text()
    blocks = re.findall(r"^```.*?\n(.*?)^```", page, re.MULTILINE | re.DOTALL) if path.parent == ROOT else []
    prose = re.sub(r"^ *```.*?^ *```|<!--.*?-->", "", page, flags=re.MULTILINE | re.DOTALL)
    indented = re.findall(r"(?m)^ {4}(\S.*)$", prose)
    spans = [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", prose)]
    return [line for block in blocks for line in block.splitlines()] + indented + spans


def _value(word):
    for placeholder, value in PLACEHOLDERS.items():
        word = re.sub(rf"(?<![\w.]){re.escape(placeholder)}(?![\w.])", value, word)
    assert word in METHODS or not re.fullmatch(r"[A-Z][A-Z_]*", word), f"what does {word} stand for? PLACEHOLDERS must know"
    return word


def commands():
    """Every command once, as (page, arguments); the first one names the program."""
    found = {}
    for path in [ROOT / "README.md", *sorted((ROOT / "docs").glob("*.md"))]:
        for text in _texts(path):
            # Alone it is the name of the program.
            if text.startswith(tuple(f"{program} " for program in PROGRAMS)):
                program, *words = shlex.split(text, comments=True)
                words = [program.rsplit("/")[-1], *map(_value, words)]
                found.setdefault(tuple(words), path.name)
    return [(page, list(words)) for words, page in found.items()]


def brief(words):
    """A measurement as it is written, but for its length."""
    words = list(words)
    lengths = {"--duration": "200ms", "--warmup": "100ms", "--rounds": "1"}
    for flag, value in lengths.items():
        if flag in words:
            words[words.index(flag) + 1] = value
        elif flag == "--duration" or (flag == "--warmup" and "consume" not in words):
            words += [flag, value]
    return words


if __name__ == "__main__":
    for page, words in commands():
        print(f"{page}: {shlex.join(words)}")
