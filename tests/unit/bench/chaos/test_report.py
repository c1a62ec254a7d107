"""A chaos run fails if the service report has other counts, or lacks an outage of the hub."""

import time
from pathlib import Path
from types import SimpleNamespace

import pytest

from bench.chaos import report
from bench.chaos.faults import KINDS
from bench.chaos.report import ReportCheck
from tests.support.history import delivered, fill, served
from tests.support.reported_hub import CONTENT, A, B
from tests.support.secret_files import secret_file

POWER_CUT, CUT_OFF = KINDS[-1], KINDS[-2]


@pytest.mark.parametrize(
    ("counted", "missing_seconds", "outage_seconds", "words"),
    [
        (5, 0, 40, []),
        (4, 9, 40, []),
        (4, 0, 40, ["has 4 deliveries"]),
        (7, 9, 40, ["has 7 deliveries"]),
        (5, 0, 20, [CUT_OFF.name]),
        (5, 0, 0, [POWER_CUT.name, CUT_OFF.name]),
    ],
)
def test_the_report_of_a_run_is_checked(
    tmp_path, monkeypatch, counted, missing_seconds, outage_seconds, words
):
    monkeypatch.setattr(report, "LOOK_SECONDS", 0)
    file = tmp_path / "watch.sqlite"
    now = time.time()
    began = now - 100
    fill(file, CONTENT, [delivered(now, A, B, "new")], seen=[(now - 10, now + 99)])
    with served(file, CONTENT, Path(secret_file(tmp_path, "the-token-of-this-test"))) as watch:
        check = ReportCheck(watch, [A])
        check._began = began
        fill(
            file,
            CONTENT,
            [delivered(now, A, B, "new") for _ in range(counted)],
            seen=[(began + missing_seconds, now)],
            hub_outages=[(began + 10, began + 10 + outage_seconds)] if outage_seconds else [],
        )
        ledger = SimpleNamespace(delivered=5, marked_duplicates=1, unmarked_duplicates=0)
        strikes = [SimpleNamespace(at_seconds=10, kind=kind) for kind in (POWER_CUT, CUT_OFF)]
        reported, untrue = check.finish(ledger, strikes, began)
    assert reported.delivered == counted
    assert len(untrue) == len(words)
    assert all(each in line for each, line in zip(words, untrue, strict=True))
