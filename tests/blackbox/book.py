"""Reads the code blocks of the pages under docs/ and runs the shell blocks. docs/design/style.md#pages has the rules."""

import dataclasses
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap

from broker import ROOT, binary
from documents import brief
from network import Network

DOCS = ROOT / "docs"

# `sh` is the only name for a shell block, so that no block escapes the tests as `bash` or `console`.
LANGUAGES = {"sh", "text", "toml", "yaml", "json", "ini", "properties", "hcl", "python", "java", "rust", "dockerfile"}

PAGE_SECONDS_MAX = 600

BLOCK = re.compile(
    r"^[ ]*<!--[ ]given:[ ](?P<given>.*?)-->"
    r"|^(?:[ ]*<!--[ ](?P<note>[^\n]*?)[ ]-->\n)?[ ]*```(?P<language>[^\n]*)\n(?P<text>.*?)^[ ]*```$",
    re.MULTILINE | re.DOTALL,
)

# Waits for the broker's message to systemd, or for its end. A reader waits for the banner.
AWAIT_BROKER = """
import os, select, sys
messages, broker = int(sys.argv[1]), os.pidfd_open(int(sys.argv[2]))
while broker not in select.select([messages, broker], [], [])[0]:
    if b"READY=1" in os.read(messages, 4096):
        sys.exit()
sys.exit("the broker ended before it served")
"""

# curl exits with 0 on an HTTP error. An example with -i shows such an error on purpose.
PRELUDE = """
set -Eeuo pipefail
trap 'echo "exit code $? from: $BASH_COMMAND" >&2' ERR
curl() { if [[ " $* " == *" -i "* ]]; then command curl -sS "$@"; else command curl -sS --fail-with-body "$@"; fi; }
"""


@dataclasses.dataclass
class Block:
    """A fenced block with the comment above it, or a hidden `given`."""

    line: int
    language: str
    note: str
    text: str

    @property
    def runs(self):
        return self.language == "sh" and self.note in ("", "fails")


def pages():
    """The text of every page, by its path from docs/."""
    outside = re.findall(r"\((\.\./.*\.md)\)", (DOCS / "SUMMARY.md").read_text())
    names = sorted(str(path.relative_to(DOCS)) for path in DOCS.rglob("*.md")) + outside
    return {name: (DOCS / name).read_text() for name in names}


def blocks(page):
    """The blocks of a page, in order."""
    return [
        Block(
            line=page.count("\n", 0, found.start()) + 1,
            language="sh" if found["given"] else found["language"],
            note=found["note"] or "",
            text=textwrap.dedent(found["given"] or found["text"]),
        )
        for found in BLOCK.finditer(page)
    ]


def faults(page):
    """The reasons why a command on this page could escape the tests."""
    found, before = [], None
    for block in blocks(page):
        if fault := _fault(block, before):
            found.append(f"line {block.line}: {fault}")
        before = block
    indented = re.findall(r"\n\n {4,}(\S.*)", BLOCK.sub("block", page))
    return found + [f"put this indented code into a fence: {line}" for line in indented]


def _fault(block, before):
    if block.language not in LANGUAGES:
        return f"name the language of the block: one of {', '.join(sorted(LANGUAGES))}"
    if re.search(r"(?m)^\$ ", block.text):
        return "put commands into an sh block, without a prompt"
    if test := re.fullmatch(r"tested by (\S+?)(?:::(\w+))?", block.note):
        path, name = ROOT / test[1], test[2]
        exists = path.is_file() and (not name or re.search(rf"\b(def|fn) {name}\(", path.read_text()))
        return None if exists else f"there is no such test: {block.note}"
    if block.note == "output":
        return None if before and before.runs else "output must follow a block that runs"
    if not re.fullmatch(r"|fails|file: \S+|not run: \S+( \S+){2,}", block.note):
        return f"`{block.note}` is none of `tested by FILE::TEST`, `not run: REASON`, `fails`, `output`, `file: NAME`"
    return None


def _commands(text, messages):
    """The commands as they are written, except that benchmarks are short and the start of a broker is awaited."""
    wait = shlex.join([sys.executable, "-c", AWAIT_BROKER, str(messages.fileno())])
    text = re.sub(
        r"(?m)^.*\brapidmq (?:serve|dev)\b(?:.*\\\n)*.*[^&]& *(?:#.*)?$",
        lambda start: f"export NOTIFY_SOCKET={shlex.quote(messages.getsockname())}\n{start[0]}\nunset NOTIFY_SOCKET\n{wait} $!",
        text,
    )
    return re.sub(r"(?m)^rapidmq bench [^|&>$\\\n]*$", lambda bench: shlex.join(brief(shlex.split(bench[0], comments=True))), text)


def _step(block, output, messages):
    if block.note.startswith("file: "):
        return f"printf %s {shlex.quote(block.text)} >{shlex.quote(block.note.removeprefix('file: '))}"
    if not block.runs:
        return ""
    commands = _commands(block.text, messages)
    if block.note == "fails":
        # `if` and `!` would switch `set -e` off inside the block.
        commands = f"set +e\n(set -e\n{commands}\n)\nexit_code=$?\nset -e\n[ $exit_code != 0 ]"
    return f"{{\n{commands}\n}} >>{shlex.quote(str(output))} 2>&1"


def _bash(script, folder, messages):
    """Runs the script in `folder`/home, ends every process that it left behind, and returns its exit code."""
    home, programs = folder / "home", folder / "bin"
    home.mkdir()
    programs.mkdir()
    (programs / "rapidmq").symlink_to(binary())
    (folder / "page.sh").write_text(script)
    environment = {name: value for name, value in os.environ.items() if not name.startswith(("RAPIDMQ_", "XDG_"))}
    environment |= {"HOME": str(home), "PATH": f"{programs}:{pathlib.Path(sys.executable).parent}:{os.environ['PATH']}"}
    with Network() as network:
        shell = subprocess.Popen(network.inside("bash", folder / "page.sh"), cwd=home, env=environment, stdin=subprocess.DEVNULL,
                                 pass_fds=[messages.fileno()], start_new_session=True)
        try:
            return shell.wait(PAGE_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            return f"none within {PAGE_SECONDS_MAX} s"
        finally:
            try:
                os.killpg(shell.pid, signal.SIGKILL)
            except ProcessLookupError:
                pass
            shell.wait()


def run(page, folder):
    """Runs the shell blocks of a page in one shell, and compares the output that the page shows."""
    found = blocks(page)
    outputs = [folder / f"line-{block.line}" for block in found]
    # The path of a socket has 107 bytes at most, which `folder` may exceed.
    with tempfile.TemporaryDirectory() as short, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as messages:
        messages.bind(f"{short}/notify")
        steps = [_step(block, output, messages) for block, output in zip(found, outputs)]
        code = _bash("\n".join([PRELUDE, *steps]), folder, messages)
    shown = [f"--- {output.name}\n{output.read_text(errors='replace')[-3000:]}" for output in outputs if output.exists()]
    assert code == 0, "\n".join([f"the last of these blocks failed, exit code {code}", *shown])
    for output, block in zip(outputs, found[1:]):
        if block.note == "output":
            actual = output.read_text(errors="replace")
            for line in block.text.splitlines():
                assert " ".join(line.split()) in " ".join(actual.split()), f"line {block.line}: `{line}` is not in\n{actual}"
    # A broker with default settings reserves gigabytes.
    shutil.rmtree(folder / "home", ignore_errors=True)
