"""The verdict on a history can fail."""

import pytest
from workload import Journal

LINES = [b"acked 0 0 w:0", b"acked 0 1 w:3", b"read 0 0 w:0", b"read 0 1 w:3", b"committed 0 2"]
LOG = [(0, 0, b"w:0"), (0, 1, b"w:3...")]


def journal_of(lines):
    journal = Journal()
    for line in lines:
        journal.note(line)
    return journal


def test_a_sound_history_passes():
    journal_of(LINES).judge(LOG)


@pytest.mark.parametrize("lines, log, counted", [
    (LINES, LOG[:1], {"lost"}),
    ([*LINES, b"acked 0 None w:6"], LOG, {"lost"}),
    (LINES, [*LOG, (0, 2, b"w:3")], {"duplicated"}),
    (LINES, [LOG[0], (1, 0, b"w:3")], set()),
    ([*LINES, b"read 0 1 w:6"], LOG, set()),
    ([*LINES, b"committed 0 1"], LOG, {"offsets that went back"}),
    ([*LINES, b"failed timed out"], LOG, {"errors"}),
], ids=["lost", "lost without an offset", "duplicated", "moved", "uncommitted read", "offset went back", "error"])
def test_an_anomaly_is_found(lines, log, counted):
    assert {name for name, count in journal_of(lines).count(log).items() if count} == {"acknowledged"} | counted
    with pytest.raises(AssertionError):
        journal_of(lines).judge(log)
