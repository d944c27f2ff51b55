"""Makes the modules of the other test folders importable."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parent / folder) for folder in ("cluster", "blackbox", "wire", "soak", "powercut", "damage")]
