"""Runs the tools that `setup` installs."""

import os
import subprocess
import tempfile
from pathlib import Path

from broker import ROOT, binary

TOOLS = ROOT / "target/deploy-tools"
CHART = ROOT / "deploy/helm/rapidmq"
# The binary of a release has a longer name than the documents use.
PROGRAM = tempfile.TemporaryDirectory()
Path(PROGRAM.name, "rapidmq").symlink_to(Path(binary()).resolve())


def environment(home):
    """No variable of the caller passes, so no test can reach the caller's cluster or cloud."""
    folders = [TOOLS / "bin", TOOLS / "python/bin", PROGRAM.name, os.environ["PATH"]]
    return {"HOME": str(home), "PATH": ":".join(map(str, folders))}


def tool(home, *command, fails=False, input=""):
    """The output of a command, or its errors if it must fail."""
    done = subprocess.run(list(map(str, command)), cwd=home, env=environment(home), input=input, capture_output=True, text=True, timeout=900)
    assert (done.returncode != 0) == fails, f"{command}\n{done.stdout[-4000:]}\n{done.stderr}"
    return done.stderr if fails else done.stdout
