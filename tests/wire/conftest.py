"""The probes start the broker as the black-box tests do."""

import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "blackbox"))
