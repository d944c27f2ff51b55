"""Records the golden responses from a real Apache Kafka: python tests/wire/record.py [SECTION...]."""

import json
import pathlib
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "blackbox"))

import scram  # noqa: E402
from apache import Apache  # noqa: E402
from probe import GUARDED, SECTIONS, deviations, golden, transcribe  # noqa: E402

# Kafka would otherwise compute assignments later and in the background, and the responses would depend on timing.
SETTINGS = {f"group.{kind}.{key}": value for kind in ("consumer", "share")
            for key, value in (("assignment.interval.ms", 0), ("assignor.offload.enable", "false"))}


def record(section, address):
    """Writes a section's file, one step a line. A second run must give the same responses; returns where it does not."""
    log_in = scram.log_in if section in GUARDED else None
    steps = transcribe(section, address, log_in)
    lines = (f"{json.dumps(label)}: {json.dumps(response, separators=(',', ':'))}" for label, response in steps.items())
    golden(section).write_text("{\n" + ",\n".join(lines) + "\n}\n")
    print(f"{section}: {len(steps)} responses")
    return deviations(section, transcribe(section, address, log_in))


def main():
    wanted, unstable = set(sys.argv[1:] or SECTIONS), []
    if wanted - set(SECTIONS):
        sys.exit(f"the sections are {', '.join(SECTIONS)}")
    for sections, admin in ((wanted - GUARDED, None), (wanted & GUARDED, "secret")):
        if sections:
            with tempfile.TemporaryDirectory() as home, Apache(home, SETTINGS, admin) as kafka:
                unstable += [line for section in sorted(sections) for line in record(section, kafka.address)]
    if unstable:
        sys.exit("Kafka answered these steps differently the second time. Make the probe wait for what it needs:\n" + "\n".join(unstable))


if __name__ == "__main__":
    main()
