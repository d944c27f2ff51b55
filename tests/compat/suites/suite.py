"""Shared code of the runners of the clients' own suites: sources, a broker in a network of its own, and the verdict."""

import contextlib
import fnmatch
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

HERE = pathlib.Path(__file__).parent
ROOT = HERE.parents[2]
sys.path += [str(ROOT / "tests/blackbox"), str(ROOT / "tests/wire")]

from broker import binary, wait_until  # noqa: E402,F401
from network import Network  # noqa: E402
from plain import Plain  # noqa: E402

OUT = ROOT / "target/compat/suites"
PASSED, FAILED, SKIPPED = "passed", "failed", "skipped"


def call(*command, **run):
    """Runs a step of the preparation; its output matters only if it fails."""
    done = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, **run)
    if done.returncode != 0:
        raise SystemExit(f"{' '.join(map(str, command))} ended with {done.returncode}:\n{done.stdout[-4000:]}")
    return done.stdout


def once(folder, make):
    """The folder that `make` fills, which happens once."""
    stamp = folder / "ready"
    if not stamp.exists():
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        make(folder)
        stamp.touch()
    return folder


class Bench:
    """A broker at 127.0.0.1:9092 that nobody else reaches, and programs beside it."""

    def __init__(self, name, settings):
        self.network = Network()
        self.home = OUT / "brokers" / name
        self.log = OUT / f"{name}.log"
        self.broker = None
        self.flags = [flag for key, value in settings.items() for flag in ("--set", f"{key}={value}")]

    def __enter__(self):
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir(parents=True)
        self.log.write_text("")
        self.network.__enter__()
        try:
            self.start()
        except BaseException as error:
            self.__exit__(type(error))
            raise
        return self

    def __exit__(self, kind, *_):
        try:
            if kind is None:
                self.broker.stop()
        finally:
            if self.broker:
                self.broker.__exit__(kind)
            self.network.__exit__()

    def start(self):
        """Starts the broker, the first time or after it was killed."""
        self.broker = Plain(self.home, "serve", "--set", "storage.ballast=0", *self.flags, network=self.network)
        self.broker.serves()

    def begin(self, *command, **popen):
        """Starts a program in this network; what it says goes to the log of the suite."""
        with open(self.log, "ab") as log:
            popen = {"stdout": log, "stderr": log, "start_new_session": True, **popen}
            return subprocess.Popen(self.network.inside(*command), **popen)

    def run(self, *command, check=False, **popen):
        """The same, to its end, which must be a good one if `check`; everything it said."""
        before = self.log.stat().st_size
        process = self.begin(*command, **popen)
        try:
            code = process.wait()
        finally:
            # Tests leave brokers and tools behind.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        said = self.log.read_bytes()[before:].decode(errors="replace")
        if check and code != 0:
            raise subprocess.CalledProcessError(code, command, said)
        return said


def each(tests, argument):
    """Runs functions as tests; what each did."""
    results = {}
    for name, test in tests.items():
        try:
            test(argument)
            results[name] = PASSED
        except (AssertionError, subprocess.SubprocessError) as error:
            print(f"{name}: {error}")
            results[name] = FAILED
    return results


def go_module(name, version):
    """A copy of a Go module that may be written to."""
    def copy(folder):
        found = json.loads(call("go", "mod", "download", "-json", f"{name}@{version}", cwd=OUT))
        shutil.copytree(found["Dir"], folder / "source")
        call("chmod", "-R", "u+w", folder)
    return once(OUT / f"{name.rsplit('/', 1)[1]}-{version}", copy) / "source"


def go_run(bench, tests, *flags, left_out=(), **switches):
    """Runs a program with Go tests; what each did."""
    # The names of a test and of its part are patterns of their own.
    skip = "|".join("/".join(f"^{name}$" for name in test.split("/")) for test in left_out)
    flags = ["-test.v", "-test.timeout=20m", *([f"-test.skip={skip}"] if skip else []), *flags]
    return go_results(bench.run(tests, *flags, cwd=tests.parent, env={**os.environ, **switches}))


def go_results(text):
    """The outcome of each test. One that began and did not end failed: the program broke off, or was too slow."""
    results = dict.fromkeys(re.findall(r"^=== RUN +(\S+)", text, re.M), FAILED)
    words = {"PASS": PASSED, "FAIL": FAILED, "SKIP": SKIPPED}
    results |= {test: words[word] for word, test in re.findall(r"^ *--- (PASS|FAIL|SKIP): (\S+)", text, re.M)}
    # A test with parts is as good as they are, unless it fails although none of them does.
    for test in sorted(results, reverse=True):
        parts = [results[part] for part in results if part.startswith(test + "/")]
        if parts and not (results[test] == FAILED and FAILED not in parts):
            del results[test]
    return results


class Excluded:
    """The tests of a suite that cannot pass, each with the reason; one that begins with `!` is not even begun."""

    def __init__(self, name):
        lines = (HERE / "excluded" / f"{name}.txt").read_text().splitlines()
        reasons = dict(line.split(maxsplit=1) for line in lines if line and not line.startswith("#"))
        self.reasons = {pattern: why for pattern, why in reasons.items() if not pattern.startswith("!")}
        self.left_out = [test[1:] for test in reasons if test.startswith("!")]

    def judge(self, name, results):
        """Prints what was not foreseen; how many passed, failed and are excluded."""
        count = {PASSED: 0, FAILED: 0, "excluded": len(self.left_out)}
        used = set()
        for test, result in sorted(results.items()):
            whole = test.split("/")[0]
            pattern = next((pattern for pattern in self.reasons if fnmatch.filter([test, whole], pattern)), None)
            used.add(pattern)
            if result == PASSED:
                count[PASSED] += 1
                if pattern:
                    print(f"{name}: {test} passes although it is excluded: {self.reasons[pattern]}")
            elif pattern:
                count["excluded"] += 1
            else:
                count[FAILED] += 1
                print(f"{name}: {test} {result}")
        for pattern in sorted(self.reasons.keys() - used):
            print(f"{name}: no test is called {pattern}, which is excluded")
        return count
