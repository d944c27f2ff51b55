"""`scripts/cluster` does what the README says."""

import os
import signal
import subprocess

import pytest
from broker import ROOT, binary
from network import Network


def test_the_script_kills_a_leader_loses_nothing_and_cleans_up_after_ctrl_c(tmp_path):
    environment = os.environ | {"TEST_BIN": binary(), "TMPDIR": str(tmp_path)}
    with Network() as network:
        # A test run in the background inherits an ignored SIGINT, which a shell cannot trap.
        command = network.inside("env", "--default-signal=INT", ROOT / "scripts/cluster", 3)
        script = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True)
        shown = ""
        while "Ctrl-C" not in shown and (line := script.stdout.readline()):
            shown += line
        os.killpg(script.pid, signal.SIGINT)
        assert script.wait(60) == 0, shown
    assert "lost: 0\n" in shown
    assert not list(tmp_path.iterdir())
    with pytest.raises(ProcessLookupError):
        os.killpg(script.pid, 0)
