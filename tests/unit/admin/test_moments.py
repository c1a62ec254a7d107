"""`report` and `trace` read their periods alike."""

from datetime import UTC, datetime

import pytest

from admin.report.period import ReportError, period_of
from admin.trace.period import moment_of

NOW = datetime(2026, 11, 2, 12, tzinfo=UTC)


def traced(text, is_end=False):
    seconds = moment_of(text, NOW.timestamp(), is_end=is_end)
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S}"


@pytest.mark.parametrize(
    ("text", "moment", "day"),
    [
        ("2w", "2026-10-19 11:00:00", "2026-10-19"),  # summer time has ended since
        ("7 d", "2026-10-26 12:00:00", "2026-10-26"),
        (" 36h ", "2026-11-01 00:00:00", "2026-11-01"),
        ("20261030", "2026-10-29 23:00:00", "2026-10-30"),
        ("2026-10-30T00:00", "2026-10-29 23:00:00", "2026-10-30"),
    ],
)
def test_both_commands_take_the_same_start(text, moment, day):
    assert traced(text) == moment
    assert str(period_of("", text, "", NOW)[0]) == day


@pytest.mark.parametrize(
    "text", ["2026-10-30", "2026-10-30T23", "2026-10-30T23:59", "2026-10-30 23:59:59"]
)
def test_an_end_includes_what_it_names(text):
    assert traced(text, is_end=True) == "2026-10-30 23:00:00"
    assert str(period_of("", "2026-10-01", text, NOW)[1]) == "2026-10-30"


@pytest.mark.parametrize("text", ["2y", "-1d", "9" * 30 + "d", "2026-13-01", "30/10/2026", ""])
def test_anything_else_is_refused_with_examples(text):
    with pytest.raises(ValueError, match="such as 7d"):
        traced(text)


@pytest.mark.parametrize("text", ["2026-10-30T14:30", "2026-10-30T14:30:00.000Z"])
def test_a_report_does_not_begin_within_a_day(text):
    with pytest.raises(ReportError, match="whole days"):
        period_of("", text, "", NOW)
