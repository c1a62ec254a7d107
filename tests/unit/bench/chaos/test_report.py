"""A chaos run fails if the service report has other counts, or lacks an outage of the hub."""

import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from bench.accounting.journal import JournalWriter, RecordKind
from bench.chaos import report
from bench.chaos.faults import KINDS
from bench.chaos.report import ReportCheck
from tests.support.history import delivered, fill, served
from tests.support.reported_hub import CONTENT, A, B
from tests.support.secret_files import secret_file

POWER_CUT, CUT_OFF = KINDS[-1], KINDS[-2]


COPIES = (1, 1, 2)
"""How often each message of the run arrives. Message n is on its way 10 n + 5 s after the start."""


def write_journal(file, began_seconds_ago):
    journal = JournalWriter(file)
    for number, copies in enumerate(COPIES):
        at = time.monotonic_ns() + (10 * number + 5 - began_seconds_ago) * 10**9
        journal.add(RecordKind.PUBLISHED, 0, number, nanoseconds=at)
        for _ in range(copies):
            journal.add(RecordKind.RECEIVED, 0, number, nanoseconds=at + 10**9)
    journal.close()
    return file


@pytest.mark.parametrize(
    ("counted", "missing_seconds", "outage_seconds", "words"),
    [
        ((0, 1, 2), 0, 40, []),
        ((0, 1, 2, 2), 0, 40, []),
        ((1, 2), 9, 40, []),
        ((1, 2), 0, 40, [f"lacks 1 of the messages, such as {A}_0"]),
        ((0, 2, 2), 9, 40, [f"lacks 1 of the messages, such as {A}_1"]),
        ((0, 1, 1, 2), 9, 40, [f"than arrivals for 1 of the messages, such as {A}_1"]),
        ((0, 1, 2, 3), 0, 40, [f"than arrivals for 1 of the messages, such as {A}_3"]),
        ((0, 1, 2), 0, 20, [CUT_OFF.name]),
        ((0, 1, 2), 0, 0, [POWER_CUT.name, CUT_OFF.name]),
    ],
)
def test_the_report_of_a_run_is_checked(
    tmp_path, monkeypatch, counted, missing_seconds, outage_seconds, words
):
    monkeypatch.setattr(report, "LOOK_SECONDS", 0)
    file = tmp_path / "watch.sqlite"
    now = time.time()
    began = now - 100
    fill(file, CONTENT, [delivered(began - 1, A, B, "new")], seen=[(now - 10, now + 99)])
    with served(file, CONTENT, Path(secret_file(tmp_path, "the-token-of-this-test"))) as watch:
        check = ReportCheck(watch, [A])
        check._began = began
        fill(
            file,
            CONTENT,
            [delivered(now, A, B, "new", distribution_id=f"{A}_{each}") for each in counted],
            seen=[(began + missing_seconds, now)],
            hub_outages=[(began + 10, began + 10 + outage_seconds)] if outage_seconds else [],
        )
        journal = write_journal(tmp_path / "journal", 100)
        strikes = [SimpleNamespace(at_seconds=10, kind=kind) for kind in (POWER_CUT, CUT_OFF)]
        reported, untrue = check.finish([journal], strikes, began)
    assert reported.delivered == len(counted)
    assert reported.uncounted == len({0, 1, 2} - set(counted))
    assert reported.duplicates == len(counted) - len(set(counted))
    assert len(untrue) == len(words)
    assert all(each in line for each, line in zip(words, untrue, strict=True))
