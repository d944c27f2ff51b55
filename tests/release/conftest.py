"""The release under test, its predecessor, and machines to install them on. docs/releasing.md#tests names the variables."""

import os
import sys
from pathlib import Path

import pytest

sys.path.append(str(Path(__file__).parents[1] / "blackbox"))

from broker import ROOT
from machine import TOOLS, Machine, only, run


@pytest.fixture(scope="session")
def release():
    return Path(os.environ.get("TEST_RELEASE", ROOT / "target/test-packages")).resolve(strict=True)


@pytest.fixture(scope="session")
def program(release):
    return only(release, "rapidmq-*-x86_64-linux")


@pytest.fixture(scope="session")
def previous(program, tmp_path_factory):
    if "TEST_PREVIOUS" in os.environ:
        return Path(os.environ["TEST_PREVIOUS"]).resolve(strict=True)
    folder = tmp_path_factory.mktemp("previous")
    run(ROOT / "scripts/release", "--binary", program, "--key", TOOLS / "test.key", "--revision", 0, "--output", folder)
    return folder


@pytest.fixture
def machine(release, previous, tmp_path_factory):
    with Machine(tmp_path_factory.mktemp("machine"), release=release, previous=previous) as booted:
        yield booted
